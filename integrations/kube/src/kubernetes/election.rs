//! Elects one replica with a Lease, as client-go does. kube-rs has no election.
//!
//! No clocks are compared: a replica takes over when it has seen the Lease unchanged for its whole duration, and the leader
//! stops before that.

use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use tokio::time::{Instant, sleep, timeout_at};

use super::client::KubernetesClient;

pub(crate) const LEASE_RENEWAL_INTERVAL: Duration = Duration::from_secs(2);
const LEASE_SECONDS: u8 = 15;
const RENEWAL_DEADLINE: Duration = Duration::from_secs(10);

pub(crate) struct Election<'a> {
    kubernetes: &'a KubernetesClient,
    name: &'a str,
    identity: String,
    /// The last `resourceVersion` of the Kubernetes Lease that this replica has seen, and when it first saw that
    /// version.
    observed: (Option<String>, Instant),
    /// When the last successful renewal began.
    renewed_at: Instant,
}

impl<'a> Election<'a> {
    pub(crate) fn new(kubernetes: &'a KubernetesClient, name: &'a str) -> Self {
        let host = std::env::var("HOSTNAME").unwrap_or_default();
        Self {
            kubernetes,
            name,
            identity: format!("{host}_{:016x}", rand::random::<u64>()),
            observed: (None, Instant::now()),
            renewed_at: Instant::now(),
        }
    }

    /// Acquires or renews the Lease. The error says why this replica is not the leader.
    pub(crate) async fn try_to_lead(&mut self) -> Result<()> {
        let started = Instant::now();
        let mut lease: Lease = self.kubernetes.get_or_new(self.name).await?;
        if lease.metadata.resource_version != self.observed.0 {
            self.observed = (lease.metadata.resource_version.clone(), Instant::now());
        }
        let holder = lease.spec.and_then(|it| it.holder_identity);
        if let Some(other) = holder.filter(|it| *it != self.identity) {
            let has_expired = self.observed.1.elapsed().as_secs() >= LEASE_SECONDS.into();
            ensure!(has_expired, "{other} is the leader");
        }
        lease.spec = Some(LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: Some(LEASE_SECONDS.into()),
            renew_time: Some(MicroTime(Timestamp::now())),
            ..LeaseSpec::default()
        });
        self.kubernetes.save(&lease).await?;
        self.renewed_at = started;
        Ok(())
    }

    /// Renews the Lease until this replica must stop, and returns the reason.
    pub(crate) async fn keep_leading(&mut self) -> anyhow::Error {
        loop {
            let deadline = self.renewed_at + RENEWAL_DEADLINE;
            let renewal = async {
                sleep(LEASE_RENEWAL_INTERVAL).await;
                self.try_to_lead().await
            };
            if timeout_at(deadline, renewal).await.is_err() {
                return anyhow!("Lease {} was not renewed in time", self.name);
            }
        }
    }
}
