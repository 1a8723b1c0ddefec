//! Diagnoses why clients or peers would reject a certificate that loads without an error, such as one that has expired.

use std::time::Duration;

use api::pem;
use api::scalar::Time;
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

use super::certificate::Certificate;
use super::provider::select_crypto_provider;
use super::x509::{CertificateFields, CertificateValidity};

/// A reason why clients or peers would reject a certificate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum CertificateProblem {
    #[error("it or a certificate of its chain expired at {0}")]
    Expired(Time),
    #[error("it or a certificate of its chain is not valid before {0}")]
    NotYetValid(Time),
    #[error(
        "its extended key usage lacks serverAuth; issue it with `openssl req … -addext extendedKeyUsage=serverAuth,clientAuth`"
    )]
    NoServerAuth,
    #[error(
        "its extended key usage lacks clientAuth, which a node needs to connect to its peers; issue it with `openssl req … -addext extendedKeyUsage=serverAuth,clientAuth`"
    )]
    NoClientAuth,
    #[error("{}", pem::CA_AS_LEAF)]
    IsCa,
    #[error("it does not name {0}, the host at which peers reach this node")]
    OtherHost(String),
    #[error("it does not verify against --peer-ca: {0}")]
    Untrusted(String),
}

/// The inputs for the extra checks that peers make of a node's certificate: its CA and its host name.
#[derive(Debug, Clone, Copy)]
pub(super) struct PeerCertificateChecks<'a> {
    pub(super) roots: &'a RootCertStore,
    /// This node's host in the list of members.
    pub(super) host: Option<&'a str>,
}

/// The faults of a chain at the Unix time `now`.
pub(super) fn diagnose_chain(
    chain: &[CertificateDer<'_>],
    peers: Option<PeerCertificateChecks<'_>>,
    now: i64,
) -> Vec<CertificateProblem> {
    let (Some(leaf), Some(fields)) = (
        Certificate::from_chain(chain),
        chain.first().and_then(CertificateFields::parse),
    ) else {
        return Vec::new();
    };
    let time = |seconds: i64| Time(u64::try_from(seconds).unwrap_or(0).saturating_mul(1_000));
    let periods = CertificateValidity::periods_along_chain(chain);
    let ends = periods.iter().map(|one| one.not_after).min().unwrap_or(now);
    let begins = periods
        .iter()
        .map(|one| one.not_before)
        .max()
        .unwrap_or(now);
    let mut faults = Vec::new();
    faults.extend((ends < now).then(|| CertificateProblem::Expired(time(ends))));
    faults.extend((begins > now).then(|| CertificateProblem::NotYetValid(time(begins))));
    faults.extend(fields.is_ca().then_some(CertificateProblem::IsCa));
    faults.extend(
        (!fields.allows_key_usage(|it| it.server_auth)).then_some(CertificateProblem::NoServerAuth),
    );
    let Some(PeerCertificateChecks { roots, host }) = peers else {
        return faults;
    };
    faults.extend(
        (!fields.allows_key_usage(|it| it.client_auth)).then_some(CertificateProblem::NoClientAuth),
    );
    // Verify the chain only if no fault was found above. Verification stops at its first error, which would only repeat
    // that fault.
    if faults.is_empty() {
        faults.extend(verify_chain(chain, roots, now).err().map(|error| {
            let error = format!("{error:?}");
            CertificateProblem::Untrusted(pem::explain(&error).map_or(error, str::to_owned))
        }));
    }
    let unnamed = host.filter(|host| !leaf.names(host));
    faults.extend(unnamed.map(|host| CertificateProblem::OtherHost(host.to_owned())));
    faults
}

fn verify_chain(
    chain: &[CertificateDer<'_>],
    roots: &RootCertStore,
    now: i64,
) -> Result<(), webpki::Error> {
    let (leaf, intermediates) = chain.split_first().ok_or(webpki::Error::BadDer)?;
    let now = Duration::from_secs(u64::try_from(now).unwrap_or(0));
    let leaf = EndEntityCert::try_from(leaf)?;
    // Verify the chain for both client and server use, because an intermediate certificate may restrict the usage too.
    for usage in [KeyUsage::client_auth(), KeyUsage::server_auth()] {
        leaf.verify_for_usage(
            select_crypto_provider()
                .signature_verification_algorithms
                .all,
            &roots.roots,
            intermediates,
            UnixTime::since_unix_epoch(now),
            usage,
            None,
            None,
        )?;
    }
    Ok(())
}
