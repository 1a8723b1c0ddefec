//! Validates a pool's fields and resolves their defaults. These functions are pure: they do not read the state.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::planted_bugs::{Bug, planted};
use crate::record::{GatewayRolesByAddress, Pool, PoolBlock};
use crate::state::layout;
use crate::state::layout::{
    DefaultClaimMode, RESERVATIONS_MAX, ReservedBlocks, default_claim_mode, is_positional_gateway,
    shortest_prefix_length,
};
use crate::state::validation::{
    FieldProblems, count_limit_check, format_block_list, invalid_field_rejection,
};
use crate::types::{
    Address, ChildBlock, EndReservations, Exclusion, Family, Gateway, Name, PoolCidr, PoolSource,
    PoolSpec, Prefix, Rejection, SPACE_DEFAULT, Strategy, address_number, len_to_u64,
};

use super::constraints::check_family_matches_pool;
use super::lifecycle::check_pool_lifecycle;

/// Maximum number of CIDRs per pool.
pub(crate) const CIDRS_PER_POOL_MAX: usize = 256;
/// Maximum depth of the pool tree.
pub(crate) const POOL_DEPTH_MAX: u8 = 16;
/// Maximum number of exclusions per pool.
pub(crate) const EXCLUSIONS_MAX: usize = 1_000;
/// Maximum number of names in a pool's `takenFrom`.
pub(super) const TAKEN_FROM_MAX: usize = 1_000;
pub(crate) const CONTROLLERS_MAX: usize = 1_000;

/// A pool's fields after validation and defaults.
pub(crate) struct ResolvedPoolFields {
    pub(crate) space: Name,
    pub(crate) family: Family,
    pub(crate) depth: u8,
    pub(crate) blocks: Vec<PoolBlock>,
    pub(crate) bounds: PrefixLengthBounds,
    /// The next hops of the pool's effective routes. They depend on the ancestors' routes, so the caller fills them in.
    pub(crate) next_hops: Vec<Address>,
}

impl From<&Pool> for ResolvedPoolFields {
    fn from(pool: &Pool) -> Self {
        Self {
            space: pool.space.clone(),
            family: pool.family,
            depth: pool.depth,
            blocks: pool.blocks.clone(),
            bounds: PrefixLengthBounds {
                min: pool.min_prefix_length,
                max: pool.max_prefix_length,
                default: pool.default_prefix_length,
            },
            next_hops: pool.next_hops.clone(),
        }
    }
}

/// The prefix lengths that claims may request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PrefixLengthBounds {
    pub(crate) min: u8,
    pub(crate) max: u8,
    pub(crate) default: Option<u8>,
}

/// Validates the fields that need neither the state nor the family.
pub(crate) fn validate_pool_fields(spec: &PoolSpec) -> Result<(), Rejection> {
    let mut problems = FieldProblems::default();
    if let PoolSource::Root { cidrs, .. } = &spec.source {
        if cidrs.is_empty() || cidrs.len() > CIDRS_PER_POOL_MAX {
            problems.add(
                &"cidrs",
                "has too few or too many entries",
                &format_args!("1 to {CIDRS_PER_POOL_MAX}"),
            );
        }
        if spec.owner.is_some() {
            problems.add(
                &"owner",
                "a root pool has no holder",
                &"absent, or a pool with a parent",
            );
        }
        if spec.keep_empty_seconds.is_some() {
            problems.add(
                &"keepEmptySeconds",
                "a root pool has no parent to return to",
                &"absent, or a pool with a parent",
            );
        }
    }
    let first = spec
        .child_cidrs
        .first()
        .map(|entry| ChildBlock::Cidr(entry.cidr));
    let is_first = matches!(spec.source, PoolSource::Child { block, .. } if Some(block) == first);
    if spec.child_cidrs.len() > CIDRS_PER_POOL_MAX || (first.is_some() && !is_first) {
        let allowed = &format_args!("1 to {CIDRS_PER_POOL_MAX} blocks of the parent");
        problems.add(&"cidrs", "they are not the blocks of a child pool", allowed);
    }
    if spec.sparse && spec.strategy != Strategy::FirstFit {
        let allowed = &"false, or the strategy FirstFit";
        problems.add(&"sparse", "it replaces the pool's strategy", allowed);
    }
    if spec.all_addresses && spec.usable_only {
        problems.add(
            &"allAddresses",
            "is set together with usableOnly",
            &"one of the two",
        );
    }
    for (place, one) in spec.exported.iter().enumerate() {
        let is_listed = |entry: &PoolCidr| entry.cidr == one.cidr;
        let is_own = match &spec.source {
            PoolSource::Root { cidrs, .. } => cidrs.iter().any(is_listed),
            PoolSource::Child { block, .. } => {
                *block == ChildBlock::Cidr(one.cidr) || spec.child_cidrs.iter().any(is_listed)
            }
        };
        let fits = one
            .gateway
            .is_none_or(|gateway| layout::is_valid_gateway(gateway, one.subnet));
        if !is_own || !one.subnet.contains(one.cidr) || !fits {
            let allowed =
                "a CIDR of the pool, a subnet that contains it, and a gateway in that subnet";
            problems.add(
                &format_args!("resolvedCidrs[{place}]"),
                "does not fit the pool",
                &allowed,
            );
        }
    }
    for (field, count, most) in [
        ("exclude", spec.exclude.len(), EXCLUSIONS_MAX),
        ("takenFrom", spec.taken_from.len(), TAKEN_FROM_MAX),
        ("controllers", spec.controllers.len(), CONTROLLERS_MAX),
    ] {
        if count > most {
            problems.add(
                &field,
                "has too many entries",
                &format_args!("at most {most}"),
            );
        }
    }
    check_pool_lifecycle(&spec.lifecycle, &mut problems);
    if spec.max_retention_seconds == Some(0) {
        let allowed = format_args!("1 to {}, or absent", u32::MAX);
        problems.add(&"maxRetentionSeconds", "is 0", &allowed);
    }
    for (place, exclusion) in spec.exclude.iter().enumerate().take(EXCLUSIONS_MAX) {
        if !exclusion.range().is_well_formed() {
            problems.add(
                &format_args!("exclude[{place}]"),
                "its last address is before its first",
                &"first-last of one family",
            );
        }
    }
    problems.into_result()
}

