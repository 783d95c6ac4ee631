//! A reference model of the Secrets Manager API, written independently from its documentation, using plain lists and
//! linear search.
//!
//! It shares no code with the service and has no dependencies, so the cluster tests can include it too. It has no
//! clock: callers pass the time in.

use std::collections::{BTreeMap, BTreeSet};

const CURRENT: &str = "AWSCURRENT";
const PREVIOUS: &str = "AWSPREVIOUS";
const PENDING: &str = "AWSPENDING";

const NO_VALUE: &str = "Secrets Manager can't find the specified secret value for";

const LABELS_OF_A_SECRET: usize = 20;
const VERSIONS_OF_A_SECRET: usize = 100;
const TAGS_OF_A_SECRET: usize = 50;
pub(crate) const DAY_MS: u64 = 86_400_000;

/// An error: AWS's code and, where known, AWS's message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) code: &'static str,
    pub(crate) text: Option<String>,
}

fn refused<T>(code: &'static str, text: impl Into<String>) -> Result<T, Refusal> {
    Err(Refusal { code, text: Some(text.into()) })
}

fn refused_with_any_message<T>(code: &'static str) -> Result<T, Refusal> {
    Err(Refusal { code, text: None })
}

/// A secret value: whether it is a string, and its bytes.
pub(crate) type Value = (bool, Vec<u8>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) id: String,
    pub(crate) value: Value,
    pub(crate) labels: BTreeSet<String>,
    pub(crate) created: u64,
    pub(crate) accessed: Option<u64>,
}

#[derive(Clone, Debug)]
pub(crate) struct Secret {
    pub(crate) name: String,
    pub(crate) arn: String,
    /// Token of the request that created the secret.
    created_with: String,
    /// The last time at which each version was seen with a label.
    labelled: BTreeMap<String, u64>,
    pub(crate) description: Option<String>,
    pub(crate) tags: Option<Vec<(String, String)>>,
    pub(crate) created: u64,
    pub(crate) accessed: Option<u64>,
    /// When deletion was requested, and when the recovery window ends.
    pub(crate) deletion: Option<(u64, u64)>,
    pub(crate) versions: Vec<Version>,
    /// Incremented by each change that advances LastChangedDate.
    pub(crate) changes: u64,
}

/// A version ID and its labels, as PutSecretValue returns them.
pub(crate) type Written = (String, BTreeSet<String>);

#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    pub(crate) secrets: Vec<Secret>,
    /// ARNs of purged secrets.
    pub(crate) purged: Vec<String>,
}

impl Model {
    /// Models CreateSecret. The service chooses the ARN, so a new secret's ARN is empty until [`Self::adopt`] is
    /// called.
    pub(crate) fn create(
        &mut self,
        name: &str,
        token: Option<&str>,
        value: Option<Value>,
        now: u64,
    ) -> Result<Option<String>, Refusal> {
        let token = required(token)?;
        if let Some(secret) = self.secrets.iter().find(|secret| secret.name == name) {
            if secret.deletion.is_some() {
                return refused(
                    "InvalidRequestException",
                    "You can't create this secret because a secret with this name is already scheduled for deletion.",
                );
            }
            return match (secret.versions.iter().find(|version| version.id == token), &value) {
                (Some(version), Some(value)) if version.value == *value => Ok(Some(token.to_owned())),
                (Some(_), _) => token_in_use(token, &secret.arn),
                // An evicted version leaves no trace, so only the token identifies a retry.
                (None, None) if secret.created_with == token => Ok(None),
                (None, _) => refused(
                    "ResourceExistsException",
                    format!("The operation failed because the secret {name} already exists."),
                ),
            };
        }
        let has_value = value.is_some();
        let mut secret = Secret {
            name: name.to_owned(),
            arn: String::new(),
            created_with: token.to_owned(),
            labelled: BTreeMap::new(),
            description: None,
            tags: None,
            created: now,
            accessed: None,
            deletion: None,
            versions: Vec::new(),
            changes: 0,
        };
        if let Some(value) = value {
            secret.write(token, &value, &[CURRENT], now)?;
        }
        self.secrets.push(secret);
        Ok(has_value.then(|| token.to_owned()))
    }

    /// Sets the ARN of the most recently created secret.
    pub(crate) fn adopt(&mut self, arn: &str) {
        if let Some(secret) = self.secrets.last_mut().filter(|secret| secret.arn.is_empty()) {
            secret.arn = arn.to_owned();
        }
    }

