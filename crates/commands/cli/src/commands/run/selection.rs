//! Inserts the selected environment, such as `staging`, for `${CONCLAVE_ENVIRONMENT}`.

use anyhow::{Context, ensure};
use types::SecretName;

pub(super) use crate::connection::ENVIRONMENT as VARIABLE;
pub(super) use crate::connection::choice::Selection;
use crate::connection::project::PLACEHOLDER;

pub(super) const NOT_SELECTED: &str = "no environment is selected: pass --environment NAME, set CONCLAVE_ENVIRONMENT, or add `environment` to .conclave.toml";

/// Fails if the environment could select a key or a version, instead of being part of a name.
pub(super) fn check(Selection { name, origin }: &Selection) -> anyhow::Result<()> {
    ensure!(
        SecretName::parse(name).is_ok(),
        "the environment from {origin} cannot be part of a secret's name: use letters, digits and `/_+=.@-`"
    );
    Ok(())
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
    fn environment_cannot_select_a_key_or_version() {
        for name in ["", "prod/db#password", "dev?stage=AWSPREVIOUS", "dev\r"] {
            assert!(check(&Selection { name: name.to_owned(), origin: "--environment" }).is_err(), "{name}");
        }
    }
}
