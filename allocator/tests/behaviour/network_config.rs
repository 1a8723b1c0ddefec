//! Tests of the network configuration (routes, DNS, MTU, parameters) that pools inherit and return with claims.

use std::assert_matches;

use crate::prelude::*;

pub(crate) fn route(dst: &str, gw: &str) -> Route {
    Route {
        dst: parse_cidr(dst),
        gw: (!gw.is_empty()).then(|| address(gw)),
        mtu: None,
        advmss: None,
        priority: None,
        table: None,
        scope: None,
    }
}

/// A change of a network configuration.
type NetworkConfigMutation = fn(&mut NetworkConfig);

/// A configuration with all four parts.
fn full_network_config() -> NetworkConfig {
    NetworkConfig {
        routes: Some([route("0.0.0.0/0", "10.0.0.1"), route("10.9.0.0/16", "")].into()),
        dns: Some(
            Dns {
                nameservers: vec![address("10.0.0.53"), address("2001:db8::53")],
                domain: Some("pods.example".into()),
                search: vec!["example".into()],
                options: vec!["ndots:5".into()],
            }
            .into(),
        ),
        mtu: Some(1_450),
        parameters: Some(labels(&[("interface", "eth0"), ("vlan", "7")]).into()),
    }
}

pub(crate) fn with_network(mut spec: PoolSpec, network_config: NetworkConfig) -> PoolSpec {
    spec.network_config = network_config;
    spec
}

fn mtu_network_config(mtu: u32) -> NetworkConfig {
    NetworkConfig {
        mtu: Some(mtu),
        ..NetworkConfig::default()
    }
}

fn get_claim_view(harness: &StateHarness, text: &str) -> ClaimView {
    harness.claim_view(text)
}

#[test]
fn each_network_setting_is_inherited_from_nearest_pool_that_sets_it() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_network(
        root_pool_spec("top", "10.0.0.0/8"),
        full_network_config(),
    ));
    harness.create_pool(with_network(
        child_pool_spec("mid", "top", "16"),
        mtu_network_config(9_000),
    ));
    let own = NetworkConfig {
        routes: Some([].into()),
        parameters: Some(labels(&[("vlan", "8")]).into()),
        ..NetworkConfig::default()
    };
    let leaf = harness.create_pool(with_network(
        child_pool_spec("leaf", "mid", "24"),
        own.clone(),
    ));
    assert_eq!(
        leaf.spec.network_config, own,
        "what is stated is shown as stated"
    );
    harness.create_pool(child_pool_spec("plain", "leaf", "28"));
    let of_mid = NetworkConfig {
        mtu: Some(9_000),
        ..full_network_config()
    };
    let of_leaf = NetworkConfig {
        mtu: Some(9_000),
        dns: full_network_config().dns,
        ..own
    };
    let expected = [
        ("top", full_network_config()),
        ("mid", of_mid),
        ("leaf", of_leaf.clone()),
        ("plain", of_leaf),
    ];
    for (pool, network_config) in expected {
        assert_eq!(
            harness.pool_view(pool).network_config,
            network_config,
            "{pool}"
        );
        let given = harness.claim(claim_request(&format!("of-{pool}"), pool, ""));
        assert_eq!(given.network_config, network_config, "{pool}");
        assert_eq!(
            get_claim_view(&harness, &format!("of-{pool}")).network_config,
            network_config
        );
    }
}

#[test]
fn network_edit_reaches_all_descendant_claims_with_one_event() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("top", "10.0.0.0/8"));
    harness.create_pool(child_pool_spec("mid", "top", "16"));
    let leaf = harness.create_pool(child_pool_spec("leaf", "mid", "24"));
    let before = harness.claim(claim_request("c", "leaf", ""));
    assert_eq!(before.network_config, NetworkConfig::default());
    harness.edit_pool("top", vec![PoolChange::Mtu(Some(1_400))]);
    assert_eq!(
        get_claim_view(&harness, "c").network_config,
        mtu_network_config(1_400)
    );
    harness.edit_pool("leaf", vec![PoolChange::Mtu(Some(1_300))]);
    assert_eq!(
        get_claim_view(&harness, "c").network_config,
        mtu_network_config(1_300)
    );
    // An unset field is inherited again.
    harness.edit_pool("leaf", vec![PoolChange::Mtu(None)]);
    assert_eq!(
        get_claim_view(&harness, "c").network_config,
        mtu_network_config(1_400)
    );
    harness.edit_pool("mid", vec![PoolChange::Mtu(Some(1_200))]);
    assert_eq!(
        get_claim_view(&harness, "c").network_config,
        mtu_network_config(1_200)
    );
    assert_eq!(get_claim_view(&harness, "c").revision, before.revision);
    let now = harness.pool_view("leaf");
    assert_eq!(
        (now.content_revision, now.out_of_policy),
        (leaf.content_revision + 1, 0),
        "only the claim has changed what it holds"
    );
    let events = harness.state.events(None, 100).unwrap().items;
    let changed: Vec<&str> = events
        .iter()
        .filter(|event| event.kind == EventKind::PoolChanged)
        .filter_map(|event| Some(event.pool.as_ref()?.as_str()))
        .collect();
    assert_eq!(changed, ["top", "leaf", "leaf", "mid"]);
    // The same again is no change.
    let revision = harness.state.revision();
    harness.edit_pool("mid", vec![PoolChange::Mtu(Some(1_200))]);
    assert_eq!(harness.state.revision(), revision);
}

