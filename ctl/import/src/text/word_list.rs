//! The words that both the import and the web console know in a sheet.
//!
//! The file is in the console's directory, because the console has no build step. Its `proposals` are only for the console,
//! which asks for a confirmation of each column.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

/// Space-separated lists of words without case, accents, spaces and marks.
#[derive(Debug, Deserialize)]
pub(crate) struct WordList {
    /// Headings, by the field of `--column` that they mean.
    pub(crate) headings: BTreeMap<String, String>,
    /// Headings that become labels of the same name.
    pub(crate) labels: String,
    /// Words that say that nobody has an address.
    pub(crate) free: String,
    /// Words that say that a DHCP server leases a range.
    pub(crate) dynamic: String,
    /// Words that may accompany those. Any other word may reverse the meaning, as in "DHCP disabled".
    pub(crate) neutral: String,
}

pub(crate) static WORD_LIST: LazyLock<WordList> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../../../../node/ui/sheet/words.json"))
        .expect("words.json has every list")
});
