//! Request auditing. Every request that enters the request pipeline is recorded, whatever its outcome.
//!
//! An [`OpenRecord`] feeds two sinks: the [`Recorder`], for log lines and metrics, and the searchable audit trail. An
//! audit record contains the caller, the resources, and only those request and response fields that are known to be
//! harmless. Each secret in a batch gets its own record. Requests rejected before the pipeline and the cluster's own
//! actions are recorded too, and floods of unauthenticated requests are summarized.
//!
//! If a request returns a secret or makes a change, its response is held until the request is durable in the audit
//! trail. If recording fails, no secret value leaves the node. While the trail cannot accept records, changes are
//! rejected before they are made.
//!
//! To hide this latency, such a request writes an intent record on arrival, which is synced while the request waits for
//! the cluster. The response waits only for the intent record, and the final record follows a few milliseconds later.
//! Only slow requests wait for the final record. Intent records left behind by a crash are completed after the restart.
//! With `durable = "two-machines"`, a read's intent record need not be on disk if another member has a copy.

mod actor;
mod batch;
mod counters;
mod interrupted;
mod misplaced;
mod recorder;
mod request_fields;
mod resources;
mod response_fields;
pub(crate) mod rotation_event;
mod summaries;
mod truncate;
mod unauthenticated;

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::{Input, Operation, Output, RequestInput};
use audit::{Decided, Failure, Kind, MIN_INTENT_LIFETIME, Resource, Ticket, Unavailable, Value};
use futures_util::FutureExt;
use types::{AccountId, ApiError, ErrorCode, KeyId, Principal, Reason, Region, limits};

use super::authenticate::Authenticated;
use super::authenticate::session::{Federation, Session};
use super::authorize::object::MISSING_SUFFIX;
use super::authorize::{Action, Decision, Effect};
use super::budget::RequestBudget;
use super::caller::Caller;
use super::request_id::new_uuid;
use super::{RequestContext, deadline};
use request_fields::Parameters;
use response_fields::RecordedResponse;
use rotation_event::RotationEvent;

pub(crate) use actor::reader_identity;
pub use counters::{RequestMetrics, Totals};
pub use recorder::Rejected;
pub(crate) use recorder::{DeletionEvent, REVOCATION_REPEATED, Recording, WATCH_CLOSED, flush_pending_records};
pub(crate) use resources::of_cluster;
#[cfg(test)]
pub(crate) use resources::{Subject, subject};

/// The target of log events. Log filters refer to it, so it is independent of the module path.
const LOG_TARGET: &str = "service::record";

/// CloudTrail's error code for a denial.
pub(crate) const ACCESS_DENIED: &str = "AccessDenied";
/// CloudTrail's resource type for secrets.
const SECRET: &str = "AWS::SecretsManager::Secret";
const ABANDONED: &str = audit::REQUEST_ABANDONED;
const ABANDONED_TEXT: &str = "The client disconnected before the response was sent. The request may have taken effect.";

/// Minimum time allowed for a record to become durable, even after the request's deadline.
const MIN_SYNC_TIMEOUT: Duration = Duration::from_secs(2);
const TOO_SLOW: &str = "the audit trail's disk did not respond in time";

/// Receives request events for logging and metrics.
pub trait Recorder: Send + Sync {
    /// Called once for each completed request.
    fn record(&self, record: &Record<'_>);

    /// Called for a request that a frontend rejected before the request pipeline. `event` is as in [`Record`].
    fn record_rejected(&self, _event: (&'static str, &'static str), _: ErrorCode) {}

    /// Called for each rotation event. Does nothing by default.
    fn rotation(&self, _: &RotationEvent<'_>) {}
}

/// The outcome of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestOutcome {
    Succeeded,
    Failed(ErrorCode),
    /// The caller disconnected first. A write may have been applied.
    Abandoned,
}

impl fmt::Display for RequestOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Succeeded => "answered",
            Self::Failed(code) => code.aws_name(),
            Self::Abandoned => "abandoned",
        })
    }
}

