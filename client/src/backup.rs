//! A streaming download of a cluster backup, read chunk by chunk and checked for truncation, and the log that follows it.

use std::pin::Pin;
use std::time::Duration;

use api::headers::{IPAM_CLUSTER_ID, IPAM_LOG_INDEX};
use api::requests::query::LogCursor;
use api::scalar::Hex128;
use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout};

use crate::endpoints::EndpointSchedule;
use crate::request::Request;
use crate::stream::StreamRequest;
use crate::{Client, Consistency, Error};

/// Timeout for the response headers of a backup. It is long because a node encodes the whole state before it responds.
const HEADERS_TIMEOUT: Duration = Duration::from_mins(10);
/// How long the download of a backup waits for the next chunk.
const IDLE_TIMEOUT: Duration = Duration::from_secs(35);
/// Timeout for the response headers of log entries.
const LOG_HEADERS_TIMEOUT: Duration = Duration::from_secs(3);
/// Idle timeout for the body of log entries. It is short, since the backup falls behind while it waits for a hung node.
const LOG_IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// While no node has responded with log entries, the next node is asked after this time. The earlier requests stay open, so
/// that a distant node can still respond.
const LOG_HEDGE_DELAY: Duration = Duration::from_millis(400);
/// Maximum number of additional (hedged) requests that one call for log entries sends while no node has responded.
const LOG_HEDGES_MAX: usize = 9;

/// The index of the endpoint that has responded, and its response.
type OpenedStream = Result<(usize, reqwest::Response), Error>;

/// A backup being downloaded. Its last four bytes are the little-endian CRC-32C of all preceding bytes.
#[derive(Debug)]
pub struct Backup {
    endpoint: String,
    response: reqwest::Response,
    size: u64,
    read: u64,
    idle_timeout: Duration,
}

impl Client {
    /// Starts downloading a backup of the cluster's state.
    ///
    /// # Errors
    /// [`Error`] if no node serves it.
    pub async fn backup_show(&self) -> Result<Backup, Error> {
        let request = Request::get("/v1/cluster/backup".to_owned())
            .query("consistency", Some("linearizable"));
        let first = self.shared.preferred_endpoint();
        let opened = self.open_download(&request, first, HEADERS_TIMEOUT).await?;
        Ok(self.download(opened, IDLE_TIMEOUT))
    }

    /// Downloads the committed log entries after a cursor, as one frame of a continuous backup.
    ///
    /// # Errors
    /// `compacted` if the node's log does not continue at the cursor, or another [`Error`] if no node serves it.
    pub async fn backup_log_show(&self, cursor: Option<LogCursor>) -> Result<Vec<u8>, Error> {
        let is_linearizable = self.consistency == Consistency::Linearizable;
        let request = Request::get("/v1/cluster/backup/log".to_owned())
            .query("consistency", is_linearizable.then_some("linearizable"))
            .query("clusterId", cursor.map(|it| it.cluster_id))
            .query("after", cursor.map(|it| it.after))
            .query("checksum", cursor.map(|it| it.checksum))
            .query("completeUntil", cursor.and_then(|it| it.complete_until));
        let first = self.shared.preferred_endpoint();
        let opened = self.open_hedged(&request, first, LOG_HEDGES_MAX).await?;
        let mut download = self.download(opened, LOG_IDLE_TIMEOUT);
        let mut frame = Vec::new();
        while let Some(bytes) = download.next().await? {
            frame.extend_from_slice(&bytes);
        }
        Ok(frame)
    }

    /// Sends the request to the endpoint `first`. While no endpoint has responded, also sends it to the following
    /// endpoints, at most `hedges` more times. Returns the first result.
    fn open_hedged<'a>(
        &'a self,
        request: &'a Request,
        first: usize,
        hedges: usize,
    ) -> Pin<Box<dyn Future<Output = OpenedStream> + Send + 'a>> {
        let next = async move {
            sleep(LOG_HEDGE_DELAY).await;
            self.open_hedged(request, first + 1, hedges - 1).await
        };
        Box::pin(async move {
            tokio::select! {
                opened = self.open_download(request, first, LOG_HEADERS_TIMEOUT) => opened,
                opened = next, if hedges > 0 => opened,
            }
        })
    }

    async fn open_download(
        &self,
        request: &Request,
        first: usize,
        attempt_timeout: Duration,
    ) -> OpenedStream {
        let opening = StreamRequest {
            request,
            last_event_id: None,
            media_type: "application/octet-stream",
            attempt_timeout,
        };
        let count = self.shared.endpoint_count();
        let mut schedule = EndpointSchedule::new(count, first, Instant::now());
        self.open_stream(opening, &mut schedule).await
    }

    fn download(&self, opened: (usize, reqwest::Response), idle_timeout: Duration) -> Backup {
        let (endpoint, response) = opened;
        Backup {
            endpoint: self.shared.endpoint(endpoint).to_owned(),
            size: response.content_length().unwrap_or(0),
            response,
            read: 0,
            idle_timeout,
        }
    }
}

impl Backup {
    /// The total size in bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// The ID of the backup's cluster, and the index of the last log entry in the backup. `None` if the response lacks
    /// their headers.
    pub fn position(&self) -> Option<(Hex128, u64)> {
        let header = |name| self.response.headers().get(name)?.to_str().ok();
        Some((
            header(IPAM_CLUSTER_ID)?.parse().ok()?,
            header(IPAM_LOG_INDEX)?.parse().ok()?,
        ))
    }

    /// The next chunk; `None` after the last.
    ///
    /// # Errors
    /// The download was interrupted; discard the chunks read so far.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let broken = |reason: String| Error::Unexpected {
            endpoint: self.endpoint.clone(),
            status: 200,
            reason,
        };
        match timeout(self.idle_timeout, self.response.chunk()).await {
            Ok(Ok(Some(bytes))) => {
                self.read += bytes.len() as u64;
                Ok(Some(bytes))
            }
            Ok(Ok(None)) if self.read == self.size => Ok(None),
            Ok(Ok(None)) => Err(broken(format!(
                "the backup ended after {} of {} bytes",
                self.read, self.size
            ))),
            Ok(Err(error)) => Err(broken(format!(
                "the backup download was interrupted: {error}"
            ))),
            Err(_) => Err(broken(
                "the backup download was interrupted: timed out waiting for data".to_owned(),
            )),
        }
    }
}
