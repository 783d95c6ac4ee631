//! A bounded resource pool that is shared fairly between accounts or source addresses.
//!
//! A node uses a [`FairPool`] for every resource that one client could otherwise exhaust at the expense of others. The
//! pool enforces two rules:
//!
//! * **No key can take everything.** A key may hold only a fixed fraction of the capacity that other keys leave free. A
//!   lone key gets that fraction of the whole pool, and some capacity remains for each additional key. A key that holds
//!   nothing may always take one free unit.
//! * **Waiters are served round-robin by key**, in arrival order within a key. When the queue is full, the key with the
//!   most waiters loses its newest one.
//!
//! A resource that every request is charged for uses the lock-free `FairBudget` instead. Memory that outlives a request
//! holds a permit.

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::{error, fmt};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// The size of a [`FairPool`].
#[derive(Clone, Copy, Debug)]
pub struct PoolLimits {
    /// Total number of units, such as slots or bytes.
    pub capacity: usize,
    /// The percentage of the available units that one key may hold. Units held by other keys do not count as available.
    pub share_percent: u8,
    /// Maximum number of waiting [`FairPool::acquire`] calls, across all keys.
    pub waiters: usize,
}

/// How close a [`FairPool`] is to refusing a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoolUsage {
    /// The units held by all keys.
    pub used: usize,
    /// The value of `used` at which the key that holds the most has used up its share.
    pub limit: usize,
}

/// A pool of units with a fair share for each key. Clones refer to the same pool.
pub struct FairPool<K: PoolKey>(Arc<Mutex<Ledger<K>>>);

/// The owner of a share, usually an account ID or a [`Source`].
pub trait PoolKey: Clone + Eq + Hash {}

impl<K: Clone + Eq + Hash> PoolKey for K {}

/// Units held by one key. Dropping the permit returns them to the pool.
#[must_use = "dropping a permit releases its units"]
pub struct Permit<K: PoolKey> {
    pool: FairPool<K>,
    key: K,
    units: usize,
}

/// The pool is full, or the key has used up its share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exhausted;

/// The part of an address that identifies a client: the whole IPv4 address, or the /64 network of an IPv6 address,
/// because a host can choose any address within its /64.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Source(IpAddr);

impl From<IpAddr> for Source {
    fn from(address: IpAddr) -> Self {
        Self(match address.to_canonical() {
            IpAddr::V4(address) => IpAddr::V4(address),
            IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX))),
        })
    }
}

impl<K: PoolKey> FairPool<K> {
    pub fn new(limits: PoolLimits) -> Self {
        Self(Arc::new(Mutex::new(Ledger { limits, in_use: 0, held: HashMap::new(), queues: VecDeque::new() })))
    }

    /// Acquires `units` without waiting.
    ///
    /// # Errors
    /// [`Exhausted`] if the request exceeds the pool's free capacity or the key's share.
    pub fn try_acquire(&self, key: K, units: usize) -> Result<Permit<K>, Exhausted> {
        self.lock().take(&key, units)?;
        Ok(Permit { pool: self.clone(), key, units })
    }

    /// Acquires one unit, waiting for the key's turn. Dropping the future removes the caller from the queue.
    ///
    /// # Errors
    /// [`Exhausted`] if the queue is full and no other key has more waiters.
    pub async fn acquire(&self, key: K) -> Result<Permit<K>, Exhausted> {
        let granted = {
            let mut ledger = self.lock();
            // Every release serves all waiters that fit, so taking an available unit does not jump the queue.
            if ledger.take(&key, 1).is_ok() {
                return Ok(Permit { pool: self.clone(), key, units: 1 });
            }
            ledger.enqueue(key)?
        };
        granted.await.map_err(|_| Exhausted)
    }

    /// Returns the units held by all keys.
    pub fn in_use(&self) -> usize {
        self.lock().in_use
    }

    /// Returns the pool's usage. Takes time proportional to the number of keys.
    pub fn usage(&self) -> PoolUsage {
        let ledger = self.lock();
        let others = ledger.in_use - ledger.held.values().max().unwrap_or(&0);
        let limit = others + share(ledger.limits.capacity - others, ledger.limits.share_percent);
        PoolUsage { used: ledger.in_use, limit }
    }

    fn lock(&self) -> MutexGuard<'_, Ledger<K>> {
        self.0.lock()
    }

    fn release(&self, key: &K, units: usize) {
        let mut ledger = self.lock();
        ledger.give_back(key, units);
        while let Some((key, waiter)) = ledger.admit_next() {
            if let Err(mut unwanted) = waiter.send(Permit { pool: self.clone(), key, units: 1 }) {
                // An empty permit does not take the lock when it is dropped.
                ledger.give_back(&unwanted.key, std::mem::take(&mut unwanted.units));
            }
        }
    }
}

