//! Runs the pipeline for `ipamctl compare`, which wants the addresses in use instead of the steps.

use allocator::prefix::Prefix;
use api::host_labels::{MAC_LABEL, parse_mac};
use ctl_core::failure::CliError;

use crate::observed::{Observed, Sighting};
use crate::pipeline::ImportPipeline;
use crate::step::ImportStep;

impl ImportPipeline<'_> {
    /// The addresses that the files show in use.
    pub async fn observe(mut self) -> Result<Observed, CliError> {
        let mut observed = self.sheets.addresses_in_use(&self.spaces.pools);
        // Only the streamed rows remain. The released blocks of an export are skipped.
        (self.table_row, self.accepts_exports) = (self.sheets.row_count(), Some(false));
        while let Some(step) = self.next().await? {
            let (location, pool, mac) = match step {
                ImportStep::Claim {
                    location, claim, ..
                } => (
                    location,
                    claim.pool.map(|pool| pool.to_string()),
                    claim
                        .labels
                        .0
                        .get(MAC_LABEL)
                        .and_then(|mac| parse_mac(mac).ok()),
                ),
                ImportStep::Refused { location, code, .. } if code == "pool_not_found" => {
                    (location, None, None)
                }
                ImportStep::Refused {
                    location, detail, ..
                } => return Err(CliError::File(format!("{}: {detail}", location.at()))),
                _ => continue,
            };
            match location.cidr.parse::<Prefix>() {
                Ok(block) if block.is_single() => observed.sightings.push(Sighting {
                    address: block.first(),
                    pool,
                    mac,
                    at: location.at(),
                    name: location.name,
                }),
                _ => observed.ranges += 1,
            }
        }
        self.progress.end();
        Ok(observed)
    }
}
