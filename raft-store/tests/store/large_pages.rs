//! Tests that checkpoints, snapshots and backups hold a page of any size that commands can build.

use std::time::Duration;

use allocator::rules::{self, VersionedRule};
use ipam_types::command::Command;
use ipam_types::name::Name;
use ipam_types::recovery::{HOST_DETAILS_MAX, HostDetails, RecoveryReport};
use raft_store::backup::{Backup, BackupStream};
use raft_store::types::LogEntry;
use raft_store::{Store, StoreOptions};

use crate::world::{
    DATA_DIR, SimHost, append_and_apply, build_snapshot, build_snapshot_up_to, create_tenant,
    deliver_snapshot_bytes, log_entry, log_id, run_simulated_process, scale_test_count,
    state_digest,
};

fn open_without_periodic_checkpoints(host: &SimHost) -> Store {
    let mut options = StoreOptions::new(DATA_DIR, 1);
    options.background.checkpoint_interval = Duration::from_hours(24);
    options.background.checkpoint_bytes = u64::MAX;
    options.applied = host.options().applied;
    host.open_with(options).expect("the directory opens")
}

/// The size of the page, in MiB. The quick run only exceeds the 16 MiB at which 0.7.0 stopped.
fn page_mib() -> u64 {
    scale_test_count(68)
}

/// Fills the first page of tenants with more than [`page_mib`] of reports, in a state version that allows it.
async fn fill_one_page(store: &mut Store) {
    let name = |text: &str| Name::new(text).expect("it is a name");
    let tenants: Vec<String> = (0..8).map(|number| format!("t{number}")).collect();
    let versions = rules::FIRST + 1..VersionedRule::SizesAreLimited.since_version();
    let activations = versions.map(|version| Command::ActivateVersion { version });
    let commands = activations.chain(tenants.iter().map(|it| create_tenant(it)));
    let first = LogEntry {
        log_id: log_id(1, 1),
        ..log_entry(1, 0, commands)
    };
    append_and_apply(store, [first]).await;
    let long = name(&"x".repeat(253));
    let address = "10.0.0.1".parse().expect("it is an address");
    let subnet = "10.0.0.0/24".parse().expect("it is a prefix");
    let details = HostDetails {
        gateways: vec![(long.clone(), subnet, address); HOST_DETAILS_MAX],
        other_host_ids: vec![long; HOST_DETAILS_MAX],
        first_install: false,
    };
    for index in 2..page_mib() + 2 {
        let reports = tenants.iter().map(|tenant| RecoveryReport {
            tenant: name(tenant),
            node: name(&format!("host-{index}")),
            restore_revision: 0,
            recovered: 1,
            conflicts: Vec::new(),
            details: details.clone(),
            roll_call: None,
        });
        let commands = reports.map(|report| Command::RecoveryReport(Box::new(report)));
        append_and_apply(store, [log_entry(1, index, commands)]).await;
    }
}

#[test]
fn huge_page_survives_a_checkpoint_a_snapshot_transfer_and_a_backup() {
    let (host, receiver) = (SimHost::new(1), SimHost::new(2));
    let digest = run_simulated_process(async {
        let mut store = open_without_periodic_checkpoints(&host);
        fill_one_page(&mut store).await;
        assert!(store.control.checkpoint().await);
        state_digest(&store)
    });
    host.crash();
    run_simulated_process(async {
        let mut store = open_without_periodic_checkpoints(&host);
        assert_eq!(state_digest(&store), digest);
        assert_eq!(host.applied.moved_aside(), 0);

        let snapshot = build_snapshot(&mut store).await;
        let bytes = host.read_file(snapshot.snapshot.path());
        assert!(
            bytes.len() as u64 > page_mib() << 20,
            "{} bytes",
            bytes.len()
        );
        let other = open_without_periodic_checkpoints(&receiver);
        let file = other.control.snapshot_create().expect("there is room");
        file.write_at(0, &bytes).expect("the disk is sound");
        let stored = other.control.snapshot_receive(snapshot.meta, file).await;
        stored.expect("the snapshot is whole");

        let stream = BackupStream::of(&store.applied).await.expect("it begins");
        let path = store.control.backup_save(stream, "backup");
        let backup = Backup::read(&host.disk, &path.expect("it is written"));
        assert_eq!(backup.expect("it is whole").state().digest(), digest);
    });
}

#[test]
fn large_first_page_does_not_make_a_snapshot_seem_too_large_for_the_disk() {
    let host = SimHost::new(5);
    run_simulated_process(async {
        let mut store = open_without_periodic_checkpoints(&host);
        fill_one_page(&mut store).await;
        let tenants = (0..1_000).map(|number| create_tenant(&format!("small-{number}")));
        append_and_apply(&mut store, [log_entry(1, page_mib() + 2, tenants)]).await;
        let used: u64 = host.disk.files().iter().map(|(_, size)| size).sum();
        host.disk.set_capacity(Some(used + (page_mib() << 24)));
        let built = tokio::time::timeout(Duration::from_mins(5), build_snapshot(&mut store));
        built.await.expect("the snapshot fits the disk");
    });
}

#[test]
fn page_length_beyond_the_end_of_a_snapshot_is_damage() {
    let host = SimHost::new(3);
    let (_, mut bytes, _) = build_snapshot_up_to(&host, 3);
    let header_size = u32::from_le_bytes(bytes[8..12].try_into().expect("four bytes"));
    let first_page = 12 + header_size as usize;
    bytes[first_page..first_page + 4].copy_from_slice(&(u32::MAX - 1).to_le_bytes());
    run_simulated_process(async {
        let store = SimHost::new(4).open().expect("a new directory opens");
        let error = deliver_snapshot_bytes(&store, &bytes).verify();
        let error = error.expect_err("the page is not there").to_string();
        assert!(error.contains("it is cut short"), "{error}");
    });
}
