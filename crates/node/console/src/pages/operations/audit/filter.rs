//! The filters of an audit search.
//!
//! The lookup API matches whole, case-sensitive values, and searches quickly. A partial match is evaluated here
//! instead, on the events that the other filters select.

use api::audit::{LookupAttributeInput, SearchEventsInput};
use expiry::AgeOrTime;
use jiff::tz::TimeZone;
use types::shell::quoted;
use types::{ApiError, Timestamp};

use super::event::Event;
use super::names;
use crate::form::Fields;
use crate::request::{form_error, input};
use crate::response_tree::format_timestamp;

/// Each preset's value of `show`, label and description.
pub(super) const PRESETS: [(&str, &str, &str); 5] = [
    (ACTIVITY, "Activity", "Changes, reads of secret values and denied requests"),
    (ALL, "All events", "Every request"),
    ("changes", "Changes", "Requests that are not read-only"),
    ("reads", "Reads", "Attempts to read secret values"),
    ("denied", "Denied", "Requests that a policy did not allow"),
];
/// The value of `range` that selects the dates in `from` and `until`.
pub(super) const DATES: &str = "dates";
const ALL: &str = "all";
pub(super) const ACTIVITY: &str = "activity";
/// Each time range's value of `range`, label and length in hours.
pub(super) const RANGES: [(&str, &str, Option<u64>); 7] = [
    (ALL, "All records", None),
    ("90d", "Last 90 days", Some(90 * 24)),
    ("30d", "Last 30 days", Some(30 * 24)),
    ("7d", "Last 7 days", Some(7 * 24)),
    ("24h", "Last 24 hours", Some(24)),
    ("1h", "Last hour", Some(1)),
    (DATES, "Between dates", None),
];
/// The value of `match` that selects partial matching.
pub(super) const PARTIAL: &str = "partial";
const ANY_ERROR: &str = "*";
/// The value of `outcome` that selects requests without an error.
const SUCCESS: &str = "success";
/// The limit of the lookup API.
const MAX_VALUE_CHARS: usize = 2_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Field {
    User,
    Resource,
    Event,
    Error,
}

type Conditions<'a> = Vec<(Field, &'a str)>;