/// Checks that a child of this parent would not exceed the maximum depth.
pub(super) fn check_pool_depth(parent: &Pool) -> Result<(), Rejection> {
    if parent.depth < POOL_DEPTH_MAX {
        return Ok(());
    }
    Err(invalid_field_rejection(
        "parent",
        "the pool would be nested too deep",
        format!("at most {POOL_DEPTH_MAX} pools from the root down"),
    ))
}

/// Resolves the fields of a root pool.
pub(super) fn resolve_root_fields(
    spec: &PoolSpec,
    space: Option<&Name>,
    cidrs: &[PoolCidr],
) -> Result<ResolvedPoolFields, Rejection> {
    let family = cidrs
        .first()
        .map(|entry| entry.cidr.family())
        .expect("the number of CIDRs was checked");
    check_family_matches_pool("family", spec.family, family)?;
    for (place, one) in cidrs.iter().enumerate() {
        check_family_matches_pool(&format!("cidrs[{place}]"), Some(one.cidr.family()), family)?;
    }
    check_cidrs_disjoint(cidrs)?;
    for (place, one) in cidrs.iter().enumerate() {
        check_cidr_private(&format!("cidrs[{place}]"), one.cidr, spec)?;
    }
    let widest = shortest_prefix_length(cidrs.iter().map(|entry| entry.cidr));
    let bounds = PrefixLengthBounds::validated_from_spec(spec, family, widest)?;
    let mut blocks = Vec::with_capacity(cidrs.len());
    for (place, one) in cidrs.iter().enumerate() {
        if let Some(block) = block_from_export(spec, one) {
            blocks.push(block);
            continue;
        }
        let (subnet_field, stated) = match one.subnet {
            Some(subnet) => (format!("cidrs[{place}].subnet"), Some(subnet)),
            None => (String::from("subnet"), spec.subnet),
        };
        check_subnet_contains_cidr(&subnet_field, one.cidr, stated)?;
        let subnet = stated.unwrap_or(one.cidr);
        let (gateway_field, rule) = match one.gateway {
            Some(rule) => (format!("cidrs[{place}].gateway"), Some(rule)),
            None => (String::from("gateway"), spec.gateway),
        };
        check_gateway(&gateway_field, subnet, rule)?;
        let gateway = layout::resolve_gateway(subnet, rule);
        blocks.push(PoolBlock {
            cidr: one.cidr,
            subnet,
            flat: stated.is_some(),
            rule,
            gateway,
        });
    }
    let space = space.cloned().unwrap_or_else(default_space);
    Ok(ResolvedPoolFields {
        space,
        family,
        depth: 1,
        blocks,
        bounds,
        next_hops: Vec::new(),
    })
}

