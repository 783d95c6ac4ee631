//! Reads secrets by version and by path.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use client::console::{DescribeSecretHistoryRequest, NumberedVersion};
use client::{Client, ErrorCode, GetSecretValue, ListSecrets, Refusal, Secret, SecretDescription};
use futures_util::{StreamExt, TryStreamExt, stream};
use types::shell::quoted;

use crate::{Source, Version};

/// Maximum number of concurrent reads.
const MAX_IN_FLIGHT: usize = 16;

/// Reads a secret. Only a version number needs a permission other than `GetSecretValue`.
pub async fn read(client: &Client, source: &Source) -> anyhow::Result<Secret> {
    let request = GetSecretValue::new(&source.secret_id);
    let request = match &source.version {
        None => request,
        Some(Version::Label(label)) => request.version_stage(label),
        Some(Version::IdOrLabel(text)) => match client.get_secret_value(request.clone().version_id(text)).await {
            Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => request.version_stage(text),
            result => return Ok(result?),
        },
        Some(number) => {
            let versions = history(client, &source.secret_id).await?;
            request.version_id(&find_version(&versions, &source.secret_id, number)?.version_id)
        }
    };
    Ok(client.get_secret_value(request).await?)
}

/// Reads secrets concurrently, each of them once. Avoids `BatchGetSecretValue`, which is a separate permission.
pub async fn read_all(client: &Client, sources: BTreeSet<Source>) -> anyhow::Result<BTreeMap<Source, Secret>> {
    let reads = stream::iter(sources).map(|source| async move {
        let secret = read(client, &source).await.with_context(|| format!("cannot read {}", source.secret_id))?;
        anyhow::Ok((source, secret))
    });
    reads.buffered(MAX_IN_FLIGHT).try_collect().await
}

/// The secrets in a path, in order of their names.
#[derive(Debug, Default)]
pub struct Listing {
    /// The secrets that have a current value.
    pub names: Vec<String>,
    /// A warning for each secret that does not, such as a placeholder that Terraform created.
    pub warnings: Vec<String>,
}

impl Listing {
    /// Fails if no secret has a value, which usually means that the path is mistyped.
    pub fn ensure_not_empty(&self, path: &str) -> anyhow::Result<()> {
        let what = if self.warnings.is_empty() { "secrets" } else { "secrets with a value" };
        anyhow::ensure!(!self.names.is_empty(), "there are no {what} in the path {path:?}; see `conclave secret list`");
        Ok(())
    }
}

/// Lists the secrets in a path.
pub async fn list_path(client: &Client, path: &str) -> anyhow::Result<Listing> {
    let mut request = ListSecrets::default().sort_by("name");
    if !path.is_empty() {
        request = request.filter("name", [path]);
    }
    let secrets = client.list(request).all().await.with_context(|| format!("cannot list the secrets in {path:?}"))?;
    let mut listing = Listing::default();
    for secret in secrets.into_iter().filter(|secret| relative_name(path, &secret.name).is_some()) {
        if has_value(&secret) {
            listing.names.push(secret.name);
        } else {
            listing.warnings.push(format!("skipping {}, which has no value yet", secret.name));
        }
    }
    Ok(listing)
}

/// Returns whether a secret has a current version.
pub fn has_value(secret: &SecretDescription) -> bool {
    secret.version_ids_to_stages.values().flatten().any(|stage| stage == "AWSCURRENT")
}

/// Returns the part of `name` below `path`. The path `prod/app` contains `prod/app` and `prod/app/db`, but not
/// `prod/apple`.
pub fn relative_name<'n>(path: &str, name: &'n str) -> Option<&'n str> {
    let rest = name.strip_prefix(path)?;
    if path.is_empty() || path.ends_with('/') || rest.is_empty() { Some(rest) } else { rest.strip_prefix('/') }
}

/// Lists a secret's versions with their numbers.
pub async fn history(client: &Client, secret_id: &str) -> anyhow::Result<Vec<NumberedVersion>> {
    let request = DescribeSecretHistoryRequest { secret_id: secret_id.to_owned() };
    Ok(client.console().describe_secret_history(request).await?.versions)
}

/// Finds a version in a secret's history. Fails with `ResourceNotFound`, as the server does for an unknown ID.
pub fn find_version<'v>(
    versions: &'v [NumberedVersion],
    secret_id: &str,
    wanted: &Version,
) -> anyhow::Result<&'v NumberedVersion> {
    let labeled = |label: &String| versions.iter().find(|version| version.version_stages.contains(label));
    let found = match wanted {
        Version::Number(number) => versions.iter().find(|version| version.number == *number),
        Version::Label(label) => labeled(label),
        Version::IdOrLabel(id) => versions.iter().find(|version| version.version_id == *id).or_else(|| labeled(id)),
    };
    found.ok_or_else(|| {
        let (code, quoted_id) = (ErrorCode::ResourceNotFound, quoted(secret_id));
        let message = format!(
            "{secret_id} has no version {wanted}: run `conclave secret history {quoted_id}` to list its versions"
        );
        let refusal = Refusal { code: Some(code), reason: code.aws_name().to_owned(), message, request_id: None };
        client::Error::Refused(refusal).into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_matches_whole_segments() {
        for (path, name, relative) in [
            ("prod/app/", "prod/app/db/url", Some("db/url")),
            ("prod/app", "prod/app/db", Some("db")),
            ("prod/app", "prod/app", Some("")),
            ("prod/app", "prod/apple", None),
            ("", "prod", Some("prod")),
        ] {
            assert_eq!(relative_name(path, name), relative);
        }
    }
}
