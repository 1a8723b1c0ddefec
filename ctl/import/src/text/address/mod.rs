//! Parses IP addresses, networks and ranges from free text, such as spreadsheet cells.

mod range_ends;
mod shorthand;

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};

use ipam_types::command::Range;
use ipam_types::prefix::{Address, Family, Prefix, address_number, blocks_of};

pub(crate) use self::range_ends::possible_ranges;
pub(crate) use self::shorthand::{
    complete_partial_address, expand_listed_octets, expand_octet_shorthand, is_last_octet_shorthand,
};
use super::columns::parse_integer_cell;
use super::formula_escape::unescape_formula;

/// Separators between the first and the last address of a range.
const RANGE_SEPARATORS: &[&str] = &[
    "->", "-", "–", "—", "−", "...", "..", "…", "~", "→", "to ", "through ", "bis ", "à ",
];
/// The character that replaces each parsed address in a cell, so that the remaining text can be checked.
const ADDRESS_PLACEHOLDER: char = '\u{1}';

/// The addresses from `first` to `last`, both included and of one family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct AddressSpan {
    pub(crate) first: Address,
    pub(crate) last: Address,
}

impl AddressSpan {
    pub(crate) fn single(address: Address) -> Self {
        Prefix::single(address).into()
    }

    /// Returns the fewest blocks that cover the span exactly.
    pub(crate) fn blocks(self) -> Vec<Prefix> {
        let [low, high] = [self.first, self.last].map(address_number);
        blocks_of(Family::of(self.first), low, high)
    }

    /// Returns the smallest block that contains the whole span.
    pub(crate) fn smallest_enclosing_block(self) -> Prefix {
        let differing = address_number(self.first) ^ address_number(self.last);
        let host_bits = u8::try_from(differing.bit_width()).unwrap_or(u8::MAX);
        let length = Family::of(self.first).bits().saturating_sub(host_bits);
        Prefix::around(self.first, length).unwrap_or(Prefix::single(self.first))
    }

    /// Returns the parts of the span that remain after the `holes` are removed.
    pub(crate) fn without(self, holes: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let range = |Self { first, last }| Range { first, last };
        range(self)
            .without(holes.into_iter().map(range))
            .into_iter()
            .map(Self::from)
            .collect()
    }

    pub(crate) fn overlaps(self, other: Self) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}

impl From<Prefix> for AddressSpan {
    fn from(block: Prefix) -> Self {
        Self {
            first: block.first(),
            last: block.last(),
        }
    }
}

impl From<Range> for AddressSpan {
    fn from(Range { first, last }: Range) -> Self {
        Self { first, last }
    }
}

impl fmt::Display for AddressSpan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.blocks()[..] {
            [block] if block.is_single() => write!(f, "{}", self.first),
            [block] => write!(f, "{block}"),
            _ => write!(f, "{}-{}", self.first, self.last),
        }
    }
}

/// An address, network or range in a cell. A host or range has its subnet if it was written with a prefix length or mask.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddressItem {
    Host(Address, Option<Prefix>),
    Network(Prefix),
    Range(AddressSpan, Option<Prefix>),
}

impl AddressItem {
    pub(crate) fn span(self) -> AddressSpan {
        match self {
            Self::Host(address, _) => AddressSpan::single(address),
            Self::Network(block) => block.into(),
            Self::Range(span, _) => span,
        }
    }

    pub(crate) fn host_or_network(address: Address, subnet: Option<Prefix>) -> Self {
        match subnet {
            Some(block) if !block.is_single() && block.first() == address => Self::Network(block),
            _ => Self::Host(address, subnet),
        }
    }
}

/// The addresses found in a text.
#[derive(Debug, Default)]
pub(crate) struct AddressScan {
    pub(crate) items: Vec<AddressItem>,
    /// Whether the text has words besides the addresses, outside of parentheses.
    has_words: bool,
    /// Why the text is malformed, or may mean more addresses than `items` has. `None` if it is unambiguous.
    fault: Option<String>,
}

impl AddressScan {
    /// Whether the text is well-formed, and can mean no addresses other than `items`.
    pub(crate) fn is_unambiguous(&self) -> bool {
        self.fault.is_none()
    }

