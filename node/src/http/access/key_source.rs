//! Loads an issuer's key set from a file, from a URL, or by `OpenID` Connect Discovery.
//!
//! The token of `token=` is sent only to the origin (scheme, host and port) that the operator
//! named: that of `keys=URL`, or else that of the issuer.

use std::io;
use std::path::PathBuf;

use hyper::StatusCode;
use serde::Deserialize;
use tokio::task::spawn_blocking;

use super::issuer::{Issuer, KeySource, is_safe};
use crate::fetch::{FetchError, Fetcher, Origin};
use crate::text_file;

/// Every Kubernetes API server serves its keys at this path, under each of its names.
const KUBERNETES_KEYS: &str = "/openid/v1/jwks";

/// Why an issuer's keys could not be loaded.
#[derive(Debug, thiserror::Error)]
pub(super) enum KeysError {
    #[error("{}", text_file::unreadable(.0, .1))]
    File(PathBuf, io::Error),
    #[error(transparent)]
    Setup(FetchError),
    #[error("cannot fetch {0}")]
    Fetch(String, #[source] FetchError),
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
    TokenWithheld(String),
    #[error("the document is not a JSON Web Key Set")]
    Malformed(#[source] serde_json::Error),
}

/// `OpenID` Connect Discovery 1.0, section 3.
#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
}

/// The issuer's key set, unparsed.
pub(super) async fn load(issuer: &Issuer) -> Result<Vec<u8>, KeysError> {
    let fetcher = || {
        Fetcher::new(issuer.authority.as_deref(), issuer.token.as_deref()).map_err(KeysError::Setup)
    };
    match &issuer.keys {
        KeySource::File(path) => {
            let file = path.clone();
            let read = spawn_blocking(move || text_file::read(&file)).await;
            let text = read.map_err(io::Error::other).flatten();
            text.map(String::into_bytes)
                .map_err(|error| KeysError::File(path.clone(), error))
        }
        KeySource::Url(url) => get(&fetcher()?, url, url).await,
        KeySource::Discovery => discover(&fetcher()?, issuer).await,
    }
}

async fn discover(fetcher: &Fetcher, issuer: &Issuer) -> Result<Vec<u8>, KeysError> {
    let name = &issuer.name;
    let url = format!(
        "{}/.well-known/openid-configuration",
        name.trim_end_matches('/')
    );
    let document = get(fetcher, &url, name).await?;
    let found: Discovery =
        serde_json::from_slice(&document).map_err(|error| KeysError::Discovery(url, error))?;
    // Section 4.3: the two must be identical.
    if found.issuer != *name {
        return Err(KeysError::OtherIssuer(found.issuer));
    }
    if !is_safe(&found.jwks_uri) {
        return Err(KeysError::Insecure(found.jwks_uri));
    }
    // Kubernetes names its advertised address here, and requires the token there.
    if issuer.token.is_some()
        && found.jwks_uri.ends_with(KUBERNETES_KEYS)
        && let Some(own) = Origin::of(name)
        && Origin::of(&found.jwks_uri).as_ref() != Some(&own)
        && let Ok(keys) = get(fetcher, &format!("{own}{KUBERNETES_KEYS}"), name).await
    {
        return Ok(keys);
    }
    get(fetcher, &found.jwks_uri, name).await
}

/// Fetches `url`. The token goes only to the origin of `trusted`.
async fn get(fetcher: &Fetcher, url: &str, trusted: &str) -> Result<Vec<u8>, KeysError> {
    let answer = fetcher.get(url, Origin::of(trusted).as_ref()).await;
    answer.map_err(|error| match error {
        FetchError::Status {
            status: StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN,
            token_withheld_from: Some(url),
        } if !url.ends_with("/openid-configuration") => KeysError::TokenWithheld(url),
        error => KeysError::Fetch(url.to_owned(), error),
    })
}
