//! Sets the labels `dns-name` and `mac` of a claim from its row.
//!
//! DNS and DHCP servers are fed from these labels, so only valid values get in, and only for the host's own addresses. Any other
//! value is kept as an annotation. The labels of ipamd's own format do not pass through here, so an export is imported as it is.

use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, macs_in_label, parse_dns_name, parse_mac};
use serde_json::{Map, Value};

use super::entries::{AddressEntry, Entries};
use super::row_addresses::AddressRole;
use super::table::{ClassifiedTable, RowCells};
use crate::facts::details::Details;
use crate::grid::TableSource;
use crate::mapping::column_statistics::is_domain_name;
use crate::mapping::field::ColumnMeaning;
use crate::text::sanitize_names::add_annotation;
use crate::text::words::{heading_has_any_word, normalize_heading, word_list_contains};

/// The annotation that keeps the original text of a DNS name cell, if the claim does not get that text as its DNS name.
pub(super) const ORIGINAL_DNS_NAME_ANNOTATION: &str = "writtenDnsName";
/// The annotation that keeps the original text of a MAC address cell, if it differs from the claim's label `mac`.
const ORIGINAL_MAC_ANNOTATION: &str = "writtenMac";
pub(super) const DNS_NAME_WORDS: &str = "dns fqdn dnsname";

/// Whether an entry gets the DNS name and MAC address of its row. The row's own host does, and so does its address of the other
/// family. A range or a further interface does not.
pub(super) fn takes_row_dns_name_and_mac(entries: &Entries, entry: &AddressEntry) -> bool {
    if entry.role != AddressRole::Extra {
        return entry.role == AddressRole::Host;
    }
    let own = &entries.of_row(entry.row)[0];
    own.span.first.is_ipv4() != entry.span.first.is_ipv4() && !entries.is_further_interface(entry)
}

/// Returns the MAC addresses of a host. They come from the MAC column that is paired with the host's column if there is
/// such a column, and otherwise from the row.
pub(super) fn entry_macs(entries: &Entries, entry: &AddressEntry) -> Option<Vec<String>> {
    let (columns, cells) = (
        &entries.tables.table_of(entry.row).columns,
        entries.tables.cells_of(entry.row),
    );
    match columns.companion(entry.column as usize, &mac_meaning()) {
        Some(own) => macs_in_cell(cells.at(own)).filter(|_| entry.role.is_host()),
        None => row_macs(&cells).filter(|_| {
            entry.role == AddressRole::Native || takes_row_dns_name_and_mac(entries, entry)
        }),
    }
}

/// Sets the labels `dns-name` and `mac` in an entry's `details`. A cell that differs from the label is kept as an annotation.
pub(super) fn set_host_labels(entries: &Entries, entry: &AddressEntry, details: &mut Details) {
    let (table, row) = entries.tables.locate_row(entry.row);

    for (key, annotation, parse, value) in [
        (
            DNS_NAME_LABEL,
            ORIGINAL_DNS_NAME_ANNOTATION,
            parse_dns_name as fn(&str) -> _,
            table
                .row_dns_name(&table.cells(row))
                .filter(|_| takes_row_dns_name_and_mac(entries, entry)),
        ),
        (
            MAC_LABEL,
            ORIGINAL_MAC_ANNOTATION,
            parse_mac,
            entry_macs(entries, entry).map(|macs| macs.join(", ")),
        ),
    ] {
        if let Some(written) = details.labels.remove(key)
            && (value.is_none() || parse(&written).ok() != value)
        {
            details.annotate(annotation, &written);
        }
        details
            .labels
            .extend(value.map(|value| (key.to_owned(), value)));
    }
}

