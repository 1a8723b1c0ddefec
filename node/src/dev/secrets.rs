//! Certificates and tokens of `ipamd dev --secure`.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use raft_store::env::{Env, RealEnv};

use crate::tls::ca::{CaError, Make, make};

/// Where they are.
#[derive(Debug, Clone)]
pub(super) struct Secrets {
    folder: PathBuf,
}

/// Why there are none.
#[derive(Debug, thiserror::Error)]
pub enum SecretsError {
    /// No certificate could be made.
    #[error("no certificate")]
    Certificate(#[from] CaError),
    /// A token could not be written.
    #[error("no token")]
    Token(#[from] io::Error),
}

impl Secrets {
    /// Makes what is not there yet.
    pub(super) fn make(directory: &Path, listen: SocketAddr) -> Result<Self, SecretsError> {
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
        };
        make(&node, now)?;
        let secrets = Self { folder };
        if !secrets.token("admin").exists() {
            let token = format!("{:032x}{:032x}", env.random_u128(), env.random_u128());
            secrets.keep("admin", &token)?;
        }
        Ok(secrets)
    }

    /// The certificate of the nodes' authority.
    pub(super) fn authority(&self) -> PathBuf {
        self.folder.join("ca.crt")
    }

    /// The file with somebody's token.
    pub(super) fn token(&self, who: &str) -> PathBuf {
        self.folder.join(format!("{who}.token"))
    }

    /// Writes somebody's token, for him alone.
    pub(super) fn keep(&self, who: &str, token: &str) -> io::Result<()> {
        let path = self.token(who);
        fs::write(&path, "")?;
        #[cfg(unix)]
        fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
        fs::write(&path, format!("{token}\n"))
    }

    /// The switches of a node.
    pub(super) fn flags(&self) -> [(&'static str, PathBuf); 3] {
        let node = self.folder.join("node");
        [
            ("--tls-cert", node.clone()),
            ("--peer-cert", node),
            ("--bootstrap-token-file", self.token("admin")),
        ]
    }
}
