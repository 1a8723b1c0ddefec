//! `ipamctl history`: lists past and current allocations from the cluster's event history.

use std::cell::Cell;

use api::scalar::Time;
use api::views::{HistoryGap, HistoryPage, List, ListOf};
use client::{Answer, Error, Filter};
use ctl_core::args::{Format, Paging, filter};
use ctl_core::context::{Context, collect};
use ctl_core::failure::CliError;
use ctl_core::output;
use ipam_types::name::Name;
use serde::Serialize;

use crate::args::HistoryArguments;

/// Lists allocations with their start and end times.
pub(super) async fn run_history_command(
    context: &Context,
    command: HistoryArguments,
) -> Result<(), CliError> {
    let tenant = if command.all_tenants {
        None
    } else {
        Some(context.tenant()?)
    };
    let name = |name: &Option<Name>| name.as_ref().map(Name::to_string);
    let filter = filter([
        ("cidr", command.cidr.map(|cidr| cidr.to_string())),
        ("space", name(&command.space)),
        ("claim", name(&command.claim)),
        ("pool", name(&command.pool)),
        ("owner", command.owner),
    ]);
    let page = |filter: Filter| async move { context.client.history_page(tenant, &filter).await };
    print_history_list(context, filter, &command.paging, page, |items| {
        context.output.list(&items, None)
    })
    .await
}

/// Prints a list from the history, how far back the history reaches, and its gaps.
pub(super) async fn print_history_list<T: Serialize, F>(
    context: &Context,
    filter: Filter,
    paging: &Paging,
    page: impl Fn(Filter) -> F,
    print_table: impl FnOnce(Vec<T>) -> Result<(), CliError>,
) -> Result<(), CliError>
where
    F: Future<Output = Result<Answer<HistoryPage<List<T>>>, Error>>,
{
    let (since, gaps) = (Cell::new(None), Cell::new(Vec::new()));
    let items_of = |filter| async {
        let answer = page(filter).await?;
        since.set(since.get().max(answer.body.history_since));
        gaps.set(answer.body.history_gaps);
        Ok(Answer {
            status: answer.status,
            revision: answer.revision,
            body: answer.body.list,
        })
    };
    let (items, revision) = collect(filter, paging.limit, items_of).await?;
    let (history_since, history_gaps) = (since.get(), gaps.take());
    if matches!(context.output.format(), Format::Json | Format::Yaml) {
        let list = ListOf {
            items,
            next_page_token: None,
            revision: revision.unwrap_or(0),
        };
        let page = HistoryPage {
            list,
            history_since,
            history_gaps,
        };
        return context.output.document(&page, "", |_| String::new());
    }
    print_table(items)?;
    print_history_start(history_since);
    for HistoryGap { from, to } in history_gaps {
        output::note(&format!(
            "warning: changes from {from} to {to} are unknown, because the cluster was restored from a backup"
        ));
    }
    Ok(())
}

/// Prints how far back the cluster's history reaches.
pub(super) fn print_history_start(since: Option<Time>) {
    if let Some(since) = since {
        output::note(&format!("the history reaches back to {since}"));
    }
}
