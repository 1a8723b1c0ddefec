//! Compares headings and other words, whatever their case, accents and spacing.

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use super::sanitize_names::sanitize_name;

/// Converts a heading to lowercase, and removes accents, spaces and punctuation: `IP Address *` becomes `ipaddress`.
pub(crate) fn normalize_heading(heading: &str) -> String {
    let characters = heading
        .nfkd()
        .filter(|character| character.is_alphanumeric() && !is_combining_mark(*character));
    characters.flat_map(char::to_lowercase).collect()
}

/// Whether `word` is in a space-separated list.
pub(crate) fn word_list_contains(words: &str, word: &str) -> bool {
    words.split(' ').any(|one| one == word)
}

/// Whether a heading contains any of the space-separated `words`, such as `dns` in `PrimaryDNS1`. A word of more than
/// four bytes also matches inside a compound.
pub(crate) fn heading_has_any_word(heading: &str, words: &str) -> bool {
    let letters: Vec<char> = heading.nfc().collect();
    let mut spaced = String::new();
    for (at, letter) in letters.iter().enumerate() {
        let is_lower = |at: usize| letters.get(at).is_some_and(|one| one.is_lowercase());
        if letter.is_uppercase() && (is_lower(at.wrapping_sub(1)) || is_lower(at + 1)) {
            spaced.push(' ');
        }
        spaced.push(*letter);
    }
    // Also search the heading without splitting it at capitals, because a capital may be inside a word, as in `iLO`.
    spaced.push(' ');
    spaced.extend(letters);
    let parts = spaced.split(|one: char| !one.is_alphabetic());
    let whole = normalize_heading(heading);
    parts
        .map(normalize_heading)
        .any(|part| word_list_contains(words, &part))
        || (words.split(' ')).any(|word| word.len() > 4 && whole.contains(word))
}

pub(crate) fn is_same_heading(one: &str, other: &str) -> bool {
    let plain = normalize_heading(one);
    one == other || (!plain.is_empty() && plain == normalize_heading(other))
}

/// Converts a heading to a valid label key in lowercase.
pub(crate) fn label_key(heading: &str) -> String {
    let mut key = sanitize_name(heading).unwrap_or_else(|| normalize_heading(heading));
    key.truncate(key.floor_char_boundary(ipam_types::name::LABEL_KEY_BYTES_MAX));
    key.to_lowercase()
}
