//! The batching policy: decides which queued commands go into the next log entry. It has no clock, task or lock of its own.
//!
//! Invariants:
//! 1. Commands leave the queue in arrival order, each once: in a batch, or as expired.
//! 2. A batch has at least one command, at most [`COMMANDS_MAX`], and at most [`BYTES_MAX`] bytes unless it is a single command.
//! 3. While an entry is in flight, new commands wait for the next one, so that one disk sync serves many. A second entry is
//!    pipelined if it is large, or if the first takes longer than [`PATIENCE`]: then a disk or the network is slow, and waiting
//!    costs more than an extra entry. Further entries, up to [`ENTRIES_MAX`], follow only at that pace, which keeps a distant
//!    quorum busy without flooding a near one.
//! 4. After results are sent, waiting commands are briefly held for those clients' next requests: see [`ReturningClients`].

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::returning_clients::ReturningClients;

/// Maximum commands in an entry.
pub(crate) const COMMANDS_MAX: usize = allocator::command::ENTRY_COMMANDS_MAX;
/// Maximum encoded bytes of commands in an entry, unless it is one command alone.
pub(crate) const BYTES_MAX: usize = 256 << 10;
/// Maximum entries proposed but not yet applied: one per [`PATIENCE`] during a round trip of 45 ms.
const ENTRIES_MAX: usize = 16;
/// This many commands justify a second entry in flight: the entry's overhead on three nodes is then small compared with their own
/// cost.
const WORTH_AN_ENTRY: usize = 128;
/// How long the next entry waits for the one before it.
pub(crate) const PATIENCE: Duration = Duration::from_millis(3);

/// A command that waits.
#[derive(Debug)]
pub(crate) struct Item<T> {
    /// Its encoded size.
    pub(crate) bytes: usize,
    /// When its caller stops waiting.
    pub(crate) deadline: Instant,
    /// The command, and where its answer goes.
    pub(crate) command: T,
}

/// The queued commands, and the number of entries in flight.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    items: VecDeque<Item<T>>,
    /// Number of entries in flight.
    entries: usize,
    latest_at: Option<Instant>,
    returns: ReturningClients,
    /// No item's deadline is before this; `None` when nothing waits.
    first_deadline: Option<Instant>,
}

impl<T> Queue<T> {
    /// An empty queue.
    pub(crate) fn new() -> Queue<T> {
        Queue {
            items: VecDeque::new(),
            entries: 0,
            latest_at: None,
            returns: ReturningClients::default(),
            first_deadline: None,
        }
    }

    /// Adds a command that came now. The caller bounds how many wait.
    pub(crate) fn push(&mut self, now: Instant, item: Item<T>) {
        self.first_deadline = Some(
            self.first_deadline
                .map_or(item.deadline, |first| first.min(item.deadline)),
        );
        self.items.push_back(item);
        self.returns.asked(now);
    }

    /// Whether an entry may be proposed now.
    pub(crate) fn is_ready(&self, now: Instant) -> bool {
        self.ready_at(now).is_some_and(|at| at <= now)
    }

    /// When an entry may be proposed; `None` if the queue is empty or the maximum is in flight.
    pub(crate) fn ready_at(&self, now: Instant) -> Option<Instant> {
        match (self.items.len(), self.entries) {
            (0, _) | (_, ENTRIES_MAX..) => None,
            (_, 0) => Some(self.gathered_at(now)),
            (WORTH_AN_ENTRY.., 1) => Some(now),
            _ => Some(self.latest_at.map_or(now, |at| at + PATIENCE)),
        }
    }

    /// When the first queued command may be proposed or expires; `None` if the queue is empty.
    pub(crate) fn due_at(&self, now: Instant) -> Option<Instant> {
        let first_deadline = self.first_deadline?;
        let ready_at = self.ready_at(now);
        Some(ready_at.map_or(first_deadline, |at| at.min(first_deadline)))
    }

    /// When the wait for returning clients ends.
    pub(crate) fn gathered_at(&self, now: Instant) -> Instant {
        self.returns.gathered_at(now, self.items.len())
    }

    /// Records that this many results are being sent.
    pub(crate) fn answered(&mut self, now: Instant, count: usize) {
        self.returns.answered(now, count);
    }

    /// Takes the commands of the next entry, which is then in flight; `None` if none may be proposed now. Call [`Queue::expire`]
    /// first.
    pub(crate) fn take_entry(&mut self, now: Instant) -> Option<Vec<Item<T>>> {
        if !self.is_ready(now) {
            return None;
        }
        self.begin(now);
        self.take()
    }

