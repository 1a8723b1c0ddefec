//! A document without its envelope.

use serde_json::{Map, Value};

use super::{DocumentLocation, Kind, Paths};

/// A document out of its envelope, not checked yet.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Opened {
    /// Where it stands.
    pub(crate) place: DocumentLocation,
    /// What it describes.
    pub(crate) kind: Kind,
    /// Its tenant, where it states one.
    pub(crate) tenant: Option<String>,
    /// The fields of the API.
    pub(crate) fields: Map<String, Value>,
    /// How the file writes them.
    pub(crate) paths: Paths,
    /// What was made of it, where it is of another system.
    pub(crate) became: Option<String>,
}

/// The parts of an envelope that say something.
#[derive(Debug)]
pub(super) struct Envelope {
    pub(super) metadata: Metadata,
    pub(super) spec: Map<String, Value>,
    /// What the server said of it.
    pub(super) status: Value,
}

/// What of the metadata says something.
#[derive(Debug)]
pub(super) struct Metadata {
    pub(super) name: Option<Value>,
    pub(super) namespace: Option<String>,
    pub(super) labels: Option<Value>,
    pub(super) annotations: Option<Value>,
}
