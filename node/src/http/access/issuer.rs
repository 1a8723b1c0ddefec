//! Parses `--jwt-issuer`, the configuration of a trusted external token issuer.

use std::path::PathBuf;
use std::str::FromStr;

use api::proxy::{InvalidProxy, Proxy};
use serde::Deserialize;

use crate::fetch::{FetchError, HttpFetcher, is_https_or_loopback};

/// The standard JWT claim for the subject. Its value is unique within an issuer.
pub(super) const SUBJECT_CLAIM: &str = "sub";

/// An issuer whose tokens are accepted, parsed from `ISSUER,KEY=VALUE,…`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Issuer {
    /// The issuer's name, as it appears in the JWT claim `iss`.
    pub(super) name: String,
    /// The accepted audiences.
    pub(super) audiences: Vec<String>,
    pub(super) keys: JwksSource,
    /// The CA file for HTTPS requests to the issuer. `None` uses the system's root certificates.
    pub(super) authority: Option<PathBuf>,
    /// A file with the bearer token that the issuer's URL requires.
    pub(super) token: Option<PathBuf>,
    /// The HTTP proxy for requests to the issuer.
    proxy: Option<Proxy>,
    /// The JWT claim that lists the caller's groups: a name, or a path with dots.
    pub(super) groups: String,
    /// The JWT claim that contains the subject: a name, or a path with dots.
    pub(super) subject: String,
    /// The client ID with which the console signs users in. The ID is also an accepted audience.
    pub(super) client: Option<String>,
    /// A file with the client secret for single sign-on.
    pub(super) secret: Option<PathBuf>,
    /// How the client secret is sent to the token endpoint. If `None`, the issuer's discovery document decides.
    pub(super) auth: Option<ClientAuthMethod>,
    /// The OAuth scopes that the console requests besides `openid`.
    pub(super) scopes: Vec<String>,
}

/// Where an issuer's keys come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum JwksSource {
    /// The `jwks_uri` of the issuer's discovery document.
    Discovery,
    File(PathBuf),
    Url(String),
}

/// How the client secret is sent to the token endpoint (`OpenID` Connect Core 1.0, section 9).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ClientAuthMethod {
    /// `client_secret_basic`: in the header `Authorization`.
    Basic,
    /// `client_secret_post`: in the body.
    Post,
}

/// Why a `--jwt-issuer` value is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidIssuer {
    /// The audience is missing.
    #[error("`{0}` has no audience; add `,audience=ipamd`, and issue tokens for that audience")]
    NoAudience(String),
    /// The URL from which the keys would be fetched is neither https nor on this host, so they could be tampered with.
    #[error(
        "`{0}` is not an https URL; specify the key set with `,keys=FILE` or `,keys=https://…`"
    )]
    NoKeys(String),
    /// A `KEY=VALUE` part has an unknown key or an empty value.
    #[error(
        "`{0}` is not one of audience=, keys=, ca=, token=, proxy=, groups=, subject=, client=, secret=, auth= and scope="
    )]
    Part(String),
    /// A key that takes one value is given twice, so one of the values would have no effect.
    #[error("`{0}=` is given twice")]
    Repeated(String),
    /// `secret=` or `scope=` is given without `client=`.
    #[error("`{0}` has secret= or scope=, which are for single sign-on; add `,client=ID`")]
    NoClient(String),
    /// `client=` is given, but the issuer's URL is neither https nor on this host, so its discovery document could be
    /// tampered with.
    #[error("`{0}` is not an https URL, which client= requires")]
    NoDiscovery(String),
    /// The value of `auth=` is unknown.
    #[error("`auth={0}` is neither auth=client_secret_basic nor auth=client_secret_post")]
    AuthMethod(String),
    /// `auth=` is given without `secret=`, so there is no client secret to send.
    #[error("`{0}` has auth=, which says how the client secret is sent; add `,secret=FILE`")]
    NoSecret(String),
    /// The proxy cannot be used.
    #[error(transparent)]
    Proxy(#[from] InvalidProxy),
}

impl Issuer {
    /// Returns an HTTP client for requests to the issuer, with the configured CA, token and proxy.
    pub(super) fn fetcher(&self) -> Result<HttpFetcher, FetchError> {
        let fetcher = HttpFetcher::new(self.authority.as_deref(), self.token.as_deref())?;
        Ok(fetcher.with_proxy(&self.proxy.clone().unwrap_or_default()))
    }
}

impl FromStr for Issuer {
    type Err = InvalidIssuer;

