//! Model-based randomized tests of secrets replicated to several regions, each with its own key. The model tracks which
//! key decrypts which version in which region.
//!
//! `CONCLAVE_TEST_SCALE` multiplies the number of cases. A failure prints the `CONCLAVE_TEST_SEED` that reproduces it.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngAlgorithm, TestError, TestRng, TestRunner};
use state::{
    AddReplicas, ChangeKey, Command, CreateSecret, KeyChange, KeyRefusal, KeyVersion, KmsKeyId, Outcome, Proposal,
    PutSecretValue, Refusal, RegionWrap, RegionWraps, RemoveRegionsFromReplication, ReplicaRegion, ReplicaStatus,
    ReplicaWrap, ReplicateSecretToRegions, Rewrap, RewrapDataKeys, RotationKind, SealedValue, SecretUid,
    StopReplicationToReplica, UpdateSecret, VersionWrap, VersionWraps, WrapForReplica,
};
use types::{Region, StagingLabel};

use crate::records::{Records, rebuilt, records_of, write};
use crate::support::kms::{bytes, key, rotate, sealed_under};
use crate::support::node::{Node, name, namespace_of, token};

const HOME: &str = "us-east-1";
const OTHER_REGIONS: [&str; 2] = ["eu-west-1", "us-west-2"];
const SECRETS: [&str; 2] = ["a", "b"];
const KEYS: u8 = 4;

#[derive(Clone, Debug)]
enum Step {
    /// Creates a secret, optionally with a replica, or adds a value to it.
    Write {
        secret: &'static str,
        key: u8,
        replica: Option<(&'static str, u8)>,
    },
    /// Changes a secret's key and rewraps the versions that can be decrypted.
    ChangeKey {
        secret: &'static str,
        key: u8,
    },
    Replicate {
        secret: &'static str,
        region: &'static str,
        key: u8,
    },
    Remove {
        secret: &'static str,
        region: &'static str,
    },
    Promote {
        secret: &'static str,
        region: &'static str,
    },
    /// Runs the leader's command that adds a replica's missing wrapped keys.
    WrapMissing {
        secret: &'static str,
        region: &'static str,
    },
    Enable(u8),
    Disable(u8),
    Rotate(u8),
    /// Runs one rewrap step over all secrets.
    Rewrap(u8),
    /// Authorizes the next command against a state that is this many log entries old.
    Lag(u64),
    Checkpoint,
}

fn step() -> impl Strategy<Value = Step> {
    let secret = || select(&SECRETS[..]);
    let region = || select(&OTHER_REGIONS[..]);
    let a_key = || 1..=KEYS;
    prop_oneof![
        5 => (secret(), a_key(), prop::option::of((region(), a_key())))
            .prop_map(|(secret, key, replica)| Step::Write { secret, key, replica }),
        3 => (secret(), a_key()).prop_map(|(secret, key)| Step::ChangeKey { secret, key }),
        4 => (secret(), region(), a_key()).prop_map(|(secret, region, key)| Step::Replicate { secret, region, key }),
        1 => (secret(), region()).prop_map(|(secret, region)| Step::Remove { secret, region }),
        1 => (secret(), region()).prop_map(|(secret, region)| Step::Promote { secret, region }),
        3 => (secret(), region()).prop_map(|(secret, region)| Step::WrapMissing { secret, region }),
        3 => a_key().prop_map(Step::Enable),
        3 => a_key().prop_map(Step::Disable),
        2 => a_key().prop_map(Step::Rotate),
        2 => a_key().prop_map(Step::Rewrap),
        2 => (0..3_u64).prop_map(Step::Lag),
        1 => Just(Step::Checkpoint),
    ]
}

/// A key number and a key material number.
type ModelKeyVersion = (u8, u32);

#[derive(Clone, Debug)]
struct ModelVersion {
    own: ModelKeyVersion,
    replicas: BTreeMap<&'static str, ModelKeyVersion>,
}

#[derive(Clone, Debug, Default)]
struct ModelSecret {
    /// The last version is AWSCURRENT, and the one before it is AWSPREVIOUS.
    versions: Vec<ModelVersion>,
    replicas: BTreeMap<&'static str, u8>,
    /// Replicas that were not created because the name was in use.
    not_made: BTreeSet<&'static str>,
    key_changed_at: u64,
}

#[derive(Clone, Debug)]
struct ModelKey {
    enabled: bool,
    materials: u32,
    changed_at: u64,
    narrowed_at: u64,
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
    secrets: BTreeMap<&'static str, ModelSecret>,
    /// Promoted replicas by name and region, with the key that decrypts each version.
    promoted: BTreeMap<(&'static str, &'static str), Vec<ModelKeyVersion>>,
    lag: u64,
    checkpoint: state::State,
    store: Records,
}

fn version_of((number, material): ModelKeyVersion) -> KeyVersion {
    KeyVersion { key: key(number), material }
}

fn region(text: &str) -> Region {
    Region::parse(text).unwrap()
}

impl World {
    fn new() -> Self {
        let mut node = Node::new();
        node.run(Command::BeginHistory(state::BeginHistory { id: [1; 16] })).unwrap();
        let keys = (1..=KEYS).map(|number| {
            node.create_key(number);
            (number, ModelKey { enabled: true, materials: 1, changed_at: node.index, narrowed_at: node.index })
        });
        let keys = keys.collect();
        let checkpoint = node.state.clone();
        let store = records_of(&node.state);
        let (secrets, promoted) = Default::default();
        Self { node, keys, secrets, promoted, lag: 0, checkpoint, store }
    }

