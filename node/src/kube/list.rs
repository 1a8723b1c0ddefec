//! Handles the Kubernetes verbs get and list.
//!
//! 1. A list is read in short steps, and sent while it is read. So its memory is bounded, even without `limit`.
//! 2. All pages of a list have the `resourceVersion` of the first, so a watch from there misses nothing. Objects that
//!    were created later are left to that watch.

use std::io;

use allocator::State;
use allocator::state::ListKey;
use api::kube::Status;
use api::kube::format::Format;
use api::kube::options::Selection;
use api::problem::Viewer;
use api::requests::query::{Consistency, Reading};
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::{StreamExt, stream};
use hyper::StatusCode;
use ipam_types::listing::{Listing, PageError};
use ipam_types::name::Name;
use ipam_types::view::EventId;
use raft_store::AppliedState;
use serde_json::Value;

use super::request::{self, KubeRequest};
use super::resource::{KubeObjectRecord, ResourceKind};
use crate::http::Server;
use crate::http::access::WatchAuth;
use crate::http::budget::{OBJECT_RESERVATION_BYTES, PAGE_RESERVATION_BYTES};
use crate::http::read::read_state_min_revision;

/// The state's revision and latest generation when a list began.
#[derive(Debug, Clone, Copy)]
pub(super) struct ListStartPoint {
    pub(super) revision: u64,
    generation: u64,
}

/// A cursor that reads the selected objects of a list, one step at a time.
#[derive(Debug)]
pub(super) struct ObjectListCursor {
    resource: ResourceKind,
    tenant: Name,
    selection: Selection,
    generation_max: u64,
    /// The listing that the steps continue. Without one, each step reads the current order, and the caller must learn of
    /// renames from a watch.
    listing: Option<Listing>,
    /// Whether the listing could not be continued. The cursor is then done, although objects are missing.
    is_expired: bool,
    after: Option<ListKey>,
    is_done: bool,
}

/// The state of a list's response body, which is streamed while the list is read.
struct ListResponseStream {
    server: Server,
    cursor: ObjectListCursor,
    format: Format,
    /// How many more objects the page may have.
    items_left: usize,
    has_items: bool,
    is_complete: bool,
}

pub(super) async fn handle_get(request: &KubeRequest<'_>) -> Result<Response, Status> {
    wait_until_fresh(request, requested_consistency(request)?).await?;
    let name = &request.target.name;
    let (_, object) = find_object(request, name)
        .await
        .ok_or_else(|| request.error_subject(name).not_found())?;
    Ok(request.respond(StatusCode::OK, object))
}

pub(super) async fn handle_list(request: &KubeRequest<'_>) -> Result<Response, Status> {
    let (server, query, kind) = (
        request.server,
        &request.query,
        request.target.resource.kind(),
    );
    let selection = request.selection()?;
    let continued = query
        .text("continue")
        .map(parse_continue_token)
        .transpose()?;
    let now = wait_until_fresh(
        request,
        if continued.is_some() {
            Consistency::Linearizable
        } else {
            requested_consistency(request)?
        },
    )
    .await?;
    let (origin, order_revision, after) = continued
        .map_or((now, None, None), |(origin, order, after)| {
            (origin, order, Some(after))
        });
    let listing = Listing {
        revision: origin.revision,
        generation: origin.generation,
        latest_revision: order_revision.unwrap_or(origin.revision),
        order_revision: order_revision.unwrap_or(now.revision),
        next_ended: 0,
    };
    let is_exact = query.text("resourceVersionMatch") == Some("Exact");
    let is_other = is_exact && query.resource_version()? != Some(EventId::end_of(origin.revision));
    if is_other {
        return Err(list_expired());
    }
    let limit = query
        .number("limit")?
        .and_then(|limit| usize::try_from(limit).ok());
    let mut listing = ListResponseStream {
        server: server.clone(),
        cursor: ObjectListCursor {
            after,
            listing: Some(listing),
            ..ObjectListCursor::new(request, selection, None)
        },
        format: request.format,
        items_left: limit.unwrap_or(usize::MAX),
        has_items: false,
        is_complete: false,
    };
    let first = listing.encode_next_chunk(request.format.list_begin(kind).into_bytes());
    if listing.cursor.is_expired {
        return Err(list_expired());
    }
    if listing.is_complete {
        return Ok(request::raw_json_response(StatusCode::OK, first));
    }
    let auth = WatchAuth::new(&request.call.authorization, server.access().wall_ms());
    let rest = stream::unfold((listing, auth), |(mut listing, mut auth)| async move {
        let mut chunk = Bytes::new();
        while chunk.is_empty() {
            if listing.is_complete {
                return None;
            }
            listing.server.event_feed().throttle_history_read().await;
            chunk = listing.encode_next_chunk(Vec::new());
        }
        // An error breaks the connection, so that the client does not mistake the list for complete.
        let chunk = if listing.cursor.is_expired {
            Err(io::Error::other("the list has expired"))
        } else if auth.is_valid(listing.server.replica().applied()) {
            Ok(chunk)
        } else {
            Err(io::Error::other("the credential is no longer valid"))
        };
        Some((chunk, (listing, auth)))
    });
    Ok(request::raw_json_response(
        StatusCode::OK,
        Body::from_stream(stream::iter([Ok(first)]).chain(rest)),
    ))
}

