//! `ipamctl claim`: creates, lists, shows, confirms and renews claims.

use api::fields::{ClaimPurpose, ClaimTarget, NodeBlock};
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL};
use api::pool_selector::PoolSelector;
use api::requests::{self, generated_name};
use client::Filter;
use ctl_core::args::to_api_enum;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;
use ipam_types::name::Name;
use rand::RngExt;

use crate::args::{ClaimCommand, ClaimCreate, ClaimList, parse_scope_flags};

pub(super) async fn run_claim_command(
    context: &Context,
    command: ClaimCommand,
) -> Result<(), CliError> {
    // Keep the error of a missing tenant until a subcommand needs the tenant, because `claim list --all-tenants` does
    // not.
    let tenant = context.tenant();
    match command {
        ClaimCommand::Create(create) => {
            let mut document = claim_create_request(&create)?;
            if let Some(cidr) = cidr_needing_pool_lookup(&create)? {
                document.pool =
                    Some(super::pool_of_block::find_pool_for_block(context, cidr).await?);
            }
            let answer = context
                .writer(create.dry_run)
                .claim_create(tenant?, &document)
                .await;
            if let (Err(client::Error::OutcomeUnknown { .. }), Some(name)) =
                (&answer, &document.name)
            {
                output::note(&format!("the claim was requested with the name {name}"));
            }
            let answer = answer?;
            context.created("claim", &answer, create.dry_run)?;
            let is_set = |key: &str| document.labels.0.contains_key(key);
            super::edit::warn_of_repeated_labels(context, &answer.body, is_set).await
        }
        ClaimCommand::Log(asked) => super::change_log::print_claim_log(context, &asked).await,
        ClaimCommand::Restore(asked) => super::restore::run_claim_restore(context, &asked).await,
        ClaimCommand::List(asked) => claim_list(context, asked).await,
        ClaimCommand::Show { name } => {
            let claim = context.client.claim_show(tenant?, &name).await?.body;
            let label = |key| claim.labels.0.get(key).cloned().unwrap_or_default();
            let details = [
                ("DNS NAME", label(DNS_NAME_LABEL)),
                ("MAC", label(MAC_LABEL)),
            ];
            context.output.one_with_details(&claim, &details)
        }
        ClaimCommand::Confirm { name, holding } => {
            let confirm = requests::ClaimConfirm {
                owner: holding.owner,
                generation: holding.generation,
            };
            let writer = context.writer(holding.dry_run);
            let answer = writer.claim_confirm(tenant?, &name, &confirm).await?;
            context.changed("claim", &answer, "in use", holding.dry_run)
        }
        ClaimCommand::Renew { name, ttl, holding } => {
            let renew = requests::ClaimRenew {
                owner: holding.owner,
                generation: holding.generation,
                ttl_seconds: ttl,
            };
            let writer = context.writer(holding.dry_run);
            let answer = writer.claim_renew(tenant?, &name, &renew).await?;
            context.changed("claim", &answer, "renewed", holding.dry_run)
        }
        ClaimCommand::Grow { claim, length } => {
            super::plan::claim_grow(context, &claim, length).await
        }
        ClaimCommand::Handover { claim, to } => {
            super::plan::claim_handover(context, &claim, to).await
        }
        ClaimCommand::Rename { claim, new_name } => {
            super::plan::claim_rename(context, &claim, new_name).await
        }
        ClaimCommand::Move { claim, pool, cidr } => {
            super::plan::claim_move(context, &claim, pool, cidr).await
        }
        ClaimCommand::Edit(edit) => super::edit::claim_edit(context, &edit).await,
        ClaimCommand::Release(release) => {
            super::release::run_claim_release(context, &release).await
        }
    }
}

async fn claim_list(context: &Context, asked: ClaimList) -> Result<(), CliError> {
    let ClaimList {
        class,
        blocks: asked,
    } = asked;
    let (client, mut filter) = (&context.client, asked.filter());
    if let Some(class) = class {
        filter = filter.by("class", class.as_str());
    }
    if asked.all_tenants {
        let page = |filter: Filter| async move { client.claim_list_all(&filter).await };
        return context.list_all(filter, &asked.paging, page).await;
    }
    let tenant = context.tenant()?;
    let page = |filter: Filter| async move { client.claim_list(tenant, &filter).await };
    context.list(filter, &asked.paging, page).await
}

/// Returns the value of `--cidr` if the pool must be looked up from it, because no other flag selects the pool.
/// `--family` counts as such a flag: it selects the default class.
fn cidr_needing_pool_lookup(create: &ClaimCreate) -> Result<Option<&str>, CliError> {
    let has_class = create.class.is_some() || create.family.is_some();
    if has_class || create.pool.is_some() || create.pool_selector.is_some() {
        return Ok(None);
    }
    if create.scope_range || !create.scope.is_empty() {
        let reason = "--scope and --scope-range need --class or --family";
        return Err(CliError::Usage(reason.to_owned()));
    }
    Ok(create.cidr.as_deref())
}

/// Builds the request of `claim create`. An unnamed claim gets a random name here, on the client, so that the name can
/// be printed if the outcome is unknown.
fn claim_create_request(create: &ClaimCreate) -> Result<requests::ClaimCreate, CliError> {
    let name = create
        .name
        .clone()
        .unwrap_or_else(|| generated_name(rand::rng().random()).to_string());
    let tenant = create.pool_tenant.as_ref().map(Name::to_string);
    let family = to_api_enum(create.family);
    let pool_selector = create.pool_selector.clone().map(|selector| PoolSelector {
        tenant,
        family,
        ..selector
    });
    let node_block = node_block_from_flags(create);
    let mut labels = create.about.labels();
    for (key, value) in create.host.labels(|key| labels.0.contains_key(key))? {
        labels.0.extend(value.map(|value| (key, value)));
    }
    Ok(requests::ClaimCreate {
        name: Some(name),
        pool: create.pool.clone().filter(|_| node_block.is_none()),
        node_block,
        pool_selector,
        class: create.class.clone(),
        scope: parse_scope_flags(&create.scope)?,
        target: create.scope_range.then_some(ClaimTarget::ScopeRange),
        purpose: create.reservation.then_some(ClaimPurpose::Reservation),
        prefix_length: create.length,
        cidr: create.cidr.clone(),
        preferred: create.prefer.clone(),
        within: create.within.clone(),
        family,
        owner: create.owner.clone(),
        ttl_seconds: create.ttl,
        grace_seconds: create.grace,
        reclaim_policy: to_api_enum(create.reclaim_policy),
        labels,
        annotations: create.about.annotations(),
        description: create.about.description.clone(),
        router: create.router,
        in_dhcp_range: create.in_dhcp_range,
        manager: create.manager.clone(),
        ..requests::ClaimCreate::default()
    })
}

fn node_block_from_flags(create: &ClaimCreate) -> Option<NodeBlock> {
    Some(NodeBlock {
        owner: create.node_block.clone()?,
        parent: create.pool.clone()?,
        prefix_length: create.node_block_length?,
        blocks_max: create
            .node_blocks_max
            .unwrap_or(NodeBlock::BLOCKS_MAX_DEFAULT),
        keep_empty_seconds: create
            .keep_empty
            .unwrap_or(NodeBlock::KEEP_EMPTY_SECONDS_DEFAULT),
    })
}
