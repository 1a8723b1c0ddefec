//! Keeps gateway addresses stable when a pool is edited.
//!
//! Routers are configured outside ipamd, so a gateway must not move just because its subnet grew. Former gateway,
//! network and broadcast addresses become exclusions, so that they are not allocated.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use crate::record::{Holder, Pool, PoolId};
use crate::state::layout::{SINGLE_REASONS, Singles, is_counted, singles};
use crate::state::{State, layout};
use crate::types::{Address, Exclusion, PoolSpec, Prefix, Rejection, address_number};

use super::fields::Resolved;

/// The prefix of the reason of an automatically added exclusion.
const FORMER: &str = "former ";

/// Keeps each gateway whose rule is unchanged at its address, as long as that is in the subnet.
pub(crate) fn keep(before: &Pool, fields: &mut Resolved) {
    for block in &mut fields.blocks {
        if !is_counted(block.rule) {
            continue;
        }
        let there = before.blocks.iter().filter(|old| old.rule == block.rule);
        let there = there.filter_map(|old| old.gateway);
        let stays = there.filter(|gateway| block.subnet.contains_address(*gateway));
        if let Some(gateway) = stays.min() {
            block.gateway = Some(gateway);
        }
    }
}

/// Exclusions for the former gateways and unusable addresses that the edit would make allocatable.
pub(crate) fn former(before: &Pool, spec: &PoolSpec, fields: &Resolved) -> Vec<Exclusion> {
    let now = singles(spec.usable_only, fields.bounds.default, fields.family);
    let was = singles(
        before.spec.usable_only,
        before.default_prefix_length,
        before.family,
    );
    // An edit that turns off a whole kind of reservation is meant to free those addresses.
    let both = match (was, now) {
        (Singles::None, _) | (_, Singles::None) => return Vec::new(),
        (Singles::UsableOnly, Singles::UsableOnly) => Singles::UsableOnly,
        _ => Singles::All,
    };
    let exclusions = layout::exclusions(spec, &fields.blocks);
    let withheld = layout::withheld(&fields.blocks, fields.family, now, &exclusions);
    layout::withheld(&before.blocks, before.family, both, &[])
        .into_iter()
        .filter(|(block, _)| {
            let number = address_number(block.first());
            layout::run_within(&fields.blocks, number, number)
                && !withheld.keys().any(|other| other.contains(*block))
        })
        .map(|(address, reason)| former_exclusion(address, &reason))
        .collect()
}

/// The exclusion of a single address that was reserved for this reason.
pub(crate) fn former_exclusion(address: Prefix, reason: &str) -> Exclusion {
    Exclusion {
        first: address.first(),
        last: address.last(),
        reason: format!("{FORMER}{reason}").into(),
        text: address.first().to_string().into(),
    }
}

/// The automatically added exclusions that an edit of the list omits. They are preserved, unless the edit empties the
/// list.
pub(crate) fn left_out(before: &Pool, spec: &PoolSpec, fields: &Resolved) -> Vec<Exclusion> {
    if spec.exclude.is_empty() {
        return Vec::new();
    }
    let is_former = |one: &&Exclusion| {
        let reason = one.reason.strip_prefix(FORMER);
        reason.is_some_and(|reason| SINGLE_REASONS.contains(&reason))
    };
    let is_left_out = |one: &&Exclusion| {
        let mut stated = spec.exclude.iter();
        let (first, last) = (address_number(one.first), address_number(one.last));
        !stated.any(|other| (other.first, other.last) == (one.first, one.last))
            && layout::run_within(&fields.blocks, first, last)
    };
    let former = before.spec.exclude.iter().filter(is_former);
    former.filter(is_left_out).cloned().collect()
}

impl State {
    /// Checks that no allocated address becomes a gateway through a rule. An explicit gateway may be allocated, since
    /// the router may hold it.
    pub(crate) fn gateways_check(
        &self,
        id: PoolId,
        spec: &PoolSpec,
        fields: &Resolved,
    ) -> Result<(), Rejection> {
        if singles(spec.usable_only, fields.bounds.default, fields.family) == Singles::None {
            return Ok(());
        }
        let before = &self.tables.pool(id).blocks;
        let there: Vec<Address> = before.iter().filter_map(|block| block.gateway).collect();
        let index = self.pool_index(id);
        for block in fields.blocks.iter().filter(|block| is_counted(block.rule)) {
            let Some(gateway) = block.gateway.filter(|gateway| !there.contains(gateway)) else {
                continue;
            };
            let single = Prefix::single(gateway);
            let held = index
                .trie(single)
                .and_then(|trie| trie.overlapping(&self.index.nodes, single));
            let Some(held) = held else {
                continue;
            };
            let is_withheld = match &self.tables.allocation(held).holder {
                Holder::Reservation { .. } => true,
                Holder::Claim(claim) => claim.asked.reservation,
                Holder::Child { .. } => false,
            };
            if !is_withheld {
                return Err(Rejection::AddressTaken {
                    cidr: single,
                    held: Box::new(self.allocation_view(held)),
                });
            }
        }
        Ok(())
    }
}
