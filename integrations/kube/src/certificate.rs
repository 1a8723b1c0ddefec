//! Issues ipamd's certificate from the CA in a Secret, and renews it (`ipam-kube renew`).
//!
//! 1. The CA is created once and never replaced.
//! 2. A certificate that the operator supplied is never changed.
//! 3. A renewal needs only the Kubernetes API, so it also works when the certificate has expired.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use tokio::time::sleep;

use crate::kubernetes::{self, KubernetesClient, new_object, secret_value};
use crate::log::{self, LoggedProblems};

/// The annotation of the TLS Secret that lists the certificate's host names. Only a certificate that `ipam-kube` issued
/// has it.
const CERTIFICATE_NAMES_ANNOTATION: &str = "ipamd/certificate-names";
const CA_SECRET: &str = "ipamd-ca";
const TLS_SECRET: &str = "ipamd-tls";
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// How long a new certificate is valid.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct CertificateLifetime {
    /// How long the certificate is valid
    #[arg(long, value_name = "DAYS", default_value_t = 365)]
    days: u32,
    /// How long the certificate is valid, in minutes instead of days, to test the renewal
    #[arg(long, value_name = "MINUTES", conflicts_with = "days")]
    minutes: Option<u32>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct RenewArguments {
    #[command(flatten)]
    kubernetes: kubernetes::ApiServerFlags,
    #[command(flatten)]
    lifetime: CertificateLifetime,
}

impl CertificateLifetime {
    fn half(self) -> Duration {
        let days = u64::from(self.days);
        Duration::from_secs(30 * self.minutes.map_or(days * 24 * 60, u64::from))
    }

    fn to_cli_flag(self) -> String {
        match self.minutes {
            Some(minutes) => format!("--minutes={minutes}"),
            None => format!("--days={}", self.days),
        }
    }
}

pub(crate) async fn renew_forever(arguments: &RenewArguments) -> Result<()> {
    let kubernetes = KubernetesClient::new(&arguments.kubernetes)?;
    let mut problems = LoggedProblems::default();
    loop {
        let error = renew_if_due(&kubernetes, arguments.lifetime).await.err();
        let problem = error.map(|error| format!("cannot renew the certificate: {error:#}"));
        problems.replace_and_return_new(problem);
        sleep(RENEWAL_CHECK_INTERVAL).await;
    }
}

/// Issues the certificate if its Secret is missing, or if the certificate lacks one of `names`. Never replaces a
/// certificate that the operator supplied.
pub(crate) async fn ensure_certificate(
    kubernetes: &KubernetesClient,
    names: &[String],
    lifetime: CertificateLifetime,
) -> Result<()> {
    let tls = kubernetes.get::<Secret>(TLS_SECRET).await?;
    let covers = |issued: Vec<String>| names.iter().all(|name| issued.contains(name));
    if tls
        .as_ref()
        .is_some_and(|tls| issued_certificate_names(tls).is_none_or(covers))
    {
        return Ok(());
    }
    issue_certificate(kubernetes, tls, names, lifetime).await
}

async fn renew_if_due(kubernetes: &KubernetesClient, lifetime: CertificateLifetime) -> Result<()> {
    let tls = kubernetes.get::<Secret>(TLS_SECRET).await?;
    let tls = tls.context("Secret ipamd-tls is missing; `helm upgrade` creates it")?;
    let Some(names) = issued_certificate_names(&tls) else {
        return Ok(());
    };
    let now = Duration::from_secs(UnixTime::now().as_secs());
    let mut times = [now, now + lifetime.half()].into_iter();
    if times.all(|time| verify_certificate_at(&tls, UnixTime::since_unix_epoch(time)).is_ok()) {
        return Ok(());
    }
    let ca = kubernetes.get::<Secret>(CA_SECRET).await?;
    ensure!(
        ca.and_then(|ca| secret_value(&ca, "ca.crt")) == secret_value(&tls, "ca.crt"),
        "it is due, but Secret {CA_SECRET} does not have its CA"
    );
    issue_certificate(kubernetes, Some(tls), &names, lifetime).await
}

