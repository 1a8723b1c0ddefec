//! Tests of the encoding of the peer protocol's requests and replies.

use ipam_types::command::Command;
use proptest::prelude::*;
use raft_store::codec::{self, PayloadRecord};

use super::*;

fn log_id(index: u64) -> LogIdRecord {
    LogIdRecord {
        term: 3,
        node: 2,
        index,
    }
}

fn sample_vote() -> VoteRecord {
    VoteRecord {
        term: 3,
        node: 2,
        committed: true,
    }
}

fn sample_envelope() -> Envelope {
    Envelope {
        credential: None,
        actor: "".into(),
        source: "192.0.2.1".into(),
        command: Command::Tick,
    }
}

fn sample_requests() -> Vec<Request> {
    let members = [(
        1,
        MemberRecord {
            instance: 9,
            peer_address: "a:1".into(),
            http_url: "http://a".into(),
        },
    )];
    let membership = MembershipRecord {
        voters: vec![[1].into()],
        members: members.into(),
    };
    let entries = vec![
        EntryRecord {
            id: log_id(4),
            payload: PayloadRecord::Blank,
        },
        EntryRecord {
            id: log_id(5),
            payload: PayloadRecord::Normal(Bytes::from_static(b"commands")),
        },
        EntryRecord {
            id: log_id(6),
            payload: PayloadRecord::Membership(membership.clone()),
        },
    ];
    let meta = SnapshotMetaRecord {
        last: Some(log_id(9)),
        membership: raft_store::codec::StoredMembershipRecord {
            id: Some(log_id(1)),
            membership,
        },
        id: "9".into(),
    };
    vec![
        Request::Append(AppendRequest {
            vote: sample_vote(),
            previous: Some(log_id(3)),
            entries,
            committed: None,
        }),
        Request::Vote(PeerVoteRequest {
            vote: sample_vote(),
            last: Some(log_id(8)),
        }),
        Request::WouldVote {
            last: Some(log_id(8)),
        },
        Request::Propose(vec![
            Proposal {
                command: EncodedCommand::encode(&sample_envelope()).unwrap(),
                remaining_ms: 5_000,
            };
            2
        ]),
        Request::DryRun(DryRunRequest {
            envelope: sample_envelope(),
            remaining_ms: 1,
        }),
        Request::ReadIndex {
            follower: FollowerVote {
                instance: 9,
                vote: sample_vote(),
            },
            remaining_ms: 9,
        },
        Request::Report(NodeStatusReport {
            wall_ms: 1,
            last_log_index: 2,
            applied_index: 3,
        }),
        Request::Member {
            change: MemberChange::Promote { id: 3 },
            mode: MemberMode::DryRun,
            remaining_ms: 9,
        },
        Request::TakeOver,
        Request::SnapshotBegin {
            vote: sample_vote(),
            meta,
            bytes: 10,
        },
        Request::SnapshotChunk {
            offset: 3,
            data: Bytes::from_static(&[1, 2, 3]),
        },
        Request::SnapshotEnd { crc: 7 },
        Request::DigestAfter { index: 9 },
        Request::StateSend,
        Request::StateRebuild,
        Request::MayLeave,
        Request::ShutdownLock,
        Request::Lead { node: 2 },
        Request::ActiveTenants {
            tenants: 7,
            tokens: 1,
        },
    ]
}

#[test]
fn every_peer_request_survives_encoding_and_decoding() {
    for request in sample_requests() {
        let bytes = codec::encode(&request).unwrap();
        assert_eq!(codec::decode::<Request>(&bytes).unwrap(), request);
    }
}

#[test]
fn truncated_message_or_trailing_bytes_are_rejected() {
    for request in sample_requests() {
        let bytes = codec::encode(&request).unwrap();
        for cut in 0..bytes.len() {
            assert!(
                codec::decode::<Request>(&bytes[..cut]).is_err(),
                "{request:?} cut at {cut}"
            );
        }
        let mut longer = bytes.clone();
        longer.push(0);
        assert!(
            codec::decode::<Request>(&longer).is_err(),
            "{request:?} with a byte too many"
        );
    }
}

proptest! {
    #[test]
    fn decoding_garbage_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        let mut framed = vec![codec::FORMAT, 1];
        framed.extend_from_slice(&bytes);
        for bytes in [&bytes, &framed] {
            if let Ok(request) = codec::decode::<Request>(bytes) {
                prop_assert_eq!(codec::decode::<Request>(&codec::encode(&request).unwrap()).unwrap(), request);
            }
            if let Ok(hello) = codec::decode::<Hello>(bytes) {
                prop_assert_eq!(codec::decode::<Hello>(&codec::encode(&hello).unwrap()).unwrap(), hello);
            }
        }
    }
}
