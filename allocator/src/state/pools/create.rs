//! Creates root pools and child pools, and deletes empty pools.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::free::{CidrTrie, Span};
use crate::record::{
    Allocation, AllocationId, Ended, EndedHolder, Extras, Holder, PackedLabels, Pool, PoolId,
    TenantId, TextId,
};
use crate::state::State;
use crate::state::layout::holder_network;
use crate::state::store::{Actor, Happened};
use crate::state::validation::revision_check;
use crate::types::{
    AllocationView, ChildBlock, EndReason, EventKind, Labels, Name, ObjectKind, Outcome, Phase,
    PoolRef, PoolSource, PoolSpec, PoolView, Prefix, Rejection, count,
};

use super::closing::{Origin, open_check};
use super::constraints::{drain_check, family_check, length_check};
use super::fields::{Bounds, Parent};
use super::network_config::check_network_config;
use super::{difference, fields};

/// Maximum number of holders listed when the deletion of a pool is rejected.
pub(crate) const HOLDERS_SHOWN: usize = 10;

/// The decision for a request to create a pool.
enum PoolPlan {
    /// An identical pool already exists.
    Repeat(PoolId),
    /// The pool is created.
    Make(Box<Make>),
}

/// The plan for a new pool.
struct Make {
    tenant: TenantId,
    fields: fields::Resolved,
    /// The parent of a child pool, and the block to carve from it.
    carve: Option<(PoolId, Prefix)>,
    /// The blocks to reserve, with their reasons.
    withheld: BTreeMap<Prefix, Arc<str>>,
}

impl State {
    pub(crate) fn pool_create(
        &mut self,
        who: Actor<'_>,
        spec: &PoolSpec,
    ) -> Result<Outcome, Rejection> {
        self.pool_create_as(who, spec, Origin::Request)
    }

    pub(crate) fn pool_create_as(
        &mut self,
        who: Actor<'_>,
        spec: &PoolSpec,
        origin: Origin,
    ) -> Result<Outcome, Rejection> {
        match self.pool_plan(spec, origin)? {
            PoolPlan::Repeat(id) => Ok(Outcome::PoolRepeated(Box::new(self.pool_view(id)))),
            PoolPlan::Make(make) => {
                let id = self.pool_commit(who, spec, *make, origin);
                Ok(Outcome::PoolCreated(Box::new(self.pool_view(id))))
            }
        }
    }

    fn pool_plan(&self, spec: &PoolSpec, origin: Origin) -> Result<PoolPlan, Rejection> {
        fields::check_alone(spec)?;
        let tenant = self.tenant_find(&spec.tenant)?;
        if let Some(id) = self.pool_find(tenant, &spec.name) {
            if let (Some((parent, _)), Origin::Request) = (self.tables.pool(id).parent, origin) {
                // Like a repeated claim: the block may have changed hands.
                open_check(self.tables.pool(parent))?;
            }
            return match difference::difference(self.tables.pool(id), spec) {
                None => Ok(PoolPlan::Repeat(id)),
                Some(field) => Err(Rejection::AlreadyExists {
                    kind: ObjectKind::Pool,
                    name: spec.name.clone(),
                    field: String::from(field),
                }),
            };
        }
        let make = match &spec.source {
            PoolSource::Root { space, cidrs } => {
                let fields = fields::root(spec, space.as_ref(), cidrs)?;
                check_network_config(&spec.network_config, fields.family)?;
                let withheld = fields::withheld(spec, &fields)?;
                for block in &fields.blocks {
                    self.root_check(tenant, &fields.space, block.cidr)?;
                }
                self.pool_quota_check(tenant)?;
                Make {
                    tenant,
                    fields,
                    carve: None,
                    withheld,
                }
            }
            PoolSource::Child { parent, block } => {
                self.child_plan(spec, tenant, parent, *block, origin)?
            }
        };
        Ok(PoolPlan::Make(Box::new(make)))
    }

