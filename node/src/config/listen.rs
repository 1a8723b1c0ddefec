//! Finds the local node's HTTP address from its environment variables and configuration file, for `ipamd health`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use super::{ConfigError, ServeFlags, required};

/// The subset of the `serve` flags that locates the HTTP listener.
#[derive(Debug)]
pub(crate) struct ListenFlags {
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) tls_cert: Option<PathBuf>,
}

impl ListenFlags {
    /// Fills the unset fields from the configuration file.
    pub(crate) fn or_of_file(self, file: Option<&Path>) -> Result<Self, ConfigError> {
        let Some(file) = file else { return Ok(self) };
        let file = ServeFlags::of_file(file)?;
        Ok(Self {
            listen: self.listen.or(file.listen),
            tls_cert: self.tls_cert.or(file.tls_cert),
        })
    }

    pub(crate) fn address(&self) -> Result<SocketAddr, ConfigError> {
        required(self.listen, "listen")
    }
}
