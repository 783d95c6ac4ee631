//! Stubs for AWS operations on entities that never exist in a cluster, such as instance profiles and SSH keys, and for
//! operations that are never permitted, such as disabling the audit trail.
//!
//! Clients query such entities before they delete a user or a role. The stubs respond like an AWS account without these
//! entities: with an empty list or NoSuchEntity. Each stub is declared in one line. The stubs are not available over
//! gRPC, and operations that would create such entities are not served at all.
//!
//! A new stub also needs a privilege tier in `policy/src/action.rs`.

use self::Subject::{Account, Entity, Role, User};
use crate::{Field, Input, Kind, Message, Operation, Presence, Slot};

/// A stub operation with a fixed response.
#[derive(Clone, Copy, Debug)]
pub struct Absent {
    /// The IAM action name, `service:Operation`.
    pub action: &'static str,
    /// The resource that the caller is authorized against. If it is a user or role, it must exist.
    pub subject: Subject,
    pub response: StubResponse,
}

/// The resource that a stub operation is authorized against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    Account,
    /// The user named by `UserName`, or else the caller.
    User,
    /// The role named by `RoleName`.
    Role,
    /// The nonexistent entity itself, with this resource type in its ARN.
    Entity(&'static str),
}

/// The fixed response of a stub operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StubResponse {
    /// An empty list with this field name. If the operation is paginated, this is the last page.
    List { name: &'static str, has_pages: bool },
    /// A NoSuchEntity error.
    NoSuchEntity {
        /// The request field that identifies the entity, or `None` if the subject can have only one such entity.
        member: Option<&'static str>,
        /// AWS's message, with `{}` in place of the name.
        text: &'static str,
    },
    /// An UnsupportedOperation error with this message.
    Unsupported(&'static str),
}

const PROFILE: Subject = Entity("instance-profile");
const CERTIFICATE: Subject = Entity("server-certificate");
const SAML: Subject = Entity("saml-provider");

const NO_PROFILE: StubResponse = no_such_entity("InstanceProfileName", "Instance Profile {} cannot be found.");
const NO_CERTIFICATE: StubResponse =
    no_such_entity("ServerCertificateName", "The Server Certificate with name {} cannot be found.");
const NO_SAML: StubResponse = no_such_entity("SAMLProviderArn", "Manifest not found for arn {}");
const NO_SSH_KEY: StubResponse = no_such_entity("SSHPublicKeyId", "The Public Key with id {} cannot be found.");
const NO_SIGNING_CERTIFICATE: StubResponse =
    no_such_entity("CertificateId", "The Certificate with id {} cannot be found.");
const NO_CREDENTIAL: StubResponse = no_such_entity("ServiceSpecificCredentialId", "No such credential {} exists");
const NO_JOB: StubResponse = no_such_entity("JobId", "The job with id {} cannot be found.");
const NO_PASSWORD_POLICY: StubResponse =
    StubResponse::NoSuchEntity { member: None, text: "The Password Policy with domain name {} cannot be found." };

const TRAIL_IS_IMMUTABLE: StubResponse = StubResponse::Unsupported(
    "The audit trail cannot be disabled or changed. Its destinations are set in the server configuration.",
);

/// All stub operations, grouped by entity type.
pub static ABSENT: &[Operation] = &[
    stub("iam:ListAccountAliases", Account, empty_page("AccountAliases")),
    stub("iam:DeleteAccountAlias", Account, no_such_entity("AccountAlias", "The account alias {} cannot be found.")),
    stub("iam:GetAccountPasswordPolicy", Account, NO_PASSWORD_POLICY),
    stub("iam:DeleteAccountPasswordPolicy", Account, NO_PASSWORD_POLICY),
    stub("iam:ListInstanceProfiles", Account, empty_page("InstanceProfiles")),
    stub("iam:ListInstanceProfilesForRole", Role, empty_page("InstanceProfiles")),
    stub("iam:GetInstanceProfile", PROFILE, NO_PROFILE),
    stub("iam:DeleteInstanceProfile", PROFILE, NO_PROFILE),
    stub("iam:AddRoleToInstanceProfile", PROFILE, NO_PROFILE),
    stub("iam:RemoveRoleFromInstanceProfile", PROFILE, NO_PROFILE),
    stub("iam:ListInstanceProfileTags", PROFILE, NO_PROFILE),
    stub("iam:TagInstanceProfile", PROFILE, NO_PROFILE),
    stub("iam:UntagInstanceProfile", PROFILE, NO_PROFILE),
    stub("iam:ListSSHPublicKeys", User, empty_page("SSHPublicKeys")),
    stub("iam:GetSSHPublicKey", User, NO_SSH_KEY),
    stub("iam:UpdateSSHPublicKey", User, NO_SSH_KEY),
    stub("iam:DeleteSSHPublicKey", User, NO_SSH_KEY),
    stub("iam:ListSigningCertificates", User, empty_page("Certificates")),
    stub("iam:UpdateSigningCertificate", User, NO_SIGNING_CERTIFICATE),
    stub("iam:DeleteSigningCertificate", User, NO_SIGNING_CERTIFICATE),
    stub("iam:ListServiceSpecificCredentials", User, empty_page("ServiceSpecificCredentials")),
    stub("iam:UpdateServiceSpecificCredential", User, NO_CREDENTIAL),
    stub("iam:ResetServiceSpecificCredential", User, NO_CREDENTIAL),
    stub("iam:DeleteServiceSpecificCredential", User, NO_CREDENTIAL),
    stub("iam:ListServerCertificates", Account, empty_page("ServerCertificateMetadataList")),
    stub("iam:GetServerCertificate", CERTIFICATE, NO_CERTIFICATE),
    stub("iam:UpdateServerCertificate", CERTIFICATE, NO_CERTIFICATE),
    stub("iam:DeleteServerCertificate", CERTIFICATE, NO_CERTIFICATE),
    stub("iam:ListServerCertificateTags", CERTIFICATE, NO_CERTIFICATE),
    stub("iam:TagServerCertificate", CERTIFICATE, NO_CERTIFICATE),
    stub("iam:UntagServerCertificate", CERTIFICATE, NO_CERTIFICATE),
    stub("iam:ListSAMLProviders", Account, StubResponse::List { name: "SAMLProviderList", has_pages: false }),
    stub("iam:GetSAMLProvider", SAML, NO_SAML),
    stub("iam:UpdateSAMLProvider", SAML, NO_SAML),
    stub("iam:DeleteSAMLProvider", SAML, NO_SAML),
    stub("iam:ListSAMLProviderTags", SAML, NO_SAML),
    stub("iam:TagSAMLProvider", SAML, NO_SAML),
    stub("iam:UntagSAMLProvider", SAML, NO_SAML),
    stub("iam:GetServiceLastAccessedDetails", Account, NO_JOB),
    stub("iam:GetServiceLastAccessedDetailsWithEntities", Account, NO_JOB),
    stub("iam:GetOrganizationsAccessReport", Account, NO_JOB),
    stub(
        "iam:GetServiceLinkedRoleDeletionStatus",
        Account,
        no_such_entity("DeletionTaskId", "The deletion task {} cannot be found."),
    ),
    stub("cloudtrail:CreateTrail", Account, TRAIL_IS_IMMUTABLE),
    stub("cloudtrail:UpdateTrail", Account, TRAIL_IS_IMMUTABLE),
    stub("cloudtrail:DeleteTrail", Account, TRAIL_IS_IMMUTABLE),
    stub("cloudtrail:StartLogging", Account, TRAIL_IS_IMMUTABLE),
    stub("cloudtrail:StopLogging", Account, TRAIL_IS_IMMUTABLE),
    stub("cloudtrail:PutEventSelectors", Account, TRAIL_IS_IMMUTABLE),
    stub("cloudtrail:PutInsightSelectors", Account, TRAIL_IS_IMMUTABLE),
];

/// The request shared by all stub operations. It declares only the fields that name an entity; others are ignored.
static REQUEST: Message = Message { name: "only_aws.Absent", fields: &NAMES };
static RESPONSE: Message = Message { name: "only_aws.None", fields: &[] };
static NAMES: [Field; 13] = [
    name("UserName", "userName"),
    name("RoleName", "roleName"),
    name("AccountAlias", "accountAlias"),
    name("InstanceProfileName", "instanceProfileName"),
    name("ServerCertificateName", "serverCertificateName"),
    name("SAMLProviderArn", "sAMLProviderArn"),
    name("SSHPublicKeyId", "sSHPublicKeyId"),
    name("CertificateId", "certificateId"),
    name("ServiceSpecificCredentialId", "serviceSpecificCredentialId"),
    name("JobId", "jobId"),
    name("DeletionTaskId", "deletionTaskId"),
    name("Name", "name"),
    name("TrailName", "trailName"),
];

const fn stub(action: &'static str, subject: Subject, response: StubResponse) -> Operation {
    let mut length = 0;
    while action.as_bytes()[length] != b':' {
        length += 1;
    }
    let (service, name) = action.split_at(length);
    Operation {
        name: name.split_at(":".len()).1,
        aws_service: Some(service),
        path: "",
        index: usize::MAX,
        request: &REQUEST,
        response: &RESPONSE,
        absent: Some(Absent { action, subject, response }),
    }
}

const fn empty_page(name: &'static str) -> StubResponse {
    StubResponse::List { name, has_pages: true }
}

const fn no_such_entity(member: &'static str, text: &'static str) -> StubResponse {
    StubResponse::NoSuchEntity { member: Some(member), text }
}

const fn name(name: &'static str, recorded: &'static str) -> Field {
    Field {
        number: 0,
        name,
        kind: Kind::Text,
        is_list: false,
        presence: Presence::Explicit,
        message: None,
        within: None,
        recorded: Some(recorded),
    }
}

/// The input of a stub operation.
#[derive(Debug, Default)]
pub struct AbsentInput([Option<String>; NAMES.len()]);

impl AbsentInput {
    /// Removes and returns a field.
    pub fn take(&mut self, member: &str) -> Option<String> {
        let index = NAMES.iter().position(|field| field.name == member)?;
        self.0.get_mut(index)?.take()
    }
}

impl Input for AbsentInput {
    fn slot(&mut self, index: usize) -> Option<Slot<'_>> {
        self.0.get_mut(index).map(Slot::Text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::OPERATIONS;

    #[test]
    fn stubs_are_unique_and_their_fields_exist() {
        for (at, operation) in ABSENT.iter().enumerate() {
            assert_eq!(ABSENT.iter().position(|other| other.name == operation.name), Some(at), "{}", operation.name);
            assert!(!OPERATIONS.iter().any(|other| other.name == operation.name), "{} is served", operation.name);
            let service = operation.aws_service.unwrap();
            assert_eq!(Operation::of_aws(service, operation.name).map(|found| found.name), Some(operation.name));
            let absent = operation.absent.unwrap();
            assert_eq!(absent.action, format!("{service}:{}", operation.name));
            if let StubResponse::NoSuchEntity { member: Some(member), text } = absent.response {
                assert!(NAMES.iter().any(|field| field.name == member) && text.contains("{}"), "{member}");
            }
        }
        let mut input = AbsentInput::default();
        let Some(Slot::Text(role)) = input.slot(1) else { panic!("no text") };
        *role = Some("web".to_owned());
        assert_eq!(
            (input.take("RoleName").as_deref(), input.take("RoleName"), input.take("Role")),
            (Some("web"), None, None)
        );
    }
}
