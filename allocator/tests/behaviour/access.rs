//! Tests of access control: what each role may do, and the effects of revoked and expired tokens.

use ipam_types::access::{
    Bearer, CredentialKind, CredentialSpec, CredentialView, Grant, Identity, NodeGrant, Permission,
    PresentedCredential, Role, TokenHash,
};
use ipam_types::command::NodeBlock;

use crate::prelude::*;

fn token_credential_spec(text: &str, hash: u8, grants: Vec<Grant>) -> CredentialSpec {
    CredentialSpec {
        name: name(text),
        bearer: Bearer::Token(TokenHash([hash; 32])),
        grants,
        ends_at_ms: None,
    }
}

fn role_grant(role: Role, tenant: Option<&str>) -> Grant {
    Grant::Role {
        role,
        tenant: tenant.map(name),
    }
}

fn presented_credential(id: u64) -> PresentedCredential {
    PresentedCredential::new(id)
}

/// A state with access control, and the id of the first token.
fn secured_harness() -> (StateHarness, u64) {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.create_pool(root_pool_spec("q", "10.0.1.0/24"));
    let hash = TokenHash([0; 32]);
    harness.ok(Command::AccessBegin { hash });
    let first = harness.state.credential_of(&Bearer::Token(hash)).unwrap();
    (harness, first.id)
}

impl StateHarness {
    fn create_credential(&mut self, admin: u64, spec: CredentialSpec) -> CredentialView {
        let create = Command::CredentialCreate(Box::new(spec));
        match self.ok((presented_credential(admin), create)) {
            Outcome::CredentialCreated(view) => *view,
            other => panic!("not made: {other:?}"),
        }
    }
}

#[test]
fn each_role_has_its_permissions_only_in_its_scope() {
    let (mut harness, admin) = secured_harness();
    harness.ok((
        presented_credential(admin),
        Command::TenantCreate(Box::new(tenant_spec("other"))),
    ));
    let commands = [
        (
            Permission::Claim,
            Command::ClaimCreate(Box::new(claim_request("c", "p", ""))),
        ),
        (
            Permission::Claim,
            Command::ClaimRelease(release_request("c", None)),
        ),
        (
            Permission::Manage,
            Command::PoolCreate(Box::new(child_pool_spec("k", "p", "28"))),
        ),
        (Permission::Manage, pool_delete_command("k")),
        (
            Permission::Administer,
            Command::TenantCreate(Box::new(tenant_spec("new"))),
        ),
        (
            Permission::Administer,
            Command::TenantDelete {
                tenant: name("new"),
            },
        ),
    ];
    let mut hash = 0;
    for holds in Role::ALL {
        for scope in [None, Some(TENANT), Some("other")] {
            hash += 1;
            let spec =
                token_credential_spec(&format!("t{hash}"), hash, vec![role_grant(holds, scope)]);
            let id = harness.create_credential(admin, spec).id;
            for (permission, command) in &commands {
                assert_eq!(command.permission(), Some(*permission));
                let is_there = scope.is_none() || command.tenant().map(Name::as_str) == scope;
                let answer = harness.apply_and_verify((presented_credential(id), command.clone()));
                let is_refused = matches!(
                    answer.result,
                    Err(Rejection::NotPermitted { role, .. }) if role == permission.role()
                );
                let may = holds >= permission.role() && is_there;
                assert_eq!(is_refused, !may, "{holds} in {scope:?}: {answer:?}");
            }
        }
    }
}

#[test]
fn command_with_revoked_token_is_rejected() {
    let (mut harness, admin) = secured_harness();
    let user = vec![role_grant(Role::User, Some(TENANT))];
    let first = harness
        .create_credential(admin, token_credential_spec("ci", 1, user.clone()))
        .id;
    let asked = claim_request("c", "p", "");
    let claim = Command::ClaimCreate(Box::new(asked));
    harness.ok((presented_credential(first), claim.clone()));

    let revoke = || Command::CredentialDelete {
        kind: CredentialKind::Token,
        name: name("ci"),
    };
    harness.ok((presented_credential(admin), revoke()));
    harness.assert_rejected(
        (
            presented_credential(first),
            Command::ClaimRelease(release_request("c", None)),
        ),
        "pass_over",
    );
    harness.assert_rejected(claim.clone(), "pass_over");
    harness.assert_rejected(
        (presented_credential(admin), revoke()),
        "pass_not_found token ci",
    );

    // A new token can reuse the name. It is another credential, so only the first token's request is a retry.
    let second = harness
        .create_credential(admin, token_credential_spec("ci", 2, user))
        .id;
    assert_ne!(first, second);
    harness.assert_rejected((presented_credential(first), claim.clone()), "pass_over");
    harness.assert_treated_as_retry((presented_credential(second), claim));
}

