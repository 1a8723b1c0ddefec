//! Tests that exporting a tenant and importing it into an empty one preserves everything, in each supported format.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, binary};
use serde_json::{Value, json};

/// Strings that CSV files and spreadsheets often corrupt.
const CSV_EDGE_CASE_STRINGS: &[&str] = &[
    "a,b;c=d",
    "\"quoted\" and 'more'",
    "two\nlines",
    "=HYPERLINK(\"http://x\",\"y\")",
    "+49 30 1234",
    "@SUM(1)",
    "-1",
    " spaces ",
    "😀 Müller",
    "back\\slash",
    "{\"a\":1}",
    "[1]",
    "'",
    "0012",
    "true",
];

fn sample_pool_specs() -> Vec<Value> {
    vec![
        json!({
            "name": "site", "cidrs": ["10.0.0.0/16", "10.4.0.0/16"], "gateway": "first", "usableOnly": true,
            "exclude": [{ "addresses": "10.0.0.9-10.0.0.20", "reason": "DHCP, old; \"printers\"" }, "10.0.1.7"],
            "graceSeconds": 60, "maxTtlSeconds": 86400, "priority": 7, "sharedWith": ["*"], "mtu": 1400,
            "dns": { "nameservers": ["10.0.0.53"], "search": ["a.example", "b.example"] },
            "routes": [{ "dst": "10.9.0.0/16", "gw": "10.0.0.1" }], "parameters": { "vlan": "7" },
            "labels": { "zone": "a,b", "note": "=1+1" }, "description": "Site\nCologne",
        }),
        json!({ "name": "inner", "parent": "site", "prefixLength": 24, "owner": "team/a", "labels": { "app": "web" } }),
        json!({ "name": "deep", "parent": "inner", "prefixLength": 26, "strategy": "BestFit", "vlan": "next", "vlanDomain": "007", "vlanRanges": ["1-9", "20"] }),
        json!({ "name": "blocks", "maxGraceSeconds": 600, "cidrs": ["10.8.0.0/16"], "minPrefixLength": 18, "maxPrefixLength": 28, "defaultPrefixLength": 28 }),
        json!({ "name": "six", "cidrs": ["2001:db8::/40"], "minPrefixLength": 48, "maxPrefixLength": 64, "defaultPrefixLength": 64, "vlan": { "sameAs": "deep" }, "vlanDomain": "007" }),
        json!({ "name": "closing", "cidrs": ["10.12.0.0/24"], "description": "Drained once it has its claim" }),
        json!({ "name": "blue", "space": "vrf-blue", "cidrs": [{ "cidr": "10.0.0.0/24", "subnet": "10.0.0.0/16", "gateway": "10.0.255.1" }] }),
    ]
}

fn sample_claim_specs() -> Vec<Value> {
    let texts = CSV_EDGE_CASE_STRINGS.iter().enumerate().map(|(number, text)| {
        json!({
            "name": format!("text-{number}"), "pool": "site", "description": text,
            "labels": { "said": text, format!("k{}", text.trim().replace('\n', "")): "x" }, "annotations": { "note": text },
        })
    });
    let others = [
        json!({ "name": "leased", "pool": "deep", "ttlSeconds": 3600, "owner": "node-1/eth0" }),
        json!({ "name": "edge", "pool": "site", "cidr": "10.0.77.0/28", "purpose": "Reservation" }),
        json!({ "name": "block", "poolSelector": { "family": "IPv6" } }),
        json!({ "name": "wide", "pool": "blocks", "prefixLength": 20, "graceSeconds": 7 }),
        json!({ "name": "blue-host", "pool": "blue" }),
        json!({ "name": "last", "pool": "closing" }),
    ];
    texts.chain(others).collect()
}

struct RoundTripFixture<'a> {
    cluster: &'a TestCluster,
    home: &'a Path,
}

