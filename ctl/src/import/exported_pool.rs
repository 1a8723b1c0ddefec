//! Creates an exported child pool exactly as it was, where its own fields would not give that result.
//!
//! A child pool keeps the subnet and gateway that it inherited, and the addresses that it had before its parent reserved any. After
//! an edit or a change of the plan, a new child of the same parent gets other ones.

use allocator::name::Name;
use api::problem::Code;
use api::requests::PoolCreate;
use api::views::{Pool, ResolvedCidr};
use client::{Answer, Client, Error};
use serde_json::json;

use super::pools::PoolBlock;

/// Creates a pool with these subnets and gateways. `new_parent` is its parent, if this import has created that.
pub(super) async fn create(
    client: &Client,
    tenant: &Name,
    (pool, networks): (&PoolCreate, &[ResolvedCidr]),
    new_parent: Option<&Pool>,
) -> Result<Answer<Pool>, Error> {
    let answer = with_networks(client, tenant, pool, networks).await;
    let (Err(Error::Refused(problem)), Some(parent)) = (&answer, new_parent) else {
        return answer;
    };
    let held = problem.facts.get("held");
    let address = held.and_then(|held| held["cidr"].as_str()?.split('/').next()?.parse().ok());
    let mut blocks = PoolBlock::of(parent);
    if !address.is_some_and(|address| blocks.any(|(_, block)| block.reserves(address).is_some())) {
        return answer;
    }
    // Only a pool of single addresses reserves its gateway, network and broadcast addresses.
    let set_default = async |length: Option<u8>, usable_only: bool| {
        let patch = json!({ "defaultPrefixLength": length, "usableOnly": usable_only });
        client.pool_edit(tenant, &parent.name, &patch, None).await
    };
    set_default(Some(parent.status.family.bits() - 1), false).await?;
    let answer = with_networks(client, tenant, pool, networks).await;
    set_default(parent.default_prefix_length, parent.usable_only).await?;
    answer
}

/// Creates the pool, and states the networks that a dry run shows it would not inherit.
async fn with_networks(
    client: &Client,
    tenant: &Name,
    pool: &PoolCreate,
    networks: &[ResolvedCidr],
) -> Result<Answer<Pool>, Error> {
    let answer = client.with_dry_run().pool_create(tenant, pool).await;
    let mut exact = pool.clone();
    match (&answer, Name::new(&pool.name)) {
        (Ok(new), _) if new.is_new() => {
            for got in &new.body.status.cidrs {
                let wanted = networks.iter().find(|it| it.cidr == got.cidr && *it != got);
                let Some(wanted) = wanted else { continue };
                let subnet = (wanted.subnet != got.subnet).then(|| wanted.subnet.to_string());
                let gateway = wanted
                    .gateway
                    .map_or_else(|| "off".to_owned(), |it| it.to_string());
                fill(&mut exact, &got.cidr.to_string(), subnet, Some(gateway));
            }
        }
        // An earlier run may have stated them.
        (Err(Error::Refused(problem)), Ok(name))
            if problem.known_code() == Some(Code::AlreadyExists) =>
        {
            let there = client.pool_show(tenant, &name).await?.body;
            if there.status.cidrs != networks {
                return answer;
            }
            fill(
                &mut exact,
                "",
                there.subnet.map(|it| it.to_string()),
                there.gateway,
            );
            for one in there.cidrs {
                fill(&mut exact, &one.cidr, one.subnet, one.gateway);
            }
        }
        _ => return answer,
    }
    client.pool_create(tenant, &exact).await
}

/// States the subnet and gateway of a listed block, or else of the pool. What the row states itself stays.
fn fill(pool: &mut PoolCreate, cidr: &str, subnet: Option<String>, gateway: Option<String>) {
    let (subnet, gateway) = (
        subnet.filter(|_| pool.subnet.is_none()),
        gateway.filter(|_| pool.gateway.is_none()),
    );
    let (own_subnet, own_gateway) = match pool.cidrs.iter_mut().find(|one| one.cidr == cidr) {
        Some(one) => (&mut one.subnet, &mut one.gateway),
        None => (&mut pool.subnet, &mut pool.gateway),
    };
    *own_subnet = own_subnet.take().or(subnet);
    *own_gateway = own_gateway.take().or(gateway);
}
