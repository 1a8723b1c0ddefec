//! Property tests that compare the free-space trie with a simple list of allocated blocks.

use core::ops::ControlFlow;

use allocator::free::{Block, Nodes, Piece, Refused, Trie, Wanted, Width};
use proptest::prelude::*;
use proptest::strategy::Strategy;

use crate::prelude::*;

/// The model: a plain list of allocated blocks.
struct FreeSpaceModel<A> {
    allocations: Vec<(Block<A>, u32)>,
}

impl<A: Width> FreeSpaceModel<A> {
    /// An allocated block that overlaps `block`.
    fn overlapping(&self, block: Block<A>) -> Option<(Block<A>, u32)> {
        self.allocations
            .iter()
            .copied()
            .filter(|(there, _)| there.overlaps(block))
            .min()
    }

    /// The maximal free blocks of a CIDR, found by halving partly allocated blocks.
    fn collect_free_blocks(&self, cidr: Block<A>, out: &mut Vec<Block<A>>) {
        if self
            .allocations
            .iter()
            .any(|(there, _)| there.contains(cidr))
        {
            return;
        }
        if !self
            .allocations
            .iter()
            .any(|(there, _)| there.overlaps(cidr))
        {
            out.push(cidr);
            return;
        }
        let low = Block {
            address: cidr.address,
            length: cidr.length + 1,
        };
        self.collect_free_blocks(low, out);
        self.collect_free_blocks(low.sibling(), out);
    }

    /// The layout in cells of a length, found by halving partly allocated blocks down to a cell.
    fn collect_cells(&self, block: Block<A>, length: u8, out: &mut Vec<Piece<A>>) {
        let mut free = Vec::new();
        self.collect_free_blocks(block, &mut free);
        if free.contains(&block) {
            out.push(Piece::Free(block));
        } else if let Some((_, allocation)) =
            self.allocations.iter().find(|(there, _)| *there == block)
        {
            out.push(Piece::Held(block, *allocation));
        } else if block.length >= length {
            out.push(Piece::Mixed(
                block,
                free.iter().map(|block| block.length).min(),
            ));
        } else {
            let half = Block {
                address: block.address,
                length: block.length + 1,
            };
            self.collect_cells(half, length, out);
            self.collect_cells(half.sibling(), length, out);
        }
    }
}

/// The lowest block of a length between two addresses that can be cut out of free ones: the first one in each that
/// is in the range, if it has one.
fn find_lowest_free_block<A: Width>(
    free: &[Block<A>],
    length: u8,
    exactly: Option<u8>,
    first: A,
    last: A,
) -> Option<Block<A>> {
    let wanted = |whole: &&Block<A>| {
        whole.length <= length && exactly.is_none_or(|only| whole.length == only)
    };
    free.iter().filter(wanted).find_map(|whole| {
        let start = whole.address.max(first);
        let mut block = Block::around(start, length);
        if block.address < start {
            block.address = block.last().next()?;
        }
        (whole.contains(block) && block.last() <= last).then_some(block)
    })
}

/// Heights are bits above the smallest block size. Most blocks are the smallest, so that dense nodes form and dissolve.
#[derive(Debug, Clone)]
enum TrieOperation {
    Allocate(u8, u16),
    AllocateNext(u8, u8),
    Release(u16, u8),
}

fn arbitrary_trie_operations() -> impl Strategy<Value = Vec<TrieOperation>> {
    let height = || prop_oneof![8 => Just(0_u8), 2 => Just(1), 1 => 2_u8..=8];
    let count = || prop_oneof![4 => Just(1_u8), 1 => 2_u8..=80];
    let step = prop_oneof![
        (height(), any::<u16>()).prop_map(|(height, bits)| TrieOperation::Allocate(height, bits)),
        (height(), count()).prop_map(|(height, count)| TrieOperation::AllocateNext(height, count)),
        (any::<u16>(), count())
            .prop_map(|(position, count)| TrieOperation::Release(position, count)),
    ];
    prop::collection::vec(step, 1..60)
}

