//! Resolves the routing domain (space) of an imported row, and loads the pools of that space.

use std::collections::BTreeSet;

use api::views::{Claim, Pool};
use client::Filter;
use ctl_core::context::{Context, collect};
use ctl_core::failure::CliError;
use ipam_types::name::Name;
use ipam_types::view::Phase;
use serde_json::{Map, Value};

use crate::args::Import;
use crate::pools::ImportPoolIndex;

/// The pools of a tenant by space, each read when the first row asks for it.
pub(crate) struct SpacePoolCache<'a> {
    context: &'a Context,
    import: &'a Import,
    pub(crate) pools: ImportPoolIndex,
    /// The spaces whose pools are up to date.
    loaded: BTreeSet<Name>,
    /// Scopes that have no space here.
    scopes_without_space: BTreeSet<Name>,
}

/// Where a row belongs.
#[derive(Debug)]
pub(crate) struct RowPlacement {
    /// The space in which its pool is found.
    pub(crate) space: Name,
    /// An unused space that would separate the row from those it collides with.
    pub(crate) suggested_space: Option<Name>,
    /// A note to print once.
    pub(crate) remark: Option<String>,
}

impl<'a> SpacePoolCache<'a> {
    pub(crate) fn new(context: &'a Context, import: &'a Import) -> Self {
        Self {
            context,
            import,
            pools: ImportPoolIndex::default(),
            loaded: BTreeSet::new(),
            scopes_without_space: BTreeSet::new(),
        }
    }

    /// Reads the pools of a space, unless they are known.
    pub(crate) async fn load(&mut self, space: &Name) -> Result<&ImportPoolIndex, CliError> {
        if !self.loaded.contains(space) {
            let (client, tenant) = (&self.context.client, self.context.tenant()?);
            let filter = Filter::new().by("space", space.as_str());
            let page = |filter: Filter| async move { client.pool_list(tenant, &filter).await };
            let (pools, _) = collect(filter, None, page).await?;
            self.pools.replace_space_pools(space, &pools);
            self.loaded.insert(space.clone());
        }
        Ok(&self.pools)
    }

    /// Reads the pool that `--pool` names. That of another tenant may not be readable.
    pub(crate) async fn load_forced_pool(&mut self) -> Result<(), CliError> {
        let Some(pool) = &self.import.pool else {
            return Ok(());
        };
        let tenant = pool
            .tenant
            .as_deref()
            .and_then(|tenant| Name::new(tenant).ok());
        let tenant = tenant.as_ref().unwrap_or(self.context.tenant()?);
        let name = Name::new(&pool.name).map_err(|error| CliError::Usage(error.to_string()))?;
        match self.context.client.pool_show(tenant, &name).await {
            Ok(answer) => self.pools.set_forced_pool(Some(&answer.body)),
            Err(client::Error::Refused(_)) => self.pools.set_forced_pool(None),
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Selects the space of `--pool`, or else that of `--space`.
    async fn space_filter(&self) -> Result<Filter, CliError> {
        let own_pool = self.import.pool.as_ref().filter(|it| it.tenant.is_none());
        let space = match own_pool.and_then(|it| Name::new(&it.name).ok()) {
            Some(name) => {
                self.context
                    .client
                    .pool_show(self.context.tenant()?, &name)
                    .await?
                    .body
                    .status
                    .space
            }
            None => self.import.space.clone(),
        };
        Ok(Filter::new().by("space", space.as_str()))
    }

    pub(crate) async fn list_pools(&self) -> Result<Vec<Pool>, CliError> {
        let (client, tenant) = (&self.context.client, self.context.tenant()?);
        let page = |filter| async move { client.pool_list(tenant, &filter).await };
        Ok(collect(self.space_filter().await?, None, page).await?.0)
    }

    pub(crate) async fn list_claims(&self) -> Result<Vec<Claim>, CliError> {
        let (client, tenant) = (&self.context.client, self.context.tenant()?);
        let page = |filter| async move { client.claim_list(tenant, &filter).await };
        let (mut claims, _) = collect(self.space_filter().await?, None, page).await?;
        claims.retain(|it| it.status.phase != Phase::Released);
        Ok(claims)
    }

    /// Pools were created: they are read again when they are needed.
    pub(crate) fn invalidate(&mut self) {
        self.loaded.clear();
    }

    /// The space of a pool that is known.
    pub(crate) fn space_of_pool(&self, name: &str) -> Option<&Name> {
        let mut spaces = self.loaded.iter();
        spaces.find(|space| {
            self.pools
                .pools_in_space(space)
                .any(|pool| pool.name == name)
        })
    }

    /// Where the pool of a row is: in the space that it names, or in that of `--space`.
    pub(crate) async fn resolve_row_placement(
        &mut self,
        fields: &mut Map<String, Value>,
    ) -> Result<RowPlacement, CliError> {
        let mut named = |field: &str| {
            // An object is the scope of a class, which is a field of the claim.
            fields.get(field).filter(|value| !value.is_object())?;
            Name::new(fields.remove(field)?.as_str()?).ok()
        };
        let [stated, scope, namespace] = ["space", "scope", "spaceIfThere"].map(&mut named);
        let of = |space| RowPlacement {
            space,
            suggested_space: None,
            remark: None,
        };
        let import = self.import;
        let default = || of(import.space.clone());
        if let Some(space) = stated {
            return Ok(of(space));
        }
        // A space for a namespace is optional. A scope needs one, unless the row names a pool.
        let (Some(own), is_scope) = (scope.as_ref().or(namespace.as_ref()), scope.is_some()) else {
            return Ok(default());
        };
        let names_pool = fields.contains_key("pool") || fields.contains_key("poolSelector");
        let suggested_space = RowPlacement {
            suggested_space: Some(own.clone()),
            ..default()
        };
        if import.pool.is_some() {
            return Ok(suggested_space);
        }
        let pools = self.load(own).await?;
        if pools.pools_in_space(own).next().is_some() || (is_scope && !names_pool) {
            // In Milo one pool serves all scopes; in ipamd each space has its own. Another tenant's pool is used as named.
            let is_there = match fields.get("pool") {
                Some(Value::String(pool)) => {
                    pools.pools_in_space(own).any(|known| known.name == *pool)
                }
                other => other.is_some(),
            };
            if is_scope && !is_there {
                fields.remove("pool");
                fields.remove("poolSelector");
            }
            return Ok(of(own.clone()));
        }
        let is_new = is_scope && self.scopes_without_space.insert(own.clone());
        let remark = is_new.then(|| {
            format!("there is no space {own}: claims of that scope go to the pool that they name")
        });
        Ok(RowPlacement {
            remark,
            ..suggested_space
        })
    }
}
