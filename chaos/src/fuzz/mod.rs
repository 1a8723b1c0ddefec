//! Fuzz targets for the parsers of untrusted input. `chaos/fuzz` runs them under a fuzzer, and a test replays the
//! corpus.
//!
//! Rejecting an input is fine. A target fails if the parser panics, uses unbounded memory, or accepts a value that does
//! not survive a round trip.

mod bodies;
mod cni;
pub mod commands;
mod dhcpd;
mod dnsmasq;
mod files;
mod frames;
mod kea;
mod log;
mod manifests;
mod names;
mod seal;
mod sheets;
mod snapshots;
mod store;
mod windows;
mod zones;

/// A fuzz target.
#[derive(Debug, Clone, Copy)]
pub struct FuzzTarget {
    /// Its name, which is also that of its binary in `chaos/fuzz` and of its corpus directory.
    pub name: &'static str,
    /// Runs one input, and returns whether any of it was accepted.
    pub read: fn(&[u8]) -> bool,
}

/// All targets.
pub const FUZZ_TARGETS: [FuzzTarget; 14] = [
    FuzzTarget {
        name: "log",
        read: log::fuzz_log_recovery,
    },
    FuzzTarget {
        name: "snapshots",
        read: snapshots::fuzz_snapshot_install,
    },
    FuzzTarget {
        name: "frames",
        read: frames::fuzz_peer_frame,
    },
    FuzzTarget {
        name: "bodies",
        read: bodies::fuzz_request_body,
    },
    FuzzTarget {
        name: "names",
        read: names::fuzz_url_values,
    },
    FuzzTarget {
        name: "manifests",
        read: manifests::fuzz_manifest,
    },
    FuzzTarget {
        name: "commands",
        read: commands::fuzz_commands,
    },
    FuzzTarget {
        name: "sheets",
        read: sheets::fuzz_sheet,
    },
    FuzzTarget {
        name: "zones",
        read: zones::fuzz_zone,
    },
    FuzzTarget {
        name: "kea",
        read: kea::fuzz_kea_config,
    },
    FuzzTarget {
        name: "dhcpd",
        read: dhcpd::fuzz_dhcpd_conf,
    },
    FuzzTarget {
        name: "dnsmasq",
        read: dnsmasq::fuzz_dnsmasq_conf,
    },
    FuzzTarget {
        name: "windows",
        read: windows::fuzz_windows_export,
    },
    FuzzTarget {
        name: "cni",
        read: cni::fuzz_cni_config,
    },
];

/// Reads one input of the target of that name.
///
/// # Panics
/// There is no such target, or it has found something.
pub fn read(name: &str, input: &[u8]) {
    let target = FUZZ_TARGETS.iter().find(|target| target.name == name);
    let target = target.unwrap_or_else(|| panic!("no target is called {name}"));
    (target.read)(input);
}
