//! Parses strings from a body, query, path or header into the allocator's types: names, addresses, CIDRs, ranges and times.

use ipam_types::command::{DhcpRange, FormerUse, Gateway, Manager, Range};
use ipam_types::name::{NAME_ALLOWED, Name, OWNER_ALLOWED, Owner};
use ipam_types::prefix::{Address, Family, InvalidPrefix, Prefix};

use crate::problem::Problem;
use crate::scalar::Time;

/// Maximum number of characters of the user's text that an error message quotes.
const SHOWN_CHARACTERS_MAX: usize = 64;

/// Why a text is refused.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ParseError {
    /// What is wrong, worded to follow the field's name, such as `is "x"`.
    pub(crate) problem: String,
    pub(crate) allowed: String,
}

impl ParseError {
    pub(crate) fn new(text: &str, allowed: impl Into<String>) -> Self {
        Self {
            problem: format!("is {}", quote_truncated(text)),
            allowed: allowed.into(),
        }
    }

    /// Converts the error to the `invalid_parameter` problem for a query parameter, header or path segment.
    pub(crate) fn into_parameter_problem(self, parameter: &str) -> Problem {
        Problem::invalid_parameter(parameter, self.problem, self.allowed)
    }
}

pub(crate) fn name(text: &str) -> Result<Name, ParseError> {
    Name::new(text).map_err(|_| ParseError::new(text, NAME_ALLOWED))
}

pub(crate) fn owner(text: &str) -> Result<Owner, ParseError> {
    Owner::new(text).map_err(|_| ParseError::new(text, OWNER_ALLOWED))
}

pub(crate) fn address(text: &str) -> Result<Address, ParseError> {
    let allowed = "an address such as 10.0.0.1 or 2001:db8::1";
    text.parse().map_err(|_| ParseError::new(text, allowed))
}

pub(crate) fn gateway(text: &str) -> Result<Gateway, ParseError> {
    match (text, text.parse()) {
        ("first", _) => Ok(Gateway::First),
        ("last", _) => Ok(Gateway::Last),
        ("off", _) => Ok(Gateway::Off),
        (_, Ok(address)) => Ok(Gateway::Address(address)),
        (_, Err(_)) => Err(ParseError::new(text, "first, last, off or an address")),
    }
}

pub(crate) fn manager(text: &str) -> Result<Manager, ParseError> {
    let found = Manager::ALL.into_iter().find(|it| it.as_str() == text);
    found.ok_or_else(|| ParseError::new(text, Manager::ALL.map(Manager::as_str).join(", ")))
}

pub(crate) fn former_use(text: &str) -> Result<FormerUse, ParseError> {
    let found = FormerUse::ALL.into_iter().find(|it| it.as_str() == text);
    found.ok_or_else(|| ParseError::new(text, FormerUse::ALL.map(FormerUse::as_str).join(", ")))
}

/// The addresses of a CIDR, an address or `first-last`, as responses show them; `None` for any other text.
pub fn address_range(text: &str) -> Option<Range> {
    range(text).ok()
}

/// Parses a DHCP range, and keeps the text as the user wrote it.
pub(crate) fn dhcp_range(text: &str) -> Result<DhcpRange, ParseError> {
    Ok(DhcpRange {
        range: range(text)?,
        text: text.into(),
    })
}

/// Parses a CIDR. An address without a length is refused, because a forgotten length is more likely than a block of one
/// address.
pub(crate) fn cidr(text: &str) -> Result<Prefix, ParseError> {
    text.parse().map_err(|error| match error {
        InvalidPrefix::HostBits { canonical } => host_bits_error(text, canonical.to_string()),
        InvalidPrefix::Length { bits } => {
            ParseError::new(text, format!("a prefix length from 0 to {bits}"))
        }
        InvalidPrefix::Syntax => {
            ParseError::new(text, "a CIDR such as 10.0.1.0/24 or 2001:db8::/48")
        }
    })
}

/// Parses a CIDR, or a plain address as a /32 or /128 block.
pub(crate) fn block(text: &str) -> Result<Prefix, ParseError> {
    if let Ok(address) = text.parse() {
        return Ok(Prefix::single(address));
    }
    text.parse().or_else(|error| match error {
        InvalidPrefix::HostBits { canonical } => {
            // Suggest both the single address and the whole block. The text may be a copy of `status.address`, which
            // combines an address with its subnet's length, so either can be meant.
            let address = text.split('/').next().and_then(|text| text.parse().ok());
            let allowed = match address.map(Prefix::single) {
                Some(single) => format!("{single} for the address, {canonical} for the block"),
                None => canonical.to_string(),
            };
            Err(host_bits_error(text, allowed))
        }
        InvalidPrefix::Syntax => {
            let allowed = "an address or a CIDR such as 10.0.1.0/24";
            Err(ParseError::new(text, allowed))
        }
        InvalidPrefix::Length { .. } => cidr(text),
    })
}

fn host_bits_error(text: &str, allowed: String) -> ParseError {
    ParseError {
        problem: format!("is {}, which has host bits set", quote_truncated(text)),
        allowed,
    }
}

/// The first and last address of a CIDR, an address or `first-last`.
pub(crate) fn range(text: &str) -> Result<Range, ParseError> {
    if text.contains('/') {
        return cidr(text).map(Range::from);
    }
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.parse::<Address>(), last.parse::<Address>()) {
        (Ok(first), Ok(last)) if Family::of(first) == Family::of(last) && first <= last => {
            Ok(Range { first, last })
        }
        (Ok(_), Ok(_)) => {
            let allowed = "a range of one address family whose first address is not above the last";
            Err(ParseError::new(text, allowed))
        }
        _ => Err(ParseError::new(
            text,
            "a CIDR, an address or a range first-last",
        )),
    }
}

/// Parses an RFC 3339 time into milliseconds since the Unix epoch.
pub(crate) fn time(text: &str) -> Result<u64, ParseError> {
    let time: Result<Time, _> = text.parse();
    time.map(|Time(ms)| ms)
        .map_err(|allowed| ParseError::new(text, allowed.to_string()))
}

/// A whole number in plain decimal digits.
pub(crate) fn whole_number(text: &str, min: u64, max: u64) -> Result<u64, ParseError> {
    let plain = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    match text.parse() {
        Ok(number) if plain && (min..=max).contains(&number) => Ok(number),
        _ => {
            let allowed = format!("a whole number from {min} to {max}");
            Err(ParseError::new(text, allowed))
        }
    }
}

/// Quotes a text for an error message. A long text is truncated, so that the message cannot repeat a whole request
/// body.
pub(crate) fn quote_truncated(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARACTERS_MAX) {
        None => format!("{text:?}"),
        Some((end, _)) => format!("{:?}… of {} bytes", &text[..end], text.len()),
    }
}
