//! `ipamctl tenant`: creates, lists, shows and deletes tenants.

use api::requests::{self, Quota};
use ctl_core::args::filter;
use ctl_core::context::Context;
use ctl_core::failure::CliError;

use crate::args::{TenantCommand, TenantCreate};
use crate::confirm::confirm;
use client::Filter;

pub(super) async fn run_tenant_command(
    context: &Context,
    command: TenantCommand,
) -> Result<(), CliError> {
    match command {
        TenantCommand::Create(create) => {
            let answer = context
                .writer(create.dry_run)
                .tenant_create(&tenant_create_request(&create))
                .await?;
            if create.ask_hosts && !create.dry_run.dry_run {
                context.client.roll_call_start(&answer.body.name).await?;
            }
            context.created("tenant", &answer, create.dry_run)
        }
        TenantCommand::List(asked) => {
            let filter = filter([("labelSelector", asked.selector)]);
            let page = |filter: Filter| async move { context.client.tenant_list(&filter).await };
            context.list(filter, &asked.paging, page).await
        }
        TenantCommand::Show { name } => context
            .output
            .one(&context.client.tenant_show(&name).await?.body),
        TenantCommand::Edit { name, edit } => super::edit::tenant_edit(context, &name, &edit).await,
        TenantCommand::Delete { name, destroy } => {
            confirm(
                &format!("tenant {name} will be deleted"),
                name.as_str(),
                destroy.is_confirmed(),
            )
            .await?;
            let answer = context.writer(destroy.dry_run).tenant_delete(&name).await?;
            context.changed("tenant", &answer, "deleted", destroy.dry_run)
        }
    }
}

fn tenant_create_request(create: &TenantCreate) -> requests::TenantCreate {
    requests::TenantCreate {
        name: create.name.clone(),
        labels: create.about.labels(),
        annotations: create.about.annotations(),
        description: create.about.description.clone(),
        quota: Quota {
            pools: create.quota_pools,
            claims: create.quota_claims,
            ipv4_addresses: create.quota_ipv4_addresses,
            ipv6_prefixes_64: create.quota_ipv6_prefixes_64,
        },
        ..requests::TenantCreate::default()
    }
}
