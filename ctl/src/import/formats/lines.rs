//! Parses hosts files (`hosts(5)`) and dnsmasq lease files (dnsmasq's `src/lease.c`), which have one record per line.

use std::io::{self, BufRead};
use std::sync::Arc;

use allocator::prefix::Address;

use super::{LEASES, each_line, first_lines, wrong};
use crate::import::grid::{Grid, Origin, within_limit};
use crate::import::headings::meaning;

/// Lines of a dnsmasq file that are not leases.
const NO_LEASES: [&str; 3] = ["duid", "vendorclass", "agent-info"];

pub(super) fn begins_hosts(head: &str) -> bool {
    let is_host = |line: &str| {
        let first = line.split([' ', '\t', '%']).next().unwrap_or_default();
        first.parse::<Address>().is_ok() && !line.contains([',', ';', '|', '/', '"'])
    };
    // A table with tabs may have its headings in a comment.
    let first = head.trim_start().lines().next().unwrap_or_default();
    let is_table = first.split('\t').filter_map(meaning).count() > 1
        && first_lines(head).all(|line| line.contains('\t'));
    let (hosts, others): (Vec<&str>, Vec<&str>) = first_lines(head).partition(|one| is_host(one));
    first_lines(head).next().is_some_and(is_host) && hosts.len() > others.len() && !is_table
}

pub(super) fn read_hosts(file: &Arc<str>, source: &mut dyn BufRead) -> io::Result<Vec<Grid>> {
    let headings = ["address", "hostname", "aliases", "comment"];
    let mut grid = Grid::new(file, Origin::Records, &headings);
    each_line(source, |line, text| {
        let (text, comment) = text.split_once('#').unwrap_or((text, ""));
        let mut words = text.split_whitespace();
        if let Some(address) = words.next() {
            let name = words.next().unwrap_or_default();
            let aliases = words.collect::<Vec<_>>().join(" ");
            grid.push(line, &[address, name, &aliases, comment.trim()]);
        }
        within_limit(grid.len())
    })?;
    Ok(vec![grid])
}

pub(super) fn begins_dnsmasq(head: &str) -> bool {
    let first = first_lines(head).next().unwrap_or_default();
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

pub(super) fn read_dnsmasq(file: &Arc<str>, source: &mut dyn BufRead) -> io::Result<Vec<Grid>> {
    let mut grid = Grid::new(file, Origin::Records, &LEASES);
    each_line(source, |line, text| {
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            [] => {}
            [first, ..] if NO_LEASES.contains(&first) || first.starts_with('#') => {}
            [expiry, holder, address, name, ..] if expiry.parse::<u64>().is_ok() => {
                // An IPv6 lease has its IAID in place of the hardware address. A lease that never ends has 0.
                let mac = if address.contains(':') { "" } else { holder };
                let name = if name == "*" { "" } else { name };
                let expiry = if expiry == "0" { "" } else { expiry };
                grid.push(line, &[address, name, mac, "", expiry]);
            }
            _ => return Err(wrong(line, "is not a lease of dnsmasq")),
        }
        within_limit(grid.len())
    })?;
    Ok(vec![grid])
}
