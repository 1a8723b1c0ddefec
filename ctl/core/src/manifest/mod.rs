//! Manifests for `ipamctl apply`: reads, validates and orders documents that describe tenants, pools and claims.
//!
//! 1. All documents are checked before any node is asked. All errors are reported at once, with file, document and field.
//! 2. Only what a server assigned (`status`, a `uid`) is ignored. An unknown field is an error.
//! 3. Tenants come first, then classes and pools, parents before children, then claims.

mod check;
mod envelope;
mod kubeslice;
pub mod milo;
mod order;
mod read;
pub mod resize;
mod unwrapped;
mod vlan;

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use api::diff::{self, Fields};
use api::kube::slice_manifest::SliceManifest;
use api::problem::field_message;
use api::requests::{ClaimCreate, ClassCreate, PoolCreate, TenantCreate};
use ipam_types::manager_keys::{self, METADATA_ANNOTATION, NAMESPACE_ANNOTATION};
use ipam_types::name::Name;
use serde::Serialize;
use serde_json::{Map, Value};

use self::unwrapped::UnwrappedDocument;
use crate::failure::CliError;
use crate::marks::EDITABLE_MARKS;
use crate::output;

pub use api::kube::translate::Paths;
pub use check::errors;
pub use envelope::foreign_kind_hint;

/// The kind of a document, in creation order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Kind {
    /// A tenant.
    Tenant,
    /// A class.
    Class,
    /// A pool.
    Pool,
    /// A claim.
    Claim,
}

impl Kind {
    /// The kind's lowercase name, as used in messages and object names.
    pub fn word(self) -> &'static str {
        match self {
            Self::Tenant => "tenant",
            Self::Class => "class",
            Self::Pool => "pool",
            Self::Claim => "claim",
        }
    }

    /// Returns the API fields that a document of this kind may have.
    pub fn fields(self) -> Fields {
        match self {
            Self::Tenant => TenantCreate::FIELDS,
            Self::Class => ClassCreate::FIELDS,
            Self::Pool => PoolCreate::FIELDS,
            Self::Claim => ClaimCreate::FIELDS,
        }
    }
}

/// Where a document is in the input files, for error messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DocumentLocation {
    /// The file's name as the user gave it, or `stdin` for `-`.
    pub file: String,
    /// The document's number in the file, from 1.
    pub document: usize,
    /// The item's position in its list, from 1. `None` if the document is not a list.
    pub item: Option<usize>,
}

impl fmt::Display for DocumentLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, document {}", self.file, self.document)?;
        match self.item {
            Some(item) => write!(f, ", item {item}"),
            None => Ok(()),
        }
    }
}

/// Identifies the object that a document describes, by kind, tenant and name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// The object's kind.
    pub kind: Kind,
    /// The object's tenant. For a tenant, this is the tenant's own name.
    pub tenant: Name,
    /// The object's name.
    pub name: Name,
}

impl Key {
    /// The key of a pool; `None` if a name is invalid.
    pub fn pool(tenant: &str, name: &str) -> Option<Self> {
        Some(Self {
            kind: Kind::Pool,
            tenant: Name::new(tenant).ok()?,
            name: Name::new(name).ok()?,
        })
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            Kind::Tenant => write!(f, "tenant {}", self.name),
            kind => write!(f, "{} {}/{}", kind.word(), self.tenant, self.name),
        }
    }
}

/// A validated document.
#[derive(Debug, Clone)]
pub struct ManifestDocument {
    /// Where the document is in the input files.
    pub location: DocumentLocation,
    /// The object that the document describes.
    pub key: Key,
    /// The document's fields, under their API names. A field that is to be reset has the value `null`.
    pub fields: Map<String, Value>,
    /// Additional API fields that are sent only when the object is created.
    pub defaults: Map<String, Value>,
    /// The request fields derived from the document's status: the allocated block, a claim's pool, and a pool's
    /// aliases. They apply when the object is created.
    pub assigned: Map<String, Value>,
    /// Maps each API field to its path in the file, such as `name` to `metadata.name`, for error messages.
    pub paths: Paths,
}

/// The request fields that say how to choose a block. They are dropped if the document's status names the allocated
/// block.
const BLOCK_REQUEST_FIELDS: &[&str] = &["prefixLength", "cidr", "within", "poolSelector"];

