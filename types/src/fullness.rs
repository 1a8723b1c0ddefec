//! How close a pool is to refusing claims.

use serde::{Deserialize, Serialize};

use super::count::{Count, add_counts};

/// The addresses that claims compete for in a pool. Both counts are zero if the pool cannot run out.
///
/// Unlike utilization, this leaves out the child pools that an operator planned: dividing a site does not fill it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fullness {
    /// The number of addresses that claims have taken from the free space. Includes blocks in their grace period, and
    /// the child pools that were carved for claims.
    pub used: Count,
    /// The number of addresses in the free blocks that further claims can get.
    pub free: Count,
}

impl Fullness {
    /// used / (used + free) in ten-thousandths, rounded down; `None` if the pool cannot run out.
    pub fn ratio_e4(self) -> Option<u32> {
        let whole = add_counts(self.used, self.free);
        (!whole.is_zero()).then(|| self.used.ratio_in_basis_points(whole))
    }

    /// The fullness of two pools together.
    #[must_use]
    pub fn sum(self, other: Self) -> Self {
        Self {
            used: add_counts(self.used, other.used),
            free: add_counts(self.free, other.free),
        }
    }
}
