//! Completes a column of last octets, such as `Host #`, from the network in a title or in the name of the sheet or file.
//!
//! This runs before the columns are classified, so later stages see full addresses. A table that has a column of networks is
//! completed row by row in `sheet::cells` instead.

use std::collections::HashSet;
use std::io;
use std::net::Ipv4Addr;

use ipam_types::prefix::{Address, Prefix};

use super::headings::{column_flag_override, find_table_start};
use crate::grid::InputRow;
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::{
    LAST_OCTET_HEADINGS, guess_heading_meaning, known_heading_meaning,
};
use crate::text::address;
use crate::text::columns::parse_integer_cell;
use crate::text::words::{normalize_heading, word_list_contains};

/// Replaces such a heading.
const REPLACEMENT_ADDRESS_HEADING: &str = "IP address";

/// The columns of last octets in one sheet.
#[derive(Debug)]
pub(crate) struct LastOctetColumns {
    headings: InputRow,
    columns: Vec<usize>,
    network: Prefix,
    /// Appended to each address, so that the network becomes a pool. Empty if the length is a guess or a title has it.
    suffix: String,
}

impl LastOctetColumns {
    /// Looks for such columns in the first rows of a sheet called `name`.
    ///
    /// # Errors
    /// There is one, and its network is unknown.
    pub(crate) fn find(
        name: &str,
        head: &[InputRow],
        stated: &[(String, String)],
    ) -> io::Result<Option<Self>> {
        let mut found = (0..head.len()).map(|at| (at, find_octet_columns(&head[at..], stated)));
        let Some((at, columns)) = found.find(|(_, columns)| !columns.is_empty()) else {
            let has_octets = head
                .iter()
                .flat_map(|row| &row.cells)
                .any(|cell| is_partial_address(cell));
            if has_octets
                && find_network_in_name(name).is_some()
                && find_table_start(head, stated).is_none()
            {
                let reason = "it is named after a network, but has no column of addresses. Give its last octets the heading 'Host #', or choose other sheets with --sheet";
                return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
            }
            return Ok(None);
        };
        let title = head[..at]
            .iter()
            .rev()
            .find(|row| find_network_in_title(row).is_some());
        if let Some(row) = title.filter(|_| columns.len() > 1)
            && row
                .cells
                .iter()
                .filter_map(|cell| find_network_in_name(cell))
                .count()
                > 1
        {
            let reason = format!(
                "line {}: the last octets below it are of several networks. Put those tables one below the other",
                row.line
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        let title = title.and_then(find_network_in_title);
        let title = title.map(|network| (network, false));
        let Some((network, has_length)) = title.or_else(|| find_network_in_name(name)) else {
            let (line, heading) = (head[at].line, &head[at].cells[columns[0]]);
            // Under `Host`, numbers that are not in order count the hosts.
            let numbers = head[at..]
                .iter()
                .filter_map(|row| parse_octet(row.cells.get(columns[0])?));
            if normalize_heading(heading) == "host" && !numbers.is_sorted() {
                return Ok(None);
            }
            let reason = format!(
                "line {line}: column {heading:?} has only last octets, and their network is unknown. Write a /24 or smaller network above the headings, or add --column '{heading}=ignore' if they are not addresses"
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        };
        let suffix = has_length.then(|| format!("/{}", network.length()));
        Ok(Some(Self {
            headings: head[at].clone(),
            columns,
            network,
            suffix: suffix.unwrap_or_default(),
        }))
    }

    /// Completes a row. Call it for the rows in order: a title between them changes the network.
    pub(crate) fn complete_addresses(&mut self, row: &mut InputRow) {
        if row.line < self.headings.line {
            return;
        }
        let is_headings = row.cells == self.headings.cells;
        let filled = row.cells.iter().filter(|cell| !cell.is_empty()).count();
        let mut has_octets = false;
        for &column in &self.columns {
            let Some(cell) = row.cells.get_mut(column) else {
                continue;
            };
            // `5/6` or `ca. 5` is completed too, so that it is either read or stops the import.
            let is_meant = filled > 1
                && cell.contains(char::is_numeric)
                && find_network_in_name(cell).is_none()
                && address::scan_for_addresses(cell).items.is_empty();
            if is_headings {
                if word_list_contains(LAST_OCTET_HEADINGS, &normalize_heading(cell)) {
                    REPLACEMENT_ADDRESS_HEADING.clone_into(cell);
                }
            } else if is_partial_address(cell) || is_meant {
                has_octets = true;
                let octets =
                    parse_octet(cell).map_or_else(|| cell.clone(), |octet| octet.to_string());
                let first = self.network.first().to_string();
                let stem = first.trim_end_matches(|one: char| one.is_ascii_digit());
                let full = format!("{stem}{}", octets.trim_start_matches('.'));
                let items = address::scan_for_addresses(&full).items;
                // An octet outside of the network stays unreadable, which stops the import.
                if items.iter().all(|item| {
                    self.network
                        .contains(item.span().smallest_enclosing_block())
                }) {
                    let suffix = if is_partial_address(cell) {
                        self.suffix.as_str()
                    } else {
                        ""
                    };
                    *cell = full + suffix;
                }
            }
        }
        let title = find_network_in_title(row).filter(|_| !has_octets && filled <= 2);
        if let Some(network) = title.filter(|network| *network != self.network) {
            (self.network, self.suffix) = (network, String::new());
        }
    }
}

/// The columns of last octets under the first of `rows`; none if another column has the addresses of the rows.
fn find_octet_columns(rows: &[InputRow], stated: &[(String, String)]) -> Vec<usize> {
    let headings = &rows[0].cells;
    let below = |column: usize| {
        let cells = rows[1..]
            .iter()
            .filter_map(move |row| row.cells.get(column));
        cells.filter(|cell| !cell.is_empty())
    };
    let meaning = |column: usize| match column_flag_override(&headings[column], stated) {
        Some("cidr") => Some(ColumnMeaning::Address),
        Some("network") => Some(ColumnMeaning::Network),
        Some(_) => None,
        None => known_heading_meaning(&headings[column]),
    };
    let (octets, others): (Vec<usize>, Vec<usize>) = (0..headings.len()).partition(|column| {
        let heading = &headings[*column];
        let is_candidate = meaning(*column) == Some(ColumnMeaning::Address)
            || (word_list_contains(LAST_OCTET_HEADINGS, &normalize_heading(heading))
                && column_flag_override(heading, stated).is_none());
        is_candidate
            && below(*column)
                .filter(|cell| is_partial_address(cell))
                .count()
                * 2
                > below(*column).count()
    });
    let Some(count) = octets.first().map(|column| below(*column).count()) else {
        return octets;
    };
    let has_addresses = others.into_iter().any(|column| {
        let addresses =
            below(column).filter(|cell| address::scan_for_addresses(cell).has_only_addresses());
        let distinct = addresses.collect::<HashSet<_>>().len();
        match meaning(column) {
            Some(ColumnMeaning::Address | ColumnMeaning::First | ColumnMeaning::Network) => {
                distinct > 0
            }
            None if guess_heading_meaning(&headings[column]) == ColumnMeaning::Other => {
                distinct * 2 > count
            }
            _ => distinct > 1 && distinct * 2 > count,
        }
    });
    if has_addresses { Vec::new() } else { octets }
}

fn is_partial_address(cell: &str) -> bool {
    parse_octet(cell).is_some() || address::is_last_octet_shorthand(cell)
}

/// A spreadsheet may have saved it as `5.0`.
fn parse_octet(cell: &str) -> Option<u8> {
    u8::try_from(parse_integer_cell(cell)?).ok()
}

fn find_network_in_title(row: &InputRow) -> Option<Prefix> {
    let mut networks = row
        .cells
        .iter()
        .filter_map(|cell| find_network_in_name(cell));
    networks.next().map(|(network, _)| network)
}

/// The /24 or smaller network that a name contains, and whether its length is written. Sheet and file names cannot contain a
/// slash, so people write `10.0.0.0_24`, `10.0.0.0 (24)`, `10.0.0.x` or `10.0.0`.
fn find_network_in_name(name: &str) -> Option<(Prefix, bool)> {
    let words = name.split(|one: char| !one.is_ascii_digit() && one != '.');
    let mut words = words
        .map(|word| word.trim_matches('.'))
        .filter(|word| !word.is_empty());
    let (first, is_whole) = words.find_map(|word| {
        let whole = word.parse::<Ipv4Addr>().map(|first| (first, true));
        let stem = format!("{word}.0")
            .parse::<Ipv4Addr>()
            .map(|first| (first, false));
        // Three numbers may be a date or a version.
        whole
            .ok()
            .or(stem.ok().filter(|(first, _)| first.is_private()))
    })?;
    let length = words.next().and_then(address::parse_length_or_netmask);
    let length = length.filter(|length| (8..=32).contains(length) && (is_whole || *length == 24));
    let network = Prefix::around(Address::V4(first), length.unwrap_or(24))?;
    (network.length() >= 24 && network.first() == Address::V4(first))
        .then_some((network, length.is_some()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_is_parsed_from_sheet_or_file_name() {
        for (name, expected) in [
            ("10.0.7.0_24", Some("10.0.7.0/24")),
            ("VLAN 30 - 10.0.7.64-26.csv", Some("10.0.7.64/26")),
            ("10.0.7.0 (25)", Some("10.0.7.0/25")),
            ("10.0.7.0 255.255.255.128", Some("10.0.7.0/25")),
            ("Office 192.168.1.x", Some("192.168.1.0/24")),
            ("10.0.6.0_23", None),
            ("Router 10.0.7.1", None),
            ("Hosts 24.12.25", None),
        ] {
            let found = find_network_in_name(name).map(|(network, _)| network.to_string());
            assert_eq!(found.as_deref(), expected, "{name}");
        }
    }
}
