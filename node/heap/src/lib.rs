//! The global memory allocator: mimalloc, or the C library's allocator if a resource limit restricts the address space.
//!
//! mimalloc is faster when one thread frees what another allocated, but it maps far more memory than it touches: arenas
//! of up to 1 GiB, and 4 MiB for each thread and size class of large objects. A cgroup does not count these mappings.
//! `RLIMIT_DATA` and `RLIMIT_AS` do, so a limit of 256 MiB would be reached with only a third of it in use.
//!
//! This is the only crate with unsafe code.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::OnceLock;

use mimalloc::MiMalloc;

/// The highest `RLIMIT_DATA` or `RLIMIT_AS` at which the system allocator is used. Under a higher limit, the address
/// space that mimalloc reserves does not matter.
const SYSTEM_ALLOCATOR_RLIMIT_MAX: libc::rlim_t = 16 << 30;

/// The size of the smallest free range that mimalloc returns to the operating system: one slice of an arena.
const PURGE_KIB_MIN: libc::c_long = 64;

/// Whether the process uses the system allocator instead of mimalloc. Decided at the first allocation and never
/// changed, so that each block returns to the allocator that it came from.
static USES_SYSTEM_ALLOCATOR: OnceLock<bool> = OnceLock::new();

/// The allocator for `#[global_allocator]`.
#[derive(Debug)]
pub struct Heap;

macro_rules! forward {
    ($method:ident($($argument:expr),*)) => {
        // SAFETY: the caller's guarantees are passed on, always to the same allocator.
        unsafe {
            if uses_system_allocator() {
                System.$method($($argument),*)
            } else {
                MiMalloc.$method($($argument),*)
            }
        }
    };
}

// SAFETY: every call goes to one of two correct allocators, and the choice never changes.
unsafe impl GlobalAlloc for Heap {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        forward!(alloc(layout))
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        forward!(alloc_zeroed(layout))
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        forward!(dealloc(block, layout));
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        forward!(realloc(block, layout, size))
    }
}

/// Returns freed memory to the operating system, as far as the allocator can.
pub fn trim() {
    if uses_system_allocator() {
        // SAFETY: the function has no preconditions.
        #[cfg(target_env = "gnu")]
        unsafe {
            libc::malloc_trim(0);
        }
    } else {
        mimalloc::collect(true);
    }
}

/// Makes the allocator return memory to the operating system as soon as it is freed, and turns off huge pages.
///
/// By default, mimalloc keeps freed memory for a second, which under load amounts to 50 MiB.
pub fn economize() {
    // Return the memory that is already freed first. Once the purge delay is 0, mimalloc no longer looks at memory that
    // is waiting for the delay to pass.
    trim();
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    let [on, unused]: [libc::c_ulong; 2] = [1, 0];
    // SAFETY: this option takes no pointers. If it fails, huge pages stay in use.
    #[cfg(target_os = "linux")]
    unsafe {
        libc::prctl(libc::PR_SET_THP_DISABLE, on, unused, unused, unused);
    }
}

#[inline]
fn uses_system_allocator() -> bool {
    *USES_SYSTEM_ALLOCATOR.get_or_init(choose_system_allocator_if_limited)
}

/// Returns whether a resource limit calls for the system allocator, and tunes the chosen allocator. Must not
/// allocate, because it runs inside the first allocation.
#[cold]
fn choose_system_allocator_if_limited() -> bool {
    let is_scarce = [libc::RLIMIT_DATA, libc::RLIMIT_AS]
        .into_iter()
        .any(|resource| {
            let mut limit = libc::rlimit {
                rlim_cur: 0,
                rlim_max: 0,
            };
            // SAFETY: the pointer is valid for the call.
            let status = unsafe { libc::getrlimit(resource, &raw mut limit) };
            status == 0 && limit.rlim_cur <= SYSTEM_ALLOCATOR_RLIMIT_MAX
        });
    // With transparent huge pages, mimalloc by default returns only whole free ranges of 2 MiB, and a fragmented heap has
    // few. `trim` would set this too late, because mimalloc does not go back to the ranges that a purge has skipped.
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_min_size, PURGE_KIB_MIN);
    #[cfg(target_env = "gnu")]
    if is_scarce {
        // SAFETY: the first allocation precedes the second thread, so nothing else calls malloc now.
        unsafe {
            // Allow only one arena, because each further arena would map 64 MiB.
            libc::mallopt(libc::M_ARENA_MAX, 1);
            // A fixed threshold keeps large buffers out of the heap, which seldom shrinks.
            libc::mallopt(libc::M_MMAP_THRESHOLD, 256 << 10);
        }
    }
    is_scarce
}
