//! Compares the keys of two values, and reads the values only if the node cannot list their keys.

use client::console::ListSecretFieldsRequest;
use client::{Client, Error, ErrorCode, GetSecretValue, SecretValue};
use diff::Outline;
use diff::folder::{self, Finding};
use inject::{Source, Version, fetch};

/// Why the keys of a value were not compared.
pub(super) const HIDDEN: &str =
    "the value may have keys, but only those of JSON objects up to eight levels deep can be listed";

/// The keys of one version of a secret.
pub(super) struct Keys {
    secret_id: String,
    version_id: String,
    outline: Option<Outline>,
}

impl Keys {
    pub(super) async fn of_current(client: &Client, secret_id: &str) -> Result<Self, Error> {
        Self::list(client, secret_id, None, None).await
    }

    pub(super) async fn of(client: &Client, source: &Source) -> anyhow::Result<Self> {
        let secret_id = &source.secret_id;
        let listed = match &source.version {
            None => Self::of_current(client, secret_id).await,
            Some(Version::Label(label)) => Self::list(client, secret_id, None, Some(label)).await,
            Some(Version::IdOrLabel(text)) => match Self::list(client, secret_id, Some(text), None).await {
                Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {
                    Self::list(client, secret_id, None, Some(text)).await
                }
                listed => listed,
            },
            Some(number) => {
                let versions = fetch::history(client, secret_id).await?;
                let version = fetch::find_version(&versions, secret_id, number)?;
                Self::list(client, secret_id, Some(&version.version_id), None).await
            }
        };
        Ok(listed?)
    }

    /// Returns the keys that one side lacks, or the sides whose keys are hidden.
    pub(super) async fn compare(&self, other: &Self, client: &Client) -> Result<Vec<Finding>, Error> {
        // Identical files have the same keys, whatever their format.
        if self.outline.is_none() && other.outline.is_none() {
            let own = self.read(client).await?;
            let others = other.read(client).await?;
            if own.expose_bytes() == others.expose_bytes() {
                return Ok(Vec::new());
            }
        }
        Ok(folder::compare_keys(self.outline.as_ref(), other.outline.as_ref()))
    }

    async fn list(client: &Client, secret_id: &str, id: Option<&str>, label: Option<&str>) -> Result<Self, Error> {
        let secret_id = secret_id.to_owned();
        let request = ListSecretFieldsRequest {
            secret_id: secret_id.clone(),
            version_id: id.map(str::to_owned),
            version_stage: label.map(str::to_owned),
        };
        let listed = Box::pin(client.console().list_secret_fields(request)).await?;
        let outline = listed.outline.as_deref().and_then(Outline::from_json);
        Ok(Self { secret_id, version_id: listed.version_id, outline })
    }

    async fn read(&self, client: &Client) -> Result<SecretValue, Error> {
        let request = GetSecretValue::new(&self.secret_id).version_id(&self.version_id);
        Ok(Box::pin(client.get_secret_value(request)).await?.value)
    }
}
