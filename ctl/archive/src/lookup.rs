//! Finds who held an address at a given time or revision, from an event archive (`ipamctl lookup --archive`).
//!
//! A block has one holder at a time. So for each block key (see [`crate::block_key`]) only the last event up to the
//! moment and the first one after it matter, and memory does not grow with the number of events.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use allocator::history::Moment;
use allocator::name::Name;
use allocator::prefix::Prefix;
use allocator::view::{Phase, Purpose};
use api::fields::{Labels, PoolRef};
use api::scalar::{Cidr, Time};
use api::views::{Allocation, LoggedAllocation, Lookup, WatchType};
use ctl_core::failure::CliError;
use memchr::memmem::Finder;
use serde::Serialize;

use crate::block_key::AllocationKeyResolver;
use crate::line::{self, LineHeader};
use crate::record::{ArchiveMarker, ArchiveRecord};
use crate::timeline::{
    ArchiveScanCollector, ArchiveTimeline, GaplessSegment, TimelinePosition, scan_archive,
};

/// The memory limit for the lines that a lookup keeps.
const CACHE_BYTES_MAX: usize = 48 << 20;

/// The lookup request.
#[derive(Debug, Clone)]
pub struct LookupRequest {
    /// The tenant.
    pub tenant: Name,
    /// The routing domain.
    pub space: Name,
    /// The address or block.
    pub cidr: Prefix,
    /// The time or revision.
    pub at: Moment,
}

/// The lookup result. It matches a cluster's, but has only the holder's labels and description instead of the whole claim.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LookupResult {
    /// The same result as a cluster gives.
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
    /// The end of the archive.
    pub history_until: Option<Time>,
}

/// A line that is kept. Its buffer is used again when a later line replaces it.
#[derive(Debug, Default)]
struct CachedLine {
    seq: u64,
    at_ms: u64,
    line: Vec<u8>,
}

/// Identifies one of the lines that are kept for a block in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EvidenceKind {
    /// The last event up to the moment,
    LastBefore,
    /// and the last with which an allocation began.
    AllocationStart,
    /// The first event after the moment.
    FirstAfter,
    /// The first row of a snapshot.
    Row,
}

const EVIDENCE_KINDS: [EvidenceKind; 4] = [
    EvidenceKind::LastBefore,
    EvidenceKind::AllocationStart,
    EvidenceKind::FirstAfter,
    EvidenceKind::Row,
];

struct LookupCollector<'a> {
    request: &'a LookupRequest,
    /// Matches the tenant as the owner of a pool, of a holder or of an event.
    tenant: [Finder<'static>; 2],
    is_tenant_known: bool,
    keys: AllocationKeyResolver,
    /// The key of the current line.
    key: Vec<u8>,
    run: HashMap<Vec<u8>, [CachedLine; 4]>,
    lines_by_key: BTreeMap<Vec<u8>, Vec<(EvidenceKind, CachedLine)>>,
    bytes: usize,
}

/// A kept line, parsed.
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
}

/// Who held one block at the queried moment, or why that is unknown.
#[derive(Debug)]
enum BlockHolderVerdict {
    Held(Box<AllocationEvidence>),
    /// No record shows that it was held.
    NoEvidence,
    Unknown(&'static str),
}

/// # Errors
/// [`CliError::NotFound`] if the archive does not prove an answer.
pub fn lookup(directory: &Path, request: &LookupRequest) -> Result<LookupResult, CliError> {
    let (timeline, mut records) =
        scan_archive(directory, request.at, || LookupCollector::new(request))?;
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
    let mut spaces: BTreeMap<Name, Vec<(Prefix, BlockHolderVerdict)>> = BTreeMap::new();
    for kept in records.lines_by_key.into_values() {
        let mut evidence = kept
            .iter()
            .map(AllocationEvidence::parse)
            .collect::<Result<Vec<_>, _>>()?;
        for one in &mut evidence {
            one.allocation.space = records.keys.space_at_lookup_time(one.seq, &one.allocation);
        }
        let Some(first) = evidence.first().map(|first| &first.allocation) else {
            continue;
        };
        let verdict = determine_block_holder(&evidence, &position, &timeline, request.at);
        spaces
            .entry(first.space.clone())
            .or_default()
            .push((first.cidr.0, verdict));
    }
    let asked = spaces.remove(&request.space).unwrap_or_default();
    let others = spaces.iter().filter_map(|(space, verdicts)| {
        build_lookup_result(request, space, verdicts, &position).ok()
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
    let mut found =
        build_lookup_result(request, &request.space, &asked, &position).map_err(|reason| {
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
        found.lookup.warning = Some(api::views::redated_warning(&correction));
    }
    Ok(found)
}

/// The answer for one space, or why there is none.
fn build_lookup_result(
    request: &LookupRequest,
    space: &Name,
    verdicts: &[(Prefix, BlockHolderVerdict)],
    position: &TimelinePosition,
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
            held.allocation.generation,
        )
    });
    let holder = around.last().copied();
    let holder = holder.filter(|held| !is_child(held) || held.allocation.cidr.0 == request.cidr);
    // A child pool's block may have been held as a whole by a claim in it, which the records have to exclude as well.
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
    let mut pools: Vec<PoolRef> = Vec::new();
    for held in &around {
        let LoggedAllocation {
            pool_tenant,
            pool,
            tenant,
            holder,
            ..
        } = &held.allocation;
        pools.push(tenant_relative_pool_ref(request, pool_tenant, pool));
        pools.extend(is_child(held).then(|| tenant_relative_pool_ref(request, tenant, holder)));
    }
    pools.dedup();
    let is_unconfirmed =
        holder.is_some_and(|held| held.allocation.restored_at.is_some() && held.kind.is_none());
    let warning =
        "This allocation was restored from a backup, and no event has confirmed it since.";
    let lookup = Lookup {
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
    Ok(LookupResult {
        lookup,
        labels: holder
            .map(|held| held.allocation.labels.clone())
            .unwrap_or_default(),
        description: holder.and_then(|held| held.allocation.description.clone()),
        elsewhere_descriptions: BTreeMap::new(),
        history_until: None,
    })
}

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
    // A later record has the start time of its allocation, which is valid across missing events. It is not valid across a restore:
    // the lost cluster may have given the block to another holder.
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
            BlockHolderVerdict::Held(Box::new(proof.state_before_record(is_released)))
        })
}

