//! Adapters that convert lease files, hosts files and cloud JSON into tables for import. They do not decide which addresses are in
//! use.

pub(crate) mod dhcpd;
pub(crate) mod kea;
mod lines;
pub(crate) mod objects;

use std::io::{self, BufRead};
use std::sync::Arc;

use crate::grid::{ImportTable, invalid_line_error};

/// The headings of the table that a lease file is converted to. `expire` is in seconds since 1970, and marks the table
/// as a lease log.
const LEASE_HEADINGS: [&str; 5] = ["address", "hostname", "hwaddr", "state", "expire"];

/// A function that converts a file of one format into tables. It takes the file's name and content.
pub(crate) type FileFormatReader = fn(&Arc<str>, &mut dyn BufRead) -> io::Result<Vec<ImportTable>>;

/// Chooses the reader for a lease file or hosts file from the file's beginning. Returns `None` for any other text,
/// which is read as a table.
pub(crate) fn detect_file_format(head: &str) -> Option<FileFormatReader> {
    if dhcpd::looks_like_dhcpd_leases(head) {
        Some(dhcpd::read_dhcpd_leases)
    } else if lines::looks_like_dnsmasq_leases(head) {
        Some(lines::read_dnsmasq_leases)
    } else if lines::looks_like_hosts_file(head) {
        Some(lines::read_hosts_file)
    } else {
        None
    }
}

/// Calls `each` with the number and the text of every line. A line may end in LF, CRLF or CR.
fn for_each_line(
    source: &mut dyn BufRead,
    mut each: impl FnMut(u64, &str) -> io::Result<()>,
) -> io::Result<()> {
    let mut number = 0;
    for text in source.lines() {
        for line in text?.trim_end_matches('\r').split('\r') {
            number += 1;
            each(number, line)?;
        }
    }
    Ok(())
}

/// The first 20 non-blank lines of `head`, with `#` comments removed.
fn non_comment_lines(head: &str) -> impl Iterator<Item = &str> {
    let lines = head.split(['\n', '\r']);
    let lines = lines.map(|line| line.split('#').next().unwrap_or_default().trim());
    lines.filter(|line| !line.is_empty()).take(20)
}
