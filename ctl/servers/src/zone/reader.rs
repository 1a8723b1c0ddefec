//! Follows the directives of a zone file, and gives each record its owner and TTL.

use std::fmt::Write;
use std::ops::Range;
use std::path::Path;

use super::entry::{RecordWords, ZoneFileEntry, escape_dns_name, normalize_dns_name, parse_ttl};
use super::generate;
use super::record::ZoneRecord;
use crate::source::{Includes, Location};

const RECORDS_MAX: usize = 2_000_000;
/// The most bytes of records that the `$GENERATE` lines of a zone may produce, so that a small file cannot expand
/// without a bound.
const GENERATED_BYTES_MAX: usize = 64 << 20;
/// The maximum length of a DNS name (RFC 1035 §2.3.4).
const NAME_BYTES_MAX: usize = 255;

#[derive(Debug)]
pub(super) struct ZoneReader {
    pub(super) text: String,
    pub(super) records: Vec<ZoneRecord>,
    pub(super) serial: Option<(u32, Range<usize>)>,
    pub(super) comment_lines: Vec<(Location, String)>,
    pub(super) includes: Includes,
    origin: Option<String>,
    /// The owner of the previous record, which also applies to the next record if that names no owner.
    owner: Option<String>,
    /// Whether an included file has ended since the last record. The last owner name in `text` may then differ from
    /// `owner`.
    is_after_include: bool,
    ttl: Option<(u32, TtlSource)>,
    generated_bytes: usize,
}

/// The source of the TTL for records without one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TtlSource {
    Directive,
    SoaMinimum,
    PreviousRecord,
}

impl ZoneReader {
    pub(super) fn new(path: &Path, origin: Option<&str>) -> Self {
        Self {
            text: String::new(),
            records: Vec::new(),
            serial: None,
            comment_lines: Vec::new(),
            includes: Includes::of(path),
            origin: origin.map(str::to_owned),
            owner: None,
            is_after_include: false,
            ttl: None,
            generated_bytes: 0,
        }
    }

    pub(super) fn read(
        &mut self,
        mut at: Location,
        mut text: &str,
        depth: usize,
    ) -> Result<(), String> {
        while !text.is_empty() {
            let entry = ZoneFileEntry::read(&mut text).map_err(|it| format!("{at}: {it}"))?;
            self.read_entry(&entry, &at, depth)
                .map_err(|it| format!("{at}: {it}"))?;
            if entry.text.starts_with("; ipamd-") {
                self.comment_lines
                    .push((at.clone(), entry.text.trim_ascii_end().to_owned()));
            }
            at.advance(entry.text);
        }
        Ok(())
    }

    fn read_entry(
        &mut self,
        entry: &ZoneFileEntry<'_>,
        at: &Location,
        depth: usize,
    ) -> Result<(), String> {
        let words: Vec<&str> = entry
            .words
            .iter()
            .map(|(_, word)| word.trim_matches('"'))
            .collect();
        let first = words.first().unwrap_or(&"").to_ascii_uppercase();
        match (first.as_str(), words.as_slice()) {
            (_, []) => {}
            ("$ORIGIN", [_, name]) => self.origin = Some(self.full_name(name)?),
            ("$TTL", [_, ttl]) => self.ttl = Some((parse_ttl(ttl)?, TtlSource::Directive)),
            ("$INCLUDE", [_, file]) => return self.include(file, None, depth),
            ("$INCLUDE", [_, file, origin]) => return self.include(file, Some(origin), depth),
            ("$GENERATE", [_, range, template @ ..]) => {
                let span = self.text.len()..self.text.len() + entry.text.len();
                self.generate(range, &template.join(" "), at, &span)?;
            }
            _ if first.starts_with('$') => {
                return Err(format!(
                    "the directive {first} is unknown, or has the wrong number of arguments"
                ));
            }
            _ => self.add_record(entry, at)?,
        }
        self.text += entry.text;
        Ok(())
    }

    /// Reads the file of an `$INCLUDE` directive. The origin and the owner are restored afterwards, but the TTL is not.
    fn include(&mut self, file: &str, origin: Option<&str>, depth: usize) -> Result<(), String> {
        let (outer_origin, outer_owner) = (self.origin.clone(), self.owner.clone());
        let (start, text) = self.includes.read(file, depth)?;
        if let Some(origin) = origin {
            self.write_origin(self.full_name(origin)?);
        }
        self.read(start, &text, depth + 1)?;
        self.text.push('\n');
        if let Some(origin) = outer_origin.filter(|it| Some(it) != self.origin.as_ref()) {
            self.write_origin(origin);
        }
        (self.owner, self.is_after_include) = (outer_owner, true);
        Ok(())
    }

