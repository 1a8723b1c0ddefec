//! The copy of a tenant equals the original, and refused rows leave no address free. `chaos/tests/random/exports.rs` searches for
//! further cases.

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::terminal::{IpamctlTerminal, check_same_contents};
use serde_json::json;

/// A name, and the commands that make the tenant.
const EXPORT_CASES: &[(&str, &str)] = &[
    (
        "small-numbers",
        "pool create a --cidr 10.0.0.0/28 --gateway first; pool create b --cidr 10.0.1.0/28 --gateway last; pool merge a b --yes",
    ),
    (
        "on-exclusion",
        "pool create lan --cidr 10.0.0.0/24; claim create h --pool lan --cidr 10.0.0.20; pool create kid --parent lan --cidr 10.0.0.64/28; claim create k --pool kid; pool edit lan --exclude 10.0.0.16-10.0.0.64",
    ),
    (
        "wide-claim",
        "pool create lan --cidr 10.0.1.0/24 --gateway first; claim create w --pool lan --cidr 10.0.1.64/28; pool resize lan --to 10.0.0.0/23",
    ),
    (
        "regrouped",
        "pool create site --cidr 10.0.0.0/16; pool create lan --parent site --cidr 10.0.1.0/24 --gateway first; pool split lan --length 25 --routed; pool merge lan-1 lan-2 --yes; pool resize lan-1 --add 10.0.9.0/24",
    ),
    (
        "on-end-reservation",
        "pool create top --cidr 10.0.1.0/24 --reserve-leading 2; pool create lan --cidr 10.0.0.0/24; claim create h --pool lan; pool move lan --parent top --resize-parents",
    ),
    (
        "below-split-part",
        "pool create lan --cidr 10.0.0.0/24 --gateway first; pool create kid --parent lan --cidr 10.0.0.128/26; claim create h --pool lan; pool split lan --length 25",
    ),
    (
        "on-unusable",
        "pool create lan --cidr 10.0.0.0/24; pool create kid --parent lan --cidr 10.0.0.0/26; pool edit lan --usable-only true",
    ),
    (
        "released",
        "pool create lan --cidr 10.0.0.0/24 --grace 3600 --allow-retain true; claim create g --pool lan; claim create r --pool lan --reclaim-policy Retain; claim release g r --yes; claim create g --pool lan --cidr 10.0.0.9; claim confirm g; claim create edge --pool lan --cidr 10.0.0.16/28 --reservation; pool drain lan",
    ),
];
const LAN_SETUP_COMMANDS: &str = "tenant create t; pool create lan --cidr 10.0.0.0/24";

