//! Manifests for `ipamctl apply`: reads, validates and orders documents that describe tenants, pools and claims.
//!
//! 1. All documents are checked before any node is asked. All errors are reported at once, with file, document and field.
//! 2. Only what a server assigned (`status`, a `uid`) is ignored. An unknown field is an error.
//! 3. Tenants come first, then classes and pools, parents before children, then claims.

mod check;
mod envelope;
pub(crate) mod milo;
mod order;
mod read;
mod unwrapped;

use std::fmt;
use std::path::PathBuf;

use allocator::name::Name;
use allocator::prefix::Prefix;
use api::fields::METADATA_ANNOTATION;
use api::kube::metadata::NAMESPACE_ANNOTATION;
use api::problem::field_told;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::failure::Failure;
use crate::output;

pub(crate) use api::kube::translate::Paths;
pub(crate) use check::faults;
pub(crate) use envelope::of_another;

/// The kind of a document, in creation order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum Kind {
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
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Tenant => "tenant",
            Self::Class => "class",
            Self::Pool => "pool",
            Self::Claim => "claim",
        }
    }
}

/// The location of a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DocumentLocation {
    /// The file as it was named; `stdin` for `-`.
    pub(crate) file: String,
    /// Its number in the file, from 1.
    pub(crate) document: usize,
    /// Its position in a list, from 1, if it is in one.
    pub(crate) item: Option<usize>,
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
pub(crate) struct Key {
    /// Its kind.
    pub(crate) kind: Kind,
    /// Its tenant; for a tenant, its own name.
    pub(crate) tenant: Name,
    /// Its name.
    pub(crate) name: Name,
}

