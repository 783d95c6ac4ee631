//! Runs the user's program for one step, with bounded time and output.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::pin::pin;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use std::{future, str};

use anyhow::{Context, bail, ensure};
use client::SecretValue;
use futures_util::future::{join, maybe_done};
use platform::programs;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::time::{Instant, timeout, timeout_at};
use types::limits::SECRET_VALUE_BYTES;
use zeroize::Zeroizing;

use super::message::LastLine;

/// Enough to recognize a value that is too long, even without its line ending.
const MAX_OUTPUT_BYTES: usize = SECRET_VALUE_BYTES + "\r\n".len() + 1;
/// How long to wait for the end of standard error after a failure. A background process may keep it open.
const STDERR_GRACE: Duration = Duration::from_millis(200);

pub(super) struct Program {
    name: OsString,
    arguments: Vec<OsString>,
    /// The variables that the program does not inherit.
    withheld: BTreeSet<String>,
}

/// The program's standard input.
pub(super) struct Input<'a> {
    pub(super) name: &'a str,
    pub(super) version_id: &'a str,
    pub(super) current: Option<SecretValue>,
    pub(super) pending: Option<SecretValue>,
    pub(super) previous: Option<SecretValue>,
}

impl Program {
    /// Fails if the first word is not an executable file.
    pub(super) fn find(words: Vec<OsString>, withheld: BTreeSet<String>) -> anyhow::Result<Self> {
        let mut words = words.into_iter();
        let name = words.next().unwrap_or_default();
        ensure!(
            programs::find(&name).is_some(),
            "cannot run {}: it does not exist, or is not executable",
            name.display()
        );
        Ok(Self { name, arguments: words.collect(), withheld })
    }

    /// Runs the step `create`, and returns the value that it has printed.
    pub(super) async fn create(&self, input: &Input<'_>, deadline: Instant) -> anyhow::Result<SecretValue> {
        value_of(&self.execute("create", input, Stdio::piped(), deadline).await?)
    }

    /// Runs another step, whose standard output is discarded.
    pub(super) async fn run(&self, step: &str, input: &Input<'_>, deadline: Instant) -> anyhow::Result<()> {
        self.execute(step, input, Stdio::null(), deadline).await.map(drop)
    }

    /// Returns the standard output. No error contains a value. Dropping the future kills the program.
    async fn execute(
        &self,
        step: &str,
        input: &Input<'_>,
        stdout: Stdio,
        deadline: Instant,
    ) -> anyhow::Result<Zeroizing<Vec<u8>>> {
        ensure!(Instant::now() < deadline, "the step timed out before the program could start");
        let json = input.to_json()?;
        let mut group = self.spawn(step, stdout)?;
        let mut stdin = group.0.stdin.take().context("the program has no standard input")?;
        let stderr = group.0.stderr.take().context("the program has no standard error")?;
        let mut last_line = LastLine::default();
        let (status, output) = {
            let mut reading = pin!(maybe_done(last_line.read(stderr)));
            let writing = async move {
                // The program need not read its input.
                let _unread = stdin.write_all(&json).await;
            };
            let streams = async {
                join(writing, reading.as_mut()).await;
                future::pending().await
            };
            let finished = tokio::select! {
                finished = timeout_at(deadline, group.finish()) => finished,
                never = streams => never,
            };
            let (status, output) = finished.ok().context("the program timed out, and was killed")??;
            if !status.success() {
                let _still_open = timeout(STDERR_GRACE, reading).await;
            }
            (status, output)
        };
        if status.success() {
            return Ok(output);
        }
        let printed = Zeroizing::new(String::from_utf8_lossy(&output).into_owned());
        let values: Vec<&str> = input.values().map(|(_, value)| value).chain([printed.as_str()]).collect();
        bail!(last_line.without(&values).unwrap_or_else(|| format!("the program failed ({status})")))
    }

    fn spawn(&self, step: &str, stdout: Stdio) -> anyhow::Result<Group> {
        let mut command = programs::command(&self.name, &[]);
        command.args(&self.arguments).arg(step).stdin(Stdio::piped()).stdout(stdout).stderr(Stdio::piped());
        for name in &self.withheld {
            command.env_remove(name);
        }
        programs::in_new_group(&mut command);
        let child = Command::from(command).spawn();
        child.map(Group).with_context(|| format!("cannot run {}", self.name.display()))
    }
}

impl Input<'_> {
    fn values(&self) -> impl Iterator<Item = (&str, &str)> {
        let values = [("current", &self.current), ("pending", &self.pending), ("previous", &self.previous)];
        values.into_iter().filter_map(|(key, value)| Some((key, value.as_ref()?.expose_str()?)))
    }

    fn to_json(&self) -> serde_json::Result<Zeroizing<Vec<u8>>> {
        let mut fields = BTreeMap::from([("name", self.name), ("version_id", self.version_id)]);
        fields.extend(self.values());
        let mut json = Zeroizing::new(Vec::new());
        serde_json::to_writer(&mut *json, &fields)?;
        json.push(b'\n');
        Ok(json)
    }
}

/// The program, which leads a process group. The group is killed on drop, unless the program has finished.
struct Group(Child);

impl Group {
    /// Waits for the end of standard output before the exit, so that the group's ID stays reserved until both.
    async fn finish(&mut self) -> anyhow::Result<(ExitStatus, Zeroizing<Vec<u8>>)> {
        let mut output = Zeroizing::new(Vec::with_capacity(MAX_OUTPUT_BYTES));
        if let Some(stdout) = self.0.stdout.take() {
            let mut bounded = stdout.take(MAX_OUTPUT_BYTES as u64);
            bounded.read_to_end(&mut output).await.context("cannot read the program's output")?;
            ensure!(output.len() < MAX_OUTPUT_BYTES, too_long());
        }
        let status = self.0.wait().await.context("cannot wait for the program")?;
        Ok((status, output))
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(id) = self.0.id() {
            let _already_exited = programs::kill_group(id);
        }
    }
}

fn value_of(output: &[u8]) -> anyhow::Result<SecretValue> {
    let text = str::from_utf8(output).ok().context("the program printed a value that is not valid UTF-8")?;
    let value = text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n')).unwrap_or(text);
    ensure!(!value.trim().is_empty(), "the program printed nothing, but `create` must print the new value");
    ensure!(value.len() <= SECRET_VALUE_BYTES, too_long());
    Ok(SecretValue::string(value))
}

fn too_long() -> String {
    format!("the program printed more than {} KiB, which is the limit for a value", SECRET_VALUE_BYTES >> 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_loses_one_line_ending() {
        let longest = "x".repeat(SECRET_VALUE_BYTES);
        for (output, expected) in [("a", "a"), ("a\r\n", "a"), (" a\n\n", " a\n"), (&format!("{longest}\n"), &longest)]
        {
            assert_eq!(value_of(output.as_bytes()).unwrap().expose_str(), Some(expected));
        }
    }

    #[test]
    fn unusable_output_is_rejected_with_its_cause() {
        let too_long = vec![b'x'; SECRET_VALUE_BYTES + 1];
        for (output, cause) in [(&b""[..], "nothing"), (b"\n", "nothing"), (b"\xff", "UTF-8"), (&too_long, "64 KiB")] {
            let error = value_of(output).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
