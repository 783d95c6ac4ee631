//! Monthly usage accounting: secret storage time and API calls.
//!
//! Accounting does not use a timer. Instead, a secret's storage time is divided into billing intervals. An interval
//! ends when the secret is scheduled for deletion, removed or retagged, and is then added to the totals. Reports also
//! include the intervals that are still open.
//!
//! Prices and the type of free trial are not part of the state, so the totals track the billable time separately for
//! each type of trial.

use std::sync::Arc;

use types::{AccountId, Month, Namespace, Region, Timestamp, limits};

use super::{Monitoring, namespace_lower_bound};
use crate::cluster::level::Level;
use crate::secrets::secret::{Secret, SecretUid};
use crate::state::State;
use crate::store::table::Stored;

/// An account's totals for one month and one grouping.
#[derive(Clone, PartialEq, Eq)]
pub struct Usage {
    pub uid: u64,
    pub month: Month,
    pub account: AccountId,
    pub group: UsageGroup,
    /// Sorted by name and region.
    pub rows: Vec<UsageRow>,
}

/// A way to group usage.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum UsageGroup {
    /// All usage, in unnamed rows.
    All,
    /// Calls, by the ARN of the user or role.
    Principal,
    /// Secrets with this tag key, and the calls on those secrets, grouped by tag value.
    Tag(Arc<str>),
}

#[derive(Clone, PartialEq, Eq)]
pub struct UsageRow {
    /// The principal or tag value. [`UsageRow::OTHER`] collects everything that arrived after the row limit was
    /// reached.
    pub name: Arc<str>,
    pub region: Region,
    pub amounts: UsageAmounts,
}

/// Storage time and call counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UsageAmounts {
    /// The total storage time of all secrets.
    pub stored_millis: u64,
    /// The part of the storage time after each secret's own free trial.
    pub after_own_trial_millis: u64,
    /// The part of the storage time after the account's free trial.
    pub after_account_trial_millis: u64,
    pub calls: u64,
}

/// The start of a secret's open billing interval. Stored only if it differs from the secret's creation time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BillingInterval {
    /// The secret or replica.
    pub secret: SecretUid,
    pub since: Timestamp,
}

/// The start of an account's free trial. It is stored before the account's first secret can be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trial {
    pub account: AccountId,
    /// When the account's first secret was created.
    pub began: Timestamp,
}

impl UsageRow {
    /// The name of the overflow row. It cannot collide, because tags and ARNs never contain parentheses.
    pub const OTHER: &'static str = "(other)";
}

impl UsageAmounts {
    /// Adds `other`, saturating on overflow.
    pub const fn add(&mut self, other: Self) {
        self.stored_millis = self.stored_millis.saturating_add(other.stored_millis);
        self.after_own_trial_millis = self.after_own_trial_millis.saturating_add(other.after_own_trial_millis);
        self.after_account_trial_millis =
            self.after_account_trial_millis.saturating_add(other.after_account_trial_millis);
        self.calls = self.calls.saturating_add(other.calls);
    }

    /// Subtracts `part`, saturating at zero.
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
    /// Returns a month's totals in account order, excluding open billing intervals.
    pub fn usage_of(&self, month: Month) -> impl Iterator<Item = &Arc<Usage>> {
        let first = AccountId::from_number(0).map(|account| (month, account, UsageGroup::All));
        let behind = first.into_iter().flat_map(|first| self.usage.range(first..));
        behind.map(|(_, usage)| usage).take_while(move |usage| usage.month == month)
    }

    /// Returns `true` if the account has reached the limit on tag keys for the month.
    pub fn is_tag_key_limit_reached(&self, month: Month, account: AccountId) -> bool {
        let behind = self.usage.range((month, account, UsageGroup::Tag("".into()))..);
        let keys = behind.take_while(|(_, usage)| usage.month == month && usage.account == account);
        keys.count() >= limits::USAGE_TAG_KEYS
    }
}

impl State {
    /// Returns when the account's first secret was created, or `None` if it never had one.
    pub fn trial_began(&self, account: AccountId) -> Option<Timestamp> {
        if let Some(trial) = self.monitoring.trials.get(&account) {
            return Some(trial.began);
        }
        let behind = self.namespaces.range(namespace_lower_bound(account)?..);
        let regions = behind.take_while(|(namespace, _)| namespace.account == account);
        regions.filter_map(|(_, index)| self.secret(*index.by_creation.get_min()?)).map(|first| first.created).min()
    }

    /// Returns the part of a secret's open billing interval that falls in `month`, as if the interval ended at `until`.
    /// `trial_began` is the start of the account's free trial.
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
        let since =
            self.monitoring.billing_intervals.get(&secret.uid).map_or(secret.created, |interval| interval.since);
        let after_trial = |began: Timestamp| month.overlap_ms(since.max(began.plus_days(limits::TRIAL_DAYS)), until);
        UsageAmounts {
            stored_millis: month.overlap_ms(since, until),
            after_own_trial_millis: after_trial(secret.created),
            after_account_trial_millis: after_trial(trial_began),
            calls: 0,
        }
    }

    /// Closes the billing intervals of a secret and its replicas if `next` is billed differently.
    pub(crate) fn track_usage_change(&mut self, next: &Secret) {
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

    /// Opens a billing interval for the secret at the current log time.
    pub(crate) fn begin_stretch(&mut self, secret: SecretUid) {
        if self.is_monitored() {
            self.monitoring.billing_intervals.put(BillingInterval { secret, since: self.time });
        }
    }

    /// Closes the secret's open billing interval and adds it to the totals.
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
        self.monitoring.billing_intervals.remove(&secret.uid);
    }

    pub(super) fn add_usage(
        &mut self,
        home: &Namespace,
        month: Month,
        group: UsageGroup,
        name: Arc<str>,
        amounts: UsageAmounts,
    ) {
        let account = home.account;
        let region = &home.region;
        let mut usage = match self.monitoring.usage.remove(&(month, account, group.clone())) {
            Some(usage) => Arc::unwrap_or_clone(usage),
            None if matches!(group, UsageGroup::Tag(_)) && self.monitoring.is_tag_key_limit_reached(month, account) => {
                return;
            }
            None => Usage { uid: self.allocate_uid(), month, account, group, rows: Vec::new() },
        };
        let find_row =
            |rows: &[UsageRow], name: &str| rows.binary_search_by(|row| (&*row.name, &row.region).cmp(&(name, region)));
        let has_capacity = usage.rows.len() < limits::USAGE_ROWS || find_row(&usage.rows, &name).is_ok();
        let name = if has_capacity { name } else { UsageRow::OTHER.into() };
        match find_row(&usage.rows, &name) {
            Ok(find_row) => usage.rows[find_row].amounts.add(amounts),
            Err(find_row) => usage.rows.insert(find_row, UsageRow { name, region: region.clone(), amounts }),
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

    fn level(&self) -> Level {
        Level::FIRST
    }
}

impl Stored for BillingInterval {
    type Key = SecretUid;
    const IN_ORDER: bool = true;

    fn key(&self) -> SecretUid {
        self.secret
    }

    fn number(&self) -> u64 {
        self.secret.0
    }

    fn level(&self) -> Level {
        Level::FIRST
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

    fn level(&self) -> Level {
        Level::FIRST
    }
}

debug_as_name!(Usage, UsageGroup, UsageRow);
