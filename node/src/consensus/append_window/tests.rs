//! Tests the invariants of the append window against a follower that replies late, out of order, or not at all.

use std::assert_matches;
use std::sync::Arc;

use bytes::Bytes;
use futures::channel::{mpsc, oneshot};
use futures::stream::BoxStream;
use parking_lot::Mutex;
use raft_store::codec::{EntryRecord, VoteRecord};
use raft_store::env::sim::SimRng;

use super::*;

const LEADER_VOTE: VoteRecord = VoteRecord {
    term: 3,
    node: 1,
    committed: true,
};

/// An append on the wire, with the way back if it wants a reply.
type WireAppend = (AppendRequest, Option<oneshot::Sender<AppendReply>>);

#[derive(Clone, Default)]
struct RecordingLink {
    wire: Arc<Mutex<Vec<WireAppend>>>,
}

impl AppendLink for RecordingLink {
    fn call(&self, append: AppendRequest) -> BoxFuture<'static, Result<AppendReply, CallError>> {
        let (reply, replied) = oneshot::channel();
        self.wire.lock().push((append, Some(reply)));
        let lost = |_| CallError::NoReply("lost".to_owned());
        replied.map(move |reply| reply.map_err(lost)).boxed()
    }

    fn notify(&self, append: AppendRequest) {
        self.wire.lock().push((append, None));
    }
}

/// A leader's stream of appends after entry 10.
struct TestStream {
    appends: mpsc::UnboundedSender<AppendRequest>,
    link: RecordingLink,
    outcomes: stream::Fuse<BoxStream<'static, AppendOutcome>>,
    last_index: u64,
}

fn entry_id(index: u64) -> LogIdRecord {
    LogIdRecord {
        term: 3,
        node: 1,
        index,
    }
}

impl TestStream {
    fn new() -> TestStream {
        let (appends, input) = mpsc::unbounded();
        let link = RecordingLink::default();
        TestStream {
            appends,
            outcomes: send_appends(link.clone(), input).boxed().fuse(),
            link,
            last_index: 10,
        }
    }

    fn append(&mut self, entries: u64, bytes_each: usize) {
        let entry = |offset| EntryRecord {
            id: entry_id(self.last_index + offset),
            payload: PayloadRecord::Normal(Bytes::from(vec![0; bytes_each])),
        };
        let append = AppendRequest {
            vote: LEADER_VOTE,
            previous: Some(entry_id(self.last_index)),
            entries: (1..=entries).map(entry).collect(),
            committed: None,
        };
        self.last_index += entries;
        // A stream that has ended takes no more.
        drop(self.appends.unbounded_send(append));
    }

    /// The results that are available now.
    fn poll(&mut self) -> Vec<String> {
        let ready = std::iter::from_fn(|| self.outcomes.next().now_or_never().flatten());
        let describe = |outcome: AppendOutcome| match outcome {
            Ok(Ok(matched)) => format!("matched {}", matched.unwrap().index),
            Ok(Err(AppendError::Conflict { log_id, .. })) => format!("conflict {}", log_id.index),
            Ok(Err(AppendError::HigherVote(_))) => "higher vote".to_owned(),
            Err(error) => error.to_string(),
        };
        ready.map(describe).collect()
    }

    fn on_wire(&self) -> usize {
        self.link.wire.lock().len()
    }

    fn reply(&mut self, position: usize, reply: AppendReply) -> Vec<String> {
        let (_, sender) = self.link.wire.lock().remove(position);
        sender.unwrap().send(reply).unwrap();
        self.poll()
    }

    fn opened() -> TestStream {
        let mut stream = TestStream::new();
        stream.append(0, 0);
        assert!(stream.poll().is_empty(), "a heartbeat awaits its reply");
        assert_eq!(stream.reply(0, AppendReply::Success), ["matched 10"]);
        stream
    }
}

#[test]
fn window_opens_after_the_first_success_and_results_keep_their_order() {
    let mut stream = TestStream::new();
    (0..4).for_each(|_| stream.append(1, 1));
    assert!(stream.poll().is_empty());
    assert_eq!(stream.on_wire(), 1);
    assert_eq!(stream.reply(0, AppendReply::Success), ["matched 11"]);
    assert_eq!(stream.on_wire(), 3);
    assert!(stream.reply(1, AppendReply::Success).is_empty());
    assert_eq!(
        stream.reply(0, AppendReply::Success),
        ["matched 12", "matched 13"]
    );
}

#[test]
fn any_reply_but_a_success_ends_the_stream() {
    let (out_of_order, invalid) = (
        "the follower received appends out of order",
        "the follower's reply does not fit the append",
    );
    for (reply, first, later) in [
        (AppendReply::Conflict, "conflict 10", out_of_order),
        (
            AppendReply::HigherVote(LEADER_VOTE),
            "higher vote",
            "higher vote",
        ),
        (AppendReply::Partial(None), invalid, invalid),
    ] {
        for (mut stream, expected) in [(TestStream::new(), first), (TestStream::opened(), later)] {
            stream.append(1, 1);
            stream.poll();
            assert_eq!(stream.reply(0, reply.clone()), [expected]);
            assert!(stream.outcomes.is_done());
        }
    }
}

#[test]
fn commit_notification_has_no_reply_and_no_result() {
    let mut stream = TestStream::opened();
    stream.append(0, 0);
    stream.appends.close_channel();
    assert!(stream.poll().is_empty());
    assert!(stream.outcomes.is_done());
    assert_matches!(stream.link.wire.lock().as_slice(), [(_, None)]);
}

#[test]
fn window_is_bounded_by_appends_and_bytes() {
    for (bytes, expected) in [
        (1, APPENDS_IN_FLIGHT_MAX),
        (BYTES_IN_FLIGHT_MAX / 4, 4),
        (BYTES_IN_FLIGHT_MAX, 1),
    ] {
        let mut stream = TestStream::opened();
        (0..expected + 2).for_each(|_| stream.append(1, bytes));
        stream.poll();
        assert_eq!(stream.on_wire(), expected, "{bytes} bytes each");
        stream.reply(0, AppendReply::Success);
        assert_eq!(stream.on_wire(), expected, "one more for each reply");
    }
}

#[test]
fn results_never_exceed_what_a_random_follower_acknowledged() {
    let mut acknowledged_total = 0;
    for seed in 0..500 {
        let mut random = SimRng::new(seed);
        let mut stream = TestStream::new();
        let (mut follower_last, mut reported) = (10, 10);
        for _ in 0..200 {
            if stream.on_wire() == 0 || random.chance(2) {
                stream.append(random.below(3), 1);
            } else {
                let overtakes = random.chance(20) && stream.on_wire() > 1;
                let (append, reply) = stream.link.wire.lock().remove(usize::from(overtakes));
                let previous = append.previous.unwrap().index;
                let verdict = if random.chance(100) {
                    None
                } else if previous > follower_last {
                    Some(AppendReply::Conflict)
                } else {
                    follower_last = follower_last.max(previous + append.entries.len() as u64);
                    Some(AppendReply::Success)
                };
                if let Some((reply, verdict)) = reply.zip(verdict) {
                    reply.send(verdict).ok();
                }
            }
            for outcome in stream.poll() {
                assert!(!outcome.starts_with("conflict"), "seed {seed}: {outcome}");
                if let Some(index) = outcome.strip_prefix("matched ") {
                    let index: u64 = index.parse().unwrap();
                    assert!((reported..=follower_last).contains(&index), "seed {seed}");
                    reported = index;
                    acknowledged_total += 1;
                }
            }
        }
    }
    assert!(acknowledged_total > 5_000, "{acknowledged_total}");
}
