//! Value types that are a single string in JSON: CIDRs, timestamps, address counts and ratios.
//!
//! 1. Each value has exactly one text form, which parses back to the same value.
//! 2. Sizes of address space are decimal strings, exact up to 2^128. They are never floats.

use std::fmt::{self, Write as _};
use std::str::FromStr;
use std::time::Duration;

use ipam_types::count::Count;
use ipam_types::prefix::{Address, Prefix};
use serde::de::{Deserialize, Deserializer, Error as _};
use serde::{Serialize, Serializer};
use time::format_description::well_known::{Iso8601, Rfc3339};
use time::{OffsetDateTime, UtcDateTime};
use utoipa::openapi::schema::{Object, ObjectBuilder, SchemaType, Type};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

/// The largest integer that every JSON parser represents exactly (RFC 8259 §6): 2^53 − 1.
pub(crate) const JSON_SAFE_INTEGER_MAX: u64 = u64::MAX >> 11;

/// A block, `10.0.1.0/24` or `2001:db8::1/128`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cidr(pub Prefix);

/// A timestamp in milliseconds since the Unix epoch, formatted as `2026-03-01T12:00:00.000Z`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub u64);

/// An exact number of addresses or blocks, as a decimal string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Decimal(pub Count);

/// A ratio in ten-thousandths, rounded down, as a decimal string of 4 digits: `0.2500`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ratio(pub u32);

/// 128 bits as 32 hex digits: a cluster id or a digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Hex128(pub u128);

/// The error for a text that is not a valid CIDR, time or other scalar. It describes the expected form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidScalar(&'static str);

impl fmt::Display for InvalidScalar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for InvalidScalar {}

impl Cidr {
    /// Formats the CIDR without allocating.
    pub fn text(self) -> ScalarText {
        ScalarText::from_address_and_length(self.0.first(), self.0.length())
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text().as_str())
    }
}

impl FromStr for Cidr {
    type Err = InvalidScalar;

    fn from_str(text: &str) -> Result<Self, InvalidScalar> {
        text.parse()
            .map(Self)
            .map_err(|_| InvalidScalar("a canonical CIDR such as 10.0.1.0/24"))
    }
}

/// The latest time that `Time` prints; later times are clamped to it. It is 9999-12-30T22:00:00Z, which RFC 3339 can
/// express with any offset.
const TIME_MS_MAX: u64 = 253_402_207_200_000;

impl Time {
    /// Formats the time without allocating. The text always has 24 bytes.
    pub fn text(self) -> ScalarText {
        let time = UtcDateTime::UNIX_EPOCH + Duration::from_millis(self.0.min(TIME_MS_MAX));
        let below_100 = |number: i32| u8::try_from(number % 100).unwrap_or_default();
        let ms = i32::from(time.millisecond());
        let mut text = *b"0000-00-00T00:00:00.000Z";
        for (offset, number) in [
            (0, below_100(time.year() / 100)),
            (2, below_100(time.year())),
            (5, time.month().into()),
            (8, time.day()),
            (11, time.hour()),
            (14, time.minute()),
            (17, time.second()),
            (21, below_100(ms)),
        ] {
            text[offset] += number / 10;
            text[offset + 1] += number % 10;
        }
        text[20] += below_100(ms / 100);
        ScalarText::from_bytes(&text)
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text().as_str())
    }
}

impl FromStr for Time {
    type Err = InvalidScalar;

    fn from_str(text: &str) -> Result<Self, InvalidScalar> {
        let wrong = InvalidScalar(EXPECTED_TIME_FORMAT);
        // Accept a space instead of the `T`, as RFC 3339 allows. Fall back to ISO 8601, in which the seconds are
        // optional.
        let text = text.replacen(' ', "T", 1);
        let time = OffsetDateTime::parse(&text, &Rfc3339)
            .or_else(|_| OffsetDateTime::parse(&text, &Iso8601::PARSING))
            .map_err(|_| wrong.clone())?;
        let ms = time.unix_timestamp_nanos().div_euclid(1_000_000);
        u64::try_from(ms).map(Self).map_err(|_| wrong)
    }
}

const EXPECTED_TIME_FORMAT: &str = "an RFC 3339 time such as 2026-03-01T12:00:00.000Z";

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl FromStr for Decimal {
    type Err = InvalidScalar;

    fn from_str(text: &str) -> Result<Self, InvalidScalar> {
        if text == Count::MAX.to_string() {
            return Ok(Self(Count::MAX));
        }
        let plain = text.bytes().all(|byte| byte.is_ascii_digit());
        match text.parse() {
            Ok(value) if plain => Ok(Self(Count::new(value))),
            _ => Err(InvalidScalar(
                "a whole number from 0 to 2^128 as a decimal string",
            )),
        }
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:04}", self.0 / 10_000, self.0 % 10_000)
    }
}

impl FromStr for Ratio {
    type Err = InvalidScalar;

