//! Tests archive queries on handwritten archives, including the cases whose answer is unknown.

use std::io::Write;

use api::scalar::{Hex128, Time};
use ipam_types::history::Moment;
use ipam_types::name::Name;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::record::{ArchiveMarker, ArchiveRecord};
use super::writer::ArchiveWriter;
use super::{HistoryFilter, LookupRequest, history, lookup};

const BASE_TIME_MS: u64 = 1_790_035_200_000;
const DAY_SECONDS: u64 = 86_400;
const TEST_CLUSTER_ID: Hex128 = Hex128(1);

fn time_at_second(second: u64) -> Time {
    Time(BASE_TIME_MS + second * 1_000)
}

/// Claim `cN` has generation N.
fn allocation_json(address: u8, generation: u64, since: u64) -> Value {
    json!({
        "cidr": format!("10.0.0.{address}/32"), "space": "default", "poolTenant": "t", "pool": "allocation", "tenant": "t",
        "purpose": "Claim", "holder": format!("c{generation}"), "generation": generation, "phase": "Allocated",
        "since": time_at_second(since),
    })
}

fn with_restored_at(mut allocation: Value, at: u64) -> Value {
    allocation["restoredAt"] = json!(time_at_second(at));
    allocation
}

fn event_json(second: u64, kind: &str, allocation: &Value) -> Value {
    json!({
        "at": time_at_second(second), "revision": second, "ordinal": 0, "clockMs": second * 1_000, "type": kind,
        "allocation": allocation, "frees": kind == "released",
    })
}

fn gap_record_json(reason: &str, from: u64, at: u64) -> Value {
    json!({
        "type": "gap", "reason": reason, "from": time_at_second(from), "fromRevision": from, "at": time_at_second(at), "revision": at,
        "ordinal": 0, "clusterId": TEST_CLUSTER_ID,
    })
}

struct TestArchive(TempDir);

impl TestArchive {
    fn new(records: &[Value], until: u64) -> Self {
        let archive = Self(TempDir::new().unwrap());
        archive.add(
            &[json!({ "type": "start", "clusterId": TEST_CLUSTER_ID })],
            0,
        );
        archive.add(records, until);
        archive
    }

    fn add(&self, records: &[Value], until: u64) {
        let mut writer = ArchiveWriter::open(self.0.path()).unwrap();
        for record in records {
            let now = writer.checkpoint.until.unwrap_or(time_at_second(0));
            writer
                .append(&[serde_json::from_value(record.clone()).unwrap()], now)
                .unwrap();
        }
        writer.checkpoint.until = Some(time_at_second(until));
        writer.save_checkpoint().unwrap();
    }

    fn add_snapshot(&self, rows: &[Value], until: u64) {
        let seq = ArchiveWriter::open(self.0.path()).unwrap().checkpoint.seq;
        let mut records = vec![json!({ "type": "snapshotBegin", "clusterId": TEST_CLUSTER_ID })];
        records.extend(
            rows.iter()
                .map(|row| json!({ "type": "held", "allocation": row })),
        );
        records.push(json!({ "type": "snapshotEnd", "beginSeq": seq + 1 }));
        self.add(&records, until);
    }

    fn day_file_path(&self, second: u64) -> std::path::PathBuf {
        self.0.path().join(format!(
            "{}.jsonl",
            &time_at_second(second).to_string()[..10]
        ))
    }

    /// The holder of an address at each of these seconds: its name, `-` or `?`.
    fn holders_at_times(&self, address: u8, seconds: &[u64]) -> String {
        let holder = |second: &u64| {
            let request = LookupRequest {
                tenant: Name::new("t").unwrap(),
                space: Name::new("default").unwrap(),
                cidr: format!("10.0.0.{address}/32").parse().unwrap(),
                at: Moment::Time(time_at_second(*second).0),
            };
            match lookup(self.0.path(), &request) {
                Ok(found) => found
                    .lookup
                    .allocation
                    .map_or("-".to_owned(), |held| held.claim.unwrap().to_string()),
                Err(failure) if failure.to_string().contains("is unknown") => "?".to_owned(),
                Err(failure) => panic!("{failure}"),
            }
        };
        seconds.iter().map(holder).collect::<Vec<_>>().join(" ")
    }
}

