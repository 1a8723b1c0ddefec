//! Serves claims with `nodeBlock` from a *host's blocks*, which are child pools that belong to one host. Creates
//! another such pool when all of the host's pools are full.

use alloc::format;
use alloc::string::String;

use crate::record::PoolBlock;
use crate::state::find::{resolve_pool_or_alias, tenant_find_or_reject};
use crate::state::pools::create::pool_create;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::validation::{FieldProblems, invalid_field_rejection};
use crate::types::{
    ChildBlock, ClaimFrom, ClaimSpec, Name, NodeBlock, Outcome, PoolSource, PoolSpec, Rejection,
    Strategy,
};

use super::create::claim_decide_and_execute;
use super::expiry::{claim_with_expiry_sweep, with_expiry_sweep};
use super::pool_selection::{claim_candidate_pools, node_block_owner};

/// Allocates from the first of the host's blocks (its child pools) that has space. If none has space, creates another
/// child pool in the same write, unless the host already has `blocks_max` of them.
pub(crate) fn claim_from_node_blocks(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    node: &NodeBlock,
) -> Result<Outcome, Rejection> {
    validate_node_block_fields(spec, node)?;
    let full = match claim_with_expiry_sweep(txn, spec, |txn| claim_decide_and_execute(txn, spec)) {
        Err(
            full @ (Rejection::PoolExhausted { .. }
            | Rejection::PoolDraining { .. }
            | Rejection::NoPoolMatches { .. }),
        ) => full,
        other => return other,
    };
    let store = txn.store();
    if claim_candidate_pools(store, txn.pool_limit(), spec)?.len() >= usize::from(node.blocks_max) {
        return Err(full);
    }
    let block = next_node_block_spec(store, spec, node)?;
    let savepoint = txn.savepoint();
    let claimed = with_expiry_sweep(txn, |txn| pool_create(txn, &block))
        .map_err(reword_node_block_rejection)
        .and_then(|_| claim_decide_and_execute(txn, spec));
    match claimed {
        Ok(outcome) => {
            txn.savepoint_commit(&savepoint);
            Ok(outcome)
        }
        Err(refused) => {
            txn.savepoint_rollback(&savepoint);
            Err(match refused {
                // The host's new child pool was rolled back, so the rejection must not name it as a full pool. Blame
                // its prefix length instead.
                Rejection::PoolExhausted { pool, .. } if pool == block.name => {
                    invalid_field_rejection(
                        "nodeBlock.prefixLength",
                        "a block of it has no room for the claim",
                        String::from("a smaller number"),
                    )
                }
                refused => refused,
            })
        }
    }
}

/// Builds the specification of the next child pool for a host. The pool inherits the parent's grace period and lease
/// settings. If the parent has a gateway or subnet, the pool gets `usable_only`, which reserves the network and
/// broadcast addresses.
pub(super) fn next_node_block_spec(
    store: &Store,
    spec: &ClaimSpec,
    node: &NodeBlock,
) -> Result<PoolSpec, Rejection> {
    let tenant = tenant_find_or_reject(store, &spec.tenant)?;
    let ClaimFrom::Pool(parent) = &spec.from else {
        return Err(node_block_selector_rejection());
    };
    let parents = resolve_pool_or_alias(store, (tenant, &spec.tenant), parent)?;
    let first = parents
        .first()
        .expect("a reference that resolves has a pool");
    let record = store.pool(*first);
    // Make the pool's name unique by ending it with the generation that the pool's allocation will get.
    let number = store.meta().generation.saturating_add(1);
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
    let name = name.expect("the generated name is valid");
    Ok(PoolSpec {
        owner: Some(node_block_owner(&node.node)),
        strategy: Strategy::NextFit,
        usable_only: record.blocks.iter().any(PoolBlock::has_gateway_or_subnet),
        lifecycle: record.spec.lifecycle,
        max_retention_seconds: record.spec.max_retention_seconds,
        keep_empty_seconds: Some(node.keep_empty_seconds),
        ..PoolSpec::new(spec.tenant.clone(), name, source)
    })
}

/// Rewrites the rejection of a host's new child pool, so that it names the claim's field `nodeBlock.prefixLength`
/// instead of the pool's field.
pub(super) fn reword_node_block_rejection(mut refused: Rejection) -> Rejection {
    if let Rejection::PrefixLengthOutOfBounds { field, .. } = &mut refused {
        *field = String::from("nodeBlock.prefixLength");
    }
    refused
}

fn node_block_selector_rejection() -> Rejection {
    invalid_field_rejection(
        "nodeBlock",
        "it cannot be combined with poolSelector",
        String::from("a parent"),
    )
}

/// Checks the limit `blocksMax`, and that the claim sets no field that conflicts with `nodeBlock`.
pub(super) fn validate_node_block_fields(
    spec: &ClaimSpec,
    node: &NodeBlock,
) -> Result<(), Rejection> {
    if matches!(spec.from, ClaimFrom::Selector(_)) {
        return Err(node_block_selector_rejection());
    }
    let mut problems = FieldProblems::default();
    for (field, is_stated) in [
        ("cidr", spec.cidr.is_some() && !spec.recovery),
        ("within", !spec.within.is_empty()),
        ("purpose", spec.reservation),
    ] {
        if is_stated {
            let allowed = "only for a claim without nodeBlock";
            problems.add(&field, "it cannot be combined with nodeBlock", &allowed);
        }
    }
    if !(1..=NodeBlock::BLOCKS_MAX).contains(&node.blocks_max) {
        problems.add(
            &"nodeBlock.blocksMax",
            "a host cannot have that many blocks",
            &format_args!("1 to {}", NodeBlock::BLOCKS_MAX),
        );
    }
    problems.into_result()
}
