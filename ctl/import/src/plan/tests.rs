//! Tests the plans of an import and of a comparison, from facts.

use std::collections::BTreeMap;
use std::path::Path;

use ctl_core::output::Row;
use ctl_servers::source::Location;
use expect_test::expect;
use ipam_types::name::Name;
use serde_json::json;

use super::compare::{Comparison, Discrepancies};
use super::import::plan_import;
use super::observed::Observed;
use super::options::PlanOptions;
use super::server_hosts::{HostPlanner, HostStep, SpaceContent};
use super::step::ImportStep;
use super::testing::{block, claim, host, index, inventory, lan, options, origin, range, subnet};
use crate::facts::origin::Authority::{FixedHost, Holder, Sighting};
use crate::facts::server_hosts::merge_hosts;
use crate::facts::servers::{HostFact, HostSource, ServerFacts};
use crate::facts::{Fact, Item, Network, Subject};
use crate::inventory::allocations::HeldBlock;

fn describe(step: ImportStep) -> String {
    match step {
        ImportStep::Pool { pool, .. } => format!("pool {}\n", json!(pool)),
        ImportStep::Claim { claim, .. } => format!("claim {}\n", json!(claim)),
        ImportStep::PoolExists(row, _) => format!("{} exists\n", row.name),
        ImportStep::Skipped { reason, .. } | ImportStep::Note(reason) => reason + "\n",
        other => panic!("{other:?}"),
    }
}

fn planned(facts: Vec<Fact>, held: &[HeldBlock], options: &PlanOptions) -> String {
    let steps = plan_import(
        facts.into_iter().map(Item::Fact),
        &mut index(),
        |_, _| held.to_vec(),
        options,
    );
    steps.into_iter().map(describe).collect()
}

#[test]
fn networks_of_all_files_make_one_tree() {
    let (sheet, server) = (origin("sheet", Holder), origin("server", FixedHost));
    let facts = vec![
        subnet(&server, "", "10.1.2.0/24", "10.1.2.1"),
        subnet(&server, "", "10.0.0.0/24", ""),
        subnet(&sheet, "office", "10.1.2.0/24", ""),
        subnet(&sheet, "lan", "10.1.0.0/16", ""),
    ];
    let options = PlanOptions {
        grace_seconds: Some(60),
        ..options()
    };
    expect![[r#"
        lan exists
        another row has the same addresses
        pool {"annotations":{"writtenName":"lan"},"cidrs":["10.1.0.0/16"],"graceSeconds":60,"name":"lan-10.1.0.0-16"}
        pool {"cidr":"10.1.2.0/24","gateway":"10.1.2.1","graceSeconds":60,"name":"office","parent":"lan-10.1.0.0-16","usableOnly":true}
    "#]].assert_eq(&planned(facts, &[], &options));
}

#[test]
fn the_default_space_keeps_the_plain_name_of_a_network() {
    let own = subnet(&origin("server", FixedHost), "", "10.1.0.0/24", "");
    let mut other = own.clone();
    if let Subject::Network(Network::Subnet(it)) = &mut other.subject {
        it.space = Name::new("lab").unwrap();
    }
    assert!(planned(vec![other, own], &[], &options()).contains("net-10.1.0.0-24-lab"));
}

#[test]
fn a_range_is_claimed_around_the_gateway_and_other_claims() {
    let sheet = origin("sheet", Holder);
    let held = HeldBlock {
        block: block(3),
        claim: Some("db".to_owned()),
        awaits_reclaim: false,
    };
    let facts = vec![host(&sheet, "router", 1, None), range(&sheet, "cams", 1, 7)];
    expect![[r#"
        it is the gateway of its pool
        sheet, line 1: 10.0.0.1-10.0.0.7 is claimed around 1 other claim in it, such as db
        claim {"cidr":"10.0.0.2/32","name":"cams","pool":"lan"}
        claim {"annotations":{"writtenName":"cams"},"cidr":"10.0.0.4/30","name":"cams-10.0.0.4","pool":"lan"}
    "#]].assert_eq(&planned(facts, &[held], &options()));
}

#[test]
fn a_servers_host_in_a_range_is_either_a_router_or_a_fixed_host() {
    let (mut pool, mut facts) = (lan(), ServerFacts::default());
    pool.dhcp_ranges = vec!["10.0.0.1-10.0.0.9".to_owned()];
    for (number, source, name) in [
        (1, HostSource::Reservation, "gw"),
        (2, HostSource::Reservation, "nas"),
        (3, HostSource::Lease, "laptop"),
        (4, HostSource::Router, ""),
    ] {
        let fact = HostFact::new(&Location::start_of(Path::new("server")), source, name);
        facts.hosts.push((block(number).first(), fact));
    }
    let (content, pools, options) = (
        SpaceContent::new(&facts, &[pool], Vec::new()),
        index(),
        options(),
    );
    let mut planner = HostPlanner::new(&content, &pools, &options);
    let steps = merge_hosts(&facts)
        .into_iter()
        .flat_map(|it| planner.steps(&it, 0))
        .map(|step| match step {
            HostStep::Import(step) => describe(step),
            other => panic!("{other:?}"),
        });
    expect![[r#"
        claim {"cidr":"10.0.0.1/32","name":"gw","pool":"lan","router":true}
        claim {"cidr":"10.0.0.2/32","inDhcpRange":true,"name":"nas","pool":"lan"}
        it is left to the DHCP server
        claim {"cidr":"10.0.0.4/32","description":"Router","inDhcpRange":true,"name":"import-10.0.0.4-32","pool":"lan"}
    "#]].assert_eq(&steps.collect::<String>());
}

#[test]
fn a_comparison_finds_free_unseen_and_other_hosts() {
    let (options, scan, pool) = (options(), origin("scan", Sighting), lan());
    let inventory = inventory(&[
        claim("same", 2, Some(2)),
        claim("other", 3, Some(3)),
        claim("off", 4, None),
    ]);
    let mut observed = Observed::new(&options);
    for (number, mac) in [(2, 2), (3, 9), (5, 5), (5, 6)] {
        observed
            .add(Item::Fact(host(&scan, "", number, Some(mac))), &mut index())
            .unwrap();
    }
    let findings = |lists_unseen| {
        let (mut comparison, mut found) = (
            Comparison::new(&observed, &inventory, lists_unseen),
            Discrepancies::default(),
        );
        comparison
            .take_pool(&pool)
            .unwrap()
            .compare(&inventory, &BTreeMap::new(), &mut found);
        found
            .findings
            .iter()
            .map(|it| it.cells(0)[..2].join(" "))
            .collect::<Vec<_>>()
    };
    let all = [
        "otherMac 10.0.0.3",
        "free 10.0.0.5",
        "severalMacs 10.0.0.5",
        "unseen 10.0.0.4",
    ];
    assert_eq!(findings(true), all);
    assert_eq!(findings(false), all[..3]);
}
