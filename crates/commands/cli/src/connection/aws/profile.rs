//! A profile in `~/.aws/config` and `~/.aws/credentials`, with botocore's rules of precedence.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use files::read_text;
use platform::System;
use zeroize::Zeroizing;

use super::AccessKey;
use super::ini::{self, Entry, Section};
use super::process::{self, Mode, Target};
use crate::connection::Environment;

/// Profile used if none is specified.
pub(super) const DEFAULT_PROFILE: &str = "default";
const ACCESS_KEY_ID: &str = "aws_access_key_id";
const SECRET_ACCESS_KEY: &str = "aws_secret_access_key";
const PROCESS: &str = "credential_process";

/// The config file or the credentials file. A missing file has no sections.
struct File {
    path: PathBuf,
    sections: Vec<(String, Section)>,
}

impl File {
    fn read(variable: &str, name: &str, environment: Environment<'_>) -> Result<Self, String> {
        let path = environment.path(variable).unwrap_or_else(|| Path::new("~/.aws").join(name));
        let path = expand(path, environment);
        let is_missing = |kind| matches!(kind, ErrorKind::NotFound | ErrorKind::NotADirectory);
        if fs::metadata(&path).is_err_and(|error| is_missing(error.kind())) {
            return Ok(Self { path, sections: Vec::new() });
        }
        let text = Zeroizing::new(read_text(&path).map_err(|error| format!("{error:#}"))?);
        let sections = ini::parse(&text).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        Ok(Self { path, sections })
    }

    /// Returns the last section whose header matches. It replaces earlier ones; they are not merged.
    fn section(&self, matches: impl Fn(&str) -> bool) -> Option<Scope<'_>> {
        let (_, section) = self.sections.iter().rfind(|(header, _)| matches(header))?;
        Some(Scope { path: &self.path, section })
    }
}

/// Expands `~`, and any variable that makes up a whole path component. Service managers and `.env` files leave these
/// unexpanded.
fn expand(path: PathBuf, environment: Environment<'_>) -> PathBuf {
    let components = path.iter().enumerate().map(|(position, component)| {
        let variable = component.to_str().and_then(|text| match text {
            "~" if position == 0 => Some(System::CURRENT.home_variable()),
            _ if cfg!(windows) && text.starts_with('%') => Some(text.trim_matches('%')),
            _ => Some(text.strip_prefix('$')?.trim_matches(['{', '}'])),
        });
        variable.and_then(|name| environment.path(name)).unwrap_or_else(|| component.into())
    });
    components.collect()
}

/// Returns whether a section header is `KIND NAME`, where the name may be quoted as in a shell.
fn is_header(header: &str, kind: &str, name: &str) -> bool {
    // Unlike botocore, `shlex` treats `#` at the start of a word as the start of a comment.
    let words = shlex::split(&header.replace(" #", " ''#")).unwrap_or_default();
    header.starts_with(kind) && matches!(&words[..], [_, second] if second == name)
}

/// A section and the file that contains it.
#[derive(Clone, Copy)]
struct Scope<'a> {
    path: &'a Path,
    section: &'a Section,
}

impl<'a> Scope<'a> {
    fn setting(self, key: &'static str) -> Option<Setting<'a>> {
        Some(Setting { path: self.path, key, entry: self.section.get(key)?.clone() })
    }

    /// Returns this section's access key. The ID and the secret must be in the same file.
    fn access_key(self, profile: &str) -> Result<Option<AccessKey>, String> {
        let (id, secret) = match (self.setting(ACCESS_KEY_ID), self.setting(SECRET_ACCESS_KEY)) {
            (Some(id), Some(secret)) => (id, secret),
            (Some(id), None) => return Err(id.error(&format!("has no {SECRET_ACCESS_KEY} in its section"))),
            (None, _) => return Ok(None),
        };
        let required = |setting: &Setting<'_>| setting.text()?.ok_or_else(|| setting.error("is empty"));
        let token = self.setting("aws_security_token").or_else(|| self.setting("aws_session_token"));
        Ok(Some(AccessKey {
            id: required(&id)?,
            secret: Some(Zeroizing::new(required(&secret)?)),
            session_token: token.map_or(Ok(None), |token| token.text())?.map(Zeroizing::new),
            expires_at: None,
            profile: Some(profile.to_owned()),
        }))
    }
}

/// A key with its value and location.
pub(super) struct Setting<'a> {
    path: &'a Path,
    key: &'static str,
    entry: Entry,
}

