//! `ipamctl export`: streams claims, allocations, pools or classes to stdout as CSV or JSON Lines.

use std::io::{self, IsTerminal, Write};

use api::plural::counted;
use api::scalar::Time;
use api::views::{List, Pool};
use client::{Error, Filter, Pager};
use ctl_core::args::Format;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::progress::Progress;
use ctl_core::{clock, output};
use ipam_types::name::Name;
use serde::Serialize;
use serde_json::Value;
use tokio::sync::mpsc::{Sender, channel};
use tokio::task::spawn_blocking;

use super::export_claims::ClaimExport;
use super::export_lists::{SentRows, list_all, list_whole_plan};
use crate::args::{Export, ExportFormat, Exported};
use crate::facts::origin::ExportStamp;
use crate::text::columns::{
    ALLOCATION_COLUMNS, CLAIM_COLUMNS, CsvColumn, EXPORT_STAMP, EXPORTED_FROM, POOL_COLUMNS,
    append_csv_row, format_csv_row,
};

/// The rows of one page, which the writer's thread serializes.
type ExportPage = (
    ExportStamp,
    Box<dyn Iterator<Item = serde_json::Result<Value>> + Send>,
);

/// Writes the list to stdout.
pub async fn run(context: &Context, export: &Export) -> Result<(), CliError> {
    let format = match (export.format, context.output.format()) {
        (Some(format), _) => format,
        (None, Format::Table) if export.what == Exported::Classes => ExportFormat::Json,
        (None, Format::Json) => ExportFormat::Json,
        (None, Format::Table) => ExportFormat::Csv,
        (None, Format::Wide | Format::Yaml | Format::Name) => {
            let reason = "an export is CSV or JSON: --format csv, --format json or -o json";
            return Err(CliError::Usage(reason.to_owned()));
        }
    };
    let (kind, columns) = match export.what {
        Exported::Claims => ("Claim", CLAIM_COLUMNS),
        Exported::Allocations => ("Allocation", ALLOCATION_COLUMNS),
        Exported::Pools => ("Pool", POOL_COLUMNS),
        Exported::Classes if format == ExportFormat::Csv => {
            return Err(CliError::Usage(
                "classes are exported only as JSON".to_owned(),
            ));
        }
        Exported::Classes => ("Class", &[][..]),
    };
    // Only rows that a recovery reads get their tenant and a stamp. Classes hold no addresses, so a recovery does not
    // read them.
    let origin = (export.what != Exported::Classes).then_some(context.tenant()?.clone());
    let time = Time(clock::now_ms());
    let cluster = match context.client.tenant_recovery_show(context.tenant()?).await {
        Ok(answer) => answer.body.cluster_id,
        // A role that is limited to pools cannot read the cluster's ID.
        Err(Error::Refused(problem)) if problem.status == 403 => None,
        Err(error) => return Err(error.into()),
    };
    // Show no spinner if stdout is a terminal, where the rows that scroll past show the progress.
    let progress = if io::stdout().is_terminal() {
        Progress::none()
    } else {
        Progress::spinner()
    };
    // A thread writes one page while the next is requested.
    let (to, mut pages) = channel::<ExportPage>(1);
    let writer = spawn_blocking(move || {
        write_export_pages(format, kind, columns, origin.as_ref(), || {
            pages.blocking_recv()
        })
    });
    let mut sink = ExportPageSender {
        to,
        progress: &progress,
        rows: 0,
        stamp: ExportStamp {
            cluster,
            revision: u64::MAX,
            time,
            filtered: export.pool.is_some() || export.narrow.filter([]) != Filter::new(),
        },
    };
    let read = sink.export_all(context, export).await;
    let rows = sink.rows;
    drop(sink);
    let written = writer.await.unwrap_or_else(|error| Err(error.into()));
    progress.end();
    match written {
        Ok(()) => read?,
        // The reader closed the pipe, as `head` does. That is not an error.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
        Err(source) => {
            let what = "cannot write to stdout".to_owned();
            return Err(CliError::Local { what, source });
        }
    }
    output::note(&counted(rows, "row"));
    Ok(())
}

/// Passes pages to the writer.
struct ExportPageSender<'a> {
    to: Sender<ExportPage>,
    progress: &'a Progress,
    rows: usize,
    /// The stamp for the exported rows. Its revision is the lowest of the pages so far.
    stamp: ExportStamp,
}

