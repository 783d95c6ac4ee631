//! Golden fixtures for IAM identities and their changes.

use std::sync::Arc;

use state::{
    AccessKey, Applied, Binding, BuiltInPolicy, CertificateName, ChangeIdentity, Command, Document, Group, Holder,
    IdentityApplied, IdentityChange, IdentityRefusal, InlinePolicy, KeyUse, KeysUsed, LastUse, ManagedPolicy,
    NewBinding, NewGroup, NewPolicy, NewRole, NewUser, Outcome, Owner, Permissions, PolicyRef, PolicyVersion, Record,
    RecordKey, RecordKind, Refusal, ResourcePolicy, Role, SecretUid, User,
};
use state::{EnabledFor, MfaChange, MfaDevice, NewMfaDevice, OidcProvider, ProviderFacts, TokenReview};
use types::{
    AccessKeyId, GroupName, IamPath, IdentityKind, PolicyName, Principal, Region, RoleName, SessionName,
    SessionPrincipal, Tag, Timestamp, UniqueId, UserName, UserPrincipal,
};

use super::{account, at, sealed_bytes};

const ALLOW: &str = r#"{"Statement": {"Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": "*"}}"#;
const TRUST: &str =
    r#"{"Statement": {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::000000000042:user/team/anna"},"#;

fn id(kind: IdentityKind) -> UniqueId {
    UniqueId::new(kind, *b"a golden identity")
}

fn user_id() -> UniqueId {
    id(IdentityKind::User)
}

fn group_id() -> UniqueId {
    id(IdentityKind::Group)
}

fn role_id() -> UniqueId {
    id(IdentityKind::Role)
}

fn policy_id() -> UniqueId {
    id(IdentityKind::Policy)
}

fn path() -> IamPath {
    IamPath::parse("/team/").unwrap()
}

fn user_name() -> UserName {
    UserName::parse("anna").unwrap()
}

fn group_name() -> GroupName {
    GroupName::parse("readers").unwrap()
}

fn role_name() -> RoleName {
    RoleName::parse("reader").unwrap()
}

fn policy_name() -> PolicyName {
    PolicyName::parse("read").unwrap()
}

fn session_name() -> SessionName {
    SessionName::parse("web-1").unwrap()
}

fn key_id() -> AccessKeyId {
    AccessKeyId::parse("AKIAGOLDENUSER").unwrap()
}

fn tags() -> Vec<Tag> {
    vec![Tag { key: "Team".into(), value: "payments".into() }]
}

