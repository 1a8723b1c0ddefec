//! Estimates the memory of each record, including its page slot, its index entries and heap rounding.
//!
//! The figures are for 64-bit platforms and were checked against running nodes. They determine which commands a full
//! cluster rejects and when events are dropped, so they are part of state version 4: changing one needs a new
//! [`VersionedRule`](crate::rules::VersionedRule). For the same reason they depend only on the record, never on `size_of` or on a
//! collection's capacity.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::types::{
    AllocationView, Bearer, ChangeView, ClaimFrom, ClaimView, ClassChoice, ClassView,
    CredentialView, FeedEvent, Grant, HoldingView, LabelRequirement, Labels, Name, NetworkConfig,
    ObjectChange, PoolGrant, PoolSelector, PoolView, Sharing, SliceRecord, TenantView, ViewBytes,
    WatchedEvent, WatchedObject, len_to_u64,
};

use super::{
    Allocation, Class, Content, Credential, EndedAllocation, Event, Extras, Holder, Lifecycle,
    PackedLabels, Pool, ReconcileScopeRecord, Replaced, ReplacedRecord, SuspectedOrphan, Tenant,
};

/// The minimum number of bytes counted for an allocation. A plain claim needs less. The surplus is headroom: a
/// confirmation, a renewal or a release into a grace period adds [`LIFECYCLE_BYTES`], and is accepted even when the
/// cluster's memory is full.
const ALLOCATION_BYTES_MIN: u64 = 256;
/// The bytes counted for a claim's `Lifecycle`, which holds its lease, confirmation or grace period.
const LIFECYCLE_BYTES: u64 = 208;
/// The size of the reference counts in an `Arc`.
const ARC_HEADER_BYTES: usize = 16;

/// A record whose memory is counted.
pub(crate) trait MemoryFootprint {
    /// Estimates the number of bytes that the record takes in memory.
    fn footprint(&self) -> u64;
}

impl MemoryFootprint for Allocation {
    fn footprint(&self) -> u64 {
        let holder = match &self.holder {
            Holder::Claim(claim) => saturating_sum([
                arc_string_footprint(claim.name.as_str()),
                claim.extras.as_deref().map_or(0, optional_fields_footprint),
                lifecycle_footprint(claim.lifecycle.as_deref()),
            ]),
            Holder::Child { .. } => 0,
            Holder::Reservation { reason } => saturating_sum([192, arc_string_footprint(reason)]),
        };
        saturating_sum([136, holder]).max(ALLOCATION_BYTES_MIN)
    }
}

impl MemoryFootprint for EndedAllocation {
    fn footprint(&self) -> u64 {
        let foreign = self.tenant != self.pool_tenant;
        saturating_sum([
            if foreign { 400 } else { 336 },
            arc_string_footprint(self.holder_name().as_str()),
            self.optional_fields().map_or(0, optional_fields_footprint),
            lifecycle_footprint(self.lifecycle()),
        ])
    }
}

impl MemoryFootprint for Replaced {
    fn footprint(&self) -> u64 {
        let record = match &self.record {
            ReplacedRecord::Claim(allocation) | ReplacedRecord::Reservation(.., allocation) => {
                allocation.footprint()
            }
            ReplacedRecord::Pool(_, pool) => pool.footprint(),
        };
        // Count the record twice. Edits can replace the whole history within a second, so each checkpoint has its own
        // copy. If only the actual size were counted, a node with 256 MiB would run out of memory through
        // fragmentation.
        saturating_sum([128, record, record])
    }
}

impl MemoryFootprint for Event {
    fn footprint(&self) -> u64 {
        80
    }
}

impl MemoryFootprint for Arc<str> {
    fn footprint(&self) -> u64 {
        saturating_sum([48, arc_string_footprint(self)])
    }
}

