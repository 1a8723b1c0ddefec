//! A TCP proxy between nodes that delays, stalls and closes connections.
//!
//! Peer connections are redirected to it only during a fault (see [`super::firewall::redirect_peer_traffic`]), so at other times it
//! adds no overhead and does not interfere with partitions. It listens on one port per destination node, and identifies
//! the sender by its source address.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use cluster_tests::delay_line::{DelayOutput, delay_line};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::io::AsyncWriteExt;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::world;

/// The port for node 1 is the one after.
const PROXY_BASE_PORT: u16 = 9400;

/// The faults that the proxy applies to connections.
#[derive(Debug, Clone, Default)]
pub(super) struct LinkConditions {
    /// The minimum and maximum delay of each chunk. Order is preserved.
    pub(super) delay: (Duration, Duration),
    /// The (sender, receiver) pairs whose traffic is stalled.
    pub(super) stalled: BTreeSet<(u64, u64)>,
    /// How long a connection lasts, at least and at most.
    pub(super) lifetime: Option<(Duration, Duration)>,
}

/// The current conditions, and the connections that they apply to.
#[derive(Debug, Default)]
struct ProxyState {
    conditions: LinkConditions,
    /// Connections from an earlier epoch are closed.
    epoch: u64,
    /// Whether the proxy has delayed, stalled or closed anything in this epoch.
    has_interfered: AtomicBool,
}

/// The proxy. Its tasks end with it.
#[derive(Debug)]
pub(super) struct FaultProxy {
    state: watch::Sender<ProxyState>,
    _tasks: JoinSet<()>,
}

/// The port for a node.
pub(super) fn proxy_port(to: u64) -> u16 {
    PROXY_BASE_PORT + u16::try_from(to).expect("few nodes")
}

impl FaultProxy {
    /// Listens for all nodes, on the bridge.
    pub(super) async fn start(nodes: &[u64], random: &mut StdRng) -> Result<Self> {
        let state = watch::Sender::new(ProxyState::default());
        let mut tasks = JoinSet::new();
        for to in nodes {
            let listener = TcpListener::bind((world::BRIDGE_ADDRESS, proxy_port(*to))).await?;
            let random = rand::SeedableRng::from_rng(random);
            tasks.spawn(accept_connections(listener, *to, state.subscribe(), random));
        }
        Ok(Self {
            state,
            _tasks: tasks,
        })
    }

    pub(super) fn set_link_conditions(&self, conditions: LinkConditions) {
        self.state
            .send_modify(|state| state.conditions = conditions);
    }

    /// Removes all faults, and closes the connections through the proxy. Returns whether the faults affected any traffic.
    pub(super) fn clear_faults(&self) -> bool {
        let mut has_interfered = false;
        self.state.send_modify(|state| {
            state.conditions = LinkConditions::default();
            state.epoch += 1;
            has_interfered = std::mem::take(state.has_interfered.get_mut());
        });
        has_interfered
    }
}

impl ProxyState {
    /// Returns `interferes`, and remembers if it is true.
    fn note(&self, interferes: bool) -> bool {
        self.has_interfered.fetch_or(interferes, Ordering::Relaxed);
        interferes
    }
}

async fn accept_connections(
    listener: TcpListener,
    to: u64,
    state: watch::Receiver<ProxyState>,
    mut random: StdRng,
) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((stream, source)) = accepted else { continue };
                if let Some(from) = source_node_id(source) {
                    let random = rand::SeedableRng::from_rng(&mut random);
                    connections.spawn(proxy_connection(stream, from, to, state.clone(), random));
                }
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

fn source_node_id(source: SocketAddr) -> Option<u64> {
    match source.ip() {
        IpAddr::V4(address) => world::node_with_address(address),
        IpAddr::V6(_) => None,
    }
}

/// Forwards one connection until a side closes it, its lifetime ends, or the proxy is cleared.
async fn proxy_connection(
    near: TcpStream,
    from: u64,
    to: u64,
    mut state: watch::Receiver<ProxyState>,
    mut random: StdRng,
) {
    let (epoch, lifetime) = {
        let now = state.borrow_and_update();
        (now.epoch, now.conditions.lifetime)
    };
    let Ok(far) = TcpStream::connect(world::node_peer_address(to)).await else {
        return;
    };
    for stream in [&near, &far] {
        if stream.set_nodelay(true).is_err() {
            return;
        }
    }
    let (near_read, near_write) = near.into_split();
    let (far_read, far_write) = far.into_split();
    let there = ProxyDirection {
        from,
        to,
        state: state.clone(),
    };
    let back = ProxyDirection {
        from: to,
        to: from,
        state: state.clone(),
    };
    let seeds = [random.random(), random.random()];
    let shared = state.clone();
    let ends = async {
        match lifetime {
            Some((least, most)) => sleep(random.random_range(least..=most)).await,
            None => std::future::pending().await,
        }
        shared.borrow().note(true);
    };
    // The first task to end drops the others and closes the sockets.
    tokio::select! {
        () = there.relay_with_delay(near_read, far_write, seeds[0]) => {}
        () = back.relay_with_delay(far_read, near_write, seeds[1]) => {}
        () = ends => {}
        _ = state.wait_for(|now| now.epoch != epoch) => {}
    }
}

/// One direction of a connection.
struct ProxyDirection {
    from: u64,
    to: u64,
    state: watch::Receiver<ProxyState>,
}

impl ProxyDirection {
    async fn relay_with_delay(self, read: OwnedReadHalf, write: OwnedWriteHalf, seed: u64) {
        let Ok((entrance, exit)) = delay_line() else {
            return;
        };
        let state = self.state.clone();
        let mut random: StdRng = rand::SeedableRng::seed_from_u64(seed);
        let delay = move || {
            let now = state.borrow();
            let (least, most) = now.conditions.delay;
            now.note(!most.is_zero());
            random.random_range(least..=most)
        };
        tokio::join!(
            entrance.fill(read, delay),
            self.write_delayed_chunks(write, exit)
        );
    }

    /// Writes each chunk after its delay, unless this direction is stalled.
    async fn write_delayed_chunks(mut self, mut write: OwnedWriteHalf, mut exit: DelayOutput) {
        while let Some(bytes) = exit.next().await {
            let way = (self.from, self.to);
            let clear = self
                .state
                .wait_for(|now| !now.note(now.conditions.stalled.contains(&way)));
            if clear.await.is_err() || write.write_all(&bytes).await.is_err() {
                return;
            }
        }
    }
}