    fn from_str(text: &str) -> Result<Self, InvalidScalar> {
        const INVALID_RATIO_ERROR: InvalidScalar =
            InvalidScalar("a ratio with 4 digits such as 0.2500");
        let (whole, part) = text.split_once('.').ok_or(INVALID_RATIO_ERROR)?;
        let plain = part.len() == 4
            && whole
                .bytes()
                .chain(part.bytes())
                .all(|byte| byte.is_ascii_digit());
        let whole: u32 = whole.parse().map_err(|_| INVALID_RATIO_ERROR)?;
        let part: u32 = part.parse().map_err(|_| INVALID_RATIO_ERROR)?;
        match whole
            .checked_mul(10_000)
            .and_then(|whole| whole.checked_add(part))
        {
            Some(value) if plain => Ok(Self(value)),
            _ => Err(INVALID_RATIO_ERROR),
        }
    }
}

impl fmt::Display for Hex128 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl FromStr for Hex128 {
    type Err = InvalidScalar;

    fn from_str(text: &str) -> Result<Self, InvalidScalar> {
        const INVALID_HEX_ERROR: InvalidScalar = InvalidScalar("32 hex digits");
        if text.len() != 32 || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(INVALID_HEX_ERROR);
        }
        u128::from_str_radix(text, 16)
            .map(Self)
            .map_err(|_| INVALID_HEX_ERROR)
    }
}

/// The size of a `ScalarText`'s buffer. The longest scalar is an IPv6 CIDR, with 43 bytes.
const SCALAR_TEXT_BYTES_MAX: usize = 48;

/// A scalar formatted on the stack. A response has many CIDRs and timestamps, and writing their digits directly is several times
/// faster than `format!`.
#[derive(Debug, Clone, Copy)]
pub struct ScalarText {
    bytes: [u8; SCALAR_TEXT_BYTES_MAX],
    length: usize,
}

impl Default for ScalarText {
    fn default() -> Self {
        Self {
            bytes: [0; SCALAR_TEXT_BYTES_MAX],
            length: 0,
        }
    }
}

impl ScalarText {
    /// Returns the formatted text.
    pub fn as_str(&self) -> &str {
        let text = self.bytes.get(..self.length).unwrap_or_default();
        std::str::from_utf8(text).expect("only whole strings and ASCII were pushed")
    }

    fn from_bytes(text: &[u8]) -> Self {
        let mut bytes = [0; SCALAR_TEXT_BYTES_MAX];
        bytes[..text.len()].copy_from_slice(text);
        Self {
            bytes,
            length: text.len(),
        }
    }

    /// Formats `ADDRESS/LENGTH`. Unlike in a `Cidr`, the address may have host bits set.
    pub(crate) fn from_address_and_length(address: Address, length: u8) -> Self {
        let mut text = Self::default();
        match address {
            Address::V4(address) => {
                let [first, rest @ ..] = address.octets();
                text.push_number(first);
                for octet in rest {
                    text.push(b'.');
                    text.push_number(octet);
                }
            }
            Address::V6(address) => {
                write!(text, "{address}").expect("an address fits the buffer");
            }
        }
        text.push(b'/');
        text.push_number(length);
        text
    }

    /// Adds an ASCII character.
    fn push(&mut self, byte: u8) {
        self.bytes[self.length] = byte;
        self.length += 1;
    }

    /// Adds a number without leading zeros.
    fn push_number(&mut self, number: u8) {
        if number >= 100 {
            self.push(b'0' + number / 100);
        }
        if number >= 10 {
            self.push(b'0' + number / 10 % 10);
        }
        self.push(b'0' + number % 10);
    }
}

impl fmt::Write for ScalarText {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let end = self.length + text.len();
        let room = self.bytes.get_mut(self.length..end).ok_or(fmt::Error)?;
        room.copy_from_slice(text.as_bytes());
        self.length = end;
        Ok(())
    }
}

macro_rules! text_by_display {
    ($($type:ident)*) => {$(
        impl $type {
            fn text(self) -> ScalarText {
                let mut text = ScalarText::default();
                write!(text, "{self}").expect("the longest text fits the buffer");
                text
            }
        }
    )*};
}

text_by_display! { Decimal Ratio Hex128 }

macro_rules! as_string {
    ($($type:ident $format:literal $doc:literal $example:literal;)*) => {$(
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                // Serialize as one string, so that it is scanned for escapes only once.
                serializer.serialize_str(self.text().as_str())
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = String::deserialize(deserializer)?;
                text.parse().map_err(D::Error::custom)
            }
        }

        impl PartialSchema for $type {
            fn schema() -> RefOr<Schema> {
                string_schema($format, $doc, $example).into()
            }
        }

        impl ToSchema for $type {}
    )*};
}

as_string! {
    Cidr "cidr" "A block in canonical form; an address is a /32 or /128 block." "10.0.1.0/24";
    Time "date-time" "An RFC 3339 timestamp in UTC, with milliseconds." "2026-03-01T12:00:00.000Z";
    Decimal "decimal" "A whole number from 0 to 2^128 as a decimal string." "4096";
    Ratio "ratio" "A ratio rounded down to 4 digits, as a decimal string." "0.2500";
    Hex128 "hex" "128 bits as 32 hex digits." "9f86d081884c7d659a2feaa0c55ad015";
}

