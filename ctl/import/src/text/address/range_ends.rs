//! Finds the pairs of numbers in a cell that could be the ends of a range, however the cell is worded.
//!
//! The parser reads only well-formed ranges. This search is deliberately more generous, and its results are never imported:
//! they only let a check stop the import if the parser has missed a range.

use std::net::{Ipv4Addr, Ipv6Addr};

use ipam_types::prefix::{Address, Prefix};

use super::{AddressSpan, parse_address_at, parse_prefix_length_at, without_parentheses};
use crate::text::words::{heading_has_any_word, word_list_contains};

/// Words that make two numbers the ends of a range, as in `100 to 199` or `start 100, end 199`.
const RANGE_WORDS: &str = "to until till through thru end last stop max bis ende à hasta tot";
/// Characters that make two numbers the ends of a range, if there is no word between the numbers.
const RANGE_SIGNS: &str = "-‐‑‒–—―−~〜～→>…÷";
const LIST_SIGNS: [char; 6] = [',', ';', '\n', '\r', '|', '&'];
const LIST_WORDS: &str = "and or und oder";
/// Words after which a number is not part of an address, as in `VLAN 20`. `UNITS` has the words before which it is not.
const QUANTITY_WORDS: &str = "vlan vlans vid port ports rack room floor option lease ttl";
const UNITS: &str = "h hours min minutes d days %";

/// A number in a cell that may stand for an address.
#[derive(Debug, Clone, Copy)]
struct Candidate {
    /// The byte offset in the cell at which the number starts. `end` is the offset after it.
    start: usize,
    end: usize,
    /// The address, completed from the previous address of the cell if the number is only its last part.
    address: Address,
    form: Form,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    /// A whole address, or its last parts after a dot or `::`.
    Address,
    /// A network with its prefix length, or a /32. It is the end of a range only if a range sign follows or precedes
    /// it.
    Block,
    /// A plain number, which may be a last octet but is often something else.
    Number,
    /// A number that is too large for an octet. Next to an address, it is the mistyped end of a range.
    TooLarge,
}

/// The ranges that a text could mean. `near` completes last octets. If `expects_range` is set, even two items of a list, as in
/// dnsmasq's `10.0.0.100,10.0.0.199`, count as a range.
pub(crate) fn possible_ranges(text: &str, near: Address, expects_range: bool) -> Vec<AddressSpan> {
    let expects_range = expects_range || heading_has_any_word(text, "between zwischen range dhcp");
    let ends = find_ends(text, near, expects_range);
    let gap =
        |at: usize| without_parentheses(&text[ends[at].end..ends[at + 1].start]).to_lowercase();
    let span = |at: usize| {
        let (one, other) = (ends[at].address, ends[at + 1].address);
        (one.is_ipv4() == other.is_ipv4()).then(|| AddressSpan {
            first: one.min(other),
            last: one.max(other),
        })
    };
    // Pair the ends of explicit ranges first, so that `5, 10-19` is not read as a range from 5 to 10.
    let (mut ranges, mut is_taken) = (Vec::new(), vec![false; ends.len()]);
    let pairs = 0..ends.len().saturating_sub(1);
    for at in pairs.clone() {
        let forms = [ends[at].form, ends[at + 1].form];
        let is_plausible = !forms.contains(&Form::TooLarge) || forms.contains(&Form::Address);
        if !is_taken[at] && is_plausible && says_range(&gap(at)) {
            is_taken[at..=at + 1].fill(true);
            ranges.extend(span(at));
        }
    }
    let has_explicit = !ranges.is_empty();
    for at in pairs.filter(|at| !is_taken[*at] && !is_taken[at + 1]) {
        let gap = gap(at);
        let is_list = gap.contains(LIST_SIGNS)
            || matches!(gap.trim(), "" | "/" | "+")
            || words(&gap).any(|it| word_list_contains(LIST_WORDS, it));
        let has_other_words = words(&gap).any(|it| !word_list_contains(LIST_WORDS, it));
        // Allow a single unknown word or sign between the ends, because it may mean "to" in another language.
        let may_link = if expects_range {
            !(is_list && has_other_words)
        } else {
            !is_list && gap.split_whitespace().count() == 1
        };
        let are_ends = match [ends[at].form, ends[at + 1].form] {
            [Form::Address, Form::Address] => true,
            [Form::Address | Form::Number, Form::Address | Form::Number] => {
                !has_explicit && (expects_range || ends[at].address < ends[at + 1].address)
            }
            _ => false,
        };
        // A number in a parenthesized remark, as in `10.0.0.1 (router 2)`, is not the end of a range.
        let is_remark = ends[at + 1].form == Form::Number
            && opens_remark(&text[ends[at].end..ends[at + 1].start]);
        ranges.extend(span(at).filter(|_| may_link && are_ends && !is_remark));
    }
    ranges
}

/// Whether the text between two numbers makes them a range. After a list separator such as a comma, only a word such as
/// "end" does.
fn says_range(gap: &str) -> bool {
    let last_item = gap.rsplit(LIST_SIGNS).next().unwrap_or_default();
    let has_sign = gap.contains(|it| RANGE_SIGNS.contains(it)) || gap.contains("..");
    (has_sign && words(gap).next().is_none() && !gap.contains([',', ';']))
        || words(last_item).any(|it| word_list_contains(RANGE_WORDS, it))
}

