//! Formats benchmark results as text tables and JSON, and compares them with their performance budgets.

use std::io::Write;
use std::time::Duration;

use serde_json::{Map, Value, json};

/// The columns of a table with budgets, and the index of the verdict column.
pub(crate) const BUDGET_COLUMNS: &[&str] = &["what", "measured", "budget", "verdict"];
const VERDICT_COLUMN_INDEX: usize = 3;

/// The results of one run.
pub(crate) struct BenchmarkReport {
    machine: Vec<(&'static str, String)>,
    pub(crate) tables: Vec<Table>,
}

impl BenchmarkReport {
    pub(crate) fn new(machine: Vec<(&'static str, String)>) -> Self {
        Self {
            machine,
            tables: Vec::new(),
        }
    }

    pub(crate) fn print_machine(&self) {
        for (what, value) in &self.machine {
            print_line(&format!("{what}: {value}"));
        }
    }

    /// Every figure that has a budget, in one table.
    pub(crate) fn budget_table(&self) -> Table {
        let columns = &["benchmark", "what", "measured", "budget", "verdict"];
        let mut all = Table::new("all budgets", columns);
        for table in self
            .tables
            .iter()
            .filter(|table| table.columns == BUDGET_COLUMNS)
        {
            let benchmark = table.name.trim_end_matches(", by budget");
            let judged = table
                .rows
                .iter()
                .filter(|row| !row[VERDICT_COLUMN_INDEX].is_empty());
            all.rows
                .extend(judged.map(|row| [&[benchmark.to_owned()], row.as_slice()].concat()));
        }
        all
    }

    pub(crate) fn to_json(&self) -> String {
        let machine: Map<String, Value> = self
            .machine
            .iter()
            .map(|(what, value)| ((*what).to_owned(), json!(value)))
            .collect();
        let tables: Map<String, Value> = self
            .tables
            .iter()
            .map(|table| (table.name.to_owned(), table.to_json()))
            .collect();
        format!("{:#}\n", json!({ "machine": machine, "results": tables }))
    }
}

pub(crate) struct Table {
    name: &'static str,
    columns: &'static [&'static str],
    rows: Vec<Vec<String>>,
}

impl Table {
    pub(crate) fn new(name: &'static str, columns: &'static [&'static str]) -> Self {
        Self {
            name,
            columns,
            rows: Vec::new(),
        }
    }

    /// Adds a row: a cell for each column.
    pub(crate) fn add_row<const N: usize>(&mut self, cells: [String; N]) {
        assert!(N == self.columns.len(), "a row has a cell for each column");
        self.rows.push(cells.into());
    }

    pub(crate) fn print(&self) {
        let width = |column: usize| {
            let cells = self.rows.iter().map(|row| row[column].chars().count());
            cells
                .chain([self.columns[column].chars().count()])
                .max()
                .unwrap_or(0)
        };
        let print_row = |cells: &mut dyn Iterator<Item = &str>| {
            let padded: Vec<String> = cells
                .enumerate()
                .map(|(column, cell)| format!("{cell:>width$}", width = width(column)))
                .collect();
            print_line(&format!("| {} |", padded.join(" | ")));
        };
        print_line(&format!("\n{}", self.name));
        print_row(&mut self.columns.iter().copied());
        let rules: Vec<String> = (0..self.columns.len())
            .map(|column| "-".repeat(width(column)))
            .collect();
        print_row(&mut rules.iter().map(String::as_str));
        for row in &self.rows {
            print_row(&mut row.iter().map(String::as_str));
        }
    }

    fn to_json(&self) -> Value {
        let rows = self.rows.iter().map(|row| {
            let cells = self
                .columns
                .iter()
                .zip(row)
                .map(|(column, cell)| ((*column).to_owned(), cell_to_json(cell)));
            Value::Object(cells.collect())
        });
        rows.collect()
    }
}

/// A table of results with optional budgets. A budget is a size, or a ratio of two figures of one run.
pub(crate) struct BudgetTable(Table);

impl BudgetTable {
    pub(crate) fn new(name: &'static str) -> Self {
        Self(Table::new(name, BUDGET_COLUMNS))
    }

    /// Adds a result without a budget.
    pub(crate) fn add_without_budget(&mut self, what: &str, measured: impl Into<String>) {
        let none = String::new();
        self.0
            .add_row([what.to_owned(), measured.into(), none.clone(), none]);
    }

    /// Adds a time. It has no budget, because it depends on the machine.
    pub(crate) fn add_time(&mut self, what: &str, measured: Duration) {
        self.add_without_budget(what, format!("{} ms", format_millis(measured)));
    }

    /// Adds a result that the caller has compared with its budget.
    pub(crate) fn add_with_verdict(
        &mut self,
        what: &str,
        measured: String,
        budget: String,
        met: bool,
    ) {
        let verdict = if met { "met" } else { "MISSED" };
        self.0
            .add_row([what.to_owned(), measured, budget, verdict.to_owned()]);
    }

    pub(crate) fn into_table(self) -> Table {
        self.0
    }
}

/// The cell as a JSON number if possible, and otherwise as a string.
fn cell_to_json(cell: &str) -> Value {
    cell.parse()
        .map_or_else(|_| json!(cell), |number: f64| json!(number))
}

/// Formats a number with `digits` decimal places.
pub(crate) fn format_decimal(number: f64, digits: usize) -> String {
    format!("{number:.digits$}")
}

/// Formats milliseconds with two decimal places.
pub(crate) fn format_millis(time: Duration) -> String {
    format!("{:.2}", time.as_secs_f64() * 1_000.0)
}

pub(crate) fn print_line(text: &str) {
    // A closed output is not an error.
    drop(writeln!(std::io::stdout().lock(), "{text}"));
}
