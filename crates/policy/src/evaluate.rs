//! The evaluation: from the policies that concern a request to a decision.
//!
//! All statements of all policies are looked at, whatever has been allowed before: a later Deny counts.
//!
//! Source: "Policy evaluation logic" in the IAM user guide; "Key policies in AWS KMS" for keys.

use types::Steps;

use crate::compiled::{Effort, Request, RequestAction, RequestResource, Strength};
use crate::context::Context;
use crate::decision::{Cause, Decision, Layer, Outcome};
use crate::document::Effect;
use crate::layers::{Layers, Named, ResourceLayer, Rule};
use crate::subject::{Subject, SubjectKind};

/// True if the policies of a session limit it also where a resource's policy names the session. AWS's pages say no in
/// one place, and its behaviour was seen to be yes in another; this is the stricter reading.
const SESSION_POLICIES_ALWAYS_LIMIT: bool = true;

/// Actions that exchange a credential for another one with the same permissions. They are allowed unless a policy
/// denies them.
const NEED_NO_ALLOW: [(&str, &str); 3] =
    [("sts", "getsessiontoken"), ("signin", "consolelogin"), ("signin", "createconsolelink")];

/// Decides whether `subject` may do `action` on `resource`.
///
/// `action` is `service:Name`; a text of another form is never allowed. `resource` is an ARN, or `None` for actions
/// that have none; a text that is no ARN counts as `None`. Only statements whose resource is `*` apply to such actions.
/// Nothing is allocated, unless a value has more than four variables, or one whose text has colons before the last part
/// of an ARN.
pub fn evaluate<'a>(
    subject: &Subject<'_>,
    action: &str,
    resource: Option<&str>,
    context: &Context<'_>,
    layers: &Layers<'a>,
) -> Decision<'a> {
    match request(subject, action, resource, context, layers) {
        Some(request) => decide(&request, layers),
        None => lacks(Layer::Identity),
    }
}

/// A decision that was made within the steps of a request.
#[must_use]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Weighed<'a> {
    /// The decision. Where there were too few steps, an Allow that was not weighed does not count, and a Deny does.
    pub decision: Decision<'a>,
    /// True if there were enough steps to weigh everything.
    pub is_certain: bool,
}

/// Decides as [`evaluate`] does, with steps that are taken from those of a request.
pub fn weigh<'a>(
    steps: &Steps,
    subject: &Subject<'_>,
    action: &str,
    resource: Option<&str>,
    context: &Context<'_>,
    layers: &Layers<'a>,
) -> Weighed<'a> {
    let Some(request) = request(subject, action, resource, context, layers) else {
        return Weighed { decision: lacks(Layer::Identity), is_certain: true };
    };
    let request = Request { effort: Effort::within(steps), ..request };
    let decision = decide(&request, layers);
    steps.take(request.effort.taken());
    Weighed { decision, is_certain: request.effort.has_sufficed() }
}

/// `None` for what is no action.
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
        effort: Effort::default(),
    })
}

/// The verdict of one layer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Verdict<'a> {
    pub(crate) denied: Option<Cause<'a>>,
    pub(crate) allowed: Option<Cause<'a>>,
}

/// The verdict of the resource's policy.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ResourceVerdict<'a> {
    pub(crate) denied: Option<Cause<'a>>,
    /// The Allow that names the subject most closely.
    pub(crate) allowed: Option<(Strength, Cause<'a>)>,
}

/// The verdicts of all layers.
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

/// Draws the conclusion from what the layers say.
pub(crate) fn conclude<'a>(request: &Request<'_>, layers: &Layers<'a>, verdicts: &Verdicts<'a>) -> Decision<'a> {
    if request.action.is("sts", "getcalleridentity") {
        return allowed(Layer::Unconditional, None);
    }
    if let Some((layer, cause)) = verdicts.denied() {
        return Decision { effect: Outcome::ExplicitDeny, layer, cause: Some(cause) };
    }
    if NEED_NO_ALLOW.iter().any(|(service, name)| request.action.is(service, name)) {
        return allowed(Layer::Unconditional, None);
    }
    if !layers.guardrails.is_empty() && verdicts.guardrails.allowed.is_none() {
        return lacks(Layer::Guardrail);
    }
    if is_root_at_home(request.subject, layers) {
        return allowed(Layer::Root, None);
    }
    let basis = Basis { subject: request.subject, layers, verdicts };
    match layers.resource {
        Some(resource) if !basis.is_member_of(&resource) => basis.across_accounts(),
        Some(resource) => basis.within_the_account(resource.rule),
        None => basis.within_the_account(Rule::Ordinary),
    }
}

/// Returns whether the root of an account uses an ordinary resource of its own, which no policy of the account or the
/// resource limits.
fn is_root_at_home(subject: &Subject<'_>, layers: &Layers<'_>) -> bool {
    let own = |resource: ResourceLayer<'_>| resource.rule == Rule::Ordinary && Some(resource.owner) == subject.account;
    subject.kind == SubjectKind::Root && layers.resource.is_none_or(own)
}

