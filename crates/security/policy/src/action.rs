//! The action table: each action's name in policies and audit records, and its privilege tier.
//!
//! The built-in policies are generated from this table, so the tier of a new action determines who is granted it after
//! the next upgrade. `tests/golden/policies/` shows the result.

/// The privilege that an action needs. Each tier includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// Reads metadata of the caller's account or of the cluster. Changes nothing, and reveals no secret value.
    Reader,
    /// May make changes, but cannot be used to obtain a secret value or further privileges, even in combination with
    /// other actions of this tier.
    Operator,
    /// Can be used to obtain a secret value, further privileges or another account's audit records.
    Root,
}

/// The optional last column of the table.
enum Flag {
    /// See [`Action::allows_cross_account`].
    CrossAccount,
    /// See [`Action::is_root_only`].
    RootOnly,
}

macro_rules! actions {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $tier:ident $(, $flag:ident)?;)+) => {
        /// An API action, named as in policies and audit records.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Action {
            $($(#[$doc])* $variant,)+
            /// An action on a resource type that Conclave does not have. The name is one of [`Action::absent`].
            OnAbsent(&'static str),
        }

        impl Action {
            /// All actions except those on unsupported resource types.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// Returns the name in the form `service:Operation`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                    Self::OnAbsent(name) => name,
                }
            }

            const fn flags(self) -> &'static [Flag] {
                match self {
                    $(Self::$variant => &[$(Flag::$flag)?],)+
                    Self::OnAbsent(_) => &[],
                }
            }

            /// Returns the privilege tier. For an action with several [scopes](crate::Scope), this is the tier of the
            /// most dangerous one.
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
    CreateSecret = "secretsmanager:CreateSecret", Operator;
    GetSecretValue = "secretsmanager:GetSecretValue", Root, CrossAccount;
    /// Also requires GetSecretValue on each secret.
    BatchGetSecretValue = "secretsmanager:BatchGetSecretValue", Root;
    PutSecretValue = "secretsmanager:PutSecretValue", Operator, CrossAccount;
    DescribeSecret = "secretsmanager:DescribeSecret", Reader, CrossAccount;
    ListSecrets = "secretsmanager:ListSecrets", Reader;
    DeleteSecret = "secretsmanager:DeleteSecret", Operator, CrossAccount;
    /// Changes metadata, creates a version, or both.
    UpdateSecret = "secretsmanager:UpdateSecret", Root, CrossAccount;
    UpdateSecretVersionStage = "secretsmanager:UpdateSecretVersionStage", Root, CrossAccount;
    ListSecretVersionIds = "secretsmanager:ListSecretVersionIds", Reader, CrossAccount;
    RestoreSecret = "secretsmanager:RestoreSecret", Root, CrossAccount;
    TagResource = "secretsmanager:TagResource", Root, CrossAccount;
    UntagResource = "secretsmanager:UntagResource", Root, CrossAccount;
    PutResourcePolicy = "secretsmanager:PutResourcePolicy", Root, CrossAccount;
    GetResourcePolicy = "secretsmanager:GetResourcePolicy", Reader, CrossAccount;
    DeleteResourcePolicy = "secretsmanager:DeleteResourcePolicy", Root, CrossAccount;
    /// Required in addition to PutResourcePolicy to validate a policy.
    ValidateResourcePolicy = "secretsmanager:ValidateResourcePolicy", Reader, CrossAccount;
    ListResourcePolicies = "secretsmanager:ListResourcePolicies", Reader, CrossAccount;
    ReplicateSecretToRegions = "secretsmanager:ReplicateSecretToRegions", Root;
    RemoveRegionsFromReplication = "secretsmanager:RemoveRegionsFromReplication", Operator;
    StopReplicationToReplica = "secretsmanager:StopReplicationToReplica", Root;
    AssociateCrossAccountReplica = "secretsmanager:AssociateCrossAccountReplica", Root;
    DisassociateCrossAccountReplica = "secretsmanager:DisassociateCrossAccountReplica", Operator;
    RotateSecret = "secretsmanager:RotateSecret", Root;
    CancelRotateSecret = "secretsmanager:CancelRotateSecret", Operator;
    GetRandomPassword = "secretsmanager:GetRandomPassword", Operator;
    CreateKey = "kms:CreateKey", Operator;
    DescribeKey = "kms:DescribeKey", Reader, CrossAccount;
    ListKeys = "kms:ListKeys", Reader;
    CreateAlias = "kms:CreateAlias", Root;
    UpdateAlias = "kms:UpdateAlias", Root;
    DeleteAlias = "kms:DeleteAlias", Root;
    ListAliases = "kms:ListAliases", Reader;
    EnableKey = "kms:EnableKey", Root;
    DisableKey = "kms:DisableKey", Operator;
    ScheduleKeyDeletion = "kms:ScheduleKeyDeletion", Operator;
    CancelKeyDeletion = "kms:CancelKeyDeletion", Root;
    EnableKeyRotation = "kms:EnableKeyRotation", Operator;
    DisableKeyRotation = "kms:DisableKeyRotation", Operator;
    GetKeyRotationStatus = "kms:GetKeyRotationStatus", Reader, CrossAccount;
    RotateKeyOnDemand = "kms:RotateKeyOnDemand", Operator;
    ListKeyRotations = "kms:ListKeyRotations", Reader;
    Encrypt = "kms:Encrypt", Operator, CrossAccount;
    Decrypt = "kms:Decrypt", Root, CrossAccount;
    ReEncryptFrom = "kms:ReEncryptFrom", Root, CrossAccount;
    ReEncryptTo = "kms:ReEncryptTo", Root, CrossAccount;
    GenerateDataKey = "kms:GenerateDataKey", Root, CrossAccount;
    GenerateDataKeyWithoutPlaintext = "kms:GenerateDataKeyWithoutPlaintext", Operator, CrossAccount;
    GenerateRandom = "kms:GenerateRandom", Operator;
    /// Signatures and MACs can serve as credentials, for example in an identity provider's tokens.
    Sign = "kms:Sign", Root, CrossAccount;
    Verify = "kms:Verify", Operator, CrossAccount;
    GetPublicKey = "kms:GetPublicKey", Reader, CrossAccount;
    GenerateMac = "kms:GenerateMac", Root, CrossAccount;
    VerifyMac = "kms:VerifyMac", Operator, CrossAccount;
    PutKeyPolicy = "kms:PutKeyPolicy", Root;
    GetKeyPolicy = "kms:GetKeyPolicy", Reader;
    ListKeyPolicies = "kms:ListKeyPolicies", Reader;
    CreateGrant = "kms:CreateGrant", Root, CrossAccount;
    ListGrants = "kms:ListGrants", Reader, CrossAccount;
    RevokeGrant = "kms:RevokeGrant", Operator, CrossAccount;
    RetireGrant = "kms:RetireGrant", Operator, CrossAccount;
    ListRetirableGrants = "kms:ListRetirableGrants", Reader;
    TagKey = "kms:TagResource", Root;
    UntagKey = "kms:UntagResource", Root;
    ListResourceTags = "kms:ListResourceTags", Reader;
    UpdateKeyDescription = "kms:UpdateKeyDescription", Operator;
    CreateUser = "iam:CreateUser", Root;
    GetUser = "iam:GetUser", Reader;
    ListUsers = "iam:ListUsers", Reader;
    UpdateUser = "iam:UpdateUser", Root;
    DeleteUser = "iam:DeleteUser", Root;
    TagUser = "iam:TagUser", Root;
    UntagUser = "iam:UntagUser", Root;
    ListUserTags = "iam:ListUserTags", Reader;
    CreateAccessKey = "iam:CreateAccessKey", Root;
    ListAccessKeys = "iam:ListAccessKeys", Reader;
    UpdateAccessKey = "iam:UpdateAccessKey", Root;
    DeleteAccessKey = "iam:DeleteAccessKey", Root;
    GetAccessKeyLastUsed = "iam:GetAccessKeyLastUsed", Reader;
    CreateGroup = "iam:CreateGroup", Root;
    GetGroup = "iam:GetGroup", Reader;
    ListGroups = "iam:ListGroups", Reader;
    UpdateGroup = "iam:UpdateGroup", Root;
    DeleteGroup = "iam:DeleteGroup", Root;
    AddUserToGroup = "iam:AddUserToGroup", Root;
    RemoveUserFromGroup = "iam:RemoveUserFromGroup", Root;
    ListGroupsForUser = "iam:ListGroupsForUser", Reader;
    CreateRole = "iam:CreateRole", Root;
    GetRole = "iam:GetRole", Reader;
    ListRoles = "iam:ListRoles", Reader;
    UpdateRole = "iam:UpdateRole", Root;
    UpdateRoleDescription = "iam:UpdateRoleDescription", Root;
    DeleteRole = "iam:DeleteRole", Root;
    UpdateAssumeRolePolicy = "iam:UpdateAssumeRolePolicy", Root;
    TagRole = "iam:TagRole", Root;
    UntagRole = "iam:UntagRole", Root;
    ListRoleTags = "iam:ListRoleTags", Reader;
    PutUserPolicy = "iam:PutUserPolicy", Root;
    GetUserPolicy = "iam:GetUserPolicy", Reader;
    DeleteUserPolicy = "iam:DeleteUserPolicy", Root;
    ListUserPolicies = "iam:ListUserPolicies", Reader;
    PutGroupPolicy = "iam:PutGroupPolicy", Root;
    GetGroupPolicy = "iam:GetGroupPolicy", Reader;
    DeleteGroupPolicy = "iam:DeleteGroupPolicy", Root;
    ListGroupPolicies = "iam:ListGroupPolicies", Reader;
    PutRolePolicy = "iam:PutRolePolicy", Root;
    GetRolePolicy = "iam:GetRolePolicy", Reader;
    DeleteRolePolicy = "iam:DeleteRolePolicy", Root;
    ListRolePolicies = "iam:ListRolePolicies", Reader;
    CreatePolicy = "iam:CreatePolicy", Root;
    GetPolicy = "iam:GetPolicy", Reader;
    ListPolicies = "iam:ListPolicies", Reader;
    DeletePolicy = "iam:DeletePolicy", Root;
    CreatePolicyVersion = "iam:CreatePolicyVersion", Root;
    GetPolicyVersion = "iam:GetPolicyVersion", Reader;
    ListPolicyVersions = "iam:ListPolicyVersions", Reader;
    DeletePolicyVersion = "iam:DeletePolicyVersion", Root;
    SetDefaultPolicyVersion = "iam:SetDefaultPolicyVersion", Root;
    TagPolicy = "iam:TagPolicy", Root;
    UntagPolicy = "iam:UntagPolicy", Root;
    ListPolicyTags = "iam:ListPolicyTags", Reader;
    ListEntitiesForPolicy = "iam:ListEntitiesForPolicy", Reader;
    AttachUserPolicy = "iam:AttachUserPolicy", Root;
    DetachUserPolicy = "iam:DetachUserPolicy", Root;
    ListAttachedUserPolicies = "iam:ListAttachedUserPolicies", Reader;
    AttachGroupPolicy = "iam:AttachGroupPolicy", Root;
    DetachGroupPolicy = "iam:DetachGroupPolicy", Root;
    ListAttachedGroupPolicies = "iam:ListAttachedGroupPolicies", Reader;
    AttachRolePolicy = "iam:AttachRolePolicy", Root;
    DetachRolePolicy = "iam:DetachRolePolicy", Root;
    ListAttachedRolePolicies = "iam:ListAttachedRolePolicies", Reader;
    PutUserPermissionsBoundary = "iam:PutUserPermissionsBoundary", Root;
    DeleteUserPermissionsBoundary = "iam:DeleteUserPermissionsBoundary", Root;
    PutRolePermissionsBoundary = "iam:PutRolePermissionsBoundary", Root;
    DeleteRolePermissionsBoundary = "iam:DeleteRolePermissionsBoundary", Root;
    /// Binds a client certificate to a user or role.
    BindCertificate = "iam:BindCertificate", Root;
    UnbindCertificate = "iam:UnbindCertificate", Root;
    ListCertificateBindings = "iam:ListCertificateBindings", Reader;
    SimulateCustomPolicy = "iam:SimulateCustomPolicy", Reader;
    SimulatePrincipalPolicy = "iam:SimulatePrincipalPolicy", Reader;
    GetContextKeysForCustomPolicy = "iam:GetContextKeysForCustomPolicy", Reader;
    GetContextKeysForPrincipalPolicy = "iam:GetContextKeysForPrincipalPolicy", Reader;
    GetAccountSummary = "iam:GetAccountSummary", Reader;
    CreateVirtualMFADevice = "iam:CreateVirtualMFADevice", Root;
    DeleteVirtualMFADevice = "iam:DeleteVirtualMFADevice", Root;
    EnableMFADevice = "iam:EnableMFADevice", Root;
    DeactivateMFADevice = "iam:DeactivateMFADevice", Root;
    ListMFADevices = "iam:ListMFADevices", Reader;
    ListVirtualMFADevices = "iam:ListVirtualMFADevices", Reader;
    TagMFADevice = "iam:TagMFADevice", Root;
    UntagMFADevice = "iam:UntagMFADevice", Root;
    ListMFADeviceTags = "iam:ListMFADeviceTags", Reader;
    ResyncMFADevice = "iam:ResyncMFADevice", Root;
    CreateOpenIDConnectProvider = "iam:CreateOpenIDConnectProvider", Root;
    GetOpenIDConnectProvider = "iam:GetOpenIDConnectProvider", Reader;
    ListOpenIDConnectProviders = "iam:ListOpenIDConnectProviders", Reader;
    DeleteOpenIDConnectProvider = "iam:DeleteOpenIDConnectProvider", Root;
    AddClientIDToOpenIDConnectProvider = "iam:AddClientIDToOpenIDConnectProvider", Root;
    RemoveClientIDFromOpenIDConnectProvider = "iam:RemoveClientIDFromOpenIDConnectProvider", Root;
    UpdateOpenIDConnectProviderThumbprint = "iam:UpdateOpenIDConnectProviderThumbprint", Root;
    /// Changes an identity provider's signing keys, or where they are fetched from.
    UpdateOpenIDConnectProviderKeys = "iam:UpdateOpenIDConnectProviderKeys", Root;
    /// Configures Kubernetes token review for an identity provider.
    UpdateOpenIDConnectProviderTokenReview = "iam:UpdateOpenIDConnectProviderTokenReview", Root;
    /// Configures single sign-on through an identity provider.
    UpdateOpenIDConnectProviderSignIn = "iam:UpdateOpenIDConnectProviderSignIn", Root;
    TagOpenIDConnectProvider = "iam:TagOpenIDConnectProvider", Root;
    UntagOpenIDConnectProvider = "iam:UntagOpenIDConnectProvider", Root;
    ListOpenIDConnectProviderTags = "iam:ListOpenIDConnectProviderTags", Reader;
    RevokeRoleSessions = "iam:RevokeRoleSessions", Root;
    RevokeUserSessions = "iam:RevokeUserSessions", Root;
    /// Revokes the sessions of one subject of an identity provider.
    RevokeSubjectSessions = "iam:RevokeSubjectSessions", Root;
    GetCallerIdentity = "sts:GetCallerIdentity", Reader;
    GetAccessKeyInfo = "sts:GetAccessKeyInfo", Reader;
    GetSessionToken = "sts:GetSessionToken", Operator;
    AssumeRole = "sts:AssumeRole", Root;
    AssumeRoleWithWebIdentity = "sts:AssumeRoleWithWebIdentity", Root;
    /// Required to pass session tags, in addition to the action that creates the session.
    TagSession = "sts:TagSession", Root;
    /// Required to set a source identity, in addition to the action that creates the session.
    SetSourceIdentity = "sts:SetSourceIdentity", Root;
    /// Required for a leader lease read, in addition to the read action itself.
    LeaseRead = "conclave:LeaseRead", Operator;
    /// Required for a possibly stale read, in addition to the read action itself.
    StaleRead = "conclave:StaleRead", Operator;
    /// Shows the members of the cluster.
    DescribeCluster = "conclave:DescribeCluster", Reader;
    /// Forces a checkpoint on every node.
    CheckpointCluster = "conclave:CheckpointCluster", Operator;
    /// Computes every node's state digest.
    DigestCluster = "conclave:DigestCluster", Operator;
    /// Searches the audit events of all accounts.
    DescribeEvents = "conclave:DescribeEvents", Root;
    LookupEvents = "cloudtrail:LookupEvents", Reader;
    ListTrails = "cloudtrail:ListTrails", Reader;
    DescribeTrails = "cloudtrail:DescribeTrails", Reader;
    GetTrail = "cloudtrail:GetTrail", Reader;
    GetTrailStatus = "cloudtrail:GetTrailStatus", Reader;
    GetEventSelectors = "cloudtrail:GetEventSelectors", Reader;
    PutMetricAlarm = "cloudwatch:PutMetricAlarm", Operator;
    PutCompositeAlarm = "cloudwatch:PutCompositeAlarm", Operator;
    DescribeAlarms = "cloudwatch:DescribeAlarms", Reader;
    DescribeAlarmsForMetric = "cloudwatch:DescribeAlarmsForMetric", Reader;
    DescribeAlarmHistory = "cloudwatch:DescribeAlarmHistory", Reader;
    SetAlarmState = "cloudwatch:SetAlarmState", Operator;
    EnableAlarmActions = "cloudwatch:EnableAlarmActions", Operator;
    DisableAlarmActions = "cloudwatch:DisableAlarmActions", Operator;
    DeleteAlarms = "cloudwatch:DeleteAlarms", Operator;
    PutMetricData = "cloudwatch:PutMetricData", Operator;
    GetMetricData = "cloudwatch:GetMetricData", Reader;
    GetMetricStatistics = "cloudwatch:GetMetricStatistics", Reader;
    ListMetrics = "cloudwatch:ListMetrics", Reader;
    TagAlarm = "cloudwatch:TagResource", Operator;
    UntagAlarm = "cloudwatch:UntagResource", Operator;
    ListAlarmTags = "cloudwatch:ListTagsForResource", Reader;
    CreateTopic = "sns:CreateTopic", Operator;
    DeleteTopic = "sns:DeleteTopic", Operator;
    ListTopics = "sns:ListTopics", Reader;
    GetTopicAttributes = "sns:GetTopicAttributes", Reader;
    SetTopicAttributes = "sns:SetTopicAttributes", Operator;
    /// Changes a topic's policy. CreateTopic and SetTopicAttributes require it in addition to their own action.
    AddTopicPermission = "sns:AddPermission", Root;
    Subscribe = "sns:Subscribe", Operator;
    Unsubscribe = "sns:Unsubscribe", Operator;
    ListSubscriptions = "sns:ListSubscriptions", Reader;
    ListSubscriptionsByTopic = "sns:ListSubscriptionsByTopic", Reader;
    GetSubscriptionAttributes = "sns:GetSubscriptionAttributes", Reader;
    SetSubscriptionAttributes = "sns:SetSubscriptionAttributes", Operator;
    Publish = "sns:Publish", Operator;
    TagTopic = "sns:TagResource", Operator;
    UntagTopic = "sns:UntagResource", Operator;
    ListTopicTags = "sns:ListTagsForResource", Reader;
    /// Lists the audit trail's log group.
    DescribeLogGroups = "logs:DescribeLogGroups", Reader;
    DescribeLogStreams = "logs:DescribeLogStreams", Reader;
    /// Lists the log group's tags, which are always empty.
    ListLogGroupTags = "logs:ListTagsForResource", Reader;
    /// Reads audit records, oldest first.
    FilterLogEvents = "logs:FilterLogEvents", Reader;
    PutMetricFilter = "logs:PutMetricFilter", Operator;
    DescribeMetricFilters = "logs:DescribeMetricFilters", Reader;
    DeleteMetricFilter = "logs:DeleteMetricFilter", Operator;
    TestMetricFilter = "logs:TestMetricFilter", Operator;
    /// Reports usage and its cost.
    DescribeUsage = "conclave:DescribeUsage", Operator;
    CreateLoginProfile = "iam:CreateLoginProfile", Root;
    GetLoginProfile = "iam:GetLoginProfile", Reader;
    UpdateLoginProfile = "iam:UpdateLoginProfile", Root;
    DeleteLoginProfile = "iam:DeleteLoginProfile", Root;
    ChangePassword = "iam:ChangePassword", Operator;
    /// Creates a link that signs the caller in to the console.
    CreateConsoleLink = "signin:CreateConsoleLink", Operator;
    ConsoleLogin = "signin:ConsoleLogin", Operator;
    ConsoleLogout = "signin:ConsoleLogout", Operator;
    /// Explains why the caller's own requests are denied.
    ExplainOwnAccess = "conclave:ExplainOwnAccess", Reader;
    /// Lists the upcoming windows of a rotation schedule.
    PreviewSchedule = "conclave:PreviewSchedule", Reader;
    /// Verifies the audit trail and shows its anchors.
    DescribeAuditTrail = "conclave:DescribeAuditTrail", Reader;
    /// Shows what remains of a destroyed key.
    DescribeShredding = "conclave:DescribeShredding", Reader;
    /// Rewrites every node's files so that they no longer contain deleted data.
    CompactCluster = "conclave:CompactCluster", Operator;
    AddNode = "conclave:AddNode", Root;
    RemoveNode = "conclave:RemoveNode", Operator;
    TransferLeader = "conclave:TransferLeader", Operator;
    /// Holds the cluster at its current level.
    HoldUpgrade = "conclave:HoldUpgrade", Operator;
    /// Raises the cluster level.
    FinalizeUpgrade = "conclave:FinalizeUpgrade", Operator;
    /// Lowers the cluster level by one.
    RevertUpgrade = "conclave:RevertUpgrade", Root;
    /// Resumes rotations and scheduled deletions after a restore.
    ResumeCluster = "conclave:ResumeCluster", Operator;
    /// Moves the cluster's time back to the present.
    RepairTime = "conclave:RepairTime", Operator;
    /// Replaces the CA for nodes or for the client-facing ports.
    SetAuthority = "conclave:SetAuthority", Root, RootOnly;
    /// Stops trusting the previous CA.
    DropAuthority = "conclave:DropAuthority", Operator;
    /// Adds or removes a trusted client CA.
    SetClientAuthority = "conclave:SetClientAuthority", Root, RootOnly;
    CreateBackup = "conclave:CreateBackup", Operator;
    /// Shows the backup schedule and lists its backups.
    DescribeBackups = "conclave:DescribeBackups", Reader;
    /// Rewraps an older backup so that the current root key providers can decrypt it.
    RewrapBackup = "conclave:RewrapBackup", Operator;
    /// Reads a secret value from a backup.
    ReadBackup = "conclave:ReadBackup", Root;
    SetBackupSchedule = "conclave:SetBackupSchedule", Operator;
    RemoveBackupSchedule = "conclave:RemoveBackupSchedule", Operator;
    ListQuotas = "conclave:ListQuotas", Reader;
    SetQuota = "conclave:SetQuota", Operator;
    /// Changes cluster settings. These include the audit sinks, which receive the audit records of every account.
    UpdateSettings = "conclave:UpdateSettings", Root;
    CreateAccount = "conclave:CreateAccount", Root;
    ListAccounts = "conclave:ListAccounts", Operator;
    CloseAccount = "conclave:CloseAccount", Operator;
    ReopenAccount = "conclave:ReopenAccount", Operator;
    CreateRotator = "conclave:CreateRotator", Root;
    ListRotators = "conclave:ListRotators", Operator;
    /// Tests a rotator against a secret.
    TestRotator = "conclave:TestRotator", Operator;
    DeleteRotator = "conclave:DeleteRotator", Operator;
    /// Claims and completes a rotator's steps. Its worker needs no Allow, and no Allow suffices for anyone else.
    ServeRotator = "conclave:ServeRotator", Root;
    /// Seals every node.
    SealCluster = "conclave:SealCluster", Operator;
    /// Changes the root key, its providers or the barrier key terms.
    ChangeKeyring = "conclave:ChangeKeyring", Root;
    /// Checks that each provider can unwrap the root key.
    VerifyProviders = "conclave:VerifyProviders", Operator;
    /// Restores the default policy of a KMS key in any account. The caller must also present an unseal provider.
    ResetKeyPolicy = "conclave:ResetKeyPolicy", Root, RootOnly;
}

