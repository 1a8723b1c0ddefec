//! Recognizes addresses and ranges that only show where a network begins and ends.

use ipam_types::prefix::{Address, Family, Prefix, address_number, address_of_number};

use super::address::AddressSpan;

/// Whether an address is the first or last usable address of a network, such as .1 or .254 in a /24.
pub(crate) fn is_first_or_last_host(address: Address, network: Prefix) -> bool {
    let is_near = |end| address_number(address).abs_diff(address_number(end)) == 1;
    network.contains_address(address) && (is_near(network.first()) || is_near(network.last()))
}

/// Whether a range has all usable addresses of a network. The first or last usable address may be missing if `is_taken`
/// says that it is taken, as by a gateway.
///
/// The range's end may also be abbreviated: it may fall short by a 256th of the network, or have `::` in place of the
/// last groups of `ffff`.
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
