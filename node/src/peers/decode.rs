//! Decodes a captured byte stream of the peer protocol without a connection, so that fuzzers can test the decoder.

use std::fmt::Debug;

use bytes::{Bytes, BytesMut};
use raft_store::codec::{self, Record};
use tokio_util::codec::{Decoder, Encoder};

use super::frame::{self, FrameKind, MessageAssembler, PeerMessage};
use super::handshake::{Hello, Refusal, Welcome};
use super::wire::{Reply, Request};

/// A decoded message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecodedMessage {
    /// The message's contents, in `Debug` format.
    pub content: String,
    /// The frames that result from encoding the message again.
    pub frames: Bytes,
}

/// Decodes the messages of a connection, up to the first invalid one.
pub fn decode_all(mut bytes: BytesMut) -> Vec<DecodedMessage> {
    let mut codec = frame::frame_codec();
    let mut assembler = MessageAssembler::default();
    let mut messages = Vec::new();
    while let Ok(Some(frame)) = codec.decode(&mut bytes) {
        match assembler.push(frame).map(|whole| whole.map(decode_by_kind)) {
            Ok(None) => {}
            Ok(Some(Some(message))) => messages.push(message),
            Ok(Some(None)) | Err(_) => break,
        }
    }
    messages
}

fn decode_by_kind(message: PeerMessage) -> Option<DecodedMessage> {
    match message.kind {
        FrameKind::Hello => decode_and_reencode::<Hello>(&message),
        FrameKind::Welcome => decode_and_reencode::<Welcome>(&message),
        FrameKind::Refused => decode_and_reencode::<Refusal>(&message),
        FrameKind::Request => decode_and_reencode::<Request>(&message),
        FrameKind::Reply => decode_and_reencode::<Reply>(&message),
        FrameKind::Ping | FrameKind::Pong => {
            Some(to_decoded_message(format!("{:?}", message.kind), message))
        }
    }
}

fn decode_and_reencode<T: Record + Debug>(message: &PeerMessage) -> Option<DecodedMessage> {
    let record: T = codec::decode(&message.payload).ok()?;
    // Encoding cannot exceed the size limits that decoding enforced, because no number gets longer when it is encoded
    // again.
    let payload = codec::encode(&record).ok()?.into();
    let (kind, id) = (message.kind, message.id);
    Some(to_decoded_message(
        format!("{kind:?} {id} {record:?}"),
        PeerMessage { kind, id, payload },
    ))
}

fn to_decoded_message(content: String, message: PeerMessage) -> DecodedMessage {
    let mut codec = frame::frame_codec();
    let mut frames = BytesMut::new();
    for frame in message.into_frames() {
        codec
            .encode(frame, &mut frames)
            .expect("a part is shorter than the longest frame");
    }
    DecodedMessage {
        content,
        frames: frames.freeze(),
    }
}
