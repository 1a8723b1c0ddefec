//! TLS: the certificates of each port, as their files are now, and what a connection begins with.
//!
//! Invariants:
//! 1. Files that cannot be used, or that clients or peers would newly refuse, change nothing: the
//!    previous ones stay in use, and the log, `/readyz` and a metric say so.
//! 2. A connection keeps the certificates that it began with, so that new ones end none.
//! 3. No key stands in a log, an error or a `Debug`.

mod acceptor;
pub mod ca;
mod certificate;
mod diagnose;
mod files;
mod keys;
mod log_throttle;
mod no_verify;
mod provider;
mod trust;
mod x509;

pub(crate) use acceptor::certificate_of;
pub use acceptor::{Acceptor, Connection, Refused};
pub use certificate::{Certificate, host_of};
pub use files::{Files, TlsError};
pub use keys::{Keys, Port};
pub(crate) use log_throttle::LogThrottle;
pub(crate) use no_verify::trusting_anyone;
pub(crate) use trust::trusting;
