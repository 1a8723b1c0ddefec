//! Loads an issuer's key set from a file, from a URL, or by `OpenID` Connect Discovery.
//!
//! The token of `token=` is sent only to the origin (scheme, host and port) that the operator named: the origin of
//! `keys=URL` if that is given, or else the issuer's origin.

use std::io;
use std::path::PathBuf;

use api::proxy::variable_with_proxy;
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::Value;
use tokio::task::spawn_blocking;

use super::issuer::{Issuer, JwksSource};
use crate::fetch::{FetchError, HttpFetcher, is_https_or_loopback, origin_of};
use crate::text_file;

/// Every Kubernetes API server serves its keys at this path, under each of its names.
const KUBERNETES_JWKS_PATH: &str = "/openid/v1/jwks";

/// Why an issuer's keys could not be loaded.
#[derive(Debug, thiserror::Error)]
pub(super) enum JwksLoadError {
    #[error("{}", text_file::describe_read_error(.0, .1))]
    File(PathBuf, io::Error),
    #[error(transparent)]
    Setup(FetchError),
    #[error("cannot fetch {0}")]
    Fetch(String, #[source] FetchError),
    #[error(
        "cannot fetch {0} without a proxy ({1} is set, but applies only if you add `,proxy=env` to --jwt-issuer)"
    )]
    ProxyNotUsed(String, &'static str, #[source] FetchError),
    #[error("{0} is not an OpenID Connect discovery document")]
    Discovery(String, #[source] serde_json::Error),
    #[error(
        "its discovery document names another issuer, {0:?}; the two names must be equal, or specify the key set with `,keys=URL`"
    )]
    OtherIssuer(String),
    #[error("its keys are at {0}, which is not an https URL")]
    Insecure(String),
    #[error(
        "{0} requires a token, and token= is sent only to the issuer's own host; if you trust that URL, add `,keys={0}` to --jwt-issuer"
    )]
    TokenNotSent(String),
    #[error("the document is not a JSON Web Key Set")]
    Malformed(#[source] serde_json::Error),
}

/// An issuer's discovery document (`OpenID` Connect Discovery 1.0, section 3).
#[derive(Deserialize)]
pub(super) struct OidcDiscoveryDocument {
    issuer: String,
    jwks_uri: String,
    /// The URL at which users sign in. This and the token endpoint are optional, because Kubernetes' discovery document
    /// has neither.
    pub(super) authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
    pub(super) token_endpoint_auth_methods_supported: Option<Vec<String>>,
    /// `true` if the provider sends `iss` in its authorization responses (RFC 9207 §3). Any JSON type is accepted, so
    /// that a provider's mistake here does not keep the keys from loading.
    #[serde(default)]
    pub(super) authorization_response_iss_parameter_supported: Value,
}

/// Reads or fetches the issuer's key set, and returns it unparsed.
pub(super) async fn load_jwks(issuer: &Issuer) -> Result<Vec<u8>, JwksLoadError> {
    let fetcher = || issuer.fetcher().map_err(JwksLoadError::Setup);
    match &issuer.keys {
        JwksSource::File(path) => {
            let file = path.clone();
            let read = spawn_blocking(move || text_file::read_text(&file)).await;
            let text = read.map_err(io::Error::other).flatten();
            text.map(String::into_bytes)
                .map_err(|error| JwksLoadError::File(path.clone(), error))
        }
        JwksSource::Url(url) => fetch_url(&fetcher()?, url, url).await,
        JwksSource::Discovery => discover_jwks(&fetcher()?, issuer).await,
    }
}

/// Fetches the discovery document of the issuer `name`.
pub(super) async fn fetch_oidc_discovery(
    fetcher: &HttpFetcher,
    name: &str,
) -> Result<OidcDiscoveryDocument, JwksLoadError> {
    let url = format!(
        "{}/.well-known/openid-configuration",
        name.trim_end_matches('/')
    );
    let document = fetch_url(fetcher, &url, name).await?;
    let found: OidcDiscoveryDocument =
        serde_json::from_slice(&document).map_err(|error| JwksLoadError::Discovery(url, error))?;
    // The document must name exactly the configured issuer (OpenID Connect Discovery 1.0, section 4.3).
    if found.issuer != name {
        return Err(JwksLoadError::OtherIssuer(found.issuer));
    }
    Ok(found)
}

async fn discover_jwks(fetcher: &HttpFetcher, issuer: &Issuer) -> Result<Vec<u8>, JwksLoadError> {
    let name = &issuer.name;
    let found = fetch_oidc_discovery(fetcher, name).await?;
    if !is_https_or_loopback(&found.jwks_uri) {
        return Err(JwksLoadError::Insecure(found.jwks_uri));
    }
    // Kubernetes' `jwks_uri` has the API server's advertised address and requires the token, but the token is sent only
    // to the issuer's origin. So try the same path at the issuer's origin first.
    if issuer.token.is_some()
        && found.jwks_uri.ends_with(KUBERNETES_JWKS_PATH)
        && let Some(own) = origin_of(name)
        && origin_of(&found.jwks_uri).as_ref() != Some(&own)
        && let Ok(keys) = fetch_url(fetcher, &format!("{own}{KUBERNETES_JWKS_PATH}"), name).await
    {
        return Ok(keys);
    }
    fetch_url(fetcher, &found.jwks_uri, name).await
}

/// Fetches `url`. The fetcher's bearer token is sent only to the origin of the URL `trusted`.
async fn fetch_url(
    fetcher: &HttpFetcher,
    url: &str,
    trusted: &str,
) -> Result<Vec<u8>, JwksLoadError> {
    let answer = fetcher.get(url, trusted).await;
    answer.map_err(|error| match error {
        FetchError::Status {
            status: StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN,
            token_not_sent_to: Some(url),
        } if !url.ends_with("/openid-configuration") => JwksLoadError::TokenNotSent(url),
        error => match variable_with_proxy() {
            Some(variable)
                if matches!(error, FetchError::Connection(_) | FetchError::Slow)
                    && url.starts_with("https:")
                    && !fetcher.has_proxy() =>
            {
                JwksLoadError::ProxyNotUsed(url.to_owned(), variable, error)
            }
            _ => JwksLoadError::Fetch(url.to_owned(), error),
        },
    })
}
