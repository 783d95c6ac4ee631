//! `credential_process`: a program that prints credentials as JSON.

use std::io::{self, IsTerminal, Read};
use std::path::Path;
use std::process::{Command, Stdio};

use serde::Deserialize;
use zeroize::Zeroizing;

use super::AccessKey;

/// Maximum size of the program's output.
const MAX_OUTPUT_BYTES: usize = 64 << 10;
/// The only version of the output format.
const VERSION: u32 = 1;
/// Tells the program which profile it runs for, so that a `conclave` command inside it cannot start it again forever.
const RUNNING_FOR: &str = "CONCLAVE_CREDENTIAL_PROCESS_PROFILE";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Output {
    version: u32,
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
}

/// Returns whether the command line is `conclave credential-process` for the current cluster. It is not a source of
/// credentials for this CLI, because it prints the login session that commands use anyway.
pub(super) fn prints_login_session(command_line: &str) -> bool {
    let words = shlex::split(command_line).unwrap_or_default();
    matches!(words.as_slice(), [program, command]
        if Path::new(program).ends_with("conclave") && command == "credential-process")
}

/// Runs a command line without a shell. Errors never quote the arguments or the output, which may contain secrets.
///
/// There is no timeout, because the program may prompt for a password or an MFA code.
pub(super) fn run(command_line: &str, profile: &str) -> Result<AccessKey, String> {
    if std::env::var_os(RUNNING_FOR).is_some_and(|running| running == profile) {
        return Err("runs a `conclave` command that needs the credentials of the same profile".to_owned());
    }
    let words = shlex::split(command_line).ok_or("has an unbalanced quote")?;
    let (program, arguments) = words.split_first().ok_or("does not specify a program")?;
    // Piped stdin carries a secret value for this command, so the child must not consume it.
    let stdin = if io::stdin().is_terminal() { Stdio::inherit() } else { Stdio::null() };
    let failed = |error: io::Error| format!("cannot be run: {program}: {error}");
    let mut child = Command::new(program)
        .args(arguments)
        .env(RUNNING_FOR, profile)
        .stdin(stdin)
        .stdout(Stdio::piped())
        .spawn()
        .map_err(failed)?;
    let mut output = Zeroizing::new(Vec::with_capacity(MAX_OUTPUT_BYTES + 1));
    // Dropping the pipe stops a program that writes more than the limit.
    let read = child.stdout.take().map(|pipe| pipe.take(MAX_OUTPUT_BYTES as u64 + 1).read_to_end(&mut output));
    let status = child.wait().map_err(failed)?;
    read.transpose().map_err(failed)?;
    if output.len() > MAX_OUTPUT_BYTES {
        return Err(format!("printed more than {MAX_OUTPUT_BYTES} bytes"));
    }
    if !status.success() {
        return Err(format!("failed: {program}: {status}"));
    }
    let is_usable = |output: &Output| {
        output.version == VERSION && !output.access_key_id.is_empty() && !output.secret_access_key.is_empty()
    };
    let output = serde_json::from_slice(&output).ok().filter(is_usable);
    let output = output.ok_or("must print JSON with \"Version\": 1, \"AccessKeyId\" and \"SecretAccessKey\"")?;
    Ok(AccessKey {
        id: output.access_key_id,
        secret: Some(Zeroizing::new(output.secret_access_key)),
        session_token: output.session_token.filter(|token| !token.is_empty()).map(Zeroizing::new),
        profile: Some(profile.to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::prints_login_session;

    #[test]
    fn only_own_command_for_the_current_cluster_is_skipped() {
        assert!(prints_login_session("conclave credential-process"));
        assert!(prints_login_session("'/opt/my tools/conclave' credential-process"));
        for other in ["conclave credential-process --cluster prod", "other credential-process", "conclave", "'"] {
            assert!(!prints_login_session(other), "{other}");
        }
    }
}
