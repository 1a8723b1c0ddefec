//! The retry loop of one API call: tries endpoints until there is a final response or the deadline passes.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use api::headers;
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER};
use reqwest::redirect::Policy;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep_until};

use crate::endpoints::EndpointSchedule;
use crate::error::{unexpected_response_error, unknown_outcome_error};
use crate::proxy::proxy_route;
use crate::request::{Request, RetrySafety};
use crate::retry::{AttemptResult, RetryDecision, decide_retry};
use crate::timeout_error::AttemptFailureTracker;
use crate::{Answer, Client, Consistency, Error, InvalidOptions, Options, Proxy, Trust};

/// The state that clones of a client share.
#[derive(Debug)]
pub(crate) struct SharedClientState {
    http: reqwest::Client,
    /// Base URLs without a slash at the end.
    endpoints: Vec<String>,
    attempt_timeout: Duration,
    /// The index of the endpoint that responded last. The next call starts there.
    preferred: AtomicUsize,
    /// The highest revision in any response so far.
    revision: AtomicU64,
}

impl SharedClientState {
    pub(crate) fn new(
        options: &Options,
        trust: &Trust,
        proxy: &Proxy,
    ) -> Result<Self, InvalidOptions> {
        if options.endpoints.is_empty() {
            return Err(InvalidOptions::NoEndpoint);
        }
        let endpoints: Result<Vec<String>, InvalidOptions> = options
            .endpoints
            .iter()
            .map(|one| parse_base_url(one))
            .collect();
        let endpoints = endpoints?;
        let is_secure = endpoints.iter().any(|one| one.starts_with("https"));
        let mut headers = HeaderMap::new();
        if let Some(token) = &options.token {
            let mut value = HeaderValue::from_str(&format!("Bearer {token}"))
                .map_err(|_| InvalidOptions::Token)?;
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }
        let hops = if proxy.is_set() { 2 } else { 1 };
        // `no_proxy` makes reqwest ignore the proxy environment variables. They take effect only if the caller has read
        // them into `proxy`.
        let mut http = reqwest::Client::builder()
            .no_proxy()
            .redirect(Policy::none())
            .connect_timeout(options.connect_timeout.saturating_mul(hops))
            .tcp_nodelay(true)
            .default_headers(headers);
        if proxy.is_set() {
            http = http.proxy(proxy_route(proxy)?);
        }
        let http = trust.configure_client(http, is_secure)?;
        let http = http.build().map_err(InvalidOptions::Http)?;
        Ok(Self {
            http,
            endpoints,
            attempt_timeout: options.attempt_timeout,
            preferred: AtomicUsize::new(0),
            revision: AtomicU64::new(0),
        })
    }

    pub(crate) fn revision_seen(&self) -> u64 {
        self.revision.load(Ordering::Relaxed)
    }

    pub(crate) fn endpoint(&self, index: usize) -> &str {
        &self.endpoints[index]
    }

    pub(crate) fn endpoint_count(&self) -> usize {
        self.endpoints.len()
    }

    /// The endpoint that answered last.
    pub(crate) fn preferred_endpoint(&self) -> usize {
        self.preferred.load(Ordering::Relaxed)
    }

    pub(crate) fn attempt_timeout(&self) -> Duration {
        self.attempt_timeout
    }

    pub(crate) fn set_preferred_endpoint(&self, index: usize) {
        self.preferred.store(index, Ordering::Relaxed);
    }

    /// A schedule of all endpoints, starting with the one that last responded.
    pub(crate) fn endpoint_schedule(&self) -> EndpointSchedule {
        EndpointSchedule::new(
            self.endpoint_count(),
            self.preferred_endpoint(),
            Instant::now(),
        )
    }

    /// Sends a streaming request and waits for the response headers.
    pub(crate) async fn send_stream_request(
        &self,
        index: usize,
        request: &Request,
        last_event_id: Option<&str>,
    ) -> reqwest::Result<reqwest::Response> {
        let target = format!("{}{}", self.endpoints[index], request.path_and_query());
        let mut builder = self.http.request(request.method.clone(), target);
        let seen = self.revision_seen();
        if seen > 0 {
            builder = builder.header(headers::IF_MIN_REVISION, seen);
        }
        if let Some(id) = last_event_id {
            builder = builder.header(headers::LAST_EVENT_ID, id);
        }
        builder.send().await
    }

