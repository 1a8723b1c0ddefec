//! The index of reconciliation scopes and their suspects (holders that a client's live set did not list).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;

use crate::ordered_index::{Key, OrderedIndex};
use crate::record::{ScopeId, ScopeRecord, Suspect, SuspectId, TenantId};
use crate::state::store::keys::{holder_key, scope_key, suspect_key};
use crate::state::store::tables::{Contradiction, Tables};
use crate::types::{Scope, SuspectHolder};

/// The scopes and suspects of reconciliation.
#[derive(Debug, Default)]
pub(crate) struct SuspectIndex {
    /// Scopes by tenant and canonical form.
    pub(crate) scopes: OrderedIndex,
    /// Suspects by scope, kind and key.
    pub(crate) suspects: OrderedIndex,
    /// Scopes by time of last use.
    pub(crate) seen: BTreeSet<(u64, ScopeId)>,
    /// How many suspects there are.
    pub(crate) count: usize,
    /// The number of scopes and suspects of each tenant that has any.
    pub(crate) shares: BTreeMap<TenantId, (usize, usize)>,
}

/// The canonical form of a scope, which is equal exactly for equal scopes.
pub(crate) fn scope_form(scope: &Scope) -> String {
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
        id: ScopeId,
        scope: &ScopeRecord,
    ) -> Result<(), Contradiction> {
        if !self
            .scopes
            .insert(scope_key(scope), id, tables.scope_keys())
        {
            return Err("two scopes are one");
        }
        self.seen.insert((scope.seen_ms, id));
        let share = self.shares.entry(scope.tenant).or_default();
        share.0 = share.0.saturating_add(1);
        Ok(())
    }

    pub(crate) fn scope_remove(&mut self, id: ScopeId, scope: &ScopeRecord) {
        let removed = self.scopes.remove(scope_key(scope), id);
        let seen = self.seen.remove(&(scope.seen_ms, id));
        assert!(
            removed && seen,
            "a scope is indexed by its form and by its time"
        );
        if let Some(share) = self.shares.get_mut(&scope.tenant) {
            share.0 = share.0.saturating_sub(1);
            if *share == (0, 0) {
                self.shares.remove(&scope.tenant);
            }
        }
    }

    pub(crate) fn suspect_add(
        &mut self,
        tables: &Tables,
        id: SuspectId,
        suspect: &Suspect,
    ) -> Result<(), Contradiction> {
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
        let share = self.shares.entry(scope.tenant).or_default();
        share.1 = share.1.saturating_add(1);
        Ok(())
    }

    pub(crate) fn suspect_remove(&mut self, tables: &Tables, id: SuspectId, suspect: &Suspect) {
        let removed = self.suspects.remove(suspect_key(suspect), id);
        assert!(removed, "a suspect is indexed by its key");
        self.count = self.count.saturating_sub(1);
        let tenant = tables.scopes.get(suspect.scope).map(|scope| scope.tenant);
        if let Some(share) = tenant.and_then(|tenant| self.shares.get_mut(&tenant)) {
            share.1 = share.1.saturating_sub(1);
        }
    }

    /// How many scopes and suspects a tenant has.
    pub(crate) fn of_tenant(&self, tenant: TenantId) -> (usize, usize) {
        self.shares.get(&tenant).copied().unwrap_or_default()
    }

    pub(crate) fn scope_of(
        &self,
        tables: &Tables,
        tenant: TenantId,
        scope: &Scope,
    ) -> Option<ScopeId> {
        let form = scope_form(scope);
        self.scopes
            .get(Key::text(u64::from(tenant), &form), tables.scope_keys())
    }

    pub(crate) fn suspect_of(
        &self,
        tables: &Tables,
        scope: ScopeId,
        holder: &SuspectHolder,
    ) -> Option<SuspectId> {
        self.suspects
            .get(holder_key(scope, holder), tables.suspect_keys())
    }

    /// The suspects of a scope: claims by name, then owners by key.
    pub(crate) fn suspects_of(
        &self,
        tables: &Tables,
        scope: ScopeId,
    ) -> impl Iterator<Item = SuspectId> {
        let first = Key::number(u64::from(scope) << 1_u32);
        self.suspects
            .after(first, tables.suspect_keys())
            .take_while(move |id| {
                let suspect = tables.suspects.get(*id);
                suspect.is_some_and(|suspect| suspect.scope == scope)
            })
    }

    /// The scopes of a tenant.
    pub(crate) fn scopes_of(
        &self,
        tables: &Tables,
        tenant: TenantId,
    ) -> impl Iterator<Item = ScopeId> {
        self.scopes
            .after(Key::number(u64::from(tenant)), tables.scope_keys())
            .take_while(move |id| {
                let scope = tables.scopes.get(*id);
                scope.is_some_and(|scope| scope.tenant == tenant)
            })
    }
}
