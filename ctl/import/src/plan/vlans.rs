//! Decides which VLAN each new pool of an import asks for.
//!
//! 1. If the files give several pools the same VLAN ID in one domain, the pools share the ID. So do a pool and its
//!    ancestor.
//! 2. If an unrelated pool of the domain has the ID, the import warns, and only an exported pool gets the ID. This
//!    holds for an ID in the field, the label or the parameter `vlan`. An ID that the pool inherits is reported and
//!    shared.
//! 3. A taken ID, or a text that is not an ID, does not keep the pool from being created. Otherwise the pool's hosts
//!    would go to the enclosing pool.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

use api::requests::PoolCreate;
use api::views::Pool;
use api::vlan::{KEY, VlanRequest, id_in_text};
use ctl_core::output::shown;
use ctl_core::vlans::vlan_source;
use ipam_types::name::Name;

use super::step::{ImportStep, RowRef};
use crate::facts::findings::Findings;

/// The annotation that keeps the VLAN from a pool's row if the pool did not get that VLAN.
const WRITTEN_VLAN_ANNOTATION: &str = "writtenVlan";

/// The VLANs of a tenant's existing and planned pools. A domain may span spaces.
#[derive(Debug, Default)]
pub(crate) struct VlanPlan {
    pools: BTreeMap<String, PlacedPool>,
    /// For each VLAN domain and ID: the pools that have the ID as their own, or that inherit it and set the domain.
    holders: BTreeMap<(String, u16), Vec<String>>,
    /// The VLAN IDs that the files give to each pool.
    stated: BTreeMap<String, BTreeSet<u16>>,
    /// The existing pools that do not set the field `vlan`, each with its effective VLAN ID.
    without_field: BTreeMap<String, Option<u16>>,
}

#[derive(Debug)]
struct PlacedPool {
    /// The name of the pool's parent. Empty for a root pool.
    parent: String,
    domain: Option<String>,
    /// The pool's VLAN ID, and the name of the pool that sets it: this pool or an ancestor.
    vlan: Option<(u16, String)>,
}

