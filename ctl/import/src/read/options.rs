//! The command-line flags that the file readers need.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use ctl_core::failure::CliError;
use encoding_rs::Encoding;
use ipam_types::name::Name;

use super::parsed_row::ParsedRow;
use super::systems::SourceSystem;
use crate::args::ZoneOrigin;
use crate::grid::ImportTable;
use crate::mapping::TableMapping;
use crate::text::words::normalize_heading;

/// The advice for a sheet that cannot be imported without a mapping.
pub(crate) const WRITE_MAPPING_HINT: &str = "hint: 'ipamctl import --write-mapping FILE' saves the guessed layout; edit that file, and pass it with --mapping";

/// The options for reading files.
#[derive(Debug)]
pub(crate) struct ReadOptions {
    pub(crate) from: Option<SourceSystem>,
    pub(crate) text: FreeTextMode,
    /// The tenant of the imported claims.
    pub(crate) tenant: Name,
    /// The `--column` flags, each as a heading and the field that its column sets.
    pub(crate) columns: Vec<(String, String)>,
    /// The headings of the streamed tables, to which `--column` may refer.
    pub(crate) streamed_headings: Mutex<Vec<ImportTable>>,
    /// The tables that the `--mapping` file describes, grouped by input file. `None` without that flag.
    pub(crate) mapping: Option<BTreeMap<PathBuf, Vec<TableMapping>>>,
    pub(crate) writes_mapping: bool,
    /// Whether the sheets that the mapping does not name are also searched for addresses.
    pub(crate) checks_all_sheets: bool,
    pub(crate) encoding: Option<&'static Encoding>,
    /// The sheets that `--sheet` names. If the list is empty, all sheets are read.
    pub(crate) sheets: Vec<String>,
    pub(crate) origins: Vec<ZoneOrigin>,
    /// Counts the bytes that were read.
    pub(crate) bytes: Arc<AtomicU64>,
}

impl ReadOptions {
    /// Returns the options of an import without any flags.
    pub(crate) fn new(tenant: Name) -> Self {
        Self {
            from: None,
            text: FreeTextMode::Never,
            tenant,
            columns: Vec::new(),
            streamed_headings: Mutex::default(),
            mapping: None,
            writes_mapping: false,
            checks_all_sheets: false,
            encoding: None,
            sheets: Vec::new(),
            origins: Vec::new(),
            bytes: Arc::default(),
        }
    }

    pub(super) fn mapping_of(&self, path: &Path) -> &[TableMapping] {
        self.mapping
            .as_ref()
            .and_then(|it| it.get(path))
            .map_or(&[], Vec::as_slice)
    }

    /// Whether the mapping says that a file is a sheet, whatever else it resembles.
    pub(super) fn maps_rows_of(&self, path: &Path) -> bool {
        self.mapping_of(path).iter().any(|it| !it.is_of_list())
    }

    /// Handles a sheet whose layout is unknown. Normally it fails with `reason` and a hint. With `--write-mapping` it
    /// returns `reason`, so that the mapping is written before the import stops.
    pub(super) fn postpone(&self, reason: String) -> Result<String, CliError> {
        if self.writes_mapping {
            Ok(reason)
        } else {
            Err(CliError::File(format!("{reason}\n{WRITE_MAPPING_HINT}")))
        }
    }

    /// Whether a `--column` flag names a column by its position, as in `column 3`. A text file is then read as a table,
    /// and runs of tabs are not merged.
    pub(super) fn numbers_columns(&self) -> bool {
        let mut headings = self.columns.iter().map(|(it, _)| normalize_heading(it));
        headings.any(|it| {
            it.strip_prefix("column")
                .is_some_and(|it| it.parse::<u16>().is_ok())
        })
    }
}

/// When a file is read as free text instead of as a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FreeTextMode {
    Never,
    /// Read a file as free text only if it cannot be read as a table.
    Fallback,
    Always,
}

/// A callback that receives a line number and the parsed row, and returns whether it wants more rows.
pub(crate) type RowSink<'a> = &'a mut dyn FnMut(u64, ParsedRow) -> bool;

pub(crate) fn has_extension(path: &Path, endings: &[&str]) -> bool {
    let ending = path.extension().and_then(|ending| ending.to_str());
    ending.is_some_and(|ending| endings.iter().any(|one| ending.eq_ignore_ascii_case(one)))
}
