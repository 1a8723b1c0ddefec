//! Tests of watches: each event is delivered once and in order from any position, with its object as it was at that
//! event.

use crate::prelude::*;

/// All events after a position, read page by page.
fn read_all_events(
    state: &State,
    after: EventId,
    filter: &EventFilter,
    limit: usize,
) -> Vec<WatchedEvent> {
    let (mut delivered, mut after) = (Vec::new(), after);
    loop {
        let page = state.watch(after, filter, limit).unwrap();
        assert!(page.items.len() <= limit && page.reached >= after);
        delivered.extend(page.items);
        after = page.reached;
        if page.is_end {
            return delivered;
        }
    }
}

fn match_all_filter() -> EventFilter {
    EventFilter::default()
}

const START_EVENT_ID: EventId = EventId {
    revision: 0,
    ordinal: 0,
};

/// Three commands: one event, three of one revision, two of one revision.
fn claim_release_cycle_commands(number: u64) -> [Command; 3] {
    let (one, two) = (format!("a{number}"), format!("b{number}"));
    let pair = vec![
        claim_operation(&two, "p", ""),
        release_operation(&one, None),
        claim_operation(&one, "p", ""),
    ];
    let both = vec![release_operation(&one, None), release_operation(&two, None)];
    [
        TestCommand::from(claim_request(&one, "p", "")).0,
        batch_command(true, pair),
        batch_command(true, both),
    ]
}

#[test]
fn watch_resumes_at_any_of_10_000_revisions_on_any_node() {
    let mut state = empty_state(rules::NEWEST);
    let mut index = 0;
    let mut apply = |state: &mut State, command: Command| {
        index += 1;
        let at = Position {
            term: 1,
            node: 1,
            index,
        };
        let answers = state.apply(at, &log_entry(index, vec![command]));
        assert!(answers[0].result.is_ok(), "{answers:?}");
    };
    apply(&mut state, TestCommand::from(tenant_spec(TENANT)).0);
    apply(
        &mut state,
        TestCommand::from(root_pool_spec("p", "10.0.0.0/24")).0,
    );
    let (mut live, mut seen) = (Vec::new(), START_EVENT_ID);
    for number in 0..3_333 {
        for command in claim_release_cycle_commands(number) {
            apply(&mut state, command);
            // A follower of the stream gets each revision complete and immediately.
            let page = state.watch(seen, &match_all_filter(), 100).unwrap();
            assert!(page.is_end && page.reached == EventId::end_of(state.revision()));
            live.extend(page.items.iter().map(|event| (event.id, event.kind)));
            seen = page.reached;
        }
    }
    assert!(state.revision() >= 10_000, "{}", state.revision());
    // Another node, which has all that from a snapshot.
    let other = State::from_pages(state.snapshot().pages()).unwrap();
    let delivered = read_all_events(&state, START_EVENT_ID, &match_all_filter(), 1_000);
    let ids: Vec<(EventId, EventKind)> = delivered
        .iter()
        .map(|event| (event.id, event.kind))
        .collect();
    assert_eq!(ids, live);
    assert!(ids.is_sorted_by(|one, two| one.0 < two.0));
    assert_eq!(
        read_all_events(&other, START_EVENT_ID, &match_all_filter(), 997),
        delivered
    );
    for revision in 0..=state.revision() {
        let after = EventId::end_of(revision);
        let next = delivered.partition_point(|event| event.id <= after);
        let page = other.watch(after, &match_all_filter(), 2).unwrap();
        let expected: Vec<WatchedEvent> = delivered.iter().skip(next).take(2).cloned().collect();
        assert_eq!(page.items, expected, "after revision {revision}");
    }
    for (position, event) in delivered.iter().enumerate() {
        let page = other.watch(event.id, &match_all_filter(), 1).unwrap();
        assert_eq!(
            page.items.first(),
            delivered.get(position + 1),
            "after {:?}",
            event.id
        );
    }
    let later = other
        .watch(EventId::end_of(u64::MAX), &match_all_filter(), 1)
        .unwrap();
    assert!(later.items.is_empty() && later.is_end && later.reached.revision == u64::MAX);
}

