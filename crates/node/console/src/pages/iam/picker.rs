//! A searchable list of checkboxes for choosing users, groups, roles or policies.
//!
//! If the list is denied or incomplete, a text field with the same name accepts names instead.

use api::identity::{GetPolicyInput, ListGroupsInput, ListPoliciesInput, ListRolesInput, ListUsersInput};
use askama::Template;
use askama::filters::HtmlSafe;
use types::{ApiError, ErrorCode};

use super::kind::Kind;
use super::read_section;
use crate::request::{Visit, call, form_error, input};
use crate::response_tree::{Doc, last_segment};

const MAX_CHOICES: i64 = 1_000;
/// Each selected item costs one write.
const MAX_SELECTED: usize = 50;
pub(super) const BUILT_IN_PREFIX: &str = "arn:aws:iam::aws:policy/";

#[derive(Template)]
#[template(path = "picker.html")]
pub(super) struct Picker {
    legend: &'static str,
    field: &'static str,
    choices: Vec<Choice>,
    /// The values in the submitted form.
    selected: Vec<String>,
    /// Why some choices are missing.
    gap: Option<String>,
    is_single: bool,
}

/// The template escapes every field.
impl HtmlSafe for Picker {}

#[derive(Clone)]
struct Choice {
    value: String,
    label: String,
    note: &'static str,
    description: Option<&'static str>,
}

impl Picker {
    /// Offers the identities of one kind. The values are names, or ARNs for policies.
    pub(super) async fn of(visit: &Visit<'_>, kind: Kind, field: &'static str) -> Result<Self, ApiError> {
        let mut picker = Self::empty(visit, kind.plural(), field);
        picker.add(visit, kind, kind == Kind::Policy).await?;
        Ok(picker)
    }

    /// Offers users and roles. The values are ARNs.
    pub(super) async fn of_principals(visit: &Visit<'_>, field: &'static str) -> Result<Self, ApiError> {
        let mut picker = Self::empty(visit, "Trusted users and roles", field);
        picker.add(visit, Kind::User, true).await?;
        picker.add(visit, Kind::Role, true).await?;
        Ok(picker)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &str> {
        self.choices.iter().map(|choice| choice.value.as_str())
    }

    /// Removes the choices whose value is the `field` of an entry in `present`.
    pub(super) fn without(mut self, present: &Doc, field: &str) -> Self {
        self.choices.retain(|choice| present.list().iter().all(|entry| entry[field].text() != choice.value));
        self
    }

    /// Returns a picker for one of the same policies, as the permissions boundary.
    pub(super) fn for_boundary(&self, visit: &Visit<'_>) -> Self {
        let empty = Self::empty(visit, "Permissions boundary", "boundary");
        Self { choices: self.choices.clone(), gap: self.gap.clone(), is_single: true, ..empty }
    }

    /// Selects `value`, unless the submitted form has a selection.
    pub(super) fn or_selected(mut self, value: &str) -> Self {
        if self.selected.is_empty() && !value.is_empty() {
            self.selected.push(value.to_owned());
        }
        self
    }

    fn empty(visit: &Visit<'_>, legend: &'static str, field: &'static str) -> Self {
        let selected = submitted(visit, field).map(str::to_owned).collect();
        Self { legend, field, choices: Vec::new(), selected, gap: None, is_single: false }
    }

    async fn add(&mut self, visit: &Visit<'_>, kind: Kind, by_arn: bool) -> Result<(), ApiError> {
        let listed = match kind {
            Kind::User => read_section(visit, None, input!(ListUsersInput { max_items: MAX_CHOICES })).await,
            Kind::Group => read_section(visit, None, input!(ListGroupsInput { max_items: MAX_CHOICES })).await,
            Kind::Role => read_section(visit, None, input!(ListRolesInput { max_items: MAX_CHOICES })).await,
            Kind::Policy => read_section(visit, None, input!(ListPoliciesInput { max_items: MAX_CHOICES })).await,
        }?;
        if let Some(reason) = listed.error() {
            self.gap = Some(reason.to_owned());
        } else if listed["Marker"].is_present() {
            self.gap = Some(format!("Only the first {} are listed.", kind.plural().to_lowercase()));
        }
        self.choices.extend(listed[kind.plural()].list().iter().map(|entry| {
            let arn = entry["Arn"].text();
            let name = entry["Arn"].last_part();
            let note = match kind {
                Kind::Policy if arn.starts_with(BUILT_IN_PREFIX) => "AWS managed",
                Kind::Policy => "Customer managed",
                _ if by_arn => kind.name(),
                _ => "",
            };
            let description = visit.permissions.built_in_description(arn);
            Choice { value: if by_arn { arn } else { name }.to_owned(), label: name.to_owned(), note, description }
        }));
        Ok(())
    }

    fn is_selected(&self, choice: &Choice) -> bool {
        self.selected.contains(&choice.value)
    }

    /// Returns the submitted values that are not among the choices.
    fn typed(&self) -> String {
        let typed = self.selected.iter().filter(|value| self.choices.iter().all(|choice| choice.value != **value));
        typed.map(String::as_str).collect::<Vec<_>>().join(" ")
    }
}

/// IAM names may contain commas, but never whitespace.
fn submitted<'a>(visit: &'a Visit<'_>, field: &'a str) -> impl Iterator<Item = &'a str> {
    visit.form.all(field).flat_map(str::split_whitespace)
}