fn list_expired() -> Status {
    Status::new(
        410,
        "That version of the list is not available. List again, without continue and resourceVersion.",
    )
}

/// Returns the consistency that a request asks for. As in Kubernetes, only the `resourceVersion` 0 accepts a stale
/// state; all other reads are linearizable.
pub(super) fn requested_consistency(request: &KubeRequest<'_>) -> Result<Consistency, Status> {
    Ok(match request.query.resource_version()? {
        Some(position) if position.revision == 0 => Consistency::Local,
        Some(_) | None => Consistency::Linearizable,
    })
}

/// Waits until the local state is fresh enough, and the response has memory.
pub(super) async fn wait_until_fresh(
    request: &KubeRequest<'_>,
    consistency: Consistency,
) -> Result<ListStartPoint, Status> {
    let reading = Reading {
        consistency,
        ..Reading::default()
    };
    let is_collection =
        request.target.name.is_empty() && request.query.flag("watch")? != Some(true);
    let bytes = if is_collection {
        PAGE_RESERVATION_BYTES
    } else {
        OBJECT_RESERVATION_BYTES
    };
    let (generation, stamp) = read_state_min_revision(
        request.server,
        request.call,
        reading,
        None,
        bytes,
        Viewer::Tenant(&request.tenant),
        |state| {
            // Require the tenant only for direct access. Through a kube-apiserver, a project without a tenant simply
            // has no objects, because an error would block the deletion of its namespaces.
            if !request.is_aggregated {
                state.tenant(&request.tenant)?;
            }
            Ok(state.generation())
        },
    )
    .await?;
    Ok(ListStartPoint {
        revision: stamp.revision,
        generation,
    })
}

/// Finds the object `name` of the request's kind and namespace in the local state.
pub(super) async fn find_object(
    request: &KubeRequest<'_>,
    name: &str,
) -> Option<(KubeObjectRecord, Value)> {
    let mut cursor = ObjectListCursor::new(
        request,
        Selection::one(request.target.namespace.as_deref(), name),
        None,
    );
    loop {
        let found = cursor
            .next_objects(request.server.replica().applied(), usize::MAX)
            .pop();
        if found.is_some() || cursor.is_done {
            return found;
        }
        tokio::task::yield_now().await;
    }
}

