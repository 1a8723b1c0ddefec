//! Finds the VLAN IDs that domains inherit, from state version 8 on.
//!
//! A pool's *source* is the pool that sets its ID: the pool itself or an ancestor. An *heir* is a pool whose source is
//! outside the pool's domain, such as a site with a domain below a campus with an ID. No pool of that domain has the ID
//! as its own, but the domain's subnets use it, so it counts as taken.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::iter;

use crate::record::{Pool, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::store::Store;
use crate::state::store::index::gateways::pool_and_ancestors;
use crate::state::store::index::vlans::{effective_vlan, effective_vlan_domain};
use crate::types::{Name, vlan_id_in_text};

/// A tenant's pools as they will be after a creation, an edit or a change of the plan.
pub(crate) struct PoolsAfterChange<'s> {
    pub(crate) store: &'s Store,
    pub(crate) tenant: TenantId,
    pub(crate) written: BTreeMap<PoolId, WrittenPool<'s>>,
    pub(crate) removed: BTreeSet<PoolId>,
    /// Whether the change gives pools their first VLAN domain. Any duplicate IDs that these pools already have are then
    /// accepted as shared.
    pub(crate) is_first_domain: bool,
}

/// A pool that a change creates or rewrites.
pub(crate) struct WrittenPool<'s> {
    pub(crate) after: &'s Pool,
    /// The existing pool whose VLAN the written pool continues, or `None` if there is no such pool.
    pub(crate) before: Option<&'s Pool>,
}

/// A pool that has a VLAN ID in a domain.
#[derive(Clone, Copy)]
pub(crate) struct VlanUser<'s> {
    pub(crate) pool: PoolId,
    pub(crate) vlan: u16,
    pub(crate) domain: &'s Name,
    pub(crate) source: PoolId,
}

/// A conflict between an heir (a pool that inherits its VLAN ID from outside its domain) and a pool of the same domain
/// that has the same ID from another source.
pub(crate) struct HeirConflict<'s> {
    pub(crate) heir: VlanUser<'s>,
    pub(crate) other: VlanUser<'s>,
}

/// The pools of one VLAN domain that get their ID from the same source pool.
struct SourceInDomain<'s> {
    /// Any one of the pools that get their VLAN ID from the source, to name in the rejection's message.
    user: VlanUser<'s>,
    /// The VLAN IDs and domains that the pools served by the source had before the change.
    former_vlans: BTreeSet<(u16, Option<&'s Name>)>,
}

