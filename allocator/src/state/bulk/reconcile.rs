//! Reconciliation: garbage-collects claims whose holders no longer exist.
//!
//! A client declares the *live set*: the holders that still exist in a scope. Any other holder with a claim in that
//! scope becomes a *suspect*. Its claims are released once it has been a suspect in enough calls and for long enough.
//!
//! 1. A live holder's claims are never released. Neither is a claim that was allocated, or changed by its holder, after
//!    the holder became a suspect: such activity restarts the suspicion.
//! 2. A holder's claims in the scope are released all together or not at all.
//! 3. Retries do not count twice: a call counts only if its epoch is higher than that of the previous call.
//!
//! The cost is proportional to the number of claims in the scope or, for a label scope, in the tenant.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::ordered_index::Key;
use crate::record::{AllocationId, Claim, ScopeId, ScopeRecord, Suspect, SuspectId, TenantId, ms};
use crate::state::State;
use crate::state::store::Actor;
use crate::state::store::index::suspects::scope_form;
use crate::state::validation::{invalid, number_check};
use crate::types::{
    EPOCH_END, LIVE_MAX, Labels, Live, Outcome, Owner, OwnerMatch, Prefix, RELEASE_BLOCKS_MAX,
    Reconcile, Reconciled, Rejection, ReleasedHolding, SCOPE_BYTES_MAX, SCOPE_IDLE_MS, SCOPES_MAX,
    SUSPECTS_MAX, SUSPECTS_SHOWN, Scope, SuspectHolder, SuspectView, TENANT_SCOPES_MAX,
    TENANT_SUSPECTS_MAX, count,
};

/// Maximum number of idle scopes that one call removes.
const FORGOTTEN_MAX: usize = 16;

/// One holder's allocations in the scope.
#[derive(Default)]
struct Group {
    allocations: Vec<AllocationId>,
    /// The last revision at which any of them changed.
    changed: u64,
}

/// The plan of one reconciliation.
struct ReconcilePlan {
    scope: Option<ScopeId>,
    forget: Vec<ScopeId>,
    /// Former suspects whose records are to be removed.
    cleared: Vec<SuspectId>,
    kept: Vec<(SuspectId, Suspect)>,
    new: Vec<Suspect>,
    shown: Vec<SuspectView>,
    suspects: u64,
    /// The allocations to release, by address.
    release: BTreeSet<(Prefix, AllocationId)>,
}

impl State {
    pub(crate) fn owners_reconcile(
        &mut self,
        who: Actor<'_>,
        asked: &Reconcile,
    ) -> Result<Outcome, Rejection> {
        reconcile_check(asked)?;
        let tenant = self.tenant_find(&asked.tenant)?;
        if let Some(revision) = asked.as_of_revision {
            self.fence_check(revision)?;
        }
        let scope = self
            .index
            .suspects
            .scope_of(&self.tables, tenant, &asked.scope);
        // A scope that was idle for this long counts as new, so its epochs start again.
        let (scope, stale) = match scope {
            Some(id) if self.is_idle(self.tables.scope(id).seen_ms) => (None, Some(id)),
            scope => (scope, None),
        };
        let last = scope.map(|id| self.tables.scope(id).epoch);
        if let Some(current) = last.filter(|last| *last > asked.epoch) {
            return Err(Rejection::EpochStale {
                given: asked.epoch,
                current,
            });
        }
        let missing = self.missing(tenant, &asked.live);
        if let (Some(id), true) = (scope, last == Some(asked.epoch)) {
            return Ok(self.reconcile_repeat(tenant, asked, id, missing));
        }
        let plan = self.reconcile_plan(tenant, asked, scope, stale)?;
        Ok(self.reconcile_commit(who, tenant, asked, plan, missing))
    }

    /// The live holders that have no allocation, inside or outside the scope.
    fn missing(&self, tenant: TenantId, live: &Live) -> Vec<Box<str>> {
        match live {
            Live::Owners(owners) => {
                let holds_nothing = |owner: &&Owner| {
                    let index = &self.index.owners;
                    let mut allocations = index.held.of_owner(&self.tables, tenant, owner);
                    allocations.next().is_none()
                };
                let missing = owners.iter().filter(holds_nothing);
                missing.map(|owner| Box::from(owner.as_str())).collect()
            }
            Live::Claims(claims) => {
                let missing = claims
                    .iter()
                    .filter(|name| self.claim_find(tenant, name).is_none());
                missing.map(|name| Box::from(name.as_str())).collect()
            }
        }
    }

