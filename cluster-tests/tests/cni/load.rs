//! Concurrency tests: many simultaneous ADDs, and pod churn while ipamd nodes are killed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::requirements::print_uncaptured;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::harness::{
    SimulatedHost, by_rack, call_ipam_cni, list_container_addresses, put_in_rack, rack_pool,
    result_addresses, tenant_with_pools,
};

/// Environment variable: the number of pods in the churn test.
const POD_COUNT_ENV_VAR: &str = "IPAM_CNI_PODS";
/// Environment variable: the random seed.
const SEED_ENV_VAR: &str = "IPAM_CNI_SEED";
/// The racks of the churn test. A rack's name is the second byte of its addresses.
const RACKS: [&str; 2] = ["2", "3"];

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
    let pools = RACKS.map(|rack| rack_pool(rack, rack, &format!("10.{rack}.0.0/26")));
    tenant_with_pools(&mut cluster.connection(1), &pools).await?;
    let ranges = json!({ "ranges": [[{ "subnet": "10.1.0.0/26" }]] });
    let mut hosts = Vec::new();
    let in_use = Arc::new(Mutex::new(BTreeMap::new()));
    let mut workers = JoinSet::new();
    for (index, ipam) in [&ranges, &ranges, &ranges, &by_rack(), &by_rack()]
        .into_iter()
        .enumerate()
    {
        let host = Arc::new(SimulatedHost::new(&cluster, &format!("worker-{index}"))?);
        let config = host.config("podnet", ipam);
        hosts.push((Arc::clone(&host), config.clone()));
        let worker = PodChurnWorker {
            name: format!("h{index}"),
            host,
            config,
            in_use: Arc::clone(&in_use),
        };
        let random = StdRng::seed_from_u64(seed.wrapping_add(index as u64));
        workers.spawn_blocking(move || worker.churn_pods(pods.div_ceil(5), random));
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
    for (_, config) in &hosts {
        call_ipam_cni("DEL", "none", config)?.success()?;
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

/// A host on which pods come and go. It moves between the racks, which matters if its configuration has `nodeLabels`.
struct PodChurnWorker {
    name: String,
    host: Arc<SimulatedHost>,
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
            let rack = RACKS[random.random_range(0..RACKS.len())];
            put_in_rack(&self.host, rack)?;
            let address = self.add(&container)?;
            let follows_rack = self.config["ipam"]["nodeLabels"].is_array();
            ensure!(
                !follows_rack || address.starts_with(&format!("10.{rack}.")),
                "{container} has {address} in rack {rack}"
            );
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