/// Resolves the fields of a child pool whose blocks lie in the parent. `first` is the child's only block, unless `spec`
/// lists its CIDRs.
pub(super) fn resolve_child_fields(
    spec: &PoolSpec,
    parent: &Pool,
    first: Prefix,
) -> Result<ResolvedPoolFields, Rejection> {
    let only = [PoolCidr {
        cidr: first,
        subnet: None,
        gateway: None,
    }];
    let cidrs = match &*spec.child_cidrs {
        [] => &only[..],
        listed => listed,
    };
    check_cidrs_disjoint(cidrs)?;
    let bounds = PrefixLengthBounds::validated_from_spec(
        spec,
        parent.family,
        shortest_prefix_length(cidrs.iter().map(|entry| entry.cidr)),
    )?;
    let blocks = cidrs
        .iter()
        .map(|entry| resolve_child_pool_block(spec, parent, entry));
    Ok(ResolvedPoolFields {
        space: parent.space.clone(),
        family: parent.family,
        depth: parent.depth.saturating_add(1),
        blocks: blocks.collect::<Result<_, _>>()?,
        bounds,
        next_hops: Vec::new(),
    })
}

/// Resolves one block of a child pool. The block is its own subnet, unless the request specifies a subnet or the parent
/// is a flat network. The gateway defaults to the parent's rule.
fn resolve_child_pool_block(
    spec: &PoolSpec,
    parent: &Pool,
    one: &PoolCidr,
) -> Result<PoolBlock, Rejection> {
    let (cidr, own_subnet) = (one.cidr, one.subnet.or(spec.subnet));
    let own_rule = one.gateway.or(spec.gateway);
    let above = parent
        .block_containing(cidr)
        .expect("a child lies in its parent");
    check_cidr_private("cidr", cidr, spec)?;
    if let Some(block) = block_from_export(spec, one) {
        return Ok(block);
    }
    check_subnet_contains_cidr("subnet", cidr, own_subnet)?;
    let stated = own_subnet.or(above.flat.then_some(above.subnet));
    let subnet = stated.unwrap_or(cidr);
    check_gateway("gateway", subnet, own_rule)?;
    let rule = own_rule.or(above.rule);
    // A flat network has one gateway. Copy the parent's address, which after an edit may differ from the rule's result.
    let gateway = match (own_subnet, own_rule) {
        (None, None) if above.flat => above.gateway,
        _ => layout::resolve_gateway(subnet, rule),
    };
    Ok(PoolBlock {
        cidr,
        subnet,
        flat: stated.is_some(),
        rule,
        gateway,
    })
}

/// Returns a block with the subnet and gateway that it was exported with. Returns `None` if the request has no export
/// of this CIDR, or sets another subnet or gateway for it.
fn block_from_export(spec: &PoolSpec, one: &PoolCidr) -> Option<PoolBlock> {
    let exported = spec
        .exported
        .iter()
        .find(|exported| exported.cidr == one.cidr)?;
    let (subnet, stated) = (one.subnet.or(spec.subnet), one.gateway.or(spec.gateway));
    let address = exported.gateway.map(Gateway::Address);
    // An export of 0.3.0 has no gateway rules, so the rule then comes from the request or the exported address.
    let rule = exported.inherited.gateway.or(match address {
        None => stated.filter(|gateway| *gateway == Gateway::Off),
        Some(_) => stated
            .filter(|gateway| is_positional_gateway(Some(*gateway)))
            .or(address),
    });
    let is_child = matches!(spec.source, PoolSource::Child { .. });
    // A change of the plan can leave a block whose gateway rule is an address outside its subnet. No request can state
    // that rule, so the export states either no gateway for the block, or that of the pool's other blocks.
    let cannot_be_stated = matches!(rule, Some(Gateway::Address(_)))
        && layout::resolve_gateway(exported.subnet, rule).is_none();
    let is_of_other_block = one.gateway.is_none()
        && (spec.exported.iter()).any(|other| other.inherited.gateway == stated);
    let agrees = subnet.map_or(is_child || exported.subnet == one.cidr, |subnet| {
        subnet == exported.subnet
    }) && (stated == rule
        || (stated.is_some() && stated == address)
        || (stated.is_none() && is_child)
        || (cannot_be_stated && (stated.is_none() || is_of_other_block)));
    (agrees && !planted(Bug::ImportedPoolInherits)).then_some(PoolBlock {
        cidr: one.cidr,
        subnet: exported.subnet,
        flat: exported.inherited.flat.unwrap_or(subnet.is_some()) || exported.subnet != one.cidr,
        rule,
        gateway: exported.gateway,
    })
}

