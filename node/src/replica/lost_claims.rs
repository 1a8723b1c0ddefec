//! Finds the claims that a rebuild would discard: claims that this node has, and that the leader has never had.
//!
//! After a member's disk was rolled back, the node whose state differs may have the only copy of acknowledged claims.

use std::fmt::Write as _;

use allocator::State;
use ipam_types::answer::Rejection;
use ipam_types::filter::ClaimFilter;
use ipam_types::view::ClaimView;
use raft_store::AppliedState;

/// Maximum number of claims that a refusal lists.
const LISTED_CLAIMS_MAX: usize = 50;
/// How many claims are read each time that the state is locked.
const CLAIMS_PER_LOCK: usize = 256;

/// Fails, with a list for the operator, if this node has claims up to `generation` that the state `leader` lacks. Later
/// claims are ignored, because this node may have applied them after the leader took its snapshot.
pub(super) fn require_no_lost_claims(
    ours: &AppliedState,
    generation: u64,
    leader: &State,
) -> Result<(), String> {
    let (mut count, mut listed, mut after) = (0, Vec::new(), None);
    let all = ClaimFilter::default();
    loop {
        let page = ours.read(|state| {
            state
                .lists()
                .claims_everywhere(&all, after.as_ref(), CLAIMS_PER_LOCK)
        });
        for claim in &page.items {
            if claim.generation > generation
                || knows_name(leader, claim)
                || knows_block(leader, claim)
            {
                continue;
            }
            count += 1;
            if listed.len() < LISTED_CLAIMS_MAX {
                let (tenant, name) = (&claim.spec.tenant, &claim.spec.name);
                listed.push(format!("{tenant}/{name} ({})", claim.block));
            }
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    if count == 0 {
        return Ok(());
    }
    let mut list = listed.join(", ");
    if count > listed.len() {
        write!(list, " and {} more", count - listed.len())
            .expect("writing to a string does not fail");
    }
    Err(format!(
        "it has intact claims that the leader lacks, and may have their only copy: {list}. Make these claims again in the \
         cluster, and then repeat the rebuild; see \"A disk was rolled back\" in docs/guides/operations.md"
    ))
}

/// Whether the leader has the claim, has released it, or has a later claim of the same name. Times are compared instead
/// of generations, which both states have issued again since the rollback.
fn knows_name(leader: &State, ours: &ClaimView) -> bool {
    match leader.claim(&ours.spec.tenant, &ours.spec.name) {
        Ok(theirs) => theirs.block == ours.block || theirs.allocated_at_ms >= ours.allocated_at_ms,
        Err(Rejection::ClaimNotFound { ended, .. }) => {
            ended.is_some_and(|theirs| theirs.allocated_at_ms >= ours.allocated_at_ms)
        }
        Err(_) => false,
    }
}

/// Whether the leader has the very same allocation under another name, as it does if the name is damaged on this node.
fn knows_block(leader: &State, ours: &ClaimView) -> bool {
    let pool = leader.pool(&ours.pool_tenant, &ours.pool);
    let theirs =
        pool.and_then(|pool| leader.allocation(&ours.pool_tenant, &pool.space, ours.block));
    theirs.is_ok_and(|it| {
        (it.generation, it.allocated_at_ms) == (ours.generation, ours.allocated_at_ms)
    })
}
