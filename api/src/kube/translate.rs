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
mod vlans;

use ipam_types::answer::FieldProblem;
use ipam_types::prefix::Prefix;
use serde_json::{Map, Value, json};

use super::metadata::{
    self, BLOCK_ANNOTATION, DEFAULT_NAMESPACE, NAMESPACE_ANNOTATION, RESERVED_ANNOTATIONS,
};
pub use super::paths::Paths;
use crate::fields::{LONG_ANNOTATION_BYTES_MAX, METADATA_ANNOTATION};
use crate::parse::quote_truncated;

/// An object as the fields of a `/v1` request. Their values are not validated yet.
#[derive(Debug, Default)]
pub struct Translation {
    /// The request fields that come from the Kubernetes object.
    pub fields: Map<String, Value>,
    /// Additional request fields that apply only when the object is created. An edit leaves them unchanged.
    pub defaults: Map<String, Value>,
    /// The path of each request field in the Kubernetes object, for error messages.
    pub paths: Paths,
    /// Warnings about interpretations that the user may not expect.
    pub remarks: Vec<String>,
}

/// Translates an `IPPool`.
///
/// # Errors
/// A problem for each field that has no counterpart in ipamd, or that has the wrong structure.
pub fn pool(object: &Value) -> Result<Translation, Vec<FieldProblem>> {
    KubeObjectTranslator::new(object).translate_pool()
}

/// Translates an `IPClaim`.
///
/// # Errors
/// As for [`pool`].
pub fn claim(object: &Value) -> Result<Translation, Vec<FieldProblem>> {
    KubeObjectTranslator::new(object).translate_claim()
}

/// Translates an `IPClass`.
///
/// # Errors
/// As for [`pool`].
pub fn class(object: &Value) -> Result<Translation, Vec<FieldProblem>> {
    KubeObjectTranslator::new(object).translate_class()
}

/// Returns the name of the space for a `spec.scope`: the names of the referenced objects, ordered by scope role and
/// joined by dots. Returns `None` if the scope names no object.
pub fn space_of(scope: &Value) -> Option<String> {
    let names = scope
        .as_object()?
        .values()
        .filter_map(|reference| reference["name"].as_str());
    let names: Vec<&str> = names.collect();
    (!names.is_empty()).then(|| names.join("."))
}

struct KubeObjectTranslator {
    metadata: Map<String, Value>,
    spec: Map<String, Value>,
    fields: Map<String, Value>,
    defaults: Map<String, Value>,
    /// The fields of `spec` to store as the client wrote them, because they could not be rendered again from ipamd's
    /// own fields.
    preserved_spec: Map<String, Value>,
    paths: Paths,
    problems: Vec<FieldProblem>,
    remarks: Vec<String>,
}

impl KubeObjectTranslator {
    fn new(object: &Value) -> Self {
        let part = |field: &str| object[field].as_object().cloned().unwrap_or_default();
        let mut conversion = Self {
            metadata: part("metadata"),
            spec: part("spec"),
            fields: Map::new(),
            defaults: Map::new(),
            preserved_spec: Map::new(),
            paths: Paths::default(),
            problems: Vec::new(),
            remarks: Vec::new(),
        };
        let labels = conversion.metadata.remove("labels");
        conversion.set_request_field("labels", "metadata.labels", labels);
        conversion
    }