impl MemoryFootprint for Tenant {
    fn footprint(&self) -> u64 {
        let entry = |name: &Name| saturating_sum([96, arc_string_footprint(name.as_str())]);
        let reports = self.reports.iter().map(|(host, report)| {
            let messages = report
                .messages
                .iter()
                .map(|text| list_string_footprint(text));
            saturating_sum([
                192,
                arc_string_footprint(host.as_str()),
                saturating_sum(messages),
                saturating_sum(report.details.gateways.iter().map(|(pool, ..)| entry(pool))),
                saturating_sum(report.details.other_host_ids.iter().map(entry)),
            ])
        });
        saturating_sum([
            1_024,
            arc_string_footprint(self.spec.name.as_str()),
            label_map_footprint(&self.spec.labels),
            label_map_footprint(&self.spec.annotations),
            boxed_string_footprint(&self.spec.description),
            saturating_sum(reports),
            saturating_sum(self.roll_call.iter().map(entry)),
        ])
    }
}

impl MemoryFootprint for Pool {
    fn footprint(&self) -> u64 {
        let spec = &self.spec;
        let aliases = spec.aliases.iter().map(|alias| {
            let (name, cidrs) = (
                arc_string_footprint(alias.name.as_str()),
                items_footprint(alias.cidrs.len(), 32),
            );
            saturating_sum([512, name, cidrs, sharing_footprint(&alias.shared_with)])
        });
        let exclusions = spec.exclude.iter();
        let exclusions = exclusions.map(|it| {
            saturating_sum([
                112,
                boxed_string_footprint(&it.reason),
                boxed_string_footprint(&it.text),
            ])
        });
        saturating_sum([
            2_048,
            items_footprint(self.blocks.len(), 512),
            items_footprint(self.gateways.len(), 128),
            // The size of a next hop includes its entry in the index of gateways.
            items_footprint(self.next_hops.len(), 256),
            items_footprint(self.leased_ranges().count(), 192),
            self.slice.as_deref().map_or(0, slice_footprint),
            items_footprint(spec.vlan.ranges.len(), 16),
            saturating_sum(
                spec.taken_from
                    .iter()
                    .chain(&spec.controllers)
                    .chain(&spec.vlan.domain)
                    .map(|it| list_string_footprint(it.as_str())),
            ),
            saturating_sum(
                self.origins
                    .values()
                    .map(|it| saturating_sum([128, arc_string_footprint(it.name.as_str())])),
            ),
            arc_string_footprint(spec.name.as_str()),
            spec.owner
                .as_ref()
                .map_or(0, |it| arc_string_footprint(it.as_str())),
            sharing_footprint(&spec.shared_with),
            saturating_sum(aliases),
            saturating_sum(exclusions),
            network_config_footprint(&spec.network_config),
            // Count the labels twice, and add a set of pools for each, because the index for selectors stores both.
            label_map_footprint(&spec.labels).saturating_mul(2),
            items_footprint(spec.labels.len(), 384),
            label_map_footprint(&spec.annotations),
            boxed_string_footprint(&spec.description),
            // Include the index of classes, which has an entry for each class that the pool offers, and a copy of a
            // carved pool's scope.
            names_footprint(&spec.classes),
            items_footprint(spec.classes.len(), 512),
            label_map_footprint(&spec.scope).saturating_mul(2),
            names_footprint(spec.carved_for.as_slice()),
        ])
    }
}

impl MemoryFootprint for Class {
    fn footprint(&self) -> u64 {
        let spec = &self.spec;
        saturating_sum([
            1_024,
            arc_string_footprint(spec.name.as_str()),
            names_footprint(spec.parent.as_slice()),
            names_footprint(&spec.pool_per),
            names_footprint(&spec.unique_within),
            label_map_footprint(&spec.labels),
            label_map_footprint(&spec.annotations),
            boxed_string_footprint(&spec.description),
        ])
    }
}

impl MemoryFootprint for Content {
    /// Returns 0, because the pool's own footprint includes this record.
    fn footprint(&self) -> u64 {
        0
    }
}

