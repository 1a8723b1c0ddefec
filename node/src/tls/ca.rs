//! `ipamd cert`: creates a CA and issues node and client certificates, for operators who have no CA.

use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use tempfile::Builder;
use time::OffsetDateTime;
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};

use super::provider::select_crypto_provider;
use super::x509::CertificateFields;

/// The CA's common name.
const CA_COMMON_NAME: &str = "ipamd authority";
/// Allowance for clock skew: certificates are backdated by this much, so that a new one is valid on every host.
const CERTIFICATE_BACKDATE_SECONDS: i64 = 3_600;
const DAY_SECONDS: i64 = 86_400;

/// A certificate's validity period.
#[derive(Debug, Clone, Copy)]
struct ValidityPeriod {
    /// The current time in Unix seconds, from which the period counts.
    now: i64,
    seconds: i64,
}

impl ValidityPeriod {
    fn starting_now_for_days(now: i64, days: u32) -> Self {
        let seconds = i64::from(days) * DAY_SECONDS;
        Self { now, seconds }
    }
}

/// The subcommands of `ipamd cert`.
#[derive(Debug, Clone, clap::Subcommand)]
pub enum Make {
    /// Create a CA: the public certificate DIR/ca.crt and the private key DIR/ca.key
    Ca {
        /// The CA's directory; created if it does not exist
        #[arg(value_name = "DIR")]
        authority: PathBuf,
        /// Validity period in days
        #[arg(long, value_name = "DAYS", default_value_t = 3_650, value_parser = clap::value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
    /// Create a node's certificate in DIR/NAME, for both HTTPS and peer connections
    Node {
        /// The CA's directory
        #[arg(value_name = "DIR")]
        authority: PathBuf,
        /// Name of the node, and of its directory
        #[arg(value_name = "NAME")]
        name: String,
        /// A host name or address at which clients or peers reach the node, such as ipamd-0.peers.ipam.svc or *.peers.ipam.svc
        #[arg(long, value_name = "HOST", required = true, value_parser = parse_certificate_host)]
        host: Vec<String>,
        /// Validity period in days
        #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3_650))]
        days: u32,
        /// Validity period in minutes, to test a renewal
        #[arg(long, value_name = "MINUTES", conflicts_with = "days", value_parser = clap::value_parser!(u16).range(1..))]
        minutes: Option<u16>,
    },
    /// Create a client certificate in DIR/NAME
    Client {
        /// The CA's directory
        #[arg(value_name = "DIR")]
        authority: PathBuf,
        /// Name of the client, and of its directory
        #[arg(value_name = "NAME")]
        name: String,
        /// Validity period in days
        #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3_650))]
        days: u32,
    },
}

/// Why no CA or certificate was created.
#[derive(Debug, thiserror::Error)]
pub enum CaError {
    /// A CA already exists. Replacing it would invalidate its certificates.
    #[error("{} already exists; choose another directory, or remove it if nothing uses it", .0.display())]
    AlreadyExists(PathBuf),
    /// There is no CA in the directory.
    #[error("cannot read {}; create a CA with `ipamd cert ca {}`", path.display(), folder.display())]
    NoCa {
        /// The CA's file that could not be read.
        path: PathBuf,
        /// The CA's directory.
        folder: PathBuf,
        /// The OS error.
        source: io::Error,
    },
    /// The CA's certificate does not match its key, or was not created by `ipamd cert ca`.
    #[error("{} and its ca.key were not created by `ipamd cert ca`; for another CA, use that CA's own tools", .0.display())]
    ForeignCa(PathBuf),
    /// The name of the node or client cannot be used as a directory name.
    #[error("{0:?} is not a valid name; use letters, digits, `.`, `-` and `_`")]
    Name(String),
    /// A client's certificate would replace a node's, or the other way round.
    #[error("{} has another kind of certificate; a node and a client need different names", .0.display())]
    OtherKind(PathBuf),
    /// A host or the CA is not valid in a certificate.
    #[error("cannot create the certificate")]
    Certificate(#[from] rcgen::Error),
    /// A file cannot be written.
    #[error("cannot write {}", path.display())]
    Unwritable {
        /// The file that could not be written.
        path: PathBuf,
        /// The OS error.
        source: io::Error,
    },
}

/// Checks that a host has no scheme or port, which a certificate cannot contain.
fn parse_certificate_host(text: &str) -> Result<String, String> {
    let is_address = text.parse::<std::net::IpAddr>().is_ok();
    if is_address || !text.contains(['/', ':', ' ']) {
        Ok(text.to_owned())
    } else {
        Err(
            "expected only a host name or an address, without https:// and without a port"
                .to_owned(),
        )
    }
}

/// Creates the requested CA or certificate at this Unix time, and returns a message with its path.
///
/// # Errors
/// [`CaError`].
pub fn make(what: &Make, now: i64) -> Result<String, CaError> {
    match what {
        Make::Ca { authority, days } => {
            create_ca(authority, ValidityPeriod::starting_now_for_days(now, *days))
        }
        Make::Node {
            authority,
            name,
            host,
            days,
            minutes,
        } => {
            let mut wanted = CertificateParams::new(host.clone())?;
            wanted.extended_key_usages = vec![
                ExtendedKeyUsagePurpose::ServerAuth,
                ExtendedKeyUsagePurpose::ClientAuth,
            ];
            let mut validity = ValidityPeriod::starting_now_for_days(now, *days);
            if let Some(minutes) = *minutes {
                validity.seconds = i64::from(minutes) * 60;
            }
            let folder = issue_certificate(authority, name, wanted, validity)?;
            let folder = folder.display();
            Ok(format!(
                "{folder} has the node's certificate. Use it with\n  --tls-cert {folder} --peer-cert {folder}\n"
            ))
        }
        Make::Client {
            authority,
            name,
            days,
        } => {
            let mut wanted = CertificateParams::default();
            wanted.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
            let folder = issue_certificate(
                authority,
                name,
                wanted,
                ValidityPeriod::starting_now_for_days(now, *days),
            )?;
            Ok(format!("{} has the certificate.\n", folder.display()))
        }
    }
}

fn create_ca(folder: &Path, span: ValidityPeriod) -> Result<String, CaError> {
    let (certificate, key) = (folder.join("ca.crt"), folder.join("ca.key"));
    if let Some(there) = [&certificate, &key].into_iter().find(|file| file.exists()) {
        return Err(CaError::AlreadyExists(there.clone()));
    }
    let mut wanted =
        set_validity_and_common_name(CertificateParams::default(), CA_COMMON_NAME, span);
    wanted.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    wanted.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let pair = KeyPair::generate()?;
    let made = wanted.self_signed(&pair)?;
    write_file_atomically(&key, &pair.serialize_pem(), true)?;
    write_file_atomically(&certificate, &made.pem(), false)?;
    let folder = folder.display();
    Ok(format!(
        "Created a CA in {folder}. Keep {folder}/ca.key off the nodes. Create certificates with\n  ipamd cert node {folder} node-1 --host HOST\n"
    ))
}

/// Creates a directory with a certificate signed by the CA, replacing an existing certificate of the same kind.
fn issue_certificate(
    authority: &Path,
    name: &str,
    wanted: CertificateParams,
    span: ValidityPeriod,
) -> Result<PathBuf, CaError> {
    let is_letter = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    if name.starts_with('.') || name.is_empty() || !name.chars().all(is_letter) {
        return Err(CaError::Name(name.to_owned()));
    }
    let read = |file: &str| {
        let path = authority.join(file);
        fs::read_to_string(&path).map_err(|source| CaError::NoCa {
            path,
            folder: authority.to_owned(),
            source,
        })
    };
    let (certificate, key) = (read("ca.crt")?, read("ca.key")?);
    let issuer = Issuer::new(
        set_validity_and_common_name(CertificateParams::default(), CA_COMMON_NAME, span),
        KeyPair::from_pem(&key)?,
    );
    let mut wanted = set_validity_and_common_name(wanted, name, span);
    wanted.use_authority_key_identifier_extension = true;
    wanted.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    let pair = KeyPair::generate()?;
    let made = wanted.signed_by(&pair, &issuer)?;
    if !is_signed_by_ca(made.der(), certificate.as_bytes()) {
        return Err(CaError::ForeignCa(authority.join("ca.crt")));
    }
    let folder = authority.join(name);
    if let Ok(existing) = CertificateDer::from_pem_file(folder.join("tls.crt"))
        && is_for_node(&existing) != is_for_node(made.der())
    {
        return Err(CaError::OtherKind(folder));
    }
    write_file_atomically(&folder.join("ca.crt"), &certificate, false)?;
    write_file_atomically(&folder.join("tls.key"), &pair.serialize_pem(), true)?;
    write_file_atomically(&folder.join("tls.crt"), &made.pem(), false)?;
    Ok(folder)
}

fn is_for_node(certificate: &CertificateDer<'_>) -> bool {
    CertificateFields::parse(certificate)
        .is_some_and(|it| it.allows_key_usage(|usage| usage.server_auth))
}

/// Whether a certificate verifies against this CA.
fn is_signed_by_ca(certificate: &CertificateDer<'_>, authority: &[u8]) -> bool {
    let Ok(authority) = CertificateDer::from_pem_slice(authority) else {
        return false;
    };
    let (Ok(certificate), Ok(anchor)) = (
        EndEntityCert::try_from(certificate),
        anchor_from_trusted_cert(&authority),
    ) else {
        return false;
    };
    let anchors = [anchor];
    let believed = certificate.verify_for_usage(
        select_crypto_provider()
            .signature_verification_algorithms
            .all,
        &anchors,
        &[],
        UnixTime::now(),
        KeyUsage::client_auth(),
        None,
        None,
    );
    believed.is_ok()
}

fn set_validity_and_common_name(
    mut wanted: CertificateParams,
    name: &str,
    span: ValidityPeriod,
) -> CertificateParams {
    let at = |seconds| OffsetDateTime::from_unix_timestamp(seconds);
    let ends = span.now + span.seconds;
    if let (Ok(begins), Ok(ends)) = (at(span.now - CERTIFICATE_BACKDATE_SECONDS), at(ends)) {
        (wanted.not_before, wanted.not_after) = (begins, ends);
    }
    wanted.distinguished_name = rcgen::DistinguishedName::new();
    wanted.distinguished_name.push(DnType::CommonName, name);
    wanted
}

/// Writes a file atomically. A key is readable only by its owner.
fn write_file_atomically(path: &Path, text: &str, is_key: bool) -> Result<(), CaError> {
    let written = || {
        let folder = path.parent().unwrap_or(path);
        fs::create_dir_all(folder)?;
        let mode = Permissions::from_mode(if is_key { 0o600 } else { 0o644 });
        let mut file = Builder::new().permissions(mode).tempfile_in(folder)?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        Ok(file.into_temp_path().persist(path)?)
    };
    written().map_err(|source| CaError::Unwritable {
        path: path.to_owned(),
        source,
    })
}
