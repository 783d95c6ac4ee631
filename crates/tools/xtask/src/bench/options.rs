//! Separates the options that choose the binaries from the options of the benchmark itself.

use std::ffi::{OsStr, OsString};
use std::path::{PathBuf, absolute};

use anyhow::{Context, Result};

const PROFILE: &str = "--profile";
const DEBUG: &str = "--debug";
const CONCLAVE: &str = "--conclave";
const PREBUILT: &str = "--prebuilt";
/// Benchmark options that name a binary. Benchmarks run in the workspace root, so relative paths are resolved first.
const BINARIES: [&str; 3] = ["--against", "--etcd", "--vault"];

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Options {
    /// The Cargo profile of everything that is built.
    pub(super) profile: String,
    /// A server binary to use instead of building one.
    pub(super) conclave: Option<PathBuf>,
    /// A directory with a `bench` binary to use instead of building one.
    pub(super) prebuilt: Option<PathBuf>,
    /// The arguments for the benchmark, with `--name=value` split into two.
    pub(super) rest: Vec<OsString>,
}

impl Options {
    pub(super) fn parse(arguments: &[OsString]) -> Result<Self> {
        let mut options = Self { profile: "release".to_owned(), conclave: None, prebuilt: None, rest: Vec::new() };
        let mut arguments = arguments.iter().flat_map(|argument| split_value(argument));
        while let Some(argument) = arguments.next() {
            let mut value = || arguments.next().with_context(|| format!("{} needs a value", argument.display()));
            match argument.to_str() {
                Some(PROFILE) => options.profile = value()?.to_string_lossy().into_owned(),
                Some(DEBUG) => options.profile = "dev".to_owned(),
                Some(CONCLAVE) => options.conclave = Some(absolute(value()?)?),
                Some(PREBUILT) => options.prebuilt = Some(absolute(value()?)?),
                Some(name) if BINARIES.contains(&name) => {
                    options.rest.extend([name.into(), absolute(value()?)?.into()])
                }
                _ => options.rest.push(argument),
            }
        }
        Ok(options)
    }

    /// Returns whether the benchmark's arguments contain any of `names`.
    pub(super) fn has(&self, names: &[&str]) -> bool {
        self.rest.iter().any(|argument| names.iter().any(|name| argument == name))
    }

    /// Returns the subdirectory of the target directory into which the profile is built.
    pub(super) fn profile_dir(&self) -> &str {
        if self.profile == "dev" { "debug" } else { &self.profile }
    }
}

fn split_value(argument: &OsStr) -> Vec<OsString> {
    match argument.to_str().filter(|text| text.starts_with("--")).and_then(|text| text.split_once('=')) {
        Some((name, value)) => vec![name.into(), value.into()],
        None => vec![argument.to_owned()],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options> {
        Options::parse(&line.split(' ').map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn build_options_do_not_reach_the_benchmark() {
        let options = parse("--profile=dist aged --conclave /a --sizes=1k --prebuilt /b").unwrap();
        let rest = ["aged", "--sizes", "1k"].map(OsString::from).to_vec();
        let conclave = Some("/a".into());
        let prebuilt = Some("/b".into());
        assert_eq!(options, Options { profile: "dist".to_owned(), conclave, prebuilt, rest });
        assert_eq!(parse("budget --debug").unwrap().profile_dir(), "debug");
        assert!(parse("--profile").is_err());
    }

    #[test]
    fn binary_paths_become_absolute() {
        let options = parse("--against old/conclave").unwrap();
        assert_eq!(options.rest[1], std::env::current_dir().unwrap().join("old/conclave"));
    }
}
