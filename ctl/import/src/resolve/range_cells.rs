//! Checks that no range in a cell is missed. In a column whose field or heading says that it holds ranges, a cell with
//! two numbers that could be the ends of a range either yields the whole range or stops the import.
//!
//! This rule does not depend on how the column got its field. Only a column that the user has excluded is exempt.

use ipam_types::prefix::Prefix;

use super::assignment::Assignment;
use super::bounds::shows_only_bounds;
use super::columns::TableColumn;
use super::entries::EntryDisposition;
use super::row_addresses::AddressRole;
use super::table::{ClassifiedTable, RowCells};
use crate::grid::TableSource;
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::field::{ColumnMeaning, Usage};
use crate::mapping::vocabulary::{
    DEVICE_WORDS, RANGE_HEADING_WORDS, RESERVED_RANGE_KEYWORDS, guess_heading_meaning,
};
use crate::text::address::{AddressSpan, is_mac, possible_ranges};
use crate::text::status_words::{is_date_or_time, says_only_dynamic};
use crate::text::words::heading_has_any_word;

/// A column whose field or heading says that it holds ranges, so that its cells are checked for ranges that the parser
/// missed.
#[derive(Debug)]
pub(super) struct RangeColumn {
    pub(super) index: usize,
    /// The column with the range's last address, if this column has only the first address.
    last: Option<usize>,
    /// Whether a list of two addresses may also be the ends of a range. It is false under a heading such as `Reserved`,
    /// where they are two separate addresses.
    expects_range: bool,
}

/// Returns the columns of a table whose field or heading says that they hold ranges.
pub(super) fn range_columns(table: &ClassifiedTable) -> Vec<RangeColumn> {
    if matches!(
        table.grid.origin,
        TableSource::Title | TableSource::FreeText
    ) {
        return Vec::new();
    }
    let columns = &table.columns.columns;
    let mut indexes = table.columns.order.clone();
    indexes.retain(|at| !table.is_native_column(*at) && columns[*at].is_for_ranges());
    let is_end = |at: usize, end: ColumnMeaning| {
        indexes.contains(&at)
            && guess_heading_meaning(&columns[at].heading) == end
            // Columns such as `First router` and `Last router` are two devices, not the ends of a range, if the user
            // has mapped them as reserved.
            && !columns[at].is_reserved_device()
    };
    let found = indexes.iter().map(|&index| {
        let TableColumn {
            heading,
            usage,
            is_literal,
            ..
        } = &columns[index];
        let mapped = table
            .columns
            .pairs
            .iter()
            .find(|it| it.0 == index)
            .map(|it| it.1);
        // Pair adjacent columns such as `DHCP start` and `DHCP end` by their headings, even if the guessed mapping did
        // not pair them because of their cells.
        let is_headed =
            is_end(index, ColumnMeaning::First) && is_end(index + 1, ColumnMeaning::Last);
        RangeColumn {
            index,
            last: mapped.or(is_headed.then_some(index + 1)),
            expects_range: *usage == Usage::Dhcp
                || (*usage == Usage::Plain && *is_literal)
                || says_only_dynamic(heading)
                || heading_has_any_word(heading, RANGE_HEADING_WORDS),
        }
    });
    found.collect()
}

impl TableColumn {
    /// Whether the user has mapped the column as reserved, and its heading names a device but no range.
    /// `DHCP server start` names both, and does not count.
    fn is_reserved_device(&self) -> bool {
        let has_any = |words| heading_has_any_word(&self.heading, words);
        self.is_literal
            && has_any(DEVICE_WORDS)
            && !has_any(RESERVED_RANGE_KEYWORDS)
            && !has_any(RANGE_HEADING_WORDS)
    }
}

impl RangeColumn {
    /// The text of a row's range. The two cells of a pair are joined with a dash.
    fn text(&self, cells: &RowCells<'_>) -> String {
        match (
            cells.at(self.index),
            self.last.map_or("", |at| cells.at(at)),
        ) {
            (first, "") => first.to_owned(),
            (first, last) => format!("{first} - {last}"),
        }
    }

