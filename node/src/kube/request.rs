//! A request to the Kubernetes API: the objects and the verb that its path and method name, and helpers that all verbs
//! use.

use api::kube::format::Format;
use api::kube::options::{Query, ReleasedBlocks, Selection};
use api::kube::{Status, Subject, VERSION, metadata};
use axum::body::Body;
use axum::response::Response;
use hyper::header::HeaderValue;
use hyper::{Method, StatusCode};
use ipam_types::access::Permission;
use ipam_types::name::Name;
use serde_json::Value;

use super::resource::ResourceKind;
use crate::http::Server;
use crate::http::answer::{self, HandlerError};
use crate::http::budget::{OBJECT_RESERVATION_BYTES, POOL_RESERVATION_BYTES};
use crate::http::call::ApiRequest;

/// The object or collection that a path names.
#[derive(Debug)]
pub(super) struct ResourcePath {
    pub(super) resource: ResourceKind,
    pub(super) namespace: Option<String>,
    /// The object's name. Empty if the path names a collection.
    pub(super) name: String,
}

/// The Kubernetes verb of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KubeVerb {
    Get,
    List,
    Watch,
    Create,
    Update,
    Patch,
    Delete,
    DeleteCollection,
}

/// An authorized request.
#[derive(Debug)]
pub(super) struct KubeRequest<'a> {
    pub(super) server: &'a Server,
    pub(super) call: &'a ApiRequest,
    pub(super) tenant: Name,
    pub(super) target: ResourcePath,
    pub(super) query: Query,
    pub(super) format: Format,
    /// Whether the request came through a kube-apiserver.
    pub(super) is_aggregated: bool,
}

impl ResourcePath {
    /// Parses `apis/GROUP/VERSION/[namespaces/NAMESPACE/]PLURAL[/NAME]`.
    pub(super) fn parse(path: &str) -> Option<Self> {
        let segments: Vec<&str> = path.split('/').take(8).collect();
        let ["apis", group, VERSION, rest @ ..] = &segments[..] else {
            return None;
        };
        let (namespace, rest) = match rest {
            ["namespaces", namespace, rest @ ..] if metadata::is_namespace(namespace) => {
                (Some(*namespace), rest)
            }
            rest => (None, rest),
        };
        let (plural, name) = match rest {
            [plural] => (*plural, ""),
            [plural, name] if !name.is_empty() => (*plural, *name),
            _ => return None,
        };
        let mut all = ResourceKind::ALL.iter().copied();
        let resource = all
            .find(|resource| resource.kind().group == *group && resource.kind().plural == plural)?;
        // Refuse a namespace for a cluster-scoped kind: RBAC in a namespace must not reach pools. Also refuse a
        // namespaced object's name without a namespace, which would match in any namespace.
        let is_in_scope = if resource.kind().is_namespaced {
            namespace.is_some() || name.is_empty()
        } else {
            namespace.is_none()
        };
        is_in_scope.then(|| Self {
            resource,
            namespace: namespace.map(str::to_owned),
            name: name.to_owned(),
        })
    }

    /// The verb of a request for this path.
    pub(super) fn verb(&self, method: &Method, query: &Query) -> Result<KubeVerb, Status> {
        let kind = self.resource.kind();
        let is_writable = self.namespace.is_some() || !kind.is_namespaced;
        let verb = match (method.as_str(), self.name.is_empty()) {
            ("GET", true) if query.flag("watch")? == Some(true) => Some(KubeVerb::Watch),
            ("GET", true) => Some(KubeVerb::List),
            ("GET", false) => Some(KubeVerb::Get),
            ("POST", true) if is_writable => Some(KubeVerb::Create),
            ("PUT", false) => Some(KubeVerb::Update),
            ("PATCH", false) => Some(KubeVerb::Patch),
            ("DELETE", false) => Some(KubeVerb::Delete),
            ("DELETE", true) if is_writable => Some(KubeVerb::DeleteCollection),
            _ => None,
        };
        verb.filter(|verb| kind.verbs.contains(&verb.name()))
            .ok_or_else(|| {
                let (resource, verbs) = (kind.resource(), kind.verbs.join(", "));
                Status::new(
                    405,
                    format!("{method} is not allowed at this path; {resource} support: {verbs}"),
                )
            })
    }
}

impl KubeVerb {
    /// The verb's name in Kubernetes' discovery documents.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::List => "list",
            Self::Watch => "watch",
            Self::Create => "create",
            Self::Update => "update",
            Self::Patch => "patch",
            Self::Delete => "delete",
            Self::DeleteCollection => "deletecollection",
        }
    }

    /// The memory to reserve for a write with this verb. A write holds several copies of its object as JSON values,
    /// which are larger than their text.
    pub(super) fn write_memory_bytes(self, resource: ResourceKind) -> usize {
        match (self, resource) {
            (_, ResourceKind::SliceConfigs) => 2 * POOL_RESERVATION_BYTES,
            (Self::Create, _) => OBJECT_RESERVATION_BYTES,
            (_, ResourceKind::Pools | ResourceKind::Slices) => 4 * POOL_RESERVATION_BYTES,
            (Self::DeleteCollection, _) | (_, ResourceKind::Classes) => POOL_RESERVATION_BYTES,
            (_, ResourceKind::Claims | ResourceKind::Allocations | ResourceKind::Workers) => {
                4 * OBJECT_RESERVATION_BYTES
            }
        }
    }

    /// The least permission that this verb needs on a resource. The state machine checks each command again.
    pub(super) fn permission(self, resource: ResourceKind) -> Permission {
        match (self, resource) {
            (Self::Get | Self::List | Self::Watch, _) => Permission::Read,
            (Self::Update | Self::Patch, ResourceKind::SliceConfigs)
            | (_, ResourceKind::Claims | ResourceKind::Allocations) => Permission::Claim,
            _ => Permission::Manage,
        }
    }
}

impl KubeRequest<'_> {
    /// Describes the object `name` of the requested kind, for error messages.
    pub(super) fn error_subject<'n>(&self, name: &'n str) -> Subject<'n> {
        Subject {
            kind: self.target.resource.kind(),
            name,
        }
    }

    /// Returns the objects that a list or watch selects. Kubernetes' own controllers ask only for metadata, so such a
    /// request includes pools' aliases, for the garbage collector. In a namespace it omits released blocks, for the
    /// namespace controller.
    pub(super) fn selection(&self) -> Result<Selection, Status> {
        let mut selection = self.query.selection(
            self.target.resource.kind(),
            self.target.namespace.as_deref(),
        )?;
        selection.with_aliases = self.format == Format::Metadata;
        if self.format == Format::Metadata && self.target.namespace.is_some() {
            selection.released_blocks = ReleasedBlocks::None;
        }
        Ok(selection)
    }

    /// Builds the response with one object, in the format that the client accepts.
    pub(super) fn respond(&self, status: StatusCode, object: Value) -> Response {
        let now_ms = self.server.access().wall_ms();
        json_value_response(
            status,
            &self
                .format
                .single(self.target.resource.kind(), object, now_ms),
        )
    }
}

/// Builds a response from a JSON value.
pub(super) fn json_value_response(status: StatusCode, document: &Value) -> Response {
    raw_json_response(
        status,
        serde_json::to_vec(document).expect("a value is JSON"),
    )
}

/// Builds a response from a body that is already encoded as JSON.
pub(super) fn raw_json_response(status: StatusCode, body: impl Into<Body>) -> Response {
    answer::raw_response(status, HeaderValue::from_static("application/json"), body)
}

impl From<HandlerError> for Status {
    fn from(failure: HandlerError) -> Self {
        (*failure.problem).into()
    }
}
