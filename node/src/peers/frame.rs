//! Framing of the peer protocol: splits messages into length-prefixed frames and reassembles them.
//!
//! ```text
//! length u32 | kind u8 | flags u8 | id u64 | part of a message
//! ```
//! Numbers are big-endian. A long message is sent as several frames with the same id; all but the last have the flag `MORE_FRAMES_FLAG`. Frames
//! of different messages may be interleaved.
//!
//! Invariants:
//! 1. No frame exceeds [`FRAME_BYTES_MAX`] and no message [`MESSAGE_BYTES_MAX`]. A peer that sends a longer one is disconnected
//!    before the memory is allocated.
//! 2. An unknown kind or flag closes the connection; nothing is skipped.

use std::collections::BTreeMap;
use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio_util::codec::{Framed, LengthDelimitedCodec};

use super::net::BoxStream;

/// Longest frame in bytes, header included.
pub(crate) const FRAME_BYTES_MAX: usize = 4 << 20;
/// Longest message in bytes.
pub(crate) const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// A message longer than this travels in parts of this size.
const MESSAGE_PART_BYTES: usize = 2 << 20;
const FRAME_HEADER_BYTES: usize = 10;
const MORE_FRAMES_FLAG: u8 = 1;

/// A connection that carries frames.
pub(crate) type FramedConnection = Framed<BoxStream, LengthDelimitedCodec>;

/// Wraps a byte stream, so that it reads and writes length-prefixed frames.
pub(crate) fn framed_connection(stream: BoxStream) -> FramedConnection {
    Framed::new(stream, frame_codec())
}

/// The codec that splits a connection's bytes into frames.
pub(crate) fn frame_codec() -> LengthDelimitedCodec {
    LengthDelimitedCodec::builder()
        .max_frame_length(FRAME_BYTES_MAX)
        .new_codec()
}

/// The kind of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FrameKind {
    /// The first message of the connecting node.
    Hello,
    /// The answer to a hello that was accepted.
    Welcome,
    /// The answer to a hello that was refused. The connection then ends.
    Refused,
    /// A request; its reply has the same id.
    Request,
    /// The reply to a request.
    Reply,
    /// A keepalive, which the connection itself answers.
    Ping,
    /// The reply to a ping.
    Pong,
}

impl FrameKind {
    fn to_byte(self) -> u8 {
        match self {
            FrameKind::Hello => 1,
            FrameKind::Welcome => 2,
            FrameKind::Refused => 3,
            FrameKind::Request => 4,
            FrameKind::Reply => 5,
            FrameKind::Ping => 6,
            FrameKind::Pong => 7,
        }
    }

    fn from_byte(byte: u8) -> Option<FrameKind> {
        Some(match byte {
            1 => FrameKind::Hello,
            2 => FrameKind::Welcome,
            3 => FrameKind::Refused,
            4 => FrameKind::Request,
            5 => FrameKind::Reply,
            6 => FrameKind::Ping,
            7 => FrameKind::Pong,
            _ => return None,
        })
    }
}

/// The id of a one-way message.
pub(crate) const ONEWAY_MESSAGE_ID: u64 = 0;

/// A whole message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PeerMessage {
    /// The kind of the message's frames.
    pub(crate) kind: FrameKind,
    /// The ID that ties a reply to its request, or [`ONEWAY_MESSAGE_ID`] if no reply is expected.
    pub(crate) id: u64,
    /// The message's encoded contents.
    pub(crate) payload: Bytes,
}

impl PeerMessage {
    /// A message without an id.
    pub(crate) fn without_id(kind: FrameKind, payload: Bytes) -> PeerMessage {
        PeerMessage {
            kind,
            id: ONEWAY_MESSAGE_ID,
            payload,
        }
    }

    /// The frames of this message, in order.
    pub(crate) fn into_frames(self) -> impl Iterator<Item = Bytes> {
        let PeerMessage {
            kind,
            id,
            mut payload,
        } = self;
        let mut done = false;
        std::iter::from_fn(move || {
            if done {
                return None;
            }
            let part = payload.split_to(payload.len().min(MESSAGE_PART_BYTES));
            done = payload.is_empty();
            let mut frame = BytesMut::with_capacity(FRAME_HEADER_BYTES + part.len());
            frame.put_u8(kind.to_byte());
            frame.put_u8(if done { 0 } else { MORE_FRAMES_FLAG });
            frame.put_u64(id);
            frame.put(part);
            Some(frame.freeze())
        })
    }
}

/// Reassembles messages from the frames of a connection.
#[derive(Debug, Default)]
pub(crate) struct MessageAssembler {
    parts: BTreeMap<u64, BytesMut>,
    bytes: usize,
}

