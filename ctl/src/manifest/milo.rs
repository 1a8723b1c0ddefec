//! Converts Milo's manifests (`ipam.miloapis.com/v1alpha1`): an `IPPool` becomes a pool, an `IPClaim` a claim.
//!
//! | Milo | ipamd |
//! |---|---|
//! | project | tenant: the one of `--tenant`, or the one that `projectRef` names |
//! | `metadata.namespace` of an `IPClaim` | a prefix of its name, `frontend.web`; none for `default` |
//! | `spec.cidr`, whose host bits Milo clears silently | `cidrs`, cleared with a note |
//! | `spec.parentPoolRef`, `spec.poolRef` | `parent`, `pool` |
//! | `spec.allocation.strategy` and the prefix length limits | `strategy`, `minPrefixLength`, `maxPrefixLength` |
//! | `spec.visibility: shared` | `sharedWith: ["*"]`; any other is private |
//! | `spec.ownerRef` | `owner`, as `namespace/kind/name` |
//! | `spec.address` | `cidr`, a single address, or the block of `prefixLength` at it |
//! | `spec.scope`, within which an address is unique | `space` of a pool, named after what the scope refers to |
//! | `spec.className` | nothing: the pool and the block come from `status` |

use allocator::prefix::Prefix;
use serde_json::{Map, Value, json};

use super::unwrapped::{Envelope, Opened};
use super::{DocumentLocation, Kind, Paths, ValidationError};

/// Milo's API group.
pub(crate) const GROUP: &str = "ipam.miloapis.com/";

/// Whether the document is one of Milo's.
pub(super) fn is_its(api_version: Option<&str>, kind: &str) -> bool {
    match api_version {
        Some(version) => version.starts_with(GROUP),
        None => matches!(kind, "IPPool" | "IPClaim"),
    }
}

/// The claim's name in ipamd. It includes the namespace, so that it is unique in the tenant.
pub(crate) fn claim_name(namespace: Option<&str>, name: &str) -> String {
    match namespace {
        None | Some("" | "default") => name.to_owned(),
        Some(namespace) => format!("{namespace}.{name}"),
    }
}

/// The space for a scope: the names that the scope refers to, ordered by role.
pub(crate) fn space_of(scope: &Value) -> Option<String> {
    let names = scope
        .as_object()?
        .values()
        .filter_map(|reference| reference["name"].as_str());
    let names: Vec<&str> = names.collect();
    (!names.is_empty()).then(|| names.join("."))
}

/// Unwraps and converts a Milo document.
pub(super) fn open(
    place: DocumentLocation,
    kind: &str,
    envelope: Envelope,
) -> Result<Opened, Vec<ValidationError>> {
    match kind {
        "IPPool" => Conversion::new(place, envelope).pool(),
        "IPClaim" => Conversion::new(place, envelope).claim(),
        other => {
            let problem = format!("is {other:?}");
            let allowed = "IPPool, IPClaim: Milo's other kinds have no counterpart";
            Err(vec![ValidationError::field(
                &place, "kind", &problem, allowed,
            )])
        }
    }
}

struct Conversion {
    place: DocumentLocation,
    namespace: Option<String>,
    name: Option<Value>,
    spec: Map<String, Value>,
    fields: Map<String, Value>,
    paths: Paths,
    faults: Vec<ValidationError>,
    remarks: Vec<String>,
    status: Value,
}

impl Conversion {
    fn new(place: DocumentLocation, envelope: Envelope) -> Self {
        let Envelope {
            metadata,
            spec,
            status,
        } = envelope;
        let mut conversion = Self {
            place,
            namespace: metadata.namespace,
            name: metadata.name,
            spec,
            fields: Map::new(),
            paths: Paths::default(),
            faults: Vec::new(),
            remarks: Vec::new(),
            status,
        };
        conversion.paths.add("name", "metadata.name");
        conversion.set("labels", "metadata.labels", metadata.labels);
        conversion.set("annotations", "metadata.annotations", metadata.annotations);
        conversion
    }

