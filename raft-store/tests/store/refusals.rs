//! Tests that an unusable data directory is rejected with an error that gives the cause and the remedy.

use std::assert_matches;
use std::path::Path;
use std::sync::Arc;

use expect_test::{Expect, expect};
use raft_store::env::sim::{SimEnv, SimFs};
use raft_store::env::{Env, Fs, RealEnv};
use raft_store::{OpenError, StoreOptions, open};

use crate::world::{DATA_DIR, SimHost, run_simulated_process};

/// Asserts that opening fails with the expected message.
fn assert_open_refused(host: &SimHost, options: StoreOptions, expected: &Expect) {
    let text = run_simulated_process(async { host.open_with(options).map(|_| ()) });
    expected.assert_eq(&text.expect_err("the directory is refused").to_string());
}

fn host_with_empty_store() -> SimHost {
    let host = SimHost::new(1);
    run_simulated_process(async { drop(host.open().expect("a new directory opens")) });
    host
}

#[test]
fn directory_of_another_node_is_rejected() {
    let host = host_with_empty_store();
    let mut options = host.options();
    options.node_id = 2;
    assert_open_refused(
        &host,
        options,
        &expect![[
            r#"the data directory /node/data belongs to node 1, but this is node 2; start it with --node-id 1, or give this node a directory of its own"#
        ]],
    );
}

#[test]
fn clock_before_1970_is_rejected_before_sled_is_opened() {
    let directory = tempfile::tempdir().expect("a directory");
    run_simulated_process(async {
        let env = SimEnv::new(1, SimFs::new(1));
        env.wall_jump_ms(i64::MIN / 2);
        let env: Arc<dyn Env> = Arc::new(env);
        let opened = open(&env, StoreOptions::new(directory.path().join("data"), 1));
        assert_matches!(opened, Err(OpenError::ClockBefore1970));
    });
    assert!(!directory.path().join("data").exists());
}

#[test]
fn locked_directory_is_rejected() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let _store = host.open().expect("a new directory opens");
        let error = host
            .open()
            .map(|_| ())
            .expect_err("the directory is locked");
        expect![[r#"the data directory /node/data is in use by another process; stop that one, or give this node a directory of its own"#]].assert_eq(&error.to_string());
    });
}

#[tokio::test]
async fn locked_directory_on_a_real_file_system_is_rejected() {
    let dir = tempfile::tempdir().expect("a temporary directory can be made");
    let env: Arc<dyn Env> = Arc::new(RealEnv::new());
    let options = || {
        let mut options = StoreOptions::new(dir.path().join("data"), 1);
        options.wal.segment_size = 1 << 20;
        options
    };
    let store = open(&env, options()).expect("a new directory opens");
    let error = open(&env, options())
        .map(|_| ())
        .expect_err("the directory is locked");
    assert!(
        matches!(
            error,
            OpenError::Identity(raft_store::IdentityError::InUse { .. })
        ),
        "{error:?}"
    );
    store.close().await;
    open(&env, options()).expect("the lock is free again");
}

#[test]
fn unknown_directory_format_is_rejected() {
    let host = host_with_empty_store();
    edit_identity_file(&host, "format 2", "format 99");
    assert_open_refused(
        &host,
        host.options(),
        &expect![
            "the data directory /node/data has format 99, but this binary supports formats 2 to 10; use the version of ipamd that wrote it"
        ],
    );
}

#[test]
fn corrupt_identity_file_is_rejected() {
    let host = host_with_empty_store();
    host.disk
        .damage(&Path::new(DATA_DIR).join("identity"), 40, 0x01)
        .expect("the byte is there");
    assert_open_refused(
        &host,
        host.options(),
        &expect![[
            r#"the identity of the data directory /node/data is damaged; remove this member from the cluster, empty the directory, and add it again"#
        ]],
    );
}

#[test]
fn directory_with_unknown_files_is_rejected() {
    let host = SimHost::new(1);
    host.disk
        .create_dir_all(Path::new(DATA_DIR))
        .expect("the disk is empty");
    host.disk
        .create(&Path::new(DATA_DIR).join("holiday.jpg"))
        .expect("the disk is empty");
    assert_open_refused(
        &host,
        host.options(),
        &expect![[
            r#"the data directory /node/data has no identity but is not empty (it holds "holiday.jpg"); give this node an empty directory, or restore the file `identity`"#
        ]],
    );
}

#[test]
fn directory_without_its_log_is_rejected() {
    let host = host_with_empty_store();
    for segment in host.segments() {
        host.disk.remove(&segment).expect("it is there");
    }
    assert_open_refused(
        &host,
        host.options(),
        &expect![
            "the log cannot be used; repair: empty the data directory, start the node, and run `ipamctl cluster replace 1`; a cluster of one is restored from a backup"
        ],
    );
}

#[test]
fn failure_to_create_the_directory_is_reported() {
    let dir = tempfile::tempdir().expect("a temporary directory can be made");
    std::fs::write(dir.path().join("file"), b"").expect("it can be written");
    let env: Arc<dyn Env> = Arc::new(RealEnv::new());
    let error = open(&env, StoreOptions::new(dir.path().join("file/data"), 1)).map(|_| ());
    let text = error.expect_err("a file is in the way").to_string();
    assert!(text.ends_with("cannot be used: making it failed; check that it exists, is not full and is writable by this user"), "{text}");
}

#[test]
fn log_of_another_directory_is_rejected() {
    let host = host_with_empty_store();
    let other = SimHost::new(2);
    run_simulated_process(async { drop(other.open().expect("a new directory opens")) });
    let segment = &host.segments()[0];
    let bytes = other.read_file(segment);
    host.disk
        .open(segment)
        .and_then(|file| file.write_at(0, &bytes))
        .expect("it can be written");
    let error = run_simulated_process(async { host.open().map(|_| ()) })
        .expect_err("the log is another directory's");
    assert!(
        matches!(
            error,
            OpenError::Log {
                source: raft_store::WalError::Foreign { .. },
                ..
            }
        ),
        "{error:?}"
    );
}

#[test]
fn directory_of_another_cluster_is_rejected() {
    let host = host_with_empty_store();
    run_simulated_process(async {
        let store = host.open().expect("the directory opens");
        store.identity.set_cluster(7).expect("it has none yet");
        store.identity.set_cluster(7).expect("it is the same");
        let error = store
            .identity
            .set_cluster(8)
            .expect_err("it belongs to cluster 7");
        assert!(
            matches!(
                error,
                raft_store::IdentityError::OtherCluster {
                    found: 7,
                    asked: 8,
                    ..
                }
            ),
            "{error:?}"
        );
    });
    host.disk.kill();
    run_simulated_process(async {
        let store = host.open().expect("the directory opens");
        assert_eq!(store.identity.get().cluster, Some(7));
    });
}

/// Changes the identity file, and updates its checksum.
fn edit_identity_file(host: &SimHost, from: &str, to: &str) {
    let path = Path::new(DATA_DIR).join("identity");
    let text = String::from_utf8(host.read_file(&path)).expect("it is text");
    let body = text
        .rsplit_once("checksum")
        .expect("it ends with a checksum")
        .0
        .replace(from, to);
    let text = format!("{body}checksum {:08x}\n", crc32c::crc32c(body.as_bytes()));
    let file = host.disk.open(&path).expect("it is there");
    file.set_len(0)
        .and_then(|()| file.write_at(0, text.as_bytes()))
        .expect("it can be written");
}
