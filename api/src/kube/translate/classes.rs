//! Translates an `IPClass`, and the fields with which pools and claims use classes.

use ipam_types::answer::FieldProblem;
use serde_json::{Map, Value, json};

use super::{KubeObjectTranslator, Translation};
use crate::kube::class_fields::{
    DEFAULT_CLASS_ANNOTATION, format_scope_reference, parse_go_duration,
};

/// The fields of an `IPClass` that are refused, and what to do instead.
const UNSUPPORTED_CLASS_FIELDS: [(&str, &str); 3] = [
    (
        "source",
        "a class of this project, offered by a child pool of the other project's shared pool",
    ),
    ("provisioner", "absent: ipamd allocates every block itself"),
    ("parameters", "absent: ipamd has no provisioners"),
];

impl KubeObjectTranslator {
    pub(super) fn translate_class(mut self) -> Result<Translation, Vec<FieldProblem>> {
        let name = self.metadata.remove("name");
        self.set_request_field("name", "metadata.name", name);
        // Drop empty and zero values, because Go clients write unset fields that way.
        let unset = [Value::Null, json!(""), json!(0), json!({})];
        self.spec.retain(|_, value| !unset.contains(value));
        for (field, allowed) in UNSUPPORTED_CLASS_FIELDS {
            if self.spec.remove(field).is_some() {
                self.reject_field(&format!("spec.{field}"), "is not supported", allowed);
            }
        }
        if let Some(other) = self
            .spec
            .get("strategy")
            .filter(|it| *it != "FirstFit")
            .cloned()
        {
            self.reject_field(
                "spec.strategy",
                &format!("is {other}, which is not supported"),
                "FirstFit",
            );
        }
        for field in ["strategy", "routing", "addressScope"] {
            self.preserve_spec_field(field);
            self.spec.remove(field);
        }
        self.move_spec_field("ipFamily", "family");
        self.move_spec_field("parentClassName", "parent");
        for field in [
            "poolPer",
            "uniqueWithin",
            "defaultPrefixLength",
            "reclaimPolicy",
        ] {
            self.move_spec_field(field, field);
        }
        let mut lengths = self.take_spec_object("allowedPrefixLengths");
        for (there, here) in [("min", "minPrefixLength"), ("max", "maxPrefixLength")] {
            let length = lengths.remove(there).filter(|length| *length != 0);
            self.set_request_field(here, &format!("spec.allowedPrefixLengths.{there}"), length);
        }
        self.reject_unknown("spec.allowedPrefixLengths", &lengths, "min, max");
        self.translate_reservations();
        self.translate_duration("retentionLease", "retentionSeconds");
        let annotations = self
            .metadata
            .get_mut("annotations")
            .and_then(Value::as_object_mut);
        let marked = annotations.filter(|all| {
            all.get(DEFAULT_CLASS_ANNOTATION)
                .is_some_and(|it| it == "true")
        });
        let is_default = marked
            .and_then(|all| all.remove(DEFAULT_CLASS_ANNOTATION))
            .is_some();
        self.set_request_field("default", "metadata.annotations", Some(is_default.into()));
        self.finish(
            None,
            "ipFamily, parentClassName, poolPer, uniqueWithin, allowedPrefixLengths, defaultPrefixLength, reservations, strategy, reclaimPolicy, retentionLease, routing, addressScope",
        )
    }

    pub(super) fn translate_pool_classes(&mut self) {
        self.move_spec_field("classNames", "classes");
        let mut class = self.take_spec_object("classRef");
        self.set_request_field("carvedFor", "spec.classRef.name", class.remove("name"));
        self.reject_unknown("spec.classRef", &class, "name");
        self.translate_scope_references();
        self.translate_reservations();
        self.translate_duration("maxRetentionLease", "maxRetentionSeconds");
    }

    pub(super) fn translate_claim_class(&mut self) {
        self.move_spec_field("className", "class");
        self.translate_scope_references();
        let target = self
            .spec
            .remove("target")
            .filter(|it| it != "" && it != "Block");
        self.set_request_field("target", "spec.target", target);
    }

    fn translate_scope_references(&mut self) {
        let mut scope = Map::new();
        for (role, reference) in self.take_spec_object("scope") {
            let is_known = |(key, value): (&String, &Value)| {
                ["apiGroup", "kind", "name"].contains(&key.as_str())
                    && (value.is_string() || value.is_null())
            };
            let part = |field: &str| reference[field].as_str().unwrap_or_default();
            let is_reference = reference
                .as_object()
                .is_some_and(|parts| parts.iter().all(is_known));
            match format_scope_reference(part("apiGroup"), part("kind"), part("name"))
                .filter(|_| is_reference)
            {
                Some(value) => {
                    scope.insert(role, value.into());
                }
                None => self.reject_field(
                    &format!("spec.scope.{role}"),
                    "is not a reference to an object",
                    "name, optionally with kind and apiGroup",
                ),
            }
        }
        self.set_request_field(
            "scope",
            "spec.scope",
            (!scope.is_empty()).then(|| scope.into()),
        );
    }

    /// Translates `spec.reservations`. Missing parts are sent as `null`, so that an edit replaces all three parts
    /// instead of merging them.
    fn translate_reservations(&mut self) {
        let mut parts = self.take_spec_object("reservations");
        parts.retain(|_, value| !value.is_null() && *value != 0);
        let is_stated = !parts.is_empty();
        for part in ["leading", "trailing", "unitPrefixLength"] {
            parts.entry(part).or_insert(Value::Null);
        }
        self.set_request_field(
            "reservations",
            "spec.reservations",
            is_stated.then(|| parts.into()),
        );
    }

    fn translate_duration(&mut self, there: &str, here: &'static str) {
        let path = format!("spec.{there}");
        let stated = self.spec.remove(there).filter(|value| !value.is_null());
        let length = stated
            .as_ref()
            .and_then(Value::as_str)
            .and_then(parse_go_duration);
        if let (Some(stated), None) = (stated, length) {
            let allowed = "a positive number of whole seconds, written like 30s, 90m or 24h";
            self.reject_field(&path, &format!("is {stated}"), allowed);
        }
        self.set_request_field(here, &path, length.map(Value::from));
    }
}
