//! Finds the columns that `--column` refers to, and refuses a flag that matches no column.

use std::collections::HashSet;

use ctl_core::failure::CliError;

use super::headings::column_flag_override;
use crate::grid::{ImportTable, TableSource};
use crate::text::words::is_same_heading;

#[derive(Debug)]
pub(crate) struct ColumnFlags<'a> {
    stated: &'a [(String, String)],
    /// The positions, such as "column 3", at which some table has a column without a heading. A flag with such a
    /// position refers only to the columns without a heading.
    unnamed: HashSet<String>,
    used: HashSet<usize>,
}

impl<'a> ColumnFlags<'a> {
    pub(crate) fn new<'g>(
        stated: &'a [(String, String)],
        grids: impl Iterator<Item = &'g ImportTable>,
    ) -> Self {
        let unnamed = grids
            .filter(|_| !stated.is_empty())
            .flat_map(ImportTable::positions_without_heading);
        Self {
            stated,
            unnamed: unnamed.collect(),
            used: HashSet::new(),
        }
    }

    /// Returns the field that `--column` sets for each column of a table, if any.
    pub(crate) fn of_table(&mut self, grid: &ImportTable) -> Vec<Option<&'a str>> {
        let stated = self.stated;
        let fields = (0..grid.headings.len()).map(|at| {
            // Return early if no flag can apply, because `flag_name` compares all headings, and a sheet may have
            // thousands.
            if stated.is_empty() || grid.origin == TableSource::FreeText {
                return None;
            }
            let position = Some(grid.position(at))
                .filter(|it| grid.origin == TableSource::Sheet && !self.unnamed.contains(it));
            let names: Vec<_> = position
                .into_iter()
                .chain([grid.flag_name(at), grid.heading(at)])
                .collect();
            let field = names
                .iter()
                .find_map(|it| column_flag_override(it, stated))?;
            let agrees = |nth: &usize| {
                stated[*nth].1 == field
                    && names.iter().any(|it| is_same_heading(it, &stated[*nth].0))
            };
            self.used.extend((0..stated.len()).filter(agrees));
            Some(field)
        });
        fields.collect()
    }

    pub(crate) fn require_all_used(&self) -> Result<(), CliError> {
        let Some((_, (heading, field))) = self
            .stated
            .iter()
            .enumerate()
            .find(|(nth, _)| !self.used.contains(nth))
        else {
            return Ok(());
        };
        Err(CliError::Usage(format!(
            "--column '{heading}={field}' would have no effect: no table has that column, or another --column sets it"
        )))
    }
}
