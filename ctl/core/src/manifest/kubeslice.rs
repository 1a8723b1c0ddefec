//! Reads `KubeSlice`'s `SliceConfig` as a pool, and a claim `SLICE.CLUSTER` for each of its clusters.

use std::collections::BTreeSet;

use api::kube::{KUBESLICE, VERSION, slice_ipam};
use ipam_types::name::{NAME_ALLOWED, Name};
use serde_json::{Map, Value, json};

use super::unwrapped::{KubernetesEnvelope, UnwrappedDocument};
use super::{DocumentLocation, Kind, Paths, ValidationError};

/// The prefix length of a cluster's subnet, unless the manifest or the existing pool has another.
pub const SUBNET_SIZE_DEFAULT: u8 = 24;
/// The fields of a pool that `subnetSize` sets.
pub const SUBNET_SIZE_FIELDS: [&str; 3] =
    ["minPrefixLength", "maxPrefixLength", "defaultPrefixLength"];

/// How long `KubeSlice` keeps the subnet of a cluster that has left.
const GRACE_SECONDS: u32 = 24 * 3_600;
/// The fields of `spec` that concern addresses.
const ADDRESS_FIELDS: [&str; 4] = ["sliceIpamType", "sliceSubnet", "subnetSize", "clusters"];
/// A field that is this close to one of those is a mistake. `KubeSlice` has none.
const MISSPELLING_EDITS_MAX: usize = 2;

/// Whether the document is a `SliceConfig`.
pub(super) fn is_slice_config(api_version: Option<&str>, kind: &str) -> bool {
    kind == "SliceConfig" && api_version.is_none_or(|it| it == format!("{KUBESLICE}/{VERSION}"))
}

/// The fields of a slice's pool, without those of its subnet size.
pub fn slice_pool_fields(name: Value, range: Value) -> Map<String, Value> {
    let fields = [
        ("name", name),
        ("cidrs", vec![range].into()),
        ("graceSeconds", GRACE_SECONDS.into()),
        ("privateOnly", true.into()),
    ];
    Map::from_iter(fields.map(|(field, value)| (field.to_owned(), value)))
}

