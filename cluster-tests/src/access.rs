//! Test helpers for clusters with access control: the bootstrap token, further tokens, CAs and certificates.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cluster::{READY_TIMEOUT, TestCluster};
use crate::http::Connection;
use crate::{binary, wait};

/// The bootstrap admin token of [`start_secured_cluster`].
pub const ADMIN_TOKEN: &str = "0123456789abcdef0123456789abcdef0123456789abcdef";

/// Starts a cluster with access control and extra flags, and waits until it is ready. The directory contains the
/// bootstrap token.
pub async fn start_secured_cluster(size: u64, extra: &[&str]) -> Result<(TestCluster, TempDir)> {
    let folder = TempDir::with_prefix("ipam-access-")?;
    let file = folder.path().join("token");
    fs::write(&file, format!("{ADMIN_TOKEN}\n"))?;
    let file = file.to_str().context("a path")?;
    let flags = [&["--bootstrap-token-file", file], extra].concat();
    let cluster = TestCluster::unstarted(size, &flags, None)?;
    let cluster = cluster.start_and_wait().await?;
    for id in cluster.ids() {
        wait::until("access control is on", READY_TIMEOUT, || {
            let mut admin = cluster.connection(id).with_token(ADMIN_TOKEN);
            async move {
                let known = admin.get("/v1/tokens").await.ok()?;
                (known.status == 200).then_some(())
            }
        })
        .await?;
    }
    Ok((cluster, folder))
}

/// Creates a token, and returns its secret.
pub async fn create_token(admin: &mut Connection, name: &str, roles: Value) -> Result<String> {
    let body = json!({ "name": name, "roles": roles });
    let made = admin.post("/v1/tokens", &body).await?.expect(201)?;
    let token = made["token"].as_str().context("a token")?;
    ensure!(token.starts_with("ipam_") && token.len() == 69, "{token}");
    Ok(token.to_owned())
}

/// Test CAs and the certificates that they have signed.
#[derive(Debug)]
pub struct Certificates(TempDir);

impl Certificates {
    /// Creates CAs with these names.
    pub fn new(cas: &[&str]) -> Result<Self> {
        let certificates = Self(TempDir::with_prefix("ipam-certificates-")?);
        for ca in cas {
            certificates.run_ipamd_cert(&["ca", ca])?;
        }
        Ok(certificates)
    }

    /// Issues a new certificate for a node, and returns its directory.
    pub fn node(&self, ca: &str, name: &str, host: &str) -> Result<PathBuf> {
        self.run_ipamd_cert(&["node", ca, name, "--host", host])?;
        Ok(self.0.path().join(ca).join(name))
    }

    /// Issues a client certificate, and returns its directory.
    pub fn client(&self, ca: &str, name: &str) -> Result<PathBuf> {
        self.run_ipamd_cert(&["client", ca, name])?;
        Ok(self.0.path().join(ca).join(name))
    }

    /// The certificate of a CA.
    pub fn ca(&self, ca: &str) -> PathBuf {
        self.0.path().join(ca).join("ca.crt")
    }

    fn run_ipamd_cert(&self, arguments: &[&str]) -> Result<()> {
        let mut command = Command::new(binary::ipamd_path()?);
        command.arg("cert").args(arguments).current_dir(&self.0);
        let output = command.output()?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    }
}
