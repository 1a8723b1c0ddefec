//! Reads Milo's manifests (`ipam.miloapis.com/v1alpha1`), with the translation that the Kubernetes API of ipamd uses too.

use api::Problem;
use api::kube::metadata::NAMESPACE_ANNOTATION;
use api::kube::saved::Saved;
use api::kube::translate::{self, Translation};
use api::problem::Code;
use serde_json::{Map, Value, json};

use super::unwrapped::{KubernetesEnvelope, UnwrappedDocument};
use super::{DocumentLocation, Kind, ValidationError};

/// Milo's API group.
pub const GROUP: &str = "ipam.miloapis.com/";

/// Whether the document is one of Milo's.
pub(super) fn is_milo(api_version: Option<&str>, kind: &str) -> bool {
    match api_version {
        Some(version) => version.starts_with(GROUP),
        None => matches!(kind, "IPClass" | "IPPool" | "IPClaim"),
    }
}

/// Unwraps and converts a Milo document.
pub(super) fn unwrap_milo_document(
    location: DocumentLocation,
    kind: &str,
    envelope: KubernetesEnvelope,
) -> Result<UnwrappedDocument, Vec<ValidationError>> {
    let KubernetesEnvelope {
        metadata,
        spec,
        status,
    } = envelope;
    let name = metadata
        .name
        .as_ref()
        .and_then(Value::as_str)
        .unwrap_or_default();
    let mut conversion = match (kind, &metadata.namespace) {
        ("IPClaim", Some(namespace)) => format!("{kind} {namespace}/{name}"),
        _ => format!("{kind} {name}"),
    };
    let object = json!({
        "metadata": {
            "name": metadata.name, "namespace": metadata.namespace, "labels": metadata.labels,
            "annotations": metadata.annotations, "ownerReferences": metadata.owner_references,
        },
        "spec": spec,
        "status": status,
    });
    let (kind, translation) = match kind {
        "IPClass" => (Kind::Class, translate::class(&object)),
        "IPPool" => (
            Kind::Pool,
            translate::pool(&object).map(|pool| derive_space_from_scope(pool, &object)),
        ),
        "IPClaim" => (Kind::Claim, translate::claim(&object)),
        other => {
            let problem = format!("is {other:?}");
            let allowed = "IPClass, IPPool, IPClaim: Milo's other kinds have no counterpart";
            return Err(vec![ValidationError::field(
                &location, "kind", &problem, allowed,
            )]);
        }
    };
    let mut translation = translation.map_err(|errors| {
        let errors = errors.iter();
        errors
            .map(|one| ValidationError::field(&location, &one.field, &one.problem, &one.allowed))
            .collect::<Vec<_>>()
    })?;
    // If a claim of a class was saved from a running Milo, create it in the pool in which it already has its block.
    let (pool, block) = (&status["poolRef"]["name"], &status["allocatedCIDR"]);
    if translation.fields.contains_key("class") && pool.is_string() && block.is_string() {
        translation.defaults.insert("pool".to_owned(), pool.clone());
    }
    if !translation.remarks.is_empty() {
        conversion = format!("{conversion} ({})", translation.remarks.join("; "));
    }
    Ok(UnwrappedDocument {
        location,
        kind,
        tenant: None,
        fields: translation.fields,
        defaults: translation.defaults,
        // An object that was saved from Milo or with kubectl records its block. Keep that block, so that ipamd
        // allocates the same addresses.
        block: Saved::of(&object).map(|saved| saved.block),
        paths: translation.paths,
        conversion: Some(conversion),
    })
}

/// Moves a pool that has a scope but no classes into a space named after the scope. `import --from milo` looks for the
/// pool in that space.
fn derive_space_from_scope(mut pool: Translation, object: &Value) -> Translation {
    let has_classes = ["classes", "carvedFor"]
        .iter()
        .any(|field| pool.fields.contains_key(*field));
    if let (Some(space), false) = (translate::space_of(&object["spec"]["scope"]), has_classes) {
        pool.fields.remove("scope");
        pool.fields.insert("space".to_owned(), space.into());
        pool.paths.add("space", "spec.scope");
    }
    pool
}

/// Checks that the existing claim belongs to the `IPClaim` that `fields` describe. A claim of another namespace or
/// owner can have the same name in ipamd.
pub fn require_same_claim(fields: &Map<String, Value>, existing: &Value) -> Result<(), Problem> {
    let Some(namespace) = fields
        .get("annotations")
        .and_then(|all| all.get(NAMESPACE_ANNOTATION))
    else {
        return Ok(());
    };
    let holder = match existing["annotations"].get(NAMESPACE_ANNOTATION) {
        Some(other) if other != namespace => format!("the namespace {other}"),
        // A claim without the namespace annotation may come from a manifest applied by an earlier version. Refuse it
        // only if it has an owner and the document has none.
        None if existing.get("owner").is_some() && !fields.contains_key("owner") => {
            format!("the owner {}", existing["owner"])
        }
        Some(_) | None => return Ok(()),
    };
    Err(Problem::new(
        Code::ClaimMismatch,
        format!("A claim of that name belongs to {holder}. Use another name."),
    ))
}
