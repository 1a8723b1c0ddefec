//! Checks the finished plan against the rows.
//!
//! 1. A host's claim has the mask, the name and the MAC address of its own cells. Otherwise the import stops.
//! 2. No range that the import has inferred fills a pool. Otherwise it stops.
//! 3. A cell that is not kept as it was written is reported with its line.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use api::host_labels::macs_in_label;
use ipam_types::name::LABEL_VALUE_BYTES_MAX;
use ipam_types::prefix::Prefix;

use super::assignment::Assignment;
use super::authority::is_for_dhcp_clients;
use super::bounds::says_range_is_used;
use super::entries::{AddressEntry, Entries, EntryDisposition};
use super::host_labels::{DNS_NAME_WORDS, entry_macs, mac_meaning};
use super::row_addresses::{AddressRole, IMPLIED_PREFIX_LENGTH_MIN};
use crate::args::Task;
use crate::facts::findings::Findings;
use crate::grid::TableSource;
use crate::inventory::pools::{ImportPoolIndex, enclosing_blocks};
use crate::mapping::field::ColumnMeaning;
use crate::text::address::{self, AddressItem};
use crate::text::bounds::covers_whole_network;
use crate::text::sanitize_names::{has_foreign_letters, is_same_host};
use crate::text::words::heading_has_any_word;

/// The hosts that state each subnet, by space.
type StatedSubnets<'a> = BTreeMap<(u32, Prefix), Vec<&'a AddressEntry>>;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Deviation {
    Mask,
    /// The pool's mask overrides the mask in a row. The field says whether the address has a pool.
    OverriddenMask(bool),
    Name,
    Mac,
    FullPool,
    /// A text is cut to its limit. The field is the name of the text, such as "description".
    Cut(String),
    InvalidMac,
    SeveralMacs,
    InvalidDnsName,
    ForeignName,
}

/// Compares each entry with its cells. Returns the differences that stop the import, and adds the others to `notes`.
pub(crate) fn check_plan(
    assignment: &Assignment,
    pools: &ImportPoolIndex,
    notes: &mut Vec<String>,
) -> Vec<String> {
    let entries = &assignment.entries;
    let (mut stops, mut remarks, mut stated) =
        (Findings::new(), Findings::new(), StatedSubnets::new());
    for entry in entries
        .all
        .iter()
        .filter(|it| it.disposition == EntryDisposition::Import || it.role == AddressRole::Network)
    {
        let location = || entries.tables.location(entry.row);
        if let (AddressRole::Reserved, Some(subnet)) = (entry.role, entry.stated_subnet()) {
            report_overridden_mask(entries, entry, subnet, pools, &mut remarks);
        }
        if matches!(entry.role, AddressRole::Host | AddressRole::Extra) {
            for subnet in stated_subnets(entries, entry) {
                if subnet.is_single() {
                    report_overridden_mask(entries, entry, subnet, pools, &mut remarks);
                } else {
                    stated.entry((entry.space, subnet)).or_default().push(entry);
                }
            }
            if let Some((cause, text)) = other_holder(entries, entry) {
                stops.add(cause, location(), || text);
            }
        } else if let Some(text) = filled_pool(assignment, entry, pools) {
            stops.add(Deviation::FullPool, location(), || text);
        }
        if !entry.is_secondary
            && matches!(
                entry.role,
                AddressRole::Network | AddressRole::Host | AddressRole::Range | AddressRole::Native
            )
        {
            find_cells_not_kept(entries, entry, &mut remarks);
        }
    }
    // With `--pool`, the user has chosen the pool and its mask, so another mask is only reported.
    if pools.has_forced_pool() {
        check_masks(entries, &stated, pools, &mut remarks);
    } else {
        check_masks(entries, &stated, pools, &mut stops);
    }
    notes.extend(remarks.into_messages());
    // In a recovery, only report the differences. A recovery must record what is in use without waiting for a corrected
    // sheet.
    if entries.tables.task == Task::Recover {
        notes.extend(stops.into_messages());
        return Vec::new();
    }
    stops.into_messages()
}

