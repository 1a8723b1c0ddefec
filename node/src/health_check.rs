//! `ipamd health`: queries the local node's health endpoint, for containers that have no HTTP client such as curl.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use api::views::Health;
use clap::Args;
use hyper::{Method, StatusCode};

use crate::config::{ConfigError, ListenFlags};
use crate::fetch::{FetchError, HttpFetcher};

/// `ipamd health …`
#[derive(Debug, Args)]
pub(crate) struct HealthFlags {
    /// Check liveness only, not readiness
    #[arg(long)]
    live: bool,
    /// The node's configuration file
    #[arg(long, env = "IPAMD_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// The node's HTTP address
    #[arg(long, env = "IPAMD_LISTEN", value_name = "ADDR")]
    listen: Option<SocketAddr>,
    /// The node's certificate, if it serves HTTPS
    #[arg(long, env = "IPAMD_TLS_CERT", value_name = "FILE")]
    tls_cert: Option<PathBuf>,
}

/// Why the health check failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HealthError {
    /// The node's address is not configured.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The node does not answer.
    #[error("the node at {0} does not answer")]
    Unreachable(SocketAddr, #[source] FetchError),
    /// The node reports that it is unhealthy.
    #[error("{0}")]
    Unhealthy(String),
    /// The server at the node's address is not ipamd.
    #[error("the server at {0} is not ipamd")]
    NotIpamd(SocketAddr),
}

/// Queries the node, and returns its warnings.
pub(crate) async fn check_local_health(flags: HealthFlags) -> Result<Vec<String>, HealthError> {
    let HealthFlags {
        live,
        config,
        listen,
        tls_cert,
    } = flags;
    let listens = ListenFlags { listen, tls_cert }.or_from_file(config.as_deref())?;
    let address = loopback_if_unspecified(listens.address()?);
    let path = if live { "livez" } else { "readyz" };
    let fetcher = HttpFetcher::without_verification();
    let ask = async |scheme: &str| {
        let url = format!("{scheme}://{address}/{path}");
        let asked = fetcher.send_with_token(Method::GET, &url, None).await;
        asked.map_err(|error| HealthError::Unreachable(address, error))
    };
    let (status, body) = if listens.tls_cert.is_some() {
        ask("https").await?
    } else {
        match ask("http").await? {
            // An ipamd port that uses TLS answers plaintext with 400, so retry with https.
            (StatusCode::BAD_REQUEST, _) => ask("https").await?,
            answer => answer,
        }
    };
    let health: Health =
        serde_json::from_slice(&body).map_err(|_| HealthError::NotIpamd(address))?;
    if status.is_success() {
        Ok(health.warnings)
    } else {
        Err(HealthError::Unhealthy(health.reasons.join("; ")))
    }
}

/// Replaces `0.0.0.0` or `[::]` with the loopback address, on which such a listener is reachable too.
fn loopback_if_unspecified(listen: SocketAddr) -> SocketAddr {
    let ip = match listen.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, listen.port())
}
