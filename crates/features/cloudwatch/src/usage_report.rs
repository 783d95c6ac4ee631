//! Monthly cost reports. All sums use integer arithmetic, and each line is rounded once, to six decimal places.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use state::{State, UsageAmounts, UsageGroup, UsageRow};
use types::{AccountId, Decimal, Month, Region, Timestamp, limits};

/// Number of report lines after which further groups are merged into one.
const MAX_LINES: usize = 10_000;
/// One millionth, in the internal units of a [`Decimal`].
const MILLIONTH: i128 = 1_000_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prices {
    pub currency: String,
    /// Price of storing one secret for a full month.
    pub secret_month: Decimal,
    pub ten_thousand_calls: Decimal,
    pub trial: TrialKind,
}

/// AWS Secrets Manager's prices.
impl Default for Prices {
    fn default() -> Self {
        let cents = |cents: i128| Decimal::from_parts(cents * 10_000 * MILLIONTH);
        Self {
            currency: "USD".to_owned(),
            secret_month: cents(40),
            ten_thousand_calls: cents(5),
            trial: TrialKind::PerSecret,
        }
    }
}

/// The free trial period, during which storage is not charged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrialKind {
    /// The first 30 days of each secret.
    PerSecret,
    /// The first 30 days after an account creates its first secret.
    PerAccount,
    /// No free trial.
    None,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupBy {
    Account,
    Region,
    /// Groups calls by user or role. Storage has no principal.
    Principal,
    /// Groups by the value of the tag with this key.
    Tag(Arc<str>),
}

impl GroupBy {
    /// Parses `account`, `region`, `principal` or `tag:KEY`.
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "account" => Some(Self::Account),
            "region" => Some(Self::Region),
            "principal" => Some(Self::Principal),
            _ => {
                let is_key = |key: &&str| (1..=limits::TAG_KEY_CHARS).contains(&key.chars().count());
                text.strip_prefix("tag:").filter(is_key).map(|key| Self::Tag(key.into()))
            }
        }
    }
}

impl fmt::Display for GroupBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Account => f.write_str("account"),
            Self::Region => f.write_str("region"),
            Self::Principal => f.write_str("principal"),
            Self::Tag(key) => write!(f, "tag:{key}"),
        }
    }
}

/// A monthly cost report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// Sorted by group, then by region.
    pub lines: Vec<Line>,
    pub total: Decimal,
}

/// The usage of one group in one region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// Empty for usage that has no principal or lacks the tag.
    pub group: Arc<str>,
    pub region: Region,
    /// Storage used, in secret-months.
    pub secret_months: Decimal,
    /// The portion of `secret_months` that falls after the free trial.
    pub charged_secret_months: Decimal,
    pub secrets_cost: Decimal,
    pub calls: u64,
    pub calls_cost: Decimal,
}

/// Builds the report for `month` up to `now`, for one account or for all. Scans every secret.
pub fn report(
    state: &State,
    only: Option<AccountId>,
    month: Month,
    by: &GroupBy,
    prices: &Prices,
    now: Timestamp,
) -> Report {
    let is_wanted = |account: AccountId| only.is_none_or(|only| only == account);
    let group = match by {
        GroupBy::Account | GroupBy::Region => None,
        GroupBy::Principal => Some(UsageGroup::Principal),
        GroupBy::Tag(key) => Some(UsageGroup::Tag(key.clone())),
    };
    let mut sums = Sums::default();
    // Per account and region, the usage not covered by a row of the requested group.
    let mut rests: BTreeMap<(AccountId, Region), UsageAmounts> = BTreeMap::new();
    let mut grouped = BTreeSet::new();
    for usage in state.monitoring().usage_of(month).filter(|usage| is_wanted(usage.account)) {
        for row in &usage.rows {
            let rest = rests.entry((usage.account, row.region.clone())).or_default();
            if usage.group == UsageGroup::All {
                rest.add(row.amounts);
            } else if Some(&usage.group) == group.as_ref() {
                // The `UsageGroup::All` rows come first, so the total has already been added.
                *rest = rest.without(row.amounts);
                sums.add(row.name.clone(), &row.region, row.amounts);
                grouped.insert(usage.account);
            }
        }
    }
    let name_of_rest = |account: AccountId, region: &Region| -> Arc<str> {
        match by {
            GroupBy::Account => account.to_string().into(),
            GroupBy::Region => region.as_str().into(),
            GroupBy::Principal | GroupBy::Tag(_) => "".into(),
        }
    };
    for ((account, region), rest) in rests {
        let is_unattributed = matches!(by, GroupBy::Tag(_))
            && !grouped.contains(&account)
            && state.monitoring().is_tag_key_limit_reached(month, account);
        sums.add(if is_unattributed { UsageRow::OTHER.into() } else { name_of_rest(account, &region) }, &region, rest);
    }

    for (home, index) in state.namespaces().filter(|(home, _)| is_wanted(home.account)) {
        let began = state.trial_began(home.account).unwrap_or(now);
        let rest = name_of_rest(home.account, &home.region);
        for secret in index.by_creation.iter().filter_map(|uid| state.secret(*uid)) {
            let tag = secret.tags.iter().flatten().find(|tag| matches!(by, GroupBy::Tag(key) if *key == tag.key));
            let name = tag.map_or(&rest, |tag| &tag.value);
            sums.add(name.clone(), &home.region, state.open_stretch(secret, month, began, now));
        }
    }
    let lines: Vec<Line> = sums.0.into_iter().map(|(key, amounts)| line(key, amounts, month, prices)).collect();
    let total = lines.iter().fold(Decimal::ZERO, |total, line| total.plus(line.secrets_cost).plus(line.calls_cost));
    Report { lines, total }
}

#[derive(Default)]
struct Sums(BTreeMap<(Arc<str>, Region), UsageAmounts>);

impl Sums {
    fn add(&mut self, name: Arc<str>, region: &Region, amounts: UsageAmounts) {
        if amounts == UsageAmounts::default() {
            return;
        }
        let mut key = (name, region.clone());
        if self.0.len() >= MAX_LINES && !key.0.is_empty() && !self.0.contains_key(&key) {
            key.0 = UsageRow::OTHER.into();
        }
        self.0.entry(key).or_default().add(amounts);
    }
}

fn line((group, region): (Arc<str>, Region), amounts: UsageAmounts, month: Month, prices: &Prices) -> Line {
    let charged = match prices.trial {
        TrialKind::PerSecret => amounts.after_own_trial_millis,
        TrialKind::PerAccount => amounts.after_account_trial_millis,
        TrialKind::None => amounts.stored_millis,
    };
    Line {
        group,
        region,
        secret_months: prorate(Decimal::ONE, amounts.stored_millis, month.length_ms()),
        charged_secret_months: prorate(Decimal::ONE, charged, month.length_ms()),
        secrets_cost: prorate(prices.secret_month, charged, month.length_ms()),
        calls: amounts.calls,
        calls_cost: prorate(prices.ten_thousand_calls, amounts.calls, 10_000),
    }
}

/// Returns `price * part / whole`, rounded to six decimal places.
fn prorate(price: Decimal, part: u64, whole: u64) -> Decimal {
    let divisor = i128::from(whole) * MILLIONTH;
    Decimal::from_parts(price.times(part).parts().saturating_add(divisor / 2) / divisor * MILLIONTH)
}
