//! The parts of a Service that the controller keeps in memory, and the status that it writes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use ipam_types::prefix::Family;
use k8s_openapi::api::core::v1::{self as core, LoadBalancerIngress, ObjectReference};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::refusal::Refusal;
use super::request::{Placement, Request};
use crate::kubernetes::{EventSubject, Summary, parse_address};

const ALLOCATED_CONDITION: &str = "ipamd/Allocated";
/// The condition in which the controller records a Service's addresses and the request that they are for, as an
/// [`Applied`] in JSON. An annotation would be lost in `kubectl replace`, and copied with the manifest.
const APPLIED_CONDITION: &str = "ipamd/RequestApplied";

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ServiceId {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) uid: String,
}

/// The party for which an address is claimed: a single Service (`NAMESPACE/SERVICE`), or the group of Services with one
/// sharing key (`NAMESPACE/_KEY`). The two cannot collide, because no Service's name has an underscore.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Holder(pub(super) String);

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Service {
    key: String,
    pub(super) id: ServiceId,
    pub(super) version: String,
    pub(super) is_terminating: bool,
    pub(super) spec: Spec,
    /// The IP addresses in the Service's `status.loadBalancer.ingress`.
    pub(super) addresses: Vec<IpAddr>,
    /// What this controller last wrote to the condition `ipamd/RequestApplied`, if anything. Another allocator may have
    /// changed `addresses` since.
    pub(super) written: Option<Applied>,
    /// The holder of the Service's current addresses: the Service itself, or its sharing group.
    pub(super) holder: Holder,
    /// The holder that the Service's addresses will have once its current request is applied. It differs from `holder`
    /// after a change of the sharing key.
    pub(super) requested_holder: Holder,
    ingress: Vec<LoadBalancerIngress>,
    conditions: Vec<Condition>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Spec {
    pub(super) is_load_balancer: bool,
    pub(super) class: Option<String>,
    /// The Service's `spec.ipFamilies`, with the primary family first.
    pub(super) families: Vec<Family>,
    pub(super) family_policy: FamilyPolicy,
    pub(super) request: Request,
    pub(super) external_ips: Vec<IpAddr>,
    ports: BTreeSet<(i32, String)>,
    has_local_traffic_policy: bool,
    selector: BTreeMap<String, String>,
}

/// A Service's `spec.ipFamilyPolicy`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(
    clippy::enum_variant_names,
    reason = "Kubernetes has these names, and a Service's status stores them"
)]
pub(super) enum FamilyPolicy {
    #[default]
    SingleStack,
    PreferDualStack,
    RequireDualStack,
}

/// The addresses of a Service, with the request that it had when it got them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Applied {
    pub(super) addresses: Vec<IpAddr>,
    /// The entries of `addresses` for which ipamd has never had a claim for this Service, because they lie outside the
    /// pools or are conflicts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) unheld: Vec<IpAddr>,
    pub(super) request: Placement,
    /// The Service's `ipFamilyPolicy` at the time when another allocator gave it an address of only one of its two
    /// families. `None` if that has not happened.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) incomplete_under: Option<FamilyPolicy>,
    /// The sharing group that the Service has left, for as long as members of that group still have the same address as
    /// the Service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) former_holder: Option<Holder>,
}

/// The part of a Service's status that the controller writes. The default value is the status of a Service that is not
/// a load balancer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ServiceStatus {
    pub(super) applied: Applied,
    pub(super) refusal: Option<Refusal>,
}

impl Summary for Service {
    type Object = core::Service;
    const FIELD_SELECTOR: &str = "";

    fn of(service: core::Service) -> Self {
        let (metadata, status) = (service.metadata, service.status.unwrap_or_default());
        let id = ServiceId {
            namespace: metadata.namespace.unwrap_or_default(),
            name: metadata.name.unwrap_or_default(),
            uid: metadata.uid.unwrap_or_default(),
        };
        let spec = Spec::new(
            service.spec.unwrap_or_default(),
            &metadata.annotations.unwrap_or_default(),
        );
        let (key, conditions) = (id.to_string(), status.conditions.unwrap_or_default());
        if !spec.is_load_balancer && spec.external_ips.is_empty() && !conditions.iter().any(is_own)
        {
            // Keep only the key of a Service that does not concern the controller, so that its changes do not trigger a
            // round.
            return Self {
                key,
                ..Self::default()
            };
        }
        let ingress = status
            .load_balancer
            .and_then(|it| it.ingress)
            .unwrap_or_default();
        let written = conditions.iter().find(|it| it.type_ == APPLIED_CONDITION);
        let mut service = Self {
            key,
            version: metadata.resource_version.unwrap_or_default(),
            is_terminating: metadata.deletion_timestamp.is_some(),
            addresses: ingress.iter().filter_map(address_of).collect(),
            written: written.and_then(|it| serde_json::from_str(&it.message).ok()),
            holder: Holder::default(),
            requested_holder: Holder::new(&id, &spec.request.placement),
            id,
            spec,
            ingress,
            conditions,
        };
        service.holder = Holder::new(&service.id, service.applied_request());
        service
    }

