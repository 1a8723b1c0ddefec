//! Plans an import, fact by fact, so that a file of any length can be streamed.

use std::collections::BTreeSet;
use std::mem::take;

use api::Problem;
use api::requests::{ClassCreate, PoolCreate};
use ipam_types::name::Name;

use super::class_requests::class_creation_steps;
use super::hosts::{plan_host, space_of_host};
use super::layout::{Placed, add_pool, place_subnets};
use super::options::PlanOptions;
use super::pool_requests::{NewPool, sort_parents_first};
use super::ranges::RangePlan;
use super::step::{ImportStep, RowRef};
use crate::facts::origin::Origin;
use crate::facts::{Addresses, Fact, Item, Network, ReservedFor, Skip, SpaceHint, Subject, Subnet};
use crate::inventory::allocations::HeldBlock;
use crate::inventory::pools::ImportPoolIndex;
use crate::text::sanitize_names::{NAME_BYTES_MAX, ORIGINAL_NAME_ANNOTATION, is_name_shortened};

/// Turns facts into steps. Classes and networks wait for [`Self::finish_networks`], because they depend on each other.
#[derive(Debug)]
pub(crate) struct Planner<'a> {
    options: &'a PlanOptions,
    classes: Vec<(RowRef, ClassCreate)>,
    pools: Vec<NewPool>,
    subnets: Vec<(Origin, Box<Subnet>)>,
    /// The scopes for which a note has already said that no space has their name.
    reported_scopes: BTreeSet<Name>,
}

/// Plans all items at once, and returns their steps. `held` returns the blocks that are already taken in a range or
/// reservation.
pub(crate) fn plan_import(
    items: impl IntoIterator<Item = Item>,
    pools: &mut ImportPoolIndex,
    held: impl Fn(&Addresses, &ImportPoolIndex) -> Vec<HeldBlock>,
    options: &PlanOptions,
) -> Vec<ImportStep> {
    let (mut planner, mut steps) = (Planner::new(options), Vec::new());
    for item in items {
        if item.needs_pool() {
            steps.extend(planner.finish_networks(pools));
        }
        let around = item.fact().and_then(Fact::claimed_around_others);
        let held = around.map_or_default(|it| held(it, pools));
        steps.extend(planner.add(item, pools, &held));
    }
    steps.extend(planner.finish_networks(pools));
    steps
}

impl<'a> Planner<'a> {
    pub(crate) fn new(options: &'a PlanOptions) -> Self {
        Self {
            options,
            classes: Vec::new(),
            pools: Vec::new(),
            subnets: Vec::new(),
            reported_scopes: BTreeSet::new(),
        }
    }

    /// Plans one item, and returns its steps. `held` has the blocks that are already taken in the item's range or
    /// reservation.
    pub(crate) fn add(
        &mut self,
        item: Item,
        pools: &mut ImportPoolIndex,
        held: &[HeldBlock],
    ) -> Vec<ImportStep> {
        vec![match item {
            Item::Fact(fact) => {
                let note = shortened_name_note(&fact);
                let mut steps = self.add_fact(fact, pools, held);
                steps.extend(note);
                return steps;
            }
            Item::Class(source, class) => {
                self.classes.push((
                    RowRef {
                        name: class.name.clone(),
                        ..RowRef::of_line(source)
                    },
                    *class,
                ));
                return Vec::new();
            }
            Item::Skipped(source, reason) => ImportStep::skipped(RowRef::of_line(source), reason),
            Item::SkippedAddress(source, span, reason) => ImportStep::SkippedAddress(
                RowRef {
                    cidr: span.to_string(),
                    ..RowRef::of_line(source)
                },
                reason,
            ),
            Item::Invalid {
                origin,
                name,
                cidr,
                fault,
            } => ImportStep::faulty(
                RowRef {
                    name,
                    cidr,
                    ..RowRef::new(origin)
                },
                fault,
            ),
            Item::Note(text) => ImportStep::Note(text),
        }]
    }

