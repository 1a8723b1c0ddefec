//! Decodes an `OptionValue` of `DHCPv4`.

use ctl_servers::dhcp_option::{OptionCode, OptionValue};

use super::element::Element;

/// Microsoft's earlier number for classless routes.
const MICROSOFT_ROUTES_OPTION: u8 = 249;
/// More than a name can have, so only a loop of pointers reaches it.
const LABELS_MAX: usize = 128;

/// `None` if a pool has no such setting. A vendor class has its own numbers.
pub(super) fn option_code(option: &Element) -> Option<OptionCode> {
    let number: u8 = option.parse("OptionId").ok()?;
    let code = OptionCode::ALL.into_iter().find(|it| *it as u8 == number);
    code.filter(|_| option.field("VendorClass").is_empty())
}

/// Also decodes Microsoft's routes, whose next hops the scanner cannot see.
pub(super) fn decode_option(option: &Element) -> Option<(OptionCode, OptionValue)> {
    let has_routes = option.parse("OptionId") == Ok(MICROSOFT_ROUTES_OPTION);
    let code = option_code(option).or(has_routes.then_some(OptionCode::Routes))?;
    let values: Vec<&str> = option.named("Value").map(|it| it.text.as_str()).collect();
    let value = match code {
        OptionCode::Routes => code.parse_bytes(&parse_bytes(&values)?),
        // Windows sends text as it is, which is no search list to a client.
        OptionCode::Search => code.parse_list(&decode_search_list(&parse_bytes(&values)?)?),
        _ => code.parse_list(&values.join(",")),
    };
    Some((code, value?))
}

/// Each value is a decimal byte, or hexadecimal bytes after `0x`.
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

/// The names of RFC 3397, with commas between them.
fn decode_search_list(bytes: &[u8]) -> Option<String> {
    let (mut names, mut offset) = (Vec::new(), 0);
    while offset < bytes.len() {
        let (name, end) = decode_name(bytes, offset)?;
        names.push(name);
        offset = end;
    }
    Some(names.join(","))
}

/// A name that may end in a pointer (RFC 1035, section 4.1.4), and the offset after it.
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
