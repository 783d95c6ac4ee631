//! Validation errors for people. The service words them as AWS does, with field paths and regular expressions.

use types::{ApiError, ErrorCode, NameError, SecretName, limits};

use crate::request::form_error;

pub(crate) const PASSWORDS_DIFFER: &str = "The new passwords do not match.";
/// Separates a field's path from the constraint that it violates.
const SEPARATOR: &str = "' failed to satisfy constraint: ";
const SECRET_NAME_RULE: &str = "A secret name must have 1 to 512 letters, digits or any of / _ + = . @ - !";
/// The patterns of the fields that forms submit, without anchors and quantifiers, and the characters that they allow.
const CHARACTER_CLASSES: [(&str, &str); 8] = [
    (r"[\w+=,.@-]", "letters, digits and + = , . @ _ -"),
    (r"[\w]", "letters, digits and underscores"),
    (r"[\d]", "digits"),
    (r"[a-zA-Z0-9:/_-]", "letters, digits and : / _ -"),
    (r"[\p{L}\p{Z}\p{N}_.:/=+\-@]", "letters, digits, spaces and _ . : / = + - @"),
    (r"[0-9A-Za-z\(\)#\?\*\-\/, ]", "letters, digits, spaces and ( ) # ? * - / ,"),
    (r"[\u0009\u000A\u000D\u0020-\u00FF]", LATIN_1),
    (r"[\u0009\u000A\u000D\u0020-\u007E\u00A1-\u00FF]", LATIN_1),
];
const LATIN_1: &str = "Latin-1 characters, which exclude curly quotes and long dashes";

/// Checks the name of a new secret.
pub(crate) fn check_secret_name(name: &str) -> Result<(), ApiError> {
    let length = name.chars().count();
    let limit = limits::SECRET_NAME_CHARS;
    if length > limit {
        return Err(form_error(format!("The secret name has {length} characters, but the limit is {limit}.")));
    }
    SecretName::parse(name).map(drop).map_err(|_| form_error(SECRET_NAME_RULE))
}

/// Rewrites a validation error as sentences. Returns any other error unchanged.
pub(crate) fn reword(error: ApiError) -> ApiError {
    if error.code != ErrorCode::Validation {
        return error;
    }
    if error.message == NameError::SecretName.to_string() {
        return ApiError::new(error.code, SECRET_NAME_RULE);
    }
    let parts: Vec<_> = error.message.split(SEPARATOR).collect();
    let violations = parts.iter().zip(parts.iter().skip(1)).filter_map(|(before, after)| {
        let (_, path) = before.rsplit_once(" at '")?;
        let constraint = after.split("; Value").next()?;
        Some(format!("{} {}.", label(path), requirement(constraint)))
    });
    let sentences: Vec<_> = violations.collect();
    if sentences.is_empty() { error } else { ApiError::new(error.code, sentences.join(" ")) }
}

/// Converts a path such as `tags.1.member.key` or `userName` into "The key" or "The user name".
fn label(path: &str) -> String {
    let is_field = |part: &&str| *part != "member" && part.parse::<usize>().is_err();
    let mut label = "The ".to_owned();
    let mut is_in_word = false;
    for character in path.rsplit('.').find(is_field).unwrap_or(path).chars() {
        if is_in_word && character.is_ascii_uppercase() {
            label.push(' ');
        }
        is_in_word = character.is_ascii_lowercase();
        label.push(character.to_ascii_lowercase());
    }
    label
}

fn requirement(constraint: &str) -> String {
    let Some(rule) = constraint.strip_prefix("Member must ") else { return format!("is invalid: {constraint}") };
    if let Some(pattern) = rule.strip_prefix("satisfy regular expression pattern: ") {
        let class = pattern.trim_start_matches('^').trim_end_matches(['$', '+', '*']);
        let allowed = CHARACTER_CLASSES.iter().find(|(known, _)| *known == class);
        allowed.map_or_else(|| "has an invalid format".to_owned(), |(_, allowed)| format!("may contain only {allowed}"))
    } else if let Some(limit) = rule.strip_prefix("have length less than or equal to ") {
        format!("is too long: the limit is {limit}")
    } else if matches!(rule, "not be null" | "have length greater than or equal to 1") {
        "is required".to_owned()
    } else if let Some(minimum) = rule.strip_prefix("have length greater than or equal to ") {
        format!("is too short: the minimum length is {minimum}")
    } else if let Some(values) = rule.strip_prefix("satisfy enum value set: ") {
        format!("must be one of: {}", values.trim_matches(['[', ']']))
    } else if rule.starts_with("satisfy constraint: ") {
        "list has an entry with an invalid length or format".to_owned()
    } else {
        format!("must {}", rule.replace("have value", "be"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reworded(violations: &[(&str, &str)]) -> String {
        let violations: Vec<_> = violations
            .iter()
            .map(|(path, rule)| format!("Value 'x' at '{path}{SEPARATOR}Member must {rule}"))
            .collect();
        reword(ApiError::validation(violations.join("; "))).message.into_owned()
    }

    #[test]
    fn violations_become_sentences() {
        let found = reworded(&[
            ("userName", r"satisfy regular expression pattern: [\w+=,.@-]+"),
            ("tags.1.member.key", "have length less than or equal to 128"),
            ("maxItems", "have value less than or equal to 5"),
        ]);
        let expected = "The user name may contain only letters, digits and + = , . @ _ -. The key is too long: the \
                        limit is 128. The max items must be less than or equal to 5.";
        assert_eq!(found, expected);
    }

    #[test]
    fn unknown_pattern_is_not_shown() {
        let found = reworded(&[("duration", "satisfy regular expression pattern: [0-9]+h")]);
        assert_eq!(found, "The duration has an invalid format.");
    }

    #[test]
    fn long_secret_name_is_not_blamed_on_its_characters() {
        let message = |name: &str| check_secret_name(name).unwrap_err().message;
        assert_eq!(message(&"a".repeat(513)), "The secret name has 513 characters, but the limit is 512.");
        assert_eq!(message("a b"), SECRET_NAME_RULE);
    }
}
