//! Checks that a stolen data disk does not yield the keyfile, and that a firmware update does not lock a node out of it.
//!
//! Each node observes the disks that hold its keyfile, the header of its systemd credential, the files in its own
//! directories, and the file that it was installed from. It cannot find copies that somebody has made elsewhere.

use types::NodeId;

use super::replace_command;
use crate::facts::{ClusterFacts, Member};
use crate::finding::{Check, Finding, Severity};
use crate::format::list;
use crate::key_setup::{Credential, KeySetup, KeyfileCopy};

const EXPOSURE: &str = "Whoever has that disk can read the secrets";

/// Reports the credentials that do not give the protection that `--protect-keyfile systemd` promises.
pub(super) fn credentials(facts: &ClusterFacts) -> Vec<Finding> {
    facts.reports().filter_map(|(id, report)| Some(credential(id, report.keys.as_ref()?)?.on(id))).collect()
}

/// Returns a node's findings for the production checklist, apart from those of [`credentials`].
pub(super) fn checklist(member: &Member, keys: &KeySetup) -> Vec<Finding> {
    let id = member.id;
    let mut findings = Vec::from_iter(location(member, keys));
    match &keys.copies {
        Some(copies) => findings.extend(copies.iter().map(|it| copy(id, it))),
        None if findings.is_empty() && (keys.credential.is_some() || !is_encrypted_by_installer(keys)) => {
            findings.push(unreported(id))
        }
        None => {}
    }
    if let Some(Credential::Unknown(reason)) = &keys.credential
        && !is_encrypted_by_installer(keys)
    {
        let action = "Have the unit copy the encrypted credential there, as the packaged unit does";
        findings.push(Finding::unknown(Check::Keyfile, unknown_protection(id, reason), action));
    }
    findings.into_iter().map(|finding| finding.on(id)).collect()
}

/// Returns `false` for a credential that an operator has set up, which need not be encrypted at all.
fn is_encrypted_by_installer(keys: &KeySetup) -> bool {
    keys.protect_keyfile.as_deref() == Some("systemd")
}

fn credential(id: NodeId, keys: &KeySetup) -> Option<Finding> {
    let finding = match &keys.credential {
        Some(Credential::Tpm { pcrs }) => bound_to_boot_state(id, pcrs)?,
        Some(Credential::HostKey { has_tpm: true }) => {
            let message =
                format!("node {id} does not use its TPM, so its system disk is enough to decrypt the keyfile");
            Finding::warning(Check::Keyfile, message, "Encrypt the keyfile again on that node")
        }
        Some(Credential::Unknown(reason)) if is_encrypted_by_installer(keys) => {
            let action = "Install this release's systemd unit on that node, and encrypt the keyfile again there";
            Finding::unknown(Check::Keyfile, unknown_protection(id, reason), action)
        }
        None if is_encrypted_by_installer(keys) => return Some(unreported(id)),
        Some(Credential::HostKey { has_tpm: false } | Credential::Unknown(_)) | None => return None,
    };
    Some(if is_encrypted_by_installer(keys) { finding.run("conclave operator protect-keyfile") } else { finding })
}

fn bound_to_boot_state(id: NodeId, pcrs: &[u8]) -> Option<Finding> {
    let measured: Vec<u8> = pcrs.iter().copied().filter(|pcr| *pcr != Credential::APPLICATION_PCR).collect();
    if measured.is_empty() {
        return None;
    }
    let message = format!(
        "the keyfile of node {id} is bound to PCR {}, so the node will not start after a Secure Boot or firmware update",
        list(measured)
    );
    Some(Finding::warning(Check::Keyfile, message, "Encrypt the keyfile again on that node before it reboots"))
}

fn unknown_protection(id: NodeId, reason: &str) -> String {
    format!("node {id} cannot tell how its keyfile is protected: {reason}")
}

fn unreported(id: NodeId) -> Finding {
    let message = unknown_protection(id, "it could not inspect its files");
    Finding::unknown(Check::Keyfile, message, "Check that the node can read its directories")
}

fn location(member: &Member, keys: &KeySetup) -> Option<Finding> {
    let id = member.id;
    let has_unused_tpm = keys.credential == Some(Credential::HostKey { has_tpm: true });
    let (severity, message) = if keys.has_keyfile_with_data {
        (Severity::Problem, format!("node {id} stores the keyfile on its data disk"))
    } else if keys.has_host_key_with_data && !has_unused_tpm {
        (Severity::Warning, format!("node {id} has no TPM, so systemd's key for the keyfile is on its data disk"))
    } else {
        let message = format!("node {id} cannot tell whether {} is on its data disk", keys.unknown_disk.as_ref()?);
        let action = "Check that the path exists, and that no disk holds both it and the data directory";
        return Some(Finding::unknown(Check::Keyfile, message, action));
    };
    let action = format!(
        "{EXPOSURE}. Once there are three voters, stop this node, and join its machine again with --protect-keyfile and \
         the token from"
    );
    Some(Finding::new(Check::Keyfile, severity, message, action).run(replace_command(member)))
}

