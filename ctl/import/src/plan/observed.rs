//! Collects the addresses that facts show in use, for `ipamctl compare`.

use std::collections::{BTreeSet, HashSet};
use std::mem::take;

use api::host_labels::{MAC_LABEL, parse_mac};
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};

use super::import::Planner;
use super::options::PlanOptions;
use super::step::{ImportStep, RowRef};
use crate::facts::findings::Findings;
use crate::facts::origin::SourceLine;
use crate::facts::server_hosts::merge_hosts;
use crate::facts::servers::ServerFacts;
use crate::facts::skip_reason::SkipReason;
use crate::facts::{Fact, Item, Network, ReservedFor, SpaceHint, Subject, drop_exported_status};
use crate::inventory::claims::labelled_macs;
use crate::inventory::pool_block::PoolFact;
use crate::inventory::pools::{ImportPoolIndex, enclosing_blocks};
use crate::text::address::{AddressSpan, is_special_use_address};

/// An address that a file shows in use.
#[derive(Debug, Clone)]
pub(crate) struct Sighting {
    pub(crate) address: Address,
    /// The smallest existing pool that contains the address, or the pool that its row names.
    pub(crate) pool: Option<String>,
    /// The normalized MAC address.
    pub(crate) mac: Option<String>,
    /// The host name; empty if there is none.
    pub(crate) name: String,
    /// The file and line.
    pub(crate) at: String,
}

#[derive(Debug)]
pub(crate) struct Observed<'a> {
    /// The single addresses, including repeated ones.
    pub(crate) sightings: Vec<Sighting>,
    /// The networks that the files name or that were scanned, with their spaces.
    pub(crate) networks: BTreeSet<(Name, Prefix)>,
    notes: Vec<String>,
    /// The rows that are not compared, by reason.
    left_out: Findings<String>,
    /// The addresses that were skipped. `take_notes` reports each unless another row shows the same address in use.
    skipped_addresses: Vec<(SourceLine, AddressSpan, SkipReason)>,
    /// Finds the pools of the claims that a file states in full, as an export does.
    planner: Planner<'a>,
}

impl<'a> Observed<'a> {
    pub(crate) fn new(options: &'a PlanOptions) -> Self {
        Self {
            sightings: Vec::new(),
            networks: BTreeSet::new(),
            notes: Vec::new(),
            left_out: Findings::new(),
            skipped_addresses: Vec::new(),
            planner: Planner::new(options),
        }
    }