/// The pool of a slice, and the claims of its clusters. `default_tenant` is that of the command line.
pub(super) fn unwrap_slice_config(
    location: &DocumentLocation,
    envelope: KubernetesEnvelope,
    default_tenant: Option<&Name>,
) -> Result<(UnwrappedDocument, Vec<UnwrappedDocument>), Vec<ValidationError>> {
    let KubernetesEnvelope { metadata, spec, .. } = envelope;
    let errors = spec_errors(location, &spec);
    if !errors.is_empty() {
        return Err(errors);
    }
    // The tenants `kubeslice-PROJECT` and `PROJECT` both have that namespace.
    let is_default = |namespace: &String| {
        default_tenant.is_some_and(|tenant| slice_ipam::namespace(tenant) == *namespace)
    };
    let tenant = metadata.namespace.filter(|it| !is_default(it));
    let stated = tenant.as_deref().and_then(|it| Name::new(it).ok());
    let namespace = stated
        .as_ref()
        .or(default_tenant)
        .map(slice_ipam::namespace);
    let document = |kind, fields: Value, paths: &[(&'static str, &str)]| {
        let mut fields = fields.as_object().cloned().unwrap_or_default();
        fields.extend(metadata.labels.clone().map(|it| ("labels".to_owned(), it)));
        let mut document = UnwrappedDocument::new(location.clone(), kind, tenant.clone(), fields);
        let shared = [
            ("tenant", "metadata.namespace"),
            ("labels", "metadata.labels"),
        ];
        for (field, path) in paths.iter().chain(&shared) {
            document.paths.add(field, *path);
        }
        document
    };

    let name = metadata.name.unwrap_or_default();
    let fields = slice_pool_fields(name.clone(), spec["sliceSubnet"].clone());
    let paths = [
        ("name", "metadata.name"),
        ("annotations", "metadata.annotations"),
        ("cidrs[0]", "spec.sliceSubnet"),
    ];
    let mut pool = document(Kind::Pool, fields.into(), &paths);
    let annotations = metadata.annotations;
    pool.fields
        .extend(annotations.map(|it| ("annotations".to_owned(), it)));
    set_subnet_size(&mut pool.fields, &mut pool.paths, spec.get("subnetSize"));
    let slice = name.as_str().unwrap_or_default();
    let others = spec
        .keys()
        .filter(|it| !ADDRESS_FIELDS.contains(&it.as_str()));
    let mut ignored: Vec<String> = others.map(|field| format!("spec.{field}")).collect();
    let references = metadata.owner_references;
    ignored.extend(references.map(|_| "metadata.ownerReferences".to_owned()));
    pool.conversion = Some(match ignored.join(", ").as_str() {
        "" => format!("SliceConfig {slice}"),
        ignored => format!("SliceConfig {slice} (ignored: {ignored})"),
    });

    let claims = listed_clusters(&spec).enumerate().map(|(index, cluster)| {
        let name = format!("{slice}.{}", cluster.as_str().unwrap_or_default());
        let fields = json!({"name": name, "pool": slice, "owner": cluster});
        let path = format!("spec.clusters[{index}]");
        let mut claim = document(Kind::Claim, fields, &[("name", &path), ("owner", &path)]);
        // The labels of an import, so that one selector finds all clusters of a slice or a project.
        let mut labels = json!({"slice": slice, "cluster": cluster, "namespace": namespace});
        if let Some(stated) = claim.fields.get("labels").filter(|it| it.is_object()) {
            api::kube::patch::merge(&mut labels, stated);
        }
        claim.defaults.insert("labels".to_owned(), labels);
        claim
    });
    Ok((pool, claims.collect()))
}

fn set_subnet_size(fields: &mut Map<String, Value>, paths: &mut Paths, size: Option<&Value>) {
    for field in SUBNET_SIZE_FIELDS {
        paths.add(field, "spec.subnetSize");
        fields.extend(
            size.filter(|it| !it.is_null())
                .map(|it| (field.to_owned(), it.clone())),
        );
    }
}

fn listed_clusters(spec: &Map<String, Value>) -> impl Iterator<Item = &Value> {
    let clusters = spec.get("clusters").and_then(Value::as_array);
    clusters.into_iter().flatten()
}

fn spec_errors(location: &DocumentLocation, spec: &Map<String, Value>) -> Vec<ValidationError> {
    let mut errors = Vec::new();
    let mut refuse = |field: &str, value: &Value, allowed: &str| {
        let problem = match value {
            Value::Null => "is missing".to_owned(),
            value => format!("is {value}"),
        };
        let field = format!("spec.{field}");
        errors.push(ValidationError::field(location, &field, &problem, allowed));
    };
    let [kind, subnet, size, clusters] =
        ADDRESS_FIELDS.map(|it| spec.get(it).unwrap_or(&Value::Null));
    if kind != "Dynamic" {
        let allowed = "Dynamic, since KubeSlice computes the subnets of any other slice itself";
        refuse("sliceIpamType", kind, allowed);
    }
    if !subnet.is_string() {
        refuse("sliceSubnet", subnet, "a CIDR");
    }
    let sizes = slice_ipam::SUBNET_SIZES;
    let number = size.as_u64().and_then(|it| u8::try_from(it).ok());
    if !size.is_null() && !number.is_some_and(|it| sizes.contains(&it)) {
        let allowed = format!("a number from {} to {}", sizes.start(), sizes.end());
        refuse("subnetSize", size, &allowed);
    }
    if !clusters.is_null() && !clusters.is_array() {
        refuse("clusters", clusters, "a list of names");
    }
    let mut seen = BTreeSet::new();
    for (index, cluster) in listed_clusters(spec).enumerate() {
        let field = format!("clusters[{index}]");
        match cluster.as_str().filter(|it| Name::new(it).is_ok()) {
            None => refuse(&field, cluster, NAME_ALLOWED),
            Some(name) if !seen.insert(name) => refuse(&field, cluster, "each cluster once"),
            Some(_) => {}
        }
    }
    for field in spec.keys() {
        let is_close = |known: &&str| {
            let edits = strsim::damerau_levenshtein(&field.to_lowercase(), &known.to_lowercase());
            field != known && edits <= MISSPELLING_EDITS_MAX
        };
        if let Some(known) = ADDRESS_FIELDS.into_iter().find(is_close) {
            let field = format!("spec.{field}");
            errors.push(ValidationError::field(
                location,
                &field,
                "is not a field",
                known,
            ));
        }
    }
    errors
}
