//! Tests of allocation history and of point-in-time lookups by revision or time.

use proptest::prelude::*;

use crate::model::{ModelFixture, arbitrary_command_sequence, arbitrary_pool_strategy};
use crate::prelude::*;

/// All pages of the list.
fn list_all_history(state: &State, filter: &HistoryFilter, limit: usize) -> Vec<HoldingView> {
    let (mut holdings, mut after) = (Vec::new(), None::<HistoryKey>);
    loop {
        let page = state.lists().history(filter, after.as_ref(), limit);
        holdings.extend(page.items);
        match page.next {
            Some(next) => {
                assert!(after.is_none_or(|after| after < next), "it goes on");
                after = Some(next);
            }
            None => return holdings,
        }
    }
}

/// A naive implementation of the filter.
type HistoryPredicate = Box<dyn Fn(&HoldingView) -> bool>;

fn tenant_history_filter() -> HistoryFilter {
    HistoryFilter {
        tenant: Some(name(TENANT)),
        ..HistoryFilter::default()
    }
}

/// Summarizes a lookup for later comparison: holder, generation and phase.
fn summarize_lookup(view: &LookupView) -> String {
    let allocation = view.allocation.as_ref().map(|held| {
        format!(
            "{:?} {:?} {:?} {} {:?} {} {}",
            held.claim, held.child, held.owner, held.generation, held.phase, held.cidr, held.pool
        )
    });
    let claim = view.claim.as_ref().map(|claim| {
        format!(
            "{} {} {:?} {:?}",
            claim.spec.name, claim.generation, claim.phase, claim.in_use_at_ms
        )
    });
    // Nothing is known of an empty root pool that has lost those addresses since.
    let pools = if allocation.is_none() && view.pools.len() < 2 {
        &[]
    } else {
        &view.pools[..]
    };
    format!("{pools:?} {allocation:?} {claim:?}")
}

fn is_reserved(view: &LookupView) -> bool {
    let held = view.allocation.as_ref();
    held.is_some_and(|held| held.purpose == Purpose::Reservation)
}

/// Whether a claim or child pool has an allocation inside a block.
fn has_allocation_inside(state: &State, query: Prefix) -> bool {
    let filter = AllocationFilter {
        within: Some(query),
        ..AllocationFilter::default()
    };
    let page = state
        .lists()
        .allocations(&name(TENANT), &filter, None, 2_000)
        .unwrap();
    assert_eq!(page.next, None);
    page.items
        .iter()
        .any(|held| held.purpose != Purpose::Reservation)
}

fn sample_lookup_blocks() -> Vec<Prefix> {
    let mut queries: Vec<Prefix> = (0..32)
        .map(|last| parse_cidr(&format!("10.0.0.{last}/32")))
        .collect();
    queries.extend(
        [
            "10.0.0.0/27",
            "10.0.0.16/28",
            "10.0.0.8/30",
            "10.0.9.0/32",
            "10.0.9.8/29",
            "10.0.0.0/8",
            "2001:db8::ffc0/128",
            "2001:db8::ffc0/123",
            "2001:db8::ffd0/127",
            "192.0.2.1/32",
        ]
        .map(parse_cidr),
    );
    queries
}

