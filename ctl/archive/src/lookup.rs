//! Finds who held an address at a given time or revision, from an event archive (`ipamctl lookup --archive`).

use std::collections::BTreeMap;
use std::path::Path;

use api::fields::{Labels, PoolRef};
use api::scalar::{Cidr, Time};
use api::views::{Allocation, EarlierValues, LoggedAllocation, Lookup, WatchType};
use ctl_core::failure::CliError;
use ipam_types::history::Moment;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::{Phase, Purpose};
use serde::Serialize;

use crate::evidence::{CachedLine, EvidenceKind, LookupCollector};
use crate::pools::PoolsAtMoment;
use crate::record::{ArchiveMarker, ArchiveRecord};
use crate::timeline::{
    ArchiveScanCollector, ArchiveTimeline, GaplessSegment, TimelinePosition, scan_archive,
};

/// The lookup request.
#[derive(Debug, Clone)]
pub struct LookupRequest {
    /// The tenant in whose addresses to look.
    pub tenant: Name,
    /// The space (routing domain) in which to look.
    pub space: Name,
    /// The address or block whose holder is wanted.
    pub cidr: Prefix,
    /// The queried moment: a time or a revision.
    pub at: Moment,
}

/// The result of a lookup in an archive. It has the fields of a cluster's lookup result, but only the holder's labels
/// and description instead of the whole claim.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LookupResult {
    /// The fields that a lookup in a running cluster also returns.
    #[serde(flatten)]
    pub lookup: Lookup,
    /// The holder's labels.
    #[serde(skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The holder's description.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The descriptions of the holders in other spaces, by space.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub elsewhere_descriptions: BTreeMap<Name, String>,
    /// The latest time that the archive covers.
    pub history_until: Option<Time>,
}

/// The parsed form of an archive line that the scan kept as evidence about an allocation.
#[derive(Debug, Clone)]
struct AllocationEvidence {
    slot: EvidenceKind,
    seq: u64,
    at: Time,
    revision: u64,
    kind: Option<WatchType>,
    frees_block: bool,
    recovery: bool,
    actor: Option<String>,
    allocation: LoggedAllocation,
    /// The labels and description that the claim had before this record, if the record is an edit.
    replaced: Option<EarlierValues>,
    /// Why the holder's labels and description may have been different at the queried moment. `None` if they are
    /// certain.
    values_doubt: Option<&'static str>,
}

