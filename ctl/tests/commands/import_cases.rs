//! Dry runs of `import` on files in which a network or an address is easy to lose.

use serde_json::{Value, json};

use super::mock_node::MockNode;
use super::{CommandOutput, run_as_acme};

/// The pool `lan`.
pub(crate) fn lan_pool(cidr: &str) -> Value {
    let mut pool = super::edits::pool_json();
    (pool["name"], pool["cidrs"]) = (json!("lan"), json!([cidr]));
    pool["status"]["allocatedCIDRs"] = json!([cidr]);
    pool["status"]["formerAddresses"] = json!([]);
    pool
}

pub(crate) fn list_response(items: &[Value]) -> Value {
    json!({ "items": items, "revision": 9 })
}

/// A node with these pools and no claims, which accepts every request of a dry run.
pub(crate) async fn start_mock_node(pools: &[Value]) -> MockNode {
    let results = vec![json!({ "status": 201 }); 100];
    MockNode::start([
        ("GET /v1/tenants/acme/pools?*", 200, list_response(pools)),
        ("GET /v1/tenants/acme/claims?*", 200, list_response(&[])),
        (
            "GET /v1/tenants/acme/allocations?*",
            200,
            list_response(&[]),
        ),
        (
            "POST /v1/tenants/acme/pools?*",
            201,
            super::edits::pool_json(),
        ),
        (
            "POST /v1/tenants/acme/batch?*",
            200,
            json!({ "results": results }),
        ),
    ])
    .await
}

/// A dry run of sample files, with the pool 10.82.0.0/24. Also returns the requests.
pub(crate) async fn dry_run_import_files(files: &str, flags: &str) -> (CommandOutput, Vec<String>) {
    let node = start_mock_node(&[lan_pool("10.82.0.0/24")]).await;
    let paths: Vec<String> = files
        .split(' ')
        .map(|file| format!("tests/commands/files/{file}"))
        .collect();
    let outcome = run_as_acme(
        &node,
        &format!("import --dry-run {} {flags}", paths.join(" ")),
    )
    .await;
    (outcome, node.requests())
}

/// The blocks that a dry run would make pools or claims.
pub(crate) fn imported_blocks<'a>(outcome: &'a CommandOutput, kind: &str) -> Vec<&'a str> {
    let mark = format!(" would be {kind} ");
    let lines = outcome
        .stderr
        .lines()
        .filter_map(|line| line.split_once(&mark));
    lines
        .filter_map(|(before, _)| before.rsplit(' ').next())
        .collect()
}

/// The files, their pools, their claims, and a part of the requests or messages.
const IMPORT_CASES: &[(&str, &str, &str, &str)] = &[
    (
        "tabs-aligned.txt",
        "10.77.20.0/24 10.77.30.0/24 10.77.40.0/24 10.77.50.0/24 2001:db8:7:20::/64 2001:db8:7:30::/64 2001:db8:7:40::/64 2001:db8:7:50::/64",
        "",
        "found 8 networks and 0 addresses or ranges: 8 pools",
    ),
    (
        "keyed.json",
        "10.81.0.0/24 10.81.1.0/24 10.81.2.0/24",
        "",
        "3 pools, 3 gateways, 1 skipped",
    ),
    (
        "namespaces.csv",
        "10.45.0.0/24 10.45.0.0/24",
        "",
        r#""space":"Factory""#,
    ),
    (
        "kea-option-space.conf",
        "10.79.0.0/24",
        "",
        r#"would get gateway "10.79.0.1""#,
    ),
    (
        "kea-pool-cidr.conf",
        "10.79.0.0/24",
        "",
        r#"dhcpRanges ["10.79.0.32-10.79.0.39"]"#,
    ),
    (
        "kea-dns-host.conf",
        "10.79.0.0/24",
        "10.79.0.53/32",
        "would be claim dns",
    ),
    (
        "gateway-hosts.csv gateway-nets.csv gateway-vlans.csv",
        "10.83.1.0/24 10.83.2.0/24",
        "",
        r#""gateway":"10.83.1.1""#,
    ),
    (
        "subnet-is-name.csv",
        "10.88.0.0/24 10.88.1.0/24",
        "",
        "would be pool north",
    ),
    (
        "arp-incomplete.csv",
        "",
        "10.82.0.51/32 10.82.0.53/32",
        "1 row skipped: nothing answered",
    ),
    (
        "aws-subnet.json",
        "10.86.0.0/24",
        "10.86.0.1/32 10.86.0.2/31",
        "2 reservations",
    ),
    (
        "markdown-table.md",
        "10.87.0.0/24 10.87.1.0/24",
        "",
        r#""description":"printers""#,
    ),
    (
        "second-table.csv",
        "10.80.0.0/24",
        "10.80.0.1/32 10.80.0.2/32",
        "skipped: it has no address",
    ),
    (
        "kea-comments.conf",
        "10.79.0.0/24",
        "",
        r#"dhcpRanges ["10.79.0.128-10.79.0.191"]"#,
    ),
    ("inventory.yml", "", "10.82.0.11/32 10.82.0.12/32", "shop-2"),
];

