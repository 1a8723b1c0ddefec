//! The HTTP handlers: one file per resource and one function per operation. Each decodes the request, calls the replica and encodes
//! the result; policy is decided elsewhere.

mod access;
mod all_tenants;
mod allocations;
mod backup;
mod backup_log;
mod batch;
mod claims;
mod classes;
mod cluster;
mod documents;
mod event_list;
mod events;
mod health;
mod history;
mod lookup;
mod owners;
mod plans;
mod pools;
mod recovery;
mod search;
mod settings;
mod tenants;
mod time;

use std::future::ready;

use futures::FutureExt;

use super::middleware::{OperationHandler, OperationKind};

/// Generates `handler_for_operation` from a table of operations, kinds and functions.
macro_rules! handlers {
    ($($operation:literal $kind:ident $function:path;)*) => {
        /// The handler of an operation.
        pub(super) fn handler_for_operation(operation: &str) -> Option<(OperationKind, OperationHandler)> {
            Some(match operation {
                $($operation => (OperationKind::$kind, |server, call| Box::pin($function(server, call))),)*
                _ => return sync_handler_for_operation(operation),
            })
        }
    };
}

handlers! {
    "tenant_create" Mutation tenants::tenant_create;
    "tenant_list" Read tenants::tenant_list;
    "tenant_show" Read tenants::tenant_show;
    "tenant_edit" Mutation tenants::tenant_edit;
    "tenant_delete" Mutation tenants::tenant_delete;
    "pool_create" Mutation pools::pool_create;
    "object_search" Read search::object_search;
    "object_search_all" Read search::object_search_all;
    "pool_list" Read pools::pool_list;
    "pool_list_all" Read all_tenants::pool_list_all;
    "pool_show" Read pools::pool_show;
    "pool_edit" Mutation pools::pool_edit;
    "pool_delete" Mutation pools::pool_delete;
    "pool_free" Read pools::pool_free;
    "pool_map" Read pools::pool_map;
    "pool_cells" Read pools::pool_cells;
    "pool_tree" Read pools::pool_tree;
    "pool_resize" Mutation plans::pool_resize;
    "pool_split" Mutation plans::pool_split;
    "pool_merge" Mutation plans::pool_merge;
    "pool_move" Mutation plans::pool_move;
    "pool_insert" Mutation plans::pool_insert;
    "pool_rename" Mutation plans::pool_rename;
    "alias_delete" Mutation plans::alias_delete;
    "claim_grow" Mutation plans::claim_grow;
    "claim_handover" Mutation plans::claim_handover;
    "claim_rename" Mutation plans::claim_rename;
    "claim_move" Mutation plans::claim_move;
    "claim_restore" Mutation claims::claim_restore;
    "class_create" Mutation classes::class_create;
    "class_list" Read classes::class_list;
    "class_show" Read classes::class_show;
    "class_edit" Mutation classes::class_edit;
    "class_delete" Mutation classes::class_delete;
    "claim_create" NamedByKey claims::claim_create;
    "claim_list" Read claims::claim_list;
    "claim_list_all" Read all_tenants::claim_list_all;
    "claim_show" Read claims::claim_show;
    "claim_edit" Mutation claims::claim_edit;
    "claim_release" Mutation claims::claim_release;
    "claim_confirm" Mutation claims::claim_confirm;
    "claim_renew" Mutation claims::claim_renew;
    "batch_apply" Mutation batch::batch_apply;
    "allocation_list" Read allocations::allocation_list;
    "allocation_list_all" Read all_tenants::allocation_list_all;
    "allocation_show" Read allocations::allocation_show;
    "allocation_delete" Mutation allocations::allocation_delete;
    "allocation_reclaim" Mutation allocations::allocation_reclaim;
    "lookup_show" Read lookup::lookup_show;
    "history_list" Read history::history_list;
    "history_list_all" Read history::history_list_all;
    "claim_changes" Read history::claim_changes;
    "pool_changes" Read history::pool_changes;
    "event_list" Read event_list::event_list;
    "event_watch" Read events::event_watch;
    "event_watch_all" Read events::event_watch_all;
    "owner_release" Mutation owners::owner_release;
    "owners_reconcile" Mutation owners::owners_reconcile;
    "whoami_show" Read access::whoami_show;
    "sign_in_show" Read access::sign_in_show;
    "sign_in_exchange" Read access::sign_in_exchange;
    "token_create" Mutation access::token_create;
    "token_list" Read access::token_list;
    "token_revoke" Mutation access::token_revoke;
    "binding_create" Mutation access::binding_create;
    "binding_list" Read access::binding_list;
    "binding_delete" Mutation access::binding_delete;
    "change_list" Read history::change_list;
    "cluster_show" Read cluster::cluster_show;
    "recovery_show" Read recovery::recovery_show;
    "recovery_end" Mutation recovery::recovery_end;
    "tenant_recovery_show" Read recovery::tenant_recovery_show;
    "recovery_report" Mutation recovery::recovery_report;
    "pool_open" Mutation recovery::pool_open;
    "time_correct" Mutation time::time_correct;
    "settings_show" Read settings::settings_show;
    "settings_edit" Mutation settings::settings_edit;
    "digest_show" Read cluster::digest_show;
    "member_add" Mutation cluster::member_add;
    "member_promote" Mutation cluster::member_promote;
    "member_remove" Mutation cluster::member_remove;
    "member_lead" Mutation cluster::member_lead;
    "backup_show" Read backup::backup_show;
    "backup_log_show" Read backup_log::backup_log_show;
    "member_rebuild" Mutation cluster::member_rebuild;
    "cluster_upgrade" Mutation cluster::cluster_upgrade;
    "clock_advance" Mutation cluster::clock_advance;
    "metrics_show" Probe health::metrics_show;
}

/// Returns the kind and handler of an operation whose handler function is synchronous.
fn sync_handler_for_operation(operation: &str) -> Option<(OperationKind, OperationHandler)> {
    Some(match operation {
        "livez_show" => (OperationKind::Probe, |server, call| {
            ready(health::livez_show(server, &call)).boxed()
        }),
        "readyz_show" => (OperationKind::Probe, |server, call| {
            ready(health::readyz_show(server, &call)).boxed()
        }),
        "openapi_show" => (OperationKind::Read, |_, call| {
            ready(documents::openapi_show(&call)).boxed()
        }),
        "docs_show" => (OperationKind::Read, |_, call| {
            ready(documents::docs_show(&call)).boxed()
        }),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use api::routes::operations;

    use super::*;

    #[test]
    fn every_operation_has_a_handler_of_the_right_kind() {
        for operation in operations() {
            let (kind, _) = handler_for_operation(operation.id)
                .unwrap_or_else(|| panic!("{} is not served", operation.id));
            assert_eq!(
                kind.is_mutation(),
                operation.is_mutation(),
                "{}",
                operation.id
            );
            let takes_key = operation.takes_header("Idempotency-Key");
            assert_eq!(
                kind == OperationKind::NamedByKey,
                takes_key,
                "{}",
                operation.id
            );
        }
        assert!(handler_for_operation("tenant_crate").is_none());
    }
}
