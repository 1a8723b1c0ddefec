//! Parses label selectors in Kubernetes syntax: `app=web,tier!=db,zone in (a,b),env notin (dev),gpu,!old`.
//!
//! As in Kubernetes, `!=` and `notin` also match an absent label. A value with a comma, an equals sign, a parenthesis or a space
//! cannot be selected.

use ipam_types::filter::{LabelRequirement, LabelSelector};
use ipam_types::name::{LABEL_KEY_BYTES_MAX, LABEL_VALUE_BYTES_MAX};

use crate::parse::ParseError;

/// Maximum requirements in one selector.
pub(crate) const LABEL_REQUIREMENTS_MAX: usize = 64;

/// Parses the parameter `labelSelector`; an empty one matches everything.
pub(crate) fn parse_label_selector(text: &str) -> Result<LabelSelector, ParseError> {
    let mut requirements = Vec::new();
    let mut rest = text.trim();
    while !rest.is_empty() {
        let (requirement, after) = split_requirement(rest);
        requirements.push(
            parse_requirement(requirement.trim()).ok_or_else(|| invalid_selector_error(text))?,
        );
        match after {
            None => break,
            Some(after) if after.trim().is_empty() => return Err(invalid_selector_error(text)),
            Some(after) => rest = after,
        }
    }
    if requirements.len() > LABEL_REQUIREMENTS_MAX {
        return Err(invalid_selector_error(text));
    }
    Ok(LabelSelector { requirements })
}

fn invalid_selector_error(text: &str) -> ParseError {
    let allowed = format!(
        "at most {LABEL_REQUIREMENTS_MAX} of: key=value, key!=value, key in (a,b), key notin (a,b), key, !key"
    );
    ParseError::new(text, allowed)
}

/// Splits a selector at the first comma outside parentheses. Returns the first requirement, and the rest if there is
/// such a comma.
fn split_requirement(text: &str) -> (&str, Option<&str>) {
    let mut inside = false;
    for (position, character) in text.char_indices() {
        match character {
            '(' => inside = true,
            ')' => inside = false,
            ',' if !inside => return (&text[..position], Some(&text[position + 1..])),
            _ => {}
        }
    }
    (text, None)
}

fn parse_requirement(text: &str) -> Option<LabelRequirement> {
    if let Some(key) = text.strip_prefix('!') {
        return Some(LabelRequirement::Absent(parse_label_key(key)?));
    }
    if let Some((key, value)) = text.split_once("!=") {
        return Some(LabelRequirement::NotIn(
            parse_label_key(key)?,
            vec![parse_label_value(value)?],
        ));
    }
    if let Some((key, value)) = text.split_once("==").or_else(|| text.split_once('=')) {
        return Some(LabelRequirement::In(
            parse_label_key(key)?,
            vec![parse_label_value(value)?],
        ));
    }
    if let Some(list) = text.strip_suffix(')') {
        let (before, values) = list.split_once('(')?;
        let values: Option<Vec<Box<str>>> = values.split(',').map(parse_label_value).collect();
        let (key, word) = before.trim().rsplit_once(char::is_whitespace)?;
        return match word {
            "in" => Some(LabelRequirement::In(parse_label_key(key)?, values?)),
            "notin" => Some(LabelRequirement::NotIn(parse_label_key(key)?, values?)),
            _ => None,
        };
    }
    Some(LabelRequirement::Exists(parse_label_key(text)?))
}

fn parse_label_key(text: &str) -> Option<Box<str>> {
    let key = text.trim();
    let fits = (1..=LABEL_KEY_BYTES_MAX).contains(&key.len());
    (fits && key.chars().all(is_key_or_value_char)).then(|| key.into())
}

fn parse_label_value(text: &str) -> Option<Box<str>> {
    let value = text.trim();
    (value.len() <= LABEL_VALUE_BYTES_MAX && value.chars().all(is_key_or_value_char))
        .then(|| value.into())
}

fn is_key_or_value_char(character: char) -> bool {
    !character.is_whitespace() && !matches!(character, ',' | '=' | '!' | '(' | ')')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_label_requirement_syntax_is_parsed() {
        let selector = parse_label_selector(
            "app=web, tier!=db,zone in (a, b),env notin (dev),gpu,!old,x==y,empty=",
        )
        .unwrap();
        let expected = [
            LabelRequirement::In("app".into(), vec!["web".into()]),
            LabelRequirement::NotIn("tier".into(), vec!["db".into()]),
            LabelRequirement::In("zone".into(), vec!["a".into(), "b".into()]),
            LabelRequirement::NotIn("env".into(), vec!["dev".into()]),
            LabelRequirement::Exists("gpu".into()),
            LabelRequirement::Absent("old".into()),
            LabelRequirement::In("x".into(), vec!["y".into()]),
            LabelRequirement::In("empty".into(), vec!["".into()]),
        ];
        assert_eq!(selector.requirements, expected);
        assert_eq!(
            parse_label_selector("  ").unwrap(),
            LabelSelector::default()
        );
    }

    #[test]
    fn invalid_label_selector_is_rejected() {
        let many = vec!["a"; 65].join(",");
        for bad in [
            ",",
            "a,",
            ",a",
            "=v",
            "!",
            "a=b=c",
            "a b",
            "a in b",
            "a in (b",
            "a within (b)",
            "(b)",
            many.as_str(),
        ] {
            assert_eq!(
                parse_label_selector(bad),
                Err(invalid_selector_error(bad)),
                "{bad}"
            );
        }
    }
}
