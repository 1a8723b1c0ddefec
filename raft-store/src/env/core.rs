//! Background workers ("cores"): synchronous state machines that a driver runs one step at a time.
//!
//! The same core runs on its own thread in production and as a task in the simulation. Other code sends requests to its
//! [`Inbox`], which wakes the core through its [`Bell`].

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
    /// When the bell rings, or after the timeout if one is given.
    Wait(Option<Duration>),
    /// No further step.
    Stop,
}

/// Wakes a core. A ring during a step is remembered until the core next waits.
#[derive(Clone, Default)]
pub struct Bell(Arc<BellInner>);

#[derive(Default)]
struct BellInner {
    rung: Mutex<bool>,
    thread: Condvar,
    task: Notify,
}

impl Bell {
    /// A new bell.
    pub fn new() -> Self {
        Self::default()
    }

    /// Wakes the core, now or as soon as it waits.
    pub fn ring(&self) {
        let mut rung = self.0.rung.lock();
        if !*rung {
            *rung = true;
            self.0.thread.notify_one();
            self.0.task.notify_one();
        }
    }

    /// Blocks the thread until the bell has been rung, at most `limit`.
    pub(super) fn wait_thread(&self, limit: Option<Duration>) {
        let mut rung = self.0.rung.lock();
        match limit {
            _ if *rung => {}
            Some(limit) => {
                self.0.thread.wait_for(&mut rung, limit);
            }
            None => self.0.thread.wait(&mut rung),
        }
        *rung = false;
    }

    /// Waits in a task until the bell has been rung, at most `limit`.
    pub(super) async fn wait_task(&self, limit: Option<Duration>) {
        let rung = async {
            while !*self.0.rung.lock() {
                self.0.task.notified().await;
            }
        };
        match limit {
            // After a timeout or a late wake-up, the core checks for work anyway.
            Some(limit) => drop(tokio::time::timeout(limit, rung).await),
            None => rung.await,
        }
        *self.0.rung.lock() = false;
    }
}

impl fmt::Debug for Bell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bell").finish_non_exhaustive()
    }
}

/// Creates both ends of a core's inbox. The bell rings for each message, and when the last sender is dropped.
pub fn inbox<T>(bell: Bell) -> (Post<T>, Inbox<T>) {
    let queue = Arc::new(Queue {
        items: Mutex::new(Some(VecDeque::new())),
        closed: AtomicBool::new(false),
        bell,
    });
    (Post(Arc::new(Poster(Arc::clone(&queue)))), Inbox(queue))
}

struct Queue<T> {
    /// `None` once the inbox is gone.
    items: Mutex<Option<VecDeque<T>>>,
    closed: AtomicBool,
    bell: Bell,
}

struct Poster<T>(Arc<Queue<T>>);

impl<T> Drop for Poster<T> {
    fn drop(&mut self) {
        self.0.closed.store(true, Ordering::Release);
        self.0.bell.ring();
    }
}

/// The sending end of an inbox.
pub struct Post<T>(Arc<Poster<T>>);

impl<T> Post<T> {
    /// Queues a message and rings the bell. If the core is gone, the message is dropped together with its reply
    /// channel.
    ///
    /// The queue is bounded by its users: each awaits its reply or has its own limit.
    pub fn send(&self, message: T) {
        self.leave(message);
        self.0.0.bell.ring();
    }

    /// Queues a message without waking the core.
    pub fn leave(&self, message: T) {
        if let Some(items) = &mut *self.0.0.items.lock() {
            items.push_back(message);
        }
    }
}

impl<T> Clone for Post<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> fmt::Debug for Post<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Post").finish_non_exhaustive()
    }
}

/// The receiving end of an inbox.
pub struct Inbox<T>(Arc<Queue<T>>);

impl<T> Inbox<T> {
    /// Takes all queued messages, in order.
    pub fn take(&self) -> VecDeque<T> {
        self.0
            .items
            .lock()
            .as_mut()
            .map(std::mem::take)
            .unwrap_or_default()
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