    /// Records the addresses and networks of an item. Fails for a row that cannot be read.
    pub(crate) fn add(
        &mut self,
        mut item: Item,
        pools: &mut ImportPoolIndex,
    ) -> Result<(), String> {
        match item {
            Item::Fact(fact) if fact.origin.has_derived_name() => self.add_fact(fact, pools),
            Item::SkippedAddress(source, span, reason) => {
                self.skipped_addresses.push((source, span, reason));
            }
            _ => {
                if let Item::Fact(Fact {
                    subject: Subject::Host(host),
                    skip,
                    ..
                }) = &mut item
                {
                    *skip = drop_exported_status(&mut host.claim).map(Box::new);
                }
                for step in self.planner.add(item, pools, &[]) {
                    self.add_step(step)?;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn add_servers(
        &mut self,
        mut servers: ServerFacts,
        space: &Name,
        pools: &ImportPoolIndex,
    ) -> Result<(), String> {
        servers.resolve_all_names()?;
        self.notes.append(&mut servers.remarks);
        for subnet in &servers.subnets {
            let ranges = subnet
                .dynamic_ranges(space)
                .chain(subnet.interface(space, 0));
            for fact in ranges.chain([subnet.network(space, 0, None)]) {
                self.add_fact(fact, pools);
            }
        }
        for host in merge_hosts(&servers) {
            self.add_fact(host.into_fact(space), pools);
        }
        Ok(())
    }

    /// Returns the notes about what was not read or is not compared, each with its file and line.
    pub(crate) fn take_notes(&mut self) -> Vec<String> {
        let seen: HashSet<Address> = self.sightings.iter().map(|it| it.address).collect();
        for (source, span, reason) in take(&mut self.skipped_addresses) {
            let is_seen = span.first == span.last && seen.contains(&span.first);
            if !is_seen && !reason.describes_network() {
                self.leave_out(source, span, reason.text());
            }
        }
        let left_out = std::mem::replace(&mut self.left_out, Findings::new());
        [take(&mut self.notes), left_out.into_messages()].concat()
    }

    fn add_fact(
        &mut self,
        Fact {
            origin, subject, ..
        }: Fact,
        pools: &ImportPoolIndex,
    ) {
        if let Subject::Network(Network::Subnet(it)) = &subject
            && let Some((id, pool)) = it.vlan.id.zip(pools.find_exact(&it.space, it.block))
            && let recorded = pool.fact(&PoolFact::vlan())
            && recorded.as_deref().and_then(api::vlan::id_in_text) != Some(id)
        {
            let (at, recorded) = (origin.source.at(), recorded.as_deref().unwrap_or("none"));
            self.notes.push(format!(
                "warning: {at}: the VLAN is {id}, but pool {} has {recorded}",
                pool.name
            ));
        }
        let (space, span, name, macs) = match subject {
            Subject::Network(Network::Subnet(it)) if !origin.is_implied => {
                return self.networks.extend([(it.space, it.block)]);
            }
            Subject::Network(_) => return,
            Subject::Reservation(it, ReservedFor::Mention { .. }) => {
                return self.leave_out(origin.source, it.span, SkipReason::Mentioned.text());
            }
            Subject::Range(it) | Subject::Reservation(it, _) => {
                (it.space, it.span, String::new(), Vec::new())
            }
            Subject::Host(it) => {
                let (Some(block), SpaceHint::Stated(space)) = (it.block(), it.space) else {
                    return;
                };
                (
                    space,
                    block.into(),
                    it.written_name,
                    labelled_macs(&it.claim.labels),
                )
            }
        };
        if is_special_use_address(span.first) {
            return;
        }
        if span.first != span.last {
            return self.leave_out(origin.source, span, "it is a range");
        }
        let mut around = enclosing_blocks(Prefix::single(span.first))
            .filter_map(|it| pools.find_exact(&space, it));
        self.sightings.push(Sighting {
            address: span.first,
            pool: around.find(|it| !it.is_pending).map(|it| it.name.clone()),
            mac: macs.first().filter(|_| macs.len() == 1).cloned(),
            name,
            at: origin.source.at(),
        });
    }

    fn add_step(&mut self, step: ImportStep) -> Result<(), String> {
        match step {
            ImportStep::Claim {
                location, claim, ..
            } => {
                let mac = claim
                    .labels
                    .0
                    .get(MAC_LABEL)
                    .and_then(|it| parse_mac(it).ok());
                self.add_claim(location, claim.pool.map(|it| it.to_string()), mac);
            }
            ImportStep::Refused { location, code, .. } if code == "pool_not_found" => {
                self.add_claim(location, None, None);
            }
            ImportStep::Refused {
                location, detail, ..
            } => return Err(format!("{}: {detail}", location.at())),
            ImportStep::Skipped {
                location, reason, ..
            } => self.leave_out(location.origin.source, "the row", &reason),
            ImportStep::Note(text) => self.notes.push(text),
            _ => {}
        }
        Ok(())
    }

    fn add_claim(&mut self, row: RowRef, pool: Option<String>, mac: Option<String>) {
        match row.cidr.parse::<Prefix>() {
            Ok(block) if block.is_single() => self.sightings.push(Sighting {
                address: block.first(),
                pool,
                mac,
                at: row.at(),
                name: row.name,
            }),
            _ => self.leave_out(row.origin.source, row.cidr, "it is a range"),
        }
    }

    fn leave_out(&mut self, source: SourceLine, what: impl std::fmt::Display, reason: &str) {
        self.left_out.add(reason.to_owned(), source, || {
            format!("{what} is not compared: {reason}")
        });
    }
}
