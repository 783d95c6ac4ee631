//! SearchSecrets: a single scan of a region's secrets yields one page in any sort order, and the total number of
//! matches.
//!
//! Scanning avoids maintaining a word index on every node, and also matches substrings of names. The scan runs on a
//! blocking thread. An unfiltered listing by name needs no scan.

use std::collections::BTreeMap;
use std::ops::Bound::Excluded;
use std::sync::Arc;

use api::console::SearchSecretsInput;
use api::responses;
use state::{NamespaceIndex, RotationResult, Secret, State};
use tasks::{FairPool, PoolLimits};
use types::{AccountId, ApiError, ErrorCode, Namespace, Region, SecretName, Steps, Timestamp};

use crate::pipeline::authorize::Authorized;
use crate::pipeline::budget::budget_exceeded;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};
use crate::rotation::rotate_secret::describe as describe_rotation;
use crate::secrets::{key_of, name_bounds};

const WORDS: usize = 8;
const FOLDERS: usize = 50;
const STATES: [&str; 5] = ["rotating", "late", "failed", "not-rotating", "deleted"];
const ORDERS: [(&str, Order); 4] =
    [("name", Order::Name), ("created", Order::Created), ("changed", Order::Changed), ("read", Order::Read)];

/// Limits on concurrent scans. Each keeps a CPU busy, and an account may run only one at a time.
const SCANS: PoolLimits = PoolLimits { capacity: 2, share_percent: 50, waiters: 256 };
/// Cost of visiting a secret, excluding word matching.
const STEPS_PER_SECRET: u64 = 256;
/// Cost of comparing one tag with the tag filter.
const STEPS_PER_TAG: u64 = 16;

/// The slots for scans, shared fairly between accounts.
pub(crate) struct Searches(pub(crate) FairPool<AccountId>);

impl Default for Searches {
    fn default() -> Self {
        Self(FairPool::new(SCANS))
    }
}

use_case! {
    /// Searches and counts secrets.
    SearchSecrets(SearchSecretsInput => Search) -> SearchResults = parse, action = ListSecrets;
}

#[derive(Clone)]
pub(crate) struct Search {
    words: Vec<String>,
    prefix: String,
    tag: Option<String>,
    key: Option<String>,
    state: Option<&'static str>,
    unread_days: Option<u32>,
    order: Order,
    size: usize,
    after: Option<SortKey>,
}

no_resource!(Search);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    Name,
    Created,
    Changed,
    Read,
}

/// A secret's sort key: a rank that is lower for newer dates, then the name.
type SortKey = (u64, SecretName);

fn parse(input: SearchSecretsInput, _: &Namespace) -> Result<Search, ApiError> {
    let mut constraints = Constraints::default();
    let mut text = |path, given| constraints.text(path, given, 0..=512).filter(|text: &String| !text.is_empty());
    let (words, prefix) = (text("words", input.words).unwrap_or_default(), text("namePrefix", input.name_prefix));
    let (tag, key) = (text("tag", input.tag), text("kmsKeyId", input.kms_key_id));
    let words: Vec<String> = words.split_whitespace().map(str::to_owned).collect();
    constraints.list_length("words", Some(words.len()), 0..=WORDS);
    let place = |token: String| {
        let parts = token.split_once(':').and_then(|(rank, name)| rank.parse().ok().zip(SecretName::parse(name).ok()));
        parts.ok_or_else(|| ApiError::new(ErrorCode::InvalidNextToken, "The next token is not valid for a search."))
    };
    let search = Search {
        words,
        prefix: prefix.unwrap_or_default(),
        tag,
        key,
        state: constraints.one_of("state", input.state.as_deref(), &STATES.map(|state| (state, state))),
        unread_days: constraints
            .number("unreadDays", input.unread_days, 1..=36_500)
            .and_then(|days| days.try_into().ok()),
        order: constraints.one_of("sortBy", input.sort_by.as_deref(), &ORDERS).unwrap_or(Order::Name),
        size: constraints
            .number("maxResults", input.max_results, 1..=100)
            .and_then(|size| size.try_into().ok())
            .unwrap_or(50),
        after: input.next_token.map(place).transpose()?,
    };
    constraints.finish().map(|()| search)
}

impl Read for SearchSecrets {
    const SHOWS_ACCESS_DATES: bool = true;

