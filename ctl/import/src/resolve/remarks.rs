//! Reports the columns that were guessed, or are not imported.

use std::collections::HashSet;

use super::ImportTables;
use super::table::ClassifiedTable;
use crate::grid::TableSource;
use crate::mapping::field::{ColumnMeaning, Usage};
use crate::read::native_format;

/// The DHCP server goes on renewing them: a claim that ended with its lease would free an address in use.
const LEASE_EXPIRY_NOTE: &str =
    "lease expiry times are not imported: each claim lasts until it is released";

impl ImportTables {
    /// Says which columns were guessed, and which are not read.
    pub(crate) fn column_remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        for table in &self.tables {
            let file = &table.grid.file;
            remarks.extend(table.remarks().iter().map(|it| format!("{file}: {it}")));
        }
        // The tables of one file may have the same remarks.
        let mut seen = HashSet::new();
        remarks.retain(|remark| seen.insert(remark.clone()));
        remarks
    }
}

impl ClassifiedTable {
    /// Messages about its columns.
    pub(super) fn remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        if matches!(self.grid.origin, TableSource::Title | TableSource::FreeText)
            || self.grid.len() == 0
        {
            return remarks;
        }
        let (mut ignored, mut guessed) = (Vec::new(), Vec::new());
        for (index, column) in self.columns.columns.iter().enumerate() {
            let heading = column.heading.as_str();
            let Some(mapped) = self.mapped_column(index) else {
                continue;
            };
            let read_as = match (&self.native, &column.meaning) {
                _ if self.is_native_column(index) || self.native_host_label(index).is_some() => {
                    continue;
                }
                _ if column.usage == Usage::Dhcp => "DHCP ranges",
                (None, ColumnMeaning::Parent) => "parent networks",
                (_, ColumnMeaning::Gateway) => "gateways",
                (_, ColumnMeaning::Reserved) => "reserved addresses",
                (_, ColumnMeaning::First) => "first addresses",
                (_, ColumnMeaning::Last) => "last addresses",
                (None, ColumnMeaning::Address) => "addresses",
                (None, ColumnMeaning::Network) => "networks",
                (None, ColumnMeaning::Mask) => "masks",
                (None, ColumnMeaning::Name) => "names",
                (None, ColumnMeaning::State)
                    if self.is_hand_written() && column.content.distinct_not_free > 1 =>
                {
                    remarks.push(format!("the states in column {heading} are not stored"));
                    ""
                }
                // Its heading is for addresses, but it has something else.
                (None, ColumnMeaning::Ignored)
                    if !column.is_certain()
                        && column.content.cells > 0
                        && !matches!(self.grid.origin, TableSource::Infoblox(_)) =>
                {
                    ignored.push(heading);
                    ""
                }
                (Some(_), _) | (None, ColumnMeaning::Unknown | ColumnMeaning::Reference) => {
                    let is_blank =
                        self.grid.headings[index].is_empty() && column.content.distinct == 0;
                    if column.usage != Usage::Unchecked && !is_blank {
                        ignored.push(heading);
                    }
                    ""
                }
                (None, _) => "",
            };
            if mapped.is_guessed && !read_as.is_empty() {
                guessed.push(format!("{heading} as {read_as}"));
            }
        }
        if !guessed.is_empty() {
            remarks.push(format!(
                "columns recognized by their content: {}",
                guessed.join(", ")
            ));
        }
        if !ignored.is_empty() {
            let ignored = ignored.join(", ");
            let name = if self.columns.has_column_meaning(&ColumnMeaning::Name) {
                ""
            } else {
                "'HEADING=name' or "
            };
            remarks.push(match self.mapping.place(0) {
                Some(at) => format!("ignored columns: {ignored}; their fields are below {at}"),
                None => format!(
                    "ignored columns: {ignored}; --column {name}'HEADING=label:KEY' imports one"
                ),
            });
        }
        let native = self
            .native
            .as_ref()
            .and_then(native_format::NativeColumns::table_note);
        remarks.extend(native.map(str::to_owned));
        remarks
    }

    pub(super) fn lease_expiry_remark(&self) -> Option<String> {
        let mut ends = self
            .columns
            .indexes_with(&[ColumnMeaning::Expires, ColumnMeaning::ExpiresText]);
        (self.native.is_none() && ends.next().is_some())
            .then(|| format!("{}: {LEASE_EXPIRY_NOTE}", self.grid.file))
    }
}
