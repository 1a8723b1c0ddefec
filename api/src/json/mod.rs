//! Strict JSON decoding of request bodies: bytes are parsed into a tree, and the tree is deserialized into a struct.
//!
//! `serde_json` alone reads an array as a struct, keeps the last of two equal keys, and reports errors as text. So a document
//! becomes a tree first, and the tree is its own [`serde::Deserializer`]:
//!
//! 1. A body that is not one JSON text in UTF-8 is `invalid_json`. Any later error names a field and is `invalid_field`.
//! 2. An object is never read from an array, and no key is accepted twice.
//! 3. A field that is `null` is absent; a map of strings has no `null`.
//! 4. Nesting is limited to 127 levels, so that no document can exhaust the stack.

mod reader;
mod tree;

use serde::de::Deserialize;

use crate::problem::Problem;
use crate::validation::BatchOperationPath;
pub(crate) use tree::JsonTree;

/// Reads the body of a request.
pub(crate) fn decode_body<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Problem> {
    deserialize_tree(parse_tree(body)?)
}

/// Deserializes a request from a parsed JSON tree.
pub(crate) fn deserialize_tree<'a, T: Deserialize<'a>>(
    document: JsonTree<'a>,
) -> Result<T, Problem> {
    T::deserialize(document).map_err(|field_error| Problem::invalid_fields(&[field_error.into()]))
}

/// Deserializes the part of a batch request that is at the path `prefix`. Errors name their fields with that prefix.
pub(crate) fn deserialize_subtree<'a, T: Deserialize<'a>>(
    part: JsonTree<'a>,
    prefix: BatchOperationPath,
) -> Result<T, Problem> {
    T::deserialize(part)
        .map_err(|field_error| Problem::invalid_fields(&[field_error.into_problem_under(prefix)]))
}

