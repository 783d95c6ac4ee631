//! The secrets that clients read and write, and the choice of each operation.
//!
//! A few registers are active at a time. One is retired before it reaches the version quota, and a new one takes its
//! place. Each retirement also leaves a final change that watchers must not miss.

use std::ops::RangeInclusive;

use fastrand::Rng;

use super::secret_call::{Api, SecretCall, Version};

/// The part of a register's secret name between the run's prefix and the register's key.
pub(super) const REGISTERS: &str = "register/";
const ACTIVE: usize = 5;
/// The number of writes after which a register is retired. Writes in flight come on top, and the default quota is 100.
const WRITES: RangeInclusive<u32> = 10..=70;

#[derive(Debug)]
pub(super) struct Registers {
    all: Vec<Register>,
    /// Positions in `all`. The first register gets the most traffic, and the last one is also deleted.
    active: [usize; ACTIVE],
    random: Rng,
}

#[derive(Clone, Debug)]
pub(super) struct Register {
    position: usize,
    /// The name in the history.
    pub(super) key: String,
    /// A deletion discards all versions, so these registers say nothing about durability.
    pub(super) is_deletable: bool,
    writes_left: u32,
    /// The version that a client last saw as current.
    current: Option<Version>,
    previous: Option<Version>,
}

impl Registers {
    pub(super) fn new(seed: u64) -> Self {
        let mut registers = Self { all: Vec::new(), active: [0; ACTIVE], random: Rng::with_seed(seed) };
        registers.active = std::array::from_fn(|slot| registers.add(slot == ACTIVE - 1).position);
        registers
    }

    pub(super) fn all(&self) -> Vec<Register> {
        self.all.clone()
    }

    /// Adds a register without making it active.
    pub(super) fn add(&mut self, is_deletable: bool) -> Register {
        let position = self.all.len();
        let writes_left = self.random.u32(WRITES);
        let key = format!("r{position}");
        let register = Register { position, key, is_deletable, writes_left, current: None, previous: None };
        self.all.push(register.clone());
        register
    }

    /// Picks an active register or, occasionally for a read, any register.
    pub(super) fn pick(&self, random: &mut Rng, is_read: bool) -> Register {
        let position = match random.u8(..20) {
            0 if is_read => random.usize(..self.all.len()),
            0..5 => self.active[0],
            _ => self.active[random.usize(..ACTIVE)],
        };
        self.all[position].clone()
    }

    /// Notes what a client saw as the current version.
    pub(super) fn observe(&mut self, register: &Register, current: Option<Version>) {
        let register = &mut self.all[register.position];
        if register.current != current {
            register.previous = std::mem::replace(&mut register.current, current);
        }
    }

    /// Counts a write that may have taken effect.
    pub(super) fn count_write(&mut self, register: &Register) {
        let left = &mut self.all[register.position].writes_left;
        *left = left.saturating_sub(1);
        if *left == 0 {
            self.retire(register);
        }
    }

    pub(super) fn retire(&mut self, register: &Register) {
        if let Some(slot) = self.active.iter().position(|active| *active == register.position) {
            self.active[slot] = self.add(register.is_deletable).position;
        }
    }
}

impl Register {
    /// Chooses a write that is likely to succeed.
    pub(super) fn choose_write(&self, random: &mut Rng, api: Api, new: Version) -> SecretCall {
        match (random.u8(..10), self.current, self.previous) {
            (0..8, None, _) => SecretCall::Create(new),
            (0..2, ..) if self.is_deletable => SecretCall::Delete,
            (2, ..) if self.is_deletable => SecretCall::Create(new),
            // In a register that can be deleted, the target version may be gone.
            (0..2, Some(from), Some(to)) => SecretCall::Promote { from, to },
            (3..7, Some(expected), _) if api == Api::Grpc => SecretCall::PutIf { expected, new },
            _ => SecretCall::Put(new),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn registers_retire_before_the_version_quota() {
        let mut registers = Registers::new(1);
        let mut random = Rng::with_seed(2);
        let mut writes = std::collections::HashMap::<String, u32>::new();
        for number in 0..10_000 {
            let register = registers.pick(&mut random, false);
            let write = register.choose_write(&mut random, Api::Aws, Version(number));
            assert!(!matches!(write, SecretCall::PutIf { .. }));
            assert!(register.is_deletable || write != SecretCall::Delete);
            registers.observe(&register, Some(Version(number)));
            registers.count_write(&register);
            *writes.entry(register.key).or_default() += 1;
        }
        assert!(writes.values().all(|count| count <= WRITES.end()));
    }
}
