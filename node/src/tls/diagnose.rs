//! Diagnoses why clients or peers would reject a certificate that loads without an error, such as one that has expired.

use std::time::Duration;

use api::pem;
use api::scalar::Time;
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

use super::certificate::Certificate;
use super::provider::provider;
use super::x509::{CLIENT_AUTH, Fields, SERVER_AUTH, Validity};

/// One such reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Fault {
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

/// What peers check in addition.
#[derive(Debug, Clone, Copy)]
pub(super) struct Peers<'a> {
    pub(super) roots: &'a RootCertStore,
    /// This node's host in the list of members.
    pub(super) host: Option<&'a str>,
}

/// The faults of a chain at the Unix time `now`.
pub(super) fn faults(
    chain: &[CertificateDer<'_>],
    peers: Option<Peers<'_>>,
    now: i64,
) -> Vec<Fault> {
    let (Some(leaf), Some(fields)) = (Certificate::of(chain), chain.first().and_then(Fields::of))
    else {
        return Vec::new();
    };
    let time = |seconds: i64| Time(u64::try_from(seconds).unwrap_or(0).saturating_mul(1_000));
    let periods = Validity::along(chain);
    let ends = periods.iter().map(|one| one.ends).min().unwrap_or(now);
    let begins = periods.iter().map(|one| one.begins).max().unwrap_or(now);
    let mut faults = Vec::new();
    faults.extend((ends < now).then(|| Fault::Expired(time(ends))));
    faults.extend((begins > now).then(|| Fault::NotYetValid(time(begins))));
    faults.extend(fields.is_ca().then_some(Fault::IsCa));
    faults.extend((!fields.allows(SERVER_AUTH)).then_some(Fault::NoServerAuth));
    let Some(Peers { roots, host }) = peers else {
        return faults;
    };
    faults.extend((!fields.allows(CLIENT_AUTH)).then_some(Fault::NoClientAuth));
    // Verification stops at its first error, which would repeat one of those above.
    if faults.is_empty() {
        faults.extend(verify(chain, roots, now).err().map(|error| {
            let error = format!("{error:?}");
            Fault::Untrusted(pem::explain(&error).map_or(error, str::to_owned))
        }));
    }
    let unnamed = host.filter(|host| !leaf.names(host));
    faults.extend(unnamed.map(|host| Fault::OtherHost(host.to_owned())));
    faults
}

fn verify(
    chain: &[CertificateDer<'_>],
    roots: &RootCertStore,
    now: i64,
) -> Result<(), webpki::Error> {
    let (leaf, intermediates) = chain.split_first().ok_or(webpki::Error::BadDer)?;
    let now = Duration::from_secs(u64::try_from(now).unwrap_or(0));
    let leaf = EndEntityCert::try_from(leaf)?;
    // An intermediate may restrict the usage, too.
    for usage in [KeyUsage::client_auth(), KeyUsage::server_auth()] {
        leaf.verify_for_usage(
            provider().signature_verification_algorithms.all,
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
