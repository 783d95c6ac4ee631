//! ReplayPolicy: answers the questions in audit records with a new policy, and groups the answers that differ.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use api::audit::ReplayPolicyInput;
use api::responses;
use audit::{ActorKind, Attribute, Question, Record, RecordPosition, Requirement, Search};
use policy::{Context, Kind, Layers, Named, Outcome, Policy, Subject};
use types::{ApiError, ErrorCode, Namespace, Timestamp, limits};

use super::events::TrailGap;
use super::filters::search_attribute;
use super::lookup::{by_deadline, search_trail};
use super::token::{binding, decode_token, encode_token};
use crate::pipeline::audit::ACCESS_DENIED;
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::{Read, RequestContext};
use crate::rotation::consumers::ListSecretConsumers;

const BATCH_RECORDS: usize = 1_000;
const PAGE_TIME: Duration = Duration::from_secs(2);
/// The memory for one page's groups of identical questions. Further questions are evaluated one by one.
const MAX_GROUP_BYTES: usize = 8 << 20;
/// Memory of a group, excluding its text.
const GROUP_OVERHEAD_BYTES: usize = 512;
/// Cost of preparing a question. The evaluation is charged separately.
pub(crate) const STEPS_PER_QUESTION: u64 = 256;
/// Cost of parsing one byte of the policy.
const STEPS_PER_POLICY_BYTE: u64 = 64;

/// Recovers the value of a condition key.
type KeyValue = fn(&Record, &Question) -> Option<String>;

/// The condition keys that audit records include.
const RECORDED_KEYS: [(&str, KeyValue); 9] = [
    ("aws:CurrentTime", |record, _| {
        let seconds = i64::try_from(record.time.as_millis() / 1_000).ok()?;
        Some(jiff::Timestamp::from_second(seconds).ok()?.to_string())
    }),
    ("aws:PrincipalAccount", |record, _| Some(record.actor.account?.to_string())),
    ("aws:PrincipalArn", |record, _| {
        let role = record.actor.session.as_ref().and_then(|session| session.issuer.as_ref());
        role.map(|role| &role.arn).or(record.actor.arn.as_ref()).cloned()
    }),
    ("aws:RequestedRegion", |record, question| Some(question.region.as_ref().unwrap_or(&record.region).clone())),
    ("aws:SecureTransport", |_, _| Some("true".to_owned())),
    ("aws:SourceIp", |record, _| Some(record.address?.to_string())),
    ("aws:UserAgent", |record, _| record.user_agent.clone()),
    ("aws:userid", |record, _| record.actor.id.clone()),
    ("aws:username", |record, _| record.actor.name.clone().filter(|_| record.actor.kind == ActorKind::User)),
];

#[derive(Debug)]
pub(crate) struct ReplayRequest {
    document: String,
    user: Option<String>,
    caller: Option<Attribute>,
    from: Option<Timestamp>,
    next_token: Option<String>,
}

no_resource!(ReplayRequest);