    fn reconcile_plan(
        &self,
        tenant: TenantId,
        asked: &Reconcile,
        scope: Option<ScopeId>,
        stale: Option<ScopeId>,
    ) -> Result<ReconcilePlan, Rejection> {
        let mut plan = ReconcilePlan {
            scope,
            forget: self.idle_scopes(stale),
            cleared: Vec::new(),
            kept: Vec::new(),
            new: Vec::new(),
            shown: Vec::new(),
            suspects: 0,
            release: BTreeSet::new(),
        };
        for (holder, group) in self.absent(tenant, asked) {
            let later = |revision| group.changed > revision;
            if asked.as_of_revision.is_some_and(later) {
                continue;
            }
            self.suspicion(&mut plan, asked, holder, &group);
        }
        if let Some(id) = scope {
            let kept: BTreeSet<SuspectId> = plan.kept.iter().map(|(id, _)| *id).collect();
            let there = self.index.suspects.suspects_of(&self.tables, id);
            plan.cleared = there.filter(|id| !kept.contains(id)).collect();
        }
        let blocks = plan.release.len();
        if let Some(limit) = asked.release_at_most.filter(|most| *most < count(blocks)) {
            return Err(Rejection::TooManySuspects {
                count: count(blocks),
                limit,
            });
        }
        number_check("blocks", count(blocks), RELEASE_BLOCKS_MAX.into())?;
        self.remembered_check(tenant, &plan)?;
        Ok(plan)
    }

    /// The allocations in the scope whose holders are not live, grouped by holder.
    fn absent(&self, tenant: TenantId, asked: &Reconcile) -> BTreeMap<SuspectHolder, Group> {
        let mut groups: BTreeMap<(bool, &str), Group> = BTreeMap::new();
        let live = self.live_holders(tenant, &asked.live);
        let unowned = matches!(asked.live, Live::Claims(_));
        for id in self.scope_allocations(tenant, &asked.scope) {
            let allocation = self.tables.allocation(id);
            let Some(claim) = allocation.claim() else {
                continue;
            };
            // Reservations and ranges have no holder that could be absent.
            if claim.asked.reservation || claim.is_range() {
                continue;
            }
            let holder = holder_of(claim);
            if live.contains(&holder) || !(holder.0 || unowned) {
                continue;
            }
            let group = groups.entry(holder).or_default();
            group.allocations.push(id);
            group.changed = group.changed.max(allocation.revision);
        }
        let named = |group: Group| {
            let first = group.allocations.first()?;
            let claim = self.tables.allocation(*first).claim()?;
            let holder = claim.owner().map_or_else(
                || SuspectHolder::Claim(claim.name.clone()),
                |owner| SuspectHolder::Owner(owner.clone()),
            );
            Some((holder, group))
        };
        groups.into_values().filter_map(named).collect()
    }

