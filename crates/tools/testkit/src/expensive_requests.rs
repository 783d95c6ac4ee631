//! The most expensive requests that the API limits allow, and the secrets that make them expensive.

use serde_json::{Value, json};
use types::limits;
use uuid::Uuid;

/// The word that occurs at the end of every attribute of an expensive secret, and nowhere else.
const LAST: &str = "ab";
/// A word that does not occur in any expensive secret.
const ABSENT: &str = "qq";

/// Returns a CreateSecret body with a maximum-length description and as many maximum-length tags as the API allows.
pub fn secret(name: &str) -> Value {
    let tag = |number: usize| {
        json!({
            "Key": format!("{number:02} {}", attribute(limits::TAG_KEY_CHARS - 3)),
            "Value": attribute(limits::TAG_VALUE_CHARS),
        })
    };
    json!({
        "Name": name,
        "ClientRequestToken": Uuid::new_v4().to_string(),
        "SecretString": "v".repeat(limits::SECRET_VALUE_BYTES),
        "Description": attribute(limits::DESCRIPTION_CHARS),
        "Tags": (0..limits::TAGS_PER_SECRET).map(tag).collect::<Vec<_>>(),
    })
}

/// Returns as many maximum-length list filters as the API allows. No value matches, so each one forces a full scan of
/// every attribute. Half of the values repeat one word that is present, and half use many different words.
pub fn filters() -> Value {
    let capacity = limits::FILTER_VALUE_CHARS - "!".len() - ABSENT.len();
    let same = format!("!{}{ABSENT}", format!("{LAST} ").repeat(capacity / 3));
    let pairs = ('c'..='z').flat_map(|first| ('a'..='z').map(move |second| format!("{first}{second} ")));
    let different =
        format!("!{}{ABSENT}", pairs.filter(|pair| !pair.starts_with(ABSENT)).take(capacity / 3).collect::<String>());
    let values: Vec<&str> = [same.as_str(), &different].into_iter().cycle().take(limits::FILTER_VALUES).collect();
    Value::Array(vec![json!({"Key": "all", "Values": values}); limits::FILTERS])
}

/// Returns a policy that allows batch reads and listings. If the user agent is `a` repeated [`USER_AGENT_CHARS`] times,
/// authorizing each secret uses nearly the whole step budget of a policy evaluation.
pub fn policy() -> Value {
    let pattern = format!("*{}b*", "?a".repeat(PATTERN_TOKENS / 2));
    json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": ["secretsmanager:BatchGetSecretValue", "secretsmanager:ListSecrets"], "Resource": "*"},
        {"Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": "*",
         "Condition": {"StringLike": {"aws:UserAgent": pattern}}},
    ]})
}

/// Length of the user agent that makes [`policy`] expensive.
pub const USER_AGENT_CHARS: usize = 8_000;
/// Number of tokens in the policy's pattern. Each token is matched against every character of the user agent.
const PATTERN_TOKENS: usize = 120;

/// Returns a string of short words, at most `chars` characters long.
fn attribute(chars: usize) -> String {
    "zz ".repeat((chars - LAST.len()) / 3) + LAST
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn costly_inputs_are_within_limits() {
        let secret = secret("s");
        assert!(secret["Description"].as_str().unwrap().len() <= limits::DESCRIPTION_CHARS);
        let tags = secret["Tags"].as_array().unwrap();
        assert!(tags.iter().all(|tag| tag["Key"].as_str().unwrap().len() <= limits::TAG_KEY_CHARS));
        assert!(tags.iter().all(|tag| tag["Value"].as_str().unwrap().len() <= limits::TAG_VALUE_CHARS));
        for filter in filters().as_array().unwrap() {
            let values = filter["Values"].as_array().unwrap();
            assert!(values.iter().all(|value| value.as_str().unwrap().len() <= limits::FILTER_VALUE_CHARS));
        }
        assert!((PATTERN_TOKENS * USER_AGENT_CHARS) as u64 <= limits::DECISION_STEPS);
        assert!(policy().to_string().len() < limits::USER_INLINE_CHARS);
    }
}