    fn write_origin(&mut self, origin: String) {
        writeln!(self.text, "$ORIGIN {}", escape_dns_name(&origin)).expect("writing to memory");
        self.origin = Some(origin);
    }

    fn generate(
        &mut self,
        range: &str,
        template: &str,
        at: &Location,
        span: &Range<usize>,
    ) -> Result<(), String> {
        let numbers = generate::parse_range(range).ok_or("the range is not START-STOP[/STEP]")?;
        self.check_room_for(numbers.len())?;
        for number in numbers {
            let line = generate::substitute(template, number).ok_or("a ${...} is invalid")?;
            self.generated_bytes += line.len();
            if self.generated_bytes > GENERATED_BYTES_MAX {
                return Err("the zone generates more than 64 MiB of records".to_owned());
            }
            let entry = ZoneFileEntry::read(&mut line.as_str())?;
            let words = entry.record_words().ok_or("the record has no type")?;
            let owner = self.full_name(entry.owner().unwrap_or("@"))?;
            let record = self.new_record(owner, &words, at, span.clone())?;
            self.records.push(ZoneRecord {
                is_generated: true,
                ..record
            });
        }
        Ok(())
    }

    fn add_record(&mut self, entry: &ZoneFileEntry<'_>, at: &Location) -> Result<(), String> {
        self.check_room_for(1)?;
        let words = entry.record_words().ok_or("the record has no type")?;
        let owner = match (entry.owner(), &self.owner) {
            (None, Some(previous)) => previous.clone(),
            (word, _) => self.full_name(word.unwrap_or("@"))?,
        };
        let start = self.text.len();
        if std::mem::take(&mut self.is_after_include) && entry.owner().is_none() {
            self.text += &escape_dns_name(&owner);
        }
        // Take the serial only from the first SOA record, because the output of a zone transfer repeats that record at
        // its end.
        if words.kind == "SOA" && self.serial.is_none() {
            let [_, _, (offset, serial), _, _, _, (_, minimum)] = words.data else {
                return Err("an SOA record has seven fields".to_owned());
            };
            let number = serial
                .parse()
                .or(Err("the serial is not a 32-bit number"))?;
            let offset = self.text.len() + offset;
            self.serial = Some((number, offset..offset + serial.len()));
            self.origin.get_or_insert_with(|| owner.clone());
            if words.ttl.is_none() && self.ttl.is_none() {
                self.ttl = Some((parse_ttl(minimum)?, TtlSource::SoaMinimum));
            }
        }
        self.owner = Some(owner.clone());
        let record =
            self.new_record(owner, &words, at, start..self.text.len() + entry.text.len())?;
        let comment = entry.comment.to_owned();
        let target = words.data.first().filter(|_| words.kind == "PTR");
        let mut names = entry
            .owner()
            .into_iter()
            .chain(target.map(|(_, name)| *name));
        let has_capitals = names.any(|name| name.bytes().any(|it| it.is_ascii_uppercase()));
        self.records.push(ZoneRecord {
            comment,
            has_capitals,
            ..record
        });
        Ok(())
    }

    fn new_record(
        &mut self,
        owner: String,
        words: &RecordWords<'_>,
        at: &Location,
        span: Range<usize>,
    ) -> Result<ZoneRecord, String> {
        let stated = words.ttl.map(parse_ttl).transpose()?;
        let (default, source) = self.ttl.unzip();
        if let (Some(seconds), None | Some(TtlSource::PreviousRecord)) = (stated, source) {
            self.ttl = Some((seconds, TtlSource::PreviousRecord));
        }
        Ok(ZoneRecord {
            owner,
            ttl: stated.or(default),
            kind: words.kind.clone(),
            data: words.normalized_data(|word| self.full_name(word))?,
            address: words.address(),
            comment: String::new(),
            at: at.clone(),
            is_generated: false,
            has_capitals: false,
            has_implied_ttl: stated.is_none() && source != Some(TtlSource::Directive),
            span,
        })
    }

    fn full_name(&self, word: &str) -> Result<String, String> {
        if self.origin.is_none() && !word.ends_with('.') {
            return Err(format!(
                "the name {word:?} is relative, and the zone's name is unknown"
            ));
        }
        let name = normalize_dns_name(word, self.origin.as_deref().unwrap_or_default());
        if name.chars().count() > NAME_BYTES_MAX {
            return Err(format!("a name has more than {NAME_BYTES_MAX} characters"));
        }
        Ok(name)
    }

    fn check_room_for(&self, count: usize) -> Result<(), String> {
        if self.records.len() + count > RECORDS_MAX {
            return Err(format!("the zone has more than {RECORDS_MAX} records"));
        }
        Ok(())
    }
}
