//! Reads the parts of the inventory that a plan needs. An import may concern a small part of a large tenant.

use std::collections::{BTreeMap, BTreeSet};

use api::fields::PoolRef;
use api::views::{Allocation, Claim, Pool};
use client::{Client, Filter, Pager};
use ctl_core::context::{Context, collect};
use ctl_core::failure::CliError;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::{Phase, Purpose};

use super::allocations::{Allocations, HeldBlock, TakenBlock};
use super::claims::Inventory;
use super::pools::{ImportPoolIndex, covering_blocks};
use crate::args::Import;
use crate::facts::{Addresses, Fact, Network, SpaceHint, Subject};

/// The pools of a tenant by space, each read when the first fact asks for it.
pub(crate) struct Loader<'a> {
    context: &'a Context,
    import: &'a Import,
    pub(crate) pools: ImportPoolIndex,
    /// The spaces whose pools are up to date.
    loaded: BTreeSet<Name>,
}

impl<'a> Loader<'a> {
    pub(crate) fn new(context: &'a Context, import: &'a Import) -> Self {
        Self {
            context,
            import,
            pools: ImportPoolIndex::default(),
            loaded: BTreeSet::new(),
        }
    }

    /// Reads the pools of the spaces in which a fact may belong.
    pub(crate) async fn load_for(&mut self, fact: &Fact) -> Result<(), CliError> {
        let (default, is_forced) = (self.import.space(), self.import.pool.is_some());
        match &fact.subject {
            Subject::Network(Network::Pool(pool)) => {
                let space = self.pools.space_of_new_pool(pool, default);
                self.load(&space).await?
            }
            Subject::Network(Network::Subnet(subnet)) => self.load(&subnet.space).await?,
            Subject::Range(it) | Subject::Reservation(it, _) => self.load(&it.space).await?,
            Subject::Host(host) => {
                if let (SpaceHint::Scope(space) | SpaceHint::IfPresent(space), false) =
                    (&host.space, is_forced)
                {
                    self.load(space).await?;
                }
                match &host.space {
                    _ if is_forced || host.chooses_pool() => return Ok(()),
                    SpaceHint::Stated(space) => self.load(space).await?,
                    _ => self.load(default).await?,
                }
            }
        };
        Ok(())
    }

    /// Lists the blocks that are already taken in a fact's range or reservation, so that the fact can be claimed around
    /// them.
    pub(crate) async fn held_in(&self, fact: &Fact) -> Result<Vec<HeldBlock>, CliError> {
        let Some(Addresses { space, span, .. }) = fact.claimed_around_others() else {
            return Ok(Vec::new());
        };
        let mut held = Vec::new();
        for block in covering_blocks(*span) {
            if self
                .pools
                .pool_for_block(space, block)
                .is_some_and(|(_, pool)| pool.is_pending)
            {
                continue;
            }
            // For a single address, ask for the block that contains it, because that block may be larger.
            let (relation, addresses) = if block.is_single() {
                ("contains", block.first().to_string())
            } else {
                ("within", block.to_string())
            };
            let found = self.list_allocations(space, relation, addresses).await?;
            held.extend(
                found
                    .iter()
                    .filter(|it| it.purpose != Purpose::Child)
                    .map(|it| HeldBlock {
                        block: it.cidr.0,
                        claim: it.claim.as_ref().map(Name::to_string),
                        awaits_reclaim: it.awaits_reclaim(),
                    }),
            );
        }
        held.sort_by_key(|one| one.block);
        held.dedup();
        Ok(held)
    }

    /// Reads the pools of a space, unless they are already loaded.
    pub(crate) async fn load(&mut self, space: &Name) -> Result<&ImportPoolIndex, CliError> {
        if !self.loaded.contains(space) && !self.pools.searches_all_spaces() {
            let (client, tenant) = (&self.context.client, self.context.tenant()?);
            let filter = Filter::new().by("space", space.as_str());
            let page = |filter: Filter| async move { client.pool_list(tenant, &filter).await };
            let (pools, _) = collect(filter, None, page).await?;
            self.pools.replace_space_pools(space, pools);
            self.loaded.insert(space.clone());
        }
        Ok(&self.pools)
    }

    /// Reads the pools of all spaces, and those that other tenants share with this tenant. Returns `false` if the caller may not
    /// list the pools of other tenants.
    pub(crate) async fn load_all_spaces(&mut self) -> Result<bool, CliError> {
        let (client, tenant) = (&self.context.client, self.context.tenant()?);
        let of_all = |filter: Filter| async move { client.pool_list_all(&filter).await };
        let of_tenant = |filter: Filter| async move { client.pool_list(tenant, &filter).await };
        let (mut pools, sees_all) = match collect(Filter::new(), None, of_all).await {
            Err(CliError::Client(client::Error::Refused(problem))) if problem.status == 403 => {
                (collect(Filter::new(), None, of_tenant).await?.0, false)
            }
            listed => (listed?.0, true),
        };
        pools.retain(|pool| pool.is_usable_by(tenant));
        self.pools = ImportPoolIndex::of_all_spaces(tenant, pools);
        Ok(sees_all)
    }

    /// Reads the pool that `--pool` names. A refused request is not an error, because the caller may lack the right to
    /// read another tenant's pool.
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

    /// Returns a list filter for the space of the pool in `--pool`, or else for `--space`.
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
            None => self.import.space().clone(),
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

    /// Marks all loaded pools as outdated, so that they are read again when needed. Call this after creating or editing
    /// pools.
    pub(crate) fn invalidate(&mut self) {
        self.loaded.clear();
    }

