//! Estimates the memory of each record, including its page slot, its index entries and heap rounding.
//!
//! The figures are for 64-bit platforms and were checked against running nodes. They determine which commands a full
//! cluster rejects and when events are dropped, so they are part of state version 4: changing one needs a new
//! [`Rule`](crate::rules::Rule). For the same reason they depend only on the record, never on `size_of` or on a
//! collection's capacity.

use alloc::sync::Arc;

use crate::types::{
    AllocationView, Bearer, ChangeView, ClaimFrom, ClaimView, ClassChoice, Grant, HoldingView,
    LabelRequirement, Labels, Name, NetworkConfig, PoolSelector, PoolView, Sharing, ViewBytes,
    count,
};

use super::{
    Allocation, Class, Content, Credential, Ended, Event, Extras, Holder, Lifecycle, PackedLabels,
    Pool, ScopeRecord, Suspect, Tenant,
};

/// The minimum size counted for an allocation. A plain claim needs less, but a confirmation, a renewal or a release
/// into a grace period adds [`LIFE`], and a full cluster does not reject those.
const HOLD_MIN: u64 = 256;
/// A lease, a confirmation or a grace period.
const LIFE: u64 = 208;
/// The header of an `Arc`.
const SHARED: usize = 16;

/// A record whose memory is counted.
pub(crate) trait Footprint {
    /// Its bytes in memory.
    fn footprint(&self) -> u64;
}

impl Footprint for Allocation {
    fn footprint(&self) -> u64 {
        let holder = match &self.holder {
            Holder::Claim(claim) => sum([
                shared(claim.name.as_str()),
                claim.extras.as_deref().map_or(0, extras),
                lifecycle(claim.lifecycle.as_deref()),
            ]),
            Holder::Child { .. } => 0,
            Holder::Reservation { reason } => sum([192, shared(reason)]),
        };
        sum([136, holder]).max(HOLD_MIN)
    }
}

impl Footprint for Ended {
    fn footprint(&self) -> u64 {
        let foreign = self.tenant != self.pool_tenant;
        sum([
            if foreign { 400 } else { 336 },
            shared(self.name().as_str()),
            self.extras().map_or(0, extras),
            lifecycle(self.lifecycle()),
        ])
    }
}

impl Footprint for Event {
    fn footprint(&self) -> u64 {
        80
    }
}

impl Footprint for Arc<str> {
    fn footprint(&self) -> u64 {
        sum([48, shared(self)])
    }
}

impl Footprint for Tenant {
    fn footprint(&self) -> u64 {
        let reports = self.reports.iter().map(|(host, report)| {
            let messages = report.messages.iter().map(|text| listed(text));
            sum([192, shared(host.as_str()), sum(messages)])
        });
        sum([
            1_024,
            shared(self.spec.name.as_str()),
            map(&self.spec.labels),
            map(&self.spec.annotations),
            owned(&self.spec.description),
            sum(reports),
        ])
    }
}

impl Footprint for Pool {
    fn footprint(&self) -> u64 {
        let spec = &self.spec;
        let aliases = spec.aliases.iter().map(|alias| {
            let (name, cidrs) = (shared(alias.name.as_str()), each(alias.cidrs.len(), 32));
            sum([512, name, cidrs, sharing(&alias.shared_with)])
        });
        let exclusions = spec.exclude.iter();
        let exclusions = exclusions.map(|it| sum([112, owned(&it.reason), owned(&it.text)]));
        sum([
            2_048,
            each(self.blocks.len(), 512),
            shared(spec.name.as_str()),
            spec.owner.as_ref().map_or(0, |it| shared(it.as_str())),
            sharing(&spec.shared_with),
            sum(aliases),
            sum(exclusions),
            network_config_footprint(&spec.network_config),
            // The index for selectors has a copy of each label, and a set of pools for it.
            map(&spec.labels).saturating_mul(2),
            each(spec.labels.len(), 384),
            map(&spec.annotations),
            owned(&spec.description),
            // The index of classes has an entry for each offer, and a copy of a carved pool's scope.
            names(&spec.classes),
            each(spec.classes.len(), 512),
            map(&spec.scope).saturating_mul(2),
            names(spec.carved_for.as_slice()),
        ])
    }
}

impl Footprint for Class {
    fn footprint(&self) -> u64 {
        let spec = &self.spec;
        sum([
            1_024,
            shared(spec.name.as_str()),
            names(spec.parent.as_slice()),
            names(&spec.pool_per),
            names(&spec.unique_within),
            map(&spec.labels),
            map(&spec.annotations),
            owned(&spec.description),
        ])
    }
}

impl Footprint for Content {
    /// Counted with its pool.
    fn footprint(&self) -> u64 {
        0
    }
}

impl Footprint for ScopeRecord {
    fn footprint(&self) -> u64 {
        sum([192, owned(&self.key)])
    }
}

impl Footprint for Suspect {
    fn footprint(&self) -> u64 {
        sum([128, shared(self.holder.as_str())])
    }
}

