//! Lists the Rust source files of the workspace, and checks their length and their `Debug` implementations.

use std::fs;
use std::path::{Path, PathBuf};

const SOURCE_FILE_LINES_MAX: usize = 600;

#[test]
fn no_source_file_exceeds_600_lines() {
    let files = workspace_rust_files();
    let line_count = |file: &PathBuf| {
        let text = fs::read_to_string(file).expect("a source file");
        text.lines().count()
    };
    let long: Vec<_> = files
        .iter()
        .map(|file| (file, line_count(file)))
        .filter(|(_, lines)| *lines > SOURCE_FILE_LINES_MAX)
        .collect();
    assert!(
        long.is_empty(),
        "longer than {SOURCE_FILE_LINES_MAX} lines: {long:#?}"
    );
}

/// A rename does not reach a name in a string.
#[test]
fn debug_implementations_print_the_name_of_their_type() {
    let first_word = |text: &str| -> String {
        text.chars()
            .take_while(char::is_ascii_alphanumeric)
            .collect()
    };
    for file in workspace_rust_files() {
        let text = fs::read_to_string(&file).expect("a source file");
        // In two parts, so that this file does not match.
        for rest in text.split(concat!("Debug", " for ")).skip(1) {
            let body = rest.split_once("}\n").map_or(rest, |(body, _)| body);
            let printed = first_word(body.split('"').nth(1).unwrap_or_default());
            if printed.starts_with(char::is_uppercase) {
                assert_eq!(printed, first_word(rest), "{}", file.display());
            }
        }
    }
}

fn workspace_rust_files() -> Vec<PathBuf> {
    let parts = ["src", "tests", "benches", "examples"];
    let directories = crate_directories().into_iter();
    let directories = directories.flat_map(|directory| parts.map(|part| directory.join(part)));
    let files: Vec<_> = directories.flat_map(|path| rust_files(&path)).collect();
    assert!(files.len() > 20, "too few source files: {files:?}");
    files
}

pub(crate) fn workspace_root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("the crate is in the workspace")
}

/// The directories of the workspace's members.
pub(crate) fn crate_directories() -> Vec<PathBuf> {
    let manifest = fs::read_to_string(workspace_root().join("Cargo.toml")).expect("the manifest");
    let (_, rest) = manifest.split_once("\nmembers = [").expect("its members");
    let (members, _) = rest.split_once(']').expect("the end of the list");
    let members = members.split('"').skip(1).step_by(2);
    members.map(|name| workspace_root().join(name)).collect()
}

/// The Rust files in a directory and its subdirectories, if it exists.
pub(crate) fn rust_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten() {
        let path = entry.expect("a directory entry").path();
        if path.is_dir() {
            files.extend(rust_files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files
}
