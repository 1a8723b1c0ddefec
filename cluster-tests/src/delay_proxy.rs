//! A TCP proxy on loopback that adds a fixed round-trip time, as between zones or regions.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

use crate::delay_line::delay_line;

/// A running proxy. Dropping it closes its connections.
#[derive(Debug)]
pub struct DelayProxy {
    address: SocketAddr,
    task: JoinHandle<()>,
}

impl DelayProxy {
    /// Starts a proxy to `target` that delays each direction by half of `round_trip`.
    pub async fn start(target: SocketAddr, round_trip: Duration) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((near, _)) = listener.accept().await {
                // Both ends notice a broken connection themselves.
                while connections.try_join_next().is_some() {}
                connections.spawn(relay_connection(near, target, round_trip / 2));
            }
        });
        Ok(Self { address, task })
    }

    /// The address at which it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for DelayProxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn relay_connection(
    mut near: TcpStream,
    target: SocketAddr,
    delay: Duration,
) -> io::Result<()> {
    let mut far = TcpStream::connect(target).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let ((near_read, near_write), (far_read, far_write)) = (near.split(), far.split());
    tokio::try_join!(
        relay_direction(near_read, far_write, delay),
        relay_direction(far_read, near_write, delay)
    )
    .map(drop)
}

async fn relay_direction(
    read: impl AsyncRead + Unpin,
    mut write: impl AsyncWrite + Unpin,
    delay: Duration,
) -> io::Result<()> {
    let (input, mut output) = delay_line()?;
    let fill = async {
        input.fill(read, || delay).await;
        Ok(())
    };
    let drain = async {
        while let Some(bytes) = output.next().await {
            write.write_all(&bytes).await?;
        }
        write.shutdown().await
    };
    tokio::try_join!(fill, drain).map(drop)
}
