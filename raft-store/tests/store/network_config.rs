//! Tests that the largest allowed network configuration of a pool survives the log, a checkpoint and a snapshot.

use ipam_types::command::{ClaimSpec, Command, PoolCidr, PoolRef, PoolSource, PoolSpec};
use ipam_types::name::{LABEL_KEY_BYTES_MAX, LABEL_VALUE_BYTES_MAX, Labels, Name};
use ipam_types::network_config::{
    DNS_ENTRIES_MAX, DNS_OPTION_BYTES_MAX, DOMAIN_BYTES_MAX, Dns, NetworkConfig, PARAMETERS_MAX,
    ROUTES_MAX, Route,
};
use raft_store::Store;
use raft_store::types::LogEntry;

use crate::world::{
    SimHost, append_and_apply, build_snapshot, create_tenant, install_unverified_snapshot,
    log_entry, log_id, run_simulated_process, state_digest,
};

/// More than one page of them.
const POOL_COUNT: u8 = 9;

fn parse_name(text: &str) -> Name {
    Name::new(text).expect("the test's names are names")
}

/// The largest allowed network configuration.
fn largest_network_config() -> NetworkConfig {
    let words = |bytes: usize| vec![Box::from("x".repeat(bytes)); DNS_ENTRIES_MAX];
    let route = |table: usize| Route {
        dst: "2001:db8::/32".parse().expect("a CIDR"),
        gw: Some("fe80::1".parse().expect("an address")),
        mtu: Some(1_280),
        advmss: Some(1_220),
        priority: Some(u32::MAX),
        table: u32::try_from(table).ok(),
        scope: Some(255),
    };
    let parameter = |number: usize| {
        let key = format!("{number:0>LABEL_KEY_BYTES_MAX$}");
        (key.into(), "v".repeat(LABEL_VALUE_BYTES_MAX).into())
    };
    let dns = Dns {
        nameservers: vec!["2001:db8::53".parse().expect("an address"); DNS_ENTRIES_MAX],
        domain: Some("d".repeat(DOMAIN_BYTES_MAX).into()),
        search: words(DOMAIN_BYTES_MAX),
        options: words(DNS_OPTION_BYTES_MAX),
    };
    let parameters: Labels = (0..PARAMETERS_MAX).map(parameter).collect();
    NetworkConfig {
        routes: Some((0..ROUTES_MAX).map(route).collect()),
        dns: Some(dns.into()),
        mtu: Some(1_450),
        parameters: Some(parameters.into()),
    }
}

/// A tenant, pools with the largest network configuration, and a claim from the last one.
fn largest_config_entry() -> LogEntry {
    let mut commands = vec![create_tenant("t")];
    for number in 0..POOL_COUNT {
        let source = PoolSource::Root {
            space: None,
            cidrs: vec![PoolCidr {
                cidr: format!("10.{number}.0.0/16").parse().expect("a CIDR"),
                subnet: None,
                gateway: None,
            }],
        };
        commands.push(Command::PoolCreate(Box::new(PoolSpec {
            network_config: largest_network_config(),
            ..PoolSpec::new(parse_name("t"), parse_name(&format!("p{number}")), source)
        })));
    }
    let pool = PoolRef {
        tenant: None,
        name: parse_name(&format!("p{}", POOL_COUNT - 1)),
    };
    commands.push(Command::ClaimCreate(Box::new(ClaimSpec::new(
        parse_name("t"),
        parse_name("c"),
        pool,
    ))));
    log_entry(1, 1, commands)
}

fn assert_claim_inherits_config(store: &Store) {
    store.applied.read(|state| {
        let claim = state
            .claim(&parse_name("t"), &parse_name("c"))
            .expect("the claim is there");
        assert_eq!(claim.network_config, largest_network_config());
        state.verify().expect("the state is sound");
    });
}

#[test]
fn largest_network_config_survives_a_restart_and_a_snapshot() {
    let host = SimHost::new(1);
    let expected = run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, [largest_config_entry()]).await;
        assert_claim_inherits_config(&store);
        assert!(store.control.checkpoint().await);
        state_digest(&store)
    });
    host.crash();
    let (snapshot, bytes) = run_simulated_process(async {
        let mut store = host.open().expect("the directory opens again");
        assert_eq!(store.applied.last(), Some(log_id(1, 1)));
        assert_eq!(state_digest(&store), expected);
        assert_claim_inherits_config(&store);
        let snapshot = build_snapshot(&mut store).await;
        let size = snapshot.snapshot.size().expect("it is open");
        let mut bytes = vec![0; usize::try_from(size).expect("it is small")];
        let read = snapshot.snapshot.read_at(0, &mut bytes);
        read.expect("it can be read");
        (snapshot, bytes)
    });
    let other = SimHost::new(2);
    run_simulated_process(async {
        let mut store = other.open().expect("a new directory opens");
        let installed = install_unverified_snapshot(&mut store, &snapshot, &bytes).await;
        installed.expect("the snapshot is sound");
        assert_eq!(state_digest(&store), expected);
        assert_claim_inherits_config(&store);
    });
}
