//! Editing tenants and claims: what they say of themselves.

use alloc::boxed::Box;
use alloc::sync::Arc;

use crate::record::{Claim, Extras, Hold, HoldId, Holder};
use crate::state::State;
use crate::state::pools::closure::open_check;
use crate::state::pools::difference::same_pool;
use crate::state::pools::fits;
use crate::state::refusals::{Problems, labels_check};
use crate::state::store::Who;
use crate::words::{
    ClaimChange, ClaimEdit, ClaimFrom, ClaimLife, EventKind, Outcome, PoolRef, Rejection,
};

use super::create::extras_of;
use super::life::claim_life_check;

impl State {
    pub(crate) fn claim_edit(
        &mut self,
        who: Who<'_>,
        edit: &ClaimEdit,
    ) -> Result<Outcome, Rejection> {
        let tenant = self.tenant_find(&edit.tenant)?;
        let id = self
            .claim_find(tenant, &edit.name)
            .ok_or_else(|| self.claim_not_found(tenant, &edit.name))?;
        open_check(self.tables.pool(self.tables.hold(id).pool))?;
        let (extras, asked) = self.claim_changed(id, &edit.changes)?;
        let hold = self.tables.hold(id);
        let claim = hold.claim().expect("a claim's name leads to a claim");
        if extras != claim.extras || asked != claim.life_asked() {
            let (hold, claim) = (hold.clone(), claim.clone());
            let life = Some(self.life_edited(&hold, &asked));
            let revision = self.revision_open();
            self.hold_replace(
                id,
                Hold {
                    revision,
                    holder: Holder::Claim(Claim {
                        extras,
                        life,
                        ..claim
                    }),
                    ..hold
                },
            );
            self.event_push(who, self.happened(EventKind::ClaimChanged, id, false));
        }
        Ok(Outcome::ClaimEdited(Box::new(self.claim_view_of(id))))
    }

    fn claim_changed(
        &self,
        id: HoldId,
        changes: &[ClaimChange],
    ) -> Result<(Option<Arc<Extras>>, ClaimLife), Rejection> {
        let mut spec = self.claim_view_of(id).spec;
        let hold = self.tables.hold(id);
        let held_in = &self.tables.pool(hold.pool).spec;
        let mut problems = Problems::default();
        for change in changes {
            match change {
                ClaimChange::Name(name) => {
                    problems.immutable("name", name.as_ref() == Some(&spec.name));
                }
                ClaimChange::Pool(pool) => {
                    let same = match pool {
                        Some(pool) => {
                            let there = PoolRef {
                                tenant: Some(held_in.tenant.clone()),
                                name: held_in.name.clone(),
                            };
                            same_pool(pool, &there, &spec.tenant)
                        }
                        None => matches!(spec.from, ClaimFrom::Selector(_)),
                    };
                    problems.immutable("pool", same);
                }
                ClaimChange::PoolSelector(selector) => {
                    let same = match &spec.from {
                        ClaimFrom::Pool(_) => selector.is_none(),
                        ClaimFrom::Selector(there) => selector.as_ref() == Some(there),
                    };
                    problems.immutable("poolSelector", same);
                }
                ClaimChange::Reservation(reservation) => {
                    problems.immutable("purpose", *reservation == spec.reservation);
                }
                ClaimChange::PrefixLength(length) => {
                    let same = restated(*length, spec.prefix_length, hold.block.length());
                    problems.immutable("prefixLength", same);
                }
                ClaimChange::Cidr(cidr) => {
                    problems.immutable("cidr", restated(*cidr, spec.cidr, hold.block));
                }
                ClaimChange::Within(ranges) => {
                    problems.immutable("within", fits::same(ranges, &spec.within));
                }
                ClaimChange::Family(family) => {
                    let same = restated(*family, spec.family, hold.block.family());
                    problems.immutable("family", same);
                }
                ClaimChange::Owner(owner) => problems.immutable("owner", *owner == spec.owner),
                ClaimChange::TtlSeconds(ttl) => spec.life.ttl_seconds = *ttl,
                ClaimChange::GraceSeconds(grace) => spec.life.grace_seconds = *grace,
                ClaimChange::ReclaimPolicy(policy) => spec.life.reclaim_policy = *policy,
                ClaimChange::Labels(labels) => labels.apply(&mut spec.labels),
                ClaimChange::Annotations(annotations) => annotations.apply(&mut spec.annotations),
                ClaimChange::Description(description) => spec.description.clone_from(description),
            }
        }
        problems.check()?;
        labels_check(&spec.labels, &spec.annotations)?;
        if hold
            .claim()
            .is_none_or(|claim| claim.life_asked() != spec.life)
        {
            claim_life_check(spec.reservation, &spec.life, &held_in.life)?;
        }
        Ok((extras_of(&spec), spec.life))
    }
}

/// What was left to the pool may be stated later as what came of it: a claim that was imported by its block
/// is described by the same document as one that was asked for by length.
fn restated<T: PartialEq + Copy>(stated: Option<T>, asked: Option<T>, there: T) -> bool {
    stated == asked || stated == Some(there)
}
