//! The tables of an import, which are the input of `read_entries`. Their rows are numbered consecutively across all
//! tables.

use std::collections::HashMap;

use ctl_core::failure::CliError;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::table::{ClassifiedTable, RowCells, to_u32_index};
use super::table_network::{complete_octets, pool_table};
use crate::args::Task;
use crate::facts::origin::SourceLine;
use crate::facts::skip_reason::SkipReason;
use crate::grid::{ImportTable, TableSource};
use crate::mapping::column_statistics::ColumnStatistics;
use crate::mapping::cut::MappedTable;
use crate::mapping::field::ColumnMeaning;
use crate::mapping::write::write_mapping;
use crate::read::parsed_row::ParsedRow;

/// The tables of all files of an import, with the meaning of each column and the space of each row.
#[derive(Debug, Default)]
pub(crate) struct ImportTables {
    pub(super) all: Vec<ClassifiedTable>,
    /// The parts of the files that a reader or the mapping leaves out.
    pub(super) ignored: Vec<ImportTable>,
    /// The spaces of the rows. A row that names no space is in the first one.
    pub(super) spaces: Vec<Name>,
    /// The index in `spaces` of each name. The empty name stands for the first space.
    pub(super) space_indexes: HashMap<String, u32>,
    /// The space that a recovery has chosen for a row, by row number. Only rows outside the first space are listed.
    pub(super) chosen_spaces: HashMap<u32, u32>,
    pub(super) task: Task,
}

impl ImportTables {
    /// Classifies the columns of the mapped tables. Rows that name no space are in `space`.
    ///
    /// # Errors
    /// A column has a field that could have no effect.
    pub(crate) fn new(
        mut tables: Vec<MappedTable>,
        ignored: Vec<ImportTable>,
        space: &Name,
        task: Task,
    ) -> Result<Self, CliError> {
        let mut classified = Self {
            task,
            ignored,
            spaces: vec![space.clone()],
            space_indexes: HashMap::from([(String::new(), 0), (space.to_string(), 0)]),
            ..Self::default()
        };
        for table in &mut tables {
            if let Some(network) = table.mapping.network {
                table.grid = complete_octets(&table.grid, &table.mapping, network);
            }
        }
        tables.extend(tables.iter().filter_map(pool_table).collect::<Vec<_>>());
        let mut contents = Vec::new();
        for alike in tables.chunk_by(|one, other| one.grid.has_layout_of(&other.grid)) {
            let grids: Vec<_> = alike.iter().map(|it| &it.grid).collect();
            let statistics = ColumnStatistics::sample_columns(&grids);
            contents.extend(std::iter::repeat_n(statistics, alike.len()));
        }
        for (table, contents) in tables.into_iter().zip(contents) {
            classified.push(ClassifiedTable::new(
                table,
                contents,
                classified.row_count(),
            )?);
        }
        if task == Task::Recover {
            classified.sort_sightings_last();
        }
        Ok(classified)
    }

    /// Appends a table. It gets the networks of the title above it, and the spaces of its rows get indexes.
    fn push(&mut self, mut table: ClassifiedTable) {
        if let Some(above) = self.all.last().filter(|it| it.grid.file == table.grid.file) {
            let first_row = table.mapping.rows.as_ref().map(|it| *it.start());
            let top = table.mapping.heading_row.or(first_row).unwrap_or_default();
            table.title_networks = match above.grid.origin {
                TableSource::Title => above.networks_above(top.saturating_add_signed(table.shift)),
                _ => above.title_networks.clone(),
            };
        }
        for row in 0..table.grid.len() {
            if let Ok(space) = Name::new(&table.row_space_name(row)) {
                self.add_space(&space);
            }
        }
        self.all.push(table);
    }

    /// Returns the index of a space, which is added if it is new.
    pub(super) fn add_space(&mut self, space: &Name) -> u32 {
        *self
            .space_indexes
            .entry(space.to_string())
            .or_insert_with(|| {
                self.spaces.push(space.clone());
                to_u32_index(self.spaces.len() - 1)
            })
    }

    /// Moves the tables of DHCP leases and of unnamed addresses to the end. If two rows have the same address or name,
    /// the first row wins, and in a recovery that must not be a mere sighting.
    fn sort_sightings_last(&mut self) {
        self.all.sort_by_key(|table| {
            let is_unnamed = table.grid.origin != TableSource::Title
                && !table.columns.has_column_meaning(&ColumnMeaning::Name);
            (table.may_have_leases(), is_unnamed)
        });
        let mut first_row = 0;
        for table in &mut self.all {
            table.first_row = first_row;
            first_row += table.grid.len();
        }
    }

