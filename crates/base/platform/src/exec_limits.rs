//! How much a system lets a new program have in its arguments and environment.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::process::Command;

use crate::System;

/// Linux's `MAX_ARG_STRLEN` with pages of 4 KiB. It is also the least that Linux grants in total.
const LINUX_STRING_BYTES: usize = 128 << 10;
/// The most that Linux grants in total, however large the stack may grow.
const LINUX_TOTAL_BYTES: usize = 6 << 20;
/// Room for what the system adds: the program's path and, for a script, its interpreter and its path again.
const RESERVED_BYTES: usize = 10 << 10;

/// The sizes above which a program cannot be started. Windows counts UTF-16 code units, and other systems bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExecLimits {
    system: System,
    /// The size of `NAME=value` with its terminator.
    variable: usize,
    /// The size of all arguments and variables, with their terminators and the pointers to them.
    total: usize,
}

/// The limit that a command exceeds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Excess {
    /// The named variable is too large by itself.
    Variable { name: String, limit: usize },
    /// The arguments and variables are too large together. `largest` names a variable.
    Total { largest: String, limit: usize },
}

impl ExecLimits {
    /// macOS has only `ARG_MAX`.
    pub const MACOS: Self = Self { system: System::Unix, variable: 1 << 20, total: 1 << 20 };
    /// Windows documents a limit for each variable, and has none for their total.
    pub const WINDOWS: Self = Self { system: System::Windows, variable: 32_767, total: usize::MAX };

    /// Linux grants a quarter of the stack's size limit, which is `None` if there is none.
    pub fn linux(stack_bytes: Option<u64>) -> Self {
        let quarter = stack_bytes.and_then(|bytes| usize::try_from(bytes / 4).ok()).unwrap_or(usize::MAX);
        let total = quarter.clamp(LINUX_STRING_BYTES, LINUX_TOTAL_BYTES);
        Self { system: System::Unix, variable: LINUX_STRING_BYTES, total }
    }

    /// Checks a command that is started by a process with the `inherited` variables.
    ///
    /// # Errors
    /// If the command is too large to start.
    pub fn check(self, command: &Command, inherited: impl Iterator<Item = (OsString, OsString)>) -> Result<(), Excess> {
        let key = |name: &OsStr| self.system.variable_key(&name.to_string_lossy()).into_owned();
        let mut sizes = BTreeMap::new();
        for (name, value) in inherited {
            sizes.insert(key(&name), self.size(&name) + self.size(&value));
        }
        for (name, value) in command.get_envs() {
            let Some(value) = value else {
                sizes.remove(&key(name));
                continue;
            };
            let size = self.size(name) + self.size(value);
            if size > self.variable {
                return Err(Excess::Variable { name: name.to_string_lossy().into_owned(), limit: self.variable });
            }
            sizes.insert(key(name), size);
        }

        let words = command.get_args().chain([command.get_program()]).map(|word| self.size(word));
        let total: usize = words.chain(sizes.values().copied()).map(|size| size + size_of::<usize>()).sum();
        if total + RESERVED_BYTES <= self.total {
            return Ok(());
        }
        let (largest, _) = sizes.into_iter().max_by_key(|(_, size)| *size).unwrap_or_default();
        Err(Excess::Total { largest, limit: self.total })
    }

    /// Includes the `=` or the terminator that follows the text.
    fn size(self, text: &OsStr) -> usize {
        match self.system {
            System::Unix => text.len() + 1,
            System::Windows => text.to_string_lossy().encode_utf16().count() + 1,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{env, iter};

    use super::*;

    /// Returns a command with `count` variables of the same value, and names of six characters.
    fn command(count: usize, value: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", ""]).envs((0..count).map(|number| (format!("V{number:05}"), value)));
        command
    }

    #[test]
    fn each_system_has_its_own_limits() {
        let linux = ExecLimits::linux(Some(8 << 20));
        for (limits, count, value, fits) in [
            (linux, 15, "a".repeat(131_064), true),
            (linux, 16, "a".repeat(131_064), false),
            (linux, 1, "é".repeat(65_533), false),
            (ExecLimits::linux(None), 47, "a".repeat(131_064), true),
            (ExecLimits::linux(None), 48, "a".repeat(131_064), false),
            (ExecLimits::MACOS, 1, "a".repeat(1_000_000), true),
            (ExecLimits::MACOS, 2, "a".repeat(524_288), false),
            (ExecLimits::WINDOWS, 40, "é".repeat(32_759), true),
            (ExecLimits::WINDOWS, 1, "a".repeat(32_760), false),
        ] {
            let result = limits.check(&command(count, &value), iter::empty());
            assert_eq!(result.is_ok(), fits, "{limits:?}: {count} of {} bytes", value.len());
        }
    }

    #[test]
    fn arguments_and_inherited_variables_count() {
        let half = "a".repeat(524_288);
        let inherited = || iter::once(("OLD".into(), half.as_str().into()));
        let excess = Err(Excess::Total { largest: "OLD".to_owned(), limit: 1 << 20 });

        assert_eq!(ExecLimits::MACOS.check(command(0, "").arg(&half), inherited()), excess);
        assert_eq!(ExecLimits::MACOS.check(command(0, "").arg(&half).env_remove("OLD"), inherited()), Ok(()));
        assert_eq!(ExecLimits::MACOS.check(command(0, "").env("OLD", &half), inherited()), Ok(()));
    }

    #[cfg(unix)]
    #[test]
    fn largest_accepted_command_starts() {
        let limits = crate::programs::exec_limits();
        for count in [1, 100, 5_000] {
            let lengths = Vec::from_iter(0..=limits.variable.min(limits.total / count));
            let fits = |length: &usize| limits.check(&command(count, &"a".repeat(*length)), env::vars_os()).is_ok();
            let longest = lengths.partition_point(fits) - 1;

            assert!(command(count, &"a".repeat(longest)).status().unwrap().success(), "{count}");
        }
    }
}
