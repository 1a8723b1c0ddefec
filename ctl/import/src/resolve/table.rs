//! An imported table with classified columns, which yields the name, description and labels of each row.
//!
//! If two columns have the same meaning, the first cell that is not empty counts. The other cell becomes a label with its heading
//! as the key. Descriptions are joined instead.

use std::collections::{BTreeMap, BTreeSet};

use api::host_labels::DNS_NAME_LABEL;
use ctl_core::failure::CliError;
use ipam_types::prefix::Prefix;

use super::columns::{TableColumn, TableColumns};
use crate::facts::details::Details;
use crate::grid::{ImportTable, TableSource};
use crate::mapping::column_statistics::ColumnStatistics;
use crate::mapping::cut::MappedTable;
use crate::mapping::field::{ColumnMeaning, Usage};
use crate::mapping::{InUse, TableFormat, TableMapping};
use crate::read::native_format;
use crate::text::address::{self, AddressItem};
use crate::text::columns::parse_integer_cell;
use crate::text::formula_escape::unescape_formula;
use crate::text::sanitize_names::sanitize_name;
use crate::text::status_words::is_empty_or_placeholder;
use crate::text::words::{heading_has_any_word, normalize_heading};

#[derive(Debug)]
pub(super) struct ClassifiedTable {
    pub(super) grid: ImportTable,
    pub(super) mapping: TableMapping,
    /// The number of lines by which the table has moved down since the mapping was written; see [`MappedTable::shift`].
    pub(super) shift: i64,
    pub(super) in_use: InUse,
    pub(super) columns: TableColumns,
    /// The reader of the rows, if the table has ipamd's own headings.
    pub(super) native: Option<native_format::NativeColumns>,
    /// The number of the table's first row among the rows of all tables.
    pub(super) first_row: usize,
    pub(super) is_kea: bool,
    pub(super) unknown_labels: &'static [&'static str],
    /// Whether a heading suggests that a DHCP server wrote the table.
    has_lease_heading: bool,
    /// Whether every row has the state `available`. The word then means that a network works, as in AWS, and not that it is unused.
    pub(super) is_all_available: bool,
    /// The networks that the title above the table's headings names.
    pub(super) title_networks: Vec<Prefix>,
}

/// The cells of a row. A placeholder such as "n/a" is replaced with an empty cell.
#[derive(Debug)]
pub(super) struct RowCells<'a> {
    pub(super) table: &'a ClassifiedTable,
    /// The index of the row in its table.
    pub(super) row: usize,
    texts: Vec<&'a str>,
    pub(super) is_too_wide: bool,
}

/// Why a row cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RowFault {
    /// The column of the wrong cell, or `None` if the row is wrong as a whole.
    pub(super) column: Option<usize>,
    pub(super) text: String,
    pub(super) kind: FaultKind,
}

/// The kind of error in a row, which decides the advice that the user gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FaultKind {
    NoNetwork,
    WideNetwork,
    NoLength,
    HostBits,
    Other,
}

impl RowFault {
    pub(super) fn of_row(text: String) -> Self {
        Self {
            column: None,
            text,
            kind: FaultKind::Other,
        }
    }

    pub(super) fn new(column: usize, text: String) -> Self {
        Self {
            column: Some(column),
            ..Self::of_row(text)
        }
    }

    pub(super) fn without_length(column: usize, cell: &str) -> Self {
        Self {
            kind: FaultKind::NoLength,
            ..Self::new(
                column,
                format!("{cell} is a network without a length or mask"),
            )
        }
    }
}

