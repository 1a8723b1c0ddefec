//! Finds every address, range and CIDR in raw input, so that the import can check that its readers have lost none.
//!
//! It knows no file format, and shares no parser with the readers of tables.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use ipam_types::prefix::{Address, Prefix};

use crate::text::address::{
    AddressItem, AddressSpan, announces_move, follows_placeholder, length_in_generated_name,
};

/// An address, range or network, with its byte offsets in a line.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AddressToken {
    pub(crate) item: AddressItem,
    pub(crate) start: usize,
    pub(crate) end: usize,
}

/// An address, range or network, with its line in a file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AddressOccurrence {
    pub(crate) item: AddressItem,
    pub(crate) line: u64,
    /// Whether the item is in a comment: after `#` or `//`, or inside `/* */`.
    pub(crate) is_comment: bool,
}

/// The addresses, ranges and networks that the scanner has found in one file or sheet.
#[derive(Debug)]
pub(crate) struct ScannedAddresses {
    pub(crate) file: Arc<str>,
    pub(crate) found: Vec<AddressOccurrence>,
}

impl ScannedAddresses {
    pub(crate) fn scan_text(file: &Arc<str>, text: &str) -> Self {
        let (mut found, mut in_block) = (Vec::new(), false);
        for (line, text) in numbered_lines(text) {
            let mut marks = ["#", "//", "/*"].into_iter().filter_map(|mark| {
                let mut starts = text.match_indices(mark).map(|(at, _)| at);
                starts.find(|at| *at == 0 || text[..*at].ends_with([' ', '\t']))
            });
            let comment = if in_block {
                Some(0)
            } else {
                marks.by_ref().min()
            };
            in_block |= comment.is_some_and(|at| text[at..].starts_with("/*"));
            in_block &= !text.contains("*/");
            found.extend(
                scan_address_tokens(text)
                    .into_iter()
                    .map(|token| AddressOccurrence {
                        item: token.item,
                        line,
                        is_comment: comment.is_some_and(|at| at < token.start),
                    }),
            );
        }
        let file = Arc::clone(file);
        Self { file, found }
    }

    pub(crate) fn scan_cells(
        file: &Arc<str>,
        cells: impl Iterator<Item = (u64, impl AsRef<str>)>,
    ) -> Self {
        let found = cells.flat_map(|(line, cell)| {
            scan_address_tokens(cell.as_ref())
                .into_iter()
                .map(move |token| AddressOccurrence {
                    item: token.item,
                    line,
                    is_comment: false,
                })
        });
        Self {
            file: Arc::clone(file),
            found: found.collect(),
        }
    }
}

/// The lines of a text with their numbers, for any line ending.
pub(crate) fn numbered_lines(text: &str) -> impl Iterator<Item = (u64, &str)> {
    (1..).zip(text.lines().flat_map(|line| line.split('\r')))
}

/// Finds the addresses, ranges and networks in a line, from left to right.
pub(crate) fn scan_address_tokens(line: &str) -> Vec<AddressToken> {
    if let Some(span) = scan_generated_range(line) {
        let (item, start, end) = (AddressItem::Range(span, None), 0, line.len());
        return vec![AddressToken { item, start, end }];
    }
    let (mut tokens, mut start) = (Vec::new(), 0);
    while start < line.len() {
        let Some((first, end)) = scan_address(line, start) else {
            start += 1;
            continue;
        };
        let (subnet, end) = length_in_generated_name(line, start..end, first)
            .or_else(|| scan_prefix_length(line, end))
            .and_then(|(length, end)| Some((Some(Prefix::around(first, length)?), end)))
            .unwrap_or((None, end));
        let is_move = line[end..].starts_with(" to ") && announces_move(&line[..start]);
        let range_end = scan_range_end(line, end, first).filter(|_| !is_move);
        let (item, end) = match (range_end, subnet) {
            (Some((last, end)), _) => {
                (AddressItem::Range(AddressSpan { first, last }, subnet), end)
            }
            (None, Some(block)) if block.first() == first && !block.is_single() => {
                (AddressItem::Network(block), end)
            }
            (None, _) => (AddressItem::Host(first, subnet), end),
        };
        tokens.push(AddressToken { item, start, end });
        start = end;
    }
    tokens
}

/// The arguments of a zone file's `$GENERATE`, without a comment.
pub(crate) fn generate_directive_arguments(line: &str) -> Option<&str> {
    let (directive, arguments) = line.split_at_checked("$GENERATE".len())?;
    let arguments = directive
        .eq_ignore_ascii_case("$GENERATE")
        .then_some(arguments)?;
    arguments.split(';').next()
}

/// The range of a zone file's `$GENERATE 20-30 NAME A 10.0.0.$`.
fn scan_generated_range(line: &str) -> Option<AddressSpan> {
    let directive = generate_directive_arguments(line)?;
    let mut words = directive.split_whitespace();
    let (low, high) = words.next()?.split('/').next()?.split_once('-')?;
    let network = words.last()?.trim_matches('"').strip_suffix('$')?;
    let address = |octet| format!("{network}{octet}").parse::<Ipv4Addr>().ok();
    let (first, last) = (address(low)?.into(), address(high)?.into());
    (first <= last).then_some(AddressSpan { first, last })
}

