//! An independent record of which simulated pod uses which address, and of which tokens were revoked.
//!
//! It is kept outside the cluster, so it can also check a cluster that was restored from a backup.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use ipam_types::prefix::Prefix;

/// Number of hosts.
pub(super) const POD_HOST_COUNT: usize = 3;
/// Number of pod names. Pod `n` runs on host `n % POD_HOST_COUNT`.
pub(super) const POD_COUNT: usize = 18;

/// The state of a pod name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum PodState {
    /// It needs an address.
    #[default]
    Pending,
    /// It uses an address.
    Running { address: Prefix, generation: u64 },
    /// It uses an address that the restored cluster has not confirmed yet.
    Unrecovered { address: Prefix },
    /// It has stopped, and the release is not acknowledged yet.
    Stopped { generation: u64 },
}

/// How far a recovery is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum DisasterRecoveryStage {
    /// The cluster was never restored.
    #[default]
    None,
    /// Hosts recover their addresses.
    Running,
    /// The operator has asked for its end.
    Ending,
    /// So many pods have started since it ended.
    Ended { started: u64 },
}

/// The hosts' own record of their pods and tokens.
#[derive(Debug, Clone, Default)]
pub(super) struct PodAndTokenLedger {
    /// Each pod and its number of state changes, which identifies stale responses.
    pub(super) pods: [(PodState, u64); POD_COUNT],
    pub(super) recovery: DisasterRecoveryStage,
    /// The id of the administrator's token, while access control is on.
    pub(super) admin: Option<u64>,
    /// The ids of each host's tokens, oldest first.
    pub(super) tokens: [Vec<u64>; POD_HOST_COUNT],
    /// By token: the revision of its revocation.
    revoked: BTreeMap<u64, u64>,
    /// By token: the highest revision at which a command with it was accepted.
    accepted: BTreeMap<u64, u64>,
}

impl PodState {
    pub(super) fn address(self) -> Option<Prefix> {
        match self {
            Self::Running { address, .. } | Self::Unrecovered { address } => Some(address),
            Self::Pending | Self::Stopped { .. } => None,
        }
    }
}

impl PodAndTokenLedger {
    /// Changes the state of a pod.
    ///
    /// # Errors
    /// Another pod uses the same address.
    pub(super) fn set_pod_state(&mut self, number: usize, pod: PodState) -> Result<()> {
        self.pods[number] = (pod, self.pods[number].1 + 1);
        let mut others = self.pods.iter().enumerate().filter(|(n, _)| *n != number);
        let other = pod
            .address()
            .and_then(|address| others.find(|(_, (other, _))| other.address() == Some(address)));
        ensure!(
            other.is_none(),
            "no address has two holders: pod {number} is {pod:?}, and so is {other:?}"
        );
        Ok(())
    }

    /// Records the loss of the cluster and its tokens. The pods keep running.
    pub(super) fn record_cluster_loss(&mut self) {
        for (pod, _) in &mut self.pods {
            if let Some(address) = pod.address() {
                *pod = PodState::Unrecovered { address };
            }
        }
        self.recovery = DisasterRecoveryStage::Running;
        self.admin = None;
        for token in self.tokens.iter().flatten() {
            self.revoked.insert(*token, 0);
        }
        self.accepted.clear();
    }

    pub(super) fn all_pods_recovered(&self) -> bool {
        let mut pods = self.pods.iter();
        pods.all(|(pod, _)| !matches!(pod, PodState::Unrecovered { .. }))
    }

    pub(super) fn is_token_revoked(&self, token: u64) -> bool {
        self.revoked.contains_key(&token)
    }

    /// A revocation was acknowledged.
    pub(super) fn record_token_revoked(&mut self, token: u64, revision: u64) -> Result<()> {
        self.revoked.insert(token, revision);
        self.check_no_use_after_revoke(token)
    }

    /// A command with this token was accepted.
    pub(super) fn record_token_accepted(&mut self, token: u64, revision: u64) -> Result<()> {
        let highest = self.accepted.entry(token).or_default();
        *highest = revision.max(*highest);
        self.check_no_use_after_revoke(token)
    }

    fn check_no_use_after_revoke(&self, token: u64) -> Result<()> {
        if let (Some(revoked), Some(accepted)) =
            (self.revoked.get(&token), self.accepted.get(&token))
        {
            ensure!(
                accepted < revoked,
                "a revoked token is refused: token {token} was revoked at revision {revoked} and accepted at {accepted}"
            );
        }
        Ok(())
    }
}
