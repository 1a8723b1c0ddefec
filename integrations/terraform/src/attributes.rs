//! The resources and their attributes. An attribute is the API's field in snake case, with the field's type and description.

use std::sync::LazyLock;

use serde_json::{Value, json};

use crate::schema::Role::{Fixed, Local, Output, Request, Resolved, Setting};
use crate::schema::{Attribute, Role, Type};

/// A type of resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Tenant,
    Pool,
    Claim,
}

const TENANT_FIELDS: &[(Role, &str)] = &[
    (Fixed, "name"),
    (Setting, "quota labels annotations description"),
];

const POOL_FIELDS: &[(Role, &str)] = &[
    (Fixed, "name parent owner"),
    (Resolved, "space family prefixLength cidr"),
    (
        Setting,
        "cidrs minPrefixLength maxPrefixLength defaultPrefixLength strategy sparse",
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
];

const CLAIM_FIELDS: &[(Role, &str)] = &[
    (Resolved, "name pool purpose prefixLength cidr family owner"),
    (
        Request,
        "poolSelector nodeBlock within preferred class scope target",
    ),
    (Setting, "ttlSeconds graceSeconds reclaimPolicy"),
    (Setting, "labels annotations description"),
];

/// The fields of a claim's status that the resource shows. The data source shows all of them.
const CLAIM_OUTPUTS: &str = "address subnet gateway routes dns mtu parameters generation";

impl Kind {
    pub(crate) const ALL: [Self; 3] = [Self::Tenant, Self::Pool, Self::Claim];

    /// Its name in messages.
    pub(crate) fn noun(self) -> &'static str {
        match self {
            Self::Tenant => "tenant",
            Self::Pool => "pool",
            Self::Claim => "claim",
        }
    }

    /// Its name in configurations.
    pub(crate) fn type_name(self) -> String {
        format!("ipamd_{}", self.noun())
    }

    pub(crate) fn attributes(self) -> &'static [Attribute] {
        static TENANT: LazyLock<Vec<Attribute>> = LazyLock::new(tenant);
        static POOL: LazyLock<Vec<Attribute>> = LazyLock::new(pool);
        static CLAIM: LazyLock<Vec<Attribute>> = LazyLock::new(claim);
        match self {
            Self::Tenant => &TENANT,
            Self::Pool => &POOL,
            Self::Claim => &CLAIM,
        }
    }
}

fn tenant() -> Vec<Attribute> {
    let mut attributes = common("TenantCreate", TENANT_FIELDS);
    attributes.push(created_at("TenantStatus"));
    attributes
}

fn pool() -> Vec<Attribute> {
    let mut attributes = common("PoolCreate", POOL_FIELDS);
    let network =
        ["subnet", "gateway"].map(|field| Attribute::of_field("PoolCreate", field, Setting));
    let networks = Type::Map(Box::new(Type::Object(network.into())));
    let reasons = Type::Map(Box::new(Type::String));
    attributes.extend([
        tenant_name(),
        // A Terraform list has one element type, so the long forms of `cidrs` and `exclude` need attributes of their own.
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
            Type::Bool,
            Local,
            "Destroy the pool even if released blocks are in their grace period. Claims still prevent that.",
        ),
        Attribute::of_field("PoolStatus", "allocatedCIDRs", Output),
        Attribute {
            name: "networks".to_owned(),
            ..Attribute::of_field("PoolStatus", "cidrs", Output)
        },
        created_at("PoolStatus"),
    ]);
    attributes
}

fn claim() -> Vec<Attribute> {
    let mut attributes = common("ClaimCreate", CLAIM_FIELDS);
    let outputs = CLAIM_OUTPUTS.split(' ');
    attributes.extend(outputs.map(|field| Attribute::of_field("ClaimStatus", field, Output)));
    attributes.extend([
        tenant_name(),
        Attribute::new(
            "name_prefix",
            Type::String,
            Local,
            "Generates a unique name with this prefix. Set either this or `name`.",
        ),
        Attribute::new(
            "ip",
            Type::String,
            Output,
            "The first address of the block, without a prefix length.",
        ),
    ]);
    attributes
}

fn common(schema: &str, fields: &[(Role, &str)]) -> Vec<Attribute> {
    let mut attributes = vec![
        Attribute::new(
            "id",
            Type::String,
            Output,
            "The name of a tenant, or `TENANT/NAME`.",
        ),
        Attribute::new(
            "marker",
            Type::String,
            Output,
            "Identifies the resource that created the object.",
        ),
    ];
    for (role, fields) in fields {
        attributes.extend(fields.split(' ').map(|field| Attribute {
            default: if *role == Setting {
                default_of(field)
            } else {
                Value::Null
            },
            ..Attribute::of_field(schema, field, *role)
        }));
    }
    attributes
}

/// The state holds these defaults, so that the plan after an import is empty whether or not the configuration spells them out.
fn default_of(field: &str) -> Value {
    match field {
        "labels" | "annotations" | "scope" => json!({}),
        "sharedWith" | "exclude" | "classes" => json!([]),
        "usableOnly" | "privateOnly" | "drain" | "sparse" => json!(false),
        "description" => json!(""),
        "strategy" => json!(allocator::command::Strategy::default()),
        "priority" => json!(allocator::command::PRIORITY_DEFAULT),
        _ => Value::Null,
    }
}

pub(crate) fn tenant_name() -> Attribute {
    Attribute::new(
        "tenant",
        Type::String,
        Resolved,
        "The tenant. Defaults to the provider's.",
    )
}

fn created_at(schema: &str) -> Attribute {
    Attribute::of_field(schema, "createdAt", Output)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::API;
    use crate::value::entries;

    /// Fields of requests that have no attribute, with the reason.
    const OMITTED: &[(&str, &str)] = &[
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
            Kind::ALL
                .into_iter()
                .zip(["TenantCreate", "PoolCreate", "ClaimCreate"])
        {
            assert!(entries(&API[schema]["properties"]).count() >= 5, "{schema}");
            for (field, _) in entries(&API[schema]["properties"]) {
                let mut inputs = kind.attributes().iter().filter(|one| one.role != Output);
                if !inputs.any(|one| one.field == *field)
                    && !OMITTED.iter().any(|(omitted, _)| omitted == field)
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
        let page = include_str!("../../../docs/terraform.md");
        for kind in Kind::ALL {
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
                    "docs/terraform.md lacks {name}"
                );
            }
        }
    }
}
