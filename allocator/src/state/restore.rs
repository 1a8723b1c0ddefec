//! Converts the state in a backup into the initial state of a new cluster.
//!
//! The old cluster may have kept running after the backup, and the same backup may have been restored before. To avoid
//! duplicates, the revision and generation counters jump ahead by a random amount, and every pool is closed to new
//! claims (see [`super::recovery`]).

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::planted_bugs::{Bug, planted};
use crate::record::{Closure, Tenant};
use crate::rules;
use crate::state::store::State;
use crate::types::{
    Command, Completeness, CredentialKind, Envelope, Name, RECENT_POOLS_MAX, RestoredTail,
};

use super::activation::convert_records;
use super::commands::command_apply;
use super::pools::closing::pool_closed_state_set;
use super::recovery::ACCESS_SINCE_NO_TOKEN_YET;
use super::store::Store;
use super::store::txn::{RequestActor, Txn};

/// The upper bound of revisions, generations and serial numbers. JSON numbers represent integers below it exactly.
const JSON_SAFE_COUNTER_LIMIT: u64 = 1 << 53_u32;
/// The minimum amount by which a restore advances the counters. It is more than the lost cluster can have used after
/// its backup.
const COUNTER_JUMP_MIN: u64 = 1_000_000_000_000;
/// Limits the random part of a restore's counter jump to the counters' remaining range divided by this number. That
/// leaves room for 200 successive restores.
const COUNTER_JUMP_RANGE_DIVISOR: u64 = 32;
/// A pool counts as recently written if it changed within this time before the end of the backup. Such pools are the
/// most likely to lack a write.
const RECENT_WRITE_MS: u64 = 60_000;
/// The first state version that stores a [`RestoredTail`].
const RESTORED_TAIL_VERSION: u32 = 7;
/// The actor that the events of a restore name.
const RESTORE_ACTOR: RequestActor<'static> = RequestActor {
    actor: "restore",
    source: "",
};

/// The inputs of a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestoreOptions {
    /// Whether the backup's tokens stay valid. Otherwise the restore revokes them.
    pub keep_tokens: bool,
    /// Random bits, which decide how far the counters skip.
    pub random: u64,
    /// The wall time now.
    pub wall_ms: u64,
}

/// What a restore changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Restored {
    /// Number of pools that were closed.
    pub closed: u64,
    /// Number of tokens that were revoked.
    pub tokens_dropped: u64,
    /// The names of the role bindings, which stay valid even if they were deleted after the backup.
    pub bindings: Vec<Name>,
}

impl State {
    /// Turns a backup's state into the state of a cluster that has yet to form, with the newest state version and all
    /// pools closed. Unless `options.keep_tokens` is set, all tokens are revoked, and a cluster that had access control
    /// waits for its first token.
    pub fn restore(&mut self, options: RestoreOptions) -> Restored {
        self.restore_to_version(options, rules::NEWEST)
    }

    /// Like [`State::restore`], but behaves as the release whose newest state version is `version`.
    pub fn restore_to_version(&mut self, options: RestoreOptions, version: u32) -> Restored {
        restore_with_tail(&mut self.store, options, version, None)
    }

    /// Like [`State::restore`], for the state of a continuous backup.
    pub fn restore_replayed(
        &mut self,
        options: RestoreOptions,
        completeness: Completeness,
    ) -> Restored {
        restore_with_tail(&mut self.store, options, rules::NEWEST, Some(completeness))
    }
}

fn restore_with_tail(
    store: &mut Store,
    options: RestoreOptions,
    version: u32,
    completeness: Option<Completeness>,
) -> Restored {
    let (secured_since, backup_version) = (store.meta().access_since, store.meta().version);
    let tail = (version >= RESTORED_TAIL_VERSION).then(|| describe_tail(store, completeness));
    let skip = counter_jump(store, options.random);
    let mut txn = Txn::begin(store, RESTORE_ACTOR, None);
    txn.begin_recovery(tail, skip, version, options.wall_ms);
    // Turn access control off, so that the commands that revoke the tokens need no credential.
    txn.set_access_since(None);
    txn.finish();

    let tokens_dropped = if options.keep_tokens {
        0
    } else {
        delete_all_tokens(store)
    };
    let mut txn = Txn::begin(store, RESTORE_ACTOR, None);
    recovery_reports_drop(&mut txn);
    // Release 0.4.0 repeated the activation of state version 5 in every restore, which can create a revision. A restore
    // to version 5 therefore does the same.
    convert_records(
        &mut txn,
        if version == 5 {
            backup_version.min(4)
        } else {
            backup_version
        },
    );
    let closed = close_all_pools(&mut txn, options.wall_ms);
    txn.set_access_since(if options.keep_tokens {
        secured_since
    } else {
        secured_since.map(|_| ACCESS_SINCE_NO_TOKEN_YET)
    });
    txn.finish();
    let names = store.index().credentials.names.keys();
    let bindings = names.filter(|(kind, _)| *kind == CredentialKind::Binding);
    Restored {
        closed,
        tokens_dropped,
        bindings: bindings.map(|(_, name)| name.clone()).collect(),
    }
}

