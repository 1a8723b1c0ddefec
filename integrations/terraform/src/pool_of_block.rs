//! Finds the pool of a claim that has only a `cidr`, as `ipamctl` does. The API requires a pool, so the provider adds it to each
//! create request. The plan leaves `pool` unknown, because the same apply may create that pool.

use api::problem::{Code, Problem};
use api::views::Pool;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::{Value, json};

use crate::convert::parse_cidr_or_address;
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::session::ProviderSession;

/// Whether a claim's create request has a `cidr`, but nothing that selects a pool. `family` counts as a selection,
/// because it selects the default class.
pub(crate) fn needs_pool(request: &Value) -> bool {
    let sources = ["pool", "poolSelector", "nodeBlock", "class", "family"];
    !request["cidr"].is_null() && sources.iter().all(|field| request[*field].is_null())
}

/// Adds the pool that contains the block to a claim's create request, if the request [`needs_pool`]. Fails if no pool
/// contains the block, or if several do.
pub(crate) async fn with_pool_of_block(
    session: &ProviderSession,
    tenant: &Name,
    mut request: Value,
) -> Result<Value, ProviderError> {
    let Some(block) = parse_cidr_or_address(&request["cidr"]).filter(|_| needs_pool(&request))
    else {
        return Ok(request);
    };
    match innermost_pools(session, tenant, block).await?.as_slice() {
        [] => {
            let detail = format!(
                "No pool of the tenant {tenant} contains {block}. If this plan creates the pool, or if another tenant shares it, set pool."
            );
            Err(Problem::new(Code::PoolNotFound, detail).into())
        }
        [pool] => {
            request["pool"] =
                json!({ "tenant": pool.tenant.as_ref().unwrap_or(tenant), "name": pool.name });
            Ok(request)
        }
        several => {
            let choice = |pool: &Pool| match pool.tenant.as_ref().filter(|owner| *owner != tenant) {
                Some(owner) => format!("{owner}/{} (space {})", pool.name, pool.status.space),
                None => format!("{} (space {})", pool.name, pool.status.space),
            };
            let choices: Vec<String> = several.iter().map(choice).collect();
            let detail = format!("Set pool to one of these: {}.", choices.join(", "));
            let summary = format!("Several pools contain {block}");
            Err(Diagnostic::new(summary, detail).at_attribute("cidr").into())
        }
    }
}

/// The pools that can allocate the block, one for each address space that has it.
pub(crate) async fn innermost_pools(
    session: &ProviderSession,
    tenant: &Name,
    block: Prefix,
) -> Result<Vec<Pool>, ProviderError> {
    session.record_reachability(client::innermost_pools(&session.client()?, tenant, block).await)
}
