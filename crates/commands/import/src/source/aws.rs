//! Reads AWS Secrets Manager, or any other endpoint of its API.
//!
//! Versions keep their IDs and staging labels.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt;
use std::sync::Arc;

use anyhow::{Context, anyhow, ensure};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use client::raw::{AwsCredentials, AwsSigner};
use client::{CredentialProvider, SecretValue};
use http::header::{CONTENT_TYPE, HOST};
use http::{Request, Response, Uri};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use types::limits::PAGE_ENTRIES;
use types::report::Usage;

use super::server::{Connection, Server, parse, status_error, unexpected_response};
use super::{MAX_ENTRIES, ReadError, check_count, read_each};
use crate::progress::Progress;
use crate::secret::{CURRENT, Entry, Lineage, PREVIOUS, Secret, Version};

const SERVICE: &str = "secretsmanager";
const THROTTLING_CODES: [&str; 3] = ["ThrottlingException", "TooManyRequestsException", "RequestLimitExceeded"];
/// Errors that every further request with the same credentials would get too.
const CREDENTIAL_CODES: [&str; 3] =
    ["ExpiredTokenException", "InvalidSignatureException", "UnrecognizedClientException"];

/// What to read from AWS.
#[derive(Clone, Copy, Debug)]
pub struct Selection<'a> {
    /// Only secrets whose names start with this text are read.
    pub prefix: &'a str,
    /// Versions without a label are added, newest first, until a secret has this many. Labeled ones are always read.
    pub versions: usize,
    pub includes_policies: bool,
    /// Whether the user chose a KMS key, to replace the source's.
    pub has_new_key: bool,
}

/// Returns the URL of AWS Secrets Manager in a region.
pub fn default_url(region: &str) -> String {
    format!("https://{SERVICE}.{region}.amazonaws.com{}", if region.starts_with("cn-") { ".cn" } else { "" })
}

/// A Secrets Manager endpoint.
pub struct SecretsManager {
    connection: Connection,
    credentials: AwsCredentials,
    region: String,
}

impl SecretsManager {
    /// Creates a client that renews its credentials through `provider`. It connects on demand.
    ///
    /// # Errors
    /// Fails if a setting is invalid.
    pub fn new(server: &Server, region: &str, provider: CredentialProvider) -> anyhow::Result<Self> {
        let credentials = AwsCredentials::new(provider);
        let credentials = credentials.ok_or_else(|| {
            Usage(
                "the source's AWS credentials are malformed: check the access key ID, the secret access key and the \
                 session token"
                    .to_owned(),
            )
        })?;
        Ok(Self { connection: Connection::new(server)?, credentials, region: region.to_owned() })
    }

    /// Reads the selected secrets.
    ///
    /// # Errors
    /// Fails if the secrets cannot be listed, or if nothing matches.
    pub async fn read(&self, selection: Selection<'_>, progress: &Progress) -> anyhow::Result<Vec<Entry>> {
        let location = format!("{} ({})", self.connection.url, self.region);
        let names = self.list(selection.prefix, progress).await;
        let names = names.with_context(|| format!("cannot list the secrets at {location}"))?;
        ensure!(!names.is_empty(), "there are no matching secrets at {location}");
        read_each(&names, progress, async |name| self.read_secret(name, selection).await).await
    }

    async fn list(&self, prefix: &str, progress: &Progress) -> anyhow::Result<Vec<String>> {
        let mut names = BTreeSet::new();
        let mut pages = Pages::default();
        let mut request = json!({ "MaxResults": PAGE_ENTRIES, "IncludePlannedDeletion": true });
        // In a filter, a leading exclamation mark would negate the match.
        if !prefix.is_empty() && !prefix.starts_with('!') {
            request["Filters"] = json!([{ "Key": "name", "Values": [prefix] }]);
        }
        loop {
            let page: SecretPage = self.call("ListSecrets", &request).await.map_err(ReadError::into_fatal)?;
            progress.advance(page.secret_list.len());
            names.extend(page.secret_list.into_iter().map(|it| it.name).filter(|name| name.starts_with(prefix)));
            check_count(names.len())?;
            if !pages.advance(&mut request, page.next_token).map_err(ReadError::into_fatal)? {
                return Ok(names.into_iter().collect());
            }
        }
    }

