//! Cleans up after a cluster even if the process that owns it is killed.
//!
//! All of a cluster's processes share a process group. A shell outside that group blocks on a pipe from the owner. The
//! kernel closes the pipe however the owner exits, and the shell then kills the group and removes the directory.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};

const SHELL: &str = "/bin/sh";
/// Leads the process group until the reaper exits, so that the group's ID cannot be reused.
const ANCHOR_SCRIPT: &str = "trap '' HUP INT TERM; read line";
/// Retries the removal, because a killed node may still complete a system call that creates a file.
const REAPER_SCRIPT: &str = r#"trap '' HUP INT TERM; read line; kill -s KILL -- "-$1"
for attempt in 1 2 3; do rm -rf -- "$2" && break; sleep 1; done"#;

#[derive(Debug)]
pub(super) struct Reaper {
    anchor: Child,
    shell: Child,
    group: i32,
}

impl Reaper {
    /// Starts a reaper for `dir`. Returns `None` if there is no shell, as in a minimal container, where all processes
    /// and files go away with the container instead.
    pub(super) fn start(dir: &Path) -> Result<Option<Self>> {
        if !Path::new(SHELL).exists() {
            return Ok(None);
        }
        let (reader, writer) = io::pipe()?;
        let anchor = shell(ANCHOR_SCRIPT).stdin(reader).stdout(Stdio::null()).spawn().context("cannot run a shell")?;
        let group = i32::try_from(anchor.id())?;
        let mut reaper = shell(REAPER_SCRIPT);
        reaper.args(["conclave-chaos-cleanup", &group.to_string()]).arg(dir).stdin(Stdio::piped()).stdout(writer);
        Ok(Some(Self { anchor, shell: reaper.spawn().context("cannot run a shell")?, group }))
    }
}

impl Drop for Reaper {
    fn drop(&mut self) {
        // Waiting closes the shell's standard input first.
        let _reaped = (self.shell.wait(), self.anchor.wait());
    }
}

/// Prepares a command that `reaper` will kill. Its environment is empty, because the user's `CONCLAVE_*` variables may
/// refer to a real cluster or data directory.
pub(super) fn isolated_command(program: &Path, dir: &Path, reaper: Option<&Reaper>) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("HOME", dir).current_dir(dir).stdin(Stdio::null());
    command.process_group(reaper.map_or(0, |reaper| reaper.group));
    command
}

fn shell(script: &str) -> Command {
    let mut command = Command::new(SHELL);
    command.args(["-c", script]).current_dir("/").stderr(Stdio::null()).process_group(0);
    command
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use rustix::process::{Pid, Signal, kill_process};

    use super::*;

    #[test]
    fn closed_pipe_kills_paused_process_and_removes_directory() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("it's a directory");
        std::fs::create_dir_all(dir.join("nodes")).unwrap();
        let reaper = Reaper::start(&dir).unwrap();
        let mut node = isolated_command(Path::new(SHELL), &dir, reaper.as_ref());
        let mut node = node.args(["-c", "read line"]).stdin(Stdio::piped()).spawn().unwrap();
        kill_process(Pid::from_child(&node), Signal::STOP).unwrap();
        assert!(dir.exists());
        drop(reaper);
        assert_eq!(node.wait().unwrap().signal(), Some(Signal::KILL.as_raw()));
        assert!(!dir.exists() && parent.path().exists());
    }
}
