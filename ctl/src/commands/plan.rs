//! `ipamctl pool resize`, `split`, `merge`, `move`, `insert`, `rename` and `unalias`; `ipamctl claim grow`, `handover`,
//! `rename` and `move`.

use api::fields::{PoolCidr, PoolRef};
use api::requests::{self, ClaimGrow, ClaimHandover, ClaimMove, ClaimRename};
use api::views::{Claim, PlanChange, Pool};
use client::{Answer, Consistency};
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output::{self, joined};
use ctl_core::pool_notes;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use crate::args::{AddressPlanCommand, ClaimToChangeFlags, PlanChangeFlags, PoolResize};
use crate::confirm::confirm;

pub(super) async fn run_address_plan_command(
    context: &Context,
    command: AddressPlanCommand,
) -> Result<(), CliError> {
    let tenant = context.tenant()?;
    let client = |preview: PlanChangeFlags| context.writer(preview.dry_run);
    let (name, done, preview, answer) = match command {
        AddressPlanCommand::Resize(asked) => return pool_resize(context, asked).await,
        AddressPlanCommand::Merge {
            kept,
            others,
            yes,
            preview,
        } => {
            return pool_merge(context, &kept, others, yes, preview).await;
        }
        AddressPlanCommand::Unalias { alias, destroy } => {
            let what = format!("requests that name the pool {alias} will be refused");
            confirm(&what, alias.as_str(), destroy.is_confirmed()).await?;
            let answer = context
                .writer(destroy.dry_run)
                .alias_delete(tenant, &alias)
                .await?;
            return context.changed("alias", &answer, "freed", destroy.dry_run);
        }
        AddressPlanCommand::Split {
            name,
            length,
            routed,
            names,
            preview,
        } => {
            let request = requests::PoolSplit {
                prefix_length: length,
                routed,
                names,
                at_revision: preview.at_revision,
            };
            let answer = client(preview).pool_split(tenant, &name, &request).await?;
            (name, "split", preview, answer)
        }
        AddressPlanCommand::Move {
            name,
            parent,
            top: _,
            space,
            resize_parents,
            preview,
        } => {
            let request = requests::PoolMove {
                parent,
                space,
                resize_parents,
                at_revision: preview.at_revision,
            };
            let answer = client(preview).pool_move(tenant, &name, &request).await?;
            (name, "moved", preview, answer)
        }
        AddressPlanCommand::Insert {
            name,
            cidr,
            parent,
            space,
            preview,
        } => {
            let request = requests::PoolInsert {
                cidrs: cidr,
                parent,
                space,
                at_revision: preview.at_revision,
            };
            let answer = client(preview).pool_insert(tenant, &name, &request).await?;
            (name, "inserted", preview, answer)
        }
        AddressPlanCommand::Rename {
            name,
            new_name,
            preview,
        } => {
            let request = requests::PoolRename {
                name: new_name,
                at_revision: preview.at_revision,
            };
            let answer = client(preview).pool_rename(tenant, &name, &request).await?;
            (name, "renamed", preview, answer)
        }
    };
    print_address_plan_change(context, &name, done, preview, &answer.body).await
}

