//! Creates a claim: validates the request, chooses an address block and allocates it.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;

use crate::legacy;
use crate::record::{
    Allocation, AllocationId, Claim, ClaimMarks, Extras, Holder, PackedLabels, Pool, PoolId,
    PreviousAllocationTimes, RequestedClaimFields, TenantId,
};
use crate::state::State;
use crate::state::managers::check_manager_agrees;
use crate::state::pools::closing::{check_pool_open, check_pool_open_to_pods};
use crate::state::pools::constraints;
use crate::state::pools::constraints::{
    check_family_matches_pool, check_pool_not_draining, reservation_prefix_length,
    resolve_pool_prefix_length,
};
use crate::state::store::RequestActor;
use crate::state::validation::invalid_field_rejection;
use crate::types::{
    ClaimFrom, ClaimSpec, ClassChoice, EventKind, ExportedMarks, Manager, Outcome, Phase,
    Placement, Prefix, Rejection,
};

use super::decision::{BlockRequest, ClaimDecision};
use super::lifecycle::claim_lifecycle_check;
use super::placement::validate_placement;

impl State {
    pub(crate) fn claim_create(
        &mut self,
        actor: RequestActor<'_>,
        spec: &ClaimSpec,
    ) -> Result<Outcome, Rejection> {
        if let Some(status) = spec.exported.as_deref() {
            return self
                .with_rollback_on_rejection(|state| state.claim_import(actor, spec, *status));
        }
        match spec.class() {
            Some(choice) => self.claim_create_from_class(actor, spec, choice),
            None => self.claim_create_or_recover(actor, spec),
        }
    }

    /// Creates a claim, after the pools of its class have been carved.
    pub(crate) fn claim_create_or_recover(
        &mut self,
        actor: RequestActor<'_>,
        spec: &ClaimSpec,
    ) -> Result<Outcome, Rejection> {
        if spec.recovery {
            return self.claim_recover(actor, spec);
        }
        match &spec.node_block {
            None => self
                .claim_with_expiry_sweep(spec, |state| state.claim_decide_and_execute(actor, spec)),
            Some(node) => self.claim_from_node_blocks(actor, spec, node),
        }
    }

    pub(super) fn claim_decide_and_execute(
        &mut self,
        actor: RequestActor<'_>,
        spec: &ClaimSpec,
    ) -> Result<Outcome, Rejection> {
        let decision = self.claim_decide(spec)?;
        Ok(self.execute_claim_decision(actor, spec, &decision))
    }

    pub(super) fn execute_claim_decision(
        &mut self,
        actor: RequestActor<'_>,
        spec: &ClaimSpec,
        decision: &ClaimDecision,
    ) -> Outcome {
        let id = match *decision {
            ClaimDecision::Existing(id) => {
                return Outcome::ClaimRepeated(Box::new(self.claim_view_by_id(id)));
            }
            ClaimDecision::ReuseGraceBlock {
                tenant,
                grace_block,
            } => self.grace_block_reuse_commit(actor, spec, tenant, grace_block),
            ClaimDecision::Allocate {
                tenant,
                pool,
                block,
            } => self.claim_commit(actor, spec, tenant, pool, block),
        };
        Outcome::ClaimCreated(Box::new(self.claim_view_by_id(id)))
    }

