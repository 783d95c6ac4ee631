//! Checks a list of copies, and then performs them.

use std::collections::BTreeSet;

use diff::{KeyChanges, Outline};
use futures_util::future::join_all;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use policy::Action;
use types::{SecretName, limits};

use crate::{Description, Error, Keys, Refusal, Reply, Source, Store, Target, Value, Written};

const MAX_IN_FLIGHT: usize = 16;

/// The names of a secret and of its copy.
#[derive(Clone, Debug)]
pub struct Pair {
    pub source: String,
    pub destination: String,
}

impl Pair {
    /// Keeps the part of `name` below the folder `from`, and puts it in the folder `to`.
    pub fn between_folders(name: &str, from: &str, to: &str) -> Self {
        Self { source: name.to_owned(), destination: format!("{to}{}", name.strip_prefix(from).unwrap_or(name)) }
    }
}

/// What to do if a destination exists.
#[derive(Clone, Debug)]
pub enum OnExisting {
    Refuse,
    /// Replaces its whole value. `force` does so even if it rotates.
    Overwrite {
        force: bool,
    },
    /// Adds the top-level keys that it lacks, and changes no other.
    AddMissing {
        /// Limits the copy to one key.
        only: Option<String>,
        /// Whether the destination may have another KMS key than the source.
        accepts_other_key: bool,
    },
}

/// What a copy does to its destination.
#[derive(Debug, PartialEq, Eq)]
pub enum Change {
    Create,
    /// Gives a secret that has no value that of the source.
    FirstValue,
    /// `removed` has the keys that the destination loses, or is `None` if they cannot be listed.
    Replace {
        removed: Option<Vec<String>>,
    },
    AddKeys(Vec<String>),
    /// The destination lacks nothing.
    None,
    /// The destination may lack keys, but they cannot be added, for this reason.
    Skip(&'static str),
}

/// One checked copy.
#[derive(Debug)]
pub struct Step {
    pub source: Source,
    pub destination: String,
    pub existing: Option<Description>,
    pub change: Change,
}

/// The error that stopped a plan.
#[derive(Debug)]
pub struct Failure<E> {
    pub pair: Pair,
    pub error: E,
}

/// What running a plan did.
#[derive(Debug)]
pub struct Outcome<'p, E> {
    pub written: Vec<(&'p Step, Written)>,
    pub failure: Option<Failure<E>>,
}

/// Copies that are all expected to succeed.
#[derive(Debug)]
pub struct Plan {
    steps: Vec<Step>,
    force: bool,
}

impl Plan {
    /// Checks the destinations, their protection and the caller's permissions. Changes nothing.
    ///
    /// # Errors
    /// Returns the first copy that cannot be made.
    pub async fn check<E: Error>(
        from: &dyn Store<E>,
        to: &dyn Store<E>,
        pairs: &[Pair],
        target: &Target,
        on_existing: &OnExisting,
    ) -> Result<Self, Failure<E>> {
        let mut checks = Vec::new();
        for pair in pairs {
            let check = async move {
                let step = Step::check(from, to, pair, target, on_existing).await;
                to.advance();
                step.map_err(|error| Failure { pair: pair.clone(), error })
            };
            checks.push(check.boxed());
        }
        let force = matches!(on_existing, OnExisting::Overwrite { force: true });
        Ok(Self { steps: try_all(checks).await?, force })
    }

    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// Reads every value, and then writes the copies. Starts no further write after one has failed.
    pub async fn run<E: Error>(&self, from: &dyn Store<E>, to: &dyn Store<E>) -> Outcome<'_, E> {
        let mut steps: Vec<&Step> = self.steps.iter().filter(|step| step.writes()).collect();
        // Permissions for particular tags and KMS keys cannot be predicted. The copy that needs the most goes first and
        // alone, so that a denial usually leaves nothing behind.
        steps.sort_by_key(|step| std::cmp::Reverse(step.demands()));
        let mut reads = Vec::new();
        for &step in &steps {
            reads.push(async move { step.value(from, to).await.map_err(|error| step.failure(error)) }.boxed());
        }
        let mut outcome = Outcome { written: Vec::new(), failure: None };
        let copies: Vec<_> = match try_all(reads).await {
            Ok(values) => steps.into_iter().zip(values).collect(),
            Err(failure) => return Outcome { failure: Some(failure), ..outcome },
        };
        let (first, rest) = copies.split_at(copies.len().min(1));
        for batch in std::iter::once(first).chain(rest.chunks(MAX_IN_FLIGHT)) {
            let mut writes = Vec::new();
            for (step, value) in batch {
                writes.push(step.write(to, value.as_ref(), self.force).boxed());
            }
            let results = join_all(writes).await;
            for (&(step, _), result) in batch.iter().zip(results) {
                to.advance();
                match result {
                    Ok(written) => outcome.written.push((step, written)),
                    Err(error) => outcome.failure = outcome.failure.or_else(|| Some(step.failure(error))),
                }
            }
            if outcome.failure.is_some() {
                break;
            }
        }
        outcome
    }
}

