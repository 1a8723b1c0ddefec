//! Creates, edits and deletes tenants.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;

use crate::record::{Tenant, TenantId};
use crate::types::{
    EventKind, Name, ObjectKind, Outcome, Rejection, TenantChange, TenantEdit, TenantSpec,
};

use super::classes::commands::delete_tenant_classes;
use super::find::tenant_find_or_reject;
use super::store::journal::NewEvent;
use super::store::txn::Txn;
use super::validation;
use super::validation::{FieldProblems, check_label_counts};
use super::views::tenant_view;

pub(super) fn tenant_create(txn: &mut Txn<'_>, spec: &TenantSpec) -> Result<Outcome, Rejection> {
    let Ok(id) = tenant_find_or_reject(txn.store(), &spec.name) else {
        let id = tenant_create_commit(txn, spec);
        return Ok(Outcome::TenantCreated(Box::new(tenant_view(
            txn.store(),
            id,
        ))));
    };
    let store = txn.store();
    match first_differing_tenant_field(&store.tenant(id).spec, spec) {
        None => Ok(Outcome::TenantRepeated(Box::new(tenant_view(store, id)))),
        Some(field) => Err(Rejection::AlreadyExists {
            kind: ObjectKind::Tenant,
            name: spec.name.clone(),
            field: String::from(field),
        }),
    }
}

fn tenant_create_commit(txn: &mut Txn<'_>, spec: &TenantSpec) -> TenantId {
    let revision = txn.ensure_command_revision();
    let wall_ms = txn.store().clock().wall_ms();
    let text = txn.text_intern(spec.name.as_str());
    let serial = txn.issue_serial();
    let id = txn.tenant_insert(Tenant {
        spec: Arc::new(spec.clone()),
        serial,
        text,
        revision,
        created_revision: revision,
        reports: Arc::default(),
        roll_call: Arc::default(),
        created_at_ms: wall_ms,
        updated_at_ms: wall_ms,
    });
    record_tenant_event(txn, EventKind::TenantCreated, &spec.name);
    id
}

pub(super) fn tenant_delete(txn: &mut Txn<'_>, tenant: &Name) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let id = tenant_find_or_reject(store, tenant)?;
    let usage = store.index().tenant_usage(id).copied().unwrap_or_default();
    if usage.pools > 0 || usage.claims > 0 {
        return Err(Rejection::TenantInUse {
            tenant: tenant.clone(),
            pools: usage.pools,
            claims: usage.claims,
        });
    }
    txn.ensure_command_revision();
    let view = tenant_view(txn.store(), id);
    txn.remove_tenant_scopes(id);
    delete_tenant_classes(txn, id);
    txn.tenant_remove(id);
    record_tenant_event(txn, EventKind::TenantDeleted, tenant);
    Ok(Outcome::TenantDeleted(Box::new(view)))
}

fn record_tenant_event(txn: &mut Txn<'_>, kind: EventKind, tenant: &Name) {
    let tenant = txn.text_intern(tenant.as_str());
    txn.event_push(NewEvent::for_tenant_or_pool(kind, tenant, None));
}

pub(super) fn tenant_edit(txn: &mut Txn<'_>, edit: &TenantEdit) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let id = tenant_find_or_reject(store, &edit.tenant)?;
    let tenant = store.tenant(id);
    let spec = apply_tenant_changes(&tenant.spec, &edit.changes)?;
    if spec != *tenant.spec {
        let tenant = tenant.clone();
        let revision = txn.ensure_command_revision();
        txn.tenant_replace(
            id,
            Tenant {
                spec: Arc::new(spec),
                revision,
                updated_at_ms: txn.store().clock().wall_ms(),
                ..tenant
            },
        );
        record_tenant_event(txn, EventKind::TenantChanged, &edit.tenant);
    }
    Ok(Outcome::TenantEdited(Box::new(tenant_view(
        txn.store(),
        id,
    ))))
}

/// The first field in which the existing tenant differs from the request; `None` if the request is a retry.
fn first_differing_tenant_field(existing: &TenantSpec, spec: &TenantSpec) -> Option<&'static str> {
    let fields = [
        ("labels", existing.labels == spec.labels),
        ("annotations", existing.annotations == spec.annotations),
        ("description", existing.description == spec.description),
        ("quota", existing.quota == spec.quota),
    ];
    validation::first_differing_field(fields)
}

fn apply_tenant_changes(
    existing: &TenantSpec,
    changes: &[TenantChange],
) -> Result<TenantSpec, Rejection> {
    let mut spec = existing.clone();
    let mut problems = FieldProblems::default();
    for change in changes {
        match change {
            TenantChange::Name(name) => {
                problems.require_unchanged("name", name.as_ref() == Some(&spec.name));
            }
            TenantChange::Labels(labels) => labels.apply(&mut spec.labels),
            TenantChange::Annotations(annotations) => annotations.apply(&mut spec.annotations),
            TenantChange::Description(description) => spec.description.clone_from(description),
            TenantChange::QuotaPools(limit) => spec.quota.pools = *limit,
            TenantChange::QuotaClaims(limit) => spec.quota.claims = *limit,
            TenantChange::QuotaIpv4Addresses(limit) => spec.quota.ipv4_addresses = *limit,
            TenantChange::QuotaIpv6Prefixes64(limit) => spec.quota.ipv6_prefixes_64 = *limit,
        }
    }
    problems.into_result()?;
    check_label_counts(&spec.labels, &spec.annotations)?;
    Ok(spec)
}