    /// Listings can be minutes out of date, so each secret is described again.
    async fn read_secret(&self, name: &str, selection: Selection<'_>) -> Result<Entry, ReadError> {
        let described: Description = self.call("DescribeSecret", &json!({ "SecretId": name })).await?;
        if described.deleted_date.is_some() {
            return Ok(Entry::skipped(name, "it is scheduled for deletion in the source"));
        }
        if let Some(key) = described.custom_key().filter(|_| !selection.has_new_key) {
            let advice = "choose a key with --kms-key-id, which can be alias/aws/secretsmanager";
            return Ok(Entry::failed(
                name,
                format!("its KMS key {key} may limit its readers, and cannot be imported: {advice}"),
            ));
        }
        let mut warnings = described.warnings();
        let Description { arn, description, tags, version_ids_to_stages, .. } = described;
        let mut labeled = version_ids_to_stages.unwrap_or_default();
        labeled.retain(|_, labels| !labels.is_empty());
        // The IDs also identify a version that an earlier import copied, and that has lost its label since.
        let may_have_older = selection.versions > 1 || labeled.len() > 1;
        let listed = if may_have_older { self.unlabeled_ids(&arn, &labeled).await } else { Ok(Vec::new()) };
        let unlabeled = match listed {
            Err(ReadError::Secret(_)) if selection.versions <= 1 => Vec::new(),
            listed => listed?,
        };
        let lineage = Lineage::Copied(labeled.keys().chain(&unlabeled).cloned().collect());
        let older = unlabeled.into_iter().take(selection.versions.saturating_sub(labeled.len())).rev();
        let mut versions = Vec::new();
        for (id, labels) in older.map(|id| (id, Vec::new())).chain(labeled) {
            match self.read_value(&arn, &id).await {
                Ok(value) => versions.push(Arc::new(Version { id, value, labels })),
                // A rotation that has started but not yet stored its value leaves a version without one.
                Err(CallError::NotFound(_)) if !labels.iter().any(|label| label == CURRENT) => {
                    warnings.push(format!("version {id} is not imported: it has no value"));
                }
                Err(error) => return Err(error.into()),
            }
        }
        let (history, staged) = order(versions)?;
        let secret = Secret {
            history,
            staged,
            lineage,
            description: description.filter(|text| !text.is_empty()),
            tags: tags.into_iter().flatten().map(|tag| (tag.key, tag.value.unwrap_or_default())).collect(),
            policy: if selection.includes_policies { self.read_policy(&arn).await? } else { None },
            arn: Some(arn),
            is_untyped: false,
        };
        Ok(Entry::new(name, secret, warnings))
    }

    /// Returns the IDs of the versions without a label, newest first.
    async fn unlabeled_ids(&self, arn: &str, labeled: &Labels) -> Result<Vec<String>, ReadError> {
        let mut versions = Vec::new();
        let mut pages = Pages::default();
        let mut request = json!({ "SecretId": arn, "MaxResults": PAGE_ENTRIES, "IncludeDeprecated": true });
        loop {
            let page: VersionPage = self.call("ListSecretVersionIds", &request).await?;
            versions.extend(page.versions.into_iter().filter(|version| !labeled.contains_key(&version.version_id)));
            if !pages.advance(&mut request, page.next_token)? {
                break;
            }
        }
        versions.sort_by(|a, b| a.created_date.total_cmp(&b.created_date));
        Ok(versions.into_iter().rev().map(|version| version.version_id).collect())
    }

    async fn read_value(&self, arn: &str, id: &str) -> Result<SecretValue, CallError> {
        let read: StoredValue = self.try_call("GetSecretValue", &json!({ "SecretId": arn, "VersionId": id })).await?;
        let binary = || BASE64_STANDARD.decode(zeroize::Zeroizing::new(read.secret_binary?).as_bytes()).ok();
        let value = read.secret_string.map(SecretValue::string).or_else(|| binary().map(SecretValue::binary));
        value.ok_or_else(|| CallError::Other(unexpected_response()))
    }

