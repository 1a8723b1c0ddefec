//! An exact count of addresses, from 0 to 2^128 inclusive. `u128` is too small by one, because `::/0` has 2^128
//! addresses.
//!
//! Arithmetic is checked: a result out of range is `None`.

use core::cmp::Ordering;
use core::fmt;

use serde::{Deserialize, Serialize};

/// An exact number of addresses or blocks, from 0 to 2^128 inclusive.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Count {
    /// The value if it is below 2^128; 0 if `whole` is set.
    low: u128,
    /// Whether the count is exactly 2^128, which `low` cannot hold.
    whole: bool,
}

impl Count {
    /// Zero.
    pub const ZERO: Self = Self {
        low: 0,
        whole: false,
    };
    /// 2^128.
    pub const MAX: Self = Self {
        low: 0,
        whole: true,
    };

    /// Creates a count below 2^128.
    pub const fn new(value: u128) -> Self {
        Self {
            low: value,
            whole: false,
        }
    }

    /// Returns 2^`exponent`; `None` if `exponent` is above 128.
    pub fn power_of_two(exponent: u8) -> Option<Self> {
        match exponent {
            0..=127 => 1_u128.checked_shl(u32::from(exponent)).map(Self::new),
            128 => Some(Self::MAX),
            _ => None,
        }
    }

    /// The value, if it is below 2^128.
    pub const fn as_u128(self) -> Option<u128> {
        if self.whole { None } else { Some(self.low) }
    }

    /// Whether the count is zero.
    pub const fn is_zero(self) -> bool {
        self.low == 0 && !self.whole
    }

    /// Returns the sum; `None` if it would exceed 2^128.
    pub const fn checked_add(self, other: Self) -> Option<Self> {
        if self.is_zero() {
            return Some(other);
        }
        if other.is_zero() {
            return Some(self);
        }
        if self.whole || other.whole {
            return None;
        }
        match self.low.overflowing_add(other.low) {
            (low, false) => Some(Self { low, whole: false }),
            (0, true) => Some(Self::MAX),
            (_, true) => None,
        }
    }

    /// Returns the difference; `None` if it would be negative.
    pub const fn checked_sub(self, other: Self) -> Option<Self> {
        match (self.whole, other.whole) {
            (true, true) => Some(Self::ZERO),
            (false, true) => None,
            (true, false) if other.low == 0 => Some(self),
            // 2^128 − low is the two's complement of low, which is not zero here.
            (true, false) => Some(Self {
                low: other.low.wrapping_neg(),
                whole: false,
            }),
            (false, false) => match self.low.checked_sub(other.low) {
                Some(low) => Some(Self { low, whole: false }),
                None => None,
            },
        }
    }

    /// Returns `self` × 2^`exponent`; `None` if that would exceed 2^128.
    pub fn checked_shl(self, exponent: u8) -> Option<Self> {
        if self.is_zero() || exponent == 0 {
            return Some(self);
        }
        if self.whole || exponent > 128 {
            return None;
        }
        let zeros = self.low.leading_zeros();
        if u32::from(exponent) <= zeros {
            return self.low.checked_shl(u32::from(exponent)).map(Self::new);
        }
        // The result overflows `u128`. It is still valid if it is exactly 2^128: a power of two, shifted one bit beyond
        // the top.
        if self.low.is_power_of_two() && u32::from(exponent) == zeros.saturating_add(1) {
            Some(Self::MAX)
        } else {
            None
        }
    }

    /// `self` / `whole` in ten-thousandths, rounded down, at most 10,000; 0 if `whole` is 0.
    pub fn ratio_in_basis_points(self, whole: Self) -> u32 {
        if whole.is_zero() {
            return 0;
        }
        let target = self.widening_mul(10_000);
        // Binary search for the largest quotient whose product with `whole` does not exceed `target`. It takes at most
        // 14 steps.
        let (mut low, mut high) = (0_u32, 10_000_u32);
        while low < high {
            let middle = high.saturating_sub(high.saturating_sub(low) >> 1_u32);
            if whole.widening_mul(middle) <= target {
                low = middle;
            } else {
                high = middle.saturating_sub(1);
            }
        }
        low
    }

    /// Returns the exact product of `self` and a small `factor`, as (multiples of 2^128, remainder).
    fn widening_mul(self, factor: u32) -> (u128, u128) {
        let factor = u128::from(factor);
        if self.whole {
            return (factor, 0);
        }
        let mask = u128::from(u64::MAX);
        // Multiply the two 64-bit halves separately. Each product is below 2^96, so neither overflows.
        let low = (self.low & mask).saturating_mul(factor);
        let high = (self.low >> 64_u32)
            .saturating_mul(factor)
            .saturating_add(low >> 64_u32);
        (high >> 64_u32, (high & mask) << 64_u32 | (low & mask))
    }
}

impl From<u64> for Count {
    fn from(value: u64) -> Self {
        Self::new(u128::from(value))
    }
}

impl PartialOrd for Count {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Count {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.whole, self.low).cmp(&(other.whole, other.low))
    }
}

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.whole {
            f.pad_integral(true, "", "340282366920938463463374607431768211456")
        } else {
            fmt::Display::fmt(&self.low, f)
        }
    }
}

impl fmt::Debug for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Adds the address counts of two disjoint parts of one family's address space, which cannot overflow.
pub fn add_counts(sum: Count, part: Count) -> Count {
    sum.checked_add(part)
        .expect("disjoint blocks of a family have at most 2^128 addresses")
}

/// Subtracts a part from a sum that includes it.
pub fn subtract_counts(sum: Count, part: Count) -> Count {
    sum.checked_sub(part)
        .expect("a subtracted amount was part of the sum")
}

/// Converts the length of a collection to `u64`.
pub fn len_to_u64(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}
