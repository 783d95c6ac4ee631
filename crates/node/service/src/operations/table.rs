//! The table of operations: the action and the handler of every operation that `proto/` declares.

use std::future::ready;

use api::access::{
    GrantAccessInput, GrantTemporaryAccessInput, RemoveIdentityInput, RevokeAccessGrantInput, RevokeAccessInput,
};
use api::backups::RecoverSecretInput;
use api::cluster::{SealStatusInput, ShredStatusInput, UnsealInput};
use api::login_profiles::{ChangePasswordInput, CreateLoginProfileInput, UpdateLoginProfileInput};
use api::sessions::{PollDeviceSignInInput, SignInInput, SignOutInput, StartDeviceSignInInput};
use api::topics::SubscribeInput;
use api::{Operation, RequestInput};

use super::handler::{Handler, administer, custom, read, write};
use crate::admin::seal::already_unsealed;
use crate::pipeline::UseCase;
use crate::pipeline::authorize::Action;
use crate::rotation::messages::{
    ClaimRotationStepInput, CompleteRotationStepInput, CreateRotatorInput, TestRotatorInput,
};
use crate::sts::messages::AssumeRoleWithWebIdentityInput;
use crate::{admin, cloudtrail, cloudwatch, iam, kms, rotation, secrets, sign_in, sts};

/// Returns the action that identifies an operation in policies and audit records.
pub fn action_of(operation: &Operation) -> Action {
    operation.absent.map_or_else(|| TABLE[operation.index].action, |absent| Action::OnAbsent(absent.action))
}

/// What a caller must present before a frontend reads its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// A credential that authenticates a principal.
    Authenticated,
    /// Any client certificate, because a sealed node cannot map one to a principal. Cluster status and health are needed
    /// during outages, so their handlers authenticate the caller even without a quorum. The request must be small.
    AnyCertificate,
    /// Nothing, because the caller has no session yet. Its token or password is in the request, which must be small.
    Anonymous,
}

/// Returns what the caller of an operation must present.
pub fn admission_of(operation: &Operation) -> Admission {
    entry_of(operation).map_or(Admission::Authenticated, |entry| entry.admission)
}

pub(super) fn is_on_fast_path(operation: &Operation) -> bool {
    entry_of(operation).is_some_and(|entry| entry.is_on_fast_path)
}

/// Creates the handler of an operation, with an empty input.
pub(super) fn handler_of(operation: &Operation) -> Box<dyn Handler> {
    match operation.absent {
        Some(absent) => Box::new(iam::OnAbsent::new(absent)),
        None => (TABLE[operation.index].handler)(),
    }
}

#[derive(Clone, Copy)]
struct Entry {
    /// Index into [`api::OPERATIONS`].
    operation: usize,
    action: Action,
    handler: fn() -> Box<dyn Handler>,
    admission: Admission,
    is_on_fast_path: bool,
}

impl Entry {
    const fn new(operation: usize, action: Action, handler: fn() -> Box<dyn Handler>) -> Self {
        Self { operation, action, handler, admission: Admission::Authenticated, is_on_fast_path: false }
    }

    /// Runs the operation on the thread of its connection, which may be the thread that runs Raft. That is safe only if
    /// it makes few policy decisions, parses no policy and searches nothing. Slow signature algorithms continue on
    /// worker threads, and sealing must not wait behind other work.
    const fn fast_path(self) -> Self {
        Self { is_on_fast_path: true, ..self }
    }

    const fn anonymous(self) -> Self {
        Self { admission: Admission::Anonymous, ..self }
    }

    const fn any_certificate(self) -> Self {
        Self { admission: Admission::AnyCertificate, ..self }
    }
}

