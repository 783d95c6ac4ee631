//! `conclave completions`, and the completion requests that its scripts send.
//!
//! The scripts invoke this binary for every completion, so they can offer secret names too. They come from
//! `clap_complete`, with two changes:
//!
//! * bash completes file names itself, because only bash quotes them correctly;
//! * zsh can autoload the script from its function path.

pub(crate) mod names;

use std::env;
use std::ffi::OsStr;
use std::io::Write;

use anyhow::Context;
use clap::{Arg, Command, ValueHint};
use clap_complete::Shell;
use clap_complete::env::{CompleteEnv, Shells};
use cli::output::stdio;

use crate::parser::help::command as command_line;

/// Environment variable that marks a completion request. Its value is the shell's name.
const VARIABLE: &str = "CONCLAVE_COMPLETE";
const PROGRAM: &str = "conclave";
const BASH: &str = "bash";

/// Runs the completer immediately when zsh autoloads the script for the first completion.
const ZSH_AUTOLOAD_HOOK: &str =
    r#"if [ "$funcstack[1]" = "_conclave" ]; then _clap_dynamic_completer_conclave "$@"; fi"#;

/// If the process was started by a shell's completion request, handles the request and exits. Otherwise returns.
pub(crate) fn handle_completion_request() {
    let Some(shell) = env::var_os(VARIABLE) else { return };
    let word = env::args_os().next_back().unwrap_or_default();
    CompleteEnv::with_factory(|| filter_candidates(command_line(), &shell, &word)).var(VARIABLE).complete();
}

/// Restricts the command definition to the completion candidates that are relevant to `word`.
fn filter_candidates(command: Command, shell: &OsStr, word: &OsStr) -> Command {
    let is_option = word.as_encoded_bytes().starts_with(b"-");
    let is_path = |hint| matches!(hint, ValueHint::AnyPath | ValueHint::FilePath | ValueHint::DirPath);
    let fitting = |argument: Arg| {
        let is_file_of_bash = shell == BASH && is_path(argument.get_value_hint());
        let argument = if is_file_of_bash { argument.value_hint(ValueHint::Other) } else { argument };
        // Hidden arguments are offered only when nothing else matches.
        let is_hidden = argument.is_hide_set() || !is_option && !argument.is_positional();
        argument.hide(is_hidden)
    };
    let command = command.disable_help_flag(!is_option).disable_version_flag(!is_option);
    command.mut_args(fitting).mut_subcommands(|command| filter_candidates(command, shell, word))
}

/// Prints the completion script for `shell`.
pub(crate) fn run(shell: Shell) -> anyhow::Result<()> {
    let mut out = stdio::raw_stdout();
    out.write_all(script(shell)?.as_bytes())?;
    out.flush()?;
    Ok(())
}

fn script(shell: Shell) -> anyhow::Result<String> {
    let mut script = Vec::new();
    let shells = Shells::builtins();
    let completer = shells.completer(&shell.to_string()).context("completions are not supported for this shell")?;
    completer.write_registration(VARIABLE, PROGRAM, PROGRAM, PROGRAM, &mut script)?;
    let script = String::from_utf8(script)?;
    Ok(match shell {
        Shell::Bash => script.replace("-o bashdefault", "-o bashdefault -o default"),
        Shell::Zsh => format!("{script}{ZSH_AUTOLOAD_HOOK}\n"),
        _ => script,
    })
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum;

    use super::*;

    fn offers(shell: &str, line: &str) -> Vec<String> {
        let words: Vec<_> = line.split(' ').map(Into::into).collect();
        let last = words.len() - 1;
        let word = line.rsplit(' ').next().unwrap();
        let mut command = filter_candidates(command_line(), OsStr::new(shell), OsStr::new(word));
        let offers = clap_complete::engine::complete(&mut command, words, last, None).unwrap();
        offers.iter().map(|offer| offer.get_value().to_string_lossy().into_owned()).collect()
    }

    #[test]
    fn every_shell_script_invokes_conclave() {
        for shell in Shell::value_variants() {
            let script = script(*shell).unwrap();
            assert!(script.contains(VARIABLE) && script.contains(PROGRAM), "{shell}: {script}");
        }
    }

    #[test]
    fn options_complete_only_after_dash() {
        assert_eq!(offers("zsh", "conclave secret ran"), ["random-password"]);
        assert_eq!(offers("bash", "conclave dev restart-n"), ["restart-node"]);
        assert!(offers("bash", "conclave secret ").contains(&"get".to_owned()));
        assert!(!offers("bash", "conclave secret ").iter().any(|offer| offer.starts_with('-')));
        assert!(offers("fish", "conclave secret versions x --incl").contains(&"--include-deprecated".to_owned()));
        assert!(offers("bash", "conclave secret put x --from-file ").is_empty());
    }
}
