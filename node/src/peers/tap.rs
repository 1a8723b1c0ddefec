//! Inspects peer protocol frames for the simulation, which drops or duplicates some of them and records what nodes have promised.

use raft_store::codec;

use super::frame::{FrameKind, MessageAssembler};
use super::wire::{Reply, Request};

/// The classification of a frame for the simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Seen {
    /// A Raft request, which is safe to duplicate or reorder.
    Repeatable,
    /// A reply that grants a candidate the replying node's vote.
    VoteGranted {
        /// The term of the vote.
        term: u64,
        /// The candidate.
        candidate: u64,
    },
    /// Any other request or reply.
    Call,
    /// A handshake frame or part of a long message. Losing it breaks the connection.
    Connection,
}

impl Seen {
    /// Classifies one frame, which is given without its length prefix.
    pub fn of(frame: &[u8]) -> Self {
        let Ok(Some(message)) = MessageAssembler::default().push(frame.into()) else {
            return Self::Connection;
        };
        match message.kind {
            FrameKind::Request => match codec::decode(&message.payload) {
                Ok(
                    Request::Append(_)
                    | Request::Vote(_)
                    | Request::WouldVote { .. }
                    | Request::ReadIndex { .. }
                    | Request::Report(_),
                ) => Self::Repeatable,
                Ok(_) => Self::Call,
                Err(_) => Self::Connection,
            },
            FrameKind::Reply => match codec::decode(&message.payload) {
                Ok(Reply::Vote(reply)) if reply.granted => Self::VoteGranted {
                    term: reply.vote.term,
                    candidate: reply.vote.node,
                },
                Ok(_) => Self::Call,
                Err(_) => Self::Connection,
            },
            FrameKind::Hello
            | FrameKind::Welcome
            | FrameKind::Refused
            | FrameKind::Ping
            | FrameKind::Pong => Self::Connection,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::frame::PeerMessage;
    use crate::peers::wire::{PeerVoteRequest, VoteReply};
    use raft_store::codec::{Record, VoteRecord};

    fn classify_record_frame(kind: FrameKind, record: &impl Record) -> Seen {
        let payload = codec::encode(record).unwrap().into();
        let message = PeerMessage {
            kind,
            id: 7,
            payload,
        };
        Seen::of(&message.into_frames().next().unwrap())
    }

    #[test]
    fn tap_classifies_frames_as_vote_repeatable_or_other() {
        let vote = VoteRecord {
            term: 4,
            node: 2,
            committed: false,
        };
        let asked = Request::Vote(PeerVoteRequest { vote, last: None });
        assert_eq!(
            classify_record_frame(FrameKind::Request, &asked),
            Seen::Repeatable
        );
        assert_eq!(
            classify_record_frame(FrameKind::Request, &Request::TakeOver),
            Seen::Call
        );
        let answer = |granted| {
            Reply::Vote(VoteReply {
                vote,
                granted,
                last: None,
            })
        };
        let granted = Seen::VoteGranted {
            term: 4,
            candidate: 2,
        };
        assert_eq!(
            classify_record_frame(FrameKind::Reply, &answer(true)),
            granted
        );
        assert_eq!(
            classify_record_frame(FrameKind::Reply, &answer(false)),
            Seen::Call
        );
        assert_eq!(
            classify_record_frame(FrameKind::Ping, &asked),
            Seen::Connection
        );
        assert_eq!(Seen::of(b"short"), Seen::Connection);
    }
}
