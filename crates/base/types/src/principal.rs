//! The principal: the authenticated caller of a request.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::{AccountId, IamPath, RoleName, SessionName, UniqueId, UserName};

/// The authenticated caller of a request, independent of the API that it used.
///
/// Principals are compared by ID. A renamed user remains the same principal, and a new user with the same name is a
/// different one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Principal {
    /// The account's root user.
    Root(AccountId),
    /// The cluster itself, during bootstrap and the leader's background work.
    System,
    User(Arc<UserPrincipal>),
    /// An assumed-role session.
    Session(Arc<SessionPrincipal>),
}

/// An IAM user, with its name and path at the time of authentication.
#[derive(Clone)]
pub struct UserPrincipal {
    pub account: AccountId,
    pub id: UniqueId,
    pub path: IamPath,
    pub name: UserName,
}

/// An assumed-role session.
#[derive(Clone)]
pub struct SessionPrincipal {
    pub account: AccountId,
    pub role: UniqueId,
    /// Stored separately because the session ARN does not include the role's path.
    pub role_path: IamPath,
    pub role_name: RoleName,
    pub session: SessionName,
    /// The session's managed policies. Authorization decisions for the session also depend on them.
    pub policies: Vec<UniqueId>,
}

impl UserPrincipal {
    const fn identity(&self) -> (AccountId, UniqueId) {
        (self.account, self.id)
    }
}

impl SessionPrincipal {
    fn identity(&self) -> (AccountId, UniqueId, &str) {
        (self.account, self.role, self.session.as_str())
    }

    /// Returns the role's ARN, as opposed to the session's ARN.
    pub fn role_arn(&self) -> String {
        let Self { account, role_path, role_name, .. } = self;
        format!("arn:aws:iam::{account}:role{role_path}{role_name}")
    }
}

macro_rules! same_by_identity {
    ($($name:ident),+) => {
        $(
            impl PartialEq for $name {
                fn eq(&self, other: &Self) -> bool {
                    self.identity() == other.identity()
                }
            }

            impl Eq for $name {}

            impl PartialOrd for $name {
                fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                    Some(self.cmp(other))
                }
            }

            impl Ord for $name {
                fn cmp(&self, other: &Self) -> Ordering {
                    self.identity().cmp(&other.identity())
                }
            }

            impl Hash for $name {
                fn hash<H: Hasher>(&self, state: &mut H) {
                    self.identity().hash(state);
                }
            }
        )+
    };
}

same_by_identity!(UserPrincipal, SessionPrincipal);

impl fmt::Debug for UserPrincipal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.id.fmt(f)
    }
}

impl fmt::Debug for SessionPrincipal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.role.fmt(f)
    }
}

impl Principal {
    /// Returns the ARN used in policies and audit records. The root user's ARN follows AWS's format.
    pub fn arn(&self) -> String {
        match self {
            Self::Root(account) => format!("arn:aws:iam::{account}:root"),
            Self::System => "arn:aws:iam:::system".to_owned(),
            Self::User(user) => format!("arn:aws:iam::{}:user{}{}", user.account, user.path, user.name),
            Self::Session(session) => {
                let SessionPrincipal { account, role_name, session, .. } = session.as_ref();
                format!("arn:aws:sts::{account}:assumed-role/{role_name}/{session}")
            }
        }
    }

    /// Returns the principal's account, or `None` for the system principal.
    pub fn account(&self) -> Option<AccountId> {
        match self {
            Self::Root(account) => Some(*account),
            Self::System => None,
            Self::User(user) => Some(user.account),
            Self::Session(session) => Some(session.account),
        }
    }

    /// Returns the ID of the user or of the assumed role.
    pub fn unique_id(&self) -> Option<UniqueId> {
        match self {
            Self::Root(_) | Self::System => None,
            Self::User(user) => Some(user.id),
            Self::Session(session) => Some(session.role),
        }
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.arn())
    }
}

/// The public part of an access key: 4 to 128 alphanumeric characters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccessKeyId(Arc<str>);

impl AccessKeyId {
    /// Returns `None` if `text` has an invalid length or character.
    pub fn parse(text: &str) -> Option<Self> {
        let fits = (4..=128).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_alphanumeric());
        fits.then(|| Self(text.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::IdentityKind;

    fn user(id: u8, name: &str) -> UserPrincipal {
        UserPrincipal {
            account: "123456789012".parse().unwrap(),
            id: UniqueId::new(IdentityKind::User, [id; 17]),
            path: IamPath::parse("/team/").unwrap(),
            name: UserName::parse(name).unwrap(),
        }
    }

    fn session(role: u8, session: &str) -> SessionPrincipal {
        SessionPrincipal {
            account: "123456789012".parse().unwrap(),
            role: UniqueId::new(IdentityKind::Role, [role; 17]),
            role_path: IamPath::parse("/team/").unwrap(),
            role_name: RoleName::parse("reader").unwrap(),
            session: SessionName::parse(session).unwrap(),
            policies: Vec::new(),
        }
    }

    #[test]
    fn arns_match_aws_format() {
        let session = session(1, "web-1");
        assert_eq!(session.role_arn(), "arn:aws:iam::123456789012:role/team/reader");
        let arn = Principal::Session(Arc::new(session)).arn();
        assert_eq!(arn, "arn:aws:sts::123456789012:assumed-role/reader/web-1");
        let arn = Principal::User(Arc::new(user(1, "anna"))).arn();
        assert_eq!(arn, "arn:aws:iam::123456789012:user/team/anna");
    }

    #[test]
    fn principals_compare_by_id() {
        assert_eq!(user(1, "anna"), user(1, "bert"));
        assert_ne!(user(1, "anna"), user(2, "anna"));
        assert_eq!(session(1, "web-1"), session(1, "web-1"));
        assert_ne!(session(1, "web-1"), session(1, "web-2"));
        assert_ne!(session(1, "web-1"), session(2, "web-1"));
    }

    #[test]
    fn debug_redacts_names() {
        let shown = format!("{:?}", Principal::User(Arc::new(user(0, "anna"))));
        assert_eq!(shown, "User(AIDAAAAAAAAAAAAAAAAAA)");
    }
}