/// A completed request, for logging. It contains no secret names or values.
#[derive(Clone, Debug)]
pub struct Record<'a> {
    pub action: Action,
    /// Service and operation name, as they appear in the audit trail.
    pub event: (&'static str, &'static str),
    /// `None` if the caller was not authenticated.
    pub principal: Option<&'a Principal>,
    pub region: &'a Region,
    /// The request ID returned in the response.
    pub request_id: &'a str,
    /// The authorization decision, or `None` if the request failed before it.
    pub decision: Option<&'a Decision>,
    /// The cluster members or keys affected by a cluster change. `None` for all other requests.
    pub subject: Option<&'a str>,
    pub outcome: RequestOutcome,
    /// Time from arrival to completion.
    pub duration: Duration,
}

/// Logs a change to root, to administrators, to the cluster, or to anything else that only administrators can change.
/// `subject` identifies the affected identities and objects, and must not contain a secret.
///
/// Called once per change, after it has been applied. The request itself is recorded in the audit trail.
pub(crate) fn administration(action: Action, ctx: &RequestContext<'_>, subject: &str) {
    administration_by(action, &ctx.principal, ctx.caller, subject);
}

/// Like [`administration`], for a request that no longer has its request context.
pub(crate) fn administration_by(action: Action, principal: &Principal, caller: &Caller, subject: &str) {
    let principal = principal.arn();
    let request_id = caller.request_id.as_str();
    tracing::info!(target: LOG_TARGET, operation = action.name(), principal, subject, request_id, "administration");
}

/// Logs every request at DEBUG, and administrative requests with an unknown outcome at INFO.
#[derive(Clone, Copy, Debug, Default)]
pub struct TracingRecorder;

impl TracingRecorder {
    /// Returns whether the request may have changed the cluster or its administrators without anyone observing the
    /// outcome. A caller must not be able to avoid being logged by disconnecting.
    fn is_administration_in_doubt(record: &Record<'_>) -> bool {
        let is_allowed = record.decision.is_some_and(|decision| decision.effect == Effect::Allow);
        let is_unknown =
            matches!(record.outcome, RequestOutcome::Abandoned | RequestOutcome::Failed(ErrorCode::OutcomeUnknown));
        let changes_administrators = record.action.name().split_once(':').is_some_and(|(service, operation)| {
            ["iam", "conclave"].contains(&service)
                && !["Get", "List", "Describe", "Simulate"].iter().any(|read| operation.starts_with(read))
        });
        is_allowed && is_unknown && changes_administrators
    }
}

impl Recorder for TracingRecorder {
    fn record(&self, record: &Record<'_>) {
        if Self::is_administration_in_doubt(record) {
            tracing::info!(
                target: LOG_TARGET,
                operation = record.action.name(),
                principal = record.principal.map(Principal::arn),
                subject = record.subject,
                request_id = record.request_id,
                ending = %record.outcome,
                "administration"
            );
        }
        tracing::debug!(
            target: LOG_TARGET,
            operation = record.action.name(),
            principal = record.principal.map(Principal::arn),
            region = record.region.as_str(),
            request_id = record.request_id,
            ending = %record.outcome,
            duration_us = u64::try_from(record.duration.as_micros()).unwrap_or(u64::MAX),
            "request"
        );
    }

    fn rotation(&self, event: &RotationEvent<'_>) {
        tracing::info!(target: LOG_TARGET, event = event.kind.name(), secret = event.number, "rotation");
    }
}

/// A request input whose parameters can be recorded.
pub(crate) trait RecordableInput: Send {
    /// Returns the operation that takes this input.
    fn operation() -> &'static Operation;

    /// Copies the recordable parameters into `record`.
    fn show(&mut self, record: &mut OpenRecord<'_>);

    /// Like [`Self::show`], for events that are named after their action.
    fn show_parameters(&mut self, record: &mut OpenRecord<'_>) {
        let operation = record.operation;
        self.show(record);
        record.operation = operation;
    }
}

impl<I: RequestInput> RecordableInput for I {
    fn operation() -> &'static Operation {
        &api::OPERATIONS[I::OPERATION]
    }

    fn show(&mut self, record: &mut OpenRecord<'_>) {
        record.capture_request(I::operation(), self);
    }
}

