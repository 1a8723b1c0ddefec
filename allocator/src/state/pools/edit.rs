//! Applies an edit to a pool. Existing allocations keep their addresses; those that violate the new policy are counted.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::planted_bugs::{Bug, planted};
use crate::record::{AllocationId, Holder, Pool, PoolId, TenantId};
use crate::rules::Rule;
use crate::state::State;
use crate::state::layout::{end_exclusions, widest};
use crate::state::store::{Actor, Happened};
use crate::state::validation::{Problems, invalid, labels_check, revision_check};
use crate::types::{
    ChildBlock, EventKind, Exclusion, Name, Outcome, PoolChange, PoolEdit, PoolRef, PoolSource,
    PoolSpec, Prefix, Rejection, SPACE_DEFAULT,
};

use super::constraints::family_check;
use super::fields::{Bounds, Resolved};
use super::network_config::{check_network_config, dns_changed, parameters_changed};
use super::{aliases, fields, gateways};

/// The plan of an edit.
struct Edited {
    id: PoolId,
    spec: PoolSpec,
    fields: Resolved,
    /// The reservations to remove.
    freed: Vec<AllocationId>,
    reserved: BTreeMap<Prefix, Arc<str>>,
}

impl State {
    pub(crate) fn pool_edit(
        &mut self,
        who: Actor<'_>,
        edit: &PoolEdit,
    ) -> Result<Outcome, Rejection> {
        let id = self.pool_get(&edit.tenant, &edit.pool)?;
        let pool = self.tables.pool(id);
        revision_check(edit.if_revision, pool.revision)?;
        let spec = changed(pool, &edit.changes, |parent| self.is_child_of(pool, parent))?;
        if spec != *pool.spec {
            let edited = self.pool_edit_plan(id, spec)?;
            if edited.spec != *self.tables.pool(id).spec {
                self.pool_edit_commit(who, edited);
            }
            if planted(Bug::RenumberedOnEdit) {
                self.renumber(who, id)?;
            }
        }
        if edit.changes.contains(&PoolChange::Drain(false)) {
            self.pool_open_commit(who, id);
        }
        Ok(Outcome::PoolEdited(Box::new(self.pool_view(id))))
    }

    /// The planted bug of that name: a holder of the pool has to take what it gets now.
    fn renumber(&mut self, who: Actor<'_>, pool: PoolId) -> Result<(), Rejection> {
        let held = self.tables.allocations.iter().find_map(|(id, allocation)| {
            let claim = allocation.claim().filter(|_| allocation.kept().is_none())?;
            (allocation.pool == pool).then(|| (id, self.claim_view(allocation, claim).spec))
        });
        if let Some((id, spec)) = held {
            self.release_commit(who, id, EventKind::Released);
            self.claim_create(who, &spec)?;
        }
        Ok(())
    }

    fn pool_edit_plan(&self, id: PoolId, mut spec: PoolSpec) -> Result<Edited, Rejection> {
        let pool = self.tables.pool(id);
        fields::check_alone(&spec)?;
        let mut fields = match &spec.source {
            PoolSource::Root { space, cidrs } => {
                for (place, one) in cidrs.iter().enumerate() {
                    family_check(
                        &format!("cidrs[{place}]"),
                        Some(one.cidr.family()),
                        pool.family,
                    )?;
                }
                fields::root(&spec, space.as_ref(), cidrs)?
            }
            PoolSource::Child { .. } => self.child_fields(pool, &spec)?,
        };
        if self.follows(Rule::GatewaysStay) {
            gateways::keep(pool, &mut fields);
            self.gateways_check(id, &spec, &fields)?;
            let former = gateways::former(pool, &spec, &fields);
            spec.exclude.extend(former);
            let left_out = gateways::left_out(pool, &spec, &fields);
            spec.exclude.extend(left_out);
        }
        let cidrs: Vec<Prefix> = fields.blocks.iter().map(|block| block.cidr).collect();
        aliases::narrow(&pool.spec, &mut spec, &cidrs);
        check_network_config(&spec.network_config, fields.family)?;
        self.pool_classes_check(pool.tenant, &spec, pool.family, Some(&pool.spec))?;
        let withheld = fields::withheld(&spec, &fields)?;
        self.shared_gateways_edit_check(id, &spec, &fields.blocks, &withheld)?;
        if pool.parent.is_none() {
            for block in &fields.blocks {
                self.root_conflict(pool.tenant, &pool.space, block.cidr, id)?;
            }
        }
        for block in &pool.blocks {
            if fields.blocks.iter().all(|kept| kept.cidr != block.cidr) {
                self.unheld_check(id, block.cidr)?;
            }
        }
        if spec.reservations != pool.spec.reservations {
            for end in end_exclusions(&spec, &fields.blocks) {
                self.unclaimed_end_check(id, &end)?;
            }
        }
        let mut reserved = self.reservations(id, &withheld)?;
        let mut freed = Vec::new();
        // A CIDR that goes takes its reservations along, though another one may withhold the same.
        let stays = |block: Prefix| {
            let cidr = pool.block_of(block).map(|block| block.cidr);
            fields.blocks.iter().any(|after| Some(after.cidr) == cidr)
        };
        for (block, allocation) in &self.pool_index(id).withheld {
            match (
                reserved.get(block),
                &self.tables.allocation(*allocation).holder,
            ) {
                (Some(reason), Holder::Reservation { reason: there })
                    if reason == there && stays(*block) =>
                {
                    reserved.remove(block);
                }
                _ => freed.push(*allocation),
            }
        }
        Ok(Edited {
            id,
            spec,
            fields,
            freed,
            reserved,
        })
    }

