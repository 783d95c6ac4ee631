//! Detects patterns that are well-formed but cannot match.
//!
//! The checks are conservative: they compare conditions in pairs, and accept any pattern that they cannot prove
//! unsatisfiable.

use std::cmp::Ordering;

use serde_json::Value;

use super::{Condition, Form, Pattern, Selector, Test};

/// Audit record fields, each with its possible values if they form a fixed set.
const RECORD_FIELDS: [(&str, &[&str]); 33] = [
    ("additionalEventData", &[]),
    ("additionalEventData.MFAUsed", &["Yes", "No"]),
    ("awsRegion", &[]),
    ("errorCode", &[]),
    ("errorMessage", &["Failed authentication"]),
    ("eventCategory", &["Management"]),
    ("eventID", &[]),
    (
        "eventName",
        &[
            "ConsoleLogin",
            "ConsoleLogout",
            "SwitchRole",
            "CheckMfa",
            "SsoRedirect",
            "SsoCallback",
            "ApproveDeviceSignIn",
        ],
    ),
    ("eventSource", &[]),
    ("eventTime", &[]),
    ("eventType", &["AwsApiCall", "AwsServiceEvent", "AwsConsoleSignIn"]),
    ("eventVersion", &[]),
    ("managementEvent", &["true"]),
    ("readOnly", &["true", "false"]),
    ("recipientAccountId", &[]),
    ("requestID", &[]),
    ("requestParameters", &[]),
    ("requestParameters.keyId", &[]),
    ("requestParameters.secretId", &[]),
    ("resources", &[]),
    ("responseElements", &[]),
    ("responseElements.ConsoleLogin", &["Success", "Failure"]),
    ("sourceIPAddress", &[]),
    ("tlsDetails", &[]),
    ("userAgent", &[]),
    ("userIdentity", &[]),
    ("userIdentity.accessKeyId", &[]),
    ("userIdentity.accountId", &[]),
    ("userIdentity.arn", &[]),
    ("userIdentity.invokedBy", &[]),
    ("userIdentity.sessionContext", &[]),
    ("userIdentity.type", &["Root", "IAMUser", "AssumedRole", "WebIdentityUser", "AWSAccount", "Unknown"]),
    ("userIdentity.userName", &[]),
];

impl Pattern {
    /// Checks the capitalization of the audit record fields and values in the pattern.
    ///
    /// # Errors
    /// Returns a message with the correct spelling.
    pub fn check_against_records(&self) -> Result<(), String> {
        match &self.0 {
            Form::Json(condition) => condition.check_against_records(),
            Form::Terms { .. } => Ok(()),
        }
    }

    pub(super) fn contradiction(&self) -> Option<String> {
        match &self.0 {
            Form::Json(condition) => condition.contradiction(&[]).map(|selector| {
                format!(
                    "The filter pattern can never match: the conditions on $.{} contradict each other. Use || to \
                     match any of several values.",
                    selector.0.join(".")
                )
            }),
            Form::Terms { all, none, .. } => {
                let is_required = |term: &&String| term.is_empty() || all.iter().any(|one| one.contains(term.as_str()));
                let term = none.iter().find(is_required)?;
                Some(format!("The filter pattern can never match: it both requires and excludes \"{term}\"."))
            }
        }
    }
}

impl Selector {
    /// Checks the capitalization of an audit record field, and that the `resources` list is indexed.
    ///
    /// # Errors
    /// Returns a message with the correct spelling.
    pub fn check_against_records(&self) -> Result<(), String> {
        if let [list, entry, ..] = &self.0[..]
            && list == "resources"
            && entry.starts_with(char::is_alphabetic)
        {
            return Err(format!("$.resources is a list: use $.resources[*].{entry}."));
        }
        for length in 1..=self.0.len().min(2) {
            let path = self.0[..length].join(".");
            if let Some(field) = recapitalized(&path, RECORD_FIELDS.map(|(field, _)| field)) {
                return Err(format!("Audit records have no field $.{path}. Names are case-sensitive: use $.{field}."));
            }
        }
        Ok(())
    }
}

fn recapitalized<'a>(given: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    known.into_iter().find(|known| known.eq_ignore_ascii_case(given) && *known != given)
}

impl Condition {
    fn check_against_records(&self) -> Result<(), String> {
        let (selector, test) = match self {
            Self::All(parts) | Self::Any(parts) => return parts.iter().try_for_each(Self::check_against_records),
            Self::Of(selector, test) => (selector, test),
        };
        selector.check_against_records()?;
        let (Test::Like(value, _), path) = (test, selector.0.join(".")) else { return Ok(()) };
        let values = RECORD_FIELDS.iter().filter(|(field, _)| *field == path).flat_map(|(_, values)| *values);
        match recapitalized(value, values.copied()) {
            Some(known) => Err(format!("$.{path} is never \"{value}\". Values are case-sensitive: use \"{known}\".")),
            None => Ok(()),
        }
    }

