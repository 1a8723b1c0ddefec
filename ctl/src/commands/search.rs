//! `ipamctl search`: finds pools and claims by name, owner, description, label or address.

use client::Filter;
use ctl_core::args::Paging;
use ctl_core::context::{Context, collect};
use ctl_core::failure::CliError;

use super::history::print_history_list;

pub(super) async fn run_search_command(
    context: &Context,
    (words, history): (&[String], bool),
    all_tenants: bool,
    paging: &Paging,
) -> Result<(), CliError> {
    let words = words.join(" ");
    let (client, words) = (&context.client, words.as_str());
    let tenant = (!all_tenants).then(|| context.tenant()).transpose()?;
    let print = |hits: Vec<_>, revision| match tenant {
        Some(_) => context.output.list(&hits, revision),
        None => context.output.list_all(&hits, revision),
    };
    if history {
        let page = |filter| async move { client.history_search(tenant, words, &filter).await };
        return print_history_list(context, Filter::new(), paging, page, |hits| {
            print(hits, None)
        })
        .await;
    }
    let page = |filter| async move { client.object_search(tenant, words, &filter).await };
    let (hits, revision) = collect(Filter::new(), paging.limit, page).await?;
    print(hits, revision)
}
