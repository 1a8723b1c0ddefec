//! Matches the words of a search query against an object's texts and addresses, and ranks the match.

use std::fmt::Write;

use allocator::prefix::{Address, InvalidPrefix, Prefix};
use allocator::search::Seen;
use api::host_labels::{MAC_LABEL, macs_in_label, parse_mac};
use api::requests::path::block;
use api::vlan::KEY as VLAN_KEY;
use memchr::memmem::Finder;
use unicode_normalization::char::{decompose_compatible, is_combining_mark};

/// The longest possible prefix length.
const PREFIX_LENGTH_MAX: u8 = 128;

#[derive(Clone)]
pub(super) struct SearchMatcher {
    terms: Vec<SearchTerm>,
    /// The number, if the whole query is like `vlan 30`, `vlan=30` or `VLAN30`.
    vlan: Option<u32>,
    /// The current object's texts, one per line: one long text is searched faster than many short ones.
    lines: String,
    /// One of its blocks as text.
    block: String,
}

impl SearchMatcher {
    pub(super) fn new(typed: &[String]) -> Self {
        // A label also matches in the form that lists print.
        let parts = typed.iter().flat_map(|word| word.split('='));
        let parts = parts.filter(|part| !part.is_empty());
        let parts: Vec<&str> = parts.collect();
        let whole = parts.join(" ").to_ascii_lowercase();
        let vlan = whole.strip_prefix(VLAN_KEY);
        Self {
            // A MAC address may be written with spaces.
            terms: match parse_mac(&whole) {
                Ok(_) => vec![SearchTerm::new(&whole)],
                Err(_) => parts.into_iter().map(SearchTerm::new).collect(),
            },
            vlan: vlan.and_then(|number| number.trim_start().parse().ok()),
            lines: String::new(),
            block: String::new(),
        }
    }

    /// Only one word can be a name or an address. A VLAN may take two.
    pub(super) fn can_match_exactly(&self) -> bool {
        self.terms.len() == 1 || self.vlan.is_some()
    }

    /// The rank of an exact match of a name, address, block, MAC address or VLAN. The holder of an address ranks before the pools that contain it.
    pub(super) fn exact_rank(&self, seen: &Seen<'_>) -> Option<u8> {
        match self.terms.as_slice() {
            _ if self.is_pool_of_vlan(seen) => Some(0),
            [one] if one.is_mac_of(seen) => Some(0),
            [one] => one
                .exact_match_prefix_length(seen)
                .map(|length| PREFIX_LENGTH_MAX - length),
            _ => None,
        }
    }

    /// Whether all words match.
    pub(super) fn matches_all(&mut self, seen: &Seen<'_>) -> bool {
        if self.is_pool_of_vlan(seen) {
            return true;
        }
        let lines = &mut self.lines;
        lines.clear();
        if let Some(vlan) = seen.parameter(VLAN_KEY) {
            lines.extend([VLAN_KEY, "\n", vlan, "\n"]);
        }
        seen.any_text(&mut |text| {
            lines.push_str(text);
            lines.push('\n');
            false
        });
        fold_case_and_accents(lines);
        self.terms.iter().all(|word| {
            word.text.find(lines.as_bytes()).is_some()
                || word.matches_any_block(seen, &mut self.block)
                || word.is_mac_of(seen)
        })
    }

    /// `NetBox` exports a VLAN as `Servers (30)`, so the number may be any word of the value.
    fn is_pool_of_vlan(&self, seen: &Seen<'_>) -> bool {
        let Some(vlan) = self.vlan.filter(|_| seen.is_pool()) else {
            return false;
        };
        let values = [seen.parameter(VLAN_KEY), seen.label(VLAN_KEY)];
        let values = values.into_iter().flatten();
        let mut words = values.flat_map(|value| value.split(|sign: char| !sign.is_alphanumeric()));
        words.any(|word| word.parse() == Ok(vlan))
    }
}

/// A search term, matched without regard to case and accents.
#[derive(Clone)]
struct SearchTerm {
    text: Finder<'static>,
    /// Set if it is an address or a block.
    address: Option<Address>,
    block: Option<Prefix>,
    /// Set if it is a MAC address, in the stored notation.
    mac: Option<String>,
    /// It may be a part of an address as text.
    is_numeric: bool,
}

impl SearchTerm {
    fn new(word: &str) -> Self {
        // An interface's address, as `status.address` and `ip address` print it.
        let numbered = match (word.parse::<Prefix>(), word.split_once('/')) {
            (Err(InvalidPrefix::HostBits { .. }), Some((address, _))) => address,
            _ => word,
        };
        let mut text = word.to_owned();
        fold_case_and_accents(&mut text);
        Self {
            text: Finder::new(&text).into_owned(),
            address: numbered.parse().ok(),
            block: block(numbered).ok(),
            mac: parse_mac(word).ok(),
            is_numeric: word.contains(['.', ':'])
                && word.chars().all(|character| {
                    character.is_ascii_hexdigit() || matches!(character, '.' | ':' | '/')
                }),
        }
    }

