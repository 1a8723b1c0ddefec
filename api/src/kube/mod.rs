//! The Kubernetes API of ipamd: Milo's and `KubeSlice`'s kinds, as views of pools and claims.
//!
//! Objects are JSON values. A [`Kind`] describes its fields and columns in tables, from which discovery, the OpenAPI documents
//! and the check for unknown fields follow.
//!
//! 1. An object is never stored. [`translate`] turns it into the fields of a `/v1` request, and each kind's module renders it
//!    from a view of the state. So both APIs have the same rules.
//! 2. Whatever has no field in ipamd is kept in the annotations that [`metadata`] reserves, or in a slice's record.
//! 3. A claim without such an annotation is shown in the namespace `default`, and cannot be changed through this API.

mod class_fields;
pub mod discovery;
pub mod format;
pub mod ip_allocation;
pub mod ip_claim;
pub mod ip_class;
pub mod ip_pool;
mod kind;
pub mod managed_fields;
pub mod metadata;
pub mod options;
pub mod patch;
mod paths;
pub mod saved;
pub mod schema;
pub mod slice_config;
pub mod slice_ipam;
pub mod slice_manifest;
mod status;
pub mod translate;
pub mod worker_slice_config;

pub use kind::{KUBESLICE, Kind, MILO, VERSION};
pub use status::{Status, Subject};

/// The issuer in role bindings for the users and groups that a kube-apiserver has authenticated.
pub const FRONT_PROXY_ISSUER: &str = "front-proxy";
