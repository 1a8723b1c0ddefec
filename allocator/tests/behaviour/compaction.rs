//! The history drops its oldest events by count, by size and by age.

use allocator::{State, rules};
use ipam_types::answer::Rejection;
use ipam_types::command::{
    ClaimRelease, ClaimSpec, Command, Entry, Envelope, Operation, PoolCidr, PoolRef, PoolSource,
    PoolSpec, Position, Quota, Stamp, TenantSpec,
};
use ipam_types::history::{Compacted, HistoryFilter};
use ipam_types::name::{Labels, Name};
use ipam_types::settings::{EVENTS_BYTES, EVENTS_COUNT, SettingChange, SettingsEdit};

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn apply_and_verify(state: &mut State, mono_ms: u64, commands: Vec<Command>) {
    let envelope = |command| Envelope {
        credential: None,
        actor: Box::from("a"),
        source: Box::from("s"),
        command,
    };
    let commands = commands.into_iter().map(envelope).collect();
    let stamp = Stamp {
        clock_term: 1,
        clock_node: 1,
        mono_ms,
        wall_ms: None,
    };
    let answers = state.apply(
        Position {
            term: 1,
            node: 1,
            index: 1,
        },
        &Entry { stamp, commands },
    );
    assert!(
        answers.iter().all(|answer| answer.result.is_ok()),
        "{answers:?}"
    );
    state.verify().unwrap();
}

const MINUTE_MS: u64 = 60_000;

fn tenant_command(text: &str) -> Command {
    Command::TenantCreate(Box::new(TenantSpec {
        name: name(text),
        labels: Labels::new(),
        annotations: Labels::new(),
        description: Box::from(""),
        quota: Quota::default(),
    }))
}

/// Builds a state that keeps events for a minute, and at most `count` events and `bytes`. It has a tenant and a pool,
/// whose two events are its only ones, at the time `2 * MINUTE_MS`.
fn state_with_event_limits(count: u64, bytes: u64) -> State {
    let mut state = State::new();
    let versions =
        (rules::FIRST + 1..=rules::NEWEST).map(|version| Command::ActivateVersion { version });
    let limits = Command::SettingsEdit(SettingsEdit {
        events_max_age_seconds: SettingChange::To(60),
        events_max_count: SettingChange::To(count),
        events_max_bytes: SettingChange::To(bytes),
    });
    apply_and_verify(&mut state, 0, versions.chain([limits]).collect());
    let cidr = PoolCidr {
        cidr: "10.0.0.0/8".parse().unwrap(),
        subnet: None,
        gateway: None,
    };
    let pool = PoolSpec::new(
        name("t"),
        name("p"),
        PoolSource::Root {
            space: None,
            cidrs: vec![cidr],
        },
    );
    let commands = vec![tenant_command("t"), Command::PoolCreate(Box::new(pool))];
    apply_and_verify(&mut state, 2 * MINUTE_MS, commands);
    state
}

fn claim_command(text: &str) -> Command {
    Command::ClaimCreate(Box::new(ClaimSpec::new(
        name("t"),
        name(text),
        PoolRef {
            tenant: None,
            name: name("p"),
        },
    )))
}

fn release_command(text: &str) -> Command {
    Command::ClaimRelease(ClaimRelease {
        tenant: name("t"),
        name: name(text),
        generation: None,
    })
}

/// Returns the commands that create and release the claim `c`, `count` times.
fn claims_and_releases(count: usize) -> Vec<Command> {
    (0..count)
        .flat_map(|_| [claim_command("c"), release_command("c")])
        .collect()
}

fn state_with_age_limit() -> State {
    state_with_event_limits(*EVENTS_COUNT.end(), *EVENTS_BYTES.end())
}

fn retained_event_count(state: &State) -> usize {
    state.events(None, 2_000).unwrap().items.len()
}

#[test]
fn events_are_compacted_by_count_with_their_allocations() {
    let mut state = state_with_event_limits(1_000, *EVENTS_BYTES.end());
    for _ in 0..8 {
        apply_and_verify(&mut state, 2 * MINUTE_MS, claims_and_releases(100));
    }
    assert_eq!(retained_event_count(&state), 1_000);
    let ended = state
        .lists()
        .history(&HistoryFilter::default(), None, 1_000);
    assert_eq!(ended.items.len(), 500);
}

#[test]
fn events_are_compacted_by_bytes_including_their_records() {
    let bytes = *EVENTS_BYTES.start();
    let mut state = state_with_event_limits(*EVENTS_COUNT.end(), bytes);
    for _ in 0..4 {
        apply_and_verify(&mut state, 2 * MINUTE_MS, claims_and_releases(1_000));
        assert!(state.memory_use().history_bytes <= bytes);
    }
    assert!(state.memory_use().history_bytes > bytes * 9 / 10);
}