fn string_schema(format: &str, doc: &str, example: &str) -> Object {
    ObjectBuilder::new()
        .schema_type(SchemaType::Type(Type::String))
        .format(Some(utoipa::openapi::SchemaFormat::Custom(
            format.to_owned(),
        )))
        .description(Some(doc))
        .examples([serde_json::Value::from(example)])
        .build()
}

/// Caps a number at 2^53−1, the largest that every JSON parser represents exactly (RFC 8259 §6).
pub(crate) fn clamp_to_json_safe_integer(figure: u128) -> u64 {
    u64::try_from(figure)
        .unwrap_or(u64::MAX)
        .min(JSON_SAFE_INTEGER_MAX)
}

#[cfg(test)]
mod tests {
    use ipam_types::prefix::Family;

    use super::*;

    fn parse_and_format<T: FromStr + fmt::Display>(text: &str) -> String {
        match text.parse::<T>() {
            Ok(value) => value.to_string(),
            Err(_) => "refused".to_owned(),
        }
    }

    #[test]
    fn scalars_round_trip() {
        for text in [
            "1970-01-01T00:00:00.000Z",
            "2026-03-01T12:00:00.007Z",
            "9999-12-30T22:00:00.000Z",
        ] {
            assert_eq!(parse_and_format::<Time>(text), text);
        }
        for text in [
            "0",
            "4096",
            "340282366920938463463374607431768211455",
            "340282366920938463463374607431768211456",
        ] {
            assert_eq!(parse_and_format::<Decimal>(text), text);
        }
        for text in ["0.0000", "0.0001", "0.2500", "1.0000"] {
            assert_eq!(parse_and_format::<Ratio>(text), text);
        }
        for text in ["10.0.0.0/8", "2001:db8::1/128", "::/0"] {
            assert_eq!(parse_and_format::<Cidr>(text), text);
        }
        assert_eq!(
            parse_and_format::<Hex128>(&Hex128(7).to_string()),
            "00000000000000000000000000000007"
        );
    }

    #[test]
    fn time_is_parsed_from_common_formats() {
        for text in [
            "2026-03-01T12:00:00Z",
            "2026-03-01 12:00:00Z",
            "2026-03-01t12:00:00.000000z",
            "2026-03-01T12:00Z",
            "2026-03-01T13:00:00+01:00",
            "2026-03-01T13:00+01",
            "20260301T120000Z",
        ] {
            let read = text.parse::<Time>().map(|time| time.to_string());
            assert_eq!(read.as_deref(), Ok("2026-03-01T12:00:00.000Z"), "{text}");
        }
        for text in [
            "",
            "2026-03-01",
            "2026-03-01T12:00:00",
            "1969-12-31T23:59:59Z",
        ] {
            assert!(text.parse::<Time>().is_err(), "{text}");
        }
    }

    #[test]
    fn scalar_formatting_matches_the_standard_formatters() {
        for ms in (0..TIME_MS_MAX).step_by(86_399_999_983) {
            assert_eq!(Time(ms).to_string().parse(), Ok(Time(ms)));
        }
        for address in [
            "0.0.0.0",
            "10.9.99.100",
            "255.255.255.255",
            "::",
            "2001:db8::7",
            "::ffff:1.2.3.4",
        ] {
            let address: Address = address.parse().unwrap();
            for length in 0..=Family::of(address).bits() {
                let prefix = Prefix::around(address, length).unwrap();
                assert_eq!(Cidr(prefix).to_string(), prefix.to_string());
            }
        }
        let longest: Prefix = "1111:2222:3333:4444:5555:6666:7777:8888/128"
            .parse()
            .unwrap();
        assert_eq!(Cidr(longest).to_string(), longest.to_string());
        assert_eq!(Decimal(Count::MAX).text().as_str(), Count::MAX.to_string());
    }

    #[test]
    fn non_canonical_scalar_is_rejected() {
        for text in ["", "yesterday", "1969-12-31T23:59:59.999Z"] {
            assert_eq!(parse_and_format::<Time>(text), "refused", "{text}");
        }
        for text in [
            "",
            "-1",
            "+1",
            "1e3",
            "340282366920938463463374607431768211457",
        ] {
            assert_eq!(parse_and_format::<Decimal>(text), "refused", "{text}");
        }
        for text in ["1", "0.25", "0.25000", "-0.2500", "0.+250"] {
            assert_eq!(parse_and_format::<Ratio>(text), "refused", "{text}");
        }
        assert_eq!(parse_and_format::<Cidr>("10.0.0.1/8"), "refused");
        assert_eq!(parse_and_format::<Hex128>("7"), "refused");
    }

    #[test]
    fn time_after_year_9999_is_clamped() {
        assert_eq!(Time(u64::MAX).to_string(), "9999-12-30T22:00:00.000Z");
    }
}
