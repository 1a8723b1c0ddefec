//! `ipamctl import`.

use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::progress::Progress;

use super::input::{Input, Rows};
use crate::apply::import::run::ImportRun;
use crate::args::{Import, Task};
use crate::facts::origin::SourceLine;
use crate::facts::servers::ServerFacts;
use crate::facts::{Addresses, Item, Subject};
use crate::inventory::loader::Loader;
use crate::plan::options::PlanOptions;
use crate::read::files::ImportInputs;

/// Imports the files, and prints the counts.
pub async fn run(context: &Context, mut import: Import) -> Result<(), CliError> {
    import.dry_run.dry_run |= import.write_mapping.is_some();
    let import = &import;

    let (options, mut loader) = (
        PlanOptions::of(import, context.tenant()?),
        Loader::new(context, import),
    );
    let files = ImportInputs::new(import, &options.tenant, Task::Import).await?;
    let Input {
        mut head,
        servers,
        rows,
        planned,
        progress,
        ..
    } = Input::resolve(context, import, Task::Import, files, &mut loader).await?;
    let subnets = servers.subnets.iter().zip(rows.tables.row_count()..);
    head.extend(subnets.map(|(it, row)| Item::Fact(it.network(import.space(), row, None))));
    if import.grace.is_some()
        && !head
            .iter()
            .filter_map(Item::fact)
            .any(|it| matches!(it.subject, Subject::Network(_)))
    {
        progress.end();
        let reason = "--grace applies to the networks of the files, and they have none; use 'ipamctl pool edit --grace'";
        return Err(CliError::Usage(reason.to_owned()));
    }
    let ranges = rows.tables.dhcp_ranges(&planned);
    drop(planned);
    let mut run = ImportRun::new(context, import, &options, loader, &progress)?;
    let outcome = apply_all(&mut run, head, servers, ranges, rows, import, &progress).await;
    run.finish(outcome).await
}

async fn apply_all(
    run: &mut ImportRun<'_>,
    head: Vec<Item>,
    servers: ServerFacts,
    ranges: Vec<(SourceLine, Addresses)>,
    mut rows: Rows,
    import: &Import,
    progress: &Progress,
) -> Result<(), CliError> {
    let space = import.space();
    for remark in &servers.remarks {
        progress.note(remark);
    }
    for item in head {
        run.apply_item(item).await?;
    }
    run.apply_networks().await?;
    // Apply the subnets' DHCP ranges before the claims, so that a DHCP lease in a new range gets no claim.
    let table_rows = rows.tables.row_count();
    run.apply_subnet_facts(&servers.subnets, table_rows).await?;
    // If reading a file fails midway, the earlier rows are still imported.
    let read = loop {
        match rows.next_streamed(progress).await {
            Ok(Some(item)) => run.apply_item(item).await?,
            end => break end.map(drop),
        }
    };
    run.apply_networks().await?;
    for range in &ranges {
        if run.add_dhcp_range(range, &ranges).await? {
            rows.tables.mark_dhcp_range_added(&range.1);
        }
    }
    if !ranges.is_empty() && !import.dry_run.dry_run {
        run.loader.invalidate();
        run.loader.load_forced_pool().await?;
    }
    for row in (0..table_rows).take_while(|_| read.is_ok()) {
        let pools = run.loader.load(rows.tables.row_space(row)).await?;
        for item in rows.of_table_row(row, pools, progress) {
            run.apply_item(item).await?;
        }
    }
    let mut reservations = Vec::new();
    for (subnet, row) in servers.subnets.iter().zip(table_rows..) {
        reservations.extend(subnet.reservations(space, row));
        if let Some(fact) = subnet
            .interface(space, row)
            .filter(|_| !rows.tables.assignment().has_row_for(space, subnet.prefix))
        {
            run.apply_item(Item::Fact(fact)).await?;
        }
    }
    run.finish_batches().await?;
    let has_row = |block| rows.tables.assignment().has_row_for(space, block);
    run.apply_host_facts(servers, rows.count, has_row).await?;
    for fact in reservations {
        run.apply_item(Item::Fact(fact)).await?;
    }
    run.finish_batches().await?;
    read
}
