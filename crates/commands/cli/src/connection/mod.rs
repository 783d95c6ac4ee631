//! Resolves a command's target cluster and the caller's credentials.
//!
//! `choice` decides between a saved login and the shell's settings, and this module reads the chosen one. Options
//! override individual settings. Without a certificate, the caller uses the access key that `aws` would use, and without
//! that, a web identity.

pub mod aws;
pub(crate) mod choice;
pub(crate) mod freshness;
pub(crate) mod job_token;
pub mod nodes;
pub(crate) mod project;
pub(crate) mod renewal;
pub mod saved_clusters;
pub mod sourced_env;
#[cfg(test)]
pub(crate) mod testing;
pub(crate) mod warnings;
pub(crate) mod web_identity;

use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{ArgMatches, Args, Command, Error, FromArgMatches};
use types::report::Usage;

use self::aws::{AccessKey, Target};
use self::choice::{Choice, Facts, Source};
use self::saved_clusters::SavedCluster;
use self::web_identity::{Token, WebIdentity};

pub(crate) const CLUSTER: &str = "CONCLAVE_CLUSTER";
pub(crate) const ENDPOINTS: &str = "CONCLAVE_ENDPOINTS";
pub(crate) const CA: &str = "CONCLAVE_CA";
pub(crate) const ENVIRONMENT: &str = "CONCLAVE_ENVIRONMENT";
/// Unlike `AWS_REGION`, which is often meant for AWS, this overrides the region of a saved login.
pub(crate) const OWN_REGION: &str = "CONCLAVE_REGION";
const CERTIFICATE: &str = "CONCLAVE_CERT";
const KEY: &str = "CONCLAVE_KEY";
const REGION: &str = "AWS_REGION";

/// Help heading for these options in every command.
pub const HEADING: &str = "Connection and output";

/// Options shared by every command that connects to a cluster.
#[derive(Clone, Debug, Default, Args)]
pub struct ConnectionOptions {
    /// Cluster saved by `conclave login --cluster NAME` [env: CONCLAVE_CLUSTER].
    #[arg(long, global = true, value_name = "NAME", help_heading = HEADING)]
    pub cluster: Option<String>,
    /// Comma-separated client addresses of the nodes [env: CONCLAVE_ENDPOINTS].
    #[arg(long, global = true, value_name = "HOST:PORT,...", help_heading = HEADING)]
    pub endpoints: Option<String>,
    /// CA certificate for verifying the nodes (PEM) [env: CONCLAVE_CA].
    #[arg(long, global = true, value_name = "FILE", help_heading = HEADING, value_parser = path())]
    pub ca: Option<PathBuf>,
    /// Client certificate (PEM) [env: CONCLAVE_CERT] [default: none; authenticate with the AWS CLI's access key].
    #[arg(long, global = true, value_name = "FILE", help_heading = HEADING, value_parser = path())]
    pub cert: Option<PathBuf>,
    /// Private key of the client certificate (PEM) [env: CONCLAVE_KEY].
    #[arg(long, global = true, value_name = "FILE", help_heading = HEADING, value_parser = path())]
    pub key: Option<PathBuf>,
    /// Region [env: CONCLAVE_REGION] [default: the saved login's, or without one AWS_REGION, or the cluster's default].
    #[arg(long, global = true, value_name = "R", help_heading = HEADING)]
    pub region: Option<String>,
    /// Project file, or the directory that has it [default: the nearest .conclave.toml].
    #[arg(long, global = true, value_name = "PATH", help_heading = HEADING)]
    pub project: Option<PathBuf>,
    /// Do not read a project file.
    #[arg(long, global = true, conflicts_with = "project", help_heading = HEADING)]
    pub no_project: bool,
}

/// Parses a path, allowing an empty one, which is treated as unset.
pub(crate) fn path() -> impl TypedValueParser<Value = PathBuf> {
    OsStringValueParser::new().map(PathBuf::from)
}

impl ConnectionOptions {
    pub(crate) fn has_certificate(&self, environment: Environment<'_>) -> bool {
        let mut options = [&self.cert, &self.key].into_iter().flatten();
        options.any(|path| !path.as_os_str().is_empty())
            || [CERTIFICATE, KEY].iter().any(|name| environment.path(name).is_some())
    }

