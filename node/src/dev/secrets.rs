//! Certificates and tokens of `ipamd dev --secure`.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use raft_store::env::{Env, RealEnv};

use crate::tls::ca::{CaError, Make, make};

/// The directory with the development cluster's certificates and tokens.
#[derive(Debug, Clone)]
pub(super) struct DevSecretsDirectory {
    folder: PathBuf,
}

/// Why the development cluster's certificates or tokens could not be created.
#[derive(Debug, thiserror::Error)]
pub enum SecretsError {
    /// A certificate could not be created.
    #[error("cannot create a certificate")]
    Certificate(#[from] CaError),
    /// A token could not be written.
    #[error("cannot write a token file")]
    Token(#[from] io::Error),
}

impl DevSecretsDirectory {
    /// Issues a node certificate, and creates the CA and the admin token if they are missing.
    pub(super) fn create(directory: &Path, listen: SocketAddr) -> Result<Self, SecretsError> {
        let folder = directory.join("secrets");
        let env = RealEnv::new();
        let now = i64::try_from(env.wall_ms() / 1_000).unwrap_or(i64::MAX);
        if !folder.join("ca.key").exists() {
            let authority = folder.clone();
            make(
                &Make::Ca {
                    authority,
                    days: 3_650,
                },
                now,
            )?;
        }
        let node = Make::Node {
            authority: folder.clone(),
            name: "node".to_owned(),
            host: vec![listen.ip().to_string(), "localhost".to_owned()],
            days: 365,
            minutes: None,
        };
        make(&node, now)?;
        let secrets = Self { folder };
        if !secrets.token_path("admin").exists() {
            let token = format!("{:032x}{:032x}", env.random_u128(), env.random_u128());
            secrets.save_token("admin", &token)?;
        }
        Ok(secrets)
    }

    /// The CA certificate.
    pub(super) fn ca_certificate_path(&self) -> PathBuf {
        self.folder.join("ca.crt")
    }

    /// The file with a user's token.
    pub(super) fn token_path(&self, who: &str) -> PathBuf {
        self.folder.join(format!("{who}.token"))
    }

    /// Writes a user's token to a file that only its owner can read.
    pub(super) fn save_token(&self, who: &str, token: &str) -> io::Result<()> {
        let path = self.token_path(who);
        fs::write(&path, "")?;
        #[cfg(unix)]
        fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
        fs::write(&path, format!("{token}\n"))
    }

    /// The flags that secure a node.
    pub(super) fn serve_flags(&self) -> [(&'static str, PathBuf); 3] {
        let node = self.folder.join("node");
        [
            ("--tls-cert", node.clone()),
            ("--peer-cert", node),
            ("--bootstrap-token-file", self.token_path("admin")),
        ]
    }
}
