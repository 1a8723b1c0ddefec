//! `ipamctl cluster recover FILE...`.

use api::plural::counted;
use client::{Client, Consistency, Filter};
use ctl_core::args::{DryRun, Format};
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::{output, vlans};
use ipam_types::name::Name;
use serde_json::json;

use super::input::Input;
use crate::apply::recovery::apply_recovery;
use crate::apply::recovery::rehearsal::Rehearsal;
use crate::apply::recovery::target::Live;
use crate::apply::recovery::tenant::recover_tenant;
use crate::args::{Import, RecoverFlags, Task};
use crate::facts::Item;
use crate::facts::origin::SourceLine;
use crate::facts::servers::ServerFacts;
use crate::inventory::allocations::Allocations;
use crate::inventory::claims::Inventory;
use crate::inventory::loader::Loader;
use crate::inventory::support::ExportSupport;
use crate::plan::options::PlanOptions;
use crate::plan::recovery::differences::RecoveryDiff;
use crate::plan::recovery::report::RecoveryChange;
use crate::plan::recovery::spaces::{check_unread_pool_cells, lacks_space};
use crate::plan::recovery::summary::describe_files;
use crate::plan::recovery::{Restored, plan_recovery};
use crate::read::files::ImportInputs;

/// Maximum number of unlisted claims that the table shows with `--keep-closed`; more are only counted. With that flag,
/// the files may have only a few rows, so that nearly every claim is unlisted.
const UNLISTED_SHOWN_MAX: usize = 20;

/// Makes a restored tenant agree with what the files show in use, and opens the pools that they cover.
pub async fn run(context: &Context, import: &Import, flags: RecoverFlags) -> Result<(), CliError> {
    if import.update
        || import.report.is_some()
        || import.grace.is_some()
        || import.write_mapping.is_some()
    {
        let reason = "--write-mapping, --grace, --update and --report are flags of import; '-o json' prints the differences";
        return Err(CliError::Usage(reason.to_owned()));
    }
    // Use linearizable reads, because a lagging node could show the state from before an earlier run of this command.
    let (client, tenant) = (
        &context.client.with_consistency(Consistency::Linearizable),
        context.tenant()?,
    );
    let recovery = client.tenant_recovery_show(tenant).await?.body;
    let restore_revision = recovery.restore_revision.ok_or_else(|| {
        let reason = "this cluster was not restored from a backup; 'ipamctl import' adds claims";
        CliError::Usage(reason.to_owned())
    })?;
    let mut files = ImportInputs::new(import, tenant, Task::Recover).await?;
    if let Some(fields) = files.take_tenant() {
        recover_tenant(context, fields, &recovery, import.dry_run).await?;
    }
    let mut loader = Loader::new(context, import);
    let lacks_shared_pools =
        import.pool.is_none() && import.space.is_none() && !loader.load_all_spaces().await?;
    let (items, servers, pool_cells) = read_all_facts(context, import, files, &mut loader).await?;
    for line in describe_files(&items, &servers, &recovery) {
        output::note(&line);
    }
    // Read the pools again, because the loader may have read only some spaces, and from a lagging node.
    let mut inventory = Inventory::new(loader.pools.reload(client, tenant).await?);
    inventory
        .load_matching_claims(client, tenant, Filter::new(), restore_revision, |_| true)
        .await?;
    let pools = &inventory.index;
    if import.pool.is_none() {
        check_unread_pool_cells(&pool_cells, pools).map_err(CliError::File)?;
    }
    let mut allocations = Allocations::load(client, tenant).await?;
    let named = items.iter().filter_map(|it| it.fact()?.named_pool());
    let mut facts = items.iter().filter_map(Item::fact);
    let searches_pools = !servers.is_empty() || facts.any(|it| lacks_space(it, pools));
    if searches_pools && lacks_shared_pools {
        output::note(
            "warning: this token cannot list other tenants' pools, so a row without a pool goes to a pool of this tenant; if an address is from a shared pool, write TENANT/NAME in the column pool",
        );
    }
    let shared: Vec<_> = pools.shared_pools().filter(|_| searches_pools).collect();
    allocations
        .load_shared_pools(client, tenant, named.chain(&import.pool).chain(&shared))
        .await?;
    let mut restored = Restored {
        recovery,
        inventory,
        allocations,
    };
    let mut plan = plan_recovery(
        items,
        servers,
        &mut restored,
        &PlanOptions::of(import, tenant),
        flags,
    )?;
    for note in &plan.notes {
        output::note(note);
    }
    if import.dry_run.dry_run {
        apply_recovery(
            &mut Rehearsal::new(client, tenant, &plan),
            client,
            tenant,
            &mut plan,
        )
        .await?;
    } else {
        apply_recovery(&mut Live { client, tenant }, client, tenant, &mut plan).await?;
        vlans::warn_of_new_sharing(client, tenant, plan.inventory.pools()).await;
    }
    print_recovery_report(context, &plan, import.dry_run)?;
    if let failed @ 1.. = plan.failed_count() {
        return Err(CliError::Partial(format!(
            "{} could not be applied, so no pool was opened; resolve each conflict, and run the command again",
            counted(failed, "row")
        )));
    }
    open_pools(client, tenant, &plan, import.dry_run).await
}