/// Tests a CIDR with blocks of length `smallest` and larger. `at` maps a number from 0 to 255 to a position.
fn check_trie_against_model<A: Width>(
    cidr: Block<A>,
    smallest: u8,
    steps: &[TrieOperation],
    at: impl Fn(u16) -> A,
) {
    let mut nodes = Nodes::default();
    let mut trie = Trie::new(cidr);
    let mut model = FreeSpaceModel {
        allocations: Vec::new(),
    };
    let length_of = |height: u8| cidr.length.max(smallest - height);
    for (step, number) in steps.iter().zip(0_u32..) {
        match step {
            TrieOperation::Allocate(height, bits) => {
                let block = Block::around(at(*bits), length_of(*height));
                allocate_in_trie_and_model(&mut trie, &mut nodes, &mut model, (block, number << 8));
            }
            TrieOperation::AllocateNext(height, count) => {
                let length = length_of(*height);
                for next in 0..u32::from(*count) {
                    if let Some(block) = trie.find(&nodes, length, Wanted::UpTo(length)) {
                        let taken = (block, number << 8 | next);
                        allocate_in_trie_and_model(&mut trie, &mut nodes, &mut model, taken);
                    }
                }
            }
            TrieOperation::Release(position, count) => {
                for _ in 0..(*count).into() {
                    release_in_trie_and_model(
                        &mut trie,
                        &mut nodes,
                        &mut model,
                        usize::from(*position),
                    );
                }
            }
        }
    }
    assert_trie_matches_model(&trie, &nodes, &mut model, smallest, &at);
    assert!(
        nodes.len() <= (model.allocations.len() * 2).saturating_sub(1),
        "at most a leaf for each block and a branch between"
    );
    while !model.allocations.is_empty() {
        release_in_trie_and_model(&mut trie, &mut nodes, &mut model, 0);
    }
    assert!(trie.is_empty() && nodes.is_empty());
}

fn allocate_in_trie_and_model<A: Width>(
    trie: &mut Trie<A>,
    nodes: &mut Nodes<A>,
    model: &mut FreeSpaceModel<A>,
    (block, allocation): (Block<A>, u32),
) {
    let expected = model
        .overlapping(block)
        .map_or(Ok(()), |(block, allocation)| {
            Err(Refused::Taken { block, allocation })
        });
    assert_eq!(trie.take(nodes, block, allocation), expected);
    if expected.is_ok() {
        model.allocations.push((block, allocation));
    }
    assert_eq!(trie.verify(nodes), Ok(()));
}

fn release_in_trie_and_model<A: Width>(
    trie: &mut Trie<A>,
    nodes: &mut Nodes<A>,
    model: &mut FreeSpaceModel<A>,
    position: usize,
) {
    if model.allocations.is_empty() {
        return;
    }
    let (block, allocation) = model
        .allocations
        .swap_remove(position % model.allocations.len());
    let around = Block::around(block.address, block.length - 1);
    assert_eq!(
        trie.give(nodes, around),
        None,
        "only what was taken is held"
    );
    assert_eq!(trie.give(nodes, block), Some(allocation));
    assert_eq!(trie.give(nodes, block), None, "a block is given back once");
    assert_eq!(trie.verify(nodes), Ok(()));
}

