//! Gives pools their VLAN IDs.
//!
//! 1. In a domain, two pools have one ID only if they inherit it from the same pool, or if a request shared it. A
//!    split, an import and a pool's first domain also share the IDs that the pools have. From state version 8 on, this
//!    includes an ID that is inherited from outside the domain (see [`super::vlan_heirs`]).
//! 2. Rule 1 also holds for an ID in the label or parameter `vlan`, so a new domain adopts such IDs without a write.
//! 3. The label and the parameter are not checked if a pool has neither the field `vlan` nor a domain. Neither exists
//!    before state version 7.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::iter;

use crate::record::{Pool, PoolId};
use crate::state::find::{pool_find, pool_find_or_reject};
use crate::state::recovery::is_recovering;
use crate::state::store::Store;
use crate::state::store::index::gateways::pool_and_ancestors;
use crate::state::store::index::vlans::{
    effective_vlan, effective_vlan_domain, effective_vlan_ranges,
};
use crate::state::store::pool_limit::{PoolLimit, is_within_pool_limit, refuse_limited_role};
use crate::state::validation::{check_label_counts, invalid_field_rejection};
use crate::types::{
    Name, PoolChange, PoolLimitCause, PoolSpec, Rejection, VlanChoice, VlanRange, VlanSettings,
};

use super::closing::{PoolCreationOrigin, check_pool_open};
use super::vlan_duplicates::{check_no_duplicates, inherited_vlan_duplicates, new_vlan_duplicates};
use super::vlan_heirs::{HeirConflict, PoolsAfterChange, VlanUser, WrittenPool};
use super::vlan_label::{Stated, StatedVlan, keep_vlan_label, write_vlan_id};

/// The placeholder `PoolId` of a pool that is being created.
const NEW_POOL_ID: PoolId = PoolId::MAX;

