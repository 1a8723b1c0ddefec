//! Selects the cryptography provider for rustls.

use rustls::crypto::CryptoProvider;

/// Returns ring as the cryptography provider, because it builds within seconds and needs no extra tools.
#[expect(
    deprecated,
    reason = "it has no post-quantum key exchange; providers that do take longer to build than ipamd"
)]
pub(crate) fn select_crypto_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
