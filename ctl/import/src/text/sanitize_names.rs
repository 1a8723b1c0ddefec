//! Turns any text into a valid name or owner, and keeps the original as an annotation.

use ipam_types::name::{Name, Owner};
use ipam_types::prefix::Prefix;
use serde_json::{Map, Value, json};
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// The annotation that keeps the original text of a name that had to be changed to be valid.
pub(crate) const ORIGINAL_NAME_ANNOTATION: &str = "writtenName";
/// The annotation that keeps the original text of an owner that had to be changed to be valid.
pub(crate) const ORIGINAL_OWNER_ANNOTATION: &str = "writtenOwner";
/// The label of a reservation that holds the block of a refused row until the corrected row is imported.
pub(crate) const REFUSED_ROW_LABEL: &str = "ipamd/refused-row";
/// The name prefix of a reservation that holds the block of a refused row.
pub(crate) const REFUSED_ROW_NAME_PREFIX: &str = "refused-";

/// The label of the exported reservations for other tenants' blocks. Its value is the tenant, or empty for the gateway of another tenant's pool.
pub(crate) const OTHER_TENANT_LABEL: &str = "ipamd/other-tenant";

/// The name prefix of the reservations that stand for other tenants' blocks in an export.
pub(crate) const OTHER_TENANT_NAME_PREFIX: &str = "other-tenant-";

/// The maximum length of a generated name, which leaves room for an address suffix.
pub(crate) const NAME_BYTES_MAX: usize = 200;

/// The closest valid name to a text: accents are removed, and invalid characters become dashes.
pub(crate) fn sanitize_name(text: &str) -> Option<String> {
    let name = slugify(text, |character| {
        character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | ':' | '~')
    });
    let name = name.trim_start_matches(|character: char| !character.is_ascii_alphanumeric());
    (!name.is_empty()).then(|| name.to_owned())
}

/// Whether a text is so long that `sanitize_name` cuts off its end.
pub(crate) fn is_name_shortened(text: &str) -> bool {
    let letters = |text: &str| text.bytes().filter(u8::is_ascii_alphanumeric).count();
    text.len() > NAME_BYTES_MAX
        && sanitize_name(text)
            .is_some_and(|it| it.len() >= NAME_BYTES_MAX || letters(&it) < letters(text))
}

/// Whether a text has letters that cannot be converted to ASCII for a name, such as Cyrillic letters.
pub(crate) fn has_foreign_letters(text: &str) -> bool {
    let mut letters = text.matches(|it: char| !it.is_ascii() && it.is_alphabetic());
    letters.any(|it| sanitize_name(it).is_none())
}

pub(crate) fn sanitize_owner(text: &str) -> Option<String> {
    let segments = text
        .split('/')
        .map(|segment| slugify(segment, |character| character.is_ascii_graphic()));
    let segments: Vec<String> = segments.filter(|segment| !segment.is_empty()).collect();
    (!segments.is_empty()).then(|| segments.join("/"))
}

fn slugify(text: &str, keeps: impl Fn(char) -> bool) -> String {
    let mut plain = String::new();
    for character in text
        .nfkd()
        .filter(|character| !is_combining_mark(*character))
    {
        match character {
            'ß' => plain.push_str("ss"),
            'æ' | 'Æ' => plain.push_str("ae"),
            'ø' | 'Ø' => plain.push('o'),
            kept if keeps(kept) => plain.push(kept),
            _ if plain.ends_with('-') || plain.is_empty() => {}
            _ => plain.push('-'),
        }
        if plain.len() >= NAME_BYTES_MAX {
            break;
        }
    }
    plain.truncate(plain.trim_end_matches('-').len());
    plain
}

/// The name of a claim whose row has no name, such as `import-10.0.0.7-32`.
pub(crate) fn default_claim_name(cidr: &str) -> String {
    format!("import-{}", cidr.replace('/', "-"))
}

/// The name of a pool whose row has no name, such as `net-10.0.0.0-24`.
pub(crate) fn default_pool_name(block: Prefix) -> String {
    format!("net-{}", dashed_cidr(block))
}

pub(crate) fn dashed_cidr(block: Prefix) -> String {
    block.to_string().replace('/', "-")
}

