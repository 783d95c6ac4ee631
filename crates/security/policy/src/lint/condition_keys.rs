//! Detects condition keys that are never present in any request that a statement applies to. A Deny that tests such a
//! key provides no protection.

use super::catalog::secrets_manager_key_name;
use crate::document::{Kind, Principals, Statement};
use crate::principal::PrincipalPattern;
use crate::web_identity::{
    REQUEST_KEYS, claim_of, covers, covers_web_identity, has_wildcard_principal, is_listed, is_reserved_issuer,
    providers, strip_prefix_ignoring_case,
};

/// The built-in keys that only authenticated requests have, in the format of [`REQUEST_KEYS`]. Secrets Manager's keys
/// have their own table. A test in `service` fails if the service sets a key that is in neither list.
const AUTHENTICATED_KEYS: &[&str] = &[
    "aws:calledvia",
    "aws:calledviafirst",
    "aws:calledvialast",
    "aws:multifactorauthage",
    "aws:multifactorauthpresent",
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principalisawsservice",
    "aws:principaltag/",
    "aws:principaltype",
    "aws:sourceidentity",
    "aws:tokenissuetime",
    "aws:userid",
    "aws:username",
    "aws:viaawsservice",
    "cloudwatch:namespace",
    "conclave:scope",
    "iam:permissionsboundary",
    "iam:policyarn",
    "kms:bypasspolicylockoutsafetycheck",
    "kms:calleraccount",
    "kms:customermasterkeyspec",
    "kms:customermasterkeyusage",
    "kms:encryptioncontext:",
    "kms:encryptioncontextkeys",
    "kms:grantconstrainttype",
    "kms:granteeprincipal",
    "kms:grantisforawsresource",
    "kms:grantoperations",
    "kms:keyorigin",
    "kms:keyspec",
    "kms:keyusage",
    "kms:macalgorithm",
    "kms:messagetype",
    "kms:multiregion",
    "kms:requestalias",
    "kms:resourcealiases",
    "kms:retiringprincipal",
    "kms:rotationperiodindays",
    "kms:schedulekeydeletionpendingwindowindays",
    "kms:signingalgorithm",
    "kms:viaservice",
    "sns:endpoint",
    "sns:protocol",
    "sts:externalid",
];

/// Returns why the key is never present, or `None` if a request may have it.
pub(super) fn why_absent(key: &str, statement: &Statement, kind: Kind) -> Option<&'static str> {
    let (issuer, name) = key.rsplit_once(':')?;
    let principals = match &statement.principals {
        Some(Principals::Are(patterns)) => patterns.as_slice(),
        Some(Principals::AreNot(_)) | None => &[],
    };
    let is_trust = kind == Kind::Trust;
    let is_federated_only = is_trust && !principals.is_empty() && providers(statement).count() == principals.len();
    if is_reserved_issuer(issuer) {
        // Statements for service principals are copied from AWS's guides and never match a caller here.
        let is_for_service = principals.iter().any(|pattern| matches!(pattern, PrincipalPattern::Service(_)));
        return match is_listed(key, AUTHENTICATED_KEYS) {
            _ if is_for_service || secrets_manager_key_name(key).is_some() || is_listed(key, REQUEST_KEYS) => None,
            true => is_federated_only.then_some("AssumeRoleWithWebIdentity does not set it"),
            false => Some("Conclave does not set it"),
        };
    }
    if strip_prefix_ignoring_case(key, "https://").is_some() {
        return Some("the condition key for a claim must start with the issuer, omitting https://");
    }
    if let Some(claim) = providers(statement).find_map(|(_, issuer)| claim_of(key, issuer)).filter(|_| is_trust) {
        let is_misspelled =
            strip_prefix_ignoring_case(claim, "kubernetes.io").is_some_and(|rest| rest.starts_with([':', '.']));
        return is_misspelled.then_some("nested claims are separated by a slash, as in kubernetes.io/namespace");
    }
    if is_federated_only {
        return Some("it does not start with the issuer of any Federated principal in this statement");
    }
    let sees_token = is_trust
        && (has_wildcard_principal(statement) || matches!(statement.principals, Some(Principals::AreNot(_))))
        && (covers_web_identity(statement)
            || covers(statement, "sts:TagSession")
            || covers(statement, "sts:SetSourceIdentity"));
    if sees_token || is_listed(name, &["sub", "aud"]) {
        return None;
    }
    Some(
        "no service sets it, and a session keeps only the claims sub and aud. Test other claims in the trust policy, \
         or have the issuer send them as session tags",
    )
}
