//! Finds the addresses that AWS, Azure and Google Cloud reserve in every subnet, in addition to its first and last
//! address.

use ipam_types::prefix::{Family, address_number, address_of_number};

use super::row_addresses::{AddressRole, RowAddressSpan};
use super::table::RowCells;
use crate::text::address::AddressSpan;
use crate::text::status_words::is_aws_id;
use crate::text::words::normalize_heading;

/// Returns the addresses that the cloud provider reserves in the network `own`, or `None` if the row is not a cloud's
/// subnet.
pub(super) fn provider_reserved_addresses(
    cells: &RowCells<'_>,
    own: RowAddressSpan,
) -> Option<RowAddressSpan> {
    let (family, heading) = (
        Family::of(own.span.first),
        normalize_heading(&cells.column(own.column).heading),
    );
    let [first, last] = [own.span.first, own.span.last].map(address_number);
    let is_aws = cells
        .non_empty()
        .any(|(_, cell)| is_aws_id(cell) && cell.to_lowercase().starts_with("subnet-"));
    let is_azure = matches!(heading.as_str(), "addressprefix" | "addressprefixes")
        && (cells.table.grid.file.ends_with("subnets")
            || cells
                .non_empty()
                .any(|(_, cell)| cell.contains("/subnets/")));
    let is_google = heading == "ipcidrrange"
        && cells
            .non_empty()
            .any(|(at, _)| cells.column(at).heading == "gatewayAddress");
    if !(is_aws || is_azure || is_google)
        || last - first < 7
        || cells.table.blocks_are_claims(own.column)
    {
        return None;
    }
    let numbers = if is_google {
        [last - 1; 2]
    } else {
        [first + 1, first + 3]
    };
    let [first, last] = numbers.map(|number| address_of_number(family, number));
    Some(RowAddressSpan {
        role: AddressRole::Reserved,
        span: AddressSpan {
            first: first?,
            last: last?,
        },
        ..own
    })
}
