//! The HTTP handler that serves committed log entries to a continuous backup.
//!
//! The backup follower polls, so a node keeps no state for it and never delays a purge of the log.

use allocator::State;
use api::problem::{Code, Problem};
use api::requests::query::{BackupLog, Consistency, LogCursor};
use backup_dir::Frame;
use hyper::StatusCode;
use hyper::header::{CACHE_CONTROL, HeaderValue};
use raft_store::types::LogId;
use tokio::task::spawn_blocking;

use super::backup::backup_failed_problem;
use crate::http::answer::{self, HandlerResult, RevisionHeaders};
use crate::http::call::ApiRequest;
use crate::http::read::wait_until_fresh;
use crate::http::server::Server;

/// The maximum total size of the log entries in one response. A larger entry is sent alone.
const ENTRIES_BYTES_MAX: u64 = 1 << 20;
/// The memory that is reserved for a response: enough for the largest log entry, both as it is read and as it is sent.
const RESERVATION_BYTES: usize = 4 << 20;

pub(super) async fn backup_log_show(server: &Server, call: ApiRequest) -> HandlerResult {
    let BackupLog { reading, cursor } = BackupLog::parse(call.query())?;
    let (applied, backups) = (server.replica().applied(), server.replica().backups());
    let is_linearizable = reading.consistency == Consistency::Linearizable;
    // Read the time before the ReadIndex, so that the ReadIndex covers every write that was acknowledged before that
    // time. Use the majority's time, which also dates the entries, because this node and the backup follower may share
    // one wrong clock.
    let mark_ms = server.replica().majority_wall_time_ms();
    let mark_ms = mark_ms.filter(|_| is_linearizable);
    let granted = wait_until_fresh(server, &call, reading).await?;
    let position = applied.read(State::cluster_id).zip(applied.last());
    let (cluster_id, last) = position.ok_or_else(Problem::no_leader)?;
    let mut frame = match cursor {
        // The backup follower dates its first full backup with `mark_ms`, so make it retry until the nodes have
        // compared their clocks.
        None if is_linearizable && mark_ms.is_none() => return Err(Problem::no_leader().into()),
        None => Frame {
            cluster_id,
            after: last.index,
            last: last.index,
            ..Frame::default()
        },
        Some(cursor) if cursor.cluster_id.0 != cluster_id => {
            return Err(
                Problem::new(Code::Compacted, "This node belongs to another cluster.").into(),
            );
        }
        Some(cursor) if cursor.after > last.index && is_linearizable => {
            return Err(rolled_back_problem().into());
        }
        Some(cursor) => {
            call.meter.reserve(RESERVATION_BYTES).await?;
            let frame = read_frame(server, cursor, last).await?;
            backups.record_mark(cursor.complete_until.map_or(0, |time| time.0));
            frame
        }
    };
    frame.mark_ms = mark_ms.filter(|_| frame.last == last.index);
    let kind = HeaderValue::from_static("application/octet-stream");
    let mut response =
        answer::raw_response(StatusCode::OK, kind, axum::body::Body::from(frame.encode()));
    let stamp = RevisionHeaders {
        staleness_ms: granted.staleness_ms,
        ..server.revision_headers()
    };
    let headers = response.headers_mut();
    stamp.add_to_headers(headers);
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

async fn read_frame(server: &Server, cursor: LogCursor, applied: LogId) -> Result<Frame, Problem> {
    let (after, known) = (cursor.after, cursor.checksum);
    let mut frame = Frame {
        cluster_id: cursor.cluster_id.0,
        after,
        last: after,
        last_checksum: known,
        ..Frame::default()
    };
    // Return no entries if this node lags behind the node from which the backup follower read before.
    if after > applied.index {
        return Ok(frame);
    }
    let store = server.replica().store().ok_or_else(Problem::stopping)?;
    let read = spawn_blocking(move || store.read_applied_log(after, applied, ENTRIES_BYTES_MAX));
    let read = read.await.map_err(|error| backup_failed_problem(&error))?;
    let batch = read.map_err(|error| backup_failed_problem(&error))?;
    let batch = batch.ok_or_else(|| {
        let detail = format!("This node no longer has the log after entry {after}.");
        Problem::new(Code::Compacted, detail)
    })?;
    let previous = batch.previous_checksum.unwrap_or(known);
    if known != 0 && known != previous {
        return Err(rolled_back_problem());
    }
    (frame.last, frame.last_checksum) = batch.last.unwrap_or((after, previous));
    frame.entries = batch.bytes;
    Ok(frame)
}

fn rolled_back_problem() -> Problem {
    let detail =
        "The backup has entries that the cluster lacks, as after a rollback of all its disks.";
    Problem::new(Code::Compacted, detail)
}
