//! Lists the texts to mask: each value, and the forms and parts in which programs print it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::value::RawValue;
use zeroize::Zeroizing;

/// A shorter mask would garble the log, and its context would reveal it.
const MIN_CHARS: usize = 4;
/// Parts are often ordinary words, so they must be longer than that.
const MIN_PART_CHARS: usize = 6;
/// JSON that is nested deeper than this is masked as text.
const MAX_DEPTH: usize = 32;
/// The punctuation that shells and most encoders print as it is.
const STABLE_PUNCTUATION: &str = "-_.:/=+@%";

/// Returns the commands that register the values with the runner.
pub(super) fn commands(values: &[Zeroizing<String>]) -> Zeroizing<String> {
    let lines: Vec<_> = values.iter().flat_map(|value| printed_forms(value)).collect();
    let mut commands = Zeroizing::new(String::new());
    for line in lines.iter().map(|line| line.as_str()).collect::<BTreeSet<_>>() {
        let escaped = Zeroizing::new(line.replace('%', "%25"));
        commands.extend(["::add-mask::", &escaped, "\n"]);
    }
    commands
}

/// Returns the texts to mask for a value. Each line of a log is matched separately, so none has a line break.
pub(crate) fn printed_forms(value: &str) -> Vec<Zeroizing<String>> {
    let mut texts = Vec::new();
    collect_forms(value, MAX_DEPTH, &mut texts);
    let lines = texts.iter().flat_map(|text| text.split(['\r', '\n'])).map(str::trim);
    lines.filter(|line| is_worth_masking(line)).map(|line| Zeroizing::new(line.to_owned())).collect()
}

fn is_worth_masking(text: &str) -> bool {
    text.chars().count() >= MIN_CHARS && !["true", "false", "null"].iter().any(|word| word.eq_ignore_ascii_case(text))
}

fn collect_forms(value: &str, depth: usize, texts: &mut Vec<Zeroizing<String>>) {
    if !is_worth_masking(value.trim()) {
        return;
    }
    // `set -x` prints an apostrophe as '\''.
    texts.extend([Zeroizing::new(value.to_owned()), env_file::urlencode(value), value.replace('\'', r"'\''").into()]);
    if let Some(members) = json_members(value).filter(|_| depth > 0) {
        for member in members {
            let text = serde_json::from_str(member.get()).unwrap_or_else(|_| member.get().to_owned());
            collect_forms(&Zeroizing::new(text), depth - 1, texts);
        }
        return;
    }
    let may_be_rewritten =
        |character: char| !character.is_ascii_alphanumeric() && !STABLE_PUNCTUATION.contains(character);
    let parts = value.split(may_be_rewritten).filter(|part| part.len() >= MIN_PART_CHARS);
    texts.extend(parts.map(|part| Zeroizing::new(part.to_owned())));
}

/// Returns the elements of a list or the values of an object, or a quoted string itself.
fn json_members(text: &str) -> Option<Vec<&RawValue>> {
    match text.trim_start().chars().next()? {
        '[' => serde_json::from_str(text).ok(),
        '{' => Some(serde_json::from_str::<BTreeMap<String, &RawValue>>(text).ok()?.into_values().collect()),
        '"' => Some(vec![serde_json::from_str(text).ok()?]),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masks(value: &str) -> Vec<String> {
        let commands = commands(&[Zeroizing::new(value.to_owned())]);
        commands.lines().map(|line| line.strip_prefix("::add-mask::").unwrap().to_owned()).collect()
    }

    #[test]
    fn every_line_and_encoding_is_masked() {
        // The runner decodes %25, %0D and %0A in a command.
        assert_eq!(masks("a@%0A"), ["a%2540%25250A", "a@%250A"]);
        assert_eq!(masks("line\r\n\n::cd"), ["::cd", "line", "line%250D%250A%250A%253A%253Acd"]);
    }

    #[test]
    fn parts_and_nested_strings_are_masked() {
        for (value, expected) in [
            ("Hq72xk'Lm94rt", "Lm94rt"),
            ("ab'cd", r"ab'\''cd"),
            ("Wd83kq$pZ51vn", "Wd83kq"),
            (r#"{"db":{"password":"hunter2"}}"#, "hunter2"),
            (r#"[1,[{"pw":"a\u0062cd"}]]"#, "abcd"),
            (r#"{"pin":7391}"#, "7391"),
        ] {
            assert!(masks(value).contains(&expected.to_owned()), "{value}");
        }
        assert!(!masks(r#"{"password":"hunter2"}"#).contains(&"password".to_owned()));
    }

    #[test]
    fn flags_and_short_values_are_not_masked() {
        for value in ["1", "e", "é@", "true", "False", "null", " \n"] {
            assert_eq!(masks(value), [""; 0], "{value}");
        }
    }
}
