//! A recovery merges what several files say about one address.

use anyhow::Result;
use cluster_tests::TestCluster;
use cluster_tests::terminal::{IpamctlTerminal, check_same_contents};
use serde_json::json;

use super::evidence::{BACKUP, kea_leases, restore};
use super::{LAN, check_transcript, shown, start};

const ZONE: &str = "$ORIGIN example.org.\n$TTL 1h\n@ SOA ns.example.net. root 1 1h 10m 2w 60\n@ NS ns.example.net.\ntill A 10.3.0.9\n";
const KEA: &str = r#"{"Dhcp4": {"subnet4": [{"id": 1, "subnet": "10.3.0.0/24", "pools": [{"pool": "10.3.0.100 - 10.3.0.150"}],
    "reservations": [{"hw-address": "02:00:00:00:00:01", "ip-address": "10.3.0.9", "hostname": "till"}]}]}}"#;
const PUBLISH: &str = r#"
[[dns]]
tenant = "t"
check = []
zones = [{ name = "example.org", original_file = "old.zone", static_file = "static.zone", file = "zone", ttl_seconds = 3600 }]
[[kea]]
tenant = "t"
check = []
original_file = "old.json"
static_file = "static.json"
file = "kea"
"#;

/// A zone and Kea's configuration, moved to ipamd.
async fn migrate() -> Result<(TestCluster, IpamctlTerminal)> {
    let (cluster, terminal) = start(&["tenant create t"]).await?;
    for (name, text) in [
        ("old.zone", ZONE),
        ("old.json", KEA),
        ("publish.toml", PUBLISH),
    ] {
        terminal.write(name, text)?;
    }
    terminal.run_ok("t", "import old.zone old.json --grace 2h; publish publish.toml --write-static; publish publish.toml")?;
    Ok((cluster, terminal))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_hides_no_published_name() -> Result<()> {
    for files in ["zone kea leases", "leases kea zone"] {
        let (_lost, mut terminal) = migrate().await?;
        terminal.run_ok(
            "t",
            &format!(
                "{BACKUP}; claim move till.example.org --cidr 10.3.0.19; publish publish.toml"
            ),
        )?;
        terminal.write("leases", &kea_leases(&[(19, 1, "till")]))?;
        let _restored = restore(&mut terminal).await?;
        terminal.run_ok("t", &format!("cluster recover {files}; cluster recover --end --kept-serving recorded; publish publish.toml"))?;
        for file in ["zone", "kea"] {
            let text = terminal.read(file)?;
            assert!(
                text.contains("10.3.0.19") && !text.contains("10.3.0.9"),
                "{text}"
            );
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_table_settles_the_mac_address_of_an_old_lease() -> Result<()> {
    let (_lost, mut terminal) = migrate().await?;
    terminal.run_ok(
        "t",
        &format!("claim edit till.example.org --mac 02:00:00:00:00:77; {BACKUP}"),
    )?;
    terminal.write("leases", &kea_leases(&[(9, 1, "till")]))?;
    terminal.write(
        "holders.csv",
        "name,cidr,mac,dns name\ntill.example.org,10.3.0.9,02:00:00:00:00:77,till.example.org\n",
    )?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        "
        cluster recover leases | 5 | list the true holder
        cluster recover leases holders.csv | 0 | opened
        claim show till.example.org -o json | 0 | 02:00:00:00:00:77",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_higher_generation_wins() -> Result<()> {
    let (_lost, mut terminal) =
        start(&[LAN, BACKUP, "claim create x --cidr 10.3.0.5 --grace 0"]).await?;
    let files = terminal.export("t", "csv")?;
    let claim = shown(
        &terminal,
        "t",
        "claim release x --yes; claim create vm --cidr 10.3.0.5",
    )?;
    let attributes = json!({ "tenant": "t", "name": "vm", "pool": "lan", "marker": "main/vm", "cidr": "10.3.0.5/32", "generation": claim["status"]["generation"] });
    let resource = json!({ "mode": "managed", "type": "ipamd_claim", "instances": [{ "attributes": attributes }] });
    terminal.write(
        "state",
        &json!({ "terraform_version": "1.11.0", "resources": [resource] }).to_string(),
    )?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        &format!(
            "
        cluster recover --dry-run state {files} | 0 | x at 10.3.0.5/32 has ended
        cluster recover {files} state | 0 | pool lan opened
        lookup 10.3.0.5 | 0 | vm
        claim show x | 4 |"
        ),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn earlier_exports_and_allocations_take_nothing_from_the_latest() -> Result<()> {
    let (_lost, mut terminal) = start(&[LAN, BACKUP, "claim create x --pool lan --dns-name x.example.org; export pools > p1; export claims > c1",
"pool rename lan office; claim create y --pool office --mac 02:00:00:00:00:01; export pools > p2; export claims > c2; export allocations > a2"]).await?;
    let original = terminal.tenant_contents("t").await?;
    for commands in [
        "cluster recover --release-unlisted",
        "pool rename lan office; cluster recover",
    ] {
        let _restored = restore(&mut terminal).await?;
        terminal.run_ok("t", &format!("{commands} a2 c1 c2 p1 p2"))?;
        check_same_contents(&original, &terminal.tenant_contents("t").await?)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_servers_subnet_ends_no_claim() -> Result<()> {
    let (_lost, mut terminal) = start(&[
        "tenant create t; pool create site --cidr 10.3.0.0/16; claim create db --cidr 10.3.0.5",
        BACKUP,
    ])
    .await?;
    terminal.write("kea", KEA)?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        "
        cluster recover kea | 0 | creates no pool for 10.3.0.0/24
        lookup 10.3.0.9 | 0 | till
        lookup 10.3.0.120 | 0 | import-
        claim show db | 0 | Allocated",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_files_follow_a_pool_that_an_export_replaces() -> Result<()> {
    let (_lost, mut terminal) = migrate().await?;
    terminal.run_ok(
        "t",
        &format!("{BACKUP}; pool rename net-10.3.0.0-24 lan; claim create new --cidr 10.3.0.5"),
    )?;
    let (files, original) = (
        terminal.export("t", "csv")?,
        terminal.tenant_contents("t").await?,
    );
    terminal.write("leases", &kea_leases(&[(9, 1, "till"), (5, 5, "pc")]))?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        &format!(
            "
            cluster recover {files} kea leases | 5 | nothing was applied
            cluster recover {files} kea leases --release-unlisted | 0 | pool lan opened"
        ),
    )?;
    check_same_contents(&original, &terminal.tenant_contents("t").await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_takes_no_address_from_a_claim_whose_move_is_refused() -> Result<()> {
    let (_lost, mut terminal) = start(&[LAN, "claim create db --cidr 10.3.0.5", BACKUP]).await?;
    terminal.write("table", "name,cidr\ndb,10.3.0.1\n")?;
    terminal.write("leases", &kea_leases(&[(5, 5, "pc")]))?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        "cluster recover table leases | 5 | conflict\nclaim show db | 0 | 10.3.0.5",
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_files_from_before_a_migration_open_no_pool() -> Result<()> {
    let (_lost, mut terminal) = migrate().await?;
    terminal.run_ok("t", BACKUP)?;
    let _restored = restore(&mut terminal).await?;
    check_transcript(
        &terminal,
        "cluster recover old.zone old.json | 0 | stays closed\ncluster recover zone kea | 0 | opened",
    )
}