/// Whether a text ends inside parentheses, after a word that does not suggest a range.
fn opens_remark(gap: &str) -> bool {
    gap.rsplit_once('(').is_some_and(|(_, inside)| {
        !inside.contains(')')
            && words(inside).next().is_some()
            && !says_range(&inside.to_lowercase())
    })
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphabetic())
        .filter(|it| !it.is_empty())
}

fn find_ends(text: &str, mut near: Address, expects_range: bool) -> Vec<Candidate> {
    let (mut ends, mut start) = (Vec::new(), 0);
    while start < text.len() {
        if let Some((address, end)) = parse_address_at(text, start) {
            near = match (address, near) {
                (Address::V6(tail), Address::V6(near)) if tail.segments()[..4] == [0; 4] => {
                    Ipv6Addr::from_bits((near.to_bits() >> 64 << 64) | tail.to_bits()).into()
                }
                _ => address,
            };
            let (length, after) = parse_prefix_length_at(text, end);
            let (form, end) = match length.and_then(|it| Prefix::around(near, it)) {
                Some(block) if block.first() == near => (Form::Block, after),
                Some(_) => (Form::Address, after),
                None => (Form::Address, end),
            };
            ends.push(Candidate {
                start,
                end,
                address: near,
                form,
            });
            start = end;
        } else if let Some(number) = number_at(text, start, near) {
            let is_meant =
                number.form == Form::Address || may_be_octet(text, number, expects_range);
            ends.extend(is_meant.then_some(number));
            start = number.end;
        } else {
            start += 1;
        }
    }
    ends
}

/// Reads `100`, `.100` or `1.100` as the last octets of an address, or `1ff` as the last group of an IPv6 address.
fn number_at(text: &str, start: usize, near: Address) -> Option<Candidate> {
    let rest = text.get(start..)?;
    let (digits, address) = match near {
        Address::V4(near) => {
            let is_part = |it: char| it.is_ascii_digit() || it == '.';
            let run = &rest[..rest.find(|it| !is_part(it)).unwrap_or(rest.len())];
            let digits = run.split("..").next()?.trim_end_matches('.');
            let parts: Option<Vec<u8>> = digits.split('.').map(|it| it.parse().ok()).collect();
            let mut octets = near.octets();
            let address = parts.filter(|it| it.len() < 4).map(|parts| {
                octets[4 - parts.len()..].copy_from_slice(&parts);
                Ipv4Addr::from(octets).into()
            });
            (
                Some(digits).filter(|it| it.starts_with(|it: char| it.is_ascii_digit()))?,
                address,
            )
        }
        Address::V6(near) => {
            let digits = &rest[..rest
                .find(|it: char| !it.is_ascii_hexdigit())
                .unwrap_or(rest.len())];
            let is_number = digits.contains(char::is_numeric) || text[..start].ends_with('-');
            let group = u16::from_str_radix(digits, 16).ok();
            let address = group.map(|it| {
                Ipv6Addr::from_bits((near.to_bits() >> 16 << 16) | u128::from(it)).into()
            });
            (
                Some(digits).filter(|it| is_number && !it.is_empty())?,
                address,
            )
        }
    };
    let has_dot =
        digits.contains('.') || (text[..start].ends_with('.') && !text[..start].ends_with(".."));
    // Include a prefix such as the `x.x.x.` of `x.x.x.100` in the number, but not the dots of `5...100`, which are a
    // range sign.
    let before = text[..start]
        .trim_end_matches(['x', 'X', '*', '#', '.'])
        .len();
    Some(Candidate {
        start: if text[before..].starts_with("..") {
            start
        } else {
            before
        },
        end: start + digits.len(),
        // For a number that is too large, use the last address of the /24 or /112, because the mistyped range may reach
        // that far.
        address: address.or_else(|| {
            Some(Prefix::around(near, if near.is_ipv4() { 24 } else { 112 })?.last())
        })?,
        form: match (address, has_dot) {
            (None, _) => Form::TooLarge,
            (_, true) => Form::Address,
            (_, false) => Form::Number,
        },
    })
}

/// Whether a plain number could be an octet. It is not if it counts something else, as in `VLAN 20`, `8 h`, `IPv4` or `sw-1`.
fn may_be_octet(text: &str, number: Candidate, expects_range: bool) -> bool {
    let (before, after) = (
        text[..number.start].to_lowercase(),
        text[number.end..].to_lowercase(),
    );
    let is_in_word = before
        .trim_end_matches(['-', '_'])
        .ends_with(char::is_alphabetic);
    let previous = before
        .trim_end_matches([' ', ':'])
        .rsplit(|it: char| !it.is_alphabetic())
        .next();
    let next = after
        .trim_start()
        .split(|it: char| !it.is_alphabetic() && it != '%')
        .next();
    (!is_in_word || (expects_range && !before.ends_with('v')))
        && !previous.is_some_and(|it| word_list_contains(QUANTITY_WORDS, it))
        && !next.is_some_and(|it| word_list_contains(UNITS, it))
}
