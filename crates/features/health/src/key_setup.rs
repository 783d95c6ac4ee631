//! What a node has observed about its keyfile. This is part of [`crate::NodeReport`], whose compatibility rules apply.

use serde::{Deserialize, Serialize};

/// How a node is set up to unseal itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeySetup {
    /// The value of `--protect-keyfile` that the node was installed with.
    pub protect_keyfile: Option<String>,
    pub peer_unseal: bool,
    /// True if the keyfile is on a disk that also holds the data directory.
    pub has_keyfile_with_data: bool,
    /// True if the keyfile is a systemd credential whose only encryption key is on such a disk.
    pub has_host_key_with_data: bool,
    /// The path of that keyfile or key, if the node cannot tell whether it is on such a disk.
    pub unknown_disk: Option<String>,
    /// `None` unless the keyfile is a systemd credential, and before release 0.7.
    pub credential: Option<Credential>,
    /// The unprotected copies on such a disk. `None` if the search failed, and before release 0.7.
    pub copies: Option<Vec<KeyfileCopy>>,
}

/// What protects an encrypted systemd credential, according to its header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Credential {
    /// Decryption needs the TPM, and fails once one of these PCRs has changed.
    Tpm { pcrs: Vec<u8> },
    /// The system disk is enough to decrypt it.
    HostKey { has_tpm: bool },
    /// The header could not be read or was not recognized. Holds the reason.
    Unknown(String),
}

impl Credential {
    /// The PCR that is reserved for applications. Neither the firmware nor the boot loader extends it.
    pub const APPLICATION_PCR: u8 = 23;
}

/// A file that holds the keyfile in the clear, or did when the node was installed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeyfileCopy {
    pub path: String,
    /// True if this is the original, which must be moved rather than deleted.
    pub is_in_operator_directory: bool,
    /// If the node cannot see whether the copy still exists, the file in which the installer recorded it.
    pub unverified_record: Option<String>,
}