    /// Returns the text of a mapping that describes the tables. Later messages refer to the lines of that text in `file`.
    pub(super) fn written_mapping(&mut self, file: &str) -> String {
        write_mapping(
            file,
            self.all.iter_mut().map(|it| (&mut it.mapping, &it.grid)),
        )
    }

    /// Whether a table has no mapping yet, although a mapping could describe it.
    pub(crate) fn has_guessed_table(&self) -> bool {
        (self.all.iter()).any(|it| it.mapping.at.is_none() && !it.mapping.file.is_empty())
    }

    /// Whether a file was read as free text.
    pub(crate) fn has_free_text_table(&self) -> bool {
        (self.all.iter()).any(|table| table.grid.origin == TableSource::FreeText)
    }

    /// The blocks in free text that are skipped for the given `reason`.
    pub(crate) fn skipped_text_blocks(&self, reason: SkipReason) -> impl Iterator<Item = Prefix> {
        let rows = self.all.iter().flat_map(|table| &table.grid.text_rows);
        rows.filter(move |row| row.skip_reason == Some(reason))
            .flat_map(|row| row.span.blocks())
    }

    /// Returns the cells of each column that has "pool" in its heading but is not read. Such a column is unread because
    /// only a table with ipamd's own headings can name a row's pool.
    pub(crate) fn unread_pool_cells(&self) -> Vec<(SourceLine, String)> {
        let mut cells = Vec::new();
        for table in &self.all {
            let columns = table.columns.columns.iter().enumerate();
            let unread = columns.filter(|(at, column)| {
                column.heading.to_lowercase().contains("pool")
                    && !table.is_native_column(*at)
                    && !column.is_certain()
            });
            for (column, _) in unread {
                cells.extend((0..table.grid.len()).map(|row| {
                    let cell = table.cells(row).at(column).to_owned();
                    (self.location(table.row_number(row)), cell)
                }));
            }
        }
        cells
    }

    pub(crate) fn row_count(&self) -> usize {
        let last = self.all.last();
        last.map_or(0, |table| table.first_row + table.grid.len())
    }

    /// The spaces whose pools the rows need.
    pub(crate) fn spaces(&self) -> &[Name] {
        if self.all.is_empty() {
            &[]
        } else {
            &self.spaces
        }
    }

    /// Parses the rows of the tables that list pools under ipamd's own headings.
    pub(crate) fn parse_native_pool_rows(&self, tenant: &Name) -> Vec<(SourceLine, ParsedRow)> {
        let mut rows = Vec::new();
        for table in &self.all {
            let Some(native) = table.native.as_ref().filter(|native| native.is_pool_table) else {
                continue;
            };
            for row in 0..table.grid.len() {
                let parsed = native.parse_row(&table.grid.row(row), tenant);
                rows.push((self.location(table.row_number(row)), parsed));
            }
        }
        rows
    }

    pub(super) fn table_index(&self, row: u32) -> usize {
        self.all
            .partition_point(|table| table.first_row <= row as usize)
            - 1
    }

    pub(super) fn table_of(&self, row: u32) -> &ClassifiedTable {
        &self.all[self.table_index(row)]
    }

    pub(super) fn cells_of(&self, row: u32) -> RowCells<'_> {
        let (table, row) = self.locate_row(row);
        table.cells(row)
    }

    /// The table that has a row, and the index of the row in that table.
    pub(super) fn locate_row(&self, row: u32) -> (&ClassifiedTable, usize) {
        let table = &self.all[self.table_index(row)];
        (table, row as usize - table.first_row)
    }

    pub(super) fn space_index_of_row(&self, table: &ClassifiedTable, row: usize) -> u32 {
        self.chosen_spaces
            .get(&table.row_number(row))
            .or_else(|| self.space_indexes.get(&table.row_space_name(row)))
            .copied()
            .unwrap_or_default()
    }

    pub(super) fn location(&self, row: u32) -> SourceLine {
        let (table, within) = self.locate_row(row);
        SourceLine {
            row: row as usize,
            ..table.grid.location(within)
        }
    }

    /// A clause that tells the user how to leave a row out; see [`ClassifiedTable::skipping_advice`].
    pub(super) fn skipping_advice(&self, row: u32) -> String {
        self.table_of(row)
            .skipping_advice(&[self.location(row).line])
    }
}
