//! Tests of `ipam-cni install` that need neither root nor ipamd.

use std::fs;
use std::process::Command;

#[test]
fn labels_that_an_operator_wrote_do_not_count_as_an_earlier_installation() {
    for (existing_file, is_first) in [("node.json", true), ("machine", false)] {
        let (state, programs) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        fs::write(state.path().join(existing_file), "").unwrap();
        let output = Command::new(env!("CARGO_BIN_EXE_ipam-cni"))
            .env_clear()
            .args(["install", "--state-dir"])
            .arg(state.path())
            .arg("--bin-dir")
            .arg(programs.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(state.path().join("first-install").exists(), is_first);
    }
}
