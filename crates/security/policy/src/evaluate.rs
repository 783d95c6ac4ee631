//! Policy evaluation: combines all policies that apply to a request into a decision.
//!
//! Evaluation never stops at an Allow, because a later Deny overrides it.
//!
//! Source: "Policy evaluation logic" in the IAM user guide; "Key policies in AWS KMS" for keys.

use types::Steps;

use crate::compiled::{DecisionBudget, MatchStrength, Request, RequestAction, RequestResource};
use crate::context::Context;
use crate::decision::{Cause, Decision, Layer, Outcome};
use crate::document::Effect;
use crate::layers::{Layers, Named, ResourceLayer, Rule};
use crate::subject::{Subject, SubjectKind};

/// Whether session policies also restrict a session that a resource policy names directly. AWS's documentation says in
/// one place that they do not, but AWS was observed to apply them in another case. This is the stricter interpretation.
const SESSION_POLICIES_ALWAYS_LIMIT: bool = true;

/// Actions that exchange a credential for another with the same permissions. They are allowed unless explicitly denied.
const ALLOWED_BY_DEFAULT: [(&str, &str); 3] =
    [("sts", "getsessiontoken"), ("signin", "consolelogin"), ("signin", "createconsolelink")];

/// Decides whether `subject` may perform `action` on `resource`.
///
/// `action` must have the form `service:Name`; anything else is denied. `resource` is an ARN, or `None` for actions
/// without a resource, which match only statements whose resource is `*`. A string that is not an ARN is treated as
/// `None`.
///
/// This function does not allocate, unless a value has more than four variables, or a variable before the last part of
/// an ARN expands to text with colons.
pub fn evaluate<'a>(
    subject: &Subject<'_>,
    action: &str,
    resource: Option<&str>,
    context: &Context<'_>,
    layers: &Layers<'a>,
) -> Decision<'a> {
    match request(subject, action, resource, context, layers) {
        Some(request) => decide(&request, layers),
        None => implicit_deny(Layer::Identity),
    }
}

/// A decision made within a request's step budget.
#[must_use]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BudgetedDecision<'a> {
    /// If the budget ran out, unevaluated Allow statements are ignored and unevaluated Deny statements apply.
    pub decision: Decision<'a>,
    /// Whether the evaluation completed within the budget.
    pub is_certain: bool,
}

/// Like [`evaluate`], but charges the work to the request's step budget.
pub fn evaluate_with_budget<'a>(
    steps: &Steps,
    subject: &Subject<'_>,
    action: &str,
    resource: Option<&str>,
    context: &Context<'_>,
    layers: &Layers<'a>,
) -> BudgetedDecision<'a> {
    let Some(request) = request(subject, action, resource, context, layers) else {
        return BudgetedDecision { decision: implicit_deny(Layer::Identity), is_certain: true };
    };
    let request = Request { effort: DecisionBudget::within(steps), ..request };
    let decision = decide(&request, layers);
    steps.take(request.effort.consumed());
    BudgetedDecision { decision, is_certain: request.effort.is_within_budget() }
}

/// Prepares a request for evaluation. Returns `None` if `action` is malformed.
pub(crate) fn request<'a>(
    subject: &'a Subject<'a>,
    action: &str,
    resource: Option<&'a str>,
    context: &'a Context<'a>,
    layers: &Layers<'_>,
) -> Option<Request<'a>> {
    Some(Request {
        subject,
        action: RequestAction::parse(action)?,
        resource: RequestResource::new(resource),
        context,
        has_boundary: layers.boundary.is_some(),
        effort: DecisionBudget::default(),
    })
}

/// The first matching Deny and Allow in one layer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Verdict<'a> {
    pub(crate) denied: Option<Cause<'a>>,
    pub(crate) allowed: Option<Cause<'a>>,
}