fn trust() -> Arc<str> {
    format!(r#"{TRUST} "Action": "sts:AssumeRole"}}}}"#).into()
}

fn named() -> Vec<(Arc<str>, UniqueId)> {
    vec![("arn:aws:iam::000000000042:user/team/anna".into(), user_id())]
}

const CUSTOMER: fn() -> PolicyRef = || PolicyRef::Customer(policy_id());
const BUILT_IN: PolicyRef = PolicyRef::BuiltIn(BuiltInPolicy::ReadOnlyAccess);

fn permissions() -> Permissions {
    let inline = InlinePolicy { name: policy_name(), document: Document::of_identity(ALLOW.into()) };
    Permissions { attached: vec![CUSTOMER(), BUILT_IN], inline: vec![inline] }
}

pub(super) fn principals() -> [Principal; 2] {
    let user = UserPrincipal { account: account(), id: user_id(), path: path(), name: user_name() };
    let session = SessionPrincipal {
        account: account(),
        role: role_id(),
        role_path: path(),
        role_name: role_name(),
        session: session_name(),
        policies: Vec::new(),
    };
    [Principal::User(user.into()), Principal::Session(session.into())]
}

fn user() -> User {
    User {
        uid: 21,
        account: account(),
        id: user_id(),
        path: path(),
        name: user_name(),
        created: at(1),
        boundary: Some(CUSTOMER()),
        permissions: permissions(),
        groups: vec![group_id()],
        tags: tags(),
        changed_at: 300,
        sessions_revoked_at: 0,
    }
}

fn role() -> Role {
    Role {
        uid: 23,
        account: account(),
        id: role_id(),
        path: path(),
        name: role_name(),
        created: at(1),
        description: Some("what reads".into()),
        trust: Document::of_role(trust(), named()),
        max_session_secs: 3_600,
        boundary: Some(BUILT_IN),
        permissions: permissions(),
        tags: tags(),
        changed_at: 300,
        sessions_revoked_at: 0,
    }
}

fn managed_policy() -> ManagedPolicy {
    let mut policy = ManagedPolicy::without_versions(24, account(), policy_id(), path(), policy_name());
    policy.description = Some("reads".into());
    policy.created = at(1);
    policy.updated = at(2);
    let version =
        |number, created| PolicyVersion { number, document: Document::of_identity(ALLOW.into()), created: at(created) };
    policy.versions = vec![version(1, 1), version(3, 2)];
    policy.default_version = 3;
    policy.next_version = 4;
    policy.changed_at = 300;
    policy.tags = tags();
    policy
}

/// Returns certificate bindings for the name and holder kinds that the root binding does not cover.
fn bindings() -> [(&'static str, Binding); 2] {
    let of_role = Holder::Role { role: role_id(), session: session_name() };
    let dns = Binding {
        uid: 26,
        name: CertificateName::Dns("web.example".into()),
        holder: Holder::User(user_id()),
        pinned_ca: None,
        created: at(1),
        changed_at: 300,
    };
    let subject = Binding {
        name: CertificateName::Subject("CN=web,O=example".into()),
        holder: of_role,
        pinned_ca: Some(*b"a digest of thirty-two bytes is."),
        ..dns.clone()
    };
    [("dns-binding", dns), ("subject-binding", subject)]
}

/// Returns a record of each kind, with the name of its golden entry.
pub(super) fn records() -> Vec<(&'static str, RecordKey, Record)> {
    let key = |kind, id| RecordKey { kind, id, part: 0 };
    let group = Group {
        uid: 22,
        account: account(),
        id: group_id(),
        path: path(),
        name: group_name(),
        created: at(1),
        permissions: permissions(),
        changed_at: 300,
    };
    let bare =
        User { boundary: None, permissions: Permissions::default(), groups: Vec::new(), tags: Vec::new(), ..user() };
    let access_key = AccessKey {
        uid: 25,
        id: key_id(),
        secret: sealed_bytes("sealed access key"),
        owner: Owner::User(user_id()),
        active: false,
        created: at(1),
        changed_at: 300,
    };
    let region = Region::parse("eu-central-1").unwrap();
    let service = "secretsmanager".into();
    let last = LastUse { uid: 25, key: key_id(), at: at(2), region, service };
    let text = trust().replace("sts:AssumeRole\"", "secretsmanager:GetSecretValue\", \"Resource\": \"*\"");
    let document = Some(Document::of_resource(text.into(), named()));
    let resource_policy = ResourcePolicy { secret: SecretUid(9), document, changed_at: 300 };
    let mut records = vec![
        ("user", key(RecordKind::User, 21), Record::User(Arc::new(user()))),
        (
            "user-with-revoked-sessions",
            key(RecordKind::User, 21),
            Record::User(Arc::new(User { sessions_revoked_at: 299, ..user() })),
        ),
        (
            "role-with-revoked-sessions",
            key(RecordKind::Role, 23),
            Record::Role(Arc::new(Role { sessions_revoked_at: 299, ..role() })),
        ),
        ("bare-user", key(RecordKind::User, 21), Record::User(Arc::new(bare))),
        ("group", key(RecordKind::Group, 22), Record::Group(Arc::new(group))),
        ("role", key(RecordKind::Role, 23), Record::Role(Arc::new(role()))),
        ("managed-policy", key(RecordKind::ManagedPolicy, 24), Record::ManagedPolicy(Arc::new(managed_policy()))),
        ("access-key-of-a-user", key(RecordKind::AccessKey, 25), Record::AccessKey(Arc::new(access_key))),
        ("last-use", key(RecordKind::LastUse, 25), Record::LastUse(Arc::new(last))),
        (
            "resource-policy-that-names-a-user",
            key(RecordKind::ResourcePolicy, 9),
            Record::ResourcePolicy(Arc::new(resource_policy)),
        ),
    ];
    let of_binding = |(name, it): (_, Binding)| (name, key(RecordKind::Binding, it.uid), Record::Binding(Arc::new(it)));
    records.extend(bindings().map(of_binding));
    records.extend(mfa_devices().map(|(name, it)| (name, key(RecordKind::MfaDevice, 31), Record::MfaDevice(it))));
    let of_cluster = ProviderFacts { token_issuer: Some("https://issuer.example".into()), ..bare_provider_facts() };
    let providers = [
        ("oidc-provider", provider_facts(), None),
        ("bare-oidc-provider", bare_provider_facts(), None),
        ("reviewed-oidc-provider", of_cluster, Some(token_review())),
    ];
    records.extend(providers.map(|(name, facts, review)| {
        let provider =
            OidcProvider { uid: 32, account: account(), facts, review, sso: None, created: at(1), changed_at: 300 };
        (name, key(RecordKind::OidcProvider, 32), Record::OidcProvider(Arc::new(provider)))
    }));
    records
}

fn serial() -> Arc<str> {
    "arn:aws:iam::000000000042:mfa/anna".into()
}

fn mfa_devices() -> [(&'static str, Arc<MfaDevice>); 2] {
    let new = MfaDevice {
        uid: 31,
        account: account(),
        serial: serial(),
        seed: sealed_bytes("sealed seed"),
        tags: Vec::new(),
        created: at(1),
        enabled: None,
        drift: 0,
        last_step: 0,
        failures: 0,
        locked_until: Timestamp::ZERO,
        changed_at: 300,
    };
    let used = MfaDevice {
        tags: tags(),
        enabled: Some(EnabledFor { user: user_id(), at: at(2) }),
        drift: -2,
        last_step: 56_666_667,
        failures: 6,
        locked_until: at(90),
        ..new.clone()
    };
    [("mfa-device", Arc::new(used)), ("new-mfa-device", Arc::new(new))]
}

fn provider_facts() -> ProviderFacts {
    ProviderFacts {
        client_ids: vec!["sts.amazonaws.com".into(), "other".into()],
        thumbprints: vec!["0123456789abcdef0123456789abcdef01234567".into()],
        keys: Some(r#"{"keys":[]}"#.into()),
        keys_url: Some("https://idp.example/keys".into()),
        authorities: Some("PEM".into()),
        tags: tags(),
        ..bare_provider_facts()
    }
}

fn token_review() -> TokenReview {
    TokenReview {
        server: "https://k8s.example:6443".into(),
        credential: sealed_bytes("sealed credential"),
        authorities: Some("PEM".into()),
    }
}

fn bare_provider_facts() -> ProviderFacts {
    ProviderFacts {
        arn: "arn:aws:iam::000000000042:oidc-provider/idp.example/a".into(),
        url: "https://idp.example/a".into(),
        token_issuer: None,
        client_ids: Vec::new(),
        thumbprints: Vec::new(),
        keys: None,
        keys_url: None,
        authorities: None,
        tags: Vec::new(),
    }
}

/// Returns changes that affect sessions: revocation, MFA devices and OIDC providers.
fn session_changes() -> Vec<(&'static str, IdentityChange)> {
    use IdentityChange as I;
    let of_device = |change| I::ChangeMfaDevice { serial: serial(), change };
    let new = NewMfaDevice { serial: serial(), seed: sealed_bytes("sealed seed"), tags: tags() };
    vec![
        ("revoke-sessions", I::RevokeSessions(role_id())),
        ("create-mfa-device", I::CreateMfaDevice(new)),
        ("delete-mfa-device", I::DeleteMfaDevice(serial())),
        ("enable-mfa-device", of_device(MfaChange::Enable { user: user_id(), drift: -2, step: 56_666_667 })),
        ("deactivate-mfa-device", of_device(MfaChange::Deactivate)),
        ("resync-mfa-device", of_device(MfaChange::Resync { drift: 3, step: 56_666_668 })),
        ("use-mfa-code", of_device(MfaChange::Use { step: 56_666_669, role: Some(role_id()) })),
        ("fail-mfa-code", of_device(MfaChange::Fail)),
        ("tag-mfa-device", I::TagMfaDevice { serial: serial(), tags: tags() }),
        ("create-oidc-provider", I::CreateOidcProvider(provider_facts())),
        ("change-oidc-provider", I::ChangeOidcProvider(bare_provider_facts())),
        ("delete-oidc-provider", I::DeleteOidcProvider(bare_provider_facts().arn)),
        ("review-tokens", I::ReviewTokens { provider: bare_provider_facts().arn, review: Some(token_review()) }),
    ]
}

pub(super) fn commands() -> Vec<(&'static str, Command)> {
    use IdentityChange as I;
    let document: Arc<str> = ALLOW.into();
    let id = user_id();
    let name = user_name();
    let changes = [
        ("create-user", I::CreateUser(NewUser { id, name, path: path(), boundary: Some(CUSTOMER()), tags: tags() })),
        ("update-user", I::UpdateUser { user: user_id(), name: Some(user_name()), path: Some(path()) }),
        ("delete-user", I::DeleteUser(user_id())),
        ("create-group", I::CreateGroup(NewGroup { id: group_id(), name: group_name(), path: path() })),
        ("update-group", I::UpdateGroup { group: group_id(), name: Some(group_name()), path: Some(path()) }),
        ("delete-group", I::DeleteGroup(group_id())),
        ("add-user-to-group", I::AddUserToGroup { user: user_id(), group: group_id() }),
        ("remove-user-from-group", I::RemoveUserFromGroup { user: user_id(), group: group_id() }),
        (
            "create-role",
            I::CreateRole(NewRole {
                id: role_id(),
                name: role_name(),
                path: path(),
                trust: trust(),
                description: Some("what reads".into()),
                max_session_secs: 3_600,
                boundary: Some(BUILT_IN),
                tags: tags(),
            }),
        ),
        ("update-role", I::UpdateRole { role: role_id(), description: Some("".into()), max_session_secs: Some(7_200) }),
        ("update-trust-policy", I::UpdateTrustPolicy { role: role_id(), document: trust() }),
        ("delete-role", I::DeleteRole(role_id())),
        (
            "create-policy",
            I::CreatePolicy(NewPolicy {
                id: policy_id(),
                name: policy_name(),
                path: path(),
                description: Some("reads".into()),
                document: document.clone(),
                tags: tags(),
            }),
        ),
        ("delete-policy", I::DeletePolicy(policy_id())),
        (
            "create-policy-version",
            I::CreatePolicyVersion { policy: policy_id(), document: document.clone(), set_default: true },
        ),
        ("delete-policy-version", I::DeletePolicyVersion { policy: policy_id(), version: 2 }),
        ("set-default-policy-version", I::SetDefaultPolicyVersion { policy: policy_id(), version: 2 }),
        ("put-inline-policy", I::PutInlinePolicy { of: user_id(), name: policy_name(), document }),
        ("delete-inline-policy", I::DeleteInlinePolicy { of: user_id(), name: policy_name() }),
        ("attach-policy", I::AttachPolicy { to: user_id(), policy: CUSTOMER() }),
        ("detach-policy", I::DetachPolicy { from: user_id(), policy: BUILT_IN }),
        ("set-boundary", I::SetBoundary { of: user_id(), policy: BUILT_IN }),
        ("delete-boundary", I::DeleteBoundary(user_id())),
        ("tag-identity", I::Tag { of: user_id(), tags: tags() }),
        ("untag-identity", I::Untag { of: user_id(), keys: vec!["Team".into()] }),
        (
            "create-access-key",
            I::CreateAccessKey { owner: Owner::User(user_id()), id: key_id(), secret: sealed_bytes("sealed secret") },
        ),
        ("update-access-key", I::UpdateAccessKey { id: key_id(), active: true }),
        ("delete-access-key", I::DeleteAccessKey(key_id())),
        (
            "bind-certificate",
            I::BindCertificate(NewBinding {
                name: CertificateName::Uri("spiffe://example/web".into()),
                holder: Holder::Role { role: role_id(), session: session_name() },
                pinned_ca: Some(*b"a digest of thirty-two bytes is."),
                spares_roots: false,
            }),
        ),
        ("unbind-certificate", I::UnbindCertificate(CertificateName::Dns("web.example".into()))),
    ];
    let of = |(name, change)| (name, Command::ChangeIdentity(ChangeIdentity { account: account(), change }));
    let region = Region::parse("eu-central-1").unwrap();
    let service = "secretsmanager".into();
    let uses = vec![KeyUse { key: key_id(), at: at(2), region, service }];
    changes
        .into_iter()
        .chain(session_changes())
        .map(of)
        .chain([("keys-used", Command::KeysUsed(KeysUsed { uses }))])
        .collect()
}

pub(super) fn outcomes() -> Vec<(&'static str, Outcome)> {
    let applied = |version| Ok(Applied::Identity(IdentityApplied { at: at(1), version }));
    vec![
        ("identity", applied(None)),
        ("policy-version", applied(Some(2))),
        ("identity-refused", Err(Refusal::Identity(IdentityRefusal::MustDetachPolicies))),
    ]
}
