//! `ipamctl allocation` lists, shows and reclaims allocated blocks; `ipamctl lookup` shows who holds an address.

use api::requests::AllocationReclaim;
use api::views::{Allocation, Lookup};
use client::Filter;
use ctl_core::args::ConfirmFlags;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output::{self, printable};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::Phase;

use crate::args::{AllocationCommand, AllocationList};
use crate::confirm::confirm;

pub(super) async fn run_allocation_command(
    context: &Context,
    command: AllocationCommand,
) -> Result<(), CliError> {
    match command {
        AllocationCommand::List(asked) => allocation_list(context, asked).await,
        AllocationCommand::Show { cidr, space } => {
            let (client, tenant) = (&context.client, context.tenant()?);
            let shown = client.allocation_show(tenant, cidr, space.as_ref());
            context.output.one(&shown.await?.body)
        }
        AllocationCommand::Reclaim {
            cidr,
            space,
            generation,
            destroy,
        } => allocation_reclaim(context, cidr, space.as_ref(), generation, destroy).await,
    }
}

async fn allocation_list(context: &Context, asked: AllocationList) -> Result<(), CliError> {
    let (client, filter) = (&context.client, asked.filter());
    if asked.all_tenants {
        let page = |filter: Filter| async move { client.allocation_list_all(&filter).await };
        return context.list_all(filter, &asked.paging, page).await;
    }
    let tenant = context.tenant()?;
    let page = |filter: Filter| async move { client.allocation_list(tenant, &filter).await };
    context.list(filter, &asked.paging, page).await
}

/// Frees a released block, after a confirmation prompt that names its last holder. Without `--generation`, the request
/// is fenced with the generation that the block has when it is looked up.
async fn allocation_reclaim(
    context: &Context,
    cidr: Prefix,
    space: Option<&Name>,
    generation: Option<u64>,
    destroy: ConfirmFlags,
) -> Result<(), CliError> {
    let tenant = context.tenant()?;
    let shown = context.client.allocation_show(tenant, cidr, space).await;
    if matches!(&shown, Err(client::Error::Refused(problem)) if problem.status == 404)
        && let Ok(found) = context.client.lookup_show(tenant, cidr, space).await
        && let Some(around) = found
            .body
            .allocation
            .filter(Allocation::is_former_dhcp_range)
    {
        output::note(&format!(
            "{cidr} is a part of the block {}; 'ipamctl pool edit {} --reclaim {cidr}' frees it",
            around.cidr, around.pool
        ));
    }
    let kept = shown?.body;
    let purpose = match (kept.holder_name(), &kept.reason) {
        (Some(holder), _) => format!("for {holder}"),
        (None, Some(reason)) => format!("({})", printable(reason)),
        (None, None) => "for its holder".to_owned(),
    };
    confirm(
        &format!("{cidr} is reserved {purpose} and will be freed"),
        &cidr.to_string(),
        destroy.is_confirmed(),
    )
    .await?;
    let asked = AllocationReclaim {
        cidr: cidr.to_string(),
        space: space.map(ToString::to_string),
        generation: generation.unwrap_or(kept.generation),
    };
    if generation.is_none() {
        output::note(&format!("{cidr} has generation {}", asked.generation));
    }
    let writer = context.writer(destroy.dry_run);
    let answer = writer.allocation_reclaim(tenant, &asked).await;
    let answer = answer.map_err(|error| {
        let generation = asked.generation;
        CliError::fenced(error, || {
            format!("add --generation {generation} to repeat exactly this run")
        })
    })?;
    context.changed("allocation", &answer, "reclaimed", destroy.dry_run)
}

/// Runs `ipamctl lookup`: shows the current holder of a block, or its holder at the revision or time `at`.
pub(super) async fn run_lookup_command(
    context: &Context,
    cidr: Prefix,
    space: Option<&Name>,
    at: Option<&str>,
) -> Result<(), CliError> {
    let (client, tenant) = (&context.client, context.tenant()?);
    let found = match at {
        Some(at) => client.lookup_at(tenant, cidr, space, at).await?.body,
        None => client.lookup_show(tenant, cidr, space).await?.body,
    };
    if let Some(space) =
        space.filter(|_| found.pools.is_empty() && (at.is_none() || found.elsewhere.is_empty()))
    {
        let filter = Filter::new().by("space", space.as_str()).limit(1);
        if client
            .pool_list(tenant, &filter)
            .await?
            .body
            .items
            .is_empty()
        {
            let text = format!("tenant {tenant} has no space {space}: no pool is in it");
            return Err(CliError::NotFound(text));
        }
    }
    let holder = found.allocation.as_ref().and_then(Allocation::holder_name);
    context
        .output
        .document(&found, &holder.unwrap_or_default(), |_| {
            format_lookup(&found)
        })?;
    super::history::print_history_start(found.history_since);
    if let Some(warning) = &found.warning {
        output::note(&format!("warning: {warning}"));
    }
    Ok(())
}

/// Formats a lookup result with one field per line: the pools from the root to the innermost, then the holder.
fn format_lookup(found: &Lookup) -> String {
    format_titled_lines(&titled_lookup_lines(found))
}

