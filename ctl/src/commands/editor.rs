//! Edits an object in a text editor, as `kubectl edit` does.
//!
//! 1. Only the difference is sent, as a merge patch; a pool is edited only if nobody changed it meanwhile.
//! 2. The text is never lost: after a refusal or a dry run, the file is kept and its path is printed.
//! 3. Nobody else can read the file.

use std::env;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{self, Command};

use serde_json::{Map, Value};

use crate::args::DryRun;
use crate::failure::Failure;
use crate::input::{Tree, from_yaml};
use crate::interrupt::EditorGuard;
use crate::output;

/// Fields that the API merges by key. All others are replaced as a whole.
const MERGED: &[&str] = &["labels", "annotations", "quota", "dns", "parameters"];

/// The maximum length of the object's name within the file name, which the file system limits.
const FILE_NAME_PART_MAX: usize = 64;

/// A document in an editor.
#[derive(Debug)]
pub(super) struct Draft {
    path: PathBuf,
    shown: Map<String, Value>,
}

impl Draft {
    /// Writes the document, without server-assigned fields, to a temporary file.
    pub(super) fn write(kind: &str, name: &str, shown: &Value) -> Result<Self, Failure> {
        let mut shown = shown.as_object().cloned().unwrap_or_default();
        shown.remove("status");
        let text = serde_saphyr::to_string(&shown)
            .map_err(|error| Failure::File(format!("cannot write YAML: {error}")))?;
        let path = env::temp_dir().join(file_name(kind, name, process::id()));
        let mut new = OpenOptions::new();
        new.write(true).create_new(true);
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut new, 0o600);
        let written = new.open(&path).and_then(|mut file| {
            writeln!(
                file,
                "# {kind} {name}. Removing a field resets it. Save without changes to abort."
            )?;
            file.write_all(text.as_bytes())
        });
        written.map_err(|source| failed("cannot write", &path, source))?;
        Ok(Self { path, shown })
    }

    /// Runs the editor, and returns the changes when it exits.
    pub(super) async fn edited(&self) -> Result<Map<String, Value>, Failure> {
        let editor = ["VISUAL", "EDITOR"]
            .into_iter()
            .filter_map(|name| env::var(name).ok())
            .find(|command| !command.trim().is_empty())
            .ok_or_else(|| Failure::Usage("no editor: set VISUAL or EDITOR".to_owned()))?;
        let path = self.path.clone();
        // The variable may contain flags, so a shell parses it. The trap makes the shell wait for the editor after Ctrl-C; unlike
        // an ignored signal, it is not inherited.
        let run = move || {
            Command::new("sh")
                .arg("-c")
                .arg(format!("trap : INT; {editor} \"$1\""))
                .arg("sh")
                .arg(path)
                .status()
        };
        let lent = EditorGuard::lend();
        let ended = tokio::task::spawn_blocking(run).await;
        lent.take_back().await;
        let ended = ended.unwrap_or_else(|error| Err(io::Error::other(error)));
        let status = ended.map_err(|source| failed("cannot edit", &self.path, source))?;
        if !status.success() {
            return Err(Failure::Aborted);
        }
        let text = fs::read_to_string(&self.path);
        let text = text.map_err(|source| failed("cannot read", &self.path, source))?;
        match from_yaml(&text).as_deref() {
            Ok([Tree(Value::Object(edited))]) => Ok(difference(&self.shown, edited)),
            Ok(_) => Err(Failure::File("the saved text is not an object".to_owned())),
            Err(error) => Err(Failure::File(format!(
                "the saved text is not YAML: {error}"
            ))),
        }
    }

    /// Removes the file, or prints its path if its changes were not applied.
    pub(super) fn end<T>(self, outcome: Result<T, Failure>, dry_run: DryRun) -> Result<T, Failure> {
        let settled = match &outcome {
            Ok(_) => !dry_run.dry_run,
            Err(failure) => matches!(failure, Failure::Aborted | Failure::Usage(_)),
        };
        if settled {
            // A leftover temporary file is harmless.
            fs::remove_file(&self.path).ok();
        } else {
            output::note(&format!("your text is kept in {}", self.path.display()));
        }
        outcome
    }
}

/// A name that is safe for any file system and editor; some treat colons as separators.
fn file_name(kind: &str, name: &str, process: u32) -> String {
    let name: String = name.chars().take(FILE_NAME_PART_MAX).collect();
    format!("ipamctl-{kind}-{}-{process}.yaml", name.replace(':', "_"))
}

fn failed(what: &str, path: &Path, source: io::Error) -> Failure {
    Failure::Local {
        what: format!("{what} {}", path.display()),
        source,
    }
}

/// The merge patch (RFC 7396) that turns `from` into `to`.
fn difference(from: &Map<String, Value>, to: &Map<String, Value>) -> Map<String, Value> {
    let mut patch = Map::new();
    for field in from.keys().filter(|field| !to.contains_key(*field)) {
        patch.insert(field.clone(), Value::Null);
    }
    for (field, value) in to {
        match (from.get(field), value) {
            (Some(before), value) if before == value => {}
            (Some(Value::Object(before)), Value::Object(after))
                if MERGED.contains(&field.as_str()) =>
            {
                patch.insert(field.clone(), difference(before, after).into());
            }
            _ => drop(patch.insert(field.clone(), value.clone())),
        }
    }
    patch
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_longest_name_of_an_object_has_a_file() {
        let name = format!("{}:x", "n".repeat(250));
        let file = file_name("claim", &name, u32::MAX);
        assert!(file.len() <= 255 && !file.contains(':'), "{file}");
        assert_eq!(file_name("pool", "a:b", 7), "ipamctl-pool-a_b-7.yaml");
    }

    #[test]
    fn a_patch_is_what_differs_and_nothing_else() {
        let from = json!({ "name": "p", "drain": true, "labels": { "a": "1", "b": "2" }, "pool": { "tenant": "t", "name": "n" }, "cidrs": ["a"] });
        let table = [
            (from.clone(), json!({})),
            (
                json!({ "name": "p", "labels": { "a": "1", "c": "3" }, "pool": { "tenant": "t", "name": "m" }, "cidrs": ["a", "b"] }),
                json!({ "drain": null, "labels": { "b": null, "c": "3" }, "pool": { "tenant": "t", "name": "m" }, "cidrs": ["a", "b"] }),
            ),
            (
                json!({ "name": "p", "drain": true, "labels": { "a": "1", "b": "2" }, "pool": { "tenant": "t", "name": "n" }, "cidrs": ["a"], "dns": {} }),
                json!({ "dns": {} }),
            ),
            (
                json!({ "name": "p", "drain": true, "pool": { "tenant": "t", "name": "n" }, "cidrs": ["a"], "x": 1 }),
                json!({ "labels": null, "x": 1 }),
            ),
        ];
        for (to, patch) in table {
            let (before, after) = (from.as_object().unwrap(), to.as_object().unwrap());
            assert_eq!(Value::from(difference(before, after)), patch, "{to}");
        }
    }
}
