//! Reads enough of a zone file (RFC 1035 §5) to find its serial and the names that it defines.
//!
//! Record data is not interpreted, so the operator's text is copied unchanged, whichever record types it uses.

use std::collections::BTreeSet;
use std::ops::Range;

/// The operator's part of a zone.
#[derive(Debug, Default)]
pub(crate) struct StaticZone {
    /// The SOA record's serial, and its position in the text.
    pub(crate) serial: (u32, Range<usize>),
    /// The apex, and the names with an address, an alias, a pointer or a delegation.
    pub(crate) names: BTreeSet<String>,
    /// The domains below which a delegation, a DNAME or a wildcard answers.
    pub(crate) subtrees: BTreeSet<String>,
}

/// A directive or a record, which parentheses can spread over several lines.
struct ZoneFileEntry<'a> {
    /// The offset of its first line.
    start: usize,
    /// Its words, each with its offset.
    words: Vec<(usize, &'a str)>,
}

impl StaticZone {
    /// An error starts with its line number, if it has one.
    pub(crate) fn parse(text: &str, apex: &str) -> Result<Self, String> {
        let at_line = |offset: usize, reason: &str| {
            format!(
                "line {}: {reason}",
                text[..offset].matches('\n').count() + 1
            )
        };
        let mut zone = Self::default();
        let (mut origin, mut owner, mut offset) = (apex.to_owned(), apex.to_owned(), 0);
        while offset < text.len() {
            let start = offset;
            let entry =
                ZoneFileEntry::read(text, &mut offset).map_err(|reason| at_line(start, reason))?;
            let Some(&(_, first)) = entry.words.first() else {
                continue;
            };
            match (first.to_ascii_uppercase().as_str(), entry.words.get(1)) {
                ("$ORIGIN", Some((_, name))) => origin = normalize_dns_name(name, &origin),
                ("$TTL", _) => {}
                _ if first.starts_with('$') => {
                    let reason =
                        "only $ORIGIN and $TTL are supported, since other directives hide names";
                    return Err(at_line(start, reason));
                }
                _ => {
                    if entry.has_owner() {
                        owner = normalize_dns_name(first, &origin);
                    }
                    zone.add(&entry, &owner, apex)
                        .map_err(|reason| at_line(start, reason))?;
                }
            }
        }
        if zone.serial.1.is_empty() {
            return Err("there is no SOA record".to_owned());
        }
        Ok(zone)
    }

    fn add(
        &mut self,
        record: &ZoneFileEntry<'_>,
        owner: &str,
        apex: &str,
    ) -> Result<(), &'static str> {
        let (kind, _) = record.type_and_data().ok_or("the record has no type")?;
        // A wildcard at the apex is the zone's fallback, and covers every possible host.
        if let Some(domain) = owner.strip_prefix("*.").filter(|domain| *domain != apex) {
            self.subtrees.insert(domain.to_owned());
        }
        match kind.as_str() {
            "SOA" if owner != apex || !self.serial.1.is_empty() => {
                return Err("a zone has one SOA record, at its own name");
            }
            "SOA" => self.serial = record.serial().ok_or("the serial is not a 32-bit number")?,
            "NS" if owner == apex => {}
            "NS" | "DNAME" => {
                self.subtrees.insert(owner.to_owned());
            }
            "A" | "AAAA" | "CNAME" | "PTR" | "TYPE1" | "TYPE5" | "TYPE12" | "TYPE28" => {}
            // A host may also have static records of other types, such as MX or SSHFP.
            _ => return Ok(()),
        }
        self.names.insert(owner.to_owned());
        Ok(())
    }
}

/// The serial of the first SOA record.
pub(crate) fn parse_soa_serial(text: &str) -> Option<u32> {
    let mut offset = 0;
    while offset < text.len() {
        if let Some((serial, _)) = ZoneFileEntry::read(text, &mut offset).ok()?.serial() {
            return Some(serial);
        }
    }
    None
}