/// Returns the host names in a certificate that `ipam-kube` issued, or `None` if the operator supplied the certificate.
fn issued_certificate_names(tls: &Secret) -> Option<Vec<String>> {
    let names = tls.annotations().get(CERTIFICATE_NAMES_ANNOTATION)?;
    Some(names.split(',').map(str::to_owned).collect())
}

fn verify_certificate_at(tls: &Secret, time: UnixTime) -> Result<()> {
    let read =
        |key| CertificateDer::from_pem_slice(secret_value(tls, key).unwrap_or_default().as_bytes());
    let mut roots = RootCertStore::empty();
    roots.add(read("ca.crt")?)?;
    let certificate = read("tls.crt")?;
    let certificate = ParsedCertificate::try_from(&certificate)?;
    let provider = rustls::crypto::CryptoProvider::get_default().context("no TLS provider")?;
    let algorithms = provider.signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(&certificate, &roots, &[], time, algorithms)?;
    Ok(())
}

async fn issue_certificate(
    kubernetes: &KubernetesClient,
    tls: Option<Secret>,
    names: &[String],
    lifetime: CertificateLifetime,
) -> Result<()> {
    let directory = tempfile::tempdir().context("cannot create a temporary directory")?;
    let directory = directory.path();
    let ca_files = ["ca.crt", "ca.key"];
    if let Some(ca) = kubernetes.get::<Secret>(CA_SECRET).await? {
        for file in ca_files {
            let text = secret_value(&ca, file);
            let text = text.with_context(|| format!("Secret {CA_SECRET} has no {file}"))?;
            fs::write(directory.join(file), text)?;
        }
    } else {
        ensure!(
            tls.is_none(),
            "the certificate in Secret {TLS_SECRET} must be issued again for {}, but Secret {CA_SECRET} is missing",
            names.join(", ")
        );
        run_ipamd_cert(directory, ["ca", "."].map(String::from))?;
        let mut ca: Secret = new_object(CA_SECRET);
        ca.string_data = Some(read_files(directory, &ca_files)?);
        kubernetes.save(&ca).await?;
        log::log_to_stderr(&format!("created Secret {CA_SECRET}"));
    }

    let command = ["node", ".", "node", &lifetime.to_cli_flag()].map(String::from);
    let hosts = names.iter().map(|name| format!("--host={name}"));
    run_ipamd_cert(directory, command.into_iter().chain(hosts))?;
    let mut tls = tls.unwrap_or_else(|| new_object(TLS_SECRET));
    tls.type_ = Some("kubernetes.io/tls".to_owned());
    tls.annotations_mut()
        .insert(CERTIFICATE_NAMES_ANNOTATION.to_owned(), names.join(","));
    let files = ["ca.crt", "tls.crt", "tls.key"];
    tls.string_data = Some(read_files(&directory.join("node"), &files)?);
    kubernetes.save(&tls).await?;
    log::log_to_stderr(&format!("issued the certificate in Secret {TLS_SECRET}"));
    Ok(())
}

/// Runs `ipamd cert`, which is installed next to this binary.
fn run_ipamd_cert(directory: &Path, arguments: impl IntoIterator<Item = String>) -> Result<()> {
    let ipamd = std::env::current_exe()?.with_file_name("ipamd");
    let mut command = Command::new(&ipamd);
    command.current_dir(directory).arg("cert").args(arguments);
    let output = command.output();
    let output = output.with_context(|| format!("cannot run {}", ipamd.display()))?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "ipamd cert: {}", error.trim());
    Ok(())
}

fn read_files(directory: &Path, names: &[&str]) -> Result<BTreeMap<String, String>> {
    let read = |name: &&str| {
        Ok((
            (*name).to_owned(),
            fs::read_to_string(directory.join(name))?,
        ))
    };
    names.iter().map(read).collect()
}
