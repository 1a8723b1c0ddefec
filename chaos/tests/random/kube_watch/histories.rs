//! Informers of Milo's kinds and of `SliceIpam` follow random histories. `IPAM_HISTORIES` sets their number, and `IPAM_SEED` the first seed.

use anyhow::{Context, Result, ensure};
use api::kube::{ip_allocation, ip_claim, ip_class, ip_pool, slice_ipam};
use chaos::fuzz::commands::{self, GUEST_TENANT, OWNER_TENANT};
use cluster_tests::quick_or_full;
use futures::future::try_join_all;
use ipam_types::command::Command;
use ipam_types::prefix::Family;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::informer::{Collection, Informer, METADATA, OBJECTS, object_key};
use super::server::TestServer;
use crate::commands::seed_range;

const STEPS_PER_HISTORY: usize = 200;

#[tokio::test]
async fn a_watch_adds_up_to_the_list_in_random_histories() -> Result<()> {
    let mut unseen = vec![
        "/p0",
        "/k0",
        "kubeslice-a/s",
        "default/team.n",
        "team/n",
        "team/alloc-",
    ];
    for seed in seed_range(quick_or_full(2, 20)) {
        let server = TestServer::start().await?;
        let checked = check_history(&server, seed).await;
        server.stop().await?;
        let informers = checked.with_context(|| format!("IPAM_SEED={seed}"))?;
        for event in informers.iter().flat_map(|it| &it.events) {
            unseen.retain(|prefix| !object_key(&event["object"]).starts_with(prefix));
        }
    }
    ensure!(unseen.is_empty(), "no history has objects like {unseen:?}");
    Ok(())
}

async fn check_history(server: &TestServer, seed: u64) -> Result<Vec<Informer>> {
    let mut random = StdRng::seed_from_u64(seed);
    for tenant in [OWNER_TENANT, GUEST_TENANT] {
        server.send("POST", "", json!({ "name": tenant })).await?;
    }
    let collections = random_collections(&mut random).into_iter();
    let mut informers = try_join_all(collections.map(|it| Informer::start(server, it))).await?;
    let family = pick(&mut random, &[Family::IPv4, Family::IPv4, Family::IPv6]);
    for command in commands::setup_commands(family) {
        server.apply(command).await?;
    }
    for _ in 0..STEPS_PER_HISTORY {
        let applied = server.replica.applied();
        let command = applied.read(|state| commands::random_command(&mut random, family, state));
        if let Some(command) = command.filter(|it| !ends_watches(it)) {
            server.apply(command).await?;
        }
        let (method, path, body) = random_kubernetes_change(&mut random);
        server
            .send(method, &format!("/{OWNER_TENANT}/{path}"), body)
            .await?;
        if random.random_ratio(1, 40) {
            server.apply(Command::ClockAdvance { ms: 20_000 }).await?;
            server.apply(Command::Expire { holds_max: 64 }).await?;
        }
        if random.random_ratio(1, 30) {
            check_informers(server, &mut informers, &mut random).await?;
        }
    }
    check_informers(server, &mut informers, &mut random).await?;
    Ok(informers)
}

fn ends_watches(command: &Command) -> bool {
    matches!(
        command,
        Command::AccessBegin { .. }
            | Command::AccessRecover { .. }
            | Command::TenantDelete { .. }
            | Command::TimeCorrect
    )
}

/// Checks each informer, a copy that resumes after a random event, and a copy of that one which is cut off while it catches up.
pub(super) async fn check_informers(
    server: &TestServer,
    informers: &mut [Informer],
    random: &mut StdRng,
) -> Result<()> {
    let checks = informers.iter_mut().map(|live| {
        let mut random = StdRng::from_rng(random);
        async move {
            live.check(server).await.context("live")?;
            let mut late = live.cut_off_after(random.random_range(0..=live.events.len()))?;
            late.check(server).await.context("resumed")?;
            let mut later = late.cut_off_after(random.random_range(0..=late.events.len()))?;
            later.check(server).await.context("resumed twice")?;
            // A server that always answered 410 would pass the other checks.
            let Collection { path, accept } = &live.collection;
            let may_relist = path.contains("workersliceconfigs")
                || path.contains("/namespaces/default/")
                || (path.contains("ippools") && *accept == METADATA);
            ensure!(
                live.relist_count == 0 && (may_relist || late.relist_count == 0),
                "{path} had to list again"
            );
            Ok(())
        }
    });
    try_join_all(checks).await.map(drop)
}