    /// Takes the next batch in arrival order; `None` if the queue is empty.
    pub(crate) fn take(&mut self) -> Option<Vec<Item<T>>> {
        let mut bytes = 0;
        let count = self
            .items
            .iter()
            .take(COMMANDS_MAX)
            .take_while(|item| {
                bytes += item.bytes;
                bytes <= BYTES_MAX
            })
            .count()
            .max(1)
            .min(self.items.len());
        let batch: Vec<_> = self.items.drain(..count).collect();
        if self.items.is_empty() {
            self.first_deadline = None;
        }
        (!batch.is_empty()).then_some(batch)
    }

    /// Records an entry as in flight.
    pub(crate) fn begin(&mut self, now: Instant) {
        self.entries += 1;
        self.latest_at = Some(now);
    }

    /// Records that an entry has completed.
    pub(crate) fn finish(&mut self) {
        assert!(self.entries > 0, "a finished entry was in flight");
        self.entries -= 1;
    }

    /// Forgets the entries in flight, because the leadership under which they were proposed has ended.
    pub(crate) fn forget_entries(&mut self) {
        self.entries = 0;
        self.returns.forget();
    }

    /// Removes the commands that are past their deadline.
    pub(crate) fn expire(&mut self, now: Instant) -> Vec<Item<T>> {
        if self.first_deadline.is_none_or(|first| first > now) {
            return Vec::new();
        }
        let (expired, waiting): (VecDeque<_>, VecDeque<_>) =
            self.items.drain(..).partition(|item| item.deadline <= now);
        self.items = waiting;
        self.first_deadline = self.items.iter().map(|item| item.deadline).min();
        Vec::from(expired)
    }

    /// Takes out everything.
    pub(crate) fn drain(&mut self) -> Vec<Item<T>> {
        self.first_deadline = None;
        self.items.drain(..).collect()
    }

