//! Tests that valid requests with the largest values stop no node, and that a cluster which 0.7.0 stopped that way
//! starts again.

use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::http::{Connection, Reply};
use cluster_tests::released::ReleasedBinaries;
use cluster_tests::tenant::Tenant;
use serde_json::{Value, json};

use super::fixture::{Backups, WAIT_TIMEOUT, claim, create_tenant, wait_for_mark};
use super::{download_backup, ipamd_ok, path_as_str};

/// A large write takes a node long, and must not start an election.
const PATIENT_FLAGS: [&str; 4] = ["--profile", "slow-disk", "--request-timeout-ms", "30000"];

/// A way to fill a page of the state with more than 16 MiB, if nothing limits the size of a record.
#[derive(Debug, Clone, Copy)]
enum Greed {
    Reports,
    Renames,
}

impl Greed {
    /// The paths and bodies of the requests, in the tenant `greedy`.
    fn requests(self) -> Vec<(String, Value)> {
        let long_names = |count| {
            (0..count)
                .map(|it| format!("{it:x>245}"))
                .collect::<Vec<_>>()
        };
        let report = |host| {
            let body = json!({
                "node": format!("host-{host}"), "restoreRevision": 0, "recovered": 1,
                "details": { "otherHostIds": long_names(256) },
            });
            ("recovery/reports".to_owned(), body)
        };
        let rename = |it| {
            (
                format!("pools/p{it}/rename"),
                json!({ "name": format!("p{}", it + 1) }),
            )
        };
        let pool =
            json!({ "name": "p0", "cidrs": ["10.0.0.0/24"], "sharedWith": long_names(1_000) });
        match self {
            Self::Reports => (0..290).map(report).collect(),
            Self::Renames => std::iter::once(("pools".to_owned(), pool))
                .chain((0..16).map(rename))
                .collect(),
        }
    }

    /// Sends the requests until one fails. Returns that response; `None` if all succeed or the node is gone.
    async fn send(self, connection: &mut Connection) -> Option<Reply> {
        for (path, body) in self.requests() {
            let path = format!("/v1/tenants/greedy/{path}");
            let reply = connection.post(&path, &body).await.ok()?;
            if reply.status >= 300 {
                return Some(reply);
            }
        }
        None
    }
}

fn patient_connection(cluster: &TestCluster, id: u64) -> Connection {
    cluster.connection(id).with_deadline(Duration::from_mins(1))
}

/// Reads the large records through the API.
async fn read_large_records(connection: &mut Connection) -> Result<()> {
    for path in ["recovery", "pools"] {
        let path = format!("/v1/tenants/greedy/{path}?consistency=linearizable");
        connection.get(&path).await?.expect(200)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn largest_reports_and_renames_are_refused_and_the_nodes_go_on() -> Result<()> {
    let mut cluster = TestCluster::unstarted(3, &PATIENT_FLAGS, None)?
        .start_and_wait()
        .await?;
    let tenant = create_tenant(&cluster).await?;
    let mut follower = patient_connection(&cluster, cluster.follower().await?);
    Tenant::create(&mut follower, "greedy").await?;
    for greed in [Greed::Reports, Greed::Renames] {
        let refused = greed.send(&mut follower).await;
        let problem = refused.map(|it| it.expect(409)).transpose()?;
        let problem = problem.unwrap_or_default();
        ensure!(
            problem["code"] == "too_many" && problem["what"] == "recordBytes",
            "{greed:?}: {problem}"
        );
    }
    read_large_records(&mut follower).await?;
    claim(&cluster, &tenant, "a").await?;
    // A node writes a checkpoint when it stops.
    for id in cluster.ids() {
        cluster.stop(id).await?;
        cluster.start(id)?;
        cluster.wait_ready(id).await?;
    }
    claim(&cluster, &tenant, "b").await?;
    cluster.require_same_digest().await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of 0.7.0 (.ci/released 0.7.0)"]
async fn node_that_0_7_0_stopped_with_large_reports_starts_and_is_backed_up() -> Result<()> {
    check_node_stopped_by(Greed::Reports).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of 0.7.0 (.ci/released 0.7.0)"]
async fn node_that_0_7_0_stopped_with_renames_starts_and_is_backed_up() -> Result<()> {
    check_node_stopped_by(Greed::Renames).await
}

async fn check_node_stopped_by(greed: Greed) -> Result<()> {
    let mut cluster = TestCluster::unstarted(1, &PATIENT_FLAGS, None)?;
    cluster.set_binary(1, Some(ReleasedBinaries::find()?.ipamd()));
    let mut cluster = cluster.start_and_wait().await?;
    let tenant = create_tenant(&cluster).await?;
    claim(&cluster, &tenant, "a").await?;
    let before = tenant.claims(&mut cluster.connection(1)).await?;
    Tenant::create(&mut cluster.connection(1), "greedy").await?;
    greed.send(&mut patient_connection(&cluster, 1)).await;
    // The node exits at its next checkpoint, and again after a restart.
    for restarts in [true, false] {
        let exited = cluster.take_process(1)?.wait_for_exit(WAIT_TIMEOUT).await?;
        ensure!(!exited.success(), "{exited}");
        ensure!(
            cluster
                .node_output(1)
                .contains("at most 16777216 are allowed")
        );
        if restarts {
            cluster.start(1)?;
        }
    }

    cluster.set_binary(1, None);
    cluster.start(1)?;
    cluster.wait_ready_within(1, WAIT_TIMEOUT).await?;
    let mut connection = patient_connection(&cluster, 1);
    ensure!(tenant.claims(&mut connection).await? == before);
    read_large_records(&mut connection).await?;
    let backups = Backups::new()?;
    let (downloaded, copied) = (backups.path("downloaded"), backups.path("copied"));
    download_backup(&mut connection, downloaded.as_ref()).await?;
    ipamd_ok(&["verify", "--from", &downloaded])?;
    let follower = backups.follow(&cluster, &[])?;
    claim(&cluster, &tenant, "b").await?;
    wait_for_mark(&cluster).await?;
    drop(follower);
    let after = tenant.claims(&mut connection).await?;
    cluster.stop(1).await?;
    let directory = path_as_str(cluster.data_dir(1))?;
    ipamd_ok(&["verify", "--data-dir", directory])?;
    ipamd_ok(&["backup", "--data-dir", directory, "--to", &copied])?;

    // The other two nodes get the restored state as a snapshot.
    let mut restored = TestCluster::unstarted(3, &PATIENT_FLAGS, None)?;
    let target = path_as_str(restored.data_dir(1))?;
    ipamd_ok(&["restore", "--from", &backups.dir, "--data-dir", target])?;
    restored.start_all()?;
    for id in restored.ids() {
        restored.wait_ready_within(id, WAIT_TIMEOUT).await?;
        ensure!(
            tenant
                .claims(&mut patient_connection(&restored, id))
                .await?
                == after
        );
    }
    Ok(())
}
