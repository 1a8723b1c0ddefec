//! Gives pools their VLAN IDs.
//!
//! 1. No write gives a pool an ID that another pool of its domain has, unless the request shares the ID, splits a pool,
//!    imports a pool, or gives pools their first domain.
//! 2. Rule 1 also holds for an ID in the label or parameter `vlan`, so a new domain adopts such IDs without a write.
//! 3. The label and the parameter are not checked if a pool has neither the field `vlan` nor a domain. Neither exists
//!    before state version 7.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::iter;

use crate::record::{Pool, PoolId, TenantId};
use crate::state::find::{pool_find, pool_find_or_reject};
use crate::state::recovery::is_recovering;
use crate::state::store::Store;
use crate::state::store::index::gateways::pool_and_ancestors;
use crate::state::store::index::vlans::{
    effective_vlan, effective_vlan_domain, effective_vlan_ranges,
};
use crate::state::store::pool_limit::{PoolLimit, is_within_pool_limit, refuse_limited_role};
use crate::state::validation::{
    check_label_counts, invalid_field_rejection, plan_blocked_rejection,
};
use crate::types::{
    Name, PoolChange, PoolLimitCause, PoolSpec, Rejection, VlanChoice, VlanRange, VlanSettings,
};

use super::closing::{PoolCreationOrigin, check_pool_open};
use super::vlan_label::{Stated, StatedVlan, keep_vlan_label, write_vlan_id};

/// The creation or edit of one pool.
struct PoolWrite<'s> {
    store: &'s Store,
    pool_limit: Option<&'s PoolLimit>,
    /// The edited pool, or `None` for a new pool.
    id: Option<PoolId>,
    /// The pool with its new domain and ranges.
    pool: &'s Pool,
    stated: StatedVlan<'s>,
    /// Whether the request only records what a pool had before an import or recovery, or what its class gives it.
    is_copy: bool,
}

/// Two pools that a change would bring into one domain with the same ID.
pub(crate) struct VlanDuplicate<'s> {
    vlan: u16,
    domain: &'s Name,
    arriving: &'s Name,
    other: &'s Name,
}

pub(super) fn resolve_new_pool_vlan(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    pool: &mut Pool,
    origin: PoolCreationOrigin,
) -> Result<(), Rejection> {
    let mut spec = PoolSpec::clone(&pool.spec);
    let write = PoolWrite {
        store,
        pool_limit,
        id: None,
        pool,
        stated: StatedVlan::in_new_pool(&pool.spec),
        is_copy: origin == PoolCreationOrigin::Recovery
            || !spec.exported.is_empty()
            || spec.carved_for.is_some(),
    };
    write.resolve(&mut spec)?;
    pool.spec = Arc::new(spec);
    Ok(())
}

/// Resolves and checks the VLAN ID of an edited pool. The changes have already been applied to `spec`.
pub(super) fn resolve_edited_vlan(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    id: PoolId,
    spec: &mut PoolSpec,
    changes: &[PoolChange],
) -> Result<(), Rejection> {
    let before = store.pool(id);
    let pool = &Pool {
        spec: Arc::new(spec.clone()),
        ..before.clone()
    };
    let stated = StatedVlan::in_edit(changes);
    let write = PoolWrite {
        store,
        pool_limit,
        id: Some(id),
        pool,
        stated,
        is_copy: before.is_closed() && !matches!(stated.field, Stated::Set(_)),
    };
    write.resolve(spec)?;
    if vlan_domain_of(store, before).is_none_or(|domain| Some(domain) == write.domain_of(pool)) {
        return Ok(());
    }
    let is_checked = write.is_shared()
        || matches!(stated.field, Stated::Set(VlanChoice::SameAs(_)))
        || spec.own_vlan() != before.spec.own_vlan();
    let duplicates = new_vlan_duplicates(store, pool.tenant, |_, holder| {
        write
            .domain_of(write.pool_after(holder))
            .filter(|_| holder != id || !is_checked)
    });
    check_no_duplicates(&duplicates)
}

