//! The batching policy: decides which queued commands go into the next log entry. It has no clock, task or lock of its own.
//!
//! Invariants:
//! 1. Commands leave the queue in arrival order, each once: in a batch, or as expired.
//! 2. A batch has at least one command, at most [`COMMANDS_PER_ENTRY_MAX`], and at most [`BYTES_PER_ENTRY_MAX`] bytes unless it is a single command.
//! 3. While an entry is in flight, new commands wait for the next one, so that one disk sync serves many. A second entry is
//!    pipelined if it is large, or if the first is still in flight after its [`EntrySize::pipeline_delay`]: then a disk or the
//!    network is slow, and waiting costs more than an extra entry. Further entries, up to [`WINDOW_SLOTS`], follow only at that
//!    pace, which keeps a distant quorum busy without flooding a near one.
//! 4. After results are sent, waiting commands are briefly held for those clients' next requests: see [`ReturningClients`].
//! 5. After a quick commit, a slow entry means busy CPUs rather than a slow disk or network. An extra entry would only add to their
//!    work, so the next one waits for [`NEAR_QUORUM_PIPELINE_DELAY`] instead.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::returning_clients::ReturningClients;

/// Maximum commands in an entry.
pub(crate) const COMMANDS_PER_ENTRY_MAX: usize = ipam_types::command::ENTRY_COMMANDS_MAX;
/// Maximum encoded bytes of commands in an entry, unless it is one command alone.
pub(crate) const BYTES_PER_ENTRY_MAX: usize = 256 << 10;
/// Limits the entries that are proposed but not yet applied: a small entry takes one slot, and a large entry four. The
/// slots cover a round trip of 64 ms with small entries, and 48 ms with large entries.
const WINDOW_SLOTS: usize = 64;
/// Maximum encoded bytes of commands in a small entry: about eight claims.
const SMALL_ENTRY_BYTES_MAX: usize = 1 << 10;
/// The number of queued commands at which a second entry is proposed without waiting for the first. An entry's overhead
/// on three nodes is small compared with the cost of that many commands.
const PIPELINE_COMMANDS_MIN: usize = 128;
/// How long to wait after proposing a large entry before proposing another while it is still in flight.
pub(crate) const PIPELINE_DELAY: Duration = Duration::from_millis(3);
/// How long to wait after proposing a small entry before proposing another while it is still in flight.
const SMALL_ENTRY_PIPELINE_DELAY: Duration = Duration::from_millis(1);
/// The delay between entries in flight, whatever their size, while recent commits show that the quorum is near.
const NEAR_QUORUM_PIPELINE_DELAY: Duration = Duration::from_millis(6);
/// A commit that takes less than this time shows that the quorum is near. Pipelining gains little then, because a timer
/// of 1 ms can take this long.
const QUICK_COMMIT_LATENCY: Duration = Duration::from_millis(2);
/// How long the quorum counts as near after a quick commit.
const NEAR_QUORUM_DURATION: Duration = Duration::from_secs(1);

/// The size class of a log entry, which indicates the load. After a small entry the nodes have time to spare, so the
/// next entry may follow sooner.
#[derive(Debug, Clone, Copy)]
enum EntrySize {
    Small,
    Large,
}

impl EntrySize {
    fn of<T>(batch: &[BatchQueueItem<T>]) -> EntrySize {
        if batch.iter().map(|item| item.bytes).sum::<usize>() <= SMALL_ENTRY_BYTES_MAX {
            EntrySize::Small
        } else {
            EntrySize::Large
        }
    }

    fn pipeline_delay(self) -> Duration {
        match self {
            EntrySize::Small => SMALL_ENTRY_PIPELINE_DELAY,
            EntrySize::Large => PIPELINE_DELAY,
        }
    }

    fn window_slots(self) -> usize {
        match self {
            EntrySize::Small => 1,
            EntrySize::Large => 4,
        }
    }
}

/// A queued command.
#[derive(Debug)]
pub(crate) struct BatchQueueItem<T> {
    /// The command's encoded size.
    pub(crate) bytes: usize,
    /// When the command's caller stops waiting.
    pub(crate) deadline: Instant,
    /// The command, and where its answer goes.
    pub(crate) command: T,
}

/// The queued commands, and the entries in flight.
#[derive(Debug)]
pub(crate) struct BatchQueue<T> {
    items: VecDeque<BatchQueueItem<T>>,
    /// The entries in flight, oldest first.
    entries: VecDeque<EntrySize>,
    /// How many of the `WINDOW_SLOTS` the entries in flight take.
    slots_taken: usize,
    /// When the next entry may be proposed if earlier entries are still in flight.
    next_entry_at: Option<Instant>,
    /// Until when the quorum counts as near because of a quick commit, which lengthens the delay between entries
    /// (invariant 5).
    quorum_near_until: Option<Instant>,
    returning_clients: ReturningClients,
    /// A lower bound on the deadlines of the queued commands; `None` if the queue is empty.
    first_deadline: Option<Instant>,
}

