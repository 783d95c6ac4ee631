//! Randomized tests over sequences of commands.
//!
//! `CONCLAVE_TEST_SCALE` multiplies the number of cases. A failure prints the `CONCLAVE_TEST_SEED` that reproduces it.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngAlgorithm, TestError, TestRng, TestRunner};
use state::{
    Access, AddReplicas, Applied, Bootstrap, CancelRotateSecret, ChangeRotation, Command, CreateSecret, DeleteMode,
    DeleteResourcePolicy, DeleteSecret, Envelope, Forget, Level, Outcome, Proposal, Purge, PutResourcePolicy,
    PutSecretValue, Quota, Refusal, RemoveRegionsFromReplication, ReplicaRegion, ReplicateSecretToRegions,
    RestoreSecret, RotateSecret, Rotation, RotationChange, RotationRules, RotationSchedule, RotationTask, Secret,
    SetQuota, State, StopReplicationToReplica, TagResource, Touch, UntagResource, UpdateSecret,
    UpdateSecretVersionStage, Version, VersionEntry,
};
use types::{
    Namespace, Principal, ProposalId, Region, RotationStep, SecretArn, SecretName, StagingLabel, Tag, Timestamp,
    ValueKind, VersionId, limits,
};

use crate::records::{Records, rebuilt, records_of, write};
use crate::support::node::{
    HOUR_MS, START, account, bootstrap_command, labels, name, namespace_of, refused, sealed, token,
};

const REGIONS: [&str; 2] = ["eu-west-1", "us-east-1"];
/// Replica regions. They overlap with regions that have secrets of their own.
const REPLICA_REGIONS: [&str; 3] = ["eu-west-1", "us-east-1", "us-west-2"];
const NAMES: [&str; 3] = ["a", "b", "prod/c"];
const VALUES: [&str; 3] = ["x", "y", "z"];
const STAGES: [&str; 8] = [
    "AWSCURRENT",
    "AWSCURRENT",
    "AWSPENDING",
    "AWSPREVIOUS",
    "one two",
    "two three",
    "AWSCURRENT AWSPENDING one",
    "AWSPENDING AWSPREVIOUS",
];

const LABELS: [&str; 5] = ["AWSCURRENT", "AWSPENDING", "AWSPREVIOUS", "one", "two"];
const TEXTS: [&str; 3] = ["", "p", "q"];
const TAG_KEYS: [&str; 4] = ["e", "f", "g", "h"];

/// One step of a sequence. Its operands are resolved against the state when it runs.
#[derive(Clone, Debug)]
enum Step {
    Create {
        secret: (&'static str, &'static str),
        token: u8,
        value: Option<Value>,
    },
    Put {
        secret: (&'static str, &'static str),
        token: u8,
        value: Value,
        stages: &'static str,
    },
    Delete {
        secret: (&'static str, &'static str),
        force: bool,
    },
    Update {
        secret: (&'static str, &'static str),
        token: u8,
        description: Option<&'static str>,
        kms_key_id: Option<&'static str>,
        value: Option<Value>,
    },
    Stage {
        secret: (&'static str, &'static str),
        label: &'static str,
        to: Option<u8>,
        from: From,
    },
    Restore {
        secret: (&'static str, &'static str),
    },
    Tag {
        secret: (&'static str, &'static str),
        tags: Vec<(&'static str, &'static str)>,
    },
    Untag {
        secret: (&'static str, &'static str),
        keys: Vec<&'static str>,
    },
    /// Sets a quota to a value that the test never reaches, or to one that is out of bounds.
    Quota {
        quota: Quota,
        value: usize,
    },
    /// Sets or deletes a resource policy.
    Policy {
        secret: (&'static str, &'static str),
        text: Option<&'static str>,
    },
    /// Starts a rotation or only configures it.
    Rotate {
        secret: (&'static str, &'static str),
        token: u8,
        function: Option<&'static str>,
        days: Option<u32>,
        immediately: bool,
    },
    /// Updates a rotation job, using the AWSPENDING version or another one.
    Progress {
        secret: (&'static str, &'static str),
        token: Option<u8>,
        change: RotationChange,
    },
    /// Cancels rotation.
    Cancel {
        secret: (&'static str, &'static str),
    },
    /// Adds or removes replicas.
    Replicate {
        secret: (&'static str, &'static str),
        regions: Vec<&'static str>,
        force: bool,
    },
    Remove {
        secret: (&'static str, &'static str),
        regions: Vec<&'static str>,
    },
    /// Promotes a replica.
    Promote {
        secret: (&'static str, &'static str),
    },
    /// Records reads dated `days` from the leader's clock. Each read selects a version by index.
    Touch {
        days: i64,
        reads: Vec<((&'static str, &'static str), prop::sample::Index)>,
    },
    /// Purges all secrets at a time `days` from the leader's clock.
    Purge {
        days: i64,
    },
    /// Expires results that are this many log entries old.
    Forget(u64),
    /// Replays an earlier envelope.
    Retry(prop::sample::Index),
    /// Adjusts the leader's clock, possibly backwards.
    Clock(i64),
    /// Authorizes subsequent commands against a state that is this many log entries old.
    Lag(u64),
    /// Takes an incremental checkpoint.
    Checkpoint,
}

