//! The schedule builder, which converts between form fields and a schedule expression, and its live preview.

use api::console::PreviewScheduleInput;
use api::secrets::RotationRulesInput;
use askama::Template;
use axum::response::{Html, IntoResponse, Response};
use http::StatusCode;
use types::ApiError;

use super::choice::{Choice, choices};
use crate::form::Fields;
use crate::layout::render_page;
use crate::request::{Visit, call, form_error, inline_error, input};
use crate::response_tree::Doc;

const FREQUENCIES: [(&str, &str); 5] = [
    ("days", "Every few days"),
    ("hours", "Every few hours"),
    ("weekly", "Weekly"),
    ("monthly", "Monthly"),
    ("expression", "Schedule expression"),
];
/// The frequency of a secret that has a rotator but no schedule. No operation removes a schedule, so it is offered only
/// to such a secret.
const ON_DEMAND: (&str, &str) = ("never", "On demand only");
const WEEKDAYS: [(&str, &str); 7] = [
    ("MON", "Monday"),
    ("TUE", "Tuesday"),
    ("WED", "Wednesday"),
    ("THU", "Thursday"),
    ("FRI", "Friday"),
    ("SAT", "Saturday"),
    ("SUN", "Sunday"),
];
/// The last day that every month has. A schedule for a later day would skip months.
const LAST_COMMON_DAY: u8 = 28;
/// Cron's symbol for the last day of the month.
const LAST_DAY: &str = "L";

/// The builder's fields, as typed. `frequency` selects the ones that apply.
pub(super) struct Schedule {
    frequency: String,
    pub(super) hours: String,
    pub(super) days: String,
    weekday: String,
    day: String,
    hour: String,
    pub(super) custom: String,
    pub(super) window: String,
}

impl Default for Schedule {
    fn default() -> Self {
        Self {
            frequency: "days".to_owned(),
            hours: "12".to_owned(),
            days: "30".to_owned(),
            weekday: "SUN".to_owned(),
            day: "1".to_owned(),
            hour: "2".to_owned(),
            custom: "rate(30 days)".to_owned(),
            window: String::new(),
        }
    }
}

impl Schedule {
    pub(super) fn from_form(form: &Fields) -> Self {
        let field = |name: &str| form.get(name).trim().to_owned();
        Self {
            frequency: form.non_empty("frequency").unwrap_or_else(|| "expression".to_owned()),
            hours: field("hours"),
            days: field("days"),
            weekday: field("weekday"),
            day: field("day"),
            hour: field("hour"),
            custom: field("schedule"),
            window: field("window"),
        }
    }

    /// Loads a secret's schedule, or the defaults if it has never had a rotator.
    pub(super) fn of_secret(secret: &Doc) -> Self {
        let rules = &secret["RotationRules"];
        let expression = match &rules["ScheduleExpression"] {
            expression if expression.is_present() => expression.to_string(),
            _ if rules.is_present() => rate(rules["AutomaticallyAfterDays"].integer(), "day"),
            _ if secret["RotationLambdaARN"].is_present() => {
                return Self { frequency: ON_DEMAND.0.to_owned(), ..Self::default() };
            }
            _ => return Self::default(),
        };
        Self { window: rules["Duration"].to_string(), ..Self::from_expression(&expression) }
    }

    /// Selects the frequency that produces exactly `expression`, so that saving an untouched form changes nothing.
    fn from_expression(expression: &str) -> Self {
        let with = |frequency: &str| Self {
            frequency: frequency.to_owned(),
            custom: expression.to_owned(),
            ..Self::default()
        };
        let words: Vec<_> = expression.trim_end_matches(')').split(['(', ' ']).collect();
        let built = match words[..] {
            ["rate", hours, "hours"] => Self { hours: hours.to_owned(), ..with("hours") },
            ["rate", days, _] => Self { days: days.to_owned(), ..with("days") },
            ["cron", _, hour, "?", _, weekday, _] => {
                Self { hour: hour.to_owned(), weekday: weekday.to_owned(), ..with("weekly") }
            }
            ["cron", _, hour, day, ..] => Self { hour: hour.to_owned(), day: day.to_owned(), ..with("monthly") },
            _ => with("expression"),
        };
        if built.expression().is_ok_and(|built| built == expression) { built } else { with("expression") }
    }

    /// Returns the schedule expression. The service checks the ranges.
    fn expression(&self) -> Result<String, ApiError> {
        let number = |text: &str, label: &str| {
            text.parse::<u64>().map_err(|_| form_error(format!("{label} must be a whole number.")))
        };
        let hour = || number(&self.hour, "The start hour");
        match self.frequency.as_str() {
            "hours" => Ok(rate(number(&self.hours, "The number of hours")?, "hour")),
            "days" => Ok(rate(number(&self.days, "The number of days")?, "day")),
            "weekly" if self.weekday_name().is_some() => Ok(format!("cron(0 {} ? * {} *)", hour()?, self.weekday)),
            "monthly" if self.day == LAST_DAY => Ok(format!("cron(0 {} {LAST_DAY} * ? *)", hour()?)),
            "monthly" => Ok(format!("cron(0 {} {} * ? *)", hour()?, number(&self.day, "The day of the month")?)),
            "expression" if !self.custom.is_empty() => Ok(self.custom.clone()),
            _ => Err(form_error("Enter a rotation schedule.")),
        }
    }

