//! Tests of request body validation: valid and invalid documents, and the field that each error names.

use std::fmt::Write as _;

use api::problem::Problem;
use api::requests::{Batch, ClaimCreate, MemberAdd, Naming, PoolCreate, TenantCreate};
use expect_test::{Expect, expect};
use ipam_types::command::Command;
use ipam_types::name::Name;

fn acme_tenant() -> Name {
    Name::new("acme").unwrap()
}

fn format_parse_result(result: Result<Command, Problem>) -> String {
    match result {
        Ok(command) => format!("{command:?}"),
        Err(problem) if problem.code == "invalid_field" => {
            let mut lines = format!("{} {}", problem.status, problem.code);
            for field in problem.fields() {
                write!(
                    lines,
                    "\n      {} {}; allowed: {}",
                    field.field, field.problem, field.allowed
                )
                .unwrap();
            }
            lines
        }
        Err(problem) => format!("{} {}: {}", problem.status, problem.code, problem.detail),
    }
}

/// Checks a table of documents, each followed by its indented result.
fn assert_parse_results_table(
    parse: impl Fn(&[u8]) -> Result<Command, Problem>,
    expected: &Expect,
) {
    let lines = || {
        expected
            .data()
            .lines()
            .filter(|line| !line.trim().is_empty())
    };
    let indent = |line: &str| line.len() - line.trim_start().len();
    let outermost = lines().map(indent).min().unwrap();
    let mut table = String::new();
    for document in lines().filter(|line| indent(line) == outermost) {
        let document = document.trim();
        writeln!(
            table,
            "{document}\n    {}",
            format_parse_result(parse(document.as_bytes()))
        )
        .unwrap();
    }
    expected.assert_eq(&table);
}

