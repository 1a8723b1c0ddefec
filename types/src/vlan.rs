//! The VLAN of a pool, and the layer 2 domain in which its ID is unique.

use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::name::Name;

/// The key of the label, and of the parameter, in which the clients of earlier releases keep a pool's VLAN ID.
pub const VLAN_KEY: &str = "vlan";

/// The VLAN fields of a pool.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VlanSettings {
    /// The pool's own VLAN ID. A request may use any choice, but a stored pool has only [`VlanChoice::Id`].
    pub id: Option<VlanChoice>,
    /// The layer 2 domain of the pool and its descendants.
    pub domain: Option<Name>,
    /// The VLAN IDs from which [`VlanChoice::Next`] chooses. If the list is empty, the pool inherits its ranges.
    pub ranges: Vec<VlanRange>,
}

/// How a request names a VLAN ID.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum VlanChoice {
    /// This VLAN ID, provided that no other pool of the domain has it.
    Id(u16),
    /// The lowest free VLAN ID in the pool's ranges.
    Next,
    /// The VLAN ID that the named pool of the same tenant currently has.
    SameAs(Name),
    /// This VLAN ID, even if another pool of the domain has it.
    Shared(u16),
}

/// Consecutive VLAN IDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VlanRange {
    /// The lowest VLAN ID of the range.
    pub first: u16,
    /// The highest VLAN ID of the range, inclusive.
    pub last: u16,
}

/// The VLAN fields of a pool, with the inherited values.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VlanView {
    /// The pool's own or inherited VLAN ID, if any.
    pub id: Option<u16>,
    /// The layer 2 domain.
    pub domain: Option<Name>,
    /// The ranges from which VLAN IDs are chosen; empty if all IDs may be chosen.
    pub ranges: Vec<VlanRange>,
}

impl VlanSettings {
    /// The VLAN ID, if `id` gives it as a number; `None` if `id` is unset, `Next` or `SameAs`.
    pub fn number(&self) -> Option<u16> {
        match self.id.as_ref()? {
            VlanChoice::Id(id) | VlanChoice::Shared(id) => Some(*id),
            VlanChoice::Next | VlanChoice::SameAs(_) => None,
        }
    }
}

impl VlanRange {
    /// All valid VLAN IDs. IEEE 802.1Q reserves 0 and 4095.
    pub const ALL: Self = Self {
        first: 1,
        last: 4094,
    };
    /// Maximum number of ranges per pool.
    pub const PER_POOL_MAX: usize = 64;

    /// Whether the range contains the VLAN ID `id`.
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

/// Parses the VLAN ID in the value of a label or parameter. Accepts `8`, `VLAN 8`, and `NetBox`'s forms `Servers (8)`
/// and `8 (Servers)`.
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
