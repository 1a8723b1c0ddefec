//! Fuzz target for installing a snapshot received from another node.

use allocator::State;
use openraft::storage::RaftStateMachine;
use raft_store::Store;

use super::seal;
use super::store::{Machine, process};

/// If the first byte is even, the rest is used as the snapshot unchanged. If it is odd, the checksum is fixed first.
///
/// The snapshot may be rejected. Otherwise its state must be consistent, and unchanged after reopening the store.
pub(super) fn read(input: &[u8]) -> bool {
    let Some((mode, bytes)) = input.split_first() else {
        return false;
    };
    let mut bytes = bytes.to_vec();
    if mode % 2 == 1 {
        seal::snapshot(&mut bytes);
    }
    let machine = Machine::with_an_empty_store();
    let Some(digest) = process(install(&machine, &bytes)) else {
        return false;
    };
    let again = process(async {
        let store = machine.open().expect("it was opened before");
        let digest = store.applied.read(State::digest);
        store.close().await;
        digest
    });
    assert_eq!(again, digest, "the state is not what it was");
    true
}

/// The digest of the state that was installed.
async fn install(machine: &Machine, bytes: &[u8]) -> Option<u128> {
    let mut store = machine.open().expect("it was opened before");
    let installed = receive(&mut store, bytes).await;
    let digest = store.applied.read(|state| {
        state.verify().expect("the state is sound");
        state.digest()
    });
    store.close().await;
    installed.map(|()| digest)
}

async fn receive(store: &mut Store, bytes: &[u8]) -> Option<()> {
    let file = store.control.snapshot_create().expect("there is room");
    file.write_at(0, bytes).expect("there is room");
    let meta = file.verify().ok()?;
    let received = store.control.snapshot_receive(meta.clone(), file).await;
    let installed = store
        .machine
        .install_snapshot(&meta, Box::new(received.ok()?));
    installed.await.ok()
}