    fn decided_at(&self) -> u64 {
        self.node.index.saturating_sub(self.lag).max(1)
    }

    fn run(&mut self, command: Command) -> Outcome {
        let decided_at = self.decided_at();
        self.lag = 0;
        let proposal = Proposal { decided_at, ..self.node.proposal(command) };
        self.node.apply_without_checkpoint(self.node.now, proposal)
    }

    fn is_stale(&self, number: u8) -> bool {
        self.keys[&number].changed_at > self.decided_at()
    }

    fn is_narrowed(&self, number: u8) -> bool {
        self.keys[&number].narrowed_at > self.decided_at()
    }

    fn is_enabled(&self, number: u8) -> bool {
        self.keys[&number].enabled
    }

    /// Returns the key identifier in the form used for a replica region.
    fn named(&self, number: u8) -> Option<KmsKeyId> {
        Some(format!("arn:aws:kms:us-east-1:000000000042:key/{}", key(number)).as_str().into())
    }

    fn newest(&self, number: u8) -> ModelKeyVersion {
        (number, self.keys[&number].materials)
    }

    /// Returns the expected result of a command that wraps and unwraps with these keys.
    fn using(&self, keys: impl IntoIterator<Item = u8>) -> Expected {
        let keys: Vec<u8> = keys.into_iter().collect();
        if keys.iter().any(|key| self.is_narrowed(*key)) {
            return Expected::Conflict;
        }
        match keys.iter().all(|key| self.is_enabled(*key)) {
            true => Expected::Done,
            false => Expected::Refused(KeyRefusal::Disabled),
        }
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Write { secret, key, replica } => match self.secrets.contains_key(secret) {
                true => self.put(secret, key),
                false => self.create(secret, key, replica),
            },
            Step::ChangeKey { secret, key } => self.change_key(secret, key),
            Step::Replicate { secret, region, key } => self.replicate(secret, region, key),
            Step::Remove { secret, region } => self.remove(secret, region),
            Step::Promote { secret, region } => self.promote(secret, region),
            Step::WrapMissing { secret, region } => self.wrap_missing(secret, region),
            Step::Enable(number) => self.change(number, KeyChange::Enable, |key| key.enabled = true),
            Step::Disable(number) => self.change(number, KeyChange::Disable, |key| key.enabled = false),
            Step::Rotate(number) => self.rotate(number),
            Step::Rewrap(number) => self.rewrap(number),
            Step::Lag(lag) => self.lag = lag,
            Step::Checkpoint => self.take_checkpoint(),
        }
        self.compare();
    }

