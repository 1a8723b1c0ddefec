//! The tenant, pools and claim names of the simulation's workload.
//!
//! All pools but one are small enough to be full most of the time, so that a wrong allocation causes a visible
//! conflict.

use std::time::Duration;

use anyhow::{Result, anyhow};
use ipam_types::command::{
    ClaimSpec, Command, PoolCidr, PoolRef, PoolSource, PoolSpec, Quota, TenantSpec,
};
use ipam_types::edit::{PoolChange, PoolEdit};
use ipam_types::name::{Labels, Name};
use ipam_types::prefix::Prefix;

use crate::history::{LeaseHolder, PoolConfig};
use crate::invariants::LifecycleRules;

const WORKLOAD_TENANT: &str = "sim";
/// The start of the claim names of the lease holders, which use the large pool.
pub(super) const HOLDER_NAME_PREFIX: &str = "many-holder-";

/// A pool: its name, its space, its grace in seconds.
struct WorkloadPool {
    name: &'static str,
    cidr: &'static str,
    grace_s: u32,
}

const WORKLOAD_POOLS: [WorkloadPool; 5] = [
    // 16 blocks, wanted by 24 names.
    WorkloadPool {
        name: "full",
        cidr: "10.0.0.0/28",
        grace_s: 0,
    },
    // 8 blocks that are kept when they are released, wanted by 12 names.
    WorkloadPool {
        name: "grace",
        cidr: "10.0.1.0/29",
        grace_s: 2,
    },
    // Leases, by 12 names; what is over is kept for a while.
    WorkloadPool {
        name: "lease",
        cidr: "10.0.2.0/29",
        grace_s: 1,
    },
    // 8 blocks, each wanted by 3 names.
    WorkloadPool {
        name: "xact",
        cidr: "10.0.3.0/24",
        grace_s: 0,
    },
    WorkloadPool {
        name: "many",
        cidr: "10.1.0.0/16",
        grace_s: 0,
    },
];

/// The kinds of names, by the pool that they want: how many there are.
pub(in crate::sim) const CONTENDED_NAMES_PER_POOL: [(&str, u64); 4] =
    [("full", 24), ("grace", 12), ("lease", 12), ("xact", 24)];

/// The grace periods and leases of these pools, for the invariants.
pub(in crate::sim) const WORKLOAD_LIFECYCLE_RULES: LifecycleRules = LifecycleRules {
    grace_ms: pool_grace_ms,
    ttl_ms: claim_ttl_ms,
};

fn pool_grace_ms(pool: &str) -> u64 {
    let pool = WORKLOAD_POOLS.iter().find(|known| known.name == pool);
    pool.map_or(0, |pool| u64::from(pool.grace_s) * 1_000)
}

/// Each name has a fixed lease, so that all its claims are identical.
fn claim_ttl_ms(name: &str) -> Option<u64> {
    claim_ttl_seconds(name).map(|seconds| u64::from(seconds) * 1_000)
}

pub(in crate::sim) fn claim_ttl_seconds(name: &str) -> Option<u32> {
    if name.starts_with(HOLDER_NAME_PREFIX) {
        return Some(LeaseHolder::TTL_SECONDS);
    }
    let number: u32 = name.strip_prefix("lease-")?.parse().ok()?;
    Some(2 + number % 3)
}

/// The pool that a name wants: its first part.
pub(in crate::sim) fn pool_for_claim_name(name: &str) -> &str {
    name.split('-').next().unwrap_or_default()
}

/// The block that a name wants, if it wants a certain one.
pub(in crate::sim) fn cidr_for_claim_name(name: &str) -> Option<String> {
    let number: u32 = name.strip_prefix("xact-")?.parse().ok()?;
    Some(format!("10.0.3.{}/28", number % 8 * 16))
}

/// The pools, as the history describes them.
pub(in crate::sim) fn pool_configs() -> Vec<PoolConfig> {
    WORKLOAD_POOLS
        .iter()
        .map(|pool| PoolConfig {
            name: pool.name.to_owned(),
            cidrs: vec![pool.cidr.to_owned()],
            prefix_length: 32,
            grace_ms: pool_grace_ms(pool.name),
        })
        .collect()
}

/// The names of the pools.
pub(in crate::sim) fn pool_names() -> impl Iterator<Item = &'static str> {
    WORKLOAD_POOLS.iter().map(|pool| pool.name)
}

/// The commands that create the tenant and the pools, in order.
pub(super) fn setup_commands() -> Result<Vec<Command>> {
    let mut commands = vec![tenant_create_command(WORKLOAD_TENANT)?];
    for pool in WORKLOAD_POOLS {
        let mut spec = root_pool_spec(workload_tenant(), pool.name, pool.cidr, pool.grace_s)?;
        if pool.name == "xact" {
            spec.min_prefix_length = Some(28);
        }
        if pool.name == "lease" {
            spec.lifecycle.max_ttl_seconds = Some(60);
        }
        commands.push(Command::PoolCreate(Box::new(spec)));
    }
    Ok(commands)
}

pub(super) fn tenant_create_command(tenant: &str) -> Result<Command> {
    Ok(Command::TenantCreate(Box::new(TenantSpec {
        name: parse_name(tenant)?,
        labels: Labels::new(),
        annotations: Labels::new(),
        description: "".into(),
        quota: Quota::default(),
    })))
}

/// A root pool with a grace period.
pub(super) fn root_pool_spec(
    tenant: Name,
    pool: &str,
    cidr: &str,
    grace_s: u32,
) -> Result<PoolSpec> {
    let source = PoolSource::Root {
        space: None,
        cidrs: vec![PoolCidr {
            cidr: parse_prefix(cidr)?,
            subnet: None,
            gateway: None,
        }],
    };
    let mut spec = PoolSpec::new(tenant, parse_name(pool)?, source);
    spec.lifecycle.grace_seconds = Some(grace_s);
    Ok(spec)
}

/// A command that edits a pool's description, which must not affect any claim.
pub(super) fn edit_description_command(pool: &str, description: &str) -> Result<Command> {
    Ok(Command::PoolEdit(Box::new(PoolEdit {
        tenant: workload_tenant(),
        pool: parse_name(pool)?,
        if_revision: None,
        changes: vec![PoolChange::Description(description.into())],
    })))
}

/// The claim for a name.
pub(super) fn claim_spec(name_text: &str, ttl: Option<Duration>) -> Result<ClaimSpec> {
    let pool = PoolRef {
        tenant: None,
        name: parse_name(pool_for_claim_name(name_text))?,
    };
    let mut spec = ClaimSpec::new(workload_tenant(), parse_name(name_text)?, pool);
    spec.cidr = cidr_for_claim_name(name_text)
        .as_deref()
        .map(parse_prefix)
        .transpose()?;
    spec.lifecycle.ttl_seconds = ttl.map(|ttl| u32::try_from(ttl.as_secs())).transpose()?;
    Ok(spec)
}

/// The tenant of all clients.
pub(in crate::sim) fn workload_tenant() -> Name {
    Name::new(WORKLOAD_TENANT).expect("the constant is a name")
}

pub(in crate::sim) fn parse_name(text: &str) -> Result<Name> {
    Name::new(text).map_err(|_| anyhow!("{text} is not a name"))
}

pub(super) fn parse_prefix(text: &str) -> Result<Prefix> {
    text.parse().map_err(|_| anyhow!("{text} is not a CIDR"))
}
