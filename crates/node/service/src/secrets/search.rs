//! SearchSecrets: a single scan of a region's secrets yields one page in any sort order, and the total number of
//! matches.
//!
//! Scanning avoids maintaining a word index on every node, and also matches substrings of names. The scan runs on a
//! blocking thread. A listing by name reads only the name index, and its first page takes bounded time.
//!
//! With `accessible_only`, counts, folders and tokens are derived only from the secrets that the caller may describe. A
//! listing by name then walks as far as its page needs, and any other search scans those under its prefix.

use std::collections::BTreeMap;
use std::ops::Bound::Excluded;
use std::ops::Range;
use std::sync::Arc;

use api::console::SearchSecretsInput;
use api::responses;
use state::{NamespaceIndex, Secret, SecretUid, State};
use tasks::{FairPool, PoolLimits};
use types::{
    AccountId, ApiError, ErrorCode, KeyId, Namespace, Region, SecretName, SecretStatus, Steps, Timestamp, limits,
};

use crate::pipeline::authorize::name_ranges::NameRange;
use crate::pipeline::authorize::visible::Visible;
use crate::pipeline::authorize::{Authorized, Object, Target};
use crate::pipeline::budget::budget_exceeded;
use crate::pipeline::macros::use_case;
use crate::pipeline::secret_keys::key_of;
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};
use crate::rotation::rotate_secret::describe as describe_rotation;
use crate::rotation::status::{self, has_status};
use crate::secrets::expiring::is_expiring;
use crate::secrets::messages::status_names;
use crate::secrets::usage::{has_dependents, last_read};
use crate::secrets::walk::{COUNTED_ENTRIES, Cursor, Section, SortKey, Walk, folder_of};
use crate::secrets::{key_of_current, name_bounds};

const WORDS: usize = 8;
const TAGS: usize = 10;
const NAMES: usize = 100;
const FOLDERS: usize = 50;
const PAGE_ENTRIES: i64 = 10_000;
/// A listing by name counts the secrets in each folder only up to this total, because counting visits every name.
const COUNTED_SECRETS: usize = 10_000;
/// The states that are not [statuses](SecretStatus).
const STATES: [&str; 5] = ["rotating", "late", "failed", "not-rotating", "deleted"];
const ORDERS: [(&str, Order); 5] = [
    ("name", Order::Name),
    ("created", Order::Created),
    ("changed", Order::Changed),
    ("read", Order::Read),
    ("children", Order::Children),
];

/// Limits on concurrent scans. Each keeps a CPU busy, and an account may run only one at a time.
const SCANS: PoolLimits = PoolLimits { capacity: 2, share_percent: 50, waiters: 256 };
/// Cost of visiting a secret, excluding word matching.
const STEPS_PER_SECRET: u64 = 256;
/// Cost of comparing one tag with the tag filter.
const STEPS_PER_TAG: u64 = 16;
/// Cost of parsing an expiry date.
const STEPS_PER_DATE: u64 = 512;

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
    pub(crate) prefix: String,
    tags: Vec<String>,
    names: Option<Vec<SecretName>>,
    key: Option<String>,
    /// Any of these must apply, unless there are none.
    states: Vec<&'static str>,
    unread_days: Option<u32>,
    order: Order,
    pub(super) size: usize,
    pub(super) cursor: Option<Cursor>,
    pub(super) accessible_only: bool,
}

impl Target for Search {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        Object::Any
    }

    fn is_allowed_by_default(&self) -> bool {
        self.accessible_only
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    Name,
    Created,
    Changed,
    Read,
    /// Only the names one level down, for completion.
    Children,
}

/// A page of the matching secrets.
struct Page<'a> {
    total: usize,
    offset: usize,
    /// The page's secrets in order, preceded by the last secret of the previous page if there is one.
    secrets: Vec<&'a Arc<Secret>>,
    /// Empty except on the first page.
    folders: Vec<Folder>,
}

