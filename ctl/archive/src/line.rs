//! A fast parser for the leading fields of an archive line. Full JSON parsing would be too slow for ten million lines.

use api::scalar::Time;
use ipam_types::prefix::Prefix;

/// The types of the events that start an allocation.
const ALLOCATION_START_EVENTS: [&[u8]; 6] = [
    b"allocated",
    b"returned",
    b"claimGrown",
    b"claimHandedOver",
    b"poolCreated",
    b"poolBlockAdded",
];

/// The fields of an event or snapshot row that a scan needs.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LineHeader<'a> {
    pub(crate) seq: u64,
    /// The leading fields of the event. `None` if the line is a snapshot row.
    pub(crate) event: Option<EventLineHeader>,
    /// The allocation's block, and the rest of the line from the allocation's `cidr` field on. `None` if the line has
    /// no allocation.
    pub(crate) block: Option<(Prefix, &'a [u8])>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EventLineHeader {
    pub(crate) at_ms: u64,
    pub(crate) revision: u64,
    pub(crate) clock_ms: u64,
    /// Whether this record starts an allocation.
    pub(crate) starts_allocation: bool,
    pub(crate) edits_claim: bool,
    /// Whether the event creates, changes or deletes a pool.
    pub(crate) is_of_pool: bool,
}

/// Parses the leading fields of lines. It caches the last date, which most lines share.
#[derive(Debug, Default)]
pub(crate) struct LineHeaderParser {
    date: Option<([u8; 10], u64)>,
}

impl LineHeaderParser {
    /// Parses the leading fields of a line. Returns `None` unless the line is an event or a snapshot row in exactly the
    /// format that the archiver writes.
    pub(crate) fn parse<'a>(&mut self, line: &'a [u8]) -> Option<LineHeader<'a>> {
        let mut rest = line.strip_suffix(b"}")?;
        let seq = take_number_field(&mut rest, b"{\"seq\":")?;
        let event = if let Some(after) = rest.strip_prefix(b",\"type\":\"held\"") {
            rest = after;
            None
        } else {
            let at_ms = self.parse_timestamp_ms(take_string_field(&mut rest, b",\"at\":\"")?)?;
            let revision = take_number_field(&mut rest, b",\"revision\":")?;
            take_number_field(&mut rest, b",\"ordinal\":")?;
            let clock_ms = take_number_field(&mut rest, b",\"clockMs\":")?;
            let kind = take_string_field(&mut rest, b",\"type\":\"")?;
            Some(EventLineHeader {
                at_ms,
                revision,
                clock_ms,
                starts_allocation: ALLOCATION_START_EVENTS.contains(&kind),
                edits_claim: kind == b"claimChanged",
                is_of_pool: kind.starts_with(b"pool") && !kind.starts_with(b"poolBlock"),
            })
        };
        let block = match rest.strip_prefix(b",\"allocation\":{") {
            Some(allocation) => {
                let cidr = take_string_field(&mut { allocation }, b"\"cidr\":\"")?;
                Some((std::str::from_utf8(cidr).ok()?.parse().ok()?, allocation))
            }
            None if has_object_field(rest, b"\"allocation\":") => return None,
            None => None,
        };
        Some(LineHeader { seq, event, block })
    }

    /// Parses a timestamp of the exact form `2026-03-01T12:00:00.000Z` into milliseconds since the Unix epoch.
    fn parse_timestamp_ms(&mut self, text: &[u8]) -> Option<u64> {
        let (date, time) = text.split_first_chunk::<10>()?;
        let [
            b'T',
            h1,
            h2,
            b':',
            m1,
            m2,
            b':',
            s1,
            s2,
            b'.',
            f1,
            f2,
            f3,
            b'Z',
        ] = *time
        else {
            return None;
        };
        if self.date.is_none_or(|(known, _)| known != *date) {
            let midnight = format!("{}T00:00:00Z", std::str::from_utf8(date).ok()?);
            self.date = Some((*date, midnight.parse::<Time>().ok()?.0));
        }
        let seconds = (parse_decimal(&[h1, h2])? * 60 + parse_decimal(&[m1, m2])?) * 60
            + parse_decimal(&[s1, s2])?;
        Some(self.date?.1 + seconds * 1_000 + parse_decimal(&[f1, f2, f3])?)
    }
}

/// Parses the first six fields of an allocation's JSON: block, space, pool tenant, pool, tenant and purpose.
pub(crate) fn parse_allocation_identity(mut allocation: &[u8]) -> Option<[&[u8]; 6]> {
    let rest = &mut allocation;
    Some([
        take_string_field(rest, b"\"cidr\":\"")?,
        take_string_field(rest, b",\"space\":\"")?,
        take_string_field(rest, b",\"poolTenant\":\"")?,
        take_string_field(rest, b",\"pool\":\"")?,
        take_string_field(rest, b",\"tenant\":\"")?,
        take_string_field(rest, b",\"purpose\":\"")?,
    ])
}

/// The generation of an allocation.
pub(crate) fn parse_generation(allocation: &[u8]) -> Option<u64> {
    const GENERATION_JSON_KEY: &[u8] = b",\"generation\":";
    let start = memchr::memmem::find(allocation, GENERATION_JSON_KEY)?;
    take_number_field(&mut &allocation[start..], GENERATION_JSON_KEY)
}

/// Whether `key` occurs in the JSON line with an object as its value. A label with the same name does not match,
/// because a label's value is a string.
pub(crate) fn has_object_field(line: &[u8], key: &[u8]) -> bool {
    memchr::memmem::find_iter(line, key)
        .any(|at| line[at + key.len()..].trim_ascii_start().starts_with(b"{"))
}

fn take_number_field(rest: &mut &[u8], key: &[u8]) -> Option<u64> {
    let after = rest.strip_prefix(key)?;
    let length = after
        .iter()
        .take_while(|byte| byte.is_ascii_digit())
        .count();
    *rest = &after[length..];
    parse_decimal(&after[..length])
}

fn parse_decimal(text: &[u8]) -> Option<u64> {
    let is_number = (1..=19).contains(&text.len()) && text.iter().all(u8::is_ascii_digit);
    is_number.then(|| {
        text.iter()
            .fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0'))
    })
}

fn take_string_field<'a>(rest: &mut &'a [u8], key: &[u8]) -> Option<&'a [u8]> {
    let after = rest.strip_prefix(key)?;
    let length = memchr::memchr(b'"', after)?;
    *rest = &after[length + 1..];
    Some(&after[..length])
}