impl MemoryFootprint for ReconcileScopeRecord {
    fn footprint(&self) -> u64 {
        saturating_sum([192, boxed_string_footprint(&self.key)])
    }
}

impl MemoryFootprint for SuspectedOrphan {
    fn footprint(&self) -> u64 {
        saturating_sum([128, arc_string_footprint(self.holder.as_str())])
    }
}

impl MemoryFootprint for Credential {
    fn footprint(&self) -> u64 {
        let bearer = match &self.spec.bearer {
            Bearer::Token(_) => 0,
            Bearer::Subject(actor) | Bearer::Group(actor) => saturating_sum([
                boxed_string_footprint(&actor.issuer),
                boxed_string_footprint(&actor.name),
                actor.jwt_claim.as_deref().map_or(0, boxed_string_footprint),
            ]),
            Bearer::Certificate(name) => boxed_string_footprint(name),
        };
        let grants = self.spec.grants.iter().map(|grant| {
            let node = match grant {
                Grant::Role { .. } => 0,
                Grant::Pools(limited) => granted_names_footprint(limited),
                Grant::Node(node) => {
                    let names = node.pools.iter().chain(&node.node);
                    saturating_sum([
                        80,
                        saturating_sum(names.map(|name| list_string_footprint(name.as_str()))),
                    ])
                }
            };
            let tenant = grant
                .tenant()
                .map_or(0, |name| arc_string_footprint(name.as_str()));
            saturating_sum([48, tenant, node])
        });
        saturating_sum([
            576,
            arc_string_footprint(self.spec.name.as_str()),
            boxed_string_footprint(&self.created_by),
            bearer.saturating_mul(2),
            saturating_sum(grants),
            saturating_sum(
                self.pools
                    .iter()
                    .map(|pools| saturating_sum([32, len_to_u64(pools.len()).saturating_mul(32)])),
            ),
        ])
    }
}

/// Estimates the memory of the pool names in a grant. The fixed part is there because a `BTreeSet` allocates room for
/// eleven names at a time.
fn granted_names_footprint(grant: &PoolGrant) -> u64 {
    let names = grant.pools.iter();
    let names = names.map(|name| list_string_footprint(name.as_str()).saturating_add(32));
    saturating_sum([400, saturating_sum(names)])
}

impl ViewBytes for ClaimView {
    fn view_bytes(&self) -> u64 {
        let spec = &self.spec;
        let from = match &spec.from {
            ClaimFrom::Selector(asked) => selector_footprint(asked),
            ClaimFrom::Pool(_) | ClaimFrom::Class(_) => 0,
        };
        let config = network_config_footprint(&self.network_config);
        saturating_sum([
            label_map_footprint(&spec.labels),
            label_map_footprint(&spec.annotations),
            boxed_string_footprint(&spec.description),
            from,
            config,
        ])
    }
}

impl ViewBytes for PoolView {
    fn view_bytes(&self) -> u64 {
        let spec = &self.spec;
        let configs = [&spec.network_config, &self.network_config].map(network_config_footprint);
        let excluded = spec
            .exclude
            .iter()
            .map(|it| saturating_sum([128, boxed_string_footprint(&it.reason)]));
        let aliases = spec.aliases.iter();
        let aliases = aliases.map(|it| {
            saturating_sum([
                items_footprint(it.cidrs.len(), 64),
                sharing_footprint(&it.shared_with),
            ])
        });
        saturating_sum([
            label_map_footprint(&spec.labels),
            label_map_footprint(&spec.annotations),
            items_footprint(self.cidrs.len(), 256),
            items_footprint(spec.dhcp_ranges.len(), 192),
            items_footprint(self.leasable_ranges.len(), 128),
            items_footprint(self.vlan.ranges.len(), 128),
            items_footprint(self.former_addresses.as_ref().map_or(0, Vec::len), 192),
            saturating_sum(
                spec.taken_from
                    .iter()
                    .chain(&spec.controllers)
                    .chain(&spec.vlan.domain)
                    .map(|it| list_string_footprint(it.as_str())),
            ),
            sharing_footprint(&spec.shared_with),
            saturating_sum(excluded.chain(aliases).chain(configs)),
        ])
    }
}

