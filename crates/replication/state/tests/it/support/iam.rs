//! Shorthands for IAM identities and commands.

use std::sync::Arc;

use state::{
    ChangeIdentity, Command, Holder, IdentityChange, IdentityRefusal, NewBinding, NewGroup, NewPolicy, NewRole,
    NewUser, Outcome, Owner, PolicyRef, Proposal, Refusal,
};
use types::{
    AccessKeyId, GroupName, IamPath, IdentityKind, PolicyName, Principal, RoleName, SessionName, Tag, UniqueId,
    UserName,
};

use crate::support::node::{Node, account};

/// Derives an ID deterministically from `number`.
pub(crate) fn id(kind: IdentityKind, number: u64) -> UniqueId {
    let mut random = [0; 17];
    for (index, slot) in random.iter_mut().enumerate().take(12) {
        *slot = u8::try_from((number >> (5 * index)) & 31).unwrap();
    }
    UniqueId::new(kind, random)
}

pub(crate) fn user_name(text: &str) -> UserName {
    UserName::parse(text).unwrap()
}

pub(crate) fn group_name(text: &str) -> GroupName {
    GroupName::parse(text).unwrap()
}

pub(crate) fn role_name(text: &str) -> RoleName {
    RoleName::parse(text).unwrap()
}

pub(crate) fn policy_name(text: &str) -> PolicyName {
    PolicyName::parse(text).unwrap()
}

pub(crate) fn path(text: &str) -> IamPath {
    IamPath::parse(text).unwrap()
}

pub(crate) fn session(text: &str) -> SessionName {
    SessionName::parse(text).unwrap()
}

pub(crate) fn key(text: &str) -> AccessKeyId {
    AccessKeyId::parse(text).unwrap()
}

pub(crate) fn tag(key: &str, value: &str) -> Tag {
    Tag { key: key.into(), value: value.into() }
}

/// Returns a policy that allows one action.
pub(crate) fn document(action: &str) -> Arc<str> {
    format!(r#"{{"Statement":{{"Effect":"Allow","Action":"{action}","Resource":"*"}}}}"#).into()
}

pub(crate) fn trust(arn: &str) -> Arc<str> {
    let principal = format!(r#"{{"AWS":"{arn}"}}"#);
    format!(r#"{{"Statement":{{"Effect":"Allow","Principal":{principal},"Action":"sts:AssumeRole"}}}}"#).into()
}

pub(crate) fn trust_of_account() -> Arc<str> {
    trust(&account().to_string())
}

pub(crate) fn new_user(id: UniqueId, name: &str) -> NewUser {
    NewUser { id, name: user_name(name), path: IamPath::root(), boundary: None, tags: Vec::new() }
}

pub(crate) fn new_role(id: UniqueId, name: &str) -> NewRole {
    NewRole {
        id,
        name: role_name(name),
        path: IamPath::root(),
        trust: trust_of_account(),
        description: None,
        max_session_secs: 3_600,
        boundary: None,
        tags: Vec::new(),
    }
}

pub(crate) fn new_policy(id: UniqueId, name: &str, action: &str) -> NewPolicy {
    NewPolicy {
        id,
        name: policy_name(name),
        path: IamPath::root(),
        description: None,
        document: document(action),
        tags: Vec::new(),
    }
}

pub(crate) fn command(change: IdentityChange) -> Command {
    Command::ChangeIdentity(ChangeIdentity { account: account(), change })
}

/// Returns the reason why a change was rejected.
#[track_caller]
pub(crate) fn refusal(outcome: &Outcome) -> IdentityRefusal {
    match outcome {
        Err(Refusal::Identity(refusal)) => *refusal,
        other => panic!("not a refusal: {other:?}"),
    }
}

impl Node {
    #[track_caller]
    pub(crate) fn change_identity(&mut self, change: IdentityChange) -> Outcome {
        self.run(command(change))
    }

    fn fresh_id(&self, kind: IdentityKind) -> UniqueId {
        id(kind, self.index + 1)
    }

    #[track_caller]
    pub(crate) fn create_user(&mut self, name: &str) -> UniqueId {
        let id = self.fresh_id(IdentityKind::User);
        self.change_identity(IdentityChange::CreateUser(new_user(id, name))).unwrap();
        id
    }

    #[track_caller]
    pub(crate) fn create_group(&mut self, name: &str) -> UniqueId {
        let id = self.fresh_id(IdentityKind::Group);
        let new = NewGroup { id, name: group_name(name), path: IamPath::root() };
        self.change_identity(IdentityChange::CreateGroup(new)).unwrap();
        id
    }

    #[track_caller]
    pub(crate) fn create_role(&mut self, name: &str) -> UniqueId {
        let id = self.fresh_id(IdentityKind::Role);
        self.change_identity(IdentityChange::CreateRole(new_role(id, name))).unwrap();
        id
    }

    #[track_caller]
    pub(crate) fn create_policy(&mut self, name: &str, action: &str) -> UniqueId {
        let id = self.fresh_id(IdentityKind::Policy);
        self.change_identity(IdentityChange::CreatePolicy(new_policy(id, name, action))).unwrap();
        id
    }

    #[track_caller]
    pub(crate) fn attach(&mut self, to: UniqueId, policy: PolicyRef) -> Outcome {
        self.change_identity(IdentityChange::AttachPolicy { to, policy })
    }

    #[track_caller]
    pub(crate) fn put_inline(&mut self, of: UniqueId, name: &str, document: Arc<str>) -> Outcome {
        self.change_identity(IdentityChange::PutInlinePolicy { of, name: policy_name(name), document })
    }

    #[track_caller]
    pub(crate) fn join(&mut self, user: UniqueId, group: UniqueId) -> Outcome {
        self.change_identity(IdentityChange::AddUserToGroup { user, group })
    }

    #[track_caller]
    pub(crate) fn create_access_key(&mut self, owner: Owner, id: &str) -> Outcome {
        let secret = b"sealed".as_slice().into();
        self.change_identity(IdentityChange::CreateAccessKey { owner, id: key(id), secret })
    }

    #[track_caller]
    pub(crate) fn bind(&mut self, uri: &str, holder: Holder) -> Outcome {
        let name = state::CertificateName::Uri(uri.into());
        self.change_identity(IdentityChange::BindCertificate(NewBinding {
            name,
            holder,
            pinned_ca: None,
            spares_roots: true,
        }))
    }

    /// Builds a proposal from `principal`, authorized at log index `decided_at`.
    pub(crate) fn proposal_of(&self, principal: Principal, decided_at: u64, command: Command) -> Proposal {
        Proposal { principal, decided_at, ..self.proposal(command) }
    }
}
