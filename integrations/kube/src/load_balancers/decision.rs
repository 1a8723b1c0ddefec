//! Decides where each address of a Service comes from. It does no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipam_types::prefix::Family;

use super::comparison::Comparison;
use super::pools::ServicePool;
use super::records::{Claims, ServiceClaim, describe_other_cluster};
use super::refusal::{Reason, Refusal};
use super::service::{Applied, FamilyPolicy, Holder, Service, ServiceStatus};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    /// The Service already has the address.
    Kept(IpAddr),
    /// The Service's holder has a claim for the address.
    Held(IpAddr),
    Exact {
        address: IpAddr,
        pool: String,
    },
    /// The Service's holder has released the address, and can get it back because its grace period has not ended.
    Returned(IpAddr),
    /// ipamd chooses a free address of the pool.
    New {
        family: Family,
        pool: String,
    },
}

pub(super) struct Decider<'a> {
    pub(super) view: &'a Comparison<'a>,
    pub(super) claims: &'a Claims,
    /// The claims whose addresses no Service uses, by holder.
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
            Self::Held(_) | Self::Exact { .. } | Self::Returned(_) | Self::New { .. } => None,
        }
    }

    /// Returns the source's address, or `None` if ipamd has yet to choose it.
    pub(super) fn address(&self) -> Option<IpAddr> {
        match self {
            Self::Kept(address)
            | Self::Held(address)
            | Self::Exact { address, .. }
            | Self::Returned(address) => Some(*address),
            Self::New { .. } => None,
        }
    }

    pub(super) fn family(&self) -> Family {
        match self {
            Self::Kept(address)
            | Self::Held(address)
            | Self::Exact { address, .. }
            | Self::Returned(address) => Family::of(*address),
            Self::New { family, .. } => *family,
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

    /// Returns the preferred source for each of the Service's addresses. The assignment deviates from these only if a
    /// pool is full, or if the Service gets back an address that is in its grace period. After a refusal, the Service
    /// keeps the addresses that it has.
    pub(super) fn decide(&self, service: &Service) -> Result<Vec<Source>, Refusal> {
        let sources = self.choices(service, &[])?.swap_remove(0);
        self.check_usable(&sources)?;
        Ok(sources)
    }

    /// Returns the alternative ways to give the Service all its addresses, each as a list of sources. There is at least
    /// one. The first is preferred, and each further one is tried if a pool is full.
    ///
    /// `released` has the holder's addresses that are in their grace period, the most recent first.
    pub(super) fn choices(
        &self,
        service: &Service,
        released: &[IpAddr],
    ) -> Result<Vec<Vec<Source>>, Refusal> {
        let (mut kept, mut unmet) = (Vec::new(), Vec::new());
        for wish in self.wishes(service)? {
            if self.keeps(service, wish) {
                kept.extend(service.addresses_of(wish.family).map(Source::Kept));
            } else if service.has_family(wish.family) || !service.stays_incomplete() {
                unmet.push(wish);
            }
        }
        let choices = self.completions(service, kept, &unmet, released);
        let is_all_kept = |sources: &[Source]| sources.iter().all(|it| it.kept().is_some());
        if let Some(id) = self.claims.of_other_clusters.get(&service.requested_holder)
            && !choices.as_ref().is_ok_and(|it| is_all_kept(&it[0]))
        {
            return Err(Reason::AddressInUse.because(describe_other_cluster(self.view.cluster, id)));
        }
        let mut choices = choices?;
        for sources in &mut choices {
            if is_all_kept(sources) {
                // No address changes, so keep the order of the Service's status. Another allocator may have chosen an
                // order other than that of `ipFamilies`.
                let addresses = &service.addresses;
                sources.sort_by_key(|source| {
                    addresses.iter().position(|it| Some(*it) == source.kept())
                });
            } else {
                let families = &service.spec.families;
                sources.sort_by_key(|source| families.iter().position(|it| *it == source.family()));
            }
        }
        Ok(choices)
    }

    /// Refuses the sources if ipamd would choose an address from a pool that is closed, missing or otherwise unusable.
    /// The controller does not move on to the next pool then, because the unusable pool may have the Service's former
    /// address.
    pub(super) fn check_usable(&self, sources: &[Source]) -> Result<(), Refusal> {
        for source in sources {
            if let Source::New { pool, .. } = source {
                self.view
                    .pools
                    .named(pool)
                    .map(ServicePool::usable)
                    .transpose()?;
            }
        }
        Ok(())
    }

    /// The status of a Service whose request is applied with these addresses.
    pub(super) fn granted(&self, service: &Service, addresses: Vec<IpAddr>) -> ServiceStatus {
        let stays_incomplete = service.stays_incomplete();
        let flaw = addresses.iter().find_map(|it| self.flaw(service, *it));
        let incomplete_under = service.incomplete_under().filter(|_| stays_incomplete);
        // Record the sharing group that the Service has left, for as long as a member of that group shares one of its
        // addresses. The Service leaves a group only when its holder changes.
        let left = Some(&service.holder).filter(|it| **it != service.requested_holder);
        let former_holder = left.or(service.former_holder()).filter(|former| {
            let mut others = addresses
                .iter()
                .flat_map(|it| self.view.other_users(service, *it));
            others.any(|other| other.holder == **former) && **former != service.requested_holder
        });
        ServiceStatus {
            refusal: flaw.or_else(|| missing_family(service).filter(|_| stays_incomplete)),
            applied: Applied {
                unheld: self.unheld(service, &addresses),
                addresses,
                request: service.spec.request.placement.clone(),
                incomplete_under,
                former_holder: former_holder.cloned(),
            },
        }
    }

    pub(super) fn refused(&self, service: &Service, refusal: Refusal) -> ServiceStatus {
        ServiceStatus {
            applied: Applied {
                addresses: service.addresses.clone(),
                unheld: self.unheld(service, &service.addresses),
                request: service.applied_request().clone(),
                incomplete_under: service.incomplete_under(),
                former_holder: service.former_holder().cloned(),
            },
            refusal: Some(refusal),
        }
    }

    /// Returns those of `addresses` that the Service already has, but for which ipamd has never had a claim.
    fn unheld(&self, service: &Service, addresses: &[IpAddr]) -> Vec<IpAddr> {
        let is_unheld = |it: &IpAddr| {
            service.addresses.contains(it)
                && !self.claims.by_address.contains_key(it)
                && !service.had_claim_for(*it)
        };
        addresses.iter().copied().filter(is_unheld).collect()
    }

    /// Returns what is wrong with an address that the Service keeps nevertheless: it does not match the request, or it
    /// breaks the rules for sharing. `None` if nothing is wrong.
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

    /// Whether the Service has an address of this family, and has not asked for another since it got that address.
    fn keeps(&self, service: &Service, wish: Wish<'_>) -> bool {
        let applied = service.applied_request();
        let has_new_wish = applied.address(wish.family) != wish.address
            || applied.pools != service.spec.request.placement.pools;
        service.has_family(wish.family)
            && service.addresses_of(wish.family).all(|address| {
                (!has_new_wish || wish.accepts(address)) && !self.must_leave(service, wish, address)
            })
    }

    /// Whether a change of its sharing key forces the Service to give up this address.
    ///
    /// If all members of a sharing group ask for the same new key, they keep their address, and are patched one after
    /// another. A member that is patched early still counts for its former group, because the others may change their
    /// keys again before their turn.
    fn must_leave(&self, service: &Service, wish: Wish<'_>, address: IpAddr) -> bool {
        let holder = &service.requested_holder;
        let others = self.view.other_users(service, address);
        let mut strangers = others.filter(|it| it.requested_holder != *holder);
        if service.holder == *holder {
            return strangers.any(|it| Some(&it.holder) == service.former_holder());
        }
        let (group, left) = (self.group_addresses(service, wish), service.holders());
        strangers.any(|it| {
            it.holders()
                .any(|theirs| left.clone().any(|own| own == theirs))
        }) || !(group.is_empty() || group.contains(&address))
    }

    /// Returns the addresses of the other Services in the Service's sharing group that satisfy `wish`. There can be
    /// several if the members ask for different addresses, as MetalLB allows.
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

    /// Returns the alternative ways to extend `known` by a source for each address family in `unmet`. Specific
    /// addresses are resolved first, because their pool decides the pool of the other family.
    fn completions(
        &self,
        service: &Service,
        mut known: Vec<Source>,
        unmet: &[Wish<'a>],
        released: &[IpAddr],
    ) -> Result<Vec<Vec<Source>>, Refusal> {
        let mut free = Vec::new();
        for &wish in unmet {
            match self.demanded_source(service, wish) {
                Some(source) => known.push(source?),
                None => free.push(wish),
            }
        }
        free.sort_by_key(|it| (it.pool.is_none(), it.family));
        let (mut new, pools) = (Vec::<Wish<'a>>::new(), self.view.pools);
        let known_pool = |known: &[Source]| pools.containing(known.first()?.address()?);
        for wish in free {
            let beside = known_pool(&known).or_else(|| new.first()?.pool);
            match self.former_source(service, wish, beside, released) {
                Some(source) => known.push(source?),
                None => new.push(wish),
            }
        }
        self.pool_choices(service, &known, &new, known_pool(&known))
    }

    /// Returns the source of the specific address that the Service asks for, or that its sharing group has. Returns
    /// `None` if there is no such address.
    fn demanded_source(
        &self,
        service: &Service,
        wish: Wish<'_>,
    ) -> Option<Result<Source, Refusal>> {
        if let Some(address) = wish.address {
            return Some(self.exact_source(service, address));
        }
        let mut shared = self.group_addresses(service, wish);
        // Skip the group's addresses that the Service already has. Since the Service needs a new address, its whole
        // sharing group is leaving those.
        shared.retain(|it| !service.addresses.contains(it));
        if may_lack(service, wish) {
            shared.retain(|it| self.view.pools.containing(*it).is_some());
        }
        let sources = shared.into_iter().map(|it| self.exact_source(service, it));
        sources.min_by_key(Result::is_err)
    }

    /// Returns the source of an address that the Service's holder has had before, if the Service may still have it.
    /// `beside` is the pool of the Service's other address family.
    fn former_source(
        &self,
        service: &Service,
        wish: Wish<'_>,
        beside: Option<&ServicePool>,
        released: &[IpAddr],
    ) -> Option<Result<Source, Refusal>> {
        let pools = self.view.pools;
        let fits = |address: IpAddr| {
            let goes_with_other_family =
                |pool| wish.pool.is_some() || beside.is_none_or(|it| pools.go_together(it, pool));
            wish.accepts(address)
                && pools
                    .containing(address)
                    .is_some_and(goes_with_other_family)
                && pools.check_address(&service.id.namespace, address).is_ok()
                && self.view.users(address).is_empty()
        };
        let spare = self
            .spare
            .get(&service.requested_holder)
            .into_iter()
            .flatten();
        match spare
            .filter(|it| fits(it.address))
            .max_by_key(|it| it.generation)
        {
            Some(claim) => Some(self.exact_source(service, claim.address)),
            None => Some(Ok(Source::Returned(
                *released.iter().find(|it| fits(**it))?,
            ))),
        }
    }

    /// Returns every way to extend `known` by a pool for each of the `wishes`. `beside` is the pool of the Service's
    /// other address family.
    fn pool_choices(
        &self,
        service: &Service,
        known: &[Source],
        wishes: &[Wish<'a>],
        beside: Option<&ServicePool>,
    ) -> Result<Vec<Vec<Source>>, Refusal> {
        let Some((wish, rest)) = wishes.split_first() else {
            return Ok(vec![known.to_vec()]);
        };
        let (pools, namespace, family) = (self.view.pools, &service.id.namespace, wish.family);
        let candidates = match wish.pool {
            Some(pool) => pools.check_pool(namespace, pool).map(|()| vec![pool])?,
            None => pools.automatic(namespace, family, beside),
        };
        let has_other_family = !known.is_empty() || !rest.is_empty();
        if candidates.is_empty() && may_lack(service, *wish) && has_other_family {
            return self.pool_choices(service, known, rest, beside);
        }
        let (mut choices, mut refusal) = (Vec::new(), None);
        for pool in candidates {
            let source = Source::New {
                family,
                pool: pool.name.clone(),
            };
            match self.pool_choices(service, &[known, &[source]].concat(), rest, Some(pool)) {
                Ok(found) => choices.extend(found),
                Err(other) => refusal = refusal.or(Some(other)),
            }
        }
        if choices.is_empty() {
            return Err(
                refusal.unwrap_or_else(|| pools.no_automatic_pool(namespace, family, beside))
            );
        }
        Ok(choices)
    }

    fn exact_source(&self, service: &Service, address: IpAddr) -> Result<Source, Refusal> {
        let (pools, holder) = (self.view.pools, &service.requested_holder);
        let pool = pools.containing(address).ok_or_else(|| {
            Reason::InvalidRequest.because(format!("{address} is outside {}", pools.describe()))
        })?;
        pools.check_address(&service.id.namespace, address)?;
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

/// Whether the Service may go without an address of this family if the family has no pool, as `PreferDualStack` allows.
/// A full pool is not treated that way, because the result would then depend on timing.
fn may_lack(service: &Service, wish: Wish<'_>) -> bool {
    service.spec.family_policy == FamilyPolicy::PreferDualStack
        && wish.address.is_none()
        && !service.has_family(wish.family)
}

/// The refusal for a Service that stays without a family although it requires that family, or asks for an address of it.
fn missing_family(service: &Service) -> Option<Refusal> {
    let spec = &service.spec;
    let family = *spec.families.iter().find(|it| !service.has_family(**it))?;
    let is_required = spec.family_policy != FamilyPolicy::PreferDualStack
        || spec.request.placement.address(family).is_some();
    is_required.then(|| {
        Reason::InvalidRequest.because(format!(
            "another allocator has given the Service no {family:?} address. It gets one once its ipFamilyPolicy or its request changes"
        ))
    })
}

fn sharing_refusal(service: &Service, other: &Service, address: IpAddr) -> Option<Refusal> {
    let obstacle = service.sharing_obstacle(other)?;
    Some(Reason::AddressInUse.because(format!(
        "cannot share {address} with Service {}: {obstacle}",
        other.id
    )))
}
