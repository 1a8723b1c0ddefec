//! Reserves TCP ports for a test cluster, which stay the same when its nodes restart.
//!
//! Port 0 does not work, because members' addresses must be known before they start and a killed node needs its port
//! again. Instead, a cluster takes a block of ports below the kernel's ephemeral range, and keeps one of them bound as
//! a lock against other test processes.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use anyhow::{Result, bail};

/// The first port of the first block.
const FIRST_PORT: u16 = 10_240;
/// Blocks of [`PORTS_PER_BLOCK`] ports below 32,768, where Linux's range for outgoing connections begins.
const PORT_BLOCK_COUNT: u16 = 1_400;
/// The ports in a block. The last one stays bound as its lock.
const PORTS_PER_BLOCK: u16 = 16;

/// A block of loopback ports, reserved until it is dropped.
#[derive(Debug)]
pub struct PortBlock {
    first: u16,
    _lock: TcpListener,
}

impl PortBlock {
    /// Reserves a block of which no port is in use.
    pub fn reserve() -> Result<Self> {
        let start = u16::try_from(std::process::id() % u32::from(PORT_BLOCK_COUNT))?;
        for step in 0..PORT_BLOCK_COUNT {
            let first = FIRST_PORT + (start + step) % PORT_BLOCK_COUNT * PORTS_PER_BLOCK;
            let Ok(lock) = TcpListener::bind((Ipv4Addr::LOCALHOST, first + PORTS_PER_BLOCK - 1))
            else {
                continue;
            };
            if (first..first + PORTS_PER_BLOCK - 1)
                .all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok())
            {
                return Ok(Self { first, _lock: lock });
            }
        }
        bail!("no block of {PORTS_PER_BLOCK} free ports on loopback")
    }

    /// The HTTP address of node `id` (from 1).
    pub fn http_address(&self, id: u64) -> SocketAddr {
        self.address_at_offset(2 * id - 2)
    }

    /// The peer address of node `id` (from 1).
    pub fn peer_address(&self, id: u64) -> SocketAddr {
        self.address_at_offset(2 * id - 1)
    }

    fn address_at_offset(&self, offset: u64) -> SocketAddr {
        let offset = u16::try_from(offset)
            .ok()
            .filter(|offset| *offset < PORTS_PER_BLOCK - 1);
        let offset = offset.expect("a block has room for seven nodes");
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.first + offset))
    }
}
