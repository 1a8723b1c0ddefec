//! Tests of the limits on the size of a record, of a command's copies, and of results.

use allocator::rules::VersionedRule;
use allocator::state::{RECORD_BYTES_MAX, RestoreOptions};
use ipam_types::plan::{PlanAction, PlanChange, PoolPlace};
use ipam_types::recovery::{HOST_DETAILS_MAX, HostDetails, REPORTS_MAX, RecoveryReport};

use crate::plans::plan_change;
use crate::prelude::*;

const LIMITED_VERSION: u32 = VersionedRule::SizesAreLimited.since_version();

fn long_name(number: usize) -> Name {
    name(&format!("{number:x>245}"))
}

fn report(host: &str, details: HostDetails) -> RecoveryReport {
    RecoveryReport {
        tenant: name(TENANT),
        node: name(host),
        restore_revision: 0,
        recovered: 1,
        conflicts: Vec::new(),
        details,
        roll_call: None,
    }
}

fn largest_report(host: usize) -> RecoveryReport {
    let details = HostDetails {
        other_host_ids: vec![long_name(0); HOST_DETAILS_MAX],
        ..HostDetails::default()
    };
    report(&format!("host-{host}"), details)
}

impl From<RecoveryReport> for TestCommand {
    fn from(report: RecoveryReport) -> Self {
        Self(Command::RecoveryReport(Box::new(report)), None)
    }
}

fn widely_shared_pool(text: &str, cidr: &str) -> PoolSpec {
    PoolSpec {
        shared_with: Sharing::with((0..Sharing::TENANTS_MAX).map(long_name).collect()),
        ..root_pool_spec(text, cidr)
    }
}

/// Gives the pool `{prefix}{number}` the next number. Its former name becomes an alias with a copy of the sharing.
fn rename(prefix: &str, number: usize) -> PlanChange {
    let next = name(&format!("{prefix}{}", number + 1));
    plan_change(&format!("{prefix}{number}"), PlanAction::Rename(next))
}

fn split(pool: &str, length: u8) -> PlanChange {
    let action = PlanAction::Split {
        length,
        routed: false,
        names: Vec::new(),
    };
    plan_change(pool, action)
}

impl StateHarness {
    /// Applies a command without the checks of `apply_and_verify`, which take long on large records.
    fn apply_quickly(&mut self, request: impl Into<TestCommand>) -> Result<Outcome, Rejection> {
        self.state.command_apply(&envelope(request)).result
    }

    /// Creates the widely shared pool `{prefix}0`, and renames it so often.
    fn create_renamed_pool(&mut self, prefix: &str, cidr: &str, renames: usize) {
        self.create_pool(widely_shared_pool(&format!("{prefix}0"), cidr));
        for number in 0..renames {
            self.apply_quickly(rename(prefix, number)).unwrap();
        }
    }

    #[track_caller]
    fn assert_too_many(&mut self, request: impl Into<TestCommand>, expected: &str) {
        let rejection = self.expect_rejection(request);
        let is_expected = matches!(&rejection, Rejection::TooMany { what, count, limit }
            if what == expected && count > limit && *limit >= RECORD_BYTES_MAX);
        assert!(is_expected, "{rejection:?}");
    }
}

#[test]
fn reports_cannot_make_a_tenant_too_large() {
    let mut harness = StateHarness::new();
    let refused = (0..290).find(|host| harness.apply_quickly(largest_report(*host)).is_err());
    harness.assert_too_many(largest_report(refused.unwrap()), "recordBytes");
    harness.ok(largest_report(0));
    harness.ok(report("host-0", HostDetails::default()));
    harness.ok(largest_report(refused.unwrap()));
}

#[test]
fn plan_changes_and_their_previews_cannot_make_a_pool_too_large() {
    let mut harness = StateHarness::new();
    harness.create_renamed_pool("p", "10.0.0.0/24", 15);
    harness.create_renamed_pool("q", "10.0.1.0/24", 1);
    let merge = plan_change("p15", PlanAction::Merge(vec![name("q1")]));
    for change in [rename("p", 15), merge] {
        for preview in [true, false] {
            let change = PlanChange {
                preview,
                ..change.clone()
            };
            harness.assert_too_many(change, "recordBytes");
        }
    }
    harness.ok(Command::AliasDelete {
        tenant: name(TENANT),
        alias: name("p0"),
    });
    harness.ok(rename("p", 15));
}

