//! Runs a sequence of commands in a single shell, as a user at a terminal would.

use std::fs;
use std::path::Path;

use anyhow::Result;
use testkit::Program;

/// The result of a command.
#[derive(Debug)]
pub(super) struct CommandResult {
    /// The exit code, or `None` if the shell did not reach the command.
    pub(super) status: Option<i32>,
    /// Interleaved stdout and stderr.
    pub(super) output: String,
}

/// Runs the commands in one shell. On exit, the shell stops every process that it started. Scratch files go to `dir`.
pub(super) fn run(bash: Program, dir: &Path, commands: &[String]) -> Result<Vec<CommandResult>> {
    let file = |number: usize, kind: &str| dir.join(format!("{number}.{kind}"));
    let mut script = "trap 'kill $(jobs -p) 2> /dev/null; wait' EXIT\n".to_owned();
    for (number, command) in commands.iter().enumerate() {
        let output = file(number, "output");
        let status = file(number, "status");
        // The closing brace needs its own line, because the command may end in a comment.
        script += &format!("{{\n{command}\n}} > {} 2>&1 < /dev/null\n", output.display());
        script += &format!("echo $? > {}\n", status.display());
    }
    bash.args(["-c", &script]).run()?;
    let ended = |number| {
        let status = fs::read_to_string(file(number, "status")).ok().and_then(|status| status.trim().parse().ok());
        let output = fs::read(file(number, "output")).unwrap_or_default();
        CommandResult { status, output: String::from_utf8_lossy(&output).into_owned() }
    };
    Ok((0..commands.len()).map(ended).collect())
}
