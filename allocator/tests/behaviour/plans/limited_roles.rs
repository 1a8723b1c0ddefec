//! Roles that are limited to pools: what they may change, and how they follow changes of the plan.

use std::assert_matches;

use ipam_types::access::{
    Bearer, CredentialSpec, Grant, PoolGrant, PresentedCredential, Role, TokenHash,
};
use ipam_types::vlan::{VlanChoice, VlanRange};

use super::*;

/// A secured tenant with the pools `lab` and `web` in `site`, and the claims `ours` and `theirs` in them.
struct Site {
    harness: StateHarness,
    admin: PresentedCredential,
}

impl Site {
    fn new() -> Self {
        let mut harness = StateHarness::new();
        harness.create_pool(root_pool_spec("site", "10.0.0.0/16"));
        harness.create_pool(child_pool_spec("web", "site", "10.0.0.0/24"));
        harness.create_pool(child_pool_spec("lab", "site", "10.0.1.0/24"));
        harness.claim(claim_request("theirs", "web", "10.0.0.200/32"));
        harness.claim(claim_request("ours", "lab", "10.0.1.200/32"));
        let hash = TokenHash([0; 32]);
        harness.ok(Command::AccessBegin { hash });
        let admin = harness.state.credential_of(&Bearer::Token(hash)).unwrap();
        let admin = PresentedCredential::new(admin.id);
        Self { harness, admin }
    }

    fn admin(&mut self, command: impl Into<TestCommand>) -> Outcome {
        self.harness.ok((self.admin.clone(), command.into().0))
    }

    fn token(&mut self, number: u8, role: Role, pools: &str) -> PresentedCredential {
        match self.admin(token_command(number, role, pools)) {
            Outcome::CredentialCreated(view) => PresentedCredential::new(view.id),
            other => panic!("{other:?}"),
        }
    }

    /// `ok`, or the refusal.
    fn send(&mut self, token: &PresentedCredential, command: impl Into<TestCommand>) -> String {
        let answer = self
            .harness
            .apply_and_verify((token.clone(), command.into().0));
        summary(&answer.result)
    }

    fn grant_of(&self, number: u8) -> Grant {
        let bearer = Bearer::Token(TokenHash([number; 32]));
        let held = self.harness.state.credential_of(&bearer).unwrap();
        held.spec.grants[0].clone()
    }
}

fn summary(result: &Result<Outcome, Rejection>) -> String {
    match result {
        Ok(Outcome::Batch(results)) => results.iter().map(summary).collect::<Vec<_>>().join(", "),
        Ok(_) => "ok".to_owned(),
        Err(Rejection::BatchRefused { failed_index, .. }) => format!("batch {failed_index}"),
        Err(Rejection::PoolLimit(refusal)) => {
            let cause = format!("{:?}", refusal.cause);
            let words = cause.split(|it: char| !it.is_alphanumeric() && it != '-');
            let words = words.filter(|it| !["", "Some", "Name"].contains(it));
            words.collect::<Vec<_>>().join(" ")
        }
        Err(Rejection::NotPermitted { role, .. }) => format!("needs {role}"),
        Err(other) => format_rejection(other),
    }
}

fn pool_grant(role: Role, pools: &str) -> Grant {
    Grant::Pools(Box::new(PoolGrant {
        role,
        tenant: name(TENANT),
        pools: pools.split(' ').map(name).collect(),
    }))
}

fn token_command(number: u8, role: Role, pools: &str) -> Command {
    Command::CredentialCreate(Box::new(CredentialSpec {
        name: name(&format!("t{number}")),
        bearer: Bearer::Token(TokenHash([number; 32])),
        grants: vec![pool_grant(role, pools)],
        ends_at_ms: None,
    }))
}

fn move_command(site: &Site, claim: &str, cidr: &str) -> Command {
    Command::ClaimMove(Box::new(ipam_types::command::ClaimMove {
        tenant: name(TENANT),
        name: name(claim),
        generation: site.harness.claim_view(claim).generation,
        pool: None,
        cidr: Some(parse_cidr(cidr)),
    }))
}

