//! The layout of a pool: runs without gaps, which agree with a naive check of each cell.

use std::assert_matches;

use proptest::prelude::*;

use crate::prelude::*;

/// The whole map, page by page.
fn read_pool_map(harness: &StateHarness, length: Option<u8>, limit: usize) -> Vec<MapRun> {
    let mut runs = Vec::new();
    let mut from = None;
    loop {
        let view = harness
            .state
            .map(&name(TENANT), &name("p"), length, from, limit)
            .unwrap();
        assert!(view.runs.len() <= limit);
        runs.extend(view.runs);
        match view.next {
            None => return runs,
            next => {
                assert!(next > from, "each page goes on");
                from = next;
            }
        }
    }
}

fn format_map_run(run: &MapRun) -> String {
    let kind = match &run.kind {
        MapKind::Free => "free".into(),
        MapKind::Claims(phase) => format!("{phase:?} {}", run.allocations),
        MapKind::Reserved => format!("reserved {}", run.allocations),
        MapKind::Child(_, name) => format!("child {name}"),
        MapKind::Mixed(largest) => format!("mixed {largest:?}"),
    };
    format!("{}-{} {kind}", run.first, run.last)
}

fn format_pool_map(harness: &StateHarness, length: Option<u8>) -> Vec<String> {
    read_pool_map(harness, length, 1_000)
        .iter()
        .map(format_map_run)
        .collect()
}

#[test]
fn map_shows_layout_at_several_cell_sizes() {
    let mut harness = StateHarness::new();
    let spec = with_exclusions(
        root_pool_spec("p", "10.0.0.0/24 10.0.9.0/30"),
        &[("10.0.0.255", "broadcast")],
    );
    harness.create_pool(spec);
    harness.create_pool(child_pool_spec("c", "p", "10.0.0.64/26"));
    for number in 0..4 {
        harness.claim_block(&format!("a{number}"), "p", &format!("10.0.0.{number}/32"));
    }
    assert_eq!(
        format_pool_map(&harness, Some(32)),
        [
            "10.0.0.0-10.0.0.3 Allocated 4",
            "10.0.0.4-10.0.0.63 free",
            "10.0.0.64-10.0.0.127 child c",
            "10.0.0.128-10.0.0.254 free",
            "10.0.0.255-10.0.0.255 reserved 1",
            "10.0.9.0-10.0.9.3 free",
        ]
    );
    assert_eq!(
        format_pool_map(&harness, Some(27)),
        [
            "10.0.0.0-10.0.0.31 mixed Some(28)",
            "10.0.0.32-10.0.0.63 free",
            "10.0.0.64-10.0.0.127 child c",
            "10.0.0.128-10.0.0.223 free",
            "10.0.0.224-10.0.0.255 mixed Some(28)",
            "10.0.9.0-10.0.9.3 free",
        ]
    );
    // A cell is never larger than the CIDR.
    assert_eq!(
        format_pool_map(&harness, Some(8)),
        [
            "10.0.0.0-10.0.0.255 mixed Some(26)",
            "10.0.9.0-10.0.9.3 free"
        ]
    );
    assert_eq!(
        format_pool_map(&harness, None),
        format_pool_map(&harness, Some(32)),
        "256 cells"
    );
}

#[test]
fn cell_filled_by_several_claims_has_no_free_space() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/30"));
    for text in ["a", "b"] {
        harness.claim_block(text, "p", "31");
    }
    assert_eq!(
        format_pool_map(&harness, Some(30)),
        ["10.0.0.0-10.0.0.3 mixed None"]
    );
    assert_eq!(
        format_pool_map(&harness, Some(31)),
        ["10.0.0.0-10.0.0.3 Allocated 2"]
    );
}

#[test]
fn pool_map_rejects_length_or_address_of_another_family() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    let ask = |length, from| {
        harness
            .state
            .map(&name(TENANT), &name("p"), length, from, 10)
    };
    ask(Some(32), Some(address("10.0.0.128"))).unwrap();
    assert_matches!(
        ask(Some(33), None),
        Err(Rejection::InvalidField(fields)) if fields[0].field == "prefixLength"
    );
    assert_matches!(
        ask(None, Some(address("2001:db8::"))),
        Err(Rejection::FamilyMismatch { .. })
    );
}

#[test]
fn a_full_pool_of_single_addresses_is_returned_in_bounded_pages() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/19"));
    // Every other one, so that no two are neighbours.
    let numbers: Vec<u32> = (0..2_500).collect();
    for part in numbers.chunks(500) {
        let claim = |number: &u32| {
            let [.., high, low] = (number * 2).to_be_bytes();
            let cidr = format!("10.0.{high}.{low}/32");
            claim_operation(&format!("c{number}"), "p", &cidr)
        };
        harness.ok(batch_command(false, part.iter().map(claim).collect()));
    }
    let first = harness
        .state
        .map(&name(TENANT), &name("p"), Some(32), None, 100_000)
        .unwrap();
    assert!(first.runs.len() <= 2_000 && first.next.is_some());
    let runs = read_pool_map(&harness, Some(32), 700);
    assert_eq!(runs.len(), 5_000);
}

/// The state of one cell, by a linear scan.
fn naive_cell_state(held: &[(Prefix, &'static str)], cell: Prefix) -> String {
    if let Some((_, state_name)) = held.iter().find(|(there, _)| there.contains(cell)) {
        return (*state_name).into();
    }
    if held.iter().any(|(there, _)| there.overlaps(cell)) {
        return "mixed".into();
    }
    "free".into()
}

proptest! {
    #![proptest_config(crate::prelude::property_test_config(256))]

    #[test]
    fn a_map_agrees_with_a_naive_check_of_each_cell(
        wanted in prop::collection::vec((24_u8..=32, 0_u8..=255, 0_u8..3), 0..24),
        length in 22_u8..=32,
        limit in 1_usize..6,
    ) {
        let mut harness = StateHarness::new();
        harness.create_pool(root_pool_spec("p", "10.0.0.0/23 10.0.7.0/26"));
        let mut held: Vec<(Prefix, &'static str)> = Vec::new();
        for (number, (size, low, what)) in wanted.into_iter().enumerate() {
            let Some(cidr) = Prefix::around(Address::from([10, 0, u8::from(low > 127), low]), size) else {
                continue;
            };
            let text = format!("c{number}");
            let taken = crate::prelude::claim_request(&text, "p", &cidr.to_string());
            if harness.apply_and_verify(taken).result.is_ok() {
                if what == 2 {
                    harness.release(&text);
                } else {
                    held.push((cidr, "claim"));
                }
            }
        }
        let runs = read_pool_map(&harness, Some(length), limit);
        let mut states = Vec::new();
        for cidr in [parse_cidr("10.0.0.0/23"), parse_cidr("10.0.7.0/26")] {
            let size = length.max(cidr.length());
            let mut number = address_number(cidr.first());
            while number <= address_number(cidr.last()) {
                let first = address_of_number(cidr.family(), number).unwrap();
                let cell = Prefix::new(first, size).unwrap();
                states.push((cell, naive_cell_state(&held, cell)));
                number = address_number(cell.last()) + 1;
            }
        }
        for (cell, expected) in states {
            let run = runs
                .iter()
                .find(|run| run.first <= cell.first() && cell.last() <= run.last)
                .expect("each cell lies in one run");
            let found = match &run.kind {
                MapKind::Free => "free",
                MapKind::Claims(Phase::Allocated) => "claim",
                MapKind::Mixed(_) => "mixed",
                other => panic!("{other:?}"),
            };
            prop_assert_eq!(found, expected, "{}", cell);
        }
    }
}
