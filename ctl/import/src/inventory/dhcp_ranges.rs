//! The current and former DHCP ranges of a pool, as an import needs them.

use api::address_range;
use api::requests::PoolCreate;
use api::views::{FormerAddresses, Pool};
use ipam_types::command::{FormerUse, Range};

use crate::text::address::AddressSpan;

#[derive(Debug, Clone, Default)]
pub(crate) struct PoolDhcpRanges {
    pub(crate) whole: Vec<AddressSpan>,
    /// The current and former DHCP ranges, with the fixed hosts and gateways cut out of the current ranges.
    pub(crate) leasable: Vec<AddressSpan>,
}

impl PoolDhcpRanges {
    pub(crate) fn of(pool: &Pool) -> Self {
        let former = pool.status.former_addresses.as_deref();
        let spans = |current| {
            with_former_ranges(current, former)
                .map(AddressSpan::from)
                .collect()
        };
        Self {
            whole: spans(&pool.dhcp_ranges),
            leasable: spans(&pool.status.leasable_ranges),
        }
    }

    /// Adds the ranges of a row that describes the pool.
    pub(crate) fn add_row(&mut self, row: &PoolCreate) {
        for span in leased_ranges(row).map(AddressSpan::from) {
            if !self.whole.contains(&span) {
                self.whole.push(span);
                self.leasable.push(span);
            }
        }
    }
}

/// The current and former DHCP ranges of a row that describes a pool.
pub(crate) fn leased_ranges(row: &PoolCreate) -> impl Iterator<Item = Range> {
    with_former_ranges(&row.dhcp_ranges, row.former_addresses.as_deref())
}

fn with_former_ranges<'a>(
    current: &'a [String],
    former: Option<&'a [FormerAddresses]>,
) -> impl Iterator<Item = Range> {
    let former = former.into_iter().flatten();
    let former = former.filter(|it| it.was == FormerUse::DhcpRange.as_str());
    let all = current.iter().chain(former.map(|it| &it.addresses));
    all.filter_map(|text| address_range(text))
}