    fn key(&self) -> &str {
        &self.key
    }
}

impl Service {
    /// Returns the request for which the Service got its current addresses. Addresses from another allocator are
    /// assumed to be for the Service's current request.
    pub(super) fn applied_request(&self) -> &Placement {
        self.applied()
            .map_or(&self.spec.request.placement, |it| &it.request)
    }

    /// Returns the `ipFamilyPolicy` under which another allocator gave the Service only one of its two address
    /// families, if that happened. See [`Applied::incomplete_under`].
    pub(super) fn incomplete_under(&self) -> Option<FamilyPolicy> {
        if let Some(applied) = self.applied() {
            return applied.incomplete_under;
        }
        let families = &self.spec.families;
        let present_count = families.iter().filter(|it| self.has_family(**it)).count();
        (1..families.len())
            .contains(&present_count)
            .then_some(self.spec.family_policy)
    }

    /// Whether the Service lacks a family, and has not been edited since another allocator left it so. It then gains no address:
    /// MetalLB would stop announcing its first address if no `IPAddressPool` had both.
    pub(super) fn stays_incomplete(&self) -> bool {
        self.incomplete_under() == Some(self.spec.family_policy)
            && *self.applied_request() == self.spec.request.placement
            && self.spec.families.iter().any(|it| self.has_family(*it))
    }

    /// Returns the sharing group that the Service has left, while it still shares an address with that group. See
    /// [`Applied::former_holder`].
    pub(super) fn former_holder(&self) -> Option<&Holder> {
        self.applied()?.former_holder.as_ref()
    }

    /// The holder of the Service's addresses, and the former holder if it has one.
    pub(super) fn holders(&self) -> impl Iterator<Item = &Holder> + Clone {
        [&self.holder].into_iter().chain(self.former_holder())
    }

    /// What the controller has written about the Service's current addresses. `None` if they are from another allocator.
    fn applied(&self) -> Option<&Applied> {
        let written = self.written.as_ref();
        written.filter(|it| it.addresses == self.addresses)
    }

    /// Whether the Service's addresses differ from those that the controller last wrote, because something else has
    /// changed or erased them.
    pub(super) fn was_overwritten(&self) -> bool {
        self.written
            .as_ref()
            .is_some_and(|it| it.addresses != self.addresses)
    }

    /// Whether the Service's status shows that ipamd has had a claim for this address for the Service. A restore may
    /// have lost that claim since.
    pub(super) fn had_claim_for(&self, address: IpAddr) -> bool {
        let written = self.written.as_ref();
        written.is_some_and(|it| it.addresses.contains(&address) && !it.unheld.contains(&address))
    }

    pub(super) fn addresses_of(&self, family: Family) -> impl Iterator<Item = IpAddr> + Clone {
        self.addresses
            .iter()
            .copied()
            .filter(move |it| Family::of(*it) == family)
    }

    pub(super) fn has_family(&self, family: Family) -> bool {
        self.addresses_of(family).next().is_some()
    }

    pub(super) fn common_port(&self, other: &Self) -> Option<String> {
        let (port, protocol) = self.spec.ports.intersection(&other.spec.ports).next()?;
        Some(format!("{port}/{protocol}"))
    }

    /// Returns why this Service and `other` cannot share an address, or `None` if they can.
    pub(super) fn sharing_obstacle(&self, other: &Self) -> Option<String> {
        let (own, theirs) = (&self.spec, &other.spec);
        let dns_names = own
            .request
            .dns_name
            .as_ref()
            .zip(theirs.request.dns_name.as_ref());
        let is_local = own.has_local_traffic_policy || theirs.has_local_traffic_policy;
        if let Some(port) = self.common_port(other) {
            Some(format!("both have the port {port}"))
        } else if is_local && own.selector != theirs.selector {
            Some("externalTrafficPolicy Local needs equal selectors".to_owned())
        } else {
            dns_names
                .filter(|(one, other)| one != other)
                .map(|_| "their DNS names differ".to_owned())
        }
    }

