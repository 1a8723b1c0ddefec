//! The retry policy: classifies the result of one attempt as a success, a final error, or a reason to retry.

use std::time::Duration;

use api::Problem;
use api::problem::Code;
use bytes::Bytes;

use crate::request::Safety;

/// The result of one attempt.
#[derive(Debug)]
pub(crate) enum Attempt {
    /// A complete answer.
    Answered {
        /// The HTTP status.
        status: u16,
        /// `Retry-After`, if it is a number of seconds.
        retry_after: Option<Duration>,
        /// The body.
        body: Bytes,
    },
    /// No connection: the request was not sent.
    NotSent(reqwest::Error),
    /// The connection broke or timed out after the request was sent, in whole or in part.
    BrokeOff(reqwest::Error),
}

/// What to do after an attempt.
#[derive(Debug)]
pub(crate) enum RetryDecision {
    /// A successful response.
    Good(u16, Bytes),
    /// A refusal that another attempt would only get again.
    Refused(Box<Problem>),
    /// A response that is not from this API.
    Unexpected(u16, String),
    /// Retry, on another endpoint first.
    Again(Again),
    /// A write that is unsafe to retry may have been applied.
    Unknown(Cause),
}

/// The details of a retry.
#[derive(Debug)]
pub(crate) struct Again {
    /// The failed attempt may have been applied.
    pub(crate) perhaps_done: bool,
    /// Minimum wait before this endpoint is tried again.
    pub(crate) wait: Option<Duration>,
    /// Why.
    pub(crate) cause: Cause,
}

/// Why an attempt brought no final answer.
#[derive(Debug)]
pub(crate) enum Cause {
    /// The node returned a retryable error.
    Problem(Box<Problem>),
    /// An intermediary, such as a proxy, returned an error.
    Foreign(u16, String),
    /// The connection failed.
    Connection(reqwest::Error),
}

/// Classifies one attempt, given whether the request is safe to retry.
pub(crate) fn decide(attempt: Attempt, safety: Safety) -> RetryDecision {
    match attempt {
        Attempt::NotSent(error) => RetryDecision::Again(Again {
            perhaps_done: false,
            wait: None,
            cause: Cause::Connection(error),
        }),
        Attempt::BrokeOff(error) => perhaps_done(safety, None, Cause::Connection(error)),
        Attempt::Answered { status, body, .. } if (200..300).contains(&status) => {
            RetryDecision::Good(status, body)
        }
        Attempt::Answered {
            status,
            retry_after,
            body,
        } => match serde_json::from_slice::<Problem>(&body) {
            Ok(problem) => of_problem(problem, retry_after, safety),
            Err(error) if status >= 500 => perhaps_done(
                safety,
                retry_after,
                Cause::Foreign(status, error.to_string()),
            ),
            Err(error) => RetryDecision::Unexpected(status, error.to_string()),
        },
    }
}

fn of_problem(problem: Problem, wait: Option<Duration>, safety: Safety) -> RetryDecision {
    match problem.known_code() {
        Some(
            Code::NoLeader | Code::Stale | Code::Stopping | Code::TooBusy | Code::RequestTimeout,
        ) => RetryDecision::Again(Again {
            perhaps_done: false,
            wait,
            cause: Cause::Problem(Box::new(problem)),
        }),
        // The node may have failed after the write was done.
        Some(Code::InternalError) if safety != Safety::Read => {
            perhaps_done(safety, wait, Cause::Problem(Box::new(problem)))
        }
        Some(Code::OutcomeUnknown) => perhaps_done(safety, wait, Cause::Problem(Box::new(problem))),
        Some(_) | None => RetryDecision::Refused(Box::new(problem)),
    }
}

fn perhaps_done(safety: Safety, wait: Option<Duration>, cause: Cause) -> RetryDecision {
    match safety {
        Safety::Read => RetryDecision::Again(Again {
            perhaps_done: false,
            wait,
            cause,
        }),
        Safety::Repeatable => RetryDecision::Again(Again {
            perhaps_done: true,
            wait,
            cause,
        }),
        Safety::Once => RetryDecision::Unknown(cause),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(problem: &Problem, safety: Safety) -> &'static str {
        let status = problem.status;
        let body = serde_json::to_vec(problem).unwrap().into();
        word(&decide(
            Attempt::Answered {
                status,
                retry_after: None,
                body,
            },
            safety,
        ))
    }

    fn word(decision: &RetryDecision) -> &'static str {
        match decision {
            RetryDecision::Good(..) => "good",
            RetryDecision::Refused(_) => "refused",
            RetryDecision::Unexpected(..) => "unexpected",
            RetryDecision::Again(Again {
                perhaps_done: false,
                ..
            }) => "again",
            RetryDecision::Again(Again {
                perhaps_done: true, ..
            }) => "again, perhaps done",
            RetryDecision::Unknown(_) => "unknown",
        }
    }

    #[test]
    fn only_what_cannot_do_harm_is_sent_again() {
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
            let told = [Safety::Read, Safety::Repeatable, Safety::Once]
                .map(|safety| told(&problem, safety));
            assert_eq!(told, expected, "{}", problem.code);
        }
    }

    #[test]
    fn an_answer_of_something_in_between_is_not_taken_for_the_nodes() {
        let of = |status, safety| {
            let body = Bytes::from_static(b"<html>bad gateway</html>");
            word(&decide(
                Attempt::Answered {
                    status,
                    retry_after: None,
                    body,
                },
                safety,
            ))
        };
        assert_eq!(of(502, Safety::Read), "again");
        assert_eq!(of(502, Safety::Repeatable), "again, perhaps done");
        assert_eq!(of(502, Safety::Once), "unknown");
        assert_eq!(of(404, Safety::Read), "unexpected");
        assert_eq!(of(200, Safety::Read), "good");
    }
}