fn assert_trie_matches_model<A: Width>(
    trie: &Trie<A>,
    nodes: &Nodes<A>,
    model: &mut FreeSpaceModel<A>,
    smallest: u8,
    at: &impl Fn(u16) -> A,
) {
    let cidr = trie.cidr();
    // Also blocks smaller than any allocated one; a dozen lengths for a large CIDR.
    let longest = A::BITS.min(smallest + 2);
    let lengths = (cidr.length..=longest).rev();
    let lengths = lengths.step_by(1 + usize::from(longest - cidr.length) / 12);
    model.allocations.sort_unstable();
    let mut free = Vec::new();
    model.collect_free_blocks(cidr, &mut free);
    let mut found = Vec::new();
    let visited = trie.free(nodes, Wanted::UpTo(A::BITS), &mut |block| {
        found.push(block);
        ControlFlow::Continue(())
    });
    assert!(visited.is_continue());
    assert_eq!(found, free);
    let mut holds = Vec::new();
    let visited = trie.holds(nodes, at(40), at(200), &mut |block, allocation| {
        holds.push((block, allocation));
        ControlFlow::Continue(())
    });
    assert!(visited.is_continue());
    let expected: Vec<_> = model
        .allocations
        .iter()
        .copied()
        .filter(|(block, _)| at(40) <= block.address && block.address <= at(200))
        .collect();
    assert_eq!(holds, expected);
    assert_eq!(trie.largest(), free.iter().map(|block| block.length).min());
    for length in lengths.clone() {
        let expected = free
            .iter()
            .filter(|block| block.length <= length)
            .map(|block| 1_u128 << (length - block.length))
            .sum::<u128>();
        assert_eq!(trie.available(length), Count::new(expected));
        let same_length = free.iter().filter(|block| block.length == length).count();
        assert_eq!(trie.count(length) as usize, same_length);
        assert_eq!(
            trie.find(nodes, length, Wanted::UpTo(length)),
            find_lowest_free_block(&free, length, None, cidr.address, cidr.last())
        );
        for (first, last) in [
            (at(0), at(255)),
            (at(3), at(250)),
            (at(100), at(101)),
            (at(64), at(191)),
            (at(129), at(129)),
            (at(70), at(120)),
            (at(1), at(62)),
        ] {
            let wanted = Wanted::UpTo(length);
            assert_eq!(
                trie.find_within(nodes, length, wanted, first, last),
                find_lowest_free_block(&free, length, None, first, last)
            );
            let tightest = (cidr.length..=length).rev().find(|only| {
                find_lowest_free_block(&free, length, Some(*only), first, last).is_some()
            });
            assert_eq!(trie.tightest_within(nodes, length, first, last), tightest);
            for only in lengths.clone().filter(|only| *only <= length) {
                let wanted = Wanted::Exactly(only);
                assert_eq!(
                    trie.find_within(nodes, length, wanted, first, last),
                    find_lowest_free_block(&free, length, Some(only), first, last)
                );
            }
        }
    }
    for (length, from) in lengths
        .clone()
        .zip([0, 77, 0, 130, 0, 5, 64, 0].into_iter().cycle())
    {
        let mut expected = Vec::new();
        model.collect_cells(cidr, length, &mut expected);
        expected.retain(|piece| {
            let (Piece::Free(block) | Piece::Held(block, _) | Piece::Mixed(block, _)) = piece;
            at(from) <= block.last()
        });
        let mut pieces = Vec::new();
        let visited = trie.cells(nodes, length, at(from), &mut |piece| {
            pieces.push(piece);
            ControlFlow::Continue(())
        });
        assert!(visited.is_continue());
        assert_eq!(pieces, expected);
    }
    for bits in 0..=255 {
        for length in lengths.clone() {
            let block = Block::around(at(bits), length);
            assert_eq!(trie.overlapping(nodes, block), model.overlapping(block));
            let covering = model
                .allocations
                .iter()
                .copied()
                .find(|(there, _)| there.contains(block));
            assert_eq!(trie.covering(nodes, block), covering);
            assert_eq!(
                trie.get(nodes, block),
                covering
                    .filter(|(there, _)| *there == block)
                    .map(|(_, allocation)| allocation)
            );
        }
    }
}