    fn translate_pool(mut self) -> Result<Translation, Vec<FieldProblem>> {
        // Enable `allowRetain` on a new pool, because every pool in Milo allows the reclaim policy `Retain`.
        self.defaults.insert("allowRetain".to_owned(), true.into());
        let name = self.metadata.remove("name");
        self.set_request_field("name", "metadata.name", name);
        self.paths.add("cidrs[0]", "spec.cidr");
        self.translate_cidr();
        self.paths.add("cidrs", "spec.cidr");
        self.move_spec_field("ipFamily", "family");
        self.move_spec_field("prefixLength", "prefixLength");
        self.translate_pool_classes();
        self.translate_vlan_fields();
        let parent = self.take_pool_ref("parentPoolRef");
        self.set_request_field("parent", "spec.parentPoolRef.name", parent);
        let mut allocation = self.take_spec_object("allocation");
        for field in ["minPrefixLength", "maxPrefixLength", "strategy"] {
            let value = allocation
                .remove(field)
                .filter(|value| *value != json!(0) && value != "");
            self.set_request_field(field, &format!("spec.allocation.{field}"), value);
        }
        self.reject_unknown(
            "spec.allocation",
            &allocation,
            "minPrefixLength, maxPrefixLength, strategy",
        );
        if self
            .spec
            .get("visibility")
            .is_some_and(|word| word == "platform" || word == "consumer")
        {
            self.preserve_spec_field("visibility");
        }
        match self.spec.remove("visibility") {
            None | Some(Value::Null) => {}
            Some(Value::String(word)) if ["", "platform", "consumer"].contains(&word.as_str()) => {}
            Some(Value::String(word)) if word == "shared" => {
                self.remarks
                    .push("visibility shared became sharedWith *".to_owned());
                self.set_request_field("sharedWith", "spec.visibility", Some(json!(["*"])));
            }
            Some(other) => self.reject_field(
                "spec.visibility",
                &format!("is {other}"),
                "platform, consumer, shared",
            ),
        }
        self.finish(
            None,
            "cidr, ipFamily, parentPoolRef, prefixLength, allocation, visibility, classNames, classRef, scope, reservations, maxRetentionLease, vlan, vlanDomain, vlanRanges",
        )
    }

