//! Decides where each address of a Service comes from. It does no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipam_types::prefix::Family;

use super::comparison::Comparison;
use super::pools::ServicePool;
use super::records::{Claims, ServiceClaim, describe_other_cluster};
use super::refusal::{Reason, Refusal};
use super::request::Placement;
use super::service::{Applied, Holder, Service, ServiceStatus};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    /// The Service has it already.
    Kept(IpAddr),
    /// Its holder has a claim for it.
    Held(IpAddr),
    Exact {
        address: IpAddr,
        pool: String,
    },
    /// The address that its holder has released last, if that fits the request, or else any of the pool.
    New {
        family: Family,
        pool: String,
    },
}

pub(super) struct Decider<'a> {
    pub(super) view: &'a Comparison<'a>,
    pub(super) claims: &'a Claims,
    /// The claims that no Service uses.
    spare: BTreeMap<&'a Holder, Vec<&'a ServiceClaim>>,
}

/// What a Service asks of its address in one family.
#[derive(Clone, Copy)]
struct Wish<'a> {
    family: Family,
    address: Option<IpAddr>,
    pool: Option<&'a ServicePool>,
}

impl Source {
    pub(super) fn kept(&self) -> Option<IpAddr> {
        match self {
            Self::Kept(address) => Some(*address),
            Self::Held(_) | Self::Exact { .. } | Self::New { .. } => None,
        }
    }
}

impl Wish<'_> {
    fn accepts(self, address: IpAddr) -> bool {
        Family::of(address) == self.family
            && self.address.is_none_or(|it| it == address)
            && self.pool.is_none_or(|it| it.contains(address))
    }
}

impl<'a> Decider<'a> {
    pub(super) fn new(view: &'a Comparison<'a>, claims: &'a Claims) -> Self {
        let mut spare = BTreeMap::<_, Vec<_>>::new();
        for claim in view.unused(claims) {
            spare.entry(&claim.holder).or_default().push(claim);
        }
        Self {
            view,
            claims,
            spare,
        }
    }

    /// The sources of all its addresses. After a refusal, the Service keeps what it has.
    pub(super) fn decide(&self, service: &Service) -> Result<Vec<Source>, Refusal> {
        let mut sources = Vec::new();
        let wishes = self.wishes(service)?;
        for wish in &wishes {
            if self.keeps(service, *wish) {
                sources.extend(service.addresses_of(wish.family).map(Source::Kept));
            } else if !self.may_lack(service, *wish)
                || wishes.iter().all(|it| self.may_lack(service, *it))
            {
                sources.push(self.new_source(service, *wish)?);
            }
        }
        // Another allocator may have chosen another order.
        if sources.iter().all(|it| it.kept().is_some()) {
            sources.sort_by_key(|source| {
                service
                    .addresses
                    .iter()
                    .position(|it| Some(*it) == source.kept())
            });
        }
        Ok(sources)
    }

    /// Whether a Service may get back this address of its holder.
    pub(super) fn may_return(&self, service: &Service, address: IpAddr) -> bool {
        self.view.pools.containing(address).is_some()
            && self.view.users(address).is_empty()
            && self
                .wishes(service)
                .is_ok_and(|all| all.iter().any(|it| it.accepts(address)))
    }

    /// The status of a Service whose request is applied with these addresses.
    pub(super) fn granted(&self, service: &Service, addresses: Vec<IpAddr>) -> ServiceStatus {
        ServiceStatus {
            refusal: addresses.iter().find_map(|it| self.flaw(service, *it)),
            applied: self.applied(service, addresses, &service.spec.request.placement),
        }
    }

    pub(super) fn refused(&self, service: &Service, refusal: Refusal) -> ServiceStatus {
        ServiceStatus {
            applied: self.applied(
                service,
                service.addresses.clone(),
                service.applied_request(),
            ),
            refusal: Some(refusal),
        }
    }

    fn applied(&self, service: &Service, addresses: Vec<IpAddr>, request: &Placement) -> Applied {
        let is_unheld = |it: &IpAddr| {
            service.addresses.contains(it)
                && !self.claims.by_address.contains_key(it)
                && !service.had_claim_for(*it)
        };
        Applied {
            unheld: addresses.iter().copied().filter(is_unheld).collect(),
            addresses,
            request: request.clone(),
        }
    }

    /// What is wrong with an address that the Service keeps nevertheless.
    fn flaw(&self, service: &Service, address: IpAddr) -> Option<Refusal> {
        if self
            .wishes(service)
            .ok()?
            .iter()
            .all(|it| !it.accepts(address))
        {
            return Some(Reason::InvalidRequest.because(format!(
                "{address} is not the requested address, or not in the requested pool. The Service keeps it until its request changes"
            )));
        }
        let mut group = self
            .view
            .other_users(service, address)
            .filter(|it| it.holder == service.requested_holder);
        group.find_map(|other| sharing_refusal(service, other, address))
    }

