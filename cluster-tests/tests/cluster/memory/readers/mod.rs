//! Tests that no read kills a node: slow and fast readers on every route, while claims go on.

mod fill;
mod load;
mod node;
mod routes;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::http::Connection;
use cluster_tests::quick_or_full;
use cluster_tests::requirements::print_uncaptured;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

use self::fill::SeedCounts;
use self::load::ReaderLoad;
use self::node::MemoryLimitedNode;
use self::routes::RouteRequest;

#[tokio::test(flavor = "multi_thread")]
async fn a_node_survives_readers_on_all_routes_at_once() -> Result<()> {
    let fill = SeedCounts {
        large_claims: quick_or_full(40, 200),
        plain_claims: quick_or_full(500, 5_000),
        pool_edits: quick_or_full(3, 30),
    };
    let node = MemoryLimitedNode::start_with_limit_flag().await?;
    let testing = async {
        let routes = seed_and_check_routes(&node, fill).await?;
        ReaderLoad::new(&routes, 4, 0)
            .run(node.address, Duration::ZERO)
            .await
    };
    node.run_watching_memory(testing).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_survives_many_connections_with_unfinished_headers() -> Result<()> {
    let node = MemoryLimitedNode::start_with_limit_flag().await?;
    let long = "x".repeat(60_000);
    let unfinished = format!("GET /livez HTTP/1.1\r\nhost: t\r\nx: {long}");
    let testing = async {
        let mut stalled = Vec::new();
        for _ in 0..900 {
            let mut stream = TcpStream::connect(node.address).await?;
            stream.write_all(unfinished.as_bytes()).await?;
            stalled.push(stream);
        }
        // The node closes the oldest connection, or resets it, to make room for the others.
        stalled[0].read_to_end(&mut Vec::new()).await.ok();
        // This request is served after the node has read the earlier connections.
        let mut connection = Connection::new(node.address).with_deadline(super::WAIT_TIMEOUT);
        connection
            .get_with_header("/livez", "x", &long)
            .await?
            .expect(200)?;
        Ok(())
    };
    node.run_watching_memory(testing).await?;
    let peak_mib = node.take_peak_mib();
    ensure!(peak_mib < 192, "the node has used {peak_mib} MiB");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes, and needs Docker"]
async fn at_full_size_node_survives_readers_of_1_000_large_claims() -> Result<()> {
    run_readers_on_each_route(SeedCounts {
        large_claims: 1_000,
        ..SeedCounts::MINIMAL
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes, and needs Docker"]
async fn at_full_size_node_survives_readers_of_200_000_claims() -> Result<()> {
    run_readers_on_each_route(SeedCounts {
        plain_claims: 200_000,
        ..SeedCounts::MINIMAL
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes, and needs Docker"]
async fn at_full_size_node_survives_readers_of_1_000_large_pool_edits() -> Result<()> {
    run_readers_on_each_route(SeedCounts {
        pool_edits: 1_000,
        ..SeedCounts::MINIMAL
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes, and needs Docker"]
async fn at_full_size_node_survives_readers_of_pool_with_65_000_claims() -> Result<()> {
    run_readers_on_each_route(SeedCounts {
        plain_claims: 65_000,
        ..SeedCounts::MINIMAL
    })
    .await
}

/// 500 slow and 50 fast readers on one route after another, and then on all together, in a cgroup of 256 MiB.
///
/// `IPAMD_TEST_ROUTES=watch,backup` selects routes by a part of their names.
async fn run_readers_on_each_route(fill: SeedCounts) -> Result<()> {
    let node = MemoryLimitedNode::in_container().await?;
    let testing = async {
        let mut routes = seed_and_check_routes(&node, fill).await?;
        let wanted = std::env::var("IPAMD_TEST_ROUTES").unwrap_or_default();
        for part in wanted.split(',') {
            ensure!(
                routes.iter().any(|route| route.name.contains(part)),
                "IPAMD_TEST_ROUTES: {part} selects no route"
            );
        }
        routes.retain(|route| wanted.split(',').any(|part| route.name.contains(part)));
        for route in &routes {
            let load = ReaderLoad::new(std::slice::from_ref(route), 500, 50);
            let stats = load.run(node.address, Duration::ZERO).await;
            let stats = stats.with_context(|| route.name.clone())?;
            print_uncaptured(&format!(
                "{:<28} {} MiB, {stats}",
                route.name,
                node.take_peak_mib()
            ));
        }
        let slow = 500_usize.div_ceil(routes.len());
        let stats = ReaderLoad::new(&routes, slow, 1)
            .run(node.address, Duration::from_secs(20))
            .await?;
        print_uncaptured(&format!(
            "{:<28} {} MiB, {stats}",
            "all",
            node.take_peak_mib()
        ));
        // Nothing stays charged.
        load::check_each_route_served_alone(node.address, &routes).await
    };
    node.run_watching_memory(testing).await
}

/// Fills the node, and checks that each route succeeds when it is alone.
async fn seed_and_check_routes(
    node: &MemoryLimitedNode,
    fill: SeedCounts,
) -> Result<Vec<RouteRequest>> {
    let began = Instant::now();
    let info = fill.seed_node(node.address).await.context("filling")?;
    let routes = routes::all_routes(node.address, &info).await?;
    ensure!(routes.len() > api::routes::operations().count());
    load::check_each_route_served_alone(node.address, &routes).await?;
    let (took, peak) = (began.elapsed(), node.take_peak_mib());
    print_uncaptured(&format!(
        "{fill:?}: {} routes alone, {peak} MiB, {took:.1?}",
        routes.len()
    ));
    Ok(routes)
}
