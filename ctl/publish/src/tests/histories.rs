//! Random edits of the hosts and the plan of 10.30.0.0/23, under static files that do not change.

use std::collections::{BTreeMap, BTreeSet};

use ctl_servers::kea::{self, items};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::site::Site;
use crate::kea::parse_published;

const ZONE: &str = "zone example.org\n@ MX 10 h0\nwww CNAME h1\nalias A 10.30.0.12\n";
const KEA: &str = r#"kea
{"Dhcp4": {"shared-networks": [{"name": "n", "subnet4": [
  {"id": 1, "subnet": "10.30.0.0/24", "next-server": "10.9.0.2",
   "reservations": [{"hw-address": "02:00:00:00:00:00", "boot-file-name": "h0.efi"}]}]}]}}"#;
const LAYOUTS: [&str; 4] = [
    "10.30.0.0/24 10.30.1.0/24",
    "10.30.0.0/25 10.30.0.128/25 10.30.1.0/24",
    "10.30.0.0/25 10.30.0.128/26 10.30.0.192/26 10.30.1.0/24",
    "10.30.0.0/23",
];
const FIXED_HOSTS: [&str; 4] = ["10.30.0.2", "10.30.0.130", "10.30.0.194", "10.30.1.2"];

#[test]
fn each_unasked_change_is_named_while_it_lasts_and_stops_no_other_subnet() {
    for seed in 0..30 {
        let (random, mut site) = (&mut StdRng::seed_from_u64(seed), Site::new());
        for command in [ZONE, KEA, "dnsmasq", "pool far 10.40.0.0/24"] {
            site.run(command);
        }
        site.run("edit toml check = [] => check = []\\nmax_removed_percent = 100");
        set_layout(&mut site, LAYOUTS[0], || "");
        let mut addresses = BTreeMap::new();
        for host in 0..4 {
            addresses.insert(host, format!("10.30.0.1{host}"));
            site.run(&host_command(host, &addresses[&host], [0, 0]));
        }
        // A subnet without clients need not be held.
        for (host, address) in (4..).zip(FIXED_HOSTS) {
            site.run(&host_command(host, address, [0, 0]));
        }
        let start = site.plan.clone();
        assert!(!site.run("publish").contains("warning"));
        for step in 10..20 {
            edit(&mut site, &mut addresses, random);
            site.run(&format!(
                "host far{step} 10.40.0.{step} name=far{step}.example.org mac=02:00:00:00:99:{step}"
            ));
            let printed = site.run("publish");
            let context = format!("seed {seed}, step {step}: {printed}");
            for file in ["example.org", "kea", "hosts"] {
                assert!(
                    site.read(file).contains(&format!("10.40.0.{step}")),
                    "{context}"
                );
            }
            let has_host = |host| {
                site.read("example.org")
                    .contains(&format!("h{host}.example.org.\t"))
            };
            if !printed.contains("error") {
                assert_eq!(
                    printed.contains("line 3: example.org MX"),
                    !has_host(0),
                    "{context}"
                );
                assert_eq!(printed.contains("line 4: www"), !has_host(1), "{context}");
            }
            let has_moved = addresses.get(&2).is_none_or(|it| it != "10.30.0.12");
            assert_eq!(printed.contains("line 5: alias"), has_moved, "{context}");
            check_kea(&site.read("kea"), &context);
            let again = site.run("publish");
            assert_eq!(lasting(&again), lasting(&printed), "{context}");
            assert!(!again.contains("wrote"), "{context}{again}");
        }
        site.plan = start;
        assert_eq!(lasting(&site.run("publish")), [""; 0], "seed {seed}");
    }
}

fn edit(site: &mut Site, addresses: &mut BTreeMap<u8, String>, random: &mut StdRng) {
    let host = random.random_range(0..4);
    let address = format!(
        "10.30.{}",
        ["0.10", "0.12", "0.140", "0.200", "1.10"]
            .choose(random)
            .unwrap()
    );
    match random.random_range(0..6) {
        0 | 1 => set_layout(site, LAYOUTS.choose(random).unwrap(), || {
            ["", "", "", "", "", "closed", "site=ams"]
                .choose(random)
                .unwrap()
        }),
        2 => {
            addresses.remove(&host);
            site.run(&format!("drop h{host}"));
        }
        _ if addresses
            .iter()
            .any(|(other, it)| *other != host && *it == address) => {}
        _ => {
            site.run(&host_command(
                host,
                &address,
                [(); 2].map(|()| random.random_range(0..2)),
            ));
            addresses.insert(host, address);
        }
    }
}

/// Version 0 of its name and MAC address is the one that the static files have.
fn host_command(host: u8, address: &str, [name, mac]: [u8; 2]) -> String {
    let name = host + 10 * name;
    format!("host h{host} {address} name=h{name}.example.org mac=02:00:00:00:0{mac}:0{host}")
}

fn set_layout(site: &mut Site, layout: &str, mut setting: impl FnMut() -> &'static str) {
    site.run("drop lan p0 p1 p2 p3");
    for (index, cidr) in layout.split(' ').enumerate() {
        site.run(&format!("pool p{index} {cidr} {}", setting()));
    }
}

/// The subnets are a partition, and exactly those in the static one have its settings.
fn check_kea(text: &str, printed: &str) {
    let root = parse_published(text);
    let subnets = kea::subnets(&root).unwrap();
    let ids: BTreeSet<_> = subnets.iter().map(|it| it.own["id"].as_u64()).collect();
    assert_eq!(ids.len(), subnets.len(), "{printed}");
    for address in FIXED_HOSTS {
        let around = subnets
            .iter()
            .filter(|it| it.prefix.contains_address(address.parse().unwrap()));
        let found: Vec<_> = around
            .map(|it| (it.own["next-server"].is_string(), it.shared.is_object()))
            .collect();
        let is_static = address.starts_with("10.30.0.");
        assert_eq!(found, [(is_static, is_static)], "{address}, {printed}");
    }
    let mut reservations = subnets.iter().flat_map(|it| items(&it.own["reservations"]));
    let boots =
        reservations.any(|it| it["boot-file-name"].is_string() && it["ip-address"].is_string());
    if !printed.contains("error") {
        assert_eq!(printed.contains("line 3: reservation"), !boots, "{printed}");
    }
}

fn lasting(printed: &str) -> Vec<&str> {
    printed
        .lines()
        .filter(|it| it.starts_with("error") || it.contains(".static"))
        .collect()
}
