//! Runs the pipeline for `ipamctl compare`, which wants the addresses in use instead of the steps.

use std::collections::HashSet;

use api::host_labels::{MAC_LABEL, parse_mac};
use ctl_core::failure::CliError;
use ipam_types::prefix::Prefix;

use crate::observed::{NotCompared, Observed, Sighting};
use crate::pipeline::ImportPipeline;
use crate::step::ImportStep;

impl ImportPipeline<'_> {
    /// The addresses that the files show in use.
    pub async fn observe(mut self) -> Result<Observed, CliError> {
        let mut left_out = NotCompared::new();
        let mut observed = self
            .sheets
            .addresses_in_use(&self.spaces.pools, &mut left_out);
        // These would have stopped the comparison if they were free, so they count as seen.
        let held = self
            .held_mentions
            .drain(..)
            .filter(|it| it.addresses.first == it.addresses.last);
        observed.sightings.extend(held.map(|it| Sighting {
            address: it.addresses.first,
            pool: it.pool,
            mac: None,
            name: String::new(),
            at: it.at,
        }));
        let seen: HashSet<String> = observed
            .sightings
            .iter()
            .map(|it| it.address.to_string())
            .collect();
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
                other => {
                    match other {
                        ImportStep::Note(text) => observed.notes.push(text),
                        ImportStep::Skipped {
                            location, reason, ..
                        } => left_out.add_reason(location, "the row", &reason),
                        ImportStep::SkippedAddress(location, reason)
                            if !reason.describes_network() && !seen.contains(&location.cidr) =>
                        {
                            left_out.add_reason(location.clone(), &location.cidr, reason.text());
                        }
                        _ => {}
                    }
                    continue;
                }
            };
            match location.cidr.parse::<Prefix>() {
                Ok(block) if block.is_single() => observed.sightings.push(Sighting {
                    address: block.first(),
                    pool,
                    mac,
                    at: location.at(),
                    name: location.name,
                }),
                _ => left_out.add_range(location.clone(), &location.cidr),
            }
        }
        observed.notes.extend(left_out.into_messages());
        self.progress.end();
        Ok(observed)
    }
}
