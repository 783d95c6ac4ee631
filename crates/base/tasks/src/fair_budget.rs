//! A lock-free counterpart of [`FairPool`](crate::FairPool), for resources that every request is charged for.
//!
//! It applies the same share rule but has no waiters. Instead of a map, it counts each key's units in a count-min
//! sketch: a keyed hash selects one counter in each row, and the smallest of them is the key's usage. Two keys share
//! all their counters with a probability of 2⁻³², and a collision can only overestimate usage.
//!
//! The capacity is enforced exactly. A key can exceed its share by one acquisition per concurrent thread.

use std::fmt;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use crate::fair_pool::{Exhausted, fits_share};

const ROWS: usize = 4;
/// One byte of the hash selects a column.
const COLUMNS: usize = 256;

/// A budget of units with a fair share for each key. Clones refer to the same budget.
#[derive(Clone)]
pub struct FairBudget(Arc<Counters>);

struct Counters {
    capacity: usize,
    share_percent: u8,
    in_use: AtomicUsize,
    hasher: RandomState,
    held: [[AtomicUsize; COLUMNS]; ROWS],
}

/// Units held by one key. Dropping the permit returns them to the budget.
#[derive(Debug)]
#[must_use = "dropping a permit releases its units"]
pub struct BudgetPermit {
    budget: FairBudget,
    columns: [u8; ROWS],
    units: usize,
}

impl FairBudget {
    /// Creates a budget in which a key may hold `share_percent` of the units that other keys leave free.
    pub fn new(capacity: usize, share_percent: u8) -> Self {
        let held = std::array::from_fn(|_| std::array::from_fn(|_| AtomicUsize::new(0)));
        let in_use = AtomicUsize::new(0);
        let hasher = RandomState::new();
        Self(Arc::new(Counters { capacity, share_percent, in_use, hasher, held }))
    }

    /// Acquires `units` for `key`.
    ///
    /// # Errors
    /// [`Exhausted`] if the request exceeds the free capacity or the key's share.
    pub fn try_acquire(&self, key: impl Hash, units: usize) -> Result<BudgetPermit, Exhausted> {
        let hash = self.0.hasher.hash_one(key).to_le_bytes();
        let mut permit = BudgetPermit { budget: self.clone(), columns: std::array::from_fn(|row| hash[row]), units: 0 };
        permit.grow(units).map(|()| permit)
    }

    /// Returns the units held by all keys.
    pub fn in_use(&self) -> usize {
        self.0.in_use.load(Relaxed)
    }
}

impl BudgetPermit {
    /// Adds `units` to this permit.
    ///
    /// # Errors
    /// [`Exhausted`] if the request exceeds the free capacity or the key's share. The permit is then unchanged.
    pub fn grow(&mut self, units: usize) -> Result<(), Exhausted> {
        if units == 0 {
            return Ok(());
        }
        let Counters { capacity, share_percent, in_use, .. } = &*self.budget.0;
        let held = self.counters().map(|counter| counter.load(Relaxed)).min().unwrap_or(0);
        let mut used = in_use.load(Relaxed);
        loop {
            if !fits_share(units, held, capacity - used, *share_percent) {
                return Err(Exhausted);
            }
            match in_use.compare_exchange_weak(used, used + units, Relaxed, Relaxed) {
                Ok(_) => break,
                Err(current) => used = current,
            }
        }
        for counter in self.counters() {
            counter.fetch_add(units, Relaxed);
        }
        self.units += units;
        Ok(())
    }

    /// Returns up to `units` of this permit to the budget.
    pub fn shrink(&mut self, units: usize) {
        let units = units.min(self.units);
        self.units -= units;
        for counter in self.counters().chain([&self.budget.0.in_use]) {
            counter.fetch_sub(units, Relaxed);
        }
    }

    fn counters(&self) -> impl Iterator<Item = &AtomicUsize> {
        self.budget.0.held.iter().zip(self.columns).map(|(row, column)| &row[usize::from(column)])
    }
}

impl Drop for BudgetPermit {
    fn drop(&mut self) {
        self.shrink(self.units);
    }
}

impl fmt::Debug for FairBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FairBudget({} of {})", self.in_use(), self.0.capacity)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_gets_its_share_of_what_others_leave() {
        let budget = FairBudget::new(100, 50);
        let mut first = budget.try_acquire("first", 50).unwrap();
        assert_eq!(first.grow(1), Err(Exhausted));
        assert!(budget.try_acquire("first", 1).is_err() && budget.try_acquire("second", 26).is_err());
        let second = budget.try_acquire("second", 25).unwrap();
        first.shrink(20);
        assert_eq!(budget.in_use(), 55);
        drop((first, second));
        assert_eq!(budget.in_use(), 0);
        assert!(budget.try_acquire("first", usize::MAX).is_err() && budget.try_acquire("first", 50).is_ok());
    }

    #[test]
    fn concurrent_threads_never_exceed_capacity() {
        let budget = FairBudget::new(10, 100);
        let churn = || {
            for _ in 0..10_000 {
                let _permit = budget.try_acquire("key", 4);
                assert!(budget.in_use() <= 10);
            }
        };
        std::thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(churn))));
        assert!(budget.try_acquire("key", 10).is_ok());
    }
}
