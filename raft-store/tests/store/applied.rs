//! Tests of applying log entries: their results, reads during a large entry, checkpoint boundaries and state digests.

use std::collections::BTreeMap;

use futures::FutureExt;
use ipam_types::command::{ClaimSpec, Command, PoolCidr, PoolRef, PoolSource, PoolSpec};
use ipam_types::name::Name;
use openraft::EntryPayload;
use openraft::storage::RaftStateMachine;
use raft_store::DigestAnswer;
use raft_store::types::{LogEntry, Member, Membership, StoredMembership};

use crate::world::{
    SimHost, append_and_apply, append_entries, create_tenant, create_tenants_payload, log_entry,
    log_id, run_simulated_process, sample_entry, state_digest,
};

fn entry_with_many_commands(index: u64, commands: u64) -> LogEntry {
    let names: Vec<String> = (0..commands).map(|n| format!("m{index}-{n}")).collect();
    LogEntry {
        log_id: log_id(1, index),
        payload: EntryPayload::Normal(create_tenants_payload(&names)),
    }
}

fn blank_entry(index: u64) -> LogEntry {
    LogEntry {
        log_id: log_id(1, index),
        payload: EntryPayload::Blank,
    }
}

fn sample_membership() -> Membership {
    let member = Member {
        instance: 5,
        peer_address: "a:1".to_owned(),
        http_url: "http://a".to_owned(),
    };
    Membership::new(vec![[1].into()], BTreeMap::from([(1, member)])).expect("the voter is a member")
}

#[test]
fn each_applied_entry_returns_its_index_and_revision() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        let set = LogEntry {
            log_id: log_id(1, 3),
            payload: EntryPayload::Membership(sample_membership()),
        };
        let entries = vec![
            blank_entry(1),
            entry_with_many_commands(2, 3),
            set,
            entry_with_many_commands(4, 1),
            blank_entry(5),
            entry_with_many_commands(6, 0),
        ];
        let applied = store
            .machine
            .apply_entries(entries)
            .await
            .expect("they can be applied");
        let shown: Vec<_> = applied
            .iter()
            .map(|one| (one.index, one.revision, one.answers.len()))
            .collect();
        assert_eq!(
            shown,
            [
                (1, 0, 0),
                (2, 3, 3),
                (3, 3, 0),
                (4, 4, 1),
                (5, 4, 0),
                (6, 4, 0)
            ]
        );
        assert_eq!(
            applied[1].answers[0].revision, 1,
            "each command has an answer of its own"
        );
        let at = store.applied.at();
        assert_eq!((at.index, at.revision), (Some(6), 4));
        assert_eq!(*store.applied.watch().borrow(), at);
        let (last, stored) = store
            .machine
            .applied_state()
            .await
            .expect("it is in memory");
        assert_eq!(last, Some(log_id(1, 6)));
        assert_eq!(
            stored,
            StoredMembership::new(Some(log_id(1, 3)), sample_membership())
        );
    });
}

#[test]
fn membership_survives_a_restart() {
    let host = SimHost::new(2);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        let set = LogEntry {
            log_id: log_id(1, 1),
            payload: EntryPayload::Membership(sample_membership()),
        };
        append_and_apply(&mut store, [set, entry_with_many_commands(2, 1)]).await;
        assert!(store.control.checkpoint().await);
        store.close().await;
    });
    run_simulated_process(async {
        let store = host.open().expect("the directory opens again");
        assert_eq!(
            store.applied.membership(),
            StoredMembership::new(Some(log_id(1, 1)), sample_membership())
        );
    });
}

#[test]
fn reads_interleave_with_applying_a_large_entry() {
    let host = SimHost::new(3);
    run_simulated_process(async {
        let store = host.open().expect("a new directory opens");
        let applied = std::sync::Arc::clone(&store.applied);
        let reader = tokio::spawn(async move {
            let mut seen = Vec::new();
            while seen.last() != Some(&1_000) {
                let revision = applied.read(allocator::State::revision);
                assert!(
                    applied.at().revision <= revision,
                    "what is published can be read"
                );
                if seen.last() != Some(&revision) {
                    seen.push(revision);
                }
                tokio::task::yield_now().await;
            }
            seen
        });
        store
            .machine
            .apply_entries([entry_with_many_commands(1, 1_000)])
            .await
            .expect("it can be applied");
        let seen = reader.await.expect("it ends");
        let ends = seen
            .iter()
            .all(|revision| revision % 256 == 0 || *revision == 1_000);
        assert!(
            ends && seen.len() >= 3,
            "only the ends of slices are seen: {seen:?}"
        );
    });
}

#[test]
fn checkpoint_requested_mid_entry_contains_the_whole_entry() {
    let host = SimHost::new(4);
    let after = run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        // Let the log finish first: simulated time does not advance while a task spins.
        append_entries(&mut store, [entry_with_many_commands(1, 1_000)]).await;
        let (applied, control) = (std::sync::Arc::clone(&store.applied), store.control.clone());
        let checkpoint = tokio::spawn(async move {
            while applied.read(allocator::State::revision) < 256 {
                tokio::task::yield_now().await;
            }
            assert_eq!(applied.at().revision, 0, "the entry has not ended");
            control.checkpoint().await
        });
        store
            .machine
            .apply_entries([entry_with_many_commands(1, 1_000)])
            .await
            .expect("it can be applied");
        assert!(checkpoint.await.expect("it ends"));
        state_digest(&store)
    });
    host.crash();
    run_simulated_process(async {
        let store = host.open().expect("the directory opens again");
        assert_eq!(
            (store.applied.last(), state_digest(&store)),
            (Some(log_id(1, 1)), after)
        );
    });
}

