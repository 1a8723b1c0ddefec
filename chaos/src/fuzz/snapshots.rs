//! Fuzz target for installing a snapshot received from another node.

use allocator::State;
use openraft::storage::RaftStateMachine;
use raft_store::Store;

use super::seal;
use super::store::{SimulatedHost, run_simulated_process};

/// If the first byte is even, the rest is used as the snapshot unchanged. If it is odd, the checksum is fixed first.
///
/// The snapshot may be rejected. Otherwise its state must be consistent, and unchanged after reopening the store.
pub(super) fn fuzz_snapshot_install(input: &[u8]) -> bool {
    let Some((mode, bytes)) = input.split_first() else {
        return false;
    };
    let mut bytes = bytes.to_vec();
    if mode % 2 == 1 {
        seal::fix_snapshot_checksum(&mut bytes);
    }
    let machine = SimulatedHost::with_an_empty_store();
    let Some(digest) = run_simulated_process(install_and_digest(&machine, &bytes)) else {
        return false;
    };
    let again = run_simulated_process(async {
        let store = machine.open().expect("it was opened before");
        let digest = store.applied.read(State::digest);
        store.close().await;
        digest
    });
    assert_eq!(again, digest, "the state changed on reopening");
    true
}

/// The digest of the state that was installed.
async fn install_and_digest(machine: &SimulatedHost, bytes: &[u8]) -> Option<u128> {
    let mut store = machine.open().expect("it was opened before");
    let installed = receive_snapshot(&mut store, bytes).await;
    let digest = store.applied.read(|state| {
        state.verify().expect("the state is consistent");
        state.digest()
    });
    store.close().await;
    installed.map(|()| digest)
}

async fn receive_snapshot(store: &mut Store, bytes: &[u8]) -> Option<()> {
    let file = store.control.snapshot_create().expect("there is room");
    file.write_at(0, bytes).expect("there is room");
    let meta = file.verify().ok()?;
    let received = store.control.snapshot_receive(meta.clone(), file).await;
    let installed = store.machine.install_snapshot(&meta, received.ok()?);
    installed.await.ok()
}
