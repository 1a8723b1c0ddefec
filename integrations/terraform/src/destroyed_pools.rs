//! Remembers which pools a plan destroys, and which claims or child pools it keeps in them. If a claim names its pool
//! by a literal string, Terraform plans the two in either order, so whichever comes second gets the warning.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::attributes::ResourceKind;
use crate::convert::tenant_qualified_name;
use crate::diagnostic::Diagnostic;
use crate::pool_destroy::not_empty_warning;

#[derive(Default)]
pub(crate) struct DestroyedPools {
    /// The IDs of the pools that the configuration removes or replaces.
    ids: BTreeSet<String>,
    /// Maps a pool's ID to one claim or child pool that the plan keeps in that pool.
    staying_holders: BTreeMap<String, String>,
    /// The warnings that wait for the plan of a pool's next claim or child pool, by the pool's ID.
    deferred_warnings: BTreeMap<String, Vec<Diagnostic>>,
}

impl DestroyedPools {
    /// Records that the plan destroys a pool. Returns a warning if the plan keeps a claim or child pool in that pool.
    pub(crate) fn record_destroy(&mut self, pool_id: &str) -> Option<Diagnostic> {
        self.ids.insert(pool_id.to_owned());
        self.warning(pool_id)
    }

    /// Stores the warnings about a pool's `-replace`, so that one of its claims or child pools can show them. A
    /// provider learns of `-replace` only in the pool's second plan, whose warnings Terraform drops.
    pub(crate) fn defer_warnings(&mut self, pool_id: &str, warnings: Vec<Diagnostic>) {
        self.deferred_warnings.insert(pool_id.to_owned(), warnings);
    }

    /// Records that the plan keeps a claim or child pool. Returns a warning if the plan destroys the pool that contains
    /// it, and any warnings that were deferred for that pool.
    pub(crate) fn record_staying_holder(
        &mut self,
        kind: ResourceKind,
        id: &str,
        planned: &Value,
    ) -> Vec<Diagnostic> {
        let source = planned["tenant"].as_str().zip(kind.source_attribute());
        let Some(pool_id) =
            source.and_then(|(tenant, name)| tenant_qualified_name(tenant, &planned[name]))
        else {
            return Vec::new();
        };
        self.staying_holders
            .insert(pool_id.clone(), format!("{} {id}", kind.noun()));
        let mut warnings = self.deferred_warnings.remove(&pool_id).unwrap_or_default();
        warnings.extend(self.warning(&pool_id));
        warnings
    }

    fn warning(&self, pool_id: &str) -> Option<Diagnostic> {
        let holder = self.staying_holders.get(self.ids.get(pool_id)?)?;
        let finding = format!(
            "The {holder} stays in the pool, unless -replace or a trigger replaces it. Remove it, or refer to its pool by the id \
             of the pool's resource."
        );
        Some(not_empty_warning(pool_id, &finding))
    }
}