proptest! {
    #![proptest_config(crate::prelude::property_test_config(64))]

    #[test]
    fn past_lookup_matches_live_lookup_at_every_revision(commands in arbitrary_command_sequence(70), strategy in arbitrary_pool_strategy()) {
        let (space, tenant) = (name("default"), name(TENANT));
        let mut harness = StateHarness::without_tenant(rules::NEWEST);
        let world = ModelFixture::new(strategy);
        for command in world.setup() {
            harness.ok(command);
        }
        let mut then = Vec::new();
        for one in &commands {
            let Some(command) = world.command(one) else { continue };
            let before = harness.state.revision();
            harness.apply_and_verify(command).result.ok();
            let revision = harness.state.revision();
            if revision == before {
                continue;
            }
            // A non-atomic command has several revisions; query the last.
            let wall_ms = harness.state.clock().wall_ms();
            for query in sample_lookup_blocks() {
                let view = harness.state.lookup(&tenant, &space, query).unwrap();
                let inside = view.held_in_part && has_allocation_inside(&harness.state, query);
                then.push((revision, wall_ms, query, view, inside));
            }
        }
        let pages: Vec<_> = harness.state.snapshot().pages().collect();
        let other = State::from_pages(pages).unwrap();
        for (revision, wall_ms, query, view, inside) in &then {
            if is_reserved(view) {
                continue;
            }
            for state in [&harness.state, &other] {
                let past = state.lookup_at(&tenant, &space, *query, Moment::Revision(*revision)).unwrap();
                prop_assert_eq!(summarize_lookup(&past.lookup), summarize_lookup(view), "{} at {}", query, revision);
                // Former reservations are not in the history.
                let in_part = past.lookup.held_in_part;
                prop_assert!((*inside <= in_part) && (in_part <= view.held_in_part), "{} at {}", query, revision);
            }
            let past = other.lookup_at(&tenant, &space, *query, Moment::Time(*wall_ms)).unwrap();
            prop_assert_eq!(summarize_lookup(&past.lookup), summarize_lookup(view), "{} at {} ms", query, wall_ms);
        }
    }

    #[test]
    fn history_lists_each_allocation_once_and_filters_select_subset(commands in arbitrary_command_sequence(70), strategy in arbitrary_pool_strategy()) {
        use EventKind::{Allocated, PoolCreated, Returned};
        let mut harness = StateHarness::without_tenant(rules::NEWEST);
        let world = ModelFixture::new(strategy);
        for command in world.setup().into_iter().chain(commands.iter().filter_map(|one| world.command(one))) {
            harness.apply_and_verify(command).result.ok();
        }
        let state = &harness.state;
        let list = list_all_history(state, &tenant_history_filter(), 1_000);
        let mut generations: Vec<u64> = list.iter().map(|holding| holding.generation).collect();
        generations.sort_unstable();
        let given: Vec<u64> = state.events(None, 100_000).unwrap().items.iter()
            .filter(|event| matches!(event.kind, Allocated | Returned | PoolCreated))
            .filter_map(|event| event.generation)
            .collect();
        prop_assert_eq!(generations, given);
        prop_assert_eq!(&list_all_history(state, &HistoryFilter::default(), 3), &list);
        for holding in &list {
            let from = holding.from_revision.unwrap();
            let end = holding.end.as_ref();
            prop_assert!(end.is_none_or(|end| from <= end.revision && end.gone_revision.is_none_or(|gone| end.revision <= gone)));
        }
        let cidr = parse_cidr("10.0.0.8/29");
        let filters: Vec<(HistoryFilter, HistoryPredicate)> = vec![
            (HistoryFilter { cidr: Some(cidr), ..tenant_history_filter() }, Box::new(move |one| one.cidr.overlaps(cidr))),
            (HistoryFilter { cidr: Some(parse_cidr("10.0.9.1/32")), ..tenant_history_filter() }, Box::new(|one| one.cidr.overlaps(parse_cidr("10.0.9.1/32")))),
            (HistoryFilter { claim: Some(name("c3")), ..tenant_history_filter() }, Box::new(|one| one.purpose == Purpose::Claim && one.holder.1 == name("c3"))),
            (HistoryFilter { pool: Some(name("pool0")), ..tenant_history_filter() }, Box::new(|one| one.pool == name("pool0"))),
            (HistoryFilter { owner: Some(parse_owner("owner1")), ..tenant_history_filter() }, Box::new(|one| one.owner == Some(parse_owner("owner1")))),
            (HistoryFilter { space: Some(name("elsewhere")), ..tenant_history_filter() }, Box::new(|_| false)),
            (HistoryFilter { tenant: Some(name("nobody")), ..tenant_history_filter() }, Box::new(|_| false)),
        ];
        for (filter, passes) in filters {
            let expected: Vec<HoldingView> = list.iter().filter(|one| passes(one)).cloned().collect();
            prop_assert_eq!(&list_all_history(state, &filter, 2), &expected, "{:?}", filter);
        }
    }
}

