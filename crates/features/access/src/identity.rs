//! The passwords and policies of new identities.

use serde_json::json;
use zeroize::Zeroizing;

/// Returns 120 random bits, in characters that are hard to confuse.
pub fn one_time_password() -> Zeroizing<String> {
    const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
    let mut random = Zeroizing::new([0; 24]);
    getrandom::fill(&mut *random).expect("the operating system provides random bytes");
    Zeroizing::new(random.iter().map(|byte| char::from(ALPHABET[usize::from(byte % 32)])).collect())
}

/// Returns the name and text of the inline policy that lets a person change their password and add an MFA device.
///
/// The names of further devices end with the user's ID, because `ann-*` would match the devices of `ann-lee`.
pub fn own_credentials_policy(account: &str) -> (&'static str, String) {
    let own = |resource: &str| format!("arn:aws:iam::{account}:{resource}/${{aws:username}}");
    let policy = json!({
        "Version": "2012-10-17",
        "Statement": [
            {
                "Effect": "Allow",
                "Action": ["iam:ChangePassword", "iam:EnableMFADevice", "iam:ListMFADevices"],
                "Resource": [own("user"), own("user/*")],
            },
            {
                "Effect": "Allow",
                "Action": ["iam:CreateVirtualMFADevice", "iam:DeleteVirtualMFADevice"],
                "Resource": [own("mfa"), own("mfa") + "-*-${aws:userid}"],
            },
        ],
    });
    ("own-credentials", format!("{policy:#}"))
}

/// Returns the condition operator and values that match a token's claim against `patterns`, in which only `*` is
/// special. Returns `None` if a pattern identifies no caller, such as a lone wildcard.
pub fn claim_condition(patterns: &[String]) -> Option<(&'static str, Vec<String>)> {
    let is_specific = patterns.iter().all(|pattern| pattern.contains(char::is_alphanumeric));
    let operator = if patterns.iter().any(|pattern| pattern.contains('*')) { "StringLike" } else { "StringEquals" };
    let escaped = patterns.iter().map(|pattern| pattern.replace('$', "${$}").replace('?', "${?}"));
    is_specific.then(|| (operator, escaped.collect()))
}
