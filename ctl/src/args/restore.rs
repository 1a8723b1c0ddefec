//! Arguments of `claim restore`.

use std::ops::RangeInclusive;

use clap::{ArgGroup, Args};
use ctl_core::args::{ConfirmFlags, name, some_selector};
use ctl_core::values::{TimeFlag, time};
use ipam_types::name::Name;

/// `claim restore`
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("selection").multiple(true).conflicts_with_all(["names", "generation"]))]
pub(crate) struct ClaimRestore {
    /// Claim names
    #[arg(value_parser = name, required_unless_present = "selection", value_name = "NAME")]
    pub(crate) names: Vec<Name>,
    /// The released generation of a single claim [default: the latest]
    #[arg(long, value_name = "GENERATION")]
    pub(crate) generation: Option<u64>,
    /// The claims that were released at these revisions, such as 41-45,47
    #[arg(long, group = "selection", value_parser = revisions, value_delimiter = ',', value_name = "REVISIONS")]
    pub(crate) revision: Vec<RangeInclusive<u64>>,
    /// The claims that were released since this time
    #[arg(long, group = "selection", value_parser = time, value_name = "TIME")]
    pub(crate) since: Option<TimeFlag>,
    /// The released claims with these labels
    #[arg(long, short = 'l', group = "selection", value_parser = some_selector, value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    /// The released claims of this owner
    #[arg(long, group = "selection", value_name = "OWNER")]
    pub(crate) owner: Option<String>,
    /// The released claims of this pool
    #[arg(long, group = "selection", value_parser = name, value_name = "POOL")]
    pub(crate) pool: Option<Name>,
    /// Confirm that no other client leases the addresses that lie in a DHCP range
    #[arg(long)]
    pub(crate) in_dhcp_range: bool,
    #[command(flatten)]
    pub(crate) confirm: ConfirmFlags,
}

fn revisions(text: &str) -> Result<RangeInclusive<u64>, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.parse(), last.parse()) {
        (Ok(first), Ok(last)) if first <= last => Ok(first..=last),
        _ => Err("expected a revision such as 47, or a range such as 41-45".to_owned()),
    }
}
