//! IAM response types. Operations without a type here return an empty response.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::{Entries, Output, ToValue, Value, Writer, omit_if_empty, responses};
use types::{AccessKeyId, GroupName, Plaintext, PolicyName, RoleName, Tag, Timestamp, UniqueId, UserName};

use super::Position;

/// A user. Listings omit the permissions boundary and tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserDescription {
    pub path: String,
    pub user_name: UserName,
    pub user_id: UniqueId,
    pub arn: String,
    pub create_date: Timestamp,
    /// The ARN of the boundary policy.
    pub permissions_boundary: Option<String>,
    /// Omitted on the wire if empty.
    pub tags: Vec<Tag>,
}

/// The account's root user, as GetUser returns it when root is the caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RootDescription {
    /// The account ID.
    pub user_id: String,
    pub arn: String,
    /// The account's creation time, as far as it is known.
    pub create_date: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GetUserOutput {
    User(UserDescription),
    /// The root user, which has no name.
    Root(RootDescription),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateUserOutput {
    pub user: UserDescription,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListUsersOutput {
    pub users: Vec<UserDescription>,
    /// Marker for the next page. `None` on the last page, where `IsTruncated` is false.
    pub marker: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListTagsOutput {
    /// Sorted by key.
    pub tags: Vec<Tag>,
    pub marker: Option<String>,
}

/// An access key, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessKeyMetadata {
    /// `None` for the root user.
    pub user_name: Option<UserName>,
    pub access_key_id: AccessKeyId,
    /// `Active` or `Inactive`.
    pub status: &'static str,
    pub create_date: Timestamp,
}

/// The only response that ever contains the secret access key.
#[derive(Debug)]
pub struct CreateAccessKeyOutput {
    pub access_key: AccessKeyMetadata,
    /// 40 characters long.
    pub secret_access_key: Plaintext,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAccessKeysOutput {
    pub access_key_metadata: Vec<AccessKeyMetadata>,
    pub marker: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetAccessKeyLastUsedOutput {
    /// `None` for the root user.
    pub user_name: Option<UserName>,
    /// `None` if the key has never been used.
    pub last_used: Option<LastUsed>,
}

/// The last use of an access key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastUsed {
    pub date: Timestamp,
    pub service_name: String,
    pub region: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDescription {
    pub path: String,
    pub group_name: GroupName,
    pub group_id: UniqueId,
    pub arn: String,
    pub create_date: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateGroupOutput {
    pub group: GroupDescription,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetGroupOutput {
    pub group: GroupDescription,
    pub users: Vec<UserDescription>,
    pub marker: Option<String>,
}

/// The response of ListGroups and ListGroupsForUser.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListGroupsOutput {
    pub groups: Vec<GroupDescription>,
    pub marker: Option<String>,
}

/// A role. Listings omit the permissions boundary and tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleDescription {
    pub path: String,
    pub role_name: RoleName,
    pub role_id: UniqueId,
    pub arn: String,
    pub create_date: Timestamp,
    /// The trust policy, exactly as submitted.
    pub assume_role_policy_document: Arc<str>,
    pub description: Option<Arc<str>>,
    /// In seconds.
    pub max_session_duration: u32,
    /// The ARN of the boundary policy.
    pub permissions_boundary: Option<String>,
    /// Omitted on the wire if empty.
    pub tags: Vec<Tag>,
}

/// The response of CreateRole and UpdateRoleDescription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleOutput {
    pub role: RoleDescription,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetRoleOutput {
    pub role: RoleDescription,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListRolesOutput {
    pub roles: Vec<RoleDescription>,
    pub marker: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UpdateRoleOutput;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdentityName {
    User(UserName),
    Group(GroupName),
    Role(RoleName),
}

/// The response of GetUserPolicy, GetGroupPolicy and GetRolePolicy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InlinePolicyOutput {
    pub owner: IdentityName,
    pub policy_name: PolicyName,
    /// The policy, exactly as submitted.
    pub policy_document: Arc<str>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListInlinePoliciesOutput {
    pub policy_names: Vec<PolicyName>,
    pub marker: Option<String>,
}

/// A managed policy. Listings omit the description and tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyDescription {
    pub policy_name: String,
    pub policy_id: String,
    pub arn: String,
    pub path: String,
    pub default_version_id: String,
    /// Number of users, groups and roles that the policy is attached to.
    pub attachment_count: usize,
    /// Number of users and roles that use the policy as a permissions boundary.
    pub permissions_boundary_usage_count: usize,
    pub description: Option<Arc<str>>,
    pub create_date: Timestamp,
    /// When a version was last added or the default version last changed.
    pub update_date: Timestamp,
    /// Omitted on the wire if empty.
    pub tags: Vec<Tag>,
}

/// The response of CreatePolicy and GetPolicy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyOutput {
    pub policy: PolicyDescription,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListPoliciesOutput {
    pub policies: Vec<PolicyDescription>,
    pub marker: Option<String>,
}

/// A version of a managed policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyVersionDescription {
    /// The policy, exactly as submitted. Only GetPolicyVersion returns it.
    pub document: Option<Arc<str>>,
    /// `v` followed by the version number.
    pub version_id: String,
    pub is_default_version: bool,
    pub create_date: Timestamp,
}

/// The response of CreatePolicyVersion and GetPolicyVersion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyVersionOutput {
    pub policy_version: PolicyVersionDescription,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListPolicyVersionsOutput {
    /// Newest first.
    pub versions: Vec<PolicyVersionDescription>,
    pub marker: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttachedPolicy {
    pub policy_name: String,
    pub policy_arn: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAttachedPoliciesOutput {
    pub attached_policies: Vec<AttachedPolicy>,
    pub marker: Option<String>,
}

/// A user, group or role that uses a managed policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyHolder {
    pub name: IdentityName,
    pub id: UniqueId,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListEntitiesForPolicyOutput {
    /// Groups first, then users, then roles.
    pub holders: Vec<PolicyHolder>,
    pub marker: Option<String>,
}

/// A statement that contributed to a simulated decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MatchedStatement {
    /// The policy's name.
    pub source_policy_id: String,
    /// For example, `IAM Policy` or `Resource Policy`.
    pub source_policy_type: String,
    pub start: Position,
    pub end: Position,
}

/// The result of simulating one action on one resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EvaluationResult {
    pub action: String,
    pub resource: String,
    /// `allowed`, `explicitDeny` or `implicitDeny`.
    pub decision: &'static str,
    pub matched_statements: Vec<MatchedStatement>,
    /// Condition keys for which the request supplied no value.
    pub missing_context_values: Vec<String>,
    /// `None` if there is no permissions boundary.
    pub allowed_by_permissions_boundary: Option<bool>,
}

/// The response of SimulateCustomPolicy and SimulatePrincipalPolicy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimulatePolicyOutput {
    pub evaluation_results: Vec<EvaluationResult>,
    pub marker: Option<String>,
}

/// The response of GetContextKeysForCustomPolicy and GetContextKeysForPrincipalPolicy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContextKeysOutput {
    /// Condition key names, without duplicates.
    pub context_key_names: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetAccountSummaryOutput {
    /// Usage counts and quotas, keyed by AWS's names.
    pub summary_map: BTreeMap<&'static str, u64>,
}

/// AWS's placeholder for an access key that has never been used.
const NOT_APPLICABLE: &str = "N/A";

/// A user's or role's permissions boundary in AWS's wire format.
struct Boundary<'a>(&'a str);

/// The effect of the permissions boundary on a simulated decision, in AWS's wire format.
struct BoundaryDecisionDetail(bool);

/// An access key and its secret in AWS's wire format.
struct NewAccessKey<'a>(&'a CreateAccessKeyOutput);

/// The last use of an access key in AWS's wire format.
struct AccessKeyLastUsed<'a>(Option<&'a LastUsed>);

