//! The node's part of single sign-on: it finds each provider's endpoints, and exchanges authorization codes there.
//!
//! 1. A code and the client secret go only to the token endpoint in the discovery document of a configured issuer. Redirects are
//!    not followed.
//! 2. Nothing is kept about a sign-in, so any node can finish it. The ID token is verified whenever it is used, like any JWT.

use std::sync::Arc;
use std::time::Duration;

use api::problem::{Code, Problem};
use api::sign_in::{SignInExchange, SignInOptions, SignInProvider, SignedIn};
use base64::prelude::{BASE64_STANDARD, Engine};
use futures::future::join_all;
use hyper::{Method, StatusCode};
use ipam_types::answer::FieldProblem;
use parking_lot::Mutex;
use raft_store::format_error_chain;
use serde_json::Value;
use tokio::sync::{Notify, Semaphore};
use tokio::time::timeout;

use super::issuer::{ClientAuthMethod, Issuer};
use super::key_source::{JwksLoadError, fetch_oidc_discovery};
use crate::fetch::{FetchError, HttpFetcher, is_https_or_loopback, read_secret_file};

const OIDC_DISCOVERY_INTERVAL: Duration = Duration::from_mins(5);
const OIDC_DISCOVERY_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum number of concurrent exchanges of an authorization code. Anyone may request an exchange without
/// authentication, and each holds a request slot until the provider responds.
const OIDC_CODE_EXCHANGES_MAX: usize = 16;
/// How much of a provider's error is shown.
const OIDC_ERROR_CHARS_MAX: usize = 400;

/// The issuers through which users can sign in to the console, which are those with a client ID.
#[derive(Debug)]
pub(crate) struct SignInProviders {
    providers: Vec<OidcProvider>,
    exchanges: Semaphore,
}

#[derive(Debug)]
struct OidcProvider {
    issuer: Issuer,
    client_id: String,
    /// The provider's endpoints, from the last discovery that succeeded. `None` until a discovery succeeds.
    endpoints: Mutex<Option<Arc<OidcEndpoints>>>,
    /// Why the last discovery, or reading the client secret, failed. `None` if both succeeded.
    failure: Mutex<Option<String>>,
    reload: Notify,
}

#[derive(Debug)]
struct OidcEndpoints {
    fetcher: HttpFetcher,
    authorization: String,
    token: String,
    auth: ClientAuthMethod,
    /// Whether the provider promises `iss` in its authorization responses.
    sends_iss: bool,
}

impl SignInProviders {
    pub(super) fn new(issuers: &[Issuer]) -> Self {
        let providers = issuers.iter().filter_map(|issuer| {
            Some(OidcProvider {
                client_id: issuer.client.clone()?,
                issuer: issuer.clone(),
                endpoints: Mutex::default(),
                failure: Mutex::new(Some("it has not responded yet".to_owned())),
                reload: Notify::new(),
            })
        });
        Self {
            providers: providers.collect(),
            exchanges: Semaphore::new(OIDC_CODE_EXCHANGES_MAX),
        }
    }

    /// Keeps the endpoints of all sign-in providers up to date. Never returns.
    pub(super) async fn refresh_loop(&self) {
        join_all(self.providers.iter().map(OidcProvider::refresh_loop)).await;
    }

    pub(super) fn request_reload(&self) {
        for provider in &self.providers {
            provider.reload.notify_one();
        }
    }

