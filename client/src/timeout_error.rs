//! Chooses the most informative error to report when a call's deadline passes.
//!
//! A node without a leader takes seconds to say so, and the deadline often interrupts the following attempt. So the last error
//! response is more useful than the last attempt's timeout, as long as that node is still reachable. The same holds for a failed
//! TLS handshake.

use std::time::Duration;

use api::Problem;

use crate::Error;
use crate::error::gave_up;
use crate::retry::Cause;

/// An attempt with less time than this may time out even on a healthy endpoint.
const CUT_SHORT: Duration = Duration::from_millis(500);

/// The failures of a call's attempts so far, with their endpoints.
#[derive(Debug, Default)]
pub(crate) struct TimeoutCause<'a> {
    refusal: Option<(&'a str, Box<Problem>)>,
    /// The latest attempt, if it got no connection.
    not_connected: Option<(&'a str, reqwest::Error)>,
}

impl<'a> TimeoutCause<'a> {
    /// Records a failed attempt that will be retried.
    pub(crate) fn heard(&mut self, endpoint: &'a str, cause: Cause) {
        self.forget_outdated(endpoint, &cause);
        self.not_connected = None;
        match cause {
            Cause::Problem(problem) => self.refusal = Some((endpoint, problem)),
            Cause::Connection(error) if error.is_connect() => {
                self.not_connected = Some((endpoint, error));
            }
            Cause::Connection(_) | Cause::Foreign(..) => {}
        }
    }

    /// The error to report, given the last attempt's `timeout` and `cause`.
    pub(crate) fn told(mut self, endpoint: &str, cause: Cause, timeout: Duration) -> Error {
        self.forget_outdated(endpoint, &cause);
        let is_cut =
            timeout < CUT_SHORT && matches!(&cause, Cause::Connection(error) if error.is_timeout());
        match (self.refusal, self.not_connected) {
            (Some((_, problem)), _) => Error::Refused(problem),
            (None, Some((before, error))) if is_cut => gave_up(before, Cause::Connection(error)),
            (None, _) => gave_up(endpoint, cause),
        }
    }

    /// Forgets an error response once there is a newer one, or its node is unreachable.
    fn forget_outdated(&mut self, endpoint: &str, cause: &Cause) {
        self.refusal.take_if(|(from, _)| match cause {
            Cause::Problem(_) => true,
            Cause::Connection(error) => error.is_connect() && *from == endpoint,
            Cause::Foreign(..) => false,
        });
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use crate::Trust;

    async fn failure(url: &str, timeout: Duration) -> Cause {
        let http = Trust::default().apply(reqwest::Client::builder().no_proxy(), false);
        let request = http.unwrap().build().unwrap().get(url).timeout(timeout);
        Cause::Connection(request.send().await.unwrap_err())
    }

    #[tokio::test]
    async fn an_attempt_that_the_deadline_cut_hides_no_failure_to_connect() {
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let silent_url = format!("http://{}", silent.local_addr().unwrap());
        // Bound, so that the port is nobody else's, and not listening.
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let closed_url = format!("http://{}", closed.local_addr().unwrap());
        for (time_left, blamed) in [(CUT_SHORT / 2, "closed"), (CUT_SHORT, "silent")] {
            let mut timeout_cause = TimeoutCause::default();
            timeout_cause.heard("closed", failure(&closed_url, Duration::from_mins(1)).await);
            let timed_out = failure(&silent_url, Duration::from_millis(10)).await;
            let told = timeout_cause.told("silent", timed_out, time_left);
            assert!(
                matches!(&told, Error::Unreachable { endpoint, .. } if endpoint == blamed),
                "{told:?}"
            );
        }
    }
}
