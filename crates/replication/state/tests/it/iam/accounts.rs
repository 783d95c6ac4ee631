//! Tenant accounts: uniform behaviour, isolation and deletion.

use std::collections::BTreeSet;

use state::{
    AccountChange, AccountState, AddReplicas, Applied, CertificateName, ChangeAccount, ChangeIdentity, Command,
    Counters, CreateAlias, CreateKey, CreateRotator, CreateSecret, DeleteMode, DeleteSecret, IdentityChange, KeyChange,
    KeyManager, Level, NewAccount, NewMfaDevice, Outcome, Owner, Proposal, PurgeAccount, PutResourcePolicy, Quota,
    Record, RecordKind, Refusal, ReplicaRegion, RotateSecret, RotatorKind, RotatorSettings, SetKeyring, SetLevel,
    SetQuota,
};
use types::{AccountId, ErrorCode, IdentityKind, Namespace, Principal, Region, SecretArn, Timestamp, limits};

use crate::records::{edited, rebuilt, records_of, write};
use crate::support::iam::{command, document, id, key, new_policy, new_role, new_user, policy_name, trust};
use crate::support::kms::{alias, bytes, create_key_command, grant, terms};
use crate::support::node::{HOUR_MS, Node, account, bootstrap_command, name, namespace, refused, token};

const DAY_MS: u64 = 24 * HOUR_MS;

fn tenant() -> AccountId {
    "210987654321".parse().unwrap()
}

fn tenant_namespace(region: &str) -> Namespace {
    Namespace { account: tenant(), region: Region::parse(region).unwrap() }
}

fn new(key_id: &str) -> NewAccount {
    NewAccount {
        name: "payments".into(),
        access_key_id: key(key_id),
        access_key_secret: bytes("sealed"),
        root_certificate_uri: format!("conclave://cluster/tenant/{key_id}").into(),
    }
}

impl Node {
    fn with_tenant() -> Self {
        let mut node = Self::new();
        assert_eq!(node.account(tenant(), AccountChange::Create(new("AKIATENANT"))), Ok(Applied::AccountChanged));
        node
    }

    #[track_caller]
    fn account(&mut self, account: AccountId, change: AccountChange) -> Outcome {
        self.run(Command::ChangeAccount(ChangeAccount { account, change }))
    }

    /// Builds a proposal from the tenant's root.
    fn by_tenant(&self, command: Command) -> Proposal {
        Proposal { principal: Principal::Root(tenant()), ..self.proposal(command) }
    }

    #[track_caller]
    fn run_as_tenant(&mut self, command: Command) -> Outcome {
        let proposal = self.by_tenant(command);
        self.apply(proposal)
    }

    #[track_caller]
    fn change_tenant_identity(&mut self, change: IdentityChange) {
        self.run_as_tenant(Command::ChangeIdentity(ChangeIdentity { account: tenant(), change })).unwrap();
    }

    fn tenant_create_command(&self, secret: &str, replicas: &[&str]) -> CreateSecret {
        let namespace = tenant_namespace("us-east-1");
        let region = |region: &&str| ReplicaRegion {
            region: Region::parse(region).unwrap(),
            kms_key_id: None,
            key_alias: None,
            wraps: None,
            lacks_key: false,
        };
        CreateSecret {
            arn: SecretArn::new(&namespace, &name(secret), &format!("{:06}", self.index)),
            namespace,
            add_replicas: AddReplicas { regions: replicas.iter().map(region).collect(), force: None },
            ..self.create_command(secret, "1", None)
        }
    }

    /// Runs one purge step on the tenant's account, with the given leader and quorum times.
    #[track_caller]
    fn purge_account(&mut self, stamped: Timestamp, not_after: Timestamp) -> AccountState {
        let command = Command::PurgeAccount(PurgeAccount { account: tenant(), not_after });
        let proposal = Proposal { principal: Principal::System, ..self.proposal(command) };
        assert_eq!(self.apply_at(stamped, proposal), Ok(Applied::Purged));
        self.state.account(&tenant()).unwrap().state
    }
}

#[test]
fn root_key_under_retired_term_conflicts() {
    let mut node = Node::new();
    let before = node.index;
    let keyring = SetKeyring {
        revision: 1,
        sealed: bytes("keyring"),
        terms: bytes("terms"),
        retires: true,
        revokes_tokens_before: None,
    };
    node.run(Command::SetKeyring(keyring)).unwrap();
    let change = AccountChange::Create(new("AKIATENANT"));
    let command = Command::ChangeAccount(ChangeAccount { account: tenant(), change });
    let late = Proposal { decided_at: before, ..node.proposal(command.clone()) };
    assert_eq!(node.apply(late), Err(Refusal::Conflict));
    assert_eq!(node.run(command), Ok(Applied::AccountChanged));
}

