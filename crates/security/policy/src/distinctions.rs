//! The properties by which a policy can tell one secret from another.
//!
//! [`access`](crate::access) finds access either to all or to none of the secrets that agree in these properties, so it
//! needs to analyze only one of them.

use std::collections::BTreeSet;

use types::Steps;

use crate::analysis_limits::{COPY_STEPS, TooComplex, charge};
use crate::compiled::{CompiledCondition, CompiledPrincipals};
use crate::condition::{Condition, Family};
use crate::document::{Policy, Version};
use crate::template::{Template, Token, Wildcards, matches_without_variables};
use crate::unknowns::Keys;

/// The condition keys whose value is the secret's ARN.
const ARN_KEYS: [&str; 2] = ["secretsmanager:SecretId", "kms:EncryptionContext:SecretARN"];
const TAG_PREFIXES: [&str; 2] = ["aws:resourcetag/", "secretsmanager:resourcetag/"];

/// A property of a secret that a policy tests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Distinction {
    /// Whether the last part of its ARN, `secret:NAME-SUFFIX`, matches this [`Glob`].
    Name(String),
    /// The value of a tag. The key is in lowercase.
    Tag(String),
    RotationFunction,
    PrimaryRegion,
    /// The policy may treat every secret differently.
    Arn,
}

/// A pattern with the wildcards `*` and `?`.
#[derive(Debug)]
pub struct Glob(Option<Template>);

impl Glob {
    pub fn new(pattern: &str) -> Self {
        Self(Template::parse(pattern, Version::V2008, Wildcards::Match).ok())
    }

    pub fn matches(&self, text: &str) -> bool {
        self.0.as_ref().is_some_and(|template| matches_without_variables(template.tokens(), text))
    }

    /// Returns the worst-case cost of matching `text`.
    pub fn steps(&self, text: &str) -> u64 {
        (1 + self.0.as_ref().map_or(0, Template::looks_per_byte)) * text.len() as u64
    }
}

impl Policy {
    /// Returns the properties of secrets that the policy tests. `caller` has the keys of the analyzed principal. Without
    /// it, the result holds for every principal.
    ///
    /// # Errors
    /// [`TooComplex`] if `steps` run out.
    pub fn distinctions(&self, steps: &Steps, caller: Option<Keys<'_>>) -> Result<BTreeSet<Distinction>, TooComplex> {
        let mut found = BTreeSet::new();
        for (statement, written) in self.compiled.statements().iter().zip(&self.statements) {
            charge(steps, statement.size, COPY_STEPS)?;
            found.extend(statement.context_keys().filter_map(attribute));
            for pattern in statement.resources.iter().flat_map(|resources| resources.patterns()) {
                found.extend(by_name(pattern.template(), caller, true));
            }
            for (condition, written) in statement.conditions.iter().zip(&written.conditions) {
                found.extend(by_arn_condition(condition, written, caller));
            }
        }
        Ok(found)
    }

    /// Returns the unique IDs of the users and roles that the policy names as principals.
    pub fn principal_ids(&self) -> impl Iterator<Item = &str> {
        let elements = self.compiled.statements().iter().filter_map(|statement| statement.principals.as_ref());
        elements.flat_map(CompiledPrincipals::ids)
    }
}

fn is_arn_key(key: &str) -> bool {
    ARN_KEYS.iter().any(|known| known.eq_ignore_ascii_case(key))
}

/// Returns the attribute of a secret that a condition key holds.
fn attribute(key: &str) -> Option<Distinction> {
    let key = key.to_ascii_lowercase();
    match key.as_str() {
        "secretsmanager:resource/allowrotationlambdaarn" => Some(Distinction::RotationFunction),
        "secretsmanager:secretprimaryregion" => Some(Distinction::PrimaryRegion),
        key => TAG_PREFIXES.iter().find_map(|prefix| key.strip_prefix(prefix)).map(|tag| Distinction::Tag(tag.into())),
    }
}

