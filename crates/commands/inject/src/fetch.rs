//! Reads secrets by version and by path.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::Context;
use client::console::{DescribeSecretHistoryRequest, NumberedVersion};
use client::{Client, ErrorCode, GetSecretValue, Reason, Refusal, Secret};
use futures_util::{StreamExt, TryStreamExt, stream};
use types::SecretName;
use types::shell::quoted;

use crate::listing::{Filter, Listed, Listing, covers, ensure_access, predict_denial};
use crate::{MAX_IN_FLIGHT, Source, Version, batches};

/// Maximum number of paths that are read concurrently.
const MAX_PATHS_IN_FLIGHT: usize = 8;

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
        let secret = read(client, &source).await.with_context(|| Unreadable(source.secret_id.clone()))?;
        anyhow::Ok((source, secret))
    });
    reads.buffered(MAX_IN_FLIGHT).try_collect().await
}

/// The context of an error of [`read_all`]: the name or ARN of the secret.
#[derive(Debug)]
pub struct Unreadable(pub String);

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot read {}", self.0)
    }
}

/// The secrets in a path, in order of their names.
#[derive(Debug, Default)]
pub struct PathContents {
    /// The secrets that have a current value.
    pub secrets: Vec<Secret>,
    /// A warning for each secret that does not, such as a placeholder that Terraform created.
    pub warnings: Vec<String>,
    /// Whether the caller's access may cover only a part of a folder. False if the path names the only secret found.
    pub is_limited: bool,
}

impl PathContents {
    /// Fails if no secret has a value, which usually means that the path is mistyped.
    pub fn ensure_not_empty(&self, path: &str) -> anyhow::Result<()> {
        let what = if self.warnings.is_empty() { "secrets" } else { "secrets with a value" };
        anyhow::ensure!(
            !self.secrets.is_empty(),
            "there are no {what} in the path {path:?}; see `conclave secret list`"
        );
        Ok(())
    }
}

/// Reads the current values in a path. Fails if a listed secret is unreadable, or the caller has no access to the path.
pub async fn read_path(client: &Client, path: &str) -> anyhow::Result<PathContents> {
    let cannot_list = || format!("cannot list the secrets in {path:?}");
    let may_be_name = !path.ends_with('/') && SecretName::parse(path).is_ok();
    let (listed, is_limited) = match Box::pin(list_path(client, path)).await {
        Err(error) if may_be_name && error.reason() == Some(Reason::ListingDenied) => {
            let secret = read_unlisted(client, path).await?.ok_or(error).with_context(cannot_list)?;
            return Ok(PathContents { secrets: vec![secret], ..PathContents::default() });
        }
        result => result.with_context(cannot_list)?,
    };
    let mut contents = PathContents::default();
    // The secret that the path itself names needs only GetSecretValue.
    if is_limited && may_be_name && listed.iter().all(|secret| secret.name() != path) {
        let should_read =
            listed.is_empty() || predict_denial(client, "secretsmanager:GetSecretValue", path).await?.is_none();
        if should_read && let Some(secret) = read_unlisted(client, path).await? {
            contents.secrets.push(secret);
        }
    }
    if is_limited && listed.is_empty() && contents.secrets.is_empty() {
        ensure_access(client, path).await.with_context(cannot_list)?;
    }
    if is_limited && (!may_be_name || listed.iter().any(|secret| secret.name() != path)) {
        let folder = if may_be_name { format!("{path}/") } else { path.to_owned() };
        contents.is_limited = !covers(client, &folder).await;
    }
    let names: Vec<&str> = listed.iter().filter(|secret| secret.may_have_value()).map(Listed::name).collect();
    let mut batched = Box::pin(batches::current_values(client, &names)).await;
    let reads = stream::iter(listed).map(|secret| {
        let value = batched.remove(secret.name());
        async move {
            let result = if value.is_some() { Ok(value) } else { read_listed(client, &secret).await };
            (result, secret)
        }
    });
    let mut reads = reads.buffered(MAX_IN_FLIGHT);
    while let Some((result, listed)) = reads.next().await {
        match result.with_context(|| format!("cannot read {}", listed.name()))? {
            Some(secret) => contents.secrets.push(secret),
            None => contents.warnings.push(format!("skipping {}, which has no value yet", listed.name())),
        }
    }
    Ok(contents)
}

/// Reads paths concurrently, and returns their contents in the same order.
pub async fn read_paths(client: &Client, paths: &[String]) -> anyhow::Result<Vec<PathContents>> {
    stream::iter(paths).map(|path| read_path(client, path)).buffered(MAX_PATHS_IN_FLIGHT).try_collect().await
}

/// Returns the secrets in a path, and whether the listing is limited.
async fn list_path(client: &Client, path: &str) -> Result<(Vec<Listed>, bool), client::Error> {
    let mut listing = Listing::open_unchecked(client, Filter::prefix(path)).await?;
    let mut listed = Vec::new();
    while let Some(page) = listing.next_page().await? {
        listed.extend(page.into_iter().filter(|secret| relative_name(path, secret.name()).is_some()));
    }
    Ok((listed, listing.is_limited()))
}

/// Returns `None` if the secret has no value.
async fn read_listed(client: &Client, secret: &Listed) -> Result<Option<Secret>, client::Error> {
    if !secret.may_have_value() {
        return Ok(None);
    }
    match client.get_secret_value(secret.name()).await {
        Err(error) if error.reason() == Some(Reason::VersionNotFound) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns `None` if the secret does not exist, is scheduled for deletion or has no value.
async fn read_unlisted(client: &Client, name: &str) -> anyhow::Result<Option<Secret>> {
    match client.get_secret_value(name).await {
        Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => Ok(None),
        Err(error) if error.reason() == Some(Reason::SecretPendingDeletion) => Ok(None),
        result => result.map(Some).with_context(|| format!("cannot read {name}")),
    }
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
        let code = ErrorCode::ResourceNotFound;
        let quoted_id = quoted(secret_id);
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