/// Parses the bytes of a request body into a JSON tree.
pub(crate) fn parse_tree(body: &[u8]) -> Result<JsonTree<'_>, Problem> {
    // Skip a byte order mark, as RFC 8259 §8.1 allows.
    let body = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body);
    let text = match std::str::from_utf8(body) {
        Ok(text) => text,
        Err(error) => {
            return Err(Problem::invalid_json(format_args!(
                "it is not UTF-8 at byte {}",
                error.valid_up_to()
            )));
        }
    };
    if text.trim().is_empty() {
        return Err(Problem::invalid_json("it is empty; expected a JSON object"));
    }
    serde_json::from_str(text).map_err(Problem::invalid_json)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fmt::Write as _;

    use expect_test::expect;
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Deserialize)]
    #[serde(rename_all = "camelCase", deny_unknown_fields)]
    struct SampleDocument {
        #[expect(dead_code, reason = "only read by Debug")]
        name: String,
        #[serde(default)]
        #[expect(dead_code, reason = "only read by Debug")]
        inner: Vec<SampleItem>,
        #[serde(default)]
        #[expect(dead_code, reason = "only read by Debug")]
        map: BTreeMap<String, bool>,
        #[serde(default)]
        #[expect(dead_code, reason = "only read by Debug")]
        status: serde::de::IgnoredAny,
    }

    #[derive(Debug, Deserialize)]
    #[serde(rename_all = "camelCase", deny_unknown_fields)]
    struct SampleItem {
        #[expect(dead_code, reason = "only read by Debug")]
        prefix_length: u8,
        #[expect(dead_code, reason = "only read by Debug")]
        kind: Option<SampleKind>,
    }

    #[derive(Debug, Deserialize)]
    enum SampleKind {
        IPv4,
        IPv6,
    }

    fn describe_decode_result(body: &[u8]) -> String {
        match decode_body::<SampleDocument>(body) {
            Ok(outer) => format!("{outer:?}"),
            Err(problem) => format!("{}: {}", problem.code, problem.detail),
        }
    }

    #[test]
    fn invalid_document_error_names_the_field_and_allowed_values() {
        let expected = expect![[r#"
            {"name":"a","inner":[{"prefixLength":24,"kind":"IPv6"}],"map":{"x":true},"status":{"any":[1]}}
                SampleDocument { name: "a", inner: [SampleItem { prefix_length: 24, kind: Some(IPv6) }], map: {"x": true}, status: IgnoredAny }
            {
                invalid_json: The body is not valid JSON: EOF while parsing an object at line 1 column 1.
            {"name":"a"} trailing
                invalid_json: The body is not valid JSON: trailing characters at line 1 column 14.
            {"name":"\ud800"}
                invalid_json: The body is not valid JSON: unexpected end of hex escape at line 1 column 16.
            null
                invalid_field: body is null; allowed: an object.
            ["a"]
                invalid_field: body is an array; allowed: an object.
            "a"
                invalid_field: body is the string "a"; allowed: an object.
            {}
                invalid_field: name is missing; allowed: a value: the field is required.
            {"name":null}
                invalid_field: name is missing; allowed: a value: the field is required.
            {"name":7}
                invalid_field: name is the number 7; allowed: a string.
            {"name":["a"]}
                invalid_field: name is an array; allowed: a string.
            {"name":"a","nmae":"b"}
                invalid_field: nmae is not a field; allowed: name, inner, map, status.
            {"name":"a","name":"b"}
                invalid_field: name is stated twice; allowed: each field once.
            {"name":"a","inner":{}}
                invalid_field: inner is an object; allowed: an array.
            {"name":"a","inner":[[24,"IPv4"]]}
                invalid_field: inner[0] is an array; allowed: an object.
            {"name":"a","inner":[{"prefixLength":24},{"prefixLength":"24"}]}
                invalid_field: inner[1].prefixLength is the string "24"; allowed: a whole number from 0 to 128.
            {"name":"a","inner":[{"prefixLength":256}]}
                invalid_field: inner[0].prefixLength is the number 256; allowed: a whole number from 0 to 128.
            {"name":"a","inner":[{"prefixLength":-1}]}
                invalid_field: inner[0].prefixLength is the number -1; allowed: a whole number from 0 to 128.
            {"name":"a","inner":[{"prefixLength":24.5}]}
                invalid_field: inner[0].prefixLength is the number 24.5; allowed: a whole number from 0 to 128.
            {"name":"a","inner":[{"prefixLength":24.0}]}
                SampleDocument { name: "a", inner: [SampleItem { prefix_length: 24, kind: None }], map: {}, status: IgnoredAny }
            {"name":"a","inner":[{"prefixLength":24,"kind":"ipv4"}]}
                invalid_field: inner[0].kind is the string "ipv4"; allowed: IPv4, IPv6.
            {"name":"a","inner":[{"prefixLength":24,"kind":{"IPv4":1}}]}
                invalid_field: inner[0].kind is an object; allowed: IPv4, IPv6.
            {"name":"a","inner":[{"prefixLength":24,"colour":1}]}
                invalid_field: inner[0].colour is not a field; allowed: prefixLength, kind.
            {"name":"a","map":{"x":1}}
                invalid_field: map.x is the number 1; allowed: true or false.
        "#]];
        let lines = || {
            expected
                .data()
                .lines()
                .filter(|line| !line.trim().is_empty())
        };
        let indent = |line: &str| line.len() - line.trim_start().len();
        let outermost = lines().map(indent).min().unwrap();
        let mut table = String::new();
        for body in lines().filter(|line| indent(line) == outermost) {
            writeln!(
                table,
                "{}\n    {}",
                body.trim(),
                describe_decode_result(body.trim().as_bytes())
            )
            .unwrap();
        }
        expected.assert_eq(&table);
        let empty =
            "invalid_json: The body is not valid JSON: it is empty; expected a JSON object.";
        assert_eq!(describe_decode_result(b""), empty);
        let not_text = "invalid_json: The body is not valid JSON: it is not UTF-8 at byte 9.";
        assert_eq!(describe_decode_result(b"{\"name\":\"\xff\"}"), not_text);
    }

    #[test]
    fn deeply_nested_json_is_rejected_without_stack_overflow() {
        let opens = "[".repeat(1_000_000);
        assert!(describe_decode_result(opens.as_bytes()).starts_with("invalid_json"));
        let objects = "{\"name\":".repeat(1_000_000);
        assert!(describe_decode_result(objects.as_bytes()).starts_with("invalid_json"));
        let in_status = format!(
            "{{\"name\":\"a\",\"status\":{opens}{}}}",
            "]".repeat(1_000_000)
        );
        assert!(describe_decode_result(in_status.as_bytes()).starts_with("invalid_json"));
    }
}
