//! Locked memory for keys. It is excluded from swap and core dumps, and zeroized when a key is dropped.
//!
//! Many machines allow only a small amount of locked memory, so keys share pages: a slab is mapped, locked and divided
//! into reusable 32-byte slots. Slabs are never unmapped, so memory use is determined by the peak number of keys.
//! Each thread caches a few free slots, so that the short-lived keys of a request do not take the pool's lock.
//!
//! If locking fails, keys live in pages that may be swapped out. This is reported once through [`on_lock_failure`] and
//! is visible in [`status`], but no request fails.

use std::cell::RefCell;
use std::fmt;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use memmap2::MmapMut;
use parking_lot::{Mutex, MutexGuard};
use subtle::ConstantTimeEq;
use zeroize::Zeroize;

pub const KEY_BYTES: usize = 32;
/// Bytes mapped and locked at a time: 512 keys, a quarter of the smallest common `RLIMIT_MEMLOCK`.
const SLAB_BYTES: usize = 16 << 10;
/// Free slots that one thread keeps for itself.
const CACHED_SLOTS: usize = 8;

type Slot = &'static mut [u8; KEY_BYTES];

static POOL: Mutex<Pool> = Mutex::new(Pool { free: Vec::new(), refusal: LockFailure::None });
static LOCKED_BYTES: AtomicU64 = AtomicU64::new(0);
static UNLOCKED_BYTES: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static CACHE: RefCell<SlotCache> = const { RefCell::new(SlotCache(Vec::new())) };
}

/// A 32-byte key in locked memory. It is initialized in place and zeroized on drop, and `Debug` prints only the type
/// name.
///
/// It cannot be cloned or serialized; share a reference instead.
pub struct LockedKey(Option<Slot>);

impl LockedKey {
    /// Copies a key into locked memory. The caller must zeroize the source.
    pub fn copy_from(bytes: &[u8; KEY_BYTES]) -> Self {
        let mut key = Self::zero();
        key.slot().copy_from_slice(bytes);
        key
    }

    /// Creates a key by calling `fill` on its slot, so that no copy is left on the stack.
    pub fn try_init_with<E>(fill: impl FnOnce(&mut [u8; KEY_BYTES]) -> Result<(), E>) -> Result<Self, E> {
        let mut key = Self::zero();
        fill(key.slot())?;
        Ok(key)
    }

    pub fn expose_secret(&self) -> &[u8; KEY_BYTES] {
        self.0.as_deref().expect("a key has a slot until it is dropped")
    }

    /// Compares two keys in constant time.
    pub fn ct_eq(&self, other: &Self) -> bool {
        self.expose_secret().ct_eq(other.expose_secret()).into()
    }

    fn zero() -> Self {
        Self(Some(take_slot()))
    }

    fn slot(&mut self) -> &mut [u8; KEY_BYTES] {
        self.0.as_deref_mut().expect("a key has a slot until it is dropped")
    }
}

impl Drop for LockedKey {
    fn drop(&mut self) {
        if let Some(slot) = self.0.take() {
            slot.zeroize();
            release_slot(slot);
        }
    }
}

impl fmt::Debug for LockedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LockedKey")
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryStatus {
    pub locked_bytes: u64,
    /// Bytes that could not be locked and may be swapped out.
    pub unlocked_bytes: u64,
}

/// Returns how much memory has been mapped for keys.
pub fn status() -> MemoryStatus {
    MemoryStatus {
        locked_bytes: LOCKED_BYTES.load(Ordering::Relaxed),
        unlocked_bytes: UNLOCKED_BYTES.load(Ordering::Relaxed),
    }
}

/// Registers a callback for the first failure to lock memory. If that failure has already happened, the callback runs
/// immediately.
pub fn on_lock_failure(report: fn(&io::Error)) {
    let mut pool = pool();
    match std::mem::replace(&mut pool.refusal, LockFailure::None) {
        LockFailure::None | LockFailure::Awaited(_) => pool.refusal = LockFailure::Awaited(report),
        LockFailure::Happened(error) => {
            pool.refusal = LockFailure::Reported;
            drop(pool);
            report(&error);
        }
        LockFailure::Reported => pool.refusal = LockFailure::Reported,
    }
}

/// One thread's free slots, all zeroed. They return to the pool when the thread exits.
struct SlotCache(Vec<Slot>);

impl Drop for SlotCache {
    fn drop(&mut self) {
        pool().free.append(&mut self.0);
    }
}

fn take_slot() -> Slot {
    let cached = CACHE.try_with(|cache| cache.borrow_mut().0.pop());
    cached.ok().flatten().unwrap_or_else(|| pool().take())
}

fn release_slot(slot: Slot) {
    let mut slot = Some(slot);
    // The cache is unavailable while the thread is exiting.
    let _ = CACHE.try_with(|cache| {
        let SlotCache(free) = &mut *cache.borrow_mut();
        if free.len() < CACHED_SLOTS {
            free.extend(slot.take());
        }
    });
    if let Some(slot) = slot {
        pool().free.push(slot);
    }
}

struct Pool {
    /// Every free slot is zeroed.
    free: Vec<Slot>,
    refusal: LockFailure,
}

enum LockFailure {
    None,
    Awaited(fn(&io::Error)),
    Happened(io::Error),
    Reported,
}

fn pool() -> MutexGuard<'static, Pool> {
    POOL.lock()
}

impl Pool {
    fn take(&mut self) -> Slot {
        if let Some(slot) = self.free.pop() {
            return slot;
        }
        let slab = self.map_slab();
        let (slots, _) = slab.as_chunks_mut::<KEY_BYTES>();
        self.free.extend(slots);
        self.free.pop().expect("a new slab has free slots")
    }