impl VlanPlan {
    pub(crate) fn new<'a>(existing: impl Iterator<Item = &'a Pool>) -> Self {
        let mut plan = Self::default();
        let existing: BTreeMap<&str, &Pool> =
            existing.map(|pool| (pool.name.as_str(), pool)).collect();
        for pool in existing.values() {
            let placed = PlacedPool {
                parent: shown(pool.parent.as_ref()),
                domain: pool.status.vlan_domain.as_ref().map(Name::to_string),
                vlan: (pool.status.vlan).map(|id| (id, vlan_source(pool, &existing).to_owned())),
            };
            plan.add(pool.name.as_str(), placed, pool.vlan_domain.is_some());
            if pool.vlan.is_none() {
                plan.without_field
                    .insert(pool.name.to_string(), pool.status.vlan);
            }
        }
        plan
    }

    /// Whether a step states a VLAN or a domain.
    pub(crate) fn concerns(step: &ImportStep) -> bool {
        match step {
            ImportStep::Pool { pool, .. } => {
                pool.vlan.is_some()
                    || pool.vlan_domain.is_some()
                    || pool.labels.0.contains_key(KEY)
                    || requested_id(pool).is_some()
            }
            ImportStep::PoolExists(_, vlan) => vlan.id.is_some(),
            _ => false,
        }
    }

    /// Adjusts the VLANs in the pool requests of `steps`, in which parents must come first. Returns the warnings, each
    /// once for all rows that it concerns.
    pub(crate) fn settle(&mut self, steps: &mut [ImportStep]) -> Vec<String> {
        for step in steps.iter() {
            let (name, id) = match step {
                ImportStep::Pool { pool, .. } => (&pool.name, requested_id(pool)),
                ImportStep::PoolExists(row, vlan) => (&row.name, vlan.id),
                _ => continue,
            };
            self.stated.entry(name.clone()).or_default().extend(id);
        }
        let (mut warnings, mut numbers) = (Findings::new(), BTreeMap::new());
        for step in steps {
            if let ImportStep::Pool { location, pool } = step {
                for text in self.settle_pool(location, pool) {
                    // Numbering the texts keeps the warnings in the order of their first rows.
                    let next = numbers.len();
                    let number = *numbers.entry(text.clone()).or_insert(next);
                    warnings.add(number, location.origin.source.clone(), || text);
                }
            }
        }
        let messages = warnings.into_messages().into_iter();
        messages.map(|it| format!("warning: {it}")).collect()
    }

    fn settle_pool(&mut self, row: &RowRef, pool: &mut PoolCreate) -> Vec<String> {
        let parent = shown(pool.parent.as_ref());
        let above = self.pools.get(&parent);
        let inherited = above.and_then(|above| above.domain.clone());
        // Drop a domain that the pool inherits anyway, because a sheet repeats the domain in each row.
        if row.origin.has_derived_name() && pool.vlan_domain == inherited {
            pool.vlan_domain = None;
        }
        let sets_domain = pool.vlan_domain.is_some() && pool.vlan_domain != inherited;
        let domain = pool.vlan_domain.clone().or(inherited);
        let is_copy = row.origin.export.is_some() || row.origin.terraform.is_some();
        let warning = match (&pool.vlan, requested_id(pool), &domain) {
            // The pool exists with this ID but without the field `vlan`, as when an earlier release has imported the
            // same table. Omit the field, so that the request matches the pool.
            (None | Some(VlanRequest::Id(_)), Some(id), _)
                if self.without_field.get(&pool.name) == Some(&Some(id)) =>
            {
                pool.vlan = None;
                None
            }
            (&Some(VlanRequest::Id(id)), _, None)
                if self.without_field.contains_key(&pool.name) && !is_copy =>
            {
                pool.vlan = None;
                Some(format!(
                    "an import does not edit pool {0}; 'ipamctl pool edit {0} --vlan {id}' sets its VLAN",
                    pool.name
                ))
            }
            (None | Some(VlanRequest::Id(_)), Some(id), Some(domain)) => {
                self.settle_own_id(pool, domain, id, is_copy)
            }
            (None, ..) if !is_copy => settle_invalid_label(pool, domain.is_some()),
            _ => None,
        };
        let mut warnings = Vec::from_iter(warning);
        if self.pools.contains_key(&pool.name) {
            return warnings;
        }
        let own = requested_id(pool).map(|id| (id, pool.name.clone()));
        let is_heir = own.is_none() && pool.vlan.is_none() && !pool.labels.0.contains_key(KEY);
        let vlan = own.or_else(|| above.filter(|_| is_heir)?.vlan.clone());
        let placed = PlacedPool {
            parent,
            domain,
            vlan,
        };
        if is_heir && sets_domain {
            warnings.extend(self.settle_inherited_id(pool, &placed, is_copy));
        }
        self.add(&pool.name, placed, sets_domain);
        warnings
    }

    /// If another pool of the domain has the ID in this pool's field, label or parameter, either shares the ID or moves
    /// it to an annotation. Returns a warning if the other pool is unrelated.
    fn settle_own_id(
        &self,
        pool: &mut PoolCreate,
        domain: &str,
        id: u16,
        is_copy: bool,
    ) -> Option<String> {
        let other = self.other_holder(domain, id, &pool.name)?;
        // Request the ID as shared, except for a copy (an exported pool or a Terraform resource) without the field
        // `vlan`. The server lets a copy share any ID, so it need not gain the field.
        if !is_copy || pool.vlan.is_some() {
            pool.vlan = Some(VlanRequest::Shared(id));
        }
        let parent = self.pools.get(&shown(pool.parent.as_ref()));
        // Walk up the pool's ancestors. `take` ends the walk if the rows' parents form a cycle.
        let mut ancestors =
            successors(parent, |above| self.pools.get(&above.parent)).take(self.pools.len());
        let has_id = |above: &PlacedPool| {
            above.domain.as_deref() == Some(domain)
                && above.vlan.as_ref().is_some_and(|(own, _)| *own == id)
        };
        if self.is_holder_stated(domain, id) || ancestors.any(has_id) {
            return None;
        }
        let (name, taken) = (
            pool.name.clone(),
            format!("pool {other} has VLAN {id} in domain {domain}"),
        );
        // Let a copy share the ID, and also a pool that inherits the ID: removing the ID from its request would not
        // help.
        let inherited = parent.and_then(|above| above.vlan.as_ref());
        if is_copy || inherited.is_some_and(|(inherited, _)| *inherited == id) {
            return Some(format!("{taken}; pool {name} shares it"));
        }
        set_aside(pool, id.to_string());
        Some(format!(
            "{taken}, so pool {name} does not get it; 'ipamctl pool edit {name} --vlan same-as:{other}' shares it"
        ))
    }

    /// Shares the ID that a new pool inherits, if the domain that the pool sets has that ID from another pool. The
    /// server would refuse the pool otherwise, unless it is a copy. Returns the warning.
    fn settle_inherited_id(
        &self,
        pool: &mut PoolCreate,
        placed: &PlacedPool,
        is_copy: bool,
    ) -> Option<String> {
        let (domain, (id, source)) = placed.domain.as_ref().zip(placed.vlan.as_ref())?;
        let holders = self.holders.get(&(domain.clone(), *id))?;
        if holders
            .iter()
            .any(|name| self.source_of(name) == Some(source))
        {
            return None;
        }
        let other = self.other_holder(domain, *id, source)?;
        let (name, taken) = (
            &pool.name,
            format!("pool {other} has VLAN {id} in domain {domain}"),
        );
        if is_copy {
            return (!self.is_holder_stated(domain, *id)).then(|| {
                format!("{taken}; pool {name} inherits that ID from pool {source}, and shares it")
            });
        }
        pool.vlan = Some(VlanRequest::Shared(*id));
        Some(format!(
            "{taken}; pool {name} would inherit that ID from pool {source}, so it gets it as its own, shared ID"
        ))
    }

    /// Returns a pool of the domain that has the ID, but not from the pool `source`.
    fn other_holder(&self, domain: &str, id: u16, source: &str) -> Option<&String> {
        let holders = self.holders.get(&(domain.to_owned(), id))?;
        holders
            .iter()
            .find(|name| self.source_of(name) != Some(source))
    }

    /// Whether the files give the ID to a pool that has it in the domain, or to the pool from which that one inherits it.
    fn is_holder_stated(&self, domain: &str, id: u16) -> bool {
        let holders = self.holders.get(&(domain.to_owned(), id));
        let mut sources = holders
            .into_iter()
            .flatten()
            .filter_map(|name| self.source_of(name));
        sources.any(|source| self.stated.get(source).is_some_and(|ids| ids.contains(&id)))
    }

    fn source_of(&self, name: &str) -> Option<&str> {
        let (_, source) = self.pools.get(name)?.vlan.as_ref()?;
        Some(source)
    }

    fn add(&mut self, name: &str, pool: PlacedPool, sets_domain: bool) {
        if let (Some(domain), Some((id, source))) = (&pool.domain, &pool.vlan)
            && (source == name || sets_domain)
        {
            let holders = self.holders.entry((domain.clone(), *id)).or_default();
            holders.push(name.to_owned());
        }
        self.pools.insert(name.to_owned(), pool);
    }
}

