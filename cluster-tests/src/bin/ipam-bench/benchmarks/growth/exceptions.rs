//! The operations whose cost may grow with the stored data although their response does not.

use anyhow::{Result, ensure};

use super::cases::{Case, KUBERNETES_LIST};
use crate::enterprise::LARGE_TENANT;

const LIMITS_PAGE: &str = include_str!("../../../../../../docs/reference/limits.md");

/// The parameters of a list that no index answers.
const UNINDEXED_FILTERS: [&str; 7] = [
    "labelSelector",
    "class",
    "space",
    "family",
    "purpose",
    "phase",
    "allocatedBefore",
];

/// The first cell of a row in the table of `limits.md`, and the test of whether that row covers a case.
type Exception = (&'static str, fn(&Case) -> bool);

const EXCEPTIONS: [Exception; 7] = [
    ("A list through the Kubernetes API", |case| {
        case.tenant == Some(LARGE_TENANT) && case.operation == KUBERNETES_LIST
    }),
    ("A list without an indexed filter", |case| {
        case.tenant == Some(LARGE_TENANT) && UNINDEXED_FILTERS.contains(&case.parameter)
    }),
    ("A text search", |case| {
        case.operation.starts_with("object_search")
            && (case.tenant.is_none_or(|tenant| tenant == LARGE_TENANT)
                || case.parameter == "history")
    }),
    ("A filtered list of all tenants", |case| {
        (case.operation.ends_with("_list_all") || case.operation == "tenant_list")
            && !case.parameter.is_empty()
    }),
    ("A filtered list of the audit log", |case| {
        case.operation == "change_list" && !case.parameter.is_empty()
    }),
    ("`/metrics`", |case| case.operation == "metrics_show"),
    ("An edit of a pool's next hops or name servers", |case| {
        case.operation == "pool_edit" && ["routes.gw", "dns"].contains(&case.parameter)
    }),
];

/// The name of the exception that covers a case, if any.
pub(super) fn find(case: &Case) -> Option<&'static str> {
    let found = EXCEPTIONS.iter().find(|(_, covers)| covers(case));
    found.map(|(name, _)| *name)
}

/// Fails unless `limits.md` states every exception.
pub(super) fn check_documented() -> Result<()> {
    for (name, _) in EXCEPTIONS {
        ensure!(
            LIMITS_PAGE.contains(&format!("\n| {name} |")),
            "limits.md has no row for: {name}"
        );
    }
    Ok(())
}