    /// A policy may deny access, so a secret whose policy is unknown is not imported.
    async fn read_policy(&self, arn: &str) -> Result<Option<String>, ReadError> {
        match self.call::<StoredPolicy>("GetResourcePolicy", &json!({ "SecretId": arn })).await {
            Err(ReadError::Secret(reason)) => Err(ReadError::Secret(format!(
                "cannot read the resource policy (pass --no-policies to import without it): {reason}"
            ))),
            read => Ok(read?.resource_policy.filter(|policy| !policy.is_empty())),
        }
    }

    async fn call<T: DeserializeOwned>(&self, operation: &str, request: &Value) -> Result<T, ReadError> {
        Ok(self.try_call(operation, request).await?)
    }

    async fn try_call<T: DeserializeOwned>(&self, operation: &str, request: &Value) -> Result<T, CallError> {
        let fatal = |error| CallError::Other(ReadError::Fatal(error));
        let signer = self.credentials.signer(None).await;
        let signer = signer.map_err(|cause| fatal(anyhow!("cannot get the source's credentials: {cause}")))?;
        let rejection = match self.call_with(&signer, operation, request).await {
            Err(CallError::Credentials(rejection)) => rejection.into_fatal(),
            result => return result,
        };
        let signer = self.credentials.signer(Some(&signer)).await;
        let signer = signer.map_err(|cause| fatal(anyhow!("{rejection} (cannot renew the credentials: {cause})")))?;
        self.call_with(&signer, operation, request).await
    }

    async fn call_with<T: DeserializeOwned>(
        &self,
        signer: &AwsSigner,
        operation: &str,
        request: &Value,
    ) -> Result<T, CallError> {
        let is_throttled = |response: &Response<Bytes>| {
            !response.status().is_success() && THROTTLING_CODES.contains(&ErrorBody::of(response).code())
        };
        let sent = self.connection.send(|| self.signed(signer, operation, request), is_throttled);
        let response = sent.await.map_err(CallError::Other)?;
        if response.status().is_success() {
            return parse(response.body()).map_err(CallError::Other);
        }
        let body = ErrorBody::of(&response);
        let error =
            status_error(response.status(), &format!("{} {}", body.code(), body.message), signer.session_token());
        Err(match body.code() {
            "ResourceNotFoundException" => CallError::NotFound(error),
            code if CREDENTIAL_CODES.contains(&code) => CallError::Credentials(error),
            _ => CallError::Other(error),
        })
    }

    fn signed(&self, signer: &AwsSigner, operation: &str, body: &Value) -> Option<Request<Bytes>> {
        let uri: Uri = format!("{}/", self.connection.url).parse().ok()?;
        let request = Request::post(uri.clone())
            .header(HOST, uri.authority()?.as_str())
            .header(CONTENT_TYPE, "application/x-amz-json-1.1")
            .header("x-amz-target", format!("{SERVICE}.{operation}"));
        signer.sign(request.body(Bytes::from(body.to_string())).ok()?, &self.region, SERVICE)
    }
}

impl fmt::Debug for SecretsManager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretsManager({})", self.connection.url)
    }
}

type Versions = Vec<Arc<Version>>;
/// The staging labels of each version, by version ID.
type Labels = BTreeMap<String, Vec<String>>;

/// Splits versions into the history, which ends with AWSPREVIOUS and AWSCURRENT, and the staged versions.
fn order(versions: Versions) -> Result<(Versions, Versions), ReadError> {
    if !versions.is_empty() && !versions.iter().any(|version| version.has_label(CURRENT)) {
        return Err(ReadError::Secret(format!("no version has the label {CURRENT}")));
    }
    let is_history = |it: &Arc<Version>| it.labels.is_empty() || it.has_label(PREVIOUS) || it.has_label(CURRENT);
    let (mut history, staged): (Versions, Versions) = versions.into_iter().partition(is_history);
    history.sort_by_key(|version| (version.has_label(CURRENT), version.has_label(PREVIOUS)));
    Ok((history, staged))
}

