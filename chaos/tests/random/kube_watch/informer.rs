//! A model of client-go's informer (`Reflector` and `processDeltas` in `tools/cache`).
//!
//! It knows an object by namespace and name, treats `ADDED` and `MODIFIED` alike, resumes after the `resourceVersion` of the last
//! event, and lists again only after 410.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use api::kube::options::{position, resource_version};
use api::kube::{Kind, VERSION};
use cluster_tests::http::Connection;
use ipam_types::view::EventId;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::server::{TestServer, WAIT_TIMEOUT};

pub(super) const OBJECTS: &str = "application/json";
pub(super) const METADATA: &str =
    "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

/// What an informer lists and watches.
#[derive(Debug, Clone)]
pub(super) struct Collection {
    pub(super) path: String,
    pub(super) accept: &'static str,
}

#[derive(Clone)]
pub(super) struct Cache {
    pub(super) objects: BTreeMap<String, Arc<Value>>,
    position: EventId,
}

pub(super) struct Informer {
    pub(super) collection: Collection,
    pub(super) cache: Cache,
    /// The events so far, without bookmarks.
    pub(super) events: Vec<Value>,
    pub(super) relist_count: usize,
    first_cache: Cache,
    stream: Option<Lines<BufReader<TcpStream>>>,
}

impl Collection {
    /// An empty namespace stands for all.
    pub(super) fn new(
        tenant: &str,
        kind: &Kind,
        namespace: &str,
        query: &str,
        accept: &'static str,
    ) -> Self {
        let scope = match namespace {
            "" => String::new(),
            namespace => format!("/namespaces/{namespace}"),
        };
        let path = format!(
            "/kube/{tenant}/apis/{}/{VERSION}{scope}/{}?{query}",
            kind.group, kind.plural
        );
        Self { path, accept }
    }

    /// Reads all pages, and checks that no name appears twice.
    pub(super) async fn list(&self, server: &TestServer) -> Result<Cache> {
        let mut connection = Connection::new(server.address);
        let (mut objects, mut token) = (BTreeMap::new(), String::new());
        loop {
            let path = format!("{}&continue={token}", self.path);
            let page = connection
                .get_with_header(&path, "accept", self.accept)
                .await?
                .expect(200)?;
            for object in page["items"].as_array().context("items")? {
                let other = objects.insert(object_key(object), comparable(object));
                ensure!(other.is_none(), "{path} repeats the name of {object}");
            }
            let Some(next) = page["metadata"]["continue"].as_str() else {
                return Ok(Cache {
                    objects,
                    position: position_of(&page)?,
                });
            };
            next.clone_into(&mut token);
        }
    }

    async fn watch(
        &self,
        server: &TestServer,
        after: EventId,
    ) -> Result<Lines<BufReader<TcpStream>>> {
        let (Self { path, accept }, version) = (self, resource_version(after));
        // A body in HTTP/1.0 has no chunks.
        let request = format!(
            "GET {path}&watch=true&allowWatchBookmarks=true&resourceVersion={version} HTTP/1.0\r\nhost: localhost\r\naccept: {accept}\r\n\r\n"
        );
        let mut stream = TcpStream::connect(server.address).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut lines = BufReader::new(stream).lines();
        let status = lines.next_line().await?.context("a status")?;
        ensure!(status.contains(" 200 "), "{status}");
        while !lines.next_line().await?.context("a header")?.is_empty() {}
        Ok(lines)
    }
}

impl Cache {
    fn apply(&mut self, event: &Value) -> Result<()> {
        let object = &event["object"];
        match event["type"].as_str() {
            Some("ADDED" | "MODIFIED") => {
                self.objects.insert(object_key(object), comparable(object))
            }
            Some("DELETED") => self.objects.remove(&object_key(object)),
            Some("BOOKMARK") => None,
            _ => bail!("unexpected {event}"),
        };
        let position = position_of(object)?;
        ensure!(position >= self.position, "{event} goes back in time");
        self.position = position;
        Ok(())
    }
}

impl Informer {
    /// Lists, and opens a watch.
    pub(super) async fn start(server: &TestServer, collection: Collection) -> Result<Self> {
        let mut informer = Self::with_cache(collection.list(server).await?, collection);
        informer.check(server).await?;
        Ok(informer)
    }

    /// An informer that lost its connection after so many of this one's events.
    pub(super) fn cut_off_after(&self, event_count: usize) -> Result<Self> {
        let mut cache = self.first_cache.clone();
        for event in &self.events[..event_count] {
            cache.apply(event)?;
        }
        Ok(Self::with_cache(cache, self.collection.clone()))
    }

    fn with_cache(cache: Cache, collection: Collection) -> Self {
        Self {
            collection,
            first_cache: cache.clone(),
            cache,
            events: Vec::new(),
            relist_count: 0,
            stream: None,
        }
    }

    /// Catches up, and compares the cache with a fresh list.
    pub(super) async fn check(&mut self, server: &TestServer) -> Result<()> {
        let from = resource_version(self.cache.position);
        let listed = loop {
            let listed = self.collection.list(server).await?;
            timeout(WAIT_TIMEOUT, self.follow(server, listed.position)).await??;
            // A lease may have expired meanwhile.
            if server.revision() == listed.position.revision {
                break listed.objects;
            }
        };
        for key in listed.keys().chain(self.cache.objects.keys()) {
            let [cached, listed] = [&self.cache.objects, &listed]
                .map(|objects| objects.get(key).map_or(&Value::Null, Arc::as_ref));
            ensure!(
                cached == listed,
                "{:?} from {from}\ncached: {cached}\nlisted: {listed}",
                self.collection
            );
        }
        Ok(())
    }

    async fn follow(&mut self, server: &TestServer, until: EventId) -> Result<()> {
        loop {
            let stream = match &mut self.stream {
                Some(stream) => stream,
                closed => closed.insert(self.collection.watch(server, self.cache.position).await?),
            };
            let event: Value =
                serde_json::from_str(&stream.next_line().await?.context("an event")?)?;
            if event["object"]["code"] == 410 {
                *self = Self {
                    relist_count: self.relist_count + 1,
                    ..Self::with_cache(self.collection.list(server).await?, self.collection.clone())
                };
                continue;
            }
            self.cache.apply(&event)?;
            if event["type"] != "BOOKMARK" {
                self.events.push(event);
            } else if self.cache.position >= until {
                return Ok(());
            }
        }
    }
}

pub(super) fn object_key(object: &Value) -> String {
    let text = |field| object["metadata"][field].as_str().unwrap_or_default();
    ["namespace", "name"].map(text).join("/")
}

fn position_of(object: &Value) -> Result<EventId> {
    let version = object["metadata"]["resourceVersion"].as_str();
    version.and_then(position).context("a resourceVersion")
}

/// An event's `resourceVersion` is a position in the history, and `expiresAt` is estimated from the clocks at each read.
fn comparable(object: &Value) -> Arc<Value> {
    let mut object = object.clone();
    for field in ["/metadata/resourceVersion", "/status/expiresAt"] {
        object.pointer_mut(field).map(Value::take);
    }
    Arc::new(object)
}
