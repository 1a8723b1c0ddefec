//! Translates a `SliceConfig` into a pool, and a claim `SLICE.CLUSTER` for each cluster, for the Kubernetes API and
//! `ipamctl`.
//!
//! The Kubernetes API also refuses a manifest that `KubeSlice` would refuse. `ipamctl` only warns about such a
//! manifest, because its released versions accept it.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use ipam_types::answer::FieldProblem;
use ipam_types::name::{NAME_ALLOWED, Name};
use ipam_types::prefix::{Address, Prefix};
use ipam_types::slice::SLICE_GRACE_SECONDS;
use serde_json::{Map, Value, json};

use super::managed_fields::LAST_APPLIED_ANNOTATION;
use super::metadata::{self, BLOCK_ANNOTATION, RESERVED_ANNOTATIONS};
use super::patch;
use super::slice_config::{IPAM_TYPE, STORED_FIELDS};
use super::slice_ipam::SUBNET_SIZES;
use super::translate::Translation;
use crate::parse::quote_truncated;

/// The prefix length of a cluster's subnet, unless the manifest or the existing pool has another.
pub const SUBNET_SIZE_DEFAULT: u8 = 24;
/// The fields of a pool that `subnetSize` sets.
pub const SUBNET_SIZE_FIELDS: [&str; 3] =
    ["minPrefixLength", "maxPrefixLength", "defaultPrefixLength"];

/// The prefix lengths that `KubeSlice` allows for the range of a slice.
const SLICE_LENGTHS: RangeInclusive<u8> = 8..=28;
/// Maximum number of invalid clusters that are reported.
const CLUSTER_PROBLEMS_MAX: usize = 10;

/// A `SliceConfig` whose `spec` has the right structure. The parsers of `/v1` validate the rest.
#[derive(Debug, Clone)]
pub struct SliceManifest {
    /// The clusters in `spec.clusters`, in the manifest's order.
    pub clusters: Vec<Name>,
    /// The manifest's `spec.subnetSize`, or `None` if the manifest omits it.
    pub subnet_size: Option<u8>,
    range: String,
    metadata: Value,
}

impl SliceManifest {
    /// Parses a `SliceConfig` object.
    ///
    /// # Errors
    /// The fields of `spec` that are missing or malformed.
    pub fn parse(object: &Value) -> Result<Self, Vec<FieldProblem>> {
        let mut problems = Vec::new();
        let [kind, range, size, listed] = STORED_FIELDS.map(|field| &object["spec"][field]);
        if kind != IPAM_TYPE {
            let allowed = "Dynamic, since KubeSlice computes the subnets of any other slice itself; the field is immutable";
            problems.push(spec_problem("sliceIpamType", kind, allowed));
        }
        if !range.is_string() {
            problems.push(spec_problem("sliceSubnet", range, "a CIDR"));
        }
        let subnet_size = size.as_u64().and_then(|it| u8::try_from(it).ok());
        if !size.is_null() && !subnet_size.is_some_and(|it| SUBNET_SIZES.contains(&it)) {
            let (least, most) = SUBNET_SIZES.into_inner();
            let allowed = format!("a number from {least} to {most}");
            problems.push(spec_problem("subnetSize", size, &allowed));
        }
        if !listed.is_null() && !listed.is_array() {
            problems.push(spec_problem("clusters", listed, "a list of names"));
        }
        let (mut clusters, mut seen) = (Vec::new(), BTreeSet::new());
        for (index, cluster) in listed.as_array().into_iter().flatten().enumerate() {
            let problem = |allowed| spec_problem(&format!("clusters[{index}]"), cluster, allowed);
            match cluster.as_str().and_then(|it| Name::new(it).ok()) {
                _ if problems.len() >= CLUSTER_PROBLEMS_MAX => break,
                None => problems.push(problem(NAME_ALLOWED)),
                Some(name) if seen.insert(name.clone()) => clusters.push(name),
                Some(_) => problems.push(problem("each cluster once")),
            }
        }
        if !problems.is_empty() {
            return Err(problems);
        }
        Ok(Self {
            clusters,
            subnet_size,
            range: range.as_str().unwrap_or_default().to_owned(),
            metadata: object["metadata"].clone(),
        })
    }

    /// The name of the slice.
    pub fn name(&self) -> &str {
        self.metadata["name"].as_str().unwrap_or_default()
    }

    /// Returns the request for the slice's pool. If `subnet_size` is `None`, the request lacks the
    /// [`SUBNET_SIZE_FIELDS`].
    pub fn pool(&self) -> Translation {
        let fields = slice_pool_fields(self.metadata["name"].clone(), self.range.as_str().into());
        let mut pool = self.with_metadata(fields, &["labels", "annotations"]);
        pool.paths.add("name", "metadata.name");
        pool.paths.add("cidrs[0]", "spec.sliceSubnet");
        for field in SUBNET_SIZE_FIELDS {
            pool.paths.add(field, "spec.subnetSize");
            pool.fields
                .extend(self.subnet_size.map(|it| (field.to_owned(), it.into())));
        }
        pool
    }

