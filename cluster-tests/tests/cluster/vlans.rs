//! VLAN IDs stay unique through a leader's death, and the labels and parameters of 0.5.0 show as VLANs.

mod commands;
mod files;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::http::Connection;
use cluster_tests::released::ReleasedData;
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, wait};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::sync::mpsc::channel;
use tokio::task::JoinSet;

use crate::released_data::start_cluster_from_data;

const CLIENTS: usize = 64;
const REQUESTS_PER_CLIENT: usize = 6;
/// Each client's request with this number asks for a block that is taken, while IDs are still free.
const BLOCKED_REQUEST: usize = 1;
const POOLS: &str = "/v1/tenants/t/pools";

/// Sends a request to one node after the other, until one decides it. Returns the pool or the problem, and the number of retries.
async fn create_with_retries(
    nodes: &[SocketAddr],
    first: usize,
    request: &Value,
) -> Result<(Value, usize)> {
    let attempts = AtomicUsize::new(0);
    let attempt = || async {
        let retries = attempts.fetch_add(1, Ordering::Relaxed);
        let mut node = Connection::new(nodes[(first + retries) % nodes.len()]);
        let reply = node.post(POOLS, request).await.ok()?;
        (![429, 503, 504].contains(&reply.status)).then(|| (reply.json(), retries))
    };
    wait::until("a decision", Duration::from_secs(90), attempt).await
}

/// The name of a pool, with its VLAN and its block.
fn subnet_of(pool: &Value) -> (String, (Option<u64>, String)) {
    let block = pool["status"]["allocatedCIDRs"].to_string();
    (pool["name"].to_string(), (pool["vlan"].as_u64(), block))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_get_distinct_vlans_through_a_leaders_death() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let site = json!({ "name": "site", "cidrs": ["10.0.0.0/14"], "vlanDomain": "site", "vlanRanges": ["100-349"] });
    let tenant = Tenant::with_pool(&mut cluster.connection(1), "t", &site).await?;
    let blocker = json!({ "name": "blocker", "pool": "site", "cidr": "10.0.0.0/24" });
    tenant
        .claim(&mut cluster.connection(1), &blocker)
        .await?
        .expect(201)?;

    // The clients wait for the reader, so most requests are still to come when the leader dies.
    let ((sender, mut answers), mut clients) = (channel(1), JoinSet::new());
    for client in 0..CLIENTS {
        let (nodes, sender) = (cluster.addresses(), sender.clone());
        clients.spawn(async move {
            for number in 0..REQUESTS_PER_CLIENT {
                let mut request = json!({ "name": format!("net-{client}-{number}"), "parent": "site", "vlan": "next" });
                if number == BLOCKED_REQUEST {
                    request["cidr"] = "10.0.0.0/24".into();
                } else {
                    request["prefixLength"] = 24.into();
                }
                let answer = create_with_retries(&nodes, client, &request).await;
                sender.send(answer).await.ok();
            }
        });
    }
    drop(sender);
    let (leader, _) = cluster.leader().await?;
    let (mut created, mut refused, mut retries) = (BTreeMap::new(), BTreeMap::new(), 0);
    while let Some(answer) = answers.recv().await {
        let (body, repeats) = answer?;
        retries += repeats;
        if let Some(code) = body["code"].as_str() {
            *refused.entry(code.to_owned()).or_insert(0) += 1;
            continue;
        }
        created.extend([subnet_of(&body)]);
        if created.len() == CLIENTS + 16 {
            cluster.kill(leader)?;
        }
    }
    ensure!(retries > 0, "the clients noticed the leader's death");
    let codes: Vec<&String> = refused.keys().collect();
    assert_eq!(codes, ["address_taken", "vlans_exhausted"]);
    assert_eq!(
        refused.values().sum::<usize>(),
        CLIENTS * REQUESTS_PER_CLIENT - 250
    );
    // An ID that a refused request had kept would be missing here.
    let ids: BTreeSet<u64> = created.values().filter_map(|(id, _)| *id).collect();
    assert_eq!((created.len(), ids), (250, (100..350).collect()));

    cluster.start(leader)?;
    cluster.wait_all_ready().await?;
    for id in cluster.ids() {
        let path = format!("{POOLS}?parent=site&limit=1000&consistency=linearizable");
        let list = cluster.connection(id).get(&path).await?.expect(200)?;
        let listed = list["items"].as_array().context("items")?;
        assert_eq!(
            listed.iter().map(subnet_of).collect::<BTreeMap<_, _>>(),
            created
        );
        let site = tenant.pool(&mut cluster.connection(id), "site").await?;
        let free = site["status"]["capacity"]["available"].to_string();
        assert_eq!(free.trim_matches('"'), ((1024 - 251) * 256).to_string());
    }
    cluster.require_same_digest().await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn labels_and_parameters_of_0_5_0_show_as_vlans() -> Result<()> {
    let (data, home) = (
        ReleasedData("0.5.0"),
        TempDir::with_prefix("ipam-released-")?,
    );
    data.unpack("one", home.path())?;
    let cluster = start_cluster_from_data(1, home.path()).await?;
    let tokens: Value = data.json("tokens.json")?;
    let token = tokens["admin"].as_str().context("a token")?;
    let call = async |method: &str, path: &str, body: Value| {
        let path = format!("/v1/tenants/ranges/{path}");
        cluster
            .connection(1)
            .with_token(token)
            .call(method, &path, &body)
            .await
    };
    let selected = async |id: u16| {
        let list = call(
            "GET",
            &format!("pools?labelSelector=vlan%3D{id}"),
            Value::Null,
        )
        .await?
        .expect(200)?;
        let pools = list["items"].as_array().context("items")?;
        anyhow::Ok(
            pools
                .iter()
                .map(|it| it["name"].clone())
                .collect::<Vec<_>>(),
        )
    };
    let check = async || {
        for (path, id) in [
            ("pools/lan", 20),
            ("pools/voice", 30),
            ("claims/managed", 30),
        ] {
            let shown = call("GET", path, Value::Null).await?.expect(200)?;
            ensure!(
                shown["status"]["vlan"] == id && shown["vlan"].is_null(),
                "{shown}"
            );
        }
        assert_eq!(selected(20).await?, ["lan"]);
        Ok(())
    };
    check().await?;
    let upgrade = || async {
        let mut admin = cluster.connection(1).with_token(token);
        let reply = admin.post("/v1/cluster/upgrade", &json!({})).await;
        reply.ok().filter(|reply| reply.status != 409)
    };
    wait::until("the upgrade", Duration::from_secs(30), upgrade)
        .await?
        .expect(200)?;
    check().await?;

    call("PATCH", "pools/lan", json!({ "vlan": 21 }))
        .await?
        .expect(200)?;
    ensure!(selected(20).await?.is_empty());
    assert_eq!(selected(21).await?, ["lan"]);
    let claim = json!({ "name": "by-label", "poolSelector": { "matchLabels": { "vlan": "21" } } });
    let claim = call("POST", "claims", claim).await?.expect(201)?;
    assert_eq!(claim["status"]["vlan"], 21);
    Ok(())
}
