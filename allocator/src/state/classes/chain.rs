//! Finds or carves the pools that a class and its ancestor classes (its *chain*) have for a scope.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use alloc::{format, vec};

use crate::digest::RecordHasher;
use crate::record::{PoolBlock, PoolId, TenantId, table};
use crate::state::claims::expiry::with_expiry_sweep;
use crate::state::claims::recover::pool_recover;
use crate::state::class_rules::lookup::{
    carved_pool_scope, child_classes, class_find_or_reject, find_carved_pool,
};
use crate::state::class_rules::offers::pools_offering_class;
use crate::state::find::{pool_find, pool_find_or_reject};
use crate::state::pools::aliases::check_name_not_alias;
use crate::state::pools::closing::check_pool_open;
use crate::state::pools::create::pool_create;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::validation::invalid_field_rejection;
use crate::types::{
    ChildBlock, ClassSpec, Labels, NAME_BYTES_MAX, Name, PoolRef, PoolSource, PoolSpec, Prefix,
    Rejection,
};

/// The length of the suffix of a carved pool's name: a hyphen and a hash of eight hexadecimal digits.
const NAME_HASH_SUFFIX_BYTES: usize = 9;

/// The fields of a claim that determine which carved pools it uses, and how missing pools are carved.
#[derive(Clone, Copy)]
pub(super) struct CarvedPoolRequest<'a> {
    pub(super) tenant: TenantId,
    pub(super) scope: &'a Labels,
    /// The claim's exact block, around which missing pools are carved. With `None`, each parent pool chooses a block.
    pub(super) cidr: Option<Prefix>,
    pub(super) recovery: bool,
}

/// Returns the class's carved pool for a claim's scope. If the pool is missing, carves it and the missing pools above
/// it. After a rejection, the caller must roll back. The function recurses at most once per ancestor class.
pub(super) fn find_or_carve_pool_chain(
    txn: &mut Txn<'_>,
    class: &Name,
    place: CarvedPoolRequest<'_>,
) -> Result<PoolId, Rejection> {
    let store = txn.store();
    let class = Arc::clone(
        &store
            .tables()
            .class(class_find_or_reject(store, place.tenant, class)?)
            .spec,
    );
    if let Some(id) = find_carved_pool(store, place.tenant, &class, place.scope) {
        return Ok(id);
    }
    let parents = match &class.parent {
        Some(parent) => vec![find_or_carve_pool_chain(txn, parent, place)?],
        None => pools_offering_class(
            txn.store(),
            place.tenant,
            &class.name,
            place.scope,
            place.cidr,
        )?,
    };
    if !place.recovery {
        // Reject the claim if any candidate parent is closed, instead of skipping that parent: the scope may have got
        // its carved pool there after the backup.
        let mut parents = parents.iter();
        parents.try_for_each(|id| check_pool_open(txn.store().pool(*id)))?;
    }
    let (mut full, mut refused) = (None, None);
    for parent in parents {
        let spec = new_carved_pool_spec(txn.store(), &class, parent, place)?;
        let created = if place.recovery {
            pool_recover(txn, &spec)
        } else {
            with_expiry_sweep(txn, |txn| pool_create(txn, &spec))
        };
        match created {
            Ok(_) => return pool_find_or_reject(txn.store(), &spec.tenant, &spec.name),
            Err(refusal @ Rejection::PoolExhausted { .. }) => full = full.or(Some(refusal)),
            Err(refusal) => refused = refused.or(Some(refusal)),
        }
    }
    Err(full.or(refused).expect("a parent was tried"))
}

/// The specification of a new carved pool. Like a host's child pool, the carved pool inherits the parent's lifecycle
/// settings. If it allocates single addresses and the parent has a gateway or subnet, it gets `usable_only`, which
/// reserves the network and broadcast addresses.
fn new_carved_pool_spec(
    store: &Store,
    class: &ClassSpec,
    parent: PoolId,
    place: CarvedPoolRequest<'_>,
) -> Result<PoolSpec, Rejection> {
    let (parent, bits) = (store.pool(parent), class.family.bits());
    let length = class.length().expect("a class with poolPer has a length");
    let block = match place.cidr {
        None => ChildBlock::Length(length),
        Some(cidr) => {
            let around =
                Prefix::around(cidr.first(), length).filter(|pool_cidr| pool_cidr.contains(cidr));
            ChildBlock::Cidr(around.ok_or_else(|| {
                let allowed = format!("a block inside a /{length}");
                invalid_field_rejection("cidr", "is larger than the pools of the class", allowed)
            })?)
        }
    };
    let source = PoolSource::Child {
        parent: PoolRef {
            tenant: None,
            name: parent.spec.name.clone(),
        },
        block,
    };
    // Use the longest prefix length of any child class as the pool's default. The default matters because only a pool
    // of single addresses reserves its gateway. If a pool of wider blocks reserved its gateway, the first pool of the
    // next level could not be carved.
    let children = child_classes(store, place.tenant, &class.name);
    let below = children.map(|child| child.length().unwrap_or(bits)).max();
    let scope = carved_pool_scope(store, place.tenant, class, place.scope);
    let name = new_carved_pool_name(store, place.tenant, &class.name, &scope);
    Ok(PoolSpec {
        default_prefix_length: below,
        usable_only: below.is_none_or(|below| below == bits)
            && parent.blocks.iter().any(PoolBlock::has_gateway_or_subnet),
        lifecycle: parent.spec.lifecycle,
        max_retention_seconds: parent.spec.max_retention_seconds,
        carved_for: Some(class.name.clone()),
        reservations: class.reservations,
        scope,
        ..PoolSpec::new(class.tenant.clone(), name, source)
    })
}

/// An unused name for a carved pool that is also valid in Kubernetes: the class, the scope's values and a hash.
fn new_carved_pool_name(store: &Store, tenant: TenantId, class: &Name, scope: &Labels) -> Name {
    // Use only the last part of each scope value: `fra` for `Location.example.com/fra`.
    let values = scope.values().filter_map(|value| value.rsplit('/').next());
    let parts = [class.as_str()].into_iter().chain(values);
    let words =
        parts.flat_map(|part| part.split(|character: char| !character.is_ascii_alphanumeric()));
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    let mut stem: String = words.join("-").to_ascii_lowercase();
    stem.truncate(NAME_BYTES_MAX.saturating_sub(NAME_HASH_SUFFIX_BYTES));
    let mut digester = RecordHasher::default();
    let mut names = (0..=u64::MAX).filter_map(|attempt| {
        let hash =
            digester.hash_record(table::CLASSES_TABLE_ID, attempt, &(class, scope)) >> 96_u32;
        Name::new(&format!("{stem}-{hash:08x}")).ok()
    });
    let name = names.find(|name| {
        pool_find(store, tenant, name).is_none()
            && check_name_not_alias(store, tenant, name).is_ok()
    });
    name.expect("a tenant has fewer pools than there are hashes")
}
