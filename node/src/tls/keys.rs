//! Builds a port's rustls configuration from its certificate files, and reloads it when they change.

use std::fmt;
use std::mem::discriminant;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use raft_store::env::Env;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::diagnose::{CertificateProblem, PeerCertificateChecks, diagnose_chain};
use super::files::{Files, TlsError, TlsFileContents};
use super::log_throttle::LogThrottle;
use super::provider::select_crypto_provider;
use super::x509::CertificateValidity;
use crate::metrics::tls as metrics;

/// How often the certificate files are checked for changes. They are polled because a mounted Kubernetes Secret changes
/// by a symlink swap, which a file watch misses.
const CERTIFICATE_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The delay before the certificate files are read once more after a failed reload. The failure is reported only if
/// that second attempt fails too.
const RELOAD_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The port that the certificates are for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// The HTTP port. A client certificate is optional.
    Http,
    /// The peer port. Both sides present a certificate.
    Peers,
    /// The port for a kube-apiserver. It uses the HTTP port's certificate, and verifies clients with the CA of the
    /// front proxy.
    Aggregated,
}

impl Port {
    /// The port's name in metrics and logs.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Peers => "peers",
            Self::Aggregated => "aggregated",
        }
    }
}

/// The certificates of a port.
pub struct Keys {
    port: Port,
    files: Files,
    loaded: RwLock<Arc<LoadedTlsConfig>>,
    /// The host that a peer certificate has to name.
    host: Option<String>,
    /// What is wrong with the files, or with the certificate in use.
    warning: RwLock<Option<String>>,
    reload: Notify,
    expiry_warned: LogThrottle,
}

struct LoadedTlsConfig {
    contents: TlsFileContents,
    server: Arc<ServerConfig>,
    client: Option<Arc<ClientConfig>>,
    chain: Vec<CertificateDer<'static>>,
    /// The CAs against which peers are verified; `None` except for the peer port.
    peer_roots: Option<Arc<RootCertStore>>,
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keys")
            .field("files", &self.files)
            .finish_non_exhaustive()
    }
}

impl Keys {
    /// Loads a port's certificates from `files`. A peer certificate should name `host`. A certificate that clients or
    /// peers would refuse is loaded with a warning, because there is no better certificate yet.
    ///
    /// # Errors
    /// [`TlsError`]: a file is missing, or has something else in it.
    pub fn load(port: Port, files: Files, host: Option<&str>) -> Result<Arc<Self>, TlsError> {
        let loaded = LoadedTlsConfig::new(port, &files, files.read()?)?;
        Ok(Arc::new(Self {
            port,
            loaded: RwLock::new(Arc::new(loaded)),
            files,
            host: host.map(str::to_owned),
            warning: RwLock::default(),
            reload: Notify::new(),
            expiry_warned: LogThrottle::default(),
        }))
    }

