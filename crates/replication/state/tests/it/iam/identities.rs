//! IAM identities, with one test per guarantee.

use std::sync::Arc;

use state::{
    BuiltInPolicy, CertificateName, Command, Holder, IdentityChange as I, IdentityRefusal as R, KeyUse, KeysUsed,
    NewGroup, NewRole, NewUser, Owner, PolicyRef, Proposal, PutResourcePolicy, Refusal,
};
use types::{ErrorCode, IamPath, IdentityKind, Principal, Region, UniqueId, limits};

use crate::records::rebuilt;
use crate::support::iam::{
    command, document, group_name, id, key, new_policy, new_role, new_user, path, policy_name, refusal, session, tag,
    trust, user_name,
};
use crate::support::node::{Node, account, refused};

const BUILT_IN: PolicyRef = PolicyRef::BuiltIn(BuiltInPolicy::ReadOnlyAccess);

fn user_of(node: &Node, id: UniqueId) -> Principal {
    node.state.user(&id).unwrap().principal()
}

fn role_of(node: &Node, id: UniqueId) -> Principal {
    node.state.role(&id).unwrap().session(session("web"))
}

/// Returns the names of a principal's policies and of its permissions boundary.
fn names(node: &Node, principal: &Principal) -> (Vec<String>, Option<String>) {
    let policies = node.state.principal_policies(principal).unwrap();
    let identity = policies.identity.iter().map(|named| named.name.to_owned()).collect();
    (identity, policies.boundary.map(|named| named.name.to_owned()))
}

#[test]
fn user_has_own_group_and_boundary_policies() {
    let mut node = Node::new();
    let anna = node.create_user("anna");
    let readers = node.create_group("readers");
    let own = node.create_policy("own", "s:Own");
    let boundary = node.create_policy("most", "s:Most");
    node.put_inline(anna, "inline", document("s:Inline")).unwrap();
    node.attach(anna, PolicyRef::Customer(own)).unwrap();
    node.put_inline(readers, "of-group", document("s:Group")).unwrap();
    node.attach(readers, BUILT_IN).unwrap();
    let boundary = PolicyRef::Customer(boundary);
    node.change_identity(I::SetBoundary { of: anna, policy: boundary }).unwrap();
    let principal = user_of(&node, anna);
    let arn = |name: &str| format!("arn:aws:iam::123456789012:policy/{name}");
    assert_eq!(names(&node, &principal), (vec!["inline".into(), arn("own")], Some(arn("most"))));
    node.join(anna, readers).unwrap();
    let all = vec!["inline".into(), arn("own"), "of-group".into(), "arn:aws:iam::aws:policy/ReadOnlyAccess".into()];
    assert_eq!(names(&node, &principal), (all, Some(arn("most"))));
    let says = node.state.principal_policies(&principal).unwrap().identity[1].policy.clone();
    assert_eq!(*says, policy::Policy::parse(&document("s:Own"), policy::Kind::Identity).unwrap());
    assert_eq!(names(&node, &Principal::Root(account())), (Vec::new(), None));
}

#[test]
fn recreated_user_inherits_nothing() {
    let mut node = Node::new();
    let anna = node.create_user("anna");
    node.put_inline(anna, "all", document("*")).unwrap();
    let old = user_of(&node, anna);
    let trusted = trust(&old.arn());
    let id = id(IdentityKind::Role, 99);
    node.change_identity(I::CreateRole(NewRole { trust: trusted.clone(), ..new_role(id, "ops") })).unwrap();
    node.change_identity(I::DeleteInlinePolicy { of: anna, name: policy_name("all") }).unwrap();
    node.change_identity(I::DeleteUser(anna)).unwrap();
    let again = node.create_user("anna");
    let new = user_of(&node, again);
    assert_eq!(new.arn(), old.arn());
    assert!(node.state.principal_policies(&old).is_none());
    assert_eq!(names(&node, &new), (Vec::new(), None));
    assert!(!node.state.principal_unchanged_since(&old, node.index));

    // The trust policy still refers to the deleted user.
    let trusts = |node: &Node, id: UniqueId| {
        let role = node.state.role(&node.state.id_of_arn("arn:aws:iam::123456789012:role/ops").unwrap()).unwrap();
        let subject = policy::Subject {
            account: Some(account()),
            arn: &new.arn(),
            kind: policy::SubjectKind::User { id: Some(id.as_str()) },
        };
        let trust = role.trust.parsed();
        let trust = policy::Named { name: "trust", policy: &trust };
        let resource = policy::ResourceLayer { owner: account(), rule: policy::Rule::Trust, policy: Some(trust) };
        let layers = policy::Layers { resource: Some(resource), ..policy::Layers::default() };
        policy::evaluate(&subject, "sts:AssumeRole", None, &policy::Context::new(), &layers).is_allowed()
    };
    assert!(trusts(&node, anna) && !trusts(&node, again));
    node.state = rebuilt(node.state.records()).unwrap();
    assert!(trusts(&node, anna) && !trusts(&node, again));
    // Rewriting the policy binds it to the principal that now has the ARN.
    node.change_identity(I::UpdateTrustPolicy { role: id, document: trusted }).unwrap();
    assert!(!trusts(&node, anna) && trusts(&node, again));
}