impl Setting<'_> {
    /// Formats an error that names the file, the line and the key.
    pub(super) fn error(&self, problem: &str) -> String {
        format!("{}, line {}: {} {problem}", self.path.display(), self.entry.line, self.key)
    }

    /// Returns the value, or `None` if it is empty. Quotes, comments and continuation lines are rejected here, because
    /// the AWS tools would treat them as part of the value and fail later.
    pub(super) fn text(&self) -> Result<Option<String>, String> {
        let value = self.entry.value.as_str();
        let is_quoted = value.starts_with(['"', '\'', '“', '‘']) && value.ends_with(['"', '\'', '”', '’']);
        if let Some((line, _)) = self.entry.continued.first() {
            Err(self.error(&format!("continues on line {line}, which is indented: remove the indentation")))
        } else if value.split_whitespace().skip(1).any(|word| word.starts_with(['#', ';'])) {
            Err(self.error("has a comment after its value: move the comment to a line of its own"))
        } else if is_quoted {
            Err(self.error("has quotes around its value: remove them"))
        } else {
            Ok(Some(value.to_owned()).filter(|value| !value.is_empty()))
        }
    }

    /// Returns a setting that is indented under this one.
    pub(super) fn nested(&self, key: &'static str) -> Option<Self> {
        Some(Self { path: self.path, key, entry: self.entry.nested(key)? })
    }
}

/// A profile. Its sections in the two files are merged, and the credentials file takes precedence.
pub(super) struct Profile {
    name: String,
    credentials: File,
    config: File,
}

impl Profile {
    /// Reads both files. Fails if the profile is in neither, unless it is the default profile.
    pub(super) fn read(name: &str, environment: Environment<'_>) -> Result<Self, String> {
        let profile = Self {
            name: name.to_owned(),
            credentials: File::read("AWS_SHARED_CREDENTIALS_FILE", "credentials", environment)?,
            config: File::read("AWS_CONFIG_FILE", "config", environment)?,
        };
        if name != DEFAULT_PROFILE && profile.scopes().next().is_none() {
            return Err(format!("the AWS profile {name} does not exist: {}", profile.locations("there is no section")));
        }
        Ok(profile)
    }

    /// Describes where the profile was searched for.
    fn locations(&self, what: &str) -> String {
        let name = &self.name;
        let credentials = self.credentials.path.display();
        let config = self.config.path.display();
        let kind = if name == DEFAULT_PROFILE { "" } else { "profile " };
        format!("{what} [{name}] in {credentials} or [{kind}{name}] in {config}")
    }

