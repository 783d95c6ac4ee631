//! The policy editor, which every kind of policy shares.
//!
//! The form carries the digest of the document that editing started from, and the service saves the draft only if that
//! document is still the stored one. Otherwise the two edits are merged by statement or, if they overlap, the user must
//! choose to replace the other. Lint warnings stop a save until the user has accepted them, and an edit that can remove
//! access until the user has confirmed it.

mod examples;
pub(crate) mod restrictions;
mod statements;

use std::borrow::Cow;

use api::RequestInput;
use askama::Template;
use askama::filters::HtmlSafe;
use service::{FindingKind, PolicyDigest, PolicyFinding, PolicyKind, policy_findings};
use types::{ApiError, ErrorCode, UniqueId};

use crate::confirmation::Confirmation;
use crate::request::Visit;
use crate::response_tree::Doc;
use examples::Example;
use restrictions::restrictions;

const HAS_WARNINGS: &str =
    "The policy has warnings, and nothing was saved. Fix them, or select “Save despite these warnings”.";
const MERGED: &str =
    "Someone else has saved this policy. Your changes were merged with theirs. Check the result, and save again.";
const PRUNED: &str = "Deleted users and roles are left out of the Allow statements, where they matched nobody.";

/// The state of an editor, rendered by the `editor` macro in `policy_editor.html`.
pub(crate) struct Draft<'a> {
    /// The type of policy: `trust`, `key`, `resource`, `inline` or `managed`.
    pub(crate) id: &'a str,
    pub(crate) text: Cow<'a, str>,
    /// The digest of the document that editing started from.
    pub(crate) base: String,
    /// That document, as the editor showed it.
    pub(crate) original: Cow<'a, str>,
    /// The stored document, if it has changed in a way that cannot be merged. Empty if it was deleted.
    pub(crate) conflict: Option<&'a str>,
    /// How `text` differs from what the user expects to see.
    pub(crate) notice: Option<&'static str>,
    visit: &'a Visit<'a>,
}

impl Draft<'_> {
    pub(crate) fn findings(&self) -> Findings {
        Findings::new(self.visit, self.id, &self.text)
    }

    pub(crate) fn examples(&self) -> Vec<Example> {
        examples::for_editor(self.id, &self.visit.visitor.account.to_string(), self.visit.region.as_str())
    }
}

/// The lint results below an editor.
#[derive(Template)]
#[template(path = "policy_findings.html")]
pub(crate) struct Findings {
    findings: Vec<PolicyFinding>,
    is_blank: bool,
    /// Identifies the warnings, if there are any, so that accepting them does not accept later ones.
    token: Option<String>,
    is_accepted: bool,
}

/// The template escapes every message.
impl HtmlSafe for Findings {}

impl Findings {
    pub(crate) fn new(visit: &Visit<'_>, editor: &str, text: &str) -> Self {
        let is_blank = text.trim().is_empty();
        let findings = if is_blank { Vec::new() } else { policy_findings(text, policy_kind(editor)) };
        let warnings = findings.iter().filter(|finding| finding.kind == FindingKind::Warning);
        let warnings: String = warnings.map(|finding| finding.message.as_str()).collect();
        let token = (!warnings.is_empty()).then(|| digest(&warnings));
        let is_accepted = token.as_deref() == Some(visit.form.get("accept_warnings"));
        Self { findings, is_blank, token, is_accepted }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.findings.is_empty()
    }

    fn is_valid(&self) -> bool {
        !self.is_blank && self.findings.iter().all(|finding| finding.kind != FindingKind::Malformed)
    }

    fn check(&self) -> Result<(), ApiError> {
        if self.token.is_some() && !self.is_accepted {
            return Err(ApiError::new(ErrorCode::PreconditionNotMet, HAS_WARNINGS));
        }
        Ok(())
    }

    /// Returns each finding with its badge's class and label.
    fn rows(&self) -> impl Iterator<Item = (&PolicyFinding, &'static str, &'static str)> {
        self.findings.iter().map(|finding| match finding.kind {
            FindingKind::Malformed => (finding, "bad", "Error"),
            FindingKind::Warning => (finding, "warn", "Warning"),
            FindingKind::Suggestion => (finding, "", "Suggestion"),
        })
    }
}

