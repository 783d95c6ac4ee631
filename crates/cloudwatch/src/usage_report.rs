//! The cost of a month. All sums are whole numbers, and each line is rounded once, to millionths.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use state::{State, UsageAmounts, UsageGroup, UsageRow};
use types::{AccountId, Decimal, Month, Region, Timestamp, limits};

/// Lines of a report beyond which further groups share one.
const LINES: usize = 10_000;
/// A millionth, in the parts of a [`Decimal`].
const MILLIONTH: i128 = 1_000_000;

/// Prices.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prices {
    /// Name of the currency.
    pub currency: String,
    /// Price of one secret for a whole month.
    pub secret_month: Decimal,
    /// Price of 10,000 calls.
    pub ten_thousand_calls: Decimal,
    /// The kind of the free trial.
    pub trial: TrialKind,
}

/// The prices of AWS Secrets Manager.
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

/// The time in which storage costs nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrialKind {
    /// The first 30 days of each secret.
    PerSecret,
    /// The 30 days from the first secret of an account.
    PerAccount,
    /// There is none.
    None,
}

/// Ways of grouping a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupBy {
    /// By account.
    Account,
    /// By region.
    Region,
    /// Calls by user or role; storage has none.
    Principal,
    /// By the value of the tag with this key.
    Tag(Arc<str>),
}

impl GroupBy {
    /// Reads `account`, `region`, `principal` or `tag:KEY`.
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

/// The cost of a month.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The lines in the order of their groups and regions.
    pub lines: Vec<Line>,
    /// The sum of all costs of the lines.
    pub total: Decimal,
}

/// The usage of one group in one region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// Name of the group; empty for usage without a principal or without the tag.
    pub group: Arc<str>,
    /// The region.
    pub region: Region,
    /// Time of storage, in months of one secret.
    pub secret_months: Decimal,
    /// The part of it after the trial.
    pub charged_secret_months: Decimal,
    /// The cost of that part.
    pub secrets_cost: Decimal,
    /// Number of the calls.
    pub calls: u64,
    /// The cost of the calls.
    pub calls_cost: Decimal,
}

/// The report of a month up to `now`, for one account or for all. It looks at every secret.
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
    // Each account's usage that has no row of the wanted group.
    let mut rests: BTreeMap<(AccountId, Region), UsageAmounts> = BTreeMap::new();
    let mut grouped = BTreeSet::new();
    for usage in state.monitoring().usage_of(month).filter(|usage| is_wanted(usage.account)) {
        for row in &usage.rows {
            let rest = rests.entry((usage.account, row.region.clone())).or_default();
            if usage.group == UsageGroup::All {
                rest.add(row.amounts);
            } else if Some(&usage.group) == group.as_ref() {
                // The rows of all usage come first.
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
        let is_untold = matches!(by, GroupBy::Tag(_))
            && !grouped.contains(&account)
            && state.monitoring().has_no_room_for_tags(month, account);
        sums.add(if is_untold { UsageRow::OTHER.into() } else { name_of_rest(account, &region) }, &region, rest);
    }

    for (home, index) in state.namespaces().filter(|(home, _)| is_wanted(home.account)) {
        let (began, rest) = (state.trial_began(home.account).unwrap_or(now), name_of_rest(home.account, &home.region));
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
        if self.0.len() >= LINES && !key.0.is_empty() && !self.0.contains_key(&key) {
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
        secret_months: share(Decimal::ONE, amounts.stored_millis, month.length_ms()),
        charged_secret_months: share(Decimal::ONE, charged, month.length_ms()),
        secrets_cost: share(prices.secret_month, charged, month.length_ms()),
        calls: amounts.calls,
        calls_cost: share(prices.ten_thousand_calls, amounts.calls, 10_000),
    }
}

/// `price * part / whole`, rounded to millionths.
fn share(price: Decimal, part: u64, whole: u64) -> Decimal {
    let divisor = i128::from(whole) * MILLIONTH;
    Decimal::from_parts(price.times(part).parts().saturating_add(divisor / 2) / divisor * MILLIONTH)
}