#[tokio::test]
async fn unusual_tables_yield_all_their_pools_and_claims() {
    for (files, pools, claims, part) in IMPORT_CASES {
        let (outcome, requests) = dry_run_import_files(files, "").await;
        let all = format!("{files}\n{}\n{}", outcome.stderr, requests.join("\n"));
        let found = ["pool", "claim"].map(|kind| imported_blocks(&outcome, kind).join(" "));
        assert_eq!(
            (outcome.code, &*found[0], &*found[1]),
            (0, *pools, *claims),
            "{all}"
        );
        assert!(all.contains(part), "{part}: {all}");
    }
}

#[tokio::test]
async fn damaged_or_contradictory_files_stop_the_import_and_name_the_cell() {
    for (file, message) in [
        (
            "broadcast-fr.csv",
            "line 2: the broadcast address of 10.78.1.0/26 is 10.78.1.63, not 10.78.1.64",
        ),
        (
            "gateway-as-number.xlsx",
            r#"line 2: column "Gateway" has 192168100254, a number"#,
        ),
        (
            "range-as-date.xlsx",
            r#"line 3: column "DHCP" has 2026-10-20, a date"#,
        ),
        (
            "cell-errors.xlsx",
            r#"line 4: column "IP Address" has #REF!, an error"#,
        ),
        ("cell-errors.xlsx", "like it: line 5"),
        (
            "formula-without-result.xlsx",
            "without results, as in D3, D4",
        ),
        ("repeated-cells.ods", "exceeds the limit of"),
    ] {
        let (outcome, requests) = dry_run_import_files(file, "").await;
        outcome.assert_stderr(message);
        assert_eq!(outcome.code, 1, "{file}");
        assert!(
            requests.iter().all(|request| request.starts_with("GET")),
            "{requests:?}"
        );
    }
}

#[tokio::test]
async fn import_gives_router_loopbacks_pools_of_their_own() {
    let (outcome, _) = dry_run_import_files("loopbacks.csv", "").await;
    assert_eq!(
        (outcome.code, imported_blocks(&outcome, "pool")),
        (0, vec!["10.84.0.1/32", "10.84.0.2/32", "10.84.1.0/30"])
    );
    outcome.assert_stderr("10.84.0.1/32 would be claim core-a");
}

#[tokio::test]
async fn non_table_file_is_refused_with_hint_and_imports_as_free_text() {
    for (file, claims, name) in [
        (
            "dhcpd.conf",
            "10.82.0.128/26 10.82.0.1/32 10.82.0.30/32",
            "plotter",
        ),
        (
            "arp.txt",
            "10.82.0.21/32 10.82.0.22/32",
            "import-10.82.0.22-32",
        ),
        ("zone.db", "10.82.0.40/32 10.82.0.41/32", "intranet"),
        ("inventory.ini", "10.82.0.11/32 10.82.0.12/32", "shop-2"),
        ("inventory.yml", "10.82.0.11/32 10.82.0.12/32", "shop-2"),
    ] {
        let (refused, _) = dry_run_import_files(file, "").await;
        if file == "zone.db" {
            refused.assert_stderr("add --origin");
        } else if !["inventory.yml", "dhcpd.conf"].contains(&file) {
            refused.assert_stderr("--from text");
            assert!(
                refused.code == 1 && !refused.stderr.contains("--column"),
                "{}",
                refused.stderr
            );
        }
        let (outcome, _) = dry_run_import_files(file, "--from text").await;
        assert_eq!(
            (outcome.code, &*imported_blocks(&outcome, "claim").join(" ")),
            (0, claims),
            "{}",
            outcome.stderr
        );
        outcome.assert_stderr(&format!("would be claim {name}\n"));
    }
}

/// A dry run of a text, with the pool 10.82.0.0/24.
pub(crate) async fn dry_run_import_text(text: &str, flags: &str) -> (CommandOutput, Vec<String>) {
    let (node, file) = (
        start_mock_node(&[lan_pool("10.82.0.0/24")]).await,
        super::import_export::write_temp_file(text),
    );
    let outcome = run_as_acme(
        &node,
        &format!("import --dry-run {} {flags}", file.path().display()),
    )
    .await;
    (outcome, node.requests())
}

#[tokio::test]
async fn config_file_with_one_address_list_is_not_mistaken_for_csv() {
    let (outcome, _) = dry_run_import_text(
        "host a 10.82.0.5;\nhost b 10.82.0.6;\ndns 192.0.2.1, 192.0.2.2",
        "",
    )
    .await;
    outcome.assert_stderr("--from text");
    assert!(!outcome.stderr.contains("--column"), "{}", outcome.stderr);
}

#[tokio::test]
async fn import_stops_if_an_address_or_network_would_be_lost() {
    for (text, message) in [
        (
            "Host,IP,Uplink\na,10.82.0.5,10.9.0.0/24\n",
            r#"column "Uplink" has 10.9.0.0/24, which would not become a pool"#,
        ),
        (
            r#"[{"ip": "10.82.0.5", "seen": ["10.82.0.6", {"a": 1}]}]"#,
            "line 1: 10.82.0.6 would be lost",
        ),
    ] {
        let (outcome, _) = dry_run_import_text(text, "").await;
        outcome.assert_stderr(message);
        assert_eq!(outcome.code, 1);
    }
}
