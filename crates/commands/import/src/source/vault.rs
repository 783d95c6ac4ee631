//! Reads a key/value secrets engine, version 1 or 2, of Vault or OpenBao.
//!
//! Each Vault secret becomes a JSON object with the same keys. Custom metadata becomes tags.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use bytes::Bytes;
use expiry::ExpiryDate;
use futures_util::{StreamExt, stream};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::value::RawValue;
use sha2::{Digest, Sha256};
use tokio::time::sleep;
use types::limits::SECRET_NAME_CHARS;
use types::report::Usage;
use uuid::Uuid;

use super::server::{Connection, Server, parse, status_error, unexpected_response};
use super::{MAX_IN_FLIGHT, ReadError, check_count, read_each};
use crate::progress::Progress;
use crate::secret::{Entry, Lineage, Secret, Version};
use crate::value::compact;

/// The characters to percent-encode in a path.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.');

const TOKEN_HEADER: &str = "x-vault-token";
/// Minimum interval between renewals of the token.
const MIN_RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

/// What to read from Vault.
#[derive(Clone, Copy, Debug)]
pub struct Selection<'a> {
    /// The engine's mount path, optionally followed by a directory. Names are relative to it.
    pub mount: &'a str,
    /// Only secrets whose names start with this text are read.
    pub prefix: &'a str,
    /// Maximum number of versions per secret.
    pub versions: usize,
}

/// The part of an engine that was read. It is displayed as a path.
#[derive(Debug)]
pub struct Origin {
    mount: String,
    accessor: String,
    root: String,
    prefix: String,
}

impl Origin {
    pub(crate) fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns whether a version in the cluster was copied from the secret `name` in this selection.
    pub(crate) fn has_version(&self, name: &str, version_id: &str) -> bool {
        name.starts_with(&self.prefix) && version_id.starts_with(&id_prefix(&self.accessor, &self.root, name))
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.mount, self.root, self.prefix)
    }
}

/// A Vault or OpenBao server.
pub struct Vault {
    connection: Connection,
    headers: HeaderMap,
}

impl Vault {
    /// Creates a client. It connects on demand.
    ///
    /// # Errors
    /// Fails if a setting is invalid.
    pub fn new(server: &Server, token: &str, namespace: Option<&str>) -> anyhow::Result<Self> {
        let mut headers = HeaderMap::new();
        let invalid = |what: &str| Usage(format!("the Vault {what} contains invalid characters"));
        let mut value = HeaderValue::from_str(token).map_err(|_| invalid("token"))?;
        value.set_sensitive(true);
        headers.insert(TOKEN_HEADER, value);
        // Vault Agent and Vault Proxy can require this header.
        headers.insert("x-vault-request", HeaderValue::from_static("true"));
        if let Some(namespace) = namespace {
            headers.insert(
                "x-vault-namespace",
                HeaderValue::from_bytes(namespace.as_bytes()).map_err(|_| invalid("namespace"))?,
            );
        }
        Ok(Self { connection: Connection::new(server)?, headers })
    }

    /// Reads the selected secrets. A directory that cannot be listed becomes a failed entry. The token is renewed
    /// meanwhile.
    ///
    /// # Errors
    /// Fails if the server or the mount is unusable, or if the token expires.
    pub async fn read(&self, selection: Selection<'_>, progress: &Progress) -> anyhow::Result<(Vec<Entry>, Origin)> {
        let mount = selection.mount.trim_matches('/');
        let engine = Engine::find(self, mount).await.map_err(|error| match error {
            ReadError::Secret(reason) => anyhow!(
                "cannot open the mount {mount} (check --mount, the token and its policy, and the namespace): {reason}"
            ),
            ReadError::Fatal(error) => error,
        })?;
        let prefix = selection.prefix.trim_start_matches('/');
        let token = self.look_up_token().await.ok();
        let read = async {
            let (names, mut entries) = engine.walk(prefix, progress).await?;
            entries
                .extend(read_each(&names, progress, async |name| engine.read(name, selection.versions).await).await?);
            anyhow::Ok(entries)
        };
        let entries = tokio::select! {
            entries = Box::pin(read) => entries?,
            Some(expired) = Box::pin(self.keep_token_valid(token)) => return Err(expired),
        };
        let Engine { mount, root, accessor, .. } = engine;
        Ok((entries, Origin { mount, accessor, root, prefix: prefix.to_owned() }))
    }

