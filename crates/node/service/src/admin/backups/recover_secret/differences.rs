//! Describes how a recovered secret differs from the secret at the requested time.

use api::responses;
use state::{Current, Rotation, RotationSchedule, Secret, State, Version};
use types::{Region, Tag, Timestamp};

use super::BackupSearchResult;
use super::protection::Protection;

/// One part of a secret that a recovery did not reproduce, or cannot vouch for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryDifference {
    pub part: &'static str,
    pub description: String,
}

responses! {
    RecoveryDifference: |difference| {
        "Part": difference.part,
        "Description": difference.description,
    }
}

/// Everything about a secret apart from its value and its identity.
pub(super) struct Settings<'a> {
    /// Supplies the tags and the key.
    secret: &'a Secret,
    policy: Option<serde_json::Value>,
    rotation: Option<String>,
    regions: Vec<Region>,
}

impl<'a> Settings<'a> {
    pub(super) fn in_backup(secret: &'a Secret, seen: &BackupSearchResult, state: &State) -> Self {
        let policy = seen.policy.as_ref().map(|policy| state.render_policy(secret.namespace.account, policy));
        Self::new(secret, policy.as_deref(), Some(secret), seen.regions.clone())
    }

    /// Returns the settings of a secret with this protection. `existing` is `None` for a new secret.
    pub(super) fn now(protection: &'a Protection, existing: Option<&Secret>, state: &State) -> Self {
        let replicas = existing.map(|secret| state.replication(secret)).unwrap_or_default();
        let regions = replicas.into_iter().map(|replica| replica.region).collect();
        Self::new(&protection.of, protection.policy.as_deref(), existing, regions)
    }

    fn new(secret: &'a Secret, policy: Option<&str>, rotating: Option<&Secret>, mut regions: Vec<Region>) -> Self {
        let rotation = rotating.and_then(|secret| secret.rotation.as_deref()).filter(|rotation| rotation.enabled);
        let policy = policy.map(|text| serde_json::from_str(text).unwrap_or_else(|_| text.into()));
        regions.sort_by(|one, other| one.as_str().cmp(other.as_str()));
        Self { secret, policy, rotation: rotation.map(describe_rotation), regions }
    }

    /// Lists what `result` does not reproduce of these settings, which `source` had.
    pub(super) fn compare(&self, result: &Settings<'_>, source: &str) -> Vec<RecoveryDifference> {
        let mut differences = Vec::new();
        let mut add = |part, description| differences.push(RecoveryDifference { part, description });
        if self.rotation != result.rotation {
            let [then, now] = [&self.rotation, &result.rotation].map(|it| it.as_deref().unwrap_or("off"));
            add("rotation", format!("rotation is {now}, but {then} in {source}. See `conclave secret rotate --help`"));
        }
        if self.regions != result.regions {
            let [then, now] = [&self.regions, &result.regions].map(|regions| describe_regions(regions));
            add("replicas", format!("the replicas are {now}, but {then} in {source}"));
        }
        if self.policy != result.policy {
            add("policy", format!("the resource policy has changed since {source}, and was not reverted"));
        }
        let [then, now] = [self.secret, result.secret].map(|secret| secret.tags.as_deref().unwrap_or_default());
        let keys = changed_keys(then, now);
        if !keys.is_empty() {
            add("tags", format!("these tags have changed since {source}, and were not reverted: {}", keys.join(", ")));
        }
        let [then, now] = [self.secret, result.secret].map(|secret| secret.kms_key_id.as_ref().map(|key| &key.arn));
        if then != now {
            add("key", format!("the KMS key has changed since {source}, and was not reverted"));
        }
        differences
    }
}

impl RecoveryDifference {
    /// Describes a value from a backup, unless the secret's history confirms that it was still current at `at`.
    pub(super) fn of_saved_value(
        version: &Version,
        backup_at: Timestamp,
        live: Option<&Secret>,
        at: Timestamp,
    ) -> Option<Self> {
        let doubt = match live.and_then(|secret| secret.current_at(at)) {
            Some(Current::Version(part)) if part == version.part => return None,
            Some(Current::Version(part)) => {
                format!("The secret's history shows version {} as current at {}", part + 1, date(at))
            }
            _ => format!("Any change between then and {} is missing", date(at)),
        };
        let description = format!(
            "the value was stored at {}, and comes from the backup taken at {}. {doubt}",
            date(version.created),
            date(backup_at)
        );
        Some(Self { part: "value", description })
    }

    pub(super) fn of_arn(original: &Secret) -> Self {
        let description = format!(
            "the secret has a new ARN. Update the programs and identity policies that name {}",
            original.arn.as_str()
        );
        Self { part: "arn", description }
    }

    /// Says that no backup shows the settings at the requested time.
    pub(super) fn unknown_settings(reason: &str) -> Self {
        let description = format!(
            "whether the rotation, replicas, policy, tags or key have changed since that time is unknown. {reason}"
        );
        Self { part: "settings", description }
    }

    pub(super) fn after_fork() -> Self {
        let description = "the cluster was restored or recovered after that time, and may have lost a newer value";
        Self { part: "value", description: description.to_owned() }
    }
}

fn describe_rotation(rotation: &Rotation) -> String {
    let schedule = match rotation.rules.as_ref().map(|rules| &rules.schedule) {
        Some(RotationSchedule::AfterDays(days)) => format!("every {}", types::format::counted(days, "day")),
        Some(RotationSchedule::Expression(expression)) => expression.to_string(),
        None => "on demand".to_owned(),
    };
    format!("on ({schedule}, by {})", rotation.function)
}

fn describe_regions(regions: &[Region]) -> String {
    if regions.is_empty() {
        "none".to_owned()
    } else {
        regions.iter().map(Region::as_str).collect::<Vec<_>>().join(", ")
    }
}

fn changed_keys(then: &[Tag], now: &[Tag]) -> Vec<String> {
    let changed = then.iter().chain(now).filter(|tag| !then.contains(tag) || !now.contains(tag));
    let mut keys: Vec<_> = changed.map(|tag| tag.key.to_string()).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

fn date(time: Timestamp) -> jiff::Timestamp {
    jiff::Timestamp::from_second((time.as_millis() / 1_000).cast_signed()).unwrap_or_default()
}