/// Whether an earlier import of the same row could have named its claim `held`, before the sheet was corrected. That is
/// so if `held` is the default name for `cidr`, or equals `name` apart from an address suffix.
pub(crate) fn is_pre_edit_name(held: &str, name: &str, cidr: &str) -> bool {
    let plain = |name: &str| match name.strip_suffix(&address_suffix(cidr)) {
        Some(plain) => plain.to_owned(),
        None => name.to_owned(),
    };
    held == default_claim_name(cidr) || plain(held) == plain(name)
}

/// The suffix that makes a name unique if several rows have that name, such as `-10.0.0.7`.
pub(crate) fn address_suffix(cidr: &str) -> String {
    format!("-{}", cidr.split('/').next().unwrap_or_default())
}

/// Replaces an invalid name or owner with a valid one.
pub(crate) fn sanitize_fields(fields: &mut Map<String, Value>) {
    let is_name = |text: &str| Name::new(text).is_ok();
    let is_owner = |text: &str| Owner::new(text).is_ok();
    sanitize_field(
        fields,
        "name",
        ORIGINAL_NAME_ANNOTATION,
        is_name,
        sanitize_name,
    );
    sanitize_field(
        fields,
        "owner",
        ORIGINAL_OWNER_ANNOTATION,
        is_owner,
        sanitize_owner,
    );
}

fn sanitize_field(
    fields: &mut Map<String, Value>,
    field: &str,
    written: &str,
    is_valid: fn(&str) -> bool,
    made: fn(&str) -> Option<String>,
) {
    let Some(Value::String(text)) = fields.get(field) else {
        return;
    };
    if is_valid(text) {
        return;
    }
    let text = text.clone();
    if is_valid(text.trim()) {
        fields.insert(field.to_owned(), text.trim().into());
        return;
    }
    match made(&text) {
        Some(made) => drop(fields.insert(field.to_owned(), made.into())),
        // No valid text can be derived, so drop the field. A claim without a name is then named after its block.
        None => drop(fields.remove(field)),
    }
    add_annotation(fields, written, &text);
}

/// Adds the annotation `key` to a request's fields, unless that annotation already exists.
pub(crate) fn add_annotation(fields: &mut Map<String, Value>, key: &str, text: &str) {
    let annotations = fields.entry("annotations").or_insert_with(|| json!({}));
    if let Value::Object(annotations) = annotations {
        annotations.entry(key).or_insert_with(|| text.into());
    }
}

/// Whether `name` equals `full_name` or its leading DNS labels, ignoring case. For example, `db` matches
/// `db.example.org`.
pub(crate) fn is_same_host(name: &str, full_name: &str) -> bool {
    let parts = full_name.split_at_checked(name.len());
    parts.is_some_and(|(start, rest)| {
        start.eq_ignore_ascii_case(name) && (rest.is_empty() || rest.starts_with('.'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_names_are_converted_to_closest_valid_name() {
        for (written, made) in [
            ("web", Some("web")),
            ("Printer floor 2", Some("Printer-floor-2")),
            ("Müller", Some("Muller")),
            (" Straße 7 (alt) ", Some("Strasse-7-alt")),
            ("-x-", Some("x")),
            ("srv01.example.org", Some("srv01.example.org")),
            ("😀", None),
            ("", None),
        ] {
            assert_eq!(sanitize_name(written).as_deref(), made, "{written}");
            assert!(made.is_none_or(|made| Name::new(made).is_ok()));
        }
        assert_eq!(
            sanitize_owner("Team A/Jörg Müller").as_deref(),
            Some("Team-A/Jorg-Muller")
        );
    }

    #[test]
    fn row_matches_claim_name_with_or_without_address_suffix() {
        for (held, name, same) in [
            ("srv", "srv-10.0.0.7", true),
            ("srv-10.0.0.7", "srv", true),
            ("import-10.0.0.7-32", "srv", true),
            ("srv-10.0.0.8", "srv", false),
            ("web", "srv", false),
            ("web", "import-10.0.0.7-32", false),
        ] {
            assert_eq!(
                is_pre_edit_name(held, name, "10.0.0.7/32"),
                same,
                "{held} {name}"
            );
        }
    }

    #[test]
    fn original_name_is_kept_as_annotation() {
        let mut fields = Map::from_iter([
            ("name".to_owned(), json!("Büro 7")),
            ("owner".to_owned(), json!("it")),
        ]);
        sanitize_fields(&mut fields);
        assert_eq!(
            Value::from(fields),
            json!({ "name": "Buro-7", "owner": "it", "annotations": { "writtenName": "Büro 7" } })
        );
    }
}