    /// Warnings for `/readyz`.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.providers.iter().filter_map(OidcProvider::warning)
    }

    pub(crate) fn options(&self) -> SignInOptions {
        let providers = self.providers.iter().map(|provider| {
            let scopes = match &provider.issuer.scopes[..] {
                [] => "profile email".to_owned(),
                configured => configured.join(" "),
            };
            let endpoints = provider.endpoints.lock().clone();
            SignInProvider {
                issuer: provider.issuer.name.clone(),
                client_id: provider.client_id.clone(),
                scope: format!("openid {scopes}"),
                requires_iss: endpoints.as_ref().is_some_and(|found| found.sends_iss),
                authorization_endpoint: endpoints.map(|found| found.authorization.clone()),
                warning: provider.warning(),
            }
        });
        SignInOptions {
            providers: providers.collect(),
        }
    }

    /// Exchanges an authorization code for an ID token at the provider.
    ///
    /// # Errors
    /// `unauthenticated` if the provider refuses; `stale` if this node cannot ask the provider.
    pub(crate) async fn exchange(&self, request: &SignInExchange) -> Result<SignedIn, Problem> {
        let mut providers = self.providers.iter();
        let Some(provider) = providers.find(|it| it.issuer.name == request.issuer) else {
            return Err(Problem::invalid_fields(&[FieldProblem {
                field: "issuer".to_owned(),
                problem: "is not configured for single sign-on on this node".to_owned(),
                allowed: "an issuer that `GET /v1/sign-in` lists".to_owned(),
            }]));
        };
        let permit = self.exchanges.try_acquire();
        let _permit = permit.map_err(|_| Problem::too_busy())?;
        let exchanged = provider.exchange(request).await;
        exchanged.inspect_err(|problem| {
            let (issuer, reason) = (&provider.issuer.name, &problem.detail);
            tracing::warn!(issuer, ?reason, "a sign-in failed");
        })
    }
}

impl OidcProvider {
    async fn refresh_loop(&self) {
        loop {
            let failure = match self.discover_endpoints().await {
                Ok(found) => {
                    *self.endpoints.lock() = Some(Arc::new(found));
                    self.read_secret().err()
                }
                Err(cause) => Some(cause),
            };
            let before = std::mem::replace(&mut *self.failure.lock(), failure.clone());
            if let Some(warning) = self.warning().filter(|_| before != failure) {
                tracing::warn!("{warning}");
            }
            let pause = failure.map_or(OIDC_DISCOVERY_INTERVAL, |_| OIDC_DISCOVERY_RETRY_INTERVAL);
            timeout(pause, self.reload.notified()).await.ok();
        }
    }

    async fn exchange(&self, request: &SignInExchange) -> Result<SignedIn, Problem> {
        let unavailable = |cause: &str| {
            let name = &self.issuer.name;
            let detail = format!("This node cannot complete the sign-in with {name}: {cause}.");
            Problem::new(Code::Stale, detail)
        };
        let endpoints = self.endpoints.lock().clone();
        let endpoints = endpoints.ok_or_else(|| unavailable("its /readyz says why"))?;
        let secret = self.read_secret().map_err(|cause| unavailable(&cause))?;
        let response = self.request_tokens(&endpoints, secret, request).await;
        let (status, body) = response.map_err(|error| unavailable(&format_error_chain(&error)))?;
        match body["id_token"].as_str() {
            Some(token) if status == StatusCode::OK => Ok(SignedIn {
                id_token: token.to_owned(),
            }),
            _ if status.is_client_error() => {
                let error = body["error"].as_str().unwrap_or(status.as_str());
                let description = body["error_description"].as_str().unwrap_or_default();
                // Remove the authorization code from the description. Some providers repeat it there, and it must not
                // reach the log.
                let reason = format!("{error} {}", description.replace(&request.code, "…"));
                let reason: String = reason.trim().chars().take(OIDC_ERROR_CHARS_MAX).collect();
                let advice = match error {
                    // Suggest sending the secret in the body. Some providers, such as LemonLDAP::NG, refuse a secret
                    // with punctuation in the `Authorization` header.
                    "invalid_client" | "unauthorized_client"
                        if self.issuer.secret.is_some()
                            && endpoints.auth == ClientAuthMethod::Basic =>
                    {
                        " Ask an administrator to check ipamd's client ID and secret, or to try auth=client_secret_post."
                    }
                    "invalid_client" | "unauthorized_client" => {
                        " Ask an administrator to check ipamd's client ID and secret."
                    }
                    _ => "",
                };
                let reason = reason.trim_end_matches('.');
                Err(Problem::unauthenticated(format!(
                    "The provider refused the sign-in: {reason}.{advice}"
                )))
            }
            _ => Err(unavailable(&format!(
                "its response ({status}) has no ID token"
            ))),
        }
    }