/// All conditions must match.
#[derive(Clone, Debug)]
pub(super) struct Filter {
    /// The time that relative ranges end at. It stays fixed across pages, because tokens are bound to the range.
    pub(super) now: Timestamp,
    from: Option<Timestamp>,
    until: Option<Timestamp>,
    /// The range as options of `conclave audit lookup`.
    range_options: Vec<(&'static str, String)>,
    only_changes: bool,
    only_reads: bool,
    only_successes: bool,
    /// Whether to omit listings and descriptions, several of which every console page requests.
    pub(super) only_activity: bool,
    /// Conditions from presets and known names, which are always exact.
    known: Vec<(Field, &'static str)>,
    /// Conditions as the user typed them.
    typed: Vec<(Field, String)>,
    /// Whether `typed` matches parts of names and ignores case.
    is_partial: bool,
    /// A token's `sub` claim, which always matches exactly.
    subject: Option<String>,
    /// The ARN of an identity provider, which always matches exactly.
    provider: Option<String>,
}

impl Filter {
    pub(super) fn parse(query: &Fields, now: Timestamp) -> Result<Self, ApiError> {
        let now = query.get("at").parse().map_or(now, Timestamp::from_millis);
        let known = match preset(query) {
            ALL | ACTIVITY | "changes" | "reads" => vec![],
            "denied" => vec![(Field::Error, "AccessDenied")],
            _ => return Err(form_error("Choose one of the presets.")),
        };
        let typed = Vec::new();
        let is_partial = query.get("match") == PARTIAL;
        let subject = value_of(query, "subject")?;
        let provider = value_of(query, "provider")?;
        let mut filter = Self {
            now,
            from: None,
            until: None,
            range_options: Vec::new(),
            only_changes: preset(query) == "changes",
            only_reads: preset(query) == "reads",
            only_successes: false,
            only_activity: preset(query) == ACTIVITY,
            known,
            typed,
            is_partial,
            subject,
            provider,
        };
        filter.set_time_range(query)?;
        for (name, field) in
            [("user", Field::User), ("secret", Field::Resource), ("event", Field::Event), ("outcome", Field::Error)]
        {
            let Some(text) = value_of(query, name)? else { continue };
            if field == Field::Error && text.eq_ignore_ascii_case(SUCCESS) {
                filter.only_successes = true;
                continue;
            }
            let known = match field {
                Field::Error if text == ANY_ERROR => Some(ANY_ERROR),
                Field::Event if !is_partial => names::event(&text),
                Field::Error if !is_partial => names::error(&text),
                _ => None,
            };
            match known {
                Some(name) => filter.known.push((field, name)),
                None => filter.typed.push((field, text)),
            }
        }
        Ok(filter)
    }

    fn set_time_range(&mut self, query: &Fields) -> Result<(), ApiError> {
        // The form also submits dates that it hides. They apply only if no relative range is selected.
        let range = if query.has("range") { query.get("range") } else { DATES };
        match RANGES.iter().find(|(id, ..)| *id == range) {
            Some((id, _, Some(hours))) => {
                self.from = Some(Timestamp::from_millis(self.now.as_millis().saturating_sub(hours * 3_600_000)));
                self.range_options.push(("--since", (*id).to_owned()));
            }
            Some((ALL, ..)) => {}
            Some(_) => {
                self.from = self.parse_bound("--since", query.get("from"), AgeOrTime::start)?;
                self.until = self.parse_bound("--until", query.get("until"), AgeOrTime::end)?;
                if self.from.is_some_and(|from| from > self.now) {
                    return Err(form_error("The time range starts in the future. Times without a zone are in UTC."));
                }
            }
            None => return Err(form_error("Choose one of the time ranges.")),
        }
        Ok(())
    }

    fn parse_bound(
        &mut self,
        option: &'static str,
        text: &str,
        resolve: fn(AgeOrTime, Timestamp) -> Timestamp,
    ) -> Result<Option<Timestamp>, ApiError> {
        let text = text.trim();
        if text.is_empty() {
            return Ok(None);
        }
        let bound = AgeOrTime::parse(text, self.now, &TimeZone::UTC);
        let bound = bound.map_err(|error| form_error(format!("The time range is invalid: {error}.")))?;
        let instant = resolve(bound, self.now);
        // The command would read a time without a zone as local.
        let argument = match bound {
            AgeOrTime::Age(_) => text.to_owned(),
            AgeOrTime::Time(_) => format_timestamp(instant, "%Y-%m-%dT%H:%M:%SZ"),
        };
        self.range_options.push((option, argument));
        Ok(Some(instant))
    }

    /// Returns whether partial matching could find more.
    pub(super) const fn has_exact_names(&self) -> bool {
        !self.is_partial && !self.typed.is_empty()
    }

    /// Returns the conditions that the API evaluates, and those that are evaluated here.
    fn split(&self) -> (Conditions<'_>, Conditions<'_>) {
        let known = self.known.iter().map(|(field, text)| (*field, *text, false));
        let typed = self.typed.iter().map(|(field, text)| (*field, text.as_str(), self.is_partial));
        let mut remote: Conditions<'_> = Vec::new();
        let mut local = Vec::new();
        for (field, text, is_partial) in known.chain(typed) {
            // The API accepts only one error code.
            let is_second_error = field == Field::Error && remote.iter().any(|(known, _)| *known == Field::Error);
            let conditions = if is_partial || is_second_error { &mut local } else { &mut remote };
            conditions.push((field, text));
        }
        (remote, local)
    }

    /// Returns whether events must be fetched and tested here.
    pub(super) fn is_scan(&self) -> bool {
        self.only_activity || !self.split().1.is_empty()
    }

    /// Returns the caller that the API matches exactly, if there is one, and the period of the search. The period ends
    /// at the same time on every page, because a token is also bound to the caller's sessions.
    pub(super) fn caller(&self) -> Option<(&str, Option<Timestamp>, Timestamp)> {
        let (_, caller) = self.split().0.into_iter().find(|(field, _)| *field == Field::User)?;
        Some((caller, self.from, self.until.map_or(self.now, |until| until.min(self.now))))
    }

    /// `session_keys` adds the requests of those sessions to the caller's.
    pub(super) fn request(&self, session_keys: Option<&str>) -> SearchEventsInput {
        let attribute =
            |key: &str, value: &str| input!(LookupAttributeInput { attribute_key: key, attribute_value: value });
        let mut attributes = Vec::from_iter(self.only_changes.then(|| attribute("ReadOnly", "false")));
        attributes.extend(self.only_reads.then(|| attribute("ReadAttempt", "true")));
        attributes.extend(self.only_successes.then(|| attribute("Succeeded", "true")));
        for (key, value) in [("Subject", &self.subject), ("IdentityProvider", &self.provider)] {
            if let Some(value) = value {
                attributes.push(attribute(key, value));
            }
        }
        attributes.extend(session_keys.map(|keys| attribute("SessionKeys", keys)));
        let mut error = None;
        for (field, text) in self.split().0 {
            match field {
                Field::User => attributes.push(attribute(service::caller_attribute_key(text), text)),
                Field::Resource if text.ends_with('/') && !text.contains(':') => {
                    attributes.push(attribute("Folder", text));
                }
                Field::Resource => attributes.push(attribute("ResourceName", text)),
                Field::Event => attributes.push(attribute("EventName", text)),
                Field::Error => error = Some(text.to_owned()),
            }
        }
        input!(SearchEventsInput {
            lookup_attributes: attributes,
            error_code: error,
            start_time: self.from,
            end_time: self.until,
        })
    }

    /// Evaluates the conditions that [`Self::request`] leaves out.
    pub(super) fn matches(&self, event: &Event) -> bool {
        if self.only_activity && !event.is_activity() {
            return false;
        }
        self.split().1.into_iter().all(|(field, text)| {
            let has_part = |name: &str| name.to_lowercase().contains(&text.to_lowercase());
            let has_words = |name: &str| !name.is_empty() && names::normalize(name).contains(&names::normalize(text));
            match field {
                Field::User => has_part(&event.caller()) || has_part(event.user_name()),
                Field::Resource => has_part(event.resource()) || event.resource_names().any(has_part),
                Field::Event => has_words(event.name()),
                Field::Error if text == ANY_ERROR => !event.error_code().is_empty(),
                Field::Error => has_words(event.error_code()),
            }
        })
    }

    /// Returns the options of the closest `conclave audit lookup` command.
    pub(super) fn command_options(&self) -> String {
        let option = |field| match field {
            Field::User => "--user",
            Field::Resource => "--resource",
            Field::Event => "--event",
            Field::Error => "--error",
        };
        let mut options: Vec<_> = self.split().0.into_iter().map(|(field, text)| (option(field), text)).collect();
        options.extend(self.only_reads.then_some(("--event", "GetSecretValue")));
        options.extend(self.range_options.iter().map(|(option, text)| (*option, text.as_str())));
        if let (Some(provider), Some(subject)) = (&self.provider, &self.subject) {
            options.extend([("--provider", provider.as_str()), ("--subject", subject.as_str())]);
        }
        options.sort_by_key(|(option, _)| *option);
        options.dedup_by_key(|(option, _)| *option);
        options.iter().map(|(option, text)| format!(" {option} {}", quoted(text))).collect::<Vec<_>>().concat()
    }
}

/// Returns the selected preset. The page opens on the activity, but a search covers all events.
pub(super) fn preset(query: &Fields) -> &str {
    match query.get("show") {
        "" if query.pairs().all(|(name, _)| name == "region") => ACTIVITY,
        "" => ALL,
        preset => preset,
    }
}

fn value_of(query: &Fields, name: &str) -> Result<Option<String>, ApiError> {
    match query.non_empty(name) {
        Some(text) if text.chars().count() > MAX_VALUE_CHARS => {
            Err(form_error("A filter can have at most 2,000 characters."))
        }
        value => Ok(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    fn parse(query: &str) -> Result<Filter, ApiError> {
        Filter::parse(&Fields::parse(query.as_bytes()).unwrap(), Timestamp::from_millis(100 * HOUR_MS))
    }

    #[test]
    fn presets_and_filters_combine() {
        let filter = parse("show=denied&user=anna&event=putsecretvalue&outcome=throttling").unwrap();
        let remote = [(Field::Error, "AccessDenied"), (Field::Event, "PutSecretValue"), (Field::User, "anna")];
        assert_eq!(filter.split(), (remote.to_vec(), vec![(Field::Error, "Throttling")]));
        assert_eq!(parse("user=anna&match=partial").unwrap().split().1, [(Field::User, "anna")]);
    }

    #[test]
    fn relative_range_is_fixed_across_pages() {
        assert_eq!(parse("range=1h").unwrap().from, Some(Timestamp::from_millis(99 * HOUR_MS)));
        assert_eq!(parse(&format!("range=1h&at={}", 2 * HOUR_MS)).unwrap().from, Some(Timestamp::from_millis(HOUR_MS)));
    }

    #[test]
    fn range_accepts_ages_dates_and_times() {
        let filter = parse("from=2d&until=1970-01-04").unwrap();
        assert_eq!(filter.from, Some(Timestamp::from_millis(52 * HOUR_MS)));
        assert_eq!(filter.until, Some(Timestamp::from_millis(96 * HOUR_MS - 1)));
        assert_eq!(filter.command_options(), " --since 2d --until 1970-01-04T23:59:59Z");
        assert_eq!(parse("from=1970-01-01T14:00-02:00").unwrap().from, Some(Timestamp::from_millis(16 * HOUR_MS)));
    }

    #[test]
    fn one_minute_is_a_range() {
        let filter = parse("from=1970-01-01T01:00&until=1970-01-01T01:00").unwrap();
        assert_eq!(filter.command_options(), " --since 1970-01-01T01:00:00Z --until 1970-01-01T01:00:59Z");
    }

    #[test]
    fn invalid_filters_are_rejected_rather_than_ignored() {
        for query in
            ["from=yesterday", "from=1971-01-01", "range=dates&until=2026-13-01", "range=1y", "show=everything"]
        {
            assert!(parse(query).is_err(), "{query}");
        }
    }
}
