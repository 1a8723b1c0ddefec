//! The pools and claim names that a fault test's workload uses. All claims of one name are identical requests.

use crate::history::{ClientOp, PoolConfig};

/// A pool that stays full, because more names claim from it than it has blocks.
const SMALL_POOL: &str = "small";
/// A pool with a grace period, which reveals early reuse of a block.
const GRACE_PERIOD_POOL: &str = "grace";
/// Blocks of it are claimed by their address, each by three names.
const EXACT_BLOCK_POOL: &str = "exact";
/// Claims with a lease.
pub(in crate::real) const LEASE_POOL: &str = "leases";
/// A pool with enough space for all other claims.
const LARGE_POOL: &str = "large";

/// A set of names that are used alike.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ClaimNameGroup {
    /// Contended names, of the small pool and of the one with grace.
    Hot,
    /// Contended blocks: each of these names wants an exact one.
    Exact,
    /// Names that keep the small pool full.
    Contended,
    /// More names in the pool with a grace period.
    GracePeriod,
    /// Names with a lease.
    Lease,
}

/// A name and its claim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ClaimTemplate {
    pub(super) name: String,
    pool: &'static str,
    pub(super) cidr: Option<String>,
    pub(super) ttl_ms: Option<u64>,
}

impl ClaimNameGroup {
    /// How many names it has.
    pub(super) fn len(self) -> u64 {
        match self {
            Self::Hot | Self::GracePeriod => 16,
            Self::Exact | Self::Lease => 24,
            Self::Contended => 40,
        }
    }

    /// The claim template of one of the group's names.
    pub(super) fn nth_claim(self, number: u64) -> ClaimTemplate {
        let (word, pool) = match self {
            Self::Hot if number.is_multiple_of(2) => ("hot", SMALL_POOL),
            Self::Hot => ("hot", GRACE_PERIOD_POOL),
            Self::Exact => ("exact", EXACT_BLOCK_POOL),
            Self::Contended => ("crowd", SMALL_POOL),
            Self::GracePeriod => ("kept", GRACE_PERIOD_POOL),
            Self::Lease => ("lease", LEASE_POOL),
        };
        ClaimTemplate {
            name: format!("{word}-{number}"),
            pool,
            cidr: (self == Self::Exact)
                .then(|| nth_contended_block(number % CONTENDED_BLOCK_COUNT)),
            // 2 to 5 s.
            ttl_ms: (self == Self::Lease).then_some(2_000 + number % 4 * 1_000),
        }
    }
}

/// Contended blocks.
const CONTENDED_BLOCK_COUNT: u64 = 8;

fn nth_contended_block(number: u64) -> String {
    format!("10.3.0.{}/29", number * 8)
}

/// A client's private name.
pub(super) fn unshared_claim_template(client: u64, number: u64) -> ClaimTemplate {
    ClaimTemplate {
        name: format!("own-{client}-{number}"),
        pool: LARGE_POOL,
        cidr: None,
        ttl_ms: None,
    }
}

/// Whether these leases are renewed. The others expire.
pub(super) fn should_renew_lease(lease: u64) -> bool {
    !lease.is_multiple_of(3)
}

impl ClaimTemplate {
    pub(super) fn to_claim_op(&self) -> ClientOp {
        ClientOp::Claim {
            name: self.name.clone(),
            pool: self.pool.to_owned(),
            cidr: self.cidr.clone(),
            ttl_ms: self.ttl_ms,
        }
    }

    /// A block that the name may get, if its pool makes that predictable.
    pub(super) fn possible_block_for_lookup(&self, number: u64) -> Option<String> {
        match self.pool {
            SMALL_POOL => Some(format!("10.1.0.{}/32", number % 32)),
            GRACE_PERIOD_POOL => Some(format!("10.2.0.{}/32", number % 16)),
            _ => self.cidr.clone(),
        }
    }
}

/// The pools, for the history and for the cluster.
pub(in crate::real) fn pool_configs() -> Vec<PoolConfig> {
    let pool = |name: &str, cidr: &str, grace_ms| PoolConfig {
        name: name.to_owned(),
        cidrs: vec![cidr.to_owned()],
        prefix_length: 32,
        grace_ms,
    };
    vec![
        pool(SMALL_POOL, "10.1.0.0/27", 0),
        pool(GRACE_PERIOD_POOL, "10.2.0.0/28", 2_000),
        pool(EXACT_BLOCK_POOL, "10.3.0.0/24", 0),
        pool(LEASE_POOL, "10.4.0.0/24", 0),
        pool(LARGE_POOL, "10.128.0.0/9", 0),
    ]
}

/// Whether it is about one of the contended names or blocks.
pub(in crate::real) fn targets_contended_name_or_block(op: &ClientOp) -> bool {
    let name_is = |name: &str| name.starts_with("hot-") || name.starts_with("exact-");
    match op {
        ClientOp::Claim { name, .. }
        | ClientOp::Release { name, .. }
        | ClientOp::Renew { name, .. }
        | ClientOp::Get { name, .. } => name_is(name),
        ClientOp::Lookup { block, .. } => block.ends_with("/29"),
        ClientOp::Batch { operations } => operations.iter().any(targets_contended_name_or_block),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    #[test]
    fn workload_has_sixteen_contended_names_and_eight_contended_blocks() {
        assert_eq!(ClaimNameGroup::Hot.len(), 16);
        let mut wanted: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for number in 0..ClaimNameGroup::Exact.len() {
            let subject = ClaimNameGroup::Exact.nth_claim(number);
            let block = subject.cidr.expect("an exact block");
            wanted.entry(block).or_default().insert(subject.name);
        }
        assert_eq!(wanted.len(), 8);
        assert!(wanted.values().all(|names| names.len() >= 3), "{wanted:?}");
    }

    #[test]
    fn small_and_grace_pools_have_more_claimants_than_blocks() {
        let groups = [
            ClaimNameGroup::Hot,
            ClaimNameGroup::Exact,
            ClaimNameGroup::Contended,
            ClaimNameGroup::GracePeriod,
            ClaimNameGroup::Lease,
        ];
        let claimants = |pool: &str| {
            let names = groups
                .iter()
                .flat_map(|group| (0..group.len()).map(|number| group.nth_claim(number)));
            names.filter(|subject| subject.pool == pool).count()
        };
        assert!(claimants(SMALL_POOL) > 32, "{}", claimants(SMALL_POOL));
        assert!(
            claimants(GRACE_PERIOD_POOL) > 16,
            "{}",
            claimants(GRACE_PERIOD_POOL)
        );
    }
}
