//! Resolves the routing domain (space) of an imported row, and loads the pools of that space.

use std::collections::BTreeSet;

use allocator::name::Name;
use client::Filter;
use serde_json::{Map, Value};

use super::pools::Pools;
use crate::args::Import;
use crate::context::{Context, collect};
use crate::failure::Failure;

/// The pools of a tenant by space, each read when the first row asks for it.
pub(super) struct Spaces<'a> {
    context: &'a Context,
    import: &'a Import,
    pub(super) pools: Pools,
    /// The spaces whose pools are up to date.
    loaded: BTreeSet<Name>,
    /// Scopes that have no space here.
    missing: BTreeSet<Name>,
}

/// Where a row belongs.
#[derive(Debug)]
pub(super) struct Placement {
    /// The space in which its pool is found.
    pub(super) space: Name,
    /// An unused space that would separate the row from those it collides with.
    pub(super) apart: Option<Name>,
    /// A note to print once.
    pub(super) remark: Option<String>,
}

impl<'a> Spaces<'a> {
    pub(super) fn new(context: &'a Context, import: &'a Import) -> Self {
        Self {
            context,
            import,
            pools: Pools::default(),
            loaded: BTreeSet::new(),
            missing: BTreeSet::new(),
        }
    }

    /// Reads the pools of a space, unless they are known.
    pub(super) async fn load(&mut self, space: &Name) -> Result<&Pools, Failure> {
        if !self.loaded.contains(space) {
            let (client, tenant) = (&self.context.client, self.context.tenant()?);
            let filter = Filter::new().by("space", space.as_str());
            let page = |filter: Filter| async move { client.pool_list(tenant, &filter).await };
            let (pools, _) = collect(filter, None, page).await?;
            self.pools.set(space, &pools);
            self.loaded.insert(space.clone());
        }
        Ok(&self.pools)
    }

    /// Reads the pool that `--pool` names. That of another tenant may not be readable.
    pub(super) async fn load_forced(&mut self) -> Result<(), Failure> {
        let Some(pool) = &self.import.pool else {
            return Ok(());
        };
        let tenant = pool
            .tenant
            .as_deref()
            .and_then(|tenant| Name::new(tenant).ok());
        let tenant = tenant.as_ref().unwrap_or(self.context.tenant()?);
        let name = Name::new(&pool.name).map_err(|error| Failure::Usage(error.to_string()))?;
        match self.context.client.pool_show(tenant, &name).await {
            Ok(answer) => self.pools.force(Some(&answer.body)),
            Err(client::Error::Refused(_)) => self.pools.force(None),
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Pools were created: they are read again when they are needed.
    pub(super) fn changed(&mut self) {
        self.loaded.clear();
    }

    /// The space of a pool that is known.
    pub(super) fn of_pool(&self, name: &str) -> Option<&Name> {
        let mut spaces = self.loaded.iter();
        spaces.find(|space| self.pools.of(space).any(|pool| pool.name == name))
    }

    /// Where the pool of a row is: in the space that it names, or in that of `--space`.
    pub(super) async fn place(
        &mut self,
        fields: &mut Map<String, Value>,
    ) -> Result<Placement, Failure> {
        let mut named = |field: &str| {
            // An object is the scope of a class, which is a field of the claim.
            fields.get(field).filter(|value| !value.is_object())?;
            Name::new(fields.remove(field)?.as_str()?).ok()
        };
        let [stated, scope, namespace] = ["space", "scope", "spaceIfThere"].map(&mut named);
        let of = |space| Placement {
            space,
            apart: None,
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
        let apart = Placement {
            apart: Some(own.clone()),
            ..default()
        };
        if import.pool.is_some() {
            return Ok(apart);
        }
        let pools = self.load(own).await?;
        if pools.of(own).next().is_some() || (is_scope && !names_pool) {
            // In Milo one pool serves all scopes; in ipamd each space has its own. Another tenant's pool is used as named.
            let is_there = match fields.get("pool") {
                Some(Value::String(pool)) => pools.of(own).any(|known| known.name == *pool),
                other => other.is_some(),
            };
            if is_scope && !is_there {
                fields.remove("pool");
                fields.remove("poolSelector");
            }
            return Ok(of(own.clone()));
        }
        let is_new = is_scope && self.missing.insert(own.clone());
        let remark = is_new.then(|| {
            format!("there is no space {own}: claims of that scope go to the pool that they name")
        });
        Ok(Placement { remark, ..apart })
    }
}
