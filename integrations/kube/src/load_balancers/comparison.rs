//! Compares the addresses of the Services with their claims. It does no I/O.
//!
//! An address is in use if it is in the status or the `externalIPs` of any Service, also of another class or a terminating one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use api::fields::Labels;
use api::host_labels::DNS_NAME_LABEL;
use ipam_types::name::{LABEL_VALUE_BYTES_MAX, Name};

use super::policy::Policy;
use super::pools::ServicePools;
use super::records::{Claims, SHARED_BY_LABEL, ServiceClaim};
use super::refusal::{Reason, Refusal};
use super::service::{Holder, Service};
use crate::reconcile::cluster::Cluster;

const OUTSIDE_POOLS: &str = "OutsidePools";
const IRREGULAR_SHARING: &str = "IrregularSharing";
const UNSAFE_SHARING: &str = "UnsafeSharing";
const NAMESPACE_NOT_ALLOWED: &str = "NamespaceNotAllowed";
/// The reasons of the events that [`Comparison::irregularities`] returns.
pub(super) const IRREGULARITIES: [&str; 4] = [
    OUTSIDE_POOLS,
    IRREGULAR_SHARING,
    UNSAFE_SHARING,
    NAMESPACE_NOT_ALLOWED,
];

/// The load balancer controller's settings, from its command-line flags.
#[derive(Debug, Default)]
pub(super) struct Settings {
    pub(super) pools: Vec<Name>,
    pub(super) policy: Policy,
    pub(super) class: Option<String>,
    /// The domain in which Services may ask for DNS names, with a leading dot. `None` without `--dns-suffix`.
    pub(super) dns_suffix: Option<String>,
    pub(super) is_record_only: bool,
    /// How long an address must stay unused before the controller releases it.
    pub(super) grace: Duration,
}

/// A snapshot of the Services, indexed by address and by holder, for comparing them with the claims and pools.
pub(super) struct Comparison<'a> {
    pub(super) settings: &'a Settings,
    pub(super) cluster: &'a Cluster,
    pub(super) pools: &'a ServicePools,
    pub(super) services: &'a BTreeMap<String, Service>,
    users: BTreeMap<IpAddr, Vec<&'a Service>>,
    /// For each holder, the load balancer Services of this controller's class that have or request that holder.
    members: BTreeMap<&'a Holder, Vec<&'a Service>>,
}

impl Settings {
    pub(super) fn serves(&self, service: &Service) -> bool {
        service.spec.is_load_balancer && service.spec.class == self.class && !service.is_terminating
    }

    /// Checks the parts of a request that do not depend on the pools.
    pub(super) fn check_request(&self, service: &Service) -> Result<(), Refusal> {
        let request = &service.spec.request;
        let problem = match (&request.problem, &request.dns_name, &self.dns_suffix) {
            (Some(problem), ..) => problem.clone(),
            (_, Some(_), None) => {
                "ipamd/dns-name needs the controller's --dns-suffix (loadBalancers.dnsSuffix)"
                    .to_owned()
            }
            (_, Some(name), Some(suffix)) if !name.ends_with(suffix) => {
                format!("ipamd/dns-name must end with {suffix}")
            }
            _ => return Ok(()),
        };
        Err(Reason::InvalidRequest.because(problem))
    }
}

impl<'a> Comparison<'a> {
    pub(super) fn new(
        settings: &'a Settings,
        cluster: &'a Cluster,
        pools: &'a ServicePools,
        services: &'a BTreeMap<String, Service>,
    ) -> Self {
        let (mut users, mut members) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
        for service in services.values() {
            let used: BTreeSet<_> = service
                .addresses
                .iter()
                .chain(&service.spec.external_ips)
                .collect();
            for address in used {
                users.entry(*address).or_default().push(service);
            }
            if service.spec.is_load_balancer && service.spec.class == settings.class {
                for holder in BTreeSet::from([&service.holder, &service.requested_holder]) {
                    members.entry(holder).or_default().push(service);
                }
            }
        }
        Self {
            settings,
            cluster,
            pools,
            services,
            users,
            members,
        }
    }