/// The matching Deny and Allow in the resource policy.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ResourceVerdict<'a> {
    pub(crate) denied: Option<Cause<'a>>,
    /// The Allow that names the subject most specifically.
    pub(crate) allowed: Option<(MatchStrength, Cause<'a>)>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Verdicts<'a> {
    pub(crate) identity: Verdict<'a>,
    pub(crate) boundary: Verdict<'a>,
    pub(crate) session: Verdict<'a>,
    pub(crate) resource: ResourceVerdict<'a>,
    pub(crate) guardrails: Verdict<'a>,
}

fn decide<'a>(request: &Request<'_>, layers: &Layers<'a>) -> Decision<'a> {
    conclude(request, layers, &Verdicts::of(request, layers))
}

/// Combines the verdicts of all layers into a decision.
pub(crate) fn conclude<'a>(request: &Request<'_>, layers: &Layers<'a>, verdicts: &Verdicts<'a>) -> Decision<'a> {
    if request.action.is("sts", "getcalleridentity") {
        return allowed(Layer::Unconditional, None);
    }
    if let Some((layer, cause)) = verdicts.denied() {
        return Decision { effect: Outcome::ExplicitDeny, layer, cause: Some(cause) };
    }
    if ALLOWED_BY_DEFAULT.iter().any(|(service, name)| request.action.is(service, name)) {
        return allowed(Layer::Unconditional, None);
    }
    if !layers.guardrails.is_empty() && verdicts.guardrails.allowed.is_none() {
        return implicit_deny(Layer::Guardrail);
    }
    if is_root_on_own_resource(request.subject, layers) {
        return allowed(Layer::Root, None);
    }
    let basis = AllowEvaluation { subject: request.subject, layers, verdicts };
    match layers.resource {
        Some(resource) if !basis.is_member_of(&resource) => basis.across_accounts(),
        Some(resource) => basis.within_the_account(resource.rule),
        None => basis.within_the_account(Rule::Ordinary),
    }
}

/// Returns whether an account root is accessing one of its own ordinary resources. Neither the account's policies nor
/// the resource policy restrict such access.
fn is_root_on_own_resource(subject: &Subject<'_>, layers: &Layers<'_>) -> bool {
    let own = |resource: ResourceLayer<'_>| resource.rule == Rule::Ordinary && Some(resource.owner) == subject.account;
    subject.kind == SubjectKind::Root && layers.resource.is_none_or(own)
}

/// Returns the resource policy if it applies to the subject.
pub(crate) fn resource_policy<'a>(subject: &Subject<'_>, layers: &Layers<'a>) -> Option<Named<'a>> {
    layers.resource?.policy.filter(|_| !is_root_on_own_resource(subject, layers))
}

fn verdict<'a>(request: &Request<'_>, policies: &[Named<'a>]) -> Verdict<'a> {
    let mut verdict = Verdict::default();
    let traits = request.summary();
    for policy in policies {
        for (number, statement) in policy.policy.compiled.candidates(&traits, &request.effort) {
            if statement.applies_in_identity_policy() && statement.matches_request(request) {
                let cause = || cause(policy, number);
                match statement.effect {
                    Effect::Deny => verdict.denied.get_or_insert_with(cause),
                    Effect::Allow => verdict.allowed.get_or_insert_with(cause),
                };
            }
        }
    }
    verdict
}

fn resource_verdict<'a>(request: &Request<'_>, policy: &Named<'a>) -> ResourceVerdict<'a> {
    let mut verdict = ResourceVerdict::default();
    for (number, statement) in policy.policy.compiled.candidates(&request.summary(), &request.effort) {
        let Some(strength) = statement.principal_match(request) else { continue };
        if !statement.matches_request(request) {
            continue;
        }
        let cause = || cause(policy, number);
        match statement.effect {
            Effect::Deny => {
                verdict.denied.get_or_insert_with(cause);
            }
            Effect::Allow if verdict.allowed.is_none_or(|(known, _)| known < strength) => {
                verdict.allowed = Some((strength, cause()));
            }
            Effect::Allow => {}
        }
    }
    verdict
}

fn cause<'a>(policy: &Named<'a>, statement: usize) -> Cause<'a> {
    let sid = policy.policy.statements.get(statement).and_then(|statement| statement.sid.as_deref());
    Cause { policy: policy.name, statement, sid }
}

impl<'a> Verdicts<'a> {
    /// Evaluates every layer.
    pub(crate) fn of(request: &Request<'_>, layers: &Layers<'a>) -> Self {
        Self {
            identity: verdict(request, layers.identity),
            boundary: verdict(request, layers.boundary.as_slice()),
            session: verdict(request, layers.session.unwrap_or_default()),
            resource: resource_policy(request.subject, layers)
                .map_or_else(ResourceVerdict::default, |policy| resource_verdict(request, &policy)),
            guardrails: verdict(request, layers.guardrails),
        }
    }