/// One line for each allocation.
fn format_history_lines(holdings: &[HoldingView]) -> Vec<String> {
    holdings
        .iter()
        .map(|one| {
            let end = one.end.as_ref().map_or_else(
                || "goes on".to_owned(),
                |end| format!("{:?} {:?}", end.reason, end.freed),
            );
            let owner = one.owner.as_ref().map_or("-", |owner| owner.as_str());
            format!("{} {} {} {owner} {end}", one.cidr, one.pool, one.holder.1)
        })
        .collect()
}

#[test]
fn history_records_why_allocation_ended() {
    let mut harness = StateHarness::new();
    let lifecycle = PoolLifecycle {
        grace_seconds: Some(60),
        allow_retain: Some(true),
        ..PoolLifecycle::default()
    };
    harness.create_pool(with_lifecycle(
        root_pool_spec("p", "10.0.0.0/28"),
        lifecycle,
    ));
    let leased = ClaimLifecycle {
        ttl_seconds: Some(10),
        grace_seconds: Some(0),
        ..ClaimLifecycle::default()
    };
    let mut expired = claim_request("expired", "p", "");
    expired.lifecycle = leased;
    harness.claim(expired);
    harness.advance_time(10_000);
    harness.expire();
    harness.claim_block("returned", "p", "");
    harness.ok(release_request("returned", None));
    harness.claim_block("returned", "p", "");
    harness.ok(release_request("returned", None));
    harness.advance_time(60_000);
    harness.expire();
    let mut retained = claim_request("retained", "p", "");
    retained.lifecycle.reclaim_policy = Some(ReclaimPolicy::Retain);
    let generation = harness.claim(retained).generation;
    harness.ok(release_request("retained", None));
    let kept = list_all_history(&harness.state, &tenant_history_filter(), 10)
        .pop()
        .unwrap();
    assert_eq!(
        (kept.generation, kept.end.unwrap().gone_revision),
        (generation, None)
    );
    harness.ok(reclaim_command("10.0.0.0/32", generation));
    let mut carved = child_pool_spec("kid", "p", "30");
    carved.owner = Some(parse_owner("node-1"));
    carved.labels = labels(&[("zone", "a")]);
    harness.create_pool(carved);
    harness.ok(pool_delete_command("kid"));
    harness.claim_block("held", "p", "");
    let list = list_all_history(&harness.state, &tenant_history_filter(), 10);
    assert_eq!(
        format_history_lines(&list),
        [
            "10.0.0.0/32 p expired - Expired None",
            "10.0.0.0/32 p returned - Released Some(Return)",
            "10.0.0.0/32 p returned - Released Some(Reclaim)",
            "10.0.0.0/32 p retained - Released Some(Reclaim)",
            "10.0.0.0/30 p kid node-1 PoolDeleted None",
            "10.0.0.0/32 p held - goes on",
        ]
    );
    assert_eq!(list[4].labels, labels(&[("zone", "a")]));
    let returned = list[1].end.as_ref().unwrap();
    assert_eq!(
        (returned.reason, returned.freed),
        (EndReason::Released, Some(FreedBy::Return))
    );
    assert_eq!(returned.gone_revision, list[2].from_revision);
}

