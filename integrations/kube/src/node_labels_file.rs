//! Copies the labels of this host's Node to `node.json`, from which `ipam-cni` reads the values for `nodeLabels`.
//!
//! 1. The file has the kernel's boot ID. The plugin ignores a file from an earlier boot, since the host may have moved.
//! 2. The file is removed while the Node does not exist, since the Node may return with other labels.
//! 3. The file stays while the API server is unreachable and when the agent exits, so that pods keep starting.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::json;
use tempfile::NamedTempFile;
use tokio::time::timeout;

use crate::files::read_trimmed_file;
use crate::kubernetes::{KubernetesClient, Node, NodeLabels, Watched};
use crate::log::{LoggedProblems, log_to_stderr};

/// The kernel's boot ID, which is the same in all containers of a host.
const BOOT_ID_FILE: &str = "/proc/sys/kernel/random/boot_id";
/// How often the watch of the Node is renewed. That is how long a dead connection can hide a change of the labels.
const WATCH_RENEWAL_SECONDS: u32 = 60;
/// How soon a failed write is repeated, and a file that was edited or deleted is written again.
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Watches the Node `name`, and keeps its labels in the file. Returns only if it cannot start.
pub(crate) async fn keep_node_labels_file(
    kubernetes: &KubernetesClient,
    name: &str,
    file: &Path,
) -> Result<()> {
    let boot_id = read_trimmed_file(Path::new(BOOT_ID_FILE))?;
    let mut watched = Watched::<Node>::start_for_name(kubernetes, name, WATCH_RENEWAL_SECONDS)?;
    let mut problems = LoggedProblems::default();
    loop {
        drop(timeout(FILE_CHECK_INTERVAL, watched.changed()).await);
        let Some(nodes) = watched.last_seen() else {
            continue;
        };
        let labels = nodes.get(name).map(|node| &node.labels);
        let problem = match (update_file(file, &boot_id, labels), labels) {
            (Err(error), _) => Some(format!("{error:#}")),
            (Ok(()), None) => Some(format!(
                "Node {name} does not exist, so new pods of networks with nodeLabels wait"
            )),
            (Ok(()), Some(_)) => None,
        };
        problems.replace_and_return_new(problem);
    }
}

/// Writes the labels if the file differs, or removes the file if `labels` is `None`.
fn update_file(file: &Path, boot_id: &str, labels: Option<&NodeLabels>) -> Result<()> {
    let Some(labels) = labels else {
        return match fs::remove_file(file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.with_context(|| format!("cannot remove {}", file.display())),
        };
    };
    let labels: BTreeMap<&str, &str> = labels.pairs().collect();
    let content = json!({"bootId": boot_id, "labels": labels}).to_string();
    if fs::read_to_string(file).is_ok_and(|there| there == content) {
        return Ok(());
    }
    let written = replace_atomically(file, &content);
    written.with_context(|| format!("cannot write {}", file.display()))?;
    log_to_stderr(&format!("wrote the Node's labels to {}", file.display()));
    Ok(())
}

/// Replaces the file in one step, because the plugin may read it at any time.
fn replace_atomically(file: &Path, content: &str) -> io::Result<()> {
    let folder = file.parent().ok_or(ErrorKind::InvalidInput)?;
    let mut temporary = NamedTempFile::new_in(folder)?;
    temporary.write_all(content.as_bytes())?;
    temporary.as_file().sync_all()?;
    temporary.persist(file)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_follows_the_labels_and_the_boot_and_ends_with_the_node() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("node.json");
        for (boot_id, rack) in [("1", "a"), ("1", "b"), ("2", "b")] {
            let labels = NodeLabels::from_iter([("rack", rack)]);
            update_file(&file, boot_id, Some(&labels)).unwrap();
            let expected = format!(r#"{{"bootId":"{boot_id}","labels":{{"rack":"{rack}"}}}}"#);
            assert_eq!(fs::read_to_string(&file).unwrap(), expected);
        }
        for _ in 0..2 {
            update_file(&file, "2", None).unwrap();
            assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
        }
    }
}
