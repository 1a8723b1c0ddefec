//! Publishes one output: drafts and reviews its files, installs them, verifies the result, and reports each problem once.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use api::plural::counted;
use ctl_core::clock;
use ipam_types::count::len_to_u64;
use ipam_types::prefix::Address;
use tokio::time::{Instant, sleep};

use crate::candidate::CandidateFile;
use crate::command::HookError;
use crate::config::OutputConfig;
use crate::continuity::Comparison;
use crate::draft::{DraftRequest, FileDraft, OutputDraft, generated_record_keys};
use crate::drift::{Baseline, Effect, Review, review};
use crate::error::PublishError;
use crate::hold::Holds;
use crate::install;
use crate::inventory::{AddressUse, Inventory};
use crate::isolate::find_refused_subnets;
use crate::loss::{LeasedRange, OpenLosses};
use crate::metrics::OutputStatus;
use crate::removals::RemovalGuard;
use crate::render::{changed_subnets, render_output};
use crate::warning::{Warning, Warnings};

/// The most new warnings, or notes, that are printed at once. Warnings and notes about static entries are always
/// printed, and do not count.
const WARNINGS_SHOWN_MAX: usize = 50;
/// How long a server may take to load new files.
const LOAD_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a server may take to load the files when an attempt is repeated. The limit is short, because retries must
/// not hold up the other outputs.
const REPEATED_LOAD_TIMEOUT: Duration = Duration::from_secs(1);
const LOAD_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The operator's flags for one run: `--force`, `--strict` and `--accept`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    /// Whether any records may be removed, and files that `ipamctl publish` did not write may be replaced.
    pub is_forced: bool,
    /// Whether a warning makes an output fail, and leaves its files unchanged.
    pub is_strict: bool,
    /// The warnings that contain one of these texts are intended, and are not repeated.
    pub accept: Vec<String>,
}

pub(crate) struct Publisher<'a> {
    pub(crate) output: &'a OutputConfig,
    /// All outputs of the configuration file.
    outputs: &'a [OutputConfig],
    config: &'a Path,
    policy: &'a Policy,
    /// Prints a line.
    note: &'a dyn Fn(&str),
    removals: RemovalGuard,
    /// The files that the output's static files include.
    includes: Vec<PathBuf>,
    /// Who had each address that the output's static entries refer to, at the last attempt to publish.
    static_addresses: BTreeMap<Address, AddressUse>,
    /// The modification times of the output's generated, baseline, static and included files, at the last attempt to
    /// publish.
    modified_times: Vec<Option<SystemTime>>,
    warnings: BTreeSet<String>,
    /// The warnings that `--accept` has matched.
    pub(crate) accepted: Vec<String>,
    /// Why the last attempt to publish failed. `None` if it did not fail.
    error: Option<PublishError>,
    /// The time at which to publish again although nothing has changed, because a warning can end by itself, as when
    /// the DHCP leases of a former range end.
    review_at_ms: Option<u64>,
    pub(crate) status: OutputStatus,
}

/// The result of replacing the changed files.
struct Installed {
    /// The indexes of the files that the server must load.
    due: Vec<usize>,
    /// How long the server may take to load them.
    load_timeout: Duration,
    /// The warnings of the check; `None` if nothing needed a check.
    check_warnings: Option<Vec<String>>,
}

