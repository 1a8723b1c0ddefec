//! An interval map that assigns each imported address to exactly one entry.

use std::collections::BTreeMap;

use ipam_types::prefix::Address;

use crate::text::address::AddressSpan;

/// Address spans that do not overlap. Maps a span's space and first address to its last address and its holder.
#[derive(Debug, Default)]
pub(crate) struct AddressIntervalMap(BTreeMap<(u32, Address), (Address, u32)>);

impl AddressIntervalMap {
    pub(crate) fn holder(&self, space: u32, address: Address) -> Option<u32> {
        let (&(of, _), &(last, holder)) = self.0.range(..=(space, address)).next_back()?;
        (of == space && address <= last).then_some(holder)
    }

    /// The spans that overlap `span`, in order, with their holders.
    pub(crate) fn overlapping(
        &self,
        space: u32,
        span: AddressSpan,
    ) -> impl Iterator<Item = (AddressSpan, u32)> {
        let before = self.0.range(..(space, span.first)).next_back();
        let before = before.filter(|((of, _), (last, _))| *of == space && *last >= span.first);
        let inside = self.0.range((space, span.first)..=(space, span.last));
        let all = before.into_iter().chain(inside);
        all.map(|(&(_, first), &(last, holder))| (AddressSpan { first, last }, holder))
    }

    /// The unassigned parts of a span.
    pub(crate) fn gaps(&self, space: u32, span: AddressSpan) -> Vec<AddressSpan> {
        span.without(self.overlapping(space, span).map(|(span, _)| span))
    }

    /// Assigns the unassigned parts of a span to a holder.
    pub(crate) fn assign_gaps(&mut self, space: u32, span: AddressSpan, holder: u32) {
        for gap in self.gaps(space, span) {
            self.0.insert((space, gap.first), (gap.last, holder));
        }
    }
}