    /// No command that waits has its deadline before this.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.first_deadline
    }

    /// How many wait.
    pub(crate) fn waiting(&self) -> usize {
        self.items.len()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::returning_clients::WAIT_FOR_TEN;
    use super::*;

    const WAITS: Duration = Duration::from_secs(5);

    fn item(deadline: Instant, bytes: usize, command: usize) -> Item<usize> {
        Item {
            bytes,
            deadline,
            command,
        }
    }

    fn queue(sizes: &[usize]) -> Queue<usize> {
        let mut queue = Queue::new();
        let now = Instant::now();
        for (number, bytes) in sizes.iter().enumerate() {
            queue.push(now, item(now + WAITS, *bytes, number));
        }
        queue
    }

    fn sizes_of_batches(queue: &mut Queue<usize>) -> Vec<usize> {
        let mut sizes = Vec::new();
        let mut next = 0;
        while let Some(batch) = queue.take() {
            for item in &batch {
                assert_eq!(
                    item.command, next,
                    "commands leave in the order in which they came"
                );
                next += 1;
            }
            sizes.push(batch.len());
        }
        sizes
    }

    #[test]
    fn batches_are_bounded_by_count_and_bytes() {
        let small = vec![100; 2_500];
        let cases: [(&str, &[usize], &[usize]); 7] = [
            ("nothing", &[], &[]),
            ("one", &[10], &[1]),
            ("by count", &small, &[1_024, 1_024, 452]),
            (
                "exactly the bytes",
                &[BYTES_MAX / 2, BYTES_MAX / 2, 1],
                &[2, 1],
            ),
            (
                "one byte too many",
                &[BYTES_MAX / 2, BYTES_MAX / 2 + 1, 1],
                &[1, 2],
            ),
            (
                "larger than an entry, alone",
                &[BYTES_MAX * 4, 1, 1],
                &[1, 2],
            ),
            ("a large one ends a batch", &[1, 1, BYTES_MAX], &[2, 1]),
        ];
        for (name, sizes, expected) in cases {
            assert_eq!(sizes_of_batches(&mut queue(sizes)), expected, "{name}");
        }
    }

    fn waits(queue: &mut Queue<usize>, now: Instant, count: usize) {
        for command in 0..count {
            queue.push(now, item(now + WAITS, 1, command));
        }
    }

    fn taken(queue: &mut Queue<usize>, at: Instant) -> Option<usize> {
        queue.take_entry(at).map(|batch| batch.len())
    }

    #[test]
    fn what_comes_while_an_entry_is_out_waits_for_its_end() {
        let now = Instant::now();
        let mut queue = queue(&[1]);
        assert_eq!(taken(&mut queue, now), Some(1));
        assert_eq!(queue.ready_at(now), None, "nothing waits");
        waits(&mut queue, now, 10);
        assert_eq!(queue.ready_at(now), Some(now + PATIENCE));
        assert_eq!(taken(&mut queue, now), None);
        queue.finish();
        assert_eq!(taken(&mut queue, now), Some(10));
    }

    #[test]
    fn what_waits_when_answers_go_out_waits_for_most_of_those_who_get_them() {
        let now = Instant::now();
        let within = now + WAIT_FOR_TEN / 2;
        // Answered, waiting meanwhile, back with the next command before it goes.
        for (answered, waiting, back) in [
            (1, 0, 1),
            (1, 1, 0),
            (2, 1, 1),
            (4, 4, 2),
            (10, 0, 7),
            (10, 10, 5),
        ] {
            let case = format!("{answered} answered, {waiting} waiting");
            let mut queue = queue(&[]);
            waits(&mut queue, now, waiting);
            queue.answered(now, answered);
            for missing in (1..=back).rev() {
                assert_eq!(taken(&mut queue, within), None, "{case}: {missing} missing");
                waits(&mut queue, now, 1);
            }
            assert_eq!(taken(&mut queue, within), Some(waiting + back), "{case}");
        }
    }

    #[test]
    fn whoever_stays_away_is_not_waited_for_long() {
        let now = Instant::now();
        let mut queue = queue(&[1]);
        queue.answered(now, 10);
        let until = now + WAIT_FOR_TEN;
        assert_eq!(queue.ready_at(now), Some(until));
        assert_eq!(taken(&mut queue, until), Some(1));
        queue.finish();
        // Nor are they the next time.
        queue.answered(until, 1);
        waits(&mut queue, now, 1);
        assert_eq!(taken(&mut queue, until), Some(1));
    }

    #[test]
    fn a_second_entry_goes_out_when_the_first_takes_long_or_many_wait() {
        let now = Instant::now();
        let mut queue = queue(&[1]);
        assert_eq!(taken(&mut queue, now), Some(1));
        waits(&mut queue, now, 2);
        let before = now + PATIENCE.saturating_sub(Duration::from_micros(1));
        assert_eq!(taken(&mut queue, before), None);
        assert_eq!(taken(&mut queue, now + PATIENCE), Some(2));
        waits(&mut queue, now, WORTH_AN_ENTRY);
        assert_eq!(taken(&mut queue, now), None, "two are out");
        queue.finish();
        assert_eq!(taken(&mut queue, now), Some(WORTH_AN_ENTRY));
    }

    #[test]
    fn entries_follow_each_other_while_a_distant_quorum_answers_none_of_them() {
        let now = Instant::now();
        let mut queue = queue(&[]);
        let mut went = Vec::new();
        for millisecond in 0..100 {
            let at = now + Duration::from_millis(millisecond);
            waits(&mut queue, at, 1);
            if let Some(commands) = taken(&mut queue, at) {
                went.push((millisecond, commands));
            }
        }
        assert_eq!(went.len(), ENTRIES_MAX);
        assert_eq!(went[..3], [(0, 1), (3, 3), (6, 3)]);
        assert_eq!(queue.ready_at(now), None, "as many are out as may be");
        queue.finish();
        assert!(queue.is_ready(now + Duration::from_millis(100)));
    }

    #[test]
    fn what_is_past_its_deadline_is_never_in_a_batch() {
        let now = Instant::now();
        let mut queue = Queue::new();
        for (number, seconds) in [1, 9, 2, 8].into_iter().enumerate() {
            queue.push(now, item(now + Duration::from_secs(seconds), 1, number));
        }
        assert_eq!(queue.next_deadline(), Some(now + Duration::from_secs(1)));
        assert!(queue.expire(now).is_empty());
        let expired: Vec<usize> = queue
            .expire(now + Duration::from_secs(2))
            .into_iter()
            .map(|item| item.command)
            .collect();
        assert_eq!(expired, [0, 2]);
        let batch: Vec<usize> = queue
            .take()
            .expect("two wait")
            .into_iter()
            .map(|item| item.command)
            .collect();
        assert_eq!(batch, [1, 3]);
    }
}
