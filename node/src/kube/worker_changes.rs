//! Computes the watch events of `WorkerSliceConfig`s, which depend on both a claim and its pool.
//!
//! The history only says which object names to check. The current state says which subnets they stand for. A claim
//! shows its latest pool, so after a pool's rename, split or merge, only the watch's `ClientCache` has the objects'
//! former names.

use allocator::State;
use allocator::state::{ClaimBlock, ClaimBlockChange};
use api::kube::{slice_ipam, worker_slice_config};
use ipam_types::view::{ClaimView, Phase};
use serde_json::json;

use super::client_cache::ObjectChange;
use super::resource::KubeObjectRecord;
use super::slices::{self, WorkerCandidate};

/// Returns the changes of `WorkerSliceConfig`s that follow from a revision's changes to the blocks of one claim name.
pub(super) fn changes_of_blocks(
    state: &State,
    blocks: &ClaimBlockChange,
    revision: u64,
) -> Vec<ObjectChange> {
    let is_active = |block: &&ClaimBlock| block.view.phase != Phase::Released;
    let [before, after] = [&blocks.before, &blocks.after]
        .map(|all| WorkerCandidate::of(&all.iter().find(is_active)?.view));
    let stays = before.as_ref().map(|it| &it.name) == after.as_ref().map(|it| &it.name);
    let ended = before.filter(|_| !stays).map(|old| match old.find(state) {
        // If two subnets shared this name, the remaining one now has the object. If the cluster has returned after this
        // revision, report the deletion anyway: the return has its own event.
        Some(other) if other.allocation.revision <= revision => {
            ObjectChange::MaybeModified(other.into())
        }
        _ => deletion(&old),
    });
    let current = after.and_then(|new| {
        let mut subnets = slices::subnets_named(state, &new.claim.spec.tenant, &new.name);
        // If no subnet has the name, report nothing: a later revision has deleted the object.
        let record = KubeObjectRecord::from(subnets.pop()?);
        Some(match (subnets.is_empty(), stays) {
            (false, _) => deletion(&new),
            (true, false) => ObjectChange::Added(record),
            (true, true) => ObjectChange::MaybeModified(record),
        })
    });
    ended.into_iter().chain(current).collect()
}

/// Returns the change of a claim's `WorkerSliceConfig` after a revision that may have changed the claim's pool.
pub(super) fn change_of_pool(
    state: &State,
    claim: &ClaimView,
    revision: u64,
) -> Option<ObjectChange> {
    let candidate = WorkerCandidate::of(claim)?;
    match candidate.find(state) {
        // Skip a claim that has changed again since, because the later change has its own event.
        Some(subnet) if subnet.allocation.revision > revision => None,
        Some(subnet) => Some(ObjectChange::MaybeModified(subnet.into())),
        None => Some(deletion(&candidate)),
    }
}

fn deletion(candidate: &WorkerCandidate<'_>) -> ObjectChange {
    let WorkerCandidate {
        name,
        cluster,
        claim,
    } = candidate;
    let (tenant, slice) = (&claim.spec.tenant, claim.pool.as_str());
    let mut object = worker_slice_config::KIND.stub(Some(&slice_ipam::namespace(tenant)), name);
    object["metadata"]["labels"] = json!(worker_slice_config::identifying_labels(
        tenant, slice, cluster
    ));
    object["spec"] = json!({ "sliceName": slice, "clusterSubnetCIDR": claim.block.to_string() });
    ObjectChange::DeletedWithoutRecord(object)
}
