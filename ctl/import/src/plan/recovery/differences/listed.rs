//! Indexes the claims that the rows so far list, to find the rows that repeat or contradict an earlier row.

use std::collections::BTreeMap;

use api::requests::ClaimCreate;
use ipam_types::prefix::{Address, Prefix};

use crate::facts::origin::Authority;
use crate::inventory::claims::{Inventory, labelled_dns_name, labelled_macs};
use crate::plan::step::RowRef;

/// The claim that holds a block according to a row.
#[derive(Debug)]
pub(super) struct ListedClaim {
    pub(super) name: String,
    pub(super) block: Prefix,
    pub(super) macs: Vec<String>,
    pub(super) dns_name: Option<String>,
    /// The claim's index in `RecoveryDiff::claims`, the claims to send. `None` if the cluster already has the claim.
    pub(super) new_claim: Option<usize>,
    /// The file and line of the row.
    pub(super) at: String,
}

/// The claims of the rows so far.
#[derive(Debug)]
pub(super) struct ListedClaims<'a> {
    inventory: &'a Inventory,
    /// The claims by pool and first address.
    pub(super) blocks: BTreeMap<(String, Address), ListedClaim>,
    /// For each claim name: the claim's block, and the file and line of its row.
    pub(super) names: BTreeMap<String, (Prefix, String)>,
    /// The hosts whose MAC address a table states, by pool and block, each with the file and line of that row.
    pub(super) settled_macs: BTreeMap<(String, Prefix), String>,
}

impl<'a> ListedClaims<'a> {
    pub(super) fn new(inventory: &'a Inventory) -> Self {
        Self {
            inventory,
            blocks: BTreeMap::new(),
            names: BTreeMap::new(),
            settled_macs: BTreeMap::new(),
        }
    }

    /// Records a row, and returns `None`. If an earlier row has the same block or name, records nothing, and returns
    /// `Ok` if the two rows agree or the conflict's text if they do not.
    pub(super) fn check_duplicate_row(
        &mut self,
        location: &RowRef,
        pool: &str,
        claim: &ClaimCreate,
        block: Prefix,
    ) -> Option<Result<(), String>> {
        let name = claim.name.clone().unwrap_or_default();
        let named = self.names.get(&name).map(|(block, at)| (*block, at));
        if let Some((_, at)) = named.filter(|(other, _)| *other == block) {
            // Pools of two spaces can have the same block, but the tenant has only one claim of each name.
            let is_in_other_pool =
                location.origin.generation.is_none() && self.overlapping(pool, block).is_none();
            return Some(if is_in_other_pool {
                Err(format!(
                    "{} contradicts {at}, which has {name} in another pool",
                    location.at()
                ))
            } else {
                Ok(())
            });
        }
        let before = self.overlapping(pool, block).map(|it| (it.block, &it.at));
        if let Some((other, at)) = named.or(before) {
            return Some(Err(format!(
                "{} contradicts {at}, which has {other}",
                location.at()
            )));
        }
        let (mut macs, at) = (labelled_macs(&claim.labels), location.at());
        let mut dns_name = labelled_dns_name(&claim.labels);
        if let Some(namesake) = self.inventory.claims.get(&name)
            && claim.exported.is_none()
        {
            if macs.is_empty() {
                macs.clone_from(&namesake.macs);
            }
            dns_name = dns_name.or(namesake.dns_name.clone());
        }
        self.names.insert(name.clone(), (block, at.clone()));
        let listed = ListedClaim {
            name,
            block,
            macs,
            dns_name,
            new_claim: None,
            at,
        };
        self.blocks.insert((pool.to_owned(), block.first()), listed);
        None
    }

    /// Records that the listed claim at this block is new, and has this `index` among the claims to send.
    pub(super) fn mark_as_new(&mut self, pool: &str, block: Prefix, index: usize) {
        if let Some(listed) = self.blocks.get_mut(&(pool.to_owned(), block.first())) {
            listed.new_claim = Some(index);
        }
    }

    /// Returns the listed claim that overlaps a block. If several do, returns the claim with the highest address.
    pub(super) fn overlapping(&self, pool: &str, block: Prefix) -> Option<&ListedClaim> {
        let mut up_to = self.blocks.range(..=(pool.to_owned(), block.last()));
        let ((of, _), listed) = up_to.next_back()?;
        (of == pool && listed.block.overlaps(block)).then_some(listed)
    }

    /// Notes that a table states the MAC address of a host.
    pub(super) fn settle_macs(
        &mut self,
        location: &RowRef,
        claim: &ClaimCreate,
        pool: &str,
        block: Prefix,
    ) {
        if location.origin.generation.is_none() && !labelled_macs(&claim.labels).is_empty() {
            self.settled_macs
                .insert((pool.to_owned(), block), location.at());
        }
    }

    /// Returns a warning if a server's file gives a fixed host another DNS name than the host's row does. A published
    /// file has no date, so it may be newer than the row.
    pub(super) fn other_name_warning(
        &self,
        location: &RowRef,
        seen: &ClaimCreate,
        pool: &str,
        block: Prefix,
    ) -> Option<String> {
        let (listed, name) = (
            self.overlapping(pool, block)?,
            labelled_dns_name(&seen.labels)?,
        );
        let differs = location.origin.authority == Authority::FixedHost
            && listed.dns_name.as_ref() != Some(&name)
            && listed.at != location.at();
        differs.then(|| format!("warning: {}: {} has the DNS name {name}, which its claim {} from {} does not get; check which file is outdated before you publish", location.at(), block.first(), listed.name, listed.at))
    }

    /// Returns a name for a sighting's claim that no other claim has. A DHCP client chooses its own host name, so that
    /// name must not replace another claim.
    pub(super) fn free_name(&self, location: &RowRef, block: Prefix) -> String {
        let mut name = location.name.clone();
        while self.inventory.claims.contains_key(&name)
            || self.inventory.ranges.contains_key(&name)
            || self.names.contains_key(&name)
        {
            name = format!("{name}-{}", block.first());
        }
        name
    }
}
