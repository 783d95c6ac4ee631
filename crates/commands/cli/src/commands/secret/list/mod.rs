//! `conclave secret list`.

mod csv;
mod printer;

use std::collections::BTreeSet;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use client::console::FoundSecret;
use client::{Client, ErrorCode, SecretDescription};
use expiry::Expiry;
use inject::listing::{Filter, LIMITED, Listed, Listing, covers};
use proto::from_wire_time;
use serde_json::{Value, json};
use types::csv::BYTE_ORDER_MARK;
use types::report::Usage;
use types::{SecretStatus, Timestamp};

use self::printer::Printer;
use super::expires;
use super::json::description_json;
use crate::connection::freshness::FreshnessArgs;
use crate::error::{Different, Incomplete, node_too_old};
use crate::output::{Output, note, stdio};
use crate::period::{self, AgeOrTime};

const REPORT_STATUS: &str = "report the status of secrets or the age of their values";

#[derive(Debug, Args)]
pub struct ListArgs {
    /// Filter by name prefix.
    #[arg(long, value_name = "PREFIX")]
    name: Option<String>,
    /// Filter by tag (repeatable).
    #[arg(long = "tag", value_name = "KEY[=VALUE]")]
    tags: Vec<String>,
    /// Search names, descriptions and tags for words that start with the given words.
    #[arg(long, value_name = "WORDS")]
    search: Option<String>,
    /// List only secrets that have any of these statuses (repeatable).
    #[arg(long = "status", value_name = "STATUS,...", value_delimiter = ',', value_parser = status_parser())]
    statuses: Vec<SecretStatus>,
    /// List only secrets whose current value was stored before this age or time, such as 90d or 2027-01-02.
    #[arg(long, value_name = "AGE|TIME")]
    value_older_than: Option<AgeOrTime>,
    /// List only secrets that expire within this period or by this date, such as 30d or 2027-06-30, have expired
    /// or have an unreadable expiry date.
    #[arg(long, value_name = "AGE|TIME")]
    expiring: Option<AgeOrTime>,
    /// Also show each secret's modification time and description.
    #[arg(long, short)]
    long: bool,
    /// Include secrets that are scheduled for deletion.
    #[arg(long)]
    include_planned_deletion: bool,
    /// List only the secrets that you may describe, even if you may list all secrets.
    #[arg(long)]
    accessible: bool,
    /// Exit 3 if any secret is listed, or else 6 if you cannot see all secrets with the prefix.
    #[arg(long)]
    exit_code: bool,
    #[command(flatten)]
    pub(super) freshness: FreshnessArgs,
}

impl ListArgs {
    fn filter(&self) -> Filter {
        Filter {
            prefix: self.name.clone().unwrap_or_default(),
            words: self.search.clone(),
            tags: self.tags.clone(),
            include_planned_deletion: self.include_planned_deletion,
            accessible_only: self.accessible,
            statuses: None,
        }
    }

    /// The node cannot select by the expiry tag, because a misspelled key counts too.
    fn accepts_expiry(&self, expiry: Option<Expiry>, now: Timestamp) -> bool {
        self.expiring.is_none_or(|limit| expiry.is_some_and(|expiry| expiry.is_due_by(limit.future_end(now))))
    }

    fn accepts_value_age(&self, secret: &FoundSecret, now: Timestamp) -> bool {
        let stored = secret.value_date.as_ref().and_then(from_wire_time);
        self.value_older_than.is_none_or(|limit| stored.is_some_and(|stored| stored < limit.start(now)))
    }

    /// Check this before the result of printing, so that a closed stdout cannot hide it.
    async fn verdict(&self, client: &Client, listing: &Listing, has_match: bool) -> anyhow::Result<()> {
        if !self.exit_code {
            return Ok(());
        }
        if has_match {
            return Err(Different.into());
        }
        if listing.is_limited() && !covers(client, self.name.as_deref().unwrap_or_default()).await {
            let message = "none of the secrets that you have access to matches, but others may";
            return Err(Incomplete(message.to_owned()).into());
        }
        Ok(())
    }
}

fn status_parser() -> impl TypedValueParser<Value = SecretStatus> {
    PossibleValuesParser::new(SecretStatus::ALL.map(SecretStatus::name))
        .try_map(|name| SecretStatus::from_name(&name).ok_or("unknown status"))
}

pub(super) async fn list(client: &Client, args: &ListArgs, output: Output) -> anyhow::Result<()> {
    if let Some(limit) = args.expiring {
        limit.reject_minutes().map_err(|error| Usage(format!("invalid --expiring: {error}")))?;
    }
    period::announce(None, args.expiring)?;
    if !args.statuses.is_empty() || args.value_older_than.is_some() || output == Output::Csv {
        Box::pin(list_by_status(client, args, output)).await
    } else {
        Box::pin(list_in_pages(client, args, output)).await
    }
}

/// Starts a listing, and says so if it covers less than the user asked for.
pub(super) async fn open(client: &Client, filter: Filter) -> Result<Listing, client::Error> {
    let wants_all = !filter.accessible_only;
    let prefix = filter.prefix.clone();
    let listing = Listing::open(client, filter).await?;
    if wants_all && listing.is_limited() && !covers(client, &prefix).await {
        note(LIMITED);
    }
    Ok(listing)
}

