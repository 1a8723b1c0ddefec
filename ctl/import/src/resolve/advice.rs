//! Writes the advice that follows an error. The advice names a line of the mapping or, if there is no mapping, a flag.

use super::table::{ClassifiedTable, FaultKind, RowFault};
use crate::mapping::field::{ColumnMeaning, Field, Usage};
use crate::mapping::{ColumnMapping, OPEN_END};

/// The maximum number of rows that the advice lists in `skip-rows`.
const SKIPPED_ROWS_SHOWN_MAX: usize = 30;

impl ClassifiedTable {
    /// The flag, or the setting in the mapping, that gives a column a field. The text fits after the verb "use".
    pub(super) fn column_setting(&self, column: usize, field: &str) -> String {
        let line = self.mapped_column(column).map_or(0, |it| it.line);
        let Some(at) = self.mapping.place(line) else {
            return format!("--column '{}={field}'", self.grid.flag_name(column));
        };
        // Decide whether the advice must add `literal = true`, which turns off the precautions for a column. `--column`
        // implies it, but a mapping must state it wherever the field alone would not help.
        let needs_literal = field != "ignore"
            && field.parse().is_ok_and(|it: Field| {
                let has_words = self
                    .columns
                    .columns
                    .get(column)
                    .is_some_and(|it| it.content.addresses < it.content.cells);
                matches!(field, "cidr" | "network")
                    || (it.meaning == *self.columns.meaning(column) && it.usage != Usage::Gateway)
                    || (it.meaning == ColumnMeaning::Reserved && has_words)
            });
        let literal = if needs_literal {
            ", literal = true"
        } else {
            ""
        };
        format!("field = \"{field}\"{literal} ({at})")
    }

    /// A setting of the whole table, with its place in the mapping. The text fits after the verb "use".
    pub(super) fn table_setting(&self, setting: &str) -> String {
        match self.mapping.place(0) {
            Some(at) => format!("{setting} (below {at})"),
            None => format!("{setting} in a mapping"),
        }
    }

    /// Returns a clause for an error message that tells the user how to skip the rows in `lines`. The clause is empty
    /// if no mapping can describe the table.
    pub(super) fn skipping_advice(&self, lines: &[u64]) -> String {
        if self.mapping.file.is_empty() {
            return self
                .mapping
                .place(0)
                .map_or_default(|at| format!(", or edit the table at {at}"));
        }
        let rows = lines
            .iter()
            .take(SKIPPED_ROWS_SHOWN_MAX)
            .map(|it| it.saturating_sub_signed(self.shift));
        let earlier = self
            .mapping
            .skipped_rows
            .iter()
            .map(|it| match (it.start(), it.end()) {
                (first, last) if first == last => first.to_string(),
                (first, &OPEN_END) => format!("\"{first}-\""),
                (first, last) => format!("\"{first}-{last}\""),
            });
        let setting = format!(
            "skip-rows = [{}]",
            earlier
                .chain(rows.map(|it| it.to_string()))
                .collect::<Vec<_>>()
                .join(", ")
        );
        format!(", or use {}", self.table_setting(&setting))
    }

    pub(super) fn mapped_column(&self, column: usize) -> Option<&ColumnMapping> {
        let found = self
            .mapping
            .columns
            .binary_search_by_key(&(self.grid.first_column + column), |it| it.index);
        Some(&self.mapping.columns[found.ok()?])
    }

    /// Returns the flag or mapping setting that makes the import leave a column's addresses free. It keeps the field of
    /// a text column, and sets any other column to `ignore`.
    pub(super) fn setting_without_addresses(&self, column: usize) -> String {
        let kept = self.mapped_column(column).map(|it| &it.field).filter(|it| {
            self.native.is_none()
                && (it.meaning.is_free_text()
                    || matches!(it.meaning, ColumnMeaning::State | ColumnMeaning::Space))
        });
        self.column_setting(column, &kept.map_or("ignore".to_owned(), Field::to_string))
    }

    /// A clause that tells the user how to rewrite the cells of a column, if the table has a mapping.
    pub(super) fn replacing_advice(&self, column: usize) -> Option<String> {
        let at = self.mapping.place(self.mapped_column(column)?.line)?;
        Some(format!(
            ", or rewrite such cells with replace = {{ \"OLD\" = \"NEW\" }} ({at})"
        ))
    }

    /// Returns advice on how to fix `fault`, which all rows in `lines` have.
    pub(super) fn fault_advice(&self, fault: &RowFault, lines: &[u64]) -> String {
        let (skip, at) = (
            self.skipping_advice(lines),
            fault.column.unwrap_or_default(),
        );
        let is_own = matches!(
            self.columns.meaning(at),
            ColumnMeaning::Address | ColumnMeaning::Network | ColumnMeaning::First
        );
        let network = self.table_setting("network = \"CIDR\"");
        match fault.kind {
            FaultKind::NoNetwork if is_own => format!(
                "Use --pool, or {network}; if it is no address, {}",
                self.column_setting(at, "ignore")
            ),
            FaultKind::WideNetwork => format!(
                "State the first three octets with {}",
                self.table_setting("network = \"A.B.C.x\"")
            ),
            FaultKind::NoNetwork => format!(
                "Use {} and {network}, or {}",
                self.column_setting(at, "cidr"),
                self.column_setting(at, "ignore")
            ),
            FaultKind::NoLength => format!(
                "Add the length to the row, or use {}. If the column has hosts, use {}",
                self.table_setting("mask or ipv6-mask = LENGTH"),
                self.column_setting(at, "cidr")
            ),
            FaultKind::HostBits => format!(
                "Correct the row{skip}. If such cells are gateways, use {}; if they are hosts, {}",
                self.column_setting(at, "network-gateway"),
                self.column_setting(at, "cidr")
            ),
            FaultKind::Other => {
                let replace = fault.column.and_then(|at| self.replacing_advice(at));
                // Do not advise ignoring the column of the rows' own addresses, because that would drop every row.
                let ignore = fault
                    .column
                    .filter(|_| !is_own)
                    .map(|at| format!(", or use {}", self.column_setting(at, "ignore")));
                format!(
                    "Correct or delete the row{}{}{skip}",
                    replace.unwrap_or_default(),
                    ignore.unwrap_or_default()
                )
            }
        }
    }
}
