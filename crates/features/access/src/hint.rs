//! The `conclave access grant` line that would lift a denial.

use types::SecretName;
use types::reason::MissingAllow;
use types::shell::quoted;

/// The length of the random suffix of a secret's ARN.
const SUFFIX_CHARS: usize = 6;

/// What a command needs, which its first denied request may not show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Only the denied action.
    DeniedAction,
    Write,
    /// Writing, with no tag other than the expiry date.
    WriteWithExpiry,
    /// Something that no grant allows.
    MoreThanGrant,
}

/// Returns the hint for the message of a denial, if a grant would lift it.
pub fn for_message(message: &str, need: Need) -> Option<String> {
    let denial = MissingAllow::from_message(message)?;
    let action = denial.action.strip_prefix("secretsmanager:")?;
    let write = if needs_write(action, need)? { " --write" } else { "" };
    let (account, identity) = grantee(denial.principal)?;
    let path = match denial.resource {
        Some(secret_id) => quoted(secret_name(secret_id, account)?.as_str()),
        None => "FOLDER/".to_owned(),
    };
    let options = format!("--to {}{write}", quoted(&identity));
    let arguments = if path.starts_with('-') { format!("{options} -- {path}") } else { format!("{path} {options}") };
    // The command comes last, so that it can be copied.
    Some(format!(
        "for access, permanent or limited with `--for 2h`, ask an administrator to run: conclave access grant {arguments}"
    ))
}

/// Returns `None` if no grant is enough.
fn needs_write(action: &str, need: Need) -> Option<bool> {
    match action {
        _ if need == Need::MoreThanGrant => None,
        "GetSecretValue" | "DescribeSecret" | "ListSecretVersionIds" | "ListSecrets" => {
            Some(need != Need::DeniedAction)
        }
        "CreateSecret" | "PutSecretValue" | "UpdateSecret" | "UpdateSecretVersionStage" | "RestoreSecret" => Some(true),
        // The message does not say whether a deletion is permanent, or which tag is affected.
        "DeleteSecret" if need != Need::DeniedAction => Some(true),
        "TagResource" | "UntagResource" if need == Need::WriteWithExpiry => Some(true),
        _ => None,
    }
}

/// Returns the caller's account, and `user/NAME` or `role/NAME`.
fn grantee(arn: &str) -> Option<(&str, String)> {
    let mut fields = arn.splitn(6, ':').skip(4);
    let account = fields.next()?;
    match fields.next()?.split_once('/')? {
        ("user", path) => Some((account, format!("user/{}", path.rsplit('/').next()?))),
        ("assumed-role", session) => Some((account, format!("role/{}", session.split_once('/')?.0))),
        _ => None,
    }
}

/// Returns `None` for a secret in another account, which a grant does not reach.
fn secret_name(secret_id: &str, account: &str) -> Option<SecretName> {
    if !secret_id.starts_with("arn:") {
        return SecretName::parse(secret_id).ok();
    }
    let (_, tail) = secret_id.split_once(&format!(":{account}:secret:"))?;
    let is_suffix = |text: &str| text.len() == SUFFIX_CHARS && text.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let name = tail.rsplit_once('-').filter(|(_, suffix)| is_suffix(suffix)).map_or(tail, |(name, _)| name);
    SecretName::parse(name).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANNA: &str = "arn:aws:iam::1:user/team/anna";
    const JOB: &str = "arn:aws:sts::1:assumed-role/deploy/job-7";

    fn denial(principal: &str, action: &str, resource: &str) -> String {
        format!(
            "User: {principal} is not authorized to perform: secretsmanager:{action} on resource: {resource} because \
             no identity-based policy allows the secretsmanager:{action} action"
        )
    }

    #[test]
    fn hint_names_the_path_and_the_identity() {
        let arn = "arn:aws:secretsmanager:r:1:secret:my-db-AbCdEf";
        for (message, need, arguments) in [
            (denial(ANNA, "DescribeSecret", "dev/"), Need::DeniedAction, "dev/ --to user/anna"),
            (denial(JOB, "PutSecretValue", arn), Need::DeniedAction, "my-db --to role/deploy --write"),
            (denial(ANNA, "GetSecretValue", "db"), Need::Write, "db --to user/anna --write"),
            (denial(ANNA, "TagResource", "db"), Need::WriteWithExpiry, "db --to user/anna --write"),
            (denial(ANNA, "GetSecretValue", "--write"), Need::DeniedAction, "--to user/anna -- --write"),
        ] {
            assert_eq!(for_message(&message, need).unwrap().split_once("access grant ").unwrap().1, arguments);
        }
    }

    #[test]
    fn hint_offers_a_temporary_grant() {
        let hint = for_message(&denial(ANNA, "GetSecretValue", "db"), Need::DeniedAction).unwrap();
        assert!(hint.contains("--for 2h"), "{hint}");
    }

    #[test]
    fn no_hint_unless_a_grant_would_help() {
        let read = denial(ANNA, "GetSecretValue", "db");
        assert_eq!(for_message(&read, Need::MoreThanGrant), None);
        for message in [
            read.replace("identity-based policy", "permissions boundary"),
            format!("{read} with an explicit deny in an identity-based policy"),
            format!("{read} (MFA is required)"),
            denial(ANNA, "RotateSecret", "db"),
            denial(ANNA, "TagResource", "db"),
            denial(ANNA, "GetSecretValue", "arn:aws:secretsmanager:r:2:secret:db-AbCdEf"),
            denial(ANNA, "GetSecretValue", "db; echo"),
            denial("arn:aws:iam::1:root", "GetSecretValue", "db"),
        ] {
            assert_eq!(for_message(&message, Need::Write), None, "{message}");
        }
    }
}
