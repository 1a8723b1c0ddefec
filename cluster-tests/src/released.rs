//! The binaries of the previous release, and data that each release wrote.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::de::DeserializeOwned;
use tempfile::TempDir;

use crate::{TestCluster, wait};

/// The version of the previous release.
pub const PREVIOUS_VERSION: &str = "0.7.0";

/// The binaries of the previous release.
#[derive(Debug, Clone)]
pub struct ReleasedBinaries {
    directory: PathBuf,
}

impl ReleasedBinaries {
    /// Asks `.ci/released` where the binaries are.
    pub fn find() -> Result<Self> {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../.ci/released");
        let found = Command::new(script).arg("--no-build").output();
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
    /// The data of every release, oldest first.
    pub const ALL: [Self; 7] = [
        Self("0.1.0"),
        Self("0.2.0"),
        Self("0.3.0"),
        Self("0.4.0"),
        Self("0.5.0"),
        Self("0.6.0"),
        Self("0.7.0"),
    ];

    /// Unpacks the files that the release's clients saved, and the data directory `node-1` that goes with them.
    pub fn unpack_clients(self, into: &Path) -> Result<()> {
        let mut tar = Command::new("tar");
        tar.arg("-xJf").arg(self.file("clients.tar.xz"));
        tar.arg("-C").arg(into).arg("--no-same-owner");
        ensure!(tar.status()?.success(), "{tar:?}");
        Ok(())
    }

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

    /// Starts a node on the data of [`Self::unpack_clients`], and waits until it has activated a served state version.
    pub async fn start_with_clients(self) -> Result<(TempDir, TestCluster)> {
        let home = TempDir::with_prefix("ipam-released-")?;
        self.unpack_clients(home.path())?;
        let cluster = TestCluster::unstarted(1, &[], Some(&[home.path().to_owned()]))?;
        let cluster = cluster.start_and_wait().await?;
        wait_for_served_version(&cluster).await?;
        Ok((home, cluster))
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

/// Waits until every node has activated the previous release's state version, which the leader does by itself.
pub async fn wait_for_served_version(cluster: &TestCluster) -> Result<()> {
    for id in cluster.ids() {
        wait::until("the activation", Duration::from_secs(30), || async {
            let status = cluster.status(id).await.ok()?;
            (status["stateVersion"] == allocator::rules::OLDEST_SERVED).then_some(())
        })
        .await?;
    }
    Ok(())
}
