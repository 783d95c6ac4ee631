//! Model-based randomized tests of keys and aliases.
//!
//! `CONCLAVE_TEST_SCALE` multiplies the number of cases. A failure prints the `CONCLAVE_TEST_SEED` that reproduces it.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngAlgorithm, TestError, TestRng, TestRunner};
use state::{
    Applied, ChangeKey, Command, CreateAlias, CreateKey, DeleteAlias, KeyChange, KeyRefusal, KeyState, KeyVersion,
    Outcome, PurgeKeys, Refusal, Rewrap, RewrapDataKeys, RotationKind, UpdateAlias,
};
use types::{Timestamp, limits};

use crate::records::{Records, rebuilt, records_of, write};
use crate::support::kms::{alias, create_key_command, grant, grant_id, key, rotate, sealed_under, terms};
use crate::support::node::{HOUR_MS, Node, START, namespace};

const NAMES: [&str; 3] = ["a", "b", "c/d"];
const DAY_MS: u64 = 24 * HOUR_MS;

#[derive(Clone, Debug)]
enum Step {
    Create {
        key: u8,
        alias: Option<&'static str>,
    },
    Enable(u8),
    Disable(u8),
    Schedule(u8, u32),
    Cancel(u8),
    Rotation(u8, Option<u32>),
    /// Rotates with the next material number or with a stale one.
    Rotate {
        key: u8,
        is_next: bool,
        kind: RotationKind,
    },
    Grant {
        key: u8,
        id: u32,
        named: bool,
    },
    Revoke {
        key: u8,
        id: u32,
    },
    CreateAlias(&'static str, u8),
    UpdateAlias(&'static str, u8),
    DeleteAlias(&'static str),
    /// Creates a secret or adds a value to it, under a key.
    Write {
        secret: &'static str,
        key: u8,
    },
    /// Runs one rewrap step over all secrets, as the current leader.
    Rewrap(u8),
    Purge {
        days: u64,
    },
    /// Advances the clock by this many days.
    Pass(u64),
    /// Authorizes the next command against a state that is this many log entries old.
    Lag(u64),
    Checkpoint,
}

fn a_key() -> impl Strategy<Value = u8> {
    1..5_u8
}

fn step() -> impl Strategy<Value = Step> {
    let name = || select(&NAMES[..]);
    let kind = select(&[RotationKind::Automatic, RotationKind::OnDemand][..]);
    prop_oneof![
        4 => (a_key(), prop::option::of(name())).prop_map(|(key, alias)| Step::Create { key, alias }),
        2 => a_key().prop_map(Step::Enable),
        3 => a_key().prop_map(Step::Disable),
        3 => (a_key(), 7..31_u32).prop_map(|(key, days)| Step::Schedule(key, days)),
        2 => a_key().prop_map(Step::Cancel),
        2 => (a_key(), prop::option::weighted(0.8, 1..20_u32)).prop_map(|(key, days)| Step::Rotation(key, days)),
        4 => (a_key(), prop::bool::weighted(0.8), kind)
            .prop_map(|(key, is_next, kind)| Step::Rotate { key, is_next, kind }),
        3 => (a_key(), 0..4_u32, any::<bool>()).prop_map(|(key, id, named)| Step::Grant { key, id, named }),
        2 => (a_key(), 0..4_u32).prop_map(|(key, id)| Step::Revoke { key, id }),
        4 => (name(), a_key()).prop_map(|(name, key)| Step::CreateAlias(name, key)),
        3 => (name(), a_key()).prop_map(|(name, key)| Step::UpdateAlias(name, key)),
        2 => name().prop_map(Step::DeleteAlias),
        5 => (name(), a_key()).prop_map(|(secret, key)| Step::Write { secret, key }),
        4 => a_key().prop_map(Step::Rewrap),
        3 => (0..30_u64).prop_map(|days| Step::Purge { days }),
        3 => (0..12_u64).prop_map(Step::Pass),
        2 => (0..4_u64).prop_map(Step::Lag),
        2 => Just(Step::Checkpoint),
    ]
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ModelKeyState {
    Enabled,
    Disabled,
    Going(Timestamp),
}

#[derive(Clone, Debug)]
struct ModelKey {
    state: ModelKeyState,
    materials: u32,
    on_demand: usize,
    /// The rotation period and its start time.
    rotation: Option<(u32, Timestamp)>,
    grants: BTreeMap<u32, bool>,
    changed_at: u64,
    /// Log index of the last change that reduced access to the key.
    narrowed_at: u64,
    /// Log index of the last revocation. The grantee is an account, so it may have applied to any principal.
    revoked_at: u64,
}

#[derive(Debug, PartialEq, Eq)]
enum Expected {
    Done,
    Conflict,
    Refused(KeyRefusal),
}

struct World {
    node: Node,
    keys: BTreeMap<u8, ModelKey>,
    destroyed: BTreeSet<u8>,
    /// Maps each alias name to its key and the log index of its last change.
    aliases: BTreeMap<&'static str, (u8, u64)>,
    /// The key and material number of each version of each secret.
    secrets: BTreeMap<&'static str, Vec<(u8, u32)>>,
    lag: u64,
    checkpoint: state::State,
    store: Records,
}

impl World {
    fn new() -> Self {
        let node = Node::new();
        let checkpoint = node.state.clone();
        let store = records_of(&node.state);
        let (keys, destroyed, aliases, secrets) = Default::default();
        Self { node, keys, destroyed, aliases, secrets, lag: 0, checkpoint, store }
    }

    /// Returns the log index at which the next command is authorized. It is never before bootstrap or the oldest
    /// retained result.
    fn decided_at(&self) -> u64 {
        let oldest = self.node.state.proposals().forgotten_through().max(1);
        self.node.index.saturating_sub(self.lag).max(oldest)
    }

    fn run(&mut self, command: Command) -> Outcome {
        let decided_at = self.decided_at();
        self.lag = 0;
        let proposal = state::Proposal { decided_at, ..self.node.proposal(command) };
        self.node.apply_without_checkpoint(self.node.now, proposal)
    }

    /// Returns whether the key does not exist or has changed since the decision.
    fn is_stale(&self, key: u8) -> bool {
        self.keys.get(&key).is_none_or(|key| key.changed_at > self.decided_at())
    }

    /// Returns the expected result of a change, given the key's state.
    fn allowed(&self, key: u8, while_disabled: bool, while_going: bool) -> Expected {
        match self.keys.get(&key).map(|key| key.state) {
            _ if self.is_stale(key) => Expected::Conflict,
            Some(ModelKeyState::Disabled) if !while_disabled => Expected::Refused(KeyRefusal::Disabled),
            Some(ModelKeyState::Going(_)) if !while_going => Expected::Refused(KeyRefusal::PendingDeletion),
            _ => Expected::Done,
        }
    }

    /// Returns the expected result of a command that encrypts with the key. Changes that only widen access do not
    /// conflict.
    fn allowed_to_use(&self, key: u8) -> Expected {
        match self.keys.get(&key) {
            Some(model) if model.narrowed_at.max(model.revoked_at) > self.decided_at() => Expected::Conflict,
            Some(ModelKey { state: ModelKeyState::Disabled, .. }) => Expected::Refused(KeyRefusal::Disabled),
            Some(ModelKey { state: ModelKeyState::Going(_), .. }) => Expected::Refused(KeyRefusal::PendingDeletion),
            Some(_) => Expected::Done,
            None => Expected::Conflict,
        }
    }

    fn change(&mut self, key_number: u8, change: KeyChange, expected: &Expected, then: impl Fn(&mut ModelKey)) {
        let narrows = matches!(change, KeyChange::Disable | KeyChange::ScheduleDeletion { .. } | KeyChange::Rotate(_));
        let revokes = matches!(change, KeyChange::Revoke(_));
        let outcome = self.run(Command::ChangeKey(ChangeKey { key: key(key_number), change }));
        check(&outcome, expected);
        if let (Expected::Done, Some(model)) = (expected, self.keys.get_mut(&key_number)) {
            let before = format!("{model:?}");
            then(model);
            if format!("{model:?}") != before {
                model.changed_at = self.node.index;
                if narrows {
                    model.narrowed_at = self.node.index;
                }
                if revokes {
                    model.revoked_at = self.node.index;
                }
            }
        }
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Create { key: number, alias: name } => self.create(number, name),
            Step::Enable(key) => {
                let expected = self.allowed(key, true, false);
                self.change(key, KeyChange::Enable, &expected, |model| model.state = ModelKeyState::Enabled);
            }
            Step::Disable(key) => {
                let expected = self.allowed(key, true, false);
                self.change(key, KeyChange::Disable, &expected, |model| model.state = ModelKeyState::Disabled);
            }
            Step::Schedule(key, window_days) => {
                let expected = self.allowed(key, true, false);
                let end = self.node.now.plus_days(window_days);
                let change = KeyChange::ScheduleDeletion { window_days };
                self.change(key, change, &expected, |model| model.state = ModelKeyState::Going(end));
            }
            Step::Cancel(key) => {
                let is_going = self.keys.get(&key).is_some_and(|key| matches!(key.state, ModelKeyState::Going(_)));
                let expected = match self.allowed(key, true, true) {
                    Expected::Done if !is_going => Expected::Refused(KeyRefusal::NotPendingDeletion),
                    expected => expected,
                };
                self.change(key, KeyChange::CancelDeletion, &expected, |model| model.state = ModelKeyState::Disabled);
            }
            Step::Rotation(key, days) => {
                let expected = self.allowed(key, false, false);
                let now = self.node.now;
                self.change(key, KeyChange::Rotation(days), &expected, |model| {
                    let counted_from = model.rotation.map_or(now, |(_, from)| from);
                    model.rotation = days.map(|days| (days, counted_from));
                });
            }
            Step::Rotate { key, is_next, kind } => self.rotate(key, is_next, kind),
            Step::Grant { key, id, named } => self.grant(key, id, named),
            Step::Revoke { key, id } => {
                let is_there = self.keys.get(&key).is_some_and(|key| key.grants.contains_key(&id));
                let expected = if self.is_stale(key) || !is_there { Expected::Conflict } else { Expected::Done };
                self.change(key, KeyChange::Revoke(grant_id(id)), &expected, |model| {
                    model.grants.remove(&id);
                });
            }
            Step::CreateAlias(name, number) => {
                let expected = match self.allowed(number, true, false) {
                    Expected::Done if self.aliases.contains_key(name) => Expected::Refused(KeyRefusal::AliasExists),
                    expected => expected,
                };
                let command = CreateAlias { namespace: namespace(), name: alias(name), key: key(number) };
                check(&self.run(Command::CreateAlias(command)), &expected);
                if expected == Expected::Done {
                    self.aliases.insert(name, (number, self.node.index));
                }
            }
            Step::UpdateAlias(name, number) => self.update_alias(name, number),
            Step::DeleteAlias(name) => {
                let known = self.known_alias(name);
                let expected = if known.is_some() { Expected::Done } else { Expected::Conflict };
                let command = DeleteAlias { namespace: namespace(), name: alias(name) };
                check(&self.run(Command::DeleteAlias(command)), &expected);
                if known.is_some() {
                    self.aliases.remove(name);
                }
            }
            Step::Write { secret, key } => self.write(secret, key),
            Step::Rewrap(key) => self.rewrap(key),
            Step::Purge { days } => self.purge(days),
            Step::Pass(days) => self.node.pass(days * DAY_MS),
            Step::Lag(lag) => self.lag = lag,
            Step::Checkpoint => self.take_checkpoint(),
        }
        self.compare();
    }

    fn create(&mut self, number: u8, name: Option<&'static str>) {
        let create = CreateKey { alias: name.map(alias), ..create_key_command(number) };
        let expected = if self.keys.contains_key(&number) || self.destroyed.contains(&number) {
            Expected::Conflict
        } else if name.is_some_and(|name| self.aliases.contains_key(name)) {
            Expected::Refused(KeyRefusal::AliasExists)
        } else {
            Expected::Done
        };
        check(&self.run(Command::CreateKey(create)), &expected);
        if expected == Expected::Done {
            let changed_at = self.node.index;
            let grants = BTreeMap::new();
            let state = ModelKeyState::Enabled;
            let materials = 1;
            let on_demand = 0;
            let rotation = None;
            let narrowed_at = changed_at;
            let model =
                ModelKey { state, materials, on_demand, rotation, grants, changed_at, narrowed_at, revoked_at: 0 };
            self.keys.insert(number, model);
            self.aliases.extend(name.map(|name| (name, (number, changed_at))));
        }
    }

    fn rotate(&mut self, key: u8, is_next: bool, kind: RotationKind) {
        let Some(model) = self.keys.get(&key).cloned() else {
            return self.change(key, rotate(2, kind), &Expected::Conflict, |_| {});
        };
        let now = self.node.now;
        let is_due = model.rotation.is_some_and(|(days, from)| from.plus_days(days) <= now);
        let number = if is_next { model.materials + 1 } else { model.materials };
        let expected = match self.allowed(key, false, false) {
            Expected::Done if kind == RotationKind::Automatic && !is_due => Expected::Conflict,
            Expected::Done if kind == RotationKind::OnDemand && model.on_demand >= limits::ON_DEMAND_ROTATIONS => {
                Expected::Refused(KeyRefusal::OnDemandRotationQuota)
            }
            Expected::Done if !is_next => Expected::Conflict,
            expected => expected,
        };
        self.change(key, rotate(number, kind), &expected, |model| {
            model.materials += 1;
            model.on_demand += usize::from(kind == RotationKind::OnDemand);
            if let (RotationKind::Automatic, Some((_, from))) = (kind, &mut model.rotation) {
                *from = now;
            }
        });
    }

    fn grant(&mut self, number: u8, id: u32, named: bool) {
        let same_name = self.keys.get(&number).and_then(|key| key.grants.iter().find(|(_, named)| **named));
        let existing = same_name.filter(|_| named).map(|(id, _)| *id);
        let is_taken = self.keys.get(&number).is_some_and(|key| key.grants.contains_key(&id));
        let expected = match self.allowed(number, false, false) {
            Expected::Done if existing.is_none() && is_taken => Expected::Conflict,
            expected => expected,
        };
        let terms = terms(named.then_some("n"), "a", Some("owner"));
        let outcome = self.run(Command::ChangeKey(ChangeKey { key: key(number), change: grant(id, &terms) }));
        check(&outcome, &expected);
        if let (Expected::Done, Some(model)) = (expected, self.keys.get_mut(&number)) {
            let id = existing.unwrap_or(id);
            assert_eq!(outcome, Ok(Applied::Granted { key: key(number), grant: grant_id(id) }));
            model.grants.insert(id, named);
        }
    }

    fn update_alias(&mut self, name: &'static str, number: u8) {
        let known = self.known_alias(name);
        let expected = match (known, self.allowed(number, true, false)) {
            (None, _) => Expected::Conflict,
            (_, expected) => expected,
        };
        let command = UpdateAlias { namespace: namespace(), name: alias(name), key: key(number) };
        check(&self.run(Command::UpdateAlias(command)), &expected);
        if expected == Expected::Done && known.is_some_and(|before| before != number) {
            self.aliases.insert(name, (number, self.node.index));
        }
    }

    /// Returns the alias's key, unless the alias or the key has changed since the decision.
    fn known_alias(&self, name: &str) -> Option<u8> {
        let (number, changed_at) = *self.aliases.get(name)?;
        (changed_at <= self.decided_at() && !self.is_stale(number)).then_some(number)
    }

    fn write(&mut self, secret: &'static str, number: u8) {
        let expected = self.allowed_to_use(number);
        let material = self.keys.get(&number).map_or(1, |key| key.materials);
        let versions = self.secrets.get(secret).map_or(0, Vec::len);
        let value = sealed_under("v", KeyVersion { key: key(number), material });
        let command = if versions == 0 {
            let create = self.node.create_command(secret, "0", None);
            Command::CreateSecret(state::CreateSecret { value: Some(value), ..create })
        } else {
            let put = self.node.put_command(secret, &versions.to_string(), "", "AWSCURRENT");
            Command::PutSecretValue(state::PutSecretValue { value, ..put })
        };
        // The decision also depends on the secret, but nothing else changes it here.
        check(&self.run(command), &expected);
        if expected == Expected::Done {
            self.secrets.entry(secret).or_default().push((number, material));
        }
    }

    fn rewrap(&mut self, number: u8) {
        let id = key(number);
        let job = self.node.state.encryption_key(&id).and_then(|key| self.node.state.rewrap_job(key)).cloned();
        let model = self.keys.get(&number);
        let has_rotated = model.is_some_and(|key| key.materials > 1);
        assert_eq!(job.is_some(), has_rotated);
        let Some(job) = job else { return };
        let mut rewraps = Vec::new();
        for secret in self.node.state.secrets_from(job.cursor) {
            for entry in secret.versions.iter() {
                let by = entry.version.value.as_ref().map(|value| value.wrapped_by());
                if let Some(by) = by.filter(|by| by.key == id && by.material < job.material) {
                    let part = entry.version.part;
                    let wrapped_key = crate::support::kms::bytes("rewrapped");
                    rewraps.push(Rewrap { secret: secret.uid, part, from: by.material, wrapped_key });
                }
            }
        }
        let expected = match self.allowed_to_use(number) {
            Expected::Done if job.finished.is_some() => Expected::Conflict,
            // The checks run in this order: job finished, key state, job step.
            expected => expected,
        };
        let to = KeyVersion { key: id, material: job.material };
        let count = rewraps.len() as u64;
        let step = RewrapDataKeys { to, cursor: job.cursor, next: None, secrets: 1, failed: 0, rewraps };
        let outcome = self.run(Command::RewrapDataKeys(step));
        check(&outcome, &expected);
        if expected == Expected::Done {
            assert_eq!(outcome, Ok(Applied::Rewrapped { count }));
            for (by, material) in self.secrets.values_mut().flatten().filter(|(by, _)| *by == number) {
                assert_eq!(*by, number);
                *material = job.material;
            }
        }
    }

    fn purge(&mut self, days: u64) {
        let not_after = START.plus_days(u32::try_from(days).unwrap());
        let now = self.node.now.min(not_after);
        self.lag = 0;
        let keys = (1..5).map(key).collect();
        self.run(Command::PurgeKeys(PurgeKeys { keys, not_after })).unwrap();
        let gone: Vec<_> =
            self.keys.iter().filter(|(_, key)| matches!(key.state, ModelKeyState::Going(end) if end <= now)).collect();
        for number in gone.into_iter().map(|(number, _)| *number).collect::<Vec<_>>() {
            self.keys.remove(&number);
            self.aliases.retain(|_, (key, _)| *key != number);
            self.destroyed.insert(number);
        }
    }

    fn take_checkpoint(&mut self) {
        write(&mut self.store, self.node.state.changes_since(&self.checkpoint).collect());
        assert_eq!(self.store, records_of(&self.node.state));
        let restarted = rebuilt(self.store.clone()).expect("a checkpoint can be loaded");
        assert_eq!(restarted, self.node.state);
        // Continue as if the node had restarted.
        self.node.state = restarted;
        self.checkpoint = self.node.state.clone();
    }

    /// Asserts that the state matches the model.
    fn compare(&self) {
        let state = &self.node.state;
        for number in 1..5 {
            let found = state.encryption_key(&key(number));
            let model = self.keys.get(&number);
            assert_eq!(found.is_some(), model.is_some(), "key {number}");
            assert_eq!(state.destroyed_key(&key(number)).is_some(), self.destroyed.contains(&number));
            let (Some(found), Some(model)) = (found, model) else { continue };
            let key_state = match found.state {
                KeyState::Enabled => ModelKeyState::Enabled,
                KeyState::Disabled => ModelKeyState::Disabled,
                KeyState::PendingDeletion { ends, .. } => ModelKeyState::Going(ends),
            };
            assert_eq!((key_state, found.newest_material()), (model.state, model.materials), "key {number}");
            let rotation = found.rotation.map(|rotation| (rotation.period_days, rotation.counted_from));
            assert_eq!(rotation, model.rotation, "key {number}");
            assert_eq!((found.changed_at, found.narrowed_at), (model.changed_at, model.narrowed_at), "key {number}");
            let grants: BTreeSet<_> = state.grants_of(&key(number), None).map(|grant| grant.id).collect();
            assert_eq!(grants, model.grants.keys().map(|id| grant_id(*id)).collect());
            let due = state.rotations_due(self.node.now).any(|due| due == key(number));
            let expected = model.state == ModelKeyState::Enabled
                && model.rotation.is_some_and(|(days, from)| from.plus_days(days) <= self.node.now);
            assert_eq!(due, expected, "key {number}");
        }
        let listed: Vec<_> = state.aliases(&namespace(), None).map(|found| (found.name.clone(), found.key)).collect();
        let expected: Vec<_> = self.aliases.iter().map(|(name, (number, _))| (alias(name), key(*number))).collect();
        assert_eq!(listed, expected);
        for (secret, versions) in &self.secrets {
            let kept: Vec<_> = self
                .node
                .secret(secret)
                .versions
                .iter()
                .map(|entry| entry.version.value.as_ref().unwrap().wrapped_by())
                .collect();
            let expected: Vec<_> = versions
                .iter()
                .map(|(number, material)| KeyVersion { key: key(*number), material: *material })
                .collect();
            assert_eq!(kept, expected, "{secret}");
        }
    }
}

#[track_caller]
fn check(outcome: &Outcome, expected: &Expected) {
    let seen = match outcome {
        Ok(_) => Expected::Done,
        Err(Refusal::Conflict) => Expected::Conflict,
        Err(Refusal::Key(refusal)) => Expected::Refused(*refusal),
        other => panic!("{other:?}"),
    };
    assert_eq!(seen, *expected);
}

fn from_env<T: std::str::FromStr>(variable: &str) -> Option<T> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} is not a number")))
}

#[test]
fn random_key_histories_match_model() {
    let cases = 100 * from_env::<u32>("CONCLAVE_TEST_SCALE").unwrap_or(1);
    let seed: u64 = from_env("CONCLAVE_TEST_SEED").unwrap_or_else(|| RandomState::new().hash_one(0));
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let config = Config { cases, failure_persistence: None, ..Config::default() };
    let mut runner = TestRunner::new_with_rng(config, TestRng::from_seed(RngAlgorithm::ChaCha, &bytes));
    let outcome = runner.run(&prop::collection::vec(step(), 1..80), |steps| {
        let mut world = World::new();
        for step in steps.iter() {
            world.step(step);
        }
        world.take_checkpoint();
        Ok(())
    });
    if let Err(error) = outcome {
        let steps = match &error {
            TestError::Fail(_, steps) => format!("{steps:#?}"),
            TestError::Abort(_) => String::new(),
        };
        panic!("{error}\n{steps}\nreplay: CONCLAVE_TEST_SEED={seed} cargo xtask test -p state keys_random");
    }
}
