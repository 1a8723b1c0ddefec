//! An import keeps the cells of a row together, and claims an address only if the row has a host there.

use super::import_plan::{dry_run, summarize};

const POOLS: &[&str] = &["10.2.3.0/24", "fd00::/64"];

async fn assert_claims(text: &str, expected: &str) {
    let (outcome, claims) = dry_run(POOLS, text, "").await;
    assert_eq!(outcome.code, 0, "{text}\n{}", outcome.stderr);
    assert_eq!(summarize(&claims), expected, "{text}\n{}", outcome.stderr);
}

async fn assert_stops(text: &str, message: &str) {
    let (outcome, _) = dry_run(POOLS, text, "").await;
    assert_eq!(outcome.code, 1, "{text}\n{}", outcome.stderr);
    outcome.assert_stderr(message);
}

#[tokio::test]
async fn columns_of_two_families_are_one_table() {
    for text in [
        "Device/Host,IPv4 Address/Prefix,IPv4 Category,IPv6 Address/Prefix,IPv6 Category,MAC\nweb,10.2.3.5,private,fd00::5,local,02:00:00:00:00:05\n",
        "IPv6,v6 Kind,IPv4,v4 Kind,Device/Host,MAC\nfd00::5,local,10.2.3.5,private,web,02:00:00:00:00:05\n",
    ] {
        let (outcome, claims) = dry_run(POOLS, text, "").await;
        assert_eq!(claims.len(), 2, "{text}\n{}", outcome.stderr);
        for claim in claims {
            assert!(
                claim["name"].as_str().unwrap().starts_with("web"),
                "{claim}"
            );
            assert_eq!(claim["labels"]["mac"], "02:00:00:00:00:05", "{claim}");
        }
    }
}

#[tokio::test]
async fn a_host_may_lack_one_family() {
    let text = "Device/Host,IPv4 Address/Prefix,IPv6 Address/Prefix\nr2,None (IPv6-Only),fd00::2/64\nweb,10.2.3.5/24,fd00::5/64\n";
    let (outcome, claims) = dry_run(&[], text, "").await;
    outcome.assert_stderr("IPv4 Address/Prefix as addresses, IPv6 Address/Prefix as addresses");
    assert!(
        outcome.stderr.contains("3 claims"),
        "{claims:?}\n{}",
        outcome.stderr
    );
}

#[tokio::test]
async fn a_gap_or_repeated_headings_separate_two_families() {
    for text in [
        "Name,IPv4,Name,IPv6\nweb,10.2.3.5,db,fd00::5\n",
        "Name,IPv4,,Hostname,IPv6\nweb,10.2.3.5,,db,fd00::5\n",
    ] {
        assert_claims(text, "3.5 web, fd00::5/128 db").await;
    }
}

#[tokio::test]
async fn a_row_without_an_address_is_no_heading_of_a_separated_table() {
    let text =
        "Equipo,Direccion,,Equipo,Direccion\nold,none,,db,10.2.3.6\nweb,10.2.3.5,,mail,10.2.3.7\n";
    assert_claims(text, "3.5 web, 3.6 db, 3.7 mail").await;
}

#[tokio::test]
async fn dates_and_times_suggest_no_holder() {
    let table = |cell: &str| {
        format!(
            "IP;Hostname;Checked;UsableHost\n10.2.3.0;;;FALSE\n10.2.3.1;gw;;TRUE\n10.2.3.2;;{cell};TRUE\n"
        )
    };
    for cell in [
        "4/11/2026 2:49 PM",
        "2026-04-12T15:17:36.120Z",
        "12.04.2026",
        "14:49",
        "Apr 12, 2026",
        "Sun Apr 12 15:17:36 UTC 2026",
    ] {
        assert_claims(&table(cell), "3.1 gw").await;
    }
    for cell in ["1/1/24", "lent until 12.04.2026", "2024"] {
        assert_claims(&table(cell), "3.1 gw, 3.2").await;
    }
}

#[tokio::test]
async fn an_open_range_is_no_host() {
    let table = |cell: &str| format!("Name,IP\nsw,10.2.3.2\npc,{cell}\n");
    for cell in [
        "DHCP (10.2.3.100+)",
        "10.2.3.100+ by DHCP",
        "DHCP (from 10.2.3.100)",
        "10.2.3.100 and up",
        ">10.2.3.100",
    ] {
        assert_stops(&table(cell), "is not an address").await;
    }
    assert_claims(&table("10.2.3.100 (from DHCP)"), "3.100 pc, 3.2 sw").await;
}

#[tokio::test]
async fn mac_addresses_need_no_separators() {
    let rows = "02000000000A;10.2.3.5\n020000000011;10.2.3.6\n";
    assert_claims(rows, "3.5 :0a, 3.6 :11").await;
    assert_claims(&format!("Serial;IP\n{rows}"), "3.5, 3.6").await;
}

#[tokio::test]
async fn an_address_without_a_length_among_networks_stops() {
    for rows in [
        "10.8.0.0/16,core\n10.124.0.0,\n",
        "10.8.0.0/26,a\n10.8.0.64,b\n10.8.0.128/26,c\n10.8.0.192/26,d\n",
    ] {
        let text = format!("Network Container,Description\n{rows}");
        assert_stops(&text, "is a network without a length").await;
    }
    assert_claims("IP,Name\n10.2.3.0/24,lan\n10.2.3.64,web\n", "3.64 web").await;
}
