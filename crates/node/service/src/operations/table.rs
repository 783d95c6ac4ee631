//! The table of operations: the action and the handler of every operation that `proto/` declares.

use std::future::ready;

use api::access::{GrantAccessInput, RemoveIdentityInput, RevokeAccessInput};
use api::backups::RecoverSecretInput;
use api::cluster::{SealStatusInput, ShredStatusInput, UnsealInput};
use api::login_profiles::{ChangePasswordInput, CreateLoginProfileInput, UpdateLoginProfileInput};
use api::sessions::{PollDeviceSignInInput, SignInInput, SignOutInput, StartDeviceSignInInput};
use api::topics::SubscribeInput;
use api::{Operation, RequestInput};

use super::handler::{Handler, administer, custom, read, write};
use crate::admin::accounts::{CloseAccount, CreateAccount, ListAccounts, ReopenAccount};
use crate::admin::backups::{DescribeBackups, ListBackups, PutBackupSchedule, RemoveBackupSchedule, RewrapBackup};
use crate::admin::certificates::{DropAuthority, ListCertificates, SetAuthority, SetClientAuthority};
use crate::admin::cluster::{AddNode, CheckpointCluster, DescribeCluster, DigestCluster, RemoveNode, TransferLeader};
use crate::admin::health::CheckHealth;
use crate::admin::join::use_cases::{CreateJoinToken, ListJoinTokens, RevokeJoinToken};
use crate::admin::key_policy_reset::ResetKeyPolicy;
use crate::admin::node_load::DescribeNodeLoad;
use crate::admin::quotas::{ListQuotas, SetQuota};
use crate::admin::restore::{DescribeHold, ResumeCluster, TryRotations};
use crate::admin::seal::{ChangeKeyring, SealCluster, VerifyProviders, already_unsealed};
use crate::admin::settings::{DescribeSettings, UpdateSettings};
use crate::admin::time_repair::RepairTime;
use crate::admin::upgrade::{DescribeUpgrade, FinalizeUpgrade, HoldUpgrade, RevertUpgrade};
use crate::admin::voters::SetVoters;
use crate::cloudtrail::verify::{ListTrailAnchors, VerifyTrail};
use crate::cloudtrail::{
    DescribeTrails, GetEventSelectors, GetTrail, GetTrailStatus, ListSecretReaders, ListTrails, LookupEvents,
    SearchEvents,
};
use crate::cloudwatch::{
    CreateTopic, DeleteAlarms, DeleteMetricFilter, DeleteTopic, DescribeAlarmHistory, DescribeAlarms,
    DescribeAlarmsForMetric, DescribeLogGroups, DescribeLogStreams, DescribeMetricFilters, DisableAlarmActions,
    EnableAlarmActions, FilterLogEvents, GetMetricData, GetMetricStatistics, GetSubscriptionAttributes,
    GetTopicAttributes, GetUsageReport, ListAlarmTags, ListLogGroupTags, ListMetrics, ListSubscriptions,
    ListSubscriptionsByTopic, ListTopicTags, ListTopics, Publish, PutCompositeAlarm, PutMetricAlarm, PutMetricData,
    PutMetricFilter, SetAlarmState, SetSubscriptionAttributes, SetTopicAttributes, TagAlarm, TagTopic,
    TestMetricFilter, Unsubscribe, UntagAlarm, UntagTopic,
};
use crate::iam::{
    AddClientIDToOpenIDConnectProvider, AddUserToGroup, AttachGroupPolicy, AttachRolePolicy, AttachUserPolicy,
    BindCertificate, CreateAccessKey, CreateGroup, CreateOpenIDConnectProvider, CreatePolicy, CreatePolicyVersion,
    CreateRole, CreateUser, CreateVirtualMFADevice, DeactivateMFADevice, DeleteAccessKey, DeleteGroup,
    DeleteGroupPolicy, DeleteLoginProfile, DeleteOpenIDConnectProvider, DeletePolicy, DeletePolicyVersion, DeleteRole,
    DeleteRolePermissionsBoundary, DeleteRolePolicy, DeleteUser, DeleteUserPermissionsBoundary, DeleteUserPolicy,
    DeleteVirtualMFADevice, DetachGroupPolicy, DetachRolePolicy, DetachUserPolicy, EnableMFADevice, ExplainDecision,
    GetAccessKeyLastUsed, GetAccountSummary, GetContextKeysForCustomPolicy, GetContextKeysForPrincipalPolicy, GetGroup,
    GetGroupPolicy, GetLoginProfile, GetOpenIDConnectProvider, GetPolicy, GetPolicyVersion, GetRole, GetRolePolicy,
    GetUser, GetUserPolicy, ListAccessGrants, ListAccessKeys, ListAttachedGroupPolicies, ListAttachedRolePolicies,
    ListAttachedUserPolicies, ListCertificateBindings, ListEntitiesForPolicy, ListGroupPolicies, ListGroups,
    ListGroupsForUser, ListMFADeviceTags, ListMFADevices, ListOpenIDConnectProviderTags, ListOpenIDConnectProviders,
    ListPathAccess, ListPolicies, ListPolicyTags, ListPolicyVersions, ListRolePolicies, ListRoleTags, ListRoles,
    ListUserPolicies, ListUserTags, ListUsers, ListVirtualMFADevices, PutGroupPolicy, PutRolePermissionsBoundary,
    PutRolePolicy, PutUserPermissionsBoundary, PutUserPolicy, RemoveClientIDFromOpenIDConnectProvider,
    RemoveUserFromGroup, ResyncMFADevice, RevokeRoleSessions, RevokeSubjectSessions, RevokeUserSessions,
    SetDefaultPolicyVersion, SimulateCustomPolicy, SimulatePrincipalPolicy, TagMFADevice, TagOpenIDConnectProvider,
    TagPolicy, TagRole, TagUser, UnbindCertificate, UntagMFADevice, UntagOpenIDConnectProvider, UntagPolicy, UntagRole,
    UntagUser, UpdateAccessKey, UpdateAssumeRolePolicy, UpdateGroup, UpdateOpenIDConnectProviderKeys,
    UpdateOpenIDConnectProviderSignIn, UpdateOpenIDConnectProviderThumbprint, UpdateOpenIDConnectProviderTokenReview,
    UpdateRole, UpdateRoleDescription, UpdateUser,
};
use crate::kms::{
    CancelKeyDeletion, CreateAlias, CreateGrant, CreateKey, Decrypt, DeleteAlias, DescribeKey, DisableKey,
    DisableKeyRotation, EnableKey, EnableKeyRotation, Encrypt, GenerateDataKey, GenerateDataKeyWithoutPlaintext,
    GenerateMac, GenerateRandom, GetKeyPolicy, GetKeyRotationStatus, GetPublicKey, ListAliases, ListGrants,
    ListKeyPolicies, ListKeyRotations, ListKeys, ListResourceTags, ListRetirableGrants, PutKeyPolicy, ReEncrypt,
    RetireGrant, RevokeGrant, RotateKeyOnDemand, ScheduleKeyDeletion, Sign, TagKey, UntagKey, UpdateAlias,
    UpdateKeyDescription, Verify, VerifyMac,
};
use crate::pipeline::UseCase;
use crate::pipeline::authorize::Action;
use crate::rotation::messages::{CreateRotatorInput, TestRotatorInput};
use crate::rotation::progress::{DescribeRotation, RetryRotation, RollBackRotation};
use crate::rotation::rotate_secret::{CancelRotateSecret, RotateSecret};
use crate::rotation::rotators::{DeleteRotator, ListRotators};
use crate::secrets::{
    AssociateCrossAccountReplica, BatchGetSecretValue, CreateSecret, DeleteResourcePolicy, DeleteSecret,
    DescribeSecret, DescribeSecretHistory, DisassociateCrossAccountReplica, ExplainOwnAccess, GetRandomPassword,
    GetResourcePolicy, GetSecretValue, ListAllowedPrincipals, ListResourcePolicies, ListSecretVersionIds, ListSecrets,
    PreviewSchedule, PutResourcePolicy, PutSecretValue, RemoveRegionsFromReplication, ReplicateSecretToRegions,
    RestoreSecret, SearchSecrets, StopReplicationToReplica, TagResource, UntagResource, UpdateSecret,
    UpdateSecretVersionStage, ValidateResourcePolicy,
};
use crate::sign_in::CreateConsoleLink;
use crate::sts::messages::AssumeRoleWithWebIdentityInput;
use crate::sts::operations::{AssumeRole, GetAccessKeyInfo, GetCallerIdentity, GetSessionToken};