fn by_arn_condition(condition: &CompiledCondition, written: &Condition, caller: Option<Keys<'_>>) -> Vec<Distinction> {
    let mut variables = condition.templates().flat_map(Template::variables);
    if variables.any(|variable| is_arn_key(variable.key.text())) {
        return vec![Distinction::Arn];
    }
    match written.operator.family {
        _ if !is_arn_key(&written.key) => Vec::new(),
        Family::StringIgnoreCase => vec![Distinction::Arn],
        family => condition.templates().filter_map(|value| by_name(value, caller, family == Family::Arn)).collect(),
    }
}

/// Converts a pattern for whole ARNs. With `is_by_parts`, its wildcards do not match across the parts of an ARN.
fn by_name(template: &Template, caller: Option<Keys<'_>>, is_by_parts: bool) -> Option<Distinction> {
    let mut variables = template.variables().iter().map(|variable| variable.key.text());
    let tokens = match caller {
        _ if template.variables().is_empty() => template.tokens().to_vec(),
        Some(caller) if !variables.any(|key| is_arn_key(key) || attribute(key).is_some()) => {
            caller.widen(template.tokens(), template)?
        }
        _ => return Some(Distinction::Arn),
    };
    let text = tokens.iter().map(|token| match token {
        Token::Text(text) => &**text,
        Token::Any => "?",
        Token::Star | Token::Variable(_) => "*",
    });
    let pattern: String = text.collect();
    if is_by_parts {
        return pattern.splitn(6, ':').nth(5).map(|last| Distinction::Name(last.to_owned()));
    }
    // Names have no colons, so this text can match only at the start of the last part.
    match pattern.split_once(":secret:") {
        Some((_, name)) => Some(Distinction::Name(format!("secret:{name}"))),
        None => (pattern != "*").then_some(Distinction::Arn),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Context, Kind};

    fn distinctions(resource: &str, condition: &str) -> Vec<Distinction> {
        let statement = format!(r#""Effect":"Allow","Action":"*","Resource":"{resource}"{condition}"#);
        let text = format!(r#"{{"Version":"2012-10-17","Statement":{{{statement}}}}}"#);
        let mut context = Context::new();
        context.set("aws:username", "ann");
        let caller = Keys { context: &context, is_open: &|key| key == "aws:SourceIdentity" };
        let policy = Policy::parse(&text, Kind::Identity).unwrap();
        policy.distinctions(&Steps::default(), Some(caller)).unwrap().into_iter().collect()
    }

    fn name(pattern: &str) -> Distinction {
        Distinction::Name(pattern.to_owned())
    }

    #[test]
    fn resources_distinguish_by_name() {
        for (names, expected) in [
            ("prod/*", vec![name("secret:prod/*")]),
            ("${aws:username}/*", vec![name("secret:ann/*")]),
            ("${aws:SourceIdentity}/db", vec![name("secret:*/db")]),
            ("${aws:PrincipalTag/team}/*", vec![]),
            ("${aws:ResourceTag/Team}/*", vec![Distinction::Tag("team".into()), Distinction::Arn]),
        ] {
            assert_eq!(distinctions(&format!("arn:aws:secretsmanager:*:*:secret:{names}"), ""), expected, "{names}");
        }
    }

    #[test]
    fn conditions_distinguish_only_by_the_secret() {
        for (operator, key, value, expected) in [
            ("Bool", "aws:MultiFactorAuthPresent", "true", vec![]),
            ("StringEquals", "aws:PrincipalTag/a", "${aws:ResourceTag/b}", vec![Distinction::Tag("b".into())]),
            ("StringLike", "kms:EncryptionContext:SecretARN", "*:secret:dev/*", vec![name("secret:dev/*")]),
            ("StringLike", "secretsmanager:SecretId", "*dev*", vec![Distinction::Arn]),
        ] {
            let condition = format!(r#","Condition":{{"{operator}":{{"{key}":"{value}"}}}}"#);
            assert_eq!(distinctions("*", &condition), expected, "{condition}");
        }
    }
}
