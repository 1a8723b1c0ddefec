//! Lists the retained events, each with the allocation that it refers to.

use alloc::boxed::Box;

use crate::record::{Allocation, Claim, EndedAllocation, Event, Extras};
use crate::state::store::Store;
use crate::state::views::claims::{claim_view, ended_allocation_claim_view};
use crate::types::{ClaimView, Compacted, EventId, EventView, Name, Page};

use super::past_allocations::{AllocationRecord, event_record};
use super::retention::events_reach;

/// The allocation that an event affects.
pub(crate) enum EventAllocation<'a> {
    Live(&'a Allocation, &'a Claim),
    Ended(&'a EndedAllocation),
}

impl EventAllocation<'_> {
    /// Whether the allocation's use was confirmed at or before `revision`.
    pub(crate) fn was_confirmed_by_revision(&self, revision: u64) -> bool {
        let lifecycle = match self {
            Self::Live(allocation, _) => allocation.lifecycle(),
            Self::Ended(ended) => ended.lifecycle(),
        };
        lifecycle.is_some_and(|lifecycle| lifecycle.was_confirmed_by_revision(revision))
    }

    /// The holder's owner, labels and other optional fields.
    pub(crate) fn optional_fields(&self) -> Option<&Extras> {
        match self {
            Self::Live(_, claim) => claim.extras.as_deref(),
            Self::Ended(ended) => ended.optional_fields(),
        }
    }
}

/// Lists the events after a position, or from the oldest retained event.
/// Implements [`State::events`](crate::State::events).
pub(crate) fn events_list(
    store: &Store,
    after: Option<EventId>,
    limit: usize,
) -> Result<Page<EventView, EventId>, Compacted> {
    let ring = &store.tables().events;
    let first = match after {
        None => ring.first_sequence_number(),
        Some(after) => {
            events_reach(store, after)?;
            store
                .tables()
                .events
                .partition_point(|event| event.id() <= after)
        }
    };
    let mut items = alloc::vec::Vec::new();
    let mut number = first;
    while items.len() < limit
        && let Some(event) = ring.get(number)
    {
        // Skip the events that no watch shows: those of credentials, which appear only in the audit log, and
        // `ClaimSuperseded`.
        let is_watched = event.kind.concerns().is_some();
        items.extend(is_watched.then(|| event_view(store, event)));
        number = number.saturating_add(1);
    }
    let more = number < ring.next_sequence_number();
    let next = items.last().filter(|_| more).map(|event| event.id);
    Ok(Page { items, next })
}

pub(super) fn event_view(store: &Store, event: &Event) -> EventView {
    let name = |id| Name::new(store.tables().text(id)).ok();
    EventView {
        id: event.id(),
        kind: event.kind,
        at_ms: event.at_ms,
        tenant: name(event.tenant).expect("every event is of a tenant"),
        pool: name(event.pool),
        generation: (event.generation != 0).then_some(event.generation),
        claim: event_claim_view(store, event).map(Box::new),
        actor: Box::from(store.tables().text(event.actor)),
        source: Box::from(store.tables().text(event.source)),
    }
}

fn event_claim_view(store: &Store, event: &Event) -> Option<ClaimView> {
    match event_allocation_record(store, event)? {
        EventAllocation::Live(allocation, claim) => Some(claim_view(store, allocation, claim)),
        EventAllocation::Ended(ended) => ended_allocation_claim_view(store, ended),
    }
}

