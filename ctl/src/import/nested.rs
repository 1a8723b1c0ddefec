//! Creates a child pool that covers the network, broadcast or gateway address of its parent.
//!
//! A pool that was inserted above others, or split around them, does not reserve such an address, because the child had it
//! first. An import creates the parent first. So it suspends these reservations, which only pools of single addresses have.

use allocator::name::Name;
use api::Problem;
use api::requests::PoolCreate;
use api::views::Pool;
use client::{Answer, Client, Error};
use serde_json::json;

use super::pools::PoolBlock;

/// Creates the child if `problem` names such a reservation of `parent`. The child must reserve
/// the parent's gateway itself.
pub(super) async fn over_reservation(
    client: &Client,
    tenant: &Name,
    (parent, child): (&Pool, &PoolCreate),
    problem: &Problem,
) -> Result<Option<Answer<Pool>>, Error> {
    let held = problem
        .facts
        .get("held")
        .filter(|held| held["claim"].is_null());
    let address = held.and_then(|held| held["cidr"].as_str()?.split('/').next()?.parse().ok());
    let mut blocks = PoolBlock::of(parent);
    if !address.is_some_and(|address| blocks.any(|(_, block)| block.reserves(address).is_some())) {
        return Ok(None);
    }
    let set_default = async |length: Option<u8>, usable_only: bool| {
        let patch = json!({ "defaultPrefixLength": length, "usableOnly": usable_only });
        client.pool_edit(tenant, &parent.name, &patch, None).await
    };
    match set_default(Some(parent.status.family.bits() - 1), false).await {
        Err(Error::Refused(_)) => return Ok(None),
        edited => edited?,
    };
    let created = create(client, tenant, parent, child).await;
    set_default(parent.default_prefix_length, parent.usable_only).await?;
    match created {
        Err(Error::Refused(_)) => Ok(None),
        created => created,
    }
}

async fn create(
    client: &Client,
    tenant: &Name,
    parent: &Pool,
    child: &PoolCreate,
) -> Result<Option<Answer<Pool>>, Error> {
    let tried = client.with_dry_run().pool_create(tenant, child).await?.body;
    let mut gateways = PoolBlock::of(parent).filter_map(|(_, block)| block.gateway);
    let exposes = gateways.any(|gateway| {
        PoolBlock::of(&tried).any(|(cidr, block)| {
            cidr.contains_address(gateway) && block.reserves(gateway).is_none()
        })
    });
    if exposes {
        return Ok(None);
    }
    client.pool_create(tenant, child).await.map(Some)
}
