//! The resources that a policy's Allow statements name.

use types::Steps;

use crate::analysis_limits::{COPY_STEPS, TooComplex, charge};
use crate::arn::Arn;
use crate::compiled::RequestAction;
use crate::context::{Context, KeyLookup};
use crate::document::{Effect, Policy};
use crate::template::{Template, Token};

/// A pattern that variables expand beyond this length is cut off with a `*`.
const MAX_PATTERN_BYTES: usize = 1_024;

/// Returns patterns that cover every resource on which `policy` can allow `action`, among those whose ARN starts with
/// `parent`, such as `arn:aws:iam::123456789012:`. Each pattern is the rest of the ARN, with the wildcards `*` and `?`.
///
/// The patterns grant nothing, and may cover too much: conditions and Deny statements are ignored, and both a
/// `NotResource` element and a variable without a value in `context` become `*`.
///
/// # Errors
/// [`TooComplex`] if `steps` run out.
pub fn allowed_resources(
    steps: &Steps,
    policy: &Policy,
    action: &str,
    parent: &str,
    context: &Context<'_>,
) -> Result<Vec<String>, TooComplex> {
    let (Some(action), Some(parent)) = (RequestAction::parse(action), Arn::parse(parent)) else {
        return Ok(Vec::new());
    };
    let mut patterns = Vec::new();
    for statement in policy.compiled.statements().iter().filter(|statement| statement.effect == Effect::Allow) {
        charge(steps, statement.size, COPY_STEPS)?;
        charge(steps, 1, statement.actions.steps(&action))?;
        let Some(resources) = statement.resources.as_ref().filter(|_| statement.actions.has(&action)) else { continue };
        if resources.is_negated() {
            patterns.push("*".to_owned());
            continue;
        }
        for resource in resources.patterns() {
            patterns.extend(resource.last_part(&parent).map(|tokens| expand(&tokens, resource.template(), context)));
        }
    }
    Ok(patterns)
}

/// Formats some of the tokens of `template` as a pattern.
fn expand(tokens: &[Token], template: &Template, context: &Context<'_>) -> String {
    let mut pattern = String::new();
    for token in tokens {
        if pattern.len() > MAX_PATTERN_BYTES {
            pattern.push('*');
            break;
        }
        pattern.push_str(match token {
            Token::Text(text) => text,
            Token::Star => "*",
            Token::Any => "?",
            // The default is of no use, because the resource itself may supply the key.
            Token::Variable(index) => match template.variables().get(*index).map(|it| context.find(&it.key)) {
                Some(KeyLookup::Values([value])) => value,
                _ => "*",
            },
        });
    }
    pattern
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Kind;

    fn patterns(elements: &str) -> Vec<String> {
        let text = format!(r#"{{"Version":"2012-10-17","Statement":{{{elements}}}}}"#);
        let policy = Policy::parse(&text, Kind::Identity).unwrap();
        let mut context = Context::new();
        context.set("aws:username", "ann");
        let parent = "arn:aws:secretsmanager:us-east-1:123456789012:";
        allowed_resources(&Steps::default(), &policy, "secretsmanager:DescribeSecret", parent, &context).unwrap()
    }

    #[test]
    fn patterns_are_those_of_the_parent_with_variables_expanded() {
        for (resource, expected) in [
            ("*", Some("*")),
            ("arn:aws:secretsmanager:us-east-1:123456789012:secret:app/*", Some("secret:app/*")),
            ("arn:aws:secretsmanager:us-*:*:secret:db-??????", Some("secret:db-??????")),
            ("arn:aws:secretsmanager:*:*:secret:db-AbCdEf", Some("secret:db-AbCdEf")),
            ("arn:*:*:*:*:*", Some("*")),
            ("arn:aws:secretsmanager:*:*:secret:${aws:username}/*", Some("secret:ann/*")),
            ("arn:aws:secretsmanager:*:*:secret:${aws:ResourceTag/team, 'none'}/db", Some("secret:*/db")),
            ("arn:aws:secretsmanager:eu-west-1:123456789012:secret:app/*", None),
            ("arn:aws:secretsmanager:*:210987654321:secret:app/*", None),
            ("arn:aws:kms:*:*:key/*", None),
        ] {
            let found =
                patterns(&format!(r#""Effect":"Allow","Action":"secretsmanager:Desc*","Resource":"{resource}""#));
            assert_eq!(found, Vec::from_iter(expected), "{resource}");
        }
    }

    #[test]
    fn only_statements_that_can_allow_the_action_count() {
        assert!(patterns(r#""Effect":"Deny","Action":"*","Resource":"*""#).is_empty());
        assert!(patterns(r#""Effect":"Allow","Action":"kms:*","Resource":"*""#).is_empty());
        assert_eq!(patterns(r#""Effect":"Allow","NotAction":"kms:*","NotResource":"arn:aws:kms:*:*:key/*""#), ["*"]);
    }
}
