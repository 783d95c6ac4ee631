//! Fetches in batches what the comparison would otherwise request for each secret.

use client::{Client, SecretDescription};
use inject::batches;

use crate::destination::needs_current_value;
use crate::secret::{Content, Entry};

/// What is already known about one secret in the cluster. The comparison requests the rest.
#[derive(Default)]
pub(crate) struct Prefetched {
    pub(crate) metadata: Metadata,
    pub(crate) current: Option<client::Secret>,
}

#[derive(Default)]
pub(crate) enum Metadata {
    #[default]
    Unknown,
    /// The secret does not exist.
    Missing,
    Found(Box<SecretDescription>),
}

/// Returns what batches deliver about each entry, in the same order. Reads only values that the comparison needs.
pub(crate) async fn prefetch(client: &Client, entries: &[(String, Entry)]) -> Vec<Prefetched> {
    let mut secrets = Vec::new();
    for (name, entry) in entries {
        if let Content::Secret(secret) = &entry.content {
            secrets.push((name.as_str(), secret));
        }
    }
    let names: Vec<&str> = secrets.iter().map(|(name, _)| *name).collect();
    let mut descriptions = batches::descriptions(client, &names).await;
    let mut compared = Vec::new();
    for (name, secret) in secrets {
        if let Some(Some(described)) = descriptions.get(name)
            && needs_current_value(secret, described)
        {
            compared.push(name);
        }
    }
    let mut values = batches::current_values(client, &compared).await;
    let mut prefetched = Vec::new();
    for (name, _) in entries {
        let metadata = match descriptions.remove(name) {
            None => Metadata::Unknown,
            Some(None) => Metadata::Missing,
            Some(Some(described)) => Metadata::Found(Box::new(described)),
        };
        prefetched.push(Prefetched { metadata, current: values.remove(name) });
    }
    prefetched
}
