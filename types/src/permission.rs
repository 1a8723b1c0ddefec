//! Maps each command to the permission that it requires and to the tenant that it acts on.

use super::access::Permission;
use super::claim::{ClaimSpec, Placement};
use super::command::{Command, Conditional, Operation};
use super::edit::ClaimChange;
use super::name::Name;
use super::slice::SliceWrite;

impl Command {
    /// The permission that the command requires; `None` for the nodes' own commands, which carry no credential.
    pub fn permission(&self) -> Option<Permission> {
        Some(match self {
            Self::Tick
            | Self::Form { .. }
            | Self::ActivateVersion { .. }
            | Self::Expire { .. }
            | Self::AccessBegin { .. }
            | Self::AccessRecover { .. }
            | Self::MemoryBudget { .. }
            | Self::CredentialsUsed { .. } => return None,
            Self::ClaimCreate(spec) if overrides_policy(spec) => Permission::Manage,
            Self::RecoveryReport(report) if report.roll_call.is_some() => Permission::Manage,
            Self::ClaimEdit(edit)
            | Self::IfRevision {
                change: Conditional::ClaimEdit(edit),
                ..
            } if edit.changes.iter().any(sets_placement) => Permission::Manage,
            Self::Batch { operations, .. } if operations.iter().any(operation_overrides_policy) => {
                Permission::Manage
            }
            Self::SliceWrite(write) if changes_only_clusters(write) => Permission::Claim,
            Self::ClaimCreate(_)
            | Self::ClaimEdit(_)
            | Self::ClaimRelease(_)
            | Self::ClaimConfirm(_)
            | Self::ClaimRenew(_)
            | Self::ClaimGrow(_)
            | Self::ClaimHandover(_)
            | Self::ClaimRename(_)
            | Self::ClaimMove(_)
            | Self::OwnerRelease(_)
            | Self::OwnersReconcile(_)
            | Self::RecoveryReport(_)
            | Self::Batch { .. } => Permission::Claim,
            Self::PoolCreate(_)
            | Self::PoolDelete { .. }
            | Self::PoolCascade(_)
            | Self::PoolEdit(_)
            | Self::PoolRecover(_)
            | Self::PoolOpen { .. }
            | Self::PlanChange(_)
            | Self::AliasDelete { .. }
            | Self::ClassCreate(_)
            | Self::ClassEdit(_)
            | Self::ClassDelete { .. }
            | Self::SliceWrite(_)
            | Self::AllocationReclaim(_) => Permission::Manage,
            Self::TenantCreate(_)
            | Self::TenantDelete { .. }
            | Self::TenantEdit(_)
            | Self::ClockAdvance { .. }
            | Self::SettingsEdit(_)
            | Self::TimeCorrect
            | Self::RecoveryEnd
            | Self::CredentialCreate(_)
            | Self::CredentialDelete { .. } => Permission::Administer,
            Self::IfRevision { change, .. } => match change {
                Conditional::TenantEdit(_) | Conditional::TenantDelete(_) => Permission::Administer,
                Conditional::ClaimEdit(_) | Conditional::ClaimRelease(_) => Permission::Claim,
            },
        })
    }

    /// The tenant that the command acts on; `None` if it is cluster-wide.
    pub fn tenant(&self) -> Option<&Name> {
        match self {
            Self::Tick
            | Self::Form { .. }
            | Self::ActivateVersion { .. }
            | Self::Expire { .. }
            | Self::AccessBegin { .. }
            | Self::AccessRecover { .. }
            | Self::CredentialsUsed { .. }
            | Self::MemoryBudget { .. }
            | Self::TenantCreate(_)
            | Self::TenantDelete { .. }
            | Self::TenantEdit(_)
            | Self::ClockAdvance { .. }
            | Self::SettingsEdit(_)
            | Self::TimeCorrect
            | Self::RecoveryEnd
            | Self::CredentialCreate(_)
            | Self::CredentialDelete { .. } => None,
            Self::ClaimCreate(spec) => Some(&spec.tenant),
            Self::ClaimEdit(edit) => Some(&edit.tenant),
            Self::ClaimRelease(release) => Some(&release.tenant),
            Self::ClaimConfirm(confirm) => Some(&confirm.tenant),
            Self::ClaimRenew(renew) => Some(&renew.tenant),
            Self::OwnerRelease(release) => Some(&release.tenant),
            Self::OwnersReconcile(reconcile) => Some(&reconcile.tenant),
            Self::ClaimGrow(grow) => Some(&grow.tenant),
            Self::ClaimHandover(handover) => Some(&handover.tenant),
            Self::ClaimRename(rename) => Some(&rename.tenant),
            Self::ClaimMove(request) => Some(&request.tenant),
            Self::SliceWrite(write) => Some(write.pool().0),
            Self::PlanChange(change) => Some(&change.tenant),
            Self::Batch { tenant, .. }
            | Self::AliasDelete { tenant, .. }
            | Self::PoolDelete { tenant, .. }
            | Self::ClassDelete { tenant, .. }
            | Self::PoolOpen { tenant, .. } => Some(tenant),
            Self::ClassCreate(spec) => Some(&spec.tenant),
            Self::ClassEdit(edit) => Some(&edit.tenant),
            Self::PoolCreate(spec) | Self::PoolRecover(spec) => Some(&spec.tenant),
            Self::RecoveryReport(report) => Some(&report.tenant),
            Self::PoolCascade(cascade) => Some(&cascade.tenant),
            Self::PoolEdit(edit) => Some(&edit.tenant),
            Self::AllocationReclaim(reclaim) => Some(&reclaim.tenant),
            Self::IfRevision { change, .. } => match change {
                Conditional::TenantEdit(_) | Conditional::TenantDelete(_) => None,
                Conditional::ClaimEdit(edit) => Some(&edit.tenant),
                Conditional::ClaimRelease(release) => Some(&release.tenant),
            },
        }
    }
}

fn changes_only_clusters(write: &SliceWrite) -> bool {
    matches!(write, SliceWrite::Update(_, changes, clusters)
        if changes.is_empty() && !clusters.joining.iter().any(overrides_policy))
}

fn operation_overrides_policy(operation: &Operation) -> bool {
    matches!(operation, Operation::CreateClaim(spec) if overrides_policy(spec))
}

fn overrides_policy(spec: &ClaimSpec) -> bool {
    spec.exported.is_some() || spec.placement != Placement::Ordinary
}

fn sets_placement(change: &ClaimChange) -> bool {
    matches!(
        change,
        ClaimChange::Router(true) | ClaimChange::InDhcpRange(true)
    )
}