    fn change(&mut self, number: u8, change: KeyChange, then: impl Fn(&mut ModelKey)) {
        let expected = if self.is_stale(number) { Expected::Conflict } else { Expected::Done };
        let narrows = matches!(change, KeyChange::Disable);
        check(&self.run(Command::ChangeKey(ChangeKey { key: key(number), change })), &expected);
        let index = self.node.index;
        let model = self.keys.get_mut(&number).unwrap();
        let before = format!("{model:?}");
        if expected == Expected::Done {
            then(model);
            if format!("{model:?}") != before {
                model.changed_at = index;
                if narrows {
                    model.narrowed_at = index;
                }
            }
        }
    }

    fn rotate(&mut self, number: u8) {
        let expected = match self.using([number]) {
            _ if self.is_stale(number) => Expected::Conflict,
            expected => expected,
        };
        let next = self.keys[&number].materials + 1;
        let change = rotate(next, RotationKind::OnDemand);
        let outcome = self.run(Command::ChangeKey(ChangeKey { key: key(number), change }));
        if matches!(outcome, Err(Refusal::Key(KeyRefusal::OnDemandRotationQuota))) {
            return;
        }
        check(&outcome, &expected);
        if expected == Expected::Done {
            let model = self.keys.get_mut(&number).unwrap();
            model.materials = next;
            model.changed_at = self.node.index;
            model.narrowed_at = self.node.index;
        }
    }

    /// Builds a value under a key, with wrapped keys for the replicas whose keys are usable.
    fn value(&self, number: u8, replicas: &BTreeMap<&'static str, u8>) -> (SealedValue, ModelVersion) {
        let own = self.newest(number);
        let usable = replicas.iter().filter(|(_, key)| self.is_enabled(**key));
        let replica_keys: BTreeMap<_, _> = usable.map(|(region, key)| (*region, self.newest(*key))).collect();
        let wrap = |(to, by): (&&str, &ModelKeyVersion)| RegionWrap {
            region: region(to),
            by: version_of(*by),
            wrapped_key: bytes(&format!("for {to}")),
        };
        let replica_wraps = RegionWraps::new(replica_keys.iter().map(wrap).collect()).unwrap();
        (
            SealedValue { replica_wraps, ..sealed_under("v", version_of(own)) },
            ModelVersion { own, replicas: replica_keys },
        )
    }

