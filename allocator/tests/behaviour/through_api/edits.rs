//! Tests of JSON merge patches, applied to a real state machine.

use api::requests::{PoolCreate, PoolPatch};
use ipam_types::name::Name;
use serde_json::{Value, json};

use super::{ApiHarness, acme_tenant};

/// A tenant with a pool and a claim.
fn api_with_pool_and_claim() -> ApiHarness {
    let mut api = ApiHarness::new();
    let quota = json!({ "quota": { "pools": 5, "claims": 9 } });
    assert_eq!(api.tenant_edit(&quota).0, 200);
    let pool = json!({
        "name": "p", "cidrs": ["10.0.0.0/24"], "defaultPrefixLength": 28, "gateway": "first",
        "labels": { "env": "prod", "zone": "a" }, "exclude": ["10.0.0.0/28"],
    });
    assert_eq!(api.pool_create(&pool).0, 201);
    let claim = json!({ "name": "c", "pool": "p", "owner": "node-7", "labels": { "app": "web" } });
    assert_eq!(api.claim_create(&claim).0, 201);
    api
}

/// The cells of a row of a table.
fn split_table_row<const N: usize>(row: &str) -> [&str; N] {
    let cells: Vec<&str> = row.split('|').map(str::trim).collect();
    cells.try_into().unwrap()
}

fn parse_json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

#[test]
fn patch_merges_by_field_and_labels_by_key() {
    let mut api = api_with_pool_and_claim();
    // The patch, a field, and its new value.
    let table = r#"
        {} | /gateway | "first"
        {"gateway": null} | /gateway | null
        {"labels": {"env": "test", "zone": null, "new": ""}} | /labels | {"env": "test", "new": ""}
        {"labels": {}} | /labels | {"env": "test", "new": ""}
        {"labels": null} | /labels | {}
        {"annotations": {"a": "b"}} | /annotations | {"a": "b"}
        {"description": "d"} | /description | "d"
        {"description": null} | /description | null
        {"strategy": "BestFit"} | /strategy | "BestFit"
        {"strategy": null} | /strategy | "FirstFit"
        {"exclude": ["10.0.0.128/28"]} | /exclude | ["10.0.0.128/28"]
        {"exclude": null} | /exclude | null
        {"minPrefixLength": 26} | /status/minPrefixLength | 26
        {"minPrefixLength": null} | /status/minPrefixLength | 24
        {"drain": true} | /status/phase | "Draining"
        {"drain": null} | /status/phase | "Ready"
        {"privateOnly": true} | /privateOnly | true
        {"cidrs": ["10.0.0.0/24", {"cidr": "10.0.1.0/24", "gateway": "last"}]} | /status/capacity/total | "512"
        {"exclude": ["10.0.0.16/28"]} | /status/outOfPolicy | 1
        {"status": {"phase": "Exhausted"}, "name": "p"} | /status/conditions/1/type | "OutOfPolicy"
        {"cidrs": ["10.0.0.0/24"]} | /status/capacity/total | "256"
    "#;
    for row in table.trim().lines() {
        let [patch, pointer, expected] = split_table_row(row);
        let (patch, expected) = (parse_json(patch), parse_json(expected));
        let (status, pool) = api.pool_edit(&patch);
        assert_eq!(status, 200, "{patch}: {pool}");
        assert_eq!(
            pool.pointer(pointer).unwrap_or(&Value::Null),
            &expected,
            "{patch}"
        );
        // Sending a response back changes nothing.
        let revision = api.state.revision();
        assert_eq!(api.pool_edit(&pool), (200, pool.clone()));
        assert_eq!(api.state.revision(), revision);
    }
}