/// The subnets that a row states for a host: in a column of networks, in the host's own cell, and in a column of masks.
fn stated_subnets(entries: &Entries, entry: &AddressEntry) -> BTreeSet<Prefix> {
    let (table, row) = entries.tables.locate_row(entry.row);
    let (host, column) = (entry.span.first, entry.column as usize);
    let mut lengths = vec![entry.subnet];
    let mut others = table
        .columns
        .indexes_with(&[ColumnMeaning::Network, ColumnMeaning::Mask]);
    if entry.subnet.is_some() && others.next().is_some() {
        let cells = table.cells(row);
        if let [AddressItem::Host(_, Some(own))] =
            address::scan_for_addresses(cells.at(column)).items[..]
            && !address::has_pair_shorthand(cells.at(column), host)
        {
            lengths.push(Some(own.length()));
        }
        let mask = cells.mask_column(column, !entry.is_secondary && host.is_ipv4());
        lengths.push(mask.and_then(|at| address::parse_length_or_netmask(cells.at(at))));
    }
    let subnets = lengths
        .into_iter()
        .filter_map(|it| Prefix::around(host, it?));
    subnets
        .filter(|it| it.length() >= IMPLIED_PREFIX_LENGTH_MIN)
        .collect()
}

/// Adds a note if a /32, or the mask of a reservation, differs from the pool's mask. The pool's mask counts.
fn report_overridden_mask(
    entries: &Entries,
    entry: &AddressEntry,
    stated: Prefix,
    pools: &ImportPoolIndex,
    notes: &mut Findings<Deviation>,
) {
    let (space, span) = (entries.space_of(entry), entry.span);
    let pool = entries.pool_of(entry, pools);
    let given = pool.map_or_else(
        || pools.suggested_network(space, stated),
        |(block, pool)| pool.subnet.unwrap_or(block),
    );
    if given != stated && entries.tables.table_of(entry.row).is_hand_written() {
        let (own, given) = (stated.length(), given.length());
        let cause = Deviation::OverriddenMask(pool.is_some());
        notes.add(cause, entries.tables.location(entry.row), || match pool {
            Some((_, pool)) => format!("{span} has the mask /{own}, but pool {} gives it /{given}", pool.name),
            None => format!("{span} has the mask /{own}, but the suggested pool would give it /{given}. A pool {stated} keeps the mask"),
        });
    }
}

fn check_masks(
    entries: &Entries,
    stated: &StatedSubnets<'_>,
    pools: &ImportPoolIndex,
    found: &mut Findings<Deviation>,
) {
    let networks = entries
        .all
        .iter()
        .filter(|it| it.role == AddressRole::Network);
    let others = entries.other_networks.iter().map(|it| (0, (*it).into()));
    let with_rows: HashSet<_> = networks
        .map(|it| (it.space, it.span))
        .chain(others)
        .collect();
    let line_of = |other: &AddressEntry, host: &AddressEntry| {
        entries
            .tables
            .location(other.row)
            .at_beside(&entries.tables.location(host.row))
    };
    let mut has_typo = false;
    // Detect a single host whose mask is longer than that of the hosts around it. One mistyped mask must not carve a
    // pool out of their subnet.
    for (&(space, subnet), hosts) in stated {
        let is_new = pools
            .find_exact(&entries.tables.spaces[space as usize], subnet)
            .is_some_and(|it| it.is_pending);
        let mut wider =
            enclosing_blocks(subnet).filter_map(|it| Some((it, stated.get(&(space, it))?)));
        if let [host] = hosts[..]
            && is_new
            && !with_rows.contains(&(space, subnet.into()))
            && let Some((wider, others)) = wider.find(|(_, others)| others.len() > 1)
        {
            has_typo = true;
            found.add(Deviation::Mask, entries.tables.location(host.row), || {
                let (span, own, count) = (host.span, subnet.length(), others.len());
                let at = line_of(others[0], host);
                format!("{span}/{own} disagrees with {count} hosts of {wider}, such as that in {at}. Correct the mask, or give {subnet} a row of its own{}", entries.tables.skipping_advice(host.row))
            });
        }
    }
    for (&(space, subnet), hosts) in stated.iter().filter(|_| !has_typo) {
        for host in hosts {
            let pool = entries.pool_of(host, pools);
            let pool = pool.map(|(block, pool)| (pool.subnet.unwrap_or(block), pool));
            let Some((planned, pool)) = pool.filter(|(planned, _)| *planned != subnet) else {
                continue;
            };
            let (span, name) = (host.span, &pool.name);
            let (own, given) = (subnet.length(), planned.length());
            let source = stated
                .get(&(space, planned))
                .map_or_default(|it| format!(", as in {}", line_of(it[0], host)));
            let edit = if pool.is_pending {
                String::new()
            } else {
                format!(", or run 'ipamctl pool edit {name} --subnet CIDR'")
            };
            let text = format!(
                "{span} has the mask /{own}, but pool {name} gives it /{given}{source}. Correct the row{edit}{}",
                entries.tables.skipping_advice(host.row)
            );
            found.add(Deviation::Mask, entries.tables.location(host.row), || text);
        }
    }
}

