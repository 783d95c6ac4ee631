//! The answers. Those operations that have none here answer nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::{Entries, Output, Told, Value, Writer, answers, filled};
use types::{AccessKeyId, GroupName, Plaintext, PolicyName, RoleName, Tag, Timestamp, UniqueId, UserName};

/// A user. Listings leave out the boundary and the tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserDescription {
    /// Path of the user.
    pub path: String,
    /// Name of the user.
    pub user_name: UserName,
    /// The user's id.
    pub user_id: UniqueId,
    /// The user's ARN.
    pub arn: String,
    /// Time when the user was created.
    pub create_date: Timestamp,
    /// The ARN of the policy that bounds the user.
    pub permissions_boundary: Option<String>,
    /// Omitted on the wire when there are none.
    pub tags: Vec<Tag>,
}

/// The root of the account, which GetUser shows to root itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RootDescription {
    /// The account's number.
    pub user_id: String,
    /// The ARN of root.
    pub arn: String,
    /// Time when the account was created, as far as it is known.
    pub create_date: Timestamp,
}

/// GetUser's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GetUserOutput {
    /// A user.
    User(UserDescription),
    /// Root, which has no name.
    Root(RootDescription),
}

/// CreateUser's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateUserOutput {
    /// The new user.
    pub user: UserDescription,
}

/// ListUsers' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListUsersOutput {
    /// One page.
    pub users: Vec<UserDescription>,
    /// Marker of the next page; absent on the last one, as `IsTruncated` is false there.
    pub marker: Option<String>,
}

/// The answer of the listings of tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListTagsOutput {
    /// One page, in the order of the keys.
    pub tags: Vec<Tag>,
    /// As in [`ListUsersOutput`].
    pub marker: Option<String>,
}

/// An access key, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessKeyMetadata {
    /// User that has it; absent for root.
    pub user_name: Option<UserName>,
    /// Id.
    pub access_key_id: AccessKeyId,
    /// `Active` or `Inactive`.
    pub status: &'static str,
    /// Time of its creation.
    pub create_date: Timestamp,
}

/// CreateAccessKey's answer: the only one that ever shows the secret.
#[derive(Debug)]
pub struct CreateAccessKeyOutput {
    /// The key.
    pub access_key: AccessKeyMetadata,
    /// Secret of the key: 40 characters.
    pub secret_access_key: Plaintext,
}

/// ListAccessKeys' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAccessKeysOutput {
    /// One page.
    pub access_key_metadata: Vec<AccessKeyMetadata>,
    /// As in [`ListUsersOutput`].
    pub marker: Option<String>,
}

/// GetAccessKeyLastUsed's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetAccessKeyLastUsedOutput {
    /// User that has it; absent for root.
    pub user_name: Option<UserName>,
    /// Absent for a key that was never used.
    pub last_used: Option<LastUsed>,
}

/// The last use of an access key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastUsed {
    /// Time of the use.
    pub date: Timestamp,
    /// Service that it was used for.
    pub service_name: String,
    /// Region that it was used in.
    pub region: String,
}

/// A group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDescription {
    /// Path.
    pub path: String,
    /// Name.
    pub group_name: GroupName,
    /// Id.
    pub group_id: UniqueId,
    /// ARN.
    pub arn: String,
    /// Time of its creation.
    pub create_date: Timestamp,
}

/// CreateGroup's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateGroupOutput {
    /// The new group.
    pub group: GroupDescription,
}

/// GetGroup's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetGroupOutput {
    /// The group.
    pub group: GroupDescription,
    /// One page of its members.
    pub users: Vec<UserDescription>,
    /// As in [`ListUsersOutput`].
    pub marker: Option<String>,
}

/// The answer of ListGroups and of ListGroupsForUser.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListGroupsOutput {
    /// One page.
    pub groups: Vec<GroupDescription>,
    /// As in [`ListUsersOutput`].
    pub marker: Option<String>,
}

