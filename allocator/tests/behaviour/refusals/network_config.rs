//! Boundary tests for the limits on a pool's network configuration (routes, DNS, MTU, parameters).

use crate::network_config::{route, with_network};
use crate::prelude::*;

use super::format_rejection;

const IPV4_POOL_CIDR: &str = "10.0.0.0/16";
const IPV6_POOL_CIDR: &str = "2001:db8::/64";

fn config_with_mtu(mtu: u32) -> NetworkConfig {
    NetworkConfig {
        mtu: Some(mtu),
        ..NetworkConfig::default()
    }
}

fn config_with_routes(routes: Vec<Route>) -> NetworkConfig {
    NetworkConfig {
        routes: Some(routes.into()),
        ..NetworkConfig::default()
    }
}

fn config_with_route(dst: &str, change: impl FnOnce(&mut Route)) -> NetworkConfig {
    let mut one = route(dst, "");
    change(&mut one);
    config_with_routes(vec![one])
}

fn config_with_dns(change: impl FnOnce(&mut Dns)) -> NetworkConfig {
    let mut dns = Dns::default();
    change(&mut dns);
    NetworkConfig {
        dns: Some(dns.into()),
        ..NetworkConfig::default()
    }
}

fn config_with_parameters(parameters: Labels) -> NetworkConfig {
    NetworkConfig {
        parameters: Some(parameters.into()),
        ..NetworkConfig::default()
    }
}

fn config_with_route_count(number: u8) -> NetworkConfig {
    config_with_routes(
        (0..number)
            .map(|number| route(&format!("10.{number}.0.0/16"), ""))
            .collect(),
    )
}

fn filler_strings(number: usize, bytes: usize) -> Vec<Box<str>> {
    vec!["x".repeat(bytes).into(); number]
}

fn numbered_labels(number: usize) -> Labels {
    (0..number)
        .map(|number| (format!("k{number}").into(), "v".into()))
        .collect()
}

/// Each row has a CIDR, the last accepted value, the first rejected value, and the field in the error.
fn network_config_limit_cases() -> Vec<(&'static str, NetworkConfig, NetworkConfig, &'static str)> {
    let twice = |change: fn(&mut Route)| {
        let mut second = route("10.9.0.0/16", "10.0.0.2");
        change(&mut second);
        config_with_routes(vec![route("10.9.0.0/16", "10.0.0.1"), second])
    };
    let nameservers =
        |number| config_with_dns(|dns| dns.nameservers = vec![address("10.0.0.53"); number]);
    vec![
        (
            IPV4_POOL_CIDR,
            config_with_mtu(68),
            config_with_mtu(67),
            "mtu",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_mtu(65_535),
            config_with_mtu(65_536),
            "mtu",
        ),
        (
            IPV6_POOL_CIDR,
            config_with_mtu(1_280),
            config_with_mtu(1_279),
            "mtu",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_route_count(64),
            config_with_route_count(65),
            "routes",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_route("10.9.0.0/16", |one| one.gw = Some(address("10.0.0.1"))),
            config_with_route("10.9.0.0/16", |one| one.gw = Some(address("fe80::1"))),
            "routes[0].gw",
        ),
        // A route leads into either family; its parts are of that family.
        (
            IPV4_POOL_CIDR,
            config_with_route("::/0", |one| one.gw = Some(address("fe80::1"))),
            config_with_route("::/0", |one| one.gw = Some(address("10.0.0.1"))),
            "routes[0].gw",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_route("::/0", |one| one.mtu = Some(1_280)),
            config_with_route("::/0", |one| one.mtu = Some(1_279)),
            "routes[0].mtu",
        ),
        (
            IPV6_POOL_CIDR,
            config_with_route("0.0.0.0/0", |one| one.mtu = Some(68)),
            config_with_route("0.0.0.0/0", |one| one.mtu = Some(67)),
            "routes[0].mtu",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_route("0.0.0.0/0", |one| one.advmss = Some(1)),
            config_with_route("0.0.0.0/0", |one| one.advmss = Some(0)),
            "routes[0].advmss",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_route("0.0.0.0/0", |one| one.advmss = Some(65_535)),
            config_with_route("0.0.0.0/0", |one| one.advmss = Some(65_536)),
            "routes[0].advmss",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_route("0.0.0.0/0", |one| one.scope = Some(255)),
            config_with_route("0.0.0.0/0", |one| one.scope = Some(256)),
            "routes[0].scope",
        ),
        (
            IPV4_POOL_CIDR,
            twice(|one| one.priority = Some(1)),
            twice(|_| {}),
            "routes[1]",
        ),
        (
            IPV4_POOL_CIDR,
            twice(|one| one.table = Some(u32::MAX)),
            twice(|one| one.mtu = Some(1_400)),
            "routes[1]",
        ),
        (
            IPV4_POOL_CIDR,
            nameservers(16),
            nameservers(17),
            "dns.nameservers",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_dns(|dns| dns.search = filler_strings(16, 253)),
            config_with_dns(|dns| dns.search = filler_strings(17, 253)),
            "dns.search",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_dns(|dns| dns.options = filler_strings(16, 255)),
            config_with_dns(|dns| dns.options = filler_strings(17, 255)),
            "dns.options",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_dns(|dns| dns.search = filler_strings(1, 253)),
            config_with_dns(|dns| dns.search = filler_strings(1, 254)),
            "dns.search[0]",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_dns(|dns| dns.options = filler_strings(1, 255)),
            config_with_dns(|dns| dns.options = filler_strings(1, 256)),
            "dns.options[0]",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_dns(|dns| dns.domain = Some("cluster.local".into())),
            config_with_dns(|dns| dns.domain = Some("cluster local".into())),
            "dns.domain",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_dns(|dns| dns.domain = Some(".".into())),
            config_with_dns(|dns| dns.domain = Some("".into())),
            "dns.domain",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_dns(|dns| dns.options = vec!["ndots:5".into()]),
            config_with_dns(|dns| dns.options = vec!["ndots:5\nnameserver 192.0.2.1".into()]),
            "dns.options[0]",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_parameters(numbered_labels(16)),
            config_with_parameters(numbered_labels(17)),
            "parameters",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_parameters(labels(&[(&"k".repeat(63), "")])),
            config_with_parameters(labels(&[(&"k".repeat(64), "")])),
            "parameters",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_parameters(labels(&[("k", "")])),
            config_with_parameters(labels(&[("", "")])),
            "parameters",
        ),
        (
            IPV4_POOL_CIDR,
            config_with_parameters(labels(&[("k", &"v".repeat(255))])),
            config_with_parameters(labels(&[("k", &"v".repeat(256))])),
            "parameters.k",
        ),
    ]
}

