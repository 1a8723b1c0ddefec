//! Activates the newest state version once every member's binary supports it.
//!
//! All members are asked, including learners. If one is downgraded at that very moment, it stops at the activation entry, which it
//! cannot decode, instead of diverging from the others.

use std::sync::Arc;

use allocator::rules;
use futures::future::join_all;
use ipam_types::answer::Rejection;
use ipam_types::command::{Command, Envelope};
use tokio::time::Instant;

use super::{Consistency, ProposeError, ReadError, ReplicaInner, UpgradeError};
use crate::peers::probe_node_identity;

impl ReplicaInner {
    pub(super) async fn upgrade_state_version(
        &self,
        dry_run: bool,
        deadline: Instant,
    ) -> Result<u32, UpgradeError> {
        let ready = self
            .await_read_barrier(Consistency::Linearizable, deadline)
            .await;
        ready.map_err(|error| match error {
            ReadError::Stopping => UpgradeError::Stopping,
            _ => UpgradeError::NoLeader,
        })?;
        let before = self.applied.version();
        if before >= rules::NEWEST {
            return Ok(before);
        }
        self.require_members_support(rules::NEWEST).await?;
        if dry_run {
            return Ok(before);
        }
        for version in before + 1..=rules::NEWEST {
            self.activate_state_version(version, deadline).await?;
        }
        tracing::info!(before, now = rules::NEWEST, "a new state version is active");
        Ok(before)
    }

    /// Fails unless every other member answers, and runs a binary that supports the state version `version`.
    async fn require_members_support(&self, version: u32) -> Result<(), UpgradeError> {
        let members = Arc::clone(&self.consensus.status().members);
        let (net, local) = (self.peers.net().as_ref(), self.peers.local().as_ref());
        let me = self.local.node_id();
        let others = members.all.iter().filter(|(id, _)| **id != me);
        let answers = join_all(others.map(|(id, member)| async move {
            let welcome = probe_node_identity(net, local, *id, &member.peer_address)
                .await
                .ok();
            let info = welcome.map(|welcome| welcome.info);
            let info = info.filter(|info| info.instance == member.instance);
            (*id, info.map(|info| info.state_known))
        }))
        .await;
        let of = |wanted: fn(Option<u32>, u32) -> bool| -> Vec<u64> {
            let found = answers.iter().filter(|(_, known)| wanted(*known, version));
            found.map(|(id, _)| *id).collect()
        };
        let behind = of(|known, version| known.is_some_and(|known| known < version));
        if !behind.is_empty() {
            let known = answers.iter().filter_map(|(_, known)| *known);
            let known = known.filter(|known| *known < version).max();
            return Err(UpgradeError::NotKnown {
                nodes: behind,
                known: known.unwrap_or(rules::FIRST),
            });
        }
        let silent = of(|known, _| known.is_none());
        if silent.is_empty() {
            Ok(())
        } else {
            Err(UpgradeError::NotReachable { nodes: silent })
        }
    }

    async fn activate_state_version(
        &self,
        version: u32,
        deadline: Instant,
    ) -> Result<(), UpgradeError> {
        let envelope = Envelope::of_node(Command::ActivateVersion { version });
        let proposed = self.propose(envelope, deadline).await;
        let answer = proposed.map_err(|error| match error {
            ProposeError::OutcomeUnknown => UpgradeError::OutcomeUnknown,
            ProposeError::Stopping => UpgradeError::Stopping,
            _ => UpgradeError::NoLeader,
        })?;
        match answer.answer.result {
            // Treat this refusal as success: another request has activated the version meanwhile.
            Err(Rejection::VersionRefused { active, .. }) if active >= version => Ok(()),
            Err(_) => Err(UpgradeError::OutcomeUnknown),
            Ok(_) => Ok(()),
        }
    }
}
