//! Domain names as text: in lower case, without a trailing dot.

use std::iter::successors;
use std::net::{Ipv4Addr, Ipv6Addr};

use api::host_labels::parse_dns_name;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Prefix};

/// Parses a domain whose labels must be valid in a host name. Unlike a host's name, the domain may have a single label.
pub fn parse_domain(text: &str) -> Result<String, String> {
    const DUMMY_PARENT_DOMAIN: &str = ".x";
    let domain = text.strip_suffix('.').unwrap_or(text);
    let mut name = parse_dns_name(&format!("{domain}{DUMMY_PARENT_DOMAIN}"))?;
    name.truncate(name.len() - DUMMY_PARENT_DOMAIN.len());
    Ok(name)
}

/// The name of a zone, which may have labels such as `_msdcs` or `64/26`. A CIDR stands for its reverse zone.
pub fn parse_zone_name(text: &str) -> Result<String, String> {
    let first = text.split_once('/').map(|(first, _)| first);
    if first.is_some_and(|it| it.parse::<Address>().is_ok()) {
        let block = text.parse::<Prefix>().map_err(|error| error.to_string())?;
        let misaligned = "a reverse zone needs a multiple of 8 bits in IPv4, or of 4 in IPv6";
        return reverse_zone(block).ok_or_else(|| misaligned.to_owned());
    }
    parse_domain(&text.replace(['_', '/'], "x"))?;
    Ok(text.trim_end_matches('.').to_ascii_lowercase())
}

/// The name itself, and then each domain that contains it.
pub fn name_and_parent_domains(name: &str) -> impl Iterator<Item = &str> {
    successors(Some(name), |name| Some(name.split_once('.')?.1))
}

/// The name of an address's PTR record (RFC 1035 §3.5, RFC 3596 §2.5).
pub fn reverse_name(address: Address) -> String {
    match address {
        Address::V4(address) => {
            let [first, second, third, fourth] = address.octets();
            format!("{fourth}.{third}.{second}.{first}.in-addr.arpa")
        }
        Address::V6(address) => {
            let digits = format!("{:032x}", address.to_bits());
            let labels = digits.chars().rev().flat_map(|digit| [digit, '.']);
            labels.chain("ip6.arpa".chars()).collect()
        }
    }
}

/// The name of the reverse zone that covers exactly this block. `None` unless the prefix length is a multiple of 8 in
/// IPv4, or of 4 in IPv6.
fn reverse_zone(block: Prefix) -> Option<String> {
    let label_bits = if block.first().is_ipv4() { 8 } else { 4 };
    let host_bits = block.family().bits() - block.length();
    let name = reverse_name(block.first());
    let zone = name_and_parent_domains(&name).nth(usize::from(host_bits / label_bits))?;
    let ends_at_label = host_bits.is_multiple_of(label_bits);
    ends_at_label.then(|| zone.to_owned())
}

/// Whether the name lies in `in-addr.arpa` or `ip6.arpa`.
pub fn is_reverse_dns_name(name: &str) -> bool {
    name.strip_suffix("arpa").is_some()
        && name_and_parent_domains(name).any(|domain| matches!(domain, "in-addr.arpa" | "ip6.arpa"))
}

/// The address whose PTR record has this name, which may lie in a classless zone.
pub fn address_of_reverse_name(name: &str) -> Option<Address> {
    if let Some(labels) = name.strip_suffix(".ip6.arpa") {
        let digits: String = labels.rsplit('.').collect();
        let number = u128::from_str_radix(&digits, 16).ok()?;
        let address = Ipv6Addr::from_bits(number).into();
        return (reverse_name(address) == name).then_some(address);
    }
    let mut labels: Vec<&str> = name.strip_suffix(".in-addr.arpa")?.rsplit('.').collect();
    if labels.len() == 5 {
        labels.remove(3);
    }
    labels.join(".").parse().ok()
}

/// The addresses of a classless reverse zone (RFC 2317). Its first label is `FIRST-LAST`, `FIRST/LENGTH` or `FIRST-LENGTH`.
pub fn classless_zone_range(zone: &str) -> Option<Range> {
    let (label, parent) = zone.split_once('.')?;
    let (first, second) = label.split_once(['-', '/'])?;
    let Address::V4(first) = address_of_reverse_name(&format!("{first}.{parent}"))? else {
        return None;
    };
    let second: u8 = second.parse().ok()?;
    let last = Ipv4Addr::from_bits(first.to_bits() & !0xff | u32::from(second));
    let range = (label.contains('-') && first <= last).then(|| Range {
        first: first.into(),
        last: last.into(),
    });
    let block = |length| Prefix::new(first.into(), length).ok().map(Range::from);
    // `FIRST-LAST` and `FIRST-LENGTH` look alike, so prefer the range if it is an aligned block. `0-31` is thus the
    // range 0 to 31, but `0-25` means `0/25`.
    let aligned = range.filter(|_| (24..=32).any(|length| block(length) == range));
    aligned.or(block(second).filter(|_| second > 24)).or(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classless_zone_is_recognized_in_each_notation() {
        for (label, addresses) in [
            ("64-127", "10.20.0.64/26"),
            ("64/26", "10.20.0.64/26"),
            ("64-26", "10.20.0.64/26"),
            ("0-25", "10.20.0.0/25"),
            ("0-31", "10.20.0.0/27"),
            ("10-20", "10.20.0.10-10.20.0.20"),
        ] {
            let zone = parse_zone_name(&format!("{label}.0.20.10.IN-ADDR.ARPA.")).unwrap();
            assert_eq!(classless_zone_range(&zone).unwrap().to_string(), addresses);
        }
        assert_eq!(classless_zone_range("a-b.0.20.10.in-addr.arpa"), None);
    }
}