    /// Resolves the fields of a child pool. It keeps what it inherited at its creation, unless its own subnet or
    /// gateway is edited.
    fn child_fields(&self, pool: &Pool, spec: &PoolSpec) -> Result<Resolved, Rejection> {
        let block = pool.blocks.first().expect("a child has its block");
        if spec.subnet != pool.spec.subnet || spec.gateway != pool.spec.gateway {
            let (parent, _) = pool.parent.expect("a child has a parent");
            return fields::child(spec, self.tables.pool(parent), block.cidr);
        }
        for block in &pool.blocks {
            fields::check_private("privateOnly", block.cidr, spec)?;
        }
        Ok(Resolved {
            space: pool.space.clone(),
            family: pool.family,
            depth: pool.depth,
            blocks: pool.blocks.clone(),
            bounds: Bounds::of(spec, pool.family, widest(pool.cidrs().into_iter()))?,
        })
    }

    /// Checks that no other root pool of the (tenant, space) overlaps the block.
    fn root_conflict(
        &self,
        tenant: TenantId,
        space: &Name,
        cidr: Prefix,
        own: PoolId,
    ) -> Result<(), Rejection> {
        let around = self.index.root_overlapping(tenant, space, cidr);
        // At most the pool's own blocks are passed over.
        let inside = self.index.roots_inside(tenant, space, cidr);
        match around
            .into_iter()
            .chain(inside)
            .find(|(_, pool)| *pool != own)
        {
            None => Ok(()),
            Some((other, pool)) => Err(Rejection::CidrOverlap {
                cidr,
                other,
                pool: self.tables.pool(pool).spec.name.clone(),
            }),
        }
    }

    /// Checks that a CIDR contains nothing but the pool's own reservations.
    fn unheld_check(&self, id: PoolId, cidr: Prefix) -> Result<(), Rejection> {
        let trie = self.pool_index(id).trie(cidr);
        let holders = self.first_holders_of(trie.into_iter());
        if holders.is_empty() {
            return Ok(());
        }
        Err(Rejection::CidrInUse {
            pool: self.tables.pool(id).spec.name.clone(),
            cidr,
            holders,
        })
    }

