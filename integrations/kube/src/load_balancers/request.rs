//! Reads what a Service asks for, from ipamd's annotations and from those of the announcers' own allocators.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use api::host_labels::parse_dns_name;
use ipam_types::prefix::Family;
use serde::{Deserialize, Serialize};

use crate::reconcile::cluster::short_hash;

const CALICO_ADDRESSES: &str = "projectcalico.org/loadBalancerIPs";
const CALICO_POOL_KEYS: [&str; 2] = ["projectcalico.org/ipv4pools", "projectcalico.org/ipv6pools"];
const ADDRESS_KEYS: [&str; 7] = [
    "ipamd/addresses",
    "metallb.io/loadBalancerIPs",
    "metallb.universe.tf/loadBalancerIPs",
    "kube-vip.io/loadbalancerIPs",
    "lbipam.cilium.io/ips",
    "io.cilium/lb-ipam-ips",
    CALICO_ADDRESSES,
];
const POOL_KEYS: [&str; 3] = [
    "ipamd/pool",
    "metallb.io/address-pool",
    "metallb.universe.tf/address-pool",
];
const SHARING_KEYS: [&str; 5] = [
    "ipamd/sharing-key",
    "metallb.io/allow-shared-ip",
    "metallb.universe.tf/allow-shared-ip",
    "lbipam.cilium.io/sharing-key",
    "io.cilium/lb-ipam-sharing-key",
];
const DNS_NAME_KEY: &str = "ipamd/dns-name";
const OWN_KEYS: [&str; 4] = [ADDRESS_KEYS[0], POOL_KEYS[0], SHARING_KEYS[0], DNS_NAME_KEY];
/// Annotations that the Helm chart sets on ipamd's own Service. They start with `ipamd/`, but are not refused as
/// unknown.
const CHART_KEYS: [&str; 2] = ["ipamd/values", "ipamd/approved-values"];
/// The maximum length of a request annotation's value. It is limited because conditions and events repeat the value.
const VALUE_BYTES_MAX: usize = 512;
const PLAIN_KEY_BYTES_MAX: usize = 63;

type Annotations = BTreeMap<String, String>;

/// The part of a request that decides which addresses a Service gets. It is stored in the Service's status.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Placement {
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) pools: BTreeSet<String>,
    /// The specific addresses that the Service asks for, at most one of each address family.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) addresses: Vec<IpAddr>,
    /// The Service's sharing key, as it appears in the names of claims: hashed if it is long or has special characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sharing_key: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Request {
    /// The pools, addresses and sharing key that the Service asks for, without the parts that are invalid.
    pub(super) placement: Placement,
    pub(super) dns_name: Option<String>,
    /// Why the request is invalid. `None` if it is valid.
    pub(super) problem: Option<String>,
    /// The key of an annotation that makes Calico's allocator serve the Service, if the Service has such an annotation.
    pub(super) calico_key: Option<&'static str>,
}

impl Request {
    pub(super) fn parse(annotations: &Annotations, load_balancer_ip: Option<&str>) -> Self {
        let addresses = parse_addresses(annotations, load_balancer_ip);
        let pools = agreed_value(annotations, &POOL_KEYS, |text| {
            Ok(text.split(',').map(|it| it.trim().to_owned()).collect())
        });
        let sharing_key = agreed_value(annotations, &SHARING_KEYS, |text| Ok(key_in_names(text)));
        let dns_name = agreed_value(annotations, &[DNS_NAME_KEY], parse_dns_name);
        let problems = [
            addresses.as_ref().err(),
            pools.as_ref().err(),
            sharing_key.as_ref().err(),
            dns_name.as_ref().err(),
        ];
        let problem = problems.into_iter().flatten().next().cloned();
        let mut calico_keys = CALICO_POOL_KEYS.into_iter().chain([CALICO_ADDRESSES]);
        Self {
            problem: problem.or_else(|| unsupported_key(annotations)),
            placement: Placement {
                pools: pools.unwrap_or_default().unwrap_or_default(),
                addresses: addresses.unwrap_or_default(),
                sharing_key: sharing_key.unwrap_or_default(),
            },
            dns_name: dns_name.unwrap_or_default(),
            calico_key: calico_keys.find(|key| annotations.contains_key(*key)),
        }
    }
}