impl<'a> Publisher<'a> {
    pub(crate) fn new(
        output: &'a OutputConfig,
        outputs: &'a [OutputConfig],
        config: &'a Path,
        policy: &'a Policy,
        note: &'a dyn Fn(&str),
    ) -> Self {
        Self {
            output,
            outputs,
            config,
            policy,
            note,
            removals: RemovalGuard::new(output.removed_percent_max),
            includes: Vec::new(),
            static_addresses: BTreeMap::new(),
            modified_times: Vec::new(),
            warnings: BTreeSet::new(),
            accepted: Vec::new(),
            error: None,
            review_at_ms: None,
            status: OutputStatus::default(),
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.error.is_some()
    }

    /// Whether to publish although the pools and hosts are unchanged.
    pub(crate) fn needs_republish(&self, inventory: &Inventory) -> bool {
        let addresses = self.static_addresses.keys().copied().collect();
        self.has_failed()
            || self.review_at_ms.is_some_and(|it| it <= clock::now_ms())
            || self.modified_times != self.read_modified_times()
            || self.static_addresses != inventory.address_uses(&self.output.space, &addresses)
    }

    /// Brings the output's files up to date, or prints why that failed.
    pub(crate) async fn publish(&mut self, inventory: &Inventory) {
        // Read the modification times first, so that an edit during the attempt is noticed. The attempt's own writes
        // therefore cause one more attempt.
        self.modified_times = self.read_modified_times();
        let (title, mut warnings) = (&self.output.title, Warnings::default());
        let error = self.try_publish(inventory, &mut warnings).await.err();
        self.print_new_warnings(&warnings);
        match [&self.error, &error].map(|it| it.as_ref().map(ToString::to_string)) {
            [old, new] if old == new => {}
            [_, Some(reason)] => note_error(title, &reason, self.note),
            [_, None] => (self.note)(&format!("{title} is {} again", self.output.success_word())),
        }
        self.removals.is_failing = !matches!(error, None | Some(PublishError::Held(_)));
        match &error {
            None => self.status.held_subnets = 0,
            Some(PublishError::Held(holds) | PublishError::NothingToHold(holds)) => {
                self.status.held_subnets = len_to_u64(holds.len());
            }
            Some(_) => {}
        }
        self.error = error;
    }

    /// Sets the time of the last success to now, unless the last attempt failed. Call this when the cluster has not
    /// changed since that attempt.
    pub(crate) fn confirm_success(&mut self) {
        if !self.removals.is_failing {
            self.status.last_success_seconds = clock::now_ms() / 1_000;
        }
    }

    async fn try_publish(
        &mut self,
        inventory: &Inventory,
        warnings: &mut Warnings,
    ) -> Result<(), PublishError> {
        let output = self.output;
        let selection = &inventory.select(&output.space, &output.pools)?;
        let _lock = install::lock_publish_config(self.config).await?;
        let baseline_path = Baseline::path(&output.format.generated_files());
        let baseline = Baseline::read(&baseline_path)?;
        let mut request = DraftRequest {
            selection,
            baseline: baseline.as_ref(),
            is_forced: self.policy.is_forced,
            refused: Holds::default(),
        };
        let mut found = Warnings::default();
        let mut draft = render_output(output, &request, &mut found)?;
        self.watch_inputs(&draft, inventory);
        let mut review = self.review(&request, &draft, found);
        *warnings = std::mem::take(&mut review.warnings);
        self.status.warnings = len_to_u64(warnings.0.len());
        let leased = review.baseline.losses.leased_ranges.iter();
        self.review_at_ms = leased.map(LeasedRange::leased_until_ms).min();
        if self.policy.is_strict && !warnings.0.is_empty() {
            return Err(PublishError::Warnings(warnings.0.len()));
        }

        let checks_all = request
            .baseline
            .is_some_and(Baseline::has_open_check_warning);
        let mut installed = self.install(&draft, checks_all, warnings).await;
        if let Err(PublishError::Check(HookError::Failed { .. })) = installed
            && let Some(refused) =
                find_refused_subnets(output, &request, &changed_subnets(output, &draft)).await?
        {
            request.refused = refused;
            draft = render_output(output, &request, &mut Warnings::default())?;
            installed = self.install(&draft, checks_all, warnings).await;
        }
        let installed = installed?;
        review.report_check(installed.check_warnings);
        self.status.warnings += len_to_u64(review.warnings.0.len());
        warnings.0.append(&mut review.warnings.0);
        if review.baseline.has_open_check_warning() {
            self.review_at_ms = Some(0);
        }
        if let Some(earlier) = request.baseline.filter(|_| !draft.holds.is_empty()) {
            review.baseline.keep(earlier);
        }
        if review.baseline != *request.baseline.unwrap_or(&Baseline::default()) {
            review.baseline.write(&baseline_path, draft.files[0].file)?;
        }
        self.print_limited("note", review.notes.iter());
        for warning in review.accepted {
            (self.note)(&format!("accepted: {}: {warning}", output.title));
            self.accepted.push(warning.to_string());
        }

        install::reload_replaced_files(&draft.files, output).await?;
        let deadline = Instant::now() + installed.load_timeout;
        for index in installed.due {
            self.wait_until_served(&draft.files[index], deadline)
                .await?;
        }
        if draft.holds.is_empty() {
            Ok(())
        } else {
            Err(PublishError::Held(draft.holds))
        }
    }

    /// Compares a draft with the baseline and the served files. `found` has the warnings from drafting it.
    fn review<'b>(
        &self,
        request: &DraftRequest<'b>,
        draft: &OutputDraft<'_>,
        found: Warnings,
    ) -> Review<'b>
    where
        'a: 'b,
    {
        let (inventory, accept) = (request.selection.inventory, &self.policy.accept);
        let mut review = review(request.baseline, &draft.effects, found, accept, inventory);
        let none = OpenLosses::default();
        let comparison = Comparison {
            output: self.output,
            outputs: self.outputs,
            inventory,
            draft,
            earlier: request.baseline.map_or(&none, |it| &it.losses),
            is_forced: request.is_forced,
            now_ms: clock::now_ms(),
        };
        comparison.review_losses(&mut review);
        review
    }

