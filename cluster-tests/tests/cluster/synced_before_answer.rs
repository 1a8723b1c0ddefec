//! Uses `strace` to verify that a write is synced to disk on a quorum of nodes before the client gets its response.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::requirements::{Requirement, print_uncaptured, require};
use cluster_tests::syscalls::{claim_response_sent_at, claim_synced_at, read_strace_files};
use cluster_tests::tenant::Tenant;
use cluster_tests::{STABLE_LEADER_FLAGS, TestCluster, wait};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tempfile::TempDir;

const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
const STRACE_SYSCALL_FILTER: &str =
    "trace=write,writev,pwrite64,pwritev,pwritev2,sendto,sendmsg,fsync,fdatasync";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs strace"]
async fn wal_is_synced_on_a_quorum_before_the_response() -> Result<()> {
    require(&[Requirement::Program("strace"), Requirement::Ptrace])?;
    let cluster = TestCluster::with_flags(STABLE_LEADER_FLAGS).await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/24"] });
    let tenant = Tenant::with_pool(&mut connection, "traced", &pool).await?;

    // Send the claim to the leader, and then to a follower, which forwards it.
    for via_leader in [true, false] {
        let folder = TempDir::new()?;
        let tracers: Vec<StraceProcess> = cluster
            .ids()
            .into_iter()
            .map(|id| StraceProcess::attach(&cluster, id, folder.path()))
            .collect::<Result<_>>()?;
        for tracer in &tracers {
            tracer.wait_until_attached().await?;
        }
        let (leader, term) = cluster.leader().await?;
        let target = cluster
            .ids()
            .into_iter()
            .find(|id| (*id == leader) == via_leader)
            .context("a node to ask")?;
        let name = format!("claim-of-{target}-under-trace");
        tenant
            .claim(
                &mut cluster.connection(target),
                &json!({ "name": name, "pool": "p" }),
            )
            .await?
            .expect(201)?;
        ensure!(
            cluster.leader().await? == (leader, term),
            "one leader throughout"
        );
        for tracer in tracers {
            tracer.detach().await?;
        }

        let calls_of = |id: u64| read_strace_files(folder.path(), &format!("node-{id}"));
        let answered = claim_response_sent_at(
            &calls_of(target)?,
            &cluster.address(target).to_string(),
            &name,
        )
        .context("the trace shows the answer")?;
        let mut durable = Vec::new();
        for id in cluster.ids() {
            let directory = cluster.data_dir(id).display().to_string();
            durable.push((id, claim_synced_at(&calls_of(id)?, &directory, &name)));
        }
        let in_time: Vec<u64> = durable
            .iter()
            .filter(|(_, at)| at.is_some_and(|at| at <= answered))
            .map(|(id, _)| *id)
            .collect();
        ensure!(
            in_time.contains(&leader),
            "the leader {leader} answered at {answered}, durable {durable:?}"
        );
        ensure!(
            in_time.len() >= 2,
            "no follower had synced before the response at {answered}: {durable:?}"
        );
        let margin = durable
            .iter()
            .filter_map(|(_, at)| at.and_then(|at| answered.checked_sub(at)))
            .min();
        print_uncaptured(&format!(
            "asked of node {target}, leader {leader}: durable on {in_time:?}, {margin:?} us before the answer"
        ));
    }
    Ok(())
}

/// An `strace` of all threads of one node; detached and ended when dropped.
struct StraceProcess {
    child: Child,
    log: std::path::PathBuf,
}

impl StraceProcess {
    fn attach(cluster: &TestCluster, id: u64, folder: &Path) -> Result<Self> {
        let process = cluster.process_id(id).context("a running node")?;
        let log = folder.join(format!("strace-{id}.log"));
        let child = Command::new("strace")
            .args([
                "-ff",
                "-ttt",
                "-T",
                "-yy",
                "-s",
                "1048576",
                "-e",
                STRACE_SYSCALL_FILTER,
                "-e",
                "signal=none",
            ])
            .args(["-p", &process.to_string(), "-o"])
            .arg(folder.join(format!("node-{id}")))
            .stdin(Stdio::null())
            .stderr(std::fs::File::create(&log)?)
            .spawn()?;
        Ok(Self { child, log })
    }

    async fn wait_until_attached(&self) -> Result<()> {
        wait::until("strace has attached", WAIT_TIMEOUT, || async {
            let log = std::fs::read_to_string(&self.log).unwrap_or_default();
            log.contains("attached").then_some(())
        })
        .await
    }

    async fn detach(mut self) -> Result<()> {
        kill_process(Pid::from_child(&self.child), Signal::INT)?;
        let child = std::cell::RefCell::new(&mut self.child);
        wait::until("strace has detached", WAIT_TIMEOUT, || async {
            child.borrow_mut().try_wait().ok().flatten()
        })
        .await?;
        Ok(())
    }
}

impl Drop for StraceProcess {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
