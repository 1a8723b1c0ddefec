//! Reads `KubeSlice`'s `SliceConfig` as the documents of its pool and its claims.

use api::kube::slice_config::{self, STORED_FIELDS};
use api::kube::slice_ipam;
use api::kube::slice_manifest::SliceManifest;
use api::kube::translate::Translation;
use ipam_types::name::Name;
use serde_json::{Map, Value, json};

use super::unwrapped::{KubernetesEnvelope, UnwrappedDocument};
use super::{DocumentLocation, Kind, ValidationError};

/// The largest edit distance at which an unknown `spec` field counts as a misspelling of a field that ipamd stores. No
/// other real `KubeSlice` field is that close.
const MISSPELLING_EDITS_MAX: usize = 2;

/// Whether the document is a `SliceConfig`.
pub(super) fn is_slice_config(api_version: Option<&str>, kind: &str) -> bool {
    let known = &slice_config::KIND;
    kind == known.name && api_version.is_none_or(|it| it == known.api_version())
}

/// Converts a `SliceConfig`. Returns the parsed slice, the document of its pool, and a claim document for each of its
/// clusters. `default_tenant` is the tenant from the command line.
pub(super) fn unwrap_slice_config(
    location: &DocumentLocation,
    envelope: KubernetesEnvelope,
    default_tenant: Option<&Name>,
) -> Result<(SliceManifest, UnwrappedDocument, Vec<UnwrappedDocument>), Vec<ValidationError>> {
    let KubernetesEnvelope {
        metadata, mut spec, ..
    } = envelope;
    // Prefer the default tenant if the document's namespace is that tenant's. The namespace alone is ambiguous: the
    // tenants `kubeslice-PROJECT` and `PROJECT` both map to `kubeslice-PROJECT`.
    let is_default = |namespace: &String| {
        default_tenant.is_some_and(|tenant| slice_ipam::namespace(tenant) == *namespace)
    };
    let tenant = metadata.namespace.filter(|it| !is_default(it));
    let stated = tenant.as_deref().and_then(|it| Name::new(it).ok());
    let namespace = stated
        .as_ref()
        .or(default_tenant)
        .map(slice_ipam::namespace);

    let misspelled = misspelling_errors(location, &spec);
    let mut ignored = slice_config::remove_unstored_fields(&mut spec);
    let references = metadata.owner_references;
    ignored.extend(references.map(|_| "metadata.ownerReferences".to_owned()));
    let mut object =
        json!({"metadata": {"name": metadata.name, "namespace": namespace}, "spec": spec});
    for (field, value) in [
        ("labels", metadata.labels),
        ("annotations", metadata.annotations),
    ] {
        if let Some(value) = value {
            object["metadata"][field] = value;
        }
    }
    let manifest = match SliceManifest::parse(&object) {
        Ok(manifest) if misspelled.is_empty() => manifest,
        parsed => {
            let problems = parsed.err().into_iter().flatten();
            let errors = problems
                .map(|it| ValidationError::field(location, &it.field, &it.problem, &it.allowed));
            return Err(errors.chain(misspelled).collect());
        }
    };

    let document = |kind, translation: Translation| UnwrappedDocument {
        defaults: translation.defaults,
        paths: translation.paths,
        ..UnwrappedDocument::new(location.clone(), kind, tenant.clone(), translation.fields)
    };
    let (slice, mut pool) = (manifest.name(), document(Kind::Pool, manifest.pool()));
    pool.conversion = Some(match ignored.join(", ").as_str() {
        "" => format!("SliceConfig {slice}"),
        ignored => format!("SliceConfig {slice} (ignored: {ignored})"),
    });
    let claims = (0..manifest.clusters.len()).map(|it| document(Kind::Claim, manifest.claim(it)));
    let claims = claims.collect();
    Ok((manifest, pool, claims))
}

fn misspelling_errors(
    location: &DocumentLocation,
    spec: &Map<String, Value>,
) -> Vec<ValidationError> {
    let errors = spec.keys().filter_map(|field| {
        let known = STORED_FIELDS.into_iter().find(|known| {
            let edits = strsim::damerau_levenshtein(&field.to_lowercase(), &known.to_lowercase());
            field != known && edits <= MISSPELLING_EDITS_MAX
        })?;
        let path = format!("spec.{field}");
        Some(ValidationError::field(
            location,
            &path,
            "is not a field",
            known,
        ))
    });
    errors.collect()
}