impl<'a> RowCells<'a> {
    pub(super) fn column(&self, index: usize) -> &'a TableColumn {
        &self.table.columns.columns[index]
    }

    pub(super) fn at(&self, column: usize) -> &'a str {
        self.texts.get(column).copied().unwrap_or_default()
    }

    /// The cells that are not empty, each with its column.
    pub(super) fn non_empty(&self) -> impl Iterator<Item = (usize, &'a str)> {
        let cells = self
            .table
            .columns
            .order
            .iter()
            .map(|at| (*at, self.at(*at)));
        cells.filter(|(_, cell)| !cell.is_empty())
    }

    pub(super) fn with_meaning(
        &self,
        meaning: &ColumnMeaning,
    ) -> impl Iterator<Item = (usize, &'a str)> {
        let all = self.non_empty();
        all.filter(move |(column, _)| self.column(*column).meaning == *meaning)
    }

    pub(super) fn has(&self, meaning: &ColumnMeaning) -> bool {
        self.with_meaning(meaning).next().is_some()
    }

    pub(super) fn first_with_meaning(&self, meaning: &ColumnMeaning) -> &'a str {
        self.with_meaning(meaning)
            .next()
            .map_or("", |(_, cell)| cell)
    }

    /// Finds the column with the mask for a column of addresses. A mask column that is not paired with a particular
    /// address column applies to the row's first address of the mask's family.
    pub(super) fn mask_column(&self, column: usize, is_first: bool) -> Option<usize> {
        if let Some(own) = self.table.columns.companion(column, &ColumnMeaning::Mask) {
            return Some(own);
        }
        let mut masks = self.with_meaning(&ColumnMeaning::Mask);
        let (at, mask) = masks.find(|(at, _)| !self.table.columns.is_companion(*at))?;
        let is_ipv6 = |cell: &str| cell.matches(':').count() > 1;
        let has_several = self
            .table
            .columns
            .indexes_with(&[ColumnMeaning::Address])
            .count()
            > 1;
        let is_for_ipv4 = mask.starts_with("255.")
            || (has_several && address::parse_length_or_netmask(mask).is_some_and(|it| it <= 32));
        let applies = if is_ipv6(self.at(column)) {
            is_first && !is_for_ipv4
        } else {
            let mut ipv4 = self
                .with_meaning(&ColumnMeaning::Address)
                .filter(|(_, cell)| !is_ipv6(cell));
            is_first || (is_for_ipv4 && ipv4.next().is_some_and(|(first, _)| first == column))
        };
        applies.then_some(at)
    }

    /// Returns the network that begins at the address `bare`, if the row's other cells have exactly one such network
    /// with a prefix length.
    pub(super) fn network_with_length(&self, bare: AddressItem) -> Option<AddressItem> {
        let mut networks = self
            .with_meaning(&ColumnMeaning::Other)
            .chain(self.with_meaning(&ColumnMeaning::Network))
            .flat_map(|(_, cell)| address::scan_for_addresses(cell).items)
            .filter(|it| matches!(it, AddressItem::Network(block) if bare == AddressItem::Host(block.first(), None)));
        networks.next().filter(|_| networks.next().is_none())
    }

    /// Parses the `text` of a cell, with the mask that the row or the mapping has for its column.
    pub(super) fn parse_addresses(
        &self,
        column: usize,
        text: &str,
        is_first: bool,
    ) -> Result<Vec<AddressItem>, RowFault> {
        let mask = self.mask_column(column, is_first);
        let items = address::parse_address_cell(text, mask.map_or("", |mask| self.at(mask)))
            .map_err(|reason| {
                let mask = mask.filter(|_| address::parse_address_cell(text, "").is_ok());
                RowFault::new(mask.unwrap_or(column), reason)
            })?;
        Ok(items
            .into_iter()
            .map(|it| self.with_table_mask(it, column))
            .collect())
    }

    fn with_table_mask(&self, item: AddressItem, column: usize) -> AddressItem {
        let span = item.span();
        let length = if span.first.is_ipv4() {
            self.table.mapping.ipv4_mask
        } else {
            self.table.mapping.ipv6_mask
        };
        let subnet = length
            .and_then(|it| Prefix::around(span.first, it))
            .filter(|it| it.contains_address(span.last));
        match (item, self.table.columns.meaning(column)) {
            (_, ColumnMeaning::Parent) => item,
            (AddressItem::Host(host, None), meaning)
                if *meaning == ColumnMeaning::Network
                    || self.column(column).content.has_networks_without_length() =>
            {
                AddressItem::host_or_network(host, subnet)
            }
            (AddressItem::Host(host, None), _) => AddressItem::Host(host, subnet),
            (AddressItem::Range(span, None), _) => AddressItem::Range(span, subnet),
            _ => item,
        }
    }
}