/// Returns the values that were selected or typed in a picker.
pub(super) fn picked<'a>(visit: &'a Visit<'_>, field: &'a str) -> Result<Vec<&'a str>, ApiError> {
    let values: Vec<_> = submitted(visit, field).take(MAX_SELECTED + 1).collect();
    if values.len() > MAX_SELECTED {
        return Err(form_error(format!("Select at most {MAX_SELECTED} items at a time.")));
    }
    for value in &values {
        if let Some((kind, name)) = Kind::split(visit, value).or(Kind::parse(field).zip(Some(*value))) {
            check_unchanged(visit, kind, if kind == Kind::Policy { value } else { name })?;
        }
    }
    Ok(values)
}

/// Fails if the chosen identity is not what the page could have offered: another one may have taken its name, or it may
/// have gained permissions. A policy is named by its ARN.
pub(super) fn check_unchanged(visit: &Visit<'_>, kind: Kind, name: &str) -> Result<(), ApiError> {
    // The error reveals that the identity exists.
    let is_visible = kind.can_list(visit) || kind.can(visit, "Get*", &kind.arn(visit, last_segment(name)));
    if is_visible && visit.has_changed_since_shown(&kind.subject(name)) {
        let message = format!(
            "The {} {} has been changed or replaced since this page was loaded, so your change was not made. Review it \
             and try again.",
            kind.name(),
            last_segment(name)
        );
        return Err(ApiError::new(ErrorCode::PreconditionNotMet, message));
    }
    Ok(())
}

/// Returns the ARNs of the policies in a picker. For a typed name, the account's own policy takes precedence over a
/// built-in one.
pub(super) async fn picked_policies(visit: &Visit<'_>, field: &str) -> Result<Vec<String>, ApiError> {
    let mut arns = Vec::new();
    for given in picked(visit, field)? {
        let own = Kind::Policy.arn(visit, given);
        let is_missing = |error: ApiError| error.code == ErrorCode::NoSuchEntity;
        arns.push(if given.starts_with("arn:") {
            given.to_owned()
        } else if Kind::Policy.can(visit, "Get*", &own)
            && call!(visit, GetPolicyInput { policy_arn: own.as_str() }).is_err_and(is_missing)
        {
            format!("{BUILT_IN_PREFIX}{given}")
        } else {
            own
        });
    }
    Ok(arns)
}