/// The audit record of an in-flight request. It is written on drop at the latest, so that every request has one.
pub(crate) struct OpenRecord<'a> {
    recording: &'a Recording,
    pub(super) action: Action,
    operation: Option<&'static Operation>,
    /// Overrides the action's name as the event name. Used only if `operation` is `None`.
    pub(crate) event_name: Option<&'static str>,
    caller: &'a Caller,
    pub(crate) principal: Option<Principal>,
    /// The caller's authenticated session.
    pub(crate) session: Option<Arc<Session>>,
    /// The subject asserted by an identity provider.
    pub(crate) federation: Option<Federation>,
    /// The name of the person behind [`Self::federation`], recorded as the user name instead of the subject.
    pub(crate) person: Option<String>,
    /// The account whose trail gets the record if neither the principal nor the resource determines one.
    pub(crate) account: Option<AccountId>,
    /// Request parameters that came from a web identity token.
    pub(crate) token_parameters: Vec<(String, Value)>,
    pub(crate) decision: Option<Decision>,
    pub(crate) subject: Option<String>,
    /// Resources in addition to the one in the authorization decision.
    pub(crate) resources: Vec<Resource>,
    /// Additional details about the request that are not operation parameters.
    pub(crate) details: Vec<(String, Value)>,
    /// The request's work budget.
    pub(crate) work: Arc<RequestBudget>,
    parameters: Parameters,
    response: RecordedResponse,
    /// The secrets in a batch read.
    batch: Vec<batch::BatchItem>,
    applied_index: Option<u64>,
    /// The intent record, which is later turned into the final record. Boxed to keep futures small.
    begun: Option<Box<audit::Record>>,
    /// Durability ticket for the intent record, if the trail accepted it.
    intent: Option<Ticket>,
    /// True for commands that must work even when auditing fails. These commands are also logged.
    may_go_without: bool,
    is_written: bool,
}

impl<'a> OpenRecord<'a> {
    pub(crate) fn new(recording: &'a Recording, action: Action, caller: &'a Caller) -> Self {
        Self {
            recording,
            action,
            operation: None,
            event_name: None,
            caller,
            principal: None,
            session: None,
            federation: None,
            person: None,
            account: None,
            token_parameters: Vec::new(),
            decision: None,
            subject: None,
            resources: Vec::new(),
            details: Vec::new(),
            work: RequestBudget::until(deadline(caller)),
            parameters: Parameters::default(),
            response: RecordedResponse::default(),
            batch: Vec::new(),
            applied_index: None,
            begun: None,
            intent: None,
            may_go_without: false,
            is_written: false,
        }
    }

    /// Marks this as an administrative command. Such a command succeeds even if its record cannot be written, because
    /// it may be needed to repair the audit trail.
    pub(crate) fn for_administration(mut self) -> Self {
        self.may_go_without = true;
        self
    }

    /// Sets the operation before its input is read. Several operations may share one action.
    pub(crate) fn of_operation(mut self, operation: Option<&'static Operation>) -> Self {
        self.operation = operation;
        self
    }

    /// Captures the recordable request fields, before the input is parsed.
    pub(crate) fn capture_request(&mut self, operation: &'static Operation, input: &mut dyn Input) {
        self.operation = Some(operation);
        self.parameters = Parameters::of(operation.request, input);
    }

    /// Notes a name that is not among the parameters and need not exist, so that it is concealed if it is a credential.
    pub(crate) fn add_search_term(&mut self, term: &str) {
        self.parameters.misplaced.add_search_term(term);
    }

    /// Returns whether this read's response may contain a secret. Other reads write no intent record, so if they do
    /// return a secret, they wait for their final record.
    pub(crate) const fn may_return_secrets(&self) -> bool {
        matches!(
            self.action,
            Action::GetSecretValue
                | Action::BatchGetSecretValue
                | Action::Decrypt
                | Action::GenerateDataKey
                | Action::GenerateRandom
                | Action::GetRandomPassword
                | Action::Sign
                | Action::GenerateMac
        )
    }

    /// Writes the intent record. The trail syncs it while the next batch of reads waits for a quorum. `claimed` is the
    /// principal identified by a session token.
    pub(crate) fn begin(&mut self, claimed: Option<Authenticated>) {
        let mut record = self.bare();
        let (principal, session) = claimed.map(|claimed| (claimed.principal, claimed.session)).unzip();
        record.actor = actor::actor(self.caller, principal.as_ref(), session.flatten().as_deref(), record.time);
        self.recording.conceal_unknown_key(&mut record.actor);
        self.parameters.show(&mut record, true);
        self.intent = self.recording.trail.begin(&record);
        self.begun = Some(record);
    }