    fn child_plan(
        &self,
        spec: &PoolSpec,
        tenant: TenantId,
        parent: &PoolRef,
        asked: ChildBlock,
        origin: Origin,
    ) -> Result<Make, Rejection> {
        let parent_id = self.pool_resolve((tenant, &spec.tenant), parent)?;
        let parent = self.tables.pool(parent_id);
        fields::check_depth(parent)?;
        family_check("family", spec.family, parent.family)?;
        let (field, length) = match asked {
            ChildBlock::Length(length) => ("prefixLength", length),
            ChildBlock::Cidr(cidr) => {
                family_check("cidr", Some(cidr.family()), parent.family)?;
                ("cidr", cidr.length())
            }
        };
        let length = length_check(field, Some(length), parent)?;
        // The bounds follow from the length of the block: they are checked before it is chosen.
        Bounds::of(spec, parent.family, length)?;
        check_network_config(&spec.network_config, parent.family)?;
        if origin == Origin::Request {
            open_check(parent)?;
        }
        if !parent.is_closed() {
            drain_check(parent)?;
        }
        // The next free block must be found before its gateway and exclusions can be validated. Exhaustion is still
        // reported only after the quota check.
        let block = match asked {
            ChildBlock::Length(_) => {
                self.next_free(parent_id, length, &[Span::ALL])
                    .or_else(|full| {
                        self.pool_quota_check(tenant)?;
                        Err(full)
                    })?
            }
            ChildBlock::Cidr(cidr) => {
                self.inside_check("cidr", parent_id, cidr)?;
                cidr
            }
        };
        let inherited = parent
            .block_of(block)
            .expect("a block that is carved lies in the parent");
        let parent = Parent {
            space: &parent.space,
            block: inherited,
            depth: parent.depth,
        };
        let fields = fields::child(spec, &parent, block)?;
        let withheld = fields::withheld(spec, &fields)?;
        self.exact_check("cidr", parent_id, block)?;
        self.pool_quota_check(tenant)?;
        Ok(Make {
            tenant,
            fields,
            carve: Some((parent_id, block)),
            withheld,
        })
    }

    /// Checks that no root pool of the (tenant, space) overlaps the block.
    fn root_check(&self, tenant: TenantId, space: &Name, cidr: Prefix) -> Result<(), Rejection> {
        match self.index.root_overlapping(tenant, space, cidr) {
            None => Ok(()),
            Some((other, pool)) => Err(Rejection::CidrOverlap {
                cidr,
                other,
                pool: self.tables.pool(pool).spec.name.clone(),
            }),
        }
    }

    fn pool_commit(
        &mut self,
        who: Actor<'_>,
        spec: &PoolSpec,
        make: Make,
        origin: Origin,
    ) -> PoolId {
        let closure = self.closure_of_new(spec, make.carve.map(|(parent, _)| parent), origin);
        let revision = self.revision_open();
        let wall_ms = self.meta.clock.wall_ms();
        let text = self.text_intern(spec.name.as_str());
        let pool = self.tables.pools.next_id();
        let carved = make.carve.map(|(parent, block)| {
            let generation = self.generation_next();
            let id = self.allocation_insert(Allocation {
                block,
                phase: Phase::Allocated,
                returned: false,
                pool: parent,
                generation,
                revision,
                allocated_at_ms: wall_ms,
                holder: Holder::Child { pool },
            });
            match spec.source {
                PoolSource::Child {
                    block: ChildBlock::Length(_),
                    ..
                } => self.content_hand_out(parent, block),
                PoolSource::Child { .. } | PoolSource::Root { .. } => self.content_touch(parent),
            }
            (parent, id, generation)
        });
        let id = self.pool_insert(Pool {
            spec: Arc::new(spec.clone()),
            tenant: make.tenant,
            text,
            space: make.fields.space,
            family: make.fields.family,
            parent: carved.map(|(parent, id, _)| (parent, id)),
            depth: make.fields.depth,
            blocks: make.fields.blocks,
            min_prefix_length: make.fields.bounds.min,
            max_prefix_length: make.fields.bounds.max,
            default_prefix_length: make.fields.bounds.default,
            draining_since_ms: spec.drain.then_some(wall_ms),
            revision,
            created_revision: revision,
            created_at_ms: wall_ms,
            updated_at_ms: wall_ms,
            closure,
        });
        assert!(id == pool, "a pool gets the id that its hold was given");
        for (block, reason) in make.withheld {
            self.reserve(pool, block, reason);
        }
        self.content_touch(pool);
        let tenant = self.tables.tenant(make.tenant).text;
        let (generation, allocation) = carved.map_or((0, 0), |(_, allocation, generation)| {
            (generation, allocation)
        });
        self.event_push(
            who,
            Happened {
                generation,
                allocation,
                ..Happened::of(EventKind::PoolCreated, tenant, text)
            },
        );
        id
    }

    pub(crate) fn pool_delete(
        &mut self,
        who: Actor<'_>,
        tenant: &Name,
        pool: &Name,
        if_revision: Option<u64>,
    ) -> Result<Outcome, Rejection> {
        let id = self.pool_delete_plan(tenant, pool, if_revision)?;
        Ok(Outcome::PoolDeleted(Box::new(
            self.pool_delete_commit(who, id),
        )))
    }