/// Who held one block at the queried moment, or why that is unknown.
#[derive(Debug)]
enum BlockHolderVerdict {
    Held(Box<AllocationEvidence>),
    /// No record shows that the block was held at the queried moment.
    NoEvidence,
    Unknown(&'static str),
}

/// Finds who held the requested address or block at the requested moment, from the archive in `directory`.
///
/// # Errors
/// [`CliError::NotFound`] if the archive does not prove an answer.
pub fn lookup(directory: &Path, request: &LookupRequest) -> Result<LookupResult, CliError> {
    let (timeline, mut records) = scan_archive(directory, request.at, || {
        LookupCollector::new(&request.tenant, request.cidr)
    })?;
    records.end_record_run();
    if !records.is_tenant_known {
        return Err(CliError::NotFound(format!(
            "the archive has no record of tenant {}",
            request.tenant
        )));
    }
    let position = timeline.locate_queried_moment();
    if let TimelinePosition::Inside(segment, _) = &position
        && records.keys.has_later_recovery_move(&segment.seqs)
    {
        let cidr = request.cidr;
        let text =
            format!("the holder of {cidr} at that moment is unknown: {UNKNOWN_AFTER_RESTORE}");
        return Err(CliError::NotFound(text));
    }
    let pools = match &position {
        TimelinePosition::Inside(segment, seq) => records.pools.at_moment(&segment.seqs, *seq),
        TimelinePosition::Outside(..) | TimelinePosition::Misdated => {
            records.pools.at_moment(&(0..=0), 0)
        }
    };
    let mut spaces: BTreeMap<Name, Vec<(Prefix, BlockHolderVerdict)>> = BTreeMap::new();
    for kept in records.lines_by_key.into_values() {
        let mut evidence = kept
            .iter()
            .map(AllocationEvidence::parse)
            .collect::<Result<Vec<_>, _>>()?;
        for one in &mut evidence {
            one.allocation.space = records.keys.space_at_lookup_time(
                (one.seq, one.frees_block.then_some(one.revision)),
                &one.allocation,
            );
        }
        let Some(first) = evidence.first().map(|first| &first.allocation) else {
            continue;
        };
        let mut verdict = determine_block_holder(&evidence, &position, &timeline, request.at);
        let mut space = &first.space;
        // For a child pool, take the space from the pool's own events. The space derived from the moves can be wrong,
        // because moving a pool does not move a parent that has the same block.
        if let BlockHolderVerdict::Held(held) = &mut verdict
            && held.allocation.purpose == Purpose::Child
            && let name = pools.name_of_child(&held.allocation, held.seq)
            && !pools.has_unrecorded_change_after(&name, held.seq)
            && let Some(pool) = pools.get(&name)
        {
            space = &pool.space;
            held.allocation.space.clone_from(space);
        }
        spaces
            .entry(space.clone())
            .or_default()
            .push((first.cidr.0, verdict));
    }
    let asked = spaces.remove(&request.space).unwrap_or_default();
    let others = spaces.iter().filter_map(|(space, verdicts)| {
        build_lookup_result(request, space, verdicts, &position, &pools).ok()
    });
    let mut descriptions = BTreeMap::new();
    let others = others.map(|found| {
        descriptions.extend(
            found
                .description
                .map(|text| (found.lookup.space.clone(), text)),
        );
        found.lookup
    });
    let elsewhere: Vec<Lookup> = others
        .filter(|other| other.allocation.is_some() || other.held_in_part)
        .collect();
    let mut found = build_lookup_result(request, &request.space, &asked, &position, &pools)
        .map_err(|reason| {
            let spaces: Vec<&str> = elsewhere.iter().map(|other| other.space.as_str()).collect();
            let hint = if spaces.is_empty() {
                String::new()
            } else {
                format!("; it was held in space {}", spaces.join(", "))
            };
            CliError::NotFound(format!(
                "the holder of {} at that moment is unknown: {reason}{hint}",
                request.cidr
            ))
        })?;
    found.lookup.elsewhere = elsewhere;
    found.elsewhere_descriptions = descriptions;
    (found.lookup.history_since, found.history_until) =
        (timeline.covered_since(), timeline.covered_until());
    if let Moment::Time(at_ms) = request.at
        && let Some(correction) = timeline.clock_correction_affecting(at_ms)
    {
        found.lookup.warn(api::views::redated_warning(&correction));
    }
    Ok(found)
}

/// Builds the lookup result for one space. The error says why the holder is unknown.
fn build_lookup_result(
    request: &LookupRequest,
    space: &Name,
    verdicts: &[(Prefix, BlockHolderVerdict)],
    position: &TimelinePosition,
    pools: &PoolsAtMoment<'_>,
) -> Result<LookupResult, String> {
    let held = verdicts.iter().filter_map(|(_, verdict)| match verdict {
        BlockHolderVerdict::Held(evidence) => Some(&**evidence),
        BlockHolderVerdict::NoEvidence | BlockHolderVerdict::Unknown(_) => None,
    });
    let (mut around, inside): (Vec<&AllocationEvidence>, Vec<&AllocationEvidence>) =
        held.partition(|held| held.allocation.cidr.0.contains(request.cidr));
    let is_child = |held: &AllocationEvidence| held.allocation.purpose == Purpose::Child;
    around.sort_by_key(|held| {
        (
            held.allocation.cidr.0.length(),
            !is_child(held),
            // The last entry becomes the holder. As in the cluster, prefer a claim in the tenant's own pool to a claim
            // in a shared pool.
            !is_child(held) && held.allocation.pool_tenant == request.tenant,
            held.allocation.generation,
        )
    });
    let holder = around.last().copied();
    // The tenant's own child pool counts as the holder only of its exact block. Another tenant's child pool also counts
    // as the holder of the addresses inside it, because the scan does not collect its contents.
    let is_own_child =
        |held: &AllocationEvidence| is_child(held) && held.allocation.tenant == request.tenant;
    let holder =
        holder.filter(|held| !is_own_child(held) || held.allocation.cidr.0 == request.cidr);
    // Before answering that no claim held the block, check that the records prove it. This also applies if a child pool
    // held the block, because a claim in that pool may have held all of it.
    if holder.is_none_or(is_child) && inside.is_empty() {
        let doubt = verdicts.iter().find_map(|(_, verdict)| match verdict {
            BlockHolderVerdict::Unknown(reason) => Some(*reason),
            BlockHolderVerdict::Held(_) | BlockHolderVerdict::NoEvidence => None,
        });
        match (position, doubt) {
            (TimelinePosition::Outside(_, reason), _) => return Err(reason.clone()),
            (TimelinePosition::Misdated, _) => return Err(UNKNOWN_BY_CLOCK_SKEW.to_owned()),
            (TimelinePosition::Inside(..), Some(reason)) => return Err(reason.to_owned()),
            (TimelinePosition::Inside(segment, _), None) if !segment.has_baseline => {
                return Err("it has no event near that time, and the files with the earlier allocations are missing".to_owned());
            }
            (TimelinePosition::Inside(..), None) => {}
        }
    }
    let (pools, holder, is_unrecorded) = place_in_pools(request, space, (&around, holder), pools);
    let holder = holder.as_ref();
    let is_unconfirmed =
        holder.is_some_and(|held| held.allocation.restored_at.is_some() && held.kind.is_none());
    let warning =
        "This allocation was restored from a backup, and no event has confirmed it since.";
    let mut lookup = Lookup {
        values_unknown: false,
        cidr: Cidr(request.cidr),
        space: space.clone(),
        pools,
        allocation: holder.map(|held| held.to_allocation_view(request)),
        held_in_part: holder.is_none() && !inside.is_empty(),
        claim: None,
        by: holder.and_then(|held| held.actor.clone()),
        elsewhere: Vec::new(),
        history_since: None,
        warning: is_unconfirmed.then(|| warning.to_owned()),
        revision: holder.map_or(0, |held| held.revision),
    };
    if let Some(reason) = holder
        .and_then(|held| held.values_doubt)
        .or(is_unrecorded.then_some(UNRECORDED_EDIT))
    {
        lookup.warn_of_unknown_values(reason);
    }
    Ok(LookupResult {
        lookup,
        labels: holder.map_or_default(|held| held.allocation.labels.clone()),
        description: holder.and_then(|held| held.allocation.description.clone()),
        elsewhere_descriptions: BTreeMap::new(),
        history_until: None,
    })
}

/// Returns, as of the queried moment:
/// - the pools that contained the block
/// - the block's holder, with the pool name and the values of that time
/// - whether any of these pools has a change whose values were not recorded.
fn place_in_pools(
    request: &LookupRequest,
    space: &Name,
    (around, holder): (&[&AllocationEvidence], Option<&AllocationEvidence>),
    pools: &PoolsAtMoment<'_>,
) -> (Vec<PoolRef>, Option<AllocationEvidence>, bool) {
    let allocations: Vec<_> = around.iter().map(|it| &it.allocation).collect();
    let chain = pools.chain(&request.tenant, space, &allocations);
    // Among the holders of the same block, choose the innermost by the chain of pools. The generation does not show the
    // nesting, because the outer pool may be the newer.
    let is_innermost = |it: &&AllocationEvidence| {
        it.allocation.purpose != Purpose::Child
            || chain.last() == Some(&pools.name_of_child(&it.allocation, it.seq))
    };
    let holder = holder.and_then(|last| {
        around
            .iter()
            .copied()
            .filter(|it| it.allocation.cidr == last.allocation.cidr)
            .max_by_key(is_innermost)
    });
    let holder = holder.cloned().map(|mut held| {
        let (allocation, mut names) = (&mut held.allocation, chain.iter().rev());
        if allocation.purpose == Purpose::Child
            && let Some(name) = names.next()
            && let Some(child) = pools.get(name)
        {
            allocation.holder.clone_from(&name.1);
            allocation.labels.clone_from(&child.labels);
            allocation.description.clone_from(&child.description);
        }
        if let Some(pool) = names.next() {
            (allocation.pool_tenant, allocation.pool) = pool.clone();
        }
        held
    });
    let names = chain
        .iter()
        .map(|(tenant, name)| tenant_relative_pool_ref(request, tenant, name));
    let since = around.last().map_or(u64::MAX, |it| it.seq);
    let is_unrecorded = chain
        .iter()
        .any(|it| pools.has_unrecorded_change_after(it, since));
    (names.collect(), holder, is_unrecorded)
}

const UNRECORDED_EDIT: &str =
    "a change of the holder or its pool was archived without the values that it replaced";
const UNKNOWN_BY_CLOCK_SKEW: &str =
    "the clocks were wrong around that time, and the timestamps were not corrected";
const UNKNOWN_AFTER_RESTORE: &str =
    "the cluster had been restored from a backup that differs from the addresses in use";

fn determine_block_holder(
    evidence: &[AllocationEvidence],
    position: &TimelinePosition,
    timeline: &ArchiveTimeline,
    at: Moment,
) -> BlockHolderVerdict {
    let after_seq = match position {
        TimelinePosition::Misdated => return BlockHolderVerdict::Unknown(UNKNOWN_BY_CLOCK_SKEW),
        TimelinePosition::Inside(segment, seq) => {
            match determine_holder_in_segment(evidence, segment, *seq) {
                BlockHolderVerdict::NoEvidence if !segment.has_baseline => *segment.seqs.end(),
                verdict => return verdict,
            }
        }
        TimelinePosition::Outside(seq, _) => *seq,
    };
    // Look for proof in a later record: it has its allocation's start time, which stays valid across missing events.
    // The start time proves nothing across a restore, because the lost cluster may have given the block to another
    // holder.
    let Moment::Time(at_ms) = at else {
        return BlockHolderVerdict::NoEvidence;
    };
    let later = evidence.iter().filter(|one| one.seq > after_seq);
    let mut proofs = later.filter(|one| {
        one.allocation.since.0 <= at_ms
            && one.allocation.restored_at.is_none()
            && !timeline.is_misdated(one.seq)
    });
    proofs
        .next()
        .map_or(BlockHolderVerdict::NoEvidence, |proof| {
            let is_released = proof
                .allocation
                .released_at
                .is_some_and(|released| released.0 <= at_ms);
            BlockHolderVerdict::Held(Box::new(AllocationEvidence {
                values_doubt: Some("events are missing from the archive"),
                ..proof.state_before_record(is_released)
            }))
        })
}

/// Determines who held a block at the queried moment, which lies in `segment`, directly after record `seq`.
fn determine_holder_in_segment(
    evidence: &[AllocationEvidence],
    segment: &GaplessSegment,
    seq: u64,
) -> BlockHolderVerdict {
    let of = |slot| evidence.iter().filter(move |one| one.slot == slot);
    let inside = |slot| of(slot).filter(|one| segment.seqs.contains(&one.seq));
    let before = inside(EvidenceKind::LastBefore).max_by_key(|one| one.seq);
    let after = inside(EvidenceKind::FirstAfter)
        .filter(|one| one.seq > seq)
        .min_by_key(|one| one.seq);
    if inside(EvidenceKind::FirstAfter)
        .any(|one| one.seq <= seq && before.is_none_or(|before| before.seq < one.seq))
    {
        return BlockHolderVerdict::Unknown(UNKNOWN_BY_CLOCK_SKEW);
    }
    let held = match (before, after) {
        (Some(before), _) => Some(before.clone()).filter(|before| !before.frees_block),
        (None, Some(after)) if after.kind == Some(WatchType::Returned) => {
            return BlockHolderVerdict::Unknown(
                "it was in the grace period of an allocation from before the archive",
            );
        }
        (None, Some(after)) => (!after.starts_allocation())
            .then(|| after.state_before_record(after.kind == Some(WatchType::Reclaimed))),
        (None, None) => inside(EvidenceKind::Row).next().cloned(),
    };
    // Between a restore and its recovery the cluster's state may be wrong. Trust that state only if neither a later
    // event of the recovery nor a record of the lost cluster contradicts it.
    let is_recovered_later = after.is_some_and(|after| {
        after.recovery
            && (after.starts_allocation()
                || after.frees_block
                || after.kind == Some(WatchType::Released))
    });
    let lost = evidence
        .iter()
        .filter(|one| one.seq < *segment.seqs.start() && one.slot != EvidenceKind::AllocationStart);
    let mut lost = lost.filter(|_| before.is_none());
    let Some(mut held) = held else {
        let was_held = segment.follows_restore
            && lost
                .max_by_key(|one| one.seq)
                .is_some_and(|lost| !lost.frees_block);
        return if is_recovered_later || was_held {
            BlockHolderVerdict::Unknown(UNKNOWN_AFTER_RESTORE)
        } else {
            BlockHolderVerdict::NoEvidence
        };
    };
    if held.allocation.restored_at.is_some() && before.is_none() {
        let had_ended = lost.any(|lost| {
            lost.at >= held.allocation.since
                && (lost.frees_block || lost.allocation.generation != held.allocation.generation)
        });
        if is_recovered_later || had_ended {
            return BlockHolderVerdict::Unknown(UNKNOWN_AFTER_RESTORE);
        }
    }
    let is_same =
        |one: &&AllocationEvidence| one.allocation.generation == held.allocation.generation;
    let (begin, row) = (
        of(EvidenceKind::AllocationStart).find(is_same),
        of(EvidenceKind::Row).find(is_same),
    );
    held.values_doubt = of(EvidenceKind::UnrecordedEdit)
        .find(is_same)
        .map(|_| UNRECORDED_EDIT);
    held.actor = begin.or(row).and_then(|one| one.actor.clone());
    held.allocation.since = begin.map_or(held.allocation.since, |begin| begin.at);
    BlockHolderVerdict::Held(Box::new(held))
}

fn tenant_relative_pool_ref(request: &LookupRequest, tenant: &Name, name: &Name) -> PoolRef {
    PoolRef {
        tenant: (*tenant != request.tenant).then(|| tenant.to_string()),
        name: name.to_string(),
    }
}

impl AllocationEvidence {
    fn parse((slot, kept): &(EvidenceKind, CachedLine)) -> Result<Self, CliError> {
        let damaged = || CliError::File(format!("record {} of the archive is damaged", kept.seq));
        let (_, record) = ArchiveRecord::parse(&kept.line).ok_or_else(damaged)?;
        let (event, allocation, actor) = match &record {
            ArchiveRecord::Event(event) => (Some(event), event.allocation.as_ref(), &event.actor),
            ArchiveRecord::Marker(marker) => match &**marker {
                ArchiveMarker::Held { allocation, actor } => (None, Some(allocation), actor),
                _ => return Err(damaged()),
            },
        };
        let allocation = allocation.ok_or_else(damaged)?.clone();
        Ok(Self {
            slot: *slot,
            seq: kept.seq,
            at: event.map_or(allocation.since, |_| Time(kept.at_ms)),
            revision: event.map_or(0, |event| event.revision),
            kind: event.map(|event| event.kind),
            frees_block: event.is_some_and(|event| event.frees),
            recovery: event.is_some_and(|event| event.recovery),
            actor: actor.clone(),
            replaced: event.and_then(|event| event.replaced.clone()),
            values_doubt: None,
            allocation,
        })
    }