#[test]
fn network_config_is_merged_by_key_but_lists_are_replaced() {
    let mut api = api_with_pool_and_claim();
    let route = json!({
        "dst": "0.0.0.0/0", "gw": "10.0.0.1", "mtu": 1400, "advmss": 1360, "priority": 100,
        "table": 254, "scope": 0,
    });
    let routes = json!([route, { "dst": "2001:db8::/32" }]);
    // The patch, a field, and its new value.
    let table = [
        (json!({ "routes": routes }), "routes", routes.clone()),
        (
            json!({ "routes": [{ "dst": "10.8.0.0/16", "gw": null }] }),
            "routes",
            json!([{ "dst": "10.8.0.0/16" }]),
        ),
        (json!({ "routes": [] }), "routes", json!([])),
        (json!({ "routes": null }), "routes", Value::Null),
        (
            json!({ "dns": { "nameservers": ["10.0.0.53", "2001:db8::53"], "search": ["a", "b"] } }),
            "dns",
            json!({ "nameservers": ["10.0.0.53", "2001:db8::53"], "search": ["a", "b"] }),
        ),
        (
            json!({ "dns": { "nameservers": ["10.0.0.54"], "search": null, "domain": "c" } }),
            "dns",
            json!({ "nameservers": ["10.0.0.54"], "domain": "c" }),
        ),
        (
            json!({ "dns": { "nameservers": [], "options": ["ndots:5"], "domain": null } }),
            "dns",
            json!({ "options": ["ndots:5"] }),
        ),
        (json!({ "dns": { "options": null } }), "dns", json!({})),
        (json!({ "dns": null }), "dns", Value::Null),
        (json!({ "mtu": 1400 }), "mtu", json!(1400)),
        (json!({ "mtu": null }), "mtu", Value::Null),
        (
            json!({ "parameters": { "vlan": "7", "interface": "eth1" } }),
            "parameters",
            json!({ "vlan": "7", "interface": "eth1" }),
        ),
        (
            json!({ "parameters": { "vlan": null, "gatewayMac": "" } }),
            "parameters",
            json!({ "interface": "eth1", "gatewayMac": "" }),
        ),
        (
            json!({ "parameters": { "interface": null, "gatewayMac": null } }),
            "parameters",
            json!({}),
        ),
        (json!({ "parameters": null }), "parameters", Value::Null),
    ];
    for (patch, field, expected) in table {
        let (status, pool) = api.pool_edit(&patch);
        assert_eq!(status, 200, "{patch}: {pool}");
        assert_eq!(
            (&pool[field], &pool["status"][field]),
            (&expected, &expected),
            "{patch}"
        );
        let (_, claim) = api.claim_edit(&json!({}));
        assert_eq!(claim["status"][field], expected, "{patch}");
        // Sending a response back changes nothing.
        let revision = api.state.revision();
        assert_eq!(api.pool_edit(&pool), (200, pool.clone()));
        assert_eq!(api.state.revision(), revision);
    }
}

