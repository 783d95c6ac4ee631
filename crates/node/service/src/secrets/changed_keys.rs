//! Names the keys that each of a secret's newest versions changed, for the console's history.
//!
//! Like ListSecretFields, whose event name it shares, it is authorized as GetSecretValue, returns no value and does not
//! count as a read. Policies can depend on the version, so each version is also authorized as a read by its ID.

use api::console::ListSecretFieldsInput;
use api::{Operation, Output, responses};
use diff::KeyChanges;
use state::{Current, CurrentPeriod, Secret, Version};
use types::{ApiError, VersionId};

use super::validate::GetSecretValueRequest;
use super::{encryption, fields};
use crate::pipeline::audit::{OpenRecord, RecordableInput};
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::authorize::{Action, Authorized, also_allowed};
use crate::pipeline::caller::Caller;
use crate::pipeline::encryption::SecretValue;
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::SecretTarget;
use crate::pipeline::{Call, Read, RequestContext};
use crate::service::Service;

/// The number of versions that are compared with those that they replaced.
const MAX_VERSIONS: usize = 10;
/// The number of added, of changed and of removed keys that are named for one version.
const MAX_KEYS: usize = 8;

impl Service {
    /// Returns what the newest `Versions` changed. Omits a version unless the caller can read it and the one that it
    /// replaced.
    ///
    /// # Errors
    /// The errors of ListSecretFields.
    pub async fn list_changed_keys(&self, caller: &Caller, secret_id: &str) -> Result<Box<dyn Output>, ApiError> {
        let mut call = Call::<ListChangedKeys>::new(ChangedKeysQuery::new(secret_id));
        self.pipeline.run_read(caller, &mut call).await?;
        call.into_output()
    }
}

#[derive(Default)]
pub(crate) struct ChangedKeysQuery(ListSecretFieldsInput);

impl ChangedKeysQuery {
    pub(crate) fn new(secret_id: &str) -> Self {
        Self(ListSecretFieldsInput { secret_id: Some(secret_id.to_owned()), ..Default::default() })
    }
}

impl RecordableInput for ChangedKeysQuery {
    fn operation() -> &'static Operation {
        ListSecretFieldsInput::operation()
    }

    fn show(&mut self, record: &mut OpenRecord<'_>) {
        self.0.show(record);
        record.details.push(("comparesVersions".to_owned(), audit::Value::Bool(true)));
    }
}

use_case! {
    ListChangedKeys(ChangedKeysQuery => GetSecretValueRequest) -> ChangedKeys
        = |query, home| fields::parse(query.0, home), action = GetSecretValue;
}

impl Read for ListChangedKeys {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<ChangedKeys, ApiError> {
        let secret = ctx.live_secret(&request.secret)?;
        let versions = secret.versions.iter().rev().map(|entry| &*entry.version);
        let versions: Vec<_> = versions.filter(|version| version.value.is_some()).collect();
        let timeline = secret.timeline();
        let mut changes = Vec::new();
        for (position, &version) in versions.iter().enumerate().take(MAX_VERSIONS) {
            let replaced = match replaced_part(&timeline, version) {
                Some(part) => versions.iter().find(|other| other.part == part),
                None => versions.get(position + 1),
            };
            let read = |version| readable_value(&request.secret, secret, version, ctx);
            if let Some(before) = replaced.copied().and_then(read)
                && let Some(after) = read(version)
            {
                changes.push(VersionChange::new(version.id.clone(), &before, &after));
            }
            ctx.work.yield_if_needed().await?;
            // The budget counts policy evaluation, but not the comparison.
            tokio::task::yield_now().await;
        }
        Ok(ChangedKeys(changes))
    }
}

/// Returns the version that was current until `version` first was or, if it never has been, when it was created. Returns
/// `None` if the timeline does not say.
fn replaced_part(timeline: &[CurrentPeriod], version: &Version) -> Option<u64> {
    let at_creation = timeline.iter().rposition(|period| period.start <= version.created)?;
    let own = timeline.iter().position(|period| period.current == Current::Version(version.part));
    let last = own.map_or(Some(at_creation), |own| own.checked_sub(1))?;
    let periods = timeline.get(at_creation.min(last)..=last)?;
    match periods.last()?.current {
        Current::Version(part) if periods.iter().all(|period| period.current != Current::Unknown) => Some(part),
        _ => None,
    }
}

/// Returns `None` if GetSecretValue would fail for this version.
fn readable_value(
    target: &SecretTarget,
    secret: &Secret,
    version: &Version,
    ctx: &RequestContext<'_>,
) -> Option<SecretValue> {
    let read =
        GetSecretValueRequest { secret: target.clone(), version_id: Some(version.id.clone()), version_stage: None };
    optional(ctx, || {
        also_allowed(ctx, Action::GetSecretValue, &read).ok()?;
        encryption::open(secret, version, ctx).ok()?
    })
}

pub(crate) struct ChangedKeys(Vec<VersionChange>);

struct VersionChange {
    version: VersionId,
    keys: KeyChanges,
    omitted_keys: usize,
    /// Whether the values differ, but cannot be compared by key.
    is_replaced: bool,
}

impl VersionChange {
    fn new(version: VersionId, before: &SecretValue, after: &SecretValue) -> Self {
        let objects = json_object(before).zip(json_object(after));
        let mut keys = objects.map(|(before, after)| KeyChanges::between(before, after)).unwrap_or_default();
        let mut omitted_keys = 0;
        for names in [&mut keys.added, &mut keys.changed, &mut keys.removed] {
            omitted_keys += names.len().saturating_sub(MAX_KEYS);
            names.truncate(MAX_KEYS);
        }
        let is_identical = match (before, after) {
            (SecretValue::String(old), SecretValue::String(new))
            | (SecretValue::Binary(old), SecretValue::Binary(new)) => old.expose_secret() == new.expose_secret(),
            _ => false,
        };
        Self { version, keys, omitted_keys, is_replaced: objects.is_none() && !is_identical }
    }
}

fn json_object(value: &SecretValue) -> Option<&str> {
    let SecretValue::String(text) = value else { return None };
    std::str::from_utf8(text.expose_secret()).ok().filter(|text| diff::json_fields(text).is_some())
}

responses! {
    ChangedKeys: |changes| {
        "Versions": changes.0,
    }
    VersionChange: |change| {
        "VersionId": change.version,
        "Added": change.keys.added,
        "Changed": change.keys.changed,
        "Removed": change.keys.removed,
        "OmittedKeys": change.omitted_keys,
        "IsReplaced": change.is_replaced,
    }
}
