//! `credential_process`: a program that prints credentials as JSON.

use std::io::{self, IsTerminal, Read};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use platform::{System, programs};
use serde::Deserialize;
use zeroize::Zeroizing;

use super::AccessKey;
use crate::connection::{CA, ENDPOINTS};

/// Maximum size of the program's output.
const MAX_OUTPUT_BYTES: usize = 64 << 10;
/// The only version of the output format.
const VERSION: u32 = 1;
/// Tells the program which profile it runs for, so that a `conclave` command inside it cannot start it again forever.
const RUNNING_FOR: &str = "CONCLAVE_CREDENTIAL_PROCESS_PROFILE";
/// How long a renewal may take.
const BACKGROUND_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// The first run. It has no timeout, because the program may prompt for a password or an MFA code.
    Interactive,
    /// A renewal. The terminal may belong to a supervised program by now, so the program gets no input.
    Background,
}

/// The cluster that the credentials are for, so that a program can pick its key. Empty for other services.
#[derive(Clone, Debug, Default)]
pub(crate) struct Target {
    pub(crate) endpoints: Option<String>,
    pub(crate) ca: Option<PathBuf>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Output {
    version: u32,
    access_key_id: String,
    secret_access_key: String,
    session_token: Option<String>,
    expiration: Option<String>,
}

/// Returns whether the command line is `conclave credential-process` for the saved `cluster`, or without one, for the
/// current cluster.
pub(super) fn prints_login_session(command_line: &str, cluster: Option<&str>, system: System) -> bool {
    let words = system.split_command(command_line).unwrap_or_default();
    let [program, command, options @ ..] = words.as_slice() else { return false };
    let selects_cluster = match (options, cluster) {
        ([], None) => true,
        ([option], Some(name)) => option.strip_prefix("--cluster=") == Some(name),
        ([option, value], Some(name)) => option == "--cluster" && value == name,
        _ => false,
    };
    system.program_name(program) == "conclave" && command == "credential-process" && selects_cluster
}

/// Runs a command line without a shell. Errors never quote the arguments or the output, which may contain secrets.
pub(super) fn run(command_line: &str, profile: &str, mode: Mode, target: &Target) -> Result<AccessKey, String> {
    if std::env::var_os(RUNNING_FOR).is_some_and(|running| running == profile) {
        return Err("runs a `conclave` command that needs the credentials of the same profile".to_owned());
    }
    let words = System::CURRENT.split_command(command_line).ok_or("has an unbalanced quote")?;
    let (program, arguments) = words.split_first().ok_or("does not specify a program")?;
    let mut command = programs::command(program.as_ref(), &[]);
    command.args(arguments).env(RUNNING_FOR, profile).stdout(Stdio::piped());
    if let Some(endpoints) = &target.endpoints {
        command.env(ENDPOINTS, endpoints);
    }
    if let Some(ca) = &target.ca {
        command.env(CA, ca);
    }
    // Piped stdin carries a secret value for this command, so the child must not consume it.
    command.stdin(if mode == Mode::Interactive && io::stdin().is_terminal() {
        Stdio::inherit()
    } else {
        Stdio::null()
    });
    let finished = match mode {
        Mode::Interactive => command.spawn().and_then(finish),
        Mode::Background => finish_within(&mut command, BACKGROUND_TIMEOUT),
    };
    let (output, status) = finished.map_err(|error| format!("cannot be run: {program}: {error}"))?;
    if output.len() > MAX_OUTPUT_BYTES {
        return Err(format!("printed more than {MAX_OUTPUT_BYTES} bytes"));
    }
    if let Some(status) = status.filter(|status| !status.success()) {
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
        expires_at: output.expiration.as_deref().and_then(parse_time),
        profile: Some(profile.to_owned()),
    })
}

/// Parses an ISO 8601 time, which is in UTC if it has no offset. With any other text, the credentials still work, and
/// are renewed once they are rejected.
fn parse_time(text: &str) -> Option<SystemTime> {
    let in_utc = || TimeZone::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok();
    text.parse::<Timestamp>().ok().or_else(in_utc)?.try_into().ok()
}