#[test]
fn past_lookup_works_after_claim_and_pools_are_deleted() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("site", "10.0.0.0/24"));
    harness.create_pool(child_pool_spec("racks", "site", "28"));
    let mut web = claim_request("web", "racks", "");
    web.owner = Some(parse_owner("node-1/eth0"));
    web.labels = labels(&[("app", "web")]);
    harness.claim(web);
    let (revision, wall_ms) = (harness.state.revision(), harness.state.clock().wall_ms());
    harness.ok(release_request("web", None));
    harness.ok(pool_delete_command("racks"));
    harness.ok(pool_delete_command("site"));
    // The addresses have another holder by now.
    harness.create_pool(root_pool_spec("later", "10.0.0.0/24"));
    harness.claim_block("other", "later", "10.0.0.0/32");
    let ask = |query: &str, moment| {
        let (tenant, space) = (name(TENANT), name("default"));
        harness
            .state
            .lookup_at(&tenant, &space, parse_cidr(query), moment)
    };
    for moment in [Moment::Revision(revision), Moment::Time(wall_ms)] {
        let past = ask("10.0.0.0/32", moment).unwrap();
        assert_eq!(past.revision, revision);
        let pools: Vec<&str> = past
            .lookup
            .pools
            .iter()
            .map(|pool| pool.1.as_str())
            .collect();
        assert_eq!(pools, ["site", "racks"]);
        let had = past.lookup.claim.unwrap();
        assert_eq!(
            (had.spec.name, had.spec.owner, had.spec.labels),
            (
                name("web"),
                Some(parse_owner("node-1/eth0")),
                labels(&[("app", "web")])
            )
        );
    }
    let free = ask("10.0.0.9/32", Moment::Revision(revision)).unwrap();
    let pools: Vec<&str> = free
        .lookup
        .pools
        .iter()
        .map(|pool| pool.1.as_str())
        .collect();
    assert_eq!(
        (pools, free.lookup.allocation),
        (vec!["site", "racks"], None)
    );
    let part = ask("10.0.0.0/24", Moment::Revision(revision)).unwrap();
    assert!(part.lookup.held_in_part && part.lookup.allocation.is_none());
    let now = ask("10.0.0.0/32", Moment::Time(u64::MAX)).unwrap();
    assert_eq!(now.lookup.claim.unwrap().spec.name, name("other"));
    let before = ask("10.0.0.0/32", Moment::Revision(0)).unwrap();
    assert_eq!((before.lookup.pools, before.lookup.claim), (vec![], None));
    let present = harness.state.revision();
    assert_eq!(
        ask("10.0.0.0/32", Moment::Revision(present + 1)),
        Err(PastError::NotReached(present))
    );
    let nobody: Name = name("nobody");
    let refused = harness.state.lookup_at(
        &nobody,
        &name("default"),
        parse_cidr("10.0.0.0/32"),
        Moment::Revision(1),
    );
    assert!(matches!(refused, Err(PastError::Refused(_))), "{refused:?}");
}

#[test]
fn past_lookup_scans_block_with_many_cidrs_once() {
    let mut harness = StateHarness::new();
    let cidrs: Vec<String> = (0..256)
        .map(|number| format!("10.0.{number}.0/24"))
        .collect();
    harness.create_pool(root_pool_spec("p", &cidrs.join(" ")));
    let before = Moment::Revision(harness.state.revision());
    for number in 0..8 {
        harness.claim_block(&format!("c{number}"), "p", "");
    }
    let after = Moment::Revision(harness.state.revision());
    for (moment, expected) in [(before, false), (after, true)] {
        let past = harness.state.lookup_at(
            &name(TENANT),
            &name("default"),
            parse_cidr("10.0.0.0/16"),
            moment,
        );
        assert_eq!(past.unwrap().lookup.held_in_part, expected);
    }
}

#[test]
fn past_lookup_by_revision_ignores_later_change_with_same_timestamp() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/30"));
    let confirm = confirm_command("c", None, None);
    let take = TestCommand::from(claim_request("c", "p", "")).0;
    harness.apply_in_one_entry(vec![take, confirm]);
    let (confirmed, wall_ms) = (harness.state.revision(), harness.state.clock().wall_ms());
    let given = confirmed - 1;
    let ask = |harness: &StateHarness, revision| {
        let moment = Moment::Revision(revision);
        let query = parse_cidr("10.0.0.0/32");
        let past = harness
            .state
            .lookup_at(&name(TENANT), &name("default"), query, moment);
        let claim = past.unwrap().lookup.claim.unwrap();
        (claim.phase, claim.in_use_at_ms)
    };
    for _ in 0..2 {
        assert_eq!(ask(&harness, given), (Phase::Allocated, None));
        assert_eq!(ask(&harness, confirmed), (Phase::InUse, Some(wall_ms)));
        // The same after it has ended.
        if harness.state.claim(&name(TENANT), &name("c")).is_ok() {
            harness.release("c");
        }
    }
}
