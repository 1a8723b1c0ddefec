//! Imports Calico's IPAM blocks (`kubectl get ipamblocks.crd.projectcalico.org -o json`). Each allocated address becomes a claim
//! with the owner `NODE/HANDLE`.

use ipam_types::prefix::{Prefix, address_number, address_of_number};
use serde_json::Value;

use super::{build_claim_record, join_owner_parts, skip_other_kind, string_at_path};
use crate::read::parsed_row::ParsedRow;

pub(super) fn parse_calico_claims(item: &Value) -> Vec<ParsedRow> {
    if string_at_path(item, &["kind"]) != "IPAMBlock" {
        return vec![skip_other_kind(item)];
    }
    let spec = &item["spec"];
    if spec["deleted"] == true {
        return vec![ParsedRow::Skipped("the block is deleted".to_owned())];
    }
    let cidr = string_at_path(spec, &["cidr"]);
    let Ok(block) = cidr.parse::<Prefix>() else {
        return vec![ParsedRow::Invalid(format!(
            "spec.cidr is {cidr:?}, which is not a CIDR"
        ))];
    };
    let host = string_at_path(spec, &["affinity"])
        .strip_prefix("host:")
        .unwrap_or_default();
    let given = spec["allocations"].as_array().into_iter().flatten();
    (0_u128..)
        .zip(given)
        .filter(|(_, attribute)| !attribute.is_null())
        .map(|(ordinal, attribute)| {
            let index = attribute
                .as_u64()
                .and_then(|index| usize::try_from(index).ok());
            let Some(attribute) = index.and_then(|index| spec["attributes"].get(index)) else {
                return ParsedRow::Invalid(format!(
                    "allocations[{ordinal}] of {block} has no attributes"
                ));
            };
            let number = address_number(block.first()).checked_add(ordinal);
            let address = number.and_then(|number| address_of_number(block.family(), number));
            match address
                .map(Prefix::single)
                .filter(|single| block.contains(*single))
            {
                Some(single) => calico_address_to_claim(single, host, attribute),
                None => {
                    ParsedRow::Invalid(format!("allocations[{ordinal}] lies outside of {block}"))
                }
            }
        })
        .collect()
}

fn calico_address_to_claim(single: Prefix, host: &str, attribute: &Value) -> ParsedRow {
    let of = |part: &str| string_at_path(attribute, &["secondary", part]);
    let handle = string_at_path(attribute, &["handle_id"]);
    // Skip an address whose holder has left (`releasedAt`). Calico keeps such an address only for a while, and then
    // hands it out again.
    if handle.is_empty() && !attribute["releasedAt"].is_null() {
        return ParsedRow::Skipped(format!("{} was released", single.first()));
    }
    // After a migration from host-local, a handle has the container and its interface on two lines. Calico also reads only the
    // first.
    let handle = handle.split('\r').next().unwrap_or_default();
    let node = match of("node") {
        "" => host,
        node => node,
    };
    ParsedRow::Claim(Box::new(build_claim_record(
        &format!("calico.{}", single.first()),
        &single.to_string(),
        &join_owner_parts(&[node, handle]),
        &[
            ("namespace", of("namespace")),
            ("pod", of("pod")),
            ("node", node),
            ("type", of("type")),
        ],
    )))
}
