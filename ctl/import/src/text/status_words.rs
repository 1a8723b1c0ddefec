//! Recognizes status words in cells, such as "free" or "reserved", which show whether an address is in use.

use super::word_list::WORD_LIST;
use super::words::{normalize_heading, word_list_contains};
use crate::text::address;

/// Words for "in use" that identify a column with an unknown heading as a column of states. In a known column of
/// states, every word that does not mean "free" means "in use".
const USED_STATUS_WORDS: &str = "used inuse active reserved allocated assigned offline online inactive dhcp aktiv belegt reserviert";

/// Words in a comment that mark the following address as a former address, or as a server that the host only uses.
const ADDRESS_REFERENCE_WORDS: &str = "was formerly former previously old replaces replaced moved migrated fruher ehemals vorher dns ntp syslog resolver";

/// The words in dates and times.
const DATE_WORDS: &str = "t z am pm utc gmt cet cest est edt cst cdt pst pdt uhr mon tue wed thu fri sat sun jan feb mar apr may jun jul aug sep oct nov dec january february march april june july august september october november december";

/// Whether a cell is only a date or a time. A date needs a four-digit year, because `1/1/24` may be the port of a
/// switch.
pub(crate) fn is_date_or_time(cell: &str) -> bool {
    let numbers = cell.split(|it: char| !it.is_ascii_digit());
    let numbers: Vec<&str> = numbers.filter(|it| !it.is_empty()).collect();
    let mut words = cell.split(|it: char| !it.is_alphabetic());
    let is_year = |it: &&str| it.len() == 4 && matches!(it.parse(), Ok(1970..2100_u16));
    let is_time = |it: &[u8]| matches!(it, [b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9']);
    let has_date = numbers.iter().any(is_year)
        && numbers.len() + usize::from(cell.contains(char::is_alphabetic)) > 2;
    (has_date || cell.as_bytes().windows(4).any(is_time))
        && words.all(|it| it.is_empty() || word_list_contains(DATE_WORDS, &it.to_lowercase()))
        && !address::is_mac(cell)
        && address::scan_for_addresses(cell).items.is_empty()
}

/// Whether a cell is empty or stands for no value. People write a dash or "n/a", spreadsheets write `#N/A`, and
/// programs write `[]`.
pub(crate) fn is_empty_or_placeholder(cell: &str) -> bool {
    let word = cell.trim_matches(['-', '–', '—', '#']);
    word.is_empty() || word.eq_ignore_ascii_case("n/a") || word == "[]"
}

pub(crate) fn is_free_status(cell: &str) -> bool {
    (4..=24).contains(&cell.len()) && word_list_contains(&WORD_LIST.free, &normalize_heading(cell))
}

/// Whether a DHCP lease's state says that the server found an unknown device at the address. The end of such a lease
/// only says when the server tries again, not that the address is free.
pub(crate) fn is_dhcp_conflict_status(state: &str) -> bool {
    ["abandoned", "declined"]
        .iter()
        .any(|word| state.eq_ignore_ascii_case(word))
}

/// Whether a comment only refers to its address, as in "was 10.0.0.7", "moved from A to B" or "DNS server 10.0.0.53".
pub(crate) fn only_refers_to_address(comment: &str) -> bool {
    let before = comment.split(|one: char| one.is_ascii_digit()).next();
    let clause = before.and_then(|text| text.rsplit([',', ';', '\n']).next());
    let mut words = clause
        .unwrap_or_default()
        .split_whitespace()
        .rev()
        .map(normalize_heading);
    let word = words
        .find(|word| !word.is_empty() && !word_list_contains("from at is ip address server", word));
    word.is_some_and(|word| word_list_contains(ADDRESS_REFERENCE_WORDS, &word))
        && match address::scan_for_addresses(comment).items.len() {
            2 => before.is_some_and(address::announces_move),
            count => count == 1,
        }
}

pub(crate) fn is_status_word(cell: &str) -> bool {
    is_free_status(cell)
        || (cell.len() <= 12 && word_list_contains(USED_STATUS_WORDS, &normalize_heading(cell)))
}

pub(crate) fn is_yes(cell: &str) -> bool {
    word_list_contains("yes true ja x 1", &cell.to_lowercase())
}

pub(crate) fn is_no(cell: &str) -> bool {
    word_list_contains("no false nein 0", &cell.to_lowercase())
}

/// Whether a cell is the ID of an AWS VPC, subnet or network interface, such as `subnet-0a1b`. In such a row, the state
/// `available` means "working", not "unused".
pub(crate) fn is_aws_id(cell: &str) -> bool {
    cell.split_once('-').is_some_and(|(kind, id)| {
        word_list_contains("vpc subnet eni", &kind.to_lowercase())
            && id.len() > 1
            && id.chars().all(|one| one.is_ascii_hexdigit())
    })
}

/// Whether a cell of an ARP or neighbor table says that nothing has answered.
pub(crate) fn is_unanswered_arp_status(cell: &str) -> bool {
    cell == "FAILED"
        || cell
            .trim_matches(['(', ')', '<', '>'])
            .eq_ignore_ascii_case("incomplete")
}

/// Whether a text says only that a DHCP server leases the addresses, as "DHCP range" does.
pub(crate) fn says_only_dynamic(text: &str) -> bool {
    let text = text.to_lowercase().replace("dhcp", " dhcp ");
    let words = text.split(|it: char| !it.is_alphabetic());
    let mut words = words
        .filter(|word| !word.is_empty() && !word_list_contains(&WORD_LIST.neutral, word))
        .peekable();
    words.peek().is_some() && words.all(|word| word_list_contains(&WORD_LIST.dynamic, word))
}

/// Words that say that no DHCP server leases the addresses.
pub(crate) const STATIC_WORDS: &str = "static fixed";
