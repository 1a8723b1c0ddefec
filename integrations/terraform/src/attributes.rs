//! The resources and their attributes. An attribute is the API's field in snake case, with the field's type and description.

use std::sync::LazyLock;

use api::diff::Fields;
use api::requests::{ClaimCreate, PoolCreate, TenantCreate};
use ipam_types::manager_keys::{self, LegacyKeys};
use serde_json::{Value, json};

use crate::schema::AttributeRole::{
    AllocationHint, KeptSetting, Output, Placement, ProviderOnly, Resolved, Setting,
};
use crate::schema::{Attribute, AttributeRole, AttributeType};
use crate::vlan;

/// A type of resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ResourceKind {
    Tenant,
    Pool,
    Claim,
}

const TENANT_FIELDS: &[(AttributeRole, &str)] = &[
    (Placement, "name"),
    (Setting, "quota labels annotations description"),
];

const POOL_FIELDS: &[(AttributeRole, &str)] = &[
    (Placement, "name parent owner"),
    (Resolved, "space family prefixLength cidr"),
    (
        Setting,
        "cidrs minPrefixLength maxPrefixLength defaultPrefixLength strategy sparse allAddresses",
    ),
    (
        Setting,
        "usableOnly privateOnly drain sharedWith priority exclude",
    ),
    (Setting, "classes scope reservations"),
    (Setting, "subnet gateway routes dns mtu parameters"),
    (
        Setting,
        "graceSeconds reclaimPolicy maxGraceSeconds allowRetain maxRetentionSeconds maxTtlSeconds",
    ),
    (Setting, "keepEmptySeconds labels annotations description"),
    (Setting, "returnByName"),
    (KeptSetting, "dhcpRanges controllers vlanDomain vlanRanges"),
];

const CLAIM_FIELDS: &[(AttributeRole, &str)] = &[
    (Resolved, "name pool purpose prefixLength cidr family owner"),
    (
        AllocationHint,
        "poolSelector nodeBlock within preferred class scope target",
    ),
    (Setting, "ttlSeconds graceSeconds reclaimPolicy"),
    (KeptSetting, "router inDhcpRange"),
    (Setting, "labels annotations description"),
];

/// The fields of a claim's status that the resource shows. The data source shows all of them.
const CLAIM_STATUS_FIELDS: &str = "address subnet gateway routes dns mtu parameters generation";

impl ResourceKind {
    pub(crate) const ALL: [Self; 3] = [Self::Tenant, Self::Pool, Self::Claim];

    /// The resource type's name in messages, such as `pool`.
    pub(crate) fn noun(self) -> &'static str {
        match self {
            Self::Tenant => "tenant",
            Self::Pool => "pool",
            Self::Claim => "claim",
        }
    }

    /// The resource type's name in Terraform configurations, such as `ipamd_pool`.
    pub(crate) fn type_name(self) -> String {
        format!("ipamd_{}", self.noun())
    }

    /// The attribute that names the pool from which a resource of this type gets its blocks. `None` for a tenant.
    pub(crate) fn source_attribute(self) -> Option<&'static str> {
        match self {
            Self::Tenant => None,
            Self::Pool => Some("parent"),
            Self::Claim => Some("pool"),
        }
    }

    /// The fields of the API's create request for this resource type.
    pub(crate) fn fields(self) -> Fields {
        match self {
            Self::Tenant => TenantCreate::FIELDS,
            Self::Pool => PoolCreate::FIELDS,
            Self::Claim => ClaimCreate::FIELDS,
        }
    }

    /// The keys of the labels and annotations by which other programs recognize objects of this type. `None` for a
    /// tenant.
    pub(crate) fn legacy_keys(self) -> Option<LegacyKeys> {
        match self {
            Self::Tenant => None,
            Self::Pool => Some(manager_keys::POOL_KEYS),
            Self::Claim => Some(manager_keys::CLAIM_KEYS),
        }
    }

    pub(crate) fn attributes(self) -> &'static [Attribute] {
        static TENANT_ATTRIBUTES: LazyLock<Vec<Attribute>> = LazyLock::new(tenant_attributes);
        static POOL_ATTRIBUTES: LazyLock<Vec<Attribute>> = LazyLock::new(pool_attributes);
        static CLAIM_ATTRIBUTES: LazyLock<Vec<Attribute>> = LazyLock::new(claim_attributes);
        match self {
            Self::Tenant => &TENANT_ATTRIBUTES,
            Self::Pool => &POOL_ATTRIBUTES,
            Self::Claim => &CLAIM_ATTRIBUTES,
        }
    }
}

