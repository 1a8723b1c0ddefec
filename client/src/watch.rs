//! The client side of a watch: delivers events in order and without duplicates, reconnecting if a node fails.

use std::collections::VecDeque;
use std::time::Duration;

use api::views::{EVENT_STREAM, WatchEvent, WatchObject, WatchType};
use tokio::time::{Instant, timeout};

use crate::endpoints::EndpointSchedule;
use crate::request::Request;
use crate::stream::StreamRequest;
use crate::{Client, Error};

/// How long a watch waits for an event or bookmark before it abandons the stream and reconnects.
const IDLE_TIMEOUT: Duration = Duration::from_secs(35);
/// Maximum size of one watch event, in bytes.
const EVENT_BYTES_MAX: usize = 16 << 20;

/// An open watch. If its stream breaks, it resumes on another endpoint.
#[derive(Debug)]
pub struct Watch {
    client: Client,
    request: Request,
    /// The id of the last event delivered.
    last_event_id: Option<String>,
    stream: Option<WatchStream>,
    /// The reconnection schedule. It is kept until an event arrives, so that an endpoint that closes every stream immediately is
    /// retried with backoff.
    schedule: Option<EndpointSchedule>,
    events: VecDeque<(Option<String>, WatchEvent)>,
}

/// The stream from one endpoint.
#[derive(Debug)]
struct WatchStream {
    endpoint: usize,
    response: reqwest::Response,
    buffer: Vec<u8>,
}

impl Watch {
    pub(crate) fn new(client: Client, request: Request) -> Self {
        Self {
            client,
            request,
            last_event_id: None,
            stream: None,
            schedule: None,
            events: VecDeque::new(),
        }
    }

    /// Starts the watch after the event with this id, which [`Watch::last_event_id`] has returned.
    #[must_use]
    pub fn after_event(mut self, id: impl Into<String>) -> Self {
        self.last_event_id = Some(id.into());
        self
    }

    /// The id of the last event delivered. Resume from this id and not from the event's revision, because one revision
    /// can have several events.
    pub fn last_event_id(&self) -> Option<&str> {
        self.last_event_id.as_deref()
    }

    /// Waits for the next event or bookmark, for as long as some endpoint is available.
    ///
    /// # Errors
    /// [`Error::Refused`] if the watch cannot continue: the next events were compacted (410), or the tenant does not exist.
    /// [`Error::Unreachable`] or similar if no endpoint was available within the call deadline.
    pub async fn next(&mut self) -> Result<WatchEvent, Error> {
        loop {
            if let Some((id, event)) = self.events.pop_front() {
                if let (WatchType::Compacted, Some(WatchObject::Problem(problem))) =
                    (event.kind, &event.object)
                {
                    return Err(Error::Refused(problem.clone()));
                }
                self.last_event_id = id.or(self.last_event_id.take());
                return Ok(event);
            }
            let Some(stream) = &mut self.stream else {
                let schedule = self
                    .schedule
                    .get_or_insert_with(|| self.client.shared.endpoint_schedule());
                let opening = StreamRequest {
                    request: &self.request,
                    last_event_id: self.last_event_id.as_deref(),
                    media_type: EVENT_STREAM,
                    attempt_timeout: self.client.shared.attempt_timeout(),
                };
                let (endpoint, response) = self.client.open_stream(opening, schedule).await?;
                self.stream = Some(WatchStream {
                    endpoint,
                    response,
                    buffer: Vec::new(),
                });
                continue;
            };
            if let Ok(Ok(Some(bytes))) = timeout(IDLE_TIMEOUT, stream.response.chunk()).await {
                let endpoint = stream.endpoint;
                stream.buffer.extend_from_slice(&bytes);
                let events = take_complete_events(&mut stream.buffer);
                let events =
                    events.map_err(|reason| self.unexpected_response_error(endpoint, reason))?;
                if !events.is_empty() {
                    self.schedule = None;
                }
                self.events.extend(events);
                continue;
            }
            // The stream ended, broke or timed out: resume after the last event.
            if let Some(schedule) = &mut self.schedule {
                schedule.record_failure(stream.endpoint, None, Instant::now());
            }
            self.stream = None;
        }
    }

    fn unexpected_response_error(&self, endpoint: usize, reason: String) -> Error {
        Error::Unexpected {
            endpoint: self.client.shared.endpoint(endpoint).to_owned(),
            status: 200,
            reason,
        }
    }
}

/// Removes the complete events from the front of the buffer, and returns them with their ids.
fn take_complete_events(buffer: &mut Vec<u8>) -> Result<Vec<(Option<String>, WatchEvent)>, String> {
    let mut events = Vec::new();
    let mut taken = 0;
    while let Some(length) = find_sse_event_end(&buffer[taken..]) {
        let text = std::str::from_utf8(&buffer[taken..taken + length])
            .map_err(|error| error.to_string())?;
        taken += length;
        events.extend(parse_sse_event(text)?);
    }
    buffer.drain(..taken);
    if buffer.len() > EVENT_BYTES_MAX {
        return Err(format!("an event of more than {EVENT_BYTES_MAX} bytes"));
    }
    Ok(events)
}

fn find_sse_event_end(bytes: &[u8]) -> Option<usize> {
    let end = bytes.windows(2).position(|pair| pair == b"\n\n")?;
    Some(end + 2)
}

/// Parses the lines of one event; `None` for a comment.
fn parse_sse_event(text: &str) -> Result<Option<(Option<String>, WatchEvent)>, String> {
    let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
    let Some(data) = field("data: ") else {
        return Ok(None);
    };
    let event = serde_json::from_str(data).map_err(|error| error.to_string())?;
    Ok(Some((field("id: ").map(str::to_owned), event)))
}
