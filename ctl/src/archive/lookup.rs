//! Finds who held an address at a given time or revision, from an event archive (`ipamctl lookup --archive`).
//!
//! A block has one holder at a time. So for each *place* (see [`super::place`]) only the last event up to the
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
use memchr::memmem::Finder;
use serde::Serialize;

use super::line::{self, Head};
use super::place::PlaceKeys;
use super::record::{Marker, Record};
use super::timeline::{Collector, Position, Segment, Timeline, scan};
use crate::failure::Failure;

/// The memory limit for the lines that a lookup keeps.
const KEPT_BYTES_MAX: usize = 48 << 20;

/// The lookup request.
#[derive(Debug, Clone)]
pub(crate) struct LookupRequest {
    pub(crate) tenant: Name,
    pub(crate) space: Name,
    pub(crate) cidr: Prefix,
    pub(crate) at: Moment,
}

/// The lookup result. It matches a cluster's, but has only the holder's labels and description instead of the whole claim.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LookupResult {
    #[serde(flatten)]
    pub(crate) lookup: Lookup,
    #[serde(skip_serializing_if = "Labels::is_empty")]
    pub(crate) labels: Labels,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) description: Option<String>,
    /// The descriptions of the holders in other spaces, by space.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) elsewhere_descriptions: BTreeMap<Name, String>,
    pub(crate) history_until: Option<Time>,
}

/// A line that is kept. Its buffer is used again when a later line replaces it.
#[derive(Debug, Default)]
struct CachedLine {
    seq: u64,
    at_ms: u64,
    line: Vec<u8>,
}

/// Identifies one of the lines that are kept for a place in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Slot {
    /// The last event up to the moment,
    Before,
    /// and the last with which an allocation began.
    Begin,
    /// The first event after the moment.
    After,
    /// The first row of a snapshot.
    Row,
}

const SLOTS: [Slot; 4] = [Slot::Before, Slot::Begin, Slot::After, Slot::Row];

struct Places<'a> {
    question: &'a LookupRequest,
    /// Matches the tenant as the owner of a pool, of a holder or of an event.
    tenant: [Finder<'static>; 2],
    is_tenant_known: bool,
    keys: PlaceKeys,
    /// The key of the current line.
    key: Vec<u8>,
    run: HashMap<Vec<u8>, [CachedLine; 4]>,
    all: BTreeMap<Vec<u8>, Vec<(Slot, CachedLine)>>,
    bytes: usize,
}

/// A kept line, parsed.
#[derive(Debug, Clone)]
struct Evidence {
    slot: Slot,
    seq: u64,
    at: Time,
    revision: u64,
    kind: Option<WatchType>,
    frees: bool,
    recovery: bool,
    actor: Option<String>,
    allocation: LoggedAllocation,
}

