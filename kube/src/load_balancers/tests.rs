//! The decisions for Services, without a server.

use std::collections::BTreeMap;
use std::net::IpAddr;

use api::fields::Labels;
use ipam_types::name::Name;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};

use super::assignment::Assigner;
use super::comparison::{Comparison, Settings};
use super::decision::{Decider, Source};
use super::metrics::CATALOG;
use super::pools::{ServicePool, ServicePools};
use super::records::{Claims, ServiceClaim};
use super::refusal::Refusal;
use super::service::{Service, ServiceStatus};
use crate::kubernetes::Summary;
use crate::reconcile::cluster::Cluster;

/// A Service from `NAMESPACE/NAME KEY=VALUE…`. `has` is its status, and `applied` the request that the controller gave that for.
fn service(text: &str) -> Service {
    let mut words = text.split_whitespace();
    let (namespace, name) = words.next().unwrap().split_once('/').unwrap();
    let mut metadata = json!({"namespace": namespace, "name": name});
    let mut spec = json!({"type": "LoadBalancer", "ipFamilies": ["IPv4"], "ports": [{"port": 80}], "selector": {"app": name}});
    let (mut status, mut addresses) = (json!({}), Vec::new());
    for (key, value) in words.map(|it| it.split_once('=').unwrap()) {
        let list: Vec<&str> = value.split(',').collect();
        match key {
            "has" => {
                status["loadBalancer"]["ingress"] =
                    list.iter().map(|it| json!({"ip": it})).collect();
                addresses = list;
            }
            "applied" => {
                let request: Value = serde_json::from_str(&value.replace('\'', "\"")).unwrap();
                let message = json!({"addresses": addresses, "request": request}).to_string();
                status["conditions"] = json!([{"type": "ipamd/RequestApplied", "status": "True", "reason": "Applied",
                    "message": message, "lastTransitionTime": "2027-01-01T00:00:00Z"}]);
            }
            "port" => spec["ports"][0]["port"] = json!(value.parse::<u16>().unwrap()),
            "ipFamilies" | "externalIPs" => spec[key] = json!(list),
            "version" => metadata["resourceVersion"] = json!(value),
            "key" => metadata["annotations"]["ipamd/sharing-key"] = json!(value),
            _ if key.contains('/') => {
                metadata["annotations"][key] = json!(value.replace('\'', "\""));
            }
            _ => spec[key] = json!(value),
        }
    }
    Service::of(
        serde_json::from_value(json!({"metadata": metadata, "spec": spec, "status": status}))
            .unwrap(),
    )
}

