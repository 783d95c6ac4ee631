//! The process's allocator, mimalloc, and a way to return its free memory to the operating system.
//!
//! The `mimalloc` crate offers no way to do that. It also sends every allocation through the functions for arbitrary
//! alignments, which are slower and can round a size up to the next class. This is the workspace's only unsafe code, and
//! it does nothing but forward calls.

use std::alloc::{GlobalAlloc, Layout};

use libmimalloc_sys as ffi;

/// The global allocator.
#[derive(Clone, Copy, Debug)]
pub struct Allocator;

/// Returns free memory to the operating system, which mimalloc otherwise does only while the process is busy.
///
/// This covers the memory that no thread owns and that of the calling thread. The kernel does not release locked pages.
pub fn release_free_memory() {
    // SAFETY: `mi_collect` has no preconditions, and touches only memory that has been freed.
    unsafe { ffi::mi_collect(true) }
}

/// Gives up the calling thread's empty pages, so that [`release_free_memory`] covers them on any thread.
pub fn collect_thread_heap() {
    // SAFETY: As in `release_free_memory`.
    unsafe { ffi::mi_collect(false) }
}

/// Every block that mimalloc returns is aligned to at least a word.
const fn is_word_aligned(layout: Layout) -> bool {
    layout.align() <= align_of::<usize>()
}

// SAFETY: Each function returns null or a block of the requested size and alignment, is thread-safe, and never unwinds.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: A layout's alignment is a power of two.
        let block = unsafe {
            if is_word_aligned(layout) {
                ffi::mi_malloc(layout.size())
            } else {
                ffi::mi_malloc_aligned(layout.size(), layout.align())
            }
        };
        block.cast()
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: A layout's alignment is a power of two.
        unsafe { ffi::mi_zalloc_aligned(layout.size(), layout.align()) }.cast()
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, _: Layout) {
        // SAFETY: The caller guarantees that this allocator returned the block, and that it is no longer used.
        unsafe { ffi::mi_free(block.cast()) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: The caller guarantees that this allocator returned the block for this layout.
        unsafe { ffi::mi_realloc_aligned(block.cast(), size, layout.align()) }.cast()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[global_allocator]
    static ALLOCATOR: Allocator = Allocator;

    #[test]
    fn blocks_are_aligned() {
        #[repr(align(64))]
        struct Line(#[expect(dead_code, reason = "only the size matters")] u8);
        for length in 1..300 {
            let words = Vec::<u64>::with_capacity(length);
            let wide = Vec::<u128>::with_capacity(length);
            let mut lines = vec![Line(0)];
            lines.reserve_exact(length);
            assert!(words.as_ptr().is_aligned() && wide.as_ptr().is_aligned() && lines.as_ptr().is_aligned());
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn freed_memory_leaves_the_process() {
        let resident = || {
            let statm = std::fs::read_to_string("/proc/self/statm").unwrap();
            statm.split(' ').nth(1).unwrap().parse::<usize>().unwrap()
        };
        let blocks: Vec<Vec<u8>> = (0..100_000).map(|_| vec![1; 1_000]).collect();
        let full = resident();
        drop(blocks);
        release_free_memory();
        assert!(resident() < full / 2, "{} of {full} pages", resident());
    }
}