/// The records that were found for one place.
#[derive(Debug)]
enum Verdict {
    Held(Box<Evidence>),
    /// No record shows that it was held.
    Silent,
    Unknown(&'static str),
}

/// # Errors
/// [`Failure::NotThere`] if the archive does not prove an answer.
pub(crate) fn lookup(directory: &Path, question: &LookupRequest) -> Result<LookupResult, Failure> {
    let (timeline, mut places) = scan(directory, question.at, || Places::new(question))?;
    places.end_run();
    if !places.is_tenant_known {
        return Err(Failure::NotThere(format!(
            "the archive has no record of tenant {}",
            question.tenant
        )));
    }
    let position = timeline.position();
    if let Position::Inside(segment, _) = &position
        && places.keys.is_moved_in_recovery(&segment.seqs)
    {
        let cidr = question.cidr;
        let text = format!("the holder of {cidr} at that moment is unknown: {DISPUTED}");
        return Err(Failure::NotThere(text));
    }
    let mut spaces: BTreeMap<Name, Vec<(Prefix, Verdict)>> = BTreeMap::new();
    for kept in places.all.into_values() {
        let mut evidence = kept
            .iter()
            .map(Evidence::parse)
            .collect::<Result<Vec<_>, _>>()?;
        for one in &mut evidence {
            one.allocation.space = places.keys.space_at_moment(one.seq, &one.allocation);
        }
        let Some(first) = evidence.first().map(|first| &first.allocation) else {
            continue;
        };
        let verdict = verdict(&evidence, &position, &timeline, question.at);
        spaces
            .entry(first.space.clone())
            .or_default()
            .push((first.cidr.0, verdict));
    }
    let asked = spaces.remove(&question.space).unwrap_or_default();
    let others = spaces
        .iter()
        .filter_map(|(space, verdicts)| answer(question, space, verdicts, &position).ok());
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
    let mut found = answer(question, &question.space, &asked, &position).map_err(|why| {
        let spaces: Vec<&str> = elsewhere.iter().map(|other| other.space.as_str()).collect();
        let hint = if spaces.is_empty() {
            String::new()
        } else {
            format!("; it was held in space {}", spaces.join(", "))
        };
        Failure::NotThere(format!(
            "the holder of {} at that moment is unknown: {why}{hint}",
            question.cidr
        ))
    })?;
    found.lookup.elsewhere = elsewhere;
    found.elsewhere_descriptions = descriptions;
    (found.lookup.history_since, found.history_until) = (timeline.since(), timeline.until());
    if let Moment::Time(at_ms) = question.at
        && let Some(correction) = timeline.uncertain_correction(at_ms)
    {
        found.lookup.warning = Some(api::views::redated_warning(&correction));
    }
    Ok(found)
}

/// The answer for one space, or why there is none.
fn answer(
    question: &LookupRequest,
    space: &Name,
    verdicts: &[(Prefix, Verdict)],
    position: &Position,
) -> Result<LookupResult, String> {
    let held = verdicts.iter().filter_map(|(_, verdict)| match verdict {
        Verdict::Held(evidence) => Some(&**evidence),
        Verdict::Silent | Verdict::Unknown(_) => None,
    });
    let (mut around, inside): (Vec<&Evidence>, Vec<&Evidence>) =
        held.partition(|held| held.allocation.cidr.0.contains(question.cidr));
    let is_child = |held: &Evidence| held.allocation.purpose == Purpose::Child;
    around.sort_by_key(|held| {
        (
            held.allocation.cidr.0.length(),
            !is_child(held),
            held.allocation.generation,
        )
    });
    let holder = around.last().copied();
    let holder = holder.filter(|held| !is_child(held) || held.allocation.cidr.0 == question.cidr);
    // A child pool's block may have been held as a whole by a claim in it, which the records have to exclude as well.
    if holder.is_none_or(is_child) && inside.is_empty() {
        let doubt = verdicts.iter().find_map(|(_, verdict)| match verdict {
            Verdict::Unknown(why) => Some(*why),
            Verdict::Held(_) | Verdict::Silent => None,
        });
        match (position, doubt) {
            (Position::Outside(_, why), _) => return Err(why.clone()),
            (Position::Misdated, _) => return Err(MISDATED.to_owned()),
            (Position::Inside(..), Some(why)) => return Err(why.to_owned()),
            (Position::Inside(segment, _), None) if !segment.has_baseline => {
                return Err("it has no event near that time, and the files with the earlier allocations are missing".to_owned());
            }
            (Position::Inside(..), None) => {}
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
        pools.push(pool_ref(question, pool_tenant, pool));
        pools.extend(is_child(held).then(|| pool_ref(question, tenant, holder)));
    }
    pools.dedup();
    let is_unconfirmed =
        holder.is_some_and(|held| held.allocation.restored_at.is_some() && held.kind.is_none());
    let warning =
        "This allocation was restored from a backup, and no event has confirmed it since.";
    let lookup = Lookup {
        cidr: Cidr(question.cidr),
        space: space.clone(),
        pools,
        allocation: holder.map(|held| held.view(question)),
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

const MISDATED: &str =
    "the clocks were wrong around that time, and the timestamps were not corrected";
const DISPUTED: &str =
    "the cluster had been restored from a backup that differs from the addresses in use";

fn verdict(evidence: &[Evidence], position: &Position, timeline: &Timeline, at: Moment) -> Verdict {
    let after_seq = match position {
        Position::Misdated => return Verdict::Unknown(MISDATED),
        Position::Inside(segment, seq) => match verdict_inside(evidence, segment, *seq) {
            Verdict::Silent if !segment.has_baseline => *segment.seqs.end(),
            verdict => return verdict,
        },
        Position::Outside(seq, _) => *seq,
    };
    // A later record has the start time of its allocation, which is valid across missing events. It is not valid across a restore:
    // the lost cluster may have given the block to another holder.
    let Moment::Time(at_ms) = at else {
        return Verdict::Silent;
    };
    let later = evidence.iter().filter(|one| one.seq > after_seq);
    let mut proofs = later.filter(|one| {
        one.allocation.since.0 <= at_ms
            && one.allocation.restored_at.is_none()
            && !timeline.is_misdated(one.seq)
    });
    proofs.next().map_or(Verdict::Silent, |proof| {
        let is_released = proof
            .allocation
            .released_at
            .is_some_and(|released| released.0 <= at_ms);
        Verdict::Held(Box::new(proof.earlier(is_released)))
    })
}

/// The moment lies in the segment, directly after record `seq`.
fn verdict_inside(evidence: &[Evidence], segment: &Segment, seq: u64) -> Verdict {
    let of = |slot| evidence.iter().filter(move |one| one.slot == slot);
    let inside = |slot| of(slot).filter(|one| segment.seqs.contains(&one.seq));
    let before = inside(Slot::Before).max_by_key(|one| one.seq);
    let after = inside(Slot::After)
        .filter(|one| one.seq > seq)
        .min_by_key(|one| one.seq);
    if inside(Slot::After)
        .any(|one| one.seq <= seq && before.is_none_or(|before| before.seq < one.seq))
    {
        return Verdict::Unknown(MISDATED);
    }
    let held = match (before, after) {
        (Some(before), _) => Some(before.clone()).filter(|before| !before.frees),
        (None, Some(after)) if after.kind == Some(WatchType::Returned) => {
            return Verdict::Unknown(
                "it was in the grace period of an allocation from before the archive",
            );
        }
        (None, Some(after)) => {
            (!after.begins()).then(|| after.earlier(after.kind == Some(WatchType::Reclaimed)))
        }
        (None, None) => inside(Slot::Row).next().cloned(),
    };
    // After a restore the state may be wrong until the recovery: it is only believed if nothing contradicts it.
    let is_recovered_later = after.is_some_and(|after| {
        after.recovery && (after.begins() || after.frees || after.kind == Some(WatchType::Released))
    });
    let lost = evidence
        .iter()
        .filter(|one| one.seq < *segment.seqs.start() && one.slot != Slot::Begin);
    let mut lost = lost.filter(|_| before.is_none());
    let Some(mut held) = held else {
        let was_held = segment.follows_restore
            && lost
                .max_by_key(|one| one.seq)
                .is_some_and(|lost| !lost.frees);
        return if is_recovered_later || was_held {
            Verdict::Unknown(DISPUTED)
        } else {
            Verdict::Silent
        };
    };
    if held.allocation.restored_at.is_some() && before.is_none() {
        let had_ended = lost.any(|lost| {
            lost.at >= held.allocation.since
                && (lost.frees || lost.allocation.generation != held.allocation.generation)
        });
        if is_recovered_later || had_ended {
            return Verdict::Unknown(DISPUTED);
        }
    }
    let is_same = |one: &&Evidence| one.allocation.generation == held.allocation.generation;
    let (begin, row) = (of(Slot::Begin).find(is_same), of(Slot::Row).find(is_same));
    held.actor = begin.or(row).and_then(|one| one.actor.clone());
    held.allocation.since = begin.map_or(held.allocation.since, |begin| begin.at);
    Verdict::Held(Box::new(held))
}

fn pool_ref(question: &LookupRequest, tenant: &Name, name: &Name) -> PoolRef {
    PoolRef {
        tenant: (*tenant != question.tenant).then(|| tenant.to_string()),
        name: name.to_string(),
    }
}

impl Evidence {
    fn parse((slot, kept): &(Slot, CachedLine)) -> Result<Self, Failure> {
        let damaged = || Failure::File(format!("record {} of the archive is damaged", kept.seq));
        let (_, record) = Record::parse(&kept.line).ok_or_else(damaged)?;
        let (event, allocation, actor) = match &record {
            Record::Event(event) => (Some(event), event.allocation.as_ref(), &event.actor),
            Record::Marker(marker) => match &**marker {
                Marker::Held { allocation, actor } => (None, Some(allocation), actor),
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
            frees: event.is_some_and(|event| event.frees),
            recovery: event.is_some_and(|event| event.recovery),
            actor: actor.clone(),
            allocation,
        })
    }

    fn begins(&self) -> bool {
        self.kind.is_some_and(WatchType::begins_allocation)
    }

    /// The allocation at a moment before this record.
    fn earlier(&self, is_released: bool) -> Self {
        let mut earlier = self.clone();
        if !is_released {
            (earlier.allocation.phase, earlier.allocation.released_at) = (Phase::Allocated, None);
        }
        earlier.actor = earlier.actor.filter(|_| self.kind.is_none());
        earlier.revision = 0;
        earlier
    }

    fn view(&self, question: &LookupRequest) -> Allocation {
        let held = self.allocation.clone();
        let is_child = held.purpose == Purpose::Child;
        Allocation {
            cidr: held.cidr,
            family: held.cidr.0.family(),
            space: held.space,
            pool: pool_ref(question, &held.pool_tenant, &held.pool),
            purpose: held.purpose,
            claim: (!is_child).then(|| held.holder.clone()),
            child: is_child.then_some(held.holder),
            tenant: Some(held.tenant).filter(|tenant| *tenant != question.tenant),
            reason: None,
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

impl<'a> Places<'a> {
    fn new(question: &'a LookupRequest) -> Self {
        let finder = |key| Finder::new(&format!("\"{key}\":\"{}\"", question.tenant)).into_owned();
        Self {
            question,
            tenant: ["poolTenant", "tenant"].map(finder),
            is_tenant_known: false,
            keys: PlaceKeys::default(),
            key: Vec::new(),
            run: HashMap::new(),
            all: BTreeMap::new(),
            bytes: 0,
        }
    }

    fn names_tenant(&self, text: &[u8]) -> bool {
        self.tenant.iter().any(|finder| finder.find(text).is_some())
    }
}

impl Collector for Places<'_> {
    fn line(&mut self, head: &Head<'_>, line: &[u8], is_after: bool) -> Result<(), Failure> {
        self.is_tenant_known = self.is_tenant_known || self.names_tenant(line);
        let Some((block, allocation)) = head.block else {
            self.keys.note(line, is_after, self.question.cidr);
            return Ok(());
        };
        if !block.overlaps(self.question.cidr) {
            return Ok(());
        }
        let damaged = || Failure::File(format!("record {} of the archive is damaged", head.seq));
        self.keys.key(head, &mut self.key).ok_or_else(damaged)?;
        let place = self.key.as_slice();
        if !self.run.contains_key(place) {
            let [_, _, pool_tenant, _, tenant, _] = line::place(allocation).ok_or_else(damaged)?;
            if ![pool_tenant, tenant].contains(&self.question.tenant.as_str().as_bytes()) {
                return Ok(());
            }
            self.bytes += 2 * (place.len() + size_of::<[CachedLine; 4]>());
            self.run.insert(place.to_vec(), Default::default());
        }
        let slots = self.run.get_mut(place).expect("it was inserted");
        for (slot, kept) in SLOTS.into_iter().zip(slots) {
            let takes = match (slot, head.event) {
                (Slot::Before, Some(_)) => !is_after,
                (Slot::Begin, Some(event)) => !is_after && event.begins,
                (Slot::After, Some(_)) => is_after && kept.line.is_empty(),
                (Slot::Row, None) => kept.line.is_empty(),
                _ => false,
            };
            if takes {
                self.bytes -= kept.line.capacity();
                line.clone_into(&mut kept.line);
                self.bytes += kept.line.capacity();
                (kept.seq, kept.at_ms) = (head.seq, head.event.map_or(0, |event| event.at_ms));
            }
        }
        if self.bytes > KEPT_BYTES_MAX {
            let text = format!(
                "too many allocations overlap {}: ask for an address or a smaller block",
                self.question.cidr
            );
            return Err(Failure::Usage(text));
        }
        Ok(())
    }

    fn end_run(&mut self) {
        #[expect(clippy::iter_over_hash_type, reason = "they go into an ordered map")]
        for (place, slots) in self.run.drain() {
            let kept = SLOTS
                .into_iter()
                .zip(slots)
                .filter(|(_, kept)| !kept.line.is_empty());
            self.all.entry(place).or_default().extend(kept);
        }
    }
}
