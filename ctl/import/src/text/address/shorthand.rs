//! Completes addresses of which a cell has only the last octet, such as `.81` or `100-199`.

use std::borrow::Cow;

use ipam_types::prefix::{Address, Prefix};

use super::{parse_u8_at, scan_for_addresses};

/// Completes a cell that is only a last octet (`1`, `.1` or `100-199`) from `network`. The text stays unchanged unless
/// the network is IPv4 and a /24 or smaller.
pub(crate) fn complete_partial_address(text: &str, network: Option<Prefix>) -> Cow<'_, str> {
    let is_short = is_last_octet_shorthand(text) || text.parse::<u8>().is_ok_and(|octet| octet > 0);
    match network
        .filter(|network| network.length() >= 24 && is_short)
        .map(Prefix::first)
    {
        Some(Address::V4(first)) => {
            let [a, b, c, _] = first.octets();
            format!("{a}.{b}.{c}.{}", text.trim_start_matches('.')).into()
        }
        _ => text.into(),
    }
}

/// Writes out each `.81` in a sentence, and the range in `DHCP 100-200`, as addresses in the /24 of `near`.
pub(crate) fn expand_octet_shorthand(text: &str, near: Option<Address>) -> Cow<'_, str> {
    let Some(Address::V4(near)) = near else {
        return text.into();
    };
    let [a, b, c, _] = near.octets();
    let mut whole = Cow::Borrowed(text);
    for (at, _) in text.rmatch_indices('.') {
        let is_alone = matches!(
            text.as_bytes()[..at],
            [] | [.., b' ' | b'(' | b',' | b'\n' | b'/']
        );
        let end = parse_u8_at(text, at + 1).map(|(_, end)| end);
        if is_alone && end.is_some_and(|end| !text[end..].starts_with(char::is_alphanumeric)) {
            whole.to_mut().insert_str(at, &format!("{a}.{b}.{c}"));
        }
    }
    if text.contains('-') && text.to_ascii_lowercase().contains("dhcp") {
        let complete = |word: &str| {
            if is_last_octet_shorthand(word.trim_end_matches([',', ';', '.'])) {
                format!("{a}.{b}.{c}.{word}")
            } else {
                word.to_owned()
            }
        };
        let words: Vec<String> = whole.split(' ').map(complete).collect();
        return words.join(" ").into();
    }
    whole
}

/// Completes the last octets in a list such as `10.0.0.2 / .3` from the list's first address.
pub(crate) fn expand_listed_octets(text: &str) -> Cow<'_, str> {
    let is_list = ["/.", "/ .", ",.", ", ."]
        .iter()
        .any(|it| text.contains(it));
    let first = is_list.then(|| scan_for_addresses(text).items.first().copied());
    expand_octet_shorthand(text, first.flatten().map(|it| it.span().first))
}

/// Whether a text is only the last octet of an address (`.81`) or of a range (`100-199`). A bare number such as `81`
/// does not count.
pub(crate) fn is_last_octet_shorthand(text: &str) -> bool {
    let is_octet = |end: &str| end.trim().trim_start_matches('.').parse::<u8>().is_ok();
    match text.split_once(['-', '–']) {
        Some((first, last)) => is_octet(first) && is_octet(last),
        None => text.starts_with('.') && is_octet(text),
    }
}
