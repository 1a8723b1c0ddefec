//! Tests of how watch events are encoded as server-sent events.

use api::problem::{Problem, Viewer};
use api::views::{WatchEvent, WatchObject, WatchType};
use expect_test::expect;
use ipam_types::view::{EventId, EventKind};
use ipam_types::watch::{WatchedEvent, WatchedObject};

use super::assert_json_round_trip;
use super::samples::{parse_name, sample_claim, sample_root_pool, sample_tenant};

fn sample_watch_event(kind: EventKind, object: WatchedObject) -> WatchedEvent {
    WatchedEvent {
        part_of: None,
        aliases: Vec::new(),
        id: EventId {
            revision: 9,
            ordinal: 2,
        },
        kind,
        at_ms: 1_772_366_400_000,
        tenant: parse_name("acme"),
        pool: (kind != EventKind::TenantDeleted).then(|| parse_name("p")),
        object,
    }
}

#[test]
fn event_has_revision_time_type_and_object() {
    let deleted = sample_watch_event(EventKind::PoolDeleted, WatchedObject::Gone);
    let acme = parse_name("acme");
    assert_json_round_trip(
        &WatchEvent::of(&deleted, Viewer::Tenant(&acme)),
        &expect![[r#"
            {
              "revision": 9,
              "at": "2026-03-01T12:00:00.000Z",
              "type": "poolDeleted",
              "object": {"name": "p"}
            }"#]],
    );
    assert_json_round_trip(
        &WatchEvent::of(&deleted, Viewer::Admin),
        &expect![[r#"
            {
              "revision": 9,
              "at": "2026-03-01T12:00:00.000Z",
              "type": "poolDeleted",
              "tenant": "acme",
              "object": {"name": "p"}
            }"#]],
    );
}

#[test]
fn watch_objects_deserialize_to_the_right_kind() {
    let objects = [
        (
            EventKind::Allocated,
            WatchedObject::Claim(Box::new(sample_claim())),
            "claim",
        ),
        (
            EventKind::PoolCreated,
            WatchedObject::Pool(Box::new(sample_root_pool())),
            "pool",
        ),
        (
            EventKind::TenantChanged,
            WatchedObject::Tenant(Box::new(sample_tenant())),
            "tenant",
        ),
        (EventKind::TenantDeleted, WatchedObject::Gone, "gone"),
    ];
    let mut cases: Vec<(WatchEvent, &str)> = objects
        .into_iter()
        .map(|(kind, object, word)| {
            (
                WatchEvent::of(&sample_watch_event(kind, object), Viewer::Admin),
                word,
            )
        })
        .collect();
    let end = WatchEvent::compacted(9, 0, Problem::compacted(4, 7));
    cases.push((end, "problem"));
    for (written, word) in cases {
        let text = serde_json::to_string(&written).unwrap();
        let read: WatchEvent = serde_json::from_str(&text).unwrap();
        assert_eq!(read, written);
        let found = match read.object {
            Some(WatchObject::Claim(_)) => "claim",
            Some(WatchObject::Pool(_)) => "pool",
            Some(WatchObject::Tenant(_)) => "tenant",
            Some(WatchObject::Class(_)) => "class",
            Some(WatchObject::Problem(_)) => "problem",
            Some(WatchObject::Gone { .. }) => "gone",
            None => "nothing",
        };
        assert_eq!(found, word);
    }
    let later = r#"{"revision":1,"at":"2026-03-01T12:00:00.000Z","type":"merged","more":1}"#;
    let read: WatchEvent = serde_json::from_str(later).unwrap();
    assert_eq!(read.kind, WatchType::Other);
}

#[test]
fn streamed_event_has_the_id_to_resume_from() {
    let mut stream = Vec::new();
    let deleted = sample_watch_event(EventKind::TenantDeleted, WatchedObject::Gone);
    WatchEvent::of(&deleted, Viewer::Admin).write(Some(deleted.id), &mut stream);
    WatchEvent::bookmark(12, 0).write(Some(EventId::end_of(12)), &mut stream);
    WatchEvent::bookmark(13, 0).write(None, &mut stream);
    expect![[r#"
        id: 9.2
        data: {"revision":9,"at":"2026-03-01T12:00:00.000Z","type":"tenantDeleted","tenant":"acme","object":{"name":"acme"}}

        id: 12
        data: {"revision":12,"at":"1970-01-01T00:00:00.000Z","type":"bookmark"}

        data: {"revision":13,"at":"1970-01-01T00:00:00.000Z","type":"bookmark"}

    "#]]
    .assert_eq(std::str::from_utf8(&stream).unwrap());
}
