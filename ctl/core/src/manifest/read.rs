//! Reads manifest documents from files and directories.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::DocumentLocation;
use crate::failure::CliError;
use crate::input::documents::of_text;
use crate::input::text::{named, unreadable, whole};
use crate::output;

/// The file extensions that are read in a directory.
const MANIFEST_FILE_EXTENSIONS: &[&str] = &["yaml", "yml", "json", "jsonl"];

/// The unvalidated documents that were read from the input files.
#[derive(Debug, Default)]
pub(super) struct LoadedManifests {
    pub(super) documents: Vec<(DocumentLocation, Value)>,
    /// The files without any document.
    pub(super) empty_files: Vec<String>,
}

impl LoadedManifests {
    fn load_file(&mut self, path: &Path) -> Result<(), CliError> {
        let (name, before) = (named(path), self.documents.len());
        parse_manifest_documents(&name, &whole(path)?, &mut self.documents)?;
        if self.documents.len() == before {
            self.empty_files.push(name);
        }
        Ok(())
    }
}

/// Reads every document of the files, and of the files directly in the directories, in name order.
pub(super) fn load_manifests(files: &[PathBuf]) -> Result<LoadedManifests, CliError> {
    let mut found = LoadedManifests::default();
    for file in files {
        if file.as_os_str() != "-" && file.is_dir() {
            for path in list_manifest_files(file)? {
                found.load_file(&path)?;
            }
        } else {
            found.load_file(file)?;
        }
    }
    if found.documents.is_empty() {
        return Err(CliError::File("the files contain no documents".to_owned()));
    }
    Ok(found)
}

fn list_manifest_files(folder: &Path) -> Result<Vec<PathBuf>, CliError> {
    let (mut paths, mut others) = (Vec::new(), Vec::new());
    for entry in fs::read_dir(folder).map_err(|source| unreadable(folder, source))? {
        let path = entry.map_err(|source| unreadable(folder, source))?.path();
        let ending = path.extension().and_then(|ending| ending.to_str());
        let is_read = ending.is_some_and(|ending| {
            MANIFEST_FILE_EXTENSIONS
                .iter()
                .any(|known| ending.eq_ignore_ascii_case(known))
        });
        // Skip the `._` metadata files that macOS writes on other file systems.
        let name = path.file_name().map(|name| name.to_string_lossy());
        if name.is_some_and(|name| name.starts_with("._")) {
            continue;
        }
        if path.is_file() && is_read {
            paths.push(path);
        } else if let Some(name) = path
            .file_name()
            .map(|name| name.to_string_lossy().into_owned())
        {
            others.push(name);
        }
    }
    // Name the ignored files: `--prune` would delete the objects that they describe.
    others.retain(|name| !name.starts_with('.'));
    if !others.is_empty() {
        others.sort();
        let text = format!(
            "ignored in {}: {} (only .yaml, .yml, .json and .jsonl files are read)",
            folder.display(),
            others.join(", ")
        );
        output::note(&text);
    }
    paths.sort();
    Ok(paths)
}

