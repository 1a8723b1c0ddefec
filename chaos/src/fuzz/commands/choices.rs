//! Turns input bytes into random choices, in an address space of 256 addresses that is small enough to fill.

use std::net::{Ipv4Addr, Ipv6Addr};

use ipam_types::prefix::{Address, Family, Prefix};

/// Random choices of one byte each. Once the input is exhausted, all are 0.
#[derive(Clone)]
pub(super) struct FuzzChoices<'a> {
    input: &'a [u8],
    /// The family of the whole history.
    pub(super) family: Family,
}

impl<'a> FuzzChoices<'a> {
    pub(super) fn new(input: &'a [u8]) -> Self {
        let mut choices = Self::with_family(input, Family::IPv4);
        if choices.one_in(5) {
            choices.family = Family::IPv6;
        }
        choices
    }

    pub(super) fn with_family(input: &'a [u8], family: Family) -> Self {
        Self { input, family }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.input.is_empty()
    }

    pub(super) fn next_byte(&mut self) -> u8 {
        self.input.split_off_first().copied().unwrap_or(0)
    }

    pub(super) fn below(&mut self, bound: u8) -> u8 {
        self.next_byte() % bound
    }

    /// True once in this many times.
    pub(super) fn one_in(&mut self, times: u8) -> bool {
        self.below(times) == times - 1
    }

    pub(super) fn one_of<'t, T>(&mut self, items: &'t [T]) -> Option<&'t T> {
        items.get(usize::from(self.next_byte()) % items.len().max(1))
    }

    pub(super) fn random_word(&mut self, words: &[&'static str]) -> &'static str {
        self.one_of(words).copied().unwrap_or_default()
    }

    pub(super) fn random_name(&mut self, prefix: &str, names: u8) -> String {
        format!("{prefix}{}", self.below(names))
    }

    /// The prefix length of a block with 2^`bits` addresses.
    pub(super) fn prefix_length_for_host_bits(&self, bits: u8) -> u8 {
        self.family.bits() - bits
    }

    /// The prefix length of a block with between 2^`least` and 2^`most` addresses.
    pub(super) fn random_prefix_length(&mut self, least: u8, most: u8) -> u8 {
        let bits = least + self.below(most - least + 1);
        self.prefix_length_for_host_bits(bits)
    }

    /// The whole address space.
    pub(super) fn whole_address_range(&self) -> Prefix {
        enclosing_prefix(self.nth_address(0), self.prefix_length_for_host_bits(8))
    }

    /// An address of a block. Its first two and last two are more likely, since gateways lie there.
    pub(super) fn random_address_in(&mut self, block: Prefix) -> Address {
        let [first, last] = [block.first(), block.last()].map(|address| match address {
            Address::V4(v4) => v4.octets()[3],
            Address::V6(v6) => v6.octets()[15],
        });
        let size_mask = last - first;
        let offset = match self.below(8) {
            0 => 1,
            1 => size_mask.saturating_sub(1),
            _ => self.next_byte(),
        };
        self.nth_address(first | (offset & size_mask))
    }

    /// A block in or around another one, with between 2^`least` and 2^`most` addresses.
    pub(super) fn random_block_near(&mut self, block: Prefix, least: u8, most: u8) -> Prefix {
        enclosing_prefix(
            self.random_address_in(block),
            self.random_prefix_length(least, most),
        )
    }

    fn nth_address(&self, number: u8) -> Address {
        match self.family {
            Family::IPv4 => Ipv4Addr::new(10, 0, 0, number).into(),
            Family::IPv6 => Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, number.into()).into(),
        }
    }
}

fn enclosing_prefix(address: Address, length: u8) -> Prefix {
    Prefix::around(address, length).expect("the family has this length")
}