impl MessageAssembler {
    /// Adds a frame. Returns the whole message if this frame completes it, and otherwise `None`.
    ///
    /// # Errors
    /// `InvalidData` for a frame that cannot be understood or would make the message exceed `MESSAGE_BYTES_MAX`.
    pub(crate) fn push(&mut self, mut frame: BytesMut) -> io::Result<Option<PeerMessage>> {
        if frame.len() < FRAME_HEADER_BYTES {
            return Err(invalid_data_error("the frame is shorter than its header"));
        }
        let kind = FrameKind::from_byte(frame.get_u8())
            .ok_or_else(|| invalid_data_error("the frame's kind is not known"))?;
        let flags = frame.get_u8();
        let id = frame.get_u64();
        if flags & !MORE_FRAMES_FLAG != 0 {
            return Err(invalid_data_error("the frame's flags are not known"));
        }
        if self.bytes + frame.len() > MESSAGE_BYTES_MAX {
            return Err(invalid_data_error("the message is too long"));
        }
        let more = flags & MORE_FRAMES_FLAG != 0;
        if more && !matches!(kind, FrameKind::Request | FrameKind::Reply) {
            return Err(invalid_data_error(
                "a message of this kind must be a single frame",
            ));
        }
        if more {
            self.bytes += frame.len();
            self.parts.entry(id).or_default().unsplit(frame);
            return Ok(None);
        }
        let payload = match self.parts.remove(&id) {
            None => frame.freeze(),
            Some(mut whole) => {
                self.bytes -= whole.len();
                whole.extend_from_slice(&frame);
                whole.freeze()
            }
        };
        Ok(Some(PeerMessage { kind, id, payload }))
    }
}

fn invalid_data_error(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message_of_length(len: usize) -> PeerMessage {
        let payload: Vec<u8> = (0..=250).cycle().take(len).collect();
        PeerMessage {
            kind: FrameKind::Reply,
            id: 7,
            payload: payload.into(),
        }
    }

    #[test]
    fn message_of_any_size_round_trips() {
        for len in [
            0,
            1,
            MESSAGE_PART_BYTES - 1,
            MESSAGE_PART_BYTES,
            MESSAGE_PART_BYTES + 1,
            3 * MESSAGE_PART_BYTES + 5,
        ] {
            let mut assembler = MessageAssembler::default();
            let frames: Vec<Bytes> = message_of_length(len).into_frames().collect();
            assert!(frames.iter().all(|frame| frame.len() <= FRAME_BYTES_MAX));
            let (last, before) = frames.split_last().expect("there is at least one frame");
            for frame in before {
                assert_eq!(assembler.push(BytesMut::from(&frame[..])).unwrap(), None);
            }
            let whole = assembler.push(BytesMut::from(&last[..])).unwrap();
            assert_eq!(whole, Some(message_of_length(len)), "{len} bytes");
            assert_eq!(assembler.bytes, 0, "nothing stays behind");
        }
    }

    #[test]
    fn malformed_frames_are_rejected() {
        let header = |kind: u8, flags: u8| {
            let mut frame = BytesMut::new();
            frame.put_u8(kind);
            frame.put_u8(flags);
            frame.put_u64(1);
            frame
        };
        let cases: [(&str, BytesMut); 5] = [
            ("empty", BytesMut::new()),
            ("short", BytesMut::from(&[4u8, 0, 0][..])),
            ("kind 0", header(0, 0)),
            ("kind 99", header(99, 0)),
            ("unknown flag", header(4, 2)),
        ];
        for (name, frame) in cases {
            let error = MessageAssembler::default().push(frame).expect_err(name);
            assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{name}");
        }
        let hello_in_parts = header(1, MORE_FRAMES_FLAG);
        assert!(MessageAssembler::default().push(hello_in_parts).is_err());
    }

    #[test]
    fn oversized_message_is_rejected_before_it_is_buffered() {
        let mut assembler = MessageAssembler::default();
        let mut part = BytesMut::new();
        part.put_u8(FrameKind::Request.to_byte());
        part.put_u8(MORE_FRAMES_FLAG);
        part.put_u64(1);
        part.put_bytes(0, FRAME_BYTES_MAX - FRAME_HEADER_BYTES);
        let mut pushed = 0;
        while assembler.push(part.clone()).is_ok() {
            pushed += 1;
            assert!(
                pushed <= MESSAGE_BYTES_MAX / (FRAME_BYTES_MAX - FRAME_HEADER_BYTES),
                "the bound holds"
            );
        }
        assert!(assembler.bytes <= MESSAGE_BYTES_MAX);
    }
}
