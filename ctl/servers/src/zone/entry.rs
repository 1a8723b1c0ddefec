//! Splits a zone file into entries and words (RFC 1035 §5.1).

use std::fmt::Write;

/// A directive or a record, which parentheses can spread over several lines.
#[derive(Debug)]
pub(super) struct ZoneFileEntry<'a> {
    /// The text of all lines of the entry.
    pub(super) text: &'a str,
    /// The entry's words, each with its offset in `text`.
    pub(super) words: Vec<(usize, &'a str)>,
    /// The entry's last comment, without the semicolon. Empty if there is none.
    pub(super) comment: &'a str,
}

/// The words of a record after its owner.
#[derive(Debug)]
pub(super) struct RecordWords<'a> {
    pub(super) ttl: Option<&'a str>,
    /// The type, in upper case.
    pub(super) kind: String,
    pub(super) data: &'a [(usize, &'a str)],
}

impl<'a> ZoneFileEntry<'a> {
    /// Reads the first entry of the text, and advances past it.
    pub(super) fn read(text: &mut &'a str) -> Result<Self, &'static str> {
        let (mut offset, mut words, mut comment, mut depth) = (0, Vec::new(), "", 0_usize);
        while let Some(byte) = text.as_bytes().get(offset) {
            let rest = &text[offset..];
            let mut length = 1;
            match byte {
                b'(' => depth += 1,
                b')' => depth = depth.checked_sub(1).ok_or("a parenthesis is not open")?,
                b';' => {
                    length = rest.find('\n').unwrap_or(rest.len());
                    comment = rest[..length].trim_start_matches(';').trim_ascii();
                }
                b' ' | b'\t' | b'\r' | b'\n' => {}
                _ => {
                    length = word_length(rest)?;
                    words.push((offset, &rest[..length]));
                }
            }
            offset += length;
            if *byte == b'\n' && depth == 0 {
                break;
            }
        }
        if depth > 0 {
            return Err("a parenthesis is not closed");
        }
        let lines;
        (lines, *text) = text.split_at(offset);
        Ok(Self {
            text: lines,
            words,
            comment,
        })
    }

    /// The record's owner name as written. `None` if the record starts with white space, and so has the owner of the
    /// previous record.
    pub(super) fn owner(&self) -> Option<&'a str> {
        let (at, word) = self.words.first()?;
        (*at == 0).then_some(word)
    }

    pub(super) fn record_words(&self) -> Option<RecordWords<'_>> {
        let words = self.words.get(usize::from(self.owner().is_some())..)?;
        let is_ttl = |word: &&str| word.starts_with(|first: char| first.is_ascii_digit());
        let is_type = |word: &&str| !is_ttl(word) && !word.eq_ignore_ascii_case("IN");
        let index = words.iter().position(|(_, word)| is_type(word))?;
        let kind = words[index].1.to_ascii_uppercase();
        let is_word = kind
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'-');
        // Translate the generic type names of RFC 3597 §5.
        let kind = match kind.as_str() {
            "TYPE1" => "A",
            "TYPE2" => "NS",
            "TYPE5" => "CNAME",
            "TYPE12" => "PTR",
            "TYPE28" => "AAAA",
            other => other,
        };
        is_word.then(|| RecordWords {
            ttl: words[..index].iter().map(|(_, word)| *word).find(is_ttl),
            kind: kind.to_owned(),
            data: &words[index + 1..],
        })
    }
}

/// The seconds of a TTL such as `3600` or `1h30m`.
pub(super) fn parse_ttl(word: &str) -> Result<u32, String> {
    let mut parts = word.split_inclusive(|it: char| !it.is_ascii_digit());
    let seconds = parts.try_fold(0_u32, |sum, part| {
        let digits = part.trim_end_matches(|it: char| !it.is_ascii_digit());
        let unit = match part[digits.len()..].to_ascii_lowercase().as_str() {
            "" | "s" => 1,
            "m" => 60,
            "h" => 3_600,
            "d" => 86_400,
            "w" => 604_800,
            _ => return None,
        };
        sum.checked_add(digits.parse::<u32>().ok()?.checked_mul(unit)?)
    });
    seconds.ok_or_else(|| format!("{word:?} is not a TTL"))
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

/// Converts a word of a zone file to a full name in lower case, without escapes or a trailing dot. A relative name gets
/// `origin` appended.
pub(super) fn normalize_dns_name(word: &str, origin: &str) -> String {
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

/// Formats a normalized name for a zone file: with escapes, and with a trailing dot that makes it absolute.
pub(super) fn escape_dns_name(name: &str) -> String {
    let mut word = String::new();
    for character in name.chars() {
        if character.is_ascii_control() || " \"$();@\\".contains(character) {
            write!(word, "\\{:03}", u32::from(character)).expect("writing to memory");
        } else {
            word.push(character);
        }
    }
    word + "."
}
