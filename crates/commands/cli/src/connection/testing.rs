//! Builds the inputs of a choice from the short texts of a test's table.

use std::ffi::OsString;

use clap::{Args, Command, FromArgMatches};

use super::choice::Facts;
use super::project::{FILE_NAME, Project};
use super::saved_clusters::{SavedCluster, SavedLogins};
use super::{ConnectionOptions, ENDPOINTS, Environment};

pub(crate) fn parse<A: Args + FromArgMatches>(line: &str) -> A {
    let command = A::augment_args(Command::new("test").no_binary_name(true));
    A::from_arg_matches(&command.try_get_matches_from(line.split_whitespace()).unwrap()).unwrap()
}

pub(crate) fn options(line: &str) -> ConnectionOptions {
    parse(line)
}

/// `variables` has `NAME=VALUE` pairs, of which `aws=set` and `aws=invalid` describe the AWS endpoint. `file` is the
/// project file, or `unreadable`. Each of `logins` is `NAME` or `NAME=USER`, and has the address `NAME:1`.
pub(crate) fn facts<T>(variables: &str, file: &str, logins: &str, act: impl FnOnce(&Facts<'_>) -> T) -> T {
    let lookup = |name: &str| {
        let mut pairs = variables.split_whitespace();
        pairs.find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')).map(OsString::from)
    };
    let variables = Environment(&lookup);
    let project = match file {
        "" => Ok(None),
        "unreadable" => Err(file.to_owned()),
        _ => Ok(Some(Project { path: FILE_NAME.into(), settings: toml::from_str(file).unwrap() })),
    };
    act(&Facts {
        variables,
        project,
        logins: SavedLogins(logins.split_whitespace().map(login).collect()),
        endpoints: variables.text(ENDPOINTS),
        has_aws_endpoint: Box::new(move || match variables.text("aws").as_deref() {
            Some("invalid") => Err("invalid".to_owned()),
            other => Ok(other.is_some()),
        }),
    })
}

fn login(text: &str) -> (String, Result<SavedCluster, String>) {
    let (name, method) = match text.split_once('=') {
        Some((name, user)) => (name, format!("user.name = '{user}'")),
        None => (text, "cert = 'cert'".to_owned()),
    };
    let saved = toml::from_str(&format!("endpoints = '{name}:1'\nca = 'ca'\n{method}")).unwrap();
    (name.to_owned(), if name == "corrupt" { Err("cannot parse".to_owned()) } else { Ok(saved) })
}
