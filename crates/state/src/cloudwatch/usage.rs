//! Usage: the time for which secrets were stored, and the calls, by month.
//!
//! No clock ticks for it. A secret is stored in *stretches*. One ends when the secret is marked for deletion, is removed
//! or gets other tags, and is added to the sums then. A report adds the stretches that are still open.
//!
//! Prices and the kind of the free trial are no part of the state, so the sums have the time after each kind of trial.

use std::sync::Arc;

use types::{AccountId, Month, Namespace, Region, Timestamp, limits};

use super::{Monitoring, before_regions};
use crate::secrets::secret::{Secret, SecretUid};
use crate::state::State;
use crate::store::table::Stored;

/// The sums of an account's month, grouped in one way.
#[derive(Clone, PartialEq, Eq)]
pub struct Usage {
    /// Number of the record.
    pub uid: u64,
    /// The month.
    pub month: Month,
    /// The account.
    pub account: AccountId,
    /// The way of grouping.
    pub group: UsageGroup,
    /// The rows in the order of their names and regions.
    pub rows: Vec<UsageRow>,
}

/// Ways of grouping usage.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum UsageGroup {
    /// All of it, in rows without a name.
    All,
    /// Calls by the ARN of their user or role.
    Principal,
    /// The secrets that have a tag with this key, and the calls on them, by its value.
    Tag(Arc<str>),
}

/// A row of usage.
#[derive(Clone, PartialEq, Eq)]
pub struct UsageRow {
    /// The principal, or the value of the tag; [`UsageRow::OTHER`] for all that came when the rows were used up.
    pub name: Arc<str>,
    /// The region.
    pub region: Region,
    /// The sums.
    pub amounts: UsageAmounts,
}

/// Time of storage, and calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UsageAmounts {
    /// Milliseconds for which secrets were stored.
    pub stored_millis: u64,
    /// The part of these after the trial of each secret.
    pub after_own_trial_millis: u64,
    /// The part of these after the trial of the account.
    pub after_account_trial_millis: u64,
    /// Number of the calls.
    pub calls: u64,
}

/// The start of a secret's open stretch, where that is not its creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stretch {
    /// The secret or the replica.
    pub secret: SecretUid,
    /// The start.
    pub since: Timestamp,
}

/// The start of an account's trial. It is written down before the account's first secret can be gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trial {
    /// The account.
    pub account: AccountId,
    /// Time when its first secret was made.
    pub began: Timestamp,
}

impl UsageRow {
    /// Name of the row for all that has none of its own. No tag and no ARN has parentheses.
    pub const OTHER: &'static str = "(other)";
}

impl UsageAmounts {
    /// Adds other sums to these.
    pub const fn add(&mut self, other: Self) {
        self.stored_millis = self.stored_millis.saturating_add(other.stored_millis);
        self.after_own_trial_millis = self.after_own_trial_millis.saturating_add(other.after_own_trial_millis);
        self.after_account_trial_millis =
            self.after_account_trial_millis.saturating_add(other.after_account_trial_millis);
        self.calls = self.calls.saturating_add(other.calls);
    }

    /// The sums without a part of them.
    #[must_use]
    pub const fn without(self, part: Self) -> Self {
        Self {
            stored_millis: self.stored_millis.saturating_sub(part.stored_millis),
            after_own_trial_millis: self.after_own_trial_millis.saturating_sub(part.after_own_trial_millis),
            after_account_trial_millis: self.after_account_trial_millis.saturating_sub(part.after_account_trial_millis),
            calls: self.calls.saturating_sub(part.calls),
        }
    }
}

impl Monitoring {
    /// The sums of a month, by account, without the stretches that are open.
    pub fn usage_of(&self, month: Month) -> impl Iterator<Item = &Arc<Usage>> {
        let first = AccountId::from_number(0).map(|account| (month, account, UsageGroup::All));
        let behind = first.into_iter().flat_map(|first| self.usage.range(first..));
        behind.map(|(_, usage)| usage).take_while(move |usage| usage.month == month)
    }

    /// Returns whether an account's month has as many keys of tags as may be.
    pub fn has_no_room_for_tags(&self, month: Month, account: AccountId) -> bool {
        let behind = self.usage.range((month, account, UsageGroup::Tag("".into()))..);
        let keys = behind.take_while(|(_, usage)| usage.month == month && usage.account == account);
        keys.count() >= limits::USAGE_TAG_KEYS
    }
}

impl State {
    /// Time when the first secret of an account was made; `None` before that.
    pub fn trial_began(&self, account: AccountId) -> Option<Timestamp> {
        if let Some(trial) = self.monitoring.trials.get(&account) {
            return Some(trial.began);
        }
        let behind = self.namespaces.range(before_regions(account)?..);
        let regions = behind.take_while(|(namespace, _)| namespace.account == account);
        regions.filter_map(|(_, index)| self.secret(*index.by_creation.get_min()?)).map(|first| first.created).min()
    }