    fn claim_decide(&self, spec: &ClaimSpec) -> Result<ClaimDecision, Rejection> {
        validate_claim_fields(spec)?;
        let tenant = self.tenant_find_or_reject(&spec.tenant)?;
        let existing = self.claim_find(tenant, &spec.name);
        if self.is_recovering() && !spec.recovery {
            self.check_claim_pools_open(spec, tenant, existing, check_pool_open)?;
        }
        if !self.tables.tenant(tenant).roll_call.is_empty()
            && existing.is_none()
            && !spec.recovery
            && spec.exported.is_none()
            && legacy::claim_manager(spec) == Some(Manager::Cni)
        {
            self.check_claim_pools_open(spec, tenant, None, check_pool_open_to_pods)?;
        }
        if let Some(id) = existing {
            return match self.first_differing_claim_field(id, spec) {
                None => Ok(ClaimDecision::Existing(id)),
                Some(field) => Err(Rejection::ClaimMismatch {
                    claim: spec.name.clone(),
                    field: String::from(field),
                }),
            };
        }
        let own = self.own_grace_block(spec, tenant);
        if let Some(grace_block) = own.or_else(|| self.grace_block_in_inserted_pool(spec, tenant)) {
            return Ok(ClaimDecision::ReuseGraceBlock {
                tenant,
                grace_block,
            });
        }
        if let (ClaimFrom::Pool(reference), None, None) =
            (&spec.from, &spec.node_block, spec.preferred)
            && let Ok(id) = self.resolve_pool_reference((tenant, &spec.tenant), reference)
        {
            return self.claim_decide_in_pool(spec, tenant, id);
        }
        if let Some(grace_block) = self.grace_block_in_merged_pool(spec, tenant) {
            return Ok(ClaimDecision::ReuseGraceBlock {
                tenant,
                grace_block,
            });
        }
        let mut pools = self.claim_candidate_pools(spec)?;
        self.move_preferred_pool_first(spec, &mut pools)?;
        self.claim_decide_among_pools(spec, tenant, pools)
            .unwrap_or_else(|| Err(no_matching_pool_rejection(spec)))
    }

    /// Rejects a claim that is, or could be, in a closed pool. A selector does not skip a closed pool, because the
    /// holder may have got a block there after the backup.
    fn check_claim_pools_open(
        &self,
        spec: &ClaimSpec,
        tenant: TenantId,
        existing: Option<AllocationId>,
        check: fn(&Pool) -> Result<(), Rejection>,
    ) -> Result<(), Rejection> {
        let pools = match (existing, &spec.from) {
            (Some(id), _) => vec![self.tables.allocation(id).pool],
            (None, ClaimFrom::Pool(pool)) => {
                self.resolve_pools_for_block((tenant, &spec.tenant), pool, spec.cidr)?
            }
            (None, ClaimFrom::Selector(_) | ClaimFrom::Class(_)) => {
                self.claim_candidate_pools(spec)?
            }
        };
        let mut pools = pools.into_iter();
        pools.try_for_each(|id| check(self.tables.pool(id)))
    }

    /// Decides a claim in one pool.
    pub(crate) fn claim_decide_in_pool(
        &self,
        spec: &ClaimSpec,
        tenant: TenantId,
        id: PoolId,
    ) -> Result<ClaimDecision, Rejection> {
        let asked = self.check_claim_against_pool(spec, id)?;
        match self.find_reusable_grace_block(tenant, id, spec, &asked) {
            Some(grace_block) => Ok(ClaimDecision::ReuseGraceBlock {
                tenant,
                grace_block,
            }),
            None => self.claim_decide_new_block(spec, tenant, id, &asked),
        }
    }

    /// Checks the claim against the pool's constraints.
    pub(crate) fn check_claim_against_pool(
        &self,
        spec: &ClaimSpec,
        id: PoolId,
    ) -> Result<BlockRequest, Rejection> {
        let pool = self.tables.pool(id);
        if !spec.recovery {
            check_pool_open(pool)?;
        }
        self.check_controller_listed(spec, pool)?;
        if spec.reservation && spec.tenant != pool.spec.tenant {
            return Err(invalid_field_rejection(
                "purpose",
                "only the pool's own tenant may make reservations in it",
                String::from("Claim or absent, for a pool of another tenant"),
            ));
        }
        check_family_matches_pool("family", spec.family, pool.family)?;
        check_family_matches_pool("cidr", spec.cidr.map(Prefix::family), pool.family)?;
        let mut spans = constraints::ranges_to_spans(&spec.within, pool)?;
        if let (ClaimFrom::Pool(named), None) = (&spec.from, &spec.node_block) {
            spans = constraints::narrow_spans_to_alias(spans, pool, &named.name);
            if let Some(cidr) = spec.cidr {
                constraints::check_block_in_alias(cidr, pool, &named.name)?;
            }
        }
        let field = if spec.cidr.is_some() {
            "cidr"
        } else {
            "prefixLength"
        };
        let block = spec.cidr.or(spec.preferred.filter(|it| !it.is_single()));
        let asked = block.map(Prefix::length).or(spec.prefix_length);
        let length = if spec.reservation || spec.placement == Placement::Router {
            reservation_prefix_length(field, asked, pool)?
        } else {
            resolve_pool_prefix_length(field, asked, pool)?
        };
        let limits = self.lifecycle_limits(spec.class(), pool);
        claim_lifecycle_check(spec.reservation, &spec.lifecycle, &limits)?;
        Ok(BlockRequest { length, spans })
    }

