//! The protection that `secret copy` carries along: the source's KMS key and the Deny statements of its resource policy.

use anyhow::{Context, bail, ensure};
use client::{Client, PutResourcePolicy, SecretDescription};
use policy::{Move, retarget};
use serde_json::{Value, json};
use types::shell::quoted;

const DEFAULT_KEY: &str = "alias/aws/secretsmanager";

pub(super) struct Protection {
    pub(super) source: SecretDescription,
    /// The key that the copy must use, or `None` if any will do.
    pub(super) key: Option<String>,
    /// A policy with only the source's Deny statements. Its Allow statements would give access that nobody asked for.
    denials: Option<Value>,
}

impl Protection {
    /// `chosen_key` replaces the source's key.
    pub(super) async fn read(client: &Client, arn: &str, chosen_key: Option<String>) -> anyhow::Result<Self> {
        let source = client.describe_secret(arn).await?;
        let denials = if source.has_deny_statement { denials_of(client, arn).await? } else { None };
        Ok(Self { key: chosen_key.or_else(|| source.kms_key_id.clone()), source, denials })
    }

    pub(super) const fn has_denials(&self) -> bool {
        self.denials.is_some()
    }

    /// Gives a new secret the Deny statements.
    pub(super) async fn attach(&self, client: &Client, arn: &str, name: &str) -> anyhow::Result<()> {
        if let Some(policy) = self.denials_for(arn, name)? {
            client.put_resource_policy(PutResourcePolicy::new(arn, policy.to_string()).block_public_policy()).await?;
        }
        Ok(())
    }

    /// Fails unless an existing secret has the key and all of the Deny statements.
    pub(super) async fn ensure_covers(&self, client: &Client, existing: &SecretDescription) -> anyhow::Result<()> {
        let name = &existing.name;
        let own_key = existing.kms_key_id.as_deref().unwrap_or(DEFAULT_KEY);
        if let Some(key) = self.key.as_deref().filter(|key| key_id(key) != key_id(own_key)) {
            bail!(
                "{name} does not use the KMS key {key}. To accept its own key, pass --kms-key-id {}",
                quoted(own_key)
            );
        }
        let Some(required) = self.denials_for(&existing.arn, name)? else { return Ok(()) };
        let present = denials_of(client, &existing.arn).await?.unwrap_or_default();
        let present: Vec<Value> = statements(&present).iter().map(without_sid).collect();
        ensure!(
            statements(&required).iter().all(|statement| present.contains(&without_sid(statement))),
            "the resource policy of {} denies access that the policy of {name} does not. Add its Deny statements with \
             `conclave secret policy put {}`",
            self.source.name,
            quoted(name)
        );
        Ok(())
    }

    fn denials_for(&self, arn: &str, name: &str) -> anyhow::Result<Option<Value>> {
        let Some(denials) = &self.denials else { return Ok(None) };
        let arns = Move { from: &self.source.arn, to: arn, renames: name != self.source.name };
        Ok(Some(serde_json::from_str(&retarget(&denials.to_string(), arns)?)?))
    }
}

async fn denials_of(client: &Client, arn: &str) -> anyhow::Result<Option<Value>> {
    let Some(text) = client.get_resource_policy(arn).await?.resource_policy else { return Ok(None) };
    let mut policy: Value = serde_json::from_str(&text).context("cannot read the resource policy")?;
    let denials: Vec<_> = statements(&policy).iter().filter(|statement| statement["Effect"] == "Deny").collect();
    if denials.is_empty() {
        return Ok(None);
    }
    policy["Statement"] = json!(denials);
    Ok(Some(policy))
}

fn statements(policy: &Value) -> &[Value] {
    match &policy["Statement"] {
        Value::Array(statements) => statements,
        statement => std::slice::from_ref(statement),
    }
}

fn without_sid(statement: &Value) -> Value {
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