    /// Checks that no claim has addresses that the pool is to reserve at an end. It could not return to them.
    fn unclaimed_end_check(&self, id: PoolId, end: &Exclusion) -> Result<(), Rejection> {
        let first = Prefix::around(end.first, self.tables.pool(id).family.bits());
        let Some((first, trie)) = first.and_then(|it| Some((it, self.pool_index(id).trie(it)?)))
        else {
            return Ok(());
        };
        let covering = trie.covering(&self.index.nodes, first);
        let start = covering.map_or(end.first, |held| self.tables.allocation(held).block.first());
        let mut claimed = None;
        let _end = trie.allocations_from(&self.index.nodes, Some(start), &mut |held| {
            let allocation = self.tables.allocation(held);
            if allocation.block.first() > end.last {
                return ControlFlow::Break(());
            }
            if allocation.claim().is_some() && allocation.obeys_policy() {
                claimed = Some(allocation.block);
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        });
        claimed.map_or(Ok(()), |block| {
            let problem = format!("would cover {block}, which a claim holds or keeps");
            Err(invalid(
                "reservations",
                &problem,
                String::from("only free addresses"),
            ))
        })
    }

    fn pool_edit_commit(&mut self, who: Actor<'_>, edited: Edited) {
        let id = edited.id;
        let revision = self.revision_open();
        let wall_ms = self.meta.clock.wall_ms();
        for allocation in edited.freed {
            self.allocation_remove(allocation);
        }
        let before = self.tables.pool(id).clone();
        let (tenant, text) = (self.tables.tenant(before.tenant).text, before.text);
        let draining_since_ms = before.draining_since_ms.or(Some(wall_ms));
        let holds_otherwise = before.blocks != edited.fields.blocks
            || before.spec.strategy != edited.spec.strategy
            || before.spec.exclude != edited.spec.exclude
            || before.spec.reservations != edited.spec.reservations
            || before.spec.usable_only != edited.spec.usable_only
            || before.spec.keep_empty_seconds != edited.spec.keep_empty_seconds
            || before.min_prefix_length != edited.fields.bounds.min
            || before.max_prefix_length != edited.fields.bounds.max
            || before.default_prefix_length != edited.fields.bounds.default;
        self.pool_replace(
            id,
            Pool {
                draining_since_ms: draining_since_ms.filter(|_| edited.spec.drain),
                spec: Arc::new(edited.spec),
                blocks: edited.fields.blocks,
                min_prefix_length: edited.fields.bounds.min,
                max_prefix_length: edited.fields.bounds.max,
                default_prefix_length: edited.fields.bounds.default,
                revision,
                updated_at_ms: wall_ms,
                ..before
            },
        );
        for (block, reason) in edited.reserved {
            self.reserve(id, block, reason);
        }
        if holds_otherwise {
            self.content_touch(id);
        }
        self.event_push(who, Happened::of(EventKind::PoolChanged, tenant, text));
    }
}

/// The pool's specification after the changes.
fn changed(
    pool: &Pool,
    changes: &[PoolChange],
    is_parent: impl Fn(&PoolRef) -> bool,
) -> Result<PoolSpec, Rejection> {
    let mut spec = PoolSpec::clone(&pool.spec);
    let mut problems = Problems::default();
    for change in changes {
        match change {
            PoolChange::Name(name) => problems.immutable("name", name.as_ref() == Some(&spec.name)),
            PoolChange::Space(space) => {
                let default = space.is_none()
                    && (pool.parent.is_some() || pool.space.as_str() == SPACE_DEFAULT);
                problems.immutable("space", default || space.as_ref() == Some(&pool.space));
            }
            PoolChange::Family(family) => {
                problems.immutable("family", family.is_none_or(|family| family == pool.family));
            }
            PoolChange::Parent(parent) => {
                let same = parent.as_ref().map_or(pool.parent.is_none(), &is_parent);
                problems.immutable("parent", same);
            }
            PoolChange::PrefixLength(length) => {
                problems.immutable("prefixLength", *length == child_block(&spec).0);
            }
            PoolChange::Cidr(cidr) => {
                problems.immutable("cidr", *cidr == child_block(&spec).1);
            }
            PoolChange::Owner(owner) => problems.immutable("owner", *owner == spec.owner),
            PoolChange::CarvedFor(class) => {
                problems.immutable("carvedFor", *class == spec.carved_for);
            }
            PoolChange::Cidrs(asked) => match &mut spec.source {
                PoolSource::Root { cidrs, .. } => cidrs.clone_from(asked),
                PoolSource::Child { .. } => problems.immutable("cidrs", *asked == spec.child_cidrs),
            },
            PoolChange::Dns(parts) => dns_changed(&mut spec.network_config.dns, parts.as_deref()),
            PoolChange::Parameters(change) => {
                parameters_changed(&mut spec.network_config.parameters, change.as_ref());
            }
            plain => plain.assign(&mut spec),
        }
    }
    problems.check()?;
    labels_check(&spec.labels, &spec.annotations)?;
    Ok(spec)
}

/// The length and the block that a child was carved by.
fn child_block(spec: &PoolSpec) -> (Option<u8>, Option<Prefix>) {
    if !spec.child_cidrs.is_empty() {
        return (None, None);
    }
    match &spec.source {
        PoolSource::Root { .. } => (None, None),
        PoolSource::Child {
            block: ChildBlock::Length(length),
            ..
        } => (Some(*length), None),
        PoolSource::Child {
            block: ChildBlock::Cidr(cidr),
            ..
        } => (None, Some(*cidr)),
    }
}