#[test]
fn account_has_own_root_and_unique_id() {
    let mut node = Node::with_tenant();
    let state = &node.state;
    let access_key = state.access_key(&key("AKIATENANT")).unwrap();
    assert_eq!(state.principal_of_key(access_key), Some(Principal::Root(tenant())));
    let certificate = state.binding(&CertificateName::Uri("conclave://cluster/tenant/AKIATENANT".into())).unwrap();
    assert_eq!(state.principal_of_binding(certificate), Some(Principal::Root(tenant())));
    assert!(state.is_open(tenant()) && !state.is_first_account(tenant()) && state.is_first_account(account()));

    for taken in [tenant(), account()] {
        let outcome = node.account(taken, AccountChange::Create(new("AKIAOTHER")));
        assert_eq!(refused(&outcome).0, ErrorCode::ResourceExists);
    }
    let other = "000000000007".parse().unwrap();
    let same_key = NewAccount { root_certificate_uri: "conclave://x".into(), ..new("AKIATENANT") };
    assert_eq!(node.account(other, AccountChange::Create(same_key)), Err(Refusal::Conflict));
    let same_certificate = NewAccount { access_key_id: key("AKIAOTHER"), ..new("AKIATENANT") };
    assert_eq!(refused(&node.account(other, AccountChange::Create(same_certificate))).0, ErrorCode::ResourceExists);
    for change in [AccountChange::Close { window_days: 7 }, AccountChange::Reopen] {
        assert_eq!(refused(&node.account(account(), change.clone())).0, ErrorCode::InvalidRequest);
        assert_eq!(refused(&node.account(other, change)).0, ErrorCode::ResourceNotFound);
    }
    assert_eq!(refused(&node.account(tenant(), AccountChange::Reopen)).0, ErrorCode::InvalidRequest);
    assert_eq!(
        Node::empty().account(tenant(), AccountChange::Create(new("AKIATENANT"))),
        Err(Refusal::Conflict),
        "nothing exists before bootstrap"
    );
}

#[test]
fn account_limit_is_enforced() {
    let mut node = Node::with_tenant();
    let record = records_of(&node.state).into_values().find_map(|record| match record {
        Record::Account(account) => Some(account),
        _ => None,
    });
    let mut records = records_of(&node.state);
    let template = record.unwrap();
    let first = 1_000_000;
    for number in 0..limits::TENANT_ACCOUNTS as u64 - 1 {
        let id = AccountId::from_number(number + 1).unwrap();
        let account =
            state::Account { uid: first + number, id, state: AccountState::Purged, ..template.as_ref().clone() };
        let key = state::RecordKey { kind: RecordKind::Account, id: account.uid, part: 0 };
        records.insert(key, Record::Account(account.into()));
    }
    for record in records.values_mut() {
        if let Record::Counters(Counters { next_uid, .. }) = record {
            *next_uid = 2_000_000;
        }
    }
    node.state = rebuilt(records).unwrap();
    let other = "999999999999".parse().unwrap();
    assert_eq!(refused(&node.account(other, AccountChange::Create(new("AKIAOTHER")))).0, ErrorCode::LimitExceeded);
}

#[test]
fn names_are_scoped_to_account() {
    let mut node = Node::with_tenant();
    node.create("a", "1", None).unwrap();
    let command = node.tenant_create_command("a", &[]);
    node.run_as_tenant(Command::CreateSecret(command)).unwrap();
    let anna = |number| IdentityChange::CreateUser(new_user(id(IdentityKind::User, number), "anna"));
    node.run(crate::support::iam::command(anna(1))).unwrap();
    node.change_tenant_identity(anna(2));
    assert_ne!(node.secret("a").uid, node.state.secret_named(&tenant_namespace("us-east-1"), &name("a")).unwrap().uid);

    // Revoking one root's credential does not invalidate the other's decisions.
    let decided = node.by_tenant(Command::CreateSecret(node.tenant_create_command("b", &[])));
    node.run(deactivate_root_key()).unwrap();
    node.apply(decided).unwrap();
    let decided = node.proposal(Command::CreateSecret(node.create_command("b", "1", None)));
    let late = node.by_tenant(Command::CreateSecret(node.tenant_create_command("c", &[])));
    node.change_tenant_identity(IdentityChange::UpdateAccessKey { id: key("AKIATENANT"), active: false });
    node.apply(Proposal { id: types::ProposalId([1; 16]), ..decided }).unwrap();
    let late = Proposal { id: types::ProposalId([2; 16]), ..late };
    assert_eq!(node.apply(late), Err(Refusal::Conflict));
}