    fn create(&mut self, secret: &'static str, number: u8, replica: Option<(&'static str, u8)>) {
        let replicas: BTreeMap<_, _> = replica.into_iter().filter(|(_, key)| self.is_enabled(*key)).collect();
        let (value, version) = self.value(number, &replicas);
        let expected = self.using([number].into_iter().chain(version.replicas.values().map(|by| by.0)));
        let to = |(to, key): (&&str, &u8)| ReplicaRegion {
            region: region(to),
            kms_key_id: self.named(*key),
            key_alias: None,
            wraps: None,
            lacks_key: false,
        };
        let add_replicas = AddReplicas { regions: replicas.iter().map(to).collect(), force: None };
        let create = self.node.create_command(secret, "0", None);
        let create = CreateSecret { value: Some(value), add_replicas, ..create };
        check(&self.run(Command::CreateSecret(create)), &expected);
        if expected == Expected::Done {
            self.secrets.insert(secret, ModelSecret { versions: vec![version], replicas, ..ModelSecret::default() });
        }
    }

    fn put(&mut self, secret: &'static str, number: u8) {
        let model = &self.secrets[secret];
        let (value, version) = self.value(number, &model.replicas);
        let expected = match self.using([number].into_iter().chain(version.replicas.values().map(|by| by.0))) {
            _ if model.key_changed_at > self.decided_at() => Expected::Conflict,
            expected => expected,
        };
        let put = self.node.put_command(secret, &model.versions.len().to_string(), "", "AWSCURRENT");
        check(&self.run(Command::PutSecretValue(PutSecretValue { value, ..put })), &expected);
        if expected == Expected::Done {
            self.secrets.get_mut(secret).unwrap().versions.push(version);
        }
    }

    fn change_key(&mut self, secret: &'static str, number: u8) {
        let Some(model) = self.secrets.get(secret).cloned() else { return };
        let labelled: Vec<usize> = (0..model.versions.len()).rev().take(2).collect();
        let key_of = |at: &usize| model.versions[*at].own.0;
        let (opened, left): (Vec<usize>, Vec<usize>) = labelled.iter().partition(|at| self.is_enabled(key_of(at)));
        let to = self.newest(number);
        let wrap = |at: &usize| VersionWrap {
            version: token(&at.to_string()),
            from: version_of(model.versions[*at].own),
            wrapped_key: opened.contains(at).then(|| bytes("rewrapped")),
        };
        let rewrap = Some(VersionWraps { by: version_of(to), versions: labelled.iter().map(wrap).collect() });
        let expected = match self.using(opened.iter().map(key_of).chain([number])) {
            _ if model.key_changed_at > self.decided_at() => Expected::Conflict,
            // Versions may stay under their old keys only if those keys are unchanged.
            _ if left.iter().map(key_of).any(|key| self.is_stale(key)) => Expected::Conflict,
            expected => expected,
        };
        let command = UpdateSecret {
            kms_key_id: Some(format!("key {number}").as_str().into()),
            rewrap,
            ..self.node.update_command(secret, "999", None)
        };
        check(&self.run(Command::UpdateSecret(command)), &expected);
        if expected == Expected::Done {
            let index = self.node.index;
            let model = self.secrets.get_mut(secret).unwrap();
            model.key_changed_at = index;
            for at in opened {
                model.versions[at].own = to;
            }
        }
    }

    fn replicate(&mut self, secret: &'static str, to: &'static str, number: u8) {
        let Some(model) = self.secrets.get(secret).cloned() else { return };
        if !self.is_enabled(number) {
            // The proposer would reject this request.
            return;
        }
        let by = self.newest(number);
        let wrap = |(at, version): (usize, &ModelVersion)| VersionWrap {
            version: token(&at.to_string()),
            from: version_of(version.own),
            wrapped_key: self.is_enabled(version.own.0).then(|| bytes(&format!("for {to}"))),
        };
        let versions = model.versions.iter().enumerate().map(wrap).collect();
        let is_new = !model.replicas.contains_key(to);
        let changes = model.replicas.get(to) != Some(&number);
        let wraps = changes.then(|| VersionWraps { by: version_of(by), versions });
        let opened = || model.versions.iter().map(|version| version.own.0);
        if changes && !is_new && !opened().all(|key| self.is_enabled(key)) {
            // The proposer also never discards wrapped keys that it cannot replace.
            return;
        }
        let is_void = |key| match self.is_enabled(key) {
            true => self.is_narrowed(key),
            // The key was unusable and must still be unusable.
            false => self.is_stale(key),
        };
        let expected = match model.replicas.get(to) {
            _ if model.key_changed_at > self.decided_at() => Expected::Conflict,
            _ if changes && (opened().any(is_void) || self.is_narrowed(number)) => Expected::Conflict,
            // Otherwise the replica's values would become readable again.
            Some(old) if *old != number && !self.is_enabled(*old) => Expected::Conflict,
            _ => Expected::Done,
        };
        let kms_key_id = self.named(number);
        let region = ReplicaRegion { region: region(to), kms_key_id, key_alias: None, wraps, lacks_key: false };
        let add = AddReplicas { regions: vec![region], force: None };
        let target = self.node.secret(secret).arn.clone();
        let outcome = self.run(Command::ReplicateSecretToRegions(ReplicateSecretToRegions { target, add }));
        check(&outcome, &expected);
        if expected != Expected::Done || model.replicas.get(to) == Some(&number) {
            return;
        }
        let enabled: BTreeSet<u8> = opened().filter(|key| self.is_enabled(*key)).collect();
        let index = self.node.index;
        let is_taken = self.promoted.contains_key(&(secret, to));
        let model = self.secrets.get_mut(secret).unwrap();
        if is_taken {
            model.not_made.insert(to);
            return;
        }
        model.replicas.insert(to, number);
        model.key_changed_at = index;
        for version in model.versions.iter_mut().filter(|version| enabled.contains(&version.own.0)) {
            version.replicas.insert(to, by);
        }
    }

    fn remove(&mut self, secret: &'static str, from: &'static str) {
        if !self.secrets.contains_key(secret) {
            return;
        }
        let target = self.node.secret(secret).arn.clone();
        let command = RemoveRegionsFromReplication { target, regions: vec![region(from)] };
        check(&self.run(Command::RemoveRegionsFromReplication(command)), &Expected::Done);
        let index = self.node.index;
        let model = self.secrets.get_mut(secret).unwrap();
        let was_there = model.replicas.remove(from).is_some();
        if model.not_made.remove(from) || was_there {
            model.key_changed_at = index;
        }
        for version in &mut model.versions {
            version.replicas.remove(from);
        }
    }

    fn promote(&mut self, secret: &'static str, at: &'static str) {
        if !self.secrets.get(secret).is_some_and(|model| model.replicas.contains_key(at)) {
            return;
        }
        let target = self.node.state.secret_named(&namespace_of(at), &name(secret)).unwrap().arn.clone();
        let outcome = self.run(Command::StopReplicationToReplica(StopReplicationToReplica { target }));
        // The last two versions are labelled and must not depend on the primary's key.
        let mut labelled = self.secrets[secret].versions.iter().rev().take(2);
        if labelled.any(|version| !version.replicas.contains_key(at)) {
            return check(&outcome, &Expected::Conflict);
        }
        check(&outcome, &Expected::Done);
        let index = self.node.index;
        let model = self.secrets.get_mut(secret).unwrap();
        model.replicas.remove(at);
        model.key_changed_at = index;
        let wraps = model.versions.iter_mut().filter_map(|version| version.replicas.remove(at));
        self.promoted.insert((secret, at), wraps.collect());
    }

    fn wrap_missing(&mut self, secret: &'static str, at: &'static str) {
        let Some(model) = self.secrets.get(secret).cloned() else { return };
        let Some(number) = model.replicas.get(at).copied().filter(|number| self.is_enabled(*number)) else { return };
        let by = self.newest(number);
        let is_missing = |version: &ModelVersion| !version.replicas.contains_key(at) && self.is_enabled(version.own.0);
        let missing: Vec<usize> = (0..model.versions.len()).filter(|at| is_missing(&model.versions[*at])).collect();
        let wrap = |part: &usize| ReplicaWrap {
            part: *part as u64,
            from: version_of(model.versions[*part].own),
            wrapped_key: bytes("later"),
        };
        let expected = self.using(missing.iter().map(|part| model.versions[*part].own.0).chain([number]));
        let replica = self.node.state.secret_named(&namespace_of(at), &name(secret)).unwrap().uid;
        let command = WrapForReplica { replica, by: version_of(by), wraps: missing.iter().map(wrap).collect() };
        check(&self.run(Command::WrapForReplica(command)), &expected);
        if expected == Expected::Done {
            let model = self.secrets.get_mut(secret).unwrap();
            for part in missing {
                model.versions[part].replicas.insert(at, by);
            }
        }
    }

    fn rewrap(&mut self, number: u8) {
        let id = key(number);
        let Some(job) = self.node.state.rewrap_job(self.node.key(id)).cloned() else { return };
        let state = &self.node.state;
        let mut rewraps = Vec::new();
        for primary in state.secrets_from(SecretUid(0)) {
            for secret in [primary].into_iter().chain(state.materialized_replicas(primary)) {
                for entry in secret.versions.iter() {
                    let Some(used) = state.used_wrap(secret, &entry.version) else { continue };
                    let is_own = secret.uid == primary.uid || !used.is_borrowed;
                    if is_own && used.by.key == id && used.by.material < job.material {
                        let part = entry.version.part;
                        let from = used.by.material;
                        let wrapped_key = bytes("rewrapped");
                        rewraps.push(Rewrap { secret: secret.uid, part, from, wrapped_key });
                    }
                }
            }
        }
        let expected = match self.using([number]) {
            Expected::Done if job.finished.is_some() => Expected::Conflict,
            expected => expected,
        };
        let to = KeyVersion { key: id, material: job.material };
        let count = rewraps.len() as u64;
        let step = RewrapDataKeys { to, cursor: job.cursor, next: None, secrets: 1, failed: 0, rewraps };
        let outcome = self.run(Command::RewrapDataKeys(step));
        check(&outcome, &expected);
        if expected == Expected::Done {
            assert_eq!(outcome, Ok(state::Applied::Rewrapped { count }));
            let renew = |by: &mut ModelKeyVersion| {
                if by.0 == number {
                    by.1 = job.material;
                }
            };
            for version in self.secrets.values_mut().flat_map(|secret| &mut secret.versions) {
                renew(&mut version.own);
                version.replicas.values_mut().for_each(renew);
            }
            self.promoted.values_mut().flatten().for_each(renew);
        }
    }

    fn take_checkpoint(&mut self) {
        write(&mut self.store, self.node.state.changes_since(&self.checkpoint).collect());
        assert_eq!(self.store, records_of(&self.node.state));
        let restarted = rebuilt(self.store.clone()).expect("a checkpoint can be loaded");
        assert_eq!(restarted, self.node.state);
        self.node.state = restarted;
        self.checkpoint = self.node.state.clone();
    }

    /// Returns the key that decrypts each version according to the state, and whether the primary's wrapped key is
    /// used.
    fn seen(&self, at: &str, secret: &str) -> Vec<(KeyVersion, bool)> {
        let state = &self.node.state;
        let secret = state.secret_named(&namespace_of(at), &name(secret)).unwrap();
        let used = secret.versions.iter().map(|entry| state.used_wrap(secret, &entry.version).unwrap());
        used.map(|used| (used.by, used.is_borrowed)).collect()
    }

    fn compare(&self) {
        let state = &self.node.state;
        for (secret, model) in &self.secrets {
            let own: Vec<_> = model.versions.iter().map(|version| (version_of(version.own), false)).collect();
            assert_eq!(self.seen(HOME, secret), own, "{secret}");
            assert_eq!(self.node.secret(secret).key_changed_at, model.key_changed_at, "{secret}");
            let in_sync = state.replication(self.node.secret(secret)).into_iter();
            let in_sync = in_sync.filter(|there| there.status == ReplicaStatus::InSync).map(|there| there.region);
            let replicas: BTreeSet<_> = model.replicas.keys().map(|at| region(at)).collect();
            assert_eq!(in_sync.collect::<BTreeSet<_>>(), replicas, "{secret}");
            for at in model.replicas.keys() {
                let expected = model.versions.iter().map(|version| match version.replicas.get(at) {
                    Some(by) => (version_of(*by), false),
                    None => (version_of(version.own), true),
                });
                assert_eq!(self.seen(at, secret), expected.collect::<Vec<_>>(), "{secret} in {at}");
                let replica = state.secret_named(&namespace_of(at), &name(secret)).unwrap();
                let lacks = model.versions.iter().any(|version| !version.replicas.contains_key(at));
                assert_eq!(state.lacks_wraps(replica), lacks, "{secret} in {at}");
            }
            if let Some(current) = self.node.secret(secret).version_with_label(&StagingLabel::Current) {
                assert_eq!(*current, token(&(model.versions.len() - 1).to_string()));
            }
        }
        for ((secret, at), wraps) in &self.promoted {
            let seen: Vec<_> = self.seen(at, secret).into_iter().map(|(by, _)| by).collect();
            assert_eq!(seen, wraps.iter().map(|by| version_of(*by)).collect::<Vec<_>>(), "{secret} in {at}");
        }
        // No wrapped key is retained for a region without a replica.
        for secret in state.secrets_from(SecretUid(0)) {
            let values = secret.versions.iter().filter_map(|entry| entry.version.value.as_ref());
            let kept: BTreeSet<_> =
                values.flat_map(|value| value.replica_wraps.iter()).map(|wrap| &wrap.region).collect();
            let there: BTreeSet<_> =
                state.materialized_replicas(secret).map(|replica| &replica.namespace.region).collect();
            assert!(kept.is_subset(&there));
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
fn random_region_histories_match_model() {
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
        panic!("{error}\n{steps}\nreplay: CONCLAVE_TEST_SEED={seed} cargo xtask test -p state regions_random");
    }
}