proptest! {
    #![proptest_config(crate::prelude::property_test_config(160))]

    #[test]
    fn trie_matches_model_for_ipv4(steps in arbitrary_trie_operations()) {
        check_trie_against_model(Block { address: 0x0a00_0100_u32, length: 24 }, 32, &steps, |bits| 0x0a00_0100 | u32::from(bits & 255));
    }

    #[test]
    fn trie_matches_model_at_end_of_ipv6_space(steps in arbitrary_trie_operations()) {
        check_trie_against_model(Block { address: u128::MAX << 8, length: 120 }, 128, &steps, |bits| u128::MAX << 8 | u128::from(bits & 255));
    }

    #[test]
    fn trie_matches_model_for_subnets(steps in arbitrary_trie_operations()) {
        check_trie_against_model(Block { address: 0x0a01_0000_u32, length: 16 }, 24, &steps, |bits| 0x0a01_0000 | u32::from(bits & 255) << 8);
        check_trie_against_model(Block { address: 0x2001_0db8_u128 << 96, length: 48 }, 56, &steps, |bits| 0x2001_0db8 << 96 | u128::from(bits & 255) << 72);
    }

    #[test]
    fn trie_matches_model_for_small_cidr(steps in arbitrary_trie_operations()) {
        check_trie_against_model(Block { address: u32::MAX << 5, length: 27 }, 32, &steps, |bits| u32::MAX << 5 | u32::from(bits & 31));
        check_trie_against_model(Block { address: 0_u128, length: 122 }, 128, &steps, |bits| u128::from(bits & 63));
    }

    #[test]
    fn trie_matches_model_for_sparse_blocks(steps in arbitrary_trie_operations()) {
        // Three groups of bits of the number, with gaps that differ.
        let spread = |bits: u16, gaps: [u32; 3]| {
            let groups = [bits & 3, bits >> 2 & 7, bits >> 5 & 7].map(u128::from);
            groups.into_iter().zip(gaps).fold(0, |all, (group, gap)| all | group << gap)
        };
        check_trie_against_model(Block { address: 0x0a00_0000_u32, length: 8 }, 32, &steps, |bits| {
            0x0a00_0000 | u32::try_from(spread(bits, [0, 9, 20])).unwrap()
        });
        check_trie_against_model(Block { address: 0x2001_0db8_u128 << 96, length: 91 }, 127, &steps, |bits| {
            0x2001_0db8 << 96 | spread(bits, [1, 14, 33])
        });
    }

    #[test]
    fn releasing_all_blocks_in_any_order_empties_trie(order in Just((0_u32..64).collect::<Vec<_>>()).prop_shuffle()) {
        let cidr = Block { address: 0_u32, length: 26 };
        let (mut nodes, mut trie) = (Nodes::default(), Trie::new(Block { address: 0_u32, length: 26 }));
        for address in &order {
            trie.take(&mut nodes, Block { address: *address, length: 32 }, *address).unwrap();
        }
        prop_assert_eq!(trie.find(&nodes, 32, Wanted::UpTo(32)), None);
        for address in &order {
            prop_assert_eq!(trie.give(&mut nodes, Block { address: *address, length: 32 }), Some(*address));
        }
        prop_assert!(trie.is_empty() && nodes.is_empty());
        prop_assert_eq!(trie.find(&nodes, 26, Wanted::UpTo(26)), Some(cidr));
    }
}

#[test]
fn trie_can_cover_whole_address_family() {
    let whole = Block {
        address: 0_u128,
        length: 0,
    };
    let (mut nodes, mut trie) = (Nodes::default(), Trie::new(whole));
    assert_eq!(trie.available(128), Count::MAX);
    assert_eq!(trie.largest(), Some(0));
    assert_eq!(trie.find(&nodes, 0, Wanted::Exactly(0)), Some(whole));
    let last = Block {
        address: u128::MAX,
        length: 128,
    };
    trie.take(&mut nodes, last, 1).unwrap();
    assert_eq!(trie.available(128), Count::new(u128::MAX));
    assert_eq!(trie.largest(), Some(1));
    assert_eq!(trie.find(&nodes, 0, Wanted::UpTo(0)), None);
    assert_eq!(
        trie.find_within(&nodes, 128, Wanted::UpTo(128), u128::MAX - 1, u128::MAX),
        Some(Block {
            address: u128::MAX - 1,
            length: 128
        })
    );
    assert_eq!(
        trie.take(&mut nodes, whole, 2),
        Err(Refused::Taken {
            block: last,
            allocation: 1
        })
    );
    assert_eq!(trie.give(&mut nodes, last), Some(1));
    trie.take(&mut nodes, whole, 3).unwrap();
    assert_eq!(trie.available(128), Count::ZERO);
    assert_eq!(trie.largest(), None);
    assert_eq!(trie.give(&mut nodes, whole), Some(3));
    assert_eq!(trie.verify(&nodes), Ok(()));
}

#[test]
fn a_block_outside_of_the_cidr_is_refused() {
    let (mut nodes, mut trie) = (
        Nodes::default(),
        Trie::new(Block {
            address: 0x0a00_0000_u32,
            length: 16,
        }),
    );
    for (address, length, inside) in [
        (0x0a00_0000, 16, true),
        (0x0a01_0000, 24, false),
        (0x0a00_0000, 15, false),
    ] {
        let block = Block { address, length };
        assert_eq!(trie.take(&mut nodes, block, 0).is_ok(), inside);
        assert_eq!(trie.give(&mut nodes, block).is_some(), inside);
    }
}
