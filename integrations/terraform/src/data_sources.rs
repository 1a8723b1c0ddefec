//! The data sources for pools, claims and a lookup. None reports a "next free" block, because two readers would get the same one.

use client::Filter;
use ipam_types::name::Name;
use serde_json::{Value, json};

use crate::attributes::{ResourceKind, tenant_name_attribute};
use crate::convert::{self, api_value_to_attribute, parse_cidr_or_address};
use crate::diagnostic::ProviderError;
use crate::remote::{Listing, RemoteObject, list_all_pages, response_to_json};
use crate::schema::{Attribute, AttributeRole, AttributeType, OPENAPI_SCHEMAS};
use crate::session::{ProviderSession, invalid_attribute_error, parse_name_attribute};
use crate::value::map_entries;

/// A type of data source.
#[derive(Debug, Clone, Copy)]
pub(crate) enum DataSource {
    /// One pool or claim. It has the attributes of the resource, and the whole `status` of the `OpenAPI` schema that
    /// the string names.
    Object(ResourceKind, &'static str),
    /// All objects that match some filters, each as an [`Self::Object`].
    List(ResourceKind, &'static str),
    Lookup,
}

impl DataSource {
    pub(crate) const ALL: [Self; 5] = [
        Self::Object(ResourceKind::Pool, "Pool"),
        Self::Object(ResourceKind::Claim, "Claim"),
        Self::List(ResourceKind::Pool, "Pool"),
        Self::List(ResourceKind::Claim, "Claim"),
        Self::Lookup,
    ];

    /// The data source's name in Terraform configurations, such as `ipamd_pools`.
    pub(crate) fn type_name(self) -> String {
        match self {
            Self::Object(kind, _) => kind.type_name(),
            Self::List(kind, _) => format!("{}s", kind.type_name()),
            Self::Lookup => "ipamd_lookup".to_owned(),
        }
    }

    pub(crate) fn attributes(self) -> Vec<Attribute> {
        let required = |name, description| Attribute {
            required: true,
            ..Attribute::new(
                name,
                AttributeType::String,
                AttributeRole::Placement,
                description,
            )
        };
        let mut attributes = vec![tenant_name_attribute()];
        match self {
            Self::Object(kind, schema) => {
                attributes.extend([
                    required("name", "The name of the tenant, pool or claim."),
                    Attribute::of_field(schema, "status", AttributeRole::Output),
                ]);
                let shown = kind.attributes().iter();
                let shown = shown.filter(|one| {
                    one.role != AttributeRole::ProviderOnly
                        && !["name", "tenant"].contains(&one.name.as_str())
                });
                attributes.extend(shown.map(|one| Attribute {
                    role: AttributeRole::Output,
                    ..one.clone()
                }));
            }
            Self::List(kind, schema) => {
                attributes.extend(list_filter_attributes(kind).map(|(name, _, description)| {
                    Attribute::new(
                        name,
                        AttributeType::String,
                        AttributeRole::Placement,
                        description,
                    )
                }));
                let objects = AttributeType::List(Box::new(AttributeType::Object(
                    Self::Object(kind, schema).attributes(),
                )));
                attributes.push(Attribute::new(
                    &format!("{}s", kind.noun()),
                    objects,
                    AttributeRole::Output,
                    "The objects that match all filters, by name.",
                ));
            }
            Self::Lookup => {
                attributes.extend([
                    required("cidr", "The address or block to look up."),
                    Attribute::new(
                        "space",
                        AttributeType::String,
                        AttributeRole::Resolved,
                        "The address space. Defaults to `default`.",
                    ),
                    Attribute::new(
                        "at",
                        AttributeType::String,
                        AttributeRole::Placement,
                        "A past time (RFC 3339) or revision.",
                    ),
                ]);
                // Leave out `elsewhere`, which is recursive, and `revision`, which would differ in every plan.
                let fields = map_entries(&OPENAPI_SCHEMAS["Lookup"]["properties"])
                    .map(|(field, _)| field.as_str());
                let shown = fields
                    .filter(|field| !["cidr", "space", "elsewhere", "revision"].contains(field));
                attributes.extend(
                    shown.map(|field| Attribute::of_field("Lookup", field, AttributeRole::Output)),
                );
            }
        }
        attributes
    }

    pub(crate) async fn read(
        self,
        session: &ProviderSession,
        config: &Value,
    ) -> Result<Value, ProviderError> {
        let mut state = config.clone();
        state["tenant"] = session.tenant_of(config)?;
        match self {
            Self::Object(kind, _) => {
                let remote = RemoteObject::from_attributes(session, kind, &state)?;
                let object = remote.fetch().await?;
                self.fill_unconfigured_attributes(
                    &mut state,
                    &object,
                    &remote.to_attributes(&object),
                );
            }
            Self::List(kind, schema) => {
                let tenant = parse_name_attribute("tenant", &state["tenant"])?;
                let objects = list_objects(session, kind, &tenant, config).await?;
                let shown = objects.iter().map(|object| {
                    let mut one = json!({});
                    Self::Object(kind, schema).fill_unconfigured_attributes(
                        &mut one,
                        object,
                        &convert::object_to_attributes(kind, &tenant, object),
                    );
                    one
                });
                state[format!("{}s", kind.noun())] = shown.collect();
            }
            Self::Lookup => {
                let response = lookup_cidr(session, &state).await?;
                self.fill_unconfigured_attributes(&mut state, &response, &Value::Null);
                state["held_in_part"] = (response["heldInPart"] == true).into();
            }
        }
        Ok(state)
    }

    /// Sets each attribute of `state` that is not configured. The value comes from `flat`, the object as a resource's
    /// attributes, or else from the API's `response`.
    fn fill_unconfigured_attributes(self, state: &mut Value, response: &Value, flat: &Value) {
        for Attribute {
            name, field, kind, ..
        } in self.attributes()
        {
            if state[&name].is_null() {
                state[&name] = flat
                    .get(&name)
                    .cloned()
                    .unwrap_or_else(|| api_value_to_attribute(&kind, &response[&field]));
            }
        }
        if let Self::Object(ResourceKind::Claim, _) = self {
            crate::host::copy_labels_to_attributes(state);
        }
    }
}

/// The attribute, query parameter and description of each filter of a list.
fn list_filter_attributes(kind: ResourceKind) -> [(&'static str, &'static str, &'static str); 4] {
    let source = if kind == ResourceKind::Pool {
        "parent"
    } else {
        "pool"
    };
    [
        (
            "label_selector",
            "labelSelector",
            "A label selector, such as `env=prod,zone in (a,b)`.",
        ),
        ("owner", "owner", "The owner."),
        (
            "owner_prefix",
            "ownerPrefix",
            "This owner and those below it.",
        ),
        (
            source,
            source,
            "The pool that they are directly in, as `NAME` or `TENANT/NAME`.",
        ),
    ]
}

async fn list_objects(
    session: &ProviderSession,
    kind: ResourceKind,
    tenant: &Name,
    config: &Value,
) -> Result<Vec<Value>, ProviderError> {
    let mut filter = Filter::new();
    for (name, parameter, _) in list_filter_attributes(kind) {
        if let Some(value) = config[name].as_str() {
            let own = value
                .strip_prefix(&format!("{tenant}/"))
                .filter(|_| ["pool", "parent"].contains(&name));
            filter = filter.by(parameter, own.unwrap_or(value));
        }
    }
    let listing = match kind {
        ResourceKind::Pool => Listing::Pools,
        ResourceKind::Claim | ResourceKind::Tenant => Listing::Claims,
    };
    list_all_pages(session, listing, tenant, filter).await
}

async fn lookup_cidr(session: &ProviderSession, config: &Value) -> Result<Value, ProviderError> {
    let tenant = parse_name_attribute("tenant", &config["tenant"])?;
    let space = config["space"]
        .is_string()
        .then(|| parse_name_attribute("space", &config["space"]))
        .transpose()?;
    let detail = format!(
        "cidr is {}; allowed: an address, or a CIDR without host bits.",
        config["cidr"]
    );
    let block = parse_cidr_or_address(&config["cidr"])
        .ok_or_else(|| invalid_attribute_error("cidr", detail))?;
    let client = session.client()?;
    let found = match config["at"].as_str() {
        Some(at) => client.lookup_at(&tenant, block, space.as_ref(), at).await,
        None => client.lookup_show(&tenant, block, space.as_ref()).await,
    };
    session.record_reachability(found.map(response_to_json))
}
