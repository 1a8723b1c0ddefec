//! The HTTP API of ipamd: routes, parameters, request and response types, and error codes.
//!
//! It is a separate crate so that the API can be read, tested and compared (`openapi.json`) without a server, and so that the
//! client depends on nothing else. It has no server, no socket and no clock.
//!
//! A request handler decodes the request, calls the state machine, and encodes the result. This crate does the first and the last:
//! [`requests`] turn bytes into the allocator's commands; [`reply`] and [`views`] turn its answers into JSON. Every failure is a
//! [`Problem`].

mod condition;
pub mod confusables;
pub mod diff;
pub mod fields;
pub mod headers;
pub mod host_labels;
mod inline_schemas;
mod json;
pub mod kube;
pub mod network_config;
pub mod node_cidrs;
pub mod openapi;
mod parse;
mod patch;
pub mod pem;
pub mod plural;
mod pool;
pub mod pool_selector;
pub mod problem;
pub mod proxy;
pub mod reply;
pub mod requests;
mod resource;
pub mod routes;
pub mod scalar;
mod selector;
pub mod sign_in;
mod validation;
pub mod views;
pub mod vlan;

pub use parse::address_range;
pub use problem::{Problem, Viewer};
pub use reply::Reply;
