//! Validates the fields of a new claim, and checks them against a pool's policy.

use alloc::format;
use alloc::string::String;

use ipam_types::manager_keys;

use crate::record::PoolId;
use crate::state::class_rules::claims::lifecycle_limits;
use crate::state::managers::check_manager_agrees;
use crate::state::pools::closing::check_pool_open;
use crate::state::pools::constraints;
use crate::state::pools::constraints::{
    check_family_matches_pool, reservation_prefix_length, resolve_pool_prefix_length,
};
use crate::state::pools::controllers::check_controller_listed;
use crate::state::store::Store;
use crate::state::validation::invalid_field_rejection;
use crate::types::{ClaimFrom, ClaimSpec, ExportedMarks, Placement, Prefix, Rejection};

use super::decision::BlockRequest;
use super::lifecycle::claim_lifecycle_check;
use super::placement::validate_placement;

/// Checks the claim against the pool's constraints, and returns the prefix length and ranges that its block must fit.
pub(super) fn check_claim_against_pool(
    store: &Store,
    spec: &ClaimSpec,
    id: PoolId,
) -> Result<BlockRequest, Rejection> {
    let pool = store.pool(id);
    if !spec.recovery {
        check_pool_open(pool)?;
    }
    check_controller_listed(store, spec, pool)?;
    if spec.reservation && spec.tenant != pool.spec.tenant {
        return Err(invalid_field_rejection(
            "purpose",
            "only the pool's own tenant may make reservations in it",
            String::from("Claim or absent, for a pool of another tenant"),
        ));
    }
    check_family_matches_pool("family", spec.family, pool.family)?;
    check_family_matches_pool("cidr", spec.cidr.map(Prefix::family), pool.family)?;
    let mut spans = constraints::ranges_to_spans(&spec.within, pool)?;
    if let (ClaimFrom::Pool(named), None) = (&spec.from, &spec.node_block) {
        spans = constraints::narrow_spans_to_alias(spans, pool, &named.name);
        if let Some(cidr) = spec.cidr {
            constraints::check_block_in_alias(cidr, pool, &named.name)?;
        }
    }
    let field = if spec.cidr.is_some() {
        "cidr"
    } else {
        "prefixLength"
    };
    let block = spec
        .cidr
        .or(spec.preferred.filter(|preferred| !preferred.is_single()));
    let asked = block.map(Prefix::length).or(spec.prefix_length);
    let length = if spec.reservation || spec.placement == Placement::Router {
        reservation_prefix_length(field, asked, pool)?
    } else {
        resolve_pool_prefix_length(field, asked, pool)?
    };
    let limits = lifecycle_limits(store, spec.class(), pool);
    claim_lifecycle_check(spec.reservation, &spec.lifecycle, &limits)?;
    Ok(BlockRequest { length, spans })
}

/// Runs the checks of a claim's fields that do not depend on the state.
pub(crate) fn validate_claim_fields(spec: &ClaimSpec) -> Result<(), Rejection> {
    if let (Some(length), Some(cidr)) = (spec.prefix_length, spec.cidr)
        && cidr.length() != length
    {
        return Err(invalid_field_rejection(
            "prefixLength",
            "it is not the length of cidr",
            format!("{} or absent", cidr.length()),
        ));
    }
    if let Some(preferred) = spec.preferred {
        let length = spec.prefix_length.filter(|_| !preferred.is_single());
        let contradiction = if spec.cidr.is_some() || spec.node_block.is_some() {
            Some("it is set together with cidr or nodeBlock")
        } else if length.is_some_and(|length| length != preferred.length()) {
            Some("its length is not prefixLength")
        } else if !spec.within.is_empty()
            && !constraints::ranges_cover_block(&spec.within, preferred)
        {
            Some("it does not lie in within")
        } else {
            None
        };
        if let Some(problem) = contradiction {
            let allowed = String::from("an address or block that the claim could get");
            return Err(invalid_field_rejection("preferred", problem, allowed));
        }
    }
    if let Some(length) = spec.grown_from {
        let part = |cidr: Prefix| Prefix::around(cidr.first(), length);
        if spec
            .cidr
            .is_none_or(|cidr| length <= cidr.length() || part(cidr).is_none())
        {
            let allowed = String::from("a longer prefix length than that of cidr");
            return Err(invalid_field_rejection(
                "grownFrom",
                "cidr cannot have grown from it",
                allowed,
            ));
        }
    }
    if spec.manager.is_some() {
        let (labels, annotations) = (&spec.labels, &spec.annotations);
        let declared = manager_keys::declared_claim_manager(
            spec.name.as_str(),
            |key| labels.contains_key(key),
            |key| annotations.contains_key(key),
        );
        check_manager_agrees(spec.manager, declared)?;
    }
    let ExportedMarks {
        moved, taken_in, ..
    } = spec.exported_marks;
    if spec.exported.is_none() && moved.or(taken_in).is_some() {
        return Err(invalid_field_rejection(
            "exported",
            "is missing",
            String::from("moved and takenIn only for an exported claim"),
        ));
    }
    validate_placement(spec, spec.cidr)?;
    constraints::validate_claim_constraints(spec)
}
