//! Reads policy documents from a file, stdin or an argument, including documents wrapped in `aws` output.

use std::fs::File;
use std::io;
use std::path::Path;

use anyhow::Context;
use files::confusables::lookalike;
use files::read_text_from;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use types::limits;
use types::text::strip_byte_order_mark;

use super::json::diagnose_json;
use crate::prompt;

/// Path that means stdin.
const STDIN: &str = "-";
/// Prefix that the AWS CLI uses to read a value from a file.
const FILE: &str = "file://";
/// Maximum number of characters of an argument to quote in an error.
const ECHOED_CHARS: usize = 64;

/// The characters that a policy may contain.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Charset {
    /// Up to U+00FF, as IAM requires.
    Latin1,
    Unicode,
}

/// Reads an IAM policy from an argument: inline JSON, `file://PATH`, a plain path, or `-` for stdin.
pub(crate) fn policy_from_argument(argument: &str) -> anyhow::Result<String> {
    let text = strip_byte_order_mark(argument);
    if text.trim_start().starts_with('{') {
        return checked_policy(text, Charset::Latin1).context("cannot parse the policy");
    }
    if argument != STDIN && !argument.starts_with(FILE) && !Path::new(argument).exists() {
        let start: String = argument.chars().take(ECHOED_CHARS).collect();
        anyhow::bail!("{start:?} is neither a policy (starting with {{) nor an existing file");
    }
    read(Some(Path::new(argument)), Charset::Latin1)
}

/// Reads a policy from a file, or from stdin if `path` is `None`.
pub(crate) fn read_policy(path: Option<&Path>) -> anyhow::Result<String> {
    read(path, Charset::Unicode)
}

fn read(path: Option<&Path>, charset: Charset) -> anyhow::Result<String> {
    // A larger policy would not fit in a request.
    let max = limits::REQUEST_BODY_BYTES;
    let Some(path) = path.filter(|path| path.as_os_str() != STDIN) else {
        prompt::print_reading_hint("policy")?;
        let text = read_text_from(io::stdin().lock(), max).and_then(|text| checked_policy(&text, charset));
        return text.context("cannot read the policy from stdin");
    };
    let path = path.to_str().and_then(|path| path.strip_prefix(FILE)).map_or(path, Path::new);
    let file = File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
    let text = read_text_from(file, max).and_then(|text| checked_policy(&text, charset));
    text.with_context(|| format!("cannot read the policy from {}", path.display()))
}

/// Extracts the policy and validates its characters. This is done on the client because server errors have no line
/// numbers.
fn checked_policy(text: &str, charset: Charset) -> anyhow::Result<String> {
    let policy = extract_policy(text)?;
    let locate = |c: char| {
        let what = lookalike(c).unwrap_or_else(|| format!("the character U+{:04X}", u32::from(c)));
        match text.lines().position(|line| line.contains(c)) {
            Some(index) => format!("line {} has {what}", index + 1),
            None => format!("it has {what}"),
        }
    };
    if let Some(c) = policy.chars().find(|c| charset == Charset::Latin1 && *c > '\u{ff}') {
        anyhow::bail!("{}. An IAM policy allows only characters up to U+00FF", locate(c));
    }
    // Inside a string, a lookalike character is valid JSON but silently prevents a statement from matching.
    if let Some(c) = policy.chars().find(|c| !c.is_ascii() && lookalike(*c).is_some()) {
        anyhow::bail!("{}. If you mean that character, write it as \\u{:04x}", locate(c), u32::from(c));
    }
    Ok(policy)
}

/// Returns the policy in `text`, which is either the document itself or `aws` output that contains it.
fn extract_policy(text: &str) -> anyhow::Result<String> {
    match diagnose_json(text) {
        Some(fault) => anyhow::bail!(fault),
        None => Ok(unwrap_aws_output(text).unwrap_or_else(|| text.to_owned())),
    }
}

/// Output of `aws` or `conclave` that contains a policy, as an object or a string.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AwsOutput<'a> {
    /// Present only in a bare policy document.
    statement: Option<IgnoredAny>,
    /// From `iam get-user-policy` and similar commands.
    #[serde(borrow)]
    policy_document: Option<&'a RawValue>,
    /// From `iam get-policy-version`.
    #[serde(borrow)]
    policy_version: Option<Version<'a>>,
    /// From `iam get-role`.
    #[serde(borrow)]
    role: Option<Role<'a>>,
    /// From `secretsmanager get-resource-policy`.
    #[serde(borrow)]
    resource_policy: Option<&'a RawValue>,
    /// From `kms get-key-policy`.
    #[serde(borrow)]
    policy: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Version<'a> {
    #[serde(borrow)]
    document: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Role<'a> {
    #[serde(borrow)]
    assume_role_policy_document: Option<&'a RawValue>,
}

