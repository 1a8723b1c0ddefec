//! Converts between a resource's attributes and the API's documents, and compares values as ipamd does.

use api::Problem;
use api::requests::{ClaimCreate, Naming, PoolCreate, TenantCreate};
use ipam_types::command::Command;
use ipam_types::manager_keys::{TERRAFORM_MARKER_ANNOTATION, TERRAFORM_NEXT_OWNER_ANNOTATION};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::{Value, json};

use crate::attributes::ResourceKind;
use crate::schema::{Attribute, AttributeRole, AttributeType};
use crate::value::{JsonObject, is_fully_known, list_items, map_entries};
use crate::{host, vlan};

/// Converts a resource's attributes to the API's create request. Null and unknown attributes are omitted.
pub(crate) fn attributes_to_request(kind: ResourceKind, resource: &Value) -> Value {
    let mut document = json!({});
    for attribute in kind.attributes().iter().filter(|one| is_sent_to_api(one)) {
        let value = &resource[&attribute.name];
        if !value.is_null() && is_fully_known(value) {
            document[&attribute.field] =
                attribute_to_api_value(&attribute.kind, &attribute.field, value);
        }
    }
    for entry in items_mut(&mut document, "cidrs") {
        let settings = &resource["cidr_settings"][entry.as_str().unwrap_or_default()];
        if settings.is_object() && is_fully_known(settings) {
            *entry = json!({ "cidr": entry, "subnet": settings["subnet"], "gateway": settings["gateway"] });
        }
    }
    for entry in items_mut(&mut document, "exclude") {
        if let Some(reason) =
            resource["exclude_reasons"][entry.as_str().unwrap_or_default()].as_str()
        {
            *entry = json!({ "addresses": entry, "reason": reason });
        }
    }
    if let Some(fields) = document.as_object_mut() {
        vlan::convert_request(fields, resource);
    }
    document
}

/// Builds the request that creates a resource, without redundant fields. A generated configuration states the placement
/// in several ways, such as `cidr` and `prefix_length`, but the API accepts only one.
pub(crate) fn build_create_request(kind: ResourceKind, resource: &Value) -> Value {
    let mut document = attributes_to_request(kind, resource);
    host::add_host_labels(&mut document, resource);
    let has = |field: &str| !document[field].is_null();
    let redundant = [
        (
            "prefixLength",
            parse_cidr_or_address(&document["cidr"])
                .is_some_and(|cidr| document["prefixLength"] == cidr.length()),
        ),
        ("poolSelector", has("cidr") && has("pool")),
        ("space", has("parent")),
    ];
    if let Some(fields) = document.as_object_mut() {
        fields.retain(|field, _| !redundant.contains(&(field.as_str(), true)));
    }
    document
}

fn is_sent_to_api(attribute: &Attribute) -> bool {
    !matches!(
        attribute.role,
        AttributeRole::ProviderOnly | AttributeRole::Output
    ) && !["tenant", "cidr_settings", "exclude_reasons"].contains(&attribute.name.as_str())
        && !host::is_host_attribute(&attribute.name)
}

/// The elements of a list in a document, if it has that field.
pub(crate) fn items_mut<'a>(
    document: &'a mut Value,
    field: &str,
) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    document
        .get_mut(field)
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
}

fn attribute_to_api_value(kind: &AttributeType, field: &str, value: &Value) -> Value {
    match (kind, value) {
        (AttributeType::String, Value::String(text)) if ["pool", "parent"].contains(&field) => {
            match text.split_once('/') {
                Some((tenant, name)) => json!({ "tenant": tenant, "name": name }),
                None => value.clone(),
            }
        }
        (AttributeType::List(item), Value::Array(all)) => all
            .iter()
            .map(|one| attribute_to_api_value(item, field, one))
            .collect(),
        (AttributeType::Map(item), Value::Object(all)) => {
            let present = all.iter().filter(|(_, one)| !one.is_null());
            present
                .map(|(key, one)| (key.clone(), attribute_to_api_value(item, "", one)))
                .collect()
        }
        (AttributeType::Object(attributes), Value::Object(_)) => {
            let present = attributes.iter().filter(|one| !value[&one.name].is_null());
            present
                .map(|one| {
                    (
                        one.field.clone(),
                        attribute_to_api_value(&one.kind, &one.field, &value[&one.name]),
                    )
                })
                .collect()
        }
        _ => value.clone(),
    }
}