/// The creation or edit of one pool, with what is needed to resolve and check the pool's VLAN ID.
struct PoolWrite<'s> {
    store: &'s Store,
    pool_limit: Option<&'s PoolLimit>,
    /// The edited pool, or `None` for a new pool.
    id: Option<PoolId>,
    /// The pool's record, with the VLAN domain and ranges that it has after the write.
    pool: &'s Pool,
    stated: StatedVlan<'s>,
    /// Whether the request only records the VLAN that a pool had before an import or recovery, or what its class gives
    /// it.
    is_copy: bool,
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
    write.check_heirs(&spec)?;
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
    write.check_heirs(spec)?;
    if vlan_domain_of(store, before).is_none_or(|domain| Some(domain) == write.domain_of(pool)) {
        return Ok(());
    }
    let is_checked = write.is_own_id_checked(spec);
    let duplicates = new_vlan_duplicates(&write.pools_with_written(pool), |_, holder| {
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

    /// Checks that the write creates no conflict with a VLAN ID that a domain inherits from a pool outside it. `spec`
    /// is the written pool's resolved specification.
    fn check_heirs(&self, spec: &PoolSpec) -> Result<(), Rejection> {
        let is_vlan_unchanged = self.before().is_some_and(|before| {
            (before.vlan_text(), &before.vlan.domain) == (spec.vlan_text(), &spec.vlan.domain)
        });
        if self.is_copy || is_vlan_unchanged || (self.id.is_none() && spec.vlan.domain.is_none()) {
            return Ok(());
        }
        let resolved = Pool {
            spec: Arc::new(spec.clone()),
            ..self.pool.clone()
        };
        let (after, id) = (self.pools_with_written(&resolved), self.written_id());
        // A new pool has no descendants, so it can cause a conflict only if it inherits its own VLAN ID from outside
        // its domain.
        if self.id.is_none() && after.as_heir(id).is_none() {
            return Ok(());
        }
        let is_allowed = |conflict: &HeirConflict<'_>| {
            let is_source = [conflict.heir.source, conflict.other.source].contains(&id);
            (conflict.other.pool == id
                && conflict.other.source == id
                && self.is_own_id_checked(spec))
                || (is_source && self.is_shared_in(conflict.heir.domain))
        };
        check_no_duplicates(&inherited_vlan_duplicates(&after, is_allowed))
    }

    /// Whether the request shares the pool's own VLAN ID, or `resolve` has checked that ID in the pool's new domain.
    fn is_own_id_checked(&self, spec: &PoolSpec) -> bool {
        self.is_shared()
            || matches!(self.stated.field, Stated::Set(VlanChoice::SameAs(_)))
            || spec.own_vlan() != self.before().and_then(PoolSpec::own_vlan)
    }

    /// Whether the request asks to share the pool's VLAN ID with the pools of a domain that inherits the ID. An access
    /// role that is limited to pools cannot ask for that, because the domain may have pools outside the role's limit.
    fn is_shared_in(&self, domain: &Name) -> bool {
        let is_asked = match self.stated.field {
            Stated::Set(VlanChoice::SameAs(name)) => pool_find(self.store, self.pool.tenant, name)
                .is_some_and(|other| self.domain_of(self.pool_after(other)) == Some(domain)),
            _ => self.is_shared(),
        };
        is_asked && self.pool_limit.is_none()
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
        // If the named pool is in another domain, check that the ID is available in this pool's domain. The same number
        // in another domain is another VLAN, so the request does not ask to share the ID here.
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
        // The backup lacks the VLAN IDs that were assigned after it, so `next` is refused while the domain has a closed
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
        let inherited: BTreeSet<u16> = self.other_heirs().map(|heir| heir.vlan).collect();
        let free = ids_in(ranges)
            .find(|id| !inherited.contains(id) && self.other_sources(*id).next().is_none());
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
            // Accept a label or parameter that repeats the inherited VLAN ID, because a client of an earlier release
            // cannot send `sameAs`.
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

    /// Returns the other pools that use this VLAN ID in the domain, because they set it themselves or inherit it from
    /// outside the domain.
    fn other_holders(&self, vlan: u16) -> impl Iterator<Item = PoolId> {
        let heirs = self.other_heirs().filter(move |heir| heir.vlan == vlan);
        self.other_sources(vlan).chain(heirs.map(|heir| heir.pool))
    }

    /// Returns the pools of the domain that inherit their VLAN ID from outside the domain, and that keep that ID when
    /// the written pool sets its own.
    fn other_heirs(&self) -> impl Iterator<Item = VlanUser<'s>> {
        let after = self.pools_with_written(self.pool);
        let heirs = self
            .domain_of(self.pool)
            .map(|domain| after.heirs_setting(domain));
        heirs.into_iter().flatten().filter(|heir| {
            let ids = iter::successors(Some(heir.pool), |id| self.pool_after(*id).parent_id());
            let mut below_source = ids.take_while(|id| *id != heir.source);
            self.id != Some(heir.source) && below_source.all(|id| Some(id) != self.id)
        })
    }

    /// The other pools of the domain that have this VLAN ID as their own.
    fn other_sources(&self, vlan: u16) -> impl Iterator<Item = PoolId> {
        self.domain_of(self.pool)
            .into_iter()
            .flat_map(move |domain| {
                // Search the edited pool's former domain too, because its descendants are still indexed under that
                // domain.
                let former = (self.id).map(|id| vlan_domain_of(self.store, self.store.pool(id)));
                let domains = former.into_iter().chain([Some(domain)]).collect();
                let index = &self.store.index().vlans;
                let all = index.sources_in(self.pool.tenant, &domains, vlan..=vlan);
                all.into_iter()
                    .map(|(_, holder)| holder)
                    .filter(move |holder| {
                        Some(*holder) != self.id
                            && self.domain_of(self.pool_after(*holder)) == Some(domain)
                    })
            })
    }

    /// The tenant's pools, with `after` as the record of the written pool.
    fn pools_with_written<'a>(&self, after: &'a Pool) -> PoolsAfterChange<'a>
    where
        's: 'a,
    {
        let before = self.id.map(|id| self.store.pool(id));
        PoolsAfterChange {
            store: self.store,
            tenant: after.tenant,
            written: BTreeMap::from([(self.written_id(), WrittenPool { after, before })]),
            removed: BTreeSet::new(),
            is_first_domain: before.is_some_and(|pool| vlan_domain_of(self.store, pool).is_none()),
        }
    }

    fn written_id(&self) -> PoolId {
        self.id.unwrap_or(NEW_POOL_ID)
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