    /// Replaces the changed files, if all of them pass the `check` command. If `checks_all` is true, the unchanged
    /// files are checked too.
    async fn install(
        &mut self,
        draft: &OutputDraft<'_>,
        checks_all: bool,
        warnings: &mut Warnings,
    ) -> Result<Installed, PublishError> {
        let output = self.output;
        let (mut changes, mut due) = (Vec::new(), Vec::new());
        for (index, file) in draft.files.iter().enumerate() {
            let serial = match &output.server {
                Some(server) => server.serial(file).await,
                None => None,
            };
            if let Some(text) = file.text_if_changed(serial, warnings) {
                if !self.policy.is_forced {
                    self.removals.check(file, &text)?;
                }
                changes.push((
                    file,
                    CandidateFile::write(file.file, &text, file.access_from)?,
                ));
            } else if let Some(server) = &output.server
                && server.verify(file).await.is_err()
            {
                install::mark_reload_due(file.file)?;
            } else {
                continue;
            }
            due.push(index);
        }
        let is_changed = |file: &FileDraft<'_>| changes.iter().any(|(it, _)| it.file == file.file);
        let unchanged: Vec<_> = draft
            .files
            .iter()
            .filter(|it| checks_all && !is_changed(it))
            .collect();
        let check_warnings = install::check_files(&changes, &unchanged, &output.check)
            .await
            .map_err(PublishError::Check)?;
        install::replace_files(&changes)?;
        for (file, _) in &changes {
            let count = generated_record_keys(file.body()).map_or(0, Iterator::count);
            (self.note)(&format!(
                "wrote {}: {}",
                file.file.display(),
                counted(count, "record")
            ));
        }
        let is_repeated = changes.is_empty() || self.removals.is_failing;
        Ok(Installed {
            due,
            load_timeout: if is_repeated {
                REPEATED_LOAD_TIMEOUT
            } else {
                LOAD_TIMEOUT
            },
            check_warnings: (checks_all || !changes.is_empty()).then_some(check_warnings),
        })
    }

    async fn wait_until_served(
        &self,
        file: &FileDraft<'_>,
        deadline: Instant,
    ) -> Result<(), PublishError> {
        while let Some(server) = &self.output.server
            && let Err(cause) = server.verify(file).await
        {
            if Instant::now() >= deadline {
                return Err(PublishError::NotServed {
                    file: file.file.to_owned(),
                    cause,
                });
            }
            sleep(LOAD_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Records the addresses and included files that `needs_republish` must watch. The addresses matter because a claim
    /// without labels is not among the hosts, but a static entry can refer to its address.
    fn watch_inputs(&mut self, draft: &OutputDraft<'_>, inventory: &Inventory) {
        let addresses = draft.effects.iter().filter_map(|it| match it.effect {
            Effect::Address { address, .. } => Some(address),
            _ => None,
        });
        self.static_addresses = inventory.address_uses(&self.output.space, &addresses.collect());
        self.includes.clone_from(&draft.includes);
    }

    fn print_new_warnings(&mut self, warnings: &Warnings) {
        let (earlier, mut current) = (&self.warnings, BTreeSet::new());
        let new = warnings.0.iter().filter(|warning| {
            let line = warning.to_string();
            let is_new = !earlier.contains(&line);
            current.insert(line) && is_new
        });
        self.print_limited("warning", new);
        self.warnings = current;
    }

    /// Prints each finding after `kind`, which is "warning" or "note".
    fn print_limited<'b>(&self, kind: &str, findings: impl Iterator<Item = &'b Warning>) {
        let (title, mut count) = (&self.output.title, 0_usize);
        for finding in findings {
            count += usize::from(finding.at.is_none());
            if finding.at.is_some() || count <= WARNINGS_SHOWN_MAX {
                (self.note)(&format!("{kind}: {title}: {finding}"));
            }
        }
        if let more @ 1.. = count.saturating_sub(WARNINGS_SHOWN_MAX) {
            (self.note)(&format!("{kind}: {title}: and {more} more"));
        }
    }

    fn read_modified_times(&self) -> Vec<Option<SystemTime>> {
        let format = &self.output.format;
        let files = format.generated_files();
        // Include the baseline file, because another process changes it when it accepts a warning.
        let baseline = Baseline::path(&files);
        let paths = files
            .into_iter()
            .chain([baseline.as_path()])
            .chain(format.static_files())
            .chain(self.includes.iter().map(PathBuf::as_path));
        paths
            .map(|path| path.metadata().ok()?.modified().ok())
            .collect()
    }
}

/// Prints each line as an error, except for the indented output of a command.
pub(crate) fn note_error(title: &str, reason: &str, note: &dyn Fn(&str)) {
    for line in reason.lines() {
        if line.starts_with(' ') {
            note(line);
        } else {
            note(&format!("error: {title}: {line}"));
        }
    }
}