impl ObjectListCursor {
    /// Creates a cursor at the start of a list. With an `origin`, claims that were created after that point are left
    /// out.
    pub(super) fn new(
        request: &KubeRequest<'_>,
        selection: Selection,
        origin: Option<ListStartPoint>,
    ) -> Self {
        Self {
            resource: request.target.resource,
            tenant: request.tenant.clone(),
            selection,
            generation_max: origin.map_or(u64::MAX, |origin| origin.generation),
            listing: None,
            is_expired: false,
            after: None,
            is_done: false,
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_done
    }

    /// Reads the next objects, at most `limit`. The result may be empty although the list has more.
    pub(super) fn next_objects(
        &mut self,
        applied: &AppliedState,
        limit: usize,
    ) -> Vec<(KubeObjectRecord, Value)> {
        let page = applied.read(|state| {
            let lists = state.resume_listing(self.listing)?;
            let (tenant, after) = (&self.tenant, self.after.as_ref());
            let page = (self.resource).list_records_page(
                &lists,
                tenant,
                &self.selection,
                None,
                after,
                limit,
            );
            self.listing = self.listing.and(Some(lists.finish()?));
            page.map_err(PageError::Rejected)
        });
        self.is_expired = matches!(page, Err(PageError::Expired | PageError::NotReached));
        // A rejection means that the tenant does not exist, and so has no objects.
        let (records, next) = page.map_or((Vec::new(), None), |page| (page.items, page.next));
        self.is_done = next.is_none();
        self.after = next;
        let records = records
            .into_iter()
            .filter(|record| !record.is_created_after_generation(self.generation_max));
        let objects = records.map(|record| {
            let object = record.to_kube_object();
            (record, object)
        });
        objects
            .filter(|(_, object)| self.selection.matches(object))
            .collect()
    }
}

impl ListResponseStream {
    /// Appends the objects of one step, and the end of the list once it is reached.
    fn encode_next_chunk(&mut self, mut bytes: Vec<u8>) -> Bytes {
        let (kind, now_ms) = (self.cursor.resource.kind(), self.server.access().wall_ms());
        for (_, object) in self
            .cursor
            .next_objects(self.server.replica().applied(), self.items_left)
        {
            if std::mem::replace(&mut self.has_items, true) {
                bytes.push(b',');
            }
            serde_json::to_writer(&mut bytes, &self.format.item(kind, object, now_ms))
                .expect("a value is JSON");
            // Saturate, because a pool's aliases come in the same step as the pool, and may exceed the limit.
            self.items_left = self.items_left.saturating_sub(1);
        }
        if let Some(listing) = self.cursor.listing
            && (self.cursor.is_done || self.items_left == 0)
        {
            let Listing {
                revision,
                generation,
                order_revision,
                ..
            } = listing;
            let has_order = (self.server.replica().applied()).read(State::has_listings_in_tokens);
            let next = self.cursor.after.as_ref().map(|ListKey { name, rank }| {
                let order = has_order
                    .then_some(order_revision)
                    .map_or_default(|it| format!("-{it}"));
                let rank = rank.map_or_default(|rank| format!("/{rank}"));
                format!("{revision}.{generation}{order}.{name}{rank}")
            });
            bytes.extend(Format::list_end(revision, next.as_deref()).bytes());
            self.is_complete = true;
        }
        bytes.into()
    }
}

/// Parses a continue token, `REVISION.GENERATION[-ORDER].NAME[/RANK]`, into the list's start point, its order revision
/// and the key after which it continues.
fn parse_continue_token(token: &str) -> Result<(ListStartPoint, Option<u64>, ListKey), Status> {
    let parsed = || {
        let mut parts = token.splitn(3, '.');
        let revision = parts.next()?.parse().ok()?;
        let mut counters = parts.next()?.splitn(2, '-');
        let generation = counters.next()?.parse().ok()?;
        let order = counters.next().map(str::parse).transpose().ok()?;
        let mut key = parts.next()?.splitn(2, '/');
        let name = Name::new(key.next()?).ok()?;
        let rank = key.next().map(str::parse).transpose().ok()?;
        Some((
            ListStartPoint {
                revision,
                generation,
            },
            order,
            ListKey { name, rank },
        ))
    };
    parsed().ok_or_else(|| {
        Status::bad_request(
            "the parameter continue is not valid; send metadata.continue of the previous page",
        )
    })
}
