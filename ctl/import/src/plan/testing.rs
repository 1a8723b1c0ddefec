//! Builds facts and inventories for the tests of the plans. A number stands for that host of 10.0.0.0/24.

use api::views::{Claim, Pool};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::json;

use super::options::PlanOptions;
use crate::facts::details::{BlockNames, Details};
use crate::facts::origin::{Authority, Origin, SourceLine};
use crate::facts::{Addresses, Fact, Host, Network, Subject, Subnet};
use crate::inventory::claims::Inventory;
use crate::inventory::pools::ImportPoolIndex;
use crate::text::address::AddressSpan;

pub(super) const TIME: &str = "2026-03-01T12:00:00.000Z";
pub(super) const RESTORE_REVISION: u64 = 1_000_000;

pub(super) fn options() -> PlanOptions {
    PlanOptions::new(Name::new("acme").unwrap())
}

pub(super) fn block(host: u8) -> Prefix {
    format!("10.0.0.{host}/32").parse().unwrap()
}

pub(super) fn mac(last: u8) -> String {
    format!("02:00:00:00:00:{last:02x}")
}

/// A closed pool with the gateway 1, and the DHCP range from 100 to 199.
pub(super) fn lan() -> Pool {
    let closed = json!({ "type": "Closed", "status": "True", "reason": "Restored", "message": "", "lastTransitionTime": TIME });
    let capacity = json!({ "total": "256", "allocated": "0", "inUse": "0", "released": "0", "reserved": "0", "available": "256" });
    let status = json!({
        "phase": "Draining", "allocatedCIDRs": ["10.0.0.0/24"], "space": "default", "family": "IPv4", "visibility": "private",
        "cidrs": [{ "cidr": "10.0.0.0/24", "subnet": "10.0.0.0/24", "gateway": "10.0.0.1" }], "formerAddresses": [],
        "minPrefixLength": 24, "maxPrefixLength": 32, "defaultPrefixLength": 32, "capacity": capacity,
        "utilization": "0.0000", "fragmentation": "0.0000", "children": 0, "claims": { "allocated": 0, "inUse": 0, "released": 0 },
        "revision": 7, "contentRevision": 7, "createdAt": TIME, "updatedAt": TIME, "conditions": [closed],
    });
    let pool = json!({ "name": "lan", "cidrs": ["10.0.0.0/24"], "dhcpRanges": ["10.0.0.100-10.0.0.199"], "labels": {}, "status": status });
    serde_json::from_value(pool).unwrap()
}

pub(super) fn index() -> ImportPoolIndex {
    let mut pools = ImportPoolIndex::default();
    pools.replace_space_pools(&options().space, vec![lan()]);
    pools
}

/// A claim of the backup.
pub(super) fn claim(name: &str, host: u8, hardware: Option<u8>) -> Claim {
    let status = json!({
        "phase": "Allocated", "allocatedCIDR": block(host).to_string(), "subnet": "10.0.0.0/24", "pool": "lan", "generation": 1,
        "returned": false, "allocatedAt": TIME, "firstAllocatedAt": TIME, "revision": 9, "conditions": [],
    });
    serde_json::from_value(
        json!({ "name": name, "labels": details(name, hardware).labels, "status": status }),
    )
    .unwrap()
}

pub(super) fn inventory(claims: &[Claim]) -> Inventory {
    let mut inventory = Inventory::new(index());
    for claim in claims {
        inventory.add_claim(claim, RESTORE_REVISION);
    }
    inventory
}

pub(super) fn origin(file: &str, authority: Authority) -> Origin {
    Origin::derived(SourceLine::new(&file.into(), 1), authority)
}

pub(super) fn host(origin: &Origin, name: &str, host: u8, hardware: Option<u8>) -> Fact {
    let (names, block) = (BlockNames::new(name), block(host));
    let claim = details(name, hardware).into_claim(&names, names.of_claim(block, true), block);
    Fact::new(
        origin.clone(),
        Subject::Host(Box::new(Host::new(claim, &options().space))),
    )
}

pub(super) fn range(origin: &Origin, name: &str, first: u8, last: u8) -> Fact {
    let [first, last] = [first, last].map(|it| block(it).first());
    let addresses = Addresses {
        names: BlockNames::new(name),
        ..Addresses::unnamed(&options().space, AddressSpan { first, last })
    };
    Fact::new(origin.clone(), Subject::Range(Box::new(addresses)))
}

pub(super) fn subnet(origin: &Origin, name: &str, cidr: &str, gateway: &str) -> Fact {
    let subnet = Subnet {
        space: options().space,
        block: cidr.parse().unwrap(),
        names: BlockNames::new(name),
        gateway: gateway.parse().ok(),
        vlan: crate::facts::StatedVlan::default(),
        details: Details::default(),
    };
    Fact::new(
        origin.clone(),
        Subject::Network(Network::Subnet(Box::new(subnet))),
    )
}

/// A name with a dot is also the DNS name.
fn details(name: &str, hardware: Option<u8>) -> Details {
    let dns_name = name
        .contains('.')
        .then(|| ("dns-name".to_owned(), name.to_owned()));
    let mac = hardware.map(|it| ("mac".to_owned(), mac(it)));
    Details {
        labels: dns_name.into_iter().chain(mac).collect(),
        ..Details::default()
    }
}