pub(crate) fn parse(input: SearchSecretsInput, _: &Namespace) -> Result<Search, ApiError> {
    let mut constraints = Constraints::default();
    // The longest ARN has about 600 characters.
    let words = constraints.text("words", input.words, 0..=1_024).unwrap_or_default();
    let mut text = |path, given| constraints.text(path, given, 0..=512).filter(|text: &String| !text.is_empty());
    let prefix = text("namePrefix", input.name_prefix);
    let tag = text("tag", input.tag);
    let key = text("kmsKeyId", input.kms_key_id);
    let words: Vec<String> = words.split_whitespace().map(str::to_owned).collect();
    constraints.list_length("words", Some(words.len()), 0..=WORDS);
    let mut tags = input.tag_filters.unwrap_or_default();
    let mut names = input.names.unwrap_or_default();
    for (path, list, max) in [("tagFilters", &tags, TAGS), ("names", &names, NAMES)] {
        constraints.list_length(path, Some(list.len()), 0..=max);
        constraints.each(path, list, 1..=512, None);
    }
    tags.extend(tag);
    names.sort_unstable();
    names.dedup();
    let cursor = match (input.next_token, input.previous_token) {
        (None, None) => None,
        (Some(token), None) => Some(Cursor::parse(&token, false)?),
        (None, Some(token)) => Some(Cursor::parse(&token, true)?),
        (Some(_), Some(_)) => {
            let message = "Specify either the next token or the previous token, not both.";
            return Err(ApiError::new(ErrorCode::InvalidNextToken, message));
        }
    };
    let search = Search {
        words,
        prefix: prefix.unwrap_or_default(),
        tags,
        // An invalid name matches no secret.
        names: (!names.is_empty()).then(|| names.iter().filter_map(|name| SecretName::parse(name).ok()).collect()),
        key,
        states: parse_states(input.state.as_deref(), &mut constraints),
        unread_days: constraints
            .number("unreadDays", input.unread_days, 1..=36_500)
            .and_then(|days| days.try_into().ok()),
        order: constraints.one_of("sortBy", input.sort_by.as_deref(), &ORDERS).unwrap_or(Order::Name),
        size: constraints
            .number("maxResults", input.max_results, 1..=PAGE_ENTRIES)
            .and_then(|size| size.try_into().ok())
            .unwrap_or(50),
        cursor,
        accessible_only: input.accessible_only.unwrap_or_default(),
    };
    constraints.finish()?;
    if search.order == Order::Children && (search.has_filters() || search.cursor.is_some()) {
        return Err(ApiError::validation("A listing of children accepts no page token, and no filter but the prefix."));
    }
    Ok(search)
}

fn parse_states(given: Option<&str>, constraints: &mut Constraints) -> Vec<&'static str> {
    let known = STATES.into_iter().chain(SecretStatus::ALL.map(SecretStatus::name));
    let known: Vec<_> = known.map(|state| (state, state)).collect();
    // More entries than there are states must repeat one. The rest then fails as a single entry.
    let given = given.into_iter().flat_map(|given| given.splitn(known.len(), ','));
    given.filter_map(|state| constraints.one_of("state", Some(state), &known)).collect()
}

impl Read for SearchSecrets {
    const SHOWS_ACCESS_DATES: bool = true;

    async fn act(search: Authorized<'_, Search>, ctx: &RequestContext<'_>) -> Result<SearchResults, ApiError> {
        let search = Search::clone(&search);
        let home = ctx.namespace.clone();
        let now = ctx.now;
        if search.needs_only_names() && !search.accessible_only && search.prefix.is_empty() && search.cursor.is_none() {
            return search.find(ctx.state(), &home, None, now, &ctx.work.steps);
        }
        let slot = scan_slot(ctx).await?;
        if search.order == Order::Children {
            return Box::pin(search.children(ctx)).await;
        }
        let mut accessible = None;
        if search.accessible_only {
            let visible = Visible::new(ctx, &search.prefix, true).await?;
            let folders = Walk::new(&visible, &search.prefix, &[Section::Folders]).first(FOLDERS).await?;
            let folders = folders.entries.iter().map(|folder| folder.name.to_owned()).collect();
            if search.needs_only_names() {
                return search.list_visible(&visible, folders, ctx).await;
            }
            accessible = Some(Accessible { secrets: search.visible_secrets(&visible).await?, folders });
        }
        let state = ctx.state().clone();
        let work = ctx.work.clone();
        let scan = move || (search.find(&state, &home, accessible, now, &work.steps), slot).0;
        tasks::blocking(scan).await.map_err(|_| ErrorCode::InternalService)?
    }
}