/// Returns a warning if the label `vlan` is not a VLAN ID. A VLAN domain refuses such a label, so in a domain the text
/// moves to an annotation.
fn settle_invalid_label(pool: &mut PoolCreate, is_in_domain: bool) -> Option<String> {
    let text = pool
        .labels
        .0
        .get(KEY)
        .filter(|text| id_in_text(text).is_none())?
        .clone();
    let problem = format!("vlan {text:?} is not an ID from 1 to 4094");
    if !is_in_domain {
        return Some(format!("{problem}, so it is only a label"));
    }
    set_aside(pool, text);
    Some(format!(
        "{problem}, so it is only the annotation {WRITTEN_VLAN_ANNOTATION}"
    ))
}

/// The VLAN ID that a pool request asks for: in the field `vlan`, or else in the parameter or label `vlan`, as in the
/// files of earlier releases.
pub(crate) fn requested_id(pool: &PoolCreate) -> Option<u16> {
    match pool.vlan {
        Some(VlanRequest::Id(id) | VlanRequest::Shared(id)) => Some(id),
        Some(VlanRequest::Next | VlanRequest::SameAs(_)) => None,
        None => {
            let mut maps = pool.parameters.iter().chain([&pool.labels]);
            maps.find_map(|it| id_in_text(it.0.get(KEY)?))
        }
    }
}

fn set_aside(pool: &mut PoolCreate, text: String) {
    pool.vlan = None;
    let parameter = (pool.parameters.as_mut()).and_then(|parameters| parameters.0.remove(KEY));
    let written = pool.labels.0.remove(KEY).or(parameter).unwrap_or(text);
    pool.annotations
        .0
        .insert(WRITTEN_VLAN_ANNOTATION.to_owned(), written);
}
