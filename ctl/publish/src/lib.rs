//! `ipamctl publish`: writes the hosts of a tenant to the files that DNS and DHCP servers read.
//!
//! Invariants:
//! 1. All published data comes from linearizable reads. A watch only says what to read again (`mirror`).
//! 2. Users' text reaches a file only as a parsed address, MAC address or host name (`inventory`, `pool_options`), and never reaches a command.
//! 3. A claim that a server would refuse is left out with a warning, so that it cannot block the other hosts (`dns`, `dhcp`).
//! 4. A file is replaced by a rename, after its check has passed. A reload that is due survives a crash (`install`).
//! 5. If the data is in doubt, the last good files stay (`publisher`).
//! 6. A client gets what its claim says, or a warning says why not (`pool_options`, `kea`, `dnsmasq`).
//! 7. Published records take precedence (`served`). An output is up to date only if its server says so (`verify`).

mod command;
mod config;
mod dhcp;
mod dns;
mod dnsmasq;
mod draft;
mod follow;
mod install;
mod inventory;
mod kea;
mod migrate;
mod mirror;
mod pool_options;
mod publisher;
mod render;
mod served;
mod static_zone;
mod verify;

pub use follow::{Mode, run};
