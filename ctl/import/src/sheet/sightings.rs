//! Lists the addresses that the tables show in use.

use allocator::prefix::Prefix;
use api::host_labels::{MAC_LABEL, parse_mac};

use super::ImportTables;
use super::cells::AddressRole;
use crate::address;
use crate::free_text::{SKIP_REASON_COLUMN_INDEX, SKIP_REASON_NETWORK, SKIP_REASON_SCAN_TARGET};
use crate::grid::TableSource;
use crate::headings::ColumnMeaning;
use crate::observed::{Observed, Sighting};
use crate::pools::{ImportPoolIndex, enclosing_blocks};

impl ImportTables {
    pub(crate) fn addresses_in_use(&self, pools: &ImportPoolIndex) -> Observed {
        let (mut observed, mac) = (
            Observed::default(),
            ColumnMeaning::Label(MAC_LABEL.to_owned()),
        );
        for entry in &self.entries {
            let (space, address) = (&self.spaces[entry.space as usize], entry.span.first);
            let (table, row) = self.locate_row(entry.row);
            match entry.role {
                AddressRole::Network => observed
                    .networks
                    .push((space.clone(), entry.span.smallest_enclosing_block())),
                AddressRole::Free => observed.unused += 1,
                AddressRole::Mentioned => {}
                _ if address::is_special_use_address(address) => {}
                _ if address != entry.span.last => observed.ranges += 1,
                role => {
                    let mut existing = enclosing_blocks(Prefix::single(address))
                        .filter_map(|block| pools.find_exact(space, block));
                    // The name and MAC address of a row are not those of its gateway or its further interfaces.
                    let is_own = matches!(role, AddressRole::Host | AddressRole::Native);
                    observed.sightings.push(Sighting {
                        address,
                        pool: existing
                            .find(|pool| !pool.is_pending)
                            .map(|pool| pool.name.clone()),
                        mac: parse_mac(table.cells(row).first_with_meaning(&mac))
                            .ok()
                            .filter(|_| is_own),
                        name: if is_own { table.row_name(row) } else { "" }.to_owned(),
                        at: self.location(entry.row).at(),
                    });
                }
            }
        }
        for table in self
            .tables
            .iter()
            .filter(|table| table.grid.origin == TableSource::FreeText)
        {
            let rows = (0..table.grid.len()).map(|row| table.cells(row));
            for cells in rows.filter(|cells| {
                [SKIP_REASON_NETWORK, SKIP_REASON_SCAN_TARGET]
                    .contains(&cells.at(SKIP_REASON_COLUMN_INDEX))
            }) {
                let blocks = address::scan_for_addresses(cells.at(0))
                    .items
                    .into_iter()
                    .flat_map(|item| item.span().blocks());
                observed
                    .networks
                    .extend(blocks.map(|block| (self.spaces[0].clone(), block)));
            }
        }
        observed
    }
}
