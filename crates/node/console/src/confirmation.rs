//! The confirmation page for actions that can stop production.
//!
//! A form handler renders this page instead of acting until [`Visit::is_confirmed`] returns true. The page posts the
//! same action back to the same URL, so it needs no route and no server-side state. A page that lists what the action
//! affects uses [`Confirmation::unless_confirmed`] instead, which asks again if that has changed.

use std::collections::BTreeSet;

use askama::Template;
use axum::response::Response;
use http::StatusCode;
use http::uri::PathAndQuery;
use service::UseCases;
use types::{ApiError, Timestamp};

use crate::fingerprint::fingerprint;
use crate::layout::render_page;
use crate::request::Visit;
use crate::response_tree::Doc;
use crate::time::{days_since, relative_day};

/// The value of the `confirm` field if the user does not have to type anything.
const CONFIRMED: &str = "yes";
/// The field that identifies the consequences that a page listed.
const CONSEQUENCES: &str = "consequences";
/// A secret that was read within this many days is probably still in use.
const RECENT_DAYS: u64 = 7;

impl Visit<'_> {
    /// Returns whether the form was submitted from a confirmation page that has no text to type.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.has_typed(CONFIRMED)
    }

    /// Returns whether the user typed the text that [`Confirmation::require_typing`] asked for.
    pub(crate) fn has_typed(&self, text: &str) -> bool {
        !text.is_empty() && self.form.get("confirm").trim() == text
    }

    /// Returns whether the user cancelled a confirmation that [returns to its form](Confirmation::return_to_form).
    pub(crate) fn is_returning_to_form(&self) -> bool {
        self.form.has("revise")
    }
}

/// Describes an action and asks the user to confirm it.
#[must_use]
#[derive(Default)]
pub(crate) struct Confirmation {
    title: String,
    effect: String,
    notes: Vec<String>,
    warnings: Vec<String>,
    secrets: Vec<AffectedSecret>,
    /// The number of affected secrets that are not listed.
    unlisted: u64,
    /// The heading and entries of a list of other affected resources.
    items: Option<(String, Vec<String>)>,
    fields: Vec<(String, String)>,
    typed: Option<String>,
    button: String,
    cancel_url: Option<String>,
    returns_to_form: bool,
    /// What else must stay the same until the user has confirmed.
    facts: Vec<String>,
    /// Whether the user has just confirmed other consequences.
    has_changed: bool,
}

impl Confirmation {
    /// `title` is a question, `effect` says what stops working and when, and `button` repeats the action.
    pub(crate) fn new(title: impl Into<String>, effect: impl Into<String>, button: impl Into<String>) -> Self {
        Self { title: title.into(), effect: effect.into(), button: button.into(), ..Self::default() }
    }

    /// Adds a paragraph below the effect, such as how to undo the action.
    pub(crate) fn note(mut self, text: impl Into<String>) -> Self {
        self.notes.push(text.into());
        self
    }

    /// Lists affected secrets. The most recently read come first.
    pub(crate) fn secrets(mut self, secrets: impl IntoIterator<Item = AffectedSecret>) -> Self {
        self.secrets.extend(secrets);
        self.secrets.sort_by_key(|secret| std::cmp::Reverse(secret.last_read));
        self
    }

    /// Warns about what needs a secret, given the `Secret` field of its `DescribeSecret` response.
    pub(crate) fn dependents_of(mut self, secret: &Doc) -> Self {
        let name = &secret["Name"];
        let warning = |dependent| format!("{name} is needed by {dependent}, which will fail without it.");
        self.warnings.extend(secret["Dependents"].list().iter().map(warning));
        self
    }

    pub(crate) fn warning(mut self, text: String) -> Self {
        self.warnings.push(text);
        self
    }

    /// Reports that `count` more secrets are affected. The listed ones must be the most recently read.
    pub(crate) fn unlisted(mut self, count: u64) -> Self {
        self.unlisted = count;
        self
    }

    /// Lists affected resources that are not secrets, such as users or access keys.
    pub(crate) fn items(mut self, heading: impl Into<String>, items: impl IntoIterator<Item = String>) -> Self {
        self.items = Some((heading.into(), items.into_iter().collect()));
        self
    }

    /// Adds a hidden field. It appears in the page's source, so it must not hold a secret value.
    pub(crate) fn field(mut self, name: &str, value: impl Into<String>) -> Self {
        self.fields.push((name.to_owned(), value.into()));
        self
    }

    /// Copies every value of the named fields from the submitted form into hidden fields.
    pub(crate) fn keep(mut self, visit: &Visit<'_>, names: &[&str]) -> Self {
        for name in names {
            self.fields.extend(visit.form.all(name).map(|value| ((*name).to_owned(), value.to_owned())));
        }
        self
    }

    /// Makes the user type `text`. The handler checks it with [`Visit::has_typed`].
    pub(crate) fn require_typing(mut self, text: impl Into<String>) -> Self {
        self.typed = Some(text.into());
        self
    }

    /// Sets the target of the Cancel link. The default is the page that the form was posted to.
    pub(crate) fn cancel_to(mut self, url: impl Into<String>) -> Self {
        self.cancel_url = Some(url.into());
        self
    }