/// Waits until the account may scan. The slot is free again when the result is dropped.
pub(super) async fn scan_slot(ctx: &RequestContext<'_>) -> Result<impl Send + use<>, ApiError> {
    let slot = ctx.extension::<Searches>().0.acquire(ctx.namespace.account);
    let Ok(Ok(slot)) = tokio::time::timeout_at(ctx.deadline.into(), slot).await else {
        return Err(ApiError::new(
            ErrorCode::Throttling,
            "The node is busy with other searches. Try again in a moment.",
        ));
    };
    Ok(slot)
}

/// The secrets to which a scan is limited, and the first folders that the caller may see.
struct Accessible {
    secrets: Vec<SecretUid>,
    folders: Vec<String>,
}

impl Search {
    /// Returns whether there is a filter other than the prefix.
    fn has_filters(&self) -> bool {
        let Self { words, tags, names, key, states, unread_days, .. } = self;
        !words.is_empty()
            || !tags.is_empty()
            || names.is_some()
            || key.is_some()
            || !states.is_empty()
            || unread_days.is_some()
    }

    fn needs_only_names(&self) -> bool {
        !self.has_filters() && self.order == Order::Name
    }

    /// Lists the first children. A list that is cut ends with the last child, so that its common prefix is that of all.
    async fn children(&self, ctx: &RequestContext<'_>) -> Result<SearchResults, ApiError> {
        let visible = Visible::new(ctx, &self.prefix, self.accessible_only).await?;
        let walk = Walk::new(&visible, &self.prefix, &[Section::LiveChildren]);
        let limit = self.size.clamp(2, COUNTED_ENTRIES);
        let mut children = walk.first(limit).await?;
        if children.has_more {
            children.entries.truncate(limit - 1);
            children.entries.extend(walk.last().await?);
        }
        let folders = children.entries.iter().map(|child| child.name.to_owned()).collect();
        Ok(SearchResults { folders, ..SearchResults::default() })
    }

    async fn list_visible(
        &self,
        visible: &Visible<'_>,
        folders: Vec<String>,
        ctx: &RequestContext<'_>,
    ) -> Result<SearchResults, ApiError> {
        let walk = Walk::new(visible, &self.prefix, &[Section::Descendants]);
        let page = walk.page(self.cursor.as_ref(), self.size).await?;
        let secrets = page.run.entries.iter().filter_map(|entry| entry.secret);
        let mut rows: Vec<_> =
            secrets.clone().take(self.size).map(|secret| Row::of(secret, ctx.state(), ctx.now)).collect();
        rows.truncate(api::count_fitting(&rows, limits::PAGE_BYTES));
        let matching_folders = match (page.offset, page.total) {
            (Some(0), Some(_)) => count_folders(secrets.map(|secret| &secret.name), &self.prefix),
            (Some(0), None) => folders.iter().map(|name| Folder { name: name.clone(), count: None }).collect(),
            _ => Vec::new(),
        };
        Ok(SearchResults {
            next_token: page.next_token(rows.len()),
            secrets: rows,
            total: page.total,
            offset: page.offset,
            previous_token: page.previous_token,
            folders,
            matching_folders,
        })
    }

    /// Returns the visible secrets that have the prefix and, if names are given, one of those.
    async fn visible_secrets(&self, visible: &Visible<'_>) -> Result<Vec<SecretUid>, ApiError> {
        let ranges = match &self.names {
            Some(names) => {
                let names = names.iter().map(SecretName::as_str);
                names.filter(|name| name.starts_with(&self.prefix)).map(NameRange::exact).collect()
            }
            None => vec![NameRange::prefix(&self.prefix)],
        };
        let mut secrets = Vec::new();
        for range in ranges {
            for (_, uid) in visible.candidates(range) {
                if visible.secret(*uid).await?.is_some() {
                    secrets.push(*uid);
                }
            }
        }
        Ok(secrets)
    }