/// Extracts the policy from command output, or returns `None` if `text` is not such output.
fn unwrap_aws_output(text: &str) -> Option<String> {
    let response: AwsOutput<'_> = serde_json::from_str(text).ok()?;
    if response.statement.is_some() {
        return None;
    }
    let version = response.policy_version.and_then(|version| version.document);
    let role = response.role.and_then(|role| role.assume_role_policy_document);
    let found = response.policy_document.or(version).or(role).or(response.resource_policy).or(response.policy)?;
    Some(serde_json::from_str(found.get()).unwrap_or_else(|_| found.get().to_owned()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::input::testing::saved_forms;

    const POLICY: &str = "{\"Statement\": {\n  \"Effect\": \"Deny\", \"Action\": \"*\", \"Resource\": \"*\"}}\r\n";

    #[test]
    fn lookalike_character_must_be_escaped() {
        let error = checked_policy(&POLICY.replace("Deny", "Deny\u{a0}"), Charset::Latin1).unwrap_err().to_string();
        assert!(error.starts_with("line 2 has a no-break space"), "{error}");
        assert!(error.ends_with("\\u00a0"), "{error}");
        checked_policy(&POLICY.replace("Deny", "Deny\\u00a0"), Charset::Latin1).unwrap();
    }

    #[test]
    fn reads_policy_from_any_source() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a policy.json");
        for form in saved_forms(POLICY) {
            std::fs::write(&path, form).unwrap();
            let plain = path.display().to_string();
            for argument in [format!("file://{plain}"), plain] {
                assert_eq!(policy_from_argument(&argument).unwrap(), POLICY);
                assert_eq!(read_policy(Some(Path::new(&argument))).unwrap(), POLICY);
            }
        }
        for argument in [POLICY, &format!("\u{feff}{POLICY}")] {
            assert_eq!(policy_from_argument(argument).unwrap(), POLICY);
        }
    }

    #[test]
    fn extracts_policy_from_aws_output() {
        for response in [
            format!("{{\"UserName\": \"a\", \"PolicyName\": \"p\", \"PolicyDocument\": {POLICY}}}"),
            format!("{{\"PolicyVersion\": {{\"VersionId\": \"v1\", \"Document\": {POLICY}}}}}"),
            format!("{{\"Role\": {{\"RoleName\": \"r\", \"AssumeRolePolicyDocument\": {POLICY}}}}}"),
            json!({ "ARN": "arn", "Name": "s", "ResourcePolicy": POLICY }).to_string(),
            json!({ "Policy": POLICY, "PolicyName": "default" }).to_string(),
        ] {
            assert_eq!(extract_policy(&response).unwrap().trim_end(), POLICY.trim_end(), "{response}");
        }
        // Policy metadata contains no document. The server reports the error.
        let description = "{\"Policy\": {\"PolicyName\": \"p\"}}";
        assert_eq!(extract_policy(description).unwrap(), "{\"PolicyName\": \"p\"}");
    }

    #[test]
    fn invalid_policy_error_explains_why() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("policy.json");
        std::fs::write(&path, POLICY.replacen("\"Deny\"", "“Deny”", 1)).unwrap();
        let rejected = format!("{:#}", read_policy(Some(&path)).unwrap_err());
        assert!(rejected.contains("policy.json: line 2 has a typographic quotation mark"), "{rejected}");
        let rejected = policy_from_argument("trust.jsn").unwrap_err().to_string();
        assert!(rejected.contains("trust.jsn") && rejected.contains("nor an existing file"), "{rejected}");
    }

    #[test]
    fn non_latin1_error_reports_line() {
        let wide = POLICY.replace("Deny", "\u{ff24}eny");
        let error = format!("{:#}", policy_from_argument(&wide).unwrap_err());
        assert!(error.contains("line 2 has a full-width character (U+FF24)"), "{error}");
        let greek = POLICY.replace("Deny", "\u{3bb}");
        assert!(policy_from_argument(&greek).is_err());
        assert_eq!(checked_policy(&greek, Charset::Unicode).unwrap(), greek);
    }
}
