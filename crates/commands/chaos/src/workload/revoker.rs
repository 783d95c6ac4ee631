//! Grants and revokes access in rounds, and probes every node right after each change.
//!
//! A grant with an unknown outcome could take effect at any later time, even after a revocation. The revoker therefore
//! never repeats one: it abandons the *subject*, which is a secret with its own permission or key, and creates another.

use std::sync::Arc;
use std::time::Duration;

use client::ErrorCode;
use proto::Method;
use proto::identity::v1::{DeleteUserPolicyRequest, GetCallerIdentityRequest};
use proto::keys::v1 as kms;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::context::{CONTROL_TIMEOUT, Context, REQUEST_TIMEOUT, RETRY_DELAY, Route};
use super::secret_call::{Api, DESCRIPTION, SecretCall};
use super::setup::{self, REVOKED_POLICY};
use super::target::{Failure, Node, call};
use crate::guarantees::revocation::{Change, Mechanism, Probe};

/// How long a round waits for slow nodes before the next change.
const PROBE_WAIT: Duration = Duration::from_millis(700);
/// The number of keys that a run may leave pending deletion in a user's cluster.
const MAX_KEYS: usize = 20;

pub(super) struct Revoker {
    context: Arc<Context>,
    mechanism: Mechanism,
    subject: Option<Subject>,
    subjects: usize,
    probes: JoinSet<()>,
}

#[derive(Clone, Debug)]
struct Subject {
    /// The secret's name, relative to the run's prefix.
    name: String,
    key: Option<String>,
}

#[derive(Clone, Copy, Debug)]
enum Attempt {
    Secret(Route, SecretCall),
    Encrypt,
}

impl Revoker {
    pub(super) fn new(context: &Arc<Context>, mechanism: Mechanism) -> Self {
        Self { context: context.clone(), mechanism, subject: None, subjects: 0, probes: JoinSet::new() }
    }

    pub(super) async fn run(mut self) {
        let attempts: &[Attempt] = match self.mechanism {
            Mechanism::Permission => &[
                Attempt::Secret(Route::User(Api::Aws), SecretCall::Get(None)),
                Attempt::Secret(Route::User(Api::Grpc), SecretCall::Get(None)),
                Attempt::Secret(Route::User(Api::Aws), SecretCall::Touch),
            ],
            Mechanism::Key => &[Attempt::Secret(Route::Caller(Api::Grpc), SecretCall::Get(None)), Attempt::Encrypt],
        };
        for attempt in attempts.iter().cycle() {
            if self.context.stop.is_cancelled() {
                break;
            }
            match self.round(*attempt).await {
                Err(failure) if !self.context.is_transient(&failure) => {
                    self.context.observations().revocation(self.mechanism).obstacle = Some(failure.to_string());
                    break;
                }
                _ => sleep(RETRY_DELAY).await,
            }
        }
        while self.probes.join_next().await.is_some() {}
    }

    async fn round(&mut self, attempt: Attempt) -> Result<(), Failure> {
        let subject = match self.subject.clone() {
            Some(subject) => subject,
            None => self.create_subject().await?,
        };
        for grants in [true, false] {
            // The probes' share of the rate limit is reserved now, so that nothing delays them.
            let Some(node) = self.healthy_node(self.context.target.nodes().len() + 1).await? else { return Ok(()) };
            if !self.change(&node, &subject, grants).await? {
                return Ok(());
            }
            self.probe_all(&subject, attempt).await;
        }
        Ok(())
    }

    /// Reserves `requests` requests, and returns a node that has just responded, which makes an unknown outcome
    /// unlikely. Returns `None` if the clients must stop.
    async fn healthy_node(&self, requests: usize) -> Result<Option<Arc<Node>>, Failure> {
        if !self.context.next_turn(u32::try_from(requests + 1).unwrap_or(u32::MAX)).await {
            return Ok(None);
        }
        let slot = self.context.availability.lock().healthiest_slot(&self.context.target.nodes());
        let node = self.context.target.node(slot);
        call(&node.client, GetCallerIdentityRequest {}, PROBE_WAIT * 2).await?;
        Ok(Some(node))
    }

    async fn create_subject(&mut self) -> Result<Subject, Failure> {
        if !self.context.options.is_throwaway
            && self.context.inventory.lock().keys.len() >= MAX_KEYS
            && self.mechanism == Mechanism::Key
        {
            let message = format!("{MAX_KEYS} keys were abandoned because enabling them had an unknown outcome");
            return Err(Failure::Rejected { code: ErrorCode::LimitExceeded, message });
        }
        let (directory, key) = match self.mechanism {
            Mechanism::Permission => ("permission", None),
            Mechanism::Key => ("key", Some(self.create_key().await?)),
        };
        self.subjects += 1;
        let subject = Subject { name: format!("{directory}/{}", self.subjects), key };
        setup::create_secret(&self.context, &self.context.secret_name(&subject.name), subject.key.clone()).await?;
        Ok(self.subject.insert(subject).clone())
    }