fn entry_of(operation: &Operation) -> Option<&'static Entry> {
    operation.absent.is_none().then(|| &TABLE[operation.index])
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
    Entry::new(AssumeRoleWithWebIdentityInput::OPERATION, Action::AssumeRoleWithWebIdentity, || {
        custom(|service, caller, input| Box::pin(service.pipeline.assume_role_with_web_identity(caller, input)))
    })
    .anonymous(),
    Entry::new(SignInInput::OPERATION, Action::ConsoleLogin, || {
        custom(|service, caller, input| Box::pin(service.pipeline.start_password_session(caller, input)))
    })
    .anonymous(),
    Entry::new(StartDeviceSignInInput::OPERATION, Action::ConsoleLogin, || {
        custom(|service, caller, input| Box::pin(service.pipeline.start_device_sign_in(caller, input)))
    })
    .anonymous(),
    Entry::new(PollDeviceSignInInput::OPERATION, Action::ConsoleLogin, || {
        custom(|service, caller, input| Box::pin(service.pipeline.poll_device_sign_in(caller, input)))
    })
    .anonymous(),
    // No policy applies.
    Entry::new(SignOutInput::OPERATION, Action::ConsoleLogout, || {
        custom(|service, caller, input| Box::pin(service.pipeline.end_password_session(caller, input)))
    }),
    Entry::new(CreateRotatorInput::OPERATION, Action::CreateRotator, || {
        custom(|service, caller, input| Box::pin(service.create_rotator(caller, input)))
    }),
    Entry::new(ClaimRotationStepInput::OPERATION, Action::ServeRotator, || {
        custom(|service, caller, input| Box::pin(rotation::workers::claim(&service.pipeline, caller, input)))
    }),
    Entry::new(CompleteRotationStepInput::OPERATION, Action::ServeRotator, || {
        custom(|service, caller, input| Box::pin(rotation::workers::complete(&service.pipeline, caller, input)))
    }),
    Entry::new(TestRotatorInput::OPERATION, Action::TestRotator, || {
        custom(|service, caller, input| Box::pin(service.test_rotator(caller, input)))
    }),
    // Passwords are hashed first.
    Entry::new(CreateLoginProfileInput::OPERATION, Action::CreateLoginProfile, || {
        custom(|service, caller, input| Box::pin(service.pipeline.create_login_profile(caller, input)))
    }),
    Entry::new(UpdateLoginProfileInput::OPERATION, Action::UpdateLoginProfile, || {
        custom(|service, caller, input| Box::pin(service.pipeline.update_login_profile(caller, input)))
    }),
    Entry::new(ChangePasswordInput::OPERATION, Action::ChangePassword, || {
        custom(|service, caller, input| Box::pin(service.pipeline.change_password(caller, input)))
    }),
    // Each makes several IAM calls, which are authorized one by one.
    Entry::new(GrantAccessInput::OPERATION, Action::CreatePolicyVersion, || {
        custom(|service, caller, input| Box::pin(service.pipeline.grant_access(caller, input)))
    }),
    Entry::new(GrantTemporaryAccessInput::OPERATION, Action::CreatePolicyVersion, || {
        custom(|service, caller, input| Box::pin(service.pipeline.grant_temporary_access(caller, input)))
    }),
    Entry::new(RevokeAccessInput::OPERATION, Action::CreatePolicyVersion, || {
        custom(|service, caller, input| Box::pin(service.pipeline.revoke_access(caller, input)))
    }),
    Entry::new(RevokeAccessGrantInput::OPERATION, Action::CreatePolicyVersion, || {
        custom(|service, caller, input| Box::pin(service.pipeline.revoke_access_grant(caller, input)))
    }),
    Entry::new(RemoveIdentityInput::OPERATION, Action::DeleteUser, || {
        custom(|service, caller, input| Box::pin(service.pipeline.remove_identity(caller, input)))
    }),
    // The endpoint's host name is resolved first.
    Entry::new(SubscribeInput::OPERATION, Action::Subscribe, || {
        custom(|service, caller, input| Box::pin(service.pipeline.subscribe(caller, input)))
    }),
    // A backup is read before anything is written.
    Entry::new(RecoverSecretInput::OPERATION, Action::ReadBackup, || {
        custom(|service, caller, input| Box::pin(service.recover_secret(caller, input)))
    }),
    // The required permission depends on a request field.
    Entry::new(ShredStatusInput::OPERATION, Action::DescribeShredding, || {
        custom(|service, caller, input| Box::pin(service.shred_status(caller, input)))
    }),
    // A node that has not joined a cluster responds to any client.
    Entry::new(SealStatusInput::OPERATION, Action::DescribeCluster, || {
        custom(|service, caller, input| Box::pin(service.seal_status(caller, input)))
    })
    .any_certificate(),
    // No permission is required.
    Entry::new(UnsealInput::OPERATION, Action::DescribeCluster, || {
        custom(|_, _, input| Box::pin(ready(Ok(already_unsealed(input)))))
    })
    .any_certificate(),
];

/// Visits every use case in the table, for tests that cover all operations.
#[cfg(test)]
pub(crate) trait UseCaseVisitor {
    fn read<U: crate::pipeline::Read<Input: RequestInput>>(&mut self);
    fn write<U: crate::pipeline::Write<Input: RequestInput>>(&mut self);
    fn administer<U: UseCase<Input: RequestInput>>(&mut self);
}