/// Returns all results in order, or the first error.
fn try_all<'a, T: Send + 'a, E: Send + 'a>(calls: Vec<Reply<'a, T, E>>) -> Reply<'a, Vec<T>, E> {
    stream::iter(calls).buffered(MAX_IN_FLIGHT).try_collect().boxed()
}

impl Step {
    pub const fn writes(&self) -> bool {
        !matches!(self.change, Change::None | Change::Skip(_))
    }

    async fn check<E: Error>(
        from: &dyn Store<E>,
        to: &dyn Store<E>,
        pair: &Pair,
        target: &Target,
        on_existing: &OnExisting,
    ) -> Result<Self, E> {
        let destination = pair.destination.clone();
        if SecretName::parse(&destination).is_err() {
            return Err(Refusal::InvalidName(destination).into());
        }
        let mut secret = from.describe(&pair.source).await?.ok_or(Refusal::NoSource)?;
        let keys = from.keys(&secret.arn).await?;
        secret.version = keys.as_ref().map(|keys| keys.version.clone());
        let mut existing = to.describe(&destination).await?;
        let change = match (&mut existing, on_existing) {
            (None, OnExisting::AddMissing { only: Some(_), .. }) => Change::Skip("it no longer exists"),
            (None, _) => Change::Create,
            (Some(existing), _) => change(to, keys.as_ref(), existing, on_existing).await?,
        };
        let source = Source::new(from, secret, target).await?;
        let step = Self { source, destination, existing, change };
        if step.writes() {
            step.check_write(to, on_existing).await?;
        }
        Ok(step)
    }

    async fn check_write<E: Error>(&self, to: &dyn Store<E>, on_existing: &OnExisting) -> Result<(), E> {
        let Some(existing) = &self.existing else {
            ensure_allowed(to, Action::CreateSecret, &self.destination).await?;
            if self.source.has_tags() {
                ensure_allowed(to, Action::TagResource, &self.destination).await?;
            }
            return self.source.check_attachable(to, &self.destination).await;
        };
        if existing.is_replica {
            return Err(Refusal::Replica(existing.name.clone()).into());
        }
        if existing.rotates && !matches!(on_existing, OnExisting::Overwrite { force: true }) {
            return Err(Refusal::Rotates(existing.name.clone()).into());
        }
        ensure_allowed(to, Action::PutSecretValue, &self.destination).await?;
        if !matches!(on_existing, OnExisting::AddMissing { accepts_other_key: true, .. }) {
            self.source.check_key(existing)?;
        }
        self.source.check_denials(to, existing).await
    }

    /// Counts the permissions that the write needs besides those of a plain one.
    fn demands(&self) -> usize {
        let source = &self.source;
        let demands = [source.has_tags(), source.secret.key.is_some(), source.has_denials()];
        demands.into_iter().filter(|is_needed| *is_needed && self.existing.is_none()).count()
    }

