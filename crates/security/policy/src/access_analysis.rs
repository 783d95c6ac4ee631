//! Static access analysis: the conditions under which a subject may perform an action, without a concrete request.
//!
//! A condition is *open* if its key depends on the request, as the MFA and source IP keys do. So is a condition
//! or resource with such a key as a policy variable. The analysis assumes the most favourable request: an Allow with
//! open conditions applies, and a Deny with open conditions does not.

use types::Steps;

use crate::analysis_limits::{COPY_STEPS, SCAN_STEPS, TooComplex, capped, charge, summarize};
use crate::compiled::{DecisionBudget, MatchStrength, Request};
use crate::condition::Condition;
use crate::context::KeyLookup;
use crate::decision::{Cause, Layer};
use crate::document::{Effect, Resources};
use crate::evaluate::{Verdicts, conclude, request, resource_policy};
use crate::explain::{Matched, format_values};
use crate::layers::{Layers, Named};
use crate::subject::Subject;
use crate::unknowns::Keys;

/// Groups of layers. Within a group, an Allow in any one layer is sufficient.
const ALTERNATIVES: [&[Layer]; 4] =
    [&[Layer::Identity, Layer::Resource], &[Layer::Boundary], &[Layer::Session], &[Layer::Guardrail]];

/// Describes a subject's access when at least one request would be allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access<'a> {
    /// The statement that allows access, or `None` for the account root.
    pub by: Option<Matched<'a>>,
    /// Human-readable conditions, all of which a request must meet. Empty if every request is allowed.
    pub conditions: Vec<String>,
}

/// A statement that applies to at least one possible request.
struct Candidate<'a> {
    matched: Matched<'a>,
    strength: MatchStrength,
    open: Vec<Open<'a>>,
    /// The size of the statement.
    size: usize,
}

/// A part of a statement that holds for only some requests.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Open<'a> {
    Condition(&'a Condition),
    Resources(&'a Resources),
}

impl Open<'_> {
    fn describe(self) -> String {
        let (verb, patterns) = match self {
            Self::Condition(Condition { operator, key, values }) => {
                return format!("{key} {operator} {}", format_values(values.iter().map(String::as_str)));
            }
            Self::Resources(Resources::Are(patterns)) => ("matches", patterns),
            Self::Resources(Resources::AreNot(patterns)) => ("does not match", patterns),
        };
        format!("the resource {verb} {}", format_values(patterns.iter().map(|pattern| pattern.text.as_str())))
    }
}

impl Candidate<'_> {
    fn describe_conditions(&self) -> String {
        summarize(self.open.iter().copied(), Open::describe).join(" and ")
    }
}

/// Returns the conditions under which `subject` may perform `action`, or `None` if it is never allowed.
pub fn access<'a>(
    steps: &Steps,
    subject: &Subject<'_>,
    (action, resource): (&str, Option<&str>),
    keys: Keys<'_>,
    layers: &Layers<'a>,
) -> Result<Option<Access<'a>>, TooComplex> {
    let Some(request) = request(subject, action, resource, keys.context, layers) else { return Ok(None) };
    capped(steps, |steps| {
        analyze(steps, &Request { effort: DecisionBudget::of(steps.left()), ..request }, layers, keys)
    })
}

