//! Decides which VLAN each new pool of an import asks for.
//!
//! 1. Pools to which the files give one ID in one domain share it. So does a pool with its ancestor.
//! 2. If an unrelated pool of the domain has the ID, that is reported, and only an exported pool gets it.
//! 3. Such an ID, or a text that is no ID, does not keep the pool from being created: its hosts would go to the pool around it.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

use api::requests::PoolCreate;
use api::views::Pool;
use api::vlan::{KEY, VlanRequest, id_in_text};
use ctl_core::output::shown;
use ctl_core::vlans::own_vlan;
use ipam_types::name::Name;

use super::step::{ImportStep, RowRef};

/// The annotation with a VLAN that its pool did not get.
const WRITTEN_VLAN_ANNOTATION: &str = "writtenVlan";

/// The VLANs of a tenant's existing and planned pools. A domain may span spaces.
#[derive(Debug, Default)]
pub(crate) struct VlanPlan {
    pools: BTreeMap<String, PlacedPool>,
    /// The pools that have each ID of each domain.
    holders: BTreeMap<(String, u16), Vec<String>>,
    /// The ID that the files give to each pool.
    stated: BTreeMap<String, BTreeSet<u16>>,
    /// The existing pools that lack the field, with their effective IDs.
    without_field: BTreeMap<String, Option<u16>>,
}

#[derive(Debug)]
struct PlacedPool {
    /// Empty for a root.
    parent: String,
    domain: Option<String>,
    id: Option<u16>,
}

impl VlanPlan {
    pub(crate) fn new<'a>(existing: impl Iterator<Item = &'a Pool>) -> Self {
        let mut plan = Self::default();
        for pool in existing {
            let placed = PlacedPool {
                parent: shown(pool.parent.as_ref()),
                domain: pool.status.vlan_domain.as_ref().map(Name::to_string),
                id: own_vlan(pool),
            };
            plan.add(pool.name.as_str(), placed);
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
                pool.vlan.is_some() || pool.vlan_domain.is_some() || pool.labels.0.contains_key(KEY)
            }
            ImportStep::PoolExists(_, vlan) => vlan.id.is_some(),
            _ => false,
        }
    }

    /// Corrects the requests of the pools, of which parents come first. Returns warnings.
    pub(crate) fn settle(&mut self, steps: &mut [ImportStep]) -> Vec<String> {
        for step in steps.iter() {
            let (name, id) = match step {
                ImportStep::Pool { pool, .. } => (&pool.name, requested_id(pool)),
                ImportStep::PoolExists(row, vlan) => (&row.name, vlan.id),
                _ => continue,
            };
            self.stated.entry(name.clone()).or_default().extend(id);
        }
        let mut warnings = Vec::new();
        for step in steps {
            if let ImportStep::Pool { location, pool } = step
                && let Some(warning) = self.settle_pool(location, pool)
            {
                warnings.push(format!("warning: {}: {warning}", location.at()));
            }
        }
        warnings
    }

    fn settle_pool(&mut self, row: &RowRef, pool: &mut PoolCreate) -> Option<String> {
        let parent = shown(pool.parent.as_ref());
        let inherited = self.pools.get(&parent).and_then(|it| it.domain.clone());
        // A sheet repeats the domain in each row.
        if row.origin.has_derived_name() && pool.vlan_domain == inherited {
            pool.vlan_domain = None;
        }
        let domain = pool.vlan_domain.clone().or(inherited);
        let is_copy = row.origin.export.is_some() || row.origin.terraform.is_some();
        let warning = match (&pool.vlan, &domain) {
            // An earlier release has imported the same table without this column.
            (&Some(VlanRequest::Id(id)), _) if let Some(&has) = self.without_field.get(&pool.name) && (has == Some(id) || (!is_copy && domain.is_none())) => {
                pool.vlan = None;
                (has != Some(id)).then(|| format!("an import does not edit pool {0}; 'ipamctl pool edit {0} --vlan {id}' sets its VLAN", pool.name))
            }
            (&Some(VlanRequest::Id(id)), Some(domain)) => {
                self.share_if_taken(pool, domain, id).map(|other| {
                    let (name, taken) = (pool.name.clone(), format!("pool {other} has VLAN {id} in domain {domain}"));
                    if is_copy {
                        return format!("{taken}; pool {name} shares it");
                    }
                    set_aside(pool, id.to_string());
                    format!("{taken}, so pool {name} does not get it; 'ipamctl pool edit {name} --vlan same-as:{other}' shares it")
                })
            }
            (None, _) if !is_copy => {
                let label = pool.labels.0.get(KEY).filter(|it| id_in_text(it).is_none());
                label.cloned().map(|text| {
                    let problem = format!("vlan {text:?} is not an ID from 1 to 4094");
                    if domain.is_none() {
                        return format!("{problem}, so it is only a label");
                    }
                    set_aside(pool, text);
                    format!("{problem}, so it is only the annotation {WRITTEN_VLAN_ANNOTATION}")
                })
            }
            _ => None,
        };
        if !self.pools.contains_key(&pool.name) {
            let id = requested_id(pool);
            self.add(&pool.name, PlacedPool { parent, domain, id });
        }
        warning
    }

    /// Returns a pool that has the ID, if none of those is related to the new pool.
    fn share_if_taken(&self, pool: &mut PoolCreate, domain: &str, id: u16) -> Option<String> {
        let holders = self.holders.get(&(domain.to_owned(), id))?;
        let other = holders.iter().find(|it| **it != pool.name)?;
        pool.vlan = Some(VlanRequest::Shared(id));
        let is_stated = |name: &String| self.stated.get(name).is_some_and(|it| it.contains(&id));
        let parent = self.pools.get(&shown(pool.parent.as_ref()));
        // The bound ends a cycle of rows.
        let mut ancestors =
            successors(parent, |it| self.pools.get(&it.parent)).take(self.pools.len());
        let is_related = holders.iter().any(is_stated)
            || ancestors.any(|it| it.id == Some(id) && it.domain.as_deref() == Some(domain));
        (!is_related).then(|| other.clone())
    }

    fn add(&mut self, name: &str, pool: PlacedPool) {
        if let Some(key) = pool.domain.clone().zip(pool.id) {
            self.holders.entry(key).or_default().push(name.to_owned());
        }
        self.pools.insert(name.to_owned(), pool);
    }
}

/// The number that a request asks for: in its field, or else as the files of earlier releases have it.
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
    let written = pool.labels.0.remove(KEY).unwrap_or(text);
    pool.annotations
        .0
        .insert(WRITTEN_VLAN_ANNOTATION.to_owned(), written);
}