/// The lines of [`format_lookup`], each with its title.
pub(super) fn titled_lookup_lines(found: &Lookup) -> Vec<(&'static str, String)> {
    let pools: Vec<String> = found.pools.iter().map(ToString::to_string).collect();
    let chain = if pools.is_empty() {
        "none contains it".to_owned()
    } else {
        pools.join(" > ")
    };
    let mut lines = vec![
        ("Block", found.cidr.to_string()),
        ("Space", found.space.to_string()),
    ];
    lines.push(("Pools", chain));
    match &found.allocation {
        None if found.held_in_part => lines.push(("Held", "in part".to_owned())),
        None if found.pools.is_empty() => {}
        None => lines.push(("Held", "no: it is free".to_owned())),
        Some(allocation) => {
            let other = || {
                allocation
                    .tenant
                    .as_ref()
                    .map(|tenant| format!("tenant {tenant}"))
            };
            let held = match (allocation.holder_name().or_else(other), &allocation.reason) {
                (Some(holder), _) if allocation.phase == Phase::Released => {
                    format!("{} kept for {holder}", allocation.cidr)
                }
                (Some(holder), _) => format!("{} by {holder}", allocation.cidr),
                (None, Some(reason)) => format!("{} reserved: {reason}", allocation.cidr),
                (None, None) => format!("{} reserved", allocation.cidr),
            };
            lines.push(("Held", held));
            lines.push(("Phase", format!("{:?}", allocation.phase)));
            lines.extend(
                allocation
                    .reclaim_at
                    .as_ref()
                    .map(|at| ("Kept until", at.to_string())),
            );
            lines.push(("Generation", allocation.generation.to_string()));
            lines.push(("Since", allocation.allocated_at.to_string()));
            lines.extend(
                allocation
                    .owner
                    .as_ref()
                    .map(|owner| ("Owner", owner.to_string())),
            );
        }
    }
    if let Some(claim) = &found.claim {
        lines.extend(output::placement(claim).map(|it| ("Placement", it.to_owned())));
        lines.extend(claim.status.manager.clone().map(|it| ("Manager", it)));
        if !claim.description.is_empty() {
            lines.push(("For", claim.description.clone()));
        }
        lines.extend(
            claim
                .labels
                .0
                .iter()
                .map(|(key, value)| ("Label", format!("{key}={value}"))),
        );
    }
    for other in &found.elsewhere {
        let pool = other.pools.last().map_or_default(ToString::to_string);
        let holder = other.allocation.as_ref().map(|held| {
            let by = held.holder_name().unwrap_or_else(|| "its pool".to_owned());
            format!("{} held by {by}", held.cidr)
        });
        let without = if other.held_in_part {
            "held in part"
        } else {
            "free"
        };
        let holder = holder.unwrap_or_else(|| without.to_owned());
        let description = other.claim.as_ref().map(|claim| &claim.description);
        let description = description.filter(|text| !text.is_empty());
        let description = description.map_or_default(|text| format!(" ({text})"));
        lines.push((
            "Elsewhere",
            format!("space {}, pool {pool}: {holder}{description}", other.space),
        ));
    }
    lines
}

pub(super) fn format_titled_lines(lines: &[(&str, String)]) -> String {
    let lines = lines
        .iter()
        .map(|(title, value)| format!("{:<12}{}", format!("{title}:"), printable(value)));
    lines.collect::<Vec<String>>().join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;

    #[test]
    fn lookup_prints_pools_from_root_to_holder() {
        let allocation = json!({
            "cidr": "10.0.0.0/28", "family": "IPv4", "space": "default", "pool": "p", "purpose": "Claim",
            "claim": "web-1", "owner": "node-7/eth0", "phase": "Allocated", "generation": 17,
            "allocatedAt": "2026-03-01T12:00:00.000Z", "revision": 9,
        });
        let mut found = json!({
            "cidr": "10.0.0.7/32", "space": "default", "pools": [{ "tenant": "shared", "name": "root" }, "p"],
            "allocation": allocation, "revision": 9,
        });
        let held = format_lookup(&serde_json::from_value(found.clone()).unwrap());
        found["allocation"] = serde_json::Value::Null;
        let free = format_lookup(&serde_json::from_value(found.clone()).unwrap());
        found["heldInPart"] = true.into();
        let in_part = format_lookup(&serde_json::from_value(found.clone()).unwrap());
        found["heldInPart"] = false.into();
        let mut reserved = found.clone();
        reserved["allocation"] = json!({
            "cidr": "10.0.0.7/32", "family": "IPv4", "space": "default", "pool": "p", "purpose": "Reservation",
            "phase": "Allocated", "generation": 17, "allocatedAt": "2026-03-01T12:00:00.000Z", "revision": 9,
        });
        let reserved_text = format_lookup(&serde_json::from_value(reserved.clone()).unwrap());
        reserved["allocation"]["reason"] = "router\n\u{1b}[2J".into();
        let why = format_lookup(&serde_json::from_value(reserved).unwrap());
        found["pools"] = json!([]);
        let outside = format_lookup(&serde_json::from_value(found).unwrap());
        expect![[r#"
            Block:      10.0.0.7/32
            Space:      default
            Pools:      shared/root > p
            Held:       10.0.0.0/28 by claim web-1
            Phase:      Allocated
            Generation: 17
            Since:      2026-03-01T12:00:00.000Z
            Owner:      node-7/eth0

            Block:      10.0.0.7/32
            Space:      default
            Pools:      shared/root > p
            Held:       no: it is free

            Block:      10.0.0.7/32
            Space:      default
            Pools:      shared/root > p
            Held:       in part

            Block:      10.0.0.7/32
            Space:      default
            Pools:      shared/root > p
            Held:       10.0.0.7/32 reserved
            Phase:      Allocated
            Generation: 17
            Since:      2026-03-01T12:00:00.000Z

            Block:      10.0.0.7/32
            Space:      default
            Pools:      shared/root > p
            Held:       10.0.0.7/32 reserved: router\n\u{1b}[2J
            Phase:      Allocated
            Generation: 17
            Since:      2026-03-01T12:00:00.000Z

            Block:      10.0.0.7/32
            Space:      default
            Pools:      none contains it
        "#]]
        .assert_eq(&format!(
            "{held}\n{free}\n{in_part}\n{reserved_text}\n{why}\n{outside}"
        ));
    }
}
