//! `ipamctl reconcile`: compares a list of live owners with the allocations, and releases the blocks of owners that are missing.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use api::fields::Labels;
use api::plural::counted;
use api::requests::{HoldingRef, OwnerRelease, OwnersReconcile, ReconcileScope};
use api::views::{OwnerReleased, Reconciled, ReleasedHolding};
use ctl_core::clock;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::input::{list, text};
use ctl_core::output::{self, column, shown, table};
use ipam_types::name::{Name, Owner};
use serde::{Deserialize, Serialize};

use super::owner::print_release_result;
use super::restore::print_undo_hint;
use crate::args::ReconcileArguments;
use crate::confirm::confirm;

/// The maximum number of allocations that one release request lists. Even with the longest names, they fit the server's
/// body size limit.
const ALLOCATIONS_PER_REQUEST_MAX: usize = 1_000;

/// The report that `--report` writes and `--apply` reads. The API's response is accepted too.
#[derive(Debug, Serialize, Deserialize)]
struct ReconcileReport {
    /// The tenant that the report is for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tenant: Option<Name>,
    #[serde(flatten)]
    reconciled: Reconciled,
}

pub(super) async fn run_reconcile_command(
    context: &Context,
    asked: ReconcileArguments,
) -> Result<(), CliError> {
    match (&asked.live, &asked.apply) {
        (Some(live), _) => reconcile_with_live_owners(context, &asked, live).await,
        (None, Some(report)) => release_from_report(context, &asked, report).await,
        (None, None) => Err(CliError::Usage("--live or --apply is needed".to_owned())),
    }
}

/// Sends the list of live owners, so that the cluster releases the blocks of all other owners in the scope.
async fn reconcile_with_live_owners(
    context: &Context,
    asked: &ReconcileArguments,
    live: &Path,
) -> Result<(), CliError> {
    let tenant = context.tenant()?;
    let live = read_live_owners(asked, live)?;
    output::note(&match live.len() {
        0 => "the file has no entries".to_owned(),
        count => format!(
            "the file lists {count}: {}",
            format_first_few_entries(&live)
        ),
    });
    let scope = asked.prefix.clone().unwrap_or_else(|| {
        let labels = asked.labels.iter();
        let pairs: Vec<String> = labels
            .map(|(key, value)| format!("{key}={value}"))
            .collect();
        pairs.join(",")
    });
    let what = format!(
        "blocks in {scope} may be released, unless their owner is one of the {} in the file",
        live.len()
    );
    confirm(&what, &scope, asked.destroy.is_confirmed()).await?;
    let dry_run = asked.destroy.dry_run.dry_run;
    let (live, live_claims) = if asked.claims {
        (None, Some(live))
    } else {
        (Some(live), None)
    };
    let report = asked
        .report
        .as_deref()
        .map(ReconcileReportFile::open)
        .transpose()?;
    let epoch = asked.epoch.unwrap_or_else(|| {
        let epoch = clock::now_ms();
        output::note(&format!("epoch {epoch}"));
        epoch
    });
    let request = OwnersReconcile {
        scope: ReconcileScope {
            owner_prefix: asked.prefix.clone(),
            labels: (!asked.labels.is_empty())
                .then(|| Labels(asked.labels.iter().cloned().collect())),
        },
        live,
        live_claims,
        epoch,
        grace_seconds: Some(asked.grace),
        sightings: Some(asked.sightings.unwrap_or(if dry_run { 1 } else { 2 })),
        release_at_most: asked.release_at_most,
        as_of_revision: asked.as_of,
        dry_run: false,
    };
    if !dry_run {
        let trial = OwnersReconcile {
            sightings: Some(1),
            ..request.clone()
        };
        let client = context.client.with_dry_run();
        let trial = client.owners_reconcile(tenant, &trial);
        // Ignore an error of this dry run, because the real request below reports it.
        if let Ok(would_be) = trial.await {
            require_any_matching_owner(asked, &request, &would_be.body)?;
        }
    }
    let writer = context.writer(asked.destroy.dry_run);
    let found = writer.owners_reconcile(tenant, &request).await;
    let found = found.map_err(|error| {
        CliError::fenced(error, || {
            format!("add --epoch {epoch} to repeat exactly this run")
        })
    })?;
    let found = found.body;
    if dry_run {
        require_any_matching_owner(asked, &request, &found)?;
    }
    // Print what was released even if the report cannot be written.
    let written = match report {
        Some(file) if !found.repeated => file.write(&ReconcileReport {
            tenant: Some(tenant.clone()),
            reconciled: found.clone(),
        }),
        Some(file) => Err(file.repeated_epoch_error()),
        None => Ok(()),
    };
    let would = if dry_run {
        "would be released"
    } else {
        "released"
    };
    output::note(&format!(
        "{} {would}, {}, {} missing",
        found.released.len(),
        counted(found.suspects_total, "suspect"),
        found.missing.len()
    ));
    if !dry_run && !found.released.is_empty() {
        print_undo_hint(context, tenant, [found.revision]);
    }
    if found.repeated {
        output::note("this epoch was used before; 'ipamctl history' shows what it released");
    }
    context
        .output
        .document(&found, &format_released_blocks(&found), |wide| {
            format_reconcile_table(&found, wide)
        })?;
    written
}

