//! Concurrency tests: many simultaneous ADDs, and pod churn while ipamd nodes are killed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::requirements::say;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::harness::{Host, addresses, held, ipam};

/// Environment variable: the number of pods in the churn test.
const PODS: &str = "IPAM_CNI_PODS";
/// Environment variable: the random seed.
const SEED: &str = "IPAM_CNI_SEED";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hundred_pods_at_once_get_a_hundred_addresses() -> Result<()> {
    let cluster = TestCluster::three().await?;
    let host = Host::new(&cluster, "worker-1")?;
    // The first ADDs race to create the pool.
    let config = host.config("podnet", &json!({ "subnet": "10.1.0.0/24" }));
    let began = Instant::now();
    let mut pods = JoinSet::new();
    for number in 0..100 {
        let config = config.clone();
        pods.spawn_blocking(move || ipam("ADD", &format!("c{number}"), &config)?.success());
    }
    let mut given = BTreeSet::new();
    while let Some(answer) = pods.join_next().await {
        given.extend(addresses(&answer??));
    }
    say(&format!("100 ADDs at once took {:?}", began.elapsed()));
    ensure!(given.len() == 100, "{given:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_come_and_go_on_three_hosts_while_nodes_die() -> Result<()> {
    let number = |name: &str, default: u64| -> Result<u64> {
        let stated = std::env::var(name).ok().map(|text| text.parse());
        Ok(stated.transpose()?.unwrap_or(default))
    };
    let (pods, seed) = (number(PODS, 120)?, number(SEED, rand::random())?);
    say(&format!("{PODS}={pods} {SEED}={seed}"));
    let mut cluster = TestCluster::three().await?;
    let hosts: Vec<Host> = ["worker-1", "worker-2", "worker-3"]
        .iter()
        .map(|node| Host::new(&cluster, node))
        .collect::<Result<_>>()?;
    let ranges = json!({ "ranges": [[{ "subnet": "10.1.0.0/26" }]] });
    let in_use = Arc::new(Mutex::new(BTreeMap::new()));
    let mut workers = JoinSet::new();
    for (index, host) in hosts.iter().enumerate() {
        let host = Worker {
            name: format!("h{index}"),
            config: host.config("podnet", &ranges),
            in_use: Arc::clone(&in_use),
        };
        let random = StdRng::seed_from_u64(seed.wrapping_add(index as u64));
        workers.spawn_blocking(move || host.work(pods / 3, random));
    }
    let mut random = StdRng::seed_from_u64(seed);
    while !workers.is_empty() {
        let id = random.random_range(1..=3);
        cluster.kill(id)?;
        tokio::time::sleep(Duration::from_millis(random.random_range(50..400))).await;
        cluster.start(id)?;
        cluster.ready_all().await?;
        while let Some(done) = workers.try_join_next() {
            done??;
        }
    }
    // Any call flushes the host's queued DELs.
    for host in &hosts {
        ipam("DEL", "none", &host.config("podnet", &ranges))?.success()?;
    }
    let in_use = std::mem::take(&mut *in_use.lock().expect("the workers are done"));
    let mut expected: Vec<(String, String)> = in_use
        .into_iter()
        .map(|(address, container)| (container, address))
        .collect();
    expected.sort();
    let left = held(&mut cluster.connection(1), "default").await?;
    ensure!(left == expected, "{left:?}\nand not\n{expected:?}");
    Ok(())
}

/// A host on which pods come and go.
struct Worker {
    name: String,
    config: Value,
    /// The addresses in use on all hosts, and whose they are.
    in_use: Arc<Mutex<BTreeMap<String, String>>>,
}

impl Worker {
    fn work(&self, pods: u64, mut random: StdRng) -> Result<()> {
        let mut own: Vec<(String, String)> = Vec::new();
        for number in 0..pods {
            while own.len() > 12 || (!own.is_empty() && random.random_bool(0.4)) {
                let (container, address) = own.swap_remove(random.random_range(0..own.len()));
                self.in_use
                    .lock()
                    .expect("no worker panics")
                    .remove(&address);
                ipam("DEL", &container, &self.config)?.success()?;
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
            let outcome = ipam("ADD", container, &self.config)?;
            if outcome.ok || outcome.document["code"] != 11 {
                let answer = outcome.success()?;
                let address = answer["ips"][0]["address"].as_str();
                return Ok(address.context("an address")?.to_owned());
            }
        }
    }
}
