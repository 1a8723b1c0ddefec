//! Pools and claims from short descriptions, in place of a cluster.

use api::scalar::{Hex128, Time};
use ctl_core::clock;
use ipam_types::command::Range;
use ipam_types::prefix::{Prefix, address_number, address_of_number};
use serde_json::{Value, from_value, json};

use crate::inventory::{Inventory, InventoryHost, InventoryPool};

/// A claim with the setting `moved` has moved after the files were written.
const FUTURE: &str = "2200-01-01T00:00:00Z";
const TIME: &str = "2026-01-01T00:00:00Z";

#[derive(Debug, Clone, Default)]
pub(super) struct Plan {
    /// In the order of their creation.
    objects: Vec<Object>,
    pub(super) cluster_id: u128,
}

#[derive(Debug, Clone)]
struct Object {
    is_pool: bool,
    name: String,
    blocks: Vec<Prefix>,
    settings: Vec<String>,
}

impl Plan {
    /// Creates or replaces a `pool` or a `host`. Each setting is a word or `key=value`.
    pub(super) fn set(&mut self, kind: &str, name: &str, blocks: &str, settings: &[&str]) {
        let block = |it: &str| {
            it.parse()
                .map_or_else(|_| it.parse().unwrap(), Prefix::single)
        };
        let object = Object {
            is_pool: kind == "pool",
            name: name.to_owned(),
            blocks: blocks.split(',').map(block).collect(),
            settings: settings.iter().map(ToString::to_string).collect(),
        };
        match self.objects.iter_mut().find(|it| it.name == name) {
            Some(known) => *known = object,
            None => self.objects.push(object),
        }
    }

    pub(super) fn remove(&mut self, names: &[&str]) {
        self.objects.retain(|it| !names.contains(&it.name.as_str()));
    }

    /// Each claim is in the innermost pool around it.
    pub(super) fn inventory(&self) -> Inventory {
        let (pools, claims): (Vec<_>, Vec<_>) = self.objects.iter().partition(|it| it.is_pool);
        let mut inventory = Inventory {
            cluster_id: Some(Hex128(self.cluster_id)),
            ..Inventory::default()
        };
        for pool in &pools {
            let view = from_value(pool.pool_view(&claims)).unwrap();
            inventory
                .pools
                .insert(pool.name.clone(), InventoryPool::new(view));
        }
        for (index, claim) in claims.iter().enumerate() {
            let around = pools
                .iter()
                .filter(|it| it.blocks.iter().any(|it| it.contains(claim.blocks[0])));
            let pool = around.max_by_key(|it| it.blocks[0].length()).unwrap();
            let view = from_value(claim.claim_view(&pool.name, index)).unwrap();
            inventory.note_claimed(&view);
            inventory
                .hosts
                .extend(InventoryHost::new(&view).map(|it| (it.claim.clone(), it)));
        }
        inventory
    }
}

impl Object {
    fn all(&self, key: &str) -> Vec<&str> {
        let pairs = self
            .settings
            .iter()
            .map(|it| it.split_once('=').unwrap_or((it, "")));
        pairs.filter(|it| it.0 == key).map(|it| it.1).collect()
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.all(key).pop()
    }

    fn pool_view(&self, claims: &[&Self]) -> Value {
        let cidrs = self.blocks.iter().map(|cidr| {
            let subnet = self.get("subnet").map_or(*cidr, |it| it.parse().unwrap());
            let first = address_of_number(subnet.family(), address_number(subnet.first()) + 1);
            let gateway = self.get("gateway").map_or(first, |it| it.parse().ok());
            json!({ "cidr": cidr.to_string(), "subnet": subnet.to_string(), "gateway": gateway })
        });
        let ranges = self
            .all("range")
            .into_iter()
            .map(|it| api::address_range(it).unwrap());
        let leasable =
            ranges.flat_map(|it| it.without(claims.iter().map(|it| Range::from(it.blocks[0]))));
        let closed = self.get("closed").map(|_| json!({ "type": "Closed", "status": "True", "reason": "", "message": "", "lastTransitionTime": TIME }));
        // `former=RANGE` is reserved for `dhcp-grace` seconds from now, or else until it is reclaimed.
        let now_ms = clock::now_ms();
        let reclaim_at = self
            .get("dhcp-grace")
            .map(|it| Time(now_ms + it.parse::<u64>().unwrap() * 1_000));
        let former = self.all("former").into_iter();
        let former = former
            .map(|it| json!({ "addresses": it, "was": "DhcpRange", "reclaimAt": reclaim_at }));
        let status = json!({
            "formerAddresses": former.collect::<Value>(),
            "cidrs": cidrs.collect::<Value>(),
            "leasableRanges": leasable.map(|it| it.to_string()).collect::<Value>(),
            "dns": { "nameservers": self.all("dns"), "domain": self.get("domain") },
            "routes": self.all("route").iter().map(|it| json!({ "dst": it })).collect::<Value>(),
            "conditions": closed.as_slice(),
            "phase": "Ready", "allocatedCIDRs": [], "space": self.get("space").unwrap_or("default"), "family": "IPv4", "visibility": "private",
            "minPrefixLength": 0, "maxPrefixLength": 32, "utilization": "0.0000", "fragmentation": "0.0000",
            "capacity": { "total": "0", "allocated": "0", "inUse": "0", "released": "0", "reserved": "0", "available": "0" },
            "children": 0, "claims": { "allocated": 0, "inUse": 0, "released": 0 }, "outOfPolicy": 0,
            "revision": 1, "contentRevision": 1, "createdAt": TIME, "updatedAt": Time(now_ms),
        });
        json!({
            "name": self.name, "strategy": "FirstFit", "usableOnly": true, "status": status,
            "labels": { "site": self.get("site").unwrap_or("fra") },
            "dhcpRanges": self.all("range"),
            "graceSeconds": self.get("grace").map_or(86_400, |it| it.parse().unwrap()),
        })
    }

    fn claim_view(&self, pool: &str, generation: usize) -> Value {
        let keys = [
            ("name", "dns-name"),
            ("mac", "mac"),
            ("dhcp-range", "dhcp-range"),
        ]
        .into_iter();
        let block = self.blocks[0].to_string();
        json!({
            "name": self.name,
            "labels": keys.filter_map(|(key, label)| Some((label, self.get(key)?))).collect::<Value>(),
            "purpose": self.get("reservation").map(|_| "Reservation"),
            "status": {
                "phase": "Allocated", "allocatedCIDR": block, "subnet": block, "pool": pool, "generation": generation,
                "returned": false, "allocatedAt": self.get("moved").map_or(TIME, |_| FUTURE), "firstAllocatedAt": TIME, "revision": 1, "conditions": [],
            },
        })
    }
}