    /// Returns whether [`Self::begin`] was called, in which case the record already has the request fields.
    pub(crate) const fn has_begun(&self) -> bool {
        self.begun.is_some()
    }

    /// Builds a record with the fields common to the intent and the final record.
    fn bare(&self) -> Box<audit::Record> {
        let (service, name) = self.event();
        let mut record = Box::new(audit::Record::new(self.recording.now(), Kind::Call, [service, ":", name].concat()));
        record.read_only = is_read_only(name);
        record.region = self.recording.region_of(service, &self.caller.region);
        record.request_id.clone_from(&self.caller.request_id);
        record.address = self.caller.peer.map(|address| address.to_canonical());
        record
    }

    /// Captures the recordable response fields.
    pub(crate) fn capture_response(&mut self, output: &dyn Output, applied_index: u64) {
        let (service, name) = self.event();
        self.applied_index = Some(applied_index);
        self.response = RecordedResponse::of(service, output, !is_read_only(name) || name.starts_with("AssumeRole"));
        if self.action == Action::BatchGetSecretValue {
            self.batch = batch::secrets(output);
        }
    }

    /// Rejects a change or a secret read with `ServiceUnavailable` while the trail cannot accept records.
    pub(crate) fn check_recordable(&self) -> Result<(), ApiError> {
        if self.may_go_without || is_read_only(self.event().1) && !self.may_return_secrets() {
            return Ok(());
        }
        self.recording.trail.ready().map_err(|reason| not_recordable(&reason))
    }

    /// Completes the request and returns `result`, after waiting for the record to be durable where that is required. A
    /// hung disk delays the request only until its deadline.
    ///
    /// # Errors
    /// * Any error in `result`.
    /// * `ServiceUnavailable` if the response contains a secret and the record cannot be written.
    /// * `OutcomeUnknown` if a change was made and the record cannot be written.
    pub(crate) fn end<T>(self, result: Result<T, ApiError>) -> impl Future<Output = Result<T, ApiError>> {
        let result = result.map_err(|error| self.parameters.misplaced.conceal_error(error));
        self.end_with(result.as_ref().err().cloned()).map(|ended| ended.and(result))
    }

    /// The part of [`Self::end`] that does not depend on the output.
    async fn end_with(mut self, error: Option<ApiError>) -> Result<(), ApiError> {
        let outcome = error.as_ref().map_or(RequestOutcome::Succeeded, |error| RequestOutcome::Failed(error.code));
        let has_changed = !is_read_only(self.event().1);
        let must_wait = error.is_none() && (has_changed || self.response.has_secret);
        let may_go_without = self.may_go_without;
        let until = deadline(self.caller).max(Instant::now() + MIN_SYNC_TIMEOUT);
        let is_in_time = self.intent.is_some() && self.caller.arrived.elapsed() < MIN_INTENT_LIFETIME;
        let mut of_end = Vec::new();
        self.write(outcome, error.as_ref(), &mut |ticket| of_end.extend((!is_in_time).then_some(ticket)));
        let intent = self.intent.take().filter(|_| is_in_time);
        let trail = &*self.recording.trail;
        drop(self);
        for ticket in intent.into_iter().chain(of_end).filter(|_| must_wait) {
            let ticket = if has_changed { ticket.without_witness() } else { ticket };
            match durable_by(ticket, until).await {
                Ok(()) => {}
                Err(reason) if may_go_without => {
                    tracing::error!(target: LOG_TARGET, %reason, "failed to write a command to the audit trail")
                }
                Err(reason) if has_changed => return Err(changed_without_record(&reason)),
                Err(reason) => return Err(not_recordable(&reason)),
            }
        }
        if trail.is_congested() {
            Box::pin(::audit::wait_while_congested(trail)).await;
        }
        Ok(())
    }

    /// Returns the event's service and name. The operation name takes precedence over the action name.
    fn event(&self) -> (&'static str, &'static str) {
        let (service, name) = self.action.name().split_once(':').unwrap_or_default();
        (service, self.operation.map_or(self.event_name.unwrap_or(name), |operation| operation.name))
    }

