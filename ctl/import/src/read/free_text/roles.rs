//! Classifies each address in free text by the keyword before it, such as `routers` or `start`. Also joins the two ends
//! of a range, which may be in different statements. A range with only one end stops the import.

use ipam_types::prefix::Address;

use super::elements::TextStatement;
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::{
    EXTRA_INTERFACE_KEYWORDS, guess_heading_meaning, known_heading_meaning,
};
use crate::scanner::AddressToken;
use crate::text::address::{self, AddressItem, AddressSpan};
use crate::text::words::{heading_has_any_word, word_list_contains};

/// Keywords that mark the next address as a reference to another device, in addition to the known column headings for
/// gateways and servers.
const OTHER_ROLE_KEYWORDS: &str =
    "via src source destination server servers peer local remote neighbor standby dhcp-option";
/// Keywords that always mark the start or end of a range. Words such as `to` and `last` are left out, because they have
/// other meanings too.
const UNAMBIGUOUS_BOUND_KEYWORDS: &str = "start startip begin end endip stop low lower high upper";
/// Words that are ignored when the keys of two range ends are compared, because they do not distinguish one range from
/// another.
const FILLER_KEYWORDS: &str = "ip ipv v address addr range pool dhcp";
/// The maximum number of recent unpaired range ends that are searched for the other end of a range.
const UNPAIRED_ENDS_SEARCHED_MAX: usize = 16;
/// How many bytes after an address are searched for the shortened end of a range, such as `to .120`.
const SHORTENED_END_DISTANCE_MAX: usize = 60;

/// What the word before an address says about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeywordRole {
    None,
    Broadcast,
    /// The keyword marks the address as a gateway, a server or another device that the statement refers to.
    Other,
}

/// An address, range or network that was found in free text.
#[derive(Debug)]
pub(super) struct FreeTextAddress<'a> {
    pub(super) item: AddressItem,
    pub(super) role: KeywordRole,
    pub(super) statement: TextStatement<'a>,
    /// The index of the host facts of the address's statement. `None` if the address is not the subject of its
    /// statement.
    pub(super) facts: Option<usize>,
    /// A lower address of the same statement, with which this address may form a range. For the end of a range whose
    /// other end was not found, it is the address itself.
    pub(super) neighbor: Option<Address>,
}

/// A key that names an end of a range, such as `lan_dhcp_start`.
#[derive(Debug, Default)]
struct RangeBoundKey {
    is_start: bool,
    is_certain: bool,
    /// The part of the key that both ends of the range share, such as `lan` in `lan_dhcp_start`.
    stem: String,
}

/// Collects the addresses, ranges and networks of a free text, statement by statement.
#[derive(Debug, Default)]
pub(super) struct FreeTextAddressCollector<'a> {
    pub(super) addresses: Vec<FreeTextAddress<'a>>,
    /// The index in `addresses` of the first address after the word `range`. Any other word resets it to `None`.
    range_start: Option<usize>,
    /// The range ends whose other end has not been found yet, each with its index in `addresses`.
    open_ends: Vec<(usize, RangeBoundKey)>,
    /// The previous statement if it was a key whose value follows on the next line, and otherwise empty.
    pending_key: &'a str,
}

