//! The action table: every action's name in policies and audit records, and its privilege tier.
//!
//! The built-in policies are generated from this table, so the tier of a new action decides who gains it with the next
//! upgrade. `tests/golden/policies/` shows the result.

/// The privilege that an action needs. Each tier includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// Reads metadata of the caller's account or of the cluster. Changes nothing, and reveals no secret value.
    Reader,
    /// May change things, but leads to no secret value and to no further privilege, even in combination with other
    /// actions of this tier.
    Operator,
    /// Can lead to a secret value, to further privileges, or to another account's audit records.
    Root,
}

macro_rules! actions {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $tier:ident;)+) => {
        /// The action of a request, by the name that policies and audit records use.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Action {
            $($(#[$doc])* $variant,)+
            /// Asks of a thing that the cluster never has. The name is one of [`Action::absent`].
            OnAbsent(&'static str),
        }

        impl Action {
            /// All of them, but for those on things that the cluster never has.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// The name, `service:Operation`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                    Self::OnAbsent(name) => name,
                }
            }

            /// The tier. For an action with several [scopes](crate::Scope), that of the most dangerous one.
            pub fn tier(self) -> Tier {
                match self {
                    $(Self::$variant => Tier::$tier,)+
                    Self::OnAbsent(name) => {
                        ABSENT.iter().find(|(known, _)| *known == name).map_or(Tier::Root, |(_, tier)| *tier)
                    }
                }
            }
        }
    };
}