    /// Why announcers may mishandle an address that the two Services share, although the controller allows the sharing.
    pub(super) fn sharing_risk(&self, other: &Self) -> Option<&'static str> {
        let (own, theirs) = (&self.spec, &other.spec);
        if own.has_local_traffic_policy != theirs.has_local_traffic_policy {
            Some("only one of them has externalTrafficPolicy Local")
        } else if own.has_local_traffic_policy && own.selector.is_empty() {
            Some("externalTrafficPolicy Local without a selector does not ensure equal endpoints")
        } else {
            None
        }
    }

    pub(super) fn has_status(&self, status: &ServiceStatus) -> bool {
        let (own, wanted) = (
            self.conditions.iter().filter(|it| is_own(it)),
            self.own_conditions(status),
        );
        self.addresses == status.applied.addresses
            && own.count() == wanted.len()
            && wanted.iter().all(|it| self.conditions.contains(it))
    }

    /// Builds the merge patch that sets the Service's status. The patch applies only to this `resourceVersion`, and
    /// keeps the conditions and host names that other controllers have written.
    pub(super) fn status_patch(&self, status: &ServiceStatus) -> Value {
        let others = self.conditions.iter().filter(|it| !is_own(it)).cloned();
        let conditions: Vec<Condition> = others.chain(self.own_conditions(status)).collect();
        let mut patch = json!({"metadata": {"resourceVersion": self.version}, "status": {"conditions": conditions}});
        if self.addresses != status.applied.addresses {
            let entries = status.applied.addresses.iter().map(|address| {
                let kept = self
                    .ingress
                    .iter()
                    .find(|it| address_of(it) == Some(*address));
                kept.map_or_else(|| json!({"ip": address}), |it| json!(it))
            });
            let host_names = self.ingress.iter().filter(|it| address_of(it).is_none());
            let ingress: Value = entries.chain(host_names.map(|it| json!(it))).collect();
            patch["status"]["loadBalancer"] = json!({"ingress": ingress});
        }
        patch
    }

    fn own_conditions(&self, status: &ServiceStatus) -> Vec<Condition> {
        let condition = |kind: &str, truth: &str, reason: &str, message: String| {
            let same = self
                .conditions
                .iter()
                .find(|it| it.type_ == kind && it.status == truth);
            Condition {
                last_transition_time: same.map_or_else(
                    || Time(Timestamp::now()),
                    |it| it.last_transition_time.clone(),
                ),
                message,
                observed_generation: None,
                reason: reason.to_owned(),
                status: truth.to_owned(),
                type_: kind.to_owned(),
            }
        };
        let applied = Some(&status.applied).filter(|it| !it.addresses.is_empty());
        let allocated = match &status.refusal {
            Some(Refusal { reason, message }) => Some(condition(
                ALLOCATED_CONDITION,
                "False",
                reason.as_str(),
                message.clone(),
            )),
            None => applied.map(|it| {
                condition(
                    ALLOCATED_CONDITION,
                    "True",
                    "Allocated",
                    format_addresses(&it.addresses),
                )
            }),
        };
        let applied = applied
            .map(|it| condition(APPLIED_CONDITION, "True", "Applied", json!(it).to_string()));
        allocated.into_iter().chain(applied).collect()
    }
}

impl Spec {
    fn new(spec: core::ServiceSpec, annotations: &BTreeMap<String, String>) -> Self {
        let family = |text: &String| {
            if text == "IPv6" {
                Family::IPv6
            } else {
                Family::IPv4
            }
        };
        let ports = spec.ports.into_iter().flatten();
        Self {
            is_load_balancer: spec.type_.as_deref() == Some("LoadBalancer"),
            class: spec.load_balancer_class,
            families: spec.ip_families.iter().flatten().map(family).collect(),
            family_policy: match spec.ip_family_policy.as_deref() {
                Some("PreferDualStack") => FamilyPolicy::PreferDualStack,
                Some("RequireDualStack") => FamilyPolicy::RequireDualStack,
                _ => FamilyPolicy::SingleStack,
            },
            request: Request::parse(annotations, spec.load_balancer_ip.as_deref()),
            external_ips: spec
                .external_ips
                .iter()
                .flatten()
                .filter_map(|it| parse_used_address(it))
                .collect(),
            ports: ports
                .map(|it| (it.port, it.protocol.unwrap_or_else(|| "TCP".to_owned())))
                .collect(),
            has_local_traffic_policy: spec.external_traffic_policy.as_deref() == Some("Local"),
            selector: spec.selector.unwrap_or_default(),
        }
    }
}

impl Holder {
    fn new(service: &ServiceId, request: &Placement) -> Self {
        Self(match &request.sharing_key {
            Some(key) => format!("{}/_{key}", service.namespace),
            None => service.to_string(),
        })
    }

    pub(super) fn namespace(&self) -> &str {
        self.0.split('/').next().unwrap_or_default()
    }

    pub(super) fn sharing_key(&self) -> Option<&str> {
        Some(self.0.split_once("/_")?.1)
    }
}

impl fmt::Display for ServiceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

impl EventSubject for ServiceId {
    fn reference(&self) -> ObjectReference {
        ObjectReference {
            api_version: Some("v1".to_owned()),
            kind: Some("Service".to_owned()),
            namespace: Some(self.namespace.clone()),
            name: Some(self.name.clone()),
            uid: Some(self.uid.clone()),
            ..ObjectReference::default()
        }
    }
}

pub(super) fn format_addresses(addresses: &[IpAddr]) -> String {
    let texts: Vec<String> = addresses.iter().map(IpAddr::to_string).collect();
    texts.join(", ")
}

fn is_own(condition: &Condition) -> bool {
    [ALLOCATED_CONDITION, APPLIED_CONDITION].contains(&condition.type_.as_str())
}

fn address_of(entry: &LoadBalancerIngress) -> Option<IpAddr> {
    parse_used_address(entry.ip.as_deref()?)
}

/// Parses an address that a Service uses. An IPv4-mapped address such as `::ffff:192.0.2.1` becomes IPv4, because
/// kube-proxy treats it that way.
fn parse_used_address(text: &str) -> Option<IpAddr> {
    Some(parse_address(text)?.to_canonical())
}