    /// For an exact match of a name, address or block: the block's prefix length, or 0 for a name.
    fn exact_match_prefix_length(&self, seen: &Seen<'_>) -> Option<u8> {
        let mut narrowest = None;
        match (self.address, self.block) {
            (Some(address), _) => {
                seen.any_block(&mut |there| {
                    if there.contains_address(address) {
                        narrowest = narrowest.max(Some(there.length()));
                    }
                    false
                });
            }
            (None, Some(block)) => {
                let is_there = seen.any_block(&mut |there| there == block);
                narrowest = is_there.then_some(block.length());
            }
            (None, None) => {}
        }
        let name = seen.name().as_str().as_bytes();
        narrowest.or(name.eq_ignore_ascii_case(self.text.needle()).then_some(0))
    }

    /// The API accepts any label, so the stored address may be in another notation, too.
    fn is_mac_of(&self, seen: &Seen<'_>) -> bool {
        let Some(mac) = &self.mac else {
            return false;
        };
        seen.label(MAC_LABEL).is_some_and(|label| {
            // Most labels have the stored notation, and parsing them all would slow the scan.
            if label.len() == mac.len() && label.as_bytes()[2] == b':' {
                label.eq_ignore_ascii_case(mac)
            } else {
                macs_in_label(label).contains(mac)
            }
        })
    }

    fn matches_any_block(&self, seen: &Seen<'_>, text: &mut String) -> bool {
        match self.block {
            Some(block) => seen.any_block(&mut |there| there.overlaps(block)),
            None => {
                self.is_numeric
                    && seen.any_block(&mut |there| {
                        format_block(there, text);
                        self.text.find(text.as_bytes()).is_some()
                    })
            }
        }
    }
}

/// A block as it is printed. `Display` would take a third of a search through IPv4.
fn format_block(block: Prefix, text: &mut String) {
    text.clear();
    let Address::V4(address) = block.first() else {
        write!(text, "{block}").ok();
        return;
    };
    let mut digits = core::fmt::NumBuffer::new();
    for (octet, after) in address.octets().into_iter().zip(['.', '.', '.', '/']) {
        text.push_str(octet.format_into(&mut digits));
        text.push(after);
    }
    text.push_str(block.length().format_into(&mut digits));
}

/// Removes case and accents from a text.
fn fold_case_and_accents(text: &mut String) {
    text.make_ascii_lowercase();
    if text.is_ascii() {
        return;
    }
    let plain = text.bytes().take_while(u8::is_ascii).count();
    for letter in text.split_off(plain).chars() {
        if letter.is_ascii() {
            text.push(letter);
        } else {
            decompose_compatible(letter, |part| push_folded_letter(text, part));
        }
    }
}

/// Unicode decomposes neither strokes nor ligatures, and `ß`, `ı` and `ς` do not round-trip through upper case.
fn push_folded_letter(folded: &mut String, letter: char) {
    for small in letter.to_lowercase() {
        match small {
            'ß' => folded.push_str("ss"),
            'æ' => folded.push_str("ae"),
            'œ' => folded.push_str("oe"),
            'ø' => folded.push('o'),
            'ł' => folded.push('l'),
            'đ' | 'ð' => folded.push('d'),
            'ħ' => folded.push('h'),
            'ı' => folded.push('i'),
            'ς' => folded.push('σ'),
            mark if is_combining_mark(mark) => {}
            plain => folded.push(plain),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_block_matches_display() {
        let mut text = String::new();
        for block in ["0.0.0.0/0", "10.200.3.255/32", "2001:db8::/48"] {
            format_block(block.parse().unwrap(), &mut text);
            assert_eq!(text, block);
        }
    }

    #[test]
    fn substring_search_ignores_case_and_accents() {
        for (text, word, is_there) in [
            ("Printer floor 2", "FLOOR", true),
            ("Müller", "muller", true),
            ("Muller", "MÜLL", true),
            ("relay", "relays", false),
            ("mail", "", true),
            ("aab", "ab", true),
            ("Straße", "STRASSE", true),
            ("Strasse", "straße", true),
            ("Łódź", "lodz", true),
            ("Tromsø", "tromso", true),
            ("Diyarbakır", "DİYARBAKIR", true),
            ("Βόλος", "ΒΟΛΟΣ", true),
            ("Mu\u{308}ller", "müller", true),
            ("東京 rack", "東京", true),
        ] {
            let mut folded = text.to_owned();
            fold_case_and_accents(&mut folded);
            let found = SearchTerm::new(word).text.find(folded.as_bytes());
            assert_eq!(found.is_some(), is_there, "{word} in {text}");
        }
    }
}
