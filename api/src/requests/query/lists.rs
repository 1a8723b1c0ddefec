//! Query parameters of the tenant, pool, claim and allocation lists: their filters and pagination keys.

use ipam_types::filter::{
    AllocationFilter, AllocationKey, ClaimFilter, LabelSelector, PoolFilter, TenantFilter,
    TenantKey,
};
use ipam_types::name::Name;

use super::parameters::QueryParameters;
use super::{List, PageKey};
use crate::parse;
use crate::problem::Problem;

/// Parameters of `tenant_list`.
pub type TenantList = List<TenantFilter, Name>;
/// Parameters of `class_list`.
pub type ClassList = List<LabelSelector, Name>;
/// Parameters of `pool_list`.
pub type PoolList = List<PoolFilter, Name>;
/// Parameters of `pool_list_all`.
pub type PoolListAll = List<PoolFilter, TenantKey<Name>>;
/// Parameters of `claim_list`.
pub type ClaimList = List<ClaimFilter, Name>;
/// Parameters of `claim_list_all`.
pub type ClaimListAll = List<ClaimFilter, TenantKey<Name>>;
/// Parameters of `allocation_list`.
pub type AllocationList = List<AllocationFilter, AllocationKey>;
/// Parameters of `allocation_list_all`.
pub type AllocationListAll = List<AllocationFilter, TenantKey<AllocationKey>>;

impl TenantList {
    /// Parses the query string.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("tenant_list", query)?;
        let labels = parameters.label_selector()?;
        Self::new("tenant_list", "", &parameters, TenantFilter { labels })
    }
}

impl ClassList {
    /// Parses the query string.
    pub fn parse(query: Option<&str>, tenant: &Name) -> Result<Self, Problem> {
        let parameters = QueryParameters::for_operation("class_list", query)?;
        Self::new(
            "class_list",
            tenant.as_str(),
            &parameters,
            parameters.label_selector()?,
        )
    }
}

/// Defines `parse` for a tenant's list and for the matching list of all tenants, which share one filter parser.
macro_rules! lists {
    ($($one:ident $one_id:literal, $all:ident $all_id:literal: $filter:ident;)*) => {$(
        impl $one {
            /// Parses the query string of a tenant's list.
            pub fn parse(query: Option<&str>, tenant: &Name) -> Result<Self, Problem> {
                let parameters = QueryParameters::for_operation($one_id, query)?;
                let filter = $filter(&parameters)?;
                Self::new($one_id, tenant.as_str(), &parameters, filter)
            }
        }

        impl $all {
            /// Parses the query string of the list over all tenants.
            pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
                let parameters = QueryParameters::for_operation($all_id, query)?;
                let filter = $filter(&parameters)?;
                Self::new($all_id, "", &parameters, filter)
            }
        }
    )*};
}

lists! {
    PoolList "pool_list", PoolListAll "pool_list_all": parse_pool_filter;
    ClaimList "claim_list", ClaimListAll "claim_list_all": parse_claim_filter;
    AllocationList "allocation_list", AllocationListAll "allocation_list_all": parse_allocation_filter;
}

fn parse_pool_filter(parameters: &QueryParameters) -> Result<PoolFilter, Problem> {
    Ok(PoolFilter {
        parent: parameters.parse_value("parent", parse::name)?,
        class: parameters.parse_value("class", parse::name)?,
        space: parameters.parse_value("space", parse::name)?,
        family: parameters.enum_value("family"),
        phase: parameters.enum_value("phase"),
        owner: parameters.parse_value("owner", parse::owner)?,
        owner_prefix: parameters.parse_value("ownerPrefix", parse::owner)?,
        within: parameters.parse_value("within", parse::cidr)?,
        contains: parameters.parse_value("contains", parse::address)?,
        labels: parameters.label_selector()?,
    })
}

fn parse_claim_filter(parameters: &QueryParameters) -> Result<ClaimFilter, Problem> {
    Ok(ClaimFilter {
        class: parameters.parse_value("class", parse::name)?,
        ..parse_common_claim_filter(parameters)?
    })
}

/// Parses the filters that the lists of claims and of allocations have in common.
fn parse_common_claim_filter(parameters: &QueryParameters) -> Result<ClaimFilter, Problem> {
    Ok(ClaimFilter {
        pool: parameters.parse_value("pool", parse::name)?,
        class: None,
        space: parameters.parse_value("space", parse::name)?,
        family: parameters.enum_value("family"),
        purpose: parameters.enum_value("purpose"),
        phase: parameters.enum_value("phase"),
        owner: parameters.parse_value("owner", parse::owner)?,
        owner_prefix: parameters.parse_value("ownerPrefix", parse::owner)?,
        within: parameters.parse_value("within", parse::cidr)?,
        contains: parameters.parse_value("contains", parse::address)?,
        allocated_before_ms: parameters.parse_value("allocatedBefore", parse::time)?,
        labels: parameters.label_selector()?,
    })
}

