//! Conformance suite for [`StateStore`] implementations. Any store that passes can replace the current one.

use state::{
    Bootstrap, Command, CreateSecret, DeleteMode, DeleteSecret, Envelope, Level, Proposal, PutSecretValue, SealedValue,
    State,
};
use types::{
    AccessKeyId, AccountId, KeyId, Namespace, NodeId, Principal, ProposalId, Region, SecretArn, SecretName,
    StagingLabel, Tag, Timestamp, ValueKind, VersionId,
};

use super::{LoadedCheckpoint, StateStore, StateStoreError};
use crate::head::Head;
use crate::log::LogId;

/// Cluster versions whose checkpoints are plain and compressed.
pub(crate) const LEVELS: [Level; 2] = [Level::FIRST, Level::NEWEST];

/// A location where a store can be opened repeatedly.
pub trait StateStoreFixture {
    type Store: StateStore;

    /// Opens the store. Any previous instance has been dropped.
    fn open(&self) -> Result<(Self::Store, Option<LoadedCheckpoint>), StateStoreError>;
}

/// Runs all checks, each with a fresh fixture.
///
/// # Panics
/// If the store violates its contract.
pub fn check_all<P: StateStoreFixture>(fresh: impl Fn() -> P) {
    new_store_has_no_checkpoint(&fresh());
    for level in LEVELS {
        checkpoint_survives_reopen(&fresh(), level);
        reopened_store_accepts_checkpoints(&fresh(), level);
        checkpoint_replaces_all_records(&fresh(), level);
        empty_checkpoint_advances_head(&fresh(), level);
        rewrite_preserves_state(&fresh(), level);
    }
}

fn new_store_has_no_checkpoint(fixture: &impl StateStoreFixture) {
    for _ in 0..2 {
        let (_store, loaded) = fixture.open().expect("a new store opens");
        assert_eq!(loaded, None);
    }
}

fn checkpoint_survives_reopen(fixture: &impl StateStoreFixture, level: Level) {
    let mut history = History::at_level(1, level);
    let (store, _) = fixture.open().expect("a new store opens");
    store.checkpoint(&history.run(50), history.head()).expect("the checkpoint is written");
    drop(store);
    expect_loaded(fixture, &history);
    expect_loaded(fixture, &history);
}

fn rewrite_preserves_state(fixture: &impl StateStoreFixture, level: Level) {
    let mut history = History::at_level(9, level);
    let (store, _) = fixture.open().expect("a new store opens");
    store.checkpoint(&history.run(50), history.head()).expect("the checkpoint is written");
    store.checkpoint(&history.state, history.head()).expect("the checkpoint is rewritten");
    assert_eq!(store.retained_data().from, history.head().last.index);
    store.checkpoint(&history.run(5), history.head()).expect("the checkpoint is written");
    drop(store);
    expect_loaded(fixture, &history);
}

fn reopened_store_accepts_checkpoints(fixture: &impl StateStoreFixture, level: Level) {
    let mut history = History::at_level(3, level);
    for _ in 0..5 {
        let (store, _) = fixture.open().expect("the store opens");
        history.run(40);
        store.checkpoint(&history.state, history.head()).expect("the checkpoint is written");
        drop(store);
        expect_loaded(fixture, &history);
    }
}

fn checkpoint_replaces_all_records(fixture: &impl StateStoreFixture, level: Level) {
    let mut old = History::at_level(4, level);
    let mut new = History::at_level(5, level);
    let (store, _) = fixture.open().expect("a new store opens");
    store.checkpoint(&old.run(50), old.head()).expect("the checkpoint is written");
    store.checkpoint(&new.run(60), new.head()).expect("the checkpoint is written");
    drop(store);
    expect_loaded(fixture, &new);
}

fn empty_checkpoint_advances_head(fixture: &impl StateStoreFixture, level: Level) {
    let mut history = History::at_level(6, level);
    let (store, _) = fixture.open().expect("a new store opens");
    let state = history.run(10);
    store.checkpoint(&state, history.head()).expect("the checkpoint is written");
    history.index += 1;
    store.checkpoint(&state, history.head()).expect("the checkpoint is written");
    drop(store);
    expect_loaded(fixture, &history);
}

fn expect_loaded(fixture: &impl StateStoreFixture, history: &History) {
    let (_store, loaded) = fixture.open().expect("the store opens");
    let loaded = loaded.expect("the store has a checkpoint");
    assert_eq!(loaded.head, history.head());
    assert!(loaded.state == history.state, "the loaded state differs from the written one");
    assert_eq!(crate::digest(&loaded.state), crate::digest(&history.state));
}

/// Time between commands. It is long enough for proposal results to expire, so that the tests also cover record
/// removal.
const STEP_MS: u64 = 20_000;

/// A seeded pseudorandom sequence of commands and the state that they produce.
#[derive(Clone)]
pub(crate) struct History {
    pub(crate) state: State,
    pub(crate) index: u64,
    level: Level,
    seed: u64,
    draws: u64,
    secrets: Vec<SecretArn>,
}

impl History {
    #[cfg(test)]
    pub(crate) fn new(seed: u64) -> Self {
        Self::at_level(seed, Level::FIRST)
    }

