//! Every block that is taken in a tenant's pools. Unlike the tenant's claims, these include reserved and released blocks, and those
//! of other tenants.

use std::collections::{BTreeMap, BTreeSet};

use api::scalar::Time;
use api::views::Allocation;
use client::{Client, Filter, Pager};
use ctl_core::failure::CliError;
use ctl_import::ImportStep;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::Phase;

use crate::commands::inventory::Inventory;

/// Why a block is not free.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BlockUse {
    /// A claim or a child pool of the tenant has it.
    Own,
    /// Another tenant has it.
    Foreign,
    /// It is in its grace period, or retained.
    Released,
    /// The same, for another tenant.
    ForeignReleased,
    /// It is a current or former DHCP range.
    Dhcp,
    /// The pool reserves it for another reason.
    Reserved,
}

/// The parts of an allocation that a recovery needs. There may be millions.
#[derive(Debug, Clone, Copy)]
pub(super) struct TakenBlock {
    pub(super) block: Prefix,
    pub(super) used_as: BlockUse,
    pub(super) generation: u64,
    pub(super) revision: u64,
    pub(super) allocated_at: Time,
}

/// By pool, which is `TENANT/NAME` if it is another tenant's, and by first address.
#[derive(Debug)]
pub(super) struct Allocations(BTreeMap<String, BTreeMap<Address, TakenBlock>>);

impl Allocations {
    /// Lists the blocks in the pools of the inventory.
    pub(super) async fn load(
        client: &Client,
        tenant: &Name,
        inventory: &Inventory,
    ) -> Result<Self, CliError> {
        let names = inventory.pools.keys();
        let mut pools: BTreeMap<_, _> = names.map(|it| (it.clone(), BTreeMap::new())).collect();
        for_each_allocation(client, tenant, Filter::new(), |one| {
            if let Some(blocks) = pools.get_mut(&one.pool.to_string()) {
                blocks.insert(one.cidr.0.first(), TakenBlock::new(one, tenant, tenant));
            }
        })
        .await?;
        Ok(Self(pools))
    }

    /// Adds the pools of other tenants that the rows name, as far as the caller may read them.
    pub(super) async fn load_shared_pools(
        &mut self,
        client: &Client,
        tenant: &Name,
        steps: &[ImportStep],
    ) -> Result<(), CliError> {
        let named = steps.iter().filter_map(|step| match step {
            ImportStep::Claim { claim, .. } => claim.pool.as_ref(),
            ImportStep::Pool { pool, .. } => pool.parent.as_ref(),
            _ => None,
        });
        let shared = named.filter_map(|it| Some((Name::new(it.tenant.as_ref()?).ok()?, &it.name)));
        for (owner, pool) in shared.collect::<BTreeSet<_>>() {
            let (filter, mut blocks) = (Filter::new().by("pool", pool.as_str()), BTreeMap::new());
            let listed = for_each_allocation(client, &owner, filter, |one| {
                blocks.insert(one.cidr.0.first(), TakenBlock::new(one, &owner, tenant));
            });
            match listed.await {
                Ok(()) => drop(self.0.insert(format!("{owner}/{pool}"), blocks)),
                Err(client::Error::Refused(problem)) if matches!(problem.status, 403 | 404) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Why a row that must not replace another tenant's claim cannot be applied in a pool.
    pub(super) fn unreadable_reason(&self, pool: &str) -> Option<String> {
        let (owner, _) = pool.split_once('/')?;
        (!self.0.contains_key(pool)).then(|| {
            format!("the holders in pool {pool} cannot be read; recover tenant {owner} first, and use a token that may view it")
        })
    }

    pub(super) fn in_pool(&self, pool: &str) -> impl Iterator<Item = &TakenBlock> {
        self.0.get(pool).into_iter().flat_map(BTreeMap::values)
    }

    pub(super) fn overlapping(
        &self,
        pool: &str,
        block: Prefix,
    ) -> impl Iterator<Item = &TakenBlock> {
        let pool = self.0.get(pool).into_iter();
        let up_to = pool.flat_map(move |blocks| blocks.range(..=block.last()).rev());
        up_to
            .map(|(_, taken)| taken)
            .take_while(move |taken| taken.block.overlaps(block))
    }
}

impl TakenBlock {
    /// An allocation in a pool of `owner`, from the viewpoint of `tenant`.
    fn new(allocation: &Allocation, owner: &Name, tenant: &Name) -> Self {
        let is_own = allocation.tenant.as_ref().unwrap_or(owner) == tenant;
        let used_as = match (allocation.phase, is_own) {
            _ if allocation.is_dhcp_range() || allocation.is_former_dhcp_range() => BlockUse::Dhcp,
            _ if allocation.reserved_as.is_some() => BlockUse::Reserved,
            (Phase::Released, true) => BlockUse::Released,
            (Phase::Released, false) => BlockUse::ForeignReleased,
            (_, true) => BlockUse::Own,
            (_, false) => BlockUse::Foreign,
        };
        Self {
            block: allocation.cidr.0,
            used_as,
            generation: allocation.generation,
            revision: allocation.revision,
            allocated_at: allocation.allocated_at,
        }
    }

    pub(super) fn is_released(&self) -> bool {
        matches!(self.used_as, BlockUse::Released | BlockUse::ForeignReleased)
    }
}

async fn for_each_allocation(
    client: &Client,
    tenant: &Name,
    filter: Filter,
    mut each: impl FnMut(&Allocation),
) -> Result<(), client::Error> {
    let mut pager = Pager::new(filter);
    while let Some(page) = pager.next(|it| client.allocation_list(tenant, it)).await? {
        page.items.iter().for_each(&mut each);
    }
    Ok(())
}