#[test]
fn ordinary_reports_of_the_largest_kubernetes_cluster_fit() {
    send_reports_of_5_000_hosts_as(100);
}

#[test]
#[ignore = "takes minutes"]
fn at_full_size_ordinary_reports_of_the_largest_kubernetes_cluster_fit() {
    send_reports_of_5_000_hosts_as(usize::try_from(REPORTS_MAX).unwrap());
}

/// Each report hashes all earlier ones again, so a quick test puts the same bytes into fewer `hosts`.
fn send_reports_of_5_000_hosts_as(hosts: usize) {
    let host_name = |number: usize| format!("{number:x>100}");
    let gateway = (
        name(&"p".repeat(63)),
        parse_cidr("fd00::/64"),
        address("fd00::1"),
    );
    let mut harness = StateHarness::new();
    harness.ok(RecoveryReport {
        roll_call: Some((0..5_000).map(|it| name(&host_name(it))).collect()),
        ..report("controller", HostDetails::default())
    });
    for host in 0..hosts {
        let scale = 5_000 / hosts;
        let details = HostDetails {
            gateways: vec![gateway.clone(); 4 * scale],
            other_host_ids: vec![name(&host_name(0)); scale - 1],
            first_install: false,
        };
        let node = if host == 0 {
            "controller".into()
        } else {
            host_name(host)
        };
        harness.apply_quickly(report(&node, details)).unwrap();
    }
}

#[test]
fn largest_pool_of_one_request_fits() {
    // Short names grow most when they are stored. In JSON, these aliases take more than the 1 MiB of a request.
    let digits = || ('a'..='z').chain('A'..='Z');
    let tenants = digits().flat_map(|first| digits().map(move |last| format!("{first}{last}")));
    let shared_with = Sharing::with(tenants.take(1_000).map(|it| name(&it)).collect());
    let alias = |number| Alias {
        name: long_name(number),
        cidrs: vec![parse_cidr("10.0.0.0/24")],
        shared_with: shared_with.clone(),
    };
    let pool = PoolSpec {
        aliases: (0..Alias::PER_POOL_MAX).map(alias).collect(),
        ..root_pool_spec("p", "10.0.0.0/24")
    };
    StateHarness::new().apply_quickly(pool).unwrap();
}

#[test]
fn pool_that_is_already_too_large_works_shrinks_and_is_deleted() {
    let mut harness = StateHarness::at_version(LIMITED_VERSION - 1);
    harness.create_renamed_pool("p", "10.0.0.0/24", 18);
    harness.ok(Command::ActivateVersion {
        version: LIMITED_VERSION,
    });
    harness.assert_too_many(rename("p", 18), "recordBytes");
    let longer = vec![PoolChange::Description("longer".into())];
    harness.assert_too_many(pool_edit_command("p18", longer), "recordBytes");
    let mut leased = claim_request("leased", "p18", "");
    leased.lifecycle.ttl_seconds = Some(60);
    let batch = vec![
        claim_operation("a", "p18", ""),
        release_operation("a", None),
    ];
    let alias_delete = Command::AliasDelete {
        tenant: name(TENANT),
        alias: name("p0"),
    };
    let accepted: [TestCommand; 6] = [
        leased.into(),
        batch_command(true, batch).into(),
        pool_edit_command("p18", vec![PoolChange::Priority(3)]).into(),
        pool_edit_command("p18", vec![PoolChange::Drain(true)]).into(),
        alias_delete.into(),
        Command::ClockAdvance { ms: 61_000 }.into(),
    ];
    for command in accepted {
        harness.apply_quickly(command).unwrap();
    }
    harness.expire();
    harness.ok(pool_delete_command("p18"));
}

#[test]
fn records_that_are_too_large_do_not_block_the_end_of_a_recovery() {
    let mut harness = StateHarness::at_version(LIMITED_VERSION - 1);
    harness.create_renamed_pool("p", "10.0.0.0/24", 17);
    harness.create_pool(PoolSpec {
        controllers: vec![name("balancer")],
        ..root_pool_spec("services", "10.0.1.0/24")
    });
    harness.state.restore(RestoreOptions {
        keep_tokens: false,
        random: 1,
        wall_ms: 2_000_000,
    });
    let restore_revision = harness.state.restores()[0].revision;
    let of_restore = |report| RecoveryReport {
        restore_revision,
        ..report
    };
    let mut reports = (0..290).map(|host| of_restore(largest_report(host)));
    assert!(reports.any(|report| harness.apply_quickly(report).is_err()));
    // Use up the room that is left, and more.
    let conflicts = vec!["x".repeat(256).into(); 1_000];
    harness.ok(of_restore(RecoveryReport {
        conflicts,
        ..report("last", HostDetails::default())
    }));
    harness.ok(of_restore(report("balancer", HostDetails::default())));
    harness.ok(Command::RecoveryEnd);
    harness.claim(claim_request("a", "p17", ""));
}

