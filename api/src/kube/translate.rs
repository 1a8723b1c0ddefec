//! Translates Milo's objects into the fields of `/v1` requests, for the Kubernetes API and for `ipamctl`: an `IPPool` becomes a
//! pool, an `IPClaim` a claim, an `IPClass` a class.
//!
//! | Milo | ipamd |
//! |---|---|
//! | project | tenant: the caller's, or the one that `projectRef` names |
//! | `metadata.namespace` of an `IPClaim` | an annotation, and a prefix of its name: `frontend.web`; none for `default` |
//! | `spec.cidr`, whose host bits Milo clears silently | `cidrs`, cleared with a note |
//! | `spec.parentPoolRef`, `spec.poolRef` | `parent`, `pool` |
//! | `spec.allocation.strategy` and the prefix length limits | `strategy`, `minPrefixLength`, `maxPrefixLength` |
//! | `spec.visibility: shared` | `sharedWith: ["*"]`; any other is private |
//! | `spec.ownerRef` | `owner`, as `namespace/kind/name` |
//! | `spec.address` | `cidr`, a single address, or the block of `prefixLength` at it |
//! | `spec.className`, `spec.classNames`, `spec.classRef` | `class`, `classes`, `carvedFor` |
//! | `spec.scope` | `scope`, with each reference as `Kind.group/name` |

mod classes;

use allocator::answer::FieldProblem;
use allocator::prefix::Prefix;
use serde_json::{Map, Value, json};

use super::metadata::{self, DEFAULT_NAMESPACE, NAMESPACE_ANNOTATION, RESERVED};
use crate::fields::{LONG_ANNOTATION_BYTES_MAX, METADATA_ANNOTATION};
use crate::parse::shown;

/// An object as the fields of a `/v1` request. Their values are not validated yet.
#[derive(Debug, Default)]
pub struct Translation {
    /// The fields that the object states.
    pub fields: Map<String, Value>,
    /// Further fields for its creation, which an edit leaves alone.
    pub defaults: Map<String, Value>,
    /// Where the fields are in the object.
    pub paths: Paths,
    /// What was interpreted in a way that the user may not expect.
    pub remarks: Vec<String>,
}

/// Maps API fields to their paths in a document: `prefixLength` may be `spec.prefixLength`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Paths(Vec<(&'static str, String)>);

impl Paths {
    /// Records the path of a field. The empty field sets the prefix for all fields that were not added before.
    pub fn add(&mut self, field: &'static str, path: impl Into<String>) {
        self.0.push((field, path.into()));
    }

    /// The path of a field, or of something in it: `cidrs[0].gateway`.
    pub fn of(&self, field: &str) -> String {
        let inside = |part: &str| {
            let whole =
                |rest: &&str| part.is_empty() || rest.is_empty() || rest.starts_with(['.', '[']);
            field.strip_prefix(part).filter(whole)
        };
        self.0
            .iter()
            .find_map(|(part, path)| inside(part).map(|rest| format!("{path}{rest}")))
            .unwrap_or_else(|| field.to_owned())
    }
}

/// Translates an `IPPool`.
///
/// # Errors
/// Every field that has no counterpart, or the wrong structure.
pub fn pool(object: &Value) -> Result<Translation, Vec<FieldProblem>> {
    Conversion::new(object).pool()
}

/// Translates an `IPClaim`.
///
/// # Errors
/// As for [`pool`].
pub fn claim(object: &Value) -> Result<Translation, Vec<FieldProblem>> {
    Conversion::new(object).claim()
}

/// Translates an `IPClass`.
///
/// # Errors
/// As for [`pool`].
pub fn class(object: &Value) -> Result<Translation, Vec<FieldProblem>> {
    Conversion::new(object).class()
}

/// The space for a scope: the names that the scope refers to, ordered by role.
pub fn space_of(scope: &Value) -> Option<String> {
    let names = scope
        .as_object()?
        .values()
        .filter_map(|reference| reference["name"].as_str());
    let names: Vec<&str> = names.collect();
    (!names.is_empty()).then(|| names.join("."))
}

