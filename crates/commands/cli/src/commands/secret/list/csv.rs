//! `conclave secret list --output csv`.

use client::console::FoundSecret;
use proto::from_wire_time;
use types::{Timestamp, csv};

use crate::commands::secret::expires;
use crate::commands::secret::json::age_in_days;
use crate::output::format::format_timestamp;

const HEADINGS: [&str; 10] = [
    "name",
    "arn",
    "status",
    "value_date",
    "value_age_days",
    "rotator",
    "last_rotated",
    "next_rotation",
    "retired_at",
    "expires",
];

pub(super) fn encode(secrets: &[FoundSecret], now: Timestamp) -> String {
    let mut text = csv::row(HEADINGS);
    for secret in secrets {
        text.push_str(&csv::row(cells(secret, now)));
    }
    text
}

fn cells(secret: &FoundSecret, now: Timestamp) -> [String; HEADINGS.len()] {
    let time = |time: Option<&_>| time.and_then(from_wire_time).map(format_timestamp).unwrap_or_default();
    let value_date = secret.value_date.as_ref().and_then(from_wire_time);
    let [expiry_date, _] = expires::of_found(secret).map(expires::columns).unwrap_or_default();
    [
        secret.name.clone(),
        secret.arn.clone().unwrap_or_default(),
        secret.statuses.join(" "),
        time(secret.value_date.as_ref()),
        value_date.map(|date| age_in_days(date, now).to_string()).unwrap_or_default(),
        secret.rotator.clone().unwrap_or_default(),
        time(secret.last_rotated_date.as_ref()),
        time(secret.next_rotation_date.as_ref()),
        time(secret.retired_date.as_ref()),
        expiry_date,
    ]
}

#[cfg(test)]
mod tests {
    use proto::to_wire_time;

    use super::*;

    #[test]
    fn row_has_statuses_and_whole_days_and_no_formula() {
        let created = Timestamp::from_millis(1_798_077_600_000);
        let secret = FoundSecret {
            name: "=db".to_owned(),
            statuses: vec!["failing".to_owned(), "half-applied".to_owned()],
            value_date: Some(to_wire_time(created)),
            rotator: Some("pg".to_owned()),
            ..FoundSecret::default()
        };
        let now = Timestamp::from_millis(created.plus_days(3).as_millis() - 1);
        let text = encode(&[secret], now);
        assert_eq!(text.lines().nth(1), Some("'=db,,failing half-applied,2026-12-24T02:00:00Z,2,pg,,,,"));
    }
}