    fn translate_claim(mut self) -> Result<Translation, Vec<FieldProblem>> {
        let namespace = self.metadata.get("namespace").and_then(Value::as_str);
        let namespace = namespace.filter(|stated| !stated.is_empty());
        let namespace = namespace.unwrap_or(DEFAULT_NAMESPACE).to_owned();
        if !metadata::is_namespace(&namespace) {
            let problem = format!("is {}", quote_truncated(&namespace));
            self.reject_field(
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
            self.preserve_spec_field(field);
        }
        if self
            .spec
            .get("poolRef")
            .is_some_and(|pool| pool["projectRef"].is_object())
        {
            self.preserve_spec_field("poolRef");
        }
        self.set_request_field("name", "metadata.name", name);
        self.move_spec_field("ipFamily", "family");
        self.move_spec_field("prefixLength", "prefixLength");
        self.move_spec_field("reclaimPolicy", "reclaimPolicy");
        let pool = self.take_pool_ref("poolRef");
        self.set_request_field("pool", "spec.poolRef", pool);
        self.translate_selector();
        self.translate_owner();
        self.translate_address();
        self.translate_claim_class();
        self.paths.add("poolSelector", "spec.poolSelector");
        self.finish(
            Some(&namespace),
            "ipFamily, prefixLength, poolRef, poolSelector, className, scope, target, address, reclaimPolicy, ownerRef",
        )
    }

    /// Translates `spec.cidr` to `cidrs`. Host bits are cleared as in Milo, but with a remark instead of silently.
    fn translate_cidr(&mut self) {
        let cidr = match self.spec.remove("cidr") {
            None | Some(Value::Null) => return,
            Some(Value::String(text)) => text,
            Some(other) => return self.reject_field("spec.cidr", &format!("is {other}"), "a CIDR"),
        };
        let masked = cidr.split_once('/').and_then(|(address, length)| {
            Prefix::around(address.parse().ok()?, length.parse().ok()?)
        });
        // Pass on text that is not a CIDR unchanged, so that field validation reports it.
        let cidr = match masked.map(|prefix| prefix.to_string()) {
            Some(masked) if masked != cidr => {
                self.remarks.push(format!("cidr {cidr} became {masked}"));
                masked
            }
            _ => cidr,
        };
        self.set_request_field("cidrs", "spec.cidr", Some(json!([cidr])));
    }

    /// Removes the reference `{name, projectRef: {name}}` at `field` from `spec`, and returns it as a `/v1` pool
    /// reference, with the project as the tenant.
    fn take_pool_ref(&mut self, field: &str) -> Option<Value> {
        if !self.spec.contains_key(field) {
            return None;
        }
        let path = format!("spec.{field}");
        let mut reference = self.take_spec_object(field);
        let name = reference.remove("name").unwrap_or_default();
        let tenant = self.take_project_ref(&path, &mut reference);
        self.reject_unknown(&path, &reference, "name, projectRef");
        match tenant {
            None => Some(name),
            Some(tenant) => Some(json!({ "tenant": tenant, "name": name })),
        }
    }

    fn take_project_ref(
        &mut self,
        path: &str,
        reference: &mut Map<String, Value>,
    ) -> Option<Value> {
        match reference.remove("projectRef") {
            None | Some(Value::Null) => None,
            Some(Value::Object(mut project)) => {
                let path = format!("{path}.projectRef");
                let name = project.remove("name").filter(|name| !name.is_null());
                project.remove("apiGroup");
                self.reject_unknown(&path, &project, "name, apiGroup");
                if name.is_none() {
                    self.reject_field(&format!("{path}.name"), "is missing", "a project");
                }
                name
            }
            Some(other) => {
                self.reject_field(
                    &format!("{path}.projectRef"),
                    &format!("is {other}"),
                    "an object",
                );
                None
            }
        }
    }

    fn translate_selector(&mut self) {
        if !self.spec.contains_key("poolSelector") {
            return;
        }
        let mut selector = self.take_spec_object("poolSelector");
        if let Some(project) = self.take_project_ref("spec.poolSelector", &mut selector) {
            selector.insert("tenant".to_owned(), project);
        }
        self.set_request_field("poolSelector", "spec.poolSelector", Some(selector.into()));
    }

    /// Translates `spec.ownerRef` to the owner `namespace/kind/name`, which has the outermost part first.
    fn translate_owner(&mut self) {
        if !self.spec.contains_key("ownerRef") {
            return;
        }
        let mut owner = self.take_spec_object("ownerRef");
        let mut parts = Vec::new();
        for part in ["namespace", "kind", "name"] {
            match owner.remove(part) {
                None | Some(Value::Null) => {}
                Some(Value::String(text)) if text.is_empty() => {}
                Some(Value::String(text)) => parts.push(text),
                Some(other) => {
                    let field = format!("spec.ownerRef.{part}");
                    self.reject_field(&field, &format!("is {other}"), "a string");
                }
            }
        }
        owner.remove("apiGroup");
        let allowed = "apiGroup, kind, namespace, name";
        self.reject_unknown("spec.ownerRef", &owner, allowed);
        let key = parts.join("/");
        let key = (!key.is_empty()).then(|| Value::from(key));
        self.set_request_field("owner", "spec.ownerRef", key);
    }

    /// Translates `spec.address` and `spec.prefixLength` to the single field `cidr`.
    fn translate_address(&mut self) {
        let Some(address) = self.spec.remove("address").filter(|value| !value.is_null()) else {
            return;
        };
        let length = self.fields.get("prefixLength").and_then(Value::as_u64);
        // `cidr` makes `prefixLength` redundant. Keep it only if the address is a CIDR of another length, so that field
        // validation reports the contradiction.
        let in_address = address.as_str().and_then(|text| text.split_once('/'));
        if in_address.is_none_or(|(_, stated)| stated.parse::<u64>().ok() == length) {
            self.fields.remove("prefixLength");
        }
        let single = address.as_str().and_then(|text| text.parse().ok());
        let cidr = single.map(|single| {
            let single = Prefix::single(single);
            let length = length.and_then(|length| u8::try_from(length).ok());
            let around = length.and_then(|length| Prefix::around(single.first(), length));
            // If the address is not the start of its block, keep its host bits, so that field validation reports it.
            match (around, length) {
                (Some(around), _) if around.first() == single.first() => {
                    Value::from(around.to_string())
                }
                (_, Some(length)) => Value::from(format!("{}/{length}", single.first())),
                _ => Value::from(single.to_string()),
            }
        });
        // Pass on text that is not an address unchanged, so that field validation reports it.
        self.set_request_field("cidr", "spec.address", Some(cidr.unwrap_or(address)));
    }

    fn preserve_spec_field(&mut self, field: &str) {
        if let Some(value) = self.spec.get(field).filter(|value| !value.is_null()) {
            self.preserved_spec.insert(field.to_owned(), value.clone());
        }
    }

    /// Sets the request's `annotations` to the object's own annotations, plus the reserved annotations that store the
    /// data for which ipamd has no field.
    fn translate_annotations(&mut self, namespace: Option<&str>) {
        const ANNOTATIONS_PATH: &str = "metadata.annotations";
        let mut stated = match self.metadata.remove("annotations") {
            None | Some(Value::Null) => Map::new(),
            Some(Value::Object(stated)) => stated,
            // Pass on a value that is not an object, so that field validation reports its type.
            other => return self.set_request_field("annotations", ANNOTATIONS_PATH, other),
        };
        stated.remove(BLOCK_ANNOTATION);
        for key in RESERVED_ANNOTATIONS
            .into_iter()
            .filter(|key| stated.contains_key(*key))
        {
            self.reject_field(
                ANNOTATIONS_PATH,
                &format!("has the reserved key {key}"),
                "other keys",
            );
        }
        let mut all = metadata::annotations_to_store(
            &mut self.metadata,
            stated,
            std::mem::take(&mut self.preserved_spec),
        );
        let bytes = all
            .get(METADATA_ANNOTATION)
            .and_then(Value::as_str)
            .map_or(0, str::len);
        if bytes > LONG_ANNOTATION_BYTES_MAX {
            let problem =
                format!("has {bytes} bytes of long annotations, ownerReferences and managedFields");
            self.reject_field(
                "metadata",
                &problem,
                &format!("at most {LONG_ANNOTATION_BYTES_MAX}"),
            );
        }
        all.extend(namespace.map(|namespace| (NAMESPACE_ANNOTATION.to_owned(), namespace.into())));
        self.set_request_field(
            "annotations",
            ANNOTATIONS_PATH,
            (!all.is_empty()).then(|| all.into()),
        );
    }

    /// Rejects an owner reference without `apiVersion`, `kind`, `name` or `uid`. The garbage collector needs all four
    /// to find the owner.
    fn check_owner_references(&mut self) {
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
            self.reject_field(&field, "is missing", "the owner's");
        }
    }

