//! Warns of holders that are *out of policy*: they have a block that their pool's settings forbid. The warning is for
//! pools with next hops or DHCP ranges, where a router or a DHCP client may have the same address. The server only
//! counts these holders, so their names come from comparing the claims with the pool.

use api::diff::range_of_entry;
use api::fields::ClaimPurpose;
use api::plural::counted;
use api::views::{Claim, Pool};
use client::{Client, Consistency, Filter};
use ipam_types::command::{FormerUse, Range};
use ipam_types::name::Name;
use serde_json::{Value, json};

use crate::context::collect;
use crate::output::note;

/// The maximum number of claims that the warning names.
const CLAIMS_SHOWN_MAX: usize = 10;
const ADVICE: &str = "move each claim at a next hop or in a DHCP range, or edit it with '--router true' or '--in-dhcp-range true'";

/// Warns with the number of a pool's holders that are out of policy, if the pool has next hops or DHCP ranges.
pub fn warn_of_holders(pool: &Pool) {
    if needs_warning(pool) {
        let holders = counted(pool.status.out_of_policy, "holder");
        note(&format!(
            "warning: pool {} has {holders} out of policy; {ADVICE}",
            pool.name
        ));
    }
}

/// Warns only of the holders that an edit has put out of policy, and names the claims among them.
pub async fn warn_after_edit(client: &Client, tenant: &Name, before: &Pool, after: &Pool) {
    let (old, new) = (Policy::of(before), Policy::of(after));
    let added = after
        .status
        .out_of_policy
        .saturating_sub(before.status.out_of_policy);
    // Compare the settings as well as the count: the count stays the same if an edit moves a range from one holder's
    // address to another's.
    if !needs_warning(after) || (added == 0 && old == new) {
        return;
    }
    let reader = &client.with_consistency(Consistency::Linearizable);
    let page = |filter| async move { reader.claim_list(tenant, &filter).await };
    let claims = match collect(Filter::new().by("pool", after.name.as_str()), None, page).await {
        Ok((claims, _)) => claims,
        // Only warn if the claims cannot be listed, because the edit itself has succeeded.
        Err(failure) => {
            return note(&format!(
                "warning: the pool's claims were not checked: {failure}"
            ));
        }
    };
    let names: Vec<String> = claims
        .iter()
        .filter(|claim| new.is_violated_by(claim) && !old.is_violated_by(claim))
        .map(|claim| format!("{} ({})", claim.name, claim.status.allocated_cidr))
        .collect();
    // The server's count can exceed the claims found here, because it includes child pools, released blocks and other
    // tenants' claims.
    let total = added.max(names.len() as u64);
    let shown = &names[..names.len().min(CLAIMS_SHOWN_MAX)];
    let list = match (shown.join(", "), total - shown.len() as u64) {
        _ if total == 0 => return,
        (shown, 0) => shown,
        (shown, _) if shown.is_empty() => {
            format!("see 'ipamctl allocation list --pool {}'", after.name)
        }
        (shown, more) => format!("{shown} and {more} more"),
    };
    let holders = counted(total, "holder");
    note(&format!(
        "warning: the edit puts {holders} of pool {} out of policy: {list}; {ADVICE}",
        after.name
    ));
}

fn needs_warning(pool: &Pool) -> bool {
    let has_next_hop = pool
        .status
        .routes
        .iter()
        .flatten()
        .any(|it| it.gw.is_some());
    pool.status.out_of_policy > 0 && (has_next_hop || !pool.dhcp_ranges.is_empty())
}

/// The settings of a pool that decide whether a claim's block is out of policy.
#[derive(PartialEq)]
struct Policy {
    lengths: (u8, u8),
    /// The addresses that the pool reserves: its exclusions, gateways and next hops.
    reserved: Vec<Range>,
    /// Current and former DHCP ranges.
    leased: Vec<Range>,
}

impl Policy {
    fn of(pool: &Pool) -> Self {
        let status = &pool.status;
        let mut reserved: Vec<Value> = pool.exclude.iter().map(|it| json!(it)).collect();
        // Only a pool that allocates single addresses reserves its gateways and next hops.
        if matches!(status.default_prefix_length, Some(32 | 128)) {
            reserved.extend(status.cidrs.iter().map(|it| json!(it.gateway)));
            reserved.extend(status.routes.iter().flatten().map(|it| json!(it.gw)));
        }
        let former = status.former_addresses.iter().flatten();
        let former = former.filter(|it| it.was == FormerUse::DhcpRange.as_str());
        let leased = pool
            .dhcp_ranges
            .iter()
            .chain(former.map(|it| &it.addresses));
        Self {
            lengths: (status.min_prefix_length, status.max_prefix_length),
            reserved: reserved.iter().filter_map(range_of_entry).collect(),
            leased: leased.filter_map(|it| range_of_entry(&json!(it))).collect(),
        }
    }

    fn is_violated_by(&self, claim: &Claim) -> bool {
        let block = claim.status.allocated_cidr.0;
        let overlaps = |ranges: &[Range]| ranges.iter().any(|it| it.overlaps(block.into()));
        let is_exempt = claim.router || claim.purpose == Some(ClaimPurpose::Reservation);
        !is_exempt
            && (!(self.lengths.0..=self.lengths.1).contains(&block.length())
                || overlaps(&self.reserved)
                || (overlaps(&self.leased) && !claim.in_dhcp_range))
    }
}
