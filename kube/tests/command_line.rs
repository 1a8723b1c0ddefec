//! The command line. With an integration test, `cargo test` also builds the binary that the acceptance tests need.

use std::process::Command;

#[test]
fn the_binary_prints_its_version() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ipam-kube"));
    let output = command.arg("--version").output().unwrap();
    let expected = format!("ipam-kube {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}
