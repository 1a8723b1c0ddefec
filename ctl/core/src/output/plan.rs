//! Prints a change of the address plan: the tree before and after, and what changes for holders and for access.

use api::network_config::Route;
use api::plural::counted;
use api::views::{HolderChange, PlanChange, PlanPool};

use super::{Column, columns, joined, printable, shown, table};

const POOL_COLUMNS: &[Column] =
    columns!("NAME" "SPACE" "CIDRS" "SUBNETS" "GATEWAYS" "CLAIMS" "ALIASES");
const HOLDER_CHANGE_COLUMNS: &[Column] = columns!("CLAIM" "BLOCK" "SUBNET" "GATEWAY" "ROUTES");
const ROUTE_CHANGE_COLUMNS: &[Column] = columns!("POOL" "BEFORE" "AFTER");
const DIFFERENCE_COLUMNS: &[Column] = columns!("POOL" "FIELD" "BEFORE" "AFTER");

/// Maximum number of holders that are shown, unless the output is wide.
const HOLDERS_SHOWN_MAX: usize = 20;

/// Renders a change of the address plan as text. Returns an empty string if nothing changes.
pub fn render(change: &PlanChange, wide: bool) -> String {
    if change.after.is_empty() {
        return String::new();
    }
    let mut sections = Vec::new();
    let mut section = |title: &str, columns: &[Column], rows: Vec<Vec<String>>| {
        if !rows.is_empty() {
            sections.push(format!(
                "{title}:\n{}",
                table::render(columns, &rows, wide, false)
            ));
        }
    };
    let differences = change.differences.iter().map(|it| {
        vec![
            it.pool.to_string(),
            it.field.clone(),
            it.before.clone(),
            it.after.clone(),
        ]
    });
    section(
        "Settings that differ",
        DIFFERENCE_COLUMNS,
        differences.collect(),
    );
    section("Before", POOL_COLUMNS, pool_tree_rows(&change.before));
    section("After", POOL_COLUMNS, pool_tree_rows(&change.after));
    let routes = change.routes.iter();
    let routes = routes.map(|it| {
        vec![
            it.pool.to_string(),
            format_routes(&it.before),
            format_routes(&it.after),
        ]
    });
    section("Routes", ROUTE_CHANGE_COLUMNS, routes.collect());
    let most = if wide { usize::MAX } else { HOLDERS_SHOWN_MAX };
    let holders: Vec<Vec<String>> = change
        .holders
        .iter()
        .take(most)
        .map(holder_change_cells)
        .collect();
    let hidden = change
        .holders_total
        .saturating_sub(holders.len().try_into().unwrap_or(u64::MAX));
    let total = counted(change.holders_total, "holder");
    section(
        &format!("The network configuration changes for {total}"),
        HOLDER_CHANGE_COLUMNS,
        holders,
    );
    if change.holders_total == 0 {
        sections.push("No holder's mask, gateway or routes change.\n".to_owned());
    } else if hidden > 0 {
        sections.push(format!(
            "{hidden} more are not shown; --dry-run -o wide lists them.\n"
        ));
    }
    sections.extend(
        change
            .access
            .iter()
            .map(|note| format!("{}\n", printable(note))),
    );
    sections.join("\n")
}

/// The pools as rows, each below its parent.
fn pool_tree_rows(pools: &[PlanPool]) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for top in pools
        .iter()
        .filter(|pool| !pools.iter().any(|it| is_child_pool(pool, it)))
    {
        push_subtree_rows(&mut rows, pools, top, ("", ""));
    }
    rows
}

fn is_child_pool(pool: &PlanPool, of: &PlanPool) -> bool {
    let parent = pool.parent.as_ref();
    parent.is_some_and(|parent| parent.tenant.is_none() && parent.name == of.name.as_str())
}

/// Appends the rows of `pool` and its descendants. Pools nest at most 16 deep, which bounds the recursion.
fn push_subtree_rows(
    rows: &mut Vec<Vec<String>>,
    pools: &[PlanPool],
    pool: &PlanPool,
    (branch, indent): (&str, &str),
) {
    let distinct = |mut texts: Vec<String>| {
        texts.dedup();
        texts.join(",")
    };
    let cidrs = || pool.cidrs.iter();
    let aliases: Vec<&String> = pool.aliases.iter().map(|alias| &alias.name).collect();
    rows.push(vec![
        format!("{branch}{}", pool.name),
        pool.space.to_string(),
        distinct(cidrs().map(|one| one.cidr.to_string()).collect()),
        distinct(cidrs().map(|one| one.subnet.to_string()).collect()),
        distinct(
            cidrs()
                .filter_map(|one| Some(one.gateway?.to_string()))
                .collect(),
        ),
        pool.claims.to_string(),
        joined(&aliases),
    ]);
    let mut children = pools.iter().filter(|it| is_child_pool(it, pool)).peekable();
    while let Some(child) = children.next() {
        let (branch, below) = match children.peek() {
            None => ("└─ ", "   "),
            Some(_) => ("├─ ", "│  "),
        };
        push_subtree_rows(
            rows,
            pools,
            child,
            (&format!("{indent}{branch}"), &format!("{indent}{below}")),
        );
    }
}

fn holder_change_cells(holder: &HolderChange) -> Vec<String> {
    let changed = |before: Option<String>, after: Option<String>| {
        if before == after {
            return shown(after);
        }
        let [before, after] = [before, after].map(|it| it.unwrap_or_else(|| "none".to_owned()));
        format!("{before} -> {after}")
    };
    let [before, after] = [holder.before, holder.after];
    let claim = holder.claim.as_ref();
    vec![
        claim.map_or_else(|| "(another tenant's)".to_owned(), ToString::to_string),
        holder.cidr.to_string(),
        changed(
            Some(before.subnet.to_string()),
            Some(after.subnet.to_string()),
        ),
        changed(
            before.gateway.map(|it| it.to_string()),
            after.gateway.map(|it| it.to_string()),
        ),
        shown(holder.routes_change.then_some("change")),
    ]
}

fn format_routes(routes: &[Route]) -> String {
    let text = |route: &Route| match &route.gw {
        Some(gateway) => format!("{} via {gateway}", route.dst),
        None => route.dst.clone(),
    };
    joined(&routes.iter().map(text).collect::<Vec<_>>())
}
