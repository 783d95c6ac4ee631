//! The protection that a copy keeps: the source's KMS key and the Deny statements of its resource policy.

use policy::{Action, Move, retarget};
use serde_json::{Value as Json, json};

use crate::{Description, Error, Refusal, Store, Value, Written};

const DEFAULT_KEY: &str = "alias/aws/secretsmanager";

/// Where copies go. The default is the source's own region and KMS key.
#[derive(Clone, Debug, Default)]
pub struct Target {
    pub is_other_cluster: bool,
    pub region: Option<String>,
    /// Replaces the source's KMS key.
    pub key: Option<String>,
}

/// A secret to copy.
#[derive(Debug)]
pub struct Source {
    /// Its `key` is the one that the copy must use.
    pub secret: Description,
    /// A policy with only the source's Deny statements. Its Allow statements would give access that nobody asked for.
    denials: Option<Json>,
}

impl Source {
    /// # Errors
    /// Fails if a request does, or if the secret's KMS key cannot be used in `target`.
    pub async fn new<E: Error>(store: &dyn Store<E>, mut secret: Description, target: &Target) -> Result<Self, E> {
        let is_other_region = target.region.as_deref().is_some_and(|it| secret.arn.split(':').nth(3) != Some(it));
        if target.key.is_some() {
            secret.key.clone_from(&target.key);
        } else if secret.key.is_some() && (target.is_other_cluster || is_other_region) {
            return Err(Refusal::KeyNotPortable(secret.name).into());
        }
        let denials = if secret.has_deny_statement { denials_of(store, &secret.arn).await? } else { None };
        Ok(Self { secret, denials })
    }

    pub const fn has_denials(&self) -> bool {
        self.denials.is_some()
    }

    /// Returns whether the secret has a tag other than its expiry date. Grants do not cover those.
    pub fn has_tags(&self) -> bool {
        self.secret.tags.iter().any(|(key, _)| key != expiry::TAG)
    }

    /// Checks that an existing secret uses the source's KMS key, if it has one.
    ///
    /// # Errors
    /// [`Refusal::OtherKey`].
    pub fn check_key(&self, existing: &Description) -> Result<(), Refusal> {
        let own = existing.key.as_deref().unwrap_or(DEFAULT_KEY);
        match self.secret.key.as_deref().filter(|key| key_id(key) != key_id(own)) {
            Some(key) if existing.arn != self.secret.arn => {
                Err(Refusal::OtherKey { name: existing.name.clone(), required: key.to_owned(), own: own.to_owned() })
            }
            _ => Ok(()),
        }
    }

    /// Checks that an existing secret has all of the source's Deny statements.
    ///
    /// # Errors
    /// [`Refusal::FewerDenials`], or the error of a request.
    pub async fn check_denials<E: Error>(&self, store: &dyn Store<E>, existing: &Description) -> Result<(), E> {
        let Some(required) = self.denials_for(&existing.arn, &existing.name)? else { return Ok(()) };
        let present = denials_of(store, &existing.arn).await?.unwrap_or_default();
        let present: Vec<Json> = statements(&present).iter().map(without_sid).collect();
        if statements(&required).iter().all(|statement| present.contains(&without_sid(statement))) {
            return Ok(());
        }
        Err(Refusal::FewerDenials { original: self.secret.name.clone(), name: existing.name.clone() }.into())
    }

    /// Checks that a new secret could get the Deny statements.
    pub(crate) async fn check_attachable<E: Error>(&self, store: &dyn Store<E>, name: &str) -> Result<(), E> {
        if !self.has_denials() {
            return Ok(());
        }
        // Only the name decides whether the statements can be rewritten.
        self.denials_for(&self.secret.arn, name)?;
        for action in [Action::PutResourcePolicy, Action::PutSecretValue] {
            if let Some(denial) = store.denial(action, name).await? {
                return Err(denial);
            }
        }
        Ok(())
    }

    /// Creates a copy. Its value is stored last, so that it is never there without the Deny statements.
    ///
    /// # Errors
    /// Fails if a request does. A copy that is left without its value is deleted again.
    pub async fn create_copy<E: Error>(
        &self,
        store: &dyn Store<E>,
        name: &str,
        value: Option<&Value>,
    ) -> Result<Written, E> {
        if !self.has_denials() {
            return store.create(name, &self.secret, value).await;
        }
        self.check_attachable(store, name).await?;
        let arn = store.create(name, &self.secret, None).await?.arn;
        let error = match self.finish_copy(store, &arn, name, value).await {
            Ok(written) => return Ok(written),
            Err(error) => error,
        };
        match store.delete_if_empty(&arn).await {
            Ok(()) => Err(error),
            Err(kept) => Err(Refusal::Unfinished { cause: format!("{error:#}"), kept: kept.to_string() }.into()),
        }
    }

    async fn finish_copy<E: Error>(
        &self,
        store: &dyn Store<E>,
        arn: &str,
        name: &str,
        value: Option<&Value>,
    ) -> Result<Written, E> {
        let policy = self.denials_for(arn, name)?;
        if let Some(policy) = policy {
            store.put_resource_policy(arn, policy.to_string()).await?;
        }
        match value {
            Some(value) => store.put(arn, value, "", false).await,
            None => Ok(Written { arn: arn.to_owned(), version: None }),
        }
    }

    fn denials_for(&self, arn: &str, name: &str) -> Result<Option<Json>, Refusal> {
        let Some(denials) = &self.denials else { return Ok(None) };
        let arns = Move { from: &self.secret.arn, to: arn, renames: name != self.secret.name };
        serde_json::from_str(&retarget(&denials.to_string(), arns)?).map(Some).map_err(|_| Refusal::UnreadablePolicy)
    }
}

async fn denials_of<E: Error>(store: &dyn Store<E>, arn: &str) -> Result<Option<Json>, E> {
    let Some(text) = store.resource_policy(arn).await? else { return Ok(None) };
    let mut policy: Json = serde_json::from_str(&text).map_err(|_| Refusal::UnreadablePolicy)?;
    let denials: Vec<_> = statements(&policy).iter().filter(|statement| statement["Effect"] == "Deny").collect();
    if denials.is_empty() {
        return Ok(None);
    }
    policy["Statement"] = json!(denials);
    Ok(Some(policy))
}

fn statements(policy: &Json) -> &[Json] {
    match &policy["Statement"] {
        Json::Array(statements) => statements,
        statement => std::slice::from_ref(statement),
    }
}

fn without_sid(statement: &Json) -> Json {
    let mut statement = statement.clone();
    if let Some(elements) = statement.as_object_mut() {
        elements.remove("Sid");
    }
    statement
}

/// Returns the ID in a key's ARN, and any other name unchanged.
fn key_id(key: &str) -> &str {
    key.split_once(":key/").map_or(key, |(_, id)| id)
}
