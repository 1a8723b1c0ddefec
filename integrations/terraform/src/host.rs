//! The attributes `dns_name` and `mac` of a claim, which ipamd stores as labels.
//!
//! A configuration may also have these labels in `labels`, as configurations written for version 0.3.0 do. So the state
//! shows a label in its attribute only if that attribute is configured, and in `labels` otherwise.

use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, parse_dns_name, parse_mac};
use ipam_types::name::Name;
use serde_json::Value;

use crate::diagnostic::Diagnostic;
use crate::schema::{Attribute, AttributeRole, AttributeType};
use crate::session::invalid_attribute_error;

/// An attribute that is stored as a label.
struct HostAttribute {
    name: &'static str,
    label: &'static str,
    noun: &'static str,
    parse: fn(&str) -> Result<String, String>,
    description: &'static str,
}

const HOST_ATTRIBUTES: [HostAttribute; 2] = [
    HostAttribute {
        name: "dns_name",
        label: DNS_NAME_LABEL,
        noun: "DNS name",
        parse: parse_dns_name,
        description: "The host's fully qualified name. It is stored as the label `dns-name`.",
    },
    HostAttribute {
        name: "mac",
        label: MAC_LABEL,
        noun: "MAC address",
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

/// Refuses an invalid `dns_name` or `mac`, and a value that is set both as that attribute and in `labels`.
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

/// The normalized label value for the resource's attribute `name`, which is `dns_name` or `mac`. A value that another
/// client has stored may be invalid, and is then returned unchanged.
pub(crate) fn host_label_value(resource: &Value, name: &str) -> Option<String> {
    let attribute = HOST_ATTRIBUTES.iter().find(|one| one.name == name)?;
    let text = resource[name].as_str()?;
    Some((attribute.parse)(text).unwrap_or_else(|_| text.to_owned()))
}

/// Adds a resource's `dns_name` and `mac` to the labels of its request.
pub(crate) fn add_host_labels(request: &mut Value, resource: &Value) {
    for HostAttribute { name, label, .. } in HOST_ATTRIBUTES {
        if let Some(value) = host_label_value(resource, name) {
            request["labels"][label] = value.into();
        }
    }
}

/// Moves the labels `dns-name` and `mac` of `current` into the attributes `dns_name` and `mac`, if `state` uses those
/// attributes.
pub(crate) fn move_labels_to_attributes(current: &mut Value, state: &Value) {
    for HostAttribute { name, label, .. } in HOST_ATTRIBUTES {
        if state[name].is_string() {
            let labels = current["labels"].as_object_mut();
            current[name] = labels.and_then(|all| all.remove(label)).into();
        }
    }
}

/// Copies the labels `dns-name` and `mac` of a data source's state to its attributes `dns_name` and `mac`.
pub(crate) fn copy_labels_to_attributes(state: &mut Value) {
    for HostAttribute { name, label, .. } in HOST_ATTRIBUTES {
        state[name] = state["labels"][label].clone();
    }
}

/// Returns a warning for each `dns_name` or `mac` that an apply has just set, and that another claim has too.
pub(crate) async fn repeated_label_warnings(
    client: &client::Client,
    prior: &Value,
    state: &Value,
) -> Vec<Diagnostic> {
    let mut warnings = Vec::new();
    for attribute in HOST_ATTRIBUTES {
        let value = host_label_value(state, attribute.name);
        if value.is_some() && value != host_label_value(prior, attribute.name) {
            warnings.extend(repeated_label_warning(client, state, &attribute).await);
        }
    }
    warnings
}

async fn repeated_label_warning(
    client: &client::Client,
    state: &Value,
    attribute: &HostAttribute,
) -> Option<Diagnostic> {
    let (label, noun) = (attribute.label, attribute.noun);
    let name_at = |field: &str| Name::new(state[field].as_str()?).ok();
    let (tenant, name) = (name_at("tenant")?, name_at("name")?);
    let problem = match client.claim_show(&tenant, &name).await {
        Ok(claim) => {
            client
                .repeated_label_warning(&tenant, &claim.body, label)
                .await?
        }
        Err(error) => format!("could not check whether the {noun} is already used: {error}"),
    };
    let summary = format!("The {noun} may not be unique");
    let detail = format!("The claim {name} was saved, but {problem}.");
    Some(Diagnostic::new(summary, detail).at_attribute(attribute.name))
}