/// Returns an error if a host would get the name or the MAC address that its row has for another address.
fn other_holder(entries: &Entries, entry: &AddressEntry) -> Option<(Deviation, String)> {
    let (table, row) = entries.tables.locate_row(entry.row);
    let (column, span) = (entry.column as usize, entry.span);
    if !table.is_hand_written() {
        return None;
    }
    let describe = |what: &str, planned: &str, own: &str, at: usize| {
        let setting = table.column_setting(at, "label:KEY");
        format!(
            "{span} would get the {what} {planned}, not {own}. Put an empty column between two tables, or use {setting} if the row has one host"
        )
    };
    // The row's other hosts. An address of the other family belongs to the same host.
    let others = entries.of_row(entry.row).iter().filter(|it| {
        it.role.is_host()
            && it.column != entry.column
            && it.span.first.is_ipv4() == span.first.is_ipv4()
    });
    others.clone().next()?;
    if let Some(at) = table.columns.name_column_of(column) {
        let cells = table.cells(row);
        let named = cells.with_meaning(&ColumnMeaning::Name).next();
        let (own, (first, planned)) = (cells.at(at), named.unwrap_or((at, "")));
        // A column of DNS names is not compared with a column of other names, because one host may have both.
        let is_dns = |at| heading_has_any_word(&table.grid.heading(at), DNS_NAME_WORDS);
        if !own.is_empty()
            && !is_same_host(own, planned)
            && !is_same_host(planned, own)
            && is_dns(at) == is_dns(first)
        {
            return Some((Deviation::Name, describe("name", planned, own, at)));
        }
    }
    // Refuse a MAC address that is beyond an empty column and beside another address, because it may belong to a second
    // table.
    if let Some((at, mac)) = table.cells(row).with_meaning(&mac_meaning()).next()
        && (at.min(column)..at.max(column)).any(|it| table.mapped_column(it).is_none())
        && !table.columns.columns[at].is_literal
        && entry_macs(entries, entry).is_some()
        && !table.columns.is_companion(at)
        && let Some(other) = others
            .clone()
            .find(|it| at.abs_diff(it.column as usize) == 1)
    {
        let text = format!(
            "{span} would get the MAC address {mac}, which stands beside {}. Map two tables, or use {} if the row has one host",
            other.span,
            table.column_setting(at, "mac")
        );
        return Some((Deviation::Mac, text));
    }
    // If a row has several hosts and several MAC addresses, the second host must get the second MAC address.
    let before = others.filter(|it| it.column < entry.column);
    let rank = Some(before.count())
        .filter(|it| *it > 0 && table.columns.companion(column, &mac_meaning()).is_none())?;
    let (at, own) = table.cells(row).with_meaning(&mac_meaning()).nth(rank)?;
    let (own, planned) = (
        macs_in_label(own).join(", "),
        entry_macs(entries, entry)?.join(", "),
    );
    (!own.is_empty() && own != planned)
        .then(|| (Deviation::Mac, describe("MAC address", &planned, &own, at)))
}