    /// Whether the text consists only of addresses, as opposed to a sentence that mentions one.
    pub(crate) fn has_only_addresses(&self) -> bool {
        !self.items.is_empty() && !self.has_words && self.fault.is_none()
    }
}

/// Parses a cell of an address column. The result is empty if the cell holds something else, such as "DHCP". `mask` is
/// the prefix length or netmask from another column.
///
/// # Errors
/// The cell is a malformed address, or may mean more addresses than were parsed.
pub(crate) fn parse_address_cell(text: &str, mask: &str) -> Result<Vec<AddressItem>, String> {
    let AddressScan {
        mut items, fault, ..
    } = scan_for_addresses(text);
    if let Some(fault) = fault {
        return Err(fault);
    }
    if items.is_empty() && is_malformed_address(text) {
        return Err(not_an_address_message(text));
    }
    if matches!(items[..], [AddressItem::Host(..)]) && is_open_range(text) {
        return Err(not_an_address_message(text));
    }
    if let ([AddressItem::Range(span, subnet @ None)], Some(length)) =
        (&mut items[..], parse_length_or_netmask(mask))
    {
        *subnet = Prefix::around(span.first, length).filter(|it| it.contains_address(span.last));
    }
    if let ([AddressItem::Host(address, None)], false) = (&items[..], mask.is_empty()) {
        let length = parse_length_or_netmask(mask)
            .ok_or_else(|| format!("{mask:?} is not a prefix length or mask"))?;
        let subnet = Prefix::around(*address, length)
            .ok_or_else(|| format!("/{length} is not a valid prefix length for {address}"))?;
        items[0] = AddressItem::host_or_network(*address, Some(subnet));
    }
    Ok(items)
}

/// Whether the only address in a text is where a range begins, as in `DHCP (10.0.0.100+)` or `from 10.0.0.100`.
fn is_open_range(text: &str) -> bool {
    let found = (0..text.len()).find_map(|at| Some((at, parse_address_at(text, at)?.1)));
    found.is_some_and(|(at, end)| {
        let before = text[..at].trim_end().rsplit([' ', '(', '[']).next();
        let after = text[parse_prefix_length_at(text, end).1..].to_lowercase();
        let after = after.split([')', ']']).next().unwrap_or_default();
        after.starts_with('+')
            || [
                "+",
                "-",
                "...",
                "…",
                "and up",
                "and above",
                "onwards",
                "upwards",
            ]
            .contains(&after.trim())
            || before
                .is_some_and(|it| ["from", "ab", "above", ">", ">="].contains(&&*it.to_lowercase()))
    })
}

/// Finds the addresses in any text.
pub(crate) fn scan_for_addresses(text: &str) -> AddressScan {
    let mut scan = AddressScan::default();
    if !text.contains(['.', ':']) {
        return scan;
    }
    let (mut rest, mut copied, mut at) = (String::new(), 0, 0);
    while at < text.len() {
        let Some((first, end)) = parse_address_at(text, at) else {
            at += 1;
            continue;
        };
        rest.push_str(&text[copied..at]);
        rest.push(ADDRESS_PLACEHOLDER);
        let (mut host, mut after) = (first, end);
        while let Some((next, length)) = parse_pair_second_address(&text[after..], host) {
            scan.items.push(AddressItem::Host(host, None));
            (host, after) = (next, after + length);
        }
        if host != first {
            scan.items.push(AddressItem::Host(host, None));
            (copied, at) = (after, after);
            continue;
        }
        let (length, mut end) = length_in_generated_name(text, at..end, first).map_or_else(
            || parse_prefix_length_at(text, end),
            |(length, end)| (Some(length), end),
        );
        let subnet = length.and_then(|length| Prefix::around(first, length));
        if let (Some(length), None) = (length, subnet) {
            scan.fault = Some(format!(
                "/{length} is not a valid prefix length for {first}"
            ));
        }
        let mut item = AddressItem::host_or_network(first, subnet);
        let is_move = text[end..].starts_with(" to ") && announces_move(&text[..at]);
        if let Some((last, after)) = parse_range_end_at(text, end, item).filter(|_| !is_move) {
            let length;
            (length, end) = parse_prefix_length_at(text, after);
            let subnet = subnet.or(length.and_then(|length| Prefix::around(first, length)));
            if Family::of(first) != Family::of(last) {
                scan.fault = Some(format!("{text:?} has addresses of both families"));
            } else if last < first {
                scan.fault = Some(format!("{text:?} ends before it begins"));
            } else {
                item = AddressItem::Range(AddressSpan { first, last }, subnet);
            }
        }
        scan.items.push(item);
        (copied, at) = (end, end);
    }
    if !scan.items.is_empty() {
        rest.push_str(&text[copied..]);
        // Treat a suffix as a fault. `10.0.0.1O`, `10.0.0.2x`, `10.0.0.200+` and `10.0.0.20 (+21)` mean other or more
        // addresses than were parsed.
        let mut suffixes = rest.split(ADDRESS_PLACEHOLDER).skip(1);
        let has_suffix = suffixes
            .any(|after| after.starts_with(|one: char| one.is_ascii_alphabetic()))
            || rest.trim_end().ends_with('+')
            || rest.contains("(+");
        let rest = without_parentheses(&rest);
        scan.has_words = rest.contains(char::is_alphabetic);
        if scan.fault.is_none() && (has_suffix || may_hide_more_addresses(&rest)) {
            scan.fault = Some(not_an_address_message(text));
        }
    }
    scan
}