/// The same as changes of a pool that states nothing.
fn network_config_changes(network_config: &NetworkConfig) -> Vec<PoolChange> {
    let NetworkConfig {
        routes,
        dns,
        mtu,
        parameters,
    } = network_config.clone();
    let dns = dns.map(|dns| {
        let dns = Dns::clone(&dns);
        PoolChange::Dns(Some(vec![
            DnsChange::Nameservers(dns.nameservers),
            DnsChange::Domain(dns.domain),
            DnsChange::Search(dns.search),
            DnsChange::Options(dns.options),
        ]))
    });
    let entries = |labels: &Labels| LabelsChange {
        clear: false,
        entries: labels
            .iter()
            .map(|(key, value)| (key.clone(), Some(value.clone())))
            .collect(),
    };
    let parameters = parameters.map(|labels| PoolChange::Parameters(Some(entries(&labels))));
    let routes = routes.map(|routes| PoolChange::Routes(Some(routes.to_vec())));
    let mtu = mtu.map(|mtu| PoolChange::Mtu(Some(mtu)));
    [routes, dns, mtu, parameters]
        .into_iter()
        .flatten()
        .collect()
}

fn assert_invalid_field(rejection: &Rejection, field: &str) {
    assert_eq!(
        format_rejection(rejection),
        format!("invalid_field {field}")
    );
}

#[test]
fn network_config_limits_apply_on_create_and_edit() {
    for (cidr, allowed, beyond, field) in network_config_limit_cases() {
        let mut harness = StateHarness::new();
        let length = if cidr == IPV4_POOL_CIDR { "24" } else { "80" };
        harness.create_pool(with_network(root_pool_spec("p", cidr), allowed.clone()));
        harness.create_pool(with_network(
            child_pool_spec("kid", "p", length),
            allowed.clone(),
        ));
        let there = root_pool_spec(
            "plain",
            if cidr == IPV4_POOL_CIDR {
                "10.1.0.0/16"
            } else {
                "2001:db8:1::/64"
            },
        );
        harness.create_pool(there.clone());
        harness.edit_pool("plain", network_config_changes(&allowed));
        harness.edit_pool(
            "plain",
            vec![PoolChange::Routes(None), PoolChange::Dns(None)],
        );

        let mut other = with_network(there, beyond.clone());
        other.name = name("q");
        other.source = root_pool_spec(
            "q",
            if cidr == IPV4_POOL_CIDR {
                "10.2.0.0/16"
            } else {
                "2001:db8:2::/64"
            },
        )
        .source;
        assert_invalid_field(&harness.expect_rejection(other), field);
        let child_spec = with_network(child_pool_spec("other", "p", length), beyond.clone());
        assert_invalid_field(&harness.expect_rejection(child_spec), field);
        let edit = pool_edit_command("plain", network_config_changes(&beyond));
        assert_invalid_field(&harness.expect_rejection(edit), field);
    }
}

#[test]
fn all_invalid_fields_are_reported_at_once() {
    let mut harness = StateHarness::new();
    let wrong = NetworkConfig {
        mtu: Some(1),
        ..config_with_route("10.9.0.0/16", |one| {
            (one.gw, one.scope) = (Some(address("fe80::1")), Some(256));
        })
    };
    let spec = with_network(root_pool_spec("p", IPV4_POOL_CIDR), wrong);
    assert_invalid_field(
        &harness.expect_rejection(spec),
        "mtu routes[0].gw routes[0].scope",
    );
    // Parameters that come to too many one by one are refused too.
    harness.create_pool(with_network(
        root_pool_spec("p", IPV4_POOL_CIDR),
        config_with_parameters(numbered_labels(16)),
    ));
    let more = labels_change(&[("one-more", Some("v"))]);
    let edit = pool_edit_command("p", vec![PoolChange::Parameters(Some(more))]);
    assert_invalid_field(&harness.expect_rejection(edit), "parameters");
}
