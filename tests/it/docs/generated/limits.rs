//! The quotas, and the limits of `types::limits` that users meet.

use std::ops::RangeInclusive;
use std::time::Duration;

use state::Quota;

use super::{Page, code, source, table};

/// Returns a table with the first sentence of each constant's comment, and its value.
macro_rules! limits {
    ($items:expr; $($name:ident),+ $(,)?) => {
        table(["Limit", "Value"], [$(row($items, stringify!($name), &types::limits::$name)),+])
    };
}

pub(super) fn page() -> Page {
    let items = &source::items("base/types/src/limits.rs");
    let sections = [
        ("Quotas", table(["Quota", "Default", "Range", "Description"], Quota::ALL.iter().copied().map(quota))),
        (
            "Objects",
            limits!(items; SECRET_VALUE_BYTES, SECRET_NAME_CHARS, RESOURCE_POLICY_CHARS, ENCRYPTED_PLAINTEXT_BYTES,
                SIGNED_MESSAGE_BYTES, USERS_PER_ACCOUNT, GROUPS_PER_ACCOUNT, ROLES_PER_ACCOUNT, POLICIES_PER_ACCOUNT,
                ACCESS_KEYS_PER_USER, TENANT_ACCOUNTS, JOIN_TOKENS, JOIN_HOSTS, MAX_JOIN_TOKEN_TTL, SHARED_HOSTS),
        ),
        (
            "Single sign-on",
            limits!(items; SSO_STEP_LIFETIME, SSO_SCOPES, SSO_CLIENT_SECRET_CHARS, SSO_TOKEN_RESPONSE_BYTES,
                DEVICE_APPROVALS_PER_ACCOUNT, REVOKED_SUBJECT_CHARS),
        ),
        (
            "Alarms",
            limits!(items; ALARMS_PER_REGION, TOPICS_PER_REGION, METRIC_FILTERS_PER_REGION, SUBSCRIPTIONS_PER_TOPIC,
                NOTIFICATIONS_PER_REGION, NOTIFICATION_BYTES_PER_REGION, ALARM_EVENT_DAYS, ALARM_EVENTS_PER_REGION),
        ),
        (
            "Requests",
            limits!(items; REQUEST_BODY_BYTES, UNSIGNED_BODY_BYTES, JSON_DEPTH, REQUEST_ENTRIES, DECISIONS_PER_REQUEST,
                REQUEST_DEADLINE, BODY_TIMEOUT),
        ),
        (
            "Nodes",
            limits!(items; CLIENT_CONNECTIONS, STREAMS_PER_CONNECTION, TLS_HANDSHAKE_TIMEOUT, HEADER_TIMEOUT,
                IDLE_TIMEOUT, REQUESTS_IN_FLIGHT, RESERVED_REQUESTS, INTAKE_BYTES, INTAKE_RESERVE_BYTES,
                SMALL_BODY_BYTES, QUEUED_TOUCHES, WATCHES, WATCHES_PER_PRINCIPAL, WATCHED_SECRETS),
        ),
    ];
    let sections = sections.map(|(heading, table)| format!("## {heading}\n\n{table}")).join("\n");
    (
        "Values of limits",
        format!("[Limits and quotas](../limits.md) says what happens beyond these values.\n\n{sections}"),
    )
}

fn quota(quota: Quota) -> [String; 4] {
    let show = |value: usize| value.show(if quota.name().contains("bytes") { "_BYTES" } else { "" });
    let range = format!("{} to {}", show(*quota.bounds().start()), show(*quota.bounds().end()));
    [code(quota.name()), show(quota.default_value()), range, quota.description().trim_end_matches('.').to_owned()]
}

fn row(items: &[source::Item], name: &str, value: &dyn Limit) -> [String; 2] {
    let declaration = format!("pub const {name}:");
    let description = items.iter().find(|item| item.line.starts_with(&declaration)).expect(name).description();
    [description.split(". ").next().unwrap().to_owned(), value.show(name)]
}

trait Limit {
    /// Formats the value in the unit that the constant's `name` implies.
    fn show(&self, name: &str) -> String;
}

impl Limit for u64 {
    fn show(&self, name: &str) -> String {
        let units = [(40, "TiB"), (20, "MiB"), (10, "KiB"), (0, "bytes")];
        match units.into_iter().find(|(bits, _)| self.trailing_zeros() >= *bits) {
            Some((bits, unit)) if name.contains("_BYTES") && *self > 0 => format!("{} {unit}", grouped(self >> bits)),
            _ if name.ends_with("_CHARS") => format!("{} characters", grouped(*self)),
            _ if name.ends_with("_DAYS") => format!("{self} days"),
            _ => grouped(*self),
        }
    }
}

impl Limit for usize {
    fn show(&self, name: &str) -> String {
        (*self as u64).show(name)
    }
}

impl Limit for u32 {
    fn show(&self, name: &str) -> String {
        u64::from(*self).show(name)
    }
}

impl Limit for RangeInclusive<usize> {
    fn show(&self, name: &str) -> String {
        format!("{} to {}", self.start(), self.end().show(name))
    }
}

impl Limit for Duration {
    fn show(&self, _: &str) -> String {
        match self.as_secs() {
            seconds if seconds.is_multiple_of(3_600) => format!("{} hours", seconds / 3_600),
            seconds if seconds.is_multiple_of(60) => format!("{} minutes", seconds / 60),
            seconds => format!("{seconds} seconds"),
        }
    }
}

fn grouped(number: u64) -> String {
    if number < 1_000 { number.to_string() } else { format!("{},{:03}", grouped(number / 1_000), number % 1_000) }
}
