//! Lists secrets: all of them if the caller has `ListSecrets`, and otherwise those that it may describe.

use std::collections::BTreeMap;

use client::console::{ExplainOwnAccessRequest, FoundSecret, SearchSecretsRequest, SearchSecretsResponse};
use client::{Client, Error, ErrorCode, ListSecrets, Reason, SecretDescription, WatchEvent, WatchSecrets};
use futures_util::{StreamExt, TryStreamExt, stream};
use types::SecretStatus;
use types::reason::MissingAllow;

use crate::{MAX_IN_FLIGHT, batches};

/// Tells the user that a [limited](Listing::is_limited) listing has a prefix that is not [covered](covers).
pub const LIMITED: &str = "note: the listing is limited to the secrets that you have access to";
/// The largest page of `ListSecrets`.
const PAGE_SIZE: i32 = 100;
/// The largest page of a search.
const SEARCH_PAGE_SIZE: i32 = 10_000;
/// The number of values that a filter of `ListSecrets` accepts.
const FILTER_VALUES: usize = 10;
/// For more secrets than this, listing their whole prefix is cheaper than asking for their names.
const MAX_NAMED: usize = 200;
/// `ListSecrets` has no resource, but a question about a permission must name one.
pub(crate) const ANY_SECRET: &str = "any";

/// Selects the secrets to list.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    pub prefix: String,
    /// Words to find in names, descriptions and tags.
    pub words: Option<String>,
    /// Each is `KEY` or `KEY=VALUE`.
    pub tags: Vec<String>,
    pub include_planned_deletion: bool,
    /// Limits the listing even if the caller may list all secrets.
    pub accessible_only: bool,
    /// Lists only the secrets that have one of these statuses, or all if it is empty, always as [`Listed::Found`]. That
    /// takes a hundredth of the requests.
    pub statuses: Option<Vec<SecretStatus>>,
}

impl Filter {
    /// Selects the names that start with `prefix`.
    pub fn prefix(prefix: &str) -> Self {
        Self { prefix: prefix.to_owned(), ..Self::default() }
    }

    fn tag_pairs(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.tags.iter().map(|tag| tag.split_once('=').map_or((tag.as_str(), None), |(key, value)| (key, Some(value))))
    }
}

/// A secret in a listing.
#[derive(Debug)]
pub enum Listed {
    Described(Box<SecretDescription>),
    /// From a limited listing or one by status, which has other fields. See [`describe_all`].
    Found(Box<FoundSecret>),
}

impl Listed {
    pub fn name(&self) -> &str {
        match self {
            Self::Described(secret) => &secret.name,
            Self::Found(secret) => &secret.name,
        }
    }

    /// Returns false if the secret is known to have no current version.
    pub fn may_have_value(&self) -> bool {
        match self {
            Self::Described(secret) => secret.version_ids_to_stages.values().flatten().any(|it| it == "AWSCURRENT"),
            Self::Found(_) => true,
        }
    }
}

/// The pages of a listing, in order of the secrets' names.
#[derive(Debug)]
pub struct Listing {
    client: Client,
    filter: Filter,
    first_page: Option<Vec<Listed>>,
    next_token: Option<String>,
}

impl Listing {
    /// Starts a listing.
    ///
    /// # Errors
    /// AccessDenied if the caller has no access under the prefix, unless it asked for only the accessible secrets.
    pub async fn open(client: &Client, filter: Filter) -> Result<Self, Error> {
        let wants_all = !filter.accessible_only;
        let listing = Self::open_unchecked(client, filter).await?;
        if wants_all && listing.is_limited() && listing.first_page.as_ref().is_some_and(Vec::is_empty) {
            let prefix = &listing.filter.prefix;
            let unfiltered = client.console().search_secrets(search_request(&Filter::prefix(prefix))).await?;
            if unfiltered.secrets.is_empty() {
                ensure_access(client, prefix).await?;
            }
        }
        Ok(listing)
    }

    /// Like [`Self::open`], but a prefix to which the caller has no access looks empty.
    pub(crate) async fn open_unchecked(client: &Client, mut filter: Filter) -> Result<Self, Error> {
        if !filter.accessible_only {
            filter.accessible_only = lacks_list_permission(client).await?;
        }
        let mut listing = Self { client: client.clone(), filter, first_page: None, next_token: None };
        let page = match listing.fetch_page().await {
            Err(error) if !listing.is_limited() && may_search_instead(&error) => {
                listing.filter.accessible_only = true;
                listing.fetch_page().await
            }
            page => page,
        };
        listing.first_page = Some(page?);
        Ok(listing)
    }

    /// Returns whether the listing omits the secrets that the caller may not describe.
    pub const fn is_limited(&self) -> bool {
        self.filter.accessible_only
    }

