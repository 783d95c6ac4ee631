//! `credential_process`: a program that prints credentials as JSON.

use std::io::{self, IsTerminal, Read};
use std::process::{Command, Stdio};

use serde::Deserialize;
use zeroize::Zeroizing;

use super::AccessKey;

/// Maximum size of the program's output.
const MAX_OUTPUT_BYTES: usize = 64 << 10;
/// The only version of the output format.
const VERSION: u32 = 1;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Output {
    version: u32,
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
}

/// Runs a command line without a shell. Errors never quote the arguments or the output, which may contain secrets.
///
/// There is no timeout, because the program may prompt for a password or an MFA code.
pub(super) fn run(command_line: &str, profile: &str) -> Result<AccessKey, String> {
    let words = shlex::split(command_line).ok_or("has an unbalanced quote")?;
    let (program, arguments) = words.split_first().ok_or("does not specify a program")?;
    // Piped stdin carries a secret value for this command, so the child must not consume it.
    let stdin = if io::stdin().is_terminal() { Stdio::inherit() } else { Stdio::null() };
    let failed = |error: io::Error| format!("cannot be run: {program}: {error}");
    let mut child =
        Command::new(program).args(arguments).stdin(stdin).stdout(Stdio::piped()).spawn().map_err(failed)?;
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
