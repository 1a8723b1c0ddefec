//! `ipamctl export`: streams claims, allocations, pools or classes to stdout as CSV or JSON Lines.

use std::future::Future;
use std::io::{self, IsTerminal, Write};

use allocator::name::Name;
use api::plural::counted;
use api::requests::query::LIMIT_MAX;
use api::views::List;
use client::{Answer, Error, Filter};
use serde::Serialize;
use tokio::sync::mpsc::channel;
use tokio::task::spawn_blocking;

use super::columns::{ALLOCATIONS, CLAIMS, Column, POOLS, row, write_row};
use crate::args::{Export, ExportFormat, Exported, Format};
use crate::context::Context;
use crate::failure::Failure;
use crate::output;
use crate::progress::Progress;

/// Writes the list to stdout.
pub(crate) async fn run(context: &Context, export: &Export) -> Result<(), Failure> {
    let (client, tenant) = (&context.client, context.tenant()?);
    let pool = export.pool.as_ref().map(Name::to_string);
    let filter = export.narrow.filter([("pool", pool)]);
    let format = match (export.format, context.output.format()) {
        (Some(format), _) => format,
        (None, Format::Table) if export.what == Exported::Classes => ExportFormat::Json,
        (None, Format::Json) => ExportFormat::Json,
        (None, Format::Table) => ExportFormat::Csv,
        (None, Format::Wide | Format::Yaml | Format::Name) => {
            let reason = "an export is CSV or JSON: --format csv, --format json or -o json";
            return Err(Failure::Usage(reason.to_owned()));
        }
    };
    match export.what {
        Exported::Claims => {
            let page = |filter: Filter| async move { client.claim_list(tenant, &filter).await };
            pages(format, "Claim", CLAIMS, filter, page).await
        }
        Exported::Allocations => {
            let page =
                |filter: Filter| async move { client.allocation_list(tenant, &filter).await };
            pages(format, "Allocation", ALLOCATIONS, filter, page).await
        }
        Exported::Pools => {
            let page = |filter: Filter| async move { client.pool_list(tenant, &filter).await };
            pages(format, "Pool", POOLS, filter, page).await
        }
        Exported::Classes if format == ExportFormat::Csv => Err(Failure::Usage(
            "classes are exported only as JSON".to_owned(),
        )),
        Exported::Classes => {
            let page = |filter: Filter| async move { client.class_list(tenant, &filter).await };
            pages(format, "Class", &[], filter, page).await
        }
    }
}

async fn pages<
    T: Serialize + Send + 'static,
    F: Future<Output = Result<Answer<List<T>>, Error>>,
>(
    format: ExportFormat,
    kind: &'static str,
    columns: &'static [Column],
    filter: Filter,
    mut page: impl FnMut(Filter) -> F,
) -> Result<(), Failure> {
    // Rows that scroll past are progress enough.
    let progress = if io::stdout().is_terminal() {
        Progress::none()
    } else {
        Progress::of_unknown_length()
    };
    // A thread writes one page while the next is asked for.
    let (to, mut pages) = channel::<Vec<T>>(1);
    let writer = spawn_blocking(move || {
        let mut text = String::new();
        if format == ExportFormat::Csv {
            text = row(columns.iter().map(|(title, _)| title));
        }
        while let Some(items) = pages.blocking_recv() {
            for item in items {
                let mut document = serde_json::to_value(item).map_err(io::Error::other)?;
                if format == ExportFormat::Csv {
                    write_row(&mut text, columns, &document);
                } else {
                    document["kind"] = kind.into();
                    text += &serde_json::to_string(&document).map_err(io::Error::other)?;
                    text.push('\n');
                }
            }
            let mut stdout = io::stdout().lock();
            stdout.write_all(text.as_bytes())?;
            stdout.flush()?;
            text.clear();
        }
        io::Result::Ok(())
    });
    let (mut filter, mut rows) = (filter.limit(LIMIT_MAX), 0);
    let read = loop {
        let answer = match page(filter.clone()).await {
            Ok(answer) => answer.body,
            Err(error) => break Err(error),
        };
        rows += answer.items.len();
        let is_wanted = to.send(answer.items).await.is_ok();
        progress.tell(counted(rows, "row"));
        match answer.next_page_token {
            Some(token) if is_wanted => filter = filter.page_token(token),
            _ => break Ok(()),
        }
    };
    drop(to);
    let written = writer.await.unwrap_or_else(|error| Err(error.into()));
    progress.end();
    match written {
        Ok(()) => read?,
        // The reader closed the pipe.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
        Err(source) => {
            let what = "cannot write to stdout".to_owned();
            return Err(Failure::Local { what, source });
        }
    }
    output::note(&counted(rows, "row"));
    Ok(())
}