#[test]
fn watch_page_scans_bounded_number_of_events() {
    let mut state = empty_state(rules::NEWEST);
    let mut commands = vec![
        TestCommand::from(tenant_spec(TENANT)).0,
        TestCommand::from(root_pool_spec("p", "10.0.0.0/24")).0,
    ];
    commands.extend((0..1_500).flat_map(claim_release_cycle_commands));
    let at = Position {
        term: 1,
        node: 1,
        index: 1,
    };
    state.apply(at, &log_entry(1, commands));
    let filter = EventFilter {
        kind: Some(WatchedKind::Tenant),
        ..match_all_filter()
    };
    let page = state
        .watch(EventId::end_of(TENANT_REVISION), &filter, 10)
        .unwrap();
    assert!(page.items.is_empty() && !page.is_end);
    assert!(page.reached < EventId::end_of(state.revision()));
    assert!(read_all_events(&state, EventId::end_of(TENANT_REVISION), &filter, 10).is_empty());
}

/// Two tenants with a pool `p` each, and claims with owners and labels that produce every lifecycle event.
fn harness_with_all_event_kinds() -> StateHarness {
    let mut harness = StateHarness::new();
    let mut pool = with_lifecycle(root_pool_spec("p", "10.0.0.0/30"), grace_lifecycle(60));
    pool.labels = labels(&[("tier", "db")]);
    harness.create_pool(pool.clone());
    harness.ok(tenant_spec("other"));
    pool.tenant = name("other");
    harness.create_pool(pool);
    let mut theirs = claim_request("theirs", "p", "");
    theirs.tenant = name("other");
    harness.claim(theirs);
    harness.claim(ClaimSpec {
        owner: Some(parse_owner("node-1")),
        labels: labels(&[("app", "web")]),
        lifecycle: ClaimLifecycle {
            ttl_seconds: Some(100),
            ..ClaimLifecycle::default()
        },
        ..claim_request("web", "p", "")
    });
    harness.claim(claim_request("plain", "p", ""));
    harness.ok(confirm_command("plain", None, None));
    harness.ok(renew_command("web", Some("node-1"), None, None));
    harness.advance_time(95_000);
    harness.expire();
    harness.advance_time(10_000);
    harness.expire();
    harness.ok(release_request("plain", None));
    harness.claim(claim_request("plain", "p", ""));
    harness.advance_time(60_000);
    harness.expire();
    harness.edit_pool("p", vec![PoolChange::Description("edited".into())]);
    harness.ok(release_request("plain", None));
    harness.advance_time(60_000);
    harness.expire();
    harness.ok(pool_delete_command("p"));
    harness
}

fn event_kinds(events: &[WatchedEvent]) -> Vec<EventKind> {
    events.iter().map(|event| event.kind).collect()
}

#[test]
fn watch_filter_delivers_only_matching_events() {
    use EventKind::{
        Allocated, Confirmed, Expired, Expiring, PoolChanged, PoolCreated, PoolDeleted, Reclaimed,
        Released, Renewed, Returned, TenantCreated,
    };
    let harness = harness_with_all_event_kinds();
    let selector = |requirement| LabelSelector {
        requirements: vec![requirement],
    };
    let web = LabelRequirement::In("app".into(), vec!["web".into()]);
    let acme = EventFilter {
        tenant: Some(name(TENANT)),
        ..match_all_filter()
    };
    let of_web = vec![Allocated, Renewed, Expiring, Expired, Reclaimed];
    let table = rows![
        "a tenant", acme.clone()
            => vec![
                TenantCreated, PoolCreated, Allocated, Allocated, Confirmed, Renewed, Expiring, Expired, Released, Returned,
                Reclaimed, PoolChanged, Released, Reclaimed, PoolDeleted,
            ],
        "another tenant", EventFilter { tenant: Some(name("other")), ..match_all_filter() } => vec![TenantCreated, PoolCreated, Allocated],
        "a tenant that never was", EventFilter { tenant: Some(name("nobody")), ..match_all_filter() } => vec![],
        "pools", EventFilter { kind: Some(WatchedKind::Pool), ..acme.clone() } => vec![PoolCreated, PoolChanged, PoolDeleted],
        "tenants", EventFilter { kind: Some(WatchedKind::Tenant), ..match_all_filter() } => vec![TenantCreated, TenantCreated],
        "a pool that never was", EventFilter { pool: Some(name("q")), ..match_all_filter() } => vec![],
        "claims of a pool", EventFilter { pool: Some(name("p")), kind: Some(WatchedKind::Claim), tenant: Some(name("other")), ..match_all_filter() }
            => vec![Allocated],
        "an owner; all watches get a deletion", EventFilter { owner: Some(parse_owner("node-1")), ..acme.clone() }
            => [of_web.clone(), vec![PoolDeleted]].concat(),
        "labels of claims", EventFilter { labels: selector(web), kind: Some(WatchedKind::Claim), ..acme } => of_web,
        "labels of pools", EventFilter { labels: selector(LabelRequirement::Exists("tier".into())), ..match_all_filter() }
            => vec![PoolCreated, PoolDeleted],
    ];
    for (what, filter, expected) in table {
        for limit in [1, 100] {
            assert_eq!(
                event_kinds(&read_all_events(
                    &harness.state,
                    START_EVENT_ID,
                    &filter,
                    limit
                )),
                expected,
                "{what}"
            );
        }
    }
}

