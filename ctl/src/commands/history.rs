//! `ipamctl history`: lists past and current allocations from the cluster's event history.

use std::cell::Cell;

use allocator::name::Name;
use api::scalar::Time;
use api::views::{HistoryPage, Holding, List, ListOf};
use client::{Answer, Error, Filter};

use crate::args::{Format, History, Paging, filter};
use crate::context::{Context, collect};
use crate::failure::Failure;
use crate::output::{self, Column, Row, columns, shown};

/// Lists allocations with their start and end times.
pub(super) async fn run(context: &Context, command: History) -> Result<(), Failure> {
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
    list(context, filter, &command.paging, page).await
}

/// Prints a list from the history, and how far back the history reaches.
pub(super) async fn list<T: Row, F>(
    context: &Context,
    filter: Filter,
    paging: &Paging,
    page: impl Fn(Filter) -> F,
) -> Result<(), Failure>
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
    context.output.list(&items, revision)?;
    note_reach(history_since);
    Ok(())
}

/// Says how far back the cluster's history reaches. Nodes of 0.2.0 do not report it.
pub(super) fn note_reach(since: Option<Time>) {
    if let Some(since) = since {
        output::note(&format!("the history reaches back to {since}"));
    }
}

impl Row for Holding {
    const COLUMNS: &'static [Column] = columns!(
        "BLOCK" "POOL" "HOLDER" "FROM" "TO" "REASON" "OWNER"
        ; wide "TENANT" "SPACE" "GENERATION" "REVISIONS"
    );

    fn name(&self) -> String {
        self.cidr.to_string()
    }

    fn cells(&self, _now_ms: u64) -> Vec<String> {
        let number = |revision: Option<u64>| {
            revision.map_or_else(|| "?".to_owned(), |revision| revision.to_string())
        };
        let ended = self
            .to_revision
            .map(|to| to.to_string())
            .unwrap_or_default();
        vec![
            self.cidr.to_string(),
            self.pool.to_string(),
            shown(self.holder_name()),
            self.from.to_string(),
            shown(self.to),
            self.replaced_by
                .map_or_else(|| shown(self.reason), |change| change.to_string()),
            shown(self.owner.as_ref()),
            shown(self.tenant.as_ref()),
            self.space.to_string(),
            self.generation.to_string(),
            format!("{}-{ended}", number(self.from_revision)),
        ]
    }
}