/// Copies the pool's VLAN fields into a repeated request that omits them or asks for what the pool has, so that they
/// compare as equal.
pub(super) fn normalize_repeated_vlan(store: &Store, pool: &Pool, asked: &mut PoolSpec) {
    let (own, id) = (&pool.spec.vlan, pool.spec.own_vlan());
    let is_match = match &asked.vlan.id {
        None => own.id.is_some(),
        Some(VlanChoice::Id(vlan) | VlanChoice::Shared(vlan)) => id == Some(*vlan),
        Some(VlanChoice::Next) => id.is_some(),
        Some(VlanChoice::SameAs(name)) => {
            let other = pool_find(store, pool.tenant, name);
            id.is_some() && other.is_none_or(|other| vlan_of(store, store.pool(other)) == id)
        }
    };
    if is_match {
        asked.vlan.id.clone_from(&own.id);
        keep_vlan_label(&pool.spec, asked);
    }
    if asked.vlan.domain.is_none() {
        asked.vlan.domain.clone_from(&own.domain);
    }
    if asked.vlan.ranges.is_empty() {
        asked.vlan.ranges.clone_from(&own.ranges);
    }
}

/// The duplicates that would arise if each pool with an ID had the domain that `domain_after` gives it.
pub(crate) fn new_vlan_duplicates<'s>(
    store: &'s Store,
    tenant: TenantId,
    domain_after: impl Fn(u16, PoolId) -> Option<&'s Name>,
) -> Vec<VlanDuplicate<'s>> {
    let (mut first_holders, mut duplicates) = (BTreeMap::new(), Vec::new());
    for (vlan, id) in store.index().vlans.of_tenant(tenant) {
        let Some(domain) = domain_after(vlan, id) else {
            continue;
        };
        let pool = store.pool(id);
        let (name, from) = (&pool.spec.name, vlan_domain_of(store, pool));
        let (first, first_from) = *first_holders.entry((vlan, domain)).or_insert((name, from));
        if from != first_from {
            let (arriving, other) = if from == Some(domain) {
                (first, name)
            } else {
                (name, first)
            };
            duplicates.push(VlanDuplicate {
                vlan,
                domain,
                arriving,
                other,
            });
        }
    }
    duplicates
}

pub(crate) fn vlan_of(store: &Store, pool: &Pool) -> Option<u16> {
    effective_vlan(pool_and_ancestors(store.tables(), pool))
}

pub(crate) fn vlan_domain_of<'s>(store: &'s Store, pool: &'s Pool) -> Option<&'s Name> {
    effective_vlan_domain(pool_and_ancestors(store.tables(), pool))
}

impl<'s> PoolWrite<'s> {
    fn resolve(&self, spec: &mut PoolSpec) -> Result<(), Rejection> {
        self.check_settings()?;
        if let Some(id) = self.requested_id(spec)? {
            self.stated.check_texts_agree(id)?;
            write_vlan_id(spec, id);
            check_label_counts(&spec.labels, &spec.annotations)?;
        }
        match spec.own_vlan() {
            Some(id) if Some(id) != self.before().and_then(PoolSpec::own_vlan) => {
                self.check_available(id)
            }
            _ => Ok(()),
        }
    }

    /// The VLAN ID to write, or `None` if the request sets no ID. Also applies the request's removals to `spec`.
    fn requested_id(&self, spec: &mut PoolSpec) -> Result<Option<u16>, Rejection> {
        let (stated, before) = (self.stated, self.before());
        let is_typed =
            spec.vlan.id.is_some() || (self.domain_of(self.pool).is_some() && !self.is_copy);
        if let Some(before) = before.filter(|_| is_typed && stated.label == Stated::Nothing) {
            keep_vlan_label(before, spec);
        }
        match stated.field {
            Stated::Set(VlanChoice::Id(id) | VlanChoice::Shared(id)) => return Ok(Some(*id)),
            Stated::Set(VlanChoice::SameAs(name)) => return self.id_of_other_pool(name).map(Some),
            Stated::Set(VlanChoice::Next) => {
                let Some((before, id)) = before.zip(before.and_then(PoolSpec::own_vlan)) else {
                    return self.next_free_id().map(Some);
                };
                if spec.own_vlan() == Some(id) && before.vlan.id.is_none() {
                    spec.vlan.id = None;
                }
                return Ok(Some(id));
            }
            Stated::Remove => stated.remove_other_texts(spec),
            Stated::Nothing if stated.label == Stated::Remove => spec.vlan.id = None,
            Stated::Nothing => {}
        }
        if is_typed {
            stated.changed_id(before)
        } else {
            Ok(None)
        }
    }