impl<T> BatchQueue<T> {
    /// An empty queue.
    pub(crate) fn new() -> BatchQueue<T> {
        BatchQueue {
            items: VecDeque::new(),
            entries: VecDeque::new(),
            slots_taken: 0,
            next_entry_at: None,
            quorum_near_until: None,
            returning_clients: ReturningClients::default(),
            first_deadline: None,
        }
    }

    /// Queues a command. The caller limits the queue's length.
    pub(crate) fn push(&mut self, now: Instant, item: BatchQueueItem<T>) {
        self.first_deadline = Some(
            self.first_deadline
                .map_or(item.deadline, |first| first.min(item.deadline)),
        );
        self.items.push_back(item);
        self.returning_clients.record_request(now);
    }

    /// Whether an entry may be proposed now.
    pub(crate) fn can_propose_entry(&self, now: Instant) -> bool {
        self.next_entry_ready_at(now).is_some_and(|at| at <= now)
    }

    /// When an entry may be proposed; `None` if the queue is empty or the maximum is in flight.
    pub(crate) fn next_entry_ready_at(&self, now: Instant) -> Option<Instant> {
        if self.slots_taken >= WINDOW_SLOTS {
            return None;
        }
        match (self.items.len(), self.entries.len()) {
            (0, _) => None,
            (_, 0) => Some(self.client_wait_ends_at(now)),
            (PIPELINE_COMMANDS_MIN.., 1) => Some(now),
            _ => Some(self.next_entry_at.unwrap_or(now)),
        }
    }

    /// When the first queued command may be proposed or expires; `None` if the queue is empty.
    pub(crate) fn next_ready_or_expiry_time(&self, now: Instant) -> Option<Instant> {
        let first_deadline = self.first_deadline?;
        let ready_at = self.next_entry_ready_at(now);
        Some(ready_at.map_or(first_deadline, |at| at.min(first_deadline)))
    }

    /// Until when the next batch is held for clients that just got a response and will probably send again.
    pub(crate) fn client_wait_ends_at(&self, now: Instant) -> Instant {
        self.returning_clients.batch_ready_at(now, self.items.len())
    }

    /// Records that `count` clients are getting their results, so that the next batch can wait for their next requests.
    pub(crate) fn record_responses(&mut self, now: Instant, count: usize) {
        self.returning_clients.record_responses(now, count);
    }

    /// Takes the commands of the next entry, which is then in flight; `None` if none may be proposed now. Call [`BatchQueue::take_overdue_commands`]
    /// first.
    pub(crate) fn take_batch_and_begin_entry(
        &mut self,
        now: Instant,
    ) -> Option<Vec<BatchQueueItem<T>>> {
        if !self.can_propose_entry(now) {
            return None;
        }
        let batch = self.take_batch()?;
        self.record_entry_in_flight(now, &batch);
        Some(batch)
    }