    /// Returns the advice for a row whose cell could be a range, but was not read as a range.
    pub(super) fn advice(&self, cells: &RowCells<'_>) -> String {
        let (table, column) = (cells.table, cells.column(self.index));
        let is_own = matches!(
            column.meaning,
            ColumnMeaning::Address | ColumnMeaning::Network
        ) || (column.meaning == ColumnMeaning::First && column.usage == Usage::Own);
        let is_read = is_own
            || matches!(
                column.meaning,
                ColumnMeaning::Reserved | ColumnMeaning::First | ColumnMeaning::Last
            );
        let is_dhcp = says_only_dynamic(&column.heading);
        let kind = if is_dhcp { "dhcp" } else { "reserved" };
        let field = match self.last {
            _ if is_read => String::new(),
            None => format!(
                ". Then, to import the column, use {}",
                table.column_setting(self.index, if is_dhcp { "dhcp-range" } else { kind })
            ),
            Some(last) => format!(
                ". Then, to import the columns, use {} and {}",
                table.column_setting(self.index, &format!("{kind}-first")),
                table.column_setting(last, &format!("{kind}-last"))
            ),
        };
        // Do not advise ignoring the column of the rows' own addresses, because that would drop every row.
        let ignore = (!is_own).then(|| {
            format!(
                ". If it has no addresses in use, use {}",
                table.setting_without_addresses(self.index)
            )
        });
        format!(
            "{:?} may mean that range. Write a range as FIRST-LAST and a single address as ADDRESS/32{}{field}{}",
            self.text(cells),
            table.replacing_advice(self.index).unwrap_or_else(|| {
                ", or rewrite such cells with replace in a mapping (--write-mapping)".to_owned()
            }),
            ignore.unwrap_or_default()
        )
    }

    /// A range that the row's cell could mean, if some of its addresses would stay free in a pool.
    pub(super) fn range_left_free(
        &self,
        assignment: &Assignment,
        cells: &RowCells<'_>,
        pools: &ImportPoolIndex,
    ) -> Option<AddressSpan> {
        let (entries, row) = (&assignment.entries, cells.table.row_number(cells.row));
        let own = entries.of_row(row);
        // Complete last octets from the row's IPv4 network, even if an IPv6 network comes first.
        let near = own
            .iter()
            .find(|it| it.span.first.is_ipv4())
            .or(entries.nearest_entry(row))?;
        let text = without_joined_macs(self.text(cells));
        let words = text.split(' ').filter(|word| {
            let word = word.trim_matches([',', ';', '(', ')']);
            !is_date_or_time(word) && !is_mac(word)
        });
        let text = words.collect::<Vec<_>>().join(" ");
        let space = entries.tables.space_index_of_row(cells.table, cells.row);
        let name = &entries.tables.spaces[space as usize];
        let says_in_use =
            heading_has_any_word(&cells.column(self.index).heading, RESERVED_RANGE_KEYWORDS);
        let is_read = |span: AddressSpan| {
            own.iter().any(|entry| {
                let network = entry
                    .stated_subnet()
                    .or((entry.role == AddressRole::Network).then(|| entry.block()));
                let is_imported = entry.column as usize == self.index
                    && entry.disposition != EntryDisposition::Outside;
                (is_imported && span.without([entry.span]).is_empty())
                    || network.is_some_and(|it| {
                        !says_in_use && shows_only_bounds(cells, self.index, span, it)
                    })
            })
        };
        let is_free = |block: Prefix| match pools.pool_for_block(name, block) {
            Some((_, pool)) => {
                !block.is_single() || pool.reservation_reason(block.first()).is_none()
            }
            None => pools.pools_within(name, block).next().is_some(),
        };
        // Expect a range in two addresses with a space between them under a heading about exclusions, because Cisco
        // writes excluded ranges in this way.
        let is_cisco_pair = text.split(' ').count() == 2
            && !text.contains([',', ';', '\n'])
            && heading_has_any_word(&cells.column(self.index).heading, "exclu");
        let expects_range = self.expects_range || is_cisco_pair;
        let mut ranges = possible_ranges(&text, near.span.first, expects_range).into_iter();
        ranges.find(|span| {
            let mut free = assignment
                .holders
                .gaps(space, *span)
                .into_iter()
                .flat_map(AddressSpan::blocks);
            !is_read(*span) && !pools.is_dhcp_range(name, *span) && free.any(is_free)
        })
    }
}

/// Replaces each MAC address in a text with a placeholder. Otherwise, in `NAME-MAC-ADDRESS`, the MAC's last byte would
/// look like the start of a range.
fn without_joined_macs(mut text: String) -> String {
    const MAC_LENGTH: usize = "00:00:00:00:00:00".len();
    let is_part = |it: char| it == ':' || it.is_ascii_hexdigit();
    for start in 0..text.len() {
        let end = start + MAC_LENGTH;
        if text
            .get(start..end)
            .is_some_and(|it| it.contains(':') && is_mac(it))
            && !text[..start].ends_with(is_part)
            && !text[end..].starts_with(is_part)
        {
            text.replace_range(start..end, &format!("{:,^MAC_LENGTH$}", "MAC"));
        }
    }
    text
}
