//! A backup on its way from a node.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;

use crate::request::Request;
use crate::stream::Opening;
use crate::{Client, Error};

/// A node encodes the whole state once before it answers; 0.2.0 writes it to disk, slowly.
const HEAD_MAX: Duration = Duration::from_mins(10);
/// A node that sends nothing for so long is given up.
const SILENCE_MAX: Duration = Duration::from_secs(35);

/// The bytes of a backup, as they come. Its last four are the CRC-32C of all before them, little-endian.
#[derive(Debug)]
pub struct Backup {
    endpoint: String,
    response: reqwest::Response,
    size: u64,
    read: u64,
}

impl Client {
    /// Has a node back up the state of the whole cluster, and begins to read it.
    ///
    /// # Errors
    /// [`Error`]: no node serves it.
    pub async fn backup_show(&self) -> Result<Backup, Error> {
        let request = Request::get("/v1/cluster/backup".to_owned())
            .query("consistency", Some("linearizable"));
        let opening = Opening {
            request: &request,
            last_event_id: None,
            media_type: "application/octet-stream",
            attempt_timeout: HEAD_MAX,
        };
        let (endpoint, response) = self.open(opening, &mut self.shared.schedule()).await?;
        Ok(Backup {
            endpoint: self.shared.endpoint(endpoint).to_owned(),
            size: response.content_length().unwrap_or(0),
            response,
            read: 0,
        })
    }
}

impl Backup {
    /// How many bytes it has.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// The next of them; `None` after the last.
    ///
    /// # Errors
    /// It broke off: what was read so far is of no use.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let broken = |reason: String| Error::Unexpected {
            endpoint: self.endpoint.clone(),
            status: 200,
            reason,
        };
        match timeout(SILENCE_MAX, self.response.chunk()).await {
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
