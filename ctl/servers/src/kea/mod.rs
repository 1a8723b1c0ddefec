//! Reads the configuration of `kea-dhcp4`. `syntax` parses Kea's JSON dialect, and `scope` finds the settings that
//! apply to a subnet.

mod scope;
mod syntax;

pub use scope::{
    KeaSubnet, checked_subnets, items, option_code, option_value, parse_network, pool_range,
    reserved_address, reserved_mac, subnets,
};
pub use syntax::{KeaFile, TextEdit, looks_like_kea};

#[cfg(test)]
mod tests;
