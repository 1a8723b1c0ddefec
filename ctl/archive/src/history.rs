//! Lists the allocations in an event archive, each with its start and end time (`ipamctl history --archive`).

use std::collections::BTreeMap;
use std::path::Path;

use api::fields::PoolRef;
use api::scalar::Time;
use api::views::{
    EarlierValues, Holding, HoldingChange, HoldingReason, LoggedAllocation, LoggedEvent, WatchType,
};
use ctl_core::failure::CliError;
use ctl_core::output::{Column, Row};
use ipam_types::history::{EARLIER_VALUES_MAX, Moment};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::{Phase, Purpose};
use memchr::memmem::Finder;
use serde::Serialize;

use crate::line::LineHeader;
use crate::record::{ArchiveMarker, ArchiveRecord};
use crate::timeline::{ArchiveScanCollector, scan_archive};

/// The maximum number of allocations in one result.
const ROWS_MAX: usize = 1_000_000;

/// Selects the allocations to list. A field that is `None` matches every allocation.
#[derive(Debug, Clone, Default)]
pub struct HistoryFilter {
    /// Lists only the allocations of this tenant, or in its pools. `None` lists those of all tenants.
    pub tenant: Option<Name>,
    /// Lists only the allocations that overlap this block.
    pub cidr: Option<Prefix>,
    /// Lists only the allocations in this space (routing domain).
    pub space: Option<Name>,
    /// Lists only the allocations of the claim with this name.
    pub claim: Option<Name>,
    /// Lists only the allocations in this pool.
    pub pool: Option<Name>,
    /// Lists only the allocations that have this owner.
    pub owner: Option<String>,
    /// The maximum number of allocations to list.
    pub limit: Option<u64>,
}

/// The allocations in the order in which they began, and what the archive covers.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HistoryResult {
    /// The matching allocations.
    pub items: Vec<ArchivedAllocation>,
    /// Whether the list was truncated at the limit.
    #[serde(skip)]
    pub more: bool,
    /// The earliest time that the archive covers.
    pub history_since: Option<Time>,
    /// The latest time that the archive covers.
    pub history_until: Option<Time>,
    /// A description of each period for which events are missing.
    pub gaps: Vec<String>,
}

/// An allocation in the result of `ipamctl history --archive`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchivedAllocation {
    #[serde(flatten)]
    holding: Holding,
    /// Whether the allocation may have ended during a gap in the archive, so that its end time is unknown.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    end_unknown: bool,
    #[serde(skip)]
    last_seq: u64,
}

struct HistoryCollector<'a> {
    filter: &'a HistoryFilter,
    /// Substrings that a matching line contains, so that most other lines need not be parsed.
    needles: Vec<Finder<'static>>,
    /// The allocations found so far, keyed by generation and restore time. A restore starts a new row for an
    /// allocation, because the allocation may have ended in the lost cluster.
    rows: BTreeMap<(u64, Option<Time>), ArchivedAllocation>,
    is_truncated: bool,
}

/// Lists the allocations in an archive that match a filter.
pub fn history(directory: &Path, wanted: &HistoryFilter) -> Result<HistoryResult, CliError> {
    let (timeline, found) = scan_archive(directory, Moment::Time(u64::MAX), || {
        HistoryCollector::new(wanted)
    })?;
    let last_segment = timeline.segments().pop();
    let mut items: Vec<ArchivedAllocation> = found.rows.into_values().collect();
    for item in &mut items {
        let is_current = last_segment
            .as_ref()
            .is_some_and(|segment| segment.seqs.contains(&item.last_seq));
        item.end_unknown = item.holding.to.is_none() && !is_current;
    }
    items.sort_by_key(|item| item.holding.from);
    Ok(HistoryResult {
        items,
        more: found.is_truncated,
        history_since: timeline.covered_since(),
        history_until: timeline.covered_until(),
        gaps: timeline.describe_gaps(),
    })
}