    fn wishes(&self, service: &Service) -> Result<Vec<Wish<'a>>, Refusal> {
        self.view.settings.check_request(service)?;
        let (families, request) = (&service.spec.families, &service.spec.request.placement);
        let invalid = |message: String| Err(Reason::InvalidRequest.because(message));
        if let Some(address) = request
            .addresses
            .iter()
            .find(|it| !families.contains(&Family::of(**it)))
        {
            return invalid(format!(
                "{address} is requested, but spec.ipFamilies lacks its family"
            ));
        }
        let mut wishes = Vec::new();
        for &family in families {
            let (address, pool) = (
                request.address(family),
                self.view.pools.requested(&request.pools, family)?,
            );
            if let Some((address, pool)) = address
                .zip(pool)
                .filter(|(address, pool)| !pool.contains(*address))
            {
                return invalid(format!(
                    "the requested address {address} is not in the requested pool {}",
                    pool.name
                ));
            }
            wishes.push(Wish {
                family,
                address,
                pool,
            });
        }
        match request.pools.first() {
            Some(pool) if wishes.iter().all(|it| it.pool.is_none()) => invalid(format!(
                "pool {pool} is requested, but spec.ipFamilies lacks its family"
            )),
            _ => Ok(wishes),
        }
    }

    /// `PreferDualStack` accepts a family without a pool. Accepting a full pool would make the result depend on timing.
    fn may_lack(&self, service: &Service, wish: Wish<'_>) -> bool {
        service.spec.prefers_dual_stack
            && wish.address.is_none()
            && service.addresses_of(wish.family).next().is_none()
            && self.view.pools.default_of(wish.family).is_none()
    }

    /// Whether it has an address of this family, and has not asked for another since it got it.
    fn keeps(&self, service: &Service, wish: Wish<'_>) -> bool {
        let (applied, holder) = (service.applied_request(), &service.requested_holder);
        let mut current = service.addresses_of(wish.family);
        let has_new_wish = applied.address(wish.family) != wish.address
            || applied.pools != service.spec.request.placement.pools;
        let must_leave = |address: IpAddr| {
            let mut others = self.view.other_users(service, address);
            let group = self.group_addresses(service, wish);
            others.any(|other| other.holder == service.holder && other.requested_holder != *holder)
                || !(group.is_empty() || group.contains(&address))
        };
        current.clone().next().is_some()
            && current.all(|address| {
                (!has_new_wish || wish.accepts(address))
                    && (service.holder == *holder || !must_leave(address))
            })
    }

    /// A group has several addresses of a family if its members ask for different ones, as MetalLB allows.
    fn group_addresses(&self, service: &Service, wish: Wish<'_>) -> Vec<IpAddr> {
        let holder = &service.requested_holder;
        let members = self
            .view
            .members(holder)
            .iter()
            .filter(|it| it.holder == *holder && it.id != service.id);
        members
            .flat_map(|it| it.addresses.iter().copied())
            .filter(|it| wish.accepts(*it))
            .collect()
    }

    fn new_source(&self, service: &Service, wish: Wish<'_>) -> Result<Source, Refusal> {
        let (pools, holder, family) = (self.view.pools, &service.requested_holder, wish.family);
        if let Some(id) = self.claims.of_other_clusters.get(holder) {
            return Err(Reason::AddressInUse.because(describe_other_cluster(self.view.cluster, id)));
        }
        if let Some(address) = wish.address {
            return self.exact_source(service, address);
        }
        let shared = self.group_addresses(service, wish).into_iter();
        if let Some(source) = shared
            .map(|it| self.exact_source(service, it))
            .min_by_key(Result::is_err)
        {
            return source;
        }
        let spare = self.spare.get(holder).into_iter().flatten();
        let spare =
            spare.filter(|it| wish.accepts(it.address) && pools.containing(it.address).is_some());
        if let Some(claim) = spare.max_by_key(|it| it.generation) {
            return self.exact_source(service, claim.address);
        }
        let pool = wish
            .pool
            .or_else(|| pools.default_of(family))
            .ok_or_else(|| {
                Reason::InvalidRequest
                    .because(format!("none of {} is {family:?}", pools.describe()))
            })?;
        Ok(Source::New {
            family,
            pool: pool.usable()?.name.clone(),
        })
    }

    fn exact_source(&self, service: &Service, address: IpAddr) -> Result<Source, Refusal> {
        let (pools, holder) = (self.view.pools, &service.requested_holder);
        let pool = pools.containing(address).ok_or_else(|| {
            Reason::InvalidRequest.because(format!("{address} is outside {}", pools.describe()))
        })?;
        let pool = pool.usable()?.name.clone();
        let others: Vec<&Service> = self.view.other_users(service, address).collect();
        let claim = self.claims.by_address.get(&address);
        let is_returning = claim.is_some_and(|it| it.was_shared_with(service));
        let is_held = is_returning || claim.is_some_and(|it| it.holder == *holder);
        let is_of_group = is_returning || (is_held && others.iter().any(|it| it.holder == *holder));
        if let Some(claim) = claim.filter(|_| !is_held && others.is_empty()) {
            return Err(Reason::AddressInUse.because(format!(
                "{address} is kept for {}, which no longer has it. Once it is released, `ipamctl allocation reclaim {address}` frees it",
                claim.holder.0
            )));
        }
        if let Some(other) = others
            .iter()
            .find(|it| it.holder != *holder && !is_of_group)
        {
            return Err(Reason::AddressInUse.because(format!(
                "Service {} has {address}. Only Services with the same namespace and sharing key can share an address",
                other.id
            )));
        }
        match others
            .iter()
            .find_map(|other| sharing_refusal(service, other, address))
        {
            Some(refusal) => Err(refusal),
            None if is_held => Ok(Source::Held(address)),
            None => Ok(Source::Exact { address, pool }),
        }
    }
}

fn sharing_refusal(service: &Service, other: &Service, address: IpAddr) -> Option<Refusal> {
    let obstacle = service.sharing_obstacle(other)?;
    Some(Reason::AddressInUse.because(format!(
        "cannot share {address} with Service {}: {obstacle}",
        other.id
    )))
}
