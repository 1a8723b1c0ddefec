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
use ipam_types::legacy::{self, METADATA_ANNOTATION, NAMESPACE_ANNOTATION};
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
    /// The word in messages and names.
    pub fn word(self) -> &'static str {
        match self {
            Self::Tenant => "tenant",
            Self::Class => "class",
            Self::Pool => "pool",
            Self::Claim => "claim",
        }
    }

    /// The fields of its documents.
    pub fn fields(self) -> Fields {
        match self {
            Self::Tenant => TenantCreate::FIELDS,
            Self::Class => ClassCreate::FIELDS,
            Self::Pool => PoolCreate::FIELDS,
            Self::Claim => ClaimCreate::FIELDS,
        }
    }
}

/// The location of a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DocumentLocation {
    /// The file as it was named; `stdin` for `-`.
    pub file: String,
    /// Its number in the file, from 1.
    pub document: usize,
    /// Its position in a list, from 1, if it is in one.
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

/// The identity of an object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// Its kind.
    pub kind: Kind,
    /// Its tenant; for a tenant, its own name.
    pub tenant: Name,
    /// Its name.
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
    /// Its location.
    pub location: DocumentLocation,
    /// The object that it describes.
    pub key: Key,
    /// The fields of the API, and `null` for those that are to be reset.
    pub fields: Map<String, Value>,
    /// Further fields for its creation.
    pub defaults: Map<String, Value>,
    /// The block in its status, as request fields.
    pub assigned: Map<String, Value>,
    /// The paths of the fields in the file.
    pub paths: Paths,
}

/// Request fields that the allocated block makes redundant.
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

    /// The merge patch that gives an existing object the document's fields. It has only those that differ.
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
                legacy::POOL_KEYS
            }
            Kind::Claim => legacy::CLAIM_KEYS,
            Kind::Tenant | Kind::Class => return patch,
        };
        for (field, keys) in [("labels", keys.labels), ("annotations", keys.annotations)] {
            if self.fields.get(field).is_some_and(Value::is_null) {
                diff::keep_legacy_keys(&mut patch, field, keys);
            }
        }
        patch
    }

    /// An object with those marks of its status as fields that the document states, so that they can be compared.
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

    /// The fields that apply to an existing object. If the object has the block in the document's status, the way in which either
    /// was requested is ignored.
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
        // The Kubernetes API keeps `spec.ownerRef` without making it the owner.
        if shown["annotations"][NAMESPACE_ANNOTATION].is_string()
            && shown["owner"].is_null()
            && self.paths.of("owner") == "spec.ownerRef"
        {
            patch.remove("owner");
        }
        // This annotation also holds what kubectl has recorded about its own applies.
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

    /// For a block of a class from a running Milo: its class, and the document as a claim of its pool.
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

    /// The document of a drained pool, without the drain.
    pub fn undrained(&self) -> Option<Self> {
        let is_drained = self.fields.get("drain") == Some(&Value::Bool(true));
        let mut open = (self.key.kind == Kind::Pool && is_drained).then(|| self.clone())?;
        open.fields.remove("drain");
        Some(open)
    }

    /// The pool whose VLAN it shares.
    pub fn vlan_source(&self) -> Option<Key> {
        let name = self.fields.get("vlan")?["sameAs"].as_str()?;
        Key::pool(self.key.tenant.as_str(), name)
    }

    /// The pool that it allocates from, if it names one; for a class, its parent.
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
    /// In creation order.
    pub documents: Vec<ManifestDocument>,
    /// The slices among them.
    pub slices: Vec<Slice>,
    /// The names of the files without any document.
    pub empty: Vec<String>,
}

/// The documents that one `SliceConfig` has become.
#[derive(Debug)]
pub struct Slice {
    /// The `SliceConfig`.
    pub manifest: SliceManifest,
    /// Its pool.
    pub pool: Key,
    /// The claims of its clusters.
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
    // The name is already resolved.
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

/// The valid documents, with the errors and notes of all.
#[derive(Debug, Default)]
struct ManifestValidationResult {
    documents: Vec<ManifestDocument>,
    slices: Vec<Slice>,
    errors: Vec<ValidationError>,
    /// How documents of other systems were converted.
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