    async fn act(search: Authorized<'_, Search>, ctx: &RequestContext<'_>) -> Result<SearchResults, ApiError> {
        let (search, state, home, now) = (Search::clone(&search), ctx.state().clone(), ctx.namespace.clone(), ctx.now);
        if search.is_unfiltered() {
            return search.find(&state, &home, now, &ctx.work.steps);
        }
        let slot =
            tokio::time::timeout_at(ctx.deadline.into(), ctx.extension::<Searches>().0.acquire(home.account)).await;
        let Ok(Ok(slot)) = slot else {
            return Err(ApiError::new(ErrorCode::Throttling, "The node is busy with other searches."));
        };
        let work = ctx.work.clone();
        let found = tasks::blocking(move || (search.find(&state, &home, now, &work.steps), slot).0).await;
        found.map_err(|_| ErrorCode::InternalService)?
    }
}

impl Search {
    /// Returns whether this is an unfiltered listing sorted by name.
    fn is_unfiltered(&self) -> bool {
        let Self { words, prefix, tag, key, state, unread_days, order, .. } = self;
        words.is_empty()
            && prefix.is_empty()
            && tag.is_none()
            && key.is_none()
            && state.is_none()
            && unread_days.is_none()
            && *order == Order::Name
    }

    fn find(&self, state: &State, home: &Namespace, now: Timestamp, steps: &Steps) -> Result<SearchResults, ApiError> {
        let Some(index) = state.namespace(home) else { return Ok(SearchResults::default()) };
        let (mut first, mut total) = (BTreeMap::<(u64, &SecretName), &Arc<Secret>>::new(), 0);
        let after = self.after.as_ref().map(|(rank, name)| (*rank, name));
        if self.is_unfiltered() {
            let from = after.map_or(std::ops::Bound::Unbounded, |(_, name)| Excluded(name.clone()));
            let next =
                index.by_name.range((from, std::ops::Bound::Unbounded)).filter_map(|(_, uid)| state.secret(*uid));
            (first, total) =
                (next.take(self.size + 1).map(|secret| ((0, &secret.name), secret)).collect(), index.by_name.len());
        } else {
            // Scan in creation order, which matches the order of secrets in the state.
            for secret in index.by_creation.iter().filter_map(|uid| state.secret(*uid)) {
                steps.take(STEPS_PER_SECRET);
                let is_wanted = self.matches_filters(secret, state, now, steps);
                if steps.is_exhausted() {
                    return Err(budget_exceeded());
                }
                if !is_wanted {
                    continue;
                }
                total += 1;
                let (place, is_full) = ((self.rank(secret), &secret.name), first.len() > self.size);
                if after.is_none_or(|after| place > after)
                    && !(is_full && first.last_key_value().is_some_and(|(last, _)| *last < place))
                {
                    first.insert(place, secret);
                    if is_full {
                        first.pop_last();
                    }
                }
            }
        }
        let last = first.keys().nth(self.size - 1).filter(|_| first.len() > self.size);
        Ok(SearchResults {
            next_token: last.map(|(rank, name)| format!("{rank}:{name}")),
            secrets: first.values().take(self.size).map(|secret| Row::of(secret, state, now)).collect(),
            total,
            folders: folders(index, &self.prefix),
        })
    }

    fn rank(&self, secret: &Secret) -> u64 {
        let date = match self.order {
            Order::Name => return 0,
            Order::Created => secret.created,
            Order::Changed => secret.last_changed,
            Order::Read => secret.last_accessed.unwrap_or_default(),
        };
        u64::MAX - date.as_millis()
    }

    fn matches_filters(&self, secret: &Secret, state: &State, now: Timestamp, steps: &Steps) -> bool {
        let has = |text: &str, word: &str| has(text, word, steps);
        let tags = || secret.tags.iter().flatten();
        let has_word = |word: &String| {
            has(secret.name.as_str(), word)
                || secret.description.as_ref().is_some_and(|text| has(text, word))
                || tags().any(|tag| has(&tag.key, word) || has(&tag.value, word))
        };
        // A tag key may itself contain an equals sign.
        let has_tag = |wanted: &String| {
            tags().any(|tag| {
                steps.take(STEPS_PER_TAG);
                wanted
                    .strip_prefix(&*tag.key)
                    .is_some_and(|rest| rest.is_empty() || rest.strip_prefix('=') == Some(&tag.value))
            })
        };
        let is_in = |wanted: &str| match (wanted, rotation_state(secret, state, now)) {
            ("deleted", _) => secret.is_scheduled_for_deletion(),
            ("rotating", found) => found != "not-rotating",
            (_, found) => found == wanted,
        };
        // Only the day of the last access is recorded, not the time.
        let is_unread =
            |days: u32| secret.last_accessed.map_or(secret.created, |day| day.plus_days(1)).plus_days(days) <= now;
        secret.name.as_str().starts_with(&self.prefix)
            && self.words.iter().all(has_word)
            && self.tag.as_ref().is_none_or(has_tag)
            && self.unread_days.is_none_or(is_unread)
            && self.state.is_none_or(is_in)
            && self.key.as_ref().is_none_or(|id| key_of(secret, state).is_some_and(|key| key.id.to_string() == *id))
    }
}