    pub(super) fn used_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.users.keys().copied()
    }

    pub(super) fn users(&self, address: IpAddr) -> &[&'a Service] {
        self.users.get(&address).map_or(&[], Vec::as_slice)
    }

    pub(super) fn other_users(
        &self,
        service: &Service,
        address: IpAddr,
    ) -> impl Iterator<Item = &'a Service> {
        self.users(address)
            .iter()
            .copied()
            .filter(|it| it.id != service.id)
    }

    pub(super) fn members(&self, holder: &Holder) -> &[&'a Service] {
        self.members.get(holder).map_or(&[], Vec::as_slice)
    }

    /// Returns the holder (a Service or a sharing group) that should own the claim of an address, or `None` if no
    /// Service uses the address. The claim's current holder is preferred for as long as it uses the address.
    pub(super) fn rightful_holder(&self, claims: &Claims, address: IpAddr) -> Option<&'a Holder> {
        let current = claims.by_address.get(&address).map(|claim| &claim.holder);
        let rank = |user: &&&Service| {
            (
                Some(&user.holder) != current,
                !user.had_claim_for(address),
                !user.addresses.contains(&address),
            )
        };
        Some(&self.users(address).iter().min_by_key(rank)?.holder)
    }

    pub(super) fn unused<'c>(&self, claims: &'c Claims) -> impl Iterator<Item = &'c ServiceClaim> {
        claims
            .by_address
            .values()
            .filter(|claim| self.users(claim.address).is_empty())
    }

    /// Whether the holder of an unused claim has finished moving to other addresses. No pending status patch can then
    /// contain the claim's address, so the claim can be released immediately.
    pub(super) fn is_superseded(&self, claim: &ServiceClaim) -> bool {
        let is_settled = |member: &&Service| {
            let spec = &member.spec;
            *member.applied_request() == spec.request.placement
                && member.former_holder().is_none()
                && spec.families.iter().all(|it| member.has_family(*it))
        };
        let members = self.members(&claim.holder);
        !members.is_empty() && members.iter().all(is_settled)
    }

    /// Returns why a Service's use of an address is a conflict, or `None` if no conflict is evident. Does not cover the
    /// conflicts that only a refusal from ipamd reveals.
    pub(super) fn conflict(
        &self,
        claims: &Claims,
        service: &Service,
        address: IpAddr,
    ) -> Option<Refusal> {
        if self.is_outside(claims, address) {
            // An address outside the pools is a conflict only if ipamd once had a claim for it. That can happen after
            // the restore of a backup that was made before the pool grew.
            return service.had_claim_for(address).then(|| {
                Reason::AssignmentFailed.because(format!(
                    "{address} is outside {}, and has lost its claim. Grow its pool again",
                    self.pools.describe()
                ))
            });
        }
        if self.rightful_holder(claims, address) == Some(&service.holder) {
            return None;
        }
        // Sharing with another holder is a conflict only if the Services have a port in common. Other allocators let
        // Services with different ports share an address across namespaces, or without a sharing key.
        let mut others = self.other_users(service, address);
        let (other, port) =
            others.find_map(|other| Some((&other.id, service.common_port(other)?)))?;
        Some(Reason::AddressInUse.because(format!(
            "Service {other} also has {address}, with the same port {port}"
        )))
    }

    /// Returns warnings about an address that the Service may keep although it is irregular, such as an address outside
    /// the pools. Each warning is the reason and message of an event.
    pub(super) fn irregularities(
        &self,
        claims: &Claims,
        service: &Service,
        address: IpAddr,
    ) -> Vec<(&'static str, String)> {
        let mut found = Vec::new();
        if !self.settings.serves(service) || !service.addresses.contains(&address) {
            return found;
        }
        let mut sharers = self
            .other_users(service, address)
            .filter(|it| it.addresses.contains(&address));
        if let Some((other, risk)) =
            sharers.find_map(|it| Some((&it.id, service.sharing_risk(it)?)))
        {
            found.push((
                UNSAFE_SHARING,
                format!(
                    "Service {other} also has {address}, and {risk}. Two hosts may announce the address, and another allocator \
                     may refuse it. Give both the policy Cluster, or both Local with equal selectors"
                ),
            ));
        }
        if self.is_outside(claims, address) {
            let pools = self.pools.describe();
            let message = format!("{address} is outside {pools}, so ipamd does not hold it");
            found.push((OUTSIDE_POOLS, message));
            return found;
        }
        if let Err(refusal) = self.pools.check_address(&service.id.namespace, address) {
            let message = format!(
                "{}. The Service keeps the address, but will not get it back after a deletion",
                refusal.message
            );
            found.push((NAMESPACE_NOT_ALLOWED, message));
        }
        let is_stranger = |it: &&Service| {
            it.holder != service.holder && it.requested_holder != service.requested_holder
        };
        if let Some(Service { id: other, .. }) =
            self.other_users(service, address).find(is_stranger)
        {
            found.push((
                IRREGULAR_SHARING,
                format!(
                    "Service {other} also has {address}, but another namespace or sharing key. Once deleted, they may not be able to share it again"
                ),
            ));
        }
        found
    }

    /// Whether the address lies outside the controller's pools and has no claim.
    fn is_outside(&self, claims: &Claims, address: IpAddr) -> bool {
        self.pools.containing(address).is_none() && !claims.by_address.contains_key(&address)
    }

    /// Returns a claim's `labels` with the controller's own labels brought up to date for the Services that use the
    /// address. Other labels are kept.
    pub(super) fn labels(&self, holder: &Holder, users: &[&Service], mut labels: Labels) -> Labels {
        let namespace = holder.namespace();
        let names = users.iter().map(|Service { id, .. }| {
            if id.namespace == namespace {
                id.name.clone()
            } else {
                id.to_string()
            }
        });
        let mut names = names.collect::<Vec<_>>().join(",");
        if names.len() > LABEL_VALUE_BYTES_MAX {
            names.replace_range(LABEL_VALUE_BYTES_MAX - 3.., "...");
        }
        let own = [
            ("cluster", self.cluster.name.as_str()),
            ("namespace", namespace),
            ("service", &names),
        ];
        labels.0.extend(Labels::from(own).0);
        remember_sharers(holder, users, &mut labels);

        // Only the Services of the claim's holder decide its DNS name. A Service that merely lists the address in its
        // `externalIPs` does not.
        let holding = || {
            users
                .iter()
                .filter(|it| it.holder == *holder || it.requested_holder == *holder)
        };
        let asked: Vec<&String> = holding()
            .filter_map(|it| it.spec.request.dns_name.as_ref())
            .collect();
        let is_current = labels
            .0
            .get(DNS_NAME_LABEL)
            .is_some_and(|it| asked.contains(&it));
        let is_valid = holding().all(|it| self.settings.check_request(it).is_ok());
        if self.settings.dns_suffix.is_some() && is_valid && !is_current {
            labels.0.remove(DNS_NAME_LABEL);
            labels.0.extend(
                asked
                    .first()
                    .map(|name| (DNS_NAME_LABEL.to_owned(), (*name).clone())),
            );
        }
        labels
    }
}

/// Adds the Services that share an address to [`SHARED_BY_LABEL`], if any of them is outside the holder's namespace.
/// Skips the names that do not fit in a label's value.
fn remember_sharers(holder: &Holder, users: &[&Service], labels: &mut Labels) {
    let sharers = users.iter().filter(|it| {
        it.spec.external_ips.is_empty() && it.holder.sharing_key() == holder.sharing_key()
    });
    if sharers
        .clone()
        .all(|it| it.id.namespace == holder.namespace())
    {
        return;
    }
    let listed = labels.0.entry(SHARED_BY_LABEL.to_owned()).or_default();
    for id in sharers.map(|it| it.id.to_string()) {
        if listed.split(',').all(|it| it != id) && listed.len() + id.len() < LABEL_VALUE_BYTES_MAX {
            listed.extend([if listed.is_empty() { "" } else { "," }, &id]);
        }
    }
}
