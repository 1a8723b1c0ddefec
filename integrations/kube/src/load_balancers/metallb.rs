//! Reads the `IPAddressPools` of MetalLB, and warns of addresses that it will not announce. MetalLB emits no event for those.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use ipam_types::command::Range;
use kube::ResourceExt;
use kube::api::GroupVersionKind;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::Instant;

use super::service::{Service, ServiceId, format_addresses};
use crate::kubernetes::{KubernetesClient, Warning, parse_address, parse_cidr};

const LIST_INTERVAL: Duration = Duration::from_secs(10);

/// The result of the last list of MetalLB's `IPAddressPools`. They are polled, because a watch would fail continuously
/// in a cluster without MetalLB.
#[derive(Debug, Default)]
pub(super) struct MetalLb {
    listed_at: Option<Instant>,
    /// The `IPAddressPools` from the last successful list. `None` if the cluster has no MetalLB, or no list has
    /// succeeded yet.
    pub(super) pools: Option<Vec<AddressPool>>,
    /// A warning for each Service that MetalLB does not announce, because no single `IPAddressPool` had all of its
    /// addresses at the time of the list.
    pub(super) unannounced: BTreeSet<Warning<ServiceId>>,
    /// Why the last list failed.
    pub(super) problem: Option<String>,
}

/// An `IPAddressPool`.
#[derive(Debug)]
pub(super) struct AddressPool {
    pub(super) name: String,
    pub(super) ranges: Vec<Range>,
    pub(super) is_auto_assigned: bool,
    /// The pool's `avoidBuggyIPs`: whether MetalLB skips the addresses that end in `.0` or `.255`.
    pub(super) avoids_buggy_addresses: bool,
    pub(super) allocation: Option<ServiceAllocation>,
}

/// The `spec.serviceAllocation` of an `IPAddressPool`. Only MetalLB's allocator enforces it; the speakers ignore it.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ServiceAllocation {
    /// The pool's priority. MetalLB tries the pool with the lowest number first, and pools with 0 last.
    pub(super) priority: i64,
    pub(super) namespaces: BTreeSet<String>,
    pub(super) namespace_selectors: Vec<Value>,
    pub(super) service_selectors: Vec<Value>,
}

impl MetalLb {
    /// Lists MetalLB's pools again if the last list is older than `LIST_INTERVAL`, and finds the Services that MetalLB
    /// does not announce.
    pub(super) async fn update(&mut self, kubernetes: &KubernetesClient, served: &[&Service]) {
        if self
            .listed_at
            .is_some_and(|at| at.elapsed() < LIST_INTERVAL)
        {
            return;
        }
        let listed = list_pools(kubernetes).await;
        self.listed_at = Some(Instant::now());
        self.problem = listed.as_ref().err().map(|error| format!("{error:#}"));
        let Ok(pools) = listed else { return };
        let is_unannounced = |addresses: &[IpAddr]| {
            !addresses.is_empty()
                && pools
                    .as_ref()
                    .is_some_and(|pools| !pools.iter().any(|it| it.has_all(addresses)))
        };
        let unannounced = served.iter().filter(|it| is_unannounced(&it.addresses));
        self.unannounced = unannounced
            .map(|service| Warning {
                object: service.id.clone(),
                message: format!(
                    "MetalLB announces nothing for this Service until one IPAddressPool has {}",
                    format_addresses(&service.addresses)
                ),
            })
            .collect();
        self.pools = pools;
    }
}

impl AddressPool {
    pub(super) fn new(name: String, spec: &Value) -> Result<Self> {
        let allocation = Option::deserialize(&spec["serviceAllocation"]).with_context(|| {
            format!("cannot read the serviceAllocation of the IPAddressPool {name}")
        })?;
        Ok(Self {
            name,
            ranges: parse_ranges(&spec["addresses"]),
            is_auto_assigned: spec["autoAssign"] != false,
            avoids_buggy_addresses: spec["avoidBuggyIPs"] == true,
            allocation,
        })
    }

    fn has_all(&self, addresses: &[IpAddr]) -> bool {
        addresses.iter().all(|address| {
            let single = Range::single(*address);
            self.ranges.iter().any(|it| it.overlaps(single))
        })
    }
}

/// Lists MetalLB's `IPAddressPools`. Returns `None` if the cluster has no MetalLB.
async fn list_pools(kubernetes: &KubernetesClient) -> Result<Option<Vec<AddressPool>>> {
    let kind = GroupVersionKind::gvk("metallb.io", "v1beta1", "IPAddressPool");
    let listed = kubernetes
        .list_custom(&kind)
        .await
        .context("cannot list the IPAddressPools of MetalLB")?;
    let pools = listed.map(|objects| {
        objects
            .iter()
            .map(|it| AddressPool::new(it.name_any(), &it.data["spec"]))
            .collect()
    });
    pools.transpose()
}

fn parse_ranges(texts: &Value) -> Vec<Range> {
    let texts = texts
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str);
    let ranges = texts.filter_map(|text| match text.split_once('-') {
        Some((first, last)) => Some(Range {
            first: parse_address(first.trim())?,
            last: parse_address(last.trim())?,
        }),
        None => parse_cidr(text).map(Range::from),
    });
    ranges.collect()
}
