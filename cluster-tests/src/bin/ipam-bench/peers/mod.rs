//! The systems that the benchmarks compare ipamd with: etcd, PostgreSQL and host-local.
//!
//! They are started from Debian's packages, if installed. Each is used through its native features, with as few round
//! trips as possible.

pub(crate) mod etcd;
pub(crate) mod host_local;
pub(crate) mod postgres;

use std::path::{Path, PathBuf};

use clap::ValueEnum;

/// A system to compare with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Peer {
    /// A three-node etcd cluster (Debian package `etcd-server`)
    Etcd,
    /// A single PostgreSQL server (Debian package `postgresql`)
    Postgres,
    /// The CNI plugin host-local (Debian package `containernetworking-plugins`)
    HostLocal,
}

impl Peer {
    /// The path of its binary, or the package to install.
    pub(crate) fn program(self) -> Result<PathBuf, String> {
        let (found, package) = match self {
            Self::Etcd => (on_path("etcd"), "etcd-server"),
            Self::Postgres => (postgres::folder(), "postgresql"),
            Self::HostLocal => (
                existing("/usr/lib/cni/host-local"),
                "containernetworking-plugins",
            ),
        };
        found.ok_or_else(|| format!("not installed; Debian has it in {package}"))
    }
}

fn on_path(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).find_map(|folder| existing(folder.join(name)))
}

fn existing(path: impl AsRef<Path>) -> Option<PathBuf> {
    path.as_ref().exists().then(|| path.as_ref().to_owned())
}
