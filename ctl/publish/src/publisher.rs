//! Publishes one output: drafts its files, refuses a mass removal, and reports each problem once.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use api::plural::counted;
use ctl_core::output::note;
use tokio::time::Instant;

use crate::config::{OutputConfig, ServerFormat};
use crate::draft::{FileDraft, generated_record_keys};
use crate::install::{self, CandidateFile};
use crate::inventory::Inventory;
use crate::{dhcp, dns, dnsmasq, kea};

/// This many records may always go, or the last hosts of a small zone could not be released.
const REMOVALS_ALWAYS_ALLOWED: usize = 3;
/// A follower sees a mass removal in small steps, so it compares with the most records that a file had in this time.
const PEAK_COUNT_WINDOW: Duration = Duration::from_mins(1);
/// The most new warnings that are printed at once.
const WARNINGS_SHOWN_MAX: usize = 50;

#[derive(Debug)]
pub(crate) struct Publisher<'a> {
    output: &'a OutputConfig,
    config: &'a Path,
    /// Whether to replace files that it did not write, and to remove any number of records.
    is_forced: bool,
    peaks: BTreeMap<PathBuf, PeakRecordCount>,
    /// The modification times of its files and static files at the last attempt.
    modified_times: Vec<Option<SystemTime>>,
    warnings: BTreeSet<String>,
    /// Why the last attempt failed.
    error: Option<String>,
}

/// The most records that a file has had recently.
#[derive(Debug, Clone, Copy)]
struct PeakRecordCount {
    count: usize,
    at: Instant,
    /// The counts that the file can have after the last attempt. With another, someone has forced a removal.
    expected_counts: [usize; 2],
}

impl<'a> Publisher<'a> {
    pub(crate) fn new(output: &'a OutputConfig, config: &'a Path, is_forced: bool) -> Self {
        Self {
            output,
            config,
            is_forced,
            peaks: BTreeMap::new(),
            modified_times: Vec::new(),
            warnings: BTreeSet::new(),
            error: None,
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.error.is_some()
    }

    /// Whether to publish although the inventory is unchanged.
    pub(crate) fn needs_republish(&self) -> bool {
        self.has_failed() || self.modified_times != self.read_modified_times()
    }

    /// Brings the files up to date, or prints why it cannot.
    pub(crate) async fn publish(&mut self, inventory: &Inventory) {
        // Taken first, so that an edit during the attempt is noticed. Its own writes cost one more comparison.
        self.modified_times = self.read_modified_times();
        let (title, error) = (&self.output.title, self.try_publish(inventory).await.err());
        match &error {
            _ if error == self.error => {}
            Some(reason) => format!("error: {title}: {reason}").lines().for_each(note),
            None => note(&format!("{title} is up to date again")),
        }
        self.error = error;
    }

    async fn try_publish(&mut self, inventory: &Inventory) -> Result<(), String> {
        let output = self.output;
        let mut warnings = Vec::new();
        let drafts = render_output_files(output, inventory, &mut warnings)?;
        self.print_new_warnings(warnings);
        let _lock = install::lock_publish_config(self.config).await?;
        let (mut candidates, mut reports) = (Vec::new(), Vec::new());
        for draft in &drafts {
            let previous = install::read_file_or_empty(draft.file)?;
            if let Some(text) = draft.text_if_changed(&previous) {
                self.check_safe_to_replace(draft, &previous, &text)?;
                candidates.push(CandidateFile::write(draft, &text)?);
                let count = generated_record_keys(&text).map_or(0, Iterator::count);
                let (file, records) = (draft.file.display(), counted(count, "record"));
                reports.push(format!("wrote {file}: {records}"));
            }
        }
        install::check_and_replace_files(&candidates, &output.check).await?;
        for report in reports {
            note(&report);
        }
        install::reload_replaced_files(&drafts, &output.reload).await
    }

    /// Fails if `text` must not replace `previous`.
    fn check_safe_to_replace(
        &mut self,
        draft: &FileDraft<'_>,
        previous: &str,
        text: &str,
    ) -> Result<(), String> {
        if self.is_forced || previous.trim().is_empty() {
            return Ok(());
        }
        let file = draft.file.display();
        let foreign = || format!("{file} was not written by ipamctl publish; --force replaces it");
        let old: HashSet<&str> = generated_record_keys(previous)
            .ok_or_else(foreign)?
            .collect();
        let new: HashSet<&str> = generated_record_keys(text).into_iter().flatten().collect();
        let peak = self.peaks.get(draft.file).filter(|peak| {
            let is_recent = self.has_failed() || peak.at.elapsed() < PEAK_COUNT_WINDOW;
            is_recent && peak.count > old.len() && peak.expected_counts.contains(&old.len())
        });
        let (count, at) = peak.map_or((old.len(), Instant::now()), |peak| (peak.count, peak.at));
        let removed = old
            .difference(&new)
            .count()
            .max(count.saturating_sub(new.len()));
        let allowed = count * usize::from(self.output.removed_percent_max) / 100;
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
            return Err(format!(
                "{file} would lose {removed} of {count} records, so the files stay; if that is intended, publish once with --force"
            ));
        }
        Ok(())
    }

    fn print_new_warnings(&mut self, warnings: Vec<String>) {
        let title = &self.output.title;
        let mut new = warnings.iter().filter(|it| !self.warnings.contains(*it));
        for warning in new.by_ref().take(WARNINGS_SHOWN_MAX) {
            note(&format!("warning: {title}: {warning}"));
        }
        if let more @ 1.. = new.count() {
            note(&format!("warning: {title}: and {more} more"));
        }
        self.warnings = warnings.into_iter().collect();
    }

    fn read_modified_times(&self) -> Vec<Option<SystemTime>> {
        let format = &self.output.format;
        let paths = format
            .generated_files()
            .into_iter()
            .chain(format.static_files());
        paths
            .map(|path| path.metadata().ok()?.modified().ok())
            .collect()
    }
}

fn render_output_files<'a>(
    output: &'a OutputConfig,
    inventory: &Inventory,
    warnings: &mut Vec<String>,
) -> Result<Vec<FileDraft<'a>>, String> {
    let selection = inventory.select(&output.space, &output.pools);
    let selection = selection.map_err(|reason| format!("{reason}, so the files stay"))?;
    match &output.format {
        ServerFormat::Dns { zones, ttl_seconds } => {
            dns::render_zone_files(zones, *ttl_seconds, &selection, warnings)
        }
        ServerFormat::Kea {
            file,
            lease_seconds,
        } => {
            let subnets = dhcp::build_dhcp_subnets(&selection, *lease_seconds, warnings);
            Ok(vec![kea::render_kea_subnets(
                file,
                *lease_seconds,
                &subnets,
            )])
        }
        ServerFormat::Dnsmasq {
            file,
            options_file,
            lease_seconds,
        } => {
            let subnets = dhcp::build_dhcp_subnets(&selection, *lease_seconds, warnings);
            Ok(dnsmasq::render_dnsmasq_files(
                file,
                options_file,
                *lease_seconds,
                &subnets,
            ))
        }
    }
}
