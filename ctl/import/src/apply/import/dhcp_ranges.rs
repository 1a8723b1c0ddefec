//! Adds the DHCP ranges of sheets to their pools. Nothing is released: if an earlier import recorded a range as claims,
//! those claims stay until the user converts them.

use api::views::Pool;
use ctl_core::failure::CliError;
use ipam_types::name::Name;
use ipam_types::view::{Phase, Purpose};
use serde_json::json;

use super::report::RowOutcome;
use super::run::ImportRun;
use crate::facts::Addresses;
use crate::facts::origin::SourceLine;
use crate::inventory::dhcp_ranges::PoolDhcpRanges;
use crate::plan::settings::RANGES_FIELD;
use crate::plan::step::RowRef;
use crate::text::address::AddressSpan;

impl ImportRun<'_> {
    /// Adds a sheet's DHCP range to its pool, and returns whether the pool got the range. If not, the caller has to
    /// claim the range's free addresses.
    pub(crate) async fn add_dhcp_range(
        &mut self,
        (source, range): &(SourceLine, Addresses),
        all: &[(SourceLine, Addresses)],
    ) -> Result<bool, CliError> {
        let (location, span) = (RowRef::of_line(source.clone()), range.span);
        self.report.record_outcome(&location, RowOutcome::Unchanged);
        let pools = self.loader.load(&range.space).await?;
        let Some(Ok(name)) = pools
            .pool_for_block(&range.space, span.smallest_enclosing_block())
            .map(|(_, it)| Name::new(&it.name))
        else {
            return Ok(false);
        };
        if !self.dry_run_pools.contains(name.as_str()) {
            let pool = match self.client.pool_show(self.tenant, &name).await {
                Err(client::Error::Refused(_)) => return Ok(false),
                answer => answer?.body,
            };
            let present = PoolDhcpRanges::of(&pool).whole;
            let missing: Vec<_> = range
                .parts
                .iter()
                .flat_map(|it| it.without(present.iter().copied()))
                .collect();
            let claims = self.claims_of_range(range).await?;
            let obstacle = if !claims.is_empty() {
                Some(format!(
                    "claims of an earlier import stand for it. To convert them, run {}",
                    conversion_commands(&pool, &range.space, all, &claims)
                ))
            } else if missing.is_empty() {
                return Ok(false);
            } else if missing != range.parts {
                Some(format!(
                    "it differs from a current or former range of pool {name}; 'ipamctl pool edit --dhcp-range' changes those"
                ))
            } else {
                self.send_ranges(&pool, &missing).await?
            };
            if let Some(reason) = obstacle {
                // Bypass the limit on the number of notes, because each of these notes may have its own commands for
                // the user to run.
                self.progress.note(&format!(
                    "{}: the DHCP range {span} is only claimed, because {reason}",
                    location.at()
                ));
                return Ok(false);
            }
        }
        self.print_dry_run_row(
            &location,
            &format!(
                "pool {name} would get the DHCP range {}",
                range_texts(&range.parts).join(", ")
            ),
        );
        if range.parts != [span] {
            self.print_note(&format!(
                "{}: other ranges and reservations are cut out of the DHCP range {span}",
                location.at()
            ));
        }
        self.report.record_outcome(&location, RowOutcome::Created);
        Ok(true)
    }

    /// Returns the names of the claims that an earlier import made for the blocks of this range. They are recognized by
    /// the names that an import gives such blocks.
    async fn claims_of_range(&self, range: &Addresses) -> Result<Vec<String>, CliError> {
        let block = range.span.smallest_enclosing_block().to_string();
        let held = self
            .loader
            .list_allocations(&range.space, "within", block)
            .await?;
        let own = held.into_iter().filter_map(|one| {
            let (name, block) = (one.claim.as_ref()?.to_string(), one.cidr.0);
            let is_inside = AddressSpan::from(block)
                .without(range.parts.iter().copied())
                .is_empty();
            // A host without a name is named like a block of an unnamed range, so leave out single addresses that may
            // be hosts.
            let may_be_host = block.is_single()
                && one.purpose != Purpose::Reservation
                && range.names.written.is_empty();
            (is_inside
                && !may_be_host
                && one.phase != Phase::Released
                && [true, false]
                    .iter()
                    .any(|it| range.names.of_claim(block, *it) == name))
            .then_some(name)
        });
        Ok(own.collect())
    }

    /// Adds DHCP ranges to a pool. Returns the reason if the node refuses the edit.
    async fn send_ranges(
        &self,
        pool: &Pool,
        added: &[AddressSpan],
    ) -> Result<Option<String>, CliError> {
        let all = [pool.dhcp_ranges.clone(), range_texts(added)].concat();
        match self
            .client
            .pool_edit(self.tenant, &pool.name, &json!({ RANGES_FIELD: all }), None)
            .await
        {
            Ok(_) => Ok(None),
            Err(client::Error::Refused(problem)) => {
                Ok(Some(format!("the pool refuses it: {}", problem.detail)))
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns the commands that replace `claims` with a DHCP range. An edit replaces all ranges of a pool, so the command
/// lists the pool's current ranges and every range that the files add.
fn conversion_commands(
    pool: &Pool,
    space: &Name,
    all: &[(SourceLine, Addresses)],
    claims: &[String],
) -> String {
    let present = PoolDhcpRanges::of(pool).whole;
    let own = all.iter().filter(|(_, it)| {
        it.space == *space
            && pool
                .allocated_cidrs()
                .any(|block| block.contains_address(it.span.first))
    });
    let missing: Vec<_> = own
        .flat_map(|(_, it)| &it.parts)
        .flat_map(|it| it.without(present.iter().copied()))
        .collect();
    let release = format!("'ipamctl claim release {} --yes'", claims.join(" "));
    if missing.is_empty() {
        return release;
    }
    let ranges = [pool.dhcp_ranges.clone(), range_texts(&missing)]
        .concat()
        .join(" --dhcp-range ");
    format!(
        "'ipamctl pool edit {} --dhcp-range {ranges}', then {release}",
        pool.name
    )
}

fn range_texts(spans: &[AddressSpan]) -> Vec<String> {
    spans
        .iter()
        .map(|it| format!("{}-{}", it.first, it.last))
        .collect()
}