impl ClassifiedTable {
    pub(super) fn new(
        MappedTable {
            grid,
            mapping,
            shift,
        }: MappedTable,
        contents: Vec<ColumnStatistics>,
        first_row: usize,
    ) -> Result<Self, CliError> {
        let columns = TableColumns::new(&grid, &mapping, contents);
        columns.require_effects(&grid, &mapping)?;
        let mut fields = vec![None; grid.headings.len()];
        for column in &mapping.columns {
            fields[column.index - grid.first_column].clone_from(&column.api_field);
        }
        let native = matches!(
            mapping.format,
            TableFormat::Ipamd | TableFormat::IpamdOrNetworks
        )
        .then(|| native_format::NativeColumns::new(&grid.headings, fields))
        .transpose()
        .map_err(|reason| mapping.error(&grid.file, 0, &reason))?;
        let mut table = Self {
            is_kea: grid.has_kea_headings(),
            in_use: mapping.in_use.unwrap_or(InUse::of_meanings(
                columns.columns.iter().map(|it| &it.meaning),
            )),
            mapping,
            shift,
            has_lease_heading: grid.has_heading_with("lease clientid addressstate"),
            is_all_available: false,
            unknown_labels: &[],
            title_networks: Vec::new(),
            grid,
            columns,
            native,
            first_row,
        };
        table.is_all_available = table
            .columns
            .indexes_with(&[ColumnMeaning::State])
            .next()
            .is_some_and(|at| {
                let content = &table.columns.columns[at].content;
                content.distinct_not_free == 0
                    && !content.has_gaps
                    && (0..table.grid.len())
                        .all(|row| table.cells(row).at(at).eq_ignore_ascii_case("available"))
            });
        for at in 0..table.columns.columns.len() {
            table.columns.columns[at].networks = table.prevailing_networks(at);
            table.columns.columns[at].networks_without_mask = table.networks_without_mask(at);
        }
        table.unknown_labels = table.find_unknown_labels();
        Ok(table)
    }

