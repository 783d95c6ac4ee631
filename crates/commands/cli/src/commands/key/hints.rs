//! Hints for failed key requests: the wrong kind of key, or a name where an ID is required.

use client::ErrorCode;
use types::AliasName;
use uuid::Uuid;

use super::args::KeyCommand;
use super::keys;
use crate::commands::block_on;
use crate::connection::Connection;
use crate::error::with_hint;

/// The parts of a command that its hints depend on.
pub(super) struct Hints {
    wrong_kind: (ErrorCode, &'static str),
    key: Option<(String, Connection)>,
}

impl Hints {
    pub(super) fn of(command: &KeyCommand, connection: &Connection) -> Self {
        let key = command.key().map(|key_id| (key_id.clone(), connection.clone()));
        Self { wrong_kind: wrong_kind_hint(command), key }
    }

    pub(super) fn add_to(&self, error: anyhow::Error) -> anyhow::Error {
        let hint = match (error.downcast_ref::<client::Error>().and_then(client::Error::code), &self.key) {
            (Some(code), _) if code == self.wrong_kind.0 => Some(self.wrong_kind.1.to_owned()),
            (Some(ErrorCode::NotFound), Some((typed, connection))) => alias_hint(typed, |alias| {
                block_on(async { Ok(keys(connection)?.describe_key(alias).await?.key_id) }).ok()
            }),
            _ => None,
        };
        match hint {
            Some(hint) => with_hint(error, hint),
            None => error,
        }
    }
}

/// Returns the error that a command gets for the wrong kind of key, and advice on it.
const fn wrong_kind_hint(command: &KeyCommand) -> (ErrorCode, &'static str) {
    match command {
        KeyCommand::Rotate(_)
        | KeyCommand::EnableRotation { .. }
        | KeyCommand::DisableRotation(_)
        | KeyCommand::Rotations { .. } => (
            ErrorCode::UnsupportedOperation,
            "to replace a signing or HMAC key, create a new one and run `conclave key alias update`",
        ),
        KeyCommand::PublicKey { .. } => (ErrorCode::UnsupportedOperation, "only signing keys have a public key"),
        _ => (ErrorCode::InvalidKeyUsage, "`conclave key describe` shows a key's usage and algorithms"),
    }
}

/// Returns advice if a key that was not found looks like an alias. `look_up` returns the ID of an alias's key.
fn alias_hint(typed: &str, look_up: impl FnOnce(&str) -> Option<String>) -> Option<String> {
    let alias = format!("alias/{}", typed.strip_prefix("alias/").unwrap_or(typed));
    if Uuid::try_parse(typed).is_ok() || AliasName::parse(&alias).is_err() {
        return None;
    }
    Some(match (look_up(&alias), typed == alias) {
        (Some(id), true) => format!("as in AWS, this command does not accept an alias: use the ID of its key, {id}"),
        (Some(id), false) => format!("did you mean {alias}? Use the ID of its key, {id}, which every command accepts"),
        (None, true) => "`conclave key alias list` shows the aliases and their key IDs".to_owned(),
        (None, false) => format!("an alias is written as {alias}; `conclave key alias list` shows their key IDs"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "1234abcd-12ab-34cd-56ef-1234567890ab";

    #[test]
    fn name_is_explained_as_an_alias() {
        let hint = |typed: &str| alias_hint(typed, |alias| (alias == "alias/app").then(|| ID.to_owned()));
        for (typed, parts) in [
            ("app", ["did you mean alias/app?", ID]),
            ("alias/app", ["does not accept an alias", ID]),
            ("other", ["alias/other", "key alias list"]),
        ] {
            assert!(parts.iter().all(|part| hint(typed).unwrap().contains(part)), "{:?}", hint(typed));
        }
        assert_eq!(hint(ID), None);
        assert_eq!(hint(&format!("arn:aws:kms:us-east-1:123456789012:key/{ID}")), None);
    }
}