    pub(crate) async fn send_attempt(
        &self,
        base: &str,
        request: &Request,
        timeout: Duration,
    ) -> (AttemptResult, Option<u64>) {
        let mut builder = self.http.request(
            request.method.clone(),
            format!("{base}{}", request.path_and_query()),
        );
        for (name, value) in &request.headers {
            builder = builder.header(*name, *value);
        }
        if let Some(body) = &request.body {
            builder = builder
                .header(CONTENT_TYPE, "application/json")
                .body(body.clone());
        }
        let response = match builder.timeout(timeout).send().await {
            Ok(response) => response,
            Err(error) if error.is_connect() || error.is_builder() => {
                return (AttemptResult::NotSent(error), None);
            }
            Err(error) => return (AttemptResult::Interrupted(error), None),
        };
        let status = response.status().as_u16();
        let retry_after = parse_retry_after(&response);
        let revision = parse_numeric_header(response.headers(), headers::IPAM_REVISION);
        match response.bytes().await {
            Ok(body) => (
                AttemptResult::Answered {
                    status,
                    retry_after,
                    body,
                },
                revision,
            ),
            Err(error) => (AttemptResult::Interrupted(error), None),
        }
    }
}

/// A failed call, with what is known about its earlier attempts.
#[derive(Debug)]
pub(crate) struct CallFailure {
    pub(crate) error: Error,
    /// Whether an earlier attempt may have been applied. If so, the error may be a consequence of that attempt.
    pub(crate) maybe_applied: bool,
    /// The endpoint of the last attempt.
    pub(crate) endpoint: String,
}

impl Client {
    /// Sends a request that reads the state, with the client's consistency level.
    pub(crate) async fn read<T: DeserializeOwned>(
        &self,
        request: Request,
    ) -> Result<Answer<T>, Error> {
        let request = match self.consistency {
            Consistency::Linearizable => request.query("consistency", Some("linearizable")),
            Consistency::Local => {
                let seen = self.revision_seen();
                request.header(headers::IF_MIN_REVISION, (seen > 0).then_some(seen))
            }
        };
        self.call(request).await
    }

    /// Sends a request that changes the state, or its dry run if the client is in dry-run mode.
    pub(crate) async fn mutate<T: DeserializeOwned>(
        &self,
        request: Request,
    ) -> Result<Answer<T>, Error> {
        self.call(self.with_dry_run_if_enabled(request)).await
    }

    /// Like `mutate`, but a failure also reports whether an earlier attempt may have been applied.
    pub(crate) async fn mutate_tracking_maybe_applied<T: DeserializeOwned>(
        &self,
        request: Request,
    ) -> Result<Answer<T>, CallFailure> {
        self.call_tracking_maybe_applied(self.with_dry_run_if_enabled(request))
            .await
    }

    fn with_dry_run_if_enabled(&self, mut request: Request) -> Request {
        if self.dry_run {
            request = request.query("dryRun", Some(true));
            request.safety = RetrySafety::Read;
        }
        request
    }

