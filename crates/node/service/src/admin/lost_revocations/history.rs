//! The changes to access since a fork, on both sides of it, as the audit trail has recorded them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use audit::{ABANDONED_DETAIL, ActorKind, Attribute, LocatedRecord, RecordPosition, Search, Trail, Value};
use state::INDEXES_PER_EPOCH;
use types::{AccountId, ApiError, ErrorCode, Timestamp};

use crate::pipeline::audit::REVOCATION_REPEATED;

const MAX_CHANGES: usize = 50_000;
const PAGE_RECORDS: usize = 500;

/// The name under which `UpdateAccessKey` appears here if it has activated the key.
const ACTIVATE_KEY: &str = "ActivateAccessKey";
/// Operations that reverse each other.
const OPPOSITES: [(&str, &str); 15] = [
    ("UpdateAccessKey", ACTIVATE_KEY),
    ("RemoveUserFromGroup", "AddUserToGroup"),
    ("DetachUserPolicy", "AttachUserPolicy"),
    ("DetachGroupPolicy", "AttachGroupPolicy"),
    ("DetachRolePolicy", "AttachRolePolicy"),
    ("DeleteUserPolicy", "PutUserPolicy"),
    ("DeleteGroupPolicy", "PutGroupPolicy"),
    ("DeleteRolePolicy", "PutRolePolicy"),
    ("DeleteResourcePolicy", "PutResourcePolicy"),
    ("RevokeAccess", "GrantAccess"),
    ("RevokeAccessGrant", "GrantAccess"),
    ("RemoveClientIDFromOpenIDConnectProvider", "AddClientIDToOpenIDConnectProvider"),
    ("DisableKey", "EnableKey"),
    ("ScheduleKeyDeletion", "EnableKey"),
    ("CloseAccount", "ReopenAccount"),
];
/// The other operations that can reduce access, or rename an identity. Sessions do not survive a fork anyway.
const OTHERS: [&str; 24] = [
    "DeleteAccessKey",
    "UnbindCertificate",
    "DeactivateMFADevice",
    "DeleteLoginProfile",
    "UpdateLoginProfile",
    "ChangePassword",
    "DeleteUser",
    "DeleteGroup",
    "DeleteRole",
    "UpdateUser",
    "UpdateGroup",
    "UpdateAssumeRolePolicy",
    "PutUserPermissionsBoundary",
    "PutRolePermissionsBoundary",
    "CreatePolicyVersion",
    "SetDefaultPolicyVersion",
    "DeleteOpenIDConnectProvider",
    "UpdateOpenIDConnectProviderKeys",
    "UpdateOpenIDConnectProviderSignIn",
    "UpdateOpenIDConnectProviderTokenReview",
    "PutKeyPolicy",
    "RevokeGrant",
    "RetireGrant",
    "SetClientAuthority",
];
/// The parameters that, with the resource, say what a change applies to.
const SUBJECT_PARAMETERS: [&str; 12] = [
    "identityName",
    "userName",
    "groupName",
    "roleName",
    "accessKeyId",
    "certificateUri",
    "serialNumber",
    "policyName",
    "policyArn",
    "clientID",
    "grantId",
    "secretPaths",
];
const DOCUMENT_PARAMETERS: [&str; 3] = ["policyDocument", "resourcePolicy", "policy"];
/// The detail of a [`REVOCATION_REPEATED`] record that names the original request.
const ORIGINAL_REQUEST: &str = "originalRequestId";

/// A successful request.
pub(super) struct Change {
    pub(super) operation: String,
    pub(super) account: AccountId,
    /// The ARN of the first resource, or an empty string.
    pub(super) resource: String,
    position: RecordPosition,
    request_id: String,
    applied_index: u64,
    is_abandoned: bool,
    /// A list has one line per entry.
    parameters: BTreeMap<String, String>,
}

type Subject = (AccountId, String, [String; SUBJECT_PARAMETERS.len()]);

/// Which history has reversed a lost change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reversal {
    Lost,
    Running,
}

pub(super) struct History {
    /// Oldest first.
    changes: Vec<Change>,
    by_subject: BTreeMap<Subject, Vec<usize>>,
    /// The indexes of the renames, and of the deletions of users and roles.
    identity_changes: Vec<usize>,
    /// The request IDs of the revocations that have been repeated.
    repeated: BTreeSet<String>,
}

