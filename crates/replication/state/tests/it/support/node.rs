//! Test fixture: a state with a clock, and shorthands for commands.

use std::sync::Arc;

use state::{
    Applied, Bootstrap, Command, CreateSecret, DeleteMode, DeleteSecret, Envelope, Level, Outcome, Proposal,
    PutSecretValue, Refusal, RestoreSecret, SealedValue, Secret, SetLevel, State, UpdateSecret,
    UpdateSecretVersionStage,
};
use types::{
    AccessKeyId, AccountId, ApiError, ErrorCode, KeyId, Namespace, Principal, ProposalId, Region, SecretArn,
    SecretName, StagingLabel, Timestamp, ValueKind, VersionId,
};

use crate::records::{Records, rebuilt, records_of, write};

pub(crate) const DEFAULT_KEY: KeyId = KeyId([7; 16]);
pub(crate) const START: Timestamp = Timestamp::from_millis(1_700_000_000_000);
pub(crate) const HOUR_MS: u64 = 3_600_000;

pub(crate) fn account() -> AccountId {
    "123456789012".parse().unwrap()
}

pub(crate) fn namespace() -> Namespace {
    namespace_of("us-east-1")
}

pub(crate) fn namespace_of(region: &str) -> Namespace {
    Namespace { account: account(), region: Region::parse(region).unwrap() }
}

pub(crate) fn name(text: &str) -> SecretName {
    SecretName::parse(text).unwrap()
}

pub(crate) fn token(text: &str) -> VersionId {
    VersionId::parse(&format!("{text:0>32}")).unwrap()
}

pub(crate) fn labels(text: &str) -> Vec<StagingLabel> {
    text.split_whitespace().map(|label| StagingLabel::parse(label).unwrap()).collect()
}

pub(crate) fn bootstrap_command() -> Bootstrap {
    Bootstrap {
        account: account(),
        access_key_id: AccessKeyId::parse("AKIAROOT").unwrap(),
        access_key_secret: Arc::from(b"sealed secret".as_slice()),
        root_certificate_uri: "conclave://cluster/root".into(),
        idempotency_key: Arc::from(b"sealed idempotency key".as_slice()),
        default_key: DEFAULT_KEY,
        default_key_material: Arc::from(b"sealed material".as_slice()),
        level: Level::FIRST,
    }
}

/// Builds a sealed value. As with two real proposers, the fingerprint depends only on `text`, while the ciphertext
/// differs for each `seal`.
pub(crate) fn sealed(text: &str, kind: ValueKind, seal: u64) -> SealedValue {
    let mut fingerprint = [0; 32];
    fingerprint[0] = kind as u8;
    for (slot, byte) in fingerprint[1..].iter_mut().zip(text.bytes()) {
        *slot = byte;
    }
    SealedValue {
        kind,
        key: DEFAULT_KEY,
        material: 1,
        ciphertexts: state::Ciphertexts::new(&seal.to_be_bytes(), &(!seal).to_be_bytes()),
        replica_wraps: state::RegionWraps::default(),
        fingerprint,
    }
}

/// A node that applies commands in sequence.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) state: State,
    pub(crate) index: u64,
    pub(crate) now: Timestamp,
    /// The state as of the last checkpoint.
    pub(crate) checkpoint: State,
    pub(crate) records: Records,
}

impl Node {
    /// Returns a bootstrapped node.
    pub(crate) fn new() -> Self {
        let mut node = Self::empty();
        let bootstrap = node.proposal(Command::Bootstrap(bootstrap_command()));
        assert_eq!(node.apply(Proposal { principal: Principal::System, ..bootstrap }), Ok(Applied::Bootstrapped));
        node
    }

    /// Returns a bootstrapped node at the newest level.
    pub(crate) fn at_newest_level() -> Self {
        Self::at_level(Level::NEWEST)
    }

    /// Returns a bootstrapped node at `level`.
    pub(crate) fn at_level(level: Level) -> Self {
        let mut node = Self::new();
        for from in (Level::FIRST.0..level.0).map(Level) {
            node.run(Command::SetLevel(SetLevel { from, to: from.next(), held: false })).unwrap();
        }
        node
    }

    pub(crate) fn empty() -> Self {
        let state = State::default();
        Self { index: 0, now: START, checkpoint: state.clone(), records: records_of(&state), state }
    }

    /// Builds a proposal with a fresh ID, authorized against the current state.
    pub(crate) fn proposal(&self, command: Command) -> Proposal {
        let mut id = [0; 16];
        id[..8].copy_from_slice(&(self.index + 1).to_be_bytes());
        Proposal { id: ProposalId(id), principal: Principal::Root(account()), decided_at: self.index, command }
    }

    /// Stamps the proposal with the current time, as the leader does.
    pub(crate) fn appended(&self, proposal: Proposal) -> Envelope {
        Envelope { proposal, stamped: self.now }
    }

    /// Applies a proposal at the next index, then checks the invariants and that the checkpoint reproduces the state.
    #[track_caller]
    pub(crate) fn apply(&mut self, proposal: Proposal) -> Outcome {
        self.apply_at(self.now, proposal)
    }

    /// Applies a proposal with the given leader timestamp.
    #[track_caller]
    pub(crate) fn apply_at(&mut self, stamped: Timestamp, proposal: Proposal) -> Outcome {
        let outcome = self.apply_without_checkpoint(stamped, proposal);
        self.write_checkpoint();
        outcome
    }

