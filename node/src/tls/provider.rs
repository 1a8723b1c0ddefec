//! Selects the cryptography provider for rustls.

use rustls::crypto::CryptoProvider;

/// ring: it builds within seconds, without tools beside the Rust toolchain's.
#[expect(
    deprecated,
    reason = "it has no key exchange that withstands quantum computers; what would, takes longer to build than ipamd"
)]
pub(super) fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
