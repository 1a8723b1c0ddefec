//! Publishes one output: drafts and reviews its files, installs them, verifies the result, and reports each problem once.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use api::plural::counted;
use ipam_types::prefix::Address;
use tokio::time::{Instant, sleep};

use crate::candidate::CandidateFile;
use crate::command::HookError;
use crate::config::OutputConfig;
use crate::draft::{DraftRequest, FileDraft, OutputDraft, generated_record_keys};
use crate::drift::{Baseline, Effect, review};
use crate::error::PublishError;
use crate::hold::Holds;
use crate::install;
use crate::inventory::{AddressUse, Inventory};
use crate::isolate::find_refused_subnets;
use crate::removals::RemovalGuard;
use crate::render::{changed_subnets, render_output};
use crate::warning::Warnings;

/// The most new warnings that are printed at once. Those about static entries do not count.
const WARNINGS_SHOWN_MAX: usize = 50;
/// How long a server may take to load new files.
const LOAD_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for a repeated attempt, which must not hold up the other outputs.
const REPEATED_LOAD_TIMEOUT: Duration = Duration::from_secs(1);
const LOAD_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The operator's decisions for one run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    /// Remove anything, and replace files that something else wrote.
    pub is_forced: bool,
    /// Keep the files of an output that has a warning, and fail.
    pub is_strict: bool,
    /// The warnings that contain one of these texts are intended, and are not repeated.
    pub accept: Vec<String>,
}

pub(crate) struct Publisher<'a> {
    output: &'a OutputConfig,
    config: &'a Path,
    policy: &'a Policy,
    /// Prints a line.
    note: &'a dyn Fn(&str),
    removals: RemovalGuard,
    /// The files that its static files include.
    includes: Vec<PathBuf>,
    /// Who had the addresses in its static files at the last attempt.
    static_addresses: BTreeMap<Address, AddressUse>,
    /// The modification times of the files that it read at the last attempt.
    modified_times: Vec<Option<SystemTime>>,
    warnings: BTreeSet<String>,
    /// The warnings that the policy has accepted.
    pub(crate) accepted: Vec<String>,
    /// Why the last attempt failed.
    error: Option<PublishError>,
}

/// The indexes of the files that the server must load, and how long that may take.
type DueFiles = (Vec<usize>, Duration);

impl<'a> Publisher<'a> {
    pub(crate) fn new(
        output: &'a OutputConfig,
        config: &'a Path,
        policy: &'a Policy,
        note: &'a dyn Fn(&str),
    ) -> Self {
        Self {
            output,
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
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.error.is_some()
    }

    /// Whether to publish although the pools and hosts are unchanged.
    pub(crate) fn needs_republish(&self, inventory: &Inventory) -> bool {
        let addresses = self.static_addresses.keys().copied().collect();
        self.has_failed()
            || self.modified_times != self.read_modified_times()
            || self.static_addresses != inventory.address_uses(&self.output.space, &addresses)
    }

    /// Brings the files up to date, or prints why it cannot.
    pub(crate) async fn publish(&mut self, inventory: &Inventory) {
        // Taken first, so that an edit during the attempt is noticed. Its own writes cost one more comparison.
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
        self.error = error;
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
        let mut review = review(
            request.baseline,
            &draft.effects,
            found,
            &self.policy.accept,
            inventory,
        );
        *warnings = review.warnings;
        if self.policy.is_strict && !warnings.0.is_empty() {
            return Err(PublishError::Warnings(warnings.0.len()));
        }

        let mut due = self.install(&draft, warnings).await;
        if let Err(PublishError::Check(HookError::Failed { .. })) = due
            && let Some(refused) =
                find_refused_subnets(output, &request, &changed_subnets(output, &draft)).await?
        {
            request.refused = refused;
            draft = render_output(output, &request, &mut Warnings::default())?;
            due = self.install(&draft, warnings).await;
        }
        let (due, timeout) = due?;
        if let Some(earlier) = request.baseline.filter(|_| !draft.holds.is_empty()) {
            review.baseline.keep(earlier);
        }
        if review.baseline != baseline.unwrap_or_default() {
            review.baseline.write(&baseline_path, draft.files[0].file)?;
        }
        for warning in review.accepted {
            (self.note)(&format!("accepted: {}: {warning}", output.title));
            self.accepted.push(warning.to_string());
        }

        install::reload_replaced_files(&draft.files, output).await?;
        let deadline = Instant::now() + timeout;
        for index in due {
            self.wait_until_served(&draft.files[index], deadline)
                .await?;
        }
        if draft.holds.is_empty() {
            Ok(())
        } else {
            Err(PublishError::Held(draft.holds))
        }
    }

    /// Replaces the changed files, if all of them pass the check.
    async fn install(
        &mut self,
        draft: &OutputDraft<'_>,
        warnings: &mut Warnings,
    ) -> Result<DueFiles, PublishError> {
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
        warnings.extend(
            install::check_files(&changes, &output.check)
                .await
                .map_err(PublishError::Check)?,
        );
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
        Ok((
            due,
            if is_repeated {
                REPEATED_LOAD_TIMEOUT
            } else {
                LOAD_TIMEOUT
            },
        ))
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

    /// Notes what `needs_republish` must look at. A claim without labels is no host, but a static entry can have its address.
    fn watch_inputs(&mut self, draft: &OutputDraft<'_>, inventory: &Inventory) {
        let addresses = draft.effects.iter().filter_map(|it| match it.effect {
            Effect::Address { address, .. } => Some(address),
            _ => None,
        });
        self.static_addresses = inventory.address_uses(&self.output.space, &addresses.collect());
        self.includes.clone_from(&draft.includes);
    }

    fn print_new_warnings(&mut self, warnings: &Warnings) {
        let (title, earlier) = (&self.output.title, std::mem::take(&mut self.warnings));
        let mut count = 0_usize;
        for warning in &warnings.0 {
            let line = format!("warning: {title}: {warning}");
            if self.warnings.insert(line.clone()) && !earlier.contains(&line) {
                count += usize::from(warning.at.is_none());
                if warning.at.is_some() || count <= WARNINGS_SHOWN_MAX {
                    (self.note)(&line);
                }
            }
        }
        if let more @ 1.. = count.saturating_sub(WARNINGS_SHOWN_MAX) {
            (self.note)(&format!("warning: {title}: and {more} more"));
        }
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