/// Returns a command that deactivates the bootstrap account's root access key.
fn deactivate_root_key() -> Command {
    command(IdentityChange::UpdateAccessKey { id: bootstrap_command().access_key_id, active: false })
}

#[test]
fn closed_account_is_frozen_until_reopened() {
    let mut node = Node::with_tenant();
    node.change_tenant_identity(IdentityChange::CreateUser(new_user(id(IdentityKind::User, 1), "anna")));
    let anna = node.state.user(&id(IdentityKind::User, 1)).unwrap().principal();
    let owner = Owner::User(id(IdentityKind::User, 1));
    node.change_tenant_identity(IdentityChange::CreateAccessKey { owner, id: key("AKIAANNA"), secret: bytes("s") });
    let create = node.tenant_create_command("a", &[]);
    let arn = create.arn.clone();
    node.run_as_tenant(Command::CreateSecret(create)).unwrap();
    let before = node.state.clone();
    let delete =
        || Command::DeleteSecret(DeleteSecret { target: arn.clone(), mode: DeleteMode::Force, expected_current: None });
    let early: Vec<_> = [Principal::Root(tenant()), anna, Principal::Root(account())]
        .into_iter()
        .zip(1..)
        .map(|(principal, number)| Proposal {
            principal,
            id: types::ProposalId([number; 16]),
            ..node.proposal(delete())
        })
        .collect();

    node.account(tenant(), AccountChange::Close { window_days: 7 }).unwrap();
    assert!(!node.state.is_open(tenant()) && !node.state.is_authorization_unchanged(&before));
    for credential in ["AKIATENANT", "AKIAANNA"] {
        assert_eq!(node.state.principal_of_key(node.state.access_key(&key(credential)).unwrap()), None);
    }
    let certificate = CertificateName::Uri("conclave://cluster/tenant/AKIATENANT".into());
    assert_eq!(node.state.principal_of_binding(node.state.binding(&certificate).unwrap()), None);
    // These commands were authorized before the closure: one for a user of the account, and one for a user with
    // cross-account access.
    for proposal in early {
        assert_eq!(node.apply(proposal), Err(Refusal::Conflict));
    }
    let create = node.tenant_create_command("b", &[]);
    assert_eq!(node.run(Command::CreateSecret(create)), Err(Refusal::Conflict));
    assert_eq!(refused(&node.account(tenant(), AccountChange::Close { window_days: 7 })).0, ErrorCode::InvalidRequest);

    node.account(tenant(), AccountChange::Reopen).unwrap();
    assert_eq!(
        node.state.principal_of_key(node.state.access_key(&key("AKIAANNA")).unwrap()).unwrap().arn(),
        "arn:aws:iam::210987654321:user/anna"
    );
    node.run_as_tenant(delete()).unwrap();
}

/// Returns a node whose tenant and bootstrap accounts both have resources of every kind.
fn populated_node() -> Node {
    let mut node = Node::with_tenant();
    node.create("a", "1", Some("v")).unwrap();
    for (secret, replicas) in [("a", &["eu-west-1", "us-west-2"][..]), ("b", &[]), ("c", &["eu-west-1"])] {
        let command = node.tenant_create_command(secret, replicas);
        node.run_as_tenant(Command::CreateSecret(command)).unwrap();
    }
    let create = CreateKey { namespace: tenant_namespace("eu-west-1"), ..create_key_command(9) };
    node.run_as_tenant(Command::CreateKey(create)).unwrap();
    let service =
        CreateKey { namespace: tenant_namespace("us-east-1"), manager: KeyManager::Service, ..create_key_command(8) };
    node.run_as_tenant(Command::CreateKey(service)).unwrap();
    let named =
        CreateAlias { namespace: tenant_namespace("eu-west-1"), name: alias("app"), key: crate::support::kms::key(9) };
    node.run_as_tenant(Command::CreateAlias(named)).unwrap();
    let change: KeyChange = grant(1, &terms(None, "arn:aws:iam::123456789012:user/anna", None));
    node.run_as_tenant(Command::ChangeKey(state::ChangeKey { key: crate::support::kms::key(9), change })).unwrap();

    let user = id(IdentityKind::User, 1);
    let group = id(IdentityKind::Group, 1);
    let role = id(IdentityKind::Role, 1);
    let policy = id(IdentityKind::Policy, 1);
    node.change_tenant_identity(IdentityChange::CreateUser(new_user(user, "anna")));
    let group_name = crate::support::iam::group_name("team");
    let path = types::IamPath::root();
    node.change_tenant_identity(IdentityChange::CreateGroup(state::NewGroup { id: group, name: group_name, path }));
    node.change_tenant_identity(IdentityChange::CreateRole(new_role(role, "app")));
    node.change_tenant_identity(IdentityChange::CreatePolicy(new_policy(policy, "read", "kms:*")));
    node.change_tenant_identity(IdentityChange::AddUserToGroup { user, group });
    for to in [user, group, role] {
        node.change_tenant_identity(IdentityChange::AttachPolicy { to, policy: state::PolicyRef::Customer(policy) });
    }
    let owner = Owner::User(user);
    node.change_tenant_identity(IdentityChange::CreateAccessKey { owner, id: key("AKIAANNA"), secret: bytes("s") });
    let inline = IdentityChange::PutInlinePolicy { of: role, name: policy_name("own"), document: document("kms:*") };
    node.change_tenant_identity(inline);
    node
}

