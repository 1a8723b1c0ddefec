//! Runs the first stages for all commands: reads the files, resolves their tables, and yields the facts.

use api::plural::counted;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::progress::Progress;
use ipam_types::command::Range;
use ipam_types::name::Name;

use super::slices::SlicePlacer;
use super::tables::{ResolvedTables, TableCheck, resolve_tables, save_mapping};
use crate::args::{Import, Task};
use crate::facts::origin::SourceLine;
use crate::facts::servers::ServerFacts;
use crate::facts::{Fact, Item};
use crate::inventory::loader::Loader;
use crate::inventory::pools::ImportPoolIndex;
use crate::plan::layout::with_networks;
use crate::read::files::{ImportInputs, StreamedFileQueue};
use crate::read::parsed_row::ParsedRow;
use crate::resolve::{ImportTables, TableFacts, complete_octets_from_pool};

/// The number of rows between two updates of the progress display.
const PROGRESS_INTERVAL_ROWS: usize = 500;

/// The content of a command's files.
pub(super) struct Input {
    /// The items to handle first: the notes, the networks of the tables, and the rows before the first claim of each
    /// streamed file.
    pub(super) head: Vec<Item>,
    pub(super) servers: ServerFacts,
    /// Addresses that cells mention as used, and that are already allocated. An import does nothing for them.
    pub(super) held_mentions: Vec<Fact>,
    /// The existing pools, and the pools that will be created for the networks of the tables.
    pub(super) planned: ImportPoolIndex,
    pub(super) rows: Rows,
    pub(super) progress: Progress,
}

/// The rows that follow `Input::head`: first those of the streamed files, then those of the tables.
pub(super) struct Rows {
    tenant: Name,
    streams: StreamedFileQueue,
    pub(super) tables: TableFacts,
    /// The number of rows so far, which is also the next row's number. The rows of the tables have the first numbers,
    /// and the servers' subnets the next.
    pub(super) count: usize,
}

impl Input {
    /// Resolves and checks the tables of the files, and returns the files' content as facts.
    ///
    /// # Errors
    /// A file cannot be read, or a table has addresses that would stay free.
    pub(super) async fn resolve<'a>(
        context: &'a Context,
        import: &'a Import,
        task: Task,
        files: ImportInputs,
        loader: &mut Loader<'a>,
    ) -> Result<Self, CliError> {
        if let Some((at, cell)) = &files.tables.first_unmapped {
            let text = format!(
                "{}: the mapping does not mention {cell:?}, which may have an address",
                at.at()
            );
            // A recovery must stop here, because it would open the address's pool while the address is free. Other
            // commands only warn.
            if task == Task::Recover {
                return Err(CliError::File(format!(
                    "{text}. Map its table and column, or leave them out with skip = true or the field ignore. Nothing was changed"
                )));
            }
            files
                .progress
                .note(&format!("warning: {text}; all such cells are left out"));
        }
        let (tenant, mut servers) = (context.tenant()?, files.servers);
        let mut tables = ImportTables::new(
            files.tables.tables,
            files.tables.left_out,
            import.space(),
            task,
        )?;
        for note in &files.tables.notes {
            files.progress.note(note);
        }
        let count = tables.row_count() + servers.subnets.len();
        let mut rows = Rows {
            tenant: tenant.clone(),
            streams: files.streams,
            tables: TableFacts::default(),
            count,
        };
        let mut leading = SlicePlacer {
            context,
            tenant,
            import,
            loader,
        }
        .expand_slices(files.leading_rows)
        .await?;
        leading.extend(tables.parse_native_pool_rows(tenant));
        let mut head: Vec<Item> = files.notes.into_iter().map(Item::Note).collect();
        head.extend(
            leading
                .into_iter()
                .map(|(source, parsed)| rows.number(source, parsed)),
        );
        if !servers.is_empty() {
            let pools = loader.load(import.space()).await?.clone();
            let pools = with_networks(pools, head.iter().filter_map(Item::fact), import.space());
            complete_subnets(&mut servers, &pools, import.space(), task)?;
            loader.load_forced_pool().await?;
        }
        let (mut planned, mut held_mentions) = (ImportPoolIndex::default(), Vec::new());
        let scanned = &files.scanned;
        let has_cells = tables.row_count() > 0
            || import.write_mapping.is_some()
            || scanned.iter().any(|it| !it.found.is_empty());
        if has_cells {
            for space in tables.spaces() {
                loader.load(space).await?;
            }
            for fact in head.iter().filter_map(Item::fact) {
                loader.load_for(fact).await?;
            }
            loader.load_forced_pool().await?;
            if let Some(pool) = &import.pool {
                complete_octets_from_pool(&mut tables, &pool.name, &loader.pools);
            }
            let ResolvedTables {
                mut assignment,
                pools,
                notes,
            } = resolve_tables(
                tables,
                &mut head,
                &servers,
                loader.pools.clone(),
                import.space(),
            );
            planned = pools;
            if let Some(path) = &import.write_mapping {
                save_mapping(path, &mut assignment, &files.tables.stops, &files.progress)
                    .inspect_err(|_| files.progress.end())?;
            }
            let check = TableCheck {
                import,
                task,
                loader,
                progress: &files.progress,
                assignment: &assignment,
                pools: &mut planned,
            };
            held_mentions = check
                .run(scanned, notes, &mut head)
                .await
                .inspect_err(|_| files.progress.end())?;
            rows.tables = TableFacts::new(assignment);
        }
        Ok(Self {
            head,
            servers,
            held_mentions,
            planned,
            rows,
            progress: files.progress,
        })
    }
}