#[test]
fn dns_and_parameters_are_edited_per_key() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_network(
        root_pool_spec("p", "10.0.0.0/24"),
        full_network_config(),
    ));
    let entries = |pairs: &[(&str, Option<&str>)]| {
        let entries = pairs.iter();
        PoolChange::Parameters(Some(LabelsChange {
            clear: false,
            entries: entries
                .map(|(key, value)| ((*key).into(), value.map(Into::into)))
                .collect(),
        }))
    };
    let after = harness.edit_pool(
        "p",
        vec![
            PoolChange::Dns(Some(vec![
                DnsChange::Domain(None),
                DnsChange::Search(vec!["a".into(), "b".into()]),
            ])),
            entries(&[("vlan", None), ("gatewayMac", Some("02:00:00:00:00:01"))]),
        ],
    );
    let expected = Dns {
        domain: None,
        search: vec!["a".into(), "b".into()],
        ..Dns::clone(full_network_config().dns.as_ref().unwrap())
    };
    assert_eq!(after.network_config.dns.as_deref(), Some(&expected));
    let parameters = labels(&[("gatewayMac", "02:00:00:00:00:01"), ("interface", "eth0")]);
    assert_eq!(
        after.network_config.parameters.as_deref(),
        Some(&parameters)
    );
    // Removing all keys leaves an empty value, not an inherited one (RFC 7396).
    let gone = [("gatewayMac", None), ("interface", None)];
    let after = harness.edit_pool("p", vec![entries(&gone), PoolChange::Routes(Some(vec![]))]);
    assert_eq!(
        after.spec.network_config.parameters.as_deref(),
        Some(&labels(&[]))
    );
    harness.create_pool(with_network(
        child_pool_spec("kid", "p", "28"),
        mtu_network_config(1_000),
    ));
    let child_spec = harness.edit_pool("kid", vec![PoolChange::Dns(Some(vec![]))]);
    assert_eq!(
        child_spec.network_config.dns.as_deref(),
        Some(&Dns::default())
    );
    let child_spec = harness.edit_pool(
        "kid",
        vec![
            PoolChange::Dns(None),
            PoolChange::Mtu(None),
            PoolChange::Parameters(None),
        ],
    );
    assert_eq!(child_spec.spec.network_config, NetworkConfig::default());
    assert_eq!(
        child_spec.network_config,
        harness.pool_view("p").network_config
    );
}

#[test]
fn claim_in_shared_pool_gets_that_pools_network_config() {
    let mut harness = StateHarness::new();
    harness.ok(tenant_spec("b"));
    let mut spec = with_network(
        root_pool_spec("shared", "10.0.0.0/16"),
        full_network_config(),
    );
    spec.shared_with = Sharing::Everyone;
    harness.create_pool(spec);
    let shared = PoolRef {
        tenant: Some(name(TENANT)),
        name: name("shared"),
    };
    let given = harness.claim(ClaimSpec::new(name("b"), name("c"), shared.clone()));
    assert_eq!(given.network_config, full_network_config());
    let source = PoolSource::Child {
        parent: shared,
        block: ChildBlock::Length(24),
    };
    let own = PoolSpec::new(name("b"), name("own"), source);
    assert_eq!(
        harness.create_pool(own).network_config,
        full_network_config()
    );
    harness.edit_pool("shared", vec![PoolChange::Mtu(Some(1_200))]);
    let of_own = PoolRef {
        tenant: None,
        name: name("own"),
    };
    let given = harness.claim(ClaimSpec::new(name("b"), name("d"), of_own));
    assert_eq!(given.network_config.mtu, Some(1_200));
}

#[test]
fn root_network_config_reaches_maximum_depth() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_network(
        root_pool_spec("p8", "10.0.0.0/8"),
        full_network_config(),
    ));
    for length in 9..24 {
        let parent = format!("p{}", length - 1);
        harness.create_pool(child_pool_spec(
            &format!("p{length}"),
            &parent,
            &length.to_string(),
        ));
    }
    harness.assert_rejected(child_pool_spec("p24", "p23", "24"), "invalid_field");
    assert_eq!(
        harness.claim(claim_request("c", "p23", "")).network_config,
        full_network_config()
    );
}

