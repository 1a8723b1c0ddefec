//! One record of a zone file.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::ops::Range;

use ipam_types::prefix::Address;

use super::entry::RecordWords;
use crate::source::Location;

/// A resource record.
#[derive(Debug, Clone)]
pub struct ZoneRecord {
    /// The record's full name, in lower case and without a trailing dot.
    pub owner: String,
    /// The TTL in seconds. `None` if neither the record nor anything before it gives a TTL.
    pub ttl: Option<u32>,
    /// The record's type, in upper case.
    pub kind: String,
    /// The record's data as written, with two exceptions. Addresses, and the names in common record types, are
    /// normalized. An SOA record's serial is replaced with the word `SERIAL`.
    pub data: String,
    /// The address of an A or AAAA record, unless that is invalid.
    pub address: Option<Address>,
    /// The last comment in the record's lines. Empty if there is none.
    pub comment: String,
    /// The file and line at which the record starts.
    pub at: Location,
    /// Whether the record comes from a `$GENERATE` directive.
    pub is_generated: bool,
    /// Whether the record's owner name, or the target of a PTR record, was written with capital letters.
    pub has_capitals: bool,
    /// Whether the record's TTL comes from an earlier record or the SOA's minimum, because the record states none and
    /// no `$TTL` precedes it.
    pub(super) has_implied_ttl: bool,
    /// The position of the record's lines in the zone's text.
    pub(super) span: Range<usize>,
}

impl ZoneRecord {
    /// Whether the record is an A or AAAA record.
    pub fn is_address(&self) -> bool {
        matches!(self.kind.as_str(), "A" | "AAAA")
    }

    /// The full name that the record points to. `None` if the type has no target, or if the target is the root, as in a
    /// null MX record (RFC 7505).
    pub fn target(&self) -> Option<&str> {
        let name = self.data.split(' ').nth(target_index(&self.kind)?)?;
        (!name.is_empty() && !self.data.starts_with("\\#")).then_some(name)
    }
}

/// The index of the word, in the data of this record type, that holds the target name.
fn target_index(kind: &str) -> Option<usize> {
    match kind {
        "NS" | "CNAME" | "DNAME" | "PTR" | "SOA" => Some(0),
        "MX" | "AFSDB" | "KX" | "RT" | "HTTPS" | "SVCB" => Some(1),
        "SRV" => Some(3),
        "NAPTR" => Some(5),
        _ => None,
    }
}

impl RecordWords<'_> {
    pub(super) fn address(&self) -> Option<Address> {
        match (self.kind.as_str(), self.data) {
            ("A", [(_, word)]) => word.parse().ok().map(Address::V4),
            ("AAAA", [(_, word)]) => word.parse().ok().map(Address::V6),
            // The generic form of RFC 3597 §5: `\# LENGTH HEX`.
            ("A" | "AAAA", [(_, "\\#"), _, parts @ ..]) => {
                let digits: String = parts.iter().map(|(_, part)| *part).collect();
                let number = u128::from_str_radix(&digits, 16).ok()?;
                Some(match u32::try_from(number) {
                    Ok(number) if self.kind == "A" => Ipv4Addr::from_bits(number).into(),
                    _ => Ipv6Addr::from_bits(number).into(),
                })
            }
            _ => None,
        }
    }

    pub(super) fn normalized_data(
        &self,
        full_name: impl Fn(&str) -> Result<String, String>,
    ) -> Result<String, String> {
        if let Some(address) = self.address() {
            return Ok(address.to_string());
        }
        let words = self.data.iter().enumerate();
        let words = words.map(|(index, (_, word))| match (self.kind.as_str(), index) {
            ("SOA", 1) => full_name(word),
            (kind, _) if target_index(kind) == Some(index) && self.data[0].1 != "\\#" => {
                full_name(word)
            }
            ("SOA", 2) => Ok("SERIAL".to_owned()),
            _ => Ok((*word).to_owned()),
        });
        Ok(words.collect::<Result<Vec<_>, _>>()?.join(" "))
    }
}
