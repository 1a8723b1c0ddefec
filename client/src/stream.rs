//! Opens streaming responses, which are read incrementally: watches and backup downloads.

use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use tokio::time::{Instant, sleep, timeout};

use crate::call::{pause_until, retry_after};
use crate::endpoints::Schedule;
use crate::error::{unexpected, unknown};
use crate::request::{Request, Safety};
use crate::retry::{Again, Attempt, Cause, RetryDecision, decide};
use crate::timeout_error::TimeoutCause;
use crate::{Client, Error};

/// The parameters of a streaming request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Opening<'a> {
    pub(crate) request: &'a Request,
    /// Resume after this event.
    pub(crate) last_event_id: Option<&'a str>,
    pub(crate) media_type: &'static str,
    /// Timeout for the response headers. It extends beyond the call's deadline only while the node responds to health checks.
    pub(crate) attempt_timeout: Duration,
}

impl Client {
    /// Tries the endpoints in turn until one opens the stream or the deadline passes. Returns that endpoint and its response.
    pub(crate) async fn open(
        &self,
        opening: Opening<'_>,
        schedule: &mut Schedule,
    ) -> Result<(usize, reqwest::Response), Error> {
        let shared = &*self.shared;
        let deadline = Instant::now() + self.deadline;
        let mut timeout_cause = TimeoutCause::default();
        loop {
            let (index, at) = schedule.next();
            pause_until(at.min(deadline)).await;
            let sent = shared.open(index, opening.request, opening.last_event_id);
            let opened = opened(sent, opening.media_type);
            let patience = self.deadline.min(shared.attempt_timeout());
            let opened = tokio::select! {
                opened = timeout(opening.attempt_timeout, opened) => opened.ok(),
                failed = self.falls_silent(index, patience), if opening.attempt_timeout > patience => {
                    Some(Opened::Other(failed))
                }
            };
            let decision = match opened {
                Some(Opened::Stream(response)) => {
                    shared.prefer(index);
                    return Ok((index, response));
                }
                Some(Opened::Other(attempt)) => decide(attempt, Safety::Read),
                None => RetryDecision::Again(Again {
                    perhaps_done: false,
                    wait: None,
                    cause: Cause::Foreign(408, "timed out waiting for a response".to_owned()),
                }),
            };
            let endpoint = shared.endpoint(index);
            let again = match decision {
                RetryDecision::Refused(problem) => return Err(Error::Refused(problem)),
                RetryDecision::Unexpected(status, reason) => {
                    return Err(unexpected(endpoint, status, reason));
                }
                RetryDecision::Unknown(cause) => return Err(unknown(endpoint, cause)),
                RetryDecision::Good(status, _) => {
                    let reason = format!("not {}", opening.media_type);
                    return Err(unexpected(endpoint, status, reason));
                }
                RetryDecision::Again(again) => again,
            };
            schedule.failed(index, again.wait, Instant::now());
            if schedule.next().1 >= deadline {
                return Err(timeout_cause.told(endpoint, again.cause, opening.attempt_timeout));
            }
            timeout_cause.heard(endpoint, again.cause);
        }
    }

    /// Checks an endpoint's health until it does not answer, and returns that attempt. This tells a hung node from a busy one.
    async fn falls_silent(&self, index: usize, patience: Duration) -> Attempt {
        let (endpoint, request) = (
            self.shared.endpoint(index),
            Request::get("/healthz".to_owned()),
        );
        loop {
            sleep(patience / 4).await;
            let (attempt, _) = self
                .shared
                .attempt(endpoint, &request, patience * 3 / 4)
                .await;
            if !matches!(attempt, Attempt::Answered { .. }) {
                return attempt;
            }
        }
    }
}

/// What an endpoint answered with.
enum Opened {
    /// The expected stream, judging by the response headers.
    Stream(reqwest::Response),
    /// Anything else, read to its end.
    Other(Attempt),
}

/// Sends the request. Any response other than the expected stream is read to its end.
async fn opened(
    sent: impl Future<Output = reqwest::Result<reqwest::Response>>,
    wanted: &str,
) -> Opened {
    let response = match sent.await {
        Ok(response) => response,
        Err(error) => return Opened::Other(Attempt::BrokeOff(error)),
    };
    let status = response.status().as_u16();
    let kind = response.headers().get(CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    // The media type may have parameters.
    let media_type = kind.split(';').next().unwrap_or_default().trim();
    if status == 200 && media_type.eq_ignore_ascii_case(wanted) {
        return Opened::Stream(response);
    }
    let retry_after = retry_after(&response);
    Opened::Other(match response.bytes().await {
        Ok(body) => Attempt::Answered {
            status,
            retry_after,
            body,
        },
        Err(error) => Attempt::BrokeOff(error),
    })
}
