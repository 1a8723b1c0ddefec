//! Drafts a move, an insertion and a rename.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use core::iter;

use crate::record::{PoolId, TenantId};
use crate::state::State;
use crate::state::pools::aliases::clipped;
use crate::state::pools::fields::default_space;
use crate::state::validation::blocked;
use crate::types::prefix_set::without;
use crate::types::{EventKind, Name, PoolPlace, PoolSource, PoolSpec, Prefix, Rejection};

use super::draft::{Draft, Redraft, additional, aliases_left_by, cidrs_check, listed};

impl State {
    /// In one space, a pool's addresses belong to its ancestors too. So the former ancestors lose them, and the new
    /// ones gain them. In another space the block is simply free in the former parent.
    pub(super) fn move_draft(
        &self,
        id: PoolId,
        to: &PoolPlace,
        resize_parents: bool,
    ) -> Result<Redraft, Rejection> {
        let pool = self.tables.pool(id);
        let (name, cidrs) = (&pool.spec.name, pool.cidrs());
        let (parent, space) = self.place_find(pool.tenant, to, &pool.space)?;
        if parent == pool.parent_id() && space == pool.space {
            return Ok(Redraft::new(pool.tenant));
        }
        let (old, new) = (self.lineage(pool.parent_id()), self.lineage(parent));
        self.move_check(id, parent, &new)?;
        let mut resized: Vec<(PoolId, Draft)> = Vec::new();
        for above in old
            .iter()
            .filter(|it| space == pool.space && !new.contains(it))
        {
            let blocks = self.tables.pool(*above).blocks.iter().flat_map(|whole| {
                let left = without(whole.cidr, &cidrs).into_iter();
                left.map(move |cidr| self.part_of(*above, whole, cidr))
            });
            resized.push((*above, self.draft_with(*above, blocks.collect())));
        }
        for above in new.iter().filter(|it| !old.contains(it)) {
            let there = self.tables.pool(*above);
            let missing = cidrs.iter().filter(|cidr| there.block_of(**cidr).is_none());
            let gained = missing.map(|cidr| additional(*cidr, &there.spec, None));
            let blocks: Vec<_> = there.blocks.iter().copied().chain(gained).collect();
            if blocks.len() > there.blocks.len() {
                resized.push((*above, self.draft_with(*above, blocks)));
            }
        }
        let ids = || resized.iter().map(|(id, _)| *id);
        if ids().any(|id| self.tables.pool(id).tenant != pool.tenant) {
            return Err(blocked(format!(
                "Moving the pool {name} there would resize a pool of another tenant."
            )));
        }
        if let Some((_, empty)) = resized.iter().find(|(_, draft)| draft.blocks.is_empty()) {
            let empty = &empty.spec.name;
            return Err(blocked(format!(
                "The pool {name} has all addresses of the pool {empty}, which would be left without any. Move {empty} instead."
            )));
        }
        if !resize_parents && !resized.is_empty() {
            return Err(blocked(format!(
                "A pool lies in its parent, so {} would have to leave or join the CIDRs of {}. Allow that with resizeParents (--resize-parents).",
                listed(&cidrs),
                listed(ids().map(|id| self.pool_names(id).1)),
            )));
        }
        let draft = Draft {
            parent,
            space,
            ..self.draft_with(id, pool.blocks.clone())
        };
        let mut redraft = Redraft::of(EventKind::PoolMoved, pool, id, draft);
        redraft.stays_closed = (ids().chain([id]).chain(pool.parent_id()).chain(parent))
            .all(|id| self.tables.pool(id).is_closed());
        for (above, draft) in resized {
            redraft
                .events
                .push((EventKind::PoolResized, draft.spec.name.clone()));
            redraft.pools.insert(above, draft);
        }
        Ok(redraft)
    }

    /// Checks that the pool may get this parent, whose ancestors are `above`.
    fn move_check(
        &self,
        id: PoolId,
        parent: Option<PoolId>,
        above: &[PoolId],
    ) -> Result<(), Rejection> {
        let pool = self.tables.pool(id);
        let leaves = pool.parent_id().filter(|parent| !above.contains(parent));
        let problem = if above.contains(&id) {
            "cannot lie below itself"
        } else if parent.is_some_and(|parent| self.tables.pool(parent).family != pool.family) {
            "has another address family than that parent"
        } else if leaves.is_some_and(|parent| self.tables.pool(parent).tenant != pool.tenant) {
            "lies in a pool of another tenant, and cannot leave it"
        } else if pool.is_host_block() {
            "is a node block, which its host finds by the parent. Move the parent instead"
        } else {
            return Ok(());
        };
        Err(blocked(format!("The pool {} {problem}.", pool.spec.name)))
    }