    fn in_credentials(&self) -> Option<Scope<'_>> {
        self.credentials.section(|header| header == self.name)
    }

    fn in_config(&self) -> Option<Scope<'_>> {
        let is_default = self.name == DEFAULT_PROFILE;
        self.config
            .section(|header| (is_default && header == DEFAULT_PROFILE) || is_header(header, "profile", &self.name))
    }

    fn scopes(&self) -> impl Iterator<Item = Scope<'_>> {
        self.in_credentials().into_iter().chain(self.in_config())
    }

    pub(super) fn setting(&self, key: &'static str) -> Option<Setting<'_>> {
        self.scopes().find_map(|scope| scope.setting(key))
    }

    pub(super) fn text(&self, key: &'static str) -> Result<Option<String>, String> {
        self.setting(key).map_or(Ok(None), |setting| setting.text())
    }

    /// Returns the `endpoint_url` for a service from the profile's `services` section, falling back to the profile's
    /// own `endpoint_url`.
    pub(super) fn endpoint(&self, service: &'static str) -> Result<Option<Setting<'_>>, String> {
        let mut of_service = None;
        if let Some(services) = self.setting("services")
            && let Some(name) = services.text()?
        {
            let missing = || format!("refers to [services {name}], which is not in {}", self.config.path.display());
            let section = self.config.section(|header| is_header(header, "services", &name));
            let settings = section.ok_or_else(|| services.error(&missing()))?.setting(service);
            of_service = settings.and_then(|settings| settings.nested("endpoint_url"));
        }
        Ok(of_service.filter(|url| !url.entry.value.is_empty()).or_else(|| self.setting("endpoint_url")))
    }

    /// Returns whether the profile gets its credentials from a program.
    pub(super) fn has_process(&self) -> bool {
        self.setting(PROCESS).is_some()
    }

    pub(super) fn process_command_line(&self) -> Option<Zeroizing<String>> {
        let Entry { value, continued, .. } = &self.setting(PROCESS)?.entry;
        let lines: Vec<&str> =
            [value].into_iter().chain(continued.iter().map(|line| &line.1)).map(|line| line.as_str()).collect();
        Some(Zeroizing::new(lines.join("\n")))
    }

    /// Returns the credentials from the first source that botocore would use. This may run `credential_process`.
    ///
    /// An unsupported source is an error, so that a request is never sent unsigned or under a different identity.
    pub(super) fn access_key(&self, mode: Mode, target: &Target) -> Result<Option<AccessKey>, String> {
        let of = |scope: Option<Scope<'_>>| scope.map_or(Ok(None), |scope| scope.access_key(&self.name));
        self.reject(&["role_arn", "sso_account_id", "sso_role_name"])?;
        if let Some(key) = of(self.in_credentials())? {
            return Ok(Some(key));
        }
        self.reject(&["login_session"])?;
        if let Some((setting, command_line)) = self.setting(PROCESS).zip(self.process_command_line()) {
            if process::prints_login_session(&command_line, None, System::CURRENT) {
                return Ok(None);
            }
            return process::run(&command_line, &self.name, mode, target)
                .map(Some)
                .map_err(|problem| setting.error(&problem));
        }
        if let Some(key) = of(self.in_config())? {
            return Ok(Some(key));
        }
        self.reject(&["sso_session", "sso_start_url", "web_identity_token_file"])?;
        let orphan = self.setting(SECRET_ACCESS_KEY);
        orphan.map_or(Ok(None), |secret| Err(secret.error(&format!("has no {ACCESS_KEY_ID} in its section"))))
    }

    /// Fails if the profile has one of these keys, each of which selects an unsupported source of credentials.
    fn reject(&self, keys: &[&'static str]) -> Result<(), String> {
        let Some(setting) = keys.iter().find_map(|key| self.setting(key)) else { return Ok(()) };
        let export = format!("`aws configure export-credentials --profile {} --format env`", self.name);
        let login = match setting.key {
            "role_arn" => {
                ". To assume a role in the cluster, use the source profile and `conclave login --role-arn ARN`"
            }
            _ => "",
        };
        Err(setting.error(&format!("is not supported: put the credentials into the environment with {export}{login}")))
    }

    /// Returns the error message for a profile that has no access key.
    pub(super) fn missing_key(&self) -> String {
        format!(
            "the AWS profile {} has no access key: {}",
            self.name,
            self.locations("there is no aws_access_key_id under")
        )
    }

    /// Returns whether either file has any section.
    pub(super) const fn has_files(&self) -> bool {
        !self.credentials.sections.is_empty() || !self.config.sections.is_empty()
    }
}
