//! The state of a running import, and the recording of each row's result.

use std::collections::BTreeSet;

use api::Problem;
use api::plural::counted;
use api::problem::Code;
use api::requests::{Batch, ClaimCreate};
use api::views::Claim;
use client::Client;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::progress::Progress;
use ipam_types::name::Name;
use ipam_types::view::Purpose;
use tokio::task::JoinSet;

use super::draining::DrainingPools;
use super::report::{ImportReport, RowOutcome};
use crate::args::Import;
use crate::inventory::loader::Loader;
use crate::inventory::support::ExportSupport;
use crate::plan::import::Planner;
use crate::plan::options::PlanOptions;
use crate::plan::step::{ImportStep, RowRef};
use crate::plan::vlans::VlanPlan;

/// Maximum number of rows that a dry run describes individually.
const DRY_RUN_ROWS_SHOWN_MAX: u64 = 1_000;
/// The maximum number of notes that are printed.
const NOTES_MAX: u64 = 100;

/// Claims that wait to be sent.
#[derive(Debug, Default)]
pub(super) struct PendingBatch {
    pub(super) locations: Vec<RowRef>,
    pub(super) claims: Vec<ClaimCreate>,
    pub(super) bytes: usize,
}

/// A batch that was sent: its rows, the request, and the node's response.
pub(super) type CompletedBatch = (
    Vec<RowRef>,
    Batch,
    Result<Vec<api::views::BatchResult>, client::Error>,
);

pub(crate) struct ImportRun<'a> {
    pub(super) context: &'a Context,
    pub(super) tenant: &'a Name,
    pub(super) import: &'a Import,
    pub(super) client: Client,
    pub(super) report: ImportReport,
    pub(super) options: &'a PlanOptions,
    pub(super) progress: &'a Progress,
    pub(crate) loader: Loader<'a>,
    pub(super) support: ExportSupport<'a>,
    pub(super) planner: Planner<'a>,
    /// The VLANs of the tenant's pools. `None` until a row states a VLAN, because building the plan reads all pools.
    pub(super) vlans: Option<VlanPlan>,
    /// Pools that exist only in a dry run, so the node cannot be asked about them.
    pub(super) dry_run_pools: BTreeSet<String>,
    /// Classes that exist only in a dry run.
    pub(super) dry_run_classes: BTreeSet<String>,
    pub(super) draining: DrainingPools<'a>,
    /// The refused rows whose blocks may be free. The import reserves those blocks when it ends.
    pub(super) refused: Vec<RowRef>,
    /// The reservations that earlier runs made for refused rows. `None` until they are first needed.
    pub(super) earlier_reservations: Option<Vec<Claim>>,
    pub(super) batch: PendingBatch,
    pub(super) sent: JoinSet<CompletedBatch>,
    /// The number of rows that a dry run has described.
    dry_run_rows_shown: u64,
    notes: u64,
}

impl<'a> ImportRun<'a> {
    pub(crate) fn new(
        context: &'a Context,
        import: &'a Import,
        options: &'a PlanOptions,
        loader: Loader<'a>,
        progress: &'a Progress,
    ) -> Result<Self, CliError> {
        Ok(Self {
            context,
            tenant: context.tenant()?,
            import,
            client: context.writer(import.dry_run),
            report: ImportReport::new(import.report.as_deref())?,
            options,
            progress,
            loader,
            support: ExportSupport::new(&context.client, &options.tenant, progress),
            planner: Planner::new(options),
            vlans: None,
            dry_run_pools: BTreeSet::new(),
            dry_run_classes: BTreeSet::new(),
            draining: DrainingPools::new(&context.client, &options.tenant),
            refused: Vec::new(),
            earlier_reservations: None,
            batch: PendingBatch::default(),
            sent: JoinSet::new(),
            dry_run_rows_shown: 0,
            notes: 0,
        })
    }

