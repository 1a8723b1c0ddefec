//! Claims with `nodeBlock`: allocates from child pools that belong to one host, and creates another when they are full.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::record::{PoolBlock, PoolId, TenantId};
use crate::state::State;
use crate::state::store::Actor;
use crate::state::validation::{Problems, invalid};
use crate::types::{
    ChildBlock, ClaimFrom, ClaimSpec, Name, NodeBlock, Outcome, Owner, PoolRef, PoolSource,
    PoolSpec, Rejection, Strategy,
};

/// Maximum number of a host's child pools that are examined.
const OWNED_MAX: usize = 1_000;

impl State {
    /// Allocates from the first of the host's blocks that has space. If none has, creates another block in the same
    /// write.
    pub(super) fn claim_on_node(
        &mut self,
        who: Actor<'_>,
        spec: &ClaimSpec,
        node: &NodeBlock,
    ) -> Result<Outcome, Rejection> {
        node_block_check(spec, node)?;
        let full = match self.claim_with_sweep(spec, |state| state.claim_try(who, spec)) {
            Err(
                full @ (Rejection::PoolExhausted { .. }
                | Rejection::PoolDraining { .. }
                | Rejection::NoPoolMatches { .. }),
            ) => full,
            other => return other,
        };
        if self.claim_pools(spec)?.len() >= usize::from(node.blocks_max) {
            return Err(full);
        }
        let block = self.block_to_carve(spec, node)?;
        let savepoint = self.savepoint();
        let claimed = self
            .with_sweep(|state| state.pool_create(who, &block))
            .map_err(of_the_block)
            .and_then(|_| self.claim_try(who, spec));
        match claimed {
            Ok(outcome) => {
                self.savepoint_keep(&savepoint);
                Ok(outcome)
            }
            Err(refused) => {
                self.savepoint_restore(&savepoint);
                Err(match refused {
                    // The new block was rolled back, so nobody ever had it.
                    Rejection::PoolExhausted { pool, .. } if pool == block.name => invalid(
                        "nodeBlock.prefixLength",
                        "a block of it has no room for the claim",
                        String::from("a smaller number"),
                    ),
                    refused => refused,
                })
            }
        }
    }

    /// A host's blocks of a pool, oldest first.
    pub(super) fn node_blocks(
        &self,
        tenant: TenantId,
        parent: &PoolRef,
        node: &Name,
    ) -> Vec<PoolId> {
        let owned = self
            .index
            .owners
            .pools
            .of_owner(&self.tables, tenant, &owner_of(node));
        let mut blocks: Vec<PoolId> = owned
            .take(OWNED_MAX)
            .filter(|id| self.is_child_of(self.tables.pool(*id), parent))
            .collect();
        blocks.sort_by_key(|id| self.tables.pool(*id).created_revision);
        blocks
    }

    /// The specification of a host's next block. It inherits the parent's grace period and lease settings. If the
    /// holders share a link, the network and broadcast addresses are excluded.
    pub(super) fn block_to_carve(
        &self,
        spec: &ClaimSpec,
        node: &NodeBlock,
    ) -> Result<PoolSpec, Rejection> {
        let tenant = self.tenant_find(&spec.tenant)?;
        let ClaimFrom::Pool(parent) = &spec.from else {
            return Err(needs_pool());
        };
        let parents = self.pools_resolve((tenant, &spec.tenant), parent)?;
        let first = parents
            .first()
            .expect("a reference that resolves has a pool");
        let record = self.tables.pool(*first);
        // The generation of its allocation, which is unique.
        let number = self.meta.generation.saturating_add(1);
        let name = [
            format!("{}.{}.{number}", parent.name, node.node),
            format!("{}.{number}", node.node),
            format!("block-{number}"),
        ];
        let name = name.iter().find_map(|name| Name::new(name).ok());
        let source = PoolSource::Child {
            parent: parent.clone(),
            block: ChildBlock::Length(node.prefix_length),
        };
        let name = name.expect("a word and a number are a name");
        Ok(PoolSpec {
            owner: Some(owner_of(&node.node)),
            strategy: Strategy::NextFit,
            usable_only: record.blocks.iter().any(PoolBlock::is_link),
            lifecycle: record.spec.lifecycle,
            max_retention_seconds: record.spec.max_retention_seconds,
            keep_empty_seconds: Some(node.keep_empty_seconds),
            ..PoolSpec::new(spec.tenant.clone(), name, source)
        })
    }
}

/// The owner key of a host's blocks.
fn owner_of(node: &Name) -> Owner {
    Owner::new(node.as_str()).expect("a name can be an owner")
}

/// Rewrites the rejection of a host's block in terms of the claim's fields.
pub(super) fn of_the_block(mut refused: Rejection) -> Rejection {
    if let Rejection::PrefixLengthOutOfBounds { field, .. } = &mut refused {
        *field = String::from("nodeBlock.prefixLength");
    }
    refused
}

fn needs_pool() -> Rejection {
    invalid(
        "nodeBlock",
        "it does not go with poolSelector",
        String::from("a parent"),
    )
}

/// Validates the fields that need no state.
pub(super) fn node_block_check(spec: &ClaimSpec, node: &NodeBlock) -> Result<(), Rejection> {
    if matches!(spec.from, ClaimFrom::Selector(_)) {
        return Err(needs_pool());
    }
    let mut problems = Problems::default();
    for (field, is_stated) in [
        ("cidr", spec.cidr.is_some() && !spec.recovery),
        ("within", !spec.within.is_empty()),
        ("purpose", spec.reservation),
    ] {
        if is_stated {
            let allowed = "only for a claim without nodeBlock";
            problems.add(&field, "it is stated beside nodeBlock", &allowed);
        }
    }
    if !(1..=NodeBlock::BLOCKS_MAX).contains(&node.blocks_max) {
        problems.add(
            &"nodeBlock.blocksMax",
            "a machine cannot have as many blocks",
            &format_args!("1 to {}", NodeBlock::BLOCKS_MAX),
        );
    }
    problems.check()
}