#[test]
fn network_config_is_shown_during_grace_period_but_not_after() {
    let mut harness = StateHarness::new();
    let lifecycle = PoolLifecycle {
        max_grace_seconds: Some(60),
        ..Default::default()
    };
    harness.create_pool(with_network(
        with_lifecycle(root_pool_spec("p", "10.0.0.0/24"), lifecycle),
        mtu_network_config(1_400),
    ));
    let mut kept = claim_request("kept", "p", "");
    kept.lifecycle.grace_seconds = Some(60);
    for spec in [kept, claim_request("gone", "p", "")] {
        assert_eq!(
            harness.claim(spec).network_config,
            mtu_network_config(1_400)
        );
    }
    assert_eq!(
        harness.release("kept").network_config,
        mtu_network_config(1_400)
    );
    let gone = harness.release("gone");
    assert_eq!(gone.network_config, NetworkConfig::default());
    // A late repeat has the same answer.
    match harness.ok(release_request("gone", Some(gone.generation))) {
        Outcome::ClaimAlreadyReleased(view) => {
            assert_eq!(view.network_config, NetworkConfig::default());
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn repeated_pool_create_compares_each_network_setting() {
    let mut harness = StateHarness::new();
    let spec = || with_network(root_pool_spec("p", "10.0.0.0/24"), full_network_config());
    harness.create_pool(spec());
    harness.assert_treated_as_retry(spec());
    let table: [(&str, NetworkConfigMutation); 6] = rows![
        "routes" => |network_config| network_config.routes = None,
        // A holder adds them in order: one may be reached through the one before it.
        "routes" => |network_config| network_config.routes = Some([route("10.9.0.0/16", ""), route("0.0.0.0/0", "10.0.0.1")].into()),
        "dns" => |network_config| network_config.dns = Some(Dns::default().into()),
        "mtu" => |network_config| network_config.mtu = Some(1_451),
        "mtu" => |network_config| network_config.mtu = None,
        "parameters" => |network_config| network_config.parameters = None,
    ];
    for (field, change) in table {
        let mut other = spec();
        change(&mut other.network_config);
        match harness.expect_rejection(other) {
            Rejection::AlreadyExists { field: found, .. } => assert_eq!(found, field),
            refusal => panic!("{refusal:?}"),
        }
    }
}

#[test]
fn network_config_is_in_digest_and_snapshot() {
    let made = |network_config: NetworkConfig| {
        let mut harness = StateHarness::new();
        harness.create_pool(with_network(
            root_pool_spec("p", "10.0.0.0/24"),
            network_config,
        ));
        harness.state
    };
    let mut state = made(full_network_config());
    assert_eq!(state.digest(), made(full_network_config()).digest());
    let mut others = vec![NetworkConfig::default()];
    for change in [
        |network_config: &mut NetworkConfig| network_config.mtu = None,
        |network_config: &mut NetworkConfig| network_config.routes = Some([].into()),
        |network_config: &mut NetworkConfig| network_config.dns = None,
        |network_config: &mut NetworkConfig| network_config.parameters = None,
    ] {
        let mut other = full_network_config();
        change(&mut other);
        others.push(other);
    }
    for other in others {
        assert_ne!(made(other).digest(), state.digest());
    }
    let loaded = State::from_pages(state.snapshot().pages()).unwrap();
    assert_eq!(loaded.digest(), state.digest());
    let view = loaded.pool(&name(TENANT), &name("p")).unwrap();
    assert_eq!(view.network_config, full_network_config());
}

#[test]
fn a_dry_run_of_an_edit_shows_it_and_changes_nothing() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_network(
        root_pool_spec("p", "10.0.0.0/24"),
        full_network_config(),
    ));
    let edit = pool_edit_command("p", vec![PoolChange::Routes(None)]);
    let answer = harness.state.dry_run(&envelope(edit));
    match answer.result {
        Ok(Outcome::PoolEdited(view)) => assert_eq!(view.network_config.routes, None),
        other => panic!("{other:?}"),
    }
    assert_eq!(harness.pool_view("p").network_config, full_network_config());
    let stale = Command::PoolEdit(Box::new(PoolEdit {
        tenant: name(TENANT),
        pool: name("p"),
        if_revision: Some(1),
        changes: vec![PoolChange::Routes(None)],
    }));
    assert_matches!(
        harness.expect_rejection(stale),
        Rejection::RevisionMismatch { given: 1, .. }
    );
}