    fn pool(mut self) -> Result<Opened, Vec<ValidationError>> {
        let name = self.name.clone();
        self.set("name", "metadata.name", name);
        self.cidr();
        self.moved("ipFamily", "family");
        self.moved("prefixLength", "prefixLength");
        let space = self.spec.remove("scope").and_then(|scope| space_of(&scope));
        self.set("space", "spec.scope", space.map(Value::from));
        let parent = self.reference("parentPoolRef");
        self.set("parent", "spec.parentPoolRef.name", parent);
        let mut allocation = self.object("allocation");
        for field in ["minPrefixLength", "maxPrefixLength", "strategy"] {
            let value = allocation.remove(field).filter(|value| *value != json!(0));
            self.set(field, &format!("spec.allocation.{field}"), value);
        }
        self.nothing_left(
            "spec.allocation",
            &allocation,
            "minPrefixLength, maxPrefixLength, strategy",
        );
        match self.spec.remove("visibility") {
            None | Some(Value::Null) => {}
            Some(Value::String(word)) if ["", "platform", "consumer"].contains(&word.as_str()) => {}
            Some(Value::String(word)) if word == "shared" => {
                self.remarks
                    .push("visibility shared became sharedWith *".to_owned());
                self.set("sharedWith", "spec.visibility", Some(json!(["*"])));
            }
            Some(other) => self.refuse(
                "spec.visibility",
                &format!("is {other}"),
                "platform, consumer, shared",
            ),
        }
        self.finish(
            Kind::Pool,
            "IPPool",
            "cidr, ipFamily, parentPoolRef, prefixLength, allocation, visibility, scope",
        )
    }

    fn claim(mut self) -> Result<Opened, Vec<ValidationError>> {
        let name = match &self.name {
            Some(Value::String(name)) => Some(claim_name(self.namespace.as_deref(), name).into()),
            other => other.clone(),
        };
        self.set("name", "metadata.name", name);
        self.moved("ipFamily", "family");
        self.moved("prefixLength", "prefixLength");
        self.moved("reclaimPolicy", "reclaimPolicy");
        let pool = self.reference("poolRef");
        self.set("pool", "spec.poolRef", pool);
        self.selector();
        self.owner();
        self.address();
        self.class();
        self.finish(
            Kind::Claim,
            "IPClaim",
            "ipFamily, prefixLength, poolRef, poolSelector, className, scope, address, reclaimPolicy, ownerRef",
        )
    }

    /// Milo clears host bits silently; this reports it.
    fn cidr(&mut self) {
        let cidr = match self.spec.remove("cidr") {
            None | Some(Value::Null) => return,
            Some(Value::String(text)) => text,
            Some(other) => return self.refuse("spec.cidr", &format!("is {other}"), "a CIDR"),
        };
        let masked = cidr.split_once('/').and_then(|(address, length)| {
            Prefix::around(address.parse().ok()?, length.parse().ok()?)
        });
        // Field validation reports text that is not a CIDR.
        let cidr = match masked.map(|prefix| prefix.to_string()) {
            Some(masked) if masked != cidr => {
                self.remarks.push(format!("cidr {cidr} became {masked}"));
                masked
            }
            _ => cidr,
        };
        self.set("cidrs", "spec.cidr", Some(json!([cidr])));
    }

    /// `{name, projectRef: {name}}` as a pool of that tenant.
    fn reference(&mut self, field: &str) -> Option<Value> {
        if !self.spec.contains_key(field) {
            return None;
        }
        let path = format!("spec.{field}");
        let mut reference = self.object(field);
        let name = reference.remove("name").unwrap_or_default();
        let tenant = self.project(&path, &mut reference);
        self.nothing_left(&path, &reference, "name, projectRef");
        match tenant {
            None => Some(name),
            Some(tenant) => Some(json!({ "tenant": tenant, "name": name })),
        }
    }

    fn project(&mut self, path: &str, reference: &mut Map<String, Value>) -> Option<Value> {
        match reference.remove("projectRef") {
            None | Some(Value::Null) => None,
            Some(Value::Object(mut project)) => {
                let path = format!("{path}.projectRef");
                let name = project.remove("name").filter(|name| !name.is_null());
                project.remove("apiGroup");
                self.nothing_left(&path, &project, "name, apiGroup");
                if name.is_none() {
                    self.refuse(&format!("{path}.name"), "is missing", "a project");
                }
                name
            }
            Some(other) => {
                self.refuse(
                    &format!("{path}.projectRef"),
                    &format!("is {other}"),
                    "an object",
                );
                None
            }
        }
    }

    fn selector(&mut self) {
        if !self.spec.contains_key("poolSelector") {
            return;
        }
        let mut selector = self.object("poolSelector");
        if let Some(project) = self.project("spec.poolSelector", &mut selector) {
            selector.insert("tenant".to_owned(), project);
        }
        self.set("poolSelector", "spec.poolSelector", Some(selector.into()));
    }

    /// The outermost part comes first.
    fn owner(&mut self) {
        if !self.spec.contains_key("ownerRef") {
            return;
        }
        let mut owner = self.object("ownerRef");
        let mut parts = Vec::new();
        for part in ["namespace", "kind", "name"] {
            match owner.remove(part) {
                None | Some(Value::Null) => {}
                Some(Value::String(text)) if text.is_empty() => {}
                Some(Value::String(text)) => parts.push(text),
                Some(other) => {
                    let field = format!("spec.ownerRef.{part}");
                    self.refuse(&field, &format!("is {other}"), "a string");
                }
            }
        }
        owner.remove("apiGroup");
        let allowed = "apiGroup, kind, namespace, name";
        self.nothing_left("spec.ownerRef", &owner, allowed);
        let key = parts.join("/");
        let key = (!key.is_empty()).then(|| Value::from(key));
        self.set("owner", "spec.ownerRef", key);
    }

