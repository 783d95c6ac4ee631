//! Reads the AWS tools' configuration: the environment, and the profile that `aws` would use.
//!
//! Profiles that assume a role or use single sign-on are rejected, with a hint on how to export their credentials.

mod ini;
mod process;
mod profile;
#[cfg(test)]
mod tests;

use std::fmt;
use std::path::PathBuf;
use std::time::SystemTime;

use anyhow::Context;
use client::{CredentialProvider, ProvidedCredentials};
use http::Uri;
use zeroize::Zeroizing;

use self::process::Mode;
pub(crate) use self::process::Target;
use self::profile::{DEFAULT_PROFILE, Profile};
use super::renewal::blocking_provider;
use super::web_identity::WebIdentity;
use super::{Environment, sourced_env};

pub(crate) const ACCESS_KEY_ID: &str = "AWS_ACCESS_KEY_ID";
pub(crate) const SECRET_ACCESS_KEY: &str = "AWS_SECRET_ACCESS_KEY";
pub(super) const CA_BUNDLE: &str = "AWS_CA_BUNDLE";
// Each list of variables is in order of precedence.
const SESSION_TOKEN: [&str; 2] = ["AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN"];
const PROFILE: [&str; 2] = ["AWS_PROFILE", "AWS_DEFAULT_PROFILE"];
const REGION: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];
const CLUSTER_ENDPOINT: [&str; 2] = ["AWS_ENDPOINT_URL_SECRETS_MANAGER", "AWS_ENDPOINT_URL"];
/// Excludes `AWS_ENDPOINT_URL`, which points to the cluster.
const STORE_ENDPOINT: [&str; 1] = ["AWS_ENDPOINT_URL_S3"];
const IGNORE_ENDPOINTS: &str = "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS";
const HTTPS_PORT: u16 = 443;

/// An access key or temporary credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessKey {
    pub id: String,
    /// `None` if the secret is unavailable because only a session was saved for this key.
    pub secret: Option<Zeroizing<String>>,
    pub session_token: Option<Zeroizing<String>>,
    /// Known only for the output of `credential_process`.
    pub(crate) expires_at: Option<SystemTime>,
    /// Profile that supplied the key, or `None` for the environment.
    pub(crate) profile: Option<String>,
}

impl AccessKey {
    /// Returns a provider that starts with this key, and later reads its profile again. Returns `None` if the secret is
    /// unavailable.
    pub(crate) fn provider(&self, target: Target) -> Option<CredentialProvider> {
        let key = self.clone();
        Some(blocking_provider(self.credentials()?, move || {
            let current = match &key.profile {
                Some(name) => read_access_key(name, Mode::Background, &target, Environment::from_process()),
                // The environment of a running process does not change.
                None => Ok(key.clone()),
            };
            current.map_err(anyhow::Error::msg)?.credentials().context("the profile has no secret access key")
        }))
    }

    fn credentials(&self) -> Option<ProvidedCredentials> {
        let token = self.session_token.as_ref().map(|token| token.as_str());
        Some(ProvidedCredentials::new(&self.id, self.secret.as_ref()?, token).expires_at(self.expires_at))
    }
}

impl fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AccessKey({})", self.id)
    }
}

/// AWS settings for connecting to a cluster.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub access_key: Option<AccessKey>,
    /// `None` if a source of an access key has failed, because the web identity would be another principal.
    pub(crate) web_identity: Option<WebIdentity>,
    /// `host:port` of the endpoint for Secrets Manager.
    pub endpoint: Option<String>,
    pub ca: Option<PathBuf>,
    pub region: Option<String>,
    /// Why there is no access key.
    pub(crate) problem: Option<String>,
}

impl Settings {
    /// Reads the settings that `aws` would use, without running `credential_process`.
    ///
    /// # Errors
    /// Fails on an unreadable file, an unknown profile or an invalid setting.
    pub(crate) fn read(environment: Environment<'_>) -> Result<Self, String> {
        Self::resolve(environment, None)
    }

    /// Reads the settings, given those of the command's own. `credential_process` runs only with `own` and a known
    /// endpoint, because the process may prompt the user and the profile may be intended only for AWS.
    pub(super) fn resolve(environment: Environment<'_>, own: Option<Target>) -> Result<Self, String> {
        let sources = Sources::read(None, environment)?;
        let endpoint = sources.cluster_endpoint()?;
        let ca = sources.ca()?;
        let region = sources.region()?;
        let target = own.map(|own| Target {
            endpoints: own.endpoints.or_else(|| endpoint.clone()),
            ca: own.ca.or_else(|| ca.clone()),
        });
        let access_key = match target.filter(|target| target.endpoints.is_some()) {
            None if sources.profile.has_process() => Ok(access_key_from_env(environment)),
            target => sources.access_key(&target.unwrap_or_default()),
        };
        let web_identity = WebIdentity::from_env(environment).filter(|_| access_key.is_ok());
        let (access_key, problem) = match access_key {
            Ok(None) if sources.profile.has_files() => (
                None,
                Some(format!(
                    "no credentials found: no client certificate is set, and {}",
                    sources.profile.missing_key()
                )),
            ),
            Ok(access_key) => (access_key, None),
            Err(problem) => (None, Some(problem)),
        };
        Ok(Self { access_key, web_identity, endpoint, ca, region, problem })
    }
}

