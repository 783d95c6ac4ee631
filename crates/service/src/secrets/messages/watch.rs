//! The request for a watch, and the messages that it consists of.

use ::api::{Output, Value, Writer, answers};
use types::{SecretArn, VersionId};

use super::{Described, GetSecretValueOutput, SecretDescription};

/// WatchSecrets as it came.
#[derive(Clone, Debug, Default)]
pub struct WatchSecretsInput {
    /// Names and ARNs. A name may be of no secret yet.
    pub secret_ids: Vec<String>,
    /// Beginnings of names.
    pub name_prefixes: Vec<String>,
    /// Index of the last message of an earlier stream.
    pub after_index: Option<u64>,
    /// History of that stream.
    pub history: Vec<u8>,
    /// True if the current value is wanted with each change.
    pub include_values: bool,
    /// True if changes of metadata are wanted too.
    pub include_metadata_changes: bool,
}

/// One message of a watch.
#[derive(Debug)]
pub struct WatchMessage {
    /// Log index after which an interrupted watch goes on.
    pub index: u64,
    /// History of the indexes; in the first message only.
    pub history: Option<Vec<u8>>,
    /// The event.
    pub event: WatchEvent,
}

/// An event of a watch.
#[derive(Debug)]
pub enum WatchEvent {
    /// A secret is there, with this as its newest change.
    Changed(Box<ChangedSecret>),
    /// A secret is not there any more, or may not be seen any more.
    Gone(UnseenSecret),
    /// Everything comes anew.
    Reset,
    /// Everything that was there at the beginning has been told.
    Synced,
    /// Nothing that is acknowledged is missing.
    Progress,
}

/// A secret as it is now.
#[derive(Debug)]
pub struct ChangedSecret {
    /// The metadata, without the regions.
    pub secret: SecretDescription,
    /// Version with the label AWSCURRENT.
    pub current_version_id: Option<VersionId>,
    /// Value of that version; absent where it was not asked for or may not be read.
    pub value: Option<GetSecretValueOutput>,
    /// True if the watcher cannot read that value.
    pub is_refused: bool,
}

/// A secret that is gone for its watcher.
#[derive(Debug)]
pub struct UnseenSecret {
    /// ARN of the secret; absent where the watcher has never seen it.
    pub arn: Option<SecretArn>,
    /// Name of the secret; absent where the watcher has never seen it and has named it by an ARN.
    pub name: Option<String>,
}

impl Output for WatchMessage {
    fn members(&self, to: &mut dyn Writer) {
        to.member("Index", Value::Whole(self.index));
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

answers! {
    ChangedSecret: |changed| {
        "Secret": Described { secret: &changed.secret, is_listed: true },
        "CurrentVersionId": changed.current_version_id,
        "Value": changed.value,
        "ValueRefused": changed.is_refused,
    }
    UnseenSecret: |gone| {
        "Arn": gone.arn,
        "Name": gone.name,
    }
}