#[test]
fn split_of_a_large_pool_into_many_parts_is_refused_although_memory_is_plenty() {
    let mut harness = StateHarness::new();
    harness.create_renamed_pool("p", "10.0.0.0/16", 3);
    harness.assert_too_many(split("p3", 24), "copiedBytes");
}

#[test]
fn one_command_cannot_copy_settings_beyond_the_memory_budget() {
    let mut harness = StateHarness::new();
    harness.apply_in_one_entry(vec![Command::MemoryBudget {
        node: 1,
        bytes: Some(16 << 20),
    }]);
    harness.create_pool(widely_shared_pool("wide", "10.0.0.0/16"));
    harness.assert_too_many(split("wide", 24), "copiedBytes");
    harness.ok(split("wide", 17));

    harness.create_pool(root_pool_spec("root", "10.1.0.0/16"));
    for number in 0..300 {
        let child = child_pool_spec(&format!("child-{number}"), "root", "28");
        let child = with_prefix_lengths(child, None, None, Some(32));
        harness.apply_quickly(child).unwrap();
    }
    let routes = |count| {
        let route = |number| Route {
            gw: Some(address(&format!("192.168.0.{number}"))),
            dst: parse_cidr(&format!("172.16.{number}.0/24")),
            mtu: None,
            advmss: None,
            priority: None,
            table: None,
            scope: None,
        };
        let routes = (1..=count).map(route).collect();
        pool_edit_command("root", vec![PoolChange::Routes(Some(routes))])
    };
    harness.assert_too_many(routes(64), "copiedBytes");
    harness.ok(routes(2));
}

#[test]
fn result_of_a_plan_change_omits_the_pools_that_would_not_fit_a_message() {
    let mut harness = StateHarness::new();
    harness.create_pool(widely_shared_pool("wide", "10.0.0.0/16"));
    let Ok(Outcome::PlanChanged(changed)) = harness.apply_quickly(split("wide", 22)) else {
        panic!("the pool is not split");
    };
    assert_eq!(changed.before.len(), 1);
    assert!((1..64).contains(&changed.after.len()));
    harness.pool_view("wide-64");
}

#[test]
fn large_moves_between_spaces_displace_older_moves() {
    let mut harness = StateHarness::new();
    let cidrs: Vec<String> = (0..256).map(|it| format!("fd00:{it:x}::/64")).collect();
    harness.create_pool(root_pool_spec("p", &cidrs.join(" ")));
    for number in 0..200 {
        let action = PlanAction::Move {
            to: PoolPlace::Top(Some(long_name(number % 2))),
            resize_parents: false,
        };
        harness.apply_quickly(plan_change("p", action)).unwrap();
    }
    let (_, meta) = harness.state.snapshot().pages().next().unwrap();
    let remembered = format!("{meta:?}").matches("SpaceMove").count();
    assert!((100..200).contains(&remembered), "{remembered}");
}

#[test]
fn state_knows_whether_a_short_request_can_have_a_large_result() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.claim(claim_request("small", "p", ""));
    assert!(!harness.state.has_large_claims());
    let values: Vec<Box<str>> = (0..64).map(|it| long_name(it).as_str().into()).collect();
    let requirement = |key: usize| LabelRequirement::NotIn(key.to_string().into(), values.clone());
    let requirements = (10..74).map(requirement).collect();
    let selector = PoolSelector {
        tenant: None,
        family: None,
        labels: LabelSelector { requirements },
    };
    harness.claim(ClaimSpec {
        from: ClaimFrom::Selector(selector.into()),
        ..claim_request("large", "p", "")
    });
    assert!(harness.state.has_large_claims());
    harness.release("large");
    assert!(harness.state.has_large_claims());
    let repeated = [release_operation("large", None)];
    assert!(harness.state.batch_answer_bytes(&repeated) > 1_000_000);
}
