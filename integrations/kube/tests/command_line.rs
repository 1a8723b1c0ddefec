//! The command line. With an integration test, `cargo test` also builds the binary that the acceptance tests need.

use std::process::Command;

#[test]
fn the_binary_prints_its_version() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ipam-kube"));
    let output = command.arg("--version").output().unwrap();
    let expected = format!("ipam-kube {}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}

#[test]
fn flags_that_would_have_no_effect_are_refused() {
    const ENDPOINTS: &str = "--endpoints=http://127.0.0.1:1";
    let node_cidrs = format!("node-cidrs --cluster=east {ENDPOINTS}");
    // A command line that is accepted fails at the service account, before any connection.
    let accepted = "cannot read /proc/none/ca.crt";
    for (line, expected) in [
        ("agent --node=n".to_owned(), accepted),
        (format!("agent --node=n --pool=pods {ENDPOINTS}"), accepted),
        (
            "agent --node=n --pool=pods".to_owned(),
            "not provided:\n  --endpoints",
        ),
        (
            format!("agent --node=n {ENDPOINTS}"),
            "not provided:\n  --pool",
        ),
        ("agent --node=n --no-routes".to_owned(), "not provided:"),
        (
            format!("{node_cidrs} --pools=a,b,c --node-labels=rack"),
            accepted,
        ),
        (
            format!("{node_cidrs} --pools=a,b,c"),
            "unless --node-labels chooses",
        ),
        (
            format!("{node_cidrs} --node-labels=rack=a"),
            "expected a label key",
        ),
        (
            format!("{node_cidrs} --node-labels="),
            "expected a label key",
        ),
    ] {
        let output = Command::new(env!("CARGO_BIN_EXE_ipam-kube"))
            .env_clear()
            .args(line.split(' '))
            .args([
                "--api-host=127.0.0.1",
                "--api-port=1",
                "--service-account=/proc/none",
            ])
            .output()
            .unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(message.contains(expected), "{line}: {message}");
    }
}