    fn id_of_other_pool(&self, name: &Name) -> Result<u16, Rejection> {
        let id = pool_find_or_reject(self.store, &self.pool.spec.tenant, name)?;
        self.check_within_limit(id)?;
        let other = self.store.tables().pool(id);
        let vlan = vlan_of(self.store, other).ok_or_else(|| {
            let problem = format!("names the pool {name}, which has no VLAN");
            invalid_field_rejection("vlan", &problem, String::from("a pool that has one"))
        })?;
        let has_it_there = |own| {
            let before = self.store.tables().pool(own);
            before.spec.own_vlan() == Some(vlan)
                && vlan_domain_of(self.store, before) == self.domain_of(self.pool)
        };
        // The same number in another domain is another VLAN, so the request does not mean to share this one.
        if self.domain_of(self.pool_after(id)) != self.domain_of(self.pool)
            && !self.id.is_some_and(has_it_there)
        {
            self.check_in_ranges_of_role(vlan)?;
            self.check_not_taken(vlan)?;
        }
        Ok(vlan)
    }

    fn next_free_id(&self) -> Result<u16, Rejection> {
        let domain = self.domain_of(self.pool).ok_or_else(|| {
            let allowed = "a number, or next after you give this pool or its site a vlanDomain (--vlan-domain)";
            invalid_field_rejection("vlan", "is next, but the pool is in no VLAN domain", allowed.into())
        })?;
        // The backup lacks the IDs that were assigned after it, so `next` is refused while the domain has a closed
        // pool.
        if is_recovering(self.store) {
            if self.id.is_none() && self.pool.parent.is_none() {
                let problem = "is next, but a new root pool starts closed until the recovery ends";
                return Err(invalid_field_rejection(
                    "vlan",
                    problem,
                    String::from("a number"),
                ));
            }
            let all = self
                .store
                .tables()
                .pools
                .iter()
                .map(|(id, _)| self.pool_after(id));
            all.filter(|pool| {
                pool.tenant == self.pool.tenant && self.domain_of(pool) == Some(domain)
            })
            .chain(self.lineage(self.pool).nth(1).filter(|_| self.id.is_none()))
            .try_for_each(check_pool_open)?;
        }
        let ranges = ranges_or_all(self.lineage(self.pool));
        let free = ids_in(ranges).find(|id| self.other_holders(*id).next().is_none());
        free.ok_or_else(|| Rejection::VlansExhausted {
            domain: domain.clone(),
            ranges: ranges.to_vec(),
        })
    }

    /// Checks that the pool may take a VLAN ID that it did not have before.
    fn check_available(&self, vlan: u16) -> Result<(), Rejection> {
        let is_inherited = || effective_vlan(self.lineage(self.pool).skip(1)) == Some(vlan);
        match self.stated.field {
            Stated::Set(VlanChoice::Next | VlanChoice::SameAs(_)) => return Ok(()),
            // A released client cannot send `sameAs`, so its label or parameter may repeat the inherited ID.
            Stated::Nothing if self.pool.spec.vlan.domain.is_none() && is_inherited() => {
                return Ok(());
            }
            _ => self.check_in_ranges_of_role(vlan)?,
        }
        if self.is_shared() {
            return self
                .other_holders(vlan)
                .try_for_each(|holder| self.check_within_limit(holder));
        }
        self.check_not_taken(vlan)
    }

    fn check_not_taken(&self, vlan: u16) -> Result<(), Rejection> {
        match self
            .domain_of(self.pool)
            .zip(self.other_holders(vlan).next())
        {
            Some((domain, other)) => Err(Rejection::VlanTaken {
                vlan,
                domain: domain.clone(),
                pool: self.pool_after(other).spec.name.clone(),
            }),
            None => Ok(()),
        }
    }

    /// Validates `vlan`, `vlanDomain` and `vlanRanges`, and checks that this pool and the caller's role may set them.
    fn check_settings(&self) -> Result<(), Rejection> {
        let unset = VlanSettings::default();
        let (old, new) = (
            self.before().map_or(&unset, |spec| &spec.vlan),
            &self.pool.spec.vlan,
        );
        check_vlan_settings(new)?;
        if self
            .lineage(self.pool)
            .any(|pool| pool.tenant != self.pool.tenant)
        {
            let fields = [
                ("vlan", new.id.is_some()),
                ("vlanDomain", new.domain.is_some()),
                ("vlanRanges", !new.ranges.is_empty()),
            ];
            if let Some((field, _)) = fields.into_iter().find(|(_, is_set)| *is_set) {
                let problem = "is set below a pool of another tenant, whose VLAN is inherited";
                return Err(invalid_field_rejection(
                    field,
                    problem,
                    String::from("absent"),
                ));
            }
        }
        let is_narrowed = || {
            let inherited = ranges_or_all(self.lineage(self.pool).skip(1));
            self.pool
                .parent_id()
                .is_some_and(|parent| is_within_pool_limit(self.store, self.pool_limit, parent))
                && ids_in(&new.ranges).all(|id| has_id(inherited, id))
        };
        if old.domain == new.domain && (old.ranges == new.ranges || is_narrowed()) {
            return Ok(());
        }
        refuse_limited_role(self.pool_limit, PoolLimitCause::Vlans)
    }

