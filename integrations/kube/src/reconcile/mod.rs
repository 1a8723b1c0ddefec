//! What the controllers for Nodes' CIDRs and for load balancers share.
//!
//! Kubernetes says which addresses are in use, and ipamd follows. A controller keeps no other record.
//!
//! 1. Each round records the addresses that objects have before it assigns any.
//! 2. A refusal concerns one object, and stops the work on no other.
//! 3. An address is released only after a consistent read shows that it is unused.
//! 4. A controller never opens a pool, and assigns nothing from a closed one.
//! 5. Replicas need no election: claims are idempotent, and patches and releases are conditional.

pub(crate) mod cluster;
pub(crate) mod conflict;
pub(crate) mod metrics;
pub(crate) mod pools;
pub(crate) mod requests;

use std::time::Duration;

/// The pause between rounds while no Node or Service changes. Such a round is cheap: one small read from ipamd for the
/// tenant, and one for each pool.
pub(crate) const IDLE_ROUND_INTERVAL: Duration = Duration::from_secs(2);
pub(crate) const FAILED_ROUND_PAUSE: Duration = Duration::from_secs(1);
/// How soon a refused request is repeated, unless something has changed.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// How often the watch of the Nodes or Services is renewed. It is short, because new objects wait for their addresses
/// for as long as a dead connection goes unnoticed.
pub(crate) const WATCH_RENEWAL_SECONDS: u32 = 15;