/// Returns whether `text` contains `word`, ignoring ASCII case. Each byte comparison costs one step.
fn has(text: &str, word: &str, steps: &Steps) -> bool {
    let mut comparisons = 1;
    let is_found = text.as_bytes().windows(word.len()).any(|part| {
        let same = part.iter().zip(word.as_bytes()).take_while(|(one, other)| one.eq_ignore_ascii_case(other)).count();
        comparisons += same + 1;
        same == word.len()
    });
    steps.take(comparisons as u64);
    is_found
}

fn rotation_state(secret: &Secret, state: &State, now: Timestamp) -> &'static str {
    let Some(rotation) = describe_rotation(secret).filter(|rotation| rotation.enabled) else { return "not-rotating" };
    let job = state.rotation_job(secret.uid);
    if job.is_some_and(|job| job.ended.map_or(job.failures > 0, |(_, result)| result == RotationResult::Failed)) {
        return "failed";
    }
    if rotation.next_rotation_date.is_some_and(|due| due < now) { "late" } else { "rotating" }
}

/// Returns the first few folders under `prefix`, that is, the distinct name prefixes up to the next slash. Each folder
/// takes one lookup, regardless of its size.
fn folders(index: &NamespaceIndex, prefix: &str) -> Vec<String> {
    let (mut found, mut steps) = (Vec::new(), 0);
    let Some((mut from, until)) = name_bounds(Some(prefix)) else { return found };
    while found.len() < FOLDERS && steps < 100 * FOLDERS {
        let Some((name, _)) = index.by_name.range((from, until.clone())).next() else { break };
        let end = name.as_str().get(prefix.len()..).and_then(|rest| rest.find('/'));
        let dir = end.map(|end| &name.as_str()[..=prefix.len() + end]);
        from = match dir.and_then(|dir| name_bounds(Some(dir))) {
            Some((_, std::ops::Bound::Included(last))) => Excluded(last),
            _ => Excluded(name.clone()),
        };
        found.extend(dir.map(str::to_owned));
        steps += 1;
    }
    found
}

#[derive(Default)]
pub(crate) struct SearchResults {
    pub(crate) secrets: Vec<Row>,
    pub(crate) total: usize,
    pub(crate) folders: Vec<String>,
    pub(crate) next_token: Option<String>,
}

pub(crate) struct Row {
    pub(crate) secret: Arc<Secret>,
    next_rotation: Option<Timestamp>,
    rotation_state: &'static str,
    primary_region: Option<Region>,
}

impl Row {
    fn of(secret: &Arc<Secret>, state: &State, now: Timestamp) -> Self {
        Self {
            secret: secret.clone(),
            next_rotation: describe_rotation(secret).and_then(|rotation| rotation.next_rotation_date),
            rotation_state: rotation_state(secret, state, now),
            primary_region: state.primary_region(secret).filter(|_| state.is_replica(secret)).cloned(),
        }
    }
}

responses! {
    SearchResults: |found| {
        "Secrets": found.secrets,
        "TotalCount": found.total,
        "Folders": found.folders,
        "NextToken": found.next_token,
    }
    Row: |row| {
        "Name": row.secret.name,
        "Description": row.secret.description,
        "Tags": row.secret.tags,
        "LastChangedDate": row.secret.last_changed,
        "LastAccessedDate": row.secret.last_accessed,
        "DeletionDate": row.secret.deletion.as_ref().map(|deletion| deletion.due),
        "NextRotationDate": row.next_rotation,
        "RotationState": row.rotation_state,
        "PrimaryRegion": row.primary_region,
    }
}
