//! What a command did to a secret, as an argument of `conclave secret undo`.
//!
//! An argument is `BEFORE:AFTER:NAME`. Each side identifies the current version by a digest of its ID, which the command
//! knows without another request and which no recreated secret shares. It ends in `-deleted` if the secret was scheduled
//! for deletion.

use std::io::{self, Write};
use std::str::FromStr;
use std::{fmt, mem};

use sha2::{Digest, Sha256};
use types::SecretName;

use crate::repeat;

const DELETED: &str = "-deleted";
const NO_VALUE: &str = "none";
const DIGEST_BYTES: usize = 4;
/// Keeps a command within the limit of the Windows command prompt, which is 8,191 characters.
const MAX_ARGUMENT_BYTES: usize = 6_000;

/// A change to one secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Transition {
    pub(crate) name: String,
    pub(crate) before: Snapshot,
    pub(crate) after: Snapshot,
}

/// The part of a secret that a rollback changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Snapshot {
    /// `None` if the secret has no value.
    version: Option<[u8; DIGEST_BYTES]>,
    pub(super) is_deleted: bool,
}

/// Returns the commands that undo the transitions. There is one, unless it would be too long.
pub(crate) fn commands(transitions: impl IntoIterator<Item = Transition>) -> Vec<String> {
    let mut lists = Vec::new();
    let mut list = String::new();
    for transition in transitions {
        if list.len() > MAX_ARGUMENT_BYTES {
            lists.push(mem::take(&mut list));
        }
        // No character of a name is special to a shell.
        list = format!("{list} {transition}");
    }
    lists.push(list);
    lists.retain(|list| !list.is_empty());
    lists.iter().map(|list| repeat::with_connection(&format!("secret undo{list}"))).collect()
}

pub(crate) fn write(out: &mut dyn Write, commands: &[String]) -> io::Result<()> {
    for (index, command) in commands.iter().enumerate() {
        writeln!(out, "{:<8} {command}", if index == 0 { "To undo:" } else { "" })?;
    }
    Ok(())
}

impl Transition {
    /// Returns whether the secret is as the change left it, or as an interrupted change or undo can have left it.
    pub(super) fn accounts_for(&self, now: Snapshot) -> bool {
        let is_between = self.before.is_deleted != self.after.is_deleted
            && !now.is_deleted
            && [self.before.version, self.after.version].contains(&now.version);
        now == self.before || now == self.after || is_between
    }
}

impl Snapshot {
    pub(crate) fn new(version_id: Option<&String>, is_deleted: bool) -> Self {
        Self { version: version_id.and_then(|id| Sha256::digest(id).first_chunk().copied()), is_deleted }
    }

    pub(super) fn has_version(self, version_id: Option<&String>) -> bool {
        self == Self::new(version_id, self.is_deleted)
    }

    fn parse(text: &str) -> Option<Self> {
        let (version, is_deleted) = text.strip_suffix(DELETED).map_or((text, false), |version| (version, true));
        let version = if version == NO_VALUE { None } else { Some(hex::decode(version).ok()?.try_into().ok()?) };
        Some(Self { version, is_deleted })
    }
}

impl fmt::Display for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = self.version.map_or_else(|| NO_VALUE.to_owned(), hex::encode);
        write!(f, "{version}{}", if self.is_deleted { DELETED } else { "" })
    }
}

impl fmt::Display for Transition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.before, self.after, self.name)
    }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "copy the command that `import` or `secret rollback --at` has printed, or see `conclave secret rollback --help`"
)]
pub(crate) struct InvalidTransition;

impl FromStr for Transition {
    type Err = InvalidTransition;

    fn from_str(text: &str) -> Result<Self, InvalidTransition> {
        let [before, after, name] = text.split(':').collect::<Vec<_>>()[..] else { return Err(InvalidTransition) };
        SecretName::parse(name).map_err(|_| InvalidTransition)?;
        let (before, after) = Snapshot::parse(before).zip(Snapshot::parse(after)).ok_or(InvalidTransition)?;
        Ok(Self { name: name.to_owned(), before, after })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(id: &str, is_deleted: bool) -> Snapshot {
        Snapshot::new(Some(&id.to_owned()), is_deleted)
    }

    #[test]
    fn long_list_is_split_and_parses_again() {
        let transition = |number| Transition {
            name: format!("-prod/{number}"),
            before: Snapshot::new(None, true),
            after: snapshot("a", false),
        };
        let transitions: Vec<_> = (0..1_000).map(transition).collect();
        let commands = commands(transitions.clone());
        assert!(commands.iter().all(|command| command.len() < 8_191));

        let arguments = commands.iter().flat_map(|command| command.split(' ').skip(3));
        assert_eq!(arguments.map(|argument| argument.parse().unwrap()).collect::<Vec<Transition>>(), transitions);
    }

    #[test]
    fn other_text_is_rejected() {
        for text in ["prod/db", "none:none:", "1:2:prod/db", "none:none:a b", "none:none:a:b"] {
            assert!(text.parse::<Transition>().is_err(), "{text}");
        }
    }

    #[test]
    fn later_changes_are_recognized() {
        let restore = Transition { name: "a".to_owned(), before: snapshot("1", true), after: snapshot("2", false) };
        assert!(restore.accounts_for(snapshot("1", false)));
        assert!(!restore.accounts_for(snapshot("2", true)));
        assert!(!restore.accounts_for(snapshot("3", false)));
    }
}
