//! Tests of the switch-over, at which the controller takes over the Services of another allocator.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipam_types::prefix::{address_number, address_of_number};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::super::assignment::Assigner;
use super::super::decision::{Decider, Source};
use super::super::other_allocators::OtherAllocators;
use super::super::pools::ServicePools;
use super::super::service::{Service, ServiceStatus};
use super::super::switch_over::Forecast;
use super::{
    ALL_POOLS, check, irregularities, manifest, pools, service, with_decider, with_manifests,
};

const PREFER: &str = "ipFamilies=IPv4,IPv6 ipFamilyPolicy=PreferDualStack";

#[test]
fn recorded_service_gains_no_family_until_it_is_edited() {
    let pools = pools(ALL_POOLS);
    let mut manifests = [manifest(&format!("a/web has=10.0.0.5 {PREFER}"))];
    settle(&pools, &mut manifests);
    assert_eq!(service(&manifests[0]).addresses.len(), 1);
    assert_eq!(manifests[0]["status"]["conditions"][0]["status"], "True");
    for (part, field, value, count) in [
        ("spec", "ports", json!([{"port": 81}]), 1),
        ("spec", "ipFamilyPolicy", json!("RequireDualStack"), 2),
        ("metadata", "annotations", json!({"ipamd/pool": "main"}), 2),
    ] {
        let mut edited = manifests.clone();
        edited[0][part][field] = value;
        settle(&pools, &mut edited);
        assert_eq!(service(&edited[0]).addresses.len(), count, "{field}");
    }
    check(
        ALL_POOLS,
        &format!("has=10.0.0.5 applied={{}} {PREFER} => keep 10.0.0.5, main-6"),
    );
}

#[test]
fn forecast_names_each_change_and_refusal() {
    for (services, expected) in [
        ("has=10.0.0.5".to_owned(), ""),
        (format!("has=10.0.0.5 {PREFER}"), ""),
        (
            "has=10.0.0.5 ipFamilies=IPv4,IPv6".to_owned(),
            "has given the Service no IPv6 address",
        ),
        (
            format!("has=10.0.0.5 applied={{}} {PREFER}"),
            "to give it 10.0.0.5 and an address from pool main-6",
        ),
        (
            "has=10.0.0.5,fd00::5".to_owned(),
            "the Service has 10.0.0.5, fd00::5, which",
        ),
        (
            "has=10.0.0.5 applied={} ipamd/pool=other".to_owned(),
            "to give it an address from pool other",
        ),
        (
            String::new(),
            "has no address. After the switch-over, the controller will try to give it an address from pool main",
        ),
        (
            "key=k has=10.0.0.5; a/b key=k has=10.0.0.5".to_owned(),
            "both have the port 80/TCP",
        ),
    ] {
        let Forecast { refusals, changes } =
            with_decider(ALL_POOLS, &format!("a/web {services}"), Forecast::new);
        let messages: String = refusals
            .into_values()
            .map(|it| it.message)
            .chain(changes.into_values())
            .collect();
        assert_eq!(
            messages.is_empty(),
            expected.is_empty(),
            "{services}: {messages}"
        );
        assert!(messages.contains(expected), "{services}: {messages}");
    }
}

#[test]
fn sharing_that_announcers_mishandle_is_accepted_with_a_warning() {
    for (own, theirs, expected) in [
        ("Local app=x", "Cluster app=x", "only one of them has"),
        ("Cluster app=x", "Local app=x", "only one of them has"),
        ("Local app=", "Local app=", "without a selector"),
        ("Local app=x", "Local app=x", ""),
        ("Cluster app=", "Cluster app=", ""),
    ] {
        let other = format!("a/b key=k port=1 has=10.0.0.5 externalTrafficPolicy={theirs}");
        let fields = format!("key=k externalTrafficPolicy={own}");
        check(ALL_POOLS, &format!("{fields}; {other} => share 10.0.0.5"));
        let found = irregularities(ALL_POOLS, &format!("{fields} has=10.0.0.5; {other}")).concat();
        assert_eq!(
            found.starts_with("UnsafeSharing"),
            !expected.is_empty(),
            "{own}: {found}"
        );
        assert!(found.contains(expected), "{own}: {found}");
    }
}

#[test]
fn second_switch_over_blames_no_other_allocator() {
    let mut moved = manifest("a/web has=10.0.0.5 applied={}");
    let mut allocators = OtherAllocators::default();
    let mut warning_count = |address: &str| {
        moved["status"]["loadBalancer"]["ingress"] = json!([{"ip": address}]);
        with_manifests(
            &pools("main"),
            &[moved.clone()],
            |Decider { view, .. }| {
                allocators
                    .warnings(view.settings, &view.services.values().collect::<Vec<_>>())
                    .len()
            },
        )
    };
    let counts = ["10.0.0.6", "10.0.0.6", "10.0.0.5", "10.0.0.6"].map(&mut warning_count);
    assert_eq!(counts, [0, 0, 0, 1]);
}