    fn denied(&self) -> Option<(Layer, Cause<'a>)> {
        let denials = [
            (Layer::Identity, self.identity.denied),
            (Layer::Boundary, self.boundary.denied),
            (Layer::Session, self.session.denied),
            (Layer::Resource, self.resource.denied),
            (Layer::Guardrail, self.guardrails.denied),
        ];
        denials.into_iter().find_map(|(layer, cause)| cause.map(|cause| (layer, cause)))
    }
}

/// The inputs to the final evaluation steps, once explicit denies are ruled out.
struct AllowEvaluation<'b, 'a> {
    subject: &'b Subject<'b>,
    layers: &'b Layers<'a>,
    verdicts: &'b Verdicts<'a>,
}

impl<'a> AllowEvaluation<'_, 'a> {
    fn is_member_of(&self, resource: &ResourceLayer<'_>) -> bool {
        self.has_no_account() || self.subject.account == Some(resource.owner)
    }

    /// Services and identity providers have no identity policies, so only the resource policy can allow them.
    fn has_no_account(&self) -> bool {
        matches!(self.subject.kind, SubjectKind::Service | SubjectKind::Federated)
    }

    fn within_the_account(&self, rule: Rule) -> Decision<'a> {
        let named = self.verdicts.resource.allowed;
        match named {
            Some((MatchStrength::Direct | MatchStrength::Anyone | MatchStrength::Session, cause)) => {
                return self.limited(Limits::OfSession, allowed(Layer::Resource, Some(cause)));
            }
            _ if self.is_granted(rule) => return self.limited(self.limits_of_grants(), allowed(Layer::Grant, None)),
            Some((MatchStrength::Role, cause)) => {
                return self.limited(Limits::OfBoundaryAndSession, allowed(Layer::Resource, Some(cause)));
            }
            Some((MatchStrength::Account, _)) | None => {}
        }
        let own = self.identity_decision(Limits::OfBoundaryAndSession);
        // Identity policies cannot grant access to a key or role unless its own policy delegates to the account.
        let is_closed = named.is_none() && matches!(rule, Rule::KeyPolicy | Rule::Trust);
        if own.is_allowed() && is_closed { implicit_deny(Layer::Resource) } else { own }
    }

    fn across_accounts(&self) -> Decision<'a> {
        let own = self.identity_decision(Limits::OfBoundaryAndSession);
        let is_opened = self.verdicts.resource.allowed.is_some()
            || self.layers.resource.is_some_and(|resource| self.is_granted(resource.rule));
        if own.is_allowed() && !is_opened { implicit_deny(Layer::Resource) } else { own }
    }

    /// Returns the decision of the subject's identity policies.
    fn identity_decision(&self, limits: Limits) -> Decision<'a> {
        match self.verdicts.identity.allowed {
            _ if self.has_no_account() => implicit_deny(Layer::Resource),
            Some(cause) => self.limited(limits, allowed(Layer::Identity, Some(cause))),
            None if self.subject.kind == SubjectKind::Root => self.limited(limits, allowed(Layer::Root, None)),
            None => implicit_deny(Layer::Identity),
        }
    }

    fn limited(&self, limits: Limits, decision: Decision<'a>) -> Decision<'a> {
        let boundary_counts = limits == Limits::OfBoundaryAndSession;
        if boundary_counts && self.layers.boundary.is_some() && self.verdicts.boundary.allowed.is_none() {
            return implicit_deny(Layer::Boundary);
        }
        let session_counts = boundary_counts || SESSION_POLICIES_ALWAYS_LIMIT;
        if session_counts && self.layers.session.is_some() && self.verdicts.session.allowed.is_none() {
            return implicit_deny(Layer::Session);
        }
        decision
    }

    fn is_granted(&self, rule: Rule) -> bool {
        rule == Rule::KeyPolicy && self.layers.granted
    }

    /// A grant applies to a user directly, but to a session only through its role.
    fn limits_of_grants(&self) -> Limits {
        match self.subject.kind {
            SubjectKind::Session { .. } => Limits::OfBoundaryAndSession,
            _ => Limits::OfSession,
        }
    }
}

/// The policies that can still restrict what another policy allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Limits {
    OfSession,
    OfBoundaryAndSession,
}

const fn allowed<'a>(layer: Layer, cause: Option<Cause<'a>>) -> Decision<'a> {
    Decision { effect: Outcome::Allow, layer, cause }
}

const fn implicit_deny<'a>(layer: Layer) -> Decision<'a> {
    Decision { effect: Outcome::ImplicitDeny, layer, cause: None }
}
