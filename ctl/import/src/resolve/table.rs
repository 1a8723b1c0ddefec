//! An imported table with classified columns, which yields the name, description and labels of each row.
//!
//! If two columns have the same meaning, the first non-empty one counts. The other one becomes a label with its heading as
//! the key. Descriptions are joined.

use std::collections::BTreeMap;

use ctl_core::failure::CliError;
use ipam_types::prefix::Prefix;

use crate::facts::details::Details;
use crate::grid::{ImportTable, TableSource};
use crate::guess::classify::{ClassificationBasis, ClassifiedColumns, parse_column_meaning};
use crate::mapping::field::ColumnMeaning;
use crate::mapping::native_headings::has_native_headings;
use crate::read::native_format;
use crate::text::address::{self, AddressItem};
use crate::text::columns::parse_integer_cell;
use crate::text::formula_escape::unescape_formula;
use crate::text::sanitize_names::sanitize_name;
use crate::text::status_words::is_empty_or_placeholder;
use crate::text::words::{heading_has_any_word, normalize_heading};

/// The DHCP server goes on renewing them: a claim that ended with its lease would free an address in use.
const LEASE_EXPIRY_NOTE: &str =
    "lease expiry times are not imported: each claim lasts until it is released";

#[derive(Debug)]
pub(super) struct ClassifiedTable {
    pub(super) grid: ImportTable,
    pub(super) columns: ClassifiedColumns,
    /// How its rows are read if it has ipamd's own headings.
    pub(super) native: Option<native_format::NativeColumns>,
    /// The number of its first row among those of all tables.
    pub(super) first_row: usize,
    pub(super) is_kea: bool,
    pub(super) unknown_labels: &'static [&'static str],
    /// A heading suggests that a DHCP server wrote it.
    has_lease_heading: bool,
    /// Every row has the state `available`, which then cannot mean that a network is unused.
    pub(super) is_all_available: bool,
    /// Networks that are named above the headings.
    pub(super) title_networks: Vec<Prefix>,
}

/// The cells of a row; placeholders such as "n/a" are empty.
#[derive(Debug)]
pub(super) struct RowCells<'a> {
    columns: &'a ClassifiedColumns,
    texts: Vec<&'a str>,
    pub(super) is_too_wide: bool,
}

/// Why a row cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RowFault {
    /// `None` if the row is wrong as a whole.
    pub(super) column: Option<usize>,
    pub(super) text: String,
}

impl RowFault {
    pub(super) fn new(column: usize, text: String) -> Self {
        let column = Some(column);
        Self { column, text }
    }
}

