//! Reads the objects of each kind from the state.
//!
//! Views are taken under the state's lock, and rendered as objects afterwards.

use allocator::State;
use allocator::memory::ViewBytes;
use allocator::state::{ClaimBlock, ClaimOutline, ListKey, Lists, PoolOutline};
use api::fields::SPEC_ANNOTATION;
use api::kube::metadata;
use api::kube::options::{ReleasedBlocks, Selection};
use api::kube::{
    Kind, ip_allocation, ip_claim, ip_class, ip_pool, slice_config, slice_ipam, worker_slice_config,
};
use ipam_types::answer::{Outcome, Rejection};
use ipam_types::class::ClassView;
use ipam_types::filter::{AllocationFilter, LabelSelector};
use ipam_types::lifecycle::ReclaimPolicy;
use ipam_types::name::Name;
use ipam_types::slice::SliceRecord;
use ipam_types::view::{AllocationView, ClaimView, Page, Phase, PoolView, Purpose};
use serde_json::Value;

use super::slices::{self, ClusterSubnet};
use crate::http::read::{ALLOCATIONS_PER_LOCK, POOLS_PER_LOCK};

/// A Kubernetes kind that ipamd serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ResourceKind {
    Pools,
    Claims,
    Allocations,
    Slices,
    SliceConfigs,
    Workers,
    Classes,
}

/// The state's record of one object.
#[derive(Debug)]
pub(super) enum KubeObjectRecord {
    Pool(Box<PoolView>),
    Claim(Box<ClaimView>),
    Allocation(Box<ClaimBlock>),
    Slice(Box<PoolView>, Vec<AllocationView>),
    SliceConfig(Box<PoolView>, SliceRecord),
    Worker(Box<ClusterSubnet>),
    Class(Box<ClassView>),
}

impl ResourceKind {
    pub(super) const ALL: &[Self] = &[
        Self::Pools,
        Self::Claims,
        Self::Allocations,
        Self::Classes,
        Self::Slices,
        Self::SliceConfigs,
        Self::Workers,
    ];

