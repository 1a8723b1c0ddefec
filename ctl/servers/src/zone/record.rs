//! One record of a zone file.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::ops::Range;

use ipam_types::prefix::Address;

use super::entry::RecordWords;
use crate::source::Location;

/// A resource record.
#[derive(Debug, Clone)]
pub struct ZoneRecord {
    /// Its full name, in lower case and without a trailing dot.
    pub owner: String,
    /// In seconds; `None` if nothing before it gives one.
    pub ttl: Option<u32>,
    /// Its type, in upper case.
    pub kind: String,
    /// Its data as written, except that addresses and the names of common types have one notation, and the serial is `SERIAL`.
    pub data: String,
    /// The address of an A or AAAA record, unless that is invalid.
    pub address: Option<Address>,
    /// The comment in its line.
    pub comment: String,
    /// Its first line.
    pub at: Location,
    /// It is from a `$GENERATE`.
    pub is_generated: bool,
    /// Its owner, or the name that it points to, was written with capital letters.
    pub has_capitals: bool,
    /// Its TTL is that of an earlier record or the SOA's minimum, because no `$TTL` precedes it.
    pub(super) has_implied_ttl: bool,
    /// Its lines in the zone's text.
    pub(super) span: Range<usize>,
}

impl ZoneRecord {
    /// Whether it is an A or AAAA record.
    pub fn is_address(&self) -> bool {
        matches!(self.kind.as_str(), "A" | "AAAA")
    }

    /// The full name that it points to. The root, as in a null MX record (RFC 7505), is none.
    pub fn target(&self) -> Option<&str> {
        let name = self.data.split(' ').nth(target_index(&self.kind)?)?;
        (!name.is_empty() && !self.data.starts_with("\\#")).then_some(name)
    }
}

/// Which word of a type's data is the name that it points to.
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
            // RFC 3597 §5.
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
