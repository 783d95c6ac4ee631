//! Compares the source's secrets with the cluster, and applies the resulting writes.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use client::sessions::GetCallerIdentityRequest;
use client::{Client, Error, ErrorCode};
use diff::KeyChanges;
use futures_util::{StreamExt, TryStreamExt, stream};
use inject::Denials;
use inject::json::JsonObject;

use crate::decide::{Decision, Existing, OnConflict, Step, decide};
use crate::destination::{Destination, READ_VALUE, is_fatal, retry_throttled};
use crate::gone;
use crate::merge::{keep_types, merge};
use crate::prefetch::{Prefetched, prefetch};
use crate::prepare::{Naming, prepare};
use crate::progress::Progress;
use crate::report::{Action, Outcome, Report};
use crate::resource_policy::{check_denials, expected_arn, only_allows};
use crate::secret::{Content, Entry, Secret};
use crate::source::vault::Origin;
use crate::variables::{Layout, VariableCheck};

/// Maximum number of secrets that are compared or written concurrently. Concurrent writes share a disk sync.
const MAX_IN_FLIGHT: usize = 64;
/// Maximum number of secrets whose metadata and values are fetched ahead of their comparison, which bounds the memory.
const PREFETCHED_SECRETS: usize = 4_000;

/// Settings that apply to all sources.
#[derive(Clone, Debug, Default)]
pub struct Options {
    pub naming: Naming,
    pub on_conflict: OnConflict,
    /// Whether to omit tags that the cluster would reject, instead of failing the secret.
    pub drops_tags: bool,
    /// The KMS key for new secrets, or `None` for the default key.
    pub kms_key_id: Option<String>,
    /// Set if the source is a file, whose keys are meant to become variables.
    pub layout: Option<Layout>,
}

/// The writes that an import requires.
#[derive(Debug)]
pub struct Plan {
    items: Vec<Item>,
    naming: Naming,
    kms_key_id: Option<String>,
}

#[derive(Debug)]
struct Item {
    outcome: Outcome,
    secret: Box<Secret>,
    /// The ARN in the cluster. Empty until the secret exists.
    arn: String,
    /// The ID of the current version before the import.
    current: Option<String>,
    steps: Vec<Step>,
}

impl Plan {
    /// Compares the entries with the cluster, without changing anything.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable or rejects the caller. Problems with single secrets are part of the plan.
    pub async fn new(
        client: &Client,
        entries: Vec<Entry>,
        options: Options,
        progress: &Progress,
    ) -> Result<Self, Error> {
        let mut entries = prepare(entries, &options.naming, options.drops_tags);
        warn_about_policies(client, &mut entries).await?;
        progress.start(entries.len());
        let denials = &Denials::new(client, &[READ_VALUE], entries.iter().map(|(name, _)| name.clone()).collect());
        let mut items = Vec::with_capacity(entries.len());
        let mut entries = entries.into_iter();
        while entries.len() > 0 {
            let chunk: Vec<_> = entries.by_ref().take(PREFETCHED_SECRETS).collect();
            let prefetched = Box::pin(prefetch(client, &chunk)).await;
            let comparisons = stream::iter(chunk.into_iter().zip(prefetched)).map(|((name, entry), prefetched)| {
                Item::new(client, denials, name, entry, prefetched, options.on_conflict)
            });
            let compared = comparisons.buffer_unordered(MAX_IN_FLIGHT).inspect(|_| progress.advance(1));
            items.extend(compared.try_collect::<Vec<Item>>().await?);
        }
        items.sort_by(|a, b| a.outcome.source.cmp(&b.outcome.source));
        if let Some(layout) = options.layout {
            let mut check = VariableCheck::new(layout, options.naming.folder());
            for item in items.iter_mut() {
                item.check_variables(&mut check);
            }
        }
        Ok(Self { items, naming: options.naming, kms_key_id: options.kms_key_id })
    }