impl ExportPageSender<'_> {
    async fn export_all(&mut self, context: &Context, export: &Export) -> Result<(), CliError> {
        self.export_rows(context, export).await?;
        if let Some(name) = &export.pool {
            match context.client.pool_show(context.tenant()?, name).await {
                Ok(pool) if export.what == Exported::Claims && pool.body.status.children > 0 => {
                    self.progress.note(&descendants_hint(&pool.body));
                }
                // Report an unknown pool here, because the list request treats it as a filter that matches nothing.
                Err(error) if self.rows == 0 => return Err(error.into()),
                _ => {}
            }
        }
        // Send an empty page, so that an export without rows still gets its header row.
        self.send(Vec::<Value>::new()).await;
        Ok(())
    }

    async fn export_rows(&mut self, context: &Context, export: &Export) -> Result<(), CliError> {
        let (client, tenant) = (&context.client, context.tenant()?);
        let by_pool = [("pool", export.pool.as_ref().map(Name::to_string))];
        let filter = export.narrow.filter(by_pool);
        match export.what {
            Exported::Allocations => {
                let (mut pager, mut sent) = (Pager::new(filter), SentRows::default());
                while !self.to.is_closed()
                    && let Some(mut page) = pager
                        .next_or_restart(|it| client.allocation_list(tenant, it))
                        .await?
                {
                    sent.begin_pass_if(pager.has_restarted());
                    page.items.retain(|it| sent.add_allocation(it));
                    self.send_page(page).await;
                }
            }
            Exported::Pools => {
                self.send_page(list_whole_plan(client, tenant, filter).await?)
                    .await;
            }
            Exported::Classes => {
                let list = |filter| async move { client.class_list(tenant, &filter).await };
                self.send_page(list_all(filter, list).await?).await;
            }
            Exported::Claims => {
                let mut claims = ClaimExport::new(client, tenant, export, filter);
                while !self.to.is_closed()
                    && let Some(page) = claims.next_page().await?
                {
                    self.send_page(page).await;
                }
                let reservations = claims.into_reservations();
                if !reservations.is_empty() {
                    self.send(reservations).await;
                }
            }
        }
        Ok(())
    }

    async fn send_page<T: Serialize + Send + 'static>(&mut self, page: List<T>) {
        self.stamp.revision = self.stamp.revision.min(page.revision);
        if !page.items.is_empty() {
            self.send(page.items).await;
        }
    }

    async fn send<T: Serialize + Send + 'static>(&mut self, items: Vec<T>) {
        self.rows += items.len();

        // Ignore a failed send: it means that the writer has ended, and the writer reports why.
        self.to
            .send((
                self.stamp,
                Box::new(items.into_iter().map(serde_json::to_value)),
            ))
            .await
            .ok();
        self.progress.set_status(counted(self.rows, "row"));
    }
}

fn descendants_hint(pool: &Pool) -> String {
    let (name, space) = (&pool.name, &pool.status.space);
    let command = |cidr| format!("'ipamctl export claims --space {space} --within {cidr}'");
    let commands: Vec<String> = pool.allocated_cidrs().map(command).collect();
    format!(
        "hint: pool {name} has {}; to include the claims below it, run {}",
        counted(pool.status.children, "child pool"),
        commands.join(" and ")
    )
}

fn write_export_pages(
    format: ExportFormat,
    kind: &str,
    columns: &[CsvColumn],
    origin: Option<&Name>,
    mut next: impl FnMut() -> Option<ExportPage>,
) -> io::Result<()> {
    let mut text = String::new();
    if format == ExportFormat::Csv {
        text = format_csv_row(columns.iter().map(|(title, _)| title));
    }
    while let Some((stamp, page)) = next() {
        let stamp = serde_json::to_value(stamp)?;
        for document in page {
            let mut document = document?;
            if let Some(tenant) = origin {
                document["status"][EXPORTED_FROM] = tenant.as_str().into();
                document["status"][EXPORT_STAMP] = stamp.clone();
            }
            if format == ExportFormat::Csv {
                append_csv_row(&mut text, columns, &document);
            } else {
                document["kind"] = kind.into();
                text += &serde_json::to_string(&document)?;
                text.push('\n');
            }
        }
        let mut stdout = io::stdout().lock();
        stdout.write_all(text.as_bytes())?;
        stdout.flush()?;
        text.clear();
    }
    Ok(())
}
