//! TLS for the HTTP and peer ports: loads and reloads certificates, and accepts connections.
//!
//! Invariants:
//! 1. New files that are unusable, or that clients or peers would newly reject, change nothing: the previous ones stay in use, and
//!    the log, `/readyz` and a metric report it.
//! 2. A connection keeps the certificates with which it began, so a reload closes no connection.
//! 3. No private key appears in a log, an error or `Debug` output.

mod acceptor;
pub mod ca;
mod certificate;
mod diagnose;
mod files;
mod keys;
mod log_throttle;
mod provider;
mod trust;
mod x509;

pub(crate) use acceptor::peer_certificate;
pub use acceptor::{Acceptor, Connection, Refused};
pub use certificate::{Certificate, host_of};
pub use files::{Files, TlsError};
pub use keys::{Keys, Port};
pub(crate) use log_throttle::LogThrottle;
pub(crate) use provider::select_crypto_provider;
pub(crate) use trust::client_config_with_ca;