fn copy(id: NodeId, copy: &KeyfileCopy) -> Finding {
    let KeyfileCopy { path, is_in_operator_directory, unverified_record } = copy;
    let (severity, remedy) = if *is_in_operator_directory {
        (Severity::Warning, "Move the operator directory off that machine")
    } else {
        (if unverified_record.is_some() { Severity::Unknown } else { Severity::Problem }, "Delete the copy")
    };
    let Some(record) = unverified_record else {
        let message = format!("node {id} has an unprotected copy of the keyfile on its data disk: {path}");
        return Finding::new(Check::Keyfile, severity, message, format!("{EXPOSURE}. {remedy}"));
    };
    let message =
        format!("node {id} was installed from {path} on its data disk, and cannot see whether it is still there");
    Finding::new(Check::Keyfile, severity, message, format!("{remedy}, and then delete {record}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::evaluate;
    use crate::checks::testing::{cluster, report, summarize};

    const NONE: [&str; 0] = [];

    fn encrypted(credential: Credential) -> KeySetup {
        KeySetup {
            protect_keyfile: Some("systemd".to_owned()),
            credential: Some(credential),
            copies: Some(Vec::new()),
            ..KeySetup::default()
        }
    }

    /// Returns the ordinary findings, and those that only the checklist has.
    fn check(keys: &KeySetup) -> (Vec<Finding>, Vec<Finding>) {
        let mut facts = cluster(3);
        report(&mut facts, 1).keys = Some(keys.clone());
        (evaluate(&facts), checklist(&facts.members[0], keys))
    }

    #[test]
    fn tpm_passes_unless_bound_to_the_boot_state() {
        for pcrs in [vec![], vec![23]] {
            assert_eq!(check(&encrypted(Credential::Tpm { pcrs })), (vec![], vec![]));
        }

        let (ordinary, _) = check(&encrypted(Credential::Tpm { pcrs: vec![7, 23] }));
        assert_eq!(summarize(&ordinary), ["warning keyfile 1"]);
        assert!(ordinary[0].message.contains("bound to PCR 7, so"), "{ordinary:?}");
        assert_eq!(ordinary[0].command.as_deref(), Some("conclave operator protect-keyfile"));
    }

    #[test]
    fn skipped_tpm_is_an_ordinary_warning() {
        let keys = KeySetup { has_host_key_with_data: true, ..encrypted(Credential::HostKey { has_tpm: true }) };
        let (ordinary, production) = check(&keys);
        assert_eq!(summarize(&ordinary), ["warning keyfile 1"]);
        assert_eq!(summarize(&production), NONE);
    }

    #[test]
    fn missing_tpm_is_only_on_the_checklist() {
        let keys = KeySetup { has_host_key_with_data: true, ..encrypted(Credential::HostKey { has_tpm: false }) };
        let (ordinary, production) = check(&keys);
        assert_eq!(summarize(&ordinary), NONE);
        assert_eq!(summarize(&production), ["warning keyfile 1"]);
    }

    #[test]
    fn unread_header_is_unknown() {
        let unread = encrypted(Credential::Unknown("no such file".to_owned()));
        assert_eq!(summarize(&check(&unread).0), ["unknown keyfile 1"]);

        let (ordinary, production) = check(&KeySetup { protect_keyfile: None, ..unread });
        assert_eq!(summarize(&ordinary), NONE);
        assert_eq!(summarize(&production), ["unknown keyfile 1"]);
    }

    #[test]
    fn previous_release_never_passes() {
        let released = r#"{"protect_keyfile": "systemd", "peer_unseal": false, "has_keyfile_with_data": false,
            "has_host_key_with_data": false}"#;
        assert_eq!(summarize(&check(&serde_json::from_str(released).unwrap()).0), ["unknown keyfile 1"]);
        assert_eq!(summarize(&check(&KeySetup::default()).1), ["unknown keyfile 1"]);
    }

    #[test]
    fn unresolved_disk_is_unknown() {
        let keys =
            KeySetup { unknown_disk: Some("/nfs/key".to_owned()), copies: Some(Vec::new()), ..KeySetup::default() };
        assert_eq!(summarize(&check(&keys).1), ["unknown keyfile 1"]);
    }

    #[test]
    fn copies_never_pass() {
        let seen = KeyfileCopy::default();
        let hidden = KeyfileCopy { unverified_record: Some("record".to_owned()), ..KeyfileCopy::default() };
        let original = KeyfileCopy { is_in_operator_directory: true, ..KeyfileCopy::default() };
        let (_, production) = check(&KeySetup { copies: Some(vec![seen, hidden, original]), ..KeySetup::default() });
        assert_eq!(summarize(&production), ["problem keyfile 1", "unknown keyfile 1", "warning keyfile 1"]);
    }
}
