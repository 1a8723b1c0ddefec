//! The retry policy: classifies the result of one attempt as a success, a final error, or a reason to retry.

use std::time::Duration;

use api::Problem;
use api::problem::Code;
use bytes::Bytes;

use crate::error::AttemptFailure;
use crate::request::RetrySafety;

/// The result of one attempt.
#[derive(Debug)]
pub(crate) enum AttemptResult {
    /// The endpoint sent a complete response, with any status.
    Answered {
        /// The HTTP status.
        status: u16,
        /// The response's `Retry-After` header, if it is a number of seconds.
        retry_after: Option<Duration>,
        /// The response body.
        body: Bytes,
    },
    /// No connection: the request was not sent.
    NotSent(reqwest::Error),
    /// The connection broke or timed out after the request was sent, in whole or in part.
    Interrupted(reqwest::Error),
}

/// What to do after an attempt.
#[derive(Debug)]
pub(crate) enum RetryDecision {
    /// A successful response.
    Success(u16, Bytes),
    /// A node refused the request, and another attempt would get the same refusal.
    Refused(Box<Problem>),
    /// A response that is not from this API.
    Unexpected(u16, String),
    /// Retry the request, on another endpoint first.
    Retry(PlannedRetry),
    /// The outcome is unknown: the request is a write that may have been applied and is unsafe to retry.
    Unknown(AttemptFailure),
}

/// The details of a retry.
#[derive(Debug)]
pub(crate) struct PlannedRetry {
    /// Whether the failed attempt may have been applied.
    pub(crate) maybe_applied: bool,
    /// Minimum wait before the endpoint that failed is tried again, from its `Retry-After` header.
    pub(crate) wait: Option<Duration>,
    /// Why the attempt failed.
    pub(crate) cause: AttemptFailure,
}

/// Classifies one attempt, given whether the request is safe to retry.
pub(crate) fn decide_retry(attempt: AttemptResult, safety: RetrySafety) -> RetryDecision {
    match attempt {
        AttemptResult::NotSent(error) => RetryDecision::Retry(PlannedRetry {
            maybe_applied: false,
            wait: None,
            cause: AttemptFailure::Connection(error),
        }),
        AttemptResult::Interrupted(error) => {
            decide_retry_if_maybe_applied(safety, None, AttemptFailure::Connection(error))
        }
        AttemptResult::Answered { status, body, .. } if (200..300).contains(&status) => {
            RetryDecision::Success(status, body)
        }
        AttemptResult::Answered {
            status,
            retry_after,
            body,
        } => match serde_json::from_slice::<Problem>(&body) {
            Ok(problem) => decide_retry_for_problem(problem, retry_after, safety),
            Err(error) if status >= 500 => decide_retry_if_maybe_applied(
                safety,
                retry_after,
                AttemptFailure::ProxyError(status, error.to_string()),
            ),
            Err(error) => RetryDecision::Unexpected(status, error.to_string()),
        },
    }
}

fn decide_retry_for_problem(
    problem: Problem,
    wait: Option<Duration>,
    safety: RetrySafety,
) -> RetryDecision {
    match problem.known_code() {
        Some(
            Code::NoLeader | Code::Stale | Code::Stopping | Code::TooBusy | Code::RequestTimeout,
        ) => RetryDecision::Retry(PlannedRetry {
            maybe_applied: false,
            wait,
            cause: AttemptFailure::Problem(Box::new(problem)),
        }),
        // Treat an internal error on a write as an unknown outcome, because the node may have failed after it applied
        // the write.
        Some(Code::InternalError) if safety != RetrySafety::Read => {
            decide_retry_if_maybe_applied(safety, wait, AttemptFailure::Problem(Box::new(problem)))
        }
        Some(Code::OutcomeUnknown) => {
            decide_retry_if_maybe_applied(safety, wait, AttemptFailure::Problem(Box::new(problem)))
        }
        Some(_) | None => RetryDecision::Refused(Box::new(problem)),
    }
}

fn decide_retry_if_maybe_applied(
    safety: RetrySafety,
    wait: Option<Duration>,
    cause: AttemptFailure,
) -> RetryDecision {
    match safety {
        RetrySafety::Read => RetryDecision::Retry(PlannedRetry {
            maybe_applied: false,
            wait,
            cause,
        }),
        RetrySafety::Repeatable => RetryDecision::Retry(PlannedRetry {
            maybe_applied: true,
            wait,
            cause,
        }),
        RetrySafety::NotRepeatable => RetryDecision::Unknown(cause),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decision_label_for_problem(problem: &Problem, safety: RetrySafety) -> &'static str {
        let status = problem.status;
        let body = serde_json::to_vec(problem).unwrap().into();
        decision_label(&decide_retry(
            AttemptResult::Answered {
                status,
                retry_after: None,
                body,
            },
            safety,
        ))
    }

    fn decision_label(decision: &RetryDecision) -> &'static str {
        match decision {
            RetryDecision::Success(..) => "good",
            RetryDecision::Refused(_) => "refused",
            RetryDecision::Unexpected(..) => "unexpected",
            RetryDecision::Retry(PlannedRetry {
                maybe_applied: false,
                ..
            }) => "again",
            RetryDecision::Retry(PlannedRetry {
                maybe_applied: true,
                ..
            }) => "again, perhaps done",
            RetryDecision::Unknown(_) => "unknown",
        }
    }

    #[test]
    fn only_safe_requests_are_retried() {
        let table = [
            (Problem::no_leader(), ["again", "again", "again"]),
            (Problem::stopping(), ["again", "again", "again"]),
            (Problem::too_busy(), ["again", "again", "again"]),
            (Problem::stale(None), ["again", "again", "again"]),
            (
                Problem::outcome_unknown(),
                ["again", "again, perhaps done", "unknown"],
            ),
            (
                Problem::internal_error(),
                ["refused", "again, perhaps done", "unknown"],
            ),
            (Problem::too_large(1), ["refused", "refused", "refused"]),
            (
                Problem::new(Code::PoolExhausted, "full"),
                ["refused", "refused", "refused"],
            ),
        ];
        for (problem, expected) in table {
            let decision_for = [
                RetrySafety::Read,
                RetrySafety::Repeatable,
                RetrySafety::NotRepeatable,
            ]
            .map(|safety| decision_label_for_problem(&problem, safety));
            assert_eq!(decision_for, expected, "{}", problem.code);
        }
    }

    #[test]
    fn proxy_response_is_not_treated_as_node_response() {
        let of = |status, safety| {
            let body = Bytes::from_static(b"<html>bad gateway</html>");
            decision_label(&decide_retry(
                AttemptResult::Answered {
                    status,
                    retry_after: None,
                    body,
                },
                safety,
            ))
        };
        assert_eq!(of(502, RetrySafety::Read), "again");
        assert_eq!(of(502, RetrySafety::Repeatable), "again, perhaps done");
        assert_eq!(of(502, RetrySafety::NotRepeatable), "unknown");
        assert_eq!(of(404, RetrySafety::Read), "unexpected");
        assert_eq!(of(200, RetrySafety::Read), "good");
    }
}