type Value = (&'static str, bool);

/// The version that the caller claims has the label.
#[derive(Clone, Copy, Debug)]
enum From {
    Nothing,
    Holder,
    Version(u8),
}

fn secret() -> impl Strategy<Value = (&'static str, &'static str)> {
    (select(&REGIONS[..]), select(&NAMES[..]))
}

fn value() -> impl Strategy<Value = Value> {
    (select(&VALUES[..]), prop::bool::weighted(0.2))
}

fn update() -> impl Strategy<Value = Step> {
    let text = || prop::option::of(select(&TEXTS[..]));
    (secret(), 0..12_u8, text(), text(), prop::option::of(value())).prop_map(
        |(secret, token, description, kms_key_id, value)| Step::Update {
            secret,
            token,
            description,
            kms_key_id,
            value,
        },
    )
}

fn stage() -> impl Strategy<Value = Step> {
    let from = prop_oneof![2 => Just(From::Nothing), 3 => Just(From::Holder), 1 => (0..12_u8).prop_map(From::Version)];
    (secret(), select(&LABELS[..]), prop::option::weighted(0.8, 0..12_u8), from)
        .prop_map(|(secret, label, to, from)| Step::Stage { secret, label, to, from })
}

fn rotation_change() -> impl Strategy<Value = RotationChange> {
    let step = || select(&RotationStep::ALL[..]);
    prop_oneof![
        3 => Just(RotationChange::Begin { counted_from: START, until: START }),
        1 => Just(RotationChange::Sample),
        6 => step().prop_map(RotationChange::Done),
        1 => (step(), prop::option::of(Just(START)))
            .prop_map(|(step, retry_at)| RotationChange::Failed { step, reason: "why".into(), message: None, retry_at }),
        1 => Just(RotationChange::Retry),
        1 => Just(RotationChange::RollBack),
        1 => Just(RotationChange::AllowReset),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let few = 0..6_u8;
    let hour = i64::try_from(HOUR_MS).expect("an hour fits in i64");
    prop_oneof![
        4 => (secret(), few.clone(), prop::option::weighted(0.8, value()))
            .prop_map(|(secret, token, value)| Step::Create { secret, token, value }),
        8 => (secret(), 0..12_u8, value(), select(&STAGES[..]))
            .prop_map(|(secret, token, value, stages)| Step::Put { secret, token, value, stages }),
        2 => (secret(), any::<bool>()).prop_map(|(secret, force)| Step::Delete { secret, force }),
        4 => update(),
        6 => stage(),
        1 => secret().prop_map(|secret| Step::Restore { secret }),
        2 => (secret(), prop::collection::btree_map(select(&TAG_KEYS[..]), select(&TEXTS[..]), 0..3))
            .prop_map(|(secret, tags)| Step::Tag { secret, tags: tags.into_iter().collect() }),
        2 => (secret(), prop::collection::vec(select(&TAG_KEYS[..]), 0..3))
            .prop_map(|(secret, keys)| Step::Untag { secret, keys }),
        1 => (select(Quota::ALL), 0..3_usize).prop_map(|(quota, more)| {
            let default = quota.default_value();
            let highest = *quota.bounds().end();
            Step::Quota { quota, value: [default, highest, highest + 1][more] }
        }),
        3 => (secret(), prop::option::weighted(0.7, select(&VALUES[..])))
            .prop_map(|(secret, text)| Step::Policy { secret, text }),
        4 => (secret(), few.clone(), prop::option::weighted(0.8, select(&TEXTS[1..])), prop::option::of(1..3_u32), any::<bool>())
            .prop_map(|(secret, token, function, days, immediately)| {
                Step::Rotate { secret, token, function, days, immediately }
            }),
        1 => secret().prop_map(|secret| Step::Cancel { secret }),
        6 => (secret(), prop::option::weighted(0.2, few), rotation_change())
            .prop_map(|(secret, token, change)| Step::Progress { secret, token, change }),
        4 => (secret(), prop::collection::vec(select(&REPLICA_REGIONS[..]), 1..3), any::<bool>())
            .prop_map(|(secret, regions, force)| Step::Replicate { secret, regions, force }),
        2 => (secret(), prop::collection::vec(select(&REPLICA_REGIONS[..]), 1..3))
            .prop_map(|(secret, regions)| Step::Remove { secret, regions }),
        2 => secret().prop_map(|secret| Step::Promote { secret }),
        3 => (-1..3_i64, prop::collection::vec((secret(), any::<prop::sample::Index>()), 0..4))
            .prop_map(|(days, reads)| Step::Touch { days, reads }),
        2 => (-3..12_i64).prop_map(|days| Step::Purge { days }),
        1 => (0..20_u64).prop_map(Step::Forget),
        3 => any::<prop::sample::Index>().prop_map(Step::Retry),
        2 => (-hour..3 * hour).prop_map(Step::Clock),
        1 => (0..20_u64).prop_map(Step::Lag),
        2 => Just(Step::Checkpoint),
    ]
}

/// Two nodes that share a log, a store of incremental checkpoints, and the outcome of each proposal.
struct World {
    one: State,
    two: State,
    index: u64,
    now: Timestamp,
    lag: u64,
    sent: Vec<Envelope>,
    outcomes: BTreeMap<ProposalId, Outcome>,
    /// The log index of the last change to each policy.
    policies: BTreeMap<SecretArn, u64>,
    checkpoint: State,
    store: Records,
}

impl World {
    fn new() -> Self {
        let empty = State::default();
        let mut world = Self {
            one: empty.clone(),
            two: empty.clone(),
            index: 0,
            now: START,
            lag: 0,
            sent: Vec::new(),
            outcomes: BTreeMap::new(),
            policies: BTreeMap::new(),
            store: records_of(&empty),
            checkpoint: empty,
        };
        let mut bootstrap =
            world.envelope(Command::Bootstrap(Bootstrap { level: Level::NEWEST, ..bootstrap_command() }));
        bootstrap.proposal.principal = Principal::System;
        world.apply(bootstrap);
        let begin = world.envelope(Command::BeginHistory(state::BeginHistory { id: [1; 16] }));
        world.apply(begin);
        world
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Create { secret, token, value } => self.create(secret, token, value),
            Step::Put { secret, token: number, value, stages } => {
                let target = self.target(secret);
                let value = self.value(value);
                let command = PutSecretValue {
                    target,
                    token: token(&number.to_string()),
                    value,
                    stages: labels(stages),
                    expected_current: None,
                };
                self.apply(self.envelope(Command::PutSecretValue(command)));
            }
            Step::Delete { secret, force } => {
                let mode = if force { DeleteMode::Force } else { DeleteMode::Window { days: 7 } };
                self.apply(self.envelope(Command::DeleteSecret(DeleteSecret {
                    target: self.target(secret),
                    mode,
                    expected_current: None,
                })));
            }
            Step::Update { secret, token: number, description, kms_key_id, value } => {
                let command = UpdateSecret {
                    target: self.target(secret),
                    token: token(&number.to_string()),
                    description: description.map(Into::into),
                    kms_key_id: kms_key_id.map(Into::into),
                    key_alias: None,
                    value: value.map(|value| self.value(value)),
                    rewrap: None,
                    expected_current: None,
                };
                self.apply(self.envelope(Command::UpdateSecret(command)));
            }
            Step::Stage { secret, label, to, from } => self.stage(secret, label, to, from),
            Step::Restore { secret } => {
                let command = RestoreSecret { target: self.target(secret), resume_rotation: false };
                self.apply(self.envelope(Command::RestoreSecret(command)));
            }
            Step::Tag { secret, ref tags } => {
                let tag = |(key, value): &(&str, &str)| Tag { key: (*key).into(), value: (*value).into() };
                let command = TagResource { target: self.target(secret), tags: tags.iter().map(tag).collect() };
                self.apply(self.envelope(Command::TagResource(command)));
            }
            Step::Untag { secret, ref keys } => {
                let keys = keys.iter().map(|key| (*key).into()).collect();
                let command = UntagResource { target: self.target(secret), keys };
                self.apply(self.envelope(Command::UntagResource(command)));
            }
            Step::Quota { quota, value } => {
                let before = self.one.quota(quota);
                let envelope = self.envelope(Command::SetQuota(SetQuota { quota, value }));
                let proposal = envelope.proposal.id;
                self.apply(envelope);
                let is_done = self.outcomes.get(&proposal) == Some(&Ok(Applied::QuotaSet));
                assert!(!is_done || quota.bounds().contains(&value));
                assert_eq!(self.one.quota(quota), if is_done { value } else { before });
            }
            Step::Policy { secret, text } => self.policy(secret, text),
            Step::Rotate { secret, token: number, function, days, immediately } => {
                let command = RotateSecret {
                    target: self.target(secret),
                    token: token(&number.to_string()),
                    function: function.map(Into::into),
                    rules: days
                        .map(|days| RotationRules { schedule: RotationSchedule::AfterDays(days), duration: None }),
                    immediately,
                    retire_after_seconds: None,
                };
                self.apply(self.envelope(Command::RotateSecret(command)));
            }
            Step::Progress { secret, token: number, ref change } => {
                let target = self.target(secret);
                let job = self.one.secret_by_arn(&target).and_then(|secret| self.one.rotation_job(secret.uid));
                let named = number.map(|number| token(&number.to_string()));
                let token = named.or_else(|| job.map(|job| job.token.clone())).unwrap_or_else(|| token("1"));
                let rotation = self.one.secret_by_arn(&target).and_then(|secret| secret.rotation.clone());
                let change = match (change, rotation) {
                    (RotationChange::Begin { until, .. }, Some(rotation)) => {
                        RotationChange::Begin { counted_from: rotation.counted_from, until: *until }
                    }
                    _ => change.clone(),
                };
                self.apply(self.envelope(Command::ChangeRotation(ChangeRotation { target, token, change })));
            }
            Step::Cancel { secret } => {
                let command = CancelRotateSecret { target: self.target(secret) };
                self.apply(self.envelope(Command::CancelRotateSecret(command)));
            }
            Step::Replicate { secret, ref regions, force } => {
                let force = force.then(|| regions.iter().map(|region| self.target((*region, secret.1))).collect());
                let command = ReplicateSecretToRegions { target: self.target(secret), add: replicas(regions, force) };
                self.apply(self.envelope(Command::ReplicateSecretToRegions(command)));
            }
            Step::Remove { secret, ref regions } => {
                let regions = regions.iter().map(|region| Region::parse(region).unwrap()).collect();
                let command = RemoveRegionsFromReplication { target: self.target(secret), regions };
                self.apply(self.envelope(Command::RemoveRegionsFromReplication(command)));
            }
            Step::Promote { secret } => {
                let command = StopReplicationToReplica { target: self.target(secret) };
                self.apply(self.envelope(Command::StopReplicationToReplica(command)));
            }
            Step::Touch { days, ref reads } => self.touch(days, reads),
            Step::Purge { days } => self.purge(days),
            Step::Forget(age) => {
                let results_through = self.index.saturating_sub(age);
                self.apply(self.envelope(Command::Forget(Forget { results_through })));
            }
            Step::Retry(which) => {
                let envelope = which.get(&self.sent).clone();
                self.apply(envelope);
            }
            Step::Clock(ms) => self.now = Timestamp::from_millis(self.now.as_millis().saturating_add_signed(ms)),
            Step::Lag(entries) => self.lag = entries,
            Step::Checkpoint => self.checkpoint(),
        }
    }

    fn create(&mut self, secret: (&str, &str), number: u8, value: Option<Value>) {
        let (namespace, name) = names(secret);
        let command = CreateSecret {
            arn: SecretArn::new(&namespace, &name, &format!("{:06}", self.index)),
            namespace,
            name,
            token: token(&number.to_string()),
            description: None,
            key_alias: None,
            kms_key_id: None,
            tags: Vec::new(),
            value: value.map(|value| self.value(value)),
            add_replicas: replicas(&["us-west-2"][..usize::from(number) % 2], None),
        };
        self.apply(self.envelope(Command::CreateSecret(command)));
    }

    fn stage(&mut self, secret: (&str, &str), label: &str, to: Option<u8>, from: From) {
        let target = self.target(secret);
        let label = StagingLabel::parse(label).unwrap();
        let remove_from = match from {
            From::Nothing => None,
            From::Holder => {
                self.one.secret_by_arn(&target).and_then(|secret| secret.version_with_label(&label)).cloned()
            }
            From::Version(number) => Some(token(&number.to_string())),
        };
        let move_to = to.map(|number| token(&number.to_string()));
        let command = UpdateSecretVersionStage { target, label, move_to, remove_from };
        self.apply(self.envelope(Command::UpdateSecretVersionStage(command)));
    }

    fn policy(&mut self, secret: (&str, &str), text: Option<&str>) {
        let target = self.target(secret);
        let command = match text {
            Some(text) => Command::PutResourcePolicy(PutResourcePolicy { target, policy: text.into() }),
            None => Command::DeleteResourcePolicy(DeleteResourcePolicy { target }),
        };
        self.apply(self.envelope(command));
    }

    fn touch(&mut self, days: i64, reads: &[((&str, &str), prop::sample::Index)]) {
        let read = |(secret, at): &((&str, &str), prop::sample::Index)| {
            let secret = self.one.secret_by_arn(&self.target(*secret))?;
            // An index past the end stands for a deleted version.
            let part = secret.versions.get(at.index(secret.versions.len() + 1)).map_or(99, |entry| entry.version.part);
            Some(Access { secret: secret.uid, part })
        };
        let entries = reads.iter().filter_map(read).collect();
        let day = self.days_from_now(days).start_of_day();
        self.apply(self.envelope(Command::Touch(Touch { day, entries })));
    }

    fn purge(&mut self, days: i64) {
        let secrets = self.one.namespaces().flat_map(|(_, index)| index.by_creation.clone()).collect();
        let not_after = self.days_from_now(days);
        // The leader's clock may be the one that is behind.
        let stamped = self.days_from_now(days / 2);
        let envelope = self.envelope(Command::Purge(Purge { secrets, not_after }));
        let ends = |state: &State| {
            let uids: Vec<_> = state.due(Timestamp::from_millis(u64::MAX)).collect();
            uids.into_iter().map(|uid| state.secret(uid).and_then(|s| s.deletion).unwrap().due).collect::<Vec<_>>()
        };
        let mut expected = ends(&self.one);
        expected.retain(|end| *end > stamped.min(not_after));
        let known = known_before(&self.one, &envelope.proposal)
            || envelope.proposal.decided_at < self.one.proposals().forgotten_through();
        self.apply(Envelope { stamped, ..envelope });
        assert!(known || ends(&self.one) == expected);
    }

    fn days_from_now(&self, days: i64) -> Timestamp {
        Timestamp::from_millis(self.now.as_millis().saturating_add_signed(days * 86_400_000))
    }

    fn value(&self, (text, binary): Value) -> state::SealedValue {
        sealed(text, if binary { ValueKind::Binary } else { ValueKind::String }, self.index)
    }

    /// Returns the secret's ARN, or an unused ARN if it does not exist.
    fn target(&self, secret: (&str, &str)) -> SecretArn {
        let (namespace, name) = names(secret);
        let found = self.one.secret_named(&namespace, &name).map(|secret| secret.arn.clone());
        found.unwrap_or_else(|| SecretArn::new(&namespace, &name, "nobody"))
    }

    fn envelope(&self, command: Command) -> Envelope {
        let mut proposal = [0xAA; 16];
        proposal[..8].copy_from_slice(&(self.index + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15).to_le_bytes());
        let id = ProposalId(proposal);
        let principal = Principal::Root(account());
        let proposal = Proposal { id, principal, decided_at: self.index.saturating_sub(self.lag), command };
        Envelope { proposal, stamped: self.now }
    }

    fn apply(&mut self, envelope: Envelope) {
        self.index += 1;
        let before = self.one.clone();
        let outcome = self.one.apply(self.index, envelope.clone());
        assert_eq!(self.two.apply(self.index, envelope.clone()), outcome, "the replicas returned different outcomes");
        assert_eq!(self.one.invariants(), Ok(()));
        assert_eq!(self.one.time(), before.time().max(envelope.stamped));
        assert!(self.one.proposals().len() <= limits::PROPOSAL_RESULTS);
        self.check_outcome(&before, &envelope.proposal, &outcome);
        self.check_secrets(&before);
        self.check_policies(&before, &envelope.proposal, &outcome);
        self.sent.push(envelope);
    }

    /// Checks that a proposal always has the same outcome until its result expires, and that only the first attempt
    /// changes a secret.
    fn check_outcome(&mut self, before: &State, proposal: &Proposal, outcome: &Outcome) {
        let known = self.outcomes.get(&proposal.id);
        if *outcome == Err(Refusal::Forgotten) {
            assert!(proposal.decided_at < before.proposals().forgotten_through());
        } else if let Some(known) = known {
            assert_eq!(outcome, known, "a retry returned a different outcome");
        }
        if known.is_some() || outcome.is_err() {
            assert_eq!(secrets(before), secrets(&self.one), "a rejected or repeated command changed the state");
        }
        if *outcome != Err(Refusal::Forgotten) {
            self.outcomes.entry(proposal.id).or_insert_with(|| outcome.clone());
        }
        if known_or_forgotten(known_before(before, proposal), outcome) || *outcome == Err(Refusal::Conflict) {
            return;
        }
        self.check_rotation(before, proposal, outcome);
        match &proposal.command {
            Command::PutSecretValue(put) => self.check_write(before, outcome, &put.target, &put.token, &put.value),
            Command::UpdateSecret(UpdateSecret { target, token, value: Some(value), .. }) => {
                self.check_write(before, outcome, target, token, value);
            }
            Command::UpdateSecretVersionStage(update) => self.check_stage(before, outcome, update),
            _ => {}
        }
    }

    /// Checks the result of a write with a token against the previous state.
    fn check_write(
        &self,
        before: &State,
        outcome: &Outcome,
        target: &SecretArn,
        token: &VersionId,
        value: &state::SealedValue,
    ) {
        let Some(secret) = before.secret_by_arn(target) else { return };
        if secret.is_scheduled_for_deletion() || before.is_replica(secret) {
            return assert!(outcome.is_err());
        }
        let stored = secret.version(token).and_then(|entry| entry.version.value.as_ref());
        let after = &self.one.secret_by_arn(target).expect("a write removes nothing");
        match stored {
            Some(stored) if stored.fingerprint == value.fingerprint => {
                assert_eq!(written_version(outcome), Some(token));
                assert_eq!(*after, secret);
            }
            Some(_) => assert!(refused(outcome).1.starts_with("You can't use ClientRequestToken ")),
            None => {
                assert_eq!(written_version(outcome), Some(token));
                let now = after.version(token).and_then(|entry| entry.version.value.as_ref());
                assert_eq!(now, Some(value));
            }
        }
    }

    /// Checks that a successful move specified the label's previous version and attached the label to the requested
    /// version.
    fn check_stage(&self, before: &State, outcome: &Outcome, update: &UpdateSecretVersionStage) {
        if outcome.is_err() {
            return;
        }
        let UpdateSecretVersionStage { target, label, move_to, remove_from } = update;
        let old = before.secret_by_arn(target).expect("a move of what exists");
        let new = self.one.secret_by_arn(target).expect("a move removes nothing");
        assert_eq!(new.version_with_label(label), move_to.as_ref());
        let was = old.version_with_label(label);
        assert!(was.is_none() || was == remove_from.as_ref() || was == move_to.as_ref());
        let others = |secret: &Secret| {
            let moved_along = |known: &StagingLabel| {
                known == label || (*label == StagingLabel::Current && *known == StagingLabel::Previous)
            };
            secret.labels.iter().filter(|(known, _)| !moved_along(known)).cloned().collect::<Vec<_>>()
        };
        assert_eq!(others(old), others(new));
        if *label == StagingLabel::Current && was != move_to.as_ref() {
            assert_eq!(new.version_with_label(&StagingLabel::Previous), was);
        }
    }

    /// Checks that only rotation commands change the rotation configuration, and that rotations end when they must.
    fn check_rotation(&self, before: &State, proposal: &Proposal, outcome: &Outcome) {
        let Some(old) = proposal.command.target().and_then(|target| before.secret_by_arn(target)) else { return };
        let Some(new) = self.one.secret_by_arn(&old.arn) else { return };
        if let Command::RotateSecret(command) = &proposal.command
            && outcome.is_ok()
            && old.version(&command.token).is_none()
        {
            let rotation = new.rotation.as_deref().expect("it is configured");
            assert!(
                rotation.enabled && command.function.as_ref().is_none_or(|function| *function == rotation.function)
            );
            assert!(command.rules.is_none() || command.rules == rotation.rules);
            // A cancelled rotation resumes.
            let left =
                old.pending_rotation().filter(|_| old.rotation.as_deref().is_some_and(|rotation| !rotation.enabled));
            assert_eq!(old.pending_rotation(), left);
            assert_eq!(new.pending_rotation(), left.or_else(|| command.immediately.then_some(&command.token)));
            let created = new.version(&command.token).filter(|_| command.immediately);
            assert!(created.is_none_or(|entry| entry.version.value.is_none()));
            assert_eq!(new.version_with_label(&StagingLabel::Current), old.version_with_label(&StagingLabel::Current));
        }
        let configures = matches!(
            proposal.command,
            Command::RotateSecret(_)
                | Command::CancelRotateSecret(_)
                | Command::StopReplicationToReplica(_)
                | Command::ChangeRotation(_)
                | Command::DeleteSecret(_)
        );
        let (Some(was), Some(is)) = (old.rotation.as_deref(), new.rotation.as_deref()) else {
            assert!(configures || old.rotation == new.rotation);
            return;
        };
        let was_on = (was.enabled, &was.function, &was.rules);
        let is_on = (is.enabled, &is.function, &is.rules);
        assert!(configures || was_on == is_on, "a configuration has changed");
        if was.last_rotated != is.last_rotated {
            assert!(
                old.pending_rotation().is_some()
                    && old.pending_rotation() == new.version_with_label(&StagingLabel::Current)
            );
            assert_eq!(is.last_rotated, Some(is.counted_from));
        }
    }

    /// Checks that surviving secrets keep their values, and that every change advances the last-changed date.
    fn check_secrets(&self, before: &State) {
        for (_, index) in before.namespaces() {
            for uid in &index.by_creation {
                let (Some(old), Some(new)) = (before.secret(*uid), self.one.secret(*uid)) else { continue };
                assert!(unread(old) == unread(new) || old.last_changed < new.last_changed);
                assert!(old.last_accessed <= new.last_accessed && new.last_accessed <= Some(self.one.time()));
                assert!(new.labels.len() <= limits::STAGING_LABELS_PER_SECRET + 3);
                assert!(new.versions.len() <= limits::VERSIONS_PER_SECRET);
                for entry in old.versions.iter() {
                    let Some(stored) = new.version(&entry.version.id) else {
                        let rotations = before.rotations();
                        let mut tests = rotations.jobs().filter(|job| job.task == RotationTask::Test);
                        assert!(tests.any(|job| job.token == entry.version.id), "a version is gone");
                        continue;
                    };
                    let filled = entry.version.value.is_none().then(|| stored.version.value.clone()).flatten();
                    // The author is the writer of the first value. Level 1 does not store authors.
                    let may_have_other_author = filled.is_some() || self.one.level() == Level::FIRST;
                    let expected = Version {
                        author: if may_have_other_author { &stored.version } else { &entry.version }.author.clone(),
                        value: entry.version.value.clone().or(filled),
                        sealed_under: stored.version.sealed_under.clone(),
                        ..(*entry.version).clone()
                    };
                    if entry.version.value.is_some() {
                        let was = before.sealed_under(old, &entry.version);
                        let is = self.one.sealed_under(new, &stored.version);
                        assert_eq!(was, is, "a value can no longer be decrypted");
                    }
                    assert_eq!(*stored.version, expected, "a version has changed");
                    assert!(entry.last_accessed <= stored.last_accessed && stored.last_accessed <= new.last_accessed);
                }
            }
        }
    }

    /// Checks that only policy commands change a policy, and that commands authorized before a change are not applied.
    fn check_policies(&mut self, before: &State, proposal: &Proposal, outcome: &Outcome) {
        let fresh = !known_or_forgotten(known_before(before, proposal), outcome);
        let target = proposal.command.target();
        if fresh && let Some(changed_at) = target.and_then(|target| self.policies.get(target)) {
            assert!(outcome.is_err() || *changed_at <= proposal.decided_at, "a stale authorization was applied");
        }
        let requested = match &proposal.command {
            Command::PutResourcePolicy(put) => Some((&put.target, Some(&put.policy))),
            Command::DeleteResourcePolicy(delete) => Some((&delete.target, None)),
            _ => None,
        };
        for (_, index) in self.one.namespaces() {
            for uid in &index.by_creation {
                let secret = self.one.secret(*uid).expect("an index refers only to existing records");
                if self.one.is_replica(secret) {
                    continue;
                }
                let old = before.resource_policy(secret);
                let new = self.one.resource_policy(secret);
                let requested = requested.filter(|(target, _)| **target == secret.arn && fresh && outcome.is_ok());
                assert_eq!(new, requested.map_or(old, |(_, text)| text));
                if old != new {
                    self.policies.insert(secret.arn.clone(), self.index);
                }
            }
        }
    }

    fn checkpoint(&mut self) {
        write(&mut self.store, self.one.changes_since(&self.checkpoint).collect());
        assert_eq!(self.store, records_of(&self.one));
        self.checkpoint = self.one.clone();
        // From here on, the second node runs as if it had restarted from its checkpoint.
        self.two = rebuilt(self.store.clone()).expect("a checkpoint can be loaded");
        assert_eq!(self.one, self.two);
    }
}

/// Returns the secret without the fields that can change unnoticed: its last-accessed dates, and a rotation's permission
/// to reset the password.
fn unread(secret: &Secret) -> Secret {
    let rotation = secret.rotation.as_deref().map(|rotation| Rotation { reset_token: None, ..rotation.clone() }.into());
    let versions = secret.versions.iter().map(|entry| VersionEntry::new(entry.version.clone(), None)).collect();
    Secret { last_accessed: None, versions, rotation, ..secret.clone() }
}

fn names((region, secret): (&str, &str)) -> (Namespace, SecretName) {
    (namespace_of(region), name(secret))
}

fn replicas(regions: &[&str], force: Option<Vec<SecretArn>>) -> AddReplicas {
    let mut to: Vec<_> = regions.iter().map(|region| Region::parse(region).unwrap()).collect();
    to.sort();
    to.dedup();
    AddReplicas {
        regions: to
            .into_iter()
            .map(|region| ReplicaRegion { region, kms_key_id: None, key_alias: None, wraps: None, lacks_key: false })
            .collect(),
        force,
    }
}

fn known_before(before: &State, proposal: &Proposal) -> bool {
    before.proposals().result(&proposal.id).is_some()
}

fn known_or_forgotten(known: bool, outcome: &Outcome) -> bool {
    known || *outcome == Err(Refusal::Forgotten)
}

fn written_version(outcome: &Outcome) -> Option<&VersionId> {
    match outcome {
        Ok(Applied::Written { version, .. }) => version.as_ref(),
        _ => None,
    }
}

/// Returns all records except log time and proposal results.
fn secrets(state: &State) -> Vec<(state::RecordKey, state::Record)> {
    let is_secret = |(key, _): &(state::RecordKey, _)| {
        use state::RecordKind::{ResourcePolicy, Secret, Version};
        matches!(key.kind, Secret | Version | ResourcePolicy)
    };
    state.records().filter(is_secret).collect()
}

fn from_env<T: std::str::FromStr>(variable: &str) -> Option<T> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} is not a number")))
}

#[test]
fn random_commands_preserve_guarantees() {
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
        world.checkpoint();
        Ok(())
    });
    if let Err(error) = outcome {
        let steps = match &error {
            TestError::Fail(_, steps) => format!("{steps:#?}"),
            TestError::Abort(_) => String::new(),
        };
        panic!("{error}\n{steps}\nreplay: CONCLAVE_TEST_SEED={seed} cargo xtask test -p state random");
    }
}
