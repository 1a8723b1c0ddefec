//! Recognizes addresses and ranges that only show where a network begins and ends.

use ipam_types::prefix::{Address, Family, Prefix, address_number, address_of_number};

use super::address::AddressSpan;

/// Whether an address is the second or the last but one of a network.
pub(crate) fn is_first_or_last_host(address: Address, network: Prefix) -> bool {
    let is_near = |end| address_number(address).abs_diff(address_number(end)) == 1;
    network.contains_address(address) && (is_near(network.first()) || is_near(network.last()))
}

/// Whether a range has all usable addresses of a network. It may lack the first or the last one if that is taken, as by a gateway.
/// Its end may be abbreviated: it lacks at most a 256th of the network, or has `::` in place of the last groups of `ffff`.
pub(crate) fn covers_whole_network(
    span: AddressSpan,
    network: Prefix,
    is_taken: impl Fn(Address) -> bool,
) -> bool {
    let [first, last, low, high] =
        [span.first, span.last, network.first(), network.last()].map(address_number);
    let reaches = |gap: u128, edge: u128| {
        gap <= 1
            || (gap == 2 && address_of_number(Family::of(span.first), edge).is_some_and(&is_taken))
    };
    let missing = high.saturating_sub(last);
    first < last
        && low < high
        && span.overlaps(network.into())
        && reaches(first.saturating_sub(low), low + 1)
        && (reaches(missing, high - 1)
            || missing <= (high - low) >> 8
            || missing >> (last.trailing_zeros() / 16 * 16) == 0)
}