/// The program's output, and its exit status unless `conclave run`, which reaps all children, has collected it.
type Finished = (Zeroizing<Vec<u8>>, Option<ExitStatus>);

fn finish(mut child: Child) -> io::Result<Finished> {
    let mut output = Zeroizing::new(Vec::with_capacity(MAX_OUTPUT_BYTES + 1));
    // Dropping the pipe stops a program that writes more than the limit.
    let read = child.stdout.take().map(|pipe| pipe.take(MAX_OUTPUT_BYTES as u64 + 1).read_to_end(&mut output));
    let status = match child.wait() {
        Err(error) if programs::is_already_reaped(&error) => None,
        status => Some(status?),
    };
    read.transpose()?;
    Ok((output, status))
}

/// Runs the program in its own process group, and kills the group after `timeout`.
fn finish_within(command: &mut Command, timeout: Duration) -> io::Result<Finished> {
    let child = programs::in_new_group(command).spawn()?;
    let group = child.id();
    let (sender, receiver) = mpsc::channel();
    let waiter = thread::Builder::new().spawn(move || drop(sender.send(finish(child))));
    let error = match waiter.map(|_| receiver.recv_timeout(timeout)) {
        Ok(Ok(finished)) => return finished,
        Ok(Err(RecvTimeoutError::Timeout)) => {
            io::Error::other(format!("it did not finish within {} seconds", timeout.as_secs()))
        }
        Ok(Err(error)) => io::Error::other(error),
        Err(error) => error,
    };
    let _already_exited = programs::kill_group(group);
    Err(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_command_is_recognized_only_for_its_cluster() {
        for (line, cluster) in [
            ("conclave credential-process", None),
            ("'/opt/my tools/conclave' credential-process", None),
            ("conclave credential-process --cluster prod", Some("prod")),
            ("conclave credential-process --cluster=prod", Some("prod")),
        ] {
            for requested in [None, Some("prod"), Some("test")] {
                assert_eq!(
                    prints_login_session(line, requested, System::Unix),
                    requested == cluster,
                    "{line} {requested:?}"
                );
            }
        }
        for other in ["other credential-process", "conclave", "'"] {
            assert!(!prints_login_session(other, None, System::Unix), "{other}");
        }
        assert!(prints_login_session(r"C:\Tools\Conclave.EXE credential-process", None, System::Windows));
    }

    #[test]
    fn expiration_is_read_with_any_offset() {
        let expected = SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        for time in ["2027-01-15T08:00:00Z", "2027-01-15T09:00:00.000+01:00", "2027-01-15T08:00:00"] {
            let json = format!(r#"{{"Version":1,"AccessKeyId":"A","SecretAccessKey":"s","Expiration":"{time}"}}"#);
            let key = run(&format!("echo '{json}'"), "p", Mode::Background, &Target::default()).unwrap();
            assert_eq!(key.expires_at, Some(expected), "{time}");
        }
    }

    #[test]
    fn program_is_told_the_cluster() {
        let script = r#"printf "{\"Version\":1,\"AccessKeyId\":\"%s\",\"SecretAccessKey\":\"s\"}" "$CONCLAVE_ENDPOINTS $CONCLAVE_CA""#;
        let target = Target { endpoints: Some("a:1".to_owned()), ca: Some("/ca".into()) };
        assert_eq!(run(&format!("sh -c '{script}'"), "p", Mode::Background, &target).unwrap().id, "a:1 /ca");
    }

    #[test]
    fn hung_program_is_killed_with_its_children() {
        let (mut stderr, writer) = io::pipe().unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", "sleep 3600; true"]).stdout(Stdio::piped()).stderr(writer);
        let error = finish_within(&mut command, Duration::from_millis(100)).err().unwrap();
        assert!(error.to_string().contains("did not finish"), "{error}");
        drop(command);
        // The pipe closes only when `sleep` has exited too.
        stderr.read_to_end(&mut Vec::new()).unwrap();
    }
}