    /// Searches the `accessible` secrets, or all secrets if that is `None`.
    fn find(
        &self,
        state: &State,
        home: &Namespace,
        accessible: Option<Accessible>,
        now: Timestamp,
        steps: &Steps,
    ) -> Result<SearchResults, ApiError> {
        let Some(index) = state.namespace(home) else {
            return Ok(SearchResults { total: Some(0), offset: Some(0), ..SearchResults::default() });
        };
        let Page { total, offset, secrets, folders: matching_folders } = match &accessible {
            Some(accessible) => self.scan(index, Some(&accessible.secrets), state, now, steps)?,
            None if self.needs_only_names() => self.list(index, state),
            None => self.scan(index, None, state, now, steps)?,
        };
        let token = |secret: &Secret| Cursor::token((self.rank(secret, state), secret.name.as_str()));
        let page = secrets.get(offset.min(1)..).unwrap_or_default();
        let mut rows: Vec<_> = page.iter().map(|secret| Row::of(secret, state, now)).collect();
        rows.truncate(api::count_fitting(&rows, limits::PAGE_BYTES));
        Ok(SearchResults {
            previous_token: secrets.first().filter(|_| offset > 0).map(|secret| token(secret)),
            next_token: rows.last().filter(|_| offset + rows.len() < total).map(|row| token(&row.secret)),
            secrets: rows,
            total: Some(total),
            offset: Some(offset),
            folders: accessible.map_or_else(|| folders(index, &self.prefix), |accessible| accessible.folders),
            matching_folders,
        })
    }