    /// Takes the next batch in arrival order; `None` if the queue is empty.
    pub(crate) fn take_batch(&mut self) -> Option<Vec<BatchQueueItem<T>>> {
        let mut bytes = 0;
        let count = self
            .items
            .iter()
            .take(COMMANDS_PER_ENTRY_MAX)
            .take_while(|item| {
                bytes += item.bytes;
                bytes <= BYTES_PER_ENTRY_MAX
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
    pub(crate) fn record_entry_in_flight(&mut self, now: Instant, batch: &[BatchQueueItem<T>]) {
        let size = EntrySize::of(batch);
        self.entries.push_back(size);
        self.slots_taken += size.window_slots();
        let delay = if self.quorum_near_until.is_some_and(|until| now < until) {
            NEAR_QUORUM_PIPELINE_DELAY
        } else {
            size.pipeline_delay()
        };
        self.next_entry_at = Some(now + delay);
    }

    /// Records how long an entry took from its proposal until it was applied.
    pub(crate) fn record_commit_latency(&mut self, now: Instant, latency: Duration) {
        if latency < QUICK_COMMIT_LATENCY {
            self.quorum_near_until = Some(now + NEAR_QUORUM_DURATION);
        }
    }

    /// Records that an entry has completed, and frees the window slots of the oldest entry in flight. Entries complete
    /// in order unless they fail.
    pub(crate) fn finish_entry(&mut self) {
        let size = self.entries.pop_front();
        self.slots_taken -= size.expect("a finished entry was in flight").window_slots();
    }

    /// Forgets the entries in flight, because the leadership under which they were proposed has ended.
    pub(crate) fn forget_entries_in_flight(&mut self) {
        self.entries.clear();
        self.slots_taken = 0;
        self.returning_clients.stop_waiting();
    }

    /// Removes the commands that are past their deadline.
    pub(crate) fn take_overdue_commands(&mut self, now: Instant) -> Vec<BatchQueueItem<T>> {
        if self.first_deadline.is_none_or(|first| first > now) {
            return Vec::new();
        }
        let (expired, waiting): (VecDeque<_>, VecDeque<_>) =
            self.items.drain(..).partition(|item| item.deadline <= now);
        self.items = waiting;
        self.first_deadline = self.items.iter().map(|item| item.deadline).min();
        Vec::from(expired)
    }

    /// Removes all commands.
    pub(crate) fn drain(&mut self) -> Vec<BatchQueueItem<T>> {
        self.first_deadline = None;
        self.items.drain(..).collect()
    }

    /// A lower bound on the deadlines of the queued commands; `None` if the queue is empty.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.first_deadline
    }

    /// The queue's length.
    pub(crate) fn queued_count(&self) -> usize {
        self.items.len()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::returning_clients::BATCH_DELAY_BASE;
    use super::*;

    const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);

    fn test_queue_item(deadline: Instant, bytes: usize, command: usize) -> BatchQueueItem<usize> {
        BatchQueueItem {
            bytes,
            deadline,
            command,
        }
    }

    fn queue_with_sizes(sizes: &[usize]) -> BatchQueue<usize> {
        let mut queue = BatchQueue::new();
        let now = Instant::now();
        for (number, bytes) in sizes.iter().enumerate() {
            queue.push(now, test_queue_item(now + COMMAND_TIMEOUT, *bytes, number));
        }
        queue
    }

    fn sizes_of_batches(queue: &mut BatchQueue<usize>) -> Vec<usize> {
        let mut sizes = Vec::new();
        let mut next = 0;
        while let Some(batch) = queue.take_batch() {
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
                &[BYTES_PER_ENTRY_MAX / 2, BYTES_PER_ENTRY_MAX / 2, 1],
                &[2, 1],
            ),
            (
                "one byte too many",
                &[BYTES_PER_ENTRY_MAX / 2, BYTES_PER_ENTRY_MAX / 2 + 1, 1],
                &[1, 2],
            ),
            (
                "larger than an entry, alone",
                &[BYTES_PER_ENTRY_MAX * 4, 1, 1],
                &[1, 2],
            ),
            (
                "a large one ends a batch",
                &[1, 1, BYTES_PER_ENTRY_MAX],
                &[2, 1],
            ),
        ];
        for (name, sizes, expected) in cases {
            assert_eq!(
                sizes_of_batches(&mut queue_with_sizes(sizes)),
                expected,
                "{name}"
            );
        }
    }

    fn push_commands(queue: &mut BatchQueue<usize>, now: Instant, count: usize) {
        for command in 0..count {
            queue.push(now, test_queue_item(now + COMMAND_TIMEOUT, 1, command));
        }
    }

    fn take_next_batch_len(queue: &mut BatchQueue<usize>, at: Instant) -> Option<usize> {
        queue
            .take_batch_and_begin_entry(at)
            .map(|batch| batch.len())
    }

    #[test]
    fn new_commands_wait_for_the_entry_in_flight() {
        let now = Instant::now();
        let mut queue = queue_with_sizes(&[1]);
        assert_eq!(take_next_batch_len(&mut queue, now), Some(1));
        assert_eq!(queue.next_entry_ready_at(now), None, "nothing waits");
        push_commands(&mut queue, now, 10);
        let pipelined_at = now + SMALL_ENTRY_PIPELINE_DELAY;
        assert_eq!(queue.next_entry_ready_at(now), Some(pipelined_at));
        assert_eq!(take_next_batch_len(&mut queue, now), None);
        queue.finish_entry();
        assert_eq!(take_next_batch_len(&mut queue, now), Some(10));
    }

    #[test]
    fn next_batch_waits_for_most_clients_that_just_got_a_response() {
        let now = Instant::now();
        let within = now + BATCH_DELAY_BASE / 2;
        // Clients answered, clients already waiting, clients that must return before the next entry.
        for (answered, waiting, back) in [
            (1, 0, 1),
            (1, 1, 0),
            (2, 1, 1),
            (4, 4, 2),
            (10, 0, 7),
            (10, 10, 5),
        ] {
            let case = format!("{answered} answered, {waiting} waiting");
            let mut queue = queue_with_sizes(&[]);
            push_commands(&mut queue, now, waiting);
            queue.record_responses(now, answered);
            for missing in (1..=back).rev() {
                assert_eq!(
                    take_next_batch_len(&mut queue, within),
                    None,
                    "{case}: {missing} missing"
                );
                push_commands(&mut queue, now, 1);
            }
            assert_eq!(
                take_next_batch_len(&mut queue, within),
                Some(waiting + back),
                "{case}"
            );
        }
    }

    #[test]
    fn wait_for_returning_clients_times_out() {
        let now = Instant::now();
        let mut queue = queue_with_sizes(&[1]);
        queue.record_responses(now, 5);
        let until = now + BATCH_DELAY_BASE;
        assert_eq!(queue.next_entry_ready_at(now), Some(until));
        assert_eq!(take_next_batch_len(&mut queue, until), Some(1));
        queue.finish_entry();
        // They are not awaited the next time either.
        queue.record_responses(until, 1);
        push_commands(&mut queue, now, 1);
        assert_eq!(take_next_batch_len(&mut queue, until), Some(1));
    }

    #[test]
    fn second_entry_is_pipelined_if_the_first_is_slow_or_the_queue_is_long() {
        let now = Instant::now();
        let mut queue = queue_with_sizes(&[SMALL_ENTRY_BYTES_MAX + 1]);
        assert_eq!(take_next_batch_len(&mut queue, now), Some(1));
        push_commands(&mut queue, now, 2);
        let before = now + PIPELINE_DELAY.saturating_sub(Duration::from_micros(1));
        assert_eq!(take_next_batch_len(&mut queue, before), None);
        assert_eq!(
            take_next_batch_len(&mut queue, now + PIPELINE_DELAY),
            Some(2)
        );
        push_commands(&mut queue, now, PIPELINE_COMMANDS_MIN);
        assert_eq!(take_next_batch_len(&mut queue, now), None, "two are out");
        queue.finish_entry();
        assert_eq!(
            take_next_batch_len(&mut queue, now),
            Some(PIPELINE_COMMANDS_MIN)
        );
    }

    #[test]
    fn entries_are_pipelined_while_the_quorum_is_slow_to_acknowledge() {
        // The bytes of each command, the entries that fit, and the first three: when they go, with how many commands.
        for (bytes, count, first) in [
            (SMALL_ENTRY_BYTES_MAX, 64, [(0, 1), (1, 1), (2, 1)]),
            (SMALL_ENTRY_BYTES_MAX + 1, 16, [(0, 1), (3, 3), (6, 3)]),
        ] {
            let now = Instant::now();
            let mut queue = queue_with_sizes(&[]);
            let mut went = Vec::new();
            for millisecond in 0..100 {
                let at = now + Duration::from_millis(millisecond);
                queue.push(at, test_queue_item(at + COMMAND_TIMEOUT, bytes, 0));
                if let Some(commands) = take_next_batch_len(&mut queue, at) {
                    went.push((millisecond, commands));
                }
            }
            assert_eq!((went.len(), &went[..3]), (count, &first[..]));
            assert_eq!(queue.next_entry_ready_at(now), None, "the window is full");
            queue.finish_entry();
            assert!(queue.can_propose_entry(now + Duration::from_millis(100)));
        }
    }

    #[test]
    fn entries_are_pipelined_later_for_a_second_after_a_quick_commit() {
        // The latencies of commits in µs, the time since then in ms, and the wait for a small entry in ms.
        for (latencies, since, expected) in [
            ([1_999, 9_000], 0, 6),
            ([9_000, 1_999], 999, 6),
            ([1_999, 1_999], 1_000, 1),
            ([2_000, 30_000], 0, 1),
        ] {
            let (mut queue, committed_at) = (queue_with_sizes(&[1]), Instant::now());
            for latency in latencies {
                queue.record_commit_latency(committed_at, Duration::from_micros(latency));
            }
            let now = committed_at + Duration::from_millis(since);
            assert_eq!(take_next_batch_len(&mut queue, now), Some(1));
            push_commands(&mut queue, now, 1);
            assert_eq!(
                queue.next_entry_ready_at(now),
                Some(now + Duration::from_millis(expected)),
                "{latencies:?}, {since} ms ago"
            );
        }
    }

    #[test]
    fn expired_commands_are_never_batched() {
        let now = Instant::now();
        let mut queue = BatchQueue::new();
        for (number, seconds) in [1, 9, 2, 8].into_iter().enumerate() {
            queue.push(
                now,
                test_queue_item(now + Duration::from_secs(seconds), 1, number),
            );
        }
        assert_eq!(queue.next_deadline(), Some(now + Duration::from_secs(1)));
        assert!(queue.take_overdue_commands(now).is_empty());
        let expired: Vec<usize> = queue
            .take_overdue_commands(now + Duration::from_secs(2))
            .into_iter()
            .map(|item| item.command)
            .collect();
        assert_eq!(expired, [0, 2]);
        let batch: Vec<usize> = queue
            .take_batch()
            .expect("two wait")
            .into_iter()
            .map(|item| item.command)
            .collect();
        assert_eq!(batch, [1, 3]);
    }
}
