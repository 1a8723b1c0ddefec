//! Detects Unicode look-alikes of TOML syntax, such as typographic quotes pasted from a web page, to explain parse errors.
//!
//! It lives in this crate because `ipamd` and `ipamctl` both read a configuration file.

use std::ops::Range;

use crate::proxy::hide_credentials;

/// Returns a TOML parser's error message, preceded by a line about the look-alike character that probably caused the
/// error, if there is one. `span` is the error's byte range in `text`. Credentials in URLs are hidden, because the
/// message quotes a line of the file.
pub fn explain(message: &str, text: &str, span: Option<Range<usize>>) -> String {
    let message = hide_credentials(message.trim_end());
    match span.and_then(|span| explain_confusable(text, &span)) {
        Some(cause) => format!("{cause}\n{message}"),
        None => message,
    }
}

fn explain_confusable(text: &str, span: &Range<usize>) -> Option<String> {
    let before = text.get(..span.start)?;
    let start = before.rfind('\n').map_or(0, |at| at + 1);
    let line = text[start..].lines().next()?;
    let mut quote = None;
    for (column, (at, character)) in line.char_indices().enumerate() {
        match (quote, character) {
            (None, '#') => break,
            (None, '"' | '\'') => quote = Some(character),
            (Some(open), _) if open == character => quote = None,
            _ => {}
        }
        // Skip look-alikes inside a quoted string, where any character is valid, unless the error's span covers them.
        if (quote.is_none() || span.contains(&(start + at)))
            && let Some((name, fix)) = describe_lookalike(character)
        {
            return Some(format!(
                "line {}, column {} has {name} (U+{:04X}); {fix}",
                before.matches('\n').count() + 1,
                column + 1,
                u32::from(character)
            ));
        }
    }
    None
}

fn describe_lookalike(character: char) -> Option<(&'static str, &'static str)> {
    const WHITESPACE_FIX_HINT: &str = "delete it, or type an ordinary space";
    Some(match character {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", WHITESPACE_FIX_HINT),
        '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => {
            ("an invisible character", "delete it")
        }
        '\u{2018}'..='\u{201f}' | '«' | '»' => ("a typographic quote", "replace it with \""),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", "replace it with -"),
        _ if character.is_whitespace() && !character.is_ascii() => {
            ("a typographic space", WHITESPACE_FIX_HINT)
        }
        _ => return None,
    })
}
