//! Finds the differences between the addresses that files show in use and the inventory.

use std::collections::{BTreeMap, BTreeSet};

use api::views::{Allocation, Pool};
use ctl_core::output::{Column, Row, columns, joined, shown};
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use serde::Serialize;

use super::observed::{Observed, Sighting};
use crate::inventory::claims::Inventory;
use crate::inventory::pools::enclosing_blocks;
use crate::text::address::AddressSpan;

/// How an address in the files differs from the cluster's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum DiscrepancyKind {
    /// The address was seen in use, but is free.
    Free,
    /// The address was seen in use, but is in its grace period, retained, or in a former DHCP range.
    Released,
    /// The address was seen with a MAC address that its claim does not have.
    OtherMac,
    /// The address was seen with several MAC addresses.
    SeveralMacs,
    /// The address is claimed, but was not seen.
    Unseen,
}

/// A finding of `ipamctl compare`, which is one line of its output.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AddressDiscrepancy {
    #[serde(rename = "finding")]
    kind: DiscrepancyKind,
    address: String,
    pool: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    claim: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    recorded_macs: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    seen_macs: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    seen_at: Option<String>,
}

impl Row for AddressDiscrepancy {
    const COLUMNS: &'static [Column] =
        columns!("FINDING" "ADDRESS" "POOL" "CLAIM" "RECORDED MAC" "SEEN MAC" "SEEN AT");

    fn name(&self) -> String {
        self.address.clone()
    }

    fn cells(&self, _: u64) -> Vec<String> {
        let finding = serde_json::json!(self.kind);
        vec![
            finding.as_str().unwrap_or_default().to_owned(),
            self.address.clone(),
            self.pool.clone(),
            shown(self.claim.as_ref()),
            joined(&self.recorded_macs),
            joined(&self.seen_macs),
            shown(self.seen_at.as_ref()),
        ]
    }
}

/// The sightings in one pool, by address.
type SightingsByAddress<'a> = BTreeMap<Address, Vec<&'a Sighting>>;

/// The sightings that are to be compared, grouped by pool.
#[derive(Debug)]
pub(crate) struct Comparison<'a> {
    seen: BTreeMap<&'a str, SightingsByAddress<'a>>,
    /// The seen addresses that are in no pool, each with its file and line.
    pub(crate) outside: BTreeMap<Address, &'a str>,
    /// The networks that the files cover, with their spaces. `None` unless `--unseen` asks for the unseen claims in
    /// them.
    networks: Option<&'a BTreeSet<(Name, Prefix)>>,
}

/// The part of a comparison that concerns one pool.
#[derive(Debug)]
pub(crate) struct PoolComparison<'a> {
    pool: &'a Pool,
    seen: SightingsByAddress<'a>,
    networks: Option<&'a BTreeSet<(Name, Prefix)>>,
    /// Whether `--unseen` covers the whole pool. That is so if the files have an address of the pool outside the
    /// networks that they name.
    is_whole: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Discrepancies<'a> {
    pub(crate) findings: Vec<AddressDiscrepancy>,
    /// The most informative sighting of each free address, with the address's space.
    pub(crate) unknown: Vec<(&'a Sighting, &'a Name)>,
}

impl<'a> Comparison<'a> {
    pub(crate) fn new(
        observed: &'a Observed<'_>,
        inventory: &Inventory,
        lists_unseen: bool,
    ) -> Self {
        let mut all = Self {
            seen: BTreeMap::new(),
            outside: BTreeMap::new(),
            networks: lists_unseen.then_some(&observed.networks),
        };
        for one in &observed.sightings {
            match one
                .pool
                .as_deref()
                .filter(|pool| inventory.pools().contains_key(*pool))
            {
                Some(pool) => all
                    .seen
                    .entry(pool)
                    .or_default()
                    .entry(one.address)
                    .or_default()
                    .push(one),
                None => drop(all.outside.insert(one.address, &one.at)),
            }
        }
        all
    }

    pub(crate) fn address_count(&self) -> usize {
        self.seen.values().map(SightingsByAddress::len).sum()
    }

    /// Removes and returns the part of the comparison for one pool. `None` if the files have no address or network in
    /// that pool.
    pub(crate) fn take_pool(&mut self, pool: &'a Pool) -> Option<PoolComparison<'a>> {
        let (seen, networks) = (
            self.seen.remove(pool.name.as_str()).unwrap_or_default(),
            self.networks,
        );
        let mut part = PoolComparison {
            pool,
            seen,
            networks,
            is_whole: false,
        };
        part.is_whole = networks.is_some()
            && part
                .seen
                .keys()
                .any(|it| !part.is_named(Prefix::single(*it)));
        let key = |block| (pool.status.space.clone(), block);
        let has_network = |block: Prefix| {
            networks.is_some_and(|all| {
                all.range(key(block)..=key(Prefix::single(block.last())))
                    .next()
                    .is_some()
            })
        };
        let is_concerned = !part.seen.is_empty()
            || pool
                .allocated_cidrs()
                .any(|it| part.is_named(it) || has_network(it));
        is_concerned.then_some(part)
    }
}

impl<'a> PoolComparison<'a> {
    /// Whether the comparison needs the claim of this block, so that it must be loaded into the inventory.
    pub(crate) fn concerns(&self, block: Prefix) -> bool {
        self.is_whole || self.is_seen(block) || self.is_named(block)
    }

