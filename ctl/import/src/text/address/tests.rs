//! Tests the parsing of cells.

use super::*;

fn format_address_items(items: &[AddressItem]) -> String {
    let shown = items.iter().map(|item| match item {
        AddressItem::Network(block) => format!("network {block}"),
        AddressItem::Host(_, Some(subnet)) | AddressItem::Range(_, Some(subnet)) => {
            format!("{} in {subnet}", item.span())
        }
        _ => item.span().to_string(),
    });
    shown.collect::<Vec<_>>().join(", ")
}

#[test]
fn cell_parses_as_network_address_or_range() {
    for (text, mask, expected) in [
        ("10.0.0.0/24", "", "network 10.0.0.0/24"),
        ("•\n  \n10.0.0.0 /24", "", "network 10.0.0.0/24"),
        ("10.0.0.0", "255.255.255.0", "network 10.0.0.0/24"),
        ("10.0.0.0 255.255.255.0", "", "network 10.0.0.0/24"),
        ("10.0.0.9/24", "", "10.0.0.9 in 10.0.0.0/24"),
        ("10.0.0.9", "24.0", "10.0.0.9 in 10.0.0.0/24"),
        ("010.000.000.010", "", "10.0.0.10"),
        ("10.0.0.80 – 10.0.0.95", "24", "10.0.0.80/28 in 10.0.0.0/24"),
        (
            "10.0.0.8/24 - 10.0.0.15/24",
            "",
            "10.0.0.8/29 in 10.0.0.0/24",
        ),
        ("10.0.0.80-95", "", "10.0.0.80/28"),
        ("10.0.0.80 - .95", "", "10.0.0.80/28"),
        ("10.0.0.80..10.0.0.95", "", "10.0.0.80/28"),
        ("10.0.0.7 to 10.0.0.10", "", "10.0.0.7-10.0.0.10"),
        ("0.0.0.0-255.255.255.255", "", "0.0.0.0/0"),
        ("fd00::-fd00::ffff", "", "fd00::/112"),
        ("10.0.0.9, fd00::9", "24", "10.0.0.9, fd00::9"),
        ("10.0.0.9\n10.0.0.7", "", "10.0.0.9, 10.0.0.7"),
        ("eth0: 10.0.0.9 eth1: 10.0.0.7", "", "10.0.0.9, 10.0.0.7"),
        ("10.0.0.9 (port 7)", "", "10.0.0.9"),
        ("10.0.0.[10-15]", "", "10.0.0.10-10.0.0.15"),
        ("10.0.0.{10..15}", "", "10.0.0.10-10.0.0.15"),
        ("10.0.0. 9", "", "10.0.0.9"),
        ("10.0.0.50/51", "", "10.0.0.50, 10.0.0.51"),
        ("10.0.0.2/3/4", "", "10.0.0.2, 10.0.0.3, 10.0.0.4"),
        ("Folder A [folder]", "", ""),
        ("12 IPs available", "", ""),
    ] {
        assert_eq!(
            format_address_items(&parse_address_cell(text, mask).unwrap()),
            expected,
            "{text}"
        );
    }
}

#[test]
fn ambiguous_or_malformed_address_cell_is_an_error() {
    for (text, expected) in [
        ("10.0.0.9-10.0.0.7", "ends before it begins"),
        ("10.0.0.9-fd00::1", "both families"),
        ("10.0.0.9/77", "/77 is not a valid prefix length"),
        ("10.0.0.9-printer", "is not an address"),
        ("10.0.0.9, 10, 11", "is not an address"),
        ("10.0.0.9-1.20", "is not an address"),
        ("10.0.0.9 hasta 10.0.0.20", "is not an address"),
        ("10.0.0.[1,2]", "is not an address"),
        ("10.0.0.50/51/60", "is not an address"),
        ("fd00::a-f", "is not an address"),
        ("10.0.0.300", "is not an address"),
        ("10100100100", "is not an address"),
        ("1,01E+10", "is not an address"),
    ] {
        let error = parse_address_cell(text, "").unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn scan_finds_addresses_in_prose_but_not_times_or_macs() {
    for (text, expected) in [
        ("Café: iLO at https://10.0.0.5:8443/.", "10.0.0.5"),
        ("was fd00::5, now [fd00::6]:22.", "fd00::5, fd00::6"),
        ("DHCP 10.0.0.100-199 für Gäste", "10.0.0.100-10.0.0.199"),
        ("1.3.6.1.4.1 at 10:30:00 :: std::vec", ""),
        ("00:16:3e:00:00:50 20:00:00:25:b5:00:00:0f", ""),
    ] {
        assert_eq!(
            format_address_items(&scan_for_addresses(text).items),
            expected,
            "{text}"
        );
    }
}