impl History {
    pub(super) async fn read(trail: &dyn Trail, from: Timestamp) -> Result<Self, ApiError> {
        let mut operations = BTreeSet::from([REVOCATION_REPEATED]);
        operations.extend(OTHERS);
        for (one, other) in OPPOSITES {
            operations.extend([one, other]);
        }
        let mut changes = Vec::new();
        for operation in operations {
            add_changes(trail, operation, from, &mut changes).await?;
        }
        changes.sort_by_key(|change| change.position);

        let mut by_subject = BTreeMap::<_, Vec<_>>::new();
        let mut identity_changes = Vec::new();
        let mut repeated = BTreeSet::new();
        for (index, change) in changes.iter().enumerate() {
            match change.operation.as_str() {
                REVOCATION_REPEATED if !change.is_abandoned => {
                    repeated.insert(change.parameter(ORIGINAL_REQUEST).to_owned());
                }
                "UpdateUser" | "UpdateGroup" | "DeleteUser" | "DeleteRole" => identity_changes.push(index),
                _ => {}
            }
            by_subject.entry(change.subject()).or_default().push(index);
        }
        Ok(Self { changes, by_subject, identity_changes, repeated })
    }

    /// Returns the lost changes, oldest first, that neither the cluster nor a person has repeated.
    pub(super) fn unsettled(&self) -> impl Iterator<Item = &Change> {
        self.changes.iter().filter(|change| {
            // An identity that is deleted later under the same name may be a namesake, which the state shows.
            let is_redone = !matches!(change.operation.as_str(), "DeleteUser" | "DeleteGroup" | "DeleteRole")
                && self.later(change).any(|later| !later.is_abandoned && later.is_same_request(change));
            change.is_abandoned && !is_redone && !self.repeated.contains(&change.request_id)
        })
    }

    /// Returns where the last request that reversed a lost change was made.
    pub(super) fn reversal(&self, change: &Change) -> Option<Reversal> {
        let is_opposite = |later: &&Change| {
            let pair = (change.operation.as_str(), later.operation.as_str());
            OPPOSITES.iter().any(|&(one, other)| pair == (one, other) || pair == (other, one))
        };
        let last = self.later(change).rfind(is_opposite)?;
        Some(if last.is_abandoned { Reversal::Lost } else { Reversal::Running })
    }

    /// Returns the name that the running history has for the user or group that a lost change calls `name`.
    pub(super) fn current_name<'a>(&'a self, change: &Change, parameter: &str, name: &'a str) -> &'a str {
        let new_parameter = match parameter {
            "userName" => "newUserName",
            "groupName" => "newGroupName",
            _ => return name,
        };
        let renames = || self.identity_changes(change).filter(|it| !it.parameter(new_parameter).is_empty());
        let mut name = name;
        for lost in renames().rev().filter(|it| it.is_abandoned && it.position < change.position) {
            if lost.parameter(new_parameter) == name {
                name = lost.parameter(parameter);
            }
        }
        for kept in renames().filter(|it| !it.is_abandoned) {
            if kept.parameter(parameter) == name {
                name = kept.parameter(new_parameter);
            }
        }
        name
    }

    /// Returns whether the lost history went on to delete the user or role that a change applies to.
    pub(super) fn ends_in_deletion(&self, change: &Change) -> bool {
        self.identity_changes(change).any(|later| {
            let parameter = match later.operation.as_str() {
                "DeleteUser" => "userName",
                "DeleteRole" => "roleName",
                _ => return false,
            };
            later.is_abandoned
                && later.position > change.position
                && later.parameter(parameter) == change.parameter(parameter)
        })
    }

    /// Returns the later changes to the same subject, oldest first.
    fn later(&self, change: &Change) -> impl DoubleEndedIterator<Item = &Change> + use<'_> {
        let position = change.position;
        let indexes = self.by_subject.get(&change.subject()).into_iter().flatten();
        indexes.map(|index| &self.changes[*index]).filter(move |later| later.position > position)
    }

    fn identity_changes(&self, change: &Change) -> impl DoubleEndedIterator<Item = &Change> + use<'_> {
        let account = change.account;
        self.identity_changes.iter().map(|index| &self.changes[*index]).filter(move |it| it.account == account)
    }
}

async fn add_changes(
    trail: &dyn Trail,
    operation: &str,
    from: Timestamp,
    to: &mut Vec<Change>,
) -> Result<(), ApiError> {
    let mut search = Search {
        account: None,
        region: None,
        attributes: vec![Attribute::EventName(operation.to_owned())],
        from,
        until: Timestamp::from_millis(u64::MAX),
        before: None,
        limit: PAGE_RECORDS,
    };
    loop {
        let page = trail.find(&search).await;
        let page = page.map_err(|error| ApiError::new(ErrorCode::ServiceUnavailable, error.to_string()))?;
        to.extend(page.records.into_iter().filter_map(Change::of));
        if to.len() > MAX_CHANGES {
            let message = format!("more than {MAX_CHANGES} changes to access have been made since");
            return Err(ApiError::new(ErrorCode::LimitExceeded, message));
        }
        let Some(next) = page.next else { return Ok(()) };
        search.before = Some(next);
    }
}

