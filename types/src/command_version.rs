//! The state version that each command needs.

use crate::command::{ClaimSpec, Command, Conditional, Gateway, Operation, PoolSource, PoolSpec};
use crate::edit::{ClaimChange, ClaimEdit, PoolChange};
use crate::manager::Manager;
use crate::versioned::FIRST;

#[deny(clippy::wildcard_enum_match_arm)]
impl Command {
    /// Returns the first state version that has this command. A field of the command may need a later version.
    pub fn since(&self) -> u32 {
        match self {
            // An activation needs the version that it activates, so that an older binary fails to decode that entry.
            Self::ActivateVersion { version } => *version,
            Self::IfRevision {
                change: Conditional::ClaimEdit(edit),
                ..
            } => edit.required_state_version().max(2),
            Self::IfRevision { .. } => 2,
            Self::ClaimEdit(edit) => edit.required_state_version(),
            Self::ClaimCreate(spec) => spec.required_state_version(),
            Self::PoolCreate(spec) => spec.required_state_version(),
            Self::Batch { operations, .. } => {
                let versions = operations.iter().map(|operation| match operation {
                    Operation::CreateClaim(spec) => spec.required_state_version(),
                    Operation::ReleaseClaim(_) => FIRST,
                });
                versions.max().unwrap_or(FIRST)
            }
            Self::CredentialCreate(spec) if spec.has_pool_grant() => 6,
            Self::CredentialCreate(_)
            | Self::CredentialDelete { .. }
            | Self::AccessBegin { .. }
            | Self::AccessRecover { .. }
            | Self::CredentialsUsed { .. } => 3,
            Self::PoolRecover(spec) => spec.required_state_version().max(4),
            Self::PoolOpen { .. }
            | Self::RecoveryReport(_)
            | Self::TimeCorrect
            | Self::MemoryBudget { .. }
            | Self::PlanChange(_)
            | Self::AliasDelete { .. }
            | Self::ClaimGrow(_)
            | Self::ClaimHandover(_)
            | Self::ClassCreate(_)
            | Self::ClassEdit(_)
            | Self::ClassDelete { .. }
            | Self::RecoveryEnd => 4,
            Self::ClaimRename(_) | Self::ClaimMove(_) => 5,
            Self::SliceWrite(_) => 7,
            Self::PoolEdit(edit) => edit
                .changes
                .iter()
                .map(PoolChange::min_state_version)
                .max()
                .unwrap_or(FIRST),
            Self::Tick
            | Self::Form { .. }
            | Self::TenantCreate(_)
            | Self::TenantDelete { .. }
            | Self::TenantEdit(_)
            | Self::PoolDelete { .. }
            | Self::PoolCascade(_)
            | Self::ClaimRelease(_)
            | Self::ClaimConfirm(_)
            | Self::ClaimRenew(_)
            | Self::AllocationReclaim(_)
            | Self::OwnerRelease(_)
            | Self::OwnersReconcile(_)
            | Self::Expire { .. }
            | Self::ClockAdvance { .. }
            | Self::SettingsEdit(_) => FIRST,
        }
    }
}

impl PoolSpec {
    /// The first state version that supports this pool's manager and gateway rules.
    fn required_state_version(&self) -> u32 {
        let listed = match &self.source {
            PoolSource::Root { cidrs, .. } => cidrs,
            PoolSource::Child { .. } => &self.child_cidrs,
        };
        let mut rules = listed.iter().map(|one| one.gateway).chain([self.gateway]);
        if self.manager == Some(Manager::LoadBalancers) {
            7
        } else if rules.any(|rule| rule == Some(Gateway::Off)) {
            4
        } else {
            FIRST
        }
    }
}

impl ClaimSpec {
    /// The first state version that supports this claim's manager and its way of choosing a pool.
    fn required_state_version(&self) -> u32 {
        if self.manager == Some(Manager::LoadBalancers) {
            return 7;
        }
        self.class().map_or(FIRST, |_| 4)
    }
}

impl ClaimEdit {
    /// The first state version that supports all changes of this edit.
    fn required_state_version(&self) -> u32 {
        let versions = self.changes.iter().map(|change| match change {
            ClaimChange::Manager(Some(Manager::LoadBalancers)) => 7,
            ClaimChange::Manager(_) | ClaimChange::Router(_) | ClaimChange::InDhcpRange(_) => 6,
            ClaimChange::Class(_) | ClaimChange::Scope(_) | ClaimChange::Range(_) => 4,
            _ => FIRST,
        });
        versions.max().unwrap_or(FIRST)
    }
}