#[test]
fn access_control_bootstraps_once_and_can_be_recovered() {
    let (mut harness, admin) = secured_harness();
    let since = harness.state.access_since();
    harness.ok(Command::AccessBegin {
        hash: TokenHash([9; 32]),
    });
    assert_eq!(harness.state.access_since(), since);
    assert!(
        harness
            .state
            .credential_of(&Bearer::Token(TokenHash([9; 32])))
            .is_none()
    );

    let bootstrap = Command::CredentialDelete {
        kind: CredentialKind::Token,
        name: name("bootstrap"),
    };
    harness.ok((presented_credential(admin), bootstrap));
    for hash in [7, 7, 8] {
        harness.ok(Command::AccessRecover {
            hash: TokenHash([hash; 32]),
        });
    }
    let tokens = harness
        .state
        .credentials(CredentialKind::Token, None, 10)
        .items;
    assert_eq!(tokens.len(), 2, "{tokens:?}");
    harness.ok((
        presented_credential(tokens[0].id),
        Command::TenantCreate(Box::new(tenant_spec("new"))),
    ));
}

#[test]
fn node_role_claims_and_releases_only_for_its_own_host() {
    let (mut harness, admin) = secured_harness();
    let grant = |node: Option<&str>| {
        Grant::Node(Box::new(NodeGrant {
            tenant: name(TENANT),
            node: node.map(name),
            pools: vec![name("p")],
            make_pools: false,
        }))
    };
    let one = harness
        .create_credential(
            admin,
            token_credential_spec("one", 1, vec![grant(Some("node-1"))]),
        )
        .id;
    let subject = CredentialSpec {
        bearer: Bearer::Subject(Identity {
            issuer: "https://cluster".into(),
            name: "system:serviceaccount:kube-system:cni".into(),
            jwt_claim: None,
        }),
        ..token_credential_spec("cni", 0, vec![grant(None)])
    };
    let any = harness.create_credential(admin, subject).id;
    let on = |node: &str| PresentedCredential {
        node: Some(name(node)),
        ..PresentedCredential::new(any)
    };
    let owned = |text: &str, pool: &str, by: &str| {
        let spec = claim_request(text, pool, "");
        Command::ClaimCreate(Box::new(ClaimSpec {
            owner: Some(parse_owner(by)),
            ..spec
        }))
    };
    let free = |text: &str| Command::ClaimRelease(release_request(text, None));
    let from_block = |text: &str, of: &str| {
        let block = NodeBlock {
            node: name(of),
            prefix_length: 30,
            blocks_max: 1,
            keep_empty_seconds: 0,
        };
        Command::ClaimCreate(Box::new(ClaimSpec {
            owner: Some(parse_owner("node-1/pod")),
            node_block: Some(Box::new(block)),
            ..claim_request(text, "p", "")
        }))
    };

    harness.ok((presented_credential(one), from_block("own", "node-1")));
    harness.ok((presented_credential(one), owned("a", "p", "node-1/pod-a")));
    harness.ok((on("node-2"), owned("b", "p", "node-2/pod-b")));
    for (credential, command) in [
        (presented_credential(one), owned("x", "p", "node-10/pod")),
        (presented_credential(one), owned("x", "q", "node-1/pod")),
        (presented_credential(one), owned("b", "p", "node-1/pod")),
        (presented_credential(one), free("b")),
        (
            presented_credential(one),
            Command::ClaimCreate(Box::new(claim_request("x", "p", ""))),
        ),
        (presented_credential(one), pool_delete_command("p")),
        (presented_credential(one), from_block("x", "node-2")),
        (on("node-1"), free("b")),
        (presented_credential(any), free("b")),
    ] {
        harness.assert_rejected((credential, command), "not_permitted");
    }
    harness.ok((on("node-1"), free("a")));
    harness.ok((on("node-2"), free("b")));
}

