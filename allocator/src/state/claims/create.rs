//! Creates a claim: validates the request, chooses an address block and allocates it.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;

use crate::record::{
    Allocation, AllocationId, Claim, Extras, Holder, PackedLabels, Past, Pool, PoolId, Requested,
    TenantId,
};
use crate::state::State;
use crate::state::pools::closing::open_check;
use crate::state::pools::constraints;
use crate::state::pools::constraints::{
    drain_check, family_check, length_check, reservation_length,
};
use crate::state::store::Actor;
use crate::state::validation::invalid;
use crate::types::{
    ClaimFrom, ClaimSpec, ClassChoice, EventKind, Outcome, Phase, Prefix, Rejection,
};

use super::lifecycle::claim_lifecycle_check;
use super::plan::{ClaimPlan, Wanted};

impl State {
    pub(crate) fn claim_create(
        &mut self,
        who: Actor<'_>,
        spec: &ClaimSpec,
    ) -> Result<Outcome, Rejection> {
        match spec.class() {
            Some(choice) => self.claim_of_class(who, spec, choice),
            None => self.claim_from_pools(who, spec),
        }
    }

    /// Creates a claim, after the pools of its class have been carved.
    pub(crate) fn claim_from_pools(
        &mut self,
        who: Actor<'_>,
        spec: &ClaimSpec,
    ) -> Result<Outcome, Rejection> {
        if spec.recovery {
            return self.claim_recover(who, spec);
        }
        match &spec.node_block {
            None => self.claim_with_sweep(spec, |state| state.claim_try(who, spec)),
            Some(node) => self.claim_on_node(who, spec, node),
        }
    }

    pub(super) fn claim_try(
        &mut self,
        who: Actor<'_>,
        spec: &ClaimSpec,
    ) -> Result<Outcome, Rejection> {
        let plan = self.claim_plan(spec)?;
        Ok(self.claim_do(who, spec, &plan))
    }

    pub(super) fn claim_do(
        &mut self,
        who: Actor<'_>,
        spec: &ClaimSpec,
        plan: &ClaimPlan,
    ) -> Outcome {
        let id = match *plan {
            ClaimPlan::Repeat(id) => {
                return Outcome::ClaimRepeated(Box::new(self.claim_view_of(id)));
            }
            ClaimPlan::Return { tenant, kept } => self.return_commit(who, spec, tenant, kept),
            ClaimPlan::Take {
                tenant,
                pool,
                block,
            } => self.claim_commit(who, spec, tenant, pool, block),
        };
        Outcome::ClaimCreated(Box::new(self.claim_view_of(id)))
    }

    fn claim_plan(&self, spec: &ClaimSpec) -> Result<ClaimPlan, Rejection> {
        claim_check_alone(spec)?;
        let tenant = self.tenant_find(&spec.tenant)?;
        let existing = self.claim_find(tenant, &spec.name);
        if self.is_recovering() && !spec.recovery {
            self.claim_open_check(spec, tenant, existing)?;
        }
        if let Some(id) = existing {
            return match self.claim_difference(id, spec) {
                None => Ok(ClaimPlan::Repeat(id)),
                Some(field) => Err(Rejection::ClaimMismatch {
                    claim: spec.name.clone(),
                    field: String::from(field),
                }),
            };
        }
        if let (ClaimFrom::Pool(reference), None, None) =
            (&spec.from, &spec.node_block, spec.preferred)
            && let Ok(id) = self.pool_resolve((tenant, &spec.tenant), reference)
        {
            return self.claim_plan_in(spec, tenant, id);
        }
        if let Some(kept) = self.returning_to_merged(spec, tenant) {
            return Ok(ClaimPlan::Return { tenant, kept });
        }
        let mut pools = self.claim_pools(spec)?;
        self.pools_prefer(spec, &mut pools)?;
        self.claim_plan_among(spec, tenant, pools)
            .unwrap_or_else(|| Err(no_pool_matches(spec)))
    }

    /// Rejects a claim that is, or could be, in a closed pool. A selector does not skip a closed pool, because the
    /// holder may have got a block there after the backup.
    fn claim_open_check(
        &self,
        spec: &ClaimSpec,
        tenant: TenantId,
        existing: Option<AllocationId>,
    ) -> Result<(), Rejection> {
        let pools = match (existing, &spec.from) {
            (Some(id), _) => vec![self.tables.allocation(id).pool],
            (None, ClaimFrom::Pool(pool)) => self.pools_resolve((tenant, &spec.tenant), pool)?,
            (None, ClaimFrom::Selector(_) | ClaimFrom::Class(_)) => self.claim_pools(spec)?,
        };
        let mut pools = pools.into_iter();
        pools.try_for_each(|id| open_check(self.tables.pool(id)))
    }

    /// Plans a claim in one pool.
    pub(crate) fn claim_plan_in(
        &self,
        spec: &ClaimSpec,
        tenant: TenantId,
        id: PoolId,
    ) -> Result<ClaimPlan, Rejection> {
        let asked = self.claim_check(spec, id)?;
        match self.returning(tenant, id, spec, &asked) {
            Some(kept) => Ok(ClaimPlan::Return { tenant, kept }),
            None => self.claim_plan_new(spec, tenant, id, &asked),
        }
    }

