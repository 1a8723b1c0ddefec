//! Arithmetic on counts, prefixes and ranges of addresses.

use ipam_types::command::Range;
use ipam_types::count::Count;
use ipam_types::prefix::{Address, Family, address_number, blocks_of};

#[test]
fn arithmetic_is_exact_up_to_two_to_the_128() {
    let half = Count::power_of_two(127).unwrap();
    assert_eq!(half.checked_add(half), Some(Count::MAX));
    assert_eq!(Count::MAX.checked_sub(half), Some(half));
    assert_eq!(
        Count::MAX.checked_sub(Count::new(1)),
        Some(Count::new(u128::MAX))
    );
    assert_eq!(
        Count::new(u128::MAX).checked_add(Count::new(1)),
        Some(Count::MAX)
    );
    assert_eq!(Count::MAX.checked_add(Count::new(1)), None);
    assert_eq!(Count::new(u128::MAX).checked_add(Count::new(2)), None);
    assert_eq!(Count::ZERO.checked_sub(Count::new(1)), None);
    assert_eq!(Count::MAX.checked_sub(Count::MAX), Some(Count::ZERO));
    assert_eq!(Count::new(1).checked_shl(128), Some(Count::MAX));
    assert_eq!(Count::new(2).checked_shl(127), Some(Count::MAX));
    assert_eq!(Count::new(3).checked_shl(127), None);
    assert_eq!(Count::power_of_two(129), None);
    assert_eq!(
        Count::MAX.to_string(),
        "340282366920938463463374607431768211456"
    );
}

#[test]
fn ratios_round_down_and_never_exceed_one() {
    assert_eq!(Count::new(1).ratio_in_basis_points(Count::new(3)), 3_333);
    assert_eq!(Count::MAX.ratio_in_basis_points(Count::MAX), 10_000);
    assert_eq!(
        Count::new(u128::MAX).ratio_in_basis_points(Count::MAX),
        9_999
    );
    assert_eq!(
        Count::power_of_two(127)
            .unwrap()
            .ratio_in_basis_points(Count::MAX),
        5_000
    );
    assert_eq!(Count::new(5).ratio_in_basis_points(Count::ZERO), 0);
    assert_eq!(Count::ZERO.ratio_in_basis_points(Count::new(7)), 0);
}

#[test]
fn address_range_splits_into_fewest_cidrs() {
    let table = [
        ("10.0.0.0", "10.0.0.255", "10.0.0.0/24"),
        (
            "10.0.0.1",
            "10.0.0.6",
            "10.0.0.1/32 10.0.0.2/31 10.0.0.4/31 10.0.0.6/32",
        ),
        ("0.0.0.0", "255.255.255.255", "0.0.0.0/0"),
        ("10.0.0.3", "10.0.0.3", "10.0.0.3/32"),
        ("::", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff", "::/0"),
        (
            "ffff:ffff:ffff:ffff:ffff:ffff:ffff:fffe",
            "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff",
            "ffff:ffff:ffff:ffff:ffff:ffff:ffff:fffe/127",
        ),
    ];
    for (first, last, blocks) in table {
        let [first, last]: [Address; 2] = [first, last].map(|end| end.parse().unwrap());
        let found: Vec<_> = blocks_of(
            Family::of(first),
            address_number(first),
            address_number(last),
        )
        .iter()
        .map(ToString::to_string)
        .collect();
        assert_eq!(found.join(" "), blocks);
    }
}

#[test]
fn holes_and_joins_agree_with_a_list_of_addresses_at_both_ends_of_the_family() {
    for base in [0, u32::MAX - 4] {
        let addresses = (base..=base + 4).map(|it| Address::V4(it.into()));
        let pairs = addresses
            .clone()
            .flat_map(|first| addresses.clone().map(move |last| Range { first, last }));
        let ranges: Vec<Range> = pairs.filter(|it| it.is_well_formed()).collect();
        for whole in &ranges {
            for holes in ranges
                .iter()
                .flat_map(|one| ranges.iter().map(|other| [*one, *other]))
            {
                let left = addresses.clone().map(Range::single).filter(|it| {
                    whole.overlaps(*it) && !holes.iter().any(|hole| hole.overlaps(*it))
                });
                assert_eq!(whole.without(holes), Range::coalesce(left));
            }
        }
    }
}
