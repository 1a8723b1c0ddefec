//! Checks that a program behaves the same whichever crates are built with it.
//!
//! Cargo gives a dependency every feature that any crate of the build asks for. So `cargo install`, a release and the tests
//! compile different code.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use crate::sources::workspace_root;

const PROGRAMS: &[&str] = &[
    "ipamd",
    "ipamctl",
    "ipam-cni",
    "ipam-kube",
    "terraform-provider-ipamd",
];

/// The features that `default` stands for are compared one by one. A planted bug does nothing until a test selects it.
const IGNORED_FEATURES: &[&str] = &["default", "std", "alloc", "planted-bugs"];

/// The features that a program gets only from other crates of the workspace, and why they are harmless.
const REVIEWED_FEATURES: &[(&str, &str)] = &[
    // Only ipamd has a logger, and `node/src/logging` turns off the lines of rustls.
    ("hyper-rustls", "log logging"),
    ("rustls", "log logging"),
    ("tokio-rustls", "logging"),
    ("tracing", "log"),
    // Every program enables `ring` in rustls itself.
    ("hyper-rustls", "ring"),
    ("tokio-rustls", "ring"),
    // reqwest offers HTTP/2 only with a feature of its own.
    ("hyper", "http2"),
    ("hyper-util", "http2"),
    // Every program that compresses enables `zlib-rs`, which takes precedence.
    ("flate2", "miniz_oxide runtime_detection rust_backend"),
    // ipamd installs only the recorder, which opens no port.
    (
        "metrics-exporter-prometheus",
        "_hyper-server async-runtime http-body-util http-listener",
    ),
    (
        "metrics-exporter-prometheus",
        "hyper hyper-util ipnet tokio tracing",
    ),
    // The limit stays unless a deserializer turns it off.
    ("serde_json", "unbounded_depth"),
    // No program pauses the clock, and each names its kind of runtime.
    ("tokio", "test-util rt-multi-thread"),
    // The rest only add items.
    ("derive_more", "display try_into"),
    ("either", "use_std"),
    ("futures-channel", "futures-sink sink"),
    (
        "futures-util",
        "async-await async-await-macro channel io memchr sink",
    ),
    (
        "futures-util",
        "futures-channel futures-io futures-macro futures-sink",
    ),
    ("getrandom", "sys_rng"),
    ("hashbrown", "allocator-api2 default-hasher equivalent"),
    ("hashbrown", "inline-more raw-entry"),
    ("hyper", "server"),
    ("hyper-util", "server server-auto server-graceful service"),
    ("linux-raw-sys", "if_ether net netlink prctl system xdp"),
    ("num-traits", "i128 libm"),
    ("rustix", "net process system thread time termios"),
    ("sync_wrapper", "futures futures-core"),
    ("time", "formatting macros"),
    ("tokio", "fs io-std process"),
    ("tokio-util", "futures-util rt slab time"),
    (
        "tower",
        "buffer filter make retry timeout tokio-util tracing",
    ),
    ("tower-http", "auth base64 map-response-body mime"),
    ("tower-http", "trace tracing util validate-request"),
    ("tower-http", "compression-gzip futures-core tokio-util"),
    ("tower-http", "follow-redirect futures-util tower"),
    ("tracing", "attributes tracing-attributes"),
    ("twox-hash", "xxhash64"),
    ("unicode-width", "cjk"),
    ("winnow", "ascii binary parser"),
    ("zeroize", "derive zeroize_derive"),
];

#[test]
fn programs_get_only_reviewed_features_from_other_crates() {
    let together = features_by_crate(&["--workspace", "--edges=dev"]);
    let mut unreviewed = Vec::new();
    for program in PROGRAMS {
        for (key @ (name, _), alone) in &features_by_crate(&["--package", program]) {
            let added = together[key]
                .difference(alone)
                .filter(|it| !is_reviewed(name, it));
            unreviewed.extend(added.map(|feature| format!("{program}: {name}/{feature}")));
        }
    }
    assert!(
        unreviewed.is_empty(),
        "enable each feature in its program, or add it to REVIEWED_FEATURES if it changes no behavior: {unreviewed:#?}"
    );
}

fn is_reviewed(name: &str, feature: &str) -> bool {
    let rows = REVIEWED_FEATURES.iter().filter(|row| row.0 == name);
    IGNORED_FEATURES.contains(&feature)
        || rows
            .flat_map(|row| row.1.split(' '))
            .any(|it| it == feature)
}

/// By name and version. `cargo metadata` reports only the features of the whole workspace.
fn features_by_crate(selection: &[&str]) -> BTreeMap<(String, String), BTreeSet<String>> {
    let output = Command::new(env!("CARGO"))
        .current_dir(workspace_root())
        .args(["tree", "--locked", "--target=x86_64-unknown-linux-gnu"])
        .args([
            "--edges=normal,no-proc-macro",
            "--prefix=none",
            "--format={f} {p}",
        ])
        .args(selection)
        .output()
        .expect("cargo tree");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let mut crates = BTreeMap::<_, BTreeSet<String>>::new();
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        if let [features, name, version, ..] = line.split(' ').collect::<Vec<_>>()[..] {
            let known = crates
                .entry((name.to_owned(), version.to_owned()))
                .or_default();
            known.extend(features.split_terminator(',').map(str::to_owned));
        }
    }
    assert!(
        crates.values().any(|it| it.contains("std")),
        "no features were found: {crates:?}"
    );
    crates
}
