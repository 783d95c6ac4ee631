//! The commands that undo a change to many secrets.

use std::env;
use std::io::{self, Write};
use std::time::SystemTime;

use types::shell::quoted;

use crate::output::format::date;

/// A command must repeat these options, or it could reach another cluster or region.
const CONNECTION_OPTIONS: [&str; 6] = ["--cluster", "--region", "--endpoints", "--ca", "--cert", "--key"];
const MAX_PRINTED: usize = 20;

/// Returns the command that returns a secret or a folder to a time.
pub(crate) fn command_at(target: &str, at: SystemTime) -> String {
    command(&format!("rollback {} --at {}", quoted(target), date(at)))
}

/// Returns the command that makes a version current, for a cluster that keeps no timelines.
pub(crate) fn command_to(name: &str, number: u64) -> String {
    command(&format!("rollback {} --to {number}", quoted(name)))
}

pub(crate) fn write(out: &mut dyn Write, commands: &[String]) -> io::Result<()> {
    for (index, command) in commands.iter().take(MAX_PRINTED).enumerate() {
        writeln!(out, "{:<8} {command}", if index == 0 { "To undo:" } else { "" })?;
    }
    match commands.len().saturating_sub(MAX_PRINTED) {
        0 => Ok(()),
        more => writeln!(out, "{:<8} ... and likewise for {more} more of the secrets above", ""),
    }
}

/// Returns a `conclave secret` command with the connection options of this process.
pub(super) fn command(arguments: &str) -> String {
    let mut command = format!("conclave secret {arguments}");
    let mut given = env::args_os().map(|argument| argument.to_string_lossy().into_owned());
    while let Some(argument) = given.next() {
        let (option, value) = argument.split_once('=').map_or((&*argument, None), |(key, value)| (key, Some(value)));
        if CONNECTION_OPTIONS.contains(&option)
            && let Some(value) = value.map(str::to_owned).or_else(|| given.next())
        {
            command = format!("{command} {option} {}", quoted(&value));
        }
    }
    command
}
