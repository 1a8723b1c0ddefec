//! Publishes one output: drafts its files, refuses a doubtful removal, verifies the result, and reports each problem once.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use api::plural::counted;
use ctl_core::output::note;
use ipam_types::prefix::Address;
use tokio::time::{Instant, sleep};

use crate::config::OutputConfig;
use crate::draft::{FileDraft, generated_record_keys};
use crate::install::{self, CandidateFile};
use crate::inventory::Inventory;
use crate::render::render_output;

/// This many records may always go, or the last hosts of a small zone could not be released.
const REMOVALS_ALWAYS_ALLOWED: usize = 3;
/// A follower sees a mass removal in small steps, so it compares with the most records that a file had in this time.
const PEAK_COUNT_WINDOW: Duration = Duration::from_mins(1);
/// The most new warnings that are printed at once.
const WARNINGS_SHOWN_MAX: usize = 50;
const VANISHING_SHOWN_MAX: usize = 10;
/// How long a server may take to load new files.
const LOAD_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for a repeated attempt, which must not hold up the other outputs.
const REPEATED_LOAD_TIMEOUT: Duration = Duration::from_secs(1);
const LOAD_POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(crate) struct Publisher<'a> {
    output: &'a OutputConfig,
    config: &'a Path,
    /// Whether to replace files that it did not write, and to remove anything.
    is_forced: bool,
    peaks: BTreeMap<PathBuf, PeakRecordCount>,
    /// The files that its static files include.
    includes: Vec<PathBuf>,
    static_addresses: Vec<Address>,
    /// Those of them that no claim had at the last attempt.
    unclaimed: BTreeSet<Address>,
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
            includes: Vec::new(),
            static_addresses: Vec::new(),
            unclaimed: BTreeSet::new(),
            modified_times: Vec::new(),
            warnings: BTreeSet::new(),
            error: None,
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.error.is_some()
    }

    /// Whether to publish although the pools and hosts are unchanged.
    pub(crate) fn needs_republish(&self, inventory: &Inventory) -> bool {
        self.has_failed()
            || self.modified_times != self.read_modified_times()
            || self.unclaimed != inventory.unclaimed(&self.output.space, &self.static_addresses)
    }

    /// Brings the files up to date, or prints why it cannot.
    pub(crate) async fn publish(&mut self, inventory: &Inventory) {
        // Taken first, so that an edit during the attempt is noticed. Its own writes cost one more comparison.
        self.modified_times = self.read_modified_times();
        let (title, mut warnings) = (&self.output.title, Vec::new());
        let error = self.try_publish(inventory, &mut warnings).await.err();
        self.print_new_warnings(warnings);
        match &error {
            _ if error == self.error => {}
            Some(reason) => format!("error: {title}: {reason}").lines().for_each(note),
            None => note(&format!("{title} is {} again", self.output.success_word())),
        }
        self.error = error;
    }

    async fn try_publish(
        &mut self,
        inventory: &Inventory,
        warnings: &mut Vec<String>,
    ) -> Result<(), String> {
        let output = self.output;
        let selection = inventory.select(&output.space, &output.pools);
        let selection = selection.map_err(|reason| format!("{reason}, so the files stay"))?;
        let _lock = install::lock_publish_config(self.config).await?;
        let draft = render_output(output, &selection, warnings)?;
        (self.includes, self.static_addresses) = (draft.includes, draft.static_addresses);
        self.unclaimed = inventory.unclaimed(&output.space, &self.static_addresses);
        warnings.extend(self.unclaimed.iter().map(|it| {
            format!("a static file uses {it}, but no claim has it, so another host can get it")
        }));
        if !self.is_forced && !draft.vanishing.is_empty() {
            return Err(describe_vanishing(&draft.vanishing));
        }
        let (mut changes, mut reports, mut unverified) = (Vec::new(), Vec::new(), Vec::new());
        for file in &draft.files {
            let serial = match &output.server {
                Some(server) => server.serial(file).await,
                None => None,
            };
            if let Some(text) = file.text_if_changed(serial, warnings) {
                self.check_safe_to_replace(file, &text)?;
                changes.push((
                    file,
                    CandidateFile::write(file.file, &text, file.access_from)?,
                ));
                let count = generated_record_keys(&text).map_or(0, Iterator::count);
                reports.push(format!(
                    "wrote {}: {}",
                    file.file.display(),
                    counted(count, "record")
                ));
            } else if let Some(server) = &output.server
                && server.verify(file).await.is_err()
            {
                install::mark_reload_due(file.file)?;
            } else {
                continue;
            }
            unverified.push(file);
        }
        install::check_and_replace_files(&changes, &output.check, warnings).await?;
        for report in reports {
            note(&report);
        }
        install::reload_replaced_files(&draft.files, output).await?;
        let is_repeated = changes.is_empty() || self.has_failed();
        let timeout = if is_repeated {
            REPEATED_LOAD_TIMEOUT
        } else {
            LOAD_TIMEOUT
        };
        self.wait_until_served(&unverified, Instant::now() + timeout)
            .await
    }

    async fn wait_until_served(
        &self,
        files: &[&FileDraft<'_>],
        deadline: Instant,
    ) -> Result<(), String> {
        for file in files {
            while let Some(server) = &self.output.server
                && let Err(reason) = server.verify(file).await
            {
                if Instant::now() >= deadline {
                    return Err(format!(
                        "{} is written, but not served: {reason}",
                        file.file.display()
                    ));
                }
                sleep(LOAD_POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Fails if `text` must not replace the file on disk.
    fn check_safe_to_replace(&mut self, draft: &FileDraft<'_>, text: &str) -> Result<(), String> {
        let previous = &draft.previous;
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
        let mut new = warnings
            .iter()
            .filter(|it| self.warnings.insert((*it).clone()));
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
            .chain(format.static_files())
            .chain(self.includes.iter().map(PathBuf::as_path));
        paths
            .map(|path| path.metadata().ok()?.modified().ok())
            .collect()
    }
}

fn describe_vanishing(all: &[String]) -> String {
    let (shown, rest) = all.split_at(all.len().min(VANISHING_SHOWN_MAX));
    let more = if rest.is_empty() {
        String::new()
    } else {
        format!(" and {} more", rest.len())
    };
    format!(
        "the server would lose what ipamd still has, so the files stay: {}{more}; if that is intended, publish once with --force",
        shown.join(", ")
    )
}
