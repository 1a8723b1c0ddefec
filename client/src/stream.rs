//! Opens streaming responses, which are read incrementally: watches and backup downloads.

use std::time::Duration;

use reqwest::header::CONTENT_TYPE;
use tokio::time::{Instant, sleep, timeout};

use crate::call::{parse_retry_after, sleep_until_if_future};
use crate::endpoints::EndpointSchedule;
use crate::error::{AttemptFailure, unexpected_response_error, unknown_outcome_error};
use crate::request::{Request, RetrySafety};
use crate::retry::{AttemptResult, PlannedRetry, RetryDecision, decide_retry};
use crate::timeout_error::AttemptFailureTracker;
use crate::{Client, Error};

/// The parameters of a streaming request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StreamRequest<'a> {
    pub(crate) request: &'a Request,
    /// The ID of the last event received, if a watch is to resume after that event.
    pub(crate) last_event_id: Option<&'a str>,
    pub(crate) media_type: &'static str,
    /// Timeout for the response headers. It extends beyond the call's deadline only while the node responds to health checks.
    pub(crate) attempt_timeout: Duration,
}

impl Client {
    /// Tries the endpoints in turn until one opens the stream or the deadline passes. Returns that endpoint and its response.
    pub(crate) async fn open_stream(
        &self,
        opening: StreamRequest<'_>,
        schedule: &mut EndpointSchedule,
    ) -> Result<(usize, reqwest::Response), Error> {
        let shared = &*self.shared;
        let deadline = Instant::now() + self.deadline;
        let mut timeout_cause = AttemptFailureTracker::default();
        loop {
            let (index, at) = schedule.next_attempt();
            sleep_until_if_future(at.min(deadline)).await;
            let sent = shared.send_stream_request(index, opening.request, opening.last_event_id);
            let opened = await_stream_response(sent, opening.media_type);
            let idle_timeout = self.deadline.min(shared.attempt_timeout());
            let opened = tokio::select! {
                opened = timeout(opening.attempt_timeout, opened) => opened.ok(),
                failed = self.probe_until_unresponsive(index, idle_timeout), if opening.attempt_timeout > idle_timeout => {
                    Some(StreamOpenResult::Other(failed))
                }
            };
            let decision = match opened {
                Some(StreamOpenResult::Stream(response)) => {
                    shared.set_preferred_endpoint(index);
                    return Ok((index, response));
                }
                Some(StreamOpenResult::Other(attempt)) => decide_retry(attempt, RetrySafety::Read),
                None => RetryDecision::Retry(PlannedRetry {
                    maybe_applied: false,
                    wait: None,
                    cause: AttemptFailure::ProxyError(
                        408,
                        "timed out waiting for a response".to_owned(),
                    ),
                }),
            };
            let endpoint = shared.endpoint(index);
            let retry = match decision {
                RetryDecision::Refused(problem) => return Err(Error::Refused(problem)),
                RetryDecision::Unexpected(status, reason) => {
                    return Err(unexpected_response_error(endpoint, status, reason));
                }
                RetryDecision::Unknown(cause) => {
                    return Err(unknown_outcome_error(endpoint, cause));
                }
                RetryDecision::Success(status, _) => {
                    let reason = format!("not {}", opening.media_type);
                    return Err(unexpected_response_error(endpoint, status, reason));
                }
                RetryDecision::Retry(retry) => retry,
            };
            schedule.record_failure(index, retry.wait, Instant::now());
            if schedule.next_attempt().1 >= deadline {
                return Err(timeout_cause.into_error(
                    endpoint,
                    retry.cause,
                    opening.attempt_timeout,
                ));
            }
            timeout_cause.record(endpoint, retry.cause);
        }
    }

    /// Polls an endpoint's `/healthz` until a check gets no response, and returns the result of that check. This
    /// distinguishes a hung node from a busy node.
    async fn probe_until_unresponsive(
        &self,
        index: usize,
        idle_timeout: Duration,
    ) -> AttemptResult {
        let (endpoint, request) = (
            self.shared.endpoint(index),
            Request::get("/healthz".to_owned()),
        );
        loop {
            sleep(idle_timeout / 4).await;
            let (attempt, _) = self
                .shared
                .send_attempt(endpoint, &request, idle_timeout * 3 / 4)
                .await;
            if !matches!(attempt, AttemptResult::Answered { .. }) {
                return attempt;
            }
        }
    }
}

/// The result of asking an endpoint to open a stream.
enum StreamOpenResult {
    /// The expected stream, judging by the response headers.
    Stream(reqwest::Response),
    /// A connection error, or a complete response that is not the expected stream.
    Other(AttemptResult),
}

/// Sends the request. Any response other than the expected stream is read to its end.
async fn await_stream_response(
    sent: impl Future<Output = reqwest::Result<reqwest::Response>>,
    wanted: &str,
) -> StreamOpenResult {
    let response = match sent.await {
        Ok(response) => response,
        Err(error) => return StreamOpenResult::Other(AttemptResult::Interrupted(error)),
    };
    let status = response.status().as_u16();
    let kind = response.headers().get(CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    // Ignore the media type's parameters, such as `; charset=utf-8`.
    let media_type = kind.split(';').next().unwrap_or_default().trim();
    if status == 200 && media_type.eq_ignore_ascii_case(wanted) {
        return StreamOpenResult::Stream(response);
    }
    let retry_after = parse_retry_after(&response);
    StreamOpenResult::Other(match response.bytes().await {
        Ok(body) => AttemptResult::Answered {
            status,
            retry_after,
            body,
        },
        Err(error) => AttemptResult::Interrupted(error),
    })
}
