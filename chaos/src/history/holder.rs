//! The requests of a lease holder that renews as early and often as it can. The simulation and the real workload share
//! it.

use std::time::Duration;

use super::{ClientOp, Reply};

/// A holder of one lease.
#[derive(Debug)]
pub struct LeaseHolder {
    name: String,
    pool: &'static str,
    /// The generation of the holder's allocation; `None` while it has none.
    generation: Option<u64>,
}

impl LeaseHolder {
    /// The length of the lease. It is shorter than the faults that stop all followers.
    pub const TTL_SECONDS: u32 = 4;
    /// The pause between a response and the next request.
    pub const PAUSE: Duration = Duration::from_millis(150);

    /// A holder that has no block yet.
    pub fn new(name: String, pool: &'static str) -> Self {
        Self {
            name,
            pool,
            generation: None,
        }
    }

    /// A renewal, or a claim if the holder has no block.
    pub fn next_op(&self) -> ClientOp {
        let (name, ttl_ms) = (self.name.clone(), u64::from(Self::TTL_SECONDS) * 1_000);
        match self.generation {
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
        self.generation = match reply {
            Reply::Holds { generation, .. } | Reply::Renewed { generation, .. } => {
                Some(*generation)
            }
            _ => None,
        };
    }
}
