//! Walks the visible secrets under a prefix in name order, and stops as soon as it has enough.
//!
//! Pages, counts and offsets are all walks with a limit, so their cost does not grow with the folder. The exception is
//! finding subfolders among secrets, which reads the names between them but authorizes none.

use std::sync::Arc;

use state::Secret;
use types::{ApiError, ErrorCode, SecretName};

use crate::pipeline::authorize::name_ranges::NameRange;
use crate::pipeline::authorize::visible::Visible;

/// Counting stops after this many entries.
pub(super) const COUNTED_ENTRIES: usize = 1_000;
/// A walk stops early if its resource policies exceed this size for each entry that it may return.
const POLICY_BYTES_PER_ENTRY: usize = 1 << 10;

/// An entry's sort key: a rank, then the name.
pub(super) type SortKey<'a> = (u64, &'a str);

/// A position between two pages, just after the entry with this sort key. That entry need not exist any more.
#[derive(Clone)]
pub(super) struct Cursor {
    rank: u64,
    name: SecretName,
    /// Whether the requested page ends at this position instead of starting there.
    pub(super) is_backward: bool,
}

impl Cursor {
    pub(super) fn parse(token: &str, is_backward: bool) -> Result<Self, ApiError> {
        let parts = token.split_once(':').and_then(|(rank, name)| rank.parse().ok().zip(SecretName::parse(name).ok()));
        let invalid = || ApiError::new(ErrorCode::InvalidNextToken, "The page token is not valid for a search.");
        parts.map(|(rank, name)| Self { rank, name, is_backward }).ok_or_else(invalid)
    }

    pub(super) fn token((rank, name): SortKey<'_>) -> String {
        format!("{rank}:{name}")
    }

    pub(super) fn key(&self) -> SortKey<'_> {
        (self.rank, self.name.as_str())
    }
}

/// A kind of entries, in name order.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Section {
    /// The secrets at any depth.
    Descendants,
    /// The folders one level down.
    Folders,
    /// The secrets that are in no such folder.
    Secrets,
    /// Both of those, ignoring the secrets that are scheduled for deletion.
    LiveChildren,
}

/// A secret, or a folder with at least one visible secret.
pub(super) struct Entry<'a> {
    rank: u64,
    pub(super) name: &'a str,
    /// `None` for a folder.
    pub(super) secret: Option<&'a Arc<Secret>>,
}

impl<'a> Entry<'a> {
    const fn key(&self) -> SortKey<'a> {
        (self.rank, self.name)
    }
}

/// Consecutive entries.
#[derive(Default)]
pub(super) struct Run<'a> {
    pub(super) entries: Vec<Entry<'a>>,
    pub(super) has_more: bool,
}

impl Run<'_> {
    /// Returns the number of entries, unless the walk has stopped before the end.
    fn count(&self) -> Option<usize> {
        (!self.has_more).then_some(self.entries.len())
    }
}

/// A page of a listing. A count is `None` if counting has stopped early.
pub(super) struct Page<'a> {
    /// The page's entries, followed by those that were only counted.
    pub(super) run: Run<'a>,
    pub(super) offset: Option<usize>,
    pub(super) total: Option<usize>,
    pub(super) previous_token: Option<String>,
}

impl Page<'_> {
    /// Returns the token for the entries after the first `shown`, if there are any.
    pub(super) fn next_token(&self, shown: usize) -> Option<String> {
        let Run { entries, has_more } = &self.run;
        let last = entries.iter().take(shown).next_back()?;
        (*has_more || shown < entries.len()).then(|| Cursor::token(last.key()))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Forward,
    Backward,
}

/// A listing. An entry's rank is the position of its section.
pub(super) struct Walk<'w, 'a> {
    visible: &'w Visible<'a>,
    prefix: &'w str,
    sections: &'static [Section],
}

impl<'w, 'a> Walk<'w, 'a> {
    /// `prefix` must start with the prefix of `visible`.
    pub(super) const fn new(visible: &'w Visible<'a>, prefix: &'w str, sections: &'static [Section]) -> Self {
        Self { visible, prefix, sections }
    }