    /// Returns the offset of the page and the positions of [`Page::secrets`], given the sort keys of the matches. Keys
    /// beyond the cursor may be left out.
    fn locate<'a>(&self, keys: impl Iterator<Item = SortKey<'a>>, total: usize) -> (usize, Range<usize>) {
        let offset = self.cursor.as_ref().map_or(0, |cursor| {
            let passed = keys.filter(|key| *key <= cursor.key()).count();
            if cursor.is_backward { passed.saturating_sub(self.size) } else { passed }
        });
        (offset, offset.saturating_sub(1)..total.min(offset + self.size))
    }

    fn list<'a>(&self, index: &'a NamespaceIndex, state: &'a State) -> Page<'a> {
        let entries = || names_under(index, &self.prefix);
        let total = if self.prefix.is_empty() { index.by_name.len() } else { entries().count() };
        let is_passed = |key: &SortKey<'_>| self.cursor.as_ref().is_some_and(|cursor| *key <= cursor.key());
        let (offset, window) = self.locate(entries().map(|(name, _)| (0, name.as_str())).take_while(is_passed), total);
        let secrets = entries().skip(window.start).take(window.len()).filter_map(|(_, uid)| state.secret(*uid));
        let folders = if offset > 0 {
            Vec::new()
        } else if total <= COUNTED_SECRETS {
            count_folders(entries().map(|(name, _)| name), &self.prefix)
        } else {
            folders(index, &self.prefix).into_iter().map(|name| Folder { name, count: None }).collect()
        };
        Page { total, offset, secrets: secrets.collect(), folders }
    }

    fn scan<'a>(
        &self,
        index: &NamespaceIndex,
        accessible: Option<&[SecretUid]>,
        state: &'a State,
        now: Timestamp,
        steps: &Steps,
    ) -> Result<Page<'a>, ApiError> {
        let candidates: Box<dyn Iterator<Item = &SecretUid>> = match (&self.names, accessible) {
            (_, Some(uids)) => Box::new(uids.iter()),
            (Some(names), None) => Box::new(names.iter().filter_map(|name| index.by_name.get(name))),
            // Creation order matches the order of secrets in the state.
            (None, None) if self.prefix.is_empty() => Box::new(index.by_creation.iter()),
            (None, None) => Box::new(names_under(index, &self.prefix).map(|(_, uid)| uid)),
        };
        let mut matches: Vec<(SortKey<'a>, &'a Arc<Secret>)> = Vec::new();
        for secret in candidates.filter_map(|uid| state.secret(*uid)) {
            steps.take(STEPS_PER_SECRET);
            if self.matches_filters(secret, state, now, steps) {
                matches.push(((self.rank(secret, state), secret.name.as_str()), secret));
            }
            if steps.is_exhausted() {
                return Err(budget_exceeded());
            }
        }
        let total = matches.len();
        let (offset, window) = self.locate(matches.iter().map(|(key, _)| *key), total);
        let names = matches.iter().map(|(_, secret)| &secret.name);
        let folders = if offset > 0 { Vec::new() } else { count_folders(names, &self.prefix) };
        // Two selections isolate the page in linear time, so that only the page is sorted.
        if window.end < total {
            matches.select_nth_unstable_by_key(window.end, |(key, _)| *key);
            matches.truncate(window.end);
        }
        if window.start > 0 {
            matches.select_nth_unstable_by_key(window.start, |(key, _)| *key);
            matches.drain(..window.start);
        }
        matches.sort_unstable_by_key(|(key, _)| *key);
        Ok(Page { total, offset, secrets: matches.into_iter().map(|(_, secret)| secret).collect(), folders })
    }

    /// Returns a rank that is lower for newer dates.
    fn rank(&self, secret: &Secret, state: &State) -> u64 {
        let date = match self.order {
            Order::Name | Order::Children => return 0,
            Order::Created => secret.created,
            Order::Changed => secret.last_changed,
            Order::Read => last_read(secret, state).unwrap_or_default(),
        };
        u64::MAX - date.as_millis()
    }

    fn matches_filters(&self, secret: &Secret, state: &State, now: Timestamp, steps: &Steps) -> bool {
        let has = |text: &str, word: &str| has(text, word, steps);
        let tags = || secret.tags.iter().flatten();
        let has_pair = |key: &str, value: &str, word: &str| {
            steps.take(STEPS_PER_TAG + (key.len() + value.len()) as u64);
            has(&[key, "=", value].concat(), word)
        };
        let has_word = |word: &String| {
            has(secret.name.as_str(), word)
                || secret.description.as_ref().is_some_and(|text| has(text, word))
                || tags().any(|tag| has(&tag.key, word) || has(&tag.value, word))
                || (word.contains('=') && tags().any(|tag| has_pair(&tag.key, &tag.value, word)))
                || (word.starts_with("arn:") && secret.arn.as_str().starts_with(word.as_str()))
                || secret.rotation.as_ref().is_some_and(|rotation| rotation.enabled && *rotation.function == **word)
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
        let is_in = |wanted: &&str| match (*wanted, SecretStatus::from_name(wanted)) {
            (_, Some(SecretStatus::Expiring)) => {
                let verdict = is_expiring(secret, now);
                steps.take(STEPS_PER_TAG * tags().count() as u64 + verdict.map_or(0, |_| STEPS_PER_DATE));
                verdict == Some(true)
            }
            (_, Some(status)) => has_status(secret, status, state, now),
            ("deleted", None) => secret.is_scheduled_for_deletion(),
            ("rotating", None) => rotation_state(secret, state, now) != "not-rotating",
            (_, None) => rotation_state(secret, state, now) == *wanted,
        };
        // Only the day of the last access is recorded, not the time.
        let is_unread = |days: u32| {
            last_read(secret, state).map_or(secret.created, |day| day.plus_days(1)).plus_days(days) <= now
                && !has_dependents(secret, state)
        };
        // The current value can still be encrypted under a key that the secret is no longer configured with.
        let uses_key = |id: &String| {
            let Ok(id) = id.parse::<KeyId>() else { return false };
            key_of(secret, state).into_iter().chain(key_of_current(secret, state)).any(|key| key.id == id)
        };
        secret.name.as_str().starts_with(&self.prefix)
            && self.words.iter().all(has_word)
            && self.tags.iter().all(has_tag)
            && self.unread_days.is_none_or(is_unread)
            && (self.states.is_empty() || self.states.iter().any(is_in))
            && self.key.as_ref().is_none_or(uses_key)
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

/// Summarizes the statuses of a secret's rotation in one word.
fn rotation_state(secret: &Secret, state: &State, now: Timestamp) -> &'static str {
    let has = |status| has_status(secret, status, state, now);
    if secret.rotation.as_ref().is_none_or(|rotation| !rotation.enabled) {
        "not-rotating"
    } else if has(SecretStatus::Failing) || has(SecretStatus::HalfApplied) || status::has_failed_test(secret, state) {
        "failed"
    } else if has(SecretStatus::Overdue) {
        "late"
    } else {
        "rotating"
    }
}

/// Returns the entries of the name index that start with `prefix`, in order.
fn names_under<'a>(
    index: &'a NamespaceIndex,
    prefix: &str,
) -> impl Iterator<Item = (&'a SecretName, &'a SecretUid)> + use<'a> {
    name_bounds(Some(prefix)).into_iter().flat_map(move |bounds| index.by_name.range(bounds))
}