    fn pool_delete_plan(
        &self,
        tenant: &Name,
        pool: &Name,
        if_revision: Option<u64>,
    ) -> Result<PoolId, Rejection> {
        let id = self.pool_get(tenant, pool)?;
        revision_check(if_revision, self.tables.pool(id).revision)?;
        let index = self.pool_index(id);
        let claims = index
            .held
            .claims
            .allocated
            .saturating_add(index.held.claims.released);
        let children = count(index.held.children.len());
        if claims > 0 || children > 0 {
            return Err(Rejection::PoolInUse {
                pool: pool.clone(),
                claims,
                children,
                holders: self.first_holders(id),
            });
        }
        Ok(id)
    }

    /// The first holders of a pool by address.
    fn first_holders(&self, pool: PoolId) -> Vec<AllocationView> {
        self.first_holders_of(self.pool_index(pool).tries.iter())
    }

    /// The first holders in some of a pool's CIDRs, without reservations. The scan is bounded by the maximum number of
    /// reservations plus the holders returned.
    pub(crate) fn first_holders_of<'a>(
        &self,
        tries: impl Iterator<Item = &'a CidrTrie>,
    ) -> Vec<AllocationView> {
        let mut holders = Vec::new();
        for trie in tries {
            let visited = trie.allocations_from(&self.index.nodes, None, &mut |id| {
                if !self.tables.allocation(id).is_own_reservation() {
                    holders.push(self.allocation_view(id));
                }
                if holders.len() < HOLDERS_SHOWN {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            });
            if visited.is_break() {
                break;
            }
        }
        holders
    }

    pub(crate) fn pool_delete_commit(&mut self, who: Actor<'_>, id: PoolId) -> PoolView {
        let revision = self.revision_open();
        let view = self.pool_view(id);
        for reservation in self.all_allocations(id) {
            self.allocation_remove(reservation);
        }
        let pool = self.tables.pool(id);
        let tenant = self.tables.tenant(pool.tenant).text;
        let mut happened = Happened::of(EventKind::PoolDeleted, tenant, pool.text);
        happened.ends = pool.parent.is_some();
        match pool.parent {
            None => self.pool_remove(id),
            Some((parent, allocation)) => {
                let space = self.space_text(parent);
                let ended = self.ended_child(id, allocation, revision, space);
                happened.generation = ended.generation;
                happened.allocation = allocation;
                self.ended_push(ended);
                self.allocation_end(allocation);
                self.content_touch(parent);
                self.pool_remove(id);
            }
        }
        // The pool's name stays interned, because its history record or this event refers to it.
        happened.pool = self.text_intern(view.spec.name.as_str());
        self.event_push(who, happened);
        view
    }

    /// Builds the history record for the end of a child pool's allocation.
    fn ended_child(
        &self,
        id: PoolId,
        allocation: AllocationId,
        revision: u64,
        space: TextId,
    ) -> Ended {
        let (pool, allocation) = (self.tables.pool(id), self.tables.allocation(allocation));
        let parent = self.tables.pool(allocation.pool);
        let (subnet, gateway) = holder_network(parent, allocation.block);
        let tenant = self.tables.tenant(pool.tenant);
        Ended {
            block: allocation.block,
            subnet_length: subnet.length(),
            gateway,
            returned: allocation.returned,
            generation: allocation.generation,
            revision,
            gone: revision,
            reason: EndReason::PoolDeleted,
            freed: None,
            allocated_at_ms: allocation.allocated_at_ms,
            until_ms: self.meta.clock.wall_ms(),
            tenant_serial: tenant.serial,
            tenant: tenant.text,
            pool_tenant: self.tables.tenant(parent.tenant).text,
            pool: parent.text,
            space,
            holder: EndedHolder::Child {
                name: pool.spec.name.clone(),
                extras: child_extras(&pool.spec),
            },
        }
    }

    /// All allocations of a pool, by address. For a pool that can be deleted, these are its reservations.
    fn all_allocations(&self, pool: PoolId) -> Vec<AllocationId> {
        let mut allocations = Vec::new();
        for trie in &self.pool_index(pool).tries {
            let visited = trie.allocations_from(&self.index.nodes, None, &mut |id| {
                allocations.push(id);
                ControlFlow::Continue(())
            });
            assert!(visited.is_continue(), "every hold is visited");
        }
        allocations
    }
}

/// A child pool's owner and labels, for its history record.
fn child_extras(spec: &PoolSpec) -> Option<Arc<Extras>> {
    (spec.owner.is_some() || !spec.labels.is_empty()).then(|| {
        Arc::new(Extras {
            owner: spec.owner.clone(),
            within: Box::default(),
            selector: None,
            labels: PackedLabels::new(&spec.labels),
            annotations: PackedLabels::new(&Labels::new()),
            description: Box::from(""),
        })
    })
}