macro_rules! operations {
    ($($kind:ident $use_case:ty $(, $flag:ident)*;)+) => {
        const USE_CASES: &[Entry] = &[$(
            Entry::new(<$use_case as UseCase>::Input::OPERATION, <$use_case as UseCase>::ACTION, $kind::<$use_case>)
                $(.$flag())*
        ),+];

        /// The action names of all operations, for tests that cover them all.
        #[cfg(test)]
        pub(crate) const OPERATIONS: &[&str] = &[$(<$use_case as UseCase>::ACTION.name()),+];

        #[cfg(test)]
        pub(crate) fn visit_use_cases(visitor: &mut impl UseCaseVisitor) {
            $(visitor.$kind::<$use_case>();)+
        }
    };
}

// Each operation maps to a read, write or node administration use case, optionally followed by methods of `Entry`.
// Everything else about the operation is derived from `proto/`.
operations! {
    // Secrets Manager
    write secrets::CreateSecret, fast_path;
    read secrets::GetSecretValue, fast_path;
    read secrets::BatchGetSecretValue;
    write secrets::PutSecretValue, fast_path;
    read secrets::DescribeSecret, fast_path;
    read secrets::ListSecrets;
    write secrets::DeleteSecret, fast_path;
    write secrets::UpdateSecret, fast_path;
    write secrets::UpdateSecretVersionStage, fast_path;
    read secrets::ListSecretVersionIds;
    write secrets::TagResource;
    read secrets::GetRandomPassword;
    write secrets::RestoreSecret;
    write secrets::UntagResource;
    write secrets::PutResourcePolicy;
    read secrets::GetResourcePolicy;
    write secrets::DeleteResourcePolicy;
    read secrets::ValidateResourcePolicy;
    read secrets::ListResourcePolicies;
    write secrets::ReplicateSecretToRegions;
    write secrets::RemoveRegionsFromReplication;
    write secrets::StopReplicationToReplica;
    read secrets::AssociateCrossAccountReplica;
    read secrets::DisassociateCrossAccountReplica;

    // Rotation
    write rotation::rotate_secret::RotateSecret;
    write rotation::rotate_secret::CancelRotateSecret;
    read rotation::progress::DescribeRotation;
    write rotation::progress::RetryRotation;
    write rotation::progress::RollBackRotation;
    write rotation::retirement::RetireCredential;
    read rotation::consumers::ListSecretConsumers;
    read rotation::rotators::ListRotators;
    write rotation::rotators::DeleteRotator;

    // KMS
    read kms::DescribeKey;
    read kms::CountDependentSecrets;
    read kms::Encrypt, fast_path;
    read kms::Decrypt, fast_path;
    read kms::ReEncrypt;
    read kms::GenerateDataKey, fast_path;
    read kms::GenerateDataKeyWithoutPlaintext;
    read kms::GenerateRandom;
    read kms::Sign, fast_path;
    read kms::Verify, fast_path;
    read kms::GetPublicKey;
    read kms::GenerateMac, fast_path;
    read kms::VerifyMac, fast_path;
    write kms::CreateKey;
    read kms::ListKeys;
    write kms::CreateAlias;
    write kms::UpdateAlias;
    write kms::DeleteAlias;
    read kms::ListAliases;
    write kms::EnableKey;
    write kms::DisableKey;
    write kms::ScheduleKeyDeletion;
    write kms::CancelKeyDeletion;
    write kms::EnableKeyRotation;
    write kms::DisableKeyRotation;
    read kms::GetKeyRotationStatus;
    write kms::RotateKeyOnDemand;
    read kms::ListKeyRotations;
    write kms::PutKeyPolicy;
    read kms::GetKeyPolicy;
    read kms::ListKeyPolicies;
    write kms::CreateGrant;
    read kms::ListGrants;
    write kms::RevokeGrant;
    write kms::RetireGrant;
    read kms::ListRetirableGrants;
    write kms::TagKey;
    write kms::UntagKey;
    read kms::ListResourceTags;
    write kms::UpdateKeyDescription;

    // IAM
    write iam::CreateUser;
    read iam::GetUser;
    read iam::ListUsers;
    write iam::UpdateUser;
    write iam::DeleteUser;
    write iam::TagUser;
    write iam::UntagUser;
    read iam::ListUserTags;
    write iam::CreateAccessKey;
    read iam::ListAccessKeys;
    write iam::UpdateAccessKey;
    write iam::DeleteAccessKey;
    read iam::GetAccessKeyLastUsed;
    write iam::CreateGroup;
    read iam::GetGroup;
    read iam::ListGroups;
    write iam::UpdateGroup;
    write iam::DeleteGroup;
    write iam::AddUserToGroup;
    write iam::RemoveUserFromGroup;
    read iam::ListGroupsForUser;
    write iam::CreateRole;
    read iam::GetRole;
    read iam::ListRoles;
    write iam::UpdateRole;
    write iam::UpdateRoleDescription;
    write iam::DeleteRole;
    write iam::UpdateAssumeRolePolicy;
    write iam::TagRole;
    write iam::UntagRole;
    read iam::ListRoleTags;
    write iam::PutUserPolicy;
    read iam::GetUserPolicy;
    write iam::DeleteUserPolicy;
    read iam::ListUserPolicies;
    write iam::PutGroupPolicy;
    read iam::GetGroupPolicy;
    write iam::DeleteGroupPolicy;
    read iam::ListGroupPolicies;
    write iam::PutRolePolicy;
    read iam::GetRolePolicy;
    write iam::DeleteRolePolicy;
    read iam::ListRolePolicies;
    write iam::CreatePolicy;
    read iam::GetPolicy;
    read iam::ListPolicies;
    write iam::DeletePolicy;
    write iam::CreatePolicyVersion;
    read iam::GetPolicyVersion;
    read iam::ListPolicyVersions;
    write iam::DeletePolicyVersion;
    write iam::SetDefaultPolicyVersion;
    write iam::TagPolicy;
    write iam::UntagPolicy;
    read iam::ListPolicyTags;
    read iam::ListEntitiesForPolicy;
    write iam::AttachUserPolicy;
    write iam::DetachUserPolicy;
    read iam::ListAttachedUserPolicies;
    write iam::AttachGroupPolicy;
    write iam::DetachGroupPolicy;
    read iam::ListAttachedGroupPolicies;
    write iam::AttachRolePolicy;
    write iam::DetachRolePolicy;
    read iam::ListAttachedRolePolicies;
    write iam::PutUserPermissionsBoundary;
    write iam::DeleteUserPermissionsBoundary;
    write iam::PutRolePermissionsBoundary;
    write iam::DeleteRolePermissionsBoundary;
    write iam::BindCertificate;
    write iam::UnbindCertificate;
    read iam::ListCertificateBindings;
    read iam::ExplainDecision;
    read iam::SimulateCustomPolicy;
    read iam::SimulatePrincipalPolicy;
    read iam::GetContextKeysForCustomPolicy;
    read iam::GetContextKeysForPrincipalPolicy;
    read iam::GetAccountSummary;
    write iam::CreateVirtualMFADevice;
    write iam::DeleteVirtualMFADevice;
    write iam::EnableMFADevice;
    write iam::DeactivateMFADevice;
    write iam::ResyncMFADevice;
    read iam::ListMFADevices;
    read iam::ListVirtualMFADevices;
    write iam::TagMFADevice;
    write iam::UntagMFADevice;
    read iam::ListMFADeviceTags;
    write iam::CreateOpenIDConnectProvider;
    read iam::GetOpenIDConnectProvider;
    read iam::CheckOpenIDConnectProviderKeys;
    read iam::ListOpenIDConnectProviders;
    write iam::DeleteOpenIDConnectProvider;
    write iam::AddClientIDToOpenIDConnectProvider;
    write iam::RemoveClientIDFromOpenIDConnectProvider;
    write iam::UpdateOpenIDConnectProviderThumbprint;
    write iam::UpdateOpenIDConnectProviderKeys;
    write iam::UpdateOpenIDConnectProviderTokenReview;
    write iam::UpdateOpenIDConnectProviderSignIn;
    write iam::TagOpenIDConnectProvider;
    write iam::UntagOpenIDConnectProvider;
    read iam::ListOpenIDConnectProviderTags;
    write iam::RevokeRoleSessions;
    write iam::RevokeUserSessions;
    write iam::RevokeSubjectSessions;

    // STS
    read sts::operations::GetCallerIdentity;
    write sts::operations::GetSessionToken;
    write sts::operations::AssumeRole;
    read sts::operations::GetAccessKeyInfo;

    // CloudTrail
    read cloudtrail::LookupEvents;
    read cloudtrail::ReplayPolicy;
    read cloudtrail::SearchEvents;
    read cloudtrail::ListSecretReaders;
    administer cloudtrail::verify::VerifyTrail;
    administer cloudtrail::verify::ListTrailAnchors;
    read cloudtrail::ListTrails;
    read cloudtrail::DescribeTrails;
    read cloudtrail::GetTrail;
    read cloudtrail::GetTrailStatus;
    read cloudtrail::GetEventSelectors;

    // CloudWatch, CloudWatch Logs and SNS
    write cloudwatch::PutMetricData;
    read cloudwatch::GetMetricData;
    read cloudwatch::GetMetricStatistics;
    read cloudwatch::ListMetrics;
    read cloudwatch::DescribeAlarms;
    read cloudwatch::DescribeAlarmsForMetric;
    read cloudwatch::DescribeAlarmHistory;
    read cloudwatch::FilterLogEvents;
    write cloudwatch::PutMetricAlarm;
    write cloudwatch::PutCompositeAlarm;
    write cloudwatch::SetAlarmState;
    write cloudwatch::EnableAlarmActions;
    write cloudwatch::DisableAlarmActions;
    write cloudwatch::DeleteAlarms;
    write cloudwatch::TagAlarm;
    write cloudwatch::UntagAlarm;
    read cloudwatch::ListAlarmTags;
    write cloudwatch::CreateTopic;
    write cloudwatch::DeleteTopic;
    read cloudwatch::ListTopics;
    read cloudwatch::GetTopicAttributes;
    write cloudwatch::SetTopicAttributes;
    write cloudwatch::Unsubscribe;
    read cloudwatch::ListSubscriptions;
    read cloudwatch::ListSubscriptionsByTopic;
    read cloudwatch::GetSubscriptionAttributes;
    write cloudwatch::SetSubscriptionAttributes;
    write cloudwatch::Publish;
    write cloudwatch::TagTopic;
    write cloudwatch::UntagTopic;
    read cloudwatch::ListTopicTags;
    read cloudwatch::DescribeLogGroups;
    read cloudwatch::DescribeLogStreams;
    read cloudwatch::ListLogGroupTags;
    write cloudwatch::PutMetricFilter;
    read cloudwatch::DescribeMetricFilters;
    write cloudwatch::DeleteMetricFilter;
    read cloudwatch::TestMetricFilter;
    read cloudwatch::GetUsageReport;

    // Access by path
    read iam::ListAccessGrants;
    read iam::ListPathAccess;
    read secrets::ListExposedSecrets;

    // Console
    read secrets::SearchSecrets;
    read secrets::DescribeSecrets;
    read iam::ListAllowedPrincipals;
    read iam::GetLoginProfile;
    write iam::DeleteLoginProfile;
    write sign_in::CreateConsoleLink;
    read secrets::DescribeSecretHistory;
    read secrets::ListSecretFields;
    read secrets::ExplainOwnAccess;
    read secrets::BatchExplainOwnAccess;
    read secrets::PreviewSchedule;
    administer admin::node_load::DescribeNodeLoad;

    // Administration
    administer admin::cluster::DescribeCluster, any_certificate;
    administer admin::health::CheckHealth, any_certificate;
    administer admin::cluster::CheckpointCluster;
    administer admin::cluster::DigestCluster;
    administer admin::cluster::AddNode;
    administer admin::cluster::RemoveNode;
    administer admin::voters::SetVoters;
    write admin::join::use_cases::CreateJoinToken;
    read admin::join::use_cases::ListJoinTokens;
    write admin::join::use_cases::RevokeJoinToken;
    administer admin::cluster::TransferLeader;
    administer admin::upgrade::DescribeUpgrade;
    administer admin::upgrade::HoldUpgrade;
    administer admin::upgrade::FinalizeUpgrade;
    administer admin::upgrade::RevertUpgrade;
    administer admin::restore::DescribeHold;
    administer admin::restore::TryRotations;
    administer admin::restore::ResumeCluster;
    administer admin::time_repair::RepairTime;
    read admin::certificates::ListCertificates;
    write admin::certificates::SetAuthority;
    write admin::certificates::DropAuthority;
    write admin::certificates::SetClientAuthority;
    read admin::quotas::ListQuotas;
    write admin::quotas::SetQuota;
    administer admin::settings::DescribeSettings;
    write admin::settings::UpdateSettings;
    administer admin::seal::SealCluster, fast_path, any_certificate;
    administer admin::seal::ChangeKeyring;
    administer admin::seal::VerifyProviders;
    administer admin::key_policy_reset::ResetKeyPolicy;
    read admin::backups::DescribeBackups;
    administer admin::backups::ListBackups;
    administer admin::backups::RewrapBackup;
    write admin::backups::PutBackupSchedule;
    write admin::backups::RemoveBackupSchedule;
    write admin::accounts::CreateAccount;
    read admin::accounts::ListAccounts;
    write admin::accounts::CloseAccount;
    write admin::accounts::ReopenAccount;
}
