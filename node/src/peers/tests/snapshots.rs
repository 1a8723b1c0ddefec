//! Tests of snapshot transfer between peers: it is all or nothing, and survives a lost final reply.

use std::collections::BTreeMap;

use raft_store::codec::{MembershipRecord, StoredMembershipRecord};
use tokio::task::JoinHandle;

use super::super::frame::MessageAssembler;
use super::super::{connection, snapshot};
use super::*;

fn sample_snapshot_meta() -> SnapshotMetaRecord {
    SnapshotMetaRecord {
        last: Some(LogIdRecord {
            term: 1,
            node: 2,
            index: 9,
        }),
        membership: StoredMembershipRecord {
            id: None,
            membership: MembershipRecord {
                voters: Vec::new(),
                members: BTreeMap::new(),
            },
        },
        id: "9".to_owned(),
    }
}

#[tokio::test(start_paused = true)]
async fn snapshot_is_installed_completely_or_not_at_all() {
    let pair = start_client_and_server();
    let bytes: Vec<u8> = (0..=240)
        .cycle()
        .take(2 * snapshot::SNAPSHOT_CHUNK_BYTES + 77)
        .collect();
    let link = pair
        .links
        .get_or_create_link(&server_peer_target(), LinkKind::Snapshot);
    let read = |offset: u64, size: usize| {
        let start = usize::try_from(offset).expect("it is small");
        Ok(bytes[start..start + size].to_vec().into())
    };
    let accepted = snapshot::send_snapshot(
        &link,
        sample_vote(),
        sample_snapshot_meta(),
        bytes.len() as u64,
        read,
    )
    .await;
    assert_eq!(accepted.expect("it arrives"), sample_vote());
    assert!(*pair.answers.snapshots.lock() == bytes);

    pair.answers.snapshots.lock().clear();
    let short = snapshot::send_snapshot(
        &link,
        sample_vote(),
        sample_snapshot_meta(),
        bytes.len() as u64,
        |_, _| Ok(Bytes::new()),
    )
    .await;
    assert!(short.is_err());
    assert_eq!(*pair.answers.snapshots.lock(), Vec::<u8>::new());
    for wrong in [
        Request::SnapshotChunk {
            offset: 0,
            data: Bytes::new(),
        },
        Request::SnapshotEnd { crc: 0 },
    ] {
        link.call(
            &Request::SnapshotBegin {
                vote: sample_vote(),
                meta: sample_snapshot_meta(),
                bytes: 3,
            },
            short_deadline(),
        )
        .await
        .expect("a reply");
        let begun = matches!(wrong, Request::SnapshotEnd { .. });
        if !begun {
            let chunk = Request::SnapshotChunk {
                offset: 1,
                data: vec![1].into(),
            };
            let reply = link.call(&chunk, short_deadline()).await.expect("a reply");
            assert!(matches!(reply, Reply::Unable { .. }), "{reply:?}");
        }
        let reply = link.call(&wrong, short_deadline()).await.expect("a reply");
        assert!(matches!(reply, Reply::Unable { .. }), "{reply:?}");
    }
    assert_eq!(
        *pair.answers.snapshots.lock(),
        Vec::<u8>::new(),
        "nothing was installed"
    );
}

/// Sends a snapshot to a receiver whose final reply is lost, and that gives this reply when polled.
async fn send_snapshot_with_lost_reply(again: Reply) -> (Result<VoteRecord, String>, Duration) {
    let (links, mut arriving, _stop) = start_client_only();
    let receiver: JoinHandle<()> = tokio::spawn(async move {
        let mut peer = accept_and_handshake(&mut arriving).await;
        let (mut assembler, mut ended) = (MessageAssembler::default(), false);
        while let Some(Ok(frame)) = peer.next().await {
            let Some(message) = assembler.push(frame).expect("it is well formed") else {
                continue;
            };
            if message.kind == FrameKind::Ping {
                send_message(
                    &mut peer,
                    PeerMessage::without_id(FrameKind::Pong, Bytes::new()),
                )
                .await;
                continue;
            }
            let reply = match connection::decode_peer_message(&message).expect("a request") {
                Request::SnapshotEnd { .. } => {
                    ended = true;
                    continue;
                }
                Request::SnapshotBegin { .. } if ended => again.clone(),
                _ => Reply::SnapshotGoOn,
            };
            let payload = codec::encode(&reply).expect("it is small").into();
            let (kind, id) = (FrameKind::Reply, message.id);
            send_message(&mut peer, PeerMessage { kind, id, payload }).await;
        }
    });
    let link = links.get_or_create_link(&server_peer_target(), LinkKind::Snapshot);
    let began = Instant::now();
    let read = |_, size| Ok(vec![7; size].into());
    let sent = snapshot::send_snapshot(&link, sample_vote(), sample_snapshot_meta(), 3, read).await;
    receiver.abort();
    (sent.map_err(|error| error.to_string()), began.elapsed())
}

#[tokio::test(start_paused = true)]
async fn sender_polls_again_if_the_final_snapshot_reply_is_lost() {
    let there = Reply::SnapshotDone {
        vote: sample_vote(),
    };
    let (sent, took) = send_snapshot_with_lost_reply(there).await;
    assert_eq!(sent, Ok(sample_vote()));
    assert!(took < Duration::from_secs(30), "{took:?}");

    let (sent, took) = send_snapshot_with_lost_reply(Reply::SnapshotGoOn).await;
    sent.expect_err("it is not there, and has to be sent again");
    assert!(took < Duration::from_secs(30), "{took:?}");
}