    /// Adds the secrets that have gone from `origin` to the report. `delete_command` returns the command that deletes a
    /// secret, given its name or ARN.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable or rejects the caller.
    pub async fn report_gone(
        &mut self,
        client: &Client,
        origin: &Origin,
        delete_command: impl Fn(&str) -> String,
    ) -> Result<(), Error> {
        let outcomes: Vec<_> = self.items.iter().map(|item| &item.outcome).collect();
        for (source, secret) in gone::find(client, origin, &self.naming, &outcomes).await? {
            // A command would take such a name for an option.
            let id = if secret.name.starts_with('-') { &secret.arn } else { &secret.name };
            let reason = format!("it is no longer in the source; to delete the copy, run `{}`", delete_command(id));
            let outcome = Outcome {
                source,
                name: secret.name,
                action: Action::Gone,
                versions: 0,
                keys: KeyChanges::default(),
                reason: Some(reason),
                warnings: Vec::new(),
                error: None,
                replaced: None,
            };
            self.items.push(Item {
                outcome,
                secret: Box::default(),
                arn: secret.arn,
                current: None,
                steps: Vec::new(),
            });
        }
        self.items.sort_by(|a, b| a.outcome.source.cmp(&b.outcome.source));
        Ok(())
    }

    /// Returns whether there is nothing to report.
    pub const fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Returns whether every secret was compared with itself, because the source is the cluster.
    pub fn is_circular(&self) -> bool {
        let mut arns = self.items.iter().filter_map(|item| Some((item.secret.arn.as_ref()?, &item.arn))).peekable();
        arns.peek().is_some() && arns.all(|(source, destination)| source == destination)
    }

    /// Has the cluster validate the resource policies, so that [`Self::preview`] reports those that it would reject.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable or rejects the caller.
    pub async fn validate_policies(&mut self, client: &Client) -> Result<(), Error> {
        let items = self.items.iter_mut().filter(|item| item.steps.iter().any(|step| matches!(step, Step::SetPolicy)));
        stream::iter(items).map(Ok).try_for_each_concurrent(MAX_IN_FLIGHT, |item| item.validate_policy(client)).await
    }

    /// Returns what [`Self::apply`] would do if the cluster accepts every write.
    pub fn preview(&self) -> Report {
        Report { secrets: self.items.iter().map(|item| item.outcome.clone()).collect(), error: None }
    }

    /// Performs the writes. Once `stop` is set or the cluster fails, it completes only the secrets in progress.
    pub async fn apply(mut self, client: &Client, progress: &Progress, stop: &AtomicBool) -> Report {
        let fatal = OnceLock::new();
        let items: Vec<&mut Item> = self.items.iter_mut().filter(|item| !item.steps.is_empty()).collect();
        progress.start(items.len());
        let kms_key_id = self.kms_key_id.as_deref();
        let first_error = &fatal;
        let writes = stream::iter(items).for_each_concurrent(MAX_IN_FLIGHT, |item| async move {
            if stop.load(Ordering::Relaxed) || first_error.get().is_some() {
                item.outcome.action = Action::Pending;
                item.outcome.versions = 0;
                item.outcome.keys = KeyChanges::default();
            } else if let Err(error) = item.write(client, kms_key_id).await {
                first_error.get_or_init(|| error);
            }
            progress.advance(1);
        });
        writes.await;
        Report { secrets: self.items.into_iter().map(|item| item.outcome).collect(), error: fatal.into_inner() }
    }
}

