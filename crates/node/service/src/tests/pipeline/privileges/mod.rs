//! Privilege tiers: what the built-in policies grant, and what no policy can grant.

mod key_access;
mod read_only_access;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use api::accounts::CreateAccountInput;
use api::cluster::{AddProviderInput, ChangeKeyringInput, NewSharesInput};
use api::monitoring::GetUsageReportInput;
use policy::{Scope, Tier};
use state::{BuiltInPolicy, IdentityChange, PolicyRef};
use types::{ApiError, ErrorCode};

use crate::admin::accounts::CreateAccount;
use crate::admin::seal::ChangeKeyring;
use crate::cloudwatch::GetUsageReport;
use crate::pipeline::UseCase;
use crate::pipeline::authorize::{Action, Target, authorize_any};
use crate::pipeline::caller::Caller;
use crate::pipeline::replicated::Replicated;
use crate::secrets::CreateSecret;
use crate::secrets::messages::CreateSecretInput;
use crate::service::administration::ClusterWide;
use crate::tests::support::principals::People;
use crate::tests::support::world::{caller, home, signed, text, token};

/// Compares text with a file in `tests/golden/policies/`. `UPDATE_GOLDEN=1` rewrites the file.
fn assert_golden(name: &str, actual: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/golden/policies").join(name);
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(&path, actual).unwrap();
    }
    let is_same = std::fs::read_to_string(&path).unwrap() == actual;
    assert!(is_same, "{name} has changed. Run this test with UPDATE_GOLDEN=1, and review every grant in the diff.");
}

fn holder_of(policy: BuiltInPolicy) -> People {
    let people = People::new();
    people.change(IdentityChange::AttachPolicy { to: people.user, policy: PolicyRef::BuiltIn(policy) }).unwrap();
    people
}

fn decide(people: &People, caller: &Caller, action: Action, request: &dyn Target) -> Result<(), ApiError> {
    let mut record = people.world.pipeline.open_record(action, caller);
    let ctx = people.world.pipeline.context(caller, people.world.cluster.local_state(), &mut record).unwrap();
    authorize_any(&ctx, action, request, &mut None)
}

fn may(people: &People, action: Action) -> bool {
    decide(people, &people.ann, action, &ClusterWide).is_ok()
}

fn may_change_keyring(people: &People, caller: &Caller, input: ChangeKeyringInput) -> bool {
    decide(people, caller, Action::ChangeKeyring, &ChangeKeyring::parse(input, &home()).unwrap()).is_ok()
}

fn add_shares() -> ChangeKeyringInput {
    let shares = Some(NewSharesInput { shares: Some(2), threshold: Some(2) });
    ChangeKeyringInput { add_provider: Some(AddProviderInput { shares, ..Default::default() }), ..Default::default() }
}

fn rotate_barrier() -> ChangeKeyringInput {
    ChangeKeyringInput { rotate_barrier: Some(Default::default()), ..Default::default() }
}

fn rotate_root() -> ChangeKeyringInput {
    ChangeKeyringInput { rotate_root: Some(Default::default()), ..Default::default() }
}

#[test]
fn built_in_policies_match_golden_file() {
    let mut all = String::new();
    for policy in BuiltInPolicy::ALL {
        writeln!(all, "# {}: {}\n{}", policy.name(), policy.description(), policy.text()).unwrap();
        let first = policy.first_version();
        if first.text != policy.text() {
            writeln!(all, "# {} v1: {}\n{}", policy.name(), first.description, first.text).unwrap();
        }
    }
    assert_golden("built-in.txt", &all);
}

#[test]
fn tiers_match_golden_file() {
    let line = |name: &str, tier: Tier, is_root_only: bool| {
        format!("{name} {tier:?}{}\n", if is_root_only { ", root principal only" } else { "" })
    };
    let actions = Action::ALL.iter().map(|action| line(action.name(), action.tier(), action.is_root_only()));
    let scopes = Scope::ALL.iter().map(|scope| {
        line(&format!("{} ({})", scope.action().name(), scope.name()), scope.tier(), scope.is_root_only())
    });
    assert_golden("tiers.txt", &actions.chain(scopes).collect::<BTreeSet<_>>().into_iter().collect::<String>());
}

#[test]
fn only_administrator_access_has_a_wildcard_action() {
    for policy in BuiltInPolicy::ALL.iter().filter(|policy| **policy != BuiltInPolicy::AdministratorAccess) {
        for statement in policy.policy().statements() {
            let policy::Actions::Are(patterns) = &statement.actions else { panic!("{policy:?} has NotAction") };
            assert!(patterns.iter().all(|it| it.service.is_some() && !it.name.contains(['*', '?'])), "{policy:?}");
        }
    }
}

