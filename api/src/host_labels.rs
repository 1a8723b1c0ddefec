//! The well-known labels of a host: its DNS name and its MAC address.
//!
//! The API accepts any value for them, as it does for every label. Clients check a value with this module before they store or
//! publish it. The web console (`node/ui/lib/host.js`) and the Ansible collection (`module_utils/host.py`) repeat the rules, and are
//! tested with the same cases: `api/tests/host_labels.json`.

/// The label that holds a host's fully qualified name.
pub const DNS_NAME_LABEL: &str = "dns-name";
/// The label that holds a host's MAC address.
pub const MAC_LABEL: &str = "mac";

/// Maximum length of a DNS name as text without its trailing dot (RFC 1035 §2.3.4).
const DNS_NAME_BYTES_MAX: usize = 253;
const DNS_LABEL_BYTES_MAX: usize = 63;
const MAC_DIGITS: usize = 12;

/// A fully qualified host name (RFC 1123 §2.1) in its stored notation: in lower case, without a trailing dot.
///
/// # Errors
/// The rule that the text breaks. The message never repeats the text.
pub fn parse_dns_name(text: &str) -> Result<String, String> {
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.');
    let is_part = |part: &str| {
        (1..=DNS_LABEL_BYTES_MAX).contains(&part.len())
            && !part.starts_with('-')
            && !part.ends_with('-')
    };
    let problem = match name.rsplit_once('.') {
        _ if !name.bytes().all(is_allowed) => "use only ASCII letters, digits, hyphens and dots",
        None => "add the domain, as in web.example.org",
        _ if name.len() > DNS_NAME_BYTES_MAX => "use at most 253 characters",
        _ if !name.split('.').all(is_part) => {
            "each part between dots needs 1 to 63 characters, and no hyphen at either end"
        }
        // Refuse a numeric last part, so that an IPv4 address does not pass as a DNS name.
        Some((_, last)) if last.bytes().all(|byte| byte.is_ascii_digit()) => {
            "the last part cannot be a number"
        }
        Some(_) => return Ok(name.to_ascii_lowercase()),
    };
    Err(format!("not a DNS name: {problem}"))
}

/// A MAC address in its stored notation, `aa:bb:cc:dd:ee:ff`.
///
/// The twelve digits may be in one, two, three or six groups, with colons, hyphens, dots or spaces between them. Between colons a
/// leading zero may be missing, as macOS prints it.
///
/// # Errors
/// The rule that the text breaks. The message never repeats the text.
pub fn parse_mac(text: &str) -> Result<String, String> {
    let separator = text.chars().find(|sign| ":-. ".contains(*sign));
    let groups: Vec<&str> = text.split(separator.unwrap_or(':')).collect();
    let width = MAC_DIGITS / groups.len();
    let width_min = if separator == Some(':') && groups.len() == 6 {
        1
    } else {
        width
    };
    let is_group = |group: &&str| {
        (width_min..=width).contains(&group.len())
            && group.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    if !matches!(groups.len(), 1 | 2 | 3 | 6) || !groups.iter().all(is_group) {
        return Err(
            "not a MAC address: use twelve hexadecimal digits, as in 02:00:5e:10:00:01".to_owned(),
        );
    }
    let padded = groups.iter().map(|group| format!("{group:0>width$}"));
    let digits = padded.collect::<Vec<_>>().concat().to_ascii_lowercase();
    // Refuse all zeros and all ones, which other systems write for an unknown MAC address.
    if matches!(digits.as_str(), "000000000000" | "ffffffffffff") {
        return Err("not a MAC address: no host has all zeros or all ones".to_owned());
    }
    Ok([0, 2, 4, 6, 8, 10].map(|at| &digits[at..at + 2]).join(":"))
}

/// Returns the valid MAC addresses in a label's value, each as `aa:bb:cc:dd:ee:ff`. The value may list several
/// addresses, in any notation.
pub fn macs_in_label(value: &str) -> Vec<String> {
    if let Ok(only) = parse_mac(value) {
        return vec![only];
    }
    let words = value.split([',', ';', ' ', '\n']);
    words.filter_map(|word| parse_mac(word).ok()).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// For each label: texts, and their stored notation or a part of the error.
    type LabelTestCases = BTreeMap<String, BTreeMap<String, BTreeMap<String, String>>>;

    #[test]
    fn dns_name_and_mac_labels_are_normalized_or_rejected_with_a_reason() {
        let cases: LabelTestCases =
            serde_json::from_str(include_str!("../tests/host_labels.json")).unwrap();
        for (label, parse) in [
            (DNS_NAME_LABEL, parse_dns_name as fn(&str) -> _),
            (MAC_LABEL, parse_mac),
        ] {
            for (text, stored) in &cases[label]["valid"] {
                assert_eq!(parse(text).as_ref(), Ok(stored), "{text:?}");
            }
            for (text, rule) in &cases[label]["invalid"] {
                assert!(parse(text).unwrap_err().contains(rule), "{text:?}");
            }
        }
    }

    #[test]
    fn a_label_may_list_several_macs() {
        assert_eq!(
            macs_in_label("02-00-00-00-00-0A, n/a; 0200.0000.000b"),
            ["02:00:00:00:00:0a", "02:00:00:00:00:0b"]
        );
        assert_eq!(macs_in_label("02 00 00 00 00 0A"), ["02:00:00:00:00:0a"]);
    }
}
