//! Describes the layout of one pool as runs of addresses, for `ipamctl pool map`.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::free::LayoutPiece;
use crate::record::{AllocationId, Holder};
use crate::state::find::{
    LIST_ROWS_EXAMINED_MAX, pool_by_name_or_full_alias, tenant_and_pool_name,
};
use crate::state::layout::shortest_prefix_length;
use crate::state::pools::constraints::check_family_matches_pool;
use crate::state::store::{State, Store};
use crate::state::validation::invalid_field_rejection;
use crate::types::{
    Address, Family, MapKind, MapRun, MapView, Name, Prefix, Rejection, address_number,
    address_of_number,
};

/// The base-2 logarithm of the default number of cells in a pool's largest CIDR.
const DEFAULT_CELL_COUNT_LOG2: u8 = 8;

impl State {
    /// The layout of a pool in cells of prefix length `length`, starting at `from`. Adjacent cells of
    /// one kind form a run. Returns at most `limit` runs and visits at most 2,000 pieces, however many
    /// allocations the pool has. By default, the largest CIDR has 256 cells.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`]; [`Rejection::InvalidField`] for a
    /// length that the family does not have, [`Rejection::FamilyMismatch`] for `from`.
    pub fn map(
        &self,
        tenant: &Name,
        pool: &Name,
        length: Option<u8>,
        from: Option<Address>,
        limit: usize,
    ) -> Result<MapView, Rejection> {
        let store = &self.store;
        let id = pool_by_name_or_full_alias(store, tenant, pool)?;
        let pool = store.pool(id);
        let bits = pool.family.bits();
        if length.is_some_and(|length| length > bits) {
            return Err(invalid_field_rejection(
                "prefixLength",
                "the family has no such length",
                alloc::format!("0 to {bits}"),
            ));
        }
        check_family_matches_pool("from", from.map(Family::of), pool.family)?;
        let length = length.unwrap_or_else(|| {
            shortest_prefix_length(pool.blocks.iter().map(|block| block.cidr))
                .saturating_add(DEFAULT_CELL_COUNT_LOG2)
                .min(bits)
        });
        let mut runs = MapRunCollector {
            limit: limit.clamp(1, LIST_ROWS_EXAMINED_MAX),
            ..MapRunCollector::default()
        };
        for trie in &store.pool_index(id).tries {
            runs.is_last_run_closed = true;
            let cidr = trie.cidr();
            let from = from.filter(|from| cidr.contains_address(*from) || *from > cidr.last());
            let visited = trie.visit_cells(&store.index().nodes, length, from, &mut |piece| {
                let (block, kind) = layout_piece_to_map_entry(store, piece);
                runs.push(block, kind)
            });
            if visited.is_break() {
                break;
            }
        }
        Ok(MapView {
            prefix_length: length,
            runs: runs.runs,
            next: runs.next,
        })
    }
}

fn layout_piece_to_map_entry(store: &Store, piece: LayoutPiece) -> (Prefix, MapKind) {
    match piece {
        LayoutPiece::Free(block) => (block, MapKind::Free),
        LayoutPiece::Mixed(block, largest) => (block, MapKind::Mixed(largest)),
        LayoutPiece::Allocated(block, id) => (block, allocation_map_kind(store, id)),
    }
}

fn allocation_map_kind(store: &Store, id: AllocationId) -> MapKind {
    let allocation = store.allocation(id);
    match &allocation.holder {
        Holder::Claim(claim) if claim.asked.reservation => MapKind::Reserved,
        Holder::Claim(_) => MapKind::Claims(allocation.phase),
        Holder::Reservation { .. } => MapKind::Reserved,
        Holder::Child { pool } => {
            let (tenant, name) = tenant_and_pool_name(store, *pool);
            MapKind::Child(tenant, name)
        }
    }
}

/// Collects pieces into runs.
#[derive(Default)]
struct MapRunCollector {
    runs: Vec<MapRun>,
    limit: usize,
    pieces: usize,
    /// Whether the last run must not be extended, because another CIDR of the pool begins.
    is_last_run_closed: bool,
    next: Option<Address>,
}

impl MapRunCollector {
    fn push(&mut self, block: Prefix, kind: MapKind) -> ControlFlow<()> {
        let held = !matches!(kind, MapKind::Free | MapKind::Mixed(_));
        let full = self.runs.len() >= self.limit;
        let grown = self
            .runs
            .last_mut()
            .filter(|run| !self.is_last_run_closed && extends_map_run(run, block, &kind));
        if self.pieces >= LIST_ROWS_EXAMINED_MAX || (full && grown.is_none()) {
            self.next = Some(block.first());
            return ControlFlow::Break(());
        }
        self.pieces = self.pieces.saturating_add(1);
        match grown {
            Some(run) => {
                run.last = block.last();
                run.allocations = run.allocations.saturating_add(u64::from(held));
                if let (MapKind::Mixed(there), MapKind::Mixed(largest)) = (&mut run.kind, &kind) {
                    *there = shorter_prefix_length(*there, *largest);
                }
            }
            None => self.runs.push(MapRun {
                first: block.first(),
                last: block.last(),
                kind,
                allocations: u64::from(held),
            }),
        }
        self.is_last_run_closed = false;
        ControlFlow::Continue(())
    }
}

/// Whether a piece extends a run: it is adjacent and of the same kind. Each child pool is its own run.
fn extends_map_run(run: &MapRun, block: Prefix, kind: &MapKind) -> bool {
    let same = match (&run.kind, kind) {
        (MapKind::Mixed(_), MapKind::Mixed(_)) => true,
        (MapKind::Child(..), _) => false,
        (run_kind, other) => run_kind == other,
    };
    let follows = address_number(run.last).checked_add(1);
    same && follows.and_then(|number| address_of_number(block.family(), number))
        == Some(block.first())
}

/// Returns the shorter of two prefix lengths, which belongs to the larger block. A `None` is ignored.
fn shorter_prefix_length(one: Option<u8>, other: Option<u8>) -> Option<u8> {
    match (one, other) {
        (Some(length), Some(other)) => Some(length.min(other)),
        (length, other) => length.or(other),
    }
}
