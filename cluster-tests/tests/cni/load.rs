//! Concurrency tests: many simultaneous ADDs, and pod churn while ipamd nodes are killed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::requirements::print_uncaptured;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::harness::{SimulatedHost, call_ipam_cni, list_container_addresses, result_addresses};

/// Environment variable: the number of pods in the churn test.
const POD_COUNT_ENV_VAR: &str = "IPAM_CNI_PODS";
/// Environment variable: the random seed.
const SEED_ENV_VAR: &str = "IPAM_CNI_SEED";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_adds_get_distinct_addresses() -> Result<()> {
    let cluster = TestCluster::three_nodes().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    // The first ADDs race to create the pool.
    let config = host.config("podnet", &json!({ "subnet": "10.1.0.0/24" }));
    let began = Instant::now();
    let mut pods = JoinSet::new();
    for number in 0..100 {
        let config = config.clone();
        pods.spawn_blocking(move || {
            call_ipam_cni("ADD", &format!("c{number}"), &config)?.success()
        });
    }
    let mut allocated = BTreeSet::new();
    while let Some(answer) = pods.join_next().await {
        allocated.extend(result_addresses(&answer??));
    }
    print_uncaptured(&format!("100 ADDs at once took {:?}", began.elapsed()));
    ensure!(allocated.len() == 100, "{allocated:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pod_churn_during_node_kills_leaks_and_duplicates_no_address() -> Result<()> {
    let number = |name: &str, default: u64| -> Result<u64> {
        let stated = std::env::var(name).ok().map(|text| text.parse());
        Ok(stated.transpose()?.unwrap_or(default))
    };
    let (pods, seed) = (
        number(POD_COUNT_ENV_VAR, 120)?,
        number(SEED_ENV_VAR, rand::random())?,
    );
    ensure!(pods > 0, "{POD_COUNT_ENV_VAR} selects no pod");
    print_uncaptured(&format!("{POD_COUNT_ENV_VAR}={pods} {SEED_ENV_VAR}={seed}"));
    let mut cluster = TestCluster::three_nodes().await?;
    let hosts: Vec<SimulatedHost> = ["worker-1", "worker-2", "worker-3"]
        .iter()
        .map(|node| SimulatedHost::new(&cluster, node))
        .collect::<Result<_>>()?;
    let ranges = json!({ "ranges": [[{ "subnet": "10.1.0.0/26" }]] });
    let in_use = Arc::new(Mutex::new(BTreeMap::new()));
    let mut workers = JoinSet::new();
    for (index, host) in hosts.iter().enumerate() {
        let host = PodChurnWorker {
            name: format!("h{index}"),
            config: host.config("podnet", &ranges),
            in_use: Arc::clone(&in_use),
        };
        let random = StdRng::seed_from_u64(seed.wrapping_add(index as u64));
        workers.spawn_blocking(move || host.churn_pods(pods / 3, random));
    }
    let mut random = StdRng::seed_from_u64(seed);
    while !workers.is_empty() {
        let id = random.random_range(1..=3);
        cluster.kill(id)?;
        tokio::time::sleep(Duration::from_millis(random.random_range(50..400))).await;
        cluster.start(id)?;
        cluster.wait_all_ready().await?;
        while let Some(done) = workers.try_join_next() {
            done??;
        }
    }
    // Any call flushes the host's queued DELs.
    for host in &hosts {
        call_ipam_cni("DEL", "none", &host.config("podnet", &ranges))?.success()?;
    }
    let in_use = std::mem::take(&mut *in_use.lock().expect("the workers are done"));
    let mut expected: Vec<(String, String)> = in_use
        .into_iter()
        .map(|(address, container)| (container, address))
        .collect();
    expected.sort();
    let left = list_container_addresses(&mut cluster.connection(1), "default").await?;
    ensure!(left == expected, "{left:?}\nand not\n{expected:?}");
    Ok(())
}

/// A host on which pods come and go.
struct PodChurnWorker {
    name: String,
    config: Value,
    /// The addresses in use on all hosts, and whose they are.
    in_use: Arc<Mutex<BTreeMap<String, String>>>,
}

impl PodChurnWorker {
    fn churn_pods(&self, pods: u64, mut random: StdRng) -> Result<()> {
        let mut own: Vec<(String, String)> = Vec::new();
        for number in 0..pods {
            while own.len() > 12 || (!own.is_empty() && random.random_bool(0.4)) {
                let (container, address) = own.swap_remove(random.random_range(0..own.len()));
                self.in_use
                    .lock()
                    .expect("no worker panics")
                    .remove(&address);
                call_ipam_cni("DEL", &container, &self.config)?.success()?;
            }
            let container = format!("{}-{number}", self.name);
            let address = self.add(&container)?;
            let mut in_use = self.in_use.lock().expect("no worker panics");
            let before = in_use.insert(address.clone(), container.clone());
            ensure!(
                before.is_none(),
                "{address} is {container}'s and {before:?}'s"
            );
            own.push((container, address));
        }
        Ok(())
    }

    /// Retries ADD until it succeeds, as the kubelet does.
    fn add(&self, container: &str) -> Result<String> {
        loop {
            let outcome = call_ipam_cni("ADD", container, &self.config)?;
            if outcome.ok || outcome.document["code"] != 11 {
                let answer = outcome.success()?;
                let address = answer["ips"][0]["address"].as_str();
                return Ok(address.context("an address")?.to_owned());
            }
        }
    }
}
