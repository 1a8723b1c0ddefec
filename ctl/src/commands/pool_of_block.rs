//! Finds the pool for `claim create --cidr` without `--pool`. If several pools contain the block, the user must choose.

use api::fields::PoolRef;
use api::views::Pool;
use ctl_core::args::block;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;

/// Returns the pool from which the tenant can claim the block `cidr`. Fails unless there is exactly one such pool.
pub(super) async fn find_pool_for_block(
    context: &Context,
    cidr: &str,
) -> Result<PoolRef, CliError> {
    let tenant = context.tenant()?;
    let block = block(cidr).map_err(CliError::Usage)?;
    let pools = client::innermost_pools(&context.client, tenant, block).await?;
    let owner = |pool: &Pool| pool.tenant.as_ref().unwrap_or(tenant).to_string();
    let reference = |pool: &Pool| PoolRef {
        tenant: Some(owner(pool)).filter(|owner| owner != tenant.as_str()),
        name: pool.name.to_string(),
    };
    match pools.as_slice() {
        [] => Err(CliError::NotFound(format!(
            "no pool of tenant {tenant} contains {block}; name another tenant's shared pool with --pool TENANT/NAME"
        ))),
        [pool] => {
            output::note(&format!("{block} is in pool {}", reference(pool)));
            Ok(reference(pool))
        }
        several => {
            let choice = |pool: &Pool| {
                format!(
                    "\n  --pool {} (space {})",
                    reference(pool),
                    pool.status.space
                )
            };
            let choices: String = several.iter().map(choice).collect();
            Err(CliError::Usage(format!(
                "several pools contain {block}; choose one:{choices}"
            )))
        }
    }
}