    /// Writes the log line and the audit records, passing each record's ticket to `take`.
    fn write(&mut self, outcome: RequestOutcome, error: Option<&ApiError>, take: &mut dyn FnMut(Ticket)) {
        self.is_written = true;
        self.recording.log(&Record {
            action: self.action,
            event: self.event(),
            principal: self.principal.as_ref(),
            region: &self.caller.region,
            request_id: &self.caller.request_id,
            decision: self.decision.as_ref(),
            subject: self.subject.as_deref(),
            outcome,
            duration: self.caller.arrived.elapsed(),
        });
        let failure = match outcome {
            RequestOutcome::Abandoned => {
                Some(Failure { code: ABANDONED.to_owned(), message: ABANDONED_TEXT.to_owned(), reason: None })
            }
            _ => error.map(failure_of),
        };
        let trail = &self.recording.trail;
        let mut record = self.record(failure);
        if self.principal.is_none() && self.federation.is_none() {
            record.parameters.clear();
        } else {
            resources::add(&mut record, self.action.name());
        }
        if record.is_unauthenticated() {
            if let Some(intent) = &self.intent {
                trail.withdraw(&record.request_id, intent);
            }
            return self.recording.add_unauthenticated(*record).into_iter().for_each(take);
        }
        let batch = self.batch_records(&record);
        let copy = copy_for_owner(&mut record);
        take(match &self.intent {
            Some(intent) => trail.end(&record, intent),
            None => trail.add(*record),
        });
        if let Some(copy) = copy {
            take(trail.add(copy));
        }
        for mut record in batch {
            let copy = copy_for_owner(&mut record);
            take(trail.add(record));
            if let Some(copy) = copy {
                take(trail.add(copy));
            }
        }
    }

    fn record(&mut self, failure: Option<Failure>) -> Box<audit::Record> {
        let caller = self.caller;
        let (_, name) = self.event();
        let mut record = self.begun.take().unwrap_or_else(|| self.bare());
        record.time = self.recording.now();
        record.actor = actor::actor(caller, self.principal.as_ref(), self.session.as_deref(), record.time);
        self.recording.conceal_unknown_key(&mut record.actor);
        if let Some(federation) = &self.federation {
            record.actor = actor::web_identity_actor(record.actor, federation);
            if let Some(person) = self.person.take() {
                record.actor.name = Some(person);
                // The actor's ID joins the subject to the audience with a colon, which both may contain.
                self.details.push(("sub".to_owned(), Value::Text(federation.subject.as_ref().to_owned())));
            }
        }
        let RecordedResponse { members, arn, version_id, source_key, .. } = std::mem::take(&mut self.response);
        let mut decision = self.decision.take();
        // The full ARN of a newly created resource appears only in the response.
        let created = arn.filter(|_| name.starts_with("Create")).map(issued_resource);
        let resource = created.or_else(|| decision.as_mut()?.resource.take());
        let account = self.principal.as_ref().and_then(Principal::account);
        let account = account.or_else(|| resource.as_ref()?.account).or(self.account);
        record.account = account.or_else(|| self.recording.unauthenticated_account(caller, &mut record.actor));
        record.user_agent = caller.user_agent.as_deref().map(shortened);
        record.tls = caller.tls;
        record.host = caller.host.as_deref().map(shortened);
        self.parameters.show(&mut record, failure.is_some());
        record.parameters.append(&mut self.token_parameters);
        record.failure = failure;
        record.response = members;
        record.resources = resource.into_iter().chain(self.resources.drain(..)).collect();
        record.resources.extend(source_key.map(Resource::from_arn));
        record.decision = decision.map(|decision| decided(decision, self.take_questions(&record.region)));
        record.details.append(&mut self.details);
        let has_failed = record.failure.is_some() || self.batch.iter().any(|item| item.failure.is_some());
        if self.parameters.misplaced.applies(has_failed) {
            self.parameters.misplaced.conceal_record(&mut record);
        }
        record.version_id = version_id;
        record.applied_index = self.applied_index;
        record.details.extend(self.subject.take().map(|subject| ("subject".to_owned(), Value::Text(subject))));
        record
    }

    /// Returns the questions for a record in `region`, except those that belong in the records of a batch's secrets.
    fn take_questions(&self, region: &str) -> Option<Vec<audit::Question>> {
        let is_own =
            |question: &audit::Question| self.batch.is_empty() || question.action != Action::GetSecretValue.name();
        let mut questions = self.work.questions.lock().take(is_own)?;
        if region != self.caller.region.as_str() {
            for question in &mut questions {
                question.region.get_or_insert_with(|| self.caller.region.as_str().to_owned());
            }
        }
        Some(questions)
    }

