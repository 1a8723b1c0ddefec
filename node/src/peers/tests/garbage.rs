//! Tests that malformed data from a peer closes its connection and has no other effect.

use ipam_types::command::{Command, Envelope};
use raft_store::codec::EncodedCommand;

use super::*;
use crate::peers::wire::Proposal;

/// The first message to the server of a pair.
fn hello_message(client: &FakeLocalIdentity) -> PeerMessage {
    let hello = crate::peers::handshake::Hello {
        info: client.node_info(),
        link: LinkKind::Raft,
        to_node: 1,
        to_instance: Some(11),
    };
    let payload = codec::encode(&hello).expect("it is small");
    PeerMessage::without_id(FrameKind::Hello, payload.into())
}

#[tokio::test(start_paused = true)]
async fn garbage_closes_only_its_own_connection() {
    let pair = start_client_and_server();
    let hello = || hello_message(&pair.client);
    let request = |payload: &'static [u8]| PeerMessage {
        kind: FrameKind::Request,
        id: 1,
        payload: payload.into(),
    };
    let cases: [(&str, Vec<PeerMessage>); 5] = [
        ("no hello", vec![request(b"?")]),
        (
            "a hello of nonsense",
            vec![PeerMessage::without_id(
                FrameKind::Hello,
                (&b"nonsense"[..]).into(),
            )],
        ),
        ("a request of nonsense", vec![hello(), request(b"nonsense")]),
        ("an empty request", vec![hello(), request(b"")]),
        ("a second hello", vec![hello(), hello()]),
    ];
    for (name, messages) in cases {
        let stream = pair.net.connect("server").await.expect("it listens");
        let mut raw = framed_connection(stream);
        for frame in messages.into_iter().flat_map(PeerMessage::into_frames) {
            raw.send(frame).await.expect("it is read");
        }
        let mut replies = 0;
        while let Some(Ok(frame)) = raw.next().await {
            assert_ne!(frame.first(), Some(&5), "{name}: nothing is answered");
            replies += 1;
        }
        assert!(replies <= 1, "{name}: at most the hello is");
    }
    let mut raw = pair.net.connect("server").await.expect("it listens");
    raw.write_all(&[0xff; 64])
        .await
        .expect("a length far beyond the bound is read");
    let mut rest = Vec::new();
    raw.read_to_end(&mut rest)
        .await
        .expect("the connection ends");
    assert!(rest.is_empty(), "nothing is answered");
    let link = pair
        .links
        .get_or_create_link(&server_peer_target(), LinkKind::Raft);
    link.call(&append_request(1), short_deadline())
        .await
        .expect("the next one is served");
}

/// Every node must be able to decode the log, and the leader is the last that can reject a command.
#[tokio::test(start_paused = true)]
async fn undecodable_command_closes_the_connection_and_is_not_proposed() {
    let tick = Envelope {
        credential: None,
        actor: "".into(),
        source: "".into(),
        command: Command::Tick,
    };
    let propose = Request::Propose(vec![Proposal {
        command: EncodedCommand::encode(&tick).expect("it is small"),
        remaining_ms: 1,
    }]);
    let whole = codec::encode(&propose).expect("it is small");
    let mut damaged = whole.clone();
    // The command's variant, which precedes the one-byte timeout.
    let offset = damaged.len() - 2;
    damaged[offset] = 250;
    for (payload, answered) in [(whole, true), (damaged, false)] {
        let pair = start_client_and_server();
        let stream = pair.net.connect("server").await.expect("it listens");
        let mut raw = framed_connection(stream);
        let request = PeerMessage {
            kind: FrameKind::Request,
            id: 1,
            payload: payload.into(),
        };
        let messages = [hello_message(&pair.client), request];
        for frame in messages.into_iter().flat_map(PeerMessage::into_frames) {
            raw.send(frame).await.expect("it is read");
        }
        let welcome = raw.next().await.expect("a frame").expect("whole");
        assert_eq!(welcome.first(), Some(&2));
        let reply = raw.next().await;
        let is_reply = matches!(&reply, Some(Ok(frame)) if frame.first() == Some(&5));
        assert_eq!(is_reply, answered, "{reply:?}");
    }
}
