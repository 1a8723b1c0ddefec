//! Creates root pools and child pools, and deletes empty pools.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;
use core::ops::ControlFlow;

use crate::free::{CidrTrie, Span};
use crate::record::{AllocationId, Pool, PoolId, TenantId};
use crate::rules::Rule;
use crate::state::State;
use crate::state::store::{Actor, Happened};
use crate::state::validation::revision_check;
use crate::types::{
    AllocationView, ChildBlock, EventKind, Name, ObjectKind, Outcome, PoolRef, PoolSource,
    PoolSpec, PoolView, Prefix, Rejection, count,
};

use super::closing::{Origin, open_check};
use super::constraints::{drain_check, family_check, length_check, spans_through, through_check};
use super::fields::Bounds;
use super::network_config::check_network_config;
use super::{aliases, difference, fields};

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
    /// The pool from which the blocks of a child pool are carved.
    parent: Option<PoolId>,
    /// The blocks to reserve, with their reasons.
    withheld: BTreeMap<Prefix, Arc<str>>,
}

impl Make {
    fn cidrs(&self) -> Vec<Prefix> {
        self.fields.blocks.iter().map(|block| block.cidr).collect()
    }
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
            let pool = self.tables.pool(id);
            let mut asked = spec.clone();
            if let (PoolSource::Child { parent, .. }, Some(there)) =
                (&mut asked.source, pool.parent_id())
                && self.is_child_of(pool, parent)
            {
                parent.name = self.pool_names(there).1;
            }
            if self.follows(Rule::ResolvedFieldsMatch) {
                difference::resolved_as_stated(pool, &mut asked);
            }
            return match difference::difference(pool, &asked) {
                None => Ok(PoolPlan::Repeat(id)),
                Some(field) => Err(Rejection::AlreadyExists {
                    kind: ObjectKind::Pool,
                    name: spec.name.clone(),
                    field: String::from(field),
                }),
            };
        }
        self.no_alias_check(tenant, &spec.name)?;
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
                    parent: None,
                    withheld,
                }
            }
            PoolSource::Child { parent, block } => {
                self.child_plan_among(spec, tenant, parent, *block, origin)?
            }
        };
        self.aliases_check(tenant, spec, &make.cidrs())?;
        self.pool_classes_check(tenant, spec, make.fields.family, None)?;
        Ok(PoolPlan::Make(Box::new(make)))
    }

    /// Plans a child pool in its parent or, if that is an alias, in the first of its pools that has the block.
    fn child_plan_among(
        &self,
        spec: &PoolSpec,
        tenant: TenantId,
        parent: &PoolRef,
        asked: ChildBlock,
        origin: Origin,
    ) -> Result<Make, Rejection> {
        let mut parents = self.pools_resolve((tenant, &spec.tenant), parent)?;
        if let ChildBlock::Cidr(cidr) = asked {
            parents.sort_by_key(|id| self.tables.pool(*id).block_of(cidr).is_none());
        }
        let mut refused = None;
        for id in parents {
            match self.child_plan(spec, tenant, (id, &parent.name), asked, origin) {
                Ok(make) => return Ok(make),
                Err(refusal) => refused = refused.or(Some(refusal)),
            }
        }
        Err(refused.expect("a reference that resolves has a pool"))
    }

    fn child_plan(
        &self,
        spec: &PoolSpec,
        tenant: TenantId,
        (parent_id, named): (PoolId, &Name),
        asked: ChildBlock,
        origin: Origin,
    ) -> Result<Make, Rejection> {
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
        let listed = spec.child_cidrs.iter().map(|one| one.cidr);
        let widest = listed.clone().map(Prefix::length).fold(length, u8::min);
        Bounds::of(spec, parent.family, widest)?;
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
                let spans = spans_through(Cow::Borrowed(&[Span::ALL]), parent, named);
                self.next_free(parent_id, length, &spans).or_else(|full| {
                    self.pool_quota_check(tenant)?;
                    Err(full)
                })?
            }
            ChildBlock::Cidr(cidr) => {
                self.inside_check("cidr", parent_id, cidr)?;
                cidr
            }
        };
        for cidr in listed.chain([block]) {
            self.inside_check("cidrs", parent_id, cidr)?;
            length_check("cidrs", Some(cidr.length()), parent)?;
            through_check(cidr, parent, named)?;
        }
        let fields = fields::child(spec, parent, block)?;
        let withheld = fields::withheld(spec, &fields)?;
        for block in &fields.blocks {
            self.exact_check("cidr", parent_id, block.cidr)?;
            self.new_gateway_check(parent_id, block)?;
        }
        self.pool_quota_check(tenant)?;
        Ok(Make {
            tenant,
            fields,
            parent: Some(parent_id),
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
        let closure = self.closure_of_new(spec, make.parent, origin);
        let revision = self.revision_open();
        let wall_ms = self.meta.clock.wall_ms();
        let text = self.text_intern(spec.name.as_str());
        let pool = self.tables.pools.next_id();
        let mut spec = spec.clone();
        spec.aliases = aliases::clipped(take(&mut spec.aliases), &make.cidrs());
        let mut carved = Vec::new();
        if let (Some(id), PoolSource::Child { parent, block }) = (make.parent, &mut spec.source) {
            // The request may have named an alias.
            parent.name = self.pool_names(id).1;
            for (cidr, generation) in make.cidrs().into_iter().zip(self.generations_ahead()) {
                let allocation = self.child_allocation((id, pool), cidr, generation);
                carved.push(self.allocation_insert(allocation));
                match block {
                    ChildBlock::Length(_) => self.content_hand_out(id, cidr),
                    ChildBlock::Cidr(_) => self.content_touch(id),
                }
            }
        }
        let id = self.pool_insert(Pool {
            draining_since_ms: spec.drain.then_some(wall_ms),
            spec: Arc::new(spec),
            tenant: make.tenant,
            text,
            space: make.fields.space,
            family: make.fields.family,
            parent: make.parent.zip(carved.first().copied()),
            depth: make.fields.depth,
            blocks: make.fields.blocks,
            min_prefix_length: make.fields.bounds.min,
            max_prefix_length: make.fields.bounds.max,
            default_prefix_length: make.fields.bounds.default,
            revision,
            created_revision: revision,
            created_at_ms: wall_ms,
            updated_at_ms: wall_ms,
            closure,
            further: carved.iter().skip(1).copied().collect(),
            replanned_revision: 0,
        });
        assert!(id == pool, "a pool gets the id that its hold was given");
        let tenant = self.tables.tenant(make.tenant).text;
        let mut happened = Happened::of(EventKind::PoolCreated, tenant, text);
        let mut carved = carved.into_iter();
        if let Some(allocation) = carved.next() {
            (happened.generation, happened.allocation) = (self.generation_next(), allocation);
        }
        if carved.len() > 0 {
            // The history finds the event of an allocation by the generation counter at that event.
            self.event_push(who, happened);
            carved.for_each(|allocation| self.block_added(who, allocation));
            self.pool_reserve(pool, make.withheld);
        } else {
            self.pool_reserve(pool, make.withheld);
            self.event_push(who, happened);
        }
        id
    }

    fn pool_reserve(&mut self, pool: PoolId, withheld: BTreeMap<Prefix, Arc<str>>) {
        for (block, reason) in withheld {
            self.reserve(pool, block, reason);
        }
        self.content_touch(pool);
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
        self.unheld_range_check(id)?;
        let index = self.pool_index(id);
        let claims = index
            .held
            .claims
            .allocated
            .saturating_add(index.held.claims.released);
        let children = count(index.held.child_pools.len());
        if claims > 0 || children > 0 {
            return Err(Rejection::PoolInUse {
                pool: pool.clone(),
                claims,
                children,
                holders: self.first_holders(id),
            });
        }
        self.kept_gateways_check(id, id)?;
        Ok(id)
    }

    /// The first holders of a pool by address.
    pub(crate) fn first_holders(&self, pool: PoolId) -> Vec<AllocationView> {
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
        self.revision_open();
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
                for further in pool.further.clone() {
                    self.block_removed(who, further, None);
                    self.allocation_end(further);
                }
                let ended = self.ended_child(allocation);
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
