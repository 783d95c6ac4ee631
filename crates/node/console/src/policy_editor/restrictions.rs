//! Finds the parts of a policy edit that can remove access.
//!
//! The comparison is textual and errs towards a warning. An edit is harmless only if the new Allow statements cover the
//! old ones, and the old Deny statements cover the new ones.

use serde_json::Value;

/// Maximum number of pattern comparisons for each effect. Beyond it, every changed statement is reported.
const MAX_COMPARISONS: usize = 200_000;
/// The number of actions, resources or principals that a description names.
const MAX_NAMED: usize = 8;

/// Describes each statement through which replacing `old` with `new` can remove access. Both must be valid or empty.
pub(crate) fn restrictions(old: &str, new: &str) -> Vec<String> {
    let uses_variables = old.contains("${") || new.contains("${");
    let [old, new] = [old, new].map(|text| serde_json::from_str::<Value>(text).unwrap_or_default());
    // The version decides whether variables are substituted.
    let is_comparable = !uses_variables || old["Version"] == new["Version"];
    let changes = [("Allow", &old, &new, "removed or narrowed"), ("Deny", &new, &old, "added or widened")];
    let mut descriptions = Vec::new();
    for (effect, policy, other, change) in changes {
        let others = if is_comparable { statements(other, effect) } else { Vec::new() };
        let mut budget = MAX_COMPARISONS;
        let parts = statements(policy, effect).into_iter().filter_map(|one| one.uncovered(&others, &mut budget));
        descriptions.extend(parts.map(|part| format!("{effect} {change}: {}", part.describe())));
    }
    descriptions
}

/// A statement without its effect. An element that its kind of policy lacks has one empty pattern.
#[derive(Default, PartialEq)]
struct Statement<'a> {
    actions: Vec<String>,
    resources: Vec<String>,
    principals: Vec<String>,
    /// Each condition's operator, key and values.
    conditions: Vec<(&'a str, &'a str, &'a [Value])>,
}

impl<'a> Statement<'a> {
    fn parse(statement: &'a Value) -> Self {
        let conditions = fields(&statement["Condition"])
            .flat_map(|(operator, keys)| fields(keys).map(move |(key, values)| (operator, key, as_list(values))));
        let [actions, resources, principals] =
            ["Action", "Resource", "Principal"].map(|name| patterns(statement, name));
        Self { actions, resources, principals, conditions: conditions.collect() }
    }

    /// Returns the part of this statement that `others` do not cover.
    fn uncovered(self, others: &[Self], budget: &mut usize) -> Option<Self> {
        if others.contains(&self) {
            return None;
        }
        let combinations =
            self.actions.len().saturating_mul(self.resources.len()).saturating_mul(self.principals.len());
        let size = |one: &Self| one.actions.len() + one.resources.len() + one.principals.len() + one.conditions.len();
        let cost = combinations.saturating_mul(size(&self) + others.iter().map(size).sum::<usize>());
        let Some(remaining) = budget.checked_sub(cost) else { return Some(self) };
        *budget = remaining;

        let applies = |other: &&Self| other.conditions.iter().all(|condition| self.conditions.contains(condition));
        let others: Vec<_> = others.iter().filter(applies).collect();
        let mut part = Self { conditions: self.conditions.clone(), ..Self::default() };
        for action in &self.actions {
            for resource in &self.resources {
                for principal in &self.principals {
                    if !others.iter().any(|other| other.covers(action, resource, principal)) {
                        add(&mut part.actions, action);
                        add(&mut part.resources, resource);
                        add(&mut part.principals, principal);
                    }
                }
            }
        }
        (!part.actions.is_empty()).then_some(part)
    }

    fn covers(&self, action: &str, resource: &str, principal: &str) -> bool {
        let action = action.to_ascii_lowercase();
        self.actions.iter().any(|pattern| includes(&pattern.to_ascii_lowercase(), &action))
            && self.resources.iter().any(|pattern| includes(pattern, resource))
            && self.principals.iter().any(|pattern| includes(pattern, principal))
    }

    fn describe(&self) -> String {
        let list = |prefix: &str, names: &[String]| match names.split_at_checked(MAX_NAMED) {
            _ if names.iter().all(String::is_empty) => String::new(),
            Some((named, rest)) if !rest.is_empty() => format!("{prefix}{} and {} more", named.join(", "), rest.len()),
            _ => format!("{prefix}{}", names.join(", ")),
        };
        let keys: Vec<_> = self.conditions.iter().map(|(_, key, _)| (*key).to_owned()).collect();
        let parts =
            [("", &self.actions), (" on ", &self.resources), (" for ", &self.principals), (", depending on ", &keys)];
        parts.map(|(prefix, names)| list(prefix, names)).concat()
    }
}

