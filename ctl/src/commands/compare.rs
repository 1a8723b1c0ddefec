//! `ipamctl compare`: lists the differences between the addresses that files show in use and the record. It changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use api::plural::counted;
use api::views::{Allocation, Pool};
use client::Filter;
use ctl_core::args::Format;
use ctl_core::context::{Context, collect};
use ctl_core::failure::CliError;
use ctl_core::output::{self, Column, Row, columns, joined};
use ctl_import::{Compare, ImportPipeline, Sighting, rows_for_import};
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::{Phase, Purpose};
use serde::Serialize;

use super::inventory::Inventory;

/// How an address differs from the record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum DiscrepancyKind {
    /// It was seen, and is free.
    Free,
    /// It was seen, and is in its grace period, retained, or in a former DHCP range.
    Released,
    /// It was seen with a MAC address that its claim does not have.
    OtherMac,
    /// It was seen with several MAC addresses.
    SeveralMacs,
    /// It is claimed, and was not seen.
    Unseen,
}

/// One line of the result.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct AddressDiscrepancy {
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
            output::shown(self.claim.as_ref()),
            joined(&self.recorded_macs),
            joined(&self.seen_macs),
            output::shown(self.seen_at.as_ref()),
        ]
    }
}

/// The sightings in one pool, by address.
type SightingsByAddress<'a> = BTreeMap<Address, Vec<&'a Sighting>>;

