//! The index of ended allocations in the history: by generation, by block and by claim name.

use alloc::collections::{BTreeMap, BTreeSet};
use core::ops::Bound;

use twox_hash::XxHash3_128;

use crate::record::{Ended, EndedHolder, TextId};
use crate::state::store::tables::Tables;
use crate::types::{Address, Name, Prefix};

/// See the module. An ended holding goes by its number in the ring, so that those of one key are in the
/// order in which they ended.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct EndedIndex {
    /// By the hash of a claim's tenant and name.
    names: BTreeSet<(u64, u64)>,
    generations: BTreeMap<u64, u64>,
    blocks: BTreeSet<(Scope, Prefix, u64)>,
    /// Those that were of another tenant's pool, by the holder's tenant and block.
    foreign: BTreeSet<(TextId, Prefix, u64)>,
    /// What the ended holdings count against the bound on bytes.
    pub(crate) bytes: u64,
}

/// The tenant and the routing domain of a pool.
type Scope = (TextId, TextId);

/// Of a tenant, by its serial number, and a name.
fn name_hash(serial: u64, name: &Name) -> u64 {
    let hash = XxHash3_128::oneshot_with_seed(serial, name.as_str().as_bytes());
    u64::try_from(hash >> 64_u32).unwrap_or(0)
}

impl EndedIndex {
    /// The newest ended holding of a claim's name.
    pub(crate) fn newest<'t>(
        &self,
        tables: &'t Tables,
        serial: u64,
        name: &Name,
    ) -> Option<&'t Ended> {
        let hash = name_hash(serial, name);
        let numbers = self.names.range((hash, 0)..=(hash, u64::MAX)).rev();
        numbers
            .filter_map(|(_, number)| tables.ended.get(*number))
            .find(|ended| ended.tenant_serial == serial && ended.name() == name)
    }

    /// The ended holding of a generation.
    pub(crate) fn of_generation<'t>(
        &self,
        tables: &'t Tables,
        generation: u64,
    ) -> Option<&'t Ended> {
        tables.ended.get(*self.generations.get(&generation)?)
    }

    /// Adds an ended holding, whose generation is of no other.
    pub(crate) fn add(&mut self, number: u64, ended: &Ended) {
        if let EndedHolder::Claim { name, .. } = &ended.holder {
            self.names
                .insert((name_hash(ended.tenant_serial, name), number));
        }
        self.generations.insert(ended.generation, number);
        let scope = (ended.pool_tenant, ended.space);
        self.blocks.insert((scope, ended.block, number));
        if ended.tenant != ended.pool_tenant {
            self.foreign.insert((ended.tenant, ended.block, number));
        }
        self.bytes = self.bytes.saturating_add(ended.weight());
    }

    /// Takes an ended holding out.
    pub(crate) fn remove(&mut self, number: u64, ended: &Ended) {
        if let EndedHolder::Claim { name, .. } = &ended.holder {
            self.names
                .remove(&(name_hash(ended.tenant_serial, name), number));
        }
        self.generations.remove(&ended.generation);
        let scope = (ended.pool_tenant, ended.space);
        self.blocks.remove(&(scope, ended.block, number));
        self.foreign.remove(&(ended.tenant, ended.block, number));
        self.bytes = self.bytes.saturating_sub(ended.weight());
    }

    /// The ended holdings of a block, from a number on.
    pub(crate) fn of_block(
        &self,
        scope: Scope,
        block: Prefix,
        first: u64,
    ) -> impl Iterator<Item = u64> {
        self.blocks
            .range((scope, block, first)..=(scope, block, u64::MAX))
            .map(|(.., number)| *number)
    }

    /// The routing domains in which something of a tenant's pools has ended.
    pub(crate) fn spaces(&self, tenant: TextId) -> impl Iterator<Item = TextId> {
        let last = Prefix::single(Address::from([u8::MAX; 16]));
        let after = move |space: TextId| {
            let from = Bound::Excluded(((tenant, space), last, u64::MAX));
            let (scope, ..) = self.blocks.range((from, Bound::Unbounded)).next()?;
            (scope.0 == tenant).then_some(scope.1)
        };
        core::iter::successors(after(None), move |space| after(*space))
    }

    /// The ended holdings of a block that a tenant had of other tenants' pools, from a number on.
    pub(crate) fn elsewhere(
        &self,
        tenant: TextId,
        block: Prefix,
        first: u64,
    ) -> impl Iterator<Item = u64> {
        self.foreign
            .range((tenant, block, first)..=(tenant, block, u64::MAX))
            .map(|(.., number)| *number)
    }
}
