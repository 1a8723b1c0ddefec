//! The route table: every HTTP operation, declared once. The router, the query parsers, the `OpenAPI` document and the docs page
//! are built from it.
//!
//! 1. An operation's id is `noun_verb`, unique, and never changes once released.
//! 2. `OpenAPI` and the router read the same path (`{tenant}`). A `{cidr}` at its end matches the rest of the path, including
//!    slashes.

mod parameters;
mod table;

use ipam_types::access::Permission;

use crate::problem::Code;

pub(crate) use parameters::{DRY_RUN, READING, RECOVERY};
pub use table::operations;

/// Maximum number of items on a page.
pub const LIMIT_MAX: u64 = 1_000;

/// One operation of the API.
#[derive(Debug, Clone, Copy)]
pub struct Operation {
    /// The operation's unique ID, of the form `noun_verb`, such as `claim_create`.
    pub id: &'static str,
    /// The operation's HTTP method.
    pub method: Method,
    /// The path, with its variable parts in braces.
    pub path: &'static str,
    /// The heading under which the API reference lists the operation.
    pub tag: &'static str,
    /// The authorization that the operation requires. It applies in the path's `{tenant}` or, if the path has none, in
    /// all tenants.
    pub needs: Needs,
    /// A one-line description of the operation, for the API reference.
    pub summary: &'static str,
    /// Query parameters and headers. Path parameters are derived from the path.
    pub parameters: &'static [&'static [Parameter]],
    /// Schema of the request body, if there is one.
    pub request: Option<&'static str>,
    /// The success responses.
    pub responses: &'static [Response],
    /// Error codes specific to this operation, in addition to [`Operation::codes_of_every_operation`].
    pub problems: &'static [Code],
}

/// The authorization that an operation requires while access control is enabled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// No authentication.
    Nothing,
    /// Any authenticated caller. The response omits objects that the caller may not see.
    Credential,
    /// A caller with this permission.
    Permission(Permission),
}

/// An HTTP method.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Method {
    /// `GET`, which reads objects.
    Get,
    /// `POST`, which creates an object or runs an action.
    Post,
    /// `PATCH`, which edits an object.
    Patch,
    /// `DELETE`, which deletes or releases an object.
    Delete,
}

impl Method {
    /// Returns the method's name as HTTP writes it, such as `GET`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Post => "POST",
            Self::Patch => "PATCH",
            Self::Delete => "DELETE",
        }
    }

    /// The methods to list in `Allow`: every `GET` route also serves `HEAD`.
    pub const fn allowed(self) -> &'static [&'static str] {
        match self {
            Self::Get => &["GET", "HEAD"],
            Self::Post => &["POST"],
            Self::Patch => &["PATCH"],
            Self::Delete => &["DELETE"],
        }
    }
}

/// A query parameter or a header.
#[derive(Debug, Clone, Copy)]
pub struct Parameter {
    /// The name of the query parameter or header, such as `dryRun`.
    pub name: &'static str,
    /// Whether the parameter is sent in the query string or as a header.
    pub place: ParameterLocation,
    /// The values that the parameter accepts.
    pub values: Values,
    /// The parameter's description in the API reference.
    pub doc: &'static str,
}

/// Where in the request a parameter is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParameterLocation {
    /// In the query string.
    Query,
    /// In a header.
    Header,
}

/// What values a parameter takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Values {
    /// Any text of the documented form.
    Text,
    /// Text that every request must include.
    Needed,
    /// `true` or `false`.
    Flag,
    /// Whole numbers, both bounds included.
    Number {
        /// The smallest allowed number.
        min: u64,
        /// The largest allowed number.
        max: u64,
    },
    /// Any one of the listed words.
    Words(&'static [&'static str]),
}

/// A success response.
#[derive(Debug, Clone, Copy)]
pub struct Response {
    /// The HTTP status code.
    pub status: u16,
    /// The response's description in the API reference, which says when the response is returned.
    pub doc: &'static str,
    /// The format and schema of the response's body.
    pub body: ResponseBody,
}