/// Parses the filters of an allocation list. They are the same as a claim list's, except for `class`.
fn parse_allocation_filter(parameters: &QueryParameters) -> Result<AllocationFilter, Problem> {
    let holder = parse_common_claim_filter(parameters)?;
    Ok(AllocationFilter {
        pool: holder.pool,
        space: holder.space,
        family: holder.family,
        purpose: holder.purpose,
        phase: holder.phase,
        owner: holder.owner,
        owner_prefix: holder.owner_prefix,
        within: holder.within,
        contains: holder.contains,
        allocated_before_ms: holder.allocated_before_ms,
        labels: holder.labels,
    })
}

impl PageKey for Name {
    fn to_text(&self) -> String {
        self.to_string()
    }

    fn from_text(text: &str) -> Option<Self> {
        Self::new(text).ok()
    }
}

impl PageKey for AllocationKey {
    fn to_text(&self) -> String {
        match self {
            Self::Own { pool, cidr } => format!("{pool} {cidr}"),
            // The prefix `~` distinguishes this key from an `Own` key, because no pool name starts with `~`.
            Self::Foreign { cidr, allocation } => format!("~{allocation} {cidr}"),
        }
    }

    fn from_text(text: &str) -> Option<Self> {
        let (place, cidr) = text.split_once(' ')?;
        let cidr = cidr.parse().ok()?;
        match place.strip_prefix('~') {
            Some(allocation) => Some(Self::Foreign {
                cidr,
                allocation: allocation.parse().ok()?,
            }),
            None => Some(Self::Own {
                pool: Name::new(place).ok()?,
                cidr,
            }),
        }
    }
}

impl<K: PageKey> PageKey for TenantKey<K> {
    fn to_text(&self) -> String {
        match &self.key {
            Some(key) => format!("{} {}", self.tenant, key.to_text()),
            None => self.tenant.to_string(),
        }
    }

    fn from_text(text: &str) -> Option<Self> {
        let (tenant, key) = match text.split_once(' ') {
            Some((tenant, key)) => (tenant, Some(K::from_text(key)?)),
            None => (text, None),
        };
        let tenant = Name::new(tenant).ok()?;
        Some(Self { tenant, key })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_tenants_page_token_round_trips_only_for_its_own_list() {
        let claims = ClaimListAll::parse(Some("pool=p")).unwrap();
        let allocations = AllocationListAll::parse(None).unwrap();
        let tenant = Name::new("acme").unwrap();
        let key = |key| TenantKey {
            tenant: tenant.clone(),
            key,
        };
        for at in [key(None), key(Some(Name::new("c-9").unwrap()))] {
            let query = format!("pool=p&pageToken={}", claims.next_page_token(&at));
            assert_eq!(ClaimListAll::parse(Some(&query)).unwrap().after, Some(at));
            assert!(ClaimList::parse(Some(&query), &tenant).is_err());
        }
        let own = AllocationKey::Own {
            pool: Name::new("p").unwrap(),
            cidr: "2001:db8::/64".parse().unwrap(),
        };
        let foreign = AllocationKey::Foreign {
            cidr: "10.0.0.0/24".parse().unwrap(),
            allocation: 7,
        };
        for at in [own, foreign] {
            let at = TenantKey {
                tenant: tenant.clone(),
                key: Some(at),
            };
            let query = format!("pageToken={}", allocations.next_page_token(&at));
            let list = AllocationListAll::parse(Some(&query)).unwrap();
            assert_eq!(list.after, Some(at));
        }
        for bad in ["", " c", "acme ", "acme c d", "-acme"] {
            assert_eq!(TenantKey::<Name>::from_text(bad), None, "{bad:?}");
        }
    }

    /// How a list reads its query.
    type ListQueryParser<'a> = &'a dyn Fn(Option<&str>) -> Result<u64, Problem>;

    #[test]
    fn unsupported_filter_is_rejected_by_name() {
        let acme = Name::new("acme").unwrap();
        let tenants = |query: Option<&str>| TenantList::parse(query).map(|list| list.limit);
        let pools = |query: Option<&str>| PoolList::parse(query, &acme).map(|list| list.limit);
        let claims = |query: Option<&str>| ClaimList::parse(query, &acme).map(|list| list.limit);
        let held = |query: Option<&str>| AllocationList::parse(query, &acme).map(|list| list.limit);
        let table: [(ListQueryParser<'_>, &str, &str); 9] = [
            (&tenants, "labelSelector=env%3Dprod", "owner=o"),
            (&tenants, "limit=7", "family=IPv4"),
            (&pools, "phase=Exhausted", "phase=InUse"),
            (&pools, "parent=p", "pool=p"),
            (&pools, "family=IPv6", "purpose=Child"),
            (&pools, "space=s", "allocatedBefore=2026-03-01T12:00:00Z"),
            (&claims, "purpose=Reservation", "purpose=Child"),
            (&claims, "phase=InUse", "parent=p"),
            (&held, "purpose=Child", "parent=p"),
        ];
        for (parse, accepted, refused) in table {
            parse(Some(accepted)).unwrap_or_else(|problem| panic!("{accepted}: {problem:?}"));
            let problem = parse(Some(refused)).unwrap_err();
            let (name, _) = refused.split_once('=').unwrap();
            assert_eq!(
                (problem.status, &problem.facts["parameter"]),
                (400, &name.into()),
                "{refused}"
            );
        }
    }
}
