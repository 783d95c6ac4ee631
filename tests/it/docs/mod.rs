//! Runs the examples in the documentation, in page order and in one shell per page.
//!
//! Some steps need another machine, root or a phone. These are skipped, and `overrides.rs` lists them with reasons.

mod generated;
mod grpc;
mod install;
mod markdown;
mod migration;
mod overrides;
pub(crate) mod remedies;
mod shell;
mod tasks;
mod team;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;
use serde_json::Value;
use testkit::provision::source_root;
use testkit::{Cluster, Program, Provision};

use markdown::{Block, Command, blocks};
use overrides::{EXCLUDED, GUIDE, INSTALL, MIGRATION, Page, README, Skipped, TEAM};
use shell::CommandResult;

use crate::support::python::install_library;

/// The number of characters of command output to show on failure.
const SHOWN_CHARS: usize = 1_500;

#[ignore = "cluster, python, compose, jq, openssl, contract"]
#[test]
fn readme_examples_run() {
    let cluster = Cluster::start_with_faults(3).unwrap();
    team::follow_pages(&cluster);
    let dir = cluster.dir().display();
    // The directories that the README uses for its two clusters.
    let places =
        [("/tmp/conclave-dev-x1Y2z3", dir.to_string()), ("/tmp/c ", format!("{dir} ")), ("/tmp/c/", format!("{dir}/"))];
    let agent = format!("127.0.0.1:{}", testkit::free_port().unwrap());
    let library = install_library(cluster.provision()).unwrap();
    let use_library = format!("export PYTHONPATH={}", library.path().display());
    run_pages(README, |command| {
        // Other tests share the Python environment, so the library must not be installed into it.
        let command = command.replace("pip install ./proto/clients/python", &use_library);
        places.iter().fold(command.replace("127.0.0.1:2773", &agent), |text, (shown, real)| text.replace(shown, real))
    });
}

#[ignore = "cluster, python, jq, contract"]
#[test]
fn operator_guide_examples_run() {
    install::follow();
    run_pages(GUIDE, str::to_owned);
}

#[test]
fn overrides_match_the_pages() {
    for page in README.iter().chain(INSTALL).chain(GUIDE).chain(TEAM).chain(MIGRATION) {
        page.commands_to_run(&read_blocks(page.path));
    }
}

#[test]
fn every_page_with_commands_is_run_or_excluded() {
    let run = README.iter().chain(INSTALL).chain(GUIDE).chain(TEAM).chain(MIGRATION).map(|page| page.path);
    let listed = run.chain(EXCLUDED.iter().map(|(path, _)| *path));
    let listed: BTreeSet<PathBuf> = listed.map(PathBuf::from).collect();
    let mut found = BTreeSet::new();
    let mut pending = vec![PathBuf::from("README.md"), PathBuf::from("deploy/docs")];
    while let Some(path) = pending.pop() {
        if let Ok(entries) = fs::read_dir(source_root().join(&path)) {
            pending.extend(entries.map(|entry| path.join(entry.unwrap().file_name())));
        } else if path.extension().is_some_and(|extension| extension == "md")
            && read_blocks(&path).iter().any(|block| block.language == "console")
        {
            found.insert(path);
        }
    }
    assert_eq!(found, listed, "list each page that shows commands in overrides.rs");
}

/// Runs the commands under `headings` in one shell, after rewriting each with `adapt`. All must succeed.
pub(crate) fn follow(path: &str, headings: &[&str], bash: Program, adapt: impl Fn(&str) -> String) {
    let results = tempfile::tempdir().unwrap();
    let blocks = read_blocks(path);
    let here = blocks.iter().filter(|block| block.language == "console" && headings.contains(&block.heading.as_str()));
    let scripts: Vec<String> = here.flat_map(Block::commands).map(|command| adapt(&command.text)).collect();
    assert!(!scripts.is_empty(), "{path} has no commands below {headings:?}");
    for (script, ended) in scripts.iter().zip(shell::run(bash, results.path(), &scripts).unwrap()) {
        assert_eq!(ended.status, Some(0), "$ {script}\n{}", ended.output);
    }
}

/// Returns the first code block in `language` under a heading.
pub(crate) fn example(path: &str, heading: &str, language: &str) -> String {
    let blocks = read_blocks(path);
    let found = blocks.into_iter().find(|block| block.heading == heading && block.language == language);
    found.unwrap_or_else(|| panic!("{path} has no {language} below {heading:?}")).text
}

fn read_blocks(path: impl AsRef<Path>) -> Vec<Block> {
    blocks(&fs::read_to_string(source_root().join(path)).unwrap())
}

/// Runs the commands of `pages` in one shell, after rewriting each with `adapt`, and compares their output with the
/// output shown on the pages.
fn run_pages(pages: &[Page], adapt: impl Fn(&str) -> String) {
    let home = tempfile::tempdir().unwrap();
    let results = tempfile::tempdir().unwrap();
    let mut run: Vec<(&Page, Command)> = Vec::new();
    for page in pages {
        let blocks = read_blocks(page.path);
        for block in blocks.iter() {
            write_example_file(block, home.path());
        }
        run.extend(page.commands_to_run(&blocks).into_iter().map(|command| (page, command)));
    }
    let script = |(page, command): &(&Page, Command)| {
        let before = page.before.iter().find(|(next, _)| *next == command.plain).map_or("", |(_, step)| *step);
        adapt(&format!("{before}\n{}", command.text))
    };
    let scripts: Vec<String> = run.iter().map(script).collect();

    let ended = shell::run(bash(home.path()), results.path(), &scripts).unwrap();
    let failures = run.iter().zip(&ended).filter_map(|((page, command), ended)| {
        page.mismatch(command, ended).map(|failure| format!("{}: {failure}", page.path))
    });
    let failures: Vec<String> = failures.collect();
    assert!(failures.is_empty(), "{} examples failed:\n{}", failures.len(), failures.join("\n"));
}

