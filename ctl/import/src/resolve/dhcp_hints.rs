//! Warns if a sheet mentions DHCP for a network that gets no DHCP range, because ipamd could then allocate leased
//! addresses.
//!
//! People describe DHCP in countless ways. Every mention therefore counts, unless it is plainly negative.

use std::collections::HashSet;

use ipam_types::prefix::Prefix;

use super::entries::{AddressEntry, Entries};
use super::prose::prose_cells;
use super::row_addresses::AddressRole;
use super::table::RowCells;
use crate::facts::findings::Findings;
use crate::inventory::pools::ImportPoolIndex;
use crate::text::status_words::{STATIC_WORDS, says_only_dynamic};
use crate::text::words::{heading_has_any_word, word_list_contains};

const NEGATIVE_WORDS: &str =
    "no n none not without disabled off false nein kein keine ohne aus non sans sin 0 ✗ ✘ ❌";
const REMEDY: &str =
    "so ipamd may allocate leased addresses; set the range with 'ipamctl pool edit --dhcp-range'";

pub(super) fn missing_dhcp_range_messages(
    entries: &Entries,
    pools: &ImportPoolIndex,
) -> Vec<String> {
    let network_of = |entry: &AddressEntry| match entry.role {
        AddressRole::Network => Some((entry.space, entry.block())),
        _ => Some((entry.space, entries.pool_of(entry, pools)?.0)),
    };
    let ipv4 = entries.all.iter().filter(|it| it.span.first.is_ipv4());
    // Do not warn about a network whose range is claimed instead of becoming a DHCP range. ipamd cannot allocate that
    // range either, and it gets a remark of its own.
    let ranges = ipv4.clone().filter(|it| {
        matches!(it.role, AddressRole::Range | AddressRole::Reserved)
            && it.span.first != it.span.last
    });
    let with_range: HashSet<(u32, Prefix)> = ranges.filter_map(network_of).collect();
    let has_dhcp_range = |(space, block): (u32, Prefix)| {
        pools.overlaps_dhcp_range(&entries.tables.spaces[space as usize], block.into())
    };
    let (mut found, mut seen) = (Findings::new(), HashSet::new());
    let own = ipv4.filter(|it| {
        matches!(it.role, AddressRole::Network | AddressRole::Host)
            && entries.tables.table_of(it.row).is_hand_written()
    });
    for entry in own.clone() {
        let (cells, is_network) = (
            entries.tables.cells_of(entry.row),
            entry.role == AddressRole::Network,
        );
        let is_scope = is_network && is_scope_with_exclusions(&cells);
        if (is_scope || speaks_of_dhcp(&cells, is_network))
            && let Some(network) = network_of(entry)
            && (is_scope || !with_range.contains(&network))
            && !has_dhcp_range(network)
            && seen.insert(network)
        {
            found.add(
                Some(entries.tables.table_index(entry.row)),
                entries.tables.location(entry.row),
                || {
                    format!(
                        "{} seems to use DHCP, but gets no DHCP range, {REMEDY}",
                        network.1
                    )
                },
            );
        }
    }
    // Warn about a mention of DHCP outside the tables only if no network has a range, because nothing says which
    // network the sentence is about.
    if let Some((line, _)) = prose_cells(entries).find(|(_, cell)| affirms_dhcp(cell))
        && seen.is_empty()
        && with_range.is_empty()
        && !own.filter_map(network_of).any(has_dhcp_range)
    {
        found.add(None, line, || {
            format!("the text speaks of DHCP, but no network gets a DHCP range, {REMEDY}")
        });
    }
    found.into_messages()
}

/// Whether a row describes a DHCP server's pool as a network with exclusions. The server leases all other addresses.
fn is_scope_with_exclusions(cells: &RowCells<'_>) -> bool {
    let has_heading = |words| {
        let mut columns = cells.non_empty().map(|(at, _)| cells.column(at));
        columns.any(|it| heading_has_any_word(&it.heading, words))
    };
    has_heading("pool scope") && has_heading("exclu")
}

fn speaks_of_dhcp(cells: &RowCells<'_>, is_network: bool) -> bool {
    cells.non_empty().any(|(at, cell)| {
        let heading = &cells.column(at).heading;
        let is_headed = || says_only_dynamic(heading) || contains_dhcp(heading);
        affirms_dhcp(cell)
            || (is_network && (says_only_dynamic(cell) || (is_headed() && !starts_negative(cell))))
    })
}

fn contains_dhcp(text: &str) -> bool {
    text.as_bytes()
        .windows(4)
        .any(|it| it.eq_ignore_ascii_case(b"dhcp"))
}

/// Whether a text has the word DHCP, or `scope` before a number, without a negation beside it.
fn affirms_dhcp(text: &str) -> bool {
    if !contains_dhcp(text) && !text.contains("cope ") {
        return false;
    }
    let text = text.to_lowercase();
    let words: Vec<&str> = text
        .split(|it: char| !it.is_alphanumeric())
        .filter(|it| !it.is_empty())
        .collect();
    let word_at = |at: usize| words.get(at).copied().unwrap_or_default();
    (0..words.len()).any(|at| {
        let is_scope = words[at] == "scope" && word_at(at + 1).starts_with(char::is_numeric);
        let is_negated = [at.wrapping_sub(1), at + 1]
            .map(word_at)
            .iter()
            .any(|it| it.len() > 1 && word_list_contains(NEGATIVE_WORDS, it));
        (is_scope || (words[at].contains("dhcp") && words[at] != "dhcpv6")) && !is_negated
    })
}

/// Whether a cell under a DHCP heading says that DHCP is not used, as `no` and `static only` do.
fn starts_negative(cell: &str) -> bool {
    let cell = cell.to_lowercase();
    let mut words = cell.split([' ', ',', '(', '/']).filter(|it| !it.is_empty());
    let first = words.next().unwrap_or_default();
    word_list_contains(NEGATIVE_WORDS, first) || word_list_contains(STATIC_WORDS, first)
}
