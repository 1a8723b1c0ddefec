//! Corrects a host's DNS name and MAC address with what the other rows say.

use std::collections::{HashMap, HashSet};

use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL};

use super::host_labels::ORIGINAL_DNS_NAME_ANNOTATION;
use super::{AddressEntry, EntryDisposition, ImportTables};
use crate::facts::details::Details;
use crate::mapping::field::ColumnMeaning;
use crate::text::address::AddressSpan;

#[derive(Debug, Default)]
pub(super) struct SharedLabels {
    /// By space and address, the labels from the rows of later files.
    of_other_files: HashMap<(u32, AddressSpan), Vec<(&'static str, String)>>,
    /// The deprecated addresses whose DNS name an active one has.
    superseded: HashSet<(u32, AddressSpan)>,
}

impl ImportTables {
    pub(super) fn find_shared_labels(&self) -> SharedLabels {
        let mut shared = SharedLabels::default();
        let hosts = self
            .entries
            .iter()
            .filter(|it| self.takes_row_dns_name_and_mac(it));
        for entry in hosts.clone() {
            let EntryDisposition::SameAs(first) = entry.disposition else {
                continue;
            };
            let (table, row) = self.locate_row(entry.row);
            let other = self.locate_row(self.entries[first as usize].row).0;
            // A lease or a sighting may be of another machine.
            if table.grid.file != other.grid.file && !table.may_have_leases() {
                let cells = table.cells(row);
                let labels = shared
                    .of_other_files
                    .entry((entry.space, entry.span))
                    .or_default();
                labels.extend(table.row_dns_name(&cells).map(|it| (DNS_NAME_LABEL, it)));
                labels.extend(self.entry_macs(entry).map(|it| (MAC_LABEL, it.join(", "))));
            }
        }
        let name_of = |entry: &AddressEntry| {
            let (table, row) = self.locate_row(entry.row);
            Some((
                entry.space,
                entry.span.first.is_ipv4(),
                table.row_dns_name(&table.cells(row))?,
            ))
        };
        let (deprecated, active): (Vec<_>, Vec<_>) = hosts.partition(|entry| {
            let ((table, row), state) = (self.locate_row(entry.row), &ColumnMeaning::State);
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
}

impl SharedLabels {
    /// Corrects the labels of a host.
    pub(super) fn apply(&self, entry: &AddressEntry, details: &mut Details) {
        let key = (entry.space, entry.span);
        for (label, value) in self.of_other_files.get(&key).into_iter().flatten() {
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
