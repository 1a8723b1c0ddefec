//! Reads the resources of ipamd's provider from a Terraform state: a state file, or the output of `tofu show -json`.
//!
//! An attribute is the API's field in snake case. Each object gets its resource's marker, so that the resource recognizes it.

use api::diff::Fields;
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, parse_dns_name, parse_mac};
use api::requests::{ClaimCreate, PoolCreate, TenantCreate};
use api::vlan::VlanRequest;
use ipam_types::manager_keys::TERRAFORM_MARKER_ANNOTATION;
use ipam_types::name::Name;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::parsed_row::{ParsedRow, Record};
use crate::facts::origin::TerraformResource;

/// The fields that are maps with user-defined keys, which must not be converted to camel case.
const MAP_FIELDS: [&str; 7] = [
    "labels",
    "annotations",
    "scope",
    "parameters",
    "matchLabels",
    "cidrSettings",
    "excludeReasons",
];

/// Converts a Terraform state into one row per ipamd resource. Returns `None` for any other document, and for a state
/// without ipamd resources.
pub(crate) fn parse_terraform_state(document: &Value, tenant: &Name) -> Option<Vec<ParsedRow>> {
    let refuse = |what: &str| {
        let reason = format!("it is {what}; 'tofu state pull' prints the state");
        Some(vec![ParsedRow::Invalid(reason)])
    };
    if document["encrypted_data"].is_string() && document["lineage"].is_string() {
        return refuse("an encrypted Terraform state");
    }
    document["terraform_version"].as_str()?;
    if !managed_resources(&document["planned_values"]["root_module"]).is_empty() {
        return refuse("a Terraform plan");
    }
    let module = document.pointer("/values/root_module").unwrap_or(document);
    let mut resources = managed_resources(module);
    // Put the claims last, because the import reads only the rows before the first claim in advance.
    resources.sort_by_key(|(kind, _)| *kind == "claim");
    let rows = resources.into_iter().map(|(kind, attributes)| {
        let mut resource = to_api_value("", attributes);
        if let Some(fields) = resource.as_object_mut() {
            fields.extend(["lineage", "serial"].map(|it| (it.to_owned(), document[it].clone())));
        }
        parse_resource(kind, &resource, tenant)
    });
    Some(rows.collect::<Vec<_>>()).filter(|rows| !rows.is_empty())
}

/// Lists the instances of ipamd resources in a Terraform module and its descendants, each as its kind (such as `claim`)
/// and its attributes.
fn managed_resources(module: &Value) -> Vec<(&str, &Value)> {
    let mut found = Vec::new();
    for resource in items(&module["resources"]).filter(|it| it["mode"] != "data") {
        let kind = resource["type"].as_str();
        if let Some(kind) = kind.and_then(|it| it.strip_prefix("ipamd_")) {
            // List current instances before deposed instances, because a deposed instance may have the same claim as
            // its replacement.
            let (current, deposed): (Vec<_>, Vec<_>) =
                items(&resource["instances"]).partition(|it| it["deposed"].is_null());
            let instances = current
                .into_iter()
                .chain(deposed)
                .map(|it| &it["attributes"]);
            found.extend(instances.chain(resource.get("values")).map(|it| (kind, it)));
        }
    }
    found.extend(items(&module["child_modules"]).flat_map(managed_resources));
    found
}

fn parse_resource(kind: &str, resource: &Value, tenant: &Name) -> ParsedRow {
    let owner = &resource[if kind == "tenant" { "name" } else { "tenant" }];
    let row =
        |kind: fn(Box<Record>) -> ParsedRow, fields| match TerraformResource::deserialize(resource)
        {
            Ok(it) => kind(Box::new(Record {
                fields,
                terraform: Some(Box::new(it)),
                ..Record::default()
            })),
            Err(error) => ParsedRow::Invalid(error.to_string()),
        };
    match (kind, owner.as_str()) {
        (_, Some(other)) if other != tenant.as_str() => ParsedRow::Skipped(format!(
            "it belongs to tenant {other}; pass the state with that tenant's files, too"
        )),
        ("tenant", Some(_)) => row(
            ParsedRow::Tenant,
            request_fields(TenantCreate::FIELDS, resource, tenant),
        ),
        ("pool", Some(_)) if resource["createdAt"].is_string() => {
            row(ParsedRow::Pool, pool_fields(resource, tenant))
        }
        ("claim", Some(_)) if resource["cidr"].is_string() && resource["generation"].is_u64() => {
            row(ParsedRow::Claim, claim_fields(resource, tenant))
        }
        ("claim" | "pool", Some(_)) if resource["generation"].is_null() => {
            ParsedRow::Skipped("its creation has failed".to_owned())
        }
        _ => ParsedRow::Invalid(format!(
            "the resource ipamd_{kind} with the ID {} is incomplete, or of an unknown type",
            resource["id"]
        )),
    }
}

