//! Tracks the *held* subnets: those that keep their old data in the files because of a problem, while the other subnets
//! are published.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::iter::successors;

use ctl_servers::source::Location;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};

use crate::warning::listed;

const SHOWN_MAX: usize = 50;

/// The subnets whose changes are not published, each with the first problem that was found to prevent publishing.
#[derive(Debug, Clone, Default)]
pub(crate) struct Holds(BTreeMap<Prefix, HoldReason>);

#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum HoldReason {
    #[error("the server would lose {}, which ipamd still has; if that is intended, publish once with --force", listed(.0))]
    Vanishing(Vec<String>),
    #[error("pool {0} is closed until its recovery ends")]
    Closed(Name),
    #[error("no pool has it, and a recovery has not ended")]
    Unrecovered,
    #[error("{0}: {1}")]
    Static(Location, SubnetConflict),
    /// The `check` command fails with the subnet's changes. The string has the command's error and output.
    #[error("the check fails with its changes: {0}")]
    Refused(String),
    #[error("the check fails for too many changes to try this one alone")]
    Unchecked,
}

/// Why the subnets in Kea's static file do not determine the settings of one of ipamd's subnets.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum SubnetConflict {
    #[error("subnet {0} is listed twice; remove one entry")]
    ListedTwice(Prefix),
    #[error(
        "subnet {0} had nothing from ipamd, and now overlaps ipamd's subnet {1}; change it here, or give the pools of one link the same subnet"
    )]
    Unrelated(Prefix, Prefix),
    #[error("{} and {} have become {merged}, but differ in {}; write one entry for {merged}", parts[0], parts[1], listed(keys))]
    Merged {
        parts: [Prefix; 2],
        merged: Prefix,
        keys: Vec<String>,
    },
    #[error("{0} would have two reservations in subnet {1}; remove one")]
    ReservedTwice(String, Prefix),
    #[error("the reservation of {0} is no longer in this subnet; move or remove it")]
    ReservationOutside(Address),
}

impl Holds {
    pub(crate) fn add(&mut self, subnet: Prefix, reason: HoldReason) {
        match (self.0.get_mut(&subnet), reason) {
            (Some(HoldReason::Vanishing(known)), HoldReason::Vanishing(more)) => known.extend(more),
            (Some(_), _) => {}
            (None, reason) => drop(self.0.insert(subnet, reason)),
        }
    }

    pub(crate) fn remove(&mut self, subnet: Prefix) {
        self.0.remove(&subnet);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn overlaps(&self, block: Prefix) -> bool {
        if self.is_empty() {
            return false;
        }
        let next = self.0.range(block..).next();
        next.is_some_and(|(it, _)| block.contains(*it))
            || successors(Some(block), |it| it.parent()).any(|it| self.0.contains_key(&it))
    }

    pub(crate) fn into_entries(self) -> impl Iterator<Item = (Prefix, HoldReason)> {
        self.0.into_iter()
    }
}

impl fmt::Display for Holds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (subnet, reason) in self.0.iter().take(SHOWN_MAX) {
            write!(f, "\n{subnet}: {reason}")?;
        }
        match self.0.len().saturating_sub(SHOWN_MAX) {
            0 => Ok(()),
            more => write!(f, "\nand {more} more"),
        }
    }
}

/// Returns the widest of `subnets` that contains `block`, or else `block` itself. The subnets before and after a split
/// or merge can only be held together.
pub(crate) fn widest_around(block: Prefix, subnets: &BTreeSet<Prefix>) -> Prefix {
    let around = successors(Some(block), |it| it.parent()).filter(|it| subnets.contains(it));
    around.last().unwrap_or(block)
}
