//! Plans the claims of a range or a reservation, around the addresses that other facts, its pools and earlier claims have.

use std::collections::BTreeSet;

use api::fields::ClaimPurpose;
use api::plural::counted;
use ipam_types::prefix::Prefix;

use super::hosts::plan_claim;
use super::options::PlanOptions;
use super::step::{ImportStep, RowRef};
use crate::facts::origin::Origin;
use crate::facts::{Addresses, Host};
use crate::inventory::allocations::HeldBlock;
use crate::inventory::pools::ImportPoolIndex;
use crate::text::address::AddressSpan;
use crate::text::sanitize_names::default_claim_name;

#[derive(Debug)]
pub(super) struct RangePlan<'a> {
    pub(super) origin: Origin,
    pub(super) addresses: Addresses,
    pub(super) is_reservation: bool,
    pub(super) pools: &'a ImportPoolIndex,
    pub(super) options: &'a PlanOptions,
}

impl RangePlan<'_> {
    /// Plans the claim for a reservation of a single address. Returns no steps if the address is taken.
    pub(super) fn single_address_steps(
        &self,
        held: &[HeldBlock],
        note: Option<&str>,
    ) -> Vec<ImportStep> {
        let block = Prefix::single(self.addresses.span.first);
        if self.wanted().is_empty()
            || held
                .iter()
                .any(|it| it.block.contains(block) && !it.awaits_reclaim)
        {
            return Vec::new();
        }
        let claim = self.claim(block, self.addresses.names.of_claim(block, true));
        note.map(|it| self.note(it))
            .into_iter()
            .chain([claim])
            .collect()
    }

    pub(super) fn steps(&self, held: &[HeldBlock]) -> Vec<ImportStep> {
        let (
            Addresses {
                space, span, names, ..
            },
            wanted,
        ) = (&self.addresses, self.wanted());
        let row = || RowRef::new(self.origin.clone());
        if wanted.is_empty() {
            return vec![ImportStep::skipped(
                row(),
                "other rows have all its addresses",
            )];
        }
        let held = held
            .iter()
            .filter(|one| wanted.iter().any(|it| it.overlaps(one.block.into())));
        // Request each block that awaits reclaim in a claim of its own, so that a refusal affects only that block.
        let (released, held): (Vec<_>, Vec<_>) = held.partition(|one| one.awaits_reclaim);
        // Recognize a block that an earlier import claimed before the row had a name. An unnamed single address does
        // not count, because it is more likely a host.
        let was_unnamed = |HeldBlock { block, claim, .. }: &HeldBlock| {
            !self.is_reservation
                && !block.is_single()
                && *claim == Some(default_claim_name(&block.to_string()))
                && wanted.iter().any(|it| it.blocks().contains(block))
        };
        let (own, foreign): (Vec<_>, Vec<_>) = held.into_iter().partition(|one| {
            was_unnamed(one)
                || [true, false]
                    .map(|is_first| Some(names.of_claim(one.block, is_first)))
                    .contains(&one.claim)
        });
        let blocks_around = |holes: &[&[&HeldBlock]]| -> BTreeSet<Prefix> {
            let holes = holes.iter().copied().flatten().map(|one| one.block.into());
            let spans = wanted.iter().flat_map(|span| span.without(holes.clone()));
            spans
                .flat_map(AddressSpan::blocks)
                .flat_map(|block| self.pools.split_around_pools(space, block))
                .collect()
        };
        // Request the blocks of an earlier import again, so that their claims are compared with the row.
        let expected = blocks_around(&[&foreign, &released]);
        let again = own
            .iter()
            .filter(|one| expected.contains(&one.block))
            .filter_map(|one| {
                let name = was_unnamed(one)
                    .then(|| names.of_claim(one.block, expected.first() == Some(&one.block)));
                Some(self.claim(one.block, name.or(one.claim.clone())?))
            });
        let new = blocks_around(&[&own, &foreign, &released])
            .into_iter()
            .chain(released.iter().map(|one| one.block));
        let new = new.enumerate().map(|(nth, block)| {
            self.claim(block, names.of_claim(block, nth == 0 && own.is_empty()))
        });
        let mut steps: Vec<ImportStep> = again.chain(new).collect();
        if steps.is_empty() {
            steps.push(ImportStep::Exists(row()));
        }
        let others: Vec<&String> = foreign.iter().filter_map(|it| it.claim.as_ref()).collect();
        if let Some(example) = others.first() {
            let count = counted(others.len(), "other claim");
            steps.insert(
                0,
                self.note(&format!(
                    "{span} is claimed around {count} in it, such as {example}"
                )),
            );
        }
        steps
    }

    /// The parts of the range to claim: those that no other fact has, without the addresses that their pools reserve.
    fn wanted(&self) -> Vec<AddressSpan> {
        let Addresses {
            space, span, parts, ..
        } = &self.addresses;
        let reserved = self
            .pools
            .reserved_addresses(space, span.smallest_enclosing_block());
        let holes = span.without(parts.iter().copied());
        span.without(reserved.map(AddressSpan::single).chain(holes))
    }

    fn claim(&self, block: Prefix, name: String) -> ImportStep {
        let Addresses {
            space,
            names,
            details,
            matching,
            ..
        } = &self.addresses;
        let mut claim = details.clone().into_claim(names, name, block);
        claim.purpose = self.is_reservation.then_some(ClaimPurpose::Reservation);
        let host = Host {
            matching: matching.clone(),
            ..Host::new(claim, space)
        };
        plan_claim(self.origin.clone(), host, self.pools, self.options)
    }

    fn note(&self, text: &str) -> ImportStep {
        ImportStep::Note(format!("{}: {text}", self.origin.source.at()))
    }
}