    async fn create_key(&self) -> Result<String, Failure> {
        let node = self.healthy_node(1).await?.ok_or_else(|| Failure::NotSent("stopped".to_owned()))?;
        let description = Some(format!("{DESCRIPTION} ({})", self.context.prefix));
        self.context.inventory.lock().unidentified_keys += 1;
        let created = send(&node, kms::CreateKeyRequest { description, ..Default::default() }).await;
        let mut inventory = self.context.inventory.lock();
        if !matches!(created, Err(Failure::Unknown(_))) {
            inventory.unidentified_keys -= 1;
        }
        let key = created?.key_metadata.unwrap_or_default().key_id;
        inventory.keys.push(key.clone());
        Ok(key)
    }

    /// Grants or revokes access. Returns false if there was nothing to revoke, because an earlier revocation took
    /// effect late.
    async fn change(&mut self, node: &Node, subject: &Subject, grants: bool) -> Result<bool, Failure> {
        let sent = self.context.now();
        let result = setup::ignore_missing(self.send_change(node, subject, grants).await);
        let acknowledged = match &result {
            Ok(Some(())) => Some(self.context.now()),
            Err(Failure::Unknown(_)) if grants => {
                self.subject = None;
                self.context.inventory.lock().expect_late_creation();
                None
            }
            _ => return result.map(|_| false),
        };
        let change = Change { subject: subject.name.clone(), grants, node: node.id, sent, acknowledged };
        self.context.observations().revocation(self.mechanism).changes.push(change);
        result.map(|_| true)
    }

    async fn send_change(&self, node: &Node, subject: &Subject, grants: bool) -> Result<(), Failure> {
        let user_name = self.context.prefix.clone();
        match (subject.key.clone(), self.context.account.get().filter(|_| grants)) {
            (Some(key_id), _) if grants => send(node, kms::EnableKeyRequest { key_id }).await.map(drop),
            (Some(key_id), _) => send(node, kms::DisableKeyRequest { key_id }).await.map(drop),
            (None, Some(account)) => {
                let actions = ["GetSecretValue", "UpdateSecret"];
                let pattern = format!("{}-??????", subject.name);
                send(node, account.allow(&user_name, REVOKED_POLICY, &actions, &pattern)).await.map(drop)
            }
            (None, None) => send(node, DeleteUserPolicyRequest { user_name, policy_name: REVOKED_POLICY.to_owned() })
                .await
                .map(drop),
        }
    }

    async fn probe_all(&mut self, subject: &Subject, attempt: Attempt) {
        while self.probes.try_join_next().is_some() {}
        let (done, mut all_done) = tokio::sync::mpsc::channel::<()>(1);
        for node in self.context.target.nodes() {
            let context = self.context.clone();
            let mechanism = self.mechanism;
            let subject = subject.clone();
            let done = done.clone();
            self.probes.spawn(async move {
                if let Some(probe) = probe(&context, &node, subject, attempt).await {
                    context.observations().revocation(mechanism).probes.push(probe);
                }
                drop(done);
            });
        }
        drop(done);
        let _some_are_slow = timeout(PROBE_WAIT, all_done.recv()).await;
    }
}

async fn send<M: Method>(node: &Node, message: M) -> Result<M::Response, Failure> {
    Ok(call(&node.client, message, CONTROL_TIMEOUT).await?.message)
}

/// Returns `None` if the node neither allowed nor denied the request.
async fn probe(context: &Context, node: &Node, subject: Subject, attempt: Attempt) -> Option<Probe> {
    let sent = context.now();
    let (request, result) = match attempt {
        Attempt::Secret(route, request) => {
            let operation = if request == SecretCall::Touch { "UpdateSecret" } else { "GetSecretValue" };
            let result = context.send(node, route, &context.secret_name(&subject.name), request).await;
            (format!("{operation} ({})", route.api()), result.map(|reply| reply.request_id))
        }
        Attempt::Encrypt => {
            let result = call(&node.client, encrypt_request(subject.key.clone()?), REQUEST_TIMEOUT).await;
            ("Encrypt (gRPC)".to_owned(), result.map(|reply| reply.request_id))
        }
    };
    let denials: &[ErrorCode] = match subject.key {
        Some(_) => &[ErrorCode::DecryptionFailure, ErrorCode::Disabled],
        None => &[ErrorCode::AccessDenied],
    };
    let allowed_as = match result {
        Ok(request_id) => Some(request_id.unwrap_or_default()),
        Err(failure) if denials.contains(&failure.code()?) => None,
        Err(_) => return None,
    };
    Some(Probe { subject: subject.name, node: node.id, request, sent, completed: context.now(), allowed_as })
}

fn encrypt_request(key_id: String) -> kms::EncryptRequest {
    kms::EncryptRequest {
        key_id,
        plaintext: DESCRIPTION.into(),
        encryption_context: std::collections::BTreeMap::new(),
        grant_tokens: Vec::new(),
        encryption_algorithm: None,
        dry_run: false,
    }
}