/// The moment lies in the segment, directly after record `seq`.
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
    // After a restore the state may be wrong until the recovery: it is only believed if nothing contradicts it.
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
            allocation,
        })
    }

    fn starts_allocation(&self) -> bool {
        self.kind.is_some_and(WatchType::begins_allocation)
    }

    /// The allocation at a moment before this record.
    fn state_before_record(&self, is_released: bool) -> Self {
        let mut earlier = self.clone();
        if !is_released {
            (earlier.allocation.phase, earlier.allocation.released_at) = (Phase::Allocated, None);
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

impl<'a> LookupCollector<'a> {
    fn new(request: &'a LookupRequest) -> Self {
        let finder = |key| Finder::new(&format!("\"{key}\":\"{}\"", request.tenant)).into_owned();
        Self {
            request,
            tenant: ["poolTenant", "tenant"].map(finder),
            is_tenant_known: false,
            keys: AllocationKeyResolver::default(),
            key: Vec::new(),
            run: HashMap::new(),
            lines_by_key: BTreeMap::new(),
            bytes: 0,
        }
    }

    fn mentions_tenant(&self, text: &[u8]) -> bool {
        self.tenant.iter().any(|finder| finder.find(text).is_some())
    }
}

impl ArchiveScanCollector for LookupCollector<'_> {
    fn collect_line(
        &mut self,
        head: &LineHeader<'_>,
        line: &[u8],
        is_after: bool,
    ) -> Result<(), CliError> {
        self.is_tenant_known = self.is_tenant_known || self.mentions_tenant(line);
        let Some((block, allocation)) = head.block else {
            self.keys
                .record_space_move(line, is_after, self.request.cidr);
            return Ok(());
        };
        if !block.overlaps(self.request.cidr) {
            return Ok(());
        }
        let damaged = || CliError::File(format!("record {} of the archive is damaged", head.seq));
        self.keys
            .write_allocation_key(head, &mut self.key)
            .ok_or_else(damaged)?;
        let identity = self.key.as_slice();
        if !self.run.contains_key(identity) {
            let [_, _, pool_tenant, _, tenant, _] =
                line::parse_allocation_identity(allocation).ok_or_else(damaged)?;
            if ![pool_tenant, tenant].contains(&self.request.tenant.as_str().as_bytes()) {
                return Ok(());
            }
            self.bytes += 2 * (identity.len() + size_of::<[CachedLine; 4]>());
            self.run.insert(identity.to_vec(), Default::default());
        }
        let slots = self.run.get_mut(identity).expect("it was inserted");
        for (slot, kept) in EVIDENCE_KINDS.into_iter().zip(slots) {
            let takes = match (slot, head.event) {
                (EvidenceKind::LastBefore, Some(_)) => !is_after,
                (EvidenceKind::AllocationStart, Some(event)) => {
                    !is_after && event.starts_allocation
                }
                (EvidenceKind::FirstAfter, Some(_)) => is_after && kept.line.is_empty(),
                (EvidenceKind::Row, None) => kept.line.is_empty(),
                _ => false,
            };
            if takes {
                self.bytes -= kept.line.capacity();
                line.clone_into(&mut kept.line);
                self.bytes += kept.line.capacity();
                (kept.seq, kept.at_ms) = (head.seq, head.event.map_or(0, |event| event.at_ms));
            }
        }
        if self.bytes > CACHE_BYTES_MAX {
            let text = format!(
                "too many allocations overlap {}: ask for an address or a smaller block",
                self.request.cidr
            );
            return Err(CliError::Usage(text));
        }
        Ok(())
    }

    fn end_record_run(&mut self) {
        #[expect(clippy::iter_over_hash_type, reason = "they go into an ordered map")]
        for (identity, slots) in self.run.drain() {
            let kept = EVIDENCE_KINDS
                .into_iter()
                .zip(slots)
                .filter(|(_, kept)| !kept.line.is_empty());
            self.lines_by_key.entry(identity).or_default().extend(kept);
        }
    }
}
