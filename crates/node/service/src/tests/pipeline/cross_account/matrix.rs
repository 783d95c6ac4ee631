//! Runs every operation against resources in another account.
//!
//! The table is checked against the list of operations, so every new operation must declare here how it refers to
//! resources, or that it does not refer to any.

use api::console::{
    BatchExplainOwnAccessInput, DescribeSecretHistoryInput, ExplainOwnAccessInput, ListAllowedPrincipalsInput,
    ListSecretFieldsInput,
};
use api::login_profiles::{DeleteLoginProfileInput, GetLoginProfileInput};
use api::monitoring::{self, DeleteAlarmsInput, DisableAlarmActionsInput, EnableAlarmActionsInput, SetAlarmStateInput};
use api::topics::{
    self, DeleteTopicInput, GetSubscriptionAttributesInput, GetTopicAttributesInput, ListSubscriptionsByTopicInput,
    PublishInput, SetSubscriptionAttributesInput, SetTopicAttributesInput, UnsubscribeInput,
};
use types::{ApiError, Plaintext};

use super::TenantResources;
use crate::iam::messages::*;
use crate::kms as k;
use crate::kms::messages::{self, *};
use crate::pipeline::UseCase;
use crate::pipeline::caller::Caller;
use crate::secrets::messages::{
    AssociateCrossAccountReplicaInput, BatchGetSecretValueInput, CancelRotateSecretInput, CreateSecretInput,
    DeleteResourcePolicyInput, DeleteSecretInput, DescribeSecretInput, DisassociateCrossAccountReplicaInput,
    GetResourcePolicyInput, GetSecretValueInput, ListResourcePoliciesInput, ListSecretVersionIdsInput,
    PutResourcePolicyInput, PutSecretValueInput, RemoveRegionsFromReplicationInput, ReplicaRegionInput,
    ReplicateSecretToRegionsInput, RestoreSecretInput, RotateSecretInput, StopReplicationToReplicaInput, TagInput,
    TagResourceInput, UntagResourceInput, UpdateSecretInput, UpdateSecretVersionStageInput,
    ValidateResourcePolicyInput,
};
use crate::sts::messages::{AssumeRoleInput, GetAccessKeyInfoInput};
use crate::tests::support::world::{World, token};
use crate::{cloudwatch as m, iam as i, secrets as s};

/// Operations that cannot refer to another account's resources, or that no tenant may call.
pub(crate) const NAMELESS: &[&str] = &[
    "secretsmanager:ListSecrets",
    "secretsmanager:GetRandomPassword",
    "kms:ListKeys",
    "kms:GenerateRandom",
    "iam:ListUsers",
    "iam:ListGroups",
    "iam:ListRoles",
    "iam:ListPolicies",
    "iam:GetContextKeysForCustomPolicy",
    "iam:GetAccountSummary",
    "iam:ListCertificateBindings",
    "iam:CreateVirtualMFADevice",
    "iam:ListVirtualMFADevices",
    "iam:CreateOpenIDConnectProvider",
    "iam:ListOpenIDConnectProviders",
    "sts:GetCallerIdentity",
    "sts:GetSessionToken",
    "cloudtrail:LookupEvents",
    "cloudtrail:ListTrails",
    "cloudtrail:DescribeTrails",
    "cloudtrail:GetTrail",
    "cloudtrail:GetTrailStatus",
    "cloudtrail:GetEventSelectors",
    "cloudwatch:PutMetricAlarm",
    "cloudwatch:PutCompositeAlarm",
    "cloudwatch:DescribeAlarms",
    "cloudwatch:DescribeAlarmsForMetric",
    "cloudwatch:DescribeAlarmHistory",
    "cloudwatch:PutMetricData",
    "cloudwatch:GetMetricData",
    "cloudwatch:GetMetricStatistics",
    "cloudwatch:ListMetrics",
    "sns:CreateTopic",
    "sns:ListTopics",
    "sns:ListSubscriptions",
    "logs:DescribeLogGroups",
    "logs:DescribeLogStreams",
    "logs:FilterLogEvents",
    "logs:ListTagsForResource",
    "logs:PutMetricFilter",
    "logs:DescribeMetricFilters",
    "logs:DeleteMetricFilter",
    "logs:TestMetricFilter",
    "signin:CreateConsoleLink",
    "conclave:PreviewSchedule",
    "conclave:DescribeUsage",
    "conclave:DescribeAuditTrail",
    "conclave:DescribeCluster",
    "conclave:CheckpointCluster",
    "conclave:DigestCluster",
    "conclave:AddNode",
    "conclave:RemoveNode",
    "conclave:TransferLeader",
    "conclave:HoldUpgrade",
    "conclave:FinalizeUpgrade",
    "conclave:RevertUpgrade",
    "conclave:ResumeCluster",
    "conclave:RepairTime",
    "conclave:SetAuthority",
    "conclave:DropAuthority",
    "conclave:SetClientAuthority",
    "conclave:DescribeBackups",
    "conclave:RewrapBackup",
    "conclave:SetBackupSchedule",
    "conclave:RemoveBackupSchedule",
    "conclave:ListQuotas",
    "conclave:SetQuota",
    "conclave:UpdateSettings",
    "conclave:SealCluster",
    "conclave:ChangeKeyring",
    "conclave:VerifyProviders",
    "conclave:ResetKeyPolicy",
    "conclave:CreateAccount",
    "conclave:ListAccounts",
    "conclave:CloseAccount",
    "conclave:ReopenAccount",
    "conclave:ListRotators",
    "conclave:DeleteRotator",
];