pub(super) async fn run_compare_command(
    context: &Context,
    compare: &Compare,
) -> Result<(), CliError> {
    let (client, tenant) = (&context.client, context.tenant()?);
    let observed = ImportPipeline::new(context, &compare.as_import())
        .await?
        .observe()
        .await?;
    let mut inventory = Inventory::load_pools_only(client, tenant).await?;
    let pools = inventory.pools.clone();
    let (mut seen, mut outside) = (
        BTreeMap::<&str, SightingsByAddress<'_>>::new(),
        BTreeMap::new(),
    );
    for one in &observed.sightings {
        match one.pool.as_deref().filter(|pool| pools.contains_key(*pool)) {
            Some(pool) => seen
                .entry(pool)
                .or_default()
                .entry(one.address)
                .or_default()
                .push(one),
            None => drop(outside.insert(one.address, &one.at)),
        }
    }
    for note in &observed.notes {
        output::note(note);
    }
    if let Some((first, at)) = outside.first_key_value() {
        let count = format_address_count(outside.len());
        output::note(&format!(
            "not compared: {count} in no pool, such as {first} ({at})"
        ));
    }
    // A failed scan must not pass for a network without differences.
    if seen.is_empty() {
        return Err(CliError::File(
            "nothing was compared: the files show no address of a pool in use".to_owned(),
        ));
    }

    let networks: BTreeSet<(&Name, Prefix)> = observed
        .networks
        .iter()
        .map(|(space, block)| (space, *block))
        .collect();
    let (mut findings, mut unknown, nothing) = (Vec::new(), Vec::new(), SightingsByAddress::new());
    for (name, pool) in &pools {
        let (seen, space) = (
            seen.get(name.as_str()).unwrap_or(&nothing),
            &pool.status.space,
        );
        let is_seen = |block: Prefix| seen.range(block.first()..=block.last()).next().is_some();
        let is_named = |block: Prefix| {
            std::iter::successors(Some(block), |block| block.parent())
                .any(|block| networks.contains(&(space, block)))
        };
        // The files cover the networks that they name, and the whole pool of any other address.
        let is_whole = compare.unseen
            && seen
                .keys()
                .any(|address| !is_named(Prefix::single(*address)));
        let is_covered = |block: Prefix| compare.unseen && (is_whole || is_named(block));
        let mut blocks = pool.allocated_cidrs();
        let has_network = |block: Prefix| {
            networks
                .range((space, block)..=(space, Prefix::single(block.last())))
                .next()
                .is_some()
        };
        if seen.is_empty()
            && !(compare.unseen && blocks.any(|block| is_named(block) || has_network(block)))
        {
            continue;
        }
        let filter = Filter::new().by("pool", name.as_str());
        inventory
            .load_matching_claims(client, tenant, filter, 0, |block| {
                is_seen(block) || is_covered(block)
            })
            .await?;
        let is_claimed = |address: &Address| {
            !inventory
                .overlapping(name, Prefix::single(*address))
                .is_empty()
        };
        let others = if seen.keys().all(is_claimed) {
            BTreeMap::new()
        } else {
            fetch_allocations_without_claim(context, pool).await?
        };
        for (address, sightings) in seen {
            let other = others.range(..=address).next_back().map(|(_, other)| other);
            let other = other.filter(|other| other.cidr.0.contains_address(*address));
            for finding in find_discrepancies(&inventory, name, sightings, other) {
                if finding.kind == DiscrepancyKind::Free {
                    let named = sightings
                        .iter()
                        .max_by_key(|one| (one.mac.is_some(), !one.name.is_empty()));
                    unknown.extend(named.map(|one| (*one, space)));
                }
                findings.push(finding);
            }
        }
        let claims = pool
            .status
            .allocated_cidrs
            .iter()
            .flat_map(|cidr| inventory.overlapping(name, cidr.0).into_iter().rev());
        findings.extend(
            claims
                .filter(|claim| !claim.is_reservation && !is_seen(claim.block))
                .map(|claim| AddressDiscrepancy {
                    kind: DiscrepancyKind::Unseen,
                    address: if claim.block.is_single() {
                        claim.block.first().to_string()
                    } else {
                        claim.block.to_string()
                    },
                    pool: name.clone(),
                    claim: Some(claim.name.clone()),
                    recorded_macs: claim.macs.clone(),
                    seen_macs: Vec::new(),
                    seen_at: None,
                }),
        );
    }

    if !findings.is_empty() || matches!(context.output.format(), Format::Json | Format::Yaml) {
        context.output.list(&findings, None)?;
    }
    if let Some(path) = &compare.unknown {
        let what = format!("cannot write {}", path.display());
        std::fs::write(path, rows_for_import(unknown.into_iter()))
            .map_err(|source| CliError::Local { what, source })?;
    }
    let summary = format!(
        "{} compared, {}",
        format_address_count(seen.values().map(SightingsByAddress::len).sum()),
        counted(findings.len(), "finding")
    );
    if !findings.is_empty() {
        return Err(CliError::Partial(summary));
    }
    output::note(&summary);
    Ok(())
}

/// The allocations of a pool that the tenant's claims do not show, by first address: reserved and released blocks, and those of
/// other tenants.
async fn fetch_allocations_without_claim(
    context: &Context,
    pool: &Pool,
) -> Result<BTreeMap<Address, Allocation>, CliError> {
    let (client, tenant) = (&context.client, context.tenant()?);
    let all = Filter::new().by("pool", pool.name.as_str());
    let filters = if pool.shared_with.is_empty() {
        vec![
            all.clone().by("purpose", "Reservation"),
            all.by("phase", "Released"),
        ]
    } else {
        vec![all]
    };
    let mut others = BTreeMap::new();
    for filter in filters {
        let page = |filter: Filter| async move { client.allocation_list(tenant, &filter).await };
        let found = collect(filter, None, page).await?.0.into_iter();
        let found = found.filter(|one| {
            one.purpose != Purpose::Child || one.tenant.is_some() || one.phase == Phase::Released
        });
        others.extend(found.map(|one| (one.cidr.0.first(), one)));
    }
    Ok(others)
}

/// The findings for one address. `other` is its allocation, if it has no claim in the inventory.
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
    // The MAC address of a larger block is not that of each host in it.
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

fn format_address_count(count: usize) -> String {
    format!(
        "{count} {}",
        if count == 1 { "address" } else { "addresses" }
    )
}
