//! Parses hosts files (`hosts(5)`) and dnsmasq lease files (dnsmasq's `src/lease.c`), which have one record per line.

use std::io::{self, BufRead};
use std::sync::Arc;

use ipam_types::prefix::Address;

use super::{LEASE_HEADINGS, for_each_line, invalid_line_error, non_comment_lines};
use crate::grid::{ImportTable, TableSource, check_row_limit};
use crate::mapping::vocabulary::known_heading_meaning;
use crate::text::address::is_mac;

/// The first words of the lines in a dnsmasq lease file that are not leases.
const NON_LEASE_LINE_KEYWORDS: [&str; 3] = ["duid", "vendorclass", "agent-info"];

pub(super) fn looks_like_hosts_file(head: &str) -> bool {
    let is_host = |line: &str| {
        let first = line.split([' ', '\t', '%']).next().unwrap_or_default();
        // Rule out the output of `ip neigh`, whose lines also begin with an address.
        first.parse::<Address>().is_ok()
            && !line.contains(" dev ")
            && !line.split_whitespace().any(is_mac)
            && !line.contains([',', ';', '|', '/', '"'])
    };
    // Rule out a tab-separated table, which looks like a hosts file if its headings are in a comment.
    let first = head.trim_start().lines().next().unwrap_or_default();
    let is_table = first.split('\t').filter_map(known_heading_meaning).count() > 1
        && non_comment_lines(head).all(|line| line.contains('\t'));
    let (hosts, others): (Vec<&str>, Vec<&str>) =
        non_comment_lines(head).partition(|one| is_host(one));
    non_comment_lines(head).next().is_some_and(is_host) && hosts.len() > others.len() && !is_table
}

pub(super) fn read_hosts_file(
    file: &Arc<str>,
    source: &mut dyn BufRead,
) -> io::Result<Vec<ImportTable>> {
    let headings = ["address", "hostname", "aliases", "comment"];
    let mut grid = ImportTable::new(file, TableSource::HostsOrLeases, &headings);
    for_each_line(source, |line, text| {
        let (text, comment) = text.split_once('#').unwrap_or((text, ""));
        let mut words = text.split_whitespace();
        if let Some(address) = words.next() {
            let name = words.next().unwrap_or_default();
            let aliases = words.collect::<Vec<_>>().join(" ");
            grid.push(line, &[address, name, &aliases, comment.trim()]);
        }
        check_row_limit(grid.len())
    })?;
    Ok(vec![grid])
}

pub(super) fn looks_like_dnsmasq_leases(head: &str) -> bool {
    let first = non_comment_lines(head).next().unwrap_or_default();
    match first.split_whitespace().collect::<Vec<_>>()[..] {
        ["duid", id] => id.contains(':'),
        [expiry, holder, address, _, _] => {
            expiry.parse::<u64>().is_ok()
                && holder.contains(|one: char| one.is_ascii_digit())
                && address.parse::<Address>().is_ok()
        }
        _ => false,
    }
}

pub(super) fn read_dnsmasq_leases(
    file: &Arc<str>,
    source: &mut dyn BufRead,
) -> io::Result<Vec<ImportTable>> {
    let mut grid = ImportTable::new(file, TableSource::HostsOrLeases, &LEASE_HEADINGS);
    for_each_line(source, |line, text| {
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            [] => {}
            [first, ..] if NON_LEASE_LINE_KEYWORDS.contains(&first) || first.starts_with('#') => {}
            [expiry, holder, address, name, ..] if expiry.parse::<u64>().is_ok() => {
                // Blank the fields that have no value: an IPv6 lease has its IAID in place of the MAC address, `*`
                // means no name, and an expiry of 0 means never.
                let mac = if address.contains(':') { "" } else { holder };
                let name = if name == "*" { "" } else { name };
                let expiry = if expiry == "0" { "" } else { expiry };
                grid.push(line, &[address, name, mac, "", expiry]);
            }
            _ => return Err(invalid_line_error(line, "is not a lease of dnsmasq")),
        }
        check_row_limit(grid.len())
    })?;
    Ok(vec![grid])
}
