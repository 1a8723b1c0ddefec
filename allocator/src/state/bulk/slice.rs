//! Applies the write of a slice: a change of its pool, an atomic batch of its clusters' claims, and the clusters'
//! order. A slice is a `SliceConfig` of `KubeSlice`, stored as a pool with one claim for each Kubernetes cluster.
//!
//! The sender reads the pool first, and decides which of its claims are clusters. That is safe because the write is
//! rejected if the pool or its allocations have changed since that read.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::record::{Pool, PoolId};
use crate::state::find::{last_pool_change, pool_find_or_reject};
use crate::state::pools::create::pool_create;
use crate::state::pools::edit::pool_edit;
use crate::state::store::journal::NewEvent;
use crate::state::store::txn::Txn;
use crate::state::store::{State, Store};
use crate::state::validation::{
    check_expected_revision, count_limit_check, plan_blocked_rejection,
};
use crate::state::views::pools::pool_view;
use crate::types::{
    ClusterChanges, EventKind, Name, ObjectKind, Operation, Outcome, PoolCascade, PoolChange,
    PoolEdit, Rejection, SLICE_CLUSTERS_MAX, SLICE_GRACE_SECONDS, SLICE_METADATA_BYTES_MAX,
    SliceRecord, SliceVersion, SliceWrite, len_to_u64,
};

use super::batch::operations_apply_atomic;
use super::cascade::pool_cascade_delete;

impl State {
    /// The record that the last write of a `SliceConfig` stored with its pool; `None` if the pool does not exist or has
    /// no such record.
    pub fn slice_record<'s>(&'s self, tenant: &Name, pool: &Name) -> Option<&'s SliceRecord> {
        let store = &self.store;
        let id = pool_find_or_reject(store, tenant, pool).ok()?;
        store.pool(id).slice.as_deref()
    }
}

pub(crate) fn slice_write(txn: &mut Txn<'_>, write: &SliceWrite) -> Result<Outcome, Rejection> {
    txn.with_rollback_on_rejection(|txn| match write {
        SliceWrite::Create(spec, clusters) => {
            let Outcome::PoolCreated(_) = pool_create(txn, spec)? else {
                return Err(Rejection::AlreadyExists {
                    kind: ObjectKind::Pool,
                    name: spec.name.clone(),
                    field: String::from("name"),
                });
            };
            let id = open_slice_find(txn.store(), &spec.tenant, &spec.name)?;
            slice_clusters_change(txn, id, clusters)
        }
        SliceWrite::Update(version, changes, clusters) => {
            let store = txn.store();
            let id = unchanged_slice_find(store, version)?;
            let mut edit = PoolEdit {
                tenant: version.tenant.clone(),
                pool: version.pool.clone(),
                if_revision: None,
                changes: changes.clone(),
            };
            // A pool that was created by hand may have no grace period. Without a grace period, another claim could get
            // a leaving cluster's subnet at once.
            if store.pool(id).spec.lifecycle.grace() == 0 && !clusters.leaving.is_empty() {
                edit.changes
                    .push(PoolChange::GraceSeconds(Some(SLICE_GRACE_SECONDS)));
            }
            pool_edit(txn, &edit)?;
            slice_clusters_change(txn, id, clusters)
        }
        SliceWrite::Delete(version) => {
            let store = txn.store();
            unchanged_slice_find(store, version)?;
            let cascade = PoolCascade {
                tenant: version.tenant.clone(),
                pool: version.pool.clone(),
                if_revision: None,
                as_of_revision: store.meta().revision,
                limit: None,
            };
            pool_cascade_delete(txn, &cascade)
        }
    })
}

fn unchanged_slice_find(store: &Store, version: &SliceVersion) -> Result<PoolId, Rejection> {
    let id = open_slice_find(store, &version.tenant, &version.pool)?;
    check_expected_revision(Some(version.revision), last_pool_change(store, id))?;
    Ok(id)
}

