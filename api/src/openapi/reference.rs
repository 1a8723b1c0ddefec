//! The parts of the `OpenAPI` document that organize the reference: its sections, the roles, and the catalogue of errors.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::problem::{CATALOGUE, Code};
use crate::routes::{Needs, Operation, operations};

/// The sections of the API reference: each tag of the route table with its description. The sections that most clients
/// need come first.
#[rustfmt::skip]
const SECTIONS: [(&str, &str); 13] = [
    ("Claims", "A claim is a named request for a block, which is a single address or a subnet. The claim holds its block until it is released or its lease ends."),
    ("Pools", "A pool is a range of addresses from which claims and child pools get their blocks."),
    ("Events", "Every change is an event. A watch streams the events as they happen, and the lists show past ones."),
    ("Tenants", "A tenant owns pools and claims. Different tenants may use the same addresses."),
    ("Allocations", "An allocation is a block that a claim or a child pool holds. These operations start from the address instead of the name."),
    ("Owners", "An owner is the host or program that a claim names in `owner`. These operations release the blocks of owners that are gone."),
    ("Search", "Finds objects by their text or address."),
    ("Classes", "A class is a kind of address, such as `public`. A claim that names a class leaves the choice of the pool to ipamd."),
    ("Changes of the plan", "These operations restructure pools while their claims keep their blocks."),
    ("Access", "Tokens and bindings grant roles. The roles are `viewer`, `user`, `operator` and `admin`, and each includes those before it."),
    ("Cluster", "The members, backups and settings of the cluster."),
    ("Recovery after a restore", "A restore closes every pool, because the backup lacks later allocations. The pools open when the recovery ends."),
    ("Health and documents", "These routes are outside `/v1`, and each node answers them for itself."),
];

/// The errors that come before a request reaches any operation.
const ROUTING_ERRORS: [Code; 3] = [
    Code::NotFound,
    Code::MethodNotAllowed,
    Code::HeadersTooLarge,
];

/// Returns the `OpenAPI` document's tags. Each tag lists its operations in the order of the route table, because the
/// document's paths are in alphabetical order.
pub(super) fn tags() -> Vec<Value> {
    let tag = |(name, description): (&str, &str)| {
        let own = operations().filter(|operation| operation.tag == name);
        let ids: Vec<&str> = own.map(|operation| operation.id).collect();
        json!({ "name": name, "description": description, "x-operations": ids })
    };
    SECTIONS.map(tag).into()
}

/// Every error code. A code is `shared` if its cause is common to many operations, as that of `no_leader` is.
pub(super) fn errors() -> Vec<Value> {
    let mut shared = BTreeSet::from(ROUTING_ERRORS);
    for operation in operations() {
        let general = Operation {
            problems: &[],
            ..*operation
        };
        shared.extend(general.codes());
    }
    let errors = CATALOGUE.iter().map(|entry| {
        json!({
            "code": entry.name,
            "status": entry.status,
            "title": entry.title,
            "description": entry.doc,
            "shared": shared.contains(&entry.code),
        })
    });
    errors.collect()
}

/// The codes that an operation returns in addition to the shared ones.
pub(super) fn own_error_codes(operation: &Operation) -> Vec<&'static str> {
    let general = Operation {
        problems: &[],
        ..*operation
    }
    .codes();
    let own = operation
        .codes()
        .into_iter()
        .filter(|code| !general.contains(code));
    own.map(|code| code.entry().name).collect()
}

/// The role that an operation needs, as a sentence.
pub(super) fn describe_access(operation: &Operation) -> String {
    match operation.needs {
        Needs::Nothing => "Needs no token.".to_owned(),
        Needs::Credential => "Needs any valid token.".to_owned(),
        Needs::Permission(permission) if operation.path.contains("{tenant}") => {
            format!("Needs the role `{}`.", permission.role())
        }
        Needs::Permission(permission) => {
            format!("Needs the role `{}` in all tenants.", permission.role())
        }
    }
}
