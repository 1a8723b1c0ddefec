//! Which network namespaces are gone.
//!
//! The agent may run in a container that does not see the machine's namespaces: then every one of them seems to be gone. So
//! a namespace counts as gone only if another one of the same folder is seen to live, which proves that the folder is the
//! machine's. A file that is there without a namespace behind it proves nothing: a container to which new mounts do not
//! propagate sees just that.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::statfs;

/// The file system of namespaces (`NSFS_MAGIC` in linux/magic.h).
const NSFS: i64 = 0x6e73_6673;
/// The first namespace of processes: `PROC_PID_INIT_INO` in the kernel's sources.
const HOST_PID_NAMESPACE: &str = "pid:[4026531836]";

/// What is seen at a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    Present,
    Gone,
    Unknown,
}

/// The folders that are seen to have living namespaces.
#[derive(Debug, Default)]
pub(super) struct Namespaces {
    dirs: BTreeSet<PathBuf>,
    /// Processes have the numbers here that the runtime knows.
    in_host_pid_namespace: bool,
}

impl Namespaces {
    /// Looks at all paths that are known.
    pub(super) fn seen<'a>(paths: impl Iterator<Item = &'a Path>) -> Self {
        let living = paths.filter(|path| is_namespace(path));
        let processes = fs::read_link("/proc/self/ns/pid");
        Self {
            dirs: living.filter_map(dir).collect(),
            in_host_pid_namespace: processes
                .is_ok_and(|link| link == Path::new(HOST_PID_NAMESPACE)),
        }
    }

    /// At least one namespace of the machine is seen.
    pub(super) fn are_visible(&self) -> bool {
        !self.dirs.is_empty()
    }

    pub(super) fn presence(&self, path: &Path) -> Presence {
        if is_namespace(path) {
            return Presence::Present;
        }
        let is_missing =
            fs::symlink_metadata(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
        let is_proven = if path.starts_with("/proc") {
            self.in_host_pid_namespace
        } else {
            dir(path).is_some_and(|dir| self.dirs.contains(&dir))
        };
        if is_missing && is_proven {
            Presence::Gone
        } else {
            Presence::Unknown
        }
    }
}

fn is_namespace(path: &Path) -> bool {
    path.is_absolute() && statfs(path).is_ok_and(|found| found.f_type == NSFS)
}

/// The folder of a path by its real name: `/var/run` is `/run`.
fn dir(path: &Path) -> Option<PathBuf> {
    fs::canonicalize(path.parent()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_is_gone_only_where_others_are_seen() {
        let own = Path::new("/proc/self/ns/net");
        let dir = tempfile::tempdir().unwrap();
        let (missing, empty) = (dir.path().join("a"), dir.path().join("b"));
        fs::write(&empty, "").unwrap();
        let blind = Namespaces::seen([missing.as_path(), &empty].into_iter());
        assert!(!blind.are_visible());
        assert_eq!(blind.presence(own), Presence::Present);
        assert_eq!(blind.presence(&missing), Presence::Unknown);
        let seeing = Namespaces {
            dirs: BTreeSet::from([dir.path().canonicalize().unwrap()]),
            in_host_pid_namespace: false,
        };
        assert_eq!(seeing.presence(&missing), Presence::Gone);
        assert_eq!(seeing.presence(&empty), Presence::Unknown);
        assert_eq!(
            seeing.presence(Path::new("/proc/4194305/ns/net")),
            Presence::Unknown
        );
        assert_eq!(seeing.presence(Path::new("")), Presence::Unknown);
    }
}