impl Item {
    async fn new(
        client: &Client,
        denials: &Denials,
        name: String,
        entry: Entry,
        prefetched: Prefetched,
        on_conflict: OnConflict,
    ) -> Result<Self, Error> {
        let Entry { source, content, mut warnings } = entry;
        let mut error = None;
        let (secret, existing, mut decision) = match content {
            Content::Skipped(reason) => (Box::default(), None, Decision::leave(Action::Skip, reason)),
            Content::Failed(reason) => (Box::default(), None, Decision::leave(Action::Fail, reason)),
            Content::Secret(mut secret) => {
                let mut inspected =
                    Destination { client, name: &name, secret: &secret }.inspect(prefetched, denials).await;
                let decision = match &mut inspected {
                    Ok(Some(existing)) if on_conflict == OnConflict::Merge => decide_merge(&mut secret, existing),
                    Ok(Some(existing)) if on_conflict == OnConflict::Update => {
                        match keep_types(&mut secret, existing) {
                            Ok(()) => decide(&secret, Some(existing), on_conflict),
                            Err(error) => Decision::leave(Action::Fail, format!("{error:#}")),
                        }
                    }
                    Ok(existing) => decide(&secret, existing.as_ref(), on_conflict),
                    Err(error) if is_fatal(error) => return Err(error.clone()),
                    Err(error) => Decision::leave(Action::Fail, format!("cannot compare with the cluster: {error}")),
                };
                error = inspected.as_ref().err().cloned();
                (secret, inspected.ok().flatten(), decision)
            }
        };
        let arn = existing.as_ref().map(|existing| existing.arn.clone());
        if decision.steps.iter().any(|step| matches!(step, Step::SetPolicy))
            && let Err(reason) = check_denials(&secret, &arn.clone().unwrap_or_else(|| expected_arn(&secret, &name)))
        {
            decision = Decision::leave(Action::Fail, reason);
        }
        let Decision { action, steps, reason, warnings: more } = decision;
        warnings.extend(more);
        let versions = steps.iter().filter(|step| step.adds_version()).count();
        let keys = if steps.iter().any(Step::changes_value) {
            key_changes(&secret, existing.as_ref(), &mut warnings)
        } else {
            KeyChanges::default()
        };
        let outcome = Outcome { source, name, action, versions, keys, reason, warnings, error, replaced: None };
        let current = existing.and_then(|existing| existing.versions.current().cloned());
        Ok(Self { outcome, secret, arn: arn.unwrap_or_default(), current, steps })
    }

    fn check_variables(&mut self, check: &mut VariableCheck) {
        let Outcome { source, name, action, warnings, .. } = &mut self.outcome;
        if matches!(action, Action::Create | Action::Update | Action::Same)
            && let Some(current) = self.secret.current()
        {
            warnings.extend(check.warnings(source, name, &current.value));
        }
    }

    async fn validate_policy(&mut self, client: &Client) -> Result<(), Error> {
        let Self { outcome, secret, arn, steps, .. } = self;
        // For an existing secret, the cluster also checks that the caller is not locked out.
        let existing = Some(arn.clone()).filter(|arn| !arn.is_empty());
        let arn = existing.clone().unwrap_or_else(|| expected_arn(secret, &outcome.name));
        let policy = secret.policy_for(&arn).unwrap_or_default();
        let problem = match retry_throttled(|| client.validate_resource_policy(existing.clone(), &policy)).await {
            Ok(findings) => findings.into_iter().next().map(|finding| finding.error_message),
            Err(error) if is_fatal(&error) => return Err(error),
            Err(error) if error.code() == Some(ErrorCode::AccessDenied) => {
                outcome.warnings.push(format!("the resource policy cannot be validated: {error}"));
                None
            }
            Err(error) => Some(error.to_string()),
        };
        if let Some(problem) = problem {
            record_rejected_policy(outcome, secret, steps, &problem);
        }
        Ok(())
    }

    /// Performs the steps and records the outcome. Returns only errors that must stop the import.
    async fn write(&mut self, client: &Client, kms_key_id: Option<&str>) -> Result<(), Error> {
        let Self { outcome, secret, arn, current, steps } = self;
        let name = outcome.name.clone();
        let destination = Destination { client, name: &name, secret };
        outcome.versions = 0;
        // The keys have changed only once the last value is written.
        let mut keys = std::mem::take(&mut outcome.keys);
        let last_value = steps.iter().rposition(Step::changes_value);
        for (index, step) in steps.iter().enumerate() {
            // The plan could only predict the ARN.
            if matches!(step, Step::SetPolicy)
                && let Err(reason) = check_denials(secret, arn)
            {
                outcome.action = Action::Fail;
                outcome.reason = Some(reason);
                break;
            }
            let written = destination.write(step, arn, kms_key_id).await;
            if let Some((before, after)) = current.as_ref().zip(step.new_current())
                && !matches!(written, Err(Error::Refused(_)))
            {
                outcome.replaced = Some((before.clone(), after.clone()));
            }
            let Err(error) = written else {
                outcome.versions += usize::from(step.adds_version());
                if Some(index) == last_value {
                    outcome.keys = std::mem::take(&mut keys);
                }
                continue;
            };
            if matches!(step, Step::SetPolicy) && is_invalid_policy(&error) {
                record_rejected_policy(outcome, secret, steps, &error.to_string());
                match outcome.action {
                    Action::Fail => break,
                    _ => continue,
                }
            }
            outcome.action = Action::Fail;
            outcome.reason = Some(error.to_string());
            outcome.error = Some(error.clone());
            return if is_fatal(&error) { Err(error) } else { Ok(()) };
        }
        Ok(())
    }
}