/// Finds a slice's pool, and rejects the write if the pool is closed. A closed pool has the backup's list of clusters,
/// so even a removal by index could remove the wrong cluster.
fn open_slice_find(store: &Store, tenant: &Name, pool: &Name) -> Result<PoolId, Rejection> {
    let id = pool_find_or_reject(store, tenant, pool)?;
    if store.pool(id).is_closed() {
        return Err(Rejection::PoolClosed {
            tenant: tenant.clone(),
            pool: pool.clone(),
        });
    }
    Ok(id)
}

/// Releases the claims of the leaving clusters, creates the claims of the joining clusters, and stores the slice's
/// record. The caller must roll back after a rejection.
fn slice_clusters_change(
    txn: &mut Txn<'_>,
    id: PoolId,
    changes: &ClusterChanges,
) -> Result<Outcome, Rejection> {
    let record = &changes.record;
    for (what, count, limit) in [
        ("clusters", record.order.len(), SLICE_CLUSTERS_MAX),
        (
            "bytes of long annotations and managed fields",
            record.client_metadata.len(),
            SLICE_METADATA_BYTES_MAX,
        ),
    ] {
        count_limit_check(what, len_to_u64(count), len_to_u64(limit))?;
    }
    let spec = Arc::clone(&txn.store().pool(id).spec);
    let releases = changes.leaving.iter().cloned().map(Operation::ReleaseClaim);
    let claims = changes.joining.iter().cloned().map(Box::new);
    let operations: Vec<Operation> = releases.chain(claims.map(Operation::CreateClaim)).collect();
    let outcomes = operations_apply_atomic(txn, &spec.tenant, &operations)
        .map_err(reason_of_failed_operation)?;
    for (operation, outcome) in operations.iter().zip(&outcomes) {
        if !matches!(outcome, Outcome::ClaimCreated(view) | Outcome::ClaimReleased(view)
            if (&view.pool_tenant, &view.pool) == (&spec.tenant, &spec.name))
        {
            let claim = match operation {
                Operation::CreateClaim(claim) => &claim.name,
                Operation::ReleaseClaim(release) => &release.name,
            };
            return Err(plan_blocked_rejection(format!(
                "The claim {claim} would neither join nor leave the pool {}. It may belong to another pool.",
                spec.name
            )));
        }
    }
    // Look the pool up again, because a release can delete a carved pool.
    let id = pool_find_or_reject(txn.store(), &spec.tenant, &spec.name)?;
    slice_record_store(txn, id, record);
    Ok(Outcome::SliceWritten(
        Box::new(pool_view(txn.store(), id)),
        outcomes,
    ))
}

/// Stores the slice's record in its pool, if the record has changed. If the slice's write has changed nothing else,
/// also gives the pool a new revision and records an event.
fn slice_record_store(txn: &mut Txn<'_>, id: PoolId, record: &SliceRecord) {
    let before = txn.store().pool(id);
    if before.slice.as_deref() == Some(record) {
        return;
    }
    let mut pool = Pool {
        slice: Some(Arc::new(record.clone())),
        ..before.clone()
    };
    if !txn.has_new_revision() {
        (pool.revision, pool.updated_at_ms) =
            (txn.ensure_command_revision(), txn.store().clock().wall_ms());
        let tenant = txn.store().tenant(pool.tenant).text;
        let event = NewEvent::for_tenant_or_pool(EventKind::PoolChanged, tenant, pool.text);
        txn.event_push(event);
    }
    txn.pool_replace(id, pool);
}

fn reason_of_failed_operation(rejection: Rejection) -> Rejection {
    let Rejection::BatchRefused { reasons, .. } = rejection else {
        return rejection;
    };
    let failed = reasons
        .into_iter()
        .find(|reason| *reason != Rejection::NotApplied);
    failed.expect("a refused batch has a failed operation")
}
