//! `ipamctl pool`: creates, lists, inspects, drains and deletes pools.

use client::{Filter, FreeBlocks};
use ctl_core::context::{Context, collect};
use ctl_core::failure::CliError;
use ctl_core::out_of_policy;
use ctl_core::output::{self, TreeRows, column, table};
use ctl_core::pool_notes;
use ipam_types::name::Name;

use crate::args::{PoolCommand, PoolCreate, PoolList, pool_request};
use crate::confirm::confirm;

pub(super) async fn run_pool_command(
    context: &Context,
    command: PoolCommand,
) -> Result<(), CliError> {
    // Keep the error of a missing tenant until a subcommand needs the tenant, because `pool list --all-tenants` does
    // not.
    let tenant = context.tenant();
    match command {
        PoolCommand::Create(create) => pool_create(context, &create).await,
        PoolCommand::Log(asked) => super::change_log::print_pool_log(context, &asked).await,
        PoolCommand::List(asked) => pool_list(context, asked).await,
        PoolCommand::Show { name } => {
            let pool = context.client.pool_show(tenant?, &name).await?.body;
            super::plan::print_alias_note(&pool);
            pool_notes::print_former_addresses(&pool);
            out_of_policy::warn_of_holders(&pool);
            pool_notes::warn_of_next_hop(&pool);
            context.output.one(&pool)
        }
        PoolCommand::Tree { name } => {
            let tree = context.client.pool_tree(tenant?, &name).await?.body;
            context.output.document(&tree, name.as_str(), |wide| {
                TreeRows::render(&tree.pool, wide)
            })
        }
        PoolCommand::Map { name, length } => show_pool_map(context, tenant?, &name, length).await,
        PoolCommand::Free {
            name,
            length,
            limit,
            count,
        } => {
            let which = FreeBlocks {
                prefix_length: length,
                limit,
                count,
            };
            show_free_blocks(context, tenant?, &name, which).await
        }
        PoolCommand::Edit(edit) => super::edit::pool_edit(context, &edit).await,
        PoolCommand::Plan(command) => super::plan::run_address_plan_command(context, command).await,
        PoolCommand::Drain {
            name,
            end,
            kept_serving,
            dry_run,
        } => {
            if end {
                super::cluster::require_pool_may_open(context, &name, kept_serving, dry_run)
                    .await?;
            }
            super::edit::set_pool_draining(context, &name, !end, dry_run).await
        }
        PoolCommand::Delete {
            name,
            if_revision,
            cascade,
            destroy,
        } if cascade.wanted => {
            super::cascade::pool_delete_cascade(context, &name, if_revision, cascade, destroy).await
        }
        PoolCommand::Delete {
            name,
            if_revision,
            cascade: _,
            destroy,
        } => {
            let tenant = tenant?;
            confirm(
                &format!("pool {name} will be deleted"),
                name.as_str(),
                destroy.is_confirmed(),
            )
            .await?;
            let answer = context
                .writer(destroy.dry_run)
                .pool_delete(tenant, &name, if_revision)
                .await?;
            context.changed("pool", &answer, "deleted", destroy.dry_run)
        }
    }
}

async fn pool_create(context: &Context, create: &PoolCreate) -> Result<(), CliError> {
    let (mut document, tenant) = (pool_request(create)?, context.tenant()?);
    let client = context.writer(create.dry_run);
    let mut answer = if create.closed {
        client.pool_recover(tenant, &document).await
    } else {
        client.pool_create(tenant, &document).await
    };
    // An existing pool may be older than the field `allAddresses`, and give out all its addresses without that field.
    if document.all_addresses
        && !create.closed
        && let Err(client::Error::Refused(problem)) = &answer
        && problem
            .facts
            .get("field")
            .is_some_and(|it| it == "allAddresses")
    {
        document.all_addresses = false;
        answer = client.pool_create(tenant, &document).await;
    }
    let answer = answer?;
    if create.closed && !answer.body.is_closed() {
        output::note("warning: the pool exists already, and is open");
    }
    pool_notes::warn_of_next_hop(&answer.body);
    pool_notes::warn_if_created_closed(&answer);
    context.created("pool", &answer, create.dry_run)
}

async fn pool_list(context: &Context, asked: PoolList) -> Result<(), CliError> {
    let (client, filter) = (&context.client, asked.filter());
    if asked.all_tenants {
        let page = |filter: Filter| async move { client.pool_list_all(&filter).await };
        return context.list_all(filter, &asked.paging, page).await;
    }
    let tenant = context.tenant()?;
    let page = |filter: Filter| async move { client.pool_list(tenant, &filter).await };
    if asked.vlan_domain.is_none() {
        return context.list(filter, &asked.paging, page).await;
    }
    let (mut pools, revision) = collect(filter, None, page).await?;
    pools.retain(|it| it.status.vlan_domain == asked.vlan_domain);
    pools.sort_by_key(|it| {
        (
            it.status.vlan.is_none(),
            it.status.vlan,
            it.status.vlan_inherited,
        )
    });
    let limit = asked.paging.limit.and_then(|it| usize::try_from(it).ok());
    if let Some(limit) = limit.filter(|it| *it < pools.len()) {
        pools.truncate(limit);
        output::note(&format!("{limit} shown; there are more"));
    }
    context.output.list(&pools, revision)
}

async fn show_free_blocks(
    context: &Context,
    tenant: &Name,
    pool: &Name,
    which: FreeBlocks,
) -> Result<(), CliError> {
    let free = context.client.pool_free(tenant, pool, which).await?.body;
    if let (true, Some(count)) = (which.count, free.count) {
        return context
            .output
            .document(&free, &count.to_string(), |_| format!("{count}\n"));
    }
    if free.items.is_empty() {
        output::note("nothing is free");
    }
    let names: Vec<String> = free.items.iter().map(ToString::to_string).collect();
    context.output.document(&free, &names.join("\n"), |_| {
        let rows: Vec<Vec<String>> = free
            .items
            .iter()
            .map(|block| vec![block.to_string(), block.0.size().to_string()])
            .collect();
        table::render(&[column("BLOCK"), column("ADDRESSES")], &rows, false, false)
    })
}

/// Runs `pool map`: fetches all pages of the pool's layout, and prints them.
async fn show_pool_map(
    context: &Context,
    tenant: &Name,
    pool: &Name,
    length: Option<u8>,
) -> Result<(), CliError> {
    let mut map = context
        .client
        .pool_map(tenant, pool, length, None)
        .await?
        .body;
    while let Some(from) = map.next {
        let length = Some(map.prefix_length);
        let more = context.client.pool_map(tenant, pool, length, Some(from));
        let more = more.await?.body;
        map.items.extend(more.items);
        (map.next, map.revision) = (more.next, more.revision);
    }
    let names: Vec<String> = map
        .items
        .iter()
        .map(|run| format!("{}-{}", run.first, run.last))
        .collect();
    let columns = ["FIRST", "LAST", "STATE", "HOLDS", "CHILD", "LARGEST FREE"].map(column);
    context.output.document(&map, &names.join("\n"), |_| {
        let rows: Vec<Vec<String>> = map
            .items
            .iter()
            .map(|run| {
                let largest = run.largest_free_prefix_length;
                vec![
                    run.first.to_string(),
                    run.last.to_string(),
                    format!("{:?}", run.state),
                    run.holds
                        .map_or_else(String::new, |holds| holds.to_string()),
                    run.child.as_ref().map_or_else(String::new, Name::to_string),
                    largest.map_or_else(String::new, |length| format!("/{length}")),
                ]
            })
            .collect();
        table::render(&columns, &rows, false, false)
    })
}
