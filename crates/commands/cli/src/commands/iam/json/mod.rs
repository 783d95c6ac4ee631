//! Converts IAM responses to JSON.

use std::collections::BTreeMap;
use std::time::SystemTime;

use client::identity::{
    AccessKeyMetadata, AddUserToGroupResponse, AttachGroupPolicyResponse, AttachRolePolicyResponse,
    AttachUserPolicyResponse, AttachedPolicy, BindCertificateResponse, CertificateBinding, CreateAccessKeyResponse,
    CreateGroupResponse, CreatePolicyResponse, CreatePolicyVersionResponse, CreateRoleResponse, CreateUserResponse,
    DeleteAccessKeyResponse, DeleteGroupPolicyResponse, DeleteGroupResponse, DeletePolicyResponse,
    DeletePolicyVersionResponse, DeleteRolePermissionsBoundaryResponse, DeleteRolePolicyResponse, DeleteRoleResponse,
    DeleteUserPermissionsBoundaryResponse, DeleteUserPolicyResponse, DeleteUserResponse, DetachGroupPolicyResponse,
    DetachRolePolicyResponse, DetachUserPolicyResponse, EvaluationResult, ExplainDecisionResponse, ExplainedStatement,
    GetAccessKeyLastUsedResponse, GetAccountSummaryResponse, GetGroupPolicyResponse, GetGroupResponse,
    GetPolicyResponse, GetPolicyVersionResponse, GetRolePolicyResponse, GetRoleResponse, GetUserPolicyResponse,
    GetUserResponse, Group, MatchedStatement, Policy, PolicyHolder, PolicyVersion, Position, PutGroupPolicyResponse,
    PutRolePermissionsBoundaryResponse, PutRolePolicyResponse, PutUserPermissionsBoundaryResponse,
    PutUserPolicyResponse, RemoveUserFromGroupResponse, Role, SetDefaultPolicyVersionResponse, Tag, TagPolicyResponse,
    TagRoleResponse, TagUserResponse, Timestamp, UnbindCertificateResponse, UntagPolicyResponse, UntagRoleResponse,
    UntagUserResponse, UpdateAccessKeyResponse, UpdateAssumeRolePolicyResponse, UpdateGroupResponse,
    UpdateRoleDescriptionResponse, UpdateRoleResponse, UpdateUserResponse, User,
};
use serde_json::{Map, Value, json};

use crate::output::format::date;

/// A value that can appear in JSON output.
pub(in crate::commands) trait Json {
    /// Converts to JSON. Fields that convert to null are omitted.
    fn json(&self) -> Value;
}

/// A policy document, rendered as nested JSON if it parses.
struct Document<'a>(&'a str);

impl Json for Document<'_> {
    fn json(&self) -> Value {
        serde_json::from_str(self.0).unwrap_or_else(|_| self.0.into())
    }
}

macro_rules! plain {
    ($($name:ty),+) => {
        $(impl Json for $name {
            fn json(&self) -> Value {
                self.clone().into()
            }
        })+
    };
}

plain!(String, bool, i64, u64);

impl Json for Timestamp {
    fn json(&self) -> Value {
        SystemTime::try_from(*self).map_or(Value::Null, |moment| date(moment).to_string().into())
    }
}

impl<T: Json> Json for Option<T> {
    fn json(&self) -> Value {
        self.as_ref().map_or(Value::Null, Json::json)
    }
}

impl<T: Json> Json for Vec<T> {
    fn json(&self) -> Value {
        self.iter().map(Json::json).collect()
    }
}

impl Json for BTreeMap<String, u64> {
    fn json(&self) -> Value {
        self.iter().map(|(name, count)| (name.clone(), Value::from(*count))).collect()
    }
}

macro_rules! objects {
    ($($name:ident($it:ident) { $($member:literal: $value:expr),+ })+) => {
        $(impl Json for $name {
            fn json(&self) -> Value {
                let $it = self;
                let members = [$(($member, ($value).json())),+];
                let given = members.into_iter().filter(|(_, value)| !value.is_null());
                Value::Object(given.map(|(name, value)| (name.to_owned(), value)).collect())
            }
        })+
    };
}

