//! `ipamctl search`: finds pools and claims by name, owner, description, label or address.

use client::Filter;
use ctl_core::args::Paging;
use ctl_core::context::Context;
use ctl_core::failure::CliError;

pub(super) async fn run_search_command(
    context: &Context,
    words: &[String],
    all_tenants: bool,
    paging: &Paging,
) -> Result<(), CliError> {
    let words = words.join(" ");
    let (client, words) = (&context.client, words.as_str());
    if all_tenants {
        let page = |filter: Filter| async move { client.object_search(None, words, &filter).await };
        return context.list_all(Filter::new(), paging, page).await;
    }
    let tenant = Some(context.tenant()?);
    let page = |filter: Filter| async move { client.object_search(tenant, words, &filter).await };
    context.list(Filter::new(), paging, page).await
}
