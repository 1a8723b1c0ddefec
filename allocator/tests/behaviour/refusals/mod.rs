//! Table-driven tests of rejected commands, in order of the rejections' precedence.
//!
//! Each rejected command differs in one detail from an accepted one. The harness checks that a rejection changes
//! nothing.

mod claims;
mod edits;
mod lifecycle;
mod network_config;
mod owners;
mod policy;
mod pools;

use crate::prelude::*;

/// Rejected commands, one per line, each with its expected rejection.
macro_rules! refusals {
    ($($refused:expr => $expected:expr),+ $(,)?) => { vec![$((into_test_command($refused), $expected)),+] };
}
pub(super) use refusals;

/// A change to a claim request that is sent again.
pub(super) type ClaimSpecMutation = fn(&mut ClaimSpec);

/// Formats a rejection as one line: its name and its fields.
pub(crate) fn format_rejection(rejection: &Rejection) -> String {
    match rejection {
        Rejection::VersionRefused { active, asked } => format!("version_refused {active} {asked}"),
        Rejection::AlreadyFormed { cluster_id } => format!("already_formed {cluster_id}"),
        Rejection::InvalidField(problems) => {
            let fields: Vec<&str> = problems
                .iter()
                .map(|problem| problem.field.as_str())
                .collect();
            format!("invalid_field {}", fields.join(" "))
        }
        Rejection::TenantNotFound { tenant } => format!("tenant_not_found {tenant}"),
        Rejection::PoolNotFound { tenant, pool } => format!("pool_not_found {tenant} {pool}"),
        Rejection::ClaimNotFound { claim, ended, .. } => {
            format!(
                "claim_not_found {claim} {}",
                ended.as_ref().map_or(0, |ended| ended.generation)
            )
        }
        Rejection::AllocationNotFound { space, cidr, .. } => {
            format!("allocation_not_found {space} {cidr}")
        }
        Rejection::AlreadyExists { name, field, .. } => format!("already_exists {name} {field}"),
        Rejection::ClaimMismatch { claim, field } => format!("claim_mismatch {claim} {field}"),
        Rejection::GenerationStale { given, current } => {
            format!("generation_stale {given} {current:?}")
        }
        Rejection::PlanBlocked(obstacle) => {
            let holders = obstacle
                .holders
                .iter()
                .map(|held| format!(" {}", held.cidr));
            format!("plan_blocked{}", holders.collect::<String>())
        }
        Rejection::PoolIsAlias { alias, .. } => format!("pool_is_alias {alias}"),
        Rejection::PoolHasDhcpRange { range, .. } => format!("pool_has_dhcp_range {range}"),
        Rejection::VlanTaken { pool, .. } => format!("vlan_taken {pool}"),
        Rejection::VlansExhausted { domain, .. } => format!("vlans_exhausted {domain}"),
        Rejection::PoolLimit(refusal) => format!("pool_limit {:?}", refusal.cause),
        Rejection::NotTheHolder { claim } => format!("not_the_holder {claim}"),
        Rejection::NotReleased { held } => format!("not_released {} {:?}", held.cidr, held.phase),
        Rejection::RevisionMismatch { given, current } => {
            format!("revision_mismatch {given} {current}")
        }
        Rejection::FamilyMismatch { field, asked, pool } => {
            format!("family_mismatch {field} {asked} {pool}")
        }
        Rejection::PrefixLengthOutOfBounds {
            field,
            asked,
            min,
            max,
        } => format!("length {field} {asked:?} {min} {max}"),
        Rejection::GatewayNotInSubnet {
            field,
            gateway,
            subnet,
        } => format!("gateway {field} {gateway} {subnet}"),
        Rejection::CidrOverlap { cidr, other, pool } => {
            format!("cidr_overlap {cidr} {other} {pool}")
        }
        Rejection::AddressTaken { cidr, held } => format!("address_taken {cidr} {}", held.cidr),
        Rejection::QuotaExceeded {
            quota,
            limit,
            used,
            asked,
        } => format!("quota {quota} {limit} {used} {asked}"),
        Rejection::PoolInUse {
            claims,
            children,
            holders,
            ..
        } => format!("pool_in_use {claims} {children} {}", holders.len()),
        Rejection::CidrInUse { cidr, holders, .. } => {
            format!("cidr_in_use {cidr} {}", holders.len())
        }
        Rejection::TenantInUse { pools, claims, .. } => format!("tenant_in_use {pools} {claims}"),
        Rejection::NoPoolMatches { tenant } => format!("no_pool_matches {tenant}"),
        Rejection::PoolExhausted {
            prefix_length,
            free,
            largest_free_prefix_length,
            ..
        } => {
            format!("pool_exhausted {prefix_length} {free} {largest_free_prefix_length:?}")
        }
        Rejection::NotPrivate { field, cidr } => format!("not_private {field} {cidr}"),
        Rejection::PoolDraining { tenant, pool } => format!("pool_draining {tenant} {pool}"),
        Rejection::EpochStale { given, current } => format!("epoch_stale {given} {current}"),
        Rejection::TooManySuspects { count, limit } => format!("too_many_suspects {count} {limit}"),
        Rejection::TooMany { what, count, limit } => format!("too_many {what} {count} {limit}"),
        Rejection::BatchRefused {
            failed_index,
            reasons,
        } => {
            let reasons: Vec<String> = reasons.iter().map(format_rejection).collect();
            format!("batch {failed_index} [{}]", reasons.join("; "))
        }
        Rejection::Class(refusal) => format!("{refusal:?}"),
        Rejection::NotApplied => String::from("not_applied"),
        Rejection::NotTogether(clash) => format!("not_together {}", format_batch_conflict(clash)),
        Rejection::CredentialNotFound { kind, name } => {
            format!(
                "pass_not_found {} {name}",
                format!("{kind:?}").to_lowercase()
            )
        }
        Rejection::CredentialInvalid => String::from("pass_over"),
        Rejection::MemoryFull { .. } => "memory_full".to_owned(),
        Rejection::PoolClosed { pool, .. } => format!("pool_closed {pool}"),
        Rejection::NotPermitted { role, .. } => format!("not_permitted {role}"),
    }
}

fn format_batch_conflict(clash: &Clash) -> String {
    match clash {
        Clash::Block { cidr, taken, claim } => {
            let claim = claim.as_ref().map(ToString::to_string);
            format!("block {cidr} {taken} {}", claim.unwrap_or_default())
        }
        Clash::Claim { claim, field } => format!("claim {claim} {field}"),
        Clash::Release { claim, .. } => format!("release {claim}"),
        Clash::Room {
            prefix_length,
            claims,
            free,
            largest_free_prefix_length,
            ..
        } => format!("room {prefix_length} {claims} {free} {largest_free_prefix_length:?}"),
    }
}

/// Each row on a fresh state: the accepted command (as a dry run), then the refused ones.
pub(super) fn assert_rejection_table(
    setup: impl Fn(&mut StateHarness),
    accepted: impl Into<TestCommand>,
    refused: Vec<(TestCommand, &str)>,
) {
    let mut harness = StateHarness::new();
    setup(&mut harness);
    for (given, expected) in refused {
        assert_eq!(format_rejection(&harness.expect_rejection(given)), expected);
    }
    harness.ok(accepted);
}

pub(super) fn into_test_command(command: impl Into<TestCommand>) -> TestCommand {
    command.into()
}

pub(super) fn pool_create_command_with(
    mut spec: PoolSpec,
    change: impl FnOnce(&mut PoolSpec),
) -> TestCommand {
    change(&mut spec);
    into_test_command(Command::PoolCreate(Box::new(spec)))
}