#[test]
fn every_change_records_its_actor() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.claim(claim_request("c", "p", ""));
    harness.release("c");
    let held = harness
        .state
        .lists()
        .history(&HistoryFilter::default(), None, 10)
        .items;
    let asker = Asker {
        actor: "tester".into(),
        source: "192.0.2.1".into(),
    };
    assert_eq!(held[0].from_by.as_ref(), Some(&asker));
    assert_eq!(held[0].end.as_ref().unwrap().by.as_ref(), Some(&asker));

    harness.ok(Command::CredentialCreate(Box::new(token_credential_spec(
        "t",
        1,
        Vec::new(),
    ))));
    let of = |filter: &ChangeFilter| {
        let changes = all_pages(|after| harness.state.lists().changes(filter, after, 2));
        let kinds = changes.iter().map(|change| format!("{:?}", change.kind));
        kinds.collect::<Vec<_>>().join(" ")
    };
    let all = "TenantCreated PoolCreated Allocated Released TokenCreated";
    assert_eq!(of(&ChangeFilter::default()), all);
    let by = |actor: &str| ChangeFilter {
        actor: Some(actor.into()),
        ..ChangeFilter::default()
    };
    assert_eq!(
        (of(&by("tester")), of(&by("nobody"))),
        (all.to_owned(), String::new())
    );
    let acme = ChangeFilter {
        tenant: Some(name(TENANT)),
        ..ChangeFilter::default()
    };
    assert_eq!(of(&acme), "TenantCreated PoolCreated Allocated Released");
    // Watches do not report access control events.
    assert_eq!(harness.event_kinds_after(0).len(), 4);
}

#[test]
fn name_of_expired_token_can_be_reused() {
    let mut harness = StateHarness::new();
    let ends = |hash: u8, at: u64| CredentialSpec {
        ends_at_ms: Some(at),
        ..token_credential_spec("t", hash, Vec::new())
    };
    let create = |spec| Command::CredentialCreate(Box::new(spec));
    harness.ok(create(ends(1, 2_000_000)));
    harness.assert_rejected(create(ends(2, 2_000_000)), "already_exists");
    let mut harness = StateHarness::new();
    harness.ok(create(ends(1, 1)));
    harness.ok(create(ends(2, 2_000_000)));
    assert!(
        harness
            .state
            .credential_of(&Bearer::Token(TokenHash([1; 32])))
            .is_none()
    );
}

#[test]
fn role_does_not_apply_to_recreated_tenant() {
    let (mut harness, admin) = secured_harness();
    let create = || Command::TenantCreate(Box::new(tenant_spec("new")));
    let delete = || Command::TenantDelete {
        tenant: name("new"),
    };
    let roles = vec![role_grant(Role::Operator, Some("new"))];
    let early =
        Command::CredentialCreate(Box::new(token_credential_spec("early", 1, roles.clone())));
    harness.assert_rejected((presented_credential(admin), early), "tenant_not_found new");
    harness.ok((presented_credential(admin), create()));
    let id = harness
        .create_credential(admin, token_credential_spec("t", 1, roles.clone()))
        .id;
    let root = PoolSpec {
        tenant: name("new"),
        ..root_pool_spec("r", "10.9.0.0/24")
    };
    let pool = Command::PoolCreate(Box::new(root));
    harness.ok((presented_credential(id), pool.clone()));
    let gone = Command::PoolDelete {
        tenant: name("new"),
        pool: name("r"),
        if_revision: None,
    };
    harness.ok((presented_credential(id), gone));
    harness.ok((presented_credential(admin), delete()));
    harness.ok((presented_credential(admin), create()));
    harness.assert_rejected((presented_credential(id), pool), "not_permitted operator");
    let held = harness
        .state
        .credential_of(&Bearer::Token(TokenHash([1; 32])))
        .unwrap();
    assert!(held.spec.grants.is_empty(), "{held:?}");
}

/// A state of that version with access control, and the id of the first token.
fn secured_harness_at_version(version: u32) -> (StateHarness, u64) {
    let mut harness = StateHarness::at_version(version);
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.ok(Command::TenantCreate(Box::new(tenant_spec("other"))));
    for (text, cidr, shared_with) in [
        ("shared", "10.1.0.0/24", Sharing::Everyone),
        ("private", "10.2.0.0/24", Sharing::Private),
    ] {
        harness.create_pool(PoolSpec {
            tenant: name("other"),
            shared_with,
            ..root_pool_spec(text, cidr)
        });
    }
    let hash = TokenHash([0; 32]);
    harness.ok(Command::AccessBegin { hash });
    let first = harness.state.credential_of(&Bearer::Token(hash)).unwrap();
    (harness, first.id)
}

fn node_token_spec(text: &str, hash: u8, pools: &[&str]) -> CredentialSpec {
    let grant = NodeGrant {
        tenant: name(TENANT),
        node: Some(name("host")),
        pools: pools.iter().map(|pool| name(pool)).collect(),
        make_pools: true,
    };
    token_credential_spec(text, hash, vec![Grant::Node(Box::new(grant))])
}