impl Placement {
    pub(super) fn address(&self, family: Family) -> Option<IpAddr> {
        self.addresses
            .iter()
            .copied()
            .find(|it| Family::of(*it) == family)
    }
}

fn unsupported_key(annotations: &Annotations) -> Option<String> {
    let is_unsupported = |key: &&str| {
        CALICO_POOL_KEYS.contains(key)
            || (key.starts_with("ipamd") && !OWN_KEYS.contains(key) && !CHART_KEYS.contains(key))
    };
    let key = annotations
        .keys()
        .map(String::as_str)
        .find(is_unsupported)?;
    Some(format!(
        "the annotation {key} is not supported; use {}",
        OWN_KEYS.join(", ")
    ))
}

/// Trims an annotation's value, and checks its length. Returns `None` for an empty value, because Helm charts render an
/// empty string for a setting that is not set.
fn stated<'a>(key: &str, value: Option<&'a str>) -> Result<Option<&'a str>, String> {
    match value.map(str::trim) {
        Some(text) if text.len() > VALUE_BYTES_MAX => {
            Err(format!("{key} has more than {VALUE_BYTES_MAX} bytes"))
        }
        text => Ok(text.filter(|it| !it.is_empty())),
    }
}

fn agreed_value<T: PartialEq>(
    annotations: &Annotations,
    keys: &[&str],
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<Option<T>, String> {
    let mut found: Option<(&str, T)> = None;
    for key in keys {
        let Some(text) = stated(key, annotations.get(*key).map(String::as_str))? else {
            continue;
        };
        let value = parse(text).map_err(|reason| format!("{key} is {reason}"))?;
        if let Some((other, _)) = found.filter(|(_, earlier)| *earlier != value) {
            return Err(format!("{other} and {key} disagree"));
        }
        found = Some((key, value));
    }
    Ok(found.map(|(_, value)| value))
}

/// Parses the addresses that a Service asks for in its annotations and in `spec.loadBalancerIP`. These need to agree
/// only within each address family, because kube-vip repeats just one of two addresses in `spec.loadBalancerIP`.
fn parse_addresses(
    annotations: &Annotations,
    load_balancer_ip: Option<&str>,
) -> Result<Vec<IpAddr>, String> {
    let annotated = ADDRESS_KEYS.map(|key| (key, annotations.get(key).map(String::as_str)));
    let mut found: BTreeMap<Family, (&str, IpAddr)> = BTreeMap::new();
    for (key, value) in annotated
        .into_iter()
        .chain([("spec.loadBalancerIP", load_balancer_ip)])
    {
        let parts: Vec<&str> = match stated(key, value)? {
            None => continue,
            Some(text) if key == CALICO_ADDRESSES => serde_json::from_str(text)
                .map_err(|_| format!("{key} is not a JSON list of addresses"))?,
            Some(text) => text.split(',').map(str::trim).collect(),
        };
        for part in parts {
            let address = part
                .parse()
                .map_err(|_| format!("{key} has {part:?}, which is not an IP address"))?;
            let family = Family::of(address);
            match found
                .insert(family, (key, address))
                .filter(|(_, it)| *it != address)
            {
                Some((other, _)) if other == key => {
                    return Err(format!("{key} has two {family:?} addresses"));
                }
                Some((other, _)) => return Err(format!("{other} and {key} disagree")),
                None => {}
            }
        }
    }
    Ok(found.into_values().map(|(_, address)| address).collect())
}

/// Returns a sharing key as it appears in the names of claims: unchanged if it is short and plain, and otherwise as
/// `~HASH`. No plain key has a `~`, so the two forms cannot collide.
fn key_in_names(key: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
    if key.len() <= PLAIN_KEY_BYTES_MAX && key.chars().all(is_plain) {
        key.to_owned()
    } else {
        format!("~{}", short_hash(key))
    }
}
