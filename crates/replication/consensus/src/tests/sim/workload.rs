//! Clients that read and write registers and create secrets, and the checks of what they observed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use chaos::history::{Outcome, Recorder, Request, Value};
use chaos::linearizable::Failure;
use parking_lot::Mutex;
use state::{Command, Proposal, State, UpdateSecret};
use tokio::time::{Instant, sleep};
use types::{Principal, ProposalId, SecretArn, SecretName, VersionId};

use crate::tests::harness::{create, find, has, namespace, next_number};
use crate::{ProposeError, Replica};

/// A register is the description of the secret with this name.
pub(super) const REGISTERS: [&str; 2] = ["x", "y"];

#[derive(Clone)]
pub(super) struct Workload {
    pub(super) clients_per_node: u8,
    max_pause_ms: u64,
    read_percent: u8,
    history: Recorder,
    /// Whether each secret must exist or must not. Secrets with an unknown outcome are omitted.
    created: Arc<Mutex<BTreeMap<String, bool>>>,
}

impl Workload {
    pub(super) fn random() -> Self {
        let clients_per_node = fastrand::u8(1..=2);
        let read_percent = fastrand::u8(20..80);
        let max_pause_ms = fastrand::choice([100, 400, 800, 1_500]).unwrap();
        tracing::info!(clients_per_node, read_percent, max_pause_ms, "workload");
        Self { clients_per_node, max_pause_ms, read_percent, history: Recorder::default(), created: Arc::default() }
    }

    /// Returns a workload that is cheap enough for many nodes.
    pub(super) fn light() -> Self {
        Self {
            clients_per_node: 1,
            max_pause_ms: 800,
            read_percent: 50,
            history: Recorder::default(),
            created: Arc::default(),
        }
    }

    /// Chooses the number of rounds of faults. Busy clients dominate a run's cost, so they get few.
    pub(super) fn choose_rounds(&self) -> u8 {
        if self.max_pause_ms < 400 { 1 } else { fastrand::u8(2..=8) }
    }

    /// Runs one client on its node's host, so a crash leaves its operation without an outcome.
    pub(super) async fn run_client(self, replica: Replica) {
        let mut client = self.history.client(&format!("node {}", replica.id()));
        loop {
            sleep(Duration::from_millis(fastrand::u64(1..self.max_pause_ms))).await;
            let key = fastrand::choice(REGISTERS).unwrap();
            let timeout = Duration::from_millis(fastrand::u64(50..2_000));
            if fastrand::u8(..100) < self.read_percent {
                let invocation = client.invoke(key, Request::Read);
                client.complete(invocation, read(&replica, key, timeout).await);
            } else if fastrand::bool() {
                let value = next_number().to_string();
                let invocation = client.invoke(key, Request::Write(value.as_str().into()));
                let outcome = propose(&replica, update(key, &value), timeout).await;
                tracing::debug!(key, value, ?outcome, "write");
                client.complete(invocation, outcome);
            } else {
                self.create_secret(&replica, timeout).await;
            }
        }
    }

    /// Returns whether the write was acknowledged.
    pub(super) async fn create_secret(&self, replica: &Replica, timeout: Duration) -> bool {
        let name = format!("secret-{}", next_number());
        let outcome = propose(replica, create(&name).command, timeout).await;
        tracing::debug!(name, ?outcome, "create");
        if outcome.is_definite() || matches!(outcome, Outcome::Failed(_)) {
            self.created.lock().insert(name, outcome == Outcome::Done);
        }
        outcome == Outcome::Done
    }

    pub(super) fn check_linearizability(&self) {
        match chaos::linearizable::check(&self.history.history()) {
            Ok(_) | Err(Failure::Empty) => {}
            Err(failure) => panic!("linearizability: {failure}"),
        }
    }

    /// Returns a check of any later state against the outcomes so far.
    pub(super) fn durability_check(&self) -> impl Fn(&State) + use<> {
        let created = self.created.lock().clone();
        move |state| {
            for (name, was_acknowledged) in &created {
                let problem = if *was_acknowledged { "was acknowledged, but is lost" } else { "failed, but exists" };
                assert!(has(state, name) == *was_acknowledged, "durability: {name} {problem}");
            }
        }
    }
}

async fn read(replica: &Replica, key: &str, timeout: Duration) -> Outcome {
    let outcome = match replica.read_barrier(Instant::now() + timeout).await {
        Ok(published) => {
            let register = find(&published.state, key).expect("linearizability: a register does not exist");
            Outcome::Found(register.description.as_deref().map_or_else(Value::null, Value::from))
        }
        Err(error) => Outcome::Failed(error.to_string().into()),
    };
    tracing::debug!(key, ?outcome, "read");
    outcome
}

async fn propose(replica: &Replica, command: Command, timeout: Duration) -> Outcome {
    let decided_at = replica.local_state().applied_index;
    let principal = Principal::Root(namespace().account);
    let id = ProposalId::new(decided_at, std::array::from_fn(|_| fastrand::u8(..)));
    match replica
        .propose(Proposal { id, principal, decided_at, command }, Instant::now() + timeout)
        .await
        .map(|receipt| receipt.outcome)
    {
        Ok(Ok(_)) => Outcome::Done,
        Ok(Err(refusal)) => Outcome::Failed(format!("{refusal:?}").into()),
        Err(ProposeError::Unavailable) => Outcome::Failed("unavailable".into()),
        Err(ProposeError::Unknown) => Outcome::Unknown,
    }
}

fn update(key: &str, value: &str) -> Command {
    Command::UpdateSecret(UpdateSecret {
        target: SecretArn::new(&namespace(), &SecretName::parse(key).unwrap(), "AbCdEf"),
        token: VersionId::parse("00000000-0000-0000-0000-000000000000").unwrap(),
        description: Some(value.into()),
        kms_key_id: None,
        key_alias: None,
        value: None,
        rewrap: None,
        expected_current: None,
    })
}
