//! Pooled variable-length arrays ("runs"), in which a trie node stores one value for each sub-block that it uses.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

use super::slots::Slots;

/// Values per chunk, a multiple of the longest run. Growth never moves existing values.
const CHUNK: usize = 4_096;
const CHUNK_SHIFT: u32 = 12;
const CHUNK_MASK: u32 = 4_095;

/// The longest run has a value for every place, so changes in a nearly full node move nothing. Shorter runs store only
/// the used places' values, in order.
const LONGEST: u32 = 64;
const LONGEST_POWER: usize = 6;

/// A run's position and length, packed as its start (a multiple of its length) plus half its length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Run(u32);

impl Run {
    /// The empty run.
    pub(super) const NONE: Self = Self(0);

    fn new(start: u32, length: u32) -> Self {
        Self(start | length >> 1)
    }

    #[inline]
    fn is_longest(self) -> bool {
        self.0 & (LONGEST - 1) == LONGEST >> 1
    }

    #[inline]
    fn start(self) -> u32 {
        self.0 & self.0.wrapping_sub(1)
    }

    /// The run's capacity; 0 for the empty run.
    #[inline]
    fn length(self) -> u32 {
        (self.0 ^ self.start()).wrapping_shl(1)
    }

    /// The index of a place's value.
    #[inline]
    fn at(self, places: Slots, place: u8) -> u32 {
        let before = if self.is_longest() {
            u32::from(place)
        } else {
            places.below(place).count()
        };
        self.start().wrapping_add(before)
    }
}

/// A pool of runs of 2, 4, 8, 16, 32 and 64 values. Split runs are never merged, so each size keeps its peak space.
#[derive(Debug, Clone)]
pub(super) struct Runs<T> {
    chunks: Vec<Box<[T; CHUNK]>>,
    /// The starts of unused runs, by the base-2 logarithm of their length.
    vacant: [Vec<u32>; LONGEST_POWER + 1],
    /// One more than the last place that was ever in use.
    end: u32,
}

impl<T> Default for Runs<T> {
    fn default() -> Self {
        Self {
            chunks: Vec::new(),
            vacant: Default::default(),
            end: 0,
        }
    }
}

impl<T: Copy + Default> Runs<T> {
    /// The value of a place that has one.
    #[inline]
    pub(super) fn get(&self, run: Run, places: Slots, place: u8) -> T {
        let (chunk, at) = split(run.at(places, place));
        let value = self.chunks.get(chunk).and_then(|chunk| chunk.get(at));
        *value.expect("a run has a value for each place")
    }

    /// The value of a place, for modification.
    #[inline]
    pub(super) fn get_mut(&mut self, run: Run, places: Slots, place: u8) -> &mut T {
        let (chunk, at) = split(run.at(places, place));
        let chunk = self.chunks.get_mut(chunk);
        let value = chunk.and_then(|chunk| chunk.get_mut(at));
        value.expect("a run has a value for each place")
    }

    /// Adds a value for a place that has none, and returns the possibly moved run.
    #[inline]
    pub(super) fn add(&mut self, run: Run, places: Slots, place: u8, value: T) -> Run {
        let mut run = run;
        if !run.is_longest() && places.count() == run.length() {
            run = self.resize(run, places, run.length().wrapping_shl(1).max(2));
        }
        if !run.is_longest() {
            let (all, at) = self.all(run, places.below(place));
            all.copy_within(at..all.len().saturating_sub(1), at.saturating_add(1));
        }
        *self.get_mut(run, places.with(place), place) = value;
        run
    }

    /// Removes a place's value, and returns the possibly moved run.
    #[inline]
    pub(super) fn take_out(&mut self, run: Run, places: Slots, place: u8) -> Run {
        if !run.is_longest() {
            let (all, at) = self.all(run, places.below(place));
            all.copy_within(at.saturating_add(1).., at);
        }
        let after = places.without(place);
        // Shrinking at half the length would move all values whenever one place is added and removed.
        let few = run.length() >> 2;
        if after.count() <= few {
            return self.resize(run, after, run.length() >> 1);
        }
        run
    }

    /// The run's whole storage, and the index after the values of the places in `before`.
    #[inline]
    fn all(&mut self, run: Run, before: Slots) -> (&mut [T], usize) {
        let (chunk, at) = split(run.start());
        let end = at.saturating_add(size(run.length()));
        let chunk = self.chunks.get_mut(chunk);
        let all = chunk.and_then(|chunk| chunk.get_mut(at..end));
        (all.expect("a node leads to a run"), size(before.count()))
    }

    /// Moves the values of places to a run of another length.
    #[cold]
    fn resize(&mut self, run: Run, places: Slots, length: u32) -> Run {
        let new = match length {
            0 | 1 => Run::NONE,
            length => Run::new(self.room(power(length)), length),
        };
        for place in places.each() {
            let value = self.get(run, places, place);
            *self.get_mut(new, places, place) = value;
        }
        if run != Run::NONE {
            self.vacate(run.start(), power(run.length()));
        }
        new
    }

    /// Allocates a run of 2^`power` values, splitting a longer one if none is vacant.
    fn room(&mut self, power: usize) -> u32 {
        if let Some(start) = self.vacant.get_mut(power).and_then(Vec::pop) {
            return start;
        }
        if power < LONGEST_POWER {
            let start = self.room(power.saturating_add(1));
            let length = 1_u32.wrapping_shl(u32::try_from(power).unwrap_or(0));
            self.vacate(start | length, power);
            return start;
        }
        let start = self.end;
        if start & CHUNK_MASK == 0 {
            let chunk = vec![T::default(); CHUNK].into_boxed_slice();
            let chunk = chunk.try_into().ok();
            self.chunks
                .push(chunk.expect("a chunk was made as long as one is"));
        }
        let end = start.checked_add(LONGEST);
        self.end = end.expect("fewer than 2^32 values fit into memory");
        start
    }

    fn vacate(&mut self, start: u32, power: usize) {
        if let Some(vacant) = self.vacant.get_mut(power) {
            vacant.push(start);
        }
    }
}

fn power(length: u32) -> usize {
    size(length.trailing_zeros())
}

#[inline]
fn split(at: u32) -> (usize, usize) {
    (size(at >> CHUNK_SHIFT), size(at & CHUNK_MASK))
}

#[inline]
fn size(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}
