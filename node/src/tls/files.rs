//! Reads a port's TLS files: the certificate chain, its private key, and the CA certificates for verifying the other side.

use std::fmt;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::text_file;

/// The file names in a mounted secret, as cert-manager and `kubectl create secret tls` write them.
const CERTIFICATE_FILE_NAME: &str = "tls.crt";
const KEY_FILE_NAME: &str = "tls.key";
const CA_FILE_NAME: &str = "ca.crt";

/// The paths of a port's certificate files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Files {
    /// The certificate chain.
    pub certificate: PathBuf,
    /// The file with the certificate's private key.
    pub key: PathBuf,
    /// The CA certificates for verifying clients or peers.
    pub authority: Option<PathBuf>,
}

/// The contents of a port's certificate, key and CA files.
#[derive(PartialEq, Eq)]
pub(super) struct TlsFileContents {
    pub(super) certificate: Vec<u8>,
    pub(super) key: Vec<u8>,
    pub(super) authority: Option<Vec<u8>>,
}

impl fmt::Debug for TlsFileContents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsFileContents").finish_non_exhaustive()
    }
}

/// Why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("{}", text_file::describe_read_error(path, error))]
    Unreadable {
        /// The file that could not be read.
        path: PathBuf,
        /// The OS error.
        error: io::Error,
    },
    /// A file lacks the expected PEM section.
    #[error("{} has no {what} in PEM format, which begins with `-----BEGIN`", path.display())]
    Missing {
        /// The file that lacks the PEM section.
        path: PathBuf,
        /// The expected section.
        what: &'static str,
    },
    /// A key or certificate is in a format or of a type that is not supported.
    #[error("{} cannot be used: {reason}", path.display())]
    Unsupported {
        /// The file with the unsupported key or certificate.
        path: PathBuf,
        /// The cause and the remedy.
        reason: &'static str,
    },
    /// The private key does not match the certificate.
    #[error("the key in {} does not match the certificate in {}", key.display(), certificate.display())]
    OtherKey {
        /// The certificate's file.
        certificate: PathBuf,
        /// The key's file.
        key: PathBuf,
    },
    /// The file was read, but its contents are invalid.
    #[error("the certificate in {} cannot be used: {reason}", path.display())]
    Unusable {
        /// The file with the unusable certificate.
        path: PathBuf,
        /// What is wrong with the certificate.
        reason: String,
    },
}

impl TlsError {
    /// The error for a file in which `what` was not found.
    pub(super) fn missing_from_pem(path: &Path, pem: &[u8], what: &'static str) -> Self {
        let path = path.to_owned();
        match api::pem::format_problem(pem) {
            Some(reason) => Self::Unsupported { path, reason },
            None => Self::Missing { path, what },
        }
    }
}

/// Reads a PEM file, and normalizes its text, so that it parses whichever editor saved it.
pub(super) fn read_pem(path: &Path) -> Result<Vec<u8>, TlsError> {
    let file = fs::read(path).map_err(|error| TlsError::Unreadable {
        path: path.to_owned(),
        error,
    })?;
    Ok(api::pem::normalized(&file))
}

impl Files {
    /// Resolves files, or directories that use the file names of a Kubernetes secret. `None` if nothing was given; an error names
    /// the missing flag.
    ///
    /// # Errors
    /// A key without a certificate, or the reverse.
    pub fn named(
        certificate: Option<&Path>,
        key: Option<&Path>,
        authority: Option<&Path>,
        [certificate_switch, key_switch]: [&'static str; 2],
    ) -> Result<Option<Self>, &'static str> {
        let Some(certificate) = certificate else {
            let is_named = key.is_some() || authority.is_some();
            return if is_named {
                Err(certificate_switch)
            } else {
                Ok(None)
            };
        };
        let in_folder = |path: &Path, name: &str| {
            if path.is_dir() {
                path.join(name)
            } else {
                path.to_owned()
            }
        };
        let key = match key {
            Some(key) => in_folder(key, KEY_FILE_NAME),
            None if certificate.is_dir() => certificate.join(KEY_FILE_NAME),
            None => return Err(key_switch),
        };
        Ok(Some(Self {
            certificate: in_folder(certificate, CERTIFICATE_FILE_NAME),
            key,
            authority: authority.map(|path| in_folder(path, CA_FILE_NAME)),
        }))
    }

    /// Defaults the CA to the one in the certificate's directory.
    #[must_use]
    pub fn or_sibling_ca(mut self) -> Self {
        let beside = self.certificate.with_file_name(CA_FILE_NAME);
        let is_folder = self.certificate.ends_with(CERTIFICATE_FILE_NAME) && beside.exists();
        self.authority = self.authority.or(is_folder.then_some(beside));
        self
    }

    pub(super) fn read(&self) -> Result<TlsFileContents, TlsError> {
        Ok(TlsFileContents {
            certificate: read_pem(&self.certificate)?,
            key: read_pem(&self.key)?,
            authority: self.authority.as_deref().map(read_pem).transpose()?,
        })
    }
}