    fn from_str(text: &str) -> Result<Self, InvalidIssuer> {
        let mut parts = text.split(',').map(str::trim);
        let mut issuer = Self {
            name: parts.next().unwrap_or_default().to_owned(),
            audiences: Vec::new(),
            keys: JwksSource::Discovery,
            authority: None,
            token: None,
            proxy: None,
            groups: "groups".to_owned(),
            subject: SUBJECT_CLAIM.to_owned(),
            client: None,
            secret: None,
            auth: None,
            scopes: Vec::new(),
        };
        for part in parts {
            let (key, value) = part.split_once('=').unwrap_or((part, ""));
            match (key, value.is_empty()) {
                ("audience", false) => issuer.audiences.push(value.to_owned()),
                ("keys", false) if is_https_or_loopback(value) => {
                    issuer.keys = JwksSource::Url(value.into());
                }
                ("keys", false) if value.contains("://") => {
                    return Err(InvalidIssuer::NoKeys(value.to_owned()));
                }
                ("keys", false) => issuer.keys = JwksSource::File(value.into()),
                ("ca", false) => issuer.authority = Some(value.into()),
                ("token", false) => issuer.token = Some(value.into()),
                ("groups", false) => value.clone_into(&mut issuer.groups),
                ("subject", false) if issuer.subject == SUBJECT_CLAIM => {
                    value.clone_into(&mut issuer.subject);
                }
                ("client", false) if issuer.client.is_none() => issuer.client = Some(value.into()),
                ("secret", false) if issuer.secret.is_none() => issuer.secret = Some(value.into()),
                ("proxy", false) if issuer.proxy.is_none() => issuer.proxy = Some(value.parse()?),
                ("auth", false) if issuer.auth.is_none() => {
                    issuer.auth = Some(match value {
                        "client_secret_basic" => ClientAuthMethod::Basic,
                        "client_secret_post" => ClientAuthMethod::Post,
                        _ => return Err(InvalidIssuer::AuthMethod(value.to_owned())),
                    });
                }
                ("subject" | "client" | "secret" | "proxy" | "auth", false) => {
                    return Err(InvalidIssuer::Repeated(key.to_owned()));
                }
                ("scope", false) => issuer.scopes.push(value.to_owned()),
                _ => return Err(InvalidIssuer::Part(part.to_owned())),
            }
        }
        match &issuer.client {
            Some(_) if !is_https_or_loopback(&issuer.name) => {
                return Err(InvalidIssuer::NoDiscovery(issuer.name));
            }
            Some(client) => issuer.audiences.push(client.clone()),
            None if issuer.secret.is_some() || !issuer.scopes.is_empty() => {
                return Err(InvalidIssuer::NoClient(issuer.name));
            }
            None => {}
        }
        if issuer.auth.is_some() && issuer.secret.is_none() {
            return Err(InvalidIssuer::NoSecret(issuer.name));
        }
        if issuer.audiences.is_empty() {
            return Err(InvalidIssuer::NoAudience(issuer.name));
        }
        if issuer.keys == JwksSource::Discovery && !is_https_or_loopback(&issuer.name) {
            return Err(InvalidIssuer::NoKeys(issuer.name));
        }
        Ok(issuer)
    }
}

impl TryFrom<String> for Issuer {
    type Error = InvalidIssuer;

    fn try_from(text: String) -> Result<Self, InvalidIssuer> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn issuer_flag_is_parsed_with_its_options() {
        let text = "https://a.example, audience=ipamd,audience=b,ca=/ca.pem,groups=roles";
        let issuer: Issuer = text.parse().unwrap();
        assert_eq!(issuer.name, "https://a.example");
        assert_eq!(issuer.audiences, ["ipamd", "b"]);
        assert_eq!(
            (issuer.authority, issuer.keys),
            (Some("/ca.pem".into()), JwksSource::Discovery)
        );
        assert_eq!(issuer.groups, "roles");
        let signing_in: Issuer = "https://a,client=c,scope=groups".parse().unwrap();
        assert_eq!(signing_in.audiences, ["c"]);
        assert!("idp,audience=a,keys=/k".parse::<Issuer>().is_ok());
        for (text, expected) in [
            ("https://a", "has no audience"),
            ("idp,audience=a", "not an https URL"),
            ("http://a,audience=a", "not an https URL"),
            ("http://127.0.0.1.a,audience=a", "not an https URL"),
            ("idp,audience=a,keys=http://a/k", "not an https URL"),
            ("https://a,audience=a,secret=/s", "add `,client=ID`"),
            ("https://a,audience=a,scope=s", "add `,client=ID`"),
            ("https://a,client=c,client=d", "given twice"),
            ("http://a,client=c,keys=/k", "which client= requires"),
            ("https://a,client=c,auth=client_secret_post", "secret=FILE"),
            ("https://a,client=c,secret=/s,auth=post", "is neither"),
            ("https://a,audience=a,proxy=socks5://p", "not supported"),
            ("https://a,audience=a,proxy=none,proxy=none", "given twice"),
            ("https://a,audience=", "not one of"),
            ("https://a,aud=a", "`aud=a` is not one of"),
        ] {
            let error = text.parse::<Issuer>().unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
