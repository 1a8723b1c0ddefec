//! Translates an `IPClass`, and the fields with which pools and claims use classes.

use allocator::answer::FieldProblem;
use serde_json::{Map, Value, json};

use super::{Conversion, Translation};
use crate::kube::class_fields::{scope_value, seconds};
use crate::kube::ip_class::DEFAULT_ANNOTATION;

/// The fields of an `IPClass` that are refused, and what to do instead.
const UNSUPPORTED: [(&str, &str); 3] = [
    (
        "source",
        "a class of this project, offered by a child pool of the other project's shared pool",
    ),
    ("provisioner", "absent: ipamd allocates every block itself"),
    ("parameters", "absent: ipamd has no provisioners"),
];

impl Conversion {
    pub(super) fn class(mut self) -> Result<Translation, Vec<FieldProblem>> {
        let name = self.metadata.remove("name");
        self.set("name", "metadata.name", name);
        // Go clients write an unset field as an empty or zero value.
        let unset = [Value::Null, json!(""), json!(0), json!({})];
        self.spec.retain(|_, value| !unset.contains(value));
        for (field, allowed) in UNSUPPORTED {
            if self.spec.remove(field).is_some() {
                self.refuse(&format!("spec.{field}"), "is not supported", allowed);
            }
        }
        if let Some(other) = self
            .spec
            .get("strategy")
            .filter(|it| *it != "FirstFit")
            .cloned()
        {
            self.refuse(
                "spec.strategy",
                &format!("is {other}, which is not supported"),
                "FirstFit",
            );
        }
        for field in ["strategy", "routing", "addressScope"] {
            self.echo(field);
            self.spec.remove(field);
        }
        self.moved("ipFamily", "family");
        self.moved("parentClassName", "parent");
        for field in [
            "poolPer",
            "uniqueWithin",
            "defaultPrefixLength",
            "reclaimPolicy",
        ] {
            self.moved(field, field);
        }
        let mut lengths = self.object("allowedPrefixLengths");
        for (there, here) in [("min", "minPrefixLength"), ("max", "maxPrefixLength")] {
            let length = lengths.remove(there).filter(|length| *length != 0);
            self.set(here, &format!("spec.allowedPrefixLengths.{there}"), length);
        }
        self.nothing_left("spec.allowedPrefixLengths", &lengths, "min, max");
        self.reservations();
        self.duration("retentionLease", "retentionSeconds");
        let annotations = self
            .metadata
            .get_mut("annotations")
            .and_then(Value::as_object_mut);
        let marked =
            annotations.filter(|all| all.get(DEFAULT_ANNOTATION).is_some_and(|it| it == "true"));
        let is_default = marked
            .and_then(|all| all.remove(DEFAULT_ANNOTATION))
            .is_some();
        self.set("default", "metadata.annotations", Some(is_default.into()));
        self.finish(
            None,
            "ipFamily, parentClassName, poolPer, uniqueWithin, allowedPrefixLengths, defaultPrefixLength, reservations, strategy, reclaimPolicy, retentionLease, routing, addressScope",
        )
    }

    pub(super) fn pool_classes(&mut self) {
        self.moved("classNames", "classes");
        let mut class = self.object("classRef");
        self.set("carvedFor", "spec.classRef.name", class.remove("name"));
        self.nothing_left("spec.classRef", &class, "name");
        self.scope();
        self.reservations();
        self.duration("maxRetentionLease", "maxRetentionSeconds");
    }

    pub(super) fn claim_class(&mut self) {
        self.moved("className", "class");
        self.scope();
        let target = self
            .spec
            .remove("target")
            .filter(|it| it != "" && it != "Block");
        self.set("target", "spec.target", target);
    }

    fn scope(&mut self) {
        let mut scope = Map::new();
        for (role, reference) in self.object("scope") {
            let is_known = |(key, value): (&String, &Value)| {
                ["apiGroup", "kind", "name"].contains(&key.as_str())
                    && (value.is_string() || value.is_null())
            };
            let part = |field: &str| reference[field].as_str().unwrap_or_default();
            let is_reference = reference
                .as_object()
                .is_some_and(|parts| parts.iter().all(is_known));
            match scope_value(part("apiGroup"), part("kind"), part("name")).filter(|_| is_reference)
            {
                Some(value) => {
                    scope.insert(role, value.into());
                }
                None => self.refuse(
                    &format!("spec.scope.{role}"),
                    "is not a reference to an object",
                    "name, optionally with kind and apiGroup",
                ),
            }
        }
        self.set(
            "scope",
            "spec.scope",
            (!scope.is_empty()).then(|| scope.into()),
        );
    }

    /// Every part is stated, so that an edit replaces all of them.
    fn reservations(&mut self) {
        let mut parts = self.object("reservations");
        parts.retain(|_, value| !value.is_null() && *value != 0);
        let is_stated = !parts.is_empty();
        for part in ["leading", "trailing", "unitPrefixLength"] {
            parts.entry(part).or_insert(Value::Null);
        }
        self.set(
            "reservations",
            "spec.reservations",
            is_stated.then(|| parts.into()),
        );
    }

    fn duration(&mut self, there: &str, here: &'static str) {
        let path = format!("spec.{there}");
        let stated = self.spec.remove(there).filter(|value| !value.is_null());
        let length = stated.as_ref().and_then(Value::as_str).and_then(seconds);
        if let (Some(stated), None) = (stated, length) {
            let allowed = "a positive number of whole seconds, written like 30s, 90m or 24h";
            self.refuse(&path, &format!("is {stated}"), allowed);
        }
        self.set(here, &path, length.map(Value::from));
    }
}
