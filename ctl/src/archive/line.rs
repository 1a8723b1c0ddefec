//! A fast parser for the leading fields of an archive line. Full JSON parsing would be too slow for ten million lines.

use allocator::prefix::Prefix;
use api::scalar::Time;

/// The types of the events that start an allocation.
const BEGINNINGS: [&[u8]; 6] = [
    b"allocated",
    b"returned",
    b"claimGrown",
    b"claimHandedOver",
    b"poolCreated",
    b"poolBlockAdded",
];

/// The fields of an event or snapshot row that a scan needs.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Head<'a> {
    pub(super) seq: u64,
    /// Absent in a snapshot's row.
    pub(super) event: Option<EventHead>,
    /// The allocation's block, and the rest of the line from that block on.
    pub(super) block: Option<(Prefix, &'a [u8])>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EventHead {
    pub(super) at_ms: u64,
    pub(super) revision: u64,
    pub(super) clock_ms: u64,
    /// Whether this record starts an allocation.
    pub(super) begins: bool,
}

/// Parses the leading fields of lines. It caches the last date, which most lines share.
#[derive(Debug, Default)]
pub(super) struct HeadParser {
    date: Option<([u8; 10], u64)>,
}

impl HeadParser {
    /// `None` unless the line is an event or a snapshot's row exactly as the archiver writes it.
    pub(super) fn parse<'a>(&mut self, line: &'a [u8]) -> Option<Head<'a>> {
        let mut rest = line.strip_suffix(b"}")?;
        let seq = number(&mut rest, b"{\"seq\":")?;
        let event = if let Some(after) = rest.strip_prefix(b",\"type\":\"held\"") {
            rest = after;
            None
        } else {
            let at_ms = self.time(text(&mut rest, b",\"at\":\"")?)?;
            let revision = number(&mut rest, b",\"revision\":")?;
            number(&mut rest, b",\"ordinal\":")?;
            let clock_ms = number(&mut rest, b",\"clockMs\":")?;
            let kind = text(&mut rest, b",\"type\":\"")?;
            Some(EventHead {
                at_ms,
                revision,
                clock_ms,
                begins: BEGINNINGS.contains(&kind),
            })
        };
        let block = match rest.strip_prefix(b",\"allocation\":{") {
            Some(allocation) => {
                let cidr = text(&mut { allocation }, b"\"cidr\":\"")?;
                Some((std::str::from_utf8(cidr).ok()?.parse().ok()?, allocation))
            }
            None if memchr::memmem::find(rest, b"\"allocation\":").is_some() => return None,
            None => None,
        };
        Some(Head { seq, event, block })
    }

    /// `2026-03-01T12:00:00.000Z`
    fn time(&mut self, text: &[u8]) -> Option<u64> {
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
        let seconds = (digits(&[h1, h2])? * 60 + digits(&[m1, m2])?) * 60 + digits(&[s1, s2])?;
        Some(self.date?.1 + seconds * 1_000 + digits(&[f1, f2, f3])?)
    }
}

/// The block, space, pool tenant, pool, tenant and purpose with which an allocation begins.
pub(super) fn place(mut allocation: &[u8]) -> Option<[&[u8]; 6]> {
    let rest = &mut allocation;
    Some([
        text(rest, b"\"cidr\":\"")?,
        text(rest, b",\"space\":\"")?,
        text(rest, b",\"poolTenant\":\"")?,
        text(rest, b",\"pool\":\"")?,
        text(rest, b",\"tenant\":\"")?,
        text(rest, b",\"purpose\":\"")?,
    ])
}

/// The generation of an allocation.
pub(super) fn generation(allocation: &[u8]) -> Option<u64> {
    const KEY: &[u8] = b",\"generation\":";
    let start = memchr::memmem::find(allocation, KEY)?;
    number(&mut &allocation[start..], KEY)
}

fn number(rest: &mut &[u8], key: &[u8]) -> Option<u64> {
    let after = rest.strip_prefix(key)?;
    let length = after
        .iter()
        .take_while(|byte| byte.is_ascii_digit())
        .count();
    *rest = &after[length..];
    digits(&after[..length])
}

fn digits(text: &[u8]) -> Option<u64> {
    let is_number = (1..=19).contains(&text.len()) && text.iter().all(u8::is_ascii_digit);
    is_number.then(|| {
        text.iter()
            .fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0'))
    })
}

fn text<'a>(rest: &mut &'a [u8], key: &[u8]) -> Option<&'a [u8]> {
    let after = rest.strip_prefix(key)?;
    let length = memchr::memchr(b'"', after)?;
    *rest = &after[length + 1..];
    Some(&after[..length])
}