/// A role. Listings leave out the boundary and the tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleDescription {
    /// Path.
    pub path: String,
    /// Name.
    pub role_name: RoleName,
    /// Id.
    pub role_id: UniqueId,
    /// ARN.
    pub arn: String,
    /// Time of its creation.
    pub create_date: Timestamp,
    /// Trust policy, as it was given.
    pub assume_role_policy_document: Arc<str>,
    /// Description.
    pub description: Option<Arc<str>>,
    /// Seconds.
    pub max_session_duration: u32,
    /// The ARN of the policy that bounds it.
    pub permissions_boundary: Option<String>,
    /// Omitted on the wire when there are none.
    pub tags: Vec<Tag>,
}

/// The answer of CreateRole and UpdateRoleDescription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleOutput {
    /// The role.
    pub role: RoleDescription,
}

/// GetRole's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetRoleOutput {
    /// The role.
    pub role: RoleDescription,
}

/// ListRoles' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListRolesOutput {
    /// One page.
    pub roles: Vec<RoleDescription>,
    /// As in [`ListUsersOutput`].
    pub marker: Option<String>,
}

/// UpdateRole's answer, which has no members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UpdateRoleOutput;

/// Name of a user, a group or a role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdentityName {
    /// A user.
    User(UserName),
    /// A group.
    Group(GroupName),
    /// A role.
    Role(RoleName),
}

/// The answer of GetUserPolicy, GetGroupPolicy and GetRolePolicy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InlinePolicyOutput {
    /// Holder of the policy.
    pub owner: IdentityName,
    /// Name.
    pub policy_name: PolicyName,
    /// The policy, as it was given.
    pub policy_document: Arc<str>,
}

/// The answer of the listings of inline policies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListInlinePoliciesOutput {
    /// One page of their names.
    pub policy_names: Vec<PolicyName>,
    /// As in [`ListUsersOutput`].
    pub marker: Option<String>,
}

/// A managed policy. Listings leave out the description and the tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyDescription {
    /// Name.
    pub policy_name: String,
    /// Id.
    pub policy_id: String,
    /// ARN.
    pub arn: String,
    /// Path.
    pub path: String,
    /// The version in force.
    pub default_version_id: String,
    /// Users, groups and roles that it is attached to.
    pub attachment_count: usize,
    /// Users and roles that it bounds.
    pub permissions_boundary_usage_count: usize,
    /// Description.
    pub description: Option<Arc<str>>,
    /// Time of its creation.
    pub create_date: Timestamp,
    /// Time when it last got a version or another one in force.
    pub update_date: Timestamp,
    /// Omitted on the wire when there are none.
    pub tags: Vec<Tag>,
}

/// The answer of CreatePolicy and GetPolicy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyOutput {
    /// The policy.
    pub policy: PolicyDescription,
}

/// ListPolicies' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListPoliciesOutput {
    /// One page.
    pub policies: Vec<PolicyDescription>,
    /// As in [`ListUsersOutput`].
    pub marker: Option<String>,
}

/// A version of a managed policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyVersionDescription {
    /// The policy, as it was given; shown by GetPolicyVersion alone.
    pub document: Option<Arc<str>>,
    /// `v` and its number.
    pub version_id: String,
    /// True for the version in force.
    pub is_default_version: bool,
    /// Time of its creation.
    pub create_date: Timestamp,
}

/// The answer of CreatePolicyVersion and GetPolicyVersion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyVersionOutput {
    /// The version.
    pub policy_version: PolicyVersionDescription,
}

/// ListPolicyVersions' answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListPolicyVersionsOutput {
    /// One page, the newest first.
    pub versions: Vec<PolicyVersionDescription>,
    /// As in [`ListUsersOutput`].
    pub marker: Option<String>,
}

/// A managed policy that is attached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttachedPolicy {
    /// Name.
    pub policy_name: String,
    /// ARN.
    pub policy_arn: String,
}

/// The answer of the listings of attached policies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAttachedPoliciesOutput {
    /// One page.
    pub attached_policies: Vec<AttachedPolicy>,
    /// As in [`ListUsersOutput`].
    pub marker: Option<String>,
}

/// User, group or role that a managed policy concerns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyHolder {
    /// Name of the holder.
    pub name: IdentityName,
    /// The holder's id.
    pub id: UniqueId,
}