impl ViewBytes for TenantView {
    fn view_bytes(&self) -> u64 {
        saturating_sum([
            label_map_footprint(&self.spec.labels),
            label_map_footprint(&self.spec.annotations),
        ])
    }
}

impl ViewBytes for ClassView {
    fn view_bytes(&self) -> u64 {
        saturating_sum([
            label_map_footprint(&self.spec.labels),
            label_map_footprint(&self.spec.annotations),
        ])
    }
}

impl ViewBytes for CredentialView {
    fn view_bytes(&self) -> u64 {
        saturating_sum(self.spec.grants.iter().map(|grant| match grant {
            Grant::Role { .. } => 128,
            Grant::Pools(limited) => granted_names_footprint(limited),
            Grant::Node(node) => saturating_sum([128, names_footprint(&node.pools)]),
        }))
    }
}

impl ViewBytes for WatchedEvent {
    fn view_bytes(&self) -> u64 {
        self.object.view_bytes()
    }
}

impl ViewBytes for ObjectChange {
    fn view_bytes(&self) -> u64 {
        saturating_sum([self.before.view_bytes(), self.after.view_bytes()])
    }
}

impl ViewBytes for WatchedObject {
    fn view_bytes(&self) -> u64 {
        match self {
            WatchedObject::Claim(view) => view.view_bytes(),
            WatchedObject::Pool(view) => view.view_bytes(),
            WatchedObject::Tenant(view) => view.view_bytes(),
            WatchedObject::Class(view) => view.view_bytes(),
            WatchedObject::Gone => 0,
        }
    }
}

impl ViewBytes for FeedEvent {
    fn view_bytes(&self) -> u64 {
        let pools = self
            .pool
            .iter()
            .flatten()
            .flatten()
            .map(|it| it.view_bytes());
        saturating_sum(pools.chain(self.allocation.as_ref().map(ViewBytes::view_bytes)))
    }
}

impl ViewBytes for HoldingView {
    fn view_bytes(&self) -> u64 {
        saturating_sum([
            label_map_footprint(&self.labels),
            boxed_string_footprint(&self.description),
            saturating_sum(self.earlier.iter().map(|it| {
                saturating_sum([
                    label_map_footprint(&it.labels),
                    boxed_string_footprint(&it.description),
                ])
            })),
        ])
    }
}

impl ViewBytes for AllocationView {}

impl ViewBytes for ChangeView {}

fn slice_footprint(record: &SliceRecord) -> u64 {
    let metadata = boxed_string_footprint(&record.client_metadata);
    saturating_sum([64, names_footprint(&record.order), metadata])
}

fn sharing_footprint(sharing: &Sharing) -> u64 {
    match sharing {
        Sharing::With(tenants) => saturating_sum(
            tenants
                .iter()
                .map(|name| list_string_footprint(name.as_str())),
        ),
        Sharing::Private | Sharing::Everyone => 0,
    }
}

fn lifecycle_footprint(lifecycle: Option<&Lifecycle>) -> u64 {
    lifecycle.map_or(0, |it| {
        saturating_sum([LIFECYCLE_BYTES, if it.origin.is_some() { 32 } else { 0 }])
    })
}

fn optional_fields_footprint(extras: &Extras) -> u64 {
    let owner = extras.owner.as_ref();
    saturating_sum([
        160,
        owner.map_or(0, |owner| {
            saturating_sum([12, arc_string_footprint(owner.as_str())])
        }),
        items_footprint(extras.within.len(), 64),
        extras.selector.as_deref().map_or(0, selector_footprint),
        packed_labels_footprint(&extras.labels),
        packed_labels_footprint(&extras.annotations),
        boxed_string_footprint(&extras.description),
        extras.class.as_deref().map_or(0, class_choice_footprint),
    ])
}

