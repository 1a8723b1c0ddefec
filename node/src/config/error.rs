//! Configuration errors, each of which names its flag.

use std::net::SocketAddr;
use std::path::PathBuf;

/// Why the configuration is invalid.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The configuration file cannot be read.
    #[error("the configuration file {path} cannot be read")]
    FileUnreadable {
        /// The configuration file's path.
        path: PathBuf,
        /// Why the file could not be read.
        source: std::io::Error,
    },
    /// The file has an unknown key or a value of the wrong type, or is not TOML.
    #[error("the configuration file {path} is invalid: {reason}")]
    FileInvalid {
        /// The configuration file's path.
        path: PathBuf,
        /// What is wrong in the file, and where.
        reason: String,
    },
    /// A required setting is missing.
    #[error(
        "{flag} is missing; set the flag --{flag}, the environment variable {variable}, or the key `{flag}` in the configuration file"
    )]
    Missing {
        /// The flag's name without dashes.
        flag: &'static str,
        /// The flag's environment variable.
        variable: String,
    },
    /// A value is of the right kind but out of bounds.
    #[error("{flag} is {given}; expected {allowed}")]
    OutOfBounds {
        /// The flag's name without dashes.
        flag: &'static str,
        /// The given value.
        given: String,
        /// The allowed values.
        allowed: &'static str,
    },
    /// Two settings conflict, or one requires another.
    #[error("{0}")]
    Contradiction(&'static str),
    /// The node id cannot be derived from the host name.
    #[error(
        "the host name `{host_name}` does not end in -ORDINAL, so --cluster-dns cannot derive the node id; run it as a pod of a StatefulSet, or set --node-id"
    )]
    NoOrdinal {
        /// The host name.
        host_name: String,
    },
    /// A port would be reachable from other hosts without authentication, and `--insecure` is not set.
    #[error(
        "{flag} is {address}, which other hosts can reach, but that port has no authentication; set --tls-cert and --bootstrap-token-file for clients and --peer-cert for peers, or listen on 127.0.0.1 or [::1], or set --insecure if you trust the network"
    )]
    Insecure {
        /// The flag's name without dashes.
        flag: &'static str,
        /// The address on which the port would listen.
        address: SocketAddr,
    },
    /// `--test-clock` is set without `--insecure`. The test clock lets anyone expire every claim lease and grace
    /// period.
    #[error(
        "--test-clock lets any request advance the clock that expires leases and grace periods; it is only for tests, and requires --insecure"
    )]
    TestClock,
}

pub(super) fn require_flag<T>(value: Option<T>, flag: &'static str) -> Result<T, ConfigError> {
    value.ok_or_else(|| ConfigError::Missing {
        flag,
        variable: env_var_for_flag(flag),
    })
}

pub(super) fn out_of_bounds_error(
    flag: &'static str,
    given: &impl ToString,
    allowed: &'static str,
) -> ConfigError {
    ConfigError::OutOfBounds {
        flag,
        given: given.to_string(),
        allowed,
    }
}

/// The environment variable of a flag: `node-id` is `IPAMD_NODE_ID`.
pub(super) fn env_var_for_flag(flag: &str) -> String {
    format!("IPAMD_{}", flag.to_ascii_uppercase().replace('-', "_"))
}