enum CallError {
    NotFound(ReadError),
    Credentials(ReadError),
    Other(ReadError),
}

impl From<CallError> for ReadError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::NotFound(error) | CallError::Other(error) => error,
            CallError::Credentials(error) => Self::Fatal(error.into_fatal()),
        }
    }
}

/// The page tokens of one listing, to detect a server that never finishes.
#[derive(Default)]
struct Pages(HashSet<String>);

impl Pages {
    /// Makes `request` ask for the next page. Returns false after the last page.
    fn advance(&mut self, request: &mut Value, token: Option<String>) -> Result<bool, ReadError> {
        let Some(token) = token.filter(|token| !token.is_empty()) else { return Ok(false) };
        request["NextToken"] = json!(token);
        let is_new = self.0.insert(token) && self.0.len() <= MAX_ENTRIES;
        if is_new {
            Ok(true)
        } else {
            Err(ReadError::Secret(
                "the source's listing never ends: it repeats a pagination token or has too many pages".to_owned(),
            ))
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ErrorBody {
    #[serde(rename = "__type")]
    kind: String,
    #[serde(alias = "Message")]
    message: String,
}

impl ErrorBody {
    fn of(response: &Response<Bytes>) -> Self {
        parse(response.body()).unwrap_or_default()
    }

    /// Returns the error code without its namespace.
    fn code(&self) -> &str {
        self.kind.rsplit('#').next().unwrap_or_default()
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SecretPage {
    secret_list: Vec<ListedSecret>,
    next_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListedSecret {
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct VersionPage {
    #[serde(default)]
    versions: Vec<ListedVersion>,
    next_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListedVersion {
    version_id: String,
    #[serde(default)]
    created_date: f64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Description {
    #[serde(rename = "ARN")]
    arn: String,
    description: Option<String>,
    tags: Option<Vec<Tag>>,
    version_ids_to_stages: Option<Labels>,
    deleted_date: Option<IgnoredAny>,
    kms_key_id: Option<String>,
    rotation_enabled: Option<bool>,
    owning_service: Option<String>,
    primary_region: Option<String>,
}

impl Description {
    fn custom_key(&self) -> Option<&str> {
        self.kms_key_id.as_deref().filter(|key| !key.ends_with("alias/aws/secretsmanager"))
    }

    /// Describes the settings that cannot be imported.
    fn warnings(&self) -> Vec<String> {
        let warnings = [
            (self.rotation_enabled == Some(true)).then(|| {
                "rotation is not imported, so this copy becomes stale when the source next rotates the secret"
                    .to_owned()
            }),
            self.owning_service
                .as_ref()
                .map(|service| format!("it is managed by {service}, which updates only the source")),
            self.primary_region.as_ref().map(|region| format!("replication from {region} is not imported")),
        ];
        warnings.into_iter().flatten().collect()
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tag {
    key: String,
    value: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct StoredValue {
    secret_string: Option<String>,
    secret_binary: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct StoredPolicy {
    resource_policy: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn china_has_its_own_domain() {
        assert_eq!(default_url("eu-west-1"), "https://secretsmanager.eu-west-1.amazonaws.com");
        assert!(default_url("cn-north-1").ends_with(".amazonaws.com.cn"));
    }

    #[test]
    fn settings_that_are_not_imported_are_reported() {
        let described = json!({
            "ARN": "arn", "KmsKeyId": "alias/app", "RotationEnabled": true, "OwningService": "rds",
            "PrimaryRegion": "eu-west-1",
        });
        let described: Description = serde_json::from_value(described).unwrap();
        assert_eq!(described.warnings().len(), 3);
        assert_eq!(described.custom_key(), Some("alias/app"));
    }

    #[test]
    fn repeated_page_token_is_an_error() {
        let mut pages = Pages::default();
        let mut request = json!({});
        assert!(pages.advance(&mut request, Some("a".to_owned())).unwrap());
        assert!(pages.advance(&mut request, Some("a".to_owned())).is_err());
    }
}
