//! Converts the items of a pool's lists: CIDRs, tenants, aliases, exclusions and former addresses.

use ipam_types::command::{self, Range, Sharing};

use super::status::gateway_text;
use crate::fields::{Alias, Exclusion, PoolCidr};
use crate::parse;
use crate::pool::status::FormerAddresses;
use crate::validation::{RequestValidator, ValidationResult, validate_each};

/// Maximum number of CIDRs that a request may give for one alias.
const ALIAS_CIDRS_MAX: usize = 256;

/// Parses the field `cidrs` of a pool, including each CIDR's optional subnet and gateway.
pub(crate) fn parse_pool_cidrs(
    check: &mut RequestValidator,
    cidrs: &[PoolCidr],
) -> ValidationResult<Vec<command::PoolCidr>> {
    validate_each(cidrs, |index, item| {
        let field_path = format!("cidrs[{index}]");
        let below = |field: &str| format!("{field_path}.{field}");
        let cidr = match (&item.subnet, &item.gateway) {
            (None, None) => check.parse_field(&field_path, &item.cidr, parse::cidr),
            _ => check.parse_field(&below("cidr"), &item.cidr, parse::cidr),
        };
        let subnet =
            check.parse_optional_field(&below("subnet"), item.subnet.as_deref(), parse::cidr);
        let gateway =
            check.parse_optional_field(&below("gateway"), item.gateway.as_deref(), parse::gateway);
        Ok(command::PoolCidr {
            cidr: cidr?,
            subnet: subnet?,
            gateway: gateway?,
        })
    })
}

/// Parses a `sharedWith` list: the names of the tenants that may use a pool, or `*` alone for all tenants.
pub(super) fn parse_sharing(
    check: &mut RequestValidator,
    field: &str,
    tenants: &[String],
) -> ValidationResult<Sharing> {
    if tenants == ["*"] {
        return Ok(Sharing::Everyone);
    }
    if tenants.len() > Sharing::TENANTS_MAX {
        let problem = format_args!("has {} entries", tenants.len());
        let allowed = format_args!("at most {}, or \"*\" alone", Sharing::TENANTS_MAX);
        return check.reject_field(field, problem, allowed);
    }
    let names = check.parse_list_field(field, tenants, parse::name)?;
    Ok(Sharing::with(names.into_iter().collect()))
}

pub(super) fn parse_aliases(
    check: &mut RequestValidator,
    aliases: &[Alias],
) -> ValidationResult<Vec<command::Alias>> {
    check.validate_list_length("aliases", aliases.len(), command::Alias::PER_POOL_MAX)?;
    validate_each(aliases, |index, alias| {
        let below = |field: &str| format!("aliases[{index}].{field}");
        check.validate_list_length(&below("cidrs"), alias.cidrs.len(), ALIAS_CIDRS_MAX)?;
        let name = check.parse_field(&below("name"), &alias.name, parse::name);
        let cidrs = check.parse_list_field(&below("cidrs"), &alias.cidrs, parse::cidr);
        let shared_with = parse_sharing(check, &below("sharedWith"), &alias.shared_with);
        Ok(command::Alias {
            name: name?,
            cidrs: cidrs?,
            shared_with: shared_with?,
        })
    })
}

/// Parses an entry of a pool's `exclude`: its addresses and its optional reason.
pub(super) fn parse_exclusion(
    check: &mut RequestValidator,
    field: &str,
    stated: &Exclusion,
) -> ValidationResult<command::Exclusion> {
    let below = |name: &str| format!("{field}.{name}");
    let (range, reason) = match &stated.reason {
        None => (
            check.parse_field(field, &stated.addresses, parse::range),
            Ok("".into()),
        ),
        Some(reason) => (
            check.parse_field(&below("addresses"), &stated.addresses, parse::range),
            check.validate_description(&below("reason"), reason),
        ),
    };
    let Range { first, last } = range?;
    Ok(command::Exclusion {
        first,
        last,
        reason: reason?,
        text: stated.addresses.as_str().into(),
        kind: command::ExclusionKind::Untyped,
    })
}

pub(super) fn parse_former_addresses(
    check: &mut RequestValidator,
    stated: &[FormerAddresses],
) -> ValidationResult<Vec<command::FormerAddresses>> {
    validate_each(stated, |index, one| {
        let below = |field: &str| format!("formerAddresses[{index}].{field}");
        let range = check.parse_field(&below("addresses"), &one.addresses, parse::range);
        let was = check.parse_field(&below("was"), &one.was, parse::former_use);
        Ok(command::FormerAddresses {
            range: range?,
            was: was?,
            reclaim_at_ms: one.reclaim_at.map(|time| time.0),
        })
    })
}

impl From<&command::PoolCidr> for PoolCidr {
    fn from(cidr: &command::PoolCidr) -> Self {
        Self {
            cidr: cidr.cidr.to_string(),
            subnet: cidr.subnet.map(|subnet| subnet.to_string()),
            gateway: cidr.gateway.map(gateway_text),
        }
    }
}

impl From<&command::Exclusion> for Exclusion {
    fn from(exclusion: &command::Exclusion) -> Self {
        let reason = (!exclusion.reason.is_empty()).then(|| exclusion.reason.to_string());
        Self {
            addresses: exclusion.text.to_string(),
            reason,
        }
    }
}