    fn weekday_name(&self) -> Option<&'static str> {
        WEEKDAYS.iter().find(|(value, _)| *value == self.weekday).map(|(_, name)| *name)
    }

    /// Returns the window duration. A plain number means hours.
    fn duration(&self) -> Option<String> {
        let unit = if self.window.parse::<u8>().is_ok() { "h" } else { "" };
        (!self.window.is_empty()).then(|| format!("{}{unit}", self.window))
    }

    /// Describes the schedule in words.
    pub(super) fn summary(&self) -> String {
        let time = format!("at {:0>2}:00 UTC", self.hour);
        match self.frequency.as_str() {
            "hours" => format!("Every {} hours", self.hours),
            "days" if self.days == "1" => "Every day".to_owned(),
            "days" => format!("Every {} days", self.days),
            "weekly" => format!("Every {} {time}", self.weekday_name().unwrap_or_default()),
            "monthly" if self.day == LAST_DAY => format!("On the last day of each month {time}"),
            "monthly" => format!("On day {} of each month {time}", self.day),
            _ if self.is_on_demand() => ON_DEMAND.1.to_owned(),
            _ => self.custom.clone(),
        }
    }

    fn is_on_demand(&self) -> bool {
        self.frequency == ON_DEMAND.0
    }

    /// Returns the next rotation windows, or the reason why the schedule is invalid.
    async fn preview(&self, visit: &Visit<'_>) -> Result<Doc, ApiError> {
        call!(visit, PreviewScheduleInput { schedule_expression: self.expression()?, duration: self.duration() })
    }

    /// Validates the schedule and returns it as rotation rules, or `None` if `secret` already has it. Sending it again
    /// would turn `AutomaticallyAfterDays` into an expression, and start counting the days again.
    pub(super) async fn validate(
        &self,
        visit: &Visit<'_>,
        secret: &Doc,
    ) -> Result<Option<RotationRulesInput>, ApiError> {
        let rules = |schedule: &Self| (schedule.expression().ok(), schedule.duration());
        if self.is_on_demand() || secret["RotationRules"].is_present() && rules(self) == rules(&Self::of_secret(secret))
        {
            return Ok(None);
        }
        self.preview(visit).await?;
        Ok(Some(input!(RotationRulesInput { schedule_expression: self.expression()?, duration: self.duration() })))
    }

    pub(super) fn frequencies(&self) -> Vec<Choice> {
        choices(FREQUENCIES.into_iter().chain(self.is_on_demand().then_some(ON_DEMAND)), &self.frequency)
    }

    pub(super) fn weekdays(&self) -> Vec<Choice> {
        choices(WEEKDAYS, &self.weekday)
    }

    pub(super) fn days_of_month(&self) -> Vec<Choice> {
        let numbered = (1..=LAST_COMMON_DAY).map(|day| (day.to_string(), day.to_string()));
        choices(numbered.chain([(LAST_DAY.to_owned(), "Last day".to_owned())]), &self.day)
    }

    pub(super) fn start_times(&self) -> Vec<Choice> {
        choices((0..24).map(|hour| (hour.to_string(), format!("{hour:02}:00"))), &self.hour)
    }
}

fn rate(count: u64, unit: &str) -> String {
    format!("rate({count} {unit}{})", if count == 1 { "" } else { "s" })
}

#[derive(Template)]
#[template(path = "schedule_check.html")]
struct Preview {
    summary: String,
    expression: String,
    preview: Doc,
}

/// Renders the preview for the builder fields in the query.
pub(super) async fn show_preview(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let schedule = Schedule::from_form(&visit.query);
    if schedule.is_on_demand() {
        return Ok(Html("").into_response());
    }
    let preview = inline_error(schedule.preview(visit).await)?;
    let page = Preview { summary: schedule.summary(), expression: schedule.expression().unwrap_or_default(), preview };
    Ok(render_page(StatusCode::OK, &page))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_expression_survives_the_builder() {
        for (expression, frequency) in [
            ("rate(1 day)", "days"),
            ("rate(90 days)", "days"),
            ("rate(4 hours)", "hours"),
            ("cron(0 23 ? * FRI *)", "weekly"),
            ("cron(0 0 31 * ? *)", "monthly"),
            ("cron(0 2 L * ? *)", "monthly"),
            ("rate(4 hour)", "expression"),
            ("cron(0 2/8 * * ? *)", "expression"),
            ("cron(0 2 ? * SUN#1 *)", "expression"),
            ("cron(0 2 1 1/3 ? *)", "expression"),
        ] {
            let schedule = Schedule::from_expression(expression);
            assert_eq!((schedule.frequency.as_str(), schedule.expression().unwrap().as_str()), (frequency, expression));
        }
    }

    #[test]
    fn invalid_fields_are_rejected() {
        for query in ["", "frequency=days&days=1.5", "frequency=weekly&hour=2&weekday=*", "frequency=yearly"] {
            assert!(Schedule::from_form(&Fields::parse(query.as_bytes()).unwrap()).expression().is_err(), "{query}");
        }
    }
}
