//! The watch clients of a fault test. Each follows all events, and resumes on another node if its stream breaks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::events::WatchEventStream;
use cluster_tests::tenant::Tenant;
use cluster_tests::wait;
use rand::RngExt;
use rand::rngs::StdRng;
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::history::{AllocationChange, HistoryEvent};
use crate::real::recorder::RunRecorder;
use crate::real::world;

const WATCHER_COUNT: u64 = 3;
/// The deadline for opening a watch.
const WATCH_OPEN_TIMEOUT: Duration = Duration::from_secs(2);
/// The deadline for all watches to open before the first fault.
const WATCHERS_START_TIMEOUT: Duration = Duration::from_secs(10);
/// A watcher leaves a node that is silent for this long. Under load there are always events; on an idle cluster this
/// only costs a reconnect.
const WATCH_IDLE_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause after a node that does not answer.
const RECONNECT_DELAY: Duration = Duration::from_millis(200);

/// The running watchers, which stop when this is dropped.
#[derive(Debug)]
pub(in crate::real) struct Watchers {
    tasks: JoinSet<()>,
    /// The revision that each has reached.
    revisions: Vec<Arc<AtomicU64>>,
}

impl Watchers {
    /// Starts watchers after a revision, and waits until each is open.
    pub(in crate::real) async fn start(
        nodes: &[u64],
        tenant: &Tenant,
        from_revision: u64,
        recorder: &RunRecorder,
        random: &mut StdRng,
    ) -> Result<Self> {
        let mut tasks = JoinSet::new();
        let mut all = Vec::new();
        let begun = Arc::new(AtomicU64::new(0));
        for watch in 0..WATCHER_COUNT {
            let reached_revision = Arc::new(AtomicU64::new(from_revision));
            all.push(Arc::clone(&reached_revision));
            let watcher = Watcher {
                watch,
                nodes: nodes.to_vec(),
                path: tenant.path(&format!("watch?fromRevision={from_revision}")),
                node: watch,
                last_event_id: None,
                reached_revision,
                stream_count: Arc::clone(&begun),
                recorder: recorder.clone(),
                random: rand::SeedableRng::from_rng(random),
            };
            tasks.spawn(watcher.run());
        }
        let begun = &begun;
        wait::until(
            "all watchers have begun",
            WATCHERS_START_TIMEOUT,
            || async move { (begun.load(Ordering::Relaxed) >= WATCHER_COUNT).then_some(()) },
        )
        .await?;
        Ok(Self {
            tasks,
            revisions: all,
        })
    }

    /// Waits until all have reached a revision, then stops them.
    pub(in crate::real) async fn stop(mut self, revision: u64, within: Duration) -> Result<()> {
        ensure!(
            self.tasks.try_join_next().is_none(),
            "a watcher ended by itself"
        );
        let reached = &self.revisions;
        let what = format!("all watchers have reached revision {revision}");
        wait::until(&what, within, || async move {
            let behind = |reached: &Arc<AtomicU64>| reached.load(Ordering::Relaxed) < revision;
            (!reached.iter().any(behind)).then_some(())
        })
        .await
    }
}

struct Watcher {
    watch: u64,
    nodes: Vec<u64>,
    path: String,
    /// The node that it has asked last.
    node: u64,
    /// The id of the last event, for resuming on another node.
    last_event_id: Option<String>,
    reached_revision: Arc<AtomicU64>,
    /// Counts the streams of all watchers.
    stream_count: Arc<AtomicU64>,
    recorder: RunRecorder,
    random: StdRng,
}

impl Watcher {
    async fn run(mut self) {
        loop {
            let mut others = self.nodes.clone();
            others.retain(|node| *node != self.node);
            let node = others[self.random.random_range(0..others.len())];
            self.node = node;
            let opening = WatchEventStream::open(
                world::node_http_address(node),
                &self.path,
                self.last_event_id.as_deref(),
            );
            match timeout(WATCH_OPEN_TIMEOUT, opening).await {
                Ok(Ok(events)) => self.record_event_stream(node, events).await,
                Ok(Err(_)) | Err(_) => sleep(RECONNECT_DELAY).await,
            }
        }
    }

    /// Follows one stream until it ends or falls silent.
    async fn record_event_stream(&mut self, node: u64, mut events: WatchEventStream) {
        self.recorder.record_event(HistoryEvent::Watching {
            watch: self.watch,
            node,
            from_revision: self.reached_revision.load(Ordering::Relaxed),
        });
        self.stream_count.fetch_add(1, Ordering::Relaxed);
        while let Ok(Ok((id, data))) = timeout(WATCH_IDLE_TIMEOUT, events.next_or_bookmark()).await
        {
            match parse_watch_event(self.watch, &id, &data) {
                Ok((revision, line)) => {
                    self.recorder.record_event(line);
                    self.reached_revision.store(revision, Ordering::Relaxed);
                    self.last_event_id = Some(id);
                }
                Err(error) => {
                    self.recorder
                        .report_violation(&format!("node {node} sent a watcher {data}: {error:#}"));
                    return;
                }
            }
        }
    }
}

/// The line for an event, and its revision.
fn parse_watch_event(watch: u64, id: &str, data: &Value) -> Result<(u64, HistoryEvent)> {
    let (revision, ordinal) = match id.split_once('.') {
        Some((revision, ordinal)) => (revision.parse()?, ordinal.parse()?),
        None => (id.parse()?, 0),
    };
    ensure!(data["revision"] == revision, "its id is {id}");
    let kind = data["type"].as_str().context("a type")?;
    let change = if kind == "bookmark" {
        None
    } else {
        let claim = &data["object"];
        let block = claim["status"]["allocatedCIDR"].as_str();
        Some(AllocationChange {
            kind: kind.to_owned(),
            block: block.context("a block")?.to_owned(),
            name: claim["name"].as_str().map(str::to_owned),
            generation: claim["status"]["generation"].as_u64(),
        })
    };
    let line = HistoryEvent::Watched {
        watch,
        revision,
        ordinal,
        change,
    };
    Ok((revision, line))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use serde_json::json;

    use super::*;

    #[test]
    fn parsed_watch_event_has_a_change_unless_it_is_a_bookmark() -> Result<()> {
        let claim =
            json!({ "name": "a", "status": { "allocatedCIDR": "10.0.0.0/32", "generation": 7 } });
        let event = json!({ "revision": 5, "type": "released", "object": claim });
        let (revision, line) = parse_watch_event(1, "5.3", &event)?;
        assert_eq!(revision, 5);
        let change = AllocationChange {
            kind: "released".to_owned(),
            block: "10.0.0.0/32".to_owned(),
            name: Some("a".to_owned()),
            generation: Some(7),
        };
        let expected = HistoryEvent::Watched {
            watch: 1,
            revision: 5,
            ordinal: 3,
            change: Some(change),
        };
        assert_eq!(line, expected);
        let bookmark = json!({ "revision": 6, "type": "bookmark" });
        let (revision, line) = parse_watch_event(1, "6", &bookmark)?;
        assert_eq!(revision, 6);
        assert_matches!(line, HistoryEvent::Watched { change: None, .. });
        assert!(
            parse_watch_event(1, "6.0", &event).is_err(),
            "the id is another one"
        );
        assert!(
            parse_watch_event(1, "5.0", &json!({ "revision": 5, "type": "released" })).is_err()
        );
        Ok(())
    }
}
