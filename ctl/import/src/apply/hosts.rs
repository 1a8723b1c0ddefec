//! Claims the hosts of zone files and DHCP configurations. A claim that has a host's address is that host, whatever its name.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use api::address_range;
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, parse_dns_name};
use api::plural::counted;
use api::views::Claim;
use ctl_core::failure::CliError;
use ctl_servers::DHCP_RANGE_LABEL;
use ipam_types::command::Range;
use ipam_types::name::DESCRIPTION_BYTES_MAX;
use ipam_types::prefix::{Address, Family, Prefix};
use serde_json::{Map, Value, json};

use super::run::ImportRun;
use crate::address::AddressSpan;
use crate::dhcp_ranges::supports_ranges_and_routers;
use crate::pools::enclosing_blocks;
use crate::sanitize_names::{default_claim_name, sanitize_name};
use crate::servers::{HostSource, MergedHost, ServerFacts, merge_hosts};
use crate::step::{ImportStep, RowRef};

const EXAMPLES_MAX: usize = 10;

/// The space, after the import's other rows.
#[derive(Debug, Default)]
struct SpaceContent {
    claims: BTreeMap<Prefix, Claim>,
    dns_names: HashMap<(String, Family), Address>,
    /// Gateways and next hops.
    routers: BTreeSet<Address>,
    dhcp_ranges: Vec<Range>,
    /// The ranges of the files. In a dry run, the pools lack them.
    stated_ranges: Vec<Range>,
    is_before_version_6: bool,
}