actions! {
    /// Makes a secret.
    CreateSecret = "secretsmanager:CreateSecret", Operator;
    /// Reads a value.
    GetSecretValue = "secretsmanager:GetSecretValue", Root;
    /// Reads values of several secrets, each of which GetSecretValue must be allowed on too.
    BatchGetSecretValue = "secretsmanager:BatchGetSecretValue", Root;
    /// Makes a version.
    PutSecretValue = "secretsmanager:PutSecretValue", Operator;
    /// Reads metadata.
    DescribeSecret = "secretsmanager:DescribeSecret", Reader;
    /// Lists metadata.
    ListSecrets = "secretsmanager:ListSecrets", Reader;
    /// Deletes, with a window or at once.
    DeleteSecret = "secretsmanager:DeleteSecret", Operator;
    /// Changes metadata, makes a version, or both.
    UpdateSecret = "secretsmanager:UpdateSecret", Root;
    /// Moves a staging label.
    UpdateSecretVersionStage = "secretsmanager:UpdateSecretVersionStage", Root;
    /// Lists the versions of a secret.
    ListSecretVersionIds = "secretsmanager:ListSecretVersionIds", Reader;
    /// Ends a deletion window.
    RestoreSecret = "secretsmanager:RestoreSecret", Root;
    /// Sets tags.
    TagResource = "secretsmanager:TagResource", Root;
    /// Removes tags.
    UntagResource = "secretsmanager:UntagResource", Root;
    /// Gives a secret a policy.
    PutResourcePolicy = "secretsmanager:PutResourcePolicy", Root;
    /// Shows the policy of a secret.
    GetResourcePolicy = "secretsmanager:GetResourcePolicy", Reader;
    /// Takes the policy of a secret away.
    DeleteResourcePolicy = "secretsmanager:DeleteResourcePolicy", Root;
    /// Checks a policy, beside PutResourcePolicy.
    ValidateResourcePolicy = "secretsmanager:ValidateResourcePolicy", Reader;
    /// Lists the policies of a secret.
    ListResourcePolicies = "secretsmanager:ListResourcePolicies", Reader;
    /// Replicates a secret to other regions.
    ReplicateSecretToRegions = "secretsmanager:ReplicateSecretToRegions", Root;
    /// Deletes replicas of a secret.
    RemoveRegionsFromReplication = "secretsmanager:RemoveRegionsFromReplication", Operator;
    /// Makes a replica a secret of its own.
    StopReplicationToReplica = "secretsmanager:StopReplicationToReplica", Root;
    /// Replicates a secret to another account.
    AssociateCrossAccountReplica = "secretsmanager:AssociateCrossAccountReplica", Root;
    /// Ends that.
    DisassociateCrossAccountReplica = "secretsmanager:DisassociateCrossAccountReplica", Operator;
    /// Configures how a secret is rotated, and rotates it.
    RotateSecret = "secretsmanager:RotateSecret", Root;
    /// Ends the rotations of a secret.
    CancelRotateSecret = "secretsmanager:CancelRotateSecret", Operator;
    /// Makes a password.
    GetRandomPassword = "secretsmanager:GetRandomPassword", Operator;
    /// Makes a key.
    CreateKey = "kms:CreateKey", Operator;
    /// Reads metadata of a key.
    DescribeKey = "kms:DescribeKey", Reader;
    /// Lists keys.
    ListKeys = "kms:ListKeys", Reader;
    /// Gives a key a name.
    CreateAlias = "kms:CreateAlias", Root;
    /// Gives a name to another key.
    UpdateAlias = "kms:UpdateAlias", Root;
    /// Takes a name away.
    DeleteAlias = "kms:DeleteAlias", Root;
    /// Lists names of keys.
    ListAliases = "kms:ListAliases", Reader;
    /// Lets a key be used again.
    EnableKey = "kms:EnableKey", Root;
    /// Lets a key be used no more.
    DisableKey = "kms:DisableKey", Operator;
    /// Has a key deleted later.
    ScheduleKeyDeletion = "kms:ScheduleKeyDeletion", Operator;
    /// Has it stay.
    CancelKeyDeletion = "kms:CancelKeyDeletion", Root;
    /// Has a key rotate by itself.
    EnableKeyRotation = "kms:EnableKeyRotation", Operator;
    /// Ends that.
    DisableKeyRotation = "kms:DisableKeyRotation", Operator;
    /// Shows how a key rotates.
    GetKeyRotationStatus = "kms:GetKeyRotationStatus", Reader;
    /// Gives a key new material.
    RotateKeyOnDemand = "kms:RotateKeyOnDemand", Operator;
    /// Lists the rotations of a key.
    ListKeyRotations = "kms:ListKeyRotations", Reader;
    /// Encrypts under a key.
    Encrypt = "kms:Encrypt", Operator;
    /// Decrypts what a key has encrypted.
    Decrypt = "kms:Decrypt", Root;
    /// Re-encrypts what a key has encrypted.
    ReEncryptFrom = "kms:ReEncryptFrom", Root;
    /// Re-encrypts under a key.
    ReEncryptTo = "kms:ReEncryptTo", Root;
    /// Makes a data key under a key.
    GenerateDataKey = "kms:GenerateDataKey", Root;
    /// Makes a data key that only the key opens.
    GenerateDataKeyWithoutPlaintext = "kms:GenerateDataKeyWithoutPlaintext", Operator;
    /// Draws random bytes.
    GenerateRandom = "kms:GenerateRandom", Operator;
    /// Gives a key a policy.
    PutKeyPolicy = "kms:PutKeyPolicy", Root;
    /// Shows the policy of a key.
    GetKeyPolicy = "kms:GetKeyPolicy", Reader;
    /// Lists the policies of a key.
    ListKeyPolicies = "kms:ListKeyPolicies", Reader;
    /// Gives a principal a grant to use a key.
    CreateGrant = "kms:CreateGrant", Root;
    /// Lists the grants of a key.
    ListGrants = "kms:ListGrants", Reader;
    /// Ends a grant.
    RevokeGrant = "kms:RevokeGrant", Operator;
    /// Ends a grant that is no longer needed.
    RetireGrant = "kms:RetireGrant", Operator;
    /// Lists grants by who may retire them.
    ListRetirableGrants = "kms:ListRetirableGrants", Reader;
    /// Sets tags of a key.
    TagKey = "kms:TagResource", Root;
    /// Removes tags of a key.
    UntagKey = "kms:UntagResource", Root;
    /// Lists the tags of a key.
    ListResourceTags = "kms:ListResourceTags", Reader;
    /// Describes a key anew.
    UpdateKeyDescription = "kms:UpdateKeyDescription", Operator;
    /// Makes a user.
    CreateUser = "iam:CreateUser", Root;
    /// Shows a user.
    GetUser = "iam:GetUser", Reader;
    /// Lists users.
    ListUsers = "iam:ListUsers", Reader;
    /// Gives a user another name or path.
    UpdateUser = "iam:UpdateUser", Root;
    /// Deletes a user.
    DeleteUser = "iam:DeleteUser", Root;
    /// Sets tags of a user.
    TagUser = "iam:TagUser", Root;
    /// Removes tags of a user.
    UntagUser = "iam:UntagUser", Root;
    /// Lists the tags of a user.
    ListUserTags = "iam:ListUserTags", Reader;
    /// Makes an access key.
    CreateAccessKey = "iam:CreateAccessKey", Root;
    /// Lists the access keys of a user.
    ListAccessKeys = "iam:ListAccessKeys", Reader;
    /// Switches an access key on or off.
    UpdateAccessKey = "iam:UpdateAccessKey", Root;
    /// Deletes an access key.
    DeleteAccessKey = "iam:DeleteAccessKey", Root;
    /// Shows when an access key was last used.
    GetAccessKeyLastUsed = "iam:GetAccessKeyLastUsed", Reader;
    /// Makes a group.
    CreateGroup = "iam:CreateGroup", Root;
    /// Shows a group and who is in it.
    GetGroup = "iam:GetGroup", Reader;
    /// Lists groups.
    ListGroups = "iam:ListGroups", Reader;
    /// Gives a group another name or path.
    UpdateGroup = "iam:UpdateGroup", Root;
    /// Deletes a group.
    DeleteGroup = "iam:DeleteGroup", Root;
    /// Puts a user into a group.
    AddUserToGroup = "iam:AddUserToGroup", Root;
    /// Takes a user out of a group.
    RemoveUserFromGroup = "iam:RemoveUserFromGroup", Root;
    /// Lists the groups that a user is in.
    ListGroupsForUser = "iam:ListGroupsForUser", Reader;
    /// Makes a role.
    CreateRole = "iam:CreateRole", Root;
    /// Shows a role.
    GetRole = "iam:GetRole", Reader;
    /// Lists roles.
    ListRoles = "iam:ListRoles", Reader;
    /// Changes the description or the longest session of a role.
    UpdateRole = "iam:UpdateRole", Root;
    /// Describes a role anew.
    UpdateRoleDescription = "iam:UpdateRoleDescription", Root;
    /// Deletes a role.
    DeleteRole = "iam:DeleteRole", Root;
    /// Changes who may use a role.
    UpdateAssumeRolePolicy = "iam:UpdateAssumeRolePolicy", Root;
    /// Sets tags of a role.
    TagRole = "iam:TagRole", Root;
    /// Removes tags of a role.
    UntagRole = "iam:UntagRole", Root;
    /// Lists the tags of a role.
    ListRoleTags = "iam:ListRoleTags", Reader;
    /// Gives a user an inline policy.
    PutUserPolicy = "iam:PutUserPolicy", Root;
    /// Shows an inline policy of a user.
    GetUserPolicy = "iam:GetUserPolicy", Reader;
    /// Deletes an inline policy of a user.
    DeleteUserPolicy = "iam:DeleteUserPolicy", Root;
    /// Lists the inline policies of a user.
    ListUserPolicies = "iam:ListUserPolicies", Reader;
    /// Gives a group an inline policy.
    PutGroupPolicy = "iam:PutGroupPolicy", Root;
    /// Shows an inline policy of a group.
    GetGroupPolicy = "iam:GetGroupPolicy", Reader;
    /// Deletes an inline policy of a group.
    DeleteGroupPolicy = "iam:DeleteGroupPolicy", Root;
    /// Lists the inline policies of a group.
    ListGroupPolicies = "iam:ListGroupPolicies", Reader;
    /// Gives a role an inline policy.
    PutRolePolicy = "iam:PutRolePolicy", Root;
    /// Shows an inline policy of a role.
    GetRolePolicy = "iam:GetRolePolicy", Reader;
    /// Deletes an inline policy of a role.
    DeleteRolePolicy = "iam:DeleteRolePolicy", Root;
    /// Lists the inline policies of a role.
    ListRolePolicies = "iam:ListRolePolicies", Reader;
    /// Makes a managed policy.
    CreatePolicy = "iam:CreatePolicy", Root;
    /// Shows a managed policy.
    GetPolicy = "iam:GetPolicy", Reader;
    /// Lists managed policies.
    ListPolicies = "iam:ListPolicies", Reader;
    /// Deletes a managed policy.
    DeletePolicy = "iam:DeletePolicy", Root;
    /// Makes a version of a managed policy.
    CreatePolicyVersion = "iam:CreatePolicyVersion", Root;
    /// Shows a version of a managed policy.
    GetPolicyVersion = "iam:GetPolicyVersion", Reader;
    /// Lists the versions of a managed policy.
    ListPolicyVersions = "iam:ListPolicyVersions", Reader;
    /// Deletes a version of a managed policy.
    DeletePolicyVersion = "iam:DeletePolicyVersion", Root;
    /// Puts a version of a managed policy in force.
    SetDefaultPolicyVersion = "iam:SetDefaultPolicyVersion", Root;
    /// Sets tags of a managed policy.
    TagPolicy = "iam:TagPolicy", Root;
    /// Removes tags of a managed policy.
    UntagPolicy = "iam:UntagPolicy", Root;
    /// Lists the tags of a managed policy.
    ListPolicyTags = "iam:ListPolicyTags", Reader;
    /// Lists the users, groups and roles that a managed policy concerns.
    ListEntitiesForPolicy = "iam:ListEntitiesForPolicy", Reader;
    /// Attaches a managed policy to a user.
    AttachUserPolicy = "iam:AttachUserPolicy", Root;
    /// Takes a managed policy from a user.
    DetachUserPolicy = "iam:DetachUserPolicy", Root;
    /// Lists the managed policies attached to a user.
    ListAttachedUserPolicies = "iam:ListAttachedUserPolicies", Reader;
    /// Attaches a managed policy to a group.
    AttachGroupPolicy = "iam:AttachGroupPolicy", Root;
    /// Takes a managed policy from a group.
    DetachGroupPolicy = "iam:DetachGroupPolicy", Root;
    /// Lists the managed policies attached to a group.
    ListAttachedGroupPolicies = "iam:ListAttachedGroupPolicies", Reader;
    /// Attaches a managed policy to a role.
    AttachRolePolicy = "iam:AttachRolePolicy", Root;
    /// Takes a managed policy from a role.
    DetachRolePolicy = "iam:DetachRolePolicy", Root;
    /// Lists the managed policies attached to a role.
    ListAttachedRolePolicies = "iam:ListAttachedRolePolicies", Reader;
    /// Bounds what a user may do.
    PutUserPermissionsBoundary = "iam:PutUserPermissionsBoundary", Root;
    /// Ends that for a user.
    DeleteUserPermissionsBoundary = "iam:DeleteUserPermissionsBoundary", Root;
    /// Bounds what a role may do.
    PutRolePermissionsBoundary = "iam:PutRolePermissionsBoundary", Root;
    /// Ends that for a role.
    DeleteRolePermissionsBoundary = "iam:DeleteRolePermissionsBoundary", Root;
    /// Lets a client certificate authenticate a user or a role.
    BindCertificate = "iam:BindCertificate", Root;
    /// Ends that.
    UnbindCertificate = "iam:UnbindCertificate", Root;
    /// Lists client certificates and the principals that they authenticate.
    ListCertificateBindings = "iam:ListCertificateBindings", Reader;
    /// Tells what policies would decide.
    SimulateCustomPolicy = "iam:SimulateCustomPolicy", Reader;
    /// Simulates decisions by the policies of a user, a group or a role.
    SimulatePrincipalPolicy = "iam:SimulatePrincipalPolicy", Reader;
    /// Names the condition keys that policies ask for.
    GetContextKeysForCustomPolicy = "iam:GetContextKeysForCustomPolicy", Reader;
    /// Names the condition keys that the policies of a user, a group or a role ask for.
    GetContextKeysForPrincipalPolicy = "iam:GetContextKeysForPrincipalPolicy", Reader;
    /// Counts what an account has.
    GetAccountSummary = "iam:GetAccountSummary", Reader;
    /// Makes an MFA device.
    CreateVirtualMFADevice = "iam:CreateVirtualMFADevice", Root;
    /// Deletes an MFA device.
    DeleteVirtualMFADevice = "iam:DeleteVirtualMFADevice", Root;
    /// Gives an MFA device to a user.
    EnableMFADevice = "iam:EnableMFADevice", Root;
    /// Takes an MFA device from its user.
    DeactivateMFADevice = "iam:DeactivateMFADevice", Root;
    /// Lists the MFA devices of a user.
    ListMFADevices = "iam:ListMFADevices", Reader;
    /// Lists the MFA devices of the account.
    ListVirtualMFADevices = "iam:ListVirtualMFADevices", Reader;
    /// Sets tags of an MFA device.
    TagMFADevice = "iam:TagMFADevice", Root;
    /// Removes tags of an MFA device.
    UntagMFADevice = "iam:UntagMFADevice", Root;
    /// Lists the tags of an MFA device.
    ListMFADeviceTags = "iam:ListMFADeviceTags", Reader;
    /// Has the clock of an MFA device followed again.
    ResyncMFADevice = "iam:ResyncMFADevice", Root;
    /// Makes an identity provider known.
    CreateOpenIDConnectProvider = "iam:CreateOpenIDConnectProvider", Root;
    /// Shows an identity provider.
    GetOpenIDConnectProvider = "iam:GetOpenIDConnectProvider", Reader;
    /// Lists identity providers.
    ListOpenIDConnectProviders = "iam:ListOpenIDConnectProviders", Reader;
    /// Has an identity provider be known no more.
    DeleteOpenIDConnectProvider = "iam:DeleteOpenIDConnectProvider", Root;
    /// Lets an audience of an identity provider in.
    AddClientIDToOpenIDConnectProvider = "iam:AddClientIDToOpenIDConnectProvider", Root;
    /// Ends that.
    RemoveClientIDFromOpenIDConnectProvider = "iam:RemoveClientIDFromOpenIDConnectProvider", Root;
    /// Changes the thumbprints of an identity provider.
    UpdateOpenIDConnectProviderThumbprint = "iam:UpdateOpenIDConnectProviderThumbprint", Root;
    /// Changes the keys of an identity provider, or where they are fetched.
    UpdateOpenIDConnectProviderKeys = "iam:UpdateOpenIDConnectProviderKeys", Root;
    /// Has an API server of Kubernetes review the tokens of an identity provider.
    UpdateOpenIDConnectProviderTokenReview = "iam:UpdateOpenIDConnectProviderTokenReview", Root;
    /// Sets tags of an identity provider.
    TagOpenIDConnectProvider = "iam:TagOpenIDConnectProvider", Root;
    /// Removes tags of an identity provider.
    UntagOpenIDConnectProvider = "iam:UntagOpenIDConnectProvider", Root;
    /// Lists the tags of an identity provider.
    ListOpenIDConnectProviderTags = "iam:ListOpenIDConnectProviderTags", Reader;
    /// Ends the sessions of a role.
    RevokeRoleSessions = "iam:RevokeRoleSessions", Root;
    /// Ends the sessions of a user.
    RevokeUserSessions = "iam:RevokeUserSessions", Root;
    /// Tells who the caller is.
    GetCallerIdentity = "sts:GetCallerIdentity", Reader;
    /// Tells whose an access key is.
    GetAccessKeyInfo = "sts:GetAccessKeyInfo", Reader;
    /// Begins a session of the caller itself.
    GetSessionToken = "sts:GetSessionToken", Operator;
    /// Begins a session of a role.
    AssumeRole = "sts:AssumeRole", Root;
    /// Begins a session of a role for a subject that an identity provider vouches for.
    AssumeRoleWithWebIdentity = "sts:AssumeRoleWithWebIdentity", Root;
    /// Gives a session tags, beside beginning it.
    TagSession = "sts:TagSession", Root;
    /// Says who is behind a session, beside beginning it.
    SetSourceIdentity = "sts:SetSourceIdentity", Root;
    /// Reads under the leader's lease, beside the reading action.
    LeaseRead = "conclave:LeaseRead", Operator;
    /// Reads data that may be stale, beside the reading action.
    StaleRead = "conclave:StaleRead", Operator;
    /// Shows the members of the cluster.
    DescribeCluster = "conclave:DescribeCluster", Reader;
    /// Forces a checkpoint on every node.
    CheckpointCluster = "conclave:CheckpointCluster", Operator;
    /// Computes every node's state digest.
    DigestCluster = "conclave:DigestCluster", Operator;
    /// Finds events of all accounts in the audit trail.
    DescribeEvents = "conclave:DescribeEvents", Root;
    /// Finds events in the audit trail.
    LookupEvents = "cloudtrail:LookupEvents", Reader;
    /// Lists the trail.
    ListTrails = "cloudtrail:ListTrails", Reader;
    /// Describes the trail.
    DescribeTrails = "cloudtrail:DescribeTrails", Reader;
    /// Describes one trail.
    GetTrail = "cloudtrail:GetTrail", Reader;
    /// Tells whether a trail is on.
    GetTrailStatus = "cloudtrail:GetTrailStatus", Reader;
    /// Tells which events a trail has.
    GetEventSelectors = "cloudtrail:GetEventSelectors", Reader;
    /// Makes or changes an alarm on a metric.
    PutMetricAlarm = "cloudwatch:PutMetricAlarm", Operator;
    /// Makes or changes an alarm on other alarms.
    PutCompositeAlarm = "cloudwatch:PutCompositeAlarm", Operator;
    /// Lists alarms.
    DescribeAlarms = "cloudwatch:DescribeAlarms", Reader;
    /// Lists the alarms on a metric.
    DescribeAlarmsForMetric = "cloudwatch:DescribeAlarmsForMetric", Reader;
    /// Lists the changes of alarms.
    DescribeAlarmHistory = "cloudwatch:DescribeAlarmHistory", Reader;
    /// Gives an alarm a state by hand.
    SetAlarmState = "cloudwatch:SetAlarmState", Operator;
    /// Lets alarms tell their topics.
    EnableAlarmActions = "cloudwatch:EnableAlarmActions", Operator;
    /// Keeps alarms from telling their topics.
    DisableAlarmActions = "cloudwatch:DisableAlarmActions", Operator;
    /// Deletes alarms.
    DeleteAlarms = "cloudwatch:DeleteAlarms", Operator;
    /// Adds points to metrics.
    PutMetricData = "cloudwatch:PutMetricData", Operator;
    /// Reads several metrics.
    GetMetricData = "cloudwatch:GetMetricData", Reader;
    /// Reads one metric.
    GetMetricStatistics = "cloudwatch:GetMetricStatistics", Reader;
    /// Lists metrics.
    ListMetrics = "cloudwatch:ListMetrics", Reader;
    /// Tags an alarm.
    TagAlarm = "cloudwatch:TagResource", Operator;
    /// Takes tags off an alarm.
    UntagAlarm = "cloudwatch:UntagResource", Operator;
    /// Lists the tags of an alarm.
    ListAlarmTags = "cloudwatch:ListTagsForResource", Reader;
    /// Makes a topic.
    CreateTopic = "sns:CreateTopic", Operator;
    /// Deletes a topic.
    DeleteTopic = "sns:DeleteTopic", Operator;
    /// Lists topics.
    ListTopics = "sns:ListTopics", Reader;
    /// Describes a topic.
    GetTopicAttributes = "sns:GetTopicAttributes", Reader;
    /// Changes a topic.
    SetTopicAttributes = "sns:SetTopicAttributes", Operator;
    /// Changes the policy of a topic. CreateTopic and SetTopicAttributes need it in addition to their own action.
    AddTopicPermission = "sns:AddPermission", Root;
    /// Adds a receiver to a topic.
    Subscribe = "sns:Subscribe", Operator;
    /// Takes a receiver off a topic.
    Unsubscribe = "sns:Unsubscribe", Operator;
    /// Lists the receivers of all topics.
    ListSubscriptions = "sns:ListSubscriptions", Reader;
    /// Lists the receivers of a topic.
    ListSubscriptionsByTopic = "sns:ListSubscriptionsByTopic", Reader;
    /// Describes a subscription.
    GetSubscriptionAttributes = "sns:GetSubscriptionAttributes", Reader;
    /// Changes a subscription.
    SetSubscriptionAttributes = "sns:SetSubscriptionAttributes", Operator;
    /// Sends a message to the receivers of a topic.
    Publish = "sns:Publish", Operator;
    /// Tags a topic.
    TagTopic = "sns:TagResource", Operator;
    /// Takes tags off a topic.
    UntagTopic = "sns:UntagResource", Operator;
    /// Lists the tags of a topic.
    ListTopicTags = "sns:ListTagsForResource", Reader;
    /// Names the log group of the audit trail.
    DescribeLogGroups = "logs:DescribeLogGroups", Reader;
    /// Names its stream.
    DescribeLogStreams = "logs:DescribeLogStreams", Reader;
    /// Lists the tags of the log group, which has none.
    ListLogGroupTags = "logs:ListTagsForResource", Reader;
    /// Reads its records, the oldest one first.
    FilterLogEvents = "logs:FilterLogEvents", Reader;
    /// Makes or changes a metric filter.
    PutMetricFilter = "logs:PutMetricFilter", Operator;
    /// Lists metric filters.
    DescribeMetricFilters = "logs:DescribeMetricFilters", Reader;
    /// Deletes a metric filter.
    DeleteMetricFilter = "logs:DeleteMetricFilter", Operator;
    /// Tries a pattern on texts.
    TestMetricFilter = "logs:TestMetricFilter", Operator;
    /// Reports usage and its cost.
    DescribeUsage = "conclave:DescribeUsage", Operator;
    /// Gives a user a password.
    CreateLoginProfile = "iam:CreateLoginProfile", Root;
    /// Tells whether a user has a password.
    GetLoginProfile = "iam:GetLoginProfile", Reader;
    /// Gives a user another password.
    UpdateLoginProfile = "iam:UpdateLoginProfile", Root;
    /// Takes a user's password away.
    DeleteLoginProfile = "iam:DeleteLoginProfile", Root;
    /// Changes the caller's own password.
    ChangePassword = "iam:ChangePassword", Operator;
    /// Makes a link that signs the caller in to the console.
    CreateConsoleLink = "signin:CreateConsoleLink", Operator;
    /// Signs in to the console.
    ConsoleLogin = "signin:ConsoleLogin", Operator;
    /// Signs out of the console.
    ConsoleLogout = "signin:ConsoleLogout", Operator;
    /// Tells the caller its own denials.
    ExplainOwnAccess = "conclave:ExplainOwnAccess", Reader;
    /// Lists the next windows of a schedule.
    PreviewSchedule = "conclave:PreviewSchedule", Reader;
    /// Verifies the audit trail, and shows its anchors.
    DescribeAuditTrail = "conclave:DescribeAuditTrail", Reader;
    /// Shows what is left of a key that was destroyed.
    DescribeShredding = "conclave:DescribeShredding", Reader;
    /// Has the files of every node hold nothing that has left the state.
    CompactCluster = "conclave:CompactCluster", Operator;
    /// Adds a node to the cluster.
    AddNode = "conclave:AddNode", Root;
    /// Takes a node out of the cluster.
    RemoveNode = "conclave:RemoveNode", Operator;
    /// Hands leadership to another node.
    TransferLeader = "conclave:TransferLeader", Operator;
    /// Has the level of the cluster stay.
    HoldUpgrade = "conclave:HoldUpgrade", Operator;
    /// Raises the level of the cluster.
    FinalizeUpgrade = "conclave:FinalizeUpgrade", Operator;
    /// Takes a level of the cluster back.
    RevertUpgrade = "conclave:RevertUpgrade", Root;
    /// Has a cluster that was restored rotate secrets and remove what is due again.
    ResumeCluster = "conclave:ResumeCluster", Operator;
    /// Gives the cluster another authority of nodes or of client ports.
    SetAuthority = "conclave:SetAuthority", Root;
    /// Ends the trust in the authority before it.
    DropAuthority = "conclave:DropAuthority", Operator;
    /// Begins or ends the trust in an authority of clients.
    SetClientAuthority = "conclave:SetClientAuthority", Root;
    /// Makes a backup of everything.
    CreateBackup = "conclave:CreateBackup", Operator;
    /// Shows the schedule of backups, and lists what it has made.
    DescribeBackups = "conclave:DescribeBackups", Reader;
    /// Lets today's providers of the root key open an older backup.
    RewrapBackup = "conclave:RewrapBackup", Operator;
    /// Takes the value of a secret from a backup.
    ReadBackup = "conclave:ReadBackup", Root;
    /// Has the cluster make backups by itself.
    SetBackupSchedule = "conclave:SetBackupSchedule", Operator;
    /// Ends that.
    RemoveBackupSchedule = "conclave:RemoveBackupSchedule", Operator;
    /// Shows the quotas.
    ListQuotas = "conclave:ListQuotas", Reader;
    /// Gives a quota another value.
    SetQuota = "conclave:SetQuota", Operator;
    /// Makes an account for a tenant.
    CreateAccount = "conclave:CreateAccount", Root;
    /// Lists the accounts of tenants.
    ListAccounts = "conclave:ListAccounts", Operator;
    /// Closes an account.
    CloseAccount = "conclave:CloseAccount", Operator;
    /// Opens an account again.
    ReopenAccount = "conclave:ReopenAccount", Operator;
    /// Registers a rotator.
    CreateRotator = "conclave:CreateRotator", Root;
    /// Lists rotators.
    ListRotators = "conclave:ListRotators", Operator;
    /// Has a rotator try a secret.
    TestRotator = "conclave:TestRotator", Operator;
    /// Takes a rotator off the list.
    DeleteRotator = "conclave:DeleteRotator", Operator;
    /// Seals every node.
    SealCluster = "conclave:SealCluster", Operator;
    /// Changes the root key, its providers or the barrier terms.
    ChangeKeyring = "conclave:ChangeKeyring", Root;
    /// Opens the root key with each provider.
    VerifyProviders = "conclave:VerifyProviders", Operator;
}