#[test]
fn a_limited_user_changes_only_the_claims_of_its_pools() {
    let mut site = Site::new();
    let user = site.token(1, Role::User, "lab");
    let both = || {
        vec![
            claim_operation("b1", "lab", "32"),
            release_operation("theirs", None),
        ]
    };
    let cases: [(TestCommand, &str); 13] = [
        (claim_request("a", "lab", "32").into(), "ok"),
        (claim_request("b", "web", "32").into(), "Outside web"),
        (claim_request("b", "site", "32").into(), "Outside site"),
        (claim_request("theirs", "web", "").into(), "Outside web"),
        (
            claim_request("theirs", "lab", "").into(),
            "claim_mismatch theirs pool",
        ),
        (release_request("theirs", None).into(), "Outside web"),
        (claim_edit_command("theirs", vec![]).into(), "Outside web"),
        (
            move_command(&site, "ours", "10.0.0.9/32").into(),
            "Outside web",
        ),
        (
            move_command(&site, "theirs", "10.0.1.9/32").into(),
            "Outside web",
        ),
        (move_command(&site, "ours", "10.0.1.9/32").into(), "ok"),
        (batch_command(true, both()).into(), "batch 1"),
        (batch_command(false, both()).into(), "ok, Outside web"),
        (child_pool_spec("k", "lab", "28").into(), "needs operator"),
    ];
    for (index, (command, expected)) in cases.into_iter().enumerate() {
        assert_eq!(site.send(&user, command), expected, "case {index}");
    }
}

#[test]
fn a_limited_operator_manages_only_what_lies_below_its_pool() {
    let mut site = Site::new();
    let operator = site.token(1, Role::Operator, "lab");
    let edit = |pool, change| pool_edit_command(pool, vec![change]).into();
    let foreign_gateway = PoolSpec {
        subnet: Some(parse_cidr("10.0.0.0/23")),
        default_prefix_length: Some(32),
        gateway: Some(Gateway::Address(address("10.0.0.1"))),
        ..child_pool_spec("flat", "lab", "10.0.1.32/28")
    };
    let preview = |change| PlanChange {
        preview: true,
        ..change
    };
    let to_web = || move_change("k", place_under_parent("web"), true);
    let cases: [(TestCommand, &str); 18] = [
        (child_pool_spec("k", "lab", "10.0.1.0/28").into(), "ok"),
        (child_pool_spec("j", "site", "28").into(), "Outside site"),
        (root_pool_spec("j", "10.1.0.0/24").into(), "TenantWide"),
        (foreign_gateway.into(), "Outside web"),
        (edit("lab", PoolChange::Description("ours".into())), "ok"),
        (edit("web", PoolChange::Drain(false)), "Outside web"),
        (
            edit("lab", PoolChange::SharedWith(Sharing::Everyone)),
            "Sharing",
        ),
        (
            edit("k", PoolChange::SharedWith(Sharing::Everyone)),
            "Sharing",
        ),
        (
            edit("lab", PoolChange::KeepEmptySeconds(Some(1))),
            "ListedPool lab",
        ),
        (resize_change("lab", "10.0.1.0/25").into(), "ListedPool lab"),
        (pool_delete_command("lab").into(), "ListedPool lab"),
        (merge_change("lab", "web").into(), "plan_blocked"),
        (
            move_change("k", place_at_space_root("red"), true).into(),
            "TenantWide",
        ),
        (to_web().into(), "Outside web"),
        (preview(resize_change("k", "10.0.1.0/27")).into(), "ok"),
        (
            insert_change("i", place_under_parent("lab"), "10.0.1.0/26").into(),
            "ok",
        ),
        (split_change("k", 29, false).into(), "ok"),
        (merge_change("lab", "i").into(), "ok"),
    ];
    for (index, (command, expected)) in cases.into_iter().enumerate() {
        assert_eq!(site.send(&operator, command), expected, "case {index}");
    }
}

#[test]
fn a_selector_and_an_alias_skip_the_other_pools() {
    let mut site = Site::new();
    site.admin(split_change("lab", 25, false));
    let user = site.token(1, Role::User, "lab-2");
    let selector = PoolSelector {
        family: Some(Family::IPv4),
        tenant: None,
        labels: LabelSelector::default(),
    };
    let by_selector = ClaimSpec {
        from: ClaimFrom::Selector(Box::new(selector)),
        ..claim_request("selected", "lab", "32")
    };
    for spec in [by_selector, claim_request("aliased", "lab", "32")] {
        assert_eq!(site.send(&user, spec.clone()), "ok");
        assert_eq!(
            site.harness.claim_view(spec.name.as_str()).pool,
            name("lab-2")
        );
    }
    let exact = claim_request("exact", "lab", "10.0.1.5/32");
    assert_eq!(site.send(&user, exact), "Outside lab-1");
}