    pub(crate) async fn list_allocations(
        &self,
        space: &Name,
        relation: &'static str,
        addresses: String,
    ) -> Result<Vec<Allocation>, CliError> {
        let (client, tenant) = (&self.context.client, self.context.tenant()?);
        let filter = Filter::new().by(relation, addresses);
        let filter = match &self.import.pool {
            None => filter.by("space", space.as_str()),
            Some(pool) if pool.tenant.is_none() => filter.by("pool", pool.name.as_str()),
            Some(_) => return Ok(Vec::new()),
        };
        let page = |filter: Filter| async move { client.allocation_list(tenant, &filter).await };
        Ok(collect(filter, None, page).await?.0)
    }
}

impl ImportPoolIndex {
    /// Lists the tenant's own pools in all spaces, in place of those that the index has.
    pub(crate) async fn reload(self, client: &Client, tenant: &Name) -> Result<Self, CliError> {
        let page = |filter| async move { client.pool_list(tenant, &filter).await };
        Ok(self.with_own_pools(collect(Filter::new(), None, page).await?.0, tenant))
    }
}

impl Inventory {
    /// Lists all pools and claims of a tenant. `restore_revision` is the first revision after the restore.
    pub async fn load(
        client: &Client,
        tenant: &Name,
        restore_revision: u64,
    ) -> Result<Self, CliError> {
        let mut inventory = Self::load_pools_only(client, tenant).await?;
        inventory
            .load_matching_claims(client, tenant, Filter::new(), restore_revision, |_| true)
            .await?;
        Ok(inventory)
    }

    pub(crate) async fn load_pools_only(client: &Client, tenant: &Name) -> Result<Self, CliError> {
        Ok(Self::new(
            ImportPoolIndex::default().reload(client, tenant).await?,
        ))
    }

    /// Lists the claims that match a filter, and keeps those whose block is wanted.
    pub(crate) async fn load_matching_claims(
        &mut self,
        client: &Client,
        tenant: &Name,
        filter: Filter,
        restore_revision: u64,
        is_wanted: impl Fn(Prefix) -> bool,
    ) -> Result<(), CliError> {
        let mut pager = Pager::new(filter);
        // After a restart, each claim replaces its earlier entry.
        while let Some(page) = pager
            .next_or_restart(|it| client.claim_list(tenant, it))
            .await?
        {
            for claim in page
                .items
                .iter()
                .filter(|it| is_wanted(it.status.allocated_cidr.0))
            {
                self.add_claim(claim, restore_revision);
            }
        }
        Ok(())
    }
}

impl Allocations {
    /// Lists the blocks in the tenant's pools.
    pub(crate) async fn load(client: &Client, tenant: &Name) -> Result<Self, CliError> {
        let mut all = Self::default();
        for_each_allocation(client, tenant, Filter::new(), |one| {
            if one.pool.tenant.is_none() {
                all.add_pool(one.pool.to_string())
                    .insert(one.cidr.0.first(), TakenBlock::new(one, tenant, tenant));
            }
        })
        .await?;
        Ok(all)
    }

    /// Adds the blocks of those `named` pools that belong to other tenants. Skips the pools that the caller may not
    /// read.
    pub(crate) async fn load_shared_pools(
        &mut self,
        client: &Client,
        tenant: &Name,
        named: impl Iterator<Item = &PoolRef>,
    ) -> Result<(), CliError> {
        let shared = named.filter_map(|it| Some((Name::new(it.tenant.as_ref()?).ok()?, &it.name)));
        for (owner, pool) in shared
            .filter(|(owner, _)| owner != tenant)
            .collect::<BTreeSet<_>>()
        {
            let (filter, mut blocks) = (Filter::new().by("pool", pool.as_str()), BTreeMap::new());
            let listed = for_each_allocation(client, &owner, filter, |one| {
                blocks.insert(one.cidr.0.first(), TakenBlock::new(one, &owner, tenant));
            });
            match listed.await {
                Ok(()) => *self.add_pool(format!("{owner}/{pool}")) = blocks,
                Err(client::Error::Refused(problem)) if matches!(problem.status, 403 | 404) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

/// The allocations of a pool that the tenant's claims do not show, by first address: reserved and released blocks, and those of
/// other tenants.
pub(crate) async fn fetch_allocations_without_claim(
    context: &Context,
    pool: &Pool,
) -> Result<BTreeMap<Address, Allocation>, CliError> {
    let (client, tenant) = (&context.client, context.tenant()?);
    let all = Filter::new().by("pool", pool.name.as_str());
    let filters = if pool.shared_with.is_empty() {
        vec![
            all.clone().by("purpose", "Reservation"),
            all.by("phase", "Released"),
        ]
    } else {
        vec![all]
    };
    let mut others = BTreeMap::new();
    for filter in filters {
        let page = |filter: Filter| async move { client.allocation_list(tenant, &filter).await };
        let found = collect(filter, None, page).await?.0.into_iter();
        let found = found.filter(|one| {
            one.purpose != Purpose::Child || one.tenant.is_some() || one.phase == Phase::Released
        });
        others.extend(found.map(|one| (one.cidr.0.first(), one)));
    }
    Ok(others)
}

/// Calls `each` for every allocation, and again for some of them if the listing has to begin again.
async fn for_each_allocation(
    client: &Client,
    tenant: &Name,
    filter: Filter,
    mut each: impl FnMut(&Allocation),
) -> Result<(), client::Error> {
    let mut pager = Pager::new(filter);
    while let Some(page) = pager
        .next_or_restart(|it| client.allocation_list(tenant, it))
        .await?
    {
        page.items.iter().for_each(&mut each);
    }
    Ok(())
}