/// The body of a success response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResponseBody {
    /// A JSON document of the named schema.
    Json(&'static str),
    /// A page of a list whose items have the named schema.
    ListOf(&'static str),
    /// An endless stream of server-sent events whose data has the named schema.
    EventsOf(&'static str),
    /// A body of the given media type, without a named schema.
    Other(&'static str),
}

impl Operation {
    /// The error codes that any operation under `/v1` may return.
    pub const fn codes_of_every_operation() -> &'static [Code] {
        &[
            Code::InvalidParameter,
            Code::TooBusy,
            Code::InternalError,
            Code::NoLeader,
            Code::Stopping,
        ]
    }

    /// The path as axum's router takes it: `{cidr}` at the end becomes `{*cidr}`.
    pub fn router_path(&self) -> String {
        match self.path.strip_suffix("{cidr}") {
            Some(before) => format!("{before}{{*cidr}}"),
            None => self.path.to_owned(),
        }
    }

    /// The names of the path's variable parts, in order.
    pub fn path_parameters(&self) -> impl Iterator<Item = &'static str> {
        self.path
            .split('/')
            .filter_map(|part| part.strip_circumfix('{', '}'))
    }

    /// Returns the operation's query parameters and headers.
    pub fn query_and_headers(&self) -> impl Iterator<Item = &'static Parameter> {
        self.parameters.iter().copied().flatten()
    }

    /// Whether the operation accepts the header `name`.
    pub fn takes_header(&self, name: &str) -> bool {
        self.query_and_headers()
            .any(|parameter| parameter.place == ParameterLocation::Header && parameter.name == name)
    }

    /// Whether the operation changes the state. An operation that needs no authentication, such as the sign-in, never
    /// does, even if it is a `POST`.
    pub const fn is_mutation(&self) -> bool {
        !matches!(self.method, Method::Get) && !matches!(self.needs, Needs::Nothing)
    }

    /// All error codes that the operation may return.
    pub fn codes(&self) -> Vec<Code> {
        let mut codes = self.problems.to_vec();
        let general: &[Code] = if self.path.starts_with("/v1/") {
            Self::codes_of_every_operation()
        } else {
            &[]
        };
        codes.extend_from_slice(general);
        match self.needs {
            Needs::Nothing => {}
            Needs::Credential => codes.push(Code::Unauthenticated),
            Needs::Permission(_) => codes.extend([Code::Unauthenticated, Code::Forbidden]),
        }
        if self.request.is_some() {
            codes.extend_from_slice(&[
                Code::InvalidJson,
                Code::RequestTimeout,
                Code::TooLarge,
                Code::UnsupportedMediaType,
                Code::InvalidField,
            ]);
        }
        let through_the_log = self.is_mutation() && self.path.starts_with("/v1/");
        codes.extend(through_the_log.then_some(Code::OutcomeUnknown));
        codes.extend((!self.is_mutation() && self.path.starts_with("/v1/")).then_some(Code::Stale));
        codes.sort();
        codes.dedup();
        codes
    }
}

/// Returns the operation with the given ID, such as `claim_create`.
pub fn operation(id: &str) -> Option<&'static Operation> {
    operations().find(|operation| operation.id == id)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn operation_ids_and_routes_are_unique() {
        let ids: BTreeSet<_> = operations().map(|operation| operation.id).collect();
        let routes: BTreeSet<_> = operations()
            .map(|operation| (operation.path, operation.method))
            .collect();
        assert_eq!(
            (ids.len(), routes.len()),
            (operations().count(), operations().count())
        );
        for operation in operations() {
            let (noun, verb) = operation.id.split_once('_').unwrap();
            assert!(!noun.is_empty() && !verb.is_empty(), "{}", operation.id);
        }
    }

    #[test]
    fn cidr_parameter_captures_the_rest_of_the_path() {
        let lookup = operation("lookup_show").unwrap();
        assert_eq!(lookup.path, "/v1/tenants/{tenant}/lookup/{cidr}");
        assert_eq!(lookup.router_path(), "/v1/tenants/{tenant}/lookup/{*cidr}");
        assert_eq!(
            lookup.path_parameters().collect::<Vec<_>>(),
            ["tenant", "cidr"]
        );
        assert_eq!(
            operation("pool_tree").unwrap().router_path(),
            "/v1/tenants/{tenant}/pools/{pool}/tree"
        );
    }

    #[test]
    fn every_mutation_has_a_dry_run() {
        for operation in operations().filter(|one| one.is_mutation()) {
            let dry = operation
                .query_and_headers()
                .any(|parameter| parameter.name == "dryRun");
            assert!(dry, "{}", operation.id);
        }
    }
}
