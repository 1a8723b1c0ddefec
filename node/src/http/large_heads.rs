//! Bounds the memory of large request heads (a request's line and headers), which hyper buffers before any handler runs.
//!
//! 1. hyper gets more than [`SMALL_HEAD_BYTES_MAX`] of an HTTP/1 head, or the start of an HTTP/2 head of several frames, only
//!    while the connection has places for the largest head in a [`WaitingRoom`].
//! 2. hyper never shrinks an HTTP/1 connection's buffer. So after a large head, the connection keeps the places for that
//!    buffer, and closes after the response.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::response::Response;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use hyper::header::{CONNECTION, HeaderValue};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::sync::OwnedSemaphorePermit;

use super::Limits;
use super::waiting_room::WaitingRoom;

/// The largest HTTP/1 head that needs no places, and the size of the largest read. It is just under the 8 KiB that hyper
/// reads at first, because hyper doubles its buffer after each read of that size.
const SMALL_HEAD_BYTES_MAX: usize = 8_000;
/// The memory that one place stands for.
const PLACE_BYTES: usize = 16 << 10;
/// The places of an unfinished large head: twice the 128 KiB that hyper accepts, because its buffer grows by doubling.
const UNFINISHED_HEAD_PLACES: u32 = 16;
/// How long a large head may stay unfinished while other large heads wait.
const LARGE_HEAD_TURN: Duration = Duration::from_millis(250);
/// The first bytes of an HTTP/2 connection (RFC 9113 §3.4).
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Creates the room that the large heads of all connections of a port share.
pub(super) fn room_for_large_heads(limits: &Limits) -> Arc<WaitingRoom> {
    let places = limits.large_heads_bytes_max / PLACE_BYTES;
    WaitingRoom::new(places.max(UNFINISHED_HEAD_PLACES as usize), LARGE_HEAD_TURN)
}

/// The size of the head that a connection is receiving. The connection's stream and its requests share it.
#[derive(Clone, Default)]
pub(super) struct HeadMeter(Arc<Mutex<HeadState>>);

#[derive(Default)]
struct HeadState {
    /// The bytes of an HTTP/1 head so far. Bytes that arrive during a request are its body, and do not count.
    bytes: usize,
    is_in_request: bool,
    /// The places of the unfinished large head, with the future that ends its turn.
    unfinished: Option<(OwnedSemaphorePermit, BoxFuture<'static, ()>)>,
    /// The places for the buffer that a finished large head has left.
    buffer: Option<OwnedSemaphorePermit>,
}

impl HeadMeter {
    /// Records that the head of an HTTP/1 request is complete.
    pub(super) fn begin_request(&self) {
        let mut state = self.0.lock();
        if let Some((mut places, _)) = state.unfinished.take() {
            let buffer_bytes = (state.bytes + SMALL_HEAD_BYTES_MAX).next_power_of_two();
            state.buffer = places.split((buffer_bytes / PLACE_BYTES).min(places.num_permits()));
        }
        (state.bytes, state.is_in_request) = (0, true);
    }

    /// Records that an HTTP/1 request has its response, so that further bytes belong to the next head.
    pub(super) fn end_request(&self, response: &mut Response) {
        let mut state = self.0.lock();
        state.is_in_request = false;
        if state.buffer.is_some() {
            response
                .headers_mut()
                .insert(CONNECTION, HeaderValue::from_static("close"));
        }
    }
}

/// A connection whose reads pause while a large head waits for its places, and fail when the head's turn is over.
pub(super) struct MeteredStream<S> {
    stream: S,
    meter: HeadMeter,
    room: Arc<WaitingRoom>,
    protocol: Protocol,
    entering: Option<BoxFuture<'static, OwnedSemaphorePermit>>,
    /// Bytes that hyper gets only once the connection has its places.
    held_back: Bytes,
}

enum Protocol {
    /// The bytes so far, of which there are this many, are the start of [`HTTP2_PREFACE`].
    Undecided(usize),
    Http1,
    Http2(Http2Frames),
}

/// Follows the frames of an HTTP/2 connection (RFC 9113 §4.1).
#[derive(Default)]
struct Http2Frames {
    header: [u8; 9],
    header_bytes: usize,
    payload_bytes_left: usize,
    /// Whether a head of several frames is unfinished. Its decoded fields can take a hundred times their size on the wire.
    is_in_large_head: bool,
}

impl<S> MeteredStream<S> {
    pub(super) fn new(stream: S, meter: HeadMeter, room: Arc<WaitingRoom>) -> Self {
        Self {
            stream,
            meter,
            room,
            protocol: Protocol::Undecided(0),
            entering: None,
            held_back: Bytes::new(),
        }
    }

