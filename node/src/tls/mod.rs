//! TLS: the certificates of each port, as their files are now, and what a connection begins with.
//!
//! Invariants:
//! 1. Files that cannot be used, or that clients or peers would newly refuse, change nothing: the
//!    previous ones stay in use, and the log, `/readyz` and a metric say so.
//! 2. A connection keeps the certificates that it began with, so that new ones end none.
//! 3. No key stands in a log, an error or a `Debug`.

mod anyone;
pub mod authority;
mod certificate;
mod door;
mod fault;
mod files;
mod keys;
mod provider;
mod seldom;
mod trust;
mod x509;

pub(crate) use anyone::trusting_anyone;
pub use certificate::{Certificate, host_of};
pub(crate) use door::certificate_of;
pub use door::{Connection, Door, Refused};
pub use files::{Files, TlsError};
pub use keys::{Keys, Port};
pub(crate) use seldom::Seldom;
pub(crate) use trust::trusting;
