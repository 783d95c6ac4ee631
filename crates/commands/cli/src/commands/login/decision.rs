//! Decides where a login goes, how it authenticates and what it is saved as. This module performs no I/O.

use access::{DEFAULT_CLUSTER_NAME, DEFAULT_PORT};

use super::args::LoginArgs;
use crate::connection::CLUSTER;
use crate::connection::choice::{Choice, Facts, Source, choose};
use crate::connection::project::Project;
use crate::connection::saved_clusters::{MAX_NAME_BYTES, PasswordUser, SavedCluster, SsoAccount};

/// A restore drill has production's CA and passwords, and must not take over its name.
pub(super) const DRILL_NAME: &str = "drill";

#[derive(Debug)]
pub(super) struct Login {
    /// Where the settings come from that the options do not give.
    pub(super) target: Choice,
    pub(super) method: Method,
    pub(super) save_as: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Method {
    Password(PasswordUser),
    Sso(SsoAccount),
    /// The target's certificate, access key or web identity.
    Credential,
}

impl Method {
    pub(super) fn of(user: Option<PasswordUser>, sso: Option<SsoAccount>) -> Self {
        user.map(Self::Password).or_else(|| sso.map(Self::Sso)).unwrap_or(Self::Credential)
    }

    pub(super) const fn user(&self) -> Option<&PasswordUser> {
        match self {
            Self::Password(user) => Some(user),
            _ => None,
        }
    }

    pub(super) const fn sso(&self) -> Option<&SsoAccount> {
        match self {
            Self::Sso(account) => Some(account),
            _ => None,
        }
    }
}

/// Facts about a saved login that are in other files.
pub(super) struct Credentials<'a> {
    /// Whether its CA is the one of `--ca-fingerprint`.
    pub(super) has_fingerprint: &'a dyn Fn(&str, &SavedCluster) -> bool,
    /// Whether the AWS tools in this shell use its session.
    pub(super) aws_uses: &'a dyn Fn(&str) -> bool,
}

/// `args.connection.endpoints` must already hold the typed address.
pub(super) fn decide(args: &LoginArgs, facts: &Facts<'_>, credentials: &Credentials<'_>) -> Result<Login, String> {
    let options = &args.connection;
    let name = match (&options.cluster, &options.endpoints) {
        (Some(name), _) => facts.logins.resolve_name(name).to_owned(),
        (None, Some(endpoints)) if args.server.is_some() => name_for(endpoints, args, facts, credentials)?,
        (None, _) => {
            let current = choose(options, None, facts)?;
            let Some(name) = name_for_new_ca(&current.source, args, facts, credentials)? else {
                let saved = current.source.login_name().map(|name| facts.logins.find(name)).transpose()?;
                return Ok(Login { method: method(args, saved), target: current, save_as: None });
            };
            name
        }
    };
    let saved = facts.logins.look_up(&name)?;
    let method = method(args, saved);
    // Only a typed address can move a saved name, so the environment never decides where a password is sent.
    let may_use_shell = method == Method::Credential && options.cluster.is_some();
    let source = match saved {
        Some(saved) if !(may_use_shell && shell_has_login(&name, args, facts, credentials)) => {
            Source::Login { name: name.clone(), saved: Box::new(saved.clone()), is_explicit: true }
        }
        _ => Source::Shell,
    };
    let target = Choice { source, region: options.region.clone(), environment: None };
    Ok(Login { target, method, save_as: Some(name) })
}

/// Returns the method that the options name, or else that of the saved login.
fn method(args: &LoginArgs, saved: Option<&SavedCluster>) -> Method {
    let account = args.account.clone();
    if let Some(name) = args.user.clone() {
        return Method::Password(PasswordUser { name, account });
    }
    if args.connection.cert.is_some() {
        return Method::Credential;
    }
    if args.server.is_some() {
        let user = saved.and_then(|saved| saved.user.clone()).filter(|_| !args.sso && account.is_none());
        return Method::of(user, Some(SsoAccount { account }));
    }
    let saved = saved.filter(|_| args.connection.endpoints.is_none()).cloned().unwrap_or_default();
    if args.sso {
        return Method::Sso(SsoAccount { account: account.or_else(|| saved.sso?.account) });
    }
    Method::of(saved.user, saved.sso)
}

/// Returns whether the options and variables describe a cluster and a credential of their own.
fn shell_has_login(name: &str, args: &LoginArgs, facts: &Facts<'_>, credentials: &Credentials<'_>) -> bool {
    let has_address = args.connection.endpoints.is_some() || facts.endpoints.is_some();
    (has_address || (facts.has_aws_endpoint)() == Ok(true))
        && (args.connection.has_certificate(facts.variables) || !(credentials.aws_uses)(name))
}

/// Returns the name to save under if the options give a CA that later commands need.
fn name_for_new_ca(
    current: &Source,
    args: &LoginArgs,
    facts: &Facts<'_>,
    credentials: &Credentials<'_>,
) -> Result<Option<String>, String> {
    let has_fingerprint = args.ca_fingerprint.is_some();
    match current {
        Source::Login { name, saved, .. } => {
            Ok((has_fingerprint || args.connection.ca.is_some() && saved.is_standalone()).then(|| name.clone()))
        }
        Source::Shell if has_fingerprint => {
            let endpoints = args.connection.endpoints.as_ref().or(facts.endpoints.as_ref());
            let endpoints = endpoints.ok_or("--ca-fingerprint needs the cluster's address: `conclave login HOST`")?;
            name_for(endpoints, args, facts, credentials).map(Some)
        }
        Source::Shell => Ok(None),
    }
}