    /// The configuration for incoming connections.
    pub(super) fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.loaded.read().server)
    }

    /// The TLS configuration for outgoing connections to peers; `None` except for the peer port.
    pub(crate) fn client_config(&self) -> Option<Arc<ClientConfig>> {
        self.loaded.read().client.clone()
    }

    pub(super) fn port(&self) -> Port {
        self.port
    }

    /// Whether HTTP clients can authenticate with a certificate.
    pub(crate) fn verifies_clients(&self) -> bool {
        self.port == Port::Http && self.files.authority.is_some()
    }

    /// Triggers a reload of the files.
    pub(crate) fn request_reload(&self) {
        self.reload.notify_one();
    }

    /// A warning for `/readyz`, while the files or the certificate in use have a problem.
    pub(crate) fn warning(&self) -> Option<String> {
        self.warning.read().clone()
    }

    /// Reloads the certificate files periodically and on request, until the future is dropped.
    pub async fn refresh_loop(self: Arc<Self>, env: Arc<dyn Env>) {
        let now = || i64::try_from(env.wall_ms() / 1_000).unwrap_or(i64::MAX);
        let mut refusal = None;
        loop {
            self.update_metrics_and_warning(refusal.as_ref(), now());
            tokio::select! {
                () = sleep(CERTIFICATE_POLL_INTERVAL) => {}
                () = self.reload.notified() => {}
            }
            let is_first = refusal.is_none();
            refusal = self.reload_on_blocking_thread(now()).await;
            if refusal.is_some() && is_first {
                // Retry once after a pause, because the files may have been read between the writes of the certificate
                // and the key.
                sleep(RELOAD_RETRY_DELAY).await;
                refusal = self.reload_on_blocking_thread(now()).await;
            }
        }
    }

    /// Reloads the certificate files if they have changed. Returns the error if the new files are refused.
    async fn reload_on_blocking_thread(self: &Arc<Self>, now: i64) -> Option<TlsError> {
        let keys = Arc::clone(self);
        match spawn_blocking(move || keys.reload_if_changed(now)).await {
            Ok(read) => read.err(),
            Err(error) => {
                tracing::error!(%error, "certificates could not be read");
                None
            }
        }
    }

    fn reload_if_changed(&self, now: i64) -> Result<(), TlsError> {
        let contents = self.files.read()?;
        let current = Arc::clone(&self.loaded.read());
        if contents == current.contents {
            return Ok(());
        }
        let loaded = LoadedTlsConfig::new(self.port, &self.files, contents)?;
        // Refuse the new certificate only for a kind of fault that the certificate in use does not have. A fault that
        // both have makes nothing worse.
        let known: Vec<_> = self
            .certificate_problems(&current, now)
            .iter()
            .map(discriminant)
            .collect();
        let mut faults = self.certificate_problems(&loaded, now).into_iter();
        if let Some(fault) = faults.find(|fault| !known.contains(&discriminant(fault))) {
            return Err(TlsError::Unusable {
                path: self.files.certificate.clone(),
                reason: fault.to_string(),
            });
        }
        *self.loaded.write() = Arc::new(loaded);
        tracing::info!(port = self.port.name(), "certificates reloaded");
        Ok(())
    }

    fn certificate_problems(&self, loaded: &LoadedTlsConfig, now: i64) -> Vec<CertificateProblem> {
        let host = self.host.as_deref();
        let peers = loaded.peer_roots.as_deref();
        diagnose_chain(
            &loaded.chain,
            peers.map(|roots| PeerCertificateChecks { roots, host }),
            now,
        )
    }

    /// Updates the metrics and the warning, and logs a warning when it changes.
    fn update_metrics_and_warning(&self, refusal: Option<&TlsError>, now: i64) {
        let (port, file) = (self.port.name(), self.files.certificate.display());
        let loaded = Arc::clone(&self.loaded.read());
        let warning = match refusal {
            Some(error) => Some(format!(
                "the previous {port} certificate stays in use: {error}"
            )),
            None => self
                .certificate_problems(&loaded, now)
                .first()
                .map(|fault| {
                    format!(
                        "the {port} certificate in {file} is in use, but may be refused: {fault}"
                    )
                }),
        };
        metrics::set_reload_failed_gauge(port, refusal.is_some());
        if *self.warning.read() != warning {
            if let Some(warning) = &warning {
                tracing::warn!(port, "{warning}");
            }
            *self.warning.write() = warning;
        }
        let Some(validity) = CertificateValidity::first_to_expire(&loaded.chain) else {
            return;
        };
        metrics::set_certificate_expiry_gauge(port, validity.not_after);
        if validity.expires_soon(now) && self.expiry_warned.should_log() {
            let days = (validity.not_after - now) / 86_400;
            tracing::warn!(port, %file, days, "the certificate or its chain expires soon, or has expired; replace it");
        }
    }
}