impl Visit<'_> {
    /// Returns the state of editor `id`: the submitted text if its form was posted, otherwise the stored document.
    pub(crate) fn draft<'a>(&'a self, id: &'a str, stored: &'a Doc) -> Draft<'a> {
        let stored = stored.text();
        let original = self.editable(id, stored);
        let notice = (original != stored).then_some(PRUNED);
        let fresh =
            Draft { id, text: original.clone(), base: digest(stored), original, conflict: None, notice, visit: self };
        if self.form.get("editor") != id {
            return fresh;
        }
        let text = self.form.get("policy");
        let base = self.form.get("base");
        let original = self.form.get("original");
        let is_rejected = self.failure.as_ref().is_some_and(|error| error.code == ErrorCode::PreconditionNotMet);
        if !is_rejected || fresh.base == base {
            return Draft {
                text: text.into(),
                base: base.to_owned(),
                original: original.into(),
                notice: None,
                ..fresh
            };
        }
        match statements::merge(original, text, &fresh.original) {
            Some(merged) => Draft { text: merged.into(), notice: Some(MERGED), ..fresh },
            // The form submits the new base only if the user chooses to replace that version.
            None => Draft { text: text.into(), original: "".into(), conflict: Some(stored), notice: None, ..fresh },
        }
    }

    /// Returns a stored policy without the deleted principals that would prevent saving it.
    fn editable<'s>(&self, id: &str, stored: &'s str) -> Cow<'s, str> {
        let is_deleted =
            |text: &str| UniqueId::parse(text).is_some_and(|id| self.permissions.is_deleted_principal(&id));
        // Only a secret can be without a policy.
        let pruned =
            statements::without_deleted(stored, is_deleted).filter(|text| !text.is_empty() || id == "resource");
        pruned.map_or(Cow::Borrowed(stored), Cow::Owned)
    }

    /// Returns the state of an editor for a policy that does not exist yet.
    pub(crate) fn new_draft<'a>(&'a self, id: &'a str, initial: &'a str) -> Draft<'a> {
        let text = if self.is_post() { self.form.get("policy") } else { initial };
        Draft {
            id,
            text: text.into(),
            base: digest(""),
            original: "".into(),
            conflict: None,
            notice: None,
            visit: self,
        }
    }

    /// Fails if the draft in editor `id` has warnings that the user has not accepted.
    pub(crate) fn check_draft(&self, id: &str) -> Result<(), ApiError> {
        Findings::new(self, id, self.form.get("policy")).check()
    }

    /// Checks the submitted draft. If it can remove access, returns `confirmation` with the changes, to show first.
    ///
    /// `stored` loads the document that the draft replaces, and is awaited only if it is needed.
    pub(crate) async fn review_draft(
        &self,
        stored: impl Future<Output = Result<Doc, ApiError>>,
        confirmation: Confirmation,
    ) -> Result<Option<Confirmation>, ApiError> {
        let draft = self.form.get("policy");
        let base = self.base_digest();
        let findings = Findings::new(self, self.form.get("editor"), draft);
        findings.check()?;
        if self.is_confirmed() || !findings.is_valid() {
            return Ok(None);
        }
        let stored = if base == PolicyDigest::of("") { Doc::Absent } else { Box::pin(stored).await? };
        // The write fails if someone else has changed the policy, and the editor then shows their version.
        if PolicyDigest::of(stored.text()) != base {
            return Ok(None);
        }
        let changes = restrictions(&self.editable(self.form.get("editor"), stored.text()), draft);
        Ok((!changes.is_empty()).then(|| {
            let fields = ["editor", "base", "original", "policy", "policy_name", "accept_warnings"];
            confirmation.items("Changes that can remove access", changes).keep(self, &fields).return_to_form()
        }))
    }

    /// Calls the operation that stores a [reviewed](Self::review_draft) draft, as a conditional write.
    pub(crate) async fn save_policy<I: RequestInput>(&self, input: I) -> Result<Doc, ApiError> {
        let base = self.base_digest();
        self.call_if(input, move |request| request.expect_policy(base)).await
    }

    /// A form without a valid base can create a policy, but never replace one.
    fn base_digest(&self) -> PolicyDigest {
        let bytes = hex::decode(self.form.get("base")).ok().and_then(|bytes| bytes.try_into().ok());
        bytes.map_or_else(|| PolicyDigest::of(""), PolicyDigest)
    }
}

fn policy_kind(editor: &str) -> PolicyKind {
    match editor {
        "trust" => PolicyKind::Trust,
        "key" => PolicyKind::Key,
        "resource" => PolicyKind::Secret,
        "managed" => PolicyKind::Managed,
        _ => PolicyKind::Inline,
    }
}

fn digest(text: &str) -> String {
    hex::encode(PolicyDigest::of(text).0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn examples_have_no_findings() {
        for editor in ["inline", "trust", "resource", "key"] {
            for example in examples::for_editor(editor, "123456789012", "us-east-1") {
                assert_eq!(policy_findings(&example.text, policy_kind(editor)), [], "{}", example.title);
            }
        }
    }
}
