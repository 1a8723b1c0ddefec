//! The new content of a static file.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub(super) struct StaticFileDraft<'a> {
    pub(super) path: &'a Path,
    /// Byte text.
    pub(super) text: String,
    /// The original, if it has credentials.
    pub(super) access_from: Option<&'a Path>,
    pub(super) summary: String,
    pub(super) remarks: Vec<String>,
}

impl StaticFileDraft<'_> {
    pub(super) fn include_remarks(includes: &[PathBuf]) -> impl Iterator<Item = String> {
        let paths = BTreeSet::from_iter(includes).into_iter();
        paths.map(|path| {
            format!(
                "it has a copy of {}, and no longer includes that file",
                path.display()
            )
        })
    }
}
