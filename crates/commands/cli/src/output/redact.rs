//! Removes misplaced credentials from errors, warnings and notes, so that no command has to remember to.

use std::env;
use std::path::Path;

use types::redact::{self, PLACEHOLDER};

const VARIABLE_PREFIXES: [&str; 3] = ["CONCLAVE_", "AWS_", "VAULT_"];
/// The endings of options whose values look like keys, but are public.
const PUBLIC_OPTIONS: [&str; 3] = ["-fingerprint", "-client-ca", "-subject"];

/// Removes what is recognizable in any text, and this process's confidential arguments and variables.
pub fn redacted(text: &str) -> String {
    let arguments: Vec<String> = env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let variables = env::vars_os()
        .filter(|(name, _)| VARIABLE_PREFIXES.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)))
        .map(|(_, value)| value.to_string_lossy().into_owned());
    without(text, values_of(&arguments).chain(variables))
}

fn values_of(arguments: &[String]) -> impl Iterator<Item = String> {
    let preceding = std::iter::once("").chain(arguments.iter().map(String::as_str));
    preceding.zip(arguments).filter_map(|(preceding, word)| {
        let joined = word.split_once('=').filter(|(option, _)| option.starts_with("--") && !option.contains(' '));
        let (option, value) = joined.unwrap_or((preceding, word));
        (!PUBLIC_OPTIONS.iter().any(|ending| option.ends_with(ending))).then(|| value.to_owned())
    })
}

fn without(text: &str, values: impl Iterator<Item = String>) -> String {
    let mut text = text.to_owned();
    let quotes_path = text.contains("(os error 2)");
    for value in values.flat_map(|value| confidential_parts(value, quotes_path)) {
        let debug = format!("{value:?}");
        for form in [&value, &debug[1..debug.len() - 1], &super::stdio::escape(&value), value.trim()] {
            if text.contains(form) && !Path::new(&value).exists() {
                text = text.replace(form, PLACEHOLDER);
            }
        }
    }
    redact::message(&text)
}

/// `NAME=VALUE` can hold a credential in place of a secret's name, or be a dotenv file in place of its path.
fn confidential_parts(argument: String, quotes_path: bool) -> Vec<String> {
    let is_variable = |name: &str| name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_');
    let assignment = argument.split_once('=');
    let is_dotenv = quotes_path && assignment.is_some_and(|(name, _)| is_variable(name));
    let value = assignment.map(|(_, value)| value.to_owned()).filter(|value| redact::is_confidential(value));
    let whole = (is_dotenv || redact::is_confidential(&argument)).then_some(argument);
    whole.into_iter().chain(value).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(option: &str, value: &str) -> [String; 2] {
        let spellings = [vec![option.to_owned(), value.to_owned()], vec![format!("{option}={value}")]];
        spellings.map(|arguments| without(&format!("{value} {value:?}"), values_of(&arguments)))
    }

    #[test]
    fn file_contents_in_arguments_are_removed() {
        let expected = format!("{PLACEHOLDER} {PLACEHOLDER:?}");
        for value in ["USER=a\nPASSWORD=b", r#"{"password": "a"}"#, &"0f".repeat(32)] {
            assert_eq!(shown("--from-file", value), [expected.as_str(); 2]);
        }
    }

    #[test]
    fn credentials_in_assignments_are_removed() {
        let key = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
        let given = |argument: &str, text: &str| without(text, [argument.to_owned()].into_iter());
        assert_eq!(given(&format!("A={key}"), key), PLACEHOLDER);
        assert!(!given("PASS=Summer!", "cannot read PASS=Summer!: (os error 2)").contains("Summer"));
        assert_eq!(given("A=prod/db", "cannot read prod/db"), "cannot read prod/db");
    }

    #[test]
    fn paths_and_fingerprints_are_kept() {
        for (option, value) in [("--key", "certs/client.key"), ("--ca-fingerprint", &"0f".repeat(32))] {
            assert!(!shown(option, value).concat().contains(PLACEHOLDER));
        }
    }
}
