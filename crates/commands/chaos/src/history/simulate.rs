//! Generates histories for tests and benchmarks of the checker.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use fastrand::Rng;

use super::{EventTime, History, Operation, Outcome, Request, Value};

/// Concurrent clients of a correct store. The history is linearizable by construction.
#[derive(Clone, Copy, Debug)]
pub struct Simulation {
    pub operations: usize,
    pub clients: u64,
    pub keys: usize,
    /// The number of distinct values, or `None` if every write has its own.
    pub values: Option<u64>,
    /// The percentage of unknown outcomes. Half of these operations take effect, often after the client gave up.
    pub unknown_percent: u8,
}

/// A request and its response each take up to this long.
const MAX_DELAY_NANOS: u64 = 14_000_000;

impl Simulation {
    pub fn run(&self, seed: u64) -> History {
        let mut random = Rng::with_seed(seed);
        let (mut operations, mut effects) = self.schedule(&mut random);
        effects.sort_unstable();
        // The current and previous value of each key.
        let mut registers = vec![(Value::null(), Value::null()); self.keys];
        for (_, position, key) in effects {
            let operation = &mut operations[position];
            let (current, previous) = &mut registers[key];
            if let Request::Cas { expected, .. } = &mut operation.request {
                *expected = if random.bool() { current.clone() } else { previous.clone() };
            }
            let outcome = match &operation.request {
                Request::Read => Outcome::Found(current.clone()),
                Request::Update(_) if current.is_null() => Outcome::Mismatch { exists: None },
                Request::Cas { expected, .. } if expected != current => {
                    Outcome::Mismatch { exists: random.bool().then(|| !current.is_null()) }
                }
                _ => Outcome::Done,
            };
            if let (Outcome::Done, Some(new)) = (&outcome, operation.request.written()) {
                *previous = std::mem::replace(current, new.clone());
            }
            if operation.outcome != Outcome::Unknown {
                operation.outcome = outcome;
            }
        }
        History { operations, is_untimed: false }
    }

    /// Returns the operations, and the time, position and key of each one that reaches the store.
    fn schedule(&self, random: &mut Rng) -> (Vec<Operation>, Vec<(u64, usize, usize)>) {
        let keys: Vec<Value> = (0..self.keys).map(|key| format!("secret-{key}").into()).collect();
        let mut idle: BinaryHeap<_> = (0..self.clients).map(|client| Reverse((client + 1, client))).collect();
        let mut operations = Vec::with_capacity(self.operations);
        let mut effects = Vec::new();
        while operations.len() < self.operations
            && let Some(Reverse((start, process))) = idle.pop()
        {
            let position = operations.len();
            let key = random.usize(..self.keys);
            let applied = start + random.u64(1..MAX_DELAY_NANOS);
            // Each client has its own residue, so no two events share a timestamp.
            let end = (applied + random.u64(1..MAX_DELAY_NANOS)).next_multiple_of(self.clients) + start % self.clients;
            let is_unknown = random.u8(..100) < self.unknown_percent;
            if !is_unknown {
                effects.push((applied, position, key));
            } else if random.bool() {
                effects.push((applied + random.u64(..4 * MAX_DELAY_NANOS), position, key));
            }
            operations.push(Operation {
                process: process.into(),
                key: keys[key].clone(),
                request: self.request(position, random),
                outcome: if is_unknown { Outcome::Unknown } else { Outcome::Done },
                invoked: EventTime { tick: start, nanos: start },
                completed: Some(EventTime { tick: end, nanos: end }),
                via: None,
            });
            idle.push(Reverse((end + self.clients, process + if is_unknown { self.clients } else { 0 })));
        }
        (operations, effects)
    }

    fn request(&self, position: usize, random: &mut Rng) -> Request {
        let kind = random.u8(..20);
        let mut value = || match self.values {
            Some(values) => Value::from(random.u64(..values)),
            None => format!("v{position}").into(),
        };
        match kind {
            0 => Request::Write(Value::null()),
            1..=4 => Request::Write(value()),
            5..=6 => Request::Update(value()),
            7..=10 => Request::Cas { expected: value(), new: value() },
            _ => Request::Read,
        }
    }
}
