//! Checks that the indexes change no result: a filtered list has the matching items of the unfiltered one, in the same
//! order, and a search that is narrowed to a tenant sees the same objects.

use std::collections::BTreeSet;
use std::fmt::Debug;

use allocator::State;
use allocator::search::{SearchCursor, Searched};
use ipam_types::answer::Rejection;
use ipam_types::filter::{AllocationFilter, ClaimFilter, PoolFilter, TenantFilter, TenantKey};
use ipam_types::history::{HistoryFilter, HoldingView};
use ipam_types::name::{Name, Owner};
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::{AllocationView, ClaimView, Page, Phase, PoolView, Purpose};

/// The number of items on a page. It is small, so that lists continue from many keys.
const PAGE_ITEM_COUNT: usize = 3;
/// The number of values of each kind that are tried as filters.
const VALUE_COUNT_MAX: usize = 6;

/// One filter that an index answers.
#[derive(Debug, Clone)]
enum Probe {
    Within(Prefix),
    /// The filter `contains`, with the block's first address.
    Contains(Prefix),
    Owner(Owner),
    /// The filter `pool` or `parent`.
    Pool(Name),
    /// The history's filter `claim`.
    Claim(Name),
}

/// The lists of one tenant, or those of all tenants.
#[derive(Clone, Copy)]
struct Lists<'a> {
    state: &'a State,
    tenant: Option<&'a Name>,
}

/// Checks the lists of each tenant and of all tenants, with filters that name what the state and its history have.
pub(super) fn check_lists(state: &State) -> Result<(), String> {
    let tenants =
        all_pages(|after| state.tenants(&TenantFilter::default(), after, PAGE_ITEM_COUNT));
    let probes = probes(state);
    for tenant in tenants
        .iter()
        .map(|view| Some(&view.spec.name))
        .chain([None])
    {
        let lists = Lists { state, tenant };
        let checked = (lists.check_pools(&probes))
            .and_then(|()| lists.check_claims(&probes))
            .and_then(|()| lists.check_allocations(&probes))
            .and_then(|()| lists.check_history(&probes))
            .and_then(|()| lists.check_search());
        checked.map_err(|difference| format!("in the tenant {tenant:?}, {difference}"))?;
    }
    Ok(())
}

fn probes(state: &State) -> Vec<Probe> {
    let everywhere = Lists {
        state,
        tenant: None,
    };
    let (history, pools) = (everywhere.history(None), everywhere.pools(None));
    let cidrs = pools
        .iter()
        .flat_map(|pool| &pool.cidrs)
        .map(|view| view.cidr);
    let blocks = || spread(history.iter().map(|item| item.cidr).chain(cidrs.clone()));
    let wider = blocks()
        .filter_map(|block| Prefix::around(block.first(), block.length().saturating_sub(2)));
    let aliases = pools
        .iter()
        .flat_map(|pool| &pool.spec.aliases)
        .map(|alias| alias.name.clone());
    let names = spread(history.iter().map(|item| item.pool.clone())).chain(spread(aliases));
    (blocks().chain(wider).map(Probe::Within))
        .chain(blocks().map(Probe::Contains))
        .chain(spread(history.iter().filter_map(|item| item.owner.clone())).map(Probe::Owner))
        .chain(names.map(Probe::Pool))
        .chain(spread(history.iter().map(|item| item.holder.1.clone())).map(Probe::Claim))
        .collect()
}

/// Up to [`VALUE_COUNT_MAX`] distinct values, evenly spread over their order.
fn spread<T: Ord>(values: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
    let distinct: BTreeSet<T> = values.collect();
    let step = distinct.len().div_ceil(VALUE_COUNT_MAX).max(1);
    distinct.into_iter().step_by(step)
}

impl Probe {
    fn within(&self) -> Option<Prefix> {
        if let Self::Within(block) = self {
            Some(*block)
        } else {
            None
        }
    }

    fn contains(&self) -> Option<Address> {
        if let Self::Contains(block) = self {
            Some(block.first())
        } else {
            None
        }
    }

    fn owner(&self) -> Option<Owner> {
        if let Self::Owner(owner) = self {
            Some(owner.clone())
        } else {
            None
        }
    }

    fn pool(&self) -> Option<Name> {
        if let Self::Pool(name) = self {
            Some(name.clone())
        } else {
            None
        }
    }

    fn claim(&self) -> Option<Name> {
        if let Self::Claim(name) = self {
            Some(name.clone())
        } else {
            None
        }
    }

    /// Whether an item with this block and owner passes. `is_in_pool` tests the name of its pool or parent.
    fn accepts(
        &self,
        block: Prefix,
        owner: Option<&Owner>,
        is_in_pool: impl Fn(&Name) -> bool,
    ) -> bool {
        match self {
            Self::Within(within) => within.contains(block),
            Self::Contains(contained) => block.contains_address(contained.first()),
            Self::Owner(wanted) => owner == Some(wanted),
            Self::Pool(name) => is_in_pool(name),
            Self::Claim(_) => true,
        }
    }
}