    pub(super) fn kind(self) -> &'static Kind {
        match self {
            Self::Pools => &ip_pool::KIND,
            Self::Claims => &ip_claim::KIND,
            Self::Allocations => &ip_allocation::KIND,
            Self::Slices => &slice_ipam::KIND,
            Self::SliceConfigs => &slice_config::KIND,
            Self::Workers => &worker_slice_config::KIND,
            Self::Classes => &ip_class::KIND,
        }
    }

    /// Reads one step of a list: at most `limit` records after the key `after`. The records include all that have the
    /// selected namespace and name, but the caller must still apply the selectors. With `changed_at`, returns only the
    /// records that this revision may have changed without naming them in an event.
    pub(super) fn list_records_page(
        self,
        lists: &Lists<'_>,
        tenant: &Name,
        selection: &Selection,
        changed_at: Option<u64>,
        after: Option<&ListKey>,
        limit: usize,
    ) -> Result<Page<KubeObjectRecord, ListKey>, Rejection> {
        let (state, after_name) = (lists.state(), after.map(|key| &key.name));
        let (mut items, next): (Vec<_>, _) = match (
            self,
            selection.namespace.as_deref(),
            selection.name.as_deref(),
        ) {
            (Self::Pools | Self::Slices | Self::SliceConfigs, _, Some(name)) => {
                let pool = Name::new(name)
                    .ok()
                    .and_then(|name| state.pool(tenant, &name).ok());
                (
                    Vec::from_iter(
                        pool.and_then(|pool| self.record_for_pool(state, pool, selection)),
                    ),
                    None,
                )
            }
            (Self::Pools | Self::Slices | Self::SliceConfigs, _, None) => {
                // Read slices one at a time, because each may come with thousands of allocations.
                let step = if self == Self::Pools {
                    POOLS_PER_LOCK
                } else {
                    1
                };
                let with_aliases = self.lists_aliases(selection);
                let is_wanted = |pool: PoolOutline<'_>| {
                    let is_selected = match changed_at {
                        Some(revision) => pool.last_change() == revision,
                        None => self.may_select_pool(selection, pool),
                    };
                    // Always include a pool that has aliases, because an alias also changes when another of its pools
                    // does.
                    is_selected || (with_aliases && pool.has_aliases())
                };
                let Page { items, next } =
                    lists.pools_by_last_change(tenant, &is_wanted, after_name, limit.min(step))?;
                let aliases: Vec<PoolView> = items
                    .iter()
                    .filter(|_| with_aliases)
                    .flat_map(|pool| pool_views_for_aliases(state, pool))
                    .collect();
                let pools = items.into_iter().chain(aliases);
                let records = pools.filter_map(|pool| self.record_for_pool(state, pool, selection));
                (records.collect(), next)
            }
            (Self::Classes, _, Some(name)) => {
                let class = Name::new(name)
                    .ok()
                    .and_then(|name| state.class(tenant, &name).ok());
                (
                    Vec::from_iter(class.map(Box::new).map(KubeObjectRecord::Class)),
                    None,
                )
            }
            (Self::Classes, _, None) => {
                let all = LabelSelector::default();
                let page = lists.classes(tenant, &all, after_name, limit.min(POOLS_PER_LOCK))?;
                let classes = page.items.into_iter().map(Box::new);
                (classes.map(KubeObjectRecord::Class).collect(), page.next)
            }
            (Self::Claims, Some(namespace), Some(name)) => {
                let name = Name::new(&metadata::claim_name(namespace, name)).ok();
                let claim = name.and_then(|name| state.claim(tenant, &name).ok());
                (
                    Vec::from_iter(claim.map(Box::new).map(KubeObjectRecord::Claim)),
                    None,
                )
            }
            (Self::Workers, _, Some(name)) => {
                let subnet = slices::worker_named(state, tenant, name);
                (Vec::from_iter(subnet.map(KubeObjectRecord::from)), None)
            }
            (Self::Workers, _, None) => {
                let Page { items, next } =
                    slices::possible_cluster_claims(lists, tenant, after, limit)?;
                let subnets = items
                    .iter()
                    .filter_map(|it| slices::worker_of_claim(state, &it.view));
                let items = subnets.map(KubeObjectRecord::from).collect();
                return Ok(Page { items, next });
            }
            (Self::Claims | Self::Allocations, ..) => {
                return self.list_blocks_page(lists, tenant, selection, changed_at, after, limit);
            }
        };
        // Skip records that were edited after `changed_at`, because the later edit has its own event.
        items.retain(|record| changed_at.is_none_or(|revision| record.revision() <= revision));
        Ok(Page {
            items,
            next: next.map(ListKey::from),
        })
    }

    fn list_blocks_page(
        self,
        lists: &Lists<'_>,
        tenant: &Name,
        selection: &Selection,
        changed_at: Option<u64>,
        after: Option<&ListKey>,
        limit: usize,
    ) -> Result<Page<KubeObjectRecord, ListKey>, Rejection> {
        let (namespace, name) = (selection.namespace.as_deref(), selection.name.as_deref());
        let is_wanted = |claim: ClaimOutline<'_>| {
            let has_name = namespace.is_none_or(|namespace| {
                let claim = metadata::name_in(namespace, claim.name().as_str());
                claim.is_some_and(|claim| {
                    name.is_none_or(|name| name.starts_with(&ip_allocation::name(namespace, claim)))
                })
            });
            // Apply the selectors only for a list. A watch (`changed_at`) also needs the changed objects that have left
            // the selection.
            has_name && (changed_at.is_some() || self.may_select_claim(selection, claim))
        };
        // The claims of a namespace are adjacent, since their names begin with it.
        let prefix = namespace.map_or_else(String::new, |it| metadata::claim_name(it, ""));
        let start = Name::new(&prefix).ok().map(ListKey::from);
        let (after, limit) = (after.or(start.as_ref()), limit.min(ALLOCATIONS_PER_LOCK));
        let page = lists.allocations_by_claim(tenant, &is_wanted, changed_at, after, limit)?;
        let records = page.items.into_iter().filter_map(|block| match self {
            Self::Allocations => is_listed_block(lists.state(), &block, selection)
                .then(|| KubeObjectRecord::Allocation(Box::new(block))),
            _ => (block.view.phase != Phase::Released)
                .then(|| KubeObjectRecord::Claim(Box::new(block.view))),
        });
        Ok(Page {
            items: records.collect(),
            next: page
                .next
                .filter(|key| key.name.as_str().starts_with(&prefix)),
        })
    }

    /// Whether the selectors may accept a pool's object. This cheap test saves building the view and JSON of most pools
    /// that are not selected.
    fn may_select_pool(self, selection: &Selection, pool: PoolOutline<'_>) -> bool {
        let may_be_slice = || {
            (pool.fixed_prefix_length())
                .is_some_and(|length| slice_ipam::SUBNET_SIZES.contains(&length))
        };
        (self == Self::Pools || may_be_slice())
            && selection.matches_labels(|key| pool.labels().get(key).map(|value| &**value))
    }

    /// Whether the selectors may accept the object of a claim or of its block. This cheap test runs before the object
    /// is built.
    fn may_select_claim(self, selection: &Selection, claim: ClaimOutline<'_>) -> bool {
        let may_have_pool = |pointer| selection.may_match_field(pointer, claim.pool().as_str());
        // A claim that stores its `spec` as the client wrote it may name the pool by an alias there, so `spec.poolRef`
        // cannot be tested here.
        let has_own_spec = || self == Self::Claims && claim.annotation(SPEC_ANNOTATION).is_some();
        selection.matches_labels(|key| claim.label(key))
            && may_have_pool("/status/poolRef/name")
            && (may_have_pool("/spec/poolRef/name") || has_own_spec())
    }

    /// Whether the list includes aliases: the former names of pools that were renamed, split or merged.
    pub(super) fn lists_aliases(self, selection: &Selection) -> bool {
        self == Self::Pools && selection.with_aliases
    }

    /// Returns the record of a pool or alias as this kind, or `None` if a list of this kind omits it.
    pub(super) fn record_for_pool(
        self,
        state: &State,
        pool: PoolView,
        selection: &Selection,
    ) -> Option<KubeObjectRecord> {
        if !pool.alias_of.is_empty() && !self.lists_aliases(selection) {
            return None;
        }
        if self == Self::Pools {
            return Some(KubeObjectRecord::Pool(Box::new(pool)));
        }
        if !slice_ipam::is_slice(&pool) {
            return None;
        }
        if self == Self::SliceConfigs {
            let record = slices::current_record(state, &pool);
            return Some(KubeObjectRecord::SliceConfig(Box::new(pool), record));
        }
        let filter = AllocationFilter {
            purpose: Some(Purpose::Claim),
            ..AllocationFilter::default()
        };
        let allocations = slices::pool_allocations(state, &pool, filter, slice_ipam::SUBNETS_MAX);
        Some(KubeObjectRecord::Slice(Box::new(pool), allocations))
    }
}