impl Footprint for Credential {
    fn footprint(&self) -> u64 {
        let bearer = match &self.spec.bearer {
            Bearer::Token(_) => 0,
            Bearer::Subject(who) | Bearer::Group(who) => {
                sum([owned(&who.issuer), owned(&who.name)])
            }
            Bearer::Certificate(name) => owned(name),
        };
        let grants = self.spec.grants.iter().map(|grant| {
            let node = match grant {
                Grant::Role { .. } => 0,
                Grant::Node(node) => {
                    let names = node.pools.iter().chain(&node.node);
                    sum([80, sum(names.map(|name| listed(name.as_str())))])
                }
            };
            let tenant = grant.tenant().map_or(0, |name| shared(name.as_str()));
            sum([48, tenant, node])
        });
        sum([
            576,
            shared(self.spec.name.as_str()),
            owned(&self.created_by),
            bearer.saturating_mul(2),
            sum(grants),
        ])
    }
}

impl ViewBytes for ClaimView {
    fn view_bytes(&self) -> u64 {
        let spec = &self.spec;
        let from = match &spec.from {
            ClaimFrom::Selector(asked) => selector(asked),
            ClaimFrom::Pool(_) | ClaimFrom::Class(_) => 0,
        };
        let config = network_config_footprint(&self.network_config);
        sum([
            map(&spec.labels),
            map(&spec.annotations),
            owned(&spec.description),
            from,
            config,
        ])
    }
}

impl ViewBytes for PoolView {
    fn view_bytes(&self) -> u64 {
        let spec = &self.spec;
        let configs = [&spec.network_config, &self.network_config].map(network_config_footprint);
        let excluded = each(spec.exclude.len(), 128);
        sum([
            map(&spec.labels),
            map(&spec.annotations),
            excluded,
            sum(configs),
        ])
    }
}

impl ViewBytes for HoldingView {
    fn view_bytes(&self) -> u64 {
        sum([map(&self.labels), owned(&self.description)])
    }
}

impl ViewBytes for AllocationView {}

impl ViewBytes for ChangeView {}

fn sharing(sharing: &Sharing) -> u64 {
    match sharing {
        Sharing::With(tenants) => sum(tenants.iter().map(|name| listed(name.as_str()))),
        Sharing::Private | Sharing::Everyone => 0,
    }
}

fn lifecycle(lifecycle: Option<&Lifecycle>) -> u64 {
    lifecycle.map_or(0, |_| LIFE)
}

fn extras(extras: &Extras) -> u64 {
    let owner = extras.owner.as_ref();
    sum([
        160,
        owner.map_or(0, |owner| sum([12, shared(owner.as_str())])),
        each(extras.within.len(), 64),
        extras.selector.as_deref().map_or(0, selector),
        packed(&extras.labels),
        packed(&extras.annotations),
        owned(&extras.description),
        extras.class.as_deref().map_or(0, class_choice),
    ])
}

fn class_choice(choice: &ClassChoice) -> u64 {
    sum([48, names(choice.name.as_slice()), map(&choice.scope)])
}

fn names(names: &[Name]) -> u64 {
    sum(names.iter().map(|name| listed(name.as_str())))
}

fn selector(selector: &PoolSelector) -> u64 {
    let requirements = selector.labels.requirements.iter();
    let requirements = requirements.map(|requirement| match requirement {
        LabelRequirement::In(key, values) | LabelRequirement::NotIn(key, values) => {
            sum([listed(key), sum(values.iter().map(|value| listed(value)))])
        }
        LabelRequirement::Exists(key) | LabelRequirement::Absent(key) => listed(key),
    });
    let tenant = selector.tenant.as_ref();
    let tenant = tenant.map_or(0, |name| shared(name.as_str()));
    sum([64, tenant, sum(requirements)])
}

pub(crate) fn network_config_footprint(network_config: &NetworkConfig) -> u64 {
    let dns = network_config.dns.as_deref().map_or(0, |dns| {
        let texts = dns.domain.iter().chain(&dns.search).chain(&dns.options);
        let texts = sum(texts.map(|text| listed(text)));
        sum([128, each(dns.nameservers.len(), 32), texts])
    });
    sum([
        network_config
            .routes
            .as_ref()
            .map_or(0, |it| each(it.len(), 112)),
        dns,
        network_config.parameters.as_deref().map_or(0, map),
    ])
}

fn packed(labels: &PackedLabels) -> u64 {
    sum([block(labels.bytes()), block(labels.len().saturating_mul(8))])
}

/// Labels in a `BTreeMap`, whose first node has capacity for eleven.
fn map(labels: &Labels) -> u64 {
    if labels.is_empty() {
        return 0;
    }
    let pairs = labels.iter();
    let pairs = pairs.map(|(key, value)| sum([64, owned(key), owned(value)]));
    sum([384, sum(pairs)])
}

/// A text in a list or a set.
fn listed(text: &str) -> u64 {
    sum([48, owned(text)])
}

/// A text in an `Arc`.
fn shared(text: &str) -> u64 {
    block(text.len().saturating_add(SHARED))
}

/// A text in a `Box`.
fn owned(text: &str) -> u64 {
    block(text.len())
}

/// A block of the heap. Allocators round up to 16 bytes, and larger blocks to one of four sizes per power of two.
fn block(bytes: usize) -> u64 {
    let bytes = count(bytes);
    let step = (bytes.next_power_of_two() >> 3_u32).max(16);
    bytes.next_multiple_of(step)
}

fn each(items: usize, bytes: u64) -> u64 {
    count(items).saturating_mul(bytes)
}

fn sum(parts: impl IntoIterator<Item = u64>) -> u64 {
    parts.into_iter().fold(0, u64::saturating_add)
}