/// Removes the exported CIDRs from the specification of a new pool, and restores the rules `first` and `last`. An
/// export shows such a rule as an address if the gateway stayed in place during an edit.
pub(super) fn strip_exported_cidrs(spec: &mut PoolSpec, blocks: &[PoolBlock]) {
    spec.exported = Vec::new();
    let restore = |stated: &mut Option<Gateway>, block: &PoolBlock| {
        if is_positional_gateway(block.rule) && *stated == block.gateway.map(Gateway::Address) {
            *stated = block.rule;
        }
    };
    if let [only] = blocks {
        restore(&mut spec.gateway, only);
    }
    let listed = match &mut spec.source {
        PoolSource::Root { cidrs, .. } => cidrs,
        PoolSource::Child { .. } => &mut spec.child_cidrs,
    };
    for (one, block) in listed.iter_mut().zip(blocks) {
        let shown = one.gateway;
        restore(&mut one.gateway, block);
        if one.gateway != shown && one.gateway == spec.gateway {
            one.gateway = None;
        }
    }
}

impl PrefixLengthBounds {
    /// The effective prefix length limits. By default they range from the pool's widest CIDR to a single address, and a
    /// claim without a length gets a single address.
    pub(crate) fn validated_from_spec(
        spec: &PoolSpec,
        family: Family,
        widest: u8,
    ) -> Result<Self, Rejection> {
        let bits = family.bits();
        let Self { min, max, default } = Self::with_defaults(spec, family, widest);
        let mut problems = FieldProblems::default();
        if min < widest || min > bits {
            problems.add(
                &"minPrefixLength",
                "no CIDR of the pool holds a block of it",
                &format_args!("{widest} to {bits}"),
            );
        } else if max < min || max > bits {
            problems.add(
                &"maxPrefixLength",
                "it is less than minPrefixLength, or more than an address has",
                &format_args!("{min} to {bits}"),
            );
        } else if default.is_some_and(|default| default < min || default > max) {
            problems.add(
                &"defaultPrefixLength",
                "it is outside of the pool's bounds",
                &format_args!("{min} to {max}"),
            );
        }
        problems.into_result()?;
        Ok(Self { min, max, default })
    }

    /// Returns the prefix length limits that `spec` sets, with defaults for the missing limits.
    pub(crate) fn with_defaults(spec: &PoolSpec, family: Family, widest: u8) -> Self {
        let bits = family.bits();
        let max = spec.max_prefix_length.unwrap_or(bits);
        Self {
            min: spec.min_prefix_length.unwrap_or(widest),
            max,
            default: spec.default_prefix_length.or((max == bits).then_some(bits)),
        }
    }
}

/// Validates a pool's exclusions, and returns the blocks that it reserves. `gateways` is `None` before state version 5.
/// An exclusion must lie in the pool, unless `may_lie_outside` accepts it.
pub(super) fn validated_reserved_blocks(
    spec: &PoolSpec,
    fields: &ResolvedPoolFields,
    gateways: Option<&GatewayRolesByAddress>,
    may_lie_outside: impl Fn(&Exclusion) -> bool,
) -> Result<ReservedBlocks, Rejection> {
    for (place, exclusion) in spec.exclude.iter().enumerate() {
        check_family_matches_pool(
            &format!("exclude[{place}]"),
            Some(Family::of(exclusion.first)),
            fields.family,
        )?;
    }
    let mut problems = FieldProblems::default();
    for (place, exclusion) in spec.exclude.iter().enumerate() {
        let (first, last) = (
            address_number(exclusion.first),
            address_number(exclusion.last),
        );
        if !may_lie_outside(exclusion)
            && !layout::is_range_within_blocks(&fields.blocks, first, last)
        {
            let allowed = format!("addresses inside {}", format_block_list(&fields.blocks));
            problems.add(
                &format_args!("exclude[{place}]"),
                "it does not lie in the pool",
                &allowed,
            );
        }
    }
    if let Some(ends) = spec.reservations {
        let narrowest = fields.blocks.iter().map(|block| block.cidr.length()).max();
        check_end_reservations(ends, fields.family, narrowest.unwrap_or(0), &mut problems);
    }
    problems.into_result()?;
    let singles = default_claim_mode(spec.usable_only, fields.bounds.default, fields.family);
    if spec.usable_only && singles == DefaultClaimMode::None {
        return Err(invalid_field_rejection(
            "usableOnly",
            "it is for pools of single addresses",
            format!("false, or a default length of {}", fields.family.bits()),
        ));
    }
    let exclusions = layout::effective_exclusions(spec, &fields.blocks);
    let none = GatewayRolesByAddress::new();
    let gateways = gateways.unwrap_or(&none);
    let excluded_blocks = layout::compute_reserved_blocks(
        &fields.blocks,
        fields.family,
        singles,
        &exclusions,
        gateways,
    );
    let limit = RESERVATIONS_MAX.saturating_add(gateways.len());
    count_limit_check(
        "exclude",
        len_to_u64(excluded_blocks.len()),
        len_to_u64(limit),
    )?;
    Ok(excluded_blocks)
}