#[test]
fn resource_policies_bind_to_existing_principals() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    let target = node.secret("a").arn.clone();
    let arn = "arn:aws:iam::123456789012:user/anna";
    let text: Arc<str> =
        format!(r#"{{"Statement":{{"Effect":"Allow","Principal":{{"AWS":"{arn}"}},"Action":"*","Resource":"*"}}}}"#)
            .into();
    let put = Command::PutResourcePolicy(PutResourcePolicy { target, policy: text.clone() });
    assert_eq!(refused(&node.run(put.clone())).0, ErrorCode::MalformedPolicyDocument);
    assert_eq!(node.state.resource_policy(node.secret("a")), None);
    let create = state::CreateKey { policy: Some(text.clone()), ..crate::support::kms::create_key_command(1) };
    assert_eq!(refused(&node.run(Command::CreateKey(create.clone()))).0, ErrorCode::MalformedPolicyDocument);

    let anna = node.create_user("anna");
    node.run(put).unwrap();
    node.run(Command::CreateKey(create)).unwrap();
    let key = node.state.encryption_key(&crate::support::kms::key(1)).unwrap();
    assert_eq!(key.policy.as_ref().unwrap().principals(), [(arn.into(), anna)]);
    let named = |node: &Node| node.state.resource_policy_of(node.secret("a")).unwrap();
    let before = named(&node);
    node.change_identity(I::DeleteUser(anna)).unwrap();
    let again = node.create_user("anna");
    assert_eq!(named(&node), before);
    let target = node.secret("a").arn.clone();
    node.run(Command::PutResourcePolicy(PutResourcePolicy { target, policy: text })).unwrap();
    assert_ne!(named(&node), before, "the same text refers to another user once it is rewritten");
    assert_ne!(anna, again);
}

#[test]
fn name_uniqueness_ignores_case_but_lookup_does_not() {
    let mut node = Node::new();
    let anna = node.create_user("Anna");
    let other = id(IdentityKind::User, 99);
    let create = |name| I::CreateUser(new_user(other, name));
    assert_eq!(refusal(&node.change_identity(create("aNNA"))), R::EntityAlreadyExists);
    assert_eq!(node.state.user_named(account(), &user_name("anna")), None);
    assert_eq!(node.state.user_named(account(), &user_name("Anna")).unwrap().id, anna);
    let rename = |user, name| I::UpdateUser { user, name: Some(user_name(name)), path: None };
    node.change_identity(rename(anna, "ANNA")).unwrap();
    node.change_identity(create("bert")).unwrap();
    assert_eq!(refusal(&node.change_identity(rename(other, "Anna"))), R::EntityAlreadyExists);
    // Each identity kind has its own namespace.
    node.create_group("anna");
    node.create_role("anna");
    node.create_policy("anna", "s:A");
    node.create_user("Abel");
    let listed: Vec<_> = node.state.users(account(), None).map(|user| user.name.to_string()).collect();
    assert_eq!(listed, ["Abel", "ANNA", "bert"]);
    let rest: Vec<_> = node.state.users(account(), Some("anna")).map(|user| user.id).collect();
    assert_eq!(rest, [other]);
}

#[test]
fn arn_lookup_is_exact() {
    let mut node = Node::new();
    let anna = id(IdentityKind::User, 99);
    node.change_identity(I::CreateUser(NewUser { path: path("/a/b/"), ..new_user(anna, "anna") })).unwrap();
    let role = node.create_role("reader");
    let policy = node.create_policy("read", "s:A");
    let found = |tail: &str| node.state.id_of_arn(&format!("arn:aws:{tail}"));
    assert_eq!(found("iam::123456789012:user/a/b/anna"), Some(anna));
    assert_eq!(found("iam::123456789012:role/reader"), Some(role));
    assert_eq!(found("sts::123456789012:assumed-role/reader/any"), Some(role));
    for tail in [
        "iam::123456789012:user/anna",
        "iam::123456789012:user/a/b/Anna",
        "iam::123456789012:user/a/b//anna",
        "iam::123456789012:user/a/./b/anna",
        "iam::123456789012:user/a/b/anna/",
        "iam::123456789012:user/a%2fb/anna",
        "iam::123456789012:role/a/b/anna",
        "iam::123456789013:user/a/b/anna",
        "iam:us-east-1:123456789012:user/a/b/anna",
        "iam::123456789012:user",
        "sts::123456789012:assumed-role/reader/",
        "sts::123456789012:assumed-role/reader/a/b",
        "sts::123456789012:assumed-role/reader",
        "sts::123456789012:role/reader",
        "",
    ] {
        assert_eq!(found(tail), None, "{tail}");
    }
    assert_eq!(node.state.policy_ref("arn:aws:iam::aws:policy/ReadOnlyAccess"), Some(BUILT_IN));
    let arn = "arn:aws:iam::123456789012:policy/read";
    assert_eq!(node.state.policy_ref(arn), Some(PolicyRef::Customer(policy)));
    assert_eq!(node.state.policy_arn(PolicyRef::Customer(policy)).as_deref(), Some(arn));
    for arn in ["arn:aws:iam::aws:policy/nobody", "arn:aws:iam::123456789012:policy/Read", "arn:aws:iam::aws:policy/"] {
        assert_eq!(node.state.policy_ref(arn), None, "{arn}");
    }
}