    pub(crate) fn at_level(seed: u64, level: Level) -> Self {
        Self { state: State::default(), index: 0, level, seed, draws: seed, secrets: Vec::new() }
    }

    /// Applies the given number of additional commands and returns the resulting state.
    pub(crate) fn run(&mut self, commands: usize) -> State {
        for _ in 0..commands {
            let command =
                if self.index == 0 { Command::Bootstrap(bootstrap(self.level)) } else { self.random_command() };
            self.apply(command);
        }
        self.state.clone()
    }

    /// Creates secrets whose values have the maximum size.
    #[cfg(test)]
    pub(crate) fn add_large_secrets(&mut self, count: usize) {
        self.run(1);
        for _ in 0..count {
            let Command::CreateSecret(create) = self.create_secret() else { continue };
            // Later commands must not delete it.
            self.secrets.pop();
            let value = Some(self.value(types::limits::SECRET_VALUE_BYTES));
            self.apply(Command::CreateSecret(CreateSecret { value, ..create }));
        }
    }

    pub(crate) fn apply(&mut self, command: Command) {
        let decided_at = self.index;
        self.index += 1;
        let envelope = Envelope {
            proposal: Proposal {
                id: ProposalId((u128::from(self.seed) << 64 | u128::from(self.index)).to_be_bytes()),
                principal: Principal::Root(account()),
                decided_at,
                command,
            },
            stamped: Timestamp::from_millis(1_700_000_000_000 + self.index * STEP_MS),
        };
        let _ = self.state.apply(self.index, envelope);
    }

    pub(crate) fn head(&self) -> Head {
        let id = |index| LogId { term: 1 + index / 100, leader: NodeId(self.seed), index };
        Head {
            last: id(self.index),
            membership_log_id: (self.index % 2 == 1).then(|| id(self.index / 2)),
            membership: self.index.to_be_bytes().to_vec(),
        }
    }

    fn random_below(&mut self, below: usize) -> usize {
        // Steele, Lea and Flood's SplitMix64.
        self.draws = self.draws.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.draws;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % below as u64).expect("the remainder fits in usize")
    }

    fn random_command(&mut self) -> Command {
        if self.secrets.is_empty() || self.random_below(10) < 4 {
            return self.create_secret();
        }
        let target = self.random_below(self.secrets.len());
        if self.random_below(10) < 2 {
            let target = self.secrets.swap_remove(target);
            let mode = if self.random_below(4) == 0 { DeleteMode::Window { days: 7 } } else { DeleteMode::Force };
            return Command::DeleteSecret(DeleteSecret { target, mode, expected_current: None });
        }
        let bytes = 1 + self.random_below(600);
        Command::PutSecretValue(PutSecretValue {
            target: self.secrets[target].clone(),
            token: self.token(),
            value: self.value(bytes),
            stages: vec![StagingLabel::Current],
            expected_current: None,
        })
    }

    fn create_secret(&mut self) -> Command {
        let name = SecretName::parse(&format!("canary/{}/{}", self.seed, self.index)).expect("a name");
        let arn = SecretArn::new(&namespace(), &name, "a1B2c3");
        self.secrets.push(arn.clone());
        // Occasionally use the maximum value size, to exercise the byte limit of a batch.
        let bytes =
            if self.random_below(200) == 0 { types::limits::SECRET_VALUE_BYTES } else { 1 + self.random_below(600) };
        let value = (self.random_below(10) > 0).then(|| self.value(bytes));
        Command::CreateSecret(CreateSecret {
            add_replicas: state::AddReplicas::default(),
            namespace: namespace(),
            name,
            arn,
            token: self.token(),
            description: (self.random_below(2) == 0).then(|| "a canary description".into()),
            kms_key_id: None,
            key_alias: None,
            tags: vec![Tag { key: "canary tag".into(), value: "canary tag value".into() }],
            value,
        })
    }

    fn token(&self) -> VersionId {
        VersionId::parse(&format!("{:032}", self.index)).expect("a version id")
    }

    fn value(&mut self, bytes: usize) -> SealedValue {
        let fill = u8::try_from(self.random_below(256)).expect("the value is below 256");
        SealedValue {
            kind: ValueKind::String,
            key: KeyId([1; 16]),
            material: 1,
            ciphertexts: state::Ciphertexts::new(&[fill; 60], &vec![fill; bytes]),
            replica_wraps: state::RegionWraps::default(),
            fingerprint: [fill; 32],
        }
    }
}

fn account() -> AccountId {
    AccountId::from_number(42).expect("an account")
}

fn namespace() -> Namespace {
    Namespace { account: account(), region: Region::parse("us-east-1").expect("a region") }
}

fn bootstrap(level: Level) -> Bootstrap {
    Bootstrap {
        account: account(),
        access_key_id: AccessKeyId::parse("AKIACANARY").expect("an access key id"),
        access_key_secret: b"sealed access key".as_slice().into(),
        root_certificate_uri: "conclave://canary/root".into(),
        idempotency_key: b"sealed idempotency key".as_slice().into(),
        default_key: KeyId([1; 16]),
        default_key_material: b"sealed material".as_slice().into(),
        level,
    }
}