    /// Models PutSecretValue.
    pub(crate) fn put(
        &mut self,
        id: &str,
        token: Option<&str>,
        value: Option<Value>,
        labels: Option<&[&str]>,
        now: u64,
    ) -> Result<Written, Refusal> {
        validate_name(id)?;
        let token = required(token)?;
        let secret = self.live(id)?;
        let Some(value) = value else {
            return refused("InvalidRequestException", "You must provide either SecretString or SecretBinary.");
        };
        secret.write(token, &value, labels.unwrap_or(&[CURRENT]), now)
    }

    /// Models UpdateSecret.
    pub(crate) fn update(
        &mut self,
        id: &str,
        token: Option<&str>,
        value: Option<Value>,
        description: Option<&str>,
        now: u64,
    ) -> Result<Option<String>, Refusal> {
        validate_name(id)?;
        let token = required(token)?;
        let secret = self.live(id)?;
        let changes = secret.changes;
        let written = value.map(|value| secret.write(token, &value, &[CURRENT], now)).transpose()?;
        if written.is_some() && secret.changes == changes {
            return Ok(Some(token.to_owned()));
        }
        if let Some(description) = description {
            secret.description = Some(description.to_owned()).filter(|text| !text.is_empty());
        }
        secret.changes += 1;
        Ok(written.map(|(id, _)| id))
    }

    /// Models UpdateSecretVersionStage.
    pub(crate) fn update_stage(
        &mut self,
        id: &str,
        label: &str,
        to: Option<&str>,
        from: Option<&str>,
        now: u64,
    ) -> Result<(), Refusal> {
        let invalid = "InvalidParameterException";
        validate_name(id)?;
        let secret = self.live(id)?;
        if let Some(version) = to
            && secret.versions.iter().all(|known| known.id != version)
        {
            return refused("ResourceNotFoundException", format!("{NO_VALUE} VersionId: {version}"));
        }
        let holder = secret.holder(label);
        let mut next = secret.before_label_change(now);
        match (to, from) {
            (None, None) => return refused_with_any_message(invalid),
            (None, Some(from)) if holder.as_deref() != Some(from) => {
                return refused(invalid, format!("Version stage {label} not found in version {from}"));
            }
            (None, Some(_)) if label == CURRENT => return refused_with_any_message(invalid),
            (None, Some(_)) => next.take(label),
            (Some(_), Some(from)) if holder.as_deref() != Some(from) => {
                return refused(
                    invalid,
                    format!(
                        "When you move staging label {label}, if you specify RemoveFromVersionId, it must be set to the \
                         version that currently has the staging label {label}."
                    ),
                );
            }
            (Some(to), None) if holder.as_deref().is_some_and(|holder| holder != to) => {
                let holder = holder.unwrap_or_default();
                return refused(
                    invalid,
                    format!(
                        "The parameter RemoveFromVersionId can't be empty. Staging label {label} is currently attached \
                         to version {holder}, so you must explicitly reference that version in RemoveFromVersionId."
                    ),
                );
            }
            (Some(to), _) if holder.as_deref() == Some(to) => return Ok(()),
            (Some(to), _) if label == CURRENT => next.move_current(to),
            (Some(to), _) => {
                next.take(label);
                next.attach_label(label, to);
            }
        }
        if next.labels() > LABELS_OF_A_SECRET {
            return refused_with_any_message("LimitExceededException");
        }
        next.changes += 1;
        *secret = next;
        Ok(())
    }

    /// Models DeleteSecret. Returns the end of the recovery window, or `None` if the secret did not exist.
    pub(crate) fn delete(
        &mut self,
        id: &str,
        window: Option<i64>,
        force: Option<bool>,
        now: u64,
    ) -> Result<Option<u64>, Refusal> {
        validate_name(id)?;
        let invalid = "InvalidParameterException";
        let force = force == Some(true);
        let days = match window {
            Some(_) if force => {
                return refused(
                    invalid,
                    "You can't use ForceDeleteWithoutRecovery in conjunction with RecoveryWindowInDays.",
                );
            }
            Some(days @ 7..=30) => days.unsigned_abs(),
            Some(_) => {
                return refused(invalid, "The RecoveryWindowInDays value must be between 7 and 30 days (inclusive).");
            }
            None => 30,
        };
        let Some(at) = self.resolve(id) else {
            return if force { Ok(None) } else { not_found() };
        };
        if force {
            let gone = self.secrets.remove(at);
            self.purged.push(gone.arn);
            return Ok(Some(now));
        }
        let secret = &mut self.secrets[at];
        let end = now + days * DAY_MS;
        secret.deletion = Some((now, end));
        secret.changes += 1;
        Ok(Some(end))
    }