pub(crate) struct ReplayPage {
    pub(crate) changes: Vec<Change>,
    pub(crate) calls: Calls,
    missing_keys: Vec<String>,
    next_token: Option<String>,
    reached: Option<Timestamp>,
    covered_days: u64,
    gaps: Vec<TrailGap>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Calls {
    pub(crate) replayed: u64,
    pub(crate) denied: u64,
    pub(crate) unknown: u64,
}

#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) answer: Answer,
    pub(crate) calls: u64,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Answer {
    principal: String,
    pub(crate) action: String,
    resource: String,
    pub(crate) is_allowed: bool,
}

responses! {
    ReplayPage: |page| {
        "Changes": page.changes,
        "ReplayedCalls": page.calls.replayed,
        "DeniedCalls": page.calls.denied,
        "UnknownCalls": page.calls.unknown,
        "MissingContextKeys": page.missing_keys,
        "NextToken": page.next_token,
        "ReachedTime": page.reached,
        "CoveredDays": page.covered_days,
        "Gaps": page.gaps,
    }
    Change: |change| {
        "Principal": change.answer.principal,
        "Action": change.answer.action,
        "Resource": change.answer.resource,
        "WouldBeAllowed": change.answer.is_allowed,
        "Calls": change.calls,
    }
}

use_case! {
    /// Replays the calls in the trail of the caller's account, as if a policy were each caller's only identity policy.
    ReplayPolicy(ReplayPolicyInput => ReplayRequest) -> ReplayPage = parse, action = LookupEvents;
}

fn parse(input: ReplayPolicyInput, _: &Namespace) -> Result<ReplayRequest, ApiError> {
    let document = input.policy_document.unwrap_or_default();
    if document.len() > limits::KEY_POLICY_CHARS {
        return Err(ApiError::validation(format_args!("The policy exceeds {} bytes.", limits::KEY_POLICY_CHARS)));
    }
    let attribute = |user| {
        let invalid = || ApiError::new(ErrorCode::InvalidLookupAttributes, "A user has 1 to 2,000 characters.");
        search_attribute(audit::caller_attribute_key(user), user).ok_or_else(invalid)
    };
    let caller = input.user.as_deref().map(attribute).transpose()?;
    Ok(ReplayRequest { document, user: input.user, caller, from: input.start_time, next_token: input.next_token })
}

impl Read for ReplayPolicy {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<ReplayPage, ApiError> {
        ctx.work.steps.take(STEPS_PER_POLICY_BYTE * request.document.len() as u64);
        let policy = Policy::parse(&request.document, Kind::Identity).map_err(|error| {
            ApiError::new(ErrorCode::MalformedPolicyDocument, format!("The policy is invalid: {error}"))
        })?;
        let filter = ("ReplayOf".to_owned(), request.user.clone().unwrap_or_default());
        let binding = binding(ctx, [true, false], [request.from, None], &[filter]);
        let mut search = Search {
            account: Some(ctx.namespace.account),
            region: None,
            attributes: request.caller.iter().cloned().collect(),
            from: request.from.unwrap_or_default(),
            until: Timestamp::from_millis(u64::MAX),
            before: request.next_token.as_deref().map(|token| decode_token(ctx, &binding, token)).transpose()?,
            limit: BATCH_RECORDS,
        };
        let began = Instant::now();
        let mut replay = Replay::new(&policy, ctx);
        let (mut batch, mut gaps) = search_trail(&search, ctx).await?;
        loop {
            let stopped_at = replay.add_batch(&batch.records).await?;
            search.before = stopped_at.or(batch.next);
            if stopped_at.is_some() || batch.next.is_none() || began.elapsed() >= PAGE_TIME {
                break;
            }
            batch = by_deadline(ctx.recording.trail.find(&search), ctx).await?;
            gaps.append(&mut batch.skipped);
        }
        let is_recorded = |key: &str| RECORDED_KEYS.iter().any(|(name, _)| name.eq_ignore_ascii_case(key));
        Ok(ReplayPage {
            changes: replay.changes.into_iter().map(|(answer, calls)| Change { answer, calls }).collect(),
            calls: replay.calls,
            missing_keys: policy
                .context_keys()
                .into_iter()
                .filter(|key| !is_recorded(key))
                .map(str::to_owned)
                .collect(),
            next_token: search.before.map(|position| encode_token(ctx, &binding, position)),
            reached: search.before.map(|position| position.time),
            covered_days: ctx.recording.trail.covered_days(),
            gaps: TrailGap::list(gaps),
        })
    }
}

/// Everything on which the policy's answer to a question depends.
#[derive(PartialEq, Eq, Hash)]
struct Group {
    principal: String,
    action: String,
    resource: Option<String>,
    requirement: Requirement,
    /// The values of [`Replay::keys`].
    values: Vec<Option<String>>,
}

impl Group {
    fn bytes(&self) -> usize {
        let texts = [&self.principal, &self.action].into_iter().chain(&self.resource);
        GROUP_OVERHEAD_BYTES + texts.chain(self.values.iter().flatten()).map(String::len).sum::<usize>()
    }
}

/// One page in progress.
struct Replay<'a> {
    policy: &'a Policy,
    ctx: &'a RequestContext<'a>,
    /// The recorded keys that the policy uses.
    keys: Vec<(&'static str, KeyValue)>,
    /// The policy's answer for each group that has been evaluated.
    groups: HashMap<Group, Option<bool>>,
    group_bytes: usize,
    changes: BTreeMap<Answer, u64>,
    /// The size of the text in `changes`.
    bytes: usize,
    calls: Calls,
}

impl<'a> Replay<'a> {
    fn new(policy: &'a Policy, ctx: &'a RequestContext<'a>) -> Self {
        let used = policy.context_keys();
        let mut keys = RECORDED_KEYS.to_vec();
        keys.retain(|(name, _)| used.iter().any(|key| key.eq_ignore_ascii_case(name)));
        Self {
            policy,
            ctx,
            keys,
            groups: HashMap::new(),
            group_bytes: 0,
            changes: BTreeMap::new(),
            bytes: 0,
            calls: Calls::default(),
        }
    }

    /// Returns the position of the last replayed record if the page is full.
    async fn add_batch(&mut self, records: &[audit::LocatedRecord]) -> Result<Option<RecordPosition>, ApiError> {
        for located in records {
            self.add(&located.record).await?;
            if self.bytes >= limits::EVENTS_BYTES / 2 || self.ctx.work.steps.left() < limits::REQUEST_STEPS / 2 {
                return Ok(Some(located.position));
            }
        }
        Ok(None)
    }

