//! What it is to send a command: which deed, and in which tenant.

use super::access::Deed;
use super::command::{Command, Guarded};
use super::name::Name;

impl Command {
    /// What it is to do this; `None` for what nodes do by themselves, for which nobody shows a pass.
    pub fn deed(&self) -> Option<Deed> {
        Some(match self {
            Self::Tick
            | Self::Form { .. }
            | Self::ActivateVersion { .. }
            | Self::Expire { .. }
            | Self::AccessBegin { .. }
            | Self::AccessRecover { .. }
            | Self::MemoryBudget { .. }
            | Self::PassesUsed { .. } => return None,
            Self::ClaimCreate(_)
            | Self::ClaimEdit(_)
            | Self::ClaimRelease(_)
            | Self::ClaimConfirm(_)
            | Self::ClaimRenew(_)
            | Self::OwnerRelease(_)
            | Self::OwnersReconcile(_)
            | Self::RecoveryReport(_)
            | Self::Batch { .. } => Deed::Hold,
            Self::PoolCreate(_)
            | Self::PoolDelete { .. }
            | Self::PoolCascade(_)
            | Self::PoolEdit(_)
            | Self::PoolRecover(_)
            | Self::PoolOpen { .. }
            | Self::AllocationReclaim(_) => Deed::Manage,
            Self::TenantCreate(_)
            | Self::TenantDelete { .. }
            | Self::TenantEdit(_)
            | Self::ClockAdvance { .. }
            | Self::SettingsEdit(_)
            | Self::TimeCorrect
            | Self::RecoveryEnd
            | Self::PassCreate(_)
            | Self::PassDelete { .. } => Deed::Administer,
            Self::IfRevision { change, .. } => match change {
                Guarded::TenantEdit(_) | Guarded::TenantDelete(_) => Deed::Administer,
                Guarded::ClaimEdit(_) | Guarded::ClaimRelease(_) => Deed::Hold,
            },
        })
    }

    /// The tenant in which it does something; `None` where it concerns all.
    pub fn tenant(&self) -> Option<&Name> {
        match self {
            Self::Tick
            | Self::Form { .. }
            | Self::ActivateVersion { .. }
            | Self::Expire { .. }
            | Self::AccessBegin { .. }
            | Self::AccessRecover { .. }
            | Self::PassesUsed { .. }
            | Self::MemoryBudget { .. }
            | Self::TenantCreate(_)
            | Self::TenantDelete { .. }
            | Self::TenantEdit(_)
            | Self::ClockAdvance { .. }
            | Self::SettingsEdit(_)
            | Self::TimeCorrect
            | Self::RecoveryEnd
            | Self::PassCreate(_)
            | Self::PassDelete { .. } => None,
            Self::ClaimCreate(spec) => Some(&spec.tenant),
            Self::ClaimEdit(edit) => Some(&edit.tenant),
            Self::ClaimRelease(release) => Some(&release.tenant),
            Self::ClaimConfirm(confirm) => Some(&confirm.tenant),
            Self::ClaimRenew(renew) => Some(&renew.tenant),
            Self::OwnerRelease(release) => Some(&release.tenant),
            Self::OwnersReconcile(reconcile) => Some(&reconcile.tenant),
            Self::Batch { tenant, .. }
            | Self::PoolDelete { tenant, .. }
            | Self::PoolOpen { tenant, .. } => Some(tenant),
            Self::PoolCreate(spec) | Self::PoolRecover(spec) => Some(&spec.tenant),
            Self::RecoveryReport(report) => Some(&report.tenant),
            Self::PoolCascade(cascade) => Some(&cascade.tenant),
            Self::PoolEdit(edit) => Some(&edit.tenant),
            Self::AllocationReclaim(reclaim) => Some(&reclaim.tenant),
            Self::IfRevision { change, .. } => match change {
                Guarded::TenantEdit(_) | Guarded::TenantDelete(_) => None,
                Guarded::ClaimEdit(edit) => Some(&edit.tenant),
                Guarded::ClaimRelease(release) => Some(&release.tenant),
            },
        }
    }
}
