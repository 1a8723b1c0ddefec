//! Reads and writes YAML. No other module calls `serde-saphyr`.
//!
//! 1. The options are explicit, because the library's defaults change with its version and its features.
//! 2. A text may have any size, and any number of comments. Only nesting and the expansion of aliases are limited.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::{
    DuplicateKeyPolicy, Error, MergeKeyPolicy, NonFiniteFloatPolicy, Options, RequireIndent,
    SerializeError,
};

const DEPTH_MAX: usize = 64;
/// The maximum number of parser events that anchors may record, and separately that aliases may copy. A scalar is one
/// event, and a list or mapping adds two for its start and end.
const COPIED_EVENTS_MAX: usize = 1_000_000;
const COPIED_BYTES_MAX: usize = 256 << 20;

/// Parses every document of a text.
pub(crate) fn parse_all<T: DeserializeOwned>(text: &str) -> Result<Vec<T>, String> {
    serde_saphyr::from_multiple_with_options(text, parser_options(text)).map_err(|it| describe(&it))
}

/// Parses a text with one document.
pub(crate) fn parse_one<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_saphyr::from_str_with_options(text, parser_options(text)).map_err(|it| describe(&it))
}

/// Writes one document.
pub(crate) fn write<T: Serialize>(item: &T) -> Result<String, SerializeError> {
    let options = serde_saphyr::ser_options! {
        indent_step: 2,
        compact_list_indent: true,
        prefer_block_scalars: true,
        quote_all: false,
        tagged_enums: false,
        // Write YAML 1.1, so that `no` and `on` are quoted: kubectl and Ansible would read them as booleans.
        yaml_12: false,
    };
    serde_saphyr::to_string_with_options(item, options)
}

fn parser_options(text: &str) -> Options {
    serde_saphyr::options! {
        // With comments on, the parser would buffer them, and refuse more than 32 in a row.
        emit_comments: false,
        // Read booleans as YAML 1.2 does, so that `no` and `on` are strings.
        strict_booleans: true,
        legacy_octal_numbers: false,
        no_schema: false,
        angle_conversions: false,
        non_finite_float_policy: NonFiniteFloatPolicy::Reject,
        ignore_binary_tag_for_string: false,
        reject_unsupported_tags: false,
        strict_indentation: false,
        require_indent: RequireIndent::Unchecked,
        merge_keys: MergeKeyPolicy::Merge,
        // Let duplicate keys through, so that `Tree` refuses them with our own message.
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        with_snippet: true,
        alias_limits: serde_saphyr::alias_limits! {
            max_total_replayed_events: COPIED_EVENTS_MAX,
            max_replay_stack_depth: DEPTH_MAX,
            max_alias_expansions_per_anchor: usize::MAX,
        },
        budget: serde_saphyr::budget! {
            max_depth: DEPTH_MAX,
            flow_nesting_limit: 255,
            // The YAML specification limits an implicit key to 1,024 characters.
            simple_key_max_lookahead: 1_024,
            max_inclusion_depth: 0,
            max_recorded_anchor_events: COPIED_EVENTS_MAX,
            max_recorded_anchor_bytes: COPIED_BYTES_MAX,
            max_total_scalar_bytes: text.len() + COPIED_BYTES_MAX,
            // The check of the ratio of aliases to anchors would refuse a hundred claims that share their labels.
            enforce_alias_anchor_ratio: false,
            max_aliases: usize::MAX,
            max_anchors: usize::MAX,
            max_merge_keys: usize::MAX,
            max_documents: usize::MAX,
            max_events: usize::MAX,
            max_nodes: usize::MAX,
        },
    }
}

/// Returns the message for a YAML error. A breached limit gets a plain description, because the library reports only
/// the name of its counter.
fn describe(error: &Error) -> String {
    let limit = match error.original_error() {
        Error::Budget {
            breach: BudgetBreach::Depth { .. },
            ..
        } => format!("its values are nested more than {DEPTH_MAX} deep"),
        Error::Budget {
            breach: BudgetBreach::ScalarBytes { .. } | BudgetBreach::RecordedAnchorBytes { .. },
            ..
        } => {
            format!(
                "its anchors or aliases copy more than {} MiB",
                COPIED_BYTES_MAX >> 20
            )
        }
        Error::Budget {
            breach: BudgetBreach::RecordedAnchorEvents { .. },
            ..
        }
        | Error::AliasReplayLimitExceeded { .. } => {
            format!("its anchors or aliases copy more than {COPIED_EVENTS_MAX} keys and values")
        }
        _ => return error.to_string(),
    };
    match error.location() {
        Some(at) => format!("line {}: {limit}", at.line()),
        None => limit,
    }
}

#[cfg(test)]
mod tests {
    use serde::de::IgnoredAny;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn any_number_of_comments_may_follow_any_line() {
        let comments = "\n  # 10.0.0.9".repeat(2_000) + "\n";
        let text =
            "\n---\nexclude:\n  - a\n  -\n    b\nlabels:\n  on:\n    no\ncidrs: [\n  c,\n  ]\n";
        let expected = json!({"exclude": ["a", "b"], "labels": {"on": "no"}, "cidrs": ["c"]});
        assert_eq!(
            parse_all(&text.replace('\n', &comments)),
            Ok(vec![expected])
        );
        assert_eq!(
            parse_one(&"[\na,\nb\n]".replace('\n', &comments)),
            Ok(json!(["a", "b"]))
        );
    }

    #[test]
    fn many_objects_may_share_an_anchor() {
        let text = format!("- &shared {{pool: p}}\n{}", "- <<: *shared\n".repeat(1_000));
        assert_eq!(
            parse_one::<Value>(&text).unwrap()[1_000],
            json!({"pool": "p"})
        );
    }

    #[test]
    fn text_past_a_limit_is_refused_with_that_limit() {
        let nested = |depth| "- ".repeat(depth) + "a";
        let copied = |value: String| format!("- &a {value}\n{}", "- *a\n".repeat(2_000));
        assert!(parse_all::<Value>(&nested(DEPTH_MAX)).is_ok());
        for (text, limit) in [
            (nested(DEPTH_MAX + 1), "nested more than 64 deep"),
            (
                copied(format!("'{}'", "a".repeat(1 << 18))),
                "more than 256 MiB",
            ),
            (
                copied(format!("[{}]", "'',".repeat(1_000))),
                "more than 1000000 keys",
            ),
        ] {
            let error = parse_all::<IgnoredAny>(&text).unwrap_err();
            assert!(error.contains(limit), "{error}");
        }
    }
}
