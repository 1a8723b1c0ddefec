//! Remembers the moves of pools between spaces, so that the history shows an allocation in the space that it was in.
//!
//! A move rewrites no allocation, and creates no event for an allocation. A record's earlier space is therefore found
//! by undoing the moves.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Range;

use crate::digest::take_within_bytes;
use crate::rules::VersionedRule;
use crate::types::{Name, Prefix, SPACE_MOVES_MAX, SpaceMove};

use super::store::Store;
use super::store::txn::Txn;

/// Maximum total size of the remembered moves, apart from the latest. They are in the metadata record, which is hashed
/// for every entry, and which all tenants share: refusing a move for its size would let one tenant block the others.
const SPACE_MOVES_BYTES_MAX: u64 = 1 << 20;

/// Records a move of pools to another space. Forgets the moves that are older than the retained events, and keeps at
/// most [`SPACE_MOVES_MAX`] moves and [`SPACE_MOVES_BYTES_MAX`].
pub(super) fn record_space_move(txn: &mut Txn<'_>, latest: SpaceMove) {
    let store = txn.store();
    let oldest = store.meta().dropped.map_or(0, |dropped| dropped.revision);
    let mut moves: Vec<SpaceMove> = space_moves_in_revisions(store, oldest..u64::MAX)
        .cloned()
        .collect();
    if store.is_rule_active(VersionedRule::SizesAreLimited) {
        let kept = take_within_bytes(moves.iter().rev(), SPACE_MOVES_BYTES_MAX).count();
        moves.drain(..moves.len().saturating_sub(kept));
    }
    moves.push(latest);
    moves.drain(..moves.len().saturating_sub(SPACE_MOVES_MAX));
    txn.set_space_moves(moves.into());
}

/// The moves between spaces that happened in a range of revisions, oldest first.
pub(super) fn space_moves_in_revisions(
    store: &Store,
    revisions: Range<u64>,
) -> impl DoubleEndedIterator<Item = &SpaceMove> {
    let moves = store.meta().space_moves.as_deref().unwrap_or_default();
    let first = moves.partition_point(|moved| moved.revision < revisions.start);
    let end = moves.partition_point(|moved| moved.revision < revisions.end);
    moves.get(first..end).unwrap_or_default().iter()
}

/// Returns `space`, and every space to which a part of `block` has moved from there after `revision`, in one move or in
/// several.
pub(super) fn spaces_block_moved_through<'a>(
    store: &'a Store,
    space: &'a Name,
    block: Prefix,
    revision: u64,
) -> BTreeSet<&'a Name> {
    let mut spaces = BTreeSet::from([space]);
    for moved in space_moves_in_revisions(store, revision.saturating_add(1)..u64::MAX) {
        if spaces.contains(&moved.from) && moved.cidrs.iter().any(|cidr| cidr.overlaps(block)) {
            spaces.insert(&moved.to);
        }
    }
    spaces
}

/// Returns the space in which `block` was before the moves in `revisions`, given that it was in `space` after them.
pub(super) fn space_before_moves(
    store: &Store,
    revisions: Range<u64>,
    tenant: &Name,
    block: Prefix,
    mut space: Name,
) -> Name {
    for moved in space_moves_in_revisions(store, revisions).rev() {
        if moved.to == space && moved.covers(tenant, block) {
            space.clone_from(&moved.from);
        }
    }
    space
}