fn statements<'a>(policy: &'a Value, effect: &str) -> Vec<Statement<'a>> {
    let all = as_list(&policy["Statement"]).iter();
    all.filter(|statement| statement["Effect"] == effect).map(Statement::parse).collect()
}

/// Returns the patterns of an element. A negated element is a single pattern, which only itself and `*` include.
fn patterns(statement: &Value, name: &str) -> Vec<String> {
    let strings = |element: &Value| -> Vec<String> {
        let lists = std::iter::once(element).chain(fields(element).map(|(_, list)| list));
        lists.flat_map(as_list).filter_map(Value::as_str).map(str::to_owned).collect()
    };
    match (statement.get(name), statement.get(format!("Not{name}"))) {
        (Some(element), _) => strings(element),
        (None, Some(element)) => vec![format!("everything except ({})", strings(element).join(", "))],
        (None, None) => vec![String::new()],
    }
}

/// Returns whether `wide` certainly matches everything that `narrow` does.
fn includes(wide: &str, narrow: &str) -> bool {
    wide == narrow || wide.strip_suffix('*').is_some_and(|prefix| narrow.starts_with(prefix))
}

fn add(list: &mut Vec<String>, entry: &str) {
    if !list.iter().any(|known| known == entry) {
        list.push(entry.to_owned());
    }
}

fn fields(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    object.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value))
}

/// The policy grammar accepts a single value in place of a list.
pub(crate) fn as_list(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PROD: &str = "arn:aws:secretsmanager:*:*:secret:prod/*";
    const PROD_DB: &str = "arn:aws:secretsmanager:*:*:secret:prod/db-*";

    fn statement(effect: &str, actions: &[&str], resource: &str) -> Value {
        json!({ "Effect": effect, "Action": actions, "Resource": resource })
    }

    fn compare(old: &Value, new: &Value) -> Vec<String> {
        let [old, new] = [old, new].map(|statements| json!({ "Statement": statements }).to_string());
        restrictions(&old, &new)
    }

    #[test]
    fn widening_or_splitting_an_allow_is_harmless() {
        let old = statement("Allow", &["kms:ListKeys", "kms:Decrypt"], PROD_DB);
        let split = json!([statement("Allow", &["kms:decrypt"], "*"), statement("Allow", &["kms:List*"], PROD)]);
        assert_eq!(compare(&old, &split), [""; 0]);
        assert_eq!(compare(&json!([old, statement("Deny", &["*"], "*")]), &old), [""; 0]);
    }

    #[test]
    fn only_the_lost_part_is_named() {
        let old = statement("Allow", &["kms:ListKeys", "kms:Decrypt"], PROD);
        let new = json!([statement("Allow", &["kms:ListKeys"], PROD), statement("Allow", &["kms:Decrypt"], PROD_DB)]);
        assert_eq!(compare(&old, &new), [format!("Allow removed or narrowed: kms:Decrypt on {PROD}")]);
        let trust = |principals| json!({ "Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principals });
        let found = compare(&trust(json!({ "AWS": ["a", "b"] })), &trust(json!({ "AWS": "a" })));
        assert_eq!(found, ["Allow removed or narrowed: sts:AssumeRole for b"]);
    }

    #[test]
    fn conditions_narrow_both_effects() {
        for (effect, when_added, when_removed) in [("Allow", 1, 0), ("Deny", 0, 1)] {
            let plain = statement(effect, &["*"], "*");
            let mut conditional = statement(effect, &["*"], "*");
            conditional["Condition"] = json!({ "Bool": { "aws:MultiFactorAuthPresent": "true" } });
            assert_eq!(compare(&plain, &conditional).len(), when_added);
            assert_eq!(compare(&conditional, &plain).len(), when_removed);
        }
    }

    #[test]
    fn longer_exception_list_is_not_mistaken_for_a_prefix() {
        let deny = |except| json!({ "Effect": "Deny", "NotAction": except, "Resource": "*" });
        let found = compare(&deny("kms:*"), &deny("kms:Decrypt"));
        assert_eq!(found, ["Deny added or widened: everything except (kms:Decrypt) on *"]);
    }

    #[test]
    fn oversized_comparison_reports_the_statement() {
        let names: Vec<_> = (0..2_000).map(|number| format!("a{number}")).collect();
        let old = json!({ "Effect": "Allow", "Action": names, "Resource": names });
        assert!(compare(&old, &statement("Allow", &["*"], "*"))[0].ends_with("a7 and 1992 more"));
        assert_eq!(compare(&old, &old), [""; 0]);
    }
}
