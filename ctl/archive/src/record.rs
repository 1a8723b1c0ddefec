//! The records of an archive: events as the API lists them, and markers that the archiver adds.

use api::scalar::{Hex128, Time};
use api::views::{LoggedAllocation, LoggedEvent, TimeCorrection};
use ipam_types::clock::{Correction, Instant};
use serde::{Deserialize, Serialize};

/// The tolerated clock skew between hosts.
pub(crate) const CLOCK_SKEW_TOLERANCE_MS: u64 = 10_000;

/// The content of one archive line, without its sequence number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum ArchiveRecord {
    Marker(Box<ArchiveMarker>),
    Event(Box<LoggedEvent>),
}

/// A record that is not an event of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    tag = "type",
    rename_all = "camelCase",
    rename_all_fields = "camelCase"
)]
pub(crate) enum ArchiveMarker {
    /// The first record of an archive. It is followed by the cluster's first event, or by a gap.
    Start {
        cluster_id: Hex128,
    },
    Gap(EventGap),
    SnapshotBegin {
        cluster_id: Hex128,
    },
    /// An allocation that existed during the snapshot.
    Held {
        allocation: LoggedAllocation,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        actor: Option<String>,
    },
    SnapshotEnd {
        begin_seq: u64,
    },
    TimeCorrected(TimeCorrectionRecord),
}

/// A period for which the archive lacks events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EventGap {
    pub(crate) reason: GapReason,
    /// The time up to which the archive is complete before the gap. `None` if the archive begins with the gap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) from: Option<Time>,
    pub(crate) from_revision: u64,
    /// The time at which the gap ends. The archive is complete again after the event that `revision` and `ordinal`
    /// identify.
    pub(crate) at: Time,
    pub(crate) revision: u64,
    pub(crate) ordinal: u32,
    /// The cluster whose events follow the gap.
    pub(crate) cluster_id: Hex128,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum GapReason {
    /// The cluster dropped the events before they were archived.
    Compacted,
    /// The cluster was restored from a backup.
    Restored,
}

/// The cluster has corrected the timestamps of events. Earlier lines are not rewritten; readers apply this correction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TimeCorrectionRecord {
    pub(crate) correction: TimeCorrection,
    /// The correction applies to the records whose sequence number is lower than this value.
    pub(crate) before_seq: u64,
    /// For each restore, the backup's revision and the restore's revision. The revisions between the two belong to a
    /// lost cluster, and are not corrected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) except: Vec<(u64, u64)>,
}

#[derive(Serialize, Deserialize)]
struct NumberedRecord<R> {
    seq: u64,
    #[serde(flatten)]
    record: R,
}

impl ArchiveRecord {
    /// Appends the record to `into` as a JSON line, with the sequence number `seq` and a line feed.
    pub(crate) fn append_line(&self, seq: u64, into: &mut Vec<u8>) {
        serde_json::to_writer(&mut *into, &NumberedRecord { seq, record: self })
            .expect("records have string keys and no fallible parts");
        into.push(b'\n');
    }

    /// Parses a line into its sequence number and record. Returns `None` if the line is damaged.
    pub(crate) fn parse(line: &[u8]) -> Option<(u64, Self)> {
        let line = line.strip_prefix(b"\xef\xbb\xbf").unwrap_or(line);
        let NumberedRecord { seq, record } = serde_json::from_slice(line).ok()?;
        Some((seq, record))
    }
}

impl From<ArchiveMarker> for ArchiveRecord {
    fn from(marker: ArchiveMarker) -> Self {
        Self::Marker(Box::new(marker))
    }
}

impl std::fmt::Display for EventGap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.from {
            Some(from) => write!(f, "events between {from} and {} are missing: ", self.at)?,
            None => write!(f, "events before {} are missing: ", self.at)?,
        }
        f.write_str(match self.reason {
            GapReason::Compacted => "the cluster dropped them before they were archived",
            GapReason::Restored => "the cluster was restored from a backup",
        })
    }
}

/// Returns an event's timestamp after all time corrections. `corrections` must be in the order in which they were
/// archived.
pub(crate) fn corrected_timestamp_ms(
    corrections: &[TimeCorrectionRecord],
    seq: u64,
    revision: u64,
    mut at: Instant,
) -> u64 {
    for corrected in corrections.iter().filter(|one| seq < one.before_seq) {
        let mut lost = corrected.except.iter();
        if !lost.any(|(backup, restore)| *backup < revision && revision < *restore) {
            at.wall_ms = Correction::from(&corrected.correction).redate(revision, at);
        }
    }
    at.wall_ms
}
