//! Warns of addresses that MetalLB will not announce. MetalLB itself emits no event for them.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use ipam_types::command::Range;
use kube::api::GroupVersionKind;
use serde_json::Value;
use tokio::time::Instant;

use super::service::{Service, ServiceId, format_addresses};
use crate::kubernetes::{KubernetesClient, Warning, parse_address, parse_cidr};

const LIST_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// The `IPAddressPools` are listed only for new addresses and lasting warnings. A watch would keep asking a cluster without that kind.
#[derive(Debug, Default)]
pub(super) struct AnnouncementCheck {
    listed_at: Option<Instant>,
    /// The addresses that were in use then, without a warning.
    announced: BTreeSet<Vec<IpAddr>>,
    pub(super) warnings: BTreeSet<Warning<ServiceId>>,
    pub(super) problem: Option<String>,
}

impl AnnouncementCheck {
    pub(super) async fn update(&mut self, kubernetes: &KubernetesClient, served: &[&Service]) {
        let assigned = || served.iter().filter(|it| !it.addresses.is_empty());
        if assigned().all(|it| self.announced.contains(&it.addresses)) {
            self.warnings.clear();
            return;
        }
        if self
            .listed_at
            .is_some_and(|at| at.elapsed() < LIST_INTERVAL_MIN)
        {
            return;
        }
        let listed = list_pools(kubernetes).await;
        *self = Self {
            problem: listed.as_ref().err().map(|error| format!("{error:#}")),
            listed_at: Some(Instant::now()),
            ..Self::default()
        };
        let pools = listed.unwrap_or_default();
        for service in assigned() {
            if pools
                .as_ref()
                .is_none_or(|pools| pools.iter().any(|it| has_all(it, &service.addresses)))
            {
                self.announced.insert(service.addresses.clone());
            } else {
                let addresses = format_addresses(&service.addresses);
                self.warnings.insert(Warning {
                    object: service.id.clone(),
                    message: format!("MetalLB announces nothing for this Service until one IPAddressPool has {addresses}"),
                });
            }
        }
    }
}

/// The ranges of each pool. `None` if the cluster has no MetalLB.
async fn list_pools(kubernetes: &KubernetesClient) -> Result<Option<Vec<Vec<Range>>>> {
    let kind = GroupVersionKind::gvk("metallb.io", "v1beta1", "IPAddressPool");
    let listed = kubernetes
        .list_custom(&kind)
        .await
        .context("cannot list the IPAddressPools of MetalLB")?;
    Ok(listed.map(|pools| {
        pools
            .iter()
            .map(|it| parse_ranges(&it.data["spec"]["addresses"]))
            .collect()
    }))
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

fn has_all(ranges: &[Range], addresses: &[IpAddr]) -> bool {
    addresses.iter().all(|address| {
        ranges
            .iter()
            .any(|it| (it.first..=it.last).contains(address))
    })
}
