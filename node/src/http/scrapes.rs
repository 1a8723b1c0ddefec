//! Renders `/metrics` on a thread of its own, because that takes time in proportion to the number of pools.
//!
//! At most one rendering runs at a time. A scrape that arrives meanwhile gets the text of that rendering, so many
//! scrapes cost no more threads or memory than one.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::Shared;
use parking_lot::Mutex;
use tokio::task::spawn_blocking;

use super::budget::{BudgetAccount, ResponseMemoryBudget};

/// The renderings of `/metrics` that scrapes may share.
#[derive(Debug, Default)]
pub(super) struct Scrapes(Arc<Mutex<Renderings>>);

#[derive(Debug, Default)]
struct Renderings {
    /// The result of the rendering that is in progress.
    running: Option<Shared<oneshot::Receiver<Arc<Bytes>>>>,
    /// The most recently rendered text. The weak reference is valid only while a client is still reading that text.
    last: Weak<Bytes>,
}

/// The rendered text of `/metrics`, which several responses may share.
struct RenderedMetrics(Arc<Bytes>);

impl AsRef<[u8]> for RenderedMetrics {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Scrapes {
    /// The text for a scrape; `None` if `render` has panicked. A scrape never waits for memory: if the budget is full, it
    /// shares the text that another client is reading.
    pub(super) async fn text(
        &self,
        budget: &ResponseMemoryBudget,
        render: impl FnOnce() -> String + Send + 'static,
    ) -> Option<Bytes> {
        let mut charge = budget.empty_charge(BudgetAccount::Public);
        let running = {
            let mut renderings = self.0.lock();
            let last = renderings.last.upgrade();
            if let Some(last) = last.filter(|last| !charge.try_add(last.len())) {
                return Some(Bytes::from_owner(RenderedMetrics(last)));
            }
            // Join the running rendering, or start one. A rendering that has ended but is still in `running` has
            // panicked, so it is replaced.
            let running = renderings.running.take();
            let running = running.filter(|running| running.peek().is_none());
            let running = running.unwrap_or_else(|| {
                let ((done, result), shared) = (oneshot::channel(), Arc::clone(&self.0));
                spawn_blocking(move || {
                    let text = Arc::new(charge.attach_to_bytes(render().into()));
                    *shared.lock() = Renderings {
                        running: None,
                        last: Arc::downgrade(&text),
                    };
                    done.send(text).ok();
                });
                result.shared()
            });
            renderings.running.insert(running).clone()
        };
        Some(Bytes::from_owner(RenderedMetrics(running.await.ok()?)))
    }
}
