//! Sends the operations of a recovery in batches.

use std::collections::BTreeSet;

use api::requests::{Batch, BatchOperation, ClaimRelease};
use api::views::BatchResult;
use client::Client;
use ctl_core::failure::CliError;
use ipam_types::name::Name;

use crate::inventory::claims::ClaimSummary;

/// The number of operations at which a batch is full. `BATCH_BYTES_MAX` limits its size too, because a claim with many
/// labels is large, and a request may have at most 1 MiB.
pub(super) const BATCH_OPERATIONS_MAX: usize = 500;
const BATCH_BYTES_MAX: usize = 768 << 10;

/// Sends groups of operations in order, each within one batch. Returns the result of each group's last operation.
pub(super) async fn send_in_batches(
    client: &Client,
    tenant: &Name,
    groups: impl Iterator<Item = Vec<BatchOperation>>,
) -> Result<Vec<BatchResult>, CliError> {
    let (mut results, mut groups) = (Vec::new(), groups.peekable());
    while groups.peek().is_some() {
        let (mut operations, mut ends, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
        while operations.len() < BATCH_OPERATIONS_MAX
            && bytes < BATCH_BYTES_MAX
            && let Some(group) = groups.next()
        {
            bytes += serde_json::to_vec(&group)
                .map_err(client::Error::Unwritable)?
                .len();
            operations.extend(group);
            ends.insert(operations.len());
        }
        let answer = client
            .batch_apply(
                tenant,
                &Batch {
                    atomic: false,
                    operations,
                },
            )
            .await?;
        let numbered = answer.body.results.into_iter().zip(1..);
        results.extend(
            numbered
                .filter(|(_, nth)| ends.contains(nth))
                .map(|(result, _)| result),
        );
    }
    Ok(results)
}

pub(super) fn release_operation(held: &ClaimSummary) -> BatchOperation {
    BatchOperation {
        create_claim: None,
        release_claim: Some(ClaimRelease {
            name: held.name.clone(),
            generation: Some(held.generation),
        }),
    }
}