    /// Renews the token after each half of its remaining lifetime, and returns an error once it has expired. Returns
    /// `None` at once if it never expires, or if its policy forbids looking it up.
    async fn keep_token_valid(&self, token: Option<Token>) -> Option<anyhow::Error> {
        let mut token = token.filter(|token| token.ttl > 0)?;
        loop {
            sleep((Duration::from_secs(token.ttl) / 2).max(MIN_RENEWAL_INTERVAL)).await;
            if token.renewable {
                // The lookup shows whether this worked.
                let _renewed = self.send(Method::POST, "auth/token/renew-self", "").await;
            }
            match self.look_up_token().await {
                Ok(current) => token = current,
                Err(ReadError::Secret(reason)) => {
                    return Some(anyhow!(
                        "the Vault token has expired or was revoked (use one with a longer maximum TTL, or import \
                         less at a time with --prefix): {reason}"
                    ));
                }
                // The reads report an unavailable server.
                Err(ReadError::Fatal(_)) => token.ttl /= 2,
            }
        }
    }

    async fn look_up_token(&self) -> Result<Token, ReadError> {
        data(&self.get("auth/token/lookup-self", "").await?)?.ok_or_else(unexpected_response)
    }

    async fn get(&self, path: &str, query: &str) -> Result<Response<Bytes>, ReadError> {
        self.send(Method::GET, path, query).await
    }

    /// Returns the response if its status is 200 or 404. Vault describes a deleted version in a 404 response.
    async fn send(&self, method: Method, path: &str, query: &str) -> Result<Response<Bytes>, ReadError> {
        let url = format!("{}/v1/{}{query}", self.connection.url, utf8_percent_encode(path, ENCODED));
        let request = || {
            let mut request = Request::builder().method(&method).uri(&url).body(Bytes::new()).ok()?;
            *request.headers_mut() = self.headers.clone();
            Some(request)
        };
        let response = self.connection.send(request, |_| false).await?;
        if response.status() == StatusCode::OK {
            return Ok(response);
        }
        // A 404 with a message means that the route is unknown, and one without JSON comes from another server.
        match parse::<Errors>(response.body()).map(|body| body.errors.unwrap_or_default().join("; ")) {
            Ok(message) if message.is_empty() && response.status() == StatusCode::NOT_FOUND => Ok(response),
            message => {
                let token = self.headers.get(TOKEN_HEADER).and_then(|token| token.to_str().ok());
                Err(status_error(response.status(), &message.unwrap_or_default(), token))
            }
        }
    }
}

impl fmt::Debug for Vault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Vault({})", self.connection.url)
    }
}

/// Returns the `data` field of a response, or `None` if the path does not exist.
fn data<'r, T: Deserialize<'r>>(response: &'r Response<Bytes>) -> Result<Option<T>, ReadError> {
    match parse::<Envelope<T>>(response.body())?.data {
        None if response.status() == StatusCode::OK => Err(unexpected_response()),
        data => Ok(data),
    }
}

/// A key in a directory's listing.
enum Listed {
    /// The name of a secret, or of a subdirectory if it ends with a slash.
    Name(String),
    /// An empty key in this directory. It cannot be read, because its path is that of the directory.
    EmptyName(String),
}

/// A mounted key/value engine.
struct Engine<'v> {
    vault: &'v Vault,
    /// The mount path, with a trailing slash.
    mount: String,
    /// The directory that names are relative to. Empty, or with a trailing slash.
    root: String,
    /// Distinguishes the mount from all others, on any server.
    accessor: String,
    is_versioned: bool,
}

impl<'v> Engine<'v> {
    /// Looks up a mount with the endpoint that `vault kv` uses. Any capability on a path in the mount suffices.
    async fn find(vault: &'v Vault, path: &str) -> Result<Self, ReadError> {
        let response = vault.get(&format!("sys/internal/ui/mounts/{path}"), "").await?;
        let Mount { path: mount, kind, accessor, options } = data(&response)?.ok_or_else(unexpected_response)?;
        // Reading from other engines can have side effects, such as creating database users.
        if !["kv", "generic"].contains(&kind.as_str()) {
            return Err(ReadError::Fatal(anyhow!("{mount} is a {kind} engine, and only kv engines can be imported")));
        }
        // If the path starts with a namespace, the response omits it.
        let full = format!("/{path}/");
        let (namespace, root) = full.split_once(&format!("/{mount}")).ok_or_else(unexpected_response)?;
        let mount = format!("{namespace}/{mount}").trim_start_matches('/').to_owned();
        let is_versioned = options.and_then(|options| options.version).is_some_and(|version| version == "2");
        Ok(Self { vault, mount, root: root.to_owned(), accessor, is_versioned })
    }