impl ManifestDocument {
    /// The fields for creating the object, without those that are `null`.
    pub fn creation(&self) -> Value {
        let mut fields = without_nulls(&self.fields);
        if let (Value::Object(fields), false) = (&mut fields, self.assigned.is_empty()) {
            let needs_selector = !self.assigned.contains_key("pool");
            fields.retain(|field, _| {
                !BLOCK_REQUEST_FIELDS.contains(&field.as_str())
                    || (needs_selector && field == "poolSelector")
            });
            fields.extend(self.assigned.clone());
        }
        for (field, value) in &self.defaults {
            fields[field] = value.clone();
        }
        fields
    }

    /// Returns the merge patch that makes the existing object `shown` match the document. The patch has only the fields
    /// that differ.
    pub fn patch(&self, shown: &Value) -> Map<String, Value> {
        let fields = self.key.kind.fields();
        let before = self
            .with_stated_marks(shown)
            .as_object()
            .cloned()
            .unwrap_or_default();
        let mut patch = fields.patch(
            &before,
            &fields.merged(&before, &self.fields_for_existing_object(shown)),
        );
        diff::keep_automatic_exclusions(shown, &mut patch);
        let keys = match self.key.kind {
            Kind::Pool => {
                vlan::correct_patch(&mut patch, &self.fields, shown);
                manager_keys::POOL_KEYS
            }
            Kind::Claim => manager_keys::CLAIM_KEYS,
            Kind::Tenant | Kind::Class => return patch,
        };
        for (field, keys) in [("labels", keys.labels), ("annotations", keys.annotations)] {
            if self.fields.get(field).is_some_and(Value::is_null) {
                diff::keep_legacy_keys(&mut patch, field, keys);
            }
        }
        patch
    }

    /// Returns the object `shown`, with each editable mark that the document states copied from `status` to the top
    /// level, so that the object can be compared with the document. Marks are listed in `EDITABLE_MARKS`.
    pub fn with_stated_marks(&self, shown: &Value) -> Value {
        let mut object = shown.clone();
        for mark in EDITABLE_MARKS
            .into_iter()
            .filter(|it| self.fields.contains_key(*it))
        {
            object[mark] = shown["status"][mark].clone();
        }
        object
    }

    /// Returns the document's fields that apply to the existing object `shown`. If the object already has the block in
    /// the document's status, the fields that say how to choose a block are left out.
    fn fields_for_existing_object(&self, shown: &Value) -> Map<String, Value> {
        let mut patch = self.fields.clone();
        let status = &shown["status"];
        let has = [&status["allocatedCIDR"], &status["allocatedCIDRs"][0]];
        if self
            .assigned
            .get("cidr")
            .is_some_and(|block| has.contains(&block))
        {
            patch.retain(|field, _| {
                !BLOCK_REQUEST_FIELDS.contains(&field.as_str()) && field != "pool"
            });
        }
        if self.key.kind == Kind::Pool {
            resize::remove_redundant_size_fields(&mut patch, shown);
        }
        // Do not set the owner of a claim that was created through the Kubernetes API, which stores `spec.ownerRef`
        // without making it the owner.
        if shown["annotations"][NAMESPACE_ANNOTATION].is_string()
            && shown["owner"].is_null()
            && self.paths.of("owner") == "spec.ownerRef"
        {
            patch.remove("owner");
        }
        // Merge the metadata annotation instead of replacing it, because it also holds what kubectl has recorded about
        // its own applies.
        let parsed = |all: &Value| serde_json::from_str(all[METADATA_ANNOTATION].as_str()?).ok();
        if let Some(annotations) = patch.get_mut("annotations")
            && annotations[METADATA_ANNOTATION] != shown["annotations"][METADATA_ANNOTATION]
            && let Some((mut merged, stated)) =
                parsed(&shown["annotations"]).zip(parsed(annotations))
        {
            api::kube::patch::merge(&mut merged, &stated);
            annotations[METADATA_ANNOTATION] = Value::to_string(&merged).into();
        }
        patch
    }