fn claim_fields(resource: &Value, tenant: &Name) -> Map<String, Value> {
    let mut fields = request_fields(ClaimCreate::FIELDS, resource, tenant);
    for hint in ["prefixLength", "within", "poolSelector"] {
        fields.remove(hint);
    }
    if let Some(Ok(block)) = resource["cidr"].as_str().map(api::requests::path::block) {
        fields.insert("cidr".to_owned(), block.to_string().into());
    }
    fields.insert("generation".to_owned(), resource["generation"].clone());
    fields.insert("exported".to_owned(), json!({ "phase": "Allocated" }));
    for (attribute, label, parse) in [
        ("dnsName", DNS_NAME_LABEL, parse_dns_name as fn(&str) -> _),
        ("mac", MAC_LABEL, parse_mac),
    ] {
        if let Some(text) = resource[attribute].as_str() {
            let value = parse(text).unwrap_or_else(|_| text.to_owned());
            insert_key(&mut fields, "labels", label, value.into());
        }
    }
    fields
}

fn pool_fields(resource: &Value, tenant: &Name) -> Map<String, Value> {
    let mut fields = request_fields(PoolCreate::FIELDS, resource, tenant);
    fields.retain(|field, value| !field.starts_with("vlan") || *value != "");
    // The attribute `vlan` has the configured text, such as `next`, so prefer the assigned ID in `vlanId`.
    if let Some(vlan) = fields.get_mut("vlan") {
        if let Some(id) = resource.get("vlanId") {
            vlan.clone_from(id);
        } else if let Some(Ok(request)) = vlan.as_str().map(str::parse::<VlanRequest>) {
            *vlan = json!(request);
        }
    }
    if fields.contains_key("parent") {
        fields.remove("space");
        fields.remove("prefixLength");
    }
    if fields.contains_key("cidrs") {
        fields.remove("cidr");
    }
    let cidrs = items(&resource["cidrs"]).map(|cidr| {
        let settings = &resource["cidrSettings"][cidr.as_str().unwrap_or_default()];
        json!({ "cidr": cidr, "subnet": settings["subnet"], "gateway": settings["gateway"] })
    });
    let exclude = items(&resource["exclude"]).map(|addresses| {
        let reason = &resource["excludeReasons"][addresses.as_str().unwrap_or_default()];
        json!({ "addresses": addresses, "reason": reason })
    });
    for (field, list) in [
        ("cidrs", cidrs.collect::<Vec<_>>()),
        ("exclude", exclude.collect()),
        (
            "resolvedCidrs",
            items(&resource["networks"]).cloned().collect(),
        ),
    ] {
        if !list.is_empty() {
            fields.insert(field.to_owned(), to_api_value(field, &list.into()));
        }
    }
    fields
}

/// Builds the fields of a create request from a Terraform resource: the name, the attributes that are in `known`, and
/// the marker annotation.
fn request_fields(known: Fields, resource: &Value, tenant: &Name) -> Map<String, Value> {
    let mut fields = Map::new();
    for field in known.names().chain(["name".to_owned()]) {
        let mut value = resource[&field].clone();
        if value["tenant"] == tenant.as_str() && ["pool", "parent"].contains(&field.as_str()) {
            value = value["name"].take();
        }
        fields.extend((!value.is_null()).then_some((field, value)));
    }
    // A resource from `terraform import` has no marker, so derive a marker for it. Such a resource recognizes its
    // object by a generation or a creation time, which a recovery changes.
    let marker = match (&resource["marker"], &resource["createdAt"]) {
        (Value::String(marker), _) => marker.clone(),
        (_, Value::String(time)) => format!("imported-{time}"),
        _ => format!("imported-{}", resource["generation"]),
    };
    insert_key(
        &mut fields,
        "annotations",
        TERRAFORM_MARKER_ANNOTATION,
        marker.into(),
    );

    fields
}

/// Sets `key` in the object `fields[field]`, creating the object if needed. A field that is not an object is left for
/// field validation to report.
fn insert_key(fields: &mut Map<String, Value>, field: &str, key: &str, value: Value) {
    if let Value::Object(all) = fields.entry(field).or_insert_with(|| json!({})) {
        all.insert(key.to_owned(), value);
    }
}

/// Converts the value of a Terraform attribute to the API's form: keys become camel case, a pool `TENANT/NAME` becomes
/// an object, and nulls are dropped.
fn to_api_value(field: &str, value: &Value) -> Value {
    match value {
        Value::String(text) if ["pool", "parent"].contains(&field) => match text.split_once('/') {
            Some((tenant, name)) => json!({ "tenant": tenant, "name": name }),
            None => value.clone(),
        },
        Value::Array(all) => all.iter().map(|one| to_api_value(field, one)).collect(),
        Value::Object(all) => {
            let present = all.iter().filter(|(_, one)| !one.is_null());
            let converted = present.map(|(key, one)| {
                if MAP_FIELDS.contains(&field) {
                    return (key.clone(), one.clone());
                }
                let field = camel_case(key);
                let one = to_api_value(&field, one);
                (field, one)
            });
            converted.collect()
        }
        _ => value.clone(),
    }
}

fn camel_case(attribute: &str) -> String {
    let mut words = attribute.split('_');
    let mut field = words.next().unwrap_or_default().to_owned();
    for mut letters in words.map(str::chars) {
        field.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        field.extend(letters);
    }
    field
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
