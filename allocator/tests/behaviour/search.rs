//! Tests of the resumable scan of tenants, pools and claims that the search endpoint uses.

use allocator::search::{Found, SearchCursor, Seen};

use crate::prelude::*;

#[test]
fn search_visits_each_object_once_at_any_step_size() {
    let mut harness = StateHarness::new();
    harness.ok(tenant_spec("other"));
    let mut pool = root_pool_spec("mail-net", "10.0.0.0/24");
    pool.description = "Mail".into();
    harness.create_pool(pool);
    for number in 0..40 {
        harness.claim(ClaimSpec {
            labels: labels(&[("app", if number % 4 == 0 { "mail" } else { "web" })]),
            ..claim_request(&format!("c{number}"), "mail-net", "")
        });
    }
    harness.release("c0");
    let mut foreign = root_pool_spec("mail", "10.0.0.0/24");
    foreign.tenant = name("other");
    harness.create_pool(foreign);
    let is_mail = |seen: &Seen<'_>| seen.any_text(&mut |text| text.to_lowercase().contains("mail"));
    let search = |own: Option<&str>, step: u32| {
        let own = own.map(name);
        let searched = harness.state.searched(own.as_ref()).unwrap();
        let (mut cursors, mut from) = (Vec::new(), Some(SearchCursor::default()));
        while let Some(cursor) = from {
            from = searched.look(cursor, step, &mut |at, seen| {
                if is_mail(seen) {
                    cursors.push(at);
                }
            });
        }
        let found = cursors
            .into_iter()
            .filter_map(|cursor| harness.state.found(own.as_ref(), cursor, is_mail));
        found
            .map(|found| match found {
                Found::Tenant(view) => view.spec.name.to_string(),
                Found::Pool(view) => view.spec.name.to_string(),
                Found::Claim(view) => view.spec.name.to_string(),
            })
            .collect::<Vec<_>>()
    };
    let own = search(Some(TENANT), 1_000);
    assert_eq!(own.len(), 10, "{own:?}");
    assert_eq!(own[0], "mail-net");
    for step in [1, 3, 17] {
        assert_eq!(search(Some(TENANT), step), own);
    }
    assert_eq!(search(None, 5).len(), 11);
    assert_eq!(search(Some("other"), 5), ["mail"]);
}

#[test]
fn search_skips_slot_reused_by_another_tenant() {
    let mut harness = StateHarness::new();
    harness.ok(tenant_spec("other"));
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.claim(claim_request("mine", "p", ""));
    let searched = harness.state.searched(Some(&name(TENANT))).unwrap();
    let mut cursors = Vec::new();
    searched.look(SearchCursor::default(), 1_000, &mut |at, seen| {
        if seen.name().as_str() == "mine" {
            cursors.push(at);
        }
    });
    assert_eq!(cursors.len(), 1);
    let (own, other) = (name(TENANT), name("other"));
    let is_found = |harness: &StateHarness, tenant| {
        harness
            .state
            .found(Some(tenant), cursors[0], |_| true)
            .is_some()
    };
    assert!(is_found(&harness, &own));
    assert!(!is_found(&harness, &other));
    harness.release("mine");
    assert!(!is_found(&harness, &own));
}