/// Returns how complete a restore of this state would be.
/// Implements [`State::restorable_completeness`](crate::State::restorable_completeness).
pub(super) fn restorable_completeness(
    store: &Store,
    backup: Option<Completeness>,
) -> Option<Completeness> {
    let Some(restore) = store
        .meta()
        .restores
        .last()
        .filter(|_| store.meta().recovering)
    else {
        return backup;
    };
    let previous = store
        .meta()
        .restored_tail
        .as_ref()
        .and_then(|tail| tail.completeness);
    Some(Completeness {
        until_ms: previous.map_or(restore.backup_at_ms, |previous| previous.until_ms),
        omits_entries: previous
            .iter()
            .chain(&backup)
            .any(|completeness| completeness.omits_entries),
    })
}

fn describe_tail(store: &Store, completeness: Option<Completeness>) -> RestoredTail {
    let end_ms = completeness.map_or(store.clock().wall_ms(), |completeness| {
        completeness.until_ms
    });
    let since_ms = end_ms.saturating_sub(RECENT_WRITE_MS);
    // Also use the recent events to find recently written pools, because before state version 6 only the history dates
    // a pool's last allocation.
    let events = &store.tables().events;
    let first = events.get(events.partition_point(|event| event.at_ms < since_ms));
    let written = store.tables().pools.iter().filter(|(id, pool)| {
        pool.updated_at_ms >= since_ms
            || store
                .tables()
                .pool_statuses
                .get(*id)
                .is_some_and(|content| {
                    content.changed_at_ms >= Some(since_ms)
                        || first.is_some_and(|event| content.revision >= event.id().revision)
                })
    });
    let specs = written.map(|(_, pool)| match pool.parent {
        Some((parent, _)) if pool.is_host_block() => &store.pool(parent).spec,
        _ => &pool.spec,
    });
    let names: BTreeSet<_> = specs
        .map(|spec| (spec.tenant.clone(), spec.name.clone()))
        .collect();
    RestoredTail {
        completeness: restorable_completeness(store, completeness),
        recent_pool_count: crate::types::len_to_u64(names.len()),
        recent_pools: names.into_iter().take(RECENT_POOLS_MAX).collect(),
    }
}

/// How far the revision, generation and serial number jump ahead.
fn counter_jump(store: &Store, random: u64) -> u64 {
    let meta = store.meta();
    let used = meta.revision.max(meta.generation).max(meta.serial);
    let range = JSON_SAFE_COUNTER_LIMIT
        .saturating_sub(used)
        .checked_div(COUNTER_JUMP_RANGE_DIVISOR);
    let random = range.and_then(|range| random.checked_rem(range));
    COUNTER_JUMP_MIN.saturating_add(random.unwrap_or(0))
}

fn delete_all_tokens(store: &mut Store) -> u64 {
    let names = store.index().credentials.names.keys();
    let tokens = names.filter(|(kind, _)| *kind == CredentialKind::Token);
    let tokens: Vec<Name> = tokens.map(|(_, name)| name.clone()).collect();
    let mut dropped = 0_u64;
    for name in tokens {
        let kind = CredentialKind::Token;
        let answer = command_apply(
            store,
            &Envelope {
                actor: Box::from(RESTORE_ACTOR.actor),
                ..Envelope::of_node(Command::CredentialDelete { kind, name })
            },
        );
        assert!(answer.result.is_ok(), "an existing token can be revoked");
        dropped = dropped.saturating_add(1);
    }
    dropped
}

/// Drops the hosts' reports about the previous restore, and any roll call.
fn recovery_reports_drop(txn: &mut Txn<'_>) {
    let tenants = txn.store().tables().tenants.iter();
    let reported =
        tenants.filter(|(_, tenant)| !tenant.reports.is_empty() || !tenant.roll_call.is_empty());
    let reported: Vec<_> = reported.map(|(id, tenant)| (id, tenant.clone())).collect();
    for (id, tenant) in reported {
        let (reports, roll_call) = (Arc::default(), Arc::default());
        txn.tenant_replace(
            id,
            Tenant {
                reports,
                roll_call,
                ..tenant
            },
        );
    }
}

fn close_all_pools(txn: &mut Txn<'_>, since_ms: u64) -> u64 {
    if planted(Bug::RestoredPoolOpen) {
        return 0;
    }
    let pools: Vec<_> = txn
        .store()
        .tables()
        .pools
        .iter()
        .map(|(id, _)| id)
        .collect();
    for id in &pools {
        txn.start_separate_change();
        pool_closed_state_set(txn, *id, Closure::Closed { since_ms });
    }
    crate::types::len_to_u64(pools.len())
}
