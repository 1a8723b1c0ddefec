//! Finds the pool for a claim that names only its block.

use api::views::Pool;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use crate::{Client, Error, Filter, Pager};

/// The innermost pools that contain the block, and from which the tenant may claim. There are several if address spaces overlap.
/// Other tenants' shared pools count only if the caller may list all tenants' pools.
///
/// # Errors
/// The errors of [`Client::pool_list`].
pub async fn innermost_pools(
    client: &Client,
    tenant: &Name,
    block: Prefix,
) -> Result<Vec<Pool>, Error> {
    let pager = Pager::new(Filter::new().by("contains", block.first().to_string()));
    let of_all = |filter: Filter| async move { client.pool_list_all(&filter).await };
    let of_tenant = |filter: Filter| async move { client.pool_list(tenant, &filter).await };
    let mut pools = match pager.clone().collect(of_all).await {
        Err(Error::Refused(problem)) if problem.status == 403 => pager.collect(of_tenant).await?,
        listed => listed?,
    };
    pools.retain(|pool| {
        let mut cidrs = pool.status.allocated_cidrs.iter();
        pool.is_usable_by(tenant) && cidrs.any(|cidr| cidr.0.contains(block))
    });
    let owner = |pool: &Pool| pool.tenant.as_ref().unwrap_or(tenant).to_string();
    let parent_of = |child: &Pool| {
        let parent = child.parent.clone()?;
        Some((parent.tenant.unwrap_or_else(|| owner(child)), parent.name))
    };
    // Drop each pool whose child also contains the block, because a pool cannot allocate the addresses of its child.
    let parents: Vec<(String, String)> = pools.iter().filter_map(parent_of).collect();
    pools.retain(|pool| !parents.contains(&(owner(pool), pool.name.to_string())));
    Ok(pools)
}
