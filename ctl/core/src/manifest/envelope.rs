//! Unwraps manifest documents, which are either flat API objects or have the Kubernetes envelope (`metadata` and `spec`).

use serde_json::{Map, Value};

use super::unwrapped::{KubernetesEnvelope, ManifestMetadata, UnwrappedDocument};
use super::{DocumentLocation, Kind, Paths, ValidationError, milo};

/// The accepted values of `apiVersion`.
const API_VERSIONS: &[&str] = &["v1", "ipamd/v1"];

/// The `metadata` fields that a Kubernetes API server assigns or uses internally. They are ignored in a manifest.
const METADATA_IGNORED: &[&str] = &[
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "managedFields",
    "selfLink",
    "finalizers",
];

/// The annotation in which kubectl records its last apply. It is dropped from a manifest, because it may exceed the
/// size limit of annotations.
const LAST_APPLIED_ANNOTATION: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Determines a document's kind, and flattens its Kubernetes envelope (`metadata` and `spec`), if it has one, to API
/// fields.
pub(super) fn unwrap_document(
    location: DocumentLocation,
    value: Value,
) -> Result<UnwrappedDocument, Vec<ValidationError>> {
    let Value::Object(mut fields) = value else {
        return Err(vec![ValidationError {
            location,
            text: "it is not an object; allowed: the fields of a Tenant, Pool or Claim".to_owned(),
        }]);
    };
    let kind = take_string(&location, &mut fields, "kind")?.unwrap_or_default();
    let api_version = take_string(&location, &mut fields, "apiVersion")?;
    if milo::is_milo(api_version.as_deref(), &kind) {
        let envelope = split_envelope(&location, fields)?;
        return milo::unwrap_milo_document(location, &kind, envelope);
    }
    let allowed =
        "Tenant, Class, Pool, Claim, Milo's IPClass, IPPool, IPClaim, or KubeSlice's SliceConfig";
    let kind = match kind.as_str() {
        "Tenant" => Kind::Tenant,
        "Class" => Kind::Class,
        "Pool" => Kind::Pool,
        "Claim" => Kind::Claim,
        "" => infer_kind(&fields).ok_or_else(|| {
            vec![ValidationError::field(
                &location,
                "kind",
                "is missing",
                allowed,
            )]
        })?,
        other => {
            let problem = foreign_kind_hint(api_version.as_deref(), other);
            let problem = problem.unwrap_or_else(|| format!("is {other:?}"));
            return Err(vec![ValidationError::field(
                &location, "kind", &problem, allowed,
            )]);
        }
    };
    if let Some(version) = api_version.filter(|version| !API_VERSIONS.contains(&version.as_str())) {
        let problem = format!("is {version:?}");
        let allowed = API_VERSIONS.join(", ");
        return Err(vec![ValidationError::field(
            &location,
            "apiVersion",
            &problem,
            &allowed,
        )]);
    }
    if fields.contains_key("metadata") || fields.contains_key("spec") {
        return unwrap_native_document(location, kind, fields);
    }
    let tenant = match kind {
        Kind::Tenant => None,
        Kind::Class | Kind::Pool | Kind::Claim => take_string(&location, &mut fields, "tenant")?,
    };
    Ok(UnwrappedDocument::new(location, kind, tenant, fields))
}

/// Infers the kind of a document that ipamctl or a node printed without one.
fn infer_kind(fields: &Map<String, Value>) -> Option<Kind> {
    let has = |field: &str| fields.contains_key(field);
    let shows = |field: &str| {
        fields
            .get("status")
            .is_some_and(|status| !status[field].is_null())
    };
    if has("poolPer") || shows("requiredRoles") {
        Some(Kind::Class)
    } else if has("cidrs") || has("parent") || shows("allocatedCIDRs") {
        Some(Kind::Pool)
    } else if has("pool") || has("poolSelector") || has("class") || shows("allocatedCIDR") {
        Some(Kind::Claim)
    } else {
        (has("quota") || shows("usage")).then_some(Kind::Tenant)
    }
}

/// Returns the error text for a document of another known system, such as Calico: which system it is from, and what to
/// do instead. Returns `None` for an unknown system.
pub fn foreign_kind_hint(api_version: Option<&str>, kind: &str) -> Option<String> {
    // The group is empty for core Kubernetes kinds, whose `apiVersion` is only a version.
    let (group, _) = api_version?.split_once('/').unwrap_or_default();
    let (system, way) = match (group, kind) {
        ("", "Node") => (
            "Kubernetes",
            "create a Claim for each of its podCIDRs: name, pool and cidr",
        ),
        ("crd.projectcalico.org" | "projectcalico.org", _) => (
            "Calico",
            "import its addresses: ipamctl import --from calico",
        ),
        ("whereabouts.cni.cncf.io", _) => (
            "whereabouts",
            "import its addresses: ipamctl import --from whereabouts",
        ),
        ("controller.kubeslice.io", "SliceConfig") => (
            "KubeSlice",
            "only ipamctl apply reads it, in version v1alpha1",
        ),
        ("controller.kubeslice.io", _) => (
            "KubeSlice",
            "ipamctl import and cluster recover read its subnets with --from kubeslice",
        ),
        ("ipam.metal3.io", _) => ("metal3", "create a Pool from its ranges"),
        ("ipam.cluster.x-k8s.io", _) => (
            "Cluster API",
            "create a Pool from its addresses, or a Claim",
        ),
        _ => return None,
    };
    Some(format!("is {kind:?} of {system}; {way}"))
}