/// Address 1 changes hands on each of three days. Address 2 is held all the time.
fn three_day_archive() -> TestArchive {
    let mut records = vec![event_json(5, "allocated", &allocation_json(2, 9, 5))];
    for day in 0..3 {
        let held = allocation_json(1, day + 1, day * DAY_SECONDS + 10);
        records.push(event_json(day * DAY_SECONDS + 10, "allocated", &held));
        records.push(event_json(day * DAY_SECONDS + 100, "released", &held));
    }
    TestArchive::new(&records, 3 * DAY_SECONDS)
}

#[test]
fn complete_archive_finds_every_holder() {
    let archive = three_day_archive();
    let seconds = [
        1,
        9,
        10,
        99,
        100,
        DAY_SECONDS + 50,
        2 * DAY_SECONDS + 50,
        3 * DAY_SECONDS,
        3 * DAY_SECONDS + 1,
    ];
    assert_eq!(
        archive.holders_at_times(1, &seconds),
        "? - c1 c1 - c2 c3 - ?"
    );
    assert_eq!(
        archive.holders_at_times(2, &[6, 3 * DAY_SECONDS, 4 * DAY_SECONDS]),
        "c9 c9 ?"
    );
}

#[test]
fn deleted_file_makes_holders_unknown_until_next_snapshot() {
    let archive = three_day_archive();
    std::fs::remove_file(archive.day_file_path(DAY_SECONDS)).unwrap();
    assert_eq!(
        archive.holders_at_times(1, &[50, DAY_SECONDS + 50, 2 * DAY_SECONDS + 50]),
        "c1 ? c3"
    );
    assert_eq!(
        archive.holders_at_times(2, &[50, DAY_SECONDS + 50, 2 * DAY_SECONDS + 50]),
        "c9 ? ?"
    );
    assert_eq!(
        archive.holders_at_times(3, &[50, 2 * DAY_SECONDS + 50]),
        "- ?"
    );
    assert!(
        !ArchiveWriter::open(archive.0.path())
            .unwrap()
            .has_baseline()
            .unwrap()
    );
    archive.add_snapshot(&[allocation_json(2, 9, 5)], 3 * DAY_SECONDS);
    assert_eq!(
        archive.holders_at_times(2, &[DAY_SECONDS + 50, 2 * DAY_SECONDS + 50]),
        "c9 c9"
    );
    assert_eq!(
        archive.holders_at_times(3, &[DAY_SECONDS + 50, 2 * DAY_SECONDS + 50]),
        "? -"
    );
}

#[test]
fn compressed_and_reformatted_files_are_read() {
    let archive = three_day_archive();
    let compressed =
        std::fs::File::create(archive.day_file_path(0).with_extension("jsonl.gz")).unwrap();
    let mut encoder = flate2::write::GzEncoder::new(compressed, flate2::Compression::fast());
    encoder
        .write_all(&std::fs::read(archive.day_file_path(0)).unwrap())
        .unwrap();
    encoder.finish().unwrap();
    let text = std::fs::read_to_string(archive.day_file_path(DAY_SECONDS)).unwrap();
    let edited = format!(
        "\u{feff}{}",
        text.trim_end()
            .replace('\n', "\r\n\r\n")
            .replace("\":", "\": ")
    );
    std::fs::write(archive.day_file_path(DAY_SECONDS), edited).unwrap();
    let seconds = [
        50,
        DAY_SECONDS + 50,
        DAY_SECONDS + 200,
        2 * DAY_SECONDS + 50,
    ];
    assert_eq!(
        archive.holders_at_times(1, &seconds),
        "c1 c2 - c3",
        "a file is there twice"
    );
    std::fs::remove_file(archive.day_file_path(0)).unwrap();
    std::fs::remove_file(archive.0.path().join("checkpoint.json")).unwrap();
    assert_eq!(archive.holders_at_times(1, &seconds), "c1 c2 - c3");
    assert_eq!(
        ArchiveWriter::open(archive.0.path())
            .unwrap()
            .checkpoint
            .seq,
        8
    );
}