    /// Removes secrets whose recovery window has elapsed. The service does this no later than the next request for the
    /// secret.
    pub(crate) fn purge(&mut self, now: u64) {
        let (gone, kept) =
            self.secrets.drain(..).partition::<Vec<_>, _>(|secret| secret.deletion.is_some_and(|(_, end)| end <= now));
        self.secrets = kept;
        self.purged.extend(gone.into_iter().map(|secret| secret.arn));
    }

    /// Models RestoreSecret.
    pub(crate) fn restore(&mut self, id: &str) -> Result<(), Refusal> {
        validate_name(id)?;
        let Some(at) = self.resolve(id) else { return not_found() };
        if self.secrets[at].deletion.take().is_some() {
            self.secrets[at].changes += 1;
        }
        Ok(())
    }

    /// Models TagResource.
    pub(crate) fn tag(&mut self, id: &str, tags: &[(String, String)]) -> Result<(), Refusal> {
        validate_name(id)?;
        let secret = self.live(id)?;
        let before = secret.tags.clone();
        let mut next = before.clone().unwrap_or_default();
        for (key, value) in tags {
            match next.iter().position(|(known, _)| known == key) {
                Some(at) => next[at].1.clone_from(value),
                None => next.push((key.clone(), value.clone())),
            }
        }
        if next.len() > TAGS_OF_A_SECRET {
            return refused_with_any_message("InvalidRequestException");
        }
        let after = if tags.is_empty() { before.clone() } else { Some(next) };
        secret.changes += u64::from(after != before);
        secret.tags = after;
        Ok(())
    }

    /// Models UntagResource.
    pub(crate) fn untag(&mut self, id: &str, keys: &[String]) -> Result<(), Refusal> {
        validate_name(id)?;
        let secret = self.live(id)?;
        if let Some(tags) = &mut secret.tags {
            let before = tags.len();
            tags.retain(|(key, _)| !keys.contains(key));
            secret.changes += u64::from(tags.len() != before);
        }
        Ok(())
    }

    /// Models GetSecretValue. A successful read updates the last accessed date.
    pub(crate) fn get(
        &mut self,
        id: &str,
        version: Option<&str>,
        label: Option<&str>,
        today: u64,
    ) -> Result<Version, Refusal> {
        validate_name(id)?;
        let secret = self.live(id)?;
        let wanted = label.unwrap_or(CURRENT);
        let found = match version {
            Some(version) => secret.versions.iter_mut().find(|known| known.id == version),
            None => secret.versions.iter_mut().find(|known| known.labels.contains(wanted)),
        };
        let Some(found) = found else {
            let what = version.map_or(format!("staging label: {wanted}"), |version| format!("VersionId: {version}"));
            return refused("ResourceNotFoundException", format!("{NO_VALUE} {what}"));
        };
        if label.is_some_and(|label| !found.labels.contains(label)) {
            return refused(
                "InvalidRequestException",
                "You provided a VersionStage that is not associated to the provided VersionId.",
            );
        }
        found.accessed = Some(today);
        secret.accessed = Some(today);
        Ok(found.clone())
    }

    /// Models DescribeSecret. Returns the secret and its labelled versions.
    pub(crate) fn describe(&self, id: &str) -> Result<(&Secret, BTreeMap<String, BTreeSet<String>>), Refusal> {
        validate_name(id)?;
        let Some(at) = self.resolve(id) else { return not_found() };
        let secret = &self.secrets[at];
        let labelled = secret.versions.iter().filter(|version| !version.labels.is_empty());
        Ok((secret, labelled.map(|version| (version.id.clone(), version.labels.clone())).collect()))
    }

    /// Models ListSecretVersionIds.
    pub(crate) fn versions(&self, id: &str, include_deprecated: bool) -> Result<Vec<&Version>, Refusal> {
        let (secret, _) = self.describe(id)?;
        Ok(secret.versions.iter().filter(|version| include_deprecated || !version.labels.is_empty()).collect())
    }

    fn live(&mut self, id: &str) -> Result<&mut Secret, Refusal> {
        let Some(at) = self.resolve(id) else { return not_found() };
        let secret = &mut self.secrets[at];
        if secret.deletion.is_some() {
            return refused(
                "InvalidRequestException",
                "You can't perform this operation on the secret because it was marked for deletion.",
            );
        }
        Ok(secret)
    }

    fn resolve(&self, id: &str) -> Option<usize> {
        let Some(rest) = id.strip_prefix("arn:") else {
            return self.secrets.iter().position(|secret| secret.name == id);
        };
        let tail = rest.splitn(6, ':').nth(5)?;
        let suffix = tail.rsplit_once('-').map_or("", |(_, suffix)| suffix);
        if suffix.len() == 6 && suffix.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return self.secrets.iter().position(|secret| secret.arn == id);
        }
        self.secrets.iter().position(|secret| secret.name == tail && secret.arn.starts_with(id))
    }
}