#[test]
fn delete_fails_while_dependents_exist() {
    let mut node = Node::new();
    let anna = node.create_user("anna");
    let readers = node.create_group("readers");
    let role = node.create_role("reader");
    let policy = node.create_policy("read", "s:A");
    let customer = PolicyRef::Customer(policy);
    let owner = Owner::User(anna);
    node.create_access_key(owner, "AKIAANNA").unwrap();
    node.join(anna, readers).unwrap();
    node.attach(anna, customer).unwrap();
    node.put_inline(anna, "own", document("s:A")).unwrap();
    node.bind("urn:anna", Holder::User(anna)).unwrap();
    let in_the_way: [(R, I); 5] = [
        (R::MustDeleteAccessKeys, I::DeleteAccessKey(key("AKIAANNA"))),
        (R::MustLeaveGroups, I::RemoveUserFromGroup { user: anna, group: readers }),
        (R::MustDetachPolicies, I::DetachPolicy { from: anna, policy: customer }),
        (R::MustDeleteInlinePolicies, I::DeleteInlinePolicy { of: anna, name: policy_name("own") }),
        (R::MustUnbindCertificates, I::UnbindCertificate(CertificateName::Uri("urn:anna".into()))),
    ];
    assert_eq!(refusal(&node.change_identity(I::DeleteGroup(readers))), R::MustRemoveUsers);
    assert_eq!(refusal(&node.change_identity(I::DeletePolicy(policy))), R::PolicyIsAttached);
    for (expected, remove) in in_the_way {
        assert_eq!(refusal(&node.change_identity(I::DeleteUser(anna))), expected);
        node.change_identity(remove).unwrap();
    }
    node.change_identity(I::SetBoundary { of: anna, policy: customer }).unwrap();
    assert_eq!(refusal(&node.change_identity(I::DeletePolicy(policy))), R::PolicyIsBoundary);
    // Deleting a user also removes its boundary.
    node.change_identity(I::DeleteUser(anna)).unwrap();

    node.bind("urn:role", Holder::Role { role, session: session("web") }).unwrap();
    assert_eq!(refusal(&node.change_identity(I::DeleteRole(role))), R::MustUnbindCertificates);
    node.change_identity(I::UnbindCertificate(CertificateName::Uri("urn:role".into()))).unwrap();
    for of in [role, readers] {
        node.put_inline(of, "own", document("s:A")).unwrap();
    }
    assert_eq!(refusal(&node.change_identity(I::DeleteRole(role))), R::MustDeleteInlinePolicies);
    assert_eq!(refusal(&node.change_identity(I::DeleteGroup(readers))), R::MustDeleteInlinePolicies);
    for of in [role, readers] {
        node.change_identity(I::DeleteInlinePolicy { of, name: policy_name("own") }).unwrap();
    }
    node.change_identity(I::DeleteRole(role)).unwrap();
    node.change_identity(I::DeleteGroup(readers)).unwrap();
    let version = I::CreatePolicyVersion { policy, document: document("s:B"), set_default: false };
    node.change_identity(version).unwrap();
    assert_eq!(refusal(&node.change_identity(I::DeletePolicy(policy))), R::MustDeleteVersions);
    let delete = |version| I::DeletePolicyVersion { policy, version };
    assert_eq!(refusal(&node.change_identity(delete(1))), R::VersionIsDefault);
    assert_eq!(refusal(&node.change_identity(delete(9))), R::NoSuchVersion);
    node.change_identity(delete(2)).unwrap();
    node.change_identity(I::DeletePolicy(policy)).unwrap();
    // Nothing is left behind.
    assert_eq!(rebuilt(node.state.records()), Ok(node.state.clone()));
    assert!(IdentityKind::ALL.iter().all(|kind| node.state.identity_count(account(), *kind) == 0));
    assert_eq!(node.state.bindings(None).count(), 1, "only the root's binding remains");
}

