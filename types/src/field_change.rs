//! Changes of the fields that are objects themselves, which a merge patch changes in part.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::name::Labels;
use super::pool::EndReservations;
use super::prefix::Address;

/// One part of a pool's resolver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DnsChange {
    /// All nameservers.
    Nameservers(Vec<Address>),
    /// The domain of short names.
    Domain(Option<Box<str>>),
    /// All domains in which short names are looked up.
    Search(Vec<Box<str>>),
    /// All options.
    Options(Vec<Box<str>>),
}

/// One part of the reservations of a pool or class.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReservationsChange {
    /// The number of blocks at the start.
    Leading(u16),
    /// The number of blocks at the end.
    Trailing(u16),
    /// The prefix length of each block.
    UnitPrefixLength(Option<u8>),
}

impl ReservationsChange {
    /// Applies the changes; `None` removes the reservations.
    pub fn apply(changes: Option<&[Self]>, reservations: &mut Option<EndReservations>) {
        *reservations = changes.map(|changes| {
            let mut ends = reservations.unwrap_or_default();
            for change in changes {
                match *change {
                    Self::Leading(units) => ends.leading = units,
                    Self::Trailing(units) => ends.trailing = units,
                    Self::UnitPrefixLength(length) => ends.unit_prefix_length = length,
                }
            }
            ends
        });
    }
}

/// A change of labels, annotations or parameters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelsChange {
    /// Whether all existing keys are removed first.
    pub clear: bool,
    /// Keys to set, or to remove if the value is `None`.
    pub entries: Vec<(Box<str>, Option<Box<str>>)>,
}

impl LabelsChange {
    /// Applies the change.
    pub fn apply(&self, labels: &mut Labels) {
        self.apply_keeping(labels, |_| false);
    }

    /// Applies the change. The keys to keep are removed only by name.
    pub fn apply_keeping(&self, labels: &mut Labels, is_kept: impl Fn(&str) -> bool) {
        if self.clear {
            labels.retain(|key, _| is_kept(key));
        }
        for (key, value) in &self.entries {
            match value {
                Some(value) => {
                    labels.insert(key.clone(), value.clone());
                }
                None => {
                    labels.remove(key);
                }
            }
        }
    }
}
