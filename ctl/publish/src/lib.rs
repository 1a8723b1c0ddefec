//! `ipamctl publish`: writes the hosts of a tenant to the files that DNS and DHCP servers read.
//!
//! Invariants:
//! 1. All published data comes from linearizable reads. A watch only says what to read again (`mirror`).
//! 2. Users' text reaches a file only as a parsed address, MAC address or host name (`inventory`, `pool_options`), and
//!    never reaches a command.
//! 3. A claim that a server would refuse is left out with a warning, so that it cannot block the other hosts (`dns`,
//!    `dhcp`).
//! 4. A file is replaced by a rename, after its check has passed. A reload that is due survives a crash (`install`).
//! 5. If a subnet's data is in doubt, the subnet is *held*: it keeps its old data (`hold`). If all data is in doubt,
//!    the files stay unchanged (`publisher`).
//! 6. A client gets what its claim says, or a warning says why not (`pool_options`, `kea`, `dnsmasq`).
//! 7. If two claims have the same DNS name or MAC address, the claim that is already published keeps it (`served`). An
//!    output is up to date only if its server says so (`verify`).
//! 8. If an edit changes what a static entry does, a warning names the entry until it is corrected or accepted
//!    (`drift`).
//! 9. If a served client loses a record or its address without a release, a warning names the client until that is
//!    corrected or accepted (`continuity`).
//! 10. A warning means that something is wrong now. Advice is a note, which is printed once and fails no run
//!     (`warning`).

mod candidate;
mod command;
mod config;
mod continuity;
mod dhcp;
mod differences;
mod dns;
mod dnsmasq;
mod draft;
mod drift;
mod error;
mod follow;
mod hold;
mod install;
mod inventory;
mod isolate;
mod kea;
mod left_out;
mod loss;
mod metrics;
mod migrate;
mod mirror;
mod pool_options;
mod publisher;
mod removals;
mod render;
mod served;
mod verify;
mod warning;

pub use follow::{Mode, run};
pub use publisher::Policy;

#[cfg(test)]
mod tests;