/// Returns the action that identifies an operation in policies and audit records.
pub fn action_of(operation: &Operation) -> Action {
    operation.absent.map_or_else(|| TABLE[operation.index].action, |absent| Action::OnAbsent(absent.action))
}

/// Creates the handler of an operation, with an empty input.
pub(super) fn handler_of(operation: &Operation) -> Box<dyn Handler> {
    match operation.absent {
        Some(absent) => Box::new(crate::iam::OnAbsent::new(absent)),
        None => (TABLE[operation.index].handler)(),
    }
}

#[derive(Clone, Copy)]
struct Entry {
    /// Index into [`api::OPERATIONS`].
    operation: usize,
    action: Action,
    handler: fn() -> Box<dyn Handler>,
}

/// All entries, in the order of [`api::OPERATIONS`]. A missing or duplicate entry is a compile error.
static TABLE: [Entry; api::OPERATIONS.len()] = {
    assert!(USE_CASES.len() + CUSTOM.len() == api::OPERATIONS.len(), "each operation in proto/ needs one entry");
    let mut table = [CUSTOM[0]; api::OPERATIONS.len()];
    let mut is_set = [false; api::OPERATIONS.len()];
    let mut index = 0;
    while index < table.len() {
        let entry = if index < USE_CASES.len() { USE_CASES[index] } else { CUSTOM[index - USE_CASES.len()] };
        assert!(!is_set[entry.operation], "an operation has two entries");
        is_set[entry.operation] = true;
        table[entry.operation] = entry;
        index += 1;
    }
    table
};

