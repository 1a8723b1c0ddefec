//! Creates an exported pool in a cluster that lacks `resolvedCidrs`, before state version 5.
//!
//! A child pool keeps the subnet and gateway that it inherited when it was created. If the parent was edited or the
//! address plan has changed since, a new child would inherit different values, so the request has to state the exported
//! ones.

use api::problem::Code;
use api::requests::PoolCreate;
use api::views::{Pool, ResolvedCidr};
use client::{Answer, Client, Error};
use ipam_types::name::Name;

/// Creates an exported pool. If a dry run shows that the pool would inherit another subnet or gateway than in the
/// export, the request states the exported values.
pub(crate) async fn create_exported_pool(
    client: &Client,
    tenant: &Name,
    exported: &PoolCreate,
) -> Result<Answer<Pool>, Error> {
    let same = |one: &ResolvedCidr, other: &ResolvedCidr| {
        (one.cidr, one.subnet, one.gateway) == (other.cidr, other.subnet, other.gateway)
    };
    let networks = &exported.resolved_cidrs;
    let pool = &PoolCreate {
        resolved_cidrs: Vec::new(),
        ..exported.clone()
    };
    if pool.parent.is_none() {
        return client.pool_create(tenant, pool).await;
    }
    let answer = client.with_dry_run().pool_create(tenant, pool).await;
    let mut exact = pool.clone();
    match (&answer, Name::new(&pool.name)) {
        (Ok(new), _) if new.is_new() => {
            for got in &new.body.status.cidrs {
                let wanted = networks
                    .iter()
                    .find(|it| it.cidr == got.cidr && !same(it, got));
                let Some(wanted) = wanted else { continue };
                let subnet = (wanted.subnet != got.subnet).then(|| wanted.subnet.to_string());
                let gateway = wanted
                    .gateway
                    .map_or_else(|| "off".to_owned(), |it| it.to_string());
                fill_subnet_and_gateway(&mut exact, &got.cidr.to_string(), subnet, Some(gateway));
            }
        }
        // The pool may exist because an earlier run created it with a stated subnet and gateway. If it matches the
        // export, repeat that request.
        (Err(Error::Refused(problem)), Ok(name))
            if problem.known_code() == Some(Code::AlreadyExists) =>
        {
            let existing = client.pool_show(tenant, &name).await?.body;
            if !existing
                .status
                .cidrs
                .iter()
                .all(|one| networks.iter().any(|it| same(it, one)))
            {
                return answer;
            }
            fill_subnet_and_gateway(
                &mut exact,
                "",
                existing.subnet.map(|it| it.to_string()),
                existing.gateway,
            );
            for one in existing.cidrs {
                fill_subnet_and_gateway(&mut exact, &one.cidr, one.subnet, one.gateway);
            }
        }
        _ => return answer,
    }
    client.pool_create(tenant, &exact).await
}

/// Sets the subnet and gateway on the request's entry for `cidr`, or on the pool itself if there is no such entry.
/// Values that the request already has take precedence.
fn fill_subnet_and_gateway(
    pool: &mut PoolCreate,
    cidr: &str,
    subnet: Option<String>,
    gateway: Option<String>,
) {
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