impl Page {
    /// Returns the commands that are not skipped. Panics if an override matches no command on the page.
    fn commands_to_run(&self, blocks: &[Block]) -> Vec<Command> {
        let examples = blocks.iter().filter(|block| block.language == "console");
        let examples = examples.flat_map(|block| block.commands().into_iter().map(move |command| (block, command)));
        let (left, run): (Vec<_>, Vec<_>) = examples.partition(|(block, command)| self.skips(block, command));
        self.check_exception_lists(&left, &run);
        run.into_iter().map(|(_, command)| command).collect()
    }

    fn skips(&self, block: &Block, command: &Command) -> bool {
        let mut here = self.left.iter().filter(|left| left.heading == block.heading);
        here.any(|left| left.commands.contains(&command.plain.as_str()))
    }

    /// Checks that every command in the exception lists appears on the page.
    fn check_exception_lists(&self, left: &[(&Block, Command)], run: &[(&Block, Command)]) {
        for Skipped { heading, why, commands } in self.left {
            for listed in *commands {
                let is_there =
                    left.iter().any(|(block, command)| block.heading == *heading && command.plain == *listed);
                assert!(is_there, "{} has no `{listed}` under {heading:?} ({why})", self.path);
            }
        }
        for (listed, _) in self.refused.iter().chain(self.before) {
            assert!(run.iter().any(|(_, command)| command.plain == *listed), "{} has no `{listed}`", self.path);
        }
    }

    /// Describes any difference between a command's result and the page.
    fn mismatch(&self, command: &Command, ended: &CommandResult) -> Option<String> {
        let rejection =
            self.refused.iter().find(|(refused, _)| *refused == command.plain).map(|(_, response)| *response);
        // The same command may succeed later on the page, where no error is shown.
        let rejection =
            rejection.filter(|response| command.text.contains(response) || command.output.contains(response));
        let has_ended_so = match rejection {
            Some(response) => ended.status != Some(0) && ended.output.contains(response),
            None => ended.status == Some(0),
        };
        if has_ended_so && output_matches(&command.output, &ended.output) {
            return None;
        }
        let output: String = ended.output.chars().take(SHOWN_CHARS).collect();
        Some(format!("$ {}\nexited with {:?}:\n{output}", command.text, ended.status))
    }
}

/// Handles a code block that shows a file. Python is written to disk, Rust is compared with the repository's copy, and
/// JSON is parsed.
fn write_example_file(block: &Block, dir: &Path) {
    let text = &block.text;
    match block.language.as_str() {
        "python" => fs::write(dir.join(block.file().expect("the example's file name")), text).unwrap(),
        "rust" => {
            let file = block.file().expect("the path of the example");
            assert_eq!(fs::read_to_string(source_root().join(file)).unwrap(), *text, "the example differs from {file}");
        }
        "json" => drop(serde_json::from_str::<Value>(text).unwrap()),
        // The module `tasks` runs `sh` blocks.
        "console" | "hcl" | "ini" | "sh" | "text" | "toml" | "yaml" => {}
        other => panic!("unsupported example language {other:?}"),
    }
}

/// Returns a shell with its own home directory and the tools that the pages require.
fn bash(home: &Path) -> Program {
    let provision = Provision::from_environment().unwrap();
    let dirs = [provision.binary(), provision.python().unwrap()].map(|program| program.parent().unwrap().display());
    let [conclave, python] = dirs;
    Program::new("/bin/bash", home).in_directory(home).envs([("PATH", format!("{conclave}:{python}:/usr/bin:/bin"))])
}

/// Returns whether `output` contains what the page shows. Newlines count as spaces, `...` matches anything, and account
/// IDs may differ.
fn output_matches(shown: &str, output: &str) -> bool {
    let account = Regex::new(r"\b\d{12}\b").unwrap();
    let plain = |text: &str| {
        let text = account.replace_all(text, "ACCOUNT");
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let shown = plain(shown);
    let output = plain(output);
    let mut rest = output.as_str();
    shown.split("...").map(str::trim).all(|part| match rest.split_once(part) {
        Some((_, behind)) => {
            rest = behind;
            true
        }
        None => false,
    })
}

#[test]
fn output_matching_allows_wildcards() {
    let output = "account 482910375516\nroot access key:\n  AWS_ACCESS_KEY_ID=AKIAX\n  AWS_SECRET_ACCESS_KEY=y\n";
    assert!(
        output_matches("", output)
            && output_matches("account 111122223333\nroot access\nkey: AWS_ACCESS_KEY_ID=...\n", output)
    );
    assert!(output_matches("... key: ... AWS_SECRET_ACCESS_KEY=...", output));
    assert!(!output_matches("AWS_SECRET_ACCESS_KEY=... key:", output) && !output_matches("user", output));
}