impl ImportRun<'_> {
    pub(super) async fn apply_host_facts(
        &mut self,
        mut facts: ServerFacts,
    ) -> Result<(), CliError> {
        if facts.is_empty() {
            return Ok(());
        }
        let content = self.read_space_content(&facts).await?;
        facts.resolve_names(
            content
                .dns_names
                .iter()
                .map(|((name, _), address)| (name.clone(), *address)),
        );
        for (name, fact) in &facts.unresolved {
            let detail = format!("the address of {name} is unknown; import its zone file too");
            let location = self.pipeline.next_row(&fact.at);
            self.record_local_step(ImportStep::invalid(location, detail))?;
        }
        let mut names: BTreeSet<String> = content
            .claims
            .values()
            .map(|it| it.name.to_string())
            .collect();
        let (hosts, mut outside) = (merge_hosts(&facts), BTreeMap::<Prefix, usize>::new());
        for host in &hosts {
            let block = Prefix::single(host.address);
            let location = RowRef {
                cidr: block.to_string(),
                is_from_sheet: true,
                is_implied: host.sources.first() == Some(&HostSource::Router),
                ..self.pipeline.next_row(&host.at)
            };
            if let Some(reason) = self.reason_to_skip(host, &content) {
                let (pools, space) = (&self.pipeline.spaces.pools, &self.import.space);
                if !location.is_implied && pools.pool_for_block(space, block).is_none() {
                    *outside
                        .entry(pools.suggested_network(space, block))
                        .or_default() += 1;
                }
                self.record_local_step(ImportStep::skipped(location, reason))?;
                continue;
            }
            let is_planned_gateway = || {
                self.import.dry_run.dry_run
                    && facts
                        .subnets
                        .iter()
                        .any(|it| it.gateway() == Some(host.address))
            };
            if !location.is_implied
                || content.claims.contains_key(&block)
                || !(content.routers.contains(&host.address) || is_planned_gateway())
            {
                self.apply_host(host, location, &content, &mut names)
                    .await?;
            }
        }
        let mut outside = Vec::from_iter(outside);
        outside.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        let outside = outside
            .iter()
            .map(|(network, count)| format!("{network} ({})", counted(*count, "host")));
        self.print_examples(
            "create pools for the networks that are yours, and import again",
            outside,
        );
        self.print_unexplained(&facts, &hosts, &content);
        if content.is_before_version_6 {
            self.reserve_ranges(&facts, &hosts, &content).await?;
        }
        self.finish_batches().await
    }

    /// Records the dynamic ranges as labelled reservations, around all that is in them.
    async fn reserve_ranges(
        &mut self,
        facts: &ServerFacts,
        hosts: &[MergedHost],
        content: &SpaceContent,
    ) -> Result<(), CliError> {
        let hosts = hosts
            .iter()
            .filter(|it| self.reason_to_skip(it, content).is_none());
        let held = hosts
            .map(|it| Range::single(it.address))
            .chain(content.claims.keys().map(|it| Range::from(*it)));
        let held: Vec<Range> = held.collect();
        for subnet in &facts.subnets {
            let ends = [subnet.prefix.first(), subnet.prefix.last()].map(Range::single);
            let parts = subnet
                .ranges
                .iter()
                .flat_map(|it| it.without(held.iter().copied().chain(ends)));
            for block in parts.flat_map(|it| AddressSpan::from(it).blocks()) {
                let fields = [
                    ("cidr", json!(block.to_string())),
                    ("purpose", json!("Reservation")),
                    ("labels", json!({ DHCP_RANGE_LABEL: "true" })),
                ];
                let fields = fields
                    .into_iter()
                    .map(|(key, value)| (key.to_owned(), value));
                let location = self.pipeline.next_row(&subnet.at);
                let step = self
                    .pipeline
                    .build_claim_step(location, fields.collect())
                    .await?;
                self.apply_step(step).await?;
            }
        }
        Ok(())
    }

    async fn read_space_content(&mut self, facts: &ServerFacts) -> Result<SpaceContent, CliError> {
        let mut content = SpaceContent::default();
        content
            .stated_ranges
            .extend(facts.subnets.iter().flat_map(|it| &it.ranges));
        self.pipeline.spaces.load(&self.import.space).await?;
        self.pipeline.spaces.load_forced_pool().await?;
        for pool in self.pipeline.spaces.list_pools().await? {
            content.is_before_version_6 = !supports_ranges_and_routers(&pool);
            let hops = pool
                .status
                .routes
                .iter()
                .flatten()
                .filter_map(|it| it.gw.as_ref()?.parse().ok());
            content.routers.extend(
                pool.status
                    .cidrs
                    .iter()
                    .filter_map(|it| it.gateway)
                    .chain(hops),
            );
            content
                .dhcp_ranges
                .extend(pool.dhcp_ranges.iter().filter_map(|it| address_range(it)));
        }
        for claim in self.pipeline.spaces.list_claims().await? {
            let block = claim.status.allocated_cidr.0;
            content
                .dns_names
                .extend(dns_name_of(&claim).map(|name| ((name, block.family()), block.first())));
            // A corrected row takes the place of such a reservation.
            if !claim
                .labels
                .0
                .contains_key(super::refused::REFUSED_ROW_LABEL)
            {
                content.claims.insert(block, claim);
            }
        }
        Ok(content)
    }

    /// A record that gets no claim stays in the static zone. A fixed host must get one.
    fn reason_to_skip(&self, host: &MergedHost, content: &SpaceContent) -> Option<&'static str> {
        let is_router =
            host.sources.contains(&HostSource::Router) || content.routers.contains(&host.address);
        if host.is_fixed || content.claims.contains_key(&Prefix::single(host.address)) {
            None
        } else if !is_router && content.is_dynamic(host.address) {
            Some("it has only DNS records, and lies in a dynamic range")
        } else {
            self.reason_not_free(host.address, content)
        }
    }

    fn reason_not_free(&self, address: Address, content: &SpaceContent) -> Option<&'static str> {
        let block = Prefix::single(address);
        match self
            .pipeline
            .spaces
            .pools
            .pool_for_block(&self.import.space, block)
        {
            None => Some("its address is not in any pool"),
            Some((_, pool))
                if pool.gateway != Some(address) && pool.reservation_reason(address).is_some() =>
            {
                Some("it is a network or broadcast address")
            }
            Some(_) => enclosing_blocks(block)
                .any(|it| content.claims.contains_key(&it))
                .then_some("it lies in a larger claim"),
        }
    }

    async fn apply_host(
        &mut self,
        host: &MergedHost,
        location: RowRef,
        content: &SpaceContent,
        names: &mut BTreeSet<String>,
    ) -> Result<(), CliError> {
        let (address, existing) = (
            host.address,
            content.claims.get(&Prefix::single(host.address)),
        );
        let holder = |name: &String| content.dns_names.get(&(name.clone(), Family::of(address)));
        let kept = existing
            .and_then(dns_name_of)
            .filter(|it| host.dns_names.contains(it));
        let dns_name = kept.or_else(|| {
            host.dns_names
                .iter()
                .find(|it| holder(it).is_none())
                .cloned()
        });
        let taken = host
            .dns_names
            .first()
            .filter(|_| dns_name.is_none())
            .and_then(|name| {
                Some(format!(
                    "{}: {address} has the name {name}, but the claim of {} keeps it",
                    host.at,
                    holder(name)?
                ))
            });
        for text in host.contradictions.iter().chain(&taken) {
            self.print_note(text);
            self.report
                .write_report_line(&location, "different", "", text)?;
        }
        let labels = [(DNS_NAME_LABEL, dns_name), (MAC_LABEL, host.mac.clone())];
        let labels: BTreeMap<String, String> = labels
            .into_iter()
            .filter_map(|(key, value)| Some((key.to_owned(), value?)))
            .collect();
        let mut fields = Map::new();
        if !content.is_before_version_6
            && content.routers.contains(&address)
            && existing.is_none_or(|it| !it.router && it.status.manager.is_none())
        {
            fields.insert("router".to_owned(), true.into());
        }
        let is_fixed = existing.is_none_or(|it| !it.in_dhcp_range && host.is_fixed);
        if is_fixed && contains(&content.dhcp_ranges, address) {
            fields.insert("inDhcpRange".to_owned(), true.into());
        }
        if let Some(existing) = existing {
            return self
                .add_host_facts(&location, existing, &labels, fields)
                .await;
        }
        let name = match sanitize_name(&host.name) {
            Some(name) if names.insert(name.clone()) => name,
            Some(name) => format!("{name}-{address}"),
            None => default_claim_name(&location.cidr),
        };
        let note = &host.note[..host.note.floor_char_boundary(DESCRIPTION_BYTES_MAX)];
        if note.len() < host.note.len() {
            self.print_note(&format!(
                "{}: its description is cut to {DESCRIPTION_BYTES_MAX} bytes",
                host.at
            ));
        }
        let note = if location.is_implied {
            "Router"
        } else {
            &note.replace(char::is_control, " ")
        };
        let purpose = location.is_implied.then_some(("purpose", "Reservation"));
        let texts = [
            ("name", name.as_str()),
            ("cidr", &location.cidr),
            ("description", note),
        ];
        fields.extend(
            texts
                .into_iter()
                .chain(purpose)
                .map(|(key, text)| (key.to_owned(), Value::from(text))),
        );
        fields.insert("labels".to_owned(), json!(labels));
        let step = self.pipeline.build_claim_step(location, fields).await?;
        self.apply_step(step).await
    }

    /// Names the addresses that the files mention but that stay free, and the claims that shrink a dynamic range.
    fn print_unexplained(&self, facts: &ServerFacts, hosts: &[MergedHost], content: &SpaceContent) {
        let host_at = |address| {
            hosts
                .binary_search_by_key(&address, |it| it.address)
                .ok()
                .map(|index| &hosts[index])
        };
        let mut seen = content.routers.clone();
        seen.extend(
            facts
                .subnets
                .iter()
                .flat_map(|it| [it.prefix.first(), it.prefix.last()]),
        );
        let free = facts.mentions.iter().filter(|&&(address, _)| {
            seen.insert(address)
                && host_at(address).is_none()
                && !content.is_dynamic(address)
                && self.reason_not_free(address, content).is_none()
        });
        let free = free.map(|(address, at)| format!("{address} ({at})"));
        self.print_examples("warning: these addresses are only mentioned, and stay free; claim those that are in use", free);
        let inside = content.claims.iter().filter(|(block, claim)| {
            let is_fixed = host_at(block.first()).is_some_and(|it| it.is_fixed);
            !is_fixed
                && !content.is_before_version_6
                && !claim.in_dhcp_range
                && !claim.router
                && contains(&content.stated_ranges, block.first())
        });
        let inside = inside.map(|(_, claim)| claim.name.to_string());
        self.print_examples("warning: these claims lie in dynamic ranges; release those that stand for DHCP clients", inside);
    }

    fn print_examples(&self, heading: &str, mut items: impl Iterator<Item = String>) {
        let mut shown: Vec<String> = items.by_ref().take(EXAMPLES_MAX).collect();
        if let more @ 1.. = items.count() {
            shown.push(format!("and {more} more"));
        }
        if !shown.is_empty() {
            self.pipeline
                .progress
                .note(&format!("{heading}: {}", shown.join(", ")));
        }
    }
}

impl SpaceContent {
    fn is_dynamic(&self, address: Address) -> bool {
        contains(&self.dhcp_ranges, address) || contains(&self.stated_ranges, address)
    }
}

fn contains(ranges: &[Range], address: Address) -> bool {
    ranges.iter().any(|it| it.overlaps(Range::single(address)))
}

fn dns_name_of(claim: &Claim) -> Option<String> {
    parse_dns_name(claim.labels.0.get(DNS_NAME_LABEL)?).ok()
}
