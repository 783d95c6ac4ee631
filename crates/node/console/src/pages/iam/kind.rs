//! The kinds of IAM identities, and links to their pages.

use askama::Template;
use askama::filters::HtmlSafe;
use service::{Action, Subject};

use crate::form::query;
use crate::request::Visit;
use crate::response_tree::last_segment;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    User,
    Group,
    Role,
    Policy,
}

impl Kind {
    pub(super) fn parse(name: &str) -> Option<Self> {
        [Self::User, Self::Group, Self::Role, Self::Policy].into_iter().find(|kind| kind.name() == name)
    }

    /// Parses `user/anna`, which may have a path, or an ARN in the user's account. Returns the kind and the name.
    pub(super) fn split<'t>(visit: &Visit<'_>, given: &'t str) -> Option<(Self, &'t str)> {
        let resource = given.strip_prefix(&format!("arn:aws:iam::{}:", visit.visitor.account)).unwrap_or(given);
        let (kind, path_and_name) = resource.split_once('/')?;
        Some((Self::parse(kind)?, last_segment(path_and_name)))
    }

    /// Returns the name used in URLs, ARNs and sentences.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Group => "group",
            Self::Role => "role",
            Self::Policy => "policy",
        }
    }

    /// Returns the name used in IAM actions and response fields.
    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::User => "User",
            Self::Group => "Group",
            Self::Role => "Role",
            Self::Policy => "Policy",
        }
    }

    pub(super) const fn plural(self) -> &'static str {
        match self {
            Self::User => "Users",
            Self::Group => "Groups",
            Self::Role => "Roles",
            Self::Policy => "Policies",
        }
    }

    /// Returns the IAM action whose name is `pattern`, with this kind in place of `*`: `Attach*Policy`.
    pub(super) fn action(self, pattern: &str) -> Option<Action> {
        Action::from_name(&format!("iam:{}", pattern.replace('*', self.title())))
    }

    /// Returns whether the user could perform the [action](Self::action) on `arn`.
    pub(super) fn can(self, visit: &Visit<'_>, pattern: &str, arn: &str) -> bool {
        self.action(pattern).is_some_and(|action| visit.can_on_arn(action, arn))
    }

    /// Returns the ARN of the identity `name`, assuming the path `/`.
    pub(super) fn arn(self, visit: &Visit<'_>, name: &str) -> String {
        format!("arn:aws:iam::{}:{}/{name}", visit.visitor.account, self.name())
    }

    /// Returns the identity with this name, or the policy with this ARN.
    pub(super) fn subject(self, name: &str) -> Subject {
        let name = name.to_owned();
        match self {
            Self::User => Subject::User(name),
            Self::Group => Subject::Group(name),
            Self::Role => Subject::Role(name),
            Self::Policy => Subject::Policy(name),
        }
    }

    pub(super) fn list_url(self) -> String {
        format!("/people?kind={}", self.name())
    }

    /// Returns the URL of the list, or of the start page if the user may not see the list.
    pub(super) fn list_or_start_url(self, visit: &Visit<'_>) -> String {
        if self.can_list(visit) { self.list_url() } else { visit.start_url() }
    }

    pub(super) fn can_list(self, visit: &Visit<'_>) -> bool {
        Action::from_name(&format!("iam:List{}", self.plural())).is_some_and(|action| visit.can(action))
    }

    /// Returns the URL of a details page. A policy is identified by its ARN, and everything else by its name.
    pub(super) fn url(self, id: &str) -> String {
        format!("/person?{}", query([("kind", self.name()), ("name", id)]))
    }

    pub(super) fn link(self, visit: &Visit<'_>, arn: &str) -> Link {
        let name = last_segment(arn);
        let url = self.can(visit, "Get*", arn).then(|| self.url(if self == Self::Policy { arn } else { name }));
        Link { text: name.to_owned(), url }
    }
}

/// A link to a details page, or plain text if the user may not open it.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"{% if let Some(url) = url %}<a href="{{ url }}">{{ text }}</a>{% else %}{{ text }}{% endif %}"#
)]
pub(super) struct Link {
    pub(super) text: String,
    pub(super) url: Option<String>,
}

impl Link {
    /// Links to an identity such as `group/developers`. Any other principal is plain text.
    pub(super) fn to_identity(visit: &Visit<'_>, identity: &str) -> Self {
        let parts = identity.split_once('/').and_then(|(kind, name)| Some((Kind::parse(kind)?, name)));
        Self {
            text: identity.to_owned(),
            url: parts.and_then(|(kind, name)| kind.link(visit, &kind.arn(visit, name)).url),
        }
    }
}

/// The template escapes both fields.
impl HtmlSafe for Link {}

/// Runs `$body` with `$input` bound to the input of an operation's user, role or group variant.
macro_rules! by_kind {
    ($kind:expr, $name:expr, $user:ident | $role:ident | $group:ident { $($fields:tt)* }, |$input:ident| $body:expr) => {
        match $kind {
            Kind::User => {
                let $input = $crate::request::input!(api::identity::$user { user_name: $name, $($fields)* });
                $body
            }
            Kind::Role => {
                let $input = $crate::request::input!(api::identity::$role { role_name: $name, $($fields)* });
                $body
            }
            Kind::Group => {
                let $input = $crate::request::input!(api::identity::$group { group_name: $name, $($fields)* });
                $body
            }
            Kind::Policy => Err($crate::request::unknown_action()),
        }
    };
}

pub(super) use by_kind;