fn analyze<'a>(
    steps: &Steps,
    request: &Request<'_>,
    layers: &Layers<'a>,
    keys: Keys<'_>,
) -> Result<Option<Access<'a>>, TooComplex> {
    let of_resource = resource_policy(request.subject, layers);
    let policies = [
        (Layer::Identity, layers.identity),
        (Layer::Boundary, layers.boundary.as_slice()),
        (Layer::Session, layers.session.unwrap_or_default()),
        (Layer::Resource, of_resource.as_slice()),
        (Layer::Guardrail, layers.guardrails),
    ];
    let policies = policies.into_iter().flat_map(|(layer, policies)| policies.iter().map(move |named| (layer, named)));
    let mut found = Vec::new();
    for (layer, named) in policies {
        found.extend(candidates(steps, request, layer, named, keys)?);
    }
    request.effort.settle(steps)?;
    let (denies, mut allows): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|candidate| candidate.matched.effect == Effect::Deny);
    if denies.iter().any(|deny| deny.open.is_empty()) {
        return Ok(None);
    }
    // Discard an Allow if some Deny applies whenever the Allow does.
    let comparisons = allows.iter().map(|allow| allow.open.len().max(1)).sum();
    charge(steps, comparisons, denies.iter().map(|deny| SCAN_STEPS * deny.size as u64).sum())?;
    allows.retain(|allow| !denies.iter().any(|deny| deny.open.iter().all(|open| allow.open.contains(open))));
    let is_allowed = |verdicts: &Verdicts<'a>| conclude(request, layers, verdicts).is_allowed();
    if !is_allowed(&verdicts_of(&allows)) {
        return Ok(None);
    }

    let mut conditions = Vec::new();
    for group in ALTERNATIVES {
        let (open, others): (Vec<_>, Vec<_>) =
            allows.into_iter().partition(|allow| group.contains(&allow.matched.layer) && !allow.open.is_empty());
        allows = others;
        let without = verdicts_of(&allows);
        if !is_allowed(&without) {
            // In cross-account access, no single Allow is sufficient.
            let (enough, others): (Vec<_>, Vec<_>) =
                open.into_iter().partition(|allow| is_allowed(&add_allow(without, allow)));
            let (needed, joint) = if enough.is_empty() { (others, " and ") } else { (enough, ", or ") };
            let mut words = summarize(&needed, Candidate::describe_conditions);
            words.dedup();
            conditions.push(words.join(joint));
            allows.extend(needed);
        }
    }
    conditions.extend(summarize(&denies, |deny| format!("not ({})", deny.describe_conditions())));
    conditions.dedup();
    let decision = conclude(request, layers, &verdicts_of(&allows));
    let decides = |matched: &Matched<'a>| matched.layer == decision.layer && Some(matched.statement) == decision.cause;
    Ok(Some(Access { by: allows.into_iter().map(|allow| allow.matched).find(decides), conditions }))
}

/// Returns the statements of a policy that apply if their open conditions hold.
fn candidates<'a>(
    steps: &Steps,
    request: &Request<'_>,
    layer: Layer,
    named: &Named<'a>,
    keys: Keys<'_>,
) -> Result<Vec<Candidate<'a>>, TooComplex> {
    let summary = request.summary();
    let statements: Vec<_> = named.policy.compiled.candidates(&summary, &request.effort).collect();
    charge(steps, statements.iter().map(|(_, statement)| statement.size).sum(), COPY_STEPS)?;
    let about = statements.into_iter().filter(|(_, statement)| statement.matches_action(request));
    let candidates = about.filter_map(|(number, statement)| {
        let source = named.policy.statements.get(number)?;
        let strength = match layer {
            Layer::Resource => statement.principal_match(request)?,
            _ => statement.applies_in_identity_policy().then_some(MatchStrength::Direct)?,
        };
        let mut open = Vec::new();
        if let Some((resources, written)) = statement.resources.as_ref().zip(source.resources.as_ref()) {
            match resources.has_for_all(request, keys, statement.indeterminate_result()) {
                Some(true) => {}
                Some(false) => return None,
                None => open.push(Open::Resources(written)),
            }
        }
        for (condition, written) in statement.conditions.iter().zip(&source.conditions) {
            let has_value = matches!(request.context.find(&condition.key), KeyLookup::Values(_));
            let compares_with_unknown = has_value && condition.templates().any(|it| keys.has_unknown_variable(it));
            if keys.is_unknown(&condition.key) || compares_with_unknown {
                open.push(Open::Condition(written));
            } else if !condition.holds(request, statement.indeterminate_result()) {
                return None;
            }
        }
        let cause = Cause { policy: named.name, statement: number, sid: source.sid.as_deref() };
        let matched = Matched { layer, effect: statement.effect, statement: cause, position: source.span.start };
        Some(Candidate { matched, strength, open, size: statement.size })
    });
    Ok(candidates.collect())
}

fn verdicts_of<'a>(allows: &[Candidate<'a>]) -> Verdicts<'a> {
    allows.iter().fold(Verdicts::default(), add_allow)
}

