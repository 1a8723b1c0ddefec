//! Suspends the draining of pools that an import has created, so that they accept the import's rows. A draining pool
//! refuses every row that is not from an export.

use client::Client;
use ctl_core::failure::CliError;
use ipam_types::name::Name;
use serde_json::json;

/// The draining pools that an import has created.
pub(super) struct DrainingPools<'a> {
    client: &'a Client,
    tenant: &'a Name,
    draining: Vec<Name>,
    /// The pools whose draining is suspended until the import ends.
    suspended: Vec<Name>,
}

impl<'a> DrainingPools<'a> {
    pub(super) fn new(client: &'a Client, tenant: &'a Name) -> Self {
        Self {
            client,
            tenant,
            draining: Vec::new(),
            suspended: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, pool: Name) {
        self.draining.push(pool);
    }

    /// Ends the draining of a pool, if this import has created that pool.
    pub(super) async fn suspend(&mut self, pool: &str) -> Result<(), CliError> {
        if let Some(index) = self.draining.iter().position(|name| name.as_str() == pool) {
            let (name, patch) = (self.draining.swap_remove(index), json!({ "drain": false }));
            self.client
                .pool_edit(self.tenant, &name, &patch, None)
                .await?;
            self.suspended.push(name);
        }
        Ok(())
    }

    /// Drains the suspended pools again.
    pub(super) async fn resume(&self) -> Result<(), CliError> {
        let patch = json!({ "drain": true });
        for pool in &self.suspended {
            self.client
                .pool_edit(self.tenant, pool, &patch, None)
                .await?;
        }
        Ok(())
    }
}
