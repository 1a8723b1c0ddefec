//! Takes a snapshot of the state, and rebuilds a state with its indexes from a snapshot's pages.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use crate::cow_pages::Leaf;
use crate::ordered_index::Key;
use crate::planted_bugs::{Bug, planted};
use crate::record::{Holder, Meta, TextId, table};
use crate::snapshot::{Body, LoadError, Page, PageKey, Snapshot};
use crate::state::State;
use crate::state::store::index::ended::EndedIndex;

use super::index::Index;
use super::interner::{TextIndex, id_of};
use super::memory::MemoryCounts;
use super::tables::{Contradiction, Tables};

impl State {
    /// Takes a snapshot between two entries, in microseconds at any size. While the snapshot exists, pages are copied
    /// before they change.
    pub fn snapshot(&mut self) -> Snapshot {
        let snapshot = self.as_it_is();
        self.epoch = self.epoch.saturating_add(1);
        snapshot
    }

    pub(crate) fn as_it_is(&self) -> Snapshot {
        Snapshot {
            epoch: self.epoch,
            digest: self.digest(),
            meta: self.meta_now(),
            tenants: self.tables.tenants.paged(),
            pools: self.tables.pools.paged(),
            contents: self.tables.contents.paged(),
            allocations: self.tables.allocations.paged(),
            texts: self.tables.texts.paged(),
            events: self.tables.events.paged(),
            ended: self.tables.ended.paged(),
            scopes: self.tables.scopes.paged(),
            suspects: self.tables.suspects.paged(),
            credentials: self.tables.credentials.paged(),
            classes: self.tables.classes.paged(),
        }
    }

    /// Builds a state from the pages of one snapshot, in any order. Rebuilds the indexes and verifies the digest.
    ///
    /// # Errors
    /// [`LoadError`]: a page is missing, duplicated or corrupt.
    pub fn from_pages(pages: impl IntoIterator<Item = (PageKey, Page)>) -> Result<Self, LoadError> {
        let mut state = Self::new();
        let mut counters = None;
        for (key, page) in pages {
            let placed = match page.0 {
                Body::Meta(found) => {
                    let first = counters.replace(*found).is_none();
                    (first
                        && key
                            == PageKey {
                                table: table::META,
                                index: 0,
                            })
                    .then_some(())
                }
                body => state.page_insert(key, body),
            };
            placed.ok_or(LoadError::PageMisplaced(key))?;
        }
        let (meta, written) = counters.ok_or(LoadError::MetaMissing)?;
        state.rings_bound(&meta)?;
        state.meta = meta;
        state.sum = state.as_it_is().sum_of_records();
        state.memory = MemoryCounts::of(&state.tables);
        let found = state.digest();
        if found != written {
            return Err(LoadError::DigestMismatch { written, found });
        }
        state
            .index_build()
            .map_err(|what| LoadError::Inconsistent(String::from(what)))?;
        if planted(Bug::LeaseForgotten) {
            state.lease_forget();
        }
        Ok(state)
    }

    /// The planted bug of that name.
    fn lease_forget(&mut self) {
        let tables = &self.tables;
        let lifecycle = &mut self.index.lifecycle;
        let first = lifecycle
            .due
            .after(Key::number(0), tables.due_keys())
            .find(|id| tables.allocation(*id).kept().is_none());
        if let Some(id) = first {
            lifecycle.remove(id, tables.allocation(id));
        }
    }

    fn page_insert(&mut self, key: PageKey, body: Body) -> Option<()> {
        let tables = &mut self.tables;
        match (key.table, body) {
            (table::TENANTS, Body::Tenants(leaf)) => {
                tables.tenants.leaf_insert(key.index, owned(leaf))
            }
            (table::POOLS, Body::Pools(leaf)) => tables.pools.leaf_insert(key.index, owned(leaf)),
            (table::CONTENTS, Body::Contents(leaf)) => {
                tables.contents.leaf_insert(key.index, owned(leaf))
            }
            (table::HOLDS, Body::Allocations(leaf)) => {
                tables.allocations.leaf_insert(key.index, owned(leaf))
            }
            (table::TEXTS, Body::Texts(leaf)) => tables.texts.leaf_insert(key.index, owned(leaf)),
            (table::EVENTS, Body::Events(leaf)) => {
                tables.events.leaf_insert(key.index, owned(leaf))
            }
            (table::ENDED, Body::Ended(leaf)) => tables.ended.leaf_insert(key.index, owned(leaf)),
            (table::SCOPES, Body::Scopes(leaf)) => {
                tables.scopes.leaf_insert(key.index, owned(leaf))
            }
            (table::SUSPECTS, Body::Suspects(leaf)) => {
                tables.suspects.leaf_insert(key.index, owned(leaf))
            }
            (table::PASSES, Body::Credentials(leaf)) => {
                tables.credentials.leaf_insert(key.index, owned(leaf))
            }
            (table::CLASSES, Body::Classes(leaf)) => {
                tables.classes.leaf_insert(key.index, owned(leaf))
            }
            _ => None,
        }
    }