/// Converts a tenant, pool or claim from an API response to a resource's attributes.
pub(crate) fn object_to_attributes(kind: ResourceKind, tenant: &Name, object: &Value) -> Value {
    let status = &object["status"];
    let mut resource = json!({});
    for attribute in kind.attributes() {
        let value = match attribute.role {
            AttributeRole::Output => &status[&attribute.field],
            _ if is_sent_to_api(attribute) => &object[&attribute.field],
            _ => &Value::Null,
        };
        let value = if value.is_null() {
            &attribute.default
        } else {
            value
        };
        resource[&attribute.name] = api_value_to_attribute(&attribute.kind, value);
    }
    let annotations = resource["annotations"].as_object_mut();
    resource["marker"] = annotations
        .and_then(|all| {
            all.remove(TERRAFORM_NEXT_OWNER_ANNOTATION);
            all.remove(TERRAFORM_MARKER_ANNOTATION)
        })
        .into();
    if kind == ResourceKind::Tenant {
        resource["id"] = object["name"].clone();
        if object["quota"] == json!({}) {
            resource["quota"] = Value::Null;
        }
        return resource;
    }
    resource["id"] = tenant_qualified_name(tenant.as_str(), &object["name"]).into();
    resource["tenant"] = tenant.as_str().into();
    if kind == ResourceKind::Claim {
        set_cidr_attributes(&mut resource, &status["allocatedCIDR"]);
        let ip = resource["cidr"]
            .as_str()
            .and_then(|cidr| cidr.split('/').next());
        resource["ip"] = ip.map(str::to_owned).into();
        resource["pool"] = api_value_to_attribute(&AttributeType::String, &status["pool"]);
        resource["purpose"] = object["purpose"].as_str().unwrap_or("Claim").into();
        return resource;
    }
    if !object["parent"].is_null() && status["allocatedCIDRs"][1].is_null() {
        set_cidr_attributes(&mut resource, &status["allocatedCIDRs"][0]);
    }
    resource["vlan"] = object["vlan"].as_u64().map(|id| id.to_string()).into();
    resource["space"] = status["space"].clone();
    resource["family"] = status["family"].clone();
    resource["cidr_settings"] = long_form_entries_by_key(
        &object["cidrs"],
        "cidr",
        |one| json!({ "subnet": one["subnet"], "gateway": one["gateway"] }),
    );
    resource["exclude_reasons"] =
        long_form_entries_by_key(&object["exclude"], "addresses", |one| one["reason"].clone());
    resource
}

fn set_cidr_attributes(resource: &mut Value, cidr: &Value) {
    let (address, length) = cidr
        .as_str()
        .and_then(|text| text.split_once('/'))
        .unwrap_or_default();
    resource["cidr"] = cidr.clone();
    resource["prefix_length"] = length.parse::<u8>().ok().into();
    resource["family"] = if address.contains(':') {
        "IPv6"
    } else {
        "IPv4"
    }
    .into();
}

/// Maps the field `key` of each list entry that is an object to that entry's `details`. Returns null if no entry is an
/// object.
fn long_form_entries_by_key(list: &Value, key: &str, details: impl Fn(&Value) -> Value) -> Value {
    let long =
        list_items(list).filter_map(|one| Some((one[key].as_str()?.to_owned(), details(one))));
    Some(long.collect::<JsonObject>())
        .filter(|all| !all.is_empty())
        .into()
}

/// Converts the value of an API field to the value of an attribute of the type `kind`.
pub(crate) fn api_value_to_attribute(kind: &AttributeType, value: &Value) -> Value {
    match (kind, value) {
        // Reduce a CIDR, an exclusion or a pool reference from the API's object form to a string.
        (AttributeType::String, Value::Object(long)) => {
            match long.get("cidr").or(long.get("addresses")) {
                Some(short) => short.clone(),
                None => match value["tenant"].as_str() {
                    Some(tenant) => tenant_qualified_name(tenant, &value["name"]).into(),
                    None => value["name"].clone(),
                },
            }
        }
        (AttributeType::List(item), Value::Array(all)) => all
            .iter()
            .map(|one| api_value_to_attribute(item, one))
            .collect(),
        (AttributeType::Object(attributes), Value::Object(_)) => attributes
            .iter()
            .map(|one| {
                (
                    one.name.clone(),
                    api_value_to_attribute(&one.kind, &value[&one.field]),
                )
            })
            .collect(),
        _ => value.clone(),
    }
}

/// A name as `TENANT/NAME`, unless it has that form already.
pub(crate) fn tenant_qualified_name(tenant: &str, name: &Value) -> Option<String> {
    let name = name.as_str()?;
    Some(if name.contains('/') {
        name.to_owned()
    } else {
        format!("{tenant}/{name}")
    })
}

/// Parses a CIDR, or a single address as a /32 or /128 block.
pub(crate) fn parse_cidr_or_address(text: &Value) -> Option<Prefix> {
    let text = text.as_str()?;
    text.parse()
        .map(Prefix::single)
        .or_else(|_| text.parse::<Prefix>())
        .ok()
}

/// The blocks of a pool or claim.
pub(crate) fn resource_blocks(resource: &Value) -> Vec<Prefix> {
    let blocks = list_items(&resource["allocated_cidrs"]).chain([&resource["cidr"]]);
    blocks.filter_map(parse_cidr_or_address).collect()
}

/// Checks a create request with the server's own parser.
pub(crate) fn parse_create_request(
    kind: ResourceKind,
    document: &Value,
) -> Result<Command, Problem> {
    let body = document.to_string().into_bytes();
    let tenant = Name::new("any").expect("a valid name");
    match kind {
        ResourceKind::Tenant => TenantCreate::parse(&body),
        ResourceKind::Pool => PoolCreate::parse(&body, &tenant),
        ResourceKind::Claim => {
            let naming = Naming {
                idempotency_key: None,
                random: &|| 0,
            };
            ClaimCreate::parse(&body, &tenant, naming)
        }
    }
}

