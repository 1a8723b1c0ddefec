//! The index of reconciliation scopes and their suspects (holders that a client's live set did not list).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;

use crate::ordered_index::{IndexKey, OrderedIndex};
use crate::record::{ReconcileScopeId, ReconcileScopeRecord, SuspectId, SuspectedOrphan, TenantId};
use crate::state::store::keys::{scope_key, suspect_holder_key, suspect_key};
use crate::state::store::tables::{InconsistencyReason, Tables};
use crate::types::{Scope, SuspectHolder};

/// The indexes of reconcile scopes and of their suspects, which are the holders that a client did not list as live.
#[derive(Debug, Default)]
pub(crate) struct SuspectIndex {
    /// Reconcile scopes by tenant and by their `canonical_scope_string`.
    pub(crate) scopes: OrderedIndex,
    /// Suspects by scope, kind (claim or owner) and name.
    pub(crate) suspects: OrderedIndex,
    /// Reconcile scopes as (log clock time of the last reconcile, id), oldest first.
    pub(crate) scopes_by_last_use: BTreeSet<(u64, ReconcileScopeId)>,
    /// The number of suspects in all scopes.
    pub(crate) count: usize,
    /// For each tenant with a reconcile scope: (number of scopes, number of suspects).
    pub(crate) counts_by_tenant: BTreeMap<TenantId, (usize, usize)>,
}

/// Encodes a reconcile's scope as a string. Two scopes have the same string exactly if they are equal.
pub(crate) fn canonical_scope_string(scope: &Scope) -> String {
    match scope {
        Scope::OwnerPrefix(prefix) => format!("owners {prefix}"),
        Scope::Labels(labels) => labels
            .iter()
            .fold(String::from("labels"), |form, (key, value)| {
                format!("{form} {}:{key} {}:{value}", key.len(), value.len())
            }),
    }
}

impl SuspectIndex {
    pub(crate) fn scope_add(
        &mut self,
        tables: &Tables,
        id: ReconcileScopeId,
        scope: &ReconcileScopeRecord,
    ) -> Result<(), InconsistencyReason> {
        if !self
            .scopes
            .insert(scope_key(scope), id, tables.scope_keys())
        {
            return Err("two scopes are one");
        }
        self.scopes_by_last_use.insert((scope.seen_ms, id));
        let share = self.counts_by_tenant.entry(scope.tenant).or_default();
        share.0 = share.0.saturating_add(1);
        Ok(())
    }

    pub(crate) fn scope_remove(&mut self, id: ReconcileScopeId, scope: &ReconcileScopeRecord) {
        let removed = self.scopes.remove(scope_key(scope), id);
        let seen = self.scopes_by_last_use.remove(&(scope.seen_ms, id));
        assert!(
            removed && seen,
            "a scope is indexed by its form and by its time"
        );
        if let Some(share) = self.counts_by_tenant.get_mut(&scope.tenant) {
            share.0 = share.0.saturating_sub(1);
            if *share == (0, 0) {
                self.counts_by_tenant.remove(&scope.tenant);
            }
        }
    }

    pub(crate) fn suspect_add(
        &mut self,
        tables: &Tables,
        id: SuspectId,
        suspect: &SuspectedOrphan,
    ) -> Result<(), InconsistencyReason> {
        let Some(scope) = tables.scopes.get(suspect.scope) else {
            return Err("a suspect has no scope");
        };
        if !self
            .suspects
            .insert(suspect_key(suspect), id, tables.suspect_keys())
        {
            return Err("a holder is a suspect twice");
        }
        self.count = self.count.saturating_add(1);
        let share = self.counts_by_tenant.entry(scope.tenant).or_default();
        share.1 = share.1.saturating_add(1);
        Ok(())
    }

    pub(crate) fn suspect_remove(
        &mut self,
        tables: &Tables,
        id: SuspectId,
        suspect: &SuspectedOrphan,
    ) {
        let removed = self.suspects.remove(suspect_key(suspect), id);
        assert!(removed, "a suspect is indexed by its key");
        self.count = self.count.saturating_sub(1);
        let tenant = tables.scopes.get(suspect.scope).map(|scope| scope.tenant);
        if let Some(share) = tenant.and_then(|tenant| self.counts_by_tenant.get_mut(&tenant)) {
            share.1 = share.1.saturating_sub(1);
        }
    }

    /// How many scopes and suspects a tenant has.
    pub(crate) fn scope_and_suspect_counts(&self, tenant: TenantId) -> (usize, usize) {
        self.counts_by_tenant
            .get(&tenant)
            .copied()
            .unwrap_or_default()
    }

    pub(crate) fn find_scope(
        &self,
        tables: &Tables,
        tenant: TenantId,
        scope: &Scope,
    ) -> Option<ReconcileScopeId> {
        let form = canonical_scope_string(scope);
        self.scopes.get(
            IndexKey::from_text(u64::from(tenant), &form),
            tables.scope_keys(),
        )
    }

    pub(crate) fn find_suspect(
        &self,
        tables: &Tables,
        scope: ReconcileScopeId,
        holder: &SuspectHolder,
    ) -> Option<SuspectId> {
        self.suspects
            .get(suspect_holder_key(scope, holder), tables.suspect_keys())
    }

    /// The suspects of a reconcile scope: first the claims by name, then the owners by name.
    pub(crate) fn suspects_of_scope(
        &self,
        tables: &Tables,
        scope: ReconcileScopeId,
    ) -> impl Iterator<Item = SuspectId> {
        let first = IndexKey::from_number(u64::from(scope) << 1_u32);
        self.suspects
            .iter_after(first, tables.suspect_keys())
            .take_while(move |id| {
                let suspect = tables.suspects.get(*id);
                suspect.is_some_and(|suspect| suspect.scope == scope)
            })
    }

    /// The scopes of a tenant.
    pub(crate) fn scopes_of_tenant(
        &self,
        tables: &Tables,
        tenant: TenantId,
    ) -> impl Iterator<Item = ReconcileScopeId> {
        self.scopes
            .iter_after(
                IndexKey::from_number(u64::from(tenant)),
                tables.scope_keys(),
            )
            .take_while(move |id| {
                let scope = tables.scopes.get(*id);
                scope.is_some_and(|scope| scope.tenant == tenant)
            })
    }
}
