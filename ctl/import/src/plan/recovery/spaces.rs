//! Finds the space of each fact for which neither its row nor a flag names a pool or space.
//!
//! A fact that fits pools of several spaces is refused. In the wrong space, it would replace the claim of an unrelated host, and
//! leave its own address free.

use std::collections::BTreeSet;

use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use crate::facts::origin::SourceLine;
use crate::facts::{Fact, Fault, Item, Network, SpaceHint, Subject};
use crate::inventory::agents::format_name_list;
use crate::inventory::pools::ImportPoolIndex;
use crate::plan::layout::with_networks;

/// Moves each fact that names no pool or space to the only space whose pools have its addresses. A fact that fits no
/// pool stays in the `default` space.
pub(super) fn choose_spaces(items: &mut Vec<Item>, pools: &ImportPoolIndex, default: &Name) {
    if !pools.searches_all_spaces() {
        return;
    }
    let mut refused = BTreeSet::new();
    // The networks come first, because the other facts can belong in their pools.
    for of_networks in [true, false] {
        let facts = items.iter().filter_map(Item::fact);
        let placed =
            facts.filter(|it| !(it.origin.is_implied || (of_networks && lacks_space(it, pools))));
        let known = with_networks(pools.clone(), placed, default);
        for item in items.iter_mut().filter(|it| it.needs_pool() != of_networks) {
            if let Item::Fact(fact) = item
                && lacks_space(fact, pools)
                && let Err(reason) = choose_space(fact, &known)
            {
                refused.insert(fact.origin.source.at());
                *item = Item::Invalid {
                    origin: fact.origin.clone(),
                    name: String::new(),
                    cidr: String::new(),
                    fault: Fault::Unreadable(reason),
                };
            }
        }
    }
    // Drop the subnets and gateways that a refused row implies. Also drop an implied subnet in another tenant's pool,
    // because a host's mask must not create a pool there.
    items.retain(|item| {
        let implied = item.fact().filter(|it| it.origin.is_implied);
        !implied.is_some_and(|fact| {
            refused.contains(&fact.origin.source.at())
                || matches!(&fact.subject, Subject::Network(Network::Subnet(it)) if pools.is_of_other_tenant(&it.space))
        })
    });
}

/// Fails if a table has a column `pool` that the import does not read, and a row could end up in another pool than that
/// column names.
pub(crate) fn check_unread_pool_cells(
    cells: &[(SourceLine, String)],
    pools: &ImportPoolIndex,
) -> Result<(), String> {
    let own = pools.existing().values();
    let spaces: BTreeSet<_> = own.map(|pool| &pool.status.space).collect();
    let has_choice = spaces.len() > 1 || pools.shared_pools().next().is_some();
    // Count any cell that looks like a pool's name, even if no such pool exists: it may be mistyped, or the backup may
    // lack the pool.
    let is_name = |text: &str| text.contains(char::is_alphabetic) && Name::new(text).is_ok();
    let decides = |cell: &str| match cell.split_once('/') {
        Some((tenant, pool)) => is_name(tenant) && Name::new(pool).is_ok(),
        None => has_choice && is_name(cell),
    };
    match cells.iter().find(|(_, cell)| decides(cell)) {
        Some((line, cell)) => Err(format!(
            "{}: the row names the pool {cell}, but a pool is read only from a table with the headings name, cidr and pool. Use those headings. Only if the column does not name ipamd's pools, pass --column 'HEADING=ignore' instead. Nothing was changed",
            line.at()
        )),
        None => Ok(()),
    }
}

/// Whether the fact names no pool or space. An export or a Terraform state omits the space only if it is the default space.
pub(crate) fn lacks_space(fact: &Fact, pools: &ImportPoolIndex) -> bool {
    let origin = &fact.origin;
    let Subject::Host(host) = &fact.subject else {
        return origin.may_be_in_any_space;
    };
    let is_unstated = match &host.space {
        SpaceHint::Unstated => true,
        SpaceHint::IfPresent(space) => pools.pools_in_space(space).next().is_none(),
        SpaceHint::Stated(_) | SpaceHint::Scope(_) => origin.may_be_in_any_space,
    };
    is_unstated && !host.chooses_pool() && origin.export.is_none() && origin.terraform.is_none()
}

/// Moves a fact to the only space whose pools have its addresses. The error is the reason for refusing the fact's row.
fn choose_space(fact: &mut Fact, pools: &ImportPoolIndex) -> Result<(), String> {
    match &mut fact.subject {
        Subject::Host(host) => {
            if let Some(block) = host.block()
                && let Some(space) = only_space(block, &[block], pools)?
            {
                host.space = SpaceHint::Stated(space.clone());
            }
        }
        Subject::Range(range) | Subject::Reservation(range, _) => {
            let ends = [range.span.first, range.span.last].map(Prefix::single);
            if let Some(space) = only_space(range.span, &ends, pools)? {
                range.space = space.clone();
            }
        }
        Subject::Network(Network::Subnet(subnet)) => {
            let block = subnet.block;
            if let Some(space) = only_space(block, &[block], pools)? {
                if pools.is_of_other_tenant(space)
                    && pools.find_exact(space, block).is_none()
                    && !fact.origin.is_implied
                {
                    return Err(format!(
                        "{block} lies in another tenant's pool, so the row is not recorded; write that pool as TENANT/NAME in the column pool for a claim, or in the column parent of a table with name and cidrs for a child pool"
                    ));
                }
                subnet.space = space.clone();
            }
        }
        Subject::Network(Network::Pool(_)) => {}
    }
    Ok(())
}

/// The space whose pools have any of the `blocks`, or `None` if no pool does. Fails if several spaces do.
fn only_space<'a>(
    addresses: impl std::fmt::Display,
    blocks: &[Prefix],
    pools: &'a ImportPoolIndex,
) -> Result<Option<&'a Name>, String> {
    let fitting = blocks.iter().flat_map(|it| pools.fitting_pools(*it));
    let fitting: Vec<_> = fitting.collect();
    if fitting.iter().all(|(space, _)| *space == fitting[0].0) {
        return Ok(fitting.first().map(|(space, _)| *space));
    }
    let choices = fitting.iter().map(|(space, pool)| {
        if pools.is_of_other_tenant(space) {
            format!("{} (shared)", pool.name)
        } else {
            format!("{} (space {space})", pool.name)
        }
    });
    Err(format!(
        "{addresses} fits pools of several spaces, so the row is not recorded: {}. Name its pool in a column pool, or pass --pool or --space for all rows",
        format_name_list(&choices.collect())
    ))
}
