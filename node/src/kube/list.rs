//! The verbs get and list.
//!
//! 1. A list is read in short steps, and sent while it is read. So its memory is bounded, even without `limit`.
//! 2. All pages of a list have the `resourceVersion` of the first, so a watch from there misses nothing. Claims that were created
//!    later are left to that watch.

use std::io;

use allocator::name::Name;
use allocator::view::EventId;
use api::kube::Status;
use api::kube::format::Format;
use api::kube::options::Selection;
use api::problem::{Problem, Viewer};
use api::requests::query::{Consistency, Reading};
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::{StreamExt, stream};
use hyper::StatusCode;
use raft_store::AppliedState;
use serde_json::Value;

use super::request::{self, Request};
use super::resource::{Record, Resource};
use crate::http::Server;
use crate::http::access::WatchAuth;
use crate::http::read::read;

/// A list is sent in chunks of about this size.
const CHUNK_BYTES: usize = 128 << 10;

/// The point at which a list began.
#[derive(Debug, Clone, Copy)]
pub(super) struct Origin {
    pub(super) revision: u64,
    generation: u64,
}

/// A walk through the selected objects.
#[derive(Debug)]
pub(super) struct Cursor {
    resource: Resource,
    tenant: Name,
    selection: Selection,
    generation_max: u64,
    after: Option<Name>,
    is_done: bool,
}

/// The body of a list.
struct Listing {
    server: Server,
    cursor: Cursor,
    format: Format,
    origin: Origin,
    /// How many more objects the page may have.
    left: usize,
    has_items: bool,
    is_complete: bool,
}

pub(super) async fn get(request: &Request<'_>) -> Result<Response, Status> {
    fresh(request, consistency(request)?).await?;
    let name = &request.target.name;
    let (_, object) = find(request, name)
        .await
        .ok_or_else(|| request.subject(name).not_found())?;
    Ok(request.respond(StatusCode::OK, object))
}

pub(super) async fn list(request: &Request<'_>) -> Result<Response, Status> {
    let (server, query, kind) = (
        request.server,
        &request.query,
        request.target.resource.kind(),
    );
    let selection = query.selection(kind, request.target.namespace.as_deref())?;
    let continued = query.text("continue").map(parse_token).transpose()?;
    let now = fresh(
        request,
        if continued.is_some() {
            Consistency::Linearizable
        } else {
            consistency(request)?
        },
    )
    .await?;
    let (origin, after) = continued.map_or((now, None), |(origin, after)| (origin, Some(after)));
    let is_exact = query.text("resourceVersionMatch") == Some("Exact");
    let is_other = is_exact && query.resource_version()? != Some(EventId::end_of(origin.revision));
    let is_lost = || {
        server
            .replica()
            .applied()
            .read(|state| state.restore_that_lost(origin.revision).is_some())
    };
    if is_other || origin.revision > now.revision || is_lost() {
        return Err(Status::new(
            410,
            "That version of the list is not available. List again, without continue and resourceVersion.",
        ));
    }
    let limit = query
        .number("limit")?
        .and_then(|limit| usize::try_from(limit).ok());
    let mut listing = Listing {
        server: server.clone(),
        cursor: Cursor {
            after,
            ..Cursor::new(request, selection, Some(origin))
        },
        format: request.format,
        origin,
        left: limit.unwrap_or(usize::MAX),
        has_items: false,
        is_complete: false,
    };
    let first = listing
        .chunk(request.format.list_begin(kind).into_bytes())
        .await;
    if listing.is_complete {
        return Ok(request::json(StatusCode::OK, first));
    }
    // The rest outlives the request's slot, so it counts as a watch.
    let seat = server
        .feed()
        .seat(EventId::end_of(now.revision))
        .ok_or_else(Problem::too_many_watches)?;
    let auth = WatchAuth::of(&request.call.admitted, server.access().wall_ms());
    let rest = stream::unfold(
        (listing, seat, auth),
        |(mut listing, seat, mut auth)| async move {
            if listing.is_complete {
                return None;
            }
            let chunk = listing.chunk(Vec::new()).await;
            // An error breaks the connection, so that the client does not take the list for complete.
            let is_allowed = auth.holds(listing.server.replica().applied());
            let chunk = is_allowed
                .then_some(chunk)
                .ok_or_else(|| io::Error::other("the credential is no longer valid"));
            Some((chunk, (listing, seat, auth)))
        },
    );
    Ok(request::json(
        StatusCode::OK,
        Body::from_stream(stream::iter([Ok(first)]).chain(rest)),
    ))
}

