//! The `--expires` option, and the display of expiry dates.

mod from_value;

use std::str::FromStr;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use client::console::ExplainOwnAccessRequest;
use client::console::FoundSecret;
use client::{Client, SecretDescription, SecretValue};
use expiry::{Expiry, ExpiryDate, InvalidAgeOrTime, TAG};
use types::report::Usage;
use types::shell::quoted;

use crate::output::{Output, note, warn};
use crate::period::{local_zone, now};

/// How long a reminder may delay a command that has already succeeded.
const REMINDER_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, Args)]
pub struct ExpiresArgs {
    /// When the value expires: a date (2027-06-30), a time, a duration (90d, 1y), `never`, or `from-value`
    /// for its earliest certificate or JWT. This is only a reminder: an expired secret can still be read.
    #[arg(long, value_name = "WHEN")]
    expires: Option<When>,
}

impl ExpiresArgs {
    pub(super) const fn is_given(self) -> bool {
        self.expires.is_some()
    }

    pub(super) fn needs_value(self) -> bool {
        self.expires == Some(When::FromValue)
    }

    /// A value that `from-value` cannot use is a usage error, even if the cause is its size.
    pub(super) fn classify_read_error(self, error: anyhow::Error) -> anyhow::Error {
        match error.downcast_ref() {
            Some(client::Error::Refused(refusal)) if self.needs_value() => Usage(refusal.message.clone()).into(),
            _ => error,
        }
    }

    /// Determines the date. Call this before writing anything.
    pub(super) fn resolve(self, value: Option<&SecretValue>) -> Result<Change, Usage> {
        let date = match self.expires {
            None => return Ok(Change::Keep),
            Some(When::Never) => return Ok(Change::Remove),
            Some(When::On(date)) => date,
            Some(When::FromValue) => {
                let value = value.ok_or_else(|| Usage("--expires from-value needs a value".to_owned()))?;
                let found = from_value::earliest(value.expose_bytes()).map_err(|error| {
                    Usage(format!("cannot take the expiry date from the value: {error}. Nothing was changed"))
                })?;
                note(&format!("taking the expiry date from {}", found.source));
                found.date
            }
        };
        Ok(Change::Set(date))
    }
}

/// What a command does with a secret's expiry date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Keep,
    Set(ExpiryDate),
    Remove,
}

impl Change {
    pub(super) async fn apply(self, client: &Client, secret_id: &str) -> Result<(), client::Error> {
        match self {
            Self::Keep => Ok(()),
            Self::Set(date) => client.tag_resource(secret_id, [(TAG, date.to_string())]).await.map(drop),
            Self::Remove => client.untag_resource(secret_id, [TAG]).await.map(drop),
        }
    }

    /// Applies the change after a successful write. In the opposite order, a failure would leave the old value with a
    /// later date, and nobody would be reminded of it.
    pub(super) async fn apply_after_write(self, client: &Client, arn: &str, output: Output) -> anyhow::Result<()> {
        let when = match self {
            Self::Keep => return Ok(()),
            Self::Set(date) => date.to_string(),
            Self::Remove => "never".to_owned(),
        };
        self.apply(client, arn).await.with_context(|| {
            let retry = format!("conclave secret update {} --expires {when}", quoted(arn));
            format!("the secret was saved, but changing its expiry date failed (finish with `{retry}`)")
        })?;
        self.report(output);
        Ok(())
    }

    /// Shows the date that was set, which the user may not have typed.
    pub(super) fn report(self, output: Output) {
        match self {
            Self::Set(_) if output == Output::Json => {}
            Self::Set(date) if date.timestamp() <= now() => warn(&format!("the expiry date {date} is in the past")),
            Self::Set(date) => note(&format!("the expiry date is {}", summary(Expiry::On(date)))),
            Self::Keep | Self::Remove => {}
        }
    }
}