impl ClassifiedTable {
    /// Lists which of the labels `dns-name` and `mac` have no column in the table, so that its rows say nothing about
    /// them.
    pub(super) fn find_unknown_labels(&self) -> &'static [&'static str] {
        let has_column = |key| {
            self.grid.origin != TableSource::FreeText
                && self.columns.has_column_meaning(&label_column_meaning(key))
        };
        let has_names = self.grid.has_heading_with(DNS_NAME_WORDS) || has_column(DNS_NAME_LABEL);
        match (has_names, has_column(MAC_LABEL)) {
            (true, true) => &[],
            (true, false) => &[MAC_LABEL],
            (false, true) => &[DNS_NAME_LABEL],
            (false, false) => &[DNS_NAME_LABEL, MAC_LABEL],
        }
    }

    /// Returns the label (`dns-name` or `mac`) that an extra column such as `FQDN` or `MAC` sets in a table with
    /// ipamd's own headings. Returns `None` for any other column.
    pub(super) fn native_host_label(&self, index: usize) -> Option<&'static str> {
        let native = self.native.as_ref().filter(|it| !it.is_pool_table)?;
        let column = &self.columns.columns[index];
        if native.fields[index].is_some() || column.meaning == ColumnMeaning::Ignored {
            None
        } else if column.meaning == label_column_meaning(MAC_LABEL) {
            Some(MAC_LABEL)
        } else {
            let is_name = column.meaning == label_column_meaning(DNS_NAME_LABEL)
                || (column.meaning == ColumnMeaning::Name
                    && word_list_contains("dnsname fqdn", &normalize_heading(&column.heading)));
            is_name.then_some(DNS_NAME_LABEL)
        }
    }

    /// Adds the labels `dns-name` and `mac` from a row's extra columns (see [`Self::native_host_label`]) to the
    /// `fields` of its claim.
    pub(super) fn add_native_host_labels(&self, row: usize, fields: &mut Map<String, Value>) {
        let cells = self.cells(row);
        for (index, cell) in cells.non_empty() {
            let (key, annotation, value) = match self.native_host_label(index) {
                Some(MAC_LABEL) => (
                    MAC_LABEL,
                    ORIGINAL_MAC_ANNOTATION,
                    row_macs(&cells).map(|macs| macs.join(", ")),
                ),
                Some(key) => (key, ORIGINAL_DNS_NAME_ANNOTATION, parse_dns_name(cell).ok()),
                None => continue,
            };
            match (
                value,
                fields.entry("labels").or_insert_with(|| Map::new().into()),
            ) {
                (Some(value), Value::Object(labels)) if !labels.contains_key(key) => {
                    labels.insert(key.to_owned(), value.into());
                }
                _ => add_annotation(fields, annotation, cell),
            }
        }
    }

    /// The row's cell for a MAC address, if the row has no valid MAC address.
    pub(super) fn invalid_mac<'a>(&self, cells: &RowCells<'a>) -> Option<&'a str> {
        let (column, written) = cells.with_meaning(&mac_meaning()).next()?;
        let is_read = self.native.is_none() || self.native_host_label(column).is_some();
        (is_read && row_macs(cells).is_none()).then_some(written)
    }

    /// The cell that is mapped as a DNS name or resembles one, if the row has no valid DNS name.
    pub(super) fn invalid_dns_name<'a>(&self, cells: &RowCells<'a>) -> Option<&'a str> {
        let names = cells.with_meaning(&ColumnMeaning::Name).filter(|(_, it)| {
            self.native.is_none() && it.matches('.').count() > 1 && is_domain_name(it)
        });
        let (_, written) = cells
            .with_meaning(&label_column_meaning(DNS_NAME_LABEL))
            .chain(names)
            .next()?;
        self.row_dns_name(cells).is_none().then_some(written)
    }

    /// The row's first host name with a domain. A column whose field or heading is for DNS names goes before the other columns of
    /// names.
    pub(super) fn row_dns_name(&self, cells: &RowCells<'_>) -> Option<String> {
        let stated = label_column_meaning(DNS_NAME_LABEL);
        let names = cells.with_meaning(&stated);
        let names = names.chain(cells.with_meaning(&ColumnMeaning::Name));
        let valid = names.filter_map(|(column, cell)| Some((column, parse_dns_name(cell).ok()?)));
        let best = valid.min_by_key(|(column, _)| {
            let column = &self.columns.columns[*column];
            column.meaning != stated && !heading_has_any_word(&column.heading, DNS_NAME_WORDS)
        });
        best.map(|(_, name)| name)
    }
}

/// The MAC addresses in the row's first MAC cell that has a valid address.
fn row_macs(cells: &RowCells<'_>) -> Option<Vec<String>> {
    cells
        .with_meaning(&mac_meaning())
        .find_map(|(_, cell)| macs_in_cell(cell))
}

fn macs_in_cell(cell: &str) -> Option<Vec<String>> {
    /// The number of MAC addresses that fit into the value of a label.
    const MACS_MAX: usize = 13;
    let mut macs = macs_in_label(cell);
    macs.truncate(MACS_MAX);
    (!macs.is_empty()).then_some(macs)
}

pub(super) fn mac_meaning() -> ColumnMeaning {
    label_column_meaning(MAC_LABEL)
}

fn label_column_meaning(key: &str) -> ColumnMeaning {
    ColumnMeaning::Label(key.to_owned())
}