/// Actions on resource types that Conclave does not have, such as instance profiles. Clients call them before deleting
/// a user or role, so the built-in policies must allow them, as AWS's managed policies do.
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
    /// Looks up an action by name, ignoring case as policies do.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|action| action.name().eq_ignore_ascii_case(name)).copied()
    }

    /// Returns the actions on resource types that Conclave does not have.
    pub fn absent() -> impl Iterator<Item = Self> {
        ABSENT.iter().map(|(name, _)| Self::OnAbsent(name))
    }

    /// Returns the service prefix of the name.
    pub fn service(self) -> &'static str {
        self.name().split_once(':').unwrap_or_default().0
    }

    /// Returns whether only the root principal may perform the action, regardless of policies. Anyone who controls the
    /// CAs can issue themselves root's certificate or impersonate a node, and a reset overrides any key policy.
    pub const fn is_root_only(self) -> bool {
        matches!(self.flags(), [Flag::RootOnly])
    }

    /// Returns whether the action administers the cluster, which only the bootstrap account may do. Read consistency
    /// affects only the caller, and each account can list its own rotators, so those actions are excluded.
    pub fn is_cluster_admin(self) -> bool {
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

    /// Returns whether an overloaded node keeps a reserve for the action, because it operates the cluster or is used to
    /// revoke access.
    pub fn has_reserve(self) -> bool {
        matches!(self.service(), "iam" | "conclave")
            || matches!(
                self,
                Self::PutResourcePolicy
                    | Self::DeleteResourcePolicy
                    | Self::DisableKey
                    | Self::PutKeyPolicy
                    | Self::RevokeGrant
                    | Self::RetireGrant
            )
    }

    /// Returns whether the action can target another account's resources, if that account allows it. All other actions
    /// stay within the caller's account.
    ///
    /// Source: "AWS KMS permissions", column "Cross-account use", in the KMS developer guide. AWS Secrets Manager has
    /// no such table; rotation and replication are restricted to the secret's owner.
    pub const fn allows_cross_account(self) -> bool {
        matches!(self.flags(), [Flag::CrossAccount])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Kind, Policy};

    #[test]
    fn linter_knows_every_action() {
        for action in Action::ALL {
            let text = format!(r#"{{"Statement":{{"Effect":"Deny","Action":"{}","Resource":"*"}}}}"#, action.name());
            let policy = Policy::parse(&text, Kind::Identity).unwrap();
            let found = crate::lint(&types::Steps::default(), &policy, Kind::Identity);
            assert!(found.iter().all(|lint| lint.code != "UNKNOWN_ACTION"), "{found:?}");
        }
    }
}
