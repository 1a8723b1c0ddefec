//! Decodes an `OptionValue` of `DHCPv4`.

use ctl_servers::dhcp_option::{OptionCode, OptionValue};

use super::element::Element;

/// Microsoft's earlier number for classless routes.
const MICROSOFT_ROUTES_OPTION: u8 = 249;
/// Maximum number of labels and compression pointers that `decode_name` reads for one DNS name. The limit ends the
/// decoding if the pointers form a loop.
const LABELS_MAX: usize = 128;

/// Returns the pool setting that a DHCP option corresponds to. Returns `None` if there is none, or if the option
/// belongs to a vendor class, which has its own numbering.
pub(super) fn option_code(option: &Element) -> Option<OptionCode> {
    let number: u8 = option.parse("OptionId").ok()?;
    let code = OptionCode::ALL.into_iter().find(|it| *it as u8 == number);
    code.filter(|_| option.field("VendorClass").is_empty())
}

/// Decodes a DHCP option into a pool setting and its value. It also decodes Microsoft's option for routes, because the
/// scanner cannot see the next hops in its bytes.
pub(super) fn decode_option(option: &Element) -> Option<(OptionCode, OptionValue)> {
    let has_routes = option.parse("OptionId") == Ok(MICROSOFT_ROUTES_OPTION);
    let code = option_code(option).or(has_routes.then_some(OptionCode::Routes))?;
    let values: Vec<&str> = option.named("Value").map(|it| it.text.as_str()).collect();
    let value = match code {
        OptionCode::Routes => code.parse_bytes(&parse_bytes(&values)?),
        // Accept a search list only as encoded bytes. Windows sends a text value unencoded, which a client cannot read
        // as a search list.
        OptionCode::Search => code.parse_list(&decode_search_list(&parse_bytes(&values)?)?),
        _ => code.parse_list(&values.join(",")),
    };
    Some((code, value?))
}

/// Converts an option's values to bytes. Each value is a decimal byte, or hexadecimal bytes after `0x`.
fn parse_bytes(values: &[&str]) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    for value in values {
        if let Some(digits) = value.strip_prefix("0x") {
            for pair in digits.as_bytes().rchunks(2).rev() {
                bytes.push(u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok()?);
            }
        } else {
            bytes.push(value.parse().ok()?);
        }
    }
    Some(bytes)
}

/// Decodes a domain search list (RFC 3397) into names that are separated by commas.
fn decode_search_list(bytes: &[u8]) -> Option<String> {
    let (mut names, mut offset) = (Vec::new(), 0);
    while offset < bytes.len() {
        let (name, end) = decode_name(bytes, offset)?;
        names.push(name);
        offset = end;
    }
    Some(names.join(","))
}

/// Decodes the DNS name at `offset`, which may end in a compression pointer (RFC 1035, section 4.1.4). Returns the name
/// and the offset after it.
fn decode_name(bytes: &[u8], mut offset: usize) -> Option<(String, usize)> {
    let (mut labels, mut end) = (Vec::new(), None);
    for _ in 0..LABELS_MAX {
        match bytes.get(offset..)? {
            [] => return None,
            [0, ..] => return Some((labels.join("."), end.unwrap_or(offset + 1))),
            [high @ 0xc0..=0xff, low, ..] => {
                end.get_or_insert(offset + 2);
                offset = u16::from_be_bytes([high & 0x3f, *low]).into();
            }
            [length, rest @ ..] => {
                labels.push(str::from_utf8(rest.get(..usize::from(*length))?).ok()?);
                offset += usize::from(*length) + 1;
            }
        }
    }
    None
}