async fn start_single_node() -> Result<(TestCluster, IpamctlTerminal)> {
    let cluster = TestCluster::unstarted(1, &[], None)?
        .start_and_wait()
        .await?;
    let terminal = IpamctlTerminal::new(&cluster)?;
    Ok((cluster, terminal))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_round_trips_and_applying_pool_list_changes_nothing() -> Result<()> {
    let (cluster, terminal) = start_single_node().await?;
    for (tenant, commands) in EXPORT_CASES {
        terminal.run_ok(tenant, &format!("tenant create {tenant}; {commands}"))?;
        for format in ["csv", "json"] {
            terminal
                .check_export_round_trip(tenant, format)
                .await
                .context(*tenant)?;
        }
        let before = terminal.tenant_contents(tenant).await?;
        terminal.run_ok(tenant, "pool list -o yaml > list.yaml; apply -f list.yaml")?;
        check_same_contents(&before, &terminal.tenant_contents(tenant).await?)?;
        // Each pool is created by one command.
        let pools = cluster
            .connection(1)
            .get(&format!("/v1/tenants/{tenant}-csv/pools"))
            .await?
            .expect(200)?;
        for status in pools["items"]
            .as_array()
            .context("items")?
            .iter()
            .map(|pool| &pool["status"])
        {
            assert_eq!(status["createdAt"], status["updatedAt"], "{tenant}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenant_reimports_its_claims_after_owner_merges_shared_pool() -> Result<()> {
    let (_cluster, terminal) = start_single_node().await?;
    terminal.run_ok("t", "tenant create t; tenant create guest; pool create a --cidr 10.0.0.0/28; pool create b --cidr 10.0.1.0/28 --share-with guest")?;
    terminal.run_ok("guest", "claim create h --pool t/b")?;
    terminal.run_ok("t", "pool merge a b --yes")?;
    terminal.check_export_round_trip("t", "csv").await?;
    let before = terminal.tenant_contents("guest").await?;
    terminal.run_ok(
        "guest",
        "export claims > claims.csv; claim release h --yes; import claims.csv",
    )?;
    check_same_contents(&before, &terminal.tenant_contents("guest").await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_reserves_address_of_rejected_row_until_row_is_fixed() -> Result<()> {
    let (_cluster, terminal) = start_single_node().await?;
    terminal.run_ok("t", LAN_SETUP_COMMANDS)?;
    terminal.write("rows.csv", "name,cidr,pool,labels\na,10.0.0.0,lan,\na,10.0.0.1,lan,\nc,10.0.0.2,typo,\nd,10.0.0.3,lan,x=1;x=2\n")?;
    ensure!(terminal.run("t", "import rows.csv")?.code != 0);
    let next = terminal.run_ok("t", "claim create next --pool lan --dry-run")?;
    ensure!(next.contains("10.0.0.4"), "{next}");
    terminal.write(
        "rows.csv",
        "name,cidr,pool\nb,10.0.0.1,lan\nc,10.0.0.2,lan\nd,10.0.0.3,lan\n",
    )?;
    let claims = terminal.run_ok("t", "import rows.csv; claim list -o name")?;
    assert_eq!(
        claims.split_whitespace().collect::<Vec<_>>(),
        ["a", "b", "c", "d"]
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreadable_block_in_export_stops_import_before_any_change() -> Result<()> {
    let (_cluster, terminal) = start_single_node().await?;
    let claims = terminal.run_ok("t", &format!("{LAN_SETUP_COMMANDS}; claim create a --pool lan; claim create b --pool lan; export pools > pools.csv; export claims"))?;
    terminal.write("claims.csv", &claims.replace("10.0.0.1/32", "10.0.0.l/32"))?;
    terminal.run_ok("copy", "tenant create copy")?;
    let stopped = terminal.run("copy", "import pools.csv claims.csv")?;
    ensure!(
        stopped.code != 0 && stopped.stderr.contains("line 3"),
        "{stopped:?}"
    );
    ensure!(terminal.tenant_contents("copy").await?.is_empty());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_keeps_address_unavailable_if_its_row_names_wrong_pool() -> Result<()> {
    let (_cluster, terminal) = start_single_node().await?;
    let claims = terminal.run_ok("t", &format!("{LAN_SETUP_COMMANDS}; pool create red --space red --cidr 10.0.0.0/25; pool create far --cidr 10.7.0.0/24;
        claim create a --pool lan; claim create b --pool red; export pools > pools.csv; export claims"))?;
    for (number, typo) in [
        "b,rde,",
        "b,far,",
        "b,lan,",
        "b,other/red,",
        "b,,",
        "b,x,red,",
    ]
    .into_iter()
    .enumerate()
    {
        let tenant = format!("copy{number}");
        terminal.write("claims.csv", &claims.replace("b,red,", typo))?;
        terminal.run_ok(&tenant, &format!("tenant create {tenant}"))?;
        ensure!(
            terminal.run(&tenant, "import pools.csv claims.csv")?.code != 0,
            "{typo}"
        );
        ensure!(
            terminal
                .run(&tenant, "claim create new --pool red --cidr 10.0.0.0")?
                .code
                != 0,
            "{typo}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn console_csv_is_imported_with_its_states() -> Result<()> {
    let (_cluster, terminal) = start_single_node().await?;
    terminal.run_ok("t", &format!("{LAN_SETUP_COMMANDS} --gateway first"))?;
    terminal.write("console.csv", "\u{feff}cidr,name,state,owner,description,labels,allocatedAt,expiresAt,reclaimAt,generation
10.0.0.1/32,,Reserved,,gateway,,2026-01-01T00:00:00.000Z,,,1
10.0.0.2/32,web,In use,,,\"a=1,b=2\",2026-01-01T00:00:00.000Z,,,2
10.0.0.3/32,old,In grace period,,,,2026-01-01T00:00:00.000Z,,2100-01-01T00:00:00.000Z,3
10.0.0.4/32,edge,Reserved,,,,2026-01-01T00:00:00.000Z,,,4
")?;
    assert_eq!(
        terminal.run_ok("t", "import console.csv; claim list -o name")?,
        "edge\nweb\n"
    );
    let next = terminal.run_ok("t", "claim create next --pool lan")?;
    ensure!(next.contains("10.0.0.5"), "{next}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_keeps_leases_and_lets_clients_repeat_their_claims() -> Result<()> {
    let (lost, mut terminal) = start_single_node().await?;
    terminal.run_ok("t", &format!("{LAN_SETUP_COMMANDS} --class web; class create web --family IPv4; claim create leased --pool lan; cluster backup backup;
        claim release leased --yes; claim create leased --pool lan --ttl 3600; export claims > leased.csv"))?;
    let requests = [
        json!({ "name": "of-class", "class": "web" }),
        json!({ "name": "of-node", "nodeBlock": { "parent": "lan", "owner": "n1", "prefixLength": 28 } }),
        json!({ "name": "grown", "pool": "lan", "prefixLength": 28, "within": ["10.0.0.128/25"] }),
    ];
    let mut rows = vec!["name,cidr,owner".to_owned()];
    for request in &requests {
        let claim = lost
            .connection(1)
            .post("/v1/tenants/t/claims", request)
            .await?
            .expect(201)?;
        let (name, block) = (&claim["name"], &claim["status"]["allocatedCIDR"]);
        rows.push(format!("{name},{block},").replace("128/28", "128/27"));
    }
    terminal.write("in-use.csv", &rows.join("\n"))?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    terminal.run_ok(
        "t",
        "cluster recover leased.csv in-use.csv; claim renew leased",
    )?;
    for request in &requests {
        restored
            .connection(1)
            .post("/v1/tenants/t/claims", request)
            .await?
            .expect(200)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_block_claim_stays_idempotent_after_pool_merge() -> Result<()> {
    let (cluster, terminal) = start_single_node().await?;
    terminal.run_ok(
        "t",
        "tenant create t; pool create pods --cidr 10.0.0.0/29; pool split pods --length 30",
    )?;
    let request = |number: u8| json!({ "name": format!("pod{number}"), "nodeBlock": { "parent": format!("pods-{number}"), "owner": "n1", "prefixLength": 30 } });
    let mut blocks = Vec::new();
    for number in [1, 2] {
        let claim = cluster
            .connection(1)
            .post("/v1/tenants/t/claims", &request(number))
            .await?
            .expect(201)?;
        blocks.push(
            claim["status"]["pool"]
                .as_str()
                .context("a pool")?
                .to_owned(),
        );
    }
    terminal.run_ok(
        "t",
        &format!(
            "pool merge pods-1 pods-2 --yes; pool merge {} --yes",
            blocks.join(" ")
        ),
    )?;
    cluster
        .connection(1)
        .post("/v1/tenants/t/claims", &request(2))
        .await?
        .expect(200)
        .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_leaves_pools_with_other_tenants_blocks_closed() -> Result<()> {
    let (_lost, mut terminal) = start_single_node().await?;
    terminal.run_ok("t", &format!("{LAN_SETUP_COMMANDS}; tenant create guest; pool create wide --cidr 10.2.0.0/25; cluster backup backup;
        pool create new --cidr 10.1.0.0/24 --share-with guest; pool resize wide --length 24"))?;
    for pool in ["lan", "new", "wide"] {
        terminal.run_ok(
            "t",
            &format!("pool edit {pool} --share-with guest; claim create {pool} --pool {pool}"),
        )?;
        terminal.run_ok("guest", &format!("claim create {pool} --pool t/{pool}"))?;
    }
    terminal.run_ok("t", "pool edit lan --share-with-nobody")?;
    let files = terminal.export("t", "csv")?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    ensure!(
        terminal
            .run("t", &format!("cluster recover {files}"))?
            .stdout
            .contains("add --release-unlisted")
    );
    let recovered = terminal.run("t", &format!("cluster recover --release-unlisted {files}"))?;
    ensure!(
        recovered.code == 0
            && recovered
                .stderr
                .matches("stays closed: it is shared")
                .count()
                == 3,
        "{recovered:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_reserves_cidr_of_child_pool_with_unknown_parent() -> Result<()> {
    let (_cluster, terminal) = start_single_node().await?;
    let pools = terminal.run_ok("t", "tenant create t; tenant create copy; pool create top --space red --cidr 10.0.0.0/24;
        pool create kid --parent top --cidr 10.0.0.0/28; claim create k --pool kid; export claims > claims.csv; export pools")?;
    terminal.write("pools.csv", &pools.replace(",top,", ",tpo,"))?;
    ensure!(terminal.run("copy", "import pools.csv claims.csv")?.code != 0);
    let claimed = terminal.run_ok("copy", "claim create new --pool top")?;
    ensure!(claimed.contains("10.0.0.16/32"), "{claimed}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn child_pool_created_with_cidrs_list_reimports_without_conflict() -> Result<()> {
    let (cluster, terminal) = start_single_node().await?;
    terminal.run_ok("t", LAN_SETUP_COMMANDS)?;
    let kid = json!({ "name": "kid", "parent": "lan", "cidrs": ["10.0.0.64/26"] });
    let created = cluster
        .connection(1)
        .post("/v1/tenants/t/pools", &kid)
        .await?;
    created.expect(201)?;
    terminal
        .run_ok("t", "export pools > pools.csv; import pools.csv")
        .map(drop)
}
