//! The WatchSecrets request and the messages of its response stream.

use ::api::{Output, Value, Writer, responses};
use net::DrainSignal;
use types::{SecretArn, VersionId};

use super::{GetSecretValueOutput, SecretDescription, SecretFields};

/// An unvalidated WatchSecrets request.
#[derive(Clone, Debug, Default)]
pub struct WatchSecretsInput {
    /// Names or ARNs. A name may refer to a secret that does not exist yet.
    pub secret_ids: Vec<String>,
    pub name_prefixes: Vec<String>,
    /// Resumes an earlier stream after the message with this index.
    pub after_index: Option<u64>,
    /// The history ID of the stream being resumed.
    pub history: Vec<u8>,
    /// Whether to send the current value with each change.
    pub include_values: bool,
    /// Whether to report metadata changes too.
    pub include_metadata_changes: bool,
    /// The version that the client uses of each secret, by its name or ARN.
    pub held_versions: Vec<(String, String)>,
    /// Tells a client that has stopped responding from one that has closed the watch.
    pub connection: DrainSignal,
}

#[derive(Debug)]
pub struct WatchMessage {
    /// The log index after which an interrupted watch resumes.
    pub index: u64,
    /// Identifies the log history that the indexes refer to. Set only in the first message.
    pub history: Option<Vec<u8>>,
    pub event: WatchEvent,
}

#[derive(Debug)]
pub enum WatchEvent {
    /// A secret exists, and this is its latest state.
    Changed(Box<ChangedSecret>),
    /// A secret no longer exists, or the watcher may no longer see it.
    Gone(UnseenSecret),
    /// The stream starts over and sends all secrets again.
    Reset,
    /// All secrets that existed when the stream started have been sent.
    Synced,
    /// The stream is up to date with all acknowledged writes.
    Progress,
}

/// The current state of a secret.
#[derive(Debug)]
pub struct ChangedSecret {
    /// The metadata, without replication status. Mostly empty if the watcher may not describe the secret.
    pub secret: SecretDescription,
    /// The version labelled AWSCURRENT.
    pub current_version_id: Option<VersionId>,
    /// The value of that version. `None` if it was not requested or the watcher may not read it.
    pub value: Option<GetSecretValueOutput>,
    /// True if the watcher cannot read the value.
    pub is_refused: bool,
}

/// A secret that was deleted or is no longer visible to the watcher.
#[derive(Debug)]
pub struct UnseenSecret {
    pub arn: SecretArn,
    pub name: String,
}

impl Output for WatchMessage {
    fn members(&self, to: &mut dyn Writer) {
        to.member("Index", Value::Integer(self.index));
        to.member("History", self.history.as_deref().map_or(Value::Absent, Value::Blob));
        match &self.event {
            WatchEvent::Changed(changed) => to.member("Changed", Value::Object(changed.as_ref())),
            WatchEvent::Gone(gone) => to.member("Gone", Value::Object(gone)),
            WatchEvent::Reset => to.member("Reset", Value::Object(&())),
            WatchEvent::Synced => to.member("Synced", Value::Object(&())),
            WatchEvent::Progress => to.member("Progress", Value::Object(&())),
        }
    }
}

responses! {
    ChangedSecret: |changed| {
        "Secret": SecretFields { secret: &changed.secret, is_listed: true },
        "CurrentVersionId": changed.current_version_id,
        "Value": changed.value,
        "ValueRefused": changed.is_refused,
    }
    UnseenSecret: |gone| {
        "Arn": gone.arn,
        "Name": gone.name,
    }
}
