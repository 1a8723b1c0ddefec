//! `ipamctl history`: lists past and current allocations from the cluster's event history.

use std::cell::Cell;

use allocator::name::Name;
use api::scalar::Time;
use api::views::{HistoryPage, List, ListOf};
use client::{Answer, Error, Filter};
use ctl_core::args::{Format, Paging, filter};
use ctl_core::context::{Context, collect};
use ctl_core::failure::CliError;
use ctl_core::output::{self, Row};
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
    print_history_list(context, filter, &command.paging, page, |items| items).await
}

/// Prints a list from the history, and how far back the history reaches.
pub(super) async fn print_history_list<T: Serialize, R: Row, F>(
    context: &Context,
    filter: Filter,
    paging: &Paging,
    page: impl Fn(Filter) -> F,
    rows: fn(Vec<T>) -> Vec<R>,
) -> Result<(), CliError>
where
    F: Future<Output = Result<Answer<HistoryPage<List<T>>>, Error>>,
{
    let since = Cell::new(None);
    let items_of = |filter| async {
        let answer = page(filter).await?;
        since.set(since.get().max(answer.body.history_since));
        Ok(Answer {
            status: answer.status,
            revision: answer.revision,
            body: answer.body.list,
        })
    };
    let (items, revision) = collect(filter, paging.limit, items_of).await?;
    let history_since = since.get();
    if matches!(context.output.format(), Format::Json | Format::Yaml) {
        let list = ListOf {
            items,
            next_page_token: None,
            revision: revision.unwrap_or(0),
        };
        let page = HistoryPage {
            list,
            history_since,
        };
        return context.output.document(&page, "", |_| String::new());
    }
    context.output.list(&rows(items), revision)?;
    print_history_start(history_since);
    Ok(())
}

/// Says how far back the cluster's history reaches. Nodes of 0.2.0 do not report it.
pub(super) fn print_history_start(since: Option<Time>) {
    if let Some(since) = since {
        output::note(&format!("the history reaches back to {since}"));
    }
}
