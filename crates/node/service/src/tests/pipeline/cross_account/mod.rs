//! Tests of account isolation: no access across accounts unless a policy allows it.

mod matrix;

use std::collections::BTreeSet;

use api::accounts::{CloseAccountInput, CreateAccountInput, ListAccountsInput, ReopenAccountInput};
use api::monitoring::PutCompositeAlarmInput;
use api::topics::CreateTopicInput;
use types::{ApiError, ErrorCode, Plaintext};

use crate::admin::accounts::{CloseAccount, CreateAccount, ListAccounts, ReopenAccount};
use crate::iam::messages::{
    AttachUserPolicyInput, BindCertificateInput, CreateAccessKeyInput, CreateGroupInput,
    CreateOpenIDConnectProviderInput, CreatePolicyInput, CreateRoleInput, CreateUserInput, CreateVirtualMFADeviceInput,
    DeleteUserPolicyInput, GetPolicyInput, ListEntitiesForPolicyInput, ListPoliciesInput, PutUserPolicyInput,
};
use crate::kms::messages::{
    CreateAliasInput, CreateGrantInput, CreateKeyInput, DecryptInput, DisableKeyInput, EncryptInput, PutKeyPolicyInput,
    ReEncryptInput, RetireGrantInput,
};
use crate::pipeline::authorize::{Action, authorize};
use crate::pipeline::caller::Caller;
use crate::pipeline::{Read, Write};
use crate::rotation::messages::{CreateRotatorInput, ListRotatorsInput};
use crate::rotation::rotators::{CreateRotator, ListRotators};
use crate::secrets::messages::{
    BatchGetSecretValueInput, CreateSecretInput, DeleteResourcePolicyInput, DescribeSecretInput, GetSecretValueInput,
    ListSecretsInput, PutResourcePolicyInput, PutSecretValueInput, RotateSecretInput, TagInput,
};
use crate::tests::kms::signing;
use crate::tests::secrets::key_permissions::built_in;
use crate::tests::support::world::{World, caller, certificate, signed, text, token};
use crate::{cloudwatch, iam, kms, secrets};

const TENANT: &str = "210987654321";
const CROSS_ACCOUNT_DEFAULT_KEY: &str = "You can't access a secret from a different AWS account if you encrypt the secret \
                                  with the default KMS service key.";
const ADMINISTRATOR: &str = "arn:aws:iam::aws:policy/AdministratorAccess";

/// One resource of every kind that a request can refer to.
#[derive(Clone, Default)]
struct TenantResources {
    secret: String,
    key: String,
    key_id: String,
    alias: String,
    alias_arn: String,
    grant: String,
    grant_token: String,
    ciphertext: Vec<u8>,
    user: String,
    user_arn: String,
    group: String,
    role: String,
    policy: String,
    policy_name: String,
    access_key: String,
    mfa_device: String,
    provider: String,
    certificate: String,
    /// Name of both an alarm and a topic.
    alarm: String,
    topic: String,
}

impl TenantResources {
    /// Removes the caller-supplied names from a response, leaving only new information.
    fn without_names(&self, response: &str) -> String {
        let mut names: Vec<(&String, &str)> = vec![
            (&self.secret, "SECRET"),
            (&self.key, "KEY"),
            (&self.key_id, "KEY-ID"),
            (&self.alias, "ALIAS"),
            (&self.alias_arn, "ALIAS-ARN"),
            (&self.grant, "GRANT"),
            (&self.user, "USER"),
            (&self.user_arn, "USER-ARN"),
            (&self.group, "GROUP"),
            (&self.role, "ROLE"),
            (&self.policy, "POLICY"),
            (&self.policy_name, "POLICY-NAME"),
            (&self.access_key, "ACCESS-KEY"),
            (&self.mfa_device, "MFA-DEVICE"),
            (&self.provider, "PROVIDER"),
            (&self.certificate, "CERTIFICATE"),
            (&self.alarm, "ALARM"),
        ];
        names.sort_by_key(|(name, _)| std::cmp::Reverse(name.len()));
        names
            .into_iter()
            .fold(response.to_owned(), |response, (name, stands_for)| response.replace(name.as_str(), stands_for))
    }

    /// Returns well-formed names of nonexistent resources.
    fn nonexistent(&self, ciphertext: Vec<u8>, grant_token: String) -> Self {
        let none = "00000000-0000-4000-8000-000000000000";
        Self {
            secret: format!("{}-Zz9Zz9", &self.secret[..self.secret.len() - 7]),
            key: self.key.replace(&self.key_id, none),
            key_id: none.to_owned(),
            alias: "alias/nil".to_owned(),
            alias_arn: self.alias_arn.replace("alias/app", "alias/nil"),
            grant: "0".repeat(self.grant.len()),
            grant_token,
            ciphertext,
            user: "zoro".to_owned(),
            user_arn: self.user_arn.replace("anna", "zoro"),
            group: "nogrp".to_owned(),
            role: "norol".to_owned(),
            policy: self.policy.replace("thepolicy", "nopolicy_"),
            policy_name: "nopolicy_".to_owned(),
            access_key: format!("AKIA{}", "Z".repeat(16)),
            mfa_device: self.mfa_device.replace("phone", "nodev"),
            provider: self.provider.replace("idp.example", "nop.example"),
            certificate: "spiffe://corp/nobody".to_owned(),
            alarm: "nosiren".to_owned(),
            topic: self.topic.replace(&self.alarm, "nosiren"),
        }
    }
}