    /// Returns the value to store, from the versions that were checked.
    async fn value<E: Error>(&self, from: &dyn Store<E>, to: &dyn Store<E>) -> Result<Option<Value>, E> {
        let Description { arn, version: Some(version), .. } = &self.source.secret else { return Ok(None) };
        let value = from.read(arn, version).await?;
        let (Change::AddKeys(keys), Some(existing)) = (&self.change, &self.existing) else { return Ok(Some(value)) };
        let present = match &existing.version {
            Some(version) => to.read(&existing.arn, version).await?,
            None => Value::Text("{}".to_owned().into()),
        };
        let merged = diff::with_fields_of(present.text(), value.text(), keys);
        let merged = merged.ok_or_else(|| Refusal::NotAnObject(existing.name.clone()))?;
        if merged.len() > limits::SECRET_VALUE_BYTES {
            return Err(Refusal::TooLarge(existing.name.clone()).into());
        }
        Ok(Some(Value::Text(merged)))
    }

    async fn write<E: Error>(&self, to: &dyn Store<E>, value: Option<&Value>, force: bool) -> Result<Written, E> {
        match self.existing.as_ref().zip(value) {
            Some((existing, value)) => {
                to.put(&existing.arn, value, existing.version.as_deref().unwrap_or_default(), force).await
            }
            None => self.source.create_copy(to, &self.destination, value).await,
        }
    }

    fn failure<E>(&self, error: E) -> Failure<E> {
        Failure { pair: Pair { source: self.source.secret.name.clone(), destination: self.destination.clone() }, error }
    }
}

async fn ensure_allowed<E: Error>(store: &dyn Store<E>, action: Action, name: &str) -> Result<(), E> {
    store.denial(action, name).await?.map_or(Ok(()), Err)
}

/// Decides what a source with these `keys` does to an existing secret. Records the version that it was compared with.
async fn change<E: Error>(
    to: &dyn Store<E>,
    keys: Option<&Keys>,
    existing: &mut Description,
    on_existing: &OnExisting,
) -> Result<Change, E> {
    if existing.is_deleted {
        return Err(Refusal::PendingDeletion(existing.name.clone()).into());
    }
    let only = match on_existing {
        OnExisting::Refuse => return Err(Refusal::Exists(existing.name.clone()).into()),
        OnExisting::Overwrite { .. } => None,
        OnExisting::AddMissing { only, .. } => only.as_ref(),
    };
    let Some(Keys { outline, .. }) = keys else { return Ok(Change::None) };
    let overwrites = matches!(on_existing, OnExisting::Overwrite { .. });
    // Overwriting needs no permission to read the destination.
    if overwrites && to.denial(Action::GetSecretValue, &existing.name).await?.is_some() {
        return Ok(Change::Replace { removed: None });
    }
    let present = to.keys(&existing.arn).await?;
    existing.version = present.as_ref().map(|keys| keys.version.clone());
    let present = match present {
        Some(keys) => keys.outline,
        None if only.is_some() => Outline::from_json("{}"),
        None => return Ok(Change::FirstValue),
    };
    if overwrites {
        let both = present.as_ref().zip(outline.as_ref());
        let removed = both.map(|(old, new)| KeyChanges::between(old.as_json(), new.as_json()).removed);
        return Ok(Change::Replace { removed });
    }
    let (Some(present), Some(available)) = (top_level_keys(present.as_ref()), top_level_keys(outline.as_ref())) else {
        return Ok(Change::Skip("the keys cannot be listed"));
    };
    let mut missing: Vec<String> = available.difference(&present).cloned().collect();
    missing.retain(|key| only.is_none_or(|only| key == only));
    if missing.is_empty() {
        return Ok(Change::None);
    }
    if existing.rotates {
        return Ok(Change::Skip("it has rotation enabled"));
    }
    // An outline does not tell an empty object from a single value.
    if let Some(version) = existing.version.as_ref().filter(|_| present.is_empty())
        && diff::json_fields(to.read(&existing.arn, version).await?.text()).is_none()
    {
        return Ok(Change::Skip("its value has no keys"));
    }
    Ok(Change::AddKeys(missing))
}

fn top_level_keys(outline: Option<&Outline>) -> Option<BTreeSet<String>> {
    Some(diff::json_fields(outline?.as_json())?.into_iter().map(|(key, _)| key).collect())
}