    /// Decides a claim that needs a new block.
    pub(crate) fn claim_decide_new_block(
        &self,
        spec: &ClaimSpec,
        tenant: TenantId,
        id: PoolId,
        wanted: &BlockRequest,
    ) -> Result<ClaimDecision, Rejection> {
        let pool = self.tables.pool(id);
        // An operator may still add reservations to a draining pool.
        if !spec.reservation && !pool.is_closed() {
            check_pool_not_draining(pool)?;
        }
        let block = if let Some(cidr) = spec.cidr {
            self.check_block_obtainable_with_placement(spec, id, cidr)?;
            self.claim_quota_check(tenant, cidr)?;
            cidr
        } else {
            self.claim_quota_check(tenant, sample_block_for_quota(pool, wanted.length))?;
            let preferred = spec
                .preferred
                .filter(|it| pool.block_containing(*it).is_some());
            let preferred = preferred.and_then(|it| Prefix::around(it.first(), wanted.length));
            self.choose_preferred_or_next_block(id, wanted.length, preferred, &wanted.spans)?
        };
        Ok(ClaimDecision::Allocate {
            tenant,
            pool: id,
            block,
        })
    }

    fn claim_commit(
        &mut self,
        actor: RequestActor<'_>,
        spec: &ClaimSpec,
        tenant: TenantId,
        pool: PoolId,
        block: Prefix,
    ) -> AllocationId {
        let revision = self.ensure_command_revision();
        if spec.placement != Placement::Ordinary {
            self.unreserve_block(pool, block);
        }
        let generation = self.issue_generation();
        let id = self.allocation_insert(Allocation {
            block,
            phase: Phase::Allocated,
            returned: false,
            pool,
            generation,
            revision,
            allocated_at_ms: self.meta.clock.wall_ms(),
            holder: Holder::Claim(self.build_claim_record(tenant, pool, spec, None)),
        });
        if spec.cidr.is_some() || spec.preferred.is_some() {
            self.mark_allocations_changed(pool);
        } else {
            self.advance_pool_cursor(pool, block);
        }
        self.event_push(
            actor,
            self.build_claim_event(EventKind::Allocated, id, false),
        );
        id
    }

    /// Builds the record of a new claim. `past` is set if the holder gets its previous block back.
    pub(crate) fn build_claim_record(
        &self,
        tenant: TenantId,
        pool: PoolId,
        spec: &ClaimSpec,
        past: Option<PreviousAllocationTimes>,
    ) -> Claim {
        Claim {
            tenant,
            asked: RequestedClaimFields {
                prefix_length: spec.prefix_length,
                cidr: spec.cidr.is_some(),
                family: spec.family.is_some(),
                reservation: spec.reservation,
                marks: ClaimMarks {
                    manager: self.manager_to_store(spec),
                    placement: spec.placement,
                    taken_in: false,
                },
            },
            name: spec.name.clone(),
            extras: optional_fields_from_spec(spec),
            lifecycle: self.initial_lifecycle(spec, &self.tables.pool(pool).spec.lifecycle, past),
        }
    }
}