    fn live_holders<'a>(&'a self, tenant: TenantId, live: &'a Live) -> BTreeSet<(bool, &'a str)> {
        match live {
            Live::Owners(owners) => owners.iter().map(|owner| (true, owner.as_str())).collect(),
            Live::Claims(claims) => claims
                .iter()
                .filter_map(|name| self.claim_find(tenant, name))
                .filter_map(|id| self.tables.allocation(id).claim().map(holder_of))
                .collect(),
        }
    }

    /// The claims' allocations in a scope.
    fn scope_allocations<'s>(
        &'s self,
        tenant: TenantId,
        scope: &'s Scope,
    ) -> Box<dyn Iterator<Item = AllocationId> + 's> {
        match scope {
            Scope::OwnerPrefix(prefix) => {
                self.owned_allocations(tenant, &OwnerMatch::Prefix(prefix.clone()))
            }
            Scope::Labels(labels) => {
                let first = Key::text(u64::from(tenant), "");
                let claims = self
                    .index
                    .claim_names
                    .after(first, self.tables.claim_keys());
                let claim = |id: &AllocationId| self.tables.allocation(*id).claim();
                Box::new(
                    claims
                        .take_while(move |id| claim(id).is_some_and(|one| one.tenant == tenant))
                        .filter(move |id| claim(id).is_some_and(|one| has_labels(one, labels))),
                )
            }
        }
    }

    /// Decides whether an absent holder's claims are released now, or it stays a suspect.
    fn suspicion(
        &self,
        plan: &mut ReconcilePlan,
        asked: &Reconcile,
        holder: SuspectHolder,
        group: &Group,
    ) {
        let now_ms = self.meta.clock.now_ms();
        let there = plan.scope.and_then(|scope| {
            let index = &self.index.suspects;
            let id = index.suspect_of(&self.tables, scope, &holder)?;
            Some((id, self.tables.suspect(id)))
        });
        // Activity since it became a suspect shows that it was live then.
        let goes_on = there.filter(|(_, suspect)| group.changed <= suspect.first_revision);
        let suspect = match goes_on {
            Some((_, suspect)) => Suspect {
                sightings: suspect.sightings.saturating_add(1),
                ..suspect.clone()
            },
            None => Suspect {
                // A new scope gets its id when it is created.
                scope: plan.scope.unwrap_or_default(),
                holder,
                first_ms: now_ms,
                first_revision: self.meta.revision,
                sightings: 1,
            },
        };
        let age_ms = now_ms.saturating_sub(suspect.first_ms);
        if suspect.sightings >= u32::from(asked.sightings) && age_ms >= ms(asked.grace_seconds) {
            let blocks = group.allocations.iter();
            plan.release
                .extend(blocks.map(|id| (self.tables.allocation(*id).block, *id)));
            return;
        }
        plan.suspects = plan.suspects.saturating_add(1);
        if plan.shown.len() < SUSPECTS_SHOWN {
            plan.shown.push(SuspectView {
                holder: suspect.holder.clone(),
                blocks: count(group.allocations.len()),
                sightings: suspect.sightings,
                age_ms,
            });
        }
        match there {
            Some((id, _)) => plan.kept.push((id, suspect)),
            None => plan.new.push(suspect),
        }
    }

    fn is_idle(&self, seen_ms: u64) -> bool {
        seen_ms.saturating_add(SCOPE_IDLE_MS) <= self.meta.clock.now_ms()
    }

    /// The idle scopes to remove: this call's own scope if it is idle, then those unused for longest.
    fn idle_scopes(&self, own: Option<ScopeId>) -> Vec<ScopeId> {
        let seen = self.index.suspects.seen.iter();
        let others = seen
            .take_while(|(seen_ms, _)| self.is_idle(*seen_ms))
            .map(|(_, id)| *id)
            .filter(|id| Some(*id) != own);
        own.into_iter().chain(others).take(FORGOTTEN_MAX).collect()
    }

    /// Checks the limits on stored scopes and suspects.
    fn remembered_check(&self, tenant: TenantId, plan: &ReconcilePlan) -> Result<(), Rejection> {
        let index = &self.index.suspects;
        let forgotten = |id: &ScopeId| index.suspects_of(&self.tables, *id).count();
        // The removed scopes may be another tenant's, which does not lower this tenant's count.
        let is_own = |id: &&ScopeId| self.tables.scope(**id).tenant == tenant;
        let (scopes, suspects) = index.of_tenant(tenant);
        let suspects = suspects
            .saturating_sub(plan.forget.iter().filter(is_own).map(forgotten).sum())
            .saturating_sub(plan.cleared.len())
            .saturating_add(plan.new.len());
        number_check("suspects", count(suspects), count(TENANT_SUSPECTS_MAX))?;
        let scopes = scopes
            .saturating_sub(plan.forget.iter().filter(is_own).count())
            .saturating_add(usize::from(plan.scope.is_none()));
        number_check("scopes", count(scopes), count(TENANT_SCOPES_MAX))?;
        let gone: usize = plan.forget.iter().map(forgotten).sum();
        let suspects = index
            .count
            .saturating_sub(gone)
            .saturating_sub(plan.cleared.len())
            .saturating_add(plan.new.len());
        number_check("suspects", count(suspects), count(SUSPECTS_MAX))?;
        let scopes = index
            .seen
            .len()
            .saturating_sub(plan.forget.len())
            .saturating_add(usize::from(plan.scope.is_none()));
        number_check("scopes", count(scopes), count(SCOPES_MAX))
    }

    fn reconcile_commit(
        &mut self,
        who: Actor<'_>,
        tenant: TenantId,
        asked: &Reconcile,
        plan: ReconcilePlan,
        missing: Vec<Box<str>>,
    ) -> Outcome {
        self.revision_open();
        for id in plan.cleared {
            self.suspect_remove(id);
        }
        for id in plan.forget {
            self.scope_forget(id);
        }
        let scope = match plan.scope {
            Some(id) => {
                self.scope_seen(id, asked.epoch);
                id
            }
            None => self.scope_insert(ScopeRecord {
                tenant,
                key: scope_form(&asked.scope).into_boxed_str(),
                epoch: asked.epoch,
                seen_ms: self.meta.clock.now_ms(),
            }),
        };
        for (id, suspect) in plan.kept {
            self.suspect_replace(id, suspect);
        }
        for suspect in plan.new {
            self.suspect_insert(Suspect { scope, ..suspect });
        }
        let allocations: Vec<AllocationId> = plan.release.into_iter().map(|(_, id)| id).collect();
        let released = allocations
            .iter()
            .map(|id| self.released_holding(*id))
            .collect();
        let pools = self.allocations_release(who, &allocations);
        Outcome::Reconciled(Box::new(Reconciled {
            repeated: false,
            suspects: plan.shown,
            suspects_total: plan.suspects,
            released,
            missing,
            pools,
        }))
    }

    /// Answers a retry of the last call from the current state, without changing anything.
    fn reconcile_repeat(
        &self,
        tenant: TenantId,
        asked: &Reconcile,
        scope: ScopeId,
        missing: Vec<Box<str>>,
    ) -> Outcome {
        let now_ms = self.meta.clock.now_ms();
        let absent = self.absent(tenant, asked);
        let index = &self.index.suspects;
        let mut suspects: Vec<SuspectView> = index
            .suspects_of(&self.tables, scope)
            .filter_map(|id| {
                let suspect = self.tables.suspect(id);
                let group = absent.get(&suspect.holder)?;
                Some(SuspectView {
                    holder: suspect.holder.clone(),
                    blocks: count(group.allocations.len()),
                    sightings: suspect.sightings,
                    age_ms: now_ms.saturating_sub(suspect.first_ms),
                })
            })
            .collect();
        let suspects_total = count(suspects.len());
        suspects.truncate(SUSPECTS_SHOWN);
        Outcome::Reconciled(Box::new(Reconciled {
            repeated: true,
            suspects,
            suspects_total,
            released: Vec::new(),
            missing,
            pools: Box::default(),
        }))
    }

    fn released_holding(&self, id: AllocationId) -> ReleasedHolding {
        let allocation = self.tables.allocation(id);
        let claim = allocation.claim().expect("a suspect holds by claims");
        let (pool_tenant, pool) = self.pool_names(allocation.pool);
        ReleasedHolding {
            claim: claim.name.clone(),
            owner: claim.owner().cloned(),
            pool_tenant,
            pool,
            space: self.tables.pool(allocation.pool).space.clone(),
            cidr: allocation.block,
            generation: allocation.generation,
        }
    }
}

