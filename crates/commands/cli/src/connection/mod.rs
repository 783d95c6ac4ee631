//! Resolves a command's target cluster and the caller's credentials.
//!
//! The cluster comes from the first of these sources that specifies one:
//!
//! 1. `--cluster`, a cluster saved by `conclave login`;
//! 2. `--endpoints` or `CONCLAVE_ENDPOINTS`;
//! 3. `CONCLAVE_CLUSTER`, also a saved cluster;
//! 4. the endpoint that the AWS tools use in this shell;
//! 5. the only saved cluster.
//!
//! Command-line options always override individual settings. Without a certificate, the caller uses the access key that
//! `aws` would use, and without that, the web identity in the AWS variables.

pub mod aws;
pub(crate) mod freshness;
pub mod nodes;
pub(crate) mod renewal;
pub mod saved_clusters;
pub mod sourced_env;
pub(crate) mod warnings;
pub(crate) mod web_identity;

use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{ArgMatches, Args, Command, Error, FromArgMatches};
use types::report::Usage;

use self::aws::AccessKey;
use self::saved_clusters::SavedCluster;
use self::web_identity::WebIdentity;

const CLUSTER: &str = "CONCLAVE_CLUSTER";
const ENDPOINTS: &str = "CONCLAVE_ENDPOINTS";
const CA: &str = "CONCLAVE_CA";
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
    /// Region [env: AWS_REGION] [default: the cluster's default region].
    #[arg(long, global = true, value_name = "R", help_heading = HEADING)]
    pub region: Option<String>,
}

/// Parses a path, allowing an empty one, which is treated as unset.
fn path() -> impl TypedValueParser<Value = PathBuf> {
    OsStringValueParser::new().map(PathBuf::from)
}