/// Mentions the expiry date that remains after a change of the value, if the caller may see it.
pub(super) async fn remind(client: &Client, arn: &str, output: Output) {
    if let Some((name, expiry)) = visible_expiry(client, arn, output).await {
        let command = format!("conclave secret update {} --expires WHEN", quoted(&name));
        note(&format!("the expiry date is still {}. To change it, run `{command}`", summary(expiry)));
    }
}

/// Mentions the expiry date of a secret whose value was copied without its tags.
pub(super) async fn mention_not_copied(client: &Client, arn: &str, output: Output) {
    if let Some((name, expiry)) = visible_expiry(client, arn, output).await {
        note(&format!("the expiry date of {name}, {}, was not copied", summary(expiry)));
    }
}

/// Rejects a tag that the user has typed if it is an unreadable or misspelled expiry tag.
pub(super) fn check_tag(key: &str, value: &str) -> Result<(), Usage> {
    expiry::check_tag(key, value).map_err(|error| Usage(format!("invalid tag {key}: {error}")))
}

/// Returns a secret's name and expiry date, if a reminder can be shown.
async fn visible_expiry(client: &Client, arn: &str, output: Output) -> Option<(String, Expiry)> {
    if output == Output::Json {
        return None;
    }
    let secret = tokio::time::timeout(REMINDER_TIMEOUT, describe_if_allowed(client, arn)).await.ok()??;
    let expiry = of_secret(&secret)?;
    Some((secret.name, expiry))
}

/// Checks the permission first, because a denied request can set off an alarm.
async fn describe_if_allowed(client: &Client, arn: &str) -> Option<SecretDescription> {
    let action_names = vec!["secretsmanager:DescribeSecret".to_owned()];
    let request = ExplainOwnAccessRequest { secret_id: arn.to_owned(), action_names };
    client.console().explain_own_access(request).await.ok().filter(|access| access.denials.is_empty())?;
    client.describe_secret(arn).await.ok()
}

pub(super) fn of_secret(secret: &SecretDescription) -> Option<Expiry> {
    Expiry::from_tags(secret.tags.iter().flatten().map(|(key, value)| (key.as_str(), value.as_str())))
}

pub(super) fn of_found(secret: &FoundSecret) -> Option<Expiry> {
    Expiry::from_tags(secret.tags.iter().map(|tag| (tag.key.as_str(), tag.value.as_str())))
}

/// Formats an expiry date as `2027-06-30 (in 12 days)`.
pub(super) fn summary(expiry: Expiry) -> String {
    let [date, status] = columns(expiry);
    format!("{date} ({status})")
}

/// Returns the date and its status.
pub(super) fn columns(expiry: Expiry) -> [String; 2] {
    let Expiry::On(date) = expiry else {
        return ["unreadable".to_owned(), format!("the {TAG} tag is misspelled or not a date")];
    };
    let now = now();
    let distance = date.relative_to(now);
    let status = if expiry.is_due_by(now) { format!("expired {distance}") } else { distance };
    [date.to_string(), status]
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum When {
    On(ExpiryDate),
    Never,
    FromValue,
}

impl FromStr for When {
    type Err = Usage;

    fn from_str(text: &str) -> Result<Self, Usage> {
        match text {
            "never" => Ok(Self::Never),
            "from-value" => Ok(Self::FromValue),
            _ => ExpiryDate::from_input(text, now(), &local_zone()).map(Self::On).map_err(|error| match error {
                InvalidAgeOrTime::Malformed => Usage(format!("{error}; `never`; or `from-value`")),
                _ => Usage(error.to_string()),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_starts_now_and_is_bounded() {
        let earliest = ExpiryDate::try_from(now().plus_days(90)).unwrap().timestamp();
        let Ok(When::On(date)) = "90d".parse::<When>() else { panic!("not a date") };
        assert!((earliest..=now().plus_days(90)).contains(&date.timestamp()));
        for text in ["4000000000d", "-1d", "90", "3m", ""] {
            assert!(text.parse::<When>().is_err(), "{text}");
        }
    }
}