/// Validates the parts of the request that need no state.
fn reconcile_check(asked: &Reconcile) -> Result<(), Rejection> {
    if !(1..=2).contains(&asked.sightings) {
        let allowed = String::from("1 or 2");
        return Err(invalid("sightings", "it is outside of its bounds", allowed));
    }
    if matches!(&asked.scope, Scope::Labels(labels) if labels.is_empty()) {
        let allowed = String::from("at least one label");
        return Err(invalid("scope.labels", "it is empty", allowed));
    }
    if let Scope::Labels(labels) = &asked.scope {
        let bytes = labels.iter().fold(0_usize, |sum, (key, value)| {
            sum.saturating_add(key.len()).saturating_add(value.len())
        });
        if bytes > SCOPE_BYTES_MAX {
            let allowed = format!("at most {SCOPE_BYTES_MAX} bytes of keys and values");
            return Err(invalid("scope.labels", "they are too long", allowed));
        }
    }
    if asked.epoch >= EPOCH_END {
        let allowed = format!("0 to {}", EPOCH_END.saturating_sub(1));
        return Err(invalid("epoch", "it is outside of its bounds", allowed));
    }
    let (what, live) = match &asked.live {
        Live::Owners(owners) => ("live", owners.len()),
        Live::Claims(claims) => ("liveClaims", claims.len()),
    };
    number_check(what, count(live), count(LIVE_MAX))
}

/// The key that groups one holder's blocks: the claim's owner (`true`), or else its name.
fn holder_of(claim: &Claim) -> (bool, &str) {
    claim.owner().map_or_else(
        || (false, claim.name.as_str()),
        |owner| (true, owner.as_str()),
    )
}

fn has_labels(claim: &Claim, labels: &Labels) -> bool {
    labels
        .iter()
        .all(|(key, value)| claim.label(key) == Some(&**value))
}