#[test]
fn account_purge_leaves_only_the_id() {
    let mut node = populated_node();
    let without = records_of(&Node::new().state).len();
    node.account(tenant(), AccountChange::Close { window_days: 7 }).unwrap();
    let end = Timestamp::from_millis(node.now.as_millis() + 7 * DAY_MS);
    let early = Timestamp::from_millis(end.as_millis() - 1);
    assert_eq!(node.state.accounts_due(early).count(), 0);
    assert_eq!(node.state.accounts_due(end).collect::<Vec<_>>(), [tenant()]);
    for (stamped, not_after) in [(end, early), (early, end)] {
        assert_eq!(node.purge_account(stamped, not_after), AccountState::Closed { ends: end });
    }
    let before = node.state.clone();
    let mut store = records_of(&node.state);
    assert_eq!(node.purge_account(end, end), AccountState::Purged);
    write(&mut store, node.state.changes_since(&before).collect());
    assert_eq!(rebuilt(store), Ok(node.state.clone()));
    assert_eq!(node.state.accounts_due(end).count(), 0);

    assert_eq!(node.state.secret_count(), 1, "only the first account's secret remains");
    assert_eq!(node.state.namespaces().count(), 1);
    assert!(node.state.access_key(&key("AKIATENANT")).is_none() && node.state.access_key(&key("AKIAANNA")).is_none());
    for kind in IdentityKind::ALL {
        assert_eq!(node.state.identity_count(tenant(), kind), 0);
    }
    let left = records_of(&node.state);
    let of_the_rest = |record: &&Record| {
        // Grants on destroyed keys are removed later, and key tombstones remain.
        !matches!(record, Record::Proposal(_) | Record::DestroyedKey(_) | Record::Grant(_))
    };
    let expected = without - 1 + 1 + 2;
    assert_eq!(left.values().filter(of_the_rest).count(), expected, "the account, and a secret with its version");
    for change in [AccountChange::Reopen, AccountChange::Close { window_days: 7 }] {
        assert_eq!(refused(&node.account(tenant(), change)).0, ErrorCode::InvalidRequest);
    }
    let again = node.account(tenant(), AccountChange::Create(new("AKIAOTHER")));
    assert_eq!(refused(&again).0, ErrorCode::ResourceExists);
}

#[test]
fn large_account_purge_is_incremental_and_irreversible() {
    let mut node = populated_node();
    for number in 0..limits::PURGED_PER_COMMAND {
        let command = node.tenant_create_command(&format!("s{number}"), &[]);
        let proposal = node.by_tenant(Command::CreateSecret(command));
        node.index += 1;
        node.state.apply(node.index, node.appended(proposal)).unwrap();
    }
    node.account(tenant(), AccountChange::Close { window_days: 7 }).unwrap();
    let end = Timestamp::from_millis(node.now.as_millis() + 7 * DAY_MS);
    assert_eq!(node.purge_account(end, end), AccountState::Purging);
    assert_eq!(refused(&node.account(tenant(), AccountChange::Reopen)).0, ErrorCode::InvalidRequest);
    // The purge continues even if the clocks go backwards.
    assert_eq!(node.purge_account(Timestamp::ZERO, Timestamp::ZERO), AccountState::Purged);
    assert_eq!(node.state.secret_count(), 1);
}

