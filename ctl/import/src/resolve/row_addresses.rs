//! The addresses that one row yields, and their roles.

use std::collections::HashMap;

use ipam_types::prefix::{Address, Prefix};

use super::table::RowFault;
use crate::facts::skip_reason::SkipReason;
use crate::mapping::field::ColumnMeaning;
use crate::text::address::AddressSpan;

/// The shortest mask of a host that implies a subnet. A shorter mask, such as /0, is a placeholder.
pub(super) const IMPLIED_PREFIX_LENGTH_MIN: u8 = 8;

/// What an address means in its row. If several rows have the same address, the role that is declared first gets it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AddressRole {
    Network,
    /// The block of a row in a table with ipamd's own headings.
    Native,
    Host,
    /// A further address of the row's host, from a column other than the main address column.
    Extra,
    Gateway,
    Range,
    Reserved,
    /// A comment or an unknown column mentions the address, so it may be in use.
    Mentioned,
    /// The row lists the addresses as unused.
    Free,
    /// A network that contains the row's network. It gets a pool, but no entry.
    Parent,
}

impl AddressRole {
    /// Whether the addresses are claimed as one block. A range, in contrast, is claimed around the addresses that are already held.
    pub(super) fn is_host(self) -> bool {
        matches!(self, Self::Native | Self::Host | Self::Extra)
    }

    /// Whether the addresses have no row of their own, and become reservations.
    pub(super) fn is_implied_reservation(self) -> bool {
        matches!(self, Self::Gateway | Self::Reserved | Self::Mentioned)
    }
}

/// One address, range or network of a row.
#[derive(Debug, Clone, Copy)]
pub(super) struct RowAddressSpan {
    pub(super) role: AddressRole,
    pub(super) span: AddressSpan,
    /// The subnet that the row states for the addresses.
    pub(super) subnet: Option<Prefix>,
    pub(super) column: usize,
}

impl RowAddressSpan {
    /// Creates a span for addresses whose subnet the row does not state.
    pub(super) fn new(role: AddressRole, span: AddressSpan, column: usize) -> Self {
        Self {
            role,
            span,
            subnet: None,
            column,
        }
    }
}

/// Why a row is not imported. The gateway that a skipped row names is still imported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum RowSkipReason {
    /// The row says that its addresses are free. The text is the reason to report, such as "its lease has expired".
    Free(String),
    Skipped(SkipReason),
    Invalid(RowFault),
}

impl RowSkipReason {
    pub(super) fn text(&self) -> &str {
        match self {
            Self::Free(text) | Self::Invalid(RowFault { text, .. }) => text,
            Self::Skipped(reason) => reason.text(),
        }
    }
}

/// The addresses of a row. The first span is the one that the row is about.
#[derive(Debug, Default)]
pub(super) struct RowAddresses {
    pub(super) spans: Vec<RowAddressSpan>,
    pub(super) skip_reason: Option<RowSkipReason>,
    /// Set if the row marks an end of a range, as "DHCP start" does. It holds [`ColumnMeaning::First`] or
    /// [`ColumnMeaning::Last`], and the name that the row of the other end must have. That name is empty if the text
    /// has a word such as "DHCP" or "range".
    pub(super) range_bound: Option<(ColumnMeaning, String)>,
}

pub(super) fn push_unique_span(parts: &mut Vec<RowAddressSpan>, part: RowAddressSpan) {
    if !parts.iter().any(|existing| existing.span == part.span) {
        parts.push(part);
    }
}

impl RowAddresses {
    /// Joins two rows such as "DHCP start" and "DHCP end" into a reserved range. A start row is remembered in `starts`,
    /// and the range is added to the end row.
    pub(super) fn add_range_between_rows(&mut self, starts: &mut HashMap<String, Address>) {
        let own = self
            .spans
            .first()
            .copied()
            .filter(|own| own.role == AddressRole::Host);
        match (self.range_bound.take(), own) {
            (Some((ColumnMeaning::First, name)), Some(own)) => {
                starts.insert(name, own.span.first);
            }
            (Some((ColumnMeaning::Last, name)), Some(own)) => {
                let last = own.span.last;
                let span = starts
                    .remove(&name)
                    .map(|first| AddressSpan { first, last });
                let span = span.filter(|span| {
                    span.first < last
                        && span.first.is_ipv4() == last.is_ipv4()
                        && span.smallest_enclosing_block().length() >= 16
                });
                self.spans.extend(span.map(|span| RowAddressSpan {
                    role: AddressRole::Reserved,
                    span,
                    ..own
                }));
            }
            _ => {}
        }
    }
}
