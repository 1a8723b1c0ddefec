//! Imports whereabouts' pools (`kubectl get ippools.whereabouts.cni.cncf.io -A -o json`). Each reservation becomes a claim; its key
//! is the offset from the first address of the range.

use ipam_types::prefix::{Address, Family, Prefix, address_number, address_of_number};
use serde_json::Value;

use super::{build_claim_record, join_owner_parts, skip_other_kind, string_at_path};
use crate::read::parsed_row::ParsedRow;

pub(super) fn parse_whereabouts_claims(item: &Value) -> Vec<ParsedRow> {
    if string_at_path(item, &["kind"]) != "IPPool" {
        return vec![skip_other_kind(item)];
    }
    let (pool, range) = (
        string_at_path(item, &["metadata", "name"]),
        string_at_path(item, &["spec", "range"]),
    );
    let first = range
        .split_once('/')
        .and_then(|(first, _)| first.parse::<Address>().ok());
    let Some(first) = first else {
        return vec![ParsedRow::Invalid(format!(
            "spec.range is {range:?}, which is not a CIDR"
        ))];
    };
    let reservations = item["spec"]["allocations"].as_object();
    reservations
        .into_iter()
        .flatten()
        .map(
            |(offset, reservation)| match address_at_offset(first, offset) {
                Some(single) => reservation_to_claim(pool, single, reservation),
                None => ParsedRow::Invalid(format!(
                    "allocations[{offset:?}] is not an offset from {first}"
                )),
            },
        )
        .collect()
}

fn address_at_offset(first: Address, offset: &str) -> Option<Prefix> {
    let number = address_number(first).checked_add(offset.parse().ok()?)?;
    address_of_number(Family::of(first), number).map(Prefix::single)
}

fn reservation_to_claim(pool: &str, single: Prefix, reservation: &Value) -> ParsedRow {
    let of = |part: &str| string_at_path(reservation, &[part]);
    let (namespace, pod) = of("podref").split_once('/').unwrap_or(("", of("podref")));
    let holder = if pod.is_empty() { of("id") } else { pod };
    ParsedRow::Claim(Box::new(build_claim_record(
        &format!("{pool}.{}", single.first()),
        &single.to_string(),
        &join_owner_parts(&[namespace, holder, of("ifname")]),
        &[
            ("namespace", namespace),
            ("pod", pod),
            ("container", of("id")),
            ("interface", of("ifname")),
        ],
    )))
}
