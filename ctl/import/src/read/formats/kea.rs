//! Finds all files of a Kea lease log. Kea's lease file cleanup moves older leases to files that end in `.1`, `.2` and
//! `.completed`.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use ctl_core::input::text::{DecodingReader, SAVE_AS_UTF_8};

/// The file name suffixes of a Kea lease log, from the oldest file to the newest.
const LEASE_FILE_SUFFIXES: [&str; 4] = [".2", ".1", ".completed", ""];

/// The name of a Kea lease file without its suffix, such as `leases4.csv` for `leases4.csv.2`. All files of one lease
/// log share it.
pub(crate) fn lease_log_base_name(file: &str) -> &str {
    let base = LEASE_FILE_SUFFIXES
        .iter()
        .find_map(|ending| file.strip_suffix(ending));
    base.unwrap_or(file)
}

/// Lists all files of the Kea lease log that `path` belongs to, the oldest first. The list is empty if `path` is not a
/// Kea lease file.
pub(crate) fn list_lease_log_files(path: &Path) -> Vec<PathBuf> {
    // Accept an empty file too, because Kea may have just created the newest file of the log.
    let is_empty = path.metadata().is_ok_and(|file| file.len() == 0);
    let Some(name) = path
        .to_str()
        .filter(|_| is_empty || is_kea_lease_file(path))
    else {
        return Vec::new();
    };
    let all = LEASE_FILE_SUFFIXES
        .map(|ending| PathBuf::from(format!("{}{ending}", lease_log_base_name(name))));
    let is_of_log = |file: &PathBuf| file == path || is_kea_lease_file(file);
    all.into_iter().filter(is_of_log).collect()
}

fn is_kea_lease_file(path: &Path) -> bool {
    // Inspect only regular files. A pipe can be read only once, so the import would miss the bytes read here.
    if !path.is_file() {
        return false;
    }
    let mut head = Vec::new();
    let text = File::open(path).map(|file| DecodingReader::new(file, None, SAVE_AS_UTF_8));
    let read = text.and_then(|text| text.take(256).read_to_end(&mut head));
    read.is_ok() && String::from_utf8_lossy(&head).contains("valid_lifetime")
}