    /// Records the result of a step that needs no request to the cluster.
    pub(super) fn record_local_step(&mut self, step: ImportStep) -> Result<(), CliError> {
        match step {
            ImportStep::Exists(location) | ImportStep::PoolExists(location, _) => {
                self.report.record_outcome(&location, RowOutcome::Unchanged);
            }
            ImportStep::Skipped {
                location,
                reason,
                detail,
            } if !location.origin.is_implied => {
                self.print_dry_run_row(&location, &format!("skipped: {reason}"));
                self.report
                    .record_skipped(&location, &reason, detail.as_deref(), self.progress)?;
            }
            ImportStep::Refused {
                location,
                code,
                detail,
                exit_code,
            } => {
                self.report
                    .record_refused(&location, &code, &detail, exit_code, self.progress)?;
                self.refused.push(location);
            }
            ImportStep::SkippedAddress(location, reason) => {
                self.report
                    .write_report_line(&location, "skipped", "address", reason.text())?;
            }
            ImportStep::Note(text) => self.print_note(&text),
            ImportStep::Skipped { .. }
            | ImportStep::Class { .. }
            | ImportStep::Pool { .. }
            | ImportStep::Claim { .. } => {}
        }
        Ok(())
    }

    pub(super) fn print_note(&mut self, text: &str) {
        self.notes += 1;
        if self.notes <= NOTES_MAX {
            self.progress.note(text);
        } else if self.notes == NOTES_MAX + 1 {
            self.progress.note("further notes are not shown");
        }
    }

    pub(super) fn print_summary(&self) {
        let (pools, reservations) = (&self.report.implied_pools, self.report.implied_reservations);
        let verb = if self.import.dry_run.dry_run {
            "would be created"
        } else {
            "created"
        };
        if !pools.is_empty() {
            let (count, blocks) = (counted(pools.len(), "pool"), pools.join(", "));
            self.progress.note(&format!(
                "{count} {verb} for subnets that have no rows of their own: {blocks}"
            ));
        }
        if reservations > 0 {
            let count = counted(reservations, "reservation");
            self.progress.note(&format!(
                "{count} {verb} for addresses that have no rows of their own"
            ));
        }
        for line in self.report.reason_lines() {
            self.progress.note(&line);
        }
    }

    /// Describes a row's result in a dry run.
    pub(super) fn print_dry_run_row(&mut self, location: &RowRef, what: &str) {
        if !self.import.dry_run.dry_run {
            return;
        }
        self.dry_run_rows_shown += 1;
        if self.dry_run_rows_shown <= DRY_RUN_ROWS_SHOWN_MAX {
            let text = format!("{}: {what}", location.at());
            self.progress.note(&text);
        } else if self.dry_run_rows_shown == DRY_RUN_ROWS_SHOWN_MAX + 1 {
            self.progress.note("further rows are only counted");
        }
    }

    pub(super) fn record_different(&mut self, row: &RowRef, fields: &str) -> Result<(), CliError> {
        self.report.record_different(row, fields, self.progress)
    }

    pub(super) fn record_created_claim(&mut self, location: &RowRef) {
        self.report.record_outcome(location, RowOutcome::Created);
        self.report.implied_reservations += u64::from(location.origin.is_implied);
        if self.import.dry_run.dry_run {
            let RowRef { name, cidr, .. } = location;
            self.print_dry_run_row(location, &format!("{cidr} would be claim {name}"));
        }
    }

    pub(super) fn record_refused_row(
        &mut self,
        location: &RowRef,
        problem: &Problem,
    ) -> Result<(), CliError> {
        if let Some(reason) = location.reason_to_skip(problem) {
            return self.record_local_step(ImportStep::skipped(location.clone(), reason));
        }
        self.record_local_step(ImportStep::refused(location.clone(), problem))?;
        let is_pool_there = problem.known_code() == Some(Code::AlreadyExists);
        let is_covered = is_row_block_already_held(location, problem);
        // A refused row needs no reservation if its pool exists or its block is held. The exception is an exported row:
        // the rows of an export never collide, so the row or the holder may belong in another space.
        let is_suspect = is_covered && location.origin.generation.is_some();
        if (is_pool_there || is_covered) && !is_suspect {
            self.refused.pop();
        }
        Ok(())
    }
}

/// Whether a claim or a reservation has the whole block of a row.
pub(super) fn is_row_block_already_held(location: &RowRef, problem: &Problem) -> bool {
    let held = location.covering_holder(problem);
    held.is_some_and(|held| held.purpose != Purpose::Child || held.child.is_none())
}
