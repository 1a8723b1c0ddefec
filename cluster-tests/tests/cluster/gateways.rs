//! No host gets a gateway, whichever pool contains it. `chaos/tests/random/commands.rs` searches for further cases.

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::terminal::IpamctlTerminal;
use serde_json::{Value, json};

/// A name, the commands, and the pool that must reserve an address as a gateway or a former gateway.
const GATEWAY_CASES: &[(&str, &str, &str, &str, &str)] = &[
    (
        "moved-into-child",
        "pool create lan --cidr 10.0.0.0/24 --gateway 10.0.0.1; pool create kid --parent lan --cidr 10.0.0.64/26; pool edit lan --gateway 10.0.0.65",
        "kid",
        "10.0.0.65",
        "Gateway",
    ),
    (
        "of-child-in-parent",
        "pool create lan --cidr 10.0.0.0/24 --subnet 10.0.0.0/24 --gateway first; pool create kid --parent lan --cidr 10.0.0.64/26 --gateway last",
        "lan",
        "10.0.0.254",
        "Gateway",
    ),
    (
        "of-inserted-pool",
        "pool create site --cidr 10.0.0.0/16 --gateway first; pool create kid --parent site --cidr 10.0.4.0/24 --gateway off; pool insert mid --parent site --cidr 10.0.4.0/23",
        "kid",
        "10.0.4.1",
        "Gateway",
    ),
    (
        "in-another-space",
        "pool create lan --cidr 10.0.0.0/24 --gateway first; claim create h --pool lan --cidr 10.0.0.200; pool split lan --length 25; pool move lan-2 --space red; pool create other --cidr 10.0.0.0/25 --space red",
        "other",
        "10.0.0.1",
        "Gateway",
    ),
    (
        "in-later-root",
        "pool create hi --cidr 10.0.0.128/25 --subnet 10.0.0.0/24 --gateway 10.0.0.1; pool create lo --cidr 10.0.0.0/25",
        "lo",
        "10.0.0.1",
        "Gateway",
    ),
    (
        "in-earlier-root",
        "pool create lo --cidr 10.0.0.0/25; pool create hi --cidr 10.0.0.128/25 --subnet 10.0.0.0/24 --gateway 10.0.0.1",
        "lo",
        "10.0.0.1",
        "Gateway",
    ),
    (
        "of-deleted-part",
        "pool create site --cidr 10.0.0.0/16; pool create lan --parent site --cidr 10.0.0.0/24 --gateway first; pool split lan --length 25; pool unalias lan --yes; pool delete lan-1 --yes",
        "site",
        "10.0.0.1",
        "Gateway",
    ),
    (
        "after-routed-split",
        ROUTED_POOL_SPLIT_COMMANDS,
        "site",
        "10.0.0.1",
        "FormerGateway",
    ),
    (
        "excluded-above-child",
        "pool create lan --cidr 10.0.0.0/24 --gateway 10.0.0.65; claim create h --pool lan; pool create kid --parent lan --cidr 10.0.0.64/26 --gateway off; pool edit lan --exclude 10.0.0.65; pool edit lan --gateway 10.0.0.2",
        "kid",
        "10.0.0.65",
        "FormerGateway",
    ),
    (
        "carved-around",
        "pool create lan --cidr 10.0.0.0/24 --gateway 10.0.0.65; pool create kid --parent lan --cidr 10.0.0.64/26 --gateway off",
        "kid",
        "10.0.0.65",
        "Gateway",
    ),
];
const ROUTED_POOL_SPLIT_COMMANDS: &str = "pool create site --cidr 10.0.0.0/16; pool create lan --parent site --cidr 10.0.0.0/24 --gateway first; claim create h --pool lan --cidr 10.0.0.200; pool split lan --length 25 --routed; pool delete lan-1 --yes";

async fn start_single_node() -> Result<(TestCluster, IpamctlTerminal)> {
    let cluster = TestCluster::unstarted(1, &[], None)?
        .start_and_wait()
        .await?;
    let terminal = IpamctlTerminal::new(&cluster)?;
    Ok((cluster, terminal))
}

