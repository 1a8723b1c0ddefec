//! Imports Milo's claims (`kubectl get ipclaims -A -o json`). Each becomes the claim that `apply` would create, with its current
//! block.

use api::kube::translate::space_of;
use ctl_core::manifest::fields_of;
use ipam_types::name::Name;
use serde_json::Value;

use super::{skip_other_kind, string_at_path};
use crate::facts::SpaceHint;
use crate::read::parsed_row::{ParsedRow, Record};

pub(super) fn parse_milo_claims(item: &Value) -> Vec<ParsedRow> {
    let cidr = string_at_path(item, &["status", "allocatedCIDR"]);
    match (
        string_at_path(item, &["kind"]),
        string_at_path(item, &["status", "phase"]),
    ) {
        ("IPClaim", _) if cidr.is_empty() => {
            return vec![ParsedRow::Skipped("it has no block".to_owned())];
        }
        ("IPClaim", "Releasing") => {
            return vec![ParsedRow::Skipped("it is being released".to_owned())];
        }
        ("IPClaim", _) if string_at_path(item, &["spec", "target"]) == "ScopeRange" => {
            let reason = "it holds a range, which needs its class: use 'ipamctl apply'";
            return vec![ParsedRow::Invalid(reason.to_owned())];
        }
        ("IPClaim", _) => {}
        _ => return vec![skip_other_kind(item)],
    }
    // Remove the class and the scope from the request. The claim asks for its allocated block instead of a class, and
    // the scope becomes a space.
    let mut item = item.clone();
    let mut space = None;
    if let Some(Value::Object(spec)) = item.get_mut("spec") {
        spec.remove("className");
        space = spec.remove("scope").and_then(|scope| space_of(&scope));
    }
    let item = &item;
    let mut fields = match fields_of(item) {
        Ok(fields) => fields,
        Err(wrong) => return vec![ParsedRow::Invalid(wrong)],
    };
    // Ask for the allocated block. The block implies the prefix length, so drop that field.
    fields.remove("prefixLength");
    fields.insert("cidr".to_owned(), cidr.into());
    let found = string_at_path(item, &["status", "poolRef", "name"]);
    if !fields.contains_key("pool") && !fields.contains_key("poolSelector") && !found.is_empty() {
        fields.insert("pool".to_owned(), found.into());
    }
    let space = space
        .and_then(|it| Name::new(&it).ok())
        .map_or_default(SpaceHint::Scope);
    vec![ParsedRow::Claim(Box::new(Record {
        fields,
        space,
        ..Record::default()
    }))]
}