impl<'a> RowCells<'a> {
    pub(super) fn at(&self, column: usize) -> &'a str {
        self.texts.get(column).copied().unwrap_or_default()
    }

    /// The cells that are not empty, each with its column.
    pub(super) fn non_empty(&self) -> impl Iterator<Item = (usize, &'a str)> {
        let cells = self.texts.iter().copied().enumerate();
        cells.filter(|(_, cell)| !cell.is_empty())
    }

    pub(super) fn with_meaning(
        &self,
        meaning: &ColumnMeaning,
    ) -> impl Iterator<Item = (usize, &'a str)> {
        let all = self.non_empty();
        all.filter(move |(column, _)| self.columns.columns[*column].meaning == *meaning)
    }

    pub(super) fn has(&self, meaning: &ColumnMeaning) -> bool {
        self.with_meaning(meaning).next().is_some()
    }

    pub(super) fn first_with_meaning(&self, meaning: &ColumnMeaning) -> &'a str {
        self.with_meaning(meaning)
            .next()
            .map_or("", |(_, cell)| cell)
    }

    /// The column with the mask for a column of addresses. A mask that belongs to none is for the row's first address of its family.
    pub(super) fn mask_column(&self, column: usize, is_first: bool) -> Option<usize> {
        if let Some(own) = self.columns.companion(column, &ColumnMeaning::Mask) {
            return Some(own);
        }
        let mut masks = self.with_meaning(&ColumnMeaning::Mask);
        let (at, mask) = masks.find(|(at, _)| !self.columns.is_companion(*at))?;
        let is_ipv6 = |cell: &str| cell.matches(':').count() > 1;
        let has_several = self.columns.indexes_with(&[ColumnMeaning::Address]).count() > 1;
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

    /// The only network in the row's other columns of addresses that begins at a bare address.
    pub(super) fn network_with_length(&self, bare: AddressItem) -> Option<AddressItem> {
        let mut networks = self
            .with_meaning(&ColumnMeaning::Other)
            .chain(self.with_meaning(&ColumnMeaning::Network))
            .flat_map(|(_, cell)| address::scan_for_addresses(cell).items)
            .filter(|it| matches!(it, AddressItem::Network(block) if bare == AddressItem::Host(block.first(), None)));
        networks.next().filter(|_| networks.next().is_none())
    }

    /// Parses the `text` of a column with its mask.
    pub(super) fn parse_addresses(
        &self,
        column: usize,
        text: &str,
        is_first: bool,
    ) -> Result<Vec<AddressItem>, RowFault> {
        let mask = self.mask_column(column, is_first);
        address::parse_address_cell(text, mask.map_or("", |mask| self.at(mask))).map_err(|reason| {
            let mask = mask.filter(|_| address::parse_address_cell(text, "").is_ok());
            RowFault::new(mask.unwrap_or(column), reason)
        })
    }
}