    /// Applies a proposal without writing a checkpoint, which is several times more expensive than the other steps.
    /// Randomized tests take their own checkpoints.
    #[track_caller]
    pub(crate) fn apply_without_checkpoint(&mut self, stamped: Timestamp, proposal: Proposal) -> Outcome {
        let before = self.state.time();
        let is_repair = matches!(proposal.command, Command::RepairTime(_));
        self.index += 1;
        let outcome = self.state.apply(self.index, Envelope { proposal, stamped });
        assert_eq!(self.state.invariants(), Ok(()));
        assert_eq!(super::owners::orphans(&self.state), []);
        assert!(is_repair || self.state.time() >= before, "time went back");
        outcome
    }

    /// Writes an incremental checkpoint, as a real node does, and reloads the state from it.
    #[track_caller]
    fn write_checkpoint(&mut self) {
        write(&mut self.records, self.state.changes_since(&self.checkpoint).collect());
        assert!(self.records == records_of(&self.state), "applying the changes does not produce the records");
        assert!(rebuilt(self.records.clone()).as_ref() == Ok(&self.state), "the records do not match the state");
        self.checkpoint = self.state.clone();
    }

    #[track_caller]
    pub(crate) fn run(&mut self, command: Command) -> Outcome {
        self.apply(self.proposal(command))
    }

    pub(crate) fn pass(&mut self, ms: u64) {
        self.now = Timestamp::from_millis(self.now.as_millis() + ms);
    }

    /// Returns the `seal` value for the next command.
    fn seal(&self) -> u64 {
        self.index + 1
    }

    pub(crate) fn create_command(&self, secret: &str, version: &str, value: Option<&str>) -> CreateSecret {
        CreateSecret {
            namespace: namespace(),
            name: name(secret),
            arn: SecretArn::new(&namespace(), &name(secret), &format!("{:06}", self.seal() % 1_000_000)),
            token: token(version),
            description: None,
            kms_key_id: None,
            key_alias: None,
            tags: Vec::new(),
            value: value.map(|value| sealed(value, ValueKind::String, self.seal())),
            add_replicas: state::AddReplicas::default(),
        }
    }

    pub(crate) fn put_command(&self, secret: &str, version: &str, value: &str, stages: &str) -> PutSecretValue {
        PutSecretValue {
            target: self.secret(secret).arn.clone(),
            token: token(version),
            value: sealed(value, ValueKind::String, self.seal()),
            stages: labels(stages),
            expected_current: None,
        }
    }

    #[track_caller]
    pub(crate) fn create(&mut self, secret: &str, version: &str, value: Option<&str>) -> Outcome {
        self.run(Command::CreateSecret(self.create_command(secret, version, value)))
    }

    #[track_caller]
    pub(crate) fn put(&mut self, secret: &str, version: &str, value: &str, stages: &str) -> Outcome {
        self.run(Command::PutSecretValue(self.put_command(secret, version, value, stages)))
    }

    #[track_caller]
    pub(crate) fn delete(&mut self, secret: &str, mode: DeleteMode) -> Outcome {
        self.run(Command::DeleteSecret(DeleteSecret {
            target: self.secret(secret).arn.clone(),
            mode,
            expected_current: None,
        }))
    }

    pub(crate) fn update_command(&self, secret: &str, version: &str, value: Option<&str>) -> UpdateSecret {
        UpdateSecret {
            target: self.secret(secret).arn.clone(),
            token: token(version),
            description: None,
            kms_key_id: None,
            key_alias: None,
            value: value.map(|value| sealed(value, ValueKind::String, self.seal())),
            rewrap: None,
            expected_current: None,
        }
    }

    #[track_caller]
    pub(crate) fn update(&mut self, secret: &str, version: &str, value: Option<&str>) -> Outcome {
        self.run(Command::UpdateSecret(self.update_command(secret, version, value)))
    }

    /// Moves a label. An empty string means no version.
    #[track_caller]
    pub(crate) fn move_stage(&mut self, secret: &str, label: &str, to: &str, from: &str) -> Outcome {
        let version = |text: &str| (!text.is_empty()).then(|| token(text));
        self.run(Command::UpdateSecretVersionStage(UpdateSecretVersionStage {
            target: self.secret(secret).arn.clone(),
            label: StagingLabel::parse(label).unwrap(),
            move_to: version(to),
            remove_from: version(from),
        }))
    }

    #[track_caller]
    pub(crate) fn restore(&mut self, secret: &str) -> Outcome {
        self.run(Command::RestoreSecret(RestoreSecret {
            target: self.secret(secret).arn.clone(),
            resume_rotation: false,
        }))
    }

    #[track_caller]
    pub(crate) fn secret(&self, secret: &str) -> &Arc<Secret> {
        self.state.secret_named(&namespace(), &name(secret)).expect("the secret exists")
    }

    /// Returns a version's labels as a string.
    #[track_caller]
    pub(crate) fn stages(&self, secret: &str, version: &str) -> String {
        joined(&self.secret(secret).stages_of(&token(version)))
    }
}

fn joined(stages: &[StagingLabel]) -> String {
    stages.iter().map(StagingLabel::as_str).collect::<Vec<_>>().join(" ")
}

/// Returns the ARN, version and labels from a write's outcome.
#[track_caller]
pub(crate) fn written(outcome: &Outcome) -> (SecretArn, Option<VersionId>, String) {
    match outcome {
        Ok(Applied::Written { arn, name: _, version, stages }) => (arn.clone(), version.clone(), joined(stages)),
        other => panic!("not a write: {other:?}"),
    }
}

/// Returns the error code and message of a rejected command.
#[track_caller]
pub(crate) fn refused(outcome: &Outcome) -> (ErrorCode, &str) {
    match outcome {
        Err(Refusal::Api(ApiError { code, message, .. })) => (*code, message.as_ref()),
        other => panic!("not a refusal: {other:?}"),
    }
}
