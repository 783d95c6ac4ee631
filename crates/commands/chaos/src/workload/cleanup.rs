//! Removes what a workload created in a cluster that outlives the run.

use std::collections::BTreeSet;
use std::time::Duration;

use client::ErrorCode;
use proto::identity::v1 as iam;
use proto::keys::v1::ScheduleKeyDeletionRequest;
use tokio::time::{Instant, sleep_until};

use super::context::Context;
use super::secret_call::delete_request;
use super::setup::{REGISTER_POLICY, REVOKED_POLICY, ignore_missing};
use super::target::Failure;

/// The shortest waiting period that KMS allows.
pub(crate) const KEY_DELETION_DAYS: i64 = 7;
/// How long a node may keep working on a request after the client has given up.
const LATE_CREATION_WINDOW: Duration = Duration::from_secs(10);

/// The resources that may exist. An entry is added before its creation is requested, and removed after its deletion.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    secrets: BTreeSet<String>,
    pub(super) has_user: bool,
    pub(super) keys: Vec<String>,
    /// The number of `CreateKey` requests without a response. Such a key's ID is unknown.
    pub(super) unidentified_keys: usize,
    /// The time after which no abandoned request is expected to create anything.
    settles_at: Option<Instant>,
}

/// Resources that the cleanup could not remove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leftover {
    pub(crate) description: String,
    /// Shell commands that remove them.
    pub(crate) commands: Vec<String>,
}

impl Inventory {
    pub(super) fn add_secret(&mut self, name: &str) {
        self.secrets.insert(name.to_owned());
    }

    pub(super) fn expect_late_creation(&mut self) {
        self.settles_at = Some(Instant::now() + LATE_CREATION_WINDOW);
    }

    pub(super) fn leftovers(&self, prefix: &str, region: Option<&str>) -> Vec<Leftover> {
        let region = region.map(|region| format!(" --region {region}")).unwrap_or_default();
        let mut leftovers = Vec::new();
        let mut add = |description, commands| leftovers.push(Leftover { description, commands });
        if !self.secrets.is_empty() {
            let list = format!("conclave secret list --name {prefix}/{region} --output text");
            let delete = format!("conclave secret delete --force-delete-without-recovery --yes{region}");
            let description = format!("up to {} secrets under {prefix}/", self.secrets.len());
            add(description, vec![format!("{list} | xargs -rn1 {delete}")]);
        }
        if self.has_user {
            let commands = [
                "list-access-keys".to_owned(),
                "delete-access-key --access-key-id ID".to_owned(),
                format!("delete-user-policy --policy-name {REGISTER_POLICY}"),
                format!("delete-user-policy --policy-name {REVOKED_POLICY}"),
                "delete-user".to_owned(),
            ];
            let commands = commands.map(|command| format!("conclave iam {command} --user-name {prefix}"));
            add(format!("the IAM user {prefix}"), commands.into());
        }
        let schedule = |key: &str| format!("conclave key schedule-deletion {key}{region}");
        for key in &self.keys {
            add(format!("the KMS key {key}"), vec![schedule(key)]);
        }
        if self.unidentified_keys > 0 {
            let description = format!("possibly a KMS key whose description mentions {prefix}");
            let describe =
                format!("conclave key list{region} --output text | xargs -rn1 conclave key describe{region}");
            add(description, vec![describe, schedule("KEY")]);
        }
        leftovers
    }
}

/// Removes everything in the inventory, and returns the first error. The clients must have stopped.
pub(super) async fn run(context: &Context) -> Result<(), Failure> {
    let settles_at = {
        let inventory = context.inventory.lock();
        inventory.settles_at.filter(|_| !inventory.secrets.is_empty())
    };
    sleep_until(settles_at.unwrap_or_else(Instant::now)).await;
    let (user, secrets, keys) = tokio::join!(delete_user(context), delete_secrets(context), delete_keys(context));
    user.and(secrets).and(keys)
}

async fn delete_user(context: &Context) -> Result<(), Failure> {
    if !context.inventory.lock().has_user {
        return Ok(());
    }
    let name = || context.prefix.clone();
    let list = iam::ListAccessKeysRequest { user_name: Some(name()), ..Default::default() };
    let keys = ignore_missing(context.call_any(list).await)?.map(|list| list.access_key_metadata);
    for key in keys.unwrap_or_default() {
        let request = iam::DeleteAccessKeyRequest { user_name: Some(name()), access_key_id: key.access_key_id };
        ignore_missing(context.call_any(request).await)?;
    }
    for policy in [REGISTER_POLICY, REVOKED_POLICY] {
        let request = iam::DeleteUserPolicyRequest { user_name: name(), policy_name: policy.to_owned() };
        ignore_missing(context.call_any(request).await)?;
    }
    ignore_missing(context.call_any(iam::DeleteUserRequest { user_name: name() }).await)?;
    context.inventory.lock().has_user = false;
    Ok(())
}

async fn delete_secrets(context: &Context) -> Result<(), Failure> {
    let secrets = context.inventory.lock().secrets.clone();
    for secret in secrets {
        // A forced deletion also succeeds if the secret does not exist.
        context.call_any(delete_request(&secret)).await?;
        context.inventory.lock().secrets.remove(&secret);
    }
    Ok(())
}

async fn delete_keys(context: &Context) -> Result<(), Failure> {
    let keys = context.inventory.lock().keys.clone();
    for key in keys {
        let request =
            ScheduleKeyDeletionRequest { key_id: key.clone(), pending_window_in_days: Some(KEY_DELETION_DAYS) };
        match context.call_any(request).await {
            // An earlier attempt succeeded.
            Err(failure) if failure.code() == Some(ErrorCode::KmsInvalidState) => {}
            scheduled => drop(scheduled?),
        }
        context.inventory.lock().keys.retain(|other| *other != key);
        context.progress.note(format!("the KMS key {key} is unusable and will be deleted in {KEY_DELETION_DAYS} days"));
    }
    Ok(())
}