/// Parses the address that starts at byte `start`. Returns the address and the offset after it.
fn scan_address(line: &str, start: usize) -> Option<(Address, usize)> {
    let (before, rest) = line.as_bytes().split_at(start);
    let is_part = |byte: &u8| byte.is_ascii_hexdigit() || matches!(byte, b':' | b'.');
    let is_in_word = before.last().is_some_and(u8::is_ascii_alphanumeric)
        && !matches!(before, [.., b'\\', b'n' | b't']);
    if !is_part(rest.first()?) || matches!(before, [.., b'0'..=b'9'] | [.., b'0'..=b'9', b'.']) {
        return None;
    }
    let run = &line[start
        ..start
            + rest
                .iter()
                .take(48)
                .take_while(|byte| is_part(byte))
                .count()];
    let run = run.split("..").next()?.trim_end_matches('.');
    let run = run
        .strip_suffix(':')
        .filter(|run| !run.ends_with(':'))
        .unwrap_or(run);
    // Require `::` or a group of more than two digits for an IPv6 address. Groups of only one or two digits are a
    // hardware address or a DHCP identifier.
    let is_ipv6 = !is_in_word
        && !before.ends_with(b"::")
        && run.contains(|one: char| one.is_ascii_digit())
        && (run.contains("::") || run.split(':').any(|group| group.len() > 2))
        && !rest.get(run.len()).is_some_and(u8::is_ascii_alphanumeric);
    if let (true, Ok(address)) = (is_ipv6, run.parse::<Ipv6Addr>())
        && !follows_placeholder(&line[..start], address)
    {
        return Some((address.into(), start + run.len()));
    }
    let (mut octets, mut end) = ([0; 4], start);
    for (index, octet) in octets.iter_mut().enumerate() {
        if index > 0 {
            end = skip_separator(line, end, &["."])?;
        }
        if index == 3 {
            end = skip_separator(line, end, &["[", ""])?;
        }
        (*octet, end) = scan_number(line, end)?;
    }
    // Four numbers are not an address if a fifth number or `.in-addr` follows, as in an OID or a reverse DNS name.
    let rest = &line[end..];
    let goes_on =
        matches!(rest.as_bytes(), [b'.', b'0'..=b'9', ..]) || rest.starts_with(".in-addr");
    (!goes_on).then_some((octets.into(), end))
}

/// Parses the prefix length, netmask or wildcard mask that follows an address. Returns the prefix length and the offset
/// after it.
fn scan_prefix_length(line: &str, at: usize) -> Option<(u8, usize)> {
    let at = skip_separator(line, at, &["/", "\\/", " /", " netmask ", " mask ", " "])?;
    let at = skip_spaces(line, at);
    let Some((Address::V4(mask), end)) = scan_address(line, at) else {
        return scan_number(line, at).filter(|_| line[..at].ends_with('/'));
    };
    let bits = match mask.octets()[0] {
        0 if mask != Ipv4Addr::UNSPECIFIED => !mask.to_bits(),
        _ => mask.to_bits(),
    };
    let is_mask = bits.leading_ones() == bits.count_ones() && bits.leading_ones() >= 8;
    is_mask.then_some((u8::try_from(bits.count_ones()).ok()?, end))
}

/// Parses the last address of a range such as `A-B`, `10.0.0.5-9` or `10.0.0.[5:9]`. Returns the address and the offset
/// after it.
fn scan_range_end(line: &str, at: usize, first: Address) -> Option<(Address, usize)> {
    let is_bracket = line[..at]
        .trim_end_matches(|one: char| one.is_ascii_digit())
        .ends_with('[');
    let signs: &[&str] = if is_bracket {
        &[":", "-"]
    } else {
        &["-", "–", "..", "~", "to "]
    };
    let next = skip_spaces(line, skip_separator(line, skip_spaces(line, at), signs)?);
    let full = scan_address(&line[next..], 0).map(|(last, length)| (last, next + length));
    let (last, end) = full.or_else(|| {
        let (Address::V4(first), (octet, end)) = (first, scan_number(line, next)?) else {
            return None;
        };
        let [a, b, c, _] = first.octets();
        // Accept a last octet only without spaces around the separator, because `10.0.0.5 - 20 ports` is not a range.
        let is_range =
            !line[at..next].contains(' ') && !line[end..].starts_with(char::is_alphanumeric);
        is_range.then_some(([a, b, c, octet].into(), end))
    })?;
    (first < last && first.is_ipv4() == last.is_ipv4()).then_some((last, end))
}

fn scan_number(line: &str, at: usize) -> Option<(u8, usize)> {
    let digits = line.as_bytes()[at..]
        .iter()
        .take(4)
        .take_while(|byte| byte.is_ascii_digit())
        .count();
    let number = line[at..at + digits].parse().ok().filter(|_| digits < 4)?;
    Some((number, at + digits))
}

/// The position after the first of `signs` that is at `at`.
fn skip_separator(line: &str, at: usize, signs: &[&str]) -> Option<usize> {
    let sign = signs.iter().find(|sign| line[at..].starts_with(**sign))?;
    Some(at + sign.len())
}

fn skip_spaces(line: &str, at: usize) -> usize {
    line.len() - line[at..].trim_start_matches(' ').len()
}
