//! Resolves the tables among the pools that their networks will get, and checks the result against the cluster.

use std::path::Path;

use api::views::Allocation;
use ctl_core::failure::CliError;
use ctl_core::progress::Progress;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::Purpose;

use crate::args::{Import, Task};
use crate::facts::origin::{Authority, Origin};
use crate::facts::servers::ServerFacts;
use crate::facts::{Addresses, Fact, Item, Network, ReservedFor, Subject};
use crate::inventory::loader::Loader;
use crate::inventory::pools::ImportPoolIndex;
use crate::plan::layout::with_networks;
use crate::read::open::FROM_TEXT_HINT;
use crate::read::options::WRITE_MAPPING_HINT;
use crate::read::options::has_extension;
use crate::resolve::{self, AddressesLeftFree, Assignment, ImportTables};
use crate::scanner::ScannedAddresses;
use crate::text::sanitize_names::REFUSED_ROW_NAME_PREFIX;

/// The tables after their addresses are assigned, and before they are checked.
pub(super) struct ResolvedTables {
    pub(super) assignment: Assignment,
    /// The existing pools, and the pools that the networks of all files will get.
    pub(super) pools: ImportPoolIndex,
    /// The messages for the user so far.
    pub(super) notes: Vec<String>,
}

/// Runs the phases of `resolve` up to the assignment, and adds the networks of the tables to `head`.
pub(super) fn resolve_tables(
    tables: ImportTables,
    head: &mut Vec<Item>,
    servers: &ServerFacts,
    pools: ImportPoolIndex,
    space: &Name,
) -> ResolvedTables {
    let pools = with_networks(pools, head.iter().filter_map(Item::fact), space);
    let blocks = servers
        .subnets
        .iter()
        .map(|it| it.prefix)
        .filter(|it| !it.is_single());
    let mut notes = Vec::new();
    let entries = resolve::read_entries(tables, blocks.collect(), &pools, &mut notes);
    let networks = resolve::find_networks(&entries, &pools, &mut notes);
    let others: Vec<Fact> = servers
        .subnets
        .iter()
        .map(|it| it.network(space, 0, None))
        .collect();
    let pools = with_networks(pools, networks.iter().chain(&others), space);
    head.extend(networks.into_iter().map(Item::Fact));
    ResolvedTables {
        assignment: resolve::assign_addresses(entries, &pools, &mut notes),
        pools,
        notes,
    }
}

/// Writes the guessed mapping to `path`. Then fails with the first of the errors in `stops`, which were held back so
/// that the user has a mapping to correct.
pub(super) fn save_mapping(
    path: &Path,
    assignment: &mut Assignment,
    stops: &[String],
    progress: &Progress,
) -> Result<(), CliError> {
    let name = path.display().to_string();
    let text = assignment.written_mapping(&name);
    if name == "-" {
        return Err(CliError::Usage(
            "--write-mapping needs the name of a file".to_owned(),
        ));
    }
    // Do not overwrite a file with other content: it may be an edited mapping, or one of the input sheets.
    if path.is_file() && !std::fs::read(path).is_ok_and(|it| it.is_empty() || it == text.as_bytes())
    {
        return Err(CliError::File(format!(
            "{name} exists; delete it, or choose another name"
        )));
    }
    std::fs::write(path, text).map_err(|source| CliError::Local {
        what: format!("cannot write {name}"),
        source,
    })?;
    progress.note(&format!(
        "wrote {name}; this is a dry run, and '--mapping {name}' imports with it"
    ));
    stops.first().map_or(Ok(()), |reason| {
        Err(CliError::File(format!(
            "{reason}\nhint: set its rows and fields in {name}"
        )))
    })
}

pub(super) struct TableCheck<'a> {
    pub(super) import: &'a Import,
    pub(super) task: Task,
    pub(super) loader: &'a Loader<'a>,
    pub(super) progress: &'a Progress,
    pub(super) assignment: &'a Assignment,
    pub(super) pools: &'a mut ImportPoolIndex,
}