struct Conversion {
    metadata: Map<String, Value>,
    spec: Map<String, Value>,
    fields: Map<String, Value>,
    defaults: Map<String, Value>,
    /// The fields of `spec` that cannot be rendered from the record as they were written.
    echoed: Map<String, Value>,
    paths: Paths,
    faults: Vec<FieldProblem>,
    remarks: Vec<String>,
}

impl Conversion {
    fn new(object: &Value) -> Self {
        let part = |field: &str| object[field].as_object().cloned().unwrap_or_default();
        let mut conversion = Self {
            metadata: part("metadata"),
            spec: part("spec"),
            fields: Map::new(),
            defaults: Map::new(),
            echoed: Map::new(),
            paths: Paths::default(),
            faults: Vec::new(),
            remarks: Vec::new(),
        };
        let labels = conversion.metadata.remove("labels");
        conversion.set("labels", "metadata.labels", labels);
        conversion
    }

    fn pool(mut self) -> Result<Translation, Vec<FieldProblem>> {
        // Every pool of Milo's allows that.
        self.defaults.insert("allowRetain".to_owned(), true.into());
        let name = self.metadata.remove("name");
        self.set("name", "metadata.name", name);
        self.paths.add("cidrs[0]", "spec.cidr");
        self.cidr();
        self.paths.add("cidrs", "spec.cidr");
        self.moved("ipFamily", "family");
        self.moved("prefixLength", "prefixLength");
        self.pool_classes();
        let parent = self.reference("parentPoolRef");
        self.set("parent", "spec.parentPoolRef.name", parent);
        let mut allocation = self.object("allocation");
        for field in ["minPrefixLength", "maxPrefixLength", "strategy"] {
            let value = allocation
                .remove(field)
                .filter(|value| *value != json!(0) && value != "");
            self.set(field, &format!("spec.allocation.{field}"), value);
        }
        self.nothing_left(
            "spec.allocation",
            &allocation,
            "minPrefixLength, maxPrefixLength, strategy",
        );
        if self
            .spec
            .get("visibility")
            .is_some_and(|word| word == "platform" || word == "consumer")
        {
            self.echo("visibility");
        }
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
            None,
            "cidr, ipFamily, parentPoolRef, prefixLength, allocation, visibility, classNames, classRef, scope, reservations, maxRetentionLease",
        )
    }

    fn claim(mut self) -> Result<Translation, Vec<FieldProblem>> {
        let namespace = self.metadata.get("namespace").and_then(Value::as_str);
        let namespace = namespace.filter(|stated| !stated.is_empty());
        let namespace = namespace.unwrap_or(DEFAULT_NAMESPACE).to_owned();
        if !metadata::is_namespace(&namespace) {
            let problem = format!("is {}", shown(&namespace));
            self.refuse(
                "metadata.namespace",
                &problem,
                "at most 63 characters of a-z 0-9 -",
            );
        }
        let name = match self.metadata.remove("name") {
            Some(Value::String(name)) => Some(metadata::claim_name(&namespace, &name).into()),
            other => other,
        };
        for field in ["poolSelector", "address", "ownerRef"] {
            self.echo(field);
        }
        if self
            .spec
            .get("poolRef")
            .is_some_and(|pool| pool["projectRef"].is_object())
        {
            self.echo("poolRef");
        }
        self.set("name", "metadata.name", name);
        self.moved("ipFamily", "family");
        self.moved("prefixLength", "prefixLength");
        self.moved("reclaimPolicy", "reclaimPolicy");
        let pool = self.reference("poolRef");
        self.set("pool", "spec.poolRef", pool);
        self.selector();
        self.owner();
        self.address();
        self.claim_class();
        self.paths.add("poolSelector", "spec.poolSelector");
        self.finish(
            Some(&namespace),
            "ipFamily, prefixLength, poolRef, poolSelector, className, scope, target, address, reclaimPolicy, ownerRef",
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
        let length = self.fields.get("prefixLength").and_then(Value::as_u64);
        // Field validation reports a length that contradicts a CIDR.
        let in_address = address.as_str().and_then(|text| text.split_once('/'));
        if in_address.is_none_or(|(_, stated)| stated.parse::<u64>().ok() == length) {
            self.fields.remove("prefixLength");
        }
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

    fn echo(&mut self, field: &str) {
        if let Some(value) = self.spec.get(field).filter(|value| !value.is_null()) {
            self.echoed.insert(field.to_owned(), value.clone());
        }
    }

    /// The object's annotations, and the reserved ones with what ipamd has no field for.
    fn annotations(&mut self, namespace: Option<&str>) {
        const PATH: &str = "metadata.annotations";
        let stated = match self.metadata.remove("annotations") {
            None | Some(Value::Null) => Map::new(),
            Some(Value::Object(stated)) => stated,
            // Field validation reports the type.
            other => return self.set("annotations", PATH, other),
        };
        for key in RESERVED.into_iter().filter(|key| stated.contains_key(*key)) {
            self.refuse(PATH, &format!("has the reserved key {key}"), "other keys");
        }
        let mut all =
            metadata::stored(&mut self.metadata, stated, std::mem::take(&mut self.echoed));
        let bytes = all
            .get(METADATA_ANNOTATION)
            .and_then(Value::as_str)
            .map_or(0, str::len);
        if bytes > LONG_ANNOTATION_BYTES_MAX {
            let problem =
                format!("has {bytes} bytes of long annotations, ownerReferences and managedFields");
            self.refuse(
                "metadata",
                &problem,
                &format!("at most {LONG_ANNOTATION_BYTES_MAX}"),
            );
        }
        all.extend(namespace.map(|namespace| (NAMESPACE_ANNOTATION.to_owned(), namespace.into())));
        self.set("annotations", PATH, (!all.is_empty()).then(|| all.into()));
    }

    /// The garbage collector needs all four fields to find an owner.
    fn owner_references(&mut self) {
        let owners = self
            .metadata
            .get("ownerReferences")
            .and_then(Value::as_array);
        let missing = owners
            .into_iter()
            .flatten()
            .enumerate()
            .find_map(|(index, owner)| {
                let mut fields = ["apiVersion", "kind", "name", "uid"].into_iter();
                let field =
                    fields.find(|field| owner[*field].as_str().is_none_or(str::is_empty))?;
                Some(format!("metadata.ownerReferences[{index}].{field}"))
            });
        if let Some(field) = missing {
            self.refuse(&field, "is missing", "the owner's");
        }
    }

    fn moved(&mut self, there: &str, here: &'static str) {
        // Go clients write an unset string as an empty one.
        let value = self.spec.remove(there).filter(|value| value != "");
        self.set(here, &format!("spec.{there}"), value);
    }

    fn set(&mut self, field: &'static str, path: &str, value: Option<Value>) {
        self.paths.add(field, path);
        if let Some(value) = value.filter(|value| !value.is_null()) {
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
        self.faults.push(FieldProblem {
            field: field.to_owned(),
            problem: problem.to_owned(),
            allowed: allowed.to_owned(),
        });
    }

    fn finish(
        mut self,
        namespace: Option<&str>,
        allowed: &str,
    ) -> Result<Translation, Vec<FieldProblem>> {
        let rest = std::mem::take(&mut self.spec);
        self.nothing_left("spec", &rest, allowed);
        self.owner_references();
        self.annotations(namespace);
        if !self.faults.is_empty() {
            return Err(self.faults);
        }
        Ok(Translation {
            fields: self.fields,
            defaults: self.defaults,
            paths: self.paths,
            remarks: self.remarks,
        })
    }
}
