//! Whom a client believes that it speaks to ipamd, where an endpoint begins with `https`.

use std::fmt;

use api::pem;
use reqwest::{Certificate, ClientBuilder, Identity};
use rustls::InconsistentKeys;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use crate::InvalidOptions;

/// The authorities that the nodes' certificates may be from.
#[derive(Clone, Default)]
pub struct Trust {
    /// Certificates in PEM form; without any, what the machine trusts.
    authorities: Option<Vec<u8>>,
    /// What this client shows: a certificate and its key in PEM form.
    shown: Option<Vec<u8>>,
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trust").finish_non_exhaustive()
    }
}

impl Trust {
    /// Those that this machine trusts.
    pub fn of_the_machine() -> Self {
        Self::default()
    }

    /// These alone: certificates in PEM form.
    pub fn only(authorities: impl Into<Vec<u8>>) -> Self {
        Self {
            authorities: Some(authorities.into()),
            shown: None,
        }
    }

    /// With a certificate of this client and its key, both in PEM form, by which nodes may know it.
    #[must_use]
    pub fn showing(self, certificate_and_key: impl Into<Vec<u8>>) -> Self {
        Self {
            shown: Some(certificate_and_key.into()),
            ..self
        }
    }

    /// Why the certificate and key of [`Trust::showing`] cannot be used, with the remedy.
    pub fn certificate_problem(&self) -> Option<String> {
        identity_problem(&pem::normalized(self.shown.as_ref()?))
    }

    /// Sets the HTTP library up. Without an endpoint that needs them no certificates are read: a machine may have none.
    pub(crate) fn apply(
        &self,
        builder: ClientBuilder,
        needed: bool,
    ) -> Result<ClientBuilder, InvalidOptions> {
        install_provider();
        let builder = match &self.shown {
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

/// Why a certificate and its key cannot be used. The HTTP library only says "builder error".
fn identity_problem(file: &[u8]) -> Option<String> {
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
    install_provider();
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

/// Gives TLS something to calculate with, unless the process has chosen already.
#[expect(
    deprecated,
    reason = "ring has no key exchange that withstands quantum computers; a program that wants one installs its own provider first"
)]
fn install_provider() {
    rustls::crypto::ring::default_provider()
        .install_default()
        .ok();
}