impl<'a> ZoneFileEntry<'a> {
    /// Reads the entry at `offset`, and advances past it.
    fn read(text: &'a str, offset: &mut usize) -> Result<Self, &'static str> {
        let (start, mut words, mut depth) = (*offset, Vec::new(), 0_usize);
        while let Some(byte) = text.as_bytes().get(*offset) {
            let rest = &text[*offset..];
            let mut length = 1;
            match byte {
                b'(' => depth += 1,
                b')' => depth = depth.checked_sub(1).ok_or("a parenthesis is not open")?,
                b';' => length = rest.find('\n').unwrap_or(rest.len()),
                b' ' | b'\t' | b'\r' | b'\n' => {}
                _ => {
                    length = word_length(rest)?;
                    words.push((*offset, &rest[..length]));
                }
            }
            *offset += length;
            if *byte == b'\n' && depth == 0 {
                break;
            }
        }
        if depth > 0 {
            return Err("a parenthesis is not closed");
        }
        Ok(Self { start, words })
    }

    /// A record that starts with white space has the owner of the previous record.
    fn has_owner(&self) -> bool {
        self.words.first().is_some_and(|(at, _)| *at == self.start)
    }

    /// The type in upper case, and the words after it.
    fn type_and_data(&self) -> Option<(String, &[(usize, &'a str)])> {
        let words = self.words.get(usize::from(self.has_owner())..)?;
        let is_ttl_or_class = |word: &str| {
            word.starts_with(|first: char| first.is_ascii_digit())
                || word.eq_ignore_ascii_case("IN")
        };
        let index = words.iter().position(|(_, word)| !is_ttl_or_class(word))?;
        Some((words[index].1.to_ascii_uppercase(), &words[index + 1..]))
    }

    fn serial(&self) -> Option<(u32, Range<usize>)> {
        let (_, data) = self.type_and_data().filter(|(kind, _)| kind == "SOA")?;
        let (at, word) = *data.get(2)?;
        Some((word.parse().ok()?, at..at + word.len()))
    }
}

/// The length of the word at the start of the text, with its quotes and escapes.
fn word_length(text: &str) -> Result<usize, &'static str> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    for (index, byte) in text.bytes().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_quoted = !is_quoted,
            b' ' | b'\t' | b'\r' | b'\n' | b';' | b'(' | b')' if !is_quoted => return Ok(index),
            _ => {}
        }
    }
    if is_quoted || is_escaped {
        return Err("a quote or an escape is not closed");
    }
    Ok(text.len())
}

/// The name in lower case, without escapes or a trailing dot.
fn normalize_dns_name(word: &str, origin: &str) -> String {
    let mut parts = word.trim_matches('"').split('\\');
    let mut name = parts.next().unwrap_or_default().to_owned();
    for escaped in parts {
        let code = escaped
            .get(..3)
            .and_then(|digits| digits.parse::<u8>().ok());
        name.extend(code.map(char::from));
        name.push_str(&escaped[code.map_or(0, |_| 3)..]);
    }
    name.make_ascii_lowercase();
    match name.strip_suffix('.') {
        Some(absolute) => absolute.to_owned(),
        None if word == "@" => origin.to_owned(),
        None if origin.is_empty() => name,
        None => format!("{name}.{origin}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOA: &str = "@ SOA ns admin 7 1 1 1 1\n";

    #[test]
    fn zone_owner_names_are_parsed_in_every_notation() {
        let text = r#"$TTL 1h
@ 1d IN SOA ns.example.org. admin ( ; serial 1
      2026010100 1 1 1 1 )
  NS ns
WWW in 60 a 192.0.2.1
text TXT "a ; ( \" quote" ; old A 192.0.2.2
both TXT x
     AAAA 2001:db8::1
\109ail.example.org. CNAME www
* A 192.0.2.3
$ORIGIN lab
@ NS ns.example.net.
$ORIGIN .
*.apps.example.org A 192.0.2.4"#;
        let zone = StaticZone::parse(text, "example.org").unwrap();
        let short = |names: &BTreeSet<String>| {
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            names.join(" ").replace(".example.org", "")
        };
        assert_eq!(short(&zone.names), "*.apps * both example.org lab mail www");
        assert_eq!(short(&zone.subtrees), "apps lab");
        assert_eq!(&text[zone.serial.1], "2026010100");
        assert_eq!(parse_soa_serial(text), Some(2_026_010_100));
    }

    #[test]
    fn unsupported_directive_or_unbalanced_syntax_in_zone_is_rejected() {
        for (rest, reason) in [
            ("$INCLUDE other", "line 2: only $ORIGIN"),
            ("$generate 1-9 h$ A 192.0.2.$", "line 2: only $ORIGIN"),
            ("a TXT ( x", "line 2: a parenthesis is not closed"),
            ("a TXT x )", "line 2: a parenthesis is not open"),
            ("\na TXT \"x", "line 3: a quote"),
            ("a TXT x\\", "line 2: a quote or an escape"),
            ("a 60 IN", "line 2: the record has no type"),
            (SOA, "line 2: a zone has one SOA"),
        ] {
            let error = StaticZone::parse(&format!("{SOA}{rest}"), "example.org").unwrap_err();
            assert!(error.starts_with(reason), "{rest}: {error}");
        }
        let error = StaticZone::parse("@ NS ns", "example.org").unwrap_err();
        assert_eq!(error, "there is no SOA record");
    }
}
