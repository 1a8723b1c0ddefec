//! Consistency checks for classes, their carved pools and their claims.

use alloc::format;
use alloc::string::String;

use crate::state::store::Store;
use crate::state::store::index::classes::ClassIndex;
use crate::state::store::index::usage::AddOrRemove;
use crate::types::Name;

use super::{VerifyFailure, check_invariant};

/// Checks that each class which a class, pool or claim refers to exists, and that a range claim names exactly its
/// carved pool's block (invariant 21). Also checks the index of classes (invariant 7).
pub(super) fn verify_classes(store: &Store) -> Result<(), VerifyFailure> {
    let mut index = ClassIndex::default();
    let exists = |tenant, class: Option<&Name>| {
        class.is_none_or(|class| store.index().classes.find(tenant, class).is_some())
    };
    for (id, class) in store.tables().classes.iter() {
        let is_valid = index.class_add(id, class).is_ok()
            && store.tables().tenants.get(class.tenant).is_some()
            && exists(class.tenant, class.spec.parent.as_ref());
        check_invariant(is_valid, 21, || format!("class {}", class.spec.name))?;
    }
    for (id, pool) in store.tables().pools.iter() {
        let is_valid =
            index.pool_add(id, pool).is_ok() && exists(pool.tenant, pool.spec.carved_for.as_ref());
        check_invariant(is_valid, 21, || format!("carved pool {}", pool.spec.name))?;
    }
    for (id, allocation) in store.tables().allocations.iter() {
        let Some((claim, choice)) = allocation
            .claim()
            .and_then(|claim| Some((claim, claim.class_choice()?)))
        else {
            continue;
        };
        let holds_its_pool = store
            .tables()
            .pools
            .get(allocation.pool)
            .is_some_and(|pool| {
                let blocks = pool.blocks.iter().map(|block| block.cidr);
                pool.spec.carved_for == choice.name && blocks.eq([allocation.block])
            });
        let is_valid = choice.name.is_some()
            && exists(claim.tenant, choice.name.as_ref())
            && (!choice.range
                || (holds_its_pool && index.range_claim_of_pool(allocation.pool).is_none()));
        check_invariant(is_valid, 21, || format!("claim {}", claim.name))?;
        index.add_or_remove_claim(id, allocation, AddOrRemove::Add);
    }
    check_invariant(index == store.index().classes, 7, || {
        String::from("the index of classes")
    })
}