async fn list_in_pages(client: &Client, args: &ListArgs, output: Output) -> anyhow::Result<()> {
    let now = period::now();
    let mut printer = Printer::new(args.long, args.expiring.is_some(), output);
    let mut described = Vec::new();
    let mut has_match = false;
    let mut printed = Ok(());
    let mut listing = open(client, args.filter()).await?;
    while let Some(mut page) = listing.next_page().await? {
        page.retain(|secret| args.accepts_expiry(expiry_of(secret), now));
        has_match |= !page.is_empty();
        if output == Output::Json {
            described.extend(listing.describe(page).await?);
            continue;
        }
        printed = printer.print(page);
        if printed.is_err() && (has_match || !args.exit_code) {
            break;
        }
    }
    let printed = if output == Output::Json { print_json(&described) } else { printed.and_then(|()| printer.end()) };
    args.verdict(client, &listing, has_match).await.and(printed)
}

async fn list_by_status(client: &Client, args: &ListArgs, output: Output) -> anyhow::Result<()> {
    // The cluster's clock has dated the values.
    let now = period::cluster_time(client).await?.ok_or_else(|| node_too_old(REPORT_STATUS))?;
    let filter = Filter { statuses: Some(args.statuses.clone()), words: None, ..args.filter() };
    let mut listing = open(client, filter).await?;
    let mut secrets = collect(&mut listing).await?;
    secrets.retain(|secret| args.accepts_value_age(secret, now) && args.accepts_expiry(expires::of_found(secret), now));
    if args.search.is_some() && !secrets.is_empty() {
        // A listing by status would also find the words within other words.
        let names = names(client, args.filter()).await?;
        secrets.retain(|secret| names.contains(&secret.name));
    }
    let has_match = !secrets.is_empty();
    let listed = |secrets: Vec<_>| secrets.into_iter().map(|secret| Listed::Found(Box::new(secret))).collect();
    let printed = match output {
        Output::Json => print_json(&listing.describe(listed(secrets)).await?),
        Output::Csv => print_csv(&secrets, now),
        Output::Text | Output::Table => {
            let mut printer = Printer::new(args.long, args.expiring.is_some(), output);
            printer.print(listed(secrets)).and_then(|()| printer.end())
        }
    };
    args.verdict(client, &listing, has_match).await.and(printed)
}

/// Returns the rows of a listing by status. After a failover, an older node may serve any of its pages.
async fn collect(listing: &mut Listing) -> anyhow::Result<Vec<FoundSecret>> {
    let mut secrets = Vec::new();
    loop {
        let page = match listing.next_page().await {
            Ok(Some(page)) => page,
            Ok(None) => return Ok(secrets),
            // The node of the first page has accepted the same filters.
            Err(error) if error.code() == Some(ErrorCode::Validation) => return Err(node_too_old(REPORT_STATUS)),
            Err(error) => return Err(error.into()),
        };
        for secret in page {
            match secret {
                Listed::Found(secret) if secret.arn.is_some() => secrets.push(*secret),
                _ => return Err(node_too_old(REPORT_STATUS)),
            }
        }
    }
}

async fn names(client: &Client, filter: Filter) -> Result<BTreeSet<String>, client::Error> {
    let mut names = BTreeSet::new();
    let mut listing = Listing::open(client, filter).await?;
    while let Some(page) = listing.next_page().await? {
        names.extend(page.iter().map(|secret| secret.name().to_owned()));
    }
    Ok(names)
}

fn expiry_of(secret: &Listed) -> Option<Expiry> {
    match secret {
        Listed::Described(secret) => expires::of_secret(secret),
        Listed::Found(secret) => expires::of_found(secret),
    }
}

fn print_json(secrets: &[SecretDescription]) -> anyhow::Result<()> {
    let secrets: Value = secrets.iter().map(description_json).collect();
    Output::Json.print(&json!({ "SecretList": secrets }), |_| Ok(()))
}

fn print_csv(secrets: &[FoundSecret], now: Timestamp) -> anyhow::Result<()> {
    let start = if stdio::stdout_is_terminal() { "" } else { BYTE_ORDER_MARK };
    let text = format!("{start}{}", csv::encode(secrets, now));
    Output::Csv.print(&(), |out| out.write_all(text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use proto::to_wire_time;

    use super::*;

    fn parse(arguments: &[&str]) -> Result<ListArgs, clap::Error> {
        let command = ListArgs::augment_args(clap::Command::new("list").no_binary_name(true));
        clap::FromArgMatches::from_arg_matches(&command.try_get_matches_from(arguments)?)
    }

    #[test]
    fn statuses_combine_and_must_be_known() {
        let args = parse(&["--status", "failing,half-applied", "--status", "overdue"]).unwrap();
        assert_eq!(args.statuses, [SecretStatus::Failing, SecretStatus::HalfApplied, SecretStatus::Overdue]);
        for rejected in ["fialing", "", "failing,"] {
            assert!(parse(&["--status", rejected]).is_err(), "{rejected}");
        }
    }

    #[test]
    fn only_a_stored_value_has_an_age() {
        let args = parse(&["--value-older-than", "90d"]).unwrap();
        let stored = Timestamp::from_millis(1_798_077_600_000);
        let secret = FoundSecret { value_date: Some(to_wire_time(stored)), ..FoundSecret::default() };
        assert!(args.accepts_value_age(&secret, stored.plus_days(91)));
        assert!(!args.accepts_value_age(&secret, stored.plus_days(89)));
        assert!(!args.accepts_value_age(&FoundSecret::default(), stored.plus_days(91)));
    }
}
