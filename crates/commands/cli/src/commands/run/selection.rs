//! Selects the environment, such as `staging`, whose name replaces `${CONCLAVE_ENVIRONMENT}`.

use anyhow::{Context, ensure};
use types::SecretName;

pub(super) const VARIABLE: &str = "CONCLAVE_ENVIRONMENT";
pub(super) const NOT_SELECTED: &str = "no environment is selected: pass --environment NAME, set CONCLAVE_ENVIRONMENT, or add `environment` to .conclave.toml";
const PLACEHOLDER: &str = "${CONCLAVE_ENVIRONMENT}";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Selection {
    pub(super) name: String,
    /// The option, variable or file that has selected it.
    pub(super) origin: &'static str,
}

impl Selection {
    /// Returns the first of the option, the variable and the project file's key.
    pub(super) fn first(
        option: Option<&str>,
        variable: Option<&str>,
        key: Option<&str>,
    ) -> anyhow::Result<Option<Self>> {
        let candidates = [(option, "--environment"), (variable, VARIABLE), (key, super::project::FILE_NAME)];
        let Some((name, origin)) = candidates.into_iter().find_map(|(name, origin)| Some((name?, origin))) else {
            return Ok(None);
        };
        ensure!(
            SecretName::parse(name).is_ok(),
            "the environment from {origin} cannot be part of a secret's name: use letters, digits and `/_+=.@-`"
        );
        Ok(Some(Self { name: name.to_owned(), origin }))
    }
}

pub(super) fn is_used_in(text: &str) -> bool {
    text.contains(PLACEHOLDER)
}

/// Inserts the environment into the name of a secret, a path or a file.
pub(super) fn substitute(text: &str, selection: Option<&Selection>) -> anyhow::Result<String> {
    if !is_used_in(text) {
        return Ok(text.to_owned());
    }
    Ok(text.replace(PLACEHOLDER, &selection.context(NOT_SELECTED)?.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn option_precedes_variable_and_file() {
        let name = |option, variable| Selection::first(option, variable, Some("file")).unwrap().unwrap().name;
        assert_eq!(name(Some("option"), Some("variable")), "option");
        assert_eq!(name(None, Some("variable")), "variable");
        assert_eq!(name(None, None), "file");
    }

    #[test]
    fn environment_cannot_select_a_key_or_version() {
        for name in ["", "prod/db#password", "dev?stage=AWSPREVIOUS", "dev\r"] {
            assert!(Selection::first(Some(name), None, Some("dev")).is_err(), "{name}");
        }
    }
}
