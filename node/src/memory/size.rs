//! Parses and formats byte sizes such as `1GiB`, `384Mi`, `2G`, or a plain number of bytes.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, de};

/// A number of bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ByteSize(pub u64);

/// The error for a text that is not a byte size, such as `512MiB`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a size; write a number of bytes, or a number with a unit such as 512MiB, 1.5Gi or 2GB"
)]
pub struct InvalidSize(String);

impl FromStr for ByteSize {
    type Err = InvalidSize;

    /// Parses a byte size. The units are those of Kubernetes, with or without `B`: `Mi` is 2^20 and `M` is 10^6.
    fn from_str(text: &str) -> Result<Self, InvalidSize> {
        parse_byte_size(text.trim())
            .map(Self)
            .ok_or_else(|| InvalidSize(text.to_owned()))
    }
}

fn parse_byte_size(text: &str) -> Option<u64> {
    let number = text.trim_end_matches(|it: char| it.is_ascii_alphabetic());
    let unit = text[number.len()..].to_ascii_lowercase();
    let unit: u128 = match unit.strip_suffix('b').unwrap_or(&unit) {
        "" => 1,
        "k" => 1_000,
        "m" => 1_000_000,
        "g" => 1_000_000_000,
        "t" => 1_000_000_000_000,
        "ki" => 1 << 10,
        "mi" => 1 << 20,
        "gi" => 1 << 30,
        "ti" => 1 << 40,
        _ => return None,
    };
    let number = number.trim_end();
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    u64::try_from(digits.checked_mul(unit)? / scale).ok()
}

impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tenths = (u128::from(self.0) * 10 + (1 << 19)) >> 20;
        match (tenths / 10, tenths % 10) {
            (0, _) => write!(f, "{} bytes", self.0),
            (whole, tenth) if tenth == 0 || whole >= 100 => write!(f, "{whole} MiB"),
            (whole, tenth) => write!(f, "{whole}.{tenth} MiB"),
        }
    }
}

impl<'de> Deserialize<'de> for ByteSize {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(
            untagged,
            expecting = "a number of bytes, or a size such as \"512MiB\""
        )]
        enum RawByteSize {
            Bytes(u64),
            Text(String),
        }
        match RawByteSize::deserialize(deserializer)? {
            RawByteSize::Bytes(bytes) => Ok(Self(bytes)),
            RawByteSize::Text(text) => text.parse().map_err(de::Error::custom),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_parsed_like_kubernetes_quantities() {
        for (text, bytes) in [
            ("1073741824", Some(1 << 30)),
            ("1Gi", Some(1 << 30)),
            ("384 MiB", Some(384 << 20)),
            ("1.5gib", Some(3 << 29)),
            ("500M", Some(500_000_000)),
            ("2GB", Some(2_000_000_000)),
            ("", None),
            ("MiB", None),
            ("-1Gi", None),
            ("80%", None),
            ("1.2.3Gi", None),
            ("1 Gigabyte", None),
            ("99999999999Ti", None),
        ] {
            assert_eq!(text.parse().ok(), bytes.map(ByteSize), "{text}");
        }
    }
}