    async fn add(&mut self, record: &Record) -> Result<(), ApiError> {
        let has_policies = matches!(record.actor.kind, ActorKind::User | ActorKind::AssumedRole);
        let subject = record.actor.arn.as_deref().filter(|_| has_policies).and_then(Subject::from_arn);
        let (Some(subject), Some(decision)) = (subject, &record.decision) else { return Ok(()) };
        let Some(answers) = self.answers(&subject, record, decision.questions.as_deref()).await? else {
            self.calls.unknown += record.count;
            return Ok(());
        };
        self.calls.replayed += record.count;
        let was_denied = record.failure.as_ref().is_some_and(|failure| failure.code == ACCESS_DENIED);
        if was_denied && answers.iter().any(|(_, is_allowed)| !is_allowed) {
            return Ok(());
        }
        let is_change = |(question, is_allowed): &(&Question, bool)| {
            question.is_allowed != *is_allowed && *is_allowed == was_denied
        };
        let changed: Vec<_> = answers.into_iter().filter(is_change).collect();
        if !was_denied && !changed.is_empty() {
            self.calls.denied += record.count;
        }
        for (question, is_allowed) in changed {
            let answer = Answer {
                principal: subject.arn.to_owned(),
                action: question.action.as_ref().to_owned(),
                resource: question.resource.as_deref().unwrap_or("*").to_owned(),
                is_allowed,
            };
            if !self.changes.contains_key(&answer) {
                self.bytes += answer.principal.len() + answer.action.len() + answer.resource.len();
            }
            *self.changes.entry(answer).or_default() += record.count;
        }
        Ok(())
    }

    /// Returns each question with the policy's answer, or `None` if any of them is unknown.
    async fn answers<'q>(
        &mut self,
        subject: &Subject<'_>,
        record: &Record,
        questions: Option<&'q [Question]>,
    ) -> Result<Option<Vec<(&'q Question, bool)>>, ApiError> {
        let Some(questions) = questions else { return Ok(None) };
        let mut answers = Vec::new();
        for question in questions {
            self.ctx.work.yield_if_needed().await?;
            let Some(is_allowed) = self.answer(subject, record, question) else { return Ok(None) };
            answers.push((question, is_allowed));
        }
        // A denial does not matter if an alternative is allowed.
        let is_alternative = |question: &Question| {
            record.name() == "ListSecretConsumers"
                && ListSecretConsumers::ALTERNATIVES.iter().any(|action| action.name() == question.action)
        };
        if answers.iter().any(|(question, is_allowed)| *is_allowed && is_alternative(question)) {
            answers.retain(|(question, is_allowed)| *is_allowed || !is_alternative(question));
        }
        Ok(Some(answers))
    }

    /// Evaluates the policy once for each group of identical questions.
    fn answer(&mut self, subject: &Subject<'_>, record: &Record, question: &Question) -> Option<bool> {
        self.ctx.work.steps.take(STEPS_PER_QUESTION);
        let group = Group {
            principal: subject.arn.to_owned(),
            action: question.action.as_ref().to_owned(),
            resource: question.resource.clone(),
            requirement: question.requirement,
            values: self.keys.iter().map(|(_, value)| value(record, question)).collect(),
        };
        if let Some(answer) = self.groups.get(&group) {
            return *answer;
        }
        let answer = self.evaluate(subject, &group);
        if self.group_bytes < MAX_GROUP_BYTES {
            self.group_bytes += group.bytes();
            self.groups.insert(group, answer);
        }
        answer
    }

    fn evaluate(&self, subject: &Subject<'_>, question: &Group) -> Option<bool> {
        let mut context = Context::new();
        for ((key, _), value) in self.keys.iter().zip(&question.values) {
            if let Some(value) = value {
                context.set(*key, value.as_str());
            }
        }
        let steps = &self.ctx.work.steps;
        let identity = [Named { name: "new policy", policy: self.policy }];
        let layers = Layers { identity: &identity, ..Layers::default() };
        let resource = question.resource.as_deref().filter(|_| question.requirement != Requirement::Folder);
        let weighed = policy::evaluate_with_budget(steps, subject, &question.action, resource, &context, &layers);
        weighed.is_certain.then_some(match question.requirement {
            Requirement::Folder if weighed.decision.effect == Outcome::ImplicitDeny => {
                self.covers_folder(question.resource.as_deref()?, &context)?
            }
            Requirement::Allow | Requirement::Folder => weighed.decision.effect == Outcome::Allow,
            Requirement::NoDeny => weighed.decision.effect != Outcome::ExplicitDeny,
            Requirement::Unsatisfiable => false,
        })
    }

    /// Returns whether the policy can allow describing a secret whose ARN starts with `arn`.
    fn covers_folder(&self, arn: &str, context: &Context<'_>) -> Option<bool> {
        let (parent, folder) = arn.split_at(arn.find(":secret:")? + 1);
        let action = Action::DescribeSecret.name();
        let patterns = policy::allowed_resources(&self.ctx.work.steps, self.policy, action, parent, context).ok()?;
        let mut starts = patterns.iter().filter_map(|pattern| pattern.split(['*', '?']).next());
        Some(starts.any(|start| start.starts_with(folder) || folder.starts_with(start)))
    }
}
