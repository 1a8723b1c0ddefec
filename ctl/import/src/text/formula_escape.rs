//! Escapes exported CSV cells with a leading `'`, so that a spreadsheet does not evaluate or convert them. Import removes the `'`.

/// Leading characters that a spreadsheet treats as a formula, or drops.
const FORMULA_PREFIXES: [char; 7] = ['=', '+', '-', '@', '\t', '\r', '\''];
/// Punctuation in numbers, amounts of money, dates and times.
const NUMERIC_PUNCTUATION: &str = " .,/:+-%()$€£¥";
const MONTHS: &str =
    "january february march april may june july august september october november december";
/// The words that may follow a digit in a number or a time, as in `1e5`, `3 pm` and `2026-12-01T10:00:00Z`.
const NUMBER_AND_TIME_SUFFIXES: [&str; 5] = ["e", "am", "pm", "t", "z"];
/// The maximum number of digits in an integer that a spreadsheet saves unchanged. It may save a longer integer with an
/// exponent.
const EXACT_DIGITS_MAX: usize = 11;

/// Escapes a cell that a spreadsheet would evaluate.
pub(crate) fn escape_formula(cell: &str) -> String {
    if cell.starts_with(FORMULA_PREFIXES) {
        format!("'{cell}")
    } else {
        cell.to_owned()
    }
}

/// Escapes a name or description that a spreadsheet would evaluate or convert.
pub(crate) fn escape_formula_or_conversion(text: &str) -> String {
    if spreadsheet_may_convert(text) {
        format!("'{text}")
    } else {
        escape_formula(text)
    }
}

/// Removes the leading `'` with which an export has escaped a cell.
pub(crate) fn unescape_formula(cell: &str) -> &str {
    match cell.strip_prefix('\'') {
        Some(text) if text.starts_with(FORMULA_PREFIXES) || spreadsheet_may_convert(text) => text,
        _ => cell,
    }
}

/// Whether a spreadsheet may take `text` for a number, a date or a Boolean, and save it in another spelling.
fn spreadsheet_may_convert(text: &str) -> bool {
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        return text.len() > EXACT_DIGITS_MAX || (text.len() > 1 && text.starts_with('0'));
    }
    let text = text.trim().to_ascii_lowercase();
    if text == "true" || text == "false" {
        return true;
    }
    // Rule out IP addresses, which have more numbers than a date, or contain `::`. A date has at most three numbers, or
    // seven with its time.
    let numbers_max = if text.contains(':') { 7 } else { 3 };
    let numbers = text.split(|character: char| !character.is_ascii_digit());
    let numbers = numbers.filter(|number| !number.is_empty()).count();
    if !(1..=numbers_max).contains(&numbers) || text.contains("::") {
        return false;
    }
    let begins_with_digit = text.starts_with(|character: char| character.is_ascii_digit());
    text.split(|character: char| {
        character.is_ascii_digit() || NUMERIC_PUNCTUATION.contains(character)
    })
    .filter(|word| !word.is_empty())
    .all(|word| is_month(word) || (begins_with_digit && NUMBER_AND_TIME_SUFFIXES.contains(&word)))
}

/// Whether a word in lower case is a month, or its abbreviation.
pub(crate) fn is_month(word: &str) -> bool {
    word.len() >= 3 && MONTHS.split(' ').any(|month| month.starts_with(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_numbers_and_dates_are_escaped_and_round_trip() {
        let computed = "=1+1|+49 30|-|-1|@SUM(1)|'quoted|'007|\ttab";
        let numbers = "007|1.10|.5|1e5|1,000|5%|$5|5 €|(5)|1 1/2| 7 |123456789012|true|False";
        let times = "1/2|10.1.2|mar-1|1 May|3 pm|12:30|2026-12-01|2026-12-01T10:00:00.5Z";
        for text in [computed, numbers, times].join("|").split('|') {
            let cell = escape_formula_or_conversion(text);
            assert_eq!(cell, format!("'{text}"));
            assert_eq!(unescape_formula(&cell), text);
        }
    }

    #[test]
    fn ordinary_text_is_not_escaped() {
        let texts =
            "|0|42|web-1|t1|may|market-1|2nd floor|it's|10.0.0.1|10-0-0-1|10.0.0.0/8|2001::1";
        for text in texts.split('|') {
            assert_eq!(escape_formula_or_conversion(text), text);
        }
        assert_eq!(unescape_formula("'s-Hertogenbosch"), "'s-Hertogenbosch");
    }
}
