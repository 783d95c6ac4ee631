//! Predicts what `conclave run` and `conclave export` make of an imported file, and names every variable that would
//! not reach a program as the file has it.

#[cfg(test)]
mod tests;

use std::collections::HashMap;

use client::SecretValue;
use env_file::Format;
use env_file::name::{self, System};
use inject::json::JsonObject;
use inject::variables::{Naming, Variable};
use types::shell::quoted;

/// Maximum number of variables that a warning lists as the parts of one value.
const MAX_LISTED: usize = 3;

/// How a file's keys are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// In one JSON secret, for `run --secret`.
    OneSecret,
    /// In one secret each, for `run --path`.
    SecretPerKey,
}

/// Checks the secrets of one import.
pub(crate) struct VariableCheck {
    layout: Layout,
    folder: String,
    /// The key from which each variable so far is derived.
    keys: HashMap<String, String>,
}

impl VariableCheck {
    pub(crate) fn new(layout: Layout, folder: String) -> Self {
        Self { layout, folder, keys: HashMap::new() }
    }

    /// Returns the warnings for the secret that `source` becomes.
    pub(crate) fn warnings(&mut self, source: &str, secret: &str, value: &SecretValue) -> Vec<String> {
        match self.layout {
            Layout::OneSecret => check_object(value.expose_str().unwrap_or_default()),
            Layout::SecretPerKey => self.check_key(source, secret, value),
        }
    }

    fn check_key(&mut self, key: &str, secret: &str, value: &SecretValue) -> Vec<String> {
        let variables = match Naming::default().of_path(&self.folder, [(secret, value)]) {
            Ok(variables) => variables,
            Err(error) => return vec![format!("{key} is refused by `run --path` and `export`: {error:#}")],
        };
        let mut warnings = Vec::new();
        if let Some(change) = describe_change(key, secret, &variables) {
            let advice = if name::is_valid(key) {
                format!(
                    "to keep it, import without --each, or pass --env {} to `run`",
                    quoted(&format!("{key}={secret}"))
                )
            } else {
                "to choose the name, pass --env VAR=SECRET to `run`".to_owned()
            };
            warnings.push(format!("{key} {change} by `run --path` and `export`: {advice}"));
        }
        for Variable { name, value, .. } in &variables {
            warnings.extend(refusals(name, value));
            if let Some(other) = self.keys.insert(System::CURRENT.variable_key(name).into_owned(), key.to_owned()) {
                warnings.push(format!(
                    "{key} and {other} both set {name}, which `run --path` and `export` refuse: rename one, or import \
                     without --each"
                ));
            }
        }
        warnings
    }
}

fn check_object(text: &str) -> Vec<String> {
    let object = match JsonObject::parse(text) {
        Ok(object) => object,
        Err(error) => return vec![format!("the secret is refused by `run` and `export`: {error}")],
    };
    let warnings = object.fields().flat_map(|(key, field)| match field.text() {
        Ok(value) => refusals(key, &value),
        Err(error) => vec![format!("{key} is refused by `run` and `export`: {error}")],
    });
    warnings.collect()
}

fn describe_change(key: &str, secret: &str, variables: &[Variable]) -> Option<String> {
    match variables {
        [] => Some("is an empty JSON object, and is omitted".to_owned()),
        [whole] if whole.origin == secret => (whole.name != key).then(|| format!("is renamed to {}", whole.name)),
        parts => {
            let names: Vec<&str> = parts.iter().take(MAX_LISTED).map(|part| part.name.as_str()).collect();
            let more = if parts.len() > MAX_LISTED { " and others" } else { "" };
            Some(format!("is a JSON object, and is split into {}{more}", names.join(", ")))
        }
    }
}

fn refusals(name: &str, value: &str) -> Vec<String> {
    let reasons = [name_refusal(name), value_refusal(name, value)];
    reasons.into_iter().flatten().map(|reason| format!("{name} is refused by {reason}")).collect()
}

fn name_refusal(name: &str) -> Option<String> {
    if !name::is_valid(name) {
        let upper = name::normalize(name);
        let option =
            if name::is_valid(&upper) { format!(", or pass them --upper to get {upper}") } else { String::new() };
        Some(format!("`run` and `export`, because it is not a valid variable name: rename it{option}"))
    } else if name::is_dangerous(name, System::CURRENT) {
        Some(format!("`run` and `export`, because it can control which code runs: pass them --allow-variable {name}"))
    } else if name::is_shell_parameter(name) {
        Some(format!("`export --format shell`, because zsh evaluates it: export with --allow-variable {name}"))
    } else {
        None
    }
}

fn value_refusal(name: &str, value: &str) -> Option<String> {
    if value.contains('\0') {
        return Some("`run` and `export`, because it has a NUL character: encode it, for example as base64".to_owned());
    }
    if !name::is_valid(name) {
        return None;
    }
    let error = Format::Dotenv.write([(name, value)]).err()?;
    Some(format!("`export --format dotenv` ({}): use `run` or another format", error.reason))
}