    fn add_fact(
        &mut self,
        fact: Fact,
        pools: &mut ImportPoolIndex,
        held: &[HeldBlock],
    ) -> Vec<ImportStep> {
        let (
            Fact {
                origin,
                subject,
                skip,
            },
            options,
        ) = (fact, self.options);
        let mut steps = Vec::new();
        match (subject, skip) {
            (_, Some(_)) if origin.is_implied => {}
            (_, Some(skip)) => steps.push(ImportStep::Skipped {
                location: RowRef::new(origin),
                reason: skip.reason.to_owned(),
                detail: skip.detail,
            }),
            (Subject::Network(Network::Pool(pool)), None) => {
                add_pool(&pool, &options.space, pools);
                self.pools.push(NewPool::new(origin, pool));
            }
            (Subject::Network(Network::Subnet(subnet)), None) => {
                self.subnets.push((origin, subnet));
            }
            (Subject::Host(host), None) => {
                if let SpaceHint::Scope(scope) = &host.space
                    && options.pool.is_none()
                    && space_of_host(&host, pools, options).1.is_some()
                    && self.reported_scopes.insert(scope.clone())
                {
                    steps.push(ImportStep::Note(format!("{}: there is no space {scope}: claims of that scope go to the pool that they name", origin.source.at())));
                }
                steps.push(plan_host(origin, *host, pools, options));
            }
            (Subject::Range(addresses), None) => {
                return RangePlan {
                    origin,
                    addresses: *addresses,
                    is_reservation: false,
                    pools,
                    options,
                }
                .steps(held);
            }
            (Subject::Reservation(addresses, reason), None) => {
                let plan = RangePlan {
                    origin,
                    addresses: *addresses,
                    is_reservation: true,
                    pools,
                    options,
                };
                return match reason {
                    ReservedFor::Gateway => plan.single_address_steps(&[], None),
                    ReservedFor::Mention { note } => plan.single_address_steps(held, Some(&note)),
                    ReservedFor::Other => plan.steps(held),
                };
            }
        }
        steps
    }

    /// The steps of the classes and networks since the last call, parents first.
    pub(crate) fn finish_networks(&mut self, pools: &mut ImportPoolIndex) -> Vec<ImportStep> {
        if self.classes.is_empty() && self.pools.is_empty() && self.subnets.is_empty() {
            return Vec::new();
        }
        let (mut steps, mut refused, subnets) = (Vec::new(), Vec::new(), take(&mut self.subnets));
        let subnets = subnets.iter().map(|(origin, it)| (origin, &**it)).collect();
        place_subnets(
            subnets,
            &self.options.space,
            pools,
            |origin, block, placed| match placed {
                Placed::Existing(name, vlan) => steps.push(ImportStep::PoolExists(
                    RowRef {
                        name,
                        ..RowRef::new(origin.clone())
                    },
                    vlan,
                )),
                Placed::Repeated(first) => steps.push(ImportStep::Skipped {
                    location: RowRef::new(origin.clone()),
                    reason: Skip::repeated(None).reason.to_owned(),
                    detail: Some(format!(
                        "{block} is also in {}; the rows are merged",
                        first.at()
                    )),
                }),
                Placed::New(pool) => {
                    let new = NewPool::new(origin.clone(), pool);
                    let body = serde_json::to_vec(&new.pool).map_err(Problem::invalid_json);
                    match body.and_then(|it| PoolCreate::parse(&it, &self.options.tenant)) {
                        Ok(_) => self.pools.push(new),
                        Err(problem) => refused.push((new.location, problem)),
                    }
                }
            },
        );
        for (location, problem) in refused {
            pools.remove_pending_pool(&location.name);
            steps.push(ImportStep::refused(location, &problem));
        }
        steps.extend(class_creation_steps(take(&mut self.classes)));
        for NewPool { location, mut pool } in sort_parents_first(take(&mut self.pools)) {
            pool.grace_seconds = pool.grace_seconds.or(self.options.grace_seconds);
            steps.push(ImportStep::Pool { location, pool });
        }
        steps
    }
}

fn shortened_name_note(fact: &Fact) -> Option<ImportStep> {
    let written = match &fact.subject {
        Subject::Host(host) if fact.origin.export.is_none() => {
            host.claim.annotations.0.get(ORIGINAL_NAME_ANNOTATION)?
        }
        Subject::Network(Network::Subnet(subnet)) => &subnet.names.written,
        Subject::Range(range) => &range.names.written,
        _ => return None,
    };
    is_name_shortened(written).then(|| ImportStep::Note(format!("{}: its name is shortened to {NAME_BYTES_MAX} bytes; the annotation {ORIGINAL_NAME_ANNOTATION} has all of it", fact.origin.source.at())))
}