#[test]
fn a_role_follows_its_pool_and_ends_with_it() {
    let mut site = Site::new();
    let user = site.token(1, Role::User, "lab");
    site.admin(rename_change("lab", "test"));
    assert_eq!(site.grant_of(1), pool_grant(Role::User, "test"));
    site.admin(split_change("test", 25, false));
    assert_eq!(site.grant_of(1), pool_grant(Role::User, "test-1 test-2"));
    let repeated = site.admin(token_command(1, Role::User, "lab"));
    assert_matches!(repeated, Outcome::CredentialRepeated(_));
    site.admin(merge_change("test-1", "test-2"));
    assert_eq!(site.send(&user, release_request("ours", None)), "ok");

    site.admin(pool_delete_command("test-1"));
    site.admin(child_pool_spec("test-1", "site", "10.0.1.0/24"));
    let claim = claim_request("a", "test-1", "32");
    assert_eq!(site.send(&user, claim), "needs user");
    let (role, tenant) = (Role::Viewer, Some(name(TENANT)));
    assert_eq!(site.grant_of(1), Grant::Role { role, tenant });
    State::verify_snapshot(&site.harness.state.snapshot()).unwrap();
}

#[test]
fn a_merge_gives_a_role_no_addresses_and_reports_its_loss() {
    let mut site = Site::new();
    let (admin, user) = (site.admin.clone(), site.token(1, Role::User, "lab"));
    assert_eq!(
        site.send(&admin, merge_change("lab", "web")),
        "plan_blocked"
    );
    let Outcome::PlanChanged(changed) = site.admin(merge_change("web", "lab")) else {
        panic!("not merged");
    };
    assert_eq!(
        changed.access,
        ["Tokens and bindings that are limited to pools (1) lose the pool lab."]
    );
    assert_eq!(
        site.send(&user, release_request("ours", None)),
        "needs user"
    );
    // The alias stands for only a part of the merged pool.
    let refused = site.send(&admin, token_command(2, Role::User, "lab"));
    assert_eq!(refused, "pool_is_alias lab");
}

#[test]
fn the_pools_of_several_bindings_add_up() {
    let mut site = Site::new();
    let (lab, web) = (
        site.token(1, Role::User, "lab"),
        site.token(2, Role::User, "web"),
    );
    let both = PresentedCredential {
        others: vec![web.id],
        ..lab
    };
    let command = move_command(&site, "ours", "10.0.0.9/32");
    assert_eq!(site.send(&both, command), "ok");
}

#[test]
fn a_limited_operator_stays_within_its_vlan_ranges() {
    let ranges = |first, last| PoolChange::VlanRanges(vec![VlanRange { first, last }]);
    let (vlan, domain) = (
        |it| PoolChange::Vlan(Some(it)),
        |it| PoolChange::VlanDomain(Some(name(it))),
    );
    let mut site = Site::new();
    site.admin(pool_edit_command("site", vec![domain("d"), ranges(10, 19)]));
    site.admin(pool_edit_command("web", vec![vlan(VlanChoice::Id(10))]));
    site.admin(child_pool_spec("part", "lab", "10.0.1.0/26"));
    let operator = site.token(1, Role::Operator, "lab");
    let label = PoolChange::Labels(ipam_types::edit::LabelsChange {
        clear: false,
        entries: vec![("vlan".into(), Some("20".into()))],
    });
    for (pool, change, expected) in [
        ("part", label, "Vlans"),
        ("lab", vlan(VlanChoice::Next), "ok"),
        ("part", vlan(VlanChoice::Id(19)), "ok"),
        ("part", vlan(VlanChoice::Id(20)), "Vlans"),
        ("part", vlan(VlanChoice::Id(10)), "vlan_taken web"),
        ("part", vlan(VlanChoice::Shared(10)), "Outside web"),
        ("part", vlan(VlanChoice::SameAs(name("web"))), "Outside web"),
        ("part", vlan(VlanChoice::SameAs(name("lab"))), "ok"),
        ("part", domain("own"), "Vlans"),
        ("part", ranges(15, 20), "Vlans"),
        ("part", ranges(15, 19), "ok"),
        ("lab", ranges(15, 19), "Vlans"),
    ] {
        let command = pool_edit_command(pool, vec![change.clone()]);
        assert_eq!(
            site.send(&operator, command),
            expected,
            "{pool}: {change:?}"
        );
    }
}