/// Refuses a file if none of its owners holds a block while other owners in the scope do. The file probably spells the
/// names differently, such as `node/worker-1` for `worker-1`.
fn require_any_matching_owner(
    asked: &ReconcileArguments,
    request: &OwnersReconcile,
    found: &Reconciled,
) -> Result<(), CliError> {
    let listed = request.live.iter().chain(&request.live_claims).flatten();
    let missing: BTreeSet<&String> = found.missing.iter().collect();
    let is_known = listed.clone().any(|one| !missing.contains(one));
    let is_harmless = found.released.is_empty() && found.suspects_total == 0;
    match listed.clone().next() {
        Some(first) if !is_known && !is_harmless && !asked.none_live => {
            Err(CliError::File(format!(
                "no entry in the file holds a block, not even {first:?}, so everything in the scope would be released; add --none-live if you intend that"
            )))
        }
        _ => Ok(()),
    }
}

/// Releases exactly the allocations in a report.
async fn release_from_report(
    context: &Context,
    asked: &ReconcileArguments,
    path: &Path,
) -> Result<(), CliError> {
    let tenant = context.tenant()?;
    let report: ReconcileReport = serde_json::from_str(&text::whole(path)?)
        .map_err(|error| CliError::File(format!("{} is not a report: {error}", path.display())))?;
    if let Some(other) = report.tenant.filter(|other| other != tenant) {
        return Err(CliError::File(format!(
            "{} is a report of tenant {other}",
            path.display()
        )));
    }
    let holdings = report.reconciled.released;
    let what = format!("{} will be released", counted(holdings.len(), "holding"));
    confirm(&what, tenant.as_str(), asked.destroy.is_confirmed()).await?;
    let writer = context.writer(asked.destroy.dry_run);
    let mut sum = OwnerReleased {
        released: 0,
        remaining: 0,
        already_ended: 0,
        revision: report.reconciled.revision,
    };
    let mut revisions = Vec::new();
    for part in holdings.chunks(ALLOCATIONS_PER_REQUEST_MAX) {
        let request = OwnerRelease {
            holdings: Some(part.iter().map(to_allocation_ref).collect()),
            ..OwnerRelease::default()
        };
        let step = writer.owner_release(tenant, &request).await?.body;
        revisions.extend((step.released > 0).then_some(step.revision));
        sum = OwnerReleased {
            released: sum.released.saturating_add(step.released),
            already_ended: sum.already_ended.saturating_add(step.already_ended),
            ..step
        };
    }
    print_release_result(context, &sum)?;
    if !asked.destroy.dry_run.dry_run {
        print_undo_hint(context, tenant, revisions);
    }
    Ok(())
}

fn to_allocation_ref(one: &ReleasedHolding) -> HoldingRef {
    HoldingRef {
        tenant: one.pool.tenant.clone(),
        space: Some(one.space.to_string()),
        cidr: one.cidr.to_string(),
        generation: one.generation,
    }
}