    /// Returns the next page, which may be empty, or `None` after the last one.
    pub async fn next_page(&mut self) -> Result<Option<Vec<Listed>>, Error> {
        if self.first_page.is_some() || self.next_token.is_none() {
            return Ok(self.first_page.take());
        }
        self.fetch_page().await.map(Some)
    }

    /// Returns the full metadata of secrets from this listing, with no permission other than the listing's own.
    pub async fn describe(&self, secrets: Vec<Listed>) -> Result<Vec<SecretDescription>, Error> {
        if self.is_limited() || self.filter.statuses.is_none() {
            return describe_all(&self.client, secrets).await;
        }
        let names: Vec<&str> = secrets.iter().map(Listed::name).collect();
        let requests = if names.len() > MAX_NAMED {
            vec![list_request(&self.filter)]
        } else {
            let unfiltered = list_request(&Filter { prefix: String::new(), ..self.filter.clone() });
            names.chunks(FILTER_VALUES).map(|names| unfiltered.clone().filter("name", names.iter().copied())).collect()
        };
        let mut listed = stream::iter(requests).map(|request| list_all(&self.client, request)).buffered(MAX_IN_FLIGHT);
        let mut described = BTreeMap::new();
        while let Some(secrets) = listed.try_next().await? {
            described.extend(secrets.into_iter().map(|secret| (secret.name.clone(), secret)));
        }
        Ok(names.into_iter().filter_map(|name| described.remove(name)).collect())
    }

    async fn fetch_page(&mut self) -> Result<Vec<Listed>, Error> {
        if self.is_limited() || self.filter.statuses.is_some() {
            Box::pin(self.search()).await
        } else {
            Box::pin(self.list()).await
        }
    }

    async fn list(&mut self) -> Result<Vec<Listed>, Error> {
        let request = self.next_token.iter().fold(list_request(&self.filter), ListSecrets::next_token);
        let page = self.client.list_secrets(request).await?;
        self.next_token = page.next_token;
        // The server matches tag keys by prefix, so exact matching is done here.
        let secrets = page.secrets.into_iter().filter(|secret| self.filter.tag_pairs().all(|tag| has_tag(secret, tag)));
        Ok(secrets.map(|secret| Listed::Described(Box::new(secret))).collect())
    }

    async fn search(&mut self) -> Result<Vec<Listed>, Error> {
        let statuses: Vec<&str> = self.filter.statuses.iter().flatten().map(|status| status.name()).collect();
        let request = SearchSecretsRequest {
            state: (!statuses.is_empty()).then(|| statuses.join(",")),
            accessible_only: self.is_limited().then_some(true),
            max_results: Some(SEARCH_PAGE_SIZE),
            next_token: self.next_token.clone(),
            ..search_request(&self.filter)
        };
        let page = self.client.console().search_secrets(request).await?;
        self.next_token = page.next_token;
        let is_listed = |secret: &FoundSecret| self.filter.include_planned_deletion || secret.deletion_date.is_none();
        Ok(page.secrets.into_iter().filter(is_listed).map(|secret| Listed::Found(Box::new(secret))).collect())
    }
}

/// Returns the first names to suggest for a prefix.
pub async fn suggestions(client: &Client, prefix: &str) -> Result<Vec<String>, Error> {
    let page = search_permitted(client, search_request(&Filter::prefix(prefix))).await?;
    Ok(page.secrets.into_iter().filter(|secret| secret.deletion_date.is_none()).map(|secret| secret.name).collect())
}

/// Returns the secrets and folders that complete a prefix up to the next slash. A list that is cut ends with the last
/// match, because a shell extends the word to the common prefix of the list.
pub async fn completions(client: &Client, prefix: &str) -> Result<Vec<String>, Error> {
    let sort_by = Some("children".to_owned());
    let request = SearchSecretsRequest { sort_by, ..search_request(&Filter::prefix(prefix)) };
    Ok(search_permitted(client, request).await?.folders)
}

/// Searches all secrets if the caller may list them, and otherwise those that it may describe.
async fn search_permitted(client: &Client, request: SearchSecretsRequest) -> Result<SearchSecretsResponse, Error> {
    if !lacks_list_permission(client).await? {
        let unlimited = SearchSecretsRequest { accessible_only: None, ..request.clone() };
        match Box::pin(client.console().search_secrets(unlimited)).await {
            Err(error) if may_search_instead(&error) => {}
            result => return result,
        }
    }
    Box::pin(client.console().search_secrets(request)).await
}

async fn lacks_list_permission(client: &Client) -> Result<bool, Error> {
    let denial = predict_denial(client, "secretsmanager:ListSecrets", ANY_SECRET).await?;
    Ok(denial.is_some_and(|message| MissingAllow::from_message(&message).is_some()))
}