/// Each with a similar value that is accepted.
#[test]
fn invalid_network_config_is_rejected_with_its_field() {
    let mut api = api_with_pool_and_claim();
    let allowed = json!({
        "routes": [{ "dst": "10.0.0.0/8", "gw": "10.0.0.1", "mtu": 68, "scope": 255, "table": 0 }],
        "dns": { "nameservers": ["10.0.0.53"], "domain": "d", "search": ["s"], "options": ["o"] },
        "mtu": 68,
        "parameters": { "vlan": "7" },
    });
    assert_eq!(api.pool_edit(&allowed).0, 200);
    let before = (api.state.digest(), api.state.revision());
    let route = |other: Value| {
        let mut route = json!({ "dst": "10.0.0.0/8" });
        route
            .as_object_mut()
            .unwrap()
            .extend(other.as_object().unwrap().clone());
        json!({ "routes": [route] })
    };
    let table = [
        (json!({ "routes": [{ "gw": "10.0.0.1" }] }), "routes[0].dst"),
        (json!({ "routes": { "dst": "10.0.0.0/8" } }), "routes"),
        (route(json!({ "dst": "10.0.0.1/8" })), "routes[0].dst"),
        (route(json!({ "dst": "default" })), "routes[0].dst"),
        (route(json!({ "gw": "first" })), "routes[0].gw"),
        (route(json!({ "gw": "fe80::1" })), "routes[0].gw"),
        (route(json!({ "via": "10.0.0.1" })), "routes[0].via"),
        (route(json!({ "scope": 256 })), "routes[0].scope"),
        (route(json!({ "table": -1 })), "routes[0].table"),
        (route(json!({ "mtu": 67 })), "routes[0].mtu"),
        (route(json!({ "mtu": "1400" })), "routes[0].mtu"),
        (json!({ "mtu": 67 }), "mtu"),
        (json!({ "mtu": 65536 }), "mtu"),
        (json!({ "mtu": 4_294_967_296_u64 }), "mtu"),
        (json!({ "mtu": "1400" }), "mtu"),
        (
            json!({ "dns": { "nameservers": ["10.0.0.53", "ns.example"] } }),
            "dns.nameservers[1]",
        ),
        (
            json!({ "dns": { "nameservers": "10.0.0.53" } }),
            "dns.nameservers",
        ),
        (json!({ "dns": { "domain": 7 } }), "dns.domain"),
        (json!({ "dns": { "domain": "a b" } }), "dns.domain"),
        (json!({ "dns": { "search": ["a", ""] } }), "dns.search[1]"),
        (json!({ "dns": { "servers": [] } }), "dns.servers"),
        (json!({ "dns": { "servers": null } }), "dns.servers"),
        (json!({ "dns": [] }), "dns"),
        (json!({ "parameters": { "vlan": 7 } }), "parameters.vlan"),
        (json!({ "parameters": { "": "7" } }), "parameters"),
        (json!({ "parameters": ["vlan"] }), "parameters"),
    ];
    for (patch, field) in table {
        let (status, problem) = api.pool_edit(&patch);
        assert_eq!(
            (status, &problem["code"], &problem["fields"][0]["field"]),
            (422, &json!("invalid_field"), &json!(field)),
            "{patch}: {problem}"
        );
        assert_eq!(problem["fields"].as_array().map(Vec::len), Some(1));
        assert_eq!(
            (api.state.digest(), api.state.revision()),
            before,
            "{patch}"
        );
        // A create request is refused for the same reason.
        let mut pool = json!({ "name": "q", "cidrs": ["10.7.0.0/24"] });
        pool.as_object_mut()
            .unwrap()
            .extend(patch.as_object().unwrap().clone());
        let (status, problem) = api.apply(PoolCreate::parse(
            pool.to_string().as_bytes(),
            &acme_tenant(),
        ));
        assert_eq!(
            (status, &problem["fields"][0]["field"]),
            (422, &json!(field)),
            "{patch}: {problem}"
        );
    }
}

