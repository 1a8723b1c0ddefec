//! Tests of the cluster settings that limit event retention.

use crate::plans::{PlanAction, plan_change};
use crate::prelude::*;

fn settings_edit_command(edit: SettingsEdit) -> Command {
    Command::SettingsEdit(edit)
}

fn set_event_limit_command(to: u64) -> Command {
    settings_edit_command(SettingsEdit {
        events_max_count: SettingChange::To(to),
        ..SettingsEdit::default()
    })
}

#[test]
fn settings_are_edited_within_their_bounds_and_reset() {
    let mut harness = StateHarness::new();
    assert_eq!(harness.state.settings(), Settings::default());
    let all = SettingsEdit {
        events_max_age_seconds: SettingChange::To(60),
        events_max_count: SettingChange::To(100_000_000),
        events_max_bytes: SettingChange::To(1 << 20),
    };
    let expected = Settings {
        events_max_age_seconds: 60,
        events_max_count: 100_000_000,
        events_max_bytes: 1 << 20,
    };
    let revision = harness.state.revision();
    assert_eq!(
        harness.ok(settings_edit_command(all)),
        Outcome::SettingsEdited(expected)
    );
    assert_eq!(
        harness.ok(settings_edit_command(all)),
        Outcome::SettingsEdited(expected)
    );
    assert_eq!(harness.state.revision(), revision + 1);
    let loaded = State::from_pages(harness.state.snapshot().pages()).unwrap();
    assert_eq!(loaded.settings(), expected);
    let wrong = SettingsEdit {
        events_max_age_seconds: SettingChange::To(59),
        events_max_count: SettingChange::To(100_000_001),
        events_max_bytes: SettingChange::To((1 << 20) - 1),
    };
    let Rejection::InvalidField(fields) = harness.expect_rejection(settings_edit_command(wrong))
    else {
        panic!("the fields are named")
    };
    let fields: Vec<String> = fields.into_iter().map(|field| field.field).collect();
    assert_eq!(
        fields,
        ["eventsMaxAgeSeconds", "eventsMaxCount", "eventsMaxBytes"]
    );
    assert_eq!(harness.state.settings(), expected);
    let reset = SettingsEdit {
        events_max_count: SettingChange::Reset,
        ..SettingsEdit::default()
    };
    harness.ok(settings_edit_command(reset));
    assert_eq!(harness.state.settings().events_max_count, 1_000_000);
}

#[test]
fn history_beyond_retention_is_reported_as_compacted() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.ok(set_event_limit_command(1_000));
    let held = harness.claim_block("held", "p", "10.0.0.200/32");
    let (given, given_ms) = (harness.state.revision(), harness.state.clock().wall_ms());
    let both = || vec![claim_operation("c", "p", ""), release_operation("c", None)];
    let mut last = 0;
    for _ in 0..6 {
        let many: Vec<_> = (0..125).flat_map(|_| both()).collect();
        harness.ok(batch_command(false, many));
        last = harness.state.revision();
    }
    let state = &harness.state;
    let ask = |moment| {
        let (tenant, space) = (name(TENANT), name("default"));
        state.lookup_at(&tenant, &space, parse_cidr(&held), moment)
    };
    let watched = state.watch(EventId::end_of(given), &EventFilter::default(), 10);
    let oldest = watched.unwrap_err().oldest;
    assert!(given < oldest && oldest < last, "{given} {oldest} {last}");
    for moment in [Moment::Revision(given), Moment::Time(given_ms)] {
        let Err(PastError::Compacted(compacted)) = ask(moment) else {
            panic!("the holder at {moment:?} is unknown")
        };
        assert_eq!(compacted.oldest, oldest);
    }
    // An older allocation that still exists is known.
    let had = ask(Moment::Revision(oldest)).unwrap().lookup.claim.unwrap();
    assert_eq!(had.spec.name, name("held"));
    let page = state
        .lists()
        .history(&HistoryFilter::default(), None, 2_000);
    let held = page.items.last().unwrap();
    assert_eq!((&held.holder.1, held.from_revision), (&name("held"), None));
    assert!(page.items.len() < 600, "{}", page.items.len());
    assert!(
        state
            .watch(EventId::end_of(oldest), &EventFilter::default(), 10)
            .is_ok()
    );
}

#[test]
fn log_of_a_released_claim_ends_after_a_change_of_its_pool_has_left_the_history() {
    let mut harness = StateHarness::new();
    let lan = root_pool_spec("lan", "10.0.0.0/24");
    harness.create_pool(with_lifecycle(lan, grace_lifecycle(86_400)));
    harness.claim(claim_request("host", "lan", "32"));
    harness.release("host");
    let wider = PlanAction::Resize(vec![parse_cidr("10.0.0.0/23")]);
    harness.ok(plan_change("lan", wider));
    let changed = harness.state.revision();
    harness.ok(Command::SettingsEdit(SettingsEdit {
        events_max_age_seconds: SettingChange::To(60),
        ..SettingsEdit::default()
    }));
    harness.advance_time(120_000);
    harness.claim(claim_request("later", "lan", "32"));
    let dropped = harness.state.history_reach().dropped;
    assert!(dropped.is_some_and(|it| it.revision >= changed));
    let log = harness
        .state
        .claim_changes(&name(TENANT), &name("host"), None, 10);
    assert!(log.unwrap().items.is_empty());
}
