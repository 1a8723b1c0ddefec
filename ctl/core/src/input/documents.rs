//! Parses a text with several JSON or YAML documents, and expands lists into their items.

use serde_json::{Map, Value};

use super::tree::{Tree, from_yaml};

/// A parsed JSON or YAML document, or an item of a document that is a list.
#[derive(Debug, PartialEq)]
pub struct ParsedDocument {
    /// The number of the document in the text, from 1.
    pub document: usize,
    /// The item's position in its list, from 1. `None` if the document is not a list.
    pub item: Option<usize>,
    /// The parsed content of the document or item.
    pub value: Value,
}

/// Parses every document of a text. A text that starts like JSON is read as a sequence of JSON values, any other as YAML.
///
/// # Errors
/// The text is neither JSON nor YAML.
pub fn of_text(text: &str) -> Result<Vec<ParsedDocument>, String> {
    let trees: Vec<Tree> = if text.trim_start().starts_with(['{', '[']) {
        let texts = serde_json::Deserializer::from_str(text).into_iter();
        let trees: Result<_, serde_json::Error> = texts.collect();
        match trees {
            Ok(trees) => trees,
            // Do not fall back to YAML after a no-break space: YAML would read that space, and the quotes after it, as
            // ordinary text.
            Err(error) if is_error_at_no_break_space(text, &error) => {
                return Err(add_copy_paste_hint("JSON", text, &error.to_string()));
            }
            // The text is not JSON. Try YAML, whose flow style also begins with a brace or bracket.
            Err(error) => from_yaml(text)
                .map_err(|_| add_copy_paste_hint("JSON", text, &error.to_string()))?,
        }
    } else {
        from_yaml(text).map_err(|error| add_copy_paste_hint("YAML", text, &error))?
    };
    // Skip empty documents, such as the one after a final `---`.
    let trees = trees.into_iter().filter(|tree| !tree.0.is_null());
    let mut found = Vec::new();
    for (index, Tree(value)) in trees.enumerate() {
        let document = index + 1;
        match into_list_items(value) {
            Ok(items) => {
                found.extend(
                    items
                        .into_iter()
                        .enumerate()
                        .map(|(index, value)| ParsedDocument {
                            document,
                            item: Some(index + 1),
                            value,
                        }),
                );
            }
            Err(value) => found.push(ParsedDocument {
                document,
                item: None,
                value,
            }),
        }
    }
    Ok(found)
}

/// Whether the JSON parser failed at a no-break space outside of a string.
fn is_error_at_no_break_space(text: &str, error: &serde_json::Error) -> bool {
    let line = text.lines().nth(error.line().saturating_sub(1));
    let line = line.unwrap_or_default().as_bytes();
    let from = error.column().saturating_sub(1);
    line.get(from..)
        .is_some_and(|rest| rest.starts_with("\u{a0}".as_bytes()))
}

/// Formats a parse error, and adds the likely cause if the text has an artifact of copy and paste: a Markdown fence, a
/// comment or a no-break space.
fn add_copy_paste_hint(format_name: &str, text: &str, error: &str) -> String {
    let first = text.trim_start();
    // Also accept an error in the following line, because the parser may notice a no-break space only there.
    let has_nbsp = |(index, line): &(usize, &str)| {
        let positions = [index + 1, index + 2].map(|line| format!("line {line} column"));
        line.contains('\u{a0}') && positions.iter().any(|position| error.contains(position))
    };
    let cause = if first.starts_with("```") {
        "it begins with a Markdown code fence; ".to_owned()
    } else if first.starts_with("//") || first.starts_with("/*") {
        "it begins with a comment, which JSON does not have and YAML writes with #; ".to_owned()
    } else if let Some((index, _)) = text.lines().enumerate().find(has_nbsp) {
        format!(
            "line {} has a no-break space, which does not count as whitespace; ",
            index + 1
        )
    } else {
        String::new()
    };
    format!("is not {format_name}: {cause}{error}")
}

/// The keys that a list has besides its items, as kubectl and ipamctl print it.
const LIST_METADATA_KEYS: &[&str] = &[
    "apiVersion",
    "kind",
    "metadata",
    "revision",
    "nextPageToken",
];

/// Returns the items of a list document. Returns any other value unchanged as the `Err`.
fn into_list_items(value: Value) -> Result<Vec<Value>, Value> {
    match value {
        Value::Array(items) => Ok(items),
        Value::Object(mut fields) if is_list_document(&fields) => match fields.remove("items") {
            Some(Value::Array(items)) => Ok(items),
            Some(other) => {
                fields.insert("items".to_owned(), other);
                Err(fields.into())
            }
            None => Err(fields.into()),
        },
        other => Err(other),
    }
}

fn is_list_document(fields: &Map<String, Value>) -> bool {
    match fields.get("kind").and_then(Value::as_str) {
        Some(kind) => kind.ends_with("List"),
        None => fields
            .keys()
            .all(|field| field == "items" || LIST_METADATA_KEYS.contains(&field.as_str())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_error_names_copy_paste_artifacts() {
        for (text, cause) in [
            (
                "kind: Pool\nname:\u{a0}racks\ncidrs: [10.0.0.0/8]\n",
                "line 2 has a no-break space",
            ),
            (
                "kind:\u{a0}Pool\nname: racks\n",
                "line 1 has a no-break space",
            ),
            ("{\"kind\":\u{a0}\"Pool\"}", "line 1 has a no-break space"),
            ("```yaml\nkind: Pool\n```\n", "a Markdown code fence"),
            ("// exported\n{\"kind\": \"Pool\"}", "begins with a comment"),
        ] {
            let error = of_text(text).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
        let error = of_text("note: a\u{a0}b\nb: c\nc: d: e\n").unwrap_err();
        assert!(!error.contains("no-break"), "{error}");
    }

    #[test]
    fn integral_float_is_parsed_as_integer() {
        for text in ["a: 24.0\nb: 24.5\n", "{\"a\": 24.0, \"b\": 24.5}"] {
            let found = of_text(text).unwrap();
            assert_eq!(found[0].value.to_string(), r#"{"a":24,"b":24.5}"#);
        }
    }
}