impl HistoryFilter {
    fn matches(&self, held: &LoggedAllocation) -> bool {
        let is = |wanted: &Option<Name>, name: &Name| {
            wanted.as_ref().is_none_or(|wanted| wanted == name)
        };
        let owner = held.owner.as_ref().map(ipam_types::name::Owner::as_str);
        (is(&self.tenant, &held.tenant) || is(&self.tenant, &held.pool_tenant))
            && is(&self.space, &held.space)
            && is(&self.pool, &held.pool)
            && is(&self.claim, &held.holder)
            && (self.claim.is_none() || held.purpose != Purpose::Child)
            && self
                .owner
                .as_deref()
                .is_none_or(|wanted| owner == Some(wanted))
    }

    fn build_row(&self, held: &LoggedAllocation) -> ArchivedAllocation {
        let own = self.tenant.as_ref().unwrap_or(&held.tenant);
        let is_child = held.purpose == Purpose::Child;
        let holding = Holding {
            cidr: held.cidr,
            family: held.cidr.0.family(),
            space: held.space.clone(),
            pool: PoolRef {
                tenant: (held.pool_tenant != *own).then(|| held.pool_tenant.to_string()),
                name: held.pool.to_string(),
            },
            purpose: held.purpose,
            claim: (!is_child).then(|| held.holder.clone()),
            child: is_child.then(|| held.holder.clone()),
            tenant: Some(held.tenant.clone()).filter(|tenant| self.tenant.as_ref() != Some(tenant)),
            owner: held.owner.clone(),
            labels: held.labels.clone(),
            description: held.description.clone(),
            generation: held.generation,
            phase: held.phase,
            from: held.restored_at.unwrap_or(held.since),
            from_revision: None,
            from_by: None,
            to: None,
            to_revision: None,
            to_by: None,
            reason: None,
            replaced_by: None,
            gone_revision: None,
            earlier: Vec::new(),
            earlier_omitted: false,
            values_unknown_before: None,
        };
        ArchivedAllocation {
            holding,
            end_unknown: false,
            last_seq: 0,
        }
    }
}

impl<'a> HistoryCollector<'a> {
    fn new(filter: &'a HistoryFilter) -> Self {
        let names = [&filter.tenant, &filter.space, &filter.claim, &filter.pool];
        let names = names.into_iter().flatten().map(Name::as_str);
        let texts = names.chain(filter.owner.as_deref());
        let needles =
            texts.map(|text| Finder::new(&serde_json::Value::from(text).to_string()).into_owned());
        Self {
            filter,
            needles: needles.collect(),
            rows: BTreeMap::new(),
            is_truncated: false,
        }
    }

    /// Creates or updates the row of an allocation from record `seq`, and returns the row. Returns `None` if the filter
    /// or the limit excludes the allocation.
    fn upsert_row(&mut self, seq: u64, held: &LoggedAllocation) -> Option<&mut Holding> {
        if !self.filter.matches(held) {
            return None;
        }
        let key = (held.generation, held.restored_at);
        self.rows
            .entry(key)
            .or_insert_with(|| self.filter.build_row(held));
        if self
            .filter
            .limit
            .is_some_and(|limit| self.rows.len() as u64 > limit)
        {
            self.rows.pop_last();
            self.is_truncated = true;
        }
        let row = self.rows.get_mut(&key)?;
        if seq > row.last_seq && row.holding.to.is_none() {
            (row.holding.phase, row.holding.to) = (held.phase, held.released_at);
            row.holding.labels.clone_from(&held.labels);
            row.holding.description.clone_from(&held.description);
        }
        row.last_seq = row.last_seq.max(seq);
        Some(&mut row.holding)
    }