/// Recognizes a name that an import has generated, such as `net-10.0.0.0-24`, which names a /24 and not the range up to
/// 10.0.0.24. Returns the prefix length and the byte offset after it. `at` is the position of the address `first` in
/// the text.
pub(crate) fn length_in_generated_name(
    text: &str,
    at: std::ops::Range<usize>,
    first: Address,
) -> Option<(u8, usize)> {
    let before = text[..at.start].strip_suffix('-')?;
    let word = before.rsplit(|it: char| !it.is_alphanumeric()).next()?;
    let after = text[at.end..].strip_prefix('-')?;
    let digits = after
        .split(|it: char| !it.is_ascii_digit() && it != '.')
        .next()?;
    let block = Prefix::around(first, digits.parse().ok()?)?;
    (matches!(word, "net" | "import") && block.first() == first)
        .then(|| (block.length(), at.end + 1 + digits.len()))
}

/// Whether `before` ends in "moved from" or "migrated from". A following `A to B` is then an old and a new address, not
/// a range.
pub(crate) fn announces_move(before: &str) -> bool {
    let mut words = before.trim_end().rsplit(|it: char| !it.is_alphanumeric());
    let mut is_next = |all: &[&str]| {
        words
            .next()
            .is_some_and(|word| all.iter().any(|it| word.eq_ignore_ascii_case(it)))
    };
    is_next(&["from"]) && is_next(&["moved", "migrated"])
}

/// Returns both meanings of a shorthand such as `10.0.0.20/21` for its first `address`: the /21 subnet, and the next
/// address 10.0.0.21. Returns `None` if the next address's last octet is not a usual prefix length.
pub(crate) fn subnet_and_pair_readings(address: Address) -> Option<(Prefix, Address)> {
    let (next, octet) = next_ipv4_with_last_octet(address).filter(|(_, octet)| *octet >= 8)?;
    Some((Prefix::around(address, octet)?, next))
}

/// Whether `text` has `address` followed by a slash and the last octet of the next address, as in `10.0.0.20/21`.
pub(crate) fn has_pair_shorthand(text: &str, address: Address) -> bool {
    next_ipv4_with_last_octet(address).is_some_and(|(_, octet)| {
        let (text, pair) = (text.replace(' ', ""), format!("{address}/{octet}"));
        let mut after = text.split(&pair).skip(1);
        after.any(|rest| !rest.starts_with(|it: char| it.is_ascii_digit()))
    })
}

/// The next IPv4 address in the same /24, and its last octet.
fn next_ipv4_with_last_octet(address: Address) -> Option<(Address, u8)> {
    let Address::V4(address) = address else {
        return None;
    };
    let [a, b, c, d] = address.octets();
    let octet = d.checked_add(1).filter(|_| d > 0)?;
    Some(([a, b, c, octet].into(), octet))
}