/// Validates the fields that need no state.
pub(crate) fn validate_claim_fields(spec: &ClaimSpec) -> Result<(), Rejection> {
    if let (Some(length), Some(cidr)) = (spec.prefix_length, spec.cidr)
        && cidr.length() != length
    {
        return Err(invalid_field_rejection(
            "prefixLength",
            "it is not the length of cidr",
            format!("{} or absent", cidr.length()),
        ));
    }
    if let Some(preferred) = spec.preferred {
        let length = spec.prefix_length.filter(|_| !preferred.is_single());
        let contradiction = if spec.cidr.is_some() || spec.node_block.is_some() {
            Some("it is set together with cidr or nodeBlock")
        } else if length.is_some_and(|length| length != preferred.length()) {
            Some("its length is not prefixLength")
        } else if !spec.within.is_empty()
            && !constraints::ranges_cover_block(&spec.within, preferred)
        {
            Some("it does not lie in within")
        } else {
            None
        };
        if let Some(problem) = contradiction {
            let allowed = String::from("an address or block that the claim could get");
            return Err(invalid_field_rejection("preferred", problem, allowed));
        }
    }
    if let Some(length) = spec.grown_from {
        let part = |cidr: Prefix| Prefix::around(cidr.first(), length);
        if spec
            .cidr
            .is_none_or(|cidr| length <= cidr.length() || part(cidr).is_none())
        {
            let allowed = String::from("a longer prefix length than that of cidr");
            return Err(invalid_field_rejection(
                "grownFrom",
                "cidr cannot have grown from it",
                allowed,
            ));
        }
    }
    if spec.manager.is_some() {
        let (labels, annotations) = (&spec.labels, &spec.annotations);
        let declared = legacy::declared_claim_manager(
            spec.name.as_str(),
            |key| labels.contains_key(key),
            |key| annotations.contains_key(key),
        );
        check_manager_agrees(spec.manager, declared)?;
    }
    let ExportedMarks {
        moved, taken_in, ..
    } = spec.exported_marks;
    if spec.exported.is_none() && moved.or(taken_in).is_some() {
        return Err(invalid_field_rejection(
            "exported",
            "is missing",
            String::from("moved and takenIn only for an exported claim"),
        ));
    }
    validate_placement(spec, spec.cidr)?;
    constraints::validate_claim_constraints(spec)
}

fn no_matching_pool_rejection(spec: &ClaimSpec) -> Rejection {
    let tenant = match &spec.from {
        ClaimFrom::Selector(selector) => selector.tenant.as_ref(),
        ClaimFrom::Pool(pool) => pool.tenant.as_ref(),
        ClaimFrom::Class(_) => None,
    };
    Rejection::NoPoolMatches {
        tenant: tenant.unwrap_or(&spec.tenant).clone(),
    }
}

/// A sample block of that length for the quota check, since all such blocks count the same.
fn sample_block_for_quota(pool: &Pool, length: u8) -> Prefix {
    let first = pool.blocks.first().expect("a pool has a block").cidr;
    Prefix::around(first.first(), length).unwrap_or(first)
}

/// The claim's optional fields; `None` if it has none.
pub(crate) fn optional_fields_from_spec(spec: &ClaimSpec) -> Option<Arc<Extras>> {
    let plain = spec.owner.is_none()
        && spec.within.is_empty()
        && matches!(spec.from, ClaimFrom::Pool(_))
        && spec.exported_marks.selector.is_none()
        && spec.labels.is_empty()
        && spec.annotations.is_empty()
        && spec.description.is_empty();
    (!plain).then(|| {
        Arc::new(Extras {
            owner: spec.owner.clone(),
            within: Box::from(&*spec.within),
            selector: match &spec.from {
                ClaimFrom::Pool(_) => spec.exported_marks.selector.clone(),
                ClaimFrom::Class(_) => None,
                ClaimFrom::Selector(selector) => Some(selector.clone()),
            },
            labels: PackedLabels::new(&spec.labels),
            annotations: PackedLabels::new(&spec.annotations),
            description: spec.description.clone(),
            class: spec.class().map(|choice| {
                Box::new(ClassChoice {
                    pool: None,
                    ..choice.clone()
                })
            }),
        })
    })
}
