//! The HTTP contract of ipamd: paths, parameters, documents and codes.
//!
//! It is a crate of its own, so that the contract can be read, tested and compared (`openapi.json`) without a server, and the
//! client knows no more than the contract says. It has no server, no socket and no clock.
//!
//! A request handler decodes, asks the core, and encodes. This crate does the first and the last: [`requests`] turn bytes into
//! the allocator's commands; [`reply`] and [`views`] turn its answers into documents. Every failure is a [`Problem`].

pub mod confusables;
pub mod docs;
pub mod fields;
pub mod headers;
mod json;
pub mod network_config;
pub mod openapi;
mod parse;
mod patch;
pub mod pem;
pub mod plural;
pub mod pool_selector;
pub mod problem;
pub mod reply;
pub mod requests;
mod resource;
pub mod routes;
pub mod scalar;
mod selector;
mod validation;
pub mod views;

pub use problem::{Problem, Viewer};
pub use reply::Reply;

// Names of 0.2.0, which programs that use `ipam-client` may still have.
#[doc(hidden)]
pub use network_config as handout;