    /// A single address. Milo has its prefix length in a separate field, which is redundant in ipamd.
    fn address(&mut self) {
        let Some(address) = self.spec.remove("address").filter(|value| !value.is_null()) else {
            return;
        };
        let length = self
            .fields
            .remove("prefixLength")
            .and_then(|length| length.as_u64());
        let single = address.as_str().and_then(|text| text.parse().ok());
        let cidr = single.map(|single| {
            let single = Prefix::single(single);
            let length = length.and_then(|length| u8::try_from(length).ok());
            let around = length.and_then(|length| Prefix::around(single.first(), length));
            // Field validation reports an address that is not the start of its block.
            match (around, length) {
                (Some(around), _) if around.first() == single.first() => {
                    Value::from(around.to_string())
                }
                (_, Some(length)) => Value::from(format!("{}/{length}", single.first())),
                _ => Value::from(single.to_string()),
            }
        });
        // Field validation reports text that is not an address.
        self.set("cidr", "spec.address", Some(cidr.unwrap_or(address)));
    }

    /// Milo finds the pool by class. ipamd uses the pool in which the claim has its block.
    fn class(&mut self) {
        if let Some(space) = self.spec.remove("scope").and_then(|scope| space_of(&scope)) {
            self.remarks
                .push(format!(
                "scope {space} is ignored, because a claim is in the space of its pool: 'ipamctl import --from milo' finds the pool by its scope"
            ));
        }
        let Some(class) = self
            .spec
            .remove("className")
            .filter(|class| !class.is_null())
        else {
            return;
        };
        if self.fields.contains_key("pool") || self.fields.contains_key("poolSelector") {
            return;
        }
        let (pool, cidr) = (
            self.status["poolRef"]["name"].clone(),
            self.status["allocatedCIDR"].clone(),
        );
        if pool.is_null() {
            let allowed = "a poolRef or poolSelector, or a status that names the pool";
            return self.refuse("spec.className", &format!("is {class}"), allowed);
        }
        self.remarks
            .push(format!("class {class} became the pool {pool}"));
        self.set("pool", "status.poolRef.name", Some(pool));
        if !cidr.is_null() {
            self.fields.remove("prefixLength");
            self.set("cidr", "status.allocatedCIDR", Some(cidr));
        }
    }

    fn moved(&mut self, there: &str, here: &'static str) {
        let value = self.spec.remove(there);
        self.set(here, &format!("spec.{there}"), value);
    }

    fn set(&mut self, field: &'static str, path: &str, value: Option<Value>) {
        if let Some(value) = value.filter(|value| !value.is_null()) {
            self.paths.add(field, path);
            self.fields.insert(field.to_owned(), value);
        }
    }

    fn object(&mut self, field: &str) -> Map<String, Value> {
        match self.spec.remove(field) {
            None | Some(Value::Null) => Map::new(),
            Some(Value::Object(object)) => object,
            Some(other) => {
                self.refuse(
                    &format!("spec.{field}"),
                    &format!("is {other}"),
                    "an object",
                );
                Map::new()
            }
        }
    }

    fn nothing_left(&mut self, path: &str, rest: &Map<String, Value>, allowed: &str) {
        for field in rest.keys() {
            self.refuse(&format!("{path}.{field}"), "has no counterpart", allowed);
        }
    }

    fn refuse(&mut self, field: &str, problem: &str, allowed: &str) {
        self.faults
            .push(ValidationError::field(&self.place, field, problem, allowed));
    }

    fn finish(
        mut self,
        kind: Kind,
        from: &str,
        allowed: &str,
    ) -> Result<Opened, Vec<ValidationError>> {
        let rest = std::mem::take(&mut self.spec);
        self.nothing_left("spec", &rest, allowed);
        if !self.faults.is_empty() {
            return Err(self.faults);
        }
        let name = match &self.name {
            Some(Value::String(name)) => name.as_str(),
            _ => "",
        };
        let of = match (kind, &self.namespace) {
            (Kind::Claim, Some(namespace)) => format!("{from} {namespace}/{name}"),
            _ => format!("{from} {name}"),
        };
        let became = if self.remarks.is_empty() {
            of
        } else {
            format!("{of} ({})", self.remarks.join("; "))
        };
        Ok(Opened {
            place: self.place,
            kind,
            tenant: None,
            fields: self.fields,
            paths: self.paths,
            became: Some(became),
        })
    }
}
