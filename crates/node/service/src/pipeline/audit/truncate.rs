//! Shortens request parameters that are too large for an audit record, while preserving what was requested.
//!
//! Callers can pad a request, so simply cutting off the end would let them hide the part that matters.

use audit::Value;

use super::request_fields::Members;

/// Upper bound of the encoding overhead of one value or key.
const OVERHEAD_BYTES: usize = 12;
/// Strings up to this size are not condensed. They are names rather than documents.
const NAME_BYTES: usize = 1_024;
/// Maximum key size in a map that has to be truncated.
const KEY_BYTES: usize = 128;
/// Minimum budget per map entry. Entries that would get less are dropped.
const ENTRY_BYTES: usize = 128;

/// Returns an upper bound of the encoded size.
pub(super) fn size(members: &[(String, Value)]) -> usize {
    members.iter().map(|(key, value)| key.len() + OVERHEAD_BYTES + size_of_value(value)).sum()
}

/// Shortens parameters to about `budget` bytes.
///
/// Documents are condensed first. This is enough for any valid policy to fit with all of its statements, because policy
/// size limits are measured in characters. If the parameters are still too large, the largest values are truncated and
/// small ones are left intact.
pub(super) fn fit(members: &mut Members, budget: usize) {
    for (_, value) in members.iter_mut() {
        condense(value);
    }
    if size(members) > budget {
        cut_map(members, budget);
    }
}

fn size_of_value(value: &Value) -> usize {
    OVERHEAD_BYTES
        + match value {
            Value::Text(text) => text.len(),
            Value::Integer(_) | Value::Bool(_) => 0,
            Value::List(values) => values.iter().map(size_of_value).sum(),
            Value::Map(members) => size(members),
        }
}

/// Collapses whitespace in long strings and replaces each non-ASCII character with `?`.
fn condense(value: &mut Value) {
    match value {
        Value::Text(text) if text.len() > NAME_BYTES => {
            let mut condensed = String::new();
            for character in text.chars() {
                if !character.is_ascii_whitespace() {
                    condensed.push(if character.is_ascii() { character } else { '?' });
                } else if !condensed.ends_with(' ') {
                    condensed.push(' ');
                }
            }
            *text = condensed;
        }
        Value::List(values) => values.iter_mut().for_each(condense),
        Value::Map(members) => members.iter_mut().for_each(|(_, value)| condense(value)),
        Value::Text(_) | Value::Integer(_) | Value::Bool(_) => {}
    }
}

/// Divides the budget equally among the entries. Any budget that smaller entries do not use goes to larger ones.
fn cut_map(members: &mut Members, mut budget: usize) {
    members.truncate((budget / ENTRY_BYTES).max(1));
    members.shrink_to_fit();
    let mut by_size: Vec<_> = members.iter_mut().collect();
    by_size.sort_by_cached_key(|(_, value)| size_of_value(value));
    for (left, (key, value)) in (1..=by_size.len()).rev().zip(by_size) {
        cut_text(key, KEY_BYTES);
        let key_bytes = key.len() + OVERHEAD_BYTES;
        cut(value, (budget / left).saturating_sub(key_bytes));
        budget = budget.saturating_sub(key_bytes + size_of_value(value));
    }
}

fn cut(value: &mut Value, budget: usize) {
    if size_of_value(value) <= budget {
        return;
    }
    let mut budget = budget.saturating_sub(OVERHEAD_BYTES);
    match value {
        Value::Text(text) => cut_text(text, budget),
        Value::Map(members) => cut_map(members, budget),
        Value::List(values) => {
            values.retain_mut(|value| {
                let has_budget = budget > OVERHEAD_BYTES;
                if has_budget {
                    cut(value, budget);
                    budget = budget.saturating_sub(size_of_value(value));
                }
                has_budget
            });
            values.shrink_to_fit();
        }
        Value::Integer(_) | Value::Bool(_) => {}
    }
}

fn cut_text(text: &mut String, bytes: usize) {
    text.truncate(text.floor_char_boundary(bytes));
    text.shrink_to_fit();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_parameters_survive_any_padding() {
        let long = || Value::Text("x".repeat(5_000));
        let pairs = |count: usize| Value::Map((0..count).map(|key| (format!("{key:0>500}"), long())).collect());
        let empty = Value::List(vec![Value::Map(Vec::new()); 10_000]);
        for padding in [long(), pairs(100), Value::List(vec![pairs(2); 50]), empty] {
            let id = ("secretId".to_owned(), Value::Text("データ".to_owned()));
            let mut members = vec![("before".to_owned(), padding.clone()), id.clone(), ("after".to_owned(), padding)];
            fit(&mut members, 4_096);
            assert!(size(&members) <= 4_096 + 4 * ENTRY_BYTES, "{}", size(&members));
            assert_eq!((members.len(), &members[1]), (3, &id));
        }
    }
}