    fn move_spec_field(&mut self, there: &str, here: &'static str) {
        // Treat an empty string as absent, because Go clients write an unset string that way.
        let value = self.spec.remove(there).filter(|value| value != "");
        self.set_request_field(here, &format!("spec.{there}"), value);
    }

    fn set_request_field(&mut self, field: &'static str, path: &str, value: Option<Value>) {
        self.paths.add(field, path);
        if let Some(value) = value.filter(|value| !value.is_null()) {
            self.fields.insert(field.to_owned(), value);
        }
    }

    fn take_spec_object(&mut self, field: &str) -> Map<String, Value> {
        match self.spec.remove(field) {
            None | Some(Value::Null) => Map::new(),
            Some(Value::Object(object)) => object,
            Some(other) => {
                self.reject_field(
                    &format!("spec.{field}"),
                    &format!("is {other}"),
                    "an object",
                );
                Map::new()
            }
        }
    }

    fn reject_unknown(&mut self, path: &str, rest: &Map<String, Value>, allowed: &str) {
        for field in rest.keys() {
            self.reject_field(&format!("{path}.{field}"), "has no counterpart", allowed);
        }
    }

    fn reject_field(&mut self, field: &str, problem: &str, allowed: &str) {
        self.problems.push(FieldProblem {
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
        self.reject_unknown("spec", &rest, allowed);
        self.check_owner_references();
        self.translate_annotations(namespace);
        if !self.problems.is_empty() {
            return Err(self.problems);
        }
        Ok(Translation {
            fields: self.fields,
            defaults: self.defaults,
            paths: self.paths,
            remarks: self.remarks,
        })
    }
}