/// The exit code of a claim for exactly this address.
fn claim_address_exit_code(
    terminal: &IpamctlTerminal,
    tenant: &str,
    pool: &str,
    address: &str,
) -> Result<i32> {
    Ok(terminal
        .run(
            tenant,
            &format!("claim create probe --pool {pool} --cidr {address} --dry-run"),
        )?
        .code)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gateway_is_reserved_in_containing_pool_and_after_export_and_import() -> Result<()> {
    let (cluster, terminal) = start_single_node().await?;
    for (tenant, commands, pool, address, kind) in GATEWAY_CASES {
        terminal.run_ok(tenant, &format!("tenant create {tenant}; {commands}"))?;
        terminal.check_export_round_trip(tenant, "csv").await?;
        for tenant in [tenant.to_string(), format!("{tenant}-csv")] {
            let path = format!("/v1/tenants/{tenant}/allocations?pool={pool}&contains={address}");
            let reserved = &cluster.connection(1).get(&path).await?.expect(200)?["items"][0];
            ensure!(reserved["reservedAs"] == *kind, "{tenant}: {reserved}");
        }
        ensure!(
            claim_address_exit_code(&terminal, tenant, pool, address)? == 5,
            "{tenant}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn former_gateway_is_freed_by_pool_edit_or_release_of_last_host_claim() -> Result<()> {
    let (_cluster, terminal) = start_single_node().await?;
    for (tenant, command) in [
        ("edit", "pool edit lan-2 --exclude-nothing"),
        ("release", "claim release h --yes"),
    ] {
        terminal.run_ok(
            tenant,
            &format!("tenant create {tenant}; {ROUTED_POOL_SPLIT_COMMANDS}; {command}"),
        )?;
        ensure!(
            claim_address_exit_code(&terminal, tenant, "site", "10.0.0.1")? == 0,
            "{tenant}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn claim_on_gateway_address_is_out_of_policy_and_reserved_on_release() -> Result<()> {
    let (_cluster, terminal) = start_single_node().await?;
    let pools = "tenant create t; pool create lo --cidr 10.0.0.0/25; claim create router --pool lo --cidr 10.0.0.1;
        pool create hi --cidr 10.0.0.128/25 --subnet 10.0.0.0/24 --gateway 10.0.0.1; pool show lo -o json";
    let pool: Value = serde_json::from_str(&terminal.run_ok("t", pools)?)?;
    assert_eq!(pool["status"]["outOfPolicy"], 1);
    terminal.check_export_round_trip("t", "json").await?;
    terminal.run_ok("t", "claim release router --yes")?;
    assert_eq!(
        claim_address_exit_code(&terminal, "t", "lo", "10.0.0.1")?,
        5
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gateway_is_not_reserved_in_private_pool_of_another_tenant() -> Result<()> {
    let (_cluster, terminal) = start_single_node().await?;
    terminal.run_ok("a", "tenant create a; tenant create b; pool create private --cidr 10.0.0.0/25;
        pool create shared --cidr 10.0.0.128/25 --share-with b; pool create own --parent shared --cidr 10.0.0.224/27")?;
    terminal.run_ok("b", "pool create guest --parent a/shared --cidr 10.0.0.192/27 --subnet 10.0.0.0/24 --gateway 10.0.0.9")?;
    assert_eq!(
        claim_address_exit_code(&terminal, "a", "private", "10.0.0.9")?,
        0
    );
    let refused = terminal.run("b", "pool edit guest --gateway 10.0.0.230")?;
    ensure!(
        refused.stderr.contains("lies in a pool of another tenant"),
        "{refused:?}"
    );
    terminal.run_ok("b", "pool edit guest --gateway 10.0.0.130")?;
    assert_eq!(
        claim_address_exit_code(&terminal, "a", "shared", "10.0.0.130")?,
        5
    );
    terminal.check_export_round_trip("a", "csv").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pool_with_gateway_skips_unusable_addresses() -> Result<()> {
    let (cluster, terminal) = start_single_node().await?;
    terminal.run_ok("t", "tenant create t")?;
    let mut connection = cluster.connection(1);
    for (name, cidr, all, expected, skipped) in [
        (
            "four",
            "10.0.0.0/30",
            false,
            &["10.0.0.2/32"][..],
            "10.0.0.0, 10.0.0.3",
        ),
        (
            "six",
            "2001:db8::/126",
            false,
            &["2001:db8::2/128", "2001:db8::3/128"],
            "2001:db8::",
        ),
        ("link", "10.0.1.0/31", false, &["10.0.1.1/32"], ""),
        (
            "all",
            "10.0.2.0/30",
            true,
            &["10.0.2.0/32", "10.0.2.2/32", "10.0.2.3/32"],
            "",
        ),
    ] {
        let pool =
            json!({ "name": name, "cidrs": [cidr], "gateway": "first", "allAddresses": all });
        connection
            .post("/v1/tenants/t/pools", &pool)
            .await?
            .expect(201)?;
        let claim = json!({ "pool": name });
        for block in expected {
            let claim = connection
                .post("/v1/tenants/t/claims", &claim)
                .await?
                .expect(201)?;
            assert_eq!(claim["status"]["allocatedCIDR"], *block);
        }
        let full = connection
            .post("/v1/tenants/t/claims", &claim)
            .await?
            .expect(507)?["detail"]
            .to_string();
        assert_eq!(
            full.contains(&format!("skipped {skipped},")),
            !skipped.is_empty(),
            "{full}"
        );
        let pool = connection
            .get(&format!("/v1/tenants/t/pools/{name}"))
            .await?
            .expect(200)?;
        assert_eq!(pool["status"]["phase"], "Exhausted");
    }
    assert_eq!(
        claim_address_exit_code(&terminal, "t", "four", "10.0.0.0")?,
        0
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovered_pool_stays_closed_until_its_gateway_is_known() -> Result<()> {
    let (_lost, mut terminal) = start_single_node().await?;
    terminal.run_ok("t", "tenant create t; cluster backup backup")?;
    let restored = terminal.start_restored_cluster("backup").await?;
    terminal.switch_to(&restored);
    terminal.write("claims.csv", "name,cidr,pool\nh,10.0.0.2,lan\n")?;
    terminal.write("pools.csv", "name,cidrs,parent\nlan,10.0.0.0/24,\n")?;
    for _ in 0..2 {
        let first = terminal.run("t", "cluster recover pools.csv claims.csv")?;
        ensure!(
            first
                .stderr
                .contains("pool lan stays closed: its gateway is unknown"),
            "{first:?}"
        );
    }
    terminal.write(
        "pools.csv",
        "name,cidrs,parent,gateway\nlan,10.0.0.0/24,,first\n",
    )?;
    let next = terminal.run_ok(
        "t",
        "cluster recover pools.csv claims.csv; claim create next --pool lan",
    )?;
    ensure!(next.contains("10.0.0.3"), "{next}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gateway_of_other_tenants_child_pool_stays_reserved_after_unsharing() -> Result<()> {
    let (_cluster, terminal) = start_single_node().await?;
    terminal.run_ok(
        "t",
        "tenant create t; tenant create guest; pool create p --cidr 10.0.0.0/24 --share-with guest",
    )?;
    terminal.run_ok(
        "guest",
        "pool create kid --parent t/p --cidr 10.0.0.16/28 --subnet 10.0.0.0/24 --gateway 10.0.0.1",
    )?;
    terminal.run_ok("t", "pool edit p --share-with-nobody")?;
    assert_eq!(claim_address_exit_code(&terminal, "t", "p", "10.0.0.1")?, 5);
    ensure!(
        terminal
            .run("guest", "pool edit kid --gateway 10.0.0.2")?
            .code
            != 0
    );
    Ok(())
}
