//! Explains why a node cannot start with its data: the cause, the affected store and the recovery steps.

use std::path::{Path, PathBuf};

use consensus::{REPLACE_NODE_STEPS, StartError};
use storage::StateStoreError;
use storage::log::LogError;
use types::report::with_causes;

use crate::seal::term_usage::older_keyring;

const RECOVERY_ADVICE: &str = "No acknowledged write is lost as long as a majority of nodes is intact. Do not repair or delete any of the \
     damaged files";

const SALVAGE_ADVICE: &str = "Acknowledged writes may be lost, and the node cannot fetch them from a peer. If it is \
     the only voter, run `conclave cluster recover --config FILE` to see the loss and continue with what is readable, \
     or restore a backup. Otherwise see \"Replace a node\" in the manual";

/// OS errors that do not indicate corruption. The storage engine has no error kinds, so they are matched by message.
const OS_ERROR_ADVICE: [(&str, &str); 3] = [
    ("Permission denied", "this process's user cannot access all files in it; run `chown -R USER: DIRECTORY`"),
    ("No space left on device", "its disk is full. Free some space and start the node again"),
    ("Read-only file system", "its disk is read-only. Check the disk, remount it and start the node again"),
];

/// Adds the likely cause and the recovery steps to a startup error.
pub(crate) fn explain_start_error(error: StartError, data_dir: &Path, keyring: &Path) -> anyhow::Error {
    let text = with_causes(&error);
    // The stores report anything that they cannot decrypt as corruption, so check for a missing term first.
    if let Some(term) = missing_term(&text) {
        return anyhow::anyhow!("the node cannot start: {}", older_keyring(keyring, term));
    }
    let why = reason(&error, &text, data_dir);
    anyhow::Error::new(error).context(format!("the node cannot start{why}"))
}

fn reason(error: &StartError, text: &str, data_dir: &Path) -> String {
    if let Some((_, why)) = OS_ERROR_ADVICE.iter().find(|(refusal, _)| text.contains(refusal)) {
        return format!(" with {}: {why}. Cause", data_dir.display());
    }
    if matches!(error, StartError::DataLost(_)) {
        return format!(": {} is damaged. {SALVAGE_ADVICE}. Cause", data_dir.display());
    }
    match damaged(error, data_dir) {
        Some(store) => format!(": {} is damaged. {RECOVERY_ADVICE}. {REPLACE_NODE_STEPS}. Cause", store.display()),
        None => String::new(),
    }
}

/// Extracts the term from a [`key_service::OpenError::UnknownTerm`], which Raft passes on as text.
fn missing_term(text: &str) -> Option<u32> {
    let (term, _) = text.split_once("uses barrier term ")?.1.split_once(", which is not in the keyring")?;
    term.parse().ok()
}

/// Returns the path of the corrupt store, if the error indicates corruption.
fn damaged(error: &StartError, data_dir: &Path) -> Option<PathBuf> {
    match error {
        StartError::Log(LogError::Corrupt { .. } | LogError::Entry { .. } | LogError::TooLargeToRepair(_)) => {
            Some(data_dir.join("log"))
        }
        StartError::State(
            StateStoreError::Engine { .. } | StateStoreError::EnginePanicked { .. } | StateStoreError::Damaged(_),
        ) => Some(data_dir.join("state")),
        // Either store could be at fault.
        StartError::Raft(_) => Some(data_dir.to_owned()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use key_service::OpenError;
    use storage::Damage;

    use super::*;

    fn explanation(error: StartError) -> String {
        format!("{:#}", explain_start_error(error, Path::new("/d"), Path::new("/k/keyring")))
    }

    #[test]
    fn corrupt_store_is_named_with_recovery_advice() {
        let corrupt = LogError::Corrupt { segment: 3, offset: 4096, sequence: 17, what: "a bad header" };
        let panicked = StateStoreError::EnginePanicked { action: "open", message: "x".to_owned() };
        for (error, store, found) in [
            (StartError::Log(corrupt), "/d/log is damaged", "log segment 3 is corrupt at byte 4096"),
            (StartError::Log(LogError::TooLargeToRepair(1 << 31)), "/d/log is damaged", "too large to repair"),
            (StartError::State(panicked), "/d/state is damaged", "panicked while trying to open"),
            (StartError::Raft("a gap after entry 9".to_owned()), "/d is damaged", "after entry 9"),
        ] {
            let explanation = explanation(error);
            for part in [store, found, "replace-node", "Replace a node"] {
                assert!(explanation.contains(part), "{part}: {explanation}");
            }
        }
        let locked = explanation(StartError::Log(LogError::Locked("/d/log".into())));
        assert!(!locked.contains("--rejoin"), "{locked}");
    }

    #[test]
    fn intact_data_is_not_reported_corrupt() {
        let unknown = OpenError::UnknownTerm(7);
        let panicked = |message: &str| {
            let message = message.to_owned();
            StartError::State(StateStoreError::EnginePanicked { action: "open", message })
        };
        let full = std::io::Error::from_raw_os_error(28);
        for (error, part) in [
            (StartError::State(Damage::OpenHead(unknown).into()), "/k/keyring lacks barrier key term 7"),
            (StartError::Raft(unknown.to_string()), "/k/keyring lacks barrier key term 7"),
            (panicked(&format!("{full:?}")), "its disk is full"),
            (StartError::Raft(format!("cannot write: {full}")), "its disk is full"),
            (panicked("Permission denied (os error 13)"), "chown"),
        ] {
            let explanation = explanation(error);
            assert!(
                explanation.contains(part) && !explanation.contains("is damaged") && !explanation.contains("--rejoin"),
                "{explanation}"
            );
        }
    }
}