#[test]
fn writer_resumes_after_last_complete_line_of_truncated_file() {
    let archive = three_day_archive();
    let (path, checkpoint) = (
        archive.day_file_path(2 * DAY_SECONDS),
        archive.0.path().join("checkpoint.json"),
    );
    let saved = std::fs::read(&checkpoint).unwrap();
    let mut writer = ArchiveWriter::open(archive.0.path()).unwrap();
    let marker = ArchiveRecord::from(ArchiveMarker::SnapshotBegin {
        cluster_id: TEST_CLUSTER_ID,
    });
    writer
        .append(&[marker], time_at_second(2 * DAY_SECONDS))
        .unwrap();
    drop(writer);
    let whole = std::fs::read(&path).unwrap();
    let ends: Vec<usize> = memchr::memchr_iter(b'\n', &whole).collect();
    for length in (0..whole.len())
        .step_by(37)
        .chain(ends.iter().flat_map(|end| [*end, end + 1]))
    {
        std::fs::write(&checkpoint, &saved).unwrap();
        std::fs::write(&path, &whole[..length]).unwrap();
        let lines = ends.iter().filter(|end| **end <= length).count();
        assert_eq!(
            ArchiveWriter::open(archive.0.path())
                .unwrap()
                .checkpoint
                .seq,
            6 + lines as u64,
            "{length}"
        );
        let kept = lines.checked_sub(1).map_or(0, |last| ends[last] + 1);
        assert_eq!(std::fs::read(&path).unwrap(), whole[..kept], "{length}");
    }
}

#[test]
fn holder_during_gap_is_known_only_from_later_record() {
    let (first, second) = (allocation_json(1, 1, 10), allocation_json(1, 2, 150));
    let archive = TestArchive::new(
        &[
            event_json(10, "allocated", &first),
            gap_record_json("compacted", 100, 200),
        ],
        200,
    );
    archive.add(&[event_json(300, "released", &second)], 400);
    assert_eq!(
        archive.holders_at_times(1, &[50, 120, 160, 250, 350]),
        "c1 ? c2 c2 ?"
    );
    archive.add_snapshot(&[], 400);
    assert_eq!(archive.holders_at_times(1, &[350]), "-");
    let listed = history(archive.0.path(), &HistoryFilter::default()).unwrap();
    let listed = serde_json::to_value(listed).unwrap();
    assert_eq!(listed["items"][0]["endUnknown"], true);
    assert_eq!(listed["items"][1]["to"], json!(time_at_second(300)));
    assert_eq!(listed["gaps"].as_array().unwrap().len(), 1);
}

#[test]
fn restored_allocation_contradicted_by_earlier_events_is_unknown() {
    let (first, second, other) = (
        allocation_json(1, 1, 10),
        allocation_json(1, 2, 60),
        allocation_json(2, 3, 70),
    );
    let lost = [
        event_json(10, "allocated", &first),
        event_json(50, "released", &first),
        event_json(60, "allocated", &second),
        event_json(70, "allocated", &other),
        gap_record_json("restored", 100, 200),
    ];
    let archive = TestArchive::new(&lost, 200);
    archive.add_snapshot(&[with_restored_at(first.clone(), 200)], 260);
    assert_eq!(
        archive.holders_at_times(1, &[20, 80, 150, 250]),
        "c1 c2 ? ?"
    );
    assert_eq!(archive.holders_at_times(2, &[80, 150, 250]), "c3 ? ?");
    let mut recovery = [
        event_json(300, "released", &with_restored_at(first, 200)),
        event_json(300, "allocated", &allocation_json(1, 7, 300)),
        event_json(300, "allocated", &allocation_json(3, 8, 300)),
    ];
    for event in &mut recovery {
        event["recovery"] = json!(true);
    }
    archive.add(&recovery, 400);
    assert_eq!(archive.holders_at_times(1, &[250, 350]), "? c7");
    assert_eq!(archive.holders_at_times(3, &[250, 350]), "? c8");
}

