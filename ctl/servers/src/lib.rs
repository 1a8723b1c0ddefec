//! Reads the files of DNS and DHCP servers by their structure, so that `ipamctl import` and `ipamctl publish` agree on them.
//!
//! A reader keeps the text and the position of everything, including what it does not interpret. It knows nothing of the cluster.

pub mod dhcp_option;
pub mod dnsmasq;
pub mod kea;
pub mod names;
pub mod source;
pub mod zone;

/// The label that makes a claim with `purpose: Reservation` a dynamic DHCP range. The label's value is ignored.
pub const DHCP_RANGE_LABEL: &str = "dhcp-range";