impl LoadedTlsConfig {
    fn new(port: Port, files: &Files, contents: TlsFileContents) -> Result<Self, TlsError> {
        let certificates = |pem: &[u8], path: &std::path::Path| {
            let read: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
            let read = read.ok().filter(|read| !read.is_empty());
            read.ok_or_else(|| TlsError::missing_from_pem(path, pem, "certificate"))
        };
        let chain = certificates(&contents.certificate, &files.certificate)?;
        let key = PrivateKeyDer::from_pem_slice(&contents.key)
            .map_err(|_| TlsError::missing_from_pem(&files.key, &contents.key, "private key"))?;
        let unusable = |path: &std::path::Path, reason: &dyn fmt::Display| {
            let reason = reason.to_string();
            TlsError::Unusable {
                path: path.to_owned(),
                reason: api::pem::explain(&reason).map_or(reason, str::to_owned),
            }
        };
        let mut roots = None;
        if let (Some(path), Some(pem)) = (&files.authority, &contents.authority) {
            let mut store = RootCertStore::empty();
            for authority in certificates(pem, path)? {
                store
                    .add(authority)
                    .map_err(|error| unusable(path, &error))?;
            }
            roots = Some(Arc::new(store));
        }
        let provider = Arc::new(select_crypto_provider());
        if provider
            .key_provider
            .load_private_key(key.clone_key())
            .is_err()
        {
            return Err(TlsError::Unsupported {
                path: files.key.clone(),
                reason: api::pem::key_problem(key.secret_der()),
            });
        }
        let of_pair = |error: rustls::Error| match error {
            rustls::Error::InconsistentKeys(_) => TlsError::OtherKey {
                certificate: files.certificate.clone(),
                key: files.key.clone(),
            },
            error => unusable(&files.certificate, &error),
        };
        let peer_roots = roots.clone().filter(|_| port == Port::Peers);
        let client = match (port, &roots) {
            (Port::Peers, Some(roots)) => {
                let mut config = ClientConfig::builder_with_provider(Arc::clone(&provider))
                    .with_safe_default_protocol_versions()
                    .map_err(of_pair)?
                    .with_root_certificates(Arc::clone(roots))
                    .with_client_auth_cert(chain.clone(), key.clone_key())
                    .map_err(of_pair)?;
                config.resumption = rustls::client::Resumption::disabled();
                Some(Arc::new(config))
            }
            _ => None,
        };
        let server = server_config_builder(port, provider, roots)
            .map_err(|reason| unusable(&files.certificate, &reason))?;
        let mut server = server
            .with_single_cert(chain.clone(), key)
            .map_err(of_pair)?;
        match port {
            Port::Http | Port::Aggregated => {
                server.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
            }
            // Disable session resumption for peers, because a resumed session could outlive the peer's certificate.
            Port::Peers => server.session_storage = Arc::new(NoServerSessionStorage {}),
        }
        Ok(Self {
            contents,
            server: Arc::new(server),
            client,
            chain,
            peer_roots,
        })
    }
}

type ServerConfigBuilder = rustls::ConfigBuilder<ServerConfig, rustls::server::WantsServerCert>;

/// The server configuration: whether a client certificate is required, and from which CAs.
fn server_config_builder(
    port: Port,
    provider: Arc<CryptoProvider>,
    roots: Option<Arc<RootCertStore>>,
) -> Result<ServerConfigBuilder, String> {
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?;
    let Some(roots) = roots else {
        return match port {
            Port::Http => Ok(builder.with_no_client_auth()),
            Port::Peers => Err("peer TLS needs a CA certificate; set --peer-ca".to_owned()),
            Port::Aggregated => {
                Err("the aggregated API needs a CA certificate; set --aggregated-ca".to_owned())
            }
        };
    };
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider);
    let verifier = match port {
        Port::Http | Port::Aggregated => verifier.allow_unauthenticated(),
        Port::Peers => verifier,
    };
    let verifier = verifier.build().map_err(|error| error.to_string())?;
    Ok(builder.with_client_cert_verifier(verifier))
}
