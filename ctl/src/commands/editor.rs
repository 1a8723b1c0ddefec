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

use ctl_core::args::DryRun;
use ctl_core::failure::CliError;
use ctl_core::input::{Tree, from_yaml};
use ctl_core::manifest::Kind;
use ctl_core::output;
use serde_json::{Map, Value};

use crate::interrupt::EditorGuard;

/// The maximum number of characters of the object's name in the temporary file's name, since file systems limit the
/// length of names.
const FILE_NAME_PART_MAX: usize = 64;

/// An object that is being edited as a temporary YAML file.
#[derive(Debug)]
pub(super) struct EditorDraft {
    kind: Kind,
    path: PathBuf,
    shown: Map<String, Value>,
}

impl EditorDraft {
    /// Writes the document, without server-assigned fields, to a temporary file.
    pub(super) fn write_temp_file(kind: Kind, name: &str, shown: &Value) -> Result<Self, CliError> {
        let mut shown = shown.as_object().cloned().unwrap_or_default();
        shown.remove("status");
        let text = output::yaml(&shown)?;
        let path = env::temp_dir().join(safe_temp_file_name(kind.word(), name, process::id()));
        let mut new = OpenOptions::new();
        new.write(true).create_new(true);
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut new, 0o600);
        let written = new.open(&path).and_then(|mut file| {
            writeln!(
                file,
                "# {} {name}. Removing a field resets it. Save without changes to abort.",
                kind.word()
            )?;
            file.write_all(text.as_bytes())
        });
        written.map_err(|source| file_io_failure("cannot write", &path, source))?;
        Ok(Self { kind, path, shown })
    }

    /// Runs the editor, and returns the changes when it exits.
    pub(super) async fn run_editor(&self) -> Result<Map<String, Value>, CliError> {
        let editor = ["VISUAL", "EDITOR"]
            .into_iter()
            .filter_map(|name| env::var(name).ok())
            .find(|command| !command.trim().is_empty())
            .ok_or_else(|| CliError::Usage("no editor: set VISUAL or EDITOR".to_owned()))?;
        let path = self.path.clone();
        // Run the editor through a shell, because `$VISUAL` or `$EDITOR` may contain flags. The trap makes the shell
        // keep waiting for the editor after Ctrl-C. Unlike an ignored signal, a trap is not inherited by the editor.
        let run = move || {
            Command::new("sh")
                .arg("-c")
                .arg(format!("trap : INT; {editor} \"$1\""))
                .arg("sh")
                .arg(path)
                .status()
        };
        let guard = EditorGuard::new();
        let ended = tokio::task::spawn_blocking(run).await;
        guard.resume_interrupt_handling().await;
        let ended = ended.unwrap_or_else(|error| Err(io::Error::other(error)));
        let status = ended.map_err(|source| file_io_failure("cannot edit", &self.path, source))?;
        if !status.success() {
            return Err(CliError::Aborted);
        }
        let text = fs::read_to_string(&self.path);
        let text = text.map_err(|source| file_io_failure("cannot read", &self.path, source))?;
        match from_yaml(&text).as_deref() {
            Ok([Tree(Value::Object(edited))]) => Ok(self.kind.fields().patch(&self.shown, edited)),
            Ok(_) => Err(CliError::File("the saved text is not an object".to_owned())),
            Err(error) => Err(CliError::File(format!(
                "the saved text is not YAML: {error}"
            ))),
        }
    }

    /// Removes the temporary file, or keeps it and prints its path if the changes were not applied. Returns `outcome`
    /// unchanged.
    pub(super) fn clean_up<T>(
        self,
        outcome: Result<T, CliError>,
        dry_run: DryRun,
    ) -> Result<T, CliError> {
        let settled = match &outcome {
            Ok(_) => !dry_run.dry_run,
            Err(failure) => matches!(failure, CliError::Aborted | CliError::Usage(_)),
        };
        if settled {
            // Ignore a failure, because a leftover temporary file is harmless.
            fs::remove_file(&self.path).ok();
        } else {
            output::note(&format!("your text is kept in {}", self.path.display()));
        }
        outcome
    }
}

/// Returns a name for the temporary file that is safe for any file system and editor. Colons are replaced, because some
/// of them treat a colon as a separator.
fn safe_temp_file_name(kind: &str, name: &str, process: u32) -> String {
    let name: String = name.chars().take(FILE_NAME_PART_MAX).collect();
    format!("ipamctl-{kind}-{}-{process}.yaml", name.replace(':', "_"))
}

fn file_io_failure(what: &str, path: &Path, source: io::Error) -> CliError {
    CliError::Local {
        what: format!("{what} {}", path.display()),
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_object_name_gives_valid_file_name() {
        let name = format!("{}:x", "n".repeat(250));
        let file = safe_temp_file_name("claim", &name, u32::MAX);
        assert!(file.len() <= 255 && !file.contains(':'), "{file}");
        assert_eq!(
            safe_temp_file_name("pool", "a:b", 7),
            "ipamctl-pool-a_b-7.yaml"
        );
    }
}
