//! Sets the labels `dns-name` and `mac` of a claim from its row.
//!
//! DNS and DHCP servers are fed from these labels, so only valid values get in, and only for the host's own addresses. Any other
//! value is kept as an annotation. The labels of ipamd's own format do not pass through here, so an export is imported as it is.

use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, macs_in_label, parse_dns_name, parse_mac};
use api::plural::counted;
use serde_json::{Map, Value};

use super::table::{ClassifiedTable, RowCells};
use crate::grid::TableSource;
use crate::headings::{ColumnMeaning, heading_has_any_word, normalize_heading};
use crate::sanitize_names::add_annotation;

/// The annotation that keeps a cell which is not the claim's DNS name.
pub(super) const ORIGINAL_DNS_NAME_ANNOTATION: &str = "writtenDnsName";
/// The annotation that keeps a cell which is not exactly the claim's MAC address.
const ORIGINAL_MAC_ANNOTATION: &str = "writtenMac";
const DNS_NAME_WORDS: &str = "dns fqdn dnsname";

impl ClassifiedTable {
    /// Corrects the labels in the `fields` of a claim. `is_host`: the claim is for one of the host's own addresses.
    pub(super) fn set_host_labels(
        &self,
        row: usize,
        is_host: bool,
        fields: &mut Map<String, Value>,
    ) {
        let cells = self.cells(row);
        let mut labels = match fields.remove("labels") {
            Some(Value::Object(labels)) => labels,
            _ => Map::new(),
        };
        for (key, annotation, parse, value) in [
            (
                DNS_NAME_LABEL,
                ORIGINAL_DNS_NAME_ANNOTATION,
                parse_dns_name as fn(&str) -> _,
                self.row_dns_name(&cells),
            ),
            (
                MAC_LABEL,
                ORIGINAL_MAC_ANNOTATION,
                parse_mac,
                row_macs(&cells).map(|macs| macs.join(", ")),
            ),
        ] {
            let value = value.filter(|_| is_host);
            if let Some(Value::String(written)) = labels.remove(key)
                && (value.is_none() || parse(&written).ok() != value)
            {
                add_annotation(fields, annotation, &written);
            }
            labels.extend(value.map(|value| (key.to_owned(), value.into())));
        }
        if !labels.is_empty() {
            fields.insert("labels".to_owned(), labels.into());
        }
    }

    /// The labels for which it has no column.
    pub(super) fn find_unknown_labels(&self) -> &'static [&'static str] {
        let has_column = |key| {
            self.grid.origin != TableSource::FreeText
                && self.columns.has_column_meaning(&label_column_meaning(key))
        };
        let has_names = self
            .grid
            .headings
            .iter()
            .any(|it| heading_has_any_word(it, DNS_NAME_WORDS));
        match (
            has_names || has_column(DNS_NAME_LABEL),
            has_column(MAC_LABEL),
        ) {
            (true, true) => &[],
            (true, false) => &[MAC_LABEL],
            (false, true) => &[DNS_NAME_LABEL],
            (false, false) => &[DNS_NAME_LABEL, MAC_LABEL],
        }
    }

    /// The label that a column sets although ipamd's own format, which the table has, does not know its heading.
    pub(super) fn native_host_label(&self, index: usize) -> Option<&'static str> {
        let native = self.native.as_ref().filter(|it| !it.is_pool_table)?;
        let column = &self.columns.columns[index];
        if !native.unknown_headings.contains(&self.grid.headings[index]) {
            None
        } else if column.meaning == label_column_meaning(MAC_LABEL) {
            Some(MAC_LABEL)
        } else {
            let is_name = matches!(
                normalize_heading(&column.heading).as_str(),
                "dnsname" | "fqdn"
            );
            is_name.then_some(DNS_NAME_LABEL)
        }
    }

    /// Adds those labels to the `fields` of a claim.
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

    /// Says how many rows have something else in place of a MAC address, if any have.
    pub(super) fn invalid_macs_remark(&self) -> Option<String> {
        let meaning = label_column_meaning(MAC_LABEL);
        let is_read = self.native.is_none()
            || (0..self.columns.columns.len())
                .any(|it| self.native_host_label(it) == Some(MAC_LABEL));
        if !is_read || !self.columns.has_column_meaning(&meaning) {
            return None;
        }
        let mut invalid = (0..self.grid.len()).filter_map(|row| {
            let cells = self.cells(row);
            let written = cells.first_with_meaning(&meaning);
            (!written.is_empty() && row_macs(&cells).is_none()).then_some(written)
        });
        let example = invalid.next()?;
        Some(format!(
            "the MAC address is not valid in {}, such as {example:?}; it is kept as the annotation {ORIGINAL_MAC_ANNOTATION}",
            counted(1 + invalid.count(), "row")
        ))
    }

    /// The first qualified host name. A column that says that it has DNS names goes before other names.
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

/// The MAC addresses in the first cell that has any.
pub(super) fn row_macs(cells: &RowCells<'_>) -> Option<Vec<String>> {
    /// As many as fit into the value of a label.
    const MACS_MAX: usize = 13;
    let meaning = label_column_meaning(MAC_LABEL);
    let mut lists = cells
        .with_meaning(&meaning)
        .map(|(_, cell)| macs_in_label(cell));
    let mut macs = lists.find(|macs| !macs.is_empty())?;
    macs.truncate(MACS_MAX);
    Some(macs)
}

fn label_column_meaning(key: &str) -> ColumnMeaning {
    ColumnMeaning::Label(key.to_owned())
}
