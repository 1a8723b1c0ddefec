//! Checks the tables against the cluster, and turns their rows into steps.

use api::views::Allocation;
use client::Filter;
use ctl_core::context::collect;
use ctl_core::failure::CliError;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::Purpose;

use super::ImportPipeline;
use crate::address::AddressSpan;
use crate::evidence::Evidence;
use crate::open::FROM_TEXT_HINT;
use crate::pools::{enclosing_blocks, halves};
use crate::read::has_extension;
use crate::sanitize_names::REFUSED_ROW_NAME_PREFIX;
use crate::scanner::ScannedAddresses;
use crate::sheet::{AddressesLeftFree, UnvalidatedRequest};
use crate::step::ImportStep;

impl ImportPipeline<'_> {
    pub(super) async fn resolve_tables(
        &mut self,
        scanned: &[ScannedAddresses],
    ) -> Result<(), CliError> {
        for space in self.sheets.spaces() {
            self.spaces.load(space).await?;
        }
        self.spaces.load_forced_pool().await?;
        for (location, parsed) in self.sheets.parse_native_pool_rows(self.tenant) {
            self.process_parsed_row(location, parsed).await?;
        }
        let queued = self.sheets.resolve_rows(&mut self.spaces.pools);
        let mut stops = self.sheets.unreadable_row_messages();
        // `compare` only reads.
        if !self.import.accepts_text {
            stops.extend(self.sheets.leasable_address_messages(&self.spaces.pools));
        }
        for mut finding in self.sheets.find_addresses_left_free(&self.spaces.pools) {
            self.drop_allocated_addresses(&mut finding).await?;
            let list = if finding.is_fatal {
                &mut stops
            } else {
                &mut self.sheets.notes
            };
            list.extend(finding.message());
        }
        let account = self.sheets.account_for_addresses(
            scanned,
            &self.spaces.pools,
            self.import.report.is_some() || self.import.accepts_text,
        );
        // The items of a row that cannot be read need no second message.
        if stops.is_empty() {
            stops = account.fatal_errors;
        }
        let misses_addresses = !stops.is_empty();
        if !self.import.accepts_text {
            self.forget_blocked_subnets(&queued).await?;
            stops.extend(self.sheets.check_plan(&self.spaces.pools));
        }
        if !stops.is_empty() {
            for stop in stops {
                self.progress.note(&format!("error: {stop}"));
            }
            if self.import.from.is_none()
                && !self.sheets.has_free_text_table()
                && self
                    .import
                    .files
                    .iter()
                    .any(|file| !has_extension(file, &["csv", "tsv", "xlsx", "xlsb", "xls", "ods"]))
            {
                self.progress.note(FROM_TEXT_HINT);
            }
            let reason = if self.import.accepts_text {
                "addresses that may be in use would be missed: nothing was compared"
            } else if misses_addresses {
                "the import would leave addresses free that may be in use: nothing was changed"
            } else {
                "the result would differ from the rows: nothing was changed"
            };
            return Err(CliError::File(reason.to_owned()));
        }
        if self.import.accepts_text {
            self.sheets.notes = self.sheets.column_remarks();
        } else {
            self.ready_steps
                .extend(account.summary.into_iter().map(ImportStep::Note));
        }
        self.ready_steps.extend(
            account
                .skipped
                .into_iter()
                .map(|(location, reason)| ImportStep::SkippedAddress(location, reason)),
        );
        // The tables of one file may have the same remarks.
        self.sheets.notes.dedup();
        self.ready_steps
            .extend(self.sheets.notes.drain(..).map(ImportStep::Note));
        for queued in queued {
            self.process_request(queued).await?;
        }
        Ok(())
    }

    /// Takes a subnet without a row out of the plan if the pool around it uses its addresses: its hosts would go to that pool.
    async fn forget_blocked_subnets(
        &mut self,
        queued: &[UnvalidatedRequest],
    ) -> Result<(), CliError> {
        for request in queued.iter().filter(|_| !self.sheets.is_for_recovery) {
            if let UnvalidatedRequest::Pool(location, fields) = request
                && location.is_implied
                && let (Some(space), Ok(block)) = (&location.space, location.cidr.parse::<Prefix>())
                && let Some(parent) = block.parent()
                && enclosing_blocks(parent).any(|it| {
                    self.spaces
                        .pools
                        .find_exact(space, it)
                        .is_some_and(|it| !it.is_pending)
                })
            {
                let held = self
                    .list_allocations(space, "within", block.to_string())
                    .await?;
                // Neither an earlier import of these rows nor the pool's own bounds show that it has other hosts.
                let is_in_use = |one: &Allocation| match &one.claim {
                    Some(name) => {
                        !name.as_str().starts_with(REFUSED_ROW_NAME_PREFIX)
                            && !self.sheets.has_row_for(space, one.cidr.0)
                    }
                    None => ![block.first(), block.last()]
                        .map(Prefix::single)
                        .contains(&one.cidr.0),
                };
                if held.iter().any(is_in_use) {
                    self.spaces
                        .pools
                        .remove_pending_pool(fields["name"].as_str().unwrap_or_default());
                }
            }
        }
        Ok(())
    }

    /// An address that is allocated already cannot stay free.
    async fn drop_allocated_addresses(
        &mut self,
        finding: &mut AddressesLeftFree,
    ) -> Result<(), CliError> {
        if !finding.examples_are_exhaustive() {
            return Ok(());
        }
        for (at, space, span) in std::mem::take(&mut finding.examples) {
            let held = self
                .list_allocations(&space, "contains", span.first.to_string())
                .await?;
            if finding.is_fatal {
                let mention = self.spaces.pools.mention(&space, span, at.clone());
                self.held_mentions.push(mention);
            }
            if !held
                .iter()
                .filter(|one| one.cidr.0.contains_address(span.last))
                .any(|one| {
                    one.purpose != Purpose::Child && !one.awaits_reclaim() && !one.is_dhcp_range()
                })
            {
                finding.examples.push((at, space, span));
            }
        }
        Ok(())
    }

    /// The addresses that the tables show in use. Each row in ipamd's own format has a step instead.
    pub fn evidence(&self) -> Vec<Evidence> {
        let of_tables = self.sheets.evidence(&self.spaces.pools);
        let mut all: Vec<Evidence> = of_tables.chain(self.held_mentions.clone()).collect();
        if let Some(forced) = self.import.pool.as_ref().filter(|it| it.tenant.is_some()) {
            for one in &mut all {
                one.pool = Some(forced.to_string());
            }
        }
        all
    }

    async fn list_allocations(
        &self,
        space: &Name,
        relation: &'static str,
        addresses: String,
    ) -> Result<Vec<Allocation>, CliError> {
        let (client, tenant) = (&self.context.client, self.tenant);
        let filter = Filter::new().by(relation, addresses);
        let filter = match &self.import.pool {
            None => filter.by("space", space.as_str()),
            Some(pool) if pool.tenant.is_none() => filter.by("pool", pool.name.as_str()),
            Some(_) => return Ok(Vec::new()),
        };
        let page = |filter: Filter| async move { client.allocation_list(tenant, &filter).await };
        Ok(collect(filter, None, page).await?.0)
    }

    pub(super) async fn process_next_table_row(&mut self) -> Result<(), CliError> {
        let row = self.table_row;
        self.table_row += 1;
        self.show_progress();
        let (space, ranges) = self.sheets.row_space_and_ranges(row);
        self.spaces.load(space).await?;
        let mut held = Vec::new();
        for block in ranges.iter().copied().flat_map(covering_blocks) {
            let pool = self.spaces.pools.pool_for_block(space, block);
            if pool.is_none_or(|(_, pool)| !pool.is_pending) {
                // A single address may be inside a larger block.
                let (relation, addresses) = if block.is_single() {
                    ("contains", block.first().to_string())
                } else {
                    ("within", block.to_string())
                };
                held.extend(self.list_allocations(space, relation, addresses).await?);
            }
        }
        held.sort_by_key(|one| one.cidr.0);
        held.dedup();
        for queued in self
            .sheets
            .row_requests(row, &self.spaces.pools, &held, self.tenant)
        {
            self.process_request(queued).await?;
        }
        Ok(())
    }

    async fn process_request(&mut self, queued: UnvalidatedRequest) -> Result<(), CliError> {
        match queued {
            UnvalidatedRequest::Pool(location, fields) => {
                self.validate_and_add_pool(location, fields);
            }
            UnvalidatedRequest::Row(location, parsed) => {
                self.process_parsed_row(location, parsed).await?;
            }
            UnvalidatedRequest::Step(step) => self.ready_steps.push_back(step),
        }
        Ok(())
    }
}

/// One or two blocks that cover a range, and not much more.
fn covering_blocks(range: AddressSpan) -> Vec<Prefix> {
    let whole = range.smallest_enclosing_block();
    if whole.family().bits() - whole.length() <= 8 {
        return vec![whole];
    }
    let parts = halves(whole).flat_map(|half| range.without([half.into()]));
    parts.map(AddressSpan::smallest_enclosing_block).collect()
}