impl<'s> PoolsAfterChange<'s> {
    pub(crate) fn pool(&self, id: PoolId) -> &'s Pool {
        let written = self.written.get(&id);
        written.map_or_else(|| self.store.pool(id), |written| written.after)
    }

    /// The VLAN domains of the written and removed pools before and after the change. Only these domains can lose or
    /// gain a pool. `None` stands for the pools without a domain.
    pub(super) fn affected_domains(&self) -> BTreeSet<Option<&'s Name>> {
        let after = (self.written.values())
            .filter_map(|written| effective_vlan_domain(self.lineage(written.after)));
        self.former_domains().chain(after.map(Some)).collect()
    }

    /// The VLAN domains that the written and removed pools had before the change.
    fn former_domains(&self) -> impl Iterator<Item = Option<&'s Name>> {
        let ids = self.written.keys().chain(&self.removed);
        let existing = ids.filter_map(|id| self.store.tables().pools.get(*id));
        existing.map(|pool| self.vlan_before(pool).1)
    }

    /// Returns the pools that may inherit their VLAN ID from outside their domain, and that the change may bring into a
    /// new conflict.
    fn possibly_affected_heirs(&self) -> Vec<PoolId> {
        let index = self.store.index();
        let has_children = |id: &PoolId| {
            let pool = index.pool(*id);
            pool.is_some_and(|pool| !pool.usage.child_pools.is_empty())
        };
        let mut heirs = Vec::new();
        // If a changed pool has descendants, examine all of the tenant's possible heirs, because that pool can pass its
        // VLAN ID on to any domain.
        if self.written.keys().chain(&self.removed).any(has_children) {
            heirs.extend(index.vlans.possible_heirs_of(self.tenant));
        } else {
            for domain in self.affected_domains().into_iter().flatten() {
                heirs.extend(index.vlans.possible_heirs_in(self.tenant, domain));
            }
        }
        heirs.extend(self.written.keys());
        heirs
    }

    /// Returns the pools that set this VLAN domain themselves, but inherit their ID from outside it. Every other heir
    /// of the domain is a descendant of one of these pools.
    pub(super) fn heirs_setting(&self, domain: &Name) -> Vec<VlanUser<'s>> {
        let index = &self.store.index().vlans;
        let candidates = index.possible_heirs_in(self.tenant, domain);
        let heirs = candidates.filter_map(|id| self.as_heir(id));
        heirs.filter(|heir| heir.domain == domain).collect()
    }

    /// Returns the conflicts over inherited VLAN IDs that the change creates. Two source pools do not conflict if pools
    /// that they serve had the same ID in the same domain before. So existing duplicates stay, and more pools of a
    /// domain may inherit an ID that the domain already inherits.
    pub(super) fn new_heir_conflicts(&self) -> Vec<HeirConflict<'s>> {
        let index = &self.store.index().vlans;
        let candidates = self.possibly_affected_heirs().into_iter();
        let mut heirs_by_vlan: BTreeMap<_, BTreeMap<PoolId, SourceInDomain<'s>>> = BTreeMap::new();
        for heir in candidates.filter_map(|id| self.as_heir(id)) {
            let by_source = heirs_by_vlan.entry((heir.vlan, heir.domain)).or_default();
            let source = by_source
                .entry(heir.source)
                .or_insert_with(|| self.source_of(heir));
            source.former_vlans.extend(self.former_vlan_of(&heir));
        }
        let former_domains: BTreeSet<_> = self.former_domains().collect();
        let mut conflicts = Vec::new();
        for ((vlan, domain), by_source) in heirs_by_vlan {
            // Search the former domains too, because the pools that enter this domain are still indexed under their
            // former domains.
            let domains = former_domains
                .iter()
                .copied()
                .chain([Some(domain)])
                .collect();
            let sources = index.sources_in(self.tenant, &domains, vlan..=vlan);
            let ids = sources.into_iter().map(|(_, id)| id);
            let ids: BTreeSet<PoolId> = ids.chain(self.written.keys().copied()).collect();
            let mut others: Vec<SourceInDomain<'s>> = (ids.into_iter())
                .filter_map(|id| self.as_user(id))
                .filter(|user| (user.source, user.vlan, user.domain) == (user.pool, vlan, domain))
                .map(|user| self.source_of(user))
                .collect();
            for inherited in by_source.into_values() {
                let new = (others.iter())
                    .filter(|other| other.former_vlans.is_disjoint(&inherited.former_vlans));
                conflicts.extend(new.map(|other| HeirConflict {
                    heir: inherited.user,
                    other: other.user,
                }));
                others.push(inherited);
            }
        }
        conflicts
    }

    fn source_of(&self, user: VlanUser<'s>) -> SourceInDomain<'s> {
        SourceInDomain {
            user,
            former_vlans: self.former_vlan_of(&user).into_iter().collect(),
        }
    }

    /// Returns the pool's VLAN ID, domain and source if the pool is an heir, that is, if it inherits its ID from
    /// outside its domain. No pool is an heir before state version 8.
    pub(super) fn as_heir(&self, id: PoolId) -> Option<VlanUser<'s>> {
        let is_active = (self.store).is_rule_active(VersionedRule::InheritedVlansAreTaken);
        self.as_user(id).filter(|user| {
            let source = self.pool(user.source);
            is_active && effective_vlan_domain(self.lineage(source)) != Some(user.domain)
        })
    }

    fn as_user(&self, id: PoolId) -> Option<VlanUser<'s>> {
        if self.removed.contains(&id) || self.pool(id).tenant != self.tenant {
            return None;
        }
        let mut ids = iter::successors(Some(id), |id| self.pool(*id).parent_id());
        let (source, text) = ids.find_map(|id| Some((id, self.pool(id).spec.vlan_text()?)))?;
        Some(VlanUser {
            pool: id,
            vlan: vlan_id_in_text(text)?,
            domain: effective_vlan_domain(self.lineage(self.pool(id)))?,
            source,
        })
    }

    /// The VLAN ID and domain that a pool had before the change, or `None` if it had no ID.
    fn former_vlan_of(&self, user: &VlanUser<'s>) -> Option<(u16, Option<&'s Name>)> {
        let before = match self.written.get(&user.pool) {
            Some(written) => written.before?,
            None => self.store.pool(user.pool),
        };
        let (vlan, domain) = self.vlan_before(before);
        Some((
            vlan?,
            domain.or(self.is_first_domain.then_some(user.domain)),
        ))
    }

    fn vlan_before(&self, pool: &'s Pool) -> (Option<u16>, Option<&'s Name>) {
        let lineage = pool_and_ancestors(self.store.tables(), pool);
        (
            effective_vlan(lineage.clone()),
            effective_vlan_domain(lineage),
        )
    }

    /// Returns a pool and then its ancestors after the change.
    fn lineage(&self, pool: &'s Pool) -> impl Iterator<Item = &'s Pool> {
        iter::successors(Some(pool), |child| Some(self.pool(child.parent_id()?)))
    }
}
