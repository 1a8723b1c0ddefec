//! The cells of a pool agree with a count of the claims, also inside child pools.

use std::assert_matches;

use ipam_types::cells::{CellContent, GridView};
use proptest::prelude::*;

use crate::prelude::*;

fn query_cell_grid(harness: &StateHarness, within: Option<Prefix>, length: Option<u8>) -> GridView {
    let grid = harness
        .state
        .cells(&name(TENANT), &name("p"), within, length);
    grid.unwrap()
}

fn address_count(block: Prefix) -> u128 {
    block.size().as_u128().unwrap()
}

fn used_address_count(cidr: Prefix, content: &CellContent) -> u128 {
    match content {
        CellContent::Free => 0,
        CellContent::Mixed(usage) => usage.used.as_u128().unwrap(),
        _ => address_count(cidr),
    }
}

#[test]
fn cells_name_the_innermost_pool_and_count_inside_child_pools() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/22"));
    harness.create_pool(child_pool_spec("wide", "p", "10.0.0.0/23"));
    harness.create_pool(child_pool_spec("inner", "wide", "10.0.1.0/24"));
    let small = child_pool_spec("small", "p", "10.0.2.0/26");
    harness.create_pool(with_exclusions(small, &[("10.0.2.1", "router")]));
    harness.claim_block("a", "inner", "10.0.1.0/28");
    harness.claim_block("b", "small", "10.0.2.8/30");
    let grid = query_cell_grid(&harness, None, None);
    let cells = grid.cells.iter().map(|cell| {
        let used = used_address_count(cell.cidr, &cell.content);
        format!("{} {} {used}", cell.cidr, cell.pool)
    });
    assert_eq!(
        cells.collect::<Vec<_>>(),
        [
            "10.0.0.0/24 wide 0",
            "10.0.1.0/24 inner 16",
            "10.0.2.0/24 p 5",
            "10.0.3.0/24 p 0"
        ]
    );
    assert!(
        matches!(grid.cells[2].content, CellContent::Mixed(usage) if usage.excluded.as_u128() == Some(1))
    );
    assert_eq!(
        grid.pools,
        [
            (parse_cidr("10.0.0.0/23"), name("wide")),
            (parse_cidr("10.0.1.0/24"), name("inner"))
        ]
    );
}

#[test]
fn the_whole_ipv6_space_can_be_one_cell() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "::/0"));
    harness.claim_block("low", "p", "::/1");
    harness.claim_block("high", "p", "8000::/1");
    assert_eq!(query_cell_grid(&harness, None, None).cells.len(), 256);
    let whole = query_cell_grid(&harness, None, Some(0));
    assert!(
        matches!(whole.cells[0].content, CellContent::Mixed(usage) if usage.used == whole.cidr.size())
    );
}

#[test]
fn a_cell_beyond_the_work_limit_is_marked_as_approximate() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "2001:db8::/32"));
    let numbers: Vec<u32> = (0..3_000).collect();
    for part in numbers.chunks(500) {
        let claim =
            |n: &u32| claim_operation(&format!("c{n}"), "p", &format!("2001:db8:0:{n:x}::1/128"));
        harness.ok(batch_command(false, part.iter().map(claim).collect()));
    }
    let usage =
        |within| match query_cell_grid(&harness, Some(parse_cidr(within)), None).cells[0].content {
            CellContent::Mixed(usage) => (usage.used.as_u128().unwrap(), usage.approximate),
            ref other => panic!("{other:?}"),
        };
    assert_matches!(usage("2001:db8::/32"), (1..3_000, true));
    assert_eq!(usage("2001:db8::/48"), (256, false));
}

proptest! {
    #![proptest_config(crate::prelude::property_test_config(256))]

    #[test]
    fn each_cell_counts_the_addresses_of_the_claims_that_overlap_it(
        wanted in prop::collection::vec((22_u8..=32, 0_u8..16, any::<u8>(), 0_u8..4), 0..60),
        (view_length, third, extra) in (20_u8..=28, 0_u8..16, 0_u8..=8),
    ) {
        let mut harness = StateHarness::new();
        harness.create_pool(root_pool_spec("p", "10.0.0.0/20"));
        harness.create_pool(child_pool_spec("c", "p", "10.0.4.0/22"));
        harness.create_pool(child_pool_spec("d", "c", "10.0.5.128/25"));
        let mut claimed = Vec::new();
        for (number, (length, high, low, fate)) in wanted.into_iter().enumerate() {
            let cidr = Prefix::around(Address::from([10, 0, high, low]), length).unwrap();
            let text = format!("c{number}");
            let taken = ["p", "c", "d"].into_iter().any(|pool| {
                let claim = crate::prelude::claim_request(&text, pool, &cidr.to_string());
                harness.apply_and_verify(claim).result.is_ok()
            });
            if taken && fate == 0 {
                harness.release(&text);
            } else if taken {
                claimed.push(cidr);
            }
        }
        let view = Prefix::around(Address::from([10, 0, third, 128]), view_length).unwrap();
        let length = (view_length + extra).min(32);
        let grid = query_cell_grid(&harness, Some(view), Some(length));
        prop_assert_eq!(grid.cells.len(), 1 << (length - view_length));
        for cell in grid.cells {
            let overlapping = claimed.iter().filter(|cidr| cidr.overlaps(cell.cidr));
            let expected: u128 = overlapping.map(|cidr| address_count(*cidr).min(address_count(cell.cidr))).sum();
            prop_assert_eq!(used_address_count(cell.cidr, &cell.content), expected, "{}", cell.cidr);
        }
    }
}
