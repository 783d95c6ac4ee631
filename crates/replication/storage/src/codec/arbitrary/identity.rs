//! Strategies for IAM identities and their changes.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use state::{
    AccessKey, Binding, BuiltInPolicy, CertificateName, ChangeIdentity, Cluster, Command, Document, Group, Holder,
    IdentityChange, InlinePolicy, KeyUse, KeysUsed, LastUse, ManagedPolicy, NewBinding, NewGroup, NewPolicy, NewRole,
    NewUser, Owner, Permissions, PolicyRef, PolicyVersion, Record, RecordKey, RecordKind, Role, User,
};
use state::{EnabledFor, MfaChange, MfaDevice, NewMfaDevice, OidcProvider, ProviderFacts, TokenReview};
use types::{
    GroupName, IamPath, IdentityKind, PolicyName, Principal, RoleName, SessionName, SessionPrincipal, UniqueId,
    UserName, UserPrincipal,
};

use super::{access_key_id, account, bytes, key_id, policy, region, some_text, tags, text, timestamp};

pub(super) fn unique_id(kind: IdentityKind) -> impl Strategy<Value = UniqueId> {
    any::<[u8; 17]>().prop_map(move |random| UniqueId::new(kind, random))
}

fn any_id() -> impl Strategy<Value = UniqueId> {
    select(&IdentityKind::ALL[..]).prop_flat_map(unique_id)
}

fn path() -> impl Strategy<Value = IamPath> {
    prop_oneof![Just("/".to_owned()), "/[!-~]{1,510}/"].prop_map(|text| IamPath::parse(&text).unwrap())
}

fn user_name() -> impl Strategy<Value = UserName> {
    "[A-Za-z0-9_+=,.@-]{1,64}".prop_map(|text| UserName::parse(&text).unwrap())
}

fn role_name() -> impl Strategy<Value = RoleName> {
    "[A-Za-z0-9_+=,.@-]{1,64}".prop_map(|text| RoleName::parse(&text).unwrap())
}

fn group_name() -> impl Strategy<Value = GroupName> {
    "[A-Za-z0-9_+=,.@-]{1,128}".prop_map(|text| GroupName::parse(&text).unwrap())
}

fn policy_name() -> impl Strategy<Value = PolicyName> {
    "[A-Za-z0-9_+=,.@-]{1,128}".prop_map(|text| PolicyName::parse(&text).unwrap())
}

fn session_name() -> impl Strategy<Value = SessionName> {
    "[A-Za-z0-9_+=,.@-]{2,64}".prop_map(|text| SessionName::parse(&text).unwrap())
}

pub(super) fn principal() -> impl Strategy<Value = Principal> {
    let user = (account(), unique_id(IdentityKind::User), path(), user_name())
        .prop_map(|(account, id, path, name)| UserPrincipal { account, id, path, name });
    let role = (unique_id(IdentityKind::Role), path(), role_name());
    let policies = vec(unique_id(IdentityKind::Policy), 0..3);
    let session = (account(), role, session_name(), policies).prop_map(
        |(account, (role, role_path, role_name), session, policies)| SessionPrincipal {
            account,
            role,
            role_path,
            role_name,
            session,
            policies,
        },
    );
    prop_oneof![
        account().prop_map(Principal::Root),
        Just(Principal::System),
        user.prop_map(|user| Principal::User(user.into())),
        session.prop_map(|session| Principal::Session(session.into())),
    ]
}

fn policy_ref() -> impl Strategy<Value = PolicyRef> {
    prop_oneof![
        unique_id(IdentityKind::Policy).prop_map(PolicyRef::Customer),
        select(BuiltInPolicy::ALL).prop_map(PolicyRef::BuiltIn),
    ]
}

pub(super) fn named_principals() -> impl Strategy<Value = Vec<(Arc<str>, UniqueId)>> {
    vec((some_text(), any_id()), 0..3)
}

pub(super) fn resource_document() -> impl Strategy<Value = Document> {
    (policy(), named_principals()).prop_map(|(text, principals)| Document::of_resource(text, principals))
}

fn permissions() -> impl Strategy<Value = Permissions> {
    let inline =
        (policy_name(), policy()).prop_map(|(name, text)| InlinePolicy { name, document: Document::of_identity(text) });
    (vec(policy_ref(), 0..3), vec(inline, 0..3)).prop_map(|(attached, inline)| Permissions { attached, inline })
}