impl Rows {
    pub(super) async fn next_streamed(
        &mut self,
        progress: &Progress,
    ) -> Result<Option<Item>, CliError> {
        show_progress(progress, self.count - self.tables.row_count());
        let next = self.streams.next().await?;
        Ok(next.map(|(source, parsed)| self.number(source, parsed)))
    }

    pub(super) fn of_table_row(
        &self,
        row: usize,
        pools: &ImportPoolIndex,
        progress: &Progress,
    ) -> Vec<Item> {
        show_progress(progress, self.count - self.tables.row_count() + row);
        self.tables.row_items(row, pools, &self.tenant)
    }

    fn number(&mut self, mut source: SourceLine, parsed: ParsedRow) -> Item {
        source.row = self.count;
        self.count += usize::from(!matches!(parsed, ParsedRow::Remark(_)));
        parsed.into_item(source, &self.tenant)
    }
}

/// Completes the servers' subnets with what their own file cannot know: a netmask that only the pool has, and the
/// ranges that another server leases.
fn complete_subnets(
    servers: &mut ServerFacts,
    pools: &ImportPoolIndex,
    space: &Name,
    task: Task,
) -> Result<(), CliError> {
    // Do not reserve excluded addresses that another server leases. When two DHCP servers split a scope, each excludes
    // the other's part.
    let leased = Range::coalesce(servers.subnets.iter().flat_map(|it| &it.ranges).copied());
    for subnet in &mut servers.subnets {
        subnet.reserved = subnet
            .reserved
            .iter()
            .flat_map(|it| it.without(leased.iter().copied()))
            .collect();
    }
    for subnet in servers.subnets.iter_mut().filter(|it| !it.has_mask) {
        // Take the first space that fits. If several spaces have the range, the plan refuses it later.
        let fitting = pools.fitting_pools(subnet.prefix);
        let space = fitting.first().map_or(space, |(space, _)| space);
        let pool = pools.innermost_pool_containing(space, subnet.prefix);
        // Take the subnet only from a pool without child pools, because a pool with children is not a subnet.
        match pool.filter(|(block, _)| pools.pools_within(space, *block).count() == 1) {
            Some((block, _)) => subnet.prefix = block,
            None if task == Task::Compare => {}
            None => {
                return Err(CliError::File(format!(
                    "{}: the range has no netmask, and its subnet has no pool. Add the netmask to that line, or create the pool first. Nothing was changed",
                    subnet.at
                )));
            }
        }
    }
    Ok(())
}

fn show_progress(progress: &Progress, rows: usize) {
    if rows % PROGRESS_INTERVAL_ROWS == 1 {
        progress.set_status(counted(rows, "row"));
    }
}