impl<K: PoolKey> Permit<K> {
    /// Adds `units` to this permit.
    ///
    /// # Errors
    /// [`Exhausted`] if the request exceeds the pool's free capacity or the key's share. The permit is then unchanged.
    pub fn grow(&mut self, units: usize) -> Result<(), Exhausted> {
        self.pool.lock().take(&self.key, units)?;
        self.units += units;
        Ok(())
    }

    /// Returns up to `units` of this permit to the pool.
    pub fn shrink(&mut self, units: usize) {
        let units = units.min(self.units);
        if units > 0 {
            self.units -= units;
            self.pool.release(&self.key, units);
        }
    }
}

impl<K: PoolKey> Drop for Permit<K> {
    fn drop(&mut self) {
        self.shrink(self.units);
    }
}

/// Returns whether a key that holds `held` units may take `units` of the `free` ones.
pub(crate) fn fits_share(units: usize, held: usize, free: usize, share_percent: u8) -> bool {
    units <= free && held.saturating_add(units) <= share(held.saturating_add(free), share_percent)
}

fn share(available: usize, share_percent: u8) -> usize {
    (available.saturating_mul(usize::from(share_percent)) / 100).max(1)
}

type Waiter<K> = oneshot::Sender<Permit<K>>;

struct Ledger<K: PoolKey> {
    limits: PoolLimits,
    in_use: usize,
    /// Has an entry only for keys that hold units, so the capacity bounds its size.
    held: HashMap<K, usize>,
    /// The waiters for each key, in round-robin order. No queue is empty.
    queues: VecDeque<(K, VecDeque<Waiter<K>>)>,
}

impl<K: PoolKey> Ledger<K> {
    fn admits(&self, key: &K, units: usize) -> bool {
        let held = self.held.get(key).copied().unwrap_or(0);
        fits_share(units, held, self.limits.capacity - self.in_use, self.limits.share_percent)
    }

    fn take(&mut self, key: &K, units: usize) -> Result<(), Exhausted> {
        if units == 0 {
            return Ok(());
        }
        if !self.admits(key, units) {
            return Err(Exhausted);
        }
        *self.held.entry(key.clone()).or_default() += units;
        self.in_use += units;
        Ok(())
    }

    fn give_back(&mut self, key: &K, units: usize) {
        self.in_use -= units;
        if let Some(held) = self.held.get_mut(key) {
            *held -= units;
            if *held == 0 {
                self.held.remove(key);
            }
        }
    }

    fn enqueue(&mut self, key: K) -> Result<oneshot::Receiver<Permit<K>>, Exhausted> {
        if self.waiting() >= self.limits.waiters {
            self.free_queue_slot(&key)?;
        }
        let (waiter, granted) = oneshot::channel();
        match self.queues.iter_mut().find(|(queued, _)| *queued == key) {
            Some((_, queue)) => queue.push_back(waiter),
            None => self.queues.push_back((key, VecDeque::from([waiter]))),
        }
        Ok(granted)
    }

    fn waiting(&self) -> usize {
        self.queues.iter().map(|(_, queue)| queue.len()).sum()
    }

    /// Frees a slot in a full queue, either by removing cancelled waiters or by evicting one from the key that has the
    /// most waiters.
    fn free_queue_slot(&mut self, key: &K) -> Result<(), Exhausted> {
        self.queues.retain_mut(|(_, queue)| {
            queue.retain(|waiter| !waiter.is_closed());
            !queue.is_empty()
        });
        if self.waiting() < self.limits.waiters {
            return Ok(());
        }
        let own = self.queues.iter().find(|(queued, _)| queued == key).map_or(0, |(_, queue)| queue.len());
        let longest = self.queues.iter_mut().map(|(_, queue)| queue).max_by_key(|queue| queue.len());
        longest.filter(|queue| queue.len() > own + 1).and_then(VecDeque::pop_back).map(drop).ok_or(Exhausted)
    }

    /// Takes a unit for the first waiting key whose share allows it, and moves that key to the back.
    fn admit_next(&mut self) -> Option<(K, Waiter<K>)> {
        let position = self.queues.iter().position(|(key, _)| self.admits(key, 1))?;
        let (key, mut queue) = self.queues.remove(position)?;
        let waiter = queue.pop_front()?;
        if !queue.is_empty() {
            self.queues.push_back((key.clone(), queue));
        }
        self.take(&key, 1).ok()?;
        Some((key, waiter))
    }
}

impl<K: PoolKey> Clone for FairPool<K> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K: PoolKey> fmt::Debug for FairPool<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FairPool").field("in_use", &self.in_use()).finish_non_exhaustive()
    }
}

impl<K: PoolKey> fmt::Debug for Permit<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Permit").field("units", &self.units).finish_non_exhaustive()
    }
}

