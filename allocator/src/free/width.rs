//! IPv4 and IPv6 addresses as `u32` and `u128` behind one trait, and aligned address blocks over these integers.

use core::fmt::Debug;
use core::ops::{BitAnd, BitOr, BitXor, Not};

/// An address as a number: `u32` for IPv4, `u128` for IPv6.
pub trait Width:
    Copy
    + Ord
    + Debug
    + BitAnd<Output = Self>
    + BitOr<Output = Self>
    + BitXor<Output = Self>
    + Not<Output = Self>
{
    /// The number of bits in an address, and so the prefix length of a single address: 32 or 128.
    const BITS: u8;
    /// The value with no bit set. It is both the lowest address and the empty mask of prefix lengths.
    const ZERO: Self;
    /// The address as a byte array. An array has an alignment of 1, which keeps trie nodes small.
    type Packed: Copy + Debug + Default;

    /// Converts to the packed form.
    fn pack(self) -> Self::Packed;
    /// Converts from the packed form.
    fn unpack(packed: Self::Packed) -> Self;
    /// A mask of the highest `length` bits; all bits if `length` exceeds the width.
    fn netmask(length: u8) -> Self;
    /// Returns a mask with only the last bit of a prefix of `length` bits, or zero for length 0. In a set of prefix
    /// lengths, this bit stands for `length`.
    fn prefix_length_bit(length: u8) -> Self;
    /// How many of the highest bits are zero.
    fn high_zeros(self) -> u8;
    /// How many of the lowest bits are zero.
    fn low_zeros(self) -> u8;
    /// The last six prefix bits of a block of `length`, as a number. `length` must not be 0.
    fn last_six_prefix_bits(self, length: u8) -> u8;
    /// The inverse of `last_six_prefix_bits`, with all other bits zero.
    fn from_last_six_prefix_bits(six: u8, length: u8) -> Self;
    /// Returns the next address, or `None` after the highest address.
    fn next(self) -> Option<Self>;
}

macro_rules! width {
    ($number:ty, $bits:literal, $bytes:literal) => {
        impl Width for $number {
            const BITS: u8 = $bits;
            const ZERO: Self = 0;
            type Packed = [u8; $bytes];

            #[inline]
            fn pack(self) -> Self::Packed {
                self.to_ne_bytes()
            }

            #[inline]
            fn unpack(packed: Self::Packed) -> Self {
                Self::from_ne_bytes(packed)
            }

            #[inline]
            fn netmask(length: u8) -> Self {
                let host_bits = <$number>::BITS.saturating_sub(u32::from(length));
                Self::MAX.checked_shl(host_bits).unwrap_or(0)
            }

            #[inline]
            fn prefix_length_bit(length: u8) -> Self {
                // For length 0 the shift equals the width, so `checked_shl` fails and the result is 0.
                let position = <$number>::BITS.saturating_sub(u32::from(length));
                Self::from(1_u8).checked_shl(position).unwrap_or(0)
            }

            #[inline]
            fn high_zeros(self) -> u8 {
                self.leading_zeros().try_into().unwrap_or(u8::MAX)
            }

            #[inline]
            fn low_zeros(self) -> u8 {
                self.trailing_zeros().try_into().unwrap_or(u8::MAX)
            }

            #[inline]
            fn last_six_prefix_bits(self, length: u8) -> u8 {
                let position = <$number>::BITS.wrapping_sub(u32::from(length));
                let [low, ..] = self.wrapping_shr(position).to_le_bytes();
                low & 63
            }

            #[inline]
            fn from_last_six_prefix_bits(six: u8, length: u8) -> Self {
                let position = <$number>::BITS.wrapping_sub(u32::from(length));
                Self::from(six).wrapping_shl(position)
            }

            #[inline]
            fn next(self) -> Option<Self> {
                self.checked_add(1)
            }
        }
    };
}

width!(u32, 32, 4);
width!(u128, 128, 16);

/// An aligned block: no bit beyond `length` is set in `address`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Block<A> {
    /// First address.
    pub address: A,
    /// Prefix length.
    pub length: u8,
}

impl<A: Width> Block<A> {
    /// The block of `length` around `address`.
    #[inline]
    pub fn around(address: A, length: u8) -> Self {
        Self {
            address: address & A::netmask(length),
            length,
        }
    }

    /// Last address.
    #[inline]
    pub fn last(self) -> A {
        self.address | !A::netmask(self.length)
    }

    /// Whether this block contains or equals `other`.
    #[inline]
    pub fn contains(self, other: Self) -> bool {
        self.length <= other.length && (self.address ^ other.address).high_zeros() >= self.length
    }

    /// Whether the blocks overlap.
    #[inline]
    pub fn overlaps(self, other: Self) -> bool {
        self.contains(other) || other.contains(self)
    }

    /// The other half of the parent block; for length 0, the block itself.
    #[inline]
    #[must_use]
    pub fn sibling(self) -> Self {
        Self {
            address: self.address ^ A::prefix_length_bit(self.length),
            length: self.length,
        }
    }
}
