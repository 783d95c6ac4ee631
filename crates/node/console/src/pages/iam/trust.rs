//! Trust policies: building one from the "Create role" form, and summarizing a stored one.

use serde_json::{Value, json};
use types::{AccountId, ApiError};

use super::kind::Kind;
use super::picker::picked;
use crate::policy_editor::restrictions::as_list;
use crate::request::{Visit, form_error};

/// The number of principals that a summary names.
const SUMMARY_PRINCIPALS: usize = 3;
const PROVIDER_MARKER: &str = ":oidc-provider/";

/// Returns the trust policy that the submitted form describes.
pub(super) fn from_form(visit: &Visit<'_>) -> Result<String, ApiError> {
    let statement = match visit.form.get("trust") {
        "principals" => principals(visit)?,
        "account" => {
            let account = visit.form.get("account").trim().replace([' ', '-'], "").parse::<AccountId>();
            let account = account.map_err(|_| form_error("Enter the account's ID, which has 12 digits."))?;
            assume_role(visit, &json!(format!("arn:aws:iam::{account}:root")))
        }
        "provider" => web_identity(visit)?,
        _ => return visit.check_draft("trust").map(|()| visit.form.lines("policy").to_string()),
    };
    Ok(format!("{:#}", json!({ "Version": "2012-10-17", "Statement": [statement] })))
}

fn principals(visit: &Visit<'_>) -> Result<Value, ApiError> {
    let arns: Vec<_> = picked(visit, "principal")?.into_iter().map(|given| principal_arn(visit, given)).collect();
    if arns.is_empty() {
        return Err(form_error("Select at least one user or role to trust."));
    }
    Ok(assume_role(visit, &json!(arns)))
}

/// Accepts an ARN, `user/NAME`, `role/NAME` or the name of a user.
fn principal_arn(visit: &Visit<'_>, given: &str) -> String {
    match Kind::split(visit, given) {
        _ if given.starts_with("arn:") => given.to_owned(),
        Some(_) => format!("arn:aws:iam::{}:{given}", visit.visitor.account),
        None => Kind::User.arn(visit, given),
    }
}

fn assume_role(visit: &Visit<'_>, principals: &Value) -> Value {
    let mut statement = json!({ "Effect": "Allow", "Principal": { "AWS": principals }, "Action": "sts:AssumeRole" });
    if visit.form.has("require_mfa") {
        statement["Condition"] = json!({ "Bool": { "aws:MultiFactorAuthPresent": "true" } });
    }
    statement
}

fn web_identity(visit: &Visit<'_>) -> Result<Value, ApiError> {
    let form = &visit.form;
    let provider = form.non_empty("provider").ok_or_else(|| form_error("Choose an identity provider."))?;
    let issuer = issuer(&provider).trim_start_matches("https://");
    // Without a condition on the caller, everyone who has an account at the provider could assume the role.
    let value = form.non_empty("claim_value").ok_or_else(|| form_error("Enter the group or subject to trust."))?;
    let is_wide = access::is_wide_subject(issuer, &value);
    let (operator, patterns) = access::claim_condition(&[value])
        .ok_or_else(|| form_error("The group or subject must identify the caller, and cannot be only a wildcard."))?;
    if form.get("claim") == "sub" && is_wide {
        return Err(form_error("The subject also matches other owners. Name the owner in full before any wildcard."));
    }
    let mut condition = match form.get("claim") {
        "sub" => json!({ operator: { format!("{issuer}:sub"): patterns } }),
        _ => json!({ format!("ForAnyValue:{operator}"): { format!("{issuer}:groups"): patterns } }),
    };
    if let Some(audience) = form.non_empty("audience") {
        condition["StringEquals"][format!("{issuer}:aud")] = json!(audience);
    }
    let arn = format!("arn:aws:iam::{}{PROVIDER_MARKER}{issuer}", visit.visitor.account);
    Ok(json!({
        "Effect": "Allow",
        "Principal": { "Federated": arn },
        "Action": "sts:AssumeRoleWithWebIdentity",
        "Condition": condition,
    }))
}

/// Returns the issuer in an identity provider's ARN. Other text is returned unchanged.
pub(super) fn issuer(provider: &str) -> &str {
    provider.split_once(PROVIDER_MARKER).map_or(provider, |(_, issuer)| issuer)
}

/// Names the principals in a trust policy's Allow statements.
pub(super) fn summary(policy: &str) -> String {
    let document: Value = serde_json::from_str(policy).unwrap_or_default();
    let allows = as_list(&document["Statement"]).iter().filter(|statement| statement["Effect"] == "Allow");
    let lists = allows.map(|statement| &statement["Principal"]).flat_map(|principal| match principal.as_object() {
        Some(by_type) => by_type.values().collect(),
        None => vec![principal],
    });
    let names: Vec<_> = lists.flat_map(as_list).filter_map(Value::as_str).map(short_name).collect();
    match names.split_at_checked(SUMMARY_PRINCIPALS) {
        Some((shown, rest)) if !rest.is_empty() => format!("{} and {} more", shown.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

fn short_name(principal: &str) -> String {
    let parts: Vec<_> = principal.splitn(6, ':').collect();
    match parts[..] {
        ["*"] => "everyone".to_owned(),
        [account] | [_, _, _, _, account, "root"] if account.parse::<AccountId>().is_ok() => {
            format!("account {account}")
        }
        [_, _, _, _, _, resource] => resource.trim_start_matches("oidc-provider/").to_owned(),
        _ => principal.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_names_allowed_principals() {
        let policy = json!({ "Statement": [
            { "Effect": "Deny", "Principal": "*" },
            { "Effect": "Allow", "Principal": { "Federated": "arn:aws:iam::123456789012:oidc-provider/idp.test:8443/a" } },
            { "Effect": "Allow", "Principal": { "AWS": ["123456789012", "arn:aws:iam::123456789012:user/ann", "*"] } },
        ]});
        assert_eq!(summary(&policy.to_string()), "idp.test:8443/a, account 123456789012, user/ann and 1 more");
    }
}
