//! Turns any text into a valid name or owner, and keeps the original as an annotation.

use allocator::name::{Name, Owner};
use serde_json::{Map, Value, json};
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// The annotation that keeps a name as it was written.
pub(crate) const WRITTEN_NAME: &str = "writtenName";
/// The annotation that keeps an owner as it was written.
pub(crate) const WRITTEN_OWNER: &str = "writtenOwner";

/// The maximum length of a generated name, which leaves room for an address suffix.
const MADE_BYTES_MAX: usize = 200;

/// The closest valid name to a text: accents are removed, and invalid characters become dashes.
pub(super) fn name_of(text: &str) -> Option<String> {
    let name = plain(text, |character| {
        character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | ':' | '~')
    });
    let name = name.trim_start_matches(|character: char| !character.is_ascii_alphanumeric());
    (!name.is_empty()).then(|| name.to_owned())
}

fn owner_of(text: &str) -> Option<String> {
    let segments = text
        .split('/')
        .map(|segment| plain(segment, |character| character.is_ascii_graphic()));
    let segments: Vec<String> = segments.filter(|segment| !segment.is_empty()).collect();
    (!segments.is_empty()).then(|| segments.join("/"))
}

fn plain(text: &str, keeps: impl Fn(char) -> bool) -> String {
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
        if plain.len() >= MADE_BYTES_MAX {
            break;
        }
    }
    plain.truncate(plain.trim_end_matches('-').len());
    plain
}

/// The name of a claim whose row has none.
pub(super) fn named_by_block(cidr: &str) -> String {
    format!("import-{}", cidr.replace('/', "-"))
}

/// Whether `held` is the name that the row had before the sheet was corrected, when its name was missing, unique or repeated.
pub(super) fn is_of_row(held: &str, name: &str, cidr: &str) -> bool {
    let plain = |name: &str| match name.strip_suffix(&behind_name(cidr)) {
        Some(plain) => plain.to_owned(),
        None => name.to_owned(),
    };
    held == named_by_block(cidr) || plain(held) == plain(name)
}

/// The suffix of a name that several rows have.
pub(super) fn behind_name(cidr: &str) -> String {
    format!("-{}", cidr.split('/').next().unwrap_or_default())
}

/// Replaces an invalid name or owner with a valid one.
pub(super) fn sanitize_fields(fields: &mut Map<String, Value>) {
    let is_name = |text: &str| Name::new(text).is_ok();
    let is_owner = |text: &str| Owner::new(text).is_ok();
    possible(fields, "name", WRITTEN_NAME, is_name, name_of);
    possible(fields, "owner", WRITTEN_OWNER, is_owner, owner_of);
}

fn possible(
    fields: &mut Map<String, Value>,
    field: &str,
    written: &str,
    is_right: fn(&str) -> bool,
    made: fn(&str) -> Option<String>,
) {
    let Some(Value::String(text)) = fields.get(field) else {
        return;
    };
    if is_right(text) {
        return;
    }
    let text = text.clone();
    if is_right(text.trim()) {
        fields.insert(field.to_owned(), text.trim().into());
        return;
    }
    match made(&text) {
        Some(made) => drop(fields.insert(field.to_owned(), made.into())),
        // It is named by its block, as one without a name.
        None => drop(fields.remove(field)),
    }
    note(fields, written, &text);
}

/// Keeps a text as an annotation.
pub(super) fn note(fields: &mut Map<String, Value>, key: &str, text: &str) {
    let annotations = fields.entry("annotations").or_insert_with(|| json!({}));
    if let Value::Object(annotations) = annotations {
        annotations.entry(key).or_insert_with(|| text.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_the_nearest_that_can_be() {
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
            assert_eq!(name_of(written).as_deref(), made, "{written}");
            assert!(made.is_none_or(|made| Name::new(made).is_ok()));
        }
        assert_eq!(
            owner_of("Team A/Jörg Müller").as_deref(),
            Some("Team-A/Jorg-Muller")
        );
    }

    #[test]
    fn a_row_is_the_same_where_its_name_occurs_more_often() {
        for (held, name, same) in [
            ("srv", "srv-10.0.0.7", true),
            ("srv-10.0.0.7", "srv", true),
            ("import-10.0.0.7-32", "srv", true),
            ("srv-10.0.0.8", "srv", false),
            ("web", "srv", false),
            ("web", "import-10.0.0.7-32", false),
        ] {
            assert_eq!(is_of_row(held, name, "10.0.0.7/32"), same, "{held} {name}");
        }
    }

    #[test]
    fn what_was_written_is_kept() {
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
