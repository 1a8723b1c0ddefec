//! Earlier releases: the binaries of the previous one, and data that each of them wrote.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde::de::DeserializeOwned;

/// The version of the previous release.
pub const PREVIOUS: &str = "0.2.0";
/// Names a directory with the previous release's binaries.
const DIRECTORY: &str = "IPAM_TESTS_RELEASED";
/// Where they are otherwise, relative to the workspace. `.ci/released` has the same list.
const DEFAULT_DIRECTORIES: [&str; 2] = ["../shared/released/d53fd60", "target/released/0.2.0"];

/// The binaries of the previous release.
#[derive(Debug, Clone)]
pub struct Released {
    directory: PathBuf,
}

impl Released {
    /// Finds the binaries.
    pub fn find() -> Result<Self> {
        let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let named = std::env::var_os(DIRECTORY).map(PathBuf::from);
        let defaults = DEFAULT_DIRECTORIES.map(|directory| workspace.join(directory));
        let directories = named.map_or_else(|| defaults.to_vec(), |named| vec![named]);
        let mut candidates = directories.into_iter().map(|directory| Self { directory });
        let found = candidates.find(|released| {
            let binaries = [released.ipamd(), released.ipamctl(), released.ipam_cni()];
            binaries.iter().all(|binary| binary.is_file())
        });
        found.with_context(|| {
            format!("this test needs the binaries of {PREVIOUS}: build them with .ci/released, or set {DIRECTORY} to their directory")
        })
    }

    /// Its daemon.
    pub fn ipamd(&self) -> PathBuf {
        self.directory.join("ipamd")
    }

    /// Its CLI.
    pub fn ipamctl(&self) -> PathBuf {
        self.directory.join("ipamctl")
    }

    /// Its CNI plugin.
    pub fn ipam_cni(&self) -> PathBuf {
        self.directory.join("ipam-cni")
    }
}

/// The data that a release wrote, from `cluster-tests/data`.
#[derive(Debug, Clone, Copy)]
pub struct ReleasedData(pub &'static str);

impl ReleasedData {
    /// The path of one of its files, such as `ipamd.backup`.
    pub fn file(self, name: &str) -> PathBuf {
        let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("data");
        data.join(self.0).join(name)
    }

    /// The contents of one of its JSON files.
    pub fn json<T: DeserializeOwned>(self, name: &str) -> Result<T> {
        let path = self.file(name);
        let text = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        Ok(serde_json::from_str(&text)?)
    }

    /// Unpacks the data directories of the cluster `one` or `three` as `node-1` and so on.
    pub fn unpack(self, cluster: &str, into: &Path) -> Result<()> {
        let mut tar = Command::new("tar");
        tar.arg("-xJf").arg(self.file("data.tar.xz"));
        tar.arg("-C").arg(into).arg("--no-same-owner");
        tar.arg(format!("--transform=s,^{cluster}/,node-,"));
        ensure!(tar.arg(cluster).status()?.success(), "{tar:?}");
        Ok(())
    }
}
