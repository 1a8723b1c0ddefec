//! The problem for a request that a role limited to pools does not allow.

use ipam_types::access::{PoolLimitCause, PoolLimitRefusal, Role};
use ipam_types::name::Name;

use super::{Code, Problem};

pub(super) fn pool_limit_problem(refusal: &PoolLimitRefusal) -> Problem {
    let PoolLimitRefusal { role, tenant, .. } = refusal;
    let mut names: Vec<&str> = refusal.pools.iter().map(Name::as_str).collect();
    names.extend(refusal.has_more_pools.then_some("…"));
    let pools = if names.len() == 1 { "pool" } else { "pools" };
    let (cause, pool) = match &refusal.cause {
        PoolLimitCause::Outside(Some(pool)) => (
            format!("This request would use or change the pool {pool}."),
            Some(pool),
        ),
        PoolLimitCause::Outside(None) => (
            "This request would use or change a pool of another tenant.".to_owned(),
            None,
        ),
        PoolLimitCause::ListedPool(pool) => (
            format!(
                "You cannot resize, split, move or delete {pool} itself, or change its keepEmptySeconds."
            ),
            Some(pool),
        ),
        PoolLimitCause::Sharing => ("You cannot change sharedWith.".to_owned(), None),
        PoolLimitCause::Vlans => (
            "You can use only VLANs of the inherited vlanRanges, and narrow those in child pools. You cannot change a pool's VLAN domain."
                .to_owned(),
            None,
        ),
        PoolLimitCause::TenantWide => (
            "Root pools, classes, reports of hosts, and releasing or reconciling owners need the role in the whole tenant."
                .to_owned(),
            None,
        ),
    };
    let action = if *role == Role::User {
        "change claims"
    } else {
        "act as an operator"
    };
    let names = names.join(", ");
    let detail =
        format!("In tenant {tenant} you may {action} only within the {pools} {names}. {cause}");
    Problem::new(Code::Forbidden, detail)
        .with("role", role.as_str())
        .with("tenant", tenant.as_str())
        .with("pool", pool.map(Name::as_str))
}
