//! The TLS client configuration for outgoing requests: trusts a given CA, or else the system's root certificates.

use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};

use super::files::{TlsError, read_pem};
use super::provider::select_crypto_provider;

/// A client configuration that trusts a given CA, or else the system's root certificates, or else Mozilla's.
///
/// # Errors
/// [`TlsError`]: the file cannot be read, or has no certificate.
pub(crate) fn client_config_with_ca(
    authority: Option<&Path>,
) -> Result<Arc<ClientConfig>, TlsError> {
    let mut roots = RootCertStore::empty();
    if let Some(path) = authority {
        let pem = read_pem(path)?;
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&pem).flatten());
        if roots.is_empty() {
            return Err(TlsError::missing_from_pem(path, &pem, "certificate"));
        }
    } else {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        // Fall back to Mozilla's root certificates if the system has none, as in the container image.
        if roots.is_empty() {
            roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
        }
    }
    let config = ClientConfig::builder_with_provider(Arc::new(select_crypto_provider()))
        .with_safe_default_protocol_versions()
        .expect("the provider has the versions that are safe")
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(config))
}