    pub(crate) fn without_empty(self) -> Self {
        let text = |text: Option<String>| text.filter(|text| !text.is_empty());
        let path = |path: Option<PathBuf>| path.filter(|path| !path.as_os_str().is_empty());
        Self {
            cluster: text(self.cluster),
            endpoints: text(self.endpoints),
            ca: path(self.ca),
            cert: path(self.cert),
            key: path(self.key),
            region: text(self.region),
            ..self
        }
    }
}

/// Environment variable lookup that treats empty values as unset.
#[derive(Clone, Copy)]
pub struct Environment<'a>(&'a dyn Fn(&str) -> Option<OsString>);

impl fmt::Debug for Environment<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Environment").finish_non_exhaustive()
    }
}

impl Environment<'static> {
    pub fn from_process() -> Self {
        Self(&|name| std::env::var_os(name))
    }
}

impl Environment<'_> {
    pub(crate) fn path(self, name: &str) -> Option<PathBuf> {
        self.0(name).filter(|value| !value.is_empty()).map(PathBuf::from)
    }

    pub(crate) fn text(self, name: &str) -> Option<String> {
        self.0(name)?.into_string().ok().filter(|text| !text.is_empty())
    }
}

/// Endpoints, CA and credentials, any of which may be missing.
#[derive(Clone, Debug, Default)]
pub struct Connection {
    /// Comma-separated client addresses of the nodes.
    pub endpoints: Option<String>,
    /// CA that signs the nodes' server certificates.
    pub ca: Option<PathBuf>,
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
    pub region: Option<String>,
    /// Boxed because many commands embed a connection, and these fields are rarely set.
    pub details: Box<Details>,
}

/// Rarely used parts of a connection.
#[derive(Clone, Debug, Default)]
pub struct Details {
    /// Name of the saved cluster, if one is used.
    pub cluster: Option<String>,
    /// Used when the caller has no certificate.
    pub(crate) access_key: Option<AccessKey>,
    /// Used when the caller has neither a certificate nor an access key.
    pub(crate) web_identity: Option<WebIdentity>,
    /// Whether the certificate comes from a variable, so that no option or saved login has chosen the identity.
    pub(crate) has_inherited_certificate: bool,
    /// Why settings are missing, if the reason is more specific than "not provided".
    pub(crate) problem: Option<String>,
}

