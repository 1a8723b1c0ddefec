//! Reads a node's claims and state digest at the end of a simulation, for the final checks.

use anyhow::{Result, anyhow, bail, ensure};
use ipam_types::filter::ClaimFilter;
use node::replica::Replica;
use raft_store::DigestAnswer;

use super::clients::{hosts, pools};
use super::ledger::PodAndTokenLedger;
use crate::history::{ClaimedBlock, HistoryEvent};

/// More than the workload can create.
const LISTED_CLAIMS_MAX: usize = 100_000;

/// All claims, and the revision at which they are listed.
pub(super) fn list_all_claims(replica: &Replica) -> Result<(u64, Vec<ClaimedBlock>)> {
    replica.applied().read(|state| {
        let mut held = Vec::new();
        let mut after = None;
        loop {
            let filter = ClaimFilter::default();
            let page = state
                .lists()
                .claims(
                    &pools::workload_tenant(),
                    &filter,
                    after.as_ref(),
                    LISTED_CLAIMS_MAX,
                )
                .map_err(|rejection| anyhow!("{rejection:?}"))?;
            held.extend(page.items.into_iter().map(|claim| ClaimedBlock {
                name: claim.spec.name.to_string(),
                block: claim.block.to_string(),
                generation: claim.generation,
            }));
            ensure!(held.len() < LISTED_CLAIMS_MAX, "the list has an end");
            match page.next {
                Some(next) => after = Some(next),
                None => return Ok((state.revision(), held)),
            }
        }
    })
}

/// Every running pod has a claim for its address.
pub(super) fn check_pods_have_claims(replica: &Replica, ledger: &PodAndTokenLedger) -> Result<()> {
    let tenant = pools::parse_name(hosts::POD_TENANT)?;
    for (number, (pod, _)) in ledger.pods.iter().enumerate() {
        let name = hosts::pod_name(number)?;
        let claim = replica.applied().read(|state| state.claim(&tenant, &name));
        let claimed = claim.ok().map(|claim| claim.block);
        ensure!(
            pod.address().is_none_or(|address| Some(address) == claimed),
            "what was acknowledged stays: {name} is {pod:?}, and its claim has {claimed:?}"
        );
    }
    Ok(())
}

/// The digest at a revision.
pub(super) fn state_digest_event(
    node: u64,
    revision: u64,
    replica: &Replica,
) -> Result<HistoryEvent> {
    match replica.applied().digest_at(Some(revision)) {
        DigestAnswer::At(mark) => Ok(HistoryEvent::Digest {
            node,
            revision,
            index: mark.index,
            digest: format!("{:032x}", mark.digest),
        }),
        other @ (DigestAnswer::NotYet | DigestAnswer::Gone { .. }) => {
            bail!("node {node} has no digest at revision {revision}: {other:?}")
        }
    }
}