    /// Builds one record for each secret in a batch.
    fn batch_records(&mut self, batch: &audit::Record) -> Vec<audit::Record> {
        let secrets = std::mem::take(&mut self.batch);
        let work = &self.work;
        let of = |item: batch::BatchItem| {
            let mut decision = work.take_decision(&item.secret);
            let found = decision.as_mut().and_then(|decision| decision.resource.take());
            let mut resource = found.unwrap_or_else(|| Resource::from_arn(item.secret.clone()));
            let is_about = |arn: &str| arn.trim_end_matches(MISSING_SUFFIX) == resource.arn;
            let questions = work.questions.lock().take(|question| question.resource.as_deref().is_some_and(is_about));
            resource.kind = SECRET.to_owned();
            resource.name = item.name.or(resource.name);
            // If access was denied, the owning account gets no copy of the record.
            let is_read = item.failure.is_none();
            resource.account = resource.account.filter(|owner| is_read || Some(*owner) == batch.account);
            let mut record = audit::Record {
                action: Action::GetSecretValue.name().to_owned(),
                parameters: vec![("secretId".to_owned(), Value::Text(item.secret))],
                failure: item.failure,
                resources: vec![resource],
                decision: decision.map(|decision| decided(decision, questions)),
                version_id: item.version_id,
                details: vec![(audit::IN_BATCH.to_owned(), Value::Bool(true))],
                ..batch.clone()
            };
            if !is_read {
                self.parameters.misplaced.conceal_record(&mut record);
            }
            record
        };
        secrets.into_iter().map(of).collect()
    }
}

impl Drop for OpenRecord<'_> {
    fn drop(&mut self) {
        if !self.is_written {
            self.write(RequestOutcome::Abandoned, None, &mut drop);
        }
    }
}

/// Waits until a record is durable, but not beyond `deadline`.
pub(crate) async fn durable_by(ticket: Ticket, deadline: Instant) -> Result<(), Unavailable> {
    let recorded = tokio::time::timeout_at(deadline.into(), ticket.durable()).await;
    recorded.unwrap_or_else(|_| Err(Unavailable(TOO_SLOW.to_owned())))
}

/// Returns a copy of the record for the resource's owner, if the owner is another account and access was not denied.
/// Neither account sees the other's policies.
fn copy_for_owner(record: &mut audit::Record) -> Option<audit::Record> {
    let owner = record.resources.first()?.account?;
    let caller = record.actor.account?;
    let is_denied = record.failure.as_ref().is_some_and(|failure| failure.code == ACCESS_DENIED);
    if owner == caller || is_denied {
        return None;
    }
    record.shared_id = Some(KeyId(new_uuid()).to_string());
    let actor = actor::as_other_account(&record.actor);
    let mut copy = audit::Record { account: Some(owner), actor, ..record.clone() };
    let is_by_owner = record.decision.as_ref().is_some_and(|decision| {
        decision.layer == policy::Layer::Resource.display_name()
            || decision.layer == policy::Layer::Grant.display_name()
    });
    let of_other = if is_by_owner { &mut record.decision } else { &mut copy.decision };
    if let Some(decision) = of_other {
        decision.policy = None;
        decision.statement = None;
    }
    Some(copy)
}

/// Builds a resource from a full ARN issued by this cluster. A secret's full ARN includes the random suffix.
fn issued_resource(arn: String) -> Resource {
    let mut created = Resource::from_arn(arn);
    if created.kind == SECRET {
        // Strip the random suffix from the name.
        created.name = created.name.and_then(|name| Some(name.rsplit_once('-')?.0.to_owned()));
    }
    created
}

/// Builds a failure with CloudTrail's error code. For denials, this code is shorter than the one in the API response.
fn failure(code: &str, message: &str, reason: Option<Reason>) -> Failure {
    let code = if code == ErrorCode::AccessDenied.aws_name() { ACCESS_DENIED } else { code };
    Failure { code: code.to_owned(), message: shortened(message), reason }
}

fn failure_of(error: &ApiError) -> Failure {
    failure(error.code.aws_name(), &error.message, error.reason())
}