/// Checks that reservations at the ends of a CIDR of this length leave some of it free.
pub(crate) fn check_end_reservations(
    ends: EndReservations,
    family: Family,
    length: u8,
    problems: &mut FieldProblems,
) {
    let most = EndReservations::UNITS_MAX;
    let unit_length = ends.unit_prefix_length.unwrap_or(family.bits());
    let extra_bits = unit_length.saturating_sub(length);
    let units = 1_u32.checked_shl(extra_bits.into()).unwrap_or(u32::MAX);
    if ends.leading > most || ends.trailing > most {
        let allowed = format_args!("at most {most} at each end");
        problems.add(&"reservations", "has too many blocks", &allowed);
    } else if !(length..=family.bits()).contains(&unit_length) {
        problems.add(
            &"reservations.unitPrefixLength",
            "the pool has no block of that length",
            &format_args!("{length} to {}", family.bits()),
        );
    } else if u32::from(ends.leading.saturating_add(ends.trailing)) >= units {
        let allowed = format_args!("fewer than {units} blocks of that length");
        problems.add(&"reservations", "would reserve the whole pool", &allowed);
    }
}

pub(crate) fn default_space() -> Name {
    Name::new(SPACE_DEFAULT).expect("the default space has a proper name")
}

/// Checks that the pool's CIDRs do not overlap. After sorting, it is enough to compare neighbours.
pub(crate) fn check_cidrs_disjoint(cidrs: &[PoolCidr]) -> Result<(), Rejection> {
    let mut sorted: Vec<(Prefix, usize)> = cidrs
        .iter()
        .enumerate()
        .map(|(place, entry)| (entry.cidr, place))
        .collect();
    sorted.sort_unstable();
    let mut problems = FieldProblems::default();
    for (one, other) in sorted.iter().zip(sorted.iter().skip(1)) {
        if one.0.overlaps(other.0) {
            let problem = format!("it overlaps cidrs[{}], {}", one.1, one.0);
            problems.add(
                &format_args!("cidrs[{}]", other.1),
                &problem,
                &"blocks that do not overlap",
            );
        }
    }
    problems.into_result()
}

/// Checks that a CIDR of a `privateOnly` pool is in RFC 1918 or RFC 4193 space. Checking both ends is enough, since no
/// other block begins and ends with private addresses.
pub(crate) fn check_cidr_private(
    field: &str,
    cidr: Prefix,
    spec: &PoolSpec,
) -> Result<(), Rejection> {
    let private = |address| match address {
        Address::V4(v4) => v4.is_private(),
        Address::V6(v6) => v6.is_unique_local(),
    };
    if !spec.private_only || (private(cidr.first()) && private(cidr.last())) {
        return Ok(());
    }
    Err(Rejection::NotPrivate {
        field: String::from(field),
        cidr,
    })
}

fn check_subnet_contains_cidr(
    field: &str,
    cidr: Prefix,
    subnet: Option<Prefix>,
) -> Result<(), Rejection> {
    match subnet {
        Some(subnet) if subnet.family() != cidr.family() => {
            check_family_matches_pool(field, Some(subnet.family()), cidr.family())
        }
        Some(subnet) if !subnet.contains(cidr) => Err(invalid_field_rejection(
            field,
            "the CIDR does not lie in it",
            format!("a block that contains {cidr}"),
        )),
        Some(_) | None => Ok(()),
    }
}

fn check_gateway(field: &str, subnet: Prefix, rule: Option<Gateway>) -> Result<(), Rejection> {
    let Some(Gateway::Address(gateway)) = rule else {
        return Ok(());
    };
    check_family_matches_pool(field, Some(Family::of(gateway)), subnet.family())?;
    if layout::is_valid_gateway(gateway, subnet) {
        return Ok(());
    }
    Err(Rejection::GatewayNotInSubnet {
        field: String::from(field),
        gateway,
        subnet,
    })
}
