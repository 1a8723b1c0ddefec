//! Gives all records of one block the same key, even if the block's pool was renamed, split, merged or moved between
//! the records.
//!
//! These changes create no events for claims. The key of a claim therefore has no pool name, and the key of a child
//! pool has the first pool name that the scan saw. The space in a key is the one that the block was in before all
//! moves. A move is treated as a swap of the two spaces for the moved addresses.

use std::collections::{HashMap, HashSet};
use std::ops::RangeInclusive;

use api::views::{LoggedAllocation, LoggedMove};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use crate::line::{self, LineHeader};
use crate::record::ArchiveRecord;

/// A record's sequence number, and its revision if the record frees its block. The revision is needed because the event
/// with which a move frees a child pool's block still names the old space.
type RecordPlace = (u64, Option<u64>);

/// Computes the keys of allocations, from the changes of the address plan that a scan has seen for the queried block
/// and its parts.
#[derive(Debug, Default)]
pub(crate) struct AllocationKeyResolver {
    moves: Vec<SpaceMove>,
    /// The key of each child pool that exists, by generation. `child_keys` is the set of these keys.
    children: HashMap<u64, Vec<u8>>,
    child_keys: HashSet<Vec<u8>>,
}

#[derive(Debug)]
struct SpaceMove {
    seq: u64,
    revision: u64,
    is_after: bool,
    in_recovery: bool,
    moved: LoggedMove,
}

impl AllocationKeyResolver {
    /// Remembers the move between spaces that `line` reports, if the move affects any part of `block`. Called for lines
    /// that have no allocation.
    pub(crate) fn record_space_move(&mut self, line: &[u8], is_after: bool, block: Prefix) {
        if memchr::memmem::find(line, b"\"moved\":").is_some()
            && let Some((seq, ArchiveRecord::Event(event))) = ArchiveRecord::parse(line)
            && let Some(moved) = event.moved
            && moved.cidrs.iter().any(|cidr| cidr.0.overlaps(block))
            && let Err(index) = self.moves.binary_search_by_key(&seq, |known| known.seq)
        {
            let new = SpaceMove {
                seq,
                revision: event.revision,
                is_after,
                in_recovery: event.recovery,
                moved,
            };
            self.moves.insert(index, new);
        }
    }

    /// Whether a record in `seqs`, after the queried moment, is a recovery's repetition of a move that the restored
    /// backup lacked.
    pub(crate) fn has_later_recovery_move(&self, seqs: &RangeInclusive<u64>) -> bool {
        let mut moves = self.moves.iter();
        moves.any(|one| one.is_after && one.in_recovery && seqs.contains(&one.seq))
    }

    /// Writes the key of a line's allocation into `key`. Returns `None` if the line has no valid allocation.
    pub(crate) fn write_allocation_key(
        &mut self,
        head: &LineHeader<'_>,
        key: &mut Vec<u8>,
    ) -> Option<()> {
        let (block, allocation) = head.block?;
        let [cidr, space, pool_tenant, pool, tenant, purpose] =
            line::parse_allocation_identity(allocation)?;
        let frees =
            purpose == b"Child" && memchr::memmem::find(allocation, b"\"frees\":true").is_some();
        let freed_at = head.event.filter(|_| frees).map(|it| it.revision);
        let space = self.space_before_all_moves((head.seq, freed_at), pool_tenant, block, space);
        key.clear();
        for part in [cidr, space, pool_tenant, tenant] {
            key.extend_from_slice(part);
            key.push(b',');
        }
        if purpose == b"Child" {
            let generation = line::parse_generation(allocation)?;
            let first = self.children.entry(generation).or_insert_with(|| {
                let mut first = [key.as_slice(), pool].concat();
                // A change of the address plan can insert a pool between a child and its parent, with the same block as
                // the child. Append the generation, so that the two pools get different keys.
                let is_replanned = head
                    .event
                    .is_some_and(|it| it.starts_allocation && !it.is_of_pool);
                if !self.child_keys.insert(first.clone()) && is_replanned {
                    first.extend(generation.to_be_bytes());
                }
                first
            });
            key.clone_from(first);
            if frees {
                self.children.remove(&generation);
                self.child_keys.remove(key);
            }
        }
        Some(())
    }

    /// Returns the space that a record's allocation was in at the queried moment.
    pub(crate) fn space_at_lookup_time(
        &self,
        record: RecordPlace,
        held: &LoggedAllocation,
    ) -> Name {
        let (tenant, block) = (held.pool_tenant.as_str().as_bytes(), held.cidr.0);
        let first =
            self.space_before_all_moves(record, tenant, block, held.space.as_str().as_bytes());
        let earlier = self.moves.iter().filter(|one| !one.is_after);
        let space = earlier.fold(first, |space, one| {
            one.swap_space_if_moved(tenant, block, space)
        });
        let space = std::str::from_utf8(space)
            .ok()
            .and_then(|it| Name::new(it).ok());
        space.expect("it is the name of a space")
    }

    fn space_before_all_moves<'a>(
        &'a self,
        (seq, freed_at): RecordPlace,
        tenant: &[u8],
        block: Prefix,
        space: &'a [u8],
    ) -> &'a [u8] {
        let earlier = self
            .moves
            .iter()
            .rev()
            .filter(|one| one.seq < seq && Some(one.revision) != freed_at);
        earlier.fold(space, |space, one| {
            one.swap_space_if_moved(tenant, block, space)
        })
    }
}

impl SpaceMove {
    fn swap_space_if_moved<'a>(
        &'a self,
        tenant: &[u8],
        block: Prefix,
        space: &'a [u8],
    ) -> &'a [u8] {
        let bytes = |name: &'a Name| name.as_str().as_bytes();
        let (moved, from, to) = (&self.moved, bytes(&self.moved.from), bytes(&self.moved.to));
        let applies = moved.cidrs.iter().any(|cidr| cidr.0.contains(block))
            && moved.tenants.iter().any(|name| bytes(name) == tenant);
        match applies {
            true if space == from => to,
            true if space == to => from,
            _ => space,
        }
    }
}