/// Reads the live owners. An invalid or out-of-scope entry suggests a wrong or misread file, so the whole file is refused.
fn read_live_owners(asked: &ReconcileArguments, path: &Path) -> Result<Vec<String>, CliError> {
    let prefix = asked
        .prefix
        .as_deref()
        .map(|prefix| prefix.trim_end_matches('/'));
    let entries = list::read(path, |entry| {
        if asked.claims {
            return Name::new(entry)
                .map(drop)
                .map_err(|error| format!("is {error}"));
        }
        Owner::new(entry).map_err(|error| format!("is {error}"))?;
        let is_inside = |prefix: &str| {
            entry
                .strip_prefix(prefix)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        match prefix {
            Some(prefix) if !is_inside(prefix) => Err(format!(
                "is not under {prefix}: every entry must be in the scope"
            )),
            _ => Ok(()),
        }
    })?;
    // Refuse an empty file even in a dry run, because the dry run's report can be applied later without this check.
    if entries.is_empty() && !asked.none_live {
        return Err(CliError::File(format!(
            "{} has no entries, so everything in the scope would be released; add --none-live if you intend that",
            text::named(path)
        )));
    }
    Ok(entries)
}

/// The first few entries, so that the user can check how the file was read.
fn format_first_few_entries(entries: &[String]) -> String {
    let first: Vec<&str> = entries.iter().take(3).map(String::as_str).collect();
    let more = if entries.len() > first.len() {
        ", …"
    } else {
        ""
    };
    format!("{}{more}", first.join(", "))
}

/// The file of `--report`. It is opened before anything is released, and truncated only when there is a report to write.
struct ReconcileReportFile {
    path: PathBuf,
    file: File,
}

impl ReconcileReportFile {
    fn open(path: &Path) -> Result<Self, CliError> {
        let mut options = OpenOptions::new();
        let file = options.write(true).create(true).truncate(false).open(path);
        match file {
            Ok(file) => Ok(Self {
                path: path.to_owned(),
                file,
            }),
            Err(source) => Err(cannot_write_report_error(path, source)),
        }
    }

    fn write(mut self, report: &ReconcileReport) -> Result<(), CliError> {
        let mut text = serde_json::to_string_pretty(report)
            .map_err(|error| CliError::File(format!("cannot write JSON: {error}")))?;
        text.push('\n');
        // Truncate only a regular file, because a terminal or a pipe cannot be truncated.
        let emptied = match self.file.metadata() {
            Ok(about) if about.is_file() => self.file.set_len(0),
            _ => Ok(()),
        };
        emptied
            .and_then(|()| self.file.write_all(text.as_bytes()))
            .map_err(|source| cannot_write_report_error(&self.path, source))
    }

    /// Returns the error for a run that repeats an epoch. No report is written then, because the response does not list
    /// what was released.
    fn repeated_epoch_error(self) -> CliError {
        let path = self.path.display();
        CliError::Partial(format!(
            "{path} was not written: this epoch was used before, and a repeat does not list what was released"
        ))
    }
}

fn cannot_write_report_error(path: &Path, source: io::Error) -> CliError {
    CliError::Local {
        what: format!("cannot write {}", path.display()),
        source,
    }
}

/// The released blocks, one per line.
fn format_released_blocks(found: &Reconciled) -> String {
    let blocks = found.released.iter().map(|one| one.cidr.to_string());
    blocks.collect::<Vec<String>>().join("\n")
}

/// Formats a table of the released blocks, the suspect owners (not listed as live, but not released yet), and the
/// listed owners that hold no block.
fn format_reconcile_table(found: &Reconciled, wide: bool) -> String {
    let mut rows: Vec<Vec<String>> = Vec::new();
    for one in &found.released {
        rows.push(vec![
            "released".to_owned(),
            one.owner.clone().unwrap_or_default(),
            one.claim.to_string(),
            one.cidr.to_string(),
            one.generation.to_string(),
        ]);
    }
    for one in &found.suspects {
        let blocks = counted(one.blocks, "block");
        let blocks = format!("{blocks}, {}", counted(one.sightings, "sighting"));
        rows.push(vec![
            "suspect".to_owned(),
            one.owner.clone().unwrap_or_default(),
            shown(one.claim.as_ref()),
            blocks,
            String::new(),
        ]);
    }
    for one in &found.missing {
        rows.push(vec![
            "missing".to_owned(),
            one.clone(),
            String::new(),
            String::new(),
            String::new(),
        ]);
    }
    let columns = ["WHAT", "OWNER", "CLAIM", "BLOCK", "GENERATION"].map(column);
    if rows.is_empty() {
        return String::new();
    }
    table::render(&columns, &rows, wide, false)
}
