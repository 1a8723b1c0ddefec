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

/// A synchronous state machine that a driver steps.
pub trait Core: Send + 'static {
    /// Does one bounded piece of work.
    ///
    /// A step ends wherever a crash would matter. A core writes and syncs in separate steps, so that the simulation can
    /// crash between them.
    fn step(&mut self) -> Next;
}

/// When a core wants its next step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Another step at once.
    Again,
    /// After a wakeup, or after the timeout if one is given.
    Wait(Option<Duration>),
    /// No further step.
    Stop,
}

/// Wakes a core. A wakeup during a step is remembered until the core next waits.
#[derive(Clone, Default)]
pub struct Wakeup(Arc<WakeupInner>);

#[derive(Default)]
struct WakeupInner {
    woken: Mutex<bool>,
    thread: Condvar,
    task: Notify,
}

impl Wakeup {
    /// Creates one with no wakeup pending.
    pub fn new() -> Self {
        Self::default()
    }

    /// Wakes the core, now or as soon as it waits.
    pub fn wake(&self) {
        let mut woken = self.0.woken.lock();
        if !*woken {
            *woken = true;
            self.0.thread.notify_one();
            self.0.task.notify_one();
        }
    }

    /// Blocks the thread until a wakeup, at most `limit`.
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

    /// Waits in a task until a wakeup, at most `limit`.
    pub(super) async fn wait_async(&self, limit: Option<Duration>) {
        let woken = async {
            while !*self.0.woken.lock() {
                self.0.task.notified().await;
            }
        };
        match limit {
            // After a timeout or a late wake-up, the core checks for work anyway.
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

/// Creates both ends of a core's inbox. The core is woken for each message, and when the last sender is dropped.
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
    /// `None` once the inbox is gone.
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
    /// Queues a message and wakes the core. If the core is gone, the message is dropped together with its reply
    /// channel.
    ///
    /// The queue is bounded by its users: each awaits its reply or has its own limit.
    pub fn send(&self, message: T) {
        self.send_lazy(message);
        self.0.0.wakeup.wake();
    }

    /// Queues a message without waking the core.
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

    /// The oldest message.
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
        // Outside the lock: dropping a message may run code that posts another.
        let left = self.0.items.lock().take();
        drop(left);
    }
}

impl<T> fmt::Debug for Inbox<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inbox").finish_non_exhaustive()
    }
}

/// A handle for waiting until a core has stopped.
#[derive(Debug)]
pub struct CoreHandle {
    name: &'static str,
    stopped: oneshot::Receiver<()>,
}

impl CoreHandle {
    /// The handle, and the sender that the driver drops when the core is gone.
    pub(super) fn new(name: &'static str) -> (Self, oneshot::Sender<()>) {
        let (sender, stopped) = oneshot::channel();
        (Self { name, stopped }, sender)
    }

    /// The core's name.
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Waits until the core has stopped and been dropped.
    pub async fn stopped(self) {
        // The driver only ever drops the sender; either way the core is gone.
        drop(self.stopped.await);
    }
}