#[test]
fn digest_is_equal_on_every_node_and_after_a_restart() {
    let (one, other) = (SimHost::new(5), SimHost::new(6));
    // The first entry also activates the versions.
    let revision_at =
        |index: u64| index + u64::from(allocator::rules::NEWEST - allocator::rules::FIRST);
    let ask = |host: &SimHost| {
        run_simulated_process(async {
            let mut store = host.open().expect("a new directory opens");
            for index in 1..=5 {
                append_and_apply(&mut store, [sample_entry(1, index)]).await;
            }
            append_and_apply(&mut store, [blank_entry(6)]).await;
            assert!(store.control.checkpoint().await);
            let answers = [Some(2), Some(5), Some(6), None]
                .map(|index| store.applied.digest_at(index.map(revision_at)));
            store.close().await;
            answers
        })
    };
    let [second, fifth, sixth, latest] = ask(&one);
    assert_eq!([second, fifth, sixth, latest], ask(&other));
    let index = |answer| match answer {
        DigestAnswer::At(mark) => (mark.index, mark.revision),
        other => panic!("{other:?}"),
    };
    assert_eq!(
        (index(second), index(fifth), index(latest)),
        (
            (2, revision_at(2)),
            (5, revision_at(5)),
            (6, revision_at(5))
        )
    );
    assert_eq!(sixth, DigestAnswer::NotYet);
    run_simulated_process(async {
        let store = one.open().expect("the directory opens again");
        assert_eq!(
            store.applied.digest_at(Some(revision_at(5))),
            fifth,
            "the latest revision is still known"
        );
        assert_eq!(
            store.applied.digest_at(Some(revision_at(4))),
            DigestAnswer::Gone {
                oldest: revision_at(5)
            }
        );
    });
}

#[test]
fn results_are_kept_only_for_entries_proposed_since_startup() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_entries(&mut store, [entry_with_many_commands(1, 1)]).await;
        store.keep_answers_only_of(1);
        let applied = store
            .machine
            .apply_entries([
                entry_with_many_commands(1, 1),
                entry_with_many_commands(2, 1),
            ])
            .await;
        let applied = applied.expect("they can be applied");
        let done = Ok(ipam_types::answer::Outcome::Done);
        assert_eq!(applied[0].answers[0].result, done);
        assert_ne!(applied[1].answers[0].result, done);
    });
}

#[test]
fn small_entries_of_claims_are_applied_inline_with_the_results_of_the_worker() {
    let name = |text: &str| Name::new(text).expect("a name");
    let cidrs = vec![PoolCidr {
        cidr: "10.0.0.0/16".parse().expect("a CIDR"),
        subnet: None,
        gateway: None,
    }];
    let pool = PoolSpec::new(
        name("t"),
        name("p"),
        PoolSource::Root { space: None, cidrs },
    );
    let setup = log_entry(
        1,
        1,
        [create_tenant("t"), Command::PoolCreate(Box::new(pool))],
    );
    let claims = |index: u64, count: u64| {
        let claim = |number| {
            let pool = PoolRef {
                tenant: None,
                name: name("p"),
            };
            let spec = ClaimSpec::new(name("t"), name(&format!("c{index}-{number}")), pool);
            Command::ClaimCreate(Box::new(spec))
        };
        log_entry(1, index, (0..count).map(claim))
    };
    // Each entry, whether a reader holds the lock, and how many of its commands are applied inline.
    let cases = [
        (setup, false, 0),
        (claims(2, 3), false, 3),
        (claims(3, 3), true, 0),
        (claims(4, 300), false, 256),
        (claims(5, 1_000), false, 0),
        (claims(6, 1), false, 1),
    ];
    let by_worker = run_simulated_process(async {
        let store = SimHost::new(1).open().expect("a new directory opens");
        let entries = cases.iter().map(|(entry, ..)| entry.clone());
        let results = store.machine.apply_entries(entries).await;
        (results.expect("they can be applied"), state_digest(&store))
    });
    let one_by_one = run_simulated_process(async {
        let store = SimHost::new(1).open().expect("a new directory opens");
        let revision = || store.applied.read(allocator::State::revision);
        let mut results = Vec::new();
        for (entry, is_locked, inline) in cases {
            let (index, before) = (entry.log_id.index, revision());
            let mut applying = store.machine.apply_entries([entry]).boxed();
            let mut try_finish = || (&mut applying).now_or_never();
            let at_once = if is_locked {
                store.applied.read(|_| try_finish())
            } else {
                try_finish()
            };
            assert_eq!(revision() - before, inline, "entry {index}");
            let result = match at_once {
                Some(result) => result,
                None => applying.await,
            };
            results.extend(result.expect("it can be applied"));
        }
        (results, state_digest(&store))
    });
    assert_eq!(one_by_one, by_worker);
}
