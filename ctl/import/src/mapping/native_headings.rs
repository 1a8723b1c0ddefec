//! Recognizes the headings of ipamd's own format.

use api::host_labels::MAC_LABEL;

use super::field::{ColumnMeaning, Field, Usage};
use super::vocabulary::known_heading_meaning;
use crate::text::columns::{
    ALLOCATION_COLUMNS, CLAIM_COLUMNS, CsvColumn, EXPORT_STAMP, EXPORTED_FROM, POOL_COLUMNS,
    SERVER_ASSIGNED_COLUMNS, SERVER_COUNTED_COLUMNS,
};
use crate::text::words::normalize_heading;

/// Columns that are API fields only in an export. In other tables, such a heading has an unrelated person, date or
/// system under it.
const EXPORT_ONLY_COLUMNS: [&str; 5] = ["manager", "moved", "takenIn", EXPORTED_FROM, EXPORT_STAMP];

/// The fields that a table of claims, of allocations or of pools may have.
fn allowed_native_fields(is_pool_table: bool) -> Vec<&'static str> {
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

/// The fields whose headings suggest ipamd's own format. Names that other systems use too, such as `scope` and `vlan`,
/// are left out.
pub(crate) fn native_only_fields() -> Vec<&'static str> {
    let mut fields = [allowed_native_fields(false), allowed_native_fields(true)].concat();
    fields.retain(|field| {
        ![
            "classes",
            "scope",
            "reservations",
            "dhcpRanges",
            "controllers",
            "vlan",
            "vlanDomain",
            "vlanRanges",
        ]
        .contains(field)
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

/// Returns the entry of `fields` that a heading names, ignoring case, spaces and punctuation.
pub(crate) fn match_native_column(heading: &str, fields: &[&'static str]) -> Option<&'static str> {
    let heading = normalize_heading(heading);
    fields
        .iter()
        .copied()
        .find(|field| normalize_heading(field) == heading)
}

/// The column that the web console's exports have in place of `purpose` and `phase`.
pub(crate) const STATE_COLUMN: &str = "state";

fn is_pool_table(headings: &[String]) -> bool {
    headings.iter().any(|it| normalize_heading(it) == "cidrs")
}

/// Whether a column of a table with these headings can have this field of the API.
pub(crate) fn is_api_field(name: &str, headings: &[String]) -> bool {
    let others: &[&str] = if is_pool_table(headings) {
        &[]
    } else {
        &["class", "scope", "target", "router"]
    };
    name.starts_with("label:")
        || others.contains(&name)
        || allowed_native_fields(is_pool_table(headings)).contains(&name)
        || (name == STATE_COLUMN && has_export_headings(headings))
}

/// Whether a field of ordinary tables has its effect in ipamd's own format too.
pub(crate) fn goes_with_api_fields(field: &Field) -> bool {
    use ColumnMeaning::{
        First, Gateway, Ignored, Label, Last, Other, Reference, Reserved, Unknown,
    };
    match &field.meaning {
        Label(key) => key == MAC_LABEL || field.usage == Usage::Own,
        Other => field.usage == Usage::Plain,
        meaning => {
            matches!(
                meaning,
                First | Last | Reserved | Gateway | Reference | Ignored | Unknown
            ) && field.usage != Usage::Own
        }
    }
}

/// The field of the API that each column sets: the `stated` one, or else that of its heading.
pub(crate) fn api_fields(headings: &[String], stated: &[Option<&str>]) -> Vec<Option<String>> {
    let mut known = allowed_native_fields(is_pool_table(headings));
    if has_export_headings(headings) {
        known.push(STATE_COLUMN);
    } else {
        known.retain(|field| !EXPORT_ONLY_COLUMNS.contains(field));
    }
    let fields =
        headings
            .iter()
            .enumerate()
            .map(|(at, heading)| match stated.get(at).copied().flatten() {
                Some(field) => is_api_field(field, headings).then_some(field),
                None if heading.starts_with("label:") => Some(heading.as_str()),
                None => match_native_column(heading, &known),
            });
    fields.map(|it| it.map(str::to_owned)).collect()
}

/// Whether a table with these API fields could also be a table of networks, because no field is specific to claims.
pub(crate) fn may_be_network_table(fields: &[Option<String>]) -> bool {
    let common = ["name", "cidr", "description", "owner", "space", "tenant"];
    fields
        .iter()
        .flatten()
        .all(|field| common.contains(&field.as_str()) || field.starts_with("label:"))
}

/// What a column with a field of the API means for the checks of its row.
pub(crate) fn field_of_api_name(name: &str) -> Field {
    match name {
        "cidrs" => ColumnMeaning::Network.into(),
        "parent" | "vlan" => Field::default(),
        name => name.parse().unwrap_or_default(),
    }
}