fn tenant_attributes() -> Vec<Attribute> {
    let mut attributes = common_attributes("TenantCreate", TENANT_FIELDS);
    attributes.push(created_at_attribute("TenantStatus"));
    attributes
}

fn pool_attributes() -> Vec<Attribute> {
    let mut attributes = common_attributes("PoolCreate", POOL_FIELDS);
    let network =
        ["subnet", "gateway"].map(|field| Attribute::of_field("PoolCreate", field, Setting));
    let networks = AttributeType::Map(Box::new(AttributeType::Object(network.into())));
    let reasons = AttributeType::Map(Box::new(AttributeType::String));
    attributes.extend([
        tenant_name_attribute(),
        // A Terraform list has one element type, so `cidrs` and `exclude` hold only strings. The details that the API
        // allows in their entries get attributes of their own.
        Attribute {
            field: "cidrs".to_owned(),
            ..Attribute::new("cidr_settings", networks, Setting, "The subnet and gateway of entries of `cidrs`, by CIDR.")
        },
        Attribute {
            field: "exclude".to_owned(),
            ..Attribute::new("exclude_reasons", reasons, Setting, "The reasons for entries of `exclude`, by entry.")
        },
        Attribute::new(
            "skip_grace_on_destroy",
            AttributeType::Bool,
            ProviderOnly,
            "Destroy the pool even if released blocks are in their grace period, or if it has DHCP ranges. Claims still prevent that.",
        ),
        Attribute {
            field: "dhcpGraceSeconds".to_owned(),
            ..Attribute::new(
                "dhcp_grace_seconds",
                AttributeType::Number,
                ProviderOnly,
                "How long the addresses that leave `dhcp_ranges` stay reserved. By default, until they are reclaimed. With 0, ranges do not prevent a destroy.",
            )
        },
        vlan::request_attribute(),
        vlan::id_attribute("PoolStatus"),
        Attribute::of_field("PoolStatus", "allocatedCIDRs", Output),
        Attribute {
            name: "networks".to_owned(),
            // Show only these three fields of each CIDR. The API's other fields exist for exports.
            kind: AttributeType::List(Box::new(AttributeType::Object(
                ["cidr", "gateway", "subnet"].map(|field| Attribute::of_field("ResolvedCidr", field, Output)).into(),
            ))),
            ..Attribute::of_field("PoolStatus", "cidrs", Output)
        },
        created_at_attribute("PoolStatus"),
    ]);
    attributes
}

fn claim_attributes() -> Vec<Attribute> {
    let mut attributes = common_attributes("ClaimCreate", CLAIM_FIELDS);
    attributes.extend(crate::host::host_attributes());
    let outputs = CLAIM_STATUS_FIELDS.split(' ');
    attributes.extend(outputs.map(|field| Attribute::of_field("ClaimStatus", field, Output)));
    attributes.extend([
        tenant_name_attribute(),
        vlan::id_attribute("ClaimStatus"),
        Attribute::new(
            "name_prefix",
            AttributeType::String,
            ProviderOnly,
            "Generates a unique name with this prefix. Set either this or `name`.",
        ),
        Attribute::new(
            "previous_name",
            AttributeType::String,
            ProviderOnly,
            "If the claim has this name, a change of `name` renames it instead of replacing it.",
        ),
        Attribute::new(
            "ip",
            AttributeType::String,
            Output,
            "The first address of the block, without a prefix length.",
        ),
    ]);
    attributes
}