/// Returns the name under which a person has already saved this cluster, or else an unused one.
fn name_for(
    endpoints: &str,
    args: &LoginArgs,
    facts: &Facts<'_>,
    credentials: &Credentials<'_>,
) -> Result<String, String> {
    // A login with a certificate or an access key is another identity, which a person's login does not replace.
    let mut persons: Vec<_> = facts.logins.readable().filter(|(_, saved)| saved.is_standalone()).collect();
    persons.sort_by_key(|(_, saved)| saved.user.as_ref().map(|user| &user.name) != args.user.as_ref());
    let by_address = persons.iter().find(|(_, saved)| saved.lists_any(endpoints));
    let by_ca =
        || persons.iter().find(|(name, saved)| *name != DRILL_NAME && (credentials.has_fingerprint)(name, saved));
    if let Some((name, _)) = by_address.or_else(by_ca) {
        return Ok((*name).to_owned());
    }
    let expected = match facts.variables.text(CLUSTER) {
        Some(name) => Some(name),
        None => facts.project()?.and_then(Project::cluster).map(str::to_owned),
    };
    if let Some(name) = expected.filter(|name| !facts.logins.has(name)) {
        return Ok(name);
    }
    let default = facts.logins.look_up(DEFAULT_CLUSTER_NAME);
    if default.is_ok_and(|saved| saved.is_none_or(|saved| saved.lists_any(endpoints))) {
        return Ok(DEFAULT_CLUSTER_NAME.to_owned());
    }
    let first = endpoints.split(',').next().unwrap_or_default();
    let first = first.strip_suffix(&format!(":{DEFAULT_PORT}")).unwrap_or(first);
    let mut name = first.replace(|character: char| !character.is_ascii_alphanumeric() && character != '.', "-");
    name.truncate(MAX_NAME_BYTES);
    Ok(name.trim_start_matches(['-', '.']).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::testing::{facts, parse};

    /// Returns the target, the method and the name to save under.
    fn decided(line: &str, variables: &str, file: &str, logins: &str) -> Result<String, String> {
        let mut args: LoginArgs = parse(line);
        args.connection.endpoints = args.server.clone().or(args.connection.endpoints);
        let credentials = Credentials { has_fingerprint: &|_, _| false, aws_uses: &|_| false };
        let login = facts(variables, file, logins, |facts| decide(&args, facts, &credentials))?;
        let method = match &login.method {
            Method::Password(user) => user.name.as_str(),
            Method::Sso(_) => "sso",
            Method::Credential => "credential",
        };
        let target = login.target.source.login_name().unwrap_or("shell");
        Ok(format!("{target} {method} {}", login.save_as.as_deref().unwrap_or("-")))
    }

    #[test]
    fn target_method_and_name_follow_the_table() {
        for (line, variables, file, logins, expected) in [
            ("h:1 --user ann", "", "", "", "shell ann default"),
            ("h:1", "", "", "", "shell sso default"),
            ("h:1", "", "cluster = 'acme'", "", "shell sso acme"),
            ("h:1", "CONCLAVE_CLUSTER=own", "cluster = 'acme'", "", "shell sso own"),
            ("h:1", "", "cluster = 'acme'", "acme=ann", "shell sso default"),
            ("h.test:7400", "", "", "default=ann", "shell sso h.test"),
            ("prod:1", "", "cluster = 'acme'", "prod=ann", "prod ann prod"),
            ("prod:1 --sso", "", "", "prod=ann", "prod sso prod"),
            ("prod:1 --user ann", "", "", "prod", "shell ann default"),
            ("", "", "", "prod=ann", "prod ann -"),
            ("", "", "cluster = 'b'", "a=ann b=ben", "b ben -"),
            ("--ca new.pem", "", "", "prod=ann", "prod ann prod"),
            ("--cert c --key k", "", "", "prod=ann", "prod credential -"),
            ("--user ann", "CONCLAVE_ENDPOINTS=dev:1", "", "prod=ann", "shell ann -"),
            ("--cluster prod", "CONCLAVE_ENDPOINTS=dev:1", "", "prod=ann", "prod ann prod"),
            ("--cluster prod --user ann", "CONCLAVE_ENDPOINTS=dev:1", "", "prod", "prod ann prod"),
            ("--cluster prod", "CONCLAVE_ENDPOINTS=dev:1", "", "prod", "shell credential prod"),
            ("--cluster prod", "", "", "prod", "prod credential prod"),
            ("--cluster dev", "CONCLAVE_ENDPOINTS=dev:1", "", "prod", "shell credential dev"),
        ] {
            assert_eq!(decided(line, variables, file, logins).unwrap(), expected, "{line} {variables} {file}");
        }
    }

    #[test]
    fn password_is_not_sent_where_the_sources_conflict() {
        let error = decided("--user ann", "CONCLAVE_ENDPOINTS=dev:1", "cluster = 'prod'", "prod=ann").unwrap_err();
        assert!(error.contains("CONCLAVE_ENDPOINTS has other addresses"), "{error}");
    }
}