/// An operation's name and its result as the caller sees it.
pub(crate) type OperationResult = (&'static str, String);

macro_rules! matrix {
    ($($way:ident $use_case:path: $input:ident { $($member:ident: $value:expr),+ } $($only:ident)?;)+) => {
        /// Runs every operation against these resources.
        #[expect(clippy::needless_update, reason = "some inputs have no other members")]
        pub(crate) async fn call_all(world: &World, caller: &Caller, things: &TenantResources) -> Vec<OperationResult> {
            let mut responses = Vec::new();
            $({
                let input = $input { $($member: Some(($value)(things)),)+ ..Default::default() };
                let response = Box::pin(world.pipeline.$way::<$use_case>(caller, input)).await;
                let response = response.map(|response| matrix!(@ (response.output) $($only)?));
                responses.push((<$use_case as UseCase>::ACTION.name(), format_result(response)));
            })+
            responses
        }
    };
    (@ ($output:expr)) => { format!("{:?}", $output) };
    // A new resource has unique IDs, so the output is not compared.
    (@ ($output:expr) made) => {{
        let _made = $output;
        "made".to_owned()
    }};
}

fn format_result(response: Result<String, ApiError>) -> String {
    match response {
        Ok(output) => format!("done {output}"),
        Err(error) => format!("{:?}: {}", error.code, error.message),
    }
}

type Of<T> = fn(&TenantResources) -> T;

const SECRET: Of<String> = |things| things.secret.clone();
const KEY: Of<String> = |things| things.key.clone();
const KEY_ID: Of<String> = |things| things.key_id.clone();
const ALIAS: Of<String> = |things| things.alias.clone();
const ALIAS_ARN: Of<String> = |things| things.alias_arn.clone();
const GRANT: Of<String> = |things| things.grant.clone();
const CIPHERTEXT: Of<Vec<u8>> = |things| things.ciphertext.clone();
const USER: Of<String> = |things| things.user.clone();
const USER_ARN: Of<String> = |things| things.user_arn.clone();
const GROUP: Of<String> = |things| things.group.clone();
const ROLE: Of<String> = |things| things.role.clone();
const POLICY: Of<String> = |things| things.policy.clone();
const ACCESS_KEY: Of<String> = |things| things.access_key.clone();
const ROLE_ARN: Of<String> = |things| things.user_arn.replace("user/", "role/").replace(&things.user, &things.role);
const MFA_DEVICE: Of<String> = |things| things.mfa_device.clone();
const PROVIDER: Of<String> = |things| things.provider.clone();
const CERTIFICATE: Of<String> = |things| things.certificate.clone();
const ALARM: Of<String> = |things| things.alarm.clone();
const ALARMS: Of<Vec<String>> = |things| vec![things.alarm.clone()];
const ALARM_ARN: Of<String> =
    |things| things.topic.replace(":sns:", ":cloudwatch:").replace(&things.alarm, &format!("alarm:{}", things.alarm));
const TOPIC: Of<String> = |things| things.topic.clone();
const SUBSCRIPTION: Of<String> = |things| format!("{}:subscription", things.topic);
const MALLORY: Of<String> = |_| "mallory".to_owned();
const CODE: Of<Plaintext> = |_| Plaintext::copy_from(b"123456");
const TOKEN: Of<String> = |_| token("first");
const VALUE: Of<Plaintext> = |_| Plaintext::copy_from(b"v");
const INLINE: Of<String> = |_| "inline".to_owned();
const GET_VALUE: Of<String> = |_| "secretsmanager:GetSecretValue".to_owned();
const SECRET_ACTIONS: Of<Vec<String>> = |things| vec![GET_VALUE(things), "secretsmanager:DeleteSecret".to_owned()];
const DECRYPT: Of<String> = |_| "kms:Decrypt".to_owned();
const ECDSA: Of<String> = |_| "ECDSA_SHA_256".to_owned();
const HMAC: Of<String> = |_| "HMAC_SHA_256".to_owned();
const ASSUME: Of<String> = |_| "sts:AssumeRole".to_owned();
const YES: Of<bool> = |_| true;
const TAGS: Of<Vec<TagInput>> = |_| vec![TagInput { key: Some("team".to_owned()), value: Some("red".to_owned()) }];
const TAG_KEYS: Of<Vec<String>> = |_| vec!["team".to_owned()];
const REGIONS: Of<Vec<String>> = |_| vec!["eu-central-1".to_owned()];
const TO_REGIONS: Of<Vec<ReplicaRegionInput>> =
    |_| vec![ReplicaRegionInput { region: Some("eu-central-1".to_owned()), ..Default::default() }];
const UNDER_KEY: Of<Vec<ReplicaRegionInput>> = |things| {
    let region = Some("eu-central-1".to_owned());
    let kms_key_id = Some(things.key.clone());
    vec![ReplicaRegionInput { region, kms_key_id }]
};
const ALLOW: Of<String> =
    |_| r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#.to_owned();
/// A policy that names a user of the other account.
const SHARING_POLICY: Of<String> = |things| {
    let statement = r#""Effect":"Allow","Action":"*","Resource":"*""#;
    format!(
        r#"{{"Statement":{{{statement},"Principal":{{"AWS":["{}","123456789012","210987654321"]}}}}}}"#,
        things.user_arn
    )
};
const TRUST: Of<String> = |things| {
    let principal = format!(r#"{{"AWS":"{}"}}"#, things.user_arn);
    format!(r#"{{"Statement":{{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{principal}}}}}"#)
};

matrix! {
    write s::CreateSecret: CreateSecretInput { name: INLINE, client_request_token: TOKEN, kms_key_id: KEY };
    write s::CreateSecret: CreateSecretInput { name: INLINE, client_request_token: TOKEN, kms_key_id: KEY_ID };
    write s::CreateSecret: CreateSecretInput { name: INLINE, client_request_token: TOKEN, kms_key_id: ALIAS_ARN };
    write s::CreateSecret: CreateSecretInput { name: KEY_ID, client_request_token: TOKEN, add_replica_regions: UNDER_KEY };
    read s::GetSecretValue: GetSecretValueInput { secret_id: SECRET };
    read s::BatchGetSecretValue: BatchGetSecretValueInput { secret_id_list: |things: &TenantResources| vec![things.secret.clone()] };
    write s::PutSecretValue: PutSecretValueInput { secret_id: SECRET, client_request_token: TOKEN, secret_string: VALUE };
    read s::DescribeSecret: DescribeSecretInput { secret_id: SECRET };
    write s::DeleteSecret: DeleteSecretInput { secret_id: SECRET };
    write s::DeleteSecret: DeleteSecretInput { secret_id: SECRET, force_delete_without_recovery: YES };
    write s::UpdateSecret: UpdateSecretInput { secret_id: SECRET, client_request_token: TOKEN, secret_string: VALUE };
    write s::UpdateSecretVersionStage: UpdateSecretVersionStageInput { secret_id: SECRET, version_stage: INLINE, move_to_version_id: TOKEN };
    read s::ListSecretVersionIds: ListSecretVersionIdsInput { secret_id: SECRET };
    write s::RestoreSecret: RestoreSecretInput { secret_id: SECRET };
    write s::TagResource: TagResourceInput { secret_id: SECRET, tags: TAGS };
    write s::UntagResource: UntagResourceInput { secret_id: SECRET, tag_keys: TAG_KEYS };
    write s::PutResourcePolicy: PutResourcePolicyInput { secret_id: SECRET, resource_policy: SHARING_POLICY };
    read s::GetResourcePolicy: GetResourcePolicyInput { secret_id: SECRET };
    write s::DeleteResourcePolicy: DeleteResourcePolicyInput { secret_id: SECRET };
    read s::ValidateResourcePolicy: ValidateResourcePolicyInput { secret_id: SECRET, resource_policy: SHARING_POLICY };
    read s::ListResourcePolicies: ListResourcePoliciesInput { secret_id: SECRET };
    write s::ReplicateSecretToRegions: ReplicateSecretToRegionsInput { secret_id: SECRET, add_replica_regions: TO_REGIONS };
    write s::RemoveRegionsFromReplication: RemoveRegionsFromReplicationInput { secret_id: SECRET, remove_replica_regions: REGIONS };
    write s::StopReplicationToReplica: StopReplicationToReplicaInput { secret_id: SECRET };
    read s::AssociateCrossAccountReplica: AssociateCrossAccountReplicaInput { secret_id: SECRET, cross_account_replica_arn: SECRET };
    read s::DisassociateCrossAccountReplica: DisassociateCrossAccountReplicaInput { secret_id: SECRET, cross_account_replica_arn: SECRET };
    write crate::rotation::rotate_secret::RotateSecret: RotateSecretInput { secret_id: SECRET, client_request_token: TOKEN };
    write crate::rotation::rotate_secret::CancelRotateSecret: CancelRotateSecretInput { secret_id: SECRET };

    write k::CreateKey: CreateKeyInput { policy: SHARING_POLICY } made;
    read k::DescribeKey: DescribeKeyInput { key_id: KEY };
    read k::DescribeKey: DescribeKeyInput { key_id: KEY_ID };
    read k::DescribeKey: DescribeKeyInput { key_id: ALIAS };
    read k::DescribeKey: DescribeKeyInput { key_id: ALIAS_ARN };
    write k::CreateAlias: CreateAliasInput { alias_name: |_| "alias/new".to_owned(), target_key_id: KEY };
    write k::CreateAlias: CreateAliasInput { alias_name: |_| "alias/new".to_owned(), target_key_id: KEY_ID };
    write k::UpdateAlias: UpdateAliasInput { alias_name: ALIAS, target_key_id: KEY };
    write k::DeleteAlias: DeleteAliasInput { alias_name: ALIAS };
    read k::ListAliases: ListAliasesInput { key_id: KEY };
    write k::EnableKey: EnableKeyInput { key_id: KEY };
    read k::CountDependentSecrets: CountDependentSecretsInput { key_id: KEY };
    write k::DisableKey: DisableKeyInput { key_id: KEY };
    write k::ScheduleKeyDeletion: ScheduleKeyDeletionInput { key_id: KEY };
    write k::CancelKeyDeletion: CancelKeyDeletionInput { key_id: KEY };
    write k::EnableKeyRotation: EnableKeyRotationInput { key_id: KEY };
    write k::DisableKeyRotation: DisableKeyRotationInput { key_id: KEY };
    read k::GetKeyRotationStatus: GetKeyRotationStatusInput { key_id: KEY };
    write k::RotateKeyOnDemand: RotateKeyOnDemandInput { key_id: KEY };
    read k::ListKeyRotations: ListKeyRotationsInput { key_id: KEY };
    read k::Encrypt: EncryptInput { key_id: KEY, plaintext: VALUE };
    read k::Encrypt: EncryptInput { key_id: ALIAS_ARN, plaintext: VALUE };
    read k::Decrypt: DecryptInput { ciphertext_blob: CIPHERTEXT };
    read k::Decrypt: DecryptInput { ciphertext_blob: CIPHERTEXT, key_id: KEY };
    read k::ReEncrypt: ReEncryptInput { ciphertext_blob: CIPHERTEXT, destination_key_id: KEY };
    read k::ReEncrypt: ReEncryptInput { ciphertext_blob: CIPHERTEXT, source_key_id: KEY, destination_key_id: KEY };
    read k::GenerateDataKey: GenerateDataKeyInput { key_id: KEY, number_of_bytes: |_| 32 };
    read k::GenerateDataKeyWithoutPlaintext: GenerateDataKeyWithoutPlaintextInput { key_id: KEY, number_of_bytes: |_| 32 };
    read k::Sign: SignInput { key_id: KEY, message: CIPHERTEXT, signing_algorithm: ECDSA };
    read k::Verify: VerifyInput { key_id: KEY, message: CIPHERTEXT, signature: CIPHERTEXT, signing_algorithm: ECDSA };
    read k::GetPublicKey: GetPublicKeyInput { key_id: KEY };
    read k::GetPublicKey: GetPublicKeyInput { key_id: ALIAS_ARN };
    read k::GenerateMac: GenerateMacInput { key_id: KEY, message: CIPHERTEXT, mac_algorithm: HMAC };
    read k::VerifyMac: VerifyMacInput { key_id: KEY, message: CIPHERTEXT, mac: CIPHERTEXT, mac_algorithm: HMAC };
    write k::PutKeyPolicy: PutKeyPolicyInput { key_id: KEY, policy: SHARING_POLICY };
    read k::GetKeyPolicy: GetKeyPolicyInput { key_id: KEY };
    read k::ListKeyPolicies: ListKeyPoliciesInput { key_id: KEY };
    write k::CreateGrant: CreateGrantInput { key_id: KEY, grantee_principal: USER_ARN, operations: |_| vec!["Decrypt".to_owned()] };
    read k::ListGrants: ListGrantsInput { key_id: KEY };
    write k::RevokeGrant: RevokeGrantInput { key_id: KEY, grant_id: GRANT };
    write k::RetireGrant: RetireGrantInput { key_id: KEY, grant_id: GRANT };
    write k::RetireGrant: RetireGrantInput { grant_token: |things: &TenantResources| things.grant_token.clone() };
    read k::ListRetirableGrants: ListRetirableGrantsInput { retiring_principal: USER_ARN };
    write k::TagKey: KeyTagInput { key_id: KEY, tags: TAGS };
    write k::UntagKey: KeyUntagInput { key_id: KEY, tag_keys: TAG_KEYS };
    read k::ListResourceTags: ListResourceTagsInput { key_id: KEY };
    write k::UpdateKeyDescription: UpdateKeyDescriptionInput { key_id: KEY, description: INLINE };

    write i::CreateUser: CreateUserInput { user_name: |_| "new".to_owned(), permissions_boundary: POLICY };
    read i::GetUser: GetUserInput { user_name: USER };
    write i::UpdateUser: UpdateUserInput { user_name: USER, new_user_name: INLINE };
    write i::DeleteUser: DeleteUserInput { user_name: USER };
    write i::TagUser: TagUserInput { user_name: USER, tags: TAGS };
    write i::UntagUser: UntagUserInput { user_name: USER, tag_keys: TAG_KEYS };
    read i::ListUserTags: ListUserTagsInput { user_name: USER };
    write i::CreateAccessKey: CreateAccessKeyInput { user_name: USER };
    read i::ListAccessKeys: ListAccessKeysInput { user_name: USER };
    write i::UpdateAccessKey: UpdateAccessKeyInput { access_key_id: ACCESS_KEY, status: |_| "Inactive".to_owned() };
    write i::DeleteAccessKey: DeleteAccessKeyInput { access_key_id: ACCESS_KEY };
    write i::DeleteAccessKey: DeleteAccessKeyInput { user_name: USER, access_key_id: ACCESS_KEY };
    read i::GetAccessKeyLastUsed: GetAccessKeyLastUsedInput { access_key_id: ACCESS_KEY };
    write i::CreateGroup: CreateGroupInput { group_name: GROUP } made;
    write i::DeleteGroup: DeleteGroupInput { group_name: GROUP };
    read i::GetGroup: GetGroupInput { group_name: GROUP };
    write i::UpdateGroup: UpdateGroupInput { group_name: GROUP, new_group_name: INLINE };
    write i::AddUserToGroup: AddUserToGroupInput { group_name: GROUP, user_name: USER };
    write i::RemoveUserFromGroup: RemoveUserFromGroupInput { group_name: GROUP, user_name: USER };
    read i::ListGroupsForUser: ListGroupsForUserInput { user_name: USER };
    write i::CreateRole: CreateRoleInput { role_name: ROLE, assume_role_policy_document: TRUST } made;
    write i::DeleteRole: DeleteRoleInput { role_name: ROLE };
    write i::CreateRole: CreateRoleInput { role_name: ROLE, assume_role_policy_document: TRUST, permissions_boundary: POLICY };
    read i::GetRole: GetRoleInput { role_name: ROLE };
    write i::UpdateRole: UpdateRoleInput { role_name: ROLE };
    write i::UpdateRoleDescription: UpdateRoleDescriptionInput { role_name: ROLE, description: INLINE };
    write i::UpdateAssumeRolePolicy: UpdateAssumeRolePolicyInput { role_name: ROLE, policy_document: TRUST };
    write i::TagRole: TagRoleInput { role_name: ROLE, tags: TAGS };
    write i::UntagRole: UntagRoleInput { role_name: ROLE, tag_keys: TAG_KEYS };
    read i::ListRoleTags: ListRoleTagsInput { role_name: ROLE };
    write i::PutUserPolicy: PutUserPolicyInput { user_name: USER, policy_name: INLINE, policy_document: ALLOW };
    read i::GetUserPolicy: GetUserPolicyInput { user_name: USER, policy_name: INLINE };
    write i::DeleteUserPolicy: DeleteUserPolicyInput { user_name: USER, policy_name: INLINE };
    read i::ListUserPolicies: ListUserPoliciesInput { user_name: USER };
    write i::PutGroupPolicy: PutGroupPolicyInput { group_name: GROUP, policy_name: INLINE, policy_document: ALLOW };
    read i::GetGroupPolicy: GetGroupPolicyInput { group_name: GROUP, policy_name: INLINE };
    write i::DeleteGroupPolicy: DeleteGroupPolicyInput { group_name: GROUP, policy_name: INLINE };
    read i::ListGroupPolicies: ListGroupPoliciesInput { group_name: GROUP };
    write i::PutRolePolicy: PutRolePolicyInput { role_name: ROLE, policy_name: INLINE, policy_document: ALLOW };
    read i::GetRolePolicy: GetRolePolicyInput { role_name: ROLE, policy_name: INLINE };
    write i::DeleteRolePolicy: DeleteRolePolicyInput { role_name: ROLE, policy_name: INLINE };
    read i::ListRolePolicies: ListRolePoliciesInput { role_name: ROLE };
    write i::CreatePolicy: CreatePolicyInput { policy_name: |things: &TenantResources| things.policy_name.clone(), policy_document: ALLOW } made;
    write i::DeletePolicy: DeletePolicyInput { policy_arn: POLICY };
    read i::GetPolicy: GetPolicyInput { policy_arn: POLICY };
    write i::CreatePolicyVersion: CreatePolicyVersionInput { policy_arn: POLICY, policy_document: ALLOW };
    read i::GetPolicyVersion: GetPolicyVersionInput { policy_arn: POLICY, version_id: |_| "v1".to_owned() };
    read i::ListPolicyVersions: ListPolicyVersionsInput { policy_arn: POLICY };
    write i::DeletePolicyVersion: DeletePolicyVersionInput { policy_arn: POLICY, version_id: |_| "v1".to_owned() };
    write i::SetDefaultPolicyVersion: SetDefaultPolicyVersionInput { policy_arn: POLICY, version_id: |_| "v1".to_owned() };
    write i::TagPolicy: TagPolicyInput { policy_arn: POLICY, tags: TAGS };
    write i::UntagPolicy: UntagPolicyInput { policy_arn: POLICY, tag_keys: TAG_KEYS };
    read i::ListPolicyTags: ListPolicyTagsInput { policy_arn: POLICY };
    read i::ListEntitiesForPolicy: ListEntitiesForPolicyInput { policy_arn: POLICY };
    write i::AttachUserPolicy: AttachUserPolicyInput { user_name: |_| "mallory".to_owned(), policy_arn: POLICY };
    write i::DetachUserPolicy: DetachUserPolicyInput { user_name: |_| "mallory".to_owned(), policy_arn: POLICY };
    read i::ListAttachedUserPolicies: ListAttachedUserPoliciesInput { user_name: USER };
    write i::AttachGroupPolicy: AttachGroupPolicyInput { group_name: GROUP, policy_arn: POLICY };
    write i::DetachGroupPolicy: DetachGroupPolicyInput { group_name: GROUP, policy_arn: POLICY };
    read i::ListAttachedGroupPolicies: ListAttachedGroupPoliciesInput { group_name: GROUP };
    write i::AttachRolePolicy: AttachRolePolicyInput { role_name: ROLE, policy_arn: POLICY };
    write i::DetachRolePolicy: DetachRolePolicyInput { role_name: ROLE, policy_arn: POLICY };
    read i::ListAttachedRolePolicies: ListAttachedRolePoliciesInput { role_name: ROLE };
    write i::PutUserPermissionsBoundary: PutUserPermissionsBoundaryInput { user_name: |_| "mallory".to_owned(), permissions_boundary: POLICY };
    write i::DeleteUserPermissionsBoundary: DeleteUserPermissionsBoundaryInput { user_name: USER };
    write i::PutRolePermissionsBoundary: PutRolePermissionsBoundaryInput { role_name: ROLE, permissions_boundary: POLICY };
    write i::DeleteRolePermissionsBoundary: DeleteRolePermissionsBoundaryInput { role_name: ROLE };
    read i::SimulateCustomPolicy: SimulateCustomPolicyInput {
        policy_input_list: |_| vec![ALLOW(&TenantResources::default())],
        action_names: |_| vec!["kms:Decrypt".to_owned()],
        resource_arns: |things: &TenantResources| vec![things.key.clone()],
        caller_arn: USER_ARN
    };
    read i::ExplainDecision: ExplainDecisionInput { principal_arn: USER_ARN, action_name: GET_VALUE };
    read i::ExplainDecision: ExplainDecisionInput { principal_arn: USER_ARN, action_name: GET_VALUE, resource: SECRET };
    read i::ExplainDecision: ExplainDecisionInput { principal_arn: USER_ARN, action_name: DECRYPT, resource: KEY };
    read i::ExplainDecision: ExplainDecisionInput { principal_arn: USER_ARN, action_name: ASSUME, resource: ROLE_ARN };
    read i::SimulatePrincipalPolicy: SimulatePrincipalPolicyInput {
        policy_source_arn: USER_ARN,
        action_names: |_| vec!["kms:Decrypt".to_owned()]
    };
    write i::BindCertificate: BindCertificateInput { certificate_uri: |_| "spiffe://corp/123456789012/210987654321".to_owned(), user_name: USER };
    write i::UnbindCertificate: UnbindCertificateInput { certificate_uri: CERTIFICATE };

    read i::GetContextKeysForPrincipalPolicy: GetContextKeysForPrincipalPolicyInput { policy_source_arn: USER_ARN };
    write i::TagMFADevice: TagMFADeviceInput { serial_number: MFA_DEVICE, tags: TAGS };
    write i::UntagMFADevice: UntagMFADeviceInput { serial_number: MFA_DEVICE, tag_keys: TAG_KEYS };
    read i::ListMFADeviceTags: ListMFADeviceTagsInput { serial_number: MFA_DEVICE };
    read i::ListMFADevices: ListMFADevicesInput { user_name: USER };
    write i::EnableMFADevice: EnableMFADeviceInput { user_name: MALLORY, serial_number: MFA_DEVICE, authentication_code1: CODE, authentication_code2: CODE };
    write i::ResyncMFADevice: ResyncMFADeviceInput { user_name: MALLORY, serial_number: MFA_DEVICE, authentication_code1: CODE, authentication_code2: CODE };
    write i::DeactivateMFADevice: DeactivateMFADeviceInput { user_name: MALLORY, serial_number: MFA_DEVICE };
    write i::DeleteVirtualMFADevice: DeleteVirtualMFADeviceInput { serial_number: MFA_DEVICE };
    read i::CheckOpenIDConnectProviderKeys: CheckOpenIDConnectProviderKeysInput { open_id_connect_provider_arn: PROVIDER };
    read i::GetOpenIDConnectProvider: GetOpenIDConnectProviderInput { open_id_connect_provider_arn: PROVIDER };
    write i::DeleteOpenIDConnectProvider: DeleteOpenIDConnectProviderInput { open_id_connect_provider_arn: PROVIDER };
    write i::AddClientIDToOpenIDConnectProvider: AddClientIDToOpenIDConnectProviderInput { open_id_connect_provider_arn: PROVIDER, client_id: INLINE };
    write i::RemoveClientIDFromOpenIDConnectProvider: RemoveClientIDFromOpenIDConnectProviderInput { open_id_connect_provider_arn: PROVIDER, client_id: INLINE };
    write i::UpdateOpenIDConnectProviderThumbprint: UpdateOpenIDConnectProviderThumbprintInput { open_id_connect_provider_arn: PROVIDER, thumbprint_list: |_| vec!["0".repeat(40)] };
    write i::UpdateOpenIDConnectProviderKeys: UpdateOpenIDConnectProviderKeysInput { open_id_connect_provider_arn: PROVIDER, keys_url: |_| "https://idp.example/keys".to_owned() };
    write i::UpdateOpenIDConnectProviderTokenReview: UpdateOpenIDConnectProviderTokenReviewInput { open_id_connect_provider_arn: PROVIDER };
    write i::UpdateOpenIDConnectProviderSignIn: UpdateOpenIDConnectProviderSignInInput { open_id_connect_provider_arn: PROVIDER, client_id: INLINE };
    write i::TagOpenIDConnectProvider: TagOpenIDConnectProviderInput { open_id_connect_provider_arn: PROVIDER, tags: TAGS };
    write i::UntagOpenIDConnectProvider: UntagOpenIDConnectProviderInput { open_id_connect_provider_arn: PROVIDER, tag_keys: TAG_KEYS };
    read i::ListOpenIDConnectProviderTags: ListOpenIDConnectProviderTagsInput { open_id_connect_provider_arn: PROVIDER };
    write i::RevokeRoleSessions: RevokeRoleSessionsInput { role_name: ROLE };
    write i::RevokeSubjectSessions: RevokeSubjectSessionsInput { open_id_connect_provider_arn: PROVIDER, subject: INLINE };
    write i::RevokeUserSessions: RevokeUserSessionsInput { user_name: USER };
    write crate::sts::operations::AssumeRole: AssumeRoleInput { role_arn: ROLE_ARN, role_session_name: INLINE };
    read crate::sts::operations::GetAccessKeyInfo: GetAccessKeyInfoInput { access_key_id: ACCESS_KEY };

    read i::GetLoginProfile: GetLoginProfileInput { user_name: USER } made;
    write i::DeleteLoginProfile: DeleteLoginProfileInput { user_name: USER };
    read s::DescribeSecretHistory: DescribeSecretHistoryInput { secret_id: SECRET } made;
    read s::ListSecretFields: ListSecretFieldsInput { secret_id: SECRET } made;
    read i::ListAllowedPrincipals: ListAllowedPrincipalsInput { secret_id: SECRET } made;
    read s::ExplainOwnAccess: ExplainOwnAccessInput { secret_id: SECRET, action_names: SECRET_ACTIONS };
    read s::BatchExplainOwnAccess: BatchExplainOwnAccessInput { secret_id_list: |things| vec![SECRET(things)], action_names: SECRET_ACTIONS };

    write m::SetAlarmState: SetAlarmStateInput { alarm_name: ALARM, state_value: |_| "OK".to_owned(), state_reason: INLINE };
    write m::EnableAlarmActions: EnableAlarmActionsInput { alarm_names: ALARMS };
    write m::DisableAlarmActions: DisableAlarmActionsInput { alarm_names: ALARMS };
    write m::DeleteAlarms: DeleteAlarmsInput { alarm_names: ALARMS };
    write m::TagAlarm: AlarmTagInput { resource_arn: ALARM_ARN, tags: TAGS } made;
    write m::UntagAlarm: AlarmUntagInput { resource_arn: ALARM_ARN, tag_keys: TAG_KEYS } made;
    read m::ListAlarmTags: AlarmTagsInput { resource_arn: ALARM_ARN } made;
    read m::GetTopicAttributes: GetTopicAttributesInput { topic_arn: TOPIC } made;
    write m::SetTopicAttributes: SetTopicAttributesInput { topic_arn: TOPIC, attribute_name: |_| "DisplayName".to_owned() };
    read m::ListSubscriptionsByTopic: ListSubscriptionsByTopicInput { topic_arn: TOPIC } made;
    read m::GetSubscriptionAttributes: GetSubscriptionAttributesInput { subscription_arn: SUBSCRIPTION } made;
    write m::SetSubscriptionAttributes: SetSubscriptionAttributesInput { subscription_arn: SUBSCRIPTION, attribute_name: |_| "FilterPolicy".to_owned() };
    write m::Unsubscribe: UnsubscribeInput { subscription_arn: SUBSCRIPTION };
    write m::Publish: PublishInput { topic_arn: TOPIC, message: INLINE } made;
    write m::TagTopic: TopicTagInput { resource_arn: TOPIC, tags: TAGS } made;
    write m::UntagTopic: TopicUntagInput { resource_arn: TOPIC, tag_keys: TAG_KEYS } made;
    write m::DeleteTopic: DeleteTopicInput { topic_arn: TOPIC };
    read m::ListTopicTags: TopicTagsInput { resource_arn: TOPIC } made;
}

type AlarmTagInput = monitoring::TagResourceInput;
type AlarmUntagInput = monitoring::UntagResourceInput;
type AlarmTagsInput = monitoring::ListTagsForResourceInput;
type TopicTagInput = topics::TagResourceInput;
type TopicUntagInput = topics::UntagResourceInput;
type TopicTagsInput = topics::ListTagsForResourceInput;
type KeyTagInput = messages::TagResourceInput;
type KeyUntagInput = messages::UntagResourceInput;