    /// If the document is a claim of a class that was saved from a running Milo, returns the class's key, and a copy of
    /// the document that names the claim's pool instead of the class.
    pub fn without_class(&self) -> Option<(Key, Self)> {
        let pool = self
            .defaults
            .get("pool")
            .filter(|_| !self.fields.contains_key("target"))?;
        let mut plain = self.clone();
        let class = Key {
            kind: Kind::Class,
            ..Key::pool(
                self.key.tenant.as_str(),
                plain.fields.remove("class")?.as_str()?,
            )?
        };
        plain.fields.remove("scope");
        plain.fields.insert("pool".to_owned(), pool.clone());
        Some((class, plain))
    }

    /// If the document describes a pool with `drain: true`, returns a copy without that field.
    pub fn undrained(&self) -> Option<Self> {
        let is_drained = self.fields.get("drain") == Some(&Value::Bool(true));
        let mut open = (self.key.kind == Kind::Pool && is_drained).then(|| self.clone())?;
        open.fields.remove("drain");
        Some(open)
    }

    /// Returns the pool whose VLAN this document's pool shares (`vlan.sameAs`), if any.
    pub fn vlan_source(&self) -> Option<Key> {
        let name = self.fields.get("vlan")?["sameAs"].as_str()?;
        Key::pool(self.key.tenant.as_str(), name)
    }

    /// Returns the object that this document depends on, if it names one: a claim's pool, or the parent of a pool or
    /// class.
    pub fn source(&self) -> Option<Key> {
        let field = match self.key.kind {
            Kind::Tenant => return None,
            Kind::Class => {
                let name = Name::new(self.fields.get("parent")?.as_str()?).ok()?;
                return Some(Key {
                    name,
                    ..self.key.clone()
                });
            }
            Kind::Pool => "parent",
            Kind::Claim => "pool",
        };
        let own = self.key.tenant.as_str();
        match self.fields.get(field)? {
            Value::String(name) => Key::pool(own, name),
            Value::Object(long) => {
                let tenant = long.get("tenant").and_then(Value::as_str);
                Key::pool(tenant.unwrap_or(own), long.get("name")?.as_str()?)
            }
            _ => None,
        }
    }
}

/// A validation error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidationError {
    /// The location of the document.
    pub location: DocumentLocation,
    /// The message: usually the field's path, the error and the allowed values.
    pub text: String,
}

impl ValidationError {
    /// An error for an invalid field.
    pub fn field(location: &DocumentLocation, field: &str, problem: &str, allowed: &str) -> Self {
        Self {
            location: location.clone(),
            text: format!("{}; allowed: {allowed}", field_message(field, problem)),
        }
    }
}

/// The documents that were read from files.
#[derive(Debug)]
pub struct Loaded {
    /// The validated documents, in the order in which their objects must be created.
    pub documents: Vec<ManifestDocument>,
    /// The `SliceConfig` documents in the files. Their pools and claims are also in `documents`.
    pub slices: Vec<Slice>,
    /// The names of the files without any document.
    pub empty: Vec<String>,
}

/// The documents that one `SliceConfig` has become.
#[derive(Debug)]
pub struct Slice {
    /// The parsed `SliceConfig`.
    pub manifest: SliceManifest,
    /// The key of the slice's pool.
    pub pool: Key,
    /// The keys of the claims for the slice's clusters.
    pub claims: BTreeSet<Key>,
}

/// Reads the files, validates all documents and orders them. `tenant` is the default tenant of pools and claims.
pub fn load(files: &[PathBuf], tenant: Option<&Name>) -> Result<Loaded, CliError> {
    let read::LoadedManifests {
        documents,
        empty_files,
    } = read::load_manifests(files)?;
    let total = documents.len();
    let validation = validate_documents(documents, tenant);
    for error in &validation.errors {
        let text = format!("error: {}: {}", error.location, error.text);
        output::note(&text);
    }
    let mut locations: Vec<&DocumentLocation> = validation
        .errors
        .iter()
        .map(|error| &error.location)
        .collect();
    locations.dedup();
    if !locations.is_empty() {
        return Err(CliError::Documents {
            failed: locations.len(),
            total,
        });
    }
    for note in &validation.notes {
        output::note(note);
    }
    Ok(Loaded {
        documents: order::sort_by_dependency(validation.documents),
        slices: validation.slices,
        empty: empty_files,
    })
}

