//! Refuses to replace a file that `ipamctl publish` did not write, or to remove most of a file's records.

use std::collections::{BTreeMap, HashSet};
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::Instant;

use crate::draft::{FileDraft, generated_record_keys};
use crate::error::PublishError;

/// The number of records that a file may always lose at once. Without this allowance, the last hosts of a small zone
/// could not be released.
const REMOVALS_ALWAYS_ALLOWED: usize = 3;
/// How long a file's highest record count is remembered. `--follow` sees a mass removal in small steps, so it counts
/// removals from that peak.
const PEAK_COUNT_WINDOW: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(crate) struct RemovalGuard {
    removed_percent_max: u8,
    /// Whether the output's last attempt failed. While it fails, the peak record counts do not expire.
    pub(crate) is_failing: bool,
    peaks: BTreeMap<PathBuf, PeakRecordCount>,
}

/// The most records that a file has had recently.
#[derive(Debug, Clone, Copy)]
struct PeakRecordCount {
    count: usize,
    at: Instant,
    /// The record counts that the file can have after the last attempt. Any other count means that someone has forced a
    /// removal, so the peak no longer applies.
    expected_counts: [usize; 2],
}

impl RemovalGuard {
    pub(crate) fn new(removed_percent_max: u8) -> Self {
        Self {
            removed_percent_max,
            is_failing: false,
            peaks: BTreeMap::new(),
        }
    }

    /// Fails if `text` must not replace the file on disk.
    pub(crate) fn check(&mut self, draft: &FileDraft<'_>, text: &str) -> Result<(), PublishError> {
        let previous = &draft.previous;
        if previous.trim().is_empty() {
            return Ok(());
        }
        let foreign = || PublishError::Foreign(draft.file.to_owned());
        let old: HashSet<&str> = generated_record_keys(previous)
            .ok_or_else(foreign)?
            .collect();
        let new: HashSet<&str> = generated_record_keys(text).into_iter().flatten().collect();
        let peak = self.peaks.get(draft.file).filter(|peak| {
            let is_recent = self.is_failing || peak.at.elapsed() < PEAK_COUNT_WINDOW;
            is_recent && peak.count > old.len() && peak.expected_counts.contains(&old.len())
        });
        let (count, at) = peak.map_or((old.len(), Instant::now()), |peak| (peak.count, peak.at));
        let removed = old
            .difference(&new)
            .count()
            .max(count.saturating_sub(new.len()));
        let allowed = count * usize::from(self.removed_percent_max) / 100;
        let is_refused = draft.has_removal_limit && removed > allowed.max(REMOVALS_ALWAYS_ALLOWED);
        let expected_counts = [old.len(), if is_refused { old.len() } else { new.len() }];
        self.peaks.insert(
            draft.file.to_owned(),
            PeakRecordCount {
                count,
                at,
                expected_counts,
            },
        );
        if is_refused {
            return Err(PublishError::MassRemoval {
                file: draft.file.to_owned(),
                removed,
                count,
            });
        }
        Ok(())
    }
}
