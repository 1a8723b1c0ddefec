//! Reads and discards the rest of a request body before an early error response is sent.
//!
//! Otherwise hyper resets the stream or closes the connection. A client that is still sending, such as curl, then reports a broken
//! connection instead of the error.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::Request;
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use hyper::header::EXPECT;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Limits;

/// How much of an unread request body is read and discarded at most, as a multiple of the body size limit.
const BODY_DRAIN_LIMIT_FACTOR: usize = 8;
/// If a client sends nothing for this long, the response is sent anyway.
const BODY_DRAIN_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// The part of a request's body that its handler left unread.
pub(super) struct UnreadBodyReceiver {
    receiver: oneshot::Receiver<Incoming>,
    bytes_max: usize,
    time_max: Duration,
}

/// A body that goes to its [`UnreadBodyReceiver`] if it is dropped before its end.
pub(super) struct DrainableBody {
    unfinished: Option<(Incoming, oneshot::Sender<Incoming>)>,
    /// Whether the client is sending the body. After `Expect: 100-continue`, a client sends nothing until the body is
    /// first read.
    is_client_sending: bool,
}

/// Wraps a request's body, and returns the request with a handle that receives whatever the handler leaves unread.
pub(super) fn make_body_drainable(
    request: Request<Incoming>,
    limits: &Limits,
) -> (Request<DrainableBody>, UnreadBodyReceiver) {
    let (back, receiver) = oneshot::channel();
    let is_client_sending = !request.headers().contains_key(EXPECT);
    let request = request.map(|body| DrainableBody {
        unfinished: Some((body, back)),
        is_client_sending,
    });
    let unread = UnreadBodyReceiver {
        receiver,
        bytes_max: limits
            .body_bytes_max
            .saturating_mul(BODY_DRAIN_LIMIT_FACTOR),
        time_max: limits.body_timeout,
    };
    (request, unread)
}

impl UnreadBodyReceiver {
    /// Reads and discards the rest of the request body, until it ends or a size or time limit is reached.
    pub(super) async fn read_and_discard(mut self) {
        let Ok(mut body) = self.receiver.try_recv() else {
            return;
        };
        let mut left = self.bytes_max;
        let reading = async move {
            while left > 0
                && let Ok(Some(Ok(frame))) = timeout(BODY_DRAIN_IDLE_TIMEOUT, body.frame()).await
            {
                left = left.saturating_sub(frame.data_ref().map_or(0, Bytes::len));
            }
        };
        // Box the future, so that it does not enlarge the future of requests that have nothing to drain.
        Box::pin(timeout(self.time_max, reading)).await.ok();
    }
}

impl Body for DrainableBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        self.is_client_sending = true;
        let Some((body, _)) = &mut self.unfinished else {
            return Poll::Ready(None);
        };
        let frame = ready!(Pin::new(body).poll_frame(context));
        if !matches!(frame, Some(Ok(_))) {
            self.unfinished = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.unfinished
            .as_ref()
            .is_none_or(|(body, _)| body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        let open = self.unfinished.as_ref();
        open.map_or(SizeHint::with_exact(0), |(body, _)| body.size_hint())
    }
}

impl Drop for DrainableBody {
    fn drop(&mut self) {
        if self.is_client_sending
            && !self.is_end_stream()
            && let Some((body, back)) = self.unfinished.take()
        {
            // Ignore a failed send: there is no receiver if the connection has closed.
            back.send(body).ok();
        }
    }
}