/// Parses the documents of `text`, and appends each to `into` with its location in `file`.
pub(super) fn parse_manifest_documents(
    file: &str,
    text: &str,
    into: &mut Vec<(DocumentLocation, Value)>,
) -> Result<(), CliError> {
    let found = of_text(text).map_err(|reason| CliError::File(format!("{file} {reason}")))?;
    into.extend(found.into_iter().map(|found| {
        let location = DocumentLocation {
            file: file.to_owned(),
            document: found.document,
            item: found.item,
        };
        (location, found.value)
    }));
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::fmt::Write as _;

    use super::*;

    fn parse_sample_documents(text: &str) -> Result<Vec<String>, String> {
        let mut found = Vec::new();
        parse_manifest_documents("f", text, &mut found).map_err(|failure| failure.to_string())?;
        Ok(found
            .into_iter()
            .map(|(location, value)| format!("{location}: {value}"))
            .collect())
    }

    #[test]
    fn multiple_documents_and_lists_are_read() {
        let table = [
            (
                "a: 1\n---\n# nothing\n---\nb: x\n",
                vec![r#"f, document 1: {"a":1}"#, r#"f, document 2: {"b":"x"}"#],
            ),
            (
                "{\"a\": 1}\n{\"a\": 2}",
                vec![r#"f, document 1: {"a":1}"#, r#"f, document 2: {"a":2}"#],
            ),
            (
                "kind: List\nitems:\n- a: 1\n- a: 2\n",
                vec![
                    r#"f, document 1, item 1: {"a":1}"#,
                    r#"f, document 1, item 2: {"a":2}"#,
                ],
            ),
            (
                "kind: IPPoolList\nitems: []\n---\nc: 10.0.0.0/8\n",
                vec![r#"f, document 2: {"c":"10.0.0.0/8"}"#],
            ),
            (
                "[{\"a\": 1}, {\"a\": 2}]",
                vec![
                    r#"f, document 1, item 1: {"a":1}"#,
                    r#"f, document 1, item 2: {"a":2}"#,
                ],
            ),
            (
                "{\"items\": [{\"a\": 1}], \"revision\": 7}",
                vec![r#"f, document 1, item 1: {"a":1}"#],
            ),
            ("{a: x}\n", vec![r#"f, document 1: {"a":"x"}"#]),
            (
                "kind: List\nitems: 7\n",
                vec![r#"f, document 1: {"items":7,"kind":"List"}"#],
            ),
        ];
        for (text, expected) in table {
            assert_eq!(parse_sample_documents(text).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn duplicate_keys_and_syntax_errors_are_rejected() {
        for text in [
            "a: 1\na: 2\n",
            "{\"a\": 1, \"a\": 2}",
            "{\"a\": {\"b\": 1, \"b\": 2}}",
            "a: [1\n",
            "a: {b: 1, b: 2}\n",
            "{\"a\": 1",
        ] {
            assert!(parse_sample_documents(text).is_err(), "{text}");
        }
    }

    #[test]
    #[ignore = "takes a quarter of a minute"]
    fn large_yaml_file_is_read_and_the_word_no_is_not_a_boolean() {
        let many = "a: {b: [1, 2], c: no}\n---\n".repeat(60_000);
        let found = parse_sample_documents(&many).unwrap();
        assert_eq!(found.len(), 60_000);
        assert_eq!(
            found[59_999],
            r#"f, document 60000: {"a":{"b":[1,2],"c":"no"}}"#
        );
    }

    #[test]
    fn yaml_alias_bomb_is_rejected() {
        let mut text = "a: &a [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for (name, before) in ('b'..='i').zip('a'..) {
            let ten = [format!("*{before}").as_str(); 10].join(", ");
            writeln!(text, "{name}: &{name} [{ten}]").unwrap();
        }
        assert!(parse_sample_documents(&text).is_err());
    }

    #[test]
    fn directory_yields_only_manifest_files_in_name_order() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("b.yml", "n: 2"),
            ("a.yaml", "n: 1"),
            ("c.json", "{\"n\": 3}"),
            ("D.YAML", "n: 0"),
            ("d.txt", "n: 4"),
        ] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        fs::create_dir(folder.path().join("e.yaml")).unwrap();
        let found = load_manifests(&[folder.path().to_owned()]).unwrap();
        let numbers: Vec<&Value> = found
            .documents
            .iter()
            .map(|(_, value)| &value["n"])
            .collect();
        assert_eq!(numbers, [0, 1, 2, 3]);
        let missing = load_manifests(&[folder.path().join("none.yaml")]).unwrap_err();
        assert_matches!(missing, CliError::Local { .. });
        let empty = tempfile::tempdir().unwrap();
        assert!(load_manifests(&[empty.path().to_owned()]).is_err());
    }
}