    /// The part of a secret's open stretch that is in a month, if the stretch ended at `until`. `trial_began` is that
    /// of its account.
    pub fn open_stretch(
        &self,
        secret: &Secret,
        month: Month,
        trial_began: Timestamp,
        until: Timestamp,
    ) -> UsageAmounts {
        if secret.is_scheduled_for_deletion() {
            return UsageAmounts::default();
        }
        let since = self.monitoring.stretches.get(&secret.uid).map_or(secret.created, |stretch| stretch.since);
        let after_trial = |began: Timestamp| month.overlap_ms(since.max(began.plus_days(limits::TRIAL_DAYS)), until);
        UsageAmounts {
            stored_millis: month.overlap_ms(since, until),
            after_own_trial_millis: after_trial(secret.created),
            after_account_trial_millis: after_trial(trial_began),
            calls: 0,
        }
    }

    /// Ends the stretches of a secret and its replicas, if `next` is charged in another way.
    pub(crate) fn follow_usage(&mut self, next: &Secret) {
        let is_changed = |before: &&Arc<Secret>| {
            before.tags != next.tags || before.is_scheduled_for_deletion() != next.is_scheduled_for_deletion()
        };
        let Some(before) = self.secrets.get(&next.uid).filter(is_changed) else { return };
        let replicas = self.replicas_of(next.uid).filter_map(|replica| self.replicas.shown.get(&replica.uid));
        for secret in replicas.chain([before]).cloned().collect::<Vec<_>>() {
            self.end_stretch(&secret);
            if !next.is_scheduled_for_deletion() {
                self.begin_stretch(secret.uid);
            }
        }
    }

    /// Lets the open stretch of a secret begin now.
    pub(crate) fn begin_stretch(&mut self, secret: SecretUid) {
        if self.is_monitored() {
            self.monitoring.stretches.put(Stretch { secret, since: self.time });
        }
    }

    /// Adds the open stretch of a secret to the sums.
    pub(crate) fn end_stretch(&mut self, secret: &Secret) {
        if !self.is_monitored() || secret.is_scheduled_for_deletion() {
            return;
        }
        let home = &secret.namespace;
        let began = self.trial_began(home.account).map_or(secret.created, |began| began.min(secret.created));
        if !self.monitoring.trials.contains_key(&home.account) {
            self.monitoring.trials.put(Trial { account: home.account, began });
        }
        let now = Month::of(self.time);
        for month in (Month::of(secret.created).max(now.minus(limits::USAGE_MONTHS)).0..=now.0).map(Month) {
            let amounts = self.open_stretch(secret, month, began, self.time);
            if amounts.stored_millis == 0 {
                continue;
            }
            self.add_usage(home, month, UsageGroup::All, "".into(), amounts);
            for tag in secret.tags.iter().flatten() {
                self.add_usage(home, month, UsageGroup::Tag(tag.key.clone()), tag.value.clone(), amounts);
            }
        }
        self.monitoring.stretches.remove(&secret.uid);
    }

    pub(super) fn add_usage(
        &mut self,
        home: &Namespace,
        month: Month,
        group: UsageGroup,
        name: Arc<str>,
        amounts: UsageAmounts,
    ) {
        let (account, region) = (home.account, &home.region);
        let mut usage = match self.monitoring.usage.remove(&(month, account, group.clone())) {
            Some(usage) => Arc::unwrap_or_clone(usage),
            None if matches!(group, UsageGroup::Tag(_)) && self.monitoring.has_no_room_for_tags(month, account) => {
                return;
            }
            None => Usage { uid: self.draw_uid(), month, account, group, rows: Vec::new() },
        };
        let place =
            |rows: &[UsageRow], name: &str| rows.binary_search_by(|row| (&*row.name, &row.region).cmp(&(name, region)));
        let has_room = usage.rows.len() < limits::USAGE_ROWS || place(&usage.rows, &name).is_ok();
        let name = if has_room { name } else { UsageRow::OTHER.into() };
        match place(&usage.rows, &name) {
            Ok(place) => usage.rows[place].amounts.add(amounts),
            Err(place) => usage.rows.insert(place, UsageRow { name, region: region.clone(), amounts }),
        }
        self.monitoring.usage.put(usage);
    }
}

impl Stored for Usage {
    type Key = (Month, AccountId, UsageGroup);

    fn key(&self) -> Self::Key {
        (self.month, self.account, self.group.clone())
    }

    fn number(&self) -> u64 {
        self.uid
    }
}

impl Stored for Stretch {
    type Key = SecretUid;
    const IN_ORDER: bool = true;

    fn key(&self) -> SecretUid {
        self.secret
    }

    fn number(&self) -> u64 {
        self.secret.0
    }
}

impl Stored for Trial {
    type Key = AccountId;
    const IN_ORDER: bool = true;

    fn key(&self) -> AccountId {
        self.account
    }

    fn number(&self) -> u64 {
        self.account.number()
    }
}

debug_as_name!(Usage, UsageGroup, UsageRow);
