//! A copy of the objects of one kind, which a watch keeps up to date.
//!
//! 1. The copy may lag. Confirm with a consistent read before you free anything because of it.
//! 2. After an error the objects are listed again, with a backoff. kube-rs would resume the watch silently, so nothing would
//!    show that the copy is current again.

use std::collections::BTreeMap;
use std::mem;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures::TryStreamExt;
use kube::runtime::utils::Backoff;
use kube::runtime::watcher::{self, DefaultBackoff, Event, watcher};
use kube::{Api, Resource};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::client::{KubernetesClient, describe_api_error};
use super::objects::{LIST_PAGE_SIZE, Summary};
use crate::log::log_to_stderr;

/// How long a watch must have run to count as working. If it fails after that, the retry backoff starts again from its
/// shortest delay.
const STABLE_WATCH_MIN: Duration = Duration::from_mins(1);

/// Objects by their [`Summary::key`].
pub(crate) type Objects<T> = Arc<BTreeMap<String, T>>;

/// An in-memory copy of the objects of one kind, which a background watch keeps up to date. Dropping this value ends
/// the watch.
pub(crate) struct Watched<T> {
    kubernetes: KubernetesClient,
    field_selector: String,
    cache: watch::Receiver<Cache<T>>,
    task: JoinHandle<()>,
}

struct Cache<T> {
    /// The watched objects as last seen. `None` until the first list has completed.
    objects: Option<Objects<T>>,
    /// Whether the watch has run without failure since the last list, so that `objects` is being kept up to date.
    is_live: bool,
}

impl<T: Summary> Watched<T> {
    /// Starts to watch the objects. The watch is renewed every `renewal_seconds`, without listing the objects again.
    /// That is also how long a dead connection can go unnoticed.
    pub(crate) fn start(kubernetes: &KubernetesClient, renewal_seconds: u32) -> Result<Self> {
        Self::start_selected(kubernetes, T::FIELD_SELECTOR.to_owned(), renewal_seconds)
    }

    /// Like [`Self::start`], for only the object with this name.
    pub(crate) fn start_for_name(
        kubernetes: &KubernetesClient,
        name: &str,
        renewal_seconds: u32,
    ) -> Result<Self> {
        Self::start_selected(kubernetes, format!("metadata.name={name}"), renewal_seconds)
    }

    fn start_selected(
        kubernetes: &KubernetesClient,
        field_selector: String,
        renewal_seconds: u32,
    ) -> Result<Self> {
        let client = kubernetes.for_watches(Duration::from_secs(renewal_seconds.into()))?;
        let config = watcher::Config::default()
            .fields(&field_selector)
            .page_size(LIST_PAGE_SIZE)
            .timeout(renewal_seconds);
        let (sender, cache) = watch::channel(Cache {
            objects: None,
            is_live: false,
        });
        Ok(Self {
            kubernetes: kubernetes.clone(),
            field_selector,
            cache,
            task: tokio::spawn(watch_forever(Api::all(client), config, sender)),
        })
    }

    /// The objects as last seen, even if the watch has failed since.
    pub(crate) fn last_seen(&self) -> Option<Objects<T>> {
        self.cache.borrow().objects.clone()
    }

    /// Returns the watch's copy of the objects, or lists them from the API server if the watch is not running.
    pub(crate) async fn current(&self) -> Result<Objects<T>> {
        let is_live = self.cache.borrow().is_live;
        match self.last_seen().filter(|_| is_live) {
            Some(objects) => Ok(objects),
            None => self.listed().await,
        }
    }

    /// Lists the objects from the API server with a consistent read, bypassing the watch's copy.
    pub(crate) async fn listed(&self) -> Result<Objects<T>> {
        Ok(by_key(
            self.kubernetes.summaries(&self.field_selector).await?,
        ))
    }

    /// Waits until the copy has changed since the previous call.
    pub(crate) async fn changed(&mut self) {
        let changed = self.cache.changed().await;
        changed.expect("the watch runs until this is dropped");
    }
}

impl<T> Drop for Watched<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn watch_forever<T: Summary>(
    api: Api<T::Object>,
    config: watcher::Config,
    cache: watch::Sender<Cache<T>>,
) {
    let (mut backoff, mut logged) = (DefaultBackoff::default(), String::new());
    loop {
        let started = Instant::now();
        let failure = list_and_watch(api.clone(), config.clone(), &cache).await;
        cache.send_if_modified(|cache| mem::take(&mut cache.is_live));
        if started.elapsed() >= STABLE_WATCH_MIN {
            backoff.reset();
            logged.clear();
        }
        let problem = failure.err().map(describe_api_error);
        if let Some(problem) = problem.map(|it| it.to_string()).filter(|it| *it != logged) {
            let kind = T::Object::plural(&());
            log_to_stderr(&format!("warning: cannot watch {kind}: {problem}"));
            logged = problem;
        }
        sleep(backoff.next().unwrap_or(STABLE_WATCH_MIN)).await;
    }
}

async fn list_and_watch<T: Summary>(
    api: Api<T::Object>,
    config: watcher::Config,
    cache: &watch::Sender<Cache<T>>,
) -> Result<(), watcher::Error> {
    let (mut events, mut listed) = (pin!(watcher(api, config)), Vec::new());
    while let Some(event) = events.try_next().await? {
        match event {
            Event::Init => listed.clear(),
            Event::InitApply(object) => listed.push(T::of(object)),
            Event::InitDone => drop(cache.send_replace(Cache {
                objects: Some(by_key(mem::take(&mut listed))),
                is_live: true,
            })),
            Event::Apply(object) => {
                let new = T::of(object);
                update(cache, new.key(), Some(&new));
            }
            Event::Delete(object) => update(cache, T::of(object).key(), None),
        }
    }
    Ok(())
}

/// Stores an object's summary in the cache, or removes the object if `new` is `None`. Wakes the cache's readers only if
/// the summary has changed, which most events, such as a Node's heartbeats, do not cause.
fn update<T: Summary>(cache: &watch::Sender<Cache<T>>, key: &str, new: Option<&T>) {
    cache.send_if_modified(|cache| {
        let objects = cache.objects.get_or_insert_default();
        if objects.get(key) == new {
            return false;
        }
        match new {
            Some(new) => Arc::make_mut(objects).insert(key.to_owned(), new.clone()),
            None => Arc::make_mut(objects).remove(key),
        };
        true
    });
}

fn by_key<T: Summary>(summaries: Vec<T>) -> Objects<T> {
    let pairs = summaries.into_iter().map(|one| (one.key().to_owned(), one));
    Arc::new(pairs.collect())
}
