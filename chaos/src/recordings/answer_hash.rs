//! The hash of an answer: its variant, its blocks, and the oldest state version that can decode it.
//!
//! No text counts, so messages can be reworded and variants renamed. Changing what counts invalidates every recording.

use ipam_types::answer::{Answer, Outcome, Rejection};
use ipam_types::command::Entry;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::PoolCidrView;
use raft_store::codec::{self, Record};
use serde::{Deserialize, Serialize};

/// A command's result, as it is sent between nodes.
#[derive(Serialize, Deserialize)]
pub(super) struct CommandResult(pub(super) Result<Outcome, Rejection>);

impl Record for CommandResult {
    const VERSION: u8 = Entry::VERSION;
    const SIZE_MAX: usize = usize::MAX;
}

impl From<Answer> for CommandResult {
    fn from(answer: Answer) -> Self {
        Self(answer.result)
    }
}

impl CommandResult {
    pub(super) fn hash(&self) -> u32 {
        // The format, the version, `Ok` or `Err`, and the position of the variant.
        let mut bytes = codec::encode(self).expect("a result can be encoded");
        bytes.truncate(4);
        let blocks = self
            .0
            .as_ref()
            .map_or_else(rejection_blocks, outcome_blocks);
        bytes.extend(blocks.iter().flat_map(|it| it.to_string().into_bytes()));
        // Rules decide whether these exist, and the version alone cannot show that only one of them is missing.
        if let Ok(Outcome::PoolCreated(pool)) = &self.0 {
            bytes.extend([pool.fullness.is_some(), pool.former_addresses.is_some()].map(u8::from));
        }
        let parts = match &self.0 {
            Ok(Outcome::Batch(results)) => results.clone(),
            Err(Rejection::BatchRefused { reasons, .. }) => {
                reasons.iter().cloned().map(Err).collect()
            }
            _ => Vec::new(),
        };
        bytes.extend(
            parts
                .into_iter()
                .flat_map(|it| Self(it).hash().to_le_bytes()),
        );
        crc32c::crc32c(&bytes)
    }
}

fn outcome_blocks(outcome: &Outcome) -> Vec<Prefix> {
    match outcome {
        Outcome::ClaimCreated(claim)
        | Outcome::ClaimRepeated(claim)
        | Outcome::ClaimEdited(claim)
        | Outcome::ClaimReleased(claim)
        | Outcome::ClaimAlreadyReleased(claim)
        | Outcome::ClaimConfirmed(claim)
        | Outcome::ClaimRenewed(claim) => {
            with_network(claim.block, claim.subnet, claim.gateway).collect()
        }
        Outcome::PoolCreated(pool)
        | Outcome::PoolRepeated(pool)
        | Outcome::PoolEdited(pool)
        | Outcome::PoolDeleted(pool) => pool_blocks(&pool.cidrs).collect(),
        Outcome::PlanChanged(change) => change
            .after
            .iter()
            .flat_map(|it| pool_blocks(&it.cidrs))
            .collect(),
        Outcome::AllocationReclaimed(allocation) => vec![allocation.cidr],
        _ => Vec::new(),
    }
}

fn rejection_blocks(rejection: &Rejection) -> Vec<Prefix> {
    match rejection {
        Rejection::AddressTaken { held, .. } | Rejection::NotReleased { held } => vec![held.cidr],
        Rejection::CidrOverlap { cidr, other, .. } => vec![*cidr, *other],
        Rejection::PoolInUse { holders, .. } | Rejection::CidrInUse { holders, .. } => {
            holders.iter().map(|it| it.cidr).collect()
        }
        _ => Vec::new(),
    }
}

fn pool_blocks(cidrs: &[PoolCidrView]) -> impl Iterator<Item = Prefix> {
    cidrs
        .iter()
        .flat_map(|it| with_network(it.cidr, it.subnet, it.gateway))
}

fn with_network(
    block: Prefix,
    subnet: Prefix,
    gateway: Option<Address>,
) -> impl Iterator<Item = Prefix> {
    [block, subnet]
        .into_iter()
        .chain(gateway.map(Prefix::single))
}
