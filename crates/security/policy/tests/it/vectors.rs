//! Test vectors: single policies with known correct decisions.

use policy::{Context, Kind, Layers, Malformed, Named, Outcome, Policy, ResourceLayer, Rule, Subject, evaluate};
use serde_json::Value;

use crate::reference::{Caller, Case, Owner, decide};

const VECTORS: &str = include_str!("vectors.json");
const ACCOUNT: &str = "111122223333";

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn context(vector: &Value) -> Vec<(String, Vec<String>)> {
    let values =
        |value: &Value| value.as_array().map_or_else(|| vec![text(value)], |all| all.iter().map(text).collect());
    vector["ctx"].as_object().unwrap().iter().map(|(key, value)| (key.clone(), values(value))).collect()
}

/// Returns whether the policy names principals, as resource policies do.
fn is_resource_policy(vector: &Value) -> bool {
    let statements = vector["policy"]["Statement"].as_array().unwrap();
    statements.iter().any(|statement| statement.get("Principal").is_some() || statement.get("NotPrincipal").is_some())
}

fn evaluated(vector: &Value) -> Result<Outcome, Malformed> {
    let of_a_resource = is_resource_policy(vector);
    let kind = if of_a_resource { Kind::Resource } else { Kind::Identity };
    let policy = Policy::parse(&vector["policy"].to_string(), kind)?;
    let named = [Named { name: "policy", policy: &policy }];
    let owner = ResourceLayer { owner: ACCOUNT.parse().unwrap(), rule: Rule::Ordinary, policy: None };
    let layers = match of_a_resource {
        true => Layers { resource: Some(ResourceLayer { policy: Some(named[0]), ..owner }), ..Layers::default() },
        false => Layers { identity: &named, resource: Some(owner), ..Layers::default() },
    };
    let mut context = Context::new();
    for (key, values) in self::context(vector) {
        context.set_many(key, values);
    }
    let subject = Subject::from_arn(vector["principal"].as_str().unwrap()).unwrap();
    let action = vector["action"].as_str().unwrap();
    let resource = vector["resource"].as_str();
    Ok(evaluate(&subject, action, resource, &context, &layers).effect)
}

#[test]
fn evaluator_matches_vectors() {
    let vectors: Vec<Value> = serde_json::from_str(VECTORS).unwrap();
    assert_eq!(vectors.len(), 45);
    for vector in &vectors {
        let name = vector["name"].as_str().unwrap();
        let outcome = match evaluated(vector) {
            Ok(outcome) => outcome,
            // A policy that cannot be stored allows nothing.
            Err(error) => {
                assert_eq!(name, "principal no partial wildcard", "{error}");
                assert!(error.is_principal, "{error}");
                Outcome::ImplicitDeny
            }
        };
        let expected = match vector["expect"].as_str().unwrap() {
            "Allow" => Outcome::Allow,
            "Deny" => Outcome::ExplicitDeny,
            "DefaultDeny" => Outcome::ImplicitDeny,
            other => panic!("{other}"),
        };
        assert_eq!(outcome, expected, "{name}");
    }
}

#[test]
fn reference_matches_vectors() {
    let vectors: Vec<Value> = serde_json::from_str(VECTORS).unwrap();
    for vector in &vectors {
        let arn = vector["principal"].as_str().unwrap();
        let kind = if arn.contains(":user/") { "user" } else { "session" };
        let of_a_resource = is_resource_policy(vector);
        let policy = vector["policy"].clone();
        let case = Case {
            caller: Caller { kind, arn: arn.to_owned(), account: ACCOUNT.to_owned(), id: None },
            action: text(&vector["action"]),
            resource: Some(text(&vector["resource"])),
            context: context(vector),
            identity: if of_a_resource { Vec::new() } else { vec![policy.clone()] },
            boundary: None,
            session: None,
            owner: Some(Owner {
                account: ACCOUNT.to_owned(),
                rule: "ordinary",
                policy: of_a_resource.then_some(policy),
                ids: Default::default(),
            }),
            guardrails: Vec::new(),
            granted: false,
        };
        let expected = match vector["expect"].as_str().unwrap() {
            "Allow" => "allow",
            "Deny" => "explicit",
            _ => "implicit",
        };
        assert_eq!(decide(&case).0, expected, "{}", vector["name"]);
    }
}
