//! The generations that clients have seen for each claim name. They are shared, so any client can release another's
//! claim.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::{Mutex, MutexGuard};

use crate::history::{ClientOp, Reply};

/// The number of generations remembered per name. Old ones are used for stale releases, which must free nothing.
const GENERATIONS_PER_NAME_MAX: usize = 3;

/// The generations seen for each name.
#[derive(Debug, Default)]
pub(super) struct KnownGenerations(Mutex<BTreeMap<String, VecDeque<u64>>>);

impl KnownGenerations {
    /// Remembers the generations in a response.
    pub(super) fn record_reply(&self, op: &ClientOp, reply: &Reply) {
        match (op, reply) {
            (ClientOp::Batch { operations }, Reply::Batch { replies, .. }) => {
                for (op, reply) in operations.iter().zip(replies) {
                    self.record_reply(op, reply);
                }
            }
            (
                ClientOp::Claim { name, .. } | ClientOp::Get { name, .. },
                Reply::Holds { generation, .. } | Reply::Found { generation, .. },
            )
            | (
                ClientOp::Lookup { .. },
                Reply::HeldBy {
                    name, generation, ..
                },
            ) => {
                self.record_generation(name, *generation);
            }
            _ => {}
        }
    }

    fn record_generation(&self, name: &str, generation: u64) {
        let mut known = self.lock();
        let holdings = known.entry(name.to_owned()).or_default();
        // A delayed response may show an older generation.
        if holdings.back().is_none_or(|latest| *latest < generation) {
            holdings.push_back(generation);
        }
        if holdings.len() > GENERATIONS_PER_NAME_MAX {
            holdings.pop_front();
        }
    }

    /// The latest generation of a name.
    pub(super) fn latest(&self, name: &str) -> Option<u64> {
        self.lock().get(name)?.back().copied()
    }

    /// The oldest remembered generation of a name.
    pub(super) fn oldest(&self, name: &str) -> Option<u64> {
        self.lock().get(name)?.front().copied()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, VecDeque<u64>>> {
        self.0.lock()
    }
}