    /// Returns the API path of a secret or directory. `section` only applies to version 2.
    fn path(&self, section: &str, name: &str) -> String {
        [self.mount.as_str(), if self.is_versioned { section } else { "" }, self.root.as_str(), name].concat()
    }

    /// Returns the names that start with `prefix`, and an entry for each part that cannot be read.
    async fn walk(&self, prefix: &str, progress: &Progress) -> anyhow::Result<(Vec<String>, Vec<Entry>)> {
        let start = prefix.rfind('/').map_or("", |slash| &prefix[..=slash]);
        let listed = self.list(start).await.map_err(ReadError::into_fatal);
        let mut found = listed.with_context(|| {
            let path = self.path("metadata/", start);
            format!("cannot list {path} (to start in a subdirectory, pass --prefix DIRECTORY/)")
        })?;
        found.retain(|(Listed::Name(name) | Listed::EmptyName(name))| name.starts_with(prefix));
        let mut names = Vec::new();
        let mut failures = Vec::new();
        let mut count = found.len();
        while !found.is_empty() {
            let mut directories = Vec::new();
            let known = names.len();
            for listed in found.drain(..) {
                match listed {
                    Listed::Name(name) if name.ends_with('/') => directories.push(name),
                    Listed::Name(name) => names.push(name),
                    Listed::EmptyName(directory) => failures.push(Entry::failed(directory, EMPTY_NAME)),
                }
            }
            progress.advance(names.len() - known);
            let lists = stream::iter(&directories).map(|name| async move { (name, self.list(name).await) });
            let mut lists = lists.buffer_unordered(MAX_IN_FLIGHT);
            while let Some((directory, listed)) = lists.next().await {
                match listed {
                    Ok(children) => {
                        count += children.len();
                        found.extend(children);
                    }
                    Err(ReadError::Secret(reason)) => {
                        failures.push(Entry::failed(directory, format!("cannot list this directory: {reason}")));
                    }
                    Err(ReadError::Fatal(error)) => return Err(error),
                }
                check_count(count)?;
            }
        }
        check_count(count)?;
        Ok((names, failures))
    }

    async fn list(&self, directory: &str) -> Result<Vec<Listed>, ReadError> {
        if directory.len() > SECRET_NAME_CHARS {
            return Err(ReadError::Secret(format!("its path exceeds {SECRET_NAME_CHARS} characters")));
        }
        let response = self.vault.get(&self.path("metadata/", directory), "?list=true").await?;
        let keys = data::<Listing>(&response)?.and_then(|listing| listing.keys).unwrap_or_default();
        let child = |key: String| match key.is_empty() {
            true => Listed::EmptyName(directory.to_owned()),
            false => Listed::Name(format!("{directory}{key}")),
        };
        Ok(keys.into_iter().map(child).collect())
    }

    async fn read(&self, name: &str, versions: usize) -> Result<Entry, ReadError> {
        let prefix = id_prefix(&self.accessor, &self.root, name);
        let response = self.vault.get(&self.path("data/", name), "").await?;
        if !self.is_versioned {
            let Some(object) = data::<&RawValue>(&response)? else { return Ok(Entry::skipped(name, NO_VALUE)) };
            let id = format!("{prefix}{}", &Uuid::new_v4().to_string()[prefix.len()..]);
            let history = vec![Version::text(id, &compact(object.get()))];
            let secret = Secret { history, lineage: Lineage::Unversioned(prefix), ..Secret::default() };
            return Ok(Entry::new(name, secret, Vec::new()));
        }
        let Some(current) = data::<StoredVersion<'_>>(&response)? else { return Ok(Entry::skipped(name, NO_VALUE)) };
        let VersionMetadata { version: number, deletion_time, .. } = &current.metadata;
        // Importing an older version instead would bring a deleted secret back.
        let Some(newest) = current.to_version(&prefix) else {
            return Ok(Entry::skipped(name, format!("its current version, {number}, is {}", current.metadata.state())));
        };
        let mut warnings = Vec::new();
        let expiry = match deletion_time.parse::<ExpiryDate>() {
            _ if deletion_time.is_empty() => None,
            Ok(date) => Some(date.to_string()),
            Err(error) => return Ok(Entry::failed(name, format!("its deletion time in Vault is invalid: {error}"))),
        };
        let mut history = self.read_older(name, &prefix, *number, versions.saturating_sub(1), &mut warnings).await?;
        history.push(newest);
        let mut tags = current.metadata.custom_metadata.unwrap_or_default();
        if let Some(date) = expiry {
            tags.entry(expiry::TAG.to_owned()).or_insert(date);
        }
        let tags = tags.into_iter().collect();
        let secret = Secret { history, tags, lineage: Lineage::Versioned(prefix), ..Secret::default() };
        Ok(Entry::new(name, secret, warnings))
    }