/// `apply` evaluates these two predicates, so nodes of different releases would diverge if either result ever changed.
#[test]
fn built_in_policies_do_not_affect_apply() {
    for policy in BuiltInPolicy::ALL {
        assert!(!policy.policy().uses_secret_attributes() && !policy.policy().uses_key_attributes(), "{policy:?}");
    }
}

#[test]
fn action_has_the_tier_of_its_most_dangerous_scope() {
    for action in Scope::ALL.iter().map(|scope| scope.action()) {
        let tiers = Scope::ALL.iter().filter(|scope| scope.action() == action).map(|scope| scope.tier());
        assert_eq!(tiers.max(), Some(action.tier()), "{action:?}");
    }
}

#[tokio::test]
async fn every_absent_operation_has_a_tier() {
    let served: BTreeSet<_> = api::ABSENT.iter().map(|operation| operation.absent.unwrap().action).collect();
    assert_eq!(Action::absent().map(Action::name).collect::<BTreeSet<_>>(), served);
    let full = holder_of(BuiltInPolicy::IAMFullAccess);
    let read_only = holder_of(BuiltInPolicy::IAMReadOnlyAccess);
    assert!(Action::absent().filter(|action| action.service() == "iam").all(|action| may(&full, action)));
    assert!(may(&read_only, Action::OnAbsent("iam:ListInstanceProfilesForRole")));
    assert!(!may(&read_only, Action::OnAbsent("iam:DeleteInstanceProfile")));
}

#[tokio::test]
async fn operator_has_no_root_tier_action() {
    let people = holder_of(BuiltInPolicy::ConclaveOperator);
    for action in Action::ALL.iter().filter(|action| action.service() == "conclave") {
        assert_eq!(may(&people, *action), action.tier() < Tier::Root, "{action:?}");
    }
    assert!(may_change_keyring(&people, &people.ann, rotate_barrier()));
    assert!(!may_change_keyring(&people, &people.ann, rotate_root()));
    assert!(!may_change_keyring(&people, &people.ann, add_shares()));
}

#[tokio::test]
async fn only_auditors_and_administrators_read_other_accounts_trails() {
    let readers = BuiltInPolicy::ALL.iter().filter(|policy| may(&holder_of(**policy), Action::DescribeEvents));
    let readers: Vec<_> = readers.copied().collect();
    assert_eq!(readers, [BuiltInPolicy::AdministratorAccess, BuiltInPolicy::ConclaveAuditor]);
}

#[tokio::test]
async fn no_policy_grants_a_way_to_root() {
    let people = holder_of(BuiltInPolicy::AdministratorAccess);
    for action in [Action::SetClientAuthority, Action::SetAuthority, Action::ResetKeyPolicy] {
        let error = decide(&people, &people.ann, action, &ClusterWide).unwrap_err();
        assert!(error.code == ErrorCode::AccessDenied && error.message.contains("only root"), "{error}");
        decide(&people, &people.world.caller, action, &ClusterWide).unwrap();
    }
    assert!(!may_change_keyring(&people, &people.ann, add_shares()));
    assert!(may_change_keyring(&people, &people.world.caller, add_shares()));
}

#[tokio::test]
async fn policy_on_an_action_covers_all_its_scopes() {
    let people = People::new();
    people.allow("conclave:ChangeKeyring", "*");
    assert!(may_change_keyring(&people, &people.ann, rotate_barrier()));
    assert!(may_change_keyring(&people, &people.ann, rotate_root()));

    let people = holder_of(BuiltInPolicy::ConclaveOperator);
    people.allow_all(r#"{"Effect":"Deny","Action":"conclave:ChangeKeyring","Resource":"*"}"#);
    assert!(!may_change_keyring(&people, &people.ann, rotate_barrier()));
}

#[tokio::test]
async fn read_only_access_reports_only_its_own_usage() {
    const TENANT: &str = "210987654321";
    for (policy, sees_tenant) in [(BuiltInPolicy::ReadOnlyAccess, false), (BuiltInPolicy::ConclaveOperator, true)] {
        let people = holder_of(policy);
        let account = CreateAccountInput { name: text("payments"), account_id: text(TENANT) };
        let created = people.world.write::<CreateAccount>(account).await.unwrap();
        let key = signed(created.access_key_id.as_str(), created.secret_access_key.expose_secret());
        let secret =
            CreateSecretInput { name: text("db"), client_request_token: text(&token("db")), ..Default::default() };
        let tenant = caller(key, "us-east-1");
        people.world.pipeline.write::<CreateSecret>(&tenant, secret).await.unwrap();
        people.world.pass_hours(2);
        let report = people.read::<GetUsageReport>(GetUsageReportInput::default()).await.unwrap();
        assert_eq!(report.groups().any(|group| group.contains(TENANT)), sees_tenant, "{policy:?}");
    }
}