    /// Returns the request for the claim of `self.clusters[index]`.
    pub fn claim(&self, index: usize) -> Translation {
        let (slice, cluster) = (self.name(), self.clusters[index].as_str());
        let name = format!("{slice}.{cluster}");
        let fields = [("name", name.as_str()), ("pool", slice), ("owner", cluster)];
        let fields = Map::from_iter(fields.map(|(field, value)| (field.to_owned(), value.into())));
        let mut claim = self.with_metadata(fields, &["labels"]);
        for field in ["name", "owner"] {
            claim.paths.add(field, format!("spec.clusters[{index}]"));
        }
        // Give the claim the same labels as an import does, so that one selector finds all clusters of a slice or a
        // project.
        let mut labels =
            json!({"slice": slice, "cluster": cluster, "namespace": self.metadata["namespace"]});
        if let Some(stated) = claim.fields.get("labels").filter(|it| it.is_object()) {
            patch::merge(&mut labels, stated);
        }
        claim.defaults.insert("labels".to_owned(), labels);
        claim
    }

    /// Removes the metadata that the pool does not store, and returns it for the slice's record.
    ///
    /// # Errors
    /// An annotation has a reserved key.
    pub fn take_client_metadata(&mut self) -> Result<Box<str>, FieldProblem> {
        let Value::Object(fields) = &mut self.metadata else {
            return Ok(Box::default());
        };
        let mut annotations = match fields.remove("annotations") {
            Some(Value::Object(annotations)) => annotations,
            _ => Map::new(),
        };
        let mut reserved = RESERVED_ANNOTATIONS.into_iter().chain([BLOCK_ANNOTATION]);
        if let Some(key) = reserved.find(|key| annotations.contains_key(*key)) {
            return Err(FieldProblem {
                field: "metadata.annotations".to_owned(),
                problem: format!("has the reserved key {key}"),
                allowed: "other keys".to_owned(),
            });
        }
        let mut rest = Value::from(metadata::take_unfitting_metadata(fields, &mut annotations));
        if let Some(short) = annotations.remove(LAST_APPLIED_ANNOTATION) {
            rest["annotations"][LAST_APPLIED_ANNOTATION] = short;
        }
        fields.insert("annotations".to_owned(), annotations.into());
        Ok(rest.to_string().into())
    }

    /// Returns why `KubeSlice` would refuse to create the slice, or `None` if it would not. A malformed CIDR also gives
    /// `None`, because the pool's parser reports that error.
    pub fn creation_problem(&self) -> Option<FieldProblem> {
        let range: Prefix = self.range.parse().ok()?;
        let is_private = |address| matches!(address, Address::V4(it) if it.is_private());
        if !is_private(range.first())
            || !is_private(range.last())
            || !SLICE_LENGTHS.contains(&range.length())
        {
            let (least, most) = SLICE_LENGTHS.into_inner();
            let allowed = format!("a private IPv4 CIDR (RFC 1918) from /{least} to /{most}");
            return Some(spec_problem("sliceSubnet", &json!(self.range), &allowed));
        }
        let size = self.subnet_size.unwrap_or(SUBNET_SIZE_DEFAULT);
        let allowed = format!("a prefix length longer than that of sliceSubnet, {range}");
        (size <= range.length()).then(|| spec_problem("subnetSize", &size.into(), &allowed))
    }

    /// Returns the reasons why `KubeSlice` would refuse this manifest as an update of a slice with the given range and
    /// subnet size, which are both immutable.
    pub fn update_problems(&self, range: Prefix, subnet_size: u8) -> Vec<FieldProblem> {
        let changed = [
            (self.range.parse().ok() != Some(range)).then(|| ("sliceSubnet", range.to_string())),
            self.subnet_size
                .filter(|stated| *stated != subnet_size)
                .map(|_| ("subnetSize", subnet_size.to_string())),
        ];
        let problems = changed
            .into_iter()
            .flatten()
            .map(|(field, current)| FieldProblem {
                field: format!("spec.{field}"),
                problem: "is immutable".to_owned(),
                allowed: format!("its current value, {current}"),
            });
        problems.collect()
    }

    /// Returns a problem if `self.clusters[index]` is not a valid name of a Kubernetes object. Such a cluster could not
    /// be registered with `KubeSlice`.
    pub fn cluster_problem(&self, index: usize) -> Option<FieldProblem> {
        let cluster = self.clusters[index].as_str();
        let allowed = "a name of a-z 0-9 - . that begins and ends with a letter or digit";
        (!metadata::is_object_name(cluster))
            .then(|| spec_problem(&format!("clusters[{index}]"), &cluster.into(), allowed))
    }

    fn with_metadata(&self, fields: Map<String, Value>, copied: &[&'static str]) -> Translation {
        let mut translation = Translation {
            fields,
            ..Translation::default()
        };
        translation.paths.add("tenant", "metadata.namespace");
        for field in copied {
            translation.paths.add(field, format!("metadata.{field}"));
            let stated = self.metadata.get(field);
            translation
                .fields
                .extend(stated.map(|it| ((*field).to_owned(), it.clone())));
        }
        translation
    }
}

/// Returns the request fields of a slice's pool, except for the prefix lengths that `subnetSize` sets.
pub fn slice_pool_fields(name: Value, range: Value) -> Map<String, Value> {
    let fields = [
        ("name", name),
        ("cidrs", vec![range].into()),
        ("graceSeconds", SLICE_GRACE_SECONDS.into()),
        ("privateOnly", true.into()),
    ];
    Map::from_iter(fields.map(|(field, value)| (field.to_owned(), value)))
}

fn spec_problem(field: &str, value: &Value, allowed: &str) -> FieldProblem {
    FieldProblem {
        field: format!("spec.{field}"),
        problem: match value {
            Value::Null => "is missing".to_owned(),
            Value::String(text) => format!("is {}", quote_truncated(text)),
            value => format!("is {value}"),
        },
        allowed: allowed.to_owned(),
    }
}
