//! Reads a zone file (RFC 1035 §5) as BIND does, with `$INCLUDE` and `$GENERATE`.
//!
//! Only addresses, names and the serial are interpreted, so any record type can be read and copied.

mod entry;
mod generate;
mod reader;
mod record;

use std::fmt::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};

use self::entry::{ZoneFileEntry, escape_dns_name};
use self::reader::ZoneReader;
pub use self::record::ZoneRecord;
use crate::source::Location;

/// The records of a zone.
#[derive(Debug)]
pub struct ZoneFile {
    /// The file's text, with one character for each byte, and with the included files in place of their directives.
    pub text: String,
    /// The zone's records, in the order in which they appear in `text`.
    pub records: Vec<ZoneRecord>,
    /// The SOA record's serial, and its position in `text`.
    pub serial: Option<(u32, Range<usize>)>,
    /// The lines that start with `; ipamd-`, outside records.
    pub comment_lines: Vec<(Location, String)>,
    /// The included files.
    pub includes: Vec<PathBuf>,
}

impl ZoneFile {
    /// Parses the byte text of the file at `path`. Without an `origin`, a relative name is an error unless the text gives one.
    pub fn parse(path: &Path, text: &str, origin: Option<&str>) -> Result<Self, String> {
        let mut reader = ZoneReader::new(path, origin);
        reader.read(Location::start_of(path), text, 0)?;
        Ok(Self {
            text: reader.text,
            records: reader.records,
            serial: reader.serial,
            comment_lines: reader.comment_lines,
            includes: reader.includes.paths,
        })
    }

    /// Returns the zone's text without the records that `is_removed` selects, which must not come from `$GENERATE`. The
    /// remaining records keep their owners and TTLs, even if the text is copied below a `$TTL` of another file.
    pub fn text_without(&self, is_removed: impl Fn(&ZoneRecord) -> bool) -> String {
        let (mut text, mut copied) = (String::new(), 0);
        let (mut owner, mut ttl) = (None, None);
        for record in &self.records {
            // Skip all but the first record of a `$GENERATE`, since they share one span.
            if record.span.start < copied {
                continue;
            }
            text += &self.text[copied..record.span.start];
            copied = record.span.end;
            if is_removed(record) {
                continue;
            }
            if let Some(seconds) = record.ttl.filter(|_| record.has_implied_ttl)
                && ttl.replace(seconds) != Some(seconds)
            {
                writeln!(text, "$TTL {seconds}").expect("writing to memory");
            }
            let lines = &self.text[record.span.clone()];
            if !record.is_generated
                && owner.replace(&record.owner) != Some(&record.owner)
                && lines.starts_with([' ', '\t', '\r', '('])
            {
                text += &escape_dns_name(&record.owner);
            }
            text += lines;
        }
        text + &self.text[copied..]
    }
}

/// The serial of the first SOA record, which is found without reading the rest.
pub fn parse_soa_serial(mut text: &str) -> Option<u32> {
    while !text.is_empty() {
        let entry = ZoneFileEntry::read(&mut text).ok()?;
        if let Some(words) = entry.record_words().filter(|it| it.kind == "SOA") {
            return words.data.get(2)?.1.parse().ok();
        }
    }
    None
}

/// Whether a text starts with a directive or a record.
pub fn looks_like_zone(mut head: &str) -> bool {
    while let (false, Ok(entry)) = (head.is_empty(), ZoneFileEntry::read(&mut head)) {
        let Some((_, first)) = entry.words.first() else {
            continue;
        };
        let is_record =
            entry
                .record_words()
                .is_some_and(|words| match (words.kind.as_str(), words.data) {
                    // Reject a line that ends in a semicolon: `host a 192.0.2.1;` is a statement of some other
                    // language.
                    ("A" | "AAAA", _) => {
                        words.address().is_some() && !entry.text.trim_end().ends_with(';')
                    }
                    ("NS" | "PTR" | "CNAME" | "MX" | "SRV" | "TXT" | "CAA", [.., (_, name)]) => {
                        name.ends_with('.') || entry.words.iter().any(|(_, word)| *word == "IN")
                    }
                    (kind, data) => kind == "SOA" && data.len() == 7,
                });
        let directives = ["$ORIGIN", "$TTL", "$INCLUDE", "$GENERATE"];
        return is_record || directives.iter().any(|it| it.eq_ignore_ascii_case(first));
    }
    false
}

#[cfg(test)]
mod tests;
