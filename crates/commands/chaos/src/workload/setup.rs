//! Creates the resources that the clients need. Nothing is created unless the caller may also delete it.

use std::time::SystemTime;

use anyhow::{Context as _, Result, anyhow};
use client::ErrorCode;
use proto::Method;
use proto::identity::v1 as iam;
use serde_json::json;
use zeroize::Zeroizing;

use super::aws::AwsClient;
use super::context::{CONTROL_TIMEOUT, Context};
use super::registers::REGISTERS;
use super::secret_call::{create_request, delete_request};
use super::target::{Failure, call};

/// The name of the user's permanent policy.
pub(super) const REGISTER_POLICY: &str = "registers";
/// The name of the policy that is granted and revoked in turn.
pub(super) const REVOKED_POLICY: &str = "revocation";

const REGISTER_ACTIONS: &[&str] =
    &["CreateSecret", "GetSecretValue", "PutSecretValue", "UpdateSecretVersionStage", "DeleteSecret"];

/// Where the workload runs.
pub(super) struct Account {
    pub(super) region: String,
    /// A secret's ARN up to its name.
    secret_arn_prefix: String,
    /// The name under which the audit trail lists the caller.
    pub(super) caller_name: String,
    /// The cluster's clock at the start of the run.
    pub(super) started: SystemTime,
    pub(super) aws: AwsClient,
}

/// The credentials of the test user, which exist only in memory. The user can access only the run's own secrets.
pub(super) struct User {
    pub(super) access_key_id: String,
    pub(super) secret_access_key: Zeroizing<String>,
}

impl Account {
    /// Returns a request that allows the test user Secrets Manager `actions` on the secrets that match `pattern`.
    pub(super) fn allow(&self, user: &str, policy: &str, actions: &[&str], pattern: &str) -> iam::PutUserPolicyRequest {
        let actions: Vec<String> = actions.iter().map(|action| format!("secretsmanager:{action}")).collect();
        let resource = format!("{}{user}/{pattern}", self.secret_arn_prefix);
        let statement = json!({"Effect": "Allow", "Action": actions, "Resource": resource});
        iam::PutUserPolicyRequest {
            user_name: user.to_owned(),
            policy_name: policy.to_owned(),
            policy_document: json!({"Version": "2012-10-17", "Statement": [statement]}).to_string(),
        }
    }
}

/// Finds the account and the region, and checks that the caller can create and delete secrets there.
pub(super) async fn find_account(context: &Context) -> Result<Account> {
    let identity = context.call_any(iam::GetCallerIdentityRequest {}).await.context("cannot reach the cluster")?;
    let name = context.secret_name("setup");
    let needs = |action| format!("the workload needs secretsmanager:{action} on {}/*", context.prefix);
    context.call_any(delete_request(&name)).await.with_context(|| needs("DeleteSecret"))?;
    let arn = create_secret(context, &name, None).await.with_context(|| needs("CreateSecret"))?;
    let versions = proto::secrets::v1::ListSecretVersionIdsRequest { secret_id: name.clone(), ..Default::default() };
    let versions = context.call_any(versions).await.with_context(|| needs("ListSecretVersionIds"))?.versions;
    let started = versions.first().and_then(|version| SystemTime::try_from(version.created_date?).ok());

    let malformed = || anyhow!("the cluster returned the malformed ARN {arn:?}");
    let region = arn.split(':').nth(3).ok_or_else(malformed)?;
    let (secret_arn_prefix, _) = arn.split_once(&name).ok_or_else(malformed)?;
    Ok(Account {
        region: region.to_owned(),
        secret_arn_prefix: secret_arn_prefix.to_owned(),
        caller_name: identity.arn.rsplit([':', '/']).next().unwrap_or_default().to_owned(),
        started: started.context("the cluster did not list the version that it had just created")?,
        aws: AwsClient::new(&context.target.ca, region)?,
    })
}

/// Creates a secret with one version, and returns its ARN.
pub(super) async fn create_secret(context: &Context, name: &str, key: Option<String>) -> Result<String, Failure> {
    context.inventory.lock().add_secret(name);
    Ok(create(context, create_request(name, context.new_version(), key)).await?.arn)
}

pub(super) async fn create_user(context: &Context, account: &Account) -> Result<User, Failure> {
    let user_name = &context.prefix;
    ensure_user_can_be_deleted(context).await?;
    context.inventory.lock().has_user = true;
    match create(context, iam::CreateUserRequest { user_name: user_name.clone(), ..Default::default() }).await {
        // An earlier attempt succeeded.
        Err(failure) if failure.code() == Some(ErrorCode::EntityAlreadyExists) => {}
        created => drop(created?),
    }
    create(context, account.allow(user_name, REGISTER_POLICY, REGISTER_ACTIONS, &format!("{REGISTERS}*"))).await?;
    let key = create(context, iam::CreateAccessKeyRequest { user_name: Some(user_name.clone()) }).await?;
    Ok(User {
        access_key_id: key.access_key.as_ref().map(|key| key.access_key_id.clone()).unwrap_or_default(),
        secret_access_key: Zeroizing::new(key.secret_access_key.clone()),
    })
}

/// Tries each cleanup request on the user before it exists. A permitted request then fails with `NoSuchEntity`.
async fn ensure_user_can_be_deleted(context: &Context) -> Result<(), Failure> {
    let name = || context.prefix.clone();
    let keys = iam::ListAccessKeysRequest { user_name: Some(name()), ..Default::default() };
    let key = iam::DeleteAccessKeyRequest { user_name: Some(name()), access_key_id: "AKIA0000000000000000".to_owned() };
    let policy = iam::DeleteUserPolicyRequest { user_name: name(), policy_name: REGISTER_POLICY.to_owned() };
    ignore_missing(context.call_any(keys).await)?;
    ignore_missing(context.call_any(key).await)?;
    ignore_missing(context.call_any(policy).await)?;
    ignore_missing(context.call_any(iam::DeleteUserRequest { user_name: name() }).await).map(drop)
}

/// Returns `None` if the IAM entity does not exist.
pub(super) fn ignore_missing<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(failure) if failure.code() == Some(ErrorCode::NoSuchEntity) => Ok(None),
        result => result.map(Some),
    }
}

/// Like [`Context::call_any`], but notes attempts that may still take effect during the cleanup.
async fn create<M: Method + Clone>(context: &Context, message: M) -> Result<M::Response, Failure> {
    let first = context.availability.lock().healthiest_slot(&context.target.nodes());
    let attempt = |number| {
        let node = context.target.node(first + number);
        let message = message.clone();
        async move {
            let result = call(&node.client, message, CONTROL_TIMEOUT).await;
            if matches!(result, Err(Failure::Unknown(_))) {
                context.inventory.lock().expect_late_creation();
            }
            Ok(result?.message)
        }
    };
    context.retry(attempt).await
}
