//! End-to-end tests of `ipamctl` commands whose lists change between two requests.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::http::Connection;
use cluster_tests::terminal::IpamctlTerminal;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::block_in_place;

/// More claims than fit on a page.
const CLAIM_COUNT: usize = 1_100;

/// A cluster whose tenant has the claims `c0000` and up in the pool `m`, which has a grace period.
async fn cluster_with_claims() -> Result<(TestCluster, IpamctlTerminal)> {
    let cluster = TestCluster::single_node().await?;
    let terminal = IpamctlTerminal::new(&cluster)?;
    terminal.run_ok(
        "acme",
        "tenant create acme; pool create m --cidr 10.0.0.0/16 --grace 1h",
    )?;
    let claim = |number| json!({ "createClaim": { "name": format!("c{number:04}"), "pool": "m" } });
    let operations: Vec<Value> = (0..CLAIM_COUNT).map(claim).collect();
    let mut connection = Connection::new(cluster.address(1));
    for part in operations.chunks(1_000) {
        let batch = json!({ "atomic": true, "operations": part });
        connection
            .post("/v1/tenants/acme/batch", &batch)
            .await?
            .expect(200)?;
    }
    Ok((cluster, terminal))
}

/// Runs a command through a proxy, which runs the commands `writes` before it passes on the first request that contains
/// `trigger`. Returns the command's output.
async fn run_with_writes(
    cluster: &TestCluster,
    terminal: &IpamctlTerminal,
    line: &str,
    (trigger, writes): (&'static str, &'static str),
) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let (address, node) = (listener.local_addr()?, cluster.address(1));
    let (put, terminals) = mpsc::channel(1);
    put.send(IpamctlTerminal::new(cluster)?).await?;
    let proxy = tokio::spawn(forward(listener, node, terminals, (trigger, writes)));
    let output =
        block_in_place(|| terminal.run_ok("acme", &format!("--endpoint http://{address} {line}")));
    proxy.abort();
    ensure!(put.capacity() == 1, "no request had {trigger}");
    output
}