/// The resource's policy, where it counts.
pub(crate) fn resource_policy<'a>(subject: &Subject<'_>, layers: &Layers<'a>) -> Option<Named<'a>> {
    layers.resource?.policy.filter(|_| !is_root_at_home(subject, layers))
}

fn verdict<'a>(request: &Request<'_>, policies: &[Named<'a>]) -> Verdict<'a> {
    let (mut verdict, traits) = (Verdict::default(), request.traits());
    for policy in policies {
        for (number, statement) in policy.policy.compiled.candidates(&traits) {
            if statement.is_of_a_subject() && statement.concerns(request) {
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
    for (number, statement) in policy.policy.compiled.candidates(&request.traits()) {
        let Some(strength) = statement.names(request) else { continue };
        if !statement.concerns(request) {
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
    /// Asks all layers.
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

/// The basis of the last steps of a decision, once nothing denies.
struct Basis<'b, 'a> {
    subject: &'b Subject<'b>,
    layers: &'b Layers<'a>,
    verdicts: &'b Verdicts<'a>,
}

impl<'a> Basis<'_, 'a> {
    fn is_member_of(&self, resource: &ResourceLayer<'_>) -> bool {
        self.has_no_account() || self.subject.account == Some(resource.owner)
    }

    /// Services and providers: no policies are theirs, so that only the resource's can allow.
    fn has_no_account(&self) -> bool {
        matches!(self.subject.kind, SubjectKind::Service | SubjectKind::Federated)
    }

    fn within_the_account(&self, rule: Rule) -> Decision<'a> {
        let named = self.verdicts.resource.allowed;
        match named {
            Some((Strength::Itself | Strength::Anyone | Strength::Session, cause)) => {
                return self.limited(Limits::OfSession, allowed(Layer::Resource, Some(cause)));
            }
            _ if self.is_granted(rule) => return self.limited(self.limits_of_grants(), allowed(Layer::Grant, None)),
            Some((Strength::Role, cause)) => {
                return self.limited(Limits::OfBoundaryAndSession, allowed(Layer::Resource, Some(cause)));
            }
            Some((Strength::Account, _)) | None => {}
        }
        let own = self.own(Limits::OfBoundaryAndSession);
        // A key or a role that does not even let its account decide is closed to the policies of the account.
        let is_closed = named.is_none() && matches!(rule, Rule::KeyPolicy | Rule::Trust);
        if own.is_allowed() && is_closed { lacks(Layer::Resource) } else { own }
    }

    fn across_accounts(&self) -> Decision<'a> {
        let own = self.own(Limits::OfBoundaryAndSession);
        let is_opened = self.verdicts.resource.allowed.is_some()
            || self.layers.resource.is_some_and(|resource| self.is_granted(resource.rule));
        if own.is_allowed() && !is_opened { lacks(Layer::Resource) } else { own }
    }

    /// The decision of the subject's own policies.
    fn own(&self, limits: Limits) -> Decision<'a> {
        match self.verdicts.identity.allowed {
            _ if self.has_no_account() => lacks(Layer::Resource),
            Some(cause) => self.limited(limits, allowed(Layer::Identity, Some(cause))),
            None if self.subject.kind == SubjectKind::Root => self.limited(limits, allowed(Layer::Root, None)),
            None => lacks(Layer::Identity),
        }
    }

    fn limited(&self, limits: Limits, decision: Decision<'a>) -> Decision<'a> {
        let boundary_counts = limits == Limits::OfBoundaryAndSession;
        if boundary_counts && self.layers.boundary.is_some() && self.verdicts.boundary.allowed.is_none() {
            return lacks(Layer::Boundary);
        }
        let session_counts = boundary_counts || SESSION_POLICIES_ALWAYS_LIMIT;
        if session_counts && self.layers.session.is_some() && self.verdicts.session.allowed.is_none() {
            return lacks(Layer::Session);
        }
        decision
    }

    fn is_granted(&self, rule: Rule) -> bool {
        rule == Rule::KeyPolicy && self.layers.granted
    }

    /// A grant names a user itself, and of a session only the role.
    fn limits_of_grants(&self) -> Limits {
        match self.subject.kind {
            SubjectKind::Session { .. } => Limits::OfBoundaryAndSession,
            _ => Limits::OfSession,
        }
    }
}

/// The policies that can still withhold what another one allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Limits {
    OfSession,
    OfBoundaryAndSession,
}

const fn allowed<'a>(layer: Layer, cause: Option<Cause<'a>>) -> Decision<'a> {
    Decision { effect: Outcome::Allow, layer, cause }
}

const fn lacks<'a>(layer: Layer) -> Decision<'a> {
    Decision { effect: Outcome::ImplicitDeny, layer, cause: None }
}