impl Lists<'_> {
    fn check_pools(self, probes: &[Probe]) -> Result<(), String> {
        let blocks = Lists {
            tenant: None,
            ..self
        }
        .allocations(None);
        let has_parent = |pool: &PoolView, name: &Name| {
            let child = Some((pool.spec.tenant.clone(), pool.spec.name.clone()));
            let mut carved = blocks.iter().filter(|block| block.child == child);
            carved.next().is_some_and(|block| {
                self.names_pool(name, (&block.tenant, &block.pool), pool.cidrs[0].cidr)
            })
        };
        compare(
            "pools",
            probes,
            |probe| self.pools(probe),
            |probe, pool| {
                let mut cidrs = pool.cidrs.iter();
                cidrs.any(|view| {
                    probe.accepts(view.cidr, pool.spec.owner.as_ref(), |name| {
                        has_parent(pool, name)
                    })
                })
            },
        )
    }

    fn check_claims(self, probes: &[Probe]) -> Result<(), String> {
        let matches = |probe: &Probe, claim: &ClaimView| {
            let is_in_pool =
                |name: &Name| self.names_pool(name, (&claim.pool_tenant, &claim.pool), claim.block);
            probe.accepts(claim.block, claim.spec.owner.as_ref(), is_in_pool)
        };
        compare("claims", probes, |probe| self.claims(probe, None), matches)?;
        let released = |probe: Option<&Probe>| self.claims(probe, Some(Phase::Released));
        compare("released claims", probes, released, matches)
    }

    fn check_allocations(self, probes: &[Probe]) -> Result<(), String> {
        let list = |probe: Option<&Probe>| {
            let mut items = self.allocations(probe);
            // Only the list of an owner has range claims, which take no space in their pool.
            items.retain(|item| !self.is_range_claim(item));
            items
        };
        compare("allocations", probes, list, |probe, item| {
            let owner = item
                .owner
                .as_ref()
                .filter(|_| self.may_see(item.holder_tenant()));
            probe.accepts(item.cidr, owner, |name| {
                self.names_pool(name, (&item.tenant, &item.pool), item.cidr)
            })
        })
    }

    fn check_history(self, probes: &[Probe]) -> Result<(), String> {
        // Without a filter and a tenant, the history is scanned.
        let generations = |items: Vec<HoldingView>| -> BTreeSet<u64> {
            items.iter().map(|item| item.generation).collect()
        };
        let mut scanned = Lists {
            tenant: None,
            ..self
        }
        .history(None);
        scanned
            .retain(|item| self.may_see(Some(&item.tenant)) || self.may_see(Some(&item.holder.0)));
        if generations(scanned) != generations(self.history(None)) {
            return Err("the history differs from that of all tenants".to_owned());
        }
        compare(
            "history",
            probes,
            |probe| self.history(probe),
            |probe, item| {
                let is_own = self.may_see(Some(&item.holder.0));
                match probe {
                    Probe::Within(block) => block.overlaps(item.cidr),
                    Probe::Contains(block) => item.cidr.contains_address(block.first()),
                    Probe::Owner(owner) => is_own && item.owner.as_ref() == Some(owner),
                    Probe::Pool(name) => item.pool == *name || self.has_both_names(item, name),
                    Probe::Claim(name) => {
                        is_own && item.purpose != Purpose::Child && item.holder.1 == *name
                    }
                }
            },
        )
    }

    fn check_search(self) -> Result<(), String> {
        let history = self.state.searched_history();
        let places = |searched: &Searched| {
            let (mut places, mut next) = (Vec::new(), Some(SearchCursor::default()));
            while let Some(cursor) = next {
                next = searched.look(cursor, 100, &mut |place, _| places.push(place));
            }
            places.extend(history.records(searched).flatten().map(|(place, _)| place));
            places
        };
        let mut searched = self.state.searched(self.tenant).expect("the tenant exists");
        let scanned = places(&searched);
        while !self.state.narrow_search(&mut searched, PAGE_ITEM_COUNT) {}
        (places(&searched) == scanned)
            .then_some(())
            .ok_or("a narrowed search sees other objects".to_owned())
    }

    /// Whether the filters of these lists match the names and owners of a tenant.
    fn may_see(self, tenant: Option<&Name>) -> bool {
        self.tenant.is_none() || self.tenant == tenant
    }

    /// Whether `name` stands for a pool, which is given with its tenant, at a block.
    fn names_pool(self, name: &Name, (tenant, pool): (&Name, &Name), block: Prefix) -> bool {
        let view = self.state.pool(tenant, pool).expect("a listed pool exists");
        self.may_see(Some(tenant)) && view.spec.matches_name_or_alias(name, block)
    }

    /// Whether one pool has both `name` and the name of the item's pool, at the item's block.
    fn has_both_names(self, item: &HoldingView, name: &Name) -> bool {
        let Ok(named) = self.state.pool(&item.tenant, &item.pool) else {
            return false;
        };
        let mut pools = named
            .alias_of
            .iter()
            .chain(named.alias_of.is_empty().then_some(&item.pool));
        pools.any(|pool| {
            let spec = self
                .state
                .pool(&item.tenant, pool)
                .expect("an alias has pools")
                .spec;
            [name, &item.pool]
                .iter()
                .all(|name| spec.matches_name_or_alias(name, item.cidr))
        })
    }

    fn is_range_claim(self, item: &AllocationView) -> bool {
        let claim = item
            .claim
            .as_ref()
            .and_then(|(tenant, name)| self.state.claim(tenant, name).ok());
        claim.is_some_and(|claim| claim.generation == item.generation && claim.spec.is_range())
    }

    fn pools(self, probe: Option<&Probe>) -> Vec<PoolView> {
        let filter = PoolFilter {
            within: probe.and_then(Probe::within),
            contains: probe.and_then(Probe::contains),
            owner: probe.and_then(Probe::owner),
            parent: probe.and_then(Probe::pool),
            ..PoolFilter::default()
        };
        self.read(
            |tenant, after| {
                self.state
                    .lists()
                    .pools(tenant, &filter, after, PAGE_ITEM_COUNT)
            },
            |after| {
                self.state
                    .lists()
                    .pools_everywhere(&filter, after, PAGE_ITEM_COUNT)
            },
        )
    }

    fn claims(self, probe: Option<&Probe>, phase: Option<Phase>) -> Vec<ClaimView> {
        let filter = ClaimFilter {
            within: probe.and_then(Probe::within),
            contains: probe.and_then(Probe::contains),
            owner: probe.and_then(Probe::owner),
            pool: probe.and_then(Probe::pool),
            phase,
            ..ClaimFilter::default()
        };
        self.read(
            |tenant, after| {
                self.state
                    .lists()
                    .claims(tenant, &filter, after, PAGE_ITEM_COUNT)
            },
            |after| {
                self.state
                    .lists()
                    .claims_everywhere(&filter, after, PAGE_ITEM_COUNT)
            },
        )
    }

    fn allocations(self, probe: Option<&Probe>) -> Vec<AllocationView> {
        let filter = AllocationFilter {
            within: probe.and_then(Probe::within),
            contains: probe.and_then(Probe::contains),
            owner: probe.and_then(Probe::owner),
            pool: probe.and_then(Probe::pool),
            ..AllocationFilter::default()
        };
        self.read(
            |tenant, after| {
                self.state
                    .lists()
                    .allocations(tenant, &filter, after, PAGE_ITEM_COUNT)
            },
            |after| {
                self.state
                    .lists()
                    .allocations_everywhere(&filter, after, PAGE_ITEM_COUNT)
            },
        )
    }

    fn history(self, probe: Option<&Probe>) -> Vec<HoldingView> {
        let address = probe.and_then(Probe::contains).map(Prefix::single);
        let filter = HistoryFilter {
            tenant: self.tenant.cloned(),
            cidr: probe.and_then(Probe::within).or(address),
            owner: probe.and_then(Probe::owner),
            pool: probe.and_then(Probe::pool),
            claim: probe.and_then(Probe::claim),
            ..HistoryFilter::default()
        };
        all_pages(|after| self.state.lists().history(&filter, after, PAGE_ITEM_COUNT))
    }

    /// All items of the tenant's list, or of the list of all tenants.
    fn read<T, K>(
        self,
        of_tenant: impl Fn(&Name, Option<&K>) -> Result<Page<T, K>, Rejection>,
        of_all: impl Fn(Option<&TenantKey<K>>) -> Page<T, TenantKey<K>>,
    ) -> Vec<T> {
        match self.tenant {
            Some(tenant) => all_pages(|after| of_tenant(tenant, after).expect("the tenant exists")),
            None => all_pages(of_all),
        }
    }
}

/// Compares each filtered list with the items of the unfiltered one that `matches` accepts.
fn compare<T: PartialEq + Debug>(
    what: &str,
    probes: &[Probe],
    list: impl Fn(Option<&Probe>) -> Vec<T>,
    matches: impl Fn(&Probe, &T) -> bool,
) -> Result<(), String> {
    let all = list(None);
    for probe in probes {
        let expected: Vec<&T> = all.iter().filter(|item| matches(probe, item)).collect();
        let listed = list(Some(probe));
        if !listed.iter().eq(expected.iter().copied()) {
            return Err(format!(
                "the {what} with {probe:?} are {listed:#?} instead of {expected:#?}"
            ));
        }
    }
    Ok(())
}

fn all_pages<T, K>(page: impl Fn(Option<&K>) -> Page<T, K>) -> Vec<T> {
    let Page {
        mut items,
        mut next,
    } = page(None);
    while next.is_some() {
        let more = page(next.as_ref());
        items.extend(more.items);
        next = more.next;
    }
    items
}