#[test]
fn event_shows_allocation_as_of_that_event() {
    let harness = harness_with_all_event_kinds();
    let filter = EventFilter {
        tenant: Some(name(TENANT)),
        kind: Some(WatchedKind::Claim),
        ..match_all_filter()
    };
    let delivered = read_all_events(&harness.state, START_EVENT_ID, &filter, 100);
    let lines: Vec<String> = delivered
        .iter()
        .map(|event| {
            let WatchedObject::Claim(claim) = &event.object else {
                panic!("{event:?}")
            };
            assert_eq!(claim.revision, event.id.revision);
            assert_eq!(
                claim.phase == Phase::Released,
                claim.released_at_ms.is_some()
            );
            let used = if claim.in_use_at_ms.is_some() {
                " used"
            } else {
                ""
            };
            format!(
                "{:?} {} {} {:?}{used}",
                event.kind, claim.spec.name, claim.block, claim.phase
            )
        })
        .collect();
    assert_eq!(
        lines,
        [
            "Allocated web 10.0.0.0/32 Allocated",
            "Allocated plain 10.0.0.1/32 Allocated",
            "Confirmed plain 10.0.0.1/32 InUse used",
            "Renewed web 10.0.0.0/32 Allocated",
            "Expiring web 10.0.0.0/32 Allocated",
            "Expired web 10.0.0.0/32 Released",
            "Released plain 10.0.0.1/32 Released used",
            "Returned plain 10.0.0.1/32 Allocated",
            "Reclaimed web 10.0.0.0/32 Released",
            "Released plain 10.0.0.1/32 Released",
            "Reclaimed plain 10.0.0.1/32 Released",
        ]
    );
    let pools = EventFilter {
        kind: Some(WatchedKind::Pool),
        ..match_all_filter()
    };
    let delivered = read_all_events(&harness.state, START_EVENT_ID, &pools, 100);
    let there: Vec<bool> = delivered
        .iter()
        .map(|event| matches!(event.object, WatchedObject::Pool(_)))
        .collect();
    assert_eq!(
        there,
        [false, true, false, false],
        "only other's pool is left"
    );
}

#[test]
fn event_of_deleted_pool_does_not_show_recreated_pool() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/30"));
    harness.ok(pool_delete_command("p"));
    harness.create_pool(root_pool_spec("p", "10.9.0.0/30"));
    let delivered = read_all_events(
        &harness.state,
        EventId::end_of(TENANT_REVISION),
        &match_all_filter(),
        100,
    );
    let objects: Vec<Option<String>> = delivered
        .iter()
        .map(|event| match &event.object {
            WatchedObject::Pool(pool) => Some(pool.cidrs[0].cidr.to_string()),
            _ => None,
        })
        .collect();
    assert_eq!(objects, [None, None, Some("10.9.0.0/30".to_owned())]);
}

#[test]
fn tenant_is_known_ignores_pool_claim_and_actor_names() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("secret-vpc", "10.0.0.0/30"));
    harness.claim_block("c", "secret-vpc", "");
    harness.release("c");
    harness.ok(Command::TenantCreate(Box::new(tenant_spec("left"))));
    let gone = name("left");
    harness.ok(Command::TenantDelete {
        tenant: gone.clone(),
    });
    assert!(harness.state.tenant_is_known(&name(TENANT)));
    assert!(harness.state.tenant_is_known(&gone), "its events are kept");
    for other in [
        "secret-vpc",
        "c",
        "default",
        "tester",
        "192.0.2.1",
        "nobody",
    ] {
        assert!(!harness.state.tenant_is_known(&name(other)), "{other}");
    }
}

#[test]
fn watch_distinguishes_pool_recreated_at_same_timestamp() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/30"));
    let made = harness.state.revision();
    harness.apply_in_one_entry(vec![
        pool_edit_command("p", vec![PoolChange::Drain(true)]),
        pool_delete_command("p"),
        TestCommand::from(root_pool_spec("p", "10.9.0.0/30")).0,
    ]);
    let delivered = read_all_events(
        &harness.state,
        EventId::end_of(made),
        &match_all_filter(),
        100,
    );
    let gone: Vec<bool> = delivered
        .iter()
        .map(|event| event.object == WatchedObject::Gone)
        .collect();
    assert_eq!(gone, [true, true, false]);
}