/// Parses the second address of a pair such as `10.0.0.50/51` or `10.0.0.2/3`, whose number cannot be a prefix length.
/// Returns the address and the number of bytes that it takes in `after`.
fn parse_pair_second_address(after: &str, first: Address) -> Option<(Address, usize)> {
    let (next, octet) =
        next_ipv4_with_last_octet(first).filter(|_| after.trim_start().starts_with('/'))?;
    let (length, end) = parse_prefix_length_at(after, 0);
    let is_pair = length == Some(octet) && subnet_and_pair_readings(first).is_none();
    is_pair.then_some((next, end))
}

/// Whether a text without a readable address starts like a mistyped neighbor of `near`, as `10.0.[1-3].5` does.
pub(crate) fn is_mistyped_nearby_address(text: &str, near: Address) -> bool {
    let (Address::V4(near), true) = (near, text.matches('.').count() >= 3) else {
        return false;
    };
    let [a, b, ..] = near.octets();
    let last = text.rsplit('.').next().unwrap_or_default();
    text.replace(' ', "").starts_with(&format!("{a}.{b}."))
        && last.contains(|one: char| one.is_ascii_digit())
        && scan_for_addresses(text).items.is_empty()
}

/// Converts a range such as `10.0.0.80-10.0.0.95` or `10.0.0.80-95` into the blocks that cover it. Returns `None` if
/// the text is not a range.
pub(crate) fn parse_range_to_prefixes(text: &str) -> Option<Result<Vec<Prefix>, String>> {
    let (first, end) = parse_address_at(text, 0)?;
    parse_range_end_at(
        text,
        parse_prefix_length_at(text, end).1,
        AddressItem::Host(first, None),
    )?;
    let blocks =
        |items: Vec<AddressItem>| items.iter().flat_map(|item| item.span().blocks()).collect();
    Some(parse_address_cell(text, "").map(blocks))
}

/// Parses a prefix length that is written as `24`, `/24` or `255.255.255.0`, possibly with a note after it.
pub(crate) fn parse_length_or_netmask(mask: &str) -> Option<u8> {
    let mask = mask.trim_start_matches(['/', ' ']);
    let mask = mask.split([' ', '/', '(']).next()?;
    match parse_ipv4_at(mask, 0) {
        Some((mask, _)) => length_of_mask(mask),
        // Accept a netmask without dots. A spreadsheet may have taken the dots of `255.255.255.248` for thousands
        // separators.
        None if mask.len() == 12 && mask.starts_with("255") => {
            let octet = |at: usize| mask.get(at..at + 3)?.parse::<u8>().ok();
            length_of_mask([octet(0)?, octet(3)?, octet(6)?, octet(9)?].into())
        }
        None => parse_integer_cell(mask).and_then(|length| u8::try_from(length).ok()),
    }
}

