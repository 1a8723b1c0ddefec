//! The plugin process: the handshake on stdout, then gRPC on a Unix socket.
//!
//! Terraform's client certificate has a P-521 key, which `ring` cannot verify. The provider therefore does not check
//! that certificate. Instead, only the user who started the provider can reach the socket, because its directory has
//! mode 0700.

mod calls;
mod encode;
mod messages;

use std::env;
use std::fs::Permissions;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::parent_id;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{UnixListener, UnixStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;
use tokio_rustls::TlsAcceptor;

use crate::provider::Provider;

/// Terraform sets `TF_PLUGIN_MAGIC_COOKIE` to this constant when it starts a plugin.
const MAGIC_COOKIE: &str = "d602bf8f470bc67ca7faa0386276bbdd4330efaf76d1a219cb4d6991ca9872b2";
/// The longest path of the directory below which the socket is created. A Unix socket's whole path is limited to about
/// 100 bytes.
const SOCKET_DIRECTORY_BYTES_MAX: usize = 70;

#[derive(Default)]
struct PluginServer {
    provider: Provider,
    shutdown: Notify,
}

/// Serves Terraform until it asks the plugin to stop, or exits.
pub(crate) async fn serve_plugin() -> anyhow::Result<()> {
    ensure!(
        env::var("TF_PLUGIN_MAGIC_COOKIE").is_ok_and(|cookie| cookie == MAGIC_COOKIE),
        "this is version {} of a plugin that OpenTofu or Terraform starts; docs/guides/terraform.md shows how to install it",
        env!("CARGO_PKG_VERSION")
    );
    // Ignore SIGINT. Ctrl-C reaches the whole process group, and Terraform then waits for the calls in progress, so
    // that it can record their results.
    let _interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let parent = parent_id();

    let base = env::var_os("PLUGIN_UNIX_SOCKET_DIR").map_or_else(env::temp_dir, PathBuf::from);
    let is_usable = base.is_absolute() && base.as_os_str().len() <= SOCKET_DIRECTORY_BYTES_MAX;
    let directory = tempfile::Builder::new()
        .prefix("ipamd-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(if is_usable { base } else { "/tmp".into() })
        .context("cannot create a directory for the socket")?;
    let socket = directory.path().join("plugin");
    let listener = UnixListener::bind(&socket).context("cannot listen on the socket")?;
    // Use TLS only if Terraform has sent a certificate. It sends none if TF_DISABLE_PLUGIN_TLS is set.
    let wants_tls = env::var_os("PLUGIN_CLIENT_CERT").is_some();
    let (acceptor, certificate) = wants_tls
        .then(self_signed_tls_acceptor)
        .transpose()?
        .unzip();
    writeln!(
        io::stdout(),
        "1|6|unix|{}|grpc|{}",
        socket.display(),
        certificate.unwrap_or_default()
    )?;

    let server = Arc::new(PluginServer::default());
    let mut parent_check = tokio::time::interval(Duration::from_secs(1));
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                tokio::spawn(accept_tls_and_serve(Arc::clone(&server), acceptor.clone(), accepted?.0));
            }
            () = server.shutdown.notified() => return Ok(()),
            _ = terminate.recv() => return Ok(()),
            _ = parent_check.tick() => {
                if parent_id() != parent {
                    return Ok(());
                }
            }
        }
    }
}

/// Returns a TLS acceptor with a new self-signed certificate, and that certificate in Base64 for the plugin handshake.
#[expect(
    deprecated,
    reason = "a local socket needs no post-quantum key exchange"
)]
fn self_signed_tls_acceptor() -> anyhow::Result<(TlsAcceptor, String)> {
    let generated = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let certificate = generated.cert.der();
    let key = PrivatePkcs8KeyDer::from(generated.signing_key.serialize_der());
    let mut config =
        ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![certificate.clone()], key.into())?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok((Arc::new(config).into(), STANDARD_NO_PAD.encode(certificate)))
}

async fn accept_tls_and_serve(
    server: Arc<PluginServer>,
    acceptor: Option<TlsAcceptor>,
    stream: UnixStream,
) -> anyhow::Result<()> {
    match acceptor {
        Some(acceptor) => serve_connection(server, acceptor.accept(stream).await?).await,
        None => serve_connection(server, stream).await,
    }
}

async fn serve_connection(
    server: Arc<PluginServer>,
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> anyhow::Result<()> {
    let service = service_fn(move |request: hyper::Request<hyper::body::Incoming>| {
        let server = Arc::clone(&server);
        async move {
            if request.uri().path() == "/plugin.GRPCController/Shutdown" {
                server.shutdown.notify_one();
            }
            let call = Box::pin(calls::route_grpc_request(&server.provider, request));
            Ok::<_, !>(call.await)
        }
    });
    let builder = http2::Builder::new(TokioExecutor::new());
    Ok(builder
        .serve_connection(TokioIo::new(stream), service)
        .await?)
}
