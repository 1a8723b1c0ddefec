//! A minimal gRPC client for unary calls over HTTP/2: a five-byte prefix before each message, and a status in the
//! trailers.
//!
//! A full client with load balancing and retries would distort the benchmark.

use anyhow::{Context, Result, bail, ensure};
use bytes::{BufMut, Bytes, BytesMut};
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::task::JoinHandle;

use crate::load::Endpoint;

/// The size of a message's prefix: a compression flag and a length.
const GRPC_PREFIX_BYTES: usize = 5;

#[derive(Debug)]
pub(super) struct GrpcClient {
    endpoint: Endpoint,
    sender: SendRequest<Full<Bytes>>,
    driver: JoinHandle<()>,
}

impl Drop for GrpcClient {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

impl GrpcClient {
    pub(super) async fn open(endpoint: &Endpoint) -> Result<Self> {
        let stream = endpoint.connect().await?;
        let (sender, connection) = handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        // A connection error also fails the pending request.
        let driver = tokio::spawn(async move { drop(connection.await) });
        Ok(Self {
            endpoint: endpoint.clone(),
            sender,
            driver,
        })
    }

    pub(super) async fn call<A: Message + Default>(
        &mut self,
        path: &str,
        message: &impl Message,
    ) -> Result<A> {
        let length = message.encoded_len();
        let mut body = BytesMut::with_capacity(GRPC_PREFIX_BYTES + length);
        body.put_u8(0);
        body.put_u32(u32::try_from(length)?);
        message.encode(&mut body)?;
        let scheme = if self.endpoint.tls.is_some() {
            "https"
        } else {
            "http"
        };
        let mut request = Request::post(format!("{scheme}://{}{path}", self.endpoint.address));
        if let Some(token) = &self.endpoint.token {
            request = request.header("token", token);
        }
        let request = request
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(Full::new(body.freeze()))?;
        self.sender.ready().await?;
        let (head, body) = self.sender.send_request(request).await?.into_parts();
        ensure!(head.status == 200, "{} for {path}", head.status);
        let body = body.collect().await?;
        let trailers = body.trailers().unwrap_or(&head.headers);
        let status = trailers.get("grpc-status").context("a status of gRPC")?;
        if status != "0" {
            bail!("{path}: {trailers:?}");
        }
        let body = body.to_bytes();
        Ok(A::decode(
            body.get(GRPC_PREFIX_BYTES..).context("a message")?,
        )?)
    }
}
