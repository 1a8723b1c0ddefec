//! The requests of a lease holder that renews as early and often as it can. The simulation and the real workload share
//! it.

use std::time::Duration;

use super::{ClientOp, Reply};

/// The number of leases that a holder renews in turn. An overdue lease can be renewed until the leader ends it, so a
/// holder with a single lease would usually hide an outage that the cluster has counted.
const LEASE_COUNT: usize = 5;

/// A holder of a few leases.
#[derive(Debug)]
pub struct LeaseHolder {
    name: String,
    pool: &'static str,
    /// The generation of each lease's allocation; `None` while that lease has no block.
    generations: [Option<u64>; LEASE_COUNT],
    /// The lease of the last request.
    current: usize,
}

impl LeaseHolder {
    /// The length of a lease. It is shorter than the faults that stop all followers.
    pub const TTL_SECONDS: u32 = 4;
    /// The pause between a response and the next request.
    pub const PAUSE: Duration = Duration::from_millis(150);

    /// A holder that has no block yet. The names of its claims start with `name`.
    pub fn new(name: String, pool: &'static str) -> Self {
        Self {
            name,
            pool,
            generations: [None; LEASE_COUNT],
            current: 0,
        }
    }

    /// A renewal of the next lease, or a claim if that lease has no block.
    pub fn next_op(&mut self) -> ClientOp {
        self.current = (self.current + 1) % LEASE_COUNT;
        let name = format!("{}-{}", self.name, self.current);
        let ttl_ms = u64::from(Self::TTL_SECONDS) * 1_000;
        match self.generations[self.current] {
            Some(generation) => ClientOp::Renew {
                name,
                generation,
                ttl_ms,
            },
            None => ClientOp::Claim {
                name,
                pool: self.pool.to_owned(),
                cidr: None,
                ttl_ms: Some(ttl_ms),
            },
        }
    }

    /// Takes the response to the last request.
    pub fn record_reply(&mut self, reply: &Reply) {
        self.generations[self.current] = match reply {
            Reply::Holds { generation, .. } | Reply::Renewed { generation, .. } => {
                Some(*generation)
            }
            _ => None,
        };
    }
}
