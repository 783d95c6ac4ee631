//! Registers values with a CI runner, which then hides them in the job's log.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use anyhow::{Context, ensure};
use clap::ValueEnum;
use inject::json::JsonObject;
use zeroize::Zeroizing;

use crate::output::stdio;

/// Variables that CI systems set, including those that would print the commands into their logs.
const CI_MARKERS: [&str; 4] = ["CI", "GITLAB_CI", "JENKINS_URL", "TF_BUILD"];
/// Maximum nesting of the JSON objects whose values are masked one by one.
const MAX_DEPTH: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Runner {
    /// GitHub Actions.
    Github,
}

/// Fails if the commands, which contain the values, would evidently be shown or kept instead of reaching the runner.
pub(super) fn ensure_runner(inherited: &BTreeMap<String, String>) -> anyhow::Result<()> {
    let is_other_system =
        !inherited.contains_key("GITHUB_ACTIONS") && CI_MARKERS.iter().any(|name| inherited.contains_key(*name));
    ensure!(!is_other_system, "--mask github would print the values into this log, because GITHUB_ACTIONS is not set");
    let is_file = platform::is_redirected_to_file(stdio::raw_stdout());
    ensure!(
        !is_file && !stdio::stdout_is_terminal(),
        "--mask github prints the values for the runner, so standard output cannot be a terminal or a file"
    );
    Ok(())
}

pub(super) fn register(values: &[Zeroizing<String>]) -> anyhow::Result<()> {
    let mut out = stdio::raw_stdout();
    out.write_all(commands(values).as_bytes()).and_then(|()| out.flush()).context("cannot register the masks")
}

/// The runner matches each line of a log separately, so every line of a value needs its own command.
fn commands(values: &[Zeroizing<String>]) -> Zeroizing<String> {
    let mut texts = Vec::new();
    for value in values {
        collect_forms(value, MAX_DEPTH, &mut texts);
    }
    let lines = texts.iter().flat_map(|text| text.split(['\r', '\n'])).map(str::trim);
    let mut commands = Zeroizing::new(String::new());
    for line in lines.filter(|line| !line.is_empty()).collect::<BTreeSet<_>>() {
        let escaped = Zeroizing::new(line.replace('%', "%25"));
        commands.extend(["::add-mask::", &escaped, "\n"]);
    }
    commands
}

fn collect_forms(value: &Zeroizing<String>, depth: usize, texts: &mut Vec<Zeroizing<String>>) {
    if value.trim().is_empty() {
        return;
    }
    texts.extend([value.clone(), env_file::urlencode(value)]);
    let Some(object) = JsonObject::parse(value).ok().filter(|_| depth > 0) else { return };
    for text in object.fields().filter_map(|(_, field)| field.text().ok()) {
        collect_forms(&text, depth - 1, texts);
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
        assert_eq!(masks("b\r\n\n::c"), ["::c", "b", "b%250D%250A%250A%253A%253Ac"]);
        assert!(masks(r#"{"db":{"password":"hunter2"}}"#).contains(&"hunter2".to_owned()));
        assert_eq!(masks(" \n"), [""; 0]);
    }

    #[test]
    fn other_ci_systems_are_refused() {
        let error = ensure_runner(&[("GITLAB_CI".to_owned(), "true".to_owned())].into()).unwrap_err();
        assert!(error.to_string().contains("GITHUB_ACTIONS is not set"), "{error}");
    }
}