impl RoundTripFixture<'_> {
    fn run(&self, tenant: &str, words: &[&str]) -> Result<String> {
        let address = self.cluster.addresses()[0];
        let output = Command::new(binary::ipamctl_path()?)
            .args(words)
            .env("IPAMCTL_ENDPOINTS", format!("http://{address}"))
            .env("IPAMCTL_TENANT", tenant)
            .env("XDG_CONFIG_HOME", self.home)
            .current_dir(self.home)
            .stdin(Stdio::null())
            .output()?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success(),
            "{tenant}: ipamctl {words:?}: {stderr}"
        );
        Ok(String::from_utf8(output.stdout)?)
    }

    /// The specs and blocks of all pools and claims, without the fields that only select a block.
    fn pool_and_claim_specs(&self, tenant: &str) -> Result<Vec<Value>> {
        let mut state = Vec::new();
        for list in ["pool", "claim"] {
            let listed = self.run(tenant, &[list, "list", "-o", "json"])?;
            let listed: Value = serde_json::from_str(&listed)?;
            for item in listed["items"].as_array().into_iter().flatten() {
                let mut item = item.clone();
                let status = item["status"].take();
                for selector in [
                    "prefixLength",
                    "cidr",
                    "pool",
                    "poolSelector",
                    "within",
                    "family",
                ] {
                    if let Some(fields) = item.as_object_mut() {
                        fields.remove(selector);
                    }
                }
                let has = |field: &str| status[field].clone();
                item["status"] = json!([
                    has("allocatedCIDR"),
                    has("allocatedCIDRs"),
                    has("cidrs"),
                    has("space"),
                    has("pool"),
                    has("phase"),
                    has("minPrefixLength"),
                    has("maxPrefixLength"),
                    has("defaultPrefixLength"),
                    has("capacity"),
                    has("aliases"),
                ]);
                state.push(item);
            }
        }
        Ok(state)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenant_round_trips_through_every_export_format() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let home = tempfile::tempdir()?;
    let mut connection = cluster.connection(1);
    let tenant = Tenant::create(&mut connection, "from").await?;
    for pool in sample_pool_specs() {
        tenant.pool_create(&mut connection, &pool).await?;
    }
    for claim in sample_claim_specs() {
        tenant.claim(&mut connection, &claim).await?.expect(201)?;
    }
    let fixture = RoundTripFixture {
        cluster: &cluster,
        home: home.path(),
    };
    fixture.run("from", &["pool", "drain", "closing"])?;
    for change in [
        "pool rename deep deeper",
        "pool resize inner --add 10.4.8.0/24",
        "pool split blue --length 25",
        "pool edit blocks --sparse true",
        "claim grow block --length 60",
        "claim handover leased --to node-2/eth0",
    ] {
        fixture.run("from", &change.split(' ').collect::<Vec<_>>())?;
    }
    let original = fixture.pool_and_claim_specs("from")?;
    let formats = [
        ("csv", ["export pools", "export claims"], "import"),
        (
            "jsonl",
            ["export pools --format json", "export claims --format json"],
            "import",
        ),
        (
            "json",
            ["pool list -o json", "claim list -o json"],
            "apply -f",
        ),
        (
            "yaml",
            ["pool list -o yaml", "claim list -o yaml"],
            "apply -f",
        ),
    ];
    for (format_name, written, read) in formats {
        let to = format!("by-{format_name}");
        Tenant::create(&mut connection, &to).await?;
        let files = [
            format!("pools.{format_name}"),
            format!("claims.{format_name}"),
        ];
        for (file, words) in files.iter().zip(written) {
            let words: Vec<&str> = words.split(' ').collect();
            std::fs::write(home.path().join(file), fixture.run("from", &words)?)?;
        }
        let read: Vec<&str> = read
            .split(' ')
            .chain(files.iter().map(String::as_str))
            .collect();
        fixture.run(&to, &read)?;
        let copy = fixture.pool_and_claim_specs(&to)?;
        for (original, copy) in original.iter().zip(&copy) {
            ensure!(original == copy, "{format_name}:\n{original:#}\n{copy:#}");
        }
        ensure!(original.len() == copy.len(), "{format_name}");
    }
    Ok(())
}