/// The Services are separated by semicolons, and all their addresses are recorded.
fn with_decider<T>(pools: &str, services: &str, run: impl FnOnce(&Decider<'_>) -> T) -> T {
    let pools = pools.split(' ').map(|name| {
        let cidr = match name {
            "main" => "10.0.0.0/24",
            "other" => "10.0.1.0/24",
            "closed" => "10.0.2.0/24",
            "main-6" => "fd00::/64",
            _ => "fd01::/64",
        };
        let obstacle = (name == "closed").then(|| Refusal::pool_closed(name));
        ServicePool {
            name: name.to_owned(),
            cidrs: vec![cidr.parse().unwrap()],
            space: None,
            obstacle,
        }
    });
    let pools = ServicePools(pools.collect());
    let services: BTreeMap<_, _> = services
        .split(';')
        .map(service)
        .map(|it| (it.key().to_owned(), it))
        .collect();
    let settings = Settings {
        dns_suffix: Some(".example.org".to_owned()),
        ..Settings::default()
    };
    let cluster = Cluster {
        name: Name::new("east").unwrap(),
        id: "1".to_owned(),
    };
    let (view, mut claims) = (
        Comparison::new(&settings, &cluster, &pools, &services),
        Claims::default(),
    );
    for address in view
        .used_addresses()
        .filter(|it| pools.containing(*it).is_some())
    {
        claims.insert(ServiceClaim {
            name: Name::new(&address.to_string()).unwrap(),
            holder: view.rightful_holder(&claims, address).unwrap().clone(),
            address,
            pool: "main".into(),
            generation: 1,
            revision: 1,
            has_manager: true,
            labels: Labels::default(),
            annotations: Labels::default(),
            description: String::new(),
        });
    }
    run(&Decider::new(&view, &claims))
}

const ALL_POOLS: &str = "main other closed main-6 other-6";

/// Each line is `FIELDS OF a/web; OTHER SERVICES => DECISION`. A refusal may be cut short.
#[track_caller]
fn check(pools: &str, table: &str) {
    for line in table.trim().lines() {
        let (services, expected) = line.split_once("=> ").unwrap();
        let decided = with_decider(pools, &format!("a/web {services}"), |it| {
            it.decide(&it.view.services["a/web"])
        });
        let describe = |source: &Source| match source {
            Source::Kept(address) => format!("keep {address}"),
            Source::Held(address) => format!("share {address}"),
            Source::Exact { address, pool } => format!("{address} of {pool}"),
            Source::New { pool, .. } => pool.clone(),
        };
        match decided {
            Ok(sources) => assert_eq!(
                sources.iter().map(describe).collect::<Vec<_>>().join(", "),
                expected,
                "{line}"
            ),
            Err(Refusal { reason, message }) => {
                assert!(
                    format!("{reason:?}: {message}").starts_with(expected),
                    "{line}\n{reason:?}: {message}"
                );
            }
        }
    }
}

#[test]
fn manifests_of_other_allocators_keep_their_meaning() {
    check(
        ALL_POOLS,
        "
        => main
        metallb.io/loadBalancerIPs= => main
        loadBalancerIP=10.0.1.5 => 10.0.1.5 of other
        metallb.universe.tf/loadBalancerIPs=10.0.0.5 => 10.0.0.5 of main
        lbipam.cilium.io/ips=10.0.0.5 ipamd/addresses=10.0.0.5 => 10.0.0.5 of main
        projectcalico.org/loadBalancerIPs=['10.0.0.5'] => 10.0.0.5 of main
        kube-vip.io/loadbalancerIPs=10.0.0.5,FD00:0::5 loadBalancerIP=10.0.0.5 ipFamilies=IPv6,IPv4 => fd00::5 of main-6, 10.0.0.5 of main
        metallb.io/address-pool=other ipFamilies=IPv4,IPv6 => other, other-6
        ipamd/pool=main-6,other ipFamilies=IPv4,IPv6 => other, main-6
        metallb.io/allow-shared-ip=k/1 port=53; a/b lbipam.cilium.io/sharing-key=k/1 has=10.0.0.5 => share 10.0.0.5",
    );
}

#[test]
fn invalid_request_is_refused_with_its_cause() {
    check(
        ALL_POOLS,
        "
        loadBalancerIP=soon => InvalidRequest: spec.loadBalancerIP has \"soon\"
        loadBalancerIP=10.0.0.5 ipamd/addresses=10.0.0.6 => InvalidRequest: ipamd/addresses and spec.loadBalancerIP disagree
        ipamd/addresses=10.0.0.5,10.0.0.6 => InvalidRequest: ipamd/addresses has two IPv4
        ipamd/addresses=fd00::5 => InvalidRequest: fd00::5 is requested, but
        ipamd/addresses=10.9.0.5 => InvalidRequest: 10.9.0.5 is outside
        ipamd/addresses=10.0.0.5 ipamd/pool=other => InvalidRequest: the requested address 10.0.0.5 is not in
        ipamd/pool=main metallb.io/address-pool=other => InvalidRequest: ipamd/pool and metallb.io/address-pool disagree
        ipamd/pool=main,other => InvalidRequest: the pools main and other
        ipamd/pool=main-6 => InvalidRequest: pool main-6 is requested, but
        ipamd/pool=secret => InvalidRequest: the pool \"secret\" is not among
        ipamd/pool=closed => PoolClosed
        ipamd/address=10.0.0.5 => InvalidRequest: the annotation ipamd/address is not supported
        ipamd/dns-name=web.notexample.org => InvalidRequest: ipamd/dns-name must end with .example.org
        ipamd/dns-name=Web.Example.org. => main",
    );
}

#[test]
fn only_a_preferred_family_may_lack_a_pool() {
    check(
        "main",
        "
        ipFamilies=IPv6,IPv4 ipFamilyPolicy=PreferDualStack => main
        ipFamilies=IPv6 ipFamilyPolicy=PreferDualStack => InvalidRequest: none of
        ipFamilies=IPv4,IPv6 ipFamilyPolicy=RequireDualStack => InvalidRequest: none of",
    );
}

#[test]
fn address_changes_only_with_the_request() {
    check(
        ALL_POOLS,
        "
        has=10.0.0.5 applied={} ipamd/pool=other => other
        has=10.0.0.5 applied={} ipamd/pool=main => keep 10.0.0.5
        has=10.0.0.5 applied={} loadBalancerIP=10.0.0.6 => 10.0.0.6 of main
        has=10.0.0.5 loadBalancerIP=10.0.0.6 => keep 10.0.0.5
        has=10.9.0.5 applied={'pools':['main']} ipamd/pool=main => keep 10.9.0.5
        has=10.0.1.5 applied={'pools':['other']} => keep 10.0.1.5
        has=10.0.0.5 applied={} ipFamilies=IPv4,IPv6 => keep 10.0.0.5, main-6
        has=10.0.0.5,fd00::5 applied={} => keep 10.0.0.5",
    );
}

#[test]
fn services_share_an_address_only_with_one_namespace_and_key() {
    check(
        ALL_POOLS,
        "
        key=k; a/b key=k has=10.0.0.5 => AddressInUse: cannot share 10.0.0.5 with Service a/b: both have the port 80/TCP
        key=k port=1 externalTrafficPolicy=Local; a/b key=k has=10.0.0.5 => AddressInUse: cannot share
        key=k port=1 ipamd/dns-name=a.example.org; a/b key=k ipamd/dns-name=b.example.org has=10.0.0.5 => AddressInUse: cannot share
        key=k port=1; z/b key=k has=10.0.0.5 => main
        key=k port=1 loadBalancerIP=10.0.0.5; z/b key=k has=10.0.0.5 => AddressInUse: Service z/b has
        key=k loadBalancerIP=10.0.0.6; a/b key=k has=10.0.0.5 => 10.0.0.6 of main
        loadBalancerIP=10.0.0.5; a/b type=ClusterIP externalIPs=10.0.0.5 => AddressInUse: Service a/b has
        key=k has=10.0.0.5 applied={} => keep 10.0.0.5
        key=k port=1 has=10.0.0.6 applied={}; a/b key=k has=10.0.0.5 => share 10.0.0.5
        has=10.0.0.5 applied={'sharingKey':'k'} => keep 10.0.0.5
        has=10.0.0.5 applied={'sharingKey':'k'}; a/b key=k port=1 has=10.0.0.5 => main",
    );
}

#[test]
fn round_changes_only_the_member_of_a_group_that_asked_first() {
    with_decider(
        "main",
        "a/a key=k version=10; a/b key=k version=9; a/c version=11",
        |decider| {
            let plan = Assigner::default().plan(decider);
            assert!(
                plan.claims
                    .iter()
                    .map(|(it, _)| it.key())
                    .eq(["a/b", "a/c"])
            );
        },
    );
}

/// Another allocator has left any addresses, under any requests.
#[test]
fn switch_over_changes_no_address_and_gives_none_to_another_holder() {
    const ADDRESSES: [&str; 4] = ["10.0.0.1", "10.0.0.2", "10.0.1.1", "10.9.0.1"];
    let fields: [(&str, &[&str]); 6] = [
        ("has", &ADDRESSES),
        ("loadBalancerIP", &ADDRESSES),
        ("ipamd/pool", &["main", "other", "unknown"]),
        ("key", &["k", "l"]),
        ("port", &["1", "2", "3"]),
        ("externalTrafficPolicy", &["Cluster", "Local"]),
    ];
    for seed in 0..2_000 {
        let mut random = StdRng::seed_from_u64(seed);
        let services = ["a/a", "a/b", "a/c", "a/d", "z/a", "z/b"].map(|name| {
            let chosen = fields.iter().filter_map(|(key, values)| {
                let value = values.choose(&mut random)?;
                random.random_bool(0.5).then(|| format!("{key}={value}"))
            });
            format!("{name} {}", chosen.collect::<Vec<_>>().join(" "))
        });
        with_decider(ALL_POOLS, &services.join(";"), |decider| {
            let plan = Assigner::default().plan(decider);
            for (service, ServiceStatus { applied, .. }) in &plan.statuses {
                assert_eq!(applied.addresses, service.addresses, "{services:?}");
            }
            let is_shareable = |service: &Service, address: IpAddr| {
                let users = decider.view.users(address);
                users.iter().all(|it| it.common_port(service).is_none())
                    && (users.is_empty() || users.iter().any(|it| it.holder == service.holder))
            };
            for (service, sources) in &plan.claims {
                assert!(service.addresses.is_empty(), "{services:?}");
                if let [Source::Held(address) | Source::Exact { address, .. }] = sources[..] {
                    assert!(is_shareable(service, address), "{services:?}");
                }
            }
        });
    }
}

#[test]
fn reference_lists_every_metric() {
    CATALOG.assert_documented();
}