    /// Sends a request unchanged, with retries and failover, and parses the response.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        request: Request,
    ) -> Result<Answer<T>, Error> {
        let answer = self.call_tracking_maybe_applied(request).await;
        answer.map_err(|failed| failed.error)
    }

    /// Like `call`, but a failure also reports whether an earlier attempt may have been applied.
    async fn call_tracking_maybe_applied<T: DeserializeOwned>(
        &self,
        request: Request,
    ) -> Result<Answer<T>, CallFailure> {
        let shared = &*self.shared;
        let deadline = Instant::now() + self.deadline;
        let mut schedule = shared.endpoint_schedule();
        let (mut maybe_applied, mut timeout_cause) = (false, AttemptFailureTracker::default());
        loop {
            let (index, at) = schedule.next_attempt();
            sleep_until_if_future(at.min(deadline)).await;
            let remaining = deadline.saturating_duration_since(Instant::now());
            let timeout = match request.safety {
                RetrySafety::Read | RetrySafety::Repeatable => {
                    remaining.min(shared.attempt_timeout)
                }
                RetrySafety::NotRepeatable => remaining,
            };
            let endpoint = &shared.endpoints[index];
            let (attempt, revision) = shared.send_attempt(endpoint, &request, timeout).await;
            if let Some(revision) = revision {
                shared.revision.fetch_max(revision, Ordering::Relaxed);
            }
            let failed = |error, maybe_applied| CallFailure {
                error,
                maybe_applied,
                endpoint: endpoint.clone(),
            };
            let retry = match decide_retry(attempt, request.safety) {
                RetryDecision::Success(status, body) => {
                    shared.set_preferred_endpoint(index);
                    return match serde_json::from_slice(&body) {
                        Ok(body) => Ok(Answer {
                            status,
                            revision,
                            body,
                        }),
                        Err(error) => {
                            let error =
                                unexpected_response_error(endpoint, status, error.to_string());
                            Err(failed(error, maybe_applied))
                        }
                    };
                }
                RetryDecision::Refused(problem) => {
                    shared.set_preferred_endpoint(index);
                    return Err(failed(Error::Refused(problem), maybe_applied));
                }
                RetryDecision::Unexpected(status, reason) => {
                    return Err(failed(
                        unexpected_response_error(endpoint, status, reason),
                        maybe_applied,
                    ));
                }
                RetryDecision::Unknown(cause) => {
                    return Err(failed(unknown_outcome_error(endpoint, cause), true));
                }
                RetryDecision::Retry(retry) => retry,
            };
            maybe_applied |= retry.maybe_applied;
            schedule.record_failure(index, retry.wait, Instant::now());
            if schedule.next_attempt().1 >= deadline {
                let error = if maybe_applied {
                    unknown_outcome_error(endpoint, retry.cause)
                } else {
                    timeout_cause.into_error(endpoint, retry.cause, timeout)
                };
                return Err(failed(error, maybe_applied));
            }
            timeout_cause.record(endpoint, retry.cause);
        }
    }
}

/// Sleeps until `at`. Skips the timer if `at` has passed, since even an elapsed timer costs up to a millisecond.
pub(crate) async fn sleep_until_if_future(at: Instant) {
    if at > Instant::now() {
        sleep_until(at).await;
    }
}

/// Returns the response's `Retry-After` header, if it is a number of seconds.
pub(crate) fn parse_retry_after(response: &reqwest::Response) -> Option<Duration> {
    parse_numeric_header(response.headers(), RETRY_AFTER.as_str()).map(Duration::from_secs)
}

fn parse_numeric_header(headers: &HeaderMap, name: &str) -> Option<u64> {
    headers.get(name)?.to_str().ok()?.parse().ok()
}

/// Validates an endpoint's URL, and returns it without the trailing slash.
fn parse_base_url(endpoint: &str) -> Result<String, InvalidOptions> {
    let refused = || InvalidOptions::Endpoint {
        endpoint: endpoint.to_owned(),
    };
    let url = reqwest::Url::parse(endpoint).map_err(|_| refused())?;
    let plain = ["http", "https"].contains(&url.scheme())
        && url.has_host()
        && url.path() == "/"
        && url.query().is_none()
        && url.fragment().is_none()
        && url.username().is_empty();
    if plain {
        Ok(url.as_str().trim_end_matches('/').to_owned())
    } else {
        Err(refused())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_must_be_http_url_without_path() {
        for (endpoint, expected) in [
            ("http://127.0.0.1:7400", Some("http://127.0.0.1:7400")),
            ("http://[::1]:7400/", Some("http://[::1]:7400")),
            ("http://node-1", Some("http://node-1")),
            ("https://node-1", Some("https://node-1")),
            ("ftp://node-1", None),
            ("127.0.0.1:7400", None),
            ("http://node-1/v1", None),
            ("http://node-1?x=1", None),
            ("http://user@node-1", None),
            ("", None),
        ] {
            assert_eq!(
                parse_base_url(endpoint).ok().as_deref(),
                expected,
                "{endpoint}"
            );
        }
    }

    #[test]
    fn invalid_options_report_the_reason() {
        let message = |options: Options| Client::new(&options).unwrap_err().to_string();
        assert_eq!(
            message(Options::new(Vec::<String>::new())),
            "no endpoint was given"
        );
        let token = Options {
            token: Some("a\nb".to_owned()),
            ..Options::new(["http://node-1"])
        };
        assert_eq!(
            message(token),
            "the token has characters other than printable ASCII"
        );
    }
}