    fn apply_event(&mut self, seq: u64, at: Time, event: &LoggedEvent) {
        let Some(row) = event
            .allocation
            .as_ref()
            .and_then(|held| self.upsert_row(seq, held))
        else {
            return;
        };
        match &event.replaced {
            Some(it) if (&it.labels, &it.description) != (&row.labels, &row.description) => {
                row.earlier_omitted = row.earlier.len() == EARLIER_VALUES_MAX;
                row.earlier
                    .extend((!row.earlier_omitted).then(|| EarlierValues {
                        to: at,
                        ..it.clone()
                    }));
            }
            None if event.kind == WatchType::ClaimChanged => row.values_unknown_before = Some(at),
            _ => {}
        }
        let reason = match event.kind {
            kind if kind.begins_allocation() => {
                (row.from, row.from_revision) = (at, Some(event.revision));
                row.from_by.clone_from(&event.actor);
                None
            }
            WatchType::Released if event.part_of != Some(HoldingChange::Rename) => {
                Some(HoldingReason::Released)
            }
            WatchType::Expired => Some(HoldingReason::Expired),
            WatchType::PoolDeleted => Some(HoldingReason::PoolDeleted),
            WatchType::Reclaimed => {
                row.reason = Some(HoldingReason::Reclaimed);
                None
            }
            _ => None,
        };
        let replaced_by = match event.kind {
            WatchType::PoolBlockRemoved => Some(HoldingChange::PlanChange),
            // Events archived from version 0.4.0 do not say whether a growth or a handover superseded the claim, so
            // fall back to `Other`.
            WatchType::ClaimSuperseded => event.part_of.or(Some(HoldingChange::Other)),
            WatchType::Released => event.part_of,
            _ => None,
        };
        if reason.is_some() || replaced_by.is_some() {
            row.replaced_by = replaced_by;
            (row.to, row.to_revision, row.phase) =
                (Some(at), Some(event.revision), Phase::Released);
            row.to_by.clone_from(&event.actor);
            row.reason = row.reason.or(reason);
        }
        row.gone_revision = row.gone_revision.or(event.frees.then_some(event.revision));
    }
}

impl ArchiveScanCollector for HistoryCollector<'_> {
    fn collect_line(
        &mut self,
        head: &LineHeader<'_>,
        line: &[u8],
        _: bool,
    ) -> Result<(), CliError> {
        let is_candidate = head.block.is_some_and(|(block, rest)| {
            self.filter.cidr.is_none_or(|cidr| cidr.overlaps(block))
                && self
                    .needles
                    .iter()
                    .all(|needle| needle.find(rest).is_some())
        });
        if !is_candidate {
            return Ok(());
        }
        let damaged = || CliError::File(format!("record {} of the archive is damaged", head.seq));
        match (
            ArchiveRecord::parse(line).ok_or_else(damaged)?.1,
            head.event,
        ) {
            (ArchiveRecord::Event(event), Some(dated)) => {
                self.apply_event(head.seq, Time(dated.at_ms), &event);
            }
            (ArchiveRecord::Marker(marker), None) => {
                if let ArchiveMarker::Held { allocation, actor } = *marker
                    && let Some(row) = self.upsert_row(head.seq, &allocation)
                {
                    row.from_by = row.from_by.take().or(actor);
                }
            }
            _ => return Err(damaged()),
        }
        if self.rows.len() > ROWS_MAX {
            let text = format!(
                "more than {ROWS_MAX} allocations match: name an address, a claim or an owner, or add --limit"
            );
            return Err(CliError::Usage(text));
        }
        Ok(())
    }
}

impl Row for ArchivedAllocation {
    const COLUMNS: &'static [Column] = Holding::COLUMNS;

    fn name(&self) -> String {
        self.holding.name()
    }

    fn cells(&self, now_ms: u64) -> Vec<String> {
        /// The index of the column TO.
        const END_TIME_COLUMN_INDEX: usize = 4;
        let mut cells = self.holding.cells(now_ms);
        if self.end_unknown {
            "unknown".clone_into(&mut cells[END_TIME_COLUMN_INDEX]);
        }
        cells
    }
}