fn class_choice_footprint(choice: &ClassChoice) -> u64 {
    saturating_sum([
        48,
        names_footprint(choice.name.as_slice()),
        label_map_footprint(&choice.scope),
    ])
}

fn names_footprint(names: &[Name]) -> u64 {
    saturating_sum(
        names
            .iter()
            .map(|name| list_string_footprint(name.as_str())),
    )
}

fn selector_footprint(selector: &PoolSelector) -> u64 {
    let requirements = selector.labels.requirements.iter();
    let requirements = requirements.map(|requirement| match requirement {
        LabelRequirement::In(key, values) | LabelRequirement::NotIn(key, values) => {
            saturating_sum([
                list_string_footprint(key),
                saturating_sum(values.iter().map(|value| list_string_footprint(value))),
            ])
        }
        LabelRequirement::Exists(key) | LabelRequirement::Absent(key) => list_string_footprint(key),
    });
    let tenant = selector.tenant.as_ref();
    let tenant = tenant.map_or(0, |name| arc_string_footprint(name.as_str()));
    saturating_sum([64, tenant, saturating_sum(requirements)])
}

pub(crate) fn network_config_footprint(network_config: &NetworkConfig) -> u64 {
    let dns = network_config.dns.as_deref().map_or(0, |dns| {
        let texts = dns.domain.iter().chain(&dns.search).chain(&dns.options);
        let texts = saturating_sum(texts.map(|text| list_string_footprint(text)));
        saturating_sum([128, items_footprint(dns.nameservers.len(), 32), texts])
    });
    saturating_sum([
        network_config
            .routes
            .as_ref()
            .map_or(0, |it| items_footprint(it.len(), 112)),
        dns,
        network_config
            .parameters
            .as_deref()
            .map_or(0, label_map_footprint),
    ])
}

fn packed_labels_footprint(labels: &PackedLabels) -> u64 {
    saturating_sum([
        heap_block_footprint(labels.size_bytes()),
        heap_block_footprint(labels.len().saturating_mul(8)),
    ])
}

/// Estimates the memory of labels in a `BTreeMap`, whose first node has capacity for eleven.
fn label_map_footprint(labels: &Labels) -> u64 {
    if labels.is_empty() {
        return 0;
    }
    let pairs = labels.iter();
    let pairs = pairs.map(|(key, value)| {
        saturating_sum([
            64,
            boxed_string_footprint(key),
            boxed_string_footprint(value),
        ])
    });
    saturating_sum([384, saturating_sum(pairs)])
}

/// Estimates the memory of a string in a list or set, including its slot there.
fn list_string_footprint(text: &str) -> u64 {
    saturating_sum([48, boxed_string_footprint(text)])
}

/// Estimates the heap memory of an `Arc<str>`.
fn arc_string_footprint(text: &str) -> u64 {
    heap_block_footprint(text.len().saturating_add(ARC_HEADER_BYTES))
}

/// Estimates the heap memory of a `Box<str>`.
fn boxed_string_footprint(text: &str) -> u64 {
    heap_block_footprint(text.len())
}

/// Estimates the memory that a heap allocation of `bytes` takes. Memory allocators round up to 16 bytes, and round
/// larger blocks to one of four sizes per power of two.
fn heap_block_footprint(bytes: usize) -> u64 {
    let bytes = len_to_u64(bytes);
    let step = (bytes.next_power_of_two() >> 3_u32).max(16);
    bytes.next_multiple_of(step)
}

fn items_footprint(items: usize, bytes: u64) -> u64 {
    len_to_u64(items).saturating_mul(bytes)
}

fn saturating_sum(parts: impl IntoIterator<Item = u64>) -> u64 {
    parts.into_iter().fold(0, u64::saturating_add)
}
