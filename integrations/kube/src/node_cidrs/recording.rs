//! Claims the CIDRs that Nodes already have, and explains those that cannot be claimed.

use std::collections::BTreeMap;

use anyhow::Result;
use ipam_types::prefix::Prefix;
use ipam_types::view::Phase;

use api::requests::ClaimCreate;
use api::views::Claim;
use futures::{StreamExt, TryStreamExt, stream};

use super::names::{claim_request, node_of};
use super::records::Records;
use crate::reconcile::conflict::{describe_lookup, describe_overlap};
use crate::reconcile::requests::{ClusterClient, REQUESTS_IN_FLIGHT_MAX, split_refusal};

/// Why ipamd does not hold a CIDR for its Node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Unrecorded {
    /// The CIDR belonged to a former Node of this cluster, and is in its grace period. No other holder can get it
    /// meanwhile.
    InGracePeriod,
    /// The CIDR cannot be claimed, for example because another claim overlaps it. The message begins with the CIDR and
    /// gives the reason.
    Conflict(String),
}

/// The reason why each pod CIDR has no claim, by Node name and CIDR.
pub(super) type UnrecordedCidrs = BTreeMap<(String, Prefix), Unrecorded>;

/// Claims the CIDRs that Nodes already have, adds the claims to `records`, and returns the CIDRs that could not be
/// claimed. Each CIDR has its own request, because a single claim that the token's access role forbids would fail a
/// whole batch.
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
    let Some(pool) = records.pools.containing(cidr) else {
        let space = records.pools.found.first().map(|pool| &pool.status.space);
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
        ..claim_request(cluster, node, pool)
    };
    let result = split_refusal(client.claim_create(tenant, &request).await)?;
    Ok(result
        .map(|answer| answer.body)
        .map_err(|problem| match problem.held() {
            Some(held)
                if held.phase == Phase::Released
                    && held.cidr.0.contains(cidr)
                    && node_of(cluster, held.owner.as_ref()).is_some() =>
            {
                Unrecorded::InGracePeriod
            }
            Some(held) => Unrecorded::Conflict(format!("{cidr} {}", describe_overlap(&held))),
            None => Unrecorded::Conflict(format!("{cidr} cannot be claimed: {problem}")),
        }))
}