/// The attributes whose values differ in meaning. Another spelling of an address, or an explicit default, is no difference.
pub(crate) fn differing_attributes(
    kind: ResourceKind,
    one: &Value,
    other: &Value,
) -> Vec<&'static Attribute> {
    let documents = [
        attributes_to_request(kind, one),
        attributes_to_request(kind, other),
    ];
    let differs = |attribute: &&Attribute| {
        let (name, field) = (attribute.name.as_str(), attribute.field.as_str());
        match attribute.role {
            _ if !is_fully_known(&one[name]) || !is_fully_known(&other[name]) => true,
            AttributeRole::ProviderOnly | AttributeRole::Output => one[name] != other[name],
            _ if name == "tenant" => one[name] != other[name],
            _ if host::is_host_attribute(name) => {
                host::host_label_value(one, name) != host::host_label_value(other, name)
            }
            _ if ["pool", "parent"].contains(&name) => {
                let tenant = one["tenant"].as_str().unwrap_or_default();
                tenant_qualified_name(tenant, &one[name])
                    != tenant_qualified_name(tenant, &other[name])
            }
            _ => !are_field_values_equivalent(
                kind,
                field,
                &documents[0][field],
                &documents[1][field],
            ),
        }
    };
    kind.attributes().iter().filter(differs).collect()
}

/// Whether two values of an API field mean the same: each is put into the smallest request that accepts the field, and
/// the parsed commands are compared.
fn are_field_values_equivalent(
    kind: ResourceKind,
    field: &str,
    one: &Value,
    other: &Value,
) -> bool {
    if one == other {
        return true;
    }
    let requests = [
        json!({ "name": "n" }),
        json!({ "name": "n", "pool": "p" }),
        json!({ "name": "n", "parent": "p" }),
        json!({ "name": "n", "parent": "p", "prefixLength": 0 }),
    ];
    let compare = |mut request: Value| {
        request[field] = one.clone();
        let first = parse_create_request(kind, &request).ok()?;
        request[field] = other.clone();
        Some(first == parse_create_request(kind, &request).ok()?)
    };
    requests.into_iter().find_map(compare).unwrap_or(false)
}

/// The merge patch (RFC 7396) that changes the settings of `before` to those of `after`.
pub(crate) fn build_merge_patch(kind: ResourceKind, before: &Value, after: &Value) -> JsonObject {
    let changed = differing_attributes(kind, before, after);
    let is_changed = |field: &str| {
        let mut settings = changed.iter().filter(|one| match one.role {
            AttributeRole::KeptSetting => is_fully_known(&after[&one.name]),
            role => role == AttributeRole::Setting,
        });
        settings.any(|one| one.field == field)
    };
    let [old, new] = [before, after].map(|resource| {
        let mut request = attributes_to_request(kind, resource);
        host::add_host_labels(&mut request, resource);
        let fields = map_entries(&request).filter(|(field, _)| is_changed(field));
        fields
            .map(|(field, value)| (field.clone(), value.clone()))
            .collect()
    });
    let mut patch = kind.fields().patch(&old, &new);
    vlan::separate_field_and_label(&mut patch, after);
    let grace = &after["dhcp_grace_seconds"];
    if patch.contains_key("dhcpRanges") && grace.is_number() {
        patch.insert("dhcpGraceSeconds".to_owned(), grace.clone());
    }
    patch
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_spellings_are_not_a_difference() {
        for (name, one, other, differs) in [
            (
                "cidrs",
                json!(["2001:DB8:0::/48"]),
                json!(["2001:db8::/48"]),
                false,
            ),
            (
                "cidrs",
                json!(["10.0.0.0/24"]),
                json!(["10.0.0.0/23"]),
                true,
            ),
            ("shared_with", json!(["b", "a"]), json!(["a", "b"]), false),
            ("labels", json!({ "a": null }), json!({}), false),
            (
                "labels",
                json!({ "a": "FE80::1" }),
                json!({ "a": "fe80::1" }),
                true,
            ),
            ("parent", json!("acme/site"), json!("site"), false),
            ("parent", json!("other/site"), json!("site"), true),
            // An empty list overrides the parent's routes, and no list inherits them.
            ("routes", json!([]), Value::Null, true),
        ] {
            let [first, second] =
                [&one, &other].map(|value| json!({ "tenant": "acme", name: value }));
            let found = differing_attributes(ResourceKind::Pool, &first, &second);
            assert_eq!(!found.is_empty(), differs, "{name}: {one} and {other}");
        }
    }

    #[test]
    fn merge_patch_removes_annotations_by_key_not_as_a_whole() {
        let before =
            json!({ "annotations": { "a": "1" }, "description": "same", "grace_seconds": 5 });
        let after = json!({ "annotations": {}, "description": "same" });
        let expected = json!({ "annotations": { "a": null }, "graceSeconds": null });
        assert_eq!(
            Value::from(build_merge_patch(ResourceKind::Claim, &before, &after)),
            expected
        );
    }
}
