//! A test client for the watch API, which reads server-sent events one at a time.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use http_body_util::{BodyExt, Empty};
use hyper::Request;
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpSocket;
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// Longest wait for the next event.
const NEXT_EVENT_TIMEOUT: Duration = Duration::from_secs(20);
/// The size of the socket's receive buffer.
const RECEIVE_BUFFER_BYTES: u32 = 32 << 10;
const SSE_EVENT_SEPARATOR: &[u8] = b"\n\n";

/// A stream of events, which is closed on drop.
#[derive(Debug)]
pub struct WatchEventStream {
    body: Incoming,
    /// Received bytes that are not parsed yet.
    buffer: Vec<u8>,
    driver: JoinHandle<()>,
}

impl Drop for WatchEventStream {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

impl WatchEventStream {
    /// Opens a watch after the event `last`, or from now on.
    ///
    /// # Errors
    /// The connection fails, or the status is not 200.
    pub async fn open(address: SocketAddr, path: &str, last: Option<&str>) -> Result<Self> {
        Self::open_with_header(address, path, last.map(|id| ("last-event-id", id))).await
    }

    /// Opens a watch on a cluster with access control.
    ///
    /// # Errors
    /// As [`WatchEventStream::open`].
    pub async fn open_with_token(address: SocketAddr, path: &str, token: &str) -> Result<Self> {
        Self::open_with_header(
            address,
            path,
            Some(("authorization", &format!("Bearer {token}"))),
        )
        .await
    }

    async fn open_with_header(
        address: SocketAddr,
        path: &str,
        header: Option<(&str, &str)>,
    ) -> Result<Self> {
        let socket = match address {
            SocketAddr::V4(_) => TcpSocket::new_v4(),
            SocketAddr::V6(_) => TcpSocket::new_v6(),
        }?;
        // A small buffer keeps the server from sending thousands of events that are never read.
        socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
        let stream = socket.connect(address).await?;
        let (mut sender, connection) = handshake(TokioIo::new(stream)).await?;
        // A connection error also ends the stream.
        let driver = tokio::spawn(async move { drop(connection.await) });
        let mut request = Request::get(path).header("host", address.to_string());
        if let Some((name, value)) = header {
            request = request.header(name, value);
        }
        let request = request.body(Empty::<Bytes>::new())?;
        let response = timeout(NEXT_EVENT_TIMEOUT, sender.send_request(request)).await??;
        ensure!(response.status() == 200, "{}", response.status());
        Ok(Self {
            body: response.into_body(),
            buffer: Vec::new(),
            driver,
        })
    }

    /// The id and data of the next event, skipping bookmarks.
    ///
    /// # Errors
    /// The stream ended, or was silent for 20 s.
    pub async fn next(&mut self) -> Result<(String, Value)> {
        loop {
            let (id, data) = self.next_or_bookmark().await?;
            if data["type"] != "bookmark" {
                return Ok((id, data));
            }
        }
    }

    /// The id and data of the next event, including bookmarks. It is cancellation-safe.
    ///
    /// # Errors
    /// As [`WatchEventStream::next`].
    pub async fn next_or_bookmark(&mut self) -> Result<(String, Value)> {
        loop {
            while let Some(end) = self
                .buffer
                .windows(SSE_EVENT_SEPARATOR.len())
                .position(|pair| pair == SSE_EVENT_SEPARATOR)
            {
                let text: Vec<u8> = self
                    .buffer
                    .drain(..end + SSE_EVENT_SEPARATOR.len())
                    .collect();
                let text = String::from_utf8(text)?;
                let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
                let Some((id, data)) = field("id: ").zip(field("data: ")) else {
                    continue;
                };
                return Ok((id.to_owned(), serde_json::from_str(data)?));
            }
            let data = self.next_body_frame().await?;
            self.buffer.extend(data);
        }
    }

    async fn next_body_frame(&mut self) -> Result<Bytes> {
        let frame = timeout(NEXT_EVENT_TIMEOUT, self.body.frame()).await;
        match frame.context("the next event")? {
            Some(Ok(frame)) => Ok(frame.into_data().unwrap_or_default()),
            Some(Err(_)) | None => bail!("the stream has ended"),
        }
    }
}
