//! Domain names as text: in lower case, without a trailing dot.

use std::iter::successors;

use allocator::prefix::{Address, Prefix};
use api::host_labels::parse_dns_name;

/// A domain that consists of host labels. Unlike a host's name, it may have a single label.
pub(crate) fn parse_domain(text: &str) -> Result<String, String> {
    const DUMMY_PARENT_DOMAIN: &str = ".x";
    let domain = text.strip_suffix('.').unwrap_or(text);
    let mut name = parse_dns_name(&format!("{domain}{DUMMY_PARENT_DOMAIN}"))?;
    name.truncate(name.len() - DUMMY_PARENT_DOMAIN.len());
    Ok(name)
}

/// The name itself, and then each domain that contains it.
pub(crate) fn name_and_parent_domains(name: &str) -> impl Iterator<Item = &str> {
    successors(Some(name), |name| Some(name.split_once('.')?.1))
}

/// The name of an address's PTR record (RFC 1035 §3.5, RFC 3596 §2.5).
pub(crate) fn reverse_name(address: Address) -> String {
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

/// The reverse zone of exactly this block, if the block ends at a label.
pub(crate) fn reverse_zone(block: Prefix) -> Option<String> {
    let label_bits = if block.first().is_ipv4() { 8 } else { 4 };
    let host_bits = block.family().bits() - block.length();
    let name = reverse_name(block.first());
    let zone = name_and_parent_domains(&name).nth(usize::from(host_bits / label_bits))?;
    let ends_at_label = host_bits.is_multiple_of(label_bits);
    ends_at_label.then(|| zone.to_owned())
}

/// Whether the name lies in one of the two reverse trees.
pub(crate) fn is_reverse_dns_name(name: &str) -> bool {
    name.strip_suffix("arpa").is_some()
        && name_and_parent_domains(name).any(|domain| matches!(domain, "in-addr.arpa" | "ip6.arpa"))
}
