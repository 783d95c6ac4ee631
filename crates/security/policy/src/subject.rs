//! The subject of a policy evaluation: the calling principal.

use types::AccountId;

use crate::arn::Arn;

/// The principal of a request, as seen by policies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subject<'a> {
    /// The principal's account. `None` for services and identity providers.
    pub account: Option<AccountId>,
    /// The ARN of a user, session or identity provider, or the host name of a service.
    pub arn: &'a str,
    pub kind: SubjectKind<'a>,
}

/// The kind of a subject. A subject with a unique ID is matched by that ID alone: an ARN in a policy that was not
/// resolved to an ID (`Policy::resolve`) never matches it. A subject without an ID, as in a simulation, is matched by
/// its ARN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubjectKind<'a> {
    /// The account's root user.
    Root,
    User {
        /// The user's unique ID, `AIDA...`.
        id: Option<&'a str>,
    },
    /// An assumed role. The subject's ARN is the session ARN.
    Session {
        /// The role's unique ID, `AROA...`.
        role_id: Option<&'a str>,
    },
    /// A service acting on its own behalf.
    Service,
    /// A caller authenticated by an identity provider.
    Federated,
}

impl<'a> Subject<'a> {
    /// Parses the ARN of an account root, a user, a session or a role. A role is treated as an unnamed session. The
    /// resulting subject has no unique ID.
    pub fn from_arn(arn: &'a str) -> Option<Self> {
        let parts = Arn::parse(arn)?;
        let account = Some(parts.account().parse().ok()?);
        let (sort, name) = parts.rest().split_once('/').unwrap_or((parts.rest(), ""));
        let kind = match (parts.service(), sort) {
            ("iam", "root") if name.is_empty() => SubjectKind::Root,
            ("iam", "user") if !name.is_empty() => SubjectKind::User { id: None },
            ("iam", "role") | ("sts", "assumed-role") if !name.is_empty() => SubjectKind::Session { role_id: None },
            ("sts", "federated-user") if !name.is_empty() => SubjectKind::User { id: None },
            _ => return None,
        };
        Some(Self { account, arn, kind })
    }

    /// Returns the user name, without its path.
    pub fn user_name(&self) -> Option<&'a str> {
        match self.kind {
            SubjectKind::User { .. } => self.arn.rsplit('/').next(),
            _ => None,
        }
    }

    /// Returns whether the subject is a session of the role. Session ARNs omit the role's path, so this compares role
    /// names, which are unique within an account.
    pub(crate) fn is_session_of(&self, role_arn: &str) -> bool {
        let (Some(own), Some(role)) = (Arn::parse(self.arn), Arn::parse(role_arn)) else { return false };
        if self.arn == role_arn {
            return true;
        }
        let name = own.rest().strip_prefix("assumed-role/").and_then(|rest| rest.split('/').next());
        name.is_some() && own.account() == role.account() && role.rest().rsplit('/').next() == name
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arn_determines_subject_kind() {
        for (arn, kind) in [
            ("arn:aws:iam::111122223333:root", SubjectKind::Root),
            ("arn:aws:iam::111122223333:user/a/b", SubjectKind::User { id: None }),
            ("arn:aws:iam::111122223333:role/a", SubjectKind::Session { role_id: None }),
            ("arn:aws:sts::111122223333:assumed-role/a/s", SubjectKind::Session { role_id: None }),
        ] {
            let subject = Subject::from_arn(arn).unwrap();
            assert_eq!((subject.kind, subject.account), (kind, "111122223333".parse().ok()), "{arn}");
        }
        for bad in [
            "",
            "alice",
            "arn:aws:iam::1:user/a",
            "arn:aws:iam::111122223333:group/a",
            "arn:aws:iam::111122223333:user/",
        ] {
            assert_eq!(Subject::from_arn(bad), None, "{bad}");
        }
    }

    #[test]
    fn session_matches_role_by_name_and_account() {
        let session = Subject::from_arn("arn:aws:sts::111122223333:assumed-role/app/role").unwrap();
        for (role, is) in [
            ("arn:aws:iam::111122223333:role/app", true),
            ("arn:aws:iam::111122223333:role/path/app", true),
            ("arn:aws:iam::111122223333:role/App", false),
            ("arn:aws:iam::111122223333:role/role", false),
            ("arn:aws:iam::444455556666:role/app", false),
        ] {
            assert_eq!(session.is_session_of(role), is, "{role}");
        }
        assert_eq!(Subject::from_arn("arn:aws:iam::111122223333:user/a/b").unwrap().user_name(), Some("b"));
        assert_eq!(session.user_name(), None);
    }
}
