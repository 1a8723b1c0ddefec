//! Background workers ("cores"): synchronous state machines that a driver runs one step at a time.
//!
//! The same core runs on its own thread in production and as a task in the simulation. Other code sends requests to its
//! [`Inbox`], which wakes the core through its [`Wakeup`].

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::sync::{Notify, oneshot};

/// A background worker, written as a synchronous state machine. A driver (a thread, or a task in the simulation) calls
/// `step` repeatedly.
pub trait Core: Send + 'static {
    /// Does one bounded piece of work.
    ///
    /// A step ends wherever a crash would matter. A worker writes and syncs in separate steps, so that the simulation
    /// can crash between them.
    fn step(&mut self) -> Next;
}

/// When a background worker wants its next step to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Run the next step at once.
    Again,
    /// Run the next step after a wakeup, or after the timeout if one is given.
    Wait(Option<Duration>),
    /// Run no further step: the worker has finished.
    Stop,
}

/// Wakes a background worker. A wakeup during a step is remembered until the worker next waits.
#[derive(Clone, Default)]
pub struct Wakeup(Arc<WakeupInner>);

#[derive(Default)]
struct WakeupInner {
    woken: Mutex<bool>,
    thread: Condvar,
    task: Notify,
}

impl Wakeup {
    /// Creates a `Wakeup` with no wakeup pending.
    pub fn new() -> Self {
        Self::default()
    }

    /// Wakes the worker, now or as soon as it waits.
    pub fn wake(&self) {
        let mut woken = self.0.woken.lock();
        if !*woken {
            *woken = true;
            self.0.thread.notify_one();
            self.0.task.notify_one();
        }
    }

    /// Blocks the thread until a wakeup arrives or `limit` has passed.
    pub(super) fn wait_blocking(&self, limit: Option<Duration>) {
        let mut woken = self.0.woken.lock();
        match limit {
            _ if *woken => {}
            Some(limit) => {
                self.0.thread.wait_for(&mut woken, limit);
            }
            None => self.0.thread.wait(&mut woken),
        }
        *woken = false;
    }

    /// Waits asynchronously until a wakeup arrives or `limit` has passed.
    pub(super) async fn wait_async(&self, limit: Option<Duration>) {
        let woken = async {
            while !*self.0.woken.lock() {
                self.0.task.notified().await;
            }
        };
        match limit {
            // Ignore whether the wait timed out: the worker checks for work in either case.
            Some(limit) => drop(tokio::time::timeout(limit, woken).await),
            None => woken.await,
        }
        *self.0.woken.lock() = false;
    }
}

impl fmt::Debug for Wakeup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Wakeup").finish_non_exhaustive()
    }
}

/// Creates both ends of a worker's inbox. The worker is woken for each message, and when the last sender is dropped.
pub fn inbox<T>(wakeup: Wakeup) -> (InboxSender<T>, Inbox<T>) {
    let queue = Arc::new(InboxQueue {
        items: Mutex::new(Some(VecDeque::new())),
        closed: AtomicBool::new(false),
        wakeup,
    });
    (
        InboxSender(Arc::new(InboxSenderGuard(Arc::clone(&queue)))),
        Inbox(queue),
    )
}

struct InboxQueue<T> {
    /// The queued messages; `None` once the receiving `Inbox` is dropped.
    items: Mutex<Option<VecDeque<T>>>,
    closed: AtomicBool,
    wakeup: Wakeup,
}

struct InboxSenderGuard<T>(Arc<InboxQueue<T>>);

impl<T> Drop for InboxSenderGuard<T> {
    fn drop(&mut self) {
        self.0.closed.store(true, Ordering::Release);
        self.0.wakeup.wake();
    }
}

/// The sending end of an inbox.
pub struct InboxSender<T>(Arc<InboxSenderGuard<T>>);

impl<T> InboxSender<T> {
    /// Queues a message and wakes the worker. If the worker is gone, the message is dropped together with its reply
    /// channel.
    ///
    /// The queue has no limit of its own. It stays bounded because each sender awaits its reply or has its own limit.
    pub fn send(&self, message: T) {
        self.send_lazy(message);
        self.0.0.wakeup.wake();
    }

    /// Queues a message without waking the worker.
    pub fn send_lazy(&self, message: T) {
        if let Some(items) = &mut *self.0.0.items.lock() {
            items.push_back(message);
        }
    }
}

impl<T> Clone for InboxSender<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> fmt::Debug for InboxSender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InboxSender").finish_non_exhaustive()
    }
}

/// The receiving end of an inbox.
pub struct Inbox<T>(Arc<InboxQueue<T>>);

impl<T> Inbox<T> {
    /// Takes all queued messages, in order.
    pub fn take(&self) -> VecDeque<T> {
        self.0.items.lock().as_mut().map_or_default(std::mem::take)
    }

    /// Removes and returns the oldest queued message.
    pub fn pop(&self) -> Option<T> {
        self.0.items.lock().as_mut()?.pop_front()
    }

    /// Whether no message waits.
    pub fn is_empty(&self) -> bool {
        self.0.items.lock().as_ref().is_none_or(VecDeque::is_empty)
    }

    /// Whether all senders are gone. Messages may still be queued.
    pub fn is_closed(&self) -> bool {
        self.0.closed.load(Ordering::Acquire)
    }
}

impl<T> Drop for Inbox<T> {
    fn drop(&mut self) {
        // Drop the remaining messages outside the lock, because dropping a message may run code that sends another.
        let left = self.0.items.lock().take();
        drop(left);
    }
}

impl<T> fmt::Debug for Inbox<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inbox").finish_non_exhaustive()
    }
}

/// A handle for waiting until a background worker has stopped.
#[derive(Debug)]
pub struct CoreHandle {
    name: &'static str,
    stopped: oneshot::Receiver<()>,
}

impl CoreHandle {
    /// Creates the handle, and the sender that the driver drops when the worker is gone.
    pub(super) fn new(name: &'static str) -> (Self, oneshot::Sender<()>) {
        let (sender, stopped) = oneshot::channel();
        (Self { name, stopped }, sender)
    }

    /// The worker's name.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Waits until the worker has stopped and been dropped.
    pub async fn stopped(self) {
        // Ignore the result: the driver never sends, and signals the worker's end by dropping the sender.
        drop(self.stopped.await);
    }
}
