//! Turns ipamd's refusal of an ADD's claims into an error that says what the operator can do.

use api::Problem;
use api::fields::PoolRef;
use api::pool_selector::PoolSelector;
use api::problem::Code as ProblemCode;
use api::views::Pool;
use ipam_types::name::Name;
use serde_json::Value;

use crate::config::addresses::NodeBlock;
use crate::failure::{CniError, CniErrorCode, POOL_FULL_HINT};
use crate::host::HostNetworkContext;

/// The hint for a pool that has free addresses, but none that the pod may get.
pub(crate) const NO_ELIGIBLE_ADDRESS_HINT: &str = "The remaining addresses are outside this network's ranges, excluded, or in use by other networks or the host.";

/// Converts a rejection to a CNI error. For a full pool it adds the pool's usage.
pub(crate) async fn problem_to_cni_error(host: &HostNetworkContext, problem: &Problem) -> CniError {
    let failure = CniError::from_problem(problem);
    let Some(pool) = fetch_exhausted_pool(host, problem).await else {
        return failure;
    };
    let capacity = pool.status.capacity;
    let hint = if capacity.available.to_string() == "0" {
        POOL_FULL_HINT
    } else {
        NO_ELIGIBLE_ADDRESS_HINT
    };
    failure.with_details(format!(
        "{} has {} addresses: {} allocated, {} in their grace period, {} reserved, {} free. {hint}",
        pool.name,
        capacity.total,
        capacity.allocated,
        capacity.released,
        capacity.reserved,
        capacity.available,
    ))
}

/// The error for a host that needs a block and gets none. The host has no block yet, or its blocks are full.
pub(crate) async fn no_node_block_error(
    host: &HostNetworkContext,
    problem: &Problem,
    (parent, block): &(PoolRef, NodeBlock),
) -> CniError {
    let failure = CniError::from_problem(problem);
    let NodeBlock {
        prefix_length,
        blocks_max,
        keep_empty_seconds,
    } = *block;
    let full = problem.facts.get("pool").and_then(Value::as_str);
    let full = full.unwrap_or(&parent.name);
    // Find out whether the full pool is one of the host's blocks or their parent. The name is not enough, because after
    // a rename the refusal has the parent's new name. So also check whether the refusal is about a block's prefix
    // length.
    let wanted_length = problem.facts.get("prefixLength").and_then(Value::as_u64);
    if full != parent.name && wanted_length != Some(prefix_length.into()) {
        return failure.with_details(format!(
            "This host has {blocks_max} full blocks, the limit of nodeBlock.blocksMax."
        ));
    }
    let mut advice = vec![format!(
        "Pool {full} has no free /{prefix_length} for this host. Grow it with `ipamctl pool resize {full} --length LENGTH`, or \
         with the Helm value podNetwork.cidr. An empty block returns after the keepEmptySeconds that it was created with (now \
         {keep_empty_seconds})."
    )];
    let pool = fetch_exhausted_pool(host, problem).await;
    if pool.as_ref().is_some_and(|pool| pool.usable_only) {
        advice.push(format!(
            "The pool has usableOnly, which keeps its first and last block from hosts: run `ipamctl pool edit {full} \
             --usable-only false`."
        ));
    }
    if let Some(exclusion) = pool.as_ref().and_then(|pool| pool.exclude.first()) {
        advice.push(format!(
            "No host gets a block with an excluded address, such as {}: see `exclude` in `ipamctl pool show {full} -o yaml`.",
            exclusion.addresses
        ));
    }
    failure.with_details(advice.join(" "))
}

/// Returns the error for a pool selector that includes the host's labels and matches no pool. The error asks the
/// runtime to retry, because the pool of a new rack may be created after its hosts.
pub(crate) fn no_pool_for_host_error(selector: &PoolSelector) -> CniError {
    let selector = serde_json::to_string(selector).expect("a selector is JSON");
    let message = format!("no pool matches the selector {selector}, which has this host's labels");
    CniError::new(CniErrorCode::TryAgain, message).with_details(
        "Label a pool with `ipamctl pool edit NAME --label KEY=VALUE`, or correct the host's label",
    )
}

/// The pool that a refusal names as full. `None` for any other refusal, and if the pool cannot be read.
async fn fetch_exhausted_pool(host: &HostNetworkContext, problem: &Problem) -> Option<Pool> {
    if problem.known_code() != Some(ProblemCode::PoolExhausted) {
        return None;
    }
    let fact = |key: &str| Name::new(problem.facts.get(key)?.as_str()?).ok();
    let (tenant, pool) = (fact("tenant")?, fact("pool")?);
    Some(host.client.pool_show(&tenant, &pool).await.ok()?.body)
}