    /// Returns up to `limit` entries from the start.
    pub(super) async fn first(&self, limit: usize) -> Result<Run<'a>, ApiError> {
        self.run(None, Direction::Forward, limit).await
    }

    pub(super) async fn last(&self) -> Result<Option<Entry<'a>>, ApiError> {
        Ok(self.run(None, Direction::Backward, 1).await?.entries.pop())
    }

    pub(super) async fn page(&self, cursor: Option<&Cursor>, size: usize) -> Result<Page<'a>, ApiError> {
        let mut after = cursor.map(Cursor::key);
        if cursor.is_some_and(|cursor| cursor.is_backward) {
            let passed = self.run(after, Direction::Backward, size + 1).await?;
            let is_first_page = passed.count().is_some_and(|count| count <= size);
            after = passed.entries.last().filter(|_| !is_first_page).map(Entry::key);
        }
        let before = match after {
            Some(_) => self.run(after, Direction::Backward, COUNTED_ENTRIES).await?,
            None => Run::default(),
        };
        let run = self.run(after, Direction::Forward, size.max(COUNTED_ENTRIES)).await?;
        let offset = before.count();
        let total = offset.zip(run.count()).map(|(before, rest)| before + rest);
        let previous_token = before.entries.first().map(|entry| Cursor::token(entry.key()));
        Ok(Page { run, offset, total, previous_token })
    }

    /// Walks from the position just after `from`, or from either end.
    async fn run(&self, from: Option<SortKey<'_>>, direction: Direction, limit: usize) -> Result<Run<'a>, ApiError> {
        let mut sections: Vec<(u64, Section)> = (0..).zip(self.sections.iter().copied()).collect();
        if direction == Direction::Backward {
            sections.reverse();
        }
        let max_policy_bytes = limit.max(COUNTED_ENTRIES).saturating_mul(POLICY_BYTES_PER_ENTRY);
        let mut policy_bytes = 0;
        let mut entries = Vec::new();
        for (rank, section) in sections {
            let Some(mut range) = self.remaining(rank, section, from, direction) else { continue };
            let mut candidates = self.visible.candidates(range.clone());
            while let Some((name, uid)) = match direction {
                Direction::Forward => candidates.next(),
                Direction::Backward => candidates.next_back(),
            } {
                self.visible.pace().await?;
                let folder = self.folder_of(name.as_str(), section);
                let other_section = if folder.is_some() { Section::Secrets } else { Section::Folders };
                if section != other_section {
                    let Some(secret) = self.visible.secret(*uid).await? else { continue };
                    if section == Section::LiveChildren && secret.is_scheduled_for_deletion() {
                        continue;
                    }
                    if entries.len() == limit || policy_bytes > max_policy_bytes {
                        return Ok(Run { entries, has_more: true });
                    }
                    policy_bytes += self.visible.policy_bytes(secret);
                    let name = folder.unwrap_or(name.as_str());
                    entries.push(Entry { rank, name, secret: folder.is_none().then_some(secret) });
                }
                if let Some(passed) = folder.map(NameRange::prefix) {
                    match direction {
                        Direction::Forward => range.start = passed.end,
                        Direction::Backward => range.end = passed.start,
                    }
                    candidates = self.visible.candidates(range.clone());
                }
            }
        }
        Ok(Run { entries, has_more: false })
    }

    /// Returns the names that a walk has left in a section, or `None` if it starts beyond the section.
    fn remaining(
        &self,
        rank: u64,
        section: Section,
        from: Option<SortKey<'_>>,
        direction: Direction,
    ) -> Option<NameRange> {
        let mut range = NameRange::prefix(self.prefix);
        let Some((from_rank, name)) = from else { return Some(range) };
        if from_rank != rank {
            return ((from_rank < rank) == (direction == Direction::Forward)).then_some(range);
        }
        let passed = self.folder_of(name, section).map_or_else(|| NameRange::exact(name), NameRange::prefix);
        match direction {
            Direction::Forward => range.start = range.start.max(passed.end),
            Direction::Backward => range.end = range.end.min(passed.end),
        }
        Some(range)
    }

    fn folder_of<'n>(&self, name: &'n str, section: Section) -> Option<&'n str> {
        if section == Section::Descendants { None } else { folder_of(name, self.prefix) }
    }
}

/// Returns the folder directly under `prefix` that contains `name`, if there is one.
pub(super) fn folder_of<'a>(name: &'a str, prefix: &str) -> Option<&'a str> {
    let end = name.strip_prefix(prefix)?.find('/')?;
    name.get(..=prefix.len() + end)
}