    pub(crate) fn is_all_claimed(&self, inventory: &Inventory) -> bool {
        self.seen.keys().all(|it| {
            !inventory
                .overlapping(self.pool.name.as_str(), Prefix::single(*it))
                .is_empty()
        })
    }

    /// Compares the pool's sightings with its claims, and adds the differences to `found`. `others` has the pool's
    /// allocations that are not claims of the inventory, by first address.
    pub(crate) fn compare(
        &self,
        inventory: &Inventory,
        others: &BTreeMap<Address, Allocation>,
        found: &mut Discrepancies<'a>,
    ) {
        let name = self.pool.name.as_str();
        for (address, sightings) in &self.seen {
            let other = others.range(..=address).next_back().map(|(_, other)| other);
            let other = other.filter(|other| other.cidr.0.contains_address(*address));
            for finding in find_discrepancies(inventory, name, sightings, other) {
                if finding.kind == DiscrepancyKind::Free {
                    let named = sightings
                        .iter()
                        .max_by_key(|one| (one.mac.is_some(), !one.name.is_empty()));
                    found
                        .unknown
                        .extend(named.map(|one| (*one, &self.pool.status.space)));
                }
                found.findings.push(finding);
            }
        }
        let claims = self
            .pool
            .allocated_cidrs()
            .flat_map(|it| inventory.overlapping(name, it).into_iter().rev());
        let unseen = claims
            .filter(|it| !it.is_reservation && !self.is_seen(it.block) && self.concerns(it.block));
        found
            .findings
            .extend(unseen.map(|claim| AddressDiscrepancy {
                kind: DiscrepancyKind::Unseen,
                address: AddressSpan::from(claim.block).to_string(),
                pool: name.to_owned(),
                claim: Some(claim.name.clone()),
                recorded_macs: claim.macs.clone(),
                seen_macs: Vec::new(),
                seen_at: None,
            }));
    }

    fn is_seen(&self, block: Prefix) -> bool {
        self.seen
            .range(block.first()..=block.last())
            .next()
            .is_some()
    }

    fn is_named(&self, block: Prefix) -> bool {
        self.networks.is_some_and(|all| {
            enclosing_blocks(block).any(|it| all.contains(&(self.pool.status.space.clone(), it)))
        })
    }
}

/// Returns the findings for the sightings of one address. `other` is the address's allocation, if that is not a claim
/// of the inventory.
fn find_discrepancies(
    inventory: &Inventory,
    pool: &str,
    sightings: &[&Sighting],
    other: Option<&Allocation>,
) -> Vec<AddressDiscrepancy> {
    let address = sightings[0].address;
    let claim = inventory.overlapping(pool, Prefix::single(address)).pop();
    let macs: BTreeSet<&String> = sightings
        .iter()
        .filter_map(|one| one.mac.as_ref())
        .collect();
    // Compare MAC addresses only for a claim of a single address. The MAC address on a larger claim does not apply to
    // each host in it.
    let recorded = claim
        .filter(|claim| claim.block.is_single())
        .map_or(&[][..], |claim| &claim.macs);
    let has_other_mac = macs.iter().any(|mac| !recorded.contains(mac));
    let kinds = [
        (DiscrepancyKind::Free, claim.is_none() && other.is_none()),
        (
            DiscrepancyKind::Released,
            claim.is_none() && other.is_some_and(Allocation::awaits_reclaim),
        ),
        (
            DiscrepancyKind::OtherMac,
            has_other_mac && macs.len() == 1 && !recorded.is_empty(),
        ),
        (
            DiscrepancyKind::SeveralMacs,
            has_other_mac && macs.len() > 1,
        ),
    ];
    let findings = kinds
        .into_iter()
        .filter(|(_, applies)| *applies)
        .map(|(kind, _)| AddressDiscrepancy {
            kind,
            address: address.to_string(),
            pool: pool.to_owned(),
            claim: claim
                .map(|claim| claim.name.clone())
                .or_else(|| Some(other?.claim.as_ref()?.to_string())),
            recorded_macs: recorded.to_vec(),
            seen_macs: macs.iter().copied().cloned().collect(),
            seen_at: Some(sightings[0].at.clone()),
        });
    findings.collect()
}