/// As in Kubernetes, only the `resourceVersion` 0 accepts any state.
pub(super) fn consistency(request: &Request<'_>) -> Result<Consistency, Status> {
    Ok(match request.query.resource_version()? {
        Some(position) if position.revision == 0 => Consistency::Local,
        Some(_) | None => Consistency::Linearizable,
    })
}

/// Waits until the local state is fresh enough.
pub(super) async fn fresh(
    request: &Request<'_>,
    consistency: Consistency,
) -> Result<Origin, Status> {
    let reading = Reading {
        consistency,
        ..Reading::default()
    };
    let (generation, stamp) = read(
        request.server,
        request.call,
        reading,
        Viewer::Tenant(&request.tenant),
        |state| {
            // A project without a tenant has no objects. An error would block the deletion of its namespaces.
            if !request.is_aggregated {
                state.tenant(&request.tenant)?;
            }
            Ok(state.generation())
        },
    )
    .await?;
    Ok(Origin {
        revision: stamp.revision,
        generation,
    })
}

/// The object of that name in the request's namespace, in the local state.
pub(super) async fn find(request: &Request<'_>, name: &str) -> Option<(Record, Value)> {
    let mut cursor = Cursor::new(
        request,
        Selection::one(request.target.namespace.as_deref(), name),
        None,
    );
    loop {
        let found = cursor
            .step(request.server.replica().applied(), usize::MAX)
            .pop();
        if found.is_some() || cursor.is_done {
            return found;
        }
        tokio::task::yield_now().await;
    }
}

impl Cursor {
    /// With an `origin`, claims that were created after it are left out.
    pub(super) fn new(request: &Request<'_>, selection: Selection, origin: Option<Origin>) -> Self {
        Self {
            resource: request.target.resource,
            tenant: request.tenant.clone(),
            selection,
            generation_max: origin.map_or(u64::MAX, |origin| origin.generation),
            after: None,
            is_done: false,
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.is_done
    }

    /// The next objects, at most `limit`. There may be none although the walk is not done.
    pub(super) fn step(&mut self, applied: &AppliedState, limit: usize) -> Vec<(Record, Value)> {
        let page = applied.read(|state| {
            self.resource.scan(
                state,
                &self.tenant,
                &self.selection,
                self.after.as_ref(),
                limit,
            )
        });
        // A tenant that does not exist has no objects.
        let (records, next) = page.map_or((Vec::new(), None), |page| (page.items, page.next));
        self.is_done = next.is_none();
        self.after = next;
        let records = records
            .into_iter()
            .filter(|record| !record.is_newer_than(self.generation_max));
        let objects = records.map(|record| {
            let object = record.object();
            (record, object)
        });
        objects
            .filter(|(_, object)| self.selection.matches(object))
            .collect()
    }
}

impl Listing {
    /// Appends the next objects, and the end of the list once it is reached.
    async fn chunk(&mut self, mut bytes: Vec<u8>) -> Bytes {
        let (kind, now_ms) = (self.cursor.resource.kind(), self.server.access().wall_ms());
        while bytes.len() < CHUNK_BYTES {
            for (_, object) in self.cursor.step(self.server.replica().applied(), self.left) {
                if std::mem::replace(&mut self.has_items, true) {
                    bytes.push(b',');
                }
                serde_json::to_writer(&mut bytes, &self.format.item(kind, object, now_ms))
                    .expect("a value is JSON");
                self.left -= 1;
            }
            if self.cursor.is_done || self.left == 0 {
                let Origin {
                    revision,
                    generation,
                } = self.origin;
                let next = self
                    .cursor
                    .after
                    .as_ref()
                    .map(|after| format!("{revision}.{generation}.{after}"));
                bytes.extend(Format::list_end(revision, next.as_deref()).bytes());
                self.is_complete = true;
                break;
            }
            tokio::task::yield_now().await;
        }
        bytes.into()
    }
}

/// A continue token is `REVISION.GENERATION.KEY`.
fn parse_token(token: &str) -> Result<(Origin, Name), Status> {
    let parsed = || {
        let mut parts = token.splitn(3, '.');
        let origin = Origin {
            revision: parts.next()?.parse().ok()?,
            generation: parts.next()?.parse().ok()?,
        };
        Some((origin, Name::new(parts.next()?).ok()?))
    };
    parsed().ok_or_else(|| {
        Status::bad_request(
            "the parameter continue is not valid; send metadata.continue of the previous page",
        )
    })
}
