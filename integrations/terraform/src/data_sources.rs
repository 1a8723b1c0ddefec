//! The data sources for a pool, a claim and a lookup. None reports a "next free" block, because two readers would get the same one.

use serde_json::Value;

use crate::attributes::{Kind, tenant_name};
use crate::convert::from_api;
use crate::diagnostic::Failure;
use crate::remote::{Remote, body};
use crate::reshape::block;
use crate::schema::{API, Attribute, Role, Type};
use crate::session::{Session, invalid, name_at};
use crate::value::entries;

/// A type of data source.
#[derive(Debug, Clone, Copy)]
pub(crate) enum DataSource {
    /// The attributes of a resource, and the whole `status` of the API's schema with this name.
    Object(Kind, &'static str),
    Lookup,
}

impl DataSource {
    pub(crate) const ALL: [Self; 3] = [
        Self::Object(Kind::Pool, "Pool"),
        Self::Object(Kind::Claim, "Claim"),
        Self::Lookup,
    ];

    /// Its name in configurations.
    pub(crate) fn type_name(self) -> String {
        match self {
            Self::Object(kind, _) => kind.type_name(),
            Self::Lookup => "ipamd_lookup".to_owned(),
        }
    }

    pub(crate) fn attributes(self) -> Vec<Attribute> {
        let required = |name, description| Attribute {
            required: true,
            ..Attribute::new(name, Type::String, Role::Fixed, description)
        };
        let mut attributes = vec![tenant_name()];
        match self {
            Self::Object(kind, schema) => {
                attributes.extend([
                    required("name", "Its name."),
                    Attribute::of_field(schema, "status", Role::Output),
                ]);
                let shown = kind.attributes().iter();
                let shown = shown.filter(|one| {
                    one.role != Role::Local && !["name", "tenant"].contains(&one.name.as_str())
                });
                attributes.extend(shown.map(|one| Attribute {
                    role: Role::Output,
                    ..one.clone()
                }));
            }
            Self::Lookup => {
                attributes.extend([
                    required("cidr", "The address or block to look up."),
                    Attribute::new(
                        "space",
                        Type::String,
                        Role::Resolved,
                        "The address space. Defaults to `default`.",
                    ),
                    Attribute::new(
                        "at",
                        Type::String,
                        Role::Fixed,
                        "A past time (RFC 3339) or revision.",
                    ),
                ]);
                // `elsewhere` is recursive, and `revision` would differ in every plan.
                let fields = entries(&API["Lookup"]["properties"]).map(|(field, _)| field.as_str());
                let shown = fields
                    .filter(|field| !["cidr", "space", "elsewhere", "revision"].contains(field));
                attributes
                    .extend(shown.map(|field| Attribute::of_field("Lookup", field, Role::Output)));
            }
        }
        attributes
    }

    pub(crate) async fn read(self, session: &Session, config: &Value) -> Result<Value, Failure> {
        let mut state = config.clone();
        state["tenant"] = session.tenant_of(config)?;
        let (response, flat) = match self {
            Self::Object(kind, _) => {
                let remote = Remote::of(session, kind, &state)?;
                let object = remote.show().await?;
                let flat = remote.flatten(&object);
                (object, flat)
            }
            Self::Lookup => (lookup(session, &state).await?, Value::Null),
        };
        for Attribute {
            name, field, kind, ..
        } in self.attributes()
        {
            if state[&name].is_null() {
                state[&name] = flat
                    .get(&name)
                    .cloned()
                    .unwrap_or_else(|| from_api(&kind, &response[&field]));
            }
        }
        if matches!(self, Self::Lookup) {
            state["held_in_part"] = (response["heldInPart"] == true).into();
        }
        Ok(state)
    }
}

async fn lookup(session: &Session, config: &Value) -> Result<Value, Failure> {
    let tenant = name_at("tenant", &config["tenant"])?;
    let space = config["space"]
        .is_string()
        .then(|| name_at("space", &config["space"]))
        .transpose()?;
    let detail = format!(
        "cidr is {}; allowed: an address, or a CIDR without host bits.",
        config["cidr"]
    );
    let block = block(&config["cidr"]).ok_or_else(|| invalid("cidr", detail))?;
    let client = session.client()?;
    let found = match config["at"].as_str() {
        Some(at) => client.lookup_at(&tenant, block, space.as_ref(), at).await,
        None => client.lookup_show(&tenant, block, space.as_ref()).await,
    };
    session.observe(found.map(body))
}
