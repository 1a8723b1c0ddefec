//! What the words in a cell say about whether an address is in use.

use crate::import::headings::{has, plain};

/// Words that say that nobody has an address, without case and spaces.
const FREE: &str = "free available unused unassigned unallocated vacant notused notinuse notassigned notallocated frei unbenutzt ungenutzt unbelegt nichtbelegt nichtbenutzt nichtvergeben expired declined offered inactive released abandoned decommissioned";
/// Words that make an unknown column one of states. In a known one, any word but those above means in use.
const USED: &str =
    "used inuse active reserved allocated assigned offline online dhcp aktiv belegt reserviert";

/// People also write a dash or "n/a" for nothing, and spreadsheets `#N/A`.
pub(super) fn is_nothing(cell: &str) -> bool {
    let word = cell.trim_matches(['-', '–', '—', '#']);
    word.is_empty() || word.eq_ignore_ascii_case("n/a")
}

pub(super) fn is_free(cell: &str) -> bool {
    (4..=24).contains(&cell.len()) && has(FREE, &plain(cell))
}

pub(super) fn is_state(cell: &str) -> bool {
    is_free(cell) || (cell.len() <= 12 && has(USED, &plain(cell)))
}

pub(super) fn is_yes(cell: &str) -> bool {
    has("yes true ja x 1", &cell.to_lowercase())
}

pub(super) fn is_no(cell: &str) -> bool {
    has("no false nein 0", &cell.to_lowercase())
}

/// AWS calls a working network or interface `available`. Its rows have such an ID.
pub(super) fn is_aws_id(cell: &str) -> bool {
    cell.split_once('-').is_some_and(|(kind, id)| {
        has("vpc subnet eni", kind) && id.len() > 1 && id.chars().all(|one| one.is_ascii_hexdigit())
    })
}
