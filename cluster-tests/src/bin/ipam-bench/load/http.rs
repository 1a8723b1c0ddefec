//! The load generator's minimal HTTP/1.1 client: one request at a time per connection, with no background task.
//!
//! The generator shares CPUs with the system under test, so its overhead lowers the results. This client is cheaper
//! than the hyper-based one in `cluster_tests::http`, which runs a task for each connection.

use std::io::Write;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::endpoint::{ByteStream, Endpoint};

/// The response deadline, which is longer than the server's own for a write.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
const HEADERS_MAX: usize = 32;

#[derive(Debug)]
pub(crate) struct HttpConnection {
    stream: Box<dyn ByteStream>,
    endpoint: Endpoint,
    request: Vec<u8>,
    answer: Vec<u8>,
}

/// A response, valid until the next request.
#[derive(Debug)]
pub(crate) struct HttpResponse<'a> {
    pub(crate) status: u16,
    pub(crate) body: &'a [u8],
}

impl HttpResponse<'_> {
    /// Fails with the response unless it has this status.
    pub(crate) fn expect_status(&self, status: u16) -> Result<()> {
        ensure!(
            self.status == status,
            "{} instead of {status}: {}",
            self.status,
            String::from_utf8_lossy(self.body)
        );
        Ok(())
    }
}

impl HttpConnection {
    pub(crate) async fn open(endpoint: &Endpoint) -> Result<Self> {
        Ok(Self {
            stream: endpoint.connect().await?,
            endpoint: endpoint.clone(),
            request: Vec::with_capacity(1_024),
            answer: Vec::with_capacity(16 * 1_024),
        })
    }

    /// Sends one request and reads the response.
    pub(crate) async fn send(
        &mut self,
        method: &str,
        path: &str,
        body: Option<&[u8]>,
    ) -> Result<HttpResponse<'_>> {
        self.request.clear();
        write!(
            self.request,
            "{method} {path} HTTP/1.1\r\nhost: {}\r\n",
            self.endpoint.address
        )?;
        if let Some(token) = &self.endpoint.token {
            write!(self.request, "authorization: Bearer {token}\r\n")?;
        }
        if let Some(body) = body {
            write!(
                self.request,
                "content-type: application/json\r\ncontent-length: {}\r\n",
                body.len()
            )?;
        }
        self.request.extend_from_slice(b"\r\n");
        self.request.extend_from_slice(body.unwrap_or_default());
        let exchanged = timeout(RESPONSE_TIMEOUT, self.write_request_read_response()).await;
        let (status, body) = exchanged
            .map_err(anyhow::Error::from)
            .and_then(|exchanged| exchanged)
            .with_context(|| format!("{method} {path} at {}", self.endpoint.address))?;
        Ok(HttpResponse {
            status,
            body: &self.answer[body],
        })
    }

    async fn write_request_read_response(&mut self) -> Result<(u16, Range<usize>)> {
        self.stream.write_all(&self.request).await?;
        self.stream.flush().await?;
        self.answer.clear();
        loop {
            let more = self.stream.read_buf(&mut self.answer).await?;
            ensure!(more > 0, "the connection was closed");
            if let Some((status, body)) = parse_response_head(&self.answer)? {
                while self.answer.len() < body.end {
                    let more = self.stream.read_buf(&mut self.answer).await?;
                    ensure!(more > 0, "the connection was closed within a body");
                }
                ensure!(self.answer.len() == body.end, "more than one answer");
                return Ok((status, body));
            }
        }
    }
}

/// The status and the byte range of the body, once the head is complete.
fn parse_response_head(bytes: &[u8]) -> Result<Option<(u16, Range<usize>)>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut response = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(start) = response.parse(bytes)? else {
        return Ok(None);
    };
    let status = response.code.context("a status")?;
    let length = response
        .headers
        .iter()
        .find(|header| header.name.eq_ignore_ascii_case("content-length"));
    let Some(length) = length else {
        bail!("an answer without Content-Length")
    };
    let length: usize = std::str::from_utf8(length.value)?.parse()?;
    Ok(Some((status, start..start + length)))
}