#[test]
fn missing_entities_get_specific_errors() {
    let mut node = Node::new();
    let anna = node.create_user("anna");
    let group = node.create_group("readers");
    let name = policy_name("none");
    assert_eq!(refusal(&node.change_identity(I::DeleteInlinePolicy { of: anna, name })), R::NoSuchInlinePolicy);
    assert_eq!(refusal(&node.change_identity(I::DetachPolicy { from: anna, policy: BUILT_IN })), R::NoSuchAttachment);
    assert_eq!(refusal(&node.change_identity(I::DeleteBoundary(anna))), R::NoSuchBoundary);
    assert_eq!(refusal(&node.change_identity(I::SetBoundary { of: group, policy: BUILT_IN })), R::WrongKind);
    assert_eq!(refusal(&node.change_identity(I::Tag { of: group, tags: vec![tag("a", "b")] })), R::WrongKind);
    assert_eq!(refusal(&node.put_inline(anna, "a", "{}".into())), R::MalformedPolicyDocument);
    let outsider = trust("arn:aws:iam::123456789012:user/nobody");
    let create = NewRole { trust: outsider, ..new_role(id(IdentityKind::Role, 99), "r") };
    assert_eq!(refusal(&node.change_identity(I::CreateRole(create))), R::InvalidPrincipal);
    for uri in ["", &"u".repeat(limits::CERTIFICATE_NAME_BYTES + 1)] {
        assert_eq!(refusal(&node.bind(uri, Holder::User(anna))), R::BadCertificateName);
    }
    // An ID of the wrong kind matches no identity.
    let gone = id(IdentityKind::Policy, 77);
    assert_eq!(node.attach(anna, PolicyRef::Customer(gone)), Err(Refusal::Conflict));
    assert_eq!(node.attach(anna, PolicyRef::Customer(group)), Err(Refusal::Conflict));
    assert_eq!(node.join(anna, anna), Err(Refusal::Conflict));
    assert_eq!(node.change_identity(I::DeleteUser(group)), Err(Refusal::Conflict));
    let other_kind = I::CreateUser(new_user(id(IdentityKind::Role, 98), "bert"));
    assert_eq!(node.change_identity(other_kind), Err(Refusal::Conflict));
    assert_eq!(node.change_identity(I::CreateUser(new_user(anna, "bert"))), Err(Refusal::Conflict));
    assert_eq!(refusal(&node.bind("urn:x", Holder::User(group))), R::WrongKind);
}

#[test]
fn tag_keys_preserve_case_but_match_without() {
    let mut node = Node::new();
    let anna = node.create_user("anna");
    node.change_identity(I::Tag { of: anna, tags: vec![tag("Team", "a"), tag("x", "1")] }).unwrap();
    node.change_identity(I::Tag { of: anna, tags: vec![tag("TEAM", "b")] }).unwrap();
    assert_eq!(node.state.user(&anna).unwrap().tags, [tag("TEAM", "b"), tag("x", "1")]);
    node.change_identity(I::Untag { of: anna, keys: vec!["team".into(), "none".into()] }).unwrap();
    assert_eq!(node.state.user(&anna).unwrap().tags, [tag("x", "1")]);
    let many: Vec<_> = (0..limits::TAGS_PER_IDENTITY).map(|n| tag(&n.to_string(), "")).collect();
    assert_eq!(refusal(&node.change_identity(I::Tag { of: anna, tags: many })), R::TagQuota);
}

/// Each quota allows exactly its limit.
#[test]
fn quotas_match_aws() {
    let mut node = Node::new();
    let anna = node.create_user("anna");
    let group = node.create_group("g");
    let role = node.create_role("r");
    for number in 0..limits::ACCESS_KEYS_PER_USER {
        node.create_access_key(Owner::User(anna), &format!("AKIA{number}")).unwrap();
    }
    assert_eq!(refusal(&node.create_access_key(Owner::User(anna), "AKIAMORE")), R::AccessKeyQuota);
    assert_eq!(
        node.create_access_key(Owner::User(anna), "AKIA0"),
        Err(Refusal::Conflict),
        "the proposer must generate another ID"
    );

    for number in 0..=limits::GROUPS_PER_USER {
        let more = node.create_group(&format!("g{number}"));
        let joined = node.join(anna, more);
        match number < limits::GROUPS_PER_USER {
            true => assert!(joined.is_ok()),
            false => assert_eq!(refusal(&joined), R::GroupsPerUserQuota),
        }
    }
    let policies: Vec<_> = (0..=limits::ATTACHED_POLICIES)
        .map(|number| PolicyRef::Customer(node.create_policy(&format!("p{number}"), "s:A")))
        .collect();
    for of in [anna, group, role] {
        for policy in &policies[..limits::ATTACHED_POLICIES] {
            node.attach(of, *policy).unwrap();
        }
        assert_eq!(refusal(&node.attach(of, policies[limits::ATTACHED_POLICIES])), R::AttachmentQuota);
        // Reattaching an attached policy is allowed.
        node.attach(of, policies[0]).unwrap();
    }
    let policy = node.create_policy("versions", "s:A");
    let version = || I::CreatePolicyVersion { policy, document: document("s:A"), set_default: false };
    for _ in 1..limits::POLICY_VERSIONS {
        node.change_identity(version()).unwrap();
    }
    assert_eq!(refusal(&node.change_identity(version())), R::VersionQuota);

    let sized = |chars: usize| document(&format!("s:{}", "a".repeat(chars - document("s:").len())));
    for (of, max) in
        [(anna, limits::USER_INLINE_CHARS), (group, limits::GROUP_INLINE_CHARS), (role, limits::ROLE_INLINE_CHARS)]
    {
        node.put_inline(of, "one", sized(1_000)).unwrap();
        assert_eq!(refusal(&node.put_inline(of, "two", sized(max - 999))), R::InlineQuota);
        let padded = spaced_outside_strings(&sized(max - 1_000));
        assert!(padded.len() > max - 1_000);
        node.put_inline(of, "two", padded).unwrap();
        // A replacement policy may use the whole aggregate size limit.
        node.change_identity(I::DeleteInlinePolicy { of, name: policy_name("two") }).unwrap();
        node.put_inline(of, "one", sized(max)).unwrap();
    }
    let managed = |chars: usize| I::CreatePolicyVersion { policy, document: sized(chars), set_default: false };
    node.change_identity(I::DeletePolicyVersion { policy, version: 2 }).unwrap();
    assert_eq!(refusal(&node.change_identity(managed(limits::MANAGED_POLICY_CHARS + 1))), R::PolicyTooLong);
    node.change_identity(managed(limits::MANAGED_POLICY_CHARS)).unwrap();
    let blank: Arc<str> = format!("{}{}", " ".repeat(limits::IAM_POLICY_BYTES), document("s:A")).into();
    let update = |document| I::UpdateTrustPolicy { role, document };
    assert_eq!(refusal(&node.change_identity(update(blank.clone()))), R::TrustPolicyTooLong);
    assert_eq!(refusal(&node.put_inline(role, "one", blank)), R::InlineQuota);
}

