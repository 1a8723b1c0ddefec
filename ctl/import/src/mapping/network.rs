//! The network of a table, which completes last octets such as `.5`.

use std::fmt;
use std::net::Ipv4Addr;
use std::str::FromStr;

use ipam_types::prefix::{Address, Prefix};

use crate::text::address;
use crate::text::columns::parse_integer_cell;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TableNetwork {
    pub(crate) block: Prefix,
    /// Whether the network was written with a prefix length. Without one, as in `10.0.7.x`, it completes last octets
    /// but gets no pool.
    pub(crate) has_length: bool,
}

impl TableNetwork {
    /// The /24 or smaller network in a title or name. Sheet and file names cannot contain a slash, so people write `10.0.0.0_24`,
    /// `10.0.0.0 (24)`, `10.0.0.x` or `10.0.0`.
    pub(crate) fn in_text(text: &str) -> Option<Self> {
        let words = text.split(|one: char| !one.is_ascii_digit() && one != '.');
        let mut words = words
            .map(|word| word.trim_matches('.'))
            .filter(|word| !word.is_empty());
        let (first, is_whole) = words.find_map(|word| {
            let whole = word.parse::<Ipv4Addr>().map(|first| (first, true));
            let stem = format!("{word}.0")
                .parse::<Ipv4Addr>()
                .map(|first| (first, false));
            // Accept three octets only for a private network, because three numbers may also be a date or a version.
            whole
                .ok()
                .or(stem.ok().filter(|(first, _)| first.is_private()))
        })?;
        let length = words.next().and_then(address::parse_length_or_netmask);
        let length =
            length.filter(|length| (8..=32).contains(length) && (is_whole || *length == 24));
        let block = Prefix::around(Address::V4(first), length.unwrap_or(24))?;
        (block.length() >= 24 && block.first() == Address::V4(first)).then_some(Self {
            block,
            has_length: length.is_some(),
        })
    }

    /// The network of a row that may be the title of a section.
    pub(crate) fn in_section_title(cells: &[impl AsRef<str>]) -> Option<Self> {
        let mut filled = cells.iter().map(AsRef::as_ref).filter(|it| !it.is_empty());
        (filled.clone().count() <= 2).then(|| filled.find_map(Self::in_text))?
    }

    /// Completes a cell of last octets with the network's first three octets. Returns `None` if the network is larger
    /// than a /24, or if the result is outside the network.
    pub(crate) fn complete(self, cell: &str) -> Option<String> {
        let Address::V4(first) = self.block.first() else {
            return None;
        };
        let [a, b, c, _] = first.octets();
        let octets = parse_octet(cell).map_or_else(|| cell.to_owned(), |octet| octet.to_string());
        let full = format!("{a}.{b}.{c}.{}", octets.trim_start_matches('.'));
        let items = address::scan_for_addresses(&full).items;
        let is_inside = items
            .iter()
            .all(|it| self.block.contains(it.span().smallest_enclosing_block()));
        (self.block.length() >= 24 && is_inside).then_some(full)
    }
}

impl FromStr for TableNetwork {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let stem = text.strip_suffix(".x");
        let cidr = stem.map_or_else(|| text.to_owned(), |stem| format!("{stem}.0/24"));
        let block = cidr.parse().ok().filter(|it: &Prefix| !it.is_single());
        let block = block.ok_or_else(|| format!("network is {text:?}; allowed: a CIDR without host bits, or three octets as in 192.0.2.x"))?;
        Ok(Self {
            block,
            has_length: stem.is_none(),
        })
    }
}

impl fmt::Display for TableNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cidr = self.block.to_string();
        f.write_str(&if self.has_length {
            cidr
        } else {
            cidr.replace(".0/24", ".x")
        })
    }
}

/// Whether a cell is the last octet of an address, or those of a range.
pub(crate) fn is_partial_address(cell: &str) -> bool {
    parse_octet(cell).is_some() || address::is_last_octet_shorthand(cell)
}

/// Parses a cell as a number from 0 to 255. Accepts `5.0`, as a spreadsheet may have saved the number.
pub(crate) fn parse_octet(cell: &str) -> Option<u8> {
    u8::try_from(parse_integer_cell(cell)?).ok()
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
            ("Office 192.168.1.x", Some("192.168.1.x")),
            ("10.0.6.0_23", None),
            ("Router 10.0.7.1", None),
            ("Hosts 24.12.25", None),
        ] {
            let found = TableNetwork::in_text(name);
            assert_eq!(
                found.map(|it| it.to_string()).as_deref(),
                expected,
                "{name}"
            );
            assert_eq!(expected.map(|it| it.parse().unwrap()), found, "{name}");
        }
    }
}