/// Returns the allocation that an event affects, in its current or final state. Returns `None` if the event has no
/// known allocation, or if an existing child pool holds the allocation.
pub(super) fn event_allocation_record<'s>(
    store: &'s Store,
    event: &Event,
) -> Option<EventAllocation<'s>> {
    Some(match event_record(store, event)? {
        AllocationRecord::Live(allocation) => {
            EventAllocation::Live(allocation, allocation.claim()?)
        }
        AllocationRecord::Ended(ended) => EventAllocation::Ended(ended),
    })
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::vec;
    use alloc::vec::Vec;

    use super::*;
    use crate::State;
    use crate::record::EVENT_SIZE_BYTES;
    use crate::types::{
        ClaimRelease, ClaimSpec, Command, Entry, Envelope, Labels, PoolCidr, PoolRef, PoolSource,
        PoolSpec, Position, Quota, Rejection, Stamp, TenantSpec,
    };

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

    const NO_EVENT_LIMIT: u64 = u64::MAX;

    /// Builds a state with limits on the age, number and bytes of events. Its tenant and pool account for two events.
    fn state_with_event_limits(age_ms: u64, count: u64, bytes: u64) -> State {
        let mut state = State::new();
        let mut txn = state.begin_txn();
        let activated = crate::types::Activated {
            revision: 0,
            at_ms: 0,
        };
        txn.set_version(crate::rules::NEWEST, activated);
        txn.set_retention_limits(crate::record::EventRetentionLimits {
            age_ms,
            count,
            bytes,
        });
        txn.finish();
        let tenant = TenantSpec {
            name: name("t"),
            labels: Labels::new(),
            annotations: Labels::new(),
            description: Box::from(""),
            quota: Quota::default(),
        };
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
        apply_and_verify(
            &mut state,
            0,
            vec![
                Command::TenantCreate(Box::new(tenant)),
                Command::PoolCreate(Box::new(pool)),
            ],
        );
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

    /// Returns the commands that create a claim and release it at once.
    fn claim_and_release_commands(text: &str) -> Vec<Command> {
        vec![claim_command(text), release_command(text)]
    }

    fn retained_event_count(state: &State) -> usize {
        state.events(None, 10).unwrap().items.len()
    }

    #[test]
    fn events_are_compacted_by_count() {
        let mut state = state_with_event_limits(NO_EVENT_LIMIT, 5, NO_EVENT_LIMIT);
        for number in 0..10 {
            apply_and_verify(
                &mut state,
                0,
                claim_and_release_commands(&format!("c{number}")),
            );
            assert!(state.store().tables().events.len() <= 5);
            assert!(
                state.store().tables().ended.len() <= 3,
                "history records are dropped with their events"
            );
        }
        assert_eq!(retained_event_count(&state), 5);
    }

    #[test]
    fn events_are_compacted_by_bytes_including_their_records() {
        let bytes = 1_000;
        let mut state = state_with_event_limits(NO_EVENT_LIMIT, NO_EVENT_LIMIT, bytes);
        for number in 0..30 {
            apply_and_verify(
                &mut state,
                0,
                claim_and_release_commands(&format!("c{number}")),
            );
            let weight = state.store().tables().events.len() * EVENT_SIZE_BYTES
                + state.store().index().ended.bytes;
            assert!(weight <= bytes, "{weight}");
        }
        assert!(state.store().tables().ended.len() >= 2);
    }

    #[test]
    fn events_are_compacted_by_age_and_older_reads_fail() {
        let mut state = state_with_event_limits(1_000, NO_EVENT_LIMIT, NO_EVENT_LIMIT);
        apply_and_verify(&mut state, 100, claim_and_release_commands("c"));
        let seen = state.events(None, 3).unwrap().next.unwrap();
        apply_and_verify(&mut state, 1_000, vec![Command::Tick]);
        assert_eq!(retained_event_count(&state), 4);
        apply_and_verify(&mut state, 1_001, vec![Command::Tick]);
        assert_eq!(
            retained_event_count(&state),
            2,
            "tenant and pool are a second old"
        );
        assert_eq!(
            state.events(Some(seen), 10).unwrap().items.len(),
            1,
            "delivered events need not be retained"
        );
        apply_and_verify(&mut state, 1_101, vec![Command::Tick]);
        assert!(state.events(None, 10).unwrap().items.is_empty());
        assert_eq!(state.events(Some(seen), 10), Err(Compacted { oldest: 5 }));
        // The end of the allocation is no longer known.
        let gone = state.claim(&name("t"), &name("c"));
        assert!(
            matches!(gone, Err(Rejection::ClaimNotFound { ended: None, .. })),
            "{gone:?}"
        );
    }

    #[test]
    fn an_entry_drops_a_bounded_number_of_events() {
        let mut state = state_with_event_limits(1_000, NO_EVENT_LIMIT, NO_EVENT_LIMIT);
        for _ in 0..200 {
            apply_and_verify(&mut state, 100, claim_and_release_commands("c"));
        }
        assert_eq!(state.store().tables().events.len(), 402);
        apply_and_verify(&mut state, 10_000, vec![Command::Tick]);
        assert_eq!(
            state.store().tables().events.len(),
            402 - crate::state::commands::EVENTS_DROPPED_PER_ENTRY_MAX
        );
        apply_and_verify(&mut state, 10_000, vec![Command::Tick]);
        assert_eq!(state.store().tables().events.len(), 0);
    }

    #[test]
    fn compaction_keeps_newest_ended_allocation_of_a_claim_name() {
        let mut state = state_with_event_limits(NO_EVENT_LIMIT, 4, NO_EVENT_LIMIT);
        apply_and_verify(
            &mut state,
            0,
            vec![
                claim_command("c"),
                release_command("c"),
                claim_command("c"),
                release_command("c"),
            ],
        );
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
                crate::types::Operation::CreateClaim(match claim_command("c") {
                    Command::ClaimCreate(spec) => spec,
                    _ => unreachable!("a claim is built"),
                }),
                crate::types::Operation::ReleaseClaim(ClaimRelease {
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
        let mut state = state_with_event_limits(1_000, NO_EVENT_LIMIT, NO_EVENT_LIMIT);
        for text in ["u", "v"] {
            let mut spec = TenantSpec::clone(&state.store().tables().tenant(0).spec);
            spec.name = name(text);
            apply_and_verify(&mut state, 0, vec![Command::TenantCreate(Box::new(spec))]);
        }
        apply_and_verify(
            &mut state,
            0,
            vec![Command::TenantDelete { tenant: name("u") }],
        );
        // No event is left: only the tenant refers to its name, and the earlier ids are vacant.
        apply_and_verify(&mut state, 2_000, vec![Command::Tick]);
        let string_id = state.store().interner().find(state.store().tables(), "v");
        assert!(
            string_id
                > crate::state::store::interner::slot_to_string_id(
                    state.store().tables().strings.next_id()
                )
        );
        let digest = state.digest();
        let command = Command::TenantDelete { tenant: name("v") };
        let answer = state.dry_run(&Envelope {
            credential: None,
            actor: Box::from("a"),
            source: Box::from(""),
            command,
        });
        assert!(answer.result.is_ok());
        assert_eq!(
            (
                state.store().interner().find(state.store().tables(), "v"),
                state.digest()
            ),
            (string_id, digest)
        );
        state.verify().unwrap();
    }
}