impl From<ClusterSubnet> for KubeObjectRecord {
    fn from(subnet: ClusterSubnet) -> Self {
        Self::Worker(Box::new(subnet))
    }
}

impl KubeObjectRecord {
    /// The total [`ViewBytes`] of the record's views.
    pub(super) fn view_bytes(&self) -> u64 {
        match self {
            Self::Pool(view) => view.view_bytes(),
            Self::Class(view) => view.view_bytes(),
            Self::Claim(view) => view.view_bytes(),
            Self::Allocation(block) => block.view_bytes(),
            Self::Slice(view, allocations) => view.view_bytes() + 256 * allocations.len() as u64,
            Self::SliceConfig(view, record) => {
                view.view_bytes() + (256 * record.order.len() + record.client_metadata.len()) as u64
            }
            Self::Worker(subnet) => subnet.slice.view_bytes() + 1_024,
        }
    }

    /// Returns the record that a command has created or edited, or `None` if a creation found that the object already
    /// existed.
    pub(super) fn from_outcome(outcome: Outcome) -> Option<Self> {
        match outcome {
            Outcome::PoolCreated(view) | Outcome::PoolEdited(view) => Some(Self::Pool(view)),
            Outcome::ClassCreated(view) | Outcome::ClassEdited(view) => Some(Self::Class(view)),
            Outcome::ClaimCreated(view) | Outcome::ClaimEdited(view) => Some(Self::Claim(view)),
            _ => None,
        }
    }

