//! The attributes `dns_name` and `mac` of a claim, which ipamd stores as labels.
//!
//! A configuration may also have these labels in `labels`, as those of 0.3.0 do. So the state shows a label in its attribute only
//! if that attribute is configured, and in `labels` otherwise.

use allocator::name::Name;
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, parse_dns_name, parse_mac};
use serde_json::Value;

use crate::diagnostic::Diagnostic;
use crate::schema::{Attribute, AttributeRole, AttributeType};
use crate::session::invalid_attribute_error;

/// An attribute that is stored as a label.
struct HostAttribute {
    name: &'static str,
    label: &'static str,
    parse: fn(&str) -> Result<String, String>,
    description: &'static str,
}

const HOST_ATTRIBUTES: [HostAttribute; 2] = [
    HostAttribute {
        name: "dns_name",
        label: DNS_NAME_LABEL,
        parse: parse_dns_name,
        description: "The host's fully qualified name. It is stored as the label `dns-name`.",
    },
    HostAttribute {
        name: "mac",
        label: MAC_LABEL,
        parse: parse_mac,
        description: "The host's MAC address, in any usual notation. It is stored as the label `mac`.",
    },
];

pub(crate) fn host_attributes() -> [Attribute; 2] {
    HOST_ATTRIBUTES.map(|one| Attribute {
        field: "labels".to_owned(),
        ..Attribute::new(
            one.name,
            AttributeType::String,
            AttributeRole::Setting,
            one.description,
        )
    })
}

pub(crate) fn is_host_attribute(name: &str) -> bool {
    HOST_ATTRIBUTES.iter().any(|one| one.name == name)
}

/// Refuses an invalid value, and a label that is set in two ways.
pub(crate) fn validate_host_attributes(config: &Value) -> Result<(), Diagnostic> {
    for HostAttribute {
        name, label, parse, ..
    } in HOST_ATTRIBUTES
    {
        let Some(text) = config[name].as_str() else {
            continue;
        };
        let detail = match parse(text) {
            Err(problem) => format!("{text:?} is {problem}."),
            Ok(_) if config["labels"][label].is_string() => {
                format!("Set either {name} or the label {label:?}.")
            }
            Ok(_) => continue,
        };
        return Err(invalid_attribute_error(name, detail));
    }
    Ok(())
}

/// The label for a resource's attribute of that name. A value that another client has stored may be invalid, and stays as it is.
pub(crate) fn host_label_value(resource: &Value, name: &str) -> Option<String> {
    let attribute = HOST_ATTRIBUTES.iter().find(|one| one.name == name)?;
    let text = resource[name].as_str()?;
    Some((attribute.parse)(text).unwrap_or_else(|_| text.to_owned()))
}

/// Adds a resource's attributes to the labels of its request.
pub(crate) fn add_host_labels(request: &mut Value, resource: &Value) {
    for HostAttribute { name, label, .. } in HOST_ATTRIBUTES {
        if let Some(value) = host_label_value(resource, name) {
            request["labels"][label] = value.into();
        }
    }
}

/// Moves those labels of `current` into their attributes that `state` has there.
pub(crate) fn move_labels_to_attributes(current: &mut Value, state: &Value) {
    for HostAttribute { name, label, .. } in HOST_ATTRIBUTES {
        if state[name].is_string() {
            let labels = current["labels"].as_object_mut();
            current[name] = labels.and_then(|all| all.remove(label)).into();
        }
    }
}

/// Shows the labels of a data source in their attributes, too.
pub(crate) fn copy_labels_to_attributes(state: &mut Value) {
    for HostAttribute { name, label, .. } in HOST_ATTRIBUTES {
        state[name] = state["labels"][label].clone();
    }
}

/// After an apply that has set `mac`: a warning if the subnet has that address twice.
pub(crate) async fn same_mac_warning(
    client: &client::Client,
    prior: &Value,
    state: &Value,
) -> Option<Diagnostic> {
    host_label_value(state, "mac")
        .filter(|mac| Some(mac) != host_label_value(prior, "mac").as_ref())?;
    let name_at = |attribute: &str| Name::new(state[attribute].as_str()?).ok();
    let (tenant, name) = (name_at("tenant")?, name_at("name")?);
    let problem = match client.claim_show(&tenant, &name).await {
        Ok(claim) => client.same_mac_warning(&tenant, &claim.body).await?,
        Err(error) => format!("could not check whether the MAC address is already used: {error}"),
    };
    let detail = format!("The claim {name} was saved, but {problem}.");
    Some(Diagnostic::new("The MAC address may not be unique", detail).at_attribute("mac"))
}