    /// # Panics
    /// If the system is out of memory, like any other allocation.
    fn map_slab(&mut self) -> &'static mut [u8] {
        let slab = MmapMut::map_anon(SLAB_BYTES).expect("failed to map memory for keys");
        platform::hardening::conceal(&slab);
        match slab.lock() {
            Ok(()) => LOCKED_BYTES.fetch_add(SLAB_BYTES as u64, Ordering::Relaxed),
            Err(error) => {
                self.record_lock_failure(error);
                UNLOCKED_BYTES.fetch_add(SLAB_BYTES as u64, Ordering::Relaxed)
            }
        };
        &mut Box::leak(Box::new(slab))[..]
    }

    fn record_lock_failure(&mut self, error: io::Error) {
        match self.refusal {
            LockFailure::None => self.refusal = LockFailure::Happened(error),
            LockFailure::Awaited(report) => {
                self.refusal = LockFailure::Reported;
                report(&error);
            }
            LockFailure::Happened(_) | LockFailure::Reported => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::atomic::AtomicUsize;

    use super::*;

    /// Returns the flags and locked size of the mapping that contains `key`.
    fn mapping_of(key: &LockedKey) -> String {
        let address = key.expose_secret().as_ptr().addr();
        let maps = std::fs::read_to_string("/proc/self/smaps").unwrap();
        let mut inside = false;
        let mut found = String::new();
        for line in maps.lines() {
            let range = line.split(' ').next().and_then(|range| range.split_once('-'));
            let range = range.and_then(|(from, to)| {
                Some((usize::from_str_radix(from, 16).ok()?, usize::from_str_radix(to, 16).ok()?))
            });
            if let Some((from, to)) = range {
                inside = (from..to).contains(&address);
            } else if inside && line.starts_with("VmFlags:") {
                found = line.to_owned();
            }
        }
        found
    }

    #[test]
    fn key_pages_are_locked_and_not_dumped() {
        let key = LockedKey::copy_from(&[1; KEY_BYTES]);
        let before = status();
        assert!(before.locked_bytes + before.unlocked_bytes >= SLAB_BYTES as u64);
        let flags = mapping_of(&key);
        assert!(flags.contains(" dd"), "{flags}");
        if before.unlocked_bytes == 0 {
            assert!(flags.contains(" lo"), "{flags}");
        }
    }

    #[test]
    fn small_keys_share_pages() {
        let before = status();
        let keys: Vec<LockedKey> = (0..1_000).map(|_| LockedKey::copy_from(&[1; KEY_BYTES])).collect();
        let after = status();
        let grown = after.locked_bytes + after.unlocked_bytes - before.locked_bytes - before.unlocked_bytes;
        // Other tests in the process may hold keys too, but not thousands.
        assert!(grown <= 4 * SLAB_BYTES as u64, "{grown} bytes for {} keys", keys.len());
    }

    #[test]
    fn freed_slot_is_zeroed() {
        let all_zeroed = |slots: &[Slot]| slots.iter().all(|slot| **slot == [0; KEY_BYTES]);
        let free_slots_are_zeroed = || CACHE.with_borrow(|cache| all_zeroed(&cache.0)) && all_zeroed(&pool().free);
        let key = LockedKey::copy_from(&[0xaa; KEY_BYTES]);
        drop(key);
        assert!(free_slots_are_zeroed());
        let failed: Result<LockedKey, &str> = LockedKey::try_init_with(|key| {
            key.fill(0xbb);
            Err("no key")
        });
        assert_eq!(failed.err(), Some("no key"));
        assert!(free_slots_are_zeroed());
    }

    #[test]
    fn thread_reuses_its_slots_without_the_pool() {
        let keys: Vec<_> = (0..2 * CACHED_SLOTS).map(|_| LockedKey::copy_from(&[1; KEY_BYTES])).collect();
        drop(keys);
        assert_eq!(CACHE.with_borrow(|cache| cache.0.len()), CACHED_SLOTS);
        let _locked = pool();
        drop(LockedKey::copy_from(&[2; KEY_BYTES]));
    }

    #[test]
    fn no_two_keys_share_a_slot() {
        let fill = |byte: u8| {
            LockedKey::try_init_with(|key| {
                key.fill(byte);
                Ok::<(), Infallible>(())
            })
        };
        let threads: Vec<_> = (0..4u8)
            .map(|thread| {
                std::thread::spawn(move || {
                    for round in 0..200u8 {
                        let keys: Vec<_> = (0..20u8).map(|key| fill(thread ^ round ^ key).unwrap()).collect();
                        for (byte, key) in (0..20u8).zip(&keys) {
                            assert_eq!(key.expose_secret(), &[thread ^ round ^ byte; KEY_BYTES]);
                        }
                    }
                })
            })
            .collect();
        for thread in threads {
            thread.join().unwrap();
        }
    }

    #[test]
    fn lock_failure_is_reported_once() {
        static REPORTS: AtomicUsize = AtomicUsize::new(0);
        fn report(_: &io::Error) {
            REPORTS.fetch_add(1, Ordering::Relaxed);
        }
        let refusal = || io::Error::from(io::ErrorKind::PermissionDenied);
        let mut pool = Pool { free: Vec::new(), refusal: LockFailure::Awaited(report) };
        pool.record_lock_failure(refusal());
        pool.record_lock_failure(refusal());
        assert_eq!(REPORTS.load(Ordering::Relaxed), 1);
        let mut early = Pool { free: Vec::new(), refusal: LockFailure::None };
        early.record_lock_failure(refusal());
        assert!(matches!(early.refusal, LockFailure::Happened(_)));
    }

    #[test]
    fn debug_prints_no_key() {
        assert_eq!(format!("{:?}", LockedKey::copy_from(&[7; KEY_BYTES])), "LockedKey");
    }
}
