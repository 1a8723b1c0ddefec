//! The client's TLS configuration for `https` endpoints: trusted CAs and an optional client certificate.

use std::fmt;

use api::pem;
use reqwest::{Certificate, ClientBuilder, Identity};
use rustls::InconsistentKeys;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use crate::InvalidOptions;

/// TLS settings: the CAs that are trusted for the nodes' certificates, and an optional client certificate.
#[derive(Clone, Default)]
pub struct Trust {
    /// CA certificates in PEM format; `None` for the system's root certificates.
    authorities: Option<Vec<u8>>,
    /// The client certificate and its key, in PEM format.
    identity_pem: Option<Vec<u8>>,
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trust").finish_non_exhaustive()
    }
}

impl Trust {
    /// Trusts the system's root certificates.
    pub fn of_the_machine() -> Self {
        Self::default()
    }

    /// Trusts only these CA certificates, in PEM format.
    pub fn only(authorities: impl Into<Vec<u8>>) -> Self {
        Self {
            authorities: Some(authorities.into()),
            identity_pem: None,
        }
    }

    /// Adds a client certificate and its key, both in PEM format.
    #[must_use]
    pub fn showing(self, certificate_and_key: impl Into<Vec<u8>>) -> Self {
        Self {
            identity_pem: Some(certificate_and_key.into()),
            ..self
        }
    }

    /// Explains why the certificate and key of [`Trust::showing`] cannot be used, and how to fix that. `None` if there
    /// is no problem or no certificate.
    pub fn certificate_problem(&self) -> Option<String> {
        diagnose_client_identity(&pem::normalized(self.identity_pem.as_ref()?))
    }

    /// Configures the HTTP client. Root certificates are loaded only for `https` endpoints, since a host may have none.
    pub(crate) fn configure_client(
        &self,
        builder: ClientBuilder,
        needed: bool,
    ) -> Result<ClientBuilder, InvalidOptions> {
        install_crypto_provider();
        let builder = match &self.identity_pem {
            Some(file) => builder.identity(
                Identity::from_pem(&pem::normalized(file)).map_err(InvalidOptions::Http)?,
            ),
            None => builder,
        };
        let certificates = match &self.authorities {
            Some(file) => Certificate::from_pem_bundle(&pem::normalized(file)).unwrap_or_default(),
            None if needed => return Ok(builder),
            None => return Ok(builder.tls_certs_only([])),
        };
        if certificates.is_empty() {
            return Err(InvalidOptions::Authorities);
        }
        Ok(builder.tls_certs_only(certificates))
    }
}

/// Explains why the client certificate and key in `file` cannot be used; `None` if they can. The HTTP library itself
/// only says "builder error".
fn diagnose_client_identity(file: &[u8]) -> Option<String> {
    let chain: Vec<_> = CertificateDer::pem_slice_iter(file).flatten().collect();
    let (Ok(key), false) = (PrivateKeyDer::from_pem_slice(file), chain.is_empty()) else {
        let missing = if chain.is_empty() {
            "certificate"
        } else {
            "private key"
        };
        let missing = format!("it has no {missing} in PEM format, which begins with `-----BEGIN`");
        return Some(pem::format_problem(file).map_or(missing, str::to_owned));
    };
    install_crypto_provider();
    let provider = CryptoProvider::get_default()?.key_provider;
    let Ok(key) = provider.load_private_key(key.clone_key()) else {
        return Some(pem::key_problem(key.secret_der()).to_owned());
    };
    match CertifiedKey::new(chain, key).keys_match() {
        Err(rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            Some("the private key does not match the certificate".to_owned())
        }
        Ok(()) | Err(rustls::Error::InconsistentKeys(_)) => None,
        Err(error) => {
            let error = error.to_string();
            Some(pem::explain(&error).map_or(error, str::to_owned))
        }
    }
}

/// Installs a cryptography provider for rustls, unless the process already has one.
#[expect(
    deprecated,
    reason = "ring has no key exchange that withstands quantum computers; a program that wants one installs its own provider first"
)]
fn install_crypto_provider() {
    rustls::crypto::ring::default_provider()
        .install_default()
        .ok();
}
