//! Differential test of the evaluator against the reference implementation, on random policies and requests.
//!
//! `CONCLAVE_TEST_SCALE` multiplies the number of cases. A failure prints the `CONCLAVE_TEST_SEED` that reproduces it.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

use fastrand::Rng;
use policy::{
    Context, Decision, Kind, Layer, Layers, Named, Outcome, Policy, ResourceLayer, Rule, Subject, SubjectKind, evaluate,
};
use serde_json::Value;

use crate::generators;
use crate::reference::{Case, Verdict, decide};

/// A test case with its policies parsed.
pub(crate) struct ParsedCase {
    identity: Vec<(String, Policy)>,
    boundary: Option<Policy>,
    session: Option<Vec<(String, Policy)>>,
    resource: Option<Policy>,
    guardrails: Vec<(String, Policy)>,
}

fn read(policy: &Value, kind: Kind) -> Policy {
    Policy::parse(&policy.to_string(), kind).unwrap_or_else(|error| panic!("{error}\n{policy:#}"))
}

fn read_all(policies: &[Value]) -> Vec<(String, Policy)> {
    let read = |(number, policy): (usize, &Value)| (number.to_string(), read(policy, Kind::Identity));
    policies.iter().enumerate().map(read).collect()
}

fn named(policies: &[(String, Policy)]) -> Vec<Named<'_>> {
    policies.iter().map(|(name, policy)| Named { name, policy }).collect()
}

impl ParsedCase {
    fn new(case: &Case) -> Self {
        let resource = case.owner.as_ref().and_then(|owner| {
            let kind = if owner.rule == "trust" { Kind::Trust } else { Kind::Resource };
            Some(read(owner.policy.as_ref()?, kind).resolve(|arn| owner.ids.get(arn)))
        });
        Self {
            identity: read_all(&case.identity),
            boundary: case.boundary.as_ref().map(|policy| read(policy, Kind::Identity)),
            session: case.session.as_deref().map(read_all),
            resource,
            guardrails: read_all(&case.guardrails),
        }
    }
}

/// Decides a case with the real evaluator.
fn evaluated(case: &Case) -> Verdict {
    let read = ParsedCase::new(case);
    let identity = named(&read.identity);
    let guardrails = named(&read.guardrails);
    let session = read.session.as_deref().map(named);
    let layers = Layers {
        identity: &identity,
        boundary: read.boundary.as_ref().map(|policy| Named { name: "0", policy }),
        session: session.as_deref(),
        resource: case.owner.as_ref().map(|owner| ResourceLayer {
            owner: owner.account.parse().unwrap(),
            rule: match owner.rule {
                "key" => Rule::KeyPolicy,
                "trust" => Rule::Trust,
                _ => Rule::Ordinary,
            },
            policy: read.resource.as_ref().map(|policy| Named { name: "0", policy }),
        }),
        guardrails: &guardrails,
        granted: case.granted,
    };
    let id = case.caller.id.as_deref();
    let subject = Subject {
        account: case.caller.account.parse().ok(),
        arn: &case.caller.arn,
        kind: match case.caller.kind {
            "root" => SubjectKind::Root,
            "user" => SubjectKind::User { id },
            "session" => SubjectKind::Session { role_id: id },
            _ => SubjectKind::Service,
        },
    };
    let mut context = Context::new();
    for (key, values) in &case.context {
        match values.as_slice() {
            [one] => context.set(key, one),
            all => context.set_many(key, all),
        }
    }
    verdict_of(&evaluate(&subject, &case.action, case.resource.as_deref(), &context, &layers))
}

fn verdict_of(decision: &Decision<'_>) -> Verdict {
    let effect = match decision.effect {
        Outcome::Allow => "allow",
        Outcome::ExplicitDeny => "explicit",
        Outcome::ImplicitDeny => "implicit",
    };
    let layer = match decision.layer {
        Layer::Root => "root",
        Layer::Unconditional => "unconditional",
        Layer::Identity => "identity",
        Layer::Boundary => "boundary",
        Layer::Session => "session",
        Layer::Resource => "resource",
        Layer::Grant => "grant",
        Layer::Guardrail => "guardrail",
    };
    let denial = decision.cause.filter(|_| decision.effect == Outcome::ExplicitDeny);
    (effect, layer, denial.map(|cause| (cause.policy.parse().unwrap(), cause.statement)))
}

fn from_env(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} is not a number")))
}

#[test]
fn evaluator_matches_reference() {
    let first = from_env("CONCLAVE_TEST_SEED").unwrap_or_else(|| RandomState::new().hash_one(0));
    let cases = 5_000 * from_env("CONCLAVE_TEST_SCALE").unwrap_or(1);
    let mut outcomes: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for number in 0..cases {
        let seed = first.wrapping_add(number);
        let case = generators::case(&mut Rng::with_seed(seed));
        let evaluated = evaluated(&case);
        let decided = decide(&case);
        assert_eq!(
            evaluated, decided,
            "the evaluator (left) and the reference (right) differ on\n{case:#?}\n\
             replay: CONCLAVE_TEST_SEED={seed} cargo xtask test -p policy differential",
        );
        *outcomes.entry((evaluated.0, evaluated.1)).or_default() += 1;
    }
    println!("{cases} cases from seed {first}: {outcomes:#?}");
    // A generator that only produced denials would prove little.
    for outcome in [
        ("allow", "identity"),
        ("allow", "resource"),
        ("allow", "root"),
        ("allow", "grant"),
        ("explicit", "identity"),
        ("explicit", "boundary"),
        ("explicit", "session"),
        ("explicit", "resource"),
        ("explicit", "guardrail"),
        ("implicit", "identity"),
        ("implicit", "boundary"),
        ("implicit", "session"),
        ("implicit", "resource"),
        ("implicit", "guardrail"),
    ] {
        assert!(outcomes.contains_key(&outcome), "{outcome:?} never occurred in {cases} cases from seed {first}");
    }
}
