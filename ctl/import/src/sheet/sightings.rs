//! Lists the addresses that the tables show in use.

use ipam_types::prefix::Prefix;

use super::ImportTables;
use super::cells::{AddressRole, RowSkipReason};
use crate::address;
use crate::observed::{NotCompared, Observed, Sighting};
use crate::pools::{ImportPoolIndex, enclosing_blocks};
use crate::skip_reason::SkipReason;

impl ImportTables {
    pub(crate) fn addresses_in_use(
        &self,
        pools: &ImportPoolIndex,
        left_out: &mut NotCompared,
    ) -> Observed {
        let mut observed = Observed::default();
        for entry in &self.entries {
            let (space, address) = (self.space_of(entry), entry.span.first);
            let (table, row) = self.locate_row(entry.row);
            match entry.role {
                AddressRole::Network => observed.networks.push((space.clone(), entry.block())),
                AddressRole::Free => {}
                AddressRole::Mentioned => left_out.add_reason(
                    self.location(entry.row),
                    &entry.span.to_string(),
                    SkipReason::Mentioned.text(),
                ),
                _ if address::is_special_use_address(address) => {}
                _ if address != entry.span.last => {
                    left_out.add_range(self.location(entry.row), &entry.span.to_string());
                }
                role => {
                    let mut existing = enclosing_blocks(Prefix::single(address))
                        .filter_map(|block| pools.find_exact(space, block));
                    // The name of a row is not that of its gateway or its further interfaces.
                    let is_own = matches!(role, AddressRole::Host | AddressRole::Native);
                    observed.sightings.push(Sighting {
                        address,
                        pool: existing
                            .find(|pool| !pool.is_pending)
                            .map(|pool| pool.name.clone()),
                        mac: self
                            .entry_macs(entry)
                            .filter(|macs| macs.len() == 1)
                            .and_then(|mut macs| macs.pop()),
                        name: if is_own { table.row_name(row) } else { "" }.to_owned(),
                        at: self.location(entry.row).at(),
                    });
                }
            }
        }
        for (row, reason) in &self.skipped_rows {
            if *reason == RowSkipReason::Skipped(SkipReason::NoAddress) {
                left_out.add_reason(self.location(*row), "the row", reason.text());
            }
        }
        for reason in [SkipReason::NetworkInText, SkipReason::ScanTarget] {
            let blocks = self.skipped_text_blocks(reason);
            observed
                .networks
                .extend(blocks.map(|block| (self.spaces[0].clone(), block)));
        }
        observed
    }
}