/// A role with an empty `RoleLastUsed`. Role use is not tracked, but AWS clients expect the field.
struct WithLastUse<'a>(&'a RoleDescription);

responses! {
    UserDescription: |user| {
        "Path": user.path,
        "UserName": user.user_name,
        "UserId": user.user_id,
        "Arn": user.arn,
        "CreateDate": user.create_date,
        aws "PermissionsBoundary": user.permissions_boundary.as_deref().map(Boundary),
        ours "PermissionsBoundary": user.permissions_boundary,
        "Tags": omit_if_empty(&user.tags),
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
        aws "AccessKeyLastUsed": AccessKeyLastUsed(output.last_used.as_ref()),
        ours "LastUsedDate": output.last_used.as_ref().map(|used| used.date),
        ours "ServiceName": output.last_used.as_ref().map(|used| used.service_name.as_str()),
        ours "Region": output.last_used.as_ref().map(|used| used.region.as_str()),
    }
    AccessKeyLastUsed<'_>: |used| {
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
        "Tags": omit_if_empty(&role.tags),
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
        "Tags": omit_if_empty(&policy.tags),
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
        aws "PermissionsBoundaryDecisionDetail": result.allowed_by_permissions_boundary.map(BoundaryDecisionDetail),
        ours "AllowedByPermissionsBoundary": result.allowed_by_permissions_boundary,
    }
    BoundaryDecisionDetail: |bounded| {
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

    /// Returns the response field names for this kind of identity's name and ID.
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
        to.member("PolicyName", self.policy_name.to_value());
        to.member("PolicyDocument", Value::Document(&self.policy_document));
    }
}

impl Output for PolicyHolder {
    fn members(&self, to: &mut dyn Writer) {
        let (name, id) = if to.is_aws() { self.name.members() } else { ("Name", "Id") };
        to.member(name, Value::Text(self.name.as_str()));
        to.member(id, self.id.to_value());
    }
}

/// AWS returns separate lists for groups, users and roles.
impl Output for ListEntitiesForPolicyOutput {
    fn members(&self, to: &mut dyn Writer) {
        if to.is_aws() {
            for (list, kind) in
                [("PolicyGroups", "GroupName"), ("PolicyUsers", "UserName"), ("PolicyRoles", "RoleName")]
            {
                let holders: Vec<&PolicyHolder> =
                    self.holders.iter().filter(|holder| holder.name.members().0 == kind).collect();
                to.member(list, Entries(&holders, |holder, to| to(Value::Object(*holder))).to_value());
            }
            to.member("IsTruncated", Value::Bool(self.marker.is_some()));
        } else {
            to.member("Holders", self.holders.to_value());
        }
        to.member("Marker", self.marker.to_value());
    }
}
