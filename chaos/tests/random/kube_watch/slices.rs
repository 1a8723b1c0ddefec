//! Informers of `KubeSlice`'s kinds follow histories in which kubectl and other clients change the same few slices.

use anyhow::{Context, Result, ensure};
use api::kube::{slice_config, slice_ipam, worker_slice_config};
use cluster_tests::http::Connection;
use cluster_tests::quick_or_full;
use futures::future::try_join_all;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::histories::{check_informers, pick};
use super::informer::{Collection, Informer, METADATA, OBJECTS};
use super::server::TestServer;
use crate::commands::seed_range;

const SLICE_CONFIGS: &str =
    "/kube/a/apis/controller.kubeslice.io/v1alpha1/namespaces/kubeslice-a/sliceconfigs";
/// The names of their claims and of their `WorkerSliceConfig`s can collide.
const SLICES: [&str; 3] = ["s", "s-x", "s.x"];
const CLUSTERS: [&str; 4] = ["y", "x-y", "x.y", "z"];

#[tokio::test]
async fn watches_of_slices_add_up_to_their_lists() -> Result<()> {
    for seed in seed_range(quick_or_full(3, 40)) {
        let server = TestServer::start().await?;
        let checked = check_history(&server, seed).await;
        server.stop().await?;
        checked.with_context(|| format!("IPAM_SEED={seed}"))?;
    }
    Ok(())
}

async fn check_history(server: &TestServer, seed: u64) -> Result<()> {
    let random = &mut StdRng::seed_from_u64(seed);
    server.send("POST", "", json!({ "name": "a" })).await?;
    let (workers, configs) = (&worker_slice_config::KIND, &slice_config::KIND);
    let collections = [
        (workers, "limit=2", OBJECTS),
        (workers, "labelSelector=app=web", METADATA),
        (workers, "labelSelector=worker-cluster=y", OBJECTS),
        (workers, "fieldSelector=spec.sliceName=s", OBJECTS),
        (workers, "fieldSelector=metadata.name=s-x-y", OBJECTS),
        (configs, "limit=1", OBJECTS),
        (configs, "labelSelector=app=web", METADATA),
        (configs, "fieldSelector=metadata.name=s", OBJECTS),
        (&slice_ipam::KIND, "", OBJECTS),
    ];
    let starting = collections.map(|(kind, query, accept)| {
        Informer::start(server, Collection::new("a", kind, "", query, accept))
    });
    let mut informers = try_join_all(starting).await?;
    for step in 1..=150 {
        write_slice(server, random).await?;
        let (method, path, body) = random_other_change(random, server.revision());
        server.send(method, &format!("/a/{path}"), body).await?;
        if step % 15 == 0 {
            check_informers(server, &mut informers, random).await?;
        }
    }
    ensure!(informers[0].events.iter().any(|it| it["type"] == "ADDED"));
    Ok(())
}

/// A write either has exactly its effect, or none.
async fn write_slice(server: &TestServer, random: &mut StdRng) -> Result<()> {
    let (index, mut clusters) = (random.random_range(0..SLICES.len()), CLUSTERS);
    clusters.shuffle(random);
    let clusters = json!(clusters[..random.random_range(0..4)]);
    let (mut connection, own) = (
        Connection::new(server.address),
        format!("{SLICE_CONFIGS}/{}", SLICES[index]),
    );
    let current = connection.get(&own).await?;
    let (method, path, mut object) = match current.status {
        200 if random.random_ratio(1, 10) => return connection.delete(&own).await.map(drop),
        200 => ("PUT", own.as_str(), current.json()),
        _ => (
            "POST",
            SLICE_CONFIGS,
            json!({
                "apiVersion": slice_config::KIND.api_version(), "kind": "SliceConfig", "metadata": { "name": SLICES[index] },
                "spec": { "sliceIpamType": "Dynamic", "sliceSubnet": format!("10.{index}.0.0/22") },
            }),
        ),
    };
    object["spec"]["clusters"] = clusters.clone();
    if random.random_ratio(1, 4) {
        object["metadata"]["labels"] = json!({ "app": pick(random, &["web", "db"]) });
    }
    let revision = server.revision();
    let reply = connection.call(method, path, &object).await?;
    if reply.status < 300 {
        assert_eq!(reply.json()["spec"]["clusters"], clusters);
        assert_eq!(connection.get(&own).await?.json(), reply.json());
    } else {
        ensure!(
            reply.status != 500 && server.revision() == revision,
            "{reply:?}"
        );
    }
    Ok(())
}

fn random_other_change(random: &mut StdRng, revision: u64) -> (&'static str, String, Value) {
    let [slice, other] = [(); 2].map(|()| pick(random, &SLICES));
    let [cluster, next] = [(); 2].map(|()| pick(random, &CLUSTERS));
    let name = format!("{}{slice}.{cluster}", pick(random, &["", "", "n."]));
    let (pool, claim) = (format!("pools/{slice}"), format!("claims/{name}"));
    let post = |object: &str, action: &str, body| ("POST", format!("{object}/{action}"), body);
    match random.random_range(0..22) {
        0..4 => (
            "POST",
            "claims".into(),
            json!({ "name": name, "pool": slice, "owner": cluster }),
        ),
        4 => post(
            &claim,
            "handover",
            json!({ "owner": next, "generation": 0 }),
        ),
        5 => post(
            &claim,
            "rename",
            json!({ "name": format!("{slice}.{next}"), "generation": 0 }),
        ),
        6 => post(&claim, "move", json!({ "pool": other, "generation": 0 })),
        7 => post(
            &claim,
            "confirm",
            json!({ "owner": cluster, "generation": 0 }),
        ),
        8 => ("PATCH", claim, json!({ "labels": { "app": next } })),
        9 => (
            "PATCH",
            pool,
            json!({ "maxPrefixLength": pick(random, &[24, 24, 25]) }),
        ),
        10 => post(&pool, "rename", json!({ "name": other })),
        11 => post(&pool, "resize", json!({ "prefixLength": 21 })),
        15 => post(
            &pool,
            "split",
            json!({ "prefixLength": 23, "names": [other, "t"] }),
        ),
        16 => post("pools/t", "merge", json!({ "pools": [slice] })),
        12 => ("DELETE", format!("aliases/{slice}"), Value::Null),
        13 | 14 => (
            "DELETE",
            format!("{pool}?cascade=true&asOfRevision={revision}"),
            Value::Null,
        ),
        _ => ("DELETE", claim, Value::Null),
    }
}