/// Whether a text is a MAC address: six pairs of hexadecimal digits, or three groups of four.
pub(crate) fn is_mac(text: &str) -> bool {
    let has_groups = |signs: &[char], count, width| {
        let is_group = |group: &str| {
            group.len() == width && group.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        text.split(signs).all(is_group) && text.split(signs).count() == count
    };
    has_groups(&[':', '-'], 6, 2) || has_groups(&['.', '-'], 3, 4)
}

/// Whether an address is in a private or shared range (RFC 1918, RFC 6598 or RFC 4193).
pub(crate) fn is_private_address(address: Address) -> bool {
    match address {
        Address::V4(v4) => v4.is_private() || matches!(v4.octets(), [100, 64..=127, ..]),
        Address::V6(v6) => v6.is_unique_local(),
    }
}

/// Whether an address is loopback, multicast or of a similar special kind. Every hosts file lists such addresses.
pub(crate) fn is_special_use_address(address: Address) -> bool {
    match address {
        Address::V4(v4) => matches!(v4.octets(), [0 | 127 | 224.., ..]),
        Address::V6(v6) => v6.to_bits() <= 1 || v6.segments()[0] >= 0xfe00,
    }
}

/// Whether a text in which no address was found was probably meant as an address, or is an address that a spreadsheet
/// turned into a number.
pub(crate) fn is_malformed_address(text: &str) -> bool {
    // Use `is_numeric`, so that full-width digits count too.
    let has_digits = text.contains(char::is_numeric);
    let is_dotted = |three: &[u8]| matches!(three, [b'0'..=b'9', b'.', b'0'..=b'9']);
    let is_number = |one: char| !one.is_alphabetic() || one == 'E';
    has_digits
        && (text.as_bytes().windows(3).any(is_dotted)
            || text.matches(':').count() > 1
            || text.chars().all(is_number))
}

fn not_an_address_message(text: &str) -> String {
    format!("{text:?} is not an address, a network or a range FIRST-LAST")
}

/// Parses the address that begins at the byte offset `at`. Returns the address and the offset after it.
fn parse_address_at(text: &str, at: usize) -> Option<(Address, usize)> {
    let byte = *text.as_bytes().get(at)?;
    if !byte.is_ascii_hexdigit() && byte != b':' {
        return None;
    }
    let v6 = parse_ipv6_at(text, at).map(|(address, end)| (address.into(), end));
    v6.or_else(|| parse_ipv4_at(text, at).map(|(address, end)| (address.into(), end)))
}

/// Parses the IPv4 address at the byte offset `at`, and returns it with the offset after it. Octets may be padded with
/// zeros or spaces, as people do to make a spreadsheet sort them. A bracket may precede the last octet, as in
/// `10.0.0.[10-15]`.
fn parse_ipv4_at(text: &str, at: usize) -> Option<(Ipv4Addr, usize)> {
    let bytes = text.as_bytes();
    if matches!(bytes[..at], [.., b'0'..=b'9'] | [.., b'0'..=b'9', b'.']) {
        return None;
    }
    let (mut octets, mut end) = ([0; 4], at);
    for (index, octet) in octets.iter_mut().enumerate() {
        if index > 0 {
            (bytes.get(end) == Some(&b'.')).then_some(())?;
            end += 1;
        }
        if index == 3 {
            let padding = bytes[end..].iter().take(2);
            end += padding.take_while(|byte| b" [{".contains(byte)).count();
        }
        (*octet, end) = parse_u8_at(text, end)?;
    }
    (!matches!(bytes[end..], [b'.', b'0'..=b'9', ..])).then_some((octets.into(), end))
}

fn parse_ipv6_at(text: &str, at: usize) -> Option<(Ipv6Addr, usize)> {
    let bytes = text.as_bytes();
    if matches!(bytes[..at], [.., b':', b':'])
        || bytes[..at].last().is_some_and(u8::is_ascii_alphanumeric)
    {
        return None;
    }
    let is_part = |byte: &&u8| byte.is_ascii_hexdigit() || matches!(byte, b':' | b'.');
    // Look at no more than 48 bytes. No address is longer, and this function may be called at every byte of a long
    // text.
    let end = at + bytes[at..].iter().take(48).take_while(is_part).count();
    let run = text.get(at..end)?;
    let run = run.split("..").next()?.trim_end_matches('.');
    let run = match run.strip_suffix(':') {
        Some(shorter) if !shorter.ends_with(':') => shorter,
        _ => run,
    };
    let next = bytes.get(at + run.len());
    // Rule out lookalikes: eight pairs of digits are a hardware address, and `::` alone is punctuation.
    let is_other = next.is_some_and(u8::is_ascii_alphanumeric)
        || run.split(':').all(|group| group.len() == 2)
        || (run == "::" && next != Some(&b'/'));
    let address = run
        .parse()
        .ok()
        .filter(|it| !is_other && !follows_placeholder(&text[..at], *it))?;
    Some((address, at + run.len()))
}

/// Whether an IPv6 address is only the tail of an address whose prefix is a placeholder, as in `$SITE:70::1` or
/// `2001:db8:xxxx:70::`.
pub(crate) fn follows_placeholder(before: &str, address: Ipv6Addr) -> bool {
    let Some(before) = before.strip_suffix([':', '}']) else {
        return false;
    };
    let word = before.trim_end_matches(|it: char| it.is_ascii_alphanumeric() || it == '_');
    // No real unicast address begins below `2000::`, so a lower address must be such a tail.
    address.segments()[0] < 0x2000
        || word.ends_with(['$', '{', '}', '>', '%'])
        || before[word.len()..].to_ascii_lowercase().contains("xx")
}

fn parse_u8_at(text: &str, at: usize) -> Option<(u8, usize)> {
    let digits = text.as_bytes()[at..].iter().take(4);
    let end = at + digits.take_while(|byte| byte.is_ascii_digit()).count();
    let number = text.get(at..end).filter(|digits| digits.len() < 4)?;
    Some((number.parse().ok()?, end))
}

/// Parses the prefix length or netmask that follows an address at the byte offset `at`. Returns the length, if there is
/// any, and the offset after it.
fn parse_prefix_length_at(text: &str, at: usize) -> (Option<u8>, usize) {
    let after = text[at..].trim_start_matches([' ', '\u{a0}', '/', '(']);
    let begin = text.len() - after.len();
    let found = match parse_ipv4_at(text, begin) {
        Some((mask, end)) if mask.octets()[0] == 255 => length_of_mask(mask).zip(Some(end)),
        None if text[at..begin].contains('/') => parse_u8_at(text, begin),
        _ => None,
    };
    found.map_or((None, at), |(length, end)| (Some(length), end))
}

fn length_of_mask(mask: Ipv4Addr) -> Option<u8> {
    let length = mask.to_bits().leading_ones();
    (mask.to_bits().count_ones() == length).then(|| u8::try_from(length).ok())?
}

/// Parses a range separator and the range's last address, which follow the address `first` at the byte offset `at`.
/// Returns that last address and the offset after it.
fn parse_range_end_at(text: &str, at: usize, first: AddressItem) -> Option<(Address, usize)> {
    let rest = text[at..].trim_start();
    let rest = RANGE_SEPARATORS
        .iter()
        .find_map(|sign| rest.strip_prefix(sign))?;
    let begin = text.len() - rest.trim_start().len();
    if let Some((last, length)) = parse_address_at(&text[begin..], 0) {
        return Some((last, begin + length));
    }
    let AddressItem::Host(Address::V4(first), _) = first else {
        return None;
    };
    let (octet, end) = parse_u8_at(text, begin + usize::from(text[begin..].starts_with('.')))?;
    let goes_on = matches!(text.as_bytes()[end..], [b'.', b'0'..=b'9', ..])
        || text[end..].starts_with(char::is_alphanumeric);
    let [a, b, c, _] = first.octets();
    (!goes_on).then_some(([a, b, c, octet].into(), end))
}

fn without_parentheses(text: &str) -> String {
    let mut depth = 0_usize;
    let outside = text.chars().filter(|one| {
        let was_outside = depth == 0;
        match one {
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            _ => return was_outside,
        }
        false
    });
    outside.collect()
}

/// Whether the text around a cell's addresses may stand for more addresses. Numbers beside an address (`10.0.0.5, 6`)
/// may be further addresses, and an unknown word between two addresses may make them a range.
fn may_hide_more_addresses(rest: &str) -> bool {
    let is_number = |word: &str| !word.is_empty() && word.bytes().all(|one| one.is_ascii_digit());
    let parts: Vec<&str> = rest.split(ADDRESS_PLACEHOLDER).collect();
    let divides = |between: &&str| {
        let between = between.trim_matches([' ', '\t']);
        between.contains([',', ';', '\n', '\r', ':'])
            || matches!(between, "" | "/" | "|" | "&" | "+" | "and" | "und")
    };
    let between = parts.get(1..parts.len().saturating_sub(1));
    rest.split(|one: char| !one.is_alphanumeric())
        .any(is_number)
        || parts.iter().skip(1).any(|after| after.starts_with('-'))
        || !between.unwrap_or_default().iter().all(divides)
}

/// Whether any of the cells consists only of addresses.
pub(crate) fn has_address_cell(cells: &[impl AsRef<str>]) -> bool {
    let mut cells = cells.iter();
    cells.any(|cell| scan_for_addresses(unescape_formula(cell.as_ref())).has_only_addresses())
}

#[cfg(test)]
mod tests;
