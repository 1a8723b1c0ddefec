//! Builds a state from the encoded pages of a checkpoint or snapshot, on all CPU cores.
//!
//! The calling thread reads the pages, and other threads decode and hash them. Whenever those threads are all busy, the
//! calling thread decodes a batch itself, so few pages wait in memory. Afterwards the threads build the indexes side by
//! side. The state is the same whichever thread does which part, and a small state starts no thread at all.

use std::mem;
use std::num::NonZeroUsize;
use std::panic::resume_unwind;
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread::{self, Scope, ScopedJoinHandle};

use allocator::State;
use allocator::snapshot::{HashedPages, LoadError, LoadJob, PageKey};
use parking_lot::Mutex;

use crate::codec::{self, DecodeError, PageRecord};

/// The bytes of encoded pages that a thread decodes as one batch.
const BATCH_BYTES: usize = 256 << 10;
/// The number of batches that the calling thread decodes before it starts other threads.
const BATCHES_WITHOUT_THREADS: usize = 16;
/// Maximum number of decoding threads besides the calling thread. The calling thread could not read pages fast enough
/// to keep more of them busy.
const EXTRA_THREADS_MAX: usize = 7;

/// Why a page cannot be decoded.
#[derive(Debug)]
pub(crate) enum PageError {
    Record(DecodeError),
    /// The page that was stored under this key has another key.
    WrongKey(PageKey),
}

/// All pages of a state, after decoding.
pub(crate) struct DecodedPages {
    /// The pages that each thread has decoded.
    parts: Vec<HashedPages>,
}

/// Accepts the encoded pages of a state, and distributes them in batches to the decoding threads.
pub(crate) struct PageDecoder<'scope, 'env> {
    scope: &'scope Scope<'scope, 'env>,
    sender: SyncSender<PageBatch>,
    receiver: &'env Mutex<Receiver<PageBatch>>,
    extra_thread_count: usize,
    threads: Vec<ScopedJoinHandle<'scope, Result<HashedPages, PageError>>>,
    batch: PageBatch,
    batch_count: usize,
    /// The pages that the calling thread has decoded, or its first error.
    own: Result<HashedPages, PageError>,
}

/// A batch of encoded pages, concatenated in one buffer.
#[derive(Default)]
struct PageBatch {
    bytes: Vec<u8>,
    /// The size of each page, and the key that it must have, if that is known.
    pages: Vec<(usize, Option<PageKey>)>,
}

/// Decodes the pages that `read` passes to the decoder. Returns the result of `read`, and the pages.
pub(crate) fn decode_pages<R>(
    read: impl FnOnce(&mut PageDecoder<'_, '_>) -> R,
) -> (R, Result<DecodedPages, PageError>) {
    let core_count = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    decode_pages_with_threads((core_count - 1).min(EXTRA_THREADS_MAX), read)
}

fn decode_pages_with_threads<R>(
    extra_thread_count: usize,
    read: impl FnOnce(&mut PageDecoder<'_, '_>) -> R,
) -> (R, Result<DecodedPages, PageError>) {
    // Queue up to two batches per thread, so that a thread finds its next batch waiting even while the calling thread
    // is busy decoding.
    let (sender, receiver) = sync_channel(2 * extra_thread_count);
    let receiver = Mutex::new(receiver);
    thread::scope(|scope| {
        let mut decoder = PageDecoder {
            scope,
            sender,
            receiver: &receiver,
            extra_thread_count,
            threads: Vec::new(),
            batch: PageBatch::default(),
            batch_count: 0,
            own: Ok(HashedPages::default()),
        };
        (read(&mut decoder), decoder.finish())
    })
}

impl DecodedPages {
    /// Builds the state, with as many threads as have decoded its pages.
    pub(crate) fn into_state(self) -> Result<State, LoadError> {
        let extra_thread_count = self.parts.len() - 1;
        State::from_hashed_pages(self.parts, &|jobs| run_jobs(jobs, extra_thread_count))
    }
}

impl PageDecoder<'_, '_> {
    /// Adds an encoded page. If `key` is given, the page must have that key.
    pub(crate) fn push(&mut self, bytes: &[u8], key: Option<PageKey>) {
        self.batch.bytes.extend_from_slice(bytes);
        self.batch.pages.push((bytes.len(), key));
        if self.batch.bytes.len() < BATCH_BYTES {
            return;
        }
        self.batch_count += 1;
        if self.batch_count == BATCHES_WITHOUT_THREADS {
            self.start_threads();
        }
        let batch = mem::take(&mut self.batch);
        if self.threads.is_empty() {
            self.decode_here(&batch);
        } else if let Err(TrySendError::Full(batch) | TrySendError::Disconnected(batch)) =
            self.sender.try_send(batch)
        {
            self.decode_here(&batch);
        }
    }