/// Returns `verdicts` with one more Allow added.
fn add_allow<'a>(mut verdicts: Verdicts<'a>, allow: &Candidate<'a>) -> Verdicts<'a> {
    let cause = allow.matched.statement;
    let verdict = match allow.matched.layer {
        Layer::Resource => {
            if verdicts.resource.allowed.is_none_or(|(known, _)| known < allow.strength) {
                verdicts.resource.allowed = Some((allow.strength, cause));
            }
            return verdicts;
        }
        Layer::Boundary => &mut verdicts.boundary,
        Layer::Session => &mut verdicts.session,
        Layer::Guardrail => &mut verdicts.guardrails,
        _ => &mut verdicts.identity,
    };
    verdict.allowed.get_or_insert(cause);
    verdicts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Context, Kind, Policy, SubjectKind};

    const MFA: &str = r#""Bool":{"aws:MultiFactorAuthPresent":"true"}"#;
    const OFFICE: &str = r#""IpAddress":{"aws:SourceIp":"192.0.2.0/24"}"#;
    const WITH_MFA: &str = r#"aws:MultiFactorAuthPresent Bool "true""#;
    const IN_OFFICE: &str = r#"aws:SourceIp IpAddress "192.0.2.0/24""#;

    fn policy(statements: &[(&str, &str)]) -> Policy {
        let statements = statements.iter().map(|(effect, conditions)| {
            format!(r#"{{"Effect":"{effect}","Action":"*","Resource":"*","Condition":{{{conditions}}}}}"#)
        });
        let statements = statements.collect::<Vec<_>>().join(",").replace(r#","Condition":{}"#, "");
        Policy::parse(&format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#), Kind::Identity).unwrap()
    }

    fn conditions(own: &[(&str, &str)], boundary: Option<&[(&str, &str)]>) -> Option<Vec<String>> {
        let own = policy(own);
        let boundary = boundary.map(policy);
        let layers = Layers {
            identity: &[Named { name: "own", policy: &own }],
            boundary: boundary.as_ref().map(|policy| Named { name: "boundary", policy }),
            ..Layers::default()
        };
        let arn = "arn:aws:iam::123456789012:user/ann";
        let subject = Subject { account: "123456789012".parse().ok(), arn, kind: SubjectKind::User { id: None } };
        let mut context = Context::new();
        context.set("aws:username", "ann");
        let request = ("secretsmanager:ListSecrets", None);
        access(
            &Steps::default(),
            &subject,
            request,
            Keys { context: &context, is_open: &|key| !key.contains("Tag/") },
            &layers,
        )
        .unwrap()
        .map(|access| access.conditions)
    }

    #[test]
    fn shared_keys_are_evaluated_immediately() {
        let named = |name| format!(r#""StringEquals":{{"aws:username":"{name}"}}"#);
        assert_eq!(conditions(&[("Allow", &named("ann"))], None), Some(vec![]));
        assert_eq!(conditions(&[("Allow", &format!("{MFA},{}", named("bert")))], None), None);
        assert_eq!(conditions(&[("Allow", r#""StringEquals":{"aws:PrincipalTag/team":"a"}"#)], None), None);
        assert_eq!(conditions(&[("Allow", MFA), ("Deny", &named("ann"))], None), None);
        assert_eq!(conditions(&[("Allow", ""), ("Deny", &format!("{MFA},{}", named("bert")))], None), Some(vec![]));
    }

    #[test]
    fn unknown_variable_is_a_condition() {
        let same = r#""StringEquals":{"aws:username":"${aws:SourceIdentity}"}"#;
        let described = r#"aws:username StringEquals "${aws:SourceIdentity}""#;
        assert_eq!(conditions(&[("Allow", same)], None).unwrap(), [described]);
        assert_eq!(conditions(&[("Allow", ""), ("Deny", same)], None).unwrap(), [format!("not ({described})")]);
        let never_set = r#""StringEquals":{"aws:ResourceTag/owner":"${aws:SourceIdentity}"}"#;
        assert_eq!(conditions(&[("Allow", never_set)], None), None);
    }

    #[test]
    fn only_relevant_open_conditions_are_reported() {
        assert_eq!(conditions(&[("Allow", MFA), ("Allow", "")], None), Some(vec![]));
        assert_eq!(
            conditions(&[("Allow", MFA), ("Allow", OFFICE)], None).unwrap(),
            [format!("{WITH_MFA}, or {IN_OFFICE}")]
        );
        assert_eq!(conditions(&[("Allow", MFA)], Some(&[("Allow", OFFICE)])).unwrap(), [WITH_MFA, IN_OFFICE]);
        assert_eq!(conditions(&[("Allow", ""), ("Deny", OFFICE)], None).unwrap(), [format!("not ({IN_OFFICE})")]);
        assert_eq!(conditions(&[("Allow", MFA), ("Deny", MFA)], None), None);
        assert_eq!(conditions(&[("Allow", "")], Some(&[("Deny", MFA)])), None);
    }
}