/// Operations that do not fit the steps of a use case. Each handler calls the pipeline itself.
const CUSTOM: &[Entry] = &[
    // The caller has no credentials.
    Entry {
        operation: AssumeRoleWithWebIdentityInput::OPERATION,
        action: Action::AssumeRoleWithWebIdentity,
        handler: || {
            custom(|service, caller, input| Box::pin(service.pipeline.assume_role_with_web_identity(caller, input)))
        },
    },
    Entry {
        operation: SignInInput::OPERATION,
        action: Action::ConsoleLogin,
        handler: || custom(|service, caller, input| Box::pin(service.pipeline.start_password_session(caller, input))),
    },
    Entry {
        operation: StartDeviceSignInInput::OPERATION,
        action: Action::ConsoleLogin,
        handler: || custom(|service, caller, input| Box::pin(service.pipeline.start_device_sign_in(caller, input))),
    },
    Entry {
        operation: PollDeviceSignInInput::OPERATION,
        action: Action::ConsoleLogin,
        handler: || custom(|service, caller, input| Box::pin(service.pipeline.poll_device_sign_in(caller, input))),
    },
    // No policy applies.
    Entry {
        operation: SignOutInput::OPERATION,
        action: Action::ConsoleLogout,
        handler: || custom(|service, caller, input| Box::pin(service.pipeline.end_password_session(caller, input))),
    },
    Entry {
        operation: CreateRotatorInput::OPERATION,
        action: Action::CreateRotator,
        handler: || custom(|service, caller, input| Box::pin(service.create_rotator(caller, input))),
    },
    Entry {
        operation: TestRotatorInput::OPERATION,
        action: Action::TestRotator,
        handler: || custom(|service, caller, input| Box::pin(service.test_rotator(caller, input))),
    },
    // Passwords are hashed first.
    Entry {
        operation: CreateLoginProfileInput::OPERATION,
        action: Action::CreateLoginProfile,
        handler: || custom(|service, caller, input| Box::pin(service.pipeline.create_login_profile(caller, input))),
    },
    Entry {
        operation: UpdateLoginProfileInput::OPERATION,
        action: Action::UpdateLoginProfile,
        handler: || custom(|service, caller, input| Box::pin(service.pipeline.update_login_profile(caller, input))),
    },
    Entry {
        operation: ChangePasswordInput::OPERATION,
        action: Action::ChangePassword,
        handler: || custom(|service, caller, input| Box::pin(service.pipeline.change_password(caller, input))),
    },
    // Each makes several IAM calls, which are authorized one by one.
    Entry {
        operation: GrantAccessInput::OPERATION,
        action: Action::CreatePolicyVersion,
        handler: || custom(|service, caller, input| Box::pin(service.pipeline.grant_access(caller, input))),
    },
    Entry {
        operation: RevokeAccessInput::OPERATION,
        action: Action::CreatePolicyVersion,
        handler: || custom(|service, caller, input| Box::pin(service.pipeline.revoke_access(caller, input))),
    },
    Entry {
        operation: RemoveIdentityInput::OPERATION,
        action: Action::DeleteUser,
        handler: || custom(|service, caller, input| Box::pin(service.pipeline.remove_identity(caller, input))),
    },
    // The endpoint's host name is resolved first.
    Entry {
        operation: SubscribeInput::OPERATION,
        action: Action::Subscribe,
        handler: || custom(|service, caller, input| Box::pin(service.pipeline.subscribe(caller, input))),
    },
    // A backup is read before anything is written.
    Entry {
        operation: RecoverSecretInput::OPERATION,
        action: Action::ReadBackup,
        handler: || custom(|service, caller, input| Box::pin(service.recover_secret(caller, input))),
    },
    // The required permission depends on a request field.
    Entry {
        operation: ShredStatusInput::OPERATION,
        action: Action::DescribeShredding,
        handler: || custom(|service, caller, input| Box::pin(service.shred_status(caller, input))),
    },
    // A node that has not joined a cluster responds to any client.
    Entry {
        operation: SealStatusInput::OPERATION,
        action: Action::DescribeCluster,
        handler: || custom(|service, caller, input| Box::pin(service.seal_status(caller, input))),
    },
    // No permission is required.
    Entry {
        operation: UnsealInput::OPERATION,
        action: Action::DescribeCluster,
        handler: || custom(|_, _, input| Box::pin(ready(Ok(already_unsealed(input))))),
    },
];

