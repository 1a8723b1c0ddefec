//! The intermediate form of a manifest document, after its Kubernetes envelope is removed and before it is validated.

use serde_json::{Map, Value};

use super::{DocumentLocation, Kind, Paths};

/// An unwrapped document that is not validated yet.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UnwrappedDocument {
    /// Where the document is in the input files.
    pub(super) location: DocumentLocation,
    /// The kind of object that the document describes.
    pub(super) kind: Kind,
    /// The tenant that the document names, if any.
    pub(super) tenant: Option<String>,
    /// The document's fields, under their API names.
    pub(super) fields: Map<String, Value>,
    /// Additional API fields that are sent only when the object is created.
    pub(super) defaults: Map<String, Value>,
    /// The block that the object already has in another system, such as Milo.
    pub(super) block: Option<Value>,
    /// Maps each API field to its path in the file, such as `name` to `metadata.name`, for error messages.
    pub(super) paths: Paths,
    /// For a document of another system, the text that names the original in the conversion note, such as
    /// `IPPool public`.
    pub(super) conversion: Option<String>,
}

impl UnwrappedDocument {
    /// Creates a document with these fields, and without defaults, a block, field paths or a conversion note.
    pub(super) fn new(
        location: DocumentLocation,
        kind: Kind,
        tenant: Option<String>,
        fields: Map<String, Value>,
    ) -> Self {
        Self {
            location,
            kind,
            tenant,
            fields,
            defaults: Map::new(),
            block: None,
            paths: Paths::default(),
            conversion: None,
        }
    }
}

/// The parts of a document's Kubernetes envelope that `ipamctl` uses.
#[derive(Debug)]
pub(super) struct KubernetesEnvelope {
    pub(super) metadata: ManifestMetadata,
    pub(super) spec: Map<String, Value>,
    /// The server-assigned status.
    pub(super) status: Value,
}

/// The fields of a document's `metadata` that `ipamctl` uses.
#[derive(Debug)]
pub(super) struct ManifestMetadata {
    pub(super) name: Option<Value>,
    pub(super) namespace: Option<String>,
    pub(super) labels: Option<Value>,
    pub(super) annotations: Option<Value>,
    pub(super) owner_references: Option<Value>,
}
