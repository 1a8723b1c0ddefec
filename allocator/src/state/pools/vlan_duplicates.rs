//! Finds the VLAN IDs that a change would give to a domain twice, and refuses that change.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::record::PoolId;
use crate::state::store::index::gateways::pool_and_ancestors;
use crate::state::store::index::vlans::effective_vlan_domain;
use crate::state::validation::plan_blocked_rejection;
use crate::types::{Name, Rejection};

use super::vlan_heirs::{HeirConflict, PoolsAfterChange};

/// Two pools that a change would bring into one VLAN domain with the same VLAN ID.
pub(crate) struct VlanDuplicate<'s> {
    vlan: u16,
    domain: &'s Name,
    arriving: &'s Name,
    other: &'s Name,
}

/// Returns the duplicate VLAN IDs that would arise if each pool that sets its own ID had the domain that `domain_after`
/// gives it. Only the domains that pools leave or enter in the change `after` are examined.
pub(crate) fn new_vlan_duplicates<'s>(
    after: &PoolsAfterChange<'s>,
    domain_after: impl Fn(u16, PoolId) -> Option<&'s Name>,
) -> Vec<VlanDuplicate<'s>> {
    let (mut first_holders, mut duplicates) = (BTreeMap::new(), Vec::new());
    let (store, domains) = (after.store, after.affected_domains());
    for (vlan, id) in (store.index().vlans).sources_in(after.tenant, &domains, 0..=u16::MAX) {
        let Some(domain) = domain_after(vlan, id) else {
            continue;
        };
        let pool = store.pool(id);
        let name = &pool.spec.name;
        let from = effective_vlan_domain(pool_and_ancestors(store.tables(), pool));
        let (first, first_from) = *first_holders.entry((vlan, domain)).or_insert((name, from));
        if from != first_from {
            let (arriving, other) = if from == Some(domain) {
                (first, name)
            } else {
                (name, first)
            };
            duplicates.push(VlanDuplicate {
                vlan,
                domain,
                arriving,
                other,
            });
        }
    }
    duplicates
}

/// Returns the duplicates that would arise between a VLAN ID that a domain inherits from a pool outside it, and another
/// pool of that domain. `is_allowed` accepts the conflicts that the request asks for.
pub(crate) fn inherited_vlan_duplicates<'s>(
    after: &PoolsAfterChange<'s>,
    is_allowed: impl Fn(&HeirConflict<'s>) -> bool,
) -> Vec<VlanDuplicate<'s>> {
    let refused = after.new_heir_conflicts().into_iter();
    refused
        .filter(|conflict| !is_allowed(conflict))
        .map(|conflict| VlanDuplicate {
            vlan: conflict.heir.vlan,
            domain: conflict.heir.domain,
            arriving: &after.pool(conflict.heir.pool).spec.name,
            other: &after.pool(conflict.other.pool).spec.name,
        })
        .collect()
}

/// Refuses a change that creates duplicate VLAN IDs. The rejection lists the first few duplicates.
pub(crate) fn check_no_duplicates(duplicates: &[VlanDuplicate<'_>]) -> Result<(), Rejection> {
    const SHOWN_MAX: usize = 16;
    let Some(first) = duplicates.first() else {
        return Ok(());
    };
    let shown = duplicates.iter().take(SHOWN_MAX);
    let mut pairs: Vec<String> = shown
        .map(|duplicate| {
            format!(
                "{} ({} and {})",
                duplicate.vlan, duplicate.arriving, duplicate.other
            )
        })
        .collect();
    pairs.extend(duplicates.get(SHOWN_MAX).map(|_| String::from("…")));
    Err(plan_blocked_rejection(format!(
        "The VLAN domain {} would have these VLANs twice: {}. Change them first.",
        first.domain,
        pairs.join(", ")
    )))
}
