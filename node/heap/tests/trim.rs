//! Tests that freed memory returns to the operating system. It is a program of its own, to have the heap to itself.

#![cfg(target_os = "linux")]

use std::hint::black_box;
use std::time::Duration;

#[global_allocator]
static GLOBAL_ALLOCATOR: heap::Heap = heap::Heap;

fn resident_mib() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"));
    line.unwrap()
        .trim_end_matches("kB")
        .trim()
        .parse::<usize>()
        .unwrap()
        >> 10
}

#[test]
fn trim_returns_the_free_memory_of_a_fragmented_heap() {
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 1);
    let mut blocks: Vec<Vec<u8>> = (0..128 << 10).map(|_| vec![1; 1_000]).collect();
    // Keep a block in each MiB, so that no range of 2 MiB is free.
    let kept: Vec<Vec<u8>> = blocks
        .iter_mut()
        .step_by(1 << 10)
        .map(std::mem::take)
        .collect();
    drop(black_box(blocks));
    // Let mimalloc's own delayed purge run first, as it does in a node.
    std::thread::sleep(Duration::from_millis(20));
    mimalloc::collect(false);
    heap::trim();
    let resident = resident_mib();
    assert!(resident < 48, "{resident} MiB are resident");
    black_box(kept);
}