#[test]
fn from_version_4_a_recovery_token_works_once() {
    for (version, is_revived) in [(3, true), (4, false), (rules::NEWEST, false)] {
        let (mut harness, admin) = secured_harness_at_version(version);
        let hash = TokenHash([7; 32]);
        harness.ok(Command::AccessRecover { hash });
        let revoke = Command::CredentialDelete {
            kind: CredentialKind::Token,
            name: name("recovery"),
        };
        harness.ok((presented_credential(admin), revoke));
        harness.ok(Command::AccessRecover { hash });
        let credential = harness.state.credential_of(&Bearer::Token(hash));
        assert_eq!(credential.is_some(), is_revived, "version {version}");
    }
}

#[test]
fn from_version_4_node_role_may_set_only_allowed_fields() {
    for version in [3, 4, rules::NEWEST] {
        let (mut harness, admin) = secured_harness_at_version(version);
        let host = harness
            .create_credential(admin, node_token_spec("host", 1, &[]))
            .id;
        let own = |text: &str| PoolSpec {
            owner: Some(parse_owner("host")),
            labels: labels(&[("rack", "1")]),
            ..child_pool_spec(text, "p", "28")
        };
        let ordered = PoolSpec {
            priority: 101,
            ..root_pool_spec("ordered", "10.3.0.0/24")
        };
        for allowed in [own("plain"), ordered] {
            harness.ok((
                presented_credential(host),
                Command::PoolCreate(Box::new(allowed)),
            ));
        }
        let commands: [Command; 5] = [
            Command::PoolCreate(Box::new(PoolSpec {
                shared_with: Sharing::Everyone,
                ..own("a")
            })),
            Command::PoolCreate(Box::new(PoolSpec {
                priority: 0,
                ..own("b")
            })),
            Command::PoolCreate(Box::new(PoolSpec {
                drain: true,
                ..own("c")
            })),
            Command::PoolCreate(Box::new(PoolSpec {
                shared_with: Sharing::Everyone,
                ..root_pool_spec("d", "10.4.0.0/24")
            })),
            Command::ClaimCreate(Box::new(ClaimSpec {
                owner: Some(parse_owner("host")),
                reservation: true,
                ..claim_request("e", "p", "10.0.0.128/25")
            })),
        ];
        for command in commands {
            if version == 3 {
                harness.ok((presented_credential(host), command));
            } else {
                harness.assert_rejected((presented_credential(host), command), "not_permitted");
            }
        }
    }
}

#[test]
fn from_version_4_node_role_may_claim_from_shared_pool_by_name() {
    let from = |pool: &str| -> Command {
        let spec = ClaimSpec {
            owner: Some(parse_owner("host/pod")),
            from: from_pool(pool),
            ..claim_request("a", "p", "32")
        };
        Command::ClaimCreate(Box::new(spec))
    };
    let (mut harness, admin) = secured_harness_at_version(3);
    let host = harness
        .create_credential(admin, node_token_spec("host", 1, &[]))
        .id;
    let limited = harness
        .create_credential(admin, node_token_spec("limited", 2, &["shared"]))
        .id;
    harness.assert_rejected(
        (presented_credential(host), from("other/shared")),
        "not_permitted",
    );
    harness.ok(Command::ActivateVersion { version: 4 });
    harness.assert_rejected(
        (presented_credential(limited), from("other/shared")),
        "not_permitted",
    );
    harness.assert_rejected(
        (presented_credential(host), from("other/private")),
        "pool_not_found",
    );
    harness.ok((presented_credential(host), from("other/shared")));
}

#[test]
fn from_version_7_node_role_may_edit_the_labels_of_its_own_claims() {
    let (mut harness, admin) = secured_harness_at_version(6);
    let host = harness
        .create_credential(admin, node_token_spec("host", 1, &[]))
        .id;
    for owner in ["host", "other"] {
        let spec = ClaimSpec {
            owner: Some(parse_owner(owner)),
            ..claim_request(owner, "p", "32")
        };
        harness.ok((
            presented_credential(admin),
            Command::ClaimCreate(Box::new(spec)),
        ));
    }
    let edit = |claim: &str, change: ClaimChange| {
        let changes = vec![ClaimChange::Labels(LabelsChange::default()), change];
        let edit = ClaimEdit {
            tenant: name(TENANT),
            name: name(claim),
            changes,
        };
        (
            presented_credential(host),
            Command::ClaimEdit(Box::new(edit)),
        )
    };
    let annotate = |claim| edit(claim, ClaimChange::Annotations(LabelsChange::default()));
    harness.assert_rejected(annotate("host"), "not_permitted");
    harness.ok(Command::ActivateVersion { version: 7 });
    harness.ok(annotate("host"));
    harness.assert_rejected(annotate("other"), "not_permitted");
    harness.assert_rejected(
        edit("host", ClaimChange::GraceSeconds(Some(0))),
        "not_permitted",
    );
}