impl ConnectionOptions {
    fn without_empty(self) -> Self {
        let text = |text: Option<String>| text.filter(|text| !text.is_empty());
        let path = |path: Option<PathBuf>| path.filter(|path| !path.as_os_str().is_empty());
        Self {
            cluster: text(self.cluster),
            endpoints: text(self.endpoints),
            ca: path(self.ca),
            cert: path(self.cert),
            key: path(self.key),
            region: text(self.region),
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
    /// Warning about an ignored setting that may point to a different cluster.
    pub(crate) ignored_setting: Option<String>,
    /// Warning that the environment overrides the saved cluster's region.
    pub(crate) overridden_region: Option<String>,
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
    WebIdentity { token_file: &'a Path, role_arn: &'a str, role_session_name: &'a str },
}

impl Connection {
    /// Resolves the connection from the options, the environment and the saved clusters.
    pub fn find(options: ConnectionOptions, environment: Environment<'_>) -> Self {
        let options = options.without_empty();
        if let Some(name) = options.cluster.clone() {
            return Self::remembered(&name, options, environment);
        }
        let named = environment.text(CLUSTER);
        let is_by_option = options.endpoints.is_some();
        let given = Self::from_options(options.clone(), environment);
        match (&given.endpoints, named) {
            (Some(_), Some(name)) if !is_by_option && environment.text(ENDPOINTS).is_some() => {
                let ignored_setting = format!(
                    "{CLUSTER}={name} is ignored because {ENDPOINTS} is set: unset the latter, or pass --cluster \
                     {name}"
                );
                given.with(|details| details.ignored_setting = Some(ignored_setting))
            }
            (Some(_), None) => given,
            (Some(_), Some(_)) if is_by_option => given,
            (_, Some(name)) => Self::remembered(&name, options, environment),
            (None, None) => match saved_clusters::names(environment).as_slice() {
                [] => given,
                [only] => {
                    let warning = given.details.problem.map(|problem| format!("using the cluster {only}: {problem}"));
                    Self::remembered(only, options, environment).with(|details| details.ignored_setting = warning)
                }
                several => {
                    let several = several.join(", ");
                    let problem =
                        format!("several clusters are saved ({several}): select one with --cluster or {CLUSTER}");
                    given.with(|details| details.problem = Some(problem))
                }
            },
        }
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
        let given = Self {
            endpoints: options.endpoints.or_else(|| sourced_env::endpoints(environment)),
            ca: options.ca.or_else(|| environment.path(CA)),
            cert: options.cert.or_else(|| environment.path(CERTIFICATE)),
            key: options.key.or_else(|| environment.path(KEY)),
            region: options.region.or_else(|| environment.text(REGION)),
            ..Self::default()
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
        let needs_key = |endpoint: Option<&str>| !is_own_login && (self.endpoints.is_some() || endpoint.is_some());
        let settings = match aws::Settings::resolve(environment, needs_key) {
            Ok(settings) => settings,
            Err(problem) => {
                // Keep the endpoint, or the command would fall back to a saved cluster instead of failing.
                let endpoints = self.endpoints.or_else(|| aws::endpoint_from_env(environment));
                let ca = self.ca.or_else(|| environment.path(aws::CA_BUNDLE));
                return Self { endpoints, ca, ..self }.with(|details| details.problem = Some(problem));
            }
        };
        let endpoints = self.endpoints.or(settings.endpoint);
        // A profile without an endpoint is intended for AWS itself, so its errors are not the reason that no cluster
        // was found.
        let access_key = settings.access_key;
        let problem = settings.problem.filter(|_| endpoints.is_some());
        let web_identity = settings.web_identity;
        Self {
            endpoints,
            ca: self.ca.or(settings.ca),
            region: self.region.or(settings.region),
            details: Box::new(Details { access_key, web_identity, problem, ..*self.details }),
            ..self
        }
    }

    fn remembered(name: &str, options: ConnectionOptions, environment: Environment<'_>) -> Self {
        let name = &saved_clusters::resolve_name(name, environment);
        match saved_clusters::find(name, environment) {
            Ok(cluster) => Self::from_saved(name, cluster, options, environment),
            Err(problem) => Self::default().with_cluster_name(name).with(|details| details.problem = Some(problem)),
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
        let (access_key, problem) = match cluster.access_key(environment) {
            Ok(_) if cluster.user.is_some() => {
                (None, Some(format!("no active password session: run `conclave login --cluster {name}`")))
            }
            Ok(_) if cluster.sso.is_some() => {
                (None, Some(format!("no active single sign-on session: run `conclave login --cluster {name}`")))
            }
            Ok(access_key) => (access_key, None),
            Err(problem) => (None, Some(problem)),
        };
        let overridden_region = match (&options.region, environment.text(REGION), &cluster.region) {
            (None, Some(used), Some(saved)) if used != *saved => Some(format!(
                "{REGION} selects the region {used}, but the cluster {name} was saved with {saved}: unset it, or \
                 choose with --region"
            )),
            _ => None,
        };
        let region = options.region.or_else(|| environment.text(REGION)).or(cluster.region);
        let web_identity = WebIdentity::from_env(environment).filter(|_| problem.is_none());
        let details = Details {
            cluster: Some(name.to_owned()),
            access_key,
            web_identity,
            ignored_setting: None,
            overridden_region,
            problem,
        };
        Self {
            endpoints: options.endpoints.or(Some(cluster.endpoints)),
            ca: options.ca.or_else(|| Some(saved_clusters::trusted_ca(name, cluster.ca, environment))),
            cert: options.cert.or(cluster.cert),
            key: options.key.or(cluster.key),
            region,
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
            (
                None,
                None,
                Details { web_identity: Some(WebIdentity { token_file, role_arn, role_session_name }), .. },
            ) => {
                let missing = || Usage(format!("a web identity token needs a role: set {}", web_identity::ROLE_ARN));
                let role_arn = role_arn.as_deref().ok_or_else(missing)?;
                Ok(Caller::WebIdentity { token_file, role_arn, role_session_name })
            }
            (None, None, Details { problem: None, .. }) => Err(Usage(format!(
                "no credentials found: set a client certificate ({CERTIFICATE} and {KEY}), an AWS access key ({} and \
                 {}) or a web identity ({} and {}), or run `conclave login --user NAME` or `conclave login --sso`",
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
                 source the file written by `conclave dev` or `conclave init` with `. DIR/env`, or save it with \
                 `conclave login --cluster NAME`"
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

        fn remember(&self, name: &str, endpoints: &str) {
            let text =
                format!("endpoints = '{endpoints}'\nca = '/{name}/ca'\ncert = '/{name}/cert'\nkey = '/{name}/key'\n");
            self.file(&format!(".config/conclave/clusters/{name}.toml"), &text);
        }
    }

    const DEV: [(&str, &str); 4] =
        [(ENDPOINTS, "dev:1"), (CA, "/dev/ca"), (CERTIFICATE, "/dev/cert"), (KEY, "/dev/key")];

    #[test]
    fn cluster_sources_follow_precedence() {
        let endpoints = |home: &Home, options: ConnectionOptions| home.connection(options).endpoints;
        let none = ConnectionOptions::default;
        let prod = || ConnectionOptions { cluster: Some("prod".to_owned()), ..none() };

        let home = Home::new(&[]);
        assert_eq!(endpoints(&home, none()), None);
        home.remember("prod", "prod:1");
        assert_eq!(endpoints(&home, none()).as_deref(), Some("prod:1"));
        home.remember("test", "test:1");
        let reason = home.connection(none()).endpoints_and_ca().unwrap_err().to_string();
        assert!(reason.contains("(prod, test): select one with --cluster"), "{reason}");
        assert_eq!(endpoints(&home, prod()).as_deref(), Some("prod:1"));

        let home = Home::new(&[&DEV[..], &[(CLUSTER, "prod")]].concat());
        home.remember("prod", "prod:1");
        let connection = home.connection(none());
        assert_eq!(connection.endpoints.as_deref(), Some("dev:1"));
        assert!(connection.details.ignored_setting.unwrap().contains("--cluster prod"));
        let connection = home.connection(prod());
        assert_eq!(connection.require_certificate().unwrap().cert, Path::new("/prod/cert"));
        let elsewhere = ConnectionOptions { endpoints: Some("prod:2".to_owned()), ..prod() };
        assert_eq!(endpoints(&home, elsewhere).as_deref(), Some("prod:2"));

        let home = Home::new(&[(CLUSTER, "prod"), (ENDPOINTS, ""), ("AWS_ENDPOINT_URL", "https://aws:1")]);
        home.remember("prod", "prod:1");
        assert_eq!(endpoints(&home, none()).as_deref(), Some("prod:1"));
        let by_address = ConnectionOptions { cluster: Some("prod:1".to_owned()), ..none() };
        assert_eq!(home.connection(by_address).details.cluster.as_deref(), Some("prod"));
        let other = ConnectionOptions { cluster: Some("prdo".to_owned()), ..none() };
        let reason = home.connection(other).endpoints_and_ca().unwrap_err().to_string();
        assert!(reason.contains("prdo") && reason.contains("prod"), "{reason}");
    }

    #[test]
    fn variable_overrides_the_saved_region_with_a_warning() {
        for (variable, option, region, warns) in [
            ("us", None, "us", true),
            ("eu", None, "eu", false),
            ("", None, "eu", false),
            ("us", Some("us"), "us", false),
        ] {
            let home = Home::new(&[(REGION, variable)]);
            home.file(".config/conclave/clusters/prod.toml", "endpoints = 'prod:1'\nca = '/ca'\nregion = 'eu'\n");
            let connection =
                home.connection(ConnectionOptions { region: option.map(str::to_owned), ..Default::default() });
            assert_eq!(connection.region.as_deref(), Some(region));
            assert_eq!(connection.details.overridden_region.is_some(), warns);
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