async fn forward(
    listener: TcpListener,
    node: SocketAddr,
    mut terminals: mpsc::Receiver<IpamctlTerminal>,
    (trigger, writes): (&str, &str),
) -> Result<()> {
    loop {
        let (mut requests, mut to_client) = listener.accept().await?.0.into_split();
        let (mut responses, mut to_node) = TcpStream::connect(node).await?.into_split();
        tokio::spawn(async move { copy(&mut responses, &mut to_client).await });
        let mut buffer = vec![0; 1 << 16];
        while let length @ 1.. = requests.read(&mut buffer).await? {
            if String::from_utf8_lossy(&buffer[..length]).contains(trigger)
                && let Ok(terminal) = terminals.try_recv()
            {
                block_in_place(|| terminal.run_ok("acme", writes))?;
            }
            to_node.write_all(&buffer[..length]).await?;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_has_a_claim_that_is_renamed_or_returns_meanwhile() -> Result<()> {
    let (cluster, terminal) = cluster_with_claims().await?;
    terminal.run_ok("acme", "claim release c0001 --yes")?;
    let writes = "claim rename c1099 a; claim rename c0002 z; claim create c0001 --pool m; claim release c0003 --yes";
    let export =
        run_with_writes(&cluster, &terminal, "export claims", ("pageToken", writes)).await?;
    let mut blocks: Vec<_> = export
        .lines()
        .skip(1)
        .map(|row| row.split(',').nth(2))
        .collect();
    assert_eq!(blocks.len(), CLAIM_COUNT);
    blocks.sort_unstable();
    blocks.dedup();
    assert_eq!(blocks.len(), CLAIM_COUNT);
    Ok(())
}

/// The blocks that `export claims` reserves for a guest, which runs `writes` after the first page of allocations. That
/// page ends with the guest's pool `listed`.
async fn reserved_blocks_after(writes: &'static str) -> Result<Vec<String>> {
    let (cluster, terminal) = cluster_with_claims().await?;
    terminal.run_ok(
        "acme",
        "tenant create guest; pool edit m --share-with guest",
    )?;
    for number in [0_u16, 1_000, 1_001, 1_002, 1_003] {
        let [high, low] = number.to_be_bytes();
        let lines = format!(
            "claim release c{number:04} --yes; allocation reclaim 10.0.{high}.{low}/32 --yes"
        );
        terminal.run_ok("acme", &lines)?;
    }
    for (name, cidr) in [
        ("listed", "10.0.3.232/31"),
        ("next", "10.0.3.234/31"),
        ("ahead", "10.0.8.0/24"),
    ] {
        terminal.run_ok(
            "guest",
            &format!("pool create {name} --parent acme/m --cidr {cidr}"),
        )?;
    }
    let trigger = "allocations?limit=1000&pageToken";
    let export = run_with_writes(&cluster, &terminal, "export claims", (trigger, writes)).await?;
    let reserved = export.lines().filter(|row| row.contains("Reservation"));
    Ok(reserved
        .filter_map(|row| Some(row.split(',').nth(2)?.to_owned()))
        .collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_reserves_the_blocks_of_a_guest_that_splits_them_meanwhile() -> Result<()> {
    let writes = "-t guest pool split listed --length 32; -t guest pool split ahead --length 25";
    let expected = [
        "10.0.3.232/31",
        "10.0.3.234/31",
        "10.0.8.0/25",
        "10.0.8.128/25",
    ];
    assert_eq!(reserved_blocks_after(writes).await?, expected);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_reserves_the_blocks_of_a_guest_that_merges_them_meanwhile() -> Result<()> {
    let blocks = reserved_blocks_after("-t guest pool merge listed next --yes").await?;
    assert_eq!(blocks, ["10.0.3.232/30", "10.0.8.0/24"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_has_every_holder_although_a_pool_is_renamed_during_its_snapshot() -> Result<()>
{
    let (cluster, terminal) = cluster_with_claims().await?;
    // Drop the claims' events, so that only the snapshot has their holders.
    let mut connection = Connection::new(cluster.address(1));
    terminal.run_ok(
        "acme",
        "cluster settings --events-max-count 1000 --yes; pool create n --cidr 10.1.0.0/16",
    )?;
    let claim = |number| json!({ "createClaim": { "name": format!("n{number}"), "pool": "n" } });
    let batch = json!({ "atomic": true, "operations": Vec::from_iter((0..1_000).map(claim)) });
    connection
        .post("/v1/tenants/acme/batch", &batch)
        .await?
        .expect(200)?;
    run_with_writes(
        &cluster,
        &terminal,
        "archive a",
        ("pageToken", "pool rename m a"),
    )
    .await?;
    let last: Value = serde_json::from_str(&terminal.run_ok("acme", "claim show c1099 -o json")?)?;
    let (block, revision) = (
        &last["status"]["allocatedCIDR"],
        &connection.get("/v1/pools").await?.json()["revision"],
    );
    let line = format!(
        "lookup {} --at {revision} --archive a",
        block.as_str().context("a block")?
    );
    let found = terminal.run_ok("acme", &line)?;
    ensure!(found.contains("c1099"), "{found}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_resumes_in_the_middle_of_a_batch_from_the_printed_id() -> Result<()> {
    let (_cluster, terminal) = cluster_with_claims().await?;
    let mut from = "0".to_owned();
    for expected in ["c0000", "c0001", "c0002"] {
        let line = format!("watch --kind Claim --from-revision {from} --count 1 -o json");
        let event: Value = serde_json::from_str(&terminal.run_ok("acme", &line)?)?;
        assert_eq!(event["object"]["name"], expected);
        event["id"].as_str().context("an id")?.clone_into(&mut from);
    }
    Ok(())
}