impl<'a> FreeTextAddressCollector<'a> {
    /// Adds the addresses, ranges and networks of a statement, and returns those of them that are not in a comment.
    pub(super) fn add_statement(
        &mut self,
        mut statement: TextStatement<'a>,
        tokens: &[AddressToken],
    ) -> &mut [FreeTextAddress<'a>] {
        let (text, start, is_comment) =
            (statement.text, self.addresses.len(), statement.is_comment);
        let comment_start = [" # ", "\t# ", " ; ", "\t; ", " // "]
            .iter()
            .filter_map(|mark| text.find(mark))
            .min();
        let (mut end, mut role, mut is_pair, mut previous) = (0, KeywordRole::None, false, None);
        for token in tokens {
            let gap = &text[end..token.start];
            end = token.end;
            statement.is_comment |= comment_start.is_some_and(|at| at < token.start);
            let is_listed = !gap.contains(char::is_alphabetic);
            if !is_listed {
                is_pair = has_any_word(gap, "range ranges pool exclude excluded");
                role = address_role_for_keyword(last_word(gap), previous.is_some());
                self.track_range_keyword(gap, statement.is_comment);
            }
            let item = match (token.item, previous) {
                // Read a /31 or /127 as a host, not as a network, because both of its addresses are usable (RFC 3021).
                (AddressItem::Network(block), _) if block.length() + 1 == block.family().bits() => {
                    AddressItem::Host(block.first(), None)
                }
                // RouterOS writes an interface's address and then its network address. Read the second as the network,
                // not as a host.
                (AddressItem::Host(address, None), Some(AddressItem::Host(own, Some(block))))
                    if address == block.first()
                        && address != own
                        && block.length() + 1 < block.family().bits() =>
                {
                    AddressItem::Network(block)
                }
                (item, _) => item,
            };
            previous = Some(item);
            let count = self.addresses.len();
            let is_dash = ["-", "–"].contains(&gap.trim_matches([' ', '`', '"', '\'', '*']));
            let is_second = is_listed
                && (((is_pair || is_dash) && count > start)
                    || self.range_start.is_some_and(|at| count > at));
            let key = if is_listed && count == start {
                self.pending_key
            } else {
                gap
            };
            let mut range_end =
                RangeBoundKey::of_key(last_word(key)).or_else(|| RangeBoundKey::of_key(key));
            if let AddressItem::Host(address, _) = item {
                if is_second
                    && self.extend_to_range(count - 1, address, false, statement.is_comment)
                {
                    continue;
                }
                // Detect addresses after `range` that are in descending order. The second is then recorded as an
                // unpaired end, which stops the import.
                let is_reversed = is_second
                    && self.range_start.is_some()
                    && matches!(self.addresses[count - 1].item, AddressItem::Host(other, _) if other > address);
                let after = &text[end..comment_start.unwrap_or(text.len()).max(end)];
                if is_reversed
                    || has_any_word(last_word(gap), "between zwischen entre")
                    || is_truncated_range(address, after)
                {
                    range_end = Some(RangeBoundKey {
                        is_certain: true,
                        ..RangeBoundKey::default()
                    });
                }
                if let Some(end) = range_end.filter(|_| !statement.is_comment) {
                    if self.join_range_bounds(address, &end) {
                        continue;
                    }
                    if !address::is_special_use_address(address) {
                        self.open_ends.push((count, end));
                    }
                }
            }
            if !address::is_special_use_address(item.span().first) {
                self.addresses.push(FreeTextAddress {
                    item,
                    role,
                    statement,
                    facts: None,
                    neighbor: None,
                });
            }
        }
        let rest = &text[end..comment_start.unwrap_or(text.len()).max(end)];
        if rest.contains(char::is_alphabetic) {
            self.track_range_keyword(rest, is_comment);
        }
        let is_key = tokens.is_empty() && !is_comment && text.ends_with([':', '=']);
        self.pending_key = if is_key { text } else { "" };
        let new = &mut self.addresses[start..];
        let count = new.partition_point(|one| !one.statement.is_comment);
        &mut new[..count]
    }

    /// Returns everything that was collected. An unpaired range end gets itself as its `neighbor`, which stops the
    /// import, if its keyword is unambiguous and its key has no stem such as `lan`.
    pub(super) fn finish(mut self) -> Vec<FreeTextAddress<'a>> {
        for (index, end) in self.open_ends {
            let found = &mut self.addresses[index];
            if let (AddressItem::Host(address, _), true) = (found.item, end.is_certain)
                && !end.stem.contains(char::is_alphabetic)
            {
                found.neighbor = Some(address);
            }
        }
        self.addresses
    }

    fn track_range_keyword(&mut self, words: &str, is_comment: bool) {
        if !is_comment {
            self.range_start = has_any_word(words, "range ranges").then_some(self.addresses.len());
        }
    }

    /// Joins `address` with the nearest unpaired opposite end into a range, and returns whether there was such an end.
    /// Ambiguous keywords such as `from` and `to` pair up only if they follow each other in that order, or if their
    /// keys share a stem.
    fn join_range_bounds(&mut self, address: Address, end: &RangeBoundKey) -> bool {
        let latest = (0..self.open_ends.len()).rev();
        for at in latest.take(UNPAIRED_ENDS_SEARCHED_MAX) {
            let (index, open) = &self.open_ends[at];
            let is_next = open.is_start && index + 1 == self.addresses.len();
            if open.is_start != end.is_start
                && open.stem == end.stem
                && (is_next || (open.is_certain && end.is_certain) || !end.stem.is_empty())
                && self.extend_to_range(*index, address, end.is_start, false)
            {
                self.open_ends.remove(at);
                return true;
            }
        }
        false
    }

    /// Turns the single address at `index` into a range whose other end is `address`. Returns false if they form no
    /// range, for example because they are in the wrong order.
    fn extend_to_range(
        &mut self,
        index: usize,
        address: Address,
        is_first: bool,
        is_comment: bool,
    ) -> bool {
        let found = &mut self.addresses[index];
        let AddressItem::Host(other, _) = found.item else {
            return false;
        };
        let (first, last) = if is_first {
            (address, other)
        } else {
            (other, address)
        };
        let is_range = first <= last
            && first.is_ipv4() == last.is_ipv4()
            && found.statement.is_comment == is_comment;
        if is_range {
            found.item = AddressItem::Range(AddressSpan { first, last }, None);
        }
        is_range
    }
}

