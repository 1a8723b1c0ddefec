//! Matches the words of a search query against an object's texts and addresses, and ranks the match.

use std::fmt::Write;

use allocator::search::Seen;
use api::host_labels::{MAC_LABEL, macs_in_label, parse_mac};
use api::requests::path::block;
use api::vlan::KEY as VLAN_KEY;
use ipam_types::prefix::{Address, InvalidPrefix, Prefix};
use memchr::memmem::Finder;
use unicode_normalization::char::{decompose_compatible, is_combining_mark};

/// The longest possible prefix length.
const PREFIX_LENGTH_MAX: u8 = 128;

#[derive(Clone)]
pub(super) struct SearchMatcher {
    terms: Vec<SearchTerm>,
    /// The VLAN ID, if the whole query has a form like `vlan 30`, `vlan=30` or `VLAN30`.
    vlan: Option<u32>,
    /// A buffer for the texts of the object being matched, one per line. One long text is searched faster than many
    /// short ones.
    lines: String,
    /// A buffer for the text of one block of the object being matched.
    block: String,
}

impl SearchMatcher {
    pub(super) fn new(typed: &[String]) -> Self {
        // Split words at `=`, so that a label also matches in the form `key=value`, which lists print.
        let parts = typed.iter().flat_map(|word| word.split('='));
        let parts = parts.filter(|part| !part.is_empty());
        let parts: Vec<&str> = parts.collect();
        let whole = parts.join(" ").to_ascii_lowercase();
        let vlan = whole.strip_prefix(VLAN_KEY);
        Self {
            // Treat the whole query as one term if it is a MAC address, which may be written with spaces.
            terms: match parse_mac(&whole) {
                Ok(_) => vec![SearchTerm::new(&whole)],
                Err(_) => parts.into_iter().map(SearchTerm::new).collect(),
            },
            vlan: vlan.and_then(|number| number.trim_start().parse().ok()),
            lines: String::new(),
            block: String::new(),
        }
    }

    /// Whether the query can have an exact match. That needs a single word, such as a name or an address, or a VLAN,
    /// which may take two words.
    pub(super) fn can_match_exactly(&self) -> bool {
        self.terms.len() == 1 || self.vlan.is_some()
    }

    /// Returns the rank of an object that matches exactly by name, address, block, MAC address or VLAN, or else `None`.
    /// Lower ranks come first: the holder of an address ranks before the pools that contain it.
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

    /// Whether the object matches every word of the query.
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

    /// Whether the object is a pool with the VLAN ID that the query asks for. The ID may be any word of the label or
    /// parameter, because `NetBox` exports a VLAN as `Servers (30)`.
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
    /// The search term parsed as an IP address, or `None` if it is not an address.
    address: Option<Address>,
    block: Option<Prefix>,
    /// The term in the notation in which MAC addresses are stored, if it is a MAC address.
    mac: Option<String>,
    /// Whether the term may be part of an address's text, such as `10.0.`.
    is_numeric: bool,
}

impl SearchTerm {
    fn new(word: &str) -> Self {
        // For an address with a prefix length, such as 10.0.1.5/24, search for the address alone. `status.address` and
        // `ip address` print that form.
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

    /// Returns the prefix length of the object's block that matches this term exactly as an address or block, or 0 if
    /// the object's name matches. Returns `None` without an exact match.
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

    /// Whether this term is a MAC address that the object has in its MAC label. The API accepts any label value, so the
    /// label may use another notation.
    fn is_mac_of(&self, seen: &Seen<'_>) -> bool {
        let Some(mac) = &self.mac else {
            return false;
        };
        seen.label(MAC_LABEL).is_some_and(|label| {
            // Compare the text directly if the label has the standard notation. Most labels do, and parsing them all
            // would slow the scan.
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

/// Replaces `text` with the block in CIDR notation. IPv4 is formatted by hand, because `Display` would take a third of
/// a search's time.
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

/// Appends a letter in lower case and without accents. Some letters are mapped by hand: Unicode decomposes neither
/// strokes nor ligatures, and `ß`, `ı` and `ς` do not round-trip through upper case.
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
