//! Reads two folders for a comparison, and tells a missing secret from an unreadable one.

use std::collections::BTreeSet;

use anyhow::Context;
use client::{Client, Error, ErrorCode, Reason, SecretValue};
use diff::folder::{self, Content, Finding, Side, Status};
use futures_util::future::try_join;
use futures_util::{StreamExt, TryStreamExt, stream};
use inject::Denials;
use inject::listing::{Filter, LIMITED, Listing, covers, predict_denial};
use types::SecretName;

use super::keys::{self, Keys};
use crate::error::not_found;
use crate::output::{note, progress};

/// Maximum number of pairs of secrets that are compared concurrently.
const MAX_IN_FLIGHT: usize = 32;
const READ_VALUE: &str = "secretsmanager:GetSecretValue";

pub(super) struct Folder {
    pub(super) path: String,
    /// The listed secrets, without the path.
    names: BTreeSet<String>,
    /// Whether the listing omits the secrets that the caller may not describe.
    pub(super) is_limited: bool,
    /// The cluster's denial, if the caller has access to only a part of the folder.
    pub(super) denial: Option<String>,
}

/// A finding about the secret with this name in both folders.
pub(super) struct Row {
    pub(super) name: String,
    pub(super) finding: Finding,
    /// Why the secret was not compared.
    pub(super) reason: Option<String>,
}

pub(super) async fn compare(
    client: &Client,
    first: &Folder,
    second: &Folder,
    keys_only: bool,
) -> anyhow::Result<Vec<Row>> {
    if first.names.is_empty() && second.names.is_empty() {
        let message =
            format!("there are no secrets in {} or {}: check the names and the region", first.path, second.path);
        return Err(not_found(ErrorCode::ResourceNotFound, message).into());
    }
    if let Some(empty) = [first, second].into_iter().find(|folder| folder.names.is_empty()) {
        let which = if empty.is_limited { "secrets that you can list" } else { "secrets" };
        note(&format!("there are no {which} in {}: check the name and the region", empty.path));
    }
    let names: Vec<&String> = first.names.union(&second.names).collect();
    let secrets = names.iter().flat_map(|name| [first.secret(name), second.secret(name)]).flatten().collect();
    let denials = &Denials::new(client, &[READ_VALUE], secrets);
    let rows = stream::iter(names).map(|name| async move {
        let [in_first, in_second] = [first, second].map(|folder| folder.read(client, denials, name, keys_only));
        let (in_first, in_second) = try_join(in_first, in_second).await?;
        let findings = match (&in_first, &in_second) {
            (Stored::Keys(first), Stored::Keys(second)) => {
                first.compare(second, client).await.with_context(|| format!("cannot compare {name}"))?
            }
            _ => folder::compare(in_first.content(), in_second.content()),
        };
        let row = |finding: Finding| {
            let reason = match finding.status {
                Status::UnreadableIn(Side::First) => in_first.reason(),
                Status::UnreadableIn(Side::Second) => in_second.reason(),
                Status::HiddenKeysIn(_) => Some(keys::HIDDEN.to_owned()),
                Status::OnlyIn(_) | Status::NoValueIn(_) | Status::ValueDiffers => None,
            };
            Row { name: name.clone(), finding, reason }
        };
        anyhow::Ok(findings.into_iter().map(row).collect::<Vec<_>>())
    });
    progress::tracked("Comparing", " secrets", rows.buffered(MAX_IN_FLIGHT)).try_concat().await
}

impl Folder {
    pub(super) async fn list(client: &Client, path: &str) -> anyhow::Result<Self> {
        Box::pin(Self::list_pages(client, path)).await.with_context(|| format!("cannot list the secrets in {path}"))
    }

    /// Returns whether the path is only the name of a secret, which may also end with a slash.
    pub(super) fn is_one_secret(&self) -> bool {
        self.names.len() == 1 && self.names.contains("")
    }

    async fn list_pages(client: &Client, path: &str) -> Result<Self, Error> {
        let mut listing = Listing::open(client, Filter::prefix(path)).await?;
        let mut names = BTreeSet::new();
        while let Some(page) = listing.next_page().await? {
            names.extend(page.iter().filter_map(|secret| secret.name().strip_prefix(path)).map(str::to_owned));
        }
        let is_limited = listing.is_limited();
        // A policy for `prod/*` also covers the name `prod/`.
        let denial =
            if is_limited { predict_denial(client, "secretsmanager:DescribeSecret", path).await? } else { None };
        // A denial gets its own error.
        if is_limited && denial.is_none() && !covers(client, path).await {
            note(LIMITED);
        }
        Ok(Self { path: path.to_owned(), names, is_limited, denial })
    }

    /// Returns the full name of a secret, unless the folder is known to lack it.
    fn secret(&self, name: &str) -> Option<String> {
        let secret = format!("{}{name}", self.path);
        let may_be_hidden = self.is_limited && SecretName::parse(&secret).is_ok();
        (self.names.contains(name) || may_be_hidden).then_some(secret)
    }

    async fn read(&self, client: &Client, denials: &Denials, name: &str, keys_only: bool) -> anyhow::Result<Stored> {
        let Some(secret) = self.secret(name) else { return Ok(Stored::Missing) };
        let stored = Box::pin(Stored::read(client, denials, &secret, keys_only)).await;
        stored.with_context(|| format!("cannot read {secret}"))
    }
}

enum Stored {
    Missing,
    Unreadable(String),
    NoValue,
    Keys(Keys),
    Value(SecretValue),
}

impl Stored {
    async fn read(client: &Client, denials: &Denials, secret: &str, keys_only: bool) -> Result<Self, Error> {
        if let Some(denial) = denials.predict(READ_VALUE, secret).await? {
            return Ok(Self::Unreadable(denial));
        }
        let result = if keys_only {
            Keys::of_current(client, secret).await.map(Self::Keys)
        } else {
            client.get_secret_value(secret).await.map(|secret| Self::Value(secret.value))
        };
        let error = match result {
            Ok(stored) => return Ok(stored),
            Err(error) => error,
        };
        match (error.reason(), error) {
            (Some(Reason::SecretNotFound | Reason::SecretPendingDeletion), _) => Ok(Self::Missing),
            (Some(Reason::VersionNotFound), _) => Ok(Self::NoValue),
            (_, Error::Refused(refusal)) => Ok(Self::Unreadable(refusal.message)),
            (_, error) => Err(error),
        }
    }

    fn content(&self) -> Content<'_> {
        match self {
            Self::Missing => Content::Missing,
            Self::Unreadable(_) => Content::Unreadable,
            Self::NoValue => Content::NoValue,
            // The other side has no value, so it matters only that this one does.
            Self::Keys(_) => Content::Text(""),
            Self::Value(value) => value.expose_str().map_or(Content::Binary(value.expose_bytes()), Content::Text),
        }
    }

    fn reason(&self) -> Option<String> {
        match self {
            Self::Unreadable(reason) => Some(reason.clone()),
            _ => None,
        }
    }
}