    /// Ready once the connection has the places for a large head. Fails if too many connections wait, because each of
    /// them has full TLS buffers.
    fn poll_places(
        &mut self,
        state: &mut HeadState,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        if state.unfinished.is_none() {
            if self.entering.is_none() && self.room.is_crowded() {
                return Poll::Ready(Err(io::ErrorKind::OutOfMemory.into()));
            }
            let enter = || Arc::clone(&self.room).enter(UNFINISHED_HEAD_PLACES).boxed();
            let places = ready!(self.entering.get_or_insert_with(enter).poll_unpin(context));
            self.entering = None;
            state.unfinished = Some((places, Arc::clone(&self.room).displaced().boxed()));
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for MeteredStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let meter = this.meter.clone();
        let state = &mut *meter.0.lock();
        if state.bytes >= SMALL_HEAD_BYTES_MAX || !this.held_back.is_empty() {
            ready!(this.poll_places(state, context))?;
        }
        if !this.held_back.is_empty() {
            let size = this.held_back.len().min(buffer.remaining());
            buffer.put_slice(&this.held_back.split_to(size));
            return Poll::Ready(Ok(()));
        }
        let start = buffer.filled().len();
        let counted = if state.unfinished.is_some() {
            0
        } else {
            state.bytes
        };
        let mut limited = (&mut this.stream).take((SMALL_HEAD_BYTES_MAX - counted) as u64);
        if Pin::new(&mut limited)
            .poll_read(context, buffer)?
            .is_pending()
        {
            let Some((_, displaced)) = &mut state.unfinished else {
                return Poll::Pending;
            };
            ready!(displaced.poll_unpin(context));
            // Keep the places until the connection has freed its buffer.
            *displaced = Box::pin(std::future::ready(()));
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        let read = &buffer.filled()[start..];
        match this.protocol.follow(read) {
            None if state.is_in_request => {}
            None => state.bytes += read.len(),
            Some(false) => state.unfinished = None,
            Some(true) if !read.is_empty() && this.poll_places(state, context)?.is_pending() => {
                this.held_back = Bytes::copy_from_slice(read);
                buffer.set_filled(start);
                return Poll::Pending;
            }
            Some(true) => {}
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for MeteredStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl Protocol {
    /// Takes the connection's next bytes. Returns whether they end inside a large HTTP/2 head, or `None` for HTTP/1.
    fn follow(&mut self, mut bytes: &[u8]) -> Option<bool> {
        if let Self::Undecided(seen) = *self {
            let preface;
            (preface, bytes) = bytes.split_at(bytes.len().min(HTTP2_PREFACE.len() - seen));
            *self = match HTTP2_PREFACE[seen..].strip_prefix(preface) {
                None => Self::Http1,
                Some([]) => Self::Http2(Http2Frames::default()),
                Some(_) => Self::Undecided(seen + preface.len()),
            };
        }
        match self {
            Self::Undecided(_) | Self::Http1 => None,
            Self::Http2(frames) => Some(frames.follow(bytes)),
        }
    }
}

impl Http2Frames {
    const HEADERS: u8 = 1;
    const PUSH_PROMISE: u8 = 5;
    const CONTINUATION: u8 = 9;
    const END_HEADERS: u8 = 4;

    fn follow(&mut self, mut bytes: &[u8]) -> bool {
        while let Some((first, rest)) = bytes.split_first() {
            if self.header_bytes < self.header.len() {
                self.header[self.header_bytes] = *first;
                self.header_bytes += 1;
                let [high, middle, low, ..] = self.header;
                self.payload_bytes_left = u32::from_be_bytes([0, high, middle, low]) as usize;
                bytes = rest;
            } else {
                let size = self.payload_bytes_left.min(bytes.len());
                self.payload_bytes_left -= size;
                bytes = &bytes[size..];
            }
            // The decoder sees a frame only when the frame is complete.
            if self.header_bytes == self.header.len() && self.payload_bytes_left == 0 {
                let [_, _, _, kind, flags, ..] = self.header;
                if matches!(
                    kind,
                    Self::HEADERS | Self::PUSH_PROMISE | Self::CONTINUATION
                ) {
                    self.is_in_large_head = flags & Self::END_HEADERS == 0;
                }
                self.header_bytes = 0;
            }
        }
        self.is_in_large_head
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn unfinished_http2_head_is_recognized_however_the_bytes_are_split(
            frames in prop::collection::vec((0..10_u8, any::<u8>(), 0..300_u16), 0..8),
            read_size in 1..400_usize,
        ) {
            let (mut bytes, mut head_frames) = (HTTP2_PREFACE.to_vec(), Vec::new());
            for (kind, flags, size) in frames {
                let [high, low] = size.to_be_bytes();
                bytes.extend([0, high, low, kind, flags, 0, 0, 0, 1]);
                bytes.extend(vec![1; size.into()]);
                if [1, 5, 9].contains(&kind) {
                    head_frames.push((bytes.len(), flags & 4 == 0));
                }
            }
            let (mut protocol, mut position) = (Protocol::Undecided(0), 0);
            for read in bytes.chunks(read_size) {
                position += read.len();
                let last = head_frames.iter().rfind(|(end, _)| *end <= position);
                let expected = last.is_some_and(|(_, is_unfinished)| *is_unfinished);
                prop_assert_eq!(protocol.follow(read), (position >= HTTP2_PREFACE.len()).then_some(expected));
            }
        }
    }
}