/// AWS settings for an S3-compatible store.
#[derive(Debug, Default)]
pub struct S3Settings {
    /// `None` only if no source of credentials is configured at all.
    pub access_key: Option<AccessKey>,
    pub endpoint: Option<String>,
    pub region: Option<String>,
    pub ca: Option<PathBuf>,
    /// Whether `addressing_style` puts the bucket into the host name or the path. `None` for `auto`.
    pub is_virtual_hosted: Option<bool>,
}

impl S3Settings {
    /// Reads the settings that `aws s3` would use, except for the access key and CA from the cluster's `env` file. If a
    /// profile is named explicitly, the environment is ignored.
    ///
    /// # Errors
    /// Fails on an unreadable file, an unknown profile, an invalid setting, or credentials that cannot be obtained.
    pub fn read(named: Option<&str>, environment: Environment<'_>) -> Result<Self, String> {
        let sources = Sources::read(named, environment)?;
        let store = Self::read_without_key(named, environment)?;
        let store = if sourced_env::has_set_access_key(environment) {
            Self { access_key: sources.profile.access_key(Mode::Interactive, &Target::default())?, ..store }
        } else {
            // This environment was prepared for the store, which may share a CA with the cluster.
            Self { access_key: sources.access_key(&Target::default())?, ca: sources.ca()?, ..store }
        };
        if named.is_some() && store.access_key.is_none() {
            return Err(sources.profile.missing_key());
        }
        Ok(store)
    }

    /// Like [`Self::read`], for a caller that already has the store's access key.
    pub fn read_without_key(named: Option<&str>, environment: Environment<'_>) -> Result<Self, String> {
        let sources = Sources::read(named, environment)?;
        let is_cluster_ca = environment.path(CA_BUNDLE) == environment.path(super::CA);
        Ok(Self {
            endpoint: sources.endpoint(&STORE_ENDPOINT, "s3")?,
            region: sources.region()?,
            ca: if is_cluster_ca { sources.profile.text("ca_bundle")?.map(PathBuf::from) } else { sources.ca()? },
            is_virtual_hosted: sources.is_virtual_hosted()?,
            access_key: None,
        })
    }
}

/// AWS settings for the Secrets Manager endpoint that `conclave import aws` reads.
#[derive(Debug)]
pub(crate) struct SourceSettings {
    pub(crate) access_key: AccessKey,
    pub endpoint: Option<String>,
    pub region: Option<String>,
    pub ca: Option<PathBuf>,
}

impl SourceSettings {
    /// Reads the settings that `aws secretsmanager` would use. If a profile is named explicitly, the environment is
    /// ignored, because it may describe the destination cluster.
    ///
    /// # Errors
    /// Fails on an unreadable file, an unknown profile, an invalid setting, or missing credentials.
    pub(crate) fn read(named: Option<&str>, environment: Environment<'_>) -> Result<Self, String> {
        let sources = Sources::read(named, environment)?;
        Ok(Self {
            endpoint: sources.endpoint(&CLUSTER_ENDPOINT, "secrets_manager")?,
            region: sources.region()?,
            ca: sources.ca()?,
            access_key: sources.access_key(&Target::default())?.ok_or_else(|| sources.profile.missing_key())?,
        })
    }
}

/// Returns a profile's access key, failing if it has none.
pub(crate) fn profile_access_key(
    profile: &str,
    target: &Target,
    environment: Environment<'_>,
) -> Result<AccessKey, String> {
    read_access_key(profile, Mode::Interactive, target, environment)
}

fn read_access_key(
    profile: &str,
    mode: Mode,
    target: &Target,
    environment: Environment<'_>,
) -> Result<AccessKey, String> {
    let profile = Profile::read(profile, environment)?;
    profile.access_key(mode, target)?.ok_or_else(|| profile.missing_key())
}

/// Returns whether the AWS tools in this shell use the login session of the saved cluster `name`.
pub(crate) fn uses_login_of(name: &str, environment: Environment<'_>) -> bool {
    let command_line = Sources::read(None, environment).ok().and_then(|sources| sources.profile.process_command_line());
    environment.text(ACCESS_KEY_ID).is_none()
        && command_line.is_some_and(|line| process::prints_login_session(&line, Some(name), platform::System::CURRENT))
}

/// Returns the access key in the environment.
pub(super) fn access_key_from_env(environment: Environment<'_>) -> Option<AccessKey> {
    Some(AccessKey {
        id: environment.text(ACCESS_KEY_ID)?,
        secret: Some(Zeroizing::new(environment.text(SECRET_ACCESS_KEY)?)),
        session_token: SESSION_TOKEN.iter().find_map(|name| environment.text(name)).map(Zeroizing::new),
        expires_at: None,
        profile: None,
    })
}

