//! Detects whether a pod's network namespace still exists.
//!
//! If the agent's container cannot see the host's namespaces, all of them appear to be missing. A namespace therefore
//! counts as gone only if another one in the same directory is visible. A plain file at a namespace's path proves
//! nothing: that is what a container without mount propagation sees.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::statfs;

/// The file system type of namespaces (`NSFS_MAGIC` in linux/magic.h).
const NSFS_MAGIC: i64 = 0x6e73_6673;
/// The initial PID namespace (`PROC_PID_INIT_INO` in the kernel).
const HOST_PID_NAMESPACE: &str = "pid:[4026531836]";

/// The state of the namespace at a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NamespacePresence {
    Present,
    Gone,
    Unknown,
}

/// The directories in which at least one network namespace is visible.
#[derive(Debug, Default)]
pub(super) struct VisibleNamespaceDirs {
    dirs: BTreeSet<PathBuf>,
    /// Whether the agent runs in the host's PID namespace, and so sees the same process IDs as the runtime.
    in_host_pid_namespace: bool,
}

impl VisibleNamespaceDirs {
    /// Probes all known namespace paths.
    pub(super) fn probe<'a>(paths: impl Iterator<Item = &'a Path>) -> Self {
        let existing = paths.filter(|path| is_namespace(path));
        let processes = fs::read_link("/proc/self/ns/pid");
        Self {
            dirs: existing.filter_map(canonical_parent_dir).collect(),
            in_host_pid_namespace: processes
                .is_ok_and(|link| link == Path::new(HOST_PID_NAMESPACE)),
        }
    }

    /// Whether at least one of the host's namespaces is visible.
    pub(super) fn is_any_namespace_visible(&self) -> bool {
        !self.dirs.is_empty()
    }

    pub(super) fn presence(&self, path: &Path) -> NamespacePresence {
        if is_namespace(path) {
            return NamespacePresence::Present;
        }
        let is_missing =
            fs::symlink_metadata(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
        let is_proven = if path.starts_with("/proc") {
            self.in_host_pid_namespace
        } else {
            canonical_parent_dir(path).is_some_and(|dir| self.dirs.contains(&dir))
        };
        if is_missing && is_proven {
            NamespacePresence::Gone
        } else {
            NamespacePresence::Unknown
        }
    }
}

fn is_namespace(path: &Path) -> bool {
    path.is_absolute() && statfs(path).is_ok_and(|found| found.f_type == NSFS_MAGIC)
}

/// The canonical parent directory, so that `/var/run` equals `/run`.
fn canonical_parent_dir(path: &Path) -> Option<PathBuf> {
    fs::canonicalize(path.parent()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespace_counts_as_gone_only_if_others_are_visible() {
        let own = Path::new("/proc/self/ns/net");
        let dir = tempfile::tempdir().unwrap();
        let (missing, empty) = (dir.path().join("a"), dir.path().join("b"));
        fs::write(&empty, "").unwrap();
        let without_mounts = VisibleNamespaceDirs::probe([missing.as_path(), &empty].into_iter());
        assert!(!without_mounts.is_any_namespace_visible());
        assert_eq!(without_mounts.presence(own), NamespacePresence::Present);
        assert_eq!(
            without_mounts.presence(&missing),
            NamespacePresence::Unknown
        );
        let with_mounts = VisibleNamespaceDirs {
            dirs: BTreeSet::from([dir.path().canonicalize().unwrap()]),
            in_host_pid_namespace: false,
        };
        assert_eq!(with_mounts.presence(&missing), NamespacePresence::Gone);
        assert_eq!(with_mounts.presence(&empty), NamespacePresence::Unknown);
        assert_eq!(
            with_mounts.presence(Path::new("/proc/4194305/ns/net")),
            NamespacePresence::Unknown
        );
        assert_eq!(
            with_mounts.presence(Path::new("")),
            NamespacePresence::Unknown
        );
    }
}
