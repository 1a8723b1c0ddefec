//! The HTTP handler that streams a backup of the cluster's state.

use std::io;
use std::sync::Arc;

use allocator::State;
use api::headers::{IPAM_CLUSTER_ID, IPAM_LOG_INDEX};
use api::problem::Problem;
use api::requests::query::Reading;
use api::scalar::Hex128;
use axum::body::Body;
use hyper::StatusCode;
use hyper::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_LENGTH, HeaderValue};
use raft_store::backup::BackupStream;
use raft_store::format_error_chain;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::spawn_blocking;

use crate::http::answer::{self, HandlerResult, RevisionHeaders};
use crate::http::call::ApiRequest;
use crate::http::read::wait_until_fresh;
use crate::http::server::Server;

/// A running backup, with its memory reservation.
type RunningBackup = (BackupStream, OwnedSemaphorePermit);

/// A backup's memory in addition to its state: the chunk that it is encoding.
const BACKUP_ENCODER_BYTES: u64 = 4 << 20;

pub(super) async fn backup_show(server: &Server, call: ApiRequest) -> HandlerResult {
    let reading = Reading::parse(call.query())?;
    // Reserve memory for a whole copy of the state. The backup shares its memory pages with the live state, but a
    // client may read it so slowly that writes replace all of those pages.
    let state_bytes = server
        .replica()
        .applied()
        .read(State::memory_use)
        .total_bytes();
    let slots = call
        .meter
        .release_while_waiting(server.reserve_backup_memory(state_bytes + BACKUP_ENCODER_BYTES))
        .await;
    let slots = slots.ok_or_else(Problem::too_busy)?;
    let granted = wait_until_fresh(server, &call, reading).await?;
    let backup = BackupStream::of(server.replica().applied()).await;
    let backup = backup.map_err(|error| backup_failed_problem(&error))?;
    // Compute the backup's size for `Content-Length`, which clients compare with the bytes that they have received.
    let sized = spawn_blocking(move || backup.size().map(|size| ((backup, slots), size))).await;
    let sized = sized.map_err(|error| backup_failed_problem(&error))?;
    let (backup, size) = sized.map_err(|error| backup_failed_problem(&error))?;
    let (index, backups) = (
        backup.0.last_index(),
        Arc::clone(server.replica().backups()),
    );
    let chunks = futures::stream::unfold(backup, move |backup| {
        let backups = Arc::clone(&backups);
        async move {
            let (chunk, backup) = encode_next_backup_chunk(backup).await?;
            if chunk.is_ok() && backup.0.is_finished() {
                backups.record_full();
            }
            Some((chunk, backup))
        }
    });
    let kind = HeaderValue::from_static("application/octet-stream");
    let mut response = answer::raw_response(StatusCode::OK, kind, Body::from_stream(chunks));
    let headers = response.headers_mut();
    let stamp = RevisionHeaders {
        staleness_ms: granted.staleness_ms,
        ..server.revision_headers()
    };
    stamp.add_to_headers(headers);
    let name = HeaderValue::from_static("attachment; filename=\"ipamd.backup\"");
    headers.insert(CONTENT_DISPOSITION, name);
    if let Some(id) = server.replica().applied().read(State::cluster_id) {
        let id = HeaderValue::from_str(&Hex128(id).to_string()).expect("hex digits are valid");
        headers.insert(IPAM_CLUSTER_ID, id);
        headers.insert(IPAM_LOG_INDEX, HeaderValue::from(index));
    }
    headers.insert(CONTENT_LENGTH, HeaderValue::from(size));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

pub(super) fn backup_failed_problem(error: &dyn std::error::Error) -> Problem {
    let reason = format_error_chain(error);
    tracing::error!(%reason, "the backup failed");
    Problem::backup_failed()
}

/// Encodes the next chunk, off the threads that serve requests.
async fn encode_next_backup_chunk(
    mut backup: RunningBackup,
) -> Option<(io::Result<Vec<u8>>, RunningBackup)> {
    let encoding = spawn_blocking(move || Some((backup.0.next()?, backup)));
    encoding.await.ok()?
}
