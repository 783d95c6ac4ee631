//! Finds the secrets that an earlier import copied, and that are no longer in the source.
//!
//! Only the IDs of versions from Vault identify their origin. Those from AWS or a file look like any others.

use std::collections::HashSet;

use client::{Client, Error, ErrorCode, SecretDescription};
use inject::listing::{Filter, Listing, describe_all};
use types::SecretName;

use crate::destination::retry_throttled;
use crate::prepare::Naming;
use crate::report::{Action, Outcome};
use crate::source::vault::Origin;

/// Returns each such secret with its former name in the source. `outcomes` has everything that the source listed.
pub(crate) async fn find(
    client: &Client,
    origin: &Origin,
    naming: &Naming,
    outcomes: &[&Outcome],
) -> Result<Vec<(String, SecretDescription)>, Error> {
    let prefix = naming.name(origin.prefix());
    if !prefix.is_empty() && SecretName::parse_new(&prefix).is_err() {
        return Ok(Vec::new());
    }
    let imported: HashSet<&str> = outcomes.iter().map(|outcome| outcome.name.as_str()).collect();
    let others = match retry_throttled(|| describe_others(client, &prefix, &imported)).await {
        // An import needs no permission to list the cluster's secrets.
        Err(error) if error.code() == Some(ErrorCode::AccessDenied) => return Ok(Vec::new()),
        others => others?,
    };
    let is_unlisted_directory = |outcome: &&&Outcome| outcome.action == Action::Fail && outcome.source.ends_with('/');
    let unlisted: Vec<_> = outcomes.iter().filter(is_unlisted_directory).collect();
    let destination = naming.name("");
    let mut gone = Vec::new();
    for secret in others {
        let Some(source) = secret.name.strip_prefix(&destination) else { continue };
        let is_copy = secret.version_ids_to_stages.keys().any(|id| origin.has_version(source, id));
        if is_copy && !unlisted.iter().any(|directory| source.starts_with(&directory.source)) {
            gone.push((source.to_owned(), secret));
        }
    }
    Ok(gone)
}

async fn describe_others(
    client: &Client,
    prefix: &str,
    imported: &HashSet<&str>,
) -> Result<Vec<SecretDescription>, Error> {
    let mut listing = Listing::open(client, Filter { accessible_only: true, ..Filter::prefix(prefix) }).await?;
    let mut others = Vec::new();
    while let Some(page) = listing.next_page().await? {
        others.extend(page.into_iter().filter(|secret| !imported.contains(secret.name())));
    }
    describe_all(client, others).await
}