/// Adds whitespace outside the JSON strings.
fn spaced_outside_strings(text: &str) -> Arc<str> {
    text.replace(r#","#, ",\n    ").into()
}

#[test]
fn per_account_identity_quotas_are_enforced() {
    let quotas: [(IdentityKind, usize, R); 3] = [
        (IdentityKind::Group, limits::GROUPS_PER_ACCOUNT, R::GroupQuota),
        (IdentityKind::Role, limits::ROLES_PER_ACCOUNT, R::RoleQuota),
        (IdentityKind::Policy, limits::POLICIES_PER_ACCOUNT, R::PolicyQuota),
    ];
    for (kind, max, expected) in
        quotas.into_iter().chain([(IdentityKind::User, limits::USERS_PER_ACCOUNT, R::UserQuota)])
    {
        let mut node = Node::new();
        let create = |number: usize| {
            let id = id(kind, number as u64);
            let name = format!("n{number}");
            match kind {
                IdentityKind::User => I::CreateUser(new_user(id, &name)),
                IdentityKind::Group => I::CreateGroup(NewGroup { id, name: group_name(&name), path: IamPath::root() }),
                IdentityKind::Role => I::CreateRole(new_role(id, &name)),
                IdentityKind::Policy => I::CreatePolicy(new_policy(id, &name, "s:A")),
            }
        };
        for number in 0..max {
            // Bypass the fixture, which checks the whole state after each command.
            let proposal = node.proposal(command(create(number)));
            node.index += 1;
            node.state.apply(node.index, node.appended(proposal)).unwrap();
        }
        assert_eq!(refusal(&node.change_identity(create(max))), expected);
        assert_eq!(node.state.identity_count(account(), kind), max);
    }
}

#[test]
fn last_use_leaves_access_unchanged_and_follows_key() {
    let mut node = Node::new();
    let anna = node.create_user("anna");
    node.create_access_key(Owner::User(anna), "AKIAANNA").unwrap();
    let region = Region::parse("us-east-1").unwrap();
    let used = |node: &Node, id: &str, days: u64| KeyUse {
        key: key(id),
        at: node.now.plus_days(u32::try_from(days).unwrap()),
        region: region.clone(),
        service: "secretsmanager".into(),
    };
    let before = node.state.clone();
    let uses = vec![used(&node, "AKIAANNA", 0), used(&node, "AKIANOBODY", 0)];
    node.run(Command::KeysUsed(KeysUsed { uses })).unwrap();
    let last = node.state.last_use(&key("AKIAANNA")).unwrap().clone();
    assert_eq!((last.at, &last.region, &*last.service), (node.now, &region, "secretsmanager"));
    assert_eq!(node.state.last_use(&key("AKIANOBODY")), None);
    assert!(node.state.is_authorization_unchanged(&before));
    // The date is capped at log time and never decreases.
    let ahead = vec![used(&node, "AKIAANNA", 9)];
    node.run(Command::KeysUsed(KeysUsed { uses: ahead })).unwrap();
    assert_eq!(node.state.last_use(&key("AKIAANNA")).unwrap().at, node.now);
    node.pass(1_000);
    let now = vec![used(&node, "AKIAANNA", 0)];
    node.run(Command::KeysUsed(KeysUsed { uses: now })).unwrap();
    let late = vec![KeyUse { at: last.at, ..used(&node, "AKIAANNA", 0) }];
    node.run(Command::KeysUsed(KeysUsed { uses: late })).unwrap();
    assert_eq!(node.state.last_use(&key("AKIAANNA")).unwrap().at, node.now);
    node.change_identity(I::DeleteAccessKey(key("AKIAANNA"))).unwrap();
    assert_eq!(node.state.last_use(&key("AKIAANNA")), None);
}

#[test]
fn credentials_resolve_to_current_principal_name() {
    let mut node = Node::new();
    let anna = node.create_user("anna");
    let role = node.create_role("reader");
    node.create_access_key(Owner::User(anna), "AKIAANNA").unwrap();
    node.bind("urn:anna", Holder::User(anna)).unwrap();
    node.bind("urn:web", Holder::Role { role, session: session("web") }).unwrap();
    let by_key = |node: &Node| {
        let key = node.state.access_key(&key("AKIAANNA")).unwrap();
        node.state.principal_of_key(key).unwrap().arn()
    };
    let by_certificate = |node: &Node, uri: &str| {
        let binding = node.state.binding(&CertificateName::Uri(uri.into())).unwrap();
        node.state.principal_of_binding(binding).unwrap().arn()
    };
    assert_eq!(by_key(&node), "arn:aws:iam::123456789012:user/anna");
    assert_eq!(by_certificate(&node, "urn:web"), "arn:aws:sts::123456789012:assumed-role/reader/web");
    let update = I::UpdateUser { user: anna, name: Some(user_name("berta")), path: Some(path("/x/")) };
    node.change_identity(update).unwrap();
    assert_eq!(by_key(&node), "arn:aws:iam::123456789012:user/x/berta");
    assert_eq!(by_certificate(&node, "urn:anna"), "arn:aws:iam::123456789012:user/x/berta");
    assert_eq!(refusal(&node.bind("urn:web", Holder::User(anna))), R::EntityAlreadyExists);
    assert_eq!(node.state.binding(&CertificateName::Dns("urn:web".into())), None);
}

/// A fixture with everything that an authorization decision can depend on.
struct DecisionFixture {
    node: Node,
    anna: UniqueId,
    other: UniqueId,
    group: UniqueId,
    free_group: UniqueId,
    role: UniqueId,
    /// In order: the policies attached to anna, to her group and to the role, followed by the boundaries of anna and of
    /// the role.
    policies: [UniqueId; 5],
    unused: UniqueId,
}

impl DecisionFixture {
    fn new() -> Self {
        let mut node = Node::new();
        let anna = node.create_user("anna");
        let other = node.create_user("other");
        let group = node.create_group("g");
        let free_group = node.create_group("free");
        let role = node.create_role("r");
        let policies =
            ["own", "of-group", "of-role", "most", "most-of-role"].map(|name| node.create_policy(name, "s:A"));
        let unused = node.create_policy("unused", "s:A");
        for policy in policies.iter().chain([&unused]) {
            let version = I::CreatePolicyVersion { policy: *policy, document: document("s:B"), set_default: false };
            node.change_identity(version).unwrap();
        }
        node.attach(anna, PolicyRef::Customer(policies[0])).unwrap();
        node.attach(group, PolicyRef::Customer(policies[1])).unwrap();
        node.attach(role, PolicyRef::Customer(policies[2])).unwrap();
        for (of, policy) in [(anna, policies[3]), (role, policies[4])] {
            node.change_identity(I::SetBoundary { of, policy: PolicyRef::Customer(policy) }).unwrap();
        }
        for of in [anna, group, role] {
            node.put_inline(of, "inline", document("s:A")).unwrap();
        }
        node.join(anna, group).unwrap();
        node.create_access_key(Owner::User(anna), "AKIAANNA").unwrap();
        node.create_access_key(Owner::User(other), "AKIAOTHER").unwrap();
        node.create_access_key(Owner::Root(account()), "AKIASECOND").unwrap();
        node.bind("urn:anna", Holder::User(anna)).unwrap();
        node.bind("urn:role", Holder::Role { role, session: session("web") }).unwrap();
        node.bind("urn:root", Holder::Root(account())).unwrap();
        Self { node, anna, other, group, free_group, role, policies, unused }
    }

    /// Returns whether a command authorized for `principal` before `change` is still applied after it.
    fn holds(&self, principal: &Principal, change: &I) -> bool {
        let mut node = self.node.clone();
        let decided_at = node.index;
        let state = node.state.clone();
        node.change_identity(change.clone()).unwrap();
        assert!(!node.state.is_authorization_unchanged(&state), "{change:?} is a change of access");
        let create = Command::CreateSecret(node.create_command("late", "1", None));
        let proposal = |node: &Node, at| node.proposal_of(principal.clone(), at, create.clone());
        let early = node.apply(proposal(&node, decided_at));
        if early.is_ok() {
            return true;
        }
        assert_eq!(early, Err(Refusal::Conflict), "{change:?}");
        // Reauthorized on the current state, the command succeeds if the caller still exists.
        let now = Proposal { id: types::ProposalId([9; 16]), ..proposal(&node, node.index) };
        let there = node.state.principal_policies(principal).is_some();
        assert_eq!(node.apply(now).is_ok(), there, "{change:?}");
        false
    }
}

#[test]
fn relevant_changes_invalidate_user_decisions() {
    let basis = DecisionFixture::new();
    let DecisionFixture { anna, group, free_group, policies: [own, of_group, _, max, _], .. } = basis;
    let principal = user_of(&basis.node, anna);
    let force = |policy| I::SetDefaultPolicyVersion { policy, version: 2 };
    let inline = policy_name("inline");
    for change in [
        I::PutInlinePolicy { of: anna, name: inline.clone(), document: document("s:C") },
        I::DeleteInlinePolicy { of: anna, name: inline.clone() },
        I::AttachPolicy { to: anna, policy: BUILT_IN },
        I::DetachPolicy { from: anna, policy: PolicyRef::Customer(own) },
        force(own),
        I::CreatePolicyVersion { policy: own, document: document("s:C"), set_default: true },
        I::PutInlinePolicy { of: group, name: inline.clone(), document: document("s:C") },
        I::DeleteInlinePolicy { of: group, name: inline },
        I::AttachPolicy { to: group, policy: BUILT_IN },
        I::DetachPolicy { from: group, policy: PolicyRef::Customer(of_group) },
        force(of_group),
        I::AddUserToGroup { user: anna, group: free_group },
        I::RemoveUserFromGroup { user: anna, group },
        force(max),
        I::SetBoundary { of: anna, policy: BUILT_IN },
        I::DeleteBoundary(anna),
        I::Tag { of: anna, tags: vec![tag("a", "b")] },
        I::Untag { of: anna, keys: vec!["a".into()] },
        I::UpdateUser { user: anna, name: Some(user_name("berta")), path: None },
        I::UpdateUser { user: anna, name: None, path: Some(path("/x/")) },
        I::UpdateAccessKey { id: key("AKIAANNA"), active: false },
        I::DeleteAccessKey(key("AKIAANNA")),
        I::UnbindCertificate(CertificateName::Uri("urn:anna".into())),
    ] {
        assert!(!basis.holds(&principal, &change), "{change:?}");
    }
}

#[test]
fn relevant_changes_invalidate_session_decisions() {
    let basis = DecisionFixture::new();
    let DecisionFixture { role, policies: [_, _, of_role, _, max], .. } = basis;
    let principal = role_of(&basis.node, role);
    let inline = policy_name("inline");
    for change in [
        I::PutInlinePolicy { of: role, name: inline.clone(), document: document("s:C") },
        I::DeleteInlinePolicy { of: role, name: inline },
        I::AttachPolicy { to: role, policy: BUILT_IN },
        I::DetachPolicy { from: role, policy: PolicyRef::Customer(of_role) },
        I::SetDefaultPolicyVersion { policy: of_role, version: 2 },
        I::SetDefaultPolicyVersion { policy: max, version: 2 },
        I::SetBoundary { of: role, policy: BUILT_IN },
        I::DeleteBoundary(role),
        I::Tag { of: role, tags: vec![tag("a", "b")] },
        I::UpdateTrustPolicy { role, document: trust("*") },
        I::UnbindCertificate(CertificateName::Uri("urn:role".into())),
    ] {
        assert!(!basis.holds(&principal, &change), "{change:?}");
    }
}

#[test]
fn only_credential_revocation_invalidates_root_decisions() {
    let basis = DecisionFixture::new();
    let root = Principal::Root(account());
    for change in [
        I::UpdateAccessKey { id: key("AKIASECOND"), active: false },
        I::DeleteAccessKey(key("AKIASECOND")),
        I::UnbindCertificate(CertificateName::Uri("urn:root".into())),
    ] {
        assert!(!basis.holds(&root, &change), "{change:?}");
    }
    for change in [
        I::DeleteAccessKey(key("AKIAANNA")),
        I::AttachPolicy { to: basis.anna, policy: BUILT_IN },
        I::SetDefaultPolicyVersion { policy: basis.policies[0], version: 2 },
    ] {
        assert!(basis.holds(&root, &change) && basis.holds(&Principal::System, &change), "{change:?}");
    }
}

#[test]
fn unrelated_changes_keep_decisions_valid() {
    let basis = DecisionFixture::new();
    let DecisionFixture { anna, other, free_group, role, policies: [own, _, of_role, _, _], unused, .. } = basis;
    let principal = user_of(&basis.node, anna);
    for change in [
        I::DeleteAccessKey(key("AKIAOTHER")),
        I::AddUserToGroup { user: other, group: free_group },
        I::PutInlinePolicy { of: other, name: policy_name("x"), document: document("s:C") },
        I::AttachPolicy { to: role, policy: BUILT_IN },
        I::AttachPolicy { to: free_group, policy: BUILT_IN },
        I::SetDefaultPolicyVersion { policy: unused, version: 2 },
        I::SetDefaultPolicyVersion { policy: of_role, version: 2 },
        // A non-default version has no effect.
        I::CreatePolicyVersion { policy: own, document: document("s:C"), set_default: false },
        I::DeletePolicyVersion { policy: own, version: 2 },
        // A new credential revokes nothing.
        I::CreateAccessKey { owner: Owner::User(anna), id: key("AKIANEW"), secret: b"s".as_slice().into() },
        I::CreateUser(new_user(id(IdentityKind::User, 999), "new")),
        I::DeleteUser(other),
    ] {
        if change == I::DeleteUser(other) {
            let mut node = basis.node.clone();
            node.change_identity(I::DeleteAccessKey(key("AKIAOTHER"))).unwrap();
            let basis = DecisionFixture { node, ..DecisionFixture::new() };
            assert!(basis.holds(&principal, &change));
            continue;
        }
        assert!(basis.holds(&principal, &change), "{change:?}");
    }
}

/// A command that targets an identity fails with Conflict if the identity has changed since the command was authorized.
#[test]
fn identity_change_invalidates_commands_targeting_it() {
    let basis = DecisionFixture::new();
    let DecisionFixture { anna, group, role, policies: [own, ..], .. } = basis;
    let touch = |of| I::Tag { of, tags: vec![tag("a", "b")] };
    let bind = |uri: &str, holder| {
        I::BindCertificate(state::NewBinding {
            name: CertificateName::Uri(uri.into()),
            holder,
            pinned_ca: None,
            spares_roots: true,
        })
    };
    let regroup = || I::PutInlinePolicy { of: group, name: policy_name("x"), document: document("s:C") };
    let deactivate = || I::UpdateAccessKey { id: key("AKIAANNA"), active: false };
    for (first, second) in [
        (touch(anna), I::DeleteUser(anna)),
        (touch(anna), I::UpdateUser { user: anna, name: None, path: Some(path("/x/")) }),
        (touch(anna), I::AttachPolicy { to: anna, policy: BUILT_IN }),
        (touch(anna), I::DetachPolicy { from: anna, policy: PolicyRef::Customer(own) }),
        (touch(anna), I::SetBoundary { of: anna, policy: BUILT_IN }),
        (touch(anna), I::DeleteBoundary(anna)),
        (touch(anna), I::RemoveUserFromGroup { user: anna, group }),
        (
            touch(anna),
            I::CreateAccessKey { owner: Owner::User(anna), id: key("AKIANEW"), secret: b"s".as_slice().into() },
        ),
        (touch(anna), bind("urn:new", Holder::User(anna))),
        (touch(anna), I::DeleteAccessKey(key("AKIAANNA"))),
        (touch(anna), I::UnbindCertificate(CertificateName::Uri("urn:anna".into()))),
        (touch(anna), I::Untag { of: anna, keys: vec!["a".into()] }),
        (touch(anna), I::PutInlinePolicy { of: anna, name: policy_name("x"), document: document("s:C") }),
        (touch(anna), I::DeleteInlinePolicy { of: anna, name: policy_name("inline") }),
        (deactivate(), I::UpdateAccessKey { id: key("AKIAANNA"), active: true }),
        (regroup(), I::AddUserToGroup { user: anna, group }),
        (regroup(), I::DeleteGroup(group)),
        (regroup(), I::UpdateGroup { group, name: Some(group_name("h")), path: None }),
        (touch(role), I::UpdateRole { role, description: None, max_session_secs: Some(7_200) }),
        (touch(role), I::UpdateTrustPolicy { role, document: trust("*") }),
        (touch(role), I::DeleteRole(role)),
        (touch(role), bind("urn:new", Holder::Role { role, session: session("web") })),
        (touch(own), I::DeletePolicy(own)),
        (touch(own), I::AttachPolicy { to: role, policy: PolicyRef::Customer(own) }),
        (touch(own), I::CreatePolicyVersion { policy: own, document: document("s:C"), set_default: true }),
        (touch(own), I::DeletePolicyVersion { policy: own, version: 2 }),
        (touch(own), I::SetDefaultPolicyVersion { policy: own, version: 2 }),
        (
            touch(own),
            I::CreateUser(NewUser {
                boundary: Some(PolicyRef::Customer(own)),
                ..new_user(id(IdentityKind::User, 999), "new")
            }),
        ),
        (
            touch(own),
            I::CreateRole(NewRole {
                boundary: Some(PolicyRef::Customer(own)),
                ..new_role(id(IdentityKind::Role, 999), "new")
            }),
        ),
    ] {
        let mut node = basis.node.clone();
        let decided_at = node.index;
        node.change_identity(first).unwrap();
        let early = Proposal { decided_at, ..node.proposal(command(second.clone())) };
        assert_eq!(node.apply(early), Err(Refusal::Conflict), "{second:?}");
        assert_ne!(node.change_identity(second.clone()), Err(Refusal::Conflict), "{second:?}");
    }
}

#[test]
fn change_for_unknown_account_conflicts() {
    let mut node = Node::new();
    let change = I::CreateUser(new_user(id(IdentityKind::User, 1), "anna"));
    let account = "999999999999".parse().unwrap();
    let command = Command::ChangeIdentity(state::ChangeIdentity { account, change });
    assert_eq!(node.run(command), Err(Refusal::Conflict));
    assert_eq!(node.create_access_key(Owner::Root(account), "AKIAX"), Err(Refusal::Conflict));
    assert_eq!(node.bind("urn:x", Holder::Root(account)), Err(Refusal::Conflict));
}