    fn starts_allocation(&self) -> bool {
        self.kind.is_some_and(WatchType::begins_allocation)
    }

    /// Returns the allocation as it was before this record. `is_released` says whether it had already been released
    /// then.
    fn state_before_record(&self, is_released: bool) -> Self {
        let mut earlier = self.clone();
        let was_in_use = self.allocation.phase == Phase::InUse
            && self.kind != Some(WatchType::Confirmed)
            && self.slot == EvidenceKind::FirstAfter;
        if !is_released && !was_in_use {
            (earlier.allocation.phase, earlier.allocation.released_at) = (Phase::Allocated, None);
        }
        if let Some(replaced) = earlier.replaced.take() {
            (earlier.allocation.labels, earlier.allocation.description) =
                (replaced.labels, replaced.description);
        }
        earlier.actor = earlier.actor.filter(|_| self.kind.is_none());
        earlier.revision = 0;
        earlier
    }

    fn to_allocation_view(&self, request: &LookupRequest) -> Allocation {
        let held = self.allocation.clone();
        let is_child = held.purpose == Purpose::Child;
        Allocation {
            cidr: held.cidr,
            family: held.cidr.0.family(),
            space: held.space,
            pool: tenant_relative_pool_ref(request, &held.pool_tenant, &held.pool),
            purpose: held.purpose,
            claim: (!is_child).then(|| held.holder.clone()),
            child: is_child.then_some(held.holder),
            tenant: Some(held.tenant).filter(|tenant| *tenant != request.tenant),
            reason: None,
            reserved_as: None,
            owner: held.owner,
            phase: held.phase,
            generation: held.generation,
            allocated_at: held.since,
            released_at: held.released_at,
            expires_at: None,
            reclaim_at: None,
            revision: self.revision,
        }
    }
}