    pub(super) fn cells(&self, row: usize) -> RowCells<'_> {
        let mut cells = self.grid.cells(row);
        let width = self.columns.columns.len();
        let is_too_wide = cells.iter().skip(width).any(|cell| !cell.is_empty());
        cells.truncate(width);
        for cell in &mut cells {
            let text = unescape_formula(cell).trim();
            *cell = if is_empty_or_placeholder(text) {
                ""
            } else {
                text
            };
        }
        RowCells {
            table: self,
            row,
            texts: cells,
            is_too_wide,
        }
    }

    /// The number of a row among the rows of all tables.
    pub(super) fn row_number(&self, row: usize) -> u32 {
        to_u32_index(self.first_row + row)
    }

    /// Whether a column sets an API field in a table with ipamd's own headings, so that the reader of that format
    /// handles it.
    pub(super) fn is_native_column(&self, column: usize) -> bool {
        let field = self.native.as_ref().and_then(|it| it.fields.get(column));
        field.is_some_and(Option::is_some)
    }

    /// Whether the table is a lease file. Such a file is a log, in which the last line about an address counts.
    pub(super) fn is_lease_log(&self) -> bool {
        self.columns.has_column_meaning(&ColumnMeaning::Expires)
    }

    /// Whether the table's rows may be DHCP leases. They need not all be leases, because Windows mixes its leases with
    /// reservations.
    pub(super) fn may_have_leases(&self) -> bool {
        self.is_lease_log() || self.has_lease_heading || self.grid.origin == TableSource::FreeText
    }

    /// Whether the table has the leases of Kea, dhcpd or dnsmasq.
    pub(super) fn is_of_dhcp_leases(&self) -> bool {
        (self.is_kea || self.grid.origin == TableSource::HostsOrLeases)
            && self.columns.has_column_meaning(&ColumnMeaning::Expires)
    }

    /// Whether the blocks in a column become claims instead of pools. This holds for a delegated prefix, for the prefix of a
    /// cloud's network interface, and for a JSON object's `address` with a length.
    pub(super) fn blocks_are_claims(&self, column: usize) -> bool {
        let column = &self.columns.columns[column];
        let list = self
            .grid
            .file
            .rsplit_once(", ")
            .map_or("", |(_, list)| list);
        let is_address = column.has_known_heading
            && !column.is_literal
            && normalize_heading(&column.heading) == "address";
        self.is_lease_log()
            || (self.grid.origin == TableSource::Objects
                && (is_address || heading_has_any_word(list, "interface")))
    }

    pub(super) fn is_hand_written(&self) -> bool {
        self.grid.origin == TableSource::Sheet && !self.is_kea
    }

    /// The space that a row names, or an empty text for the default space.
    pub(super) fn row_space_name(&self, row: usize) -> String {
        if !self.columns.has_column_meaning(&ColumnMeaning::Space) {
            return self
                .mapping
                .space
                .as_ref()
                .map_or_default(ToString::to_string);
        }
        let space = self.cells(row).first_with_meaning(&ColumnMeaning::Space);
        match normalize_heading(space).as_str() {
            "global" | "default" => String::new(),
            _ => sanitize_name(space).unwrap_or_default(),
        }
    }

    /// The name of a row, as it was written.
    pub(super) fn row_name(&self, row: usize) -> &str {
        let cells = self.cells(row);
        let dns_names = cells.non_empty().filter(|(at, _)| {
            let column = &self.columns.columns[*at];
            column.usage == Usage::Own
                && matches!(&column.meaning, ColumnMeaning::Label(key) if key == DNS_NAME_LABEL)
        });
        cells
            .with_meaning(&ColumnMeaning::Name)
            .chain(dns_names)
            .next()
            .map_or("", |(_, cell)| cell)
    }

    /// The networks that the table's cells name above a line. A cell with nested networks is left out, because any of them could be
    /// the hosts' network.
    pub(super) fn networks_above(&self, line: u64) -> Vec<Prefix> {
        let cells = (0..self.grid.index_of_line(line)).flat_map(|row| self.grid.cells(row));
        let networks = cells.map(|cell| {
            let blocks = address::scan_for_addresses(cell)
                .items
                .into_iter()
                .filter_map(|item| match item {
                    AddressItem::Network(block) => Some(block),
                    AddressItem::Host(..) | AddressItem::Range(..) => None,
                });
            blocks.collect::<BTreeSet<_>>()
        });
        networks
            .filter(|all| {
                !all.iter()
                    .zip(all.iter().skip(1))
                    .any(|(one, next)| one.overlaps(*next))
            })
            .flatten()
            .collect()
    }

    /// The owner, description and labels of a row.
    pub(super) fn row_details(&self, row: usize, is_network: bool) -> Details {
        let cells = self.cells(row);
        let notes: Vec<&str> = cells
            .with_meaning(&ColumnMeaning::Description)
            .map(|(_, cell)| cell)
            .collect();
        Details {
            owner: cells.first_with_meaning(&ColumnMeaning::Owner).to_owned(),
            description: notes.join("\n"),
            labels: self.labels(&cells, is_network),
            annotations: BTreeMap::new(),
        }
    }

    fn labels(&self, cells: &RowCells<'_>, is_network: bool) -> BTreeMap<String, String> {
        let (mut labels, mut further) = (BTreeMap::new(), Vec::new());
        let mut first: Vec<(&ColumnMeaning, &str)> = Vec::new();
        for (column, cell) in cells.non_empty() {
            let column = &self.columns.columns[column];
            let meaning = &column.meaning;
            let Some((_, before)) = first.iter().find(|(before, _)| *before == meaning) else {
                first.push((meaning, cell));
                if let ColumnMeaning::Label(key) = meaning {
                    // Normalize a VLAN ID, because a spreadsheet may have saved VLAN 30 as `30.0`.
                    let number = parse_integer_cell(cell).filter(|_| key == "vlan");
                    let text = number.map_or_else(|| cell.to_owned(), |number| number.to_string());
                    labels.insert(key.clone(), text);
                }
                continue;
            };
            let is_kept = match meaning {
                ColumnMeaning::Name
                | ColumnMeaning::Owner
                | ColumnMeaning::Space
                | ColumnMeaning::Label(_) => true,
                ColumnMeaning::Address => {
                    is_network || !address::scan_for_addresses(cell).has_only_addresses()
                }
                ColumnMeaning::Network | ColumnMeaning::Gateway => {
                    is_network && column.is_certain()
                }
                _ => false,
            };
            if is_kept && !column.key.is_empty() && !cell.eq_ignore_ascii_case(before) {
                further.push((&column.key, cell));
            }
        }
        for (key, cell) in further {
            let text = match labels.get(key) {
                Some(existing) if existing == cell => continue,
                Some(existing) => format!("{existing}, {cell}"),
                None => cell.to_owned(),
            };
            labels.insert(key.clone(), text);
        }
        labels
    }
}

/// Converts the index of a row, column or entry to the type in which entries store it.
pub(super) fn to_u32_index(number: usize) -> u32 {
    u32::try_from(number).expect("what is in memory has fewer than 2^32 rows")
}