impl RangeBoundKey {
    fn of_key(key: &str) -> Option<Self> {
        let key = &split_key_into_words(key);
        let mut stem: String = key.matches(char::is_numeric).collect();
        let mut is_first = None;
        for word in key
            .split(|one: char| !one.is_alphabetic())
            .filter(|word| !word.is_empty())
        {
            let known = known_heading_meaning(word);
            match known.unwrap_or_else(|| guess_heading_meaning(word)) {
                ColumnMeaning::First => is_first = Some(true),
                ColumnMeaning::Last => is_first = Some(false),
                _ if has_any_word(word, "low lower high upper") => {
                    is_first = Some(has_any_word(word, "low lower"));
                }
                _ if has_any_word(word, FILLER_KEYWORDS) => {}
                _ => stem.push_str(word),
            }
        }
        Some(Self {
            is_start: is_first?,
            is_certain: heading_has_any_word(key, UNAMBIGUOUS_BOUND_KEYWORDS),
            stem,
        })
    }
}

/// Splits a key into lowercase words, so that `LowerIP` becomes `lower ip`, and `DHCPSTART` becomes `dhcp start`.
fn split_key_into_words(key: &str) -> String {
    let (mut words, mut is_after_lowercase) = (String::new(), false);
    for letter in key.chars() {
        words.extend((is_after_lowercase && letter.is_uppercase()).then_some(' '));
        words.extend(letter.to_lowercase());
        is_after_lowercase = letter.is_lowercase();
    }
    words.replace("dhcp", " dhcp ")
}

/// Whether `rest`, the text after `address`, continues a range with a shortened end (`and .120`, `to 120`), or leaves
/// the end for the next line.
fn is_truncated_range(address: Address, rest: &str) -> bool {
    const MARKUP_CHARS: [char; 7] = [' ', '\t', '`', '*', '"', '\'', '|'];
    const RANGE_LINKS: &str = "- – — to through thru until till bis à hasta";
    let Address::V4(first) = address else {
        return false;
    };
    let near =
        rest[..rest.floor_char_boundary(SHORTENED_END_DISTANCE_MAX)].replace(['-', '–'], " - ");
    let mut words = near
        .split(MARKUP_CHARS)
        .filter(|word| !word.is_empty())
        .map(|word| word.trim_end_matches(['.', ',', ':', ';', ')']));
    if words
        .clone()
        .any(|word| word.starts_with('.') && address::is_last_octet_shorthand(word))
    {
        return true;
    }
    // Do not take a dash for a range if it is alone in a table cell, where it stands for an empty value.
    let is_linked = words
        .next()
        .is_some_and(|word| word_list_contains(RANGE_LINKS, word))
        && !near
            .split('|')
            .any(|cell| cell.trim() == "-" && near.contains('|'));
    is_linked
        && words.next().map_or(rest.starts_with('`'), |end| {
            let octets: Option<Vec<u8>> = end.split('.').map(|it| it.parse().ok()).collect();
            octets.is_some_and(|it| it.len() < 4 && it[..] > first.octets()[4 - it.len()..])
        })
}

fn has_any_word(text: &str, words: &str) -> bool {
    let mut parts = text.split(|one: char| !one.is_alphabetic());
    parts.any(|part| word_list_contains(words, &part.to_lowercase()))
}

fn last_word(text: &str) -> &str {
    let mut words = text.rsplit(|one: char| !one.is_alphanumeric() && !"-_".contains(one));
    let word = words.find(|word| word.contains(char::is_alphabetic));
    word.unwrap_or_default()
}

/// The role that a word gives the address after it.
fn address_role_for_keyword(word: &str, follows_address: bool) -> KeywordRole {
    if word_list_contains("brd Bcast", word) || word.to_lowercase().contains("broadcast") {
        return KeywordRole::Broadcast;
    }
    match guess_heading_meaning(word) {
        ColumnMeaning::Gateway | ColumnMeaning::Reference => KeywordRole::Other,
        _ if word_list_contains(OTHER_ROLE_KEYWORDS, word) => KeywordRole::Other,
        _ if follows_address && has_any_word(word, EXTRA_INTERFACE_KEYWORDS) => KeywordRole::Other,
        _ => KeywordRole::None,
    }
}