#[test]
fn invalid_edit_is_rejected_with_its_field() {
    let mut api = api_with_pool_and_claim();
    let before = (api.state.digest(), api.state.revision());
    // The patch; status, code and fields.
    let table = r#"
        {"name": "q"} | 422 | invalid_field | name
        {"name": null} | 422 | invalid_field | name
        {"space": "blue"} | 422 | invalid_field | space
        {"family": "IPv6"} | 422 | invalid_field | family
        {"parent": "q"} | 422 | invalid_field | parent
        {"prefixLength": 24} | 422 | invalid_field | prefixLength
        {"cidr": "10.0.0.0/24"} | 422 | invalid_field | cidr
        {"owner": "n"} | 422 | invalid_field | owner
        {"drian": true} | 422 | invalid_field | drian
        {"drian": null} | 422 | invalid_field | drian
        {"drain": "yes"} | 422 | invalid_field | drain
        {"cidrs": []} | 422 | invalid_field | cidrs
        {"cidrs": null} | 422 | invalid_field | cidrs
        {"cidrs": ["10.0.0.1/24"]} | 422 | invalid_field | cidrs[0]
        {"subnet": "10.0.0.1/24", "gateway": "middle"} | 422 | invalid_field | subnet gateway
        {"labels": {"": "x"}} | 422 | invalid_field | labels
        {"labels": {"a": 5}} | 422 | invalid_field | labels.a
        {"labels": ["a"]} | 422 | invalid_field | labels
        {"minPrefixLength": 20} | 422 | invalid_field | minPrefixLength
        {"gateway": "10.1.0.1"} | 422 | gateway_not_in_subnet |
        {"cidrs": ["8.8.8.0/24"], "privateOnly": true} | 422 | not_private |
        {"cidrs": ["10.0.1.0/24"], "exclude": null} | 409 | pool_in_use |
        [] | 422 | invalid_field | body
    "#;
    for row in table.trim().lines() {
        let [patch, status, code, fields] = split_table_row(row);
        let patch = parse_json(patch);
        let (found, problem) = api.pool_edit(&patch);
        assert_eq!(
            (found.to_string().as_str(), &problem["code"]),
            (status, &json!(code)),
            "{patch}: {problem}"
        );
        let named: Vec<&str> = problem["fields"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|field| field["field"].as_str().unwrap())
            .collect();
        assert_eq!(named.join(" "), fields, "{patch}: {problem}");
        assert_eq!(
            (api.state.digest(), api.state.revision()),
            before,
            "{patch}"
        );
    }
    let twice = br#"{"labels":{"a":null,"a":"b"}}"#;
    let problem =
        PoolPatch::parse(twice, &acme_tenant(), &Name::new("p").unwrap(), None).unwrap_err();
    assert_eq!(
        (problem.status, problem.code.as_str()),
        (422, "invalid_field")
    );
    let (status, problem) = api.pool_edit(&json!({ "cidrs": ["10.0.1.0/24"], "exclude": null }));
    assert_eq!(
        (status, &problem["cidr"], &problem["holders"][0]["claim"]),
        (409, &json!("10.0.0.0/24"), &json!("c"))
    );
    let stale = PoolPatch::parse(b"{}", &acme_tenant(), &Name::new("p").unwrap(), Some(1));
    assert_eq!(api.apply(stale).1["code"], "revision_mismatch");
}

#[test]
fn tenants_and_claims_are_edited_by_the_same_rules() {
    let mut api = api_with_pool_and_claim();
    let (status, tenant) = api.tenant_edit(
        &json!({ "quota": { "pools": null, "ipv4Addresses": 16 }, "description": "d" }),
    );
    assert_eq!(
        (status, &tenant["quota"]),
        (200, &json!({ "claims": 9, "ipv4Addresses": 16 }))
    );
    assert_eq!(api.tenant_edit(&tenant), (200, tenant.clone()));
    assert_eq!(
        api.tenant_edit(&json!({ "quota": null })).1["quota"],
        json!({})
    );
    for (patch, field) in [
        (json!({ "name": "other" }), "name"),
        (json!({ "quota": { "poools": 1 } }), "quota.poools"),
        (json!({ "quota": { "poools": null } }), "quota.poools"),
        (json!({ "quota": { "pools": -1 } }), "quota.pools"),
    ] {
        let (status, problem) = api.tenant_edit(&patch);
        assert_eq!(
            (status, &problem["fields"][0]["field"]),
            (422, &json!(field)),
            "{problem}"
        );
    }
    let (status, claim) =
        api.claim_edit(&json!({ "labels": { "app": null, "tier": "db" }, "description": "d" }));
    assert_eq!(
        (status, &claim["labels"], &claim["description"]),
        (200, &json!({ "tier": "db" }), &json!("d"))
    );
    assert_eq!(api.claim_edit(&claim), (200, claim.clone()));
    for (patch, field) in [
        (json!({ "pool": "q" }), "pool"),
        (json!({ "owner": null }), "owner"),
        (json!({ "prefixLength": 27 }), "prefixLength"),
        (json!({ "within": ["10.0.0.0/24"] }), "within"),
        (json!({ "ttl": 5 }), "ttl"),
    ] {
        let (status, problem) = api.claim_edit(&patch);
        assert_eq!(
            (status, &problem["fields"][0]["field"]),
            (422, &json!(field)),
            "{problem}"
        );
    }
}