/// The actions on things that a cluster never has, such as instance profiles. Clients call them before they delete a
/// user or a role, so the built-in policies must allow them as AWS's do.
const ABSENT: &[(&str, Tier)] = &[
    ("iam:ListAccountAliases", Tier::Reader),
    ("iam:DeleteAccountAlias", Tier::Root),
    ("iam:GetAccountPasswordPolicy", Tier::Reader),
    ("iam:DeleteAccountPasswordPolicy", Tier::Root),
    ("iam:ListInstanceProfiles", Tier::Reader),
    ("iam:ListInstanceProfilesForRole", Tier::Reader),
    ("iam:GetInstanceProfile", Tier::Reader),
    ("iam:DeleteInstanceProfile", Tier::Root),
    ("iam:AddRoleToInstanceProfile", Tier::Root),
    ("iam:RemoveRoleFromInstanceProfile", Tier::Root),
    ("iam:ListInstanceProfileTags", Tier::Reader),
    ("iam:TagInstanceProfile", Tier::Root),
    ("iam:UntagInstanceProfile", Tier::Root),
    ("iam:ListSSHPublicKeys", Tier::Reader),
    ("iam:GetSSHPublicKey", Tier::Reader),
    ("iam:UpdateSSHPublicKey", Tier::Root),
    ("iam:DeleteSSHPublicKey", Tier::Root),
    ("iam:ListSigningCertificates", Tier::Reader),
    ("iam:UpdateSigningCertificate", Tier::Root),
    ("iam:DeleteSigningCertificate", Tier::Root),
    ("iam:ListServiceSpecificCredentials", Tier::Reader),
    ("iam:UpdateServiceSpecificCredential", Tier::Root),
    ("iam:ResetServiceSpecificCredential", Tier::Root),
    ("iam:DeleteServiceSpecificCredential", Tier::Root),
    ("iam:ListServerCertificates", Tier::Reader),
    ("iam:GetServerCertificate", Tier::Reader),
    ("iam:UpdateServerCertificate", Tier::Root),
    ("iam:DeleteServerCertificate", Tier::Root),
    ("iam:ListServerCertificateTags", Tier::Reader),
    ("iam:TagServerCertificate", Tier::Root),
    ("iam:UntagServerCertificate", Tier::Root),
    ("iam:ListSAMLProviders", Tier::Reader),
    ("iam:GetSAMLProvider", Tier::Reader),
    ("iam:UpdateSAMLProvider", Tier::Root),
    ("iam:DeleteSAMLProvider", Tier::Root),
    ("iam:ListSAMLProviderTags", Tier::Reader),
    ("iam:TagSAMLProvider", Tier::Root),
    ("iam:UntagSAMLProvider", Tier::Root),
    ("iam:GetServiceLastAccessedDetails", Tier::Reader),
    ("iam:GetServiceLastAccessedDetailsWithEntities", Tier::Reader),
    ("iam:GetOrganizationsAccessReport", Tier::Reader),
    ("iam:GetServiceLinkedRoleDeletionStatus", Tier::Reader),
    ("cloudtrail:CreateTrail", Tier::Root),
    ("cloudtrail:UpdateTrail", Tier::Root),
    ("cloudtrail:DeleteTrail", Tier::Root),
    ("cloudtrail:StartLogging", Tier::Root),
    ("cloudtrail:StopLogging", Tier::Root),
    ("cloudtrail:PutEventSelectors", Tier::Root),
    ("cloudtrail:PutInsightSelectors", Tier::Root),
];

