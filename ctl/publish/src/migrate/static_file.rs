//! The new content of a static file.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub(super) struct StaticFileDraft<'a> {
    pub(super) path: &'a Path,
    /// The file's content. Each character stands for one byte, so that text in any encoding is copied unchanged; see
    /// `ctl_servers::source`.
    pub(super) text: String,
    /// The original file, if it contains credentials. A new static file then gets the original's owner and mode, unless
    /// the original is world-readable.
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
