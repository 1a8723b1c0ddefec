//! A minimal HTTP/1.1 test client with one connection to one node. It does not retry or follow redirects.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{HeaderMap, Method, Request};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// The default response deadline, which is longer than the server's own for a write.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection that is opened on first use, and reopened after an error.
#[derive(Debug)]
pub struct Connection {
    address: SocketAddr,
    deadline: Duration,
    token: Option<String>,
    established: Option<OpenConnection>,
}

#[derive(Debug)]
struct OpenConnection {
    sender: SendRequest<Full<Bytes>>,
    driver: JoinHandle<()>,
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// A response.
#[derive(Debug, Clone)]
pub struct Reply {
    /// The status code.
    pub status: u16,
    /// The headers.
    pub headers: HeaderMap,
    /// The body, as sent.
    pub body: Bytes,
}

impl Reply {
    /// The body as JSON, or `null` if it is not JSON.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or(Value::Null)
    }

    /// The `code` of a problem, else the empty string.
    pub fn code(&self) -> String {
        self.json()["code"].as_str().unwrap_or_default().to_owned()
    }

    /// A header as a number.
    pub fn header_number(&self, name: &str) -> Option<u64> {
        self.headers.get(name)?.to_str().ok()?.parse().ok()
    }

    /// The JSON body if the response has this status, and otherwise an error that shows the response.
    pub fn expect(self, status: u16) -> Result<Value> {
        ensure!(
            self.status == status,
            "{} instead of {status}: {}",
            self.status,
            String::from_utf8_lossy(&self.body)
        );
        Ok(self.json())
    }
}

impl Connection {
    /// Creates a connection to `address`, without opening it.
    pub fn new(address: SocketAddr) -> Self {
        Self {
            address,
            deadline: RESPONSE_TIMEOUT,
            token: None,
            established: None,
        }
    }

    /// Sets the response deadline.
    #[must_use]
    pub fn with_deadline(self, deadline: Duration) -> Self {
        Self { deadline, ..self }
    }

    /// Sends a token with each request.
    #[must_use]
    pub fn with_token(self, token: &str) -> Self {
        Self {
            token: Some(token.to_owned()),
            ..self
        }
    }

    /// The node's address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Connects if necessary. If this fails, no request was sent.
    ///
    /// # Errors
    /// No connection within the deadline.
    pub async fn open(&mut self) -> Result<()> {
        let opened = timeout(self.deadline, self.ensure_connected()).await;
        opened
            .map_err(anyhow::Error::from)
            .and_then(|opened| opened)
            .with_context(|| self.address.to_string())
    }

    /// Sends one request and reads the response.
    ///
    /// # Errors
    /// The connection fails or the deadline expires. The outcome is unknown, and the connection is closed.
    pub async fn send(&mut self, method: Method, path: &str, body: Option<Bytes>) -> Result<Reply> {
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, self.address.to_string());
        if body.is_some() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        let request = request.body(Full::new(body.unwrap_or_default()))?;
        self.request(request).await
    }

    /// As [`Connection::send`], with a request made by the caller.
    pub async fn request(&mut self, request: Request<Full<Bytes>>) -> Result<Reply> {
        let sent = timeout(self.deadline, self.exchange(request)).await;
        let reply = sent.map_err(anyhow::Error::from).and_then(|reply| reply);
        if reply.is_err() {
            self.established = None;
        }
        reply.with_context(|| self.address.to_string())
    }

    /// A GET.
    pub async fn get(&mut self, path: &str) -> Result<Reply> {
        self.send(Method::GET, path, None).await
    }

    /// A GET with one extra header.
    pub async fn get_with_header(
        &mut self,
        path: &str,
        header: &str,
        value: &str,
    ) -> Result<Reply> {
        let request = Request::get(path)
            .header(HOST, self.address.to_string())
            .header(header, value)
            .body(Full::default())?;
        self.request(request).await
    }

    /// A POST of a JSON document.
    pub async fn post(&mut self, path: &str, body: &Value) -> Result<Reply> {
        self.send(Method::POST, path, Some(Bytes::from(body.to_string())))
            .await
    }

    /// A DELETE.
    pub async fn delete(&mut self, path: &str) -> Result<Reply> {
        self.send(Method::DELETE, path, None).await
    }

    /// Sends a request with a JSON body, or without one if that is `null`.
    pub async fn call(&mut self, method: &str, path: &str, body: &Value) -> Result<Reply> {
        let body = (!body.is_null()).then(|| Bytes::from(body.to_string()));
        self.send(method.parse()?, path, body).await
    }

    async fn ensure_connected(&mut self) -> Result<()> {
        let is_open = |open: &OpenConnection| !open.sender.is_closed();
        if self.established.as_ref().is_some_and(is_open) {
            return Ok(());
        }
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        // A connection error also fails the pending request.
        let driver = tokio::spawn(async move { drop(connection.await) });
        self.established = Some(OpenConnection { sender, driver });
        Ok(())
    }

    async fn exchange(&mut self, mut request: Request<Full<Bytes>>) -> Result<Reply> {
        if let Some(token) = &self.token {
            let token = format!("Bearer {token}").parse()?;
            request.headers_mut().insert(AUTHORIZATION, token);
        }
        self.ensure_connected().await?;
        let open = self.established.as_mut().context("an open connection")?;
        open.sender.ready().await?;
        let (head, body) = open.sender.send_request(request).await?.into_parts();
        let body = body.collect().await?.to_bytes();
        Ok(Reply {
            status: head.status.as_u16(),
            headers: head.headers,
            body,
        })
    }
}
