//! Tests of the controller's decisions, without a server. This file builds their Services and pools from short texts.

mod decisions;
mod namespaces;
mod restrictions;
mod switch_over;

use std::collections::BTreeMap;

use api::fields::Labels;
use ipam_types::command::Range;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::{Value, json};

use super::comparison::{Comparison, Settings};
use super::decision::{Decider, Source};
use super::policy::{Policy, parse_pool_namespaces};
use super::pools::{ServicePool, ServicePools};
use super::records::{Claims, ServiceClaim};
use super::refusal::Refusal;
use super::service::Service;
use crate::kubernetes::Summary;
use crate::reconcile::cluster::Cluster;

const ALL_POOLS: &str = "main other closed main-6 other-6";

/// A Service from `NAMESPACE/NAME KEY=VALUE…`. `has` is its status, and `applied` the request that the controller gave that for.
fn manifest(text: &str) -> Value {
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
            "former" => {
                let condition = &mut status["conditions"][0]["message"];
                let mut message: Value = serde_json::from_str(condition.as_str().unwrap()).unwrap();
                message["formerHolder"] = json!(value);
                *condition = json!(message.to_string());
            }
            "app" if value.is_empty() => spec["selector"] = json!({}),
            "app" => spec["selector"]["app"] = json!(value),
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
    json!({"metadata": metadata, "spec": spec, "status": status})
}

fn service(manifest: &Value) -> Service {
    Service::of(serde_json::from_value(manifest.clone()).unwrap())
}

/// Pools from `NAME… [POOL=NAMESPACES…] [auto:NAME,…]`.
fn pools(text: &str) -> ServicePools {
    let name = |text: &str| Name::new(text).unwrap();
    let (mut names, mut entries, mut auto_assign) = (Vec::new(), Vec::new(), Vec::new());
    for word in text.split_whitespace() {
        match word.strip_prefix("auto:") {
            Some(list) => auto_assign.extend(list.split(',').map(name)),
            None if word.contains('=') => entries.push(parse_pool_namespaces(word).unwrap()),
            None => names.push(name(word)),
        }
    }
    let policy = Policy::new(&names, &entries, &auto_assign).unwrap();
    let all = names.iter().map(|it| {
        let (cidr, target) = match it.as_str() {
            "main" | "main-alias" => ("10.0.0.0/24", "main"),
            "main-child" => ("10.0.0.128/25", "main-child"),
            "other" => ("10.0.1.0/24", "other"),
            "closed" => ("10.0.2.0/24", "closed"),
            "third" => ("10.0.3.0/24", "third"),
            "main-6" => ("fd00::/64", "main-6"),
            "other-6" => ("fd01::/64", "other-6"),
            "six" => ("fd02::/64", "six"),
            other => panic!("there is no pool {other}"),
        };
        let cidr: Prefix = cidr.parse().unwrap();
        ServicePool {
            name: it.to_string(),
            cidrs: vec![cidr],
            assignable: vec![Range::from(cidr)],
            targets: vec![name(target)],
            obstacle: (target == "closed").then(|| Refusal::pool_closed(target)),
            ..ServicePool::default()
        }
    });
    ServicePools::with_policy(all.collect(), &policy)
}

/// The Services are separated by semicolons.
fn with_decider<T>(pools_text: &str, services: &str, run: impl FnOnce(&Decider<'_>) -> T) -> T {
    let manifests: Vec<Value> = services.split(';').map(manifest).collect();
    with_manifests(&pools(pools_text), &manifests, run)
}

/// All addresses of the Services are recorded.
fn with_manifests<T>(
    pools: &ServicePools,
    manifests: &[Value],
    run: impl FnOnce(&Decider<'_>) -> T,
) -> T {
    let services = manifests.iter().map(service);
    let services: BTreeMap<_, _> = services.map(|it| (it.key().to_owned(), it)).collect();
    let settings = Settings {
        dns_suffix: Some(".example.org".to_owned()),
        ..Settings::default()
    };
    let cluster = Cluster {
        name: Name::new("east").unwrap(),
        id: "1".to_owned(),
    };
    let (view, mut claims) = (
        Comparison::new(&settings, &cluster, pools, &services),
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

/// Each line is `FIELDS OF a/web; OTHER SERVICES => CHOICES`, and `|` separates the choices. A refusal may be cut short.
/// The annotation `test/released` lists the addresses that `a/web` has in their grace period.
#[track_caller]
fn check(pools: &str, table: &str) {
    for line in table.trim().lines() {
        let (services, expected) = line.split_once("=> ").unwrap();
        let released = services
            .split_whitespace()
            .filter_map(|it| it.strip_prefix("test/released="));
        let released: Vec<_> = released
            .flat_map(|it| it.split(','))
            .map(|it| it.parse().unwrap())
            .collect();
        let decided = with_decider(pools, &format!("a/web {services}"), |decider| {
            let service = &decider.view.services["a/web"];
            decider
                .decide(service)
                .and_then(|_| decider.choices(service, &released))
        });
        let describe = |source: &Source| match source {
            Source::Kept(address) => format!("keep {address}"),
            Source::Held(address) => format!("share {address}"),
            Source::Exact { address, pool } => format!("{address} of {pool}"),
            Source::Returned(address) => format!("return to {address}"),
            Source::New { pool, .. } => pool.clone(),
        };
        match decided {
            Ok(choices) => {
                let choices = choices
                    .iter()
                    .map(|it| it.iter().map(describe).collect::<Vec<_>>().join(", "));
                assert_eq!(choices.collect::<Vec<_>>().join(" | "), expected, "{line}");
            }
            Err(Refusal { reason, message }) => assert!(
                format!("{reason:?}: {message}").starts_with(expected),
                "{line}\n{reason:?}: {message}"
            ),
        }
    }
}

/// The events about the addresses of `a/web`, as `REASON: MESSAGE`.
fn irregularities(pools: &str, services: &str) -> Vec<String> {
    with_decider(pools, &format!("a/web {services}"), |decider| {
        let service = &decider.view.services["a/web"];
        let addresses = service.addresses.iter();
        let found =
            addresses.flat_map(|it| decider.view.irregularities(decider.claims, service, *it));
        found
            .map(|(reason, message)| format!("{reason}: {message}"))
            .collect()
    })
}