    /// Checks the claim against the pool's constraints.
    pub(crate) fn claim_check(&self, spec: &ClaimSpec, id: PoolId) -> Result<Wanted, Rejection> {
        let pool = self.tables.pool(id);
        if !spec.recovery {
            open_check(pool)?;
        }
        if spec.reservation && spec.tenant != pool.spec.tenant {
            return Err(invalid(
                "purpose",
                "what a pool withholds is for its own tenant to say",
                String::from("Claim or absent, for a pool of another tenant"),
            ));
        }
        family_check("family", spec.family, pool.family)?;
        family_check("cidr", spec.cidr.map(Prefix::family), pool.family)?;
        let mut spans = constraints::spans(&spec.within, pool)?;
        if let (ClaimFrom::Pool(named), None) = (&spec.from, &spec.node_block) {
            spans = constraints::spans_through(spans, pool, &named.name);
            if let Some(cidr) = spec.cidr {
                constraints::through_check(cidr, pool, &named.name)?;
            }
        }
        let field = if spec.cidr.is_some() {
            "cidr"
        } else {
            "prefixLength"
        };
        let block = spec.cidr.or(spec.preferred.filter(|it| !it.is_single()));
        let asked = block.map(Prefix::length).or(spec.prefix_length);
        let length = if spec.reservation {
            reservation_length(field, asked, pool)?
        } else {
            length_check(field, asked, pool)?
        };
        let limits = self.lifecycle_limits(spec.class(), pool);
        claim_lifecycle_check(spec.reservation, &spec.lifecycle, &limits)?;
        Ok(Wanted { length, spans })
    }

    /// Plans a claim that needs a new block.
    pub(crate) fn claim_plan_new(
        &self,
        spec: &ClaimSpec,
        tenant: TenantId,
        id: PoolId,
        wanted: &Wanted,
    ) -> Result<ClaimPlan, Rejection> {
        let pool = self.tables.pool(id);
        // An operator may still add reservations to a draining pool.
        if !spec.reservation && !pool.is_closed() {
            drain_check(pool)?;
        }
        let block = if let Some(cidr) = spec.cidr {
            self.exact_check("cidr", id, cidr)?;
            self.quota_check(tenant, cidr)?;
            cidr
        } else {
            self.quota_check(tenant, some_block(pool, wanted.length))?;
            let preferred = spec.preferred.filter(|it| pool.block_of(*it).is_some());
            let preferred = preferred.and_then(|it| Prefix::around(it.first(), wanted.length));
            match preferred.and_then(|it| self.next_free_from(id, it, &wanted.spans)) {
                Some(block) => block,
                None => self.next_free(id, wanted.length, &wanted.spans)?,
            }
        };
        Ok(ClaimPlan::Take {
            tenant,
            pool: id,
            block,
        })
    }

    fn claim_commit(
        &mut self,
        who: Actor<'_>,
        spec: &ClaimSpec,
        tenant: TenantId,
        pool: PoolId,
        block: Prefix,
    ) -> AllocationId {
        let revision = self.revision_open();
        let generation = self.generation_next();
        let id = self.allocation_insert(Allocation {
            block,
            phase: Phase::Allocated,
            returned: false,
            pool,
            generation,
            revision,
            allocated_at_ms: self.meta.clock.wall_ms(),
            holder: Holder::Claim(self.claim_record(tenant, pool, spec, None)),
        });
        if spec.cidr.is_some() || spec.preferred.is_some() {
            self.content_touch(pool);
        } else {
            self.content_hand_out(pool, block);
        }
        self.event_push(who, self.happened(EventKind::Allocated, id, false));
        id
    }

    /// Builds the record of a new claim. `past` is set if the holder gets its previous block back.
    pub(crate) fn claim_record(
        &self,
        tenant: TenantId,
        pool: PoolId,
        spec: &ClaimSpec,
        past: Option<Past>,
    ) -> Claim {
        Claim {
            tenant,
            asked: Requested {
                prefix_length: spec.prefix_length,
                cidr: spec.cidr.is_some(),
                family: spec.family.is_some(),
                reservation: spec.reservation,
            },
            name: spec.name.clone(),
            extras: extras_of(spec),
            lifecycle: self.lifecycle_begin(spec, &self.tables.pool(pool).spec.lifecycle, past),
        }
    }
}

/// Validates the fields that need no state.
pub(crate) fn claim_check_alone(spec: &ClaimSpec) -> Result<(), Rejection> {
    if let (Some(length), Some(cidr)) = (spec.prefix_length, spec.cidr)
        && cidr.length() != length
    {
        return Err(invalid(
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
        } else if !spec.within.is_empty() && !constraints::covers(&spec.within, preferred) {
            Some("it does not lie in within")
        } else {
            None
        };
        if let Some(problem) = contradiction {
            let allowed = String::from("an address or block that the claim could get");
            return Err(invalid("preferred", problem, allowed));
        }
    }
    if let Some(length) = spec.grown_from {
        let part = |cidr: Prefix| Prefix::around(cidr.first(), length);
        if spec
            .cidr
            .is_none_or(|cidr| length <= cidr.length() || part(cidr).is_none())
        {
            let allowed = String::from("a longer prefix length than that of cidr");
            return Err(invalid(
                "grownFrom",
                "cidr cannot have grown from it",
                allowed,
            ));
        }
    }
    constraints::check_alone(spec)
}

fn no_pool_matches(spec: &ClaimSpec) -> Rejection {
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
fn some_block(pool: &Pool, length: u8) -> Prefix {
    let first = pool.blocks.first().expect("a pool has a block").cidr;
    Prefix::around(first.first(), length).unwrap_or(first)
}

/// The claim's optional fields; `None` if it has none.
pub(crate) fn extras_of(spec: &ClaimSpec) -> Option<Arc<Extras>> {
    let plain = spec.owner.is_none()
        && spec.within.is_empty()
        && matches!(spec.from, ClaimFrom::Pool(_))
        && spec.labels.is_empty()
        && spec.annotations.is_empty()
        && spec.description.is_empty();
    (!plain).then(|| {
        Arc::new(Extras {
            owner: spec.owner.clone(),
            within: Box::from(&*spec.within),
            selector: match &spec.from {
                ClaimFrom::Pool(_) | ClaimFrom::Class(_) => None,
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