/// Counts the `names` in each of the first few folders under `prefix`. The names can be in any order.
fn count_folders<'a>(names: impl Iterator<Item = &'a SecretName>, prefix: &str) -> Vec<Folder> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for folder in names.filter_map(|name| folder_of(name.as_str(), prefix)) {
        *counts.entry(folder).or_default() += 1;
        if counts.len() > FOLDERS {
            counts.pop_last();
        }
    }
    counts.into_iter().map(|(name, count)| Folder { name: name.to_owned(), count: Some(count) }).collect()
}

/// Returns the first few folders under `prefix`, that is, the distinct name prefixes up to the next slash. Each folder
/// takes one lookup, regardless of its size.
fn folders(index: &NamespaceIndex, prefix: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut steps = 0;
    let Some((mut from, until)) = name_bounds(Some(prefix)) else { return found };
    while found.len() < FOLDERS && steps < 100 * FOLDERS {
        let Some((name, _)) = index.by_name.range((from, until.clone())).next() else { break };
        let dir = folder_of(name.as_str(), prefix);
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
    pub(crate) total: Option<usize>,
    pub(crate) folders: Vec<String>,
    pub(crate) next_token: Option<String>,
    pub(crate) offset: Option<usize>,
    pub(crate) previous_token: Option<String>,
    pub(crate) matching_folders: Vec<Folder>,
}

pub(crate) struct Folder {
    pub(crate) name: String,
    pub(crate) count: Option<usize>,
}

pub(crate) struct Row {
    pub(crate) secret: Arc<Secret>,
    last_read: Option<Timestamp>,
    has_dependents: bool,
    next_rotation: Option<Timestamp>,
    rotation_state: &'static str,
    primary_region: Option<Region>,
    statuses: Vec<SecretStatus>,
    last_rotated: Option<Timestamp>,
    retired: Option<Timestamp>,
}

impl Row {
    pub(super) fn of(secret: &Arc<Secret>, state: &State, now: Timestamp) -> Self {
        Self {
            secret: secret.clone(),
            last_read: last_read(secret, state),
            has_dependents: has_dependents(secret, state),
            next_rotation: describe_rotation(secret).and_then(|rotation| rotation.next_rotation_date),
            rotation_state: rotation_state(secret, state, now),
            primary_region: state.primary_region(secret).filter(|_| state.is_replica(secret)).cloned(),
            statuses: status::statuses(secret, state, now),
            last_rotated: status::last_rotated(secret, state),
            retired: state.retirement(status::primary_of(secret, state).uid).and_then(|retirement| retirement.retired),
        }
    }
}

responses! {
    SearchResults: |found| {
        "Secrets": found.secrets,
        "TotalCount": found.total,
        "Folders": found.folders,
        "NextToken": found.next_token,
        "Offset": found.offset,
        "PreviousToken": found.previous_token,
        "MatchingFolders": found.matching_folders,
    }
    Folder: |folder| {
        "Name": folder.name,
        "SecretCount": folder.count,
    }
    Row: |row| {
        "Name": row.secret.name,
        "Description": row.secret.description,
        "Tags": row.secret.tags,
        "LastChangedDate": row.secret.last_changed,
        "LastAccessedDate": row.last_read,
        "DeletionDate": row.secret.deletion.as_ref().map(|deletion| deletion.due),
        "NextRotationDate": row.next_rotation,
        "RotationState": row.rotation_state,
        "PrimaryRegion": row.primary_region,
        "HasDependents": row.has_dependents.then_some(true),
        "Arn": row.secret.arn,
        "Statuses": status_names(&row.statuses),
        "ValueDate": status::value_date(&row.secret),
        "Rotator": row.secret.rotation.as_ref().and_then(|rotation| rotation.function.rsplit(':').next()),
        "LastRotatedDate": row.last_rotated,
        "RetiredDate": row.retired,
    }
}
