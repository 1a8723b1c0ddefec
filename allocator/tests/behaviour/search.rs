//! Tests of the resumable scan of tenants, pools and claims that the search endpoint uses.

use allocator::search::{Found, SearchCursor, Seen};

use crate::prelude::*;

#[test]
fn every_object_is_looked_at_once_however_many_at_a_time() {
    let mut harness = Harness::new();
    harness.ok(tenant("other"));
    let mut pool = root("mail-net", "10.0.0.0/24");
    pool.description = "Mail".into();
    harness.pool(pool);
    for number in 0..40 {
        harness.claim(ClaimSpec {
            labels: labels(&[("app", if number % 4 == 0 { "mail" } else { "web" })]),
            ..claim(&format!("c{number}"), "mail-net", "")
        });
    }
    harness.release("c0");
    let mut foreign = root("mail", "10.0.0.0/24");
    foreign.tenant = name("other");
    harness.pool(foreign);
    let is_mail = |seen: &Seen<'_>| seen.any_text(&mut |text| text.to_lowercase().contains("mail"));
    let search = |own: Option<&str>, step: u32| {
        let own = own.map(name);
        let searched = harness.state.searched(own.as_ref()).unwrap();
        let (mut places, mut from) = (Vec::new(), Some(SearchCursor::default()));
        while let Some(place) = from {
            from = searched.look(place, step, &mut |at, seen| {
                if is_mail(seen) {
                    places.push(at);
                }
            });
        }
        let found = places
            .into_iter()
            .filter_map(|place| harness.state.found(own.as_ref(), place, is_mail));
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
fn what_is_somebody_elses_by_now_is_not_found() {
    let mut harness = Harness::new();
    harness.ok(tenant("other"));
    harness.pool(root("p", "10.0.0.0/24"));
    harness.claim(claim("mine", "p", ""));
    let searched = harness.state.searched(Some(&name(TENANT))).unwrap();
    let mut places = Vec::new();
    searched.look(SearchCursor::default(), 1_000, &mut |at, seen| {
        if seen.name().as_str() == "mine" {
            places.push(at);
        }
    });
    assert_eq!(places.len(), 1);
    let (own, other) = (name(TENANT), name("other"));
    let is_found = |harness: &Harness, tenant| {
        harness
            .state
            .found(Some(tenant), places[0], |_| true)
            .is_some()
    };
    assert!(is_found(&harness, &own));
    assert!(!is_found(&harness, &other));
    harness.release("mine");
    assert!(!is_found(&harness, &own));
}
