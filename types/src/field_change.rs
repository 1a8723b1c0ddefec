//! Changes to fields whose values are objects, such as labels or DNS settings. A merge patch can change a part of such
//! a field.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::name::Labels;
use super::pool::EndReservations;
use super::prefix::Address;

/// A change to one of a pool's DNS settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DnsChange {
    /// Replaces the list of name servers.
    Nameservers(Vec<Address>),
    /// Sets the DNS domain in which short host names are resolved.
    Domain(Option<Box<str>>),
    /// Replaces the list of DNS search domains.
    Search(Vec<Box<str>>),
    /// Replaces the list of resolver options.
    Options(Vec<Box<str>>),
}

/// A change to the blocks that a pool, or each carved pool of a class, reserves at its start and end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReservationsChange {
    /// The number of blocks that are reserved at the pool's start.
    Leading(u16),
    /// The number of blocks that are reserved at the pool's end.
    Trailing(u16),
    /// The prefix length of each reserved block.
    UnitPrefixLength(Option<u8>),
}

impl ReservationsChange {
    /// Applies `changes` to `reservations`. If `changes` is `None`, removes the reservations.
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

    /// Applies the change, except that `clear` spares the keys for which `is_kept` returns true. An entry that names
    /// such a key still removes it.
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