    /// Returns up to `count` readable versions that precede `current`, oldest first.
    async fn read_older(
        &self,
        name: &str,
        prefix: &str,
        current: u64,
        count: usize,
        warnings: &mut Vec<String>,
    ) -> Result<Vec<Arc<Version>>, ReadError> {
        let mut older = Vec::new();
        if count == 0 || current <= 1 {
            return Ok(older);
        }
        let response = self.vault.get(&self.path("metadata/", name), "").await?;
        let known = data::<SecretMetadata>(&response)?.map(|metadata| metadata.versions).unwrap_or_default();
        for (number, metadata) in known.range(..current).rev() {
            let mut version = None;
            if !metadata.is_removed() {
                let response = self.vault.get(&self.path("data/", name), &format!("?version={number}")).await?;
                version = data::<StoredVersion<'_>>(&response)?.and_then(|stored| stored.to_version(prefix));
            }
            match version {
                Some(version) => older.push(version),
                None => warnings.push(format!("version {number} is not imported: it is {}", metadata.state())),
            }
            if older.len() == count {
                break;
            }
        }
        older.reverse();
        Ok(older)
    }
}

const EMPTY_NAME: &str = "this directory contains a secret with an empty name, which cannot be read";
const NO_VALUE: &str = "it has no value in Vault";

/// Returns the first two groups of the UUID-shaped IDs of a secret's versions.
fn id_prefix(accessor: &str, root: &str, name: &str) -> String {
    let digest = Sha256::digest(format!("{accessor}\0{root}{name}"));
    format!("{}-{}-", hex::encode(&digest[..4]), hex::encode(&digest[4..6]))
}

#[derive(Deserialize)]
struct Envelope<T> {
    data: Option<T>,
}

#[derive(Deserialize)]
struct Errors {
    errors: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Token {
    /// The remaining lifetime in seconds. It is 0 for a token that never expires.
    ttl: u64,
    #[serde(default)]
    renewable: bool,
}

#[derive(Deserialize)]
struct Mount {
    path: String,
    #[serde(rename = "type")]
    kind: String,
    accessor: String,
    options: Option<MountOptions>,
}

#[derive(Deserialize)]
struct MountOptions {
    version: Option<String>,
}

#[derive(Deserialize)]
struct Listing {
    keys: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct SecretMetadata {
    versions: BTreeMap<u64, VersionMetadata>,
}

#[derive(Deserialize)]
struct StoredVersion<'r> {
    /// `None` if the version is deleted or destroyed.
    #[serde(borrow)]
    data: Option<&'r RawValue>,
    metadata: VersionMetadata,
}

impl StoredVersion<'_> {
    /// The ID ends with Vault's version number. It also depends on the creation time, because the numbers restart when
    /// a secret is deleted and created again.
    fn to_version(&self, prefix: &str) -> Option<Arc<Version>> {
        let time = Sha256::digest(&self.metadata.created_time);
        let high = hex::encode(&time[..2]);
        let low = hex::encode(&time[2..4]);
        let id = format!("{prefix}{high}-{low}-{:012}", self.metadata.version);
        Some(Version::text(id, &compact(self.data?.get())))
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct VersionMetadata {
    version: u64,
    created_time: String,
    /// Empty unless the version is deleted or will be.
    deletion_time: String,
    destroyed: bool,
    custom_metadata: Option<BTreeMap<String, String>>,
}

impl VersionMetadata {
    fn is_removed(&self) -> bool {
        self.destroyed || self.deletion_time.parse::<Timestamp>().is_ok_and(|time| time <= Timestamp::now())
    }

    /// Describes a version that has no value.
    const fn state(&self) -> &'static str {
        if self.destroyed { "destroyed in Vault" } else { "deleted in Vault" }
    }
}
