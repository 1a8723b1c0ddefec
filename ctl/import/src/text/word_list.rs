//! The vocabulary for reading sheets that the import shares with the web console.
//!
//! The file `words.json` is in the console's directory, because the console has no build step. Its `proposals` are only
//! for the console, which asks the user to confirm each column.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

/// The shared vocabulary. Each list is a space-separated string of words in lowercase, without accents, spaces or
/// punctuation.
#[derive(Debug, Deserialize)]
pub(crate) struct WordList {
    /// For each field of `--column`, the headings that mean this field.
    pub(crate) headings: BTreeMap<String, String>,
    /// Headings that become labels of the same name.
    pub(crate) labels: String,
    /// Words that say that an address is unused.
    pub(crate) free: String,
    /// Words that say that a DHCP server leases a range.
    pub(crate) dynamic: String,
    /// Words that may accompany the `dynamic` words without changing their meaning. Any other word may reverse the
    /// meaning, as in "DHCP disabled".
    pub(crate) neutral: String,
}

pub(crate) static WORD_LIST: LazyLock<WordList> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../../../../node/ui/sheet/words.json"))
        .expect("words.json has every list")
});
