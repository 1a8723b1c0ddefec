//! Runs claims and releases from many concurrent test clients, which retry until they get a definite response.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::http::{Connection, Reply};
use crate::tenant::{Allocation, Tenant};

/// The deadline for one job, including retries. It is longer than any fault in a test.
const JOB_TIMEOUT: Duration = Duration::from_mins(1);
/// The pause before a retry.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// An operation of a client.
#[derive(Debug, Clone)]
pub enum ClientJob {
    /// Claims one address for a name.
    Claim(String),
    /// Releases a name's allocation.
    Release(String, Allocation),
}

/// The result of a job.
#[derive(Debug, Clone)]
pub enum JobResult {
    /// The claim has this allocation.
    Allocated(String, Allocation),
    /// The claim was released.
    Released(String),
    /// The pool had no free address for the claim.
    Exhausted(String),
}

/// The configuration of the clients.
#[derive(Debug, Clone)]
pub struct ClientLoad {
    /// The nodes, over which the clients are spread.
    pub addresses: Vec<SocketAddr>,
    /// How many clients, each with one connection.
    pub clients: usize,
    /// The tenant.
    pub tenant: Tenant,
    /// The pool to claim from.
    pub pool: String,
}

impl ClientLoad {
    /// Runs all jobs, retrying each until it has a definite result. An unexpected rejection is an error.
    pub async fn run_jobs(&self, jobs: &[ClientJob]) -> Result<Vec<JobResult>> {
        let mut clients = JoinSet::new();
        for number in 0..self.clients {
            let own: Vec<ClientJob> = jobs
                .iter()
                .skip(number)
                .step_by(self.clients)
                .cloned()
                .collect();
            let mut client = JobClient {
                load: self.clone(),
                node_index: number,
                connection: None,
            };
            clients.spawn(async move {
                let mut done = Vec::with_capacity(own.len());
                for job in own {
                    done.push(
                        client
                            .run_job_with_retries(&job)
                            .await
                            .with_context(|| format!("{job:?}"))?,
                    );
                }
                anyhow::Ok(done)
            });
        }
        let mut all = Vec::with_capacity(jobs.len());
        while let Some(client) = clients.join_next().await {
            all.extend(client??);
        }
        ensure!(all.len() == jobs.len(), "a job has no result");
        Ok(all)
    }
}

struct JobClient {
    load: ClientLoad,
    node_index: usize,
    connection: Option<Connection>,
}

impl JobClient {
    async fn run_job_with_retries(&mut self, job: &ClientJob) -> Result<JobResult> {
        let deadline = Instant::now() + JOB_TIMEOUT;
        loop {
            match self.send_job_once(job).await {
                Ok(reply) if [429, 503, 504].contains(&reply.status) => sleep(RETRY_DELAY).await,
                Ok(reply) => return job_result_from_reply(job, &reply),
                Err(_) => {
                    // The node may be down, so retry on the next one.
                    self.node_index += 1;
                    self.connection = None;
                    sleep(RETRY_DELAY).await;
                }
            }
            if Instant::now() >= deadline {
                bail!("no definite answer within {JOB_TIMEOUT:?}");
            }
        }
    }

    async fn send_job_once(&mut self, job: &ClientJob) -> Result<Reply> {
        let address = self.load.addresses[self.node_index % self.load.addresses.len()];
        let connection = self
            .connection
            .get_or_insert_with(|| Connection::new(address));
        match job {
            ClientJob::Claim(name) => {
                let claim = json!({ "name": name, "pool": self.load.pool, "prefixLength": 32 });
                self.load.tenant.claim(connection, &claim).await
            }
            ClientJob::Release(name, held) => {
                self.load
                    .tenant
                    .release(connection, name, held.generation)
                    .await
            }
        }
    }
}

fn job_result_from_reply(job: &ClientJob, reply: &Reply) -> Result<JobResult> {
    match (job, reply.status) {
        (ClientJob::Claim(name), 200 | 201) => Ok(JobResult::Allocated(
            name.clone(),
            Allocation::from_claim(&reply.json())?,
        )),
        (ClientJob::Claim(name), 507) => Ok(JobResult::Exhausted(name.clone())),
        (ClientJob::Release(name, _), 200) => Ok(JobResult::Released(name.clone())),
        (_, status) => bail!("{status}: {}", String::from_utf8_lossy(&reply.body)),
    }
}