impl Key {
    /// The key of a pool; `None` if a name is invalid.
    pub(crate) fn pool(tenant: &str, name: &str) -> Option<Self> {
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
pub(crate) struct Document {
    /// Its location.
    pub(crate) place: DocumentLocation,
    /// The object that it describes.
    pub(crate) key: Key,
    /// The fields of the API, and `null` for those that are to be reset.
    pub(crate) fields: Map<String, Value>,
    /// Further fields for its creation.
    pub(crate) defaults: Map<String, Value>,
    /// The block in its status, as request fields.
    pub(crate) assigned: Map<String, Value>,
    /// The paths of the fields in the file.
    pub(crate) paths: Paths,
}

/// Request fields that the allocated block makes redundant.
const ASKED: &[&str] = &["prefixLength", "cidr", "within", "poolSelector"];

impl Document {
    /// The fields for creating the object, without those that are `null`.
    pub(crate) fn creation(&self) -> Value {
        let mut fields = without_nulls(&self.fields);
        if let (Value::Object(fields), false) = (&mut fields, self.assigned.is_empty()) {
            let needs_selector = !self.assigned.contains_key("pool");
            fields.retain(|field, _| {
                !ASKED.contains(&field.as_str()) || (needs_selector && field == "poolSelector")
            });
            fields.extend(self.assigned.clone());
        }
        for (field, value) in &self.defaults {
            fields[field] = value.clone();
        }
        fields
    }

    /// The fields as a merge patch for an existing object. If the object has the block in the document's status, the way in which
    /// either was requested is ignored.
    pub(crate) fn patch(&self, shown: &Value) -> Map<String, Value> {
        let mut patch = self.fields.clone();
        let status = &shown["status"];
        let has = [&status["allocatedCIDR"], &status["allocatedCIDRs"][0]];
        if self
            .assigned
            .get("cidr")
            .is_some_and(|block| has.contains(&block))
        {
            patch.retain(|field, _| !ASKED.contains(&field.as_str()) && field != "pool");
        }
        // A child pool that was created with its block matches a document with that block's length.
        let block = shown["cidr"]
            .as_str()
            .and_then(|block| block.parse::<Prefix>().ok());
        let length = patch.get("prefixLength");
        if self.key.kind == Kind::Pool
            && block
                .zip(length)
                .is_some_and(|(block, length)| *length == block.length())
        {
            patch.remove("prefixLength");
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
            && let Some((mut merged, stated)) =
                parsed(&shown["annotations"]).zip(parsed(annotations))
        {
            api::kube::patch::merge(&mut merged, &stated);
            annotations[METADATA_ANNOTATION] = Value::to_string(&merged).into();
        }
        patch
    }

    /// For a block of a class from a running Milo: its class, and the document as a claim of its pool.
    pub(crate) fn without_class(&self) -> Option<(Key, Self)> {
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
    pub(crate) fn undrained(&self) -> Option<Self> {
        let is_drained = self.fields.get("drain") == Some(&Value::Bool(true));
        let mut open = (self.key.kind == Kind::Pool && is_drained).then(|| self.clone())?;
        open.fields.remove("drain");
        Some(open)
    }

    /// The pool that it allocates from, if it names one; for a class, its parent.
    pub(crate) fn source(&self) -> Option<Key> {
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
pub(crate) struct ValidationError {
    /// The location of the document.
    pub(crate) place: DocumentLocation,
    /// The message: usually the field's path, the error and the allowed values.
    pub(crate) text: String,
}

impl ValidationError {
    /// An error for an invalid field.
    pub(crate) fn field(
        place: &DocumentLocation,
        field: &str,
        problem: &str,
        allowed: &str,
    ) -> Self {
        Self {
            place: place.clone(),
            text: format!("{}; allowed: {allowed}", field_told(field, problem)),
        }
    }
}

/// The documents that were read from files.
#[derive(Debug)]
pub(crate) struct Loaded {
    /// In creation order.
    pub(crate) documents: Vec<Document>,
    /// The names of the files without any document.
    pub(crate) empty: Vec<String>,
}

/// Reads the files, validates all documents and orders them. `tenant` is the default tenant of pools and claims.
pub(crate) fn load(files: &[PathBuf], tenant: Option<&Name>) -> Result<Loaded, Failure> {
    let read::Contents { documents, empty } = read::all(files)?;
    let total = documents.len();
    let judged = judge(documents, tenant);
    for fault in &judged.faults {
        let text = format!("error: {}: {}", fault.place, fault.text);
        output::note(&text);
    }
    let mut places: Vec<&DocumentLocation> =
        judged.faults.iter().map(|fault| &fault.place).collect();
    places.dedup();
    if !places.is_empty() {
        return Err(Failure::Documents {
            failed: places.len(),
            total,
        });
    }
    for note in &judged.notes {
        output::note(note);
    }
    Ok(Loaded {
        documents: order::sorted(judged.documents),
        empty,
    })
}

/// Reads documents from a text instead of files.
pub(crate) fn of_text(text: &str, tenant: Option<&Name>) -> Result<Vec<Document>, Vec<String>> {
    let mut raw = Vec::new();
    read::documents("text", text, &mut raw).map_err(|failure| vec![failure.to_string()])?;
    let judged = judge(raw, tenant);
    if judged.faults.is_empty() {
        return Ok(order::sorted(judged.documents));
    }
    let told = judged.faults.into_iter();
    Err(told
        .map(|fault| format!("{}: {}", fault.place, fault.text))
        .collect())
}

/// Converts a list item to API fields without validating them, or returns all its errors.
pub(crate) fn fields_of(item: &Value) -> Result<Map<String, Value>, String> {
    let place = DocumentLocation {
        file: String::new(),
        document: 1,
        item: None,
    };
    let mut item = item.clone();
    // The name is already resolved.
    if let Some(Value::Object(metadata)) = item.get_mut("metadata") {
        metadata.remove("generateName");
    }
    match envelope::open(place, item) {
        Ok(opened) => Ok(opened.fields),
        Err(faults) => {
            let told: Vec<String> = faults.into_iter().map(|fault| fault.text).collect();
            Err(told.join("; "))
        }
    }
}

/// Prints the notes and errors of documents.
#[derive(Debug, Default)]
struct Validation {
    documents: Vec<Document>,
    faults: Vec<ValidationError>,
    /// Prints how documents of other systems were converted.
    notes: Vec<String>,
}

fn judge(raw: Vec<(DocumentLocation, Value)>, tenant: Option<&Name>) -> Validation {
    let mut judged = Validation::default();
    for (place, value) in raw {
        if value["status"]["phase"] == "Released" {
            judged
                .notes
                .push(format!("{place}: skipped: it was released"));
            continue;
        }
        match envelope::open(place, value).and_then(|opened| check::check(opened, tenant)) {
            Ok((document, became)) => {
                let note = became.map(|became| format!("{}: {became}", document.place));
                judged.notes.extend(note);
                judged.documents.push(document);
            }
            Err(found) => judged.faults.extend(found),
        }
    }
    judged.faults.extend(order::twice(&judged.documents));
    judged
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