impl Secret {
    /// Writes a value under a token. The result is an idempotent retry, an error or a new version.
    fn write(&mut self, token: &str, value: &Value, labels: &[&str], now: u64) -> Result<Written, Refusal> {
        if let Some(version) = self.versions.iter().find(|version| version.id == token) {
            return match version.value == *value {
                true => Ok((token.to_owned(), version.labels.clone())),
                false => token_in_use(token, &self.arn),
            };
        }
        let mut next = self.before_label_change(now);
        next.versions.push(Version {
            id: token.to_owned(),
            value: value.clone(),
            labels: BTreeSet::new(),
            created: now,
            accessed: None,
        });
        let first = self.versions.iter().all(|version| version.labels.is_empty());
        for label in labels.iter().filter(|label| **label != CURRENT) {
            next.take(label);
            next.attach_label(label, token);
        }
        if first || labels.contains(&CURRENT) {
            if next.holder(PENDING).as_deref() != Some(token) {
                next.take(PENDING);
            }
            next.move_current(token);
        }
        if next.labels() > LABELS_OF_A_SECRET {
            return refused_with_any_message("LimitExceededException");
        }
        while next.versions.len() > VERSIONS_OF_A_SECRET {
            let unused_since = |version: &Version| next.labelled.get(&version.id).copied().unwrap_or(version.created);
            let old = |version: &Version| version.labels.is_empty() && now - unused_since(version) > DAY_MS;
            // The new version is not old, so it is never the one evicted.
            let Some(at) = next.versions.iter().position(old) else {
                return refused_with_any_message("LimitExceededException");
            };
            next.versions.remove(at);
        }
        next.changes += 1;
        *self = next;
        let labels = self.versions.iter().find(|version| version.id == token).map(|version| version.labels.clone());
        Ok((token.to_owned(), labels.unwrap_or_default()))
    }

    /// Returns a copy that remembers which versions have had a label until `now`.
    fn before_label_change(&self, now: u64) -> Self {
        let mut copy = self.clone();
        for version in self.versions.iter().filter(|version| !version.labels.is_empty()) {
            copy.labelled.insert(version.id.clone(), now);
        }
        copy
    }

    fn move_current(&mut self, to: &str) {
        let from = self.holder(CURRENT);
        if from.as_deref() == Some(to) {
            return;
        }
        self.take(PREVIOUS);
        if let Some(from) = from {
            self.take(CURRENT);
            self.attach_label(PREVIOUS, &from);
        }
        self.attach_label(CURRENT, to);
    }

    pub(crate) fn holder(&self, label: &str) -> Option<String> {
        self.versions.iter().find(|version| version.labels.contains(label)).map(|version| version.id.clone())
    }

    /// Counts the labels other than AWS's built-in ones.
    fn labels(&self) -> usize {
        let labels = self.versions.iter().flat_map(|version| &version.labels);
        labels.filter(|label| ![CURRENT, PREVIOUS, PENDING].contains(&label.as_str())).count()
    }

    fn take(&mut self, label: &str) {
        for version in &mut self.versions {
            version.labels.remove(label);
        }
    }

    fn attach_label(&mut self, label: &str, to: &str) {
        for version in self.versions.iter_mut().filter(|version| version.id == to) {
            version.labels.insert(label.to_owned());
        }
    }
}

fn validate_name(id: &str) -> Result<(), Refusal> {
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-/_+=.@!".contains(&byte);
    if id.starts_with("arn:") || id.bytes().all(is_name) {
        return Ok(());
    }
    refused(
        "ValidationException",
        "Invalid name. Must be a valid name containing alphanumeric characters, or any of the following: -/_+=.@!",
    )
}

fn required(token: Option<&str>) -> Result<&str, Refusal> {
    token.map_or_else(
        || {
            refused(
                "InvalidRequestException",
                "You must provide a ClientRequestToken value. We recommend a UUID-type value.",
            )
        },
        Ok,
    )
}

fn not_found<T>() -> Result<T, Refusal> {
    refused("ResourceNotFoundException", "Secrets Manager can't find the specified secret.")
}

fn token_in_use<T>(token: &str, arn: &str) -> Result<T, Refusal> {
    refused(
        "ResourceExistsException",
        format!(
            "You can't use ClientRequestToken {token} because that value is already in use for a version of secret {arn}."
        ),
    )
}