objects! {
    CertificateBinding(it) { "CertificateUri": it.certificate_uri, "PrincipalArn": it.principal_arn, "CreateDate": it.create_date }
    BindCertificateResponse(it) { "Binding": it.binding }
    ExplainedStatement(it) { "Layer": it.layer, "Policy": it.policy, "Number": it.number, "Sid": it.sid, "Effect": it.effect, "Position": it.position, "Because": it.because }
    ExplainDecisionResponse(it) { "EvalDecision": it.eval_decision, "Layer": it.layer, "Reason": it.reason, "DecidedBy": it.decided_by, "MatchedStatements": it.matched_statements, "NearMisses": it.near_misses, "MissingContextValues": it.missing_context_values, "Needed": it.needed }
    User(it) { "Path": it.path, "UserName": it.user_name, "UserId": it.user_id, "Arn": it.arn, "CreateDate": it.create_date, "PermissionsBoundary": it.permissions_boundary, "Tags": it.tags }
    Group(it) { "Path": it.path, "GroupName": it.group_name, "GroupId": it.group_id, "Arn": it.arn, "CreateDate": it.create_date }
    Role(it) { "Path": it.path, "RoleName": it.role_name, "RoleId": it.role_id, "Arn": it.arn, "CreateDate": it.create_date, "AssumeRolePolicyDocument": Document(&it.assume_role_policy_document), "Description": it.description, "MaxSessionDuration": it.max_session_duration, "PermissionsBoundary": it.permissions_boundary, "Tags": it.tags }
    AccessKeyMetadata(it) { "UserName": it.user_name, "AccessKeyId": it.access_key_id, "Status": it.status, "CreateDate": it.create_date }
    Policy(it) { "PolicyName": it.policy_name, "PolicyId": it.policy_id, "Arn": it.arn, "Path": it.path, "DefaultVersionId": it.default_version_id, "AttachmentCount": it.attachment_count, "PermissionsBoundaryUsageCount": it.permissions_boundary_usage_count, "Description": it.description, "CreateDate": it.create_date, "UpdateDate": it.update_date, "Tags": it.tags }
    PolicyVersion(it) { "Document": it.document.as_deref().map(Document), "VersionId": it.version_id, "IsDefaultVersion": it.is_default_version, "CreateDate": it.create_date }
    AttachedPolicy(it) { "PolicyName": it.policy_name, "PolicyArn": it.policy_arn }
    PolicyHolder(it) { "Name": it.name, "Id": it.id }
    Tag(it) { "Key": it.key, "Value": it.value }
    Position(it) { "Line": it.line, "Column": it.column }
    MatchedStatement(it) { "SourcePolicyId": it.source_policy_id, "SourcePolicyType": it.source_policy_type, "StartPosition": it.start_position, "EndPosition": it.end_position }
    EvaluationResult(it) { "EvalActionName": it.eval_action_name, "EvalResourceName": it.eval_resource_name, "EvalDecision": it.eval_decision, "MatchedStatements": it.matched_statements, "MissingContextValues": it.missing_context_values, "AllowedByPermissionsBoundary": it.allowed_by_permissions_boundary }
    CreateUserResponse(it) { "User": it.user }
    GetUserResponse(it) { "User": it.user }
    GetAccessKeyLastUsedResponse(it) { "UserName": it.user_name, "LastUsedDate": it.last_used_date, "ServiceName": it.service_name, "Region": it.region }
    CreateGroupResponse(it) { "Group": it.group }
    GetGroupResponse(it) { "Group": it.group, "Users": it.users }
    CreateRoleResponse(it) { "Role": it.role }
    GetRoleResponse(it) { "Role": it.role }
    UpdateRoleDescriptionResponse(it) { "Role": it.role }
    GetUserPolicyResponse(it) { "UserName": it.user_name, "PolicyName": it.policy_name, "PolicyDocument": Document(&it.policy_document) }
    GetGroupPolicyResponse(it) { "GroupName": it.group_name, "PolicyName": it.policy_name, "PolicyDocument": Document(&it.policy_document) }
    GetRolePolicyResponse(it) { "RoleName": it.role_name, "PolicyName": it.policy_name, "PolicyDocument": Document(&it.policy_document) }
    CreatePolicyResponse(it) { "Policy": it.policy }
    GetPolicyResponse(it) { "Policy": it.policy }
    CreatePolicyVersionResponse(it) { "PolicyVersion": it.policy_version }
    GetPolicyVersionResponse(it) { "PolicyVersion": it.policy_version }
    GetAccountSummaryResponse(it) { "SummaryMap": it.summary_map }
}

/// AWS nests the secret access key inside `AccessKey`. The top-level copy is kept for scripts written against earlier
/// releases.
impl Json for CreateAccessKeyResponse {
    fn json(&self) -> Value {
        let mut key = self.access_key.json();
        key["SecretAccessKey"] = self.secret_access_key.json();
        json!({ "AccessKey": key, "SecretAccessKey": self.secret_access_key })
    }
}

/// Implements `Json` for responses that have no fields.
macro_rules! empty {
    ($($name:ident),+ $(,)?) => {
        $(impl Json for $name {
            fn json(&self) -> Value {
                Value::Object(Map::new())
            }
        })+
    };
}

empty!(
    UnbindCertificateResponse,
    UpdateUserResponse,
    DeleteUserResponse,
    TagUserResponse,
    UntagUserResponse,
    UpdateAccessKeyResponse,
    DeleteAccessKeyResponse,
    UpdateGroupResponse,
    DeleteGroupResponse,
    AddUserToGroupResponse,
    RemoveUserFromGroupResponse,
    UpdateRoleResponse,
    DeleteRoleResponse,
    UpdateAssumeRolePolicyResponse,
    TagRoleResponse,
    UntagRoleResponse,
    PutUserPolicyResponse,
    DeleteUserPolicyResponse,
    PutGroupPolicyResponse,
    DeleteGroupPolicyResponse,
    PutRolePolicyResponse,
    DeleteRolePolicyResponse,
    DeletePolicyResponse,
    DeletePolicyVersionResponse,
    SetDefaultPolicyVersionResponse,
    TagPolicyResponse,
    UntagPolicyResponse,
    AttachUserPolicyResponse,
    DetachUserPolicyResponse,
    AttachGroupPolicyResponse,
    DetachGroupPolicyResponse,
    AttachRolePolicyResponse,
    DetachRolePolicyResponse,
    PutUserPermissionsBoundaryResponse,
    DeleteUserPermissionsBoundaryResponse,
    PutRolePermissionsBoundaryResponse,
    DeleteRolePermissionsBoundaryResponse,
);

// Must be declared after the macros that it uses.
mod sessions;
