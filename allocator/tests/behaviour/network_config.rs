//! Tests of the network configuration (routes, DNS, MTU, parameters) that pools inherit and return with claims.

use crate::prelude::*;

pub(crate) fn route(dst: &str, gw: &str) -> Route {
    Route {
        dst: block(dst),
        gw: (!gw.is_empty()).then(|| address(gw)),
        mtu: None,
        advmss: None,
        priority: None,
        table: None,
        scope: None,
    }
}

/// A change of a network configuration.
type Change = fn(&mut NetworkConfig);

/// A configuration with all four parts.
fn everything() -> NetworkConfig {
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

pub(crate) fn handing(mut spec: PoolSpec, network_config: NetworkConfig) -> PoolSpec {
    spec.network_config = network_config;
    spec
}

fn mtu(mtu: u32) -> NetworkConfig {
    NetworkConfig {
        mtu: Some(mtu),
        ..NetworkConfig::default()
    }
}

fn held(harness: &Harness, text: &str) -> ClaimView {
    harness.held(text)
}

#[test]
fn each_of_the_four_is_the_pools_own_else_that_of_the_next_pool_above_that_states_it() {
    let mut harness = Harness::new();
    harness.pool(handing(root("top", "10.0.0.0/8"), everything()));
    harness.pool(handing(child("mid", "top", "16"), mtu(9_000)));
    let own = NetworkConfig {
        routes: Some([].into()),
        parameters: Some(labels(&[("vlan", "8")]).into()),
        ..NetworkConfig::default()
    };
    let leaf = harness.pool(handing(child("leaf", "mid", "24"), own.clone()));
    assert_eq!(
        leaf.spec.network_config, own,
        "what is stated is shown as stated"
    );
    harness.pool(child("plain", "leaf", "28"));
    let of_mid = NetworkConfig {
        mtu: Some(9_000),
        ..everything()
    };
    let of_leaf = NetworkConfig {
        mtu: Some(9_000),
        dns: everything().dns,
        ..own
    };
    let expected = [
        ("top", everything()),
        ("mid", of_mid),
        ("leaf", of_leaf.clone()),
        ("plain", of_leaf),
    ];
    for (pool, network_config) in expected {
        assert_eq!(harness.view(pool).network_config, network_config, "{pool}");
        let given = harness.claim(claim(&format!("of-{pool}"), pool, ""));
        assert_eq!(given.network_config, network_config, "{pool}");
        assert_eq!(
            held(&harness, &format!("of-{pool}")).network_config,
            network_config
        );
    }
}

#[test]
fn an_edit_reaches_every_holder_below_at_once_and_is_an_event_of_its_pool_only() {
    let mut harness = Harness::new();
    harness.pool(root("top", "10.0.0.0/8"));
    harness.pool(child("mid", "top", "16"));
    let leaf = harness.pool(child("leaf", "mid", "24"));
    let before = harness.claim(claim("c", "leaf", ""));
    assert_eq!(before.network_config, NetworkConfig::default());
    harness.edit("top", vec![PoolChange::Mtu(Some(1_400))]);
    assert_eq!(held(&harness, "c").network_config, mtu(1_400));
    harness.edit("leaf", vec![PoolChange::Mtu(Some(1_300))]);
    assert_eq!(held(&harness, "c").network_config, mtu(1_300));
    // What states nothing inherits again.
    harness.edit("leaf", vec![PoolChange::Mtu(None)]);
    assert_eq!(held(&harness, "c").network_config, mtu(1_400));
    harness.edit("mid", vec![PoolChange::Mtu(Some(1_200))]);
    assert_eq!(held(&harness, "c").network_config, mtu(1_200));
    assert_eq!(held(&harness, "c").revision, before.revision);
    let now = harness.view("leaf");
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
    harness.edit("mid", vec![PoolChange::Mtu(Some(1_200))]);
    assert_eq!(harness.state.revision(), revision);
}

#[test]
fn the_resolver_and_parameters_are_edited_key_by_key() {
    let mut harness = Harness::new();
    harness.pool(handing(root("p", "10.0.0.0/24"), everything()));
    let entries = |pairs: &[(&str, Option<&str>)]| {
        let entries = pairs.iter();
        PoolChange::Parameters(Some(LabelsChange {
            clear: false,
            entries: entries
                .map(|(key, value)| ((*key).into(), value.map(Into::into)))
                .collect(),
        }))
    };
    let after = harness.edit(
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
        ..Dns::clone(everything().dns.as_ref().unwrap())
    };
    assert_eq!(after.network_config.dns.as_deref(), Some(&expected));
    let parameters = labels(&[("gatewayMac", "02:00:00:00:00:01"), ("interface", "eth0")]);
    assert_eq!(
        after.network_config.parameters.as_deref(),
        Some(&parameters)
    );
    // What is taken away key by key leaves the pool's own, which is empty (RFC 7396).
    let gone = [("gatewayMac", None), ("interface", None)];
    let after = harness.edit("p", vec![entries(&gone), PoolChange::Routes(Some(vec![]))]);
    assert_eq!(
        after.spec.network_config.parameters.as_deref(),
        Some(&labels(&[]))
    );
    harness.pool(handing(child("kid", "p", "28"), mtu(1_000)));
    let kid = harness.edit("kid", vec![PoolChange::Dns(Some(vec![]))]);
    assert_eq!(kid.network_config.dns.as_deref(), Some(&Dns::default()));
    let kid = harness.edit(
        "kid",
        vec![
            PoolChange::Dns(None),
            PoolChange::Mtu(None),
            PoolChange::Parameters(None),
        ],
    );
    assert_eq!(kid.spec.network_config, NetworkConfig::default());
    assert_eq!(kid.network_config, harness.view("p").network_config);
}

#[test]
fn holders_of_another_tenants_pool_get_what_that_pool_hands_out() {
    let mut harness = Harness::new();
    harness.ok(tenant("b"));
    let mut spec = handing(root("shared", "10.0.0.0/16"), everything());
    spec.shared_with = Sharing::Everyone;
    harness.pool(spec);
    let shared = PoolRef {
        tenant: Some(name(TENANT)),
        name: name("shared"),
    };
    let given = harness.claim(ClaimSpec::new(name("b"), name("c"), shared.clone()));
    assert_eq!(given.network_config, everything());
    let source = PoolSource::Child {
        parent: shared,
        block: ChildBlock::Length(24),
    };
    let own = PoolSpec::new(name("b"), name("own"), source);
    assert_eq!(harness.pool(own).network_config, everything());
    harness.edit("shared", vec![PoolChange::Mtu(Some(1_200))]);
    let of_own = PoolRef {
        tenant: None,
        name: name("own"),
    };
    let given = harness.claim(ClaimSpec::new(name("b"), name("d"), of_own));
    assert_eq!(given.network_config.mtu, Some(1_200));
}

#[test]
fn what_the_root_says_reaches_the_deepest_pool_that_there_can_be() {
    let mut harness = Harness::new();
    harness.pool(handing(root("p8", "10.0.0.0/8"), everything()));
    for length in 9..24 {
        let parent = format!("p{}", length - 1);
        harness.pool(child(&format!("p{length}"), &parent, &length.to_string()));
    }
    harness.refuses(child("p24", "p23", "24"), "invalid_field");
    assert_eq!(
        harness.claim(claim("c", "p23", "")).network_config,
        everything()
    );
}

#[test]
fn a_holding_that_has_ended_is_handed_nothing_and_one_that_is_kept_still_is() {
    let mut harness = Harness::new();
    let lifecycle = PoolLifecycle {
        max_grace_seconds: Some(60),
        ..Default::default()
    };
    harness.pool(handing(
        living(root("p", "10.0.0.0/24"), lifecycle),
        mtu(1_400),
    ));
    let mut kept = claim("kept", "p", "");
    kept.lifecycle.grace_seconds = Some(60);
    for spec in [kept, claim("gone", "p", "")] {
        assert_eq!(harness.claim(spec).network_config, mtu(1_400));
    }
    assert_eq!(harness.release("kept").network_config, mtu(1_400));
    let gone = harness.release("gone");
    assert_eq!(gone.network_config, NetworkConfig::default());
    // A late repeat has the same answer.
    match harness.ok(release("gone", Some(gone.generation))) {
        Outcome::ClaimAlreadyReleased(view) => {
            assert_eq!(view.network_config, NetworkConfig::default());
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_pool_that_is_made_again_is_compared_in_each_of_the_four() {
    let mut harness = Harness::new();
    let spec = || handing(root("p", "10.0.0.0/24"), everything());
    harness.pool(spec());
    harness.repeats(spec());
    let table: [(&str, Change); 6] = rows![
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
        match harness.refused(other) {
            Rejection::AlreadyExists { field: found, .. } => assert_eq!(found, field),
            refusal => panic!("{refusal:?}"),
        }
    }
}

#[test]
fn it_is_in_the_digest_and_in_the_pages() {
    let made = |network_config: NetworkConfig| {
        let mut harness = Harness::new();
        harness.pool(handing(root("p", "10.0.0.0/24"), network_config));
        harness.state
    };
    let mut state = made(everything());
    assert_eq!(state.digest(), made(everything()).digest());
    let mut others = vec![NetworkConfig::default()];
    for change in [
        |network_config: &mut NetworkConfig| network_config.mtu = None,
        |network_config: &mut NetworkConfig| network_config.routes = Some([].into()),
        |network_config: &mut NetworkConfig| network_config.dns = None,
        |network_config: &mut NetworkConfig| network_config.parameters = None,
    ] {
        let mut other = everything();
        change(&mut other);
        others.push(other);
    }
    for other in others {
        assert_ne!(made(other).digest(), state.digest());
    }
    let loaded = State::from_pages(state.snapshot().pages()).unwrap();
    assert_eq!(loaded.digest(), state.digest());
    let view = loaded.pool(&name(TENANT), &name("p")).unwrap();
    assert_eq!(view.network_config, everything());
}

#[test]
fn a_dry_run_of_an_edit_shows_it_and_changes_nothing() {
    let mut harness = Harness::new();
    harness.pool(handing(root("p", "10.0.0.0/24"), everything()));
    let edit = pool_edit("p", vec![PoolChange::Routes(None)]);
    let answer = harness.state.dry_run(&envelope(edit));
    match answer.result {
        Ok(Outcome::PoolEdited(view)) => assert_eq!(view.network_config.routes, None),
        other => panic!("{other:?}"),
    }
    assert_eq!(harness.view("p").network_config, everything());
    let stale = Command::PoolEdit(Box::new(PoolEdit {
        tenant: name(TENANT),
        pool: name("p"),
        if_revision: Some(1),
        changes: vec![PoolChange::Routes(None)],
    }));
    assert!(matches!(
        harness.refused(stale),
        Rejection::RevisionMismatch { given: 1, .. }
    ));
}