fn user() -> impl Strategy<Value = User> {
    let groups = vec(unique_id(IdentityKind::Group), 0..3);
    let of = (account(), any_id(), path(), user_name(), timestamp());
    (any::<(u64, u64, u64)>(), of, option::of(policy_ref()), permissions(), groups, tags()).prop_map(
        |((uid, changed_at, revoked), (account, id, path, name, created), boundary, permissions, groups, tags)| User {
            uid,
            account,
            id,
            path,
            name,
            created,
            boundary,
            permissions,
            groups,
            tags,
            changed_at,
            sessions_revoked_at: revoked,
        },
    )
}

fn group() -> impl Strategy<Value = Group> {
    let of = (account(), any_id(), path(), group_name(), timestamp());
    (any::<(u64, u64)>(), of, permissions()).prop_map(
        |((uid, changed_at), (account, id, path, name, created), permissions)| Group {
            uid,
            account,
            id,
            path,
            name,
            created,
            permissions,
            changed_at,
        },
    )
}

fn role() -> impl Strategy<Value = Role> {
    let of = (account(), any_id(), path(), role_name(), timestamp());
    let trust = (policy(), named_principals()).prop_map(|(text, principals)| Document::of_role(text, principals));
    let rest = (text(), trust, any::<u32>(), option::of(policy_ref()));
    (any::<(u64, u64, u64)>(), of, rest, permissions(), tags()).prop_map(
        |((uid, changed_at, revoked), (account, id, path, name, created), rest, permissions, tags)| {
            let (description, trust, max_session_secs, boundary) = rest;
            Role {
                uid,
                account,
                id,
                path,
                name,
                created,
                description,
                trust,
                max_session_secs,
                boundary,
                permissions,
                tags,
                changed_at,
                sessions_revoked_at: revoked,
            }
        },
    )
}

fn managed_policy() -> impl Strategy<Value = ManagedPolicy> {
    let version = (any::<u32>(), policy(), timestamp()).prop_map(|(number, text, created)| PolicyVersion {
        number,
        document: Document::of_identity(text),
        created,
    });
    let of = (any::<u64>(), account(), any_id(), path(), policy_name());
    let numbers = any::<(u32, u32, u64)>();
    (of, text(), (timestamp(), timestamp()), vec(version, 0..3), numbers, tags()).prop_map(
        |((uid, account, id, path, name), description, (created, updated), versions, numbers, tags)| {
            let mut policy = ManagedPolicy::without_versions(uid, account, id, path, name);
            policy.description = description;
            policy.created = created;
            policy.updated = updated;
            (policy.default_version, policy.next_version, policy.changed_at) = numbers;
            policy.versions = versions;
            policy.tags = tags;
            policy
        },
    )
}

fn owner() -> impl Strategy<Value = Owner> {
    prop_oneof![account().prop_map(Owner::Root), any_id().prop_map(Owner::User)]
}

fn holder() -> impl Strategy<Value = Holder> {
    prop_oneof![
        account().prop_map(Holder::Root),
        any_id().prop_map(Holder::User),
        (any_id(), session_name()).prop_map(|(role, session)| Holder::Role { role, session }),
    ]
}

fn certificate_name() -> impl Strategy<Value = CertificateName> {
    prop_oneof![
        some_text().prop_map(CertificateName::Uri),
        some_text().prop_map(CertificateName::Dns),
        some_text().prop_map(CertificateName::Subject),
    ]
}

fn mfa_device() -> impl Strategy<Value = MfaDevice> {
    let enabled = option::of((any_id(), timestamp()).prop_map(|(user, at)| EnabledFor { user, at }));
    let of = (account(), some_text(), bytes(), tags(), timestamp());
    let codes = (any::<i64>(), any::<u64>(), any::<u32>(), timestamp());
    (any::<(u64, u64)>(), of, enabled, codes).prop_map(
        |((uid, changed_at), (account, serial, seed, tags, created), enabled, codes)| {
            let (drift, last_step, failures, locked_until) = codes;
            MfaDevice {
                uid,
                account,
                serial,
                seed,
                tags,
                created,
                enabled,
                drift,
                last_step,
                failures,
                locked_until,
                changed_at,
            }
        },
    )
}

fn provider_facts() -> impl Strategy<Value = ProviderFacts> {
    let lists = (vec(some_text(), 0..3), vec(some_text(), 0..3));
    let names = (some_text(), some_text(), text());
    (names, lists, (text(), text(), text()), tags()).prop_map(
        |((arn, url, token_issuer), (client_ids, thumbprints), (keys, keys_url, authorities), tags)| ProviderFacts {
            arn,
            url,
            token_issuer,
            client_ids,
            thumbprints,
            keys,
            keys_url,
            authorities,
            tags,
        },
    )
}

fn token_review() -> impl Strategy<Value = Option<TokenReview>> {
    let review = (some_text(), bytes(), text());
    option::of(review.prop_map(|(server, credential, authorities)| TokenReview { server, credential, authorities }))
}

