//! The allocator of each program that links this crate.
//!
//! It is mimalloc, because a put costs mostly allocations. Huge pages are off: with them a node takes twice the memory.
//!
//! The calls of an allocator are compiled in the crate that names it. The binary's own crate is not optimized, and this
//! one is.

use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;