/// A fully specified connection that uses a client certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CertificateConnection<'a> {
    pub(crate) endpoints: &'a str,
    pub(crate) ca: &'a Path,
    pub(crate) cert: &'a Path,
    pub(crate) key: &'a Path,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Caller<'a> {
    Certificate { cert: &'a Path, key: &'a Path },
    AccessKey(&'a AccessKey),
    WebIdentity { token: &'a Token, role_arn: &'a str, role_session_name: &'a str },
}

impl Connection {
    /// Resolves the connection. If that fails, it has no settings, and reports why when they are requested.
    pub fn find(options: ConnectionOptions, environment: Environment<'_>) -> Self {
        match choice::choose(&options, None, &Facts::collect(&options, environment)) {
            Ok(choice) => Self::of(&choice, options, environment),
            Err(problem) => Self::default().with(|details| details.problem = Some(problem)),
        }
    }

    /// Reads the settings and credentials of the chosen source.
    pub(crate) fn of(choice: &Choice, options: ConnectionOptions, environment: Environment<'_>) -> Self {
        let options = ConnectionOptions { region: choice.region.clone(), ..options };
        match &choice.source {
            Source::Login { name, saved, .. } => Self::from_saved(name, (**saved).clone(), options, environment),
            Source::Shell => Self::from_options(options, environment),
        }
    }

    /// Returns what a `credential_process` is told about the cluster.
    pub(crate) fn target(&self) -> Target {
        Target { endpoints: self.endpoints.clone(), ca: self.ca.clone() }
    }

    fn with(mut self, change: impl FnOnce(&mut Details)) -> Self {
        change(&mut self.details);
        self
    }

    pub(crate) fn with_cluster_name(self, name: &str) -> Self {
        self.with(|details| details.cluster = Some(name.to_owned()))
    }

    /// Returns the same connection with an access key instead of a certificate.
    pub(crate) fn signed_with(&self, access_key: AccessKey) -> Self {
        let signed = Self { cert: None, key: None, ..self.clone() };
        signed.with(|details| details.access_key = Some(access_key))
    }

    /// Returns the same connection without credentials.
    pub(crate) fn without_credentials(self) -> Self {
        Self { cert: None, key: None, ..self }.with(|details| (details.access_key, details.web_identity) = (None, None))
    }

    /// Returns the same connection with a web identity as its only credential.
    #[cfg(unix)]
    pub(crate) fn with_web_identity(self, identity: WebIdentity) -> Self {
        self.without_credentials().with(|details| details.web_identity = Some(identity))
    }

    /// Builds a connection from the options and the environment, ignoring saved clusters. `options.cluster` names the
    /// cluster that the caller is logging in to, whose previous session is not a source of credentials.
    pub(crate) fn from_options(options: ConnectionOptions, environment: Environment<'_>) -> Self {
        let options = options.without_empty();
        let has_inherited_certificate = options.cert.is_none() && environment.path(CERTIFICATE).is_some();
        let given = Self {
            endpoints: options.endpoints.or_else(|| sourced_env::endpoints(environment)),
            ca: options.ca.or_else(|| environment.path(CA)),
            cert: options.cert.or_else(|| environment.path(CERTIFICATE)),
            key: options.key.or_else(|| environment.path(KEY)),
            region: options.region.or_else(|| environment.text(REGION)),
            details: Box::new(Details { has_inherited_certificate, ..Details::default() }),
        };
        let is_own_login = options.cluster.is_some_and(|name| aws::uses_login_of(&name, environment));
        given.with_aws_settings(is_own_login, environment)
    }

    /// Fills in missing settings from the AWS configuration. The configuration is not read if the caller has a
    /// certificate.
    fn with_aws_settings(self, is_own_login: bool, environment: Environment<'_>) -> Self {
        if self.cert.is_some() || self.key.is_some() {
            return self;
        }
        let settings = match aws::Settings::resolve(environment, (!is_own_login).then(|| self.target())) {
            Ok(settings) => settings,
            Err(problem) => {
                let endpoints = self.endpoints.or_else(|| aws::endpoint_from_env(environment));
                let ca = self.ca.or_else(|| environment.path(aws::CA_BUNDLE));
                return Self { endpoints, ca, ..self }.with(|details| details.problem = Some(problem));
            }
        };
        let endpoints = self.endpoints.or(settings.endpoint);
        // A profile without an endpoint is intended for AWS itself, so its errors are not the reason that no cluster
        // was found.
        let access_key = settings.access_key;
        let web_identity = settings.web_identity;
        let lacks_token = access_key.is_none() && web_identity.is_none();
        let has_role = environment.text(web_identity::ROLE_ARN).is_some();
        let job_problem = (lacks_token && has_role).then(|| job_token::missing_declaration(environment)).flatten();
        let problem = job_problem.or(settings.problem).filter(|_| endpoints.is_some());
        Self {
            endpoints,
            ca: self.ca.or(settings.ca),
            region: self.region.or(settings.region),
            details: Box::new(Details { access_key, web_identity, problem, ..*self.details }),
            ..self
        }
    }

    /// Builds a connection from a saved cluster, with options overriding its settings.
    pub(crate) fn from_saved(
        name: &str,
        cluster: SavedCluster,
        options: ConnectionOptions,
        environment: Environment<'_>,
    ) -> Self {
        let options = options.without_empty();
        let target = Target {
            endpoints: options.endpoints.or_else(|| Some(cluster.endpoints.clone())),
            ca: options.ca.or_else(|| Some(saved_clusters::trusted_ca(name, cluster.ca.clone(), environment))),
        };
        let (access_key, problem) = match cluster.access_key(&target, environment) {
            Ok(_) if cluster.user.is_some() => {
                (None, Some(format!("no active password session: run `conclave login --cluster {name}`")))
            }
            Ok(_) if cluster.sso.is_some() => {
                (None, Some(format!("no active single sign-on session: run `conclave login --cluster {name}`")))
            }
            Ok(access_key) => (access_key, None),
            Err(problem) => (None, Some(problem)),
        };
        let web_identity = WebIdentity::from_env(environment).filter(|_| problem.is_none());
        let details =
            Details { cluster: Some(name.to_owned()), access_key, web_identity, problem, ..Details::default() };
        Self {
            endpoints: target.endpoints,
            ca: target.ca,
            cert: options.cert.or(cluster.cert),
            key: options.key.or(cluster.key),
            region: options.region.or(cluster.region),
            details: Box::new(details),
        }
    }

    /// Returns the complete settings, for commands that require a client certificate.
    ///
    /// # Errors
    /// Returns [`Usage`] listing the missing settings.
    pub(crate) fn require_certificate(&self) -> Result<CertificateConnection<'_>, Usage> {
        let (endpoints, ca) = self.endpoints_and_ca()?;
        match self {
            Self { cert: Some(cert), key: Some(key), .. } => Ok(CertificateConnection { endpoints, ca, cert, key }),
            Self { cert: None, key: None, details, .. } if details.cluster.is_some() => Err(Usage(
                "this command needs a client certificate, not a login: pass --cert and --key, or source `env` in the \
                 operator directory and omit --cluster"
                    .to_owned(),
            )),
            _ => Err(self.missing_credentials_error()),
        }
    }

    /// Returns the endpoints and the CA.
    ///
    /// # Errors
    /// Returns [`Usage`] listing the missing settings.
    pub fn endpoints_and_ca(&self) -> Result<(&str, &Path), Usage> {
        if let Some(problem) = self.details.problem.as_ref().filter(|_| self.endpoints.is_none() || self.ca.is_none()) {
            return Err(Usage(problem.clone()));
        }
        match (&self.endpoints, &self.ca) {
            (Some(endpoints), Some(ca)) => Ok((endpoints, ca)),
            (endpoints, ca) => Err(self.missing_settings_error(&[
                (endpoints.is_some(), ENDPOINTS, "--endpoints"),
                (ca.is_some(), CA, "--ca"),
            ])),
        }
    }

    /// Returns the first that the caller has of a client certificate, an access key and a web identity.
    ///
    /// # Errors
    /// Returns [`Usage`] listing the missing settings.
    pub(crate) fn caller(&self) -> Result<Caller<'_>, Usage> {
        match (&self.cert, &self.key, &*self.details) {
            (Some(cert), Some(key), _) => Ok(Caller::Certificate { cert, key }),
            (None, None, Details { access_key: Some(access_key), .. }) => Ok(Caller::AccessKey(access_key)),
            (None, None, Details { web_identity: Some(WebIdentity { token, role_arn, role_session_name }), .. }) => {
                let missing = || Usage(format!("a web identity token needs a role: set {}", web_identity::ROLE_ARN));
                let role_arn = role_arn.as_deref().ok_or_else(missing)?;
                Ok(Caller::WebIdentity { token, role_arn, role_session_name })
            }
            (None, None, Details { problem: None, .. }) => Err(Usage(format!(
                "no credentials found: set a client certificate ({CERTIFICATE} and {KEY}), an AWS access key ({} and \
                 {}) or a web identity ({} and {}), or run `conclave login --user NAME` or `conclave login --sso`. \
                 A program inherits the credential of `conclave run` only with --no-isolate",
                aws::ACCESS_KEY_ID,
                aws::SECRET_ACCESS_KEY,
                web_identity::TOKEN_FILE,
                web_identity::ROLE_ARN,
            ))),
            _ => Err(self.missing_credentials_error()),
        }
    }

    fn missing_credentials_error(&self) -> Usage {
        let parts = [(self.cert.is_some(), CERTIFICATE, "--cert"), (self.key.is_some(), KEY, "--key")];
        self.details.problem.clone().map_or_else(|| self.missing_settings_error(&parts), Usage)
    }

    /// Builds the error that lists the missing settings.
    fn missing_settings_error(&self, parts: &[(bool, &str, &str)]) -> Usage {
        let missing = parts.iter().filter(|(is_there, ..)| !is_there);
        let missing: Vec<String> = missing.map(|(_, variable, option)| format!("{variable} ({option})")).collect();
        let verb = if missing.len() == 1 { "is" } else { "are" };
        let advice = match self.endpoints {
            Some(_) => {
                "Source the cluster's `env` file, which has all the settings: `. DIR/env`. For a saved login, add \
                 --cluster NAME"
            }
            None => {
                "Run the `conclave login` line from an administrator or the console. For a cluster of your own, \
                 source the file written by `conclave dev` or `conclave init` with `. DIR/env`"
            }
        };
        Usage(format!("{} {verb} not set. {advice}", missing.join(" and ")))
    }
}