fn decide_merge(secret: &mut Secret, existing: &mut Existing) -> Decision {
    match merge(secret, existing) {
        Ok(warnings) => {
            let mut decision = decide(secret, Some(existing), OnConflict::Merge);
            decision.warnings.extend(warnings);
            decision
        }
        Err(error) => {
            let reason = format!("cannot merge: {error:#}; pass --on-conflict update to replace the whole value");
            Decision::leave(Action::Fail, reason)
        }
    }
}

/// Returns the keys that writing the secret changes, and warns if more than these may be lost.
fn key_changes(secret: &Secret, existing: Option<&Existing>, warnings: &mut Vec<String>) -> KeyChanges {
    let new = secret.current().and_then(|version| version.value.expose_str()).unwrap_or_default();
    let Some(existing) = existing.filter(|existing| existing.versions.current().is_some()) else {
        return KeyChanges::between("", new);
    };
    let Some(old) = &existing.value else {
        warnings.push("the value in the cluster cannot be read, so any keys that it loses are not listed".to_owned());
        return KeyChanges::default();
    };
    let old = old.expose_str().unwrap_or_default();
    if JsonObject::parse(old).is_err() && (JsonObject::parse(new).is_ok() || env_file::looks_like_dotenv(old)) {
        warnings.push("the value in the cluster is not a JSON object, and is replaced as a whole".to_owned());
    }
    KeyChanges::between(old, new)
}

/// Fails the secret, unless there are other steps and omitting the policy cannot grant access to anyone.
fn record_rejected_policy(outcome: &mut Outcome, secret: &Secret, steps: &[Step], problem: &str) {
    if steps.len() > 1 && secret.policy.as_deref().is_some_and(only_allows) {
        outcome.warnings.push(format!("the resource policy is not imported: {problem}"));
    } else {
        let advice = "correct it, or pass --no-policies --on-conflict update";
        outcome.action = Action::Fail;
        outcome.keys = KeyChanges::default();
        outcome.reason = Some(format!("the resource policy was rejected; {advice}: {problem}"));
    }
}

fn is_invalid_policy(error: &Error) -> bool {
    use ErrorCode::{InvalidParameter, MalformedPolicyDocument, PublicPolicy};
    matches!(error.code(), Some(InvalidParameter | MalformedPolicyDocument | PublicPolicy))
}

/// Warns about resource policies whose ARNs may not match anything in the cluster.
async fn warn_about_policies(client: &Client, entries: &mut [(String, Entry)]) -> Result<(), Error> {
    let mut own_account = None;
    for (_, Entry { content, warnings, .. }) in entries {
        let Content::Secret(secret) = content else { continue };
        let Some(policy) = secret.policy_for("") else { continue };
        if own_account.is_none() {
            let identify = || async { client.sessions().get_caller_identity(GetCallerIdentityRequest {}).await };
            own_account = Some(retry_throttled(identify).await?.account);
        }
        let account = secret.arn.as_deref().and_then(|arn| arn.split(':').nth(4));
        if let Some(account) = account.filter(|it| policy.contains(it) && own_account.as_deref() != Some(*it)) {
            warnings.push(format!("review the resource policy: it refers to the source account {account}"));
        } else if policy.contains(":secretsmanager:") {
            warnings.push("review the resource policy: its secret ARNs may not match in the cluster".to_owned());
        }
    }
    Ok(())
}