/// Returns an error if an entry would fill a pool, although neither its cell, its heading nor a flag says that the range is in use.
fn filled_pool(
    assignment: &Assignment,
    entry: &AddressEntry,
    pools: &ImportPoolIndex,
) -> Option<String> {
    let entries = &assignment.entries;
    let (table, row) = entries.tables.locate_row(entry.row);
    let (at, span) = (entry.column as usize, entry.span);
    let column = &table.columns.columns[at];
    let is_inferred = match (entry.role, &table.grid.origin) {
        (AddressRole::Range, TableSource::FreeText) => !table
            .cells(row)
            .first_with_meaning(&ColumnMeaning::Description)
            .starts_with("range"),
        (AddressRole::Range, TableSource::Sheet) => {
            column.meaning == ColumnMeaning::First || !column.is_certain()
        }
        (role, origin) => role == AddressRole::Reserved && *origin == TableSource::Sheet,
    };
    if !is_inferred
        || says_range_is_used(&table.cells(row), at)
        || is_for_dhcp_clients(entries, entry, pools)
    {
        return None;
    }
    let (space, block) = (entries.space_of(entry), entry.block());
    let inside = pools
        .pools_within(space, block)
        .map(|(block, pool)| (*block, pool));
    let (_, pool) = inside
        .chain(pools.pool_for_block(space, block))
        .find(|(block, pool)| {
            covers_whole_network(span, *block, |it| {
                pool.gateway == Some(it) || assignment.holders.holder(entry.space, it).is_some()
            })
        })?;
    let advice = match &column.meaning {
        _ if table.grid.origin == TableSource::FreeText => {
            "write 'range' at the start of its line".to_owned()
        }
        ColumnMeaning::First | ColumnMeaning::Address => format!(
            "use {}",
            table.column_setting(at, &table.mapped_column(at)?.field.to_string())
        ),
        _ => format!("use {}", table.column_setting(at, "reserved")),
    };
    Some(format!(
        "{span} would fill pool {}. If these are only its bounds, write the network instead; if they are all in use, {advice}",
        pool.name
    ))
}

fn find_cells_not_kept(entries: &Entries, entry: &AddressEntry, notes: &mut Findings<Deviation>) {
    let (table, row) = entries.tables.locate_row(entry.row);
    let (cells, location) = (table.cells(row), || entries.tables.location(entry.row));
    if let Some(written) = table.invalid_mac(&cells) {
        notes.add(Deviation::InvalidMac, location(), || {
            format!("{written:?} is not a MAC address, and is kept only as an annotation")
        });
    }
    if let Some(macs) = entry_macs(entries, entry).filter(|it| it.len() > 1) {
        notes.add(Deviation::SeveralMacs, location(), || {
            format!(
                "{} gets the MAC addresses {}; 'ipamctl publish' gives a host a fixed address only if it has one",
                entry.span,
                macs.join(", ")
            )
        });
    }
    if let Some(written) = table
        .invalid_dns_name(&cells)
        .filter(|_| entry.role == AddressRole::Host)
    {
        notes.add(Deviation::InvalidDnsName, location(), || {
            format!(
                "{written:?} is not a valid host name with a domain, so the claim gets no DNS name"
            )
        });
    }
    let name = cells.first_with_meaning(&ColumnMeaning::Name);
    if has_foreign_letters(name) {
        notes.add(Deviation::ForeignName, location(), || {
            format!("a name has only Latin letters, so {name:?} is kept only as an annotation")
        });
    }
    let bytes: usize = cells.non_empty().map(|(_, cell)| cell.len() + 2).sum();
    if table.native.is_none() && bytes > LABEL_VALUE_BYTES_MAX {
        for (field, bytes_max) in table
            .row_details(row, entry.role == AddressRole::Network)
            .cut_to_limits()
        {
            notes.add(Deviation::Cut(field.clone()), location(), || {
                format!("its {field} is cut to {bytes_max} bytes")
            });
        }
    }
}
