//! Recognizes the headings of ipamd's own format.

use super::vocabulary::known_heading_meaning;
use crate::text::columns::{
    ALLOCATION_COLUMNS, CLAIM_COLUMNS, CsvColumn, EXPORT_STAMP, EXPORTED_FROM, POOL_COLUMNS,
    SERVER_ASSIGNED_COLUMNS, SERVER_COUNTED_COLUMNS,
};
use crate::text::words::normalize_heading;

/// Columns that count only in an export. In other tables they have a person, a date or a system.
pub(crate) const EXPORT_ONLY_COLUMNS: [&str; 5] =
    ["manager", "moved", "takenIn", EXPORTED_FROM, EXPORT_STAMP];

/// The fields that a table of claims, of allocations or of pools may have.
pub(crate) fn allowed_native_fields(is_pool_table: bool) -> Vec<&'static str> {
    let titles =
        |columns: &[CsvColumn]| columns.iter().map(|(title, _)| *title).collect::<Vec<_>>();
    if is_pool_table {
        let mut fields = titles(POOL_COLUMNS);
        fields.retain(|field| !SERVER_COUNTED_COLUMNS.contains(field));
        return fields;
    }
    [
        &titles(CLAIM_COLUMNS),
        &titles(ALLOCATION_COLUMNS),
        SERVER_ASSIGNED_COLUMNS,
    ]
    .concat()
}

/// The fields that suggest ipamd's own format. Other systems have fields with the omitted names, too.
pub(crate) fn native_only_fields() -> Vec<&'static str> {
    let mut fields = [allowed_native_fields(false), allowed_native_fields(true)].concat();
    fields.retain(|field| {
        !["classes", "scope", "reservations", "dhcpRanges"].contains(field)
            && !EXPORT_ONLY_COLUMNS.contains(field)
    });
    fields
}

/// Whether the headings are those of ipamd's own format, and not a sheet that merely has a `cidr` column.
pub(crate) fn has_native_headings(headings: &[String]) -> bool {
    let (blocks, others): (Vec<&String>, Vec<&String>) = headings
        .iter()
        .partition(|heading| matches!(normalize_heading(heading).as_str(), "cidr" | "cidrs"));
    let known = native_only_fields();
    let is_sheet = others
        .iter()
        .any(|heading| known_heading_meaning(heading).is_some())
        && !others
            .iter()
            .any(|heading| match_native_column(heading, &known).is_some());
    !blocks.is_empty() && !is_sheet
}

/// Whether these are the headings of an export, of `ipamctl` or of the console.
pub(crate) fn has_export_headings(headings: &[String]) -> bool {
    let has = |wanted: &str| {
        headings
            .iter()
            .any(|heading| normalize_heading(heading) == wanted)
    };
    (has("cidrs") && has("phase")) || (has("cidr") && has("generation") && has("allocatedat"))
}

/// A column of ipamd's own exports by its heading, however it is spelled.
pub(crate) fn match_native_column(heading: &str, fields: &[&'static str]) -> Option<&'static str> {
    let heading = normalize_heading(heading);
    fields
        .iter()
        .copied()
        .find(|field| normalize_heading(field) == heading)
}
