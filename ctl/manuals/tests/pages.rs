//! The generated man pages and shell completions.

use std::fs;
use std::process::Command;

#[test]
fn both_binaries_get_man_pages_and_completions() {
    let directory = tempfile::tempdir().unwrap();
    let mut generator = Command::new(env!("CARGO_BIN_EXE_ipam-manuals"));
    // The builder's environment must not end up in a package.
    generator.env("IPAMD_DATA_DIR", "/home/builder");
    assert!(generator.arg(directory.path()).status().unwrap().success());

    for (file, expected) in [
        ("man/ipamd.1", r"ipamd\-serve(1)"),
        ("man/ipamd-serve.1", "IPAMD_DATA_DIR"),
        ("man/ipamctl.1", r"ipamctl\-pool(1)"),
        ("man/ipamctl-pool-create.1", r"\-\-default\-length"),
        ("man/ipamctl-pool-create.1", ".SH EXAMPLES"),
        // `-h` only names this flag.
        ("man/ipamctl-pool-create.1", "A nameserver for holders"),
        ("completions/ipamctl.fish", "A nameserver for holders"),
        ("completions/ipamd.bash", "--peer-listen"),
        ("completions/ipamd.fish", "peer-listen"),
        ("completions/_ipamd", "--peer-listen"),
        ("completions/ipamctl.bash", "--default-length"),
        ("completions/ipamctl.fish", "default-length"),
        ("completions/_ipamctl", "--default-length"),
    ] {
        let text = fs::read_to_string(directory.path().join(file)).unwrap();
        assert!(text.contains(expected), "{file} lacks {expected}");
        assert!(!text.contains("/home/builder"), "{file}");
    }
}
