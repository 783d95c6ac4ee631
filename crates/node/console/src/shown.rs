//! Ties each form to what its page showed.
//!
//! Every form that posts has the hidden field `shown`. It names the signed-in user, and the [`Revision`] of the page's
//! subject. A form is refused if either has changed, and its writes are conditional on the revision. A form that acts
//! on a row of a list also names that row by its unique ID.

use std::sync::Arc;

use service::{Revision, Subject, Unchanged};
use types::{ApiError, ErrorCode};

use crate::form::{Fields, query};
use crate::request::Visit;

/// The name of the hidden field.
pub(crate) const FIELD: &str = "shown";

type SubjectOf = fn(&Visit<'_>, String) -> Option<Subject>;

/// The pages whose URL names an existing resource. Each must authorize its user before it renders a form, because the
/// field reveals that the resource exists.
const SUBJECTS: &[(&str, SubjectOf)] = &[
    ("secret", |visit, name| match visit.query.get("tab") {
        "more" | "rotation" => Some(Subject::SecretSettings(name)),
        "access" => Some(Subject::SecretPolicy(name)),
        _ => Some(Subject::SecretValue(name)),
    }),
    ("key", |_, name| Some(Subject::Key(name))),
    ("person", |visit, name| match visit.query.get("kind") {
        "user" => Some(Subject::User(name)),
        "group" => Some(Subject::Group(name)),
        "role" => Some(Subject::Role(name)),
        _ => Some(Subject::Policy(name)),
    }),
    ("alarm", |_, name| Some(Subject::Alarm(name))),
    ("edit-alarm", |_, name| Some(Subject::Alarm(name))),
    ("rotators", |visit, name| {
        let is_new = visit.query.has("create") || visit.action() == "create";
        (!is_new).then(|| Subject::Rotator(name, visit.query.get("account").parse().ok()))
    }),
];

/// What the forms in a response carry.
#[derive(Default)]
pub(crate) struct Shown {
    /// The kind of the page's subject, and its revision.
    subject: Option<(String, Revision)>,
    /// The log index of the state that the page showed.
    index: Option<u64>,
    /// The condition on this request's writes.
    pub(crate) condition: Option<Arc<Unchanged>>,
}

impl Visit<'_> {
    /// Returns the value of the hidden field.
    pub(crate) fn shown(&self) -> String {
        let mut fields = vec![("to", self.viewer())];
        fields.extend(self.shown.index.map(|index| ("at", index.to_string())));
        if let Some((kind, Revision { identity, version })) = &self.shown.subject {
            // A form that follows a write continues that change.
            let has_written = self.shown.condition.as_ref().is_some_and(|condition| condition.has_written());
            let version = version.filter(|_| !has_written).map(|version| version.to_string());
            fields.extend([
                ("kind", kind.clone()),
                ("id", identity.to_string()),
                ("version", version.unwrap_or_default()),
            ]);
        }
        query(fields.iter().map(|(name, value)| (*name, value.as_str())))
    }

    /// Records the subject's revision. Call it before the page reads what it shows, so that a change in between makes
    /// the form stale instead of going unnoticed.
    pub(crate) fn record_shown(&mut self) {
        let revision = |subject: Subject| Some((subject.noun().to_owned(), self.revision_of(&subject)?));
        let index = Some(self.visitor.applied_index);
        self.shown = Shown { subject: self.subject().and_then(revision), index, condition: None };
    }

    /// Checks the submitted form, and makes this request's writes conditional on what its page showed. A page that
    /// answers the form, such as a confirmation, carries the same revision.
    pub(crate) fn check_shown(&mut self) -> Result<(), ApiError> {
        let seen = Fields::parse(self.form.get(FIELD).as_bytes()).ok_or(ErrorCode::RequestTooLarge)?;
        if seen.has("to") && seen.get("to") != self.viewer() {
            let message = format!(
                "This form was opened by another user or role, and you are now signed in as {}. Nothing was changed.",
                self.who()
            );
            return Err(ApiError::new(ErrorCode::PreconditionNotMet, message));
        }
        self.shown.index = seen.get("at").parse().ok();
        // A form can lead from one kind of page to another.
        let subject = self.subject().filter(|subject| subject.noun() == seen.get("kind"));
        let (Some(subject), Ok(identity)) = (subject, seen.get("id").parse()) else { return Ok(()) };
        // A policy editor has a base of its own, and shows a conflicting change beside the draft. An identity that keeps
        // changing must not be able to fend off the revocation of its sessions.
        let ignores_version = self.form.has("editor") || (self.page(), self.action()) == ("person", "revoke");
        let version = seen.get("version").parse().ok().filter(|_| !ignores_version);
        let revision = Revision { identity, version };
        let current = self.revision_of(&subject);
        let kind = subject.noun().to_owned();
        let condition = Unchanged::new(subject, self.region.clone(), revision);
        condition.check(current)?;
        self.shown.subject = Some((kind, revision));
        self.shown.condition = Some(Arc::new(condition));
        Ok(())
    }

    /// Returns whether an IAM identity has been created or changed since the submitted form's page was loaded.
    pub(crate) fn has_changed_since_shown(&self, identity: &Subject) -> bool {
        let changed_at = self.revision_of(identity).and_then(|revision| revision.version);
        changed_at.zip(self.shown.index).is_some_and(|(changed_at, shown_at)| changed_at > shown_at)
    }

    fn subject(&self) -> Option<Subject> {
        let (_, subject_of) = SUBJECTS.iter().find(|(page, _)| *page == self.page())?;
        subject_of(self, self.query.non_empty("name")?)
    }

    fn revision_of(&self, subject: &Subject) -> Option<Revision> {
        self.service.revision(&self.caller(), self.visitor.account, subject)
    }

    fn viewer(&self) -> String {
        format!("{} in {}", self.who(), self.visitor.account)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::Path;

    use http::Method;

    use super::SUBJECTS;

    /// Pages whose forms create a resource, which fails if its name is taken, or act on rows that they name by ID.
    const WITHOUT_SUBJECT: &[&str] = &[
        "access",
        "accounts",
        "add-person",
        "add-service",
        "cluster",
        "compare",
        "grant",
        "import",
        "keys",
        "new-alarm",
        "people",
        "secrets",
        "store",
        "subscriptions",
    ];
    /// Pages that act on the session and its own user, or change nothing.
    const OWN_OR_READ_ONLY: &[&str] = &["me", "mfa", "paste", "policy-check", "sign-out"];

    #[test]
    fn every_route_that_takes_a_form_declares_its_subject() {
        let routes = crate::routes();
        let forms = routes.iter().filter(|(method, path)| method == Method::POST && !path.starts_with("/sign-in"));
        let pages: BTreeSet<_> = forms.filter_map(|(_, path)| path.rsplit('/').next()).collect();

        let others = WITHOUT_SUBJECT.iter().chain(OWN_OR_READ_ONLY).copied();
        assert_eq!(pages, SUBJECTS.iter().map(|(page, _)| *page).chain(others).collect());
    }

    #[test]
    fn every_form_carries_what_its_page_showed() {
        // These forms start or end a session, or return the fields of another form.
        let is_exempt = |name: &str| name.starts_with("sign_in") || ["frame.html", "resend.html"].contains(&name);
        let mut checked = 0;
        for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("templates")).unwrap() {
            let entry = entry.unwrap();
            let name = entry.file_name().into_string().unwrap();
            let template = fs::read_to_string(entry.path()).unwrap();
            let forms = template.split("<form").skip(1).filter_map(|rest| rest.split("</form>").next());
            for form in forms.filter(|form| form.contains(r#"method="post""#) && !is_exempt(&name)) {
                assert!(form.contains(r#"{% include "shown.html" %}"#), "a form in {name} does not include shown.html");
                checked += 1;
            }
        }
        assert!(checked > 50, "found only {checked} forms");
    }
}
