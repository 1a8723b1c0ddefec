//! Reads the small files that Kubernetes mounts into a pod.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

/// Reads a text file, and trims leading and trailing white space.
pub(crate) fn read_trimmed_file(path: &Path) -> Result<String> {
    let text = fs::read_to_string(path);
    let text = text.with_context(|| format!("cannot read {}", path.display()))?;
    Ok(text.trim().to_owned())
}
