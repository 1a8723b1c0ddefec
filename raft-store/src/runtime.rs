//! The async runtime for openraft: tokio, with a random number generator that can be seeded.
//!
//! openraft takes its election timeouts from this generator. The simulation seeds it to make elections deterministic.

use std::cell::RefCell;
use std::future::Future;
use std::time::Duration;

use futures::FutureExt;
use openraft::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::{
    TokioInstant, TokioMpsc, TokioMutex, TokioOneshot, TokioRuntime, TokioWatch,
};

use crate::env::sim::SimRng;
use crate::env::system_random_u64;

thread_local! {
    static SEEDED_RNG: RefCell<Option<SimRng>> = const { RefCell::new(None) };
}

/// Tokio, with a generator of random numbers that can be seeded for this thread.
#[derive(Debug)]
pub struct Runtime(TokioRuntime);

impl Runtime {
    /// Seeds openraft's random numbers on this thread.
    pub fn seed_thread(seed: u64) {
        SEEDED_RNG.set(Some(SimRng::new(seed)));
    }

    /// Makes openraft take its random numbers on this thread from the operating system again.
    pub fn unseed_thread() {
        SEEDED_RNG.set(None);
    }
}

impl AsyncRuntime for Runtime {
    type JoinError = tokio::task::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = tokio::task::JoinHandle<T>;
    type Sleep = tokio::time::Sleep;
    type Instant = TokioInstant;
    type TimeoutError = tokio::time::error::Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = tokio::time::Timeout<T>;
    type ThreadLocalRng = SimRng;
    type Mpsc = TokioMpsc;
    type Watch = TokioWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn thread_rng() -> SimRng {
        let seeded = SEEDED_RNG.with_borrow_mut(|seeded| seeded.as_mut().map(SimRng::draw));
        SimRng::new(seeded.unwrap_or_else(system_random_u64))
    }

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        // Boxed, so that the code of a Tokio task is compiled once for each output type, not for each future.
        TokioRuntime::spawn(future.boxed())
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(join_error)
    }

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }
}