/// ListEntitiesForPolicy's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListEntitiesForPolicyOutput {
    /// One page: groups, then users, then roles.
    pub holders: Vec<PolicyHolder>,
    /// As in [`ListUsersOutput`].
    pub marker: Option<String>,
}

/// A place in the text of a policy, both counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The line.
    pub line: usize,
    /// The character of the line.
    pub column: usize,
}

/// A statement that a simulated decision rests on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MatchedStatement {
    /// Name of the policy.
    pub source_policy_id: String,
    /// Kind of policy: `IAM Policy`, `Resource Policy` or the like.
    pub source_policy_type: String,
    /// Start of the statement.
    pub start: Position,
    /// End of the statement.
    pub end: Position,
}

/// Result of a simulated action on a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EvaluationResult {
    /// The action.
    pub action: String,
    /// The resource.
    pub resource: String,
    /// `allowed`, `explicitDeny` or `implicitDeny`.
    pub decision: &'static str,
    /// The statements that it rests on.
    pub matched_statements: Vec<MatchedStatement>,
    /// Keys of conditions that the request gave no value for.
    pub missing_context_values: Vec<String>,
    /// Decision of the boundary; absent without a boundary.
    pub allowed_by_permissions_boundary: Option<bool>,
}

/// The answer of SimulateCustomPolicy and SimulatePrincipalPolicy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimulatePolicyOutput {
    /// One page.
    pub evaluation_results: Vec<EvaluationResult>,
    /// As in [`ListUsersOutput`].
    pub marker: Option<String>,
}

/// The answer of GetContextKeysForCustomPolicy and GetContextKeysForPrincipalPolicy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContextKeysOutput {
    /// Names of condition keys, each once.
    pub context_key_names: Vec<String>,
}

/// GetAccountSummary's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetAccountSummaryOutput {
    /// Counts and quotas, by AWS's names.
    pub summary_map: BTreeMap<&'static str, u64>,
}

/// Text of AWS for an access key that was never used.
const NOT_APPLICABLE: &str = "N/A";

/// A boundary as AWS tells it of a user or a role.
struct Boundary<'a>(&'a str);

/// The say of a boundary in a simulated decision, as AWS tells it.
struct Bounded(bool);

/// An access key with its secret, as AWS tells it.
struct NewAccessKey<'a>(&'a CreateAccessKeyOutput);

/// The last use of an access key, as AWS tells it.
struct Used<'a>(Option<&'a LastUsed>);

/// A role with its last use, of which nothing is known. Clients of AWS want the member all the same.
struct WithLastUse<'a>(&'a RoleDescription);