    fn rings_bound(&mut self, meta: &Meta) -> Result<(), LoadError> {
        let broken = |what: &str| LoadError::Inconsistent(format!("the {what} have gaps"));
        self.tables
            .events
            .bound(meta.events.0, meta.events.1)
            .ok_or_else(|| broken("events"))?;
        self.tables
            .ended
            .bound(meta.ended.0, meta.ended.1)
            .ok_or_else(|| broken("ended holdings"))
    }

    /// Builds all derived data from the records, and reports any contradiction between them.
    fn index_build(&mut self) -> Result<(), Contradiction> {
        index_present(&self.tables, &mut self.index)?;
        index_past(&self.tables, &mut self.texts, &mut self.index.ended)
    }
}

/// Indexes the current objects.
fn index_present(tables: &Tables, index: &mut Index) -> Result<(), Contradiction> {
    for (id, tenant) in tables.tenants.iter() {
        index.tenant_add(tables, id, tenant)?;
    }
    for (id, pool) in tables.pools.iter() {
        index.pool_add(tables, id, pool)?;
        for (_, allocation) in pool.carved() {
            let carved = tables
                .allocations
                .get(allocation)
                .is_some_and(|allocation| {
                    allocation.holder == Holder::Child { pool: id }
                        && Some(allocation.pool) == pool.parent_id()
                });
            if !carved {
                return Err("a child pool is not held from its parent");
            }
        }
    }
    for (id, allocation) in tables.allocations.iter() {
        if let Holder::Child { pool } = allocation.holder
            && tables
                .pools
                .get(pool)
                .is_none_or(|child| !child.carved().any(|(_, carved)| carved == id))
        {
            return Err("a block is held for a child pool that is not there");
        }
        index.allocation_add(tables, id, allocation)?;
    }
    for (id, content) in tables.contents.iter() {
        let pool = tables.pools.get(id).ok_or("what no pool holds is told")?;
        index.empty_change(id, (None, pool.goes_back_ms(Some(content))));
    }
    for (id, scope) in tables.scopes.iter() {
        if tables.tenants.get(scope.tenant).is_none() {
            return Err("a scope has no tenant");
        }
        index.suspects.scope_add(tables, id, scope)?;
    }
    for (id, suspect) in tables.suspects.iter() {
        index.suspects.suspect_add(tables, id, suspect)?;
    }
    for (id, credential) in tables.credentials.iter() {
        index.credentials.add(id, credential)?;
    }
    for (id, class) in tables.classes.iter() {
        index.classes.class_add(id, class)?;
    }
    Ok(())
}

/// Indexes the interned strings, their references, and the ended allocations.
pub(crate) fn index_past(
    tables: &Tables,
    texts: &mut TextIndex,
    index: &mut EndedIndex,
) -> Result<(), Contradiction> {
    for (place, text) in tables.texts.iter() {
        if texts.find(tables, text).is_some() {
            return Err("two texts are the same");
        }
        texts.add(tables, place, text);
    }
    let refer = |texts: &mut TextIndex, ids: &[TextId]| {
        for id in ids {
            let there =
                id.is_none_or(|number| tables.texts.get(number.get().saturating_sub(1)).is_some());
            if !there {
                return Err("a text is missing");
            }
            texts.refer(*id);
        }
        Ok(())
    };
    for (_, tenant) in tables.tenants.iter() {
        refer(texts, &[tenant.text])?;
    }
    for (_, pool) in tables.pools.iter() {
        refer(texts, &[pool.text])?;
    }
    for (_, event) in tables.events.iter() {
        refer(texts, &event.texts())?;
        texts.past_tenant_add(event.tenant);
    }
    for (number, ended) in tables.ended.iter() {
        refer(texts, &ended.texts())?;
        texts.past_tenant_add(ended.pool_tenant);
        if index.of_generation(tables, ended.generation).is_some() {
            return Err("two ended holdings have one generation");
        }
        index.add(number, ended);
    }
    for (place, _) in tables.texts.iter() {
        if texts.references(id_of(place)) == 0 {
            return Err("a text is kept that nothing refers to");
        }
    }
    Ok(())
}

/// Marks a leaf as loaded. A page that was just decoded is not shared, so this does not copy it.
fn owned<T: Clone, const N: usize>(mut leaf: Arc<Leaf<T, N>>) -> Arc<Leaf<T, N>> {
    Arc::make_mut(&mut leaf).loaded();
    leaf
}