/// Returns the full metadata of listed secrets. That takes further requests for a limited listing.
pub async fn describe_all(client: &Client, mut secrets: Vec<Listed>) -> Result<Vec<SecretDescription>, Error> {
    let names: Vec<&str> = secrets.iter().filter(|it| matches!(it, Listed::Found(_))).map(Listed::name).collect();
    let mut batched = batches::descriptions(client, &names).await;
    for secret in &mut secrets {
        if let Some(Some(description)) = batched.remove(secret.name()) {
            *secret = Listed::Described(Box::new(description));
        }
    }
    let descriptions = stream::iter(secrets).map(|secret| async move {
        match secret {
            Listed::Described(secret) => Ok(*secret),
            Listed::Found(secret) => client.describe_secret(secret.name).await,
        }
    });
    descriptions.buffered(MAX_IN_FLIGHT).try_collect().await
}

/// Returns the message with which the cluster would deny an action. Unlike a denied request, asking sets off no alarm.
/// `None` means that the request is worth sending.
pub async fn predict_denial(client: &Client, action: &str, secret_id: &str) -> Result<Option<String>, Error> {
    let request = ExplainOwnAccessRequest { secret_id: secret_id.to_owned(), action_names: vec![action.to_owned()] };
    match Box::pin(client.console().explain_own_access(request)).await {
        Ok(mut access) => Ok(access.denials.remove(action)),
        Err(error) if error.code() == Some(ErrorCode::AccessDenied) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns whether the caller is known to have access to the folder that contains all names with this prefix. A Deny can
/// still hide a secret in it, which the cluster never discloses.
pub async fn covers(client: &Client, prefix: &str) -> bool {
    let Some(slash) = prefix.rfind('/') else { return false };
    // A policy for `dev/*` also covers the name `dev/`.
    let secret_id = prefix[..=slash].to_owned();
    let request = ExplainOwnAccessRequest { secret_id, action_names: vec!["secretsmanager:DescribeSecret".to_owned()] };
    Box::pin(client.console().explain_own_access(request)).await.is_ok_and(|access| access.denials.is_empty())
}

/// Tells an empty prefix from a forbidden one. A policy for `dev/*` also covers the name `dev/`, and the cluster
/// authorizes a request before it looks for the secret.
pub(crate) async fn ensure_access(client: &Client, prefix: &str) -> Result<(), Error> {
    if prefix.is_empty() {
        // There is no name to describe, but the cluster accepts this watch only if the caller's policies cover some name.
        return match client.watch(WatchSecrets::default().prefix("")).next().await.transpose()? {
            Some(WatchEvent::Interrupted(attempt)) => Err(Error::Unavailable(attempt)),
            _ => Ok(()),
        };
    }
    match Box::pin(client.describe_secret(prefix)).await {
        Err(error) if error.code() != Some(ErrorCode::ResourceNotFound) => Err(error),
        _ => Ok(()),
    }
}

/// Returns whether `ListSecrets` itself lacks an Allow, as opposed to a consistency mode or the caller's role.
fn may_search_instead(error: &Error) -> bool {
    error.reason() == Some(Reason::ListingNotAllowed)
}

async fn list_all(client: &Client, request: ListSecrets) -> Result<Vec<SecretDescription>, Error> {
    let mut secrets = Vec::new();
    let mut entries = client.list(request);
    while let Some(secret) = Box::pin(entries.next()).await {
        secrets.push(secret?);
    }
    Ok(secrets)
}

fn list_request(filter: &Filter) -> ListSecrets {
    let mut request = ListSecrets::default().sort_by("name").max_results(PAGE_SIZE);
    if !filter.prefix.is_empty() {
        request = request.filter("name", [&filter.prefix]);
    }
    if let Some(words) = &filter.words {
        request = request.filter("all", [words]);
    }
    if filter.include_planned_deletion {
        request = request.include_planned_deletion();
    }
    filter.tag_pairs().fold(request, |request, (key, _)| request.filter("tag-key", [key]))
}

fn search_request(filter: &Filter) -> SearchSecretsRequest {
    SearchSecretsRequest {
        name_prefix: Some(filter.prefix.clone()),
        words: filter.words.clone(),
        tag_filters: filter.tags.clone(),
        max_results: Some(PAGE_SIZE),
        accessible_only: Some(true),
        ..Default::default()
    }
}

fn has_tag(secret: &SecretDescription, (key, value): (&str, Option<&str>)) -> bool {
    let mut tags = secret.tags.iter().flatten();
    tags.any(|(its_key, its_value)| its_key == key && value.is_none_or(|value| its_value == value))
}