answers! {
    UserDescription: |user| {
        "Path": user.path,
        "UserName": user.user_name,
        "UserId": user.user_id,
        "Arn": user.arn,
        "CreateDate": user.create_date,
        aws "PermissionsBoundary": user.permissions_boundary.as_deref().map(Boundary),
        ours "PermissionsBoundary": user.permissions_boundary,
        "Tags": filled(&user.tags),
    }
    RootDescription: |root| {
        "UserId": root.user_id,
        "Arn": root.arn,
        "CreateDate": root.create_date,
    }
    GetUserOutput: |got| {
        "User": match got {
            GetUserOutput::User(user) => Value::Object(user),
            GetUserOutput::Root(root) => Value::Object(root),
        },
    }
    CreateUserOutput: |output| {
        "User": output.user,
    }
    ListUsersOutput: |page| {
        "Users": page.users,
        aws "IsTruncated": page.marker.is_some(),
        "Marker": page.marker,
    }
    ListTagsOutput: |page| {
        "Tags": page.tags,
        aws "IsTruncated": page.marker.is_some(),
        "Marker": page.marker,
    }
    AccessKeyMetadata: |key| {
        "UserName": key.user_name,
        "AccessKeyId": key.access_key_id,
        "Status": key.status,
        "CreateDate": key.create_date,
    }
    CreateAccessKeyOutput: |output| {
        aws "AccessKey": NewAccessKey(output),
        ours "AccessKey": output.access_key,
        ours "SecretAccessKey": Value::SecretText(&output.secret_access_key),
    }
    NewAccessKey<'_>: |new| {
        "UserName": new.0.access_key.user_name,
        "AccessKeyId": new.0.access_key.access_key_id,
        "Status": new.0.access_key.status,
        "CreateDate": new.0.access_key.create_date,
        "SecretAccessKey": Value::SecretText(&new.0.secret_access_key),
    }
    ListAccessKeysOutput: |page| {
        "AccessKeyMetadata": page.access_key_metadata,
        aws "IsTruncated": page.marker.is_some(),
        "Marker": page.marker,
    }
    GetAccessKeyLastUsedOutput: |output| {
        "UserName": output.user_name,
        aws "AccessKeyLastUsed": Used(output.last_used.as_ref()),
        ours "LastUsedDate": output.last_used.as_ref().map(|used| used.date),
        ours "ServiceName": output.last_used.as_ref().map(|used| used.service_name.as_str()),
        ours "Region": output.last_used.as_ref().map(|used| used.region.as_str()),
    }
    Used<'_>: |used| {
        "LastUsedDate": used.0.map(|used| used.date),
        "ServiceName": used.0.map_or(NOT_APPLICABLE, |used| used.service_name.as_str()),
        "Region": used.0.map_or(NOT_APPLICABLE, |used| used.region.as_str()),
    }
    GroupDescription: |group| {
        "Path": group.path,
        "GroupName": group.group_name,
        "GroupId": group.group_id,
        "Arn": group.arn,
        "CreateDate": group.create_date,
    }
    CreateGroupOutput: |output| {
        "Group": output.group,
    }
    GetGroupOutput: |output| {
        "Group": output.group,
        "Users": output.users,
        aws "IsTruncated": output.marker.is_some(),
        "Marker": output.marker,
    }
    ListGroupsOutput: |page| {
        "Groups": page.groups,
        aws "IsTruncated": page.marker.is_some(),
        "Marker": page.marker,
    }
    RoleDescription: |role| {
        "Path": role.path,
        "RoleName": role.role_name,
        "RoleId": role.role_id,
        "Arn": role.arn,
        "CreateDate": role.create_date,
        "AssumeRolePolicyDocument": Value::Document(&role.assume_role_policy_document),
        "Description": role.description,
        "MaxSessionDuration": role.max_session_duration,
        aws "PermissionsBoundary": role.permissions_boundary.as_deref().map(Boundary),
        ours "PermissionsBoundary": role.permissions_boundary,
        "Tags": filled(&role.tags),
    }
    RoleOutput: |output| {
        "Role": output.role,
    }
    GetRoleOutput: |output| {
        "Role": WithLastUse(&output.role),
    }
    ListRolesOutput: |page| {
        "Roles": page.roles,
        aws "IsTruncated": page.marker.is_some(),
        "Marker": page.marker,
    }
    ListInlinePoliciesOutput: |page| {
        "PolicyNames": page.policy_names,
        aws "IsTruncated": page.marker.is_some(),
        "Marker": page.marker,
    }
    PolicyDescription: |policy| {
        "PolicyName": policy.policy_name,
        "PolicyId": policy.policy_id,
        "Arn": policy.arn,
        "Path": policy.path,
        "DefaultVersionId": policy.default_version_id,
        "AttachmentCount": policy.attachment_count,
        "PermissionsBoundaryUsageCount": policy.permissions_boundary_usage_count,
        aws "IsAttachable": true,
        "Description": policy.description,
        "CreateDate": policy.create_date,
        "UpdateDate": policy.update_date,
        "Tags": filled(&policy.tags),
    }
    PolicyOutput: |output| {
        "Policy": output.policy,
    }
    ListPoliciesOutput: |page| {
        "Policies": page.policies,
        aws "IsTruncated": page.marker.is_some(),
        "Marker": page.marker,
    }
    PolicyVersionDescription: |version| {
        "Document": version.document.as_deref().map_or(Value::Absent, Value::Document),
        "VersionId": version.version_id,
        "IsDefaultVersion": version.is_default_version,
        "CreateDate": version.create_date,
    }
    PolicyVersionOutput: |output| {
        "PolicyVersion": output.policy_version,
    }
    ListPolicyVersionsOutput: |page| {
        "Versions": page.versions,
        aws "IsTruncated": page.marker.is_some(),
        "Marker": page.marker,
    }
    AttachedPolicy: |policy| {
        "PolicyName": policy.policy_name,
        "PolicyArn": policy.policy_arn,
    }
    ListAttachedPoliciesOutput: |page| {
        "AttachedPolicies": page.attached_policies,
        aws "IsTruncated": page.marker.is_some(),
        "Marker": page.marker,
    }
    Position: |position| {
        "Line": position.line,
        "Column": position.column,
    }
    MatchedStatement: |statement| {
        "SourcePolicyId": statement.source_policy_id,
        "SourcePolicyType": statement.source_policy_type,
        "StartPosition": statement.start,
        "EndPosition": statement.end,
    }
    EvaluationResult: |result| {
        "EvalActionName": result.action,
        "EvalResourceName": result.resource,
        "EvalDecision": result.decision,
        "MatchedStatements": result.matched_statements,
        "MissingContextValues": result.missing_context_values,
        aws "PermissionsBoundaryDecisionDetail": result.allowed_by_permissions_boundary.map(Bounded),
        ours "AllowedByPermissionsBoundary": result.allowed_by_permissions_boundary,
    }
    Bounded: |bounded| {
        "AllowedByPermissionsBoundary": bounded.0,
    }
    SimulatePolicyOutput: |page| {
        "EvaluationResults": page.evaluation_results,
        aws "IsTruncated": page.marker.is_some(),
        "Marker": page.marker,
    }
    ContextKeysOutput: |output| {
        "ContextKeyNames": output.context_key_names,
    }
    GetAccountSummaryOutput: |output| {
        "SummaryMap": output.summary_map,
    }
    Boundary<'_>: |boundary| {
        "PermissionsBoundaryType": "Policy",
        "PermissionsBoundaryArn": boundary.0,
    }
}

