//! Charges one request's response to the budget, from before it is built until it is sent.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use api::problem::Problem;
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::FutureExt;
use http_body_util::BodyExt;
use hyper::Version;
use hyper::body::{Body as _, Frame};
use hyper::header::CONTENT_ENCODING;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::{
    BudgetAccount, CHUNK_RESERVATION_BYTES, MEMORY_WAIT_TIMEOUT, MemoryCharge, ResponseMemoryBudget,
};
use crate::http::answer;
use crate::metrics;

/// A response up to this size is never refused once it is built. Over HTTP/1 it is not charged to the budget either,
/// since a connection has only one response at a time.
const SMALL_RESPONSE_BYTES_MAX: usize = 8 << 10;
/// The connection's overhead for each response or chunk.
const RESPONSE_OVERHEAD_BYTES: usize = 2 << 10;

/// One request's part of the response memory budget. Clones share the same charge.
#[derive(Debug, Clone)]
pub(crate) struct RequestMemoryMeter(Arc<MemoryMeterState>);

#[derive(Debug)]
struct MemoryMeterState {
    charge: Mutex<MemoryCharge>,
    has_waited: AtomicBool,
}

/// A stream that builds each chunk only when it fits in the budget.
struct BudgetedChunkStream {
    body: Body,
    charge: MemoryCharge,
}

/// Bytes that keep their charge until the last reader drops them.
#[derive(Debug)]
struct BudgetedBytes {
    bytes: Bytes,
    _charge: MemoryCharge,
}

impl RequestMemoryMeter {
    pub(in crate::http) fn new(budget: &ResponseMemoryBudget) -> Self {
        Self(Arc::new(MemoryMeterState {
            charge: Mutex::new(budget.empty_charge(BudgetAccount::Public)),
            has_waited: AtomicBool::new(false),
        }))
    }

    /// Sets the account to which the request's memory is charged, once the request is authorized.
    pub(in crate::http) fn set_account(&self, holder: BudgetAccount) {
        self.0.charge.lock().release_and_reassign(holder);
    }

    /// Waits until at least `bytes` of the response budget are reserved for the request.
    ///
    /// # Errors
    /// `too_busy`.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<(), Problem> {
        let reserving = || poll_fn(|context| self.0.charge.lock().poll_reserve(bytes, context));
        if reserving().now_or_never().is_some() {
            return Ok(());
        }
        // Box the wait, so that it does not enlarge the future of requests that need not wait.
        let reserved = Box::pin(timeout(
            MEMORY_WAIT_TIMEOUT,
            self.mark_as_waiting(reserving()),
        ))
        .await;
        reserved.map_err(|_| {
            self.0.charge.lock().force_resize(0);
            metrics::memory::count_refused_response();
            Problem::too_busy()
        })
    }

    /// Gives up the request's reserved memory and its concurrency slot, and awaits `turn`, a resource that other
    /// readers hold.
    pub(crate) async fn release_while_waiting<T>(&self, turn: impl Future<Output = T>) -> T {
        self.0.charge.lock().force_resize(0);
        self.mark_as_waiting(turn).await
    }

    fn mark_as_waiting<F>(&self, future: F) -> F {
        self.0.has_waited.store(true, Ordering::Relaxed);
        future
    }

    /// Reserves the memory that a list's page may take, and returns that size. The more of the budget a tenant holds,
    /// the shorter its pages get.
    pub(crate) fn reserve_page_bytes(&self) -> usize {
        self.0.charge.lock().grow_for_page()
    }

    /// Runs a handler, and drops its concurrency slot if it has to wait for memory. Waiting readers would otherwise take the slots of
    /// their tenant's claims. From then on, the budget alone admits the request.
    pub(crate) fn run_releasing_slot_on_wait<S, F: Future + Unpin>(
        &self,
        slot: S,
        mut handler: F,
    ) -> impl Future<Output = F::Output> {
        let mut slot = Some(slot);
        poll_fn(move |context| {
            let polled = handler.poll_unpin(context);
            slot.take_if(|_| self.0.has_waited.load(Ordering::Relaxed));
            polled
        })
    }

    /// Charges a response to the budget until it is sent. A large response that was built without a reservation is
    /// replaced with `too_busy` if it does not fit.
    pub(in crate::http) async fn charge_response(
        self,
        response: Response,
        version: Version,
    ) -> Response {
        let mut charge = self.0.charge.lock().take();
        let size = response.body().size_hint().exact();
        if version <= Version::HTTP_11
            && size.is_some_and(|size| size <= SMALL_RESPONSE_BYTES_MAX as u64)
        {
            return response;
        }
        // Charge a stream chunk by chunk. A compressed page also has no known size, but is collected below at once,
        // because a paused encoder would keep both the page and its own tables in memory.
        if size.is_none() && !response.headers().contains_key(CONTENT_ENCODING) {
            return response.map(|body| Body::new(BudgetedChunkStream { body, charge }));
        }
        let (head, body) = response.into_parts();
        let Ok(body) = Box::pin(body.collect()).await else {
            return answer::problem_response(&Problem::internal_error().into());
        };
        let mut bytes = body.to_bytes();
        // Charge only bytes that nothing else owns. Shared bytes are static, or are charged already.
        if bytes.is_unique() {
            let is_admitted = charge.bytes() > 0 || bytes.len() <= SMALL_RESPONSE_BYTES_MAX;
            if !is_admitted && !charge.try_add(bytes.len()) {
                metrics::memory::count_refused_response();
                return answer::problem_response(&Problem::too_busy().into());
            }
            if charge.bytes() > 0 {
                bytes = charge.attach_to_bytes(bytes);
            }
        }
        Response::from_parts(head, bytes.into())
    }
}

impl MemoryCharge {
    /// Charges the memory of `bytes` until they are dropped.
    pub(crate) fn attach_to_bytes(mut self, bytes: Bytes) -> Bytes {
        let (size, bytes) = match bytes.try_into_mut() {
            Ok(unique) => (unique.capacity(), unique.freeze()),
            Err(shared) => (shared.len(), shared),
        };
        self.force_resize(size + RESPONSE_OVERHEAD_BYTES);
        Bytes::from_owner(BudgetedBytes {
            bytes,
            _charge: self,
        })
    }
}

impl AsRef<[u8]> for BudgetedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl hyper::body::Body for BudgetedChunkStream {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        ready!(self.charge.poll_reserve(CHUNK_RESERVATION_BYTES, context));
        // Take the reservation out of the stream, so that it is freed if no chunk is ready: an idle stream must hold no
        // memory.
        let charge = self.charge.take();
        let polled = Pin::new(&mut self.body).poll_frame(context);
        polled.map_ok(|frame| frame.map_data(|bytes| charge.attach_to_bytes(bytes)))
    }
}
