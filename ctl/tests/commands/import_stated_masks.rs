//! An import keeps the masks and networks that a sheet states, and takes neither bounds nor a move for a range in use.

use super::import_cases::imported_blocks;
use super::import_plan::dry_run;

/// Asserts the exit code, the new pools, the claims, and a part of the messages.
async fn check(text: &str, flags: &str, expected: (i32, &str, &str), message: &str) {
    let (outcome, _) = dry_run(&["10.2.0.0/24"], text, flags).await;
    let [pools, claims] = ["pool", "claim"].map(|it| imported_blocks(&outcome, it).join(" "));
    let found = (outcome.code, pools.as_str(), claims.as_str());
    assert_eq!(found, expected, "{text}\n{}", outcome.stderr);
    outcome.assert_stderr(message);
}

#[tokio::test]
async fn range_with_abbreviated_end_is_the_bounds_of_its_network() {
    for (network, range) in [
        ("fd00::/27", "fd00:: - fd00:1f:ffff:ffff::"),
        ("fd00::/27", "fd00::1 - fd00:1f::"),
        ("fd00::/64", "fd00::1 - fd00::ffff:ffff:ffff:fff0"),
        ("10.8.0.0/16", "10.8.0.1 - 10.8.255.0"),
    ] {
        let text = format!("Subnet,Host Address Range\n{network},{range}");
        check(&text, "", (0, network, ""), "bounds of a network").await;
    }
    let text = "Subnet,Host Address Range\nfd00::/64,fd00:: - fd00::ffff";
    let (outcome, _) = dry_run(&[], text, "").await;
    outcome.assert_stderr("1 pool, 1 reservation");
}

#[tokio::test]
async fn loopback_gets_a_pool_if_its_sheet_has_shorter_masks() {
    let text = "Name,IP\na,10.9.0.1/32\nb,fd00::1/128\nc,10.2.0.5/24";
    let claims = "10.9.0.1/32 fd00::1/128 10.2.0.5/32";
    check(text, "", (0, "10.9.0.1/32 fd00::1/128", claims), "3 claims").await;
    let text = "Name,IP,Mask\nlink,10.8.0.0,/30\n\nHost,IP,Mask\nlo,10.9.0.1,/32";
    check(text, "", (0, "10.8.0.0/30 10.9.0.1/32", "10.9.0.1/32"), "").await;
}

#[tokio::test]
async fn host_mask_that_a_pool_overrides_is_reported() {
    let message = "has the mask /32, but the suggested pool would give it /24";
    check("Name,IP\na,10.9.0.1/32", "", (4, "", ""), message).await;
    let message = "has the mask /32, but pool lan0 gives it /24";
    check(
        "Name,IP\na,10.2.0.5/32",
        "",
        (0, "", "10.2.0.5/32"),
        message,
    )
    .await;
}

#[tokio::test]
async fn reservation_outside_of_pools_is_stored_or_refused() {
    let (flag, rows) = (
        "--column Fix=reserved",
        "Name,Subnet,Fix\nlan,10.2.0.0/24,\nr,,",
    );
    let expected = (0, "10.9.0.0/27", "10.9.0.6/32");
    check(&format!("{rows}10.9.0.6/27"), flag, expected, "").await;
    check(
        &format!("{rows}10.9.0.6"),
        flag,
        (4, "", ""),
        "pool_not_found",
    )
    .await;
    let message = "has the mask /30, but pool lan0 gives it /24";
    check(
        &format!("{rows}10.2.0.6/30"),
        flag,
        (0, "", "10.2.0.6/32"),
        message,
    )
    .await;
}

#[tokio::test]
async fn stop_offers_cidr_for_the_only_address_of_a_row() {
    let text = "Name,IP,Fix\na,10.2.0.5,x\nb,10.2.0.6,x\nc,,10.2.0.7";
    check(text, "", (1, "", ""), "--column 'Fix=cidr'").await;
}

#[tokio::test]
async fn mistyped_address_in_the_first_row_is_no_heading() {
    let text = "a,10..2.0.1\nb,10.2.0.2\nc,10.2.0.3";
    check(text, "", (1, "", ""), r#""10..2.0.1" is not an address"#).await;
}

#[tokio::test]
async fn network_takes_its_length_from_another_column() {
    let text = "Subnet ID,Subnet Address,Notation\n1,fd00::,fd00::/27\n2,fd00:20::,fd00:20::/27";
    check(text, "", (0, "fd00::/27 fd00:20::/27", ""), "2 pools").await;
    let text = "Subnet Address,Notation\n10.8.1.0,10.8.0.0/16";
    check(text, "", (1, "", ""), "without a length").await;
}

#[tokio::test]
async fn move_between_two_addresses_is_no_range() {
    for note in [
        "moved from 10.2.0.2/24 to 10.2.0.9/24",
        "Migrated from 10.2.0.2 to 10.2.0.9",
    ] {
        let text = format!("IP,Hostname,Notes\n10.2.0.9,sw,{note}");
        check(
            &text,
            "",
            (0, "", "10.2.0.9/32"),
            "has 10.2.0.2, which stays free",
        )
        .await;
    }
    let text = "IP,Hostname,Notes\n10.2.0.9,sw,moved from 10.1.0.2/24 to 10.2.0.9/24";
    check(
        text,
        "",
        (0, "", "10.2.0.9/32"),
        "(not in any pool): 10.1.0.2\n",
    )
    .await;
}