    /// Returns a field whose tests make this condition unsatisfiable, given that all tests in `required` must pass.
    fn contradiction<'a>(&'a self, required: &[(&'a Selector, &'a Test)]) -> Option<&'a Selector> {
        match self {
            Self::All(parts) => {
                let mut required = required.to_vec();
                self.collect_required(&mut required);
                first_contradiction(parts, &required)
            }
            Self::Any(parts) => {
                parts.iter().map(|part| part.contradiction(required)).collect::<Option<Vec<_>>>()?.pop()
            }
            // A wildcard selects several values, and a different one may pass each test.
            Self::Of(selector, _) if selector.0.iter().any(|component| component == "*") => None,
            Self::Of(selector, test) => {
                required.iter().any(|(other, known)| *other == selector && test.excludes(known)).then_some(selector)
            }
        }
    }

    fn collect_required<'a>(&'a self, required: &mut Vec<(&'a Selector, &'a Test)>) {
        match self {
            Self::All(parts) => parts.iter().for_each(|part| part.collect_required(required)),
            Self::Any(_) => {}
            Self::Of(selector, test) => required.push((selector, test)),
        }
    }
}

/// Checks the parts of a conjunction, whose tests are already in `required`.
fn first_contradiction<'a>(parts: &'a [Condition], required: &[(&'a Selector, &'a Test)]) -> Option<&'a Selector> {
    parts.iter().find_map(|part| match part {
        Condition::All(nested) => first_contradiction(nested, required),
        _ => part.contradiction(required),
    })
}

impl Test {
    /// Returns true if no value can pass both tests. Some pairs are detected in only one argument order.
    fn excludes(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::NotExists, _) => *other != Self::NotExists,
            (Self::Is(value), _) => !other.passes(value),
            (Self::Like(text, true), _) if !text.contains('*') => {
                !other.passes(&text.as_str().into()) && {
                    let literal = text.parse::<bool>().ok().map(Value::Bool);
                    literal.is_none_or(|literal| !other.passes(&literal))
                }
            }
            (Self::Like(one, true), Self::Like(two, true)) if two.contains('*') => {
                let [(start, end), (other_start, other_end)] = [one, two].map(|pattern| {
                    (pattern.split('*').next().unwrap_or_default(), pattern.rsplit('*').next().unwrap_or_default())
                });
                !(start.starts_with(other_start) || other_start.starts_with(start))
                    || !(end.ends_with(other_end) || other_end.ends_with(end))
            }
            (Self::Like(one, true), Self::Like(two, false)) => one == two,
            (Self::Compared(one, first), Self::Compared(two, second)) => {
                // The outcomes of the two comparisons on each interval of the number line: 0 is less, 1 equal, 2
                // greater.
                let results: &[(usize, usize)] = match one.partial_cmp(two) {
                    Some(Ordering::Less) => &[(0, 0), (1, 0), (2, 0), (2, 1), (2, 2)],
                    Some(Ordering::Greater) => &[(0, 0), (0, 1), (0, 2), (1, 2), (2, 2)],
                    _ => &[(0, 0), (1, 1), (2, 2)],
                };
                !results.iter().any(|(of_first, of_second)| first[*of_first] && second[*of_second])
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contradictions_are_rejected() {
        for pattern in [
            "{ $.a = x && $.a = y }",
            "{ $.a = x && ($.b = 1 && $.a != x) }",
            "{ $.a = x && ($.a = y || $.a = z) }",
            "{ $.a = Get* && $.a = Put* }",
            "{ $.a = Get* && $.a = PutSecretValue }",
            "{ $.a = x && $.a NOT EXISTS }",
            "{ $.a > 5 && $.a < 3 }",
            "{ $.a >= 5 && $.a < 5 }",
            "{ $.a IS TRUE && $.a IS FALSE }",
            "Denied -Denied",
        ] {
            assert!(Pattern::parse(pattern).unwrap_err().contains("can never match"), "{pattern}");
        }
    }

    #[test]
    fn satisfiable_patterns_are_accepted() {
        for pattern in [
            "{ $.a != x && $.a != y }",
            "{ $.a = x && ($.a = y || $.b = z) }",
            "{ $.a = Get* && $.a = *Value && $.a != GetValue }",
            "{ $.a[*] = x && $.a[*] = y }",
            "{ $.a >= 5 && $.a <= 5 && $.a != 4 }",
            "{ $.a = true && $.a IS TRUE }",
            "{ $.a NOT EXISTS && $.b = x || $.a = x }",
            "Denied -AccessDenied",
        ] {
            assert!(Pattern::parse(pattern).is_ok(), "{pattern}");
        }
    }

    #[test]
    fn misspelled_record_fields_are_corrected() {
        for (pattern, correct) in [
            ("{ $.EventName = x }", "$.eventName"),
            ("{ $.a = 1 || $.useridentity.type = Root }", "$.userIdentity"),
            ("{ $.resources.ARN = x }", "$.resources[*].ARN"),
            ("{ $.userIdentity.type = root }", "\"Root\""),
            ("{ $.additionalEventData.mfaUsed != Yes }", "MFAUsed"),
        ] {
            let error = Pattern::parse(pattern).unwrap().check_against_records().unwrap_err();
            assert!(error.contains(correct), "{error}");
        }
    }
}