#[test]
fn holder_is_unknown_until_wrong_timestamps_are_corrected() {
    let (first, second) = (allocation_json(1, 1, 10), allocation_json(1, 2, 100));
    let mut records = [
        event_json(10, "allocated", &first),
        event_json(100, "released", &first),
        event_json(100, "allocated", &second),
    ];
    for event in &mut records[1..] {
        event["at"] = json!(time_at_second(365 * DAY_SECONDS + 100));
    }
    let archive = TestArchive::new(&records, 200);
    assert_eq!(archive.holders_at_times(1, &[50, 150]), "? ?");
    let correction = json!({
        "at": time_at_second(250), "clockMs": 250_000, "stepMs": 365 * DAY_SECONDS * 1_000, "anchorAt": time_at_second(10), "anchorClockMs": 10_000,
        "firstRevision": 100, "exactRevision": 0, "lastRevision": 100,
    });
    let corrected = json!({ "type": "timeCorrected", "correction": correction, "beforeSeq": 5 });
    archive.add(&[corrected, event_json(300, "released", &second)], 400);
    assert_eq!(
        archive.holders_at_times(1, &[50, 150, 350, 365 * DAY_SECONDS + 150]),
        "c1 c2 - ?"
    );
    std::fs::remove_file(archive.0.path().join("checkpoint.json")).unwrap();
    assert_eq!(archive.holders_at_times(1, &[50, 150]), "c1 c2");
}

#[test]
fn later_recovery_release_or_move_makes_holder_unknown() {
    let held = with_restored_at(allocation_json(1, 1, 10), 200);
    let (mut released, mut moved) = (
        event_json(300, "released", &held),
        event_json(300, "poolMoved", &Value::Null),
    );
    // The block has a grace period.
    released["frees"] = json!(false);
    moved["moved"] =
        json!({ "tenants": ["t"], "cidrs": ["10.0.0.0/24"], "from": "default", "to": "red" });
    for mut later in [released, moved] {
        let first = event_json(10, "allocated", &allocation_json(1, 1, 10));
        let archive = TestArchive::new(&[first, gap_record_json("restored", 100, 200)], 200);
        archive.add_snapshot(std::slice::from_ref(&held), 260);
        later["recovery"] = json!(true);
        archive.add(&[later], 400);
        assert_eq!(archive.holders_at_times(1, &[20, 250]), "c1 ?");
    }
}

/// Before state version 6, a pool's events did not have its values.
#[test]
fn later_pool_with_the_same_name_does_not_hide_an_earlier_one() {
    let child = |generation, since| {
        let mut child = allocation_json(8, generation, since);
        (child["purpose"], child["holder"]) = (json!("Child"), json!("child"));
        child
    };
    let mut deleted = event_json(20, "poolDeleted", &child(1, 10));
    deleted["frees"] = json!(true);
    let mut created_again = event_json(30, "poolCreated", &child(2, 30));
    created_again["poolChange"] = json!({ "after": { "space": "default", "cidrs": ["10.0.0.8/32"], "parent": "allocation" } });
    let created = event_json(10, "poolCreated", &child(1, 10));
    let archive = TestArchive::new(&[created, deleted, created_again], 40);
    for second in [15, 35] {
        let request = LookupRequest {
            tenant: Name::new("t").unwrap(),
            space: Name::new("default").unwrap(),
            cidr: "10.0.0.8/32".parse().unwrap(),
            at: Moment::Time(time_at_second(second).0),
        };
        let found = lookup(archive.0.path(), &request).unwrap().lookup;
        assert_eq!(
            json!(found.pools),
            json!(["allocation", "child"]),
            "at {second}"
        );
    }
}