fn oidc_provider() -> impl Strategy<Value = OidcProvider> {
    (any::<(u64, u64)>(), account(), provider_facts(), token_review(), super::sso::settings(), timestamp()).prop_map(
        |((uid, changed_at), account, facts, review, sso, created)| OidcProvider {
            uid,
            account,
            facts,
            review,
            sso,
            created,
            changed_at,
        },
    )
}

fn mfa_change() -> impl Strategy<Value = MfaChange> {
    prop_oneof![
        (any_id(), any::<i64>(), any::<u64>()).prop_map(|(user, drift, step)| MfaChange::Enable { user, drift, step }),
        Just(MfaChange::Deactivate),
        any::<(i64, u64)>().prop_map(|(drift, step)| MfaChange::Resync { drift, step }),
        (any::<u64>(), option::of(any_id())).prop_map(|(step, role)| MfaChange::Use { step, role }),
        Just(MfaChange::Fail),
    ]
}

fn change_of_sessions() -> impl Strategy<Value = IdentityChange> {
    use IdentityChange as I;
    prop_oneof![
        any_id().prop_map(I::RevokeSessions),
        (some_text(), bytes(), tags()).prop_map(|(serial, seed, tags)| I::CreateMfaDevice(NewMfaDevice {
            serial,
            seed,
            tags
        })),
        some_text().prop_map(I::DeleteMfaDevice),
        (some_text(), mfa_change()).prop_map(|(serial, change)| I::ChangeMfaDevice { serial, change }),
        (some_text(), tags()).prop_map(|(serial, tags)| I::TagMfaDevice { serial, tags }),
        provider_facts().prop_map(I::CreateOidcProvider),
        provider_facts().prop_map(I::ChangeOidcProvider),
        some_text().prop_map(I::DeleteOidcProvider),
        (some_text(), token_review()).prop_map(|(provider, review)| I::ReviewTokens { provider, review }),
    ]
}

/// Generates an identity-related record of any kind.
pub(super) fn record() -> impl Strategy<Value = (RecordKey, Record)> {
    let key = |kind, id| RecordKey { kind, id, part: 0 };
    let access_key = (any::<(u64, u64)>(), access_key_id(), bytes(), owner(), any::<bool>(), timestamp()).prop_map(
        |((uid, changed_at), id, secret, owner, active, created)| AccessKey {
            uid,
            id,
            secret,
            owner,
            active,
            created,
            changed_at,
        },
    );
    let pinned_ca = option::of(any::<[u8; 32]>());
    let binding = (any::<(u64, u64)>(), certificate_name(), holder(), pinned_ca, timestamp()).prop_map(
        |((uid, changed_at), name, holder, pinned_ca, created)| Binding {
            uid,
            name,
            holder,
            pinned_ca,
            created,
            changed_at,
        },
    );
    let last_use = (any::<u64>(), access_key_id(), timestamp(), region(), some_text())
        .prop_map(|(uid, key, at, region, service)| LastUse { uid, key, at, region, service });
    prop_oneof![
        (account(), bytes(), key_id(), any::<u64>()).prop_map(
            move |(account, idempotency_key, default_key, root_changed_at)| {
                let cluster = Cluster { account, idempotency_key, default_key, root_changed_at };
                (key(RecordKind::Cluster, 0), Record::Cluster(Arc::new(cluster)))
            }
        ),
        access_key.prop_map(move |it| (key(RecordKind::AccessKey, it.uid), Record::AccessKey(Arc::new(it)))),
        binding.prop_map(move |it| (key(RecordKind::Binding, it.uid), Record::Binding(Arc::new(it)))),
        user().prop_map(move |it| (key(RecordKind::User, it.uid), Record::User(Arc::new(it)))),
        group().prop_map(move |it| (key(RecordKind::Group, it.uid), Record::Group(Arc::new(it)))),
        role().prop_map(move |it| (key(RecordKind::Role, it.uid), Record::Role(Arc::new(it)))),
        managed_policy()
            .prop_map(move |it| (key(RecordKind::ManagedPolicy, it.uid), Record::ManagedPolicy(Arc::new(it)))),
        last_use.prop_map(move |it| (key(RecordKind::LastUse, it.uid), Record::LastUse(Arc::new(it)))),
        mfa_device().prop_map(move |it| (key(RecordKind::MfaDevice, it.uid), Record::MfaDevice(Arc::new(it)))),
        oidc_provider().prop_map(move |it| (key(RecordKind::OidcProvider, it.uid), Record::OidcProvider(Arc::new(it)))),
    ]
}