/// Returns whether the AWS tools have an endpoint that can be a cluster.
pub(super) fn has_endpoint(environment: Environment<'_>) -> Result<bool, String> {
    match Sources::read(None, environment).and_then(|sources| sources.cluster_endpoint()) {
        Ok(endpoint) => Ok(endpoint.is_some()),
        Err(problem) => endpoint_from_env(environment).map(|_| true).ok_or(problem),
    }
}

/// Returns the cluster's `host:port` from the endpoint variables.
pub(super) fn endpoint_from_env(environment: Environment<'_>) -> Option<String> {
    address(&CLUSTER_ENDPOINT.iter().find_map(|name| environment.text(name))?)
}

/// Returns the `host:port` of an HTTPS URL. Returns `None` for a URL without TLS, which points to an emulator rather
/// than a cluster.
pub(crate) fn address(url: &str) -> Option<String> {
    let uri: Uri = url.parse().ok()?;
    let host = uri.host().filter(|_| uri.scheme_str() == Some("https"))?;
    Some(format!("{host}:{}", uri.port_u16().unwrap_or(HTTPS_PORT)))
}

/// A profile, and the environment that overrides it.
struct Sources<'a> {
    profile: Profile,
    /// `None` if the profile was named explicitly.
    environment: Option<Environment<'a>>,
}

impl<'a> Sources<'a> {
    fn read(named: Option<&str>, environment: Environment<'a>) -> Result<Self, String> {
        let name = named.map(str::to_owned).or_else(|| PROFILE.iter().find_map(|name| environment.text(name)));
        let profile = Profile::read(name.as_deref().unwrap_or(DEFAULT_PROFILE), environment)?;
        Ok(Self { profile, environment: named.is_none().then_some(environment) })
    }

    fn text(&self, variables: &[&str], key: &'static str) -> Result<Option<String>, String> {
        match variables.iter().find_map(|name| self.environment?.text(name)) {
            Some(value) => Ok(Some(value)),
            None => self.profile.text(key),
        }
    }

    fn region(&self) -> Result<Option<String>, String> {
        self.text(&REGION, "region")
    }

    fn ca(&self) -> Result<Option<PathBuf>, String> {
        match self.environment.and_then(|environment| environment.path(CA_BUNDLE)) {
            Some(path) => Ok(Some(path)),
            None => Ok(self.profile.text("ca_bundle")?.map(PathBuf::from)),
        }
    }

    fn cluster_endpoint(&self) -> Result<Option<String>, String> {
        Ok(self.endpoint(&CLUSTER_ENDPOINT, "secrets_manager")?.as_deref().and_then(address))
    }

    fn endpoint(&self, variables: &[&str], service: &'static str) -> Result<Option<String>, String> {
        const INVALID: &str = "is not a URL: it must have the form https://HOST[:PORT], including the https://";
        let is_url =
            |url: &String| url.parse::<Uri>().is_ok_and(|uri| matches!(uri.scheme_str(), Some("https" | "http")));
        let ignore = self.text(&[IGNORE_ENDPOINTS], "ignore_configured_endpoint_urls")?;
        if ignore.is_some_and(|flag| flag.eq_ignore_ascii_case("true")) {
            return Ok(None);
        }
        if let Some((name, url)) = variables.iter().find_map(|name| Some((name, self.environment?.text(name)?))) {
            return if is_url(&url) { Ok(Some(url)) } else { Err(format!("the endpoint in {name} {INVALID}")) };
        }
        let Some(setting) = self.profile.endpoint(service)? else { return Ok(None) };
        let url = setting.text()?;
        if url.as_ref().is_none_or(is_url) { Ok(url) } else { Err(setting.error(INVALID)) }
    }

    fn is_virtual_hosted(&self) -> Result<Option<bool>, String> {
        let setting = self.profile.setting("s3").and_then(|s3| s3.nested("addressing_style"));
        let Some(setting) = setting else { return Ok(None) };
        match setting.text()?.as_deref() {
            None | Some("auto") => Ok(None),
            Some("path") => Ok(Some(false)),
            Some("virtual") => Ok(Some(true)),
            Some(_) => Err(setting.error("must be auto, path or virtual")),
        }
    }

    fn access_key(&self, target: &Target) -> Result<Option<AccessKey>, String> {
        match self.environment.filter(|environment| environment.text(ACCESS_KEY_ID).is_some()) {
            Some(environment) => {
                let incomplete = || format!("{ACCESS_KEY_ID} is set, but {SECRET_ACCESS_KEY} is not");
                access_key_from_env(environment).map(Some).ok_or_else(incomplete)
            }
            None => self.profile.access_key(Mode::Interactive, target),
        }
    }
}
