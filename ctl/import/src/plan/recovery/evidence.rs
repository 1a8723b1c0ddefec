//! Places the facts of all files in their pools, and lists the addresses that a recovery must not leave free.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use api::fields::{ClaimTarget, PoolRef};
use api::requests::ClaimCreate;
use ipam_types::command::Range;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::Phase;

use crate::facts::intervals::AddressIntervalMap;
use crate::facts::origin::Authority;
use crate::facts::{Addresses, Fact, Item, Skip, Subject};
use crate::inventory::allocations::{Allocations, HeldBlock};
use crate::inventory::claims::{Inventory, labelled_macs};
use crate::inventory::pools::{ImportPoolIndex, covering_blocks};
use crate::plan::hosts::space_of_host;
use crate::plan::import::plan_import;
use crate::plan::options::PlanOptions;
use crate::plan::step::ImportStep;
use crate::text::address::AddressSpan;

/// Addresses that a file shows in use, whether or not a step asks for them.
#[derive(Debug, Clone)]
pub(crate) struct Evidence {
    pub(crate) addresses: Range,
    /// The pool that contains the first address, if any.
    pub(crate) pool: Option<String>,
    /// The space of the addresses. If `pool` exists, the pool's space counts instead.
    pub(crate) space: Name,
    /// Whether the addresses are a range or only mentioned. The existing claims at such addresses count as listed, and
    /// stay as they are.
    pub(crate) lists_claims: bool,
    pub(crate) is_unpublished: bool,
    /// The normalized MAC addresses of a sighting.
    pub(crate) seen_macs: Vec<String>,
    /// The file and the line.
    pub(crate) at: String,
}

/// Returns the steps that an import of the facts would take, and the evidence of the facts. The evidence lacks the
/// claims that a file states in full, which `record_evidence` adds later.
pub(super) fn place_facts(
    mut items: Vec<Item>,
    pools: &mut ImportPoolIndex,
    inventory: &Inventory,
    allocations: &Allocations,
    options: &PlanOptions,
) -> (Vec<ImportStep>, Vec<Evidence>) {
    items.sort_by_cached_key(|it| (it.needs_pool(), it.source().map(|it| Arc::clone(&it.file))));
    let mut users = items.split_off(items.partition_point(|it| !it.needs_pool()));
    let mut steps = plan_import(items, pools, |_, _| Vec::new(), options);
    let mut evidence = Vec::new();
    let mut facts = Vec::new();
    for item in &mut users {
        if let Item::Fact(fact) = item
            && fact.skip.is_none()
            && let Some((space, span)) = place_of(fact, pools, options)
        {
            let pool = pools.pool_for_block(&space, Prefix::single(span.first));
            let origin = &fact.origin;
            if origin.may_be_foreign && pool.is_none() {
                fact.skip = Some(Box::new(Skip::outside_pools(span.first)));
                continue;
            }
            let forced = options.pool.as_ref().filter(|it| it.tenant.is_some());
            evidence.extend(origin.has_derived_name().then(|| {
                Evidence {
                    addresses: Range {
                        first: span.first,
                        last: span.last,
                    },
                    pool: forced
                        .map(PoolRef::to_string)
                        .or(pool.map(|(_, it)| it.name.clone())),
                    space: space.clone(),
                    lists_claims: fact.claimed_around_others().is_some(),
                    is_unpublished: origin.is_unpublished,
                    seen_macs: match &fact.subject {
                        Subject::Host(host) if !origin.names_holder() => {
                            labelled_macs(&host.claim.labels)
                        }
                        _ => Vec::new(),
                    },
                    at: origin.source.at(),
                }
            }));
            facts.push((space, span, fact));
        }
    }
    divide_ranges(facts);
    steps.extend(plan_import(
        users,
        pools,
        |addresses, pools| held_blocks(addresses, pools, inventory, allocations),
        options,
    ));
    (steps, evidence)
}

/// The space and the addresses that a fact shows in use. `None` for a network, a released block or a range claim.
fn place_of(
    fact: &Fact,
    pools: &ImportPoolIndex,
    options: &PlanOptions,
) -> Option<(Name, AddressSpan)> {
    match &fact.subject {
        Subject::Range(it) | Subject::Reservation(it, _) => Some((it.space.clone(), it.span)),
        Subject::Host(host)
            if !is_released(&host.claim) && host.claim.target != Some(ClaimTarget::ScopeRange) =>
        {
            let space = match &host.claim.pool {
                Some(pool) => pools.space_of_pool(&pool.to_string())?.clone(),
                None => space_of_host(host, pools, options).0,
            };
            Some((space, host.block()?.into()))
        }
        Subject::Host(_) | Subject::Network(_) => None,
    }
}

/// Cuts the hosts and the narrower ranges of all files out of each range. A sighting is not cut out of a range that has
/// a holder, because it only confirms that range.
fn divide_ranges(mut facts: Vec<(Name, AddressSpan, &mut Fact)>) {
    let is_host = |fact: &Fact| matches!(fact.subject, Subject::Host(_));
    if facts.iter().all(|(.., fact)| is_host(fact)) {
        return;
    }
    facts.sort_by_key(|(_, span, fact)| {
        let is_weak = fact.origin.authority == Authority::Sighting || fact.origin.is_dynamic;
        (
            is_weak,
            !is_host(fact),
            Reverse(span.smallest_enclosing_block().length()),
        )
    });
    let mut spaces = BTreeMap::<Name, AddressIntervalMap>::new();
    for (space, span, fact) in facts {
        let taken = spaces.entry(space).or_default();
        if let Subject::Range(it) | Subject::Reservation(it, _) = &mut fact.subject {
            it.parts = it
                .parts
                .iter()
                .flat_map(|part| taken.gaps(0, *part))
                .collect();
            for part in &it.parts {
                taken.assign_gaps(0, *part, 0);
            }
        } else {
            taken.assign_gaps(0, span, 0);
        }
    }
}

fn held_blocks(
    Addresses { space, span, .. }: &Addresses,
    pools: &ImportPoolIndex,
    inventory: &Inventory,
    allocations: &Allocations,
) -> Vec<HeldBlock> {
    let mut held = BTreeMap::new();
    for block in covering_blocks(*span) {
        if pools
            .pool_for_block(space, block)
            .is_some_and(|(_, pool)| pool.is_pending)
        {
            continue;
        }
        for pool in pools.pools_of_block(space, block) {
            let taken = allocations.overlapping(&pool.name, block);
            for it in
                taken.filter(|it| !it.is_child && (block.is_single() || block.contains(it.block)))
            {
                let claim = inventory
                    .overlapping(&pool.name, it.block)
                    .pop()
                    .map(|it| it.name.clone());
                held.insert(
                    it.block,
                    HeldBlock {
                        block: it.block,
                        claim,
                        awaits_reclaim: it.awaits_reclaim,
                    },
                );
            }
        }
    }
    held.into_values().collect()
}

/// Whether the claim is an exported block in its grace period.
pub(crate) fn is_released(claim: &ClaimCreate) -> bool {
    claim.exported.is_some_and(|it| it.phase == Phase::Released)
}

/// The space of a piece of evidence. `None` if it is in another tenant's pool, which this tenant's recovery does not
/// open.
pub(crate) fn space_of_evidence<'a>(
    inventory: &'a Inventory,
    one: &'a Evidence,
) -> Option<&'a Name> {
    let pool = one.pool.as_deref().unwrap_or_default();
    let known = inventory.pools().get(pool).map(|it| &it.status.space);
    known.or((!pool.contains('/')).then_some(&one.space))
}