impl ClassifiedTable {
    pub(super) fn new(
        grid: ImportTable,
        first_row: usize,
        stated: &[(String, String)],
    ) -> Result<Self, CliError> {
        let stated = if grid.origin == TableSource::FreeText {
            &[]
        } else {
            stated
        };
        let columns = ClassifiedColumns::classify(&grid, stated);
        // Infoblox and others call the length `cidr`.
        let has_blocks = columns.columns.iter().any(|column| {
            match normalize_heading(&column.heading).as_str() {
                "cidr" => !matches!(column.meaning, ColumnMeaning::Mask | ColumnMeaning::Network),
                other => other == "cidrs",
            }
        });
        let may_be_own = matches!(grid.origin, TableSource::Sheet | TableSource::Objects);
        let native = (may_be_own && has_blocks && has_native_headings(&grid.headings))
            .then(|| native_format::NativeColumns::from_headings(&grid.headings, stated))
            .transpose()
            .map_err(|reason| CliError::File(format!("{}: {reason}", grid.file)))?;
        let mut table = Self {
            is_kea: grid.has_heading_with("validlifetime"),
            has_lease_heading: grid.has_heading_with("lease clientid addressstate"),
            is_all_available: false,
            unknown_labels: &[],
            title_networks: Vec::new(),
            grid,
            columns,
            native,
            first_row,
        };
        table.is_all_available = (0..table.grid.len()).all(|row| {
            let state = table.cells(row).first_with_meaning(&ColumnMeaning::State);
            state.eq_ignore_ascii_case("available")
        });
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
            columns: &self.columns,
            texts: cells,
            is_too_wide,
        }
    }

    /// The number of a row among those of all tables.
    pub(super) fn row_number(&self, row: usize) -> u32 {
        super::to_u32_index(self.first_row + row)
    }

    /// Whether the reader of ipamd's own format takes a column.
    pub(super) fn is_native_column(&self, column: usize) -> bool {
        let field = self.native.as_ref().and_then(|it| it.fields.get(column));
        field.is_some_and(Option::is_some)
    }

    /// A file of leases is a log: the last line about an address counts.
    pub(super) fn is_lease_log(&self) -> bool {
        self.columns.has_column_meaning(&ColumnMeaning::Expires)
    }

    /// Whether its rows may be leases. Those of Windows come mixed with reservations.
    pub(super) fn may_have_leases(&self) -> bool {
        self.is_lease_log() || self.has_lease_heading || self.grid.origin == TableSource::FreeText
    }

    /// Whether it has the leases of Kea, dhcpd or dnsmasq.
    pub(super) fn is_of_dhcp_leases(&self) -> bool {
        (self.is_kea || self.grid.origin == TableSource::HostsOrLeases)
            && self.columns.has_column_meaning(&ColumnMeaning::Expires)
    }

    /// Whether a block in this column has a holder, as an address has: a delegated prefix, the prefix of a cloud's network
    /// interface, or an `address` with a length.
    pub(super) fn blocks_are_claims(&self, column: usize) -> bool {
        let column = &self.columns.columns[column];
        let list = self
            .grid
            .file
            .rsplit_once(", ")
            .map_or("", |(_, list)| list);
        let is_address = column.basis == ClassificationBasis::Heading
            && normalize_heading(&column.heading) == "address";
        self.is_lease_log()
            || (self.grid.origin == TableSource::Objects
                && (is_address || heading_has_any_word(list, "interface")))
    }

    pub(super) fn is_hand_written(&self) -> bool {
        self.grid.origin == TableSource::Sheet && !self.is_kea
    }

    /// The space that a row names; empty for the default.
    pub(super) fn row_space_name(&self, row: usize) -> String {
        if !self.columns.has_column_meaning(&ColumnMeaning::Space) {
            return String::new();
        }
        let space = self.cells(row).first_with_meaning(&ColumnMeaning::Space);
        match normalize_heading(space).as_str() {
            "global" | "default" => String::new(),
            _ => sanitize_name(space).unwrap_or_default(),
        }
    }

    /// The name of a row, as it was written.
    pub(super) fn row_name(&self, row: usize) -> &str {
        self.cells(row).first_with_meaning(&ColumnMeaning::Name)
    }

    /// All networks that its cells name.
    pub(super) fn networks_in_cells(&self) -> Vec<Prefix> {
        let cells = (0..self.grid.len()).flat_map(|row| self.grid.cells(row));
        let items = cells.flat_map(|cell| address::scan_for_addresses(cell).items);
        let networks = items.filter_map(|item| match item {
            AddressItem::Network(block) => Some(block),
            AddressItem::Host(..) | AddressItem::Range(..) => None,
        });
        networks.collect()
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
                    // Programs that count write a VLAN as `30.0`.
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
                    is_network && column.basis != ClassificationBasis::Content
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

    /// Messages about its columns.
    pub(super) fn remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        if matches!(self.grid.origin, TableSource::Title | TableSource::FreeText) {
            return remarks;
        }
        let (mut ignored, mut guessed) = (Vec::new(), Vec::new());
        for (index, column) in self.columns.columns.iter().enumerate() {
            let heading = column.heading.as_str();
            let field = column.flag.as_deref();
            let read_as = match (&self.native, &column.meaning) {
                _ if self.is_native_column(index) || self.native_host_label(index).is_some() => {
                    continue;
                }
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
                    if column.basis == ClassificationBasis::Content
                        && column.content.cells > 0
                        && self.columns.count != Some(index) =>
                {
                    ignored.push(heading);
                    ""
                }
                (Some(_), _) | (None, ColumnMeaning::Unknown | ColumnMeaning::Reference) => {
                    let is_blank =
                        self.grid.headings[index].is_empty() && column.content.distinct == 0;
                    if field != Some("ignore") && !is_blank {
                        ignored.push(heading);
                    }
                    ""
                }
                (None, _) => "",
            };
            if column.basis == ClassificationBasis::Content && !read_as.is_empty() {
                guessed.push(format!("{heading} as {read_as}"));
            }
            if let Some(field) = field.filter(|field| parse_column_meaning(field).is_none()) {
                remarks.push(format!(
                    "--column '{heading}={field}' has no effect: a sheet has no such field"
                ));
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
            remarks.push(format!(
                "ignored columns: {ignored}; --column {name}'HEADING=label:KEY' imports one"
            ));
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
