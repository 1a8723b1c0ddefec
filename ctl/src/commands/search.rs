//! `ipamctl search`: finds pools and claims by name, owner, description, label or address.

use client::Filter;
use ctl_core::args::{Paging, filter};
use ctl_core::context::Context;
use ctl_core::failure::CliError;

pub(super) async fn run_search_command(
    context: &Context,
    (words, history): (&[String], bool),
    all_tenants: bool,
    paging: &Paging,
) -> Result<(), CliError> {
    let words = words.join(" ");
    let (client, words) = (&context.client, words.as_str());
    let filter = filter([("history", history.then(|| "true".to_owned()))]);
    if all_tenants {
        let page = |filter: Filter| async move { client.object_search(None, words, &filter).await };
        return context.list_all(filter, paging, page).await;
    }
    let tenant = Some(context.tenant()?);
    let page = |filter: Filter| async move { client.object_search(tenant, words, &filter).await };
    context.list(filter, paging, page).await
}
