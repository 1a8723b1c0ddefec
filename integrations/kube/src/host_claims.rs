//! Lists and releases the claims and blocks of a host of the CNI plugin.

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use api::problem::Code;
use api::requests::{Batch, BatchOperation, ClaimRelease};
use api::views::Claim;
use client::{Client, Filter};
use ipam_types::name::Name;

use crate::{ipamd, log};

/// The maximum number of operations in a batch.
const RELEASES_PER_BATCH_MAX: usize = 1_000;

/// The claims that a host may hold: those that it owns, and sticky addresses, which are owned by their pod.
pub(crate) async fn list_host_and_sticky_claims(
    client: &Client,
    tenant: &Name,
    node: &str,
) -> Result<Vec<Claim>> {
    let mut claims = Vec::new();
    // Skip a Node whose name ipamd does not accept. It has no claims, because the CNI plugin refuses to run under such
    // a name.
    if Name::new(node).is_ok() {
        for owner in BTreeSet::from([node, "pod"]) {
            let filter = Filter::new().by("ownerPrefix", owner);
            claims.extend(ipamd::list_claims(client, tenant, filter, Some).await?);
        }
    }
    Ok(claims)
}

pub(crate) async fn release_claims(
    client: &Client,
    tenant: &Name,
    node: &str,
    claims: &[Claim],
) -> Result<()> {
    for claims in claims.chunks(RELEASES_PER_BATCH_MAX) {
        let operations = claims.iter().map(|claim| BatchOperation {
            release_claim: Some(ClaimRelease {
                name: claim.name.to_string(),
                generation: Some(claim.status.generation),
            }),
            ..BatchOperation::default()
        });
        let batch = Batch {
            atomic: false,
            operations: operations.collect(),
        };
        let results = client.batch_apply(tenant, &batch).await?.body.results;
        for problem in results.into_iter().filter_map(|result| result.problem) {
            let code = problem.known_code();
            if !matches!(code, Some(Code::ClaimNotFound | Code::GenerationStale)) {
                bail!("cannot release an address of {node}: {problem}");
            }
        }
    }
    let mut deleted = 0;
    if Name::new(node).is_ok() {
        for block in
            ipamd::list_node_blocks(client, tenant, Filter::new().by("owner", node)).await?
        {
            let revision = Some(block.status.revision);
            match client.pool_delete(tenant, &block.name, revision).await {
                Ok(_) => deleted += 1,
                // Only log the refusal. A host's block has `keepEmptySeconds`, so it returns to its parent pool by
                // itself once it is empty.
                Err(client::Error::Refused(problem)) => {
                    log::log_to_stderr(&format!("cannot delete block {}: {problem}", block.name));
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
    let count = claims.len();
    log::log_to_stderr(&format!(
        "Node {node}: released {count} addresses and {deleted} blocks"
    ));
    Ok(())
}
