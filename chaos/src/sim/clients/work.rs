//! Randomly generates a simulated client's next operation.

use rand::RngExt;
use rand::seq::IteratorRandom;

use super::{SimClient, pools};
use crate::history::{ClientOp, Consistency};
use crate::sim::oracle::OracleState;

impl SimClient {
    /// Chooses the next operation; `None` for an edit of a pool.
    pub(super) fn random_op(&mut self) -> Option<ClientOp> {
        let oracle = self.oracle.clone();
        let mut oracle = oracle.lock();
        Some(match self.random.random_range(0..100) {
            0..40 => self.random_claim_op(&mut oracle),
            40..62 => match self.random_release_op(&oracle) {
                Some(release) => release,
                None => self.random_claim_op(&mut oracle),
            },
            62..71 => self.random_renew_op(&oracle)?,
            71..78 => self.random_batch_op(&mut oracle),
            78..97 => self.random_read_op(&oracle),
            _ => return None,
        })
    }

    fn random_claim_op(&mut self, oracle: &mut OracleState) -> ClientOp {
        let name = if self.random.random_bool(0.3) {
            oracle.names += 1;
            format!("many-{}", oracle.names)
        } else {
            self.random_contended_name()
        };
        claim_op(name)
    }

    fn random_contended_name(&mut self) -> String {
        let (pool, names) = pools::CONTENDED_NAMES_PER_POOL[self
            .random
            .random_range(..pools::CONTENDED_NAMES_PER_POOL.len())];
        format!("{pool}-{}", self.random.random_range(..names))
    }

    fn random_release_op(&mut self, oracle: &OracleState) -> Option<ClientOp> {
        let (name, (_, generation)) = oracle.last_known.iter().choose(&mut self.random)?;
        Some(ClientOp::Release {
            name: name.clone(),
            generation: *generation,
        })
    }

    fn random_renew_op(&mut self, oracle: &OracleState) -> Option<ClientOp> {
        let leases = oracle
            .last_known
            .iter()
            .filter(|(name, _)| (pools::WORKLOAD_LIFECYCLE_RULES.ttl_ms)(name).is_some());
        let (name, (_, generation)) = leases.choose(&mut self.random)?;
        Some(ClientOp::Renew {
            name: name.clone(),
            generation: *generation,
            ttl_ms: (pools::WORKLOAD_LIFECYCLE_RULES.ttl_ms)(name)?,
        })
    }

    /// Moves a name's block to others, all or nothing.
    fn random_batch_op(&mut self, oracle: &mut OracleState) -> ClientOp {
        let mut operations: Vec<ClientOp> = self.random_release_op(oracle).into_iter().collect();
        let released = operations.first().map(|op| claim_name_of(op).to_owned());
        for _ in 0..self.random.random_range(1..=2) {
            let claim = self.random_claim_op(oracle);
            let twice = operations
                .iter()
                .any(|op| claim_name_of(op) == claim_name_of(&claim));
            if !twice && released.as_deref() != Some(claim_name_of(&claim)) {
                operations.push(claim);
            }
        }
        ClientOp::Batch { operations }
    }

    fn random_read_op(&mut self, oracle: &OracleState) -> ClientOp {
        let consistency = if self.random.random_bool(0.5) {
            Consistency::Linearizable
        } else {
            let min_revision = if self.random.random_bool(0.7) {
                self.seen_revision
            } else {
                0
            };
            Consistency::Local { min_revision }
        };
        let last_known = oracle.last_known.iter().choose(&mut self.random);
        match last_known {
            Some((_, (block, _))) if self.random.random_bool(0.3) => ClientOp::Lookup {
                block: block.clone(),
                consistency,
            },
            Some((name, _)) if self.random.random_bool(0.5) => ClientOp::Get {
                name: name.clone(),
                consistency,
            },
            _ => ClientOp::Get {
                name: self.random_contended_name(),
                consistency,
            },
        }
    }
}

fn claim_op(name: String) -> ClientOp {
    ClientOp::Claim {
        pool: pools::pool_for_claim_name(&name).to_owned(),
        cidr: pools::cidr_for_claim_name(&name),
        ttl_ms: (pools::WORKLOAD_LIFECYCLE_RULES.ttl_ms)(&name),
        name,
    }
}

fn claim_name_of(op: &ClientOp) -> &str {
    match op {
        ClientOp::Claim { name, .. }
        | ClientOp::Release { name, .. }
        | ClientOp::Renew { name, .. }
        | ClientOp::Get { name, .. } => name,
        ClientOp::Batch { .. } | ClientOp::Lookup { .. } => "",
    }
}