#[test]
fn tenant_requests_are_validated() {
    assert_parse_results_table(
        TenantCreate::parse,
        &expect![[r#"
            {"name":"acme"}
                TenantCreate(TenantSpec { name: "acme", labels: {}, annotations: {}, description: "", quota: Quota { pools: None, claims: None, ipv4_addresses: None, ipv6_prefixes_64: None } })
            {"name":"acme","labels":{"env":"prod"},"quota":{"pools":5,"ipv6Prefixes64":9},"status":{"usage":{}}}
                TenantCreate(TenantSpec { name: "acme", labels: {"env": "prod"}, annotations: {}, description: "", quota: Quota { pools: Some(5), claims: None, ipv4_addresses: None, ipv6_prefixes_64: Some(9) } })
            {"name":""}
                422 invalid_field
                  name is ""; allowed: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
            {"name":"a b"}
                422 invalid_field
                  name is "a b"; allowed: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
            {"name":"-a"}
                422 invalid_field
                  name is "-a"; allowed: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
            {"name":"é"}
                422 invalid_field
                  name is "é"; allowed: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
            {"name":"a","quota":{"pools":-1}}
                422 invalid_field
                  quota.pools is the number -1; allowed: a whole number from 0 to 9007199254740991
            {"name":"a","quota":[5]}
                422 invalid_field
                  quota is an array; allowed: an object
            {"name":"a","quota":{"pool":1}}
                422 invalid_field
                  quota.pool is not a field; allowed: pools, claims, ipv4Addresses, ipv6Prefixes64
            {"name":"a","labels":{"k":"v","k":"w"}}
                422 invalid_field
                  labels is not valid; allowed: each key once; "k" is stated twice
            {"name":"a","labels":{"":"v"}}
                422 invalid_field
                  labels has the key "" of 0 bytes; allowed: keys of 1 to 63 bytes
            {"name":"a","labels":{"k":1}}
                422 invalid_field
                  labels.k is the number 1; allowed: a string
            {"name":"a","labels":[]}
                422 invalid_field
                  labels is an array; allowed: an object
        "#]],
    );
}

#[test]
fn root_pool_requests_are_validated() {
    assert_parse_results_table(
        |body| PoolCreate::parse(body, &acme_tenant()),
        &expect![[r#"
            {"name":"p","cidrs":["10.0.0.0/16"]}
                PoolCreate(PoolSpec { tenant: "acme", name: "p", source: Root { space: Some("default"), cidrs: [PoolCidr { cidr: 10.0.0.0/16, subnet: None, gateway: None }] }, family: None, owner: None, min_prefix_length: None, max_prefix_length: None, default_prefix_length: None, strategy: FirstFit, usable_only: false, private_only: false, drain: false, shared_with: Private, priority: 100, exclude: [], subnet: None, gateway: None, network_config: NetworkConfig { routes: None, dns: None, mtu: None, parameters: None }, lifecycle: PoolLifecycle { grace_seconds: None, reclaim_policy: None, max_grace_seconds: None, allow_retain: None, max_ttl_seconds: None, return_by_name: false }, labels: {}, annotations: {}, description: "", keep_empty_seconds: None, sparse: false, child_cidrs: [], aliases: [], classes: [], scope: {}, carved_for: None, reservations: None, max_retention_seconds: None, all_addresses: false, exported: [], manager: None, dhcp_ranges: [], taken_from: {}, former_addresses: None, controllers: [], vlan: VlanSettings { id: None, domain: None, ranges: [] } })
            {"name":"p","space":"blue","family":"IPv6","cidrs":["2001:db8::/32",{"cidr":"2001:db9::/32","subnet":"2001:db8::/31","gateway":"fe80::1"}],"minPrefixLength":48,"maxPrefixLength":64,"defaultPrefixLength":56,"exclude":["2001:db8::/48","2001:db8:1::1",{"addresses":"2001:db8:2::1-2001:db8:2::9","reason":"routers"}],"gateway":"first","labels":{"env":"prod"},"annotations":{"a":"b"},"description":"d"}
                PoolCreate(PoolSpec { tenant: "acme", name: "p", source: Root { space: Some("blue"), cidrs: [PoolCidr { cidr: 2001:db8::/32, subnet: None, gateway: None }, PoolCidr { cidr: 2001:db9::/32, subnet: Some(2001:db8::/31), gateway: Some(Address(fe80::1)) }] }, family: Some(IPv6), owner: None, min_prefix_length: Some(48), max_prefix_length: Some(64), default_prefix_length: Some(56), strategy: FirstFit, usable_only: false, private_only: false, drain: false, shared_with: Private, priority: 100, exclude: [Exclusion { first: 2001:db8::, last: 2001:db8:0:ffff:ffff:ffff:ffff:ffff, reason: "", text: "2001:db8::/48", kind: Untyped }, Exclusion { first: 2001:db8:1::1, last: 2001:db8:1::1, reason: "", text: "2001:db8:1::1", kind: Untyped }, Exclusion { first: 2001:db8:2::1, last: 2001:db8:2::9, reason: "routers", text: "2001:db8:2::1-2001:db8:2::9", kind: Untyped }], subnet: None, gateway: Some(First), network_config: NetworkConfig { routes: None, dns: None, mtu: None, parameters: None }, lifecycle: PoolLifecycle { grace_seconds: None, reclaim_policy: None, max_grace_seconds: None, allow_retain: None, max_ttl_seconds: None, return_by_name: false }, labels: {"env": "prod"}, annotations: {"a": "b"}, description: "d", keep_empty_seconds: None, sparse: false, child_cidrs: [], aliases: [], classes: [], scope: {}, carved_for: None, reservations: None, max_retention_seconds: None, all_addresses: false, exported: [], manager: None, dhcp_ranges: [], taken_from: {}, former_addresses: None, controllers: [], vlan: VlanSettings { id: None, domain: None, ranges: [] } })
            {"name":"p"}
                422 invalid_field
                  cidrs is missing; allowed: the cidrs of a root pool, or the parent of a child pool
            {"name":"p","cidrs":[]}
                422 invalid_field
                  cidrs is missing; allowed: the cidrs of a root pool, or the parent of a child pool
            {"name":"p","cidrs":"10.0.0.0/16"}
                422 invalid_field
                  cidrs is the string "10.0.0.0/16"; allowed: an array
            {"name":"p","cidrs":["10.0.0.1/16"]}
                422 invalid_field
                  cidrs[0] is "10.0.0.1/16", which has host bits set; allowed: 10.0.0.0/16
            {"name":"p","cidrs":["10.0.0.0"]}
                422 invalid_field
                  cidrs[0] is "10.0.0.0"; allowed: a CIDR such as 10.0.1.0/24 or 2001:db8::/48
            {"name":"p","cidrs":["10.0.0.0/33","2001:db8::/129","300.0.0.0/8","10.0.0.0/08"]}
                422 invalid_field
                  cidrs[0] is "10.0.0.0/33"; allowed: a prefix length from 0 to 32
                  cidrs[1] is "2001:db8::/129"; allowed: a prefix length from 0 to 128
                  cidrs[2] is "300.0.0.0/8"; allowed: a CIDR such as 10.0.1.0/24 or 2001:db8::/48
                  cidrs[3] is "10.0.0.0/08"; allowed: a CIDR such as 10.0.1.0/24 or 2001:db8::/48
            {"name":"p","cidrs":[{"cidr":"10.0.0.1/16","gateway":"middle","subnet":"10.0.0.5/8"}]}
                422 invalid_field
                  cidrs[0].cidr is "10.0.0.1/16", which has host bits set; allowed: 10.0.0.0/16
                  cidrs[0].subnet is "10.0.0.5/8", which has host bits set; allowed: 10.0.0.0/8
                  cidrs[0].gateway is "middle"; allowed: first, last, off or an address
            {"name":"p","cidrs":[{"cidr":"10.0.0.0/16","gatewy":"first"}]}
                422 invalid_field
                  cidrs[0].gatewy is not a field; allowed: cidr, subnet, gateway
            {"name":"p","cidrs":[{"gateway":"first"}]}
                422 invalid_field
                  cidrs[0].cidr is missing; allowed: a value: the field is required
            {"name":"p","cidrs":[7]}
                422 invalid_field
                  cidrs[0] is the number 7; allowed: a CIDR, or {cidr, subnet, gateway}
            {"name":"p","cidrs":["10.0.0.0/16"],"prefixLength":24,"cidr":"10.0.0.0/24","owner":"n"}
                422 invalid_field
                  prefixLength is set for a root pool; allowed: only with parent
                  cidr is set for a root pool; allowed: only with parent
                  owner is set for a root pool; allowed: only with parent
            {"name":"p","cidrs":["10.0.0.0/16"],"minPrefixLength":129}
                422 invalid_field
                  minPrefixLength is the number 129; allowed: a whole number from 0 to 128
            {"name":"p","cidrs":["10.0.0.0/16"],"exclude":["10.0.0.9-10.0.0.1","10.0.0.1-2001:db8::1","x",{"addresses":"10.0.0.1/24","reason":"r"}]}
                422 invalid_field
                  exclude[0] is "10.0.0.9-10.0.0.1"; allowed: a range of one address family whose first address is not above the last
                  exclude[1] is "10.0.0.1-2001:db8::1"; allowed: a range of one address family whose first address is not above the last
                  exclude[2] is "x"; allowed: a CIDR, an address or a range first-last
                  exclude[3].addresses is "10.0.0.1/24", which has host bits set; allowed: 10.0.0.0/24
            {"name":"p","cidrs":["10.0.0.0/16"],"stratgy":"BestFit"}
                422 invalid_field
                  stratgy is not a field; allowed: name, aliases, resolvedCidrs, manager, formerAddresses, takenFrom, dhcpGraceSeconds, reclaim, space, cidrs, family, parent, prefixLength, cidr, owner, minPrefixLength, maxPrefixLength, defaultPrefixLength, strategy, usableOnly, privateOnly, drain, sharedWith, priority, exclude, subnet, gateway, routes, dns, mtu, parameters, graceSeconds, reclaimPolicy, maxGraceSeconds, allowRetain, maxTtlSeconds, labels, annotations, description, keepEmptySeconds, sparse, classes, scope, carvedFor, reservations, maxRetentionSeconds, allAddresses, dhcpRanges, returnByName, controllers, vlan, vlanDomain, vlanRanges, status
            {"name":"","space":"-","cidrs":["10.0.0.1/16"],"subnet":"x","gateway":"y","owner":"a b"}
                422 invalid_field
                  name is ""; allowed: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
                  cidrs[0] is "10.0.0.1/16", which has host bits set; allowed: 10.0.0.0/16
                  owner is set for a root pool; allowed: only with parent
                  space is "-"; allowed: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
                  owner is "a b"; allowed: 1 to 1024 bytes of printable ASCII without spaces, in segments divided by '/', none of them empty
                  subnet is "x"; allowed: a CIDR such as 10.0.1.0/24 or 2001:db8::/48
                  gateway is "y"; allowed: first, last, off or an address
        "#]],
    );
}

#[test]
fn child_pool_requests_are_validated() {
    assert_parse_results_table(
        |body| PoolCreate::parse(body, &acme_tenant()),
        &expect![[r#"
            {"name":"c","parent":"p","prefixLength":24}
                PoolCreate(PoolSpec { tenant: "acme", name: "c", source: Child { parent: PoolRef { tenant: None, name: "p" }, block: Length(24) }, family: None, owner: None, min_prefix_length: None, max_prefix_length: None, default_prefix_length: None, strategy: FirstFit, usable_only: false, private_only: false, drain: false, shared_with: Private, priority: 100, exclude: [], subnet: None, gateway: None, network_config: NetworkConfig { routes: None, dns: None, mtu: None, parameters: None }, lifecycle: PoolLifecycle { grace_seconds: None, reclaim_policy: None, max_grace_seconds: None, allow_retain: None, max_ttl_seconds: None, return_by_name: false }, labels: {}, annotations: {}, description: "", keep_empty_seconds: None, sparse: false, child_cidrs: [], aliases: [], classes: [], scope: {}, carved_for: None, reservations: None, max_retention_seconds: None, all_addresses: false, exported: [], manager: None, dhcp_ranges: [], taken_from: {}, former_addresses: None, controllers: [], vlan: VlanSettings { id: None, domain: None, ranges: [] } })
            {"name":"c","parent":{"tenant":"shared","name":"p"},"cidr":"10.0.1.0/24","owner":"node-7"}
                PoolCreate(PoolSpec { tenant: "acme", name: "c", source: Child { parent: PoolRef { tenant: Some("shared"), name: "p" }, block: Cidr(10.0.1.0/24) }, family: None, owner: Some("node-7"), min_prefix_length: None, max_prefix_length: None, default_prefix_length: None, strategy: FirstFit, usable_only: false, private_only: false, drain: false, shared_with: Private, priority: 100, exclude: [], subnet: None, gateway: None, network_config: NetworkConfig { routes: None, dns: None, mtu: None, parameters: None }, lifecycle: PoolLifecycle { grace_seconds: None, reclaim_policy: None, max_grace_seconds: None, allow_retain: None, max_ttl_seconds: None, return_by_name: false }, labels: {}, annotations: {}, description: "", keep_empty_seconds: None, sparse: false, child_cidrs: [], aliases: [], classes: [], scope: {}, carved_for: None, reservations: None, max_retention_seconds: None, all_addresses: false, exported: [], manager: None, dhcp_ranges: [], taken_from: {}, former_addresses: None, controllers: [], vlan: VlanSettings { id: None, domain: None, ranges: [] } })
            {"name":"c","parent":{"name":"p"},"prefixLength":24}
                PoolCreate(PoolSpec { tenant: "acme", name: "c", source: Child { parent: PoolRef { tenant: None, name: "p" }, block: Length(24) }, family: None, owner: None, min_prefix_length: None, max_prefix_length: None, default_prefix_length: None, strategy: FirstFit, usable_only: false, private_only: false, drain: false, shared_with: Private, priority: 100, exclude: [], subnet: None, gateway: None, network_config: NetworkConfig { routes: None, dns: None, mtu: None, parameters: None }, lifecycle: PoolLifecycle { grace_seconds: None, reclaim_policy: None, max_grace_seconds: None, allow_retain: None, max_ttl_seconds: None, return_by_name: false }, labels: {}, annotations: {}, description: "", keep_empty_seconds: None, sparse: false, child_cidrs: [], aliases: [], classes: [], scope: {}, carved_for: None, reservations: None, max_retention_seconds: None, all_addresses: false, exported: [], manager: None, dhcp_ranges: [], taken_from: {}, former_addresses: None, controllers: [], vlan: VlanSettings { id: None, domain: None, ranges: [] } })
            {"name":"c","parent":"p"}
                422 invalid_field
                  prefixLength is missing; allowed: prefixLength or cidr, for a child pool
            {"name":"c","parent":"p","prefixLength":24,"cidr":"10.0.1.0/24"}
                422 invalid_field
                  cidr is set together with prefixLength; allowed: either prefixLength or cidr
            {"name":"c","parent":"p","prefixLength":24,"cidrs":["10.0.0.0/8"]}
                422 invalid_field
                  cidrs is set together with prefixLength or cidr; allowed: one of prefixLength, cidr and cidrs
            {"name":"c","parent":"p","prefixLength":24,"space":"blue"}
                422 invalid_field
                  space is set for a child pool; allowed: only for a root pool; a child has its parent's
            {"name":"c","parent":"","prefixLength":24}
                422 invalid_field
                  parent is ""; allowed: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
            {"name":"c","parent":{"tenant":"-","name":"?"},"prefixLength":24}
                422 invalid_field
                  parent.tenant is "-"; allowed: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
                  parent.name is "?"; allowed: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
            {"name":"c","parent":{"tenant":"t"},"prefixLength":24}
                422 invalid_field
                  parent.name is missing; allowed: a value: the field is required
            {"name":"c","parent":["p"],"prefixLength":24}
                422 invalid_field
                  parent is an array; allowed: a pool's name, or {tenant, name}
        "#]],
    );
}

fn parse_claim_request(body: &[u8]) -> Result<Command, Problem> {
    ClaimCreate::parse(
        body,
        &acme_tenant(),
        Naming {
            idempotency_key: None,
            random: &|| 7,
        },
    )
}

#[test]
fn claim_requests_are_validated() {
    assert_parse_results_table(
        parse_claim_request,
        &expect![[r#"
            {"name":"c","pool":"p"}
                ClaimCreate(ClaimSpec { tenant: "acme", name: "c", from: Pool(PoolRef { tenant: None, name: "p" }), reservation: false, prefix_length: None, cidr: None, within: [], family: None, owner: None, lifecycle: ClaimLifecycle { ttl_seconds: None, grace_seconds: None, reclaim_policy: None }, labels: {}, annotations: {}, description: "", ordinary: false, node_block: None, recovery: false, preferred: None, grown_from: None, exported: None, manager: None, placement: Ordinary, exported_marks: ExportedMarks { moved: None, taken_in: None, selector: None } })
            {"pool":{"tenant":"shared","name":"p"},"cidr":"10.0.1.0/24","family":"IPv4","owner":"node-7/net/eth0","status":null}
                ClaimCreate(ClaimSpec { tenant: "acme", name: "claim-00000000000000000000000000000007", from: Pool(PoolRef { tenant: Some("shared"), name: "p" }), reservation: false, prefix_length: None, cidr: Some(10.0.1.0/24), within: [], family: Some(IPv4), owner: Some("node-7/net/eth0"), lifecycle: ClaimLifecycle { ttl_seconds: None, grace_seconds: None, reclaim_policy: None }, labels: {}, annotations: {}, description: "", ordinary: false, node_block: None, recovery: false, preferred: None, grown_from: None, exported: None, manager: None, placement: Ordinary, exported_marks: ExportedMarks { moved: None, taken_in: None, selector: None } })
            {"name":null,"pool":"p","prefixLength":null}
                ClaimCreate(ClaimSpec { tenant: "acme", name: "claim-00000000000000000000000000000007", from: Pool(PoolRef { tenant: None, name: "p" }), reservation: false, prefix_length: None, cidr: None, within: [], family: None, owner: None, lifecycle: ClaimLifecycle { ttl_seconds: None, grace_seconds: None, reclaim_policy: None }, labels: {}, annotations: {}, description: "", ordinary: false, node_block: None, recovery: false, preferred: None, grown_from: None, exported: None, manager: None, placement: Ordinary, exported_marks: ExportedMarks { moved: None, taken_in: None, selector: None } })
            {"name":"c"}
                422 invalid_field
                  pool is missing; allowed: one of pool, poolSelector and class
            {"name":"c","pool":"p","prefixLength":24,"cidr":"10.0.1.0/24"}
                422 invalid_field
                  cidr is set together with prefixLength; allowed: either prefixLength or cidr
            {"name":"c","pool":"p","prefixLength":129}
                422 invalid_field
                  prefixLength is the number 129; allowed: a whole number from 0 to 128
            {"name":"c","pool":"p","prefixLength":"/24"}
                422 invalid_field
                  prefixLength is the string "/24"; allowed: a whole number from 0 to 128
            {"name":"c","pool":"p","prefix_length":24}
                422 invalid_field
                  prefix_length is not a field; allowed: name, nodeBlock, recovery, preferred, grownFrom, exported, moved, takenIn, manager, pool, poolSelector, class, scope, target, purpose, prefixLength, cidr, within, family, owner, ttlSeconds, graceSeconds, reclaimPolicy, labels, annotations, description, router, inDhcpRange, status
            {"name":"c","pool":"p","cidr":"10.0.1.7/24"}
                422 invalid_field
                  cidr is "10.0.1.7/24", which has host bits set; allowed: 10.0.1.7/32 for the address, 10.0.1.0/24 for the block
            {"name":"c","pool":"p","family":"ipv4"}
                422 invalid_field
                  family is the string "ipv4"; allowed: IPv4, IPv6
            {"name":"c","pool":"p","owner":"/a"}
                422 invalid_field
                  owner is "/a"; allowed: 1 to 1024 bytes of printable ASCII without spaces, in segments divided by '/', none of them empty
            {"name":"c","nodeBlock":{"parent":"p","prefixLength":26,"owner":"node-7"}}
                ClaimCreate(ClaimSpec { tenant: "acme", name: "c", from: Pool(PoolRef { tenant: None, name: "p" }), reservation: false, prefix_length: None, cidr: None, within: [], family: None, owner: None, lifecycle: ClaimLifecycle { ttl_seconds: None, grace_seconds: None, reclaim_policy: None }, labels: {}, annotations: {}, description: "", ordinary: false, node_block: Some(NodeBlock { node: "node-7", prefix_length: 26, blocks_max: 20, keep_empty_seconds: 300 }), recovery: false, preferred: None, grown_from: None, exported: None, manager: None, placement: Ordinary, exported_marks: ExportedMarks { moved: None, taken_in: None, selector: None } })
            {"name":"c","nodeBlock":{"parent":"p","prefixLength":26,"owner":"node 7"}}
                422 invalid_field
                  nodeBlock.owner is "node 7"; allowed: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
            {"name":"c","pool":"p","nodeBlock":{"parent":"p","prefixLength":26,"owner":"node-7"}}
                422 invalid_field
                  nodeBlock is set together with another pool field; allowed: nodeBlock alone, or absent
            {"name":"c","pool":"p","ttlSeconds":60}
                ClaimCreate(ClaimSpec { tenant: "acme", name: "c", from: Pool(PoolRef { tenant: None, name: "p" }), reservation: false, prefix_length: None, cidr: None, within: [], family: None, owner: None, lifecycle: ClaimLifecycle { ttl_seconds: Some(60), grace_seconds: None, reclaim_policy: None }, labels: {}, annotations: {}, description: "", ordinary: false, node_block: None, recovery: false, preferred: None, grown_from: None, exported: None, manager: None, placement: Ordinary, exported_marks: ExportedMarks { moved: None, taken_in: None, selector: None } })
        "#]],
    );
}

#[test]
fn overlong_fields_are_rejected_and_truncated_in_the_error() {
    let long_name = format!(r#"{{"name":"{}","pool":"p"}}"#, "n".repeat(254));
    let long_owner = format!(
        r#"{{"name":"c","pool":"p","owner":"{}"}}"#,
        "o".repeat(1_025)
    );
    let long_text = format!(
        r#"{{"name":"c","pool":"p","description":"{}"}}"#,
        "d".repeat(1_025)
    );
    let long_value = format!(
        r#"{{"name":"c","pool":"p","labels":{{"k":"{}"}}}}"#,
        "v".repeat(256)
    );
    let long_key = format!(
        r#"{{"name":"c","pool":"p","labels":{{"{}":"v"}}}}"#,
        "k".repeat(64)
    );
    let labels: Vec<String> = (0..65)
        .map(|number| format!(r#""k{number}":"v""#))
        .collect();
    let many_labels = format!(
        r#"{{"name":"c","pool":"p","labels":{{{}}}}}"#,
        labels.join(",")
    );
    let unknown = format!(r#"{{"name":"c","pool":"p","{}":1}}"#, "u".repeat(1_000));
    let mut table = String::new();
    for document in [
        long_name,
        long_owner,
        long_text,
        long_value,
        long_key,
        many_labels,
        unknown,
    ] {
        writeln!(
            table,
            "{}",
            format_parse_result(parse_claim_request(document.as_bytes()))
        )
        .unwrap();
    }
    expect![[r#"
        422 invalid_field
              name is "nnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnnn"… of 254 bytes; allowed: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
        422 invalid_field
              owner is "oooooooooooooooooooooooooooooooooooooooooooooooooooooooooooooooo"… of 1025 bytes; allowed: 1 to 1024 bytes of printable ASCII without spaces, in segments divided by '/', none of them empty
        422 invalid_field
              description has 1025 bytes; allowed: at most 1024 bytes
        422 invalid_field
              labels.k has 256 bytes; allowed: at most 255 bytes
        422 invalid_field
              labels has the key "kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk" of 64 bytes; allowed: keys of 1 to 63 bytes
        422 invalid_field
              labels has 65 entries; allowed: at most 64
        422 invalid_field
              uuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuuu… is not a field; allowed: name, nodeBlock, recovery, preferred, grownFrom, exported, moved, takenIn, manager, pool, poolSelector, class, scope, target, purpose, prefixLength, cidr, within, family, owner, ttlSeconds, graceSeconds, reclaimPolicy, labels, annotations, description, router, inDhcpRange, status
    "#]].assert_eq(&table);
}

#[test]
fn claim_name_comes_from_its_field_its_idempotency_key_or_the_server() {
    let name_of = |body: &str, key: Option<&[u8]>| match ClaimCreate::parse(
        body.as_bytes(),
        &acme_tenant(),
        Naming {
            idempotency_key: key,
            random: &|| 7,
        },
    ) {
        Ok(Command::ClaimCreate(spec)) => spec.name.to_string(),
        Ok(other) => panic!("not a claim: {other:?}"),
        Err(problem) => format!("{} {}", problem.status, problem.detail),
    };
    assert_eq!(name_of(r#"{"name":"c","pool":"p"}"#, None), "c");
    assert_eq!(
        name_of(r#"{"pool":"p"}"#, Some(b"order-17")),
        "k-72a90ea3da8b5dd01bde2f27314e02e2"
    );
    assert_eq!(
        name_of(r#"{"pool":"p"}"#, None),
        "claim-00000000000000000000000000000007"
    );
    assert!(
        name_of(r#"{"name":"c","pool":"p"}"#, Some(b"order-17"))
            .starts_with("400 The parameter Idempotency-Key")
    );
    assert!(name_of(r#"{"pool":"p"}"#, Some(b"")).starts_with("400 The parameter Idempotency-Key"));
}

#[test]
fn batch_requests_are_validated() {
    assert_parse_results_table(
        |body| {
            let read = Batch::parse(body, &acme_tenant(), 7)?;
            read.split(9).map(|(command, _)| command)
        },
        &expect![[r#"
            {"atomic":true,"operations":[{"createClaim":{"name":"a","pool":"p"}},{"releaseClaim":{"name":"b","generation":17}},{"createClaim":{"pool":"p"}}]}
                Batch { tenant: "acme", atomic: true, operations: [CreateClaim(ClaimSpec { tenant: "acme", name: "a", from: Pool(PoolRef { tenant: None, name: "p" }), reservation: false, prefix_length: None, cidr: None, within: [], family: None, owner: None, lifecycle: ClaimLifecycle { ttl_seconds: None, grace_seconds: None, reclaim_policy: None }, labels: {}, annotations: {}, description: "", ordinary: false, node_block: None, recovery: false, preferred: None, grown_from: None, exported: None, manager: None, placement: Ordinary, exported_marks: ExportedMarks { moved: None, taken_in: None, selector: None } }), ReleaseClaim(ClaimRelease { tenant: "acme", name: "b", generation: Some(17) }), CreateClaim(ClaimSpec { tenant: "acme", name: "claim-00000000000000000000000000000009", from: Pool(PoolRef { tenant: None, name: "p" }), reservation: false, prefix_length: None, cidr: None, within: [], family: None, owner: None, lifecycle: ClaimLifecycle { ttl_seconds: None, grace_seconds: None, reclaim_policy: None }, labels: {}, annotations: {}, description: "", ordinary: false, node_block: None, recovery: false, preferred: None, grown_from: None, exported: None, manager: None, placement: Ordinary, exported_marks: ExportedMarks { moved: None, taken_in: None, selector: None } })] }
            {"operations":[{"releaseClaim":{"name":"b"}}]}
                422 invalid_field
                  atomic is missing; allowed: a value: the field is required
            {"atomic":"true","operations":[{"releaseClaim":{"name":"b"}}]}
                422 invalid_field
                  atomic is the string "true"; allowed: true or false
            {"atomic":false,"operations":[]}
                422 invalid_field
                  operations has 0 operations; allowed: 1 to 1000 operations
            {"atomic":false,"operations":[{}]}
                422 invalid_field
                  operations[0] is empty; allowed: exactly one of createClaim, releaseClaim
            {"atomic":false,"operations":[{"createClaim":{"pool":"p"},"releaseClaim":{"name":"b"}}]}
                422 invalid_field
                  operations[0] has two operations; allowed: exactly one of createClaim, releaseClaim
            {"atomic":false,"operations":[{"deleteClaim":{"name":"b"}}]}
                422 invalid_field
                  operations[0].deleteClaim is not a field; allowed: createClaim, releaseClaim
            {"atomic":false,"operations":[{"createClaim":{"name":"a","pool":"p","cidr":"10.0.0.1/24"}},{"releaseClaim":{"name":"b"}},{"releaseClaim":{"name":"-"}}]}
                Batch { tenant: "acme", atomic: false, operations: [ReleaseClaim(ClaimRelease { tenant: "acme", name: "b", generation: None })] }
            {"atomic":true,"operations":[{"createClaim":{"pool":"?","cidr":"10.0.0.1/24"}},{"releaseClaim":{"name":"-"}},{}]}
                422 invalid_field
                  operations[2] is empty; allowed: exactly one of createClaim, releaseClaim
            {"atomic":true,"operations":[{"releaseClaim":{"name":"b"}},{"createClaim":{"pool":"?","cidr":"10.0.0.1/24"}}]}
                422 invalid_field
                  operations[1].createClaim.pool is "?"; allowed: 1 to 253 bytes of A-Z a-z 0-9 . _ : ~ -, the first one alphanumeric
                  operations[1].createClaim.cidr is "10.0.0.1/24", which has host bits set; allowed: 10.0.0.1/32 for the address, 10.0.0.0/24 for the block
            {"atomic":false,"operations":["a"]}
                422 invalid_field
                  operations[0] is the string "a"; allowed: an object
            {"atomic":false,"operations":[{"createClaim":{"pool":"p"}}],"dryRun":true}
                422 invalid_field
                  dryRun is not a field; allowed: atomic, operations
            {"atomic":false,"operations":[{"releaseClaim":{"name":"b"}},{"createClaim":{"pool":"p","prefixLength":"24"}}]}
                Batch { tenant: "acme", atomic: false, operations: [ReleaseClaim(ClaimRelease { tenant: "acme", name: "b", generation: None })] }
            {"atomic":false,"operations":[{"releaseClaim":{"name":"b","generation":-1}}]}
                Batch { tenant: "acme", atomic: false, operations: [] }
        "#]],
    );
}

#[test]
fn null_field_counts_as_absent() {
    let nulls = r#""space":null,"family":null,"exclude":null,"labels":null,"annotations":null,"description":null,"gateway":null,"status":null"#;
    let pool = |rest: &str| {
        let body = format!(r#"{{"name":"p","cidrs":["10.0.0.0/24"]{rest}}}"#);
        format_parse_result(PoolCreate::parse(body.as_bytes(), &acme_tenant()))
    };
    assert_eq!(pool(&format!(",{nulls}")), pool(""));
    let tenant = |body: &str| format_parse_result(TenantCreate::parse(body.as_bytes()));
    assert_eq!(
        tenant(r#"{"name":"t","quota":null,"labels":null}"#),
        tenant(r#"{"name":"t"}"#)
    );
    for (body, field) in [
        (r#"{"name":null}"#, "name is missing"),
        (r#"{"name":"t","nmae":null}"#, "nmae is not a field"),
        (r#"{"name":"t","labels":{"a":null}}"#, "labels.a is null"),
        (
            r#"{"name":"t","labels":null,"labels":null}"#,
            "labels is null",
        ),
    ] {
        assert!(tenant(body).contains(field), "{body}: {}", tenant(body));
    }
}

#[test]
fn batch_has_at_most_a_thousand_operations_with_distinct_names() {
    let of_size = |count: usize| {
        let operations = vec![r#"{"createClaim":{"pool":"p"}}"#; count].join(",");
        Batch::parse(
            format!(r#"{{"atomic":false,"operations":[{operations}]}}"#).as_bytes(),
            &acme_tenant(),
            u128::MAX,
        )
        .and_then(|read| read.split(9))
    };
    let Ok((Command::Batch { operations, .. }, _)) = of_size(1_000) else {
        panic!("1,000 operations are allowed")
    };
    let mut names: Vec<String> = operations
        .iter()
        .map(|operation| match operation {
            ipam_types::command::Operation::CreateClaim(spec) => spec.name.to_string(),
            ipam_types::command::Operation::ReleaseClaim(release) => release.name.to_string(),
        })
        .collect();
    names.sort();
    names.dedup();
    assert_eq!(names.len(), 1_000);
    let problem = of_size(1_001).unwrap_err();
    assert_eq!(
        (problem.status, problem.fields()[0].field.as_str()),
        (422, "operations")
    );
}

#[test]
fn member_requests_are_validated() {
    let rendered = |body: &str| match MemberAdd::parse(body.as_bytes()) {
        Ok(member) => format!("{member:?}"),
        Err(problem) => problem.detail,
    };
    let mut table = String::new();
    for body in [
        r#"{"address":"10.0.0.4:7401"}"#,
        r#"{"address":"[2001:db8::1]:7401","httpUrl":"http://node-4:7400"}"#,
        r#"{"address":"10.0.0.4"}"#,
        r#"{"address":":7401"}"#,
        r#"{"address":"host:0"}"#,
        r#"{"address":"host:65536"}"#,
        r#"{"address":"http://host:7401","httpUrl":"host:7400"}"#,
        "{}",
    ] {
        writeln!(table, "{body}\n    {}", rendered(body)).unwrap();
    }
    expect![[r#"
        {"address":"10.0.0.4:7401"}
            MemberAdd { address: "10.0.0.4:7401", http_url: None }
        {"address":"[2001:db8::1]:7401","httpUrl":"http://node-4:7400"}
            MemberAdd { address: "[2001:db8::1]:7401", http_url: Some("http://node-4:7400") }
        {"address":"10.0.0.4"}
            address is "10.0.0.4"; allowed: host:port.
        {"address":":7401"}
            address is ":7401"; allowed: host:port.
        {"address":"host:0"}
            address is "host:0"; allowed: host:port.
        {"address":"host:65536"}
            address is "host:65536"; allowed: host:port.
        {"address":"http://host:7401","httpUrl":"host:7400"}
            address is "http://host:7401"; allowed: host:port. httpUrl is "host:7400"; allowed: http://host:port or https://host:port.
        {}
            address is missing; allowed: a value: the field is required.
    "#]].assert_eq(&table);
}

#[test]
fn request_serialized_by_the_client_is_parsed_back() {
    let pool = PoolCreate {
        name: "p".to_owned(),
        cidrs: vec!["10.0.0.0/16".into()],
        exclude: vec!["10.0.0.0/24".into()],
        gateway: Some("first".to_owned()),
        labels: [("env", "prod")].into(),
        ..PoolCreate::default()
    };
    let text = serde_json::to_string(&pool).unwrap();
    expect![[r#"{"name":"p","cidrs":["10.0.0.0/16"],"exclude":["10.0.0.0/24"],"gateway":"first","labels":{"env":"prod"}}"#]].assert_eq(&text);
    assert!(PoolCreate::parse(text.as_bytes(), &acme_tenant()).is_ok());
    assert_eq!(serde_json::from_str::<PoolCreate>(&text).unwrap(), pool);
}
