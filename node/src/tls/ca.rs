//! `ipamd cert`: an authority and its certificates, for whoever has none.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use time::OffsetDateTime;
use webpki::{EndEntityCert, KeyUsage, anchor_from_trusted_cert};

use super::provider::provider;

/// The authority's name in its certificates.
const AUTHORITY: &str = "ipamd authority";
/// Clocks of machines differ by so much at most, so that a new certificate counts everywhere.
const CLOCKS_DIFFER: i64 = 3_600;
const DAY: i64 = 86_400;

/// For how long a certificate counts.
#[derive(Debug, Clone, Copy)]
struct Span {
    /// Unix time.
    now: i64,
    days: u32,
}

/// What `ipamd cert` makes.
#[derive(Debug, Clone, clap::Subcommand)]
pub enum Make {
    /// Make an authority: DIR/ca.crt, which everyone may see, and DIR/ca.key, which signs
    Ca {
        /// The authority's folder; made if it is not there
        #[arg(value_name = "DIR")]
        authority: PathBuf,
        /// How long it counts
        #[arg(long, value_name = "DAYS", default_value_t = 3_650, value_parser = clap::value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
    /// Make a node's certificate, for its clients and its peers: the folder DIR/NAME
    Node {
        /// The authority's folder
        #[arg(value_name = "DIR")]
        authority: PathBuf,
        /// Name of the node, and of the folder
        #[arg(value_name = "NAME")]
        name: String,
        /// A host name or address by which clients or peers reach it, such as ipamd-0.peers.ipam.svc or *.peers.ipam.svc
        #[arg(long, value_name = "HOST", required = true, value_parser = host)]
        host: Vec<String>,
        /// How long it counts
        #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3_650))]
        days: u32,
    },
    /// Make a client's certificate: the folder DIR/NAME
    Client {
        /// The authority's folder
        #[arg(value_name = "DIR")]
        authority: PathBuf,
        /// Name of the client, and of the folder
        #[arg(value_name = "NAME")]
        name: String,
        /// How long it counts
        #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3_650))]
        days: u32,
    },
}

/// Why nothing was made.
#[derive(Debug, thiserror::Error)]
pub enum CaError {
    /// Its certificates would count no more.
    #[error("{} is there already; name another folder, or remove it if nothing uses it", .0.display())]
    There(PathBuf),
    /// There is no authority in the folder.
    #[error("cannot read {}; `ipamd cert ca {}` makes an authority", path.display(), folder.display())]
    NoAuthority {
        /// The file that is not there.
        path: PathBuf,
        /// The folder.
        folder: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// The certificate is not that of the key, or not one of ours.
    #[error("{} and ca.key beside it are no authority that `ipamd cert ca` made; with another authority, use its own tools", .0.display())]
    OtherAuthority(PathBuf),
    /// The name cannot be a folder's.
    #[error("{0:?} is no name; use letters, digits, `.`, `-` and `_`")]
    Name(String),
    /// A host or the authority cannot stand in a certificate.
    #[error("no certificate can be made")]
    Certificate(#[from] rcgen::Error),
    /// A file cannot be written.
    #[error("cannot write {}", path.display())]
    Unwritable {
        /// The file.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
}

/// What stands before a port in a URL, which certificates do not name.
fn host(text: &str) -> Result<String, String> {
    let is_address = text.parse::<std::net::IpAddr>().is_ok();
    if is_address || !text.contains(['/', ':', ' ']) {
        Ok(text.to_owned())
    } else {
        Err("a host name or an address alone, without https:// and without a port".to_owned())
    }
}

/// Makes what is asked for at this Unix time, and says where it is.
///
/// # Errors
/// [`CaError`].
pub fn make(what: &Make, now: i64) -> Result<String, CaError> {
    match what {
        Make::Ca { authority, days } => make_authority(authority, Span { now, days: *days }),
        Make::Node {
            authority,
            name,
            host,
            days,
        } => {
            let mut wanted = CertificateParams::new(host.clone())?;
            wanted.extended_key_usages = vec![
                ExtendedKeyUsagePurpose::ServerAuth,
                ExtendedKeyUsagePurpose::ClientAuth,
            ];
            let folder = signed(authority, name, wanted, Span { now, days: *days })?;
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
            let folder = signed(authority, name, wanted, Span { now, days: *days })?;
            Ok(format!("{} has the certificate.\n", folder.display()))
        }
    }
}

fn make_authority(folder: &Path, span: Span) -> Result<String, CaError> {
    let (certificate, key) = (folder.join("ca.crt"), folder.join("ca.key"));
    if let Some(there) = [&certificate, &key].into_iter().find(|file| file.exists()) {
        return Err(CaError::There(there.clone()));
    }
    let mut wanted = lasting(CertificateParams::default(), AUTHORITY, span);
    wanted.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    wanted.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let pair = KeyPair::generate()?;
    let made = wanted.self_signed(&pair)?;
    write(&key, &pair.serialize_pem(), true)?;
    write(&certificate, &made.pem(), false)?;
    let folder = folder.display();
    Ok(format!(
        "{folder} is an authority. Keep {folder}/ca.key where no node is. Make certificates with\n  \
         ipamd cert node {folder} node-1 --host HOST\n"
    ))
}

/// Makes the folder of a certificate that the authority has signed. One that is there gets a new certificate.
fn signed(
    authority: &Path,
    name: &str,
    wanted: CertificateParams,
    span: Span,
) -> Result<PathBuf, CaError> {
    let is_letter = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    if name.starts_with('.') || name.is_empty() || !name.chars().all(is_letter) {
        return Err(CaError::Name(name.to_owned()));
    }
    let read = |file: &str| {
        let path = authority.join(file);
        fs::read_to_string(&path).map_err(|source| CaError::NoAuthority {
            path,
            folder: authority.to_owned(),
            source,
        })
    };
    let (certificate, key) = (read("ca.crt")?, read("ca.key")?);
    let issuer = Issuer::new(
        lasting(CertificateParams::default(), AUTHORITY, span),
        KeyPair::from_pem(&key)?,
    );
    let mut wanted = lasting(wanted, name, span);
    wanted.use_authority_key_identifier_extension = true;
    wanted.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    let pair = KeyPair::generate()?;
    let made = wanted.signed_by(&pair, &issuer)?;
    if !is_of(made.der(), certificate.as_bytes()) {
        return Err(CaError::OtherAuthority(authority.join("ca.crt")));
    }
    let folder = authority.join(name);
    write(&folder.join("ca.crt"), &certificate, false)?;
    write(&folder.join("tls.key"), &pair.serialize_pem(), true)?;
    write(&folder.join("tls.crt"), &made.pem(), false)?;
    Ok(folder)
}

/// Whether a client's or node's certificate is believed where this authority is.
fn is_of(certificate: &CertificateDer<'_>, authority: &[u8]) -> bool {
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
        provider().signature_verification_algorithms.all,
        &anchors,
        &[],
        UnixTime::now(),
        KeyUsage::client_auth(),
        None,
        None,
    );
    believed.is_ok()
}

fn lasting(mut wanted: CertificateParams, name: &str, span: Span) -> CertificateParams {
    let at = |seconds| OffsetDateTime::from_unix_timestamp(seconds);
    let ends = span.now + i64::from(span.days) * DAY;
    if let (Ok(begins), Ok(ends)) = (at(span.now - CLOCKS_DIFFER), at(ends)) {
        (wanted.not_before, wanted.not_after) = (begins, ends);
    }
    wanted.distinguished_name = rcgen::DistinguishedName::new();
    wanted.distinguished_name.push(DnType::CommonName, name);
    wanted
}

/// Writes a file that is there whole or as before; a key is its owner's alone.
fn write(path: &Path, text: &str, is_key: bool) -> Result<(), CaError> {
    let written = || {
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        let whole = path.with_extension("new");
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true);
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, if is_key { 0o600 } else { 0o644 });
        let mut file = options.open(&whole)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&whole, path)
    };
    written().map_err(|source| CaError::Unwritable {
        path: path.to_owned(),
        source,
    })
}