/// Reads documents from a text instead of files.
pub fn of_text(text: &str, tenant: Option<&Name>) -> Result<Vec<ManifestDocument>, Vec<String>> {
    let mut raw = Vec::new();
    read::parse_manifest_documents("text", text, &mut raw)
        .map_err(|failure| vec![failure.to_string()])?;
    let validation = validate_documents(raw, tenant);
    if validation.errors.is_empty() {
        return Ok(order::sort_by_dependency(validation.documents));
    }
    let messages = validation.errors.into_iter();
    Err(messages
        .map(|error| format!("{}: {}", error.location, error.text))
        .collect())
}

/// Converts a list item to API fields without validating them, or returns all its errors.
pub fn fields_of(item: &Value) -> Result<Map<String, Value>, String> {
    let location = DocumentLocation {
        file: String::new(),
        document: 1,
        item: None,
    };
    let mut item = item.clone();
    // Drop `generateName`, which the envelope would refuse: the item's name is already resolved.
    if let Some(Value::Object(metadata)) = item.get_mut("metadata") {
        metadata.remove("generateName");
    }
    match envelope::unwrap_document(location, item) {
        Ok(unwrapped) => Ok(unwrapped.fields),
        Err(errors) => {
            let messages: Vec<String> = errors.into_iter().map(|error| error.text).collect();
            Err(messages.join("; "))
        }
    }
}

/// The result of validating all documents: the valid documents, the errors of the invalid ones, and notes for the user.
#[derive(Debug, Default)]
struct ManifestValidationResult {
    documents: Vec<ManifestDocument>,
    slices: Vec<Slice>,
    errors: Vec<ValidationError>,
    /// Notes for the user: how documents of other systems were converted, and which documents were skipped.
    notes: Vec<String>,
}

impl ManifestValidationResult {
    fn add_document(
        &mut self,
        unwrapped: UnwrappedDocument,
        tenant: Option<&Name>,
    ) -> Result<Key, Vec<ValidationError>> {
        let (document, conversion) = check::validate_document(unwrapped, tenant)?;
        let note = conversion.map(|conversion| format!("{}: {conversion}", document.location));
        self.notes.extend(note);
        let key = document.key.clone();
        self.documents.push(document);
        Ok(key)
    }

    fn add_slice(
        &mut self,
        location: &DocumentLocation,
        mut fields: Map<String, Value>,
        tenant: Option<&Name>,
    ) -> Result<(), Vec<ValidationError>> {
        fields.retain(|field, _| field != "apiVersion" && field != "kind");
        let envelope = envelope::split_envelope(location, fields)?;
        let (manifest, pool, claims) = kubeslice::unwrap_slice_config(location, envelope, tenant)?;
        let pool = self.add_document(pool, tenant)?;
        let claims = claims.into_iter().map(|it| self.add_document(it, tenant));
        let claims = claims.collect::<Result<_, _>>()?;
        self.slices.push(Slice {
            manifest,
            pool,
            claims,
        });
        Ok(())
    }
}

fn validate_documents(
    mut raw: Vec<(DocumentLocation, Value)>,
    tenant: Option<&Name>,
) -> ManifestValidationResult {
    let mut validation = ManifestValidationResult::default();
    vlan::mark_shared_ids(raw.iter_mut().map(|(_, value)| value));
    for (location, value) in raw {
        if value["status"]["phase"] == "Released" {
            validation
                .notes
                .push(format!("{location}: skipped: it was released"));
            continue;
        }
        let kind = value["kind"].as_str().unwrap_or_default();
        let is_slice = kubeslice::is_slice_config(value["apiVersion"].as_str(), kind);
        let added = match value {
            Value::Object(fields) if is_slice => validation.add_slice(&location, fields, tenant),
            value => envelope::unwrap_document(location, value)
                .and_then(|unwrapped| validation.add_document(unwrapped, tenant).map(drop)),
        };
        validation.errors.extend(added.err().unwrap_or_default());
    }
    validation
        .errors
        .extend(order::duplicate_document_errors(&validation.documents));
    validation
}

/// Removes `null` values at any depth.
fn without_nulls(fields: &Map<String, Value>) -> Value {
    let kept = fields.iter().filter(|(_, value)| !value.is_null());
    kept.map(|(field, value)| {
        let value = match value {
            Value::Object(inner) => without_nulls(inner),
            other => other.clone(),
        };
        (field.clone(), value)
    })
    .collect::<Map<String, Value>>()
    .into()
}

#[cfg(test)]
mod tests;
