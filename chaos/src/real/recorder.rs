//! The shared recorder of a fault test: collects the timestamped history and the violations found during the run.

use std::sync::Arc;
use std::time::Duration;

use cluster_tests::requirements::print_uncaptured;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::history::{ClientOp, HistoryEvent, HistoryLine, HistoryRecorder, Reply};

/// Maximum number of findings that are printed. The rest are only counted.
const FINDINGS_PRINTED_MAX: usize = 30;

/// The recorder that all tasks of a run share.
#[derive(Debug, Clone)]
pub(super) struct RunRecorder(Arc<RunRecorderInner>);

#[derive(Debug)]
struct RunRecorderInner {
    started_at: Instant,
    records: Mutex<RunRecords>,
}

#[derive(Debug, Default)]
struct RunRecords {
    recorder: HistoryRecorder,
    /// The request and acknowledgement times of writes, sorted by the latter.
    acknowledged: Vec<(u64, u64)>,
    violation_count: usize,
}

/// A request that awaits its response.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingRequest {
    id: u64,
    at_us: u64,
    is_write: bool,
}

impl RunRecorder {
    pub(super) fn start_now() -> Self {
        Self(Arc::new(RunRecorderInner {
            started_at: Instant::now(),
            records: Mutex::default(),
        }))
    }

    /// Microseconds since the run began.
    pub(super) fn now_us(&self) -> u64 {
        u64::try_from(self.0.started_at.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    pub(super) fn record_event(&self, what: HistoryEvent) {
        // The time is read under the lock, so that the lines are in order of time.
        let written = self.lock();
        written.recorder.record(self.now_us(), what);
    }

    /// Records a request. Call this before sending it.
    pub(super) fn record_request(&self, client: u64, node: u64, op: ClientOp) -> PendingRequest {
        let written = self.lock();
        let at_us = self.now_us();
        let is_write = !matches!(op, ClientOp::Get { .. } | ClientOp::Lookup { .. });
        let id = written.recorder.record_invocation(at_us, client, node, op);
        PendingRequest {
            id,
            at_us,
            is_write,
        }
    }

    /// Records the state machine's response.
    pub(super) fn record_reply(&self, pending: PendingRequest, reply: Reply) {
        let mut written = self.lock();
        let now = self.now_us();
        if pending.is_write && !matches!(reply, Reply::Refused { .. }) {
            written.acknowledged.push((pending.at_us, now));
        }
        written.recorder.record(
            now,
            HistoryEvent::Ok {
                id: pending.id,
                reply,
            },
        );
    }

    /// Records a definite failure.
    pub(super) fn record_failure(&self, pending: PendingRequest, code: String) {
        self.record_event(HistoryEvent::Fail {
            id: pending.id,
            code,
        });
    }

    /// Records an unknown outcome.
    pub(super) fn record_unknown_outcome(&self, pending: PendingRequest, code: String) {
        self.record_event(HistoryEvent::Unknown {
            id: pending.id,
            code,
        });
    }

    /// The acknowledgement time of the first write that was sent at or after `since_us`.
    pub(super) fn first_write_ack_since(&self, since_us: u64) -> Option<u64> {
        let written = self.lock();
        let later = written.acknowledged.iter().rev();
        later
            .take_while(|(_, acknowledged)| *acknowledged >= since_us)
            .filter(|(asked, _)| *asked >= since_us)
            .map(|(_, acknowledged)| *acknowledged)
            .min()
    }

    /// Prints a violation at once, and records it in the history, which then fails the checks.
    pub(super) fn report_violation(&self, what: &str) {
        self.record_event(HistoryEvent::Violation {
            message: what.to_owned(),
        });
        let number = {
            let count = &mut self.lock().violation_count;
            *count += 1;
            *count
        };
        // A violation often repeats many times.
        if number <= FINDINGS_PRINTED_MAX {
            self.print_progress(&format!("FOUND: {what}"));
        }
    }

    pub(super) fn history_lines(&self) -> Vec<HistoryLine> {
        self.lock().recorder.lines()
    }

    /// Prints a progress message.
    pub(super) fn print_progress(&self, what: &str) {
        print_uncaptured(&format!("{:>7} s  {what}", format_seconds(self.now_us())));
    }

    fn lock(&self) -> MutexGuard<'_, RunRecords> {
        self.0.records.lock()
    }
}

/// Formats microseconds as seconds.
pub(super) fn format_seconds(us: u64) -> String {
    format!("{:.2}", Duration::from_micros(us).as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Consistency;

    #[tokio::test(start_paused = true)]
    async fn outage_ends_with_first_write_sent_after_fault() {
        let recorder = RunRecorder::start_now();
        let step = || tokio::time::advance(Duration::from_micros(10));
        let release = || ClientOp::Release {
            name: "a".to_owned(),
            generation: 1,
        };
        let released = || Reply::Released {
            generation: 1,
            revision: 1,
        };
        let before = recorder.record_request(1, 1, release());
        step().await;
        let killed = recorder.now_us();
        step().await;
        let read = recorder.record_request(
            2,
            1,
            ClientOp::Get {
                name: "a".to_owned(),
                consistency: Consistency::Linearizable,
            },
        );
        let refused = recorder.record_request(3, 1, release());
        let after = recorder.record_request(4, 1, release());
        recorder.record_reply(before, released());
        recorder.record_reply(read, Reply::Nothing { revision: 1 });
        recorder.record_reply(
            refused,
            Reply::Refused {
                code: "claim_not_found".to_owned(),
                revision: 1,
            },
        );
        assert_eq!(recorder.first_write_ack_since(killed), None);
        step().await;
        recorder.record_reply(after, released());
        assert_eq!(recorder.first_write_ack_since(killed), Some(30));
        assert_eq!(recorder.first_write_ack_since(31), None);
        let times: Vec<u64> = recorder
            .history_lines()
            .iter()
            .map(|line| line.at_us)
            .collect();
        assert!(times.is_sorted(), "{times:?}");
    }
}