/// For each kind: all objects of each tenant, all metadata, and two random selections.
fn random_collections(random: &mut StdRng) -> Vec<Collection> {
    let of_claims = ["", "default", "team"];
    let by_name = format!("metadata.name={}", ip_allocation::name("team", "n0"));
    let kinds = [
        (
            &ip_pool::KIND,
            [""; 3],
            [
                "status.phase=Ready",
                "spec.parentPoolRef.name!=p0",
                "metadata.name=p0",
            ],
        ),
        (
            &ip_claim::KIND,
            of_claims,
            [
                "status.poolRef.name=p0",
                "spec.poolRef.name!=s0",
                "metadata.name=n0",
            ],
        ),
        (
            &ip_allocation::KIND,
            of_claims,
            ["spec.poolRef.name=s0", "spec.claimRef.name=", &by_name],
        ),
        (
            &ip_class::KIND,
            [""; 3],
            ["metadata.name=k0", "metadata.name!=k0", "metadata.name=k2"],
        ),
        (
            &slice_ipam::KIND,
            ["", "kubeslice-a", "team"],
            [
                "spec.sliceName=s0",
                "spec.sliceName!=s0",
                "metadata.name=s1",
            ],
        ),
    ];
    let mut collections = Vec::new();
    for (kind, namespaces, fields) in kinds {
        collections.extend([
            Collection::new(OWNER_TENANT, kind, "", "limit=7", OBJECTS),
            Collection::new(OWNER_TENANT, kind, "", "", METADATA),
            Collection::new(GUEST_TENANT, kind, "", "", OBJECTS),
        ]);
        for accept in [OBJECTS, METADATA] {
            let labels = pick(random, &["", "", "app=web", "!app"]);
            let field = pick(random, &fields);
            let query = format!(
                "labelSelector={labels}&fieldSelector={}",
                pick(random, &[field, ""])
            );
            collections.push(Collection::new(
                OWNER_TENANT,
                kind,
                pick(random, &namespaces),
                &query,
                accept,
            ));
        }
    }
    collections
}

/// A request that matters to Kubernetes, and that the generator draws rarely or never: slices, namespaces, edits of labels, and
/// a few names that are used again and again.
fn random_kubernetes_change(random: &mut StdRng) -> (&'static str, String, Value) {
    let [pool, other] = [(); 2].map(|()| pick(random, &["s0", "s1", "s2"]));
    let claim = pick(random, &["team.n0", "team.n1"]);
    let labels = json!({ "app": pick(random, &[Some("web"), Some("db"), None]) });
    let namespace = json!({ "ipamd/namespace": pick(random, &[Some("team"), None]) });
    let mut new_claim =
        json!({ "name": claim, "pool": pool, "owner": pick(random, &[Some("o"), None]) });
    if random.random() {
        new_claim["annotations"] = json!({ "ipamd/namespace": "team" });
    }
    match random.random_range(0..24) {
        0..3 => {
            let slice = json!({
                "name": pool, "cidrs": [format!("172.16.{}.0/24", random.random::<u8>())],
                "minPrefixLength": 28, "maxPrefixLength": 28, "defaultPrefixLength": 28,
                "graceSeconds": pick(random, &[0, 30, 30]), "reclaimPolicy": pick(random, &["Delete", "Delete", "Retain"]),
            });
            ("POST", "pools".into(), slice)
        }
        3 => (
            "PATCH",
            format!("pools/{pool}"),
            json!({ "labels": labels, "maxPrefixLength": pick(random, &[28, 29]) }),
        ),
        4 => (
            "POST",
            format!("pools/{pool}/rename"),
            json!({ "name": other }),
        ),
        5 => ("DELETE", format!("aliases/{pool}"), Value::Null),
        6 => ("DELETE", format!("pools/{pool}"), Value::Null),
        7 => ("PATCH", "classes/k0".into(), json!({ "labels": labels })),
        8 | 9 => (
            "PATCH",
            format!("claims/{claim}"),
            json!({ "labels": labels }),
        ),
        10 | 11 => (
            "PATCH",
            format!("claims/{claim}"),
            json!({ "annotations": namespace }),
        ),
        12 | 13 => (
            "POST",
            format!("claims/{claim}/move"),
            json!({ "pool": pool, "generation": 0 }),
        ),
        14 => {
            let operations =
                json!([{ "releaseClaim": { "name": claim } }, { "createClaim": new_claim }]);
            (
                "POST",
                "batch".into(),
                json!({ "atomic": true, "operations": operations }),
            )
        }
        15..19 => ("DELETE", format!("claims/{claim}"), Value::Null),
        _ => ("POST", "claims".into(), new_claim),
    }
}

pub(super) fn pick<T: Copy>(random: &mut StdRng, items: &[T]) -> T {
    items[random.random_range(0..items.len())]
}