fn common_attributes(schema: &str, fields: &[(AttributeRole, &str)]) -> Vec<Attribute> {
    let mut attributes = vec![
        Attribute::new(
            "id",
            AttributeType::String,
            Output,
            "The name of a tenant, or `TENANT/NAME`.",
        ),
        Attribute::new(
            "marker",
            AttributeType::String,
            Output,
            "Identifies the resource that created the object.",
        ),
    ];
    for (role, fields) in fields {
        attributes.extend(fields.split(' ').map(|field| Attribute {
            default: if matches!(role, Setting | KeptSetting) {
                field_default(field)
            } else {
                Value::Null
            },
            ..Attribute::of_field(schema, field, *role)
        }));
    }
    attributes
}

/// The value that the state has for a setting that is not configured. With these defaults, the plan after an import is
/// empty whether or not the configuration spells them out.
fn field_default(field: &str) -> Value {
    match field {
        "labels" | "annotations" | "scope" => json!({}),
        "sharedWith" | "exclude" | "classes" | "dhcpRanges" | "controllers" | "vlanRanges" => {
            json!([])
        }
        "usableOnly" | "privateOnly" | "drain" | "sparse" | "allAddresses" | "returnByName"
        | "router" | "inDhcpRange" => json!(false),
        "description" => json!(""),
        "strategy" => json!(ipam_types::command::Strategy::default()),
        "priority" => json!(ipam_types::command::PRIORITY_DEFAULT),
        _ => Value::Null,
    }
}

pub(crate) fn tenant_name_attribute() -> Attribute {
    Attribute::new(
        "tenant",
        AttributeType::String,
        Resolved,
        "The tenant. Defaults to the provider's.",
    )
}

fn created_at_attribute(schema: &str) -> Attribute {
    Attribute::of_field(schema, "createdAt", Output)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::OPENAPI_SCHEMAS;
    use crate::value::map_entries;

    /// Fields of requests that have no attribute, with the reason.
    const FIELDS_WITHOUT_ATTRIBUTE: &[(&str, &str)] = &[
        ("resolvedCidrs", "only an import sets it"),
        ("exported", "only an import sets it"),
        ("formerAddresses", "only an import sets it"),
        ("takenFrom", "only an import sets it"),
        ("takenIn", "only an import sets it"),
        ("moved", "only an import sets it"),
        ("manager", "the marker declares it"),
        ("reclaim", "it is an action, not a setting"),
        (
            "carvedFor",
            "ipamd sets it when a claim of a class carves the pool",
        ),
        (
            "recovery",
            "`ipamctl cluster recover` sets it after a restore",
        ),
        (
            "aliases",
            "only `ipamctl import` sets them; a rename leaves one",
        ),
        ("grownFrom", "only `ipamctl import` sets it"),
    ];

    #[test]
    fn every_field_of_the_api_has_an_attribute() {
        let mut missing = Vec::new();
        for (kind, schema) in
            ResourceKind::ALL
                .into_iter()
                .zip(["TenantCreate", "PoolCreate", "ClaimCreate"])
        {
            assert!(
                map_entries(&OPENAPI_SCHEMAS[schema]["properties"]).count() >= 5,
                "{schema}"
            );
            for (field, _) in map_entries(&OPENAPI_SCHEMAS[schema]["properties"]) {
                let mut inputs = kind.attributes().iter().filter(|one| one.role != Output);
                if !inputs.any(|one| one.field == *field)
                    && !FIELDS_WITHOUT_ATTRIBUTE
                        .iter()
                        .any(|(omitted, _)| omitted == field)
                {
                    missing.push(format!("{schema}.{field}"));
                }
            }
        }
        assert!(
            missing.is_empty(),
            "add these to the tables in {}: {missing:?}",
            file!()
        );
    }

    #[test]
    fn attribute_names_are_unique_and_documented() {
        let page = include_str!("../../../docs/guides/terraform.md");
        for kind in ResourceKind::ALL {
            for attribute in kind.attributes() {
                let name = &attribute.name;
                assert_eq!(
                    kind.attributes()
                        .iter()
                        .filter(|one| one.name == *name)
                        .count(),
                    1,
                    "{name}"
                );
                assert!(
                    page.contains(&format!("`{name}`")),
                    "docs/guides/terraform.md lacks {name}"
                );
            }
        }
    }
}