    /// Makes Cancel render the form again with the kept fields. Without JavaScript, a link would lose them.
    pub(crate) const fn return_to_form(mut self) -> Self {
        self.returns_to_form = true;
        self
    }

    /// Makes [`Self::unless_confirmed`] also depend on `facts`, which must not include a secret value.
    pub(crate) fn depends_on(mut self, facts: impl IntoIterator<Item = String>) -> Self {
        self.facts.extend(facts);
        self
    }

    /// Renders the page, unless the user has confirmed one with the same notes, warnings, secrets and facts.
    pub(crate) fn unless_confirmed(mut self, visit: &Visit<'_>) -> Result<Option<Response>, ApiError> {
        // A read changes the order of the secrets.
        let secrets: BTreeSet<_> = self.secrets.iter().map(|secret| &secret.name).collect();
        let unlisted = self.unlisted.to_string();
        let texts = self.notes.iter().chain(&self.warnings).chain(&self.facts);
        let consequences = fingerprint(texts.chain(secrets).chain([&unlisted]));
        let is_confirmed = visit.has_typed(self.typed.as_deref().unwrap_or(CONFIRMED));
        if is_confirmed && visit.form.get(CONSEQUENCES) == consequences {
            return Ok(None);
        }
        self.has_changed = is_confirmed;
        self.field(CONSEQUENCES, consequences).show(visit).map(Some)
    }

    /// Renders the page. If the user has just typed the wrong text, the page says so.
    pub(crate) fn show(self, visit: &Visit<'_>) -> Result<Response, ApiError> {
        let has_answered = visit.form.has("confirm") || visit.form.has("confirming");
        let is_mistyped = self.typed.is_some() && has_answered && !self.has_changed;
        let status = match (self.has_changed, is_mistyped) {
            (true, _) => StatusCode::CONFLICT,
            (_, true) => StatusCode::BAD_REQUEST,
            _ => StatusCode::OK,
        };
        Ok(render_page(status, &Page { visit, confirmation: self, is_mistyped, now: visit.service.now() }))
    }
}

/// A row of the confirmation page.
pub(crate) struct AffectedSecret {
    name: String,
    last_read: LastRead,
    remark: String,
}

impl AffectedSecret {
    /// Builds a row from the `Secret` field of a `DescribeSecret` response, or from a `SearchSecrets` result.
    pub(crate) fn described(secret: &Doc) -> Self {
        let last_read = secret.if_declared("LastReadDate").timestamp().or(secret["LastAccessedDate"].timestamp());
        Self::new(secret["Name"].text(), last_read)
    }

    /// Builds a row for a secret that was last read on the day `last_read`, or never.
    pub(crate) fn new(name: impl Into<String>, last_read: Option<Timestamp>) -> Self {
        Self { name: name.into(), last_read: last_read.map_or(LastRead::Never, LastRead::On), remark: String::new() }
    }

    /// Builds a row for a secret whose metadata is unavailable, for example because the user may not describe it.
    pub(crate) fn unknown(name: impl Into<String>) -> Self {
        Self { name: name.into(), last_read: LastRead::Unknown, remark: String::new() }
    }

    /// Adds a line below the name.
    pub(crate) fn remark(mut self, text: impl Into<String>) -> Self {
        self.remark = text.into();
        self
    }
}

/// Ordered from the least to the most likely to be in use.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LastRead {
    Never,
    Unknown,
    On(Timestamp),
}

#[derive(Template)]
#[template(path = "confirm.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    confirmation: Confirmation,
    is_mistyped: bool,
    now: Timestamp,
}

impl Page<'_> {
    /// Returns each secret with its last read in words, and whether that read is recent.
    fn rows(&self) -> Vec<(&AffectedSecret, String, bool)> {
        let rows = self.confirmation.secrets.iter().map(|secret| match secret.last_read {
            LastRead::Never => (secret, "never".to_owned(), false),
            LastRead::Unknown => (secret, "unknown".to_owned(), false),
            LastRead::On(day) => (secret, relative_day(day, self.now), days_since(day, self.now) <= RECENT_DAYS),
        });
        rows.collect()
    }

    fn usage_warning(&self) -> Option<String> {
        let recent = self.rows().iter().filter(|(_, _, is_recent)| *is_recent).count();
        let at_least = if self.confirmation.unlisted > 0 { "At least " } else { "" };
        let subject = match (recent, self.confirmation.secrets.len()) {
            (0, _) => return None,
            (1, 1) => "This secret was".to_owned(),
            (1, _) => format!("{at_least}1 of these secrets was"),
            _ => format!("{at_least}{recent} of these secrets were"),
        };
        Some(format!("{subject} read in the last {RECENT_DAYS} days and may still be in use."))
    }

    /// Returns the URL that the form was posted to. The browser's address differs if the script submitted that form.
    fn action_url(&self) -> &str {
        self.visit.head.uri.path_and_query().map_or("", PathAndQuery::as_str)
    }

    fn cancel_url(&self) -> String {
        let current = || format!("{}{}", self.visit.head.uri.path(), self.visit.query.with("done", ""));
        self.confirmation.cancel_url.clone().unwrap_or_else(current)
    }
}