async fn pool_resize(context: &Context, asked: PoolResize) -> Result<(), CliError> {
    let (tenant, name, preview) = (context.tenant()?, &asked.name, asked.preview);
    let mut request = requests::PoolResize {
        cidrs: asked.to,
        prefix_length: asked.length,
        at_revision: preview.at_revision,
    };
    if request.cidrs.is_empty() && request.prefix_length.is_none() {
        let reader = context.client.with_consistency(Consistency::Linearizable);
        let answer = reader.pool_show(tenant, name).await?;
        let pool = answer.body;
        let has: Vec<Prefix> = pool
            .status
            .allocated_cidrs
            .iter()
            .map(|cidr| cidr.0)
            .collect();
        if let Some(cidr) = asked.remove.iter().find(|cidr| !has.contains(cidr)) {
            return Err(CliError::Usage(format!(
                "{cidr} is not a CIDR of pool {name}"
            )));
        }
        let stays = |cidr: &str| cidr.parse().is_ok_and(|cidr| !asked.remove.contains(&cidr));
        if pool.parent.is_none() && preview.at_revision.is_none() {
            // Add or remove a root pool's CIDRs with an ordinary edit instead of a resize, because a cluster that is
            // not upgraded yet accepts an edit too.
            let mut cidrs = pool.cidrs;
            cidrs.retain(|there| stays(&there.cidr));
            cidrs.extend(asked.add.iter().map(|cidr| PoolCidr::from(cidr.as_str())));
            let pool = (name, pool.status.revision);
            return super::edit::replace_pool_cidrs(context, pool, cidrs, preview.dry_run).await;
        }
        let staying = has.iter().map(Prefix::to_string).filter(|cidr| stays(cidr));
        request.cidrs = staying.chain(asked.add).collect();
        request.at_revision = preview.at_revision.or(answer.revision);
    }
    let client = context.writer(preview.dry_run);
    let answer = client.pool_resize(tenant, name, &request).await?;
    print_address_plan_change(context, name, "resized", preview, &answer.body).await
}

/// Runs `pool merge`. If settings would be lost or a gateway would move, it first shows a preview and asks for
/// confirmation, and then merges only if the pools have not changed since the preview.
async fn pool_merge(
    context: &Context,
    kept: &Name,
    pools: Vec<String>,
    yes: bool,
    preview: PlanChangeFlags,
) -> Result<(), CliError> {
    let tenant = context.tenant()?;
    let at_revision = preview.at_revision;
    let mut request = requests::PoolMerge { pools, at_revision };
    if !yes && !preview.dry_run.dry_run && at_revision.is_none() {
        let previewer = context.client.with_dry_run();
        let seen = previewer.pool_merge(tenant, kept, &request).await?.body;
        let gateway_moves = seen
            .holders
            .iter()
            .any(|it| it.before.gateway != it.after.gateway);
        if !seen.differences.is_empty() || gateway_moves {
            output::plan::render(&seen, false)
                .lines()
                .for_each(output::note);
            let what = format!("the settings and the gateway of pool {kept} will apply to all");
            confirm(&what, kept.as_str(), false).await?;
            request.at_revision = Some(seen.at_revision);
        }
    }
    let client = context.writer(preview.dry_run);
    let answer = client.pool_merge(tenant, kept, &request).await?;
    print_address_plan_change(context, kept, "merged", preview, &answer.body).await
}

async fn print_address_plan_change(
    context: &Context,
    name: &Name,
    done: &str,
    preview: PlanChangeFlags,
    change: &PlanChange,
) -> Result<(), CliError> {
    let (is_dry_run, at) = (preview.dry_run.dry_run, change.at_revision);
    output::note(&match (change.after.is_empty(), is_dry_run) {
        (true, _) => format!("pool {name} unchanged: it already matches the request"),
        (false, true) => {
            format!(
                "pool {name} would be {done} (dry run); --at-revision {at} applies exactly this"
            )
        }
        (false, false) => format!("pool {name} {done}"),
    });
    if !is_dry_run && !change.after.is_empty() {
        let changed = change
            .after
            .iter()
            .filter(|pool| !change.before.contains(pool));
        let changed: Vec<&Name> = changed.map(|pool| &pool.name).collect();
        pool_notes::warn_of_next_hops_in_trees(&context.client, context.tenant()?, &changed).await;
    }
    let names: Vec<&str> = change.after.iter().map(|pool| pool.name.as_str()).collect();
    context.output.document(change, &names.join("\n"), |wide| {
        output::plan::render(change, wide)
    })
}

