//! Reads manifest documents from files and directories.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::DocumentLocation;
use crate::failure::Failure;
use crate::input::documents::of_text;
use crate::input::text::{named, unreadable, whole};
use crate::output;

/// The file extensions that are read in a directory.
const ENDINGS: &[&str] = &["yaml", "yml", "json", "jsonl"];

/// The documents in some files.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) documents: Vec<(DocumentLocation, Value)>,
    /// The files without any document.
    pub(super) empty: Vec<String>,
}

impl Contents {
    fn add(&mut self, path: &Path) -> Result<(), Failure> {
        let (name, before) = (named(path), self.documents.len());
        documents(&name, &whole(path)?, &mut self.documents)?;
        if self.documents.len() == before {
            self.empty.push(name);
        }
        Ok(())
    }
}

/// Reads every document of the files, and of the files directly in the directories, in name order.
pub(super) fn all(files: &[PathBuf]) -> Result<Contents, Failure> {
    let mut found = Contents::default();
    for file in files {
        if file.as_os_str() != "-" && file.is_dir() {
            for path in inside(file)? {
                found.add(&path)?;
            }
        } else {
            found.add(file)?;
        }
    }
    if found.documents.is_empty() {
        return Err(Failure::File("the files contain no documents".to_owned()));
    }
    Ok(found)
}

fn inside(folder: &Path) -> Result<Vec<PathBuf>, Failure> {
    let (mut paths, mut others) = (Vec::new(), Vec::new());
    for entry in fs::read_dir(folder).map_err(|source| unreadable(folder, source))? {
        let path = entry.map_err(|source| unreadable(folder, source))?.path();
        let ending = path.extension().and_then(|ending| ending.to_str());
        let is_read = ending.is_some_and(|ending| {
            ENDINGS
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

/// The documents of a text.
pub(super) fn documents(
    file: &str,
    text: &str,
    into: &mut Vec<(DocumentLocation, Value)>,
) -> Result<(), Failure> {
    let found = of_text(text).map_err(|reason| Failure::File(format!("{file} {reason}")))?;
    into.extend(found.into_iter().map(|found| {
        let place = DocumentLocation {
            file: file.to_owned(),
            document: found.document,
            item: found.item,
        };
        (place, found.value)
    }));
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;

    fn read(text: &str) -> Result<Vec<String>, String> {
        let mut found = Vec::new();
        documents("f", text, &mut found).map_err(|failure| failure.to_string())?;
        Ok(found
            .into_iter()
            .map(|(place, value)| format!("{place}: {value}"))
            .collect())
    }

    #[test]
    fn yaml_and_json_hold_several_documents_and_lists() {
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
            assert_eq!(read(text).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn a_key_that_stands_twice_and_text_that_is_no_document_are_errors() {
        for text in [
            "a: 1\na: 2\n",
            "{\"a\": 1, \"a\": 2}",
            "{\"a\": {\"b\": 1, \"b\": 2}}",
            "a: [1\n",
            "a: {b: 1, b: 2}\n",
            "{\"a\": 1",
        ] {
            assert!(read(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_file_may_be_long_and_words_are_text() {
        let many = "a: {b: [1, 2], c: no}\n---\n".repeat(60_000);
        let found = read(&many).unwrap();
        assert_eq!(found.len(), 60_000);
        assert_eq!(
            found[59_999],
            r#"f, document 60000: {"a":{"b":[1,2],"c":"no"}}"#
        );
    }

    #[test]
    fn a_few_lines_of_aliases_are_no_bomb() {
        let mut text = "a: &a [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
        for (name, before) in ('b'..='i').zip('a'..) {
            let ten = [format!("*{before}").as_str(); 10].join(", ");
            writeln!(text, "{name}: &{name} [{ten}]").unwrap();
        }
        assert!(read(&text).is_err());
    }

    #[test]
    fn a_directory_is_its_documents_by_name_and_nothing_else_of_it() {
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
        let found = all(&[folder.path().to_owned()]).unwrap();
        let numbers: Vec<&Value> = found
            .documents
            .iter()
            .map(|(_, value)| &value["n"])
            .collect();
        assert_eq!(numbers, [0, 1, 2, 3]);
        let missing = all(&[folder.path().join("none.yaml")]).unwrap_err();
        assert!(matches!(missing, Failure::Local { .. }));
        let empty = tempfile::tempdir().unwrap();
        assert!(all(&[empty.path().to_owned()]).is_err());
    }
}