    pub(super) fn to_kube_object(&self) -> Value {
        match self {
            Self::Pool(view) => ip_pool::object(view),
            Self::Class(view) => ip_class::object(view),
            Self::Claim(view) => ip_claim::object(view),
            Self::Allocation(block) => ip_allocation::object(block),
            Self::Slice(view, allocations) => slice_ipam::object(view, allocations),
            Self::SliceConfig(view, record) => slice_config::object(view, record),
            Self::Worker(it) => worker_slice_config::object(&it.slice, &it.cluster, &it.allocation),
        }
    }

    /// The revision of the record's last edit. A pool's `resourceVersion` may be later, since that also changes with
    /// the pool's capacity.
    pub(super) fn revision(&self) -> u64 {
        match self {
            Self::Pool(view) | Self::Slice(view, _) => view.revision,
            // A `SliceConfig`'s `spec` lists the pool's allocations, so a change of the allocations counts as an edit.
            Self::SliceConfig(view, _) => view.revision.max(view.content_revision),
            Self::Worker(subnet) => subnet.allocation.revision,
            Self::Class(view) => view.revision,
            Self::Claim(view) => view.revision,
            Self::Allocation(block) => block.view.revision,
        }
    }

    /// Whether the record is known to have been created after the state issued `generation`. Always false for pools and
    /// classes.
    pub(super) fn is_created_after_generation(&self, generation: u64) -> bool {
        match self {
            Self::Pool(_) | Self::Slice(..) | Self::SliceConfig(..) | Self::Class(_) => false,
            Self::Worker(subnet) => subnet.allocation.generation > generation,
            Self::Claim(view) => view.generation > generation,
            Self::Allocation(block) => block.view.generation > generation,
        }
    }
}

/// Whether a list of `IPAllocation`s includes this block, before label and field selectors are applied.
pub(super) fn is_listed_block(state: &State, block: &ClaimBlock, selection: &Selection) -> bool {
    !block.view.spec.is_range()
        && match selection.released_blocks {
            ReleasedBlocks::All => true,
            ReleasedBlocks::FreedWithNamespace => !survives_namespace_deletion(state, &block.view),
            ReleasedBlocks::None => block.view.phase != Phase::Released,
        }
}

/// Returns a view for each alias (former name) of a pool. An alias that several pools share is returned only for the
/// first of them.
fn pool_views_for_aliases<'a>(
    state: &'a State,
    pool: &'a PoolView,
) -> impl Iterator<Item = PoolView> + 'a {
    let aliases = pool.spec.aliases.iter();
    let views = aliases.filter_map(|alias| state.pool(&pool.spec.tenant, &alias.name).ok());
    views.filter(|view| view.alias_of.first() == Some(&pool.spec.name))
}

/// Whether a released block stays when its namespace is deleted: it is in its grace period, is not retained, or only
/// another tenant may reclaim it.
fn survives_namespace_deletion(state: &State, claim: &ClaimView) -> bool {
    let Some(released_at_ms) = claim.released_at_ms else {
        return false;
    };
    let Ok(pool) = state.pool(&claim.pool_tenant, &claim.pool) else {
        return true;
    };
    let grace_seconds = claim
        .spec
        .lifecycle
        .grace_seconds
        .or(pool.spec.lifecycle.grace_seconds);
    let grace_ms = u64::from(grace_seconds.unwrap_or(0)) * 1_000;
    let is_retained = claim
        .spec
        .lifecycle
        .reclaim_policy
        .or(pool.spec.lifecycle.reclaim_policy)
        == Some(ReclaimPolicy::Retain);
    let is_in_grace =
        grace_ms > 0 && state.clock().wall_ms() < released_at_ms.saturating_add(grace_ms);
    claim.pool_tenant != claim.spec.tenant || !is_retained || is_in_grace
}