fn new_role() -> impl Strategy<Value = NewRole> {
    let of = (any_id(), role_name(), path());
    (of, some_text(), text(), any::<u32>(), option::of(policy_ref()), tags()).prop_map(
        |((id, name, path), trust, description, max_session_secs, boundary, tags)| NewRole {
            id,
            name,
            path,
            trust,
            description,
            max_session_secs,
            boundary,
            tags,
        },
    )
}

fn change_of_kinds() -> impl Strategy<Value = IdentityChange> {
    use IdentityChange as I;
    prop_oneof![
        (any_id(), user_name(), path(), option::of(policy_ref()), tags())
            .prop_map(|(id, name, path, boundary, tags)| I::CreateUser(NewUser { id, name, path, boundary, tags })),
        (any_id(), option::of(user_name()), option::of(path())).prop_map(|(user, name, path)| I::UpdateUser {
            user,
            name,
            path
        }),
        any_id().prop_map(I::DeleteUser),
        (any_id(), group_name(), path()).prop_map(|(id, name, path)| I::CreateGroup(NewGroup { id, name, path })),
        (any_id(), option::of(group_name()), option::of(path())).prop_map(|(group, name, path)| I::UpdateGroup {
            group,
            name,
            path
        }),
        any_id().prop_map(I::DeleteGroup),
        (any_id(), any_id()).prop_map(|(user, group)| I::AddUserToGroup { user, group }),
        (any_id(), any_id()).prop_map(|(user, group)| I::RemoveUserFromGroup { user, group }),
        new_role().prop_map(I::CreateRole),
        (any_id(), text(), option::of(any::<u32>())).prop_map(|(role, description, max_session_secs)| {
            I::UpdateRole { role, description, max_session_secs }
        }),
        (any_id(), some_text()).prop_map(|(role, document)| I::UpdateTrustPolicy { role, document }),
        any_id().prop_map(I::DeleteRole),
        (any_id(), policy_name(), path(), text(), some_text(), tags()).prop_map(
            |(id, name, path, description, document, tags)| {
                I::CreatePolicy(NewPolicy { id, name, path, description, document, tags })
            }
        ),
        any_id().prop_map(I::DeletePolicy),
        (any_id(), some_text(), any::<bool>()).prop_map(|(policy, document, set_default)| I::CreatePolicyVersion {
            policy,
            document,
            set_default
        }),
        (any_id(), any::<u32>()).prop_map(|(policy, version)| I::DeletePolicyVersion { policy, version }),
        (any_id(), any::<u32>()).prop_map(|(policy, version)| I::SetDefaultPolicyVersion { policy, version }),
    ]
}

fn change_of_parts() -> impl Strategy<Value = IdentityChange> {
    use IdentityChange as I;
    prop_oneof![
        (any_id(), policy_name(), some_text()).prop_map(|(of, name, document)| I::PutInlinePolicy {
            of,
            name,
            document
        }),
        (any_id(), policy_name()).prop_map(|(of, name)| I::DeleteInlinePolicy { of, name }),
        (any_id(), policy_ref()).prop_map(|(to, policy)| I::AttachPolicy { to, policy }),
        (any_id(), policy_ref()).prop_map(|(from, policy)| I::DetachPolicy { from, policy }),
        (any_id(), policy_ref()).prop_map(|(of, policy)| I::SetBoundary { of, policy }),
        any_id().prop_map(I::DeleteBoundary),
        (any_id(), tags()).prop_map(|(of, tags)| I::Tag { of, tags }),
        (any_id(), vec(some_text(), 0..3)).prop_map(|(of, keys)| I::Untag { of, keys }),
        (owner(), access_key_id(), bytes()).prop_map(|(owner, id, secret)| I::CreateAccessKey { owner, id, secret }),
        (access_key_id(), any::<bool>()).prop_map(|(id, active)| I::UpdateAccessKey { id, active }),
        access_key_id().prop_map(I::DeleteAccessKey),
        (certificate_name(), holder(), option::of(any::<[u8; 32]>()), any::<bool>()).prop_map(
            |(name, holder, pinned_ca, spares_roots)| {
                I::BindCertificate(NewBinding { name, holder, pinned_ca, spares_roots })
            }
        ),
        certificate_name().prop_map(I::UnbindCertificate),
    ]
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    let one = (access_key_id(), timestamp(), region(), some_text()).prop_map(|(key, at, region, service)| KeyUse {
        key,
        at,
        region,
        service,
    });
    prop_oneof![
        16 => (account(), prop_oneof![change_of_kinds(), change_of_parts(), change_of_sessions()])
            .prop_map(|(account, change)| Command::ChangeIdentity(ChangeIdentity { account, change })),
        1 => vec(one, 0..4).prop_map(|uses| Command::KeysUsed(KeysUsed { uses })),
    ]
}