impl TableCheck<'_> {
    /// Runs the checks, and adds their notes to `head`. Returns the addresses that cells mention and that are already allocated;
    /// they would have stopped the command if they were free.
    pub(super) async fn run(
        mut self,
        scanned: &[ScannedAddresses],
        mut notes: Vec<String>,
        head: &mut Vec<Item>,
    ) -> Result<Vec<Fact>, CliError> {
        let (assignment, only_reads) = (self.assignment, self.task == Task::Compare);
        let (mut stops, mut mentions) = (resolve::unreadable_row_messages(assignment), Vec::new());
        stops.extend(resolve::unread_octet_messages(assignment));
        if !only_reads {
            stops.extend(resolve::leasable_address_messages(assignment, self.pools));
        }
        for mut finding in resolve::find_addresses_left_free(assignment, self.pools) {
            mentions.extend(finding.examples.iter().filter(|_| finding.is_fatal).map(
                |(source, space, span)| {
                    let origin = Origin {
                        is_implied: true,
                        ..Origin::derived(source.clone(), Authority::Holder)
                    };
                    let addresses = Addresses {
                        parts: Vec::new(),
                        ..Addresses::unnamed(space, *span)
                    };
                    Fact::new(
                        origin,
                        Subject::Reservation(Box::new(addresses), ReservedFor::Other),
                    )
                },
            ));
            self.drop_allocated_addresses(&mut finding).await?;
            let list = if finding.is_fatal {
                &mut stops
            } else {
                &mut notes
            };
            list.extend(finding.message());
        }
        let account = resolve::account_for_addresses(
            assignment,
            scanned,
            self.pools,
            self.import.report.is_some() || only_reads,
        );
        // Report the unaccounted addresses only if there is no other error, because the addresses of an unreadable row
        // need no second message.
        if stops.is_empty() {
            stops = account.fatal_errors;
        }
        let reason = match (only_reads, stops.is_empty()) {
            (true, _) => "addresses that may be in use would be missed: nothing was compared",
            (false, false) => {
                "the import would leave addresses free that may be in use: nothing was changed"
            }
            (false, true) => "the result would differ from the rows: nothing was changed",
        };
        if self.task == Task::Import {
            self.forget_blocked_subnets(head).await?;
        }
        if only_reads {
            notes.clear();
        } else {
            notes.extend(resolve::row_remarks(assignment, self.pools));
            stops.extend(resolve::check_plan(assignment, self.pools, &mut notes));
            head.extend(account.summary.into_iter().map(Item::Note));
        }
        notes.splice(..0, resolve::column_remarks(assignment.tables()));
        if !stops.is_empty() {
            self.print_stops(&stops);
            return Err(CliError::File(reason.to_owned()));
        }
        head.extend(account.skipped);
        // Drop repeated notes, because the tables of one file may cause the same remarks.
        notes.dedup();
        head.extend(notes.into_iter().map(Item::Note));
        Ok(mentions)
    }

    fn print_stops(&self, stops: &[String]) {
        for stop in stops {
            self.progress.note(&format!("error: {stop}"));
        }
        if self.assignment.tables().has_guessed_table() {
            self.progress.note(WRITE_MAPPING_HINT);
        }
        let are_sheets =
            self.import.files.iter().all(|file| {
                has_extension(file, &["csv", "tsv", "md", "xlsx", "xlsb", "xls", "ods"])
            });
        if self.import.from.is_none()
            && self.import.mapping.is_none()
            && !self.assignment.tables().has_free_text_table()
            && !are_sheets
        {
            self.progress.note(FROM_TEXT_HINT);
        }
    }

    /// Removes the pending pool of a subnet that has no row, if the enclosing pool already has allocations in the subnet. The pool
    /// could not be created, so the hosts would be claimed from the enclosing pool.
    async fn forget_blocked_subnets(&mut self, head: &[Item]) -> Result<(), CliError> {
        for fact in head
            .iter()
            .filter_map(Item::fact)
            .filter(|it| it.origin.is_implied)
        {
            let Subject::Network(Network::Subnet(subnet)) = &fact.subject else {
                continue;
            };
            let (space, block) = (&subnet.space, subnet.block);
            let Some(pool) = self
                .pools
                .find_exact(space, block)
                .filter(|it| it.is_pending)
            else {
                continue;
            };
            if self.assignment.is_network_of_other_file(block)
                || self
                    .loader
                    .pools
                    .innermost_pool_containing(space, block)
                    .is_none()
            {
                continue;
            }
            let taken = self
                .loader
                .list_allocations(space, "within", block.to_string())
                .await?;
            // An allocation does not count if an earlier import of these rows made it, or if it reserves the subnet's first or last
            // address.
            let is_in_use = |one: &Allocation| match &one.claim {
                Some(name) => {
                    !name.as_str().starts_with(REFUSED_ROW_NAME_PREFIX)
                        && !self.assignment.has_row_for(space, one.cidr.0)
                }
                None => ![block.first(), block.last()]
                    .map(Prefix::single)
                    .contains(&one.cidr.0),
            };
            if taken.iter().any(is_in_use) {
                self.pools.remove_pending_pool(&pool.name.clone());
            }
        }
        Ok(())
    }

    /// Removes the addresses that the cluster has already allocated from a finding, because they will not be free.
    async fn drop_allocated_addresses(
        &self,
        finding: &mut AddressesLeftFree,
    ) -> Result<(), CliError> {
        if !finding.examples_are_exhaustive() {
            return Ok(());
        }
        for (at, space, span) in std::mem::take(&mut finding.examples) {
            let taken = self
                .loader
                .list_allocations(&space, "contains", span.first.to_string())
                .await?;

            if !taken
                .iter()
                .filter(|one| one.cidr.0.contains_address(span.last))
                .any(|one| {
                    one.purpose != Purpose::Child && !one.awaits_reclaim() && !one.is_dhcp_range()
                })
            {
                finding.examples.push((at, space, span));
            }
        }
        Ok(())
    }
}