impl Change {
    /// Returns a parameter, or an empty string if the request lacks it.
    pub(super) fn parameter(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
    }

    /// Returns the policy that a lost change has stored. It may have been shortened.
    pub(super) fn document(&self) -> &str {
        DOCUMENT_PARAMETERS.iter().find_map(|name| self.parameters.get(*name)).map_or("", String::as_str)
    }

    /// Returns whether the log index belongs to an epoch that started after this change was made.
    pub(super) const fn precedes_epoch_of(&self, index: u64) -> bool {
        index / INDEXES_PER_EPOCH > self.applied_index / INDEXES_PER_EPOCH
    }

    /// Returns whether an object with this creation time and last change has taken the name of this change's object.
    pub(super) fn is_namesake(&self, created: Timestamp, changed_at: u64) -> bool {
        created > self.position.time && self.precedes_epoch_of(changed_at)
    }

    /// Returns the details of the record that marks this change as repeated.
    pub(super) fn receipt(&self, has_changed: bool) -> Vec<(String, Value)> {
        vec![
            (ORIGINAL_REQUEST.to_owned(), Value::Text(self.request_id.clone())),
            ("revocation".to_owned(), Value::Text(self.to_string())),
            ("changed".to_owned(), Value::Bool(has_changed)),
        ]
    }

    fn of(LocatedRecord { position, record, .. }: LocatedRecord) -> Option<Self> {
        // The owner of a resource gets a copy of another account's record.
        if record.failure.is_some() || record.actor.kind == ActorKind::OtherAccount {
            return None;
        }
        let is_abandoned = record.details.iter().any(|(name, _)| name == ABANDONED_DETAIL);
        let mut parameters = BTreeMap::new();
        // A request may name its identity in short, but the response has the full name.
        let identity = record.response.iter().filter(|(name, _)| name == "identityName");
        let original = record.details.iter().filter(|(name, _)| name == ORIGINAL_REQUEST);
        for (name, value) in record.parameters.iter().chain(identity).chain(original) {
            if is_abandoned || !DOCUMENT_PARAMETERS.contains(&name.as_str()) {
                parameters.insert(name.clone(), text_of(value));
            }
        }
        let mut operation = record.name();
        if operation == "UpdateAccessKey" && parameters.get("status").is_some_and(|status| status == "Active") {
            operation = ACTIVATE_KEY;
        }
        if matches!(operation, "ChangePassword" | "DeleteLoginProfile") {
            parameters.entry("userName".to_owned()).or_insert_with(|| record.actor.name.clone().unwrap_or_default());
        }
        let resource = record.resources.first().filter(|_| !parameters.contains_key("identityName"));
        Some(Self {
            operation: operation.to_owned(),
            account: record.account?,
            resource: resource.map(|resource| resource.arn.clone()).unwrap_or_default(),
            position,
            request_id: record.request_id.clone(),
            applied_index: record.applied_index?,
            is_abandoned,
            parameters,
        })
    }

    /// Compares two changes to one subject.
    fn is_same_request(&self, other: &Self) -> bool {
        let selectors = ["write", "temporary", "setAsDefault"];
        self.operation == other.operation && selectors.iter().all(|name| self.parameter(name) == other.parameter(name))
    }

    fn subject(&self) -> Subject {
        (self.account, self.resource.clone(), SUBJECT_PARAMETERS.map(|name| self.parameter(name).to_owned()))
    }
}

/// Writes the operation and what it applies to, such as `DeleteUserPolicy arn:aws:iam::123456789012:user/anna read`.
impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.operation)?;
        let names = SUBJECT_PARAMETERS.iter().flat_map(|name| self.parameter(name).lines());
        for word in self.resource.lines().chain(names.filter(|name| !self.resource.ends_with(name))) {
            write!(f, " {word}")?;
        }
        Ok(())
    }
}

fn text_of(value: &Value) -> String {
    match value {
        Value::Text(text) => text.clone(),
        Value::Bool(flag) => flag.to_string(),
        Value::List(values) => values.iter().map(text_of).collect::<Vec<_>>().join("\n"),
        Value::Integer(_) | Value::Map(_) => String::new(),
    }
}
