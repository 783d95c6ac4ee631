//! A sequential client that is pinned to one node. It records its operations in the history.

use std::sync::Arc;
use std::time::Duration;

use client::{ErrorCode, Reason};
use fastrand::Rng;
use tokio::time::sleep;

use super::context::{Context, RETRY_DELAY, Route};
use super::registers::{REGISTERS, Register};
use super::secret_call::{Api, Returned, SecretCall, Version};
use super::target::{Failure, Node};
use crate::guarantees::durability::{Write, WriteOutcome};
use crate::history::{self, Outcome, Request, Value};

const WRITE_PERCENT: u8 = 65;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// Only reads, so it keeps querying a node on which writes hang.
    Reader,
    Writer,
    /// Repeats a write with an unknown outcome on another node, as the SDKs do. The write must not apply twice.
    RetryingWriter,
}

pub(super) struct Worker {
    context: Arc<Context>,
    slot: usize,
    route: Route,
    role: Role,
    history: history::Client,
}

impl Worker {
    pub(super) fn new(context: &Arc<Context>, slot: usize, api: Api, role: Role) -> Self {
        let history = context.recorder.client("");
        Self { context: context.clone(), slot, route: context.route(api), role, history }
    }

    pub(super) async fn run(mut self, mut random: Rng) {
        while self.context.next_turn(1).await {
            let is_read = self.role == Role::Reader || random.u8(..100) >= WRITE_PERCENT;
            let register = self.context.registers.lock().pick(&mut random, is_read);
            let request = match is_read {
                true => SecretCall::Get(None),
                false => register.choose_write(&mut random, self.route.api(), self.context.new_version()),
            };
            if self.perform(&register, request).await.is_err() {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Sends a request and records it. Returns an error unless the outcome says something about the register.
    pub(super) async fn perform(&mut self, register: &Register, request: SecretCall) -> Result<Observed, Failure> {
        let context = self.context.clone();
        let node = context.target.node(self.slot);
        let secret = secret_name(&context, register);
        self.history.set_via(&format!("node {}, {}", node.id, self.route.api()));
        let invocation = self.history.invoke(&register.key, history_request(request));
        let mut result = self.attempt(&node, &secret, request).await;
        if matches!(result, Err(Failure::Unknown(_))) && self.may_retry(register, request) && context.next_turn(1).await
        {
            // Only an acknowledgement settles the outcome of the first attempt.
            if let Ok(Observed::Done) = self.attempt(&context.target.node(self.slot + 1), &secret, request).await {
                result = Ok(Observed::Done);
            }
        }
        self.history.complete(invocation, history_outcome(&result));
        self.update_register(register, request, &result);
        if let Some(version) = request.new_version().filter(|_| !register.is_deletable) {
            let write = Write { secret, version, node: node.id, at: context.now(), outcome: write_outcome(&result) };
            context.observations().durability.writes.push(write);
        }
        result
    }

    /// A secret that was deleted and created again has forgotten the token that makes a retry idempotent.
    fn may_retry(&self, register: &Register, request: SecretCall) -> bool {
        self.role == Role::RetryingWriter && !register.is_deletable && request.new_version().is_some()
    }

    async fn attempt(&self, node: &Node, secret: &str, request: SecretCall) -> Result<Observed, Failure> {
        let sent = self.context.now();
        let result = self.context.send(node, self.route, secret, request).await;
        let result = interpret(request, result.map(|reply| reply.message));
        match &result {
            Err(failure) if self.context.is_transient(failure) => self.note_availability(node, sent, Err(failure)),
            Err(failure) if !is_version_quota(request, failure) => {
                let error = format!("node {}, {}: {failure}", node.id, self.route.api());
                self.context.observations().unexpected.add(error);
            }
            _ => self.note_availability(node, sent, Ok(result == Ok(Observed::Done))),
        }
        result
    }

    fn note_availability(&self, node: &Node, sent: Duration, result: Result<bool, &Failure>) {
        let change = self.context.availability.lock().record(node.id, sent..self.context.now(), result);
        if let Some(change) = change.filter(|_| !self.context.options.is_throwaway) {
            self.context.progress.note(change);
        }
    }

    fn update_register(&self, register: &Register, request: SecretCall, result: &Result<Observed, Failure>) {
        let mut registers = self.context.registers.lock();
        match (request, result) {
            (SecretCall::Promote { to, .. }, Ok(Observed::Done)) => registers.observe(register, Some(to)),
            (_, Ok(Observed::Done)) => {
                registers.observe(register, request.new_version());
                registers.count_write(register);
            }
            (_, Ok(Observed::Current(current))) => registers.observe(register, *current),
            (_, Err(Failure::Unknown(_))) if request.new_version().is_some() => registers.count_write(register),
            (_, Err(failure)) if is_version_quota(request, failure) => registers.retire(register),
            _ => {}
        }
    }
}

/// What a response revealed about a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Observed {
    Done,
    /// The result of a read. `None` if the secret does not exist.
    Current(Option<Version>),
    ForeignValue,
    /// The condition of a write did not hold.
    Mismatch {
        exists: bool,
    },
}

pub(super) fn secret_name(context: &Context, register: &Register) -> String {
    context.secret_name(&format!("{REGISTERS}{}", register.key))
}

fn interpret(request: SecretCall, result: Result<Returned, Failure>) -> Result<Observed, Failure> {
    use ErrorCode::{InvalidParameter, PreconditionNotMet, ResourceExists, ResourceNotFound};
    use SecretCall::{Create, Get, Promote, Put, PutIf};
    let failure = match result {
        Ok(Returned::Nothing) => return Ok(Observed::Done),
        Ok(Returned::Value(version)) => return Ok(Observed::Current(Some(version))),
        Ok(Returned::ForeignValue) => return Ok(Observed::ForeignValue),
        Err(failure) => failure,
    };
    let Failure::Rejected { code, message } = &failure else { return Err(failure) };
    match (request, code) {
        (Get(_), ResourceNotFound) => Ok(Observed::Current(None)),
        (Put(_) | PutIf { .. }, ResourceNotFound) => Ok(Observed::Mismatch { exists: false }),
        (Create(_), ResourceExists) | (PutIf { .. }, PreconditionNotMet) => Ok(Observed::Mismatch { exists: true }),
        (Promote { .. }, InvalidParameter)
            if Reason::from_released_message(message) == Some(Reason::StagingLabelMoved) =>
        {
            Ok(Observed::Mismatch { exists: true })
        }
        _ => Err(failure),
    }
}

/// The cluster's version quota may be lower than the default.
fn is_version_quota(request: SecretCall, failure: &Failure) -> bool {
    matches!(request, SecretCall::Put(_) | SecretCall::PutIf { .. }) && failure.code() == Some(ErrorCode::LimitExceeded)
}

fn value(version: Version) -> Value {
    version.0.to_string().into()
}

fn history_request(request: SecretCall) -> Request {
    match request {
        SecretCall::Create(new) => Request::Cas { expected: Value::null(), new: value(new) },
        SecretCall::Put(new) => Request::Update(value(new)),
        SecretCall::PutIf { expected, new } | SecretCall::Promote { from: expected, to: new } => {
            Request::Cas { expected: value(expected), new: value(new) }
        }
        SecretCall::Delete => Request::Write(Value::null()),
        SecretCall::Get(_) | SecretCall::Touch => Request::Read,
    }
}

fn history_outcome(result: &Result<Observed, Failure>) -> Outcome {
    match result {
        Ok(Observed::Done) => Outcome::Done,
        Ok(Observed::Current(current)) => Outcome::Found(current.map_or_else(Value::null, value)),
        Ok(Observed::ForeignValue) => Outcome::Found("a value that was never written".into()),
        Ok(Observed::Mismatch { exists }) => Outcome::Mismatch { exists: Some(*exists) },
        Err(Failure::Rejected { code, .. }) => Outcome::Failed(code.aws_name().into()),
        Err(Failure::NotSent(_)) => Outcome::Failed("Unreachable".into()),
        Err(Failure::Unknown(_)) => Outcome::Unknown,
    }
}

fn write_outcome(result: &Result<Observed, Failure>) -> WriteOutcome {
    match result {
        Ok(Observed::Done) => WriteOutcome::Acknowledged,
        Err(Failure::Unknown(_)) => WriteOutcome::Unknown,
        _ => WriteOutcome::Rejected,
    }
}