    fn check_in_ranges_of_role(&self, vlan: u16) -> Result<(), Rejection> {
        if has_id(ranges_or_all(self.lineage(self.pool)), vlan) {
            return Ok(());
        }
        refuse_limited_role(self.pool_limit, PoolLimitCause::Vlans)
    }

    fn check_within_limit(&self, id: PoolId) -> Result<(), Rejection> {
        if is_within_pool_limit(self.store, self.pool_limit, id) {
            return Ok(());
        }
        let name = self.pool_after(id).spec.name.clone();
        refuse_limited_role(self.pool_limit, PoolLimitCause::Outside(Some(name)))
    }

    fn is_shared(&self) -> bool {
        self.is_copy || matches!(self.stated.field, Stated::Set(VlanChoice::Shared(_)))
    }

    /// The other pools of the domain that have this VLAN ID.
    fn other_holders(&self, vlan: u16) -> impl Iterator<Item = PoolId> {
        self.domain_of(self.pool)
            .into_iter()
            .flat_map(move |domain| {
                let all = self.store.index().vlans.pools_with(self.pool.tenant, vlan);
                all.filter(move |holder| {
                    Some(*holder) != self.id
                        && self.domain_of(self.pool_after(*holder)) == Some(domain)
                })
            })
    }

    fn before(&self) -> Option<&'s PoolSpec> {
        self.id.map(|id| &*self.store.tables().pool(id).spec)
    }

    fn pool_after(&self, id: PoolId) -> &'s Pool {
        if Some(id) == self.id {
            self.pool
        } else {
            self.store.tables().pool(id)
        }
    }

    fn lineage(&self, pool: &'s Pool) -> impl Iterator<Item = &'s Pool> {
        iter::successors(Some(pool), |child| {
            Some(self.pool_after(child.parent_id()?))
        })
    }

    fn domain_of(&self, pool: &'s Pool) -> Option<&'s Name> {
        effective_vlan_domain(self.lineage(pool))
    }
}

pub(crate) fn check_no_duplicates(duplicates: &[VlanDuplicate<'_>]) -> Result<(), Rejection> {
    const SHOWN_MAX: usize = 16;
    let Some(first) = duplicates.first() else {
        return Ok(());
    };
    let shown = duplicates.iter().take(SHOWN_MAX);
    let mut pairs: Vec<String> = shown
        .map(|duplicate| {
            format!(
                "{} ({} and {})",
                duplicate.vlan, duplicate.arriving, duplicate.other
            )
        })
        .collect();
    pairs.extend(duplicates.get(SHOWN_MAX).map(|_| String::from("…")));
    Err(plan_blocked_rejection(format!(
        "The VLAN domain {} would have these VLANs twice: {}. Change them first.",
        first.domain,
        pairs.join(", ")
    )))
}

fn check_vlan_settings(settings: &VlanSettings) -> Result<(), Rejection> {
    let is_id = |id| VlanRange::ALL.contains(id);
    if let Some(id) = settings.number().filter(|id| !is_id(*id)) {
        return Err(invalid_field_rejection(
            "vlan",
            &format!("is {id}"),
            String::from("1 to 4094"),
        ));
    }
    let is_range =
        |range: &VlanRange| is_id(range.first) && is_id(range.last) && range.first <= range.last;
    let problem = match settings.ranges.iter().find(|range| !is_range(range)) {
        Some(range) => format!("has {range}"),
        None if settings.ranges.len() <= VlanRange::PER_POOL_MAX => return Ok(()),
        None => format!("has {} entries", settings.ranges.len()),
    };
    let allowed = format!(
        "at most {} ascending ranges within 1-4094",
        VlanRange::PER_POOL_MAX
    );
    Err(invalid_field_rejection("vlanRanges", &problem, allowed))
}

fn ranges_or_all<'p>(lineage: impl Iterator<Item = &'p Pool>) -> &'p [VlanRange] {
    effective_vlan_ranges(lineage).unwrap_or(&[VlanRange::ALL])
}

/// The VLAN IDs in the ranges, in ascending order and without duplicates.
fn ids_in(ranges: &[VlanRange]) -> impl Iterator<Item = u16> {
    (VlanRange::ALL.first..=VlanRange::ALL.last).filter(|id| has_id(ranges, *id))
}

fn has_id(ranges: &[VlanRange], id: u16) -> bool {
    ranges.iter().any(|range| range.contains(id))
}