impl FromArgMatches for Connection {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        Ok(Self::find(ConnectionOptions::from_arg_matches(matches)?, Environment::from_process()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for Connection {
    fn augment_args(command: Command) -> Command {
        ConnectionOptions::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        ConnectionOptions::augment_args_for_update(command)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::BTreeMap;
    use std::fs;

    use super::*;

    /// A test environment with its own home directory.
    pub(crate) struct Home {
        pub(crate) dir: tempfile::TempDir,
        variables: BTreeMap<&'static str, OsString>,
    }

    impl Home {
        pub(crate) fn new(variables: &[(&'static str, &str)]) -> Self {
            let dir = tempfile::tempdir().unwrap();
            let mut variables: BTreeMap<_, OsString> =
                variables.iter().map(|(name, value)| (*name, OsString::from(value))).collect();
            variables.insert("HOME", dir.path().into());
            Self { dir, variables }
        }

        pub(crate) fn file(&self, path: &str, content: &str) {
            let path = self.dir.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }

        pub(crate) fn with<T>(&self, act: impl FnOnce(Environment<'_>) -> T) -> T {
            act(Environment(&|name| self.variables.get(name).cloned()))
        }

        fn connection(&self, options: ConnectionOptions) -> Connection {
            self.with(|environment| Connection::find(options, environment))
        }
    }

    const DEV: [(&str, &str); 4] =
        [(ENDPOINTS, "dev:1"), (CA, "/dev/ca"), (CERTIFICATE, "/dev/cert"), (KEY, "/dev/key")];

    #[test]
    fn saved_login_brings_its_identity_and_region() {
        let home = Home::new(&[&DEV[..], &[(CLUSTER, "dev"), (REGION, "us")]].concat());
        home.file(
            ".config/conclave/clusters/dev.toml",
            "endpoints = 'dev:1'\nca = '/ca'\ncert = '/saved/cert'\nkey = '/saved/key'\nregion = 'eu'\n",
        );
        for (line, endpoints, cert, region) in [
            ("", "dev:1", "/saved/cert", "eu"),
            ("--cert /own --region ap", "dev:1", "/own", "ap"),
            ("--cluster dev --endpoints drill:1", "drill:1", "/saved/cert", "eu"),
            ("--endpoints other:1", "other:1", "/dev/cert", "us"),
        ] {
            let connection = home.connection(testing::options(line));
            assert_eq!(connection.endpoints.as_deref(), Some(endpoints), "{line}");
            assert_eq!(connection.cert.as_deref(), Some(Path::new(cert)), "{line}");
            assert_eq!(connection.region.as_deref(), Some(region), "{line}");
        }
    }

    #[test]
    fn job_needs_a_role_and_a_declared_token() {
        let role = (web_identity::ROLE_ARN, "arn");
        let token = (job_token::ID_TOKEN, "token");
        for (variables, expected) in [
            ([role, token], "WebIdentity"),
            ([("GITLAB_CI", "true"), token], "no credentials found"),
            ([("GITLAB_CI", "true"), role], "id_tokens"),
            ([("GITHUB_ACTIONS", "true"), role], "id-token: write"),
        ] {
            let connection = Home::new(&[&DEV[..2], &variables].concat()).connection(ConnectionOptions::default());
            let caller = connection.caller().map_or_else(|it| it.0, |it| format!("{it:?}"));
            assert!(caller.contains(expected), "{caller}");
        }
    }

    #[test]
    fn access_key_suffices_without_certificate() {
        let aws = [
            ("AWS_ENDPOINT_URL", "https://node-1:7400"),
            ("AWS_CA_BUNDLE", "/aws/ca"),
            (aws::ACCESS_KEY_ID, "AKIA1"),
            (aws::SECRET_ACCESS_KEY, "hunter2"),
        ];
        let connection = Home::new(&aws).connection(ConnectionOptions::default());
        assert_eq!(connection.endpoints_and_ca().unwrap(), ("node-1:7400", Path::new("/aws/ca")));
        assert!(matches!(connection.caller().unwrap(), Caller::AccessKey(key) if key.id == "AKIA1"));
        assert!(!format!("{connection:?}").contains("hunter2"));

        let both = Home::new(&[&DEV[..], &aws].concat()).connection(ConnectionOptions::default());
        assert!(matches!(both.caller().unwrap(), Caller::Certificate { .. }));
        assert_eq!(both.endpoints.as_deref(), Some("dev:1"));
    }

    #[test]
    fn web_identity_is_used_only_without_other_credentials() {
        let pod = [DEV[0], DEV[1], (web_identity::TOKEN_FILE, "/token"), (web_identity::ROLE_ARN, "arn")];
        let caller = |variables: &[(&'static str, &str)], credentials: &str| {
            let home = Home::new(variables);
            home.file(".aws/credentials", credentials);
            home.connection(ConnectionOptions::default()).caller().map_or_else(|it| it.0, |it| format!("{it:?}"))
        };
        assert!(caller(&pod, "[default]\nregion = eu\n").starts_with("WebIdentity"));
        assert!(caller(&pod[..3], "").contains("set AWS_ROLE_ARN"));
        assert!(caller(&[&pod[..], &DEV].concat(), "").starts_with("Certificate"));
        let key = "[default]\naws_access_key_id = AKIA\n";
        assert!(caller(&pod, &format!("{key}aws_secret_access_key = s\n")).starts_with("AccessKey"));
        // A broken profile must not select another identity.
        assert!(caller(&pod, key).contains("has no aws_secret_access_key"));
    }

    #[test]
    fn error_lists_only_missing_settings() {
        let without = |name: &str| {
            let variables: Vec<_> = DEV.into_iter().filter(|(variable, _)| *variable != name).collect();
            let connection = Home::new(&variables).connection(ConnectionOptions::default());
            connection.require_certificate().unwrap_err().to_string()
        };
        assert!(without(KEY).starts_with("CONCLAVE_KEY (--key) is not set. "), "{}", without(KEY));
        assert!(without(CA).starts_with("CONCLAVE_CA (--ca) is not set. "), "{}", without(CA));
        let nothing =
            Home::new(&[]).connection(ConnectionOptions::default()).endpoints_and_ca().unwrap_err().to_string();
        assert!(
            nothing.starts_with("CONCLAVE_ENDPOINTS (--endpoints) and CONCLAVE_CA (--ca) are not set."),
            "{nothing}"
        );
    }

    #[test]
    fn login_is_not_suggested_in_place_of_a_certificate() {
        let mut connection = Home::new(&DEV).connection(ConnectionOptions::default());
        connection.cert = None;
        connection.key = None;
        connection.details.cluster = Some("prod".to_owned());
        connection.details.problem = Some("no active password session".to_owned());
        assert!(connection.require_certificate().unwrap_err().to_string().contains("needs a client certificate"));
    }

    #[test]
    fn empty_values_are_treated_as_unset() {
        let home = Home::new(&[&DEV[..], &[(REGION, "")]].concat());
        let empty = ConnectionOptions { region: Some(String::new()), ca: Some(PathBuf::new()), ..Default::default() };
        let connection = home.connection(empty);
        assert_eq!((connection.region, connection.ca), (None, Some(PathBuf::from("/dev/ca"))));
    }
}
