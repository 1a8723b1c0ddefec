//! The intermediate form of a manifest document, after its Kubernetes envelope is removed and before it is validated.

use serde_json::{Map, Value};

use super::{DocumentLocation, Kind, Paths};

/// An unwrapped document that is not validated yet.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UnwrappedDocument {
    /// Its location.
    pub(super) location: DocumentLocation,
    /// Its kind.
    pub(super) kind: Kind,
    /// Its tenant, if it names one.
    pub(super) tenant: Option<String>,
    /// The fields of the API.
    pub(super) fields: Map<String, Value>,
    /// Further fields for its creation.
    pub(super) defaults: Map<String, Value>,
    /// The block that it has in another system.
    pub(super) block: Option<Value>,
    /// The paths of the fields in the file.
    pub(super) paths: Paths,
    /// How it was converted, if it is from another system.
    pub(super) conversion: Option<String>,
}

impl UnwrappedDocument {
    /// A document that has only these fields.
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

/// The relevant parts of an envelope.
#[derive(Debug)]
pub(super) struct KubernetesEnvelope {
    pub(super) metadata: ManifestMetadata,
    pub(super) spec: Map<String, Value>,
    /// The server-assigned status.
    pub(super) status: Value,
}

/// The relevant metadata.
#[derive(Debug)]
pub(super) struct ManifestMetadata {
    pub(super) name: Option<Value>,
    pub(super) namespace: Option<String>,
    pub(super) labels: Option<Value>,
    pub(super) annotations: Option<Value>,
    pub(super) owner_references: Option<Value>,
}
