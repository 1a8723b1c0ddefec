//! The context that every command receives (settings, API client and output), and pagination of lists.

use std::future::Future;

use api::requests::query::LIMIT_MAX;
use api::views::List;
use client::{Answer, Client, Error, Filter, Pager};
use ipam_types::name::Name;

use crate::args::{DryRun, Paging};
use crate::failure::CliError;
use crate::output::{self, Output, Row};
use crate::settings::Settings;

/// The settings, API client and output of a command.
#[derive(Debug)]
pub struct Context {
    /// The resolved flags, environment and configuration file.
    pub settings: Settings,
    /// The API client.
    pub client: Client,
    /// The output format.
    pub output: Output,
}

impl Context {
    /// Returns the tenant in which the command acts, or an error if none is set.
    pub fn tenant(&self) -> Result<&Name, CliError> {
        self.settings.tenant()
    }

    /// Returns the client to use for a write. With `--dry-run`, the client sends every write as a dry run.
    pub fn writer(&self, dry_run: DryRun) -> Client {
        if dry_run.dry_run {
            self.client.with_dry_run()
        } else {
            self.client.clone()
        }
    }

    /// Prints a created object, and notes on stderr whether it is new.
    pub fn created<T: Row>(
        &self,
        kind: &str,
        answer: &Answer<T>,
        dry_run: DryRun,
    ) -> Result<(), CliError> {
        let done = match (dry_run.dry_run, answer.is_new()) {
            (false, true) => "created",
            (false, false) => "unchanged: it was there already",
            (true, true) => "would be created (dry run)",
            (true, false) => "would be unchanged: it is there already (dry run)",
        };
        output::note(&format!("{kind} {} {done}", answer.body.name()));
        self.output.one(&answer.body)
    }

    /// Prints the result of a change.
    pub fn changed<T: Row>(
        &self,
        kind: &str,
        answer: &Answer<T>,
        done: &str,
        dry_run: DryRun,
    ) -> Result<(), CliError> {
        let name = answer.body.name();
        if dry_run.dry_run {
            output::note(&format!("{kind} {name} would be {done} (dry run)"));
        } else {
            output::note(&format!("{kind} {name} {done}"));
        }
        self.output.one(&answer.body)
    }

    /// Fetches the pages of a list, up to `--limit` items, and prints the items.
    pub async fn list<T: Row, F: Future<Output = Result<Answer<List<T>>, Error>>>(
        &self,
        filter: Filter,
        paging: &Paging,
        page: impl FnMut(Filter) -> F,
    ) -> Result<(), CliError> {
        let (items, revision) = collect(filter, paging.limit, page).await?;
        self.output.list(&items, revision)
    }

    /// Prints a list across all tenants.
    pub async fn list_all<T: Row, F: Future<Output = Result<Answer<List<T>>, Error>>>(
        &self,
        filter: Filter,
        paging: &Paging,
        page: impl FnMut(Filter) -> F,
    ) -> Result<(), CliError> {
        let (items, revision) = collect(filter, paging.limit, page).await?;
        self.output.list_all(&items, revision)
    }
}

/// Fetches the pages of a list. Returns up to `limit` items, and the revision of the last page.
pub async fn collect<T, F: Future<Output = Result<Answer<List<T>>, Error>>>(
    filter: Filter,
    limit: Option<u64>,
    mut page: impl FnMut(Filter) -> F,
) -> Result<(Vec<T>, Option<u64>), CliError> {
    let (mut items, mut revision) = (Vec::new(), None);
    let mut wanted = limit.unwrap_or(u64::MAX);
    let mut pager = Pager::new(filter.limit(wanted.min(LIMIT_MAX)));
    while let Some(list) = pager.next_or_restart(|it| page(it.clone())).await? {
        if pager.has_restarted() {
            (items, wanted) = (Vec::new(), limit.unwrap_or(u64::MAX));
        }
        wanted = wanted.saturating_sub(list.items.len() as u64);
        items.extend(list.items);
        revision = Some(list.revision);
        if wanted == 0 && !pager.is_done() {
            output::note(&format!("{} shown; there are more", items.len()));
            break;
        }
        pager.set_limit(wanted.min(LIMIT_MAX));
    }
    Ok((items, revision))
}