fn decided(decision: Decision, questions: Option<Vec<audit::Question>>) -> Decided {
    Decided {
        is_allowed: decision.effect == Effect::Allow,
        layer: decision.layer.display_name().to_owned(),
        policy: decision.policy.map(|policy| policy.as_ref().to_owned()),
        statement: decision.statement.map(|statement| statement.as_ref().to_owned()),
        questions,
    }
}

/// Truncates a caller-controlled string to the recorded size limit.
fn shortened(text: &str) -> String {
    text[..text.floor_char_boundary(limits::RECORDED_TEXT_BYTES)].to_owned()
}

/// Returns whether CloudTrail marks an operation as read-only. CloudTrail treats creating a role session as read-only,
/// but not creating a user session.
fn is_read_only(name: &str) -> bool {
    const READS: [&str; 21] = [
        "AssumeRole",
        "BatchGet",
        "Claim",
        "Decrypt",
        "Describe",
        "Digest",
        "Encrypt",
        "Explain",
        "FilterLog",
        "Generate",
        "Get",
        "List",
        "Lookup",
        "Preview",
        "ReEncrypt",
        "Replay",
        "Search",
        "Simulate",
        "TestMetric",
        "Validate",
        "Verify",
    ];
    // This runs several times per request. Comparing the first letter rules out most names without a function call.
    let begins_with = |read: &&str| name.as_bytes().first() == read.as_bytes().first() && name.starts_with(read);
    name == "Sign" || (name != "GetSessionToken" && READS.iter().any(begins_with))
}

pub(crate) fn not_recordable(reason: &Unavailable) -> ApiError {
    let text = format!(
        "This node cannot serve requests because it cannot record them: {reason}. Try another node, and see `conclave \
         cluster health`."
    );
    ApiError::new(ErrorCode::ServiceUnavailable, text)
}

fn changed_without_record(reason: &Unavailable) -> ApiError {
    let text = format!(
        "The change was made, but this node could not record it: {reason}. Retrying with the same \
         ClientRequestToken makes no further change."
    );
    ApiError::new(ErrorCode::OutcomeUnknown, text)
}

#[cfg(test)]
mod tests {
    use types::Timestamp;

    use super::*;

    /// Returns the record of a rejected, unauthenticated request.
    pub(super) fn record() -> audit::Record {
        let mut record = audit::Record::new(Timestamp::ZERO, Kind::Call, "secretsmanager:GetSecretValue".to_owned());
        record.actor.access_key = Some("AKIAOTHER".to_owned());
        record.failure = Some(failure(ErrorCode::UnrecognizedClient.aws_name(), "", None));
        record
    }

    #[test]
    fn abandoned_change_is_logged_if_authorized() {
        let region = Region::parse("us-east-1").unwrap();
        let decision = |effect| Decision::without_policy(effect, policy::Layer::Root);
        let allowed = decision(Effect::Allow);
        let denied = decision(Effect::Deny);
        let is_reported = |action, outcome, decision| {
            TracingRecorder::is_administration_in_doubt(&Record {
                action,
                event: ("", ""),
                principal: None,
                region: &region,
                request_id: "request",
                decision,
                subject: None,
                outcome,
                duration: Duration::ZERO,
            })
        };
        let unknown = RequestOutcome::Failed(ErrorCode::OutcomeUnknown);
        for (action, outcome, decision, expected) in [
            (Action::AddNode, RequestOutcome::Abandoned, Some(&allowed), true),
            (Action::SealCluster, unknown, Some(&allowed), true),
            (Action::AddNode, RequestOutcome::Failed(ErrorCode::AccessDenied), Some(&denied), false),
            (Action::AttachUserPolicy, RequestOutcome::Abandoned, Some(&allowed), true),
            (Action::BindCertificate, unknown, Some(&allowed), true),
            // These changes are logged when they are applied.
            (Action::AddNode, RequestOutcome::Succeeded, Some(&allowed), false),
            (Action::BindCertificate, RequestOutcome::Succeeded, Some(&allowed), false),
            (Action::BindCertificate, RequestOutcome::Abandoned, None, false),
            (Action::ListUsers, RequestOutcome::Abandoned, Some(&allowed), false),
            (Action::PutSecretValue, unknown, Some(&allowed), false),
        ] {
            assert_eq!(is_reported(action, outcome, decision), expected, "{} {outcome}", action.name());
        }
    }
}