/// Unwraps an ipamd document that has a Kubernetes envelope. `metadata.namespace` names the tenant.
fn unwrap_native_document(
    location: DocumentLocation,
    kind: Kind,
    fields: Map<String, Value>,
) -> Result<UnwrappedDocument, Vec<ValidationError>> {
    let KubernetesEnvelope { metadata, spec, .. } = split_envelope(&location, fields)?;
    if let (Kind::Tenant, Some(_)) = (kind, &metadata.namespace) {
        let field = "metadata.namespace";
        return Err(vec![ValidationError::field(
            &location,
            field,
            "is set",
            "none for a Tenant",
        )]);
    }
    if let Some(field) = ["name", "labels", "annotations", "tenant"]
        .into_iter()
        .find(|field| spec.contains_key(*field))
    {
        let path = format!("spec.{field}");
        let there = if field == "tenant" {
            "namespace"
        } else {
            field
        };
        let allowed = format!("metadata.{there}");
        return Err(vec![ValidationError::field(
            &location, &path, "is set", &allowed,
        )]);
    }
    let mut paths = Paths::default();
    for (field, path) in [
        ("name", "metadata.name"),
        ("labels", "metadata.labels"),
        ("annotations", "metadata.annotations"),
        ("tenant", "metadata.namespace"),
    ] {
        paths.add(field, path);
    }
    paths.add("", "spec.");
    let mut fields = spec;
    let own = [
        ("name", metadata.name),
        ("labels", metadata.labels),
        ("annotations", metadata.annotations),
    ];
    for (field, value) in own {
        if let Some(value) = value {
            fields.insert(field.to_owned(), value);
        }
    }
    Ok(UnwrappedDocument {
        paths,
        ..UnwrappedDocument::new(location, kind, metadata.namespace, fields)
    })
}

/// Splits the envelope into metadata, spec and status. `status` is not checked, and any other key is an error.
pub(super) fn split_envelope(
    location: &DocumentLocation,
    mut fields: Map<String, Value>,
) -> Result<KubernetesEnvelope, Vec<ValidationError>> {
    let mut metadata = take_object(location, &mut fields, "metadata")?;
    let spec = take_object(location, &mut fields, "spec")?;
    let status = fields.remove("status").unwrap_or_default();
    if let Some(field) = fields.keys().next() {
        return Err(vec![ValidationError::field(
            location,
            field,
            "is not a field",
            "apiVersion, kind, metadata, spec, status",
        )]);
    }
    let namespace = match metadata.remove("namespace") {
        None | Some(Value::Null) => None,
        Some(Value::String(namespace)) => Some(namespace),
        Some(_) => {
            let field = "metadata.namespace";
            return Err(vec![ValidationError::field(
                location,
                field,
                "is not a string",
                "a string",
            )]);
        }
    };
    let known = ManifestMetadata {
        name: metadata.remove("name"),
        namespace,
        labels: metadata.remove("labels"),
        owner_references: metadata.remove("ownerReferences"),
        annotations: metadata.remove("annotations").map(|mut annotations| {
            if let Value::Object(keys) = &mut annotations {
                keys.remove(LAST_APPLIED_ANNOTATION);
            }
            annotations
        }),
    };
    metadata.retain(|field, _| !METADATA_IGNORED.contains(&field.as_str()));
    match metadata.keys().next() {
        None => Ok(KubernetesEnvelope {
            metadata: known,
            spec,
            status,
        }),
        Some(field) => Err(vec![ValidationError::field(
            location,
            &format!("metadata.{field}"),
            "is not a field",
            "name, namespace, labels, annotations",
        )]),
    }
}

fn take_string(
    location: &DocumentLocation,
    fields: &mut Map<String, Value>,
    field: &str,
) -> Result<Option<String>, Vec<ValidationError>> {
    match fields.remove(field) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text)),
        Some(_) => Err(vec![ValidationError::field(
            location,
            field,
            "is not a string",
            "a string",
        )]),
    }
}

fn take_object(
    location: &DocumentLocation,
    fields: &mut Map<String, Value>,
    field: &str,
) -> Result<Map<String, Value>, Vec<ValidationError>> {
    match fields.remove(field) {
        None | Some(Value::Null) => Ok(Map::new()),
        Some(Value::Object(object)) => Ok(object),
        Some(_) => Err(vec![ValidationError::field(
            location,
            field,
            "is not an object",
            "an object",
        )]),
    }
}
