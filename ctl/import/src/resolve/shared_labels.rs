//! Corrects a host's DNS name and MAC address with what the other rows say.

use std::collections::{HashMap, HashSet};

use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL};

use super::entries::{AddressEntry, Entries, EntryDisposition};
use super::host_labels::{ORIGINAL_DNS_NAME_ANNOTATION, entry_macs, takes_row_dns_name_and_mac};
use super::tables::ImportTables;
use crate::facts::details::Details;
use crate::mapping::field::ColumnMeaning;
use crate::text::address::AddressSpan;
use crate::text::sanitize_names::is_same_host;

#[derive(Debug, Default)]
pub(super) struct SharedLabels {
    /// The labels that rows of later tables have for a host, by space and address.
    of_other_tables: HashMap<(u32, AddressSpan), Vec<(&'static str, String)>>,
    /// The deprecated addresses that lose their DNS name, because an active address has the same name.
    superseded: HashSet<(u32, AddressSpan)>,
}

/// Whether a `later` row with the same address as `first` describes the same host, and so may add labels. A DHCP lease
/// or a sighting never does, because it may be of another device.
pub(super) fn adds_labels(
    tables: &ImportTables,
    first: &AddressEntry,
    later: &AddressEntry,
) -> bool {
    let [(table, row), (other, other_row)] = [first.row, later.row].map(|it| tables.locate_row(it));
    let (name, other_name) = (table.row_name(row), other.row_name(other_row));
    let names_agree =
        other_name.is_empty() || is_same_host(name, other_name) || is_same_host(other_name, name);
    !other.may_have_leases()
        && (table.grid.file != other.grid.file
            || (table.grid.headings != other.grid.headings && names_agree))
}

pub(super) fn find_shared_labels(entries: &Entries) -> SharedLabels {
    let mut shared = SharedLabels::default();
    let hosts = entries
        .all
        .iter()
        .filter(|it| takes_row_dns_name_and_mac(entries, it));
    for entry in hosts.clone() {
        let EntryDisposition::SameAs(first) = entry.disposition else {
            continue;
        };
        let (table, row) = entries.tables.locate_row(entry.row);
        if adds_labels(&entries.tables, &entries.all[first as usize], entry) {
            let cells = table.cells(row);
            let labels = shared
                .of_other_tables
                .entry((entry.space, entry.span))
                .or_default();
            labels.extend(table.row_dns_name(&cells).map(|it| (DNS_NAME_LABEL, it)));
            labels.extend(entry_macs(entries, entry).map(|it| (MAC_LABEL, it.join(", "))));
        }
    }
    let name_of = |entry: &AddressEntry| {
        let (table, row) = entries.tables.locate_row(entry.row);
        Some((
            entry.space,
            entry.span.first.is_ipv4(),
            table.row_dns_name(&table.cells(row))?,
        ))
    };
    let (deprecated, active): (Vec<_>, Vec<_>) = hosts.partition(|entry| {
        let ((table, row), state) = (entries.tables.locate_row(entry.row), &ColumnMeaning::State);
        table.columns.has_column_meaning(state)
            && table
                .cells(row)
                .first_with_meaning(state)
                .eq_ignore_ascii_case("deprecated")
    });
    if !deprecated.is_empty() {
        let names: HashSet<_> = active.into_iter().filter_map(name_of).collect();
        let superseded = deprecated
            .into_iter()
            .filter(|it| name_of(it).is_some_and(|it| names.contains(&it)));
        shared
            .superseded
            .extend(superseded.map(|it| (it.space, it.span)));
    }
    shared
}

impl SharedLabels {
    /// Adds the labels that other rows have for a host, and removes a DNS name that has moved to another address.
    pub(super) fn apply(&self, entry: &AddressEntry, details: &mut Details) {
        let key = (entry.space, entry.span);
        for (label, value) in self.of_other_tables.get(&key).into_iter().flatten() {
            details
                .labels
                .entry((*label).to_owned())
                .or_insert_with(|| value.clone());
        }
        if self.superseded.contains(&key)
            && let Some(name) = details.labels.remove(DNS_NAME_LABEL)
        {
            details.annotate(ORIGINAL_DNS_NAME_ANNOTATION, &name);
        }
    }
}