#[test]
fn cross_account_principal_existence_is_not_revealed() {
    let mut node = Node::with_tenant();
    node.change_tenant_identity(IdentityChange::CreateUser(new_user(id(IdentityKind::User, 1), "anna")));
    node.create("a", "1", None).unwrap();
    let policy = |arn: &str| {
        let target = node.secret("a").arn.clone();
        let statement = format!(r#""Effect":"Allow","Principal":{{"AWS":"{arn}"}},"Action":"*","Resource":"*""#);
        Command::PutResourcePolicy(PutResourcePolicy {
            target,
            policy: format!(r#"{{"Statement":{{{statement}}}}}"#).into(),
        })
    };
    let there = policy("arn:aws:iam::210987654321:user/anna");
    let nowhere = policy("arn:aws:iam::210987654321:user/bert");
    let own = policy("arn:aws:iam::123456789012:user/bert");
    let of_none = policy("arn:aws:iam::999999999999:user/bert");
    assert_eq!(refused(&node.run(own)).0, ErrorCode::MalformedPolicyDocument);
    let mut changed = node.secret("a").last_changed;
    for command in [there.clone(), nowhere.clone(), of_none, there, nowhere.clone(), nowhere] {
        node.run(command).unwrap();
        // Even an identical policy counts as a change: the principal may have been created in the meantime.
        assert!(node.secret("a").last_changed > changed);
        changed = node.secret("a").last_changed;
    }
    for arn in ["arn:aws:iam::210987654321:user/anna", "arn:aws:iam::210987654321:user/bert"] {
        let role = new_role(id(IdentityKind::Role, node.index), arn.rsplit('/').next().unwrap());
        let role = state::NewRole { trust: trust(arn), ..role };
        node.run(command(IdentityChange::CreateRole(role))).unwrap();
    }
}

#[test]
fn records_without_account_are_detected() {
    let node = populated_node();
    let gone = edited(&node.state, |_, record| {
        if let Record::Account(account) = record {
            *account = state::Account { state: AccountState::Purged, ..account.as_ref().clone() }.into();
        }
    });
    assert_eq!(gone.unwrap_err().why, "is missing");
}

/// A snapshot sends records in key order, and the receiver rejects a snapshot in any other order.
#[test]
fn records_are_sorted_by_key() {
    let mut node = Node::with_tenant();
    node.create("a", "1", Some("v1")).unwrap();
    let seed = b"sealed".as_slice().into();
    let device = NewMfaDevice { serial: "arn:aws:iam::000000000042:mfa/anna".into(), seed, tags: Vec::new() };
    node.change_identity(IdentityChange::CreateMfaDevice(device)).unwrap();
    node.run(Command::SetQuota(SetQuota { quota: Quota::TagsPerSecret, value: 7 })).unwrap();
    let kind = RotatorKind::Lambda { url: "http://a".into() };
    let settings = RotatorSettings { kind, ca: None, timeout_ms: 1_000, at_once: 1 };
    node.run(Command::CreateRotator(CreateRotator { namespace: namespace(), name: "mine".into(), settings })).unwrap();
    let target = node.secret("a").arn.clone();
    let function = Some("arn:aws:lambda:::function:mine".into());
    let rotate = RotateSecret {
        target,
        token: token("2"),
        function,
        rules: None,
        immediately: true,
        retire_after_seconds: None,
    };
    node.run(Command::RotateSecret(rotate)).unwrap();
    let kinds: BTreeSet<_> = records_of(&node.state).into_keys().map(|key| key.kind).collect();
    let of_late =
        [RecordKind::Quotas, RecordKind::MfaDevice, RecordKind::Account, RecordKind::Rotator, RecordKind::RotationJob];
    assert!(of_late.iter().all(|kind| kinds.contains(kind)), "{kinds:?}");
    assert_eq!(rebuilt(node.state.records()).unwrap(), node.state);
}

#[test]
fn rejections_keep_the_previous_wording_while_a_downgrade_is_possible() {
    let mut node = Node::with_tenant();
    let duplicate = |node: &mut Node| node.account(tenant(), AccountChange::Create(new("AKIAOTHER")));
    for level in 1..4 {
        // The message of release 0.3.0, whose nodes store the same outcome.
        let message = "There is an account 210987654321, or there was one: an id is given once.";
        assert_eq!(refused(&duplicate(&mut node)), (ErrorCode::ResourceExists, message), "level {level}");
        node.run(Command::SetLevel(SetLevel { from: Level(level), to: Level(level + 1), held: false })).unwrap();
    }
    let outcome = duplicate(&mut node);
    let (code, message) = refused(&outcome);
    assert!(code == ErrorCode::ResourceExists && message.ends_with("Choose another ID."), "{message}");
}
