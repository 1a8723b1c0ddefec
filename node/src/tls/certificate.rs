//! The certificate that a TLS client or peer presented: the names in it, and its expiry.

use std::fmt;

use rustls::pki_types::{CertificateDer, ServerName};
use webpki::EndEntityCert;

use super::x509::{CertificateFields, CertificateValidity};

/// A certificate that a trusted CA has signed.
#[derive(Clone, PartialEq, Eq)]
pub struct Certificate {
    leaf: CertificateDer<'static>,
    /// The earliest expiry among the certificates of the chain, as a Unix time.
    not_after: Option<i64>,
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Certificate").finish_non_exhaustive()
    }
}

impl Certificate {
    /// The leaf of a chain; `None` if the chain is empty.
    pub(super) fn from_chain(chain: &[CertificateDer<'_>]) -> Option<Self> {
        Some(Self {
            leaf: chain.first()?.clone().into_owned(),
            not_after: CertificateValidity::first_to_expire(chain)
                .map(|validity| validity.not_after),
        })
    }

    /// The wall time at which this certificate or an intermediate certificate becomes invalid, which is one second
    /// after its `notAfter`.
    pub(crate) fn expires_at_ms(&self) -> Option<u64> {
        let ends = u64::try_from(self.not_after? + 1).unwrap_or(0);
        Some(ends.saturating_mul(1_000))
    }

    /// The subject's common name.
    pub(crate) fn common_name(&self) -> Option<String> {
        CertificateFields::parse(&self.leaf)?.common_name()
    }

    /// Whether this certificate is valid for `host`, which is a DNS name or an IP address. A wildcard such as
    /// `*.example.com` counts.
    pub fn names(&self, host: &str) -> bool {
        let Ok(host) = ServerName::try_from(host) else {
            return false;
        };
        let certificate = EndEntityCert::try_from(&self.leaf);
        certificate
            .is_ok_and(|certificate| certificate.verify_is_valid_for_subject_name(&host).is_ok())
    }
}

/// The host of `HOST:PORT`, without brackets.
pub fn host_of(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}