#[test]
fn events_are_compacted_by_age_and_older_reads_fail() {
    let mut state = state_with_age_limit();
    apply_and_verify(&mut state, 2 * MINUTE_MS + 100, claims_and_releases(1));
    let (seen, oldest) = (
        state.events(None, 3).unwrap().next.unwrap(),
        state.revision() + 1,
    );
    apply_and_verify(&mut state, 3 * MINUTE_MS, vec![Command::Tick]);
    assert_eq!(retained_event_count(&state), 4);
    apply_and_verify(&mut state, 3 * MINUTE_MS + 1, vec![Command::Tick]);
    assert_eq!(
        retained_event_count(&state),
        2,
        "tenant and pool are a minute old"
    );
    assert_eq!(
        state.events(Some(seen), 10).unwrap().items.len(),
        1,
        "delivered events need not be retained"
    );
    apply_and_verify(&mut state, 3 * MINUTE_MS + 101, vec![Command::Tick]);
    assert_eq!(retained_event_count(&state), 0);
    assert_eq!(state.events(Some(seen), 10), Err(Compacted { oldest }));
    // The end of the allocation is no longer known.
    let gone = state.claim(&name("t"), &name("c"));
    assert!(
        matches!(gone, Err(Rejection::ClaimNotFound { ended: None, .. })),
        "{gone:?}"
    );
}

#[test]
fn an_entry_drops_a_bounded_number_of_events() {
    let mut state = state_with_age_limit();
    apply_and_verify(&mut state, 2 * MINUTE_MS, claims_and_releases(200));
    assert_eq!(retained_event_count(&state), 402);
    apply_and_verify(&mut state, 4 * MINUTE_MS, vec![Command::Tick]);
    assert_eq!(retained_event_count(&state), 402 - 256);
    apply_and_verify(&mut state, 4 * MINUTE_MS, vec![Command::Tick]);
    assert_eq!(retained_event_count(&state), 0);
}

#[test]
fn compaction_keeps_newest_ended_allocation_of_a_claim_name() {
    let mut state = state_with_age_limit();
    apply_and_verify(&mut state, 2 * MINUTE_MS, claims_and_releases(1));
    apply_and_verify(&mut state, 3 * MINUTE_MS, claims_and_releases(1));
    apply_and_verify(&mut state, 3 * MINUTE_MS + 1, vec![Command::Tick]);
    assert_eq!(retained_event_count(&state), 2);
    let last = state.events(None, 10).unwrap().items.pop().unwrap();
    let known = state.claim(&name("t"), &name("c"));
    let Err(Rejection::ClaimNotFound {
        ended: Some(ended), ..
    }) = known
    else {
        panic!("{known:?}")
    };
    assert_eq!(Some(ended.generation), last.generation);
    // A dry run claims and releases the name again. Afterwards, the name's last real allocation is still found.
    let both = Command::Batch {
        tenant: name("t"),
        atomic: true,
        operations: vec![
            Operation::CreateClaim(match claim_command("c") {
                Command::ClaimCreate(spec) => spec,
                _ => unreachable!("a claim is built"),
            }),
            Operation::ReleaseClaim(ClaimRelease {
                tenant: name("t"),
                name: name("c"),
                generation: None,
            }),
        ],
    };
    let answer = state.dry_run(&Envelope {
        credential: None,
        actor: Box::from(""),
        source: Box::from(""),
        command: both,
    });
    assert!(answer.result.is_ok());
    assert_eq!(
        state.claim(&name("t"), &name("c")),
        Err(Rejection::ClaimNotFound {
            tenant: name("t"),
            claim: name("c"),
            ended: Some(ended)
        })
    );
    state.verify().unwrap();
}

#[test]
fn dry_run_deletion_keeps_interned_string_ids() {
    let mut state = state_with_age_limit();
    let delete = Command::TenantDelete { tenant: name("u") };
    apply_and_verify(
        &mut state,
        2 * MINUTE_MS,
        vec![tenant_command("u"), tenant_command("v"), delete],
    );
    // No event is left: only the tenant refers to its name, and the earlier ids are vacant. The digest covers the ids.
    apply_and_verify(&mut state, 4 * MINUTE_MS, vec![Command::Tick]);
    let digest = state.digest();
    let command = Command::TenantDelete { tenant: name("v") };
    let answer = state.dry_run(&Envelope {
        credential: None,
        actor: Box::from("a"),
        source: Box::from(""),
        command,
    });
    assert!(answer.result.is_ok());
    assert_eq!(state.digest(), digest);
    state.verify().unwrap();
}
