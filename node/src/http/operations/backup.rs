//! The HTTP handler that streams a backup of the cluster's state.

use std::io;

use api::problem::Problem;
use api::requests::query::Reading;
use axum::body::Body;
use hyper::StatusCode;
use hyper::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_LENGTH, HeaderValue};
use raft_store::backup::BackupStream;
use tokio::task::spawn_blocking;

use crate::error_chain::with_causes;
use crate::http::answer::{self, Answered, Stamp};
use crate::http::call::Call;
use crate::http::read::ready;
use crate::http::server::Server;

pub(super) async fn backup_show(server: &Server, call: Call) -> Answered {
    let reading = Reading::parse(call.query())?;
    let granted = ready(server, &call, reading).await?;
    let backup = BackupStream::of(server.replica().applied()).await;
    let backup = backup.map_err(|error| failed(&error))?;
    // Clients compare the length with what they have received.
    let sized = spawn_blocking(move || backup.size().map(|size| (backup, size))).await;
    let sized = sized.map_err(|error| failed(&error))?;
    let (backup, size) = sized.map_err(|error| failed(&error))?;
    let chunks = futures::stream::unfold(backup, next_chunk);
    let kind = HeaderValue::from_static("application/octet-stream");
    let mut response = answer::plain(StatusCode::OK, kind, Body::from_stream(chunks));
    let headers = response.headers_mut();
    let stamp = Stamp {
        staleness_ms: granted.staleness_ms,
        ..server.stamp()
    };
    stamp.write(headers);
    let name = HeaderValue::from_static("attachment; filename=\"ipamd.backup\"");
    headers.insert(CONTENT_DISPOSITION, name);
    headers.insert(CONTENT_LENGTH, HeaderValue::from(size));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

fn failed(error: &dyn std::error::Error) -> Problem {
    let reason = with_causes(error);
    tracing::error!(%reason, "the backup failed");
    Problem::backup_failed()
}

/// The next bytes, encoded away from the threads that serve others.
async fn next_chunk(mut backup: BackupStream) -> Option<(io::Result<Vec<u8>>, BackupStream)> {
    let encoding = spawn_blocking(move || Some((backup.next()?, backup)));
    encoding.await.ok()?
}