/// Visits every use case in the table, for tests that cover all operations.
#[cfg(test)]
pub(crate) trait UseCaseVisitor {
    fn read<U: crate::pipeline::Read<Input: RequestInput>>(&mut self);
    fn write<U: crate::pipeline::Write<Input: RequestInput>>(&mut self);
    fn administer<U: UseCase<Input: RequestInput>>(&mut self);
}

macro_rules! operations {
    ($($kind:ident $use_case:ident;)+) => {
        const USE_CASES: &[Entry] = &[$(Entry {
            operation: <$use_case as UseCase>::Input::OPERATION,
            action: <$use_case as UseCase>::ACTION,
            handler: $kind::<$use_case>,
        }),+];

        /// The action names of all operations, for tests that cover them all.
        #[cfg(test)]
        pub(crate) const OPERATIONS: &[&str] = &[$(<$use_case as UseCase>::ACTION.name()),+];

        #[cfg(test)]
        pub(crate) fn visit_use_cases(visitor: &mut impl UseCaseVisitor) {
            $(visitor.$kind::<$use_case>();)+
        }
    };
}

// Each operation maps to a read, write or node administration use case. Everything else about the operation is derived
// from `proto/`.
operations! {
    // Secrets Manager
    write CreateSecret;
    read GetSecretValue;
    read BatchGetSecretValue;
    write PutSecretValue;
    read DescribeSecret;
    read ListSecrets;
    write DeleteSecret;
    write UpdateSecret;
    write UpdateSecretVersionStage;
    read ListSecretVersionIds;
    write TagResource;
    read GetRandomPassword;
    write RestoreSecret;
    write UntagResource;
    write PutResourcePolicy;
    read GetResourcePolicy;
    write DeleteResourcePolicy;
    read ValidateResourcePolicy;
    read ListResourcePolicies;
    write ReplicateSecretToRegions;
    write RemoveRegionsFromReplication;
    write StopReplicationToReplica;
    read AssociateCrossAccountReplica;
    read DisassociateCrossAccountReplica;

    // Rotation
    write RotateSecret;
    write CancelRotateSecret;
    read DescribeRotation;
    write RetryRotation;
    write RollBackRotation;
    read ListRotators;
    write DeleteRotator;

    // KMS
    read DescribeKey;
    read Encrypt;
    read Decrypt;
    read ReEncrypt;
    read GenerateDataKey;
    read GenerateDataKeyWithoutPlaintext;
    read GenerateRandom;
    read Sign;
    read Verify;
    read GetPublicKey;
    read GenerateMac;
    read VerifyMac;
    write CreateKey;
    read ListKeys;
    write CreateAlias;
    write UpdateAlias;
    write DeleteAlias;
    read ListAliases;
    write EnableKey;
    write DisableKey;
    write ScheduleKeyDeletion;
    write CancelKeyDeletion;
    write EnableKeyRotation;
    write DisableKeyRotation;
    read GetKeyRotationStatus;
    write RotateKeyOnDemand;
    read ListKeyRotations;
    write PutKeyPolicy;
    read GetKeyPolicy;
    read ListKeyPolicies;
    write CreateGrant;
    read ListGrants;
    write RevokeGrant;
    write RetireGrant;
    read ListRetirableGrants;
    write TagKey;
    write UntagKey;
    read ListResourceTags;
    write UpdateKeyDescription;

    // IAM
    write CreateUser;
    read GetUser;
    read ListUsers;
    write UpdateUser;
    write DeleteUser;
    write TagUser;
    write UntagUser;
    read ListUserTags;
    write CreateAccessKey;
    read ListAccessKeys;
    write UpdateAccessKey;
    write DeleteAccessKey;
    read GetAccessKeyLastUsed;
    write CreateGroup;
    read GetGroup;
    read ListGroups;
    write UpdateGroup;
    write DeleteGroup;
    write AddUserToGroup;
    write RemoveUserFromGroup;
    read ListGroupsForUser;
    write CreateRole;
    read GetRole;
    read ListRoles;
    write UpdateRole;
    write UpdateRoleDescription;
    write DeleteRole;
    write UpdateAssumeRolePolicy;
    write TagRole;
    write UntagRole;
    read ListRoleTags;
    write PutUserPolicy;
    read GetUserPolicy;
    write DeleteUserPolicy;
    read ListUserPolicies;
    write PutGroupPolicy;
    read GetGroupPolicy;
    write DeleteGroupPolicy;
    read ListGroupPolicies;
    write PutRolePolicy;
    read GetRolePolicy;
    write DeleteRolePolicy;
    read ListRolePolicies;
    write CreatePolicy;
    read GetPolicy;
    read ListPolicies;
    write DeletePolicy;
    write CreatePolicyVersion;
    read GetPolicyVersion;
    read ListPolicyVersions;
    write DeletePolicyVersion;
    write SetDefaultPolicyVersion;
    write TagPolicy;
    write UntagPolicy;
    read ListPolicyTags;
    read ListEntitiesForPolicy;
    write AttachUserPolicy;
    write DetachUserPolicy;
    read ListAttachedUserPolicies;
    write AttachGroupPolicy;
    write DetachGroupPolicy;
    read ListAttachedGroupPolicies;
    write AttachRolePolicy;
    write DetachRolePolicy;
    read ListAttachedRolePolicies;
    write PutUserPermissionsBoundary;
    write DeleteUserPermissionsBoundary;
    write PutRolePermissionsBoundary;
    write DeleteRolePermissionsBoundary;
    write BindCertificate;
    write UnbindCertificate;
    read ListCertificateBindings;
    read ExplainDecision;
    read SimulateCustomPolicy;
    read SimulatePrincipalPolicy;
    read GetContextKeysForCustomPolicy;
    read GetContextKeysForPrincipalPolicy;
    read GetAccountSummary;
    write CreateVirtualMFADevice;
    write DeleteVirtualMFADevice;
    write EnableMFADevice;
    write DeactivateMFADevice;
    write ResyncMFADevice;
    read ListMFADevices;
    read ListVirtualMFADevices;
    write TagMFADevice;
    write UntagMFADevice;
    read ListMFADeviceTags;
    write CreateOpenIDConnectProvider;
    read GetOpenIDConnectProvider;
    read ListOpenIDConnectProviders;
    write DeleteOpenIDConnectProvider;
    write AddClientIDToOpenIDConnectProvider;
    write RemoveClientIDFromOpenIDConnectProvider;
    write UpdateOpenIDConnectProviderThumbprint;
    write UpdateOpenIDConnectProviderKeys;
    write UpdateOpenIDConnectProviderTokenReview;
    write UpdateOpenIDConnectProviderSignIn;
    write TagOpenIDConnectProvider;
    write UntagOpenIDConnectProvider;
    read ListOpenIDConnectProviderTags;
    write RevokeRoleSessions;
    write RevokeUserSessions;
    write RevokeSubjectSessions;

    // STS
    read GetCallerIdentity;
    write GetSessionToken;
    write AssumeRole;
    read GetAccessKeyInfo;

    // CloudTrail
    read LookupEvents;
    read SearchEvents;
    read ListSecretReaders;
    administer VerifyTrail;
    administer ListTrailAnchors;
    read ListTrails;
    read DescribeTrails;
    read GetTrail;
    read GetTrailStatus;
    read GetEventSelectors;

    // CloudWatch, CloudWatch Logs and SNS
    write PutMetricData;
    read GetMetricData;
    read GetMetricStatistics;
    read ListMetrics;
    read DescribeAlarms;
    read DescribeAlarmsForMetric;
    read DescribeAlarmHistory;
    read FilterLogEvents;
    write PutMetricAlarm;
    write PutCompositeAlarm;
    write SetAlarmState;
    write EnableAlarmActions;
    write DisableAlarmActions;
    write DeleteAlarms;
    write TagAlarm;
    write UntagAlarm;
    read ListAlarmTags;
    write CreateTopic;
    write DeleteTopic;
    read ListTopics;
    read GetTopicAttributes;
    write SetTopicAttributes;
    write Unsubscribe;
    read ListSubscriptions;
    read ListSubscriptionsByTopic;
    read GetSubscriptionAttributes;
    write SetSubscriptionAttributes;
    write Publish;
    write TagTopic;
    write UntagTopic;
    read ListTopicTags;
    read DescribeLogGroups;
    read DescribeLogStreams;
    read ListLogGroupTags;
    write PutMetricFilter;
    read DescribeMetricFilters;
    write DeleteMetricFilter;
    read TestMetricFilter;
    read GetUsageReport;

    // Access by path
    read ListAccessGrants;
    read ListPathAccess;

    // Console
    read SearchSecrets;
    read ListAllowedPrincipals;
    read GetLoginProfile;
    write DeleteLoginProfile;
    write CreateConsoleLink;
    read DescribeSecretHistory;
    read ExplainOwnAccess;
    read PreviewSchedule;
    administer DescribeNodeLoad;

    // Administration
    administer DescribeCluster;
    administer CheckHealth;
    administer CheckpointCluster;
    administer DigestCluster;
    administer AddNode;
    administer RemoveNode;
    administer SetVoters;
    write CreateJoinToken;
    read ListJoinTokens;
    write RevokeJoinToken;
    administer TransferLeader;
    administer DescribeUpgrade;
    administer HoldUpgrade;
    administer FinalizeUpgrade;
    administer RevertUpgrade;
    administer DescribeHold;
    administer TryRotations;
    administer ResumeCluster;
    administer RepairTime;
    read ListCertificates;
    write SetAuthority;
    write DropAuthority;
    write SetClientAuthority;
    read ListQuotas;
    write SetQuota;
    administer DescribeSettings;
    write UpdateSettings;
    administer SealCluster;
    administer ChangeKeyring;
    administer VerifyProviders;
    administer ResetKeyPolicy;
    read DescribeBackups;
    administer ListBackups;
    administer RewrapBackup;
    write PutBackupSchedule;
    write RemoveBackupSchedule;
    write CreateAccount;
    read ListAccounts;
    write CloseAccount;
    write ReopenAccount;
}