    /// The new pool has default settings. The tenant's pools in its CIDRs become its children.
    pub(super) fn insert_draft(
        &self,
        tenant: TenantId,
        name: &Name,
        at: &PoolPlace,
        cidrs: &[Prefix],
    ) -> Result<Redraft, Rejection> {
        self.new_name_check(tenant, name)?;
        let (parent, space) = self.place_find(tenant, at, &default_space())?;
        let above = parent.map(|parent| self.tables.pool(parent));
        cidrs_check(cidrs, above.map(|above| above.family))?;
        let mut inside: BTreeSet<PoolId> = BTreeSet::new();
        for cidr in cidrs {
            if let Some(parent) = parent {
                let children = self.pool_index(parent).held.children.range((*cidr, 0)..);
                let children = children.take_while(|(block, _)| cidr.contains(*block));
                inside.extend(children.map(|(_, child)| *child));
            } else {
                let roots = self.index.roots_inside(tenant, &space, *cidr);
                inside.extend(roots.map(|(_, root)| root));
            }
        }
        let new = self.vacant_pool_ids().next().expect("ids are 32 bits");
        let mut redraft = Redraft::new(tenant);
        for id in inside {
            let pool = self.tables.pool(id);
            // The others stay where they are, and so are in the way.
            if pool.tenant == tenant && !pool.is_host_block() {
                let draft = Draft {
                    parent: Some(new),
                    ..self.draft_with(id, pool.blocks.clone())
                };
                redraft.pools.insert(id, draft);
                redraft
                    .events
                    .push((EventKind::PoolMoved, pool.spec.name.clone()));
                Self::pools_limit_check(&redraft)?;
            }
        }
        let source = PoolSource::Root {
            space: None,
            cidrs: Vec::new(),
        };
        let spec = PoolSpec::new(self.tenant_name(tenant).clone(), name.clone(), source);
        let draft = Draft {
            blocks: cidrs
                .iter()
                .map(|cidr| additional(*cidr, &spec, above))
                .collect(),
            spec,
            parent,
            space,
            sources: Vec::new(),
            is_reshaped: true,
        };
        redraft.pools.insert(new, draft);
        Ok(redraft)
    }

    pub(super) fn rename_draft(&self, id: PoolId, name: &Name) -> Result<Redraft, Rejection> {
        let pool = self.tables.pool(id);
        if pool.spec.name == *name {
            return Ok(Redraft::new(pool.tenant));
        }
        // A pool may take back a name that is an alias of no other pool.
        if !self.index.aliases.pools(pool.tenant, name).eq([id]) {
            self.new_name_check(pool.tenant, name)?;
        }
        let mut draft = self.draft_of(id);
        let aliases = aliases_left_by(pool).into_iter();
        let aliases = aliases.filter(|alias| alias.name != *name);
        (draft.spec.name, draft.spec.aliases) = (name.clone(), clipped(aliases, &pool.cidrs()));
        Ok(Redraft {
            stays_closed: pool.is_closed(),
            ..Redraft::of(EventKind::PoolRenamed, pool, id, draft)
        })
    }

    /// The parent and the space of a place.
    fn place_find(
        &self,
        tenant: TenantId,
        place: &PoolPlace,
        default: &Name,
    ) -> Result<(Option<PoolId>, Name), Rejection> {
        Ok(match place {
            PoolPlace::Below(parent) => {
                let id = self.pool_get(self.tenant_name(tenant), parent)?;
                (Some(id), self.tables.pool(id).space.clone())
            }
            PoolPlace::Top(space) => (None, space.as_ref().unwrap_or(default).clone()),
        })
    }

    /// A pool and its ancestors, upwards.
    pub(super) fn lineage(&self, pool: Option<PoolId>) -> Vec<PoolId> {
        iter::successors(pool, |id| self.tables.pool(*id).parent_id()).collect()
    }
}
