//! Earlier releases: their binaries, and data that each of them wrote.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde::de::DeserializeOwned;

/// The version of the previous release.
pub const PREVIOUS_VERSION: &str = "0.7.0";

/// The binaries of a release.
#[derive(Debug, Clone)]
pub struct ReleasedBinaries {
    directory: PathBuf,
}

impl ReleasedBinaries {
    /// Asks `.ci/released` where the binaries of a version are.
    pub fn find(version: &str) -> Result<Self> {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../.ci/released");
        let found = Command::new(script).args(["--no-build", version]).output();
        let found = found.context("cannot run .ci/released")?;
        ensure!(found.status.success(), String::from_utf8(found.stderr)?);
        let directory = String::from_utf8(found.stdout)?.trim_end().into();
        Ok(Self { directory })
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