/// Reads all files. Returns their items, the servers' facts, and the cells of any column `pool` that is not read.
/// Afterwards, `loader` has the existing pools in which the facts may belong.
async fn read_all_facts<'a>(
    context: &'a Context,
    import: &'a Import,
    files: ImportInputs,
    loader: &mut Loader<'a>,
) -> Result<(Vec<Item>, ServerFacts, Vec<(SourceLine, String)>), CliError> {
    let Input {
        head: mut items,
        servers,
        held_mentions,
        planned,
        mut rows,
        progress,
    } = Input::resolve(context, import, Task::Recover, files, loader).await?;
    while let Some(item) = rows.next_streamed(&progress).await? {
        items.push(item);
    }
    items.extend(
        (0..rows.tables.row_count()).flat_map(|row| rows.of_table_row(row, &planned, &progress)),
    );
    for (source, range) in rows.tables.dhcp_ranges(&planned) {
        if !planned.overlaps_dhcp_range(&range.space, range.span) {
            items.push(Item::Note(format!("warning: {}: the backup lacks the DHCP range {}, which is recorded as claims; a later import of the file says how to convert them", source.at(), range.span)));
        }
    }
    items.extend(held_mentions.into_iter().map(Item::Fact));
    let mut support = ExportSupport::new(&context.client, context.tenant()?, &progress);
    for item in &mut items {
        if let Item::Fact(fact) = item {
            support.fit(fact).await?;
            loader.load_for(fact).await?;
        }
    }
    progress.end();
    Ok((items, servers, rows.tables.tables().unread_pool_cells()))
}

fn print_recovery_report(
    context: &Context,
    differences: &RecoveryDiff<'_>,
    dry_run: DryRun,
) -> Result<(), CliError> {
    let count = |change| {
        differences
            .lines
            .iter()
            .filter(|line| line.change == change)
            .count()
    };
    let (format, mut lines) = (context.output.format(), differences.lines.clone());
    if differences.flags.keep_closed
        && format == Format::Table
        && count(RecoveryChange::Unlisted) > UNLISTED_SHOWN_MAX
    {
        lines.retain(|it| it.change != RecoveryChange::Unlisted);
        output::note("the unlisted claims are only counted; '-o wide' lists them");
    }
    if !lines.is_empty() || matches!(format, Format::Json | Format::Yaml) {
        context.output.list(&lines, None)?;
    }
    output::note(&format!(
        "{} unchanged, {} added, {} replaced, {} released, {} unlisted and kept{}",
        differences.unchanged,
        count(RecoveryChange::Add) + count(RecoveryChange::Pool),
        count(RecoveryChange::Replace),
        count(RecoveryChange::Release),
        count(RecoveryChange::Unlisted),
        match (dry_run.dry_run, differences.has_replaceable_pool) {
            (true, _) => " (dry run)",
            (false, true) => " (nothing was applied)",
            (false, false) => "",
        }
    ));
    if differences.flags.release_unlisted
        && differences
            .unlisted_claims()
            .iter()
            .any(|it| !differences.coverage.has_ended(it))
    {
        output::note(
            "some unlisted claims are kept, since no file can know whether they have ended; release them yourself if so",
        );
    }
    for held in differences.kept_reservations() {
        output::note(&format!(
            "the reservation {} is in the backup, and not in the export; it is kept",
            held.short_description()
        ));
    }
    if differences.seen_in_dhcp_ranges > 0 {
        output::note(&format!(
            "{} in DHCP ranges left to the DHCP server; list any fixed host among them in a table with names",
            counted(differences.seen_in_dhcp_ranges, "sighting")
        ));
    }
    Ok(())
}

async fn open_pools(
    client: &Client,
    tenant: &Name,
    plan: &RecoveryDiff<'_>,
    dry_run: DryRun,
) -> Result<(), CliError> {
    let recovery = client.tenant_recovery_show(tenant).await?.body;
    for (pool, reason) in plan.openings(&recovery) {
        let ends_draining = plan.no_longer_draining.contains(pool);
        output::note(&match reason {
            Some(reason) if ends_draining => format!(
                "pool {pool} stays closed, and keeps draining as in the backup, so end its draining after 'ipamctl cluster recover --end': {reason}"
            ),
            Some(reason) => format!("pool {pool} stays closed: {reason}"),
            None if dry_run.dry_run => format!("pool {pool} would be opened (dry run)"),
            None => {
                let name =
                    Name::new(pool).map_err(|error| CliError::File(format!("{pool}: {error}")))?;
                if ends_draining {
                    client
                        .pool_edit(tenant, &name, &json!({ "drain": false }), None)
                        .await?;
                }
                client.pool_open(tenant, &name).await?;
                format!("pool {pool} opened")
            }
        });
    }
    if recovery.active {
        output::note(
            "'ipamctl cluster recover --status' shows what is still closed; '--end' ends the recovery",
        );
    }
    Ok(())
}