/// Another allocator has left any addresses, under any requests, and some Services have a status from an earlier switch-over.
#[test]
fn switch_over_makes_only_foreseen_changes_and_follows_the_policy() {
    const ADDRESSES: [&str; 7] = [
        "10.0.0.1",
        "10.0.0.2",
        "10.0.1.1",
        "10.9.0.1",
        "10.0.0.1,fd00::1",
        "10.0.1.1,fd01::1",
        "fd00::1",
    ];
    let fields: [(&str, f64, &[&str]); 9] = [
        ("has", 0.7, &ADDRESSES),
        (
            "applied",
            0.3,
            &["{}", "{'sharingKey':'k'}", "{'pools':['other']}"],
        ),
        ("ipamd/addresses", 0.2, &ADDRESSES),
        ("ipamd/pool", 0.3, &["main", "other", "third", "unknown"]),
        ("key", 0.5, &["k", "l"]),
        ("port", 0.8, &["1", "2", "3"]),
        ("externalTrafficPolicy", 0.2, &["Local"]),
        ("ipFamilies", 0.5, &["IPv4,IPv6", "IPv6,IPv4", "IPv6"]),
        ("ipFamilyPolicy", 0.6, &["PreferDualStack"]),
    ];
    let policies = [
        "",
        "other=z",
        "other=z auto:other,third,main",
        "main=z other=z third=a",
    ];
    let mut change_count = 0;
    for seed in 0..1_000 {
        let mut random = StdRng::seed_from_u64(seed);
        let texts = ["a/a", "a/b", "a/c", "a/d", "z/a", "z/b"].map(|name| {
            let chosen = fields.iter().filter_map(|(key, share, values)| {
                let value = values.choose(&mut random)?;
                random.random_bool(*share).then(|| format!("{key}={value}"))
            });
            format!("{name} {}", chosen.collect::<Vec<_>>().join(" "))
        });
        let policy = policies.choose(&mut random).unwrap();
        let pools = pools(&format!("main other third main-6 other-6 {policy}"));
        let mut manifests = texts.each_ref().map(|it| manifest(it));
        let before = manifests.each_ref().map(service);
        let forecast = with_manifests(&pools, &manifests, Forecast::new);
        settle(&pools, &mut manifests);
        for (old, new) in before.iter().zip(manifests.iter().map(service)) {
            let case = format!("seed {seed}, {policy}, {}: {texts:#?}", old.id);
            let is_foreseen =
                forecast.changes.contains_key(&old.id) || forecast.refusals.contains_key(&old.id);
            assert!(is_foreseen || new.addresses == old.addresses, "{case}");
            let has_own_families = old
                .addresses
                .iter()
                .all(|it| old.spec.families.contains(&Source::Kept(*it).family()));
            if old.written.is_none() && !old.addresses.is_empty() && has_own_families {
                assert_eq!(new.addresses, old.addresses, "{case}");
            }
            for address in new
                .addresses
                .iter()
                .filter(|it| !old.addresses.contains(it))
            {
                change_count += 1;
                let pool = pools
                    .containing(*address)
                    .unwrap()
                    .name
                    .trim_end_matches("-6");
                let limit = policy
                    .split(' ')
                    .find_map(|it| it.strip_prefix(&format!("{pool}=")));
                assert!(limit.is_none_or(|it| it == old.id.namespace), "{case}");
            }
        }
    }
    assert!(change_count > 1_000, "{change_count}");
}

/// Runs rounds until no status changes, with pools that are never full.
fn settle(pools: &ServicePools, manifests: &mut [Value]) {
    let mut offsets = 10..;
    for _ in 0..20 {
        let patches = with_manifests(pools, manifests, |decider| {
            let plan = Assigner::default().plan(decider);
            let mut claimed = BTreeSet::new();
            let granted = plan.claims.iter().filter_map(|(service, sources)| {
                let addresses = sources
                    .iter()
                    .map(|it| address_of(decider, service, it, offsets.next().unwrap()));
                let addresses: Vec<IpAddr> = addresses.collect();
                // ipamd refuses the second claim of an address.
                let mut new = addresses
                    .iter()
                    .filter(|it| !service.addresses.contains(it));
                new.all(|it| claimed.insert(*it))
                    .then(|| (*service, decider.granted(service, addresses)))
            });
            let statuses: Vec<(&Service, ServiceStatus)> =
                granted.chain(plan.statuses.clone()).collect();
            let changed = statuses
                .iter()
                .filter(|(service, status)| !service.has_status(status));
            changed
                .map(|(service, status)| (service.id.clone(), service.status_patch(status)))
                .collect::<Vec<_>>()
        });
        if patches.is_empty() {
            return;
        }
        for (id, patch) in patches {
            let manifest = manifests
                .iter_mut()
                .find(|it| service(it).id == id)
                .unwrap();
            for (field, value) in patch["status"].as_object().unwrap() {
                manifest["status"][field] = value.clone();
            }
        }
    }
    panic!("the statuses keep changing: {manifests:#?}");
}

/// The address that ipamd gives for a source. It checks that the Service may share an address that others have.
fn address_of(decider: &Decider<'_>, service: &Service, source: &Source, offset: u128) -> IpAddr {
    if let Source::New { family, pool } = source {
        let first = decider.view.pools.named(pool).unwrap().cidrs[0].first();
        return address_of_number(*family, address_number(first) + offset).unwrap();
    }
    let address = source.address().unwrap();
    let others: Vec<_> = decider.view.other_users(service, address).collect();
    if source.kept().is_none() && !others.is_empty() {
        assert!(others.iter().all(|it| it.common_port(service).is_none()));
        assert!(
            others
                .iter()
                .any(|it| it.holder == service.requested_holder)
        );
    }
    address
}