impl fmt::Display for Exhausted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the pool is full, or the caller has used up its share")
    }
}

impl error::Error for Exhausted {}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    type Acquired = Result<Permit<char>, Exhausted>;
    type Pending<'a> = Pin<Box<dyn Future<Output = Acquired> + 'a>>;

    fn pool(capacity: usize, waiters: usize) -> FairPool<char> {
        FairPool::new(PoolLimits { capacity, share_percent: 50, waiters })
    }

    fn poll(future: &mut Pending<'_>) -> Poll<Acquired> {
        future.as_mut().poll(&mut Context::from_waker(Waker::noop()))
    }

    fn wait(pool: &FairPool<char>, key: char) -> Pending<'_> {
        let mut future: Pending<'_> = Box::pin(pool.acquire(key));
        assert!(poll(&mut future).is_pending());
        future
    }

    #[test]
    fn usage_predicts_the_first_refusal() {
        let pool = FairPool::new(PoolLimits { capacity: 100, share_percent: 90, waiters: 0 });
        assert_eq!(pool.usage(), PoolUsage { used: 0, limit: 90 });
        let mut large = pool.try_acquire('a', 30).unwrap();
        let _small = pool.try_acquire('b', 20).unwrap();
        assert_eq!(pool.usage(), PoolUsage { used: 50, limit: 92 });
        large.grow(42).unwrap();
        assert_eq!(large.grow(1), Err(Exhausted));
    }

    #[test]
    fn greedy_keys_leave_capacity_for_the_next_one() {
        let pool = pool(64, 0);
        let fill = |key| std::iter::from_fn(|| pool.try_acquire(key, 1).ok()).collect::<Vec<_>>();
        let permits = ['a', 'b', 'c'].map(fill);
        assert_eq!(permits.each_ref().map(Vec::len), [32, 16, 8]);
        drop(permits);
        assert_eq!(pool.in_use(), 0);
        assert!(pool.lock().held.is_empty());
    }

    #[test]
    fn permit_grows_within_the_share() {
        let pool = pool(100, 0);
        assert_eq!(pool.try_acquire('a', usize::MAX).err(), Some(Exhausted));
        let mut permit = pool.try_acquire('a', 40).unwrap();
        assert_eq!(permit.grow(11), Err(Exhausted));
        assert_eq!(permit.grow(10), Ok(()));
        permit.shrink(45);
        assert_eq!(pool.in_use(), 5);
    }

    #[test]
    fn waiters_are_served_round_robin() {
        let pool = pool(1, 8);
        let mut permit = pool.try_acquire('a', 1).unwrap();
        let mut waiters: Vec<_> = "aaabc".chars().map(|key| wait(&pool, key)).collect();
        let mut served = String::new();
        while !waiters.is_empty() {
            drop(permit);
            let granted = waiters.iter_mut().map(poll).enumerate().find(|(_, result)| result.is_ready());
            let Some((position, Poll::Ready(Ok(next)))) = granted else { panic!("no waiter was served") };
            drop(waiters.remove(position));
            served.push(next.key);
            permit = next;
        }
        assert_eq!(served, "abcaa");
    }

    #[test]
    fn full_queue_drops_a_waiter_of_the_busiest_key() {
        let pool = pool(1, 3);
        let _permit = pool.try_acquire('a', 1).unwrap();
        let mut flood = [(); 3].map(|()| wait(&pool, 'a'));
        assert!(matches!(poll(&mut (Box::pin(pool.acquire('a')) as Pending<'_>)), Poll::Ready(Err(Exhausted))));
        let _other = wait(&pool, 'b');
        assert!(matches!(flood.each_mut().map(poll), [Poll::Pending, Poll::Pending, Poll::Ready(Err(Exhausted))]));
    }

    #[test]
    fn cancelled_waiters_hold_nothing() {
        let pool = pool(1, 2);
        let permit = pool.try_acquire('a', 1).unwrap();
        drop([wait(&pool, 'b'), wait(&pool, 'c')]);
        let granted_but_not_polled = wait(&pool, 'd');
        drop(permit);
        assert_eq!(pool.in_use(), 1);
        drop(granted_but_not_polled);
        assert_eq!(pool.in_use(), 0);
    }

    #[test]
    fn hosts_of_one_ipv6_network_are_one_source() {
        let source = |text: &str| Source::from(text.parse::<IpAddr>().unwrap());
        assert_eq!(source("2001:db8::1"), source("2001:db8::ffff:2"));
        assert_ne!(source("2001:db8::1"), source("2001:db8:0:1::1"));
        assert_eq!(source("::ffff:192.0.2.1"), source("192.0.2.1"));
        assert_ne!(source("192.0.2.1"), source("192.0.2.2"));
    }
}
