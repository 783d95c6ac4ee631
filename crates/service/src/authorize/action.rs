//! Actions, by the names that policies and records of requests use.

macro_rules! actions {
    ($($(#[$doc:meta])* $variant:ident = $name:literal;)+) => {
        /// The action of a request, by the name that policies and audit records use.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Action {
            $($(#[$doc])* $variant,)+
            /// Asks of a thing that the cluster never has. The name is that of [`api::Absent`].
            OnAbsent(&'static str),
        }

        impl Action {
            /// All of them, but for those on things that the cluster never has.
            pub(crate) const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// The name, `service:Operation`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                    Self::OnAbsent(name) => name,
                }
            }

            /// The action of that name, which has no case in policies either.
            pub(crate) fn named(name: &str) -> Option<Self> {
                Self::ALL.iter().find(|action| action.name().eq_ignore_ascii_case(name)).copied()
            }
        }
    };
}

actions! {
    /// Makes a secret.
    CreateSecret = "secretsmanager:CreateSecret";
    /// Reads a value.
    GetSecretValue = "secretsmanager:GetSecretValue";
    /// Reads values of several secrets, each of which GetSecretValue must be allowed on too.
    BatchGetSecretValue = "secretsmanager:BatchGetSecretValue";
    /// Makes a version.
    PutSecretValue = "secretsmanager:PutSecretValue";
    /// Reads metadata.
    DescribeSecret = "secretsmanager:DescribeSecret";
    /// Lists metadata.
    ListSecrets = "secretsmanager:ListSecrets";
    /// Deletes, with a window or at once.
    DeleteSecret = "secretsmanager:DeleteSecret";
    /// Changes metadata, makes a version, or both.
    UpdateSecret = "secretsmanager:UpdateSecret";
    /// Moves a staging label.
    UpdateSecretVersionStage = "secretsmanager:UpdateSecretVersionStage";
    /// Lists the versions of a secret.
    ListSecretVersionIds = "secretsmanager:ListSecretVersionIds";
    /// Ends a deletion window.
    RestoreSecret = "secretsmanager:RestoreSecret";
    /// Sets tags.
    TagResource = "secretsmanager:TagResource";
    /// Removes tags.
    UntagResource = "secretsmanager:UntagResource";
    /// Gives a secret a policy.
    PutResourcePolicy = "secretsmanager:PutResourcePolicy";
    /// Shows the policy of a secret.
    GetResourcePolicy = "secretsmanager:GetResourcePolicy";
    /// Takes the policy of a secret away.
    DeleteResourcePolicy = "secretsmanager:DeleteResourcePolicy";
    /// Checks a policy, beside PutResourcePolicy.
    ValidateResourcePolicy = "secretsmanager:ValidateResourcePolicy";
    /// Lists the policies of a secret.
    ListResourcePolicies = "secretsmanager:ListResourcePolicies";
    /// Replicates a secret to other regions.
    ReplicateSecretToRegions = "secretsmanager:ReplicateSecretToRegions";
    /// Deletes replicas of a secret.
    RemoveRegionsFromReplication = "secretsmanager:RemoveRegionsFromReplication";
    /// Makes a replica a secret of its own.
    StopReplicationToReplica = "secretsmanager:StopReplicationToReplica";
    /// Replicates a secret to another account.
    AssociateCrossAccountReplica = "secretsmanager:AssociateCrossAccountReplica";
    /// Ends that.
    DisassociateCrossAccountReplica = "secretsmanager:DisassociateCrossAccountReplica";
    /// Configures how a secret is rotated, and rotates it.
    RotateSecret = "secretsmanager:RotateSecret";
    /// Ends the rotations of a secret.
    CancelRotateSecret = "secretsmanager:CancelRotateSecret";
    /// Makes a password.
    GetRandomPassword = "secretsmanager:GetRandomPassword";
    /// Makes a key.
    CreateKey = "kms:CreateKey";
    /// Reads metadata of a key.
    DescribeKey = "kms:DescribeKey";
    /// Lists keys.
    ListKeys = "kms:ListKeys";
    /// Gives a key a name.
    CreateAlias = "kms:CreateAlias";
    /// Gives a name to another key.
    UpdateAlias = "kms:UpdateAlias";
    /// Takes a name away.
    DeleteAlias = "kms:DeleteAlias";
    /// Lists names of keys.
    ListAliases = "kms:ListAliases";
    /// Lets a key be used again.
    EnableKey = "kms:EnableKey";
    /// Lets a key be used no more.
    DisableKey = "kms:DisableKey";
    /// Has a key deleted later.
    ScheduleKeyDeletion = "kms:ScheduleKeyDeletion";
    /// Has it stay.
    CancelKeyDeletion = "kms:CancelKeyDeletion";
    /// Has a key rotate by itself.
    EnableKeyRotation = "kms:EnableKeyRotation";
    /// Ends that.
    DisableKeyRotation = "kms:DisableKeyRotation";
    /// Shows how a key rotates.
    GetKeyRotationStatus = "kms:GetKeyRotationStatus";
    /// Gives a key new material.
    RotateKeyOnDemand = "kms:RotateKeyOnDemand";
    /// Lists the rotations of a key.
    ListKeyRotations = "kms:ListKeyRotations";
    /// Encrypts under a key.
    Encrypt = "kms:Encrypt";
    /// Decrypts what a key has encrypted.
    Decrypt = "kms:Decrypt";
    /// Re-encrypts what a key has encrypted.
    ReEncryptFrom = "kms:ReEncryptFrom";
    /// Re-encrypts under a key.
    ReEncryptTo = "kms:ReEncryptTo";
    /// Makes a data key under a key.
    GenerateDataKey = "kms:GenerateDataKey";
    /// Makes a data key that only the key opens.
    GenerateDataKeyWithoutPlaintext = "kms:GenerateDataKeyWithoutPlaintext";
    /// Draws random bytes.
    GenerateRandom = "kms:GenerateRandom";
    /// Gives a key a policy.
    PutKeyPolicy = "kms:PutKeyPolicy";
    /// Shows the policy of a key.
    GetKeyPolicy = "kms:GetKeyPolicy";
    /// Lists the policies of a key.
    ListKeyPolicies = "kms:ListKeyPolicies";
    /// Gives a principal a grant to use a key.
    CreateGrant = "kms:CreateGrant";
    /// Lists the grants of a key.
    ListGrants = "kms:ListGrants";
    /// Ends a grant.
    RevokeGrant = "kms:RevokeGrant";
    /// Ends a grant that is no longer needed.
    RetireGrant = "kms:RetireGrant";
    /// Lists grants by who may retire them.
    ListRetirableGrants = "kms:ListRetirableGrants";
    /// Sets tags of a key.
    TagKey = "kms:TagResource";
    /// Removes tags of a key.
    UntagKey = "kms:UntagResource";
    /// Lists the tags of a key.
    ListResourceTags = "kms:ListResourceTags";
    /// Describes a key anew.
    UpdateKeyDescription = "kms:UpdateKeyDescription";
    /// Makes a user.
    CreateUser = "iam:CreateUser";
    /// Shows a user.
    GetUser = "iam:GetUser";
    /// Lists users.
    ListUsers = "iam:ListUsers";
    /// Gives a user another name or path.
    UpdateUser = "iam:UpdateUser";
    /// Deletes a user.
    DeleteUser = "iam:DeleteUser";
    /// Sets tags of a user.
    TagUser = "iam:TagUser";
    /// Removes tags of a user.
    UntagUser = "iam:UntagUser";
    /// Lists the tags of a user.
    ListUserTags = "iam:ListUserTags";
    /// Makes an access key.
    CreateAccessKey = "iam:CreateAccessKey";
    /// Lists the access keys of a user.
    ListAccessKeys = "iam:ListAccessKeys";
    /// Switches an access key on or off.
    UpdateAccessKey = "iam:UpdateAccessKey";
    /// Deletes an access key.
    DeleteAccessKey = "iam:DeleteAccessKey";
    /// Shows when an access key was last used.
    GetAccessKeyLastUsed = "iam:GetAccessKeyLastUsed";
    /// Makes a group.
    CreateGroup = "iam:CreateGroup";
    /// Shows a group and who is in it.
    GetGroup = "iam:GetGroup";
    /// Lists groups.
    ListGroups = "iam:ListGroups";
    /// Gives a group another name or path.
    UpdateGroup = "iam:UpdateGroup";
    /// Deletes a group.
    DeleteGroup = "iam:DeleteGroup";
    /// Puts a user into a group.
    AddUserToGroup = "iam:AddUserToGroup";
    /// Takes a user out of a group.
    RemoveUserFromGroup = "iam:RemoveUserFromGroup";
    /// Lists the groups that a user is in.
    ListGroupsForUser = "iam:ListGroupsForUser";
    /// Makes a role.
    CreateRole = "iam:CreateRole";
    /// Shows a role.
    GetRole = "iam:GetRole";
    /// Lists roles.
    ListRoles = "iam:ListRoles";
    /// Changes the description or the longest session of a role.
    UpdateRole = "iam:UpdateRole";
    /// Describes a role anew.
    UpdateRoleDescription = "iam:UpdateRoleDescription";
    /// Deletes a role.
    DeleteRole = "iam:DeleteRole";
    /// Changes who may use a role.
    UpdateAssumeRolePolicy = "iam:UpdateAssumeRolePolicy";
    /// Sets tags of a role.
    TagRole = "iam:TagRole";
    /// Removes tags of a role.
    UntagRole = "iam:UntagRole";
    /// Lists the tags of a role.
    ListRoleTags = "iam:ListRoleTags";
    /// Gives a user an inline policy.
    PutUserPolicy = "iam:PutUserPolicy";
    /// Shows an inline policy of a user.
    GetUserPolicy = "iam:GetUserPolicy";
    /// Deletes an inline policy of a user.
    DeleteUserPolicy = "iam:DeleteUserPolicy";
    /// Lists the inline policies of a user.
    ListUserPolicies = "iam:ListUserPolicies";
    /// Gives a group an inline policy.
    PutGroupPolicy = "iam:PutGroupPolicy";
    /// Shows an inline policy of a group.
    GetGroupPolicy = "iam:GetGroupPolicy";
    /// Deletes an inline policy of a group.
    DeleteGroupPolicy = "iam:DeleteGroupPolicy";
    /// Lists the inline policies of a group.
    ListGroupPolicies = "iam:ListGroupPolicies";
    /// Gives a role an inline policy.
    PutRolePolicy = "iam:PutRolePolicy";
    /// Shows an inline policy of a role.
    GetRolePolicy = "iam:GetRolePolicy";
    /// Deletes an inline policy of a role.
    DeleteRolePolicy = "iam:DeleteRolePolicy";
    /// Lists the inline policies of a role.
    ListRolePolicies = "iam:ListRolePolicies";
    /// Makes a managed policy.
    CreatePolicy = "iam:CreatePolicy";
    /// Shows a managed policy.
    GetPolicy = "iam:GetPolicy";
    /// Lists managed policies.
    ListPolicies = "iam:ListPolicies";
    /// Deletes a managed policy.
    DeletePolicy = "iam:DeletePolicy";
    /// Makes a version of a managed policy.
    CreatePolicyVersion = "iam:CreatePolicyVersion";
    /// Shows a version of a managed policy.
    GetPolicyVersion = "iam:GetPolicyVersion";
    /// Lists the versions of a managed policy.
    ListPolicyVersions = "iam:ListPolicyVersions";
    /// Deletes a version of a managed policy.
    DeletePolicyVersion = "iam:DeletePolicyVersion";
    /// Puts a version of a managed policy in force.
    SetDefaultPolicyVersion = "iam:SetDefaultPolicyVersion";
    /// Sets tags of a managed policy.
    TagPolicy = "iam:TagPolicy";
    /// Removes tags of a managed policy.
    UntagPolicy = "iam:UntagPolicy";
    /// Lists the tags of a managed policy.
    ListPolicyTags = "iam:ListPolicyTags";
    /// Lists the users, groups and roles that a managed policy concerns.
    ListEntitiesForPolicy = "iam:ListEntitiesForPolicy";
    /// Attaches a managed policy to a user.
    AttachUserPolicy = "iam:AttachUserPolicy";
    /// Takes a managed policy from a user.
    DetachUserPolicy = "iam:DetachUserPolicy";
    /// Lists the managed policies attached to a user.
    ListAttachedUserPolicies = "iam:ListAttachedUserPolicies";
    /// Attaches a managed policy to a group.
    AttachGroupPolicy = "iam:AttachGroupPolicy";
    /// Takes a managed policy from a group.
    DetachGroupPolicy = "iam:DetachGroupPolicy";
    /// Lists the managed policies attached to a group.
    ListAttachedGroupPolicies = "iam:ListAttachedGroupPolicies";
    /// Attaches a managed policy to a role.
    AttachRolePolicy = "iam:AttachRolePolicy";
    /// Takes a managed policy from a role.
    DetachRolePolicy = "iam:DetachRolePolicy";
    /// Lists the managed policies attached to a role.
    ListAttachedRolePolicies = "iam:ListAttachedRolePolicies";
    /// Bounds what a user may do.
    PutUserPermissionsBoundary = "iam:PutUserPermissionsBoundary";
    /// Ends that for a user.
    DeleteUserPermissionsBoundary = "iam:DeleteUserPermissionsBoundary";
    /// Bounds what a role may do.
    PutRolePermissionsBoundary = "iam:PutRolePermissionsBoundary";
    /// Ends that for a role.
    DeleteRolePermissionsBoundary = "iam:DeleteRolePermissionsBoundary";
    /// Lets a client certificate authenticate a user or a role.
    BindCertificate = "iam:BindCertificate";
    /// Ends that.
    UnbindCertificate = "iam:UnbindCertificate";
    /// Lists client certificates and the principals that they authenticate.
    ListCertificateBindings = "iam:ListCertificateBindings";
    /// Tells what policies would decide.
    SimulateCustomPolicy = "iam:SimulateCustomPolicy";
    /// Simulates decisions by the policies of a user, a group or a role.
    SimulatePrincipalPolicy = "iam:SimulatePrincipalPolicy";
    /// Names the condition keys that policies ask for.
    GetContextKeysForCustomPolicy = "iam:GetContextKeysForCustomPolicy";
    /// Names the condition keys that the policies of a user, a group or a role ask for.
    GetContextKeysForPrincipalPolicy = "iam:GetContextKeysForPrincipalPolicy";
    /// Counts what an account has.
    GetAccountSummary = "iam:GetAccountSummary";
    /// Makes an MFA device.
    CreateVirtualMFADevice = "iam:CreateVirtualMFADevice";
    /// Deletes an MFA device.
    DeleteVirtualMFADevice = "iam:DeleteVirtualMFADevice";
    /// Gives an MFA device to a user.
    EnableMFADevice = "iam:EnableMFADevice";
    /// Takes an MFA device from its user.
    DeactivateMFADevice = "iam:DeactivateMFADevice";
    /// Lists the MFA devices of a user.
    ListMFADevices = "iam:ListMFADevices";
    /// Lists the MFA devices of the account.
    ListVirtualMFADevices = "iam:ListVirtualMFADevices";
    /// Sets tags of an MFA device.
    TagMFADevice = "iam:TagMFADevice";
    /// Removes tags of an MFA device.
    UntagMFADevice = "iam:UntagMFADevice";
    /// Lists the tags of an MFA device.
    ListMFADeviceTags = "iam:ListMFADeviceTags";
    /// Has the clock of an MFA device followed again.
    ResyncMFADevice = "iam:ResyncMFADevice";
    /// Makes an identity provider known.
    CreateOpenIDConnectProvider = "iam:CreateOpenIDConnectProvider";
    /// Shows an identity provider.
    GetOpenIDConnectProvider = "iam:GetOpenIDConnectProvider";
    /// Lists identity providers.
    ListOpenIDConnectProviders = "iam:ListOpenIDConnectProviders";
    /// Has an identity provider be known no more.
    DeleteOpenIDConnectProvider = "iam:DeleteOpenIDConnectProvider";
    /// Lets an audience of an identity provider in.
    AddClientIDToOpenIDConnectProvider = "iam:AddClientIDToOpenIDConnectProvider";
    /// Ends that.
    RemoveClientIDFromOpenIDConnectProvider = "iam:RemoveClientIDFromOpenIDConnectProvider";
    /// Changes the thumbprints of an identity provider.
    UpdateOpenIDConnectProviderThumbprint = "iam:UpdateOpenIDConnectProviderThumbprint";
    /// Changes the keys of an identity provider, or where they are fetched.
    UpdateOpenIDConnectProviderKeys = "iam:UpdateOpenIDConnectProviderKeys";
    /// Has an API server of Kubernetes review the tokens of an identity provider.
    UpdateOpenIDConnectProviderTokenReview = "iam:UpdateOpenIDConnectProviderTokenReview";
    /// Sets tags of an identity provider.
    TagOpenIDConnectProvider = "iam:TagOpenIDConnectProvider";
    /// Removes tags of an identity provider.
    UntagOpenIDConnectProvider = "iam:UntagOpenIDConnectProvider";
    /// Lists the tags of an identity provider.
    ListOpenIDConnectProviderTags = "iam:ListOpenIDConnectProviderTags";
    /// Ends the sessions of a role.
    RevokeRoleSessions = "iam:RevokeRoleSessions";
    /// Ends the sessions of a user.
    RevokeUserSessions = "iam:RevokeUserSessions";
    /// Tells who the caller is.
    GetCallerIdentity = "sts:GetCallerIdentity";
    /// Tells whose an access key is.
    GetAccessKeyInfo = "sts:GetAccessKeyInfo";
    /// Begins a session of the caller itself.
    GetSessionToken = "sts:GetSessionToken";
    /// Begins a session of a role.
    AssumeRole = "sts:AssumeRole";
    /// Begins a session of a role for a subject that an identity provider vouches for.
    AssumeRoleWithWebIdentity = "sts:AssumeRoleWithWebIdentity";
    /// Gives a session tags, beside beginning it.
    TagSession = "sts:TagSession";
    /// Says who is behind a session, beside beginning it.
    SetSourceIdentity = "sts:SetSourceIdentity";
    /// Reads under the leader's lease, beside the reading action.
    LeaseRead = "conclave:LeaseRead";
    /// Reads data that may be stale, beside the reading action.
    StaleRead = "conclave:StaleRead";
    /// Shows the members of the cluster.
    DescribeCluster = "conclave:DescribeCluster";
    /// Forces a checkpoint on every node.
    CheckpointCluster = "conclave:CheckpointCluster";
    /// Computes every node's state digest.
    DigestCluster = "conclave:DigestCluster";
    /// Finds events of all accounts in the audit trail.
    DescribeEvents = "conclave:DescribeEvents";
    /// Finds events in the audit trail.
    LookupEvents = "cloudtrail:LookupEvents";
    /// Lists the trail.
    ListTrails = "cloudtrail:ListTrails";
    /// Describes the trail.
    DescribeTrails = "cloudtrail:DescribeTrails";
    /// Describes one trail.
    GetTrail = "cloudtrail:GetTrail";
    /// Tells whether a trail is on.
    GetTrailStatus = "cloudtrail:GetTrailStatus";
    /// Tells which events a trail has.
    GetEventSelectors = "cloudtrail:GetEventSelectors";
    /// Makes or changes an alarm on a metric.
    PutMetricAlarm = "cloudwatch:PutMetricAlarm";
    /// Makes or changes an alarm on other alarms.
    PutCompositeAlarm = "cloudwatch:PutCompositeAlarm";
    /// Lists alarms.
    DescribeAlarms = "cloudwatch:DescribeAlarms";
    /// Lists the alarms on a metric.
    DescribeAlarmsForMetric = "cloudwatch:DescribeAlarmsForMetric";
    /// Lists the changes of alarms.
    DescribeAlarmHistory = "cloudwatch:DescribeAlarmHistory";
    /// Gives an alarm a state by hand.
    SetAlarmState = "cloudwatch:SetAlarmState";
    /// Lets alarms tell their topics.
    EnableAlarmActions = "cloudwatch:EnableAlarmActions";
    /// Keeps alarms from telling their topics.
    DisableAlarmActions = "cloudwatch:DisableAlarmActions";
    /// Deletes alarms.
    DeleteAlarms = "cloudwatch:DeleteAlarms";
    /// Adds points to metrics.
    PutMetricData = "cloudwatch:PutMetricData";
    /// Reads several metrics.
    GetMetricData = "cloudwatch:GetMetricData";
    /// Reads one metric.
    GetMetricStatistics = "cloudwatch:GetMetricStatistics";
    /// Lists metrics.
    ListMetrics = "cloudwatch:ListMetrics";
    /// Tags an alarm.
    TagAlarm = "cloudwatch:TagResource";
    /// Takes tags off an alarm.
    UntagAlarm = "cloudwatch:UntagResource";
    /// Lists the tags of an alarm.
    ListAlarmTags = "cloudwatch:ListTagsForResource";
    /// Makes a topic.
    CreateTopic = "sns:CreateTopic";
    /// Deletes a topic.
    DeleteTopic = "sns:DeleteTopic";
    /// Lists topics.
    ListTopics = "sns:ListTopics";
    /// Describes a topic.
    GetTopicAttributes = "sns:GetTopicAttributes";
    /// Changes a topic.
    SetTopicAttributes = "sns:SetTopicAttributes";
    /// Adds a receiver to a topic.
    Subscribe = "sns:Subscribe";
    /// Takes a receiver off a topic.
    Unsubscribe = "sns:Unsubscribe";
    /// Lists the receivers of all topics.
    ListSubscriptions = "sns:ListSubscriptions";
    /// Lists the receivers of a topic.
    ListSubscriptionsByTopic = "sns:ListSubscriptionsByTopic";
    /// Describes a subscription.
    GetSubscriptionAttributes = "sns:GetSubscriptionAttributes";
    /// Changes a subscription.
    SetSubscriptionAttributes = "sns:SetSubscriptionAttributes";
    /// Sends a message to the receivers of a topic.
    Publish = "sns:Publish";
    /// Tags a topic.
    TagTopic = "sns:TagResource";
    /// Takes tags off a topic.
    UntagTopic = "sns:UntagResource";
    /// Lists the tags of a topic.
    ListTopicTags = "sns:ListTagsForResource";
    /// Names the log group of the audit trail.
    DescribeLogGroups = "logs:DescribeLogGroups";
    /// Names its stream.
    DescribeLogStreams = "logs:DescribeLogStreams";
    /// Reads its records, the oldest one first.
    FilterLogEvents = "logs:FilterLogEvents";
    /// Makes or changes a metric filter.
    PutMetricFilter = "logs:PutMetricFilter";
    /// Lists metric filters.
    DescribeMetricFilters = "logs:DescribeMetricFilters";
    /// Deletes a metric filter.
    DeleteMetricFilter = "logs:DeleteMetricFilter";
    /// Tries a pattern on texts.
    TestMetricFilter = "logs:TestMetricFilter";
    /// Reports usage and its cost.
    DescribeUsage = "conclave:DescribeUsage";
    /// Gives a user a password.
    CreateLoginProfile = "iam:CreateLoginProfile";
    /// Tells whether a user has a password.
    GetLoginProfile = "iam:GetLoginProfile";
    /// Gives a user another password.
    UpdateLoginProfile = "iam:UpdateLoginProfile";
    /// Takes a user's password away.
    DeleteLoginProfile = "iam:DeleteLoginProfile";
    /// Changes the caller's own password.
    ChangePassword = "iam:ChangePassword";
    /// Makes a link that signs the caller in to the console.
    CreateConsoleLink = "signin:CreateConsoleLink";
    /// Signs in to the console.
    ConsoleLogin = "signin:ConsoleLogin";
    /// Signs out of the console.
    ConsoleLogout = "signin:ConsoleLogout";
    /// Tells the caller its own denials.
    ExplainOwnAccess = "conclave:ExplainOwnAccess";
    /// Lists the next windows of a schedule.
    PreviewSchedule = "conclave:PreviewSchedule";
    /// Verifies the audit trail, and shows its anchors.
    DescribeAuditTrail = "conclave:DescribeAuditTrail";
    /// Shows what is left of a key that was destroyed.
    DescribeShredding = "conclave:DescribeShredding";
    /// Has the files of every node hold nothing that has left the state.
    CompactCluster = "conclave:CompactCluster";
    /// Adds a node to the cluster.
    AddNode = "conclave:AddNode";
    /// Takes a node out of the cluster.
    RemoveNode = "conclave:RemoveNode";
    /// Hands leadership to another node.
    TransferLeader = "conclave:TransferLeader";
    /// Has the level of the cluster stay.
    HoldUpgrade = "conclave:HoldUpgrade";
    /// Raises the level of the cluster.
    FinalizeUpgrade = "conclave:FinalizeUpgrade";
    /// Takes a level of the cluster back.
    RevertUpgrade = "conclave:RevertUpgrade";
    /// Has a cluster that was restored rotate secrets and remove what is due again.
    ResumeCluster = "conclave:ResumeCluster";
    /// Gives the cluster another authority of nodes or of client ports.
    SetAuthority = "conclave:SetAuthority";
    /// Ends the trust in the authority before it.
    DropAuthority = "conclave:DropAuthority";
    /// Begins or ends the trust in an authority of clients.
    SetClientAuthority = "conclave:SetClientAuthority";
    /// Makes a backup of everything.
    CreateBackup = "conclave:CreateBackup";
    /// Shows the schedule of backups, and lists what it has made.
    DescribeBackups = "conclave:DescribeBackups";
    /// Lets today's providers of the root key open an older backup.
    RewrapBackup = "conclave:RewrapBackup";
    /// Takes the value of a secret from a backup.
    ReadBackup = "conclave:ReadBackup";
    /// Has the cluster make backups by itself.
    SetBackupSchedule = "conclave:SetBackupSchedule";
    /// Ends that.
    RemoveBackupSchedule = "conclave:RemoveBackupSchedule";
    /// Shows the quotas.
    ListQuotas = "conclave:ListQuotas";
    /// Gives a quota another value.
    SetQuota = "conclave:SetQuota";
    /// Makes an account for a tenant.
    CreateAccount = "conclave:CreateAccount";
    /// Lists the accounts of tenants.
    ListAccounts = "conclave:ListAccounts";
    /// Closes an account.
    CloseAccount = "conclave:CloseAccount";
    /// Opens an account again.
    ReopenAccount = "conclave:ReopenAccount";
    /// Registers a rotator.
    CreateRotator = "conclave:CreateRotator";
    /// Lists rotators.
    ListRotators = "conclave:ListRotators";
    /// Has a rotator try a secret.
    TestRotator = "conclave:TestRotator";
    /// Takes a rotator off the list.
    DeleteRotator = "conclave:DeleteRotator";
    /// Seals every node.
    SealCluster = "conclave:SealCluster";
    /// Changes the root key, its providers or the barrier terms.
    ChangeKeyring = "conclave:ChangeKeyring";
    /// Opens the root key with each provider.
    VerifyProviders = "conclave:VerifyProviders";
}

impl Action {
    /// Returns whether the action administers the cluster, which only the account may do that the cluster was started
    /// with. The consistency of a read concerns its caller alone, and each account sees the rotators that it was given.
    pub(super) fn administers(self) -> bool {
        let is_of_each_account = matches!(
            self,
            Self::LeaseRead
                | Self::StaleRead
                | Self::ListRotators
                | Self::DescribeUsage
                | Self::ExplainOwnAccess
                | Self::PreviewSchedule
        );
        self.name().starts_with("conclave:") && !is_of_each_account
    }

    /// Returns whether the action can be done to objects of another account, if that account allows it. Every other
    /// action stays within the caller's account.
    ///
    /// Source: "AWS KMS permissions", column "Cross-account use", in the KMS developer guide. AWS Secrets Manager has
    /// no such table; rotation and replication of a secret are left to its owner.
    pub(super) const fn crosses_accounts(self) -> bool {
        matches!(
            self,
            Self::GetSecretValue
                | Self::PutSecretValue
                | Self::DescribeSecret
                | Self::DeleteSecret
                | Self::UpdateSecret
                | Self::UpdateSecretVersionStage
                | Self::ListSecretVersionIds
                | Self::RestoreSecret
                | Self::TagResource
                | Self::UntagResource
                | Self::PutResourcePolicy
                | Self::GetResourcePolicy
                | Self::DeleteResourcePolicy
                | Self::ValidateResourcePolicy
                | Self::ListResourcePolicies
                | Self::DescribeKey
                | Self::GetKeyRotationStatus
                | Self::Encrypt
                | Self::Decrypt
                | Self::ReEncryptFrom
                | Self::ReEncryptTo
                | Self::GenerateDataKey
                | Self::GenerateDataKeyWithoutPlaintext
                | Self::CreateGrant
                | Self::ListGrants
                | Self::RevokeGrant
                | Self::RetireGrant
        )
    }
}

#[cfg(test)]
mod tests {
    use policy::{Kind, Policy};

    use super::*;

    #[test]
    fn the_lint_of_policies_knows_every_action() {
        for action in Action::ALL {
            let text = format!(r#"{{"Statement":{{"Effect":"Deny","Action":"{}","Resource":"*"}}}}"#, action.name());
            let policy = Policy::parse(&text, Kind::Identity).unwrap();
            let found = policy::lint(&policy, Kind::Identity);
            assert!(found.iter().all(|lint| lint.code != "UNKNOWN_ACTION"), "{found:?}");
        }
    }
}
