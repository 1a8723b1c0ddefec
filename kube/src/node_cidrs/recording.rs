//! Claims the CIDRs that Nodes already have, and explains those that cannot be claimed.

use std::collections::BTreeMap;

use anyhow::Result;
use ipam_types::prefix::Prefix;
use ipam_types::view::Phase;

use api::requests::ClaimCreate;
use api::views::{Allocation, Claim, Lookup};
use futures::{StreamExt, TryStreamExt, stream};

use super::records::{ClusterClient, REQUESTS_IN_FLIGHT_MAX, Records, split_refusal};

/// Why ipamd does not hold a CIDR for its Node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Unrecorded {
    /// A former Node of this cluster had it, and it is in its grace period. Nobody else can get it meanwhile.
    InGracePeriod,
    /// With a message that begins with the CIDR.
    Conflict(String),
}

/// By Node and CIDR.
pub(super) type UnrecordedCidrs = BTreeMap<(String, Prefix), Unrecorded>;

/// Adds the claims to the records, and returns the CIDRs that have none. Each has its own request, because one that a role
/// forbids would fail a whole batch.
pub(super) async fn record_cidrs(
    ipamd: ClusterClient<'_>,
    records: &mut Records,
    cidrs: Vec<(String, Prefix)>,
) -> Result<UnrecordedCidrs> {
    let requests = stream::iter(cidrs).map(async |(node, cidr)| {
        let result = record_cidr(ipamd, records, &node, cidr).await?;
        anyhow::Ok((node, cidr, result))
    });
    let results: Vec<_> = requests
        .buffered(REQUESTS_IN_FLIGHT_MAX)
        .try_collect()
        .await?;
    let mut unrecorded = UnrecordedCidrs::new();
    for (node, cidr, result) in results {
        match result {
            Ok(claim) => _ = records.add_claim(&node, &claim),
            Err(reason) => _ = unrecorded.insert((node, cidr), reason),
        }
    }
    Ok(unrecorded)
}

async fn record_cidr(
    ipamd: ClusterClient<'_>,
    records: &Records,
    node: &str,
    cidr: Prefix,
) -> Result<Result<Claim, Unrecorded>> {
    let ClusterClient {
        client,
        tenant,
        cluster,
    } = ipamd;
    let Some(pool) = records.pool_containing(cidr) else {
        let space = records.pools.first().map(|pool| &pool.status.space);
        let lookup = split_refusal(client.lookup_show(tenant, cidr, space).await)?;
        let found = lookup.ok().and_then(|lookup| describe_lookup(&lookup.body));
        let found = found.map_or_else(String::new, |text| format!(", and {text}"));
        let message = format!(
            "{cidr} is outside the pools of cluster {}{found}",
            cluster.name
        );
        return Ok(Err(Unrecorded::Conflict(message)));
    };
    let request = ClaimCreate {
        cidr: Some(cidr.to_string()),
        recovery: true,
        ..cluster.claim_request(node, pool)
    };
    let result = split_refusal(client.claim_create(tenant, &request).await)?;
    Ok(result
        .map(|answer| answer.body)
        .map_err(|problem| match problem.held() {
            Some(held)
                if held.phase == Phase::Released
                    && held.cidr.0.contains(cidr)
                    && cluster.node_of(held.owner.as_ref()).is_some() =>
            {
                Unrecorded::InGracePeriod
            }
            Some(held) => Unrecorded::Conflict(format!("{cidr} {}", describe_overlap(&held))),
            None => Unrecorded::Conflict(format!("{cidr} cannot be claimed: {problem}")),
        }))
}

fn describe_lookup(lookup: &Lookup) -> Option<String> {
    if let Some(held) = &lookup.allocation {
        return Some(describe_overlap(held));
    }
    let pool = lookup.pools.last()?;
    Some(if lookup.held_in_part {
        format!("overlaps allocations in pool {pool}")
    } else {
        format!("lies in pool {pool}")
    })
}

/// The name of a Node's claim has its cluster and its Node.
fn describe_overlap(held: &Allocation) -> String {
    let (cidr, pool) = (held.cidr, &held.pool);
    match (&held.claim, &held.child, &held.tenant) {
        (Some(claim), ..) if held.phase == Phase::Released => {
            format!("overlaps {cidr}, which pool {pool} keeps for the released claim {claim}")
        }
        (Some(claim), ..) => format!("overlaps {cidr} of claim {claim} in pool {pool}"),
        (_, Some(child), _) => format!("overlaps pool {child} ({cidr})"),
        (.., Some(tenant)) => format!("overlaps {cidr} of tenant {tenant}"),
        _ => format!("overlaps {cidr}, which pool {pool} reserves"),
    }
}
