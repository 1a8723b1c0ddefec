//! `ipamctl compare`. It changes nothing.

use std::collections::BTreeMap;

use api::plural::counted;
use client::Filter;
use ctl_core::args::Format;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;
use ipam_types::name::Name;

use super::input::Input;
use crate::args::{Compare, Import, Task};
use crate::facts::Item;
use crate::facts::skip_reason::SkipReason;
use crate::inventory::claims::Inventory;
use crate::inventory::loader::{Loader, fetch_allocations_without_claim};
use crate::plan::compare::{Comparison, Discrepancies};
use crate::plan::observed::{Observed, Sighting};
use crate::plan::options::PlanOptions;
use crate::read::files::ImportInputs;
use crate::text::columns::format_csv_row;

/// Lists the differences between the addresses that the files show in use and the cluster's claims.
pub async fn run(context: &Context, compare: &Compare) -> Result<(), CliError> {
    let (client, tenant, import) = (&context.client, context.tenant()?, compare.as_import());
    let options = PlanOptions::of(&import, tenant);
    let mut observed = observe(context, &import, &options).await?;
    for note in observed.take_notes() {
        output::note(&note);
    }
    let mut inventory = Inventory::load_pools_only(client, tenant).await?;
    let pools = inventory.index.clone();
    let mut comparison = Comparison::new(&observed, &inventory, compare.unseen);
    if let Some((first, at)) = comparison.outside.first_key_value() {
        let count = format_address_count(comparison.outside.len());
        output::note(&format!(
            "not compared: {count} in no pool, such as {first} ({at})"
        ));
    }
    let (count, mut found) = (comparison.address_count(), Discrepancies::default());
    // Fail if there is nothing to compare. Otherwise a failed scan would look like a network without differences.
    if count == 0 {
        return Err(CliError::File(
            "nothing was compared: the files show no address of a pool in use".to_owned(),
        ));
    }
    for (name, pool) in pools.existing() {
        let Some(part) = comparison.take_pool(pool) else {
            continue;
        };
        let filter = Filter::new().by("pool", name.as_str());
        inventory
            .load_matching_claims(client, tenant, filter, 0, |it| part.concerns(it))
            .await?;
        let others = if part.is_all_claimed(&inventory) {
            BTreeMap::new()
        } else {
            fetch_allocations_without_claim(context, pool).await?
        };
        part.compare(&inventory, &others, &mut found);
    }
    let Discrepancies { findings, unknown } = found;
    if !findings.is_empty() || matches!(context.output.format(), Format::Json | Format::Yaml) {
        context.output.list(&findings, None)?;
    }
    if let Some(path) = &compare.unknown {
        let what = format!("cannot write {}", path.display());
        std::fs::write(path, rows_for_import(unknown.into_iter()))
            .map_err(|source| CliError::Local { what, source })?;
    }
    let summary = format!(
        "{} compared, {}",
        format_address_count(count),
        counted(findings.len(), "finding")
    );
    if !findings.is_empty() {
        return Err(CliError::Partial(summary));
    }
    output::note(&summary);
    Ok(())
}

async fn observe<'a>(
    context: &Context,
    import: &Import,
    options: &'a PlanOptions,
) -> Result<Observed<'a>, CliError> {
    let (mut loader, mut observed) = (Loader::new(context, import), Observed::new(options));
    let files = ImportInputs::new(import, &options.tenant, Task::Compare).await?;
    let Input {
        head,
        servers,
        held_mentions,
        planned,
        mut rows,
        progress,
    } = Input::resolve(context, import, Task::Compare, files, &mut loader).await?;
    for row in 0..rows.tables.row_count() {
        for item in rows.of_table_row(row, &planned, &progress) {
            observed
                .add(item, &mut loader.pools)
                .map_err(CliError::File)?;
        }
    }
    for reason in [SkipReason::NetworkInText, SkipReason::ScanTarget] {
        observed.networks.extend(
            rows.tables
                .tables()
                .skipped_text_blocks(reason)
                .map(|it| (import.space().clone(), it)),
        );
    }
    observed
        .add_servers(servers, import.space(), &loader.pools)
        .map_err(CliError::File)?;
    let mut add = async |item: Item| {
        if let Some(fact) = item.fact() {
            loader.load_for(fact).await?;
        }
        observed
            .add(item, &mut loader.pools)
            .map_err(CliError::File)
    };
    for item in held_mentions.into_iter().map(Item::Fact).chain(head) {
        add(item).await?;
    }
    while let Some(item) = rows.next_streamed(&progress).await? {
        add(item).await?;
    }
    progress.end();
    Ok(observed)
}

/// Formats the sightings and their spaces as a CSV table that `ipamctl import` can read.
fn rows_for_import<'a>(sightings: impl Iterator<Item = (&'a Sighting, &'a Name)>) -> String {
    let mut text = format_csv_row(["Address", "Hostname", "MAC", "Status", "VRF"]);
    for (one, space) in sightings {
        let mac = one.mac.as_deref().unwrap_or_default();
        text += &format_csv_row([
            &one.address.to_string(),
            one.name.as_str(),
            mac,
            "used",
            space.as_str(),
        ]);
    }
    text
}

fn format_address_count(count: usize) -> String {
    format!(
        "{count} {}",
        if count == 1 { "address" } else { "addresses" }
    )
}
