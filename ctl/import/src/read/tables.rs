//! Applies a mapping to the sheets and lists of all input files. The mapping is the user's, or else is guessed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ctl_core::failure::CliError;
use ctl_core::input::text;

use super::options::ReadOptions;
use crate::grid::{ImportTable, TableSource};
use crate::guess::fields::propose_columns;
use crate::guess::flags::ColumnFlags;
use crate::guess::propose::{find_tables, propose_blank, propose_for_sheet};
use crate::guess::tables::FoundTable;
use crate::mapping::TableMapping;
use crate::mapping::cut::{MappedTable, MappedTables};
use crate::mapping::parse::parse_mapping;
use crate::mapping::sheet::Sheet;

/// A sheet and the tables that were detected in it. No tables are detected if the user's mapping covers the sheet's
/// file.
#[derive(Debug)]
pub(crate) struct ReadSheet {
    pub(crate) sheet: Sheet,
    pub(crate) found: Vec<FoundTable>,
    /// Why the sheet cannot be imported without a mapping. `None` if it can.
    pub(crate) stop: Option<String>,
}

/// The cells of one file.
#[derive(Debug, Default)]
pub(crate) struct FileCells {
    pub(crate) sheets: Vec<ReadSheet>,
    /// The tables whose headings need no search, because they are JSON keys or are fixed by the file's format.
    pub(crate) lists: Vec<ImportTable>,
}

impl ReadSheet {
    pub(crate) fn new(sheet: Sheet, path: &Path, options: &ReadOptions) -> Self {
        let found = if options.mapping_of(path).is_empty() {
            find_tables(&sheet, &options.columns)
        } else {
            Vec::new()
        };
        Self {
            sheet,
            found,
            stop: None,
        }
    }

    pub(crate) fn has_tables(&self) -> bool {
        self.found
            .iter()
            .any(|it| it.grid.origin != TableSource::Title)
    }
}

impl From<Vec<ImportTable>> for FileCells {
    fn from(lists: Vec<ImportTable>) -> Self {
        Self {
            sheets: Vec::new(),
            lists,
        }
    }
}

/// Reads a mapping, and finds the file of each table: by its path, else by its name. A mapping of one file fits any one file.
pub(crate) fn read_mapping(
    path: &Path,
    files: &[PathBuf],
    notes: &mut Vec<String>,
) -> Result<BTreeMap<PathBuf, Vec<TableMapping>>, CliError> {
    let name = text::named(path);
    let tables = parse_mapping(&name, &text::whole(path)?)?;
    let is_of_one_file = tables.iter().all(|it| it.file == tables[0].file);
    let mut by_file = BTreeMap::<_, Vec<_>>::new();
    for table in tables {
        let stated = Path::new(&table.file);
        let namesakes: BTreeSet<_> = files
            .iter()
            .filter(|it| it.file_name() == stated.file_name())
            .collect();
        let file = match (files.iter().find(|it| *it == stated), &Vec::from_iter(namesakes)[..], files) {
            (Some(file), ..) | (_, &[file], _) => file,
            (.., [file]) if is_of_one_file => {
                if by_file.is_empty() && !table.file.is_empty() {
                    notes.push(format!("{name} is for {}, and is applied to {}", table.file, text::named(file)));
                }
                file
            }
            _ if table.is_skipped => continue,
            _ => return Err(table.error(&name, 0, &format!("file is {:?}, which is not one of the command's files. Add the file, or set skip = true", table.file))),
        };
        let own = by_file.entry(file.clone()).or_default();
        if let Some(other) = own
            .first()
            .filter(|it: &&TableMapping| it.file != table.file)
        {
            return Err(table.error(
                &name,
                0,
                &format!(
                    "both {:?} and {:?} would mean {}",
                    other.file,
                    table.file,
                    text::named(file)
                ),
            ));
        }
        own.push(table);
    }
    Ok(by_file)
}

pub(crate) fn map_tables(
    files: Vec<(PathBuf, FileCells)>,
    options: &ReadOptions,
) -> Result<MappedTables, CliError> {
    let grids = files
        .iter()
        .flat_map(|(_, it)| it.sheets.iter().flat_map(|it| &it.found).map(|it| &it.grid));
    let (mut flags, mut mapped) = (
        ColumnFlags::new(&options.columns, grids),
        MappedTables::default(),
    );
    for grid in &*options.streamed_headings.lock().expect("no reader panics") {
        flags.of_table(grid);
    }
    for (input, (path, mut cells)) in files.into_iter().enumerate() {
        let first = mapped.tables.len();
        mapped.left_out.extend(
            cells
                .lists
                .extract_if(.., |it| it.origin == TableSource::Ignored),
        );
        mapped.is_stated = !options.mapping_of(&path).is_empty();
        match options.mapping_of(&path) {
            [] => map_by_guess(&path, cells, &mut flags, options, &mut mapped)?,
            stated => map_as_stated(&path, cells, stated.to_vec(), &mut mapped)?,
        }
        for table in &mut mapped.tables[first..] {
            table.grid.input = input;
        }
    }
    if mapped.stops.is_empty() {
        flags.require_all_used()?;
    }
    Ok(mapped)
}

