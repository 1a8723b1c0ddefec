//! The VLAN of a pool, and the layer 2 domain in which its ID is unique.

use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::name::Name;

/// The label, and the parameter, in which released clients keep a VLAN ID.
pub const VLAN_KEY: &str = "vlan";

/// The VLAN fields of a pool.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VlanSettings {
    /// Its own ID. A stored pool has only [`VlanChoice::Id`].
    pub id: Option<VlanChoice>,
    /// The layer 2 domain of the pool and its descendants.
    pub domain: Option<Name>,
    /// The IDs from which [`VlanChoice::Next`] chooses. If there are none, they are inherited.
    pub ranges: Vec<VlanRange>,
}

/// How a request names a VLAN ID.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum VlanChoice {
    /// This one, if no other pool of the domain has it.
    Id(u16),
    /// The lowest free one.
    Next,
    /// The one that this pool of the tenant has now.
    SameAs(Name),
    /// This one, even if another pool of the domain has it.
    Shared(u16),
}

/// Consecutive VLAN IDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VlanRange {
    /// The lowest.
    pub first: u16,
    /// The highest, inclusive.
    pub last: u16,
}

/// The VLAN fields of a pool, with the inherited values.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VlanView {
    /// The ID.
    pub id: Option<u16>,
    /// The layer 2 domain.
    pub domain: Option<Name>,
    /// The ranges; none if all IDs may be chosen.
    pub ranges: Vec<VlanRange>,
}

impl VlanSettings {
    /// The number in the field.
    pub fn number(&self) -> Option<u16> {
        match self.id.as_ref()? {
            VlanChoice::Id(id) | VlanChoice::Shared(id) => Some(*id),
            VlanChoice::Next | VlanChoice::SameAs(_) => None,
        }
    }
}

impl VlanRange {
    /// All IDs. IEEE 802.1Q reserves 0 and 4095.
    pub const ALL: Self = Self {
        first: 1,
        last: 4094,
    };
    /// Maximum number of ranges per pool.
    pub const PER_POOL_MAX: usize = 64;

    /// Whether it has an ID.
    pub fn contains(self, id: u16) -> bool {
        (self.first..=self.last).contains(&id)
    }
}

impl fmt::Display for VlanRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first == self.last {
            write!(f, "{}", self.first)
        } else {
            write!(f, "{}-{}", self.first, self.last)
        }
    }
}

/// The ID in a label or parameter: `8`, `VLAN 8`, or `NetBox`'s `Servers (8)` and `8 (Servers)`.
pub fn vlan_id_in_text(text: &str) -> Option<u16> {
    let number = |text: &str| {
        let text = text.trim();
        let digits = match text.split_at_checked(VLAN_KEY.len()) {
            Some((word, rest)) if word.eq_ignore_ascii_case(VLAN_KEY) => rest.trim_start(),
            _ => text,
        };
        digits.parse::<u64>().ok()
    };
    let parts = text.trim_end().strip_suffix(')');
    let found = match parts.and_then(|it| it.rsplit_once('(')) {
        Some((outside, inside)) => number(inside).or_else(|| number(outside)),
        None => number(text),
    };
    let id = u16::try_from(found?).ok()?;
    VlanRange::ALL.contains(id).then_some(id)
}