    fn start_threads(&mut self) {
        let receiver = self.receiver;
        let decode_batches = move || {
            let (mut pages, next_batch) = (HashedPages::default(), || receiver.lock().recv());
            while let Ok(batch) = next_batch() {
                batch.decode_into(&mut pages)?;
            }
            Ok(pages)
        };
        // Ignore a thread that the system refuses to start: the other threads do its work.
        let started = (0..self.extra_thread_count).filter_map(|_| {
            loader_thread()
                .spawn_scoped(self.scope, decode_batches)
                .ok()
        });
        self.threads = started.collect();
    }

    fn decode_here(&mut self, batch: &PageBatch) {
        if let Ok(pages) = &mut self.own
            && let Err(error) = batch.decode_into(pages)
        {
            self.own = Err(error);
        }
    }

    fn finish(mut self) -> Result<DecodedPages, PageError> {
        let last = mem::take(&mut self.batch);
        self.decode_here(&last);
        // Close the channel, which ends the threads once they have decoded the waiting batches.
        drop(self.sender);
        let mut parts = vec![self.own?];
        for thread in self.threads {
            parts.push(thread.join().unwrap_or_else(|panic| resume_unwind(panic))?);
        }
        Ok(DecodedPages { parts })
    }
}

impl PageBatch {
    fn decode_into(&self, decoded: &mut HashedPages) -> Result<(), PageError> {
        let mut rest = self.bytes.as_slice();
        for &(size, expected_key) in &self.pages {
            let (bytes, after) = rest.split_at(size);
            rest = after;
            let PageRecord { key, page } = codec::decode(bytes).map_err(PageError::Record)?;
            if let Some(expected) = expected_key.filter(|expected| *expected != key) {
                return Err(PageError::WrongKey(expected));
            }
            decoded.push(key, page);
        }
        Ok(())
    }
}

/// Runs the jobs, in their order, on this thread and on up to `extra_thread_count` others.
fn run_jobs(jobs: Vec<LoadJob<'_>>, extra_thread_count: usize) {
    let extra_thread_count = extra_thread_count.min(jobs.len().saturating_sub(1));
    let jobs = Mutex::new(jobs.into_iter());
    let next_job = || jobs.lock().next();
    let work = || {
        while let Some(job) = next_job() {
            job();
        }
    };
    thread::scope(|scope| {
        for _ in 0..extra_thread_count {
            // Ignore a thread that the system refuses to start: the other threads do its work.
            drop(loader_thread().spawn_scoped(scope, work));
        }
        work();
    });
}

fn loader_thread() -> thread::Builder {
    thread::Builder::new().name("load".to_owned())
}

#[cfg(test)]
mod tests {
    use ipam_types::command::{Command, Entry, Envelope, Position, Quota, Stamp, TenantSpec};
    use ipam_types::name::{Labels, Name};

    use super::*;

    /// A state that is large enough to start threads, and its encoded pages.
    fn large_state() -> (State, Vec<(PageKey, Vec<u8>)>) {
        let tenant = |number| {
            Envelope::of_node(Command::TenantCreate(Box::new(TenantSpec {
                name: Name::new(&format!("t{number}")).unwrap(),
                labels: Labels::new(),
                annotations: Labels::new(),
                description: "x".repeat(1_000).into(),
                quota: Quota::default(),
            })))
        };
        let entry = Entry {
            stamp: Stamp::default(),
            commands: (0..8_000).map(tenant).collect(),
        };
        let (mut state, (term, node, index)) = (State::new(), (1, 1, 1));
        state.apply(Position { term, node, index }, &entry);
        let encode = |(key, page)| (key, codec::encode(&PageRecord { key, page }).unwrap());
        let pages = state.snapshot().pages().map(encode).collect();
        (state, pages)
    }

    fn decode(
        thread_count: usize,
        pages: &[(PageKey, Vec<u8>)],
    ) -> Result<DecodedPages, PageError> {
        let push_all = |decoder: &mut PageDecoder<'_, '_>| {
            for (key, bytes) in pages {
                decoder.push(bytes, Some(*key));
            }
        };
        decode_pages_with_threads(thread_count, push_all).1
    }

    #[test]
    fn any_number_of_threads_loads_the_same_state() {
        let (state, pages) = large_state();
        for thread_count in [0, 1, 7] {
            let decoded = decode(thread_count, &pages).unwrap();
            assert_eq!(decoded.parts.len(), thread_count + 1);
            let loaded = decoded.into_state().unwrap();
            assert_eq!(loaded.digest(), state.digest());
            loaded.verify().unwrap();
        }
        assert_eq!(decode(7, &pages[..100]).unwrap().parts.len(), 1);
    }

    #[test]
    fn damaged_page_is_reported_whichever_thread_decodes_it() {
        let (_, pages) = large_state();
        for damaged in [1, 560, 900, pages.len() - 1] {
            let mut cut = pages.clone();
            cut[damaged].1.truncate(3);
            assert!(
                matches!(decode(2, &cut), Err(PageError::Record(_))),
                "{damaged}"
            );
            let mut misplaced = pages.clone();
            misplaced[damaged].0 = pages[0].0;
            assert!(
                matches!(decode(2, &misplaced), Err(PageError::WrongKey(_))),
                "{damaged}"
            );
        }
    }
}