impl Action {
    /// The action of that name, which has no case in policies either.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|action| action.name().eq_ignore_ascii_case(name)).copied()
    }

    /// The actions on things that the cluster never has.
    pub fn absent() -> impl Iterator<Item = Self> {
        ABSENT.iter().map(|(name, _)| Self::OnAbsent(name))
    }

    /// The service prefix of the name.
    pub fn service(self) -> &'static str {
        self.name().split_once(':').unwrap_or_default().0
    }

    /// Returns whether only the root principal may take the action, whatever the policies say. Whoever chooses the
    /// certificate authorities can issue themselves root's certificate, or pose as a node.
    pub const fn is_root_only(self) -> bool {
        matches!(self, Self::SetAuthority | Self::SetClientAuthority)
    }

    /// Returns whether the action administers the cluster, which only the account may do that the cluster was started
    /// with. The consistency of a read concerns its caller alone, and each account sees the rotators that it was given.
    pub fn administers(self) -> bool {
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
    pub const fn crosses_accounts(self) -> bool {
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
    use super::*;
    use crate::{Kind, Policy};

    #[test]
    fn the_lint_of_policies_knows_every_action() {
        for action in Action::ALL {
            let text = format!(r#"{{"Statement":{{"Effect":"Deny","Action":"{}","Resource":"*"}}}}"#, action.name());
            let policy = Policy::parse(&text, Kind::Identity).unwrap();
            let found = crate::lint(&policy, Kind::Identity);
            assert!(found.iter().all(|lint| lint.code != "UNKNOWN_ACTION"), "{found:?}");
        }
    }
}