impl IdentityName {
    fn as_str(&self) -> &str {
        match self {
            Self::User(name) => name.as_str(),
            Self::Group(name) => name.as_str(),
            Self::Role(name) => name.as_str(),
        }
    }

    /// The members that tell the name and the id of one of its kind.
    const fn members(&self) -> (&'static str, &'static str) {
        match self {
            Self::User(_) => ("UserName", "UserId"),
            Self::Group(_) => ("GroupName", "GroupId"),
            Self::Role(_) => ("RoleName", "RoleId"),
        }
    }
}

impl Output for WithLastUse<'_> {
    fn members(&self, to: &mut dyn Writer) {
        self.0.members(to);
        if to.is_aws() {
            to.member("RoleLastUsed", Value::Object(&()));
        }
    }
}

impl Output for UpdateRoleOutput {
    fn members(&self, _: &mut dyn Writer) {}
}

impl Output for InlinePolicyOutput {
    fn members(&self, to: &mut dyn Writer) {
        to.member(self.owner.members().0, Value::Text(self.owner.as_str()));
        to.member("PolicyName", self.policy_name.told());
        to.member("PolicyDocument", Value::Document(&self.policy_document));
    }
}

impl Output for PolicyHolder {
    fn members(&self, to: &mut dyn Writer) {
        let (name, id) = if to.is_aws() { self.name.members() } else { ("Name", "Id") };
        to.member(name, Value::Text(self.name.as_str()));
        to.member(id, self.id.told());
    }
}

/// AWS has a list for each kind of holder.
impl Output for ListEntitiesForPolicyOutput {
    fn members(&self, to: &mut dyn Writer) {
        if to.is_aws() {
            for (list, kind) in
                [("PolicyGroups", "GroupName"), ("PolicyUsers", "UserName"), ("PolicyRoles", "RoleName")]
            {
                let holders: Vec<&PolicyHolder> =
                    self.holders.iter().filter(|holder| holder.name.members().0 == kind).collect();
                to.member(list, Entries(&holders, |holder, to| to(Value::Object(*holder))).told());
            }
            to.member("IsTruncated", Value::Flag(self.marker.is_some()));
        } else {
            to.member("Holders", self.holders.told());
        }
        to.member("Marker", self.marker.told());
    }
}