/// Prints on stderr which pools a name stands for if it is an alias, and which aliases the pool has.
pub(super) fn print_alias_note(pool: &Pool) {
    let (name, status) = (&pool.name, &pool.status);
    if !status.alias_of.is_empty() {
        output::note(&format!(
            "{name} is an alias of {}",
            joined(&status.alias_of)
        ));
    }
    for alias in &status.aliases {
        let (alias, cidrs) = (&alias.name, joined(&alias.cidrs));
        output::note(&format!("{alias} is an alias for {cidrs} of {name}"));
    }
}

pub(super) async fn claim_grow(
    context: &Context,
    claim: &ClaimToChangeFlags,
    length: u8,
) -> Result<(), CliError> {
    let request = ClaimGrow {
        prefix_length: length,
        generation: resolve_claim_generation(context, claim).await?,
    };
    let client = context.writer(claim.dry_run);
    let answer = client
        .claim_grow(context.tenant()?, &claim.name, &request)
        .await?;
    print_claim_change(context, claim, &answer, request.generation, "grown")
}

pub(super) async fn claim_handover(
    context: &Context,
    claim: &ClaimToChangeFlags,
    owner: String,
) -> Result<(), CliError> {
    let request = ClaimHandover {
        owner,
        generation: resolve_claim_generation(context, claim).await?,
    };
    let client = context.writer(claim.dry_run);
    let answer = client
        .claim_handover(context.tenant()?, &claim.name, &request)
        .await?;
    print_claim_change(context, claim, &answer, request.generation, "handed over")
}

pub(super) async fn claim_rename(
    context: &Context,
    claim: &ClaimToChangeFlags,
    name: String,
) -> Result<(), CliError> {
    let request = ClaimRename {
        name,
        generation: resolve_claim_generation(context, claim).await?,
        marker: None,
    };
    let client = context.writer(claim.dry_run);
    let answer = client
        .claim_rename(context.tenant()?, &claim.name, &request)
        .await?;
    let done = format!("renamed from {}", claim.name);
    print_claim_change(context, claim, &answer, request.generation, &done)
}

pub(super) async fn claim_move(
    context: &Context,
    claim: &ClaimToChangeFlags,
    pool: Option<PoolRef>,
    cidr: Option<String>,
) -> Result<(), CliError> {
    let request = ClaimMove {
        pool,
        cidr,
        generation: resolve_claim_generation(context, claim).await?,
    };
    let client = context.writer(claim.dry_run);
    let answer = client
        .claim_move(context.tenant()?, &claim.name, &request)
        .await?;
    let status = &answer.body.status;
    if let Some(asked) = request.pool.filter(|it| it.name != status.pool.name)
        && status.generation == request.generation
        && status.taken_in == Some(true)
    {
        output::note(&format!(
            "{asked} still names this claim, which pool {} has taken in; --cidr gives it another address",
            status.pool
        ));
    }
    print_claim_change(context, claim, &answer, request.generation, "moved")
}

/// Prints the result of growing, handing over, renaming or moving a claim. If the claim still has its old `generation`,
/// there was nothing to do, and it is reported as unchanged.
fn print_claim_change(
    context: &Context,
    claim: &ClaimToChangeFlags,
    answer: &Answer<Claim>,
    generation: u64,
    done: &str,
) -> Result<(), CliError> {
    if answer.body.status.generation != generation {
        return context.changed("claim", answer, done, claim.dry_run);
    }
    let name = &claim.name;
    output::note(&format!(
        "claim {name} unchanged: it already matches the request"
    ));
    context.output.one(&answer.body)
}

/// Returns the value of `--generation`, or else looks up the claim's current generation.
async fn resolve_claim_generation(
    context: &Context,
    claim: &ClaimToChangeFlags,
) -> Result<u64, CliError> {
    if let Some(generation) = claim.generation {
        return Ok(generation);
    }
    let reader = context.client.with_consistency(Consistency::Linearizable);
    let shown = reader.claim_show(context.tenant()?, &claim.name).await?;
    Ok(shown.body.status.generation)
}