fn map_as_stated(
    path: &Path,
    cells: FileCells,
    mut stated: Vec<TableMapping>,
    mapped: &mut MappedTables,
) -> Result<(), CliError> {
    for ReadSheet { sheet, .. } in cells.sheets {
        let name = sheet.is_in_workbook.then_some(sheet.name.as_str());
        mapped.add_sheet(
            &sheet,
            stated
                .extract_if(.., |it| {
                    is_same_sheet(it.sheet.as_deref(), name)
                        && !(it.columns.is_empty() && it.is_of_list())
                })
                .collect(),
        )?;
    }
    for list in cells.lists {
        let name = list_name(path, &list);
        let own = stated
            .extract_if(.., |it| it.is_of_list() && it.sheet == name)
            .collect();
        mapped.add_list(list, own)?;
    }
    let file = text::named(path);
    // A mapped table without columns only declares a pool, so give it an empty grid.
    for mapping in stated.extract_if(.., |it| it.columns.is_empty()) {
        mapped.tables.push(MappedTable {
            grid: ImportTable::new(&file.as_str().into(), TableSource::Sheet, &[""]),
            mapping,
            shift: 0,
        });
    }
    stated
        .iter()
        .find(|it| !it.is_skipped)
        .map_or(Ok(()), |table| {
            Err(table.error(
                &file,
                0,
                &format!("{file} has no such table. Check sheet, heading-row and rows"),
            ))
        })
}

fn map_by_guess(
    path: &Path,
    cells: FileCells,
    flags: &mut ColumnFlags<'_>,
    options: &ReadOptions,
    mapped: &mut MappedTables,
) -> Result<(), CliError> {
    let file = path.to_string_lossy().into_owned();
    let grids = cells
        .sheets
        .iter()
        .flat_map(|it| &it.found)
        .map(|it| &it.grid);
    let is_exact = grids.chain(&cells.lists).all(|it| {
        matches!(
            it.origin,
            TableSource::HostsOrLeases | TableSource::FreeText
        ) || it.has_kea_headings()
    });
    if options.mapping.is_some() && !is_exact {
        return Err(CliError::File(format!(
            "the mapping has no table of {file}. Write one mapping for all files, with 'ipamctl import --write-mapping'"
        )));
    }
    // Leave files of a fixed format out of the written mapping, unless a `--column` flag for them must be saved. The
    // files of a lease log come and go, so a mapping that named them would soon be outdated.
    let is_listed = |mappings: &[TableMapping]| {
        !is_exact
            || mappings
                .iter()
                .flat_map(|it| &it.columns)
                .any(|it| it.is_literal)
    };
    for ReadSheet { sheet, found, stop } in cells.sheets {
        let mut mappings = if stop.is_some() {
            vec![propose_blank(&sheet)]
        } else {
            propose_for_sheet(&sheet, &found, flags)?
        };
        drop(found);
        if stop.is_some() || is_listed(&mappings) {
            for mapping in &mut mappings {
                (mapping.file, mapping.sheet) = (
                    file.clone(),
                    sheet.is_in_workbook.then(|| sheet.name.clone()),
                );
            }
        }
        mapped.stops.extend(stop);
        mapped.add_sheet(&sheet, mappings)?;
    }
    for list in cells.lists {
        let mut mappings = vec![propose_columns(&list, flags)?];
        if is_listed(&mappings) {
            (mappings[0].file, mappings[0].sheet) = (file.clone(), list_name(path, &list));
        }
        mapped.add_list(list, mappings)?;
    }
    Ok(())
}

pub(crate) fn is_same_sheet(one: Option<&str>, other: Option<&str>) -> bool {
    let plain = |name: &str| name.trim().to_lowercase();
    one.map(plain) == other.map(plain)
}

/// The JSON path of a nested list within its file. `None` for the file's top-level list.
fn list_name(path: &Path, list: &ImportTable) -> Option<String> {
    Some(
        list.file
            .strip_prefix(&text::named(path))?
            .strip_prefix(", ")?
            .to_owned(),
    )
}
