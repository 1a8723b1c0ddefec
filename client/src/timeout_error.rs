//! Chooses the most informative error to report when a call's deadline passes.
//!
//! A node without a leader takes seconds to say so, and the deadline often interrupts the following attempt. So the last error
//! response is more useful than the last attempt's timeout, as long as that node is still reachable. The same holds for a failed
//! TLS handshake.

use std::time::Duration;

use api::Problem;

use crate::Error;
use crate::error::{AttemptFailure, deadline_error};

/// The shortest timeout whose expiry shows that an endpoint is failing. An attempt with less time may time out even on
/// a healthy endpoint.
const CONCLUSIVE_ATTEMPT_TIMEOUT_MIN: Duration = Duration::from_millis(500);

/// The failures of a call's attempts so far, with their endpoints.
#[derive(Debug, Default)]
pub(crate) struct AttemptFailureTracker<'a> {
    refusal: Option<(&'a str, Box<Problem>)>,
    /// The endpoint and error of the latest attempt, if that attempt could not connect.
    not_connected: Option<(&'a str, reqwest::Error)>,
}

impl<'a> AttemptFailureTracker<'a> {
    /// Records a failed attempt that will be retried.
    pub(crate) fn record(&mut self, endpoint: &'a str, cause: AttemptFailure) {
        self.forget_outdated_refusal(endpoint, &cause);
        self.not_connected = None;
        match cause {
            AttemptFailure::Problem(problem) => self.refusal = Some((endpoint, problem)),
            AttemptFailure::Connection(error) if error.is_connect() => {
                self.not_connected = Some((endpoint, error));
            }
            AttemptFailure::Connection(_) | AttemptFailure::ProxyError(..) => {}
        }
    }

    /// The error to report, given the last attempt's `timeout` and `cause`.
    pub(crate) fn into_error(
        mut self,
        endpoint: &str,
        cause: AttemptFailure,
        timeout: Duration,
    ) -> Error {
        self.forget_outdated_refusal(endpoint, &cause);
        let is_cut_short = timeout < CONCLUSIVE_ATTEMPT_TIMEOUT_MIN
            && matches!(&cause, AttemptFailure::Connection(error) if error.is_timeout());
        match (self.refusal, self.not_connected) {
            (Some((_, problem)), _) => Error::Refused(problem),
            (None, Some((before, error))) if is_cut_short => {
                deadline_error(before, AttemptFailure::Connection(error))
            }
            (None, _) => deadline_error(endpoint, cause),
        }
    }

    /// Forgets the stored error response if `cause` is a newer error response, or shows that the node which sent the
    /// stored response is unreachable.
    fn forget_outdated_refusal(&mut self, endpoint: &str, cause: &AttemptFailure) {
        self.refusal.take_if(|(from, _)| match cause {
            AttemptFailure::Problem(_) => true,
            AttemptFailure::Connection(error) => error.is_connect() && *from == endpoint,
            AttemptFailure::ProxyError(..) => false,
        });
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use crate::Trust;

    async fn provoke_connection_error(url: &str, timeout: Duration) -> AttemptFailure {
        let http = Trust::default().configure_client(reqwest::Client::builder().no_proxy(), false);
        let request = http.unwrap().build().unwrap().get(url).timeout(timeout);
        AttemptFailure::Connection(request.send().await.unwrap_err())
    }

    #[tokio::test]
    async fn attempt_cut_short_by_deadline_keeps_earlier_connect_error() {
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let silent_url = format!("http://{}", silent.local_addr().unwrap());
        // The port is bound, so that no other process takes it, but not listening.
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let closed_url = format!("http://{}", closed.local_addr().unwrap());
        for (time_left, expected) in [
            (CONCLUSIVE_ATTEMPT_TIMEOUT_MIN / 2, "closed"),
            (CONCLUSIVE_ATTEMPT_TIMEOUT_MIN, "silent"),
        ] {
            let mut timeout_cause = AttemptFailureTracker::default();
            timeout_cause.record(
                "closed",
                provoke_connection_error(&closed_url, Duration::from_mins(1)).await,
            );
            let timed_out = provoke_connection_error(&silent_url, Duration::from_millis(10)).await;
            let error = timeout_cause.into_error("silent", timed_out, time_left);
            assert!(
                matches!(&error, Error::Unreachable { endpoint, .. } if endpoint == expected),
                "{error:?}"
            );
        }
    }
}
