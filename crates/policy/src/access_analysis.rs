//! Static access analysis: the conditions under which a subject may perform an action, without a concrete request.
//!
//! A condition is *open* if its key depends on the request, as the MFA and source IP keys do. The analysis assumes the
//! most favourable request: an Allow with open conditions applies, and a Deny with open conditions does not.

use crate::compiled::{MatchStrength, Request};
use crate::context::{Context, KeyLookup};
use crate::decision::{Cause, Layer};
use crate::document::Effect;
use crate::evaluate::{Verdicts, conclude, request, resource_policy};
use crate::explain::{Matched, format_values};
use crate::layers::{Layers, Named};
use crate::subject::Subject;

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
    open: Vec<String>,
}

/// Returns the conditions under which `subject` may perform `action`, or `None` if it is never allowed.
///
/// `context` holds the keys common to all requests. `is_open` returns whether a request could supply a key that
/// `context` lacks.
pub fn access<'a>(
    subject: &Subject<'_>,
    (action, resource): (&str, Option<&str>),
    (context, is_open): (&Context<'_>, fn(&str) -> bool),
    layers: &Layers<'a>,
) -> Option<Access<'a>> {
    let request = request(subject, action, resource, context, layers)?;
    let of_resource = resource_policy(subject, layers);
    let policies = [
        (Layer::Identity, layers.identity),
        (Layer::Boundary, layers.boundary.as_slice()),
        (Layer::Session, layers.session.unwrap_or_default()),
        (Layer::Resource, of_resource.as_slice()),
        (Layer::Guardrail, layers.guardrails),
    ];
    let policies = policies.into_iter().flat_map(|(layer, policies)| policies.iter().map(move |named| (layer, named)));
    let (denies, mut allows): (Vec<_>, Vec<_>) = policies
        .flat_map(|(layer, named)| candidates(&request, layer, named, is_open))
        .partition(|candidate| candidate.matched.effect == Effect::Deny);
    // Discard an Allow if some Deny applies whenever the Allow does.
    allows.retain(|allow| !denies.iter().any(|deny| deny.open.iter().all(|open| allow.open.contains(open))));
    let is_allowed = |verdicts: &Verdicts<'a>| conclude(&request, layers, verdicts).is_allowed();
    if denies.iter().any(|deny| deny.open.is_empty()) || !is_allowed(&verdicts_of(&allows)) {
        return None;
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
            let mut words: Vec<_> = needed.iter().map(|allow| allow.open.join(" and ")).collect();
            words.dedup();
            conditions.push(words.join(joint));
            allows.extend(needed);
        }
    }
    conditions.extend(denies.iter().map(|deny| format!("not ({})", deny.open.join(" and "))));
    conditions.dedup();
    let decision = conclude(&request, layers, &verdicts_of(&allows));
    let decides = |matched: &Matched<'a>| matched.layer == decision.layer && Some(matched.statement) == decision.cause;
    Some(Access { by: allows.into_iter().map(|allow| allow.matched).find(decides), conditions })
}

/// Returns the statements of a policy that apply if their open conditions hold.
fn candidates<'a>(
    request: &Request<'_>,
    layer: Layer,
    named: &Named<'a>,
    is_open: fn(&str) -> bool,
) -> Vec<Candidate<'a>> {
    let statements = named.policy.compiled.statements().iter().zip(&named.policy.statements);
    let about = statements.enumerate().filter(|(_, (statement, _))| statement.actions.has(&request.action));
    let candidates = about.filter(|(_, (statement, _))| statement.matches_resource(request));
    let candidates = candidates.filter_map(|(number, (statement, source))| {
        let strength = match layer {
            Layer::Resource => statement.principal_match(request)?,
            _ => statement.applies_in_identity_policy().then_some(MatchStrength::Direct)?,
        };
        let mut open = Vec::new();
        for (condition, written) in statement.conditions.iter().zip(&source.conditions) {
            if matches!(request.context.find(&condition.key), KeyLookup::Absent) && is_open(&written.key) {
                let values = format_values(written.values.iter().map(String::as_str));
                open.push(format!("{} {} {values}", written.key, written.operator));
            } else if !condition.holds(request, statement.indeterminate_result()) {
                return None;
            }
        }
        let cause = Cause { policy: named.name, statement: number, sid: source.sid.as_deref() };
        let matched = Matched { layer, effect: statement.effect, statement: cause, position: source.span.start };
        Some(Candidate { matched, strength, open })
    });
    candidates.collect()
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
    use crate::{Kind, Policy, SubjectKind};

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
        let (own, boundary) = (policy(own), boundary.map(policy));
        let layers = Layers {
            identity: &[Named { name: "own", policy: &own }],
            boundary: boundary.as_ref().map(|policy| Named { name: "boundary", policy }),
            ..Layers::default()
        };
        let arn = "arn:aws:iam::123456789012:user/ann";
        let subject = Subject { account: "123456789012".parse().ok(), arn, kind: SubjectKind::User { id: None } };
        let mut context = Context::new();
        context.set("aws:username", "ann");
        let asked = ("secretsmanager:ListSecrets", None);
        access(&subject, asked, (&context, |key| !key.contains("Tag/")), &layers).map(|access| access.conditions)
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