    async fn discover_endpoints(&self) -> Result<OidcEndpoints, String> {
        let fetcher = self.issuer.fetcher();
        let fetcher = fetcher.map_err(|error| format_error_chain(&error))?;
        let found = fetch_oidc_discovery(&fetcher, &self.issuer.name).await;
        let found = found.map_err(|error| match error {
            JwksLoadError::OtherIssuer(name) => format!("its exact name is {name:?}"),
            error => format_error_chain(&error),
        })?;
        let secure = |name: &str, url: Option<String>| {
            url.filter(|url| is_https_or_loopback(url))
                .ok_or_else(|| format!("its discovery document has no https URL in {name}"))
        };
        let methods = found.token_endpoint_auth_methods_supported;
        // Use Basic unless the provider lists its methods without it. Basic is the default of OpenID Connect, and the
        // only method that an Okta application accepts by default.
        let offered = match methods {
            Some(all) if !all.iter().any(|it| it == "client_secret_basic") => {
                ClientAuthMethod::Post
            }
            _ => ClientAuthMethod::Basic,
        };
        Ok(OidcEndpoints {
            fetcher,
            authorization: secure("authorization_endpoint", found.authorization_endpoint)?,
            token: secure("token_endpoint", found.token_endpoint)?,
            auth: self.issuer.auth.unwrap_or(offered),
            sends_iss: found.authorization_response_iss_parameter_supported == true,
        })
    }

    fn warning(&self) -> Option<String> {
        let (name, failure) = (&self.issuer.name, self.failure.lock().clone()?);
        Some(format!("single sign-on with {name} may fail: {failure}"))
    }

    /// Reads the client secret from its file. The file is read for each use, so that a new secret needs no restart. The
    /// error is public, so it omits the path: an operator may have given the secret itself as the path by mistake.
    fn read_secret(&self) -> Result<Option<String>, String> {
        let secret = self.issuer.secret.as_deref().map(read_secret_file);
        secret.transpose().map_err(|error| match error {
            FetchError::Token(_, error) => format!("secret= must name a readable file: {error}"),
            _ => "the file of secret= must have one line without spaces".to_owned(),
        })
    }

    /// Sends the token request (RFC 6749 §4.1.3), and returns the response's status and JSON body. The client is
    /// identified in either the header or the body, because Okta refuses a request that does both.
    async fn request_tokens(
        &self,
        endpoints: &OidcEndpoints,
        secret: Option<String>,
        request: &SignInExchange,
    ) -> Result<(StatusCode, Value), FetchError> {
        let mut fields = vec![
            ("grant_type", "authorization_code"),
            ("code", &request.code),
            ("code_verifier", &request.code_verifier),
            ("redirect_uri", &request.redirect_uri),
        ];
        let mut authorization = None;
        if let (Some(secret), ClientAuthMethod::Basic) = (&secret, endpoints.auth) {
            // RFC 6749 §2.3.1 requires the client ID and the secret to be form-encoded before they are joined.
            let pair = [&self.client_id, secret]
                .map(|part| form_urlencoded::byte_serialize(part.as_bytes()).collect::<String>());
            authorization = Some(format!("Basic {}", BASE64_STANDARD.encode(pair.join(":"))));
        } else {
            fields.push(("client_id", &self.client_id));
            fields.extend(secret.as_deref().map(|secret| ("client_secret", secret)));
        }
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(fields)
            .finish();
        let body = Some(("application/x-www-form-urlencoded", form));
        let sending = endpoints
            .fetcher
            .send(Method::POST, &endpoints.token, authorization, body);
        let response = sending.await?;
        let body = serde_json::from_slice(response.body()).unwrap_or_default();
        Ok((response.status(), body))
    }
}