/// Two accounts in one cluster.
struct Tenants {
    world: World,
    tenant: Caller,
}

impl Tenants {
    async fn new() -> Self {
        let world = World::new();
        let input = CreateAccountInput { name: text("payments"), account_id: text(TENANT) };
        let created = world.write::<CreateAccount>(input).await.unwrap();
        assert_eq!(created.account_id.to_string(), TENANT);
        let tenant = by_key(created.access_key_id.as_str(), &created.secret_access_key);
        Self { world, tenant }
    }

    async fn read<U: Read>(&self, caller: &Caller, input: U::Input) -> Result<U::Output, ApiError> {
        self.world.pipeline.read::<U>(caller, input).await.map(|response| response.output)
    }

    async fn write<U: Write>(&self, caller: &Caller, input: U::Input) -> Result<U::Output, ApiError> {
        self.world.pipeline.write::<U>(caller, input).await.map(|response| response.output)
    }

    /// Creates a user with this policy statement.
    async fn user(&self, root: &Caller, name: &str, statement: &str) -> Caller {
        let user_name = text(name);
        let new = CreateUserInput { user_name: user_name.clone(), tags: tags(), ..Default::default() };
        self.write::<iam::CreateUser>(root, new).await.unwrap();
        let policy_document = Some(format!(r#"{{"Version":"2012-10-17","Statement":{{{statement}}}}}"#));
        let policy = PutUserPolicyInput { user_name: user_name.clone(), policy_name: text("own"), policy_document };
        self.write::<iam::PutUserPolicy>(root, policy).await.unwrap();
        let key = self.write::<iam::CreateAccessKey>(root, CreateAccessKeyInput { user_name }).await.unwrap();
        by_key(key.access_key.access_key_id.as_str(), &key.secret_access_key)
    }

    async fn secret(&self, root: &Caller, name: &str, key: Option<String>) -> String {
        let input = CreateSecretInput {
            name: text(name),
            client_request_token: text(&token("made")),
            secret_string: crate::tests::support::world::bytes("value"),
            kms_key_id: key,
            tags: tags(),
            ..Default::default()
        };
        self.write::<secrets::CreateSecret>(root, input).await.unwrap().arn.to_string()
    }

    async fn key(&self, root: &Caller) -> (String, String) {
        let input = CreateKeyInput { tags: tags(), ..Default::default() };
        let created = self.write::<kms::CreateKey>(root, input).await.unwrap().key_metadata;
        (created.key_id, created.arn)
    }

    async fn share_secret(&self, root: &Caller, secret: &str, to: &str) {
        let policy = format!(
            r#"{{"Version":"2012-10-17","Statement":{{"Effect":"Allow","Principal":{{"AWS":"{to}"}},"Action":"secretsmanager:*","Resource":"*"}}}}"#
        );
        let input =
            PutResourcePolicyInput { secret_id: text(secret), resource_policy: Some(policy), ..Default::default() };
        self.write::<secrets::PutResourcePolicy>(root, input).await.unwrap();
    }

    async fn share_key(&self, root: &Caller, key: &str, owner: &str, to: &str) {
        let statement = |principal: &str| {
            format!(r#"{{"Effect":"Allow","Principal":{{"AWS":"{principal}"}},"Action":"kms:*","Resource":"*"}}"#)
        };
        let policy =
            Some(format!(r#"{{"Version":"2012-10-17","Statement":[{},{}]}}"#, statement(owner), statement(to)));
        let input = PutKeyPolicyInput { key_id: text(key), policy, ..Default::default() };
        self.write::<kms::PutKeyPolicy>(root, input).await.unwrap();
    }

    async fn get(&self, caller: &Caller, secret: &str) -> Result<String, ApiError> {
        let input = GetSecretValueInput { secret_id: text(secret), ..Default::default() };
        let value = self.read::<secrets::GetSecretValue>(caller, input).await?.value;
        Ok(String::from_utf8(value.plaintext().expose_secret().to_vec()).unwrap())
    }

    /// Creates one resource of every kind in the account of `root`.
    async fn create_resources(&self, root: &Caller) -> TenantResources {
        let secret = self.secret(root, "shared", None).await;
        let (key_id, key) = self.key(root).await;
        let alias = "alias/app".to_owned();
        let named = CreateAliasInput { alias_name: Some(alias.clone()), target_key_id: text(&key_id) };
        self.write::<kms::CreateAlias>(root, named).await.unwrap();
        let alias_arn = format!("{}{alias}", key.strip_suffix(&format!("key/{key_id}")).unwrap());
        self.user(root, "anna", r#""Effect":"Allow","Action":"*","Resource":"*""#).await;
        let account = key.split(':').nth(4).unwrap().to_owned();
        let user_arn = format!("arn:aws:iam::{account}:user/anna");
        let grant = CreateGrantInput {
            key_id: text(&key_id),
            grantee_principal: Some(user_arn.clone()),
            retiring_principal: Some(user_arn.clone()),
            operations: Some(vec!["Decrypt".to_owned()]),
            ..Default::default()
        };
        let grant = self.write::<kms::CreateGrant>(root, grant).await.unwrap();
        let encrypt = EncryptInput {
            key_id: text(&key_id),
            plaintext: crate::tests::support::world::bytes("v"),
            ..Default::default()
        };
        let ciphertext = self.read::<kms::Encrypt>(root, encrypt).await.unwrap().ciphertext_blob;
        let group = CreateGroupInput { group_name: text("agrop"), ..Default::default() };
        self.write::<iam::CreateGroup>(root, group).await.unwrap();
        let trust = format!(
            r#"{{"Statement":{{"Effect":"Allow","Principal":{{"AWS":"{account}"}},"Action":"sts:AssumeRole"}}}}"#
        );
        let role = CreateRoleInput {
            role_name: text("arole"),
            assume_role_policy_document: Some(trust),
            tags: tags(),
            ..Default::default()
        };
        self.write::<iam::CreateRole>(root, role).await.unwrap();
        let policy = CreatePolicyInput {
            policy_name: text("thepolicy"),
            policy_document: text(
                r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#,
            ),
            tags: tags(),
            ..Default::default()
        };
        let policy = self.write::<iam::CreatePolicy>(root, policy).await.unwrap().policy.arn;
        let access_key = CreateAccessKeyInput { user_name: text("anna") };
        let access_key = self.write::<iam::CreateAccessKey>(root, access_key).await.unwrap();
        let device =
            CreateVirtualMFADeviceInput { virtual_mfa_device_name: text("phone"), tags: tags(), ..Default::default() };
        let device = self.write::<iam::CreateVirtualMFADevice>(root, device).await.unwrap();
        let provider = CreateOpenIDConnectProviderInput {
            url: text("https://idp.example"),
            // With static keys, no operation connects to the provider.
            keys: text(
                r#"{"keys":[{"kty":"OKP","kid":"one","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#,
            ),
            client_id_list: Some(vec!["app".to_owned()]),
            tags: tags(),
            ..Default::default()
        };
        let provider = self.write::<iam::CreateOpenIDConnectProvider>(root, provider).await.unwrap();
        let certificate = format!("spiffe://corp/{account}");
        let bound = BindCertificateInput {
            certificate_uri: Some(certificate.clone()),
            user_name: text("anna"),
            ..Default::default()
        };
        self.write::<iam::BindCertificate>(root, bound).await.unwrap();
        let alarm = "a-siren".to_owned();
        let topic = format!("arn:aws:sns:us-east-1:{account}:a-siren");
        let rule = PutCompositeAlarmInput {
            alarm_name: text(&alarm),
            alarm_rule: text("TRUE"),
            tags: tags(),
            ..Default::default()
        };
        self.write::<cloudwatch::PutCompositeAlarm>(root, rule).await.unwrap();
        let named = CreateTopicInput { name: text(&alarm), tags: tags(), ..Default::default() };
        self.write::<cloudwatch::CreateTopic>(root, named).await.unwrap();
        TenantResources {
            alarm,
            topic,
            secret,
            key,
            key_id,
            alias,
            alias_arn,
            grant: grant.grant_id,
            grant_token: grant.grant_token,
            ciphertext,
            user: "anna".to_owned(),
            user_arn,
            group: "agrop".to_owned(),
            role: "arole".to_owned(),
            policy,
            policy_name: "thepolicy".to_owned(),
            access_key: access_key.access_key.access_key_id.as_str().to_owned(),
            mfa_device: device.serial_number,
            provider: provider.open_id_connect_provider_arn,
            certificate,
        }
    }
}

fn by_key(id: &str, secret: &Plaintext) -> Caller {
    caller(signed(id, secret.expose_secret()), "us-east-1")
}

fn tags() -> Option<Vec<TagInput>> {
    Some(vec![TagInput { key: text("team"), value: text("blue") }])
}

fn code<T>(response: Result<T, ApiError>) -> Option<ErrorCode> {
    response.err().map(|error| error.code)
}

/// Three callers from another account run every operation against an existing resource and a missing one.
#[tokio::test]
async fn foreign_resources_are_indistinguishable_from_missing() {
    // Ciphertexts and grant tokens from another cluster are meaningless in this one.
    let elsewhere = Tenants::new().await;
    for tenant_asks in [true, false] {
        let tenants = Tenants::new().await;
        let (owner, outsider) = match tenant_asks {
            true => (&tenants.world.caller, &tenants.tenant),
            false => (&tenants.tenant, &tenants.world.caller),
        };
        let there = tenants.create_resources(owner).await;
        let unknown =
            elsewhere.create_resources(if tenant_asks { &elsewhere.world.caller } else { &elsewhere.tenant }).await;
        let nowhere = there.nonexistent(unknown.ciphertext, unknown.grant_token);
        let all = r#""Effect":"Allow","Action":"*","Resource":"*""#;
        let of_the_blue = format!(r#"{all},"Condition":{{"StringEquals":{{"aws:ResourceTag/team":"blue"}}}}"#);
        let mallory = tenants.user(outsider, "mallory", all).await;
        let tom = tenants.user(outsider, "tom", &of_the_blue).await;
        let mut called = BTreeSet::new();
        for (who, caller) in [("root", outsider), ("mallory", &mallory), ("tom", &tom)] {
            let of_there = matrix::call_all(&tenants.world, caller, &there).await;
            let of_nowhere = matrix::call_all(&tenants.world, caller, &nowhere).await;
            assert_eq!(of_there.len(), of_nowhere.len());
            for ((operation, there_response), (_, nowhere_response)) in of_there.iter().zip(&of_nowhere) {
                let one = there.without_names(there_response);
                let other = nowhere.without_names(nowhere_response);
                assert_eq!(one, other, "{operation} by {who}, tenant asks: {tenant_asks}");
                called.insert(*operation);
            }
        }
        called.extend(matrix::NAMELESS);
        let all: BTreeSet<_> = crate::operations::OPERATIONS.iter().copied().collect();
        assert_eq!(called, all, "the table must list the resources of every operation");
        // The resources are unchanged.
        assert_eq!(tenants.get(owner, &there.secret).await.unwrap(), "value");
        assert_eq!(
            tenants.world.state().monitoring().all_alarms().filter(|alarm| alarm.settings.actions_enabled).count(),
            1
        );
    }
}

#[tokio::test]
async fn names_and_listings_are_per_account() {
    let tenants = Tenants::new().await;
    let first = &tenants.world.caller;
    let tenant = &tenants.tenant;
    let arns = [tenants.secret(first, "same", None).await, tenants.secret(tenant, "same", None).await];
    assert!(arns[1].contains(TENANT) && !arns[0].contains(TENANT));
    for (caller, arn) in [first, tenant].into_iter().zip(&arns) {
        let listed = tenants.read::<secrets::ListSecrets>(caller, ListSecretsInput::default()).await.unwrap().secrets;
        assert_eq!(listed.iter().map(|secret| secret.arn.to_string()).collect::<Vec<_>>(), [arn.as_str()]);
        let found = BatchGetSecretValueInput {
            filters: Some(vec![secrets::messages::FilterInput {
                key: text("name"),
                values: Some(vec!["same".to_owned()]),
            }]),
            ..Default::default()
        };
        let found = tenants.read::<secrets::BatchGetSecretValue>(caller, found).await.unwrap();
        assert_eq!((found.secret_values.len(), found.errors.len()), (1, 0));
        assert_eq!(found.secret_values[0].arn.as_str(), arn);
    }
}

#[tokio::test]
async fn cross_account_read_follows_resource_policy() {
    let tenants = Tenants::new().await;
    let owner = &tenants.world.caller;
    let outsider = &tenants.tenant;
    let (_, key) = tenants.key(owner).await;
    let secret = tenants.secret(owner, "shared", Some(key.clone())).await;
    let reader = tenants
        .user(outsider, "reader", r#""Effect":"Allow","Action":["secretsmanager:*","kms:*"],"Resource":"*""#)
        .await;
    let idle = tenants.user(outsider, "idle", r#""Effect":"Allow","Action":"iam:*","Resource":"*""#).await;
    let missing = tenants.get(&reader, &secret).await.unwrap_err();
    assert_eq!(missing, ApiError::secret_not_found());

    tenants.share_secret(owner, &secret, TENANT).await;
    // The key policy must allow the access too.
    let rejected = tenants.get(&reader, &secret).await.unwrap_err();
    assert_eq!((rejected.code, &*rejected.message), (ErrorCode::AccessDenied, "Access to KMS is not allowed"));
    tenants.share_key(owner, &key, "123456789012", TENANT).await;
    for caller in [&reader, outsider] {
        assert_eq!(tenants.get(caller, &secret).await.unwrap(), "value");
        let named = BatchGetSecretValueInput { secret_id_list: Some(vec![secret.clone()]), ..Default::default() };
        let batch = tenants.read::<secrets::BatchGetSecretValue>(caller, named).await.unwrap();
        assert_eq!((batch.secret_values.len(), batch.errors.len()), (1, 0));
    }
    // Both accounts must allow the access, and the secret must be named by its full ARN.
    assert_eq!(code(tenants.get(&idle, &secret).await), Some(ErrorCode::AccessDenied));
    for short in ["shared", &secret[..secret.len() - 7]] {
        assert_eq!(tenants.get(&reader, short).await.unwrap_err(), missing, "{short}");
    }
    let put = |value: &str| PutSecretValueInput {
        secret_id: text(&secret),
        client_request_token: text(&token(value)),
        secret_string: crate::tests::support::world::bytes(value),
        ..Default::default()
    };
    tenants.write::<secrets::PutSecretValue>(&reader, put("theirs")).await.unwrap();
    assert_eq!(tenants.get(owner, "shared").await.unwrap(), "theirs");

    // A write that was authorized under the policy is authorized again once the policy is deleted.
    let target = tenants.world.state().secret_by_arn(&types::SecretArn::from_stored(&secret)).unwrap().arn.clone();
    tenants.world.before_next_proposal(move |cluster| {
        cluster.commit(state::Command::DeleteResourcePolicy(state::DeleteResourcePolicy { target })).unwrap();
    });
    let late = tenants.write::<secrets::PutSecretValue>(&reader, put("late")).await;
    assert_eq!(late.unwrap_err(), missing);
    assert_eq!(tenants.get(&reader, &secret).await.unwrap_err(), missing);
    assert_eq!(tenants.get(owner, "shared").await.unwrap(), "theirs");
}

#[tokio::test]
async fn default_key_denies_cross_account_use() {
    let tenants = Tenants::new().await;
    let owner = &tenants.tenant;
    let outsider = &tenants.world.caller;
    let secret = tenants.secret(owner, "shared", None).await;
    tenants.share_secret(owner, &secret, "123456789012").await;
    let put = PutSecretValueInput {
        secret_id: text(&secret),
        client_request_token: text(&token("other")),
        secret_string: crate::tests::support::world::bytes("other"),
        ..Default::default()
    };
    let put = tenants.write::<secrets::PutSecretValue>(outsider, put).await.map(drop);
    for rejected in [tenants.get(outsider, &secret).await.map(drop), put] {
        let rejected = rejected.unwrap_err();
        assert_eq!((rejected.code, &*rejected.message), (ErrorCode::InvalidRequest, CROSS_ACCOUNT_DEFAULT_KEY));
    }
    let described = DescribeSecretInput { secret_id: text(&secret) };
    tenants.read::<secrets::DescribeSecret>(outsider, described).await.unwrap();
    let policy = DeleteResourcePolicyInput { secret_id: text(&secret), ..Default::default() };
    tenants.write::<secrets::DeleteResourcePolicy>(outsider, policy).await.unwrap();
    assert_eq!(tenants.get(outsider, &secret).await.unwrap_err(), ApiError::secret_not_found());
}

#[tokio::test]
async fn foreign_key_is_usable_but_not_administrable() {
    let tenants = Tenants::new().await;
    let owner = &tenants.world.caller;
    let outsider = &tenants.tenant;
    let (_, shared) = tenants.key(owner).await;
    let (_, own) = tenants.key(outsider).await;
    tenants.share_key(owner, &shared, "123456789012", TENANT).await;
    let encrypt = EncryptInput {
        key_id: text(&shared),
        plaintext: crate::tests::support::world::bytes("v"),
        ..Default::default()
    };
    let created = tenants.read::<kms::Encrypt>(outsider, encrypt).await.unwrap();
    assert_eq!(created.key_id, shared);
    let decrypt = || DecryptInput { ciphertext_blob: Some(created.ciphertext_blob.clone()), ..Default::default() };
    assert_eq!(tenants.read::<kms::Decrypt>(outsider, decrypt()).await.unwrap().key_id, shared);
    let again = ReEncryptInput {
        ciphertext_blob: Some(created.ciphertext_blob.clone()),
        destination_key_id: text(&own),
        ..Default::default()
    };
    let moved = tenants.read::<kms::ReEncrypt>(outsider, again).await.unwrap();
    assert_eq!((moved.source_key_id, moved.key_id), (shared.clone(), own));
    let disable = || DisableKeyInput { key_id: text(&shared) };
    assert_eq!(code(tenants.write::<kms::DisableKey>(outsider, disable()).await), Some(ErrorCode::NotFound));

    tenants.share_key(owner, &shared, "123456789012", "123456789012").await;
    assert_eq!(code(tenants.read::<kms::Decrypt>(outsider, decrypt()).await), Some(ErrorCode::InvalidCiphertext));
}

#[tokio::test]
async fn only_the_named_foreign_principal_retires_a_grant_by_token() {
    let tenants = Tenants::new().await;
    let owner = &tenants.world.caller;
    let (_, key) = tenants.key(owner).await;
    let may_retire = r#""Effect":"Allow","Action":"kms:RetireGrant","Resource":"*""#;
    let boss = tenants.user(&tenants.tenant, "boss", may_retire).await;
    let other = tenants.user(&tenants.tenant, "other", may_retire).await;
    let grant = async || {
        let input = CreateGrantInput {
            key_id: text(&key),
            grantee_principal: Some(format!("arn:aws:iam::{TENANT}:user/other")),
            retiring_principal: Some(format!("arn:aws:iam::{TENANT}:user/boss")),
            operations: Some(vec!["Decrypt".to_owned()]),
            ..Default::default()
        };
        tenants.write::<kms::CreateGrant>(owner, input).await.unwrap().grant_token
    };
    let retire = async |caller: &Caller, token: &str| {
        let input = RetireGrantInput { grant_token: text(token), ..Default::default() };
        code(tenants.write::<kms::RetireGrant>(caller, input).await)
    };
    let token = grant().await;
    assert_eq!(retire(&other, &token).await, Some(ErrorCode::InvalidGrantToken));
    assert_eq!(retire(&boss, &token.replace("123456789012", TENANT)).await, Some(ErrorCode::InvalidGrantToken));
    assert_eq!(retire(&boss, &token).await, None);
    assert_eq!(retire(owner, &token).await, Some(ErrorCode::NotFound));

    // Earlier releases issue tokens without the account.
    assert_eq!(retire(owner, grant().await.split_once('.').unwrap().1).await, None);
}

#[tokio::test]
async fn built_in_policy_attachments_are_listed_per_account() {
    let tenants = Tenants::new().await;
    let first = &tenants.world.caller;
    let tenant = &tenants.tenant;
    tenants.user(first, "anna", r#""Effect":"Allow","Action":"*","Resource":"*""#).await;
    let attach = AttachUserPolicyInput { user_name: text("anna"), policy_arn: text(ADMINISTRATOR) };
    tenants.write::<iam::AttachUserPolicy>(first, attach).await.unwrap();
    for (caller, count) in [(first, 1), (tenant, 0)] {
        let holders = ListEntitiesForPolicyInput { policy_arn: text(ADMINISTRATOR), ..Default::default() };
        let holders = tenants.read::<iam::ListEntitiesForPolicy>(caller, holders).await.unwrap().holders;
        let shown = GetPolicyInput { policy_arn: text(ADMINISTRATOR) };
        let shown = tenants.read::<iam::GetPolicy>(caller, shown).await.unwrap().policy;
        let attached = ListPoliciesInput { only_attached: Some(true), ..Default::default() };
        let attached = tenants.read::<iam::ListPolicies>(caller, attached).await.unwrap().policies;
        assert_eq!((holders.len(), shown.attachment_count, attached.len()), (count, count, count));
    }
}

#[tokio::test]
async fn tenant_cannot_bind_foreign_certificates() {
    let tenants = Tenants::new().await;
    let bind = async |caller: &Caller, uri: String| {
        let input = BindCertificateInput { certificate_uri: Some(uri), ..Default::default() };
        code(tenants.write::<iam::BindCertificate>(caller, input).await)
    };
    for uri in ["spiffe://corp/ns/web/sa/web", "spiffe://corp/123456789012/web", "spiffe://corp/210987654321x/web"] {
        assert_eq!(bind(&tenants.tenant, uri.to_owned()).await, Some(ErrorCode::InvalidInput), "{uri}");
    }
    assert_eq!(bind(&tenants.world.caller, "spiffe://corp/ns/web/sa/web".to_owned()).await, None);
    // The account's root has one binding from the start.
    for number in 1..types::limits::TENANT_CERTIFICATE_BINDINGS {
        assert_eq!(bind(&tenants.tenant, format!("spiffe://corp/{TENANT}/{number}")).await, None);
    }
    let one_more = format!("spiffe://corp/{TENANT}/more");
    assert_eq!(bind(&tenants.tenant, one_more).await, Some(ErrorCode::LimitExceeded));
    assert_eq!(bind(&tenants.world.caller, "spiffe://corp/more".to_owned()).await, None);
}

#[tokio::test]
async fn tenant_uses_only_rotators_assigned_to_it() {
    let tenants = Tenants::new().await;
    let first = &tenants.world.caller;
    let tenant = &tenants.tenant;
    let master = tenants.secret(first, "master", None).await;
    let create = async |caller: &Caller, account: Option<&str>, masters: &[&String]| {
        let master_secrets = masters.iter().map(|&arn| arn.clone()).collect();
        let input = CreateRotatorInput { account_id: account.and_then(text), ..built_in("pg", master_secrets) };
        tenants.write::<CreateRotator>(caller, input).await
    };
    let operator = r#""Effect":"Allow","Action":"conclave:*","Resource":"*""#;
    let operator = tenants.user(first, "operator", operator).await;
    assert_eq!(code(create(tenant, None, &[]).await), Some(ErrorCode::AccessDenied));
    // A caller that cannot read a secret cannot hand it to a rotator either.
    assert_eq!(code(create(&operator, Some(TENANT), &[&master]).await), Some(ErrorCode::AccessDenied));
    assert_eq!(code(create(first, Some("999999999999"), &[]).await), Some(ErrorCode::ResourceNotFound));
    let own = tenants.secret(tenant, "own", None).await;
    let arn = create(&operator, Some(TENANT), &[&own]).await.unwrap().arn;
    assert!(arn.contains(TENANT), "{arn}");

    let listed = async |caller: &Caller, account: Option<&str>| {
        let listed =
            tenants.read::<ListRotators>(caller, ListRotatorsInput { account_id: account.and_then(text) }).await;
        listed.map(|listed| listed.rotators.len()).map_err(|error| error.code)
    };
    assert_eq!((listed(first, None).await, listed(first, Some(TENANT)).await), (Ok(0), Ok(1)));
    let of_first = listed(tenant, Some("123456789012")).await;
    assert_eq!((listed(tenant, None).await, of_first), (Ok(1), Err(ErrorCode::ResourceNotFound)));

    let rotate = async |caller: &Caller, secret: &str| {
        let input = RotateSecretInput {
            secret_id: text(secret),
            client_request_token: text(&token("rotate")),
            rotation_lambda_arn: text(&arn),
            ..Default::default()
        };
        code(tenants.write::<crate::rotation::rotate_secret::RotateSecret>(caller, input).await)
    };
    assert_eq!(rotate(tenant, &own).await, None);
    assert_eq!(rotate(first, &master).await, Some(ErrorCode::AccessDenied));
}

#[tokio::test]
async fn cross_account_read_is_audited_in_both_accounts() {
    let tenants = Tenants::new().await;
    let first = &tenants.world.caller;
    let tenant = &tenants.tenant;
    let (_, key) = tenants.key(tenant).await;
    tenants.share_key(tenant, &key, TENANT, "123456789012").await;
    let secret = tenants.secret(tenant, "shared", Some(key)).await;
    assert!(tenants.get(first, &secret).await.is_err());
    let denied = tenants.world.trail.records().pop().unwrap().record;
    assert_eq!(denied.account.map(|account| account.to_string()).as_deref(), Some("123456789012"));

    tenants.share_secret(tenant, &secret, "123456789012").await;
    tenants.get(first, &secret).await.unwrap();
    let records = tenants.world.trail.records();
    let [.., own, of_owner] = &records[..] else { panic!("{records:?}") };
    let own = &own.record;
    let of_owner = &of_owner.record;
    assert_eq!(of_owner.account.map(|account| account.to_string()).as_deref(), Some(TENANT));
    assert_eq!((of_owner.actor.kind, of_owner.actor.name.as_ref()), (audit::ActorKind::OtherAccount, None));
    assert!(own.shared_id.is_some() && own.shared_id == of_owner.shared_id);
    assert_eq!(of_owner.actor.account, own.account);
    let policies = [own, of_owner].map(|record| record.decision.as_ref().and_then(|decision| decision.policy.as_ref()));
    assert!(policies.iter().any(Option::is_none), "an account sees the other account's policy: {policies:?}");
}

#[tokio::test]
async fn accessible_search_stays_in_own_account() {
    let tenants = Tenants::new().await;
    let first = &tenants.world.caller;
    let tenant = &tenants.tenant;
    let shared = tenants.secret(first, "shared", None).await;
    tenants.share_secret(first, &shared, TENANT).await;
    tenants.secret(tenant, "own", None).await;
    let all = r#""Effect":"Allow","Action":"secretsmanager:DescribeSecret","Resource":"*""#;
    let anna = tenants.user(tenant, "anna", all).await;
    let input = api::console::SearchSecretsInput { accessible_only: Some(true), ..Default::default() };
    let found = tenants.read::<secrets::SearchSecrets>(&anna, input).await.unwrap();
    assert_eq!(found.secrets.iter().map(|row| row.secret.name.as_str()).collect::<Vec<_>>(), ["own"]);
}

#[tokio::test]
async fn only_first_account_administers_cluster() {
    let tenants = Tenants::new().await;
    let all = r#""Effect":"Allow","Action":"*","Resource":"*""#;
    let anna = tenants.user(&tenants.world.caller, "anna", all).await;
    let mallory = tenants.user(&tenants.tenant, "mallory", all).await;
    let published = crate::pipeline::replicated::Replicated::local_state(&tenants.world.cluster);
    for (caller, is_let) in [(&tenants.world.caller, true), (&anna, true), (&tenants.tenant, false), (&mallory, false)]
    {
        let mut record = tenants.world.pipeline.open_record(Action::ListQuotas, caller);
        let ctx = tenants.world.pipeline.context(caller, published.clone(), &mut record).unwrap();
        let request = crate::admin::quotas::ListQuotasRequest;
        for action in Action::ALL.iter().filter(|action| action.name().starts_with("conclave:")) {
            // Choosing the consistency of one's own reads is not administration, nor is viewing one's own rotators or
            // usage.
            let is_of_each_account = matches!(
                action,
                Action::LeaseRead
                    | Action::StaleRead
                    | Action::ListRotators
                    | Action::DescribeUsage
                    | Action::ExplainOwnAccess
                    | Action::PreviewSchedule
            );
            let is_root = std::ptr::eq(caller, &tenants.world.caller);
            let is_let = (is_let && (is_root || !action.is_root_only())) || is_of_each_account;
            assert_eq!(authorize(&ctx, *action, &request, &mut None).is_ok(), is_let, "{action:?}");
        }
    }
    let account_id = || text(TENANT);
    let close = CloseAccountInput { account_id: account_id(), window_in_days: None };
    assert_eq!(code(tenants.write::<CloseAccount>(&tenants.tenant, close).await), Some(ErrorCode::AccessDenied));
    let new = CreateAccountInput { name: text("mine"), account_id: None };
    assert_eq!(code(tenants.write::<CreateAccount>(&mallory, new).await), Some(ErrorCode::AccessDenied));
}

#[tokio::test]
async fn closed_account_is_inaccessible_until_reopened() {
    let tenants = Tenants::new().await;
    let first = &tenants.world.caller;
    let tenant = &tenants.tenant;
    let (_, key) = tenants.key(tenant).await;
    tenants.share_key(tenant, &key, TENANT, "123456789012").await;
    let secret = tenants.secret(tenant, "shared", Some(key)).await;
    tenants.share_secret(tenant, &secret, "123456789012").await;
    let user = tenants.user(tenant, "anna", r#""Effect":"Allow","Action":"*","Resource":"*""#).await;
    assert_eq!(tenants.get(first, &secret).await.unwrap(), "value");
    let uri = format!("spiffe://corp/{TENANT}/payments");
    let bound = BindCertificateInput { certificate_uri: text(&uri), user_name: text("anna"), ..Default::default() };
    tenants.write::<iam::BindCertificate>(tenant, bound).await.unwrap();
    let certified = caller(certificate(&uri), "us-east-1");
    assert_eq!(tenants.get(&certified, "shared").await.unwrap(), "value");

    let close = CloseAccountInput { account_id: text(TENANT), window_in_days: Some(7) };
    let closed = tenants.write::<CloseAccount>(first, close).await.unwrap();
    assert_eq!((closed.status, closed.window_ends.is_some()), ("CLOSED", true));
    for caller in [tenant, &user] {
        assert_eq!(code(tenants.get(caller, "shared").await), Some(ErrorCode::UnrecognizedClient));
    }
    // The error does not suggest binding the certificate, which would not help.
    assert_eq!(tenants.get(&certified, "shared").await.unwrap_err(), ApiError::from(ErrorCode::UnrecognizedClient));
    assert_eq!(tenants.get(first, &secret).await.unwrap_err(), ApiError::secret_not_found());
    let listed = tenants.read::<ListAccounts>(first, ListAccountsInput::default()).await.unwrap();
    assert_eq!(listed.accounts, [closed]);

    let reopen = ReopenAccountInput { account_id: text(TENANT) };
    assert_eq!(tenants.write::<ReopenAccount>(first, reopen).await.unwrap().status, "OPEN");
    for caller in [tenant, &user] {
        assert_eq!(tenants.get(caller, "shared").await.unwrap(), "value");
    }
    assert_eq!(tenants.get(first, &secret).await.unwrap(), "value");
    let gone = DeleteUserPolicyInput { user_name: text("anna"), policy_name: text("own") };
    tenants.write::<iam::DeleteUserPolicy>(tenant, gone).await.unwrap();
    assert_eq!(code(tenants.get(&user, "shared").await), Some(ErrorCode::AccessDenied));
}

#[tokio::test]
async fn signing_and_hmac_keys_are_usable_across_accounts_only_if_shared() {
    let tenants = Tenants::new().await;
    let owner = &tenants.tenant;
    let outsider = &tenants.world.caller;
    let create = async |spec| tenants.write::<kms::CreateKey>(owner, signing::create_input(spec)).await.unwrap();
    let key = create("ECC_NIST_P384").await.key_metadata;
    let hmac = create("HMAC_256").await.key_metadata;
    let signature = tenants.read::<kms::Sign>(owner, signing::sign_input(&key)).await.unwrap().signature;
    let mac = tenants.read::<kms::GenerateMac>(owner, signing::mac_input(&hmac)).await.unwrap().mac;
    let allowed = async || {
        let verify = signing::verify_input(signing::sign_input(&key), signature.expose_secret());
        let verify_mac = signing::verify_mac_input(signing::mac_input(&hmac), mac.expose_secret());
        [
            tenants.read::<kms::Sign>(outsider, signing::sign_input(&key)).await.is_ok(),
            tenants.read::<kms::Verify>(outsider, verify).await.is_ok(),
            tenants.read::<kms::GetPublicKey>(outsider, signing::public_key_input(&key)).await.is_ok(),
            tenants.read::<kms::GenerateMac>(outsider, signing::mac_input(&hmac)).await.is_ok(),
            tenants.read::<kms::VerifyMac>(outsider, verify_mac).await.is_ok(),
        ]
    };
    assert_eq!(allowed().await, [false; 5]);
    for key in [&key, &hmac] {
        tenants.share_key(owner, &key.arn, TENANT, "123456789012").await;
    }
    assert_eq!(allowed().await, [true; 5]);
    let close = CloseAccountInput { account_id: text(TENANT), ..Default::default() };
    tenants.world.write::<CloseAccount>(close).await.unwrap();
    assert_eq!(allowed().await, [false; 5]);
}
